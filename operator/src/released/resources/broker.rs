//! The released `MqttBroker`, and its settings that have no file of their own.

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::{NetworkPolicyEgressRule, NetworkPolicyIngressRule};
use kube::CustomResource;
use serde::{Deserialize, Serialize};

use super::{
    Auth, ClientService, Database, Limits, Listener, Log, MqttBrokerStatus, Persistence, Presence, Queues, Released,
    RestoreFrom, Sessions, SharedSubscriptions, Storage,
};

/// A cluster of MQTT brokers.
#[derive(CustomResource, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "mqttbroker.dev",
    version = "v1alpha1",
    kind = "MqttBroker",
    plural = "mqttbrokers",
    shortname = "mqb",
    category = "mqtt",
    namespaced,
    schema = "manual",
    doc = "A replicated MQTT broker",
    status = "MqttBrokerStatus",
    derive = "PartialEq",
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    printcolumn(name = "Replicas", type_ = "integer", json_path = ".spec.replicas"),
    printcolumn(name = "Ready", type_ = "integer", json_path = ".status.readyReplicas"),
    printcolumn(
        name = "Failover",
        type_ = "string",
        description = "whether every shard has its full set of in-sync replicas",
        json_path = ".status.conditions[?(@.type==\"FailoverReady\")].status"
    ),
    printcolumn(
        name = "Survives",
        type_ = "string",
        description = "how many nodes and zones may fail at once",
        json_path = ".status.survives"
    ),
    printcolumn(name = "Connections", type_ = "integer", json_path = ".status.connections"),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.version"),
    printcolumn(
        name = "Cluster-Version",
        type_ = "integer",
        description = "the version of the formats in use; it rises when an upgrade is finalized",
        json_path = ".status.clusterVersion"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(
        name = "Status",
        type_ = "string",
        description = "the reason of the condition Ready",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason"
    ),
    printcolumn(
        name = "Health",
        type_ = "string",
        description = "the reason of the condition Degraded",
        json_path = ".status.conditions[?(@.type==\"Degraded\")].reason"
    ),
    printcolumn(
        name = "Available",
        type_ = "string",
        priority = 1,
        json_path = ".status.conditions[?(@.type==\"Available\")].status"
    ),
    printcolumn(
        name = "Progress",
        type_ = "string",
        priority = 1,
        json_path = ".status.conditions[?(@.type==\"Progressing\")].message"
    )
)]
#[serde(rename_all = "camelCase")]
pub struct MqttBrokerSpec {
    /// Number of brokers. Three or more survive the loss of one; fewer keep a single copy of everything. More than 64 count as 64.
    /// 0 stops all brokers, and keeps their data and their membership.
    #[serde(default = "default_replicas")]
    pub replicas: i32,

    /// Container image of the brokers. Defaults to the operator's own broker image; upgrading the operator does not
    /// change the image of running brokers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,

    /// Version of the brokers, used as the image tag if `image` has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,

    /// When to pull the image.
    #[serde(default)]
    pub image_pull_policy: ImagePullPolicy,

    /// Finalization of an upgrade of the brokers. Until then, the previous image can be set again.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub upgrade: Upgrade,

    /// Where clients connect. Defaults to one listener called `mqtt`, of type `mqtt` at port 1883. An object with the keys `mqtt`,
    /// `mqtts`, `ws`, `wss` and `service` is accepted instead of the list, but deprecated.
    #[serde(default = "super::listeners::default_listeners")]
    pub listeners: Vec<Listener>,

    /// Service for clients, with all listeners that have none of their own. It has the name of the MqttBroker.
    #[serde(default)]
    pub service: ClientService,

    /// Time for which a new pod must have been ready before a rolling update replaces the next one, so that load balancers know it.
    /// Defaults to 30 if a listener has a Service of type LoadBalancer, otherwise to 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_ready_seconds: Option<i32>,

    /// Time for which the broker of a deleted pod still accepts clients, so that load balancers stop sending them before it drains.
    /// Defaults to 10 if a listener has a Service of type LoadBalancer, otherwise to 0. A `preStop` hook in `podTemplate` takes
    /// precedence. A change applies to pods that are made afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pre_stop_seconds: Option<i32>,

    /// The NetworkPolicy of the brokers' pods.
    #[serde(default)]
    pub network_policy: NetworkPolicySettings,

    /// Authentication and authorization of clients.
    #[serde(default, skip_serializing_if = "Auth::is_empty")]
    pub auth: Auth,

    /// Replication of sessions, queues and retained messages.
    #[serde(default)]
    pub replication: Replication,

    /// Volumes of the brokers. Each broker has its own, unless `storage` names a database.
    #[serde(default)]
    pub persistence: Persistence,

    /// Database that keeps the state of the brokers instead of volumes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<Storage>,

    /// A backup that a new cluster restores before it serves anybody; the condition `Restored` says how far it is. A cluster that exists
    /// ignores it until it begins anew. Removing it afterwards restarts no broker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore_from: Option<RestoreFrom>,

