//! Compaction for the sake of the node's store: which groups make a snapshot or purge their log before their own
//! [settings](super::Settings) ask for it, and how a replica does so.

use std::cell::Cell;
use std::cmp::Reverse;
use std::rc::Rc;
use std::time::Duration;

use mqtt_storage::{Budget, Demand, GroupLog, Reservation};
use openraft::async_runtime::WatchReceiver as _;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::log::purged;
use super::raft::LogId;
use super::replica::Replica;
use crate::StateMachine;

/// The fixed cost of a snapshot, for its syncs.
const SNAPSHOT_COST_BYTES: u64 = 64 << 10;
/// How long a replica waits for a snapshot before it asks again, and for a purge before it leaves that to the next round.
const STEP_TIMEOUT: Duration = Duration::from_millis(200);
/// The longest that an entry waits for compaction: less than its leader waits for a follower.
const THROTTLE_TIMEOUT: Duration = Duration::from_millis(500);

/// The size of a replica's state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StateSize {
    /// About the size of a snapshot that is made now.
    pub live_bytes: u64,
    /// The size of the snapshot on disk.
    pub snapshot_bytes: u64,
}

impl StateSize {
    fn stale_bytes(self) -> u64 {
        self.snapshot_bytes.saturating_sub(self.live_bytes)
    }

    /// The demand of replicas of these sizes together.
    pub fn demand(sizes: impl Iterator<Item = StateSize>) -> Demand {
        sizes.fold(Demand::default(), |demand, size| Demand {
            live_bytes: demand.live_bytes + size.live_bytes,
            largest_bytes: demand.largest_bytes.max(size.live_bytes),
            stale_bytes: demand.stale_bytes + size.stale_bytes(),
            ..demand
        })
    }
}

/// The part of the store that a replica could free.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Footprint {
    size: StateSize,
    /// Entries that the snapshot covers.
    covered_bytes: u64,
    /// Entries after those that are applied.
    applied_bytes: u64,
    /// Some of all these keep a segment that is beyond the budget.
    keeps_old_segment: bool,
}

/// How a replica frees space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compaction {
    /// It removes the entries that its snapshot covers.
    Purge,
    /// It makes a snapshot first.
    Snapshot,
}

impl Footprint {
    /// The better way to compact, the bytes that it frees, and those that it writes.
    fn offer(&self) -> (Compaction, u64, u64) {
        // Without a new entry, a new snapshot would be the same.
        let more = if self.applied_bytes > 0 { self.applied_bytes + self.size.stale_bytes() } else { 0 };
        if self.covered_bytes >= more {
            return (Compaction::Purge, self.covered_bytes, 0);
        }
        (Compaction::Snapshot, self.covered_bytes + more, self.size.live_bytes)
    }
}

/// The replicas that are to compact now, those first that free most for what they write.
///
/// Half of the log's budget is for entries that could be freed, and half for those that are freed already but share their segments
/// with others. A group that keeps an old segment with few entries and has a large state is left alone: the log moves those entries.
pub fn compactions<R>(replicas: impl Iterator<Item = (R, Footprint)>, budget: &Budget) -> Vec<(R, Compaction)> {
    choose(replicas, budget.log_bytes / 2)
}

fn choose<R>(replicas: impl Iterator<Item = (R, Footprint)>, tolerated_bytes: u64) -> Vec<(R, Compaction)> {
    let offers = replicas.map(|(replica, footprint)| (replica, footprint.keeps_old_segment, footprint.offer()));
    let mut offers: Vec<_> = offers.filter(|(.., (_, freed, _))| *freed > 0).collect();
    offers.sort_by_key(|(.., (_, freed, written))| Reverse((freed << 16) / (written + SNAPSHOT_COST_BYTES)));
    let mut left: u64 = offers.iter().map(|(.., (_, freed, _))| freed).sum();
    let mut chosen = Vec::new();
    for (replica, keeps_old_segment, (compaction, freed, written)) in offers {
        if left > tolerated_bytes || (keeps_old_segment && written <= freed + SNAPSHOT_COST_BYTES) {
            left -= freed;
            chosen.push((replica, compaction));
        }
    }
    chosen
}

/// The compaction of one replica.
#[derive(Default)]
pub(super) struct Compactor {
    is_running: Cell<bool>,
    /// The entries below this index are to be purged.
    pub purge_below: Rc<Cell<u64>>,
    /// Held by the entry that waits for compaction, so that later ones stay behind it.
    throttle: Mutex<()>,
}

impl Compactor {
    pub(super) fn is_running(&self) -> bool {
        self.is_running.get()
    }

    /// Whether entries must pass [`Compactor::throttle`].
    pub(super) fn throttles(&self, log: &GroupLog) -> bool {
        // The control group writes little, and every lease depends on it.
        (log.is_congested() && log.id().shard().is_some()) || self.throttle.try_lock().is_err()
    }

    /// Waits until compaction has caught up, for a limited time. Callers return in the order of their calls.
    pub(super) async fn throttle(&self, log: &GroupLog, has_entries: bool) {
        let deadline = Instant::now() + THROTTLE_TIMEOUT;
        let _place = self.throttle.lock().await;
        if has_entries {
            log.until_relieved(deadline).await;
        }
    }
}

fn next_index(last: Option<LogId>) -> u64 {
    last.map_or(0, |id| id.index() + 1)
}

