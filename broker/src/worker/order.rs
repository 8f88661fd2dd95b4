//! The packets of one connection take effect in the order in which they were sent (K5, K6).
//!
//! A SUBSCRIBE or UNSUBSCRIBE is in force when it is answered, and most libraries do not wait for that. So a PUBLISH behind it waits,
//! and with it the rest of the client's input. Other packets do not: a run of SUBSCRIBEs is processed together. The wait depends on
//! nothing that the client sends, and ends with an answer or with the connection (K3).

use crate::connection::{Connection, Pauses};
use crate::protocol::PacketType;
use crate::session::Session;

/// The reason for a pause, if the packet at the beginning of `input` would overtake an earlier one.
#[inline]
pub(super) fn must_wait(session: &Session, input: &[u8]) -> Option<u8> {
    if session.awaited.is_empty() {
        return None;
    }
    (input.first()? >> 4 == PacketType::Publish as u8).then_some(Pauses::AWAITED)
}

/// Whether packets have waited for earlier ones and are still to be processed. They must be, even if the client has closed its
/// socket without reading the answers.
pub(super) fn has_waiting_packets(connection: &Connection) -> bool {
    let mut pauses = connection.pauses;
    pauses.lift(Pauses::AWAITED);
    pauses.none() && connection.input.has_unprocessed()
}
