//! Packets that wait for the retained messages of the SUBSCRIBE packets before them.
//!
//! A PUBLISH with RETAIN waits until the message that it replaces is read (K6). A device subscribes to its command and clears it at
//! once, and an edge subscribes and then publishes all that it has retained.
//!
//! The end of a persistent session's connection waits until they are in its queue, ahead of what is published during its absence (K8).
//!
//! The client's acknowledgements are behind such a packet, so the reads go on without them while its backlog has room. Then the wait
//! ends, and in any case after [`RETAINED_BEFORE_PUBLISH_MS`] or [`RETAINED_BEFORE_END_MS`].

use mqtt_model::protocol::{Packet, PacketType, decode};

use crate::connection::{ConnectionKey, Pause};
use crate::limits::{RETAINED_BEFORE_END_MS, RETAINED_BEFORE_PUBLISH_MS};
use crate::worker::flow::congestion::backlog_bounds;
use crate::worker::{Core, Ending, ticks};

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
        let Some(session) = self.connections.session(key) else { return false };
        let Ok(Some((Packet::Publish(publish), _))) = decode(input, session.params.version, usize::MAX) else {
            return false;
        };
        let aliased = session.aliased_topic(&publish);
        let topic = aliased.as_deref().unwrap_or(publish.topic);
        let reads = session.retained_reads.as_mut();
        let until = reads.and_then(|reads| reads.hold_publish(topic, now, ticks(RETAINED_BEFORE_PUBLISH_MS)));
        self.pause_for_retained(key, until)
    }

    /// Whether the end of a connection that its client has left has to wait. If so, it is closed later, and nothing more is read.
    pub(crate) fn end_waits_for_retained(&mut self, key: ConnectionKey, ending: Ending) -> bool {
        let now = self.now();
        let session = self.connections.session(key).filter(|session| session.params.session_expiry_seconds > 0);
        let reads = session.and_then(|session| session.retained_reads.as_mut());
        let until = reads.and_then(|reads| reads.hold_end(now, ticks(RETAINED_BEFORE_END_MS)));
        self.held_endings.extend(until.map(|_| (key, ending)));
        self.pause_for_retained(key, until)
    }

    fn pause_for_retained(&mut self, key: ConnectionKey, until: Option<u32>) -> bool {
        let now = self.now();
        let Some((connection, until)) = self.connections.get(key).zip(until) else { return false };
        connection.pauses.set(Pause::Retained);
        self.connections.check_by(key, now, until);
        self.read_retained(key);
        true
    }

    /// Resumes or closes the connection if it need not wait any longer. Returns the tick at which to check again, while it does.
    pub(crate) fn check_held_packet(&mut self, key: ConnectionKey) -> Option<u32> {
        let (now, bounds) = (self.now(), backlog_bounds(&self.connections.limits));
        let connection = self.connections.get(key).filter(|connection| connection.pauses.has(Pause::Retained))?;
        let session = connection.session_mut()?;
        let needs_acknowledgements = session.backlog().is_congested(bounds) && !session.may_send_waiting();
        let ending = self.held_endings.get(&key).copied();
        let until = session.retained_reads.as_mut().and_then(|reads| {
            if needs_acknowledgements {
                reads.release_packets();
            }
            // A repeated SUBSCRIBE that has found messages begins other reads.
            if ending.is_some() { reads.hold_end(now, ticks(RETAINED_BEFORE_END_MS)) } else { reads.holds_until(now) }
        });
        match (until, ending) {
            (Some(_), _) => {}
            (None, Some(ending)) => self.close(key.slot, None, ending),
            (None, None) => self.connections.resume(key, Pause::Retained),
        }
        until
    }
}
