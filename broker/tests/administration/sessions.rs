//! Whose queue grows, and what is in it: finding the fullest, peeking, dropping, purging, and ending a session.

use std::net::SocketAddr;

use mqtt_test_support::broker::{Broker, free_address};
use mqtt_test_support::client::Client;
use mqtt_test_support::cluster::Cluster;
use mqtt_test_support::numbered::connected;
use mqtt_test_support::wire::{Connect, PUBACK, PUBCOMP, PUBREC, PUBREL, RECEIVE_MAXIMUM, V3, V5, answer, two};
use serde_json::{Value, json};

use super::ctl;

fn start(folder: tempfile::TempDir) -> (Broker, SocketAddr) {
    let address = free_address();
    let config = format!(
        "replication: {{ shards: 2 }}\ndata_dir: FOLDER/data\nlisteners: [{{ url: \"mqtt://{address}\", allow_anonymous: true }}]"
    );
    (Broker::start(folder, &config), address)
}

/// A client that takes one message at a time.
fn connect(address: SocketAddr, client_id: &str) -> Client {
    connected(address, &Connect::kept(V5, client_id).with(&two(RECEIVE_MAXIMUM, 1))).0
}

/// The same, subscribed to the topic of its own name.
fn subscribed(address: SocketAddr, client_id: &str, qos: u8) -> Client {
    let mut client = connect(address, client_id);
    assert_eq!(client.subscribe(client_id, qos), qos);
    client
}

fn publish(address: SocketAddr, topic: &str, qos: u8, payloads: impl IntoIterator<Item = impl AsRef<str>>) {
    let (mut publisher, _) = connected(address, &Connect::clean(V5, "publisher"));
    payloads.into_iter().for_each(|payload| publisher.publishes(qos << 1, topic, &[], payload.as_ref()));
    publisher.disconnect();
}

fn call(broker: &Broker, request: &str) -> (u16, Value) {
    broker.call(&request.replacen(" /", " /api/v1/", 1), "")
}

/// The first page of a list that no shard is missing from.
fn listed(broker: &Broker, query: &str) -> Value {
    let mut page = Value::Null;
    broker.until("all shards answer", || {
        page = call(broker, &format!("GET /sessions?{query}")).1;
        page["missing"] == json!([])
    });
    page
}

fn until_away(broker: &Broker, client_id: &str) {
    broker.until("it is away", || listed(broker, &format!("search={client_id}"))["sessions"][0]["connected"] == false);
}

fn column(items: &Value, key: &str) -> Value {
    items.as_array().unwrap_or_else(|| panic!("{items}")).iter().map(|item| item[key].clone()).collect()
}

