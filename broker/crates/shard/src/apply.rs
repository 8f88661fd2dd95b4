//! The application of log entries: each command is checked against the stream of its origin, dispatched, and answered.

use std::rc::Rc;
use std::{io, mem};

use bytes::Bytes;
use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::{ClientId, Incarnation, NodeIncarnation};
use mqtt_model::queue_segment::{Segment, SegmentRead};
use mqtt_model::state_machine::{Image, StateMachine};

use crate::command::*;
use crate::legacy::Capabilities;
use crate::limits;
use crate::message_queue::QueueCommand;
use crate::outbox::Requester;
use crate::presence::Reason;
use crate::publish::Publisher;
use crate::refusals::{Flow, Path, Target};
use crate::session::connections::{held, opened};
use crate::session::subscriptions::{QUOTA_EXCEEDED, Request, SESSION_WORK, SUCCESS};
use crate::snapshot::{self, Draft};
use crate::space::orders::Reclaim;
use crate::state_machine::Shard;
use crate::steps::Rest;
use crate::streams::Expected;
use crate::wire::{decode_entry, repeated_read_rules_outcome};

impl StateMachine for Shard {
    type Effect = Effect;
    type Draft = Draft;

    fn apply(&mut self, index: u64, entry: &[u8], effects: &mut Vec<Effect>) -> io::Result<()> {
        let (entry, unnumbered) = decode_entry(entry).map_err(|error| {
            io::Error::new(io::ErrorKind::InvalidData, format!("entry {index} of the shard's log: {error}"))
        })?;
        self.begin_entry(entry);
        unnumbered.into_iter().for_each(|command| self.unnumbered(command));
        self.apply_some(effects);
        Ok(())
    }

    fn payload_bytes(&self) -> u64 {
        let mut queued = self.stored_bytes() - self.sealed_bytes();
        if self.step.version.has_space_rule() {
            queued = queued - self.queues.totals().resident_bytes() + self.queues.totals().snapshot_bytes();
        }
        queued += self.queues.receipts.bytes();
        (queued + self.retained.bytes() + self.traffic.bytes() + self.users.table.bytes()) as u64 + self.will_bytes()
    }

    fn segments(&self) -> Vec<Rc<Segment>> {
        self.queues.totals().segments().all().chain(self.message_queues.totals().segments().all()).cloned().collect()
    }

    fn segment_bytes(&self) -> u64 {
        self.sealed_bytes() as u64
    }

    fn take_sealed(&mut self) -> Vec<Rc<Segment>> {
        self.step.segment_io.take_sealed()
    }

    fn awaited_read(&self) -> Option<SegmentRead> {
        self.step.segment_io.awaited().cloned()
    }

    fn supply(&mut self, parts: Vec<Bytes>) -> io::Result<()> {
        self.step.segment_io.supply(&parts)
    }

    fn is_applying(&self) -> bool {
        self.applying
    }

    fn go_on(&mut self, effects: &mut Vec<Effect>) {
        self.apply_some(effects);
    }

    fn last_work(&self) -> usize {
        self.step.work
    }

    fn snapshot(&self) -> Image {
        let mut draft = Draft::default();
        loop {
            if let Some(image) = self.write_some(&mut draft) {
                return image;
            }
        }
    }

    fn write_some(&self, draft: &mut Draft) -> Option<Image> {
        draft.write_some(self)
    }

    fn restore(&mut self, bytes: &Bytes) -> io::Result<()> {
        *self = snapshot::load(self, bytes.clone()).finish()?;
        Ok(())
    }
}

impl Shard {
    /// Applies a batch, in order. Never fails: a command that cannot be carried out gets an answer that says so. Returns early if the
    /// shard [awaits a read](StateMachine::awaited_read).
    pub fn apply_entry(&mut self, entry: Entry, effects: &mut Vec<Effect>) {
        self.begin_entry(entry);
        while self.applying && self.step.segment_io.awaited().is_none() {
            self.apply_some(effects);
        }
    }

    /// Takes a batch, which [`Shard::apply_some`] applies.
    pub(crate) fn begin_entry(&mut self, entry: Entry) {
        self.note_gap(entry.now_ms);
        self.step.now_ms = self.step.now_ms.max(entry.now_ms);
        self.refusals.expire(self.step.now_ms);
        self.unapplied = entry.commands.into_iter();
        self.applying = true;
    }

