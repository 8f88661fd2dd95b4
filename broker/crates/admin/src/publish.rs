//! `POST /api/v1/publish`: publishes one message as an MQTT client would, and answers when that client has its acknowledgement (K1).
//! `POST /api/v1/cancel` publishes the cancellation of a command in the same way.
//!
//! [`client`] is that client, so a worker authenticates the caller, applies its rules, and stores the message. This file bounds the
//! requests, and puts the worker's answers into HTTP.

mod body;
mod client;
mod rates;

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use axum::extract::{Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::post;
use axum::{Extension, Json, Router};
use futures_util::StreamExt as _;
use mqtt_admin_api::publish::Acknowledged;
use mqtt_model::protocol::ReasonCode;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use self::body::{Parser, Publication};
use self::client::{Client, Refusal};
use self::rates::Rates;
use super::authorization::{BASIC_CHALLENGE, Caller};
use super::server::{KeepAlive, RequestAddress};
use super::{Shared, SharedState, refuse};
use crate::audit_notes::{Audited, Unproven};
use crate::limits::{ADMIN_BODY_BYTES_MAX, ADMIN_EXCHANGE, CLIENT_LOG_TEXT_BYTES_MAX, LARGEST_PACKET_BYTES};

/// The paths below `/api/v1`.
pub(super) const PATHS: [&str; 2] = ["/publish", "/cancel"];

/// Bytes of a body, whatever the limit of packets is; a larger one is refused (413).
const BODY_BYTES_MAX: usize = 24 << 20;
/// JSON needs so many bytes for a control character.
const ESCAPE_BYTES: usize = 6;
/// Bytes of the bodies of all requests in flight. At the limit, a request waits for [`ROOM_WAIT`], and is then refused (429).
const IN_FLIGHT_BYTES_MAX: usize = 64 << 20;
/// Each request counts for at least so many of them.
const IN_FLIGHT_BYTES_MIN: usize = 1 << 20;
const ROOM_WAIT: Duration = Duration::from_secs(2);
/// How long a request may take until its acknowledgement.
const ACKNOWLEDGEMENT_WAIT: Duration = Duration::from_secs(8);
/// How long it then waits for the end of its connection.
const END_WAIT: Duration = Duration::from_millis(500);

const _: () = {
    assert!(LARGEST_PACKET_BYTES / 3 * 4 + (2 << 20) < BODY_BYTES_MAX, "any message can be published");
    assert!(BODY_BYTES_MAX <= IN_FLIGHT_BYTES_MAX, "any body has room");
    let waits_ms = ACKNOWLEDGEMENT_WAIT.as_millis() + END_WAIT.as_millis();
    assert!(waits_ms < ADMIN_EXCHANGE.as_millis(), "the answer must arrive within the exchange");
};

/// What the requests share.
struct Publishes {
    /// A permit for each byte.
    room: Semaphore,
    rates: Rates,
    /// Chooses the worker.
    count: AtomicUsize,
}

/// What is known of a request so far.
#[derive(Default)]
struct Attempt {
    user: Option<String>,
    topic: Option<String>,
    client: Option<Client>,
}

/// An error response: its status, and the cause with the remedy.
#[derive(Debug)]
struct Failure(StatusCode, String);

pub(super) fn routes() -> Router<Arc<Shared>> {
    Router::new()
        .route("/publish", post(publish).layer(Extension::<Parser>(Publication::of_message)))
        .route("/cancel", post(publish).layer(Extension::<Parser>(Publication::of_cancellation)))
        .layer(Extension(Arc::new(Publishes::new())))
}

async fn publish(
    State(shared): SharedState,
    Extension(publishes): Extension<Arc<Publishes>>,
    Extension(caller): Extension<Caller>,
    Extension(parse): Extension<Parser>,
    request: Request,
) -> Response {
    let address = request.extensions().get::<RequestAddress>().map(|from| from.0);
    let mut attempt = Attempt::default();
    let result = attempt.run(&shared, &publishes, &caller, address, request.into_body(), parse);
    let result = timeout(ACKNOWLEDGEMENT_WAIT, result).await.unwrap_or_else(|_| Err(attempt.too_late()));
    let is_proven = attempt.client.is_some() || matches!(caller, Caller::Administrator);
    if let Some(client) = attempt.client.take() {
        // Until its end, the connection counts for the limit of its user, whose next request may come at once.
        let _ = timeout(END_WAIT, client.disconnect()).await;
    }
    let mut response = match result {
        // A back end publishes often, and a handshake of TLS costs more than its message.
        Ok(reason) => (Extension(KeepAlive), Json(Acknowledged { reason_code: reason.0 })).into_response(),
        Err(failure) => failure.respond(&caller),
    };
    response.extensions_mut().insert(attempt.audited());
    if !is_proven {
        response.extensions_mut().insert(Unproven);
    }
    response
}

impl Attempt {
    async fn run(
        &mut self,
        shared: &Shared,
        publishes: &Publishes,
        caller: &Caller,
        address: Option<IpAddr>,
        body: Body,
        parse: Parser,
    ) -> Result<ReasonCode, Failure> {
        if let Caller::Password { user, .. } = caller {
            self.user = Some(shared.node.auth.clone().policy().shown_username(user).to_owned());
        }
        let workers = &shared.node.workers;
        let worker = workers.get(publishes.count.fetch_add(1, Ordering::Relaxed) % workers.len().max(1));
        let connected = Client::connect(worker, caller, address).await;
        let client = self.client.insert(connected.map_err(Failure::of_connect)?);
        self.user = client.user();

        let packet_bytes_max = shared.node.auth.limits().packet_bytes_max as usize;
        let (body, _room) = publishes.read(body, packet_bytes_max).await?;
        let publication = parse(&body).map_err(|what| Failure(StatusCode::BAD_REQUEST, what))?;
        drop(body);
        self.topic = Some(publication.topic.clone());
        let (message, packet_bytes) = publication.into_message(packet_bytes_max)?;
        if let Some(user) = &self.user {
            let rate = shared.node.auth.clone().policy().limits_of(user).unwrap_or_default().rate;
            if !publishes.rates.admit(user, rate, packet_bytes as u64, shared.node.clock.steady_ms()) {
                let what = "the user sends more than its limit in the access control list allows; try again later";
                return Err(Failure(StatusCode::TOO_MANY_REQUESTS, what.to_owned()));
            }
        }
        client.publish(message).await.map_err(Failure::of_publish)
    }

    fn too_late(&self) -> Failure {
        let what = match (&self.client, &self.topic) {
            (None, _) => "the login has not ended, and nothing is published; try again",
            (_, None) => "the body has not arrived, and nothing is published; try again",
            _ => {
                "there is no acknowledgement, as with a subscriber that does not read; the message may yet be delivered"
            }
        };
        Failure(StatusCode::SERVICE_UNAVAILABLE, format!("after {} s {what}", ACKNOWLEDGEMENT_WAIT.as_secs()))
    }

    fn audited(&self) -> Audited {
        let part = |words: &str, text: &Option<String>| match text {
            Some(text) => format!(" {words} {}", &text[..text.floor_char_boundary(CLIENT_LOG_TEXT_BYTES_MAX)]),
            None => String::new(),
        };
        Audited(format!("publish{}{}", part("as user", &self.user), part("to", &self.topic)))
    }
}

impl Publishes {
    fn new() -> Publishes {
        Publishes { room: Semaphore::new(IN_FLIGHT_BYTES_MAX), rates: Rates::default(), count: AtomicUsize::new(0) }
    }

    /// Reads a body when there is room for it.
    async fn read(&self, body: Body, packet_bytes_max: usize) -> Result<(Vec<u8>, SemaphorePermit<'_>), Failure> {
        let bytes_max = (ESCAPE_BYTES * packet_bytes_max + ADMIN_BODY_BYTES_MAX as usize).min(BODY_BYTES_MAX);
        let too_large = || {
            let what = format!(
                "the body is too large: the limit is {bytes_max} bytes; publish less, or raise limits.packet_bytes_max"
            );
            Failure(StatusCode::PAYLOAD_TOO_LARGE, what)
        };
        let announced = body.size_hint().lower();
        if announced > bytes_max as u64 {
            return Err(too_large());
        }
        let mut room = self.room_for((announced as usize).max(IN_FLIGHT_BYTES_MIN)).await?;
        let (mut chunks, mut bytes) = (body.into_data_stream(), Vec::with_capacity(announced as usize));
        while let Some(chunk) = chunks.next().await {
            // Otherwise it fails only if the caller has gone.
            let chunk = chunk.ok().filter(|chunk| bytes.len() + chunk.len() <= bytes_max).ok_or_else(too_large)?;
            // A chunked body has no length, and most are small. It takes all the rest at once, so that it waits only once.
            if bytes.len() + chunk.len() > room.num_permits() {
                room.merge(self.room_for(bytes_max - room.num_permits()).await?);
            }
            bytes.extend_from_slice(&chunk);
        }
        Ok((bytes, room))
    }

    async fn room_for(&self, bytes: usize) -> Result<SemaphorePermit<'_>, Failure> {
        timeout(ROOM_WAIT, self.room.acquire_many(bytes as u32)).await.ok().and_then(Result::ok).ok_or_else(|| {
            let what = "too many publishes are in flight on this node; send fewer at a time, or use an MQTT client";
            Failure(StatusCode::TOO_MANY_REQUESTS, what.to_owned())
        })
    }
}

