//! An asynchronous client of MQTT 3.1.1 and 5.0.
//!
//! A [`Connection`] is one connection, over any stream. A [`Client`] connects again whenever its connection ends, and continues its
//! session. Both are used in the same way: `publish` and `acknowledge` only change the session's state, and `next` reads, writes, and
//! returns the next [`Event`].
//!
//! There is no task in the background, so **nothing is sent unless `next` is awaited**, not even a PINGREQ. `next` is cancel-safe: a
//! program that waits for something else does so in a `select!` with it. A program that stops calling it holds the broker back.
//!
//! Deliberately absent: storage (the caller keeps a message until it has the result), topic aliases, subscription identifiers,
//! AUTH packets, WebSocket, and the reading of certificates.

mod error;
mod event;
mod options;

mod address;
mod client;
mod connection;
mod session;

mod limits;

#[cfg(test)]
mod tests;

pub use address::{Address, InvalidAddress, Transport};
pub use client::{Backoff, Client, Connector};
pub use connection::{Accepted, Connection};
pub use error::{Error, PublishError, Reason, RefusedFilter};
pub use event::{Event, Message, Receipt, Unreadable};
pub use mqtt_model::message::{QoS, SubscriptionOptions};
pub use mqtt_model::protocol::{ReasonCode, Version};
pub use options::{Credentials, Options, Subscription};
