//! Makes and deletes the Job of a task.

use k8s_openapi::api::{batch::v1::Job, networking::v1::NetworkPolicy};
use kube::{
    ResourceExt,
    api::{DeleteParams, Patch, PatchParams, PostParams},
    runtime::reflector::ObjectRef,
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

pub(super) use super::job_state::State;
use super::{
    brokers_pod, count_write, job_state, needs,
    pod::{self, CONTAINER, Task, USAGE_EXIT_CODE, Verb},
};
use crate::{
    broker::names::{ADMIN_PORT, BROKER_CONTAINER, Names},
    controller::{Child, Context},
    kubernetes::{api_error, content_hash},
    resources::{InheritedMetadata, JobSettings},
};

/// On a Job: the hash of its storage, file and settings.
const TASK_ANNOTATION: &str = "mqttbroker.dev/task";
/// A finished Job, other than that of a backup, is removed after this time, so that one that has failed is tried again.
const REPEAT_SECONDS: i32 = 600;
/// How often a failed pod of a backup is repeated. Kubernetes pauses for 10 seconds, and then twice as long each time.
const BACKUP_RETRIES: i32 = 3;
/// How often a failed pod of another Job is repeated. A restore resumes.
const RETRIES: i32 = 2;
/// How long reading a file for its cluster may take.
const INSPECT_SECONDS: i32 = 6 * 3600;
/// How long deleting a file may take.
const DELETE_SECONDS: i32 = 600;
/// Where Istio's ambient mode sends all traffic of a pod.
const AMBIENT_PORT: i32 = 15008;
/// So much of its owner's name is in that of a Job, which has at most 63 characters.
const OWNER_CHARS_MAX: usize = 36;

/// The name of the only Job with this verb that a resource has. Another resource of the same name gets another.
pub(super) fn name(owner: &impl ResourceExt, verb: Verb) -> String {
    let start: String = owner.name_any().replace('.', "-").chars().take(OWNER_CHARS_MAX).collect();
    let verb = match verb {
        Verb::Backup => "backup",
        Verb::Delete => "delete",
        Verb::Inspect => "inspect",
        Verb::Restore => "restore",
    };
    format!("{start}-{verb}-{}", content_hash::of(&json!(owner.uid())))
}

pub(super) async fn find(owner: &impl ResourceExt, verb: Verb, context: &Context) -> Result<Option<Job>, kube::Error> {
    context.beside::<Job>(owner).get_opt(&name(owner, verb)).await
}

/// Whether a Job works on the file of this task, with its settings.
pub(super) fn is_for(job: &Job, task: Task<'_>) -> bool {
    job.annotations().get(TASK_ANNOTATION) == Some(&task_hash(task))
}

fn task_hash(task: Task<'_>) -> String {
    // Other labels or another placement are no reason to end a restore.
    let settings = task.job.map(JobSettings::without_pod_template);
    // Unset fields leave no trace, so that an upgrade of the operator ends no Job.
    let parts = [json!(task.storage), json!(task.file), json!(task.identity), json!(settings)];
    content_hash::of(&Value::Array(parts.into_iter().filter(|part| !part.is_null()).collect()))
}

/// What has become of a Job. Its template can't be changed, so one that is hindered is deleted when the brokers' pod changes, for its
/// owner to make it again.
pub(super) async fn state(job: &Job, context: &Context) -> Result<State, kube::Error> {
    let state = job_state::state(job, context).await?;
    if !matches!(state, State::Hindered(_)) || !brokers_pod::has_changed(job, context) {
        return Ok(state);
    }
    if job.metadata.deletion_timestamp.is_none() {
        delete(job, context).await?;
    }
    Ok(State::Running(format!("Job {} is made again, since the pods of the brokers have changed", job.name_any())))
}

/// Deletes a Job. Its name stays taken until its pods have ended.
pub(super) async fn delete(job: &Job, context: &Context) -> Result<(), kube::Error> {
    count_write("Job", context.beside::<Job>(job).delete(&job.name_any(), &DeleteParams::foreground()).await, context)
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
    let brokers = &brokers_pod::find(task.broker, context).ok_or_else(no_brokers)?;
    let container = brokers.containers.iter().find(|one| one.name == BROKER_CONTAINER).ok_or_else(no_brokers)?;
    let ready = set.as_ref().and_then(|set| set.status.as_ref()?.ready_replicas).unwrap_or(0);
    if task.verb == Verb::Backup && ready == 0 {
        return Err(format!("no broker of {broker} is ready: see its status"));
    }
    needs::check(owner, task, context).await?;
    let mut template = pod::template(task, brokers, container, &context.settings.cluster_domain);
    if let Some(written) = task.pod_template {
        written.apply(&mut template)?;
    }
    let inherited = inherited_from(task.broker, context);
    inherited.add_to_json(&mut template);
    // The Job of a backup stays until its result is in the status.
    let (retries, timeout_seconds, repeat_seconds) = match task.verb {
        Verb::Backup => (BACKUP_RETRIES, timeout_seconds, None),
        Verb::Delete => (RETRIES, Some(DELETE_SECONDS), Some(REPEAT_SECONDS)),
        Verb::Inspect => (RETRIES, Some(INSPECT_SECONDS), Some(REPEAT_SECONDS)),
        Verb::Restore => (RETRIES, None, Some(REPEAT_SECONDS)),
    };
    // An eviction costs no retry, and arguments that the image does not know get none.
    let failure_rules = json!([
        { "action": "Ignore", "onPodConditions": [{ "type": "DisruptionTarget", "status": "True" }] },
        { "action": "FailJob", "onExitCodes": { "containerName": CONTAINER, "operator": "In", "values": [USAGE_EXIT_CODE] } },
    ]);
    let mut job = json!({
        "metadata": {
            "name": name(owner, task.verb), "namespace": namespace, "labels": pod::labels(task.broker),
            "annotations": { TASK_ANNOTATION: task_hash(task), brokers_pod::ANNOTATION: brokers_pod::hash(brokers) },
            "ownerReferences": [reference(owner)],
        },
        "spec": {
            "backoffLimit": retries, "activeDeadlineSeconds": timeout_seconds, "ttlSecondsAfterFinished": repeat_seconds,
            "podReplacementPolicy": "Failed", "podFailurePolicy": { "rules": failure_rules },
            "template": template,
        },
    });
    inherited.add_to_json(&mut job);
    from_json(job)
}

/// The labels and annotations that a broker passes on, as its StatefulSet has them.
pub(super) fn inherited_from(broker: &Names, context: &Context) -> InheritedMetadata {
    let set = context.caches.stateful_sets.get(&ObjectRef::new(&broker.stateful_set()).within(&broker.namespace));
    set.map(|set| InheritedMetadata::of(&set.metadata)).unwrap_or_default()
}

/// Starts a Job for a broker, unless it exists.
pub(super) async fn start(job: &Job, broker: &Names, context: &Context) -> Result<(), String> {
    admit(broker, context).await?;
    let made = context.beside::<Job>(job).create(&PostParams::default(), job).await;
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
    let mut policy: NetworkPolicy = from_json(json!({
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
    let (api, inherited) = (context.beside::<NetworkPolicy>(&policy), inherited_from(broker, context));
    inherited.add_to(&mut policy.metadata);
    let made = match api.get_opt(&name).await.map(|present| present.map(|one| inherited.changes_for(&one.metadata))) {
        Ok(None) => api.create(&PostParams::default(), &policy).await,
        Ok(Some(changes)) if changes.is_empty() => return Ok(()),
        Ok(Some(changes)) => {
            api.patch(&name, &PatchParams::default(), &Patch::Merge(json!({ "metadata": changes }))).await
        }
        Err(error) => Err(error),
    };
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
