//! At-least-once delivery: which messages go into the next request, and what becomes of them. The target does the sending.
//!
//! A refused request is halved until one message is left, and requests grow again with each that is accepted. If the
//! [evidence](crate::evidence) doubts that message, those behind it are tried. When one is accepted, the doubted ones are sent again.
//!
//! The target stores no position. The bridge remembers one while it runs, so that only its own end makes it send a page again.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::batch::{Batch, Ticket};
use crate::evidence::{Cause, Evidence, Refusal};
use crate::limits::{BACKOFF, DOUBTS_MAX};
use crate::position::Position;
use crate::target::Failure;

/// The answer to a request. The texts are for people, and have no secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Accepted,
    /// It is about one of the messages, or all. Some may have been written.
    Refused(Refusal),
    /// The content collides with what the target has, or an earlier attempt is still being processed.
    Conflict(String),
    /// The target or the configuration is at fault.
    Unavailable(String),
    /// There is none, so the target may have got the request.
    Missing(String),
    /// One for each message; `None` if it has to be sent again. Not all are `None`.
    Each(Vec<Option<Outcome>>),
}

/// What has become of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Accepted,
    /// It has expired, or would make a loop.
    Skipped,
    /// It is doubted, or waits.
    Refused(Box<Refusal>),
    Rejected(Box<Refusal>),
}

/// The bounds of one request.
#[derive(Clone, Copy)]
pub(crate) struct Bounds<'a> {
    pub messages_max: usize,
    pub bytes_max: usize,
    /// The size of a message, by its index.
    pub bytes_of: &'a dyn Fn(usize) -> usize,
    pub timeout: Duration,
}

/// The progress of all partitions. That of one is absent while it is written.
#[derive(Default)]
pub(crate) struct Deliveries(RefCell<HashMap<u16, Progress>>);

/// What is known about a partition. It outlasts a failure, so that the next attempt repeats nothing that is settled.
struct Progress {
    /// After the last whole batch.
    position: Option<Position>,
    sought_at_ms: u64,
    /// Of the batch that is not finished, by offset and history.
    outcomes: BTreeMap<(u64, u64), Outcome>,
    /// The most messages of the next request.
    request_size: usize,
    /// Requests in a row that have settled nothing.
    failures: u32,
    /// When the target may last have begun to work on a request of which the bridge has no result, which includes its own start.
    unsure_at: Instant,
}

/// One attempt to deliver a batch.
struct Delivery<'a, 'b> {
    tickets: &'a [Ticket<'b>],
    /// In the order of the tickets.
    outcomes: Vec<Option<Outcome>>,
    /// All messages before this index are settled.
    settled_to: usize,
    /// The first message that this attempt has doubted, while the target has accepted none since.
    first_doubt: Option<usize>,
    doubts: usize,
    /// Whether the partition has further messages, which the bridge cannot try before these are settled.
    is_followed: bool,
    bounds: Bounds<'a>,
    evidence: &'a Evidence,
    progress: &'a mut Progress,
}

impl Default for Progress {
    fn default() -> Progress {
        let (position, sought_at_ms, outcomes, failures) = Default::default();
        Progress { position, sought_at_ms, outcomes, request_size: usize::MAX, failures, unsure_at: Instant::now() }
    }
}

impl Deliveries {
    pub(crate) fn position(&self, partition: u16) -> Option<Position> {
        self.0.borrow().get(&partition)?.position.clone()
    }

    /// Delivers the messages that a batch has handed out. `send` gets the indexes of those of a request.
    pub(crate) async fn deliver<'b>(
        &self,
        batch: &mut Batch<'b>,
        tickets: &[Ticket<'b>],
        bounds: Bounds<'_>,
        send: impl AsyncFn(&[usize]) -> Result<Answer, String>,
    ) -> Result<(), Failure> {
        let mut progress = self.0.borrow_mut().remove(&batch.partition).unwrap_or_default();
        // After a seek, an administrator wants the messages again.
        if std::mem::replace(&mut progress.sought_at_ms, batch.after.sought_at_ms) != batch.after.sought_at_ms {
            progress.outcomes.clear();
        }
        let key = |ticket: &Ticket<'_>| (ticket.place.offset, ticket.place.history);
        let mut delivery = Delivery {
            tickets,
            outcomes: tickets.iter().map(|ticket| progress.outcomes.remove(&key(ticket))).collect(),
            settled_to: 0,
            first_doubt: None,
            doubts: 0,
            is_followed: batch.is_followed,
            bounds,
            evidence: batch.evidence,
            progress: &mut progress,
        };
        let (sent, outcomes) = (delivery.run(send).await, delivery.outcomes);
        let delivered = sent.and_then(|()| batch.conclude([].iter()));
        let known = tickets.iter().zip(outcomes).filter_map(|(ticket, outcome)| Some((ticket, outcome?)));
        if delivered.is_ok() {
            for (ticket, outcome) in known {
                match outcome {
                    Outcome::Rejected(refusal) => batch.reject(*ticket, &refusal.words),
                    Outcome::Skipped => batch.leave_out(1),
                    Outcome::Accepted | Outcome::Refused(_) => {}
                }
            }
            // An earlier attempt may have got further than this batch.
            progress.outcomes = progress.outcomes.split_off(&(batch.after.next, 0));
            progress.position = Some(batch.after.clone());
        } else {
            progress.outcomes.extend(known.map(|(ticket, outcome)| (key(ticket), outcome)));
        }
        self.0.borrow_mut().insert(batch.partition, progress);
        delivered
    }
}