    /// CPU and memory of each broker. Unset, a new cluster requests 100m CPU and 256Mi and is limited to 1Gi of memory. Without a CPU
    /// limit, a broker has one worker thread for each requested core, and at least two.
    #[serde(default, skip_serializing_if = "Resources::is_empty")]
    pub resources: Resources,

    /// Limits of each client and connection. A change reaches the brokers while they run, but for `peerBatchesMax`.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub limits: Limits,

    /// Queues of persistent sessions.
    #[serde(default)]
    pub queues: Queues,

    /// Persistent sessions.
    #[serde(default, skip_serializing_if = "super::is_default")]
    #[doc(hidden)]
    pub sessions: Sessions,

    /// Whether each client is online, on `$SYS/presence/CLIENT_ID`. Off by default.
    #[serde(default, skip_serializing_if = "super::is_default")]
    #[doc(hidden)]
    pub presence: Presence,

    /// Evens out the connections of the brokers, as after scaling out or a roll. Off by default. A change restarts no pod.
    #[serde(default, skip_serializing_if = "super::is_default")]
    #[doc(hidden)]
    pub rebalance: Rebalance,

    /// Shared subscriptions (`$share/NAME/FILTER`).
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub shared_subscriptions: SharedSubscriptions,

    /// What the brokers log.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub log: Log,

    /// Settings of the broker's configuration file that have no field here, with the names that they have there, such as
    /// `sys_interval_seconds`. Its sections with fields here are refused, except `log`, `presence`, `sessions` and `shared_subscriptions`, where the
    /// fields take precedence. At most 32 KiB as JSON, 16 levels, and 1,000 elements in a list.
    #[serde(default, skip_serializing_if = "serde_json::Map::is_empty")]
    pub config: serde_json::Map<String, serde_json::Value>,

    /// Merge patch for the pod template (`metadata` and `spec`), for settings without a field of their own. Lists of
    /// named elements are merged by name, and `$patch: delete` removes a value. The broker's container is called `mqtt-broker`.
    /// At most 128 KiB as JSON, 16 levels, and 1,000 elements in a list.
    #[serde(default, skip_serializing_if = "serde_json::Map::is_empty")]
    pub pod_template: serde_json::Map<String, serde_json::Value>,

    /// Spreading of the brokers over nodes and zones. A change applies to pods that are made afterwards, and a volume may tie a pod to
    /// its node or zone: choose before the cluster is created.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub spread: Spread,

    /// Limit of brokers that may be evicted at the same time.
    #[serde(default)]
    pub pod_disruption_budget: DisruptionBudget,

    /// Collection of the brokers' metrics, and who may read their admin API.
    #[serde(default)]
    pub monitoring: Monitoring,
}

impl MqttBrokerSpec {
    /// The database that keeps the state, and what it is called; none where each broker has a volume.
    pub fn database(&self) -> Option<(&Database, &'static str)> {
        self.storage.as_ref()?.database()
    }
}

/// When to pull an image.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ImagePullPolicy {
    /// Before every start.
    Always,
    /// If the node does not have it.
    #[default]
    IfNotPresent,
    /// Never.
    Never,
}

impl ImagePullPolicy {
    /// The value in Kubernetes' API.
    pub fn as_str(self) -> &'static str {
        self.to_working().as_str()
    }
}

/// Replication of sessions, queues and retained messages.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Replication {
    /// Number of replicas of each shard: 1, 3 or 5. Defaults to one with fewer than three brokers, otherwise to three.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub factor: Option<i32>,

    /// Number of shards. Cannot be changed after the cluster is created.
    #[serde(default = "default_shards")]
    pub shards: i32,

    /// Time after which a shard that has lost a replica gets another one on a broker that has none of it. Defaults to 300.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repair_after_seconds: Option<i32>,

    /// Time for which a broker waits for more messages, to store them together. A fleet that sends many small messages then takes less
    /// CPU, and each commit takes up to that much longer. Defaults to 0. A change restarts the brokers one by one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit_delay_ms: Option<i32>,

    /// The longest time for which a broker may stand still without losing its connections. Defaults to 2000. Beyond that, the wills of a
    /// machine that has failed are later by as much. A change restarts the brokers one by one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pause_max_ms: Option<i32>,
}

/// CPU and memory of each broker.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Resources {
    /// Resource requests of the container.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub requests: BTreeMap<String, Amount>,

    /// Resource limits of the container.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub limits: BTreeMap<String, Amount>,
}

impl Resources {
    /// Whether there are neither requests nor limits.
    pub fn is_empty(&self) -> bool {
        self.requests.is_empty() && self.limits.is_empty()
    }
}

/// A quantity, such as `2`, `500m` or `1Gi`.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(untagged)]
pub enum Amount {
    /// A number without a suffix.
    Number(i64),
    /// A string with a suffix.
    Text(String),
}

impl std::fmt::Display for Amount {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Number(number) => write!(f, "{number}"),
            Self::Text(text) => f.write_str(text),
        }
    }
}

impl Default for Replication {
    fn default() -> Self {
        Self {
            factor: None,
            shards: default_shards(),
            repair_after_seconds: None,
            commit_delay_ms: None,
            pause_max_ms: None,
        }
    }
}

