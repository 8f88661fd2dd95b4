//! What becomes of the messages of a restricted session: which are queued, which are sent, and which wait or are dropped.
//!
//! The leader sends in order, and stops at the first message that the client may not read. It tells the shard so by a [`Stop`].

use std::ops::Bound;

use mqtt_model::identity::ClientId;
use mqtt_model::message::Message;
use mqtt_model::read_rules::may_read;
use mqtt_model::shared_subscription::{Member, shared_filter};
use serde::{Deserialize, Serialize};

use super::{Restricted, RightsCommand};
use crate::command::{Ack, Effect, Outcome};
use crate::limits;
use crate::queue::overflow::may_drop;
use crate::queue::stored::Stored;
use crate::queue::{Cause, Queued, SessionQueues};
use crate::queue_policy::Overflow;
use crate::restrictions::Restrictions;
use crate::session::{Attached, Session, SessionPlace, Sessions};
use crate::state_machine::Shard;
use crate::steps::Step;

/// The leader has reached a message that the client may not read. The shard drops those from there on that need not wait.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Stop {
    /// The session.
    pub client_id: ClientId,
    /// The epoch of its connection.
    pub epoch: u64,
    /// The command has no effect once the [revision](rights_revision) has changed.
    pub revision: u64,
    /// The queue number of the message. The connection was sent none from this one on.
    pub number: u64,
    /// A readable message lies behind those below this number; 0 if none is known.
    pub blocking_below: u64,
}

/// What a leader needs to know of a message at which it has stopped.
#[derive(Clone, Debug, PartialEq)]
pub struct Obstacle {
    /// The command that tells the shard of it.
    pub stop: Stop,
    /// The shard has been told.
    pub is_known: bool,
    /// It is dropped if a readable message lies behind it.
    pub may_be_dropped: bool,
    /// The next queue number, and the next offset of the backlog. One of them changes with each new message.
    pub queue_end: (u64, u64),
}

#[derive(Clone, Copy, PartialEq)]
enum Verdict {
    Readable,
    /// A suspended subscription collects it.
    Withheld,
    /// It waits for its member's right, or for another member.
    ForMember,
    Unreadable,
}

/// A session of which some subscriptions have restrictions.
#[derive(Clone, Copy)]
struct Reader<'s> {
    session: &'s Session,
    restricted: &'s Restricted,
}

impl Reader<'_> {
    fn verdict(self, topic: &str, recipient: Option<&str>) -> Verdict {
        let member_of = recipient.map(|text| Member::parse(text).map_or("", |member| member.subscription));
        let subscriptions = self.session.durable.subscriptions.iter().map(|(filter, _)| &**filter);
        let reads_of = |filter: &str| Some(&self.restricted.subscriptions.get(filter)?.restriction.reads);
        let is_collected = || {
            let mut plain = self.restricted.subscriptions.iter().filter(|(filter, _)| shared_filter(filter).is_none());
            plain.any(|(_, one)| one.suspension.as_ref().is_some_and(|suspension| suspension.before.allows(topic)))
        };
        match member_of {
            _ if may_read(subscriptions, reads_of, topic, member_of) => Verdict::Readable,
            Some(_) => Verdict::ForMember,
            None if is_collected() => Verdict::Withheld,
            None => Verdict::Unreadable,
        }
    }

    /// A PUBREL and a stub have no content, so no right is needed for them.
    fn verdict_of(self, queued: &Queued) -> Verdict {
        if queued.received || queued.is_stub() {
            return Verdict::Readable;
        }
        let encoded = queued.message.encoded();
        let message = encoded.view();
        self.verdict(message.topic, message.recipient)
    }

    /// The messages that are judged in one step. Each is compared with all subscriptions.
    fn batch(self) -> usize {
        let subscriptions = self.session.durable.subscriptions.len().max(1);
        (limits::JUDGED_PAIRS_MAX / subscriptions).clamp(1, limits::JUDGED_MESSAGES_MAX)
    }
}

