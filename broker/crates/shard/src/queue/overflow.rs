//! The handling of messages for a full queue, under the settings of `queue_policy`.

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::ClientId;
use mqtt_model::message::QoS;

use crate::command::Effect;
use crate::limits;
use crate::queue::{Account, QueueTotals, Queued};
use crate::queue_policy::{ClassSet, Overflow, QueueLimits, QueuePolicy};
use crate::session::{Session, SessionPlace};
use crate::space::Assurance;
use crate::space::reserve::may_use_reserve;
use crate::state_machine::Shard;
use crate::steps::Rest;

impl QueueLimits {
    /// The limits for a will or a presence event.
    fn with_reserve(self) -> QueueLimits {
        let messages_max = self.messages_max.saturating_add(limits::QUEUE_RESERVE_ITEMS);
        QueueLimits { messages_max, bytes_max: self.bytes_max.saturating_add(limits::QUEUE_RESERVE_BYTES), ..self }
    }

    pub(crate) fn is_full(&self, session: &Session, bytes: usize) -> bool {
        let queue = &session.durable.queue;
        if (queue.bytes() + bytes) as u64 > self.bytes_max {
            return true;
        }
        if (queue.len() as u64) < self.messages_max {
            return false;
        }
        let stays = self.overflow == Overflow::DropOldest && session.holder.is_some();
        let in_flight = if stays { queue.count_below(session.send_bound()) } else { 0 };
        (queue.len() - in_flight) as u64 >= self.messages_max
    }

    /// Whether a new message needs no space, because these limits drop it, or shorten a queue that is beyond them.
    pub(crate) fn makes_room(self, session: &Session, bytes: usize) -> bool {
        match self.overflow {
            Overflow::DropOldest => QueueLimits { messages_max: self.messages_max + 1, ..self }.is_full(session, 0),
            Overflow::DropNewest => self.is_full(session, bytes),
            Overflow::Refuse => false,
        }
    }
}

/// The lowest queue number that may be dropped, unless it is in the middle of a QoS 2 exchange.
pub(crate) fn droppable_from(session: &Session) -> u64 {
    if session.holder.is_some() { session.send_bound() } else { session.durable.queue.first() }
}

/// Removes the expired messages of a queue and counts them: once a second at most, since that goes through the whole queue.
pub(crate) fn remove_expired(session: &mut Session, totals: &mut QueueTotals, now_ms: u64, work: &mut usize) -> u64 {
    let (from, sent_to) = (droppable_from(session), session.durable.sent_to);
    let swept_ms = session.durable.queue.swept_ms();
    let expired = session.durable.queue.take_expired(from, sent_to, now_ms, work);
    for queued in &expired {
        totals.subtract(session.account(), queued);
    }
    let (account, queue) =
        (Account::new(&session.client_id, session.owner.as_ref(), session.class), &mut *session.durable.queue);
    let is_swept = queue.swept_ms() != swept_ms;
    let Some(backlog) = queue.backlog.if_any().filter(|_| is_swept) else { return expired.len() as u64 };
    *work += backlog.work();
    expired.len() as u64 + backlog.drop_expired(now_ms, totals, account)
}

/// Drops the oldest message of a queue from number `from` on that is not in the middle of an exchange; if that is in a run, up to `count`
/// of the run. Returns their number.
pub(crate) fn drop_oldest(session: &mut Session, totals: &mut QueueTotals, from: u64, count: u64) -> u64 {
    let (account, sent_to) =
        (Account::new(&session.client_id, session.owner.as_ref(), session.class), session.durable.sent_to);
    let queue = &mut *session.durable.queue;
    match queue.take_oldest(from, sent_to) {
        Some(oldest) => {
            totals.subtract(account, &oldest);
            1
        }
        None => queue.backlog.if_any().map_or(0, |backlog| backlog.drop_some(count, totals, account)),
    }
}

impl Shard {
    /// The policy in force.
    pub fn queue_policy(&self) -> QueuePolicy {
        self.queue_policy.clone()
    }

    /// The name of a session's class, if it has one, and the limits of its queue.
    pub fn queue_limits(&self, client_id: &str) -> (Option<String>, QueueLimits) {
        let number = self.sessions.get(client_id).map(|session| session.class).unwrap_or_default();
        (self.queue_policy.class(number).map(|class| class.name.clone()), self.queue_policy.limits(number))
    }

    /// The messages that were lost to full queues: in the whole shard, and by this session.
    pub fn dropped_messages(&self, client_id: &str) -> (u64, u64) {
        (self.dropped_queue_full, self.sessions.get(client_id).map_or(0, |session| session.durable.dropped))
    }

    /// Sets the policy. The next command waits until every session has its new class.
    pub(crate) fn set_queue_policy(&mut self, policy: QueuePolicy) {
        let is_regrouped =
            policy.classes != self.queue_policy.classes || policy.protected() != self.queue_policy.protected();
        self.space.follow(&policy);
        self.queue_policy = policy;
        self.next_relief_ms = 0;
        if is_regrouped {
            self.begin_classifying();
        }
        self.follow_protected_classes();
    }

    /// The classes whose queues are counted for their users. From cluster version 9 on, a shard outside the space rule needs that of all.
    pub(crate) fn protected_classes(&self) -> ClassSet {
        let weighs_users = self.step.version.has_lossless_space() && self.space.limits().is_none();
        if weighs_users { ClassSet::ALL } else { self.queue_policy.protected() }
    }

