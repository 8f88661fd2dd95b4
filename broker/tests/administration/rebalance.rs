//! Spread the clients: behind a fair load balancer, behind a sticky one, and when they do not come back.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use mqtt_test_support::client::Client;
use mqtt_test_support::cluster::Cluster;
use mqtt_test_support::numbered::connected;
use mqtt_test_support::wire::{Connect, PUBACK, V3, V5, answer};
use serde_json::Value;

use crate::administration::ctl;

const DEVICES: usize = 29;
const USE_ANOTHER_SERVER: u8 = 0x9c;
const LAST: &str = "last";

/// Devices of both versions on the first node. Each reconnects at once to the next of `balanced`, and returns the payloads that it got.
fn fleet(cluster: &Cluster, balanced: &[SocketAddr]) -> Vec<JoinHandle<BTreeSet<Vec<u8>>>> {
    let turn = Arc::new(AtomicUsize::new(0));
    let device = |number: usize| {
        let connect = Connect::kept([V3, V5][number % 2], &format!("device-{number}")).will("wills", "gone");
        let (mut client, _) = connected(cluster.addresses[0], &connect);
        client.subscribe("orders", 1);
        let (turn, balanced) = (turn.clone(), balanced.to_vec());
        thread::spawn(move || {
            let mut payloads = BTreeSet::new();
            while !payloads.contains(LAST.as_bytes()) {
                match client.receive() {
                    Some(packet) if packet.first >> 4 == 3 => {
                        let message = packet.message(connect.version);
                        client.try_send(&answer(PUBACK, message.id));
                        payloads.insert(message.payload);
                    }
                    end => {
                        let expected = (connect.version == V5).then_some(USE_ANOTHER_SERVER);
                        assert_eq!(end.map(|disconnect| disconnect.body[0]), expected);
                        let address = balanced[turn.fetch_add(1, Ordering::Relaxed) % balanced.len()];
                        client = connected(address, &connect).0;
                    }
                }
            }
            client.disconnect();
            payloads
        })
    };
    (0..DEVICES).map(device).collect()
}

/// A cluster, and a subscriber of the wills on one of its nodes.
fn watched_cluster(node: usize) -> (Cluster, Client) {
    let cluster = Cluster::start(3, "");
    cluster.until_replicated();
    let (mut watcher, _) = connected(cluster.addresses[node], &Connect::clean(V5, "watcher"));
    watcher.subscribe("wills", 0);
    (cluster, watcher)
}

fn counts(balance: &Value) -> Vec<u64> {
    balance["nodes"].as_array().unwrap().iter().map(|node| node["connections"].as_u64().unwrap()).collect()
}

#[test]
#[ignore = "e2e/test processes"]
fn clients_spread_at_the_rate_without_a_will_or_a_lost_message() {
    let (cluster, mut watcher) = watched_cluster(0);
    let (devices, broker) = (fleet(&cluster, &cluster.addresses), &cluster.brokers[1]);
    let planned = ctl(broker, &["rebalance", "--dry-run"]).unwrap();
    assert!(planned.contains("node-0  30           10") && planned.contains("surplus of 20"), "{planned}");

    let (begun, mut sent) = (Instant::now(), 0);
    let printed = thread::scope(|scope| {
        let rebalance = scope.spawn(|| ctl(broker, &["rebalance", "--rate", "10"]));
        while !rebalance.is_finished() {
            sent += 1;
            watcher.publishes(0x02, "orders", &[], &sent.to_string());
        }
        rebalance.join().unwrap().unwrap()
    });
    assert!(
        printed.starts_with("NODE    BEFORE  AFTER\nnode-0  30 ") && printed.contains("balanced after"),
        "{printed}"
    );
    let (_, balance) = cluster.brokers[2].call("GET /api/v1/rebalance", "");
    assert!(counts(&balance).iter().all(|count| (9..=11).contains(count)), "{balance}");
    let disconnects = balance["run"]["disconnects"].as_u64().unwrap();
    assert!(
        (19..=30).contains(&disconnects) && begun.elapsed() >= Duration::from_millis(100 * disconnects),
        "{balance}"
    );
    assert!(ctl(broker, &["rebalance"]).unwrap().contains("balanced after 0 disconnects"));

    watcher.publishes(0x02, "orders", &[], LAST);
    for device in devices {
        assert_eq!(device.join().unwrap().len(), sent + 1);
    }
    watcher.nothing();
}

#[test]
#[ignore = "e2e/test processes"]
fn a_rebalance_that_leads_nowhere_ends_and_says_why() {
    let (cluster, mut watcher) = watched_cluster(1);
    let (devices, broker) = (fleet(&cluster, &cluster.addresses[..1]), &cluster.brokers[1]);
    let fails = |flags: &[&str], words: &str| {
        let error = ctl(broker, &[&["rebalance"], flags].concat()).unwrap_err();
        assert!(error.contains(words), "{error}");
    };
    assert_eq!(cluster.brokers[2].call("POST /api/v1/rebalance", r#"{"rate": 1}"#).0, 202);
    fails(&[], "node-2 already runs a rebalance");
    assert!(ctl(broker, &["rebalance", "--stop"]).unwrap().contains("stopped by a request"));

    fails(&[], "the clients come back to the nodes that have too many");
    watcher.publishes(0x02, "orders", &[], LAST);
    for device in devices {
        device.join().unwrap();
    }

    let once = |number| Connect::clean(V3, &format!("once-{number}")).will("wills", "gone");
    let _clients: Vec<_> = (0..DEVICES).map(|number| connected(cluster.addresses[0], &once(number))).collect();
    fails(&["--persistent-only"], "none with a persistent session");
    fails(&["--return-seconds", "1"], "10 of the last 10 disconnected clients have not come back within 1 s");
    assert_eq!(counts(&broker.call("GET /api/v1/rebalance", "").1), [19, 1, 0]);
    watcher.nothing();

    assert_eq!(cluster.brokers[2].call("POST /api/v1/drain", "").0, 202);
    broker.until("the drain is known", || broker.call("GET /api/v1/rebalance", "").1["obstacle"].is_string());
    fails(&[], "no client is moved while node-2");
}
