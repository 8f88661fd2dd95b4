//! Brokers that keep their state in a database.

use super::*;

const SECRET: &str = "/api/v1/namespaces/ns/secrets/db";
const SPEC: &str = "{image: i, replicas: 3, storage: {postgres: {urlSecret: {name: db}}}}";

fn url(text: &str) -> Value {
    let data = json!({"uri": k8s_openapi::ByteString(text.as_bytes().to_vec())});
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db", "namespace": "ns", "uid": "db"}, "data": data})
}

#[tokio::test]
async fn there_are_no_volumes_and_another_url_replaces_the_pods() {
    let mut stage = Stage::new(SPEC).await;
    stage.reconcile().await.unwrap();
    assert_eq!(stage.condition("Degraded").1, "SecretMissing");

    stage.server.insert(SECRET, url("postgres://mqtt:secret@db/mqtt"));
    stage.reconcile().await.unwrap();
    let set = stage.server.get("/apis/apps/v1/namespaces/ns/statefulsets/mqtt").unwrap();
    assert!(set["spec"].get("volumeClaimTemplates").is_none());
    let pod = &set["spec"]["template"]["spec"];
    let variables = pod["containers"][0]["env"].as_array().unwrap();
    let from = variables.iter().find(|one| one["name"] == "MQTT_BROKER_STORAGE_URL").unwrap();
    assert_eq!(from["valueFrom"]["secretKeyRef"], json!({"name": "db", "key": "uri"}));
    assert!(!set.to_string().contains("/var/lib/mqtt-broker"), "{set}");
    let config =
        stage.server.get("/api/v1/namespaces/ns/configmaps/mqtt-config").unwrap()["data"]["config.yaml"].clone();
    assert!(config.as_str().unwrap().contains("storage:\n  schema: mqtt_"), "{config}");

    stage.start_brokers(3);
    *stage.node.lock().unwrap() = json!({"storage": {"state": "healthy"}, "empty": false});
    for _ in 0..3 {
        stage.reconcile().await.unwrap();
    }
    assert_eq!(stage.condition("ConfigApplied").0, "True");
    let said = |stage: &Stage| stage.broker.status.as_ref().unwrap().storage.clone().unwrap();
    assert_eq!(said(&stage), "PostgreSQL, and all brokers can write to it");

    *stage.node.lock().unwrap() =
        json!({"storage": {"state": "short", "reason": "the database does not answer: refused"}});
    stage.reconcile().await.unwrap();
    assert_eq!(stage.condition("Degraded"), ("True".to_owned(), "DatabaseAway".to_owned()));
    assert_eq!(stage.condition("Ready"), ("False".to_owned(), "DatabaseAway".to_owned()));
    assert!(said(&stage).ends_with("these brokers write: mqtt-0, mqtt-1, mqtt-2"), "{}", said(&stage));

    stage.server.remove(SECRET);
    stage.reconcile().await.unwrap();
    assert_eq!(stage.condition("ConfigApplied").0, "True", "no pod is replaced because a Secret is gone");
    stage.server.insert(SECRET, url("postgres://mqtt:another@db/mqtt"));
    stage.reconcile().await.unwrap();
    assert_eq!(stage.condition("ConfigApplied").0, "False", "the brokers still use the old password");
}

