//! Ends the deadlock of a scale-in in which a pod that is to go holds the node that a staying pod needs.
//!
//! The leaving member can hand over its replicas and its vote only to members that run. So its pod is deleted, and the scheduler gives
//! the node to the pod that has waited. The member keeps its volume and its place in the StatefulSet until it has left.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use mqtt_admin_api::cluster::MemberState;

use super::Step;
use crate::broker::{
    observe::{Observed, is_ready},
    pod_life::unscheduled,
};

/// The scheduler's words for a node that other pods occupy.
const OCCUPIED: [&str; 5] = ["anti-affinity", "topology spread", "Insufficient ", "Too many pods", "free ports"];
/// How long the scheduler may take by itself, and the shortest time between two deletions.
const SCHEDULING_TIMEOUT: SignedDuration = SignedDuration::from_secs(15);
/// The time between deletions that do not help doubles up to this.
const BACKOFF_MAX: SignedDuration = SignedDuration::from_mins(10);

/// The step for a scale-in to `desired` pods that waits, and its words; `None` if no pod is in another's way.
pub(super) fn decide(observed: &Observed, desired: i32) -> Option<(Step, String)> {
    let mut staying = observed.pods.iter().filter(|(ordinal, _)| *ordinal < desired);
    let (displaced, since) = staying.find_map(|(_, pod)| Some((pod.name_any(), displaced_since(pod)?)))?;
    if observed.at.duration_since(since) < SCHEDULING_TIMEOUT {
        return None;
    }
    let going = observed.pods.iter().filter(|(ordinal, pod)| *ordinal >= desired && has_node(pod));
    let (pod, may_stop) = going.rev().find_map(|(_, pod)| Some((pod, may_stop(&pod.name_any(), observed)?)))?;
    let name = pod.name_any();
    if let Err(why) = may_stop {
        return Some((Step::None, format!("{displaced} finds no node, and {name} can't give up its own: {why}")));
    }
    let is_due = pod.creation_timestamp().is_none_or(|made| {
        observed.at.duration_since(made.0) >= made.0.duration_since(since).clamp(SCHEDULING_TIMEOUT, BACKOFF_MAX)
    });
    let is_calm = observed.pods.iter().all(|(_, pod)| pod.metadata.deletion_timestamp.is_none());
    let message = format!("having {name} give up its node, since {displaced} finds none");
    let step = match is_due && is_calm {
        true => Step::FreeNode { pod: name, version: pod.resource_version().unwrap_or_default() },
        false => Step::None,
    };
    Some((step, message))
}

pub(crate) fn has_node(pod: &Pod) -> bool {
    pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some())
}

/// Since when the scheduler finds no node for a pod, if it blames other pods.
fn displaced_since(pod: &Pod) -> Option<Timestamp> {
    let unscheduled = unscheduled(pod)?;
    let (why, since) = (unscheduled.message.as_ref()?, unscheduled.last_transition_time.as_ref()?);
    OCCUPIED.iter().any(|words| why.contains(words)).then_some(since.0)
}

/// Whether every Raft group keeps its majority without a broker; `None` unless it is leaving or has no data.
fn may_stop(name: &str, observed: &Observed) -> Option<Result<(), String>> {
    if observed.nodes.get(name).is_some_and(|node| node.empty == Some(true)) {
        return Some(Ok(()));
    }
    let members = &observed.known_cluster().ok()?.members;
    let leaving = members.iter().find(|member| member.name == name && member.state == MemberState::Leaving)?;
    if !leaving.may_stop {
        return Some(Err(leaving.why_not_stop.clone()));
    }
    // The brokers may still count on a member that has just failed.
    let works = |name: &String| {
        observed.pods.iter().any(|(_, pod)| pod.name_any() == *name && is_ready(pod))
            && observed.blocked_brokers().all(|(blocked, _)| blocked != name)
    };
    let failed = members.iter().find(|member| member.state == MemberState::Active && !works(&member.name));
    Some(failed.map_or(Ok(()), |member| Err(format!("{} is not ready, or can't write", member.name))))
}
