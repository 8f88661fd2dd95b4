//! Which records go into the next request, and what becomes of them. The caller does the sending.
//!
//! A refused request is halved until one message is left, and requests grow again with each that is accepted.
//!
//! A server with a wrong URL may answer 400 to everything. So a refusal only rejects while the server also accepts messages. Otherwise
//! the message is *doubted*, and those behind it are tried. When one is accepted, the doubted ones are sent again, and that counts.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::answer::Answer;
use super::format::Record;
use crate::limits::{BACKOFF, HTTP_BODY_BYTES_MAX, HTTP_DOUBTS_MAX, HTTP_REJECTIONS_IN_A_ROW_MAX};
use crate::position::Position;

/// One attempt to deliver a batch.
pub(super) struct Delivery<'a> {
    pub records: &'a [Record],
    /// Whether the partition has further messages, which the bridge cannot try before these are settled.
    pub is_followed: bool,
    pub batch_size: usize,
    pub timeout: Duration,
    pub trust: &'a Trust,
    pub progress: &'a mut Progress,
}

/// What all partitions have learnt about the server.
#[derive(Default)]
pub(super) struct Trust {
    acceptances: Cell<u64>,
    rejections_in_a_row: Cell<usize>,
}

/// What is known about a partition. It outlasts a failure, so that the next attempt repeats nothing that is settled.
pub(super) struct Progress {
    /// After the last whole batch.
    pub position: Option<Position>,
    sought_at_ms: u64,
    /// Of the batch that is not finished.
    outcomes: BTreeMap<Place, Outcome>,
    /// A message that was accepted while earlier ones were doubted.
    ahead: Option<Place>,
    /// The most messages of the next request.
    request_size: usize,
    /// Requests in a row that have settled nothing.
    failures: u32,
    /// When the server may last have begun to work on a request of which the bridge has no result, which includes its own start.
    unsure_at: Instant,
}

/// The offset and the history of a message.
pub(super) type Place = (u64, u64);

enum Outcome {
    Accepted,
    Rejected(String),
    /// Refused for this reason, when the server had accepted so many requests.
    Doubted(String, u64),
}

impl Default for Progress {
    fn default() -> Progress {
        let (position, sought_at_ms, outcomes, ahead, failures) = Default::default();
        Progress {
            position,
            sought_at_ms,
            outcomes,
            ahead,
            request_size: usize::MAX,
            failures,
            unsure_at: Instant::now(),
        }
    }
}

impl Progress {
    /// After a seek, an administrator wants the messages again.
    pub(super) fn follow_seek(&mut self, sought_at_ms: u64) {
        if std::mem::replace(&mut self.sought_at_ms, sought_at_ms) != sought_at_ms {
            self.outcomes.clear();
        }
    }

    /// An earlier attempt may have got further than this batch, whose pages end at `position`.
    pub(super) fn finish(&mut self, position: &Position) {
        self.outcomes = self.outcomes.split_off(&(position.next, 0));
        self.position = Some(position.clone());
    }
}

