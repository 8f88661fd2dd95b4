//! An administrator drops the first message of a session's queue, or all. They go to no other member of a shared subscription.
//!
//! The client may still answer for a message that was sent to it. Such a message leaves a *stub*: a placeholder that keeps its number,
//! so that no other message gets its packet id or its place in the Receive Maximum. A stub is never sent; at QoS 2 its PUBREL is, or the
//! client would take a later message with that packet id for a duplicate. Stubs are at the front of the queue.

use mqtt_model::flow::Amount;
use mqtt_model::identity::ClientId;
use mqtt_model::message::QoS;
use serde::{Deserialize, Serialize};

use crate::command::{Ack, Effect, Outcome, Refusal};
use crate::message_queue::Start;
use crate::outbox::Requester;
use crate::queue::peek::{QueuePlace, QueuedId};
use crate::queue::stored::Stored;
use crate::queue::{Account, Queue, Queued};
use crate::session::Session;
use crate::session::connections::presumed_sent;
use crate::state_machine::Shard;
use crate::steps::Rest;

/// The messages that an administrator drops from a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Removal {
    /// The first message; with an id, only if it is that one.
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
}

impl Queued {
    pub(crate) fn is_stub(&self) -> bool {
        self.message.expires_at_ms() == 0
    }

    /// Whether a client that returns has to get a PUBREL for it.
    fn needs_release(&self, number: u64, sent_to: u64) -> bool {
        self.qos == QoS::ExactlyOnce && number <= sent_to
    }
}

impl Queue {
    /// Its messages without the stubs.
    pub(crate) fn waiting(&self) -> Amount {
        let mut waiting = self.amount();
        self.stubs(0).for_each(|(_, stub)| waiting -= stub.amount());
        waiting
    }

    /// The stubs from a number on, up to the next message.
    fn stubs(&self, from: u64) -> impl Iterator<Item = (u64, &Queued)> {
        self.numbered(from).take_while(|(_, queued)| queued.is_stub())
    }
}

impl Shard {
    /// The stubs in a queue from number `from` on that a connection can pass over, if it was sent none of them.
    pub fn needless_stubs(&self, client_id: &str, from: u64) -> Vec<u64> {
        let Some(Session { durable, .. }) = self.sessions.get(client_id) else { return Vec::new() };
        let stubs = durable.queue.stubs(from);
        stubs.map_while(|(number, stub)| (!stub.needs_release(number, durable.sent_to)).then_some(number)).collect()
    }

    /// A connection has ended: removes the stubs that only waited for its acknowledgements.
    pub(crate) fn forget_stubs(&mut self, client_id: &str) {
        let Some(session) = self.sessions.get_mut(client_id) else { return };
        let stubs = session.durable.queue.stubs(0);
        let needless = stubs.filter(|(number, stub)| !stub.needs_release(*number, session.durable.sent_to));
        for number in needless.map(|(number, _)| number).collect::<Vec<_>>() {
            self.step.work += 1;
            if let Some(stub) = session.durable.queue.acknowledge(Ack::Done(number)) {
                self.queued.subtract(session.account(), &stub);
            }
        }
    }

    /// Begins a removal. `None`: it is answered later.
    pub(crate) fn begin_removal(
        &mut self,
        requester: Requester,
        client_id: ClientId,
        removal: Removal,
    ) -> Option<Outcome> {
        if !self.step.version.has_queue_removal() {
            self.streams.refuse(requester.0, requester.1);
            return Some(Outcome::Refused(Refusal::Unavailable));
        }
        let Some(session) = self.sessions.get(&client_id).filter(|session| session.expiry_seconds > 0) else {
            self.streams.refuse(requester.0, requester.1);
            return Some(Outcome::NotFound);
        };
        let sent_to = session.durable.sent_to.max(if session.holder.is_some() { presumed_sent(session) } else { 0 });
        let number = session.durable.queue.first();
        self.step.defer(Rest::Remove(Removing { requester, client_id, removal, number, sent_to, dropped: 0 }));
        None
    }

