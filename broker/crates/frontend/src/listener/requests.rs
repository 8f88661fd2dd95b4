//! Connections within the process, by which the admin API publishes: one for each HTTP request.
//!
//! A worker treats them as clients, except that it logs only their refusals, tells them their user in CONNACK, and never drops one of
//! their messages in silence.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use tokio::time::Instant;

use super::{Accepted, AcceptedStream, ListenerState};
use crate::transport::{Duplex, Stream};

/// The user property of CONNACK that names the user, whom the admin API cannot read from a token.
pub const USER_PROPERTY: &str = "user";

// In place of URLs, so no configured listener has them.
const OF_USERS: &str = "admin API";
const OF_ADMINISTRATORS: &str = "admin API, as administrator";

impl Accepted {
    /// A request of an MQTT user, whose credentials are in its CONNECT.
    pub fn request_of_user(stream: impl Duplex + 'static, address: Option<IpAddr>) -> Option<Accepted> {
        Accepted::request(stream, ListenerState { url: OF_USERS.to_owned(), ..ListenerState::default() }, address)
    }

    /// A request of an administrator. It has neither user nor address, so no rule and no ban applies.
    pub fn request_of_administrator(stream: impl Duplex + 'static) -> Option<Accepted> {
        let listener = ListenerState { url: OF_ADMINISTRATORS.to_owned(), anonymous: true, ..ListenerState::default() };
        Accepted::request(stream, listener, None)
    }

    fn request(stream: impl Duplex + 'static, listener: ListenerState, address: Option<IpAddr>) -> Option<Accepted> {
        Some(Accepted {
            permit: Arc::new(listener).enter()?,
            peer: address.map(|address| SocketAddr::new(address, 0)),
            since: Instant::now(),
            stream: AcceptedStream::Other(Stream::other(stream)),
        })
    }
}

impl ListenerState {
    /// Whether its connections are requests of the admin API.
    pub(crate) fn is_of_requests(&self) -> bool {
        self.url.starts_with(OF_USERS)
    }

    /// Whether they are those of administrators.
    pub(crate) fn is_of_administrators(&self) -> bool {
        self.url == OF_ADMINISTRATORS
    }
}
