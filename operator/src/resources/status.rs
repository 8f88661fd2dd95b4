//! The status of an `MqttBroker`, and the types of its conditions.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::KubeSchema;
use mqtt_settings_macro::api_fields;
use schemars::{Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

/// The types of the conditions.
pub(crate) mod condition {
    /// Clients are served, and every broker runs what the resource says. Tools that know no other condition wait for this one.
    pub(crate) const READY: &str = "Ready";
    /// Clients can connect, publish and receive.
    pub(crate) const AVAILABLE: &str = "Available";
    /// A change is in progress; the message names it.
    pub(crate) const PROGRESSING: &str = "Progressing";
    /// Something is wrong that may need attention; the message names the problem and the remedy.
    pub(crate) const DEGRADED: &str = "Degraded";
    /// Every shard has all its replicas in sync, so that the failure of one broker loses nothing.
    pub(crate) const FAILOVER_READY: &str = "FailoverReady";
    /// Every broker runs with the image and configuration of the resource.
    pub(crate) const CONFIG_APPLIED: &str = "ConfigApplied";
    /// The operator changes nothing because the resource is paused.
    pub(crate) const PAUSED: &str = "Paused";
    /// Everybody who reaches a load balancer may use every topic. Told only while it is so.
    pub(crate) const EXPOSED: &str = "Exposed";
    /// Volumes have another class than the resource says, or more space. Listed only while it is true.
    pub(crate) const VOLUMES_DIFFER: &str = "VolumesDiffer";
    /// One node of Kubernetes runs most of several brokers. Listed only while it is true.
    pub(crate) const MAJORITY_ON_ONE_NODE: &str = "MajorityOnOneNode";
    /// Stored subscriptions get no messages, because their clients have lost a right. Listed only while it is true.
    pub(crate) const SUBSCRIPTIONS_SUSPENDED: &str = "SubscriptionsSuspended";
    /// Publishers get no acknowledgement until their messages have room. Listed only while it is true.
    pub(crate) const PUBLISHERS_WAITING: &str = "PublishersWaiting";
    /// `Progressing` under the name for which Helm and Flux wait (kstatus). Listed only while it is true.
    pub(crate) const RECONCILING: &str = "Reconciling";
    /// Nothing goes on until the user acts, so Helm and Flux need not wait (kstatus). Listed only while it is true.
    pub(crate) const STALLED: &str = "Stalled";
    /// The cluster has begun with the backup of `spec.restoreFrom`. Listed only with that field, or while a backup is awaited.
    pub(crate) const RESTORED: &str = "Restored";

    /// The types that the status always lists, in their order.
    pub(crate) const ALL: [&str; 7] = [READY, AVAILABLE, PROGRESSING, DEGRADED, FAILOVER_READY, CONFIG_APPLIED, PAUSED];
}

/// Observed state of the brokers.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct MqttBrokerStatus {
    /// The conditions `Ready`, `Available`, `Progressing`, `Degraded`, `FailoverReady`, `ConfigApplied` and `Paused`; and while they are
    /// true, `Exposed`, `VolumesDiffer`, `SubscriptionsSuspended`, `PublishersWaiting`, `Reconciling` and `Stalled`. With `restoreFrom`,
    /// also `Restored`.
    #[serde(default)]
    #[schemars(schema_with = "conditions")]
    pub conditions: Vec<Condition>,

    /// Generation of the resource that this status describes; -1 until an operator has seen it.
    pub observed_generation: Option<i64>,

    /// Whether the cluster was ever founded.
    #[serde(default)]
    pub initialised: bool,

    /// Member that is leaving the cluster. The operator records it before the member starts to leave, so that a broker
    /// that has left is never taken for a new one.
    pub leaving: Option<String>,

    /// Number of pods.
    #[serde(default)]
    pub replicas: i32,

    /// Number of ready pods.
    #[serde(default)]
    pub ready_replicas: i32,

    /// Number of members of the broker cluster, in any state.
    pub members: Option<i32>,

    /// Number of shards without their full set of in-sync replicas.
    pub shards_under_replicated: Option<i32>,

    /// How many nodes, and how many zones, may fail at once without a loss, such as `1 node, 1 zone`. A node fails with all
    /// brokers on it. Zones are known where nodes have the label `topology.kubernetes.io/zone`.
    #[schemars(length(max = 64))]
    pub survives: Option<String>,

    /// Number of client connections of all brokers.
    pub connections: Option<i64>,

    /// Number of persistent sessions, with or without a connected client.
    pub sessions: Option<i64>,

    /// Version of the brokers; several during an update.
    pub version: Option<String>,

    /// Version of the formats that the brokers store and send. It rises when an upgrade is finalized, and then brokers of the previous
    /// release can't run any more.
    pub cluster_version: Option<i64>,

    /// The most that a volume claim asks for.
    #[schemars(length(max = 32))]
    pub volume_size: Option<String>,

    /// The database that keeps the state, and whether the brokers can write to it; or one that they have left, which still has their
    /// old state. Unset where they have always had volumes.
    #[schemars(length(max = 1024))]
    pub storage: Option<String>,

    /// How full the volume or database of each broker is. Figures change in steps of 5 % of its size.
    #[x_kube(merge_strategy = ListMerge::Map(vec!["broker".to_owned()]))]
    pub stores: Vec<StoreStatus>,

    /// The Secret with a user for clients, its password and the address, if the operator makes one.
    pub binding: Option<Binding>,

    /// Address for clients: that of the first listener.
    pub endpoint: Option<String>,

    /// Where clients reach each listener.
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".to_owned()]))]
    pub listeners: Vec<ListenerStatus>,

    /// Label selector of the pods, for autoscalers.
    pub selector: Option<String>,

    /// The objects in its namespace that the resource refers to, such as `Secret/tls`. `kubectl mqtt save-resources` saves them.
    pub references: Vec<String>,
}

