//! Whole configurations, and what comes along of them.

use std::fs;

use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::flags::{EmqxConf, ImportFiles, ImportTarget, MosquittoConf};

/// Whether the import is whole, and the `spec` of its broker.
fn outcome(files: &ImportFiles) -> (bool, Value) {
    let imported = crate::translate(files).unwrap();
    let text = imported.text.unwrap();
    let mut resources = serde_yaml::Deserializer::from_str(&text).map(|one| Value::deserialize(one).unwrap());
    (imported.verdict.is_ok(), resources.find(|one| one["kind"] == "MqttBroker").unwrap()["spec"].take())
}

fn target() -> ImportTarget {
    ImportTarget { broker: "mqtt".to_owned(), namespace: None, allow_partial: false }
}

fn emqx(conf: &str) -> (bool, Value) {
    let folder = tempfile::tempdir().unwrap();
    let (file, root) = (folder.path().join("emqx.conf"), Some(folder.path().to_owned()));
    fs::write(&file, format!("authorization.sources = []\n{conf}")).unwrap();
    let (env_file, target) = (Vec::new(), target());
    outcome(&ImportFiles::EmqxConf(EmqxConf {
        file,
        root,
        env_file,
        built_in_users: None,
        built_in_rules: None,
        out: None,
        target,
    }))
}

fn mosquitto(conf: &str, acl: &str) -> (bool, Value) {
    let folder = tempfile::tempdir().unwrap();
    let (file, root) = (folder.path().join("m.conf"), Some(folder.path().to_owned()));
    fs::write(&file, format!("listener 1883\nallow_anonymous true\nacl_file /acl\n{conf}")).unwrap();
    fs::write(folder.path().join("acl"), acl).unwrap();
    outcome(&ImportFiles::MosquittoConf(MosquittoConf { file, root, out: None, target: target() }))
}

const ONE_IN_ZONE: &str = "listeners.tcp.default.zone = z";
const ALL_IN_ZONE: &str = "listeners.tcp.default.zone = z, listeners.ws.default.zone = z";

#[test]
fn the_largest_limit_of_the_zones_in_use_comes_along() {
    let zone = "zones.z.mqtt { max_packet_size = 10MB, max_inflight = 5, max_subscriptions = 7 }";
    for (listeners, expected) in [
        ("", json!([1 << 20, 32, null])),
        (ONE_IN_ZONE, json!([10 << 20, 32, 1_000_000])),
        (ALL_IN_ZONE, json!([10 << 20, 5, 7])),
    ] {
        let (is_whole, spec) = emqx(&format!("{zone}\n{listeners}"));
        let limits = ["packetBytesMax", "inFlightMax", "subscriptionsMax"].map(|field| &spec["limits"][field]);
        assert_eq!((is_whole, json!(limits)), (true, expected), "{listeners}");
    }
}

#[test]
fn the_strategy_of_a_zone_is_lost_unless_all_listeners_have_it() {
    for (listeners, expected) in
        [("", (true, None)), (ONE_IN_ZONE, (false, None)), (ALL_IN_ZONE, (true, Some("Sticky")))]
    {
        let (is_whole, spec) = emqx(&format!("zones.z.mqtt.shared_subscription_strategy = sticky\n{listeners}"));
        assert_eq!((is_whole, spec["sharedSubscriptions"]["strategy"].as_str()), expected, "{listeners}");
    }
}

#[test]
fn access_rules_that_allow_every_address_of_the_listener_lose_nothing() {
    for (bind, network, is_whole) in [
        ("1883", "0.0.0.0/0", true),
        ("0.0.0.0:1883", "0.0.0.0/0", true),
        ("[::]:1883", "0.0.0.0/0", false),
        ("1883", "10.0.0.0/8", false),
    ] {
        let conf = format!(r#"listeners.tcp.default {{ bind = "{bind}", access_rules = ["allow {network}"] }}"#);
        assert_eq!(emqx(&conf).0, is_whole, "{conf}");
    }
}

#[test]
fn rules_for_users_are_lost_without_a_password_file() {
    for (acl, is_whole) in
        [("user ann\ntopic a", false), ("pattern readwrite %u/#", false), ("topic a\npattern read %c", true)]
    {
        assert_eq!(mosquitto("", acl).0, is_whole, "{acl}");
    }
}

#[test]
fn the_limit_of_a_payload_leaves_room_for_the_rest_of_the_packet() {
    for (conf, bytes) in [
        ("message_size_limit 1024", 1024 + (64 << 10)),
        ("message_size_limit 1024\nmax_packet_size 2000", 2000),
        ("message_size_limit 0", 16 << 20),
    ] {
        assert_eq!(mosquitto(conf, "topic a").1["limits"]["packetBytesMax"], bytes, "{conf}");
    }
}

#[test]
fn a_bridge_that_could_not_reach_the_imported_broker_is_left_out() {
    for (listener, is_reached) in [("protocol websockets", false), ("protocol mqtt", true)] {
        let folder = tempfile::tempdir().unwrap();
        let (file, out) = (folder.path().join("m.conf"), folder.path().join("out"));
        let conf = format!("listener 9001\n{listener}\nallow_anonymous true\nconnection up\naddress hub\ntopic a in");
        fs::write(&file, conf).unwrap();
        let target = ImportTarget { allow_partial: true, ..target() };
        let wanted = MosquittoConf { file, root: None, out: Some(out.clone()), target };
        crate::translate(&ImportFiles::MosquittoConf(wanted)).unwrap();
        let notes = fs::read_to_string(out.join("broker.yaml")).unwrap();
        let has_bridge = [out.join("bridge-up.yaml").exists(), notes.contains("mqtt-bridge --config")];
        assert_eq!((has_bridge, notes.contains("`connection` is left out")), ([is_reached; 2], !is_reached), "{notes}");
    }
}
