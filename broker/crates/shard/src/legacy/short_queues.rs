//! The queues of cluster versions 2 and 3, which lie whole in memory and in snapshots, and so have low limits.

use crate::queue::budget::Room;
use crate::queue_policy::QueuePolicy;

impl QueuePolicy {
    /// Only the setting limits a shard, which has `others` bytes beside its queues.
    pub(crate) fn room_of_short_queues(&self, others: usize) -> Room {
        Room { others, bytes_max: self.per_shard.queue_bytes(), unprotected: None }
    }
}

/// The most that a user or a queue of so many bytes keeps in one round of relief.
pub(crate) fn shrunk(bytes: usize) -> usize {
    bytes / 2
}
