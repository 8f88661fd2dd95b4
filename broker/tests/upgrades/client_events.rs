//! From cluster version 7 on: what a shard keeps of a connection for the client event about its end.

use std::net::SocketAddr;

use mqtt_test_support::wire::V5;
use serde_json::Value;

use crate::upgrades::state::{connect, session};

/// Leaves a session for the events of the client that [`presence_and_pages`](super::presence_and_pages) connects afterwards.
pub(crate) fn store(address: SocketAddr, name: &str) {
    let mut auditor = connect(address, &session(V5, &format!("auditor-{name}")), false);
    assert_eq!(auditor.subscribe(&format!("$SYS/brokers/+/clients/pump-{name}/+"), 1), 1);
    auditor.disconnect();
}

/// The earlier broker has queued the start of the connection. This one publishes its end, with the same details and this `reason`.
pub(crate) fn check(address: SocketAddr, name: &str, reason: &str) {
    let mut auditor = connect(address, &session(V5, &format!("auditor-{name}")), true);
    let [began, ended] = ["connected", "disconnected"].map(|what| {
        let message = auditor.message();
        assert!(message.topic.ends_with(&format!("/{what}")), "{message:?}");
        serde_json::from_slice::<Value>(&message.payload).unwrap()
    });
    assert_eq!(ended["reason"], reason);
    for field in ["clientid", "ipaddress", "sockport", "proto_ver", "connected_at"] {
        assert!(!began[field].is_null() && began[field] == ended[field], "{field} of {began} and {ended}");
    }
}
