//! Messages, and what else `next` returns.

use bytes::Bytes;
use mqtt_model::message::QoS;
use mqtt_model::protocol::{Properties, ProtocolError, Publish, PublishParts, ReasonCode, Version};

use crate::error::{PublishError, RefusedFilter};

/// Something that has happened. `T` is the token by which the caller recognizes a message that it has published.
#[derive(Debug, PartialEq, Eq)]
pub enum Event<T = ()> {
    /// A [`Client`](crate::Client) has a new connection.
    Connected {
        /// The broker continues an earlier session.
        session_present: bool,
    },
    /// A message has arrived.
    Message(Message, Receipt),
    /// A message has arrived and is skipped, with [`Options::reports_unreadable`](crate::Options::reports_unreadable).
    Unreadable(Unreadable, Receipt),
    /// The one result of a published message: the reason code of its PUBACK or PUBREC, or success as soon as one of QoS 0 is on its
    /// way. Results come in the broker's order, which need not be that of the messages.
    Published(T, Result<ReasonCode, PublishError>),
    /// A PUBCOMP has ended the exchange of a message at QoS 2, which leaves the window.
    Completed,
    /// A SUBACK has arrived.
    Subscribed {
        /// What `subscribe` has returned.
        packet_id: u16,
        /// The QoS that is granted for each filter, or the first filter that is refused.
        granted: Result<Vec<QoS>, RefusedFilter>,
        /// The properties of the SUBACK, encoded.
        properties: Bytes,
    },
    /// A PINGRESP has arrived.
    Pong,
}

/// An application message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    /// The topic name.
    pub topic: String,
    /// The payload.
    pub payload: Bytes,
    /// The QoS of the PUBLISH.
    pub qos: QoS,
    /// The RETAIN flag of the PUBLISH.
    pub retain: bool,
    /// The properties, as a [`PropertiesBuilder`](mqtt_model::protocol::PropertiesBuilder) encodes them.
    pub properties: Bytes,
}

/// What is known of a message that is too large or invalid.
#[derive(Debug, PartialEq, Eq)]
pub struct Unreadable {
    /// The topic name.
    pub topic: String,
    /// The RETAIN flag of the PUBLISH.
    pub retain: bool,
    /// Bytes of the whole packet.
    pub packet_bytes: usize,
    /// What is wrong with the packet.
    pub error: ProtocolError,
}

/// The right to acknowledge a message, for as long as the connection lasts on which it has arrived.
#[derive(Debug, PartialEq, Eq)]
#[must_use = "acknowledgements are sent in order, so a message that gets none holds back all later ones"]
pub struct Receipt {
    /// Counts the messages above QoS 0 of all connections of a session; `None` at QoS 0.
    pub(crate) number: Option<u64>,
}

impl Receipt {
    /// Whether the broker keeps the message until it is acknowledged, which it does above QoS 0.
    pub fn is_awaited(&self) -> bool {
        self.number.is_some()
    }
}

impl Message {
    /// A message without properties that is not retained.
    pub fn new(topic: impl Into<String>, payload: impl Into<Bytes>, qos: QoS) -> Message {
        Message { topic: topic.into(), payload: payload.into(), qos, ..Message::default() }
    }

    /// The properties, decoded.
    pub fn properties(&self) -> Properties<'_> {
        Properties::built(&self.properties)
    }

    /// Bytes of topic, properties and payload.
    pub fn size(&self) -> usize {
        self.topic.len() + self.properties.len() + self.payload.len()
    }

    pub(crate) fn of(publish: &Publish<'_>) -> Message {
        Message {
            topic: publish.topic.to_owned(),
            payload: Bytes::copy_from_slice(publish.payload),
            qos: publish.qos,
            retain: publish.retain,
            properties: Bytes::copy_from_slice(publish.properties.raw()),
        }
    }

    pub(crate) fn parts(&self, version: Version, dup: bool) -> PublishParts<'_> {
        let Message { topic, payload, qos, retain, properties } = self;
        PublishParts { version, dup, qos: *qos, retain: *retain, topic, properties, payload }
    }
}
