//! The client's half of a session: it takes packets and calls, and gives bytes to send and events.
//!
//! Deliberately absent: streams and time.

mod inbox;
mod outbox;
mod requests;

use std::collections::VecDeque;

use mqtt_model::message::QoS;
use mqtt_model::protocol::{Acknowledgement, Disconnect, Packet, Properties, ReasonCode, Version};

use self::inbox::Inbox;
use self::outbox::Outbox;
use self::requests::Requests;
use crate::connection::Accepted;
use crate::error::{Error, Reason};
use crate::event::{Event, Message, Receipt, Unreadable};
use crate::limits::CONTROL_BYTES_MAX;
use crate::options::{Options, Subscription};

/// The state of a session, which outlives its connections.
pub(crate) struct Session<T> {
    outbox: Outbox<T>,
    inbox: Inbox,
    requests: Requests,
    control: Control,
    /// The connection takes a packet or a batch only while this is empty, so it holds at most one event for each message of the window.
    events: VecDeque<Event<T>>,
}

/// Encoded packets other than PUBLISH that wait for the stream. They pass the messages that wait for the window.
struct Control {
    version: Version,
    bytes: Vec<u8>,
}

impl<T> Session<T> {
    pub(crate) fn new(options: &Options) -> Session<T> {
        Session {
            outbox: Outbox::new(options),
            inbox: Inbox::default(),
            requests: Requests::default(),
            control: Control { version: options.version, bytes: Vec::new() },
            events: VecDeque::new(),
        }
    }

    /// A connection begins.
    pub(crate) fn connected(&mut self, accepted: &Accepted) {
        if !accepted.session_present {
            // [MQTT-3.2.2-5]
            self.inbox.forget_session();
            self.outbox.forget_session(&mut self.events);
        }
    }

    /// The connection has ended, and with it everything that was only meant for it.
    pub(crate) fn disconnected(&mut self) {
        self.outbox.disconnected();
        self.inbox.disconnected();
        self.requests = Requests::default();
        self.control.bytes.clear();
    }

    pub(crate) fn has_room(&self) -> bool {
        self.outbox.has_room()
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.outbox.is_empty() && self.events.is_empty()
    }

    pub(crate) fn publish(&mut self, message: Message, token: T) -> Result<(), Error> {
        self.outbox.push(message, token)
    }

    pub(crate) fn acknowledge(&mut self, receipt: Receipt, reason: ReasonCode, properties: Vec<u8>) -> bool {
        self.inbox.acknowledge(receipt, reason, properties, &mut self.control)
    }

    pub(crate) fn subscribe(
        &mut self,
        subscriptions: &[Subscription],
        properties: Properties<'_>,
        broker: &Accepted,
    ) -> Result<u16, Error> {
        self.requests.subscribe(subscriptions, properties, broker, &mut self.control)
    }

    pub(crate) fn unsubscribe(&mut self, filters: &[&str], broker: &Accepted) -> Result<(), Error> {
        self.requests.unsubscribe(filters, broker, &mut self.control)
    }

    pub(crate) fn ping(&mut self) {
        if !self.is_congested() {
            self.control.push(Packet::PingReq);
        }
    }

    /// Appends the control packets that wait, and DISCONNECT.
    pub(crate) fn send_last(&mut self, reason: ReasonCode, out: &mut Vec<u8>) {
        self.control.push(Packet::Disconnect(Disconnect { reason, properties: Properties::default() }));
        out.append(&mut self.control.bytes);
    }

    /// Appends a batch of what may be sent now.
    pub(crate) fn send(&mut self, broker: &Accepted, out: &mut Vec<u8>) {
        out.append(&mut self.control.bytes);
        self.outbox.send(broker, self.control.version, out, &mut self.events);
    }

    /// Whether so many control packets wait that no packet is to be taken that would cause another.
    pub(crate) fn is_congested(&self) -> bool {
        self.control.bytes.len() >= CONTROL_BYTES_MAX
    }

    /// Takes a packet of the broker. An error ends the connection.
    pub(crate) fn receive(&mut self, packet: Packet<'_>) -> Result<(), Error> {
        let event = match packet {
            Packet::Publish(publish) if publish.topic.is_empty() => {
                return Err(Error::violation(ReasonCode::TOPIC_ALIAS_INVALID, "MQTT-3.1.2-27", "it has a topic alias"));
            }
            Packet::Publish(publish) => {
                let receipt = self.inbox.arrived(publish.qos, publish.packet_id, &mut self.control)?;
                receipt.map(|receipt| Event::Message(Message::of(&publish), receipt))
            }
            Packet::PubRel(release) => {
                self.inbox.released(release.packet_id, &mut self.control);
                None
            }
            Packet::PubAck(answer) => Some(self.outbox.acknowledged(answer)?),
            Packet::PubRec(answer) => self.outbox.received(answer, &mut self.control)?,
            Packet::PubComp(answer) => self.outbox.completed(answer.packet_id),
            Packet::SubAck(answer) => Some(self.requests.subscribed(answer)?),
            Packet::UnsubAck(answer) => {
                self.requests.unsubscribed(answer.packet_id);
                None
            }
            Packet::PingResp => Some(Event::Pong),
            Packet::Disconnect(last) => return Err(Error::Disconnected(Reason::of(last.reason, last.properties))),
            Packet::Connect(_)
            | Packet::ConnAck(_)
            | Packet::Subscribe(_)
            | Packet::Unsubscribe(_)
            | Packet::PingReq
            | Packet::Auth(_) => return Err(unexpected("no packet of this type is expected from a broker")),
        };
        self.events.extend(event);
        Ok(())
    }

    /// Takes a PUBLISH of which only the beginning was read.
    pub(crate) fn receive_unreadable(&mut self, message: Unreadable, qos: QoS, packet_id: u16) -> Result<(), Error> {
        let receipt = self.inbox.arrived(qos, packet_id, &mut self.control)?;
        self.events.extend(receipt.map(|receipt| Event::Unreadable(message, receipt)));
        Ok(())
    }

    pub(crate) fn has_event(&self) -> bool {
        !self.events.is_empty()
    }

    pub(crate) fn next_event(&mut self) -> Option<Event<T>> {
        self.events.pop_front()
    }
}

impl Control {
    fn push(&mut self, packet: Packet<'_>) {
        packet.encode(self.version, &mut self.bytes);
    }
}

fn acknowledgement(packet_id: u16, reason: ReasonCode) -> Acknowledgement<'static> {
    Acknowledgement { packet_id, reason, properties: Properties::default() }
}

fn unexpected(what: &'static str) -> Error {
    Error::violation(ReasonCode::PROTOCOL_ERROR, "MQTT-4.13.1", what)
}
