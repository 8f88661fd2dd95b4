//! Decides how a group gets from its current members to its target members: one step at a time, taken by its leader.
//!
//! Pure: from the replication status and the target to the next step. A voter is replaced only when its successor has
//! the log, and a configuration is proposed only when a majority of it can be reached.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use mqtt_model::identity::NodeId;
use mqtt_replication::ReplicationStatus;

/// A learner may become a voter when it is at most this many entries behind: it catches up within a round trip or two.
pub(crate) const IN_SYNC_ENTRIES: u64 = 100;

/// The members that a group should have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TargetMembership {
    /// The voters.
    pub voters: BTreeSet<NodeId>,
    /// The learners.
    pub learners: BTreeSet<NodeId>,
    /// The preferred leader.
    pub leader: Option<NodeId>,
}

impl TargetMembership {
    /// The same target without the nodes whose replica is damaged. A damaged replica has forgotten what it promised, so
    /// it may become a member again only after all its data is erased. If the healthy voters are not a majority, the
    /// group could not remove the damaged ones, and the target stays as it is.
    pub(crate) fn without(
        self,
        damaged: &BTreeSet<NodeId>,
        replication_status: &ReplicationStatus,
    ) -> TargetMembership {
        let sound: BTreeSet<NodeId> = replication_status.voters.difference(damaged).copied().collect();
        if damaged.is_empty() || 2 * sound.len() <= replication_status.voters.len() {
            return self;
        }
        let voters: BTreeSet<NodeId> = self.voters.difference(damaged).copied().collect();
        TargetMembership {
            voters: if voters.is_empty() { sound } else { voters },
            learners: self.learners.difference(damaged).copied().collect(),
            leader: self.leader.filter(|leader| !damaged.contains(leader)),
        }
    }
}

/// The next step of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Nothing to do, or nothing that can be done now.
    None,
    /// Start to replicate to a node.
    AddLearner(NodeId),
    /// Change the voters to exactly these.
    ChangeVoters(BTreeSet<NodeId>),
    /// Stop replicating to a learner.
    RemoveLearner(NodeId),
    /// Transfer the leadership to a voter.
    Transfer(NodeId),
}

/// The next step of the group that `me` leads. `usable` tells whether a node is reachable and may get replicas.
pub(crate) fn step(
    me: NodeId,
    replication_status: &ReplicationStatus,
    target: &TargetMembership,
    usable: impl Fn(NodeId) -> bool,
) -> Step {
    if replication_status.joint {
        // An earlier leader failed in the middle of a membership change. Proposing the same voters again completes it.
        return Step::ChangeVoters(target.voters.clone());
    }
    let in_sync = |node: NodeId| node == me || replication_status.in_sync(node, IN_SYNC_ENTRIES);
    let wanted = target.voters.union(&target.learners);
    let known = |node: &NodeId| replication_status.voters.contains(node) || replication_status.learners.contains(node);
    if let Some(missing) = wanted.copied().find(|node| !known(node) && usable(*node)) {
        return Step::AddLearner(missing);
    }
    if replication_status.voters != target.voters && !target.voters.is_empty() {
        let all_ready = target.voters.iter().all(|node| replication_status.voters.contains(node) || in_sync(*node));
        let working = target.voters.iter().filter(|node| usable(**node) && in_sync(**node)).count();
        if all_ready && working > target.voters.len() / 2 {
            // A leader that is to be removed transfers its leadership first, which avoids an election.
            if !target.voters.contains(&me)
                && let Some(successor) = successor(me, replication_status, &target.voters, &usable)
            {
                return Step::Transfer(successor);
            }
            return Step::ChangeVoters(target.voters.clone());
        }
        return Step::None;
    }
    let idle = |node: &&NodeId| !target.learners.contains(*node) && !target.voters.contains(*node);
    if let Some(idle) = replication_status.learners.iter().find(idle) {
        return Step::RemoveLearner(*idle);
    }
    successor(me, replication_status, &target.leader, usable).map_or(Step::None, Step::Transfer)
}

