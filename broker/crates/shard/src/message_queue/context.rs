//! What the rules of message queues need from the other parts of their shard.

use crate::command::{Destination, Effect};
use crate::limits;
use crate::outbox::{OnBehalfOf, OutboxEntry, Outboxes, Outgoing};
use crate::space::Space;
use crate::steps::Step;

pub(crate) struct Context<'c> {
    pub step: &'c mut Step,
    pub space: &'c Space,
    pub outboxes: &'c mut Outboxes,
    /// How often the cluster was recovered.
    pub recoveries: u32,
}

impl Context<'_> {
    /// Message queues take only half of the outboxes. The other half is larger than a page.
    pub(super) fn may_send(&self) -> bool {
        self.outboxes.bytes() < limits::SHARD_OUTBOX_BYTES_MAX / 2
    }

    /// Puts a message into an outbox, and returns its number there.
    pub(super) fn send(&mut self, to: Destination, message: Outgoing) -> u64 {
        if self.step.effects.last() != Some(&Effect::Relayable(to)) {
            self.step.effects.push(Effect::Relayable(to));
        }
        self.outboxes.put(to, OutboxEntry { message, behalf: OnBehalfOf::Nobody }, self.recoveries)
    }
}
