//! A shard's part in the space rule of `docs/internals/space.md`: it reports its usage, and obeys limits and orders.
//!
//! Deliberately absent: the rule itself, which needs all shards of a store.

pub(crate) mod orders;
pub mod quota;
mod usage;

use std::collections::BTreeMap;

use mqtt_model::identity::ClientId;
use serde::{Deserialize, Serialize};

pub use self::orders::SpaceCommand;
use self::quota::QuotaState;
pub use self::usage::{Histogram, LargeQueue, Outlook, PartitionUsage, QueueName, SessionSizes, Usage};
use crate::command::Effect;
use crate::limits;
use crate::message_queue::QueueId;
use crate::queue_policy::{Overflow, QueuePolicy};
use crate::session::Session;
use crate::state_machine::Shard;

/// What the stores of a shard's replicas allow its queues.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// The limit of the smallest store.
    pub store_bytes: u64,
    /// A store is full enough for expired messages to be worth a search.
    pub is_filling: bool,
    /// The equal share, while a store is nearly full. A smaller queue loses nothing.
    pub share_bytes: Option<u64>,
    /// A session whose queue cannot shrink gets no more at this size.
    pub protected_bytes_max: u64,
    /// The same for the other sessions, while no queue above its share can make room.
    pub droppable_bytes_max: Option<u64>,
    /// The message queues that get no more, and what becomes of their new messages.
    pub full_queues: BTreeMap<QueueId, Overflow>,
}

/// The state of the rule in a shard.
#[derive(Default)]
pub(crate) struct Space {
    limits: Option<Limits>,
    /// `queues.per_shard.queue_bytes_max` is not set.
    applies: bool,
    /// See [`Usage::publishes`]. It is in no snapshot.
    pub publishes: u64,
    pub quotas: QuotaState,
}

/// Why a session does not get a message.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum NoRoom {
    /// Its queue meets this policy.
    Overflow(Overflow),
    /// Others have filled the store or the quota. The publisher must be refused, whoever else gets the message.
    BelowShare,
}

impl Limits {
    /// The size up to which a queue with this policy is sure to keep all messages for now.
    pub(crate) fn safe_bytes(&self, overflow: Overflow) -> u64 {
        // Beside thousands of small queues, the equal share is far below the queues that shrink.
        let of_share = self.share_bytes.map(|share| share.max(self.store_bytes / 64));
        of_share.map_or(limits::UNLIMITED, |bytes| bytes.min(self.bytes_max(overflow)))
    }

    /// Whether a session whose queue has this policy gets a new message.
    fn admit(&self, session: &Session, overflow: Overflow) -> Result<(), NoRoom> {
        let bytes = session.durable.queue.bytes();
        let keeps_up = session.holder.is_some() && bytes < limits::QUEUE_SHARE_BYTES_MIN;
        if keeps_up || (bytes as u64) < self.bytes_max(overflow) {
            return Ok(());
        }
        let is_below_share = overflow == Overflow::DropOldest || Some(bytes as u64) < self.share_bytes;
        Err(if is_below_share { NoRoom::BelowShare } else { NoRoom::Overflow(overflow) })
    }

    fn bytes_max(&self, overflow: Overflow) -> u64 {
        match overflow {
            Overflow::DropOldest => self.droppable_bytes_max.unwrap_or(limits::UNLIMITED),
            Overflow::DropNewest | Overflow::Refuse => self.protected_bytes_max,
        }
    }
}

impl Space {
    pub(crate) fn restored(limits: Option<Limits>) -> Space {
        Space { limits, ..Space::default() }
    }

    pub(crate) fn follow(&mut self, policy: &QueuePolicy) {
        self.applies = policy.per_shard.queue_bytes_max == limits::UNLIMITED;
    }

    /// `None` where the rule does not apply.
    pub(crate) fn limits(&self) -> Option<&Limits> {
        self.limits.as_ref().filter(|_| self.applies)
    }

    /// What becomes of the new messages of a message queue, if the store has no room for them.
    pub(crate) fn overflow_of(&self, queue: QueueId) -> Option<Overflow> {
        self.limits()?.full_queues.get(&queue).copied()
    }

    /// The size at which a queue that cannot shrink gets no more.
    pub(crate) fn protected_bytes_max(&self) -> Option<u64> {
        Some(self.limits()?.protected_bytes_max)
    }
}

impl Shard {
    /// The limits that were set last.
    #[doc(hidden)]
    pub fn space_limits(&self) -> Option<&Limits> {
        self.space.limits.as_ref()
    }

    /// Whether [`NoRoom::BelowShare`] is possible.
    pub(crate) fn may_refuse_below_share(&self) -> bool {
        !self.space.quotas.is_empty() || self.may_store_refuse_below_share()
    }

    /// The same without the quotas.
    pub(crate) fn may_store_refuse_below_share(&self) -> bool {
        self.space.limits().is_some_and(|limits| {
            limits.droppable_bytes_max.is_some()
                || (self.queued.has_protected() && Some(limits.protected_bytes_max) < limits.share_bytes)
        })
    }

    /// Checks that its quota and the store have room for a new message in the queue of a session, and counts the message if not.
    pub(crate) fn check_space(&mut self, client_id: &str, effects: &mut Vec<Effect>) -> Result<(), NoRoom> {
        self.check_quota(client_id, effects)?;
        self.check_store(client_id, effects)
    }

    /// The same without the quotas.
    pub(crate) fn check_store(&mut self, client_id: &str, effects: &mut Vec<Effect>) -> Result<(), NoRoom> {
        let is_limiting = |limits: &&Limits| limits.droppable_bytes_max.is_some() || self.queued.has_protected();
        let Some(of_store) = self.space.limits().filter(is_limiting) else { return Ok(()) };
        let Some(session) = self.sessions.get(client_id) else { return Ok(()) };
        let admitted = of_store.admit(session, self.queue_policy.limits(session.class).overflow);
        admitted.or_else(|no_room| self.turn_away(client_id, no_room, effects))
    }

    /// Counts a message that a session does not get, and returns the reason.
    fn turn_away(&mut self, client_id: &str, no_room: NoRoom, effects: &mut Vec<Effect>) -> Result<(), NoRoom> {
        if let Some(session) = self.sessions.get_mut(client_id) {
            self.dropped_queue_full += 1;
            effects.push(Effect::Overflowed(ClientId::clone(&session.client_id)));
            if no_room != NoRoom::BelowShare {
                session.durable.dropped += 1;
            }
        }
        Err(no_room)
    }
}
