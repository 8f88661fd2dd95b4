//! The message queues of a shard under the [space rule](crate::space).

use mqtt_model::cluster_version::ClusterVersion;

use super::partition::Partition;
use super::{Declaration, MessageQueues, PartitionId, QueueId};
use crate::backlog::compaction::Compaction;
use crate::legacy::Capabilities;
use crate::limits::RUN_BYTES_MIN;
use crate::queue::QueueTotals;
use crate::queue_policy::Overflow;
use crate::space::{PartitionUsage, Space};
use crate::steps::Step;

impl MessageQueues {
    pub(crate) fn totals(&self) -> &QueueTotals {
        &self.totals
    }

    /// Takes the next step of a compaction.
    pub(crate) fn compact(&mut self, compaction: Compaction, step: &mut Step) -> Option<Compaction> {
        compaction.resume(&mut step.segment_io, &mut self.totals)
    }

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

    /// The unread bytes of a partition, if each of its groups has a reader.
    pub(crate) fn unread_bytes_of_readers(&self, id: PartitionId) -> Option<u64> {
        let partition = self.partitions.get(&id).filter(|partition| partition.has_readers())?;
        Some(partition.usage().map_or(0, |usage| usage.unread_bytes))
    }

    pub(crate) fn declaration_of(&self, id: PartitionId) -> Option<&Declaration> {
        Some(&self.partitions.get(&id)?.queue.declaration)
    }

    pub(crate) fn name_of(&self, id: QueueId) -> Option<&str> {
        Some(&self.catalog.queues.values().find(|queue| queue.id == id)?.declaration.name)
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
    pub(crate) fn shrink(&mut self, id: PartitionId, kept_bytes: usize, version: ClusterVersion) -> u64 {
        let may_drop = |partition: &&mut Partition| partition.queue.declaration.overflow == Overflow::DropOldest;
        let Some(partition) = self.partitions.get_mut(&id).filter(may_drop) else { return 0 };
        let before = partition.state.dropped;
        partition.drop_oldest(partition.log.amount().bytes.saturating_sub(kept_bytes), version, &mut self.totals);
        let dropped = partition.state.dropped - before;
        self.wake(id);
        dropped
    }

    /// While a store or a quota is filling: the partitions whose tails have mostly finished or expired messages behind an unfinished
    /// one. Those leave only from a run.
    pub(crate) fn wasteful_tails(&self, space: &Space, version: ClusterVersion) -> impl Iterator<Item = PartitionId> {
        let partitions = (space.is_any_filling() && version.has_holder_rule()).then(|| self.partitions.values());
        partitions.into_iter().flatten().filter(|partition| partition.has_wasteful_tail()).map(|partition| partition.id)
    }

    /// Whether a new message of this size needs no space, because of the limits of its partition.
    pub(crate) fn limits_make_room(&self, id: PartitionId, bytes: usize) -> bool {
        self.partitions.get(&id).is_some_and(|partition| partition.limits_make_room(bytes))
    }
}

impl Partition {
    fn has_wasteful_tail(&self) -> bool {
        let waste_bytes = || {
            let finished = if self.keeps_history() { 0 } else { self.finished_at_most().bytes };
            finished + self.sweep.removed.amount().bytes
        };
        let tail_bytes = self.log.tail_bytes();
        tail_bytes >= RUN_BYTES_MIN && waste_bytes() >= RUN_BYTES_MIN.max(tail_bytes / 2)
    }

    /// Whether each of its groups has a member, or a reader of pages.
    fn has_readers(&self) -> bool {
        self.groups.values().all(|group| group.has_seats() || group.reader.is_some())
    }

    /// With the size of its backlog as its live bytes; `None` if that is empty. Removed messages stay in the tail until it is sealed,
    /// but are not unread: a queue that is refused for them would never seal it.
    fn usage(&self) -> Option<PartitionUsage> {
        let bytes = (!self.log.is_empty()).then(|| self.log.amount().bytes as u64)?;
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
