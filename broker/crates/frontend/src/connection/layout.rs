//! PUBLISH on its way out: encoded at most once per layout, however many clients it goes to.
//!
//! A layout is what the bytes depend on besides the message: protocol version, QoS and retain flag. Only the packet id is
//! patched per client. Subscription identifiers, topic aliases and DUP are rare and encoded for the one client. Large topics,
//! properties and payloads are not copied at all: all clients share them.

use bytes::Bytes;
use mqtt_model::message::QoS;
use mqtt_model::protocol::{PropertiesBuilder, PropertyId, PublishLayout, PublishParts, Version};

use super::output::{BufferPool, Output};
use crate::limits::SHARED_PAYLOAD_BYTES_MIN;
use crate::session::TopicAlias;

/// The content of a message for the encoder.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Content<'m> {
    /// The topic name.
    pub topic: &'m str,
    /// Forwarded properties, encoded without their length.
    pub properties: Piece<'m>,
    /// Remaining Message Expiry Interval.
    pub expiry_seconds: Option<u32>,
    /// The payload.
    pub payload: Piece<'m>,
}

/// A payload, or forwarded properties: small ones are copied to each client, large ones shared.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Piece<'m> {
    /// Below [`SHARED_PAYLOAD_BYTES_MIN`].
    Copied(&'m [u8]),
    /// At least [`SHARED_PAYLOAD_BYTES_MIN`].
    Shared(&'m Bytes),
}

impl<'m> Piece<'m> {
    /// Copied or shared, depending on its size.
    pub(crate) fn of(bytes: &'m Bytes) -> Piece<'m> {
        if bytes.len() < SHARED_PAYLOAD_BYTES_MIN { Piece::Copied(bytes) } else { Piece::Shared(bytes) }
    }

    /// The same for a `part` of `buffer`. A large part is shared through `handle`.
    pub(crate) fn within(buffer: &Bytes, part: &'m [u8], handle: &'m mut Option<Bytes>) -> Piece<'m> {
        if part.len() < SHARED_PAYLOAD_BYTES_MIN {
            return Piece::Copied(part);
        }
        Piece::Shared(handle.insert(buffer.slice_ref(part)))
    }

    /// The bytes, wherever they are.
    pub(crate) fn bytes(&self) -> &'m [u8] {
        match self {
            Piece::Copied(bytes) => bytes,
            Piece::Shared(bytes) => bytes,
        }
    }

    /// The bytes, to be kept.
    pub(crate) fn to_bytes(self) -> Bytes {
        match self {
            Piece::Copied(bytes) => Bytes::copy_from_slice(bytes),
            Piece::Shared(bytes) => bytes.clone(),
        }
    }

    fn append(self, output: &mut Output, buffer_pool: &mut BufferPool) {
        match self {
            Piece::Copied(bytes) => output.buffer(buffer_pool).extend_from_slice(bytes),
            Piece::Shared(bytes) => output.share(bytes.clone()),
        }
    }
}

/// How a message is sent to one client.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Form<'m> {
    /// Protocol version of the client.
    pub version: Version,
    /// The QoS to send at.
    pub qos: QoS,
    /// Packet id; 0 at QoS 0.
    pub packet_id: u16,
    /// The retain flag to send.
    pub retain: bool,
    /// The DUP flag.
    pub dup: bool,
    /// Subscription identifiers of the matching subscriptions; not sent before 5.0.
    pub identifiers: &'m [u32],
    /// The topic alias, if the client accepts one.
    pub alias: Option<TopicAlias>,
}

impl<'m> Form<'m> {
    /// The first attempt, before it has a packet id and an alias.
    #[inline]
    pub(crate) fn new(version: Version, qos: QoS, retain: bool, identifiers: &'m [u32]) -> Form<'m> {
        Form { version, qos, packet_id: 0, retain, dup: false, identifiers, alias: None }
    }
}

/// The encodings of a message.
#[derive(Debug, Default)]
pub(crate) struct Layouts {
    made: [PublishLayout; 16],
    /// Which of `made` are of the message at hand; [`TOPIC`]: so is `topic`.
    valid: u32,
    /// A large topic, to be shared.
    topic: Bytes,
}

/// See [`Layouts::valid`].
const TOPIC: u32 = 1 << 16;

impl Layouts {
    /// Starts with a new message.
    pub(crate) fn begin(&mut self) {
        self.valid = 0;
    }

    /// Appends the PUBLISH to a client's output. All calls since [`Layouts::begin`] must be for the same message.
    pub(crate) fn append(
        &mut self,
        content: &Content<'_>,
        form: &Form<'_>,
        output: &mut Output,
        buffer_pool: &mut BufferPool,
    ) {
        if matches!(content.properties, Piece::Shared(_)) || content.topic.len() >= SHARED_PAYLOAD_BYTES_MIN {
            return self.append_large(content, form, output, buffer_pool);
        }
        let buffer = output.buffer(buffer_pool);
        let v5 = form.version == Version::V5;
        if form.dup || (v5 && !form.identifiers.is_empty()) || form.alias.is_some() {
            with_parts(content, form, PublishLayout::new).append_header(buffer, form.packet_id);
        } else {
            let index = usize::from(v5) | (form.qos as usize) << 1 | usize::from(form.retain) << 3;
            let layout = &mut self.made[index];
            if self.valid & (1 << index) == 0 {
                self.valid |= 1 << index;
                with_parts(content, form, |parts| layout.set(parts));
            }
            layout.append_header(buffer, form.packet_id);
        }
        match content.payload {
            Piece::Copied(payload) => buffer.extend_from_slice(payload),
            Piece::Shared(payload) => output.share(payload.clone()),
        }
    }

