//! What is wrong with a pod or its volume, in words. Kubernetes spreads it over several places; here they are looked through once.
//!
//! The words don't change while the diagnosis stays the same, however often Kubernetes tries: a status is written for news only. What
//! passes by itself at each start and each end of a pod is none.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::{
    api::core::v1::{ContainerStatus, PersistentVolumeClaim, Pod, PodCondition},
    apimachinery::pkg::apis::meta::v1::Time,
};
use kube::ResourceExt;
use mqtt_admin_api::node::StorageState;

use crate::{
    broker::{
        names::{ADMIN_PORT, BROKER_CONTAINER},
        observe::{Observed, is_ready, pull_error, waits_for_containers},
        pod_life::{HARMLESS_WAITS, condition, unscheduled},
    },
    broker_client::{Engine, Node},
    resources::MqttBroker,
};

/// The reason of a pod for which the scheduler finds no node.
pub(super) const UNSCHEDULABLE: &str = "Unschedulable";
/// Reasons for waiting for an image. They alternate while Kubernetes tries again.
const IMAGE_WAITS: [&str; 5] =
    ["ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName", "ImageInspectError"];
/// Why the kernel has ended a container that needed too much memory.
const OUT_OF_MEMORY: &str = "OOMKilled";
/// How long a volume may take before that counts as a problem.
const VOLUME_PATIENCE: SignedDuration = SignedDuration::from_secs(30);
/// How long the scheduler may take: a volume that is bound at that moment is a conflict that passes.
const SCHEDULER_PATIENCE: SignedDuration = SignedDuration::from_secs(15);
/// How long a node may take to create containers before its last warning counts.
const CREATION_PATIENCE: SignedDuration = SignedDuration::from_secs(30);
/// How long after its time a pod may still end before its node counts as lost.
const TERMINATION_PATIENCE: SignedDuration = SignedDuration::from_secs(30);
/// How long a broker that runs may take to become ready. Within this, the others need not hear of it either.
const READY_PATIENCE: SignedDuration = SignedDuration::from_secs(30);
/// Of what somebody else said, so many characters are told.
const QUOTE_CHARS_MAX: usize = 512;

/// A problem that may not go away by itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Diagnosis {
    /// A short reason in CamelCase.
    pub(super) reason: &'static str,
    /// A sentence for people, with the remedy.
    pub(super) message: String,
}

/// Why a pod doesn't run, or doesn't end.
pub(super) fn of(pod: &Pod, claim: &str, warning: Option<&str>, now: Timestamp) -> Option<Diagnosis> {
    let name = pod.name_any();
    if let Some(deadline) = &pod.metadata.deletion_timestamp {
        let is_over = now.duration_since(deadline.0) >= TERMINATION_PATIENCE;
        return match is_over {
            true => Some(of_lost_node(pod, claim)),
            false => is_cut_off(pod).then(|| of_silent_node(pod, claim)),
        };
    }
    if let Some(condition) = unscheduled(pod) {
        let since = condition.last_transition_time.as_ref();
        let lasts = since.is_none_or(|since| now.duration_since(since.0) >= SCHEDULER_PATIENCE);
        return lasts.then(|| of_unscheduled(pod, claim, condition));
    }
    if is_cut_off(pod) {
        return Some(of_silent_node(pod, claim));
    }
    let status = pod.status.as_ref()?;
    let initial = status.init_container_statuses.iter().flatten();
    let initial = initial.map(|container| (format!("init container {} of {name}", container.name), container));
    let containers = status.container_statuses.iter().flatten().map(|container| {
        let what = if container.name == "mqtt-broker" { name.clone() } else { format!("{} of {name}", container.name) };
        (what, container)
    });
    let of_containers = initial.chain(containers).find_map(|(what, container)| of_container(&what, container, warning));
    of_containers.or_else(|| {
        let since = status.start_time.as_ref().filter(|_| waits_for_containers(pod))?;
        let said = warning.filter(|_| now.duration_since(since.0) >= CREATION_PATIENCE)?;
        Some(Diagnosis {
            reason: "NotStarting",
            message: format!("the containers of {name} can't be created: {}; correct what it names", one_line(said)),
        })
    })
}

