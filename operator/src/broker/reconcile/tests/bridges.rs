//! `MqttBridge`s, with brokers that keep a catalog of queues and the reports of bridges.

mod previous_release;
mod reverts;

use axum::extract::Query;
use mqtt_admin_api::retained::{Matching, RetainedBatch};

use super::{message_queues::run, *};

const READINGS: &str = "{from: {filters: [plant/#]}, to: {postgres: {urlSecret: {name: db}}}}";
const OF_QUEUE: &str = "{from: {queue: jobs, group: sql}, to: {postgres: {urlSecret: {name: db}}}}";
const FROM_MQTT: &str = "{from: {mqtt: {url: 'mqtt://old', filters: [a/+], stripPrefix: a/, addPrefix: old/}}}";

/// What the brokers have retained below `$bridges`.
#[derive(Default)]
pub(super) struct Retained {
    reports: Vec<Value>,
    /// The operator's own messages, with their expiry.
    marks: std::collections::BTreeMap<String, Option<u32>>,
}

pub(super) fn admin_api(retained: Arc<Mutex<Retained>>) -> Router {
    use axum::extract::State;
    type Held = State<Arc<Mutex<Retained>>>;
    let bridges = async |State(held): Held| Json(json!({"bridges": held.lock().unwrap().reports}));
    let list = async |State(held): Held| {
        let marks = held.lock().unwrap().marks.clone().into_iter();
        let marks: Vec<_> = marks.map(|(topic, expiry)| json!({"topic": topic, "expires_at_ms": expiry})).collect();
        Json(json!({"retained": marks}))
    };
    let store = async |State(held): Held, body: String| {
        let batch: RetainedBatch = serde_json::from_str(&body).unwrap();
        held.lock().unwrap().marks.extend(batch.retained.into_iter().map(|one| (one.topic, one.expiry_seconds)));
        StatusCode::NO_CONTENT
    };
    let delete = async |State(held): Held, Query(Matching { filter }): Query<Matching>| {
        held.lock().unwrap().reports.retain(|report| filter.strip_prefix("$bridges/") != report["name"].as_str());
        Json(json!({}))
    };
    let routes = Router::new().route("/api/v1/bridges", get(bridges));
    routes.route("/api/v1/retained", get(list).post(store).delete(delete)).with_state(retained)
}

/// The path of `NAMESPACE/PLURAL/NAME`.
fn path(object: &str) -> String {
    let group = match object.split('/').nth(1).unwrap() {
        "deployments" => "apis/apps/v1",
        plural if plural.starts_with("mqtt") => "apis/mqttbroker.dev/v1alpha1",
        _ => "api/v1",
    };
    format!("/{group}/namespaces/{object}")
}

impl Stage {
    /// Brokers that have bridges, and a Secret `db` in both of their namespaces.
    pub(super) async fn for_bridges() -> Self {
        let stage = Self::with_catalog().await;
        // They don't say which users they have read, so they know all.
        *stage.reload.lock().unwrap() = json!({"failed": []});
        for namespace in ["ns", "team"] {
            stage.make(&format!("{namespace}/secrets/db"), "Secret", json!({"data": {"uri": "c2VjcmV0"}}));
        }
        stage
    }

    fn set_cluster_version(&self, version: i64) {
        for key in ["cluster_version", "cluster_version_max"] {
            self.cluster.lock().unwrap()[key] = json!(version);
        }
    }

    /// The same with the bridge `ns/readings`, which runs.
    async fn with_bridge() -> Self {
        let mut stage = Self::for_bridges().await;
        stage.bridge("ns/readings", READINGS).await;
        stage.start_bridge("ns/readings");
        stage.hear("{name: readings, state: running, target: db/readings, backlog: 0}").await;
        stage
    }

    pub(super) fn make(&self, object: &str, kind: &str, mut content: Value) {
        let parts: Vec<&str> = object.split('/').collect();
        let version = path(object).split("/namespaces/").next().unwrap().splitn(3, '/').nth(2).unwrap().to_owned();
        (content["apiVersion"], content["kind"]) = (json!(version), json!(kind));
        (content["metadata"]["namespace"], content["metadata"]["name"]) = (json!(parts[0]), json!(parts[2]));
        self.server.insert(&path(object), content);
    }

