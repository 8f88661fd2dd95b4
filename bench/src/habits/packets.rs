//! The packets of a device, in the version and with the QoS of a [`Manner`].

use super::manner::Manner;
use crate::wire;

/// The first level of the topic to which a client is subscribed.
pub(super) const ECHO_LEVEL: &str = "echo";
pub(super) const KEEP_ALIVE_SECONDS: u16 = 60;
/// Of sessions and messages in MQTT 5.0.
const EXPIRY_SECONDS: u32 = 3600;
const PACKET_ID: [u8; 2] = [0, 2];
/// The least reason code that is an error.
const FIRST_ERROR: u8 = 0x80;

// The flags of a CONNECT.
const CLEAN_SESSION: u8 = 0b10;
const WILL_AT_QOS_1: u8 = 0b1100;
const USER_AND_PASSWORD: u8 = 0b1100_0000;

// The ids of properties.
const MESSAGE_EXPIRY: u8 = 0x02;
const RESPONSE_TOPIC: u8 = 0x08;
const CORRELATION_DATA: u8 = 0x09;
const SESSION_EXPIRY: u8 = 0x11;
const USER_PROPERTY: u8 = 0x26;

/// A client id, with the user that it logs in as if the broker has users.
pub(super) struct Device {
    pub(super) id: String,
    pub(super) user: String,
    pub(super) password: String,
}

pub(super) struct Will<'w> {
    pub(super) topic: String,
    pub(super) payload: &'w [u8],
}

impl Device {
    /// Its topic with this first level.
    pub(super) fn topic(&self, level: &str) -> String {
        format!("{level}/{}/{}", self.user, self.id)
    }
}

pub(super) fn connect(manner: &Manner, device: &Device, is_persistent: bool, will: Option<Will<'_>>) -> Vec<u8> {
    let flags =
        [(!is_persistent, CLEAN_SESSION), (will.is_some(), WILL_AT_QOS_1), (manner.has_users, USER_AND_PASSWORD)];
    let flags: u8 = flags.into_iter().filter(|(is_set, _)| *is_set).map(|(_, flag)| flag).sum();
    let mut body = Vec::new();
    wire::string(&mut body, "MQTT");
    body.extend([if manner.is_mqtt_5 { 5 } else { 4 }, flags]);
    body.extend(KEEP_ALIVE_SECONDS.to_be_bytes());
    let properties = if is_persistent { expiry(SESSION_EXPIRY) } else { Vec::new() };
    add_properties(&mut body, manner, &properties);
    wire::string(&mut body, &device.id);
    if let Some(Will { topic, payload }) = will {
        add_properties(&mut body, manner, &[]);
        wire::string(&mut body, topic);
        wire::string(&mut body, payload);
    }
    if manner.has_users {
        wire::string(&mut body, &device.user);
        wire::string(&mut body, &device.password);
    }
    wire::packet(0x10, &body)
}

pub(super) fn subscribe(manner: &Manner, filter: &str) -> Vec<u8> {
    let mut body = with_filter(manner, filter);
    body.push(manner.qos);
    wire::packet(0x82, &body)
}

pub(super) fn unsubscribe(manner: &Manner, filter: &str) -> Vec<u8> {
    wire::packet(0xa2, &with_filter(manner, filter))
}

/// PUBLISH to the device's topic with this first level. In MQTT 5.0, it has the properties of a request.
pub(super) fn publish(manner: &Manner, device: &Device, level: &str, payload: &[u8]) -> Vec<u8> {
    if !manner.is_mqtt_5 {
        return wire::publish(&device.topic(level), manner.qos, payload);
    }
    let mut properties = expiry(MESSAGE_EXPIRY);
    properties.push(RESPONSE_TOPIC);
    wire::string(&mut properties, device.topic("reply"));
    properties.push(CORRELATION_DATA);
    wire::string(&mut properties, rand::random::<[u8; 16]>());
    for (name, value) in [("site", "plant-7"), ("firmware", "2.4.1")] {
        properties.push(USER_PROPERTY);
        wire::string(&mut properties, name);
        wire::string(&mut properties, value);
    }
    // The properties stand where the payload of MQTT 3.1.1 begins.
    let mut rest = Vec::new();
    wire::with_length(&mut rest, &properties);
    rest.extend_from_slice(payload);
    wire::publish(&device.topic(level), manner.qos, &rest)
}

/// Whether a packet of either version is an answer with an error.
pub(super) fn is_refusal(packet: &[u8]) -> bool {
    let body = &packet[wire::header_len(packet)..];
    match wire::kind(packet) {
        wire::CONNACK => body.get(1) != Some(&0),
        wire::SUBACK => body.last().is_none_or(|code| *code >= FIRST_ERROR),
        wire::PUBACK | wire::PUBREC | wire::PUBCOMP => body.get(2).is_some_and(|code| *code >= FIRST_ERROR),
        _ => false,
    }
}

/// The body of a SUBSCRIBE or an UNSUBSCRIBE, up to the end of its filter.
fn with_filter(manner: &Manner, filter: &str) -> Vec<u8> {
    let mut body = PACKET_ID.to_vec();
    add_properties(&mut body, manner, &[]);
    wire::string(&mut body, filter);
    body
}

fn add_properties(body: &mut Vec<u8>, manner: &Manner, properties: &[u8]) {
    if manner.is_mqtt_5 {
        wire::with_length(body, properties);
    }
}

fn expiry(property: u8) -> Vec<u8> {
    std::iter::once(property).chain(EXPIRY_SECONDS.to_be_bytes()).collect()
}

#[cfg(test)]
mod tests {
    use super::super::manner::PLAIN;
    use super::*;

    #[test]
    fn a_connect_has_its_fields_in_the_order_of_the_standard() {
        let device = Device { id: "i".into(), user: "u".into(), password: "p".into() };
        let will = Will { topic: "t".into(), payload: b"w" };
        assert_eq!(connect(&PLAIN, &device, false, None), b"\x10\x0d\0\x04MQTT\x04\x02\0\x3c\0\x01i");
        assert_eq!(
            connect(&Manner { is_mqtt_5: true, has_users: true, ..PLAIN }, &device, true, Some(will)),
            b"\x10\x20\0\x04MQTT\x05\xcc\0\x3c\x05\x11\0\0\x0e\x10\0\x01i\0\0\x01t\0\x01w\0\x01u\0\x01p"
        );
    }

    #[test]
    fn refusals_are_recognized_in_both_versions() {
        let refusals: [&[u8]; 4] =
            [&[0x20, 2, 0, 5], &[0x90, 3, 0, 2, 0x80], &[0x90, 4, 0, 2, 0, 0x87], &[0x40, 3, 0, 1, 0x97]];
        assert!(refusals.into_iter().all(is_refusal));
        let others: [&[u8]; 4] = [&[0x20, 2, 1, 0], &[0x90, 4, 0, 2, 0, 2], &[0x40, 2, 0, 1], &[0x40, 3, 0, 1, 0x10]];
        assert!(!others.into_iter().any(is_refusal));
    }
}
