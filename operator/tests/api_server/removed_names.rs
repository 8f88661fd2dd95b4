//! The fields and the flag that release 0.1 had, and this one refuses.

use std::process::Command;

use serde_json::{Value, json};

use crate::{Pods, current_status, pods, server::Server};

#[test]
fn the_removed_flag_is_refused_with_its_replacement() {
    // With `crd`, a program that takes the flag asks no API server.
    for words in ["--lease-namespace a crd", "--lease-namespace=a crd"] {
        let output = Command::new(env!("CARGO_BIN_EXE_mqtt-operator")).args(words.split(' ')).output().unwrap();
        let said = String::from_utf8(output.stderr).unwrap();
        assert!(!output.status.success() && said.contains("has been removed; write --namespace"), "{words}: {said}");
    }
}

/// `manifest` is stored, with every field of release 0.1. It loses none of them, and still gets its status and labels.
pub(crate) fn a_stored_resource_waits_for_its_correction(server: &Server, manifest: &Value) {
    let status = current_status(server, "full").to_string();
    for words in ["spec.listeners must be a list", "spec.tls has been removed", "write `connectionsMax: 1000`"] {
        assert!(status.contains(words), "{status}");
    }
    server.run("kubectl label mqb/mqtt -n full waits=yes");
    mqtt_test_support::resources::assert_is_kept(&manifest["spec"], &server.get("mqb/mqtt -n full")["spec"], "spec");
    assert_eq!(server.run("kubectl get statefulset -n full -o name"), "");
    server.run("kubectl delete mqb/mqtt -n full --dry-run=server --cascade=foreground");
}

/// The same manifest after the steps that its status names.
pub(crate) fn corrected(mut manifest: Value) -> Value {
    let spec = manifest["spec"].as_object_mut().unwrap();
    let (tls, object) = (spec.remove("tls").unwrap(), spec.remove("listeners").unwrap());
    let listeners = ["mqtt", "mqtts", "ws", "wss"].map(|type_| {
        let mut listener = object[type_].clone();
        (listener["name"], listener["type"]) = (json!(type_), json!(type_));
        if ["mqtts", "wss"].contains(&type_) {
            listener["tls"] = tls.clone();
        }
        listener
    });
    spec.insert("listeners".to_owned(), json!(listeners));
    spec.insert("service".to_owned(), object["service"].clone());
    spec.insert("limits".to_owned(), json!({"connectionsMax": 1000}));
    manifest
}

/// The definition of release 0.1 has stored `listeners` as an object also where the manifest had none.
pub(crate) fn a_cluster_is_told_that_its_listeners_must_be_a_list(server: &Server, before: &Pods) {
    let status = current_status(server, "ns").to_string();
    assert!(status.contains("spec.listeners must be a list"), "{status}");
    assert_eq!(pods(server), *before);
    let patch = json!({"spec": {"listeners": [{"name": "mqtt", "type": "mqtt", "port": 1883}]}});
    server.run(&format!("kubectl patch mqb/mqtt -n ns --type=merge -p '{patch}'"));
}
