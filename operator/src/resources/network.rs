//! The NetworkPolicy of the brokers. Its rules and peers are Kubernetes' own, so only their schemas are written here.

use k8s_openapi::api::networking::v1::{NetworkPolicyEgressRule, NetworkPolicyIngressRule};
use kube::KubeSchema;
use mqtt_settings_macro::api_fields;
use schemars::{Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The most elements of each list in a rule, and the most rules.
const ITEMS_MAX: usize = 64;

/// The NetworkPolicy of the brokers' pods.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
pub(crate) struct NetworkPolicySettings {
    /// Create a NetworkPolicy. If false, it is deleted, and the other fields here and `listeners[].from` have no effect.
    #[serde(default = "super::yes")]
    pub enabled: bool,

    /// Further ingress rules, as in a NetworkPolicy.
    #[schemars(schema_with = "ingress_rules")]
    pub extra_ingress: Vec<NetworkPolicyIngressRule>,

    /// Egress rules, as in a NetworkPolicy. If this is set, even to an empty list, the policy allows brokers to reach DNS, each other
    /// and these destinations, and nothing else. Unset: it says nothing about egress.
    #[schemars(schema_with = "egress_rules")]
    pub extra_egress: Option<Vec<NetworkPolicyEgressRule>>,
}

impl Default for NetworkPolicySettings {
    fn default() -> Self {
        Self { enabled: true, extra_ingress: Vec::new(), extra_egress: None }
    }
}

/// The schema of `listeners[].from`. An empty list is refused: to Kubernetes it means everybody.
pub(super) fn sources(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "array", "minItems": 1, "maxItems": ITEMS_MAX, "items": peer() })
}

fn ingress_rules(_: &mut SchemaGenerator) -> Schema {
    rules("from", "Sources. Defaults to all.")
}

fn egress_rules(_: &mut SchemaGenerator) -> Schema {
    rules("to", "Destinations. Defaults to all.")
}

fn rules(direction: &str, description: &str) -> Schema {
    let port = json!({
        "type": "object",
        "properties": {
            "port": { "description": "Number or name of a port. Defaults to all.", "x-kubernetes-int-or-string": true },
            "endPort": { "description": "Last port of a range that begins at `port`.", "type": "integer", "format": "int32" },
            "protocol": { "description": "Defaults to `TCP`.", "type": "string", "enum": ["TCP", "UDP", "SCTP"] },
        },
    });
    let properties = json!({ direction: list(description, peer()), "ports": list("Ports. Defaults to all.", port) });
    json_schema!({ "type": "array", "maxItems": ITEMS_MAX, "items": { "type": "object", "properties": properties } })
}

fn peer() -> Value {
    let ip_block = json!({
        "description": "A network. It excludes the selectors.",
        "type": "object",
        "required": ["cidr"],
        "properties": {
            "cidr": { "description": "Such as `203.0.113.0/24`.", "type": "string" },
            "except": list("Networks inside it that are left out.", json!({ "type": "string" })),
        },
    });
    json!({
        "type": "object",
        "properties": {
            "ipBlock": ip_block,
            "namespaceSelector": selector("Namespaces; `{}` selects all. Defaults to that of the MqttBroker."),
            "podSelector": selector("Pods in those namespaces. Defaults to all."),
        },
    })
}

fn selector(description: &str) -> Value {
    let expression = json!({
        "type": "object",
        "required": ["key", "operator"],
        "properties": {
            "key": { "description": "Name of a label.", "type": "string" },
            "operator": { "description": "The comparison.", "type": "string", "enum": ["In", "NotIn", "Exists", "DoesNotExist"] },
            "values": list("Values for `In` and `NotIn`.", json!({ "type": "string" })),
        },
    });
    json!({
        "description": description,
        "type": "object",
        "properties": {
            "matchLabels": { "description": "Required labels.", "type": "object", "additionalProperties": { "type": "string" } },
            "matchExpressions": list("Further requirements.", expression),
        },
    })
}

fn list(description: &str, items: Value) -> Value {
    json!({ "description": description, "type": "array", "maxItems": ITEMS_MAX, "items": items })
}
