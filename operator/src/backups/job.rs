//! Starts the Job of a task, and finds out what has become of it.

use k8s_openapi::api::{
    batch::v1::Job,
    core::v1::{ContainerState, PersistentVolumeClaim, Pod, Secret, ServiceAccount},
    networking::v1::NetworkPolicy,
};
use kube::{
    Api, Resource, ResourceExt,
    api::{DeleteParams, ListParams, PostParams},
    runtime::reflector::ObjectRef,
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{
    beside, count_write,
    pod::{self, CONTAINER, S3_KEYS, Task, Verb},
};
use crate::{
    api::{CA_KEY, CONSENT_LABEL},
    api_error, content_hash,
    controller::Child,
    names::{ADMIN_PORT, BROKER_CONTAINER, Names},
    reconcile::Context,
};

/// On a Job: the hash of its storage and file.
const TASK_ANNOTATION: &str = "mqttbroker.dev/task";
/// A finished restore or deletion is removed after this time, so that one that has failed is tried again.
const REPEAT_SECONDS: i32 = 600;
/// How often a restore is resumed within one Job.
const RESTORE_RETRIES: i32 = 2;
/// How long deleting a file may take.
const DELETE_SECONDS: i32 = 600;
/// Where Istio's ambient mode sends all traffic of a pod.
const AMBIENT_PORT: i32 = 15008;
/// So much of its owner's name is in that of a Job, which has at most 63 characters.
const OWNER_CHARS_MAX: usize = 36;

/// What has become of a Job.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum State {
    /// With a sentence that says whether it runs or waits.
    Running(String),
    /// With the summary that it has written.
    Succeeded(String),
    /// With the error.
    Failed(String),
}

/// The name of the only Job with this verb that a resource has. Another resource of the same name gets another.
pub(super) fn name(owner: &impl ResourceExt, verb: Verb) -> String {
    let start: String = owner.name_any().replace('.', "-").chars().take(OWNER_CHARS_MAX).collect();
    let verb = match verb {
        Verb::Backup => "backup",
        Verb::Delete => "delete",
        Verb::Restore => "restore",
    };
    format!("{start}-{verb}-{}", content_hash::of(&json!(owner.uid())))
}

pub(super) async fn find(owner: &impl ResourceExt, verb: Verb, context: &Context) -> Result<Option<Job>, kube::Error> {
    beside::<Job>(owner, context).get_opt(&name(owner, verb)).await
}

/// Whether a Job works on the file of this task.
pub(super) fn is_for(job: &Job, task: Task<'_>) -> bool {
    job.annotations().get(TASK_ANNOTATION) == Some(&task_hash(task))
}

fn task_hash(task: Task<'_>) -> String {
    content_hash::of(&json!([task.storage, task.file]))
}

/// Deletes a Job. Its name stays taken until its pods have ended.
pub(super) async fn delete(job: &Job, context: &Context) -> Result<(), kube::Error> {
    count_write("Job", beside::<Job>(job, context).delete(&job.name_any(), &DeleteParams::foreground()).await, context)
}

