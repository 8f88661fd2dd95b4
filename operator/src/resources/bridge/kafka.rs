//! `to.kafka` and `from.kafka` of an `MqttBridge`.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    Side,
    schema::{TlsSecrets, WITHOUT_TLS_SECRETS, expression, expressions, prefix, rules},
};
use crate::resources::SecretKey;

/// The properties of librdkafka that a resource may set: those that the program takes, except for the one that names a file.
const OPTIONS: &[&str] = &[
    "broker.address.family",
    "broker.address.ttl",
    "client.dns.lookup",
    "client.id",
    "client.rack",
    "connections.max.idle.ms",
    "metadata.max.age.ms",
    "reconnect.backoff.max.ms",
    "reconnect.backoff.ms",
    "retry.backoff.max.ms",
    "retry.backoff.ms",
    "socket.connection.setup.timeout.ms",
    "socket.keepalive.enable",
    "socket.receive.buffer.bytes",
    "socket.send.buffer.bytes",
    "socket.timeout.ms",
    "ssl.cipher.suites",
    "ssl.curves.list",
    "ssl.endpoint.identification.algorithm",
    "ssl.sigalgs.list",
    "topic.metadata.refresh.interval.ms",
];
const PRODUCER_OPTIONS: &[&str] = &[
    "allow.auto.create.topics",
    "batch.num.messages",
    "batch.size",
    "compression.level",
    "compression.type",
    "linger.ms",
    "message.max.bytes",
    "message.timeout.ms",
    "partitioner",
    "request.timeout.ms",
    "transaction.timeout.ms",
];
const CONSUMER_OPTIONS: &[&str] = &["check.crcs", "fetch.min.bytes", "fetch.wait.max.ms", "receive.message.max.bytes"];

/// A topic of Kafka to which a bridge writes.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
#[schemars(extend("x-kubernetes-validations" = cluster_rules(&TARGET_RULES)))]
#[serde(rename_all = "camelCase")]
pub(crate) struct KafkaTarget {
    /// The way to it.
    #[serde(flatten)]
    pub cluster: KafkaCluster,

    /// The name of the topic. Defaults to the name of the `MqttQueue`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "topic")]
    pub topic: Option<String>,

    /// A CEL expression for the topic of each record, instead of `topic`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "expression")]
    pub topic_from: Option<String>,

    /// A CEL expression for the record's key. Defaults to the MQTT topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "expression")]
    pub key: Option<String>,

    /// A CEL expression for the record's value. Defaults to the payload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "expression")]
    pub value: Option<String>,

    /// A CEL expression for each header of the record besides `mqtt-id`, by its name. Defaults to the message's properties.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "expressions")]
    pub headers: Option<BTreeMap<String, String>>,

    /// `exactlyOnce` writes in transactions, for consumers with `read_committed`. It is the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("enum" = ["exactlyOnce", "atLeastOnce"]))]
    pub delivery: Option<String>,

    /// The topic in which the bridge notes how far it has written. Defaults to `mqtt-bridge-positions`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "topic")]
    pub positions_topic: Option<String>,

    /// Properties of librdkafka, such as `compression.type`. Write `"true"` and `"false"` in quotes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "producer_options")]
    pub options: BTreeMap<String, IntOrString>,
}

/// Topics of Kafka that a bridge reads.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
#[schemars(extend("x-kubernetes-validations" = cluster_rules(&SOURCE_RULES)))]
#[serde(rename_all = "camelCase")]
pub(crate) struct KafkaSource {
    /// The way to them.
    #[serde(flatten)]
    pub cluster: KafkaCluster,

    /// The names of up to 32 topics.
    #[schemars(schema_with = "topics")]
    pub topics: Vec<String>,

    /// The consumer group. Defaults to `status.remoteId`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 249))]
    pub group: Option<String>,

    /// Where a group without offsets begins. Defaults to `earliest`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", extend("enum" = ["earliest", "latest"]))]
    pub start: Option<String>,

    /// Whether the MQTT topic is the record's key. Defaults to false: it is the name of the Kafka topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic_from_key: Option<bool>,

    /// Is put in front of each MQTT topic, such as `commands/`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "prefix")]
    pub add_prefix: Option<String>,

    /// Whether the messages are retained. Defaults to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retain: Option<bool>,

