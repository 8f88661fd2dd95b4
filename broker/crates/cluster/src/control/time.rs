//! Decides what the cluster's time is, from the reports of a majority to the leader of the control group.
//!
//! While the cluster lives, its time advances with the steady clocks of its nodes, and wall clocks only [`slew`] it. The
//! leader uses its own steady clock, unless that differs from the median of the voters': a single steady clock that
//! leaps changes nothing. Only if no node of a majority knows the time (at the bootstrap, or after all were down) do
//! wall clocks tell how much time has passed: the median of a majority, so that one wrong clock decides nothing. The
//! time never goes back behind the time of applied entries.
//!
//! Pure: the reports are the input.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

/// What a member reports about its clocks with each renewal of its lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimeReport {
    /// The cluster's time by its steady clock, if this process knows it.
    pub cluster_ms: Option<u64>,
    /// The latest time in the entries that its replicas have applied.
    pub applied_ms: u64,
    /// The time of its wall clock.
    pub wall_ms: u64,
}

/// The cluster's time, as granted with a lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClusterTime {
    /// The cluster's time when the leader answered.
    pub cluster_ms: u64,
    /// The median of the members' wall clocks at that moment.
    pub wall_ms: u64,
}

/// A node whose wall clock differs by this much from those of most members reports it as wrong.
pub(crate) const WALL_CLOCK_DIFFERS_MS: u64 = 5_000;

/// The stored difference between wall clocks and the cluster's time is updated when it has changed by this much.
pub(crate) const WALL_OFFSET_CHANGE_MIN_MS: u64 = 1_000;

/// Older reports are ignored.
pub(crate) const REPORT_FRESH_MS: u64 = 2_000;

/// If the leader's steady clock differs by this much from the median of the voters', it has leapt or stood still.
pub(crate) const STEADY_CLOCK_DIFFERS_MS: u64 = 1_000;

/// A report may have waited so long in a process that stood still, and then shows a time that is behind by as much.
const REPORT_DELAY_MAX_MS: u64 = 60_000;

/// The cluster's time is slewed by one millisecond at most once in this time.
pub(crate) const SLEW_INTERVAL_MS: u64 = 100;

/// A smaller difference from the wall clocks is left alone.
const SLEW_FROM_MS: i64 = 10;

/// Wall clocks that are further ahead were set. Catching up with them would expire sessions and messages early.
const SLEW_FORWARD_MAX_MS: i64 = 10_000;

impl TimeReport {
    /// How far its wall clock is ahead of the cluster's time. A delay of the report does not change that.
    pub(crate) fn wall_ahead_ms(&self) -> Option<i64> {
        Some(offset(self.wall_ms, self.cluster_ms?))
    }

    /// The same report, as it would read now if it arrived `by_ms` ago.
    #[must_use]
    pub fn aged(self, by_ms: u64) -> TimeReport {
        let cluster_ms = self.cluster_ms.map(|ms| ms.saturating_add(by_ms));
        TimeReport { cluster_ms, wall_ms: self.wall_ms.saturating_add(by_ms), ..self }
    }
}

/// Agrees on the time from recent reports of a majority of the voters. `own_ms` is the time by the leader's steady
/// clock, if known; `wall_offset_ms` tells how far wall clocks were last ahead of the cluster's time. `None` without
/// reports.
pub(crate) fn agree(own_ms: Option<u64>, reports: &[TimeReport], wall_offset_ms: i64) -> Option<u64> {
    let applied_ms = reports.iter().map(|report| report.applied_ms).max()?;
    if let Some(known_ms) = median(reports.iter().filter_map(|report| report.cluster_ms)) {
        let own_ms = own_ms.filter(|own_ms| own_ms.abs_diff(known_ms) <= STEADY_CLOCK_DIFFERS_MS);
        return own_ms.or(Some(known_ms.max(applied_ms)));
    }
    let wall_ms = median(reports.iter().map(|report| report.wall_ms))?;
    Some(u64::try_from(i128::from(wall_ms) - i128::from(wall_offset_ms)).unwrap_or(0).max(applied_ms))
}

