//! The shares of queues and users in the room of a shard before cluster version 9. A queue beyond its share met its `overflow`.

use super::relief::relief_bytes;
use crate::limits;
use crate::queue::QueueTotals;
use crate::queue::budget::{Room, protected_room};
use crate::queue_policy::{Overflow, QueueLimits};
use crate::session::Session;

impl QueueLimits {
    /// The room in a shard that holds `others` bytes beside its queues. Queues that drop their oldest messages keep a shard nearly
    /// full. They give way to a protected queue, so their bytes count as free for it, unless making room has failed.
    pub(crate) fn free(&self, totals: &QueueTotals, others: usize, shard_max: usize) -> usize {
        let stored = totals.distinct_bytes + others;
        let displaces =
            self.overflow != Overflow::DropOldest && stored.saturating_sub(shard_max) < relief_bytes(shard_max);
        shard_max.saturating_sub(if displaces { stored - totals.droppable_bytes() } else { stored })
    }

    /// How large a queue may become in a shard with so much room. A protected queue, which never drops messages, must
    /// leave enough for others.
    fn share(&self, free: usize) -> usize {
        match self.overflow {
            Overflow::DropOldest if free > 0 => usize::MAX,
            _ if free < limits::QUEUE_SHARE_BYTES_MIN => 0,
            _ => (free / 2).max(limits::QUEUE_SHARE_BYTES_MIN),
        }
    }

    /// Whether the shares of a session and of its user admit so many more bytes.
    pub(crate) fn is_within_share(
        &self,
        session: &Session,
        bytes: usize,
        totals: &QueueTotals,
        room: Option<Room>,
    ) -> bool {
        let Some(Room { others, bytes_max: shard_max, unprotected }) = room else { return true };
        let free = self.free(totals, others, shard_max);
        if let Some(unprotected) = unprotected.filter(|_| self.overflow != Overflow::DropOldest) {
            let own = session.durable.queue.bytes().max(totals.distinct_part(totals.protected_of(session.account())));
            let has_room = totals.distinct_bytes + others < shard_max + relief_bytes(shard_max);
            return has_room && bytes <= protected_room(own, unprotected);
        }
        self.share(free) >= session.durable.queue.bytes() + bytes
            && totals.admits(session.account(), bytes, free, shard_max)
    }
}
