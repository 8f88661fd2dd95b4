//! Closes a connection that has lost its client id, and tells its shard that the newer one may proceed (K4).
//!
//! A client may send DISCONNECT and connect again at once. So a connection that is taken over is first read until nothing of it is left,
//! and reports its end like any other. Its last messages and acknowledgements then count, and a DISCONNECT discards its will.

use std::collections::BTreeMap;

use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::{ClientId, ConnectionId};
use mqtt_model::protocol::ReasonCode;
use mqtt_shard::Evicted;
use mqtt_shard::bus::ToCluster;

use super::{Core, Ending, ticks};
use crate::connection::{ConnectionKey, State};
use crate::limits::TAKEOVER_READ_MS;

/// The connections that are taken over, and are still being read.
pub(crate) type Takeovers = BTreeMap<ConnectionKey, Takeover>;

pub(crate) struct Takeover {
    client_id: ClientId,
    epoch: u64,
    /// The tick at which the connection is closed in any case.
    deadline: u32,
}

impl Core {
    pub(crate) fn evict(&mut self, connection: ConnectionId, client_id: ClientId, epoch: u64, why: Evicted) {
        let (key, holds) = (connection.into(), self.holds(connection, epoch));
        if holds && why == Evicted::TakenOver && self.may_route() {
            let deadline = self.now() + ticks(TAKEOVER_READ_MS);
            self.takeovers.entry(key).or_insert(Takeover { client_id, epoch, deadline });
            return self.connections.get(key).into_iter().for_each(|connection| connection.wake());
        }
        let state = self.connections.get(key).map(|connection| &connection.state);
        if holds || matches!(state, Some(State::Opening(opening)) if opening.params.client_id == client_id) {
            self.close_evicted(key, why, Ending::Evicted);
        }
        self.tell(ToCluster::Released { client_id, epoch });
    }

    /// A read has returned nothing. The socket may still have data of which the runtime has yet to hear.
    #[cold]
    pub(crate) fn end_takeover_if_read(&mut self, key: ConnectionKey) {
        if self.takeovers.contains_key(&key) && self.connections.get(key).is_none_or(|of| !of.stream.has_unread()) {
            self.end_takeover(key);
        }
    }

    /// Called each tick: ends the takeovers of connections that have ended by themselves, or are paused or go on sending.
    pub(crate) fn check_takeovers(&mut self) {
        let deadlines = Vec::from_iter(self.takeovers.iter().map(|(key, takeover)| (*key, takeover.deadline)));
        for (key, deadline) in deadlines {
            if deadline <= self.now() || self.connections.session(key).is_none() {
                self.end_takeover(key);
            }
        }
    }

    fn end_takeover(&mut self, key: ConnectionKey) {
        let Some(Takeover { client_id, epoch, .. }) = self.takeovers.remove(&key) else { return };
        self.close_evicted(key, Evicted::TakenOver, Ending::WithWill);
        // The report of its end may have to wait behind those of broken connections.
        self.tell(ToCluster::Released { client_id, epoch });
    }

    pub(crate) fn close_evicted(&mut self, key: ConnectionKey, why: Evicted, ending: Ending) {
        if faults::has(Bug::ServeRevoked) && !self.may_route() {
            return;
        }
        if self.connections.session(key).is_some() {
            let why = match why {
                Evicted::TakenOver => {
                    ReasonCode::SESSION_TAKEN_OVER.with_reason("another connection has this client id now")
                }
                Evicted::Administrative => {
                    ReasonCode::ADMINISTRATIVE_ACTION.with_reason("the session or a suspended subscription was ended")
                }
            };
            self.close(key.slot, Some(why), ending);
        } else if let Some(State::Opening(opening)) = self.connections.get(key).map(|connection| &connection.state) {
            // The answer to its CONNECT may still be in flight; it will be too late.
            let (params, words) = (opening.params.clone(), "the client id was taken over meanwhile");
            self.refuse_opening(key.slot, &params, ReasonCode::SERVER_UNAVAILABLE.with_reason(words));
        }
    }
}