impl Failure {
    fn of_connect(refusal: Refusal) -> Failure {
        let status = match refusal.reason {
            ReasonCode::BAD_USER_NAME_OR_PASSWORD
            | ReasonCode::BAD_AUTHENTICATION_METHOD
            | ReasonCode::NOT_AUTHORIZED => {
                let what = "the user name, the password or the token is wrong; GET /api/v1/refusals tells an administrator why";
                return Failure(StatusCode::UNAUTHORIZED, what.to_owned());
            }
            ReasonCode::BANNED | ReasonCode::CLIENT_IDENTIFIER_NOT_VALID => StatusCode::FORBIDDEN,
            ReasonCode::PACKET_TOO_LARGE => StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE,
            ReasonCode::QUOTA_EXCEEDED => StatusCode::TOO_MANY_REQUESTS,
            _ => {
                let what = format!("nothing is published: {refusal}; try again, or ask another node");
                return Failure(StatusCode::SERVICE_UNAVAILABLE, what);
            }
        };
        Failure(status, format!("nothing is published: {refusal}"))
    }

    fn of_publish(refusal: Refusal) -> Failure {
        let (status, remedy) = match refusal.reason {
            ReasonCode::NOT_AUTHORIZED => {
                (StatusCode::FORBIDDEN, "; choose a topic that the user's rules allow, outside of $SYS")
            }
            ReasonCode::BANNED | ReasonCode::MAXIMUM_CONNECT_TIME => (StatusCode::FORBIDDEN, ""),
            ReasonCode::TOPIC_NAME_INVALID | ReasonCode::IMPLEMENTATION_SPECIFIC_ERROR => (StatusCode::BAD_REQUEST, ""),
            ReasonCode::PACKET_TOO_LARGE => (StatusCode::PAYLOAD_TOO_LARGE, "; publish less"),
            ReasonCode::QUOTA_EXCEEDED => (StatusCode::TOO_MANY_REQUESTS, "; try again when there is room"),
            _ => {
                let what =
                    format!("the message is not acknowledged, and may yet be delivered: {refusal}; publish it again");
                return Failure(StatusCode::SERVICE_UNAVAILABLE, what);
            }
        };
        Failure(status, format!("the message is refused: {refusal}{remedy}"))
    }

