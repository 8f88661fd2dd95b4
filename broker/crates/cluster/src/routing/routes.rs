//! Which filters each node and shard wants, and which members know about it already (K6).
//!
//! There are three kinds of lists: the filters of this node's workers, of every other node, and of every shard. Each
//! list has one owner and a copy on every node. The owner announces the whole list, then each change, with numbers; all
//! workers of a node apply the announcement, and the node acknowledges it. A request to settle is complete when every
//! member that may accept publishes has applied everything announced before it.
//!
//! A list may have millions of filters. So each is read, announced and replaced part by part, and [`Routes::flush`] does as much as one
//! turn may take.
//!
//! Pure: [`Routes::flush`] returns frames and batches, and the caller reports links, workers and the control state.

mod announcing;
mod appliers;
mod learning;
mod lists;
mod peers;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;
use std::sync::Arc;

use mqtt_model::identity::{NodeId, ShardId};
use mqtt_shard::bus::{RouteChange, RouteOwner};
use smallvec::SmallVec;

use self::appliers::{Applier, tell};
use self::lists::RouteList;
use self::peers::{Announcement, PeerRoutes};
use crate::links::frames::{RouteFrame, RouteSource};
use crate::routing::interested_workers::Workers;

/// The routes of the cluster, as one node knows them. `W` identifies a request to settle.
pub(crate) struct Routes<W> {
    workers: Vec<Applier>,
    /// This node's filters, each with the workers that want it.
    mine: BTreeMap<Arc<str>, Workers>,
    nodes: BTreeMap<NodeId, RouteList>,
    /// Nodes that are no longer members, whose filters are being removed.
    gone: BTreeSet<NodeId>,
    shards: BTreeMap<ShardId, ShardList>,
    /// The shards that this node leads, and in which term.
    led: BTreeMap<ShardId, u64>,
    links: BTreeMap<NodeId, PeerRoutes>,
    /// The other members that may accept publishes.
    members: BTreeSet<NodeId>,
    /// Members that nothing waits for: they fetch all routes before they accept a publish again.
    suspended: BTreeSet<NodeId>,
    settlements: VecDeque<Settlement<W>>,
    out: Vec<RouteOut<W>>,
    /// The last flush has left something that can be done now.
    has_more: bool,
}

/// An action that [`Routes::flush`] asks for.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum RouteOut<W> {
    /// Send to a peer, in order.
    Peer(NodeId, RouteFrame),
    /// Send to a worker, in order.
    Worker(u16, u64, Vec<RouteChange>),
    /// Every member knows everything that was announced before this request.
    Settled(W),
    /// Everything that a peer wanted when it sent this version is applied here.
    Synced(NodeId, u64),
    /// Another node became leader of a shard, in a new term.
    Leader(ShardId, NodeId, u64),
}

struct ShardList {
    term: u64,
    leader: NodeId,
    /// The node that announces the list: the leader, or while there is none, a member that has heard all of it.
    teller: NodeId,
    list: RouteList,
    /// The whole list was announced since [`Routes::doubt_shards`].
    confirmed: bool,
}

impl ShardList {
    /// `teller` is about to announce the list from its beginning.
    fn begin(&mut self, teller: NodeId) {
        self.teller = teller;
        self.list.begin();
    }
}

struct Settlement<W> {
    waiter: W,
    workers: Vec<u64>,
    /// For each node, the announcement that it must have applied; `None` until it has a link again.
    nodes: BTreeMap<NodeId, Option<u64>>,
}

impl<W> Routes<W> {
    /// Routes without any filters.
    pub(crate) fn new(workers: u16) -> Routes<W> {
        Routes {
            workers: (0..workers).map(|_| Applier::default()).collect(),
            mine: BTreeMap::new(),
            nodes: BTreeMap::new(),
            gone: BTreeSet::new(),
            shards: BTreeMap::new(),
            led: BTreeMap::new(),
            links: BTreeMap::new(),
            members: BTreeSet::new(),
            suspended: BTreeSet::new(),
            settlements: VecDeque::new(),
            out: Vec::new(),
            has_more: false,
        }
    }

