//! What this node tells others: its own filters, and those of the shards that it leads.

use std::ops::Bound;
use std::sync::Arc;

use mqtt_model::filter_set::Digest;
use mqtt_model::identity::NodeId;

use super::lists::page;
use super::peers::{Outgoing, Stage};
use super::{RouteOut, Routes, ShardList, TransferFrame};
use crate::limits::ROUTE_PAGES_PER_TURN;
use crate::links::frames::{RouteFrame, RouteSource};

impl<W> Routes<W> {
    pub(super) fn announce(&mut self, source: RouteSource, filter: &Arc<str>, wanted: bool) {
        for peer in self.links.values_mut() {
            peer.outgoing.announce_change(source, filter.clone(), wanted);
        }
    }

    /// Sends a node what it has to be told; of lists, as much as one turn may take.
    pub(super) fn announce_waiting(&mut self, node: NodeId, is_crowded: impl Fn(NodeId) -> bool) -> Option<()> {
        let outgoing = &mut self.links.get_mut(&node)?.outgoing;
        self.out.extend(std::iter::from_fn(|| outgoing.next_changes()).map(|frame| RouteOut::Peer(node, frame)));
        if outgoing.has_changes() {
            return None;
        }
        let transfers: Vec<_> =
            outgoing.transfers.iter().map(|transfer| (transfer.source, transfer.stage.clone())).collect();
        let mut pages = if transfers.is_empty() || is_crowded(node) { 0 } else { ROUTE_PAGES_PER_TURN };
        for (source, stage) in transfers {
            match (stage, self.digest(source)) {
                (Stage::Offered, _) => None,
                _ if !self.may_announce(source) => self.abandon(node, source),
                (_, None) => None,
                (Stage::New, Some(digest)) => self.offer(node, source, digest),
                (Stage::Sending(after), Some(_)) => self.send_pages(node, source, after, &mut pages),
            };
        }
        let version = self.outgoing(node).filter(|outgoing| outgoing.transfers.is_empty())?.synced.take()?;
        self.out.push(RouteOut::Peer(node, RouteFrame::Synced { version }));
        Some(())
    }

    /// The digest of a list that this node announces; `None` while it is being read from its shard.
    pub(super) fn digest(&self, source: RouteSource) -> Option<Digest> {
        match source {
            RouteSource::Node => Some(self.my_digest),
            RouteSource::Shard { shard, term } => self
                .shards
                .get(&shard)
                .filter(|known| known.term == term && known.list.is_whole())
                .map(|known| known.list.digest()),
            RouteSource::Heard { shard, .. } => Some(self.shards.get(&shard)?.list.digest()),
        }
    }

    fn outgoing(&mut self, node: NodeId) -> Option<&mut Outgoing> {
        Some(&mut self.links.get_mut(&node)?.outgoing)
    }

    fn offer(&mut self, node: NodeId, source: RouteSource, digest: Digest) -> Option<()> {
        let outgoing = self.outgoing(node)?;
        outgoing.set_stage(source, Stage::Offered);
        let number = outgoing.next_number();
        self.out.push(RouteOut::Transfer(node, TransferFrame::Offer { number, source, digest }));
        Some(())
    }

    /// Ends the transfer of a list that the next leader has to announce.
    fn abandon(&mut self, node: NodeId, source: RouteSource) -> Option<()> {
        let number = self.outgoing(node)?.next_number();
        self.out.push(RouteOut::Peer(node, RouteFrame::Changes { number, source, changes: Vec::new() }));
        self.end_transfer(node, source);
        Some(())
    }

    /// Sends the filters after one of them, until the list, the peer's window or the `pages` of this turn end.
    fn send_pages(
        &mut self,
        node: NodeId,
        source: RouteSource,
        mut after: Option<Arc<str>>,
        pages: &mut usize,
    ) -> Option<()> {
        while *pages > 0 {
            let (number, (filters, ends)) =
                (self.outgoing(node)?.next_page_number()?, self.page(source, after.as_deref())?);
            *pages -= 1;
            self.has_more = true;
            if ends {
                self.out.push(RouteOut::Peer(node, RouteFrame::Whole { number, source, filters }));
                self.end_transfer(node, source);
                break;
            }
            after = filters.last().cloned();
            self.outgoing(node)?.set_stage(source, Stage::Sending(after.clone()));
            self.has_progress |= !self.settlements.is_empty() && !self.links.get(&node)?.is_exempt;
            // A part has no number of its own that the peer could acknowledge.
            let marker = RouteFrame::Changes { number, source: RouteSource::Node, changes: Vec::new() };
            self.out.extend([RouteFrame::Part { source, filters }, marker].map(|frame| RouteOut::Peer(node, frame)));
        }
        Some(())
    }

    /// Whether the list of a source is this node's to announce: of a shard that it led, only if it knows all of it.
    fn may_announce(&self, source: RouteSource) -> bool {
        let is_known = |shard, term| self.shards.get(&shard).filter(|known: &&ShardList| known.term == term);
        match source {
            RouteSource::Node => true,
            RouteSource::Shard { shard, term } => {
                is_known(shard, term).is_some_and(|known| known.list.is_whole() || self.led.get(&shard) == Some(&term))
            }
            RouteSource::Heard { shard, term, .. } => is_known(shard, term).is_some(),
        }
    }

    /// The filters of a source after one of them, and whether they are the last.
    pub(crate) fn page(&self, source: RouteSource, after: Option<&str>) -> Option<(Vec<Arc<str>>, bool)> {
        match source {
            RouteSource::Node => {
                let from = after.map_or(Bound::Unbounded, Bound::Excluded);
                Some(page(self.mine.range::<str, _>((from, Bound::Unbounded)).map(|(filter, _)| &**filter)))
            }
            RouteSource::Shard { shard, .. } | RouteSource::Heard { shard, .. } => {
                Some(self.shards.get(&shard)?.list.page(after))
            }
        }
    }
}
