//! Who floods, and why a client was refused or thrown out.

use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::process::Stdio;

use mqtt_test_support::broker::passwd;
use mqtt_test_support::broker::{Broker, free_address};
use mqtt_test_support::client::{connected, dial};
use mqtt_test_support::cluster::Cluster;
use mqtt_test_support::wire::*;
use serde_json::{Value, json};

use crate::administration::ctl;

/// An answer that lacks nothing.
fn get(broker: &Broker, path: &str) -> Value {
    let mut answer = Value::Null;
    broker.until(&format!("all answer {path}"), || {
        answer = broker.call(&format!("GET /api/v1/{path}"), "").1;
        answer["missing"] == json!([])
    });
    answer
}

/// All items of a list, asked for one by one.
fn one_by_one(broker: &Broker, what: &str, query: &str) -> Vec<Value> {
    let (mut all, mut after) = (Vec::new(), String::new());
    for _ in 0..100 {
        let page = get(broker, &format!("{what}?{query}&limit=1&after={after}"));
        all.extend(page[what].as_array().unwrap().iter().cloned());
        let Some(next) = page["next"].as_str() else { return all };
        after = next.to_owned();
    }
    panic!("the pages do not end: {all:?}");
}

fn column(items: &[Value], key: &str) -> Value {
    items.iter().map(|item| item[key].clone()).collect()
}

/// A broker whose user `ann` has the password `right` and may use `home/#`.
fn guarded() -> (Broker, SocketAddr) {
    let (address, folder) = (free_address(), tempfile::tempdir().unwrap());
    passwd(&folder.path().join("users"), "ann", "right", &[]);
    std::fs::write(folder.path().join("acl"), "user ann\ntopic readwrite home/#\n").unwrap();
    let auth = "auth: { password_file: FOLDER/users, acl_file: FOLDER/acl }";
    (Broker::start(folder, &format!("{auth}\nlisteners: [{{ url: \"mqtt://{address}\" }}]")), address)
}

fn login(client_id: &str, user: &str, password: &str) -> Connect {
    Connect { user: Some(user.into()), password: Some(password.into()), ..Connect::clean(V5, client_id) }
}

