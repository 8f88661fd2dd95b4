//! Differences in how a connection ends, and what becomes of its will.

use super::Effect::{Avoids, Explains, Precedes};
use super::example::*;
use super::{Rule, View, connect_of, deliveries};
use crate::differential::conversation::*;
use crate::differential::seen::Seen;
use crate::differential::sessions::Sessions;

pub(super) const TAKEOVER: Rule = Rule {
    name: "takeover",
    example: || {
        let connect = Connect { receive_maximum: Some(1), ..kept() };
        let withholds = Step { answers: Some(Answers::Nothing), ..connects(0, connect, &[subscribe("#", 1)]) };
        vec![withholds, says(0, &[publish("a", 1), publish("a/b", 1)]), connects(0, kept(), &[])]
    },
    effects: &[Explains(takeover)],
};

pub(super) const TAKEOVER_WILL: Rule = Rule {
    name: "takeover-will",
    example: || vec![watches(), connects(0, with_will(kept()), &[]), connects(0, kept(), &[])],
    effects: &[Precedes(|sessions, step| {
        let old = &sessions.of[step.client];
        let has_no_clean_start = step.connect.as_ref().is_some_and(|connect| !connect.clean);
        (old.is_connected && old.will.is_some() && has_no_clean_start).then(|| says(step.client, &[Packet::HangUp]))
    })],
};

pub(super) const DELAYED_WILL: Rule = Rule {
    name: "delayed-will",
    example: || {
        let connect = Connect { will_delay: HOUR, ..with_will(kept()) };
        vec![watches(), connects(0, connect, &[]), says(0, &[Packet::HangUp]), connects(0, clean(), &[])]
    },
    effects: &[Avoids(sessions_ending_before_their_wills)],
};

pub(super) const DISCONNECT_WITH_ERROR: Rule = Rule {
    name: "disconnect-with-error",
    example: || vec![watches(), connects(0, with_will(clean()), &[]), says(0, &[Packet::Disconnect(0x80, None)])],
    effects: &[Avoids(|sessions, step| {
        let has_will = connect_of(sessions, step).will.is_some();
        if let Some(Packet::Disconnect(reason @ 0x80.., _)) = step.packets.last_mut().filter(|_| has_will) {
            *reason = WITH_WILL;
        }
    })],
};

pub(super) const SECOND_CONNECT: Rule = Rule {
    name: "second-connect",
    example: || {
        vec![watches(), connects(0, with_will(clean()), &[]), says(0, &[Packet::Violation(Violation::SecondConnect)])]
    },
    effects: &[
        Explains(|view, mosquitto, _| {
            let is_repeated =
                view.own_step().is_some_and(|step| step.packets.contains(&Packet::Violation(Violation::SecondConnect)));
            if is_repeated && view.session().connect.protocol == Protocol::V5 {
                disconnects(mosquitto, 0x82);
            }
        }),
        Avoids(|sessions, step| {
            let connect = connect_of(sessions, step);
            if connect.will.is_some() || connect.keeps_session() {
                step.packets.retain(|packet| *packet != Packet::Violation(Violation::SecondConnect));
            }
        }),
    ],
};

fn takeover(view: &View<'_>, mosquitto: &mut Vec<Seen>, ours: &mut Vec<Seen>) {
    let old = &view.before.of[view.client];
    if !old.is_connected || view.own_step().is_none_or(|step| step.connect.is_none()) {
        return;
    }
    if old.connect.protocol == Protocol::V5 {
        disconnects(mosquitto, 0x8e);
    }
    // The shard cannot know which messages have only waited for the old connection's Receive Maximum.
    if old.connect.receive_maximum.is_some() && view.before.answers[view.client] != Answers::All {
        deliveries(ours).for_each(|delivery| delivery.dup &= delivery.is_known);
    }
}

/// Adds a DISCONNECT, which later versions of Mosquitto send themselves.
fn disconnects(mosquitto: &mut Vec<Seen>, code: u8) {
    let disconnect = Seen::Disconnect { code, properties: Vec::new() };
    if !mosquitto.contains(&disconnect) {
        mosquitto.push(disconnect);
    }
}

fn sessions_ending_before_their_wills(sessions: &Sessions, step: &mut Step) {
    let old = &sessions.of[step.client];
    if let Some(connect) = &mut step.connect {
        connect.clean &= old.will.is_none() || old.connect.will_delay == 0;
        if !connect.keeps_session() {
            connect.will_delay = 0;
        }
    }
    if connect_of(sessions, step).will_delay > 0
        && let Some(Packet::Disconnect(1.., expiry @ Some(0))) = step.packets.last_mut()
    {
        *expiry = None;
    }
}
