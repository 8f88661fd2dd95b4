//! The wait of a new cluster for its replicas (K1). The founder begins with the only copy of everything, so nobody serves until the others
//! have theirs.
//!
//! The control state says only that the cluster waits. For how many it waits follows the leader's configuration, so that a person can
//! still decide for fewer. Deliberately absent: any wait of a cluster that has served.

use std::collections::BTreeSet;

use mqtt_model::identity::NodeId;

use crate::control::placement;
use crate::control::state::Control;
use crate::control::status::Overview;
use crate::node::ClusterNode;

impl ClusterNode {
    pub(super) fn is_forming(&self) -> bool {
        self.control().is_some_and(|control| control.is_forming)
    }

    /// How many nodes a new cluster waits for, if it can place replicas on so many. While that is unknown, it waits too.
    pub(super) fn nodes_awaited(&self) -> Result<usize, String> {
        Ok((self.config.nodes_awaited)()?.unwrap_or_else(|| self.links.nodes_known()))
    }

    /// Whether the control group, which has these `voters`, and every shard have the replicas that a new cluster waits for.
    pub(super) fn has_formed(&self, control: &Control, voters: &BTreeSet<NodeId>, overview: &Overview) -> bool {
        let Ok(replicas) = self.replicas_awaited(control) else { return false };
        let whole = overview.shards.values().filter(|(_, report)| report.in_sync.len() >= replicas);
        voters.len() >= replicas && whole.count() == usize::from(control.shards)
    }

    /// Why this node is not ready, while the cluster waits.
    pub(super) fn describe_forming(&self) -> Option<String> {
        let control = self.control().filter(|control| control.is_forming)?;
        let (replicas, members) = match self.replicas_awaited(&control) {
            Ok(replicas) => (replicas, control.members.len()),
            Err(why) => return Some(format!("belongs to a new cluster, which does not know its size: {why}")),
        };
        let remedy = match members < replicas {
            true => format!(", and has {members} of {replicas} nodes; start the others, or configure fewer"),
            false => String::new(),
        };
        Some(format!("belongs to a new cluster, which serves when each shard has {replicas} replicas{remedy}"))
    }

    fn replicas_awaited(&self, control: &Control) -> Result<usize, String> {
        Ok(placement::factor_among(control, self.nodes_awaited()?))
    }
}
