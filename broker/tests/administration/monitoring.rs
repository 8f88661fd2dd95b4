//! Is it healthy, and what has happened in the last hours?

use std::net::SocketAddr;

use mqtt_test_support::broker::{Broker, free_address};
use mqtt_test_support::client::connected;
use mqtt_test_support::cluster::Cluster;
use mqtt_test_support::wire::{Connect, V5};
use serde_json::{Value, json};

use crate::administration::ctl;

fn get(broker: &Broker, path: &str) -> Value {
    let (status, answer) = broker.call(&format!("GET /api/v1/{path}"), "");
    assert_eq!(status, 200, "{path}: {answer}");
    answer
}

fn items(list: &Value) -> &[Value] {
    list.as_array().unwrap()
}

fn finding(broker: &Broker, kind: &str) -> Option<Value> {
    items(&get(broker, "health")["findings"]).iter().find(|finding| finding["kind"] == kind).cloned()
}

#[track_caller]
fn until_found(broker: &Broker, kind: &str) -> Value {
    let mut found = None;
    broker.until(kind, || {
        found = finding(broker, kind);
        found.is_some()
    });
    found.unwrap()
}

/// The events of a kind whose text has these words.
fn events(broker: &Broker, kind: &str, words: &str) -> Vec<Value> {
    let all = get(broker, &format!("events?kind={kind}"));
    items(&all["events"]).iter().filter(|event| event["what"].as_str().unwrap().contains(words)).cloned().collect()
}

#[track_caller]
fn until_status_says(broker: &Broker, words: &str) {
    broker.until(words, || ctl(broker, &["status"]).is_ok_and(|said| said.contains(words)));
}

/// While the node of an event answers, no route tells a copy from the original. But the task that sends copies twice a second also
/// takes the samples, so this waits for a later sample of every node.
#[track_caller]
fn until_copied(broker: &Broker, event: &Value) {
    let sent_at_ms = event["at_ms"].as_u64().unwrap() + 1_000;
    let is_later = |point: &Value| point["complete"] == true && point["at_ms"].as_u64().unwrap() > sent_at_ms;
    broker.until("the event is copied", || items(&get(broker, "history?seconds=60")["points"]).iter().any(is_later));
}

fn single(more: &str) -> (Broker, SocketAddr) {
    let (folder, address) = (tempfile::tempdir().unwrap(), free_address());
    std::fs::write(folder.path().join("acl"), "topic readwrite #\n").unwrap();
    let listener = format!("listeners: [{{ url: \"mqtt://{address}\", allow_anonymous: true }}]");
    (Broker::start(folder, &format!("node: {{ name: one, workers: 1 }}\n{listener}\n{more}")), address)
}

