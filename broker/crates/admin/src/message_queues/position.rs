//! Places in a queue: a position as people write it, and the cursor with which a reader continues.

use std::fmt;
use std::sync::Arc;

use axum::http::StatusCode;
use jiff::Timestamp;
use mqtt_runtime::clock::{CLUSTER_TIME_AHEAD_MAX_MS, Clock};
use mqtt_shard::message_queue::{
    Declaration, DeclaredQueue, MessageId, PartitionId, Query, QueueId, QueuedMessage, Start,
};

use super::Failure;
use super::access::{Access, partitions};
use crate::limits::QUEUE_WORK_TIME;

/// The value of `since` or `to`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Position {
    /// The same in every partition.
    All(Start),
    /// This message, and its time in the other partitions.
    Message(MessageId),
}

/// An offset in each partition of a queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Cursor {
    queue: QueueId,
    /// Tells the queue from one with its id in another cluster.
    history: u64,
    /// After a recovery, an offset may belong to another message.
    recoveries: u32,
    pub offsets: Vec<u64>,
}

/// The cluster's time, and its conversion to wall time. The time at which a message was stored is never converted: it would then change.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Times {
    cluster_ms: u64,
    wall_ahead_ms: i64,
}

impl Position {
    pub(super) const EARLIEST: Position = Position::All(Start::Offset(0));

    /// Reads the value of the parameter `key`.
    pub(super) fn parse(key: &str, text: &str, times: Times) -> Result<Position, Failure> {
        let time = || {
            // In a query, a `+` that was not percent-encoded arrives as a space.
            let time: Timestamp = text.parse().or_else(|_| text.replace(' ', "+").parse()).ok()?;
            Some(u64::try_from(time.as_millisecond()).unwrap_or(0))
        };
        let position = match text {
            "earliest" => Some(Position::EARLIEST),
            "latest" => Some(Position::All(Start::Offset(u64::MAX))),
            _ => {
                let at_ms = duration_ms(text).map(|ago_ms| times.cluster_ms.saturating_sub(ago_ms)).or_else(time);
                // A date alone has the form of an id with a short history.
                let id = MessageId::parse(text).filter(|id| id.to_string() == text);
                at_ms.map(|at_ms| Position::All(Start::Time(at_ms))).or(id.map(Position::Message))
            }
        };
        position.ok_or_else(|| {
            Failure::wrong(format!(
                "{key}: {text:?}: write a duration (90s, 1h30m, 7d), an RFC 3339 time (2026-01-31T08:00:00Z), the id of a message, \
                 earliest or latest"
            ))
        })
    }

    /// Where it is in each partition.
    pub(super) async fn starts(self, access: &Access<'_>, queue: &DeclaredQueue) -> Result<Vec<Start>, Failure> {
        let id = match self {
            Position::All(start) => return Ok(partitions(queue).map(|_| start).collect()),
            Position::Message(id) => id,
        };
        let QueuedMessage { id: place, stored_at_ms, .. } = find(access, queue, id, None).await?;
        let start = |partition: PartitionId| {
            if partition.index == place.partition { Start::Offset(place.offset) } else { Start::Time(stored_at_ms) }
        };
        Ok(partitions(queue).map(start).collect())
    }
}

/// The message with an id, among all or among those that a group has not finished. A dead letter keeps its id, also when it is redriven,
/// so its place has to be searched.
pub(super) async fn find(
    access: &Access<'_>,
    queue: &DeclaredQueue,
    id: MessageId,
    group: Option<&Arc<str>>,
) -> Result<QueuedMessage, Failure> {
    let Declaration { name, dead_letters, groups, .. } = &queue.declaration;
    let read = |partition, offset, count| {
        access.read(partition, Query::Read { from: Start::Offset(offset), group: group.cloned(), count })
    };
    if let Some(own) = partitions(queue).nth(id.partition.into()) {
        let mut page = read(own, id.offset, 1).await?;
        match page.messages.pop() {
            Some(message) if message.id == id => return Ok(message),
            None if page.next == id.offset && page.next < page.end => {
                return Err(Failure::unavailable(&format!("message {id} cannot be read at the moment")));
            }
            _ => {}
        }
    }
    let has_redrives = groups.iter().any(|group| group.dead_letter_queue.is_some());
    for partition in partitions(queue) {
        let mut next = (*dead_letters || (has_redrives && partition.index == id.partition)).then_some(0);
        while let Some(offset) = next {
            if access.elapsed() >= QUEUE_WORK_TIME {
                return Err(Failure::gone(format!(
                    "message {id} has left its place, and queue {name} is too long to search for it; give a time"
                )));
            }
            let page = read(partition, offset, u32::MAX).await?;
            next = (page.next < page.end).then_some(page.next);
            if let Some(message) = page.messages.into_iter().find(|message| message.origin().id == id) {
                return Ok(message);
            }
        }
    }
    Err(Failure::gone(match group {
        Some(group) => format!(
            "no message {id} waits for group {group}; `mqtt-broker ctl queue peek {name} --group {group}` shows those that do"
        ),
        None => format!("queue {name} does not keep message {id}; give a time, or earliest"),
    }))
}

/// Reads a duration such as `1h30m`.
fn duration_ms(text: &str) -> Option<u64> {
    let part = |part: &str| {
        let units = [('s', 1_000), ('m', 60_000), ('h', 3_600_000), ('d', 86_400_000)];
        let (number, unit_ms) = units.into_iter().find_map(|(unit, ms)| Some((part.strip_suffix(unit)?, ms)))?;
        Some(number.parse::<u64>().ok()?.saturating_mul(unit_ms))
    };
    let mut parts = text.split_inclusive(|letter: char| !letter.is_ascii_digit()).map(part);
    let first = parts.next()??;
    parts.try_fold(first, |sum, part| Some(sum.saturating_add(part?)))
}

