//! What clients say, step by step. Any list of steps is a conversation, so a failing one can be shrunk by leaving steps out.

use std::fmt;

use mqtt_test_support::wire::{self, Version};

pub(super) const CLIENTS: usize = 4;
pub(super) const NODES: usize = 3;

/// The bits of the subscription options, beside the QoS.
pub(super) const NO_LOCAL: u8 = 0x04;
pub(super) const RETAIN_AS_PUBLISHED: u8 = 0x08;
/// Retain Handling 2.
pub(super) const NO_RETAINED: u8 = 0x20;

/// The reason of a DISCONNECT that keeps the will.
pub(super) const WITH_WILL: u8 = 0x04;

/// A session expiry or will delay that no conversation outlasts.
pub(super) const HOUR: u32 = 3600;

/// One write of one client. Both brokers finish it before the next step begins.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Step {
    pub client: usize,
    /// How the client answers messages from now on, also those that it has left unanswered.
    pub answers: Option<Answers>,
    /// The write begins a new connection. An older one stays open, and is taken over.
    pub connect: Option<Connect>,
    /// The packet id of each is its place, from 1.
    pub packets: Vec<Packet>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum Answers {
    #[default]
    All,
    AllButPubcomp,
    Nothing,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, PartialOrd)]
pub(super) enum Protocol {
    V31,
    V311,
    #[default]
    V5,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Connect {
    /// Mosquitto has one address for all three.
    pub node: usize,
    pub protocol: Protocol,
    pub clean: bool,
    pub session_expiry: u32,
    pub will: Option<Message>,
    pub will_delay: u32,
    pub receive_maximum: Option<u16>,
    pub packet_maximum: Option<u32>,
    pub alias_maximum: Option<u16>,
    /// A QoS 2 message that the older connection sends without PUBREL, and that this one repeats with DUP.
    pub repeats: Option<Message>,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Packet {
    /// With a topic alias, which replaces the topic if the connection has given it that meaning.
    Publish(Message, Option<u16>),
    /// Filters with their options, and a Subscription Identifier or 0.
    Subscribe(Vec<(String, u8)>, u8),
    Unsubscribe(Vec<String>),
    /// A PUBREL without an exchange.
    StrayPubrel,
    /// A reason, and a new session expiry.
    Disconnect(u8, Option<u32>),
    /// The end of the stream, without DISCONNECT.
    HangUp,
    Violation(Violation),
}

/// A packet for which a broker must close the connection.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Violation {
    SecondConnect,
    WildcardInTopic,
    Qos3,
    PacketIdZero,
    NoFilter,
}

#[derive(Clone, Default, PartialEq)]
pub(super) struct Message {
    pub topic: &'static str,
    /// Empty, or `SOURCE-NUMBER`. Messages of one source have the same publisher and QoS, so MQTT promises their order.
    pub payload: String,
    pub qos: u8,
    pub retain: bool,
    /// As on the wire.
    pub properties: Vec<u8>,
}

impl Step {
    /// Whether the client ends the connection in the write in which it connects, answers or asks for something.
    pub(super) fn is_hasty(&self) -> bool {
        self.packets.last().is_some_and(Packet::is_end)
            && (self.connect.is_some() || self.answers.is_some() || self.packets.len() > 1)
    }
}

impl Protocol {
    pub(super) fn wire(self) -> Version {
        if self == Protocol::V5 { wire::V5 } else { wire::V3 }
    }
}

impl Connect {
    /// Whether the session outlasts the connection.
    pub(super) fn keeps_session(&self) -> bool {
        if self.protocol == Protocol::V5 { self.session_expiry > 0 } else { !self.clean }
    }

