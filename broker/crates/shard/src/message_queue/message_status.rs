//! The status of a single message: which groups have yet to finish it, and which of those have it in flight.

use super::MessageQueues;
use super::status::PartitionStatus;

impl MessageQueues {
    /// Narrows the status of a partition to one message. It reads no queue segment.
    pub(super) fn message_status(&self, mut status: PartitionStatus, offset: u64) -> Option<PartitionStatus> {
        for (figures, group) in status.groups.iter_mut().zip(self.partitions.get(&status.partition)?.groups.values()) {
            let is_leased = group.window().get(offset).is_some_and(|job| job.lease.is_some());
            (figures.in_flight, figures.waiting) = (is_leased.into(), (group.needs(offset) && !is_leased).into());
        }
        Some(status)
    }
}
