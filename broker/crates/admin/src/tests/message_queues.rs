//! Tests `/api/v1/message-queues` and the metrics of message queues.

use mqtt_shard::message_queue::{Change, Start};
use serde_json::{Value, json};

use super::ask;
use super::queue_cluster::QueueCluster;
use crate::limits::{QUEUE_ANSWER_BYTES_MAX, QUEUE_POLL_INTERVAL};

const ORDERS: &str = r#"{"filters": ["orders/#"], "partitions": 3, "groups": [{"name": "billing"}, {"name": "mail"}]}"#;

async fn with_orders() -> QueueCluster {
    let cluster = QueueCluster::start(None).await;
    cluster.ok("PUT", "/orders", ORDERS).await;
    cluster
}

/// Stores a message for each time, with that time as its payload.
fn store(cluster: &QueueCluster, partition: u16, times_ms: impl IntoIterator<Item = u64>) {
    for at_ms in times_ms {
        cluster.queues().store("orders", partition, at_ms, at_ms.to_string().as_bytes());
    }
}

/// Follows the cursors to the end; returns the payloads and the last cursor.
async fn replay(cluster: &QueueCluster, query: &str, after: &str) -> (Vec<u64>, String) {
    let (mut payloads, mut after) = (Vec::new(), after.to_owned());
    for _ in 0..1000 {
        let page = cluster.ok("GET", &format!("/orders/messages?{query}&after={after}"), "").await;
        let messages = page["messages"].as_array().unwrap().iter();
        payloads.extend(messages.map(|message| message["payload"].as_str().unwrap().parse::<u64>().unwrap()));
        page["next"].as_str().unwrap().clone_into(&mut after);
        if page["more"] == false {
            return (payloads, after);
        }
    }
    panic!("no end after {payloads:?}");
}

