//! The resources `MqttBackup` and `MqttBackupSchedule`, and where backups are kept. Deliberately absent: what becomes of them
//! (`backups`).

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use mqtt_settings_macro::api_fields;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    JobSettings, SecretKey,
    status::{conditions, time},
};

/// On an `MqttBackup` that has begun: the name of its file. A saved copy of the resource has it too, and so takes no backup.
pub(crate) const FILE_ANNOTATION: &str = "mqttbroker.dev/file";

/// On an `MqttBackup`: the schedule that has made it, and will delete it.
pub(crate) const SCHEDULE_LABEL: &str = "mqttbroker.dev/schedule";

/// `"true"` on an `MqttBackup` of an earlier or unknown cluster: its schedule may delete it.
pub(crate) const PRUNE_ANNOTATION: &str = "mqttbroker.dev/prune";

/// Key of an age identity in its Secret, unless the resource names another.
pub(crate) const IDENTITY_KEY: &str = "identity";

/// `"true"` on a ServiceAccount, a volume claim or a Secret with variables that backups and restores may use. Without it, whoever may
/// write these resources could run an image of their choice with any identity or volume of the namespace, or send any Secret away.
pub(crate) const CONSENT_LABEL: &str = "mqttbroker.dev/backups";

/// One backup of an MQTT broker.
#[api_fields]
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "mqttbroker.dev",
    version = "v1alpha1",
    kind = "MqttBackup",
    plural = "mqttbackups",
    category = "mqtt",
    namespaced,
    doc = "One backup of an MQTT broker",
    status = "MqttBackupStatus",
    derive = "PartialEq",
    validation = Rule::new("self.spec == oldSelf.spec").message("spec can't change: make a new MqttBackup"),
    printcolumn(name = "Broker", type_ = "string", json_path = ".spec.brokerRef.name"),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Time", type_ = "string", json_path = ".status.time"),
    printcolumn(name = "Size", type_ = "string", json_path = ".status.size"),
    printcolumn(name = "Verified", type_ = "boolean", json_path = ".status.verified"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Location", type_ = "string", priority = 1, json_path = ".status.location")
)]
pub(crate) struct MqttBackupSpec {
    /// The broker to back up.
    pub broker_ref: LocalBrokerRef,

    /// Where the backup is written: exactly one of `s3` and `volume`. Deleting the resource leaves the file there.
    pub destination: BackupStorage,

    /// Time after which a backup that is still being taken fails.
    #[serde(default = "default_timeout_seconds")]
    #[schemars(range(min = 1, max = 604800))]
    pub timeout_seconds: i32,

    /// Encrypts with age, to `recipients`, to `identity`, or to both. No backup begins without one of them or `none: true`.
    pub encryption: Option<Encryption>,

    /// Variables and resources of the Jobs.
    pub job: Option<JobSettings>,
}

