//! What the status of a pod says of its life so far. Kubernetes keeps it, so an operator that has just started knows as much as the one
//! before. Deliberately absent: what follows from it (`plan::unready`), and its words (`status::diagnosis`).

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{ContainerStatus, Pod, PodCondition};
use kube::ResourceExt;

use crate::broker::{
    names::{BROKER_CONTAINER, RESTART_HASH_ANNOTATION},
    observe::is_ready,
};

/// Reasons for waiting that are a normal part of a start.
pub(crate) const HARMLESS_WAITS: [&str; 2] = ["ContainerCreating", "PodInitializing"];
/// How long a broker must have run before it counts as one that stays up.
const STEADY_AFTER: SignedDuration = SignedDuration::from_secs(10);
/// From so many restarts on, a container that has ended is in a crash loop.
const CRASH_LOOP_RESTARTS: i32 = 2;
/// How long an autoscaler may take to add a node.
const NODE_PATIENCE: SignedDuration = SignedDuration::from_secs(60);
/// The kubelet stamps the start of a pod and its first conditions one after the other, in whole seconds.
const STAMP_TOLERANCE: SignedDuration = SignedDuration::from_secs(1);

/// How the broker of a pod runs, whether or not it is ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Life {
    /// It has never run in this pod.
    NeverStarted,
    /// It has run, but it or another container keeps ending, or can't start again.
    CrashLoop,
    /// It has just started, or is about to start again.
    Starting,
    /// It stays up.
    Steady,
}

impl Life {
    pub(crate) fn of(pod: &Pod, now: Timestamp) -> Self {
        let Some(status) = &pod.status else { return Self::NeverStarted };
        let containers = || status.container_statuses.iter().flatten();
        let has_begun = status.phase.as_deref() == Some("Running");
        let Some(broker) = containers().find(|container| container.name == BROKER_CONTAINER) else {
            return if has_begun { Self::Steady } else { Self::NeverStarted };
        };
        if !has_begun && !has_run(broker) {
            return Self::NeverStarted;
        }
        if containers().chain(status.init_container_statuses.iter().flatten()).any(is_in_crash_loop) {
            return Self::CrashLoop;
        }
        let running = broker.state.as_ref().and_then(|state| state.running.as_ref());
        let lasts = running.is_some_and(|running| {
            running.started_at.as_ref().is_none_or(|since| now.duration_since(since.0) >= STEADY_AFTER)
        });
        if lasts && broker.started != Some(false) { Self::Steady } else { Self::Starting }
    }
}

/// Whether a pod is ready or has been. The condition `Ready` of one that never was is as old as the pod's start.
pub(crate) fn has_been_ready(pod: &Pod, now: Timestamp) -> bool {
    let started = pod.status.as_ref().and_then(|status| status.start_time.as_ref());
    let has_changed = || {
        ready_since(pod)
            .zip(started)
            .is_none_or(|(changed, started)| changed.duration_since(started.0) > STAMP_TOLERANCE)
    };
    is_ready(pod) || Life::of(pod, now) != Life::NeverStarted && has_changed()
}

/// The condition of this type.
pub(crate) fn condition<'a>(pod: &'a Pod, type_: &str) -> Option<&'a PodCondition> {
    pod.status.as_ref()?.conditions.iter().flatten().find(|condition| condition.type_ == type_)
}

/// What the scheduler says of a pod for which it finds no node.
pub(crate) fn unscheduled(pod: &Pod) -> Option<&PodCondition> {
    condition(pod, "PodScheduled").filter(|condition| condition.status == "False")
}

/// When the readiness of a pod has last changed.
pub(crate) fn ready_since(pod: &Pod) -> Option<Timestamp> {
    Some(condition(pod, "Ready")?.last_transition_time.as_ref()?.0)
}

/// Whether a pod is ready, and has been for this time.
pub(crate) fn is_ready_for(pod: &Pod, time: SignedDuration, now: Timestamp) -> bool {
    is_ready(pod) && ready_since(pod).is_none_or(|since| now.duration_since(since) >= time)
}

