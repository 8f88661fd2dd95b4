//! The queues of a store, gathered from the reports on its shards. They are ranked by their sizes, and take room by their live bytes.

use std::collections::BTreeMap;

use mqtt_model::identity::ShardId;
use mqtt_shard::message_queue::QueueId;
use mqtt_shard::space::{LargeQueue, PartitionUsage, QueueName, scaled};

use crate::host::space::Report;

#[derive(Default)]
pub(super) struct Queues<'r> {
    pub declared: BTreeMap<QueueId, MessageQueue<'r>>,
    pub largest: Vec<LargeQueue>,
    /// The number of those with unread messages.
    pub count: u64,
    /// About the size of the largest. A quota does not name its sessions.
    pub largest_bytes: u64,
}

/// The partitions of a message queue in the store.
#[derive(Default)]
pub(super) struct MessageQueue<'r> {
    /// Its size, without history.
    pub bytes: u64,
    partitions: Vec<(ShardId, &'r PartitionUsage)>,
}

impl Report {
    pub(super) fn follows_rule(&self) -> bool {
        !self.usage.is_exempt && !self.usage.is_restoring
    }
}

impl<'r> Queues<'r> {
    pub(super) fn of(reports: &[(ShardId, &'r Report)]) -> Queues<'r> {
        let mut queues = Queues::default();
        for &(shard, Report { usage, sessions, .. }) in reports.iter().filter(|(_, report)| report.follows_rule()) {
            if let Some(sessions) = sessions {
                for sizes in [&sessions.droppable, &sessions.protected] {
                    queues.count += sizes.count();
                    queues.largest_bytes = queues.largest_bytes.max(sizes.largest());
                }
                sessions.largest.iter().for_each(|queue| queue.clone().rank_among(&mut queues.largest));
            }
            for partition in &usage.partitions {
                let queue = queues.declared.entry(partition.id.queue).or_default();
                queue.bytes += partition.unread_bytes;
                queue.partitions.push((shard, partition));
            }
        }
        for &MessageQueue { bytes, ref partitions } in queues.declared.values().filter(|queue| queue.bytes > 0) {
            queues.count += 1;
            queues.largest_bytes = queues.largest_bytes.max(bytes);
            let (_, PartitionUsage { name, overflow, .. }) = partitions[0];
            let name = QueueName::MessageQueue(name.clone());
            LargeQueue { name, bytes, overflow: *overflow }.rank_among(&mut queues.largest);
        }
        queues
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = (ShardId, &PartitionUsage)> {
        self.declared.values().flat_map(|queue| queue.partitions.iter().copied())
    }

    pub(super) fn history_live_bytes(&self) -> u64 {
        let of_history =
            |of: &PartitionUsage| scaled(of.live_bytes, of.history_bytes, of.history_bytes + of.unread_bytes);
        self.partitions().map(|(_, partition)| of_history(partition)).sum()
    }
}
