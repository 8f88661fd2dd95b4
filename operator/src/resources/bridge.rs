//! The `MqttBridge` resource: carries messages between a broker and another system. The fields that it shares with the configuration
//! of `mqtt-bridge` are declared in `mqtt_settings::bridge`. Deliberately absent: what becomes of it (`bridges`).

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use mqtt_settings::bridge::{
    kafka::options,
    resource::{
        BridgeConnection, BridgeTarget, Handling, HttpTarget, KafkaSource, KafkaTarget, MqttSource, MqttTarget,
        PostgresTarget,
    },
};
use mqtt_settings_macro::api_fields;
use serde::{Deserialize, Serialize};

use super::{
    BrokerRef, PodTemplate, Resources,
    status::{conditions, time},
};

/// The container of a bridge's pod.
pub(crate) const BRIDGE_CONTAINER: &str = "mqtt-bridge";

/// A bridge between an MQTT broker and another system.
#[api_fields]
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "mqttbroker.dev",
    version = "v1alpha1",
    kind = "MqttBridge",
    plural = "mqttbridges",
    category = "mqtt",
    namespaced,
    doc = "A bridge between an MQTT broker and another system",
    status = "MqttBridgeStatus",
    derive = "PartialEq",
    validation = Rule::new("self.spec.brokerRef == oldSelf.spec.brokerRef")
        .message("brokerRef can't change: make a new MqttBridge for another broker"),
    validation = Rule::new("size(self.metadata.name) <= 50 && !self.metadata.name.contains('.')")
        .message("metadata.name must have at most 50 characters and no dot: choose another name"),
    printcolumn(name = "Broker", type_ = "string", json_path = ".spec.brokerRef.name"),
    printcolumn(name = "Target", type_ = "string", json_path = ".status.columns.target"),
    printcolumn(name = "Backlog", type_ = "string", json_path = ".status.columns.backlog"),
    printcolumn(
        name = "Oldest",
        type_ = "date",
        description = "age of the oldest message",
        json_path = ".status.oldestMessageTime"
    ),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].status"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[x_kube(
    validation = Rule::new("has(self.to) || has(self.from.mqtt) || has(self.from.kafka)")
        .message("a bridge that reads a queue needs a target: set to"),
    validation = Rule::new("!has(self.to) || !(has(self.from.mqtt) || has(self.from.kafka))")
        .message("from.mqtt and from.kafka publish to the broker: remove to, or use to.mqtt.inbound for both directions"),
    validation = Rule::new("!has(self.where) || !(has(self.from.mqtt) || has(self.from.kafka))")
        .message("where selects the messages of a queue: remove it from a bridge with from.mqtt or from.kafka"),
    validation = Rule::new("has(self.to) == has(oldSelf.to)").message("the direction can't change: make a new MqttBridge"),
    validation = Rule::new(
        "!has(self.each) || has(self.to) && (has(self.to.postgres) || has(self.to.kafka) || has(self.to.http) && \
         has(self.to.http.format) && self.to.http.format != 'single')"
    )
    .message("each needs to.postgres, to.kafka, or to.http with the format jsonLines or lineProtocol"),
    validation = Rule::new("!has(self.onMissingPosition) || has(self.to) && (has(self.to.postgres) || has(self.to.kafka))")
        .message("onMissingPosition needs to.postgres or to.kafka, which store a position: remove it"),
    validation = Rule::new("!has(self.onUnknownError) || has(self.to)")
        .message("onUnknownError is about the target: remove it from a bridge with from.mqtt or from.kafka"),
    validation = Rule::new("!has(self.discardUnstorable) || !has(self.to) || has(self.to.mqtt) && has(self.to.mqtt.inbound)")
        .message("discardUnstorable is about inbound messages: remove it")
)]
pub(crate) struct MqttBridgeSpec {
    /// The broker whose messages the bridge reads, or to which it publishes.
    pub broker_ref: BrokerRef,