    /// Applies one step of the last entry, after which other tasks run. The state does not depend on where a step ends.
    pub(crate) fn apply_some(&mut self, effects: &mut Vec<Effect>) {
        self.step.work = 0;
        self.finish_step(effects);
    }

    /// Applies commands until the work of this step is used up.
    pub(crate) fn finish_step(&mut self, effects: &mut Vec<Effect>) {
        let before = effects.len();
        // A publish has an answer and mostly one receiver.
        effects.reserve(2 * self.unapplied.len());
        self.step.effects = mem::take(effects);
        self.apply_commands();
        *effects = mem::take(&mut self.step.effects);
        for effect in effects.iter().skip(before) {
            match effect {
                Effect::RouteAdded(filter) => _ = self.wanted.insert(filter),
                Effect::RouteRemoved(filter) => _ = self.wanted.remove(filter),
                _ => {}
            }
        }
    }

    fn apply_commands(&mut self) {
        while !self.step.is_over() {
            self.step.work += 1;
            if let Some(rest) = self.step.rest.pop() {
                self.resume_deferred(rest);
            } else if let Some(numbered) = self.unapplied.next() {
                self.numbered(numbered);
            } else if !self.tend_queues() {
                self.applying = false;
                return;
            }
        }
    }

    /// Takes one step of the work at the end of an entry. False if there is none.
    fn tend_queues(&mut self) -> bool {
        let (message_queues, mut context) = self.message_queues_with();
        message_queues.tend(&mut context)
            || self.queues.tend(
                (&mut self.sessions, &self.restrictions),
                &mut self.unassigned,
                &self.space,
                &mut self.step,
            )
            || self.tend_receipts()
    }

    /// Applies a command that needs no origin.
    fn unnumbered(&mut self, command: Command) {
        match command {
            Command::SetVersion(version) => self.set_version(version),
            _ if !self.step.version.has_holder_rule() => {}
            Command::SetHolderLimits(scope, limits) => self.space.set_holder_limits(scope, *limits),
            Command::DropOfflineStates { .. } if self.restore.is_open => {}
            Command::DropOfflineStates { bytes } => self.step.defer(Rest::Reclaim(Reclaim::DropOfflineStates(bytes))),
            Command::SetAclRules { client_id, epoch, rules } => self.set_acl_rules(&client_id, epoch, rules),
            Command::SetReadRules { client_id, epoch, rules } => _ = self.set_read_rules(&client_id, epoch, rules),
            _ => debug_assert!(false, "{command:?} needs an origin"),
        }
    }

    fn numbered(&mut self, Numbered { origin, seq, command }: Numbered) {
        let outcome = match self.streams.expected(origin) {
            Expected::Nothing => Some(Outcome::Refused(Refusal::Unavailable)),
            Expected::Next(next) if seq < next => match is_publish(&command) && faults::has(Bug::ApplyTwice) {
                true => self.command((origin, seq), command),
                false => self.answer_again((origin, seq), &command),
            },
            // There is a gap, which the leader should have refused. The command is neither applied nor answered: its
            // origin sends it again in order.
            Expected::Next(next) if seq > next && !faults::has(Bug::ApplyAcrossGaps) => return,
            Expected::Next(_) => {
                let next = Numbered { origin, seq, command };
                let Some(earlier) = self.streams.advance(origin, seq) else { return self.next_command(next) };
                self.step.defer(Rest::Command(next));
                return self.end_incarnation(earlier);
            }
        };
        if let Some(outcome) = outcome {
            self.step.reply((origin, seq), outcome);
        }
    }

    /// Applies the next command of a stream, after making room for its message.
    pub(crate) fn next_command(&mut self, numbered: Numbered) {
        if bytes_to_store(&numbered.command).is_some_and(|bytes| self.needs_relief(bytes)) {
            return self.begin_relief(Some(Rest::Command(numbered)));
        }
        let Numbered { origin, seq, command } = numbered;
        if let (1, Some(before)) = (seq, origin.incarnation.0.checked_sub(1)) {
            let before = NodeIncarnation { incarnation: Incarnation(before), ..origin };
            self.forget_destinations(before);
            self.end_leases_of(before);
        }
        self.catch_up_for(&command);
        let is_publish = is_publish(&command);
        match self.command((origin, seq), command) {
            Some(outcome) if is_publish => self.answer_publish((origin, seq), outcome),
            Some(outcome) => self.step.reply((origin, seq), outcome),
            None => {}
        }
    }

