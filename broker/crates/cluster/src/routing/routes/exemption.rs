//! A node that starts has millions of filters to fetch, and no request elsewhere waits for that.
//!
//! It asks each peer for an exemption. When it has all lists, it ends the exemptions, and only then synchronizes like a member that was
//! suspended (K6). By then that takes one digest for each list.

use mqtt_model::identity::NodeId;

use super::{RouteOut, Routes, TransferFrame};

/// Whether a peer lets requests settle without this node.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Exemption {
    #[default]
    None,
    Begun,
    Ending,
}

impl<W> Routes<W> {
    /// Asks a newly linked peer not to wait for this node, which must not serve before [`RouteOut::Fetched`].
    pub(crate) fn begin_exemption(&mut self, node: NodeId) {
        if let Some(peer) = self.links.get_mut(&node) {
            (peer.own_exemption, self.is_exempt) = (Exemption::Begun, true);
            self.out.push(RouteOut::Transfer(node, TransferFrame::BeginExemption));
        }
    }

    /// Whether some peer may let requests settle without this node.
    pub(crate) fn is_exempt(&self) -> bool {
        self.is_exempt
    }

    /// Ends the exemptions once no list is arriving.
    pub(super) fn end_exemptions(&mut self) {
        if !self.is_exempt || self.links.keys().any(|node| self.is_receiving(*node)) {
            return;
        }
        for (node, peer) in self.links.iter_mut().filter(|(_, peer)| peer.own_exemption == Exemption::Begun) {
            peer.own_exemption = Exemption::Ending;
            self.out.push(RouteOut::Transfer(*node, TransferFrame::EndExemption));
        }
        if self.links.values().all(|peer| peer.own_exemption == Exemption::None) {
            self.is_exempt = false;
            self.out.push(RouteOut::Fetched);
        }
    }
}
