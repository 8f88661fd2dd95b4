//! The fan-out of a published message to the queues of its subscribers.

use std::sync::Arc;

use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::{ClientId, ShardId};
use mqtt_model::message::{EncodedMessage, MessageView, QoS};
use mqtt_model::shared_subscription::Member;

use crate::command::{Effect, Outcome, Refusal};
use crate::legacy::Capabilities;
use crate::legacy::other_receivers::{OtherReceiver, ReceiverSearch};
use crate::limits::QUEUE_ENTRY_BYTES;
use crate::message_queue::PartitionAddress;
use crate::outbox::{OnBehalfOf, RefusedCopy, Requester};
use crate::queue::stored::{Outline, Stored};
use crate::queue::{Cause, Labels, Queued, Tracking};
use crate::queue_policy::Overflow;
use crate::receipts::{CommandAddress, Event, Ticket};
use crate::receivers::{Match, Receivers};
use crate::refusal_cause::Limit;
use crate::refusals::{Flow, Path, Target};
use crate::restrictions::withholding::Intake;
use crate::session::subscriptions::filter_work;
use crate::space::reserve::Claim;
use crate::space::{Assurance, Decision, NoRoom, Shortage};
use crate::state_machine::Shard;
use crate::steps::Rest;

/// The source of a message, which gets its outcome.
pub(crate) enum Publisher {
    /// A command of a node.
    Command(Requester),
    /// A command that brings the message with this number from the outbox of another shard.
    Relay { requester: Requester, from: ShardId, number: u64, is_awaited: bool },
    /// An exchange or a will of this shard: one of its copies is for this recipient here, or else for all sessions here.
    Copy(OnBehalfOf, Option<Arc<str>>),
}

/// A message, and the sessions that are still to get it.
pub(crate) struct Broadcast {
    message: Stored,
    /// Set if it is a command.
    ticket: Option<Arc<Ticket>>,
    /// The topic, if the message is also retained.
    retained_topic: Option<Arc<str>>,
    receivers: Receivers,
    /// Number of subscriptions that match.
    matches: u32,
    /// See [`Shard::may_leave_pending`].
    may_be_pending: bool,
    space: SpaceCheck,
    /// `None` once it has the outcome.
    publisher: Option<Publisher>,
    fate: Fate,
}

/// When the queues of a broadcast are checked for space.
enum SpaceCheck {
    /// Each before it gets the message.
    Each,
    /// All before any gets it. A message that is refused comes again, so it must be in no queue.
    First(Box<Check>),
    /// The message can no longer be refused.
    Passed,
}

/// Such a check while it is made.
struct Check {
    unchecked: Receivers,
    claim: Claim,
    /// The queue without room that has the publisher refused, and why.
    shortage: Option<(ClientId, Shortage)>,
    /// Only in cluster version 7, where queues may drop for other receivers instead.
    search: Option<ReceiverSearch>,
}

impl Check {
    fn is_over(&self) -> bool {
        self.search.as_ref().map_or(self.shortage.is_some(), ReceiverSearch::is_over)
    }

    fn add(
        &mut self,
        shard: &mut Shard,
        client_id: ClientId,
        (bytes, ticket): (usize, Option<&Ticket>),
        is_withheld: bool,
    ) {
        self.search.iter_mut().for_each(|search| search.add(shard, &client_id, bytes));
        if self.shortage.is_none() || self.search.as_ref().is_some_and(ReceiverSearch::is_refused) {
            let is_at_limit = shard.step.version.has_lossless_space()
                && shard.edit_queue(&client_id).is_some_and(|mut queue| {
                    queue.refuses_at_limit(bytes, is_withheld)
                        && ticket.is_none_or(|ticket| !queue.fits_by_replacing(ticket, bytes))
                });
            let at_limit = is_at_limit.then_some((NoRoom::Overflow(Overflow::Refuse), None));
            let shortage = at_limit.or_else(|| shard.shortage_of(&client_id, bytes, || self.claim));
            self.shortage = shortage.map(|shortage| (client_id, shortage));
        }
    }
}

/// What has become of a message so far. A later variant overrides an earlier one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fate {
    Dropped,
    /// A queue whose policy is to refuse was at its limit.
    Refused(Refusal),
    /// From cluster version 9 on, only a will can be both refused and stored.
    Stored,
    RefusedForSpace(Refusal),
}

