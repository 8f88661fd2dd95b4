//! A node warns before its memory is full, and every node names memory as the cause of what is refused then.

use std::fs;
use std::net::SocketAddr;

use mqtt_test_support::broker::Broker;
use mqtt_test_support::client::{Client, connected, dial};
use mqtt_test_support::cluster::Cluster;
use mqtt_test_support::wire::{Connect, PACKET_MAXIMUM, REASON, V5, four, subscribe};

use crate::administration::ctl;

const MEMORY: &str = "limits.memory_bytes";

/// Sets the limit of which the broker uses so much now.
fn fill_to(broker: &Broker, percent: u64) {
    let limit = broker.memory_bytes() * 100 / percent;
    let config = fs::read_to_string(broker.path("broker.yaml")).unwrap();
    let config = config.split("\nlimits:").next().unwrap();
    fs::write(broker.path("new.yaml"), format!("{config}\nlimits: {{ memory_bytes: {limit} }}\n")).unwrap();
    fs::rename(broker.path("new.yaml"), broker.path("broker.yaml")).unwrap();
    broker.hang_up();
}

/// Only a client that tells its Maximum Packet Size gets Reason Strings.
fn persistent(client_id: &str) -> Connect {
    Connect::kept(V5, client_id).with(&four(PACKET_MAXIMUM, 1 << 16))
}

/// The Reason String, if a new persistent session is refused.
fn refusal_of_session(address: SocketAddr, client_id: &str) -> Option<String> {
    let connack = dial(address, &persistent(client_id)).next();
    assert!([0, 0x97].contains(&connack.body[1]), "{connack:?}");
    (connack.body[1] != 0).then(|| connack.words(2))
}

/// The Reason String, if the last of so many new filters is refused.
fn refusal_of_filters(client: &mut Client, count: usize) -> Option<String> {
    let id = client.fresh();
    let filters: Vec<_> = (0..count).map(|number| format!("{id}/{number}")).collect();
    client.send(&subscribe(V5, id, &[], &filters.iter().map(|filter| (filter.as_str(), 1)).collect::<Vec<_>>()));
    let suback = client.next();
    assert!(matches!(suback.body.last(), Some(1 | 0x97)), "{suback:?}");
    suback
        .body
        .ends_with(&[0x97])
        .then(|| String::from_utf8_lossy(&suback.property(2, REASON).unwrap_or_default()).into_owned())
}

#[test]
#[ignore = "e2e/test processes"]
fn full_memory_is_announced_and_named_by_the_nodes_that_have_enough() {
    // Each node lacks the replicas of some shards.
    let cluster = Cluster::start(4, "");
    cluster.until_replicated();
    let (full, other) = (&cluster.brokers[0], &cluster.brokers[1]);
    full.until_cluster("each node leads a shard and lacks one", |cluster| {
        cluster.members.iter().all(|member| (member.shards_led, member.replicas) == (1, 3))
    });
    let device = |number: usize| {
        let mut client = connected(cluster.addresses[1], &persistent(&format!("device-{number}")));
        assert_eq!(refusal_of_filters(&mut client, 400), None);
        client
    };
    let mut devices: Vec<_> = (0..32).map(device).collect();
    // With more in memory, its ups and downs move the percentage less.
    let mut ballast = connected(cluster.addresses[0], &Connect::clean(V5, "ballast"));
    for number in (0..200).take_while(|_| full.memory_bytes() < 40 << 20) {
        ballast.publishes(3, &format!("ballast/{number}"), &[], &"x".repeat(500_000));
    }

    let shows = |arguments: &[&str], words: &str| ctl(other, arguments).unwrap_or_else(|all| all).contains(words);
    for (percent, words) in [(63, "at 100 %, new persistent sessions"), (73, "the shards that it leads refuse new")] {
        other.until(words, || {
            fill_to(full, percent);
            shows(&["status"], words) && shows(&["status"], MEMORY) && shows(&["events"], words)
        });
    }

    // It must stay full whatever its allocator gives back.
    fill_to(full, 200);
    let mut client_ids = (0..).map(|number| format!("new-{number}"));
    for address in &cluster.addresses[1..] {
        other.until("a session is refused", || {
            let client_id = client_ids.next().unwrap();
            let Some(words) = refusal_of_session(*address, &client_id) else { return false };
            assert!(words.contains(MEMORY) && shows(&["why", &client_id], MEMORY), "{words}");
            true
        });
    }
    let refusal = |(number, device)| Some((number, refusal_of_filters(device, 1)?));
    let (number, words) = devices.iter_mut().enumerate().find_map(refusal).unwrap();
    assert!(words.contains(MEMORY) && shows(&["why", &format!("device-{number}")], MEMORY), "{words}");

    fill_to(full, 10);
    other.until("the warning ends", || !shows(&["status"], "sessions may fill"));
    other.until("subscriptions are granted", || refusal_of_filters(&mut devices[number], 1).is_none());
}

#[test]
#[ignore = "e2e/test processes"]
fn a_refusal_for_the_share_of_a_user_does_not_blame_memory() {
    let cluster = Cluster::start_with_shards(1, 1, "queues: { per_shard: { sessions_bytes_max: 4194304 } }");
    let mut device = connected(cluster.addresses[0], &persistent("device"));
    let of_filter = (0..10).find_map(|_| refusal_of_filters(&mut device, 500)).unwrap();
    let of_session = refusal_of_session(cluster.addresses[0], "another-device").unwrap();
    assert!(of_session.contains("left for others"), "{of_session}");
    assert!(!of_filter.contains("memory"), "{of_filter}");
}
