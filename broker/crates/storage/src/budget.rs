//! How a node divides its store between live data, the log, and the room that compaction needs. Pure.
//!
//! The node's *capacity* is what its own files take and what is free. Live data may take three quarters of it, and the largest group
//! counts twice, since its new snapshot is written before the old one is removed. Queue segments are live data that is
//! never written again. The log gets half of the rest.

use super::disk::Space;

/// Live data leaves one part in so many of the capacity to the log and to compaction.
const WORKING_PARTS: u64 = 4;
/// A segment takes one part in so many of the capacity, since space is freed in whole segments.
const SEGMENT_PARTS: u64 = 64;
/// The smallest segment.
const SEGMENT_BYTES_MIN: u64 = 64 << 10;
/// The log may always have so many segments.
const SEGMENTS_MIN: u64 = 4;
/// A start replays the log, which takes about twice as long as loading its result from snapshots. With more live data than this, the
/// log may be as large as that data, so that snapshots write no more than the log does.
const LOG_BYTES_MAX: u64 = 128 << 20;
/// New data is refused when less is free than one part in so many of the store.
const FREE_PARTS_MIN: u64 = 32;
/// The cap of that threshold, for large stores.
const FREE_BYTES_MIN: u64 = 8 << 20;
/// A full store accepts new data again when one part in so many of its room is free, so that refusals do not come and go with every
/// message. The space rule keeps more than that free.
const RESUME_PARTS: u64 = 32;

/// Consumed queue segments may take one part in so many of the capacity before they count as live data.
const CONSUMED_PARTS: u64 = 8;

/// On a store that is fuller, consumed segments do not wait for others to be freed with.
const TIGHT_PERCENT: u64 = 70;
/// They may all the same while the room for queues is twice the live data and this much, however large the files of others are.
const ROOMY_BYTES: u64 = 1 << 30;

/// What a store of unknown size counts as for queues, which need some bound.
const UNKNOWN_SIZE_BYTES: u64 = 8 << 30;

/// The space that the replicas of a node need.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Demand {
    /// The size of all snapshots if they were made now.
    pub live_bytes: u64,
    /// The largest of them.
    pub largest_bytes: u64,
    /// By how much the snapshots on disk are larger than that.
    pub stale_bytes: u64,
    /// Number of nodes that take from the same free space, if there are several.
    pub sharing_nodes: u64,
}

/// The size of a node's queue segments.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct QueueBytes {
    pub all: u64,
    /// Those that no replica's state has. They are removed after its next snapshot, unless a backup reads them.
    pub consumed: u64,
}

/// How urgently a store needs the space of consumed segments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pressure {
    /// They may wait for the next snapshot.
    Low,
    /// They are worth an early one.
    Tight,
    /// They are so many that they count as live data, and that is beyond seven eighths of its room.
    High,
    /// It is beyond fifteen sixteenths: they are about to make the store full.
    Critical,
}

/// How full a store is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Fill {
    /// Its size; 0 if that is unknown.
    pub size_bytes: u64,
    /// Bytes in use, by this node or by anything else.
    pub used_bytes: u64,
    /// Bytes that are free; 0 if the size is unknown.
    pub free_bytes: u64,
    /// Sessions, queued messages and retained messages of this node's replicas.
    pub live_bytes: u64,
    /// The higher of two shares: used bytes of the size, and live data of what it may take. At most 100.
    pub percent: u64,
    /// New data is refused.
    pub is_full: bool,
}

/// What the snapshots and the queue segments of a node may take together before its store is full.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueRoom {
    /// With the space that the node has now.
    pub now_bytes: u64,
    /// If nothing but the nodes that share it were on the store.
    pub alone_bytes: u64,
}

impl QueueRoom {
    fn of(space: Space, size_bytes: u64, capacity: u64, demand: Demand) -> QueueRoom {
        let size_bytes = if size_bytes == Space::UNLIMITED_BYTES { UNKNOWN_SIZE_BYTES } else { size_bytes };
        let room = |capacity: u64| live_max(capacity.min(size_bytes), size_bytes).saturating_sub(demand.largest_bytes);
        QueueRoom { now_bytes: room(capacity), alone_bytes: room(space.size_bytes / demand.sharing_nodes.max(1)) }
    }
}

