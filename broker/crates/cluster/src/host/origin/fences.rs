//! The ways of a fence: `docs/internals/order.md`.
//!
//! A fence is a publish, with a part for each way. So one that a link has lost ends when it is overdue, and is no failure.

use std::collections::BTreeSet;

use mqtt_model::identity::{NodeId, NodeIncarnation, ShardId};
use mqtt_model::message::Message;
use mqtt_shard::bus::{Patience, RouteOwner, Targets};

use super::publishes::Receipt;
use super::{CommandStream, Origin, Publisher};
use crate::host::frames::ShardFrame;

impl Origin {
    /// Answers a publisher when the nodes among `targets` have what it has forwarded, and when they and this node have what the leaders
    /// of the shards among them have delivered.
    pub(crate) fn fence(&mut self, publisher: Publisher, fence: &Message, targets: &Targets) {
        let (me, key) = (self.io.me(), self.io.keys.next());
        let (mut nodes, mut leaders) = (BTreeSet::new(), BTreeSet::new());
        for target in targets {
            match *target {
                RouteOwner::Node(node) => nodes.extend([node]),
                RouteOwner::Shard(shard) => leaders.extend(self.known_leader(shard)),
                RouteOwner::Worker(_) => {}
            }
        }
        // This call is a part too, so that the fence cannot end before all others have begun.
        let parts = nodes.len() + leaders.len() * (nodes.len() + 1) + 1;
        self.publishes.begin(key, Receipt::new(publisher, Patience::None, fence), parts as u32, None);
        for node in &nodes {
            self.io.deps.forwarder.forward(*node, fence.clone(), Some(key));
        }
        for leader in leaders {
            for node in nodes.iter().chain([&me.node]) {
                self.pass_fence(me, key, vec![*node, leader]);
            }
        }
        self.end_part(key, Ok(0));
    }

    /// Sends a fence on its way. It leaves out a node without a link, to which nothing is in flight.
    pub(crate) fn pass_fence(&mut self, origin: NodeIncarnation, key: u64, mut via: Vec<NodeId>) {
        let next = std::iter::from_fn(|| via.pop()).find(|node| self.io.linked(*node).is_some());
        match next {
            Some(next) => self.io.send(next, ShardFrame::Fence { origin, key, via }),
            None if origin == self.io.me() => self.end_part(key, Ok(0)),
            None => self.io.send_to(origin, ShardFrame::Fence { origin, key, via }),
        }
    }

    pub(super) fn known_leader(&self, shard: ShardId) -> Option<NodeId> {
        let known = self.streams.get(&shard).and_then(CommandStream::leader);
        known.or_else(|| Some(self.io.deps.directory.leader(shard)?.0))
    }
}
