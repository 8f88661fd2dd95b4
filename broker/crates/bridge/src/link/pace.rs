//! When the next message may be sent: at an even rate, and not during a pause. Pure.

use std::num::NonZeroU32;
use std::time::Duration;

use tokio::time::Instant;

use crate::limits::RATE_SLACK;

pub(super) struct Pace {
    interval: Duration,
    pub not_before: Instant,
}

impl Pace {
    /// `rate` is the messages of a second.
    pub(super) fn new(rate: Option<NonZeroU32>, now: Instant) -> Pace {
        Pace { interval: rate.map_or(Duration::ZERO, |rate| Duration::from_secs(1) / rate.get()), not_before: now }
    }

    /// Whether a message may be sent, which then counts. Time without messages earns no burst.
    pub(super) fn admit(&mut self, now: Instant) -> bool {
        let is_due = now >= self.not_before;
        if is_due {
            self.not_before += (now - self.not_before).saturating_sub(RATE_SLACK) + self.interval;
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_is_reached_with_a_coarse_timer_and_not_exceeded_after_a_silence() {
        for rate in [1, 100, 20_000] {
            let start = Instant::now();
            let mut pace = Pace::new(NonZeroU32::new(rate), start);
            let ticks = (60_000..70_000).step_by(2).map(|ms| start + Duration::from_millis(ms));
            let sent: usize = ticks.map(|now| std::iter::from_fn(|| pace.admit(now).then_some(())).count()).sum();
            let expected = rate as usize * 10;
            assert!((expected..=expected + expected / 1000 + 1).contains(&sent), "{sent} at {rate}");
        }
    }
}