/// The voter among `candidates` that takes the leadership from `me`: the usable one with the longest log, if that is in sync.
pub(crate) fn successor<'c>(
    me: NodeId,
    replication_status: &ReplicationStatus,
    candidates: impl IntoIterator<Item = &'c NodeId>,
    usable: impl Fn(NodeId) -> bool,
) -> Option<NodeId> {
    let fit = |node: &NodeId| {
        let is_other_voter = *node != me && replication_status.voters.contains(node);
        is_other_voter && usable(*node) && replication_status.in_sync(*node, IN_SYNC_ENTRIES)
    };
    candidates.into_iter().copied().filter(fit).min_by_key(|node| Reverse(replication_status.matched_by(*node)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(nodes: &[u64]) -> BTreeSet<NodeId> {
        nodes.iter().copied().map(NodeId).collect()
    }

    fn replication_status(voters: &[u64], learners: &[u64], matched: &[(u64, u64)]) -> ReplicationStatus {
        ReplicationStatus {
            voters: set(voters),
            learners: set(learners),
            joint: false,
            last_index: Some(1_000),
            applied_index: Some(1_000),
            matched: matched.iter().map(|(node, index)| (NodeId(*node), Some(*index))).collect(),
        }
    }

    fn target(voters: &[u64]) -> TargetMembership {
        TargetMembership { voters: set(voters), ..TargetMembership::default() }
    }

    fn next(replication_status: &ReplicationStatus, target: &TargetMembership) -> Step {
        step(NodeId(1), replication_status, target, |_| true)
    }

    #[test]
    fn a_learner_votes_only_once_it_has_the_log() {
        let target = target(&[1, 2, 3]);
        assert_eq!(next(&replication_status(&[1], &[], &[]), &target), Step::AddLearner(NodeId(2)));
        let one = replication_status(&[1], &[2, 3], &[(2, 1_000), (3, 10)]);
        assert_eq!(next(&one, &target), Step::None);
        let both = replication_status(&[1], &[2, 3], &[(2, 1_000), (3, 950)]);
        assert_eq!(next(&both, &target), Step::ChangeVoters(set(&[1, 2, 3])));
        assert_eq!(next(&replication_status(&[1, 2, 3], &[], &[]), &target), Step::None);
    }

    #[test]
    fn nothing_is_sent_to_a_node_that_cannot_be_reached() {
        let target = target(&[1, 2, 3]);
        let receivers = |node| node != NodeId(2);
        let first = step(NodeId(1), &replication_status(&[1], &[], &[]), &target, receivers);
        assert_eq!(first, Step::AddLearner(NodeId(3)));
        let then = step(NodeId(1), &replication_status(&[1], &[3], &[(3, 1_000)]), &target, receivers);
        assert_eq!(then, Step::None);
    }

    #[test]
    fn a_dead_voter_is_replaced_once_its_successor_is_in_sync() {
        let receivers = |node| node != NodeId(3);
        let now = replication_status(&[1, 2, 3], &[4], &[(2, 1_000), (3, 5), (4, 1_000)]);
        let then = step(NodeId(1), &now, &target(&[1, 2, 4]), receivers);
        assert_eq!(then, Step::ChangeVoters(set(&[1, 2, 4])));
    }

    #[test]
    fn a_configuration_without_a_working_majority_is_not_entered() {
        let receivers = |node| node == NodeId(1);
        let now = replication_status(&[1, 2, 3, 4, 5], &[], &[(2, 1_000), (3, 1_000)]);
        assert_eq!(step(NodeId(1), &now, &target(&[1, 2, 3]), receivers), Step::None);
    }

    #[test]
    fn a_damaged_replica_is_taken_out_and_comes_back_as_one_that_is_new() {
        let whole = replication_status(&[1, 2, 3], &[], &[(2, 1_000), (3, 1_000)]);
        let without = target(&[1, 2, 3]).without(&set(&[3]), &whole);
        assert_eq!(next(&whole, &without), Step::ChangeVoters(set(&[1, 2])));
        let out = replication_status(&[1, 2], &[], &[(2, 1_000)]);
        assert_eq!(next(&out, &without), Step::None, "it stays out until it is empty");
        let early = replication_status(&[1, 2], &[3], &[(2, 1_000), (3, 0)]);
        assert_eq!(next(&early, &without), Step::RemoveLearner(NodeId(3)));
        let empty = target(&[1, 2, 3]).without(&set(&[]), &out);
        assert_eq!(next(&out, &empty), Step::AddLearner(NodeId(3)));
    }

    #[test]
    fn a_damaged_replica_goes_even_where_it_was_to_be_the_only_one() {
        let shrinking = replication_status(&[1, 2, 3], &[], &[(2, 1_000), (3, 1_000)]);
        assert_eq!(target(&[3]).without(&set(&[3]), &shrinking).voters, set(&[1, 2]));
    }

    #[test]
    fn nobody_is_taken_out_without_a_majority_that_is_sound() {
        let whole = replication_status(&[1, 2, 3], &[], &[(2, 1_000), (3, 1_000)]);
        assert_eq!(target(&[1, 2, 3]).without(&set(&[2, 3]), &whole), target(&[1, 2, 3]));
        let two = replication_status(&[1, 2], &[], &[(2, 1_000)]);
        assert_eq!(target(&[1, 2]).without(&set(&[2]), &two), target(&[1, 2]));
        let alone = replication_status(&[1], &[], &[]);
        assert_eq!(target(&[1]).without(&set(&[1]), &alone), target(&[1]), "a sole copy");
        let five = replication_status(&[1, 2, 3, 4, 5], &[], &[(2, 1_000), (3, 1_000), (4, 1_000), (5, 1_000)]);
        let without = target(&[1, 2, 3, 4, 5]).without(&set(&[4, 5]), &five);
        assert_eq!(next(&five, &without), Step::ChangeVoters(set(&[1, 2, 3])));
    }

    #[test]
    fn a_leader_that_is_to_go_hands_over_first() {
        let now = replication_status(&[1, 2, 3], &[4], &[(2, 990), (3, 1_000), (4, 1_000)]);
        assert_eq!(next(&now, &target(&[2, 3, 4])), Step::Transfer(NodeId(3)));
    }

    #[test]
    fn leadership_goes_where_it_shall_be_only_when_all_else_is_done() {
        let mut target = target(&[1, 2, 3]);
        target.leader = Some(NodeId(2));
        let now = replication_status(&[1, 2, 3], &[9], &[(2, 1_000), (3, 1_000)]);
        assert_eq!(next(&now, &target), Step::RemoveLearner(NodeId(9)));
        let now = replication_status(&[1, 2, 3], &[], &[(2, 1_000), (3, 1_000)]);
        assert_eq!(next(&now, &target), Step::Transfer(NodeId(2)));
        let batched = replication_status(&[1, 2, 3], &[], &[(2, 990), (3, 1_000)]);
        assert_eq!(next(&batched, &target), Step::Transfer(NodeId(2)));
        let late = replication_status(&[1, 2, 3], &[], &[(2, 899), (3, 1_000)]);
        assert_eq!(next(&late, &target), Step::None);
    }

    #[test]
    fn a_change_that_a_dead_leader_left_half_done_is_ended() {
        let mut now = replication_status(&[1, 2, 3], &[], &[(2, 1_000), (3, 1_000)]);
        now.joint = true;
        assert_eq!(next(&now, &target(&[1, 2, 3])), Step::ChangeVoters(set(&[1, 2, 3])));
    }
}