impl Fate {
    fn outcome(self, matches: u32) -> Outcome {
        match self {
            Fate::Dropped => Outcome::Stored(0),
            Fate::Stored => Outcome::Stored(matches),
            Fate::Refused(refusal) | Fate::RefusedForSpace(refusal) => Outcome::Refused(refusal),
        }
    }
}

impl Shard {
    /// Queues a message for every session that matches it. The outcome is certain once one queue has it. If there are very many
    /// sessions, most get it in the next steps or entries (`broadcasts`); the entry is committed, so no failure can prevent that.
    #[inline]
    pub(crate) fn publish(
        &mut self,
        encoded: EncodedMessage,
        publisher: Publisher,
        other_receiver: Option<&OtherReceiver>,
    ) {
        self.publish_with(encoded, None, publisher, other_receiver);
    }

    /// The same for a message that is a command if it has a ticket.
    pub(crate) fn publish_with(
        &mut self,
        encoded: EncodedMessage,
        ticket: Option<Arc<Ticket>>,
        publisher: Publisher,
        other_receiver: Option<&OtherReceiver>,
    ) {
        self.space.publishes += 1;
        let message = encoded.view();
        let sent = (message.publisher, message.topic, message.qos);
        if let Publisher::Command(requester) = publisher
            && self.refusals.precede(self.step.version, requester.0, sent, Target::Queues(message.recipient))
        {
            return self.answer_publish(requester, Outcome::Refused(Refusal::Quota));
        }
        let others_receive = other_receiver.is_some_and(|other| self.space.has_room_elsewhere(other));
        if let Some(recipient) = message.recipient {
            let assurance = if others_receive { Assurance::OthersReceive } else { Assurance::None };
            if let Some(PartitionAddress { partition, group }) = PartitionAddress::parse(recipient) {
                let (outline, assurance) = (Outline::of(&message), group.is_none().then_some(assurance));
                let message = Stored::of_encoded(&self.step.spill_buffer, encoded, outline, self.step.now_ms);
                let outcome = self.append(partition, message.clone(), assurance);
                return self.published(publisher, outcome, || message.encoded());
            }
            if let Some(address) = CommandAddress::parse(recipient) {
                return self.publish_command(&message, address, publisher);
            }
            let outcome = self.store_for(recipient, &encoded, &message, assurance);
            return self.published(publisher, outcome, || encoded);
        }
        let (receivers, matches) = Receivers::of(&message, &self.matching, &mut self.step.work);
        if receivers.is_empty() {
            if let Some(ticket) = &ticket {
                self.report_search(ticket, Event::NoSession, false);
            }
            return self.published(publisher, Outcome::Stored(0), || encoded);
        }
        let may_be_pending = self.may_leave_pending(&message, ticket.is_some(), matches);
        let space = self.plan_space_check(&message, matches, may_be_pending, others_receive);
        let (outline, retained_topic) = (Outline::of(&message), message.retain.then(|| message.topic.into()));
        let message = Stored::of_encoded(&self.step.spill_buffer, encoded, outline, self.step.now_ms);
        let (matches, publisher) = (matches as u32, Some(publisher));
        let fate = Fate::Dropped;
        let broadcast =
            Broadcast { message, ticket, retained_topic, receivers, matches, may_be_pending, space, publisher, fate };
        self.broadcast(broadcast);
    }

    /// Stores a message for a member of a shared subscription.
    pub(crate) fn store_for(
        &mut self,
        recipient: &str,
        encoded: &EncodedMessage,
        message: &MessageView<'_>,
        assurance: Assurance,
    ) -> Outcome {
        let (bytes, version) = (message.size() + QUEUE_ENTRY_BYTES, self.step.version);
        if let Some(Member { client_id, .. }) = Member::parse(recipient)
            && let Err(shortage) = self.check_space(client_id, bytes, assurance, || Claim::of(version, message))
        {
            return self.fate_in(client_id, shortage).outcome(1);
        }
        // From cluster version 9 on, that has checked the room of the shard too.
        let has_room = version.has_lossless_space() || self.has_room_for(message.size());
        if has_room { self.dispatch(encoded.decode()) } else { Outcome::Refused(Refusal::Quota) }
    }

