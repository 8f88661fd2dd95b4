//! Tests the admin API over real HTTP on loopback.

mod message_queues;
mod queue_cluster;
mod sessions;

use std::sync::atomic::Ordering;
use std::time::Duration;

use mqtt_cluster::control::state::MemberState;
use mqtt_cluster::control::status::{DamagedReplica, MemberStatus, Stage, Status};
use mqtt_cluster::node::api::{self, BootstrapError, MemberAnswer};
use mqtt_cluster::node::recovery::RecoveryPlan;
use mqtt_frontend::worker::{AdminRequest, ConnectedClient, Counters, FoundClients, MeteredClient, UserConnections};
use mqtt_model::identity::{GroupId, ShardId};
use mqtt_model::message::{Message, MessageFields, QoS};
use mqtt_shard::message_queue::CatalogError;
use mqtt_shard::{Page, SessionList, SharedGroups, StoredSession, Subscribed, Totals};
use mqtt_storage::Health;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::*;

/// Starts a server for a node with this `status`, and answers its requests as the cluster would.
async fn start(status: Status, token: Option<&str>) -> std::net::SocketAddr {
    start_beating(status, token).await.0
}

fn stored_session(client_id: &str) -> StoredSession {
    StoredSession {
        client_id: client_id.into(),
        connected: false,
        session_expiry_seconds: 60,
        subscriptions: 1,
        queued_messages: 2,
        queued_bytes: 3,
        oldest_message_at_ms: Some(1_800_000_000_000),
        dropped_messages: 0,
        waits_for: None,
        queue_class: None,
    }
}

/// The retained messages at `a/b` and `c`.
fn retained(filter: &str, after: Option<&str>, count: usize) -> Page {
    let topics = ["a/b", "c"].into_iter().filter(|topic| filter == "#" || filter == *topic);
    let mut topics: Vec<&str> = topics.filter(|topic| after.is_none_or(|after| *topic > after)).collect();
    let more = topics.len() > count;
    topics.truncate(count);
    let message = |topic: &&str| {
        Message::new(MessageFields {
            topic: (*topic).into(),
            payload: "<b>".into(),
            qos: QoS::AtLeastOnce,
            expires_at_ms: Some(7),
            ..Default::default()
        })
    };
    Page {
        messages: topics.iter().map(message).collect(),
        next: topics.last().filter(|_| more).map(|last| (*last).into()),
    }
}

/// Of the other members, `mqtt-1` has one client, `client-00`, which is in a group, and `mqtt-2` is silent.
fn other_members(question: &[u8]) -> Vec<MemberAnswer> {
    let question: serde_json::Value = serde_json::from_slice(question).unwrap();
    let mut client = serde_json::to_value(connected_client("client-00")).unwrap();
    let items = match question.as_object().and_then(|question| question.keys().next()).map(String::as_str) {
        Some("clients") if question["clients"]["after"] == "" => vec![client.take()],
        Some("users") if question["users"]["after"] == "" => {
            vec![serde_json::json!({ "user": "ann", "connections": 2 })]
        }
        Some("shared_groups") => {
            let one = serde_json::json!({
                "group": "$share/g/a", "connected": 1, "away": 0, "queued_messages": 2, "members": ["client-00"],
            });
            vec![one]
        }
        _ => Vec::new(),
    };
    let answer = serde_json::json!({ "items": items, "cut": false }).to_string();
    vec![
        MemberAnswer { name: "mqtt-1".to_owned(), answer: Some(answer.into()) },
        MemberAnswer { name: "mqtt-2".to_owned(), answer: None },
    ]
}

fn connected_client(client_id: &str) -> ConnectedClient {
    ConnectedClient {
        client_id: client_id.to_owned(),
        user: None,
        address: None,
        listener: String::new(),
        protocol: 5,
        persistent: false,
        session_expiry_seconds: 0,
        subscriptions: 0,
        waiting: 0,
    }
}

/// Like [`start`], but also returns the heartbeat of the node.
async fn start_beating(
    status: Status,
    token: Option<&str>,
) -> (std::net::SocketAddr, Arc<std::sync::atomic::AtomicU64>) {
    let (channels, cluster) = api::channels();
    let heartbeat = cluster.heartbeat.clone();
    let version = status.cluster_version;
    let mut channels = channels.for_test(status);
    tokio::spawn(async move {
        while let Some(request) = channels.next_request().await {
            match request {
                ClusterRequest::Queues { set, answer } => {
                    let _ = answer.send(Ok(set.unwrap_or_default()));
                }
                ClusterRequest::SetQueues { policy, answer } => {
                    let _ =
                        answer.send(policy.for_version(version).map_err(|error| CatalogError::Conflict(error).into()));
                }
                ClusterRequest::Leave { name, answer, .. } => {
                    let _ = answer.send(match name.as_str() {
                        "mqtt-1" => Ok(()),
                        "nobody-to-ask" => Err(LeaveError::Unavailable),
                        _ => Err(LeaveError::Unknown),
                    });
                }
                ClusterRequest::Sessions { after, count, answer } => {
                    let stored = ["a", "b", "c"].into_iter().filter(|client_id| **client_id > *after);
                    let sessions = stored.take(count).map(stored_session).collect();
                    let _ = answer.send(SessionList { sessions, missing: vec![ShardId(3)] });
                }
                ClusterRequest::AskMembers { question, answer } => {
                    let _ = answer.send(other_members(&question));
                }
                ClusterRequest::AnswerMembers(_) | ClusterRequest::MessageQueues(_) => {}
                ClusterRequest::Bans(_) | ClusterRequest::AskMember { .. } => {}
                ClusterRequest::Backup(..) | ClusterRequest::Restore(..) | ClusterRequest::SentRestore(..) => {}
                ClusterRequest::Finalize(answer) => {
                    let _ = answer.send(Err(api::FinalizeError::Unreachable { name: "mqtt-2".into() }));
                }
                ClusterRequest::StoredSession { client_id, answer } => {
                    let _ = answer.send(Some(stored_session(&client_id)).filter(|_| client_id == "a"));
                }
                ClusterRequest::AbsentSubscribers { answer, .. } => {
                    let absent = Subscribed { client_id: "away".into(), filter: None, qos: 2, connected: false };
                    let _ = answer.send(vec![absent]);
                }
                ClusterRequest::SharedGroups { answer, .. } => {
                    let mut groups = SharedGroups::new("", 10);
                    groups.add("$share/g/a", &"away".into(), false, 7);
                    let _ = answer.send(groups);
                }
                ClusterRequest::SessionQueues(request) => sessions::answer(request, version),
                ClusterRequest::EndSession { client_id, answer } => {
                    let _ = answer.send(client_id == "a");
                }
                ClusterRequest::Retained { filter, after, count, answer } => {
                    let _ = answer.send(retained(&filter, after.as_deref(), count));
                }
                ClusterRequest::LedRetained(_) => {}
                ClusterRequest::Retain { answer, .. } => {
                    let _ = answer.send(true);
                }
                ClusterRequest::DeleteRetained { topic, answer } => {
                    let _ = answer.send(topic == "a/b");
                }
                ClusterRequest::Bootstrap { answer } => {
                    let _ = answer.send(Err(BootstrapError::PeerBelongs(0xabc)));
                }
                ClusterRequest::SetFactor { factor, answer } => {
                    let _ = answer.send(match factor {
                        Some(5) => Err(FactorError::TooFewMembers { factor: 5, members: 3 }),
                        _ => Ok(()),
                    });
                }
                ClusterRequest::PlanRecovery(answer) => {
                    let names = |names: &[&str]| names.iter().map(ToString::to_string).collect();
                    let (survivors, given_up) = (names(&["mqtt-0"]), names(&["mqtt-1", "mqtt-2"]));
                    let (shards, whole, incomplete, lost) = (16, 1, 10, 5);
                    let plan =
                        RecoveryPlan { refusal: String::new(), survivors, given_up, shards, whole, incomplete, lost };
                    answer.send(plan).unwrap();
                }
                ClusterRequest::Recover { given_up, answer } => {
                    let right = given_up == ["mqtt-1", "mqtt-2"];
                    answer.send(if right { Ok(()) } else { Err("name exactly these".into()) }).unwrap();
                }
                ClusterRequest::BeginAnew(answer) => answer.send(Err("a peer belongs to a cluster".into())).unwrap(),
                ClusterRequest::Drain { .. } => {}
            }
        }
    });
    let counted = Counters { messages_received: 7, dropped_too_large: 3, ..Counters::default() };
    let workers = workers(2, counted);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let listeners = AdminListeners { all: listener, probes: None };
    tokio::spawn(serve(Some(listeners), state(cluster, workers, token)));
    (address, heartbeat)
}

