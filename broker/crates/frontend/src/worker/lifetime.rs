//! How connections and sessions end.

use std::collections::{BTreeSet, VecDeque};

use mqtt_model::identity::ClientId;
use mqtt_model::message::Subscription;
use mqtt_model::protocol::{ConnAck, Disconnect, Explained, Packet, ReasonCode, Version, encode_explained};
use mqtt_model::shared_subscription::shared_filter;
use mqtt_shard::bus::{LeaseEnd, ToCluster};
use mqtt_shard::{Close, CloseCause};

use super::availability::Outage;
use super::observe::events::Who;
use super::publish::queued::take_acknowledgements;
use super::subscribe::answers::take_deferred;
use super::subscribe::filter_work;
use super::{Core, ticks};
use crate::client_log::Happened;
use crate::connection::{ConnectionKey, Pause, Pauses, State};
use crate::limits::{LEAVING_WORK_MAX, SMALL_SESSION_WORK_MAX};
use crate::session::{ConnectParams, Session};

/// The first byte of a CONNACK.
const CONNACK: u8 = 0x20;

/// Ended sessions whose routes are still to be removed.
#[derive(Default)]
pub(crate) struct Leaving {
    /// Oldest first.
    sessions: VecDeque<EndedSession>,
    /// The slots of their connections.
    slots: BTreeSet<u32>,
}

/// An ended session, and the subscriptions whose routes are still there.
struct EndedSession {
    slot: u32,
    client_id: ClientId,
    subscriptions: smallvec::IntoIter<[Subscription; 1]>,
}

/// How a session's connection ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// DISCONNECT 0x00, with the session expiry it may give.
    Normal(Option<u32>),
    /// DISCONNECT 0x04, with the session expiry it may give.
    DisconnectWithWill(Option<u32>),
    /// Any other end.
    WithWill,
    /// The client may no longer publish its will, or is asked to move to another node.
    WithoutWill,
    /// The shard has ended it and needs no report.
    Evicted,
}

impl Core {
    /// Ends a session against its client's wish, so with its will.
    pub(crate) fn disconnect(&mut self, slot: u32, why: Explained) {
        self.close(slot, Some(why), Ending::WithWill);
    }

    /// Ends the session at `slot` and then its connection, and tells a 5.0 client why. The Reason String is always
    /// allowed here ([MQTT-3.1.2-29]), within the client's Maximum Packet Size ([MQTT-3.14.2-3]).
    pub(crate) fn close(&mut self, slot: u32, why: Option<Explained>, ending: Ending) {
        let Some(connection) = self.connections.slab.get_mut(slot as usize) else {
            return;
        };
        let key = ConnectionKey { slot, generation: connection.generation };
        match std::mem::replace(&mut connection.state, State::Closing { shut: false }) {
            State::Open(session) => {
                // A client that has left already is told nothing, and its DISCONNECT counts.
                let (why, ending) = match (self.held_endings.remove(&key), ending) {
                    (None, _) | (_, Ending::Evicted) => (why, ending),
                    (Some(own @ Ending::Normal(_)), _) | (Some(own), Ending::WithWill) => (None, own),
                    (Some(_), _) => (None, ending),
                };
                let (mut readable, mut unanswered) = (true, false);
                if connection.pauses.has(Pause::Lease) {
                    // The DISCONNECT acknowledges nothing, so it may be sent without a lease.
                    connection.dirty = false;
                }
                if !connection.output.is_empty() && !self.connections.promises.may_leave() {
                    // A packet was only partly sent, and the rest is withheld for want of a lease: nothing can follow
                    // it.
                    readable = !connection.blocked;
                    unanswered = readable && connection.output.next_byte() == Some(CONNACK);
                    connection.output.clear(&mut self.connections.buffer_pool);
                }
                if let Some(Explained { words, .. }) = why
                    && unanswered
                {
                    // [MQTT-3.2.0-1]: no other packet may come first.
                    let (version, bytes_max) = (session.params.version, session.params.packet_bytes_max);
                    let reason = ReasonCode::SERVER_UNAVAILABLE;
                    let buffer = connection.output.buffer(&mut self.connections.buffer_pool);
                    encode_explained(buffer, words, bytes_max, |properties, out| {
                        ConnAck { session_present: false, reason, properties }.encode(version, out);
                    });
                } else if let Some(Explained { reason, words }) = why
                    && session.params.version == Version::V5
                    && readable
                    && !session.is_held()
                {
                    let buffer = connection.output.buffer(&mut self.connections.buffer_pool);
                    encode_explained(buffer, words, session.params.packet_bytes_max, |properties, out| {
                        Packet::Disconnect(Disconnect { reason, properties }).encode(Version::V5, out);
                    });
                }
                // A client whose CONNECT was not answered was never connected.
                if !session.is_held() {
                    self.log_end(slot, &session, why, ending);
                }
                self.read_last_publishes(slot);
                self.end_session(key, *session, why, ending);
            }
            State::Opening(_) if self.admission.has_connect(key) => {}
            State::Opening(opening) => {
                let cause = cause_without_connack(&opening.params);
                return connection.orphan(opening.params.client_id, cause, &mut self.connections.buffer_pool);
            }
            state @ (State::Closing { .. } | State::Orphan(..)) => {
                connection.state = state;
                return;
            }
            State::Connecting | State::Authenticating(_) => {
                if let Some(why) = why {
                    self.log(slot, Happened::Refused, Who::default(), why, "");
                }
            }
        }
        self.linger(slot);
    }

