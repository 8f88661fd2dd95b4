//! Upgrades from each release on a real API server: the commands of the manual, the resources that the release has stored, and the
//! objects that its operator has left. Chart, resource and objects come from the repository's history.
//!
//! Deliberately absent: nodes. The roll of running brokers is among the tests on the cluster.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod chart;
mod endurance;
mod log_levels;
mod many_users;
mod process;
mod removed_names;
mod server;
mod survival;
mod version;
mod waiting;
mod workload;

use std::{
    fs,
    path::{Path, PathBuf},
};

use mqtt_test_support::releases::Release;
use serde::Deserialize as _;
use serde_json::{Value, json};

use self::server::{Server, root};

#[test]
#[ignore = "e2e/soak api-server"]
fn each_release_is_upgraded_and_its_brokers_can_read_the_configuration() {
    Release::upgradable().filter(|release| release.is_numbered()).for_each(|release| is_upgraded(release.name));
}

fn is_upgraded(name: &str) {
    println!("from release {name}");
    let mut server = Server::start(name);
    let release = install(&server, name);
    let mut spec = full_spec(&release);
    mqtt_test_support::resources::delete_removed_fields(&mut spec);
    let manifest = resource("ns", &spec);
    server.apply("--server-side", &manifest).unwrap();
    server.start_operator();
    has_status(&server, "ns");

    upgrade_as_the_manual_says(&server);
    still_applies_and_scales(&server, &manifest);
    let map = objects(&release, "full.yaml").into_iter().find(|object| object["kind"] == "ConfigMap").unwrap();
    let [written, mut released] = [&*config(&server, "ns"), map["data"]["config.yaml"].as_str().unwrap()]
        .map(|text| serde_yaml::from_str::<Value>(text).unwrap());
    // The limits of queues reach the brokers through their admin API, and the floor is removed.
    released.as_object_mut().unwrap().retain(|key, _| !["queues", "drop_floor_percent"].contains(&key.as_str()));
    // Releases 0.6 and 0.7 wrote these keys at the top, and read them in their sections too.
    for (section, key) in [
        ("queues", "consumer_stall_seconds"),
        ("limits", "tcp_keepalive_seconds"),
        ("limits", "wait_for_slow_subscribers"),
    ] {
        if let Some(value) = released.as_object_mut().unwrap().remove(key) {
            released[section][key] = value;
        }
    }
    assert_eq!(written, released);
    a_list_of_listeners_is_explained_and_checked(&server);
    for resource in mqtt_test_support::resources::of_release(name) {
        server.apply("--dry-run=server", &resource).unwrap();
    }
}

#[test]
#[ignore = "e2e/soak api-server"]
fn the_first_release_is_upgraded_and_its_cluster_keeps_running() {
    let mut server = Server::start("0.1");
    let release = install(&server, "0.1");
    let mut spec = full_spec(&release);
    spec["config"] = json!({"log": {"filter": "debug"}, "shared_subscriptions": {"strategy": "sticky"}});
    spec["podDisruptionBudget"] = json!({"maxUnavailable": 2});
    spec["replication"]["factor"] = json!(3);
    let manifest = resource("full", &spec);
    server.apply("--server-side", &manifest).unwrap();
    let before = leave_cluster(&server, &release);

    server.run("helm upgrade mqtt-operator charts/mqtt-operator --namespace mqtt-operator --reuse-values");
    let operator = server.get("deployment/mqtt-operator -n mqtt-operator");
    let variables = operator["spec"]["template"]["spec"]["containers"][0]["env"].as_array().unwrap();
    for name in ["MQTT_OPERATOR_UNRESTRICTED_POD_TEMPLATE", "MQTT_OPERATOR_SERVE_OWN_NAMESPACE"] {
        assert!(variables.contains(&json!({"name": name, "value": "false"})), "{name}: {variables:?}");
    }
    upgrade_as_the_manual_says(&server);
    server.start_operator();

    removed_names::a_stored_resource_waits_for_its_correction(&server, &manifest);
    let manifest = removed_names::corrected(manifest);
    server.apply("--server-side", &manifest).unwrap();
    still_applies_and_scales(&server, &manifest);
    the_corrected_fields_take_effect(&server);
    removed_names::a_cluster_is_told_that_its_listeners_must_be_a_list(&server, &before);
    the_cluster_is_only_stopped(&server, &before);
    a_new_resource_is_closed_and_takes_the_former_numbers(&server);
}

