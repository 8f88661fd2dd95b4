//! A client whose message has no room stays connected, and waits for its acknowledgement (K14). The cluster thread holds the message.
//!
//! The client is still read, so that it can ping, subscribe, publish at QoS 0, and free the space by acknowledging. Only a message that
//! would exceed its window or the node's budget stops that.

use mqtt_model::message::QoS;
use mqtt_model::protocol::{PacketType, ReasonCode, Version};
use mqtt_shard::bus::{Patience, ToCluster};

use super::receipts::is_at_bound;
use crate::connection::{ConnectionKey, Pause};
use crate::limits::{HELD_BUDGET_BYTES_MAX, HELD_BUDGET_PARTS, HELD_BYTES_MAX_PARTS, WAITING_PEER_CHECK_MS};
use crate::session::Session;
use crate::transport::is_closed_by_peer;
use crate::worker::{Core, Ending, ticks};

impl Core {
    /// Where the messages of a connection wait for room.
    pub(crate) fn patience(&mut self, key: ConnectionKey) -> Patience {
        let Some(connection) = self.connections.get(key) else { return Patience::None };
        match connection.session() {
            Some(session) if session.params.version != Version::V5 => Patience::Always,
            Some(_) if !connection.listener_state.is_of_requests() => Patience::AtStore,
            _ => Patience::None,
        }
    }

    /// The cluster thread holds a message, and so many bytes in all.
    #[cold]
    pub(crate) fn await_room(&mut self, key: ConnectionKey, token: u64, held_bytes: usize) {
        let memory_bytes = Some(self.memory.limit_bytes() as usize).filter(|bytes| *bytes > 0).unwrap_or(usize::MAX);
        let connection = self.id_of(key);
        let Some(session) = self.connections.session(key) else {
            return self.tell(ToCluster::StopWaiting { connection });
        };
        session.receipts.await_room(token, held_bytes > HELD_BUDGET_BYTES_MAX.min(memory_bytes / HELD_BUDGET_PARTS));
        // Nothing tells beforehand that the first messages of a client will wait, so the budget cannot stop those.
        if held_bytes > memory_bytes / HELD_BYTES_MAX_PARTS {
            self.connections.counters.refused_memory += 1;
            let words = "the store is full, and too many messages wait for room in it; try again later";
            self.close(key.slot, Some(ReasonCode::SERVER_BUSY.with_reason(words)), Ending::WithoutWill);
        }
        self.end_if_denied(key);
    }

    /// Whether `input` begins with a message that a waiting client may not add. If so, the client is paused.
    #[cold]
    pub(crate) fn waits_behind_held(&mut self, key: ConnectionKey, input: &[u8]) -> bool {
        let receive_maximum = usize::from(self.connections.limits.receive_maximum);
        let is_full = |session: &Session| {
            session.receipts.len() >= receive_maximum
                || session.receipts.is_over_budget()
                || is_at_bound(session, receive_maximum)
        };
        let needs_receipt =
            |first: &u8| first >> 4 == PacketType::Publish as u8 && first >> 1 & 3 != QoS::AtMostOnce as u8;
        let Some(connection) = self.connections.get(key) else { return false };
        if !(input.first().is_some_and(needs_receipt) && connection.session().is_some_and(is_full)) {
            return false;
        }
        connection.pauses.set(Pause::Receipts);
        let (due, check) = (connection.due, self.now() + ticks(WAITING_PEER_CHECK_MS));
        if due > check || due <= self.now() {
            self.connections.check_at(key, check);
        }
        true
    }

    /// Ends a waiting connection that is not read and whose client has gone: no read would show that. Otherwise returns the tick of the
    /// next check, which is `u32::MAX` if there is none.
    pub(crate) fn check_waiting(&mut self, key: ConnectionKey) -> Option<u32> {
        let connection = self.connections.get(key)?;
        if !(connection.pauses.has(Pause::Receipts) && connection.session().is_some_and(|of| of.receipts.awaits_room()))
        {
            return Some(u32::MAX);
        }
        if connection.stream.socket().is_some_and(is_closed_by_peer) {
            self.lost(key.slot);
            return None;
        }
        self.probe_by_keep_alive(key);
        Some(self.now() + ticks(WAITING_PEER_CHECK_MS))
    }
}
