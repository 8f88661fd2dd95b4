//! The `MqttBroker` and the other resources, with every default and every rule in their schemas.
//!
//! The rules are CEL, so the API server explains why it refuses a resource, and no webhook is needed. Deliberately
//! absent: everything that the operator finds out itself (`status`).

mod access;
mod availability;
mod backup;
mod backup_job;
mod behaviour;
mod bridge;
mod config;
mod confinement;
mod definitions;
mod devices;
mod inherited_metadata;
mod issuer;
mod listeners;
mod load_balancers;
mod monitoring;
mod network;
mod pod_template;
mod provisioning;
mod queue;
mod rebalance;
pub(crate) mod removed;
mod secret_key;
pub(crate) mod size;
mod spread;
mod status;
mod storage;
mod upgrade;
mod user;

pub(crate) use self::{
    access::*, availability::*, backup::*, backup_job::*, behaviour::*, bridge::*, config::*, confinement::*,
    devices::*, inherited_metadata::*, issuer::*, listeners::*, monitoring::*, network::*, pod_template::*,
    provisioning::Provisioning, queue::*, rebalance::*, secret_key::*, spread::*, status::*, storage::*, upgrade::*,
    user::*,
};
pub use definitions::{crds, listener_policy};

use std::collections::BTreeMap;

use kube::{CustomResource, KubeSchema};
use mqtt_settings_macro::api_fields;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use crate::kubernetes::quantity;

/// Longest name of a resource: the StatefulSet's revision label adds eleven characters and is limited to 63.
pub(crate) const NAME_LENGTH_MAX: usize = 52;

/// The most brokers of a resource: a cluster has so many members.
pub(crate) const REPLICAS_MAX: i32 = 64;

/// The most replicas that a resource may ask for, although it gets no more than [`REPLICAS_MAX`].
pub(crate) const REPLICAS_ACCEPTED_MAX: i32 = 99;

/// While this annotation is `"true"`, the operator changes nothing except the status.
pub(crate) const PAUSED_ANNOTATION: &str = "mqttbroker.dev/paused";

/// The annotation by which a person gives up a cluster whose volumes are all lost; its value is the token that the status names.
pub(crate) const BEGIN_ANEW_ANNOTATION: &str = "mqttbroker.dev/begin-anew";

/// A cluster of MQTT brokers.
#[api_fields]
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "mqttbroker.dev",
    version = "v1alpha1",
    kind = "MqttBroker",
    plural = "mqttbrokers",
    shortname = "mqb",
    category = "mqtt",
    namespaced,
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
    ),
    validation = Rule::new("size(self.metadata.name) <= 52")
        .message("metadata.name has more than 52 characters: choose a shorter name, the names of pods and Services are made from it"),
    validation = Rule::new("self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')")
        .message("metadata.name must begin with a letter and hold only a-z, 0-9 and '-': Services are named after it"),
    validation = Rule::new("self.spec.listeners.all(one, !has(one.service) || size(self.metadata.name) + size(one.name) <= 62)")
        .message("listeners: the Service of a listener would have a name of more than 63 characters, choose a shorter name for the listener")
)]
#[x_kube(
    validation = Rule::new("!has(self.replication.factor) || self.replication.factor <= self.replicas || self.replicas == 0")
        .message("replication.factor is above replicas: raise replicas or lower the factor, each copy needs a broker of its own"),
    validation = Rule::new("self.listeners.all(one, !has(one.nodePort) || (has(one.service) ? one.service.type : self.service.type) != 'ClusterIP')")
        .message("listeners: nodePort needs a Service of type NodePort or LoadBalancer: set service.type, or remove nodePort"),
    validation = Rule::new("!has(self.version) || !has(self.image) || !self.image.matches('(:[^/]+|@.+)$')")
        .message("version and image both name a tag or digest: leave it out of image, or leave version out"),
    validation = Rule::new("!has(self.storage) || self.persistence.size == '1Gi' && self.persistence.deletionPolicy == 'Retain' && !has(self.persistence.storageClassName) && !has(self.persistence.maxSize)")
        .message("storage replaces the volumes: remove persistence"),
    validation = Rule::new("has(self.storage) == has(oldSelf.storage) || self.replicas >= 3 && (!has(self.replication.factor) || self.replication.factor >= 3)")
        .message("storage: brokers move between volumes and a database one after the other, and copy everything from the others: set replicas and replication.factor to 3 or more first")
)]
pub(crate) struct MqttBrokerSpec {
    /// Number of brokers. Three or more survive the loss of one. Two keep two copies, and serve only while both run. More than 64 count as 64.
    /// 0 stops all brokers, and keeps their data and their membership.
    #[serde(default = "default_replicas")]
    #[schemars(range(min = 0, max = 99))]
    pub replicas: i32,

    /// Container image of the brokers. Defaults to the operator's own broker image; upgrading the operator does not
    /// change the image of running brokers.
    #[schemars(length(min = 1, max = 1024))]
    pub image: Option<String>,