    /// What becomes of a message for which the queue of a session has no room.
    fn fate_in(&self, client_id: &str, shortage: Shortage) -> Fate {
        match shortage {
            (NoRoom::Overflow(Overflow::Refuse), _) => Fate::Refused(Limit::Own.refusal(client_id, self.step.version)),
            (NoRoom::Overflow(_), _) => Fate::Dropped,
            (NoRoom::Refused, quota) => {
                Fate::RefusedForSpace(Limit::of_scope(quota).refusal(client_id, self.step.version))
            }
        }
    }

    fn plan_space_check(
        &mut self,
        message: &MessageView<'_>,
        matches: usize,
        may_be_pending: bool,
        others_receive: bool,
    ) -> SpaceCheck {
        if matches <= 1 && !others_receive {
            return SpaceCheck::Each;
        }
        let is_lossless = self.step.version.has_lossless_space();
        let is_all_or_none =
            matches > 1 && (is_lossless || (message.qos == QoS::ExactlyOnce && self.step.version.has_refused_copies()));
        let may_lack_space = if may_be_pending {
            self.space.may_store_refuse(&self.queues)
        } else {
            self.space.may_refuse(&self.queues)
        };
        let may_meet_limit = match is_lossless {
            true => self.queues.policy().has_refusing_limit() || self.is_tight(message.size() + QUEUE_ENTRY_BYTES),
            false => !may_be_pending && is_all_or_none && self.queues.totals().has_protected(),
        };
        let claim = Claim::of(self.step.version, message);
        // A will does not come again, so one full queue must not keep it from the others.
        if claim == Claim::Will || faults::has(Bug::DropWhenFull) {
            return SpaceCheck::Each;
        }
        if !(may_lack_space || may_meet_limit)
            || !(is_all_or_none || self.space.drops_for_others(Overflow::DropOldest, self.step.version))
        {
            return if is_lossless { SpaceCheck::Passed } else { SpaceCheck::Each };
        }
        let unchecked = match self.step.version.has_other_receivers() {
            // The check mostly ends at the first receiver.
            true => Receivers::after(None, message, &self.matching, &mut self.step.work),
            false => Receivers::of(message, &self.matching, &mut self.step.work).0,
        };
        let search = ReceiverSearch::begin(self, others_receive, is_all_or_none);
        SpaceCheck::First(Box::new(Check { unchecked, claim, shortage: None, search }))
    }

    /// Checks further queues until the step is over. Returns the broadcast once it is known who gets the message.
    fn check_space_first(&mut self, mut broadcast: Broadcast) -> Option<Broadcast> {
        let SpaceCheck::First(check) = &mut broadcast.space else { return Some(broadcast) };
        let bytes = broadcast.message.size() + QUEUE_ENTRY_BYTES;
        while !check.is_over()
            && let Some(Match { client_id, .. }) = check.unchecked.next(&self.matching, &mut self.step.work)
        {
            let intake = self.intake(&client_id, &broadcast.message);
            if intake.is_stored() {
                check.add(self, client_id, (bytes, broadcast.ticket.as_deref()), intake == Intake::SetAside);
            }
            if self.step.is_over() && !check.is_over() {
                self.step.defer(Rest::Broadcast(broadcast));
                return None;
            }
        }
        let space = match check.shortage.take() {
            None => SpaceCheck::Passed,
            Some(_) if check.search.as_ref().is_some_and(ReceiverSearch::is_received) => SpaceCheck::Passed,
            Some(_) if check.search.as_ref().is_some_and(|search| !search.is_all_or_none) => SpaceCheck::Each,
            Some((client_id, shortage)) => {
                self.turn_away(&client_id, shortage, check.claim);
                let (publisher, outcome) = (broadcast.publisher.take()?, self.fate_in(&client_id, shortage).outcome(0));
                self.answer_broadcast(&broadcast, publisher, outcome);
                return None;
            }
        };
        Some(Broadcast { space, ..broadcast })
    }

