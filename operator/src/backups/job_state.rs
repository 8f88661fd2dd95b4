//! Finds out what has become of a Job.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::{
    api::{
        batch::v1::Job,
        core::v1::{ContainerState, ContainerStateTerminated, Pod},
    },
    apimachinery::pkg::apis::meta::v1::Time,
};
use kube::{
    ResourceExt,
    api::{DeleteParams, ListParams},
};

use super::{count_write, pod::CONTAINER};
use crate::{
    broker::{observe::last_warning, pod_life::unscheduled},
    controller::Context,
};

/// A pod that does not start for so long is hindered, although nobody says by what.
const START_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);
/// A pod that is still there so long after the end of its grace period is on a node that does not answer.
const LOST_TIMEOUT: SignedDuration = SignedDuration::from_mins(1);

/// What has become of a Job.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum State {
    /// With a sentence that says whether it starts or runs.
    Running(String),
    /// With why its pod is not made or does not start, or the error of one that will be repeated.
    Hindered(String),
    /// With the summary that it has written.
    Succeeded(String),
    /// With the error.
    Failed(String),
}

/// Reads the state of a Job, and the words of its last pod. One whose pod is lost with its node would never end, so it is deleted, for
/// its owner to make it again.
pub(super) async fn state(job: &Job, context: &Context) -> Result<State, kube::Error> {
    let (name, now) = (job.name_any(), (context.now)());
    let selector = format!("batch.kubernetes.io/controller-uid={}", job.uid().unwrap_or_default());
    let pods = context.beside::<Pod>(job).list(&ListParams::default().labels(&selector)).await?;
    let pod = pods.iter().max_by_key(|pod| pod.creation_timestamp().map(|time| time.0));
    if let Some(end) = end(job, pod) {
        return Ok(end);
    }
    if is_past(pod.and_then(|pod| pod.metadata.deletion_timestamp.clone()), LOST_TIMEOUT, now) {
        count_write("Job", context.beside::<Job>(job).delete(&name, &DeleteParams::background()).await, context)?;
        return Ok(State::Hindered(format!("the pod of Job {name} is lost with its node")));
    }
    if let Some(state) = pod.and_then(|pod| progress(&name, pod)) {
        return Ok(state);
    }
    // Only Events tell of a quota, an admission policy or a volume that can't be mounted.
    let waiting = pod.map_or(&job.metadata, |pod| &pod.metadata);
    Ok(match last_warning(waiting, &context.client).await {
        Some(why) => State::Hindered(format!("Job {name} waits: {why}")),
        None if is_past(waiting.creation_timestamp.clone(), START_TIMEOUT, now) => {
            State::Hindered(format!("Job {name} has no running pod: see `kubectl describe job {name}`"))
        }
        None => State::Running(format!("Job {name} starts")),
    })
}

fn is_past(time: Option<Time>, timeout: SignedDuration, now: Timestamp) -> bool {
    time.is_some_and(|time| now.duration_since(time.0) > timeout)
}

/// The state of a Job that has ended.
fn end(job: &Job, pod: Option<&Pod>) -> Option<State> {
    let mut conditions = job.status.as_ref()?.conditions.iter().flatten();
    let end = conditions.find(|one| one.status == "True" && ["Complete", "Failed"].contains(&&*one.type_))?;
    if end.type_ == "Complete" {
        let said = pod.and_then(|pod| container(pod).terminated?.message).unwrap_or_default();
        return Some(State::Succeeded(said.trim().to_owned()));
    }
    let of_pod = pod.and_then(error).filter(|_| end.reason.as_deref() != Some("DeadlineExceeded"));
    let why = of_pod.or(end.message.clone()).unwrap_or_default();
    Some(State::Failed(format!("Job {} has failed: {why}", job.name_any())))
}

/// The state of a Job that has not ended, if its last pod tells.
fn progress(job: &str, pod: &Pod) -> Option<State> {
    if let Some(why) = error(pod) {
        return Some(State::Hindered(format!("a pod of Job {job} has failed: {why}")));
    }
    let ContainerState { running, terminated, waiting } = container(pod);
    if running.is_some() || terminated.is_some() {
        return Some(State::Running(format!("Job {job} runs")));
    }
    let why = waiting.and_then(|waiting| waiting.message).or_else(|| unscheduled(pod)?.message.clone())?;
    Some(State::Hindered(format!("Job {job} waits: {why}")))
}

fn container(pod: &Pod) -> ContainerState {
    let mut all = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    all.find(|one| one.name == CONTAINER).and_then(|one| one.state.clone()).unwrap_or_default()
}

/// Why a pod has failed. The node's word, as of an eviction, comes before that of the program which it has stopped.
fn error(pod: &Pod) -> Option<String> {
    let failed = pod.status.as_ref().filter(|status| status.phase.as_deref() == Some("Failed"));
    let of_program = container(pod).terminated.filter(|end| end.exit_code != 0).map(|end| in_words(&end));
    failed.and_then(|status| status.message.clone()).or(of_program)
}

fn in_words(end: &ContainerStateTerminated) -> String {
    let said = end.message.as_deref().unwrap_or_default().trim();
    if end.reason.as_deref() == Some("OOMKilled") {
        "it ran out of memory (OOMKilled): raise job.resources.limits.memory".to_owned()
    } else if said.is_empty() {
        format!("exit code {}", end.exit_code)
    } else {
        said.to_owned()
    }
}
