//! What this node learns from others, and forgets about those that are gone.

use std::sync::Arc;

use mqtt_model::identity::{NodeId, ShardId};
use mqtt_shard::bus::RouteOwner;
use mqtt_shard::limits::ROUTE_CHANGES_MAX;

use super::appliers::{Applier, applied, tell};
use super::lists::{RouteList, filter_work};
use super::peers::{Announced, Received};
use super::{RouteOut, Routes, ShardList, TransferFrame};
use crate::limits::{ROUTE_PAGES_PER_TURN, STARTING_ROUTE_PAGES_PER_TURN};
use crate::links::frames::{RouteFrame, RouteSource};

impl<W> Routes<W> {
    /// Goes through what a node has announced, as far as one turn may take.
    pub(super) fn go_through_received(&mut self, node: NodeId) {
        let mut work = 0;
        let pages = if self.is_exempt { STARTING_ROUTE_PAGES_PER_TURN } else { ROUTE_PAGES_PER_TURN };
        while let Some(received) = self.links.get_mut(&node).and_then(|peer| peer.incoming.received.pop_front()) {
            if work >= pages * ROUTE_CHANGES_MAX || !self.learn(node, &received, &mut work) {
                self.has_more = true;
                self.links.entry(node).and_modify(|peer| peer.incoming.received.push_front(received));
                return;
            }
        }
    }

    /// Acknowledges what all workers have applied.
    pub(super) fn acknowledge(&mut self, node: NodeId) {
        let Some(incoming) = self.links.get_mut(&node).map(|peer| &mut peer.incoming) else { return };
        let (workers, mut acknowledged) = (&self.workers, None);
        while let Some((announced, _)) = incoming.unapplied.pop_front_if(|(_, numbers)| applied(workers, numbers)) {
            match announced {
                Announced::Number(number) => acknowledged = Some(number),
                Announced::End(number, source) => {
                    incoming.lists.remove(&source);
                    acknowledged = Some(number);
                }
                Announced::Synced(version) => self.out.push(RouteOut::Synced(node, version)),
            }
        }
        if let Some(number) = acknowledged {
            self.out.push(RouteOut::Peer(node, RouteFrame::Applied { number }));
        }
    }

    /// Takes a page of a shard's list that this node has stored, like one that a member has heard. False if the list comes from elsewhere.
    pub(crate) fn learn_stored(
        &mut self,
        me: NodeId,
        source: RouteSource,
        filters: &[Arc<str>],
        begins: bool,
        ends: bool,
    ) -> bool {
        let is_led = matches!(source, RouteSource::Heard { shard, .. } if self.led.contains_key(&shard));
        let replace = |list: &mut RouteList, tell: &mut dyn FnMut(&Arc<str>, bool)| {
            while !list.replace(filters, ends, &mut *tell) {}
            true
        };
        !is_led && self.update_list(me, source, begins, replace).is_some()
    }

    /// No further page of a stored list follows, so another node may announce it.
    pub(crate) fn abandon_stored(&mut self, me: NodeId, source: RouteSource) {
        if !matches!(source, RouteSource::Heard { shard, .. } if self.led.contains_key(&shard)) {
            self.change(me, source, &[]);
        }
    }

    /// Applies an announcement, and adds to `work`. False if it has to be applied again in the next turn.
    fn learn(&mut self, from: NodeId, received: &Received, work: &mut usize) -> bool {
        let announced = match *received {
            Received::Offer { number, source, digest } => {
                let differs = self.update_list(from, source, false, |list, _| !list.confirm(digest)).unwrap_or(false);
                self.out.push(RouteOut::Transfer(from, TransferFrame::Compared { source, differs }));
                if differs { Announced::Number(number) } else { Announced::End(number, source) }
            }
            Received::Frame(RouteFrame::Part { source, ref filters }) => {
                self.links.entry(from).and_modify(|peer| _ = peer.incoming.lists.insert(source));
                return self.replace(from, source, filters, false, work);
            }
            Received::Frame(RouteFrame::Whole { number, source, ref filters }) => {
                if !self.replace(from, source, filters, true, work) {
                    return false;
                }
                Announced::End(number, source)
            }
            Received::Frame(RouteFrame::Changes { number, source, ref changes }) => {
                *work += changes.iter().map(|(filter, _)| filter_work(filter)).sum::<usize>();
                self.change(from, source, changes);
                let is_abandoned = changes.is_empty() && source != RouteSource::Node;
                if is_abandoned { Announced::End(number, source) } else { Announced::Number(number) }
            }
            Received::Frame(RouteFrame::Synced { version }) => Announced::Synced(version),
            Received::Frame(RouteFrame::Applied { .. } | RouteFrame::Sync { .. } | RouteFrame::Recall { .. }) => {
                return true;
            }
        };
        // These are the numbers of the batches that this flush creates.
        let upcoming = self.workers.iter().map(Applier::upcoming).collect();
        self.links.entry(from).and_modify(|peer| peer.incoming.unapplied.push_back((announced, upcoming)));
        true
    }

