//! This node's standing in the cluster: whether it has joined, holds a lease, knows all routes, serves, drains or has left.
//!
//! Pure: `joining`, `lease` and `routes` report the events.

use std::collections::BTreeSet;
use std::mem;
use std::rc::Rc;
use std::time::Duration;

use mqtt_model::identity::NodeId;
use tokio::time::Instant;

use crate::control::leases::LEASE;
use crate::control::state::Control;
use crate::control::status::Overview;
use crate::routing::routes::Routes;

/// Interval at which members are asked for the routes of shards without a leader.
const RECALL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(super) struct Membership {
    incarnation: IncarnationState,
    /// When this process first became a member.
    member_since: Option<Instant>,
    /// The control leader's overview from the last renewal.
    overview: Rc<Overview>,
    /// The member that was last asked for the routes of shards without a leader, and when.
    recalled: Option<(NodeId, Instant)>,
    serving: bool,
    draining_since: Option<Instant>,
    /// The drain is over: the node holds no lease and asks for none until its process ends.
    drained: bool,
    left: bool,
}

/// All state that ends with an incarnation.
#[derive(Default)]
struct IncarnationState {
    /// The version of the control state at which it joined.
    joined: Option<u64>,
    /// End of the lease on the steady clock.
    lease_until_ms: Option<u64>,
    /// It was suspended since its last lease.
    was_suspended: bool,
    /// Peers whose routes it knows.
    synced: BTreeSet<NodeId>,
    /// It has known all routes once; nodes that join later wait for it.
    knows_routes: bool,
    /// The same, even if it has forgotten them since: it may have clients.
    has_started: bool,
}

impl Membership {
    pub(super) fn joined(&self) -> Option<u64> {
        self.incarnation.joined
    }

    pub(super) fn member_since(&self) -> Option<Instant> {
        self.member_since
    }

    pub(super) fn overview(&self) -> Rc<Overview> {
        self.overview.clone()
    }

    /// The report of an incarnation that has ended says nothing about the next one.
    pub(super) fn forget_report(&mut self, node: NodeId) {
        Rc::make_mut(&mut self.overview).members.remove(&node);
    }

    pub(super) fn serves(&self) -> bool {
        self.serving
    }

    /// Whether this incarnation has never been able to serve.
    pub(super) fn is_starting(&self) -> bool {
        !self.incarnation.has_started
    }

    pub(super) fn is_draining(&self) -> bool {
        self.draining_since.is_some()
    }

    pub(super) fn draining_since(&self) -> Option<Instant> {
        self.draining_since
    }

    pub(super) fn is_drained(&self) -> bool {
        self.drained
    }

    pub(super) fn has_left(&self) -> bool {
        self.left
    }

    /// The steady time at which the lease ends; 0 without one. The lease of the only member never ends: no other node can have
    /// joined without it, and no other node accepts publishes.
    pub(super) fn lease_end_ms(&self, is_alone: bool) -> u64 {
        self.incarnation.lease_until_ms.map_or(0, |until_ms| if is_alone { u64::MAX } else { until_ms })
    }

    pub(super) fn join(&mut self, version: u64, now: Instant) {
        self.incarnation.joined = Some(version);
        self.member_since.get_or_insert(now);
    }

    /// The same incarnation has to join again. Its lease runs out meanwhile.
    pub(super) fn rejoin(&mut self) {
        self.incarnation.joined = None;
    }

    pub(super) fn begin_incarnation(&mut self) {
        self.incarnation = IncarnationState::default();
    }

    /// The renewal that was requested at `sent_ms` of steady time is granted.
    pub(super) fn renewed(&mut self, sent_ms: u64, overview: Rc<Overview>) {
        self.incarnation.lease_until_ms = Some(sent_ms.saturating_add(LEASE.as_millis() as u64));
        self.overview = overview;
    }

    pub(super) fn suspended(&mut self) {
        (self.incarnation.was_suspended, self.incarnation.lease_until_ms) = (true, None);
    }

