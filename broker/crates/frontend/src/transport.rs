//! The byte stream of a client: plain TCP, TLS, or either of them inside WebSocket frames.
//!
//! Deliberately absent: MQTT, and the handshakes (`listener`).

mod activity;
pub mod client_address;
mod path;
mod send_buffer;
pub mod stream;
pub mod websocket;

pub use activity::Quiet;
pub(crate) use activity::{is_closed_by_peer, unanswered};
pub use client_address::ClientAddress;
pub(crate) use path::{Path, poll_little_unsent};
pub use send_buffer::SendBuffer;
pub use stream::{Duplex, Encrypted, Stream, poll_after_others};
pub use websocket::WebSocket;
