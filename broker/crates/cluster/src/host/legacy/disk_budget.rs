//! The disk budget of cluster version 4. Each node tells the others its *level*: how large the queues of one shard may become on it. A leader
//! writes the lowest level among its shard's replicas to the log.

use std::collections::BTreeMap;

use mqtt_model::identity::NodeId;
use mqtt_replication::Group;
use mqtt_shard::{Command, QueueUsage, Shard};
use mqtt_storage::QueueRoom;

use crate::host::frames::ShardFrame;
use crate::host::io::Io;
use crate::host::replicas::Replicas;
use crate::host::space::{SLACK_PARTS, usable};

/// The smaller shards together may always grow by one part in so many of what is left.
const GROWTH_PARTS: u64 = 16;
/// A level is announced when it has changed by one part in so many.
const CHANGE_PARTS: u64 = 64;

/// The levels that nodes have announced, including this one.
#[derive(Default)]
pub(in crate::host) struct Levels {
    by_node: BTreeMap<NodeId, u64>,
    /// A node may not have heard this node's level.
    is_stale: bool,
}

impl Levels {
    /// Called at intervals, and when a setting changes: finds this node's level, and announces it if it has changed.
    pub(in crate::host) fn measure(&mut self, io: &Io, replicas: &Replicas) {
        let Some(room) = io.deps.log.queue_room().filter(|_| io.deps.directory.cluster_version().has_disk_budget())
        else {
            return;
        };
        let groups = replicas.groups();
        let usages: Vec<QueueUsage> = groups.iter().map(|group| group.with(Shard::queue_usage)).collect();
        let snapshot_bytes: u64 = groups.iter().map(|group| group.state_size().live_bytes).sum();
        let other_bytes = snapshot_bytes.saturating_sub(usages.iter().map(|usage| usage.resident_bytes).sum());
        let known = self.by_node.get(&io.me().node).copied();
        let is_news = |bytes: &u64| known.is_none_or(|known| known.abs_diff(*bytes) > known / CHANGE_PARTS);
        let repeated = known.filter(|_| std::mem::take(&mut self.is_stale));
        if let Some(bytes) = level(room, other_bytes, &usages).filter(is_news).or(repeated) {
            self.by_node.insert(io.me().node, bytes);
            io.broadcast(&ShardFrame::QueueLevel { bytes });
        }
    }

    pub(in crate::host) fn announced(&mut self, node: NodeId, bytes: u64) {
        self.by_node.insert(node, bytes);
    }

    /// A node is linked anew. It may have another disk now, and know nothing.
    pub(in crate::host) fn link_up(&mut self, node: NodeId) {
        self.by_node.remove(&node);
        self.is_stale = true;
    }

    /// The command for the lowest level among the replicas of a led shard that can be reached; also the same again, while the queues
    /// are beyond it.
    pub(in crate::host) fn proposal(&self, io: &Io, group: &Group<Shard>) -> Option<Command> {
        // If the shard has an older version, `SetVersion` is ahead of this command in the same stream.
        if !group.with(Shard::version).max(io.deps.directory.cluster_version()).has_disk_budget() {
            return None;
        }
        let voters = group.replication_status().voters.into_iter().filter(|node| io.linked(*node).is_some());
        let lowest = voters.filter_map(|node| self.by_node.get(&node).copied()).min()?;
        let is_due = group.with(|shard| shard.last_queue_budget() != Some(lowest) || shard.is_over_budget());
        is_due.then_some(Command::SetQueueBudget(lowest))
    }
}

/// The highest level at which the queues of these shards fit beside `other_bytes`, if each grows a little. `None` while something else
/// has taken much of the room that they use: that is no reason to drop messages.
fn level(room: QueueRoom, other_bytes: u64, usages: &[QueueUsage]) -> Option<u64> {
    let room = usable(room);
    let used = other_bytes + usages.iter().map(|usage| usage.bytes).sum::<u64>();
    if used > room.now_bytes && used <= room.alone_bytes - room.alone_bytes / SLACK_PARTS {
        return None;
    }
    let capacity = (room.now_bytes - room.now_bytes / SLACK_PARTS).saturating_sub(other_bytes);
    let growth = capacity / GROWTH_PARTS / usages.len().max(1) as u64;
    let largest = usages.iter().enumerate().max_by_key(|(_, usage)| usage.bytes).map(|(index, _)| index);
    let needed = |level: u64| {
        let of_shard = |(index, usage): (usize, &QueueUsage)| {
            let grown = if Some(index) == largest { level } else { level.min(usage.bytes + growth) };
            grown.max(usage.protected_bytes)
        };
        usages.iter().enumerate().map(of_shard).sum::<u64>()
    };
    // Where queues that cannot shrink have taken everything, the others still get the room for their growth.
    let (mut fits, mut too_high) = (growth, capacity + 1);
    while too_high > fits + 1 {
        let middle = fits + (too_high - fits) / 2;
        *(if needed(middle) <= capacity { &mut fits } else { &mut too_high }) = middle;
    }
    Some(fits)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 14,000 bytes for queues.
    const ROOM: QueueRoom = QueueRoom { now_bytes: 16_000, alone_bytes: 16_000 };

    fn droppable(bytes: u64) -> QueueUsage {
        QueueUsage { bytes, ..QueueUsage::default() }
    }

    fn protected(bytes: u64) -> QueueUsage {
        QueueUsage { bytes, protected_bytes: bytes, resident_bytes: 0 }
    }

    #[test]
    fn one_shard_may_take_most_of_the_room_and_gives_way_when_another_grows() {
        assert_eq!(level(ROOM, 0, &[droppable(0), droppable(0)]), Some(14_000 - 437));
        assert_eq!(level(ROOM, 0, &[droppable(13_000), droppable(3_000)]), Some(11_000 - 437));
        assert_eq!(level(ROOM, 0, &[droppable(8_000), droppable(7_500)]), Some(7_000));
        assert_eq!(level(ROOM, 6_000, &[droppable(13_000)]), Some(8_000));
    }

    #[test]
    fn the_others_get_what_a_shard_that_cannot_shrink_leaves() {
        assert_eq!(level(ROOM, 0, &[protected(12_000), droppable(3_000)]), Some(2_000));
        assert_eq!(level(ROOM, 0, &[protected(15_000), droppable(0)]), Some(437));
    }

    #[test]
    fn k1_a_disk_that_others_have_filled_does_not_shorten_the_queues_of_the_cluster() {
        let level_with = |now_bytes, alone_bytes| level(QueueRoom { now_bytes, alone_bytes }, 0, &[droppable(0)]);
        assert_eq!([0, 3_999, 4_000].map(|now| level_with(now, 16_000)), [14_000, 14_000, 3_500].map(Some));
        assert_eq!(level_with(1 << 30, 1 << 40), Some(7 << 27), "a large disk that is shared has room enough");
    }

    #[test]
    fn a_foreign_file_drops_nothing_but_a_smaller_store_does() {
        let usages = [droppable(10_000)];
        assert_eq!(level(QueueRoom { now_bytes: 8_000, ..ROOM }, 0, &usages), None);
        assert_eq!(level(QueueRoom { now_bytes: 8_000, alone_bytes: 8_000 }, 0, &usages), Some(7_000));
    }
}