/// A node that does not say that a pod has ended may still run it; only a person knows whether it will return.
fn of_lost_node(pod: &Pod, claim: &str) -> Diagnosis {
    let node = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref()).unwrap_or("its node");
    Diagnosis {
        reason: "NodeLost",
        message: format!(
            "{} was to end, and node {node} does not confirm it: start {node} again; {}",
            pod.name_any(),
            replacement(pod, claim)
        ),
    }
}

/// While a node is heard of, a pod is ready when its containers are. Kubernetes takes the first back when it hears no more, and leaves the
/// node's last word of the containers.
fn is_cut_off(pod: &Pod) -> bool {
    let gates = pod.spec.as_ref().and_then(|spec| spec.readiness_gates.as_ref());
    let is = |type_: &str, status: &str| condition(pod, type_).is_some_and(|condition| condition.status == status);
    gates.is_none_or(Vec::is_empty) && is("Ready", "False") && is("ContainersReady", "True")
}

fn of_silent_node(pod: &Pod, claim: &str) -> Diagnosis {
    let node = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref()).unwrap_or("its node");
    Diagnosis {
        reason: "NodeNotReady",
        message: format!(
            "Kubernetes does not hear from node {node}, where {} runs: start {node} again, or mend its network; {}",
            pod.name_any(),
            replacement(pod, claim)
        ),
    }
}

fn of_unscheduled(pod: &Pod, claim: &str, condition: &PodCondition) -> Diagnosis {
    let name = pod.name_any();
    let why = one_line(condition.message.as_deref().unwrap_or("no reason given"));
    let message = format!("{name} can't be placed on a node: {why}");
    let bound = ["volume node affinity", "PersistentVolume's node affinity"].iter().any(|words| why.contains(words));
    let message = if bound { format!("{message}; {}", replacement(pod, claim)) } else { message };
    Diagnosis { reason: UNSCHEDULABLE, message }
}

/// Whether the scheduler finds no node for a pod, and does not blame its volume.
pub(super) fn fits_no_node(pod: &Pod) -> bool {
    let why = unscheduled(pod).and_then(|condition| condition.message.as_deref()).map(str::to_lowercase);
    why.is_some_and(|why| !why.contains("volume") && !why.contains("storage"))
}

/// How a broker is replaced whose volume is on a node that never returns.
fn replacement(pod: &Pod, claim: &str) -> String {
    let (name, namespace) = (pod.name_any(), pod.namespace().unwrap_or_default());
    format!(
        "if the node of its volume is lost for good and the other brokers are ready, replace the broker: \
         `kubectl delete pvc {claim} -n {namespace} --wait=false` and \
         `kubectl delete pod {name} -n {namespace} --force --grace-period=0`"
    )
}

/// Why the broker of a pod does not run, in words that are the same for all pods with that cause.
pub(super) fn why_down(pod: &Pod) -> Option<String> {
    let containers = pod.status.as_ref()?.container_statuses.as_ref()?;
    let broker = containers.iter().find(|container| container.name == BROKER_CONTAINER)?;
    of_container("the broker", broker, None).map(|found| found.message)
}

fn of_container(what: &str, container: &ContainerStatus, warning: Option<&str>) -> Option<Diagnosis> {
    let state = container.state.as_ref();
    let waiting = state.and_then(|state| state.waiting.as_ref());
    let reason = waiting.and_then(|waiting| waiting.reason.as_deref()).unwrap_or_default();
    if IMAGE_WAITS.contains(&reason) {
        let image = &container.image;
        let error = waiting.and_then(|waiting| waiting.message.as_deref()).and_then(pull_error);
        let error = error.or_else(|| pull_error(warning?)).map(|error| format!(": {}", one_line(error)));
        return Some(Diagnosis {
            reason: "ImagePull",
            message: format!(
                "{what} does not start, its image {image} can't be pulled{}; correct image or version, or name a pull secret in \
                 podTemplate.spec.imagePullSecrets",
                error.unwrap_or_default()
            ),
        });
    }
    // The diagnosis is the same whether the container waits or is just starting again, until it is ready.
    let ended = state
        .and_then(|state| state.terminated.as_ref())
        .or_else(|| container.last_state.as_ref()?.terminated.as_ref())
        .filter(|ended| ended.exit_code != 0 && !container.ready);
    if let Some(ended) = ended {
        if ended.reason.as_deref() == Some(OUT_OF_MEMORY) {
            return Some(Diagnosis {
                reason: "OutOfMemory",
                message: format!(
                    "{what} was ended because it needed more memory than it may use ({OUT_OF_MEMORY}): raise resources.limits.memory"
                ),
            });
        }
        let said = ended.message.as_deref().map(last_lines).filter(|said| !said.is_empty());
        let message = format!("{what} does not stay up: its last run ended with exit code {}", ended.exit_code);
        let message = said.map_or(message.clone(), |said| format!("{message}: {said}"));
        return Some(Diagnosis { reason: "Crashing", message });
    }
    if waiting.is_none() || HARMLESS_WAITS.contains(&reason) {
        return None;
    }
    let why = waiting.and_then(|waiting| waiting.message.as_deref()).unwrap_or("no reason given");
    Some(Diagnosis { reason: "NotStarting", message: format!("{what} does not start ({reason}): {}", one_line(why)) })
}

