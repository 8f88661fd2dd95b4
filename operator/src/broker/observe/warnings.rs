//! What Kubernetes says in Events about pods that it can't make or can't start. A StatefulSet has no condition for it, so nothing
//! else tells. Looked up only while such a pod is waited for.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerStatus, Event, Pod};
use kube::{
    Api, Client, ResourceExt,
    api::{ListParams, ObjectMeta},
};

use super::Observed;
use crate::broker::{names::Names, pod_life::HARMLESS_WAITS};

/// Events of one object that are read at most. Kubernetes counts repeated ones in one Event.
const EVENTS_MAX: u32 = 100;
/// How the Event of a failed pull begins.
const PULL_FAILED: &str = "Failed to pull image ";
/// How the message of a container begins between two pulls.
const PULL_BACK_OFF: &str = "Back-off pulling image ";

/// The latest warning about each pod that is missing, or whose containers are not created or lack their image, by the pod's name.
pub(crate) async fn look_for_warnings(
    observed: &mut Observed,
    names: &Names,
    client: &Client,
    now: Timestamp,
) -> Result<(), kube::Error> {
    let api: Api<Event> = Api::namespaced(client.clone(), &names.namespace);
    let mut warnings = BTreeMap::new();
    let missing = observed.missing_pods();
    // At the first look a pod is missing because it is being made.
    if observed.since.missing.is_some_and(|since| since < now)
        && let Some(set) = &observed.stateful_set
    {
        let events = events_of(set.uid(), &api).await?;
        for pod in missing {
            let pod = names.pod(pod);
            let of_pod = format!("Pod {pod} in StatefulSet");
            let last =
                events.iter().rev().find(|event| event.message.as_ref().is_some_and(|said| said.contains(&of_pod)));
            if let Some(said) = last.filter(|event| is_warning(event)).and_then(|event| event.message.clone()) {
                warnings.insert(pod, said);
            }
        }
    }
    for (_, pod) in observed.pods.iter().filter(|(_, pod)| waits_for_containers(pod)) {
        let events = events_of(pod.uid(), &api).await?;
        let last = events.into_iter().rev().find(is_warning).and_then(|event| event.message);
        warnings.extend(last.map(|said| (pod.name_any(), said)));
    }
    for (_, pod) in observed.pods.iter().filter(|(_, pod)| hides_pull_error(pod)) {
        let mut said = events_of(pod.uid(), &api).await?.into_iter().rev().filter_map(|event| event.message);
        warnings.extend(said.find(|said| said.starts_with(PULL_FAILED)).map(|said| (pod.name_any(), said)));
    }
    observed.warnings = warnings;
    Ok(())
}

/// The error of a failed pull, without what the kubelet puts before it in an Event or between two pulls.
pub(crate) fn pull_error(said: &str) -> Option<&str> {
    let Some(quoted) = said.strip_prefix(PULL_FAILED).or_else(|| said.strip_prefix(PULL_BACK_OFF)) else {
        return Some(said);
    };
    let (_image, error) = quoted.split_once("\": ")?;
    Some(error.trim_start_matches("ErrImagePull: "))
}

/// Between two pulls, older kubelets have the error only in an Event.
fn hides_pull_error(pod: &Pod) -> bool {
    let mut said =
        containers(pod).filter_map(|container| container.state.as_ref()?.waiting.as_ref()?.message.as_deref());
    said.any(|said| pull_error(said).is_none())
}

/// What the latest Event of an object says, if that is a warning and can be read.
pub(crate) async fn last_warning(object: &ObjectMeta, client: &Client) -> Option<String> {
    let api = Api::namespaced(client.clone(), object.namespace.as_deref()?);
    events_of(object.uid.clone(), &api).await.ok()?.pop().filter(is_warning)?.message
}

/// The oldest first.
async fn events_of(uid: Option<String>, api: &Api<Event>) -> Result<Vec<Event>, kube::Error> {
    let Some(uid) = uid else { return Ok(Vec::new()) };
    let about = ListParams::default().fields(&format!("involvedObject.uid={uid}")).limit(EVENTS_MAX);
    let mut events = api.list(&about).await?.items;
    events.sort_by_key(time);
    Ok(events)
}

/// Whether a node has taken the pod, but has not created its containers.
pub(crate) fn waits_for_containers(pod: &Pod) -> bool {
    let is_created = |container: &ContainerStatus| {
        let reason = container.state.as_ref().and_then(|state| state.waiting.as_ref()?.reason.as_deref());
        reason.is_none_or(|reason| !HARMLESS_WAITS.contains(&reason))
    };
    let is_taken = pod.status.as_ref().is_some_and(|status| status.start_time.is_some());
    is_taken && containers(pod).next().is_some() && !containers(pod).any(is_created)
}

fn containers(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    pod.status
        .iter()
        .flat_map(|status| status.init_container_statuses.iter().chain(&status.container_statuses).flatten())
}

fn is_warning(event: &Event) -> bool {
    event.type_.as_deref() == Some("Warning")
}

/// When it was said last.
fn time(event: &Event) -> Option<Timestamp> {
    let series = event.series.as_ref().and_then(|series| series.last_observed_time.as_ref()).map(|time| time.0);
    let last = event.last_timestamp.as_ref().map(|time| time.0);
    series.max(last).or_else(|| event.event_time.as_ref().map(|time| time.0))
}
