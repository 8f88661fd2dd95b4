//! How many requests a server gets at once. The number starts small, grows while answers are quick, and halves at each timeout.
//!
//! A server goes on working on a request that has timed out, so the window tries to stop growing before the first timeout. It assumes
//! the worst: that the server handles one request at a time, so that twice as many requests take twice as long. Other nodes need no
//! coordination, because their requests show in the time of each answer.
//!
//! A server may also be slow however few requests it gets, as when it waits for another. Fewer would only starve the clients, so the
//! window grows for as long as answers take about as long as without load.

use std::time::Duration;

use crate::limits::{CLIENT_PATIENCE, SOURCE_REQUESTS_AT_FIRST};

pub(super) struct Window {
    size: usize,
    size_max: usize,
    timeout: Duration,
    /// The time of an answer that this node's other requests have not lengthened.
    unloaded: Duration,
    /// The greatest recent concurrency, and the time of an answer at it.
    peak: (usize, Duration),
    /// The answers to lone requests since the server was idle, or has answered several at once.
    lone_answers: u64,
}

impl Window {
    pub(super) fn new(size_max: usize, timeout: Duration) -> Window {
        let (unloaded, peak, lone_answers) = Default::default();
        Window { size: SOURCE_REQUESTS_AT_FIRST.min(size_max), size_max, timeout, unloaded, peak, lone_answers }
    }

    pub(super) fn size(&self) -> usize {
        self.size
    }

    /// The request was sent as one of `concurrency`. `demand` counts the requests that are in flight or wait now, with this one.
    pub(super) fn note_answer(&mut self, took: Duration, concurrency: usize, demand: usize) {
        let is_halved = 2 * concurrency <= self.peak.0;
        if concurrency == 1 || (is_halved && took.abs_diff(self.peak.1) <= took / 8) {
            self.unloaded = took;
        }
        if is_halved || concurrency >= self.peak.0 {
            self.peak = (concurrency, took);
        }
        let is_relaxed = demand == 1 || concurrency >= SOURCE_REQUESTS_AT_FIRST;
        self.lone_answers = if is_relaxed { 0 } else { self.lone_answers + u64::from(concurrency == 1) };
        // So many would be answered in half of the timeout, or of the time that clients wait.
        let affordable = concurrency as f64 * (self.timeout.min(CLIENT_PATIENCE) / 2).div_duration_f64(took);
        // Two must be able to become one, which shows the time without load.
        let affordable = if concurrency > 2 { affordable.ceil() } else { affordable.round() } as usize;
        let size = match concurrency {
            _ if took > self.unloaded * 5 / 4 => affordable.clamp(self.size - 1, self.size + 1),
            // A second request may be one too many, so it is tried ever more rarely.
            1 if self.lone_answers.count_ones() > 1 => affordable.clamp(self.size - 1, self.size + 1),
            1 => affordable.max(2).clamp(self.size - 1, self.size + 1),
            ..SOURCE_REQUESTS_AT_FIRST => self.size + 1,
            _ => self.size + 2,
        };
        // A window that is not used says nothing about the server, so the next storm starts small again.
        let useful = (2 * demand).max(SOURCE_REQUESTS_AT_FIRST).min(self.size_max);
        self.size = size.min(useful).max(1);
    }

    pub(super) fn note_failure(&mut self, took: Duration) {
        if took >= self.timeout {
            self.size = (self.size / 2).max(1);
            // Near the timeout, all answers that still come take about as long, which says nothing about the load.
            self.peak = Default::default();
        }
    }
}