/// A text on one line. A long one loses its middle, since an error begins with its subject and ends with its cause or remedy.
pub(crate) fn one_line(text: &str) -> String {
    const ELLIPSIS: &str = " ... ";
    const END_CHARS: usize = (QUOTE_CHARS_MAX - ELLIPSIS.len()) / 2;
    let line: Vec<char> = text.split_whitespace().collect::<Vec<_>>().join(" ").chars().collect();
    if line.len() <= QUOTE_CHARS_MAX {
        return String::from_iter(line);
    }
    let (head, tail) = (&line[..END_CHARS], &line[line.len() - END_CHARS..]);
    format!("{}{ELLIPSIS}{}", String::from_iter(head), String::from_iter(tail))
}

/// As many of the last lines of a log as fit into a quote, and at least the last, on one line.
pub(crate) fn last_lines(log: &str) -> String {
    let mut log = log.trim();
    while log.chars().count() > QUOTE_CHARS_MAX
        && let Some((_, later)) = log.split_once('\n')
    {
        log = later;
    }
    one_line(log)
}

/// Why a broker that runs is of no use, in its own words, or why it can't be asked.
pub(super) fn of_unready(pod: &Pod, observed: &Observed, now: Timestamp) -> Option<Diagnosis> {
    if is_ready(pod) || is_on_its_way(pod, now) {
        return None;
    }
    let name = pod.name_any();
    if let Some(error) = observed.unanswered.get(&name) {
        let message = format!("{name} runs, but the operator can't ask it: {}", with_access_remedy(&one_line(error)));
        return Some(Diagnosis { reason: "BrokersSilent", message });
    }
    let said = why_not_ready(observed.nodes.get(&name).filter(|node| !node.restoring)?)?;
    Some(Diagnosis { reason: "NotReady", message: format!("{name} runs, but is not ready: {said}") })
}

/// An error of the admin API with its usual causes.
pub(super) fn with_access_remedy(error: &str) -> String {
    format!("{error} (NetworkPolicies and a service mesh must let the operator reach port {ADMIN_PORT} directly)")
}

/// Why a broker is not ready, in its own words, but without its advice to begin anew. It can't know of volumes whose pods do not run.
/// The operator gives it when all volumes are empty.
pub(super) fn why_not_ready(node: &Node) -> Option<String> {
    // Each restart has a moment without leaders, which is no reason to think of a recovery.
    let is_premature = |clause: &&str| clause.contains("--begin-anew") || clause.starts_with("if that lasts, ");
    let clauses: Vec<&str> = node.not_ready.split("; ").filter(|clause| !is_premature(clause)).collect();
    Some(one_line(&clauses.join("; "))).filter(|said| !said.is_empty())
}

/// Whether a broker has its state in a database.
pub(super) fn is_in_database(broker: &MqttBroker, node: &Node) -> bool {
    match Engine::of(node) {
        Engine::Files => false,
        Engine::Database => true,
        Engine::Unknown => broker.spec.database().is_some(),
    }
}

