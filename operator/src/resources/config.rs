//! `spec.config`: the keys that it may not have, and those that it may have in two places.

use std::collections::BTreeMap;

use schemars::{Schema, SchemaGenerator, json_schema};
use serde_json::{Map, Value, json};

use super::MqttBrokerSpec;

/// Sections of the broker's configuration file that only the operator sets.
pub(crate) const RESERVED_CONFIG_KEYS: [&str; 10] =
    ["node", "data_dir", "storage", "listeners", "auth", "admin", "cluster", "replication", "limits", "queues"];

/// A key that `spec.config` may have at its top or in a section. Brokers read it only in the section.
pub(crate) struct MovedKey {
    /// Its section, in the file and in the resource.
    pub section: &'static str,
    pub key: &'static str,
    /// Its field in that section of the resource.
    field: &'static str,
    schema_type: &'static str,
}

pub(crate) const MOVED_KEYS: [MovedKey; 3] = [
    MovedKey { section: "limits", key: "tcp_keepalive_seconds", field: "tcpKeepaliveSeconds", schema_type: "integer" },
    MovedKey {
        section: "limits",
        key: "wait_for_slow_subscribers",
        field: "waitForSlowSubscribers",
        schema_type: "boolean",
    },
    MovedKey {
        section: "queues",
        key: "consumer_stall_seconds",
        field: "consumerStallSeconds",
        schema_type: "integer",
    },
];

impl MovedKey {
    pub(crate) fn in_section(section: &str) -> impl Iterator<Item = &'static Self> {
        MOVED_KEYS.iter().filter(move |moved| moved.section == section)
    }

    /// The path and the value of each place where a resource sets it, beginning with its field.
    pub(crate) fn settings(&self, spec: &MqttBrokerSpec) -> Vec<(String, Value)> {
        let Self { section, key, field, .. } = self;
        let fields = json!({ "limits": spec.limits, "queues": spec.queues });
        let places = [
            (format!("spec.{section}.{field}"), fields[section].get(field)),
            (format!("spec.config.{section}.{key}"), spec.config.get(*section).and_then(|keys| keys.get(key))),
            (format!("spec.config.{key}"), spec.config.get(*key)),
        ];
        places
            .into_iter()
            .filter_map(|(path, value)| Some((path, value.filter(|value| !value.is_null())?.clone())))
            .collect()
    }
}

/// Moves such keys from the top of a configuration file to where brokers read them.
pub(crate) fn move_into_sections(file: &mut BTreeMap<String, Value>) {
    for MovedKey { section, key, .. } in MOVED_KEYS {
        if let Some(value) = file.remove(key).filter(|value| !value.is_null())
            && let Value::Object(keys) = file.entry(section.to_owned()).or_insert_with(|| json!({}))
        {
            keys.insert(key.to_owned(), value);
        }
    }
}

/// The schema declares the reserved keys so that a CEL rule can refuse them. CEL sees no undeclared key, so only the operator refuses
/// one that stands beside a moved key.
pub(super) fn schema(_: &mut SchemaGenerator) -> Schema {
    let object = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
    let (mut reserved, mut rules) = (Map::new(), Vec::new());
    for section in RESERVED_CONFIG_KEYS {
        let mut schema = match section {
            "data_dir" => json!({ "type": "string" }),
            "listeners" => json!({ "type": "array", "items": object }),
            _ => object.clone(),
        };
        let mut rule = format!("!has(self.{section})");
        for MovedKey { key, schema_type, .. } in MovedKey::in_section(section) {
            schema["properties"][key] = json!({ "type": schema_type });
            rule = format!("({rule} || has(self.{section}.{key}))");
        }
        reserved.insert(section.to_owned(), schema);
        rules.push(rule);
    }
    json_schema!({
        "type": "object",
        "x-kubernetes-preserve-unknown-fields": true,
        "properties": reserved,
        "x-kubernetes-validations": [{
            "rule": rules.join(" && "),
            "message": format!(
                "config can't set {}: the operator does, use the fields of spec", RESERVED_CONFIG_KEYS.join(", ")
            ),
        }],
    })
}
