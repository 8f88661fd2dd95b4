//! Makes entries larger while the cluster thread is saturated.
//!
//! An entry costs as much as a dozen small messages, on every replica. A leader usually proposes the next entry as soon as the last one
//! is committed. If the thread never rests, or waits for a processor half of the time while many clients publish, it pauses instead: the
//! entries get fewer, and more messages are stored in a second. With time to spare a pause would only add latency, so it is as short as
//! keeps the thread from being saturated.
//!
//! Where the load is spread over many shards, each has too few commands for that. Their leaders then propose together, see [`Saturation`].

use std::collections::BTreeSet;
use std::time::Duration;

use mqtt_model::identity::ShardId;
use mqtt_runtime::event_loop::ThreadTimes;
use tokio::time::Instant;

use crate::limits::{
    ENTRY_BYTES_MAX, GATHERING_COMMANDS_MIN, GATHERING_PAUSE_MAX, GATHERING_PUBLISHERS_MIN, SATURATING_SHARDS_MIN,
    SHORT_GATHERING_PAUSE_MAX,
};

/// How often the pause is adjusted. The kernel counts a thread's time in steps of some milliseconds.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// By how much it grows or shrinks then.
const STEP: Duration = Duration::from_millis(2);

/// The size of an entry that was just committed, and the number of clients that publish to the shards of its leader.
#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    pub commands: usize,
    pub entry_bytes: usize,
    pub publishers: usize,
}

/// The pause after an entry of a busy shard, for all shards that a node leads.
#[derive(Debug, Default)]
pub(super) struct Gathering {
    pause: Duration,
    /// `replication.commit_delay_ms` is 0.
    is_short: bool,
    poll: Poll,
}

/// Whether the thread is nearly always runnable while several of its shards commit.
#[derive(Debug, Default)]
pub(super) struct Saturation {
    /// The shards that have committed since the last poll, up to [`SATURATING_SHARDS_MIN`].
    shards: BTreeSet<ShardId>,
    until: Option<Instant>,
    poll: Poll,
}

/// When the thread's times were last read, and what they were.
#[derive(Debug, Default)]
struct Poll(Option<(Instant, Option<ThreadTimes>)>);

impl Gathering {
    pub(super) fn new(commit_delay: Option<Duration>) -> Gathering {
        Gathering { is_short: commit_delay == Some(Duration::ZERO), ..Gathering::default() }
    }

    /// The pause after an entry. `times` tells for how long the thread has run, and waited for a processor, if that is known.
    pub(super) fn pause_after(
        &mut self,
        load: Load,
        now: Instant,
        times: impl FnOnce() -> Option<ThreadTimes>,
    ) -> Duration {
        let has_many_publishers = load.publishers >= GATHERING_PUBLISHERS_MIN;
        // The next entry of a quiet shard would not be larger, nor that after a nearly full one of few publishers.
        if load.commands < GATHERING_COMMANDS_MIN || (load.entry_bytes > ENTRY_BYTES_MAX / 2 && !has_many_publishers) {
            return Duration::ZERO;
        }
        if let Some((running, waiting)) = self.poll.shares(now, times) {
            let pause_max = if self.is_short { SHORT_GATHERING_PAUSE_MAX } else { GATHERING_PAUSE_MAX };
            // A thread that shares its processor also sleeps while the others have it, so it is never runnable all the time.
            self.pause = match (running + waiting, if has_many_publishers { waiting } else { 0.0 }) {
                (0.94.., _) | (_, 0.5..) => (self.pause + STEP).min(pause_max),
                (0.88.., _) | (_, 0.44..) => self.pause,
                (0.5.., _) => self.pause.saturating_sub(STEP),
                _ => Duration::ZERO,
            };
        }
        self.pause
    }
}

impl Saturation {
    /// A shard has committed an entry.
    pub(super) fn committed(&mut self, shard: ShardId, now: Instant, times: impl FnOnce() -> Option<ThreadTimes>) {
        if self.shards.len() < SATURATING_SHARDS_MIN {
            self.shards.insert(shard);
        } else if let Some((running, waiting)) = self.poll.shares(now, times) {
            // Proposing together relieves the thread, which must not end it.
            let threshold = if self.lasts(now) { 0.55 } else { 0.8 };
            self.until = (running + waiting >= threshold).then(|| now + 2 * POLL_INTERVAL);
            self.shards.clear();
        }
    }

    pub(super) fn lasts(&self, now: Instant) -> bool {
        self.until.is_some_and(|until| now < until)
    }
}

