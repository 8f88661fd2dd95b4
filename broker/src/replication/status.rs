//! What a replica knows about its group: the leader, and the progress of the members.

use std::collections::{BTreeMap, BTreeSet};

use openraft::{RaftMetrics, ServerState};

use crate::identity::NodeId;
use crate::replication::raft::Types;

/// The leader of a group, as this replica knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The Raft term.
    pub term: u64,
    /// The leader, if one is known.
    pub leader: Option<NodeId>,
    /// This replica was elected. A leader that is cut off from the others still believes so, but its proposals fail.
    pub is_leader: bool,
    /// This replica leads and has applied everything committed before its term.
    pub ready: bool,
    /// Why the group has stopped on this node, usually a failed disk. It is opened again when the disk accepts writes.
    pub failed: Option<String>,
}

/// The progress of a group's members, as its leader knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplicationStatus {
    /// The voters. During a membership change, those of both configurations.
    pub voters: BTreeSet<NodeId>,
    /// The learners.
    pub learners: BTreeSet<NodeId>,
    /// A membership change is in its joint phase.
    pub joint: bool,
    /// The last entry in this replica's log.
    pub last_index: Option<u64>,
    /// The last entry applied here.
    pub applied_index: Option<u64>,
    /// On a leader: the last entry known to be in the log of each other member.
    pub matched: Vec<(NodeId, Option<u64>)>,
}

impl ReplicationStatus {
    /// Whether `node`'s log is at most `entries` behind. False on replicas that do not lead, since they cannot know.
    pub fn in_sync(&self, node: NodeId, entries: u64) -> bool {
        let matched = self.matched.iter().find(|(member, _)| *member == node).and_then(|(_, matched)| *matched);
        match (matched, self.last_index) {
            (Some(matched), Some(last)) => matched + entries >= last,
            _ => false,
        }
    }

    /// On a leader: whether a majority of the voters has all applied entries, among those for which `counts` is true.
    pub fn has_majority_of(&self, counts: impl Fn(NodeId) -> bool) -> bool {
        let is_behind = |node: NodeId| self.matched.iter().any(|(of, last)| *of == node && *last < self.applied_index);
        2 * self.voters.iter().filter(|voter| counts(**voter) && !is_behind(**voter)).count() > self.voters.len()
    }

    /// On a leader: for each voter, the last committed entry that it has reported as durable. The voter must never have
    /// less again.
    pub fn promised(&self) -> BTreeMap<NodeId, u64> {
        let committed = self.applied_index.unwrap_or(0);
        let voters = self.matched.iter().filter(|(node, _)| self.voters.contains(node));
        voters.filter_map(|(node, matched)| Some((*node, (*matched)?.min(committed)))).collect()
    }
}

impl Leadership {
    pub(super) fn read(metrics: &RaftMetrics<Types>) -> Leadership {
        let is_leader = metrics.state == ServerState::Leader && metrics.current_leader == Some(metrics.id);
        Leadership {
            term: metrics.current_term,
            leader: metrics.current_leader.map(NodeId),
            is_leader,
            ready: is_leader && metrics.last_applied.is_some_and(|id| id.leader_id.term == metrics.current_term),
            failed: None,
        }
    }
}

/// Whether this replica alone decides what is committed, now and according to its log.
pub(super) fn is_sole_voter(metrics: &RaftMetrics<Types>) -> bool {
    metrics.membership_config.membership().voter_ids().eq([metrics.id])
}

/// Whether this replica leads a group without other members.
pub(super) fn leads_alone(metrics: &RaftMetrics<Types>) -> bool {
    let membership = metrics.membership_config.membership();
    Leadership::read(metrics).is_leader && membership.nodes().all(|(member, ())| *member == metrics.id)
}

impl ReplicationStatus {
    pub(super) fn read(metrics: &RaftMetrics<Types>) -> ReplicationStatus {
        let membership = metrics.membership_config.membership();
        let matched = metrics.replication.iter().flatten();
        ReplicationStatus {
            voters: membership.voter_ids().map(NodeId).collect(),
            learners: membership.learner_ids().map(NodeId).collect(),
            joint: membership.get_joint_config().len() > 1,
            last_index: metrics.last_log_index,
            applied_index: metrics.last_applied.map(|id| id.index()),
            matched: matched.map(|(node, matched)| (NodeId(*node), matched.map(|id| id.index()))).collect(),
        }
    }
}
