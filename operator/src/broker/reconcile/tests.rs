//! Complete reconciles with a simulated API server and simulated brokers that count requests.

mod backups;
mod bridges;
mod confinement;
mod database;
mod endpoints;
mod maintenance;
mod many_users;
mod message_queues;
mod passwords;
mod queue_limits;
mod rebalance;
mod upgrade;
mod workload;

use std::{sync::Mutex, time::Duration};

use axum::{
    Json, Router,
    http::StatusCode,
    routing::{get, post},
};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use serde_json::{Value, json};

use super::{requeue::*, *};
use crate::{
    broker::{
        apply::{AppliedVersions, OwnerRefusals},
        observe::Memory,
    },
    broker_client::{AdminAccess, BrokerClient, QueueLimits},
    fixtures::{ApiServer, CacheWriters, broker, now, pod, put, serve_brokers, settings, user},
    kubernetes::{event::Recorder, schedule::Schedule},
    telemetry::Metrics,
    users::{Connections, Hashes},
};

const RESOURCE: &str = "/apis/mqttbroker.dev/v1alpha1/namespaces/ns/mqttbrokers/mqtt";

/// An operator with its dependencies.
struct Stage {
    server: ApiServer,
    writers: CacheWriters,
    context: Arc<Context>,
    broker: Arc<MqttBroker>,
    cluster: Arc<Mutex<Value>>,
    /// The answer of each broker about itself.
    node: Arc<Mutex<Value>>,
    /// What each broker says it has read.
    reload: Arc<Mutex<Value>>,
    /// The users with connections, as each broker tells them.
    connected: Arc<Mutex<Value>>,
    /// The lists of clients and of refusals.
    traffic: Arc<Mutex<Value>>,
    /// The limits of queues that the brokers hold.
    limits: Arc<Mutex<Value>>,
    catalog: Arc<Mutex<message_queues::Catalog>>,
    balance: Arc<Mutex<rebalance::Balance>>,
    /// What the bridges have reported to the brokers.
    retained: Arc<Mutex<bridges::Retained>>,
}

impl Stage {
    async fn new(spec: &str) -> Self {
        let (server, client) = ApiServer::start();
        let (mut writers, caches) = CacheWriters::new();
        writers.sync(&server);
        let cluster = Arc::new(Mutex::new(cluster(0)));
        let node = Arc::new(Mutex::new(storage("healthy")));
        let reload = Arc::new(Mutex::new(Value::Null));
        let connected = Arc::new(Mutex::new(Value::Null));
        let catalog = Arc::<Mutex<message_queues::Catalog>>::default();
        let limits = Arc::new(Mutex::new(json!(QueueLimits::new(&crate::resources::Queues::default(), &[]))));
        let admin_api = admin_api(cluster.clone(), node.clone(), reload.clone(), connected.clone(), limits.clone());
        let balance = Arc::<Mutex<rebalance::Balance>>::default();
        let admin_api = admin_api.merge(rebalance::admin_api(balance.clone()));
        let retained = Arc::<Mutex<bridges::Retained>>::default();
        let admin_api = admin_api.merge(bridges::admin_api(retained.clone()));
        let traffic = Arc::new(Mutex::new(json!({"clients": [], "refusals": []})));
        let lists = traffic.clone();
        let lists = get(move || std::future::ready(Json(lists.lock().unwrap().clone())));
        let admin_api = admin_api.route("/api/v1/clients", lists.clone()).route("/api/v1/refusals", lists);
        let broker = broker(spec);
        server.insert(RESOURCE, serde_json::to_value(&*broker).unwrap());
        let context = Arc::new(Context {
            recorder: Arc::new(Recorder::new(client.clone(), "test".to_owned())),
            client,
            caches,
            brokers: serve_brokers(admin_api.merge(message_queues::admin_api(catalog.clone()))),
            settings: settings(),
            memory: Memory::default(),
            applied_versions: AppliedVersions::default(),
            owner_refusals: OwnerRefusals::default(),
            hashes: Hashes::default(),
            connections: Connections::default(),
            queue_schedule: Schedule::default(),
            bridge_schedule: Schedule::default(),
            metrics: Metrics::default(),
            now,
        });
        Self {
            server,
            writers,
            context,
            broker,
            cluster,
            node,
            reload,
            connected,
            traffic,
            limits,
            catalog,
            balance,
            retained,
        }
    }