impl Delivery<'_, '_> {
    /// An error, also one of `send`, means that the messages which are not settled must wait.
    async fn run(&mut self, send: impl AsyncFn(&[usize]) -> Result<Answer, String>) -> Result<(), Failure> {
        loop {
            let request = self.next_request();
            let Some(&first) = request.first() else { return self.end_doubts() };
            let (begun_at, count) = (Instant::now(), request.len());
            match send(&request).await.map_err(Failure::Unavailable)? {
                Answer::Accepted => self.settle(&request, vec![Some(Outcome::Accepted); count]).await?,
                Answer::Each(outcomes) => self.settle(&request, outcomes).await?,
                Answer::Conflict(words) if self.progress.unsure_at.elapsed() < 2 * self.bounds.timeout => {
                    let error = format!("{words}; it may still be working on an earlier attempt");
                    return Err(self.unavailable(first, &error));
                }
                Answer::Conflict(words) => self.halve(&request, Refusal { cause: Cause::LikelyContent, words }).await?,
                Answer::Refused(refusal)
                    if count > 1 && self.progress.failures == 0 && self.may_pass(&refusal.cause) =>
                {
                    self.retry_soon(first, &refusal.words, count, begun_at).await?;
                }
                Answer::Refused(refusal) => self.halve(&request, refusal).await?,
                Answer::Unavailable(error) => self.retry_soon(first, &error, count, begun_at).await?,
                Answer::Missing(error) => {
                    // The request may be too large for the target's timeout or for the bridge's. The first repeat keeps its key.
                    let size = if self.progress.failures > 0 { count.div_ceil(2) } else { count };
                    self.retry_soon(first, &error, size, begun_at).await?;
                }
            }
        }
    }

    /// Takes the refusal of a request. It is about a message only if that was alone.
    async fn halve(&mut self, request: &[usize], refusal: Refusal) -> Result<(), Failure> {
        self.progress.request_size = request.len().div_ceil(2);
        if request.len() > 1 {
            return Ok(());
        }
        self.settle(request, vec![Some(Outcome::Refused(refusal.into()))]).await
    }

    /// The indexes of the next messages to send. One that was refused goes alone.
    fn next_request(&mut self) -> Vec<usize> {
        let is_settled = |outcome: &&Option<Outcome>| !matches!(outcome, None | Some(Outcome::Refused(_)));
        self.settled_to += self.outcomes[self.settled_to..].iter().take_while(is_settled).count();
        let mut unsent =
            (self.settled_to..self.tickets.len()).filter(|index| self.outcomes[*index].is_none()).peekable();
        let Some(doubted) = self.first_doubt else {
            return match self.outcomes.get(self.settled_to) {
                Some(Some(_)) => vec![self.settled_to],
                _ => self.fitting(unsent.take_while(|index| !self.follows_refusal(*index))),
            };
        };
        // A witness of another topic keeps the order, also if the doubted message is accepted after all.
        let (next, topic) = (unsent.peek().copied(), self.tickets[doubted].topic);
        let witness = unsent.clone().find(|index| self.tickets[*index].topic != topic).or(next);
        let is_unknown = self.refusal(doubted).is_some_and(|refusal| refusal.cause != Cause::LikelyContent);
        match witness {
            Some(witness) if is_unknown => vec![witness],
            _ => self.fitting(unsent),
        }
    }

    /// Whether the message just before one that is not the next was refused and is not settled.
    fn follows_refusal(&self, index: usize) -> bool {
        let mut before = self.outcomes[self.settled_to..index].iter().rev().take_while(|outcome| outcome.is_some());
        before.any(|outcome| matches!(outcome, Some(Outcome::Refused(_))))
    }

    fn fitting(&self, indexes: impl Iterator<Item = usize>) -> Vec<usize> {
        let (mut request, mut bytes) = (Vec::new(), 0_usize);
        for index in indexes.take(self.progress.request_size.min(self.bounds.messages_max)) {
            bytes = bytes.saturating_add((self.bounds.bytes_of)(index));
            if bytes > self.bounds.bytes_max && !request.is_empty() {
                break;
            }
            request.push(index);
        }
        request
    }

