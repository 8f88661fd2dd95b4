//! Keeps a log within its [`Budget`]: measures the store, serializes snapshots where they do not fit side by side, and holds
//! appends back while compaction is behind.
//!
//! Deliberately absent: the choice of what to compact, which needs to know the groups.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use super::budget::{Budget, Demand, Fill, QueueBytes};
use super::disk::{Disk, Space};
use super::size_limit::SizeLimit;

/// Appends wait no longer when no segment was freed for this long: compaction cannot help then, and subscribers must drain.
const CONGESTED_FOR_MAX: Duration = Duration::from_secs(5);
/// A file takes whole blocks.
const BLOCK_BYTES: u64 = 4 << 10;
/// No snapshot takes these last bytes: the log needs them to acknowledge and to delete.
const LOG_BYTES_MIN: u64 = 16 << 10;
/// Dead rows count once they take one part in so many of the store. Fewer come and go with every vacuum.
const DEAD_PARTS: u64 = 8;

/// The space of one log.
#[derive(Default)]
pub(super) struct Account {
    size_limit: RefCell<SizeLimit>,
    space: Cell<Option<Space>>,
    /// `None`: the log has no budget.
    budget: Cell<Option<Budget>>,
    is_full: Cell<bool>,
    /// The largest snapshot in the demand for that budget.
    pub largest_bytes: Cell<u64>,
    /// The dead rows that count, as of the last measurement.
    dead_bytes: Cell<u64>,
    /// Size of the segments, as of the last change of their number.
    log_bytes: Cell<u64>,
    /// Bytes of the snapshots that are being written.
    reserved_bytes: Cell<u64>,
    /// Bytes of the queue segments that are being written.
    segment_bytes: Cell<u64>,
    /// Bytes of the snapshots and queue segments that were finished after the last measurement began.
    unmeasured_bytes: Cell<u64>,
    /// Since when the log has been too long without losing a segment.
    congested_since: Cell<Option<Instant>>,
    relieved: Notify,
    /// It is worth measuring again.
    pub changed: Notify,
}

/// Room for a snapshot, until it is dropped.
pub struct Reservation {
    account: Rc<Account>,
    bytes: u64,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let account = &self.account;
        account.reserved_bytes.set(account.reserved_bytes.get() - self.bytes);
        account.unmeasured_bytes.set(account.unmeasured_bytes.get() + self.bytes);
        account.changed.notify_one();
    }
}

/// Room for a queue segment, until it is dropped.
pub(super) struct SegmentRoom<'a> {
    account: &'a Account,
    bytes: u64,
}

impl Drop for SegmentRoom<'_> {
    fn drop(&mut self) {
        let account = self.account;
        account.segment_bytes.set(account.segment_bytes.get() - self.bytes);
        account.unmeasured_bytes.set(account.unmeasured_bytes.get() + self.bytes);
        account.changed.notify_one();
    }
}

impl Account {
    pub(super) fn limit_to(&self, size_limit: SizeLimit) {
        self.size_limit.replace(size_limit);
    }

    pub(super) fn budget(&self) -> Option<Budget> {
        self.budget.get()
    }

    pub(super) fn is_full(&self) -> bool {
        self.is_full.get()
    }

    pub(super) fn dead_bytes(&self) -> u64 {
        self.dead_bytes.get()
    }

    /// Dead rows fill the store, but take no room from the queues: to drop messages would only make more of them.
    fn count_dead_rows(&self, fill: &mut Fill, bytes: u64) {
        let counts = fill.size_bytes > 0 && bytes > fill.size_bytes / DEAD_PARTS;
        self.dead_bytes.set(if counts { bytes } else { 0 });
        if counts {
            fill.used_bytes += bytes;
            fill.free_bytes = fill.free_bytes.saturating_sub(bytes);
            fill.is_full |= fill.free_bytes == 0;
            fill.percent = (fill.used_bytes * 100 / fill.size_bytes).max(fill.percent).min(100);
        }
    }