    /// With three running brokers and nothing left to do.
    async fn settled() -> Self {
        let mut stage = Self::new("{image: i, replicas: 3}").await;
        stage.reconcile().await.unwrap();
        stage.start_brokers(3);
        for _ in 0..2 {
            stage.reconcile().await.unwrap();
        }
        stage.server.take_requests();
        stage
    }

    /// Runs one reconcile, then updates the caches.
    async fn reconcile(&mut self) -> Result<Action, Error> {
        let result = reconcile(self.broker.clone(), self.context.clone()).await;
        self.writers.sync(&self.server);
        if let Some(stored) = self.server.get(RESOURCE) {
            let mut broker = (*self.broker).clone();
            broker.status = serde_json::from_value(stored["status"].clone()).unwrap();
            self.broker = Arc::new(broker);
        }
        result
    }

    /// Starts all pods, which form one cluster.
    fn start_brokers(&mut self, count: i32) {
        let sets = self.context.caches.stateful_sets.state();
        let template = &sets[0].spec.as_ref().unwrap().template;
        let hash = template.metadata.as_ref().unwrap().annotations.as_ref().unwrap()
            [crate::broker::names::RESTART_HASH_ANNOTATION]
            .clone();
        for ordinal in 0..count {
            put(&mut self.writers.pods, &pod(ordinal, true, &hash));
        }
        *self.cluster.lock().unwrap() = cluster(count);
    }

    fn condition(&self, type_: &str) -> (String, String) {
        let condition = self.broker.status.as_ref().unwrap().condition(type_).unwrap();
        (condition.status.clone(), condition.reason.clone())
    }
}

fn cluster(members: i32) -> Value {
    let list: Vec<Value> = (0..members)
        .map(
            |ordinal| json!({"name": format!("mqtt-{ordinal}"), "state": "active", "replicas": 16, "version": "0.1.0"}),
        )
        .collect();
    json!({
        "cluster_id": "c1", "initialised": members > 0, "version": "0.1.0", "failover_ready": members > 2, "failover_reason": "",
        "cluster_version": 9, "cluster_version_max": 9, "replication_factor": 3, "members": list, "connections": 1, "sessions": 1,
        "shards": {"total": 16, "under_replicated": 0, "without_leader": 0},
    })
}

fn storage(state: &str) -> Value {
    json!({"name": "mqtt", "storage": {"state": state, "reason": ""}})
}

