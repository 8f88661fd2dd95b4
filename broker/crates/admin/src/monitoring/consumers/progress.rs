//! What a series of looks shows about one consumer. Pure.

use std::collections::VecDeque;
use std::mem::replace;

use mqtt_shard::message_queue::GroupStatus;

use crate::monitoring::limits::{
    REJECTIONS_MIN, REJECTIONS_PERCENT_MIN, REJECTIONS_WINDOW_MAX_MS, REJECTIONS_WINDOW_MESSAGES, REJECTIONS_WINDOW_MS,
};

/// A group in one partition, at one look.
#[derive(Clone, Debug, Default)]
pub(super) struct PartitionLook {
    pub figures: GroupStatus,
    /// Of its oldest message.
    pub age_ms: u64,
    /// The offset of that, if [`Progress::needs_offset`].
    pub oldest_offset: Option<u64>,
}

/// For how long the oldest message of a group in one partition has not moved.
pub(super) struct Progress {
    last: PartitionLook,
    pub idle_ms: u64,
    /// The count of failed deliveries when it last moved.
    failed_before: u64,
}

/// The messages that a consumer has finished.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Outcomes {
    pub finished: u64,
    /// Those of them that were rejected or have failed too often.
    pub given_up: u64,
}

/// The recent outcomes of a consumer.
#[derive(Default)]
pub(super) struct Rejections {
    totals: Option<Outcomes>,
    /// What each look has added, and when; the newest first.
    recent: VecDeque<(u64, Outcomes)>,
}

impl PartitionLook {
    pub(super) fn backlog(&self) -> u64 {
        self.figures.waiting + self.figures.in_flight
    }

    pub(super) fn outcomes(&self) -> Outcomes {
        let given_up = self.figures.dead_lettered + self.figures.discarded;
        Outcomes { finished: self.figures.acknowledged + given_up, given_up }
    }
}

impl Progress {
    /// At the first look, the age of the message stands in for the time that nobody has watched, up to `idle_ms_max`.
    pub(super) fn new(first: &PartitionLook, idle_ms_max: u64) -> Progress {
        Progress { last: first.clone(), idle_ms: first.age_ms.min(idle_ms_max), failed_before: first.figures.failed }
    }

    /// Whether only the offset tells a group that works through one burst from one that passes a message by.
    pub(super) fn needs_offset(&self, now: &PartitionLook) -> bool {
        now.backlog() > 0 && now.figures.oldest_at_ms == self.last.figures.oldest_at_ms && self.has_finished_some(now)
    }

    /// Messages that expire or are dropped change the oldest too, but are no progress. Returns the age of the oldest one if it was finished.
    pub(super) fn note(&mut self, now: &PartitionLook, elapsed_ms: u64) -> Option<u64> {
        let is_other = now.figures.oldest_at_ms != self.last.figures.oldest_at_ms
            || self.last.oldest_offset.zip(now.oldest_offset).is_some_and(|(before, now)| before != now);
        let has_moved = is_other && self.has_finished_some(now);
        self.idle_ms = match () {
            () if has_moved || now.backlog() == 0 => 0,
            () if self.last.backlog() == 0 => elapsed_ms.min(now.age_ms),
            () => self.idle_ms + elapsed_ms,
        };
        if self.idle_ms == 0 {
            self.failed_before = now.figures.failed;
        }
        let oldest_offset = now.oldest_offset.or(self.last.oldest_offset.filter(|_| !is_other));
        let last = replace(&mut self.last, PartitionLook { oldest_offset, ..now.clone() });
        (has_moved && last.backlog() > 0).then_some(last.age_ms + elapsed_ms)
    }

    /// The group has finished a message of this age in another partition. If that has waited too, and is not much newer, this partition only
    /// awaits its turn.
    pub(super) fn note_other(&mut self, age_ms: u64, stall_ms: u64) {
        if age_ms >= stall_ms / 4 && age_ms.saturating_add(stall_ms) >= self.last.age_ms {
            self.idle_ms = 0;
        }
    }

    /// The deliveries that have failed since its oldest message last moved.
    pub(super) fn failures(&self) -> u64 {
        self.last.figures.failed.saturating_sub(self.failed_before)
    }

    fn has_finished_some(&self, now: &PartitionLook) -> bool {
        now.outcomes() != self.last.outcomes()
    }
}

impl Outcomes {
    pub(super) fn and(self, other: Outcomes) -> Outcomes {
        Outcomes {
            finished: self.finished.saturating_add(other.finished),
            given_up: self.given_up.saturating_add(other.given_up),
        }
    }
}

impl Rejections {
    /// For a consumer that was not there at the look before, so long ago. Without one, its counters may be of any age.
    pub(super) fn since(elapsed_ms: Option<u64>) -> Rejections {
        Rejections { totals: elapsed_ms.map(|_| Outcomes::default()), recent: VecDeque::new() }
    }

    /// Takes the counters of a look. Returns the recent outcomes if too many of them were given up.
    pub(super) fn note(&mut self, totals: Outcomes, now_ms: u64) -> Option<Outcomes> {
        // Counters that have gone back are those of a restored queue or a restarted bridge.
        let added = self.totals.replace(totals).and_then(|before| {
            let finished = totals.finished.checked_sub(before.finished).filter(|finished| *finished > 0)?;
            Some((now_ms, Outcomes { finished, given_up: totals.given_up.checked_sub(before.given_up)? }))
        });
        added.into_iter().for_each(|added| self.recent.push_front(added));
        let mut sum = Outcomes::default();
        self.recent.retain(|(at_ms, outcomes)| {
            let is_short = sum.finished < REJECTIONS_WINDOW_MESSAGES;
            let counts = now_ms - at_ms < if is_short { REJECTIONS_WINDOW_MAX_MS } else { REJECTIONS_WINDOW_MS };
            sum = if counts { sum.and(*outcomes) } else { sum };
            counts
        });
        let is_large = sum.given_up.saturating_mul(100) >= sum.finished.saturating_mul(REJECTIONS_PERCENT_MIN);
        (sum.given_up >= REJECTIONS_MIN && is_large).then_some(sum)
    }
}
