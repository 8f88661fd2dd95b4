//! The message of an entry in an outbox.
//!
//! Every replica leases the messages of a queue, and only the leader sends them. So a lease shares the message of its partition and has
//! its own recipient beside it, until it is sent or written to a snapshot.

use std::sync::Arc;

use mqtt_model::message::{EncodedMessage, FREE_NAME_BYTES, Message, MessageView, encode_view};
use mqtt_model::spill_buffer::SpillBuffer;

use crate::queue::stored::Stored;

#[derive(Clone, Debug)]
pub(crate) struct Outgoing {
    message: Stored,
    /// Replaces the recipient and the time of `message`.
    lease: Option<(Arc<str>, u64)>,
}

impl Outgoing {
    /// The message of a partition for another recipient. `None` if the names may be so long that they count for its size.
    pub(crate) fn readdressed(message: &Stored, recipient: &Arc<str>, now_ms: u64) -> Option<Outgoing> {
        let name_bytes_max = message.kept().len().saturating_sub(message.size()) + recipient.len();
        (name_bytes_max <= FREE_NAME_BYTES)
            .then(|| Outgoing { message: message.clone(), lease: Some((recipient.clone(), now_ms)) })
    }

    /// As [`Stored::size`].
    pub(crate) fn size(&self) -> usize {
        self.message.size()
    }

    /// The message as if it had been copied when it entered the outbox.
    pub(crate) fn stored(&self) -> Stored {
        let Some((recipient, at_ms)) = &self.lease else { return self.message.clone() };
        let copy = |message: &MessageView<'_>| {
            Stored::of_view(&SpillBuffer::default(), &MessageView { recipient: Some(recipient), ..*message }, *at_ms)
        };
        self.message.read(copy)
    }

    pub(crate) fn encoded(&self) -> EncodedMessage {
        let Some((recipient, _)) = &self.lease else { return self.message.encoded() };
        self.message.read(|message| encode_view(&MessageView { recipient: Some(recipient), ..*message }))
    }

    pub(crate) fn message(&self) -> Message {
        self.encoded().decode()
    }
}

impl From<Stored> for Outgoing {
    fn from(message: Stored) -> Outgoing {
        Outgoing { message, lease: None }
    }
}

impl PartialEq for Outgoing {
    fn eq(&self, other: &Outgoing) -> bool {
        self.stored() == other.stored()
    }
}

#[cfg(test)]
mod tests {
    use mqtt_model::message::MessageFields;

    use super::*;

    #[test]
    fn a_readdressed_message_equals_its_copy_and_has_its_size() {
        let (spill_buffer, recipient, mut shared) = (SpillBuffer::default(), Arc::from("\0l12/345678/30/p"), 0);
        for name_bytes in 0..2 * FREE_NAME_BYTES {
            let (topic, publisher) = ("a/b".into(), "p".repeat(name_bytes).into());
            let fields = MessageFields { topic, publisher, recipient: Some("\0p1/2".into()), ..Default::default() };
            let message = Message::new(fields);
            let stored = Stored::new(&spill_buffer, &message, 2_000);
            let Some(outgoing) = Outgoing::readdressed(&stored, &recipient, 8_000) else { continue };
            let copy = Stored::new(&spill_buffer, &message.with_recipient(recipient.clone()), 8_000);
            assert_eq!((outgoing.size(), outgoing.encoded(), outgoing.stored()), (copy.size(), copy.encoded(), copy));
            shared += 1;
        }
        assert!((FREE_NAME_BYTES / 2..FREE_NAME_BYTES).contains(&shared), "{shared}");
    }
}