/// Whether a pod is ending or starting, and has not taken longer than that takes.
pub(super) fn is_on_its_way(pod: &Pod, now: Timestamp) -> bool {
    if let Some(deadline) = &pod.metadata.deletion_timestamp {
        return now.duration_since(deadline.0) < TERMINATION_PATIENCE;
    }
    let runs = pod.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Running"));
    let began = |container: &ContainerStatus| -> Option<Time> {
        container.state.as_ref()?.running.as_ref()?.started_at.clone()
    };
    let containers = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    let changed = condition(pod, "Ready").and_then(|ready| ready.last_transition_time.clone());
    let since = containers.filter_map(began).chain(changed).map(|time| time.0).max();
    !runs || since.is_some_and(|since| now.duration_since(since) < READY_PATIENCE)
}

/// Why a volume does not exist.
pub(super) fn of_claim(claim: &PersistentVolumeClaim, now: Timestamp) -> Option<Diagnosis> {
    let pending = claim.status.as_ref()?.phase.as_deref() == Some("Pending");
    let since = claim.metadata.creation_timestamp.as_ref()?.0;
    if !pending || now.duration_since(since) < VOLUME_PATIENCE {
        return None;
    }
    let class = claim.spec.as_ref().and_then(|spec| spec.storage_class_name.as_deref());
    let class = class.map_or_else(|| "there is no default storage class".to_owned(), |class| format!("class {class}"));
    Some(Diagnosis {
        reason: "VolumeUnbound",
        message: format!(
            "{} has no volume yet ({class}): check that persistence.storageClassName names a class that exists, and see \
             `kubectl describe pvc`",
            claim.name_any()
        ),
    })
}

