//! What needs no server and no history: the resources that `e2e/releases/record` has kept of each release, and `--version`.

use std::{fs, sync::Arc};

use kube::{CustomResourceExt, core::cel::Validator};
use mqtt_operator::{
    api::{MqttBackup, MqttBackupSchedule, MqttBridge, MqttBroker, MqttQueue, MqttUser},
    validate::validate,
};
use mqtt_test_support::releases::{Release, check_version};
use serde::{Deserialize as _, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use crate::server::root;

#[test]
fn the_resources_of_each_release_parse_whole_and_are_valid() {
    for release in Release::upgradable().filter(|release| release.is_numbered()) {
        for mut resource in resources(release.name) {
            resource["metadata"]["uid"] = json!("uid");
            match resource["kind"].as_str().unwrap() {
                "MqttBroker" => drop(validate(&Arc::new(parse::<MqttBroker>(&resource))).unwrap()),
                "MqttUser" => drop(parse::<MqttUser>(&resource)),
                "MqttQueue" => drop(parse::<MqttQueue>(&resource)),
                "MqttBackup" => drop(parse::<MqttBackup>(&resource)),
                "MqttBackupSchedule" => drop(parse::<MqttBackupSchedule>(&resource)),
                "MqttBridge" => drop(parse::<MqttBridge>(&resource)),
                kind => panic!("release {} has the unknown kind {kind}", release.name),
            }
        }
    }
}

#[test]
fn the_version_names_the_release_and_the_commit() {
    check_version(env!("CARGO_BIN_EXE_mqtt-operator"), "mqtt-operator", option_env!("MQTT_COMMIT"));
}

/// The kept resources of a release, in the namespace `new`.
pub(crate) fn resources(release: &str) -> Vec<Value> {
    let text = fs::read_to_string(root().join(format!("operator/tests/api_server/resources/{release}.yaml")));
    let text = text.unwrap_or_else(|error| panic!("{error}: run e2e/releases/record {release}"));
    let mut resources: Vec<Value> =
        serde_yaml::Deserializer::from_str(&text).map(|resource| Value::deserialize(resource).unwrap()).collect();
    resources.iter_mut().for_each(|resource| resource["metadata"]["namespace"] = json!("new"));
    resources
}

/// Parsing must lose no field, and the rules of the definition must accept the result, which has the defaults.
fn parse<R: CustomResourceExt + Serialize + DeserializeOwned>(resource: &Value) -> R {
    let parsed = R::deserialize(resource).unwrap_or_else(|error| panic!("{error}: {resource}"));
    let written = json!(parsed);
    assert_is_kept(&resource["spec"], &written["spec"], "spec");
    let schema = &json!(R::crd())["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    let verdict = Validator::new().validate(schema, &written, None);
    assert!(verdict.is_ok(), "{verdict:?}: {resource}");
    parsed
}

fn assert_is_kept(given: &Value, kept: &Value, path: &str) {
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