#[tokio::test]
async fn pods_reach_both_places_until_all_brokers_have_moved() {
    const SET: &str = "/apis/apps/v1/namespaces/ns/statefulsets/mqtt";
    const CONFIG: &str = "/api/v1/namespaces/ns/configmaps/mqtt-config";
    let mut stage = Stage::settled().await;
    let from = |engine: &str| json!({"storage": {"state": "healthy"}, "empty": false, "engine": engine});
    *stage.node.lock().unwrap() = from("files");
    stage.server.insert(SECRET, url("postgres://db/mqtt"));
    let edit = |stage: &mut Stage, spec: &str| {
        stage.broker = Arc::new(MqttBroker { spec: broker(spec).spec.clone(), ..(*stage.broker).clone() });
    };
    edit(&mut stage, SPEC);
    stage.reconcile().await.unwrap();
    let variables = |stage: &Stage| {
        let set = stage.server.get(SET).unwrap();
        let variables = set["spec"]["template"]["spec"]["containers"][0]["env"].as_array().unwrap().clone();
        let names =
            variables.iter().map(|one| one["name"].as_str().unwrap().trim_start_matches("MQTT_BROKER_").to_owned());
        let volumes = set["spec"]["volumeClaimTemplates"].as_array().map_or(0, Vec::len);
        (names.filter(|name| name.starts_with("STORAGE")).collect::<Vec<_>>(), volumes)
    };
    assert_eq!(variables(&stage), (vec!["STORAGE_URL".to_owned(), "STORAGE_NODES".to_owned()], 1));
    let config = stage.server.get(CONFIG).unwrap()["data"].clone();
    assert_eq!(config["in-database"], "", "none has moved");
    let (map, old_pod) = (&stage.context.caches.config_maps.state()[0], &stage.context.caches.pods.state()[0]);
    assert!(!config_files::of_pod(map, old_pod).unwrap().contains("schema"), "the old pods have no URL");
    let of_new_pods = |stage: &Stage| {
        let template = stage.server.get(SET).unwrap()["spec"]["template"].take();
        let hash = template["metadata"]["annotations"][crate::broker::names::RESTART_HASH_ANNOTATION].as_str().unwrap();
        config_files::of_template(&stage.context.caches.config_maps.state()[0], hash).unwrap().clone()
    };
    let text = of_new_pods(&stage);
    assert!(text.contains("data_dir: /var/lib/mqtt-broker") && text.contains("schema: mqtt_"), "{text}");
    let said = stage.broker.status.as_ref().unwrap().condition("Progressing").unwrap().clone();
    assert!(said.reason == "Moving" && said.message.starts_with("0 of 3 brokers moved to PostgreSQL; "), "{said:?}");
    assert_eq!(stage.condition("ConfigApplied").0, "False");

    // They have. The StatefulSet is made anew, since it can't stop giving volumes, and keeps its pods.
    *stage.node.lock().unwrap() = from("postgres");
    let before = stage.server.get(SET).unwrap()["metadata"]["uid"].clone();
    for _ in 0..2 {
        stage.reconcile().await.unwrap();
    }
    let set = stage.server.get(SET).unwrap();
    assert!(set["metadata"]["uid"] != before && set["spec"]["replicas"] == 3, "{set}");
    assert_eq!(variables(&stage), (vec!["STORAGE_URL".to_owned()], 0));
    let config = stage.server.get(CONFIG).unwrap()["data"].clone();
    assert_eq!(config["in-database"], "mqtt-0\nmqtt-1\nmqtt-2\n");
    assert!(!of_new_pods(&stage).contains("data_dir"));

    // Somebody changes his mind: the database is still reached, although the resource does not name it.
    edit(&mut stage, "{image: i, replicas: 3}");
    for _ in 0..2 {
        stage.reconcile().await.unwrap();
    }
    assert_eq!(variables(&stage), (vec!["STORAGE_URL".to_owned(), "STORAGE_NODES".to_owned()], 1));
    *stage.node.lock().unwrap() = from("files");
    stage.reconcile().await.unwrap();
    assert_eq!(variables(&stage), (vec![], 1));
    let said = stage.broker.status.as_ref().unwrap().storage.clone().unwrap_or_default();
    assert!(said.starts_with("PostgreSQL, from which") || said.starts_with("volumes; PostgreSQL keeps"), "{said}");
}

#[test]
fn a_size_must_leave_each_broker_a_store_and_restarts_none() {
    let sized =
        |size: &str| crate::fixtures::broker(&SPEC.replace("storage: {", &format!("storage: {{size: {size}, ")));
    assert_eq!(
        ["48Mi", "47Mi", "much"].map(|size| crate::broker::validate::validate(&sized(size)).is_ok()),
        [true, false, false]
    );
    let hash = |size| crate::broker::plan::restart::hash(&sized(size).spec, "i", "", None, None);
    assert_eq!(hash("1Gi"), hash("null"));
}

#[tokio::test]
async fn brokers_are_told_who_has_presence() {
    let presence = "presence: {clientIds: [a*], offlineDelaySeconds: 5}, storage: {";
    let mut stage = Stage::new(&SPEC.replace("storage: {", presence)).await;
    stage.server.insert(SECRET, url("postgres://mqtt:secret@db/mqtt"));
    stage.reconcile().await.unwrap();
    let files = stage.server.get("/api/v1/namespaces/ns/configmaps/mqtt-config").unwrap()["data"].take();
    let config = files["config.yaml"].as_str().unwrap();
    assert!(config.contains("presence:\n  client_ids:\n  - a*\n  offline_delay_seconds: 5\n"), "{config}");
}

#[tokio::test]
async fn brokers_are_told_their_part_of_the_size_and_the_longest_absence() {
    let mut stage =
        Stage::new(&SPEC.replace("storage: {", "sessions: {absenceSecondsMax: 60}, storage: {size: 3Gi, ")).await;
    stage.server.insert(SECRET, url("postgres://mqtt:secret@db/mqtt"));
    stage.reconcile().await.unwrap();
    let files = stage.server.get("/api/v1/namespaces/ns/configmaps/mqtt-config").unwrap()["data"].take();
    assert_eq!(files["storage-size"], "1073741824\n");
    assert!(files["config.yaml"].as_str().unwrap().contains("sessions:\n  absence_seconds_max: 60\n"), "{files}");
}
