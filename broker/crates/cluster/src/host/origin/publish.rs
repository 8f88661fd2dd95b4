//! The way of a PUBLISH from a worker to the shards and nodes that want it, and of its acknowledgement back.

use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::{NodeId, ShardId};
use mqtt_model::message::{EncodedMessage, Message};
use mqtt_runtime::spans::What;
use mqtt_shard::bus::{Fallback, Patience, Recipient, Recipients, RouteOwner, Targets, ToWorker};
use mqtt_shard::{Command, Flow, Outcome, PublishOnce, Refusal};

use super::publishes::Receipt;
use super::{Origin, Publisher, ReplyTo, SlowShards, refusal_cause};
use crate::host::fanout::{destination, fanout, selection_request};
use crate::host::frames::ShardFrame;
use crate::limits::MEMBER_COPIES_BYTES_MAX;

/// Who gets a message, as its publisher's worker has found.
pub(crate) struct Receivers {
    pub targets: Targets,
    /// Members of shared subscriptions, and partitions of message queues.
    pub members: Recipients,
}

impl Origin {
    /// Sends a publish to other nodes and to shards. Above QoS 0 its `publisher` waits for all of them. `epoch` is that of the
    /// publisher's connection.
    pub(crate) fn publish(
        &mut self,
        publisher: Option<Publisher>,
        patience: Patience,
        epoch: u64,
        message: Message,
        receivers: Receivers,
    ) {
        let Receivers { ref targets, members } = receivers;
        // A message for a member that has gone was already retained.
        let retains = message.retain && message.recipient.is_none();
        let key = publisher.map(|_| self.io.keys.next());
        if let Some((publisher, key)) = publisher.zip(key) {
            let receipt = Receipt::new(publisher, patience, &message);
            if self.refuse_overtaking(&receipt) {
                return;
            }
            if members.iter().map(|member| message.size() + member.text.len()).sum::<usize>() > MEMBER_COPIES_BYTES_MAX
            {
                return self.answer_publisher(receipt, Outcome::Refused(Refusal::Quota));
            }
            self.await_readers(publisher, &message, targets, &members);
            let owners = targets.iter().filter(|target| !matches!(target, RouteOwner::Worker(_))).count();
            // This call is a part too, so that the publish cannot end before all others have begun.
            let parts = owners + members.len() + usize::from(retains) + 1;
            self.publishes.begin(key, receipt, parts as u32, self.io.deps.spans.as_ref().map(|_| &message));
        }
        if retains {
            self.retain(key, message.clone(), epoch);
        }
        // All shards get the same bytes.
        let mut encoded = None;
        for target in targets {
            if let RouteOwner::Shard(shard) = *target {
                let encoded = encoded.get_or_insert_with(|| EncodedMessage::from(&message));
                self.store(key, shard, Command::Publish(encoded.clone()));
            } else {
                self.give(key, *target, message.clone());
            }
        }
        // The last gets the message itself, whose fields then need no copy.
        for (message, member) in std::iter::repeat_n(message, members.len()).zip(members) {
            self.give_member(key, member, message);
        }
        if let Some(key) = key {
            self.end_part(key, Ok(0));
        }
    }

    /// Sends a QoS 2 message of a persistent session to the shard of its publisher, which delivers it to all receivers.
    pub(crate) fn publish_once(
        &mut self,
        by: Publisher,
        patience: Patience,
        publish: PublishOnce,
        receivers: Receivers,
    ) {
        let Receivers { ref targets, members } = receivers;
        let receipt = Receipt::new(by, patience, &publish.message);
        if self.refuse_overtaking(&receipt) {
            return;
        }
        let reply_to = ReplyTo::PublishOnce(receipt);
        let Some(own) = self.io.shard_of_client(&publish.client_id) else {
            return self.refuse(reply_to, Refusal::Unavailable);
        };
        if self.cannot_write_exchange(own, &publish) {
            return self.refuse(reply_to, Refusal::Shortage);
        }
        self.await_readers(by, &publish.message, targets, &members);
        let fanout = fanout(&self.io, own, &publish.message, targets, members);
        self.offer(own, Command::PublishOnce(PublishOnce { fanout, ..publish }), reply_to);
    }

    /// Sends a part of a publish to its shard, if this node admits it.
    fn offer(&mut self, shard: ShardId, command: Command, reply_to: ReplyTo) {
        match self.admit(shard, &command) {
            Ok(()) => self.send_part(shard, command, reply_to),
            Err(refusal) if refusal.is_for_room() => self.found_no_room(shard, command, reply_to, refusal),
            Err(refusal) => self.refuse(reply_to, refusal),
        }
    }

