//! The room for the queues of a shard: `queues.per_shard.queue_bytes_max` if that is set. Otherwise the [space rule](crate::space)
//! applies, and only its memory limits a shard. Until a store has set limits, the shard has a budget of its own.

use mqtt_model::cluster_version::ClusterVersion;

use crate::legacy::Capabilities;
use crate::limits;
use crate::space::Space;
use crate::state_machine::Shard;

/// A queue that may not drop gets up to so many times what is left of the budget.
const PROTECTED_TO_FREE: usize = 7;

/// Beyond its own limit, a shard has a reserve of one part in so many. Connected readers may use half of it, and wills all.
const RESERVE_PARTS: usize = 16;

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
        if !self.step.version.has_long_queues() {
            return self.queues.policy().room_of_short_queues(self.bytes_beside_queues());
        }
        let (others, configured) = (self.bytes_beside_queues(), self.queues.policy().per_shard.queue_bytes());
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

    /// What bounds the queue of every session: before cluster version 9 the room that is divided into shares, and the size of its head.
    pub(crate) fn queue_bounds(&self) -> (Option<Room>, usize) {
        let room = (!self.step.version.has_lossless_space()).then(|| self.room());
        (room, self.queues.head_bytes_max(&self.space, self.step.version))
    }

    /// Whether the shard is so near its own limit that a message of this size may find no room. From cluster version 9 on.
    pub(crate) fn is_tight(&self, bytes: usize) -> bool {
        let is_near = |bytes_max: usize| {
            self.stored_bytes() + bytes + bytes_max.min(limits::SHARD_RESIDENT_BYTES_MAX) / 2 > bytes_max
        };
        self.step.version.has_lossless_space() && is_near(self.own_bytes_max())
    }

    /// Whether that limit leaves room for such a message in the queue of a session. The largest queues and users stop first.
    pub(crate) fn has_own_room(&self, client_id: &str, bytes: usize) -> bool {
        let Some(session) = self.is_tight(bytes).then(|| self.sessions.get(client_id)).flatten() else { return true };
        let (queue_bytes, free) =
            (session.durable.queue.bytes(), self.own_bytes_max().saturating_sub(self.stored_bytes()));
        let held_bytes = match self.space.limits() {
            // The store weighs the holders, and only the memory of the shard is short.
            Some(_) => 0,
            None => queue_bytes
                .max(self.queues.totals().distinct_part(self.queues.totals().protected_of(session.account()))),
        };
        let keeps_up = self.restrictions.is_reading(session)
            && session.durable.queue.in_line().bytes < limits::QUEUE_SHARE_BYTES_MIN;
        (bytes <= free && held_bytes + bytes <= (free - bytes) * PROTECTED_TO_FREE)
            || (keeps_up && self.has_own_reserve(false))
    }

    /// Whether the reserve beyond that limit has room for a will, or else for another message that may use it.
    pub(crate) fn has_own_reserve(&self, is_will: bool) -> bool {
        let bytes_max = self.own_bytes_max();
        let reserve_bytes = bytes_max.min(limits::SHARD_RESIDENT_BYTES_MAX) / RESERVE_PARTS;
        let usable_bytes = if is_will { reserve_bytes } else { reserve_bytes / 2 };
        !self.step.version.has_lossless_space() || self.stored_bytes() < bytes_max + usable_bytes
    }

    fn own_bytes_max(&self) -> usize {
        let resident_max = self.sealed_bytes() + limits::SHARD_RESIDENT_BYTES_MAX;
        match self.space.limits() {
            Some(_) => resident_max,
            None => {
                resident_max.min(self.queue_budget().unwrap_or(self.queues.policy().per_shard.queue_bytes_max) as usize)
            }
        }
    }

    /// The bytes that are left to queues that may not drop, whichever limit holds.
    pub(crate) fn unprotected_bytes(&self) -> usize {
        let room = self.room();
        room.unprotected.unwrap_or_else(|| room.bytes_max.saturating_sub(self.protected_bytes()))
    }

    fn protected_bytes(&self) -> usize {
        self.bytes_beside_queues() + self.queues.totals().protected_share()
    }

    /// Bytes of unassigned and leased messages and of message queues, which share the space of the queues.
    pub(crate) fn bytes_beside_queues(&self) -> usize {
        self.unassigned.bytes() + self.leases.bytes() + self.message_queues.totals().distinct_bytes
    }

    /// Bytes of the queue segments in use.
    pub(crate) fn sealed_bytes(&self) -> usize {
        self.queues.totals().segments().bytes() + self.message_queues.totals().segments().bytes()
    }

    /// The disk budget, unless a setting is the limit.
    fn queue_budget(&self) -> Option<u64> {
        let applies =
            self.step.version.has_long_queues() && self.queues.policy().per_shard.queue_bytes_max == limits::UNLIMITED;
        applies.then(|| self.space.budget_bytes.unwrap_or(limits::SHARD_QUEUE_BYTES_MAX as u64))
    }
}

impl Space {
    /// [`limits::HEADS_BYTES_PLENTY`], or less on a small disk, whichever limit holds: a message that is read from a segment enters the
    /// next snapshot, while the last one keeps the segment. The tails may always have the size of a segment.
    pub(crate) fn heads_bytes_plenty(&self) -> usize {
        let is_filling = self.limits().is_some_and(|of_store| of_store.is_filling);
        let parts = if is_filling { FILLING_HEADS_PARTS } else { HEADS_PARTS };
        let of_budget = self.budget_bytes.map_or(u64::MAX, |bytes| bytes / parts + limits::SEGMENT_BYTES as u64);
        of_budget.min(limits::HEADS_BYTES_PLENTY as u64) as usize
    }

    /// The same for the windows of groups. They are copies of messages that stay stored, so in a filling store they get none of the room
    /// for tails.
    pub(crate) fn windows_bytes_plenty(&self, version: ClusterVersion) -> usize {
        self.heads_bytes_plenty() - self.filling_store_bytes(version).map_or(0, |_| limits::SEGMENT_BYTES)
    }

    /// The limit of the store while that is filling, from cluster version 6 on.
    pub(crate) fn filling_store_bytes(&self, version: ClusterVersion) -> Option<u64> {
        let limits = self.limits().filter(|limits| limits.is_filling && version.has_holder_rule())?;
        Some(limits.store_bytes)
    }
}
