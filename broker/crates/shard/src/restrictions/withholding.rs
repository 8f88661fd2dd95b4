//! What becomes of the messages of a restricted session: which are collected, which are sent, and which are set aside.
//!
//! The leader sends in order, and stops at the first message that the client may not read. Only the leader knows what the connection was
//! sent, so the head of a queue is sorted by its [`Stop`].

use std::ops::Bound;
use std::sync::Arc;

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::ClientId;
use mqtt_model::message::{MessageView, SubscriptionOptions};
use mqtt_model::read_rules::may_read;
use mqtt_model::shared_subscription::{Member, shared_filter};
use serde::{Deserialize, Serialize};

use super::{Restricted, Restrictions, RightsCommand, Suspension};
use crate::legacy::Capabilities;
use crate::limits;
use crate::queue::Queued;
use crate::session::{Attached, Session, SessionPlace, Sessions};
use crate::small_map::SmallMap;
use crate::state_machine::Shard;

/// A message is compared with so many bytes of rules in about the time that one topic filter takes.
const RULE_BYTES_PER_FILTER: usize = 32;

/// The leader has nothing to send but messages that the client may not read. The shard sets those aside, and goes on sorting the queue.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Stop {
    /// The session.
    pub client_id: ClientId,
    /// The epoch of its connection.
    pub epoch: u64,
    /// The command has no effect once the [revision](rights_revision) has changed.
    pub revision: u64,
    /// The connection was sent no unreadable message from this queue number on.
    pub number: u64,
    /// 0, except in the logs of release 0.7: cluster version 8 drops the withheld messages below this number.
    pub blocking_below: u64,
}

/// What a session does with a message that matches one of its subscriptions.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Intake {
    Queued,
    SetAside,
    /// Its client could read the topic, but the suspension no longer collects it.
    Missed,
    /// Its client could never read the topic.
    Unwanted,
}

/// The subscriptions of a session, of which some have restrictions.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'s> {
    subscriptions: &'s SmallMap<SubscriptionOptions>,
    restricted: &'s Restricted,
}

impl Intake {
    pub(crate) fn is_stored(self) -> bool {
        matches!(self, Intake::Queued | Intake::SetAside)
    }
}

impl Restricted {
    pub(crate) fn reader<'s>(&'s self, subscriptions: &'s SmallMap<SubscriptionOptions>) -> Reader<'s> {
        Reader { subscriptions, restricted: self }
    }

    /// The suspensions that have taken a topic from a subscription which is not shared.
    pub(crate) fn suspensions_of(&self, topic: &str) -> impl Iterator<Item = &Suspension> {
        let plain = self.subscriptions.iter().filter(|(filter, _)| shared_filter(filter).is_none());
        plain.flat_map(|(_, one)| &one.suspensions).filter(move |suspension| suspension.before.allows(topic))
    }
}

impl Reader<'_> {
    pub(crate) fn may_read(self, message: &MessageView<'_>) -> bool {
        let member_of = message.recipient.map(|text| Member::parse(text).map_or("", |member| member.subscription));
        let reads_of = |filter: &str| Some(&self.restricted.subscriptions.get(filter)?.restriction.reads);
        may_read(self.subscriptions.iter().map(|(filter, _)| &**filter), reads_of, message.topic, member_of)
    }

    /// A PUBREL and a stub have no content, so no right is needed for them.
    pub(crate) fn withholds(self, queued: &Queued) -> bool {
        !queued.received && !queued.is_stub() && !self.may_read(&queued.message.encoded().view())
    }

    /// Whether the leader stops at a message of the head. It passes over one that expires.
    pub(crate) fn is_obstacle(
        self,
        session: &Session,
        (number, queued): (u64, &Queued),
        version: ClusterVersion,
        now_ms: u64,
    ) -> bool {
        (queued.message.expires_at_ms() > now_ms || number <= session.surely_sent_to(version)) && self.withholds(queued)
    }

    /// The messages that are judged in one step. Each is compared with all subscriptions and their rules.
    pub(crate) fn batch(self) -> usize {
        let lists = self.restricted.subscriptions.values().map(|one| one.restriction.reads.as_text().len());
        batch_of(self.subscriptions.len() + lists.sum::<usize>() / RULE_BYTES_PER_FILTER)
    }

    /// The cost of judging one, in units of [`limits::APPLY_WORK_MAX`].
    pub(crate) fn work(self) -> usize {
        limits::JUDGED_MESSAGES_MAX / self.batch()
    }
}