    /// The same for a message whose topic and properties are too large to be copied to each client.
    #[cold]
    fn append_large(
        &mut self,
        content: &Content<'_>,
        form: &Form<'_>,
        output: &mut Output,
        buffer_pool: &mut BufferPool,
    ) {
        let own = own_properties(content, form);
        let parts = parts(content, form);
        let (before_topic, before_properties) = parts.around_topic(&own, form.packet_id);
        output.buffer(buffer_pool).extend_from_slice(&before_topic);
        if parts.topic.len() >= SHARED_PAYLOAD_BYTES_MIN {
            if self.valid & TOPIC == 0 {
                self.valid |= TOPIC;
                self.topic = Bytes::copy_from_slice(content.topic.as_bytes());
            }
            output.share(self.topic.clone());
        } else {
            output.buffer(buffer_pool).extend_from_slice(parts.topic.as_bytes());
        }
        output.buffer(buffer_pool).extend_from_slice(&before_properties);
        if form.version == Version::V5 {
            content.properties.append(output, buffer_pool);
        }
        content.payload.append(output, buffer_pool);
    }
}

/// Whether the packet is larger than a client's Maximum Packet Size ([MQTT-3.1.2-24]), which most clients do not have.
#[inline]
pub(crate) fn is_too_large(content: &Content<'_>, form: &Form<'_>, packet_bytes_max: u32) -> bool {
    packet_bytes_max != u32::MAX && packet_bytes(content, form) > packet_bytes_max as usize
}

/// Length of the packet.
pub(crate) fn packet_bytes(content: &Content<'_>, form: &Form<'_>) -> usize {
    parts(content, form).packet_len(own_properties(content, form).len())
}

fn with_parts<R>(content: &Content<'_>, form: &Form<'_>, use_parts: impl FnOnce(&PublishParts<'_>) -> R) -> R {
    let mut parts = parts(content, form);
    let own = own_properties(content, form);
    if own.is_empty() {
        return use_parts(&parts);
    }
    let properties = [&own[..], parts.properties].concat();
    parts.properties = &properties;
    use_parts(&parts)
}

fn parts<'m>(content: &Content<'m>, form: &Form<'_>) -> PublishParts<'m> {
    PublishParts {
        version: form.version,
        dup: form.dup,
        qos: form.qos,
        retain: form.retain,
        topic: if let Some(TopicAlias::Known(_)) = form.alias { "" } else { content.topic },
        properties: content.properties.bytes(),
        payload: content.payload.bytes(),
    }
}

/// The properties that are not the same for all clients, or not at all times. They stand in front of the others.
fn own_properties(content: &Content<'_>, form: &Form<'_>) -> Vec<u8> {
    if content.expiry_seconds.is_none() && form.identifiers.is_empty() && form.alias.is_none() {
        return Vec::new();
    }
    let mut own = PropertiesBuilder::new();
    if let Some(seconds) = content.expiry_seconds {
        own = own.int(PropertyId::MessageExpiryInterval, seconds);
    }
    if let Some(alias) = form.alias {
        own = own.int(PropertyId::TopicAlias, u32::from(alias.number()));
    }
    for identifier in form.identifiers {
        own = own.int(PropertyId::SubscriptionIdentifier, *identifier);
    }
    own.into_raw()
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};

    use mqtt_model::protocol::encode_publish;
    use tokio::io::AsyncReadExt as _;

    use super::*;
    use crate::transport::Stream;

    /// What a client gets.
    async fn sent(output: &mut Output, buffer_pool: &mut BufferPool) -> Vec<u8> {
        let (mut client, server) = tokio::io::duplex(1 << 20);
        let mut context = Context::from_waker(Waker::noop());
        output.write_to(&mut Stream::other(server), &mut context, buffer_pool, usize::MAX).unwrap();
        let mut got = Vec::new();
        client.read_to_end(&mut got).await.unwrap();
        got
    }

    #[tokio::test]
    async fn large_topics_and_properties_are_shared_and_come_as_if_they_were_copied() {
        let (long, user) = ("t".repeat(9_000), PropertiesBuilder::new().user("k", &"v".repeat(9_000)).into_raw());
        let (user, payload) = (Bytes::from(user), Bytes::from(vec![7; 5_000]));
        let (mut layouts, mut buffer_pool) = (Layouts::default(), BufferPool::default());
        for (topic, properties) in [("a", &user), (&long[..], &user), (&long[..], &Bytes::new())] {
            let content = Content {
                topic,
                properties: Piece::of(properties),
                expiry_seconds: None,
                payload: Piece::of(&payload),
            };
            layouts.begin();
            for (version, qos) in
                [(Version::V5, QoS::AtLeastOnce), (Version::V5, QoS::AtMostOnce), (Version::V3_1_1, QoS::ExactlyOnce)]
            {
                for (expiry_seconds, identifiers) in [(None, &[][..]), (Some(9), &[1, 300][..])] {
                    let content = Content { expiry_seconds, ..content };
                    let form = Form { version, qos, packet_id: 5, retain: true, dup: false, identifiers, alias: None };
                    let mut output = Output::default();
                    layouts.append(&content, &form, &mut output, &mut buffer_pool);
                    let copied = output.buffer(&mut buffer_pool).len();
                    let mut expected = Vec::new();
                    with_parts(&content, &form, |parts| encode_publish(&mut expected, parts, 5));
                    assert_eq!(output.len(), expected.len());
                    assert_eq!(packet_bytes(&content, &form), expected.len());
                    assert!(copied < 64, "{copied} bytes are the client's own");
                    assert!(sent(&mut output, &mut buffer_pool).await == expected);
                }
            }
        }
    }
}
