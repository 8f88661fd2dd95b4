//! The accepted differences between Mosquitto and our broker. `docs/src/moving-in.md` lists each under its name, and
//! `docs/internals/access.md` has the reasons.
//!
//! A rule applies only to the case that it names. If both brokers are in the same state afterwards, it explains the difference and
//! the conversation goes on; otherwise it keeps conversations out of that case.

#![allow(clippy::ptr_arg, reason = "all explanations have one signature, and some change the length")]

mod answers;
mod example;
mod overlaps;
mod pipelining;
mod subscriptions;
mod wills;

use super::conversation::{Answers, Connect, Packet, Step};
use super::seen::{Delivery, Seen};
use super::sessions::{Session, Sessions};

/// In the order in which they are applied.
pub(super) const RULES: [&Rule; 23] = [
    &answers::REASON_STRINGS,
    &answers::REASON_CODES,
    &answers::NO_SUBSCRIBERS,
    &answers::ANNOUNCED_LIMITS,
    &answers::TOPIC_ALIASES,
    &answers::SESSION_PRESENT,
    &answers::RECEIVE_MAXIMUM,
    &overlaps::OVERLAPPING_FILTERS,
    &subscriptions::INVALID_FILTER,
    &subscriptions::NEW_OPTIONS,
    &subscriptions::NO_LOCAL_RETAINED,
    &subscriptions::SHARED_RETAINED,
    &subscriptions::SHARED_DOLLAR,
    &subscriptions::SHARED_UNANSWERED,
    &wills::TAKEOVER,
    &wills::TAKEOVER_WILL,
    &wills::DELAYED_WILL,
    &wills::DISCONNECT_WITH_ERROR,
    &wills::SECOND_CONNECT,
    &pipelining::QOS2_BEFORE_PUBREL,
    &pipelining::REPLACED_SUBSCRIPTION,
    &pipelining::CHANGED_MEANWHILE,
    &pipelining::HASTY_END,
];

pub(super) struct Rule {
    pub name: &'static str,
    /// A conversation that differs without this rule.
    pub example: fn() -> Vec<Step>,
    pub effects: &'static [Effect],
}

pub(super) enum Effect {
    /// Rewrites what a client has seen of Mosquitto, and of our broker.
    Explains(fn(&View<'_>, &mut Vec<Seen>, &mut Vec<Seen>)),
    /// Changes the next step for both brokers.
    Avoids(fn(&Sessions, &mut Step)),
    /// Gives Mosquitto a step before the next one, after which it should do as our broker does without.
    Precedes(fn(&Sessions, &Step) -> Option<Step>),
}

/// A step, and the client whose view of it is compared.
pub(super) struct View<'v> {
    pub before: &'v Sessions,
    pub after: &'v Sessions,
    pub step: &'v Step,
    pub client: usize,
}

impl View<'_> {
    fn session(&self) -> &Session {
        &self.after.of[self.client]
    }

    /// The step, if it is this client's.
    fn own_step(&self) -> Option<&Step> {
        Some(self.step).filter(|step| step.client == self.client)
    }

    /// The packet that this client has sent under a packet id.
    fn request(&self, id: u16) -> Option<&Packet> {
        self.own_step()?.packets.get(usize::from(id).checked_sub(1)?)
    }
}

/// The CONNECT of the connection that carries a step.
fn connect_of<'s>(sessions: &'s Sessions, step: &'s Step) -> &'s Connect {
    step.connect.as_ref().unwrap_or(&sessions.of[step.client].connect)
}

fn deliveries(seen: &mut [Seen]) -> impl Iterator<Item = &mut Delivery> {
    seen.iter_mut().filter_map(|seen| if let Seen::Delivery(delivery) = seen { Some(delivery) } else { None })
}

/// Takes filters out of a step's SUBSCRIBEs. `is_avoided` gets the sessions before the packet, the filter and its options.
fn avoid_filters(sessions: &Sessions, step: &mut Step, mut is_avoided: impl FnMut(&Sessions, &str, u8) -> bool) {
    for place in 0..step.packets.len() {
        if let Packet::Subscribe(mut filters, identifier) = step.packets[place].clone() {
            let sessions = sessions.at(step, place);
            filters.retain(|(filter, options)| !is_avoided(&sessions, filter, *options));
            step.packets[place] = Packet::Subscribe(filters, identifier);
        }
    }
    step.packets.retain(|packet| !matches!(packet, Packet::Subscribe(filters, _) if filters.is_empty()));
}

/// Keeps a session that `is_concerned` from leaving messages unanswered.
fn avoid_unanswered(sessions: &Sessions, step: &mut Step, is_concerned: fn(&Session) -> bool) {
    let (client, after) = (step.client, sessions.after(step));
    let session = &after.of[client];
    let leaves_early = step.is_hasty() && (session.is_kept || session.connect.receive_maximum.is_some());
    let is_concerned = |place| is_concerned(&sessions.at(step, place).of[client]);
    if !(leaves_early || after.answers[client] != Answers::All) || !(0..=step.packets.len()).any(is_concerned) {
        return;
    }
    match step.packets.iter().rposition(|packet| matches!(packet, Packet::Subscribe(..))) {
        Some(place) => drop(step.packets.remove(place)),
        None if leaves_early => drop(step.packets.pop()),
        None => step.answers = Some(Answers::All),
    }
}