    pub(super) fn object(&self, object: &str) -> Value {
        self.server.get(&path(object)).unwrap_or_default()
    }

    /// Creates `NAMESPACE/NAME` or changes its spec, and lets the operator finish.
    pub(super) async fn bridge(&mut self, bridge: &str, spec: &str) {
        let object = bridge.replace('/', "/mqttbridges/");
        let mut resource = self.object(&object);
        resource["metadata"]["generation"] = json!(resource["metadata"]["generation"].as_i64().unwrap_or(0) + 1);
        resource["spec"] = serde_yaml::from_str(spec).unwrap();
        resource["spec"]["brokerRef"] = json!({"name": "mqtt", "namespace": "ns"});
        self.make(&object, "MqttBridge", resource);
        self.rounds().await;
    }

    async fn rounds(&mut self) {
        for _ in 0..4 {
            self.round().await;
        }
    }

    pub(super) fn start_bridge(&self, bridge: &str) {
        let deployment = path(&format!("{}-bridge", bridge.replace('/', "/deployments/")));
        self.server.change(&deployment, |one| {
            one["status"] = json!({"replicas": 1, "updatedReplicas": 1, "readyReplicas": 1})
        });
    }

    pub(super) async fn hear(&mut self, report: &str) {
        self.retained.lock().unwrap().reports = vec![serde_yaml::from_str(report).unwrap()];
        self.round().await;
    }

    fn config(&self, bridge: &str) -> Value {
        let map = self.object(&format!("{}-bridge", bridge.replace('/', "/configmaps/")));
        serde_yaml::from_str(map["data"]["config.yaml"].as_str().unwrap()).unwrap()
    }

    fn template(&self) -> Value {
        self.object("ns/deployments/readings-bridge")["spec"]["template"].take()
    }

    #[track_caller]
    fn bridge_says(&self, bridge: &str, ready: &str, reason: &str, words: &str) {
        let condition = self.object(&bridge.replace('/', "/mqttbridges/"))["status"]["conditions"][0].take();
        let is_said = condition["message"].as_str().is_some_and(|message| message.contains(words));
        assert!(condition["status"] == ready && condition["reason"] == reason && is_said, "{condition}");
    }

    /// The number of Events that the last round has written.
    fn events(&self) -> usize {
        self.server
            .take_requests()
            .iter()
            .filter(|(method, path)| method == "POST" && path.ends_with("/events"))
            .count()
    }
}

#[tokio::test]
async fn one_resource_becomes_queues_a_user_with_the_least_rights_and_a_pod() {
    let mut stage = Stage::for_bridges().await;
    let postgres = "{urlSecret: {name: db}, caSecret: {name: db, key: uri}, columns: {temp: json.temp}}";
    stage
        .bridge(
            "team/readings",
            &format!("{{from: {{filters: [plant/#]}}, where: 'true', to: {{postgres: {postgres}}}}}"),
        )
        .await;
    stage.bridge_says("team/readings", "False", "Starting", "");
    let queue = stage.declared("team.readings");
    assert_eq!((&queue["filters"], &queue["keep"]["seconds"]), (&json!(["plant/#"]), &json!(3600)));
    assert_eq!(queue["groups"][0]["name"], "bridge-team.readings");
    assert_eq!(
        (&queue["groups"][0]["dead_letter_queue"], stage.declared("team.readings-dead")),
        (&Value::Null, Value::Null)
    );
    let rules =
        json!([{"topic": "$bridges/team.readings", "access": "Publish"}, {"topic": "plant/#", "access": "Subscribe"}]);
    assert_eq!(stage.object("team/mqttusers/readings-bridge")["spec"]["allow"], rules);
    let config = json!({
        "name": "team.readings",
        "broker": {
            "url": "mqtt://mqtt.ns.svc.cluster.local:1883", "user": "bridge-team.readings",
            "passwordFile": "/etc/mqtt-bridge/broker-password",
        },
        "from": {"queue": "team.readings", "group": "bridge-team.readings"},
        "where": "true",
        "to": {"postgres": {
            "urlFile": "/etc/mqtt-bridge/postgres-url", "caFile": "/etc/mqtt-bridge/postgres-ca.crt",
            "table": "\"readings\"", "columns": {"temp": "json.temp"},
        }},
        "metrics": {"listen": "0.0.0.0:9090"},
    });
    assert_eq!(stage.config("team/readings"), config);
    let pod = stage.object("team/deployments/readings-bridge")["spec"]["template"]["spec"].take();
    let file =
        |name: &str, key: &str, path: &str| json!({"secret": {"name": name, "items": [{"key": key, "path": path}]}});
    let sources = json!([
        {"configMap": {"name": "readings-bridge"}},
        file("readings-bridge", "password", "broker-password"),
        file("db", "uri", "postgres-url"),
        file("db", "uri", "postgres-ca.crt"),
    ]);
    assert_eq!((&pod["volumes"][0]["projected"]["sources"], &pod["containers"][0]["image"]), (&sources, &json!("i")));
    let uid = stage.object("team/mqttbridges/readings")["metadata"]["uid"].take();
    for child in ["mqttqueues/readings", "mqttusers/readings-bridge", "deployments/readings-bridge"] {
        assert_eq!(stage.object(&format!("team/{child}"))["metadata"]["ownerReferences"][0]["uid"], uid, "{child}");
    }
}

