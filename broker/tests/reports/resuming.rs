//! Bug reports about clients that reconnect, resubscribe or return after the restart of a node.

use std::collections::BTreeSet;

use mqtt_test_support::cluster::Cluster;

use crate::reports::client::connected;
use crate::reports::connecting::start;
use crate::reports::delivery::undisturbed;
use crate::reports::wire::*;

/// vernemq/vernemq#167: a client that reconnects to another node gets each message twice.
#[test]
#[ignore = "e2e/test processes"]
fn a_client_that_moves_from_node_to_node_gets_each_message_once() {
    undisturbed(3, "", |brokers| {
        let mut publisher = connected(brokers.address(0), &Connect::clean(V5, "publisher"));
        let mut subscriber = connected(brokers.address(0), &Connect::kept(V5, "moving"));
        assert_eq!(subscriber.subscribe("moves", 2), 2);
        for round in 1..=20 {
            // Every other time, the old connection is still open.
            if round % 2 == 0 {
                subscriber.send(DISCONNECT);
                subscriber.end();
            }
            subscriber = connected(brokers.address(round), &Connect::kept(V5, "moving"));
            publisher.publishes(4, "moves", &[], &round.to_string());
            // The last PUBCOMP may not have been stored before the move; then its PUBREL comes again.
            let mut got = subscriber.next();
            while got.first == PUBREL {
                subscriber.send(&answer(PUBCOMP, u16::from_be_bytes([got.body[0], got.body[1]])));
                got = subscriber.next();
            }
            let message = got.message(V5);
            assert_eq!(message.payload, round.to_string().as_bytes(), "{message:?}");
            subscriber.send(&answer(PUBREC, message.id));
            subscriber.answered(PUBREL, message.id);
            subscriber.send(&answer(PUBCOMP, message.id));
        }
        subscriber.nothing();
    });
}

/// vernemq/vernemq#58, #595: after the restart of a node, messages pass in one direction only, or miss shared subscriptions.
#[test]
#[ignore = "e2e/test processes"]
fn messages_pass_in_all_directions_after_the_restart_of_a_node() {
    let mut cluster = Cluster::start(3, "");
    cluster.until_replicated();
    let subscribed = |cluster: &Cluster, node: usize| {
        let mut client = connected(cluster.addresses[node], &Connect::clean(V5, &format!("subscriber {node}")));
        assert_eq!(client.subscribe("plain", 1), 1);
        assert_eq!(client.subscribe(&format!("$share/group-{node}/shared"), 1), 1);
        client
    };
    // The restarted node has to learn these routes anew.
    let mut subscribers = vec![subscribed(&cluster, 0), subscribed(&cluster, 1)];
    cluster.restart(2);
    cluster.until_replicated();
    subscribers.push(subscribed(&cluster, 2));
    for (node, address) in cluster.addresses.iter().enumerate() {
        let mut publisher = connected(*address, &Connect::clean(V5, "publisher"));
        for topic in ["plain", "shared"] {
            let payload = format!("{topic} from {node}");
            publisher.publishes(2, topic, &[], &payload);
            for subscriber in &mut subscribers {
                subscriber.gets(&payload);
            }
        }
    }
}

/// emqx/emqx#8527: a takeover hands the unacknowledged messages of a shared subscription to other members.
#[test]
#[ignore = "e2e/test processes"]
fn a_takeover_keeps_the_shared_messages_in_flight() {
    let (_broker, address) = start("");
    let mut member = connected(address, &Connect::kept(V5, "member"));
    assert_eq!(member.subscribe("$share/group/jobs", 1), 1);
    let mut publisher = connected(address, &Connect::clean(V5, "publisher"));
    for number in 0..5 {
        publisher.publishes(2, "jobs", &[], &number.to_string());
        assert_eq!(member.message().payload, number.to_string().as_bytes());
    }
    let mut other = connected(address, &Connect::kept(V5, "other"));
    assert_eq!(other.subscribe("$share/group/jobs", 1), 1);
    let mut successor = connected(address, &Connect::kept(V5, "member"));
    member.ended(0x8e);
    for number in 0..5 {
        assert!(successor.gets(&number.to_string()).dup());
    }
    other.nothing();
}

/// aws/aws-iot-device-sdk-python-v2#146: subscribing to everything again after a reconnect fails.
#[test]
#[ignore = "e2e/test processes"]
fn five_hundred_filters_are_granted_in_one_packet_and_in_many() {
    let (_broker, address) = start("");
    let topics: Vec<String> = (0..500).map(|number| format!("device/{number}")).collect();
    let filters: Vec<(&str, u8)> = topics.iter().map(|topic| (topic.as_str(), 1)).collect();
    let mut client = connected(address, &Connect::kept(V5, "gateway"));
    client.send(&subscribe(V5, 1, &[], &filters));
    assert_eq!(client.suback(1), [1; 500]);
    client.disconnect();

    let mut client = connected(address, &Connect::kept(V5, "gateway"));
    client
        .send(&filters.iter().zip(1..).flat_map(|(filter, id)| subscribe(V5, id, &[], &[*filter])).collect::<Vec<_>>());
    for id in 1..=500 {
        assert_eq!(client.suback(id), [1]);
    }
    connected(address, &Connect::clean(V5, "publisher")).publishes(2, "device/499", &[], "last");
    client.gets("last");
}

/// domoticz/domoticz#6754: of more than a thousand retained messages, not all are delivered.
#[test]
#[ignore = "e2e/test processes"]
fn more_than_a_thousand_retained_messages_pass_a_small_receive_maximum() {
    const COUNT: u16 = 1_200;
    let (_broker, address) = start("");
    let mut publisher = connected(address, &Connect::clean(V5, "publisher"));
    for first in (1..=COUNT).step_by(100) {
        for id in first..first + 100 {
            publisher.send(&publish(V5, 0x33, format!("config/{id}"), id, &[], "x".repeat(400)));
        }
        for id in first..first + 100 {
            assert!(publisher.answered(PUBACK, id) < 0x80);
        }
    }
    for connect in [Connect::clean(V5, "clean"), Connect::kept(V5, "persistent")] {
        let mut subscriber = connected(address, &connect.with(&two(RECEIVE_MAXIMUM, 20)));
        assert_eq!(subscriber.subscribe("config/#", 1), 1);
        let topics: BTreeSet<String> = (0..COUNT).map(|_| subscriber.gets(&"x".repeat(400)).topic).collect();
        assert_eq!(topics.len(), usize::from(COUNT));
    }
}
