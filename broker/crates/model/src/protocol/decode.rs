//! Decodes packets.

use super::encode::BRIDGE;
use super::packet::*;
use super::properties::{Properties, PropertyId};
use super::reader::Reader;
use super::reason::{ProtocolError, ReasonCode, connack_reason_v3};
use super::text;
use crate::message::QoS;

type Result<T> = std::result::Result<T, ProtocolError>;

/// The DUP flag of a fixed header.
const DUP: u8 = 0b1000;
/// The protocol levels of bridges: 3.1.1 and 3.1 with [`BRIDGE`].
const BRIDGE_V3_1_1: u8 = Version::V3_1_1 as u8 | BRIDGE;
const BRIDGE_V3_1: u8 = Version::V3_1 as u8 | BRIDGE;
const RESERVED_FLAGS: &str = "reserved flags of a fixed header are set";

/// A fixed header: describes a packet that may still be incomplete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Frame {
    /// The type of the packet.
    pub packet_type: PacketType,
    /// Length of the fixed header, 2 to 5.
    pub header: usize,
    /// Length of the whole packet, including the header.
    pub total: usize,
}

/// The readable part of a CONNECT that could not be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Glimpse {
    /// The protocol level.
    pub level: u8,
    /// The client's Maximum Packet Size, in bytes; `None` if the properties could not be read either.
    pub packet_bytes_max: Option<u32>,
}

/// Decodes the fixed header. `Ok(None)`: the header is incomplete.
///
/// # Errors
/// 0x81 if no packet begins like this; 0x95 if the packet is larger than `packet_bytes_max`, so that the rest need not
/// be received ([MQTT-3.1.2-24] gives clients the same right).
#[inline]
pub fn frame(buffer: &[u8], packet_bytes_max: usize) -> Result<Option<Frame>> {
    let Some(first) = buffer.first() else { return Ok(None) };
    let packet_type = PacketType::from_bits(first >> 4)
        .ok_or(ProtocolError::malformed("MQTT-2.1.2", "there is no packet of type 0"))?;
    let flags_allowed = if packet_type == PacketType::Publish {
        // DUP is 0 at QoS 0, and QoS is not 3.
        (first & 0b0110) != 0b0110 && (first & 0b1110) != 0b1000
    } else {
        // `decode` checks whether the version allows DUP.
        let repeated = if packet_type.repeats_in_v3_1() { DUP } else { 0 };
        first & 0x0f & !repeated == packet_type.flags()
    };
    if !flags_allowed {
        let rule = match packet_type {
            PacketType::Publish if first & 0b0110 == 0b0110 => "MQTT-3.3.1-4",
            PacketType::Publish => "MQTT-3.3.1-2",
            _ => "MQTT-2.1.3-1",
        };
        return Err(ProtocolError::malformed(rule, RESERVED_FLAGS));
    }
    let (mut length, mut header) = (0, 1);
    loop {
        let Some(byte) = buffer.get(header) else { return Ok(None) };
        length |= usize::from(byte & 0x7f) << (7 * (header - 1));
        header += 1;
        if byte & 0x80 == 0 {
            if *byte == 0 && header > 2 {
                return Err(ProtocolError::malformed("MQTT-1.5.5-1", "a length is not in its shortest form"));
            }
            break;
        }
        if header == 5 {
            return Err(ProtocolError::malformed("MQTT-2.1.4", "a remaining length has more than four bytes"));
        }
    }
    let total = header + length;
    if total > packet_bytes_max {
        return Err(ProtocolError::with(
            ReasonCode::PACKET_TOO_LARGE,
            "MQTT-3.1.2-24",
            "the packet is larger than the maximum packet size",
        ));
    }
    Ok(Some(Frame { packet_type, header, total }))
}