    /// Answers a removal that was applied before. The number of purged messages is not known any more.
    pub(crate) fn removed_before(&self, (origin, seq): Requester, removal: Removal) -> Outcome {
        match removal {
            _ if self.streams.may_have_refused(origin, seq) => Outcome::Refused(Refusal::Unavailable),
            Removal::First(_) => Outcome::Dropped(1),
            Removal::All => Outcome::Done,
        }
    }

    /// Continues a removal, and answers it at its end.
    pub(crate) fn remove_some(&mut self, mut removing: Removing, effects: &mut Vec<Effect>) {
        loop {
            if self.step.is_over() {
                return self.step.defer(Rest::Remove(removing));
            }
            self.step.work += 1;
            if !self.remove_next(&mut removing) {
                break;
            }
        }
        let Removing { requester: (origin, seq), client_id, removal, dropped, .. } = removing;
        if let Some(session) = self.sessions.get_mut(&client_id).filter(|_| dropped > 0) {
            session.durable.dropped += dropped;
            if session.durable.queue.backlog.is_empty() {
                session.durable.queue.backlog = Default::default();
            }
            self.backlogs.check(session);
            effects.extend(session.holder.map(|_| Effect::Deliverable(client_id)));
        } else if removal != Removal::All {
            self.streams.refuse(origin, seq);
        }
        self.reply(origin, seq, Outcome::Dropped(dropped), effects);
    }

    /// Deals with one number of the head, or else with the front of the backlog. False if that was all.
    fn remove_next(&mut self, removing: &mut Removing) -> bool {
        let Some(session) = self.sessions.get_mut(&removing.client_id) else { return false };
        let number = removing.number;
        if number >= session.durable.queue.next() {
            return self.remove_from_backlog(removing);
        }
        removing.number += 1;
        let Some(old) = session.durable.queue.get(number).filter(|queued| !queued.is_stub()).cloned() else {
            return true;
        };
        if let Removal::First(Some(id)) = removing.removal
            && !id.names(QueuePlace::Head(number), &old.message.encoded())
        {
            return false;
        }
        self.queued.subtract(session.account(), &old);
        if old.needs_release(number, removing.sent_to) || (session.holder.is_some() && number <= removing.sent_to) {
            let placeholder = old.message.message().placeholder();
            let message = Stored::new(&self.step.spill_buffer, &placeholder, old.message.stored_at_ms());
            let stub = Queued { message, received: old.qos == QoS::ExactlyOnce, ..old };
            self.queued.add(session.account(), &stub);
            session.durable.queue.replace(number, stub);
        } else {
            // As if acknowledged: behind a stub, the gap must not count as in flight.
            session.durable.queue.acknowledge(Ack::Done(number));
        }
        removing.dropped += 1;
        removing.removal == Removal::All
    }

    /// Drops the first message of the backlog, or for a purge its oldest run. False if that was all.
    fn remove_from_backlog(&mut self, removing: &mut Removing) -> bool {
        let session = self.sessions.get_mut(&removing.client_id);
        let Some(session) = session.filter(|session| !session.durable.queue.backlog.is_empty()) else { return false };
        let account = Account::new(&session.client_id, session.owner.as_ref(), session.class);
        let backlog = &mut *session.durable.queue.backlog;
        if let Removal::First(Some(id)) = removing.removal {
            let part = backlog.part_from(Start::Offset(backlog.first()));
            // The step ends here until the replica has supplied the run.
            let Some(items) = self.step.segment_io.read(part, self.queued.segments()) else { return true };
            if !items.first().is_some_and(|first| id.names(QueuePlace::Backlog(first.offset), &first.message)) {
                return false;
            }
        }
        let is_purge = removing.removal == Removal::All;
        removing.dropped += backlog.drop_some(if is_purge { u64::MAX } else { 1 }, &mut self.queued, account);
        is_purge
    }
}