/// Backups of an MQTT broker at regular times.
#[api_fields]
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "mqttbroker.dev",
    version = "v1alpha1",
    kind = "MqttBackupSchedule",
    plural = "mqttbackupschedules",
    category = "mqtt",
    namespaced,
    doc = "Backups of an MQTT broker at regular times",
    status = "MqttBackupScheduleStatus",
    derive = "PartialEq",
    validation = Rule::new("size(self.metadata.name) <= 63")
        .message("metadata.name has more than 63 characters: choose a shorter name, backups have it as a label"),
    validation = Rule::new("self.spec.brokerRef == oldSelf.spec.brokerRef")
        .message("brokerRef can't change: make a new MqttBackupSchedule for another broker"),
    validation = Rule::new("has(self.spec.encryption) || !has(oldSelf.spec.encryption)")
        .message("encryption can't be removed: for backups that are not encrypted, write `encryption: {none: true}`"),
    printcolumn(name = "Broker", type_ = "string", json_path = ".spec.brokerRef.name"),
    printcolumn(name = "Schedule", type_ = "string", json_path = ".spec.schedule"),
    printcolumn(name = "Suspend", type_ = "boolean", json_path = ".spec.suspend"),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].status"),
    printcolumn(
        name = "Last-Backup",
        type_ = "date",
        description = "age of the last verified backup",
        json_path = ".status.lastBackupTime"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
pub(crate) struct MqttBackupScheduleSpec {
    /// The broker to back up.
    pub broker_ref: LocalBrokerRef,

    /// Where backups are written: exactly one of `s3` and `volume`. Deleting the schedule leaves them there.
    pub destination: BackupStorage,

    /// When, in cron format, such as `0 3 * * *` or `@hourly`. Of six fields, the first is the second. No backup begins while another
    /// is unfinished, and one makes up for all times that were missed. The first is taken at once, also for a new destination.
    #[schemars(length(min = 1, max = 256))]
    pub schedule: String,

    /// Time zone of `schedule`, such as `Europe/Berlin`. Defaults to UTC.
    #[schemars(length(min = 1, max = 64))]
    pub time_zone: Option<String>,

    /// How many verified backups of each cluster are kept. Older ones are deleted with their files, unless a `restoreFrom` names them.
    /// Of failed ones, the newest three are kept until as many as this are verified after them.
    #[serde(default = "default_keep")]
    #[schemars(range(min = 1, max = 1000))]
    pub keep: i32,

    /// Begin no further backups.
    #[serde(default)]
    pub suspend: bool,

    /// Time after which a backup that is still being taken fails.
    #[serde(default = "default_timeout_seconds")]
    #[schemars(range(min = 1, max = 604800))]
    pub timeout_seconds: i32,

    /// Encrypts with age, to `recipients`, to `identity`, or to both. No backup begins without one of them or `none: true`.
    pub encryption: Option<Encryption>,

    /// Variables and resources of the Jobs.
    pub job: Option<JobSettings>,
}

/// Names a broker in the same namespace.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
pub(crate) struct LocalBrokerRef {
    /// Name of the `MqttBroker`, in the same namespace.
    #[schemars(length(min = 1, max = 63))]
    pub name: String,
}

/// A backup that a new cluster begins with.
#[api_fields]
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
pub(crate) struct RestoreFrom {
    /// Where the backup is: the `destination` that it was written to.
    pub source: BackupStorage,

    /// Name of its file there, as in `status.file` of its `MqttBackup`.
    #[schemars(length(max = 255), regex(pattern = r"^[A-Za-z0-9_][A-Za-z0-9_.:-]*$"))]
    pub file: String,

    /// Secret with the age identity that opens an encrypted backup. The key defaults to `identity`.
    pub identity: Option<SecretKey>,

    /// Variables and resources of the Job.
    pub job: Option<JobSettings>,
}

/// Who can open a backup.
#[api_fields]
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
#[schemars(extend("minProperties" = 1))]
pub(crate) struct Encryption {
    /// Public keys, as `age-keygen` prints them. The identity of any of them opens the backup.
    #[schemars(length(min = 1, max = 16), inner(length(min = 62, max = 2048), regex(pattern = r"^age1[a-z0-9]+$")))]
    pub recipients: Vec<String>,

    /// Secret with an identity, as `age-keygen` writes it. The key defaults to `identity`. Keep a copy outside of Kubernetes.
    pub identity: Option<SecretKey>,

    /// With `true` and no key, backups are not encrypted: whoever can read their files can read all messages.
    pub none: Option<bool>,
}

/// Where backups are kept.
#[api_fields]
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
#[schemars(extend("minProperties" = 1, "maxProperties" = 1))]
pub(crate) struct BackupStorage {
    /// A bucket of S3 or a compatible service.
    pub s3: Option<S3Storage>,

    /// A volume. It must outlive the namespace to be of use after its loss.
    pub volume: Option<VolumeStorage>,
}

/// A bucket.
#[api_fields]
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
pub(crate) struct S3Storage {
    /// Name of the bucket.
    #[schemars(length(max = 255), regex(pattern = r"^[A-Za-z0-9][A-Za-z0-9_.-]*$"))]
    pub bucket: String,

    /// Folder in the bucket, such as `mqtt/production`.
    #[schemars(length(max = 512), regex(pattern = r"^([A-Za-z0-9_][A-Za-z0-9_.=-]*(/|$))*$"))]
    pub prefix: Option<String>,

    /// URL of the service, if it is not Amazon's.
    #[schemars(length(max = 512), regex(pattern = r"^https?://[^\s]+$"))]
    pub endpoint: Option<String>,

    /// Region of the bucket.
    #[schemars(length(min = 1, max = 64))]
    pub region: Option<String>,

    /// Secret with the keys `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`.
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: Option<String>,

    /// ServiceAccount of the Job, for a web identity instead of keys. It needs the label `mqttbroker.dev/backups: "true"`.
    #[schemars(length(min = 1, max = 253))]
    pub service_account_name: Option<String>,

    /// Secret with the certificate authority of `endpoint`. The key defaults to `ca.crt`.
    pub ca_secret: Option<SecretKey>,
}

/// A volume.
#[api_fields]
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
pub(crate) struct VolumeStorage {
    /// Name of the volume claim. It needs the label `mqttbroker.dev/backups: "true"`.
    #[schemars(length(min = 1, max = 253))]
    pub claim_name: String,

    /// Folder on the volume, such as `mqtt/production`. It is made if it is missing.
    #[schemars(length(max = 512), regex(pattern = r"^([A-Za-z0-9_][A-Za-z0-9_.=-]*(/|$))*$"))]
    pub folder: Option<String>,
}

/// Observed state of a backup.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct MqttBackupStatus {
    /// The condition `Ready`: the backup is complete and verified. Its message says what it waits for, or has the error.
    #[serde(default)]
    #[schemars(schema_with = "conditions")]
    pub conditions: Vec<Condition>,

    /// Generation of the resource that this status describes; -1 until an operator has seen it.
    pub observed_generation: Option<i64>,

    /// `Pending`, `Running`, `Completed` or `Failed`; or `Copied` for a saved copy of a resource, which takes no backup.
    #[serde(default)]
    pub phase: BackupPhase,

    /// Name of the file, for `restoreFrom`. No other resource writes to it.
    pub file: Option<String>,

    /// Where the file is: `s3://BUCKET/KEY` or `CLAIM:PATH`.
    pub location: Option<String>,

    /// The time whose state the backup holds.
    #[schemars(schema_with = "time")]
    pub time: Option<Time>,

    /// Size of the file.
    pub bytes: Option<i64>,

    /// The same for people.
    pub size: Option<String>,

    /// Whether the file was read back and found whole. False again once a schedule has begun to delete it, and while the
    /// volume that it was written to is gone.
    #[serde(default)]
    pub verified: bool,

    /// Id of the cluster whose state the backup holds, or `unknown`. A cluster that is restored or begins anew has another.
    pub cluster: Option<String>,

    /// How many Jobs were made to take it. One that is deleted before its result is known is made again.
    pub jobs: Option<i32>,

    /// The objects in its namespace that the resource refers to, such as `Secret/tls`. `kubectl mqtt save-resources` saves them.
    pub references: Vec<String>,
}