#[test]
#[ignore = "e2e/soak api-server"]
fn sources_are_checked_and_reach_the_configuration_whole() {
    let mut server = Server::start("sources");
    install(&server, "0.5");
    upgrade_as_the_manual_says(&server);
    // Without `--server-side`, the definition must fit into an annotation.
    server.run("kubectl apply -f crds/mqttbrokers.yaml");
    let yaml = |text: &str| serde_yaml::from_str::<Value>(text).unwrap();
    let manifest = resource("ns", &yaml(include_str!("../../src/broker/build/auth_section/sources.yaml")));
    server.until("the new definition is served", || server.apply("--server-side", &manifest).map(drop));
    server.start_operator();
    has_status(&server, "ns");
    let snapshot = yaml(include_str!("../../src/broker/build/snapshots/sources.yaml"));
    assert_eq!(yaml(&config(&server, "ns"))["auth"], yaml(snapshot["data"]["config.yaml"].as_str().unwrap())["auth"]);

    let apply = |spec: &Value| server.apply("--server-side --dry-run=server", &resource("new", spec));
    for case in mqtt_test_support::rules::cases().unwrap() {
        if ["jwt", "http", "sources"].iter().any(|field| case.rejects.spec["auth"].get(field).is_some()) {
            apply(&case.accepts.spec).unwrap();
            let said = apply(&case.rejects.spec).unwrap_err();
            assert!(said.contains(&case.says), "{}: {said}", case.rule);
        }
    }
}

/// Installs the chart of a release, and returns the release's folder.
fn install(server: &Server, release: &str) -> PathBuf {
    let folder = server.unpack(release);
    server.run(&format!(
        "helm install mqtt-operator '{}/charts/mqtt-operator' --namespace mqtt-operator --create-namespace \
           --set image.repository=registry.example/mqtt-operator --set image.tag=previous
         kubectl wait --for=condition=Established crd --all
         for namespace in ns full new; do kubectl create namespace $namespace; done",
        folder.display()
    ));
    folder
}

fn upgrade_as_the_manual_says(server: &Server) {
    let page = fs::read_to_string(root().join("docs/src/install.md")).unwrap();
    let section = page.split_once("## Upgrade the operator").unwrap().1;
    let commands = section.split_once("```sh,cluster\n").unwrap().1.split_once("```").unwrap().0;
    server.run(&format!("TAG=next\n{commands}"));
    let operator = server.get("deployment/mqtt-operator -n mqtt-operator");
    assert_eq!(operator["spec"]["template"]["spec"]["containers"][0]["image"], "registry.example/mqtt-operator:next");
    let removed = resource("new", &json!({"limits": {"linger_ms": 100}}));
    server.until("the new definition is served", || match server.apply("--dry-run=server", &removed) {
        Err(said) if said.contains("spec.limits.linger_ms has been removed: write `lingerMs: VALUE`") => Ok(()),
        other => Err(format!("{other:?}")),
    });
}

fn still_applies_and_scales(server: &Server, manifest: &Value) {
    let namespace = manifest["metadata"]["namespace"].as_str().unwrap();
    for flags in ["--server-side", ""] {
        server.apply(flags, manifest).unwrap();
    }
    let listeners = server.get(&format!("mqb/mqtt -n {namespace}"))["spec"]["listeners"].clone();
    server.run(&format!(
        "kubectl label mqb/mqtt -n {namespace} team=a; kubectl scale mqb/mqtt -n {namespace} --replicas=7"
    ));
    has_status(server, namespace);
    assert_eq!(server.get(&format!("statefulset/mqtt -n {namespace}"))["spec"]["replicas"], 7);
    assert_eq!(server.get(&format!("mqb/mqtt -n {namespace}"))["spec"]["listeners"], listeners);
}

