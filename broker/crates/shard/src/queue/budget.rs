//! The room for the queues of a shard: `queues.per_shard.queue_bytes_max` if that is set. Otherwise the [space rule](crate::space)
//! applies, and only its memory limits a shard. Until a store has set limits, the shard has a budget of its own.

use crate::limits;
use crate::state_machine::Shard;

/// A queue that may not drop gets up to so many times what is left of the budget.
const PROTECTED_TO_FREE: usize = 7;

/// Heads and windows may take one part in so many of the disk budget.
const HEADS_PARTS: u64 = 32;
/// The same in a store that is filling, under the space rule. All shards share that budget.
const FILLING_HEADS_PARTS: u64 = 256;

/// The room of a shard at one moment.
#[derive(Clone, Copy)]
pub(crate) struct Room {
    /// Bytes of unassigned and leased messages and of message queues, which share the space of the session queues.
    pub others: usize,
    /// The limit of all together.
    pub bytes_max: usize,
    /// The part of the disk budget that is left to queues that may not drop; `None` if a setting is the limit.
    pub unprotected: Option<usize>,
}

/// How many more bytes a queue that may not drop can get, if it has `own` and `free` are left. A small one always has some room.
pub(crate) fn protected_room(own: usize, free: usize) -> usize {
    let of_budget = free.saturating_mul(PROTECTED_TO_FREE).saturating_sub(own) / (PROTECTED_TO_FREE + 1);
    of_budget.max(limits::QUEUE_SHARE_BYTES_MIN.saturating_sub(own))
}

impl Shard {
    pub(crate) fn room(&self) -> Room {
        if !self.version.has_long_queues() {
            return self.room_of_short_queues();
        }
        let (others, configured) = (self.bytes_beside_queues(), self.queue_policy.per_shard.queue_bytes());
        let resident_max = self.sealed_bytes() + limits::SHARD_RESIDENT_BYTES_MAX;
        if self.space.limits().is_some() {
            return Room { others, bytes_max: resident_max, unprotected: Some(limits::UNLIMITED as usize) };
        }
        let Some(budget) = self.queue_budget() else {
            return Room { others, bytes_max: configured.min(resident_max), unprotected: None };
        };
        // The budget may fall below the queues that cannot shrink. The others still need some room.
        let (budget, protected) = (budget as usize, self.protected_bytes());
        let bytes_max = budget.max(protected + budget / 8).min(resident_max);
        Room { others, bytes_max, unprotected: Some(budget.saturating_sub(protected)) }
    }

    /// The bytes that are left to queues that may not drop, whichever limit holds.
    pub(crate) fn unprotected_bytes(&self) -> usize {
        let room = self.room();
        room.unprotected.unwrap_or_else(|| room.bytes_max.saturating_sub(self.protected_bytes()))
    }

    pub(crate) fn protected_bytes(&self) -> usize {
        self.bytes_beside_queues() + self.queued.protected_share()
    }

    /// Bytes of the queue segments in use.
    pub(crate) fn sealed_bytes(&self) -> usize {
        self.queued.segments().bytes() + self.message_queues.totals.segments().bytes()
    }

    /// [`limits::HEADS_BYTES_PLENTY`], or less on a small disk, whichever limit holds: a message that is read from a segment enters the
    /// next snapshot, while the last one keeps the segment. The tails may always have the size of a segment.
    pub(crate) fn heads_bytes_plenty(&self) -> usize {
        let is_filling = self.space.limits().is_some_and(|of_store| of_store.is_filling);
        let parts = if is_filling { FILLING_HEADS_PARTS } else { HEADS_PARTS };
        let of_budget = self.budget_bytes.map_or(u64::MAX, |bytes| bytes / parts + limits::SEGMENT_BYTES as u64);
        of_budget.min(limits::HEADS_BYTES_PLENTY as u64) as usize
    }

    /// The same for the windows of groups. They are copies of messages that stay stored, so in a filling store they get none of the room
    /// for tails.
    pub(crate) fn windows_bytes_plenty(&self) -> usize {
        self.heads_bytes_plenty() - self.filling_store_bytes().map_or(0, |_| limits::SEGMENT_BYTES)
    }

    /// The limit of the store while that is filling, from cluster version 6 on.
    pub(crate) fn filling_store_bytes(&self) -> Option<u64> {
        let limits = self.space.limits().filter(|limits| limits.is_filling && self.version.has_holder_rule())?;
        Some(limits.store_bytes)
    }

    /// The disk budget, unless a setting is the limit.
    pub fn queue_budget(&self) -> Option<u64> {
        let applies =
            self.version.has_long_queues() && self.queue_policy.per_shard.queue_bytes_max == limits::UNLIMITED;
        applies.then(|| self.budget_bytes.unwrap_or(limits::SHARD_QUEUE_BYTES_MAX as u64))
    }
}