/// Whether the reports are behind the leader's time `own_ms` only because they were delayed. Their wall clocks are then behind the
/// leader's `wall_ms` by just as much, which is not so after a leap of a steady clock.
pub(crate) fn are_delayed(own_ms: u64, wall_ms: u64, reports: &[TimeReport]) -> bool {
    let explains = |report: &&TimeReport| {
        let delay_ms = report.cluster_ms.map(|known_ms| own_ms.abs_diff(known_ms));
        let leap_ms = report.wall_ahead_ms().map(|ahead_ms| ahead_ms.abs_diff(offset(wall_ms, own_ms)));
        delay_ms.is_some_and(|ms| ms <= REPORT_DELAY_MAX_MS) && leap_ms.is_some_and(|ms| ms <= STEADY_CLOCK_DIFFERS_MS)
    };
    median(reports.iter().filter_map(|report| report.cluster_ms)).is_some_and(|known_ms| known_ms < own_ms)
        && reports.iter().filter(explains).count() > reports.len() / 2
}

/// The millisecond, if any, that brings the cluster's time closer to the wall clocks of most reports. People read stored times as wall time.
pub(crate) fn slew(reports: &[TimeReport]) -> i64 {
    let most_are = |range: RangeInclusive<i64>| {
        reports.iter().filter_map(TimeReport::wall_ahead_ms).filter(|ms| range.contains(ms)).count() > reports.len() / 2
    };
    i64::from(most_are(SLEW_FROM_MS..=SLEW_FORWARD_MAX_MS)) - i64::from(most_are(i64::MIN..=-SLEW_FROM_MS))
}

/// A member's time after a renewal. The leader read `granted_ms` at some moment of the round trip, so the member keeps its own time if
/// that fits. Any guess at the moment would add its error to the leader's own clock with each renewal.
pub(crate) fn follow(own_ms: Option<u64>, granted_ms: u64, round_trip_ms: u64) -> u64 {
    own_ms.unwrap_or(granted_ms).clamp(granted_ms, granted_ms.saturating_add(round_trip_ms))
}

/// How far a wall clock is ahead of the cluster's time.
pub(crate) fn offset(wall_ms: u64, cluster_ms: u64) -> i64 {
    i64::try_from(i128::from(wall_ms) - i128::from(cluster_ms)).unwrap_or(0)
}

