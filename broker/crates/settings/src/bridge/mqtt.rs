//! `to.mqtt` and `from.mqtt`. `docs/src/bridges-mqtt.md` explains their keys.

use std::num::{NonZeroU16, NonZeroU32};
use std::path::PathBuf;

use mqtt_settings_macro::forms;
use schemars::{Schema, SchemaGenerator, json_schema};
use serde_json::Value;

use super::schema::{WITHOUT_TLS_SECRETS, prefix};
use crate::schema::{FILTERS_RULE, rules};
use crate::secrets::{SecretKey, TlsSecrets};

#[forms(bridge)]
mod declaration {
    /// Another MQTT broker to which a bridge publishes.
    #[schemars(extend("x-kubernetes-validations" = broker_rules()))]
    #[serde(expecting = "keys such as `url`")]
    pub struct MqttTarget {
        /// The way to it.
        #[serde(flatten)]
        pub broker: RemoteBroker,

        /// What becomes of the queue's messages.
        #[serde(flatten)]
        pub forwarding: Forwarding,

        /// The most messages that the other broker has not acknowledged yet, and never more than its Receive Maximum. Defaults to 256.
        #[schemars(range(min = 1, max = 65535))]
        pub in_flight: Option<NonZeroU16>,

        /// A larger payload becomes a dead letter. A broker of 3.1.1 would close the connection for it. Unset: no limit.
        #[schemars(range(min = 1, max = 268_435_455))]
        pub payload_bytes_max: Option<usize>,

        /// The way back, on the same connection: what the bridge takes from the other broker. With 3.1.1, its filters must match no
        /// topic that the bridge sends.
        pub inbound: Option<Subscription>,

        /// The key of `from.mqtt`.
        #[only(file)]
        pub filters: Option<Vec<String>>,
    }

    /// The bridge reads the keys of both directions in each, so that it can say where a misplaced one belongs.
    #[only(file)]
    pub type MqttSource = MqttTarget;

    /// Another MQTT broker to which a bridge subscribes.
    #[only(resource)]
    #[schemars(extend("x-kubernetes-validations" = broker_rules()))]
    pub struct MqttSource {
        /// The way to it.
        #[serde(flatten)]
        pub broker: RemoteBroker,

        /// What the bridge takes from it.
        #[serde(flatten)]
        pub subscription: Subscription,
    }

    /// How a bridge connects to another broker.
    pub struct RemoteBroker {
        /// `mqtt://HOST:PORT`, or `mqtts://HOST:PORT` with TLS.
        #[schemars(length(min = 1, max = 512))]
        pub url: String,

        /// The user name.
        #[schemars(length(min = 1, max = 1024))]
        pub user: Option<String>,

        /// Secret with the password. `key` defaults to `password`.
        #[file(password: Option<String>, password_file: Option<PathBuf>)]
        pub password_secret: Option<SecretKey>,

        /// For `mqtts://`.
        #[serde(flatten)]
        #[file(ca_file: Option<PathBuf>, cert_file: Option<PathBuf>, key_file: Option<PathBuf>)]
        pub tls: TlsSecrets,

        /// The version of MQTT, with or without quotes. Defaults to `5.0`.
        #[schemars(schema_with = "version")]
        #[file(version: Option<String>)]
        pub version: Option<Value>,

        /// The client id at the other broker. Defaults to `status.remoteId`.
        #[schemars(length(min = 1, max = 256))]
        pub client_id: Option<String>,
    }

    /// What a bridge takes from another broker.
    #[serde(expecting = "keys such as `filters`")]
    pub struct Subscription {
        /// Up to 16 topic filters at the other broker.
        #[schemars(schema_with = "filters")]
        pub filters: Vec<String>,

        /// What becomes of their messages.
        #[serde(flatten)]
        pub forwarding: Forwarding,
    }

    /// What becomes of messages on their way to a broker.
    pub struct Forwarding {
        /// Is removed from the beginning of each topic that has it.
        #[schemars(schema_with = "prefix")]
        pub strip_prefix: Option<String>,

        /// Is put in front of each topic after that, such as `plant/`.
        #[schemars(schema_with = "prefix")]
        pub add_prefix: Option<String>,

        /// The most messages a second. Unset: no limit.
        #[schemars(range(min = 1, max = 1_000_000))]
        pub rate: Option<NonZeroU32>,

        /// Whether messages keep their RETAIN flag. Defaults to true.
        pub retain: Option<bool>,
    }
}

fn broker_rules() -> Value {
    let uses_tls = format!("self.url.startsWith('mqtts:') || {WITHOUT_TLS_SECRETS}");
    rules([
        (
            "self.url.matches('^mqtts?://[^@/? ]+/?$')",
            "url must be mqtt://HOST:PORT or mqtts://HOST:PORT, without credentials: use user and passwordSecret",
        ),
        (uses_tls.as_str(), "caSecret and certificateSecret need TLS: write mqtts:// in url"),
        ("has(self.user) || !has(self.passwordSecret)", "passwordSecret needs user: set it"),
    ])
}

/// YAML's `5.0` without quotes arrives as the number 5.
fn version(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "x-kubernetes-int-or-string": true, "maxLength": 8,
        "x-kubernetes-validations": rules([("string(self) in ['5', '5.0', '3.1.1']", "version must be 5.0 or 3.1.1")]),
    })
}

/// Unlike those of a queue, they may be shared subscriptions.
fn filters(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array", "minItems": 1, "maxItems": 16,
        "items": { "type": "string", "minLength": 1, "maxLength": 512 },
        "x-kubernetes-validations": rules([FILTERS_RULE]),
    })
}