/// How full the volume or database of a broker is.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct StoreStatus {
    /// Name of the broker's pod.
    pub broker: String,

    /// Bytes in use.
    pub used_bytes: i64,

    /// Free bytes. Unset where the size is unknown.
    pub free_bytes: Option<i64>,

    /// Fill level. At 100, the publishers of the largest holder wait.
    pub fill_percent: Option<i64>,
}

/// Where clients reach a listener.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct ListenerStatus {
    /// Name of the listener.
    pub name: String,

    /// Its URL: with the address of the load balancer if there is one, otherwise with the name of the Service.
    pub url: String,

    /// When the first of its certificates expires.
    #[schemars(schema_with = "time")]
    pub certificate_expires: Option<Time>,
}

/// Names a Secret that programs connect with; tools for service bindings look for it here.
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct Binding {
    /// Name of the Secret.
    pub name: String,
}

impl MqttBrokerStatus {
    /// The condition of this type.
    pub(crate) fn condition(&self, type_: &str) -> Option<&Condition> {
        self.conditions.iter().find(|condition| condition.type_ == type_)
    }

    /// Whether the condition of this type is true.
    pub(crate) fn is_true(&self, type_: &str) -> bool {
        self.condition(type_).is_some_and(|condition| condition.status == "True")
    }
}

pub(super) fn time(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "format": "date-time" })
}

/// The schema of a list of `metav1.Condition`, which is merged by type.
pub(super) fn conditions(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["type"],
        "items": {
            "type": "object",
            "required": ["type", "status", "reason", "message", "lastTransitionTime"],
            "properties": {
                "type": { "type": "string", "maxLength": 316 },
                "status": { "type": "string", "enum": ["True", "False", "Unknown"] },
                "reason": { "type": "string", "minLength": 1, "maxLength": 1024 },
                "message": { "type": "string", "maxLength": 32768 },
                "lastTransitionTime": { "type": "string", "format": "date-time" },
                "observedGeneration": { "type": "integer", "format": "int64", "minimum": 0 }
            }
        }
    })
}