/// Decodes the first packet in `buffer` and returns its length. `Ok(None)`: the packet is incomplete. A CONNECT
/// contains its version; for all other packets, `version` is that of the connection.
///
/// # Errors
/// The error in the packet, with the reason code of the standard.
#[inline]
pub fn decode(buffer: &[u8], version: Version, packet_bytes_max: usize) -> Result<Option<(Packet<'_>, usize)>> {
    let Some(frame) = frame(buffer, packet_bytes_max)? else { return Ok(None) };
    let Some(body) = buffer.get(frame.header..frame.total) else { return Ok(None) };
    let reader = Reader::new(body);
    let packet = match frame.packet_type {
        PacketType::Publish => Packet::Publish(publish(buffer[0], reader, version)?),
        PacketType::PubAck => Packet::PubAck(acknowledgement(reader, version, PacketType::PubAck)?),
        _ if buffer[0] & DUP != 0 && version > Version::V3_1 => {
            return Err(ProtocolError::malformed("MQTT-2.1.3-1", RESERVED_FLAGS));
        }
        other => decode_rare(other, reader, version)?,
    };
    Ok(Some((packet, frame.total)))
}

/// Reads the start of a CONNECT that is invalid or incomplete. `None`: not even the protocol level is certain.
pub fn glimpse(buffer: &[u8]) -> Option<Glimpse> {
    let frame = frame(buffer, usize::MAX).ok().flatten()?;
    if frame.packet_type != PacketType::Connect {
        return None;
    }
    let mut reader = Reader::new(buffer.get(frame.header..buffer.len().min(frame.total))?);
    if !matches!(reader.binary().ok()?, b"MQTT" | b"MQIsdp") {
        return None;
    }
    let level = reader.u8().ok()?;
    let packet_bytes_max = if level == 5 { packet_bytes_max_of_connect(reader).ok() } else { None };
    Some(Glimpse { level, packet_bytes_max })
}

/// `reader` is at the connect flags.
fn packet_bytes_max_of_connect(mut reader: Reader<'_>) -> Result<u32> {
    reader.u8()?;
    reader.u16()?;
    let properties = Properties::read(&mut reader, PacketType::Connect)?;
    Ok(properties.int(PropertyId::MaximumPacketSize).unwrap_or(u32::MAX))
}

fn decode_rare<'a>(packet_type: PacketType, mut reader: Reader<'a>, version: Version) -> Result<Packet<'a>> {
    Ok(match packet_type {
        PacketType::Connect => Packet::Connect(connect(reader)?),
        PacketType::ConnAck => Packet::ConnAck(connack(reader, version)?),
        PacketType::PubRec => Packet::PubRec(acknowledgement(reader, version, packet_type)?),
        PacketType::PubRel => Packet::PubRel(acknowledgement(reader, version, packet_type)?),
        PacketType::PubComp => Packet::PubComp(acknowledgement(reader, version, packet_type)?),
        PacketType::Subscribe => Packet::Subscribe(subscribe(reader, version)?),
        PacketType::SubAck | PacketType::UnsubAck => {
            let packet_id = reader.packet_id()?;
            let properties = properties(&mut reader, version, packet_type)?;
            let codes = reader.rest();
            if !codes.iter().all(|code| answer_allowed(packet_type, version, *code)) {
                return Err(ProtocolError::malformed("MQTT-3.9.3-2", "a code does not belong in a SUBACK or UNSUBACK"));
            }
            let suback = SubAck { packet_id, properties, codes };
            if packet_type == PacketType::SubAck { Packet::SubAck(suback) } else { Packet::UnsubAck(suback) }
        }
        PacketType::Unsubscribe => Packet::Unsubscribe(unsubscribe(reader, version)?),
        PacketType::PingReq => reader.end().map(|()| Packet::PingReq)?,
        PacketType::PingResp => reader.end().map(|()| Packet::PingResp)?,
        PacketType::Disconnect => {
            let (reason, properties) = reason_and_properties(reader, version, packet_type)?;
            Packet::Disconnect(Disconnect { reason, properties })
        }
        PacketType::Auth if version < Version::V5 => {
            return Err(ProtocolError::malformed("MQTT-2.1.2", "there is no AUTH before MQTT 5.0"));
        }
        PacketType::Auth => {
            let (reason, properties) = reason_and_properties(reader, version, packet_type)?;
            Packet::Auth(Auth { reason, properties })
        }
        // These two functions are private to `decode`.
        PacketType::PubAck => Packet::PubAck(acknowledgement(reader, version, packet_type)?),
        PacketType::Publish => return Err(ProtocolError::malformed("MQTT-2.1.2", "a PUBLISH without a fixed header")),
    })
}

