//! What the parts of a bridge have done and what holds them up: the source of the log's errors, of the status and of the metrics.

use std::cell::RefCell;
use std::collections::BTreeMap;

use mqtt_admin_api::bridges::{State, Status};
use mqtt_runtime::clock::Clock;
use mqtt_runtime::log_rate::LogRate;
use mqtt_runtime::terminal::printable;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::batch::Tally;
use crate::limits::{ERROR_BYTES_MAX, ERROR_REMINDER_INTERVAL, REJECTIONS_IN_A_ROW_NOTED};

pub(crate) struct Health {
    /// Only the state and the errors are set.
    pub status: watch::Sender<Status>,
    pub counts: RefCell<Counts>,
    /// The state and the error of each part.
    parts: RefCell<BTreeMap<Part, (State, Option<String>)>>,
    log: RefCell<Log>,
    clock: Clock,
}

/// A part of a bridge that can fail on its own.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    /// The connection to a source, or one to a target that all readers share.
    OtherSide,
    /// The subscriptions at another broker.
    Filters,
    /// The reading of another broker's messages, which stops at one that is unreadable.
    Intake,
    /// The connection on which inbound messages are published.
    Inlet,
    /// The reader of a partition.
    Partition(u16),
}

/// Since the process has started.
#[derive(Default)]
pub(crate) struct Counts {
    pub written: u64,
    pub filtered: u64,
    pub skipped: u64,
    pub rejected: u64,
    pub failures: u64,
    pub is_target_up: bool,
}

#[derive(Default)]
struct Log {
    errors: LogRate,
    last_error_at: Option<Instant>,
    rejections: LogRate,
    /// Those since the last batch that has written a message.
    rejections_in_a_row: usize,
}

impl From<u16> for Part {
    fn from(index: u16) -> Part {
        Part::Partition(index)
    }
}

impl Health {
    pub(crate) fn new() -> Health {
        let status = watch::Sender::new(Status { state: State::Starting, ..Status::default() });
        let (counts, parts, log) = Default::default();
        Health { status, counts, parts, log, clock: Clock::system() }
    }

    pub(crate) fn set_partitions(&self, count: u16) {
        let mut parts = self.parts.borrow_mut();
        parts.retain(|part, _| *part < Part::Partition(count));
        (0..count).for_each(|index| _ = parts.entry(index.into()).or_insert((State::Starting, None)));
        drop(parts);
        self.summarize();
    }

    /// The bridge has this part, and is not running before it is.
    pub(crate) fn starting(&self, part: Part) {
        self.parts.borrow_mut().insert(part, (State::Starting, None));
        self.summarize();
    }

    pub(crate) fn set_target_up(&self, is_up: bool) {
        let is_connected = self.parts.borrow().get(&Part::OtherSide).is_none_or(|(state, _)| *state == State::Running);
        self.counts.borrow_mut().is_target_up = is_up && is_connected;
    }

    /// Messages can flow through the part. A partition is subscribed, and its target answers.
    pub(crate) fn running(&self, part: impl Into<Part>) {
        self.set(part.into(), State::Running, None);
        self.set_target_up(true);
    }

    pub(crate) fn failing(&self, part: impl Into<Part>, state: State, error: &str) {
        let (part, error) = (part.into(), one_line(error));
        self.counts.borrow_mut().failures += 1;
        let is_known = self.parts.borrow().values().any(|(_, known)| known.as_ref() == Some(&error));
        let (mut log, now) = (self.log.borrow_mut(), Instant::now());
        let is_due = !is_known || log.last_error_at.is_none_or(|at| now >= at + ERROR_REMINDER_INTERVAL);
        if is_due && log.errors.admit(now).is_some() {
            log.last_error_at = Some(now);
            match (state, part) {
                (State::Gap, Part::Partition(partition)) => {
                    tracing::error!(partition, "the partition has stopped at a gap: {error}");
                }
                (State::Gap, _) => tracing::error!("the bridge has stopped at a gap: {error}"),
                (_, Part::Partition(partition)) => tracing::warn!(partition, "the messages wait in the queue: {error}"),
                _ => tracing::warn!("the messages wait: {error}"),
            }
        }
        if !is_known {
            self.set_last_error(error.clone());
        }
        self.set(part, state, Some(error));
        if part == Part::OtherSide {
            self.set_target_up(false);
        }
    }