impl Restrictions {
    /// The record of a session, if it restricts any subscription.
    #[inline]
    pub(crate) fn restricting(&self, client_id: &str) -> Option<&Restricted> {
        self.of(client_id).filter(|restricted| !restricted.subscriptions.is_empty())
    }

    /// The same, if the shard sets messages aside.
    #[inline]
    pub(crate) fn sorting(&self, client_id: &str, version: ClusterVersion) -> Option<&Restricted> {
        self.restricting(client_id).filter(|_| version.has_set_aside_messages())
    }

    /// Whether the client of a session is connected, and its queue does not wait for a right, as it can in cluster version 8.
    pub(crate) fn is_reading(&self, session: &Session) -> bool {
        let stopped_at = || session.durable.queue.get(self.of(&session.client_id)?.stopped_at?);
        session.holder.is_some() && stopped_at().is_none_or(|queued| queued.received)
    }

    /// The session of a [`Stop`] and its record, unless the connection or its rights have changed since.
    pub(crate) fn stopped<'s>(&self, stop: &Stop, sessions: &'s Sessions) -> Option<(&'s Session, &Restricted)> {
        sessions.get(&stop.client_id).zip(self.restricting(&stop.client_id)).filter(|(session, restricted)| {
            restricted.is_current(session) && (session.epoch, restricted.revision) == (stop.epoch, stop.revision)
        })
    }
}

/// The messages that can be compared with so many topic filters in one step.
pub(crate) fn batch_of(filters: usize) -> usize {
    (limits::JUDGED_PAIRS_MAX / filters.max(1)).clamp(1, limits::JUDGED_MESSAGES_MAX)
}

/// What a session does with a message that is not for a member of a shared subscription.
pub(super) fn intake(shard: &Shard, client_id: &str, message: &MessageView<'_>) -> Intake {
    if shard.restrictions.read_rules.get(client_id).is_some_and(|rules| !rules.allow(message.topic)) {
        return Intake::Unwanted;
    }
    let Some((session, restricted)) = restricted_session(shard, client_id) else { return Intake::Queued };
    if restricted.reader(&session.durable.subscriptions).may_read(&MessageView { recipient: None, ..*message }) {
        return Intake::Queued;
    }
    match restricted.suspensions_of(message.topic).map(|suspension| suspension.since_ms).max() {
        None => Intake::Unwanted,
        Some(_) if !shard.step.version.has_set_aside_messages() => Intake::Queued,
        Some(since_ms) if is_collecting(shard, session, restricted, since_ms, shard.step.now_ms) => Intake::SetAside,
        Some(_) => Intake::Missed,
    }
}

/// Whether a suspension that began at `since_ms` still collects messages.
pub(super) fn is_collecting(
    shard: &Shard,
    session: &Session,
    restricted: &Restricted,
    since_ms: u64,
    now_ms: u64,
) -> bool {
    restricted.confirmed_ms(session, now_ms) < since_ms.saturating_add(restricted.grace_ms)
        && !shard.restrictions.is_half_full
        && !shard.is_tight(0)
}

#[inline]
pub(super) fn restricted_session<'s>(shard: &'s Shard, client_id: &str) -> Option<(&'s Session, &'s Restricted)> {
    let restricted = shard.restrictions.restricting(client_id)?;
    Some((shard.sessions.get(client_id)?, restricted))
}

