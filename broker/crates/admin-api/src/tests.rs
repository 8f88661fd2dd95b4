//! Reads answers as older and newer brokers give them, and writes requests.

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::cluster::{Cluster, MemberState};
use crate::message_queues::{Declaration, Discard, GroupDeclaration, MessageQueue, Order, Seek};
use crate::monitoring::{EventPage, Health, HealthStatus, Severity};
use crate::node::{Node, StorageState};
use crate::settings::{OverflowPolicy, QueuesWanted, Report};
use crate::{message_queues, openapi, settings, strict};

fn read<T: DeserializeOwned>(json: &Value) -> T {
    T::deserialize(json).unwrap()
}

fn cluster_of_release_0_2() -> Value {
    json!({
        "cluster_id": "0000000000000abc", "initialised": true, "by_majority": true, "version": "0.1.0", "failover_ready": false,
        "failover_reason": "one member", "survives": { "nodes": 0, "zones": null }, "replication_factor": 1,
        "replication_factor_wanted": 3, "replication_progress": "",
        "members": [{
            "id": "0000000000000001", "name": "mqtt-0", "address": "mqtt-0.peers:7883", "state": "active", "shards_led": 16,
            "replicas": 16, "connections": 4, "version": "0.1.0", "zone": "", "may_stop": false,
            "why_not_stop": "it is the only member", "catching_up": "",
        }],
        "shards": { "total": 16, "under_replicated": 0, "without_leader": 0 },
        "connections": 4, "sessions": 2, "damaged": [], "recoveries": [],
    })
}

fn queue() -> Value {
    json!({
        "name": "orders",
        "declaration": {
            "filters": ["orders/#"], "dead_letters": false, "owner": null, "partitions": 4, "store_qos0": true, "messages_max": null,
            "bytes_max": null, "overflow": "refuse", "keep": { "seconds": null, "bytes": null },
            "groups": [{
                "name": "billing", "order": "topic", "ack_timeout_seconds": 30, "prefetch": 32, "deliveries_max": 5,
                "dead_letter_queue": null,
            }],
        },
        "ready": true, "reason": null, "backlog": 7, "messages": 7, "bytes": 700, "oldest_age_seconds": 3, "members": 0,
        "seconds_until_full": null, "refused": 0, "dropped": 0, "expired": 0,
        "groups": [{
            "name": "billing", "backlog": 7, "waiting": 7, "in_flight": 0, "members": 0, "oldest_age_seconds": 3, "acknowledged": 0,
            "failed": 0, "dead_lettered": 0, "discarded": 0,
        }],
    })
}

#[test]
fn the_operator_can_read_a_broker_that_is_too_old() {
    let cluster: Cluster = read(&cluster_of_release_0_2());
    assert_eq!((cluster.cluster_version, cluster.cluster_version_max, cluster.restoring), (2, 2, false));

    let storage = json!({ "state": "healthy", "reason": "" });
    let node: Node =
        read(&json!({ "name": "mqtt-0", "version": "0.1.0", "ready": true, "not_ready": "", "storage": storage }));
    assert_eq!((node.empty, node.shortages.space, node.engine.as_str()), (None, None, ""));
}

#[test]
fn the_keys_and_values_of_a_newer_broker_do_not_fail_an_answer() {
    let mut cluster = cluster_of_release_0_2();
    (cluster["regions"], cluster["shards"]["frozen"], cluster["members"][0]["state"]) =
        (json!(["eu"]), json!(1), json!("asleep"));
    assert_eq!(read::<Cluster>(&cluster).members[0].state, MemberState::Unknown);

    let node: Node =
        read(&json!({ "storage": { "state": "sealed" }, "space": { "fill_percent": 9, "inodes": 1 }, "heat": 3 }));
    assert_eq!((node.storage.state, node.shortages.space.unwrap().fill_percent), (StorageState::Unknown, 9));

    let health: Health =
        read(&json!({ "status": "degraded", "findings": [{ "kind": "too_hot", "severity": "fatal" }] }));
    let finding = &health.findings[0];
    assert_eq!(
        (health.status, finding.kind.as_str(), finding.severity),
        (HealthStatus::Unknown, "too_hot", Severity::Unknown)
    );

    let event = json!({
        "id": "a-1-1", "at_ms": 1, "first_at_ms": 1, "node": "a", "seen_by": "a", "kind": "too_hot", "severity": "info", "what": "",
        "times": 1,
    });
    assert_eq!(read::<EventPage>(&json!({ "events": [event] })).events[0].kind, "too_hot");

    let mut queue = queue();
    let group = &mut queue["declaration"]["groups"][0];
    (group["order"], group["weight"]) = (json!("key"), json!(2));
    assert_eq!(read::<MessageQueue>(&queue).declaration.groups.unwrap()[0].order, Some(Order::Unknown));
    strict::<Declaration>(queue["declaration"].to_string().as_bytes()).unwrap_err();
}

#[test]
fn the_answer_of_another_server_is_not_taken_for_good_news() {
    for other in [json!({}), json!({ "status": "UP" })] {
        serde_json::from_value::<Cluster>(other.clone()).unwrap_err();
        serde_json::from_value::<Node>(other.clone()).unwrap_err();
        serde_json::from_value::<Report>(other.clone()).unwrap_err();
        assert_eq!(read::<Health>(&other).status, HealthStatus::Unknown);
    }
}

#[test]
fn a_request_has_no_optional_key_unless_it_is_set() {
    let body = |body: &[u8]| serde_json::from_slice::<Value>(body).unwrap();
    let answer = queue()["declaration"].take();
    let request = message_queues::declare_message_queue("orders", &Discard::default(), &read(&answer));
    assert_eq!((request.target.as_str(), body(&request.body)), ("/api/v1/message-queues/orders", answer));
    assert_eq!(json!(GroupDeclaration { metadata: Some(true), ..GroupDeclaration::default() })["metadata"], true);

    let request =
        message_queues::seek_message_queue_group("orders", "billing", &Seek { to: "1h".into(), discard: None });
    assert_eq!(body(&request.body), json!({ "to": "1h" }));

    // These limits may not be null.
    let request =
        settings::set_queue_limits(&QueuesWanted { overflow: Some(OverflowPolicy::Refuse), ..QueuesWanted::default() });
    assert_eq!(body(&request.body), json!({ "overflow": "refuse", "classes": [], "per_shard": {} }));
    strict::<QueuesWanted>(br#"{"messages_max": null}"#).unwrap_err();
}

#[test]
fn each_reference_of_the_document_leads_to_a_schema_with_a_name_of_its_own() {
    let document = openapi::document();
    for rest in document.to_string().split(r##""$ref":"#"##).skip(1) {
        let place = rest.split('"').next().unwrap();
        assert!(document.pointer(place).is_some(), "{place}");
        // schemars numbers the types that have the same name.
        assert!(!place.ends_with(|last: char| last.is_ascii_digit()), "{place}");
    }
}