    /// Version of the brokers, used as the image tag if `image` has none.
    #[schemars(length(min = 1, max = 128))]
    #[x_kube(
        validation = Rule::new("self.matches('^[A-Za-z0-9_][A-Za-z0-9_.-]*$')")
            .message("version must be the tag of an image, such as 0.5.0")
    )]
    pub version: Option<String>,

    /// When to pull the image.
    #[serde(default)]
    pub image_pull_policy: ImagePullPolicy,

    /// Rollback of a roll that fails, and finalization of an upgrade of the brokers.
    #[serde(default, skip_serializing_if = "is_default")]
    pub upgrade: Upgrade,

    /// Where clients connect. Defaults to one listener called `mqtt`, of type `mqtt` at port 1883.
    #[serde(default = "listeners::default_listeners")]
    #[schemars(length(min = 1, max = 16))]
    #[x_kube(
        merge_strategy = ListMerge::Map(vec!["name".to_owned()]),
        validation = Rule::new("self.all(a, has(a.service) || self.exists_one(b, !has(b.service) && (has(b.port) ? b.port : b.type == 'mqtt' ? 1883 : b.type == 'mqtts' ? 8883 : b.type == 'ws' ? 8083 : 8084) == (has(a.port) ? a.port : a.type == 'mqtt' ? 1883 : a.type == 'mqtts' ? 8883 : a.type == 'ws' ? 8083 : 8084)))")
            .message("listeners: two of them have the same port of the same Service, give each a port or a service of its own")
    )]
    pub listeners: Vec<Listener>,

    /// Service for clients, with all listeners that have none of their own. It has the name of the MqttBroker.
    #[serde(default)]
    pub service: ClientService,

    /// Time for which a new pod must have been ready before a rolling update replaces the next one, so that load balancers know it.
    /// Defaults to 30 if a listener has a Service of type LoadBalancer, otherwise to 0.
    #[schemars(range(min = 0, max = 3600))]
    pub min_ready_seconds: Option<i32>,

    /// Time for which the broker of a deleted pod still accepts clients, so that load balancers stop sending them before it drains.
    /// Defaults to 10 if a listener has a Service of type LoadBalancer, otherwise to 0. A `preStop` hook in `podTemplate` takes
    /// precedence. A change applies to pods that are made afterwards.
    #[schemars(range(min = 0, max = 3600))]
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
    pub storage: Option<Storage>,

    /// A backup that a new cluster restores before it serves anybody; the condition `Restored` says how far it is. A cluster that exists
    /// ignores it until it begins anew. Removing it afterwards restarts no broker.
    pub restore_from: Option<RestoreFrom>,

    /// CPU and memory of each broker. Unset, a new cluster requests 100m CPU and 256Mi and is limited to 1Gi of memory. Without a CPU
    /// limit, a broker has one worker thread for each requested core, and at least two.
    #[serde(default, skip_serializing_if = "Resources::is_empty")]
    pub resources: Resources,

    /// Limits of each client and connection. A change reaches the brokers while they run, but for `peerBatchesMax`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub limits: Limits,

    /// Queues of persistent sessions.
    #[serde(default)]
    pub queues: Queues,

    /// Persistent sessions.
    #[serde(default, skip_serializing_if = "is_default")]
    pub sessions: Sessions,

    /// Whether each client is online, on `$SYS/presence/CLIENT_ID`. Off by default.
    #[serde(default, skip_serializing_if = "is_default")]
    pub presence: Presence,

    /// Evens out the connections of the brokers, as after scaling out or a roll. Off by default. A change restarts no pod.
    #[serde(default, skip_serializing_if = "is_default")]
    pub rebalance: Rebalance,

    /// Shared subscriptions (`$share/NAME/FILTER`).
    #[serde(default, skip_serializing_if = "is_default")]
    pub shared_subscriptions: SharedSubscriptions,

    /// What the brokers log.
    #[serde(default, skip_serializing_if = "is_default")]
    pub log: Log,

    /// Settings of the broker's configuration file that have no field here, with the names that they have there, such as
    /// `sys_interval_seconds`. Its sections with fields here are refused, except `log`, `presence`, `sessions` and `shared_subscriptions`, where the
    /// fields take precedence. `consumer_stall_seconds` is accepted at the top or in `queues`, and
    /// `tcp_keepalive_seconds` and `wait_for_slow_subscribers` at the top or in `limits`; they must agree with their fields.
    /// At most 32 KiB as JSON, 16 levels, and 1,000 elements in a list.
    #[serde(default, skip_serializing_if = "serde_json::Map::is_empty")]
    #[schemars(schema_with = "config::schema")]
    pub config: serde_json::Map<String, serde_json::Value>,

    /// Labels and annotations for every object that the operator makes for this broker, its users, its bridges and its backups. The
    /// operator's own keys, and fields such as `service.labels`, take precedence. A change restarts no broker.
    #[serde(default, skip_serializing_if = "is_default")]
    pub inherited_metadata: InheritedMetadata,

    /// Merge patch for the pod template (`metadata` and `spec`), for settings without a field of their own. Lists of
    /// named elements are merged by name, and `$patch: delete` removes a value. The broker's container is called `mqtt-broker`.
    /// At most 128 KiB as JSON, 16 levels, and 1,000 elements in a list.
    #[serde(default, skip_serializing_if = "serde_json::Map::is_empty")]
    #[schemars(schema_with = "any_object")]
    pub pod_template: serde_json::Map<String, serde_json::Value>,

    /// Spreading of the brokers over nodes and zones. A change applies to pods that are made afterwards, and a volume may tie a pod to
    /// its node or zone: choose before the cluster is created.
    #[serde(default, skip_serializing_if = "is_default")]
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
    pub(crate) fn database(&self) -> Option<(&Database, &'static str)> {
        self.storage.as_ref()?.database()
    }
}