/// The shared subscriptions of a session that are announced although they do not collect, or the reverse.
pub(super) fn outdated_members<'s>(shard: &'s Shard, client_id: &str, now_ms: u64) -> Vec<&'s Arc<str>> {
    let found = restricted_session(shard, client_id).filter(|_| shard.step.version.has_set_aside_messages());
    let Some((session, restricted)) = found else { return Vec::new() };
    let is_outdated = |suspension: &Suspension| {
        suspension.before.is_empty() == is_collecting(shard, session, restricted, suspension.since_ms, now_ms)
    };
    let shared = restricted.subscriptions.iter().filter(|(filter, _)| shared_filter(filter).is_some());
    shared.filter(|(_, one)| one.suspensions.first().is_some_and(is_outdated)).map(|(filter, _)| filter).collect()
}

/// A number that changes with each report of a connected client's rights, and with its subscriptions; 0 before the first report.
#[inline]
pub fn rights_revision(shard: &Shard, client_id: &str) -> u64 {
    shard.restrictions.of(client_id).map_or(0, |restricted| restricted.revision)
}

/// How many of up to `count` messages from a number on may be sent, and the number for the [`Stop`] that is due after them, if any.
#[inline]
pub fn readable_run(shard: &Shard, client_id: &str, from: u64, count: usize, now_ms: u64) -> (usize, Option<u64>) {
    let Some((session, restricted)) = restricted_session(shard, client_id) else { return (count, None) };
    let (reader, version) = (restricted.reader(&session.durable.subscriptions), shard.step.version);
    let (mut unsent, count) = (session.durable.queue.numbered(from).peekable(), count.min(reader.batch()));
    if unsent.peek().is_none() {
        // An entry sorts only so much of a backlog.
        let is_unsorted =
            version.has_set_aside_messages() && shard.queues.due_portion(session, &shard.space, version).is_some();
        return (0, is_unsorted.then_some(from));
    }
    let first = unsent.take(count).enumerate().find(|(_, one)| reader.is_obstacle(session, *one, version, now_ms));
    first.map_or((count, None), |(readable, (number, _))| (readable, Some(number)))
}

/// The command for a delivery that [`readable_run`] has stopped at this number. `None` until the client's connection has reported its
/// rights.
pub fn stop_at(shard: &Shard, client_id: &str, number: u64) -> Option<Stop> {
    let (session, restricted) = restricted_session(shard, client_id)?;
    let (client_id, epoch, revision) = (session.client_id.clone(), session.epoch, restricted.revision);
    restricted.is_current(session).then_some(Stop { client_id, epoch, revision, number, blocking_below: 0 })
}

/// The connection of a session, if the shard waits for a whole report of its rights.
pub fn unreported(shard: &Shard, client_id: &str) -> Option<Attached> {
    shard.sessions.get(client_id).filter(|session| shard.restrictions.awaits_report(session))?;
    shard.attached(client_id)
}

/// Some of the sessions for which the shard waits so, from a place on; and the next place, if there is one.
pub fn find_unreported(shard: &Shard, place: SessionPlace) -> (Vec<Attached>, Option<SessionPlace>) {
    let mut found = Vec::new();
    let next = shard.sessions.visit_some(place, |session| {
        if shard.restrictions.awaits_report(session) {
            found.extend(shard.attached(&session.client_id));
        }
    });
    (found, next)
}

/// Up to `count` sessions with a suspension, after a client id. Each comes with the command that corrects its memberships, if that is due.
pub fn review_suspensions(
    shard: &Shard,
    after: Option<&str>,
    count: usize,
    now_ms: u64,
) -> Vec<(ClientId, Option<RightsCommand>)> {
    let from = after.map_or(Bound::Unbounded, Bound::Excluded);
    let review = |client_id: &ClientId| {
        let is_due = !outdated_members(shard, client_id, now_ms).is_empty();
        (client_id.clone(), is_due.then(|| RightsCommand::Review { client_id: client_id.clone() }))
    };
    shard.restrictions.suspended.range::<str, _>((from, Bound::Unbounded)).take(count).map(review).collect()
}

/// The command that tells a shard whether its store is half full, unless it knows.
pub fn tell_fill(shard: &Shard, is_half_full: bool) -> Option<RightsCommand> {
    (shard.step.version.has_set_aside_messages() && shard.restrictions.is_half_full != is_half_full)
        .then_some(RightsCommand::SetHalfFull(is_half_full))
}