    /// Closes all sessions and connections of a node without a majority.
    pub(crate) fn close_sessions(&mut self, ending: Ending) {
        self.connections.counters.dropped_not_serving += self.connections.promises.take_waiting_qos0();
        let slots: Vec<u32> = self.connections.sessions().map(|(slot, ..)| slot).collect();
        for slot in slots {
            self.close(slot, Some(Outage::CutOff.explained()), ending);
        }
    }

    /// Gives the last packet time to be sent, and the client time to close the connection.
    pub(crate) fn linger(&mut self, slot: u32) {
        let now = self.now();
        let deadline = now + ticks(self.connections.limits.linger_ms);
        let Some(connection) = self.connections.at_mut(slot) else { return };
        connection.heard = now;
        connection.pauses = Pauses::default();
        if let Some(extras) = connection.extras.if_any() {
            // It makes room for another client of its user.
            extras.limited = None;
            // Its requests need not be sent.
            extras.source_wait = Default::default();
        }
        connection.input = Default::default();
        let key = ConnectionKey { slot, generation: connection.generation };
        self.connections.end_congestion(slot);
        self.cancel_requests(key);
        self.cancel_recheck(key);
        self.connections.check_at(key, deadline);
        self.connections.mark_dirty(slot);
    }

    /// Ends the session of a connection whose stream has ended or failed, and removes the connection.
    pub(crate) fn lost(&mut self, slot: u32) {
        self.fail_oldest_lease(slot);
        self.close(slot, None, Ending::WithWill);
        if !self.is_orphan(slot) {
            self.remove(slot);
        }
    }

    fn is_orphan(&self, slot: u32) -> bool {
        self.connections.at(slot).is_some_and(|connection| matches!(connection.state, State::Orphan(_)))
    }

    /// Removes a connection without a session.
    pub(crate) fn remove(&mut self, slot: u32) {
        if self.leaving.slots.contains(&slot)
            && let Some(connection) = self.connections.slab.get_mut(slot as usize)
        {
            // Some routes still name the slot: it must not get another connection yet.
            return connection.orphan(ClientId::default(), CloseCause::Normal, &mut self.connections.buffer_pool);
        }
        self.connections.end_congestion(slot);
        let Some(mut connection) = self.connections.slab.try_remove(slot as usize) else {
            return;
        };
        self.cancel_requests(ConnectionKey { slot, generation: connection.generation });
        self.connections.counters.connections -= 1;
        self.connections.meter.forget(slot);
        self.observers.forget_will(slot);
        connection.output.clear(&mut self.connections.buffer_pool);
        // The task finds the connection removed and ends.
        connection.wake();
    }

