//! The disk budget of cluster version 4. Each node tells the others its *level*: how large the queues of one shard may become on it. A leader
//! writes the lowest level among its shard's replicas to the log.

use std::collections::BTreeMap;

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::NodeId;
use mqtt_shard::{QueueUsage, Shard};
use mqtt_storage::QueueRoom;

use crate::host::frames::ShardFrame;
use crate::host::io::Io;
use crate::host::replicas::Replicas;

/// Queues leave one part in so many of the room to segments that wait to be removed, and to growth until the next level is in force.
pub(super) const SLACK_PARTS: u64 = 8;
/// The smaller shards together may always grow by one part in so many of what is left.
const GROWTH_PARTS: u64 = 16;
/// Other files have *crowded out* the queues if they leave less than one part in so many of the room, and less than so many bytes.
const CROWDED_PARTS: u64 = 4;
const CROWDED_BYTES: u64 = 128 << 20;
/// A level is announced when it has changed by one part in so many.
const CHANGE_PARTS: u64 = 64;

/// The levels that nodes have announced, including this one.
#[derive(Default)]
pub(super) struct Levels {
    by_node: BTreeMap<NodeId, u64>,
    /// A node may not have heard this node's level.
    is_stale: bool,
}

impl Levels {
    /// Called at intervals, and when a setting changes: finds this node's level, and announces it if it has changed.
    pub(super) fn measure(&mut self, io: &Io, replicas: &Replicas) {
        let Some(room) = io.deps.log.queue_room().filter(|_| io.deps.directory.cluster_version() == ClusterVersion::V4)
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

    pub(super) fn announced(&mut self, node: NodeId, bytes: u64) {
        self.by_node.insert(node, bytes);
    }

    /// A node is linked anew. It may have another disk now, and know nothing.
    pub(super) fn link_up(&mut self, node: NodeId) {
        self.by_node.remove(&node);
        self.is_stale = true;
    }

    /// The lowest level of these nodes, if any has one.
    pub(super) fn lowest(&self, nodes: impl Iterator<Item = NodeId>) -> Option<u64> {
        nodes.filter_map(|node| self.by_node.get(&node).copied()).min()
    }
}

/// The room to plan with. Queues that are crowded out drop nothing for that: the node becomes full, and the others go on.
pub(super) fn usable(room: QueueRoom) -> QueueRoom {
    let is_crowded_out = room.now_bytes < CROWDED_BYTES.min(room.alone_bytes / CROWDED_PARTS);
    if is_crowded_out { QueueRoom { now_bytes: room.alone_bytes, ..room } } else { room }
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
