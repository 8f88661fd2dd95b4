//! Labels and annotations on everything that the operator makes for a broker, its users, its bridges and its backups.

use std::collections::{BTreeMap, BTreeSet};

use super::*;

const SET: &str = "/apis/apps/v1/namespaces/ns/statefulsets/mqtt";
const POD: &str = "/api/v1/namespaces/ns/pods/mqtt-0";
const CLAIM: &str = "/api/v1/namespaces/ns/persistentvolumeclaims/data-mqtt-0";

/// Reconciles until the objects are as the resource says. Brokers take no time to read what they are given.
async fn inherit(stage: &mut Stage, metadata: &str) {
    stage.spec().inherited_metadata = serde_yaml::from_str(metadata).unwrap();
    for _ in 0..6 {
        stage.writers.sync_pods(&stage.server);
        stage.round().await;
    }
    stage.server.change(SET, |set| set["status"]["readyReplicas"] = json!(3));
    stage.writers.sync(&stage.server);
}

/// Plays the StatefulSet's controller.
fn make_pods_and_claims(stage: &Stage) {
    let set = stage.server.get(SET).unwrap()["spec"].take();
    for ordinal in 0..3 {
        let mut made = json!(*pod(ordinal, true, ""));
        for kind in ["labels", "annotations"] {
            made["metadata"][kind] = set["template"]["metadata"][kind].clone();
        }
        stage.make(&format!("ns/pods/mqtt-{ordinal}"), "Pod", made);
        let claim = set["volumeClaimTemplates"][0].clone();
        stage.make(&format!("ns/persistentvolumeclaims/data-mqtt-{ordinal}"), "PersistentVolumeClaim", claim);
    }
}

/// The metadata of all objects and their templates, except for those that the test has written as a person would.
fn made(stage: &Stage) -> BTreeMap<String, Value> {
    let written =
        ["mqttbrokers/mqtt", "secrets/db", "secrets/tls", "mqttbridges/readings", "mqttusers/ann", "/nightly"];
    let mut made = BTreeMap::new();
    for path in stage.server.paths().into_iter().filter(|path| !written.iter().any(|end| path.ends_with(end))) {
        let object = stage.server.get(&path).unwrap();
        for part in ["", "/spec/template", "/spec/volumeClaimTemplates/0"] {
            made.extend(
                object.pointer(part).map(|part| part["metadata"].clone()).map(|found| (format!("{path}{part}"), found)),
            );
        }
    }
    made
}

async fn everything() -> Stage {
    let mut stage = Stage::for_bridges().await;
    stage.context.caches.certificate_kind.note(true);
    let listeners = "[{name: mqtt, type: mqtt}, {name: tls, type: mqtts, service: {}, tls: {secretName: tls, \
                     issuerRef: {name: ca}, dnsNames: [a.example], clientCA: {secretName: tls}, userFrom: CommonName}}]";
    stage.spec().listeners = serde_yaml::from_str(listeners).unwrap();
    stage.make("ns/secrets/tls", "Secret", json!({"data": {"tls.crt": "", "tls.key": "", "ca.crt": ""}}));
    stage.make("ns/mqttusers/ann", "MqttUser", json!(*user("ann", "{certificate: {issuerRef: {name: ca}}}")));
    stage.round().await;
    make_pods_and_claims(&stage);
    stage.writers.sync_pods(&stage.server);
    stage.bridge("ns/readings", "{from: {filters: [a]}, to: {postgres: {urlSecret: {name: db}}}}").await;
    stage
}

