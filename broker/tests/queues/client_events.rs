//! Client events, as a back end that was written for EMQX sees them.

use std::collections::BTreeMap;
use std::fs;

use mqtt_test_support::cluster::{Cluster, Plan};
use serde_json::{Value, json};

use super::presence::{ctl, device, subscriber, until_count};
use super::scene::{declare, take};
use super::*;

const EVENTS: &str = "presence: { client_ids: [device-*], emqx_events: true }";
const FILTER: &str = "$SYS/brokers/+/clients/#";

fn json_of(message: &client::Message) -> Value {
    serde_json::from_slice(&message.payload).unwrap()
}

/// The next events of each client, as `connected` or a reason. No other follows.
fn histories(subscriber: &mut Client, count: usize) -> Vec<Vec<String>> {
    let mut histories = BTreeMap::<_, Vec<_>>::new();
    for event in take(subscriber, count).iter().map(json_of) {
        let what = event["reason"].as_str().unwrap_or("connected").to_owned();
        histories.entry(event["clientid"].to_string()).or_default().push(what);
    }
    subscriber.nothing();
    histories.into_values().collect()
}

fn declare_queue(cluster: &Cluster) {
    declare(&cluster.brokers[0], "events", json!({"filters": [FILTER], "partitions": 8, "groups": [{"name": "db"}]}));
}

fn member(address: SocketAddr, id: &str, filter: &str) -> Client {
    subscriber(address, &Connect::clean(V5, id), &format!("$share/db/{filter}"))
}

#[test]
#[ignore = "e2e/test processes"]
fn events_have_the_fields_and_reasons_of_emqx_and_are_not_retained() {
    let cluster = Cluster::start(1, EVENTS);
    let (broker, address) = (&cluster.brokers[0], cluster.addresses[0]);
    let mut watcher = subscriber(address, &Connect::clean(V5, "watcher"), "$SYS/brokers/+/clients/+/+");
    connected(address, &Connect { keep_alive: 77, ..Connect::clean(V3, "device-a/+#") }).0.disconnect();
    let messages = take(&mut watcher, 2);
    let [began, ended] = [0, 1].map(|index| json_of(&messages[index])["ts"].as_u64().unwrap());
    let now_ms = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() as u64;
    assert!(began <= ended && began.abs_diff(now_ms) < 60_000, "{began} {ended} {now_ms}");
    let both = json!({
        "clientid": "device-a/+#", "username": "undefined", "ipaddress": "127.0.0.1", "sockport": address.port(),
        "protocol": "mqtt", "proto_name": "MQTT", "proto_ver": 4, "connected_at": began,
    });
    let expected = [
        ("connected", json!({"ts": began, "connack": 0, "keepalive": 77, "clean_start": true, "expiry_interval": 0})),
        ("disconnected", json!({"ts": ended, "disconnected_at": ended, "reason": "normal"})),
    ];
    for (message, (what, mut fields)) in messages.iter().zip(expected) {
        fields.as_object_mut().unwrap().extend(both.as_object().unwrap().clone());
        assert_eq!(json_of(message), fields);
        assert_eq!(message.topic, format!("$SYS/brokers/node-0/clients/device-a%2F%2B%23/{what}"));
    }

    let [lost, _thrown_out, _ended, mut faulty] = [0, 1, 2, 3].map(|number| device(address, number));
    drop(lost);
    ctl(broker, "disconnect device-01 --yes");
    assert_eq!(broker.call("DELETE /api/v1/session?client_id=device-02", "").0, 204);
    faulty.send(&[0xc1, 0]);
    let _silent = connected(address, &Connect { keep_alive: 1, ..Connect::clean(V5, "device-04") });
    let ends = ["tcp_closed", "kicked", "kicked", "malformed_packet", "keepalive_timeout"];
    assert_eq!(histories(&mut watcher, 10), ends.map(|end| ["connected", end]));
    let mut late = subscriber(address, &Connect::clean(V5, "late"), FILTER);
    let _last = device(address, 5);
    assert_eq!(histories(&mut late, 1), [["connected"]]);
}

