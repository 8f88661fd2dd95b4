//! Messages of shared subscriptions that were sent to a client at QoS 1 and are not acknowledged: if the client
//! disconnects, other members get them.

use std::collections::VecDeque;

use crate::message::Message;
use crate::shared_subscription::MessageLease;

/// The messages, in the order in which they were sent.
#[derive(Debug, Default)]
pub(super) struct Leased(VecDeque<SentMessage>);

#[derive(Debug)]
struct SentMessage {
    packet_id: u16,
    message: Message,
    lease: Option<MessageLease>,
}

impl Leased {
    /// A message was sent.
    pub(super) fn put(&mut self, packet_id: u16, message: Message, lease: Option<MessageLease>) {
        self.0.push_back(SentMessage { packet_id, message, lease });
    }

    /// A message was acknowledged. Returns its lease, if it has one.
    pub(super) fn remove(&mut self, packet_id: u16) -> Option<MessageLease> {
        // Usually it is the first.
        let at = self.0.iter().position(|sent| sent.packet_id == packet_id)?;
        self.0.remove(at)?.lease
    }

    /// Whether there are none.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns all messages.
    pub(super) fn into_messages(self) -> Vec<(Message, Option<MessageLease>)> {
        self.0.into_iter().map(|sent| (sent.message, sent.lease)).collect()
    }
}
