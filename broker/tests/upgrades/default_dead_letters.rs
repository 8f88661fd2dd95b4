//! From cluster version 9 on: a message in the default dead-letter queue, and one that was redriven from there to its group.

use std::net::SocketAddr;

use mqtt_test_support::broker::Broker;
use mqtt_test_support::client::Client;
use mqtt_test_support::wire::{Connect, V5};
use serde_json::{Value, json};

use crate::upgrades::state::{QOS_1, connect};

/// Stores all of it under a name.
pub(crate) fn store(broker: &Broker, address: SocketAddr, name: &str) {
    let queue = path(name);
    let groups = [json!({"name": "workers", "prefetch": 2})];
    let declaration = json!({"filters": [format!("failing/{name}/#")], "partitions": 1, "groups": groups});
    assert_eq!(broker.call(&format!("PUT {queue}"), &declaration.to_string()).1["ready"], true);
    fail(broker, address, name, "redriven");
    redrive(broker, name);
    fail(broker, address, name, "dead");
}

/// Takes what was stored under a name.
pub(crate) fn check(broker: &Broker, address: SocketAddr, name: &str) {
    until_dead(broker, name, "dead");
    let mut worker = join(address, name);
    worker.gets("redriven");
    redrive(broker, name);
    worker.gets("dead");
}

/// Publishes a job on a topic of its own, and rejects it while a worker has it.
fn fail(broker: &Broker, address: SocketAddr, name: &str, payload: &str) {
    let mut shop = connect(address, &Connect::clean(V5, "shop"), false);
    shop.publishes(QOS_1, &format!("failing/{name}/{payload}"), &[], payload);
    let mut worker = join(address, name);
    while worker.message().payload != payload.as_bytes() {}
    let job = messages(broker, &path(name)).into_iter().find(|message| message["payload"] == payload).unwrap();
    let request = format!("POST {}/groups/workers/reject", path(name));
    let (status, answer) = broker.call(&request, &json!({"id": job["id"]}).to_string());
    assert_eq!(status, 200, "{answer}");
    until_dead(broker, name, payload);
    worker.disconnect();
}

fn join(address: SocketAddr, name: &str) -> Client {
    let mut worker = connect(address, &Connect::clean(V5, "worker"), false);
    assert_eq!(worker.subscribe(&format!("$share/workers/failing/{name}/#"), 1), 1);
    worker
}

fn path(name: &str) -> String {
    format!("/api/v1/message-queues/failing-{name}")
}

#[track_caller]
fn redrive(broker: &Broker, name: &str) {
    assert_eq!(broker.call(&format!("POST {}:dead/redrive", path(name)), "").1["redriven"], 1);
}

#[track_caller]
fn until_dead(broker: &Broker, name: &str, payload: &str) {
    broker.until(&format!("the only dead letter of failing-{name} is {payload}"), || {
        messages(broker, &format!("{}:dead", path(name))).iter().map(|message| &message["payload"]).eq([payload])
    });
}

fn messages(broker: &Broker, queue: &str) -> Vec<Value> {
    broker.call(&format!("GET {queue}/messages"), "").1["messages"].as_array().cloned().unwrap_or_default()
}
