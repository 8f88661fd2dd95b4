//! Two teams with a quota each, on three nodes.

use std::ops::Range;

use mqtt_test_support::cluster::Cluster;
use serde_json::json;

use super::scene::{declare, take, text_of, until_figure};
use super::waiting::dropped;
use super::*;

const QUOTA_BYTES: u64 = 2 << 20;
/// So many messages are one and a half times the quota.
const TOO_MANY: usize = 192;
const RETAIN: u8 = 1;
const QUOTA_EXCEEDED: u8 = 0x97;

fn quota_of(team: &str) -> String {
    format!(
        "  - {{ name: team-{team}, bytes_max: {QUOTA_BYTES}, client_id_prefixes: [{team}-], queue_prefixes: [{team}-], \
         topic_prefixes: [{team}/] }}\n"
    )
}

/// Publishes numbered messages without waiting for each, and returns the numbers of the acknowledged ones.
pub(super) fn flood(address: SocketAddr, topic: &str, numbers: Range<usize>) -> Vec<usize> {
    let (mut client, mut stored) = (connected(address, &Connect::clean(V5, "publisher")).0, Vec::new());
    for some in Vec::from_iter(numbers).chunks(WINDOW) {
        let ids = Vec::from_iter(some.iter().map(|number| client.publish(1, topic, &payload(0, *number))));
        for (number, id) in some.iter().zip(ids) {
            match client.answered(PUBACK, id) {
                0 => stored.push(*number),
                code => assert_eq!(code, QUOTA_EXCEEDED),
            }
        }
    }
    stored
}

/// Returns the reason code.
pub(super) fn retain(address: SocketAddr, topic: &str, payload: &str) -> u8 {
    let (mut client, _) = connected(address, &Connect::clean(V5, "retainer"));
    let id = client.publish_with(2 | RETAIN, topic, &[], payload);
    client.answered(PUBACK, id)
}

pub(super) fn numbers(client: &mut Client, count: usize) -> Vec<usize> {
    take(client, count).iter().map(|message| text_of(message).split(' ').next().unwrap().parse().unwrap()).collect()
}

fn metric(broker: &Broker, name: &str, team: &str) -> Option<u64> {
    let series = format!("mqtt_broker_quota_{name}{{quota=\"team-{team}\"}} ");
    broker.ask("GET /metrics").lines().find_map(|line| line.strip_prefix(&series)?.parse().ok())
}