/// When to pull an image.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ImagePullPolicy {
    /// Before every start.
    Always,
    /// If the node does not have it.
    #[default]
    IfNotPresent,
    /// Never.
    Never,
}

/// Replication of sessions, queues and retained messages.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
pub(crate) struct Replication {
    /// Number of replicas of each shard: 1, 3 or 5. Defaults to one on each broker, up to three.
    #[x_kube(
        validation = Rule::new("self in [1, 3, 5]")
            .message("replication.factor must be 1, 3 or 5: a majority of an even number survives no more losses than of the odd number below it")
    )]
    pub factor: Option<i32>,

    /// Number of shards. Cannot be changed after the cluster is created.
    #[serde(default = "default_shards")]
    #[schemars(range(min = 1, max = 256))]
    #[x_kube(
        validation = Rule::new("self == oldSelf")
            .message("replication.shards is fixed when the cluster is founded: make a new MqttBroker to have another number")
    )]
    pub shards: i32,

    /// Time after which a shard that has lost a replica gets another one on a broker that has none of it. Defaults to 300.
    #[schemars(range(min = 1, max = 43200))]
    pub repair_after_seconds: Option<i32>,

    /// Time for which a broker waits for more messages, to store them together. A fleet that sends many small messages then takes less
    /// CPU, and each commit takes up to that much longer. With 0 it never waits. By default it waits up to 4 ms, and only while many
    /// clients each publish little. A change restarts the brokers one by one.
    #[schemars(range(min = 0, max = 100))]
    pub commit_delay_ms: Option<i32>,

    /// The longest time for which a broker may stand still without losing its connections. Defaults to 2000. Beyond that, the wills of a
    /// machine that has failed are later by as much. A change restarts the brokers one by one.
    #[schemars(range(min = 2000, max = 30000))]
    pub pause_max_ms: Option<i32>,
}

/// CPU and memory of each broker.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct Resources {
    /// Resource requests of the container.
    #[schemars(schema_with = "amounts")]
    pub requests: BTreeMap<String, Amount>,

    /// Resource limits of the container.
    #[schemars(schema_with = "amounts")]
    pub limits: BTreeMap<String, Amount>,
}

impl Resources {
    /// Whether there are neither requests nor limits.
    pub(crate) fn is_empty(&self) -> bool {
        self.requests.is_empty() && self.limits.is_empty()
    }

    /// What is written, over defaults, as a container has it. Where a request would exceed its limit, the default gives way.
    pub(crate) fn over(&self, default_requests: &[(&str, &str)], default_limits: &[(&str, &str)]) -> serde_json::Value {
        let texts = |amounts: &BTreeMap<String, Amount>| -> BTreeMap<String, String> {
            amounts.iter().map(|(name, amount)| (name.clone(), amount.to_string())).collect()
        };
        let (mut requests, mut limits) = (texts(&self.requests), texts(&self.limits));
        for &(name, limit) in default_limits {
            let larger = requests.get(name).filter(|request| quantity::milli(request) > quantity::milli(limit));
            limits.entry(name.to_owned()).or_insert_with(|| larger.map_or(limit, String::as_str).to_owned());
        }
        for &(name, request) in default_requests {
            let smaller = limits.get(name).filter(|limit| quantity::milli(limit) < quantity::milli(request));
            requests.entry(name.to_owned()).or_insert_with(|| smaller.map_or(request, String::as_str).to_owned());
        }
        serde_json::json!({ "requests": requests, "limits": limits })
    }
}

/// A quantity, such as `2`, `500m` or `1Gi`.
#[derive(Serialize, Deserialize, Clone, Debug, derive_more::Display, PartialEq)]
#[serde(untagged)]
pub(crate) enum Amount {
    /// A number without a suffix.
    Number(i64),
    /// A string with a suffix.
    Text(String),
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

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn yes() -> bool {
    true
}

fn default_replicas() -> i32 {
    3
}

fn default_shards() -> i32 {
    16
}

fn any_object(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true })
}

fn amounts(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "object", "additionalProperties": { "x-kubernetes-int-or-string": true } })
}

#[cfg(test)]
mod tests;
