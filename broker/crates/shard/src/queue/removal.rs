//! An administrator drops one message of a session's queue, or all. They go to no other member of a shared subscription.
//!
//! The client may still answer for a message that was sent to it. Such a message leaves a *stub*: a placeholder that keeps its number,
//! so that no other message gets its packet id or its place in the Receive Maximum. A stub is never sent; at QoS 2 its PUBREL is, or the
//! client would take a later message with that packet id for a duplicate.

use mqtt_model::flow::Amount;
use mqtt_model::identity::ClientId;
use mqtt_model::message::QoS;
use mqtt_model::spill_buffer::SpillBuffer;
use serde::{Deserialize, Serialize};

use crate::command::{Ack, Effect, Outcome, Refusal};
use crate::legacy::Capabilities;
use crate::message_queue::Start;
use crate::outbox::Requester;
use crate::queue::peek::{QueuePlace, QueuedId};
use crate::queue::stored::Stored;
use crate::queue::{Cause, Editor, Lane, Queue, Queued};
use crate::state_machine::Shard;
use crate::steps::Rest;
use crate::streams::Streams;

/// The messages that an administrator drops from a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Removal {
    /// The first message; with an id, only if it is that one. From cluster version 9 on, the id may name any message in the head
    /// of an absent client's queue, and any command in a backlog.
    First(Option<QueuedId>),
    /// All messages. Retained messages that are not in the queue yet still follow.
    All,
}

/// A removal that has begun.
pub(crate) struct Removing {
    requester: Requester,
    client_id: ClientId,
    removal: Removal,
    /// The next queue number to look at.
    number: u64,
    /// Messages up to this number may have been sent.
    sent_to: u64,
    dropped: u64,
    /// One of those that were dropped may have been sent.
    has_sent: bool,
}

impl Removing {
    /// Counts a message that is dropped. False if that was all.
    fn count(&mut self, may_have_arrived: bool) -> bool {
        self.dropped += 1;
        self.has_sent |= may_have_arrived;
        self.removal == Removal::All
    }
}

impl Queued {
    pub(crate) fn is_stub(&self) -> bool {
        self.message.expires_at_ms() == 0
    }

    pub(super) fn into_stub(self, spill_buffer: &SpillBuffer) -> Queued {
        let message = Stored::new(spill_buffer, &self.message.message().placeholder(), self.message.stored_at_ms());
        Queued { message, received: self.qos == QoS::ExactlyOnce, ..self }.with_tracking(None)
    }

    /// Whether a client that returns has to get a PUBREL for it.
    fn needs_release(&self, number: u64, sent_to: u64) -> bool {
        self.qos == QoS::ExactlyOnce && number <= sent_to
    }
}

impl Queue {
    /// Its messages without those that [are over](Queue::is_over).
    pub(crate) fn waiting(&self) -> Amount {
        let mut waiting = self.in_line();
        if self.may_have_expired(self.swept_ms) {
            self.numbered(0)
                .filter(|(number, queued)| self.is_over(*number, queued))
                .for_each(|(_, one)| waiting -= one.amount());
        }
        waiting + self.aside().waiting()
    }

    /// Whether a message of the head only keeps its number: it is a stub, or had expired at the last sweep and will not be sent.
    pub(super) fn is_over(&self, number: u64, queued: &Queued) -> bool {
        queued.is_stub()
            || (queued.message.expires_at_ms() <= self.swept_ms && number > self.confirmed_to && !queued.received)
    }

    /// The stubs from a number on that need no PUBREL, up to one that does. Numbers up to `sent_to` may have been sent.
    pub(crate) fn needless_stubs(&self, from: u64, sent_to: u64) -> Vec<u64> {
        self.stubs(from).map_while(|(number, stub)| (!stub.needs_release(number, sent_to)).then_some(number)).collect()
    }

    /// The stubs from a number on, up to the next message.
    fn stubs(&self, from: u64) -> impl Iterator<Item = (u64, &Queued)> {
        self.numbered(from).take_while(|(_, queued)| queued.is_stub())
    }
}

impl Removal {
    /// Begins the removal. `None`: it is answered later.
    pub(crate) fn begin(self, shard: &mut Shard, requester: Requester, client_id: &str) -> Option<Outcome> {
        let Shard { sessions, streams, step, .. } = shard;
        if !step.version.has_queue_removal() {
            streams.refuse(requester.0, requester.1);
            return Some(Outcome::Refused(Refusal::Unavailable));
        }
        let Some(session) = sessions.get(client_id).filter(|session| session.expiry_seconds > 0) else {
            streams.refuse(requester.0, requester.1);
            return Some(Outcome::NotFound);
        };
        let (sent_to, dropped, has_sent) = (session.maybe_sent_to(), 0, false);
        let (client_id, number) = (session.client_id.clone(), session.durable.queue.first());
        step.defer(Rest::Remove(Removing { requester, client_id, removal: self, number, sent_to, dropped, has_sent }));
        None
    }

    /// Answers a removal that was applied before. The number of purged messages is not known any more.
    pub(crate) fn answer_again(self, (origin, seq): Requester, streams: &Streams) -> Outcome {
        match self {
            _ if streams.may_have_refused(origin, seq) => Outcome::Refused(Refusal::Unavailable),
            Removal::First(_) => Outcome::Dropped(1),
            Removal::All => Outcome::Done,
        }
    }
}

