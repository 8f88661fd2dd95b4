//! When a line of held messages is tried between two ticks. Pure.
//!
//! A connected reader of a full store may have room for only one message at a time, and frees it within a round trip. So a line that is
//! new or has just moved is tried again soon, with pauses that double until they last a tick.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::held::Line;
use crate::host::TICK;
use crate::limits::LINES_PER_TICK_MAX;

const FIRST_PAUSE: Duration = Duration::from_millis(2);

#[derive(Default)]
pub(super) struct EarlyTries {
    lines: BTreeMap<Line, Pause>,
    next: Option<Instant>,
}

struct Pause {
    length: Duration,
    ends: Instant,
}

impl EarlyTries {
    /// Begins the pauses of a line anew. If there are too many lines, it waits for a tick.
    pub(super) fn begin(&mut self, line: Line, now: Instant) {
        if self.lines.len() < LINES_PER_TICK_MAX || self.lines.contains_key(&line) {
            let ends = now + FIRST_PAUSE;
            self.lines.insert(line, Pause { length: FIRST_PAUSE, ends });
            self.next = Some(self.next.map_or(ends, |next| next.min(ends)));
        }
    }

    /// When [`EarlyTries::take_due`] is to be called.
    pub(super) fn next(&self) -> Option<Instant> {
        self.next
    }

    /// The lines whose pause has ended.
    pub(super) fn take_due(&mut self, now: Instant) -> Vec<Line> {
        let mut due = Vec::new();
        self.lines.retain(|line, pause| {
            if pause.ends <= now {
                due.push(*line);
                *pause = Pause { length: 2 * pause.length, ends: now + 2 * pause.length };
            }
            pause.length < TICK
        });
        self.next = self.lines.values().map(|pause| pause.ends).min();
        due
    }
}

#[cfg(test)]
mod tests {
    use mqtt_model::identity::ShardId;
    use mqtt_shard::FullHolder;

    use super::*;

    #[test]
    fn a_line_that_stands_still_gets_a_few_tries_and_then_waits_for_ticks() {
        let (mut tries, began, line) = (EarlyTries::default(), Instant::now(), (ShardId(0), FullHolder::FIRST));
        tries.begin(line, began);
        let mut times_ms = Vec::new();
        while let Some(next) = tries.next() {
            assert_eq!(tries.take_due(next), [line]);
            times_ms.push((next - began).as_millis());
        }
        assert_eq!(times_ms, [2, 6, 14, 30, 62, 126, 254, 510]);
    }

    #[test]
    fn only_so_many_lines_are_tried_early() {
        let (mut tries, began) = (EarlyTries::default(), Instant::now());
        (0..=LINES_PER_TICK_MAX).for_each(|shard| tries.begin((ShardId(shard as _), FullHolder::FIRST), began));
        assert_eq!(tries.take_due(began + FIRST_PAUSE).len(), LINES_PER_TICK_MAX);
    }
}