/// A clock on which cluster time is Unix time.
fn clock_for_admin_test() -> Clock {
    let clock = Clock::of(Box::new(|| 1_000), Box::new(|| 1_000));
    clock.follow(1_000, 1_000, false);
    clock
}

fn state(cluster: ClusterHandle, workers: Vec<WorkerHandle>, token: Option<&str>) -> AdminState {
    let (reload, mut asked) = mpsc::channel::<ReloadRequest>(1);
    tokio::spawn(async move {
        while let Some(request) = asked.recv().await {
            let report = Report { restart_needed: vec!["data_dir".to_owned()], ..Report::default() };
            let _ = match request {
                ReloadRequest::Reload(answer) => {
                    answer.send(Report { reloaded: vec!["limits".to_owned()], ..report }).is_ok()
                }
                ReloadRequest::Last(answer) => answer.send(Report { failed: vec!["acl".to_owned()], ..report }).is_ok(),
                ReloadRequest::Check(text, answer) => {
                    let verdict = if text == "good" { Ok(()) } else { Err(format!("{text} is bad")) };
                    answer.send(verdict).is_ok()
                }
            };
        }
    });
    let (write, read) = (token.map(|token| Arc::new(token.to_owned())), token.map(|_| Arc::new("reads".to_owned())));
    let clock = clock_for_admin_test();
    AdminState {
        engine: "files",
        memory: Arc::default(),
        client_log: Arc::default(),
        peer_files: None,
        spans: Arc::default(),
        monitor: Monitor::new("mqtt-0", clock.clone()),
        clock,
        cluster,
        workers,
        listener_states: vec![ListenerState::plain(true)],
        tokens: Box::new(move || Tokens { write: write.clone(), read: read.clone() }),
        auth: AuthHandle::open(ClientLimits::default()),
        open_metrics: true,
        allow_anonymous: false,
        reload,
        probe: Arc::default(),
        absence_seconds_max: Arc::default(),
        limits: Box::new(ClientLimits::default),
    }
}

/// Workers that answer as if each had one client, `client-0`, `client-1`, …
fn workers(count: u16, counted: Counters) -> Vec<WorkerHandle> {
    let (to_cluster, _) = mpsc::unbounded_channel();
    let handles = mqtt_frontend::worker::channels(count, &to_cluster).into_iter().map(|(_, handle)| handle);
    let answering = handles.enumerate().map(|(number, mut handle)| {
        handle.counters.publish(&counted);
        let (admin_requests, mut asked) = mpsc::channel(8);
        handle.admin_requests = admin_requests;
        tokio::spawn(async move {
            let own = format!("client-{number}");
            while let Some(ask) = asked.recv().await {
                match ask {
                    AdminRequest::Clients { wanted, answer } => {
                        let client = Some(connected_client(&own)).into_iter();
                        let _ = answer.send(client.filter(|_| own > wanted.after).collect());
                    }
                    AdminRequest::Traffic { search, answer } => {
                        let client = MeteredClient { client: connected_client(&own), traffic: Default::default() };
                        let clients = Some((0, client)).filter(|_| own > search.wanted.after).into_iter().collect();
                        let _ = answer.send(FoundClients { clients, has_more_slots: false });
                    }
                    AdminRequest::Users { after, answer, .. } => {
                        let users = [("ann".to_owned(), 1), (format!("user-{number}"), 3)];
                        let users = users.into_iter().filter(|(user, _)| *user > after);
                        let users = users.map(|(user, connections)| UserConnections { user: user.into(), connections });
                        let _ = answer.send(users.collect());
                    }
                    AdminRequest::Rebalance(mqtt_frontend::worker::RebalanceRequest::Count(answer)) => {
                        let _ = answer.send(1);
                    }
                    AdminRequest::Topics(_) | AdminRequest::Rebalance(_) => {}
                    AdminRequest::Disconnect { client_id, answer } => drop(answer.send(client_id == own)),
                    AdminRequest::Subscriptions { answer, .. } => {
                        let client_id = own.as_str().into();
                        let one = Subscribed { client_id, filter: Some("a/#".into()), qos: 1, connected: true };
                        let _ = answer.send(vec![one]);
                    }
                    AdminRequest::SharedGroups { answer, .. } => {
                        let mut groups = SharedGroups::new("", 10);
                        groups.add("$share/g/a", &own.as_str().into(), true, 0);
                        let _ = answer.send(groups);
                    }
                    AdminRequest::Report(_) | AdminRequest::Trace(_) | AdminRequest::Publish(_) => {}
                }
            }
        });
        handle
    });
    answering.collect()
}

#[tokio::test]
async fn clients_of_all_nodes_are_listed_page_by_page_and_disconnected() {
    let address = start(named(), None).await;
    let page = async |query: &str| {
        let (code, body) = ask(address, &format!("GET /api/v1/clients?{query}"), "").await;
        assert_eq!(code, 200, "{body}");
        let page: serde_json::Value = serde_json::from_str(&body).unwrap();
        let clients = page["clients"].as_array().unwrap().iter();
        let clients: Vec<String> =
            clients.map(|client| format!("{} {}", client["node"], client["client_id"])).collect();
        assert_eq!(page["missing"], serde_json::json!(["mqtt-2"]));
        (clients.join(", ").replace('"', ""), page["next"].as_str().unwrap_or_default().to_owned())
    };
    assert_eq!(page("limit=1").await, ("mqtt-0 client-0".to_owned(), "client-0".to_owned()));
    assert_eq!(page("limit=2").await.0, "mqtt-0 client-0, mqtt-1 client-00");
    assert_eq!(page("after=client-00").await, ("mqtt-0 client-1".to_owned(), String::new()));
    for wrong in ["limit=0", "limit=1001", "limit=x"] {
        let (code, body) = ask(address, &format!("GET /api/v1/clients?{wrong}"), "").await;
        assert!(code == 400 && body.contains("from 1 to 1000"), "{wrong}: {code} {body}");
    }
    assert_eq!(ask(address, "DELETE /api/v1/clients/client-1", "").await.0, 204);
    let (code, body) = ask(address, "DELETE /api/v1/clients/nobody", "").await;
    assert!(code == 503 && body.contains("connected to mqtt-2"), "{body}");
}