#[test]
#[ignore = "e2e/test processes"]
fn a_connected_client_goes_on_after_its_message_in_flight_is_dropped_or_purged() {
    let (broker, address) = start(tempfile::tempdir().unwrap());
    for qos in [1, 2] {
        let name = format!("c{qos}");
        let mut client = subscribed(address, &name, qos);
        let acknowledge = |client: &mut Client, id| {
            client.send(&answer(if qos == 1 { PUBACK } else { PUBREC }, id));
            if qos == 2 {
                client.answered(PUBREL, id);
                client.send(&answer(PUBCOMP, id));
            }
        };
        publish(address, &name, qos, ["bad", "unsent", "good", "a", "b"]);
        let bad = client.message();
        let messages = &call(&broker, &format!("GET /session/messages?client_id={name}&limit=2")).1["messages"];
        assert_eq!(column(messages, "in_flight"), json!([true, false]));
        let drop =
            |at: usize| format!("POST /session/drop?client_id={name}&id={}", messages[at]["id"].as_str().unwrap());
        assert_eq!([1, 0, 0, 1].map(|at| call(&broker, &drop(at)).0), [409, 200, 409, 200]);
        acknowledge(&mut client, bad.id);
        let good = client.message();
        assert_eq!(good.payload, b"good");

        assert_eq!(call(&broker, &format!("POST /session/purge?client_id={name}")), (200, json!({ "purged": 3 })));
        let session = &listed(&broker, &format!("search={name}"))["sessions"][0];
        assert_eq!([&session["queued_messages"], &session["dropped_messages"], &session["subscriptions"]], [0, 5, 1]);
        publish(address, &name, qos, ["later", "last"]);
        client.nothing();
        acknowledge(&mut client, good.id);
        client.gets("later");
        client.gets("last");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_message_that_a_client_chokes_on_is_not_sent_again_after_ctl_has_dropped_it() {
    let (broker, address) = start(tempfile::tempdir().unwrap());
    for (name, qos) in [("..", 1), ("historian", 2)] {
        let mut client = subscribed(address, name, qos);
        publish(address, name, qos, ["bad\r", "good"]);
        let bad = client.message();
        client.disconnect();
        until_away(&broker, name);
        let peeked = ctl(&broker, &["session", "peek", name]).unwrap();
        let first = peeked.lines().nth(1).unwrap();
        assert!(first.contains(" true ") && first.ends_with("bad\\r"), "{peeked}");
        let id = first.split(' ').next().unwrap();
        assert!(ctl(&broker, &["session", "peek", name, "--id", id]).unwrap().ends_with("payload: bad\\r\n"));
        for (action, count) in [("drop", "1 of 2 messages"), ("purge", "2 messages"), ("end", "2 messages")] {
            let refusal = ctl(&broker, &["session", action, name]).unwrap_err();
            assert!(refusal.contains(count) && refusal.contains("--yes"), "{refusal}");
        }
        ctl(&broker, &["session", "drop", name, "--yes"]).unwrap();
        let mut client = connect(address, name);
        if qos == 2 {
            client.answered(PUBREL, bad.id);
            client.send(&answer(PUBCOMP, bad.id));
        }
        client.gets("good");
        ctl(&broker, &["session", "end", name, "--yes"]).unwrap();
        client.ended(0x98);
        assert!(ctl(&broker, &["session", "purge", name, "--yes"]).unwrap_err().contains("no such session"));
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_queue_on_disk_is_read_page_by_page_and_its_files_go_with_a_purge() {
    let (broker, address) = start(tempfile::tempdir().unwrap());
    subscribed(address, "away", 1).disconnect();
    until_away(&broker, "away");
    let payload = |number: usize| format!("{number:<50000}");
    publish(address, "away", 1, (0..150).map(payload));
    broker.until("it has segments", || !broker.queue_segments().is_empty());
    let page = ctl(&broker, &["-o", "json", "session", "peek", "away", "--limit", "500"]).unwrap();
    let messages = &serde_json::from_str::<Value>(&page).unwrap()["messages"];
    assert!(column(messages, "payload") == Value::from_iter((0..150).map(|number| payload(number)[..4096].to_owned())));
    let whole =
        call(&broker, &format!("GET /session/messages?client_id=away&id={}", messages[9]["id"].as_str().unwrap()));
    assert!(column(&whole.1["messages"], "payload") == json!([payload(9)]));

    assert!(ctl(&broker, &["session", "purge", "away", "--yes"]).unwrap().contains("150 messages"));
    publish(address, "away", 1, ["later"]);
    let (broker, address) = start(broker.kill());
    connect(address, "away").gets("later");
    broker.until("the segments are deleted", || broker.queue_segments().is_empty());
}

#[test]
#[ignore = "e2e/test processes"]
fn any_node_finds_the_fullest_and_purges_it_with_one_node_down_and_knows_nothing_with_two() {
    let mut cluster = Cluster::start(3, "");
    cluster.until_replicated();
    for number in 0..8 {
        let name = format!("dev-{number}");
        subscribed(cluster.addresses[0], &name, 1).disconnect();
        publish(cluster.addresses[0], &name, 1, vec!["x"; number / 2]);
    }
    until_away(&cluster.brokers[0], "dev-7");
    for broker in &cluster.brokers {
        let first = listed(broker, "sort=queued_messages&limit=3");
        assert_eq!(column(&first["sessions"], "client_id"), json!(["dev-6", "dev-7", "dev-4"]));
        let second = listed(broker, &format!("sort=queued_messages&limit=2&after={}", first["next"].as_str().unwrap()));
        assert_eq!(column(&second["sessions"], "client_id"), json!(["dev-5", "dev-2"]));
        assert!(first["sessions"][1]["expires_at_ms"].is_u64(), "{first}");
        broker.until("it shows the queue", || {
            call(broker, "GET /session/messages?client_id=dev-7").1["queued_messages"] == 3
        });
    }
    let first_of = |arguments: &[&str]| {
        let printed = ctl(&cluster.brokers[0], arguments).unwrap();
        printed[printed.find("dev-").unwrap()..][..5].to_owned()
    };
    assert_eq!([first_of(&["sessions"]), first_of(&["-o", "json", "sessions"])], ["dev-6", "dev-0"]);
    assert_eq!(first_of(&["sessions", "--search", "v-3", "--sort", "queued_bytes"]), "dev-3");

    cluster.brokers.pop().unwrap().kill();
    let broker = &cluster.brokers[0];
    for number in 2..8 {
        broker.until("it is purged", || call(broker, &format!("POST /session/purge?client_id=dev-{number}")).0 == 200);
    }
    let sessions = &listed(broker, "sort=dropped_messages")["sessions"];
    assert_eq!(column(sessions, "dropped_messages"), json!([3, 3, 2, 2, 1, 1, 0, 0]));

    cluster.brokers.pop().unwrap().kill();
    for request in ["GET /sessions", "GET /session/messages?client_id=dev-7", "POST /session/purge?client_id=dev-7"] {
        let (code, body) = call(&cluster.brokers[0], request);
        assert!(code == 503 && body["error"].as_str().unwrap().contains("ctl status"), "{request}: {body}");
    }
    let broker = &cluster.brokers[0];
    broker.until("it has no contact", || call(broker, "GET /cluster").1["members"][0]["state"] == "unknown");
    let refusal = ctl(broker, &["session", "end", "dev-7", "--yes"]).unwrap_err();
    assert!(refusal.contains("nothing is changed") && refusal.contains("ctl status"), "{refusal}");
}

#[test]
#[ignore = "e2e/test processes"]
fn abandoned_sessions_are_counted_and_deleted_but_none_whose_client_has_returned() {
    let (broker, address) = start(tempfile::tempdir().unwrap());
    let visit = |client_id| {
        connected(address, &Connect::kept(V3, client_id)).0.disconnect();
        until_away(&broker, client_id);
    };
    let left = || column(&listed(&broker, "")["sessions"], "client_id");
    ["test-back", "test-gone", "test-visits", "truck"].into_iter().for_each(visit);
    assert_eq!(call(&broker, "GET /absent-sessions?absent_seconds=3600").1["count"], 0);
    let prune =
        |more: &[&str]| ctl(&broker, &[&["session", "prune", "--absent-for=1s", "--client-id=test-*"], more].concat());
    broker.until("three are counted", || prune(&[]).is_err_and(|refusal| refusal.contains("delete 3 sessions")));

    let selection = "/absent-sessions?absent_seconds=0&client_id=test-*";
    let as_of = call(&broker, &format!("GET {selection}")).1["as_of"].take();
    let _back = connect(address, "test-back");
    visit("test-visits");
    assert_eq!(call(&broker, &format!("DELETE {selection}&as_of={as_of}")).1, json!({ "deleted": 1, "more": false }));
    assert_eq!(left(), json!(["test-back", "test-visits", "truck"]));
    broker.until("ctl deletes another", || prune(&["--yes"]).unwrap() == "deleted 1 session\n");
    assert_eq!(left(), json!(["test-back", "truck"]));

    let config = std::fs::read_to_string(broker.path("broker.yaml")).unwrap();
    std::fs::write(broker.path("broker.yaml"), config + "\nsessions: { absence_seconds_max: 1 }\n").unwrap();
    broker.hang_up();
    broker.until("the setting ends a session that was away before", || left() == json!(["test-back"]));
}
