//! The packets of one connection take effect in the order in which they were sent (K5, K6).
//!
//! A SUBSCRIBE or UNSUBSCRIBE is in force when it is answered, and most libraries do not wait for that. So a PUBLISH behind it waits,
//! and with it the rest of the client's input. Other packets do not: a run of SUBSCRIBEs is processed together. A PUBLISH with
//! RETAIN may then wait for the retained messages as well: `subscribe::held_packets`.
//!
//! A PUBLISH also waits for an earlier one that takes another way to the same subscribers: here until shards have stored that, and then
//! for a [fence](super::fences). QoS 2 of a persistent session reaches all subscribers through its shard. Persistent subscribers get
//! QoS 1 and 2 from their shards, and QoS 0 directly; there only a message of the same topic waits, or a client that mixes QoS levels
//! would wait for the disk at every change.
//!
//! The first PUBLISH of a client with a will waits for earlier wills on that topic, so that "offline" does not follow "online" (K7).
//!
//! The wait depends on nothing that the client sends, and ends with an answer or with the connection (K3).

use mqtt_model::message::QoS;
use mqtt_model::protocol::{Packet, PacketType, decode};

use crate::connection::{Connection, ConnectionKey, Pause, State};
use crate::session::Session;
use crate::worker::Connections;

/// The reason for a pause, if the packet at the beginning of `input` would overtake an earlier one.
#[inline]
pub(crate) fn must_wait(session: &Session, input: &[u8]) -> Option<Pause> {
    let awaits_answer = !session.awaited.is_empty() || session.params.awaits_wills;
    if !awaits_answer && !session.receipts.is_storing() {
        return None;
    }
    let first = input.first().filter(|first| *first >> 4 == PacketType::Publish as u8)?;
    if awaits_answer {
        return Some(Pause::Answers);
    }
    let overtakes = match QoS::from_bits(first >> 1 & 3)? {
        QoS::ExactlyOnce => session.params.persistent && session.receipts.is_storing_directly(),
        QoS::AtLeastOnce => session.receipts.is_relaying(),
        QoS::AtMostOnce => session.receipts.is_relaying() || is_storing_its_topic(session, input),
    };
    overtakes.then_some(Pause::Receipts)
}

/// Whether `input` begins with a whole PUBLISH, and shards are storing an earlier one with its topic.
fn is_storing_its_topic(session: &Session, input: &[u8]) -> bool {
    let Ok(Some((Packet::Publish(publish), _))) = decode(input, session.params.version, usize::MAX) else {
        return false;
    };
    session.receipts.is_storing_topic(session.aliased_topic(&publish).as_deref().unwrap_or(publish.topic))
}

/// Whether packets, or the end, have waited for earlier ones and are still to be processed. They must be, even if the client has closed its
/// socket without reading the answers.
pub(crate) fn has_waiting_packets(connection: &Connection) -> bool {
    let mut pauses = connection.pauses;
    if connection.session().is_some_and(|session| session.receipts.is_storing() || session.awaits_fence()) {
        pauses.lift(Pause::Receipts);
    }
    pauses.lift(Pause::Answers);
    pauses.lift(Pause::Retained);
    pauses.lift(Pause::Admission);
    pauses.lift(Pause::Source);
    pauses.none() && (connection.input.has_unprocessed() || connection.pauses.has(Pause::Retained))
}

impl Connections {
    /// Begins or ends the wait of a connection's first PUBLISH for earlier wills.
    pub(crate) fn set_awaits_wills(&mut self, key: ConnectionKey, awaits_wills: bool) {
        match self.get(key).map(|connection| &mut connection.state) {
            Some(State::Opening(opening)) => opening.params.awaits_wills = awaits_wills,
            Some(State::Open(session)) => {
                session.params.awaits_wills = awaits_wills;
                // Otherwise the next answer resumes the client.
                if session.awaited.is_empty() {
                    self.resume(key, Pause::Answers);
                }
            }
            _ => {}
        }
    }
}
