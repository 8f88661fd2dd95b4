//! `MqttQueue`s, with brokers that keep a catalog.

mod deletions;

use std::collections::BTreeMap;

use axum::{
    extract::{Path, RawQuery, State},
    routing::put as put_route,
};

use super::*;
use crate::controller::{self, Dependencies, Scope};

const JOBS: &str = "{filters: [jobs/#], groups: [{name: workers}]}";

/// The message queues of the fake brokers.
#[derive(Default)]
pub(super) struct Catalog {
    declarations: BTreeMap<String, Value>,
    /// Messages of each queue; unknown while a partition does not answer.
    pub(super) backlog: Option<i64>,
    oldest_age_seconds: i64,
    is_full: bool,
    refused: u64,
    /// The kind of the finding about every group, and the number of its members.
    finding: Option<(&'static str, u64)>,
    /// The answer to every declaration.
    refusal: Option<StatusCode>,
    requests: Vec<String>,
}

type Shared = State<Arc<Mutex<Catalog>>>;

impl Catalog {
    fn view(&self, name: &str) -> Value {
        let (declaration, members) = (&self.declarations[name], self.backlog.map(|_| 2));
        let groups = declaration["groups"].as_array().unwrap().iter();
        let finding = self.finding.map(|(kind, _)| json!({"kind": kind, "what": "It fails."}));
        let members = self.finding.map(|(_, members)| members).or(members);
        let groups = groups.map(
            |group| json!({"name": group["name"], "backlog": self.backlog, "members": members, "finding": finding}),
        );
        json!({
            "name": name, "declaration": declaration, "ready": self.backlog.is_some(), "full": self.is_full, "refused": self.refused,
            "reason": self.backlog.is_none().then_some("partition 1 has no leader"), "backlog": self.backlog, "members": members,
            "oldest_age_seconds": self.backlog.map(|_| self.oldest_age_seconds), "groups": groups.collect::<Vec<_>>(),
        })
    }
}

pub(super) fn admin_api(catalog: Arc<Mutex<Catalog>>) -> Router {
    let list = async |State(catalog): Shared| {
        let mut catalog = catalog.lock().unwrap();
        catalog.requests.push("list".to_owned());
        Json(json!({"queues": catalog.declarations.keys().map(|name| catalog.view(name)).collect::<Vec<_>>()}))
    };
    let declare = async |State(catalog): Shared, Path(name): Path<String>, RawQuery(query): RawQuery, body: String| {
        let mut catalog = catalog.lock().unwrap();
        catalog.requests.push(format!("put {name}"));
        if let Some(code) = catalog.refusal.filter(|_| query.as_deref() != Some("discard=true")) {
            return (code, Json(json!({"error": "groups: the broker's words"})));
        }
        let declaration: Value = serde_json::from_str(&body).unwrap();
        let had_receipts = catalog.declarations.get(&name).is_some_and(|old| !old["receipts"].is_null());
        if had_receipts && declaration["receipts"].is_null() && query.as_deref() != Some("discard=true") {
            return (StatusCode::CONFLICT, Json(json!({"error": "receipts: it is left out"})));
        }
        catalog.declarations.insert(name.clone(), declaration);
        (StatusCode::OK, Json(catalog.view(&name)))
    };
    let delete = async |State(catalog): Shared, Path(name): Path<String>, RawQuery(query): RawQuery| {
        let mut catalog = catalog.lock().unwrap();
        catalog.requests.push(format!("delete {name}"));
        if catalog.backlog != Some(0) && query.as_deref() != Some("discard=true") {
            return (StatusCode::CONFLICT, Json(json!({"error": "it holds messages"})));
        }
        catalog.declarations.remove(&name);
        (StatusCode::OK, Json(json!({})))
    };
    Router::new()
        .route("/api/v1/message-queues", get(list))
        .route("/api/v1/message-queues/{name}", put_route(declare).delete(delete))
        .with_state(catalog)
}

/// The path of `NAMESPACE/NAME`.
fn path(queue: &str) -> String {
    format!("/apis/mqttbroker.dev/v1alpha1/namespaces/{}", queue.replace('/', "/mqttqueues/"))
}

impl Stage {
    /// Brokers with message queues, which admit the namespace `team`.
    pub(super) async fn with_catalog() -> Self {
        let mut stage = Self::settled().await;
        tokio::time::pause();
        stage.catalog.lock().unwrap().backlog = Some(0);
        stage.spec().auth.allowed_namespaces = vec!["team".to_owned()];
        stage.round().await;
        stage
    }

