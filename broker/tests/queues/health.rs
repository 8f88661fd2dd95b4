//! Each kind of consumer is broken in each way, or a store fills, and no surface stays green.

use std::process::Command;

use mqtt_admin_api::bridges::{get_bridge, list_bridges};
use mqtt_admin_api::monitoring::{HealthStatus, get_health};
use serde_json::json;

use super::scene::{Scene, declare, until_figure};
use super::*;

/// A way to fail: its name, what breaks the consumer, the kind of its finding, words of that, and the list that shows it too.
type Row = (&'static str, fn(&Scene) -> Vec<Client>, &'static str, &'static str, &'static str);

const ROWS: [Row; 10] = [
    ("a group without members", no_members, "consumer_stalled", "Group g of queue jobs has no members", "queue list"),
    ("a member that hangs", hanging_member, "consumer_stalled", "has 1 member, but its oldest", "queue show jobs"),
    ("a topic that no member takes", wrong_filter, "consumer_stalled", "Backlog: 1 message,", "queue list"),
    ("a member that rejects", rejecting_member, "consumer_rejecting", "has made dead letters of", "follow jobs/a"),
    ("a stopped bridge", |scene| bridge(scene, "stopped"), "bridge_down", "Bridge b has stopped. Backlog", "bridges"),
    ("a bridge that waits", |scene| bridge(scene, "waiting"), "bridge_down", "Its error: no table", "bridges"),
    ("a bridge at a gap", |scene| bridge(scene, "gap"), "bridge_down", "has stopped at a gap", "queue list"),
    ("a frozen bridge", |scene| bridge(scene, "running"), "consumer_stalled", "Bridge b has not written", "bridges"),
    ("an inbound bridge that rejects", rejecting_inbound, "consumer_rejecting", "has rejected 9 of", "bridges"),
    ("a client that acknowledges nothing", deaf_client, "consumer_stalled", "Client deaf is connected or", "status"),
];

fn with_jobs() -> Scene {
    let scene = Scene::configured("queues: { consumer_stall_seconds: 1 }");
    declare(&scene.broker, "dead", json!({ "dead_letters": true }));
    let group = json!({ "name": "g", "dead_letter_queue": "dead", "ack_timeout_seconds": 1, "deliveries_max": 1000 });
    declare(&scene.broker, "jobs", json!({ "filters": ["jobs/#"], "groups": [group] }));
    // A node counts as catching up until the first renewal of its lease after it has become ready.
    scene.broker.until("a verdict without findings", || {
        let health = scene.broker.answer(get_health()).unwrap();
        health.totals.message_queue_backlog == Some(0) && health.findings.is_empty()
    });
    scene
}

fn no_members(scene: &Scene) -> Vec<Client> {
    scene.store(&["1"]);
    Vec::new()
}

/// The first of two members takes the message, and is disconnected after the timeout of its group.
fn hanging_member(scene: &Scene) -> Vec<Client> {
    let worker = scene.member("g", "worker");
    let mut other = scene.connect(&Connect::clean(V5, "other"));
    assert_eq!(other.subscribe("$share/g/jobs/b", 1), 1);
    scene.store(&["1"]);
    vec![worker, other]
}

fn wrong_filter(scene: &Scene) -> Vec<Client> {
    let mut worker = scene.connect(&Connect::clean(V5, "worker"));
    assert_eq!(worker.subscribe("$share/g/jobs/b", 1), 1);
    scene.store(&["1"]);
    vec![worker]
}

fn rejecting_member(scene: &Scene) -> Vec<Client> {
    let mut worker = scene.member("g", "worker");
    for _ in 0..5 {
        scene.store(&["bad"]);
        let [high, low] = worker.message().id.to_be_bytes();
        worker.send(&[PUBACK, 3, high, low, 0x99]);
    }
    until_figure(&scene.broker, "dead", "/backlog", 5);
    vec![worker]
}

fn bridge(scene: &Scene, state: &str) -> Vec<Client> {
    let error = (state == "waiting").then_some("no table");
    scene.store(&["1"]);
    scene.report("b", &json!({ "queue": "jobs", "group": "g", "state": state, "error": error }));
    Vec::new()
}

fn rejecting_inbound(scene: &Scene) -> Vec<Client> {
    scene.report("in", &json!({ "state": "running", "written": 1, "filtered": 0, "rejected": 9 }));
    Vec::new()
}

fn deaf_client(scene: &Scene) -> Vec<Client> {
    let mut client = scene.connect(&Connect::kept(V5, "deaf"));
    assert_eq!(client.subscribe("news", 1), 1);
    (0..10).for_each(|_| assert_eq!(scene.publish("news", "1"), 0));
    vec![client]
}

