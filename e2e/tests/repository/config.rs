//! Loads the ConfigMap that the operator writes with the broker's own parser, since the two share no code.

use mqtt_e2e::installation::root;
use mqtt_node::{cli::Run, config::Config};
use serde::Deserialize as _;
use serde_json::Value;

/// The configuration file from one of the operator's snapshots, which its own tests keep current.
fn config_file(snapshot: &str) -> String {
    let path = root().join("operator/src/broker/build/snapshots").join(snapshot);
    let text = std::fs::read_to_string(path).unwrap();
    let mut objects = serde_yaml::Deserializer::from_str(&text).map(|object| Value::deserialize(object).unwrap());
    let map = objects.find(|object| object["kind"] == "ConfigMap").unwrap();
    map["data"]["config.yaml"].as_str().unwrap().to_owned()
}

/// Loads it like a pod: from the file and the environment.
fn load(text: &str) -> Result<Config, String> {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("config.yaml");
    std::fs::write(&path, text).unwrap();
    let run = Run {
        config: Some(path),
        node_name: Some("mqtt-0".to_owned()),
        advertise: Some("mqtt-0.mqtt-peers.ns.svc.cluster.local:7883".to_owned()),
        ..Run::default()
    };
    Config::load(&run).map_err(|error| error.to_string())
}

#[test]
fn the_broker_takes_what_the_operator_writes() {
    let config = load(&config_file("least.yaml")).unwrap();
    assert_eq!((config.node_name.as_str(), config.shards, config.listeners.len()), ("mqtt-0", 16, 1));
    assert!(config.admin.is_some() && config.cluster.is_some());
}

#[test]
fn the_broker_takes_every_setting_of_the_resource() {
    let config = load(&config_file("full.yaml")).unwrap();
    let tls: Vec<bool> = config.listeners.iter().map(|listener| listener.tls.is_some()).collect();
    assert_eq!(tls, [false, true, false, true, true]);
    assert_eq!(config.queue_keys, Default::default(), "the file would compete with the operator's requests");
}

#[test]
fn the_broker_takes_every_setting_of_sources() {
    assert_eq!(load(&config_file("sources.yaml")).err(), None);
}

/// What brokers can do to clients can be said in the resource, in the same words and with the same bounds.
#[test]
fn the_resource_has_every_limit_of_the_broker() {
    let reference = std::fs::read_to_string(root().join("docs/src/reference/configuration.md")).unwrap();
    let definition = std::fs::read_to_string(root().join("crds/mqttbrokers.yaml")).unwrap();
    let definition: Value = serde_yaml::from_str(&definition).unwrap();
    let schema = &definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    let spec = &schema["properties"]["spec"]["properties"];
    let plain = |text: &str| text.replace('_', "").to_lowercase().split_whitespace().collect::<Vec<_>>().join(" ");
    let mut compared = 0;
    for row in reference.lines().filter_map(|line| line.strip_prefix("| `")) {
        let cells: Vec<&str> = row.split(" | ").collect();
        let [name, meaning, _, _, range, ..] = cells[..] else { continue };
        let Some((section, key)) = name.trim_end_matches('`').split_once('.') else { continue };
        if !["limits", "queues", "log", "shared_subscriptions"].contains(&section) {
            continue;
        }
        let field = key.split('.').fold(&spec[camel_case(section)], |above, key| match key.strip_suffix("[]") {
            Some(list) => &above["properties"][camel_case(list)]["items"],
            None => &above["properties"][camel_case(key)],
        });
        assert!(!field.is_null(), "the resource has no field for {name}");
        if let Some((min, max)) = range.split_once(" to ") {
            let bounds = (field["minimum"].as_f64(), field["maximum"].as_f64());
            assert_eq!(bounds, (min.parse().ok(), max.parse().ok()), "{name}");
        }
        if section == "limits" {
            let said = plain(field["description"].as_str().unwrap());
            assert!(said.starts_with(&plain(meaning)), "{name}: {said}");
        }
        compared += 1;
    }
    assert!(compared > 20, "only {compared} settings were compared");
}

fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |name, word| name + &word[..1].to_uppercase() + &word[1..])
}

#[test]
fn a_wrong_file_is_refused() {
    let wrong = config_file("least.yaml").replace("data_dir", "data_directory");
    assert!(load(&wrong).unwrap_err().contains("data_directory"));
}