#[tokio::test]
async fn a_declaration_gets_its_defaults_waits_for_ready_and_can_be_sent_again() {
    let cluster = QueueCluster::start(None).await;
    cluster.queues().unrouted = 9;
    let queue = cluster.ok("PUT", "/q", r#"{"filters": ["a/#"], "groups": [{"name": "g"}]}"#).await;
    let declaration = json!({
        "filters": ["a/#"], "dead_letters": false, "owner": null, "partitions": 4, "store_qos0": true, "messages_max": null,
        "bytes_max": null, "overflow": "refuse", "keep": {"seconds": null, "bytes": null},
        "groups": [{
            "name": "g", "order": "topic", "ack_timeout_seconds": 30, "prefetch": 32, "deliveries_max": 5, "dead_letter_queue": null,
            "adaptive_prefetch": true,
        }],
    });
    assert_eq!((&queue["declaration"], &queue["ready"], &queue["reason"]), (&declaration, &json!(true), &Value::Null));
    assert_eq!(cluster.ok("GET", "", "").await, json!({ "queues": [queue] }));

    cluster.ok("PUT", "/failed", r#"{"dead_letters": true}"#).await;
    let mut other = json!({
        "filters": ["b"], "dead_letters": false, "owner": "me", "partitions": 2, "store_qos0": false, "messages_max": 10,
        "bytes_max": 20, "overflow": "drop_newest", "keep": {"seconds": 30, "bytes": 40},
        "groups": [{
            "name": "g", "order": "none", "ack_timeout_seconds": 1, "prefetch": 2, "deliveries_max": 3, "dead_letter_queue": "failed",
        }],
    });
    assert_eq!(cluster.ok("PUT", "/other", &other.to_string()).await["declaration"], other);
    other.as_object_mut().unwrap().remove("partitions");
    assert_eq!(cluster.ok("PUT", "/other", &other.to_string()).await["declaration"]["partitions"], 2);
    cluster.refuses("DELETE /failed?discard=true", "", 409, "dead_letter_queue of group g").await;
}

#[tokio::test]
async fn a_wrong_declaration_names_the_field_and_changes_nothing() {
    let cluster = with_orders().await;
    let before = cluster.queues().catalog.clone();
    for (request, body, code, words) in [
        ("PUT /q", "", 400, "EOF"),
        ("PUT /q", "{}", 400, "filters: none"),
        ("PUT /q", r#"{"filter": ["a"]}"#, 400, "unknown field `filter`"),
        ("PUT /q", r#"{"filters": ["a/#/b"]}"#, 400, "filters[0]: a/#/b"),
        ("PUT /q", r#"{"filters": ["a"], "partitions": 70000}"#, 400, "partitions: invalid value"),
        ("PUT /q", r#"{"filters": ["a"], "groups": [{"name": "g", "order": 1}]}"#, 400, "groups[0].order"),
        ("PUT /a%2Fb", r#"{"filters": ["a"]}"#, 400, "name: a/b"),
        ("PUT /%ff", r#"{"filters": ["a"]}"#, 400, "UTF-8"),
        ("PUT /orders?discard=yes", ORDERS, 400, "discard"),
        ("PUT /orders", r#"{"filters": ["a"], "partitions": 4}"#, 409, "keep 3"),
        ("PUT /orders", r#"{"filters": ["a"], "owner": "me"}"#, 409, "owner: me"),
    ] {
        cluster.refuses(request, body, code, words).await;
    }
    assert_eq!(cluster.queues().catalog, before);
}

#[tokio::test]
async fn figures_are_merged_and_never_of_some_partitions_only() {
    let cluster = with_orders().await;
    for (index, members, seconds_until_full) in [(0, 2, Some(90)), (1, 3, None), (2, 1, Some(40))] {
        let mut queues = cluster.queues();
        let status = queues.status("orders", index);
        (status.first, status.end, status.backlog, status.seconds_until_full) = (2, 9, 5, seconds_until_full);
        status.oldest_at_ms = Some(u64::from(index) * 500);
        (status.groups[0].waiting, status.groups[0].in_flight, status.groups[0].members) = (3, 1, members);
        status.groups[1].members = 1;
    }
    let figures = async || {
        let queue = cluster.ok("GET", "/orders", "").await;
        let keys = ["ready", "backlog", "messages", "members", "seconds_until_full", "oldest_age_seconds"];
        json!([keys.map(|key| &queue[key]), queue["groups"][0]["backlog"]])
    };
    assert_eq!(figures().await, json!([[true, 15, 21, 4, 40, 1], 12]));
    assert_eq!(cluster.ok("GET", "/orders/backlog", "").await, json!({ "backlog": 15 }));
    assert_eq!(cluster.ok("GET", "/orders/backlog?group=billing", "").await, json!({ "backlog": 12 }));
    cluster.refuses("GET /orders/backlog?group=nobody", "", 404, "no group").await;

    cluster.queues().status("orders", 1).revision -= 1;
    cluster.queues().status("orders", 1).groups.clear();
    assert_eq!(figures().await, json!([[false, 15, 21, null, 40, 1], null]));
    cluster.refuses("GET /orders/backlog?group=billing", "", 503, "try again").await;

    cluster.queues().silent.insert(2);
    assert_eq!(figures().await, json!([[false, null, null, null, null, null], null]));
    cluster.refuses("GET /orders/backlog", "", 503, "partition 2 does not answer").await;
}

#[tokio::test]
async fn a_group_can_be_removed_while_its_last_acknowledgements_are_being_stored() {
    let cluster = with_orders().await;
    cluster.queues().status("orders", 1).groups[0].in_flight = 2;
    let stored = async {
        tokio::time::sleep(3 * QUEUE_POLL_INTERVAL).await;
        cluster.queues().status("orders", 1).groups[0].in_flight = 0;
    };
    tokio::join!(stored, cluster.ok("PUT", "/orders", r#"{"filters": ["orders/#"], "groups": [{"name": "mail"}]}"#));
}

#[tokio::test]
async fn receipts_are_left_out_only_with_discard() {
    let cluster = with_orders().await;
    cluster.ok("PUT", "/outcomes", r#"{"receipts": {"of": ["cmd/#"]}}"#).await;
    cluster.ok("PUT", "/outcomes", r#"{"receipts": {"of": ["other/#"]}}"#).await;
    let without = r#"{"filters": ["cmd/#"]}"#;
    cluster.refuses("PUT /outcomes", without, 409, "receipts: it is left out").await;
    cluster.ok("PUT", "/outcomes?discard=true", without).await;
}

#[tokio::test]
async fn messages_are_given_up_only_with_discard() {
    let cluster = with_orders().await;
    store(&cluster, 1, [1, 2]);
    cluster.queues().status("orders", 1).groups[0].in_flight = 2;
    let without_billing = r#"{"filters": ["orders/#"], "groups": [{"name": "mail"}]}"#;
    cluster.refuses("PUT /orders", without_billing, 409, "billing is left out and has a backlog of 2").await;
    cluster.refuses("DELETE /orders", "", 409, "holds 2 messages").await;
    cluster.queues().silent.insert(1);
    cluster.refuses("PUT /orders", without_billing, 503, "partition 1").await;
    cluster.refuses("DELETE /orders", "", 503, "partition 1").await;
    cluster.queues().silent.clear();
    cluster.ok("PUT", "/orders?discard=true", without_billing).await;
    cluster.ok("PUT", "/orders", r#"{"filters": ["orders/#"]}"#).await;
    assert_eq!(cluster.ask("DELETE", "/orders?discard=true", "").await.0, 204);
    cluster.refuses("GET /orders", "", 404, "no message queue").await;
    cluster.ok("PUT", "/orders", ORDERS).await;
    assert_eq!(cluster.ask("DELETE", "/orders", "").await.0, 204);
}

#[tokio::test]
async fn history_and_later_messages_come_once_and_in_order_whatever_the_pages() {
    for limit in [1, 2, 7, 1000] {
        let cluster = with_orders().await;
        store(&cluster, 0, (0..40).step_by(2));
        store(&cluster, 1, (1..20).step_by(2).chain(40..50));
        store(&cluster, 2, [9]);
        let query = format!("limit={limit}&since=1970-01-01T00:00:00.010Z");
        let (history, cursor) = replay(&cluster, &query, "").await;
        assert_eq!(history, (10..20).chain((20..40).step_by(2)).chain(40..50).collect::<Vec<_>>(), "{limit}");
        assert_eq!(replay(&cluster, &query, &cursor).await, (vec![], cursor.clone()));
        let (none, latest) = replay(&cluster, "since=latest", "").await;
        assert_eq!((none, &latest), (vec![], &cursor));

        // The clock of a shard may be behind the others.
        store(&cluster, 2, [9, 52]);
        store(&cluster, 0, [51]);
        assert_eq!(replay(&cluster, &query, &cursor).await.0, [9, 51, 52]);
    }
}

#[tokio::test]
async fn a_group_is_read_past_empty_pages() {
    let cluster = with_orders().await;
    for _ in 0..20 {
        cluster.queues().store("orders", 0, 1, b"billing");
    }
    store(&cluster, 0, [2]);
    store(&cluster, 1, [3]);
    assert_eq!(replay(&cluster, "group=billing&limit=5", "").await.0, [2, 3]);
}

#[tokio::test]
async fn an_id_begins_at_its_message_and_at_its_time_in_other_partitions() {
    let cluster = with_orders().await;
    store(&cluster, 0, [1, 5, 5, 6]);
    store(&cluster, 1, [4, 7]);
    let id = "00000000000000ab-0-2";
    assert_eq!(replay(&cluster, &format!("since={id}"), "").await.0, [5, 6, 7]);
    cluster.ok("POST", "/orders/groups/mail/seek", &json!({ "to": id, "discard": true }).to_string()).await;
    let seek = |index, start| (index, Change::Seek("mail".into(), start));
    assert_eq!(cluster.queues().changes, [seek(0, Start::Offset(2)), seek(1, Start::Time(5))], "2 has nothing to skip");

    cluster.queues().status("orders", 0).first = 3;
    for gone in [id, "00000000000000ac-0-3", "00000000000000ab-0-4", "00000000000000ab-3-0"] {
        cluster.refuses(&format!("GET /orders/messages?since={gone}"), "", 410, gone).await;
        cluster.refuses("POST /orders/groups/mail/seek", &json!({ "to": gone }).to_string(), 410, gone).await;
    }
    cluster.refuses("POST /orders/groups/mail/seek", r#"{"to": "soon"}"#, 400, "to: \"soon\"").await;
    cluster.refuses("POST /orders/groups/nobody/seek", r#"{"to": "1h"}"#, 404, "no group").await;
    assert_eq!(cluster.queues().changes.len(), 2);
}

#[tokio::test]
async fn a_cursor_that_would_miss_messages_is_gone() {
    let cluster = with_orders().await;
    let (_, cursor) = replay(&cluster, "", "").await;
    let request = format!("GET /orders/messages?after={cursor}");
    store(&cluster, 1, [1, 2, 3]);
    cluster.queues().silent.insert(0);
    cluster.refuses(&request, "", 503, "partition 0").await;
    cluster.queues().silent.clear();
    cluster.queues().status("orders", 1).first = 2;
    cluster.refuses(&request, "", 410, "2 messages have left partition 1").await;
    assert_eq!(replay(&cluster, "", "").await.0, [3]);

    for (after, code, words) in [
        ("x", 400, "unchanged"),
        ("1.ab.1.0.2", 400, "each partition"),
        ("1.ab.1.1.2.0", 410, "beyond the end"),
        ("1.ac.1.0.2.0", 410, "not of queue"),
        ("1.ab.0.0.2.0", 410, "recovered"),
        ("9.ab.1.0.2.0", 503, "does not know"),
    ] {
        cluster.refuses(&format!("GET /orders/messages?after={after}"), "", code, words).await;
    }
    cluster.ask("DELETE", "/orders?discard=true", "").await;
    cluster.refuses(&request, "", 410, "deleted").await;
    cluster.ok("PUT", "/orders", ORDERS).await;
    cluster.refuses(&request, "", 410, "deleted").await;
}

#[tokio::test]
async fn an_answer_is_bounded_and_shows_any_payload() {
    let cluster = with_orders().await;
    cluster.queues().store("orders", 0, 1, b"\xff\0").failed_in = Some(("jobs".into(), "g".into()));
    for _ in 0..3 {
        cluster.queues().store("orders", 0, 2, &vec![b'a'; QUEUE_ANSWER_BYTES_MAX]);
    }
    let page = cluster.ok("GET", "/orders/messages", "").await;
    let binary = json!({
        "id": "00000000000000ab-0-0", "stored_at_ms": 1, "topic": "t", "publisher": "", "qos": 0, "retain": false,
        "expires_at_ms": null, "payload_bytes": 2, "payload": null, "payload_base64": "/wA=", "failed_in": {"queue": "jobs", "group": "g"},
        "properties": {},
    });
    assert_eq!((&page["messages"][0], &page["more"]), (&binary, &json!(true)));
    assert_eq!(page["messages"].as_array().unwrap().len(), 2);
    for wrong in ["limit=0", "limit=1001", "limit=x"] {
        cluster.refuses(&format!("GET /orders/messages?{wrong}"), "", 400, "limit").await;
    }
}

#[tokio::test]
async fn a_purge_is_of_the_group_that_is_named_or_of_none() {
    let cluster = with_orders().await;
    store(&cluster, 0, [1, 2]);
    store(&cluster, 2, [3]);
    cluster.refuses("POST /orders/purge?grup=mail", "", 400, "grup").await;
    cluster.refuses("POST /orders/purge?group=", "", 404, "no group").await;
    assert_eq!(cluster.ok("POST", "/orders/purge?group=mail", "").await, json!({ "purged": 3 }));
    assert_eq!(cluster.queues().changes, [0, 1, 2].map(|index| (index, Change::Purge(Some("mail".into())))));
    cluster.queues().silent.insert(1);
    cluster.refuses("POST /orders/purge", "", 503, "others may have changed").await;
}

#[tokio::test]
async fn a_redrive_says_what_remains_and_leaves_what_has_failed_again() {
    let cluster = with_orders().await;
    cluster.refuses("POST /orders/redrive", "", 409, "no dead letters").await;
    cluster.ok("PUT", "/failed", r#"{"dead_letters": true}"#).await;
    let fail = |count: u16| (0..count).for_each(|number| _ = cluster.queues().store("failed", number % 2, 1, b""));
    fail(11);
    cluster.queues().outboxes_are_full = true;
    let first = cluster.ok("POST", "/failed/redrive", "").await;
    assert_eq!((&first["redriven"], &first["remaining"]), (&json!(0), &json!(11)));
    fail(4);
    cluster.queues().outboxes_are_full = false;
    let second = cluster.ok("POST", &format!("/failed/redrive?until={}", first["until"].as_str().unwrap()), "").await;
    assert_eq!((&second["redriven"], &second["remaining"]), (&json!(11), &json!(0)));
    assert_eq!(cluster.ok("GET", "/failed", "").await["messages"], 4);
}

#[tokio::test]
async fn reading_needs_a_token_and_changing_the_one_that_writes() {
    let address = QueueCluster::start(Some("token")).await.address;
    let reads = "authorization: Bearer reads\r\n";
    for path in ["", "/q", "/q/backlog", "/q/messages"] {
        assert_eq!(ask(address, &format!("GET /api/v1/message-queues{path}"), "").await.0, 401, "{path}");
    }
    assert_eq!(ask(address, "GET /api/v1/message-queues", reads).await.0, 200);
    for (method, path) in [
        ("PUT", ""),
        ("DELETE", ""),
        ("POST", "/purge"),
        ("POST", "/redrive"),
        ("POST", "/groups/g/seek"),
        ("POST", "/groups/g/reject"),
    ] {
        assert_eq!(ask(address, &format!("{method} /api/v1/message-queues/q{path}"), reads).await.0, 403, "{path}");
    }
}

#[tokio::test]
async fn metrics_are_by_partition_and_group_whatever_its_name() {
    let cluster = QueueCluster::start(None).await;
    cluster.ok("PUT", "/q", r#"{"filters": ["a"], "partitions": 2, "groups": [{"name": "a\"\\b"}]}"#).await;
    {
        let mut queues = cluster.queues();
        let status = queues.status("q", 1);
        (status.refused, status.seconds_until_full, status.oldest_at_ms) = (7, Some(60), Some(0));
        (status.groups[0].waiting, status.groups[0].in_flight) = (3, 2);
    }
    let (_, metrics) = ask(cluster.address, "GET /metrics", "").await;
    for line in [
        r#"mqtt_message_queue_refused_total{queue="q",partition="1"} 7"#,
        r#"mqtt_message_queue_seconds_until_full{queue="q",partition="1"} 60"#,
        r#"mqtt_message_queue_oldest_age_seconds{queue="q",partition="1"} 1"#,
        r#"mqtt_message_queue_group_backlog{queue="q",partition="1",group="a\"\\b"} 5"#,
    ] {
        assert!(metrics.lines().any(|served| served == line), "no {line} in\n{metrics}");
    }
    assert!(!metrics.contains(r#"seconds_until_full{queue="q",partition="0"}"#), "{metrics}");
}