/// The middle value; the lower one of two.
pub(crate) fn median<T: Ord + Copy>(values: impl Iterator<Item = T>) -> Option<T> {
    let mut values: Vec<T> = values.collect();
    values.sort_unstable();
    values.get(values.len().checked_sub(1)? / 2).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOON: u64 = 1_800_000_000_000;
    const HOUR: u64 = 3_600_000;

    fn report(cluster_ms: Option<u64>, applied_ms: u64, wall_ms: u64) -> TimeReport {
        TimeReport { cluster_ms, applied_ms, wall_ms }
    }

    #[test]
    fn a_founder_begins_with_its_wall_clock() {
        assert_eq!(agree(None, &[report(None, 0, NOON)], 0), Some(NOON));
        assert_eq!(agree(None, &[], 0), None);
    }

    /// Regression test for rabbitmq/rabbitmq-server#3769, eclipse-mosquitto/mosquitto#2205, #2682, #3405: the clock is
    /// set, or the machine sleeps: messages with an expiry vanish.
    #[test]
    fn wall_clocks_do_not_matter_while_anybody_knows_the_time() {
        let reports = [report(Some(NOON), NOON - 5, NOON + 2 * HOUR), report(None, NOON - 9, NOON - 2 * HOUR)];
        assert_eq!(agree(None, &reports, 0), Some(NOON), "a leader that has just started");
        assert_eq!(agree(Some(NOON + 300), &reports, 0), Some(NOON + 300), "one that counts on");
    }

    #[test]
    fn one_steady_clock_that_leaps_moves_nothing() {
        let reports = |own_ms| [Some(own_ms), Some(NOON), Some(NOON + 9)].map(|known| report(known, NOON - 5, NOON));
        for own_ms in [NOON + 2 * HOUR, NOON - 2 * HOUR] {
            assert!((NOON..=NOON + 9).contains(&agree(Some(own_ms), &reports(own_ms), 0).unwrap()));
        }
        let suspended = [Some(NOON + HOUR); 3].map(|known| report(known, NOON, NOON));
        assert_eq!(agree(Some(NOON + HOUR), &suspended, 0), Some(NOON + HOUR), "all machines slept for an hour");
    }

    #[test]
    fn a_slow_renewal_moves_only_a_clock_that_is_wrong() {
        for own_ms in [NOON, NOON + 700, NOON + 900] {
            assert_eq!(follow(Some(own_ms), NOON, 900), own_ms);
        }
        assert_eq!(
            [None, Some(NOON - HOUR), Some(NOON + HOUR)].map(|own_ms| follow(own_ms, NOON, 6)),
            [NOON, NOON, NOON + 6]
        );
    }

    #[test]
    fn delayed_reports_are_told_from_a_leap() {
        let reports = [report(Some(NOON), NOON, NOON); 3];
        assert!(are_delayed(NOON + 1_500, NOON + 1_500, &reports));
        assert!(!are_delayed(NOON + 1_500, NOON, &reports), "the steady clock has leapt");
        assert!(!are_delayed(NOON + HOUR, NOON + HOUR, &reports), "both clocks have leapt");
        assert!(!are_delayed(NOON - 1_500, NOON - 1_500, &reports), "both clocks have stood still");
    }

    #[test]
    fn the_time_is_slewed_towards_most_wall_clocks_unless_they_were_set_forward() {
        for (walls, step_ms) in [
            (&[NOON + 3, NOON - 3, NOON][..], 0),
            (&[NOON + 500, NOON + 400, 0], 1),
            (&[NOON - HOUR, NOON - 400, NOON], -1),
            (&[NOON - HOUR, NOON], 0),
            (&[NOON + HOUR], 0),
        ] {
            let reports: Vec<_> = walls.iter().map(|wall_ms| report(Some(NOON), NOON, *wall_ms)).collect();
            assert_eq!(slew(&reports), step_ms, "{walls:?}");
        }
    }

    #[test]
    fn a_report_is_as_old_as_it_is() {
        assert_eq!(report(Some(NOON), 7, NOON + 5).aged(300), report(Some(NOON + 300), 7, NOON + 305));
    }

    #[test]
    fn after_all_were_down_one_wrong_wall_clock_decides_nothing() {
        let stopped = NOON - HOUR;
        for wrong in [0, NOON - 2 * HOUR, NOON + 2 * HOUR] {
            let walls = [NOON + 1, wrong, NOON + 2];
            let agreed = agree(None, &walls.map(|wall_ms| report(None, stopped, wall_ms)), 0);
            assert!(agreed.is_some_and(|ms| (NOON + 1..=NOON + 2).contains(&ms)), "{agreed:?} with one at {wrong}");
        }
    }

    #[test]
    fn time_goes_on_from_what_was_applied_when_the_clocks_are_behind() {
        assert_eq!(agree(None, &[report(None, NOON, 1_000), report(None, NOON - 3, 1_500)], 0), Some(NOON));
    }

    #[test]
    fn clocks_that_were_set_while_the_cluster_lived_take_no_time_from_it() {
        // Bootstrapped with a clock at 1970 that was set right later: 56 years have not passed.
        let (applied, offset) = (5 * HOUR, offset(NOON, 5 * HOUR));
        assert_eq!(agree(None, &[report(None, applied, NOON + HOUR)], offset), Some(6 * HOUR));
    }

    #[test]
    fn the_median_of_two_is_the_lower() {
        assert_eq!(median([3, 1].into_iter()), Some(1));
        assert_eq!(median([9, 1, 5].into_iter()), Some(5));
        assert_eq!(median(std::iter::empty::<u64>()), None);
    }
}
