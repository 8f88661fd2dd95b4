//! The status of a single message: which groups have yet to finish it, and which of those have it in flight.

use super::address::PartitionId;
use super::status::PartitionStatus;
use crate::state_machine::Shard;

impl Shard {
    /// Answers [`Query::MessageStatus`](super::Query::MessageStatus). It reads no queue segment.
    pub fn message_status(&self, id: PartitionId, offset: u64) -> Option<PartitionStatus> {
        let (partition, mut status) = (self.message_queues.partitions.get(&id)?, self.partition_status(id)?);
        for (figures, group) in status.groups.iter_mut().zip(partition.groups.values()) {
            let is_leased = group.window().get(offset).is_some_and(|job| job.lease.is_some());
            (figures.in_flight, figures.waiting) = (is_leased.into(), (group.needs(offset) && !is_leased).into());
        }
        Some(status)
    }
}
