//! CONNECT and CONNACK, and the limits that a broker states in its CONNACK.

use std::future::poll_fn;
use std::task::{Poll, ready};

use bytes::Buf as _;
use mqtt_model::message::QoS;
use mqtt_model::protocol::{
    ConnAck, Connect, Packet, PacketType, Properties, PropertiesBuilder, PropertyId, PublishParts, ReasonCode, Version,
    WillView, decode,
};

use super::wire::Wire;
use crate::error::{Error, Reason};
use crate::limits::{FIELD_BYTES_MAX, PACKET_BYTES_MAX};
use crate::options::{Credentials, Options};

/// What a broker has said in its CONNACK. A limit that it has not stated is that of the protocol.
#[derive(Clone, Debug)]
pub struct Accepted {
    /// The broker continues an earlier session.
    pub session_present: bool,
    /// Its Receive Maximum.
    pub receive_maximum: u16,
    /// Its Maximum Packet Size.
    pub packet_bytes_max: usize,
    /// Its Maximum QoS.
    pub maximum_qos: QoS,
    /// It takes retained messages.
    pub retain_available: bool,
    /// Its Server Keep Alive, or else the client's Keep Alive ([MQTT-3.2.2-21]).
    pub keep_alive_seconds: u16,
    properties: Vec<u8>,
}

impl Accepted {
    /// All properties of the CONNACK.
    pub fn properties(&self) -> Properties<'_> {
        Properties::built(&self.properties)
    }

    /// Refuses a message for which the broker would end the connection, and every later one on which it is repeated.
    pub(crate) fn check_message(&self, message: &PublishParts<'_>) -> Result<(), Reason> {
        let topic = message.topic;
        if topic.is_empty() || topic.len() > FIELD_BYTES_MAX || topic.contains(['+', '#', '\0']) {
            let text = format!("a topic name has 1 to {FIELD_BYTES_MAX} bytes, and no wildcard or U+0000");
            return Err(Reason::new(ReasonCode::TOPIC_NAME_INVALID, text));
        }
        // [MQTT-3.2.2-11]
        if message.qos > self.maximum_qos {
            let text = format!("the broker's Maximum QoS is {}", self.maximum_qos as u8);
            return Err(Reason::new(ReasonCode::QOS_NOT_SUPPORTED, text));
        }
        // [MQTT-3.2.2-14]
        if message.retain && !self.retain_available {
            return Err(Reason::new(ReasonCode::RETAIN_NOT_SUPPORTED, "the broker takes no retained messages"));
        }
        self.check_size(message.packet_len(0))
    }

    /// Refuses a packet above the broker's Maximum Packet Size ([MQTT-3.2.2-15]).
    pub(crate) fn check_size(&self, bytes: usize) -> Result<(), Reason> {
        if bytes > self.packet_bytes_max {
            let text =
                format!("the packet has {bytes} bytes, more than the broker's limit of {}", self.packet_bytes_max);
            return Err(Reason::new(ReasonCode::PACKET_TOO_LARGE, text));
        }
        Ok(())
    }

    fn of(connack: ConnAck<'_>, options: &Options) -> Accepted {
        let stated = |id| connack.properties.int(id);
        Accepted {
            session_present: connack.session_present,
            receive_maximum: stated(PropertyId::ReceiveMaximum).map_or(u16::MAX, |count| count as u16),
            packet_bytes_max: PACKET_BYTES_MAX.min(stated(PropertyId::MaximumPacketSize).unwrap_or(u32::MAX) as usize),
            maximum_qos: stated(PropertyId::MaximumQoS)
                .and_then(|qos| QoS::from_bits(qos as u8))
                .unwrap_or(QoS::ExactlyOnce),
            retain_available: stated(PropertyId::RetainAvailable) != Some(0),
            keep_alive_seconds: stated(PropertyId::ServerKeepAlive)
                .map_or(options.keep_alive_seconds, |seconds| seconds as u16),
            properties: connack.properties.raw().to_vec(),
        }
    }
}