#[tokio::test]
async fn it_is_ready_only_while_it_runs_and_unknown_while_nobody_knows() {
    let mut stage = Stage::with_bridge().await;
    stage.bridge_says("ns/readings", "True", "Running", "");
    stage.round().await;
    assert_eq!(stage.server.take_writes(), [""; 0]);

    let waiting = "{name: readings, state: waiting, error: refused, last_error: refused, target: db/t, backlog: 5, oldest_age_seconds: 60}";
    for events in [1, 0] {
        stage.hear(waiting).await;
        assert_eq!(stage.events(), events);
    }
    stage.bridge_says("ns/readings", "False", "Waiting", "the messages wait in the queue: refused");
    let status = stage.object("ns/mqttbridges/readings")["status"].take();
    assert_eq!(status["columns"], json!({"target": "db/t", "backlog": "5"}));
    assert_eq!(
        (&status["oldestMessageTime"], &status["lastError"]),
        (&json!("2026-03-01T11:59:00Z"), &json!("refused"))
    );
    for (state, ready, reason) in
        [("gap", "False", "Gap"), ("stopped", "False", "Starting"), ("new", "Unknown", "StateUnknown")]
    {
        stage.hear(&format!("{{name: readings, state: {state}, target: db/t, backlog: 5}}")).await;
        stage.bridge_says("ns/readings", ready, reason, "");
    }
    stage.hear("{name: readings, state: running, target: db/t}").await;
    stage.node.lock().unwrap()["memory_scarce"] = json!(true);
    stage.rounds().await;
    stage.bridge_says("ns/readings", "False", "QueueNotReady", "MemoryScarce");
    stage.cluster.lock().unwrap()["by_majority"] = json!(false);
    stage.round().await;
    stage.bridge_says("ns/readings", "Unknown", "BrokerUnavailable", "majority");
    assert_eq!(
        stage.object("ns/mqttbridges/readings")["status"]["columns"],
        json!({"target": "db/t", "backlog": "unknown"})
    );
}

#[tokio::test]
async fn a_running_bridge_is_not_ready_while_the_brokers_have_a_finding_about_it() {
    let mut stage = Stage::with_bridge().await;
    for (kind, ready, reason, words) in [
        ("consumer_rejecting", "False", "Rejecting", "It fails. Mend it."),
        ("consumer_stalled", "False", "Stalled", "It fails. Mend it."),
        ("bridge_down", "True", "Running", "has written nothing yet"),
    ] {
        let finding = format!("{{kind: {kind}, what: It fails., next_step: Mend it.}}");
        stage.hear(&format!("{{name: readings, state: running, target: db/t, written: 0, finding: {finding}}}")).await;
        stage.bridge_says("ns/readings", ready, reason, words);
    }
}

