//! From cluster version 8 on: a suspended subscription with a withheld message, and the default role of stored users. From version 9 on:
//! a queued message that was set aside for a readable one.

use std::net::SocketAddr;

use mqtt_test_support::broker::Broker;
use mqtt_test_support::client::Client;
use mqtt_test_support::wire::{Connect, PUBACK, V5, answer};
use serde_json::{Value, json};

use crate::upgrades::nodes::json;
use crate::upgrades::state::{QOS_1, connect, session};

const DEFAULT_ROLE: &str = "/api/v1/roles/@default";
const PASSWORD: &str = "a chosen password";

/// Stores all of it under a name.
pub(crate) fn store(broker: &Broker, address: SocketAddr, name: &str) {
    put(broker, DEFAULT_ROLE, json!({"rules": rules("allow", "notices/#")}));
    let gauge = subscribe(broker, address, name, "");
    set_right(broker, name, "deny");
    until_suspended(broker, name);
    // The grace period ends only while the client is connected.
    gauge.disconnect();
    let mut host = connect(address, &Connect::clean(V5, "host"), false);
    host.publishes(QOS_1, &format!("gauges/{name}"), &[], "withheld");
    host.disconnect();
}

/// Takes what was stored under a name.
pub(crate) fn check(broker: &Broker, address: SocketAddr, name: &str) {
    assert_eq!(json(broker, &format!("GET {DEFAULT_ROLE}"))["rules"], rules("allow", "notices/#"));
    until_suspended(broker, name);
    set_right(broker, name, "allow");
    connect(address, &login(name), true).gets("withheld");
}

/// Leaves a session that has lost the right to the first of its two messages, and has acknowledged the second.
pub(crate) fn store_set_aside(broker: &Broker, address: SocketAddr, name: &str) {
    let name = &format!("{name}-aside");
    subscribe(broker, address, name, "/#").disconnect();
    let mut host = connect(address, &Connect::clean(V5, "host"), false);
    host.publishes(QOS_1, &format!("gauges/{name}/secret"), &[], "set aside");
    host.publishes(QOS_1, &format!("gauges/{name}/open"), &[], "readable");
    host.disconnect();

    let denial = json!({"permission": "deny", "action": "all", "topic": "gauges/+/secret", "priority": 1});
    let narrowed = [denial, rules("allow", "gauges/#")[0].take()];
    put(broker, &format!("/api/v1/roles/gauge-{name}"), json!({"rules": narrowed}));
    let mut gauge = connect(address, &login(name), true);
    let readable = gauge.message();
    assert_eq!(String::from_utf8_lossy(&readable.payload), "readable");
    gauge.send(&answer(PUBACK, readable.id));
    until_one_is_withheld(broker, name);
    gauge.disconnect();
}

/// Takes what [`store_set_aside`] has stored under a name.
pub(crate) fn check_set_aside(broker: &Broker, address: SocketAddr, name: &str) {
    let name = &format!("{name}-aside");
    broker.until(&format!("gauge-{name} has one message"), || suspension(broker, name)["queued_messages"] == 1);
    set_right(broker, name, "allow");
    let mut gauge = connect(address, &login(name), true);
    gauge.gets("set aside");
    gauge.nothing();
}

/// The connected client of a new user, which may read all gauges and subscribes to its own with this ending.
fn subscribe(broker: &Broker, address: SocketAddr, name: &str, ending: &str) -> Client {
    set_right(broker, name, "allow");
    let user = json!({"password": PASSWORD, "roles": [format!("gauge-{name}")]});
    put(broker, &format!("/api/v1/stored-users/gauge-{name}"), user);
    let mut gauge = connect(address, &login(name), false);
    assert_eq!(gauge.subscribe(&format!("gauges/{name}{ending}"), 1), 1);
    gauge
}

fn until_suspended(broker: &Broker, name: &str) {
    broker.until(&format!("the subscription of gauge-{name} is suspended"), || {
        suspension(broker, name)["filter"] == format!("gauges/{name}")
    });
}

fn until_one_is_withheld(broker: &Broker, name: &str) {
    broker.until(&format!("gauge-{name} has only its withheld message"), || {
        let suspension = suspension(broker, name);
        suspension["queued_messages"] == 1 && suspension["withheld_messages"] == 1
    });
}

fn suspension(broker: &Broker, name: &str) -> Value {
    json(broker, &format!("GET /api/v1/suspensions?client_id=gauge-{name}"))["suspensions"][0].clone()
}

fn set_right(broker: &Broker, name: &str, permission: &str) {
    put(broker, &format!("/api/v1/roles/gauge-{name}"), json!({"rules": rules(permission, "gauges/#")}));
}

fn rules(permission: &str, topic: &str) -> Value {
    json!([{"permission": permission, "action": "all", "topic": topic, "priority": 0}])
}

#[track_caller]
fn put(broker: &Broker, path: &str, body: Value) {
    let (status, answer) = broker.call(&format!("PUT {path}"), &body.to_string());
    assert_eq!(status, 200, "{path}: {answer}");
}

/// The client id is the user name.
fn login(name: &str) -> Connect {
    let user = format!("gauge-{name}");
    Connect { user: Some(user.clone().into()), password: Some(PASSWORD.into()), ..session(V5, &user) }
}