fn a_list_of_listeners_is_explained_and_checked(server: &Server) {
    let explained = server.run("kubectl explain mqb.spec.listeners.tls.secretName");
    assert!(explained.contains("kubernetes.io/tls"), "{explained}");
    for (listeners, refusal) in [
        ("[{name: a, type: mqtts}]", "those of type mqtts and wss need tls.secretName"),
        ("[{name: a, type: mqtt, prot: 1}]", "unknown field prot"),
        ("[{name: a, type: mqtt}, {name: a, type: ws}]", "two of them have the same name"),
        ("[{name: a, type: mqtt}, {name: b, type: mqtt}]", "two of them have the same port"),
        ("[{name: a, type: amqp}]", "Unsupported value"),
        ("[{name: a, type: mqtt, port: 70000}]", "less than or equal to 65535"),
        ("[{type: mqtt}]", "name: Required value"),
        ("{name: a, type: mqtt}", "listeners must be a list"),
        ("{mqtt: {port: 1883}}", "listeners must be a list: in place of"),
        ("1883", "listeners must be a list"),
    ] {
        let wrong = resource("new", &json!({"listeners": serde_yaml::from_str::<Value>(listeners).unwrap()}));
        server.until(listeners, || match server.apply("--dry-run=server", &wrong) {
            Err(said) if said.contains(refusal) => Ok(()),
            other => Err(format!("{other:?}")),
        });
    }
}

fn the_corrected_fields_take_effect(server: &Server) {
    let service = server.get("service/mqtt -n full");
    let ports: Vec<&Value> = service["spec"]["ports"].as_array().unwrap().iter().map(|port| &port["port"]).collect();
    assert_eq!(ports, [11883, 8883, 80, 443]);
    assert_eq!(service["spec"]["type"], "LoadBalancer");
    assert_eq!(service["metadata"]["annotations"]["example.com/pool"], "a");
    assert_eq!(server.get("poddisruptionbudget/mqtt -n full")["spec"]["maxUnavailable"], 1);

    let edit = json!([{"op": "remove", "path": "/spec/listeners/2"}, {"op": "add", "path": "/spec/log", "value": {"format": "Json"}}]);
    server.run(&format!("kubectl patch mqb/mqtt -n full --type=json -p '{edit}'"));
    has_status(server, "full");
    let config: Value = serde_yaml::from_str(&config(server, "full")).unwrap();
    assert_eq!(config["listeners"].as_array().unwrap().len(), 3);
    assert_eq!(
        config["listeners"][1]["tls"]["certificates"][0]["key_file"],
        "/etc/mqtt-broker/tls/certificate/tls.key"
    );
    assert_eq!(config["limits"], json!({"connections_max": 1000}));
    assert_eq!(config["log"], json!({"filter": "debug", "format": "json"}));
    assert_eq!(config["shared_subscriptions"], json!({"strategy": "sticky"}));
}

/// What the pods of a cluster start from.
#[derive(Debug, PartialEq)]
struct Pods {
    set_uid: Value,
    spec: Value,
    annotations: Value,
    config: String,
    key: Value,
}

fn pods(server: &Server) -> Pods {
    let set = server.get("statefulset/mqtt -n ns");
    let template = &set["spec"]["template"];
    Pods {
        set_uid: set["metadata"]["uid"].clone(),
        spec: template["spec"].clone(),
        annotations: template["metadata"]["annotations"].clone(),
        config: config(server, "ns"),
        key: server.get("secret/mqtt-peer-tls -n ns")["data"]["tls.key"].clone(),
    }
}

/// Makes a resource without `auth`, the objects that the release's operator built for it, a pod and its claim.
fn leave_cluster(server: &Server, release: &Path) -> Pods {
    server.apply("", &resource("ns", &json!({}))).unwrap();
    let uid = server.get("mqb/mqtt -n ns")["metadata"]["uid"].clone();
    let mut items = objects(release, "least.yaml");
    items.retain(|object| object["kind"] != "PodMonitor");
    items.iter_mut().for_each(|object| object["metadata"]["ownerReferences"][0]["uid"] = uid.clone());
    let set = items.iter().find(|object| object["kind"] == "StatefulSet").unwrap()["spec"].clone();
    let (mut pod, mut claim) = (set["template"].clone(), set["volumeClaimTemplates"][0].clone());
    (pod["apiVersion"], pod["kind"], pod["metadata"]["name"]) = (json!("v1"), json!("Pod"), json!("mqtt-0"));
    let volume = json!({"name": "data", "persistentVolumeClaim": {"claimName": "data-mqtt-0"}});
    pod["spec"]["volumes"].as_array_mut().unwrap().push(volume);
    claim["metadata"]["name"] = json!("data-mqtt-0");
    items.extend([pod, claim]);
    let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
    server.apply("--server-side --field-manager=mqtt-operator -n ns", &list).unwrap();
    pods(server)
}

