//! When this node's store will reach 100 %, and what holds its space.

use std::collections::VecDeque;

use mqtt_admin_api::node::{self, FillCause, HolderKind, LargeHolder, LargeQueue, QueueKind};
use mqtt_cluster::control::status::{self, Status};
use mqtt_cluster::node::api::{Contents, Holder};
use mqtt_shard::space::{Outlook, QueueName};

use super::journal::shortened;
use super::limits::{FILL_EARLY_PERCENT, FILL_STEP_PARTS, FILL_STEPS_MAX, FILL_WARNING_PERCENT, NAMED_MAX};
use crate::queue_limits::shown_overflow;

/// The last steps by which the room that is left has fallen: their times and that room. Steps of a size, unlike a span of time, suit
/// both a store that fills in seconds and one that fills in weeks.
#[derive(Default)]
pub(super) struct FillRate(VecDeque<(u64, u64)>);

pub(super) fn of(status: &Status, contents: Option<&Contents>, rate: &FillRate, steady_ms: u64) -> node::Outlook {
    let outlook = status.outlook.as_ref();
    let cause = match status.fill_cause {
        status::FillCause::Queues => FillCause::Queues,
        status::FillCause::OverLimit => FillCause::OverLimit,
        status::FillCause::ForeignData => FillCause::ForeignData,
        status::FillCause::DeadRows => FillCause::DeadRows,
        status::FillCause::OwnData => FillCause::OwnData,
    };
    let largest = outlook.into_iter().flat_map(|outlook| &outlook.largest).take(NAMED_MAX).map(|queue| {
        let (kind, name) = match &queue.name {
            QueueName::Session(client_id) => (QueueKind::Session, client_id),
            QueueName::MessageQueue(name) => (QueueKind::MessageQueue, name),
        };
        LargeQueue { kind, name: shortened(name), bytes: queue.bytes, overflow: shown_overflow(queue.overflow) }
    });
    // The growth of the queues says little about the time left if something else has filled the store much further.
    let percent_min = match status.fill.percent {
        FILL_WARNING_PERCENT.. => FILL_WARNING_PERCENT,
        percent => percent.min(FILL_EARLY_PERCENT),
    };
    let by_queues = outlook.filter(|outlook| outlook.percent >= percent_min);
    let seconds_until_full = by_queues.and_then(|outlook| rate.seconds_until_full(steady_ms, outlook));
    let contents = contents.zip(outlook).map(|(contents, outlook)| shown_contents(contents, outlook.limit_bytes));
    let when_full = node::DELAYED.to_owned();
    node::Outlook { cause, when_full, seconds_until_full, largest_queues: largest.collect(), contents }
}

fn shown_contents(contents: &Contents, room_bytes: u64) -> node::Contents {
    let holder = |(holder, bytes): &(Holder, u64)| {
        let (kind, name) = match holder {
            Holder::Queue(QueueName::Session(client_id)) => (HolderKind::Session, &**client_id),
            Holder::Queue(QueueName::MessageQueue(name)) => (HolderKind::MessageQueue, &**name),
            Holder::Wills => (HolderKind::Wills, ""),
            Holder::Retained => (HolderKind::RetainedMessages, ""),
            Holder::User(name) => (HolderKind::User, &**name),
        };
        LargeHolder { kind, name: shortened(name), bytes: *bytes }
    };
    node::Contents {
        room_bytes,
        session_bytes: contents.session_bytes,
        message_queue_bytes: contents.message_queue_bytes,
        retained_bytes: contents.retained_bytes,
        history_bytes: contents.history_bytes,
        offline_state_bytes: contents.offline_state_bytes,
        other_bytes: contents.other_bytes,
        largest_holders: contents.largest.iter().map(holder).collect(),
    }
}

impl FillRate {
    pub(super) fn note(&mut self, steady_ms: u64, outlook: &Outlook) {
        let (left, step) = (outlook.left_bytes, step_bytes(outlook));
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
        let ms_per_byte = |since_ms: u64, bytes: u64| steady_ms.saturating_sub(since_ms) as f64 / bytes as f64;
        // It has grown by less than a step since the last one, so a burst that is over is soon forgotten.
        let slower = ms_per_byte(*since_ms, grown).max(ms_per_byte(self.0.back()?.0, step_bytes(outlook)));
        Some((outlook.left_bytes as f64 * slower / 1000.0) as u64)
    }
}

fn step_bytes(outlook: &Outlook) -> u64 {
    (outlook.limit_bytes / FILL_STEP_PARTS).max(1)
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
    fn a_burst_that_has_ended_stops_counting_within_minutes() {
        let left = |left_bytes| Outlook { left_bytes, limit_bytes: 1_000, ..Outlook::default() };
        let mut rate = FillRate::default();
        rate.note(0, &left(1_000));
        rate.note(1_000, &left(500));
        assert_eq!(rate.seconds_until_full(1_000, &left(500)), Some(1));
        assert!(rate.seconds_until_full(301_000, &left(500)) > Some(mqtt_admin_api::limits::FULL_SOON_SECONDS));
    }
}
