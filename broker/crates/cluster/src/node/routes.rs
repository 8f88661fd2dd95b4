//! Connects the routes to links, workers and the shard host, and fetches all of them for a new incarnation (K6).

use std::sync::Arc;
use std::time::Duration;

use mqtt_model::filter_set::Digest;
use mqtt_model::identity::{ConnectionId, NodeId, NodeIncarnation, ShardId};
use mqtt_shard::bus::ToWorker;
use mqtt_shard::limits::ANSWER_WITHIN;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use crate::control::state::{Control, Member};
use crate::host::ports::{LocalFuture, RouteAnnouncer};
use crate::links::frames::{Frame, Peer, RouteFrame, RouteSource};
use crate::node::ClusterNode;
use crate::routing::routes::RouteOut;

/// A request that waits until all members know certain routes.
pub(super) enum Wait {
    /// A SUBSCRIBE on a worker.
    Worker { connection: ConnectionId, token: u32, since: Instant },
    /// The leader of a shard.
    Leader(oneshot::Sender<()>),
}

impl ClusterNode {
    pub(super) fn link_routes(&self, peer: &Peer) {
        let is_starting = self.membership.borrow().is_starting();
        self.routes.borrow_mut().link_up(peer.node());
        if is_starting {
            self.routes.borrow_mut().begin_exemption(peer.node());
        }
        self.ask_for_routes(peer.node());
    }

    /// Tells the routes whose filters count, and whom requests wait for.
    pub(super) fn route_to_members(&self, control: &Control) {
        // This replica may learn late that an incarnation has ended whose successor has already announced its routes.
        let may_subscribe = |member: &&Member| {
            !member.unreachable || self.links.peer(member.origin.node) > Some(member.origin.incarnation)
        };
        let members = control.members.values().filter(may_subscribe).map(|member| member.origin.node);
        self.routes.borrow_mut().set_members(members.filter(|node| *node != self.myself().node).collect());
        // A member without further leases may still accept publishes, but nobody waits for its subscribers.
        let is_latest = |origin: &&NodeIncarnation| self.links.peer(origin.node) <= Some(origin.incarnation);
        control.denied.iter().filter(is_latest).for_each(|origin| self.routes.borrow_mut().forget_filters(origin.node));
        // The successor of an evicted incarnation may be withdrawn for long. It fetches all routes after it has joined.
        let evicted = control.members.values().filter(|member| member.unreachable).map(|member| member.origin);
        self.routes.borrow_mut().set_suspended(control.suspended().chain(evicted).map(|origin| origin.node).collect());
    }

    pub(super) fn receive_routes(&self, from: NodeId, frame: RouteFrame) {
        match frame {
            RouteFrame::Sync { .. } => {
                self.routes.borrow_mut().frame(from, frame);
                self.routes.borrow_mut().answer_syncs(self.control().map_or(0, |control| control.version));
            }
            RouteFrame::Recall { .. } if !(self.membership.borrow().serves() && self.has_lease()) => {}
            RouteFrame::Recall { shards } => self.routes.borrow_mut().answer_recall(from, &shards),
            frame => self.routes.borrow_mut().frame(from, frame),
        }
    }

    pub(super) fn flush_routes(&self) {
        let actions = self.routes.borrow_mut().flush(|node| self.links.is_crowded(node));
        if self.routes.borrow().has_more() {
            self.end_of_turn.ask();
        }
        let mut leaders = Vec::new();
        for action in actions {
            match action {
                RouteOut::Peer(node, frame) => drop(self.links.send(node, &Frame::Route(frame))),
                RouteOut::Transfer(node, frame) => drop(self.links.send(node, &Frame::Shard(frame.encode()))),
                RouteOut::Fetched => {
                    self.forget_routes();
                    self.ask_all_for_routes();
                }
                RouteOut::Worker(worker, number, changes) => {
                    self.to_worker(worker, ToWorker::Routes { number, changes });
                }
                RouteOut::Settled(Wait::Worker { connection, token, .. }) => {
                    self.to_worker(connection.worker, ToWorker::Settled { connection, token });
                }
                // The leadership may have ended meanwhile.
                RouteOut::Settled(Wait::Leader(done)) => drop(done.send(())),
                RouteOut::Synced(node, version) => self.membership.borrow_mut().synced(node, version),
                RouteOut::Leader(shard, leader, term) => leaders.push((shard, leader, term)),
            }
        }
        for (shard, leader, term) in leaders {
            self.host().leader_known(shard, leader, term);
        }
    }

