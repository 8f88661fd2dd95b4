//! `to.mqtt` and `from.mqtt` of an `MqttBridge`.

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::schema::{TlsSecrets, WITHOUT_TLS_SECRETS, prefix, rules};
use crate::resources::{SecretKey, queue::FILTERS_RULE};

/// Another MQTT broker to which a bridge publishes.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
#[schemars(extend("x-kubernetes-validations" = broker_rules()))]
#[serde(rename_all = "camelCase")]
pub(crate) struct MqttTarget {
    /// The way to it.
    #[serde(flatten)]
    pub broker: RemoteBroker,

    /// What becomes of the queue's messages.
    #[serde(flatten)]
    pub forwarding: Forwarding,

    /// The most messages that the other broker has not acknowledged yet, and never more than its Receive Maximum. Defaults to 256.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub in_flight: Option<i32>,

    /// A larger payload becomes a dead letter. A broker of 3.1.1 would close the connection for it. Unset: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 268_435_455))]
    pub payload_bytes_max: Option<i32>,

    /// The way back, on the same connection: what the bridge takes from the other broker. With 3.1.1, its filters must match no
    /// topic that the bridge sends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inbound: Option<Subscription>,
}

/// Another MQTT broker to which a bridge subscribes.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
#[schemars(extend("x-kubernetes-validations" = broker_rules()))]
pub(crate) struct MqttSource {
    /// The way to it.
    #[serde(flatten)]
    pub broker: RemoteBroker,

    /// What the bridge takes from it.
    #[serde(flatten)]
    pub subscription: Subscription,
}

/// How a bridge connects to another broker.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RemoteBroker {
    /// `mqtt://HOST:PORT`, or `mqtts://HOST:PORT` with TLS.
    #[schemars(length(min = 1, max = 512))]
    pub url: String,

    /// The user name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub user: Option<String>,

    /// Secret with the password. `key` defaults to `password`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_secret: Option<SecretKey>,

    /// For `mqtts://`.
    #[serde(flatten)]
    pub tls: TlsSecrets,

    /// The version of MQTT, with or without quotes. Defaults to `5.0`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "version")]
    pub version: Option<IntOrString>,

    /// The client id at the other broker. Defaults to `status.remoteId`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub client_id: Option<String>,
}

/// What a bridge takes from another broker.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
pub(crate) struct Subscription {
    /// Up to 16 topic filters at the other broker.
    #[schemars(schema_with = "filters")]
    pub filters: Vec<String>,

    /// What becomes of their messages.
    #[serde(flatten)]
    pub forwarding: Forwarding,
}

/// What becomes of messages on their way to a broker.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Forwarding {
    /// Is removed from the beginning of each topic that has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "prefix")]
    pub strip_prefix: Option<String>,

    /// Is put in front of each topic after that, such as `plant/`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "prefix")]
    pub add_prefix: Option<String>,

    /// The most messages a second. Unset: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_000_000))]
    pub rate: Option<i32>,

    /// Whether messages keep their RETAIN flag. Defaults to true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retain: Option<bool>,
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
