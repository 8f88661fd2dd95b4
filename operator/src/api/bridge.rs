//! The `MqttBridge` resource: writes the messages of a queue to another system. Its fields are those of the configuration of
//! `mqtt-bridge`, with Secrets in place of files. Deliberately absent: what becomes of it (`bridges`).

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use schemars::{Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use super::{
    BrokerRef, Resources, SecretKey,
    status::{conditions, time},
};

/// A bridge from an MQTT broker to another system.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "mqttbroker.dev",
    version = "v1alpha1",
    kind = "MqttBridge",
    plural = "mqttbridges",
    category = "mqtt",
    namespaced,
    doc = "A bridge from an MQTT broker to another system",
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
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(
        name = "Message",
        type_ = "string",
        priority = 1,
        json_path = ".status.conditions[?(@.type==\"Ready\")].message"
    )
)]
#[serde(rename_all = "camelCase")]
pub struct MqttBridgeSpec {
    /// The broker whose messages the bridge reads.
    pub broker_ref: BrokerRef,

    /// How the bridge connects to that broker. Unset: the operator chooses a listener and makes a user.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub broker: BridgeConnection,

    /// What the bridge reads: `filters`, or `queue` and `group`.
    pub from: BridgeSource,

    /// A CEL expression, such as `has(json.temp)`. Messages for which it is false are acknowledged and not written. Unset: all are written.
    #[serde(default, rename = "where", skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 4096))]
    pub condition: Option<String>,

    /// Where the bridge writes.
    pub to: BridgeTarget,

    /// CPU and memory of the bridge. Unless they are set here, it requests 50m CPU and 48Mi, and is limited to 128Mi of memory.
    #[serde(default, skip_serializing_if = "Resources::is_empty")]
    pub resources: Resources,
}

/// How a bridge connects to its broker.
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
#[x_kube(
    validation = Rule::new("has(self.user) || !has(self.passwordSecret)").message("broker.passwordSecret needs broker.user: set it")
)]
#[serde(rename_all = "camelCase")]
pub struct BridgeConnection {
    /// `mqtt://HOST:PORT` or `mqtts://HOST:PORT`, as for a certificate that does not name the Service. Defaults to the Service of a
    /// listener.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    #[x_kube(
        validation = Rule::new("self.matches('^mqtts?://[^@/]+$')")
            .message("broker.url must be mqtt://HOST:PORT or mqtts://HOST:PORT, without credentials")
    )]
    pub url: Option<String>,

    /// A user that the broker has already. It must be allowed to read the queue's filters and to publish to the bridge's `status.statusTopic`.
    /// The operator then makes no `MqttUser`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 128))]
    pub user: Option<String>,

    /// Secret with the password of `user`. `key` defaults to `password`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_secret: Option<SecretKey>,

    /// Secret with the certificate authority of the broker (PEM). `key` defaults to `ca.crt`. Unset: without `url`, the `ca.crt` beside
    /// the listener's certificate; otherwise those that the system trusts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_secret: Option<SecretKey>,

    /// Secret of type `kubernetes.io/tls` with the bridge's certificate, for a listener with `tls.clientCA`. The operator then makes no
    /// `MqttUser`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_secret: Option<super::NameRef>,
}

/// What a bridge reads.
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
#[x_kube(
    validation = Rule::new("(has(self.filters) && size(self.filters) > 0) != has(self.queue)")
        .message("from needs either filters or queue: set one of them"),
    validation = Rule::new("has(self.queue) == has(self.group)").message("from.queue and from.group belong together: set both or neither"),
    validation = Rule::new(
        "has(self.queue) == has(oldSelf.queue) && (!has(self.queue) || self.queue == oldSelf.queue && self.group == oldSelf.group)"
    )
    .message("from.queue and from.group can't change, come or go: make a new MqttBridge")
)]
pub struct BridgeSource {
    /// Up to 16 topic filters. The operator makes an `MqttQueue` for them that is called like the bridge, and one for its dead letters,
    /// `NAME-dead`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "super::queue::filters")]
    pub filters: Vec<String>,

    /// Name of an `MqttQueue` in the same namespace and of the same broker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub queue: Option<String>,

    /// A group of that queue, which only this bridge reads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub group: Option<String>,
}

/// Where a bridge writes.
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
#[x_kube(validation = Rule::new("has(self.postgres)").message("to names no target: set to.postgres"))]
pub struct BridgeTarget {
    /// A table of PostgreSQL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub postgres: Option<PostgresTarget>,
}

/// A table of PostgreSQL.
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
#[x_kube(
    validation = Rule::new("has(self.url) != has(self.urlSecret)").message("to.postgres needs either url or urlSecret: set one of them")
)]
#[serde(rename_all = "camelCase")]
pub struct PostgresTarget {
    /// `postgres://USER@HOST:PORT/DATABASE?sslmode=…`, without a password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 2048))]
    #[x_kube(
        validation = Rule::new("self.matches('^postgres(ql)?://')").message("to.postgres.url must begin with postgres://"),
        validation = Rule::new("!self.matches('://[^/@]*:.*@|[?&]password=')")
            .message("to.postgres.url must have no password: use passwordSecret or urlSecret")
    )]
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
    #[schemars(length(min = 1, max = 256))]
    pub table: Option<String>,

    /// A CEL expression for each column, by the column's name. The other columns get their defaults. Unset: the columns of the table that
    /// the bridge creates, which takes any message.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "columns")]
    pub columns: BTreeMap<String, String>,
}

