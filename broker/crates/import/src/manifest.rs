//! The result of a translation, in the terms of the resources. It is printed as such, or `folder` writes it as files.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};

use crate::flags::ImportTarget;

/// The most bytes of the name of a bridge, before its number.
const STEM_BYTES_MAX: usize = 40;

/// Fields whose content is the user's, so that nothing in it is renamed or removed.
pub(crate) const VERBATIM: [&str; 5] = ["headers", "fields", "claims", "clientAttrs", "passwordFile"];
/// Begins a file that the other broker did not have, since a key of a Secret should not be empty.
pub(crate) const NEW_FILE: &str = "# Made by mqtt-broker ctl import.\n";

/// The resources so far.
pub(crate) struct Manifest<'a> {
    target: &'a ImportTarget,
    /// The texts of each Secret, by their keys.
    pub secrets: BTreeMap<String, BTreeMap<String, String>>,
    /// The `spec` of the `MqttBroker`, with two fields that only a folder has: `host` and `path` of a listener.
    pub spec: Value,
    /// The name and the `spec` of each `MqttBridge`.
    pub bridges: Vec<(String, Value)>,
    bridge_names: BTreeSet<String>,
}

impl<'a> Manifest<'a> {
    pub(crate) fn new(target: &'a ImportTarget) -> Manifest<'a> {
        let (secrets, spec, bridges, bridge_names) = Default::default();
        Manifest { target, secrets, spec, bridges, bridge_names }
    }

    pub(crate) fn broker(&self) -> &'a str {
        &self.target.broker
    }

    /// A name that Kubernetes takes and that no other bridge has.
    pub(crate) fn name_bridge(&mut self, wanted: &str) -> String {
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

    /// Adds these keys and texts to a Secret.
    pub(crate) fn add_secret(&mut self, name: &str, texts: &[(&str, &str)]) {
        let texts = texts.iter().map(|(key, text)| ((*key).to_owned(), (*text).to_owned()));
        self.secrets.entry(name.to_owned()).or_default().extend(texts);
    }

    /// Adds a text to the Secret of a source, and returns the reference to it.
    pub(crate) fn add_credential(&mut self, source: &str, key: &str, text: &str) -> Value {
        let name = format!("{}-{source}", self.broker());
        self.add_secret(&name, &[(key, text)]);
        json!({ "secretName": name, "key": key })
    }

    /// The same for `auth.passwords` or `auth.acls`.
    pub(crate) fn add_auth_file(&mut self, key: &str, text: &str) -> Value {
        let name = format!("{}-imported-{key}", self.broker());
        self.add_secret(&name, &[(key, text)]);
        json!({ "secretName": name })
    }

    /// The Secrets come first, so that no resource waits for one.
    pub(crate) fn into_yaml(mut self) -> String {
        for listener in self.spec["listeners"].as_array_mut().into_iter().flatten() {
            (listener["host"], listener["path"]) = (Value::Null, Value::Null);
        }
        let mut resources = self.target.document("MqttBroker", self.broker(), json!({ "spec": self.spec }));
        for (name, spec) in &self.bridges {
            resources += &self.target.document("MqttBridge", name, json!({ "spec": spec }));
        }
        let secret = |(name, texts): (&String, &BTreeMap<String, String>)| {
            let data: Map<String, Value> =
                texts.iter().map(|(key, text)| (key.clone(), json!(STANDARD.encode(text)))).collect();
            let kind = data.contains_key("tls.key").then_some("kubernetes.io/tls");
            self.target.document("Secret", name, json!({ "type": kind, "data": data }))
        };
        // A source or a listener may have been left out after its Secret was added.
        let specs = json!([self.spec, self.bridges]).to_string();
        let used = self.secrets.iter().filter(|(name, _)| specs.contains(&format!("\"{name}\"")));
        used.map(secret).collect::<String>() + &resources
    }
}

/// The value without the fields that are null or empty objects.
pub(crate) fn pruned(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            let field = |(key, value): (&String, &Value)| {
                let value = if VERBATIM.contains(&key.as_str()) { value.clone() } else { pruned(value) };
                (!value.is_null()).then(|| (key.clone(), value))
            };
            let fields: Map<String, Value> = fields.iter().filter_map(field).collect();
            if fields.is_empty() { Value::Null } else { Value::Object(fields) }
        }
        Value::Array(items) => items.iter().map(pruned).collect(),
        other => other.clone(),
    }
}
