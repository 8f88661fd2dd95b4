//! Differences for a client that sends a packet before the last one was answered.

use super::Effect::{Avoids, Explains};
use super::example::*;
use super::{Rule, View, avoid_filters, connect_of, deliveries};
use crate::differential::conversation::*;
use crate::differential::seen::Seen;
use crate::differential::sessions::{Sessions, matches};

pub(super) const QOS2_BEFORE_PUBREL: Rule = Rule {
    name: "qos2-before-pubrel",
    example: || vec![watches(), connects(0, clean(), &[publish("a", 2), Packet::Disconnect(0, None)])],
    effects: &[Avoids(packets_before_pubrel)],
};

pub(super) const REPLACED_SUBSCRIPTION: Rule = Rule {
    name: "replaced-subscription",
    example: || {
        let unsubscribe = Packet::Unsubscribe(vec!["a".to_owned()]);
        vec![connects(0, clean(), &[retain("a", 1)]), says(0, &[subscribe("a", 0), unsubscribe])]
    },
    effects: &[Avoids(replaced_subscriptions)],
};

pub(super) const CHANGED_MEANWHILE: Rule = Rule {
    name: "changed-meanwhile",
    example: || {
        let packets = [subscribe("a/c", 1), retain("a/b", 0), subscribe("a/+", 1)];
        vec![connects(0, clean(), &[subscribe("a/b", 0)]), says(0, &packets)]
    },
    effects: &[Avoids(subscribing_to_changes)],
};

pub(super) const HASTY_END: Rule = Rule {
    name: "hasty-end",
    example: || vec![connects(0, kept(), &[subscribe("a", 0), Packet::Disconnect(0, None)])],
    effects: &[Explains(hasty_end), Avoids(unfinished_requests), Avoids(subscribing_to_own_will)],
};

/// Only other QoS 2 messages follow one in its write.
fn packets_before_pubrel(_: &Sessions, step: &mut Step) {
    let is_qos2 = |packet: &Packet| matches!(packet, Packet::Publish(message, _) if message.qos == 2);
    if step.packets.last().is_some_and(Packet::is_end) {
        step.packets.retain(|packet| !is_qos2(packet));
        step.connect.iter_mut().for_each(|connect| connect.repeats = None);
    } else if step.connect.as_ref().is_some_and(|connect| connect.repeats.is_some()) {
        step.packets.retain(is_qos2);
    }
    step.packets.sort_by_key(is_qos2);
}

/// A filter with retained messages is not named again in the write that subscribes to it.
fn replaced_subscriptions(sessions: &Sessions, step: &mut Step) {
    let mut later: Vec<(String, bool)> = Vec::new();
    for packet in &step.packets {
        match packet {
            Packet::Subscribe(filters, _) => later.extend(filters.iter().map(|(filter, _)| (filter.clone(), true))),
            Packet::Unsubscribe(filters) => later.extend(filters.iter().map(|filter| (filter.clone(), false))),
            _ => {}
        }
    }
    avoid_filters(sessions, step, |sessions, filter, options| {
        let place = later.iter().position(|(_, is_subscribed)| *is_subscribed).unwrap();
        later.drain(..=place);
        later.iter().any(|(later, _)| later == filter) && !sessions.retained_for(filter, options).is_empty()
    });
}

/// A write that subscribes, and then retains a message that its client gets, does not subscribe to that topic anew.
fn subscribing_to_changes(sessions: &Sessions, step: &mut Step) {
    let is_subscribe = |packet: &Packet| matches!(packet, Packet::Subscribe(..));
    let first = step.packets.iter().position(is_subscribe).unwrap_or(step.packets.len());
    for place in first..step.packets.len() {
        if let Packet::Publish(Message { topic, retain: true, .. }, _) = step.packets[place]
            && sessions.at(step, place).of[step.client].wants(topic)
        {
            for packet in &mut step.packets[place..] {
                if let Packet::Subscribe(filters, _) = packet {
                    filters.retain(|(filter, _)| !matches(filter, topic));
                }
            }
        }
    }
    step.packets.retain(|packet| !matches!(packet, Packet::Subscribe(filters, _) if filters.is_empty()));
}

/// The connection may miss answers and messages, but gets no others than from Mosquitto. What it has missed is new to the next connection.
fn hasty_end(view: &View<'_>, mosquitto: &mut Vec<Seen>, ours: &mut Vec<Seen>) {
    if view.session().was_hasty {
        for delivery in deliveries(mosquitto).chain(deliveries(ours)) {
            (delivery.dup, delivery.is_known) = (false, false);
        }
        for seen in [&mut *mosquitto, &mut *ours] {
            seen.retain(|seen| !matches!(seen, Seen::PubrelAgain(_)));
        }
    }
    let Some(step) = view.own_step().filter(|step| step.is_hasty()) else { return };
    let mut unmatched = ours.clone();
    mosquitto.retain(|seen| {
        let may_be_missed = match seen {
            Seen::Answer { .. } | Seen::Delivery(_) => true,
            Seen::Connack { .. } => step.packets.last() == Some(&Packet::HangUp),
            _ => false,
        };
        let place = unmatched.iter().position(|ours| ours == seen);
        place.map(|place| unmatched.remove(place)).is_some() || !may_be_missed
    });
}

fn unfinished_requests(sessions: &Sessions, step: &mut Step) {
    // A CONNECT that only the end of the stream follows may be dropped whole.
    if step.connect.is_some() && step.packets == [Packet::HangUp] {
        step.packets.clear();
    }
    // The session's next connection gets the retained messages, also those that are published until then. So none are asked for.
    if step.is_hasty() && sessions.after(step).of[step.client].is_kept {
        let has_retain_handling = connect_of(sessions, step).protocol == Protocol::V5;
        step.packets.retain_mut(|packet| {
            let Packet::Subscribe(filters, _) = packet else { return true };
            filters.iter_mut().for_each(|(_, options)| *options = *options & 0x0f | NO_RETAINED);
            has_retain_handling
        });
    }
}

/// A write that causes a will does not subscribe a persistent session to it: the will does not wait for the subscription's route.
fn subscribing_to_own_will(sessions: &Sessions, step: &mut Step) {
    let Connect { will: Some(Message { topic, .. }), will_delay: 0, .. } = *connect_of(sessions, step) else { return };
    let causes_will =
        step.packets.last().is_some_and(|last| last.is_end() && !matches!(last, Packet::Disconnect(0, _)));
    if causes_will && sessions.after(step).of[step.client].is_kept {
        avoid_filters(sessions, step, |_, filter, _| matches(filter, topic));
    }
}