fn admin_api(
    cluster: Arc<Mutex<Value>>,
    node: Arc<Mutex<Value>>,
    reload: Arc<Mutex<Value>>,
    connected: Arc<Mutex<Value>>,
    queues: Arc<Mutex<Value>>,
) -> Router {
    let told = |what: Arc<Mutex<Value>>| {
        move || {
            let what = what.lock().unwrap().clone();
            async move { Json(what) }
        }
    };
    // The brokers know only one setting.
    let check = async |text: String| match text.contains("no_such_key") {
        true => (StatusCode::UNPROCESSABLE_ENTITY, r#"{"error":"unknown field no_such_key"}"#),
        false => (StatusCode::NO_CONTENT, ""),
    };
    let set = {
        let queues = queues.clone();
        move |wanted: String| {
            *queues.lock().unwrap() = serde_json::from_str(&wanted).unwrap();
            async { StatusCode::NO_CONTENT }
        }
    };
    let finalize = {
        let cluster = cluster.clone();
        move || {
            cluster.lock().unwrap()["cluster_version"] = json!(10);
            async { Json(json!({"cluster_version": 10})) }
        }
    };
    let bootstrap = {
        let node = node.clone();
        move || {
            node.lock().unwrap()["told_to_found"] = json!(true);
            async { StatusCode::ACCEPTED }
        }
    };
    // The answer is the list `unavailable` in that of the broker about itself.
    let probe = told(node.clone());
    Router::new()
        .route("/api/v1/auth/probe", post(probe))
        .route("/api/v1/cluster/bootstrap", post(bootstrap))
        .route("/api/v1/cluster/finalize", post(finalize))
        .route("/api/v1/queues", get(told(queues)).put(set))
        .route("/api/v1/cluster", get(told(cluster)))
        .route("/api/v1/node", get(told(node)))
        .route("/api/v1/reload", get(told(reload)))
        .route("/api/v1/users", get(told(connected)))
        .route("/api/v1/config/check", post(check))
}

#[tokio::test]
async fn a_new_resource_gets_all_its_children_the_pods_last() {
    let mut stage = Stage::new("{image: i, replicas: 3}").await;
    stage.reconcile().await.unwrap();
    assert_eq!(
        stage.server.take_writes(),
        [
            "serviceaccounts/mqtt",
            "secrets/mqtt-peer-ca",
            "secrets/mqtt-peer-keys",
            "secrets/mqtt-peer-tls",
            "secrets/mqtt-admin-token",
            "secrets/mqtt-cluster",
            "secrets/mqtt-user",
            "secrets/mqtt-users",
            "configmaps/mqtt-config",
            "services/mqtt-peers",
            "services/mqtt",
            "poddisruptionbudgets/mqtt",
            "networkpolicies/mqtt",
            "podmonitors/mqtt",
            "statefulsets/mqtt",
            "mqttbrokers/mqtt/status",
        ]
    );
    assert_eq!(stage.condition("Progressing").0, "True");
    assert_eq!(stage.condition("Available").0, "False");
}

#[tokio::test]
async fn a_settled_broker_is_left_alone() {
    let mut stage = Stage::new("{image: i, replicas: 3, resources: {requests: {cpu: 1000m}}}").await;
    stage.reconcile().await.unwrap();
    stage.start_brokers(3);
    stage.server.take_requests();

    // The brokers are seen: the status says so, and the cluster is remembered.
    stage.reconcile().await.unwrap();
    assert_eq!(stage.server.take_writes(), ["secrets/mqtt-cluster", "mqttbrokers/mqtt/status"]);
    assert_eq!(stage.condition("Progressing"), ("False".to_owned(), "Settled".to_owned()));

    for _ in 0..10 {
        let action = stage.reconcile().await.unwrap();
        assert_eq!(stage.server.take_requests(), [], "neither a write nor a read at rest");
        assert_eq!(action, Action::requeue(REST_INTERVAL));
    }
}

#[tokio::test]
async fn a_full_volume_is_said_while_it_is_full_and_written_twice() {
    let mut stage = Stage::settled().await;
    for (state, told, interval) in
        [("full", ("True", "VolumeFull"), RECOVERING_INTERVAL), ("healthy", ("False", "AsExpected"), REST_INTERVAL)]
    {
        *stage.node.lock().unwrap() = storage(state);
        let action = stage.reconcile().await.unwrap();
        assert_eq!(stage.server.take_writes(), ["mqttbrokers/mqtt/status"]);
        assert_eq!(stage.condition("Degraded"), (told.0.to_owned(), told.1.to_owned()));
        assert_eq!(action, Action::requeue(interval));
        stage.reconcile().await.unwrap();
        assert_eq!(stage.server.take_requests(), [], "it is said once");
    }
}

#[tokio::test]
async fn what_somebody_changed_is_undone_once() {
    let mut stage = Stage::settled().await;

    let path = "/api/v1/namespaces/ns/services/mqtt";
    stage.server.change(path, |service| service["spec"]["ports"][0]["port"] = json!(1));
    stage.writers.sync(&stage.server);
    stage.reconcile().await.unwrap();
    assert_eq!(stage.server.take_writes(), ["services/mqtt"]);
    stage.reconcile().await.unwrap();
    assert_eq!(stage.server.take_requests(), []);
}

#[tokio::test]
async fn a_name_that_is_taken_is_said_and_nothing_is_taken_over() {
    let mut stage = Stage::new("{image: i, replicas: 3}").await;
    let foreign =
        json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "mqtt", "namespace": "ns", "uid": "other"}});
    stage.server.insert("/api/v1/namespaces/ns/services/mqtt", foreign);
    // The caches only contain objects with our label.
    let error = reconcile(stage.broker.clone(), stage.context.clone()).await.unwrap_err();
    assert_eq!(error.reason(), "NameTaken");
    let writes = stage.server.take_writes();
    assert!(!writes.contains(&"services/mqtt".to_owned()) && !writes.contains(&"statefulsets/mqtt".to_owned()));
    assert_eq!(writes.last().map(String::as_str), Some("mqttbrokers/mqtt/status"));
    stage.writers.sync(&stage.server);
}

