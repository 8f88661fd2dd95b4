//! How far replicas are behind in time. At a low rate, one that has stopped lacks few entries for hours.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use mqtt_model::identity::NodeId;
use mqtt_replication::ReplicationStatus;
use tokio::time::Instant;

/// A voter is late when it has not stored an entry that was committed so long ago.
const STORED_WITHIN: Duration = Duration::from_secs(5);
/// It stays late until it is no further behind than this, so that one near the limit does not come and go.
const RETURNS_WITHIN: Duration = Duration::from_secs(2);
/// A replica is not ready to lead when it has not applied an entry that was committed so long ago.
pub(super) const APPLIED_WITHIN: Duration = Duration::from_secs(10);

const _: () = assert!(RETURNS_WITHIN.as_millis() < STORED_WITHIN.as_millis());
const _: () = assert!(STORED_WITHIN.as_millis() <= APPLIED_WITHIN.as_millis(), "`Commits` keeps no more");

/// The recent commit indexes of a shard, and when each was first seen.
#[derive(Default)]
pub(super) struct Commits(VecDeque<(Instant, u64)>);

/// The voters of a shard that are late, as its leader sees them in one term. The leader is one like the others: they commit without it.
#[derive(Default)]
pub(super) struct LateVoters {
    commits: Commits,
    late: BTreeSet<NodeId>,
}

impl Commits {
    pub(super) fn note(&mut self, committed: u64, now: Instant) {
        // A new leader may know of less, and after a recovery there may be less.
        self.0.retain(|(_, index)| *index <= committed);
        if self.0.back().is_none_or(|(_, index)| *index < committed) {
            self.0.push_back((now, committed));
        }
        while self.0.get(1).is_some_and(|(at, _)| *at + APPLIED_WITHIN <= now) {
            self.0.pop_front();
        }
    }

    /// The last entry that has been committed for at least `age`.
    pub(super) fn older_than(&self, age: Duration, now: Instant) -> Option<u64> {
        self.0.iter().rev().find(|(at, _)| *at + age <= now).map(|(_, index)| *index)
    }
}

impl LateVoters {
    pub(super) fn check(&mut self, status: &ReplicationStatus, now: Instant) -> &BTreeSet<NodeId> {
        if let Some(committed) = status.applied_index {
            self.commits.note(committed, now);
        }
        let is_late = |voter: &NodeId| {
            let age = if self.late.contains(voter) { RETURNS_WITHIN } else { STORED_WITHIN };
            status.matched_by(*voter) < self.commits.older_than(age, now)
        };
        self.late = status.voters.iter().copied().filter(is_late).collect();
        &self.late
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn k12_a_voter_is_late_by_the_age_of_what_it_lacks() {
        let (mut voters, began, voter) = (LateVoters::default(), Instant::now(), NodeId(2));
        for (second, committed, matched, is_late) in [
            (0, 7, 7, false),
            (600, 8, 7, false),
            (604, 9, 7, false),
            (605, 9, 7, true),
            (607, 10, 8, true),
            (608, 11, 9, false),
            (611, 12, 9, false),
            (612, 13, 10, false),
            (999, 13, 13, false),
        ] {
            let status = ReplicationStatus {
                voters: [voter].into(),
                applied_index: Some(committed),
                matched: vec![(voter, Some(matched))],
                ..ReplicationStatus::default()
            };
            let late = voters.check(&status, began + Duration::from_secs(second));
            assert_eq!(late.contains(&voter), is_late, "after {second} s");
        }
        assert_eq!(voters.commits.0.len(), 1);
    }
}