    /// Removes the routes of an ended session. Unless they are few and short, they go in the next turns: thousands of sessions may end
    /// together. Shared subscriptions go at once: their messages are for others.
    fn leave_routes(&mut self, slot: u32, session: &mut Session) {
        let client_id = session.params.client_id.clone();
        let work: u64 = session.subscriptions.iter().map(|subscription| filter_work(&subscription.filter)).sum();
        let many = work > SMALL_SESSION_WORK_MAX;
        let now = |subscription: &&Subscription| !many || shared_filter(&subscription.filter).is_some();
        for subscription in session.subscriptions.iter().filter(now) {
            self.connections.work += filter_work(&subscription.filter);
            self.unroute(slot, &client_id, &subscription.filter);
        }
        if many {
            let subscriptions = session.subscriptions.take_all();
            self.leaving.sessions.push_back(EndedSession { slot, client_id, subscriptions });
            self.leaving.slots.insert(slot);
            self.connections.turn.ask();
        }
    }

    /// Removes further routes of ended sessions. True if some are left.
    pub(crate) fn remove_some_routes(&mut self) -> bool {
        let ends = self.work() + LEAVING_WORK_MAX;
        while let Some(mut leaving) = self.leaving.sessions.pop_front() {
            while self.work() < ends
                && let Some(subscription) = leaving.subscriptions.next()
            {
                self.connections.work += filter_work(&subscription.filter);
                self.unroute(leaving.slot, &leaving.client_id, &subscription.filter);
            }
            if leaving.subscriptions.len() > 0 {
                self.leaving.sessions.push_front(leaving);
                return true;
            }
            self.leaving.slots.remove(&leaving.slot);
            if self.is_orphan(leaving.slot) {
                self.remove(leaving.slot);
            }
        }
        false
    }

    /// Ends everything at once, without telling the clients.
    pub(crate) fn close_all(&mut self) {
        for connection in self.connections.slab.drain() {
            connection.wake();
        }
    }

    fn end_session(&mut self, key: ConnectionKey, mut session: Session, why: Option<Explained>, ending: Ending) {
        self.connections.counters.sessions -= 1;
        if let Some(user) = self.connections.at(key.slot).and_then(|connection| connection.access.user()) {
            self.observers.user_left(user);
        }
        self.leave_routes(key.slot, &mut session);
        self.leave_groups(key.slot, &mut session);
        for lease in session.take_returned_leases() {
            self.connections.turn.end_lease(lease, LeaseEnd::Done);
        }
        self.pass_on_unfinished(session.take_unfinished());
        let connection = self.id_of(key);
        if session.receipts.awaits_room() {
            self.tell(ToCluster::StopWaiting { connection });
        }
        let (cause, session_expiry_seconds) = match ending {
            Ending::Normal(session_expiry_seconds) => (CloseCause::Normal, session_expiry_seconds),
            Ending::WithWill if session.is_held() => (cause_without_connack(&session.params), None),
            Ending::WithWill => (CloseCause::WithWill, None),
            Ending::WithoutWill => (CloseCause::Normal, None),
            Ending::DisconnectWithWill(session_expiry_seconds) => (CloseCause::WithWill, session_expiry_seconds),
            Ending::Evicted => return,
        };
        // The client may reconnect to another worker as soon as it notices the end. If the takeover would lose nothing by coming first,
        // the end goes with the batch of this turn: thousands of connections may break together.
        let is_urgent = ending != Ending::WithWill
            || session.sent_to() > 0
            || !session.awaited.is_empty()
            || !session.receipts.is_empty()
            || session.extras.exchanges.releasing() > 0;
        if let Some(acknowledgements) = take_acknowledgements(connection, &mut session) {
            self.tell(acknowledgements);
        }
        // The client need not wait for SUBACK or UNSUBACK before it leaves.
        for change in take_deferred(connection, &mut session, usize::MAX) {
            self.tell(change);
        }
        let close = Close {
            client_id: session.params.client_id.clone(),
            epoch: session.params.epoch,
            cause,
            session_expiry_seconds,
            sent_to: session.sent_to(),
        };
        self.tell_close(close, why, ending);
        if is_urgent {
            self.cluster.send(&mut self.connections.turn);
        }
    }
}

/// Only an accepted CONNECT has a will ([MQTT-3.1.2-7]). One with a delay stays: it stands for the will that it has cancelled.
fn cause_without_connack(params: &ConnectParams) -> CloseCause {
    if params.has_will_delay { CloseCause::WithWill } else { CloseCause::Normal }
}
