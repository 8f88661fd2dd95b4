//! What happens to messages for a full queue or a full shard, under the settings of `queue_policy`.

use std::collections::BTreeMap;

use super::command::{Effect, Owner};
use super::queue::{QueueTotals, Queued};
use super::queue_policy::{Overflow, QueueLimits, QueuePolicy};
use super::session::{Session, SessionPlace};
use super::state_machine::Shard;
use super::subscriptions::Rest;
use crate::identity::ClientId;
use crate::limits;
use crate::message::QoS;

impl QueueLimits {
    /// The room in a shard that holds `others` bytes beside its queues. Queues that drop their oldest messages keep a shard nearly
    /// full. They give way to a protected queue, so their bytes count as free for it, unless making room has failed.
    fn free(&self, totals: &QueueTotals, others: usize, shard_max: usize) -> usize {
        let stored = totals.distinct_bytes + others;
        let displaces =
            self.overflow != Overflow::DropOldest && stored.saturating_sub(shard_max) < relief_bytes(shard_max);
        shard_max.saturating_sub(if displaces { stored - totals.droppable_bytes() } else { stored })
    }

    /// How large a queue may become in a shard with so much room. What may not be dropped again is not let in by one who would
    /// leave too little to others.
    fn share(&self, free: usize) -> usize {
        match self.overflow {
            Overflow::DropOldest if free > 0 => usize::MAX,
            _ if free < limits::QUEUE_SHARE_BYTES_MIN => 0,
            _ => (free / 2).max(limits::QUEUE_SHARE_BYTES_MIN),
        }
    }