#[tokio::test]
async fn the_connections_of_a_user_are_added_up_wherever_they_are() {
    let address = start(named(), None).await;
    let page = async |query: &str| {
        let (code, body) = ask(address, &format!("GET /api/v1/users?{query}"), "").await;
        assert_eq!(code, 200, "{body}");
        serde_json::from_str::<serde_json::Value>(&body).unwrap()
    };
    let ann = serde_json::json!({ "user": "ann", "connections": 4 });
    let others = [0, 1].map(|number| serde_json::json!({ "user": format!("user-{number}"), "connections": 3 }));
    let first = page("limit=1").await;
    assert_eq!((&first["users"], &first["next"]), (&serde_json::json!([ann]), &"ann".into()));
    assert_eq!(first["missing"], serde_json::json!(["mqtt-2"]));
    let rest = page("after=ann").await;
    assert_eq!((&rest["users"], &rest["next"]), (&serde_json::json!(others), &serde_json::Value::Null));
    assert_eq!(ask(address, "GET /api/v1/users?limit=0", "").await.0, 400);
}

#[tokio::test]
async fn one_client_is_described_with_its_session() {
    let address = start(named(), None).await;
    let (_, body) = ask(address, "GET /api/v1/clients/a", "").await;
    let known: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!((&known["client_id"], &known["session"]["queued_messages"]), (&"a".into(), &2.into()), "{body}");
    assert_eq!(known["missing"], serde_json::json!(["mqtt-2"]), "once");
}

#[tokio::test]
async fn subscriptions_are_found_by_client_by_filter_and_by_topic() {
    let address = start(named(), None).await;
    for (query, expected) in [
        ("client_id=client-0", "a/#"),
        ("filter=a%2F%23", "away, client-0, client-1"),
        ("topic=a&limit=2", "away, client-0"),
    ] {
        let (code, body) = ask(address, &format!("GET /api/v1/subscriptions?{query}"), "").await;
        assert_eq!(code, 200, "{body}");
        let page: serde_json::Value = serde_json::from_str(&body).unwrap();
        let key = if query.starts_with("client_id") { "filter" } else { "client_id" };
        let found = page["subscriptions"].as_array().unwrap().iter().filter_map(|found| found[key].as_str());
        assert_eq!(found.collect::<Vec<_>>().join(", "), expected, "{body}");
        assert_eq!(page["next"].is_null(), !query.contains("limit"), "{body}");
    }
    for wrong in ["", "filter=a%2F%23%2Fb", "topic=%23", "topic=a&filter=a", "topic=a&limit=0"] {
        assert_eq!(ask(address, &format!("GET /api/v1/subscriptions?{wrong}"), "").await.0, 400, "{wrong}");
    }
}

#[tokio::test]
async fn a_group_is_one_wherever_its_members_are() {
    let (_, body) = ask(start(named(), None).await, "GET /api/v1/groups", "").await;
    let page: serde_json::Value = serde_json::from_str(&body).unwrap();
    let members = ["away", "client-0", "client-00", "client-1"];
    let group = serde_json::json!({
        "group": "$share/g/a", "connected": 3, "away": 1, "queued_messages": 9, "members": members,
    });
    assert_eq!(page["groups"], serde_json::json!([group]), "{body}");
}

