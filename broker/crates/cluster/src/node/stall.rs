//! Notices that this node's store has stopped: a disk that hangs returns no error, and the other replicas hide it from the clients.
//!
//! Time is counted in beats, of which a node that is paused or starved has none. So only the store is blamed.

use mqtt_storage::Health;

use crate::node::{BEAT, ClusterNode};

/// The store has stalled when it has stored nothing for so many beats although it had to.
const STALLED_BEATS: u32 = 50;
/// A log that has had nothing to write for so many beats is given something, since only a write shows that a disk hangs.
const IDLE_BEATS: u32 = 100;

#[derive(Default)]
pub(super) struct Stall {
    /// The bytes that the log had written or refused at the last beat.
    finished_bytes: u64,
    blocked_beats: u32,
    idle_beats: u32,
    /// Why the store has stalled, while it has.
    reason: Option<String>,
}

impl Stall {
    pub(super) fn reason(&self) -> Option<&str> {
        self.reason.as_deref()
    }

    /// Returns whether the log needs a write to be judged by.
    fn beat(&mut self, appended_bytes: u64, queued_bytes: u64, health: &Health) -> bool {
        let finished_bytes = appended_bytes - queued_bytes;
        let is_still = std::mem::replace(&mut self.finished_bytes, finished_bytes) == finished_bytes;
        let error = match health {
            Health::Short(error) | Health::Failed(error) => Some(error),
            // A full store still delivers and deletes.
            Health::Healthy | Health::Full => None,
        };
        let is_blocked = error.is_some() || (is_still && queued_bytes > 0);
        self.blocked_beats = if is_blocked { self.blocked_beats.saturating_add(1) } else { 0 };
        let hangs = || format!("its disk has not finished a write for {} seconds", (BEAT * STALLED_BEATS).as_secs());
        self.reason = (self.blocked_beats >= STALLED_BEATS).then(|| error.cloned().unwrap_or_else(hangs));
        self.idle_beats = if is_still && queued_bytes == 0 { self.idle_beats % IDLE_BEATS + 1 } else { 0 };
        self.idle_beats == IDLE_BEATS
    }
}

impl ClusterNode {
    /// Called at each beat with the health of the log, to which it adds a stall.
    pub(super) fn watch_store(&self, health: Health) -> Health {
        let mut stall = self.stall.borrow_mut();
        let had_stalled = stall.reason.is_some();
        let is_idle = stall.beat(self.log.appended_bytes(), self.log.usage().queued_bytes as u64, &health);
        // Without other members, no promise of a failover depends on it.
        if is_idle && self.membership.borrow().serves() && !self.is_alone() {
            // The health of the log tells of a failure.
            self.spawn(|this| async move { drop(this.log.confirm().await) });
        }
        match (had_stalled, stall.reason()) {
            (false, Some(reason)) => tracing::warn!(reason, "this node cannot store anything; stop no other node"),
            (true, None) => tracing::info!("this node stores again"),
            _ => {}
        }
        match (health, stall.reason()) {
            (Health::Healthy | Health::Full, Some(reason)) => Health::Short(reason.to_owned()),
            (health, _) => health,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn k12_a_store_has_stalled_when_it_finishes_nothing_and_not_when_it_is_always_behind() {
        let mut stall = Stall::default();
        for beat in 0..10 * u64::from(STALLED_BEATS) {
            let finished_bytes = beat / u64::from(STALLED_BEATS - 1);
            stall.beat(1_000 + beat, 1_000 + beat - finished_bytes, &Health::Healthy);
            assert_eq!(stall.reason(), None);
        }
        for (health, queued_bytes, reason) in [
            (Health::Healthy, 1, Some("its disk has not finished a write for 5 seconds")),
            (Health::Full, 0, None),
            (Health::Short("away".into()), 0, Some("away")),
            (Health::Failed("sync failed".into()), 0, Some("sync failed")),
            (Health::Healthy, 0, None),
        ] {
            (0..=STALLED_BEATS).for_each(|_| _ = stall.beat(9_000, queued_bytes, &health));
            assert_eq!(stall.reason(), reason);
        }
    }

    #[test]
    fn only_a_log_without_writes_is_given_some() {
        let writes = |interval_beats: u32| {
            let mut stall = Stall::default();
            (0..3 * IDLE_BEATS).filter(|beat| stall.beat((beat / interval_beats).into(), 0, &Health::Healthy)).count()
        };
        assert_eq!([IDLE_BEATS - 1, u32::MAX].map(writes), [0, 3]);
    }
}