#[tokio::test]
async fn a_change_restarts_the_pod_and_the_report_of_the_old_one_does_not_count() {
    let mut stage = Stage::with_bridge().await;
    let before = stage.template();
    stage.bridge("ns/readings", &READINGS.replace("plant/#", "yard/#")).await;
    assert_eq!(stage.template(), before, "the program does not know the filters");
    let rules = stage.object("ns/mqttusers/readings-bridge")["spec"]["allow"].take();
    assert_eq!([&rules[1]["topic"], &rules[2]["topic"]], ["yard/#", "plant/#"], "the queue may hold earlier messages");

    stage.bridge("ns/readings", &READINGS.replace("name: db", "name: typo")).await;
    stage.bridge_says("ns/readings", "False", "SecretMissing", "Secret typo is missing or has no key uri");
    assert_eq!(stage.template(), before);
    stage.bridge("ns/readings", &READINGS.replace("{from", "{where: has(json.a), from")).await;
    assert_ne!(stage.template()["metadata"], before["metadata"]);
    stage.bridge_says("ns/readings", "False", "Starting", "");
}

#[tokio::test]
async fn a_pod_that_fails_or_does_not_connect_is_explained() {
    let mut stage = Stage::with_bridge().await;
    let ended = json!({"terminated": {"exitCode": 1, "message": "where: no such\nfunction"}});
    for (state, reason, words) in [
        (json!({"waiting": {}}), "PodFailing", "pod p: where: no such function"),
        (json!({"running": {}}), "NotConnected", "has lost the broker at mqtt://mqtt.ns.svc.cluster.local:1883"),
    ] {
        let container = json!({"name": "mqtt-bridge", "state": state, "lastState": ended});
        let metadata =
            json!({"labels": {"mqttbroker.dev/bridge": "readings"}, "creationTimestamp": "2026-03-01T11:00:00Z"});
        stage.make("ns/pods/p", "Pod", json!({"metadata": metadata, "status": {"containerStatuses": [container]}}));
        stage.hear("{name: readings, state: stopped}").await;
        stage.bridge_says("ns/readings", "False", reason, words);
    }
}

#[tokio::test]
async fn a_new_image_reaches_a_bridge_when_all_brokers_have_it() {
    let mut stage = Stage::with_bridge().await;
    stage.spec().image = Some("new".to_owned());
    stage.rounds().await;
    assert_eq!(stage.template()["spec"]["containers"][0]["image"], "i");
    stage.start_brokers(3);
    stage.set_cluster_version(10);
    stage.round().await;
    assert_eq!(stage.template()["spec"]["containers"][0]["image"], "new");
}

#[tokio::test]
async fn a_deleted_bridge_leaves_its_messages_and_stores_no_more_until_it_comes_back() {
    let mut stage = Stage::with_bridge().await;
    stage.catalog.lock().unwrap().backlog = Some(5);
    stage.server.remove(&path("ns/mqttbridges/readings"));
    // As the garbage collector does.
    for child in [
        "mqttusers/readings-bridge",
        "secrets/readings-bridge",
        "deployments/readings-bridge",
        "configmaps/readings-bridge",
    ] {
        stage.server.remove(&path(&format!("ns/{child}")));
    }
    stage.delete("ns/readings");
    stage.round().await;
    assert_eq!(stage.object("ns/mqttqueues/readings")["metadata"]["finalizers"], json!([]));
    stage.server.remove(&path("ns/mqttqueues/readings"));
    stage.rounds().await;
    assert_eq!(stage.declared("readings")["filters"], json!(["$suspended"]));
    assert_eq!(stage.condition("OrphanedQueues").0, "True");
    stage.bridge("ns/readings", READINGS).await;
    assert_eq!(stage.declared("readings")["filters"], json!(["plant/#"]));
}

