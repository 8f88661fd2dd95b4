//! Detects duplicates while a subscription of a persistent session changes between QoS 0, which its worker serves, and
//! QoS 1 or 2, which its shard serves ([MQTT-3.8.4-4]).
//!
//! During the change, both deliver messages so that none is lost, and a message is sent by whichever has it first.
//! Serial numbers identify the messages ([`mqtt_model::message::MessageFields::serial`]).

use std::collections::{HashSet, VecDeque};

use mqtt_model::message::WILL_SERIAL;

/// Messages remembered for each side. Older ones may be sent twice.
const REMEMBERED_MAX: usize = 8 * 1024;
/// Ticks for which they are remembered after the last change.
const REMEMBERED_TICKS: u32 = 600;

/// The messages that either side has delivered.
#[derive(Debug, Default)]
pub(crate) struct Crossing {
    /// Number of changes in progress.
    changes: u32,
    /// The tick at which the last change ended.
    ended: u32,
    live: Recent,
    queued: Recent,
}

/// The side that delivers a message.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Source {
    Worker,
    Shard,
}

#[derive(Debug, Default)]
struct Recent {
    order: VecDeque<u64>,
    serials: HashSet<u64>,
}

impl Recent {
    fn put(&mut self, serial: u64) {
        if self.order.len() >= REMEMBERED_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.serials.remove(&oldest);
        }
        if self.serials.insert(serial) {
            self.order.push_back(serial);
        }
    }
}

impl Crossing {
    /// A change starts.
    pub(crate) fn begin(&mut self) {
        self.changes += 1;
    }

    /// A change has ended, at this tick.
    pub(crate) fn end(&mut self, tick: u32) {
        self.changes = self.changes.saturating_sub(1);
        self.ended = tick;
    }

    /// Whether the messages need not be remembered any more.
    pub(crate) fn is_over(&self, tick: u32) -> bool {
        self.changes == 0 && tick.wrapping_sub(self.ended) > REMEMBERED_TICKS
    }

    /// A source has a message for the client. False if the other one has already sent it.
    pub(crate) fn is_first_copy(&mut self, source: Source, serial: u64) -> bool {
        let (own, other) = match source {
            Source::Worker => (&mut self.live, &self.queued),
            Source::Shard => (&mut self.queued, &self.live),
        };
        if matches!(serial, 0 | WILL_SERIAL) {
            return true;
        }
        let first = !other.serials.contains(&serial);
        if first {
            own.put(serial);
        }
        first
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_message_is_sent_by_the_way_on_which_it_comes_first() {
        let mut crossing = Crossing::default();
        crossing.begin();
        assert!(crossing.is_first_copy(Source::Worker, 1) && !crossing.is_first_copy(Source::Shard, 1));
        assert!(crossing.is_first_copy(Source::Shard, 2) && !crossing.is_first_copy(Source::Worker, 2));
        assert!(crossing.is_first_copy(Source::Shard, 2), "again, on the same way");
        assert!(
            crossing.is_first_copy(Source::Worker, 0) && crossing.is_first_copy(Source::Shard, 0),
            "without a number nothing is known"
        );
    }

    #[test]
    fn it_is_remembered_for_a_while_and_within_a_bound() {
        let mut crossing = Crossing::default();
        crossing.begin();
        for serial in 1..=REMEMBERED_MAX as u64 + 1 {
            assert!(crossing.is_first_copy(Source::Worker, serial));
        }
        assert!(crossing.is_first_copy(Source::Shard, 1) && !crossing.is_first_copy(Source::Shard, 2));
        assert_eq!(crossing.live.order.len(), REMEMBERED_MAX);
        crossing.end(10);
        assert!(!crossing.is_over(10 + REMEMBERED_TICKS) && crossing.is_over(11 + REMEMBERED_TICKS));
        crossing.begin();
        assert!(!crossing.is_over(11 + REMEMBERED_TICKS));
    }
}
