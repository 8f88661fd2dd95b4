//! A worker's part of a drain: it disconnects its clients at a steady rate.
//!
//! What a member of a message queue or a shared subscription has not acknowledged goes to another member, and its work is then done twice.
//! So members get no new messages, and are disconnected when they have acknowledged what they hold. A message for which there is no
//! other member waits here until one has joined on another node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mqtt_model::message::{Message, QoS};
use mqtt_model::protocol::ReasonCode;
use mqtt_model::shared_subscription::{Kind, Member, shared_filter};
use mqtt_shard::bus::RouteOwner;

use super::{Connections, Core, ticks};
use crate::connection::Connection;
use crate::limits::{MEMBER_DRAIN_MS, PASSING_ON_BYTES_MAX, TICK_MS};
use crate::router::{Mark, Router};
use crate::session::Session;

/// Reason String for clients of a node that is about to stop.
pub(super) const DRAINED: &str = "this node is being drained";

/// The progress of a drain.
pub(super) struct Drain {
    /// Clients to disconnect per second.
    rate: u32,
    /// The fraction of a client that was left over at the last tick, in thousandths.
    credit: u64,
    /// The slot at which to continue.
    next: usize,
    /// The slots of the members that are still connected.
    members: BTreeSet<u32>,
    /// The tick from which they are disconnected whatever they hold.
    members_until: u32,
    /// The cluster has other nodes, on which members can join.
    has_peers: bool,
    /// The messages that wait for a member, by shared subscription.
    unassigned: BTreeMap<Box<str>, Vec<Message>>,
    /// The routes of ephemeral members that have no successor yet. They are still announced, so that new messages come here to wait.
    kept_routes: Vec<Arc<str>>,
}

impl Core {
    /// Begins to disconnect `rate` clients per second.
    pub(super) fn begin_drain(&mut self, rate: u32, has_peers: bool) {
        let is_member = |session: &Session| shared_subscriptions(session).next().is_some();
        let members = self.connections.sessions().filter(|(.., session)| is_member(session));
        let slots: Vec<u32> = members.map(|(slot, ..)| slot).collect();
        self.availability.drain = Some(Drain {
            rate: rate.max(1),
            credit: 0,
            next: 0,
            members: slots.iter().copied().collect(),
            members_until: self.now() + ticks(MEMBER_DRAIN_MS),
            has_peers,
            unassigned: BTreeMap::new(),
            kept_routes: Vec::new(),
        });
        slots.iter().for_each(|slot| self.withdraw_member(*slot));
        self.withdraw_kept_routes();
        // Only now, so that no message passes to another member of this worker.
        for slot in slots {
            let session = self.connections.at_mut(slot).and_then(Connection::session_mut);
            // On the only node, nobody else could do the work that waits for an ephemeral session.
            let session = session.filter(|session| has_peers || session.params.persistent);
            let waiting = session.map(Session::stop_shared_messages).unwrap_or_default();
            self.pass_on_unfinished(waiting);
            self.connections.mark_dirty(slot);
        }
        // The cluster thread waits for a report from now on, and only a change is reported.
        self.cluster.report_sessions(true, &mut self.connections);
    }

    /// Called at every tick.
    pub(super) fn continue_drain(&mut self) {
        self.withdraw_kept_routes();
        let now = self.now();
        let Some(drain) = &mut self.availability.drain else { return };
        let slots = drain.next_slots(&self.connections, &self.router, now);
        let is_time_up = now >= drain.members_until;
        let is_due = |subscription: &str| is_time_up || self.router.group(subscription).is_some();
        let due = Vec::from_iter(drain.unassigned.extract_if(.., |subscription, _| is_due(subscription)));
        due.into_iter().flat_map(|(_, messages)| messages).for_each(|message| self.pass_on(message));
        for slot in slots {
            self.disconnect(slot, ReasonCode::USE_ANOTHER_SERVER.with_reason(DRAINED));
        }
    }

    /// A message of a shared subscription has no member. During a drain it waits for one, and otherwise it has ended with the last.
    pub(super) fn await_member(&mut self, subscription: &str, message: Message) {
        let now = self.now();
        match &mut self.availability.drain {
            Some(drain) if drain.has_peers && now < drain.members_until && message.qos > QoS::AtMostOnce => {
                drain.unassigned.entry(subscription.into()).or_default().push(message);
                self.report_sessions();
            }
            _ => self.connections.counters.dropped_without_member += 1,
        }
    }

