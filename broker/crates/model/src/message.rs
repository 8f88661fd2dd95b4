//! An application message in the broker, and the options of a subscription.
//!
//! A message here is independent of any connection: it has no packet id, no topic alias and no DUP flag.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::encoding::encoded;

/// Quality of service of a message, or the maximum QoS of a subscription.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[repr(u8)]
pub enum QoS {
    /// Delivered at most once: never stored.
    #[default]
    AtMostOnce = 0,
    /// Delivered at least once.
    AtLeastOnce = 1,
    /// Delivered exactly once.
    ExactlyOnce = 2,
}

impl QoS {
    /// Decodes the two bits of a packet; 3 is malformed ([MQTT-3.3.1-4]).
    pub fn from_bits(bits: u8) -> Option<QoS> {
        match bits {
            0 => Some(QoS::AtMostOnce),
            1 => Some(QoS::AtLeastOnce),
            2 => Some(QoS::ExactlyOnce),
            _ => None,
        }
    }
}

/// An application message: one pointer to shared [`MessageFields`], since it is moved and cloned many times on its way through
/// threads, queues and commands.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, derive_more::Deref)]
#[deref(forward)]
pub struct Message(Arc<MessageFields>);

/// The fields of a [`Message`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct MessageFields {
    /// The topic name, without wildcards.
    pub topic: Arc<str>,
    /// The payload, unaltered.
    pub payload: Bytes,
    /// The QoS of the PUBLISH.
    pub qos: QoS,
    /// The RETAIN flag of the PUBLISH.
    pub retain: bool,
    /// Properties that are forwarded unaltered (payload format, content type, response topic, correlation data, user
    /// properties; [MQTT-3.3.2-4] and following), encoded as in MQTT 5.0 without the length. Empty if there are none.
    pub properties: Bytes,
    /// When the message expires, in milliseconds of the cluster's clock; `None` for never.
    pub expires_at_ms: Option<u64>,
    /// Client id of the publisher, for No Local ([MQTT-3.8.3-3]). Empty for messages of the broker itself.
    pub publisher: Arc<str>,
    /// User name of the publisher, if the message is to be retained: the publisher's rights are checked again at each delivery. From
    /// cluster version 5 on also if a message queue stores it.
    pub author: Option<Arc<str>>,
    /// The only receiver, if the message is for a member of a shared subscription
    /// ([`crate::shared_subscription::Member`]).
    pub recipient: Option<Arc<str>>,
    /// Distinguishes the message from all others above QoS 0, on whatever way it arrives; 0 if unknown. At QoS 0, only messages that
    /// are traced, or whose publisher also uses other levels, have one.
    pub serial: u64,
}

/// The [serial](MessageFields::serial) of every published will from cluster version 6 on. Like 0, it identifies no message.
pub const WILL_SERIAL: u64 = u64::MAX;

impl Message {
    /// A message with these fields.
    pub fn new(fields: MessageFields) -> Message {
        Message(Arc::new(fields))
    }

    /// The fields, to make another message from them. Copies no payload.
    pub fn into_fields(self) -> MessageFields {
        Arc::unwrap_or_clone(self.0)
    }

    /// The fields, to change them. Clones of this message stay as they are.
    pub fn fields_mut(&mut self) -> &mut MessageFields {
        Arc::make_mut(&mut self.0)
    }

    /// The bytes that count for the limits of queues, wills and retained messages.
    pub fn size(&self) -> usize {
        let names = [Some(&*self.publisher), self.author.as_deref(), self.recipient.as_deref()];
        size(self.topic.len() + self.properties.len() + self.payload.len(), names)
    }

    /// The same message for this member of a shared subscription only.
    pub fn with_recipient(mut self, recipient: Arc<str>) -> Message {
        self.fields_mut().recipient = Some(recipient);
        self
    }

    /// An empty message that stands in for this one while it takes another way to its subscribers. It has always been expired, so no
    /// client gets it.
    pub fn placeholder(&self) -> Message {
        let (topic, publisher) = (self.topic.clone(), self.publisher.clone());
        Message::new(MessageFields { topic, publisher, qos: self.qos, expires_at_ms: Some(0), ..Default::default() })
    }

    /// Whether this is a [`Message::placeholder`].
    pub fn is_placeholder(&self) -> bool {
        self.expires_at_ms == Some(0) && self.serial == 0 && self.qos > QoS::AtMostOnce
    }
}

/// Bytes of the names of publisher, author and recipient that do not count for a message's size: users reckon with what they send.
pub const FREE_NAME_BYTES: usize = 128;

fn size(content_bytes: usize, names: [Option<&str>; 3]) -> usize {
    content_bytes + names.into_iter().flatten().map(str::len).sum::<usize>().saturating_sub(FREE_NAME_BYTES)
}

impl<'de> Deserialize<'de> for Message {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Message, D::Error> {
        MessageView::deserialize(deserializer).map(|view| view.to_message(Bytes::copy_from_slice))
    }
}

/// A [`Message`] in one buffer: the form in which it travels to a shard, stands in queues, and travels to a subscriber's worker.
/// The publisher's node encodes it once; frames, log entries and snapshots carry these bytes, and readers use a [`MessageView`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct EncodedMessage(Bytes);

/// The [`MessageFields`] of an [`EncodedMessage`], read in place.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the fields of `MessageFields`")]
pub struct MessageView<'m> {
    pub topic: &'m str,
    #[serde(serialize_with = "serialize_whole")]
    pub payload: &'m [u8],
    pub qos: QoS,
    pub retain: bool,
    #[serde(serialize_with = "serialize_whole")]
    pub properties: &'m [u8],
    pub expires_at_ms: Option<u64>,
    pub publisher: &'m str,
    pub author: Option<&'m str>,
    pub recipient: Option<&'m str>,
    pub serial: u64,
}