#[tokio::test]
async fn a_trace_begins_with_the_first_request_and_goes_on_with_the_next() {
    let address = start(named(), None).await;
    let read = async |after: &str| {
        let (code, body) = ask(address, &format!("GET /api/v1/trace?client_id=c&after={after}"), "").await;
        assert_eq!(code, 200, "{body}");
        serde_json::from_str::<serde_json::Value>(&body).unwrap()["next"].as_str().unwrap().to_owned()
    };
    assert_eq!(read("%7B%7D").await, "{}");
    assert_eq!(read("%7B%22mqtt-0%22%3A7%7D").await, r#"{"mqtt-0":7}"#);
    for wrong in ["", "client_id=c&after=7", "filter=a%2F%23%2Fb", "filter=%24share%2Fg%2Fa"] {
        assert_eq!(ask(address, &format!("GET /api/v1/trace?{wrong}"), "").await.0, 400, "{wrong}");
    }
    for other in 1..limits::TRACES_MAX {
        assert_eq!(ask(address, &format!("GET /api/v1/trace?client_id={other}"), "").await.0, 200);
    }
    assert_eq!(ask(address, "GET /api/v1/trace?client_id=x", "").await.0, 409);
}

#[tokio::test]
async fn every_node_tells_its_figures_and_its_limits() {
    let address = start(named(), None).await;
    let (_, body) = ask(address, "GET /api/v1/nodes", "").await;
    let page: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!((&page["nodes"][0]["node"], &page["nodes"][0]["messages_received"]), (&"mqtt-0".into(), &14.into()));
    for path in ["health", "history", "events"] {
        let (code, body) = ask(address, &format!("GET /api/v1/{path}"), "").await;
        assert!(code == 200 && body.contains(r#""missing":["mqtt-2"]"#), "{path}: {body}");
    }
    let (_, body) = ask(address, "GET /api/v1/limits", "").await;
    assert!(body.contains("\"receive_maximum\":1024"), "{body}");
}

#[tokio::test]
async fn no_rebalance_begins_while_a_member_is_silent() {
    let address = start(healthy(), None).await;
    for request in ["GET /api/v1/rebalance", "DELETE /api/v1/rebalance"] {
        let (code, body) = ask(address, request, "").await;
        assert!(code == 200 && body.contains("mqtt-2 does not answer"), "{body}");
        assert!(body.contains(r#""balanced":false"#), "{body}");
    }
    assert_eq!(ask(address, "POST /api/v1/rebalance", "").await.0, 409);
}

/// The document describes the routes, and [`ask_as`] compares every answer with it.
#[tokio::test]
async fn the_openapi_document_has_every_route_and_no_other() {
    let (_, routes) = include_str!("lib.rs").split_once("let api = Router::new()").unwrap();
    let mut routes = routes.split_once(".method_not_allowed_fallback").unwrap().0.to_owned();
    for merged in routes.clone().split(".merge(").skip(1) {
        let path = format!("{}/src/{}.rs", env!("CARGO_MANIFEST_DIR"), merged.split_once("::").unwrap().0);
        let source = std::fs::read_to_string(path).unwrap();
        routes.push_str(source.split_once("fn routes()").unwrap().1.split_once("\n}").unwrap().0);
    }
    let mut routed = Vec::new();
    for route in routes.split(".route(").skip(1) {
        let path = route.split('"').nth(1).unwrap();
        for method in ["get", "put", "post", "delete"] {
            if route.contains(&format!("{method}(")) {
                routed.push((path.to_owned(), method.to_uppercase()));
            }
        }
    }
    routed.sort();
    let operations = openapi::tests::operations().into_iter().map(|(path, method, _)| (path, method));
    let mut described: Vec<_> = operations.collect();
    described.sort();
    assert_eq!(described, routed);
    let (code, body) = ask(start(healthy(), None).await, "GET /api/v1/openapi.json", "").await;
    assert!(code == 200 && body.contains(concat!("\"version\":\"", env!("CARGO_PKG_VERSION"))), "{body}");
}

/// To update the page: `UPDATE_DOCS=1 cargo test --lib the_list_of`.
#[test]
fn the_list_of_requests_in_the_documentation_is_made_of_the_openapi_document() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/src/reference/admin-api.md");
    let stored = std::fs::read_to_string(path).unwrap();
    let mark = "<!-- The rest is generated from `broker/crates/admin/src/openapi.yaml`. -->\n";
    let (by_hand, _) = stored.split_once(mark).unwrap();
    let mut page = format!("{by_hand}{mark}\n| request below `/api/v1` | answers |\n| --- | --- |\n");
    for (path, method, operation) in openapi::tests::operations() {
        let parameters = operation["parameters"].as_array().into_iter().flatten();
        let names: Vec<String> = parameters
            .map(|parameter| match parameter["$ref"].as_str() {
                Some(place) => place.rsplit('/').next().unwrap().to_lowercase(),
                None => parameter["name"].as_str().unwrap().to_owned(),
            })
            .collect();
        let query = if names.is_empty() { String::new() } else { format!("?{}", names.join("&")) };
        let words: Vec<&str> = ["summary", "description"].iter().filter_map(|key| operation[key].as_str()).collect();
        page.push_str(&format!("| `{method} {path}{query}` | {} |\n", words.join(". ")));
    }
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(path, &page).unwrap();
    }
    assert!(
        std::fs::read_to_string(path).unwrap() == page,
        "docs/src/reference/admin-api.md is stale: run this test with UPDATE_DOCS=1"
    );
}

#[tokio::test]
async fn a_reload_says_what_is_in_force_and_what_waits() {
    let address = start(healthy(), None).await;
    let (code, body) = ask(address, "POST /api/v1/reload", "").await;
    assert_eq!(code, 200);
    let json: serde_json::Value = serde_json::from_str(&body).unwrap();
    let none: [&str; 0] = [];
    let waits = ["data_dir"];
    let expected = serde_json::json!({"config_sha256": null, "users_sha256": null, "reloaded": ["limits"], "restart_needed": waits, "failed": none});
    assert_eq!(json, expected);

    let (code, body) = ask(address, "GET /api/v1/reload", "").await;
    let last: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!((code, &last["failed"][0]), (200, &serde_json::json!("acl")), "{body}");
}

#[tokio::test]
async fn a_configuration_is_checked_without_being_taken() {
    let address = start(healthy(), None).await;
    let check = async |text: &str| {
        let headers = format!("content-type: text/plain\r\ncontent-length: {}\r\n\r\n{text}", text.len());
        ask(address, "POST /api/v1/config/check", &headers).await
    };
    assert_eq!(check("good").await, (204, String::new()));
    let (code, body) = check("this").await;
    assert!(code == 422 && body.contains("this is bad"), "{code} {body}");
}

async fn ask(address: std::net::SocketAddr, what: &str, headers: &str) -> (u16, String) {
    ask_as(address, "x", what, headers).await
}

/// Sends the request with this `Host` header.
async fn ask_as(address: std::net::SocketAddr, host: &str, what: &str, headers: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = format!("{what} HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\n{headers}\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    let code = answer.split(' ').nth(1).unwrap().parse().unwrap();
    let body = answer.split_once("\r\n\r\n").unwrap().1.to_owned();
    let (method, path) = what.split_once(' ').unwrap();
    if let Some(path) = path.strip_prefix("/api/v1") {
        openapi::tests::check(method, path, code, &body);
    }
    (code, body)
}

/// One that knows its name.
fn named() -> Status {
    Status { name: "mqtt-0".into(), ..healthy() }
}

fn healthy() -> Status {
    let member = MemberStatus {
        origin: Default::default(),
        name: "mqtt-0".into(),
        address: "mqtt-0.peers:7883".into(),
        state: MemberState::Active,
        shards_led: 16,
        replicas: 16,
        connections: 4,
        sessions: 2,
        version: "0.1.0".into(),
        zone: "a".into(),
        why_keep: "it is the only member".into(),
        catching_up: String::new(),
    };
    Status {
        cluster: 0xabc,
        serving: true,
        factor: 1,
        factor_wanted: 3,
        shards: 16,
        members: vec![member],
        ..Status::default()
    }
}

#[tokio::test]
async fn health_and_readiness_are_told_apart_and_in_words() {
    let address = start(Status { not_ready: "drains".into(), ..healthy() }, None).await;
    assert_eq!(ask(address, "GET /healthz", "").await.0, 200);
    let (code, words) = ask(address, "GET /readyz", "").await;
    assert_eq!((code, words.trim()), (503, "not ready: drains"));
    let address = start(healthy(), None).await;
    assert_eq!(ask(address, "GET /readyz", "").await.0, 200);
}

#[tokio::test]
async fn the_cluster_is_described_as_the_operator_reads_it() {
    let address = start(Status { not_failover_ready: "one member".into(), ..healthy() }, None).await;
    let (code, body) = ask(address, "GET /api/v1/cluster", "").await;
    assert_eq!(code, 200);
    let json: serde_json::Value = serde_json::from_str(&body).unwrap();
    let expected = serde_json::json!({
        "cluster_id": "0000000000000abc", "initialised": true, "version": env!("CARGO_PKG_VERSION"),
        "cluster_version": 2, "cluster_version_max": 5,
        "by_majority": true, "failover_ready": false, "failover_reason": "one member",
        "survives": {"nodes": 0, "zones": null}, "replication_factor": 1,
        "replication_factor_wanted": 3, "replication_progress": "",
        "members": [{
            "id": "0000000000000000", "name": "mqtt-0", "address": "mqtt-0.peers:7883", "state": "active",
            "shards_led": 16, "replicas": 16, "connections": 4, "version": "0.1.0",
            "zone": "a", "may_stop": false, "why_not_stop": "it is the only member",
            "catching_up": "",
        }],
        "shards": {"total": 16, "under_replicated": 0, "without_leader": 0},
        "connections": 4, "sessions": 2, "damaged": [], "recoveries": [],
    });
    assert_eq!(json, expected);
}

#[tokio::test]
async fn an_upgrade_that_cannot_be_finalized_names_the_member() {
    let (code, body) = ask(start(healthy(), None).await, "POST /api/v1/cluster/finalize", "").await;
    assert!(code == 409 && body.contains("mqtt-2 cannot be reached"), "{code} {body}");
}

#[tokio::test]
async fn a_node_that_may_not_bootstrap_says_why() {
    let (code, body) = ask(start(healthy(), None).await, "POST /api/v1/cluster/bootstrap", "").await;
    assert_eq!(code, 409);
    assert!(body.contains("a peer belongs to cluster 0000000000000abc"), "{body}");
}

#[tokio::test]
async fn a_node_without_contact_to_a_majority_calls_nothing_ready_for_failover() {
    let cut_off = || Status { not_ready: "has no contact with a majority of the cluster".into(), ..healthy() };
    for status in [cut_off(), Status::default()] {
        let address = start(status, None).await;
        let (_, body) = ask(address, "GET /api/v1/cluster", "").await;
        let json: serde_json::Value = serde_json::from_str(&body).unwrap();
        assert_eq!((&json["by_majority"], &json["failover_ready"]), (&false.into(), &false.into()), "{body}");
        let (_, metrics) = ask(address, "GET /metrics", "").await;
        assert!(metrics.contains("\nmqtt_broker_failover_ready 0\n"), "{metrics}");
    }
}

#[tokio::test]
async fn a_node_says_of_itself_whether_it_can_store() {
    let full = Status { name: "mqtt-0".into(), storage: Health::Full, ..healthy() };
    let node = serde_json::json!({
        "name": "mqtt-0", "version": env!("CARGO_PKG_VERSION"), "ready": true, "not_ready": "",
        "cluster_id": "0000000000000abc", "empty": false, "left": false, "engine": "files",
        "storage": {"state": "full", "reason": ""},
    });
    let address = start(full, None).await;
    let (code, body) = ask(address, "GET /api/v1/node", "").await;
    assert_eq!((code, serde_json::from_str::<serde_json::Value>(&body).unwrap()), (200, node));
    let (_, metrics) = ask(address, "GET /metrics", "").await;
    assert!(metrics.contains("\nmqtt_broker_storage_refuses 1\n"), "{metrics}");

    let failed = Status { not_ready: "drains".into(), storage: Health::Failed("sync failed".into()), ..healthy() };
    let (_, body) = ask(start(failed, None).await, "GET /api/v1/node", "").await;
    let json: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!((&json["ready"], &json["not_ready"]), (&serde_json::json!(false), &serde_json::json!("drains")));
    assert_eq!(json["storage"], serde_json::json!({"state": "failed", "reason": "sync failed"}));

    let address = start(healthy(), None).await;
    let (_, body) = ask(address, "GET /api/v1/node", "").await;
    assert!(body.contains(r#""storage":{"state":"healthy","reason":""}"#), "{body}");
    assert!(ask(address, "GET /metrics", "").await.1.contains("\nmqtt_broker_storage_refuses 0\n"));
}

#[tokio::test]
async fn a_damaged_replica_is_told_everywhere() {
    let replica = DamagedReplica { reason: "log-0000000000000001 at byte 7".into(), stage: Stage::Rebuilding };
    let damaged = [(GroupId(4), replica)].into();
    let address = start(Status { damaged, rebuilt: 2, ..healthy() }, None).await;
    let (code, body) = ask(address, "GET /readyz", "").await;
    assert_eq!(code, 200, "others serve the shard");
    assert!(body.contains("shard 3 was damaged here (log-0000000000000001 at byte 7): it is being rebuilt"), "{body}");
    let (_, body) = ask(address, "GET /metrics", "").await;
    for line in ["mqtt_broker_replicas_damaged 1", "mqtt_broker_replicas_rebuilt_total 2"] {
        assert!(body.contains(line), "{line}: {body}");
    }
    let (_, body) = ask(address, "GET /api/v1/cluster", "").await;
    let json: serde_json::Value = serde_json::from_str(&body).unwrap();
    let told = serde_json::json!([{
        "group": "shard 3", "stage": "rebuilding", "reason": "log-0000000000000001 at byte 7",
    }]);
    assert_eq!(json["damaged"], told);
}

#[tokio::test]
async fn a_member_is_told_to_leave_and_an_unknown_one_is_not_found() {
    let address = start(healthy(), None).await;
    assert_eq!(ask(address, "POST /api/v1/cluster/members/mqtt-1/leave", "").await.0, 202);
    assert_eq!(ask(address, "DELETE /api/v1/cluster/members/mqtt-1/leave", "").await.0, 202);
    let (code, body) = ask(address, "POST /api/v1/cluster/members/mqtt-9/leave", "").await;
    assert_eq!(code, 404);
    assert!(body.contains("no member of that name"), "{body}");
    let (code, body) = ask(address, "POST /api/v1/cluster/members/nobody-to-ask/leave", "").await;
    assert_eq!(code, 503);
    assert!(body.contains("try again"), "{body}");
    assert_eq!(ask(address, "POST /api/v1/cluster/members/%ff/leave", "").await.0, 400);
    assert_eq!(ask(address, "POST /api/v1/drain", "").await.0, 202);
}

#[tokio::test]
async fn the_api_asks_for_its_token_and_nothing_else_does() {
    let address = start(healthy(), Some("secret")).await;
    for wrong in
        ["", "authorization: Bearer wrong!\r\n", "authorization: Bearer secre\r\n", "authorization: secret\r\n"]
    {
        let (code, body) = ask(address, "GET /api/v1/cluster", wrong).await;
        assert_eq!(code, 401, "{wrong:?}");
        assert!(body.contains("admin.token_file"), "{body}");
    }
    for right in ["authorization: Bearer secret\r\n", "Authorization: bearer secret\r\n"] {
        assert_eq!(ask(address, "GET /api/v1/cluster", right).await.0, 200, "{right:?}");
    }
    for what in ["POST /api/v1/drain", "POST /api/v1/cluster/members/mqtt-1/leave", "GET /api/v1/nowhere"] {
        assert_eq!(ask(address, what, "").await.0, 401, "{what}");
    }
    assert_eq!(ask(address, "GET /healthz", "").await.0, 200);
    assert_eq!(ask(address, "GET /metrics", "").await.0, 200);
}

#[tokio::test]
async fn metrics_add_the_workers_up_and_tell_drops_by_reason() {
    let totals = Totals { refused_retained_full: 9, queued_items: 8, ..Totals::default() };
    let address = start(Status { forwards_dropped: 5, totals, ..healthy() }, None).await;
    let (_, body) = ask(address, "GET /metrics", "").await;
    for line in [
        "mqtt_broker_messages_received_total 14",
        "mqtt_broker_messages_dropped_total{reason=\"too_large\"} 6",
        "mqtt_broker_messages_dropped_total{reason=\"node_not_reached\"} 5",
        "mqtt_broker_messages_dropped_total{reason=\"retained_full\"} 9",
        "mqtt_broker_queued_messages 8",
        "mqtt_broker_members 1",
        "mqtt_broker_cluster_connections 4",
        "mqtt_broker_cluster_sessions 2",
        "mqtt_broker_shards 16",
        "mqtt_broker_serving 1",
    ] {
        assert!(body.contains(line), "no {line:?} in\n{body}");
    }
}

#[tokio::test]
async fn metrics_are_well_formed_and_each_is_explained_once() {
    let address = start(healthy(), None).await;
    let (code, body) = ask(address, "GET /metrics", "").await;
    assert_eq!(code, 200);
    let body = body.strip_suffix("# EOF\n").expect("the end is marked");
    let mut explained = std::collections::BTreeMap::new();
    let mut samples = std::collections::BTreeSet::new();
    for line in body.lines() {
        if let Some(help) = line.strip_prefix("# HELP ") {
            let (name, words) = help.split_once(' ').unwrap();
            assert!(words.len() > 1 && !words.ends_with(".."), "{line}");
            assert_eq!(explained.insert(name.to_owned(), None), None, "{name} is explained twice");
        } else if let Some(kind) = line.strip_prefix("# TYPE ") {
            let (name, kind) = kind.split_once(' ').unwrap();
            explained.get_mut(name).unwrap().replace(kind.to_owned());
        } else {
            let (sample, value) = line.rsplit_once(' ').unwrap();
            assert!(value.parse::<f64>().is_ok(), "{line}");
            assert!(samples.insert(sample), "{sample} is there twice");
            let name = sample.split('{').next().unwrap();
            let (family, kind) = match name.rsplit_once('_') {
                Some((family, "total")) => (family, "counter"),
                Some((family, "bucket" | "sum" | "count")) => (family, "histogram"),
                _ => (name, "gauge"),
            };
            assert_eq!(explained.get(family).and_then(Option::as_deref), Some(kind), "{line}");
            // Those of the process have the names that Prometheus gives them everywhere.
            assert!(name.starts_with("mqtt_broker_") || name.starts_with("process_"), "{line}");
        }
    }
    let counters = Counters::default();
    let drops = counters.named().filter(|(name, ..)| name.starts_with("dropped_")).count();
    let told = samples.iter().filter(|sample| sample.starts_with("mqtt_broker_messages_dropped_total{")).count();
    // The reasons that are not counted by workers: other nodes' links, queues, and retained messages.
    assert_eq!(told, drops + CLUSTER_REASONS.len());
    let refusals = counters.named().filter(|(name, ..)| name.starts_with("refused_")).count();
    let told = samples.iter().filter(|sample| sample.starts_with("mqtt_broker_refused_total{")).count();
    assert_eq!(told, refusals);
}

/// The reasons that are not counted by workers.
const CLUSTER_REASONS: [(&str, &str); 5] = [
    ("node_not_reached", "The link to the node of a connected subscriber was down or full"),
    ("queue_expired", "The message had expired in a queue that was full, or whose shard was filling up"),
    ("queue_full", "The queue of a persistent session, or of its shard, was full"),
    ("retained_full", "The shard had no capacity for another retained message"),
    (
        "retained_share",
        "The publisher's user would have had more retained messages in the shard than were left for others",
    ),
];

/// To update the page: `UPDATE_DOCS=1 cargo test --lib the_list_of_metrics`.
#[tokio::test]
async fn the_list_of_metrics_in_the_documentation_is_made_of_what_is_served() {
    let address = start(healthy(), None).await;
    let (_, body) = ask(address, "GET /metrics", "").await;
    let mut page = String::from(
        "# Metrics of a broker\n\n\
         <!-- Generated from what `/metrics` serves, by `UPDATE_DOCS=1 cargo test --lib the_list_of_metrics`. -->\n\n\
         `GET /metrics` of the admin address answers in the text format of OpenMetrics. It needs no token unless\n\
         `admin.open_metrics` is false. Each broker reports about itself, or about the cluster as it sees it. The names are stable.\n\n\
         | metric | type | meaning |\n| --- | --- | --- |\n",
    );
    let mut help = "";
    for line in body.lines() {
        if let Some(line) = line.strip_prefix("# HELP ") {
            help = line.split_once(' ').unwrap().1;
        } else if let Some((name, kind)) = line.strip_prefix("# TYPE ").and_then(|line| line.split_once(' ')) {
            let total = if kind == "counter" { "_total" } else { "" };
            page.push_str(&format!("| `{name}{total}` | {kind} | {help} |\n"));
        }
    }
    let counters = Counters::default();
    for family in ["messages_dropped", "refused"] {
        page.push_str(&format!(
            "\n## `mqtt_broker_{family}_total`, by `reason`\n\n| reason | meaning |\n| --- | --- |\n"
        ));
        for sample in body.lines() {
            let reason = sample.strip_prefix(&format!("mqtt_broker_{family}_total{{reason=\""));
            let Some(reason) = reason.and_then(|rest| rest.split('"').next()) else { continue };
            let counter = format!("{}_{reason}", family.trim_start_matches("messages_"));
            let by_workers = counters.named().find(|(name, ..)| *name == counter).map(|(_, help, _)| help.trim());
            let by_cluster = CLUSTER_REASONS.iter().find(|(name, _)| *name == reason).map(|(_, help)| *help);
            let meaning = by_workers.or(by_cluster).unwrap_or_else(|| panic!("{reason} is not in CLUSTER_REASONS"));
            page.push_str(&format!("| `{reason}` | {} |\n", meaning.trim_end_matches('.')));
        }
    }
    page.push_str("\nThe metrics of the operator are listed in [Monitoring](../operating/monitoring.md).\n");
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/src/reference/metrics.md");
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(path, &page).unwrap();
    }
    let stored = std::fs::read_to_string(path).unwrap_or_default();
    assert!(stored == page, "docs/src/reference/metrics.md is stale: run this test with UPDATE_DOCS=1");
}

#[tokio::test]
async fn a_node_that_stands_still_is_neither_healthy_nor_ready() {
    let (address, heartbeat) = start_beating(healthy(), None).await;
    heartbeat.store(1, Ordering::Relaxed);
    assert_eq!(ask(address, "GET /healthz", "").await.0, 200);
    pass(limits::HEARTBEAT_SILENCE_MAX + Duration::from_secs(1)).await;
    for path in ["/healthz", "/readyz"] {
        let (code, words) = ask(address, &format!("GET {path}"), "").await;
        assert_eq!(code, 503, "{path}");
        assert!(words.contains("the cluster's thread has not moved for 31 s"), "{words}");
    }
    heartbeat.store(2, Ordering::Relaxed);
    assert_eq!(ask(address, "GET /healthz", "").await.0, 200);
    assert_eq!(ask(address, "GET /readyz", "").await.0, 200);
}

#[tokio::test(start_paused = true)]
async fn the_heart_of_a_running_node_beats() {
    use std::rc::Rc;

    use mqtt_cluster::links::net::alone::AloneNet;
    use mqtt_storage::{Log, MemoryDisk, Options};

    let (channels, cluster) = api::channels();
    let (_to_cluster, from_workers) = tokio::sync::mpsc::unbounded_channel();
    let origin = mqtt_model::identity::NodeIncarnation::default();
    let options = Options { identity: origin.node.0, limits: Default::default() };
    let config = api::ClusterConfig {
        name: "mqtt-0".into(),
        zone: String::new(),
        address: String::new(),
        listen: None,
        peers: Vec::new(),
        version: String::new(),
        founding: api::Founding::Never,
        outlived: Box::new(|_| {}),
        is_memory_scarce: Box::new(|| false),
        is_removed_user: Box::new(|_| false),
        initial_version: mqtt_model::cluster_version::ClusterVersion::NEWEST,
        congestion: Box::new(|| Duration::from_millis(500)),
        runnable_time: Box::new(|| None),
        founded: Box::new(|| {}),
        shards: 1,
        factor: None,
        queues: Default::default(),
        repair_after: std::time::Duration::from_secs(300),
        commit_delay: std::time::Duration::ZERO,
        take_over: None,
        settings: Default::default(),
        spans: None,
        seed: 1,
    };
    let local = tokio::task::LocalSet::new();
    let run = local.run_until(async move {
        let (log, _) = Log::open(Rc::new(MemoryDisk::default()), options).await.unwrap();
        let net = Rc::new(AloneNet);
        let world =
            api::ClusterWorld { origin, net, log, from_workers, to_workers: Vec::new(), clock: clock_for_admin_test() };
        let watch = async {
            let mut beats = Vec::new();
            while beats.len() < 3 {
                // Two intervals, because at the exact time of a heartbeat the order is random.
                tokio::time::sleep(2 * api::HEARTBEAT).await;
                beats.push(cluster.heartbeat.load(Ordering::Relaxed));
            }
            beats
        };
        tokio::select! {
            ended = api::run(config, world, channels) => panic!("it has ended: {ended:?}"),
            beats = watch => beats,
        }
    });
    let beats = run.await;
    assert!(beats[0] >= 1 && beats.is_sorted_by(|a, b| a < b), "{beats:?}");
}

#[tokio::test]
async fn a_node_without_a_cluster_is_healthy_but_not_ready_and_says_so() {
    let address = start(Status::default(), None).await;
    assert_eq!(ask(address, "GET /healthz", "").await.0, 200);
    let (code, words) = ask(address, "GET /readyz", "").await;
    assert_eq!((code, words.trim()), (503, "not ready: has not joined a cluster yet"));
    let (_, body) = ask(address, "GET /api/v1/cluster", "").await;
    let json: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!(json["initialised"], false);
}

#[tokio::test]
async fn silent_connections_keep_nobody_waiting_and_are_let_go() {
    let address = start(healthy(), None).await;
    let mut silent = Vec::new();
    for _ in 0..2 * limits::ADMIN_CONNECTIONS_MAX {
        let mut stream = TcpStream::connect(address).await.unwrap();
        // Some were already closed in favour of newer ones.
        let _ = stream.write_all(b"GET /healthz HT").await;
        silent.push(stream);
        if silent.len() % 64 == 0 {
            let asked = tokio::time::timeout(Duration::from_secs(5), ask(address, "GET /healthz", "")).await;
            assert_eq!(asked.expect("nobody waits for the silent").0, 200);
        }
    }
    pass(limits::ADMIN_HEAD).await;
    for mut stream in silent {
        let mut rest = Vec::new();
        // Closed or reset: either is correct.
        let _ = tokio::time::timeout(Duration::from_secs(5), stream.read_to_end(&mut rest)).await.unwrap();
        assert!(rest.is_empty());
    }
}

#[tokio::test]
async fn the_subscriptions_of_a_connected_client_are_as_the_document_says() {
    let (code, body) = ask(start(named(), None).await, "GET /api/v1/clients/client-0/subscriptions", "").await;
    assert_eq!((code, body.as_str()), (200, r#"{"subscriptions":[{"filter":"a/#","qos":1}]}"#));
}

#[tokio::test]
async fn another_machine_needs_no_token_only_if_anonymous_requests_are_allowed() {
    use hyper::service::Service as _;

    for (allow_anonymous, status) in [(false, StatusCode::FORBIDDEN), (true, StatusCode::OK)] {
        let (_channels, cluster) = api::channels();
        let pulse = Pulse::new(cluster.heartbeat.clone());
        let node = AdminState { allow_anonymous, ..state(cluster, Vec::new(), None) };
        let shared =
            Arc::new(Shared { node, pulse, denied: Mutex::default(), rebalance: rebalance::OwnRun::default() });
        let service = hyper_util::service::TowerToHyperService::new(router(shared));
        for path in ["/api/v1/limits", "/"] {
            let from = RequestAddress([192, 0, 2, 1].into());
            let request = Request::get(path).extension(from).body(axum::body::Body::empty()).unwrap();
            let response = service.call(request).await.unwrap();
            assert_eq!(response.status(), status, "{path}");
            let body = axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap();
            assert!(allow_anonymous || String::from_utf8_lossy(&body).contains("admin.allow_anonymous"), "{body:?}");
        }
    }
}

#[tokio::test]
async fn a_borrowed_name_gets_no_metrics_that_are_not_open() {
    let (_channels, cluster) = api::channels();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let closed = AdminState { open_metrics: false, ..state(cluster, Vec::new(), None) };
    tokio::spawn(serve(Some(AdminListeners { all: listener, probes: None }), closed));
    for (host, code) in [("rebound.example.com", 401), ("localhost", 200)] {
        assert_eq!(ask_as(address, host, "GET /metrics", "").await.0, code, "{host}");
    }
}

#[tokio::test]
async fn web_pages_and_borrowed_names_get_nothing_and_a_read_token_changes_nothing() {
    let open = start(healthy(), None).await;
    for (headers, code) in [("origin: https://evil.example\r\n", 403), ("origin: null\r\n", 403), ("", 202)] {
        assert_eq!(ask(open, "POST /api/v1/drain", headers).await.0, code, "{headers}");
    }
    for (host, code) in [
        ("rebound.example.com", 403),
        ("127.0.0.1.nip.example:8080", 403),
        ("127.0.0.1:8080", 200),
        ("[::1]:8080", 200),
        ("localhost", 200),
        ("mqtt-0", 200),
    ] {
        assert_eq!(ask_as(open, host, "GET /api/v1/cluster", "").await.0, code, "{host}");
    }
    let closed = start(healthy(), Some("token")).await;
    let bearer = |token: &str| format!("authorization: Bearer {token}\r\n");
    for (what, token, code) in [
        ("GET /api/v1/cluster", "token", 200),
        ("GET /api/v1/cluster", "reads", 200),
        ("GET /api/v1/cluster", "toke", 401),
        ("POST /api/v1/drain", "reads", 403),
        ("POST /api/v1/drain", "token", 202),
    ] {
        let host = "mqtt-0.mqtt.default.svc.cluster.local:8080";
        assert_eq!(ask_as(closed, host, what, &bearer(token)).await.0, code, "{what} {token}");
    }
    let page = format!("{}origin: https://evil.example\r\n", bearer("token"));
    assert_eq!(ask(closed, "POST /api/v1/drain", &page).await.0, 403);
}

#[tokio::test]
async fn a_large_body_is_refused_before_anything_is_done() {
    let address = start(healthy(), None).await;
    let length = |bytes| format!("content-length: {bytes}\r\n");
    let (code, body) = ask(address, "POST /api/v1/drain", &length(limits::ADMIN_BODY_BYTES_MAX + 1)).await;
    assert_eq!(code, 413);
    assert!(body.contains("too large"), "{body}");
    assert_eq!(ask(address, "POST /api/v1/drain", &length(limits::ADMIN_BODY_BYTES_MAX)).await.0, 202);
}

#[tokio::test]
async fn stored_sessions_are_listed_page_by_page_and_ended() {
    let address = start(healthy(), None).await;
    let (code, body) = ask(address, "GET /api/v1/sessions?limit=2", "").await;
    let page: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!((code, &page["next"]), (200, &"b".into()), "{body}");
    assert_eq!(page["sessions"][0]["client_id"], "a");
    assert_eq!(page["sessions"][1]["queued_messages"], 2);
    assert_eq!(page["missing"], serde_json::json!(["shard 3"]));
    let (_, body) = ask(address, "GET /api/v1/sessions?after=b", "").await;
    let page: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!((page["sessions"].as_array().unwrap().len(), page["next"].is_null()), (1, true), "{body}");
    assert_eq!(ask(address, "GET /api/v1/sessions?limit=0", "").await.0, 400);
    assert_eq!(ask(address, "DELETE /api/v1/sessions/a", "").await.0, 204);
    assert_eq!(ask(address, "DELETE /api/v1/sessions/z", "").await.0, 404);
}

#[tokio::test]
async fn retained_messages_are_listed_page_by_page_shown_and_ended() {
    let address = start(healthy(), None).await;
    let (code, body) = ask(address, "GET /api/v1/retained?limit=1", "").await;
    let page: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!((code, &page["next"]), (200, &"a/b".into()), "{body}");
    let first = serde_json::json!({ "topic": "a/b", "qos": 1, "payload_bytes": 3, "expires_at_ms": 7 });
    assert_eq!(page["retained"], serde_json::json!([first]));
    let (_, body) = ask(address, "GET /api/v1/retained?after=a%2Fb", "").await;
    let page: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!((&page["retained"][0]["topic"], page["next"].is_null()), (&"c".into(), true), "{body}");
    for wrong in ["limit=0", "limit=1001", "limit=x", "filter=a%2F%23%2Fb", "filter=%24share%2Fg%2Fa", "filter="] {
        assert_eq!(ask(address, &format!("GET /api/v1/retained?{wrong}"), "").await.0, 400, "{wrong}");
    }
    assert_eq!(ask(address, "GET /api/v1/retained/a%2Fb", "").await, (200, "<b>".to_owned()));
    for (method, topic, code) in
        [("DELETE", "a%2Fb", 204), ("DELETE", "z", 404), ("GET", "z", 404), ("GET", "%23", 400), ("DELETE", "%ff", 400)]
    {
        let what = format!("{method} /api/v1/retained/{topic}");
        assert_eq!(ask(address, &what, "").await.0, code, "{what}");
    }
    let address = start(healthy(), Some("token")).await;
    assert_eq!(ask(address, "DELETE /api/v1/retained/a%2Fb", "").await.0, 401);
}

#[tokio::test]
async fn a_request_that_the_cluster_never_answers_is_answered_in_time() {
    let (mut channels, cluster) = api::channels();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let listeners = AdminListeners { all: listener, probes: None };
    tokio::spawn(serve(Some(listeners), state(cluster, Vec::new(), None)));
    let asked = tokio::spawn(async move { ask(address, "POST /api/v1/cluster/members/mqtt-1/leave", "").await });
    let held = async {
        loop {
            match channels.next_request().await {
                Some(ClusterRequest::AnswerMembers(_)) => {}
                held => return held,
            }
        }
    };
    let held = tokio::time::timeout(Duration::from_secs(5), held).await.unwrap();
    pass(limits::ADMIN_REQUEST_WAIT).await;
    let (code, body) = tokio::time::timeout(Duration::from_secs(5), asked).await.unwrap().unwrap();
    assert_eq!(code, 503);
    assert!(body.contains("no answer within 5 s"), "{body}");
    drop((held, channels));
    let (code, body) = ask(address, "POST /api/v1/drain", "").await;
    assert_eq!(code, 503);
    assert!(body.contains("this node is ending"), "{body}");
}

/// Advances the paused clock in one step.
async fn pass(time: Duration) {
    tokio::time::pause();
    tokio::time::advance(time).await;
    tokio::time::resume();
}

#[tokio::test]
async fn the_wrong_method_is_told_as_json() {
    let address = start(healthy(), None).await;
    for what in ["POST /healthz", "GET /api/v1/drain", "PUT /api/v1/cluster"] {
        let (code, body) = ask(address, what, "").await;
        assert_eq!(code, 405, "{what}");
        let json: serde_json::Value = serde_json::from_str(&body).unwrap();
        assert!(json["error"].as_str().unwrap().contains("another method"), "{body}");
    }
}

#[tokio::test]
async fn what_is_not_there_is_said_to_be_nowhere() {
    let address = start(healthy(), None).await;
    let (code, body) = ask(address, "GET /nowhere", "").await;
    assert_eq!(code, 404);
    assert!(body.contains("/api/v1/cluster"), "{body}");
}

#[tokio::test]
async fn queues_are_set_for_the_cluster_and_what_is_wrong_is_named() {
    let address = start(healthy(), None).await;
    let set = async |body: &str| {
        let headers = format!("content-length: {}\r\n\r\n{body}", body.len());
        ask(address, "PUT /api/v1/queues", &headers).await
    };
    let (code, body) = ask(address, "GET /api/v1/queues", "").await;
    let by_default = r#"{"overflow":"drop_oldest","messages_max":100000,"bytes_max":67108864,"classes":[],"#;
    assert!(code == 200 && body.starts_with(by_default), "{code} {body}");
    let (code, body) = set(r#"{"overflow":"refuse","messages_max":7}"#).await;
    let changed = r#"{"overflow":"refuse","messages_max":7,"bytes_max":67108864,"#;
    assert!(code == 200 && body.starts_with(changed), "{code} {body}");
    let (code, body) = set(r#"{"bytes_max":134217729}"#).await;
    assert!(code == 409 && body.contains("queues.bytes_max") && body.contains("ctl finalize"), "{code} {body}");
    for (wrong, named) in [
        (r#"{"overflow":"drop"}"#, "drop_oldest, drop_newest or refuse"),
        (r#"{"messages_max":0}"#, "queues.messages_max: 0: choose from 1"),
        (r#"{"classes":[{"name":"a"}]}"#, "set user, client_id or both"),
        (r#"{"per_shard":{"sessions_max":1}}"#, "queues.per_shard.sessions_max: 1: choose from 100"),
        (r#"{"bytes":1}"#, "bytes"),
    ] {
        let (code, body) = set(wrong).await;
        assert!(code == 422 && body.contains(named), "{code} {body}");
    }
}

#[tokio::test]
async fn a_recovery_says_first_what_is_lost_and_wants_the_names_of_those_who_are_given_up() {
    let address = start(healthy(), None).await;
    let (code, body) = ask(address, "GET /api/v1/recovery", "").await;
    let plan: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!(
        (code, &plan["needed"], &plan["give_up"]),
        (200, &true.into(), &serde_json::json!(["mqtt-1", "mqtt-2"]))
    );
    assert!(plan["description"].as_str().unwrap().contains("5 have no replica left"), "{plan}");
    for (body, expected) in [
        (r#"{"give_up": ["mqtt-1", "mqtt-2"]}"#, 202),
        (r#"{"give_up": ["mqtt-1"]}"#, 409),
        (r#"{"begin_anew": true}"#, 409),
        (r#"{"begin_anew": true, "give_up": ["mqtt-1"]}"#, 400),
        ("{}", 400),
        ("yes", 400),
    ] {
        let headers = format!("content-length: {}\r\n\r\n{body}", body.len());
        let answer = ask(address, "POST /api/v1/recovery", &headers).await;
        assert_eq!(answer.0, expected, "{body}: {}", answer.1);
    }
}
