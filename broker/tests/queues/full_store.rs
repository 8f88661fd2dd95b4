//! What the clients of a full store or queue see.

use mqtt_test_support::cluster::Cluster;
use serde_json::json;

use super::quotas::{flood, numbers, retain};
use super::scene::{declare, succeeds, until_figure};
use super::waiting::fill;
use super::*;

const QUOTA_EXCEEDED: u8 = 0x97;
/// Its room is about 1,000 messages.
pub(super) const SMALL_STORE: &str = "storage: { size_bytes: 33554432 }";

fn leave_subscribed(address: SocketAddr, client_id: &str) {
    let (mut client, _) = connected(address, &Connect::kept(V5, client_id));
    assert_eq!(client.subscribe(client_id, 1), 1);
    client.disconnect();
}

/// The Reason String with which a PUBLISH with these flags is refused; `None` if it is accepted.
fn refusal(address: SocketAddr, flags: u8, topic: &str) -> Option<String> {
    let (mut client, _) = connected(address, &Connect::clean(V5, "refused"));
    client.publish_with(flags, topic, &[], &payload(0, 0));
    let answer = client.next();
    assert_eq!(*answer.body.get(2).filter(|code| **code >= 0x80)?, QUOTA_EXCEEDED);
    Some(answer.words(3))
}

#[test]
#[ignore = "e2e/test processes"]
fn retained_messages_that_fill_a_store_are_named_and_cost_nobody_a_message() {
    let cluster = Cluster::start(1, SMALL_STORE);
    let (address, broker) = (cluster.addresses[0], &cluster.brokers[0]);
    leave_subscribed(address, "backend");
    assert_eq!(flood(address, "backend", 0..64).len(), 64);
    let is_stored = |number: &usize| broker.offer(&format!("r/{number}"), &payload(0, *number), true);
    let stored = (0..2_000).take_while(is_stored).count();
    assert!((500..1_200).contains(&stored));

    broker.until("the finding names the cause", || {
        let health = broker.ask("GET /api/v1/health");
        health.contains("100 % full: publishers wait.") && health.contains("Largest holders: retained messages (")
    });
    assert!(broker.ask("GET /metrics").contains("mqtt_broker_storage_held_bytes{kind=\"retained messages\"} 1"));
    // The first refusal was that of one shard, and the others may have some room left.
    let number = (stored..stored + 200).find(|number| !is_stored(number)).expect("a refusal");
    let (mut device, _) = connected(address, &Connect::clean(V5, "device"));
    let id = device.publish_with(2 | 1, &format!("r/{number}"), &[], &payload(0, number));
    assert!(!is_stored(&number));
    device.nothing();
    assert!(retain(address, "r/0", "smaller") < 0x80 && retain(address, "r/1", "") < 0x80);
    assert_eq!(flood(address, "backend", 64..128).len(), 64);
    assert_eq!(numbers(&mut connected(address, &Connect::kept(V5, "backend")).0, 128), Vec::from_iter(0..128));
    (2..200).for_each(|number| assert!(retain(address, &format!("r/{number}"), "") < 0x80));
    assert!(device.answered(PUBACK, id) < 0x80);
}

