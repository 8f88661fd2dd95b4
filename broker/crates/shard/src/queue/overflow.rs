//! The handling of messages for a full queue, under the settings of `queue_policy`.

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::message::QoS;

use crate::command::Effect;
use crate::legacy::Capabilities;
use crate::limits;
use crate::queue::budget::Room;
use crate::queue::refill::Placement;
use crate::queue::stored::Stored;
use crate::queue::{Cause, Editor, QueueTotals, Queued};
use crate::queue_policy::{Overflow, QueueLimits};
use crate::session::Session;
use crate::space::Assurance;
use crate::space::reserve::may_use_reserve;

impl QueueLimits {
    /// The limits for a will or a presence event.
    fn with_reserve(self) -> QueueLimits {
        let messages_max = self.messages_max.saturating_add(limits::QUEUE_RESERVE_ITEMS);
        QueueLimits { messages_max, bytes_max: self.bytes_max.saturating_add(limits::QUEUE_RESERVE_BYTES), ..self }
    }

    /// Whether a queue has no room for a readable message of this size. Those that are set aside must not hold that up.
    pub(crate) fn is_full(&self, session: &Session, bytes: usize) -> bool {
        self.is_full_for(session, bytes, false)
    }

    fn is_full_for(&self, session: &Session, bytes: usize, is_withheld: bool) -> bool {
        let queue = &session.durable.queue;
        let counted = if is_withheld { queue.amount() } else { queue.in_line() };
        if (counted.bytes + bytes) as u64 > self.bytes_max {
            return true;
        }
        if (counted.items as u64) < self.messages_max {
            return false;
        }
        let stays = self.overflow == Overflow::DropOldest && session.holder.is_some();
        let in_flight = if stays { queue.count_below(session.send_bound()) } else { 0 };
        (counted.items - in_flight) as u64 >= self.messages_max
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

impl Editor<'_> {
    /// Whether a limit of its own has the queue refuse a message of this size, even without its expired messages.
    pub(crate) fn refuses_at_limit(&mut self, bytes: usize, is_withheld: bool) -> bool {
        let policy = self.queues.policy.limits(self.session.class);
        if policy.overflow != Overflow::Refuse || !policy.is_full_for(self.session, bytes, is_withheld) {
            return false;
        }
        self.expire();
        policy.is_full_for(self.session, bytes, is_withheld)
    }

    /// Adds a message. If the queue is at a limit of its own, counts the message and returns the queue's policy.
    #[inline]
    pub(crate) fn offer(
        &mut self,
        (queued, is_withheld): (Queued, bool),
        assurance: Assurance,
        (room, head_bytes_max): (Option<Room>, usize),
    ) -> Result<(), Overflow> {
        let (policy, bytes, version) =
            (self.queues.policy.limits(self.session.class), queued.size(), self.step.version);
        // Such a queue loses only what has no publisher. Either that is refused, or the queue exceeds its limit.
        let keeps_published = version.has_lossless_space()
            && policy.overflow == Overflow::Refuse
            && !may_exceed_limits(version, policy.overflow, &queued);
        let has_room = |session: &Session, totals: &QueueTotals| {
            let is_within_reserve = || {
                may_exceed_limits(version, policy.overflow, &queued)
                    && !policy.with_reserve().is_full_for(session, bytes, is_withheld)
            };
            let is_promised = keeps_published && assurance == Assurance::Promised;
            (!policy.is_full_for(session, bytes, is_withheld) || is_within_reserve() || is_promised)
                && policy.is_within_share(session, bytes, totals, room)
        };
        if !has_room(self.session, &self.queues.totals)
            && queued.ticket().is_none_or(|ticket| !self.fits_by_replacing(ticket, bytes))
        {
            let has_dropped = self.make_room(policy, bytes, is_withheld);
            let fits = has_room(self.session, &self.queues.totals);
            if has_dropped || !fits {
                self.step.effects.push(Effect::Overflowed(self.session.client_id.clone()));
            }
            if !fits {
                self.end(Cause::OwnLimit, u64::from(!keeps_published));
                return Err(policy.overflow);
            }
        }
        if let Some(ticket) = queued.ticket() {
            self.accept_command(ticket, bytes, assurance)?;
        }
        match is_withheld {
            true => self.push_withheld(queued, head_bytes_max),
            false => self.push(queued, self.step.now_ms, head_bytes_max),
        }
        Ok(())
    }

    /// Adds the copy of a retained message that all sessions of the shard share, and returns it. `None` before cluster version 5, or if
    /// the queue is at a limit of its own.
    pub(crate) fn offer_copy(
        &mut self,
        queued: &Queued,
        placement: Placement,
        (room, head_bytes_max): (Option<Room>, usize),
    ) -> Option<Stored> {
        let (policy, amount) = (self.queues.policy.limits(self.session.class), self.queue().in_line());
        if !self.step.version.has_shared_copies()
            || amount.items as u64 >= policy.messages_max
            || (amount.bytes + queued.size()) as u64 > policy.bytes_max
            || !policy.is_within_share(self.session, queued.size(), &self.queues.totals, room)
        {
            return None;
        }
        let copy = self.queues.totals.intern(queued.message.clone());
        self.place(Queued { message: copy.clone(), ..queued.clone() }, placement, head_bytes_max);
        Some(copy)
    }

    /// Removes the expired messages, and the oldest if the policy says so, for a new one of this size. True if it has dropped any.
    fn make_room(&mut self, policy: QueueLimits, bytes: usize, is_withheld: bool) -> bool {
        let (from, mut has_dropped) = (droppable_from(self.session), false);
        self.expire();
        while policy.is_full_for(self.session, bytes, is_withheld) && policy.overflow == Overflow::DropOldest {
            let span = self.queue().next() - self.queue().first();
            // If the oldest messages stay in flight for long, dropping those behind them leaves gaps.
            let gaps = span >= policy.messages_max.saturating_add(limits::SESSION_SPAN_MAX);
            let mut drop = || {
                if is_withheld {
                    self.drop_oldest_aside()
                } else {
                    !gaps && self.drop_oldest(from, 1, Cause::OwnLimit) > 0
                }
            };
            if bytes as u64 > policy.bytes_max || !drop() {
                break;
            }
            has_dropped = true;
        }
        has_dropped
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
