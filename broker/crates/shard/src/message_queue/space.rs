//! The message queues of a shard under the [space rule](crate::space).

use super::partition::Partition;
use super::{MessageQueues, PartitionId};
use crate::queue_policy::Overflow;
use crate::space::PartitionUsage;

impl MessageQueues {
    /// The windows of groups have only copies, and do not count.
    pub(crate) fn live_bytes(&self) -> usize {
        self.totals.segments().live_bytes()
            + self.partitions.values().map(|partition| partition.log.tail_bytes()).sum::<usize>()
    }

    pub(crate) fn usage(&self) -> Vec<PartitionUsage> {
        let all_bytes: usize = self.partitions.values().map(|partition| partition.log.amount().bytes).sum();
        let live_bytes = self.live_bytes() as u128;
        let usage = |partition: &Partition| {
            let (bytes, history_bytes) = (partition.log.amount().bytes as u64, partition.history_bytes() as u64);
            PartitionUsage {
                id: partition.id,
                name: partition.queue.declaration.name.clone(),
                overflow: partition.queue.declaration.overflow,
                unread_bytes: bytes.saturating_sub(history_bytes),
                history_bytes,
                live_bytes: (live_bytes * u128::from(bytes) / all_bytes.max(1) as u128) as u64,
            }
        };
        self.partitions.values().filter(|partition| !partition.log.is_empty()).map(usage).collect()
    }

    pub(crate) fn shorten_history(&mut self, id: PartitionId, kept_bytes: usize) {
        if let Some(partition) = self.partitions.get_mut(&id) {
            partition.drop_history(partition.history_bytes().saturating_sub(kept_bytes), &mut self.totals);
        }
    }

    pub(crate) fn shrink(&mut self, id: PartitionId, kept_bytes: usize) {
        let may_drop = |partition: &&mut Partition| partition.queue.declaration.overflow == Overflow::DropOldest;
        if let Some(partition) = self.partitions.get_mut(&id).filter(may_drop) {
            partition.drop_oldest(partition.log.amount().bytes.saturating_sub(kept_bytes), &mut self.totals);
            self.wake(id);
        }
    }
}
