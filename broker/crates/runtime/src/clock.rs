//! The clocks of a process: steady time, wall time, the cluster's time, and the end of its lease.
//!
//! All parts of a node use the same [`Clock`], so they never disagree about the time, and a simulation can control it.
//!
//! - *Steady time* never goes back, cannot be set, and continues while the machine is suspended. Leases use it.
//! - *Wall time* is for people, and for how long the whole cluster was down. It may jump, so cluster time approaches it only slowly.
//! - *Cluster time* decides when sessions, wills and messages expire, on every node. The leader of the control group sends it
//!   with each renewal of a lease; between renewals, a node advances it by its steady clock for a limited time.
//!
//! Deliberately absent: the decision what the cluster's time is (`cluster::control::time`), and timers (tokio's or a worker's
//! wheel), which only decide when a clock is read.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

/// How far a node advances the cluster's time by its own clock, in milliseconds. If a steady clock leaps (a restored
/// virtual machine, a broken clock), the cluster's time is wrong by at most this, and the next renewal corrects it.
pub const CLUSTER_TIME_AHEAD_MAX_MS: u64 = 2_000;

/// Returns milliseconds.
pub type Source = Box<dyn Fn() -> u64 + Send + Sync>;

/// The clocks of a process. Clones share the same clocks.
#[derive(Clone)]
pub struct Clock(Arc<Shared>);

struct Shared {
    steady_ms: Source,
    wall_ms: Source,
    /// Cluster time minus steady time.
    offset_ms: AtomicI64,
    /// Cluster time does not pass this before the next renewal; 0 while the cluster's time is not known.
    limit_ms: AtomicU64,
    /// Steady time at which this process's lease ends.
    lease_until_ms: AtomicU64,
    /// How often the cluster has ended an incarnation of this node while the process was running.
    fences: AtomicU64,
}

impl Clock {
    /// The clocks of the system.
    pub fn system() -> Clock {
        Clock::of(Box::new(|| read(mqtt_platform::STEADY_CLOCK)), Box::new(|| read(libc::CLOCK_REALTIME)))
    }

    /// Clocks with the given sources: steady milliseconds since any moment, and wall milliseconds since the Unix epoch.
    pub fn of(steady_ms: Source, wall_ms: Source) -> Clock {
        Clock(Arc::new(Shared {
            steady_ms,
            wall_ms,
            offset_ms: AtomicI64::new(0),
            limit_ms: AtomicU64::new(0),
            lease_until_ms: AtomicU64::new(0),
            fences: AtomicU64::new(0),
        }))
    }

    /// Steady time in milliseconds since a moment that differs between processes.
    pub fn steady_ms(&self) -> u64 {
        (self.0.steady_ms)()
    }

    /// Wall time in milliseconds since the Unix epoch, for people.
    pub fn wall_ms(&self) -> u64 {
        (self.0.wall_ms)()
    }

    /// Cluster time in milliseconds; 0 until it is known. It is near the Unix time unless the clocks were set after the
    /// cluster was bootstrapped.
    pub fn cluster_ms(&self) -> u64 {
        // In the opposite order of `follow`, so that a mix of old and new values stays below the limit.
        let limit_ms = self.0.limit_ms.load(Ordering::Acquire);
        let offset_ms = self.0.offset_ms.load(Ordering::Acquire);
        self.steady_ms().saturating_add_signed(offset_ms).min(limit_ms)
    }

    /// The cluster's time, if it is known.
    pub fn known_cluster_ms(&self) -> Option<u64> {
        let now_ms = self.cluster_ms();
        (self.0.limit_ms.load(Ordering::Acquire) > 0).then_some(now_ms)
    }

    /// The cluster's time according to the steady clock, however old the last renewal is; `None` before the first.
    pub fn estimated_cluster_ms(&self) -> Option<u64> {
        self.estimated_cluster_at_ms(self.steady_ms())
    }

    /// The same at a steady time. A caller that goes on to [`Clock::follow`] must not read the steady clock twice: the time between
    /// the readings would be added to the cluster's.
    pub fn estimated_cluster_at_ms(&self, steady_ms: u64) -> Option<u64> {
        let known = self.0.limit_ms.load(Ordering::Acquire) > 0;
        known.then(|| steady_ms.saturating_add_signed(self.0.offset_ms.load(Ordering::Acquire)))
    }

    /// The wall time that corresponds to a cluster time.
    pub fn wall_at_ms(&self, cluster_ms: u64) -> u64 {
        let ahead_ms = i128::from(cluster_ms) - i128::from(self.cluster_ms());
        u64::try_from(i128::from(self.wall_ms()) + ahead_ms).unwrap_or(0)
    }

