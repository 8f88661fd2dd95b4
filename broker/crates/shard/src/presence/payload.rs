//! The message of an event. Only the leader makes it, and the log carries the result, so no rule of the state machine depends on this.

use std::sync::Arc;

use jiff::Timestamp;
use mqtt_model::identity::{ClientId, keyed_hash};
use mqtt_model::message::{Message, MessageFields, QoS};
use mqtt_model::presence::topic;
use mqtt_model::protocol::{PropertiesBuilder, PropertyId};
use serde::{Deserialize, Serialize};

use super::{Event, Reason};

/// Whether a client is connected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// It is connected, or within its delay.
    Online,
    /// It is not.
    Offline,
}

/// The JSON on `$SYS/presence/CLIENT_ID`, which the manual describes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "see docs/src/presence.md")]
pub struct Payload {
    /// The first key, so that [`State::of`] need not parse.
    pub state: State,
    pub client_id: ClientId,
    pub time: String,
    pub user: Option<Arc<str>>,
    pub address: Option<Arc<str>>,
    pub reason: String,
    pub detail: Option<Arc<str>>,
    pub connected_at: String,
    pub sequence: u64,
}

impl State {
    pub(super) fn of(payload: &[u8]) -> State {
        if payload.starts_with(br#"{"state":"online""#) { State::Online } else { State::Offline }
    }
}

impl Payload {
    /// Its `time` in milliseconds since the Unix epoch.
    pub fn time_ms(&self) -> Option<u64> {
        self.time.parse::<Timestamp>().ok()?.as_millisecond().try_into().ok()
    }
}

impl Reason {
    pub(super) fn name(&self) -> &'static str {
        match self {
            Reason::Connected => "connected",
            Reason::ClientDisconnect => "client_disconnect",
            Reason::ConnectionLost => "connection_lost",
            Reason::KeepAliveTimeout => "keep_alive_timeout",
            Reason::TakenOver => "taken_over",
            Reason::ServerDisconnect(_) => "server_disconnect",
            Reason::SessionDeleted => "session_deleted",
            Reason::NodeLost => "node_lost",
            Reason::Restored => "restored",
        }
    }
}

impl Event {
    pub(super) fn message(&self, sequence: u64) -> Message {
        let time = |at_ms: u64| {
            let at = i64::try_from(at_ms).ok().and_then(|at_ms| Timestamp::from_millisecond(at_ms).ok());
            format!("{:.3}", at.unwrap_or(Timestamp::MAX))
        };
        let payload = Payload {
            state: if self.reason == Reason::Connected { State::Online } else { State::Offline },
            client_id: self.client_id.clone(),
            time: time(self.at_ms),
            user: self.peer.user.clone(),
            address: self.peer.address.clone(),
            reason: self.reason.name().to_owned(),
            detail: if let Reason::ServerDisconnect(detail) = &self.reason { Some(detail.clone()) } else { None },
            connected_at: time(self.connected_at_ms),
            sequence,
        };
        Message::new(MessageFields { retain: true, ..self.json_fields(topic(&self.client_id), &payload, sequence) })
    }

    pub(super) fn json_fields(&self, topic: String, payload: &impl Serialize, sequence: u64) -> MessageFields {
        let properties = PropertiesBuilder::new().text(PropertyId::ContentType, "application/json");
        MessageFields {
            topic: topic.into(),
            // Plain data can always be JSON.
            payload: serde_json::to_vec(payload).unwrap_or_default().into(),
            qos: QoS::AtLeastOnce,
            properties: properties.properties().raw().to_vec().into(),
            serial: (keyed_hash(self.client_id.as_bytes()) ^ sequence).max(1),
            ..MessageFields::default()
        }
    }
}