/// Whether a pod has shown that it does not start by itself: it keeps crashing, lacks its image, or finds no node.
pub(crate) fn cannot_start(pod: &Pod, now: Timestamp) -> bool {
    let Some(status) = &pod.status else { return false };
    let mut containers = status.container_statuses.iter().chain(&status.init_container_statuses).flatten();
    let since = unscheduled(pod).and_then(|one| one.last_transition_time.as_ref());
    containers.any(is_in_crash_loop) || since.is_some_and(|since| now.duration_since(since.0) >= NODE_PATIENCE)
}

/// Whether a container of the pod has been started again.
pub(crate) fn has_restarted(pod: &Pod) -> bool {
    pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten()).any(|one| one.restart_count > 0)
}

/// Whether a pod was made from a template with this restart hash.
pub(crate) fn has_template(pod: &Pod, restart_hash: &str) -> bool {
    pod.annotations().get(RESTART_HASH_ANNOTATION).is_some_and(|hash| hash == restart_hash)
}

fn has_run(container: &ContainerStatus) -> bool {
    let mut states = container.state.iter().chain(&container.last_state);
    container.restart_count > 0 || states.any(|state| state.running.is_some() || state.terminated.is_some())
}

fn is_in_crash_loop(container: &ContainerStatus) -> bool {
    let Some(state) = &container.state else { return false };
    let reason = state.waiting.as_ref().and_then(|waiting| waiting.reason.as_deref());
    let has_failed = state.terminated.as_ref().is_some_and(|ended| ended.exit_code != 0);
    reason.is_some_and(|reason| !HARMLESS_WAITS.contains(&reason))
        || has_failed && container.restart_count >= CRASH_LOOP_RESTARTS
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::now;

    /// A pod that is not ready. It was started at 11:00:00, and its readiness has last changed at `changed`.
    fn pod(changed: &str, container: &str) -> Pod {
        let ready = format!("{{type: Ready, status: 'False', lastTransitionTime: '2026-03-01T{changed}Z'}}");
        let container = format!("{{name: mqtt-broker, image: i, imageID: '', ready: false, {container}}}");
        let status =
            format!("startTime: '2026-03-01T11:00:00Z', conditions: [{ready}], containerStatuses: [{container}]");
        serde_yaml::from_str(&format!("{{metadata: {{}}, status: {{{status}}}}}")).unwrap()
    }

    #[test]
    fn one_crash_is_no_crash_loop() {
        for (container, life) in [
            ("restartCount: 0, state: {waiting: {reason: ImagePullBackOff}}", Life::NeverStarted),
            ("restartCount: 0, state: {terminated: {exitCode: 137, reason: OOMKilled}}", Life::Starting),
            ("restartCount: 2, state: {terminated: {exitCode: 137, reason: OOMKilled}}", Life::CrashLoop),
            ("restartCount: 1, state: {waiting: {reason: CrashLoopBackOff}}", Life::CrashLoop),
            ("restartCount: 1, state: {waiting: {reason: ImagePullBackOff}}", Life::CrashLoop),
            ("restartCount: 1, state: {waiting: {reason: ContainerCreating}}", Life::Starting),
            ("restartCount: 5, state: {running: {startedAt: '2026-03-01T11:59:51Z'}}", Life::Starting),
            ("restartCount: 5, state: {running: {startedAt: '2026-03-01T11:59:50Z'}}", Life::Steady),
            ("restartCount: 0, started: false, state: {running: {startedAt: '2026-03-01T11:00:00Z'}}", Life::Starting),
        ] {
            assert_eq!(Life::of(&pod("11:00:00", container), now()), life, "{container}");
        }
    }

    #[test]
    fn a_pod_whose_readiness_has_changed_since_its_start_has_been_ready() {
        let been_ready = |changed| has_been_ready(&pod(changed, "restartCount: 0, state: {running: {}}"), now());
        assert_eq!(["11:00:00", "11:00:01", "11:00:02"].map(been_ready), [false, false, true]);
    }
}