impl Restrictions {
    /// Whether the queue of a session takes a message that matches one of its subscriptions.
    #[inline]
    pub(crate) fn collects(&self, sessions: &Sessions, client_id: &str, message: &Stored) -> bool {
        let has_rules = self.read_rules.contains_key(client_id) || self.of(client_id).is_some();
        !has_rules || self.collects_topic(sessions, client_id, message.encoded().view().topic)
    }

    /// The same for a topic.
    pub(crate) fn collects_topic(&self, sessions: &Sessions, client_id: &str, topic: &str) -> bool {
        self.read_rules.get(client_id).is_none_or(|rules| rules.allow(topic))
            && self.reader(sessions, client_id).is_none_or(|reader| reader.verdict(topic, None) != Verdict::Unreadable)
    }

    /// Whether the client of a session is connected, and its queue does not wait for a right.
    pub(crate) fn is_reading(&self, session: &Session) -> bool {
        let stopped_at = || session.durable.queue.get(self.of(&session.client_id)?.stopped_at?);
        session.holder.is_some() && stopped_at().is_none_or(|queued| queued.received)
    }

    /// Whether a message in the queue of a connected client is for a suspended member, and was not sent on this connection.
    pub(crate) fn is_withheld_from_member(
        &self,
        sessions: &Sessions,
        client_id: &str,
        number: u64,
        queued: &Queued,
    ) -> bool {
        self.reader(sessions, client_id).is_some_and(|reader| {
            // The numbers behind a message that stays remain in use.
            let end = reader.session.durable.queue.first() + limits::SESSION_SPAN_MAX;
            reader.restricted.stopped_at.is_some_and(|from| (from..end).contains(&number))
                && reader.verdict_of(queued) == Verdict::ForMember
        })
    }

    pub(super) fn stop_delivery(
        &mut self,
        stop: Stop,
        sessions: &mut Sessions,
        queues: &mut SessionQueues,
        step: &mut Step,
        effects: &mut Vec<Effect>,
    ) -> Outcome {
        let Stop { client_id, epoch, revision, number, blocking_below } = stop;
        let is_unchanged = |reader: &Reader<'_>| {
            reader.restricted.is_current(reader.session)
                && (reader.session.epoch, reader.restricted.revision) == (epoch, revision)
        };
        let Some(reader) = self.reader(sessions, &client_id).filter(is_unchanged) else { return Outcome::Stale };
        let blocking_below = if may_lose_withheld(reader.session, queues) { blocking_below } else { 0 };
        let (mut acks, durable) = (Vec::new(), &reader.session.durable);
        for (number, queued) in durable.queue.numbered(number).take(reader.batch()) {
            match reader.verdict_of(queued) {
                Verdict::Readable => continue,
                Verdict::Withheld if number >= blocking_below => break,
                Verdict::ForMember => break,
                Verdict::Withheld | Verdict::Unreadable => {}
            }
            // A client that may have got a message at QoS 2 needs its PUBREL, or it would take a later one for a duplicate.
            acks.push(if may_drop(queued, number, durable.sent_to) {
                Ack::Done(number)
            } else {
                Ack::Received(number)
            });
        }
        step.work += reader.batch();
        self.change(&client_id, |restricted| restricted.stopped_at = Some(number));
        let Some(session) = sessions.get_mut(&client_id) else { return Outcome::Done };
        let mut queue = queues.edit(session, step);
        for ack in acks {
            // A message of which only the PUBREL stays has ended too.
            if queue.settle(ack, Cause::Withheld).is_none() {
                queue.end(Cause::Withheld, 1);
            }
        }
        queue.plan_refill();
        effects.push(Effect::Deliverable(client_id));
        effects.extend(session.durable.queue.has_shared().then_some(Effect::Unassigned));
        Outcome::Done
    }

    #[inline]
    fn reader<'s>(&'s self, sessions: &'s Sessions, client_id: &str) -> Option<Reader<'s>> {
        let restricted = self.of(client_id).filter(|restricted| !restricted.subscriptions.is_empty())?;
        Some(Reader { session: sessions.get(client_id)?, restricted })
    }
}

