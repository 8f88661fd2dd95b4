//! The message queues of a shard under the [space rule](crate::space).

use super::partition::Partition;
use super::{Declaration, MessageQueues, PartitionId};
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
        let scaled = |usage: PartitionUsage| PartitionUsage {
            live_bytes: (live_bytes * u128::from(usage.live_bytes) / all_bytes.max(1) as u128) as u64,
            ..usage
        };
        self.partitions.values().filter_map(Partition::usage).map(scaled).collect()
    }

    /// The usage of a partition for its quota, which must not depend on other queues; `None` without messages.
    pub(crate) fn usage_of(&self, id: PartitionId) -> Option<PartitionUsage> {
        self.partitions.get(&id)?.usage()
    }

    /// The live bytes in that usage.
    pub(crate) fn bytes_of(&self, id: PartitionId) -> u64 {
        self.partitions.get(&id).map_or(0, |partition| partition.log.amount().bytes as u64)
    }

    pub(crate) fn declaration_of(&self, id: PartitionId) -> Option<&Declaration> {
        Some(&self.partitions.get(&id)?.queue.declaration)
    }

    /// The partitions, and the names of their queues.
    pub(crate) fn names(&self) -> impl Iterator<Item = (PartitionId, &str)> {
        self.partitions.values().map(|partition| (partition.id, &*partition.queue.declaration.name))
    }

    pub(crate) fn shorten_history(&mut self, id: PartitionId, kept_bytes: usize) {
        if let Some(partition) = self.partitions.get_mut(&id) {
            partition.drop_history(partition.history_bytes().saturating_sub(kept_bytes), &mut self.totals);
        }
    }

    /// Returns the number of dropped messages.
    pub(crate) fn shrink(&mut self, id: PartitionId, kept_bytes: usize) -> u64 {
        let may_drop = |partition: &&mut Partition| partition.queue.declaration.overflow == Overflow::DropOldest;
        let Some(partition) = self.partitions.get_mut(&id).filter(may_drop) else { return 0 };
        let before = partition.state.dropped;
        partition.drop_oldest(partition.log.amount().bytes.saturating_sub(kept_bytes), &mut self.totals);
        let dropped = partition.state.dropped - before;
        self.wake(id);
        dropped
    }
}

impl Partition {
    /// With the size of its backlog as its live bytes; `None` if that is empty. Removed messages stay in the tail until it is sealed,
    /// but are not unread: a queue that is refused for them would never seal it.
    fn usage(&self) -> Option<PartitionUsage> {
        let bytes = Some(self.log.amount().bytes as u64).filter(|_| !self.log.is_empty())?;
        let history_bytes = self.history_bytes() as u64;
        Some(PartitionUsage {
            id: self.id,
            name: self.queue.declaration.name.clone(),
            overflow: self.queue.declaration.overflow,
            unread_bytes: (self.held().bytes as u64).saturating_sub(history_bytes),
            history_bytes,
            live_bytes: bytes,
        })
    }
}