    /// A worker's first subscriber of a filter has come, or its last has gone.
    pub(crate) fn worker_wants(&mut self, worker: u16, filter: Arc<str>, wanted: bool) {
        let wanting = self.mine.entry(filter.clone()).or_default();
        let changed = wanting.change(worker, wanted);
        let (none, one) = (wanting.as_slice().is_empty(), wanting.as_slice().len() == 1);
        if none {
            self.mine.remove(&filter);
        }
        if !changed {
            return;
        }
        tell(&mut self.workers, RouteOwner::Worker(worker), &filter, wanted);
        if (wanted && one) || (!wanted && none) {
            self.announce(RouteSource::Node, &filter, wanted);
        }
    }

    /// This node leads `shard` in `term`. [`Routes::led_list`] has to follow with all filters of the shard.
    pub(crate) fn lead(&mut self, shard: ShardId, term: u64, me: NodeId) {
        if !self.follow(shard, term, me) {
            // It may lead again in the same term.
            let again = |known: &&mut ShardList| (known.term, known.leader) == (term, me);
            let Some(known) = self.shards.get_mut(&shard).filter(again) else { return };
            known.begin(me);
        }
        self.led.insert(shard, term);
        let source = RouteSource::Shard { shard, term };
        for peer in self.links.values_mut() {
            // This tells who leads the shard; the filters may take a while.
            peer.waiting.push_back(Announcement::Frame(RouteFrame::Part { source, filters: Vec::new() }));
            peer.announce_list(source);
        }
    }

    /// The next filters of a shard that this node leads, in order; `ends` if there are no more.
    pub(crate) fn led_list(&mut self, shard: ShardId, term: u64, filters: &[Arc<str>], ends: bool) {
        let Some(known) = self.shards.get_mut(&shard).filter(|_| self.led.get(&shard) == Some(&term)) else { return };
        // What another leader has announced before is hardly anything else.
        while !known.list.replace(filters, ends, |filter, wanted| {
            tell(&mut self.workers, RouteOwner::Shard(shard), filter, wanted);
        }) {}
        if ends {
            known.confirmed = true;
            // Who waits may wait for one of these filters.
            let upcoming: Vec<u64> = self.workers.iter().map(Applier::upcoming).collect();
            self.settlements.iter_mut().for_each(|settlement| settlement.workers.clone_from(&upcoming));
        }
    }

    /// A shard that this node leads in `term` starts or stops wanting a filter.
    pub(crate) fn shard_wants(&mut self, shard: ShardId, term: u64, filter: &Arc<str>, wanted: bool) {
        if self.led.get(&shard) != Some(&term) {
            return;
        }
        self.change_shard(shard, filter, wanted);
        self.announce(RouteSource::Shard { shard, term }, filter, wanted);
    }

    /// This node no longer leads `shard`. The shard's filters stay until the next leader announces its list.
    pub(crate) fn resign(&mut self, shard: ShardId, term: u64) {
        if self.led.get(&shard) == Some(&term) {
            self.led.remove(&shard);
        }
    }

    /// Handles a new link to a node.
    pub(crate) fn link_up(&mut self, node: NodeId) {
        let mut peer = PeerRoutes::default();
        peer.announce_list(RouteSource::Node);
        for (&shard, &term) in &self.led {
            peer.announce_list(RouteSource::Shard { shard, term });
        }
        self.settle_after(node, Some(peer.sent));
        self.links.insert(node, peer);
        // It announces everything from the beginning.
        self.gone.remove(&node);
        if let Some(list) = self.nodes.get_mut(&node) {
            list.begin();
        }
        for known in self.shards.values_mut().filter(|known| known.leader == node) {
            known.begin(node);
        }
    }