    /// Refuses a publish, and returns true, if an earlier one was refused and its publisher cannot know it yet (K5).
    fn refuse_overtaking(&self, receipt: &Receipt) -> bool {
        let Some(refusal) = self.refusals.forbid(receipt).filter(|_| !receipt.is_placeholder) else { return false };
        self.published(receipt.publisher, Outcome::Refused(refusal));
        true
    }

    /// Delays the acknowledgement of a message until the slow readers of its shards have made room for it.
    fn await_readers(&mut self, publisher: Publisher, message: &Message, targets: &Targets, members: &[Recipient]) {
        let Publisher { connection, token } = publisher;
        for (leader, question) in self.slow_shards.ask(&self.io.keys, publisher, message, targets, members) {
            self.io.to_worker(connection, ToWorker::AwaitReaders { connection, token });
            self.io.send(leader, ShardFrame::AskReaders(question));
        }
    }

    /// Sends a message to the shard that retains its topic ([MQTT-3.3.1-5]). Here and below, `key` identifies the publish.
    fn retain(&mut self, key: Option<u64>, message: Message, epoch: u64) {
        let shard = self.io.shard_of_topic(&message.topic);
        let publisher_epoch = if faults::has(Bug::RetainLateMessages) { 0 } else { epoch };
        let command = Command::Retain { message, publisher_epoch };
        match (shard, key) {
            (Some(shard), Some(key)) if !self.is_unserved(shard) => self.offer(shard, command, ReplyTo::Publish(key)),
            (_, Some(key)) => self.end_part(key, Err(Refusal::Unavailable)),
            (Some(shard), None) if self.admit(shard, &command).is_ok() => self.push(shard, command, ReplyTo::Nobody),
            (_, None) => tracing::debug!("a retained message of QoS 0 was dropped"),
        }
    }

    /// Sends a message to a member of a shared subscription; on lease, through the shard of its fallback, if it has one.
    pub(super) fn give_member(&mut self, key: Option<u64>, member: Recipient, message: Message) {
        let Recipient { owner, text, fallback } = member;
        let message = message.with_recipient(text);
        let Some(Fallback { shard, text: fallback }) = fallback else { return self.give(key, owner, message) };
        match destination(&self.io, owner).and_then(|to| to.run()) {
            Some(to) => self.store(key, shard, Command::LeaseOut { message, to, fallback }),
            None => self.give(key, RouteOwner::Shard(shard), message.with_recipient(fallback)),
        }
    }

    /// Sends a message to one owner of a matching route.
    fn give(&mut self, key: Option<u64>, owner: RouteOwner, message: Message) {
        match owner {
            RouteOwner::Worker(_) => {}
            RouteOwner::Node(node) => self.io.deps.forwarder.forward(node, message, key),
            RouteOwner::Shard(shard) => self.store(key, shard, Command::Publish(message.into())),
        }
    }

    /// Sends a message to a shard to be stored.
    fn store(&mut self, key: Option<u64>, shard: ShardId, command: Command) {
        match key {
            Some(key) if self.is_unserved(shard) => self.end_part(key, Err(Refusal::Unavailable)),
            Some(key) if self.cannot_write(shard) => self.end_part(key, Err(Refusal::Shortage)),
            Some(key) => {
                self.offer(shard, command, ReplyTo::Publish(key));
                if faults::has(Bug::AcknowledgeBeforeCommit) {
                    self.end_part(key, Ok(1));
                }
            }
            // A message queue stores QoS 0 only while that is possible at once.
            None if self.is_unserved(shard) || self.admit(shard, &command).is_err() => {
                tracing::debug!(shard = shard.0, "a message of QoS 0 for a message queue was dropped");
            }
            None => self.push(shard, command, ReplyTo::Nobody),
        }
    }

    /// A forward is complete; `reached` is the node that has the message.
    pub(crate) fn forwarded(&mut self, key: u64, reached: Option<NodeId>) {
        if let Some(node) = reached {
            self.end_span(key, What::Forward { node });
        }
        self.end_part(key, Ok(reached.is_some().into()));
    }

    /// A forward begins or ceases to wait for a slow subscriber of its node.
    pub(crate) fn set_held(&mut self, key: u64, is_held: bool) {
        self.publishes.set_held(key, is_held);
    }

