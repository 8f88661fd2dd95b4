//! The way of messages out of a partition: into the windows of its groups, to members, and to other queues. Groups work at the end of
//! an entry, once for all its commands.

use std::sync::Arc;

use mqtt_model::message::{Message, MessageView};

use super::MessageQueues;
use super::address::{LeaseAddress, PartitionAddress, PartitionId};
use super::command::Start;
use super::declaration::DEAD_LETTER_PREFIX;
use super::group::Job;
use super::members::{Lease, MemberKey};
use crate::backlog::sealing::Sealing;
use crate::command::{Destination, Effect};
use crate::limits;
use crate::outbox::{OnBehalfOf, OutboxEntry};
use crate::queue::stored::Stored;
use crate::state_machine::Shard;

impl Shard {
    /// Takes one step of the work for message queues at the end of an entry. False if there is none.
    pub(crate) fn tend_message_queues(&mut self, effects: &mut Vec<Effect>) -> bool {
        let queues = &mut self.message_queues;
        let Some(id) = queues.changed.first().copied() else {
            return queues.candidates.are_due() && self.seal_partitions();
        };
        let partition = queues.partitions.get_mut(&id);
        let awake =
            partition.as_ref().and_then(|partition| partition.groups.iter().find(|(_, group)| group.is_awake()));
        match awake.map(|(name, _)| name.clone()) {
            Some(name) => _ = self.read_window(id, &name).and_then(|()| self.lease_window(id, &name, effects)),
            None => {
                partition.into_iter().for_each(|partition| partition.follow_groups(self.now_ms, &mut queues.totals));
                queues.changed.remove(&id);
            }
        }
        true
    }

    /// Reads the next messages into the window of a group, if it has room. `None` if the replica has to supply them first.
    fn read_window(&mut self, id: PartitionId, name: &str) -> Option<()> {
        let plenty_bytes = self.heads_bytes_plenty();
        let MessageQueues { partitions, totals, .. } = &mut self.message_queues;
        let partition = partitions.get_mut(&id)?;
        let (group, is_dead_letter) = (partition.groups.get_mut(name)?, partition.queue.declaration.dead_letters);
        let from = group.state.next;
        if from >= partition.log.end() || !group.may_read(totals, plenty_bytes) {
            return Some(());
        }
        let items = self.segment_io.read(partition.log.part_from(Start::Offset(from)), totals.segments())?;
        group.state.next = items.last().map_or(partition.log.end(), |last| last.offset + 1);
        self.work += items.len();
        for item in items.into_iter().filter(|item| item.offset >= from) {
            let message = item.message.view();
            let failed_in = message.recipient.and_then(PartitionAddress::parse).and_then(|address| address.group);
            let is_for_another = !is_dead_letter && failed_in.is_some_and(|(_, only)| only != name);
            if is_for_another || message.expires_at_ms.is_some_and(|at_ms| at_ms <= self.now_ms) {
                continue;
            }
            let (offset, stored_at_ms, topic) = (item.offset, item.at_ms, delivered_topic(&message, is_dead_letter));
            let job =
                Job { queued: item.into_queued(&self.spill_buffer), topic, stored_at_ms, failures: 0, lease: None };
            group.add(offset, job, totals);
        }
        Some(())
    }

    /// Leases the waiting messages of a group to its members, through the outboxes for their nodes.
    fn lease_window(&mut self, id: PartitionId, name: &Arc<str>, effects: &mut Vec<Effect>) -> Option<()> {
        let (recoveries, plenty_bytes) = (self.recoveries(), self.heads_bytes_plenty());
        let MessageQueues { partitions, leases, totals, blocked, .. } = &mut self.message_queues;
        let partition = partitions.get_mut(&id)?;
        let group = partition.groups.get_mut(name)?;
        group.sleep();
        let declaration = partition.queue.declaration.group(name)?;
        let lease = |(node, membership): MemberKey, offset: u64, job: &Job| {
            if self.traffic.bytes() >= limits::SHARD_OUTBOX_BYTES_MAX / 2 {
                return None;
            }
            let mut message = job.queued.message.message();
            let address = LeaseAddress { membership, ack_timeout_seconds: declaration.ack_timeout_seconds };
            let fields = message.fields_mut();
            (fields.topic, fields.recipient) = (job.topic.clone(), Some(address.text()));
            let (to, message) =
                (Destination::LeaseHolder(node), Stored::new(&self.spill_buffer, &message, self.now_ms));
            let key = (node, self.traffic.put(to, OutboxEntry { message, behalf: OnBehalfOf::Nobody }, recoveries));
            leases.insert(
                key,
                Lease { membership, partition: id, group: name.clone(), offset, topic: job.topic.clone() },
            );
            if effects.last() != Some(&Effect::Relayable(to)) {
                effects.push(Effect::Relayable(to));
            }
            Some(key)
        };
        if !group.assign(declaration, &mut self.work, lease) {
            blocked.insert(id);
        } else if group.state.next < partition.log.end() && group.may_read(totals, plenty_bytes) {
            group.wake();
        }
        Some(())
    }

    /// Puts a message into the outbox for its partition of another queue, if there is such a queue. `failed_in` names a queue and a group.
    pub(super) fn send_to_queue(
        &mut self,
        name: &str,
        message: Message,
        failed_in: (&str, &str),
        effects: &mut Vec<Effect>,
    ) {
        let Some(queue) = self.message_queues.catalog.queues.get(name) else { return };
        let index = PartitionId::index_of(&message.topic, queue.declaration.partitions);
        let address = PartitionAddress { partition: PartitionId { queue: queue.id, index }, group: Some(failed_in) };
        let to = Destination::Shard(queue.shard(index, self.message_queues.shards));
        let message = Stored::new(&self.spill_buffer, &message.with_recipient(address.text()), self.now_ms);
        self.traffic.put(to, OutboxEntry { message, behalf: OnBehalfOf::Nobody }, self.recoveries());
        effects.push(Effect::Relayable(to));
    }

    fn seal_partitions(&mut self) -> bool {
        let MessageQueues { partitions, candidates, totals, .. } = &mut self.message_queues;
        let mut sealing = Sealing::begin(&self.segment_io);
        for id in candidates.select(|id| partitions.get(id).map_or(0, |partition| partition.log.tail_bytes())) {
            partitions.entry(id).and_modify(|partition| sealing.add(&mut partition.log, totals));
        }
        self.work += sealing.finish(&mut self.segment_io, totals);
        true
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
