//! `to.kafka` and `from.kafka`. `docs/src/bridges-kafka.md` explains their keys.

pub mod options;

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::path::PathBuf;

use mqtt_settings_macro::forms;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::schema::{WITHOUT_TLS_SECRETS, expression, expressions, prefix};
use crate::schema::rules;
use crate::secrets::{SecretKey, TlsSecrets};

#[forms(bridge)]
mod declaration {
    // The bridge reads a number as its text. Kubernetes keeps the two apart.
    #[only(file)]
    type Scalar = String;
    #[only(resource)]
    type Scalar = Value;

    /// A topic of Kafka to which a bridge writes.
    #[schemars(extend("x-kubernetes-validations" = cluster_rules(&TARGET_RULES)))]
    #[serde(expecting = "keys such as `brokers` and `topic`")]
    pub struct KafkaTarget {
        /// The way to it.
        #[serde(flatten)]
        pub cluster: KafkaCluster,

        /// The name of the topic. Defaults to the name of the `MqttQueue`.
        #[schemars(schema_with = "topic")]
        pub topic: Option<String>,

        /// A CEL expression for the topic of each record, instead of `topic`.
        #[schemars(schema_with = "expression")]
        pub topic_from: Option<String>,

        /// A CEL expression for the record's key. Defaults to the MQTT topic.
        #[schemars(schema_with = "expression")]
        pub key: Option<String>,

        /// A CEL expression for the record's value. Defaults to the payload.
        #[schemars(schema_with = "expression")]
        pub value: Option<String>,

        /// A CEL expression for each header of the record besides `mqtt-id`, by its name. Defaults to the message's properties.
        #[schemars(schema_with = "expressions")]
        pub headers: Option<BTreeMap<String, String>>,

        /// `exactlyOnce` writes in transactions, for consumers with `read_committed`. It is the default.
        #[schemars(with = "Delivery")]
        pub delivery: Option<Delivery>,

        /// The topic in which the bridge notes how far it has written. Defaults to `mqtt-bridge-positions`.
        #[schemars(schema_with = "topic")]
        pub positions_topic: Option<String>,

        /// Properties of librdkafka, such as `compression.type`. Write `"true"` and `"false"` in quotes.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        #[schemars(schema_with = "options::producer_schema")]
        pub options: BTreeMap<String, Scalar>,
    }

    /// Topics of Kafka that a bridge reads.
    #[schemars(extend("x-kubernetes-validations" = cluster_rules(&SOURCE_RULES)))]
    #[serde(expecting = "keys such as `brokers` and `topics`")]
    pub struct KafkaSource {
        /// The way to them.
        #[serde(flatten)]
        pub cluster: KafkaCluster,

        /// The names of up to 32 topics.
        #[schemars(schema_with = "topics")]
        pub topics: Vec<String>,

        /// The consumer group. Defaults to `status.remoteId`.
        #[schemars(length(min = 1, max = 249))]
        pub group: Option<String>,

        /// Where a group without offsets begins. Defaults to `earliest`.
        #[schemars(with = "Start")]
        pub start: Option<Start>,

        /// Whether the MQTT topic is the record's key. Defaults to false: it is the name of the Kafka topic.
        #[file(default)]
        pub topic_from_key: Option<bool>,

        /// Is put in front of each MQTT topic, such as `commands/`.
        #[schemars(schema_with = "prefix")]
        #[file(default)]
        pub add_prefix: Option<String>,

        /// Whether the messages are retained. Defaults to false.
        #[file(default)]
        pub retain: Option<bool>,

        /// The most messages a second. Unset: no limit.
        #[schemars(range(min = 1, max = 1_000_000))]
        pub rate: Option<NonZeroU32>,

        /// Properties of librdkafka, such as `client.rack`. Write `"true"` and `"false"` in quotes.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        #[schemars(schema_with = "options::consumer_schema")]
        pub options: BTreeMap<String, Scalar>,
    }

    /// How a bridge connects to Kafka.
    pub struct KafkaCluster {
        /// The bootstrap servers, each as `HOST:PORT`.
        #[schemars(schema_with = "brokers")]
        pub brokers: Vec<String>,

        /// Whether the bridge uses TLS. Defaults to true if `caSecret` or `certificateSecret` is set. Without those, the mechanism `PLAIN`
        /// needs it written, since false sends the password unencrypted.
        pub tls: Option<bool>,

        /// For TLS.
        #[serde(flatten)]
        #[file(ca_file: Option<PathBuf>, cert_file: Option<PathBuf>, key_file: Option<PathBuf>)]
        pub tls_secrets: TlsSecrets,

        /// The login with a user and a password.
        pub sasl: Option<Sasl>,
    }

    /// A login at Kafka.
    #[serde(expecting = "the keys `mechanism`, `user` and `password`")]
    pub struct Sasl {
        /// The mechanism of SASL.
        #[schemars(extend("enum" = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]))]
        pub mechanism: String,

        /// The user name.
        #[schemars(length(min = 1, max = 1024))]
        pub user: String,

        /// Secret with the password, such as that of a `KafkaUser` of Strimzi. `key` defaults to `password`.
        #[file(password: Option<String>, password_file: Option<PathBuf>)]
        pub password_secret: SecretKey,
    }
}

/// How often a message may reach Kafka.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Delivery {
    /// Once, in a transaction with its position.
    ExactlyOnce,
    /// Again after a failure.
    AtLeastOnce,
}

/// Where a group without offsets begins.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Start {
    /// At the oldest record.
    Earliest,
    /// After the newest record.
    Latest,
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
