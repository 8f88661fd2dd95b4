//! From cluster version 8 on: a suspended subscription with a withheld message, and the default role of stored users.

use std::net::SocketAddr;

use mqtt_test_support::broker::Broker;
use mqtt_test_support::wire::{Connect, V5};
use serde_json::{Value, json};

use crate::upgrades::nodes::json;
use crate::upgrades::state::{QOS_1, connect, session};

const DEFAULT_ROLE: &str = "/api/v1/roles/@default";
const PASSWORD: &str = "a chosen password";

/// Stores all of it under a name.
pub(crate) fn store(broker: &Broker, address: SocketAddr, name: &str) {
    put(broker, DEFAULT_ROLE, json!({"rules": rules("allow", "notices/#")}));
    set_right(broker, name, "allow");
    let user = json!({"password": PASSWORD, "roles": [format!("gauge-{name}")]});
    put(broker, &format!("/api/v1/stored-users/gauge-{name}"), user);

    let mut gauge = connect(address, &login(name), false);
    assert_eq!(gauge.subscribe(&format!("gauges/{name}"), 1), 1);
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

fn until_suspended(broker: &Broker, name: &str) {
    broker.until(&format!("the subscription of gauge-{name} is suspended"), || {
        let page = json(broker, &format!("GET /api/v1/suspensions?client_id=gauge-{name}"));
        page["suspensions"][0]["filter"] == format!("gauges/{name}")
    });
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
