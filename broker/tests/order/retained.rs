//! Tools take the first live message of a subscription as the sign that they have all retained ones.

use crate::order::nodes::{Nodes, next_message, sessions};
use crate::order::wire::*;

/// Every shard has some, and the window of a 5.0 client below is filled several times.
const RETAINED: u16 = 100;

pub(crate) fn retained_messages_come_before_live_ones(nodes: &Nodes) {
    let mut publisher = nodes.connect(0, &Connect::clean(V5, "publisher"));
    let states = (1..=RETAINED).flat_map(|id| publish(V5, 0x33, format!("state/{id}"), id, &[], "x"));
    publisher.send(&states.collect::<Vec<u8>>());
    (1..=RETAINED).for_each(|id| assert!(publisher.answered(PUBACK, id) < 0x80));
    for (connect, qos) in sessions("reader") {
        let mut reader = nodes.connect(1, &connect.clone().with(&two(RECEIVE_MAXIMUM, 20)));
        let own = publish(connect.version, 0x30 | qos << 1, "state/own", 2, &[], "x");
        reader.send(&[subscribe(connect.version, 1, &[], &[("state/#", qos)]), own].concat());
        assert_eq!(reader.suback(1), [qos]);
        publisher.publishes(qos << 1, "state/other", &[], "x");
        let flags: Vec<bool> = (0..RETAINED + 2).map(|_| next_message(&mut reader).retain()).collect();
        let retained = flags.iter().take_while(|retain| **retain).count();
        assert_eq!(retained, usize::from(RETAINED), "{}", connect.client_id);
    }
}

/// Some topics have no message, and some have one that is larger than all that is read at once.
pub(crate) fn retained_messages_of_many_topics_come_in_the_order_of_their_filters(nodes: &Nodes) {
    let topics: Vec<String> = (0..RETAINED).map(|number| format!("sensor/{number}")).collect();
    let stored: Vec<&String> = topics.iter().filter(|topic| !topic.ends_with('3')).collect();
    let mut publisher = nodes.connect(0, &Connect::clean(V5, "sensors"));
    for topic in &stored {
        publisher.publishes(3, topic, &[], &"x".repeat(if topic.starts_with("sensor/4") { 70_000 } else { 1 }));
    }
    for (connect, qos) in sessions("dashboard") {
        let mut reader = nodes.connect(1, &connect.clone().with(&two(RECEIVE_MAXIMUM, 20)));
        let filters: Vec<(&str, u8)> = topics.iter().map(|topic| (topic.as_str(), qos)).collect();
        reader.send(&subscribe(connect.version, 1, &[], &filters));
        assert_eq!(reader.suback(1).len(), topics.len());
        for topic in &stored {
            let message = next_message(&mut reader);
            assert_eq!((&message.topic, message.retain()), (*topic, true), "{}", connect.client_id);
        }
        reader.nothing();
    }
}