fn no_surface_stays_green((name, breaks, kind, words, list): Row) {
    let scene = with_jobs();
    let _clients = breaks(&scene);
    let has = |text: String| text.contains(words);
    let findings = || scene.broker.answer(get_health()).unwrap().findings;
    scene.broker.until(name, || findings().into_iter().any(|finding| finding.kind == kind && has(finding.what)));
    for command in ["status", "support-bundle -", list] {
        scene.broker.until(&format!("{name}: {command}"), || has(scene.ctl(command)));
    }
    assert!(scene.ctl("events --kind consumer").contains("warning"), "{name}");
    let sample = format!("mqtt_broker_consumer_findings{{kind=\"{kind}\"");
    assert!(scene.broker.ask("GET /metrics").contains(&sample), "{name}");
}

#[test]
#[ignore = "e2e/test processes"]
fn k12_no_surface_stays_green_above_a_broken_consumer() {
    std::thread::scope(|scope| {
        for rows in ROWS.chunks(4) {
            scope.spawn(move || rows.iter().copied().for_each(no_surface_stays_green));
        }
    });
}

#[test]
#[ignore = "e2e/test processes"]
fn sleeping_devices_and_idle_groups_are_no_fault_and_a_stall_ends_with_an_event() {
    let scene = with_jobs();
    let [mut away, mut silent] = ["away", "silent"].map(|name| scene.connect(&Connect::kept(V5, name)));
    assert_eq!([away.subscribe("news", 1), silent.subscribe("news", 1)], [1, 1]);
    away.disconnect();
    assert_eq!(scene.publish("news", "1"), 0);
    let kinds = || Vec::from_iter(scene.broker.answer(get_health()).unwrap().findings.into_iter().map(|one| one.what));
    // The finding about this client shows that the others, which have waited longer, were looked at.
    let mut deaf = scene.connect(&Connect::kept(V5, "deaf"));
    assert_eq!(deaf.subscribe("other", 1), 1);
    (0..10).for_each(|_| assert_eq!(scene.publish("other", "1"), 0));
    scene.broker.until("a finding", || !kinds().is_empty());
    assert!(matches!(&kinds()[..], [only] if only.starts_with("Client deaf")), "{:?}", kinds());
    (0..10).for_each(|_| _ = deaf.gets("1"));
    scene.broker.until("its end", || scene.ctl("events").contains("Client deaf is no longer stalled"));
    assert!(scene.ctl("status").starts_with("All is well"));
}

#[test]
#[ignore = "e2e/test processes"]
fn a_client_that_leaves_at_the_same_message_again_and_again_is_stalled() {
    let scene = with_jobs();
    let mut client = scene.connect(&Connect::kept(V5, "crashing"));
    assert_eq!(client.subscribe("news", 1), 1);
    assert_eq!(scene.publish("news", "1"), 0);
    drop(client);
    scene.broker.until("a finding", || {
        scene.connect(&Connect::kept(V5, "crashing")).receive();
        let findings = scene.broker.answer(get_health()).unwrap().findings;
        findings.iter().any(|finding| finding.what.starts_with("Client crashing"))
    });
}

#[test]
#[ignore = "e2e/test processes"]
fn k13_a_namespace_that_retains_thousands_of_statuses_hides_no_other_bridge() {
    let scene = Scene::configured("queues: { consumer_stall_seconds: 1 }");
    let mut flooder = scene.connect(&Connect::clean(V5, "flooder"));
    for batch in 0..150 {
        let topics = (0..100).map(|number| format!("$bridges/lab.{batch}{number:02}"));
        let ids = Vec::from_iter(topics.map(|topic| {
            let id = flooder.fresh();
            flooder.send(&publish(V5, 0x33, topic, id, &[], "x"));
            id
        }));
        ids.into_iter().for_each(|id| _ = flooder.answered(PUBACK, id));
    }
    // They lie in all shards.
    let names = Vec::from_iter(["a", "sales"].iter().flat_map(|team| (10..30).map(move |n| format!("{team}.{n}"))));
    names
        .iter()
        .map(String::as_str)
        .chain(["lab.own"])
        .for_each(|name| scene.report(name, &json!({ "state": "running" })));
    let list = scene.broker.answer(list_bridges()).unwrap();
    let listed = list.bridges.into_iter().map(|bridge| bridge.name).filter(|name| name != "lab.own");
    assert_eq!(Vec::from_iter(listed), names);
    assert_eq!(list.omitted, ["lab."]);
    assert_eq!(scene.broker.answer(get_bridge("lab.own")).unwrap().name, "lab.own");
    scene.broker.until("a finding", || scene.ctl("status").contains("begin with $bridges/lab."));
}