    /// The most messages a second. Unset: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_000_000))]
    pub rate: Option<i32>,

    /// Properties of librdkafka, such as `client.rack`. Write `"true"` and `"false"` in quotes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "consumer_options")]
    pub options: BTreeMap<String, IntOrString>,
}

/// How a bridge connects to Kafka.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
pub(crate) struct KafkaCluster {
    /// The bootstrap servers, each as `HOST:PORT`.
    #[schemars(schema_with = "brokers")]
    pub brokers: Vec<String>,

    /// Whether the bridge uses TLS. Defaults to true if `caSecret` or `certificateSecret` is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<bool>,

    /// For TLS.
    #[serde(flatten)]
    pub tls_secrets: TlsSecrets,

    /// The login with a user and a password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sasl: Option<Sasl>,
}

/// A login at Kafka.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Sasl {
    /// The mechanism of SASL.
    #[schemars(extend("enum" = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]))]
    pub mechanism: String,

    /// The user name.
    #[schemars(length(min = 1, max = 1024))]
    pub user: String,

    /// Secret with the password, such as that of a `KafkaUser` of Strimzi. `key` defaults to `password`.
    pub password_secret: SecretKey,
}

impl Side<'_> {
    /// The first of Kafka's `options` that a resource may not set.
    pub(crate) fn forbidden_option(&self) -> Option<&String> {
        let (options, own) = match self {
            Self::ToKafka(target) => (&target.options, PRODUCER_OPTIONS),
            Self::FromKafka(source) => (&source.options, CONSUMER_OPTIONS),
            Self::ToPostgres(_) | Self::ToMqtt(_) | Self::ToHttp(_) | Self::FromMqtt(_) => return None,
        };
        options.keys().find(|name| !OPTIONS.iter().chain(own).any(|allowed| allowed == name))
    }
}

const TARGET_RULES: [(&str, &str); 2] = [
    ("!has(self.topic) || !has(self.topicFrom)", "topic and topicFrom are both set: remove one"),
    (
        "!has(self.positionsTopic) || !has(self.delivery) || self.delivery == 'exactlyOnce'",
        "positionsTopic is of no use with atLeastOnce: remove it",
    ),
];
const SOURCE_RULES: [(&str, &str); 1] =
    [("!has(self.addPrefix) || !self.addPrefix.startsWith('$')", "addPrefix must not begin with $")];

fn cluster_rules(further: &[(&str, &str)]) -> Value {
    let uses_tls = format!("!has(self.tls) || self.tls || {WITHOUT_TLS_SECRETS}");
    let own = (uses_tls.as_str(), "caSecret and certificateSecret need TLS: remove tls: false");
    rules(further.iter().copied().chain([own]))
}

fn brokers(_: &mut SchemaGenerator) -> Schema {
    let rule = (
        "self.all(one, one.matches('^[^@/, ]+:[0-9]+$'))",
        "brokers: write each as HOST:PORT, without a scheme or credentials",
    );
    json_schema!({
        "type": "array", "minItems": 1, "maxItems": 16,
        "items": { "type": "string", "maxLength": 260 },
        "x-kubernetes-validations": rules([rule]),
    })
}

fn topic(_: &mut SchemaGenerator) -> Schema {
    let rule = ("self.matches('^[a-zA-Z0-9._-]+$')", "a topic of Kafka has only letters, digits, '.', '_' and '-'");
    json_schema!({ "type": "string", "maxLength": 249, "x-kubernetes-validations": rules([rule]) })
}

fn topics(generator: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "array", "minItems": 1, "maxItems": 32, "items": topic(generator) })
}

fn producer_options(_: &mut SchemaGenerator) -> Schema {
    options(&[OPTIONS, PRODUCER_OPTIONS].concat())
}

fn consumer_options(_: &mut SchemaGenerator) -> Schema {
    options(&[OPTIONS, CONSUMER_OPTIONS].concat())
}

fn options(allowed: &[&str]) -> Schema {
    let rule = format!("self.all(name, name in {})", json!(allowed));
    let message = format!("options may name no file, command or credential: set only {}", allowed.join(", "));
    json_schema!({
        "type": "object", "maxProperties": 32,
        "additionalProperties": { "x-kubernetes-int-or-string": true, "maxLength": 256 },
        "x-kubernetes-validations": rules([(rule.as_str(), message.as_str())]),
    })
}
