//! The copies of a message that matches several subscriptions of one client.

use super::Effect::{Avoids, Explains};
use super::example::*;
use super::{Rule, View, avoid_unanswered};
use crate::differential::conversation::*;
use crate::differential::seen::{Delivery, Seen};
use crate::differential::sessions::{Overlap, Sessions, Subscription};

pub(super) const OVERLAPPING_FILTERS: Rule = Rule {
    name: "overlapping-filters",
    example: || vec![connects(0, clean(), &[subscribe("a", 0), subscribe("#", 1), publish("a", 1)])],
    effects: &[Explains(merge_copies), Avoids(unanswered_copies)],
};

/// Replaces Mosquitto's copies of each such message with exactly those that our broker must send.
fn merge_copies(view: &View<'_>, mosquitto: &mut Vec<Seen>, _: &mut Vec<Seen>) {
    let mut replacements: Vec<Option<Vec<Seen>>> = vec![None; mosquitto.len()];
    for overlap in &view.session().overlaps {
        let Overlap { message, subscriptions, .. } = overlap;
        let mut places = Vec::new();
        for subscription in subscriptions {
            let is_copy = |place: &usize| {
                matches!(&mosquitto[*place], Seen::Delivery(seen) if seen.topic == message.topic
                    && seen.payload == message.payload && *seen == copy(view, seen, message, &[*subscription]))
            };
            let is_free = |place: &usize| replacements[*place].is_none() && !places.contains(place);
            places.extend((0..mosquitto.len()).filter(is_free).find(is_copy));
        }
        places.sort_unstable();
        // Before 5.0, Mosquitto sends only the copy of the subscription that it finds first.
        let count = if overlap.protocol == Protocol::V5 { subscriptions.len() } else { 1 };
        let Some(places) = places.get(..count) else { continue };
        let Seen::Delivery(first) = &mosquitto[places[0]] else { continue };
        let copies = groups(overlap).into_iter().map(|group| Seen::Delivery(copy(view, first, message, &group)));
        places.iter().for_each(|place| replacements[*place] = Some(Vec::new()));
        replacements[places[0]] = Some(copies.collect());
    }
    let replaced = mosquitto.drain(..).zip(replacements).flat_map(|(seen, copies)| copies.unwrap_or(vec![seen]));
    *mosquitto = replaced.collect();
}

/// The subscriptions of each copy that our broker sends.
fn groups(overlap: &Overlap) -> Vec<Vec<Subscription>> {
    let (shared, others): (Vec<_>, Vec<_>) = overlap.subscriptions.iter().copied().partition(|one| one.is_shared);
    let is_queued = |one: &Subscription| overlap.is_persistent && one.qos().min(overlap.message.qos) > 0;
    let (queued, mut direct): (Vec<_>, Vec<_>) = others.into_iter().partition(is_queued);
    // Beside the copy from the queue, one at QoS 0 is sent only for its identifiers.
    if !queued.is_empty() && direct.iter().all(|one| one.identifier == 0) {
        direct.clear();
    }
    shared.into_iter().map(|one| vec![one]).chain([queued, direct]).filter(|group| !group.is_empty()).collect()
}

/// One copy of a delivered message for all these subscriptions.
fn copy(view: &View<'_>, delivery: &Delivery, message: &Message, subscriptions: &[Subscription]) -> Delivery {
    let qos = subscriptions.iter().map(Subscription::qos).max().unwrap().min(message.qos);
    let retain = message.retain && subscriptions.iter().any(|one| one.options & RETAIN_AS_PUBLISHED != 0);
    let mut identifiers: Vec<u8> = subscriptions.iter().map(|one| one.identifier).filter(|id| *id > 0).collect();
    // A session keeps its identifiers when a client of an earlier version resumes it, but they are not sent.
    identifiers.retain(|_| view.session().connect.protocol == Protocol::V5);
    identifiers.sort_unstable();
    Delivery { qos, retain, identifiers, ..delivery.clone() }
}

/// Different copies that stay unanswered would be sent again, and fill a Receive Maximum, in different ways.
fn unanswered_copies(sessions: &Sessions, step: &mut Step) {
    avoid_unanswered(sessions, step, |session| session.has_overlapping_filters() || !session.overlaps.is_empty());
}
