//! Words for the examples of the rules, which speak MQTT 5.0 unless they say otherwise.

use crate::differential::conversation::*;

pub(super) fn clean() -> Connect {
    Connect { clean: true, ..Connect::default() }
}

pub(super) fn kept() -> Connect {
    Connect { session_expiry: HOUR, ..Connect::default() }
}

pub(super) fn with_will(connect: Connect) -> Connect {
    Connect { will: Some(message("a", 1, false)), ..connect }
}

pub(super) fn connects(client: usize, connect: Connect, packets: &[Packet]) -> Step {
    Step { connect: Some(Connect { node: client, ..connect }), ..says(client, packets) }
}

pub(super) fn says(client: usize, packets: &[Packet]) -> Step {
    Step { client, packets: packets.to_vec(), ..Step::default() }
}

/// Client 1 subscribes to everything.
pub(super) fn watches() -> Step {
    connects(1, clean(), &[subscribe("#", 1)])
}

pub(super) fn subscribe(filter: &str, options: u8) -> Packet {
    Packet::Subscribe(vec![(filter.to_owned(), options)], 0)
}

pub(super) fn publish(topic: &'static str, qos: u8) -> Packet {
    Packet::Publish(message(topic, qos, false), None)
}

pub(super) fn retain(topic: &'static str, qos: u8) -> Packet {
    Packet::Publish(message(topic, qos, true), None)
}

pub(super) fn message(topic: &'static str, qos: u8, retain: bool) -> Message {
    Message { topic, payload: format!("example.qos{qos}-1"), qos, retain, properties: Vec::new() }
}
