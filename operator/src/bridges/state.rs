//! Whether a bridge is ready, and why not: by what it reports, by its pod, and by its queue and its user. Pure.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::{
    api::{apps::v1::Deployment, core::v1::Pod},
    apimachinery::pkg::apis::meta::v1::{Condition, Time},
};
use kube::{Resource, ResourceExt};
use mqtt_admin_api::{
    bridges::{Bridge, State},
    monitoring::BRIDGE_DOWN,
};

use super::connection::Connection;
use crate::{
    broker::{
        pod_life::unscheduled,
        status::{last_lines, one_line},
    },
    confinement::NARROWED,
    kubernetes::{
        readiness::{self, CONSUMER_REASONS},
        verdict::Verdict,
    },
    resources::{BRIDGE_CONTAINER, MqttQueue, MqttUser},
};

/// A pod that takes longer than this to start and connect, or to end, is hindered.
const PATIENCE: SignedDuration = SignedDuration::from_secs(60);
/// The reasons of queues and users that pass within seconds.
const PASSING: [&str; 4] = ["Pending", "PartitionsNotReady", "Spreading", "Hashing"];

/// An error unless the queue stores every matching message.
pub(super) fn of_queue(queue: &MqttQueue) -> Result<(), Verdict> {
    of_child(queue, queue.status.as_ref().map(|status| &status.conditions), "QueueNotReady")
}

/// What to say of a running bridge whose queue stores less than its filters match.
pub(super) fn of_narrowed(queue: &MqttQueue) -> Option<Verdict> {
    let ready = readiness::ready(&queue.status.as_ref()?.conditions).filter(|ready| ready.reason == NARROWED)?;
    Some(Verdict::yes(NARROWED, format!("MqttQueue {}: {}", queue.name_any(), ready.message)))
}

/// An error unless the brokers know the user as it is.
pub(super) fn of_user(user: &MqttUser) -> Result<(), Verdict> {
    of_child(user, user.status.as_ref().map(|status| &status.conditions), "UserNotReady")
}

fn of_child<K: Resource<DynamicType = ()>>(
    child: &K,
    conditions: Option<&Vec<Condition>>,
    reason: &'static str,
) -> Result<(), Verdict> {
    let subject = format!("{} {}", K::kind(&()), child.name_any());
    let ready = conditions.and_then(|conditions| readiness::ready(conditions));
    match ready.filter(|ready| ready.observed_generation == child.meta().generation) {
        None => Err(Verdict::not_yet("Pending", format!("{subject} is new or has changed"))),
        Some(ready) if ready.status == "True" => Ok(()),
        // The queue stores, and the trouble may be that of another group.
        Some(ready) if CONSUMER_REASONS.iter().any(|(_, reason)| *reason == ready.reason) => Ok(()),
        Some(ready) if PASSING.contains(&ready.reason.as_str()) => {
            Err(Verdict::not_yet("Pending", format!("{subject}: {}", ready.message)))
        }
        Some(ready) => Err(Verdict {
            holds: (ready.status == "False").then_some(false),
            ..Verdict::no(reason, format!("{subject}: {}", ready.message))
        }),
    }
}

/// What the program says of itself, unless it starts or has stopped. A report counts only while the pod of the present template runs.
pub(super) fn of_program(deployment: &Deployment, report: Option<&Bridge>, is_inbound: bool) -> Option<Verdict> {
    let rollout =
        deployment.status.as_ref().filter(|status| status.observed_generation == deployment.metadata.generation)?;
    let is_up = [rollout.replicas, rollout.updated_replicas, rollout.ready_replicas] == [Some(1); 3];
    let Bridge { status, finding, .. } = report.filter(|_| is_up)?;
    // The state is newer than a finding that the bridge is down.
    let finding = finding.as_ref().filter(|finding| status.state == State::Running && finding.kind != BRIDGE_DOWN);
    if let Some(verdict) = finding.and_then(Verdict::of_consumer) {
        return Some(verdict);
    }
    let error =
        one_line(status.error.as_deref().or(status.last_error.as_deref()).unwrap_or("the bridge names no cause"));
    match status.state {
        State::Running if is_inbound => {
            Some(Verdict::yes("Running", "the bridge reads from the other side, and publishes"))
        }
        State::Waiting if is_inbound => Some(Verdict::no("Waiting", format!("no messages arrive: {error}"))),
        State::Running if status.written == Some(0) => Some(Verdict::yes(
            "Running",
            "the bridge reads its queue and can connect to its target, but has written nothing yet",
        )),
        State::Running => Some(Verdict::yes("Running", "the bridge reads its queue, and its target answers")),
        State::Waiting => Some(Verdict::no("Waiting", format!("the messages wait in the queue: {error}"))),
        State::Gap => Some(Verdict::no("Gap", format!("the bridge writes nothing more: {error}"))),
        State::Unknown => {
            let message = "the bridge reports a state that this operator does not know: upgrade the operator";
            Some(Verdict::unknown("StateUnknown", message))
        }
        State::Starting | State::Stopped => None,
    }
}

