//! The messages that a link has to publish, from the oldest that is not finished. Pure.
//!
//! A message that has to be sent again takes the later ones of its topic with it, so that the last copies are in order. After a failure,
//! one message is in flight, and each acknowledgement allows one more: little is repeated, and a message that makes the broker close the
//! connection shows itself.

use std::collections::VecDeque;
use std::rc::Rc;

use mqtt_client::Message;
use tokio::time::Instant;

use crate::evidence::Refusal;
use crate::limits::MESSAGE_OVERHEAD_BYTES;

/// A message to be published.
pub(crate) struct Outgoing {
    /// Without a Message Expiry Interval, which is added when it is sent.
    pub message: Message,
    pub expires_at: Option<Instant>,
    pub role: Role,
    /// It may be lost if the broker does not store it. Any other then holds up the later ones.
    pub is_dispensable: bool,
}

/// What follows if the broker refuses a message for its content.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Role {
    /// The reader of its queue decides.
    OfQueue,
    /// It is rejected, and a dead letter takes its place.
    Inbound,
    /// Nothing can take its place.
    DeadLetter,
}

/// What has become of a message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Acknowledged,
    /// It has expired, or would make a loop.
    Skipped,
    /// Its source will hand it over again.
    Withdrawn,
    /// The broker will never take it, for this reason.
    Rejected(String),
    /// The broker has not taken a message of a queue.
    Refused(Box<Refusal>),
}

pub(crate) struct Window<T> {
    slots: VecDeque<Slot<T>>,
    /// The number of the first slot.
    first: u64,
    /// No slot before this number is waiting.
    cursor: u64,
    bytes: usize,
    in_flight: usize,
    bytes_in_flight: usize,
    /// How many may be in flight; 0 from a failure until all answers are there.
    credit: usize,
}

struct Slot<T> {
    /// A reader keeps it too, to send it again after a refusal.
    outgoing: Rc<Outgoing>,
    token: T,
    state: State,
}

#[derive(PartialEq)]
enum State {
    Waiting,
    InFlight { is_overtaking: bool },
    Finished(Outcome),
}

impl From<Message> for Outgoing {
    fn from(message: Message) -> Outgoing {
        Outgoing { message, expires_at: None, role: Role::Inbound, is_dispensable: false }
    }
}

impl<T> Window<T> {
    pub(super) fn new() -> Window<T> {
        Window { slots: VecDeque::new(), first: 0, cursor: 0, bytes: 0, in_flight: 0, bytes_in_flight: 0, credit: 1 }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    /// Whether it waits for the answers of the messages that were in flight at a failure.
    pub(super) fn is_draining(&self) -> bool {
        self.credit == 0
    }

    /// The memory of its messages.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn in_flight(&self) -> usize {
        self.in_flight
    }

    pub(super) fn bytes_in_flight(&self) -> usize {
        self.bytes_in_flight
    }

    pub(super) fn get(&self, number: u64) -> &Outgoing {
        &self.slots[(number - self.first) as usize].outgoing
    }

    pub(crate) fn push(&mut self, outgoing: impl Into<Rc<Outgoing>>, token: T) {
        let outgoing: Rc<Outgoing> = outgoing.into();
        self.bytes += outgoing.message.size() + MESSAGE_OVERHEAD_BYTES;
        self.slots.push_back(Slot { outgoing, token, state: State::Waiting });
    }

    /// Puts a message in the place of the one that [`Window::pop`] has just returned.
    pub(crate) fn push_front(&mut self, outgoing: Outgoing, token: T) {
        self.push(outgoing, token);
        self.slots.rotate_right(1);
        self.first -= 1;
        self.cursor = self.first;
    }

    /// Removes the oldest message, if it is finished.
    pub(super) fn pop(&mut self) -> Option<(Rc<Outgoing>, T, Outcome)> {
        let slot = self.slots.pop_front_if(|slot| matches!(slot.state, State::Finished(_)))?;
        let Slot { outgoing, token, state: State::Finished(outcome) } = slot else {
            return None;
        };
        self.bytes -= outgoing.message.size() + MESSAGE_OVERHEAD_BYTES;
        self.first += 1;
        self.cursor = self.cursor.max(self.first);
        Some((outgoing, token, outcome))
    }

    /// The number of the message that may be sent now.
    pub(super) fn due(&mut self, in_flight_max: usize) -> Option<u64> {
        if self.in_flight == 0 {
            self.credit = self.credit.max(1);
        }
        if self.in_flight >= self.credit.min(in_flight_max) {
            return None;
        }
        while self.slots.get((self.cursor - self.first) as usize)?.state != State::Waiting {
            self.cursor += 1;
        }
        Some(self.cursor)
    }

    pub(super) fn sent(&mut self, number: u64) {
        self.set(number, State::InFlight { is_overtaking: false });
    }

    pub(super) fn finish(&mut self, number: u64, outcome: Outcome) {
        let is_overtaking = self.slots[(number - self.first) as usize].state == State::InFlight { is_overtaking: true };
        self.set(number, if is_overtaking { State::Waiting } else { State::Finished(outcome) });
        self.credit += usize::from(self.credit > 0);
    }

    /// A message in flight was not accepted, and may be later.
    pub(super) fn repeat(&mut self, number: u64) {
        let (index, topic) = ((number - self.first) as usize, self.get(number).message.topic.clone());
        for slot in self.slots.range_mut(index + 1..).filter(|slot| slot.outgoing.message.topic == topic) {
            match &mut slot.state {
                State::InFlight { is_overtaking } => *is_overtaking = true,
                State::Finished(Outcome::Acknowledged) => slot.state = State::Waiting,
                State::Waiting => break,
                State::Finished(_) => {}
            }
        }
        self.set(number, State::Waiting);
        self.credit = 0;
    }

    /// The numbers of the messages in flight.
    pub(super) fn unanswered(&self) -> Vec<u64> {
        let numbered = (self.first..).zip(&self.slots);
        let unanswered = numbered.filter(|(_, slot)| matches!(slot.state, State::InFlight { .. }));
        unanswered.map(|(number, _)| number).take(self.in_flight).collect()
    }

    pub(super) fn disconnected(&mut self) {
        self.unanswered().into_iter().rev().for_each(|number| self.repeat(number));
        self.credit = 0;
    }

    pub(crate) fn skip_waiting(&mut self, is_unwanted: impl Fn(&T) -> bool) {
        for slot in self.slots.iter_mut().filter(|slot| slot.state == State::Waiting && is_unwanted(&slot.token)) {
            slot.state = State::Finished(Outcome::Withdrawn);
        }
    }

    fn set(&mut self, number: u64, state: State) {
        let slot = &mut self.slots[(number - self.first) as usize];
        let (size, is_in_flight) =
            (slot.outgoing.message.size(), |state: &State| matches!(state, State::InFlight { .. }));
        let (was, is) = (usize::from(is_in_flight(&slot.state)), usize::from(is_in_flight(&state)));
        self.in_flight = self.in_flight + is - was;
        self.bytes_in_flight = self.bytes_in_flight + is * size - was * size;
        if state == State::Waiting {
            self.cursor = self.cursor.min(number);
        }
        slot.state = state;
    }
}

#[cfg(test)]
mod tests;
