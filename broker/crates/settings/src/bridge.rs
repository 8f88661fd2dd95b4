//! The configuration of `mqtt-bridge`, and the parts of an `MqttBridge` that become it. A key has the same name in both, except that each
//! `xSecret` is an `xFile`.
//!
//! In the file, a relative path begins at its folder. Files with credentials are read again at each connection, and a line break at their
//! end does not count. No section of the file has `Debug`, so that no password gets into a log.

pub mod exposure;
pub mod http;
pub mod kafka;
pub mod mqtt;
pub mod postgres;

mod pairs;
mod schema;

use std::path::PathBuf;

use mqtt_settings_macro::forms;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

pub use self::pairs::Pairs;
use crate::schema::rules;
use crate::secrets::{CertificateSecret, SecretKey};

#[forms(bridge)]
mod declaration {
    #[only(file)]
    pub use super::{http::file::*, kafka::file::*, mqtt::file::*, postgres::file::*};
    #[only(resource)]
    pub use super::{http::resource::*, kafka::resource::*, mqtt::resource::*, postgres::resource::*};

    /// The whole file.
    #[only(file)]
    #[serde(expecting = "the keys `broker`, `from` and `to`")]
    pub struct File {
        /// The bridge's name, without `/`, `+`, `#` and control characters. Its client ids are `bridge-NAME-INDEX` for each partition and
        /// `bridge-NAME-status`, and it publishes its status on `$bridges/NAME`. Brokers that fill one table from queues of the
        /// same name need bridges with different names. `--check` and `--dry-run` use `bridge-NAME-checkRANDOM`.
        /// Default: `QUEUE.GROUP`. An inbound bridge needs one.
        pub name: Option<String>,

        /// The broker that has the queue.
        pub broker: BridgeConnection,

        /// What the bridge reads.
        pub from: Origin,

        /// Where the bridge writes. An inbound bridge has none: it publishes to `broker`.
        pub to: Option<BridgeTarget>,

        /// An HTTP server for `/metrics` and `/healthz`.
        /// Default: none.
        pub metrics: Option<Metrics>,

        /// What becomes of the messages.
        #[serde(flatten)]
        pub handling: Handling,
    }

    /// What becomes of the messages, whatever the other side is.
    pub struct Handling {
        /// A CEL expression, such as `has(json.temp)`. Messages for which it is false are acknowledged and not written. Unset: all are written.
        #[serde(default, rename = "where", skip_serializing_if = "Option::is_none")]
        #[schemars(length(min = 1, max = 4096))]
        pub condition: Option<String>,

        /// A CEL expression that gives a list, such as `json.readings`. Each element becomes a row, a record or a line, and is the variable `item`. Unset: each message becomes one.
        #[schemars(schema_with = "schema::expression")]
        pub each: Option<String>,

        /// What the bridge does if PostgreSQL or Kafka has no position for a group that has committed before, as with a new table. `stop`
        /// waits for the position or a seek. `replay` writes the messages from where the group began, even if the target has them. Defaults to
        /// `stop`.
        #[schemars(with = "OnMissingPosition", extend("nullable" = true))]
        pub on_missing_position: Option<OnMissingPosition>,

        /// What becomes of a message that the target refuses with an unknown error, such as HTTP 500. `reject` makes it a dead letter if the
        /// target accepts a later one. With `wait`, it holds up its partition. Defaults to `reject`.
        #[schemars(with = "OnUnknownError", extend("nullable" = true))]
        pub on_unknown_error: Option<OnUnknownError>,

        /// Removed, and without an effect: delete it.
        #[only(resource)]
        pub on_equal_refusals: Option<String>,

        /// Whether an inbound message is confirmed and lost if the broker stores neither it nor its dead letter. Defaults to false: it
        /// waits at its source.
        pub discard_unstorable: Option<bool>,

        /// Whether NaN and the infinities stay what they are, instead of being read as null. Defaults to false.
        pub keep_nan: Option<bool>,
    }

    /// How a bridge connects to its broker.
    #[schemars(extend("x-kubernetes-validations" = rules([PASSWORD_RULE])))]
    #[serde(expecting = "keys such as `url`")]
    pub struct BridgeConnection {
        /// `mqtt://HOST:PORT` or `mqtts://HOST:PORT`, as for a certificate that does not name the Service. Defaults to the Service of a
        /// listener.
        ///
        /// In the file, it is required. Without a port it is 1883 or 8883. Several nodes of one cluster are a list.
        #[schemars(length(min = 1, max = 512), extend("x-kubernetes-validations" = rules([URL_RULE])))]
        #[file(#[serde(deserialize_with = "addresses")] url: String)]
        pub url: Option<String>,

