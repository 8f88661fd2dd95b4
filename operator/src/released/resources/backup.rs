//! The released `MqttBackup` and `MqttBackupSchedule`, with the settings of their Jobs.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::CustomResource;
use serde::{Deserialize, Serialize};

use super::{Released, Resources, SecretKey};

/// One backup of an MQTT broker.
#[derive(CustomResource, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "mqttbroker.dev",
    version = "v1alpha1",
    kind = "MqttBackup",
    plural = "mqttbackups",
    category = "mqtt",
    namespaced,
    schema = "manual",
    doc = "One backup of an MQTT broker",
    status = "MqttBackupStatus",
    derive = "PartialEq",
    printcolumn(name = "Broker", type_ = "string", json_path = ".spec.brokerRef.name"),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Time", type_ = "string", json_path = ".status.time"),
    printcolumn(name = "Size", type_ = "string", json_path = ".status.size"),
    printcolumn(name = "Verified", type_ = "boolean", json_path = ".status.verified"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Location", type_ = "string", priority = 1, json_path = ".status.location"),
    printcolumn(
        name = "Message",
        type_ = "string",
        priority = 1,
        json_path = ".status.conditions[?(@.type==\"Ready\")].message"
    )
)]
#[serde(rename_all = "camelCase")]
pub struct MqttBackupSpec {
    /// The broker to back up.
    pub broker_ref: LocalBrokerRef,

    /// Where the backup is written: exactly one of `s3` and `volume`. Deleting the resource leaves the file there.
    pub destination: BackupStorage,

    /// Time after which a backup that is still being taken fails.
    #[serde(default = "default_timeout_seconds")]
    pub timeout_seconds: i32,

    /// Encrypts with age, to `recipients`, to `identity`, or to both. With brokers before release 0.4, no backup is written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<Encryption>,

    /// Variables and resources of the Jobs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<JobSettings>,
}

/// Backups of an MQTT broker at regular times.
#[derive(CustomResource, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "mqttbroker.dev",
    version = "v1alpha1",
    kind = "MqttBackupSchedule",
    plural = "mqttbackupschedules",
    category = "mqtt",
    namespaced,
    schema = "manual",
    doc = "Backups of an MQTT broker at regular times",
    status = "MqttBackupScheduleStatus",
    derive = "PartialEq",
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
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(
        name = "Message",
        type_ = "string",
        priority = 1,
        json_path = ".status.conditions[?(@.type==\"Ready\")].message"
    )
)]
#[serde(rename_all = "camelCase")]
pub struct MqttBackupScheduleSpec {
    /// The broker to back up.
    pub broker_ref: LocalBrokerRef,

    /// Where backups are written: exactly one of `s3` and `volume`. Deleting the schedule leaves them there.
    pub destination: BackupStorage,

    /// When, in cron format, such as `0 3 * * *` or `@hourly`. Of six fields, the first is the second. No backup begins while another
    /// is unfinished, and one makes up for all times that were missed. The first is taken at once, also for a new destination.
    pub schedule: String,

    /// Time zone of `schedule`, such as `Europe/Berlin`. Defaults to UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,

    /// How many verified backups of each cluster are kept. Older ones are deleted with their files, unless a `restoreFrom` names them.
    /// Of failed ones, the newest three are kept until as many as this are verified after them.
    #[serde(default = "default_keep")]
    pub keep: i32,

    /// Begin no further backups.
    #[serde(default)]
    pub suspend: bool,

    /// Time after which a backup that is still being taken fails.
    #[serde(default = "default_timeout_seconds")]
    pub timeout_seconds: i32,

    /// Encrypts with age, to `recipients`, to `identity`, or to both. With brokers before release 0.4, no backup is written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<Encryption>,

    /// Variables and resources of the Jobs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<JobSettings>,
}

/// Names a broker in the same namespace.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct LocalBrokerRef {
    /// Name of the `MqttBroker`, in the same namespace.
    pub name: String,
}

/// A backup that a new cluster begins with.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct RestoreFrom {
    /// Where the backup is: the `destination` that it was written to.
    pub source: BackupStorage,

    /// Name of its file there, as in `status.file` of its `MqttBackup`.
    pub file: String,

    /// Secret with the age identity that opens an encrypted backup. The key defaults to `identity`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<SecretKey>,

    /// Variables and resources of the Job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<JobSettings>,
}

/// Who can open a backup.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct Encryption {
    /// Public keys, as `age-keygen` prints them. The identity of any of them opens the backup.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub recipients: Vec<String>,

    /// Secret with an identity, as `age-keygen` writes it. The key defaults to `identity`. Keep a copy outside of Kubernetes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<SecretKey>,
}

/// Where backups are kept.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct BackupStorage {
    /// A bucket of S3 or a compatible service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3Storage>,

    /// A volume. It must outlive the namespace to be of use after its loss.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume: Option<VolumeStorage>,
}

