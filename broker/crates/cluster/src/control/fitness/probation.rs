//! The time for which a member has to be well after a failure. It doubles with each relapse.

use mqtt_model::faults::{self, Bug};
use serde::{Deserialize, Serialize};

/// The probation after a first failure.
const FIRST_MS: u32 = 2_000;
const LONGEST_MS: u32 = 24_000;
/// Further failures would not make it longer.
const FAILURES_MAX: u8 = 5;
/// One failure is forgiven after this time without another.
const FORGIVEN_AFTER_MS: u32 = 60_000;

/// It has durations and no instants, so that the next control leader can continue it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Probation {
    is_failing: bool,
    /// The failures that are not forgiven.
    failures: u8,
    left_ms: u32,
    /// The time since the last failure, or since one was last forgiven.
    well_for_ms: u32,
}

impl Probation {
    /// Notes how the member has been for `elapsed_ms`. True if a failure has begun.
    pub(super) fn observe(&mut self, is_failing: bool, elapsed_ms: u32) -> bool {
        let begins = !std::mem::replace(&mut self.is_failing, is_failing) && is_failing;
        if begins {
            self.failures = (self.failures + 1).min(FAILURES_MAX);
        }
        if is_failing {
            self.well_for_ms = 0;
            self.begin();
        } else {
            self.left_ms = self.left_ms.saturating_sub(elapsed_ms);
            self.forgive(elapsed_ms);
        }
        begins
    }

    fn forgive(&mut self, elapsed_ms: u32) {
        if self.failures > 0 {
            self.well_for_ms += elapsed_ms;
        }
        if self.well_for_ms >= FORGIVEN_AFTER_MS {
            (self.failures, self.well_for_ms) = (self.failures.saturating_sub(1), 0);
        }
    }

    /// Begins the whole probation, without counting a failure.
    pub(super) fn begin(&mut self) {
        if !faults::has(Bug::SkipProbation) {
            self.left_ms = LONGEST_MS.min(FIRST_MS << self.failures.min(FAILURES_MAX).saturating_sub(1));
        }
    }

    pub(crate) fn is_over(&self) -> bool {
        !self.is_failing && self.left_ms == 0
    }

    pub(crate) fn left_ms(&self) -> u32 {
        self.left_ms
    }

    pub(super) fn failures(&self) -> u8 {
        self.failures
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fails once, and gives the seconds until the probation is over.
    fn fail(probation: &mut Probation) -> usize {
        assert!(probation.observe(true, 1_000) && !probation.observe(true, 1_000));
        let is_running = |_: &_| {
            let was_over = probation.is_over();
            probation.observe(false, 1_000);
            !was_over
        };
        (0..100).take_while(is_running).count()
    }

    #[test]
    fn a_probation_doubles_with_each_relapse_up_to_a_limit_and_shrinks_with_each_good_minute() {
        let mut probation = Probation::default();
        assert_eq!([(); 7].map(|()| fail(&mut probation)), [2, 4, 8, 16, 24, 24, 24]);
        (0..180).for_each(|_| _ = probation.observe(false, 1_000));
        assert_eq!(fail(&mut probation), 8);
        (0..180).for_each(|_| _ = probation.observe(false, 1_000));
        assert_eq!(probation, Probation::default());
    }
}
