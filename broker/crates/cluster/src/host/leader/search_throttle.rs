//! Delays pages of retained messages for which much time was spent on finding little: such a filter is cheap to ask for, and the
//! reader continues when the page has come. It is a leaky bucket, so a burst of searches waits for nothing.

use std::time::Duration;

use tokio::time::Instant;

use crate::limits::{RETAINED_SEARCH_BURST, RETAINED_SEARCH_FREE, RETAINED_SEARCH_PAUSE_MAX, RETAINED_SEARCHES_SHARE};

#[derive(Default)]
pub(super) struct SearchThrottle {
    /// When the searches so far will have had no more than their share of the time.
    paid_at: Option<Instant>,
}

impl SearchThrottle {
    /// The delay of a page whose search took so long, if any.
    pub(super) fn delay(&mut self, spent: Duration, now: Instant) -> Option<Duration> {
        if spent <= RETAINED_SEARCH_FREE {
            return None;
        }
        let credit = RETAINED_SEARCH_BURST * RETAINED_SEARCHES_SHARE;
        let earlier = self.paid_at.map_or(Duration::ZERO, |at| at.saturating_duration_since(now));
        let debt = (earlier + spent * RETAINED_SEARCHES_SHARE).min(credit + RETAINED_SEARCH_PAUSE_MAX);
        self.paid_at = Some(now + debt);
        debt.checked_sub(credit).filter(|delay| !delay.is_zero())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn k13_after_a_burst_searches_get_their_share_of_the_time() {
        let (mut throttle, now, spent) = (SearchThrottle::default(), Instant::now(), Duration::from_millis(1));
        assert_eq!(throttle.delay(RETAINED_SEARCH_BURST, now), None);
        assert_eq!(throttle.delay(spent, now), Some(spent * RETAINED_SEARCHES_SHARE));
        assert_eq!(throttle.delay(RETAINED_SEARCH_FREE, now), None);
        assert_eq!(throttle.delay(RETAINED_SEARCH_BURST, now), Some(RETAINED_SEARCH_PAUSE_MAX));
        assert_eq!(throttle.delay(spent, now + 2 * RETAINED_SEARCH_PAUSE_MAX), None);
    }
}
