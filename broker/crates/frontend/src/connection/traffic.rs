//! The messages and bytes of each connection, and their recent rates.
//!
//! A connection holds only its totals. While it is busy, its worker keeps two earlier readings of them, [`RATE_PERIOD_MS`] apart; a
//! rate is the growth since the older one. A connection that only pings has no readings, and nobody visits it.

use std::collections::{BTreeMap, VecDeque};

use crate::limits::RATE_PERIOD_MS;

/// The position of a connection without readings.
const IDLE: u32 = u32::MAX;
/// Positions wrap before they reach [`IDLE`].
const POSITION_MASK: u32 = u32::MAX >> 1;
/// The size of PINGREQ.
const PING_BYTES: usize = 2;
/// The precision of the time at which a session began. With it, 32 bits last 13 years.
const BEGIN_STEP_MS: u64 = 100;
/// Room for so many busy connections is never given back.
const SPARE_READINGS: usize = 256;

/// What a connection stores of its traffic.
#[derive(Debug)]
pub(crate) struct Traffic {
    counts: Counts,
    /// When its session began, in steps since [`Meter::start_ms`].
    begun: u32,
    /// The position of its readings in [`Meter::busy`].
    position: u32,
}

/// Received and sent. The messages wrap.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Counts {
    messages: [u32; 2],
    bytes: [u64; 2],
}

/// The traffic of a connection in one direction.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Flow {
    pub messages: u64,
    pub bytes: u64,
    pub messages_per_second: f64,
    pub bytes_per_second: f64,
}

/// Counts the traffic of a worker's connections, which it knows by their slots.
#[derive(Debug, Default)]
pub(crate) struct Meter {
    /// The worker's start, by the wall clock.
    start_ms: u64,
    /// The last tick, by the steady clock.
    now_ms: u64,
    /// In the order in which they are due.
    busy: VecDeque<Readings>,
    /// The position of the first in `busy`.
    first: u32,
    /// The messages that no longer fit into [`Counts`].
    wrapped: BTreeMap<u32, [u64; 2]>,
}

/// The counts of a busy connection at two times.
#[derive(Debug)]
struct Readings {
    slot: u32,
    older: (u64, Counts),
    newer: (u64, Counts),
}

impl Traffic {
    pub(crate) const NONE: Traffic =
        Traffic { counts: Counts { messages: [0; 2], bytes: [0; 2] }, begun: 0, position: IDLE };

    /// Counts a write. Its cause, a message or a request, has made the connection busy.
    #[inline]
    pub(crate) fn wrote(&mut self, bytes: usize) {
        self.counts.bytes[1] += bytes as u64;
    }

    #[inline]
    pub(crate) fn bytes_sent(&self) -> u64 {
        self.counts.bytes[1]
    }

    /// Counts a read without making the connection busy.
    #[inline]
    pub(crate) fn read(&mut self, bytes: usize) {
        self.counts.bytes[0] += bytes as u64;
    }
}

impl Meter {
    pub(crate) fn new(wall_ms: u64, steady_ms: u64) -> Meter {
        Meter { start_ms: wall_ms, now_ms: steady_ms, ..Meter::default() }
    }

    /// Notes when the session of a connection begins.
    pub(crate) fn begin(&self, traffic: &mut Traffic, wall_ms: u64) {
        traffic.begun = u32::try_from(wall_ms.saturating_sub(self.start_ms) / BEGIN_STEP_MS).unwrap_or(u32::MAX);
    }

    /// When that was, by the wall clock.
    pub(crate) fn begun_at_ms(&self, traffic: &Traffic) -> u64 {
        self.start_ms + u64::from(traffic.begun) * BEGIN_STEP_MS
    }

    /// Comes before [`Traffic::read`] on a connection with a session.
    #[inline]
    pub(crate) fn notice_read(&mut self, slot: u32, traffic: &mut Traffic, bytes: usize) {
        if traffic.position == IDLE && bytes > PING_BYTES {
            self.watch(slot, traffic);
        }
    }

    /// Counts a PUBLISH of the client.
    #[inline]
    pub(crate) fn received(&mut self, slot: u32, traffic: &mut Traffic) {
        if traffic.position == IDLE {
            self.watch(slot, traffic);
        }
        traffic.counts.messages[0] = traffic.counts.messages[0].wrapping_add(1);
    }

    /// Counts a PUBLISH to the client.
    #[inline]
    pub(crate) fn sent(&mut self, slot: u32, traffic: &mut Traffic) {
        if traffic.position == IDLE {
            self.watch(slot, traffic);
        }
        traffic.counts.messages[1] = traffic.counts.messages[1].wrapping_add(1);
    }

    /// The connection at `slot` is removed.
    pub(crate) fn forget(&mut self, slot: u32) {
        self.wrapped.remove(&slot);
    }

    /// Handles a tick of the worker.
    pub(crate) fn advance(&mut self, steady_ms: u64) {
        self.now_ms = steady_ms;
        if self.busy.capacity() > 4 * self.busy.len() + SPARE_READINGS {
            self.busy.shrink_to(2 * self.busy.len());
        }
    }

    /// The slot of the connection that is due for [`Meter::renew`].
    pub(crate) fn due(&self) -> Option<u32> {
        self.busy.front().filter(|first| first.newer.0 + RATE_PERIOD_MS <= self.now_ms).map(|first| first.slot)
    }

