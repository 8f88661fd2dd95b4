//! Messages of shared subscriptions that are on their way from a member that has gone to one on another node, or in a shard.
//!
//! Their publishers have been acknowledged, so the worker takes their place: it keeps each message until the cluster thread has answered,
//! waits for room, and repeats what is refused.

use std::collections::BTreeMap;

use mqtt_model::identity::ConnectionId;
use mqtt_model::message::{Message, QoS};
use mqtt_shard::bus::{Patience, Recipient, Targets, ToCluster};
use mqtt_shard::{Outcome, Refusal};

use crate::limits::PASSING_ON_BYTES_MAX;
use crate::worker::Core;

/// Stands for the worker as a publisher.
pub(crate) const OWN_SLOT: u32 = u32::MAX;

#[derive(Default)]
pub(crate) struct PassingOn {
    last_token: u64,
    /// Each message by its token, with the number of answers that it awaits. One that awaits none is repeated at the next tick.
    messages: BTreeMap<u64, (Message, u32)>,
    bytes: usize,
}

impl PassingOn {
    pub(crate) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    /// The message with this token waits for room or for a slow reader, and gets one more answer.
    pub(crate) fn await_more(&mut self, token: u64) {
        if let Some((_, awaited @ 1..)) = self.messages.get_mut(&token) {
            *awaited += 1;
        }
    }

    fn remove(&mut self, token: u64) {
        self.bytes -= self.messages.remove(&token).map_or(0, |(message, _)| message.size());
    }
}

impl Core {
    /// Sends a message to a member that is not on this node, or has a persistent session.
    pub(super) fn publish_to(&mut self, member: Recipient, message: Message) {
        let passing_on = &mut self.passing_on;
        let patience = match self.availability.drain {
            _ if message.qos == QoS::AtMostOnce => Patience::None,
            Some(_) => Patience::Drain,
            None if passing_on.bytes < PASSING_ON_BYTES_MAX => Patience::Always,
            None => Patience::None,
        };
        passing_on.last_token += 1;
        let (token, connection) =
            (passing_on.last_token, ConnectionId { worker: self.index, slot: OWN_SLOT, generation: 0 });
        if patience != Patience::None {
            passing_on.bytes += message.size();
            passing_on.messages.insert(token, (message.clone(), 1));
        }
        let (targets, recipients) = (Targets::new(), vec![member]);
        self.tell(ToCluster::Publish { connection, token, patience, epoch: 0, message, targets, recipients });
        self.report_sessions();
    }

    /// The cluster thread has answered.
    pub(crate) fn passed_on(&mut self, token: u64, outcome: &Outcome) {
        let Some((message, awaited @ 1..)) = self.passing_on.messages.get_mut(&token) else { return };
        match outcome {
            // It may arrive all the same, and must not come twice.
            Outcome::Refused(Refusal::Unavailable) if message.qos == QoS::ExactlyOnce => self.passing_on.remove(token),
            Outcome::Refused(_) => *awaited = 0,
            Outcome::Stored(_) | Outcome::Done if *awaited == 1 => self.passing_on.remove(token),
            Outcome::Stored(_) | Outcome::Done => *awaited -= 1,
            // A note that explains the refusal which follows.
            _ => {}
        }
    }

    /// Called at every tick: finds members for the messages that were refused.
    pub(crate) fn pass_on_again(&mut self) {
        let refused = self.passing_on.messages.extract_if(.., |_, (_, awaited)| *awaited == 0);
        for (_, (message, _)) in Vec::from_iter(refused) {
            self.passing_on.bytes -= message.size();
            self.pass_on(message);
        }
    }
}
