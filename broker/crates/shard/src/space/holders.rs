//! What the space rule has from cluster version 6 on. A *holder* is the queue of a session, a message queue, all retained messages, or
//! all wills.

mod survey;

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use self::survey::{SessionSurvey, Surveyed, UserBytes};
use super::payers::PayerUsage;
use super::{Limits, NoRoom};
use crate::command::Will;
use crate::legacy::Capabilities;
use crate::limits;
use crate::message_queue::QueueId;
use crate::queue_policy::Overflow;
use crate::session::Session;
use crate::space::Space;
use crate::state_machine::Shard;

/// What the rule is applied to.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Scope {
    /// The stores of a shard's replicas.
    #[default]
    Store,
    /// The quota with this name.
    Quota(Arc<str>),
}

/// The part of a shard's usage for which [`Usage`](super::Usage) has no room.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HolderUsage {
    /// The size of the retained messages, without the next.
    pub retained_bytes: u64,
    /// The size of the presence states of offline clients, which give way to messages.
    pub offline_state_bytes: u64,
    /// The size of the wills. A quota has none.
    pub will_bytes: u64,
    /// The size of the shard's next snapshot, which the replica knows. A quota has none.
    pub snapshot_bytes: u64,
    /// The users whose sessions hold most. They are measured only while the scope is filling.
    pub users: UserBytes,
    /// From cluster version 7 on. They are sent beside the rest.
    #[serde(skip)]
    pub payers: Option<PayerUsage>,
}

/// The part of a shard's limits for which [`Limits`] has no room. With these, [`Limits::protected_bytes_max`] holds for every queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HolderLimits {
    /// From this size on, a queue that drops its oldest messages is never refused. Leaders set [`limits::UNLIMITED`].
    pub dropping_bytes_min: u64,
    /// The message queues of that size.
    pub dropping_queues: BTreeSet<QueueId>,
    /// Only in cluster version 6, while the limit is exceeded. A queue with a connected reader then gets a message if it is smaller than this, and stays within
    /// [`limits::QUEUE_SHARE_BYTES_MIN`]. Otherwise only its size before the message counts.
    pub reader_bytes_max: Option<u64>,
    /// The users whose sessions together hold too much.
    pub full_users: BTreeSet<Arc<str>>,
    /// Once the retained messages of the shard have this size, they may not grow.
    pub retained_bytes_max: u64,
    /// The same for its wills, except small ones.
    pub will_bytes_max: u64,
    /// Only in cluster version 6: the message queues that have used up their reserve for wills.
    pub exhausted_queues: BTreeSet<QueueId>,
    /// The users whose sessions together have used up theirs.
    pub exhausted_users: BTreeSet<Arc<str>>,
}

/// The holder limits of the store and of each quota, as a snapshot has them.
pub(crate) type HolderRecord = (Option<HolderLimits>, Vec<Option<HolderLimits>>);

impl HolderLimits {
    /// The limits under which no queue drops anything.
    pub fn new(full_users: BTreeSet<Arc<str>>, retained_bytes_max: u64, will_bytes_max: u64) -> HolderLimits {
        HolderLimits {
            dropping_bytes_min: limits::UNLIMITED,
            dropping_queues: BTreeSet::new(),
            reader_bytes_max: None,
            full_users,
            retained_bytes_max,
            will_bytes_max,
            exhausted_queues: BTreeSet::new(),
            exhausted_users: BTreeSet::new(),
        }
    }

    /// Whether a session whose queue has this policy gets a new message of this size.
    pub(super) fn admit(
        &self,
        limits: &Limits,
        session: &Session,
        overflow: Overflow,
        message_bytes: usize,
    ) -> Result<(), NoRoom> {
        let bytes = session.durable.queue.bytes() as u64;
        let grown_bytes = bytes + message_bytes as u64;
        let is_user_full =
            || !self.full_users.is_empty() && session.user().is_some_and(|user| self.full_users.contains(user));
        if self.is_dropping(session, overflow) || (grown_bytes <= limits.protected_bytes_max && !is_user_full()) {
            return Ok(());
        }
        let is_largest = limits.share_bytes.is_some_and(|largest_bytes| bytes >= largest_bytes);
        Err(if overflow == Overflow::DropNewest && is_largest { NoRoom::Overflow(overflow) } else { NoRoom::Refused })
    }

