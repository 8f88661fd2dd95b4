//! A worker's part of a rebalance: it finds the clients that lose least by reconnecting, and disconnects them without their wills.
//!
//! Deliberately absent: how many go, and when. The admin API decides that for the whole cluster.

use std::ops::Range;

use mqtt_model::identity::ConnectionId;
use mqtt_model::message::QoS;
use mqtt_model::protocol::ReasonCode;
use mqtt_shard::bus::ToCluster;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::{Core, Ending};
use crate::connection::{Connection, ConnectionKey, Pause};
use crate::limits::TICK_MS;

/// No exchange has this packet id, so ending it changes nothing. The answer shows that the shard has applied all earlier commands.
pub(super) const BARRIER_PACKET_ID: u16 = 0;
/// A session with a shorter expiry may end before its client is back.
const LASTING_EXPIRY_SECONDS_MIN: u32 = 60;
/// Subscriptions of a session that are looked at: it may have thousands.
const SUBSCRIPTIONS_JUDGED_MAX: usize = 16;

/// What a rebalance asks of a worker.
#[derive(Debug)]
pub enum RebalanceRequest {
    /// Counts its clients. The published counters lag by a tick.
    Count(oneshot::Sender<u64>),
    /// Finds the best candidates in a part of its table, and says whether the table goes on.
    Find {
        /// Which clients.
        wanted: CandidatesWanted,
        /// The part of the table.
        slots: Range<usize>,
        /// The candidates, and whether the table goes on.
        answer: oneshot::Sender<(Vec<Candidate>, bool)>,
    },
    /// Disconnects those that are its own and may still go, and counts them.
    Disconnect {
        /// The candidates of all workers.
        candidates: Vec<Candidate>,
        /// How many it has disconnected.
        answer: oneshot::Sender<u64>,
    },
}

/// The clients that a node is to disconnect.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct CandidatesWanted {
    /// How many.
    pub count: usize,
    /// A client that has connected within this time goes last: it may be one that always returns to this node.
    pub recent_ms: u64,
    /// Only clients with persistent sessions.
    pub persistent_only: bool,
}

/// A client that may be disconnected. The least goes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Candidate {
    is_recent: bool,
    kind: Kind,
    connected_at_ms: u64,
    connection: ConnectionId,
}

/// Kinds of clients, in the order of what they miss while they are away.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Persistent,
    EphemeralPublisher,
    PersistentAtQos0,
    EphemeralSubscriber,
}

impl Kind {
    /// `None` if the connection must stay.
    fn of(connection: &Connection) -> Option<Kind> {
        let session = connection.session()?;
        if session.is_held() || connection.listener_state.is_of_requests() {
            return None;
        }
        let mut subscriptions = session.subscriptions.iter().take(SUBSCRIPTIONS_JUDGED_MAX);
        if session.params.session_expiry_seconds >= LASTING_EXPIRY_SECONDS_MIN {
            let is_all_queued = subscriptions.all(|subscription| subscription.options.qos > QoS::AtMostOnce);
            return Some(if is_all_queued { Kind::Persistent } else { Kind::PersistentAtQos0 });
        }
        // Its unfinished messages would end with the connection.
        let is_idle = session.in_flight() == 0 && session.nothing_waits() && session.receipts.is_empty();
        is_idle.then(|| subscriptions.next().map_or(Kind::EphemeralPublisher, |_| Kind::EphemeralSubscriber))
    }

    fn is_persistent(self) -> bool {
        matches!(self, Kind::Persistent | Kind::PersistentAtQos0)
    }
}

impl Core {
    pub(super) fn answer_rebalance(&mut self, request: RebalanceRequest) {
        match request {
            RebalanceRequest::Count(answer) => _ = answer.send(self.connections.counters.sessions),
            RebalanceRequest::Find { wanted, slots, answer } => {
                let capacity = self.connections.slab.capacity();
                let found = self.find_candidates(wanted, slots.start..slots.end.min(capacity));
                _ = answer.send((found, slots.end < capacity));
            }
            RebalanceRequest::Disconnect { candidates, answer } => {
                let gone = candidates.iter().filter_map(|candidate| self.disconnect_candidate(candidate.connection));
                _ = answer.send(gone.count() as u64);
            }
        }
    }

    /// The client of this connection may learn now that it has ended.
    pub(super) fn release_close(&mut self, key: ConnectionKey) {
        if let Some(connection) = self.connections.get(key) {
            connection.pauses.lift(Pause::Close);
            self.connections.mark_dirty(key.slot);
        }
    }

    fn find_candidates(&self, wanted: CandidatesWanted, slots: Range<usize>) -> Vec<Candidate> {
        // The time of a connection is rounded down.
        let recent_ms = wanted.recent_ms.saturating_add(TICK_MS);
        let recent_from_ms = self.connections.promises.clock().wall_ms().saturating_sub(recent_ms);
        let candidate = |slot: u32| {
            let connection = self.connections.at(slot)?;
            let kind = Kind::of(connection).filter(|kind| kind.is_persistent() || !wanted.persistent_only)?;
            let connected_at_ms = self.connections.meter.begun_at_ms(&connection.traffic);
            let connection = self.id_of(ConnectionKey { slot, generation: connection.generation });
            Some(Candidate { is_recent: connected_at_ms > recent_from_ms, kind, connected_at_ms, connection })
        };
        let mut found: Vec<Candidate> = slots.filter_map(|slot| candidate(slot as u32)).collect();
        if found.len() > wanted.count {
            found.select_nth_unstable(wanted.count);
            found.truncate(wanted.count);
        }
        found
    }

    /// Ends the session now, and the connection in [`Core::release_close`]. A CONNECT through another node that reached the shard before
    /// the end would be a takeover, which publishes the will.
    fn disconnect_candidate(&mut self, id: ConnectionId) -> Option<()> {
        if id.worker != self.index || !self.availability.is_serving() {
            return None;
        }
        let connection = self.connections.get(id.into())?;
        Kind::of(connection)?;
        let params = &connection.session()?.params;
        let (client_id, epoch) = (params.client_id.clone(), params.epoch);
        let why = ReasonCode::USE_ANOTHER_SERVER.with_reason("connections are being rebalanced; connect again");
        self.close(id.slot, Some(why), Ending::WithoutWill);
        self.connections.get(id.into())?.pauses.set(Pause::Close);
        self.tell(ToCluster::EndExchange { connection: id, client_id, epoch, packet_id: BARRIER_PACKET_ID });
        Some(())
    }
}
