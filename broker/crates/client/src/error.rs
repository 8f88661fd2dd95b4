//! Why a connection, a message or a subscription has failed.

use std::io;
use std::time::Duration;

use mqtt_model::protocol::{Properties, PropertyId, ProtocolError, ReasonCode};

/// Why a connection has ended or was not made, or why a call is refused.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The stream has failed, or there is none.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The broker has refused the connection, or the client a packet that the broker would refuse.
    #[error("refused: {0}")]
    Refused(Reason),
    /// The broker has refused a subscription of a [`Client`](crate::Client).
    #[error(transparent)]
    Subscription(#[from] RefusedFilter),
    /// The broker has sent DISCONNECT.
    #[error("the broker has ended the connection: {0}")]
    Disconnected(Reason),
    /// The stream has ended.
    #[error("the broker has closed the connection")]
    Closed,
    /// A packet of this name has not come in time.
    #[error("the broker has sent no {0} within {seconds} s", seconds = .1.as_secs())]
    Late(&'static str, Duration),
    /// A message has had no PUBACK or PUBREC for as long as the caller waits.
    #[error(
        "the broker has sent no acknowledgement within {} s, as when its store is full; see `mqtt-broker ctl status`",
        .0.as_secs()
    )]
    Unacknowledged(Duration),
    /// Not even a PINGRESP has come.
    #[error("the broker has been silent for {} s", .0.as_secs())]
    Silent(Duration),
    /// The answer to CONNECT is no CONNACK.
    #[error("the answer is not that of an MQTT broker; check the port, and whether it needs mqtts://")]
    NotMqtt,
    /// The broker has broken a rule of MQTT.
    #[error("the broker has sent an invalid packet: {0}")]
    Protocol(ProtocolError),
    /// The window is full, or too many requests have no answer. The connection goes on.
    #[error("too many packets wait for the broker's answer; send more when it has answered")]
    Full,
}

/// Why a message is not acknowledged. It is not sent again.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PublishError {
    /// The broker has refused it, or it was not sent because the broker would have ended the connection.
    #[error("refused: {0}")]
    Refused(Reason),
    /// It was sent at QoS 2 in a session that the broker no longer has. Publishing it again may deliver it twice.
    #[error("the broker has lost the session, and may or may not have delivered the message")]
    SessionLost,
}

/// A filter that a SUBACK refuses.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("subscribing to {filter}: refused: {reason}")]
pub struct RefusedFilter {
    /// The topic filter.
    pub filter: String,
    /// Why it is refused.
    pub reason: Reason,
}

/// A reason code with its Reason String.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{code}{}{text}", if .text.is_empty() { "" } else { " " })]
pub struct Reason {
    /// Before 5.0, the reason code that is closest to the return code.
    pub code: ReasonCode,
    /// May be empty. The broker chooses it, so it is to be escaped for a terminal.
    pub text: String,
}

impl Error {
    /// Whether another attempt will fail in the same way until somebody changes the credentials, the rights or the settings.
    pub fn is_permanent(&self) -> bool {
        match self {
            Error::Refused(reason) | Error::Subscription(RefusedFilter { reason, .. }) => reason.is_permanent(),
            Error::NotMqtt => true,
            Error::Io(error) => {
                let tls = error.get_ref().and_then(|inner| inner.downcast_ref());
                matches!(tls, Some(rustls::Error::InvalidCertificate(_)))
            }
            // A broker also disconnects a client whose token has expired, and accepts it with the next one.
            Error::Disconnected(_) => false,
            Error::Closed
            | Error::Late(..)
            | Error::Unacknowledged(_)
            | Error::Silent(_)
            | Error::Protocol(_)
            | Error::Full => false,
        }
    }

    pub(crate) fn violation(reason: ReasonCode, rule: &'static str, what: &'static str) -> Error {
        Error::Protocol(ProtocolError { reason, rule, what })
    }
}

impl Reason {
    /// Whether the refusal is about the request, and not about the broker's present state.
    pub fn is_permanent(&self) -> bool {
        !matches!(
            self.code,
            ReasonCode::UNSPECIFIED_ERROR
                | ReasonCode::IMPLEMENTATION_SPECIFIC_ERROR
                | ReasonCode::SERVER_UNAVAILABLE
                | ReasonCode::SERVER_BUSY
                | ReasonCode::PACKET_IDENTIFIER_IN_USE
                | ReasonCode::QUOTA_EXCEEDED
                | ReasonCode::USE_ANOTHER_SERVER
                | ReasonCode::SERVER_MOVED
                | ReasonCode::CONNECTION_RATE_EXCEEDED
        )
    }

    pub(crate) fn new(code: ReasonCode, text: impl Into<String>) -> Reason {
        Reason { code, text: text.into() }
    }

    pub(crate) fn of(code: ReasonCode, properties: Properties<'_>) -> Reason {
        Reason::new(code, properties.text(PropertyId::ReasonString).unwrap_or_default())
    }
}