#[test]
#[ignore = "e2e/test processes"]
fn a_team_over_its_quota_pays_alone() {
    let mut cluster = Cluster::start(3, &format!("quotas:\n{}{}", quota_of("a"), quota_of("b")));
    cluster.until_replicated();
    let (address, broker) = (cluster.addresses[0], &cluster.brokers[0]);
    declare(
        broker,
        "a-jobs",
        json!({ "filters": ["a/jobs/#"], "overflow": "drop_oldest", "groups": [{ "name": "g" }] }),
    );
    for (client_id, topic) in [("a-forgotten", "a/events"), ("b-away", "b/events")] {
        let (mut client, _) = connected(address, &Connect::kept(V5, client_id));
        assert_eq!(client.subscribe(topic, 1), 1);
        client.disconnect();
    }
    assert_eq!(flood(address, "b/events", 0..32).len(), 32);
    assert!(retain(address, "a/state", "the first") < 0x80);

    // A session loses nothing. MQTT 5.0 is refused, and MQTT 3.1.1 waits.
    let mut kept = flood(address, "a/events", 0..TOO_MANY);
    let bytes = (kept.len() * PAYLOAD_BYTES) as u64;
    assert!((QUOTA_BYTES / 8 * 7..QUOTA_BYTES / 8 * 9).contains(&bytes), "{bytes}");
    let (mut older, _) = connected(address, &Connect::clean(V3, "older"));
    let id = older.publish(1, "a/events", &payload(0, TOO_MANY));
    assert_eq!(flood(address, "a/events", 0..1), [0; 0]);
    older.nothing();
    kept.push(TOO_MANY);
    broker.until("a finding names it", || broker.ask("GET /api/v1/health").contains("Quota team-a "));
    let log = || std::fs::read_to_string(broker.path("log")).unwrap();
    broker.until("the log names it", || {
        log().lines().any(|line| line.contains("quota is used up") && line.contains("team-a"))
    });
    let (mut forgotten, _) = connected(address, &Connect::kept(V5, "a-forgotten"));
    assert_eq!(numbers(&mut forgotten, kept.len()), kept);
    older.answered(PUBACK, id);
    broker.until("the quota is free", || metric(broker, "used_bytes", "a") < Some(1_000));
    assert_eq!(dropped(broker), 0);

    // A message queue refuses whatever its `overflow` says, also after all nodes were killed.
    let mut stored = flood(address, "a/jobs/1", 0..TOO_MANY);
    let bytes = (stored.len() * PAYLOAD_BYTES) as u64;
    assert!((QUOTA_BYTES / 8 * 7..QUOTA_BYTES / 8 * 9).contains(&bytes), "{bytes}");
    let folders = Vec::from_iter(cluster.brokers.drain(..).map(Broker::kill));
    cluster.brokers = folders.into_iter().enumerate().map(|(node, folder)| cluster.spawn(node, folder)).collect();
    cluster.brokers.iter().for_each(Broker::until_ready);
    cluster.until_replicated();
    let broker = &cluster.brokers[0];
    broker.until("the usage is known again", || metric(broker, "fill_percent", "a") == Some(100));
    assert_eq!(flood(address, "a/jobs/1", 0..1), [0; 0]);
    // Its retained messages are a smaller holder, and are refused later.
    let is_stored = |number: &usize| retain(address, &format!("a/new/{number}"), &payload(0, *number)) < 0x80;
    assert!((0..TOO_MANY).take_while(is_stored).count() < TOO_MANY / 8);
    assert!(retain(address, "a/state", "less") < 0x80 && retain(address, "b/new", "more") < 0x80);
    assert_eq!(flood(address, "b/events", 32..64).len(), 32);

    // Refusals end when the team consumes, and when its quota is removed.
    let (mut member, _) = connected(address, &Connect::clean(V5, "a-worker"));
    assert_eq!(member.subscribe("$share/g/a/jobs/#", 1), 1);
    assert_eq!(numbers(&mut member, stored.len()), stored);
    member.disconnect();
    broker.until("there is room again", || is_stored(&TOO_MANY));
    stored = flood(address, "a/jobs/1", 0..TOO_MANY);
    assert!((1..TOO_MANY).contains(&stored.len()));
    for broker in &cluster.brokers {
        let config = std::fs::read_to_string(broker.path("broker.yaml")).unwrap();
        std::fs::write(broker.path("broker.yaml"), config.replace(&quota_of("a"), "")).unwrap();
        broker.hang_up();
    }
    broker.until("the quota is lifted", || flood(address, "a/jobs/1", 0..WINDOW).len() == WINDOW);

    broker.until("only the other quota is shown", || metric(broker, "used_bytes", "a").is_none());
    let of_b = ["limit_bytes", "messages_refused_total"].map(|name| metric(broker, name, "b"));
    assert_eq!(of_b, [Some(QUOTA_BYTES), Some(0)]);
    assert_eq!(numbers(&mut connected(address, &Connect::kept(V5, "b-away")).0, 64), Vec::from_iter(0..64));
}

#[test]
#[ignore = "e2e/test processes"]
fn k7_k19_a_queue_that_refuses_publishers_still_gets_every_will_and_presence_event() {
    const DEVICES: usize = 20;
    let cluster = Cluster::start(1, &format!("presence: {{ client_ids: [pump-*] }}\nquotas:\n{}", quota_of("a")));
    let (address, broker) = (cluster.addresses[0], &cluster.brokers[0]);
    declare(broker, "a-all", json!({ "filters": ["a/#", "$SYS/presence/#"], "groups": [{ "name": "g" }] }));
    let mut stored = 0;
    broker.until("publishers are refused", || {
        let before = stored;
        stored += flood(address, "a/jobs", stored..stored + 1).len();
        stored == before
    });
    for number in 0..DEVICES {
        let mut connect = Connect::clean(V5, &format!("pump-{number}")).will(&format!("a/gone/{number}"), "gone");
        connect.will.as_mut().unwrap().qos = 1 + (number % 2) as u8;
        connected(address, &connect).0.hang_up();
    }
    until_figure(broker, "a-all", "/messages", stored + 3 * DEVICES);
    assert_eq!(flood(address, "a/jobs", 0..1), [0; 0]);
}
