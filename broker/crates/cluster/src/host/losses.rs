//! When this node has lost each of the others. Their wills come later, and give way to the values retained in between (K8).

use std::collections::BTreeMap;

use mqtt_model::identity::NodeId;
use tokio::time::Instant;

pub(super) struct Losses {
    /// A node that was never linked was lost before this one started.
    started: Instant,
    /// The last loss of each node; of this node, the end of its last incarnation.
    last: BTreeMap<NodeId, Instant>,
    /// Nodes whose link has not timed out yet.
    silent: BTreeMap<NodeId, Instant>,
}

impl Losses {
    pub(super) fn new() -> Losses {
        Losses { started: Instant::now(), last: BTreeMap::new(), silent: BTreeMap::new() }
    }

    pub(super) fn set_silent(&mut self, silent: Vec<(NodeId, Instant)>) {
        self.silent = silent.into_iter().collect();
    }

    pub(super) fn add(&mut self, node: NodeId) {
        self.last.insert(node, self.silent.remove(&node).unwrap_or_else(Instant::now));
    }

    /// When an incarnation of a node was lost; `None` while it is heard.
    pub(super) fn time(&self, node: NodeId, is_linked: bool) -> Option<Instant> {
        let time = if is_linked { self.silent.get(&node) } else { self.last.get(&node).or(Some(&self.started)) };
        time.copied()
    }
}