    /// Applies a command. `None`: it is answered later. Those that have no other answer get [`Outcome::Done`].
    fn command(&mut self, requester: Requester, command: Command) -> Option<Outcome> {
        let (origin, version) = (requester.0, self.step.version);
        match command {
            Command::Open(open) => return self.open(requester, open, None),
            Command::Close(close) => return Some(self.close(close, Reason::ConnectionLost)),
            Command::Presence(command) => return self.presence_command(requester, *command, None),
            Command::PresenceWithEvents(with) => {
                return self.presence_command(requester, with.command, Some(with.details));
            }
            Command::SetReadRules { client_id, epoch, rules } => {
                return Some(self.set_read_rules(&client_id, epoch, rules));
            }
            Command::Subscribe { client_id, epoch, subscriptions } => {
                let request = Request { requester, client_id, epoch, codes: Vec::with_capacity(subscriptions.len()) };
                return self.subscribe(request, subscriptions.into_iter());
            }
            Command::Unsubscribe { client_id, epoch, filters } => {
                let request = Request { requester, client_id, epoch, codes: Vec::with_capacity(filters.len()) };
                return self.unsubscribe(request, filters.into_iter());
            }
            Command::Publish(message) => {
                self.publish(message, Publisher::Command(requester), None);
                return None;
            }
            Command::PublishBeside(message, other) => {
                self.publish(message, Publisher::Command(requester), Some(&other));
                return None;
            }
            Command::HeardRefusal(flow, number) => self.refusals.remove(Path::FromNode(origin), flow, number),
            Command::Acknowledge { client_id, epoch, acks } => {
                let Some(session) = held(&mut self.sessions, &client_id, epoch) else { return Some(Outcome::Stale) };
                self.step.work += acks.len();
                let bytes = self.queues.edit(session, &mut self.step).acknowledge(acks);
                self.space.reserves.repay(&client_id, bytes as u64, self.step.now_ms);
                // More messages may be sent now.
                if session.durable.queue.has_items() {
                    self.step.effects.push(Effect::Deliverable(client_id));
                }
            }
            Command::NodeGone(gone) => {
                if self.streams.end(gone) {
                    self.end_incarnation(gone);
                } else {
                    self.forget_destinations(gone);
                    self.end_leases_of(gone);
                }
            }
            Command::FireWill { client_id, epoch, fanout } => return Some(self.fire_will(&client_id, epoch, fanout)),
            Command::Tick => {
                self.space.ticked_ms = self.step.now_ms;
                self.message_queues.tick(&self.space, &mut self.step);
                self.recent_pages.expire(self.step.now_ms);
                if self.sweep_due_ms().is_some_and(|at_ms| at_ms <= self.step.now_ms) {
                    self.queues.begin_sweep(&self.sessions, &mut self.step);
                }
                self.step.defer(Rest::PassTime(limits::TICK_DUE_MAX));
                self.step.defer(Rest::ContinueBroadcast(self.broadcasts.batch()));
            }
            Command::Retain { message, publisher_epoch } => {
                let sent = (&*message.publisher, &*message.topic, message.qos);
                if self.refusals.precede(version, origin, sent, Target::Retained) {
                    return Some(Outcome::Refused(Refusal::Quota));
                }
                let outcome = match publisher_epoch {
                    0 => self.retain(message.clone(), 0),
                    epoch => self.keep(message.clone(), epoch),
                };
                self.refusals.note_outcome(requester, &outcome, &self.step, || Flow::to_retained(&message));
                return Some(outcome);
            }
            Command::RetainIfAbsent(_) if !version.has_conditional_retain() => {
                return Some(Outcome::Refused(Refusal::Unavailable));
            }
            Command::RetainIfAbsent(message) if self.retained.has_current(&message.topic, self.step.now_ms) => {}
            Command::RetainIfAbsent(message) => return Some(self.retain(message, 0)),
            Command::Enqueue { client_id, epoch, filter, messages, next } => {
                let page = self.recent_pages.store(requester, &messages, &self.space, &self.step);
                return Some(self.enqueue(&client_id, epoch, &filter, Some(page), next));
            }
            Command::EnqueueAgain { client_id, epoch, filter, page, next } => {
                return Some(self.enqueue(&client_id, epoch, &filter, self.recent_pages.get(page), next));
            }
            Command::Released { client_id, epoch } => self.released(client_id, epoch),
            Command::PublishOnce(publish) => return self.publish_once(requester, publish, None),
            Command::PublishOnceBeside(beside) => return self.publish_once(requester, beside.0, Some(beside.1)),
            Command::EndExchange { client_id, epoch, packet_id } => {
                return Some(self.end_exchange(&client_id, epoch, packet_id));
            }
            Command::Relay { from, number, message } => return self.relay_in(requester, (from, number), message, None),
            Command::RelayAs { from, number, message, kind } => {
                return self.relay_in(requester, (from, number), message, Some(kind));
            }
            Command::RetainRelayed { from, number, message, sender } => {
                return Some(self.relay_retained_in((from, number), message, sender));
            }
            Command::LeaseOut { message, to, fallback } => {
                return Some(self.lease_published(requester, to, message, fallback));
            }
            Command::SetQueues(policy) => {
                self.finish_broadcasts();
                self.space.follow(&policy);
                self.queues.set_policy(policy, &self.space, &mut self.step);
                self.next_relief_ms = 0;
            }
            Command::SetMemoryScarce(scarce) => self.session_shares.set_memory_scarce(scarce, version),
            Command::Recovered(recoveries) => self.begin_anew(recoveries),
            Command::SetVersion(_)
            | Command::SetHolderLimits(..)
            | Command::DropOfflineStates { .. }
            | Command::SetAclRules { .. } => self.unnumbered(command),
            Command::EndLoans { done, returned } => self.end_leases(origin, &done, &returned),
            Command::DeleteSession { client_id } => return Some(self.delete_session(&client_id)),
            Command::DeleteSessionOf { client_id, owner } => {
                let is_owned = self.sessions.get(&client_id).is_some_and(|of| of.absent_owner() == Some(&owner));
                return Some(if is_owned { self.delete_session(&client_id) } else { Outcome::NotFound });
            }
            Command::DeleteAbsent { client_id, epoch } => return Some(self.delete_absent(&client_id, epoch)),
            Command::DropQueued { client_id, removal } => return removal.begin(self, requester, &client_id),
            Command::Redistribute(moves) => return Some(self.redistribute(moves)),
            Command::Relayed(relayed) => {
                for relayed in relayed {
                    self.relayed(relayed);
                }
                self.message_queues.resume_blocked();
            }
            Command::SetQueueBudget(bytes) => self.set_queue_budget(bytes),
            Command::Space(command) => self.space_command(command),
            Command::SetDropSettings(_) | Command::SetReserves(..) | Command::Collect(_)
                if !version.has_forgotten_sessions() => {}
            Command::SetDropSettings(settings) => self.space.absences.set(settings),
            Command::SetReserves(scope, reserves) => self.space.reserves.set(scope, *reserves),
            Command::Collect(order) => self.begin_collection(*order),
            Command::MessageQueues(command) => return self.queue_command(requester, command),
            Command::Users(command) => {
                let (will_bytes, is_scarce) = (self.will_bytes(), self.is_memory_scarce());
                return Some(self.users.command(*command, (&mut self.space, will_bytes), is_scarce, &mut self.step));
            }
            Command::Rights(command) => return self.rights_command(requester, *command),
            Command::Restore(batch) => return Some(Outcome::Restored(self.restore_batch(batch))),
        }
        Some(Outcome::Done)
    }