/// Why a broker cannot write to its volume, or without a claim to its database, and the remedy.
pub(super) fn of_storage(pod: &str, claim: Option<&str>, node: &Node) -> Option<Diagnosis> {
    let why = &node.storage.reason;
    let cause = super::space::cause(node.shortages.outlook.as_ref());
    let (reason, message) = match (node.storage.state, claim) {
        (StorageState::Healthy | StorageState::Unknown, _) => return None,
        (StorageState::Full, Some(claim)) => (
            "VolumeFull",
            format!(
                "the volume of {pod} is full (claim {claim}), and accepts no writes{cause}: raise persistence.size"
            ),
        ),
        (StorageState::Full, None) => {
            ("DatabaseFull", format!("the database has no room for what {pod} would store{cause}: give it more space"))
        }
        (StorageState::Short, Some(_)) => {
            ("VolumeUnusable", format!("{pod} can't write to its volume, and tries again by itself: {why}"))
        }
        (StorageState::Short, None) => {
            ("DatabaseAway", format!("what {pod} has to store waits, and is stored when the database is back: {why}"))
        }
        (StorageState::Failed, Some(claim)) => (
            "VolumeFailed",
            format!(
                "the volume of {pod} has failed (claim {claim}), nothing is stored on it any more: see to it, then delete the pod: {why}"
            ),
        ),
        (StorageState::Failed, None) => (
            "DatabaseFailed",
            format!("{pod} can store nothing more in the database: see to what follows, then delete the pod: {why}"),
        ),
    };
    Some(Diagnosis { reason, message })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::now;

    fn pod(status: &str) -> Pod {
        serde_yaml::from_str(&format!(
            "{{metadata: {{name: mqtt-2, namespace: ns}}, spec: {{nodeName: node2, containers: []}}, status: {status}}}"
        ))
        .unwrap()
    }

    fn judge(pod: &Pod) -> Option<Diagnosis> {
        of(pod, "data-mqtt-2", None, now())
    }

    fn container(state: &str) -> String {
        format!(
            "{{containerStatuses: [{{name: mqtt-broker, image: i, imageID: '', ready: false, restartCount: 0, {state}}}]}}"
        )
    }

    #[test]
    fn a_diagnosis_has_words_and_a_start_is_none() {
        let cases = [
            (container("state: {running: {}}"), None),
            (container("state: {waiting: {reason: ContainerCreating}}"), None),
            (
                "{conditions: [{type: PodScheduled, status: 'False', reason: Unschedulable, message: '0/3 nodes are available'}]}"
                    .to_owned(),
                Some(("Unschedulable", "mqtt-2 can't be placed on a node: 0/3 nodes are available")),
            ),
            (
                container("state: {waiting: {reason: CrashLoopBackOff}}, lastState: {terminated: {exitCode: 2}}"),
                Some(("Crashing", "mqtt-2 does not stay up: its last run ended with exit code 2")),
            ),
            (
                container(
                    "state: {waiting: {reason: CrashLoopBackOff}}, lastState: {terminated: {exitCode: 2, message: \"bad\\nkey\"}}",
                ),
                Some(("Crashing", "mqtt-2 does not stay up: its last run ended with exit code 2: bad key")),
            ),
            (
                container("state: {running: {}}, lastState: {terminated: {exitCode: 2}}"),
                Some(("Crashing", "mqtt-2 does not stay up: its last run ended with exit code 2")),
            ),
            (
                container("state: {waiting: {reason: CreateContainerConfigError, message: 'no such key'}}"),
                Some(("NotStarting", "mqtt-2 does not start (CreateContainerConfigError): no such key")),
            ),
        ];
        for (status, diagnosis) in cases {
            let found = judge(&pod(&status));
            assert_eq!(found.as_ref().map(|found| (found.reason, found.message.as_str())), diagnosis, "{status}");
        }
    }

    #[test]
    fn a_failed_pull_is_told_in_the_words_of_the_registry_while_kubernetes_tries_again() {
        let told = "mqtt-2 does not start, its image i can't be pulled: 401 Unauthorized; correct image or version, or name a pull \
                    secret in podTemplate.spec.imagePullSecrets";
        for (reason, message, event) in [
            ("ErrImagePull", "401 Unauthorized", None),
            ("ImagePullBackOff", r#"Back-off pulling image "i": ErrImagePull: 401 Unauthorized"#, None),
            (
                "ImagePullBackOff",
                r#"Back-off pulling image "i""#,
                Some(r#"Failed to pull image "i": 401 Unauthorized"#),
            ),
        ] {
            let pod = pod(&container(&format!("state: {{waiting: {{reason: {reason}, message: '{message}'}}}}")));
            let found = of(&pod, "", event, now()).unwrap();
            assert_eq!((found.reason, found.message.as_str()), ("ImagePull", told), "{message}");
        }
    }

    #[test]
    fn a_crash_is_quoted_from_the_beginning_of_its_error_however_long_that_is() {
        let quoted = |log: &str| {
            let ended = serde_json::json!({ "terminated": { "exitCode": 1, "message": log } });
            let message = judge(&pod(&container(&format!("state: {ended}")))).unwrap().message;
            message.split_once("exit code 1: ").unwrap().1.to_owned()
        };
        let earlier = "INFO starting\n".repeat(100);
        let keys = "`größe`, ".repeat(100);
        let long = quoted(&format!("{earlier}ERROR unknown field `lisen`, expected {keys}; did you mean `listen`?\n"));
        assert!(long.starts_with("ERROR unknown field `lisen`") && long.ends_with("did you mean `listen`?"), "{long}");
        let short = quoted(&format!("{earlier}ERROR no such file\n"));
        assert!(short.starts_with("INFO starting ") && short.ends_with("starting ERROR no such file"), "{short}");
        assert!([long, short].iter().all(|quote| quote.chars().count() <= QUOTE_CHARS_MAX));
    }

    #[test]
    fn other_containers_are_named_and_so_is_a_lack_of_memory() {
        let init = "{initContainerStatuses: [{name: prepare, image: i, imageID: '', ready: false, restartCount: 3, state: {waiting: {reason: CrashLoopBackOff}}, lastState: {terminated: {exitCode: 1}}}], containerStatuses: [{name: mqtt-broker, image: i, imageID: '', ready: false, restartCount: 0, state: {waiting: {reason: PodInitializing}}}]}";
        let found = judge(&pod(init)).unwrap();
        assert_eq!(
            (found.reason, found.message.as_str()),
            ("Crashing", "init container prepare of mqtt-2 does not stay up: its last run ended with exit code 1")
        );
        let killed = container(
            "state: {running: {}}, lastState: {terminated: {exitCode: 137, reason: OOMKilled, message: 'INFO'}}",
        );
        let found = judge(&pod(&killed)).unwrap();
        assert_eq!(found.reason, "OutOfMemory");
        assert!(found.message.contains("OOMKilled") && found.message.ends_with("raise resources.limits.memory"));
    }

    #[test]
    fn the_scheduler_has_time_for_conflicts_and_a_bound_volume_has_a_remedy() {
        let unscheduled = |since: &str, why: &str| {
            let condition =
                format!("type: PodScheduled, status: 'False', message: \"{why}\", lastTransitionTime: '{since}'");
            judge(&pod(&format!("{{conditions: [{{{condition}}}]}}")))
        };
        assert_eq!(unscheduled("2026-03-01T11:59:46Z", "Operation cannot be fulfilled"), None);
        let found =
            unscheduled("2026-03-01T11:59:45Z", "1 node(s) didn't match PersistentVolume's node affinity").unwrap();
        assert_eq!(found.reason, "Unschedulable");
        assert!(found.message.contains("kubectl delete pvc data-mqtt-2 -n ns"), "{}", found.message);
    }

    #[test]
    fn containers_that_are_not_created_are_told_with_the_nodes_last_warning() {
        let creating = |since: &str| {
            let state = "state: {waiting: {reason: ContainerCreating}}";
            let pod = pod(&container(state).replacen('{', &format!("{{startTime: '{since}', "), 1));
            of(&pod, "", Some("MountVolume.SetUp failed: configmap \"no\" not found"), now())
        };
        assert_eq!(creating("2026-03-01T11:59:31Z"), None);
        let found = creating("2026-03-01T11:59:30Z").unwrap();
        assert!(found.reason == "NotStarting" && found.message.contains("configmap \"no\" not found"), "{found:?}");
    }

    #[test]
    fn a_pod_that_does_not_end_names_its_node_and_the_two_commands() {
        let mut ending = pod("{phase: Running}");
        let deadline = |seconds| Some(Time(now() - SignedDuration::from_secs(seconds)));
        ending.metadata.deletion_timestamp = deadline(29);
        assert_eq!(judge(&ending), None);
        ending.metadata.deletion_timestamp = deadline(30);
        let found = judge(&ending).unwrap();
        assert_eq!(found.reason, "NodeLost");
        for words in
            ["mqtt-2", "node2", "kubectl delete pvc data-mqtt-2 -n ns", "kubectl delete pod mqtt-2 -n ns --force"]
        {
            assert!(found.message.contains(words), "{words} is not in {}", found.message);
        }
    }

    #[test]
    fn a_node_that_is_not_heard_of_is_named_before_its_pods_end() {
        let conditions = |ready: &str, containers: &str| {
            let one = |type_: &str, status: &str| format!("{{type: {type_}, status: '{status}'}}");
            judge(&pod(&format!("{{conditions: [{}, {}]}}", one("Ready", ready), one("ContainersReady", containers))))
        };
        let found = conditions("False", "True").unwrap();
        assert!(found.reason == "NodeNotReady" && found.message.contains("node node2"), "{found:?}");
        let mut ending = pod("{conditions: [{type: Ready, status: 'False'}, {type: ContainersReady, status: 'True'}]}");
        ending.metadata.deletion_timestamp = Some(Time(now()));
        assert_eq!(judge(&ending), Some(found), "Kubernetes has it end, and nobody hears whether it does");
        assert_eq!((conditions("True", "True"), conditions("False", "False")), (None, None));
    }

    #[test]
    fn a_volume_is_missed_after_a_while() {
        let claim: PersistentVolumeClaim = serde_yaml::from_str(
            "{metadata: {name: data-mqtt-0, creationTimestamp: '2026-03-01T12:00:00Z'}, spec: {storageClassName: fast}, status: {phase: Pending}}",
        )
        .unwrap();
        let at = |time: &str| of_claim(&claim, time.parse().unwrap());
        assert_eq!(at("2026-03-01T12:00:29Z"), None);
        assert_eq!(at("2026-03-01T12:00:30Z").map(|diagnosis| diagnosis.reason), Some("VolumeUnbound"));
        let bound = PersistentVolumeClaim { status: Some(serde_yaml::from_str("{phase: Bound}").unwrap()), ..claim };
        assert_eq!(of_claim(&bound, "2026-03-02T12:00:00Z".parse().unwrap()), None);
    }
}