#[test]
#[ignore = "e2e/test processes"]
fn a_failed_reload_is_a_finding_until_it_is_mended_and_stays_an_event() {
    let (broker, address) = single("auth: { acl_file: FOLDER/acl }\nprobe_interval_seconds: 1");
    until_status_says(&broker, "All is well. Single node: no failover");
    connected(address, &Connect::clean(V5, "lamp")).publishes(3, "lamp", &[], "on");
    broker.until("the probe has messages", || items(&get(&broker, "retained?filter=%24SYS/%23")["retained"]).len() > 8);
    broker.until("only the lamp counts", || get(&broker, "health")["totals"]["retained_messages"] == 1);

    std::fs::write(broker.path("acl"), "topci read x\n").unwrap();
    assert_eq!(until_found(&broker, "reload_failed")["node"], "one");
    let said = ctl(&broker, &["status"]).unwrap();
    assert!(said.contains("auth.acl_file") && said.contains("next step: Correct the file"), "{said}");
    std::fs::write(broker.path("acl"), "topic read x\n").unwrap();
    until_status_says(&broker, "All is well");

    assert_eq!(broker.call("POST /api/v1/config/check", "{}").0, 204);
    assert_eq!(broker.call("DELETE /api/v1/retained/lamp", "").0, 204);
    let all: Value = serde_json::from_str(&ctl(&broker, &["events", "--since", "1h", "-o", "json"]).unwrap()).unwrap();
    let kinds: Vec<&Value> = items(&all["events"]).iter().map(|event| &event["kind"]).collect();
    assert_eq!(kinds, ["admin_action", "reload", "reload_failed", "node_started"]);
    let first = get(&broker, "events?limit=3");
    let rest = get(&broker, &format!("events?after={}", first["next"].as_str().unwrap()));
    assert_eq!([items(&first["events"]), items(&rest["events"])].concat(), items(&all["events"]));
    let followed = ctl(&broker, &["events", "--kind", "admin_action", "--follow", "--for", "1"]).unwrap();
    assert!(followed.contains("127.0.0.1 deleted the retained message of \"lamp\""), "{followed}");
    assert_eq!(followed.lines().count(), 1);
    assert!(ctl(&broker, &["events", "--kind", "lost"]).unwrap_err().contains("node_lost"));
    for wrong in ["events?limit=0", "events?seconds=0", "history?seconds=86401", "history?seconds=x"] {
        assert_eq!(broker.call(&format!("GET /api/v1/{wrong}"), "").0, 400, "{wrong}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_growing_queue_its_drops_and_a_fight_are_found_and_the_traffic_is_in_the_history() {
    let (broker, address) = single("queues: { messages_max: 1100 }");
    let mut away = connected(address, &Connect::kept(V5, "away"));
    away.subscribe("plant/#", 1);
    away.disconnect();
    let points = || items(&get(&broker, "history?seconds=600")["points"]).to_vec();
    broker.until("the empty queue is sampled", || points().iter().any(|point| point["queued_messages"] == 0));
    let mut device = connected(address, &Connect::clean(V5, "device"));
    (0..1_150).for_each(|_| device.publishes(2, "plant/a", &[], "x"));
    until_found(&broker, "backlog_growing");
    assert_eq!(until_found(&broker, "queue_full")["client_id"], "away");
    broker.until("the drops are events", || {
        events(&broker, "messages_dropped", "away").iter().map(|event| event["times"].as_u64().unwrap()).sum::<u64>()
            == 50
    });
    let mut twin = connected(address, &Connect::clean(V5, "twin"));
    broker.until("the fight is found", || {
        std::mem::replace(&mut twin, connected(address, &Connect::clean(V5, "twin"))).ended(0x8e);
        finding(&broker, "client_id_fight").is_some_and(|finding| finding["client_id"] == "twin")
    });
    let count = |key: &str| (points().iter().filter_map(|point| point[key].as_f64()).sum::<f64>() * 10.0).round();
    broker.until("all are counted", || (count("received_per_second"), count("dropped_per_second")) == (1_150.0, 50.0));
    assert!(ctl(&broker, &["history", "--since", "10m"]).unwrap().contains(" 1100 "));
}

#[test]
#[ignore = "e2e/test processes"]
fn a_drain_a_lost_node_and_a_lost_majority_are_told_truly_and_remembered() {
    let mut cluster = Cluster::start(3, "");
    cluster.until_replicated();
    assert_eq!(cluster.brokers[2].call("POST /api/v1/drain", "").0, 202);
    let first = &cluster.brokers[0];
    first.until("the drain is over", || get(first, "cluster")["members"][2]["state"] == "unreachable");
    for asked in [first, &cluster.brokers[2]] {
        asked.until("it is called draining", || {
            ctl(asked, &["status"]).is_ok_and(|said| said.contains("node-2  draining") && !said.contains("unreachable"))
        });
    }
    first.until("the drain is an event", || items(&get(first, "events?kind=drain")["events"]).len() == 1);
    first.until("the request is an event", || !events(first, "admin_action", "began a drain").is_empty());
    until_copied(first, &events(first, "admin_action", "began a drain")[0]);

    // An earlier point than the last, whose samples may be on their way.
    let points = |broker: &Broker| items(&get(broker, "history")["points"]).to_vec();
    let past = || points(first).into_iter().rev().skip(1).find(|point| point["complete"] == true);
    first.until("all nodes have a past", || past().is_some());
    let past = past().unwrap();

    let _third = cluster.brokers.remove(2).kill();
    let first = &cluster.brokers[0];
    until_status_says(first, "node-2 does not answer. The others serve the clients");
    first.until("the loss is an event", || !events(first, "node_lost", "node-2").is_empty());
    assert_eq!(events(first, "admin_action", "began a drain")[0]["node"], "node-2", "it outlives its node");
    assert_eq!(get(first, "history")["missing"], json!(["node-2"]));
    assert!(points(first).contains(&past), "{past} is not among {:?}", points(first));

    let second = cluster.brokers.remove(1).kill();
    let first = &cluster.brokers[0];
    until_found(first, "no_majority");
    let health = get(first, "health");
    assert_eq!((&health["status"], &health["totals"]["queued_messages"]), (&json!("unknown"), &Value::Null));
    let said = ctl(first, &["status"]).unwrap_err();
    assert!(said.contains("next step: Start node-1, node-2") && !said.contains("active"), "{said}");
    assert!(ctl(first, &["status", "-o", "json"]).unwrap_err().contains("\"kind\": \"no_majority\""));
    assert_eq!(get(first, "cluster")["members"][1]["state"], "unknown");
    assert!(first.ask("GET /metrics").contains("\nmqtt_broker_shards_without_leader 4\n"));
    first.until("the outage is an event", || !events(first, "node_lost", "node-1").is_empty());
    assert!(!events(first, "majority_lost", "node-0").is_empty());

    let second = cluster.spawn(1, second);
    first.until("the return is an event", || !events(first, "node_back", "node-1").is_empty());
    second.until("it serves", || second.ask("GET /readyz").contains(" 200 "));
    second.until("it has the past of all three", || points(&second).contains(&past));
    second.until("it knows of the outage", || !events(&second, "majority_back", "node-0").is_empty());
}