    /// Handles the loss of a link. The peer's filters stay, since it may be disconnected only for a moment.
    pub(crate) fn link_down(&mut self, node: NodeId) {
        self.links.remove(&node);
        // Somebody else may announce what is missing.
        for known in self.shards.values_mut().filter(|known| known.teller == node && !known.list.is_whole()) {
            known.begin(known.leader);
        }
        self.settle_after(node, None);
    }

    /// Sets the announcement that a node must have applied for all requests that wait for it.
    fn settle_after(&mut self, node: NodeId, announcement: Option<u64>) {
        for settlement in &mut self.settlements {
            settlement.nodes.entry(node).and_modify(|number| *number = announcement);
        }
    }

    /// Sets the other members that may accept publishes, from the control group. Removes the filters of nodes that are
    /// no longer members, and stops waiting for them.
    pub(crate) fn set_members(&mut self, members: BTreeSet<NodeId>) {
        self.gone.extend(self.members.difference(&members).filter(|node| self.nodes.contains_key(node)));
        for settlement in &mut self.settlements {
            settlement.nodes.retain(|node, _| members.contains(node));
        }
        self.members = members;
    }

    /// Sets the suspended members, from the control group.
    pub(crate) fn set_suspended(&mut self, suspended: BTreeSet<NodeId>) {
        self.suspended = suspended;
    }

    /// Takes a frame of a linked peer. [`RouteFrame::Sync`] is answered later, by [`Routes::answer_syncs`].
    pub(crate) fn frame(&mut self, from: NodeId, frame: RouteFrame) {
        let Some(peer) = self.links.get_mut(&from) else { return };
        match frame {
            RouteFrame::Applied { number } => peer.applied = peer.applied.max(number),
            RouteFrame::Sync { version } => peer.sync = Some(version),
            frame => peer.received.push_back(frame),
        }
    }

    /// Answers the [`RouteFrame::Sync`] of each peer that is a member in this version of the control state: everything was announced to it.
    pub(crate) fn answer_syncs(&mut self, control_version: u64) {
        for peer in self.links.values_mut() {
            let Some(version) = peer.sync.take_if(|version| *version <= control_version) else { continue };
            for (&shard, &term) in &self.led {
                let source = RouteSource::Shard { shard, term };
                if !peer.is_announcing(source) {
                    peer.announce_list(source);
                }
            }
            peer.waiting.push_back(Announcement::Frame(RouteFrame::Synced { version }));
        }
    }

    /// The shards whose lists this node neither [knows](Routes::knows_all_shards) nor is being told.
    pub(crate) fn missing(&self, shards: u16) -> Vec<ShardId> {
        let is_missing =
            |shard: &ShardId| self.shards.get(shard).is_none_or(|known| !known.confirmed && !known.list.is_begun());
        (0..shards).map(ShardId).filter(is_missing).collect()
    }

    /// Announces to a node the filters of shards that others lead or have led. This node must be serving clients: then it knows
    /// every filter whose subscriber has its SUBACK, even if the last leader has died while it announced its list.
    pub(crate) fn answer_recall(&mut self, node: NodeId, shards: &[ShardId]) {
        let Some(peer) = self.links.get_mut(&node) else { return };
        for &shard in shards {
            let Some(known) = self.shards.get(&shard) else { continue };
            let source = RouteSource::Heard { shard, term: known.term, leader: known.leader };
            if !self.led.contains_key(&shard) && !peer.is_announcing(source) {
                // This tells that the list begins.
                peer.waiting.push_back(Announcement::Frame(RouteFrame::Part { source, filters: Vec::new() }));
                peer.announce_list(source);
            }
        }
    }

    /// A worker has applied its batches up to a number.
    pub(crate) fn worker_applied(&mut self, worker: u16, number: u64) {
        if let Some(worker) = self.workers.get_mut(usize::from(worker)) {
            worker.applied = worker.applied.max(number);
        }
    }

    /// Returns `waiter` as [`RouteOut::Settled`] once every member knows everything announced until now.
    pub(crate) fn settle(&mut self, waiter: W) {
        let workers = self.workers.iter().map(Applier::upcoming).collect();
        let nodes = self.members.iter().map(|node| (*node, self.links.get(node).map(|peer| peer.sent)));
        self.settlements.push_back(Settlement { waiter, workers, nodes: nodes.collect() });
    }

