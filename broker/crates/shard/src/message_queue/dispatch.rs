//! The way of messages out of a partition: from the windows of its groups to members, and to other queues. Groups work at the end of
//! an entry, once for all its commands.

use std::collections::BTreeMap;
use std::sync::Arc;

use mqtt_model::message::{Message, MessageView};

use super::MessageQueues;
use super::address::{LeaseAddress, LeaseKind, PartitionAddress, PartitionId};
use super::context::Context;
use super::declaration::DEAD_LETTER_PREFIX;
use super::group::Job;
use super::leases::Lease;
use super::members::MemberKey;
use super::metadata::{Origin, append_reason, properties_with_metadata};
use crate::backlog::sealing::Sealing;
use crate::command::Destination;
use crate::legacy::Capabilities;
use crate::outbox::Outgoing;
use crate::queue::Account;
use crate::queue::stored::Stored;
use crate::steps::Step;

impl MessageQueues {
    /// Takes one step of the work at the end of an entry. False if there is none.
    pub(crate) fn tend(&mut self, context: &mut Context<'_>) -> bool {
        let step = &mut *context.step;
        if !self.restoring.is_empty() {
            self.restore_with_gaps(step);
        }
        let Some(id) = self.changed.first().copied() else {
            return self.candidates.are_due() && self.seal_partitions(step);
        };
        let Some(partition) = self.partitions.get_mut(&id) else { return self.changed.remove(&id) };
        if partition.sweep.is_running() {
            step.work += partition.sweep_next(&mut step.segment_io, step.now_ms, &mut self.totals).unwrap_or(0);
            return true;
        }
        match partition.groups.iter().find(|(_, group)| group.is_awake()).map(|(name, _)| name.clone()) {
            Some(name) => _ = self.read_window(id, &name, context).and_then(|()| self.lease_window(id, &name, context)),
            None => {
                partition.follow_groups(step.now_ms, step.version, &mut self.totals);
                self.changed.remove(&id);
            }
        }
        true
    }