#[tokio::test]
async fn a_password_is_made_once_and_a_secret_of_somebody_else_is_left_alone() {
    const USER: &str = "/api/v1/namespaces/ns/secrets/mqtt-user";
    let mut stage = Stage::settled().await;
    let made = stage.server.get(USER).unwrap();
    // An operator that has just started, and whose cache lacks the Secret.
    let old = stage.server.get(USER).unwrap()["data"]["password"].clone();
    let mut without = stage.server.get(USER).unwrap();
    without["kind"] = json!("Hidden");
    stage.server.insert(USER, without);
    stage.writers.sync(&stage.server);
    stage.server.insert(USER, made);
    stage.reconcile().await.unwrap();
    assert_eq!(stage.server.get(USER).unwrap()["data"]["password"], old);

    let stage = Stage::new("{image: i, replicas: 3}").await;
    let foreign = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "mqtt-user", "namespace": "ns", "uid": "other"},
        "data": {"password": "bWluZQ=="},
    });
    stage.server.insert(USER, foreign.clone());
    assert_eq!(reconcile(stage.broker.clone(), stage.context.clone()).await.unwrap_err().reason(), "NameTaken");
    assert_eq!(stage.server.get(USER).unwrap()["data"], foreign["data"]);
    assert!(stage.server.get("/apis/apps/v1/namespaces/ns/statefulsets/mqtt").is_none(), "nobody knows the password");
}

#[tokio::test]
async fn a_user_is_ready_when_the_brokers_have_read_of_it_and_gone_when_it_is_deleted() {
    const USER: &str = "/apis/mqttbroker.dev/v1alpha1/namespaces/ns/mqttusers/ann";
    const FILES: &str = "/api/v1/namespaces/ns/secrets/mqtt-users";
    let mut stage = Stage::settled().await;
    let files = |stage: &Stage| -> Secret { serde_json::from_value(stage.server.get(FILES).unwrap()).unwrap() };
    let knows_ann = |stage: &Stage| {
        String::from_utf8(files(stage).data.unwrap()["passwords"].0.clone()).unwrap().contains("\nann:")
    };
    let read = |stage: &Stage| {
        *stage.reload.lock().unwrap() = json!({"users_sha256": users_sha256(&[files(stage)]), "failed": []});
    };
    let ready = |stage: &Stage| {
        let condition = stage.server.get(USER).unwrap()["status"]["conditions"][0].clone();
        (condition["status"].as_str().unwrap().to_owned(), condition["reason"].as_str().unwrap().to_owned())
    };
    read(&stage);
    stage.server.insert(USER, serde_json::to_value(&*user("ann", "{allow: [{topic: a}]}")).unwrap());
    stage.writers.sync(&stage.server);
    assert_eq!(stage.reconcile().await.unwrap(), Action::requeue(WAITING_INTERVAL));
    assert!(knows_ann(&stage));
    assert_eq!(ready(&stage), ("False".to_owned(), "Spreading".to_owned()));
    let writes = stage.server.take_writes();
    for written in ["secrets/ann", "secrets/mqtt-users", "pods/mqtt-0", "mqttusers/ann/status"] {
        assert!(writes.contains(&written.to_owned()), "{written} is not among {writes:?}");
    }

    read(&stage);
    stage.reload.lock().unwrap()["failed"] = json!(["auth.acl_file: line 3"]);
    stage.reconcile().await.unwrap();
    assert_eq!(ready(&stage), ("False".to_owned(), "ReloadFailed".to_owned()));

    read(&stage);
    stage.reconcile().await.unwrap();
    assert_eq!(ready(&stage), ("True".to_owned(), "Known".to_owned()));
    stage.server.take_requests();
    assert_eq!(stage.reconcile().await.unwrap(), Action::requeue(REST_INTERVAL));
    assert_eq!(stage.server.take_requests(), [], "neither a write nor a read at rest");

    stage.server.remove(USER);
    stage.writers.sync(&stage.server);
    stage.reconcile().await.unwrap();
    assert!(!knows_ann(&stage));
}

