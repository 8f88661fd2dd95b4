//! The status of a single message: which groups have yet to finish it, and which of those have it in flight.
//!
//! The exported [`Query`] has no room for the question, so it is a read for the group with the empty name, which no queue has. A leader of
//! an older release answers that it has no such group.

use super::address::PartitionId;
use super::command::Start;
use super::status::{PartitionStatus, Query};
use crate::state_machine::Shard;

/// Asks for the status of a partition in which `waiting` and `in_flight` of each group count only the message at an offset.
pub fn query(offset: u64) -> Query {
    Query::Read { from: Start::Offset(offset), group: Some("".into()), count: 0 }
}

/// The offset, if this is such a query.
pub fn offset_in(query: &Query) -> Option<u64> {
    match query {
        Query::Read { from: Start::Offset(offset), group: Some(group), .. } if group.is_empty() => Some(*offset),
        _ => None,
    }
}

/// The answer. It reads no queue segment.
pub fn answer(shard: &Shard, id: PartitionId, offset: u64) -> Option<PartitionStatus> {
    let (partition, mut status) = (shard.message_queues.partitions.get(&id)?, shard.partition_status(id)?);
    for (figures, group) in status.groups.iter_mut().zip(partition.groups.values()) {
        let is_leased = group.window().get(&offset).is_some_and(|job| job.lease.is_some());
        (figures.in_flight, figures.waiting) = (is_leased.into(), (group.needs(offset) && !is_leased).into());
    }
    Some(status)
}