    fn is_full(&self, session: &Session, bytes: usize) -> bool {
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
}

/// The lowest queue number that may be dropped, unless it is in the middle of a QoS 2 exchange.
fn droppable_from(session: &Session) -> u64 {
    if session.holder.is_some() { session.send_bound() } else { session.durable.queue.first() }
}

/// Removes the expired messages of a queue and counts them: once a second at most, since that goes through the whole queue.
pub(super) fn remove_expired(session: &mut Session, totals: &mut QueueTotals, now_ms: u64, work: &mut usize) -> u64 {
    let (from, sent_to) = (droppable_from(session), session.durable.sent_to);
    let expired = session.durable.queue.take_expired(from, sent_to, now_ms, work);
    for queued in &expired {
        totals.subtract(session.account(), queued);
    }
    expired.len() as u64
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

    /// Sets the policy. The next command waits until every session has its new class.
    pub(super) fn set_queue_policy(&mut self, policy: QueuePolicy) {
        if policy.classes != self.queue_policy.classes || policy.protected() != self.queue_policy.protected() {
            self.queued.reset_protected(policy.protected());
            self.rest.push_back(Rest::Classify(SessionPlace::default()));
        }
        self.queue_policy = policy;
        self.next_relief_ms = 0;
    }

    /// Finds the classes of some sessions and counts their queues. The order differs between replicas; the result does not.
    pub(super) fn classify_some(&mut self, place: SessionPlace) {
        self.work += SessionPlace::WORK;
        let next = self.sessions.change_some(place, SessionPlace::STEP, |session| {
            session.classify(&self.queue_policy);
            self.queued.add_protected(session.account(), session.durable.queue.amount());
            self.work += self.queue_policy.classes.len();
        });
        if let Some(next) = next {
            self.rest.push_front(Rest::Classify(next));
        }
    }

    /// Adds a message to the queue of a session. If the queue has no room, counts the message and returns the queue's policy.
    pub(super) fn enqueue_for(
        &mut self,
        client_id: &ClientId,
        queued: Queued,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Overflow> {
        self.plan_sweep(queued.message.expires_at_ms());
        let (others, shard_max) =
            (self.unassigned.bytes() + self.leases.bytes(), self.queue_policy.per_shard.queue_bytes());
        let Some(session) = self.sessions.get_mut(client_id) else { return Err(self.queue_policy.overflow) };
        let (policy, bytes) = (self.queue_policy.limits(session.class), queued.size());
        let has_room = |session: &Session, totals: &QueueTotals| {
            let free = policy.free(totals, others, shard_max);
            !policy.is_full(session, bytes)
                && policy.share(free) >= session.durable.queue.bytes() + bytes
                && totals.admits(session.account(), bytes, free, shard_max)
        };
        let mut dropped = 0;
        let mut fits = has_room(session, &self.queued);
        if !fits {
            let (from, sent_to) = (droppable_from(session), session.durable.sent_to);
            self.dropped_queue_expired += remove_expired(session, &mut self.queued, self.now_ms, &mut self.work);
            while policy.is_full(session, bytes) && policy.overflow == Overflow::DropOldest {
                let span = session.durable.queue.next() - session.durable.queue.first();
                // If the oldest messages stay in flight for long, dropping those behind them leaves gaps.
                let gaps = span >= policy.messages_max.saturating_add(limits::SESSION_SPAN_MAX);
                if gaps || bytes as u64 > policy.bytes_max {
                    break;
                }
                let Some(oldest) = session.durable.queue.take_oldest(from, sent_to) else { break };
                self.queued.subtract(session.account(), &oldest);
                dropped += 1;
            }
            fits = has_room(session, &self.queued);
        }
        if fits {
            self.queued.add(session.account(), &queued);
            session.durable.queue.push(queued);
        } else {
            dropped += 1;
        }
        if dropped > 0 {
            session.durable.dropped += dropped;
            self.dropped_queue_full += dropped;
            effects.push(Effect::Overflowed(client_id.clone()));
        }
        if fits { Ok(()) } else { Err(policy.overflow) }
    }

    /// Makes room in a full shard. It frees much at a time, since it has to check all sessions, and pauses if there is little to drop.
    pub(super) fn relieve(&mut self, effects: &mut Vec<Effect>) {
        let shard_max = self.queue_policy.per_shard.queue_bytes();
        while self.queued.has_droppable() && self.now_ms >= self.next_relief_ms && !self.is_relieved() {
            let before = self.queued.bytes;
            self.shrink_largest(effects);
            if !self.is_relieved() && before - self.queued.bytes <= relief_bytes(shard_max) / 2 {
                self.next_relief_ms = self.now_ms.saturating_add(limits::RELIEF_PAUSE_MS);
                return;
            }
            // After the limit was lowered, one round may not be enough.
            if self.stored_bytes() < shard_max {
                return;
            }
        }
    }

    /// The size of the shard's queues at which enough room was made.
    fn relieved_bytes(&self) -> usize {
        let shard_max = self.queue_policy.per_shard.queue_bytes();
        shard_max - relief_bytes(shard_max)
    }

    fn is_relieved(&self) -> bool {
        self.stored_bytes() <= self.relieved_bytes()
    }

    /// Drops the oldest messages of the largest queues of the users with most bytes: many sessions are not many shares. Protected queues
    /// stay as they are.
    fn shrink_largest(&mut self, effects: &mut Vec<Effect>) {
        self.work += self.sessions.len();
        let protected = self.queue_policy.protected();
        let may_shrink = |session: &&Session| session.durable.queue.bytes() > 0 && !protected.contains(session.class);
        let mut by_user: BTreeMap<Option<&Owner>, Queues> = BTreeMap::new();
        for session in self.sessions.values().filter(may_shrink) {
            let queue = (session.durable.queue.bytes(), session.client_id.clone());
            by_user.entry(session.owner.as_ref()).or_default().push(queue);
        }
        let mut users: Vec<(usize, Queues)> = by_user
            .into_values()
            .map(|mut queues| {
                queues.sort_unstable_by(|left, right| right.cmp(left));
                (queues.iter().map(|(bytes, _)| bytes).sum(), queues)
            })
            .collect();
        users.sort_unstable_by(|left, right| right.cmp(left));
        let next: Vec<usize> = users.iter().skip(1).map(|(bytes, _)| *bytes).chain([0]).collect();
        for ((bytes, queues), next) in users.into_iter().zip(next) {
            // Shrink to what the next user has, or by half.
            if self.relieve_user(&queues, bytes, next.min(bytes / 2), effects) {
                return;
            }
        }
    }

    /// Shrinks the largest queues of one user until so many bytes are left. True if there is enough room in the shard.
    fn relieve_user(
        &mut self,
        queues: &[(usize, ClientId)],
        mut left: usize,
        enough: usize,
        effects: &mut Vec<Effect>,
    ) -> bool {
        self.work += queues.len();
        for (number, (bytes, client_id)) in queues.iter().enumerate() {
            if left <= enough {
                break;
            }
            // Shrink to the size of the next largest queue, or by half.
            let keep = queues.get(number + 1).map_or(0, |(next, _)| *next).min(bytes / 2);
            // What may be in flight goes last, but before what others have: who acknowledges nothing holds up nobody.
            for in_flight in [false, true] {
                self.shrink(client_id, keep, in_flight, effects);
                if self.is_relieved() {
                    return true;
                }
            }
            left = left.saturating_sub(bytes - keep);
        }
        false
    }

    /// Drops the oldest messages of a session until so many bytes are left, or there is enough room in the shard.
    fn shrink(&mut self, client_id: &ClientId, keep: usize, in_flight: bool, effects: &mut Vec<Effect>) {
        let (others, enough) = (self.unassigned.bytes() + self.leases.bytes(), self.relieved_bytes());
        let Some(session) = self.sessions.get_mut(client_id) else { return };
        let from = if in_flight { session.durable.queue.first() } else { droppable_from(session) };
        let (sent_to, mut dropped) = (session.durable.sent_to, 0);
        while session.durable.queue.bytes() > keep && self.queued.distinct_bytes + others > enough {
            let Some(oldest) = session.durable.queue.take_oldest(from, sent_to) else { break };
            self.queued.subtract(session.account(), &oldest);
            dropped += 1;
        }
        if dropped > 0 {
            session.durable.dropped += dropped;
            self.dropped_queue_full += dropped;
            self.work += dropped as usize;
            effects.push(Effect::Overflowed(client_id.clone()));
        }
    }
}

/// Queues of one user: their bytes, and whose they are.
type Queues = Vec<(usize, ClientId)>;

/// The room that is made at a time in a shard with this limit.
fn relief_bytes(shard_max: usize) -> usize {
    (shard_max / 16).min(limits::RELIEF_BYTES_MAX)
}

/// Whether a message may leave a queue: not in the middle of a QoS 2 exchange ([MQTT-4.3.3-7]).
pub(super) fn may_drop(queued: &Queued, number: u64, sent_to: u64) -> bool {
    !queued.received && (queued.qos != QoS::ExactlyOnce || number > sent_to)
}