    /// Replaces a part of a list. False if it has to resume the same part in the next turn.
    fn replace(
        &mut self,
        from: NodeId,
        source: RouteSource,
        filters: &[Arc<str>],
        ends: bool,
        work: &mut usize,
    ) -> bool {
        *work += filters.iter().map(|filter| filter_work(filter)).sum::<usize>();
        let begins = filters.is_empty() && !ends;
        self.update_list(from, source, begins, |list, tell| list.replace(filters, ends, tell)).unwrap_or(true)
    }

    /// Calls `update` with the list of a source and a way to tell the workers; `None` if another node announces that list.
    fn update_list(
        &mut self,
        from: NodeId,
        source: RouteSource,
        begins: bool,
        update: impl FnOnce(&mut RouteList, &mut dyn FnMut(&Arc<str>, bool)) -> bool,
    ) -> Option<bool> {
        let (shard, term, leader) = match source {
            RouteSource::Node => {
                let list = self.nodes.entry(from).or_default();
                return Some(update(list, &mut |filter, wanted| {
                    tell(&mut self.workers, RouteOwner::Node(from), filter, wanted)
                }));
            }
            RouteSource::Shard { shard, term } => (shard, term, from),
            RouteSource::Heard { shard, term, leader } => (shard, term, leader),
        };
        self.follow(shard, term, leader);
        let known = self.shards.get_mut(&shard).filter(|known| (known.term, known.leader) == (term, leader))?;
        match source {
            RouteSource::Heard { .. } if known.confirmed => return None,
            RouteSource::Heard { .. } if begins && !known.list.is_begun() => known.begin(from),
            RouteSource::Heard { .. } if known.teller != from => return None,
            // The leader is back. This is the beginning of its list.
            _ if known.teller != from => known.begin(from),
            _ => {}
        }
        let result = update(&mut known.list, &mut |filter, wanted| {
            tell(&mut self.workers, RouteOwner::Shard(shard), filter, wanted)
        });
        known.confirmed |= known.list.is_whole();
        Some(result)
    }

    fn change(&mut self, from: NodeId, source: RouteSource, changes: &[(Arc<str>, bool)]) {
        match source {
            RouteSource::Node => {
                let list = self.nodes.entry(from).or_default();
                for (filter, wanted) in changes {
                    if list.change(filter, *wanted) {
                        tell(&mut self.workers, RouteOwner::Node(from), filter, *wanted);
                    }
                }
            }
            // The sender can't continue the list: another node has to announce it from its beginning.
            RouteSource::Shard { shard, term } | RouteSource::Heard { shard, term, .. } if changes.is_empty() => {
                let is_unfinished =
                    |known: &&mut ShardList| (known.term, known.teller) == (term, from) && !known.list.is_whole();
                if let Some(known) = self.shards.get_mut(&shard).filter(is_unfinished) {
                    known.begin(known.leader);
                }
            }
            // Only leaders announce changes.
            RouteSource::Heard { .. } => {}
            RouteSource::Shard { shard, term } => {
                let known = self.shards.get(&shard);
                if known.is_some_and(|known| (known.term, known.leader) == (term, from)) {
                    changes.iter().for_each(|(filter, wanted)| self.change_shard(shard, filter, *wanted));
                }
            }
        }
    }

    pub(super) fn change_shard(&mut self, shard: ShardId, filter: &Arc<str>, wanted: bool) {
        let Some(known) = self.shards.get_mut(&shard) else { return };
        if known.list.change(filter, wanted) {
            tell(&mut self.workers, RouteOwner::Shard(shard), filter, wanted);
        }
    }

    /// Whether this leader of a shard is newer than the one known. Its list replaces that of the leader before, which may be this node.
    pub(super) fn follow(&mut self, shard: ShardId, term: u64, leader: NodeId) -> bool {
        let known = self.shards.entry(shard).or_insert_with(|| ShardList {
            term: 0,
            leader,
            teller: leader,
            list: RouteList::default(),
            confirmed: false,
            announces_differences: false,
        });
        if known.term >= term {
            return false;
        }
        (known.term, known.leader, known.confirmed) = (term, leader, false);
        known.begin(leader);
        self.led.remove(&shard);
        self.out.push(RouteOut::Leader(shard, leader, term));
        true
    }

    /// Continues to remove the filters of nodes that are no longer members.
    pub(super) fn forget_gone(&mut self) {
        let Some(&node) = self.gone.first() else { return };
        let (list, workers) = (self.nodes.entry(node).or_default(), &mut self.workers);
        if list.forget_some(|filter, wanted| tell(workers, RouteOwner::Node(node), filter, wanted)) {
            self.gone.remove(&node);
            self.nodes.remove(&node);
        }
        self.has_more |= !self.gone.is_empty();
    }
}