    pub(super) fn was_suspended(&self) -> bool {
        self.incarnation.was_suspended
    }

    /// True once after a suspension.
    pub(super) fn take_suspended(&mut self) -> bool {
        mem::take(&mut self.incarnation.was_suspended)
    }

    /// True if this is a change.
    pub(super) fn set_serving(&mut self, serving: bool) -> bool {
        mem::replace(&mut self.serving, serving) != serving
    }

    /// True the first time.
    pub(super) fn begin_drain(&mut self, now: Instant) -> bool {
        let is_first = self.draining_since.is_none();
        self.draining_since.get_or_insert(now);
        is_first
    }

    pub(super) fn end_drain(&mut self) {
        (self.drained, self.incarnation.lease_until_ms) = (true, None);
    }

    pub(super) fn leave(&mut self) {
        (self.left, self.incarnation.joined, self.incarnation.lease_until_ms) = (true, None, None);
    }

    /// A peer has announced all routes that it had at this version of the control state.
    pub(super) fn synced(&mut self, node: NodeId, version: u64) {
        if self.joined().is_some_and(|joined| version >= joined) {
            self.incarnation.synced.insert(node);
        }
    }

    pub(super) fn is_synced(&self, node: NodeId) -> bool {
        self.incarnation.synced.contains(&node)
    }

    pub(super) fn forget_routes(&mut self) {
        (self.incarnation.synced, self.incarnation.knows_routes) = Default::default();
    }

    /// Whether every reachable member has announced its routes to this incarnation. From then on, no SUBACK leaves the cluster
    /// before this node knows the filter.
    pub(super) fn knows_members(&self, me: NodeId, control: &Control) -> bool {
        // The replica may still be applying entries from before this incarnation joined.
        self.joined().is_some_and(|joined| control.version >= joined)
            && control.shards > 0
            && control.reachable().all(|member| member.origin.node == me || self.is_synced(member.origin.node))
    }

    /// Whether this incarnation has once known the routes of every reachable member and of every shard.
    pub(super) fn knows_routes<W>(&mut self, me: NodeId, control: Option<&Control>, routes: &Routes<W>) -> bool {
        let knows = |control: &Control| self.knows_members(me, control) && routes.knows_all_shards(control.shards);
        self.incarnation.knows_routes = self.incarnation.knows_routes || control.is_some_and(knows);
        self.incarnation.has_started |= self.incarnation.knows_routes;
        self.incarnation.knows_routes
    }

    /// The peer to ask now for the routes of shards without a leader. Not every member can answer, so they are asked in rotation.
    pub(super) fn next_to_recall(&mut self, peers: &[NodeId], now: Instant) -> Option<NodeId> {
        if self.recalled.is_some_and(|(_, at)| now < at + RECALL_INTERVAL) {
            return None;
        }
        let after = self.recalled.map_or(NodeId(0), |(node, _)| node);
        let next = *peers.iter().find(|node| **node > after).or(peers.first())?;
        self.recalled = Some((next, now));
        Some(next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_lease_of_the_only_member_never_ends() {
        let ends = |membership: &Membership| [false, true].map(|is_alone| membership.lease_end_ms(is_alone));
        let mut membership = Membership::default();
        assert_eq!(ends(&membership), [0, 0]);
        membership.renewed(5, Rc::default());
        assert_eq!(ends(&membership), [1_005, u64::MAX]);
    }

    #[test]
    fn k6_a_new_incarnation_has_no_lease_and_knows_no_routes() {
        let mut membership = Membership::default();
        membership.join(3, Instant::now());
        membership.renewed(5, Rc::default());
        membership.synced(NodeId(1), 2);
        membership.synced(NodeId(2), 3);
        assert!(
            !membership.is_synced(NodeId(1)) && membership.is_synced(NodeId(2)),
            "only answers to this joining count"
        );
        membership.begin_incarnation();
        assert_eq!((membership.joined(), membership.lease_end_ms(true)), (None, 0));
        assert!(!membership.is_synced(NodeId(2)) && membership.member_since().is_some());
    }
}