/// A bucket.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct S3Storage {
    /// Name of the bucket.
    pub bucket: String,

    /// Folder in the bucket, such as `mqtt/production`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,

    /// URL of the service, if it is not Amazon's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,

    /// Region of the bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,

    /// Secret with the keys `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_name: Option<String>,

    /// ServiceAccount of the Job, for a web identity instead of keys. It needs the label `mqttbroker.dev/backups: "true"`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service_account_name: Option<String>,

    /// Secret with the certificate authority of `endpoint`. The key defaults to `ca.crt`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_secret: Option<SecretKey>,
}

/// A volume.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct VolumeStorage {
    /// Name of the volume claim. It needs the label `mqttbroker.dev/backups: "true"`.
    pub claim_name: String,

    /// Folder on the volume, such as `mqtt/production`. It is made if it is missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folder: Option<String>,
}

/// Observed state of a backup.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MqttBackupStatus {
    /// The condition `Ready`: the backup is complete and verified. Its message says what it waits for, or has the error.
    #[serde(default)]
    pub conditions: Vec<Condition>,

    /// Generation of the resource that this status describes; -1 until an operator has seen it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,

    /// `Pending`, `Running`, `Completed` or `Failed`; or `Copied` for a saved copy of a resource, which takes no backup.
    #[serde(default)]
    pub phase: BackupPhase,

    /// Name of the file, for `restoreFrom`. No other resource writes to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,

    /// Where the file is: `s3://BUCKET/KEY` or `CLAIM:PATH`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub location: Option<String>,

    /// The time whose state the backup holds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<Time>,

    /// Size of the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<i64>,

    /// The same for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<String>,

    /// Whether the file was read back and found whole. False again once a schedule has begun to delete it.
    #[serde(default)]
    pub verified: bool,

    /// Id of the cluster whose state the backup holds, or `unknown`. A cluster that is restored or begins anew has another.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,

    /// How many Jobs were made to take it. One that is deleted before its result is known is made again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jobs: Option<i32>,
}

/// How far a backup is.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BackupPhase {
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
    pub fn is_final(self) -> bool {
        self.to_working().is_final()
    }
}

/// Observed state of a schedule.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MqttBackupScheduleStatus {
    /// The condition `Ready`: the last backup is verified, the next is neither hindered nor overdue, and old ones can be deleted.
    #[serde(default)]
    pub conditions: Vec<Condition>,

    /// Generation of the resource that this status describes; -1 until an operator has seen it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,

    /// The last time for which an `MqttBackup` was made, other than to repeat a failed one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_schedule_time: Option<Time>,

    /// Time of the last verified backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_backup_time: Option<Time>,

    /// When the first backup after that one is due, or was. Unset while the schedule is suspended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due_time: Option<Time>,

    /// The backups that stay beyond `keep`, and why; at most the newest 100.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept: Vec<KeptBackup>,
}

/// A backup that its schedule does not delete.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct KeptBackup {
    /// Name of the `MqttBackup`.
    pub name: String,

    /// `RestoreSource`, `EarlierCluster`, `ClusterUnknown` or `Copied`.
    pub reason: String,

    /// The same in words, with the way to delete it.
    pub message: String,
}

/// Variables and resources of a Job.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct JobSettings {
    /// Variables, such as `HTTPS_PROXY` or `AWS_SERVER_SIDE_ENCRYPTION`. Those that could give away the admin token are refused.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub env: Vec<Variable>,

    /// ConfigMaps and Secrets whose keys all become variables.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub env_from: Vec<VariablesSource>,

    /// CPU and memory. Where nothing is set, a Job requests 100m CPU and 256Mi, and has the limits of a broker.
    #[serde(default, skip_serializing_if = "Resources::is_empty")]
    pub resources: Resources,
}

/// An environment variable.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Variable {
    /// Name of the variable.
    pub name: String,

    /// Its value. `$(NAME)` is not replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,

    /// Where its value is, instead of `value`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_from: Option<ValueSource>,
}

/// Where the value of a variable is.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ValueSource {
    /// A key of a ConfigMap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config_map_key_ref: Option<KeyRef>,

    /// A key of a Secret, which needs the label `mqttbroker.dev/backups: "true"`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_key_ref: Option<KeyRef>,
}

/// An object whose keys all become variables.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct VariablesSource {
    /// A ConfigMap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config_map_ref: Option<NameRef>,

    /// A Secret, which needs the label `mqttbroker.dev/backups: "true"`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<NameRef>,
}

/// A key of an object in the same namespace.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct KeyRef {
    /// Name of the object.
    pub name: String,

    /// Key in the object.
    pub key: String,
}

/// An object in the same namespace.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct NameRef {
    /// Name of the object.
    pub name: String,
}

fn default_timeout_seconds() -> i32 {
    6 * 3600
}

fn default_keep() -> i32 {
    7
}

released!(
    MqttBackup,
    MqttBackupSpec,
    MqttBackupSchedule,
    MqttBackupScheduleSpec,
    LocalBrokerRef,
    RestoreFrom,
    Encryption,
    BackupStorage,
    S3Storage,
    VolumeStorage,
    MqttBackupStatus,
    BackupPhase,
    MqttBackupScheduleStatus,
    KeptBackup,
    JobSettings,
    Variable,
    ValueSource,
    VariablesSource,
    KeyRef,
    NameRef
);