#[inline]
fn properties<'a>(reader: &mut Reader<'a>, version: Version, packet: PacketType) -> Result<Properties<'a>> {
    if version < Version::V5 { Ok(Properties::default()) } else { Properties::read(reader, packet) }
}

#[inline]
fn publish<'a>(first: u8, mut reader: Reader<'a>, version: Version) -> Result<Publish<'a>> {
    let qos = QoS::from_bits((first >> 1) & 3).ok_or(ProtocolError::malformed("MQTT-3.3.1-4", "the QoS is 3"))?;
    let topic = reader.string()?;
    let packet_id = if qos == QoS::AtMostOnce { 0 } else { reader.packet_id()? };
    let properties = properties(&mut reader, version, PacketType::Publish)?;
    if topic.is_empty() {
        // Only a topic alias may replace the topic name ([MQTT-3.3.2-8] and section 3.3.2.1).
        if properties.is_empty() || properties.int(PropertyId::TopicAlias).is_none() {
            return Err(ProtocolError::protocol("MQTT-4.7.3-1", "the topic name is empty"));
        }
    } else if !text::valid_topic_name(topic) {
        return Err(ProtocolError::with(
            ReasonCode::TOPIC_NAME_INVALID,
            "MQTT-3.3.2-2",
            "the topic name has a wildcard or too many levels",
        ));
    }
    Ok(Publish {
        dup: first & DUP != 0,
        qos,
        retain: first & 1 != 0,
        topic,
        packet_id,
        properties,
        payload: reader.rest(),
    })
}

#[inline]
fn acknowledgement<'a>(mut reader: Reader<'a>, version: Version, packet: PacketType) -> Result<Acknowledgement<'a>> {
    let packet_id = reader.packet_id()?;
    let (reason, properties) = reason_and_properties(reader, version, packet)?;
    Ok(Acknowledgement { packet_id, reason, properties })
}

/// Decodes the end of a packet that may omit a success without properties (sections 3.4.2.1 and 3.14.2.1).
#[inline]
fn reason_and_properties<'a>(
    mut reader: Reader<'a>,
    version: Version,
    packet: PacketType,
) -> Result<(ReasonCode, Properties<'a>)> {
    if reader.is_empty() {
        return Ok((ReasonCode::SUCCESS, Properties::default()));
    }
    if version < Version::V5 {
        return reader.end().map(|()| (ReasonCode::SUCCESS, Properties::default()));
    }
    let reason = ReasonCode(reader.u8()?);
    if !reason_allowed(packet, reason) {
        return Err(ProtocolError::malformed("MQTT-2.4", "the reason code does not belong in this packet"));
    }
    let properties = if reader.is_empty() { Properties::default() } else { Properties::read(&mut reader, packet)? };
    reader.end()?;
    Ok((reason, properties))
}

/// Table 2-6, for packets with one reason code.
fn reason_allowed(packet: PacketType, reason: ReasonCode) -> bool {
    match packet {
        PacketType::ConnAck => {
            matches!(reason.0, 0x00 | 0x80..=0x8a | 0x8c | 0x90 | 0x95 | 0x97 | 0x99..=0x9d | 0x9f)
        }
        PacketType::PubAck | PacketType::PubRec => {
            matches!(reason.0, 0x00 | 0x10 | 0x80 | 0x83 | 0x87 | 0x90 | 0x91 | 0x97 | 0x99)
        }
        PacketType::PubRel | PacketType::PubComp => matches!(reason.0, 0x00 | 0x92),
        PacketType::Auth => matches!(reason.0, 0x00 | 0x18 | 0x19),
        PacketType::Disconnect => {
            matches!(reason.0, 0x00 | 0x04 | 0x80..=0x83 | 0x87 | 0x89 | 0x8b..=0x90 | 0x93..=0xa2)
        }
        _ => false,
    }
}

