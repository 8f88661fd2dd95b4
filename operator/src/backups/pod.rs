//! The pod that runs `mqtt-broker ctl backup`. Pure. It has the image, the ids and the kind of node of the brokers' pods, but none of
//! their labels, so that no Service, budget or cache takes it for a broker.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, PodSpec};
use serde_json::{Value, json};

use crate::{
    broker::names::{ADMIN_PORT, Names},
    resources::{
        BackupStorage, CA_KEY, IDENTITY_KEY, JobSettings, PodTemplate, S3Storage, SecretKey, TOKEN_KEY,
        literal_variable,
    },
};

/// Keys of the Secret for S3, and names of their variables.
pub(super) const S3_KEYS: [&str; 2] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
pub(super) const CONTAINER: &str = "backup";
/// How the program ends when it does not know an argument.
pub(super) const USAGE_EXIT_CODE: i32 = 2;

/// Taking and restoring hold messages in memory, and a pod far above its request is the first to be evicted.
const REQUESTS: [(&str, &str); 2] = [("cpu", "100m"), ("memory", "256Mi")];
/// For deleting and inspecting.
const SMALL_REQUESTS: [(&str, &str); 2] = [("cpu", "10m"), ("memory", "32Mi")];

const ADMIN_DIR: &str = "/etc/mqtt-broker/admin";
const PEER_TLS_DIR: &str = "/etc/mqtt-broker/peer-tls";
const CA_DIR: &str = "/etc/mqtt-broker/s3";
const IDENTITY_DIR: &str = "/etc/mqtt-broker/age";
const VOLUME_DIR: &str = "/backups";

/// What is done with a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verb {
    Backup,
    Delete,
    Inspect,
    Restore,
}

impl Verb {
    fn needs_brokers(self) -> bool {
        matches!(self, Self::Backup | Self::Restore)
    }
}

/// The work of one Job.
#[derive(Clone, Copy, Debug)]
pub(super) struct Task<'a> {
    pub verb: Verb,
    pub broker: &'a Names,
    pub storage: &'a BackupStorage,
    pub file: &'a str,
    pub recipients: &'a [String],
    pub identity: Option<&'a SecretKey>,
    pub job: Option<&'a JobSettings>,
    /// That of `job`, or of the schedule that has made the backup.
    pub pod_template: Option<&'a PodTemplate>,
}

/// The `podTemplate` in the settings of a Job.
pub(super) fn template_in(job: Option<&JobSettings>) -> Option<&PodTemplate> {
    job?.pod_template.as_ref()
}

/// Where a file is, for people.
pub(super) fn location(storage: &BackupStorage, file: &str) -> String {
    let path = |folder: &Option<String>| folder_of(folder).map_or(file.to_owned(), |folder| format!("{folder}/{file}"));
    match (&storage.s3, &storage.volume) {
        (Some(s3), _) => format!("s3://{}/{}", s3.bucket, path(&s3.prefix)),
        (None, Some(volume)) => format!("{}:{}", volume.claim_name, path(&volume.folder)),
        (None, None) => file.to_owned(),
    }
}

fn folder_of(written: &Option<String>) -> Option<&str> {
    written.as_deref().map(|folder| folder.trim_end_matches('/')).filter(|folder| !folder.is_empty())
}

/// On a Job and its pods: the name of the `MqttBroker`.
pub(super) const BROKER_LABEL: &str = "mqttbroker.dev/backup-of";

/// The labels of the pods of all Jobs for a broker.
pub(super) fn labels(broker: &Names) -> BTreeMap<&'static str, &str> {
    [("app.kubernetes.io/name", "mqtt-backup"), (BROKER_LABEL, &broker.broker)].into()
}

/// The template of a Job, from the brokers' `pod` and their `container` in it.
pub(super) fn template(task: Task<'_>, pod: &PodSpec, container: &Container, cluster_domain: &str) -> Value {
    let s3 = task.storage.s3.as_ref();
    let (volumes, mounts): (Vec<Value>, Vec<Value>) = volumes(task).into_iter().unzip();
    let affinity = pod.affinity.as_ref().and_then(|affinity| affinity.node_affinity.as_ref());
    let mut labels = labels(task.broker);
    // A mesh's sidecar would keep the Job from ending.
    labels.insert("sidecar.istio.io/inject", "false");
    json!({
        "metadata": { "labels": labels, "annotations": { "linkerd.io/inject": "disabled" } },
        "spec": {
            "restartPolicy": "Never",
            "serviceAccountName": s3.and_then(|s3| s3.service_account_name.clone()).unwrap_or(task.broker.service_account()),
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "securityContext": pod.security_context,
            "imagePullSecrets": pod.image_pull_secrets,
            "nodeSelector": pod.node_selector,
            "tolerations": pod.tolerations,
            "affinity": affinity.map(|affinity| json!({ "nodeAffinity": affinity })),
            "dnsConfig": pod.dns_config,
            "hostAliases": pod.host_aliases,
            "volumes": volumes,
            "containers": [{
                "name": CONTAINER,
                "image": container.image,
                "imagePullPolicy": container.image_pull_policy,
                "args": arguments(task, cluster_domain),
                "env": variables(task),
                "envFrom": task.job.map(|job| &job.env_from),
                "volumeMounts": mounts,
                "securityContext": container.security_context,
                "resources": resources(task, container),
                "terminationMessagePolicy": "FallbackToLogsOnError",
            }],
        },
    })
}

