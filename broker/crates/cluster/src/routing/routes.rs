//! Which filters each node and shard wants, and which members know about it already (K6).
//!
//! There are three kinds of lists: the filters of this node's workers, of every other node, and of every shard. Each
//! list has one owner and a copy on every node. The owner announces the whole list, then each change, with numbers; all
//! workers of a node apply the announcement, and the node acknowledges it. A request to settle is complete when every
//! member that may accept publishes has applied everything announced of its list before it.
//!
//! A list may have millions of filters. So its owner first offers a digest, and sends the list only to a node whose copy differs: page by
//! page, as fast as that node applies them. [`Routes::flush`] does as much as one turn may take.
//!
//! Pure: [`Routes::flush`] returns frames and batches, and the caller reports links, workers and the control state.

mod announcing;
mod appliers;
mod exemption;
mod frames;
mod learning;
mod lists;
mod peers;
mod settling;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;
use std::sync::Arc;

use mqtt_model::filter_set::Digest;
use mqtt_model::identity::{NodeId, ShardId};
use mqtt_shard::bus::{RouteChange, RouteOwner};
use smallvec::SmallVec;

use self::appliers::{Applier, tell};
use self::exemption::Exemption;
pub(crate) use self::frames::TransferFrame;
use self::lists::RouteList;
use self::peers::{PeerRoutes, Received, Stage};
use self::settling::Settlement;
use crate::links::frames::{RouteFrame, RouteSource};
use crate::routing::interested_workers::Workers;

/// The routes of the cluster, as one node knows them. `W` identifies a request to settle.
pub(crate) struct Routes<W> {
    workers: Vec<Applier>,
    /// This node's filters, each with the workers that want it.
    mine: BTreeMap<Arc<str>, Workers>,
    my_digest: Digest,
    nodes: BTreeMap<NodeId, RouteList>,
    /// Nodes whose filters are being removed.
    gone: BTreeSet<NodeId>,
    shards: BTreeMap<ShardId, ShardList>,
    /// The shards that this node leads, and in which term.
    led: BTreeMap<ShardId, u64>,
    links: BTreeMap<NodeId, PeerRoutes>,
    /// The other members that may accept publishes.
    members: BTreeSet<NodeId>,
    /// Members that nothing waits for: they fetch all routes before they accept a publish again.
    suspended: BTreeSet<NodeId>,
    /// See [`Routes::is_exempt`].
    is_exempt: bool,
    settlements: BTreeMap<RouteSource, VecDeque<Settlement<W>>>,
    /// See [`Routes::take_progress`].
    has_progress: bool,
    out: Vec<RouteOut<W>>,
    /// The last flush has left something that can be done now.
    has_more: bool,
}

/// An action that [`Routes::flush`] asks for.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum RouteOut<W> {
    /// Send to a peer, in order.
    Peer(NodeId, RouteFrame),
    /// The same.
    Transfer(NodeId, TransferFrame),
    /// Peers wait for this node again. It has to doubt what it knows, and to ask each for [`RouteFrame::Synced`].
    Fetched,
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
    /// This node leads the shard, and probably had the same copy as the others. So it announces how the shard differs from that.
    announces_differences: bool,
}

impl ShardList {
    /// `teller` is about to announce the list from its beginning.
    fn begin(&mut self, teller: NodeId) {
        self.teller = teller;
        self.list.begin();
    }
}

impl<W> Routes<W> {
    /// Routes without any filters.
    pub(crate) fn new(workers: u16) -> Routes<W> {
        Routes {
            workers: (0..workers).map(|_| Applier::default()).collect(),
            mine: BTreeMap::new(),
            my_digest: Digest::default(),
            nodes: BTreeMap::new(),
            gone: BTreeSet::new(),
            shards: BTreeMap::new(),
            led: BTreeMap::new(),
            links: BTreeMap::new(),
            members: BTreeSet::new(),
            suspended: BTreeSet::new(),
            is_exempt: false,
            settlements: BTreeMap::new(),
            has_progress: false,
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
            self.my_digest.change(&filter, wanted);
            self.announce(RouteSource::Node, &filter, wanted);
        }
    }