    /// Answers a command that was applied before, from the state that it left or a newer one. `None`: it is answered
    /// later.
    fn answer_again(&mut self, (origin, seq): Requester, command: &Command) -> Option<Outcome> {
        let in_epoch = |client_id: &ClientId, epoch: &u64| self.sessions.get(client_id).filter(|s| s.epoch == *epoch);
        Some(match command {
            command if let Some(open) = command.as_open() => match self.sessions.get(&open.client_id) {
                _ if self.evictions.is_successor(&open.client_id, (origin, seq)) => return None,
                Some(session) if session.holder == Some(Holder { origin, connection: open.connection }) => {
                    if self.evictions.is_waiting(&open.client_id) {
                        return None;
                    }
                    // The client never got its CONNACK, so it was sent nothing.
                    if session.has_queue() {
                        self.step.effects.push(Effect::Opened(open.client_id.clone()));
                        self.step.effects.push(Effect::Deliverable(open.client_id.clone()));
                    }
                    opened(session)
                }
                Some(session) if session.is_denied_to(open, self.step.version) => self.denial(session),
                _ => Outcome::Stale,
            },
            Command::Subscribe { client_id, epoch, subscriptions } => {
                let Some(session) = in_epoch(client_id, epoch) else { return Some(Outcome::Stale) };
                let granted = subscriptions.iter().map(|asked| session.durable.subscriptions.get(&asked.filter));
                Outcome::Codes(granted.map(|known| known.map_or(QUOTA_EXCEEDED, |options| options.qos as u8)).collect())
            }
            Command::SetReadRules { client_id, epoch, rules } => {
                in_epoch(client_id, epoch).map_or(Outcome::Stale, |_| repeated_read_rules_outcome(rules.as_ref()))
            }
            Command::Unsubscribe { filters, .. } => Outcome::Codes(vec![SUCCESS; filters.len()]),
            command if is_publish(command) && self.streams.may_have_refused(origin, seq) => {
                Outcome::Refused(Refusal::Quota)
            }
            command if is_publish(command) => Outcome::Stored(1),
            Command::Enqueue { client_id, epoch, filter, .. }
            | Command::EnqueueAgain { client_id, epoch, filter, .. } => {
                let Some(session) = in_epoch(client_id, epoch) else { return Some(Outcome::Stale) };
                Outcome::Pending(session.durable.unpacked_retained_backlog().place(filter).cloned())
            }
            Command::Acknowledge { client_id, epoch, .. } | Command::EndExchange { client_id, epoch, .. }
                if in_epoch(client_id, epoch).is_none() =>
            {
                Outcome::Stale
            }
            command if let Some(publish) = command.as_publish_once() => return self.once_again((origin, seq), publish),
            Command::Relay { from, number, .. } | Command::RelayAs { from, number, .. } => {
                self.relayed_before((*from, false), *number)
            }
            Command::RetainRelayed { from, number, .. } => self.relayed_before((*from, true), *number),
            Command::DeleteAbsent { client_id, .. } if self.sessions.contains_key(client_id) => Outcome::NotFound,
            Command::DropQueued { removal, .. } => removal.answer_again((origin, seq), &self.streams),
            Command::Restore(_) => Outcome::Restored(self.restore.answer(None)),
            Command::MessageQueues(QueueCommand::Reader(command)) => {
                self.message_queues.reader_outcome(origin, &command.0, &command.1)
            }
            _ => Outcome::Done,
        })
    }

