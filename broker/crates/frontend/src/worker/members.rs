//! The members of the groups of message queues: shared subscriptions of connected clients that have the name of a declared group.
//!
//! This file begins and ends memberships. [`admission`] says who may be a member, [`table`] has their state and the reports for shards,
//! and [`leases`] delivers their messages.
//! A member joins when its client gets SUBACK or CONNACK, so that no message comes before those.

mod admission;
mod credit;
mod handover;
mod leases;
mod table;

use std::sync::Arc;

use mqtt_auth::TopicRequest;

pub(super) use self::handover::HANDOVER_TOKEN;
pub(crate) use self::table::Members;
use super::Core;
use crate::connection::ConnectionKey;
use crate::session::{HandoverQuestion, Session};

impl Core {
    /// Registers a subscription of the client at `slot` in each shard that has its group and does not know the member yet. If the
    /// subscription may not be a member any more, it leaves instead.
    pub(crate) fn join_group(&mut self, slot: u32, subscription: &Arc<str>) {
        if self.router.shards_of_group(subscription).next().is_none() || self.availability.drain.is_some() {
            return;
        }
        let Some(connection) = self.connections.at(slot).filter(|one| !one.is_suspended(subscription)) else { return };
        let Some(session) = connection.session().filter(|session| !session.is_held()) else { return };
        let Some(qos) = session.subscriptions.get(subscription).map(|options| options.qos) else { return };
        let (receive_maximum, request) = (session.params.receive_maximum, TopicRequest::subscribe(subscription, qos));
        // The subscription may be older than the group, or than the rules.
        let decision = connection.access.decide_again(&self.policy, &session.params.client_id, request);
        let is_named = decision.is_some_and(|decision| decision.admits_member());
        if self.check_member(ConnectionKey { slot, generation: connection.generation }, request, is_named).is_err() {
            return self.leave_group(slot, subscription);
        }
        let shards = self.router.shards_of_group(subscription);
        self.connections.work += self.connections.members.join(slot, subscription, receive_maximum, shards);
        self.connections.turn.ask();
    }

    /// The same for all subscriptions of a session that was resumed.
    pub(crate) fn join_groups(&mut self, slot: u32) {
        for filter in &self.subscriptions_of_groups(slot) {
            self.join_group(slot, filter);
            self.begin_handover(slot, HandoverQuestion::Count);
        }
    }

    /// The same for all subscriptions of a client whose rights have changed.
    pub(crate) fn review_memberships(&mut self, slot: u32) {
        self.subscriptions_of_groups(slot).iter().for_each(|filter| self.join_group(slot, filter));
    }

    fn subscriptions_of_groups(&self, slot: u32) -> Vec<Arc<str>> {
        let subscriptions =
            self.connections.session_at(slot).into_iter().flat_map(|session| session.subscriptions.iter());
        let of_groups =
            subscriptions.filter(|subscription| self.router.shards_of_group(&subscription.filter).next().is_some());
        of_groups.map(|subscription| subscription.filter.clone()).collect()
    }

    /// The same for the subscriptions of all clients whose groups have got a new route.
    pub(crate) fn join_new_groups(&mut self) {
        for (slot, subscription) in self.router.take_members_of_new_groups() {
            self.join_group(slot, &subscription);
            self.begin_handover(slot, HandoverQuestion::Arrivals);
        }
    }

    /// A subscription has ended. Its member gets nothing more, and leaves when it has settled what was sent.
    pub(crate) fn leave_group(&mut self, slot: u32, subscription: &str) {
        let Some(member) = self.connections.members.close(slot, subscription) else { return };
        if let Some(session) = self.connections.at_mut(slot).and_then(|connection| connection.session_mut()) {
            session.drop_waiting_leases(member);
        }
        // Other messages may have waited behind those.
        self.connections.mark_dirty(slot);
        self.connections.turn.ask();
    }

    /// The connection at `slot` has ended: its members report their verdicts and leave.
    pub(crate) fn leave_groups(&mut self, slot: u32, session: &mut Session) {
        self.connections.members.disconnect(slot, std::iter::from_fn(|| session.take_oldest_sent_lease()));
        self.report_members();
    }

    /// Passes the reports about members to the cluster thread.
    #[inline]
    pub(crate) fn report_members(&mut self) {
        if self.connections.members.has_reports() {
            let now = self.now();
            for report in self.connections.members.take_reports(self.index, now) {
                self.tell(report);
            }
        }
    }
}