/// How far a backup is.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum BackupPhase {
    /// It waits for something that the condition names.
    #[default]
    Pending,
    /// Its Job exists.
    Running,
    /// It is written and verified.
    Completed,
    /// It will not be tried again.
    Failed,
    /// The resource is a saved copy of one that had begun.
    Copied,
}

impl BackupPhase {
    /// Whether nothing more will happen.
    pub(crate) fn is_final(self) -> bool {
        !matches!(self, Self::Pending | Self::Running)
    }
}

/// Observed state of a schedule.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct MqttBackupScheduleStatus {
    /// The condition `Ready`: the last backup is verified, the next is neither hindered nor overdue, and old ones can be deleted.
    #[serde(default)]
    #[schemars(schema_with = "conditions")]
    pub conditions: Vec<Condition>,

    /// Generation of the resource that this status describes; -1 until an operator has seen it.
    pub observed_generation: Option<i64>,

    /// The last time for which an `MqttBackup` was made, other than to repeat a failed one.
    #[schemars(schema_with = "time")]
    pub last_schedule_time: Option<Time>,

    /// Time of the last verified backup.
    #[schemars(schema_with = "time")]
    pub last_backup_time: Option<Time>,

    /// When the first backup after that one is due, or was. Unset while the schedule is suspended.
    #[schemars(schema_with = "time")]
    pub due_time: Option<Time>,

    /// The backups that stay beyond `keep`, and why; at most the newest 100.
    pub kept: Vec<KeptBackup>,

    /// The objects in its namespace that the resource refers to, such as `Secret/tls`. `kubectl mqtt save-resources` saves them.
    pub references: Vec<String>,
}

/// A backup that its schedule does not delete.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
pub(crate) struct KeptBackup {
    /// Name of the `MqttBackup`.
    pub name: String,

    /// `RestoreSource`, `EarlierCluster`, `ClusterUnknown` or `Copied`.
    pub reason: String,

    /// The same in words, with the way to delete it.
    pub message: String,
}

fn default_timeout_seconds() -> i32 {
    6 * 3600
}

fn default_keep() -> i32 {
    7
}

#[cfg(test)]
mod tests {
    use kube::{CustomResourceExt, core::cel::Validator};
    use serde_json::json;

    use super::*;

    #[test]
    fn the_spec_of_a_backup_is_fixed_and_names_one_destination() {
        let resource = |bucket: &str| {
            let spec = json!({"brokerRef": {"name": "mqtt"}, "destination": {"s3": {"bucket": bucket}}});
            json!(MqttBackup::new("once", serde_json::from_value(spec).unwrap()))
        };
        let schema = &json!(MqttBackup::crd())["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        assert!(Validator::new().validate(schema, &resource("a"), Some(&resource("a"))).is_ok());
        assert!(Validator::new().validate(schema, &resource("b"), Some(&resource("a"))).is_err());
        let destination = &schema["properties"]["spec"]["properties"]["destination"];
        assert_eq!([&destination["minProperties"], &destination["maxProperties"]], [1, 1]);
    }

    #[test]
    fn the_example_of_the_chart_has_no_field_that_would_be_dropped() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../charts/mqtt-operator/examples/backups.yaml");
        let written: serde_json::Value = serde_yaml::from_str(&std::fs::read_to_string(path).unwrap()).unwrap();
        let read = json!(serde_json::from_value::<MqttBackupSchedule>(written.clone()).unwrap());
        for (field, value) in written["spec"].as_object().unwrap() {
            assert_eq!(read["spec"][field], *value, "{field}");
        }
    }
}