    /// Has the queues counted again if those classes have changed.
    pub(crate) fn follow_protected_classes(&mut self) {
        if self.queued.protected_classes() != self.protected_classes() {
            self.begin_classifying();
        }
    }

    /// Has all sessions find their classes, and their queues counted again, before the next command.
    pub(crate) fn begin_classifying(&mut self) {
        self.queued.reset_protected(self.protected_classes());
        self.step.defer(Rest::Classify(SessionPlace::default()));
    }

    /// Finds the classes of some sessions and counts their queues. The order differs between replicas; the result does not.
    pub(crate) fn classify_some(&mut self, place: SessionPlace) {
        self.step.work += SessionPlace::WORK;
        let next = self.sessions.change_some(place, SessionPlace::STEP, |session| {
            session.classify(&self.queue_policy);
            self.step.work += self.queued.count_again(session.account(), &session.durable.queue);
            self.step.work += self.queue_policy.classes.len();
        });
        if let Some(next) = next {
            self.step.defer(Rest::Classify(next));
        }
    }

    /// Bytes of unassigned and leased messages and of message queues, which share the space of the queues.
    pub(crate) fn bytes_beside_queues(&self) -> usize {
        self.unassigned.bytes() + self.leases.bytes() + self.message_queues.totals().distinct_bytes
    }

    /// Whether a limit of its own has the queue of a session refuse a message of this size, even without its expired messages.
    pub(crate) fn refuses_at_limit(&mut self, client_id: &str, bytes: usize) -> bool {
        let Some(session) = self.sessions.get_mut(client_id) else { return false };
        let policy = self.queue_policy.limits(session.class);
        if policy.overflow != Overflow::Refuse || !policy.is_full(session, bytes) {
            return false;
        }
        self.dropped_queue_expired += remove_expired(session, &mut self.queued, self.step.now_ms, &mut self.step.work);
        policy.is_full(session, bytes)
    }

    /// Adds a message to the queue of a session. If the queue is at a limit of its own, counts the message and returns the queue's policy.
    pub(crate) fn enqueue_for(
        &mut self,
        client_id: &ClientId,
        queued: Queued,
        assurance: Assurance,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Overflow> {
        self.plan_sweep([&**client_id], queued.message.expires_at_ms());
        let (room, head_bytes_max) = (self.shared_room(), self.head_bytes_max());
        let Some(session) = self.sessions.get_mut(client_id) else { return Err(self.queue_policy.overflow) };
        let (policy, bytes) = (self.queue_policy.limits(session.class), queued.size());
        // Such a queue loses only what has no publisher. Either that is refused, or the queue exceeds its limit.
        let keeps_published = self.step.version.has_lossless_space()
            && policy.overflow == Overflow::Refuse
            && !may_exceed_limits(self.step.version, policy.overflow, &queued);
        let has_room = |session: &Session, totals: &QueueTotals| {
            let is_within_reserve = || {
                may_exceed_limits(self.step.version, policy.overflow, &queued)
                    && !policy.with_reserve().is_full(session, bytes)
            };
            let is_promised = keeps_published && assurance == Assurance::Promised;
            (!policy.is_full(session, bytes) || is_within_reserve() || is_promised)
                && policy.is_within_share(session, bytes, totals, room)
        };
        let mut dropped = 0;
        let mut fits = has_room(session, &self.queued);
        if !fits {
            let from = droppable_from(session);
            self.dropped_queue_expired +=
                remove_expired(session, &mut self.queued, self.step.now_ms, &mut self.step.work);
            while policy.is_full(session, bytes) && policy.overflow == Overflow::DropOldest {
                let span = session.durable.queue.next() - session.durable.queue.first();
                // If the oldest messages stay in flight for long, dropping those behind them leaves gaps.
                let gaps = span >= policy.messages_max.saturating_add(limits::SESSION_SPAN_MAX);
                if gaps || bytes as u64 > policy.bytes_max || drop_oldest(session, &mut self.queued, from, 1) == 0 {
                    break;
                }
                dropped += 1;
            }
            fits = has_room(session, &self.queued);
        }
        if fits {
            self.queued.add(session.account(), &queued);
            match self.step.version.has_long_queues() {
                true => self.backlogs.push(session, queued, self.step.now_ms, head_bytes_max),
                false => session.durable.queue.push(queued),
            }
        } else {
            dropped += u64::from(!keeps_published);
        }
        if dropped > 0 || !fits {
            session.durable.dropped += dropped;
            self.dropped_queue_full += dropped;
            effects.push(Effect::Overflowed(client_id.clone()));
        }
        if fits { Ok(()) } else { Err(policy.overflow) }
    }
}

/// Whether a message may leave a queue: not in the middle of a QoS 2 exchange ([MQTT-4.3.3-7]).
pub(crate) fn may_drop(queued: &Queued, number: u64, sent_to: u64) -> bool {
    !queued.received && (queued.qos != QoS::ExactlyOnce || number > sent_to)
}

/// Whether a queue at a limit of its own stores a message all the same, within [its reserve](crate::space::reserve).
pub(crate) fn may_exceed_limits(version: ClusterVersion, overflow: Overflow, queued: &Queued) -> bool {
    overflow == Overflow::Refuse && may_use_reserve(version, &queued.message.encoded().view())
}
