//! What the readers have done and what holds them up: the source of the log's errors, of the status and of the metrics.

use std::cell::RefCell;

use mqtt_admin_api::bridges::{State, Status};
use mqtt_runtime::clock::Clock;
use mqtt_runtime::log_rate::LogRate;
use mqtt_runtime::terminal::printable;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::batch::Tally;
use crate::limits::{ERROR_BYTES_MAX, ERROR_REMINDER_INTERVAL};

pub(crate) struct Health {
    /// Only the state and the errors are set.
    pub status: watch::Sender<Status>,
    pub counts: RefCell<Counts>,
    /// The state and the error of each partition.
    partitions: RefCell<Vec<(State, Option<String>)>>,
    log: RefCell<Log>,
    clock: Clock,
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
}

impl Health {
    pub(crate) fn new() -> Health {
        let status = watch::Sender::new(Status { state: State::Starting, ..Status::default() });
        let (counts, partitions, log) = Default::default();
        Health { status, counts, partitions, log, clock: Clock::system() }
    }

    pub(crate) fn set_partitions(&self, count: u16) {
        self.partitions.borrow_mut().resize(count.into(), (State::Starting, None));
        self.summarize();
    }

    pub(crate) fn set_target_up(&self, is_up: bool) {
        self.counts.borrow_mut().is_target_up = is_up;
    }

    /// The partition is subscribed, and its target answers.
    pub(crate) fn running(&self, index: u16) {
        self.set_target_up(true);
        self.set(index, State::Running, None);
    }

    pub(crate) fn failing(&self, index: u16, state: State, error: &str) {
        let error = printable(&error[..error.floor_char_boundary(ERROR_BYTES_MAX)].replace('\n', " "));
        self.counts.borrow_mut().failures += 1;
        let is_known = self.partitions.borrow().iter().any(|(_, known)| known.as_ref() == Some(&error));
        let (mut log, now) = (self.log.borrow_mut(), Instant::now());
        let is_due = !is_known || log.last_error_at.is_none_or(|at| now >= at + ERROR_REMINDER_INTERVAL);
        if is_due && log.errors.admit(now).is_some() {
            log.last_error_at = Some(now);
            match state {
                State::Gap => tracing::error!(partition = index, "the partition has stopped at a gap: {error}"),
                _ => tracing::warn!(partition = index, "the messages wait in the queue: {error}"),
            }
        }
        if !is_known {
            let (last_error, at_ms) = (Some(error.clone()), Some(self.clock.wall_ms()));
            self.status.send_modify(|status| (status.last_error, status.last_error_at_ms) = (last_error, at_ms));
        }
        self.set(index, state, Some(error));
    }

    /// Counts a batch that is committed. Without a dead-letter queue, the log is the only trace of a rejected message.
    pub(crate) fn count(&self, Tally { written, filtered, skipped, rejected, .. }: &Tally) {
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

    fn set(&self, index: u16, state: State, error: Option<String>) {
        // The supervisor may not have seen the latest number of partitions yet.
        if let Some(partition) = self.partitions.borrow_mut().get_mut(usize::from(index)) {
            *partition = (state, error);
        }
        self.summarize();
    }

    fn summarize(&self) {
        let partitions = self.partitions.borrow();
        let mut by_urgency = [State::Gap, State::Waiting, State::Starting, State::Running].into_iter();
        let worst = by_urgency.find_map(|wanted| partitions.iter().find(|(state, _)| *state == wanted));
        let Some((state, error)) = worst else { return };
        self.status.send_if_modified(|status| {
            let has_changed = (status.state, &status.error) != (*state, error);
            if has_changed && *state == State::Running {
                tracing::info!(partitions = partitions.len(), "the bridge is running");
            }
            status.state = *state;
            status.error.clone_from(error);
            has_changed
        });
    }
}