    /// Handles due wills and expiries, up to `left` of work. The rest waits for the next [`Command::Tick`], so others' commands come
    /// in between, however many sessions expire in one second.
    pub(crate) fn pass_time(&mut self, left: usize) {
        let caused = self.step.rest.len();
        if let Some(done) = self.do_next_due().filter(|done| *done < left) {
            // The work that it has deferred comes first.
            self.step.rest.insert(caused, Rest::PassTime(left - done));
        }
    }

    /// Handles one due will or expiry, and returns its work. `None`: there is none.
    fn do_next_due(&mut self) -> Option<usize> {
        if let Some(will) = self.wills.next_due(self.step.now_ms) {
            self.step.effects.push(will);
            return Some(1);
        }
        if let Some(client_id) = self.evictions.take_overdue(self.step.now_ms) {
            self.admit_waiting(&client_id);
            return Some(1);
        }
        if let Some((_, client_id)) = self.expiries.first().filter(|(at, _)| *at <= self.step.now_ms).cloned() {
            let session = self.sessions.get(&client_id);
            let has = session.map_or(0, |session| session.durable.subscriptions.len() + session.durable.queue.len());
            self.delete(&client_id);
            return Some(1 + has / SESSION_WORK);
        }
        (self.queues.end_overdue_postponement(&self.sessions, self.step.now_ms)
            || self.presence.end_delay(self.step.now_ms)
            || self.retained.remove_expired(self.step.now_ms))
        .then_some(1)
    }
}

/// The size of the message that a command stores itself. The copies of an exchange or a will make room one by one.
fn bytes_to_store(command: &Command) -> Option<usize> {
    match command {
        Command::Publish(message) | Command::PublishBeside(message, _) => Some(message.bytes().len()),
        Command::Relay { message, .. } | Command::RelayAs { message, .. } | Command::LeaseOut { message, .. } => {
            Some(message.size())
        }
        _ => None,
    }
}

/// Whether a command publishes one message directly.
fn is_publish(command: &Command) -> bool {
    matches!(
        command,
        Command::Publish(_)
            | Command::PublishBeside(..)
            | Command::Retain { .. }
            | Command::RetainIfAbsent(_)
            | Command::LeaseOut { .. }
    )
}
