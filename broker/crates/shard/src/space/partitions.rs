//! Whether a partition of a message queue gets a new message while its shard, its store or its quota is short of space.

use super::reserve::Claim;
use crate::legacy::Capabilities;
use crate::limits;
use crate::message_queue::PartitionId;
use crate::queue::stored::Stored;
use crate::queue_policy::Overflow;
use crate::space::Assurance;
use crate::state_machine::Shard;

/// What there is for a new message of a partition, whatever the limits of its own say.
pub(crate) struct Allowance {
    /// The bytes that are left in the shard.
    pub free_bytes: usize,
    /// What becomes of the message, if the store or the quota has no room for it.
    pub shortage: Option<Overflow>,
    /// The number of the quota, if that is the cause.
    pub quota: Option<usize>,
    /// It is stored also if the shard has no room.
    pub is_reserved: bool,
    /// Only in cluster version 7: the partition drops for it, since others receive it.
    pub drops_for_others: bool,
}

impl Shard {
    /// Without an `assurance` for its publisher, the message comes from another queue.
    pub(crate) fn allowance(&self, id: PartitionId, message: &Stored, assurance: Option<Assurance>) -> Allowance {
        let (is_moved, bytes, version) = (assurance.is_none(), message.kept().len(), self.step.version);
        let claim = || if is_moved { Claim::None } else { message.read(|message| Claim::of(version, message)) };
        let (shortage, quota) = self.shortage_of_partition(id, bytes, claim).unzip();
        // Such a message has no publisher that could wait for the room of the shard.
        let is_reserved = is_moved || (self.is_tight(bytes) && self.partition_has_reserve(id, bytes, claim()));
        let drops_for_others = shortage == Some(Overflow::Refuse)
            && assurance == Some(Assurance::OthersReceive)
            && self
                .message_queues
                .declaration_of(id)
                .is_some_and(|declared| self.space.drops_for_others(declared.overflow, self.step.version));
        Allowance {
            free_bytes: self.unprotected_bytes(),
            shortage,
            quota: quota.flatten(),
            is_reserved,
            drops_for_others,
        }
    }

    /// The bytes that are left to queues that may not drop; `None` if the store or its quota has stopped this partition.
    pub(crate) fn free_bytes_for(&self, id: PartitionId) -> Option<usize> {
        let overflow = self.space.overflow_of(id.queue);
        let is_full = overflow.is_some() || self.quota_overflow(id, limits::QUEUE_SHARE_BYTES_MIN).is_some();
        (!is_full).then(|| self.unprotected_bytes())
    }

    /// If its quota or the store has no room for a new message in a partition: what becomes of the message, and the number of the quota.
    pub(crate) fn shortage_of_partition(
        &self,
        id: PartitionId,
        bytes: usize,
        claim: impl FnOnce() -> Claim,
    ) -> Option<(Overflow, Option<usize>)> {
        let (quota, of_quota) = self.quota_overflow(id, bytes).unzip();
        let overflow = of_quota.or_else(|| self.store_overflow(id, bytes))?;
        if self.step.version.has_lossless_space() && self.message_queues.limits_make_room(id, bytes) {
            return None;
        }
        // The limits that a leader of release 0.7 has left behind may still ask for a drop.
        let overflow = if self.step.version.has_lossless_space() { Overflow::Refuse } else { overflow };
        (overflow != Overflow::Refuse || !self.partition_has_reserve(id, bytes, claim())).then_some((overflow, quota))
    }

    fn store_overflow(&self, id: PartitionId, bytes: usize) -> Option<Overflow> {
        let outgrows_limit = || {
            let (limits, queues) = (self.space.limits()?, &self.message_queues);
            // That is an upper bound, and the history takes longer to measure.
            let holders = self
                .space
                .holder_limits(None)
                .filter(|_| queues.bytes_of(id) + bytes as u64 > limits.protected_bytes_max)?;
            let unread_bytes = queues.usage_of(id).map_or(0, |usage| usage.unread_bytes);
            let queue = (id.queue, queues.declaration_of(id)?.overflow);
            let sizes = (unread_bytes, unread_bytes + bytes as u64);
            let is_admitted =
                holders.admits_partition(limits, queue, sizes) || self.partition_may_borrow(None, id, bytes);
            (!is_admitted).then_some(Overflow::Refuse)
        };
        self.space.overflow_of(id.queue).or_else(outgrows_limit)
    }
}
