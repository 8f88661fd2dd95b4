//! What will happen when this node's store reaches 100 %, to which queues, and when.

use std::collections::VecDeque;

use mqtt_cluster::control::status::{FillCause, Status};
use mqtt_shard::Overflow;
use mqtt_shard::space::{Outlook, QueueName};
use serde::{Deserialize, Serialize};

use super::journal::shortened;
use super::limits::{FILL_STEP_PARTS, FILL_STEPS_MAX, FILL_WARNING_PERCENT, NAMED_MAX};

/// The outlook of a store as the API shows it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct StoreOutlook {
    pub cause: FillCause,
    /// What happens to messages at 100 %: `dropped`, `refused`, or `dropped or refused`.
    pub when_full: String,
    /// `None` unless the queues grow, and will reach their limit first.
    pub seconds_until_full: Option<u64>,
    /// The largest first.
    pub largest_queues: Vec<NamedQueue>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct NamedQueue {
    pub kind: QueueKind,
    pub name: String,
    pub bytes: u64,
    pub overflow: Overflow,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum QueueKind {
    Session,
    MessageQueue,
}

/// The last steps by which the room that is left has fallen: their times and that room. Steps of a size, unlike a span of time, suit
/// both a store that fills in seconds and one that fills in weeks.
#[derive(Default)]
pub(super) struct FillRate(VecDeque<(u64, u64)>);

impl StoreOutlook {
    pub(super) fn of(status: &Status, rate: &FillRate, steady_ms: u64) -> StoreOutlook {
        let (outlook, cause) = (status.outlook.as_ref(), status.fill_cause);
        let largest = outlook.into_iter().flat_map(|outlook| &outlook.largest).take(NAMED_MAX).map(|queue| {
            let (kind, name) = match &queue.name {
                QueueName::Session(client_id) => (QueueKind::Session, client_id),
                QueueName::MessageQueue(name) => (QueueKind::MessageQueue, name),
            };
            NamedQueue { kind, name: shortened(name), bytes: queue.bytes, overflow: queue.overflow }
        });
        let largest_queues: Vec<NamedQueue> = largest.collect();
        let by_queues = outlook.filter(|outlook| outlook.percent >= status.fill.percent.min(FILL_WARNING_PERCENT));
        let when_full = match by_queues {
            _ if status.fill.is_full => "refused",
            Some(_) => fate(&largest_queues),
            None if cause == FillCause::DeadRows => "refused",
            None => "dropped or refused",
        };
        let seconds_until_full = by_queues.and_then(|outlook| rate.seconds_until_full(steady_ms, outlook));
        StoreOutlook { cause, when_full: when_full.to_owned(), seconds_until_full, largest_queues }
    }
}

impl QueueKind {
    pub(crate) fn words(self) -> &'static str {
        match self {
            QueueKind::Session => "session",
            QueueKind::MessageQueue => "message queue",
        }
    }
}

impl FillRate {
    pub(super) fn note(&mut self, steady_ms: u64, outlook: &Outlook) {
        let (left, step) = (outlook.left_bytes, (outlook.limit_bytes / FILL_STEP_PARTS).max(1));
        if self.0.back().is_none_or(|(_, last)| last.abs_diff(left) >= step) {
            // The growth before a drain says nothing about the next.
            self.0.retain(|(_, earlier)| *earlier > left);
            self.0.push_back((steady_ms, left));
        }
        // One step may be many, if the store fills between two looks.
        while self.0.len() > 2 && self.0[0].1 > left + step * FILL_STEPS_MAX {
            self.0.pop_front();
        }
    }

    fn seconds_until_full(&self, steady_ms: u64, outlook: &Outlook) -> Option<u64> {
        if outlook.percent >= 100 {
            return Some(0);
        }
        let (since_ms, before) = self.0.front().filter(|_| self.0.len() > 1)?;
        let grown = before.checked_sub(outlook.left_bytes).filter(|grown| *grown > 0)?;
        Some((outlook.left_bytes as f64 / grown as f64 * steady_ms.saturating_sub(*since_ms) as f64 / 1000.0) as u64)
    }
}

/// What the policies of the queues that pay first do to messages.
fn fate(largest: &[NamedQueue]) -> &'static str {
    let paying = || largest.iter().filter(|queue| queue.bytes >= largest[0].bytes / 2);
    let refuses = |queue: &NamedQueue| queue.overflow == Overflow::Refuse;
    match (paying().any(refuses), paying().all(refuses)) {
        (_, true) => "refused",
        (true, false) => "dropped or refused",
        (false, false) => "dropped",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_left_follows_the_recent_growth_however_fast() {
        let left = |left_bytes| Outlook { left_bytes, limit_bytes: 1_000, ..Outlook::default() };
        for (step_ms, step) in [(1_000, 100), (3_600_000, 1)] {
            let (mut rate, mut now_ms) = (FillRate::default(), 86_400_000);
            rate.note(0, &left(1_000));
            assert_eq!(rate.seconds_until_full(now_ms, &left(1_000)), None);
            for bytes in (200..=900).rev().step_by(step) {
                now_ms += step_ms;
                rate.note(now_ms, &left(bytes));
            }
            assert_eq!(rate.seconds_until_full(now_ms, &left(200)), Some(200 / step as u64 * step_ms / 1_000));
            assert!(rate.0.len() as u64 <= FILL_STEPS_MAX + 1);
            rate.note(now_ms, &left(800));
            assert_eq!(rate.seconds_until_full(now_ms, &left(800)), None, "it has drained");
        }
    }

    #[test]
    fn the_policies_of_the_largest_queues_say_what_happens() {
        let queue = |(bytes, overflow)| NamedQueue { kind: QueueKind::Session, name: String::new(), bytes, overflow };
        assert_eq!(fate(&[(90, Overflow::DropOldest), (1, Overflow::Refuse)].map(queue)), "dropped");
        assert_eq!(fate(&[(90, Overflow::Refuse), (1, Overflow::DropOldest)].map(queue)), "refused");
        assert_eq!(fate(&[(90, Overflow::Refuse), (80, Overflow::DropNewest)].map(queue)), "dropped or refused");
    }
}
