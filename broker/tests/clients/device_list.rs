//! A retained message of 2 MiB, as Zigbee2MQTT's list of devices can be, with the default settings.

use std::net::SocketAddr;

use mqtt_test_support::client::{Client, connected};
use mqtt_test_support::cluster::Cluster;
use mqtt_test_support::wire::{CONTENT_TYPE, Connect, V3, V5, string};

const TOPIC: &str = "zigbee2mqtt/bridge/devices";
const FILTER: &str = "zigbee2mqtt/#";

fn list(qos: u8) -> String {
    format!("{{{qos}}},").repeat(512 << 10)
}

fn subscribed(address: SocketAddr, connect: &Connect, filter: &str, qos: u8) -> Client {
    let mut client = connected(address, connect);
    assert_eq!(client.subscribe(filter, qos), qos);
    client
}

/// A persistent and a clean session that subscribe now get the list.
fn is_retained(address: SocketAddr, qos: u8) {
    for connect in [Connect::clean(V3, "late"), Connect::kept(V5, &format!("late {qos} {}", address.port()))] {
        let mut late = subscribed(address, &connect, FILTER, qos);
        assert!(late.gets(&list(qos)).retain());
        late.nothing();
    }
}

fn reaches_every_subscriber_and_outlasts_a_restart(nodes: usize, qos: u8) {
    let mut cluster = Cluster::start(nodes, "");
    if nodes > 1 {
        cluster.until_replicated();
    }
    let address = |node: usize| cluster.addresses[node % nodes];
    let (first, second, third) = (address(0), address(1), address(2));
    let away = Connect::kept(V3, "away");
    subscribed(third, &away, FILTER, qos).disconnect();
    let mut live = [
        subscribed(first, &Connect::clean(V5, "near"), FILTER, qos),
        subscribed(second, &Connect::clean(V3, "far"), FILTER, qos),
        subscribed(second, &Connect::kept(V5, "kept"), FILTER, qos),
        subscribed(third, &Connect::clean(V5, "member"), &format!("$share/group/{FILTER}"), qos),
    ];
    let mut publisher = connected(first, &Connect::clean(V5, "zigbee2mqtt"));
    // Twice, as after two changes: the second one finds the outputs full.
    for _ in 0..2 {
        publisher.publishes(qos << 1 | 1, TOPIC, &string(CONTENT_TYPE, "application/json"), &list(qos));
    }
    for subscriber in &mut live {
        (0..2).for_each(|_| drop(subscriber.gets(&list(qos))));
    }
    // QoS 0 has no acknowledgement that would say when it is stored.
    let broker = &cluster.brokers[0];
    broker.until("it is retained", || broker.ask("GET /api/v1/retained").contains(TOPIC));
    is_retained(second, qos);

    let folders: Vec<_> = cluster.brokers.drain(..).map(|broker| broker.kill()).collect();
    cluster.brokers = folders.into_iter().enumerate().map(|(node, folder)| cluster.spawn(node, folder)).collect();
    cluster.brokers.iter().for_each(|broker| broker.until_ready());
    if qos > 0 {
        let mut back = connected(first, &away);
        (0..2).for_each(|_| drop(back.gets(&list(qos))));
    }
    assert!(subscribed(third, &Connect::kept(V3, "after"), FILTER, qos).gets(&list(qos)).retain());
}

#[test]
#[ignore = "e2e/test processes"]
fn on_one_broker() {
    (0..=2).for_each(|qos| reaches_every_subscriber_and_outlasts_a_restart(1, qos));
}

#[test]
#[ignore = "e2e/test processes"]
fn on_three_brokers() {
    (0..=2).for_each(|qos| reaches_every_subscriber_and_outlasts_a_restart(3, qos));
}