    /// Removes and returns the waiters for which `gives_up` is true.
    pub(crate) fn take_waiters(&mut self, mut gives_up: impl FnMut(&W) -> bool) -> Vec<W> {
        let settlements = mem::take(&mut self.settlements);
        let (over, waiting) = settlements.into_iter().partition::<Vec<_>, _>(|settlement| gives_up(&settlement.waiter));
        self.settlements = waiting.into();
        over.into_iter().map(|settlement| settlement.waiter).collect()
    }

    /// Whether the leader of every shard has announced itself since this node last [doubted](Routes::doubt_shards) its
    /// knowledge, in a term that is not older than the one known before.
    pub(crate) fn knows_all_shards(&self, shards: u16) -> bool {
        let confirmed = |shard| self.shards.get(&shard).is_some_and(|known| known.confirmed);
        (0..shards).map(ShardId).all(confirmed)
    }

    /// This node was away, so its knowledge of shards may be out of date until their leaders announce themselves again.
    pub(crate) fn doubt_shards(&mut self) {
        for (shard, known) in &mut self.shards {
            known.confirmed = self.led.get(shard) == Some(&known.term) && known.list.is_whole();
        }
    }

    /// The other members that may accept publishes.
    pub(crate) fn members(&self) -> &BTreeSet<NodeId> {
        &self.members
    }

    /// The last known leader of `shard`, and its term.
    pub(crate) fn leader(&self, shard: ShardId) -> Option<(NodeId, u64)> {
        self.shards.get(&shard).map(|known| (known.leader, known.term))
    }

    /// Number of requests that are not settled.
    pub(crate) fn unsettled(&self) -> usize {
        self.settlements.len()
    }

    /// Whether the last [`Routes::flush`] has left something for the next turn.
    pub(crate) fn has_more(&self) -> bool {
        self.has_more
    }

    /// The actions of this turn, in order. Frames and batches of one turn are combined. Lists wait while the way to their node
    /// `is_crowded`.
    pub(crate) fn flush(&mut self, is_crowded: impl Fn(NodeId) -> bool) -> Vec<RouteOut<W>> {
        self.has_more = false;
        self.forget_gone();
        let nodes: SmallVec<[NodeId; 8]> = self.links.keys().copied().collect();
        for node in &nodes {
            self.go_through_received(*node);
        }
        for (index, worker) in self.workers.iter_mut().enumerate() {
            for changes in mem::take(&mut worker.waiting) {
                worker.sent += 1;
                self.out.push(RouteOut::Worker(index as u16, worker.sent, changes));
            }
        }
        for node in nodes {
            self.acknowledge(node);
            self.announce_waiting(node, &is_crowded);
        }
        self.settle_waiters();
        mem::take(&mut self.out)
    }

    fn settle_waiters(&mut self) {
        // A waiter may wait for a filter that was not read from its shard yet.
        if self.led.keys().any(|shard| self.shards.get(shard).is_some_and(|known| !known.list.is_whole())) {
            return;
        }
        let (links, workers) = (&self.links, &self.workers);
        let settled = |settlement: &mut Settlement<W>| {
            applied(workers, &settlement.workers)
                && settlement.nodes.iter().all(|(node, number)| {
                    let known = links.get(node).map(|peer| peer.applied);
                    number.is_some_and(|number| known >= Some(number)) || self.suspended.contains(node)
                })
        };
        // A later request waits for at least as much, so the first that is not settled ends the search.
        while let Some(done) = self.settlements.pop_front_if(settled) {
            self.out.push(RouteOut::Settled(done.waiter));
        }
    }
}

/// Whether all workers have applied their batches up to these numbers.
fn applied(workers: &[Applier], numbers: &[u64]) -> bool {
    workers.iter().zip(numbers).all(|(worker, number)| worker.applied >= *number)
}

#[cfg(test)]
mod tests;