#[tokio::test]
async fn the_uninstall_hook_records_the_queues_of_a_bridge_that_helm_deletes() {
    for (release, filter) in [("all", "$suspended"), ("other", "plant/#")] {
        let mut stage = Stage::with_bridge().await;
        stage.catalog.lock().unwrap().backlog = Some(5);
        let annotations = json!({"meta.helm.sh/release-namespace": "ns", "meta.helm.sh/release-name": release});
        stage.server.change(&path("ns/mqttbridges/readings"), |bridge| bridge["metadata"]["annotations"] = annotations);
        let client = stage.context.client.clone();
        let hook =
            crate::kubernetes::lease::Candidate::new(client.clone(), "ns", "lease".to_owned(), "hook".to_owned());
        crate::release_queues(&client, &hook, &crate::controller::Scope::All, "ns/all").await;
        for object in ["mqttbridges/readings", "mqttqueues/readings"] {
            stage.server.remove(&path(&format!("ns/{object}")));
        }
        stage.rounds().await;
        assert_eq!(stage.declared("readings")["filters"], json!([filter]), "{release}");
        tokio::time::resume();
    }
}

#[tokio::test]
async fn a_group_that_is_declared_for_a_bridge_is_reserved_and_one_in_use_is_not() {
    let mut stage = Stage::for_bridges().await;
    stage.queue("ns/jobs", "{filters: [jobs/#], groups: [{name: sql}]}");
    stage.round().await;
    stage.bridge("ns/readings", READINGS).await;
    stage.bridge("ns/late", OF_QUEUE).await;
    let prefetch = |queue| stage.declared(queue)["groups"][0]["prefetch"].take();
    assert_eq!([prefetch("readings"), prefetch("jobs")], [0, 32]);
    assert!(stage.round().await.is_empty());
}

#[tokio::test]
async fn the_pod_takes_labels_placement_and_variables_and_leaves_a_dead_node() {
    let mut stage = Stage::with_bridge().await;
    let with = |template: &str| READINGS.replacen('{', &format!("{{podTemplate: {template}, "), 1);
    let spec = "{nodeSelector: {pool: edge}, tolerations: [{operator: Exists, effect: NoSchedule}], \
                containers: [{name: mqtt-bridge, env: [{name: HTTPS_PROXY, value: $(A)}]}]}";
    stage.bridge("ns/readings", &with(&format!("{{metadata: {{labels: {{team: a}}}}, spec: {spec}}}"))).await;
    let template = stage.template();
    let pod = &template["spec"];
    assert_eq!((&template["metadata"]["labels"]["team"], &pod["nodeSelector"]["pool"]), (&json!("a"), &json!("edge")));
    assert_eq!(pod["containers"][0]["env"], json!([{"name": "HTTPS_PROXY", "value": "$$(A)"}]));
    let seconds = pod["tolerations"].as_array().unwrap().iter().map(|one| one["tolerationSeconds"].as_i64());
    assert_eq!(Vec::from_iter(seconds), [None, Some(5), Some(5)]);
    for (refused, words) in [
        ("{metadata: {labels: {app.kubernetes.io/name: mqtt-broker}}}", "the label"),
        ("{metadata: {annotations: {container.apparmor.security.beta.kubernetes.io/a: unconfined}}}", "the annotation"),
        ("{spec: {priorityClassName: system-node-critical}}", "the priority class"),
        ("{spec: {containers: [{name: mqtt-bridge, env: [{name: LD_PRELOAD, value: a}]}]}}", "LD_PRELOAD"),
    ] {
        stage.bridge("ns/readings", &with(refused)).await;
        stage.bridge_says("ns/readings", "False", "Invalid", words);
        assert_eq!(stage.template(), template);
    }
}