impl<S: StateMachine> Replica<S> {
    /// See [`Group::state_size`](super::Group::state_size).
    pub(super) fn state_size(&self) -> StateSize {
        let snapshots = &self.parts.snapshots;
        let live_bytes = snapshots.estimate(self.parts.state.borrow().payload_bytes());
        StateSize { live_bytes, snapshot_bytes: snapshots.bytes() }
    }

    /// See [`Group::footprint`](super::Group::footprint).
    pub(super) fn footprint(&self) -> Footprint {
        if self.compactor.is_running.get() || self.has_failed() {
            return Footprint::default();
        }
        let covered = next_index(self.raft().metrics().borrow_watched().snapshot);
        let applied = next_index(self.parts.applied.borrow().last);
        let (covered_bytes, old_covered) = self.parts.log.weigh(0..covered);
        let (applied_bytes, old_applied) = self.parts.log.weigh(covered..applied);
        Footprint {
            size: self.state_size(),
            covered_bytes,
            applied_bytes,
            keeps_old_segment: old_covered || old_applied,
        }
    }

    /// See [`Group::compact`](super::Group::compact).
    pub(super) fn compact(self: &Rc<Self>, compaction: Compaction) -> bool {
        let room = (compaction == Compaction::Snapshot).then(|| self.reserve_snapshot());
        let is_refused = matches!(room, Some(None));
        if (is_refused && self.footprint().covered_bytes == 0) || self.compactor.is_running.replace(true) {
            return !is_refused;
        }
        let replica = self.clone();
        tokio::task::spawn_local(async move {
            if let Some(room) = room.flatten() {
                replica.make_snapshot(room).await;
            }
            replica.purge().await;
            replica.compactor.is_running.set(false);
        });
        !is_refused
    }

    /// Begins a snapshot that frees queue segments, if it can. The log keeps its entries for members that are behind.
    pub(super) fn snapshot_early(self: &Rc<Self>) {
        if self.compactor.is_running.get() || self.has_failed() {
            return;
        }
        let Some(room) = self.reserve_snapshot() else { return };
        self.compactor.is_running.set(true);
        let replica = self.clone();
        tokio::task::spawn_local(async move {
            replica.make_snapshot(room).await;
            replica.compactor.is_running.set(false);
        });
    }

    fn reserve_snapshot(&self) -> Option<Reservation> {
        self.parts.snapshots.reserve(self.parts.state.borrow().payload_bytes())
    }

    /// Returns when a snapshot covers what is applied now, or the replica has stopped.
    async fn make_snapshot(&self, room: Reservation) {
        let (raft, wanted) = (self.raft(), self.parts.applied.borrow().last);
        let is_missing = || raft.metrics().borrow_watched().snapshot < wanted;
        self.parts.snapshots.request(room);
        // The trigger is ignored while an earlier snapshot is written.
        while is_missing() && raft.trigger().snapshot().await.is_ok() {
            let _ = raft.wait(Some(STEP_TIMEOUT)).metrics(|metrics| metrics.snapshot >= wanted, "snapshot").await;
        }
        drop(self.parts.snapshots.take_request());
    }

    /// Purges all that the snapshot covers. A leader does so once it sends none of it to a follower.
    async fn purge(&self) {
        let (raft, log) = (self.raft(), &self.parts.log);
        let Some(last) = raft.metrics().borrow_watched().snapshot else { return };
        self.compactor.purge_below.set(last.index() + 1);
        if raft.trigger().purge_log(last.index()).await.is_err() {
            return;
        }
        // A purge that a full disk has refused is not repeated by `openraft`.
        if let Ok(Some(purged)) = purged(log).map(|purged| purged.filter(|id| id.index() >= log.first_index()))
            && raft.metrics().borrow_watched().purged == Some(purged)
        {
            log.purge_to(purged.index());
        }
        let _ = raft.wait(Some(STEP_TIMEOUT)).metrics(|metrics| metrics.purged >= Some(last), "purge").await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn group(live: u64, covered: u64, applied: u64) -> Footprint {
        let size = StateSize { live_bytes: live * MIB, snapshot_bytes: live * MIB };
        Footprint { size, covered_bytes: covered * MIB, applied_bytes: applied * MIB, keeps_old_segment: false }
    }

    fn chosen(groups: &[Footprint], tolerated: u64) -> Vec<(usize, Compaction)> {
        choose(groups.iter().copied().enumerate(), tolerated * MIB)
    }

    #[test]
    fn groups_that_free_most_for_least_compact_until_the_rest_is_tolerated() {
        let groups = [group(100, 0, 30), group(1, 0, 20), group(100, 15, 5), group(0, 0, 0)];
        assert_eq!(chosen(&groups, 65), []);
        assert_eq!(chosen(&groups, 50), [(2, Compaction::Purge)]);
        assert_eq!(chosen(&groups, 30), [(2, Compaction::Purge), (1, Compaction::Snapshot)]);
        assert_eq!(chosen(&groups, 0).len(), 3);
    }

    #[test]
    fn a_group_that_keeps_an_old_segment_makes_a_snapshot_if_that_is_cheap() {
        let old = |footprint| Footprint { keeps_old_segment: true, ..footprint };
        assert_eq!(chosen(&[old(group(100, 0, 1)), old(group(0, 0, 1))], 50), [(1, Compaction::Snapshot)]);
    }

    #[test]
    fn a_snapshot_of_queues_that_were_drained_is_replaced() {
        let size = StateSize { live_bytes: 0, snapshot_bytes: 100 * MIB };
        assert_eq!(chosen(&[Footprint { size, ..group(0, 0, 1) }], 50), [(0, Compaction::Snapshot)]);
    }
}
