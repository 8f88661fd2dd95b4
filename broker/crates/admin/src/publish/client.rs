//! An MQTT 5.0 client within the process, for one message. The worker assigns its client id, so it takes over nobody's session, and its
//! own ends with it.

use std::fmt;
use std::net::IpAddr;

use mqtt_auth::TOKEN_METHOD;
use mqtt_frontend::listener::Accepted;
use mqtt_frontend::listener::requests::USER_PROPERTY;
use mqtt_frontend::worker::WorkerHandle;
use mqtt_model::message::QoS;
use mqtt_model::protocol::{
    Connect, Disconnect, Packet, Properties, PropertiesBuilder, PropertyId, PropertyValue, ReasonCode, Version, decode,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};

use crate::authorization::Caller;

/// Bytes on their way in each direction.
const PIPE_BYTES: usize = 64 << 10;

/// A connection that a worker has accepted.
pub(super) struct Client {
    /// As the worker has authenticated it; `None` for an administrator.
    pub user: Option<String>,
    stream: DuplexStream,
    received: Vec<u8>,
}

/// An error in CONNACK, an acknowledgement or DISCONNECT.
pub(super) struct Refusal {
    pub reason: ReasonCode,
    words: String,
}

impl Client {
    pub(super) async fn connect(
        worker: Option<&WorkerHandle>,
        caller: &Caller,
        address: Option<IpAddr>,
    ) -> Result<Client, Refusal> {
        let (stream, far_end) = duplex(PIPE_BYTES);
        let accepted = match caller {
            Caller::Administrator => Accepted::request_of_administrator(far_end),
            _ => Accepted::request_of_user(far_end, address),
        };
        let (worker, accepted) = worker.zip(accepted).ok_or_else(Refusal::ended)?;
        worker.accepted.send(accepted).await.map_err(|_| Refusal::ended())?;
        let mut client = Client { user: None, stream, received: Vec::new() };
        client.send(&connect_packet(caller)).await;
        client.answer().await?;
        Ok(client)
    }

    /// Sends an encoded PUBLISH, and returns the reason code of its PUBACK or PUBREC.
    pub(super) async fn publish(&mut self, packet: &[u8], qos: QoS) -> Result<ReasonCode, Refusal> {
        self.send(packet).await;
        if qos == QoS::AtMostOnce {
            // A refusal would come before the answer.
            self.send(&encoded(Packet::PingReq)).await;
        }
        self.answer().await
    }

    /// Returns when the worker has ended the session, and with it an exchange of QoS 2.
    pub(super) async fn disconnect(mut self) {
        let disconnect = Disconnect { reason: ReasonCode::SUCCESS, properties: Properties::default() };
        self.send(&encoded(Packet::Disconnect(disconnect))).await;
        let _ = self.stream.read_to_end(&mut self.received).await;
    }

    async fn send(&mut self, packet: &[u8]) {
        // If the worker has closed the connection, its last packet says why.
        let _ = self.stream.write_all(packet).await;
    }

    /// The reason code of the next packet, unless it is an error.
    async fn answer(&mut self) -> Result<ReasonCode, Refusal> {
        loop {
            let decoded = decode(&self.received, Version::V5, usize::MAX).map_err(|_| Refusal::ended())?;
            if let Some((packet, length)) = decoded {
                let answer = match packet {
                    Packet::ConnAck(connack) => {
                        self.user = user_in(connack.properties);
                        accepted(connack.reason, connack.properties)
                    }
                    Packet::PubAck(receipt) | Packet::PubRec(receipt) => accepted(receipt.reason, receipt.properties),
                    Packet::PingResp => Ok(ReasonCode::SUCCESS),
                    Packet::Disconnect(disconnect) => Err(Refusal::of(disconnect.reason, disconnect.properties)),
                    _ => Err(Refusal::ended()),
                };
                self.received.drain(..length);
                return answer;
            }
            if !matches!(self.stream.read_buf(&mut self.received).await, Ok(1..)) {
                return Err(Refusal::ended());
            }
        }
    }
}

impl Refusal {
    fn of(reason: ReasonCode, properties: Properties<'_>) -> Refusal {
        Refusal { reason, words: properties.text(PropertyId::ReasonString).unwrap_or_default().to_owned() }
    }

    fn ended() -> Refusal {
        let words = "this node is ending, or has as many connections as limits.connections_max allows";
        Refusal { reason: ReasonCode::SERVER_UNAVAILABLE, words: words.to_owned() }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.words.is_empty() { write!(f, "{}", self.reason) } else { write!(f, "{} ({})", self.words, self.reason) }
    }
}

fn connect_packet(caller: &Caller) -> Vec<u8> {
    let (mut properties, mut user_name, mut password) = (PropertiesBuilder::new(), None, None);
    match caller {
        Caller::Administrator | Caller::Reader => {}
        Caller::Password { user, password: given } => (user_name, password) = (Some(&**user), Some(&**given)),
        Caller::Token(token) => {
            properties = properties
                .text(PropertyId::AuthenticationMethod, TOKEN_METHOD)
                .binary(PropertyId::AuthenticationData, token.as_bytes());
        }
    }
    encoded(Packet::Connect(Connect {
        version: Version::V5,
        bridge: false,
        clean_start: true,
        keep_alive_seconds: 0,
        properties: properties.properties(),
        client_id: "",
        will: None,
        user_name,
        password,
    }))
}

pub(super) fn encoded(packet: Packet<'_>) -> Vec<u8> {
    let mut bytes = Vec::new();
    packet.encode(Version::V5, &mut bytes);
    bytes
}

fn accepted(reason: ReasonCode, properties: Properties<'_>) -> Result<ReasonCode, Refusal> {
    if reason.is_error() { Err(Refusal::of(reason, properties)) } else { Ok(reason) }
}

fn user_in(properties: Properties<'_>) -> Option<String> {
    properties.iter().find_map(|(_, value)| match value {
        PropertyValue::Pair(USER_PROPERTY, user) => Some(user.to_owned()),
        _ => None,
    })
}