#[tokio::test]
async fn objects_of_others_are_left_alone_and_restored_ones_are_adopted() {
    let mut stage = Stage::with_bridge().await;
    stage.queue("ns/jobs", "{filters: [jobs/#]}");
    stage.bridge("ns/jobs", READINGS).await;
    stage.bridge_says("ns/jobs", "False", "NameTaken", "MqttQueue jobs exists");
    assert_eq!((&stage.declared("jobs")["filters"], stage.declared("jobs-dead")), (&json!(["jobs/#"]), Value::Null));
    stage.make("ns/deployments/shop-bridge", "Deployment", json!({}));
    stage.bridge("ns/shop", READINGS).await;
    stage.bridge_says("ns/shop", "False", "NameTaken", "Deployment shop-bridge exists");
    assert_eq!(stage.object("ns/deployments/shop-bridge")["spec"], Value::Null);

    stage.server.change(&path("ns/mqttqueues/readings"), |queue| queue["metadata"]["ownerReferences"] = json!([]));
    stage.rounds().await;
    assert_eq!(stage.object("ns/mqttqueues/readings")["metadata"]["ownerReferences"][0]["name"], "readings");
}

#[tokio::test]
async fn a_group_of_an_existing_queue_has_one_bridge() {
    let mut stage = Stage::for_bridges().await;
    stage.bridge("ns/first", OF_QUEUE).await;
    stage.bridge_says("ns/first", "False", "QueueMissing", "no MqttQueue jobs");
    stage.queue("ns/jobs", "{filters: [jobs/#]}");
    stage.rounds().await;
    stage.bridge_says("ns/first", "False", "GroupMissing", "no group \"sql\"");
    stage.queue("ns/jobs", "{filters: [jobs/#], groups: [{name: sql}]}");
    stage.make(
        "ns/mqttbridges/second",
        "MqttBridge",
        json!({"metadata": {"creationTimestamp": "2026-03-01T11:00:00Z"}}),
    );
    stage.bridge("ns/second", OF_QUEUE).await;
    assert_eq!(stage.config("ns/first")["from"], json!({"queue": "jobs", "group": "sql"}));
    assert_eq!(stage.object("ns/mqttusers/first-bridge")["spec"]["allow"][1]["topic"], "jobs/#");
    assert_eq!(stage.object("ns/mqttqueues/first"), Value::Null);
    stage.bridge_says("ns/second", "False", "GroupTaken", "MqttBridge first reads");
}

#[tokio::test]
async fn an_open_broker_gets_no_user_and_one_with_tls_lends_its_authority() {
    let mut stage = Stage::for_bridges().await;
    stage.spec().auth.allow_anonymous = Some(true);
    stage.spec().listeners = serde_yaml::from_str("[{name: t, type: mqtts, tls: {secretName: tls}}]").unwrap();
    stage.make("ns/secrets/tls", "Secret", json!({"data": {"ca.crt": "Y2E=", "tls.crt": "Y3J0", "tls.key": "a2V5"}}));
    stage.bridge("ns/readings", READINGS).await;
    let broker = json!({"url": "mqtts://mqtt.ns.svc.cluster.local:8883", "caFile": "/etc/mqtt-bridge/broker-ca.crt"});
    assert_eq!(stage.config("ns/readings")["broker"], broker);
    assert_eq!(stage.object("ns/configmaps/readings-bridge")["data"]["broker-ca.crt"], "ca");
    assert_eq!(stage.object("ns/mqttusers/readings-bridge"), Value::Null);
}

#[tokio::test]
async fn nothing_is_made_for_a_stranger_or_while_the_broker_is_paused() {
    let mut stage = Stage::for_bridges().await;
    stage.bridge("stranger/readings", READINGS).await;
    stage.bridge_says("stranger/readings", "False", "NamespaceNotAllowed", "auth.allowedNamespaces");
    Arc::make_mut(&mut stage.broker)
        .annotations_mut()
        .insert(crate::resources::PAUSED_ANNOTATION.to_owned(), "true".to_owned());
    stage.bridge("ns/readings", READINGS).await;
    stage.bridge_says("ns/readings", "False", "BrokerPaused", "resume it");
    assert!(stage.server.paths().iter().all(|path| !path.contains("/mqttqueues/")));

    stage.server.remove(RESOURCE);
    run(&stage, 5, async {}).await;
    stage.bridge_says("ns/readings", "False", "BrokerMissing", "there is no MqttBroker mqtt");
}

