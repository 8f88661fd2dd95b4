//! Finds out which of a session's own messages go before its leases (K5).

use mqtt_shard::bus::ToCluster;

use crate::connection::{Connection, ConnectionKey};
use crate::session::HandoverQuestion;
use crate::worker::Core;

/// Tells a handover's [`ToCluster::AwaitArrivals`] from that of a SUBSCRIBE.
pub(in crate::worker) const HANDOVER_TOKEN: u32 = u32::MAX;

impl Core {
    pub(super) fn begin_handover(&mut self, slot: u32, first: HandoverQuestion) {
        if let Some(session) = self.connections.at_mut(slot).and_then(Connection::session_mut) {
            session.begin_handover(first);
        }
    }

    /// Asks what the leases of the client at `slot` wait for, if anything.
    pub(super) fn continue_handover(&mut self, slot: u32) {
        let Some(generation) = self.connections.at(slot).map(|connection| connection.generation) else { return };
        let key = ConnectionKey { slot, generation };
        let (now, connection) = (self.now(), self.id_of(key));
        let Some(session) = self.connections.session(key) else { return };
        match session.ask_for_handover(now) {
            None => {}
            Some(HandoverQuestion::Arrivals) => {
                self.tell(ToCluster::AwaitArrivals { connection, token: HANDOVER_TOKEN })
            }
            Some(HandoverQuestion::Count) if session.params.persistent => {
                let client_id = session.params.client_id.clone();
                self.tell(ToCluster::CountOlder { connection, client_id });
            }
            Some(HandoverQuestion::Count) => {
                session.answer_handover(Some(session.count_older()));
                self.connections.mark_dirty(slot);
            }
        }
    }

    /// The cluster has answered such a question.
    pub(crate) fn handover_answered(&mut self, key: ConnectionKey, count: Option<u32>) {
        let Some(session) = self.connections.session(key) else { return };
        session.answer_handover(count);
        self.continue_handover(key.slot);
        self.connections.mark_dirty(key.slot);
    }
}