    /// Whether a partition of a queue with this policy may grow from one size to the other. Only the plans know the whole queue, and a
    /// burst would outrun them.
    pub(crate) fn admits_partition(
        &self,
        limits: &Limits,
        (queue, overflow): (QueueId, Overflow),
        (bytes, grown_bytes): (u64, u64),
    ) -> bool {
        grown_bytes <= limits.protected_bytes_max
            || (overflow == Overflow::DropOldest
                && (bytes >= self.dropping_bytes_min || self.dropping_queues.contains(&queue)))
    }

    /// Whether a session makes room for its new messages itself.
    pub(crate) fn is_dropping(&self, session: &Session, overflow: Overflow) -> bool {
        overflow == Overflow::DropOldest && session.durable.queue.bytes() as u64 >= self.dropping_bytes_min
    }
}

impl Space {
    pub(crate) fn set_holder_limits(&mut self, scope: Scope, limits: HolderLimits) {
        match scope {
            Scope::Store => self.holder_limits = Some(limits),
            Scope::Quota(name) => self.quotas.set_holder_limits(&name, limits),
        }
    }

    pub(crate) fn holder_limits(&self, quota: Option<usize>) -> Option<&HolderLimits> {
        quota.map_or(self.holder_limits.as_ref(), |number| self.quotas.holder_limits(number))
    }

    /// Whether the store has room for the will of a connecting client, in place of the one that its session has.
    pub(crate) fn has_room_for_will(&self, new: &Will, old: Option<&Will>, will_bytes: u64) -> bool {
        new.message.size() <= old.map_or(0, |old| old.message.size()).max(limits::SMALL_WILL_BYTES_MAX)
            || self.has_room_beside_messages(will_bytes)
    }

    /// Whether wills that have this size may grow. Stored users cannot shrink either, and grow only then.
    pub(crate) fn has_room_beside_messages(&self, will_bytes: u64) -> bool {
        let limits = self.holder_limits.as_ref().filter(|_| self.applies);
        limits.is_none_or(|limits| will_bytes < limits.will_bytes_max)
    }

    pub(crate) fn holder_record(&self) -> HolderRecord {
        (self.holder_limits.clone(), self.quotas.holder_record())
    }

    pub(crate) fn restore_holder_limits(&mut self, (of_store, of_quotas): HolderRecord) {
        self.holder_limits = of_store;
        self.quotas.restore_holder_limits(of_quotas);
    }
}

/// The holder limits that were set last: for the quota with this index, or else for the store.
pub fn holder_limits(shard: &Shard, quota: Option<usize>) -> Option<&HolderLimits> {
    shard.space.holder_limits(quota)
}

/// The usage of the quota with this index, or else of the whole shard, with the results of a survey.
pub fn holder_usage(shard: &Shard, quota: Option<usize>, Surveyed { users, overdue_bytes }: Surveyed) -> HolderUsage {
    let surveyed = HolderUsage {
        users,
        payers: shard.step.version.has_forgotten_sessions().then(|| PayerUsage::with_overdue(overdue_bytes)),
        ..HolderUsage::default()
    };
    match quota {
        Some(number) => HolderUsage { retained_bytes: shard.retained.quotas.bytes(number), ..surveyed },
        None => HolderUsage {
            retained_bytes: shard.retained.lasting_bytes() as u64,
            offline_state_bytes: shard.retained.offline_state_bytes() as u64,
            will_bytes: shard.will_bytes(),
            ..surveyed
        },
    }
}

/// Whether a quota is full enough for its users to be worth a survey.
pub fn is_quota_filling(shard: &Shard) -> bool {
    shard.step.version.has_holder_rule() && shard.space.quotas.is_any_filling()
}