    /// Something has gone wrong that holds up no message.
    pub(crate) fn note(&self, error: &str) {
        let error = one_line(error);
        if let Some(left_out) = self.log.borrow_mut().rejections.admit(Instant::now()) {
            tracing::warn!(left_out = (left_out > 0).then_some(left_out), "{error}");
        }
        self.set_last_error(error);
    }

    /// Counts a batch that is committed. In a group that discards, the log is the only trace of a rejected message.
    pub(crate) fn count(&self, Tally { written, filtered, skipped, rejected, warning, .. }: &Tally) {
        if let Some(warning) = warning.filter(|warning| self.status.borrow().last_error.as_deref() != Some(warning)) {
            self.note(warning);
        }
        let mut counts = self.counts.borrow_mut();
        counts.written += written;
        counts.filtered += filtered;
        counts.skipped += skipped;
        counts.rejected += rejected.len() as u64;
        let (rate, now) = (&mut self.log.borrow_mut().rejections, Instant::now());
        for (id, reason) in rejected {
            if let Some(left_out) = rate.admit(now) {
                let left_out = (left_out > 0).then_some(left_out);
                tracing::warn!(%id, left_out, "a message is rejected: {}", printable(reason));
            }
        }
    }

    /// Says so if the committed batches, of which this is the last, have had nothing but rejections for a while.
    pub(crate) fn note_rejections_in_a_row(&self, tally: &Tally) {
        let count = if tally.written > 0 { 0 } else { self.log.borrow().rejections_in_a_row + tally.rejected.len() };
        self.log.borrow_mut().rejections_in_a_row = count;
        let Some((_, reason)) = tally.rejected.last().filter(|_| count >= REJECTIONS_IN_A_ROW_NOTED) else { return };
        self.note(&format!("every message is rejected; check the set-up, and then redrive the dead letters: {reason}"));
    }

    fn set_last_error(&self, error: String) {
        let at_ms = self.clock.wall_ms();
        self.status.send_modify(|status| (status.last_error, status.last_error_at_ms) = (Some(error), Some(at_ms)));
    }

    fn set(&self, part: Part, state: State, error: Option<String>) {
        // The supervisor may not have seen the latest number of partitions yet.
        if !matches!(part, Part::Partition(_)) || self.parts.borrow().contains_key(&part) {
            self.parts.borrow_mut().insert(part, (state, error));
        }
        self.summarize();
    }

    fn summarize(&self) {
        let parts = self.parts.borrow();
        let mut by_urgency = [State::Gap, State::Waiting, State::Starting, State::Running].into_iter();
        let worst = by_urgency.find_map(|wanted| parts.values().find(|(state, _)| *state == wanted));
        let Some((state, error)) = worst else { return };
        self.status.send_if_modified(|status| {
            let has_changed = (status.state, &status.error) != (*state, error);
            if has_changed && *state == State::Running {
                tracing::info!("the bridge is running");
            }
            status.state = *state;
            status.error.clone_from(error);
            has_changed
        });
    }
}

fn one_line(error: &str) -> String {
    printable(&error[..error.floor_char_boundary(ERROR_BYTES_MAX)].replace('\n', " "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejections_are_noted_only_while_nothing_is_written() {
        let health = Health::new();
        let commit = |written, rejected| {
            let rejected = vec![(mqtt_pages::Id::default(), "too long".into()); rejected];
            health.note_rejections_in_a_row(&Tally { written, rejected, ..Tally::default() });
            health.status.borrow().last_error.clone()
        };
        assert_eq!([commit(0, 19), commit(151, 51), commit(0, 19)], [None, None, None]);
        assert!(commit(0, 1).unwrap().contains("redrive the dead letters"));
    }
}
