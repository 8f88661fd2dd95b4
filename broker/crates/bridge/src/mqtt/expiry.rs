//! When a message that the bridge holds expires. Pure.
//!
//! Its expiry is a time of the brokers' clocks, which may be far from this machine's: an edge without a battery may live in
//! 1970. So the bridge only counts on that clock having passed the time of each message that it has got.

use std::time::Duration;

use mqtt_pages::Entry;
use tokio::time::Instant;

/// The latest that the cluster's clock is known to be, from the messages of one partition.
#[derive(Default)]
pub(super) struct QueueClock {
    /// A restore may set the clock back.
    history: u64,
    /// A time of the cluster in milliseconds, and when it had been reached.
    reached: Option<(u64, Instant)>,
}

impl QueueClock {
    /// The time by which a message has surely expired. The bridge has had it since `arrived` or longer.
    pub(super) fn expiry(&mut self, entry: &Entry<'_>, arrived: Instant) -> Option<Instant> {
        // Only a redriven message is older than its predecessor, unless the clocks were set back.
        let is_set_back = |ms: u64| entry.origin.is_none() && entry.stored_at_ms < ms;
        let known = self.reached.filter(|(ms, _)| self.history == entry.place.history && !is_set_back(*ms));
        let now_ms = known.map_or(0, |(ms, at)| ms + (arrived - at).as_millis() as u64);
        if entry.stored_at_ms > now_ms || known.is_none() {
            (self.history, self.reached) = (entry.place.history, Some((entry.stored_at_ms, arrived)));
        }
        let left_ms = entry.expires_at_ms?.saturating_sub(now_ms.max(entry.stored_at_ms));
        arrived.checked_add(Duration::from_millis(left_ms))
    }
}

#[cfg(test)]
mod tests {
    use mqtt_pages::Id;

    use super::*;

    #[test]
    fn a_message_expires_by_the_clock_of_its_cluster_also_if_that_is_in_1970() {
        let (mut clock, start) = (QueueClock::default(), Instant::now());
        let mut left = |history, stored_at_ms, seconds| {
            let place = Id { history, ..Id::default() };
            let entry = Entry { place, stored_at_ms, expires_at_ms: Some(stored_at_ms + 60_000), ..Entry::default() };
            let arrived = start + Duration::from_secs(seconds);
            (clock.expiry(&entry, arrived).unwrap() - arrived).as_secs()
        };
        assert_eq!(left(1, 1_000, 0), 60);
        assert_eq!(left(1, 11_000, 30), 40, "it has waited for 20 s");
        assert_eq!(left(1, 12_000, 3_600), 0);
        assert_eq!(left(2, 12_000, 3_601), 60, "a restored cluster");
        assert_eq!(left(2, 2_000, 3_700), 60, "clocks that were set back");
    }
}
