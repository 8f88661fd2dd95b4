//! How many leases a client may have in flight where its group has no `prefetch`.
//!
//! A library may handle all that it has read before it writes an acknowledgement. So the window is what the client finishes in half
//! of its timeout, and at most doubles in a round trip. A client that shows that it needs many messages at once gets a wide window.

use mqtt_shard::limits::GROUP_CREDIT_FIRST;

use crate::limits::{PACED_BURST_MS, PACED_STALL_MS, PACED_WINDOW_MIN, PACED_WINDOW_WIDE, TICK_MS};

/// The pace of one connection.
#[derive(Debug)]
pub(super) struct Pace {
    window: u32,
    /// The window stays at [`PACED_WINDOW_WIDE`] or above.
    is_wide: bool,
    /// The window is one until the first acknowledgement.
    pub begins_with_one: bool,
    acknowledged: u64,
    /// The shortest time that a message was in flight.
    shortest_ms: u64,
    /// The time in flight of the message that was acknowledged last, and the tick of that.
    latest_ms: u64,
    latest_tick: u32,
    /// The client's recent time for each message.
    message_ms: u64,
}

/// The moment at which a message was sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Departure {
    tick: u32,
    acknowledged: u64,
}

impl Default for Pace {
    fn default() -> Pace {
        Pace {
            window: GROUP_CREDIT_FIRST.into(),
            is_wide: false,
            begins_with_one: false,
            acknowledged: 0,
            shortest_ms: u64::MAX,
            latest_ms: 0,
            latest_tick: 0,
            message_ms: 0,
        }
    }
}

impl Pace {
    pub(super) fn window(&self) -> u32 {
        match self.is_wide {
            true => self.window.max(PACED_WINDOW_WIDE),
            false if self.begins_with_one && !self.has_acknowledged() => 1,
            false => self.window.max(PACED_WINDOW_MIN),
        }
    }

    pub(super) fn has_acknowledged(&self) -> bool {
        self.acknowledged > 0
    }

    pub(super) fn departure(&self, now: u32) -> Departure {
        Departure { tick: now, acknowledged: self.acknowledged }
    }

    /// Measures the client by how many messages it has finished while this one was in flight.
    pub(super) fn acknowledge(&mut self, departure: Departure, now: u32, timeout_ms: u64) {
        self.acknowledged += 1;
        let finished = self.acknowledged - departure.acknowledged;
        let took_ms = (u64::from(now - departure.tick) * TICK_MS).max(1);
        (self.shortest_ms, self.message_ms) = (self.shortest_ms.min(took_ms), took_ms / finished);
        (self.latest_ms, self.latest_tick) = (took_ms, now);
        let finishes_in = |ms: u64| (finished * ms).div_ceil(took_ms);
        // Messages that took no longer together than one alone have not waited for each other, however slow they are.
        let concurrent = if took_ms <= self.shortest_ms + self.shortest_ms / 4 { 2 * finished } else { 0 };
        let safe = finishes_in(timeout_ms / 2).max(concurrent).min(PACED_WINDOW_WIDE.into());
        let grown = u64::from(self.window).max(2 * finished);
        self.window = safe.max(finishes_in(PACED_BURST_MS)).min(grown).min(u16::MAX.into()) as u32;
    }

    /// Whether a client that has had a message `since` a tick is silent for unusually long. One that is always slow has not stalled.
    pub(super) fn has_stalled(&self, since: u32, now: u32) -> bool {
        u64::from(now - since.max(self.latest_tick)) * TICK_MS >= PACED_STALL_MS.max(2 * self.latest_ms)
    }

    /// Makes the window wide for the rest of the connection. False if it was.
    pub(super) fn widen(&mut self) -> bool {
        !std::mem::replace(&mut self.is_wide, true)
    }

    /// What is added to the timeout of a slow client that has more in flight than it finishes in half of it: it did not ask for those.
    pub(super) fn grace_ms(&self, in_flight: usize, timeout_ms: u64) -> u64 {
        let work_ms = if self.is_wide { 0 } else { in_flight as u64 * self.message_ms };
        (2 * work_ms).saturating_sub(timeout_ms).min(2 * timeout_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT_MS: u64 = 30_000;

    /// The client gets a full window, and acknowledges the n-th message after `ticks(n)`. Returns the window after some such rounds.
    fn window_after(pace: &mut Pace, rounds: u32, ticks: impl Fn(u32) -> u32) -> u32 {
        for _ in 0..rounds {
            let departure = pace.departure(0);
            (1..=pace.window()).for_each(|nth| pace.acknowledge(departure, ticks(nth), TIMEOUT_MS));
        }
        pace.window()
    }

    #[test]
    fn a_client_gets_what_it_finishes_in_half_of_the_timeout() {
        for (job_ticks, window) in [(1, 128), (10, 15), (50, 3), (200, 2)] {
            assert_eq!(window_after(&mut Pace::default(), 10, |nth| nth * job_ticks), window);
        }
    }

    #[test]
    fn the_window_of_a_fast_client_doubles_and_shrinks_at_once_when_it_slows_down() {
        let mut pace = Pace::default();
        assert_eq!(window_after(&mut pace, 9, |_| 0), 2048);
        assert_eq!(pace.grace_ms(2048, TIMEOUT_MS), 0);
        assert_eq!(window_after(&mut pace, 1, |nth| nth * 10), 15);
        assert_eq!([15, 20, 2048].map(|in_flight| pace.grace_ms(in_flight, TIMEOUT_MS)), [0, 10_000, 60_000]);
    }

    #[test]
    fn the_window_grows_for_slow_jobs_that_run_concurrently() {
        assert_eq!([2, 9].map(|rounds| window_after(&mut Pace::default(), rounds, |_| 200)), [16, 128]);
    }
}