/// Observed state of a bridge.
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MqttBridgeStatus {
    /// The condition `Ready`: the queue stores every matching message, and the bridge reads it and reaches its target.
    #[serde(default)]
    #[schemars(schema_with = "conditions")]
    pub conditions: Vec<Condition>,

    /// Generation of the resource that this status describes; -1 until an operator has seen it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,

    /// Where the bridge reports its state: `$bridges/NAME`, or `$bridges/NAMESPACE.NAME` outside of the broker's namespace. Its last level
    /// is the bridge's name in the admin API and in metrics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status_topic: Option<String>,

    /// Where the bridge writes, in its own words and without credentials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,

    /// Messages that are not written yet. It is unset while unknown, and about ten seconds old at most.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backlog: Option<i64>,

    /// When the oldest of them was stored. Unset also where there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "time")]
    pub oldest_message_time: Option<Time>,

    /// The bridge's last error, which may have passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,

    /// When that occurred.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "time")]
    pub last_error_time: Option<Time>,

    /// Figures as `kubectl get` shows them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub columns: Option<BridgeColumns>,
}

/// Figures as text: an empty cell could be taken for zero.
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub struct BridgeColumns {
    /// The target, or `unknown`.
    pub target: String,
    /// A number, or `unknown`.
    pub backlog: String,
}

fn columns(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "maxProperties": 200,
        "additionalProperties": { "type": "string", "minLength": 1, "maxLength": 4096 },
    })
}

#[cfg(test)]
mod tests {
    use kube::{CustomResourceExt, core::cel::Validator};
    use serde_json::{Value, json};

    use super::*;

    /// What the API server's rules say of a bridge with this name, whose spec differs from a plain one by these keys.
    fn refusal(name: &str, keys: &str, before: Option<&str>) -> String {
        let resource = |keys: &str| {
            let mut spec = json!({"brokerRef": {"name": "mqtt"}, "from": {"filters": ["a"]}});
            spec["to"] = json!({"postgres": {"urlSecret": {"name": "db"}}});
            spec.as_object_mut().unwrap().extend(serde_yaml::from_str::<serde_json::Map<String, Value>>(keys).unwrap());
            json!(MqttBridge::new(name, serde_json::from_value(spec).unwrap()))
        };
        let schema = &json!(MqttBridge::crd())["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        let verdict = Validator::new().validate(schema, &resource(keys), before.map(resource).as_ref());
        verdict.err().map(|errors| format!("{errors:?}")).unwrap_or_default()
    }

    #[test]
    fn each_rule_names_its_field() {
        let (plain, of_queue) = (Some("{}"), "{from: {queue: q, group: g}}");
        let rows = [
            ("{from: {filters: [b, c/#]}, where: has(json.a)}", plain, ""),
            (of_queue, Some(of_queue), ""),
            ("{broker: {url: 'mqtts://[::1]:8883', user: u, passwordSecret: {name: s}}}", None, ""),
            ("{to: {postgres: {url: 'postgresql://app@db:5432/plant?sslmode=require'}}}", None, ""),
            ("{brokerRef: {name: other}}", plain, "brokerRef can"),
            ("{broker: {passwordSecret: {name: s}}}", None, "needs broker.user"),
            ("{broker: {url: 'mqtt://u:p@host'}}", None, "broker.url must"),
            ("{from: {}}", None, "either filters or queue"),
            ("{from: {filters: [a], queue: q, group: g}}", None, "either filters or queue"),
            ("{from: {filters: [a+]}}", None, "no topic filter"),
            ("{from: {queue: q}}", None, "belong together"),
            (of_queue, plain, "change, come or go"),
            ("{from: {queue: q, group: other}}", Some(of_queue), "change, come or go"),
            ("{to: {}}", None, "names no target"),
            ("{to: {postgres: {}}}", None, "either url or urlSecret"),
            ("{to: {postgres: {url: 'host=db password=p'}}}", None, "must begin with"),
            ("{to: {postgres: {url: 'postgres://app:p/w@db/plant'}}}", None, "no password"),
            ("{to: {postgres: {url: 'postgres://db/plant?user=a&password=p'}}}", None, "no password"),
        ];
        for (keys, before, words) in rows {
            let said = refusal("readings", keys, before);
            assert!(said.contains(words) && said.is_empty() == words.is_empty(), "{keys}: {said}");
        }
        for name in ["team.readings", &"a".repeat(51)] {
            assert!(refusal(name, "{}", None).contains("metadata.name must"), "{name}");
        }
    }
}