    pub(super) fn bytes(&self, client_id: &str) -> Vec<u8> {
        let optional = |id, value: u32| (value > 0).then(|| wire::four(id, value));
        let properties = [
            optional(wire::SESSION_EXPIRY, self.session_expiry),
            self.receive_maximum.map(|value| wire::two(wire::RECEIVE_MAXIMUM, value)),
            self.packet_maximum.map(|value| wire::four(wire::PACKET_MAXIMUM, value)),
            self.alias_maximum.map(|value| wire::two(wire::ALIAS_MAXIMUM, value)),
        ];
        let will = self.will.clone().map(|Message { topic, payload, qos, retain, mut properties }| {
            properties.extend(optional(wire::WILL_DELAY, self.will_delay).unwrap_or_default());
            wire::Will { topic: topic.to_owned(), payload: payload.into_bytes(), qos, retain, properties }
        });
        let connect = wire::Connect {
            clean: self.clean,
            keep_alive: 600,
            properties: properties.into_iter().flatten().flatten().collect(),
            will,
            ..wire::Connect::clean(self.protocol.wire(), client_id)
        };
        if self.protocol != Protocol::V31 {
            return connect.bytes();
        }
        let head = [&wire::text("MQIsdp")[..], &[3, connect.flags()], &connect.keep_alive.to_be_bytes()].concat();
        wire::packet(0x10, &[head, connect.payload()].concat())
    }
}

impl Packet {
    pub(super) fn is_end(&self) -> bool {
        matches!(self, Packet::Disconnect(..) | Packet::HangUp | Packet::Violation(_))
    }

    /// `has_alias` says that the broker knows the topic of a PUBLISH by its alias.
    pub(super) fn bytes(&self, version: Version, id: u16, has_alias: bool) -> Vec<u8> {
        match self {
            Packet::Publish(message, alias) => {
                let alias = alias.map(|alias| wire::two(wire::ALIAS, alias)).unwrap_or_default();
                let topic = if has_alias { "" } else { message.topic };
                let first = 0x30 | message.qos << 1 | u8::from(message.retain);
                wire::publish(version, first, topic, id, &[&*message.properties, &alias].concat(), &message.payload)
            }
            Packet::Subscribe(filters, identifier) => {
                let identifier = (*identifier > 0).then(|| wire::byte(wire::SUBSCRIPTION_ID, *identifier));
                let filters: Vec<_> = filters.iter().map(|(filter, options)| (&**filter, *options)).collect();
                wire::subscribe(version, id, &identifier.unwrap_or_default(), &filters)
            }
            Packet::Unsubscribe(filters) => {
                wire::unsubscribe(version, id, &filters.iter().map(String::as_str).collect::<Vec<_>>())
            }
            Packet::StrayPubrel => wire::answer(wire::PUBREL, id),
            Packet::Disconnect(0, None) => wire::DISCONNECT.to_vec(),
            Packet::Disconnect(reason, expiry) => {
                let expiry = expiry.map(|seconds| wire::four(wire::SESSION_EXPIRY, seconds)).unwrap_or_default();
                wire::packet(0xe0, &[vec![*reason], wire::properties(version, &expiry)].concat())
            }
            Packet::HangUp => Vec::new(),
            Packet::Violation(Violation::SecondConnect) => wire::Connect::clean(version, "second").bytes(),
            Packet::Violation(Violation::WildcardInTopic) => wire::publish(version, 0x30, "a/+", 0, &[], "wildcard"),
            Packet::Violation(Violation::Qos3) => wire::publish(version, 0x36, "a", id, &[], "QoS 3"),
            Packet::Violation(Violation::PacketIdZero) => wire::publish(version, 0x32, "a", 0, &[], "packet id 0"),
            Packet::Violation(Violation::NoFilter) => wire::subscribe(version, id, &[], &[]),
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "client {}:", self.client)?;
        self.answers.iter().try_for_each(|answers| write!(f, " Answers({answers:?})"))?;
        if let Some(connect) = &self.connect {
            let fields = format!("{connect:?}");
            let fields = fields.trim_end_matches(" }").split(", ");
            let set: Vec<_> = fields.filter(|field| !field.ends_with(": None") && !field.ends_with("y: 0")).collect();
            write!(f, " {} }}", set.join(", "))?;
        }
        self.packets.iter().try_for_each(|packet| write!(f, " {packet:?}"))
    }
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Message { topic, payload, qos, retain, properties } = self;
        write!(f, "{topic:?} {:?} QoS {qos}{}", payload.trim_end(), if *retain { " retained" } else { "" })?;
        if properties.is_empty() { Ok(()) } else { write!(f, " with {}", properties.escape_ascii()) }
    }
}