    /// Takes a new reading of the connection that is due, unless it was silent or its slot is no longer its own.
    pub(crate) fn renew(&mut self, traffic: Option<&mut Traffic>) {
        let Some(Readings { slot, newer, .. }) = self.busy.pop_front() else { return };
        let position = self.first;
        self.first = (position + 1) & POSITION_MASK;
        let Some(traffic) = traffic.filter(|traffic| traffic.position == position) else { return };
        for way in 0..2 {
            if traffic.counts.messages[way] < newer.1.messages[way] {
                self.wrapped.entry(slot).or_default()[way] += 1_u64 << u32::BITS;
            }
        }
        traffic.position = IDLE;
        if traffic.counts != newer.1 {
            self.append(slot, traffic, newer);
        }
    }

    /// What was received from the connection at `slot`, and what was sent to it.
    pub(crate) fn flows(&self, slot: u32, traffic: &Traffic) -> [Flow; 2] {
        let (counts, wrapped) = (traffic.counts, self.wrapped.get(&slot).copied().unwrap_or_default());
        let index = (traffic.position != IDLE).then(|| traffic.position.wrapping_sub(self.first) & POSITION_MASK);
        let readings = index.and_then(|index| self.busy.get(index as usize));
        let ((since_ms, older), (_, newer)) =
            readings.map_or(((self.now_ms, counts), (self.now_ms, counts)), |known| (known.older, known.newer));
        // At least one period, or a single message would be a flood for a moment.
        let seconds = self.now_ms.saturating_sub(since_ms).max(RATE_PERIOD_MS) as f64 / 1000.0;
        let rate = |growth: u64| (growth as f64 / seconds * 100.0).round() / 100.0;
        [0, 1].map(|way| Flow {
            messages: wrapped[way]
                + u64::from(newer.messages[way])
                + u64::from(counts.messages[way].wrapping_sub(newer.messages[way])),
            bytes: counts.bytes[way],
            messages_per_second: rate(counts.messages[way].wrapping_sub(older.messages[way]).into()),
            bytes_per_second: rate(counts.bytes[way] - older.bytes[way]),
        })
    }

    #[cold]
    fn watch(&mut self, slot: u32, traffic: &mut Traffic) {
        self.append(slot, traffic, (self.now_ms, traffic.counts));
    }

    fn append(&mut self, slot: u32, traffic: &mut Traffic, older: (u64, Counts)) {
        traffic.position = self.first.wrapping_add(self.busy.len() as u32) & POSITION_MASK;
        self.busy.push_back(Readings { slot, older, newer: (self.now_ms, traffic.counts) });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lets seconds pass, in each of which the client at slot 0 publishes so many messages of 10 bytes.
    fn publish(meter: &mut Meter, traffic: &mut Traffic, seconds: u64, messages: usize) -> Flow {
        for _ in 0..seconds {
            meter.notice_read(0, traffic, 10 * messages);
            traffic.read(10 * messages);
            (0..messages).for_each(|_| meter.received(0, traffic));
            meter.advance(meter.now_ms + 1000);
            while meter.due().is_some() {
                meter.renew(Some(traffic));
            }
        }
        meter.flows(0, traffic)[0]
    }

    #[test]
    fn a_rate_is_that_of_the_last_seconds_and_falls_to_zero() {
        let (mut meter, mut traffic) = (Meter::default(), Traffic::NONE);
        assert_eq!(publish(&mut meter, &mut traffic, 3600, 0), Flow::default());
        assert_eq!(publish(&mut meter, &mut traffic, 3, 100).messages_per_second, 60.0);
        let steady = Flow { messages: 6300, bytes: 63_000, messages_per_second: 100.0, bytes_per_second: 1000.0 };
        assert_eq!(publish(&mut meter, &mut traffic, 60, 100), steady);
        assert_eq!(publish(&mut meter, &mut traffic, 10, 2).messages_per_second, 2.0);
        assert_eq!(publish(&mut meter, &mut traffic, 10, 0), Flow { messages: 6320, bytes: 63_200, ..Flow::default() });
        meter.notice_read(0, &mut traffic, PING_BYTES);
        assert!(meter.busy.is_empty(), "an idle connection costs nothing");
    }

    #[test]
    fn counts_and_positions_go_on_beyond_32_bits() {
        let (mut meter, mut traffic) = (Meter { first: POSITION_MASK, ..Meter::default() }, Traffic::NONE);
        traffic.counts.messages[0] = u32::MAX - 9;
        for second in 1..20 {
            assert_eq!(publish(&mut meter, &mut traffic, 1, 10).messages, u64::from(u32::MAX) - 9 + 10 * second);
        }
        assert_eq!(meter.flows(0, &traffic)[0].messages_per_second, 10.0);
    }

    #[test]
    fn the_next_connection_of_a_slot_inherits_nothing() {
        let (mut meter, mut first, mut second) = (Meter::default(), Traffic::NONE, Traffic::NONE);
        publish(&mut meter, &mut first, 2, 1000);
        assert_eq!(publish(&mut meter, &mut second, 6, 1).messages_per_second, 1.0);
        assert_eq!(meter.busy.len(), 1);
    }
}
