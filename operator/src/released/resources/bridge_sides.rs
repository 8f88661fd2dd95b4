//! The released sources and targets of an `MqttBridge`. They have no public path, but programs reach their fields.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde::{Deserialize, Serialize};

use super::SecretKey;

/// The Secrets for TLS with a server.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct TlsSecrets {
    /// Secret with the certificate authority of the server (PEM). `key` defaults to `ca.crt`. Unset: those that the system trusts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_secret: Option<SecretKey>,

    /// Secret with the bridge's certificate and private key (PEM), for mutual TLS. An authority in this Secret is not trusted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_secret: Option<CertificateSecret>,
}

/// A Secret with a certificate and its private key.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct CertificateSecret {
    /// Name of the Secret.
    pub name: String,
    /// Where it has the certificate. Defaults to `tls.crt`; Strimzi uses `user.crt`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// Where it has the private key. Defaults to `tls.key`; Strimzi uses `user.key`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

/// A table of PostgreSQL.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct PostgresTarget {
    /// `postgres://USER@HOST:PORT/DATABASE?sslmode=…`, without a password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,

    /// Secret with the whole URL, such as `CLUSTER-app` of CloudNativePG. `key` defaults to `uri`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url_secret: Option<SecretKey>,

    /// Secret with the password, which replaces that of the URL. `key` defaults to `password`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_secret: Option<SecretKey>,

    /// Secret with the certificate authority of the database (PEM). `key` defaults to `ca.crt`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_secret: Option<SecretKey>,

    /// `TABLE` or `SCHEMA.TABLE`, as in SQL. Without `columns`, the bridge creates it if it is missing. Defaults to the name of the
    /// `MqttQueue`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub table: Option<String>,

    /// A CEL expression for each column, by the column's name. The other columns get their defaults. Unset: the columns of the table that
    /// the bridge creates, which takes any message.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub columns: BTreeMap<String, String>,

    /// What becomes of a row that violates a unique constraint: `reject` makes its message a dead letter, `ignore` leaves the row out, and
    /// `update` replaces the row that the table has. Defaults to `reject`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_conflict: Option<String>,

    /// With `update`: the columns of the constraint. Defaults to the primary key, or the only unique constraint, among `columns`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conflict_key: Vec<String>,

    /// With `update`: a row replaces only one whose value in this column is not greater. Unset: the row that is written last stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latest_by: Option<String>,
}

/// Another MQTT broker to which a bridge publishes.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MqttTarget {
    /// The way to it.
    #[serde(flatten)]
    pub broker: RemoteBroker,

    /// What becomes of the queue's messages.
    #[serde(flatten)]
    pub forwarding: Forwarding,

    /// The most messages that the other broker has not acknowledged yet, and never more than its Receive Maximum. Defaults to 256.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub in_flight: Option<i32>,

    /// A larger payload becomes a dead letter. A broker of 3.1.1 would close the connection for it. Unset: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payload_bytes_max: Option<i32>,

    /// The way back, on the same connection: what the bridge takes from the other broker. With 3.1.1, its filters must match no
    /// topic that the bridge sends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inbound: Option<Subscription>,
}

/// Another MQTT broker to which a bridge subscribes.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct MqttSource {
    /// The way to it.
    #[serde(flatten)]
    pub broker: RemoteBroker,

    /// What the bridge takes from it.
    #[serde(flatten)]
    pub subscription: Subscription,
}

/// How a bridge connects to another broker.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct RemoteBroker {
    /// `mqtt://HOST:PORT`, or `mqtts://HOST:PORT` with TLS.
    pub url: String,

    /// The user name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,

    /// Secret with the password. `key` defaults to `password`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_secret: Option<SecretKey>,

    /// For `mqtts://`.
    #[serde(flatten)]
    pub tls: TlsSecrets,

    /// The version of MQTT, with or without quotes. Defaults to `5.0`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<IntOrString>,

    /// The client id at the other broker. Defaults to `status.remoteId`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_id: Option<String>,
}

/// What a bridge takes from another broker.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct Subscription {
    /// Up to 16 topic filters at the other broker.
    pub filters: Vec<String>,

    /// What becomes of their messages.
    #[serde(flatten)]
    pub forwarding: Forwarding,
}

/// What becomes of messages on their way to a broker.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Forwarding {
    /// Is removed from the beginning of each topic that has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strip_prefix: Option<String>,

    /// Is put in front of each topic after that, such as `plant/`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub add_prefix: Option<String>,

    /// The most messages a second. Unset: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<i32>,

    /// Whether messages keep their RETAIN flag. Defaults to true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retain: Option<bool>,
}

