//! Tells a member of a shared subscription that has stalled from one that works on a long job. Neither acknowledges anything.
//!
//! A member that is skipped leaves a whole burst to the others, however long that takes them. So it has time for a job before anything
//! is known of it, and afterwards is measured by its own pace.

use crate::limits::{MEMBER_PACE_FACTOR, MEMBER_PILE_MESSAGES, MEMBER_PILE_STALLED_MS, MEMBER_STALLED_MS};
use crate::worker::ticks;

/// The progress of a member with a persistent session. Its backlog is in a shard, so it never lags.
#[derive(Debug, Default)]
pub(super) struct BusyMember {
    /// About how many messages it has acknowledged.
    acknowledged: u64,
    /// Ticks with messages in flight since it has acknowledged one.
    silent_ticks: u32,
    /// Those of them with a pile in flight.
    pile_ticks: u32,
    /// The ticks that it has needed for a message: the longest time, which each quicker one lowers by an eighth.
    pace_ticks: u32,
}

impl BusyMember {
    /// Called at every tick, with the number of the last message that it was sent, and how many are in flight.
    pub(super) fn tick(&mut self, sent_to: u64, in_flight: usize) {
        let acknowledged = sent_to.saturating_sub(in_flight as u64);
        if std::mem::replace(&mut self.acknowledged, acknowledged) != acknowledged
            || (in_flight == 0 && self.silent_ticks > 0)
        {
            self.pace_ticks = self.silent_ticks.max(self.pace_ticks - self.pace_ticks.div_ceil(8));
            (self.silent_ticks, self.pile_ticks) = (0, 0);
        }
        self.silent_ticks = self.silent_ticks.saturating_add((in_flight > 0).into());
        self.pile_ticks = self.pile_ticks.saturating_add((in_flight >= MEMBER_PILE_MESSAGES).into());
    }

    pub(super) fn is_stalled(&self) -> bool {
        self.silent_ticks > self.allowed_ticks()
            && (self.silent_ticks > ticks(MEMBER_STALLED_MS) || self.pile_ticks > ticks(MEMBER_PILE_STALLED_MS))
    }

    /// Whether it has nothing in flight, and is so quick that its pace makes no difference.
    pub(super) fn may_be_forgotten(&self) -> bool {
        self.silent_ticks == 0 && self.allowed_ticks() <= ticks(MEMBER_PILE_STALLED_MS)
    }

    fn allowed_ticks(&self) -> u32 {
        self.pace_ticks.saturating_mul(MEMBER_PACE_FACTOR)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::TICK_MS;

    const SECOND: u64 = 1000 / TICK_MS;

    /// The seconds after which a member stalls that has done jobs of so many seconds, and keeps so many messages in flight.
    fn stalls_after(jobs: &[u64], in_flight: usize) -> u64 {
        let (mut member, mut sent_to) = (BusyMember::default(), in_flight as u64);
        for seconds in jobs {
            (0..(seconds * SECOND).max(1)).for_each(|_| member.tick(sent_to, in_flight));
            sent_to += 1;
        }
        let mut tick = || {
            member.tick(sent_to, in_flight);
            member.is_stalled()
        };
        (0..10_000).find(|_| tick()).unwrap() / SECOND
    }

    #[test]
    fn a_quick_or_unknown_member_stalls_sooner_if_messages_pile_up() {
        for jobs in [&[][..], &[0, 0, 0]] {
            assert_eq!([1, 31, 32].map(|in_flight| stalls_after(jobs, in_flight)), [10, 10, 4]);
        }
    }

    #[test]
    fn a_slow_member_has_three_times_as_long_as_its_recent_jobs() {
        assert_eq!([stalls_after(&[3], 100), stalls_after(&[60, 60], 1), stalls_after(&[60, 1], 1)], [9, 180, 157]);
        assert_eq!(stalls_after(&[&[600][..], &[0; 50]].concat(), 100), 4, "one outage is forgotten");
    }

    #[test]
    fn the_pace_of_a_slow_member_outlasts_an_idle_time() {
        for (seconds, is_forgotten) in [(1, true), (3, false)] {
            let mut member = BusyMember::default();
            (0..seconds * SECOND).for_each(|_| member.tick(1, 1));
            assert!(!member.may_be_forgotten());
            (0..1_000).for_each(|_| member.tick(1, 0));
            assert_eq!((member.may_be_forgotten(), member.is_stalled()), (is_forgotten, false));
        }
    }
}