impl Removing {
    /// Continues the removal, and answers it at its end.
    pub(crate) fn resume(mut self, shard: &mut Shard) {
        let Shard { sessions, queues, streams, step, .. } = shard;
        loop {
            if step.is_over() {
                return step.defer(Rest::Remove(self));
            }
            step.work += 1;
            let session = sessions.get_mut(&self.client_id);
            if !session.is_some_and(|session| queues.edit(session, step).remove_next(&mut self)) {
                break;
            }
        }
        let Removing { requester: (origin, seq), client_id, removal, dropped, has_sent, .. } = self;
        if let Some(session) = sessions.get_mut(&client_id).filter(|_| dropped > 0) {
            queues.edit(session, step).free_empty_backlog();
            queues.plan_refill(session);
            step.effects.extend(session.holder.map(|_| Effect::Deliverable(client_id)));
        } else if removal != Removal::All {
            streams.refuse(origin, seq);
        }
        let is_unsent = dropped > 0 && !has_sent && step.version.has_receipts();
        let outcome = if is_unsent { Outcome::DroppedUnsent(dropped) } else { Outcome::Dropped(dropped) };
        step.reply((origin, seq), outcome);
    }
}

impl Editor<'_> {
    /// A connection has ended: removes the stubs that only waited for its acknowledgements.
    pub(crate) fn forget_stubs(&mut self) {
        let sent_to = self.session.durable.sent_to;
        let needless = self.queue().stubs(0).filter(|(number, stub)| !stub.needs_release(*number, sent_to));
        for number in needless.map(|(number, _)| number).collect::<Vec<_>>() {
            self.step.work += 1;
            self.settle(Ack::Done(number), Cause::Stub);
        }
    }

    /// Deals with one number of the head, or else with the front of the backlog, or of what is set aside. False if that was all.
    fn remove_next(&mut self, removing: &mut Removing) -> bool {
        if let Some(old) = self.command_to_remove(removing).and_then(|at| self.take_command(at, Cause::Administrator)) {
            return removing.count(old.was_sent());
        }
        let number = removing.number;
        if number >= self.queue().next() {
            return match self.queue().backlog.is_empty() {
                true => self.remove_from_aside(removing),
                false => self.remove_from_backlog(Lane::Main, removing),
            };
        }
        removing.number += 1;
        let Some(old) = self.queue().get(number).filter(|queued| !queued.is_stub()).cloned() else { return true };
        if let Removal::First(Some(id)) = removing.removal
            && !id.names(QueuePlace::Head(number), &old.message.encoded())
        {
            // The administrator has not seen one that has expired.
            let is_unseen = self.step.version.has_exact_expiry() && old.message.expires_at_ms() <= self.step.now_ms;
            return is_unseen || (self.step.version.has_receipts() && self.session.holder.is_none());
        }
        self.drop_numbered(number, removing.sent_to, Cause::Administrator);
        removing.count(number <= removing.sent_to || old.was_sent())
    }

    /// The place of the command in the backlog that is to be removed next, if any.
    fn command_to_remove(&self, removing: &Removing) -> Option<u64> {
        let backlog = &self.queue().backlog;
        let Removal::First(Some(id)) = removing.removal else {
            return backlog.leading_command().filter(|_| removing.number >= self.queue().next());
        };
        let QueuePlace::Backlog(from) = id.place else { return None };
        let (place, queued) = backlog.commands(from).next()?;
        id.names(QueuePlace::Backlog(place), &queued.message.encoded()).then_some(place)
    }

    /// Drops a message of the head. Those up to `sent_to` may have been sent.
    pub(super) fn drop_numbered(&mut self, number: u64, sent_to: u64, cause: Cause) {
        let Some(old) = self.queue().get(number).cloned() else { return };
        let is_in_flight = self.session.holder.is_some() && number <= sent_to;
        if is_in_flight && old.is_command() && !old.is_stub() {
            return self.withdraw(number, old, cause);
        }
        self.conclude(number, cause, number <= sent_to);
        if is_in_flight || old.needs_release(number, sent_to) {
            self.replace(number, old.into_stub(&self.step.spill_buffer));
            self.end(cause, 1);
        } else {
            // As if acknowledged: behind a stub, the gap must not count as in flight.
            self.settle(Ack::Done(number), cause);
        }
    }

    fn remove_from_aside(&mut self, removing: &mut Removing) -> bool {
        let first = self.queue().aside().front(removing.number).find(|(_, held)| !held.queued.is_stub());
        let Some((place, held)) = first else {
            return !self.queue().lane(Lane::Aside).is_empty() && self.remove_from_backlog(Lane::Aside, removing);
        };
        if matches!(removing.removal, Removal::First(Some(id)) if !id.names(QueuePlace::Backlog(place), &held.queued.message.encoded()))
        {
            return false;
        }
        let was_sent = held.packet_id.is_some() || held.queued.was_sent();
        self.drop_held(place, Cause::Administrator);
        removing.number = place + 1;
        removing.count(was_sent)
    }

    /// Drops the first message of a backlog, or for a purge its oldest run. False if that was all.
    fn remove_from_backlog(&mut self, lane: Lane, removing: &mut Removing) -> bool {
        if let Removal::First(Some(id)) = removing.removal {
            let backlog = self.session.durable.queue.lane(lane);
            let part = backlog.part_from(Start::Offset(backlog.first()));
            // The step ends here until the replica has supplied the run.
            let Some(items) = self.step.segment_io.read(part, self.queues.totals.segments()) else { return true };
            if !items.first().is_some_and(|first| id.names(QueuePlace::Backlog(first.offset), &first.message)) {
                return false;
            }
        }
        let is_purge = removing.removal == Removal::All;
        removing.dropped += self.drop_from(lane, if is_purge { u64::MAX } else { 1 }, Cause::Administrator);
        is_purge
    }
}