#[test]
#[ignore = "e2e/test processes"]
fn k19_every_kind_of_subscriber_gets_takeovers_and_a_killed_node_once_and_in_order() {
    let mut cluster = Cluster::start(3, EVENTS);
    cluster.until_replicated();
    declare_queue(&cluster);
    let shared = format!("$share/back-end/{FILTER}");
    let mut subscribers = [
        (Connect::clean(V5, "live"), FILTER),
        (Connect::kept(V3, "kept"), FILTER),
        (Connect::clean(V3, "one"), &shared),
    ]
    .map(|(connect, filter)| subscriber(cluster.addresses[2], &connect, filter));
    let mut devices = Vec::new();
    for number in 0..10 {
        devices.extend([0, 2].map(|node| device(cluster.addresses[node], number)));
        devices.push(connected(cluster.addresses[1], &Connect::kept(V5, &format!("device-{number:02}"))).0);
    }
    let all = ["connected", "discarded", "connected", "takenover", "connected", "node_lost"];
    for subscriber in &mut subscribers {
        assert_eq!(histories(subscriber, 50), [&all[..5]; 10]);
    }
    let mut of_node =
        subscriber(cluster.addresses[0], &Connect::clean(V5, "n"), "$SYS/brokers/node-1/+/+/disconnected");
    drop(cluster.brokers.remove(1).kill());
    until_count(&cluster.brokers[0], 0, 10);
    for subscriber in subscribers.iter_mut().chain([&mut of_node]) {
        assert_eq!(histories(subscriber, 10), [&all[5..]; 10]);
    }
    assert_eq!(histories(&mut member(cluster.addresses[0], "job", FILTER), 60), [all; 10]);
}

#[test]
#[ignore = "e2e/test processes"]
fn no_member_of_a_group_gets_an_event_while_another_has_an_earlier_one_of_that_client() {
    let cluster = Cluster::start(1, EVENTS);
    let address = cluster.addresses[0];
    declare_queue(&cluster);
    let names = ["connected", "disconnected"];
    let mut members = names.map(|what| member(address, what, &format!("$SYS/brokers/+/clients/+/{what}")));
    for _ in 0..3 {
        device(address, 0).disconnect();
    }
    until_count(&cluster.brokers[0], 0, 1);
    for turn in [0, 1].repeat(3) {
        let message = members[turn].message();
        assert_eq!(message.topic.rsplit('/').next(), Some(names[turn]));
        members.iter_mut().for_each(Client::nothing);
        members[turn].send(&answer(PUBACK, message.id));
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn access_rules_choose_the_events_of_a_reader() {
    let folder = tempfile::tempdir().unwrap();
    let rules = folder.path().join("acl");
    fs::write(&rules, "topic readwrite #\ntopic read $SYS/brokers/#\ntopic deny $SYS/brokers/+/clients/device-00/+\n")
        .unwrap();
    let cluster = Cluster::start(1, &format!("{EVENTS}\nauth: {{ acl_file: {} }}", rules.display()));
    let address = cluster.addresses[0];
    let readers = [Connect::clean(V5, "live"), Connect::kept(V5, "kept")].map(|who| subscriber(address, &who, FILTER));
    let _hidden = device(address, 0);
    until_count(&cluster.brokers[0], 1, 0);
    device(address, 1).disconnect();
    for mut reader in readers {
        assert_eq!(histories(&mut reader, 2), [["connected", "normal"]]);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn an_assigned_client_id_leaves_no_state() {
    let plan = Plan::new(1);
    let config = format!("{}data_dir: FOLDER/data\npresence: {{ emqx_events: true }}", plan.config(0, 1));
    let (broker, address) = (&Broker::start(tempfile::tempdir().unwrap(), &config), plan.addresses[0]);
    let mut watcher = subscriber(address, &Connect::clean(V5, ""), FILTER);
    let _stays = device(address, 1);
    assert_eq!(histories(&mut watcher, 1), [["connected"]]);
    connected(address, &Connect::clean(V5, "")).0.disconnect();
    assert_eq!(histories(&mut watcher, 2), [["connected", "normal"]]);
    until_count(broker, 1, 0);
}

#[test]
#[ignore = "e2e/test processes"]
fn k19_a_restored_queue_gets_the_end_of_each_connection() {
    let old = Cluster::start(1, EVENTS);
    declare_queue(&old);
    let _devices = [0, 1, 2].map(|number| device(old.addresses[0], number));
    let file = old.pki.path().join("backup");
    ctl(&old.brokers[0], &format!("backup {}", file.display()));
    let new = Cluster::start_with_shards(1, 7, &format!("{EVENTS}\nrestore_from: {}", file.display()));
    assert_eq!(histories(&mut member(new.addresses[0], "job", FILTER), 6), [["connected", "restored"]; 3]);
}