    /// Queues a message for further sessions until the step is over.
    pub(crate) fn broadcast(&mut self, mut broadcast: Broadcast) {
        if let SpaceCheck::First(_) = broadcast.space {
            let Some(checked) = self.check_space_first(broadcast) else { return };
            broadcast = checked;
        }
        while let Some(receiver) = broadcast.receivers.next(&self.matching, &mut self.step.work) {
            self.catch_up(&receiver.client_id);
            let is_promised = matches!(broadcast.space, SpaceCheck::Passed);
            // Any queue may refuse the message while the store is short of space.
            let may_be_pending =
                broadcast.may_be_pending && (is_promised || !self.space.may_store_refuse(&self.queues));
            let last = may_be_pending.then(|| receiver.client_id.clone());
            let retained_topic = broadcast.retained_topic.as_deref();
            let assurance = if is_promised { Assurance::Promised } else { Assurance::None };
            let fate =
                self.queue_for(receiver, (&broadcast.message, broadcast.ticket.as_ref()), retained_topic, assurance);
            broadcast.fate = broadcast.fate.max(fate);
            if let Some(last) = last.filter(|_| broadcast.fate == Fate::Stored) {
                self.leave_pending(broadcast.message.clone(), broadcast.ticket.clone(), last);
                break;
            }
            let is_certain = |_: &mut Publisher| broadcast.fate == Fate::Stored && !self.space.may_refuse(&self.queues);
            if let Some(publisher) = broadcast.publisher.take_if(is_certain) {
                self.answer_broadcast(&broadcast, publisher, Outcome::Stored(broadcast.matches));
                if self.step.version.has_holder_rule() {
                    broadcast.space = SpaceCheck::Passed;
                }
            }
            if self.step.is_over() {
                return self.step.defer(Rest::Broadcast(broadcast));
            }
        }
        if let Some(publisher) = broadcast.publisher.take() {
            self.answer_broadcast(&broadcast, publisher, broadcast.fate.outcome(broadcast.matches));
        }
    }

    #[inline]
    fn answer_broadcast(&mut self, broadcast: &Broadcast, publisher: Publisher, outcome: Outcome) {
        if let (Some(ticket), Outcome::Stored(matches)) = (&broadcast.ticket, &outcome) {
            self.report_search(ticket, Event::NoSession, *matches > 0);
        }
        self.published(publisher, outcome, || broadcast.message.encoded());
    }

    /// Queues a message for a session, if it may read it and there is space for it.
    pub(crate) fn queue_for(
        &mut self,
        receiver: Match,
        (message, ticket): (&Stored, Option<&Arc<Ticket>>),
        retained_topic: Option<&str>,
        assurance: Assurance,
    ) -> Fate {
        let Match { client_id, qos, retain, mut identifiers } = receiver;
        let intake = self.intake(&client_id, message);
        let Some(session) = self.sessions.get_mut(&client_id).filter(|_| intake.is_stored()) else {
            self.queues.end(Cause::NotCollected, u64::from(intake == Intake::Missed));
            return Fate::Dropped;
        };
        if let Some(topic) = retained_topic
            && let Some(retained_backlog) = session.retained_backlog_if_any()
        {
            retained_backlog.note(topic);
            self.step.work += filter_work(topic);
        }
        let is_held = session.holder.is_some();
        if is_held && !session.durable.retained_backlog.is_empty() {
            self.queues.postpone(session, message, &mut self.step);
        }
        identifiers.sort_unstable();
        let tracking = ticket.map(|ticket| Tracking::new(ticket, &client_id, ticket.has_other_way(message, session)));
        let labels = Labels::new(identifiers, tracking);
        let queued = Queued { message: message.clone(), qos, retain, received: false, labels };
        let version = self.step.version;
        let claim = || Claim::of(version, &message.encoded().view());
        let stored = self.check_space(&client_id, queued.size(), assurance, claim).and_then(|()| {
            self.enqueue_for(&client_id, (queued, intake == Intake::SetAside), assurance)
                .map_err(|overflow| (NoRoom::Overflow(overflow), None))
        });
        if let Err(shortage) = stored {
            let fate = self.fate_in(&client_id, shortage);
            let Some(ticket) = ticket.filter(|_| fate == Fate::Dropped) else { return fate };
            // The session has taken the command, and its outcome is that it was dropped.
            self.edit_queue(&client_id).into_iter().for_each(|mut queue| queue.drop_new_command(ticket));
        }
        if is_held {
            self.step.effects.push(Effect::Deliverable(client_id));
        }
        Fate::Stored
    }

