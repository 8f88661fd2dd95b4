//! When a message that the bridge holds expires. Pure.
//!
//! Its expiry is a time of the brokers' clocks, which may be far from this machine's: an edge without a battery may live in
//! 1970. So the bridge only counts on that clock having passed the time of each page that it has got.

use std::time::Duration;

use mqtt_client::Message;
use mqtt_model::protocol::PropertyId;
use mqtt_pages::Entry;
use tokio::time::Instant;

/// The latest that the cluster's clock is known to be, from the pages of one partition.
#[derive(Default)]
pub(super) struct QueueClock {
    /// A restore may set the clock back.
    history: u64,
    /// A time of the cluster in milliseconds, and when it had been reached.
    reached: Option<(u64, Instant)>,
}

/// When a message expires that a broker has just sent.
pub(super) fn of_received(message: &Message) -> Option<Instant> {
    let seconds = message.properties().int(PropertyId::MessageExpiryInterval)?;
    // An interval of 0 would let the message expire before its first attempt.
    Some(Instant::now() + Duration::from_secs(seconds.max(1).into()))
}

impl QueueClock {
    /// The time by which a message has surely expired. The bridge has had it since `arrived` or longer.
    pub(super) fn expiry(&mut self, entry: &Entry<'_>, page_ms: u64, arrived: Instant) -> Option<Instant> {
        let is_set_back = |ms: u64| page_ms < ms;
        let known = self.reached.filter(|(ms, _)| self.history == entry.place.history && !is_set_back(*ms));
        let now_ms = known.map_or(0, |(ms, at)| ms + (arrived - at).as_millis() as u64);
        if page_ms > now_ms || known.is_none() {
            (self.history, self.reached) = (entry.place.history, Some((page_ms, arrived)));
        }
        let left_ms = entry.expires_at_ms?.saturating_sub(now_ms.max(page_ms));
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
            (clock.expiry(&entry, stored_at_ms, arrived).unwrap() - arrived).as_secs()
        };
        assert_eq!(left(1, 1_000, 0), 60);
        assert_eq!(left(1, 11_000, 30), 40, "it has waited for 20 s");
        assert_eq!(left(1, 12_000, 3_600), 0);
        assert_eq!(left(2, 12_000, 3_601), 60, "a restored cluster");
        assert_eq!(left(2, 2_000, 3_700), 60, "clocks that were set back");
    }

    #[test]
    fn the_time_in_the_queue_counts_from_the_first_page_on() {
        let (mut clock, start) = (QueueClock::default(), Instant::now());
        let entry = Entry { stored_at_ms: 1_000, expires_at_ms: Some(13_000), ..Entry::default() };
        for (page_ms, seconds) in [(9_000, 0), (9_500, 3)] {
            let expires_at = clock.expiry(&entry, page_ms, start + Duration::from_secs(seconds));
            assert_eq!(expires_at, Some(start + Duration::from_secs(4)));
        }
    }
}
