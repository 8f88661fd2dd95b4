//! Differences in codes, properties and the limits of a connection.

use mqtt_test_support::wire;

use super::Effect::{Avoids, Explains};
use super::example::*;
use super::{Rule, View, avoid_filters, connect_of, deliveries};
use crate::differential::conversation::*;
use crate::differential::seen::{Kind, Seen};
use crate::differential::sessions::{Sessions, matches};

pub(super) const REASON_STRINGS: Rule = Rule {
    name: "reason-strings",
    example: || vec![connects(0, clean(), &[]), says(0, &[Packet::Violation(Violation::Qos3)])],
    effects: &[Explains(|_, _, ours| {
        for seen in ours {
            let (is_error, properties) = match seen {
                Seen::Answer { codes, properties, .. } => (codes.iter().any(|code| *code >= 0x80), properties),
                Seen::Disconnect { properties, .. } => (true, properties),
                _ => continue,
            };
            properties.retain(|(id, _)| !is_error || *id != wire::REASON);
        }
    })],
};

pub(super) const REASON_CODES: Rule = Rule {
    name: "reason-codes",
    example: || {
        let unknown = Packet::Unsubscribe(vec!["$unknown/a".to_owned()]);
        let violation = Packet::Violation(Violation::WildcardInTopic);
        vec![connects(0, clean(), &[Packet::StrayPubrel, unknown]), says(0, &[violation])]
    },
    effects: &[Explains(reason_codes)],
};

pub(super) const NO_SUBSCRIBERS: Rule = Rule {
    name: "no-subscribers",
    example: || vec![connects(0, clean(), &[retain("a", 1), publish("a", 2)])],
    effects: &[Explains(no_subscribers)],
};

pub(super) const ANNOUNCED_LIMITS: Rule = Rule {
    name: "announced-limits",
    example: || vec![connects(0, clean(), &[])],
    effects: &[Explains(|_, mosquitto, ours| {
        let limits = [wire::RECEIVE_MAXIMUM, wire::PACKET_MAXIMUM, wire::ALIAS_MAXIMUM];
        for seen in mosquitto.iter_mut().chain(ours) {
            if let Seen::Connack { properties, .. } = seen {
                properties.retain(|(id, _)| !limits.contains(id));
            }
        }
    })],
};

pub(super) const TOPIC_ALIASES: Rule = Rule {
    name: "topic-aliases",
    example: || {
        let connect = Connect { alias_maximum: Some(1), ..kept() };
        vec![connects(0, connect, &[subscribe("#", 0), Packet::Publish(message("a/b/c", 0, false), Some(1))])]
    },
    effects: &[
        Explains(|view, _, ours| {
            let accepts_aliases = view.session().connect.alias_maximum.is_some();
            deliveries(ours).for_each(|delivery| delivery.has_alias &= !accepts_aliases);
        }),
        Avoids(|sessions, step| {
            let connect = connect_of(sessions, step);
            let may_use_aliases = connect.clean && !connect.keeps_session();
            for packet in &mut step.packets {
                if let Packet::Publish(_, alias) = packet {
                    alias.take_if(|_| !may_use_aliases);
                }
            }
        }),
    ],
};

pub(super) const SESSION_PRESENT: Rule = Rule {
    name: "session-present",
    example: || vec![connects(0, Connect { protocol: Protocol::V31, ..kept() }, &[]); 2],
    effects: &[Explains(|view, mosquitto, _| {
        for seen in mosquitto.iter_mut().filter(|_| view.session().connect.protocol == Protocol::V31) {
            if let Seen::Connack { flags, .. } = seen {
                *flags = u8::from(view.session().is_resumed);
            }
        }
    })],
};

pub(super) const RECEIVE_MAXIMUM: Rule = Rule {
    name: "receive-maximum",
    example: || {
        let withholds = Step { answers: Some(Answers::Nothing), ..connects(0, kept(), &[subscribe("a", 1)]) };
        let resumes = connects(0, Connect { receive_maximum: Some(1), ..kept() }, &[]);
        vec![withholds, says(0, &[publish("a", 1), publish("a", 1)]), resumes]
    },
    effects: &[
        Explains(|_, mosquitto, _| mosquitto.retain(|seen| *seen != Seen::ReceiveMaximumExceeded)),
        Avoids(bursts_without_answers),
        // A message that Mosquitto drops for its size keeps its place in the window.
        Avoids(|_, step| {
            if let Some(connect) = step.connect.as_mut().filter(|connect| connect.receive_maximum.is_some()) {
                connect.packet_maximum = None;
            }
        }),
    ],
};

fn reason_codes(view: &View<'_>, mosquitto: &mut Vec<Seen>, _: &mut Vec<Seen>) {
    let Some(step) = view.own_step().filter(|_| view.session().connect.protocol == Protocol::V5) else { return };
    for seen in mosquitto {
        match seen {
            Seen::Answer { kind, id, codes, .. } => match (*kind, view.request(*id)) {
                (Kind::Pubcomp, Some(Packet::StrayPubrel)) => codes[0] = 0x92,
                // Mosquitto finds no subscription missing below a `$` level that it has never seen.
                (Kind::Unsuback, Some(Packet::Unsubscribe(filters))) => {
                    let known = view.before.at(step, usize::from(*id) - 1).filters;
                    for (filter, code) in filters.iter().zip(codes) {
                        if filter.starts_with('$') && !known.contains(filter) {
                            *code = 0x11;
                        }
                    }
                }
                _ => {}
            },
            // Mosquitto's versions differ in which of the two general errors they report.
            Seen::Disconnect { code: code @ (0x81 | 0x82), .. } => match step.packets.last() {
                Some(Packet::Violation(Violation::WildcardInTopic)) => *code = 0x90,
                Some(Packet::Violation(Violation::PacketIdZero)) => *code = 0x81,
                Some(Packet::Violation(Violation::NoFilter)) => *code = 0x82,
                _ => {}
            },
            _ => {}
        }
    }
}

/// Our 0x10 is never excused for a message that a subscription wants.
fn no_subscribers(view: &View<'_>, mosquitto: &mut Vec<Seen>, ours: &mut Vec<Seen>) {
    for seen in mosquitto.iter_mut().chain(ours) {
        if let Seen::Answer { kind: kind @ (Kind::Puback | Kind::Pubrec), id, codes, .. } = seen
            && let Some(Packet::Publish(message, _)) = view.request(*id)
            && codes[..] == [0x10]
            && !view.after.wanted.contains(id)
        {
            let had_subscriber = view.after.filters.iter().any(|filter| matches(filter, message.topic));
            if *kind == Kind::Pubrec || message.retain || had_subscriber {
                codes[0] = 0;
            }
        }
    }
}

/// Mosquitto exceeds the Receive Maximum of a resumed session, and with retained messages. A client that withholds its answers would
/// keep the excess.
fn bursts_without_answers(sessions: &Sessions, step: &mut Step) {
    let withholds = step.answers.unwrap_or(sessions.answers[step.client]) != Answers::All;
    if !withholds || connect_of(sessions, step).receive_maximum.is_none() {
        return;
    }
    match step.connect.as_mut().filter(|connect| sessions.of[step.client].resumes(connect)) {
        Some(connect) => connect.receive_maximum = None,
        None => avoid_filters(sessions, step, |sessions, filter, options| {
            options & 3 > 0 && !sessions.retained_for(filter, options).is_empty()
        }),
    }
}