    /// Finds another member for a message that was in flight to a node that has gone.
    pub(crate) fn member_lost(&mut self, key: u64, message: Message) {
        if message.is_placeholder() {
            return self.end_part(key, Ok(0));
        }
        let (token, wanted) = (self.io.keys.next(), vec![selection_request(&message, false)]);
        self.selections.insert(token, (key, message));
        self.io.deps.workers.send(0, ToWorker::Choose { token, wanted });
    }

    /// A worker has chosen that member, or those for held messages.
    pub(crate) fn chosen(&mut self, token: u64, chosen: Vec<Option<Recipient>>) {
        if let Some(check) = self.waits.member_checks.remove(&token) {
            return self.members_checked(check, chosen);
        }
        let Some((key, message)) = self.selections.remove(&token) else { return };
        match chosen.into_iter().next() {
            Some(Some(member)) => self.give_member(Some(key), member, message),
            Some(None) => self.end_part(key, Ok(0)),
            None => self.end_part(key, Err(Refusal::Unavailable)),
        }
    }

    /// Reports the span of one part of a publish, if it is traced.
    pub(super) fn end_span(&self, key: u64, what: What) {
        if let Some(spans) = &self.io.deps.spans
            && let Some(span) = self.publishes.span(key, what)
        {
            spans.add(span);
        }
    }

    /// One part of a publish has so many copies of the message, or was refused. The last part answers the publisher (K1).
    pub(super) fn end_part(&mut self, key: u64, result: Result<u32, Refusal>) {
        if let Some((receipt, outcome)) = self.publishes.end_part(key, result, &mut self.refusals) {
            self.check_questions();
            self.answer_publisher(receipt, outcome);
        }
    }

    pub(super) fn refuse_overdue_publishes(&mut self) {
        let in_line = self.streams.values().flat_map(|stream| stream.publishes_in_line());
        let (keys, receipts): (Vec<_>, Vec<_>) = self.publishes.take_overdue(in_line).into_iter().unzip();
        for receipt in receipts {
            self.answer_publisher(receipt, Outcome::Refused(Refusal::Unavailable));
        }
        if !keys.is_empty() {
            self.io.deps.forwarder.give_up(&keys);
        }
    }

    /// Answers a PUBLISH. A refusal is remembered until the worker has heard of it (K5).
    pub(super) fn answer_publisher(&mut self, receipt: Receipt, outcome: Outcome) {
        let outcome = if receipt.is_placeholder { Outcome::Done } else { outcome };
        if let Outcome::Refused(refusal) = outcome {
            self.refusals.add(&receipt, refusal);
            self.refuse_held_after(&receipt, refusal);
        }
        self.published(receipt.publisher, outcome);
    }

    /// Tells the worker of a publisher why a shard has refused its message, ahead of the answer.
    #[cold]
    pub(super) fn explain_refusal(&self, shard: ShardId, command: &Command, reply_to: &ReplyTo) {
        let receipt = match reply_to {
            ReplyTo::Publish(key) => self.publishes.unrefused(*key),
            ReplyTo::PublishOnce(receipt) => Some(receipt),
            ReplyTo::Repetition(repetition) => Some(&repetition.receipt),
            _ => None,
        };
        if let Some(receipt) = receipt
            && let Some(note) = refusal_cause::note(command, shard, &self.replicas)
        {
            self.published(receipt.publisher, note.to_outcome());
        }
    }

    /// Tells a shard that this node has its answer to a message, and stops the later ones of that publisher itself (K5).
    #[cold]
    pub(super) fn confirm_refusal(&mut self, shard: ShardId, seq: u64, command: &Command) {
        if let Some(flow) = Flow::of_command(command) {
            self.push(shard, Command::HeardRefusal(flow, seq), ReplyTo::Nobody);
        }
    }

    pub(crate) fn heard_refusal(&mut self, publisher: Publisher) {
        self.refusals.heard(publisher);
    }

    /// Applies an event to the waits for slow readers, and resumes the publishers that it returns.
    pub(crate) fn resume(&mut self, event: impl FnOnce(&mut SlowShards) -> Vec<Publisher>) {
        event(&mut self.slow_shards).into_iter().for_each(|publisher| self.published(publisher, Outcome::Done));
    }

    pub(super) fn published(&self, Publisher { connection, token }: Publisher, outcome: Outcome) {
        self.io.to_worker(connection, ToWorker::Published { connection, token, outcome });
    }
}
