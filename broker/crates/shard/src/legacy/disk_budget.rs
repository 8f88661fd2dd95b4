//! The disk budget of cluster version 4: the nodes measure the queues of each shard, and its leader writes a budget to the log.

use crate::state_machine::Shard;

/// The disk that the queues of a shard take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueUsage {
    /// All of them.
    pub bytes: u64,
    /// The part that a lower budget would not free.
    pub protected_bytes: u64,
    /// The part that is in snapshots, not in queue segments.
    pub resident_bytes: u64,
}

impl Shard {
    pub(crate) fn set_queue_budget(&mut self, bytes: u64) {
        (self.space.budget_bytes, self.next_relief_ms) = (Some(bytes), 0);
        if self.needs_relief(0) {
            self.begin_relief(None);
        }
    }

    /// The disk that the queues take.
    pub fn queue_usage(&self) -> QueueUsage {
        let bytes = self.stored_bytes();
        let protected_bytes = if self.queue_budget().is_some() { self.protected_bytes() } else { bytes };
        QueueUsage {
            bytes: bytes as u64,
            protected_bytes: protected_bytes as u64,
            resident_bytes: (bytes - self.sealed_bytes()) as u64,
        }
    }
}
