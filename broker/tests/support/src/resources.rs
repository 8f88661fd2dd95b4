//! The Kubernetes resources that `e2e/releases/record` has kept of each release.

use std::fs;

use serde::Deserialize as _;
use serde_json::{Value, json};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../operator/tests/api_server/resources");

/// The kept resources of a release, in the namespace `new`, after the upgrade steps that their owner has to take.
pub fn of_release(release: &str) -> Vec<Value> {
    let text = fs::read_to_string(format!("{FOLDER}/{release}.yaml"));
    let text = text.unwrap_or_else(|error| panic!("{error}: run e2e/releases/record {release}"));
    let mut resources: Vec<Value> =
        serde_yaml::Deserializer::from_str(&text).map(|resource| Value::deserialize(resource).unwrap()).collect();
    for resource in &mut resources {
        resource["metadata"]["namespace"] = json!("new");
        delete_removed_fields(&mut resource["spec"]);
    }
    resources
}

/// Deletes the fields of a `spec` that this release has removed without a replacement.
pub fn delete_removed_fields(spec: &mut Value) {
    for (section, field) in [
        ("/sessions", "dropForOtherReceivers"),
        ("/sessions", "forgottenAfterSeconds"),
        ("/queues", "dropFloorPercent"),
        ("/config/queues", "drop_floor_percent"),
    ] {
        if let Some(Value::Object(fields)) = spec.pointer_mut(section) {
            fields.remove(field);
        }
    }
}

/// Panics unless `kept` has every value of `given`. It may have further fields, such as defaults.
pub fn assert_is_kept(given: &Value, kept: &Value, path: &str) {
    match given {
        Value::Object(fields) => {
            fields.iter().for_each(|(name, field)| assert_is_kept(field, &kept[name], &format!("{path}.{name}")));
        }
        Value::Array(items) => {
            items.iter().enumerate().for_each(|(at, item)| assert_is_kept(item, &kept[at], &format!("{path}[{at}]")));
        }
        _ => assert_eq!(given, kept, "{path}"),
    }
}