    /// Tells the cluster thread what a drain has to wait for: at every tick, and at once when a message begins to wait.
    pub(super) fn report_sessions(&mut self) {
        let is_waiting =
            |drain: &Drain| !drain.unassigned.is_empty() || !self.peers.are_idle() || !self.passing_on.is_empty();
        let is_passing_on = self.availability.drain.as_ref().is_some_and(is_waiting);
        self.cluster.report_sessions(is_passing_on, &mut self.connections);
    }

    /// The shard of a persistent member announces it for as long as it is connected. These marks take it out of the rotation.
    pub(super) fn marks_of_draining_members(&self) -> impl Iterator<Item = Mark> {
        let slots = self.availability.drain.iter().flat_map(|drain| &drain.members);
        let sessions = slots.filter_map(|slot| self.connections.session_at(*slot));
        sessions.filter(|session| session.params.persistent).map(|session| Mark::of_member(&session.params.client_id))
    }

    /// Takes the client at `slot` out of its groups. It keeps its subscriptions.
    fn withdraw_member(&mut self, slot: u32) {
        let Some(session) = self.connections.session_at(slot) else { return };
        let client_id = session.params.client_id.clone();
        for subscription in Vec::from_iter(shared_subscriptions(session).cloned()) {
            self.leave_group(slot, &subscription);
            let route = Member { subscription: &subscription, kind: Kind::Ephemeral, client_id: &client_id }.text();
            if let Some(drain) = &mut self.availability.drain
                && self.router.leave(&route, RouteOwner::Worker(self.index), slot)
            {
                drain.kept_routes.push(route);
            }
            self.unroute(slot, &client_id, &subscription);
        }
    }

    /// Withdraws those whose shared subscription has another member, and all once no further message can wait.
    fn withdraw_kept_routes(&mut self) {
        let now = self.now();
        let Some(drain) = self.availability.drain.as_mut().filter(|drain| !drain.kept_routes.is_empty()) else {
            return;
        };
        let waiting_bytes: usize = drain.unassigned.values().flatten().map(Message::size).sum();
        let may_wait = drain.has_peers && now < drain.members_until && waiting_bytes < PASSING_ON_BYTES_MAX;
        let has_successor =
            |route: &str| Member::parse(route).is_some_and(|member| self.router.group(member.subscription).is_some());
        for route in drain.kept_routes.extract_if(.., |route| !may_wait || has_successor(route)) {
            self.cluster.announce(route, false, &mut self.connections.turn);
        }
    }
}

impl Drain {
    /// The slots of the clients to disconnect in this tick. Members that have finished go first, since they get no work here.
    fn next_slots(&mut self, connections: &Connections, router: &Router, now: u32) -> Vec<u32> {
        self.credit = (self.credit + u64::from(self.rate) * TICK_MS).min(1000 * u64::from(self.rate));
        let (count, is_time_up) = ((self.credit / 1000) as usize, now >= self.members_until);
        self.members.retain(|slot| connections.session_at(*slot).is_some());
        let is_working = |slot: &u32| {
            connections.session_at(*slot).is_some_and(|session| holds_work(session, router, self.has_peers))
        };
        let finished = self.members.iter().filter(|slot| is_time_up || !is_working(slot));
        let mut slots: Vec<u32> = finished.take(count).copied().collect();
        let capacity = connections.slab.capacity();
        while slots.len() < count && self.next < capacity {
            let slot = self.next as u32;
            if connections.session_at(slot).is_some() && !self.members.contains(&slot) {
                slots.push(slot);
            }
            self.next += 1;
        }
        if self.next >= capacity {
            self.next = 0;
        }
        self.credit -= 1000 * slots.len() as u64;
        slots
    }
}

/// Whether a disconnect would have a message of this client lost or sent again. The only member of a shared subscription, unless its session is
/// persistent, misses fewer new messages if it reconnects to another node at once.
fn holds_work(session: &Session, router: &Router, has_peers: bool) -> bool {
    let has_other_member = || shared_subscriptions(session).any(|subscription| router.group(subscription).is_some());
    session.has_stored_messages_in_flight()
        || session.has_open_exchange()
        || (session.has_shared_messages_in_flight() && (!has_peers || has_other_member()))
}

fn shared_subscriptions(session: &Session) -> impl Iterator<Item = &Arc<str>> {
    let filters = session.subscriptions.iter().map(|subscription| &subscription.filter);
    filters.filter(|filter| shared_filter(filter).is_some())
}