fn the_cluster_is_only_stopped(server: &Server, before: &Pods) {
    let replicas = || server.get("statefulset/mqtt -n ns")["spec"]["replicas"].take();
    for (wanted, expected) in [(5, replicas()), (0, json!(0))] {
        let edit = json!({"spec": {"replicas": wanted, "image": "newer"}});
        server.run(&format!("kubectl patch mqb/mqtt -n ns --type=merge -p '{edit}'"));
        let status = current_status(server, "ns").to_string();
        assert!(status.contains("BrokersTooOld") && status.contains("export-0.1"), "{status}");
        assert_eq!((&pods(server), replicas()), (before, expected));
    }
    assert!(server.get("pvc/data-mqtt-0 -n ns")["metadata"]["deletionTimestamp"].is_null());
}

fn a_new_resource_is_closed_and_takes_the_former_numbers(server: &Server) {
    server
        .apply(
            "",
            &resource("new", &json!({"replicas": 99, "listeners": [{"name": "mqtt", "type": "mqtt", "port": 1}]})),
        )
        .unwrap();
    has_status(server, "new");
    assert!(config(server, "new").contains("allow_anonymous: false"));
    assert_eq!(server.get("statefulset/mqtt -n new")["spec"]["replicas"], 64);
    server.run("kubectl scale mqb/mqtt -n new --replicas=1");
    has_events(server, "new", &["ReplicasLimited", "SingleCopy"]);
}

/// Waits for the status of the resource's current generation.
fn current_status(server: &Server, namespace: &str) -> Value {
    let get = || server.get(&format!("mqb/mqtt -n {namespace}"));
    server.until("the status is current", || {
        let resource = get();
        let is_current = resource["status"]["observedGeneration"] == resource["metadata"]["generation"];
        if is_current { Ok(()) } else { Err(resource["status"].to_string()) }
    });
    get()["status"].take()
}

/// The same, and the operator must have applied the resource: it waits for pods, which no node runs.
#[track_caller]
fn has_status(server: &Server, namespace: &str) -> Value {
    let status = current_status(server, namespace);
    let applied =
        status["conditions"].as_array().unwrap().iter().find(|condition| condition["type"] == "ConfigApplied");
    assert_eq!(applied.unwrap()["reason"], "Outstanding", "{status}");
    status
}

fn has_events(server: &Server, namespace: &str, reasons: &[&str]) {
    server.until(&format!("the Events {reasons:?}"), || {
        let written = server.run(&format!("kubectl get events -n {namespace} -o jsonpath='{{.items[*].reason}}'"));
        if reasons.iter().all(|reason| written.contains(reason)) { Ok(()) } else { Err(written) }
    });
}

/// The configuration file of new pods.
fn config(server: &Server, namespace: &str) -> String {
    let set = server.get(&format!("statefulset/mqtt -n {namespace}"));
    let hash = set["spec"]["template"]["metadata"]["annotations"]["mqttbroker.dev/restart-hash"].as_str().unwrap();
    let files = server.get(&format!("configmap/mqtt-config -n {namespace}"))["data"].take();
    files.get(format!("config-{hash}.yaml")).unwrap_or(&files["config.yaml"]).as_str().unwrap().to_owned()
}

fn resource(namespace: &str, spec: &Value) -> Value {
    let metadata = json!({"name": "mqtt", "namespace": namespace});
    json!({"apiVersion": "mqttbroker.dev/v1alpha1", "kind": "MqttBroker", "metadata": metadata, "spec": spec})
}

/// The folder of a release's module `build`. Up to release 0.3, it is directly below `operator/src`.
fn build_folder(release: &Path) -> PathBuf {
    let folders = ["operator/src/broker/build", "operator/src/build"].map(|folder| release.join(folder));
    folders.into_iter().find(|folder| folder.exists()).unwrap()
}

/// The `spec` with every field of a release, from which its tests built `full.yaml`.
fn full_spec(release: &Path) -> Value {
    let tests = fs::read_to_string(build_folder(release).join("tests.rs")).unwrap();
    serde_yaml::from_str(tests.split_once("let spec = \"\n").unwrap().1.split_once("\";").unwrap().0).unwrap()
}

/// The objects in a snapshot of a release's tests.
fn objects(release: &Path, snapshot: &str) -> Vec<Value> {
    let text = fs::read_to_string(build_folder(release).join("snapshots").join(snapshot)).unwrap();
    serde_yaml::Deserializer::from_str(&text).map(|object| Value::deserialize(object).unwrap()).collect()
}