    /// How the bridge connects to that broker. Unset: the operator chooses a listener and makes a user.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub broker: BridgeConnection,

    /// What the bridge reads: from the broker `filters`, or `queue` and `group`; into the broker `mqtt` or `kafka`.
    pub from: BridgeSource,

    /// Where the bridge writes what it reads from the broker. Unset with `from.mqtt` and `from.kafka`.
    pub to: Option<BridgeTarget>,

    /// What becomes of the messages.
    #[serde(flatten)]
    pub handling: Handling,

    /// Tells the bridge, at the other side, from bridges of the same name that other brokers have. It becomes part of `status.remoteId` and
    /// of the bridge's name. With MQTT and Kafka, it defaults to a hash of the id of the broker's cluster.
    #[schemars(length(min = 1, max = 32))]
    #[x_kube(validation = Rule::new("self.matches('^[a-z0-9-]+$')").message("idSuffix may have only small letters, digits and '-'"))]
    pub id_suffix: Option<String>,

    /// CPU and memory of the bridge. Unless they are set here, it requests 50m CPU and 48Mi, and is limited to 128Mi of memory, or to
    /// 256Mi with Kafka.
    #[serde(default, skip_serializing_if = "Resources::is_empty")]
    pub resources: Resources,

    /// Labels and placement of the pod, as in a pod template of Kubernetes.
    #[serde(default, skip_serializing_if = "super::is_default")]
    #[schemars(schema_with = "PodTemplate::bridge_schema")]
    pub pod_template: PodTemplate,
}

/// What a bridge reads.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
#[x_kube(
    validation = Rule::new(
        "[has(self.filters) && size(self.filters) > 0, has(self.queue), has(self.mqtt), has(self.kafka)].exists_one(set, set)"
    )
    .message("from needs exactly one of filters, queue, mqtt and kafka"),
    validation = Rule::new("has(self.queue) == has(self.group)").message("from.queue and from.group belong together: set both or neither"),
    validation = Rule::new(
        "has(self.queue) == has(oldSelf.queue) && (!has(self.queue) || self.queue == oldSelf.queue && self.group == oldSelf.group)"
    )
    .message("from.queue and from.group can't change, come or go: make a new MqttBridge")
)]
pub(crate) struct BridgeSource {
    /// Up to 16 topic filters. The operator makes an `MqttQueue` for them that is called like the bridge. Its dead letters are in the queue
    /// `NAME:dead`.
    #[schemars(schema_with = "super::queue::filters")]
    pub filters: Vec<String>,

    /// Name of an `MqttQueue` in the same namespace and of the same broker.
    #[schemars(length(min = 1, max = 253))]
    pub queue: Option<String>,

    /// A group of that queue, which only this bridge reads.
    #[schemars(length(min = 1, max = 64))]
    pub group: Option<String>,

    /// Another MQTT broker, whose messages the bridge publishes to this one.
    pub mqtt: Option<MqttSource>,

    /// Topics of Kafka, whose records the bridge publishes to the broker.
    pub kafka: Option<KafkaSource>,
}