#[tokio::test]
async fn an_inbound_bridge_has_no_queue_may_only_use_its_own_topics_and_is_as_ready_as_it_reports() {
    let mut stage = Stage::for_bridges().await;
    stage.bridge("ns/old", FROM_MQTT).await;
    assert!(stage.server.paths().iter().all(|path| !path.contains("/mqttqueues/")));
    let rules = [("$bridges/old", "All"), ("$bridges/old/rejected", "Publish"), ("old/+", "All")];
    let rules = json!(rules.map(|(topic, access)| json!({"topic": topic, "access": access})));
    assert_eq!(stage.object("ns/mqttusers/old-bridge")["spec"]["allow"], rules);
    stage.start_bridge("ns/old");
    stage.hear("{name: old, state: running, target: 'from mqtt://old:1883'}").await;
    stage.bridge_says("ns/old", "True", "Running", "reads from the other side");
    stage
        .hear("{name: old, state: waiting, target: 'from mqtt://old:1883', error: refused, last_error: refused}")
        .await;
    stage.bridge_says("ns/old", "False", "Waiting", "no messages arrive: refused");
    let status = stage.object("ns/mqttbridges/old")["status"].take();
    assert_eq!(status["columns"], json!({"target": "from mqtt://old:1883", "backlog": "n/a"}));
    assert_eq!((&status["lastError"], &status["oldestMessageTime"]), (&json!("refused"), &Value::Null));
}

#[tokio::test]
async fn a_bridge_in_both_directions_has_a_queue_and_both_rights() {
    let mut stage = Stage::for_bridges().await;
    stage
        .bridge("ns/cloud", "{from: {filters: [up/#]}, to: {mqtt: {url: 'mqtt://c', inbound: {filters: [down/#]}}}}")
        .await;
    assert_eq!(stage.declared("cloud")["filters"], json!(["up/#"]));
    let rules = stage.object("ns/mqttusers/cloud-bridge")["spec"]["allow"].take();
    let expected = [json!({"topic": "down/#", "access": "All"}), json!({"topic": "up/#", "access": "Subscribe"})];
    assert_eq!(rules.as_array().unwrap()[2..], expected);
}

#[tokio::test]
async fn bridges_of_one_name_differ_at_the_other_side_and_keep_their_ids() {
    let mut stage = Stage::for_bridges().await;
    let id = |stage: &Stage, bridge: &str| stage.config(bridge)["from"]["mqtt"]["clientId"].take();
    stage.bridge("ns/old", FROM_MQTT).await;
    stage.bridge("team/old", FROM_MQTT).await;
    let first = id(&stage, "ns/old");
    assert_ne!(first, id(&stage, "team/old"));
    assert_eq!(first, stage.object("ns/mqttbridges/old")["status"]["remoteId"]);

    stage.cluster.lock().unwrap()["cluster_id"] = json!("c2");
    stage.rounds().await;
    assert_eq!(first, id(&stage, "ns/old"));
    // As for the same resource in another Kubernetes cluster.
    stage.server.change(&path("ns/mqttbridges/old"), |bridge| bridge["status"] = json!({}));
    stage.rounds().await;
    assert_ne!(first, id(&stage, "ns/old"));
}

#[tokio::test]
async fn a_bridge_to_kafka_has_the_suffix_in_the_name_of_which_its_transactional_ids_are_made() {
    let mut stage = Stage::for_bridges().await;
    let spec = "{from: {filters: [a]}, to: {kafka: {brokers: ['k:9092']}}}";
    stage.bridge("ns/events", spec).await;
    let name = stage.config("ns/events")["name"].as_str().unwrap().to_owned();
    let status = stage.object("ns/mqttbridges/events")["status"].take();
    assert!(name.starts_with("events_") && status["remoteId"] == format!("bridge-{name}"), "{name} {status}");
    assert_eq!(stage.object("ns/mqttusers/events-bridge")["spec"]["allow"][0]["topic"], format!("$bridges/{name}"));
    stage.start_bridge("ns/events");
    stage.hear(&format!("{{name: {name}, state: running}}")).await;
    stage.bridge_says("ns/events", "True", "Running", "");

    stage.bridge("ns/events", &spec.replace("{from", "{idSuffix: site-7, from")).await;
    let config = stage.config("ns/events");
    assert_eq!([&config["name"], &config["from"]["group"]], ["events_site-7", "bridge-events"]);
    assert_eq!(stage.retained.lock().unwrap().reports, [Value::Null; 0], "the status under the former name goes");
}