impl Delivery<'_> {
    /// Returns the index and the reason of each rejected record. An error, also one of `send`, means that the rest must wait.
    pub(super) async fn run(
        mut self,
        send: impl AsyncFn(&[Record]) -> Result<Answer, String>,
    ) -> Result<Vec<(usize, String)>, String> {
        let (mut from, mut doubts, mut first_doubt) = (0, 0, None);
        loop {
            let Some(request) = self.next_request(from, first_doubt.is_some()) else {
                first_doubt.map_or(Ok(()), |reason: String| self.end_doubts(&reason))?;
                return Ok(self.rejections());
            };
            let (begun_at, place) = (Instant::now(), self.records[request.start].place);
            from = request.start;
            let (reason, is_certain) = match send(&self.records[request.clone()]).await? {
                Answer::Accepted => {
                    self.accept(request);
                    if first_doubt.take().is_some() {
                        (self.progress.ahead, from) = (Some(place), 0);
                    }
                    continue;
                }
                Answer::Conflict(words) if self.progress.unsure_at.elapsed() < 2 * self.timeout => {
                    return Err(format!("{words}; it may still be working on an earlier attempt"));
                }
                Answer::TooLarge(reason) => (reason, true),
                Answer::Refused(reason) | Answer::Conflict(reason) => (reason, false),
                Answer::Unavailable(error) => {
                    self.retry_soon(error, request.len(), begun_at).await?;
                    continue;
                }
                Answer::Missing(error) => {
                    // The request may be too large for the server's timeout or for the bridge's. The first repeat keeps its key.
                    let size = if self.progress.failures > 0 { request.len().div_ceil(2) } else { request.len() };
                    self.retry_soon(error, size, begun_at).await?;
                    continue;
                }
            };
            self.progress.request_size = request.len().div_ceil(2);
            if request.len() > 1 {
                continue;
            }
            if is_certain || self.believes_refusal(place) {
                self.settle(place, Outcome::Rejected(reason));
                continue;
            }
            self.progress.outcomes.insert(place, Outcome::Doubted(reason.clone(), self.trust.acceptances.get()));
            let reason = first_doubt.get_or_insert(reason);
            doubts += 1;
            if doubts >= HTTP_DOUBTS_MAX {
                return Err(refuses_all(reason));
            }
        }
    }

    /// The next consecutive records that are not settled.
    fn next_request(&self, from: usize, skips_doubted: bool) -> Option<Range<usize>> {
        let is_open = |record: &Record| match self.progress.outcomes.get(&record.place) {
            Some(Outcome::Doubted(_, acceptances)) => !skips_doubted || *acceptances < self.trust.acceptances.get(),
            outcome => outcome.is_none(),
        };
        let start = from + self.records[from..].iter().position(is_open)?;
        let mut bytes = 0;
        let fitting = self.records[start..].iter().take(self.progress.request_size.min(self.batch_size));
        let fitting = fitting.take_while(|record| {
            bytes += record.body.len();
            bytes <= HTTP_BODY_BYTES_MAX && is_open(record)
        });
        Some(start..start + fitting.count().max(1))
    }

    fn accept(&mut self, request: Range<usize>) {
        let records = &self.records[request];
        // The server was repaired between two requests. The message that has overtaken these follows them again.
        if let Some(ahead) = self.progress.ahead.take_if(|ahead| records[0].place < *ahead) {
            self.progress.outcomes.remove(&ahead);
        }
        records.iter().for_each(|record| self.settle(record.place, Outcome::Accepted));
        self.progress.request_size = self.progress.request_size.saturating_mul(2);
        self.trust.acceptances.update(|count| count + 1);
        self.trust.rejections_in_a_row.set(0);
    }

    fn settle(&mut self, place: Place, outcome: Outcome) {
        self.progress.outcomes.insert(place, outcome);
        self.progress.failures = 0;
    }

    fn believes_refusal(&self, place: Place) -> bool {
        let acceptances = self.trust.acceptances.get();
        let has_accepted_since =
            matches!(self.progress.outcomes.get(&place), Some(Outcome::Doubted(_, then)) if *then < acceptances);
        has_accepted_since || (acceptances > 0 && self.trust.allows_rejections(1))
    }

    /// Every record that is not settled is doubted. A few that stand in the way of further messages are rejected all the same.
    fn end_doubts(&mut self, first_reason: &str) -> Result<(), String> {
        let outcomes = &mut self.progress.outcomes;
        let take_doubt = |record: &Record| {
            let Some(Outcome::Doubted(reason, _)) = outcomes.get(&record.place) else { return None };
            let doubt = (record.place, Outcome::Rejected(reason.clone()));
            outcomes.remove(&record.place);
            Some(doubt)
        };
        let doubts: Vec<(Place, Outcome)> = self.records.iter().filter_map(take_doubt).collect();
        if !self.is_followed || !self.trust.allows_rejections(doubts.len()) {
            return Err(refuses_all(first_reason));
        }
        outcomes.extend(doubts);
        Ok(())
    }

    /// A closed keep-alive connection or one busy instance is no outage, so the first quick failure is followed by a repeat.
    async fn retry_soon(&mut self, error: String, request_size: usize, begun_at: Instant) -> Result<(), String> {
        let progress = &mut *self.progress;
        (progress.request_size, progress.unsure_at) = (request_size, Instant::now());
        progress.failures = progress.failures.saturating_add(1);
        if progress.failures > 1 || begun_at.elapsed() >= self.timeout.min(BACKOFF.max) {
            return Err(error);
        }
        sleep(BACKOFF.first).await;
        Ok(())
    }

    fn rejections(&self) -> Vec<(usize, String)> {
        let rejection = |(index, record): (usize, &Record)| match self.progress.outcomes.get(&record.place) {
            Some(Outcome::Rejected(reason)) => Some((index, reason.clone())),
            _ => None,
        };
        self.records.iter().enumerate().filter_map(rejection).collect()
    }
}

impl Trust {
    /// Counts so many rejections, if they are allowed.
    fn allows_rejections(&self, count: usize) -> bool {
        let in_a_row = self.rejections_in_a_row.get() + count;
        let is_allowed = in_a_row <= HTTP_REJECTIONS_IN_A_ROW_MAX;
        if is_allowed {
            self.rejections_in_a_row.set(in_a_row);
        }
        is_allowed
    }
}

fn refuses_all(reason: &str) -> String {
    format!("every message is refused, so none is rejected until one is accepted; check to.http: {reason}")
}

#[cfg(test)]
mod tests;