#[tokio::test]
async fn the_status_of_a_user_says_how_many_connections_it_has_if_that_is_known() {
    const USERS: &str = "/apis/mqttbroker.dev/v1alpha1/namespaces/ns/mqttusers";
    let mut stage = Stage::settled().await;
    for (name, spec) in [("ann", "{username: a.b}"), ("bob", "{}"), ("wrong", "{username: a.b}")] {
        stage.server.insert(&format!("{USERS}/{name}"), serde_json::to_value(&*user(name, spec)).unwrap());
    }
    stage.writers.sync(&stage.server);
    let writing = stage.context.clone();
    tokio::spawn(async move { users::write_connections(&writing).await });
    tokio::time::pause();
    let missing = |names: &[&str]| json!({"users": [{"user": "a.b", "connections": 2}, {"user": "x", "connections": 1}], "next": null, "missing": names});
    for (told, [ann, bob]) in [
        (missing(&["mqtt-7"]), [json!(2), json!(0)]),
        // One that serves clients has not answered: everything stays as it is.
        (json!({"users": [], "next": null, "missing": ["mqtt-1"]}), [json!(2), json!(0)]),
        (Value::Null, [Value::Null, Value::Null]),
    ] {
        *stage.connected.lock().unwrap() = told;
        tokio::time::advance(Duration::from_secs(15)).await;
        stage.reconcile().await.unwrap();
        tokio::time::sleep(Duration::from_secs(1)).await;
        let said = ["ann", "bob", "wrong"]
            .map(|name| stage.server.get(&format!("{USERS}/{name}")).unwrap()["status"]["connections"].clone());
        assert_eq!(said, [ann, bob, Value::Null]);
        stage.writers.sync(&stage.server);
        stage.server.take_requests();
        stage.reconcile().await.unwrap();
        assert!(!stage.server.take_writes().iter().any(|path| path.starts_with("mqttusers/")), "it is said once");
    }
}

#[tokio::test]
async fn a_user_whose_secret_cannot_be_made_stops_no_other() {
    const USERS: &str = "/apis/mqttbroker.dev/v1alpha1/namespaces/ns/mqttusers";
    let mut stage = Stage::settled().await;
    for name in ["ann", "bob"] {
        let user = serde_json::to_value(&*user(name, "{}")).unwrap();
        stage.server.insert(&format!("{USERS}/{name}"), user);
    }
    stage.server.forbid("/api/v1/namespaces/ns/secrets/ann");
    stage.writers.sync(&stage.server);
    stage.reconcile().await.unwrap();
    let said =
        |name: &str| stage.server.get(&format!("{USERS}/{name}")).unwrap()["status"]["conditions"][0]["reason"].clone();
    assert_eq!((said("ann"), said("bob")), (json!("SecretNotWritten"), json!("NoBrokerReady")));
    assert!(stage.server.get("/api/v1/namespaces/ns/secrets/bob").is_some());
}

#[tokio::test]
async fn a_paused_resource_gets_nothing_but_a_status() {
    let mut stage = Stage::new("{image: i, replicas: 3}").await;
    let mut paused = (*stage.broker).clone();
    paused.annotations_mut().insert(crate::resources::PAUSED_ANNOTATION.to_owned(), "true".to_owned());
    stage.broker = Arc::new(paused);
    stage.reconcile().await.unwrap();
    assert_eq!(stage.server.take_writes(), ["mqttbrokers/mqtt/status"]);
    assert_eq!(stage.condition("Paused").0, "True");
}

#[tokio::test]
async fn a_resource_that_is_being_deleted_is_let_go() {
    let mut stage = Stage::new("{image: i, replicas: 3}").await;
    stage.reconcile().await.unwrap();
    assert!(stage.broker.metadata.finalizers.is_none(), "nothing of ours may hold it up");
    stage.server.take_requests();
    let mut deleted = (*stage.broker).clone();
    deleted.metadata.deletion_timestamp = Some(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(now()));
    stage.broker = Arc::new(deleted);
    // Its children are deleted before its brokers have stopped; none of them may be created again.
    stage.server.clear();
    stage.writers.sync(&stage.server);
    assert_eq!(stage.reconcile().await.unwrap(), Action::await_change());
    assert_eq!(stage.server.take_requests(), []);
}

