//! Differences in what a subscription is, and which retained messages it gets.

use super::Effect::Avoids;
use super::example::*;
use super::{Rule, avoid_filters, avoid_unanswered, connect_of};
use crate::differential::conversation::*;
use crate::differential::sessions::Sessions;

pub(super) const INVALID_FILTER: Rule = Rule {
    name: "invalid-filter",
    example: || vec![connects(0, clean(), &[subscribe("a/#/c", 0)])],
    effects: &[Avoids(|sessions, step| {
        avoid_filters(sessions, step, |_, filter, _| filter.contains("#/"));
        if connect_of(sessions, step).protocol == Protocol::V31 {
            step.packets.retain(|packet| *packet != Packet::Violation(Violation::NoFilter));
        }
    })],
};

pub(super) const NEW_OPTIONS: Rule = Rule {
    name: "new-options",
    example: || vec![connects(0, clean(), &[subscribe("a", 0), subscribe("a", NO_LOCAL), publish("a", 0)])],
    effects: &[Avoids(keep_options)],
};

pub(super) const NO_LOCAL_RETAINED: Rule = Rule {
    name: "no-local-retained",
    example: || vec![connects(0, clean(), &[retain("a", 1)]), says(0, &[subscribe("a", NO_LOCAL)])],
    effects: &[Avoids(|sessions, step| {
        let client = step.client;
        avoid_filters(sessions, step, |sessions, filter, options| {
            options & NO_LOCAL != 0 && sessions.retained_for(filter, options).contains(&client)
        });
    })],
};

pub(super) const SHARED_RETAINED: Rule = Rule {
    name: "shared-retained",
    example: || vec![connects(0, clean(), &[retain("a", 1)]), says(0, &[subscribe("$share/group/a", 0)])],
    effects: &[Avoids(|sessions, step| {
        avoid_filters(sessions, step, |sessions, filter, options| {
            filter.starts_with("$share/") && !sessions.retained_for(filter, options).is_empty()
        });
    })],
};

pub(super) const SHARED_DOLLAR: Rule = Rule {
    name: "shared-dollar",
    example: || vec![connects(0, clean(), &[subscribe("$share/group/$app/a", 0), publish("$app/a", 0)])],
    effects: &[Avoids(|sessions, step| avoid_filters(sessions, step, |_, filter, _| filter.contains("/$")))],
};

pub(super) const SHARED_UNANSWERED: Rule = Rule {
    name: "shared-unanswered",
    example: || {
        let member = connects(0, kept(), &[subscribe("$share/group/a", 1), publish("a", 1)]);
        let withholds = Step { answers: Some(Answers::Nothing), ..member };
        vec![withholds, says(0, &[Packet::Disconnect(0, None)]), connects(0, kept(), &[])]
    },
    effects: &[Avoids(|sessions, step| {
        avoid_unanswered(sessions, step, |session| {
            session.is_kept && session.subscriptions.values().any(|one| one.is_shared && one.qos() > 0)
        });
    })],
};

/// A filter that the session has keeps its No Local and Retain As Published.
fn keep_options(sessions: &Sessions, step: &mut Step) {
    const KEPT: u8 = NO_LOCAL | RETAIN_AS_PUBLISHED;
    for place in 0..step.packets.len() {
        let Packet::Subscribe(mut filters, identifier) = step.packets[place].clone() else { continue };
        let known = sessions.at(step, place).of[step.client].subscriptions.clone();
        let first = filters.clone();
        for (filter, options) in &mut filters {
            let in_packet = first.iter().find(|(first, _)| first == filter).unwrap().1;
            *options = *options & !KEPT | known.get(filter).map_or(in_packet, |known| known.options) & KEPT;
        }
        step.packets[place] = Packet::Subscribe(filters, identifier);
    }
}
