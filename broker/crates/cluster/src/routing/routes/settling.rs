//! The requests that wait until every member knows a list as it is now (K6). They wait for no other list.

use std::collections::{BTreeMap, VecDeque};
use std::mem;

use mqtt_model::identity::NodeId;

use super::appliers::{Applier, applied};
use super::{RouteOut, Routes};
use crate::links::frames::RouteSource;

pub(super) struct Settlement<W> {
    waiter: W,
    pub workers: Vec<u64>,
    /// For each node, the announcement that it must have applied.
    pub nodes: BTreeMap<NodeId, u64>,
}

impl<W> Routes<W> {
    /// Returns `waiter` as [`RouteOut::Settled`] once every member knows the filters that `source` has now.
    pub(crate) fn settle(&mut self, source: RouteSource, waiter: W) {
        let settlement = self.settlement(waiter);
        self.settlements.entry(source).or_default().push_back(settlement);
    }

    /// Whether every member knows the filters that `source` has now.
    pub(crate) fn is_known(&self, source: RouteSource) -> bool {
        self.is_settled(source, &self.settlement(()))
    }

    fn settlement<T>(&self, waiter: T) -> Settlement<T> {
        let workers = self.workers.iter().map(Applier::upcoming).collect();
        let sent = |node| self.links.get(node).map_or(u64::MAX, |peer| peer.outgoing.sent);
        let nodes = self.members.iter().map(|node| (*node, sent(node))).collect();
        Settlement { waiter, workers, nodes }
    }

    /// Removes and returns the waiters for which `gives_up` is true.
    pub(crate) fn take_waiters(&mut self, mut gives_up: impl FnMut(&W) -> bool) -> Vec<W> {
        let mut taken = Vec::new();
        for waiting in self.settlements.values_mut() {
            let over: VecDeque<_>;
            (over, *waiting) = mem::take(waiting).into_iter().partition(|settlement| gives_up(&settlement.waiter));
            taken.extend(over.into_iter().map(|settlement| settlement.waiter));
        }
        taken
    }

    /// Number of requests that are not settled.
    pub(crate) fn unsettled(&self) -> usize {
        self.settlements.values().map(VecDeque::len).sum()
    }

    /// Whether a list that requests wait for has made progress since the last call.
    pub(crate) fn take_progress(&mut self) -> bool {
        mem::take(&mut self.has_progress)
    }

    /// A node has, or will have, the whole list of `source` when it has applied what it was sent until now.
    pub(super) fn end_transfer(&mut self, node: NodeId, source: RouteSource) {
        let Some(peer) = self.links.get_mut(&node) else { return };
        peer.outgoing.transfers.retain(|transfer| transfer.source != source);
        for settlement in self.settlements.get_mut(&source).into_iter().flatten() {
            settlement.nodes.entry(node).and_modify(|number| *number = peer.outgoing.sent);
        }
    }

    pub(super) fn settle_waiters(&mut self) {
        let mut settlements = mem::take(&mut self.settlements);
        settlements.retain(|source, waiting| {
            // A later request waits for at least as much, so the first that is not settled ends the search.
            while let Some(done) = waiting.pop_front_if(|settlement| self.is_settled(*source, settlement)) {
                self.out.push(RouteOut::Settled(done.waiter));
            }
            !waiting.is_empty()
        });
        self.settlements = settlements;
    }

    fn is_settled<T>(&self, source: RouteSource, settlement: &Settlement<T>) -> bool {
        let knows = |(node, number): (&NodeId, &u64)| {
            self.suspended.contains(node)
                || self.links.get(node).is_some_and(|peer| {
                    peer.is_exempt || (peer.outgoing.applied >= *number && !peer.outgoing.is_transferring(source))
                })
        };
        self.digest(source).is_some()
            && applied(&self.workers, &settlement.workers)
            && settlement.nodes.iter().all(knows)
    }
}
