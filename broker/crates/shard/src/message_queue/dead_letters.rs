//! The way of a message that has failed in a group to the group's dead-letter queue.
//!
//! From cluster version 6 on, it is *held* while that queue is full: it stays in the window with as many failures as the group allows,
//! and no member gets it again. So the source queue fills, and only its publishers are refused.

use std::sync::Arc;

use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::NodeIncarnation;
use mqtt_model::message::Message;

use super::MessageQueues;
use super::address::{PartitionAddress, PartitionId};
use super::command::Verdict;
use super::context::Context;
use super::declaration::Declaration;
use super::metadata::Origin;
use super::partition::Partition;
use crate::legacy::Capabilities;
use crate::queue::Cause;
use crate::queue_policy::Overflow;

impl MessageQueues {
    /// Whether a group has a dead-letter queue for which its store or its quota has no room.
    pub(super) fn is_dead_letter_queue_full(&self, id: PartitionId, group: &str, context: &Context<'_>) -> bool {
        let declared = self.declaration_of(id).and_then(|declaration| declaration.group(group));
        let name = declared.and_then(|group| group.dead_letter_queue.as_ref());
        let Some(queue) = name.and_then(|name| self.catalog.queues.get(name)) else { return false };
        let overflows =
            [context.space.overflow_of(queue.id), context.space.quotas.overflow_of(queue.id, &queue.declaration.name)];
        overflows.contains(&Some(Overflow::Refuse))
            && context.step.version.has_holder_rule()
            && !faults::has(Bug::OverfillDeadLetters)
    }

    /// Moves messages that were held to the group's dead-letter queue, as far as that and the outboxes have room.
    pub(super) fn release_dead_letters(
        &mut self,
        id: PartitionId,
        group: &Arc<str>,
        held: Vec<u64>,
        context: &mut Context<'_>,
    ) {
        if held.is_empty() || self.is_dead_letter_queue_full(id, group, context) {
            return;
        }
        for offset in held {
            if !context.may_send() {
                self.blocked.insert(id);
                return;
            }
            context.step.work += 1;
            self.move_dead_letter(id, group, offset, None, context);
        }
    }

    /// Takes a message out of the window of a group, and sends it to the group's dead-letter queue.
    pub(super) fn move_dead_letter(
        &mut self,
        id: PartitionId,
        name: &str,
        offset: u64,
        reason: Option<&str>,
        context: &mut Context<'_>,
    ) -> Option<()> {
        let MessageQueues { partitions, totals, .. } = self;
        let Partition { queue, groups, state, .. } = partitions.get_mut(&id)?;
        let (queue, group) = (queue.clone(), groups.get_mut(name)?);
        queue.declaration.group(name)?.dead_letter_queue.as_ref()?;
        let job = group.finish(offset, totals)?;
        group.end(Cause::DeadLettered, 1, totals);
        let message = job.queued.message.message();
        let origin = Origin::of(&message, state.message_id(&queue, id, offset), job.stored_at_ms);
        self.send_dead_letter((&queue.declaration, name), message, origin, reason, context)
    }

    /// Sends a message to the dead-letter queue of a group. One that was a dead letter already keeps the place where it first failed,
    /// to which a redrive returns it.
    pub(super) fn send_dead_letter(
        &mut self,
        (queue, group): (&Declaration, &str),
        message: Message,
        origin: Origin,
        reason: Option<&str>,
        context: &mut Context<'_>,
    ) -> Option<()> {
        let to = queue.group(group)?.dead_letter_queue.as_ref()?;
        let recipient = message.recipient.clone().filter(|_| queue.dead_letters);
        let first = recipient.as_deref().and_then(PartitionAddress::parse).and_then(|address| address.group);
        self.send_to_queue(to, message, origin, first.unwrap_or((&queue.name, group)), reason, context);
        Some(())
    }

    /// Makes a failed delivery of each rejection that would discard its message although the group has not declared that.
    pub(super) fn keep_rejected(&self, node: NodeIncarnation, verdicts: &mut [(u64, Verdict)]) {
        for (number, verdict) in verdicts.iter_mut().filter(|(_, verdict)| *verdict == Verdict::Rejected) {
            let lease = self.leases.get((node, *number));
            let group = lease.and_then(|lease| self.declaration_of(lease.partition)?.group(&lease.group));
            if group.is_some_and(|group| group.dead_letter_queue.is_none() && !group.discard_rejected) {
                *verdict = Verdict::Failed;
            }
        }
    }
}

impl Partition {
    /// A reader of pages is told whether its group has dead letters when it opens the group. So it must do that again if that changes.
    pub(super) fn fence_misinformed_readers(&mut self, new: &Declaration) {
        for (name, group) in &mut self.groups {
            let has_dead_letters = |queue: &Declaration| Some(queue.group(name)?.dead_letter_queue.is_some());
            group.reader.take_if(|_| has_dead_letters(&self.queue.declaration) != has_dead_letters(new));
        }
    }
}
