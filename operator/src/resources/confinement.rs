//! The namespaces whose resources are confined to prefixes. Deliberately absent: what follows from that (`confinement`).

use kube::KubeSchema;
use mqtt_settings_macro::api_fields;
use schemars::{Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

/// A namespace whose users, queues and bridges stay within prefixes.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct ConfinedNamespace {
    /// Name of the namespace. Its queues, client ids, user names and groups begin with this name and a dot.
    #[schemars(length(min = 1, max = 63))]
    pub name: String,

    /// Up to 8 prefixes of the topics that it may use, such as `shop/`. Each ends with `/`, and has no wildcard, no space and no `$` in
    /// front.
    #[schemars(schema_with = "topic_prefixes")]
    #[required]
    pub topic_prefixes: Vec<String>,

    /// Up to 8 further prefixes of its client ids, user names and groups, such as `till-`. Each ends with `-`, `_` or `.`. Every user
    /// with such a name is confined, also one with a certificate or a token.
    #[schemars(schema_with = "name_prefixes")]
    pub name_prefixes: Vec<String>,

    /// Most bytes of its sessions' queues, message queues and retained messages together, counting one copy: a number, or a quantity
    /// such as `1Gi`. At the limit nothing is dropped: a publisher of MQTT 5.0 gets 0x97, and one of 3.1.1 waits. Unset: the disk is the limit.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "super::size::read")]
    #[schemars(schema_with = "super::size::positive")]
    pub stored_bytes_max: Option<i64>,
}

fn topic_prefixes(_: &mut SchemaGenerator) -> Schema {
    let prefix = json_schema!({ "type": "string", "maxLength": 128, "pattern": "^[^$+# ][^+# ]*/$" });
    json_schema!({ "type": "array", "minItems": 1, "maxItems": 8, "items": prefix })
}

fn name_prefixes(_: &mut SchemaGenerator) -> Schema {
    let prefix = json_schema!({ "type": "string", "maxLength": 48, "pattern": "^[A-Za-z0-9._-]+[._-]$" });
    json_schema!({ "type": "array", "maxItems": 8, "items": prefix })
}