#[test]
#[ignore = "e2e/test processes"]
fn k14_sessions_that_fill_a_store_together_lose_nothing() {
    const SESSIONS: usize = 16;
    let cluster = Cluster::start(1, SMALL_STORE);
    let (address, broker) = (cluster.addresses[0], &cluster.brokers[0]);
    let names = Vec::from_iter((0..SESSIONS).map(|number| format!("device-{number}")));
    names.iter().for_each(|name| leave_subscribed(address, name));
    let stored = fill(broker, &names);
    for (place, name) in names.iter().enumerate() {
        let own = Vec::from_iter(stored.iter().copied().filter(|number| number % SESSIONS == place));
        assert_eq!(numbers(&mut connected(address, &Connect::kept(V5, name)).0, own.len()), own, "{name}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn qos_2_stays_exactly_once_beside_a_full_queue() {
    let cluster = Cluster::start(3, "");
    cluster.until_replicated();
    let (address, broker) = (cluster.addresses[0], &cluster.brokers[0]);
    declare(
        broker,
        "archive",
        json!({ "filters": ["pay/#"], "partitions": 1, "messages_max": 1, "groups": [{ "name": "away" }] }),
    );
    assert_eq!(flood(address, "pay/old", 0..2), [0]);
    assert_eq!(refusal(address, 2, "pay/late").unwrap(), "message queue archive is full; topic pay/late");
    let log = std::fs::read_to_string(broker.path("log")).unwrap();
    assert!(
        log.lines().any(|line| line.contains("pay/late") && line.contains("message queue archive is full")),
        "{log}"
    );
    let (mut reader, _) = connected(cluster.addresses[1], &Connect::kept(V5, "billing"));
    assert_eq!(reader.subscribe("pay/#", 1), 1);

    let charge = |version| {
        let (mut till, _) = connected(address, &Connect::kept(version, &format!("till {version:?}")));
        till.send(&publish(version, 0x34, "pay/till", 7, &[], format!("{version:?}")));
        till
    };
    // With MQTT 3.1.1 the message waits, and a till that loses patience repeats it on a new connection.
    let mut waiting = charge(V3);
    reader.gets("V3");
    for _ in 0..2 {
        waiting.nothing();
        waiting = charge(V3);
    }
    // With MQTT 5 the refusal ends the exchange, so the same packet id and payload are a new message.
    let mut till = charge(V5);
    assert_eq!(till.answered(PUBREC, 7), QUOTA_EXCEEDED);
    till.send(&publish(V5, 0x34, "pay/till", 7, &[], "V5"));
    assert_eq!(till.answered(PUBREC, 7), QUOTA_EXCEEDED);
    waiting.nothing();
    succeeds(broker, "POST", "archive/purge", "");
    assert_eq!(waiting.answered(PUBREC, 7), 0);

    until_figure(broker, "archive", "/backlog", 1);
    let (mut last, _) = connected(address, &Connect::clean(V5, "last"));
    last.publish(1, "pay/end", "end");
    for payload in ["V5", "V5", "end"] {
        reader.gets(payload);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn large_wills_are_refused_and_named_before_they_fill_a_store() {
    let cluster = Cluster::start(1, SMALL_STORE);
    let (address, broker) = (cluster.addresses[0], &cluster.brokers[0]);
    leave_subscribed(address, "backend");
    assert_eq!(flood(address, "backend", 0..64).len(), 64);
    let connect = |client_id: &str, will_bytes: usize| {
        let mut client =
            mqtt_test_support::client::dial(address, &Connect::clean(V5, client_id).will("w", &"x".repeat(will_bytes)));
        (client.next().body[1] == 0).then_some(client)
    };
    let clients = Vec::from_iter((0..500).filter_map(|number| connect(&format!("large-{number}"), 60_000)));
    assert!((100..300).contains(&clients.len()), "{} were admitted", clients.len());
    broker.until("the finding names them", || broker.ask("GET /api/v1/health").contains("Largest holders: wills ("));
    assert!(connect("small", 100).is_some());
    assert_eq!(flood(address, "backend", 64..80).len(), 16);
    drop(clients);
    assert_eq!(numbers(&mut connected(address, &Connect::kept(V5, "backend")).0, 80), Vec::from_iter(0..80));
}

#[test]
#[ignore = "e2e/test processes"]
fn finished_messages_behind_waiting_ones_leave_a_quota() {
    let cluster = Cluster::start(1, "quotas: [{ name: a, bytes_max: 2000000, queue_prefixes: [a-] }]");
    let (address, broker) = (cluster.addresses[0], &cluster.brokers[0]);
    declare(broker, "a-jobs", json!({"filters": ["jobs/#"], "partitions": 1, "groups": [{"name": "g"}]}));
    assert_eq!(refusal(address, 2, "jobs/waits"), None);
    let (mut member, _) = connected(address, &Connect::clean(V5, "member"));
    assert_eq!(member.subscribe("$share/g/jobs/done", 1), 1);
    for number in 0..60 {
        assert_eq!(flood(address, "jobs/done", number..number + 1).len(), 1);
        assert_eq!(numbers(&mut member, 1), [number]);
    }
    broker.until("the finished messages count no more", || {
        let metrics = broker.ask("GET /metrics");
        let used = metrics.lines().find_map(|line| line.strip_prefix("mqtt_broker_quota_used_bytes{quota=\"a\"} "));
        used.is_some_and(|bytes| bytes.parse::<u64>().unwrap() < 500_000)
    });
}