    /// Sets the cluster's time: it was `cluster_ms` when this clock's steady time was `steady_ms`. The only member of a
    /// cluster advances `without_limit`, since no other clock can disagree.
    pub fn follow(&self, cluster_ms: u64, steady_ms: u64, without_limit: bool) {
        let limit_ms = if without_limit { u64::MAX } else { cluster_ms.saturating_add(CLUSTER_TIME_AHEAD_MAX_MS) };
        let offset_ms = i64::try_from(i128::from(cluster_ms) - i128::from(steady_ms)).unwrap_or(0);
        self.0.offset_ms.store(offset_ms, Ordering::Release);
        self.0.limit_ms.store(limit_ms.max(1), Ordering::Release);
    }

    /// Extends this process's lease to a steady time; 0 ends it.
    pub fn hold_lease_until(&self, steady_ms: u64) {
        self.0.lease_until_ms.store(steady_ms, Ordering::Release);
    }

    /// The incarnation that held the lease has ended: output that it has produced must not be sent any more.
    pub fn fence(&self) {
        self.0.lease_until_ms.store(0, Ordering::Release);
        self.0.fences.fetch_add(1, Ordering::Release);
    }

    /// Whether this process holds its lease, for a part of it that knows of `fences_heard` ended incarnations.
    pub fn may_promise(&self, fences_heard: u64) -> bool {
        // Read the lease first: if it belongs to a later incarnation, the following read sees the fence before it too.
        let until_ms = self.0.lease_until_ms.load(Ordering::Acquire);
        until_ms > self.steady_ms() && self.0.fences.load(Ordering::Acquire) <= fences_heard
    }
}

impl fmt::Debug for Clock {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Clock").field("cluster_ms", &self.cluster_ms()).finish_non_exhaustive()
    }
}

/// Reads a system clock in milliseconds.
fn read(clock: libc::clockid_t) -> u64 {
    let mut now = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `now` is valid for writing. Both clocks exist on every supported system; on an error `now` stays 0.
    unsafe { libc::clock_gettime(clock, &raw mut now) };
    let (seconds, nanos) = (u64::try_from(now.tv_sec).unwrap_or(0), u64::try_from(now.tv_nsec).unwrap_or(0));
    seconds * 1_000 + nanos / 1_000_000
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A clock whose steady time the test sets.
    fn clock_by_hand() -> (Clock, Arc<AtomicU64>) {
        let shown = Arc::new(AtomicU64::new(10_000));
        let (steady, wall) = (shown.clone(), shown.clone());
        let wall_ms = move || 1_800_000_000_000 + wall.load(Ordering::Relaxed);
        (Clock::of(Box::new(move || steady.load(Ordering::Relaxed)), Box::new(wall_ms)), shown)
    }

    #[test]
    fn the_system_has_a_steady_and_a_wall_clock() {
        let clock = Clock::system();
        assert!(clock.steady_ms() > 0);
        assert!(clock.wall_ms() > 1_700_000_000_000);
    }

    #[test]
    fn cluster_time_advances_with_the_steady_clock_and_only_a_little_way() {
        let (clock, shown) = clock_by_hand();
        assert_eq!((clock.cluster_ms(), clock.known_cluster_ms()), (0, None));
        clock.follow(500_000, 10_000, false);
        shown.store(10_150, Ordering::Relaxed);
        assert_eq!(clock.cluster_ms(), 500_150);
        shown.fetch_add(7_200_000, Ordering::Relaxed);
        assert_eq!(clock.cluster_ms(), 500_000 + CLUSTER_TIME_AHEAD_MAX_MS, "its clock has leapt");
        clock.follow(500_300, clock.steady_ms(), false);
        shown.fetch_add(100, Ordering::Relaxed);
        assert_eq!(clock.cluster_ms(), 500_400, "a renewal corrects it");
        clock.follow(500_400, clock.steady_ms(), true);
        shown.fetch_add(7_200_000, Ordering::Relaxed);
        assert_eq!(clock.cluster_ms(), 7_700_400, "the only member has nobody to ask");
    }

    #[test]
    fn a_lease_ends_with_its_time_and_with_its_incarnation() {
        let (clock, shown) = clock_by_hand();
        assert!(!clock.may_promise(0));
        clock.hold_lease_until(11_000);
        assert!(clock.may_promise(0));
        shown.store(11_000, Ordering::Relaxed);
        assert!(!clock.may_promise(0));
        clock.hold_lease_until(12_000);
        assert!(clock.may_promise(0));
        clock.fence();
        clock.hold_lease_until(13_000);
        assert!(!clock.may_promise(0), "it has not heard that the incarnation is over");
        assert!(clock.may_promise(1));
    }

    #[test]
    fn people_are_shown_wall_time() {
        let (clock, shown) = clock_by_hand();
        clock.follow(1_000, 10_000, false);
        shown.store(10_500, Ordering::Relaxed);
        assert_eq!(clock.wall_at_ms(2_500), 1_800_000_011_500);
    }
}