impl EncodedMessage {
    /// Takes back what [`EncodedMessage::into_bytes`] gave, without reading it: it may be on a disk.
    pub fn from_bytes(bytes: Bytes) -> EncodedMessage {
        EncodedMessage(bytes)
    }

    /// Gives up the encoded form.
    pub fn into_bytes(self) -> Bytes {
        self.0
    }

    /// The encoded form.
    pub fn bytes(&self) -> &Bytes {
        &self.0
    }

    /// Reads the fields. Allocates nothing.
    pub fn view(&self) -> MessageView<'_> {
        view_of(&self.0)
    }

    /// The message, which shares payload and properties with this buffer.
    pub fn decode(&self) -> Message {
        self.view().to_message(|part| self.0.slice_ref(part))
    }
}

impl From<&Message> for EncodedMessage {
    fn from(message: &Message) -> EncodedMessage {
        EncodedMessage(encoded(message))
    }
}

impl From<Message> for EncodedMessage {
    fn from(message: Message) -> EncodedMessage {
        EncodedMessage::from(&message)
    }
}

impl<'de> Deserialize<'de> for EncodedMessage {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<EncodedMessage, D::Error> {
        let bytes = <&[u8]>::deserialize(deserializer)?;
        // A copy: a message that stays in a queue must not keep its whole frame or entry in memory.
        Ok(EncodedMessage(Bytes::copy_from_slice(bytes)))
    }
}

impl MessageView<'_> {
    /// As [`Message::size`].
    pub fn size(&self) -> usize {
        let names = [Some(self.publisher), self.author, self.recipient];
        size(self.topic.len() + self.properties.len() + self.payload.len(), names)
    }

    /// The message; `keep` copies its payload and its properties, or shares them with the buffer that they are in.
    fn to_message(self, keep: impl Fn(&[u8]) -> Bytes) -> Message {
        Message::new(MessageFields {
            topic: self.topic.into(),
            payload: keep(self.payload),
            qos: self.qos,
            retain: self.retain,
            properties: if self.properties.is_empty() { Bytes::new() } else { keep(self.properties) },
            expires_at_ms: self.expires_at_ms,
            publisher: self.publisher.into(),
            author: self.author.map(Into::into),
            recipient: self.recipient.map(Into::into),
            serial: self.serial,
        })
    }
}

/// [`EncodedMessage::view`] of bytes that are only borrowed.
pub fn view_of(encoded: &[u8]) -> MessageView<'_> {
    postcard::from_bytes(encoded).unwrap_or_else(|error| {
        // The message was encoded by this node, or by another member of the cluster.
        let bytes = encoded.len();
        tracing::error!(%error, bytes, "cannot decode a queued message; an empty message takes its place");
        MessageView::default()
    })
}

/// Encodes a message like a [`Message`] with the same fields, without making one.
pub fn encode_view(message: &MessageView<'_>) -> EncodedMessage {
    EncodedMessage(encoded(message))
}

/// Serde would write a slice byte by byte.
fn serialize_whole<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

/// One subscription of a session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscription {
    /// The topic filter as the client sent it.
    pub filter: Arc<str>,
    /// The options of the subscription.
    pub options: SubscriptionOptions,
}

/// The options of a subscription, and its identifier.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubscriptionOptions {
    /// Maximum QoS at which messages are sent.
    pub qos: QoS,
    /// No Local: do not send the client its own messages.
    pub no_local: bool,
    /// Retain As Published: keep the RETAIN flag of the PUBLISH.
    pub retain_as_published: bool,
    /// Retain Handling: send retained messages at every subscribe (0), only for a new subscription (1), or never (2).
    pub retain_handling: u8,
    /// Subscription identifier, 1 to 268,435,455.
    pub identifier: Option<u32>,
}

impl SubscriptionOptions {
    /// Whether a SUBSCRIBE with these options gets the retained messages ([MQTT-3.3.1-9] to [MQTT-3.3.1-11]); `known`:
    /// the subscription already existed.
    pub fn wants_retained(&self, known: bool) -> bool {
        match self.retain_handling {
            0 => true,
            1 => !known,
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_view_is_encoded_to_the_bytes_that_it_was_read_from() {
        let encoded = EncodedMessage::from(Message::new(MessageFields {
            topic: "a/b".into(),
            payload: vec![200; 300].into(),
            qos: QoS::ExactlyOnce,
            retain: true,
            properties: "properties".into(),
            expires_at_ms: Some(1 << 40),
            publisher: "publisher".into(),
            author: Some("author".into()),
            recipient: Some("recipient".into()),
            serial: u64::MAX,
        }));
        assert_eq!(encode_view(&encoded.view()), encoded);
    }

    #[test]
    fn an_encoded_message_arrives_as_it_was_sent_and_bytes_that_are_no_message_are_read_as_an_empty_one() {
        let message =
            Message::new(MessageFields { topic: "a/b".into(), payload: "x".into(), serial: 7, ..Default::default() });
        let mut carried = encoded(&EncodedMessage::from(&message)).to_vec();
        assert_eq!(postcard::from_bytes::<EncodedMessage>(&carried).unwrap().decode(), message);
        // After the two lengths comes the topic, which is now no UTF-8.
        carried[2] = 0xff;
        assert_eq!(postcard::from_bytes::<EncodedMessage>(&carried).unwrap().decode(), Message::default());
    }
}
