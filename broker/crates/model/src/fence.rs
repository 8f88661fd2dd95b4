//! A fence follows the messages of a publisher on their ways, and is answered when they have arrived: `docs/internals/order.md`.
//!
//! It is a [placeholder](Message::placeholder) that stands for no message, so it has no topic, and waits for no subscriber.

use crate::identity::ClientId;
use crate::message::{Message, MessageFields, QoS};

/// The fence behind the messages that this client has published so far.
pub fn fence_of(publisher: ClientId) -> Message {
    Message::new(MessageFields { publisher, qos: QoS::AtLeastOnce, ..Default::default() }).placeholder()
}

/// Whether a message is a fence.
#[inline]
pub fn is_fence(message: &Message) -> bool {
    message.topic.is_empty() && message.is_placeholder()
}