#[tokio::test]
async fn the_queues_of_a_running_cluster_follow_the_resource() {
    let mut stage = Stage::settled().await;
    let spec = "{image: i, replicas: 3, queues: {overflow: Refuse, messagesMax: 10, perShard: {sessionsMax: 500},
        classes: [{name: meters, clientId: 'meter-*', overflow: DropNewest}]}}";
    let spec = broker(spec).spec.clone();
    stage.broker = Arc::new(MqttBroker { spec, ..(*stage.broker).clone() });
    stage.reconcile().await.unwrap();
    let wanted = |messages_max: i64| -> QueueLimits {
        let answer = json!({
            "overflow": "refuse", "messages_max": messages_max, "bytes_max": crate::resources::UNLIMITED,
            "classes": [{"name": "meters", "user": null, "client_id": "meter-*", "overflow": "drop_newest"}],
            "per_shard": {
                "sessions_max": 500, "sessions_bytes_max": 4_i64 << 30, "retained_messages_max": 500_000,
                "retained_bytes_max": 128 << 20, "queue_bytes_max": crate::resources::UNLIMITED,
            },
        });
        serde_json::from_value(answer).unwrap()
    };
    let (brokers, address) = (&stage.context.brokers, ["127.0.0.1".parse().unwrap()]);
    assert!(
        !brokers.keep_queues(&address, &AdminAccess::default(), &wanted(10)).await.unwrap(),
        "they hold it already"
    );
    assert!(
        brokers.keep_queues(&address, &AdminAccess::default(), &wanted(11)).await.unwrap(),
        "another number is news"
    );
}

#[tokio::test]
async fn a_wrong_resource_is_told_so() {
    let mut stage = Stage::new("{image: i, replicas: 3, config: {cluster: {}}}").await;
    stage.reconcile().await.unwrap();
    assert_eq!(stage.server.take_writes(), ["mqttbrokers/mqtt/status"]);
    let status = stage.broker.status.as_ref().unwrap();
    assert_eq!(
        status.condition("Degraded").unwrap().message,
        "spec.config.cluster: is set by the operator: remove it and use the fields of spec"
    );
}

#[tokio::test]
async fn what_the_brokers_would_refuse_reaches_none_of_them() {
    let mut stage = Stage::settled().await;

    let change = |stage: &mut Stage, spec: &str| {
        let spec = broker(spec).spec.clone();
        stage.broker = Arc::new(MqttBroker { spec, ..(*stage.broker).clone() });
    };
    change(&mut stage, "{image: i, replicas: 3, config: {no_such_key: 1}}");
    stage.reconcile().await.unwrap();
    assert_eq!(stage.server.take_writes(), ["mqttbrokers/mqtt/status"]);
    let degraded = stage.broker.status.as_ref().unwrap().condition("Degraded").unwrap().clone();
    assert!(degraded.reason == "Invalid" && degraded.message.contains("unknown field no_such_key"), "{degraded:?}");

    change(&mut stage, "{image: i, replicas: 3, config: {sys_interval_seconds: 1}}");
    stage.reconcile().await.unwrap();
    let writes = stage.server.take_writes();
    assert_eq!(writes[..3], ["secrets/mqtt-cluster", "configmaps/mqtt-config", "statefulsets/mqtt"]);
    // Another image may know more settings: its first pod decides.
    change(&mut stage, "{image: j, replicas: 3, config: {no_such_key: 1}}");
    stage.reconcile().await.unwrap();
    assert!(stage.server.take_writes().contains(&"statefulsets/mqtt".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn a_reconcile_is_interrupted_only_when_the_last_ready_pod_goes() {
    let (mut writers, caches) = CacheWriters::new();
    let names = Names::of(&*broker("{}"));
    let minute = Duration::from_secs(60);
    assert!(tokio::time::timeout(minute, last_ready_pod_gone(&names, &caches)).await.is_err());

    put(&mut writers.pods, &pod(0, true, ""));
    let mut gone = std::pin::pin!(last_ready_pod_gone(&names, &caches));
    assert!(tokio::time::timeout(minute, &mut gone).await.is_err());
    put(&mut writers.pods, &pod(0, false, ""));
    assert!(tokio::time::timeout(2 * WAITING_INTERVAL, gone).await.is_ok());
}
