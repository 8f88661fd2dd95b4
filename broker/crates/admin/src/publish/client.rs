//! An MQTT 5.0 client within the process, for one message. The worker assigns its client id, so it takes over nobody's session, and its
//! own ends with it.

use std::fmt;
use std::net::IpAddr;

use mqtt_auth::TOKEN_METHOD;
use mqtt_client::{Connection, Credentials, Error, Event, Message, Options, PublishError, QoS, Reason, ReasonCode};
use mqtt_frontend::listener::Accepted;
use mqtt_frontend::listener::requests::USER_PROPERTY;
use mqtt_frontend::worker::WorkerHandle;
use tokio::io::duplex;

use crate::authorization::Caller;

/// Bytes on their way in each direction.
const PIPE_BYTES: usize = 64 << 10;

/// A connection that a worker has accepted.
pub(super) struct Client(Connection);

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
        // The request gives up before the client would, or would send a PINGREQ of its own.
        let options = Options { keep_alive_seconds: 0, ..Options::default() };
        Ok(Client(Connection::open(stream, &options, &credentials(caller)).await?))
    }

    /// The user as whom the worker has authenticated it; `None` for an administrator.
    pub(super) fn user(&self) -> Option<String> {
        self.0.accepted().properties().user_values(USER_PROPERTY).next().map(str::to_owned)
    }

    /// Returns the reason code of the PUBACK or PUBREC.
    pub(super) async fn publish(&mut self, message: Message) -> Result<ReasonCode, Refusal> {
        let qos = message.qos;
        self.0.publish(message, ())?;
        loop {
            match self.0.next().await? {
                // A refusal would come before the answer.
                Event::Published((), Ok(_)) if qos == QoS::AtMostOnce => self.0.ping(),
                Event::Pong if qos == QoS::AtMostOnce => return Ok(ReasonCode::SUCCESS),
                Event::Published((), Ok(reason)) => return Ok(reason),
                Event::Published((), Err(PublishError::Refused(reason))) => return Err(reason.into()),
                _ => return Err(Refusal::ended()),
            }
        }
    }

    /// Returns when the worker has ended the session, and with it an exchange of QoS 2.
    pub(super) async fn disconnect(self) {
        let _ = self.0.disconnect().await;
    }
}

impl Refusal {
    fn ended() -> Refusal {
        let words = "this node is ending, or has as many connections as limits.connections_max allows";
        Refusal { reason: ReasonCode::SERVER_UNAVAILABLE, words: words.to_owned() }
    }
}

impl From<Reason> for Refusal {
    fn from(reason: Reason) -> Refusal {
        Refusal { reason: reason.code, words: reason.text }
    }
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Refusal {
        match error {
            Error::Refused(reason) | Error::Disconnected(reason) => reason.into(),
            _ => Refusal::ended(),
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.words.is_empty() { write!(f, "{}", self.reason) } else { write!(f, "{} ({})", self.words, self.reason) }
    }
}

fn credentials(caller: &Caller) -> Credentials {
    match caller {
        Caller::Administrator | Caller::Reader | Caller::Provisioner(_) => Credentials::default(),
        Caller::Password { user, password } => {
            Credentials { user_name: Some(user.clone()), password: Some(password.to_vec()), authentication: None }
        }
        Caller::Token(token) => {
            let authentication = Some((TOKEN_METHOD.to_owned(), token.as_bytes().to_vec()));
            Credentials { authentication, ..Credentials::default() }
        }
    }
}