    /// Leases the waiting messages of a group to its members, through the outboxes for their nodes.
    fn lease_window(&mut self, id: PartitionId, name: &Arc<str>, context: &mut Context<'_>) -> Option<()> {
        let (version, now_ms, mut work) = (context.step.version, context.step.now_ms, 0);
        let MessageQueues { partitions, leases, blocked, .. } = self;
        let partition = partitions.get_mut(&id)?;
        let group = partition.groups.get_mut(name)?;
        group.sleep();
        let declaration = partition.queue.declaration.group(name)?;
        let (has_metadata, mut attempts) = (declaration.metadata && version.has_message_metadata(), Vec::new());
        let mut recipients = BTreeMap::new();
        let lease = |(node, membership): MemberKey, offset: u64, job: &Job| {
            if !context.may_send() {
                return None;
            }
            let kind = match (declaration.adaptive_prefetch && version.has_adaptive_prefetch(), job.failures) {
                (false, _) => LeaseKind::Fixed,
                (true, 0) => LeaseKind::Paced,
                (true, _) => LeaseKind::PacedRetry,
            };
            let address = LeaseAddress { membership, ack_timeout_seconds: declaration.ack_timeout_seconds };
            let recipient = &*recipients.entry((membership, kind as u8)).or_insert_with(|| address.text_of(kind));
            let copy = |message: &MessageView<'_>| {
                let properties = has_metadata.then(|| {
                    let message_id = partition.state.message_id(&partition.queue, id, offset);
                    // Only the failures are known from before a restore, and from before the group had metadata.
                    let attempt = job.attempts.max(job.failures).saturating_add(1);
                    attempts.push((offset, attempt));
                    let origin = Origin::of_recipient(message.recipient, message_id, job.stored_at_ms);
                    properties_with_metadata(message, origin, attempt)
                });
                let properties = properties.as_deref().unwrap_or(message.properties);
                let message = MessageView { topic: &job.topic, properties, recipient: Some(recipient), ..*message };
                Stored::of_view(&context.step.spill_buffer, &message, now_ms).into()
            };
            let is_unchanged = !has_metadata && !partition.queue.declaration.dead_letters;
            let shared = is_unchanged.then(|| Outgoing::readdressed(&job.queued.message, recipient, now_ms));
            let (to, message) =
                (Destination::LeaseHolder(node), shared.flatten().unwrap_or_else(|| job.queued.message.read(copy)));
            let key = (node, context.send(to, message));
            leases.insert(
                key,
                Lease { membership, partition: id, group: name.clone(), offset, topic: job.topic.clone() },
            );
            Some(key)
        };
        let mut held = Vec::new();
        let holds = version.has_holder_rule().then_some(&mut held);
        let has_leased_all = group.assign(declaration, &mut work, holds, lease);
        context.step.work += work;
        attempts.into_iter().for_each(|(offset, attempt)| group.set_attempts(offset, attempt));
        blocked.extend((!has_leased_all).then_some(id));
        self.release_dead_letters(id, name, held, context);
        self.plan_read(id, name, has_leased_all, context)
    }

    /// Puts a message into the outbox for its partition of another queue, if there is such a queue. `failed_in` names a queue and a group.
    pub(super) fn send_to_queue(
        &mut self,
        name: &str,
        message: Message,
        origin: Origin,
        failed_in: (&str, &str),
        reason: Option<&str>,
        context: &mut Context<'_>,
    ) {
        let Some(queue) = self.catalog.queues.get(name) else { return };
        let index = PartitionId::index_of(&message.topic, queue.declaration.partitions);
        let address = PartitionAddress { partition: PartitionId { queue: queue.id, index }, group: Some(failed_in) };
        let to = Destination::Shard(queue.shard(index, self.shards));
        let recipient = append_reason(reason, address.text());
        let recipient = Origin::append(context.step.version.has_message_metadata().then_some(origin), recipient);
        let message = context.step.store(&message.with_recipient(recipient)).into();
        context.send(to, message);
    }

    fn seal_partitions(&mut self, step: &mut Step) -> bool {
        let MessageQueues { partitions, candidates, .. } = self;
        let chosen = candidates.select(|id| partitions.get(id).map_or(0, |partition| partition.log.tail_bytes()));
        self.seal_tails(chosen, step);
        true
    }

    pub(super) fn seal_tails(&mut self, chosen: Vec<PartitionId>, step: &mut Step) {
        let MessageQueues { partitions, totals, .. } = self;
        let (mut sealing, mut were_read) = (Sealing::begin(&step.segment_io, step.version), Vec::new());
        for id in chosen {
            let Some(partition) = partitions.get_mut(&id) else { continue };
            let was_read = partition.log.tail().next().is_some_and(|(first, _)| first < partition.read_to());
            were_read.extend((was_read && step.version.has_backlog_gaps()).then_some(id));
            sealing.add(&mut partition.log, totals, Account::NOBODY);
        }
        step.work += sealing.finish(&mut step.segment_io, totals);
        // Behind an unfinished message, finished ones are sealed too. They stop counting at once.
        were_read
            .into_iter()
            .for_each(|id| _ = partitions.entry(id).and_modify(|partition| partition.discard_finished(totals)));
    }
}

/// The topic under which members get a message. That of a dead letter says where it has failed, so that its readers need not subscribe
/// to live messages; it is cut if it would be too long for a packet.
pub(super) fn delivered_topic(message: &MessageView<'_>, is_dead_letter: bool) -> Arc<str> {
    match message
        .recipient
        .filter(|_| is_dead_letter)
        .and_then(PartitionAddress::parse)
        .and_then(|address| address.group)
    {
        Some((queue, group)) => {
            let topic = format!("{DEAD_LETTER_PREFIX}{queue}/{group}/{}", message.topic);
            topic[..topic.floor_char_boundary(u16::MAX.into())].into()
        }
        None => message.topic.into(),
    }
}