#[test]
#[ignore = "e2e/test processes"]
fn each_reason_is_listed_and_only_the_administrator_learns_that_a_user_is_unknown() {
    let (broker, address) = guarded();
    let told = [("typo", "ann"), ("stranger", "bob")]
        .map(|(id, user)| dial(address, &login(id, user, "wrong")).next().bytes());
    assert_eq!(told[0], told[1]);
    assert!(ctl(&broker, &["why", "typo"]).unwrap().contains("wrong password"));
    assert!(ctl(&broker, &["why", "stranger"]).unwrap().contains("unknown user"));

    let mut client = connected(address, &login("..", "ann", "right"));
    assert_eq!(client.subscribe("cellar/#", 0), 0x87);
    let id = client.publish(1, "cellar/door", "x");
    assert_eq!(client.answered(PUBACK, id), 0x87);
    let known = get(&broker, "client?client_id=..");
    assert_eq!(column(known["refusals"].as_array().unwrap(), "event"), json!(["publish_denied", "subscribe_denied"]));
    assert_eq!(known["client"]["messages_received"], 1, "a denied message counts");

    assert_eq!(column(&one_by_one(&broker, "refusals", ""), "client_id"), json!(["..", "..", "stranger", "typo"]));
    assert_eq!(column(&one_by_one(&broker, "refusals", "search=cellar"), "topic"), json!(["cellar/door", "cellar/#"]));
    let listed = ctl(&broker, &["refusals", "bob", "--address", "127.0.0.1"]).unwrap();
    assert!(listed.contains("stranger") && listed.lines().count() == 2, "{listed}");
    for wrong in ["client", "clients?sort=size", "refusals?address=x", "refusals?limit=1001"] {
        let (code, body) = broker.call(&format!("GET /api/v1/{wrong}"), "");
        assert!(code == 400 && body["error"].is_string(), "{wrong}: {code} {body}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_message_that_its_subscriber_refuses_is_counted_and_traced() {
    let cluster = Cluster::start(1, "");
    let (broker, address) = (&cluster.brokers[0], cluster.addresses[0]);
    let mut publisher = connected(address, &Connect::clean(V5, "publisher"));
    for (connect, name, refusal, words) in [
        (Connect::clean(V5, "full"), "full", 0x97, "Quota exceeded"),
        (Connect::kept(V5, "strict"), "strict", 0x99, "Payload format invalid"),
    ] {
        let trace = || get(broker, &format!("trace?client_id={name}&after=%7B%7D")).to_string();
        trace();
        let mut subscriber = connected(address, &connect);
        assert_eq!(subscriber.subscribe(name, 2), 2);
        // 0x10, No matching subscribers, is no error.
        for (qos, packet_type, reason) in [(1, PUBACK, 0x10), (1, PUBACK, refusal), (2, PUBREC, refusal)] {
            publisher.publishes(qos << 1, name, &[], "x");
            let answer = answer_with(packet_type, subscriber.message().id, reason);
            // The second one ends no delivery.
            subscriber.send(&answer.repeat(2));
        }
        subscriber.nothing();
        assert_eq!(trace().matches(&format!(", reason 0x{refusal:02x} ({words})")).count(), 4, "{}", trace());
    }
    let metrics = broker.ask("GET /metrics");
    assert!(metrics.contains("mqtt_broker_messages_dropped_total{reason=\"subscriber_refused\"} 4\n"), "{metrics}");
    assert_eq!(get(broker, "nodes")["nodes"][0]["messages_dropped"], 4);
    assert_eq!(column(&one_by_one(broker, "refusals", ""), "client_id"), json!(["full"]));
    let why = ctl(broker, &["why", "full"]).unwrap();
    assert!(why.contains("Quota exceeded: the client has refused a message"), "{why}");
}

#[test]
#[ignore = "e2e/test processes"]
fn every_kind_of_disconnect_is_remembered() {
    let (broker, address) = guarded();
    let ann = |client_id: &str| login(client_id, "ann", "right");
    connected(address, &ann("polite")).disconnect();
    drop(connected(address, &ann("unplugged")));
    let _silent = connected(address, &Connect { keep_alive: 1, ..ann("silent") });
    let _twins = [(); 2].map(|()| connected(address, &ann("twin")));
    let _kicked = connected(address, &ann("kicked"));
    assert_eq!(broker.call("DELETE /api/v1/client?client_id=kicked", "").0, 204);
    for (client_id, reason_code, words) in [
        ("polite", 0, "has sent DISCONNECT"),
        ("unplugged", 0x80, "without a DISCONNECT"),
        ("silent", 0x8d, "keep alive"),
        ("twin", 0x8e, "another connection"),
        ("kicked", 0x98, "was disconnected"),
    ] {
        let path = format!("client?client_id={client_id}");
        broker.until(client_id, || get(&broker, &path)["last_disconnect"]["reason_code"] == reason_code);
        let why = ctl(&broker, &["why", client_id]).unwrap();
        assert!(why.lines().any(|line| line.starts_with("Its last disconnect") && line.contains(words)), "{why}");
        assert!(!why.contains("may not arrive"), "{why}");
    }
    assert!(ctl(&broker, &["why", "nobody"]).unwrap().contains("may not arrive"));
}

#[test]
#[ignore = "e2e/test processes"]
fn any_node_names_the_flooder_merges_refusals_and_says_what_is_unknown() {
    let mut cluster = Cluster::start(3, "");
    cluster.until_replicated();
    let (asked, at) = (&cluster.brokers[0], cluster.addresses.clone());
    let patient = |client_id: &str| Connect { keep_alive: 600, ..Connect::clean(V5, client_id) };
    let _idle = connected(at[0], &patient("idle"));
    let mut reader = connected(at[1], &patient("reader"));
    assert_eq!(reader.subscribe("plant/#", 0), 0);
    let mut flooder = connected(at[2], &patient("z-flooder").will("gone/z", "x"));
    let mut published = 0;
    asked.until("the flooder is on top", || {
        for _ in 0..20 {
            flooder.publish(0, "plant/a", "x");
            reader.gets("x");
            published += 1;
        }
        let first = |sort| ctl(asked, &["top", "--sort", sort]).unwrap().lines().nth(1).unwrap_or_default().to_owned();
        first("messages").starts_with("z-flooder")
            && first("bytes").starts_with("z-flooder")
            && first("sent").starts_with("reader")
    });
    let clients = one_by_one(asked, "clients", "sort=subscriptions");
    assert_eq!(column(&clients, "client_id"), json!(["reader", "idle", "z-flooder"]));
    assert_eq!(column(&clients, "messages_received"), json!([0, 0, published]));
    assert_eq!(column(&clients, "messages_sent"), json!([published, 0, 0]));
    assert_eq!(column(&clients, "will_topic"), json!([null, null, "gone/z"]));
    assert_eq!(column(&clients, "keep_alive_seconds"), json!([600, 600, 600]));
    assert_eq!(clients[1]["bytes_received"], patient("idle").bytes().len());
    assert!(clients[0]["bytes_sent"].as_u64().unwrap() > 13 * published);

    let mut watch = asked.ctl(["top", "--watch", "1"]);
    let mut watch = watch.stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(watch.stdout.take().unwrap()).lines();
    assert_eq!(lines.map(Result::unwrap).filter(|line| line.starts_with("CLIENT")).take(2).count(), 2);
    assert!(watch.wait().unwrap().success(), "a closed pipe ends it");

    for round in at.iter().chain(&at[..1]) {
        for client_id in ["a", "b", "c"] {
            dial(*round, &patient(client_id).will("bad\r", "x")).next();
        }
    }
    let refusals = one_by_one(asked, "refusals", "");
    assert_eq!(
        (column(&refusals, "client_id"), column(&refusals, "times")),
        (json!(["c", "b", "a"]), json!([4, 4, 4]))
    );
    assert_eq!(refusals[0]["nodes"], json!(["node-0", "node-1", "node-2"]));
    asked.until("its rate falls to 0", || {
        get(asked, "client?client_id=z-flooder")["client"]["received_per_second"] == 0.0
    });

    connected(at[1], &Connect::kept(V5, "historian")).disconnect();
    asked.until("the session is offline", || {
        let why = ctl(asked, &["why", "historian"]).unwrap();
        why.contains("is not connected") && why.contains("Its session has 0") && why.contains("on node-1")
    });
    cluster.brokers.drain(1..).for_each(|broker| drop(broker.kill()));
    let asked = &cluster.brokers[0];
    asked.until("it says unknown", || {
        let why = ctl(asked, &["why", "z-flooder"]).unwrap();
        assert!(!why.contains("is not connected") && !why.contains("may not arrive"), "{why}");
        why.contains("is connected is unknown: node-1, node-2") && why.contains("Its session is unknown")
    });
}