/// Limit of brokers that may be evicted at the same time, for example when nodes are drained.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct DisruptionBudget {
    /// Create a PodDisruptionBudget. A single broker never has one.
    #[serde(default = "yes")]
    pub enabled: bool,

    /// The most brokers that may be evicted at once. It is never more than every shard can lose and keep its majority, but one at
    /// least; that is also the default. While a broker is away or catches up, the operator lowers it, down to zero.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_unavailable: Option<i32>,
}

impl Default for DisruptionBudget {
    fn default() -> Self {
        Self { enabled: true, max_unavailable: None }
    }
}

/// Collection of the brokers' metrics.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Monitoring {
    /// Create a PodMonitor, if its CRD is installed.
    #[serde(default = "yes")]
    pub enabled: bool,

    /// Interval at which metrics are collected, such as `30s`. Defaults to the setting of Prometheus.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interval: Option<String>,

    /// Labels of the PodMonitor, by which Prometheus selects it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,

    /// Namespaces whose pods may reach the admin API, such as that of KEDA. With any, the Service `NAME-admin` leads to it, and it
    /// accepts the key `read-token` of the Secret `NAME-admin-token`. That token changes nothing, but reads everything, messages too.
    /// Adding the first namespace or removing the last one restarts the brokers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub api_readers: Vec<String>,
}

impl Monitoring {
    /// Whether the brokers accept a token for reading.
    pub fn has_api_readers(&self) -> bool {
        self.to_working().has_api_readers()
    }
}

impl Default for Monitoring {
    fn default() -> Self {
        Self { enabled: true, interval: None, labels: BTreeMap::new(), api_readers: Vec::new() }
    }
}

/// The NetworkPolicy of the brokers' pods.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct NetworkPolicySettings {
    /// Create a NetworkPolicy. If false, it is deleted, and the other fields here and `listeners[].from` have no effect.
    #[serde(default = "yes")]
    pub enabled: bool,

    /// Further ingress rules, as in a NetworkPolicy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub extra_ingress: Vec<NetworkPolicyIngressRule>,

    /// Egress rules, as in a NetworkPolicy. If this is set, even to an empty list, the policy allows brokers to reach DNS, each other
    /// and these destinations, and nothing else. Unset: it says nothing about egress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extra_egress: Option<Vec<NetworkPolicyEgressRule>>,
}

impl Default for NetworkPolicySettings {
    fn default() -> Self {
        Self { enabled: true, extra_ingress: Vec::new(), extra_egress: None }
    }
}

/// Whether and how the operator evens out the connections of the brokers. A change restarts no pod.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Rebalance {
    /// Brokers with more than their share disconnect clients, without their wills, until the Service has spread them evenly. Nothing
    /// moves during a roll, during scaling, or while the cluster is degraded. Defaults to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,

    /// A rebalance begins when a broker differs from its share by more than this, and by more than two connections. Defaults to 20.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub threshold_percent: Option<i64>,

    /// The most disconnects per second, of all brokers together. Defaults to 100.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<i64>,

    /// A rebalance fails if disconnected clients are not back after so long. Defaults to 30.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub return_seconds: Option<i64>,

    /// Only clients with persistent sessions are moved. Defaults to false, with which they go first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub persistent_only: Option<bool>,
}

/// Spreading of the brokers over nodes and zones.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
pub struct Spread {
    /// With `Required`, a broker waits for a node without another one, which also makes an autoscaler add a node.
    #[serde(default)]
    pub nodes: Spreading,

    /// With `Required`, brokers are divided evenly among at least three zones, and one that would upset this waits.
    #[serde(default)]
    pub zones: Spreading,
}

/// How strictly pods are kept apart.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Spreading {
    /// Where that is possible.
    #[default]
    Preferred,
    /// Always.
    Required,
}

/// How an upgrade of the brokers is finalized. Until then, the previous image can be set again.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Upgrade {
    /// Who raises the cluster version. Defaults to `Automatic`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finalize: Option<Finalize>,

    /// Time for which all brokers must have run the new image and been healthy before the operator finalizes. Defaults to 300.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settle_seconds: Option<i64>,
}

/// Who raises the cluster version: the operator (`Automatic`, the default), or the user with `mqtt-broker ctl finalize` (`Manual`).
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finalize {
    /// The operator.
    Automatic,
    /// The user.
    Manual,
}

impl MqttBrokerSpec {
    /// How long a pod must have been ready before another one is replaced.
    pub fn seconds_until_available(&self) -> i32 {
        self.to_working().seconds_until_available()
    }

    /// How long the broker of a deleted pod still accepts clients.
    pub fn seconds_before_drain(&self) -> i32 {
        self.to_working().seconds_before_drain()
    }
}

fn default_replicas() -> i32 {
    3
}

fn default_shards() -> i32 {
    16
}

fn yes() -> bool {
    true
}

released!(
    MqttBroker,
    MqttBrokerSpec,
    ImagePullPolicy,
    Replication,
    Resources,
    DisruptionBudget,
    Monitoring,
    NetworkPolicySettings,
    Rebalance,
    Spread,
    Spreading,
    Upgrade,
    Finalize
);