    /// Refuses requests that have waited too long for routes to be known everywhere: two nodes may not reach each other
    /// while both reach the control leader (K3).
    pub(super) fn expire_settlements(&self, now: Instant) {
        let expired = self.routes.borrow_mut().take_waiters(|wait| match wait {
            Wait::Worker { since, .. } => now.duration_since(*since) >= ANSWER_WITHIN,
            Wait::Leader(done) => done.is_closed(),
        });
        for wait in expired {
            if let Wait::Worker { connection, token, .. } = wait {
                self.to_worker(connection.worker, ToWorker::Unsettled { connection, token });
            }
        }
    }

    /// Whether every reachable member and every shard has announced its routes to this incarnation.
    pub(super) fn knows_routes(&self) -> bool {
        let (control, routes) = (self.control(), self.routes.borrow());
        self.membership.borrow_mut().knows_routes(self.myself().node, control.as_deref(), &routes)
    }

    pub(super) fn forget_routes(&self) {
        self.membership.borrow_mut().forget_routes();
        self.routes.borrow_mut().doubt_shards();
    }

    /// Asks a peer for all its routes; the peer sends them once it counts this incarnation among the members that
    /// routes must reach.
    fn ask_for_routes(&self, node: NodeId) {
        if let Some(version) = self.joined().filter(|_| !self.routes.borrow().is_exempt()) {
            self.links.send(node, &Frame::Route(RouteFrame::Sync { version }));
        }
    }

    pub(super) fn ask_all_for_routes(&self) {
        self.links.nodes().into_iter().for_each(|node| self.ask_for_routes(node));
    }

    /// Repeats the request to the peers that are not answering it.
    pub(super) fn ask_again_for_routes(&self) {
        let is_silent =
            |node: &NodeId| !self.membership.borrow().is_synced(*node) && !self.routes.borrow().is_receiving(*node);
        self.links.nodes().into_iter().filter(is_silent).for_each(|node| self.ask_for_routes(node));
    }

    /// Asks a member that has served all along for the routes of shards that have no leader to announce them: as long as they have
    /// none, nobody subscribes there, and every member that serves knows the earlier subscriptions.
    pub(super) fn recall_routes(&self) {
        let (mut membership, control) = (self.membership.borrow_mut(), self.control().unwrap_or_default());
        let shards = self.routes.borrow().missing(control.shards);
        if !shards.is_empty()
            && membership.knows_members(self.myself().node, &control)
            && let Some(node) = membership.next_to_recall(&self.links.nodes(), Instant::now())
        {
            self.links.send(node, &Frame::Route(RouteFrame::Recall { shards }));
        }
    }

    /// The version of the control state from which this node counts every member that routes must reach, while it can be sure of
    /// that: without a lease, others may have joined without its knowing.
    fn counts_members_since(&self) -> Option<u64> {
        let joined = self.joined().filter(|_| self.has_lease())?;
        (self.control()?.version >= joined).then_some(joined)
    }
}

impl RouteAnnouncer for ClusterNode {
    fn lead(&self, shard: ShardId, term: u64, digest: Digest) -> bool {
        self.end_of_turn.ask();
        self.routes.borrow_mut().lead(shard, term, self.myself().node, digest)
    }

    fn list(&self, shard: ShardId, term: u64, filters: &[Arc<str>], ends: bool) {
        self.routes.borrow_mut().led_list(shard, term, filters, ends);
        self.end_of_turn.ask();
    }

    fn change(&self, shard: ShardId, term: u64, filter: Arc<str>, wanted: bool) {
        self.routes.borrow_mut().shard_wants(shard, term, &filter, wanted);
        self.end_of_turn.ask();
    }

    fn resign(&self, shard: ShardId, term: u64) {
        self.routes.borrow_mut().resign(shard, term);
    }

    fn is_settled(&self, shard: ShardId, term: u64) -> bool {
        self.counts_members_since().is_some()
            && !self.are_routes_locked(shard)
            && self.routes.borrow().is_known(RouteSource::Shard { shard, term })
    }

    fn settled(&self, shard: ShardId, term: u64) -> LocalFuture<()> {
        let this = self.me.upgrade();
        Box::pin(async move {
            while let Some(this) = &this {
                let counted_since = this.counts_members_since();
                let (done, settled) = oneshot::channel();
                this.routes.borrow_mut().settle(RouteSource::Shard { shard, term }, Wait::Leader(done));
                this.end_of_turn.ask();
                let Ok(()) = settled.await else { break };
                let has_counted = counted_since.is_some() && this.counts_members_since() == counted_since;
                if has_counted && !this.are_routes_locked(shard) {
                    return;
                }
                // There may be members that it has not waited for, or files that lack these routes.
                sleep(Duration::from_millis(20)).await;
            }
            // The node is ending.
            std::future::pending().await
        })
    }
}