/// Table 2-6, for packets with a code per filter; before 5.0, [MQTT-3.9.3-2] of 3.1.1.
fn answer_allowed(packet: PacketType, version: Version, code: u8) -> bool {
    match (packet, version) {
        (PacketType::SubAck, Version::V5) => {
            matches!(code, 0..=2 | 0x80 | 0x83 | 0x87 | 0x8f | 0x91 | 0x97 | 0x9e | 0xa1 | 0xa2)
        }
        (PacketType::SubAck, _) => matches!(code, 0..=2 | 0x80),
        (_, Version::V5) => matches!(code, 0x00 | 0x11 | 0x80 | 0x83 | 0x87 | 0x8f | 0x91),
        _ => false,
    }
}

fn connect(mut reader: Reader<'_>) -> Result<Connect<'_>> {
    let (version, bridge) = match (reader.binary()?, reader.u8()?) {
        (b"MQTT", 5) => (Version::V5, false),
        (b"MQTT", 4) => (Version::V3_1_1, false),
        (b"MQTT", BRIDGE_V3_1_1) => (Version::V3_1_1, true),
        (b"MQIsdp", 3) => (Version::V3_1, false),
        (b"MQIsdp", BRIDGE_V3_1) => (Version::V3_1, true),
        (b"MQTT" | b"MQIsdp", _) => {
            return Err(ProtocolError::with(
                ReasonCode::UNSUPPORTED_PROTOCOL_VERSION,
                "MQTT-3.1.2-2",
                "only MQTT 3.1, 3.1.1 and 5.0 are spoken here",
            ));
        }
        _ => {
            return Err(ProtocolError::with(
                ReasonCode::UNSUPPORTED_PROTOCOL_VERSION,
                "MQTT-3.1.2-1",
                "the protocol name is not MQTT",
            ));
        }
    };
    let flags = reader.u8()?;
    let (has_user_name, has_password, has_will) = (flags & 0x80 != 0, flags & 0x40 != 0, flags & 0x04 != 0);
    // MQTT 3.1 has no rules for unused flags.
    let is_strict = version > Version::V3_1;
    if is_strict && flags & 1 != 0 {
        return Err(ProtocolError::malformed("MQTT-3.1.2-3", "the reserved connect flag is set"));
    }
    if is_strict && !has_will && flags & 0x38 != 0 {
        return Err(ProtocolError::malformed("MQTT-3.1.2-11", "will QoS or will retain without a will"));
    }
    if version < Version::V5 && has_password && !has_user_name {
        return Err(ProtocolError::malformed("MQTT-3.1.2-22", "a password without a user name"));
    }
    let will_qos =
        QoS::from_bits((flags >> 3) & 3).ok_or(ProtocolError::malformed("MQTT-3.1.2-12", "the will QoS is 3"))?;
    let keep_alive_seconds = reader.u16()?;
    let properties = properties(&mut reader, version, PacketType::Connect)?;
    let client_id = reader.string()?;
    let will = if has_will {
        let properties =
            if version < Version::V5 { Properties::default() } else { Properties::read_will(&mut reader)? };
        let topic = reader.string()?;
        if !text::valid_topic_name(topic) {
            return Err(ProtocolError::with(
                ReasonCode::TOPIC_NAME_INVALID,
                "MQTT-3.1.3-11",
                "the will topic is empty, has a wildcard or too many levels",
            ));
        }
        let payload = reader.binary()?;
        Some(WillView { qos: will_qos, retain: flags & 0x20 != 0, properties, topic, payload })
    } else {
        None
    };
    // In MQTT 3.1 the Remaining Length takes precedence over these two flags.
    let user_name = (has_user_name && (is_strict || !reader.is_empty())).then(|| reader.string()).transpose()?;
    let password = (has_password && (is_strict || !reader.is_empty())).then(|| reader.binary()).transpose()?;
    reader.end()?;
    Ok(Connect {
        version,
        bridge,
        clean_start: flags & 2 != 0,
        keep_alive_seconds,
        properties,
        client_id,
        will,
        user_name,
        password,
    })
}

fn connack(mut reader: Reader<'_>, version: Version) -> Result<ConnAck<'_>> {
    let flags = reader.u8()?;
    if flags > 1 {
        return Err(ProtocolError::malformed("MQTT-3.2.2-1", "reserved CONNACK flags are set"));
    }
    let code = reader.u8()?;
    let reason = match version {
        Version::V5 => Some(ReasonCode(code)).filter(|reason| reason_allowed(PacketType::ConnAck, *reason)),
        _ => connack_reason_v3(code),
    };
    let reason =
        reason.ok_or(ProtocolError::malformed("MQTT-3.2.2-8", "the reason code does not belong in this packet"))?;
    if flags == 1 && reason.is_error() {
        return Err(ProtocolError::protocol("MQTT-3.2.2-6", "a session is present in a refused connection"));
    }
    let properties = properties(&mut reader, version, PacketType::ConnAck)?;
    reader.end()?;
    Ok(ConnAck { session_present: flags == 1, reason, properties })
}

fn subscribe(mut reader: Reader<'_>, version: Version) -> Result<Subscribe<'_>> {
    let packet_id = reader.packet_id()?;
    let properties = properties(&mut reader, version, PacketType::Subscribe)?;
    let raw = reader.rest();
    if raw.is_empty() {
        return Err(ProtocolError::protocol("MQTT-3.8.3-2", "a SUBSCRIBE without a filter"));
    }
    let mut filters = Reader::new(raw);
    while !filters.is_empty() {
        let filter = filters.string()?;
        let options = filters.u8()?;
        let reserved = if version < Version::V5 { 0xfc } else { 0xc0 };
        if filter.is_empty() {
            return Err(ProtocolError::malformed("MQTT-4.7.3-1", "a topic filter is empty"));
        }
        if options & reserved != 0 || options & 3 == 3 {
            return Err(ProtocolError::malformed("MQTT-3.8.3-5", "subscription options use reserved bits or QoS 3"));
        }
        if options & 0x30 == 0x30 {
            return Err(ProtocolError::protocol("MQTT-3.8.3.1", "retain handling is 3"));
        }
        if options & 4 != 0 && filter.starts_with("$share/") {
            return Err(ProtocolError::protocol("MQTT-3.8.3-4", "no local on a shared subscription"));
        }
    }
    Ok(Subscribe { packet_id, properties, filters: SubscribeFilters { raw } })
}

fn unsubscribe(mut reader: Reader<'_>, version: Version) -> Result<Unsubscribe<'_>> {
    let packet_id = reader.packet_id()?;
    let properties = properties(&mut reader, version, PacketType::Unsubscribe)?;
    let raw = reader.rest();
    if raw.is_empty() {
        return Err(ProtocolError::protocol("MQTT-3.10.3-2", "an UNSUBSCRIBE without a filter"));
    }
    let mut filters = Reader::new(raw);
    while !filters.is_empty() {
        let filter = filters.string()?;
        if filter.is_empty() {
            return Err(ProtocolError::malformed("MQTT-4.7.3-1", "a topic filter is empty"));
        }
        // Before 5.0, UNSUBACK has no code for an invalid filter.
        if version < Version::V5 && text::parse_filter(filter).is_none() {
            return Err(ProtocolError::malformed("MQTT-4.7.1-1", "a topic filter has + or # beside other characters"));
        }
    }
    Ok(Unsubscribe { packet_id, properties, filters: UnsubscribeFilters { raw } })
}