        /// A user that the broker has already. It must be allowed to read the queue's filters, and to publish to the bridge's
        /// `status.statusTopic`, to `rejected` below that, and to the topics of inbound messages. The operator then makes no `MqttUser`.
        #[schemars(length(min = 1, max = 128))]
        pub user: Option<String>,

        /// Secret with the password of `user`. `key` defaults to `password`.
        #[file(password: Option<String>, password_file: Option<PathBuf>)]
        pub password_secret: Option<SecretKey>,

        /// Secret with the certificate authority of the broker (PEM). `key` defaults to `ca.crt`. Unset: without `url`, the `ca.crt` beside
        /// the listener's certificate; otherwise those that the system trusts.
        #[file(ca_file: Option<PathBuf>)]
        pub ca_secret: Option<SecretKey>,

        /// Secret with the bridge's certificate and private key, for a listener with `tls.clientCA`. The operator then makes no
        /// `MqttUser`.
        #[file(cert_file: Option<PathBuf>, key_file: Option<PathBuf>)]
        pub certificate_secret: Option<CertificateSecret>,
    }

    /// The section `from`. It has `queue` and `group`, or one of the other keys.
    #[only(file)]
    #[serde(expecting = "the keys `queue` and `group`, or `mqtt` or `kafka`")]
    pub struct Origin {
        /// The message queue. The bridge waits until it exists.
        pub queue: Option<String>,

        /// A group that the queue declares, and that only this bridge reads.
        pub group: Option<String>,

        /// Another broker.
        pub mqtt: Option<MqttSource>,

        /// Topics of Kafka.
        pub kafka: Option<KafkaSource>,
    }

    /// Where a bridge writes.
    #[schemars(extend("x-kubernetes-validations" = rules([TARGET_RULE])))]
    #[serde(expecting = "one of the keys `postgres`, `kafka`, `mqtt` and `http`")]
    pub struct BridgeTarget {
        /// A table of PostgreSQL.
        pub postgres: Option<PostgresTarget>,

        /// Another MQTT broker.
        pub mqtt: Option<MqttTarget>,

        /// An HTTP server.
        pub http: Option<HttpTarget>,

        /// A topic of Kafka.
        pub kafka: Option<KafkaTarget>,
    }

    /// The section `metrics`.
    #[only(file)]
    #[serde(expecting = "the key `listen`")]
    pub struct Metrics {
        /// `ADDRESS:PORT`, such as `0.0.0.0:9090` or `[::]:9090`. `/healthz` answers 200 while the process works, also while the broker
        /// or the target is away.
        pub listen: String,
    }
}

/// The key `onMissingPosition`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum OnMissingPosition {
    /// The partition waits for its position or a seek, unless it has a position under an earlier name.
    #[default]
    Stop,
    /// The target counts as empty, and gets the messages from where the group began.
    Replay,
}

/// The key `onUnknownError`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum OnUnknownError {
    /// The message becomes a dead letter if the target accepts a later one. In a group that discards, it waits.
    #[default]
    Reject,
    /// The message waits, and its partition with it.
    Wait,
}

const PASSWORD_RULE: (&str, &str) =
    ("has(self.user) || !has(self.passwordSecret)", "broker.passwordSecret needs broker.user: set it");
const URL_RULE: (&str, &str) = (
    "self.matches('^mqtts?://[^@/]+$')",
    "broker.url must be mqtt://HOST:PORT or mqtts://HOST:PORT, without credentials",
);
const TARGET_RULE: (&str, &str) = (
    "[has(self.postgres), has(self.mqtt), has(self.http), has(self.kafka)].exists_one(set, set)",
    "to needs exactly one of postgres, mqtt, http and kafka",
);

/// One address, or a list of them, which it joins with commas.
fn addresses<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "url: write mqtt://HOST:PORT, or a list of such addresses")]
    enum Addresses {
        One(String),
        Several(Vec<String>),
    }
    Ok(match Addresses::deserialize(deserializer)? {
        Addresses::One(address) => address,
        Addresses::Several(addresses) => addresses.join(","),
    })
}