#[test]
#[ignore = "e2e/test processes"]
fn a_store_that_fills_is_told_early_and_the_printed_command_lets_its_publishers_go_on() {
    const ABSENT: &str = "-it's `away`";
    let scene = Scene::configured("storage: { size_bytes: 33554432 }");
    let broker = &scene.broker;
    let mut absent = scene.connect(&Connect::kept(V5, ABSENT));
    assert_eq!(absent.subscribe("news", 1), 1);
    absent.disconnect();
    let health = || broker.answer(get_health()).unwrap();
    let finding = |kind: &str| health().findings.into_iter().find(|finding| finding.kind == kind);
    let message = json!({ "topic": "news", "qos": 1, "payload": "x".repeat(100_000) }).to_string();
    let post = || broker.call("POST /api/v1/publish", &message);

    let mut stored = 0;
    while finding("storage_filling").is_none() {
        (0..8).for_each(|_| assert_eq!(post().0, 200, "there was no warning"));
        stored += 8;
        // The status is published at intervals.
        let counted = format!("\nmqtt_broker_queued_messages {stored}\n");
        broker.until("all are queued", || broker.ask("GET /metrics").contains(&counted));
    }
    let percent = broker.call("GET /api/v1/node", "").1["space"]["fill_percent"].as_u64().unwrap();
    let early = finding("storage_filling").unwrap();
    assert!(percent < 80 && early.what.contains("publishers wait at 100 %, in about "), "{early:?}");
    assert_eq!(early.client_id.as_deref(), Some(ABSENT));

    // A request is refused at once where a client would wait.
    broker.until("the store is full", || post().0 == 429);
    let mut publishers = [(V5, "new"), (V3, "old")].map(|(version, id)| scene.connect(&Connect::clean(version, id)));
    let ids = publishers.each_mut().map(|publisher| publisher.publish(1, "news", &"x".repeat(500_000)));
    let both_wait = |what: &str| what.contains("2 publishers wait for room in a store, since 20");
    broker.until("they wait", || finding("publishers_waiting").is_some_and(|finding| both_wait(&finding.what)));
    // A smaller message can still find room.
    let as_large = json!({ "topic": "news", "qos": 1, "payload": "x".repeat(500_000) }).to_string();
    let (code, refusal) = broker.call("POST /api/v1/publish", &as_large);
    assert!(code == 429 && refusal["error"].as_str().unwrap().contains("store"), "{code} {refusal}");
    assert_eq!(health().status, HealthStatus::Critical);
    broker.until_ready();
    let metrics = broker.ask("GET /metrics");
    assert!(metrics.contains("\nmqtt_broker_publishers_waiting{cause=\"store\"} 2\n"), "{metrics}");
    assert!(metrics.contains(r#"remedy{command="session end -- $'-it\\047s \\140away\\140'"} 1"#), "{metrics}");
    let status = broker.ctl(["status"]).output().unwrap();
    let printed = String::from_utf8(status.stdout).unwrap();
    assert!(!status.status.success() && printed.starts_with("critical: ") && both_wait(&printed), "{printed}");

    // The flag stands for the answer that a person would give.
    let pasted = printed.split('`').find_map(|part| part.strip_prefix("mqtt-broker ctl session end ")).unwrap();
    let (script, ctl) = (format!("\"$@\" {pasted}"), broker.ctl(["session", "end", "--yes"]));
    let ran = Command::new("bash").args(["-c", &script, "bash"]).arg(ctl.get_program()).args(ctl.get_args()).output();
    assert!(ran.as_ref().unwrap().status.success(), "{ran:?}");
    for (publisher, id) in publishers.iter_mut().zip(ids) {
        assert!(publisher.answered(PUBACK, id) < 0x80);
    }
    broker.until("all is well", || health().status == HealthStatus::Ok);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_queue_at_its_quota_says_so_everywhere() {
    let scene = Scene::configured("quotas: [{ name: lab, bytes_max: 200000, queue_prefixes: [jobs] }]");
    declare(&scene.broker, "jobs", json!({ "filters": ["jobs/#"], "partitions": 1, "groups": [{ "name": "g" }] }));
    scene.broker.until("a refusal", || scene.publish("jobs/a", &"x".repeat(20_000)) == 0x97);
    scene
        .broker
        .until("a loss", || scene.ctl("quotas").lines().any(|line| line.starts_with("lab") && line.ends_with("yes")));
    let shown = scene.ctl("queue show jobs");
    assert!(shown.contains("full: yes") && shown.contains("limit: the quota lab"), "{shown}");
    assert!(scene.ctl("status").contains("Quota lab"));
}