    /// Measures the store, and then makes the budget for `demand`: that of the replicas, and the bytes of queue segments.
    pub(super) async fn plan(&self, disk: &dyn Disk, demand: impl FnOnce() -> (Demand, QueueBytes)) -> Budget {
        let finished = self.unmeasured_bytes.get();
        match disk.space().await {
            Ok(space) => self.space.set(Some(space)),
            Err(error) => tracing::debug!(%error, "cannot measure the store"),
        }
        self.unmeasured_bytes.set(self.unmeasured_bytes.get().saturating_sub(finished));
        let space = self.space.get().unwrap_or(Space::unlimited(0));
        let (demand, queue_bytes) = demand();
        let mut budget = Budget::of(space, self.size_limit.borrow().bytes(), demand, queue_bytes, self.is_full());
        self.count_dead_rows(&mut budget.fill, disk.dead_bytes(demand.sharing_nodes));
        let fill = budget.fill;
        match (self.is_full.replace(fill.is_full), fill.is_full) {
            (false, true) => tracing::warn!(
                size_bytes = fill.size_bytes,
                free_bytes = fill.free_bytes,
                live_bytes = fill.live_bytes,
                "the store is full: messages that would be stored are refused; let subscribers take their queues, \
                 delete sessions or retained messages, or enlarge the store"
            ),
            (true, false) => tracing::info!(free_bytes = fill.free_bytes, "the store has room again"),
            _ => {}
        }
        self.budget.set(Some(budget));
        self.largest_bytes.set(demand.largest_bytes);
        budget
    }

    /// The segments have this size now.
    pub(super) fn note_log_bytes(&self, log_bytes: u64) {
        let has_shrunk = log_bytes < self.log_bytes.replace(log_bytes);
        if self.budget().is_some_and(|budget| log_bytes > budget.log_bytes_max) {
            let since = self.congested_since.get().filter(|_| !has_shrunk);
            self.congested_since.set(Some(since.unwrap_or_else(Instant::now)));
        } else if self.congested_since.take().is_some() {
            self.relieved.notify_waiters();
        }
    }

    pub(super) fn has_reservations(&self) -> bool {
        self.reserved_bytes.get() + self.unmeasured_bytes.get() > 0
    }

    pub(super) fn is_exceeded(&self) -> bool {
        self.budget().is_some_and(|budget| budget.is_exceeded_by(self.log_bytes.get())) || self.is_congested()
    }

    pub(super) fn is_congested(&self) -> bool {
        self.congested_since.get().is_some_and(|since| since.elapsed() < CONGESTED_FOR_MAX)
    }

    pub(super) async fn until_relieved(&self, deadline: Instant) {
        if self.is_congested() {
            // After the deadline the append is tried all the same.
            let _ = timeout_at(deadline, self.relieved.notified()).await;
        }
    }

    /// Room for a queue segment, unless it would take the last bytes of the log. It does not yield to snapshots, which wait for it.
    pub(super) fn reserve_queue_segment(&self, bytes: u64) -> Option<SegmentRoom<'_>> {
        let needed = bytes + self.segment_bytes.get() + self.unmeasured_bytes.get() + LOG_BYTES_MIN;
        if self.budget().is_some_and(|budget| needed > budget.writable_bytes) {
            return None;
        }
        self.segment_bytes.set(self.segment_bytes.get() + bytes);
        Some(SegmentRoom { account: self, bytes })
    }

    /// Room for a snapshot, if it fits. One alone may take nearly all that is left; several leave the log its room.
    pub(super) fn reserve(self: &Rc<Self>, bytes: u64) -> Option<Reservation> {
        let bytes = bytes + BLOCK_BYTES;
        if let Some(budget) = self.budget() {
            let reserved = self.reserved_bytes.get();
            let growth = if reserved == 0 { 0 } else { budget.log_bytes_max.saturating_sub(self.log_bytes.get()) };
            let for_log = growth.max(LOG_BYTES_MIN);
            if bytes + reserved + self.unmeasured_bytes.get() + for_log > budget.writable_bytes {
                return None;
            }
        }
        self.reserved_bytes.set(self.reserved_bytes.get() + bytes);
        Some(Reservation { account: self.clone(), bytes })
    }
}
