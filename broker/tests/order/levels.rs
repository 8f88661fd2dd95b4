//! One publisher uses several QoS levels, as Sparkplug does: data at 0, its death at 1.

use crate::order::nodes::{Nodes, next_message};
use crate::order::wire::*;

/// Every level follows every other.
const LEVELS: [u8; 9] = [0, 0, 1, 0, 2, 1, 1, 2, 2];

/// PUBLISH with its number as payload and, from 1, as packet id.
fn numbered(topic: &str, qos: u8, number: usize) -> Vec<u8> {
    publish(V5, 0x30 | qos << 1, topic, number as u16 + 1, &[], number.to_string())
}

pub(crate) fn a_clean_session_gets_the_messages_of_a_publisher_in_order(nodes: &Nodes) {
    const COUNT: usize = 3 * LEVELS.len();
    let mut subscribers = [0, 1].map(|node| nodes.connect(node, &Connect::clean(V5, &format!("host {node}"))));
    subscribers.iter_mut().for_each(|subscriber| assert_eq!(subscriber.subscribe("edge/#", 1), 1));
    for connect in [Connect::clean(V5, "clean edge"), Connect::kept(V5, "persistent edge")] {
        let mut publisher = nodes.connect(0, &connect);
        let message = |number| numbered(&format!("edge/{number}"), LEVELS[number % LEVELS.len()], number);
        publisher.send(&(0..COUNT).flat_map(message).collect::<Vec<u8>>());
        for subscriber in &mut subscribers {
            let got: Vec<String> = (0..COUNT).map(|_| next_message(subscriber).topic).collect();
            assert!(got.iter().cloned().eq((0..COUNT).map(|number| format!("edge/{number}"))), "{got:?}");
        }
    }
}

pub(crate) fn a_will_follows_the_messages_of_its_client(nodes: &Nodes) {
    // More than may be on the way to another node, and less than may wait for the subscriber.
    const COUNT: usize = 200;
    let mut subscriber = nodes.connect(1, &Connect::clean(V5, "mourner"));
    assert_eq!(subscriber.subscribe("mortal", 0), 0);
    let mut publisher = nodes.connect(0, &Connect::clean(V5, "mortal").will("mortal", "will"));
    publisher.send(&publish(V5, 0x30, "mortal", 0, &[], [0; 3000]).repeat(COUNT));
    drop(publisher);
    assert_eq!((0..).position(|_| next_message(&mut subscriber).payload == b"will"), Some(COUNT));
}

/// The first pair of each topic follows its SUBSCRIBE at once, while live messages wait for retained ones.
pub(crate) fn every_session_gets_every_pair_of_levels_on_a_topic_in_order(nodes: &Nodes) {
    const ROUNDS: usize = 3;
    let mut subscribers = Vec::new();
    for (node, group) in [(0, ""), (1, ""), (1, "$share/")] {
        for connect in [Connect::clean, Connect::kept] {
            let name = format!("lamp-{}", subscribers.len());
            let prefix = if group.is_empty() { String::new() } else { format!("{group}{name}/") };
            subscribers.push((nodes.connect(node, &connect(V3, &name)), name, prefix));
        }
    }
    for connect in [Connect::clean(V5, "clean switch"), Connect::kept(V5, "persistent switch")] {
        let (mut publisher, mut numbers) = (nodes.connect(0, &connect), 0..);
        for levels in (0..9).map(|pair| [pair / 3, pair % 3]) {
            let topic = format!("{}/{levels:?}", connect.client_id);
            for (subscriber, _, prefix) in &mut subscribers {
                subscriber.send(&subscribe(V3, 1, &[], &[(&format!("{prefix}{topic}"), 1), ("unused/+", 1)]));
            }
            subscribers.iter_mut().for_each(|(subscriber, ..)| assert_eq!(subscriber.suback(1), [1, 1]));
            for round in 0..ROUNDS {
                // The last round has the pair twice, and so also the opposite one.
                let levels = levels.repeat(1 + round / (ROUNDS - 1));
                let sent: Vec<(u8, usize)> = levels.into_iter().zip(&mut numbers).collect();
                publisher
                    .send(&sent.iter().flat_map(|(qos, number)| numbered(&topic, *qos, *number)).collect::<Vec<_>>());
                for (subscriber, name, _) in &mut subscribers {
                    for (_, number) in &sent {
                        let got = String::from_utf8(next_message(subscriber).payload).unwrap();
                        assert_eq!(got, number.to_string(), "{name} on {topic} in round {round}");
                    }
                }
            }
        }
    }
}

/// The subscriber's node finds the burst on one link and the last message on another, unless it or the publisher's node leads the
/// shard in between. So several client ids are tried.
pub(crate) fn the_last_message_follows_a_burst_to_a_node_that_stands_still(nodes: &Nodes) {
    const COUNT: usize = 60;
    // Without a QoS, the last message is the will.
    for case in [(false, 0, Some(2)), (false, 1, Some(2)), (false, 0, None), (true, 0, Some(1)), (true, 0, Some(2))] {
        let ((is_persistent, qos, last_qos), topic) = (case, format!("upload {case:?}"));
        let connect = if is_persistent { Connect::kept(V5, &topic) } else { Connect::clean(V5, &topic) };
        let mut subscriber = nodes.connect(1, &connect);
        assert_eq!(subscriber.subscribe(&topic, 1), 1);
        for name in (0..4).map(|number| format!("{topic} {number}")) {
            let connect = Connect::kept(V5, &name);
            let mut publisher =
                nodes.connect(0, &if last_qos.is_some() { connect } else { connect.will(&topic, "last") });
            let burst = (1..=COUNT as u16).map(|id| publish(V5, 0x30 | qos << 1, &topic, id, &[], [0; 3000]));
            let last = last_qos.map(|qos: u8| publish(V5, 0x30 | qos << 1, &topic, u16::MAX, &[], "last"));
            nodes.while_standing_still(1, || {
                publisher.send(&burst.chain(last).flatten().collect::<Vec<u8>>());
                if last_qos.is_none() {
                    publisher.hang_up();
                }
            });
            let place = (0..).position(|_| next_message(&mut subscriber).payload == b"last");
            assert_eq!(place, Some(COUNT), "{name}");
        }
    }
}