#[tokio::test]
async fn every_object_inherits_follows_and_forgets_and_no_broker_restarts() {
    let mut stage = everything().await;
    stage.server.change(CLAIM, |claim| claim["metadata"]["labels"]["of-others"] = json!("stays"));
    let pod = stage.server.get(POD).unwrap()["metadata"].take();

    inherit(&mut stage, "{labels: {team: a, old: a}, annotations: {note: a}}").await;
    stage.add_schedule(1);
    stage.schedule().await;
    let backup = stage.backup_names().remove(0);
    stage.backup(&backup).await;
    let kinds: BTreeSet<String> = made(&stage)
        .keys()
        .map(|path| path.split("/namespaces/ns/").nth(1).unwrap().split('/').next().unwrap().to_owned())
        .collect();
    let all = "certificates configmaps deployments jobs mqttbackups mqttqueues mqttusers networkpolicies persistentvolumeclaims \
               poddisruptionbudgets podmonitors pods secrets serviceaccounts services statefulsets";
    assert_eq!(Vec::from_iter(kinds).join(" "), all);
    for (path, metadata) in made(&stage) {
        assert_eq!([&metadata["labels"]["team"], &metadata["annotations"]["note"]], ["a", "a"], "{path}");
    }

    for (metadata, team) in [("{labels: {team: b}}", json!("b")), ("{}", Value::Null)] {
        inherit(&mut stage, metadata).await;
        // A backup keeps what it was made with, and the next Job brings the policy of Jobs up to date.
        stage.remove_jobs();
        stage.backup_names().iter().for_each(|name| stage.server.remove(&format!("{BACKUPS}/{name}")));
        stage.add_backup(json!({"s3": {"bucket": "b"}}));
        stage.backup("once").await;
        for (path, found) in made(&stage).into_iter().filter(|(path, _)| !path.ends_with("mqttbackups/once")) {
            let found = [&found["labels"]["team"], &found["labels"]["old"], &found["annotations"]["note"]];
            assert_eq!(found, [&team, &Value::Null, &Value::Null], "{path} with {metadata}");
        }
        stage.server.take_requests();
        stage.round().await;
        assert_eq!(stage.server.take_writes(), [""; 0], "at rest with {metadata}");
    }
    let after = stage.server.get(POD).unwrap()["metadata"].take();
    for key in ["uid", "labels", "annotations"] {
        assert_eq!(after[key], pod[key]);
    }
    assert_eq!(stage.server.get(CLAIM).unwrap()["metadata"]["labels"]["of-others"], "stays");
}

#[tokio::test]
async fn the_keys_of_the_operator_and_of_narrower_fields_take_precedence() {
    let mut stage = everything().await;
    let before = made(&stage);
    let labels = "{app.kubernetes.io/instance: x, app.kubernetes.io/managed-by: Helm, mqttbroker.dev/broker: x}";
    inherit(&mut stage, &format!("{{labels: {labels}, annotations: {{kubectl.kubernetes.io/restartedAt: x}}}}")).await;
    for (path, metadata) in made(&stage) {
        assert_eq!(metadata["labels"], before[&path]["labels"], "{path}");
        assert_eq!(metadata["annotations"].get("kubectl.kubernetes.io/restartedAt"), None, "{path}");
    }

    stage.spec().service.labels.insert("team".to_owned(), "own".to_owned());
    inherit(&mut stage, "{labels: {team: a}}").await;
    let team = |service: &str| stage.object(&format!("ns/services/{service}"))["metadata"]["labels"]["team"].take();
    assert_eq!([team("mqtt"), team("mqtt-tls")], ["own", "a"]);
}

#[tokio::test]
async fn the_claim_template_changes_only_with_a_new_stateful_set() {
    let mut stage = everything().await;
    let mut before = stage.server.get(SET).unwrap();
    for (metadata, is_replaced) in [("{labels: {team: a}}", true), ("{labels: {team: a}}", false), ("{}", true)] {
        inherit(&mut stage, metadata).await;
        let after = stage.server.get(SET).unwrap();
        assert_eq!(after["metadata"]["uid"] != before["metadata"]["uid"], is_replaced, "{metadata}");
        assert_eq!(after["spec"]["volumeClaimTemplates"] != before["spec"]["volumeClaimTemplates"], is_replaced);
        assert_eq!(after["spec"]["selector"], before["spec"]["selector"]);
        before = after;
    }
}
