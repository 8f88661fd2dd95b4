//! Configuration keys, the admin API, the resources and the chart's values, from the OpenAPI document and from files that other tests keep current.

use serde_json::Value;

use super::{Interface, read};

pub(super) fn add(interface: &mut Interface) {
    for line in read("docs/src/reference/configuration.md").lines() {
        if let Some((key, _)) =
            line.strip_prefix("| `").or(line.strip_prefix("## `")).and_then(|key| key.split_once('`'))
        {
            interface.add(format!("key {}", key.trim_end_matches("[]")));
        }
    }
    add_admin_api(interface);
    for plural in ["mqttbrokers", "mqttusers", "mqttqueues", "mqttbackups", "mqttbackupschedules", "mqttbridges"] {
        let definition = yaml(&format!("crds/{plural}.yaml"));
        let kind = definition["spec"]["names"]["kind"].as_str().unwrap();
        for version in items(&definition["spec"]["versions"]).filter(|version| version["served"] == true) {
            let prefix = format!("resource {kind} {} ", version["name"].as_str().unwrap());
            add_fields(interface, &definition, &version["schema"]["openAPIV3Schema"], &prefix);
        }
    }
    let values = yaml("charts/mqtt-operator/values.schema.json");
    add_fields(interface, &values, &values, "value ");
}

fn add_admin_api(interface: &mut Interface) {
    let document = mqtt_admin_api::openapi::document();
    for (path, operations) in members(&document["paths"]) {
        for (method, operation) in members(operations) {
            let route = format!("route {} /api/v1{path}", method.to_uppercase());
            for parameter in items(&operation["parameters"]).filter(|parameter| parameter["in"] == "query") {
                interface.add(format!("{route} query {}", parameter["name"].as_str().unwrap()));
            }
            let answers = members(&operation["responses"]).filter(|(status, _)| *status != "default");
            let bodies = answers.map(|(status, answer)| (status.as_str(), answer));
            for (part, body) in bodies.chain(operation.get("requestBody").map(|body| ("body", body))) {
                interface.add(format!("{route} {part}"));
                let schema = &resolved(&document, body)["content"]["application/json"]["schema"];
                add_fields(interface, &document, schema, &format!("{route} {part} "));
            }
        }
    }
}

/// Adds an entry for each field below `schema`, and for each value of an enumeration. `path` ends with a space at the top.
fn add_fields(interface: &mut Interface, document: &Value, schema: &Value, path: &str) {
    let schema = resolved(document, schema);
    if schema["x-kubernetes-preserve-unknown-fields"] == true {
        interface.add(format!("{path}.*"));
    }
    for value in items(&schema["enum"]).filter(|value| !value.is_null()) {
        interface.add(format!("{path}={}", value.as_str().map_or_else(|| value.to_string(), str::to_owned)));
    }
    for choice in items(&schema["anyOf"]) {
        add_fields(interface, document, choice, path);
    }
    let separator = if path.ends_with(' ') { "" } else { "." };
    // A definition declares a removed field only to refuse it.
    let is_removed = |field: &Value| field["description"].as_str().is_some_and(|words| words.starts_with("Removed:"));
    let fields = members(&schema["properties"]).filter(|(_, field)| !is_removed(field));
    let fields = fields.map(|(name, field)| (format!("{path}{separator}{name}"), field));
    let elements = schema.get("items").map(|element| (format!("{path}[]"), element));
    for (path, field) in fields.chain(elements) {
        add_fields(interface, document, field, &path);
        interface.add(path);
    }
}

fn resolved<'d>(document: &'d Value, part: &'d Value) -> &'d Value {
    part["$ref"].as_str().map_or(part, |place| document.pointer(place.trim_start_matches('#')).unwrap())
}

fn members(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn yaml(path: &str) -> Value {
    serde_yaml::from_str(&read(path)).unwrap()
}