/// What the task sets, over default requests and the limits of a broker, which a quota may demand.
fn resources(task: Task<'_>, container: &Container) -> Value {
    let written = task.job.map(|job| job.resources.clone()).unwrap_or_default();
    let limits = container.resources.iter().flat_map(|resources| resources.limits.iter().flatten());
    let limits: Vec<_> = limits.map(|(name, limit)| (name.as_str(), limit.0.as_str())).collect();
    written.over(if task.verb.needs_brokers() { &REQUESTS } else { &SMALL_REQUESTS }, &limits)
}

fn arguments(task: Task<'_>, cluster_domain: &str) -> Vec<String> {
    let Task { verb, broker, storage, file, .. } = task;
    let place = if storage.s3.is_some() { location(storage, file) } else { format!("{VOLUME_DIR}/{file}") };
    // The headless Service also leads to brokers that are not ready, as during a restore. For a backup, `ctl` chooses a ready one.
    let address = format!("{}.{}.svc.{cluster_domain}:{ADMIN_PORT}", broker.peers_service(), broker.namespace);
    let admin = format!("--admin=https://{address}");
    let token = format!("--token-file={ADMIN_DIR}/{TOKEN_KEY}");
    let words: &[&str] = match verb {
        Verb::Backup => &["ctl", &admin, &token, "backup", &place, "--verify"],
        Verb::Delete => &["ctl", "backup", "delete", &place],
        Verb::Inspect => &["ctl", "backup", "inspect", &place],
        Verb::Restore => &["ctl", &admin, &token, "backup", "restore", &place],
    };
    // An image without encryption refuses these flags. Variables it would ignore, and write plain text.
    let mut keys: Vec<String> = task.recipients.iter().map(|key| format!("--recipient={key}")).collect();
    keys.extend(task.identity.map(|_| format!("--identity={IDENTITY_DIR}/{IDENTITY_KEY}")));
    keys.extend(verb.needs_brokers().then(|| format!("--admin-ca-file={PEER_TLS_DIR}/{CA_KEY}")));
    let words = words.iter().copied().chain(keys.iter().map(String::as_str));
    words.chain(["--summary", "/dev/termination-log"]).map(literal).collect()
}

/// Those of the storage come last, and so hold.
fn variables(task: Task<'_>) -> Vec<Value> {
    let written = task.job.iter().flat_map(|job| &job.env).map(literal_variable);
    written.chain(task.storage.s3.iter().flat_map(s3_variables)).collect()
}

fn s3_variables(s3: &S3Storage) -> Vec<Value> {
    let ca_file = s3.ca_secret.as_ref().map(|_| format!("{CA_DIR}/{CA_KEY}"));
    let plain = [("AWS_ENDPOINT_URL", &s3.endpoint), ("AWS_REGION", &s3.region), ("AWS_CA_BUNDLE", &ca_file)];
    let plain =
        plain.into_iter().filter_map(|(name, value)| Some(json!({ "name": name, "value": literal(value.as_ref()?) })));
    let secret = s3.secret_name.iter().flat_map(|secret| {
        S3_KEYS.map(|key| json!({ "name": key, "valueFrom": { "secretKeyRef": { "name": secret, "key": key } } }))
    });
    plain.chain(secret).collect()
}

/// Kubernetes would replace `$(NAME)`.
fn literal(text: &str) -> String {
    text.replace('$', "$$")
}

/// Each volume with its mount.
fn volumes(Task { verb, broker, storage, identity, .. }: Task<'_>) -> Vec<(Value, Value)> {
    let secret = |volume: &str, (secret, key): (&str, &str), folder: &str, file: &str| {
        let source = json!({ "secretName": secret, "defaultMode": 0o440, "items": [{ "key": key, "path": file }] });
        (json!({ "name": volume, "secret": source }), json!({ "name": volume, "mountPath": folder, "readOnly": true }))
    };
    let mut volumes = vec![(json!({ "name": "tmp", "emptyDir": {} }), json!({ "name": "tmp", "mountPath": "/tmp" }))];
    if verb.needs_brokers() {
        volumes.push(secret("admin", (&broker.admin_token_secret(), TOKEN_KEY), ADMIN_DIR, TOKEN_KEY));
        volumes.push(secret("peer-tls", (&broker.peer_tls_secret(), CA_KEY), PEER_TLS_DIR, CA_KEY));
    }
    if let Some(identity) = identity {
        volumes.push(secret("identity", identity.or(IDENTITY_KEY), IDENTITY_DIR, IDENTITY_KEY));
    }
    if let Some(ca) = storage.s3.as_ref().and_then(|s3| s3.ca_secret.as_ref()) {
        volumes.push(secret("ca", ca.or(CA_KEY), CA_DIR, CA_KEY));
    }
    if let Some(volume) = &storage.volume {
        let (folder, only_reads) = (folder_of(&volume.folder), matches!(verb, Verb::Inspect | Verb::Restore));
        volumes.push((
            json!({ "name": "backups", "persistentVolumeClaim": { "claimName": volume.claim_name } }),
            json!({ "name": "backups", "mountPath": VOLUME_DIR, "subPath": folder, "readOnly": only_reads }),
        ));
    }
    volumes
}