/// Why the program says nothing.
pub(super) fn of_pods(
    deployment: &Deployment,
    pods: &[Pod],
    report: Option<&Bridge>,
    connection: &Connection,
    now: Timestamp,
) -> Verdict {
    let is_long_ago = |time: &Option<Time>| time.as_ref().is_some_and(|time| now.duration_since(time.0) > PATIENCE);
    let mut conditions = deployment.status.iter().flat_map(|status| status.conditions.iter().flatten());
    if let Some(refusal) = conditions.find(|one| one.type_ == "ReplicaFailure" && one.status == "True") {
        return Verdict::no(
            "PodFailing",
            format!("its pod is refused: {}", refusal.message.as_deref().unwrap_or_default()),
        );
    }
    let Some(pod) = pods.iter().max_by_key(|pod| pod.creation_timestamp().map(|time| time.0)) else {
        return Verdict::not_yet("Starting", "its pod is being made");
    };
    let name = pod.name_any();
    if pod.metadata.deletion_timestamp.is_some() {
        return match is_long_ago(&pod.metadata.deletion_timestamp) {
            true => Verdict::no(
                "PodFailing",
                format!("pod {name} does not end: if its node is lost, delete it with --force"),
            ),
            false => Verdict::not_yet("Starting", "its pod is being replaced"),
        };
    }
    if let Some(why) = hindrance(pod) {
        return Verdict::no("PodFailing", format!("pod {name}: {}", one_line(&why)));
    }
    let status = report.map(|report| &report.status);
    let has_stopped = status.is_some_and(|status| status.state == State::Stopped);
    let is_present = deployment.status.as_ref().is_some_and(|status| {
        status.observed_generation == deployment.metadata.generation && status.updated_replicas == Some(1)
    });
    if !is_present || !is_long_ago(&pod.metadata.creation_timestamp) {
        return Verdict::not_yet("Starting", "the bridge starts");
    }
    let state = if has_stopped { "has lost the broker" } else { "has not connected" };
    let error = status.and_then(|status| status.error.as_deref()).map(|error| format!(" ({})", one_line(error)));
    let remedy = match connection.is_restricted {
        true => "add pods with the label app.kubernetes.io/name=mqtt-bridge to `from` of that listener, or see",
        false => "see",
    };
    let (url, error) = (&connection.url, error.unwrap_or_default());
    Verdict::no(
        "NotConnected",
        format!("the bridge {state} at {url}{error}: {remedy} the log and the Events of pod {name}"),
    )
}

/// Why the program does not run, if its pod says.
fn hindrance(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?;
    let Some(container) = status.container_statuses.iter().flatten().find(|one| one.name == BRIDGE_CONTAINER) else {
        return unscheduled(pod)?.message.clone();
    };
    let state = container.state.as_ref().filter(|state| state.running.is_none())?;
    match state.terminated.as_ref().or_else(|| container.last_state.as_ref()?.terminated.as_ref()) {
        Some(end) if end.reason.as_deref() == Some("OOMKilled") => {
            Some("the bridge ran out of memory: raise resources.limits.memory".to_owned())
        }
        Some(end) => Some(
            end.message
                .as_deref()
                .map_or_else(|| format!("the bridge has ended with exit code {}", end.exit_code), last_lines),
        ),
        None => state.waiting.as_ref()?.message.clone(),
    }
}