/// Builds the Job of a task, or says what it lacks.
pub(super) async fn prepare(
    owner: &impl Child,
    task: Task<'_>,
    timeout_seconds: Option<i32>,
    context: &Context,
) -> Result<Job, String> {
    let Names { broker, namespace } = task.broker;
    let set = context.caches.stateful_sets.get(&ObjectRef::new(&task.broker.stateful_set()).within(namespace));
    let no_brokers = || format!("MqttBroker {broker} is missing or has no pods: make it, or see its status");
    let brokers = set.as_ref().and_then(|set| set.spec.as_ref()?.template.spec.as_ref()).ok_or_else(no_brokers)?;
    let container = brokers.containers.iter().find(|one| one.name == BROKER_CONTAINER).ok_or_else(no_brokers)?;
    let ready = set.as_ref().and_then(|set| set.status.as_ref()?.ready_replicas).unwrap_or(0);
    if task.verb == Verb::Backup && ready == 0 {
        return Err(format!("no broker of {broker} is ready: see its status"));
    }
    check_storage(owner, task, context).await?;
    // A backup is taken once, and its Job stays until its result is in the status.
    let (retries, timeout_seconds, repeat_seconds) = match task.verb {
        Verb::Backup => (0, timeout_seconds, None),
        Verb::Delete => (0, Some(DELETE_SECONDS), Some(REPEAT_SECONDS)),
        Verb::Restore => (RESTORE_RETRIES, None, Some(REPEAT_SECONDS)),
    };
    from_json(json!({
        "metadata": {
            "name": name(owner, task.verb), "namespace": namespace, "labels": pod::labels(task.broker),
            "annotations": { TASK_ANNOTATION: task_hash(task) }, "ownerReferences": [reference(owner)],
        },
        "spec": {
            "backoffLimit": retries, "activeDeadlineSeconds": timeout_seconds, "ttlSecondsAfterFinished": repeat_seconds,
            "podReplacementPolicy": "Failed",
            "template": pod::template(task, brokers, container, &context.settings.cluster_domain),
        },
    }))
}

/// Starts a Job for a broker, unless it exists.
pub(super) async fn start(job: &Job, broker: &Names, context: &Context) -> Result<(), String> {
    admit(broker, context).await?;
    let made = beside::<Job>(job, context).create(&PostParams::default(), job).await;
    count_write("Job", made, context)
        .map_err(|error| format!("Job {} can't be made: {}", job.name_any(), api_error::in_words(&error)))
}

/// Lets the Jobs reach the admin port. Alone, this policy would shut out everybody else, so it belongs to that of the brokers.
async fn admit(broker: &Names, context: &Context) -> Result<(), String> {
    let policies = &context.caches.network_policies;
    let Some(own) = policies.get(&ObjectRef::new(&broker.network_policy()).within(&broker.namespace)) else {
        return Ok(());
    };
    // No broker has a dot in its name.
    let name = format!("{}.backups", broker.network_policy());
    let policy: NetworkPolicy = from_json(json!({
        "metadata": { "name": name, "namespace": broker.namespace, "ownerReferences": [reference(&*own)] },
        "spec": {
            "podSelector": { "matchLabels": broker.selector_labels() },
            "policyTypes": ["Ingress"],
            "ingress": [{
                "from": [{ "podSelector": { "matchLabels": pod::labels(broker) } }],
                "ports": [{ "protocol": "TCP", "port": ADMIN_PORT }, { "protocol": "TCP", "port": AMBIENT_PORT }],
            }],
        },
    }))?;
    let made = beside::<NetworkPolicy>(&policy, context).create(&PostParams::default(), &policy).await;
    count_write("NetworkPolicy", made, context)
        .map_err(|error| format!("NetworkPolicy {name} can't be made: {}", api_error::in_words(&error)))
}

/// It does not block the owner's deletion, which would take a right to its finalizers.
fn reference<K: Child>(owner: &K) -> Value {
    json!({ "apiVersion": K::api_version(&()), "kind": K::kind(&()), "name": owner.name_any(), "uid": owner.uid() })
}

fn from_json<K: DeserializeOwned>(object: Value) -> Result<K, String> {
    serde_json::from_value(object).map_err(|error| format!("the operator has built an invalid object: {error}"))
}