#[tokio::test]
async fn kafka_gets_more_memory_and_no_option_that_names_a_file() {
    let mut stage = Stage::for_bridges().await;
    let spec = "{from: {kafka: {brokers: ['k:9092'], topics: [a], options: {ssl.key.location: /x}}}}";
    stage.bridge("ns/readings", spec).await;
    stage.bridge_says("ns/readings", "False", "Invalid", "may not set ssl.key.location");
    assert_eq!(stage.template(), Value::Null);
    stage.bridge("ns/readings", &spec.replace("ssl.key.location: /x", "fetch.min.bytes: 1000")).await;
    assert_eq!(stage.template()["spec"]["containers"][0]["resources"]["limits"]["memory"], "256Mi");
}

#[tokio::test]
async fn the_status_of_a_deleted_bridge_is_deleted_and_that_of_a_bridge_elsewhere_is_not() {
    let mut stage = Stage::with_bridge().await;
    let retained = stage.retained.clone();
    let marks = || json!(retained.lock().unwrap().marks);
    assert_eq!(marks(), json!({"$bridges/readings/resource": null}));
    let resource = stage.object("ns/mqttbridges/readings");
    stage.server.remove(&path("ns/mqttbridges/readings"));
    // The second is the last word of its pod.
    for state in ["running", "stopped"] {
        retained.lock().unwrap().reports =
            vec![json!({"name": "readings", "state": state}), json!({"name": "by-hand"})];
        stage.round().await;
        assert_eq!(retained.lock().unwrap().reports, [json!({"name": "by-hand"})]);
    }
    assert_eq!(marks(), json!({"$bridges/readings/resource": 180}));

    stage.make("ns/mqttbridges/readings", "MqttBridge", resource);
    stage.hear("{name: readings, state: running}").await;
    assert_eq!((marks(), retained.lock().unwrap().reports.len()), (json!({"$bridges/readings/resource": null}), 1));
}

#[tokio::test(start_paused = true)]
async fn an_operator_that_cannot_list_bridges_looks_after_its_brokers() {
    let stage = Stage::new("{image: i, replicas: 3}").await;
    stage.server.hide("/apis/mqttbroker.dev/v1alpha1/mqttbridges");
    run(&stage, 5, async {}).await;
    assert!(stage.server.get("/apis/apps/v1/namespaces/ns/statefulsets/mqtt").is_some());
}

#[tokio::test]
async fn an_operator_that_cannot_list_bridges_deletes_no_status() {
    let mut stage = Stage::with_bridge().await;
    stage.server.remove(&path("ns/mqttbridges/readings"));
    for (has_listed, statuses) in [(false, 1), (true, 0)] {
        stage.context.caches.mqtt_bridges.note_listed(has_listed);
        stage.round().await;
        assert_eq!(stage.retained.lock().unwrap().reports.len(), statuses);
    }
}

#[tokio::test]
async fn a_bridge_from_before_default_dead_letters_keeps_its_dead_letter_queue_until_that_is_deleted() {
    let mut stage = Stage::for_bridges().await;
    let dead_letter_queue = |stage: &Stage| stage.declared("readings")["groups"][0]["dead_letter_queue"].take();
    stage.queue("ns/readings-dead", "{deadLetters: true}");
    stage.server.change(&path("ns/mqttqueues/readings-dead"), |queue| {
        queue["metadata"]["labels"] = json!({"mqttbroker.dev/bridge": "readings"});
    });
    stage.rounds().await;
    stage.bridge("ns/readings", READINGS).await;
    assert_eq!(dead_letter_queue(&stage), "readings-dead");
    stage.delete("ns/readings-dead");
    stage.rounds().await;
    assert_eq!((dead_letter_queue(&stage), stage.declared("readings-dead")), (Value::Null, Value::Null));
}