impl Cursor {
    pub(super) fn new(access: &Access<'_>, queue: &DeclaredQueue, offsets: Vec<u64>) -> Cursor {
        Cursor { queue: queue.id, history: queue.history, recoveries: access.recoveries(), offsets }
    }

    /// Reads the value of the parameter `key`.
    pub(super) fn parse(key: &str, text: &str) -> Result<Cursor, Failure> {
        let read = || {
            let mut numbers = text.split('.').map(|number| u64::from_str_radix(number, 16).ok());
            let (queue, history) = (QueueId(numbers.next()??), numbers.next()??);
            let recoveries = numbers.next()??.try_into().ok()?;
            Some(Cursor { queue, history, recoveries, offsets: numbers.collect::<Option<_>>()? })
        };
        read().ok_or_else(|| Failure::wrong(format!("{key}: {text:?}: give the cursor of the last answer unchanged")))
    }

    /// The queue of this name, if the cursor still has its meaning there.
    pub(super) fn queue<'a>(&self, access: &'a Access<'_>, name: &str) -> Result<&'a DeclaredQueue, Failure> {
        let is_own = |queue: &&DeclaredQueue| (queue.id, queue.history) == (self.queue, self.history);
        let Some(queue) = access.queue(name).ok().filter(is_own) else {
            if self.queue.0 > access.catalog.revision {
                return Err(Failure::unavailable("this node does not know the queue of the cursor yet"));
            }
            let what = format!("the cursor is not of queue {name:?}, or that queue was deleted; begin without it");
            return Err(Failure::gone(what));
        };
        if self.offsets.len() != usize::from(queue.declaration.partitions) {
            let what = "the cursor has not an offset for each partition; give that of the last answer unchanged";
            return Err(Failure(StatusCode::BAD_REQUEST, what.to_owned()));
        }
        if self.recoveries < access.recoveries() {
            let what = "the cluster was recovered after the loss of a majority, so the cursor has lost its place; begin without it";
            return Err(Failure::gone(what.to_owned()));
        }
        Ok(queue)
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}.{:x}.{:x}", self.queue.0, self.history, self.recoveries)?;
        self.offsets.iter().try_for_each(|offset| write!(f, ".{offset:x}"))
    }
}

impl Times {
    /// A small difference between the clocks is ignored, so that an expiry has the same time in every answer of every node.
    pub(crate) fn of(clock: &Clock) -> Times {
        let wall_ms = clock.wall_ms();
        let cluster_ms = clock.estimated_cluster_ms().unwrap_or(wall_ms);
        let is_small = wall_ms.abs_diff(cluster_ms) <= CLUSTER_TIME_AHEAD_MAX_MS;
        Times { cluster_ms, wall_ahead_ms: if is_small { 0 } else { wall_ms.wrapping_sub(cluster_ms) as i64 } }
    }

    pub(crate) fn age_seconds(self, cluster_ms: u64) -> u64 {
        self.cluster_ms.saturating_sub(cluster_ms) / 1000
    }

    pub(super) fn now_ms(self) -> u64 {
        self.wall_at_ms(self.cluster_ms)
    }

    pub(super) fn cluster_at_ms(self, wall_ms: u64) -> u64 {
        wall_ms.saturating_add_signed(self.wall_ahead_ms.saturating_neg())
    }

    pub(crate) fn wall_at_ms(self, cluster_ms: u64) -> u64 {
        cluster_ms.saturating_add_signed(self.wall_ahead_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: u64 = 1_800_000_000_000;

    fn times(wall_ms: u64) -> Times {
        let clock = Clock::of(Box::new(|| 0), Box::new(move || wall_ms));
        clock.follow(NOW_MS, 0, false);
        Times::of(&clock)
    }

    #[test]
    fn a_position_is_a_duration_a_time_an_id_or_an_end() {
        let parse = |text| Position::parse("since", text, times(NOW_MS)).ok();
        for (text, at_ms) in [
            ("90s", NOW_MS - 90_000),
            ("1h30m", NOW_MS - 5_400_000),
            ("7d", NOW_MS - 604_800_000),
            ("18446744073709551615d1s", 0),
            ("2027-01-15T08:00:00Z", NOW_MS),
            ("2027-01-15T09:00:00.25+01:00", NOW_MS + 250),
            ("2027-01-15T09:00:00 01:00", NOW_MS),
            ("1950-01-01T00:00:00Z", 0),
        ] {
            assert_eq!(parse(text), Some(Position::All(Start::Time(at_ms))), "{text}");
        }
        let id = MessageId { history: 0xab, partition: 2, offset: 7 };
        assert_eq!(parse("00000000000000ab-2-7"), Some(Position::Message(id)));
        for wrong in ["", "1", "h", "1w", "-1h", "1.5h", "1ü", "2027-01-15", "2027-01-15T08:00:00", "first"] {
            assert_eq!(parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn expiries_follow_a_wall_clock_that_was_set_and_positions_do_not() {
        assert_eq!(times(NOW_MS + 7).wall_at_ms(NOW_MS - 5), NOW_MS - 5);
        let set_back = times(NOW_MS - 3_600_000);
        assert_eq!(set_back.wall_at_ms(NOW_MS), NOW_MS - 3_600_000);
        let parse = |text| Position::parse("since", text, set_back).unwrap();
        assert_eq!([parse("2027-01-15T08:00:00Z"), parse("0s")], [Position::All(Start::Time(NOW_MS)); 2]);
    }
}