/// Whether a session loses withheld messages, to readable ones and by the grace period.
pub(super) fn may_lose_withheld(session: &Session, queues: &SessionQueues) -> bool {
    queues.policy().limits(session.class).overflow != Overflow::Refuse
}

/// A number that changes with each report of a connected client's rights, and with its subscriptions; 0 before the first report.
#[inline]
pub fn rights_revision(shard: &Shard, client_id: &str) -> u64 {
    shard.restrictions.of(client_id).map_or(0, |restricted| restricted.revision)
}

/// How many of up to `count` messages from a number on may be sent, and the number of the unreadable one that follows them, if any.
#[inline]
pub fn readable_run(shard: &Shard, client_id: &str, from: u64, count: usize, now_ms: u64) -> (usize, Option<u64>) {
    let Some(reader) = shard.restrictions.reader(&shard.sessions, client_id) else {
        return (count, None);
    };
    let (durable, count) = (&reader.session.durable, count.min(reader.batch()));
    let is_obstacle = |(_, (number, queued)): &(usize, (u64, &Queued))| {
        let is_skipped = queued.message.expires_at_ms() <= now_ms && *number > durable.sent_to;
        !is_skipped && reader.verdict_of(queued) != Verdict::Readable
    };
    let first = durable.queue.numbered(from).take(count).enumerate().find(is_obstacle);
    first.map_or((count, None), |(readable, (number, _))| (readable, Some(number)))
}

/// The message with this number, at which [`readable_run`] has stopped. `None` until the client's connection has reported its rights.
pub fn obstacle(shard: &Shard, client_id: &str, number: u64) -> Option<Obstacle> {
    let reader = shard
        .restrictions
        .reader(&shard.sessions, client_id)
        .filter(|reader| reader.restricted.is_current(reader.session))?;
    let Reader { session, restricted } = reader;
    let queue = &session.durable.queue;
    let (client_id, epoch, revision) = (session.client_id.clone(), session.epoch, restricted.revision);
    Some(Obstacle {
        stop: Stop { client_id, epoch, revision, number, blocking_below: 0 },
        is_known: restricted.stopped_at == Some(number),
        may_be_dropped: may_lose_withheld(session, &shard.queues)
            && reader.verdict_of(queue.get(number)?) == Verdict::Withheld,
        queue_end: (queue.next(), queue.backlog().end()),
    })
}

/// Judges as many of these queued messages as one step may. Tells for each whether it would be sent to the session's client.
pub fn are_readable<'m>(
    shard: &Shard,
    client_id: &str,
    messages: impl Iterator<Item = &'m Message>,
    now_ms: u64,
) -> Vec<bool> {
    let Some(reader) = shard.restrictions.reader(&shard.sessions, client_id) else { return Vec::new() };
    let is_readable = |message: &Message| {
        message.expires_at_ms.is_none_or(|at_ms| at_ms > now_ms)
            && reader.verdict(&message.topic, message.recipient.as_deref()) == Verdict::Readable
    };
    messages.take(reader.batch()).map(is_readable).collect()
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

/// Up to `count` sessions with a suspension, after a client id. Each comes with the command that ends one, if that is overdue.
pub fn review_suspensions(
    shard: &Shard,
    after: Option<&str>,
    count: usize,
    now_ms: u64,
) -> Vec<(ClientId, Option<RightsCommand>)> {
    let from = after.map_or(Bound::Unbounded, Bound::Excluded);
    let review = |client_id: &ClientId| {
        let end = shard.restrictions.overdue_by_ms(shard.sessions.get(client_id), &shard.queues, now_ms);
        (client_id.clone(), end.map(|_| RightsCommand::EndOverdue { client_id: client_id.clone() }))
    };
    shard.restrictions.suspended.range::<str, _>((from, Bound::Unbounded)).take(count).map(review).collect()
}