    fn respond(self, caller: &Caller) -> Response {
        let mut response = refuse(self.0, &self.1);
        let (name, value) = match (self.0, caller) {
            (StatusCode::UNAUTHORIZED, Caller::Password { .. }) => (header::WWW_AUTHENTICATE, BASIC_CHALLENGE),
            (StatusCode::UNAUTHORIZED, _) => (header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer")),
            (StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE, _) => {
                (header::RETRY_AFTER, HeaderValue::from_static("1"))
            }
            _ => return response,
        };
        response.headers_mut().insert(name, value);
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_chunked_body_takes_the_room_of_the_largest_one_only_if_it_is_large() {
        let publishes = Publishes::new();
        for (payload_bytes, expected) in
            [(10, Some(IN_FLIGHT_BYTES_MIN)), (2 << 20, Some(BODY_BYTES_MAX)), (BODY_BYTES_MAX, None)]
        {
            let parts = [r#"{"topic": "a", "payload": ""#.to_owned(), "x".repeat(payload_bytes), r#""}"#.to_owned()];
            let body = Body::from_stream(futures_util::stream::iter(parts.map(Ok::<_, std::io::Error>)));
            assert_eq!(publishes.read(body, 4 << 20).await.ok().map(|(_, room)| room.num_permits()), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn requests_in_flight_and_their_bodies_are_bounded() {
        let publishes = Publishes::new();
        let read = async |body: String| publishes.read(body.into(), 100).await.map_err(|failure| failure.0);
        let small = || r#"{"topic": "a"}"#.to_owned();
        let mut in_flight = Vec::new();
        for _ in 0..IN_FLIGHT_BYTES_MAX / IN_FLIGHT_BYTES_MIN {
            in_flight.push(read(small()).await.unwrap());
        }
        assert_eq!(read(small()).await.err(), Some(StatusCode::TOO_MANY_REQUESTS));
        in_flight.pop();
        assert!(read(small()).await.is_ok());
        assert_eq!(read(small() + &" ".repeat(70_000)).await.err(), Some(StatusCode::PAYLOAD_TOO_LARGE));
    }
}