impl Poll {
    /// The [`shares`] since the last poll, or 0 if they are unknown; `None` until the next one is due.
    fn shares(&mut self, now: Instant, times: impl FnOnce() -> Option<ThreadTimes>) -> Option<(f32, f32)> {
        self.0.is_none_or(|(at, _)| now >= at + POLL_INTERVAL).then(|| {
            let times = times();
            let before = self.0.replace((now, times));
            before.and_then(|(at, before)| shares(before?, times?, now - at)).unwrap_or_default()
        })
    }
}

/// The shares of an interval in which a thread has run, and has waited for a processor.
fn shares(before: ThreadTimes, after: ThreadTimes, interval: Duration) -> Option<(f32, f32)> {
    let share = |before, after: Duration| Some(after.checked_sub(before)?.div_duration_f32(interval));
    share(before.running, after.running).zip(share(before.waiting, after.waiting))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FEW: Load =
        Load { commands: GATHERING_COMMANDS_MIN, entry_bytes: 1000, publishers: GATHERING_PUBLISHERS_MIN - 1 };
    const MANY: Load = Load { publishers: GATHERING_PUBLISHERS_MIN, ..FEW };

    /// The pauses in milliseconds after polls of a thread that has run, and has waited, for so many percent of the time.
    fn pauses(gathering: &mut Gathering, load: Load, percents: &[(u32, u32)]) -> Vec<u128> {
        let (mut now, mut times) = (Instant::now(), ThreadTimes::default());
        let poll = |(running, waiting): &(u32, u32)| {
            now += POLL_INTERVAL;
            times.running += POLL_INTERVAL * *running / 100;
            times.waiting += POLL_INTERVAL * *waiting / 100;
            gathering.pause_after(load, now, || Some(times)).as_millis()
        };
        percents.iter().map(poll).collect()
    }

    #[test]
    fn the_pause_grows_while_the_thread_is_saturated_and_ends_when_it_has_time() {
        let percents = [100, 80, 100, 100, 90, 100, 70, 30].map(|running| (running, 0));
        assert_eq!(pauses(&mut Gathering::default(), FEW, &percents), [0, 0, 2, 4, 4, 6, 4, 0]);
        assert_eq!(pauses(&mut Gathering::default(), FEW, &[(100, 0); 20]).pop(), Some(20));
        assert_eq!(pauses(&mut Gathering::new(Some(Duration::ZERO)), FEW, &[(100, 0); 20]).pop(), Some(10));
    }

    #[test]
    fn with_many_publishers_the_pause_grows_while_the_thread_waits_for_a_processor_half_of_the_time() {
        let percents = [0, 35, 60, 60, 45, 60, 40, 20].map(|waiting| (15, waiting));
        assert_eq!(pauses(&mut Gathering::default(), MANY, &percents), [0, 0, 2, 4, 4, 6, 4, 0]);
        assert_eq!(pauses(&mut Gathering::default(), FEW, &percents), [0; 8]);
    }

    #[test]
    fn saturation_needs_several_busy_shards_and_lasts_until_the_thread_has_much_time() {
        let saturated = |shards: u16| {
            let (mut saturation, mut now, mut times) = (Saturation::default(), Instant::now(), ThreadTimes::default());
            let polls = [0, 70, 90, 60, 50, 90].map(|percent| {
                now += POLL_INTERVAL;
                times.waiting += POLL_INTERVAL * percent / 100;
                (0..20).for_each(|entry| saturation.committed(ShardId(entry % shards), now, || Some(times)));
                saturation.lasts(now)
            });
            assert!(!saturation.lasts(now + 2 * POLL_INTERVAL), "it ends with the load");
            polls
        };
        assert_eq!(saturated(3), [false, false, true, true, false, true]);
        assert_eq!(saturated(2), [false; 6]);
    }

    #[test]
    fn a_quiet_shard_and_one_with_large_entries_of_few_publishers_never_pause() {
        for (load, pause) in [
            (Load { commands: GATHERING_COMMANDS_MIN - 1, ..MANY }, 0),
            (Load { entry_bytes: ENTRY_BYTES_MAX, ..FEW }, 0),
            (Load { entry_bytes: ENTRY_BYTES_MAX, ..MANY }, 2),
        ] {
            assert_eq!(pauses(&mut Gathering::default(), load, &[(100, 0); 2]), [0, pause], "{load:?}");
        }
    }
}
