//! A message in queues and outboxes: encoded in the node's spill buffer, with the few fields that are needed without
//! decoding it.

use std::rc::Rc;

use bytes::Bytes;
use mqtt_model::message::{EncodedMessage, Message, MessageView, encode_view, view_of};
use mqtt_model::spill_buffer::{Blob, Header, SpillBuffer, read_blob};
use serde::{Deserialize, Serialize};

/// An encoded message in the spill buffer. It is one pointer, since a broadcast puts one into the queue of every device.
#[derive(Clone, Debug)]
pub(crate) struct Stored(Rc<Blob>);

/// The lowest bit of [`Header::marks`]: the message is for one member of a shared subscription. The other bits are the second of the
/// shard's clock at which it was stored.
const FOR_ONE: u32 = 1;

/// The fields that [`Stored`] keeps beside the encoded message.
#[derive(Clone, Copy)]
pub(crate) struct Outline {
    size: u32,
    for_one: bool,
    expires_at_ms: u64,
}

impl Outline {
    pub(crate) fn of(message: &MessageView<'_>) -> Outline {
        let expires_at_ms = message.expires_at_ms.unwrap_or(u64::MAX);
        Outline { size: message.size() as u32, for_one: message.recipient.is_some(), expires_at_ms }
    }
}

/// The fields of a message in a snapshot besides its bytes.
#[derive(Serialize, Deserialize)]
pub(crate) struct StoredRecord {
    pub length: u32,
    header: Header,
}

impl PartialEq for Stored {
    fn eq(&self, other: &Stored) -> bool {
        self.0.header == other.0.header && self.0 == other.0
    }
}

impl Stored {
    /// Keeps a message; `now_ms` is the time of the shard's clock.
    pub(crate) fn new(spill_buffer: &SpillBuffer, message: &Message, now_ms: u64) -> Stored {
        let encoded = EncodedMessage::from(message);
        let outline = Outline::of(&encoded.view());
        Stored::of_encoded(spill_buffer, encoded, outline, now_ms)
    }

    /// Keeps a copy of these fields.
    pub(crate) fn of_view(spill_buffer: &SpillBuffer, message: &MessageView<'_>, now_ms: u64) -> Stored {
        Stored::of_encoded(spill_buffer, encode_view(message), Outline::of(message), now_ms)
    }

    /// Keeps a message in the buffer that it came in.
    pub(crate) fn of_encoded(
        spill_buffer: &SpillBuffer,
        message: EncodedMessage,
        outline: Outline,
        now_ms: u64,
    ) -> Stored {
        let Outline { size, for_one, expires_at_ms } = outline;
        let marks = (now_ms / 1000) as u32 & !FOR_ONE | u32::from(for_one);
        Stored(spill_buffer.keep(Header { size, marks, expires_at_ms }, message.into_bytes()))
    }

    /// Restores a message from a snapshot; `bytes` is its data.
    pub(crate) fn restored(spill_buffer: &SpillBuffer, record: &StoredRecord, bytes: Bytes) -> Stored {
        Stored(spill_buffer.add_stored(record.header, bytes))
    }

    pub(crate) fn record(&self) -> StoredRecord {
        StoredRecord { length: self.0.len() as u32, header: self.0.header }
    }

    pub(crate) fn kept(&self) -> &Rc<Blob> {
        &self.0
    }

    /// The size that counts for the limits of queues.
    pub(crate) fn size(&self) -> usize {
        self.0.header.size as usize
    }

    /// When the message expires, in milliseconds of the shard's clock; `u64::MAX` for never.
    pub(crate) fn expires_at_ms(&self) -> u64 {
        self.0.header.expires_at_ms
    }

    /// Whether the message is for one member of a shared subscription.
    pub(crate) fn is_for_one(&self) -> bool {
        self.0.header.marks & FOR_ONE != 0
    }

    /// When the shard stored the message, by its clock, to two seconds.
    pub(crate) fn stored_at_ms(&self) -> u64 {
        u64::from(self.0.header.marks & !FOR_ONE) * 1000
    }

    /// The message as it is kept. Reading it may wait for the disk.
    pub(crate) fn encoded(&self) -> EncodedMessage {
        EncodedMessage::from_bytes(self.0.bytes())
    }

    /// Reads its fields in place. May wait for the disk.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&MessageView<'_>) -> T) -> T {
        read_blob(&self.0, |bytes| read(&view_of(bytes)))
    }

    /// The same bytes as a message of its own, which was stored at `at_ms`.
    pub(crate) fn copy(&self, at_ms: u64) -> Stored {
        let outline =
            Outline { size: self.0.header.size, for_one: self.is_for_one(), expires_at_ms: self.expires_at_ms() };
        Stored::of_encoded(&SpillBuffer::default(), self.encoded(), outline, at_ms)
    }

    /// Decodes the message without copying payload and properties. May wait for the disk.
    pub(crate) fn message(&self) -> Message {
        self.encoded().decode()
    }
}

#[cfg(test)]
mod tests {
    use mqtt_model::message::{MessageFields, QoS};

    use super::*;

    #[test]
    fn a_message_is_read_back_as_it_was_kept_and_shares_its_bytes() {
        let message = Message::new(MessageFields {
            topic: "a/b".into(),
            payload: Bytes::from(vec![7; 300]),
            qos: QoS::ExactlyOnce,
            retain: true,
            properties: Bytes::from_static(b"properties"),
            expires_at_ms: Some(1 << 40),
            publisher: "p".into(),
            author: Some("u".into()),
            recipient: Some("$share/g/a/+".into()),
            serial: u64::MAX,
        });
        for message in [
            message.clone(),
            Message::new(MessageFields { recipient: None, ..message.into_fields() }),
            Message::default(),
        ] {
            let stored = Stored::new(&SpillBuffer::default(), &message, 1_800_000_001_999);
            assert_eq!(stored.message(), message);
            assert_eq!(stored.stored_at_ms(), 1_800_000_000_000);
            assert_eq!((stored.size(), stored.is_for_one()), (message.size(), message.recipient.is_some()));
            let bytes = stored.kept().bytes();
            let payload = stored.message().payload.clone();
            assert!(payload.is_empty() || bytes.as_ptr_range().contains(&payload.as_ptr()), "not a copy");
        }
    }

    #[test]
    fn bytes_that_are_no_message_are_an_empty_one() {
        let record = StoredRecord { length: 3, header: Header { size: 3, marks: 0, expires_at_ms: u64::MAX } };
        let stored = Stored::restored(&SpillBuffer::default(), &record, Bytes::from_static(&[255, 255, 255]));
        assert_eq!(stored.message(), Message::default());
    }
}
