//! The disk budget of cluster version 4: the nodes measure the queues of each shard, and its leader writes a budget to the log.

use crate::state_machine::Shard;

impl Shard {
    pub(crate) fn set_queue_budget(&mut self, bytes: u64) {
        (self.space.budget_bytes, self.next_relief_ms) = (Some(bytes), 0);
        if self.needs_relief(0) {
            self.begin_relief(None);
        }
    }
}