/// Whether what the storage names is there and may be used. A pod would wait for it without a word.
async fn check_storage(owner: &impl Resource, task: Task<'_>, context: &Context) -> Result<(), String> {
    let unreadable = |error| format!("what the storage names can't be read: {}", api_error::in_words(&error));
    let consent = format!("{CONSENT_LABEL}=true");
    let lacks = |kind: &str, name: &str| {
        format!(
            "{kind} {name} is missing or not meant for backups: make it, and run `kubectl label {kind} {name} {consent}`"
        )
    };
    let s3 = match (&task.storage.s3, &task.storage.volume) {
        (Some(s3), None) => s3,
        (None, Some(volume)) => {
            let claims = beside::<PersistentVolumeClaim>(owner, context);
            let claims = claims.list(&ListParams::default().labels(&consent)).await.map_err(unreadable)?;
            let is_there = claims.iter().any(|claim| claim.name_any() == volume.claim_name);
            return if is_there { Ok(()) } else { Err(lacks("pvc", &volume.claim_name)) };
        }
        _ => return Err("the storage must have exactly one of s3 and volume".to_owned()),
    };
    if let Some(name) = &s3.service_account_name {
        let account = beside::<ServiceAccount>(owner, context).get_opt(name).await.map_err(unreadable)?;
        if account.is_none_or(|account| account.labels().get(CONSENT_LABEL).is_none_or(|value| value != "true")) {
            return Err(lacks("serviceaccount", name));
        }
    }
    let keys = s3.secret_name.iter().flat_map(|name| S3_KEYS.map(|key| (name.as_str(), key)));
    let keys: Vec<(&str, &str)> = keys.chain(s3.ca_secret.as_ref().map(|ca| ca.or(CA_KEY))).collect();
    for (name, key) in keys {
        let secret = beside::<Secret>(owner, context).get_opt(name).await.map_err(unreadable)?;
        if !secret.and_then(|secret| secret.data).is_some_and(|data| data.contains_key(key)) {
            return Err(format!("Secret {name} is missing or has no key {key}: add it"));
        }
    }
    Ok(())
}

/// Reads the state of a Job, and the words of its last pod.
pub(super) async fn state(job: &Job, context: &Context) -> Result<State, kube::Error> {
    let selector = format!("batch.kubernetes.io/controller-uid={}", job.uid().unwrap_or_default());
    let pods: Api<Pod> = beside(job, context);
    let pods = pods.list(&ListParams::default().labels(&selector)).await?;
    Ok(judge(job, pods.iter().max_by_key(|pod| pod.creation_timestamp().map(|time| time.0))))
}

fn judge(job: &Job, pod: Option<&Pod>) -> State {
    let name = job.name_any();
    let status = pod.and_then(|pod| pod.status.as_ref());
    let container =
        status.and_then(|status| status.container_statuses.as_ref()?.iter().find(|one| one.name == CONTAINER));
    let ContainerState { running, terminated, waiting } =
        container.and_then(|one| one.state.clone()).unwrap_or_default();
    let said = terminated.as_ref().and_then(|end| end.message.as_deref()).unwrap_or_default().trim();
    let conditions = job.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let end = conditions.filter(|one| one.status == "True").find(|one| ["Complete", "Failed"].contains(&&*one.type_));
    match end {
        Some(end) if end.type_ == "Complete" => State::Succeeded(said.to_owned()),
        Some(_) if !said.is_empty() => State::Failed(format!("Job {name} has failed: {said}")),
        Some(end) => {
            let words = [terminated.and_then(|end| end.reason), end.message.clone()];
            State::Failed(format!(
                "Job {name} has failed: {}",
                words.into_iter().flatten().collect::<Vec<_>>().join("; ")
            ))
        }
        None if terminated.as_ref().is_some_and(|end| end.exit_code != 0) => {
            State::Running(format!("a pod of Job {name} has failed: {said}"))
        }
        None if pod.is_none() => {
            State::Running(format!("Job {name} has no pod yet; if that lasts, its Events say why"))
        }
        None => {
            let unscheduled = || {
                let mut conditions = status?.conditions.iter().flatten();
                conditions.find(|one| one.type_ == "PodScheduled" && one.status == "False")?.message.clone()
            };
            let hindrance =
                waiting.and_then(|waiting| waiting.message).or_else(unscheduled).filter(|_| running.is_none());
            State::Running(hindrance.map_or(format!("Job {name} runs"), |why| format!("Job {name} waits: {why}")))
        }
    }
}