    /// Takes the outcomes of a request. It fails if a message has to wait, and trying those behind it would not help.
    async fn settle(&mut self, request: &[usize], outcomes: Vec<Option<Outcome>>) -> Result<(), Failure> {
        let (mut newest, mut waiting, mut repeats) = (None, None, false);
        for (&index, outcome) in request.iter().zip(outcomes).filter_map(|(index, outcome)| Some((index, outcome?))) {
            let (ticket, was_refused) = (&self.tickets[index], self.outcomes[index].is_some());
            self.outcomes[index] = Some(match outcome {
                Outcome::Refused(refusal) if self.evidence.rejects(ticket, &refusal.cause) => {
                    Outcome::Rejected(refusal)
                }
                Outcome::Refused(refusal) => {
                    self.doubts += 1;
                    if !was_refused && self.first_doubt.is_none() && self.may_pass(&refusal.cause) {
                        repeats = true;
                    } else if self.evidence.lacks_witness(ticket) {
                        self.first_doubt.get_or_insert(index);
                    } else {
                        waiting.get_or_insert(index);
                    }
                    Outcome::Refused(refusal)
                }
                Outcome::Accepted => {
                    newest = newest.max(Some(ticket.stored_at_ms));
                    if was_refused {
                        self.reopen_followers(index);
                    }
                    Outcome::Accepted
                }
                other => other,
            });
            if self.refusal(index).is_none() {
                self.progress.failures = 0;
            }
        }
        if let Some(newest) = newest {
            self.evidence.accepted(newest);
            self.progress.request_size = self.progress.request_size.saturating_mul(2);
            (self.first_doubt, self.doubts) = (None, 0);
        }
        if let Some(index) = waiting.or(self.first_doubt.filter(|_| self.doubts >= DOUBTS_MAX)) {
            return Err(self.refused(index));
        }
        if repeats {
            sleep(BACKOFF.first).await;
        }
        Ok(())
    }

    /// The target was repaired between two requests. The messages of the same topic that have overtaken this one follow it again.
    fn reopen_followers(&mut self, index: usize) {
        let topic = self.tickets[index].topic;
        let later = self.tickets.iter().zip(&mut self.outcomes).skip(index + 1);
        for (_, outcome) in later.filter(|(ticket, _)| ticket.topic == topic) {
            outcome.take_if(|outcome| *outcome == Outcome::Accepted);
        }
    }

    /// Whether a refusal may be a passing error, so that the same is sent once more before anything else.
    fn may_pass(&self, cause: &Cause) -> bool {
        matches!(cause, Cause::Unknown(code) if !self.evidence.is_confirmed(code))
    }

    /// Nothing is left to send, so every message that is not settled was refused. A few that are likely at fault and stand in the way of
    /// further messages are rejected all the same. Otherwise the next attempt tries all of them again.
    fn end_doubts(&mut self) -> Result<(), Failure> {
        let Some(first) = self.first_doubt else { return Ok(()) };
        let failure = self.refused(first);
        let doubted = Vec::from_iter((0..self.outcomes.len()).filter(|index| self.refusal(*index).is_some()));
        let is_likely =
            |index: &usize| self.refusal(*index).is_some_and(|refusal| refusal.cause == Cause::LikelyContent);
        if !self.is_followed || !doubted.iter().all(is_likely) || !self.evidence.allows_rejections(doubted.len()) {
            // Those that were overtaken are remembered, for the order.
            let overtaken_to =
                self.outcomes.iter().rposition(|outcome| *outcome == Some(Outcome::Accepted)).unwrap_or(0);
            for index in doubted.into_iter().filter(|index| *index > overtaken_to.max(first)) {
                self.outcomes[index] = None;
            }
            return Err(failure);
        }
        self.evidence.count_rejections(doubted.len());
        for index in doubted {
            self.outcomes[index] = self.refusal(index).map(|refusal| Outcome::Rejected(refusal.clone().into()));
        }
        Ok(())
    }

    /// A closed keep-alive connection or one busy instance is no outage, so the first quick failure is followed by a repeat.
    async fn retry_soon(
        &mut self,
        first: usize,
        error: &str,
        request_size: usize,
        begun_at: Instant,
    ) -> Result<(), Failure> {
        let progress = &mut *self.progress;
        (progress.request_size, progress.unsure_at) = (request_size, Instant::now());
        progress.failures = progress.failures.saturating_add(1);
        if progress.failures > 1 || begun_at.elapsed() >= self.bounds.timeout.min(BACKOFF.max) {
            return Err(self.unavailable(first, error));
        }
        sleep(BACKOFF.first).await;
        Ok(())
    }

    fn refusal(&self, index: usize) -> Option<&Refusal> {
        if let Some(Outcome::Refused(refusal)) = &self.outcomes[index] { Some(refusal) } else { None }
    }

    fn refused(&self, index: usize) -> Failure {
        Failure::Refused(
            self.refusal(index).map(|refusal| self.evidence.explain(&self.tickets[index], refusal)).unwrap_or_default(),
        )
    }

    fn unavailable(&self, first: usize, error: &str) -> Failure {
        Failure::Unavailable(format!("{error} (next is {})", self.tickets[first]))
    }
}

#[cfg(test)]
mod tests;