/// Sends CONNECT, and reads the answer. What follows the CONNACK stays in the wire.
pub(super) async fn shake(wire: &mut Wire, options: &Options, credentials: &Credentials) -> Result<Accepted, Error> {
    encode_connect(options, credentials, &mut wire.output)?;
    poll_fn(|context| {
        loop {
            if let Some((accepted, length)) = decode_connack(&wire.input, options)? {
                wire.input.advance(length);
                return Poll::Ready(Ok(accepted));
            }
            wire.write(context);
            ready!(wire.poll_read(context))?;
        }
    })
    .await
}

fn encode_connect(options: &Options, credentials: &Credentials, out: &mut Vec<u8>) -> Result<(), Error> {
    let (user_name, password) = (credentials.user_name.as_deref(), credentials.password.as_deref());
    let data = credentials.authentication.as_ref().map(|(_, data)| data.len());
    let lengths = [Some(options.client_id.len()), user_name.map(str::len), password.map(<[u8]>::len), data];
    if lengths.into_iter().flatten().any(|bytes| bytes > FIELD_BYTES_MAX) {
        let text = format!("the client id or a credential has more than the {FIELD_BYTES_MAX} bytes that MQTT allows");
        return Err(Error::Refused(Reason::new(ReasonCode::PACKET_TOO_LARGE, text)));
    }
    // Without a Receive Maximum, Mosquitto assumes 20 instead of the standard's 65,535.
    let mut properties = PropertiesBuilder::new().int(PropertyId::ReceiveMaximum, options.receive_maximum.into());
    if options.session_expiry_seconds > 0 {
        properties = properties.int(PropertyId::SessionExpiryInterval, options.session_expiry_seconds);
    }
    if !options.reports_unreadable {
        properties = properties.int(PropertyId::MaximumPacketSize, options.packet_bytes_max);
    }
    if options.asks_about_problems {
        properties = properties.int(PropertyId::RequestProblemInformation, 1);
    }
    if let Some((method, data)) = &credentials.authentication {
        properties =
            properties.text(PropertyId::AuthenticationMethod, method).binary(PropertyId::AuthenticationData, data);
    }
    let connect = Connect {
        version: options.version,
        bridge: false,
        clean_start: options.session_expiry_seconds == 0,
        keep_alive_seconds: options.keep_alive_seconds,
        properties: properties.properties(),
        client_id: &options.client_id,
        will: options.will.as_ref().map(|will| WillView {
            qos: will.qos,
            retain: will.retain,
            properties: will.properties(),
            topic: &will.topic,
            payload: &will.payload,
        }),
        user_name,
        // [MQTT-3.1.2-22] of 3.1.1.
        password: password.filter(|_| options.version == Version::V5 || user_name.is_some()),
    };
    Packet::Connect(connect).encode(options.version, out);
    Ok(())
}

/// The CONNACK and its length; `None` while it is incomplete.
fn decode_connack(input: &[u8], options: &Options) -> Result<Option<(Accepted, usize)>, Error> {
    match input {
        [first, ..] if first >> 4 != PacketType::ConnAck as u8 => return Err(Error::NotMqtt),
        // A CONNACK without properties comes from a broker that does not know 5.0.
        [_, 2, ..] if options.version == Version::V5 => {
            return Err(Error::Refused(Reason::new(ReasonCode::UNSUPPORTED_PROTOCOL_VERSION, "")));
        }
        _ => {}
    }
    match decode(input, options.version, options.packet_bytes_max as usize) {
        Ok(None) => Ok(None),
        Ok(Some((Packet::ConnAck(connack), _))) if connack.reason.is_error() => {
            Err(Error::Refused(Reason::of(connack.reason, connack.properties)))
        }
        Ok(Some((Packet::ConnAck(connack), length))) => Ok(Some((Accepted::of(connack, options), length))),
        Ok(Some(_)) | Err(_) => Err(Error::NotMqtt),
    }
}
