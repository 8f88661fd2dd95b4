//! A PUBLISH with RETAIN waits until the SUBSCRIBE packets before it have read the message that it replaces (K6). A device subscribes
//! to its command and clears it at once, and an edge subscribes and then publishes all that it has retained.
//!
//! The client's acknowledgements are behind that PUBLISH, so the reads go on without them while its backlog has room. Then the wait
//! ends, and in any case after [`RETAINED_BEFORE_PUBLISH_MS`].

use mqtt_model::protocol::{Packet, PacketType, decode};

use crate::connection::{ConnectionKey, Pause};
use crate::limits::RETAINED_BEFORE_PUBLISH_MS;
use crate::worker::flow::congestion::backlog_bounds;
use crate::worker::{Core, ticks};

/// The RETAIN flag of a fixed header.
const RETAIN: u8 = 1;

impl Core {
    /// Whether `input` begins with a PUBLISH that has to wait. If so, its client is paused.
    #[inline(never)]
    pub(crate) fn waits_for_retained(&mut self, key: ConnectionKey, input: &[u8]) -> bool {
        if input.first().is_none_or(|first| first >> 4 != PacketType::Publish as u8 || first & RETAIN == 0) {
            return false;
        }
        let now = self.now();
        let Some(connection) = self.connections.get(key) else { return false };
        let Some(session) = connection.session_mut() else { return false };
        let Ok(Some((Packet::Publish(publish), _))) = decode(input, session.params.version, usize::MAX) else {
            return false;
        };
        let aliased = session.aliased_topic(&publish);
        let topic = aliased.as_deref().unwrap_or(publish.topic);
        let reads = session.retained_reads.as_mut();
        let Some(until) = reads.and_then(|reads| reads.hold_publish(topic, now, ticks(RETAINED_BEFORE_PUBLISH_MS)))
        else {
            return false;
        };
        connection.pauses.set(Pause::Retained);
        self.connections.check_by(key, now, until);
        self.read_retained(key);
        true
    }

    /// Resumes the client if its PUBLISH need not wait any longer. Returns the tick at which to check again, while it does.
    pub(crate) fn check_held_publish(&mut self, key: ConnectionKey) -> Option<u32> {
        let (now, bounds) = (self.now(), backlog_bounds(&self.connections.limits));
        let connection = self.connections.get(key).filter(|connection| connection.pauses.has(Pause::Retained))?;
        let session = connection.session_mut()?;
        let needs_acknowledgements = session.backlog().is_congested(bounds) && !session.may_send_waiting();
        let until = session.retained_reads.as_mut().and_then(|reads| {
            if needs_acknowledgements {
                reads.release_publishes();
            }
            reads.holds_publish_until(now)
        });
        if until.is_none() {
            self.connections.resume(key, Pause::Retained);
        }
        until
    }
}