    pub(super) fn spec(&mut self) -> &mut crate::resources::MqttBrokerSpec {
        &mut Arc::make_mut(&mut self.broker).spec
    }

    /// Creates a resource, or changes its spec.
    pub(super) fn queue(&self, queue: &str, spec: &str) {
        let (namespace, name) = queue.split_once('/').unwrap();
        let metadata = json!({"name": name, "namespace": namespace, "generation": 1});
        let new = json!({"apiVersion": "mqttbroker.dev/v1alpha1", "kind": "MqttQueue", "metadata": metadata});
        let mut resource = self.server.get(&path(queue)).unwrap_or(new);
        resource["spec"] = serde_yaml::from_str(spec).unwrap();
        resource["spec"]["brokerRef"] = json!({"name": "mqtt", "namespace": "ns"});
        self.server.insert(&path(queue), resource);
    }

    /// Lets the interval pass and reconciles. Returns the changes that the brokers were asked for.
    pub(super) async fn round(&mut self) -> Vec<String> {
        tokio::time::advance(Duration::from_secs(10)).await;
        self.writers.sync(&self.server);
        self.server.take_requests();
        self.reconcile().await.unwrap();
        let requests = std::mem::take(&mut self.catalog.lock().unwrap().requests);
        requests.into_iter().filter(|request| request != "list").collect()
    }

    fn status(&self, queue: &str) -> Value {
        self.server.get(&path(queue)).unwrap()["status"].take()
    }

    #[track_caller]
    fn says(&self, queue: &str, ready: &str, reason: &str, words: &str) {
        let condition = self.status(queue)["conditions"][0].take();
        let is_said = condition["message"].as_str().unwrap().contains(words);
        assert!(condition["status"] == ready && condition["reason"] == reason && is_said, "{condition}");
    }

    pub(super) fn declared(&self, name: &str) -> Value {
        self.catalog.lock().unwrap().declarations.get(name).cloned().unwrap_or_default()
    }

    pub(super) fn delete(&self, queue: &str) {
        self.server.delete(&path(queue), &Value::Null);
    }

