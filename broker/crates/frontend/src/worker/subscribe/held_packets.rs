//! Packets that wait for the retained messages of the SUBSCRIBE packets before them.
//!
//! A PUBLISH with RETAIN waits until the message that it replaces is read (K6). A device subscribes to its command and clears it at
//! once, and an edge subscribes and then publishes all that it has retained.
//!
//! The DISCONNECT of a persistent session waits until they are in its queue, ahead of what is published during its absence (K8).
//!
//! The client's acknowledgements are behind such a packet, so the reads go on without them while its backlog has room. Then the wait
//! ends, also at a takeover, and in any case after [`RETAINED_BEFORE_PUBLISH_MS`] or [`RETAINED_BEFORE_DISCONNECT_MS`].

use mqtt_model::protocol::{Packet, PacketType, decode};

use crate::connection::{ConnectionKey, Pause};
use crate::limits::{RETAINED_BEFORE_DISCONNECT_MS, RETAINED_BEFORE_PUBLISH_MS};
use crate::worker::flow::congestion::backlog_bounds;
use crate::worker::{Core, ticks};

/// The RETAIN flag of a fixed header.
const RETAIN: u8 = 1;

impl Core {
    /// Whether `input` begins with a packet that has to wait. If so, its client is paused.
    #[inline(never)]
    pub(crate) fn waits_for_retained(&mut self, key: ConnectionKey, input: &[u8]) -> bool {
        let is_retained = |first: &u8| first >> 4 == PacketType::Publish as u8 && first & RETAIN != 0;
        if !input.first().is_some_and(|first| is_retained(first) || first >> 4 == PacketType::Disconnect as u8) {
            return false;
        }
        let now = self.now();
        let Some(connection) = self.connections.get(key) else { return false };
        let Some(session) = connection.session_mut() else { return false };
        let until = match decode(input, session.params.version, usize::MAX) {
            Ok(Some((Packet::Publish(publish), _))) => {
                let aliased = session.aliased_topic(&publish);
                let topic = aliased.as_deref().unwrap_or(publish.topic);
                let reads = session.retained_reads.as_mut();
                reads.and_then(|reads| reads.hold_publish(topic, now, ticks(RETAINED_BEFORE_PUBLISH_MS)))
            }
            Ok(Some((Packet::Disconnect(_), _))) if session.params.session_expiry_seconds > 0 => {
                let reads = session.retained_reads.as_mut();
                reads.and_then(|reads| reads.hold_disconnect(now, ticks(RETAINED_BEFORE_DISCONNECT_MS)))
            }
            _ => None,
        };
        let Some(until) = until else { return false };
        connection.pauses.set(Pause::Retained);
        self.connections.check_by(key, now, until);
        self.read_retained(key);
        true
    }

    /// Resumes the client if its packet need not wait any longer. Returns the tick at which to check again, while it does.
    pub(crate) fn check_held_packet(&mut self, key: ConnectionKey) -> Option<u32> {
        let (now, bounds) = (self.now(), backlog_bounds(&self.connections.limits));
        let connection = self.connections.get(key).filter(|connection| connection.pauses.has(Pause::Retained))?;
        let session = connection.session_mut()?;
        let needs_acknowledgements = session.backlog().is_congested(bounds) && !session.may_send_waiting();
        let until = session.retained_reads.as_mut().and_then(|reads| {
            if needs_acknowledgements || self.takeovers.contains_key(&key) {
                reads.release_packets();
            }
            reads.holds_until(now)
        });
        if until.is_none() {
            self.connections.resume(key, Pause::Retained);
        }
        until
    }
}