    /// Offers a message to the queue of a session, whose own limits decide. It comes with whether the client may not read it.
    pub(crate) fn enqueue_for(
        &mut self,
        client_id: &ClientId,
        (queued, is_withheld): (Queued, bool),
        assurance: Assurance,
    ) -> Result<(), Overflow> {
        self.queues.plan_sweep(&mut self.sessions, [&**client_id], queued.message.expires_at_ms(), &self.step);
        let bounds = self.queue_bounds();
        let Some(mut queue) = self.edit_queue(client_id) else { return Err(self.queues.policy().overflow) };
        queue.offer((queued, is_withheld), assurance, bounds)
    }

    /// Takes the space for a message of this size in the queue of a session, or counts the message.
    #[inline]
    fn check_space(
        &mut self,
        client_id: &str,
        bytes: usize,
        assurance: Assurance,
        claim: impl FnOnce() -> Claim,
    ) -> Result<(), Shortage> {
        let (shortage, claim) = match self.decide(client_id, bytes, assurance, claim) {
            Decision::Admit => return Ok(()),
            Decision::Borrow => {
                self.lend(client_id, bytes);
                return Ok(());
            }
            Decision::Displace(quota, _) if self.drop_for_message(client_id, bytes, quota) => return Ok(()),
            Decision::Displace(quota, claim) => ((NoRoom::Overflow(Overflow::DropNewest), quota), claim),
            Decision::TurnAway(shortage, claim) => (shortage, claim),
        };
        self.turn_away(client_id, shortage, claim);
        Err(shortage)
    }

    /// Counts a message that a session does not get. From cluster version 9 on, one whose publisher is refused is no loss.
    #[cold]
    fn turn_away(&mut self, client_id: &str, (no_room, quota): Shortage, claim: Claim) {
        if let Some(number) = quota {
            let fate = if let NoRoom::Overflow(overflow) = no_room { overflow } else { Overflow::Refuse };
            self.space.quotas.count(number, fate, 1);
        }
        let Some(session) = self.sessions.get_mut(client_id) else { return };
        self.step.effects.push(Effect::Overflowed(ClientId::clone(&session.client_id)));
        match self.step.version.has_lossless_space() {
            true => self.queues.edit(session, &mut self.step).end(Cause::ReserveFull, u64::from(claim == Claim::Will)),
            false if no_room == NoRoom::Refused => self.queues.end(Cause::OldSpaceRule, 1),
            false => self.queues.edit(session, &mut self.step).end(Cause::OldSpaceRule, 1),
        }
    }

    /// Records the outcome of a message, and tells it to its publisher. The message is needed only after a refusal.
    #[inline]
    pub(crate) fn published(
        &mut self,
        publisher: Publisher,
        outcome: Outcome,
        message: impl FnOnce() -> EncodedMessage,
    ) {
        match publisher {
            Publisher::Command(requester) => {
                self.refusals.note_outcome(requester, &outcome, &self.step, || Flow::to_queues(&message().view()));
                self.answer_publish(requester, outcome);
            }
            Publisher::Relay { requester, from, number, is_awaited } => {
                if is_awaited && matches!(outcome, Outcome::Refused(_)) {
                    let flow = Flow::to_queues(&message().view());
                    self.refusals.remember(Path::FromShard(from), flow, number, &self.step);
                }
                self.relayed_in((from, false), number, &outcome);
                self.step.reply(requester, outcome);
            }
            Publisher::Copy(behalf, recipient) => match outcome {
                Outcome::Stored(stored) => self.arrived(behalf, stored, None),
                Outcome::Refused(why) => {
                    self.stop_exchanges(&behalf, &message().view());
                    self.arrived(behalf, 0, Some(RefusedCopy { why, to: None, recipient }))
                }
                _ => self.arrived(behalf, 0, None),
            },
        }
    }

    /// Answers a command that publishes one message. A refusal is remembered, in case the command comes again.
    pub(crate) fn answer_publish(&mut self, (origin, seq): Requester, outcome: Outcome) {
        if let Outcome::Refused(_) = outcome {
            self.streams.refuse(origin, seq);
        }
        self.step.effects.push(Effect::Reply { origin, seq, outcome });
    }
}
