//! What cluster version 4 adds to [`state`](super::state): queue segments, a message queue with groups and history, and a ban.
//! None of it expires.

use std::net::SocketAddr;
use std::ops::Range;

use mqtt_test_support::broker::Broker;
use mqtt_test_support::client::Client;
use mqtt_test_support::wire::{Connect, PUBACK, V5, answer};
use serde_json::json;

use crate::upgrades::state::{QOS_1, connect, session};

const QUEUE: &str = "/api/v1/message-queues/orders";
const TOPIC: &str = "kept/orders";
/// Both groups have acknowledged so many messages, which fill a queue segment.
const HISTORY: usize = 80;
const MESSAGES: usize = 100;

pub(crate) fn store(broker: &Broker, address: SocketAddr) {
    store_history(broker, address);
    store_backlog(broker, address);
}

/// The first half of [`store`].
pub(crate) fn store_history(broker: &Broker, address: SocketAddr) {
    let groups = json!([{"name": "ahead"}, {"name": "behind"}]);
    let declaration = json!({"filters": [TOPIC], "partitions": 1, "groups": groups, "keep": {"bytes": 1 << 30}});
    let (_, queue) = broker.call(&format!("PUT {QUEUE}"), &declaration.to_string());
    assert_eq!(queue["ready"], true, "{queue}");
    let mut away = connect(address, &session(V5, "away"), false);
    assert_eq!(away.subscribe(TOPIC, 1), 1);
    away.disconnect();
    publish(address, 0..HISTORY);
    for group in ["ahead", "behind"] {
        consume(broker, address, group, 0..HISTORY);
    }
}

/// The second half of [`store`].
pub(crate) fn store_backlog(broker: &Broker, address: SocketAddr) {
    publish(address, HISTORY..MESSAGES);
    consume(broker, address, "ahead", HISTORY..MESSAGES);
    let (status, ban) = broker.call("POST /api/v1/bans", r#"{"kind": "client_id", "value": "banned"}"#);
    assert_eq!(status, 200, "{ban}");
}

/// Takes all that was stored: each message once, and in order.
pub(crate) fn check(broker: &Broker, address: SocketAddr) {
    const BANNED: u8 = 0x8A;
    receive(&mut connect(address, &session(V5, "away"), true), 0..MESSAGES);
    consume(broker, address, "behind", HISTORY..MESSAGES);
    until_acknowledged(broker, "ahead");
    let (status, queue) = broker.call(&format!("POST {QUEUE}/groups/ahead/seek"), r#"{"to": "earliest"}"#);
    assert_eq!(status, 200, "{queue}");
    consume(broker, address, "ahead", 0..MESSAGES);

    let mut banned = Client::dial(address, V5);
    banned.send(&Connect::clean(V5, "banned").bytes());
    assert_eq!(banned.next().body[1], BANNED);
}

fn publish(address: SocketAddr, numbers: Range<usize>) {
    let mut client = connect(address, &Connect::clean(V5, "shop"), false);
    numbers.for_each(|number| client.publishes(QOS_1, TOPIC, &[], &payload(number)));
    client.disconnect();
}

fn consume(broker: &Broker, address: SocketAddr, group: &str, numbers: Range<usize>) {
    let mut member = connect(address, &Connect::clean(V5, group), false);
    assert_eq!(member.subscribe(&format!("$share/{group}/{TOPIC}"), 1), 1);
    receive(&mut member, numbers);
    until_acknowledged(broker, group);
    member.disconnect();
}

fn receive(client: &mut Client, numbers: Range<usize>) {
    for number in numbers {
        let message = client.message();
        let start = message.payload[..8].escape_ascii();
        assert!(message.payload == payload(number).as_bytes(), "{start}… is not message {number}");
        client.send(&answer(PUBACK, message.id));
    }
}

fn until_acknowledged(broker: &Broker, name: &str) {
    broker.until(&format!("the group {name} has no backlog"), || {
        let (_, queue) = broker.call(&format!("GET {QUEUE}"), "");
        queue["groups"].as_array().into_iter().flatten().any(|group| group["name"] == name && group["backlog"] == 0)
    });
}

pub(crate) fn payload(number: usize) -> String {
    format!("{number:08}").repeat(4 << 10)
}
