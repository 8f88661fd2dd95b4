use std::{collections::BTreeSet, path::Path};

use kube::CustomResourceExt;

use super::*;
use crate::{broker::names::Names, fixtures, resources::MqttBridge};

fn specs() -> BTreeMap<String, Value> {
    serde_yaml::from_str(include_str!("../snapshots/specs.yaml")).unwrap()
}

fn config(spec: &Value) -> Config {
    let mut spec = spec.clone();
    spec["brokerRef"] = json!({"name": "mqtt"});
    let resource = json!({"metadata": {"name": "plant", "namespace": "ns"}, "spec": spec});
    let (bridge, broker): (MqttBridge, _) = (serde_json::from_value(resource).unwrap(), fixtures::broker("{}"));
    let names = &BridgeNames::of(&bridge, &Names::of(&*broker), Some("c1"));
    Config::of(&Input {
        spec: &bridge.spec,
        side: bridge.spec.side().unwrap(),
        names,
        connection: &crate::bridges::connection::choose(
            &broker,
            &crate::fixtures::Draft::of("{}").plan.record.listeners,
            &bridge.spec.broker,
            "local",
        )
        .unwrap(),
        queue: Some(&names.queue),
        has_broker_ca: false,
        metrics_address: "0.0.0.0:9090".to_owned(),
    })
}

#[test]
fn the_configurations_are_those_that_the_program_is_tested_with() {
    let configs: BTreeMap<_, _> = specs().into_iter().map(|(name, spec)| (name, config(&spec).content)).collect();
    let header = "# Generated from specs.yaml by the operator's tests with UPDATE_SNAPSHOTS=1.";
    let text = format!("{header}\n{}", serde_yaml::to_string(&configs).unwrap());
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/bridges/snapshots/configs.yaml");
    if std::env::var_os("UPDATE_SNAPSHOTS").is_some() {
        std::fs::write(&path, &text).unwrap();
    }
    assert!(
        std::fs::read_to_string(path).unwrap() == text,
        "configs.yaml is stale: run this test with UPDATE_SNAPSHOTS=1"
    );
}

#[test]
fn the_specs_have_every_field() {
    fn collect_missing(schema: &Value, path: &str, specs: &[Value], missing: &mut BTreeSet<String>) {
        // The keys below a Secret are the same everywhere.
        for (name, field) in
            schema["properties"].as_object().filter(|_| !path.ends_with("Secret")).into_iter().flatten()
        {
            let path = format!("{path}/{name}");
            if specs.iter().any(|spec| spec.pointer(&path).is_some()) {
                collect_missing(field, &path, specs, missing);
            } else {
                missing.insert(path);
            }
        }
    }
    let (crd, mut missing) = (json!(MqttBridge::crd()), BTreeSet::new());
    let schema = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"];
    collect_missing(schema, "", &Vec::from_iter(specs().into_values()), &mut missing);
    let expected = ["/brokerRef", "/podTemplate", "/resources", "/to/http/textFields", "/to/postgres/keepOmitted"];
    assert_eq!(Vec::from_iter(missing), expected, "add these fields to specs.yaml");
}

#[test]
fn a_removed_field_reaches_the_program_unless_it_has_no_effect() {
    let mut specs = specs();
    let content = config(&specs["postgres-full"]).content;
    assert!(specs["postgres-full"].get("onEqualRefusals").is_some() && content.get("onEqualRefusals").is_none());
    for (name, kind, key, value) in [
        ("postgres-full", "postgres", "keepOmitted", json!(true)),
        ("http-line-protocol", "http", "textFields", json!(["serial"])),
    ] {
        specs.get_mut(name).unwrap()["to"][kind][key] = value.clone();
        assert_eq!(config(&specs[name]).content["to"][kind][key], value);
    }
}

#[test]
fn the_specs_have_every_option_of_kafka() {
    let (specs, crd) = (specs(), json!(MqttBridge::crd()));
    let spec = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"];
    for way in ["to", "from"] {
        let rule = &spec[way]["properties"]["kafka"]["properties"]["options"]["x-kubernetes-validations"][0]["rule"];
        let allowed: BTreeSet<&str> = rule.as_str().unwrap().split('"').skip(1).step_by(2).collect();
        let set = specs[&format!("{way}-kafka-full")][way]["kafka"]["options"].as_object().unwrap();
        assert_eq!(allowed, set.keys().map(String::as_str).collect());
    }
}

#[test]
fn the_pod_gets_the_named_keys_and_no_others() {
    let mut specs = specs();
    specs.get_mut("http-least").unwrap()["to"]["http"]["headerSecrets"] = json!({"../x": {"name": "odd"}});
    let of_strimzi = "kafka-cluster-ca-cert/ca.crt=kafka-ca.crt plant/user.crt=kafka-tls.crt plant/user.key=kafka-tls.key \
                      plant/password=kafka-password";
    for (name, expected) in [
        ("postgres-least", "db-app/uri=postgres-url"),
        ("http-least", "hook/url=http-url odd/token=http-header-0"),
        ("to-kafka-full", of_strimzi),
        ("from-kafka-full", of_strimzi),
    ] {
        let files = config(&specs[name]).secret_files.into_iter();
        let files: Vec<_> = files.map(|SecretFile { secret, key, file }| format!("{secret}/{key}={file}")).collect();
        assert_eq!(files.join(" "), format!("plant-bridge/password=broker-password {expected}"), "{name}");
    }
}