/// The limits that follow from the size of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    /// How full the store is.
    pub fill: Fill,
    /// A segment is closed at this size.
    pub segment_bytes: u64,
    /// The size that compaction keeps the log at.
    pub log_bytes: u64,
    /// Beyond this size, appends wait for compaction.
    pub(super) log_bytes_max: u64,
    /// Bytes that can be written before a write fails.
    pub(super) writable_bytes: u64,
    /// Whether there is room for a further copy of queued messages.
    pub(super) may_spill: bool,
    pub(super) queue_room: QueueRoom,
    /// The room that the size of the store gives, whatever is in it.
    pub(super) nominal_room_bytes: u64,
    /// Whether some consumed segments count as live data.
    counts_consumed: bool,
}

impl Budget {
    /// The budget of a node on `space`, of which it may take `size_limit`. Its queue segments have `queues`.
    pub(super) fn of(
        space: Space,
        size_limit: Option<u64>,
        demand: Demand,
        queues: QueueBytes,
        was_full: bool,
    ) -> Budget {
        let size_bytes = size_limit.map_or(space.size_bytes, |limit| limit.min(space.size_bytes));
        let share = space.free_bytes / demand.sharing_nodes.max(1);
        let capacity = space.own_bytes.saturating_add(share).min(size_bytes);
        let free_min = free_min(size_bytes);
        let needed = demand.live_bytes + queues.all + demand.largest_bytes;
        let live_bytes = demand.live_bytes + queues.all - queues.consumed.min(capacity / CONSUMED_PARTS);
        let live_percent = percent(live_bytes + demand.largest_bytes, live_max(capacity, size_bytes));
        let live_bytes_max = live_max(capacity, size_bytes).saturating_sub(demand.largest_bytes);
        let margin = if was_full { live_bytes_max / RESUME_PARTS } else { 0 };
        let is_full = space.free_bytes <= free_min || live_bytes + margin >= live_bytes_max;

        let segment_bytes = (capacity / SEGMENT_PARTS).max(SEGMENT_BYTES_MIN);
        let log_min = SEGMENTS_MIN * segment_bytes;
        let room = capacity.saturating_sub(needed + free_min).max(2 * log_min);
        let log_bytes = (room / 2).min((capacity / WORKING_PARTS).max(log_min));
        let log_bytes = log_bytes.min(LOG_BYTES_MAX.max(demand.live_bytes));

        let free_bytes = space.free_bytes.min(size_bytes.saturating_sub(space.own_bytes));
        let fill = if size_bytes == Space::UNLIMITED_BYTES {
            Fill { used_bytes: space.own_bytes, live_bytes, ..Fill::default() }
        } else {
            let used_bytes = (size_bytes - free_bytes).max(space.own_bytes);
            let percent = if is_full { 100 } else { live_percent.max(percent(used_bytes, size_bytes)) };
            Fill { size_bytes, used_bytes, free_bytes, live_bytes, percent, is_full }
        };
        Budget {
            fill,
            segment_bytes,
            log_bytes,
            log_bytes_max: (room / 4 * 3).saturating_sub(demand.stale_bytes).max(log_min),
            writable_bytes: share + space.reserve_bytes,
            may_spill: share.min(free_bytes) > demand.largest_bytes + room / 4,
            queue_room: QueueRoom::of(space, size_bytes, capacity, demand),
            nominal_room_bytes: QueueRoom::of(space, size_bytes, capacity, Demand { largest_bytes: 0, ..demand })
                .alone_bytes,
            counts_consumed: queues.consumed > capacity / CONSUMED_PARTS,
        }
    }

    pub(super) fn pressure(&self) -> Pressure {
        let (live, room) = (self.fill.live_bytes, self.queue_room.now_bytes);
        if self.fill.percent <= TIGHT_PERCENT || room > 2 * live + ROOMY_BYTES {
            Pressure::Low
        } else if !self.counts_consumed || live <= room / 8 * 7 {
            Pressure::Tight
        } else if live <= room / 16 * 15 {
            Pressure::High
        } else {
            Pressure::Critical
        }
    }

