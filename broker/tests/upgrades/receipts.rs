//! From cluster version 9 on: receipts that a queue has collected, and commands that still wait for their outcome. None of it expires.

use std::net::SocketAddr;

use mqtt_test_support::broker::Broker;
use mqtt_test_support::client::Client;
use mqtt_test_support::wire::{PUBACK, V5, answer};
use serde_json::{Value, json};

use crate::upgrades::state::{connect, session};

/// The ids and outcomes that [`store`] leaves, in their order. The commands `unlock` and `16` wait.
const STORED: [&str; 9] = [
    "ping queued",
    "ping delivered",
    "reboot queued",
    "reboot cancelled",
    "unlock queued",
    "32 queued",
    "32 replaced",
    "16 queued",
    "lost no_session",
];

/// Stores all of it under a name.
pub(crate) fn store(broker: &Broker, address: SocketAddr, name: &str) {
    let receipts = json!({"of": [format!("cmd/{name}/#")], "latest_only": [format!("cmd/{name}/charger/limit")]});
    let declaration = json!({"receipts": receipts, "partitions": 1, "groups": [{"name": "billing"}]});
    let (_, queue) = broker.call(&format!("PUT /api/v1/message-queues/receipts-{name}"), &declaration.to_string());
    assert_eq!(queue["ready"], true, "{queue}");

    let mut charger = connect(address, &session(V5, &format!("charger-{name}")), false);
    assert_eq!(charger.subscribe(&format!("cmd/{name}/charger/#"), 1), 1);
    send(broker, name, "charger/ping", "ping");
    acknowledge(&mut charger, "ping");
    until_receipts(broker, name, &STORED[..2]);
    charger.disconnect();
    broker.until("the charger is away", || !broker.ask("GET /api/v1/clients").contains(&format!("charger-{name}\"")));

    send(broker, name, "charger/reboot", "reboot");
    post(broker, "cancel", json!({"topic": format!("cmd/{name}/charger/reboot"), "command_id": "reboot"}));
    until_receipts(broker, name, &STORED[..4]);
    send(broker, name, "charger/unlock", "unlock");
    send(broker, name, "charger/limit", "32");
    send(broker, name, "charger/limit", "16");
    until_receipts(broker, name, &STORED[..8]);
    send(broker, name, "nobody", "lost");
    until_receipts(broker, name, &STORED);
}

/// Takes what was stored under a name. The waiting commands can still be replaced, and get their outcome.
pub(crate) fn check(broker: &Broker, address: SocketAddr, name: &str) {
    until_receipts(broker, name, &STORED);
    send(broker, name, "charger/limit", "8");
    let replaced = [&STORED[..], &["16 replaced", "8 queued"]].concat();
    until_receipts(broker, name, &replaced);

    let mut charger = connect(address, &session(V5, &format!("charger-{name}")), true);
    acknowledge(&mut charger, "unlock");
    acknowledge(&mut charger, "8");
    until_receipts(broker, name, &[&replaced[..], &["unlock delivered", "8 delivered"]].concat());
}

/// The payload is the id.
#[track_caller]
fn send(broker: &Broker, name: &str, levels: &str, id: &str) {
    post(broker, "publish", json!({"topic": format!("cmd/{name}/{levels}"), "payload": id, "command_id": id}));
}

#[track_caller]
fn post(broker: &Broker, operation: &str, body: Value) {
    let (status, answer) = broker.call(&format!("POST /api/v1/{operation}"), &body.to_string());
    assert_eq!(status, 200, "{body}: {answer}");
}

#[track_caller]
fn acknowledge(charger: &mut Client, id: &str) {
    let command = charger.message();
    assert_eq!(String::from_utf8_lossy(&command.payload), id);
    charger.send(&answer(PUBACK, command.id));
}

#[track_caller]
fn until_receipts(broker: &Broker, name: &str, expected: &[&str]) {
    let id_and_outcome = |message: &Value| {
        let receipt: Value = serde_json::from_str(message["payload"].as_str().unwrap()).unwrap();
        format!("{} {}", receipt["id"].as_str().unwrap(), receipt["outcome"].as_str().unwrap())
    };
    broker.until(&format!("receipts-{name} has {expected:?}"), || {
        let (_, page) = broker.call(&format!("GET /api/v1/message-queues/receipts-{name}/messages"), "");
        page["messages"].as_array().into_iter().flatten().map(id_and_outcome).eq(expected.iter().copied())
    });
}