    /// This node leads `shard`, whose filters have this digest, in `term`. True if [`Routes::led_list`] has to follow with all of them.
    pub(crate) fn lead(&mut self, shard: ShardId, term: u64, me: NodeId, digest: Digest) -> bool {
        // It may lead again in the same term.
        let was_known = self.shards.get(&shard).is_some_and(|known| known.confirmed || known.term == term);
        self.follow(shard, term, me);
        let Some(known) = self.shards.get_mut(&shard).filter(|known| (known.term, known.leader) == (term, me)) else {
            return false;
        };
        (known.teller, known.announces_differences) = (me, was_known);
        known.confirmed |= known.list.confirm(digest);
        self.led.insert(shard, term);
        self.links.values_mut().for_each(|peer| peer.announce_list(RouteSource::Shard { shard, term }));
        !known.list.is_whole()
    }

    /// The next filters of a shard that this node leads, in order; `ends` if there are no more.
    pub(crate) fn led_list(&mut self, shard: ShardId, term: u64, filters: &[Arc<str>], ends: bool) {
        let Some(known) = self.shards.get_mut(&shard).filter(|_| self.led.get(&shard) == Some(&term)) else { return };
        let source = RouteSource::Shard { shard, term };
        // What another leader has announced before is hardly anything else.
        while !known.list.replace(filters, ends, |filter, wanted| {
            tell(&mut self.workers, RouteOwner::Shard(shard), filter, wanted);
            for peer in self.links.values_mut().filter(|_| known.announces_differences) {
                peer.outgoing.announce_change(source, filter.clone(), wanted);
            }
        }) {}
        self.has_progress |= !ends && self.settlements.contains_key(&source);
        if ends {
            known.confirmed = true;
            // Who waits may wait for one of these filters.
            let upcoming: Vec<u64> = self.workers.iter().map(Applier::upcoming).collect();
            self.settlements
                .get_mut(&source)
                .into_iter()
                .flatten()
                .for_each(|settlement| settlement.workers.clone_from(&upcoming));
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
        self.link_down(node);
        let mut peer = PeerRoutes::default();
        peer.incoming.lists.insert(RouteSource::Node);
        peer.announce_list(RouteSource::Node);
        for (&shard, &term) in &self.led {
            peer.announce_list(RouteSource::Shard { shard, term });
        }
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
        self.out.retain(|out| !matches!(out, RouteOut::Transfer(to, _) if *to == node));
        // The next link numbers its announcements anew.
        for settlement in self.settlements.values_mut().flatten() {
            settlement.nodes.entry(node).and_modify(|number| *number = u64::MAX);
        }
    }

    /// Sets the other members that may accept publishes, from the control group. Removes the filters of nodes that are
    /// no longer members, and stops waiting for them.
    pub(crate) fn set_members(&mut self, members: BTreeSet<NodeId>) {
        self.gone.extend(self.members.difference(&members).filter(|node| self.nodes.contains_key(node)));
        for settlement in self.settlements.values_mut().flatten() {
            settlement.nodes.retain(|node, _| members.contains(node));
        }
        self.members = members;
    }

    /// Removes the filters of a node's subscribers, until it announces them over a new link.
    pub(crate) fn forget_filters(&mut self, node: NodeId) {
        self.gone.extend(self.nodes.contains_key(&node).then_some(node));
    }

    /// Sets the suspended members, from the control group.
    pub(crate) fn set_suspended(&mut self, suspended: BTreeSet<NodeId>) {
        self.suspended = suspended;
    }

    /// Takes a frame of a linked peer. [`RouteFrame::Sync`] is answered later, by [`Routes::answer_syncs`].
    pub(crate) fn frame(&mut self, from: NodeId, frame: RouteFrame) {
        let Some(peer) = self.links.get_mut(&from) else { return };
        match frame {
            RouteFrame::Applied { number } => peer.outgoing.applied = peer.outgoing.applied.max(number),
            RouteFrame::Sync { version } => peer.outgoing.sync = Some(version),
            frame => peer.incoming.received.push_back(Received::Frame(frame)),
        }
    }

    /// The same for the other kind of frames.
    pub(crate) fn transfer_frame(&mut self, from: NodeId, frame: TransferFrame) {
        let Some(peer) = self.links.get_mut(&from) else { return };
        match frame {
            TransferFrame::Offer { number, source, digest } => {
                peer.incoming.received.push_back(Received::Offer { number, source, digest })
            }
            TransferFrame::Compared { source, differs: true } => peer.outgoing.set_stage(source, Stage::Sending(None)),
            TransferFrame::Compared { source, differs: false } => self.end_transfer(from, source),
            TransferFrame::BeginExemption => peer.is_exempt = true,
            TransferFrame::EndExemption => {
                peer.is_exempt = false;
                self.out.push(RouteOut::Transfer(from, TransferFrame::ExemptionEnded));
            }
            TransferFrame::ExemptionEnded => peer.own_exemption = Exemption::None,
        }
    }

    /// Whether a list is arriving from a node.
    pub(crate) fn is_receiving(&self, node: NodeId) -> bool {
        self.links.get(&node).is_some_and(|peer| !peer.incoming.lists.is_empty())
    }

    /// Answers the [`RouteFrame::Sync`] of each peer that is a member in this version of the control state: everything was announced to it.
    pub(crate) fn answer_syncs(&mut self, control_version: u64) {
        for peer in self.links.values_mut() {
            let Some(version) = peer.outgoing.sync.take_if(|version| *version <= control_version) else { continue };
            peer.outgoing.synced = Some(version);
            self.led.iter().for_each(|(&shard, &term)| peer.announce_list(RouteSource::Shard { shard, term }));
        }
    }

    /// The shards whose lists this node neither [knows](Routes::knows_all_shards) nor is being told.
    pub(crate) fn missing(&self, shards: u16) -> Vec<ShardId> {
        let is_arriving = |shard, known: &ShardList| {
            let source = RouteSource::Shard { shard, term: known.term };
            known.list.is_begun()
                || self.links.get(&known.leader).is_some_and(|peer| peer.incoming.lists.contains(&source))
        };
        let is_missing = |shard: &ShardId| {
            self.shards.get(shard).is_none_or(|known| !known.confirmed && !is_arriving(*shard, known))
        };
        (0..shards).map(ShardId).filter(is_missing).collect()
    }

    /// Announces to a node the filters of shards, whoever leads or has led them. This node must be serving clients: then it knows
    /// every filter whose subscriber has its SUBACK, even if the last leader has died while it announced its list.
    pub(crate) fn answer_recall(&mut self, node: NodeId, shards: &[ShardId]) {
        let Some(peer) = self.links.get_mut(&node) else { return };
        for &shard in shards {
            let Some(known) = self.shards.get(&shard) else { continue };
            peer.announce_list(match self.led.get(&shard) {
                Some(&term) => RouteSource::Shard { shard, term },
                None => RouteSource::Heard { shard, term: known.term, leader: known.leader },
            });
        }
    }

    /// A worker has applied its batches up to a number.
    pub(crate) fn worker_applied(&mut self, worker: u16, number: u64) {
        if let Some(worker) = self.workers.get_mut(usize::from(worker)) {
            worker.applied = worker.applied.max(number);
        }
    }

    /// Whether the leader of every shard has announced itself since this node last [doubted](Routes::doubt_shards) its
    /// knowledge, in a term that is not older than the one known before. The workers must have been sent all of that: they serve next.
    pub(crate) fn knows_all_shards(&self, shards: u16) -> bool {
        let confirmed = |shard| self.shards.get(&shard).is_some_and(|known| known.confirmed);
        let is_sent = self.workers.iter().all(|worker| worker.waiting.is_empty());
        !self.is_exempt && is_sent && (0..shards).map(ShardId).all(confirmed)
    }

    /// This node was away, so its knowledge of shards may be out of date until their leaders announce themselves again.
    pub(crate) fn doubt_shards(&mut self) {
        for (shard, known) in &mut self.shards {
            known.confirmed = self.led.get(shard) == Some(&known.term) && known.list.is_whole();
        }
    }

    /// The other members that may have accepted publishes.
    pub(crate) fn publishing_members(&self) -> BTreeSet<NodeId> {
        self.members.iter().copied().filter(|node| !self.links.get(node).is_some_and(|peer| peer.is_exempt)).collect()
    }

    /// The last known leader of `shard`, and its term.
    pub(crate) fn leader(&self, shard: ShardId) -> Option<(NodeId, u64)> {
        self.shards.get(&shard).map(|known| (known.leader, known.term))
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
        self.end_exemptions();
        self.settle_waiters();
        mem::take(&mut self.out)
    }
}

#[cfg(test)]
mod tests;
