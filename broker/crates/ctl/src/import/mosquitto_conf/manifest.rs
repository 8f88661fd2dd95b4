//! Collects the resources of a translation as YAML.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};

use crate::import::resources::{Owner, quoted};

/// The most bytes of the name of a bridge, before its number.
const STEM_BYTES_MAX: usize = 40;

/// The resources so far.
pub(super) struct Manifest<'a> {
    owner: Owner<'a>,
    /// They come first, so that no resource waits for one.
    secrets: String,
    broker: String,
    bridges: String,
    bridge_names: BTreeSet<String>,
}

impl<'a> Manifest<'a> {
    pub(super) fn new(owner: Owner<'a>) -> Manifest<'a> {
        let (secrets, broker, bridges, bridge_names) = Default::default();
        Manifest { owner, secrets, broker, bridges, bridge_names }
    }

    pub(super) fn broker(&self) -> &'a str {
        self.owner.broker
    }

    /// A name that Kubernetes takes and that no other bridge has.
    pub(super) fn name_bridge(&mut self, wanted: &str) -> String {
        let words = wanted.split(|letter: char| !letter.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
        let mut stem = words.collect::<Vec<_>>().join("-").to_ascii_lowercase();
        stem.truncate(STEM_BYTES_MAX);
        let stem = if stem.is_empty() { "remote" } else { stem.trim_end_matches('-') };
        let (mut name, mut number) = (stem.to_owned(), 1);
        while !self.bridge_names.insert(name.clone()) {
            number += 1;
            name = format!("{stem}-{number}");
        }
        name
    }

    /// Adds an `MqttBroker` or an `MqttBridge`. Fields that are null are left out.
    pub(super) fn add(&mut self, kind: &str, name: &str, spec: &Value) {
        let document = self.document("mqttbroker.dev/v1alpha1", kind, name, &json!({ "spec": spec }));
        if kind == "MqttBroker" { &mut self.broker } else { &mut self.bridges }.push_str(&document);
    }

    /// Adds a Secret with these keys and texts.
    pub(super) fn add_secret(&mut self, name: &str, texts: &[(&str, &str)]) {
        let data: Map<String, Value> =
            texts.iter().map(|(key, text)| ((*key).to_owned(), json!(STANDARD.encode(text)))).collect();
        let kind = data.contains_key("tls.key").then_some("kubernetes.io/tls");
        let document = self.document("v1", "Secret", name, &json!({ "type": kind, "data": data }));
        self.secrets.push_str(&document);
    }

    pub(super) fn into_yaml(self) -> String {
        self.secrets + &self.broker + &self.bridges
    }

    fn document(&self, version: &str, kind: &str, name: &str, rest: &Value) -> String {
        let metadata = flow(&json!({ "name": name, "namespace": self.owner.namespace }));
        format!("---\napiVersion: {version}\nkind: {kind}\nmetadata: {metadata}\n{}", block(rest, ""))
    }
}

fn is_set(value: &Value) -> bool {
    value.as_object().map_or(!value.is_null(), |fields| fields.values().any(is_set))
}

fn fields(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten().filter(|(_, value)| is_set(value))
}

/// An object with a line for each field, and for each object in a list.
fn block(object: &Value, indent: &str) -> String {
    let is_nested = |value: &Value| value.is_object() || value.is_array();
    let field = |(key, value): (&String, &Value)| match value {
        Value::Object(_) if fields(value).any(|(_, inner)| is_nested(inner)) => {
            format!("{indent}{key}:\n{}", block(value, &format!("{indent}  ")))
        }
        Value::Array(items) if items.iter().any(is_nested) => {
            let items: String = items.iter().map(|item| format!("{indent}  - {}\n", flow(item))).collect();
            format!("{indent}{key}:\n{items}")
        }
        _ => format!("{indent}{key}: {}\n", flow(value)),
    };
    fields(object).map(field).collect()
}

fn flow(value: &Value) -> String {
    match value {
        Value::Object(_) => {
            let fields: Vec<String> = fields(value).map(|(key, value)| format!("{key}: {}", flow(value))).collect();
            format!("{{ {} }}", fields.join(", "))
        }
        Value::Array(items) => format!("[{}]", items.iter().map(flow).collect::<Vec<_>>().join(", ")),
        Value::String(text) => quoted(text),
        other => other.to_string(),
    }
}