/// The system at the other end of a bridge.
#[derive(Clone, Copy)]
pub(crate) enum Side<'a> {
    ToPostgres(&'a PostgresTarget),
    ToMqtt(&'a MqttTarget),
    ToHttp(&'a HttpTarget),
    ToKafka(&'a KafkaTarget),
    FromMqtt(&'a MqttSource),
    FromKafka(&'a KafkaSource),
}

/// Observed state of a bridge.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct MqttBridgeStatus {
    /// The condition `Ready`: the bridge reaches the broker and the other side, and its queue, if it has one, stores every matching message.
    #[serde(default)]
    #[schemars(schema_with = "conditions")]
    pub conditions: Vec<Condition>,

    /// Generation of the resource that this status describes; -1 until an operator has seen it.
    pub observed_generation: Option<i64>,

    /// Where the bridge reports its state: `$bridges/NAME`, or `$bridges/NAMESPACE.NAME` outside of the broker's namespace. With `to.kafka`
    /// or `idSuffix`, `_SUFFIX` follows. Its last level is the bridge's name in the admin API and in metrics.
    pub status_topic: Option<String>,

    /// `bridge-NAME_SUFFIX`: the default of the client id at another MQTT broker and of the consumer group in Kafka, and the beginning of
    /// the transactional ids. The suffix stays until `idSuffix` names another.
    pub remote_id: Option<String>,

    /// The generated suffix that the bridge had before `idSuffix` was set. Removing `idSuffix` goes back to it.
    pub default_id_suffix: Option<String>,

    /// The other side, in the bridge's own words and without credentials. That of an inbound bridge begins with `from`.
    pub target: Option<String>,

    /// Messages that are not written yet. It is unset while unknown and for an inbound bridge, and about ten seconds old at most.
    pub backlog: Option<i64>,

    /// When the oldest of them was stored. Unset also where there is none.
    #[schemars(schema_with = "time")]
    pub oldest_message_time: Option<Time>,

    /// The bridge's last error, which may have passed.
    pub last_error: Option<String>,

    /// When that occurred.
    #[schemars(schema_with = "time")]
    pub last_error_time: Option<Time>,

    /// Figures as `kubectl get` shows them.
    pub columns: Option<BridgeColumns>,

    /// The objects in its namespace that the resource refers to, such as `Secret/tls`. `kubectl mqtt save-resources` saves them.
    pub references: Vec<String>,
}

/// Figures as text: an empty cell could be taken for zero.
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct BridgeColumns {
    /// The target, or `unknown`.
    pub target: String,
    /// A number, `unknown`, or `n/a` for an inbound bridge, whose messages wait at the other side.
    pub backlog: String,
}

impl MqttBridgeSpec {
    /// Its other side. None unless it names exactly one, with the queue that this needs.
    pub(crate) fn side(&self) -> Option<Side<'_>> {
        let BridgeSource { filters, queue, mqtt, kafka, .. } = &self.from;
        let targets = self.to.iter().flat_map(|BridgeTarget { postgres, mqtt, http, kafka }| {
            [
                postgres.as_ref().map(Side::ToPostgres),
                mqtt.as_ref().map(Side::ToMqtt),
                http.as_ref().map(Side::ToHttp),
                kafka.as_ref().map(Side::ToKafka),
            ]
        });
        let mut sides =
            targets.chain([mqtt.as_ref().map(Side::FromMqtt), kafka.as_ref().map(Side::FromKafka)]).flatten();
        let has_queue = !filters.is_empty() || queue.is_some();
        sides.next().filter(|side| sides.next().is_none() && side.is_inbound() != has_queue)
    }

    /// Whether it reads from the other side, and so has no queue.
    pub(crate) fn is_inbound(&self) -> bool {
        self.side().is_some_and(Side::is_inbound)
    }
}

impl Side<'_> {
    /// Whether it is in `from`.
    pub(crate) fn is_inbound(self) -> bool {
        matches!(self, Self::FromMqtt(_) | Self::FromKafka(_))
    }

    pub(crate) fn is_kafka(self) -> bool {
        matches!(self, Self::ToKafka(_) | Self::FromKafka(_))
    }

    /// The first of Kafka's `options` that a resource may not set.
    pub(crate) fn forbidden_option(&self) -> Option<&String> {
        let (written, own) = match self {
            Self::ToKafka(target) => (&target.options, options::OF_PRODUCERS),
            Self::FromKafka(source) => (&source.options, options::OF_CONSUMERS),
            Self::ToPostgres(_) | Self::ToMqtt(_) | Self::ToHttp(_) | Self::FromMqtt(_) => return None,
        };
        written.keys().find(|name| !options::in_resource(own).any(|allowed| allowed == *name))
    }
}

#[cfg(test)]
mod tests;