    fn is_held_back(&self, queue: &str) -> bool {
        self.server.get(&path(queue)).unwrap()["metadata"]["finalizers"] == json!(["mqttbroker.dev/queue"])
    }
}

#[tokio::test]
async fn every_field_reaches_the_brokers_and_a_dead_letter_queue_comes_first() {
    let mut stage = Stage::with_catalog().await;
    let group = "{name: g, order: None, ackTimeoutSeconds: 7, prefetch: 8, deliveriesMax: 9, deadLetterQueue: failed}";
    let limits = "messagesMax: 3, bytesMax: 4Ki, overflow: DropNewest, keep: {seconds: 5, bytes: 6}";
    stage.queue(
        "team/jobs",
        &format!("{{filters: [a, b], partitions: 2, storeQos0: false, {limits}, groups: [{group}]}}"),
    );
    stage.round().await;
    stage.says("team/jobs", "False", "DeadLetterQueueMissing", "groups[0].deadLetterQueue");
    stage.queue("team/failed", "{deadLetters: true}");
    assert_eq!(stage.round().await, ["put team.failed", "put team.jobs"]);
    let group = json!({
        "name": "g", "order": "none", "ack_timeout_seconds": 7, "prefetch": 8, "deliveries_max": 9, "dead_letter_queue": "team.failed",
    });
    let declared = json!({
        "owner": "team/jobs", "filters": ["a", "b"], "dead_letters": false, "partitions": 2, "store_qos0": false, "messages_max": 3,
        "bytes_max": 4096, "overflow": "drop_newest", "keep": {"seconds": 5, "bytes": 6}, "groups": [group],
    });
    assert_eq!(stage.declared("team.jobs"), declared);
    stage.says("team/jobs", "True", "Storing", "");
    stage.delete("team/failed");
    stage.delete("team/jobs");
    assert_eq!(stage.round().await, ["delete team.jobs", "delete team.failed"]);
}

#[tokio::test]
async fn figures_are_written_when_they_change_and_are_unknown_when_they_are() {
    let mut stage = Stage::with_catalog().await;
    stage.spec().monitoring.api_readers = vec!["keda".to_owned()];
    stage.queue("ns/jobs", JOBS);
    stage.round().await;
    assert_eq!(stage.status("ns/jobs")["oldestMessageTime"], Value::Null);
    for (age, writes) in [(60, 1), (62, 0)] {
        stage.catalog.lock().unwrap().backlog = Some(5);
        stage.catalog.lock().unwrap().oldest_age_seconds = age;
        assert_eq!(stage.round().await, [""; 0]);
        assert_eq!(stage.server.take_writes().iter().filter(|path| path.starts_with("mqttqueues/")).count(), writes);
    }
    let status = stage.status("ns/jobs");
    assert_eq!(status["columns"], json!({"backlog": "5", "members": "2"}));
    assert_eq!(status["groups"], json!([{"name": "workers", "backlog": 5, "members": 2}]));
    assert_eq!((&status["backlog"], &status["oldestMessageTime"]), (&json!(5), &json!("2026-03-01T11:59:00Z")));
    let url = "https://mqtt-admin.ns.svc.cluster.local:8080/api/v1/message-queues/jobs/backlog";

    stage.catalog.lock().unwrap().backlog = None;
    stage.round().await;
    stage.says("ns/jobs", "False", "PartitionsNotReady", "partition 1 has no leader");
    assert_eq!(stage.status("ns/jobs")["columns"], json!({"backlog": "unknown", "members": "unknown"}));
    stage.catalog.lock().unwrap().backlog = Some(5);
    stage.round().await;
    stage.cluster.lock().unwrap()["by_majority"] = json!(false);
    stage.round().await;
    stage.says("ns/jobs", "Unknown", "BrokerUnavailable", "majority");
    let status = stage.status("ns/jobs");
    assert_eq!((&status["backlog"], &status["oldestMessageTime"]), (&Value::Null, &Value::Null));
    assert_eq!(status["backlogUrl"], url);
}

#[tokio::test]
async fn the_brokers_are_asked_for_one_list_in_each_interval() {
    let mut stage = Stage::with_catalog().await;
    for name in ["ns/a", "ns/b", "ns/c"] {
        stage.queue(name, JOBS);
    }
    stage.round().await;
    stage.round().await;
    tokio::time::advance(Duration::from_secs(10)).await;
    for _ in 0..3 {
        assert_eq!(stage.reconcile().await.unwrap(), Action::requeue(Duration::from_secs(10)));
    }
    assert_eq!(stage.catalog.lock().unwrap().requests, ["list"]);
    stage.queue("ns/a", "{filters: [other]}");
    stage.writers.sync(&stage.server);
    stage.reconcile().await.unwrap();
    assert_eq!(stage.catalog.lock().unwrap().requests, ["list", "list", "put a"], "a change does not wait");
}

#[tokio::test]
async fn a_refused_change_shows_the_words_of_the_broker() {
    let mut stage = Stage::with_catalog().await;
    stage.queue("ns/jobs", JOBS);
    stage.round().await;
    stage.queue("ns/jobs", "{filters: [jobs/#]}");
    for (code, reason, words) in [
        (StatusCode::BAD_REQUEST, "Invalid", "nothing has changed: groups: the broker's words"),
        (StatusCode::CONFLICT, "Conflict", "words; to remove a group with its backlog, set deletionPolicy to Discard"),
    ] {
        stage.catalog.lock().unwrap().refusal = Some(code);
        stage.round().await;
        stage.says("ns/jobs", "False", reason, words);
        assert_eq!(stage.status("ns/jobs")["groups"][0]["backlog"], 0, "the queue is as it was");
    }
    stage.queue("ns/jobs", "{filters: [jobs/#], deletionPolicy: Discard}");
    stage.round().await;
    assert_eq!(stage.declared("jobs")["groups"], json!([]));
}

#[tokio::test]
async fn receipts_end_only_by_the_policy_or_with_the_right_of_their_namespace() {
    let mut stage = Stage::with_catalog().await;
    stage.queue("ns/own", "{filters: [a], receipts: {of: [cmd/#]}}");
    stage.queue("team/other", "{receipts: {of: [cmd/#]}}");
    stage.round().await;
    stage.queue("ns/own", "{filters: [a]}");
    stage.round().await;
    stage.says("ns/own", "False", "Conflict", "to remove receipts with those outcomes, set deletionPolicy to Discard");
    for name in ["own", "team.other"] {
        assert_eq!(stage.declared(name)["receipts"]["of"], json!(["cmd/#"]), "{name}");
    }

    stage.queue("ns/own", "{filters: [a], deletionPolicy: Discard}");
    stage.spec().auth.allowed_namespaces.clear();
    stage.round().await;
    for (name, filter) in [("own", "a"), ("team.other", "$suspended")] {
        let declared = stage.declared(name);
        assert_eq!((&declared["filters"], &declared["receipts"]), (&json!([filter]), &Value::Null), "{name}");
    }
}

#[tokio::test]
async fn a_queue_with_messages_is_deleted_only_as_its_policy_says() {
    let mut stage = Stage::with_catalog().await;
    stage.catalog.lock().unwrap().backlog = Some(5);
    let queues = ["ns/discarded", "ns/drained", "ns/retained"];
    queues.iter().for_each(|queue| stage.queue(queue, JOBS));
    stage.round().await;
    queues.iter().for_each(|queue| stage.delete(queue));
    stage.round().await;
    assert_eq!(queues.map(|queue| stage.is_held_back(queue)), [true; 3]);
    stage.says("ns/drained", "False", "DeletionWaits", "it holds messages; set deletionPolicy to Discard");
    stage.queue("ns/discarded", "{filters: [jobs/#], deletionPolicy: Discard}");
    stage.queue("ns/retained", "{filters: [jobs/#], deletionPolicy: Retain}");
    stage.round().await;
    assert_eq!(queues.map(|queue| stage.is_held_back(queue)), [false, true, false]);
    stage.catalog.lock().unwrap().backlog = Some(0);
    assert_eq!(stage.round().await, ["delete drained"]);
    assert!(!stage.is_held_back("ns/drained"));
    assert_eq!(Vec::from_iter(stage.catalog.lock().unwrap().declarations.keys()), ["retained"]);
}

#[tokio::test]
async fn a_deletion_waits_for_brokers_that_are_away_but_not_for_one_that_is_deleted() {
    let mut stage = Stage::with_catalog().await;
    let queues = ["ns/first", "ns/second"];
    queues.iter().for_each(|queue| stage.queue(queue, JOBS));
    stage.round().await;
    stage.cluster.lock().unwrap()["by_majority"] = json!(false);
    stage.delete("ns/first");
    stage.round().await;
    stage.says("ns/first", "Unknown", "DeletionWaits", "set deletionPolicy to Retain");
    assert!(stage.is_held_back("ns/first"));

    Arc::make_mut(&mut stage.broker).metadata.deletion_timestamp =
        Some(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(now()));
    stage.round().await;
    assert_eq!(queues.map(|queue| stage.is_held_back(queue)), [false, true]);
    stage.says("ns/second", "False", "BrokerMissing", "there is no MqttBroker mqtt");
}

/// Runs the whole operator, with its watches, for this long.
pub(super) async fn run(stage: &Stage, seconds: u64, meanwhile: impl Future<Output = ()>) {
    let Context { client, brokers, .. } = &*stage.context;
    let (client, brokers, instance) = (client.clone(), brokers.clone(), "test".to_owned());
    let dependencies =
        Dependencies { client, brokers, settings: settings(), instance, metrics: Metrics::default(), now };
    let (_stop, stopping) = tokio::sync::watch::channel(false);
    let running = Box::pin(controller::run(dependencies, Scope::All, stopping));
    let (ended, ()) = tokio::join!(tokio::time::timeout(Duration::from_secs(seconds), running), meanwhile);
    assert!(ended.is_err(), "the operator has ended");
}

#[tokio::test]
async fn the_finalizer_goes_without_a_broker_even_if_that_fails_at_first() {
    let mut stage = Stage::with_catalog().await;
    let queues = ["ns/first", "ns/second"];
    queues.iter().for_each(|queue| stage.queue(queue, JOBS));
    stage.round().await;
    stage.server.remove(RESOURCE);
    stage.server.forbid(&path("ns/second"));
    run(&stage, 45, async {
        tokio::time::sleep(Duration::from_secs(5)).await;
        queues.iter().for_each(|queue| stage.delete(queue));
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert_eq!(queues.map(|queue| stage.is_held_back(queue)), [false, true]);
        stage.server.forbid("nothing");
    })
    .await;
    assert!(!stage.is_held_back("ns/second"));
}

#[tokio::test(start_paused = true)]
async fn an_operator_that_may_not_see_queues_looks_after_its_brokers() {
    let stage = Stage::new("{image: i, replicas: 3}").await;
    stage.server.hide("/apis/mqttbroker.dev/v1alpha1/mqttqueues");
    run(&stage, 5, async {}).await;
    assert!(stage.server.get("/apis/apps/v1/namespaces/ns/statefulsets/mqtt").is_some());
}

#[tokio::test]
async fn no_queue_is_declared_without_its_finalizer_nor_while_the_broker_is_paused() {
    let mut stage = Stage::with_catalog().await;
    stage.queue("ns/jobs", JOBS);
    stage.server.forbid(&path("ns/jobs"));
    assert_eq!(stage.round().await, [""; 0]);
    stage.says("ns/jobs", "False", "FinalizerNotWritten", "Forbidden");
    stage.queue("ns/other", JOBS);
    Arc::make_mut(&mut stage.broker)
        .annotations_mut()
        .insert(crate::resources::PAUSED_ANNOTATION.to_owned(), "true".to_owned());
    assert_eq!(stage.round().await, [""; 0]);
    stage.says("ns/other", "False", "BrokerPaused", "resume it");
}

#[tokio::test]
async fn a_namespace_that_loses_its_right_stores_nothing_more_and_keeps_its_messages() {
    let mut stage = Stage::with_catalog().await;
    stage.queue("stranger/jobs", "{filters: ['#']}");
    stage.queue("team/jobs", JOBS);
    stage.queue("team/retained", JOBS);
    stage.queue("ns/own", "{filters: [a]}");
    assert_eq!(stage.round().await.len(), 3);
    stage.says("stranger/jobs", "False", "NamespaceNotAllowed", "add it to its auth.allowedNamespaces");
    assert!(!stage.is_held_back("stranger/jobs"));
    stage.server.remove(&path("team/retained"));
    let before = stage.declared("team.jobs");

    let allowed = std::mem::take(&mut stage.spec().auth.allowed_namespaces);
    assert_eq!(stage.round().await, ["put team.jobs", "put team.retained"]);
    stage.says("team/jobs", "False", "NamespaceNotAllowed", "keeps its messages, but stores no new ones");
    let mut suspended = before.clone();
    suspended["filters"] = json!(["$suspended"]);
    assert_eq!(stage.declared("team.jobs"), suspended);
    assert_eq!(stage.round().await, [""; 0]);

    stage.spec().auth.allowed_namespaces = allowed;
    stage.round().await;
    assert_eq!(stage.declared("team.jobs"), before);
    stage.spec().auth.allow_anonymous = Some(true);
    stage.round().await;
    stage.says("team/jobs", "False", "UsersElsewhere", "stores no new ones");
    stage.says("ns/own", "True", "Storing", "");
}

#[tokio::test]
async fn nobody_takes_over_the_queue_or_the_group_of_another() {
    let mut stage = Stage::with_catalog().await;
    stage.queue("ns/team.jobs", JOBS);
    stage.queue("ns/team.failed", "{deadLetters: true}");
    stage.round().await;
    stage.queue("team/jobs", "{filters: [a], deletionPolicy: Discard}");
    stage.server.change(&path("team/jobs"), |queue| {
        queue["metadata"]["annotations"] = json!({"mqttbroker.dev/owner": "ns/team.jobs"});
        queue["metadata"]["finalizers"] = json!(["mqttbroker.dev/queue"]);
    });
    stage.queue("team/same-group", JOBS);
    stage.queue("team/letters", "{filters: [a], groups: [{name: g, deadLetterQueue: failed}]}");
    assert_eq!(stage.round().await, [""; 0]);
    stage.says("team/jobs", "False", "NameTaken", "choose another name");
    assert_eq!(stage.status("team/jobs")["backlog"], Value::Null);
    stage.says("team/same-group", "False", "GroupTaken", "such as \"team.workers\"");
    stage.says("team/letters", "False", "DeadLetterQueueMissing", "");
    stage.delete("team/jobs");
    assert_eq!(stage.round().await, [""; 0]);
    assert!(!stage.is_held_back("team/jobs"));

    // Nor does the broker's namespace take the queue of a team, unless it asks for that.
    stage.catalog.lock().unwrap().declarations.get_mut("team.jobs").unwrap()["owner"] = json!("team/jobs");
    stage.round().await;
    stage.says("ns/team.jobs", "False", "NameTaken", "mqttbroker.dev/owner to \"team/jobs\"");
    stage.server.change(&path("ns/team.jobs"), |queue| {
        queue["metadata"]["annotations"] = json!({"mqttbroker.dev/owner": "team/jobs"});
    });
    stage.server.remove(&path("team/same-group"));
    assert_eq!(stage.round().await, [""; 0]);
    stage.says("ns/team.jobs", "True", "Storing", "");
}

#[tokio::test]
async fn a_queue_that_was_restored_into_another_namespace_goes_with_its_broker() {
    let mut stage = Stage::with_catalog().await;
    stage.queue("ns/jobs", JOBS);
    stage.round().await;
    stage.catalog.lock().unwrap().declarations.get_mut("jobs").unwrap()["owner"] = json!("team/jobs");
    stage.queue("ns/jobs", "{filters: [other]}");
    stage.queue("team/jobs", "{filters: [a]}");
    let mut requests = stage.round().await;
    requests.sort();
    assert_eq!(requests, ["put jobs", "put team.jobs"], "the former namespace gets a queue of its own");
    stage.says("ns/jobs", "True", "Storing", "");
    assert_eq!(stage.declared("jobs")["owner"], "team/jobs", "the brokers refuse another owner");
}

#[tokio::test]
async fn a_queue_is_not_ready_while_its_messages_are_refused() {
    let mut stage = Stage::with_catalog().await;
    stage.queue("ns/jobs", JOBS);
    stage.round().await;
    stage.catalog.lock().unwrap().refused = 3;
    stage.round().await;
    stage.says("ns/jobs", "False", "Full", "new messages wait or are refused");
    stage.round().await;
    stage.says("ns/jobs", "True", "Storing", "");
    stage.node.lock().unwrap()["memory_scarce"] = json!(true);
    stage.round().await;
    stage.says("ns/jobs", "False", "BrokerNotStoring", "MemoryScarce");
}

#[tokio::test]
async fn a_prefetch_that_is_left_out_is_adaptive() {
    let mut stage = Stage::with_catalog().await;
    stage.queue("team/jobs", "{filters: [a], groups: [{name: unset}, {name: set, prefetch: 32, metadata: true}]}");
    assert_eq!(stage.round().await, ["put team.jobs"]);
    assert!(stage.round().await.is_empty());
    let groups = stage.declared("team.jobs")["groups"].take();
    assert_eq!((&groups[0]["adaptive_prefetch"], groups[0].get("metadata")), (&json!(true), None));
    assert_eq!((groups[1].get("adaptive_prefetch"), &groups[1]["metadata"]), (None, &json!(true)));
}

#[tokio::test]
async fn a_full_queue_says_what_happens_to_messages_until_it_has_room() {
    let mut stage = Stage::with_catalog().await;
    stage.queue("ns/jobs", JOBS);
    stage.queue("ns/ring", "{filters: [ring], overflow: DropOldest, messagesMax: 40}");
    stage.queue("ns/endless", "{filters: [endless], overflow: DropOldest}");
    stage.round().await;
    stage.catalog.lock().unwrap().is_full = true;
    stage.round().await;
    stage.says(
        "ns/jobs",
        "False",
        "Full",
        "new messages wait or are refused: add members to its groups, purge it, or enlarge",
    );
    stage.says("ns/ring", "True", "Full", "oldest messages are dropped");
    stage.says("ns/endless", "False", "Full", "new messages wait or are refused");
    stage.catalog.lock().unwrap().is_full = false;
    stage.round().await;
    stage.says("ns/jobs", "True", "Storing", "");
}

#[tokio::test]
async fn a_queue_repeats_the_finding_about_a_group_and_stays_ready_for_workers_that_are_yet_to_start() {
    let mut stage = Stage::with_catalog().await;
    stage.queue("ns/jobs", JOBS);
    stage.round().await;
    for (kind, members, ready, reason) in [
        ("consumer_stalled", 0, "True", "Stalled"),
        ("consumer_rejecting", 2, "False", "Rejecting"),
        ("consumer_stalled", 2, "False", "Stalled"),
        ("bridge_down", 0, "True", "BridgeDown"),
    ] {
        stage.catalog.lock().unwrap().finding = Some((kind, members));
        stage.round().await;
        stage.says("ns/jobs", ready, reason, "It fails.");
    }
}

#[tokio::test]
async fn default_dead_letters_are_neither_a_change_nor_an_orphan() {
    let mut stage = Stage::with_catalog().await;
    stage.queue("ns/jobs", "{filters: [a], groups: [{name: g}, {name: h, discardRejected: true}]}");
    assert_eq!(stage.round().await, ["put jobs"]);
    assert_eq!(stage.declared("jobs")["groups"][1]["discard_rejected"], true);
    {
        let declarations = &mut stage.catalog.lock().unwrap().declarations;
        declarations.get_mut("jobs").unwrap()["groups"][0]["dead_letter_queue"] = json!("jobs:dead");
        declarations.insert("jobs:dead".to_owned(), json!({"dead_letters": true, "groups": []}));
    }
    for _ in 0..2 {
        assert_eq!(stage.round().await, [""; 0]);
    }
    assert!(crate::queues::condition(&stage.broker, &stage.context).is_none());
}