    /// Whether a log of this size has outgrown the budget although groups make snapshots.
    pub(super) fn is_exceeded_by(&self, log_bytes: u64) -> bool {
        log_bytes > self.log_bytes + self.log_bytes / 4
    }
}

/// A store with no more free bytes is full.
fn free_min(size_bytes: u64) -> u64 {
    (size_bytes / FREE_PARTS_MIN).min(FREE_BYTES_MIN)
}

/// What live data may take of `capacity`.
fn live_max(capacity: u64, size_bytes: u64) -> u64 {
    capacity.saturating_sub((capacity / WORKING_PARTS).max(2 * free_min(size_bytes)))
}

fn percent(part: u64, whole: u64) -> u64 {
    part.saturating_mul(100).checked_div(whole).map_or(100, |percent| percent.min(100))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;
    const NO_QUEUES: QueueBytes = QueueBytes { all: 0, consumed: 0 };

    fn space(size: u64, own: u64, others: u64) -> Space {
        let free_bytes = (size - own - others) * MIB;
        Space { size_bytes: size * MIB, free_bytes, own_bytes: own * MIB, reserve_bytes: 0 }
    }

    fn live(all: u64, largest: u64) -> Demand {
        Demand { live_bytes: all * MIB, largest_bytes: largest * MIB, ..Demand::default() }
    }

    #[test]
    fn live_data_the_log_and_a_new_snapshot_fit_into_every_store() {
        for size in [16, 256, 1_024, 100_000] {
            for (all, largest) in (0..size).step_by(size as usize / 16).flat_map(|all| [(all, all), (all, all / 16)]) {
                let budget = Budget::of(space(size, all, 0), None, live(all, largest), NO_QUEUES, false);
                if !budget.fill.is_full {
                    let peak = (all + largest) * MIB + budget.log_bytes_max + budget.segment_bytes;
                    assert!(peak < size * MIB, "{all} of {size} MiB: {budget:?}");
                    assert!(budget.is_exceeded_by(budget.log_bytes_max), "compaction comes before waiting: {budget:?}");
                }
            }
        }
    }

    #[test]
    fn a_store_is_full_when_its_largest_group_could_not_be_written_again() {
        let fill = |all, largest, was_full| {
            Budget::of(space(1_024, all, 0), None, live(all, largest), NO_QUEUES, was_full).fill
        };
        assert_eq!([0, 192, 384].map(|one| fill(one, one, false).percent), [0, 50, 100]);
        assert_eq!([383, 384].map(|one| fill(one, one, false).is_full), [false, true]);
        assert!(!fill(700, 44, false).is_full, "small groups need little room");
        assert_eq!([383, 360].map(|one| fill(one, one, true).is_full), [true, false]);
    }

    #[test]
    fn k14_a_store_that_was_full_resumes_at_the_limit_of_the_space_rule_however_large_its_snapshot_is() {
        for largest in [0, 100, 300] {
            let queues = QueueBytes { all: ((768 - largest) / 16 * 15 - largest) * MIB, consumed: 0 };
            let budget = Budget::of(space(1_024, 768, 0), None, live(largest, largest), queues, true);
            assert!(!budget.fill.is_full, "{largest} MiB: {budget:?}");
        }
    }

    #[test]
    fn k14_consumed_segments_fill_a_store_only_if_they_are_many() {
        let is_full = |all, consumed| {
            let queues = QueueBytes { all: all * MIB, consumed: consumed * MIB };
            Budget::of(space(800, all, 0), None, live(0, 0), queues, false).fill.is_full
        };
        assert_eq!(
            [is_full(650, 0), is_full(650, 60), is_full(699, 500), is_full(700, 500)],
            [true, false, false, true]
        );
    }

    #[test]
    fn k14_consumed_segments_are_critical_before_they_fill_a_store() {
        use Pressure::{Critical, High, Low, Tight};
        for (needed, consumed, pressure) in
            [(200, 200, Low), (525, 100, Tight), (590, 100, Tight), (525, 110, High), (525, 140, Critical)]
        {
            let queues = QueueBytes { all: (needed + consumed) * MIB, consumed: consumed * MIB };
            let budget = Budget::of(space(800, needed + consumed, 0), None, live(0, 0), queues, false);
            assert_eq!((budget.pressure(), budget.fill.is_full), (pressure, false), "{needed} and {consumed} MiB");
        }
    }

    #[test]
    fn other_files_cause_early_snapshots_only_if_they_leave_little() {
        let pressure =
            |others| Budget::of(space(250_000, 100, others), None, live(100, 10), NO_QUEUES, false).pressure();
        assert_eq!([200_000, 249_500].map(pressure), [Pressure::Low, Pressure::Tight]);
    }

    #[test]
    fn other_files_and_other_nodes_take_from_the_capacity() {
        let crowded = Budget::of(space(100_000, 0, 99_600), None, live(10, 1), NO_QUEUES, false);
        assert_eq!((crowded.fill.is_full, crowded.fill.percent, crowded.log_bytes), (false, 99, 100 * MIB));
        assert!(
            Budget::of(space(1_024, 300, 720), None, live(0, 0), NO_QUEUES, false).fill.is_full,
            "until the log is shorter"
        );
        let shared =
            Budget::of(space(240, 0, 0), None, Demand { sharing_nodes: 3, ..Demand::default() }, NO_QUEUES, false);
        assert_eq!(shared.log_bytes, 20 * MIB);
    }

    #[test]
    fn a_configured_size_counts_where_it_is_smaller() {
        let budget = Budget::of(space(100_000, 2_400, 50_000), Some(1_024 * MIB), live(300, 0), NO_QUEUES, false);
        assert_eq!((budget.fill.size_bytes, budget.fill.free_bytes, budget.log_bytes), (1_024 * MIB, 0, 256 * MIB));
        assert!(!budget.fill.is_full && budget.writable_bytes > 1_024 * MIB, "it serves while it shortens its log");
        assert_eq!(
            Budget::of(space(256, 0, 0), Some(1_024 * MIB), live(0, 0), NO_QUEUES, false).fill.size_bytes,
            256 * MIB
        );
    }

    #[test]
    fn a_store_of_unknown_size_is_never_full_and_its_log_is_bounded() {
        let budget = Budget::of(Space::unlimited(7), None, live(1, 1), NO_QUEUES, false);
        assert_eq!(budget.fill, Fill { used_bytes: 7, live_bytes: MIB, ..Fill::default() });
        assert_eq!(budget.log_bytes, LOG_BYTES_MAX);
    }

    #[test]
    fn a_start_replays_no_more_than_128_mib_or_the_size_of_the_live_data() {
        let log_mib = |all| Budget::of(space(100_000, all, 0), None, live(all, 1), NO_QUEUES, false).log_bytes / MIB;
        assert_eq!([1, 128, 200, 5_000].map(log_mib), [128, 128, 200, 5_000]);
    }

    #[test]
    fn queue_segments_count_once_and_do_not_lengthen_the_log() {
        let budget = |size, queues| {
            Budget::of(space(size, queues, 0), None, live(8, 4), QueueBytes { all: queues * MIB, consumed: 0 }, false)
        };
        assert_eq!([755, 756].map(|queues| budget(1_024, queues).fill.is_full), [false, true]);
        assert_eq!(budget(1_024, 756).queue_room.now_bytes, (756 + 8) * MIB);
        let large = budget(100_000, 50_000);
        assert_eq!((large.fill.live_bytes, large.log_bytes), (50_008 * MIB, LOG_BYTES_MAX));
    }

    #[test]
    fn the_room_for_queues_follows_the_capacity_and_the_size() {
        let room = |space, limit, sharing_nodes| {
            let room = Budget::of(space, limit, Demand { sharing_nodes, ..live(10, 10) }, NO_QUEUES, false).queue_room;
            [room.now_bytes / MIB, room.alone_bytes / MIB]
        };
        assert_eq!(room(space(1_200, 100, 800), None, 1), [290, 890]);
        assert_eq!(room(space(1_200, 0, 600), None, 3), [140, 290]);
        assert_eq!(room(Space::unlimited(0), None, 3), [6_134, 6_134]);
        assert_eq!(room(Space::unlimited(0), Some(400 * MIB), 3), [290, 290]);
    }
}
