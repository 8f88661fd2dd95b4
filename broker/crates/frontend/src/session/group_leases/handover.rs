//! Keeps the order when a message queue takes over from a shared subscription (K5).
//!
//! The session may still have messages that it got as a plain member, and its leases are newer. So leases wait until all that was on
//! its way has arrived, and the session has sent as many messages as it then had.

use crate::limits::{RECOUNT_MS, TICK_MS};

/// What has to be known before leases are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HandoverQuestion {
    /// Whether all earlier publishes have arrived.
    Arrivals,
    /// How many messages the session has, if any of them is of a shared subscription.
    Count,
}

/// The handover of one connection. By default it is complete.
#[derive(Debug, Default)]
pub(super) struct Handover {
    needs_arrivals: bool,
    /// The open question, and the value of `finished` when it was asked.
    asked: Option<(HandoverQuestion, u64)>,
    /// Number of the session's own messages that the client has finished.
    finished: u64,
    /// The value of `finished` after the last older message; the maximum until they are counted.
    older: u64,
    /// The tick from which they may be counted again.
    count_at: u32,
}

impl Handover {
    pub(super) fn begin(&mut self, first: HandoverQuestion) {
        match first {
            HandoverQuestion::Arrivals => self.needs_arrivals = true,
            HandoverQuestion::Count => (self.older, self.count_at) = (u64::MAX, 0),
        }
    }

    /// Whether the older messages are not counted yet, for which the client is not to blame.
    pub(super) fn is_uncounted(&self) -> bool {
        self.needs_arrivals || self.older == u64::MAX
    }

    /// Whether leases wait, while so many of the session's own messages are in flight.
    pub(super) fn holds_leases(&self, in_flight: u32) -> bool {
        self.needs_arrivals || self.older > self.finished + u64::from(in_flight)
    }

    /// The question that is to be asked now.
    pub(super) fn ask(&mut self, in_flight: u32, now: u32) -> Option<HandoverQuestion> {
        if self.asked.is_some() || !self.holds_leases(in_flight) {
            return None;
        }
        let question = if std::mem::take(&mut self.needs_arrivals) {
            self.begin(HandoverQuestion::Count);
            HandoverQuestion::Arrivals
        } else if now >= self.count_at {
            self.count_at = now + (RECOUNT_MS / TICK_MS) as u32;
            HandoverQuestion::Count
        } else {
            return None;
        };
        self.asked = Some((question, self.finished));
        Some(question)
    }

    /// The open question is answered. A later count never adds messages, so a busy session does not starve its leases.
    pub(super) fn answer(&mut self, count: Option<u32>) {
        if let (Some((HandoverQuestion::Count, finished)), Some(count)) = (self.asked.take(), count) {
            self.older = self.older.min(finished + u64::from(count));
        }
    }

    /// The client has finished one of the session's own messages. True if that was an older one.
    pub(super) fn finish(&mut self) -> bool {
        self.finished += 1;
        self.finished <= self.older
    }
}
