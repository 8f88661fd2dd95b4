//! The resources that an import prints.

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use mqtt_model::protocol::is_control_character;
use serde_json::{Value, json};

use super::manifest::pruned;
use super::rules::Rights;
use super::yaml;
use crate::flags::ImportTarget;

/// The most bytes of a user name in the name of its resource.
const STEM_BYTES_MAX: usize = 48;

impl ImportTarget {
    /// A document of YAML with a resource that has these fields, without those that are null.
    pub(crate) fn document(&self, kind: &str, name: &str, mut fields: Value) -> String {
        fields["apiVersion"] = json!(if kind == "Secret" { "v1" } else { "mqttbroker.dev/v1alpha1" });
        fields["kind"] = json!(kind);
        fields["metadata"] = json!({ "name": name, "namespace": self.namespace });
        format!("---\n{}", yaml::write(&pruned(&fields)))
    }
}

/// Two documents: the Secret with the hash, and the `MqttUser`.
pub(crate) fn of_user(user: &str, hash: &str, rights: &Rights, target: &ImportTarget) -> String {
    let name = resource_name(user);
    let secret = format!("{name}-password-hash");
    let allow = Vec::from_iter(rights.allow.iter().map(|(topic, access)| json!({ "topic": topic, "access": access })));
    let spec = json!({
        "brokerRef": { "name": target.broker },
        "username": user,
        "password": { "secretName": secret, "key": "hash", "hashed": true },
        "allow": (!allow.is_empty()).then_some(&allow),
        "deny": (!rights.deny.is_empty()).then_some(&rights.deny),
    });
    target.document("Secret", &secret, json!({ "data": { "hash": STANDARD.encode(hash) } }))
        + &target.document("MqttUser", &name, json!({ "spec": spec }))
}

/// The user name if Kubernetes takes it. Otherwise what it takes of it, and a digest that keeps `Ann` and `ANN` apart in every run.
fn resource_name(user: &str) -> String {
    let words = user.split(|letter: char| !letter.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let mut stem = words.collect::<Vec<_>>().join("-").to_ascii_lowercase();
    stem.truncate(STEM_BYTES_MAX);
    if stem == user && !stem.ends_with('-') {
        return stem;
    }
    let digest: String =
        digest(&SHA256, user.as_bytes()).as_ref()[..6].iter().map(|byte| format!("{byte:02x}")).collect();
    format!("{}-{digest}", if stem.is_empty() { "user" } else { stem.trim_end_matches('-') })
}

/// The text with escapes for what would end a line of YAML, or is not allowed in one.
pub(crate) fn escaped(text: &str) -> String {
    let is_special = |letter: char| {
        is_control_character(letter) || letter == '\u{feff}' || (letter.is_whitespace() && letter != ' ')
    };
    let escape = |letter: char| match u32::from(letter) {
        _ if !is_special(letter) => letter.to_string(),
        code @ ..=0xffff => format!("\\u{code:04X}"),
        code => format!("\\U{code:08X}"),
    };
    text.chars().map(escape).collect()
}
