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

/// With one node, where nothing can delay a message from the queue of a client that keeps up.
pub(crate) fn a_persistent_session_ends_with_the_last_state_of_a_topic(nodes: &Nodes) {
    let mut subscriber = nodes.connect(0, &Connect::kept(V5, "lamp"));
    assert_eq!(subscriber.subscribe("lamp", 1), 1);
    let mut publisher = nodes.connect(0, &Connect::clean(V5, "switch"));
    for (round, levels) in [[1, 0], [0, 1], [2, 0]].into_iter().enumerate() {
        let numbers = [2 * round, 2 * round + 1];
        publisher.send(&[0, 1].map(|at| numbered("lamp", levels[at], numbers[at])).concat());
        let got = [(); 2].map(|()| next_message(&mut subscriber).payload);
        assert_eq!(got, numbers.map(|number| number.to_string().into_bytes()), "{levels:?}");
    }
}
