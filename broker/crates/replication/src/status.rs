//! A replica's view of its group: the leader, and the progress of the members.

use std::collections::{BTreeMap, BTreeSet};

use mqtt_model::identity::NodeId;
use mqtt_storage::GroupLog;
use openraft::{RaftMetrics, ServerState};

use crate::raft::{Membership, Types};

/// A member has caught up while its log is at most this many entries behind.
const CAUGHT_UP_ENTRIES: u64 = 1_000;
/// A member that has caught up also lacks at most this many bytes of committed entries.
const CAUGHT_UP_BYTES: u64 = 8 << 20;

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
    pub(super) fn read(metrics: &RaftMetrics<Types>) -> ReplicationStatus {
        let membership = metrics.membership_config.membership();
        let matched = metrics.replication.iter().flatten();
        ReplicationStatus {
            voters: membership.voter_ids().map(NodeId).collect(),
            learners: membership.non_write_voter_ids().map(NodeId).collect(),
            joint: membership.get_joint_config().len() > 1,
            last_index: metrics.last_log_index,
            applied_index: metrics.last_applied.map(|id| id.index()),
            matched: matched.map(|(node, matched)| (NodeId(*node), matched.map(|id| id.index()))).collect(),
        }
    }

    /// Whether `node`'s log is at most `entries` behind. False on replicas that do not lead, since they cannot know.
    pub fn in_sync(&self, node: NodeId, entries: u64) -> bool {
        match (self.matched_by(node), self.last_index) {
            (Some(matched), Some(last)) => matched + entries >= last,
            _ => false,
        }
    }

    /// Whether `node` lacks so little of the leader's `log`, in entries and in bytes, that it could take the place of a voter at once.
    pub fn has_caught_up(&self, node: NodeId, log: &GroupLog) -> bool {
        let next = |last: Option<u64>| last.map_or(0, |last| last + 1);
        self.in_sync(node, CAUGHT_UP_ENTRIES)
            && log.bytes_in(next(self.matched_by(node))..next(self.applied_index)) <= CAUGHT_UP_BYTES
    }

    /// On a leader: the last entry that `node` is known to have.
    pub fn matched_by(&self, node: NodeId) -> Option<u64> {
        self.matched.iter().find(|(member, _)| *member == node)?.1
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

/// Whether the voters for which `counts` is true are a majority, in both configurations of a membership change.
pub(super) fn is_majority(membership: &Membership, counts: impl Fn(u64) -> bool) -> bool {
    let configurations = membership.membership().get_joint_config();
    let has_majority = |voters: &BTreeSet<u64>| 2 * voters.iter().filter(|id| counts(**id)).count() > voters.len();
    !configurations.is_empty() && configurations.iter().all(has_majority)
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

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use bytes::Bytes;
    use mqtt_model::identity::GroupId;
    use mqtt_storage::{Faults, Limits, Log, Options, SimulatedDisk};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn k12_a_member_that_lacks_few_but_large_entries_has_not_caught_up() {
        let test = async {
            let disk = Rc::new(SimulatedDisk::new(1, Faults::default()));
            let (log, _) = Log::open(disk, Options { identity: 1, limits: Limits::default() }).await.unwrap();
            let log = log.group(GroupId(1));
            log.append((0..4).map(|index| (index, Bytes::from(vec![0; CAUGHT_UP_BYTES as usize / 2]))), |_| {});
            let matched = vec![(NodeId(2), Some(0)), (NodeId(3), Some(2))];
            let status =
                ReplicationStatus { last_index: Some(3), applied_index: Some(3), matched, ..Default::default() };
            assert_eq!([2, 3].map(|node| status.has_caught_up(NodeId(node), &log)), [false, true]);
        };
        tokio::task::LocalSet::new().run_until(test).await;
    }
}