/// An HTTP server.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct HttpTarget {
    /// `http://…` or `https://…`, without credentials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,

    /// Secret with the whole URL, for one that has a token in it. `key` defaults to `url`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url_secret: Option<SecretKey>,

    /// A request for each message, or one for a batch: with a line of JSON for each message, or in the line protocol of InfluxDB. Defaults
    /// to `single`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<String>,

    /// Defaults to `POST`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,

    /// The user name, for Basic authentication.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,

    /// Secret with the password of `user`. `key` defaults to `password`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_secret: Option<SecretKey>,

    /// A fixed text for each header, by the header's name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,

    /// A Secret's `name` and `key` for each header, such as `Authorization`. It has the whole value, such as `Bearer TOKEN`. `key`
    /// defaults to `token`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub header_secrets: BTreeMap<String, SecretKey>,

    /// For `https://`.
    #[serde(flatten)]
    pub tls: TlsSecrets,

    /// How long a request may take. Defaults to 30.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout_seconds: Option<i32>,

    /// The most messages in a request of `jsonLines` or `lineProtocol`. Defaults to 1000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch_size: Option<i32>,

    /// For `single`: a CEL expression whose value is appended to the path of the URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,

    /// For `single`: a CEL expression for each parameter of the query, by its name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub query: BTreeMap<String, String>,

    /// For `single`: a CEL expression for each further header, by its name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub message_headers: BTreeMap<String, String>,

    /// For `single` and `jsonLines`: a CEL expression for the body or the line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,

    /// For `lineProtocol`: a CEL expression for the measurement. A fixed name needs quotes of its own: `"'readings'"`. Defaults to the name
    /// of the `MqttQueue`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub measurement: Option<String>,

    /// For `lineProtocol`: a CEL expression for each tag, by its name. Defaults to the tag `topic`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tags: Option<BTreeMap<String, String>>,

    /// For `lineProtocol`: a CEL expression for each field, by its name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub fields: BTreeMap<String, String>,

    /// For `lineProtocol`: a CEL expression for the time of the point.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
}

/// A topic of Kafka to which a bridge writes.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct KafkaTarget {
    /// The way to it.
    #[serde(flatten)]
    pub cluster: KafkaCluster,

    /// The name of the topic. Defaults to the name of the `MqttQueue`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,

    /// A CEL expression for the topic of each record, instead of `topic`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic_from: Option<String>,

    /// A CEL expression for the record's key. Defaults to the MQTT topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,

    /// A CEL expression for the record's value. Defaults to the payload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,

    /// A CEL expression for each header of the record besides `mqtt-id`, by its name. Defaults to the message's properties.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub headers: Option<BTreeMap<String, String>>,

    /// `exactlyOnce` writes in transactions, for consumers with `read_committed`. It is the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivery: Option<String>,

    /// The topic in which the bridge notes how far it has written. Defaults to `mqtt-bridge-positions`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub positions_topic: Option<String>,

    /// Properties of librdkafka, such as `compression.type`. Write `"true"` and `"false"` in quotes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub options: BTreeMap<String, IntOrString>,
}

/// Topics of Kafka that a bridge reads.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct KafkaSource {
    /// The way to them.
    #[serde(flatten)]
    pub cluster: KafkaCluster,

    /// The names of up to 32 topics.
    pub topics: Vec<String>,

    /// The consumer group. Defaults to `status.remoteId`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,

    /// Where a group without offsets begins. Defaults to `earliest`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start: Option<String>,

    /// Whether the MQTT topic is the record's key. Defaults to false: it is the name of the Kafka topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic_from_key: Option<bool>,

    /// Is put in front of each MQTT topic, such as `commands/`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub add_prefix: Option<String>,

    /// Whether the messages are retained. Defaults to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retain: Option<bool>,

    /// The most messages a second. Unset: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<i32>,

    /// Properties of librdkafka, such as `client.rack`. Write `"true"` and `"false"` in quotes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub options: BTreeMap<String, IntOrString>,
}

/// How a bridge connects to Kafka.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct KafkaCluster {
    /// The bootstrap servers, each as `HOST:PORT`.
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
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Sasl {
    /// The mechanism of SASL.
    pub mechanism: String,

    /// The user name.
    pub user: String,

    /// Secret with the password, such as that of a `KafkaUser` of Strimzi. `key` defaults to `password`.
    pub password_secret: SecretKey,
}

released!(
    TlsSecrets,
    CertificateSecret,
    PostgresTarget,
    MqttTarget,
    MqttSource,
    RemoteBroker,
    Subscription,
    Forwarding,
    HttpTarget,
    KafkaTarget,
    KafkaSource,
    KafkaCluster,
    Sasl
);
