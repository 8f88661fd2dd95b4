//! The message of a client event, with the fields and reasons of EMQX 5. As with a state, no rule of the state machine depends on it.

use std::net::SocketAddr;

use mqtt_model::message::Message;
use mqtt_model::presence::client_event_topic;
use mqtt_model::protocol::{ReasonCode, Version};
use serde::Serialize;

use super::{ClientEvent, Reason};

/// What EMQX writes for a value that a client does not have.
const UNDEFINED: &str = "undefined";

#[derive(Serialize)]
struct Payload<'e> {
    clientid: &'e str,
    username: &'e str,
    ipaddress: String,
    sockport: u16,
    protocol: &'static str,
    proto_name: &'static str,
    proto_ver: u8,
    connected_at: u64,
    ts: u64,
    #[serde(flatten)]
    change: Change,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Change {
    Connected { connack: u8, keepalive: u16, clean_start: bool, expiry_interval: u64 },
    Disconnected { reason: String, disconnected_at: u64 },
}

impl ClientEvent {
    pub(super) fn message(&self, sequence: u64) -> Message {
        let ClientEvent { event, details, .. } = self;
        let is_connected = event.reason == Reason::Connected;
        let change = if is_connected {
            Change::Connected {
                connack: 0,
                keepalive: details.keep_alive_seconds,
                clean_start: details.clean_start,
                expiry_interval: u64::from(details.session_expiry_seconds) * 1000,
            }
        } else {
            Change::Disconnected { reason: self.reason(), disconnected_at: event.at_ms }
        };
        let address = event.peer.address.as_ref().and_then(|address| address.parse::<SocketAddr>().ok());
        let payload = Payload {
            clientid: &event.client_id,
            username: event.peer.user.as_deref().unwrap_or(UNDEFINED),
            ipaddress: address.map_or_else(|| UNDEFINED.to_owned(), |address| address.ip().to_string()),
            sockport: details.port,
            protocol: "mqtt",
            proto_name: if details.protocol_level == Version::V3_1 as u8 { "MQIsdp" } else { "MQTT" },
            proto_ver: details.protocol_level,
            connected_at: event.connected_at_ms,
            ts: event.at_ms,
            change,
        };
        let topic = client_event_topic(&details.node, &event.client_id, is_connected);
        Message::new(event.json_fields(topic, &payload, sequence))
    }

    fn reason(&self) -> String {
        let name = match &self.event.reason {
            Reason::ClientDisconnect => "normal",
            Reason::ConnectionLost if self.details.is_encrypted => "ssl_closed",
            Reason::ConnectionLost => "tcp_closed",
            Reason::KeepAliveTimeout => "keepalive_timeout",
            Reason::TakenOver if self.is_discarded => "discarded",
            Reason::TakenOver => "takenover",
            Reason::SessionDeleted => "kicked",
            // The text begins with the name of the reason code.
            Reason::ServerDisconnect(text) => match text.split(':').next().unwrap_or_default() {
                code if code == ReasonCode::ADMINISTRATIVE_ACTION.words() => "kicked",
                code if code == ReasonCode::PACKET_TOO_LARGE.words() => "frame_too_large",
                code => return code.to_ascii_lowercase().replace(' ', "_"),
            },
            own @ (Reason::Connected | Reason::NodeLost | Reason::Restored) => own.name(),
        };
        name.to_owned()
    }
}
