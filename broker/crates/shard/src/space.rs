//! A shard's part in the space rule of `docs/internals/space.md`: it reports its usage, and obeys limits and orders.
//!
//! Deliberately absent: the rule itself, which needs all shards of a store.

mod admission;
pub mod holders;
pub(crate) mod orders;
pub(crate) mod partitions;
pub mod payers;
pub mod quota;
pub mod reserve;
mod usage;

use std::collections::BTreeMap;

use mqtt_model::cluster_version::ClusterVersion;
use serde::{Deserialize, Serialize};

pub(crate) use self::admission::{Admitted, Assurance, Decision};
use self::holders::HolderLimits;
pub use self::orders::SpaceCommand;
use self::quota::QuotaState;
use self::reserve::ReserveState;
pub use self::usage::{Histogram, LargeQueue, Outlook, PartitionUsage, QueueName, SessionSizes, Usage};
use crate::command::Refusal;
use crate::legacy::Capabilities;
use crate::legacy::forgotten::Absences;
use crate::limits;
use crate::message_queue::QueueId;
use crate::queue::SessionQueues;
use crate::queue_policy::{Overflow, QueuePolicy};
use crate::refusal_cause::{FullHolder, Limit};
use crate::session::Session;

/// What the stores of a shard's replicas allow its queues.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// The limit of the smallest store.
    pub store_bytes: u64,
    /// A store is full enough for expired messages to be worth a search.
    pub is_filling: bool,
    /// Set while space is short. Before cluster version 9, a queue of this size may drop its newest messages, so it is [`limits::UNLIMITED`].
    pub share_bytes: Option<u64>,
    /// A queue gets no more at this size.
    pub protected_bytes_max: u64,
    /// The same while space is short. Only then are the sessions checked for each message.
    pub droppable_bytes_max: Option<u64>,
    /// The message queues that get no more, and what becomes of their new messages.
    pub full_queues: BTreeMap<QueueId, Overflow>,
}

/// The state of the rule in a shard.
#[derive(Default)]
pub(crate) struct Space {
    limits: Option<Limits>,
    /// From cluster version 6 on.
    holder_limits: Option<HolderLimits>,
    /// `queues.per_shard.queue_bytes_max` is not set.
    applies: bool,
    /// The disk budget that a leader has set last.
    pub budget_bytes: Option<u64>,
    /// See [`Usage::publishes`]. It is in no snapshot.
    pub publishes: u64,
    /// The time of the last tick. It only paces the leader, and is in no snapshot either.
    pub ticked_ms: u64,
    pub quotas: QuotaState,
    /// From cluster version 7 on, as is the next.
    pub reserves: ReserveState,
    pub absences: Absences,
}

/// Why a session does not get a message.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum NoRoom {
    /// Its queue meets this policy.
    Overflow(Overflow),
    /// The store or the quota is short of space, and the queue may not grow.
    Refused,
}

/// The same, and the number of the quota if that is the cause.
pub(crate) type Shortage = (NoRoom, Option<usize>);

/// `bytes` times `part` divided by `whole`.
pub fn scaled(bytes: u64, part: u64, whole: u64) -> u64 {
    (u128::from(bytes) * u128::from(part) / u128::from(whole.max(1))) as u64
}

impl Limits {
    /// The size up to which a queue with this policy is sure to keep all messages for now.
    pub(crate) fn safe_bytes(&self, overflow: Overflow) -> u64 {
        // Beside thousands of small queues, the equal share is far below the queues that shrink.
        let of_share = self.share_bytes.map(|share| share.max(self.store_bytes / 64));
        of_share.map_or(limits::UNLIMITED, |bytes| bytes.min(self.bytes_max(overflow)))
    }

    /// Whether a session whose queue has this policy gets a new message of this size.
    fn admit(
        &self,
        holders: Option<&HolderLimits>,
        session: &Session,
        overflow: Overflow,
        bytes: usize,
    ) -> Result<(), NoRoom> {
        match holders {
            Some(holders) => holders.admit(self, session, overflow, bytes),
            None => self.admit_by_equal_share(session, overflow),
        }
    }

    pub(crate) fn bytes_max(&self, overflow: Overflow) -> u64 {
        match overflow {
            Overflow::DropOldest => self.droppable_bytes_max.unwrap_or(limits::UNLIMITED),
            Overflow::DropNewest | Overflow::Refuse => self.protected_bytes_max,
        }
    }
}

impl Space {
    pub(crate) fn restore_limits(&mut self, limits: Option<Limits>) {
        self.limits = limits;
    }

    pub(crate) fn follow(&mut self, policy: &QueuePolicy) {
        self.applies = policy.per_shard.queue_bytes_max == limits::UNLIMITED;
    }

    /// `None` where the rule does not apply.
    pub(crate) fn limits(&self) -> Option<&Limits> {
        self.limits.as_ref().filter(|_| self.applies)
    }

    /// Whether the store or a quota is full enough for expired messages to be worth a search.
    pub(crate) fn is_any_filling(&self) -> bool {
        self.limits().is_some_and(|limits| limits.is_filling) || self.quotas.is_any_filling()
    }

    /// What becomes of the new messages of a message queue, if the store has no room for them.
    pub(crate) fn overflow_of(&self, queue: QueueId) -> Option<Overflow> {
        self.limits()?.full_queues.get(&queue).copied()
    }

    /// The size at which a queue that cannot shrink gets no more.
    pub(crate) fn protected_bytes_max(&self) -> Option<u64> {
        Some(self.limits()?.protected_bytes_max)
    }

    /// Whether [`NoRoom::Refused`] is possible.
    pub(crate) fn may_refuse(&self, queues: &SessionQueues) -> bool {
        !self.quotas.is_empty() || self.may_store_refuse(queues)
    }

    /// The same without the quotas.
    pub(crate) fn may_store_refuse(&self, queues: &SessionQueues) -> bool {
        self.limits().is_some_and(|limits| {
            let stops_protected = match self.holder_limits {
                Some(_) => limits.share_bytes.is_some(),
                None => Some(limits.protected_bytes_max) < limits.share_bytes,
            };
            limits.droppable_bytes_max.is_some() || (queues.totals().has_protected() && stops_protected)
        })
    }
}

impl Limit {
    /// The refusal of a message for which a holder has no room.
    pub(crate) fn refusal(self, holder: &str, version: ClusterVersion) -> Refusal {
        if version.has_lossless_space() { Refusal::Full(FullHolder::new(holder, self)) } else { Refusal::Quota }
    }
}
