//! Runs `mqtt-broker ctl import` on files, and reads what it prints as Kubernetes would.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use mqtt_test_support::broker::program;
use serde::Deserialize as _;
use serde_json::{Value, json};

/// Whether the command has succeeded, its standard output, and its standard error.
pub(super) fn run(folder: &Path, words: &str) -> (bool, String, String) {
    let mut command = Command::new(program());
    let done = command.args(["ctl", "import"]).args(words.split(' ')).current_dir(folder).output().unwrap();
    (done.status.success(), String::from_utf8(done.stdout).unwrap(), String::from_utf8(done.stderr).unwrap())
}

/// A folder with these files.
pub(super) fn folder_with<'n>(files: impl IntoIterator<Item = (&'n str, impl AsRef<[u8]>)>) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    for (name, content) in files {
        let path = folder.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
    }
    folder
}

/// The resources. Panics if a name or the schema of a definition in crds/ would make Kubernetes refuse one; rules in CEL are not applied.
pub(super) fn resources(yaml: &str) -> Vec<Value> {
    let documents: Vec<Value> =
        serde_yaml::Deserializer::from_str(yaml).map(|one| Value::deserialize(one).unwrap()).collect();
    let (mut names, mut schemas) = (BTreeSet::new(), BTreeMap::new());
    for one in &documents {
        let (kind, name) = (one["kind"].as_str().unwrap(), one["metadata"]["name"].as_str().unwrap());
        let is_plain = name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
        assert!(
            is_plain && name.trim_matches('-') == name && (1..=253).contains(&name.len()) && names.insert(name),
            "{name}"
        );
        assert_eq!(one["metadata"]["namespace"], documents[0]["metadata"]["namespace"]);
        if kind != "Secret" {
            assert_eq!(one["apiVersion"], "mqttbroker.dev/v1alpha1");
            fits(schemas.entry(kind).or_insert_with(|| schema_of(kind)), &one["spec"]);
        }
    }
    documents
}

/// The text under a key of the Secret with this name.
pub(super) fn secret(resources: &[Value], name: &Value, key: &str) -> String {
    let secret = resources.iter().find(|one| one["kind"] == "Secret" && one["metadata"]["name"] == *name);
    let data = secret.and_then(|secret| secret["data"][key].as_str()).unwrap_or_else(|| panic!("no {key} in {name}"));
    String::from_utf8(STANDARD.decode(data).unwrap()).unwrap()
}

/// The spec of each `MqttUser` and the hash in its Secret, by user name.
pub(super) fn users(yaml: &str) -> BTreeMap<String, (Value, String)> {
    let resources = resources(yaml);
    let with_hash = |user: &Value| {
        let (spec, password) = (&user["spec"], &user["spec"]["password"]);
        assert_eq!(password["hashed"], json!(true));
        let hash = secret(&resources, &password["secretName"], password["key"].as_str().unwrap());
        (spec["username"].as_str().unwrap().to_owned(), (spec.clone(), hash))
    };
    resources.iter().filter(|one| one["kind"] == "MqttUser").map(with_hash).collect()
}

/// The places that the notes name; each note is a comment too.
pub(super) fn noted<'n>(notes: &'n str, yaml: &str) -> Vec<&'n str> {
    let notes = notes.lines().filter(|line| !line.contains(", notes that need a look: "));
    notes
        .inspect(|note| assert!(yaml.contains(&format!("# {note}\n")), "{note}"))
        .map(|note| note.split_once(": ").unwrap().0)
        .collect()
}

fn schema_of(kind: &str) -> Value {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../crds/{}s.yaml", kind.to_lowercase()));
    let definition: Value = serde_yaml::from_str(&std::fs::read_to_string(file).unwrap()).unwrap();
    definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"].clone()
}

fn fits(schema: &Value, value: &Value) {
    let is_within = |count: f64, min: &str, max: &str| {
        schema[min].as_f64().is_none_or(|min| count >= min) && schema[max].as_f64().is_none_or(|max| count <= max)
    };
    let is_a = |kind: &str| schema["type"] == kind;
    let is_either = schema["x-kubernetes-int-or-string"] == true;
    let is_open = schema["x-kubernetes-preserve-unknown-fields"] == true;
    let is_valid = match value {
        _ if is_open && schema["properties"].is_null() && schema["items"].is_null() => true,
        Value::Object(fields) => {
            // `config` holds settings of the broker, which the definition does not list.
            let known = fields.iter().filter(|(name, _)| *name != "config");
            known.for_each(|(name, field)| {
                fits(schema["properties"].get(name).unwrap_or(&schema["additionalProperties"]), field)
            });
            let mut required = schema["required"].as_array().into_iter().flatten();
            (is_a("object") || is_open) && required.all(|name| fields.contains_key(name.as_str().unwrap()))
        }
        Value::Array(items) => {
            items.iter().for_each(|item| fits(&schema["items"], item));
            (is_a("array") || is_open) && is_within(items.len() as f64, "minItems", "maxItems")
        }
        Value::String(text) => {
            (is_a("string") || is_either)
                && !text.is_empty()
                && is_within(text.len() as f64, "minLength", "maxLength")
                && schema["enum"].as_array().is_none_or(|all| all.contains(value))
        }
        Value::Number(number) => {
            (is_a("integer") || is_either) && is_within(number.as_f64().unwrap(), "minimum", "maximum")
        }
        Value::Bool(_) => is_a("boolean"),
        Value::Null => false,
    };
    assert!(is_valid, "{value} does not fit {schema}");
}
