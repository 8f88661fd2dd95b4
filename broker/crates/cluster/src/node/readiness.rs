//! Whether this node is ready to lead: its store works, it knows all routes, and its replicas have applied what their leaders have
//! committed. Having the log is not enough, since a new leader answers nothing until it has applied that.
//!
//! The node says what it lacks in each report. Until then leaders hand it no shard, and the cluster is not `failover_ready`.

use std::collections::BTreeMap;

use mqtt_model::identity::{GroupId, NodeId, ShardId};
use tokio::time::Instant;

use crate::control::leases::Contact;
use crate::control::status::LACKS_ROOM;
use crate::node::ClusterNode;
use crate::node::lag::{APPLIED_WITHIN, Commits};

/// A replica that has caught up counts as such until it is so many entries or [`APPLIED_WITHIN`] behind, so that readiness does not
/// follow each burst.
const LAG_ENTRIES_MAX: u64 = 4_000;

/// The shards whose replicas on this node have caught up.
#[derive(Default)]
pub(super) struct Readiness(BTreeMap<ShardId, Commits>);

impl Readiness {
    /// Whether a replica has caught up. `applied` is `None` while it is empty or loads its snapshot.
    fn check(&mut self, shard: ShardId, applied: Option<u64>, committed: u64, now: Instant) -> bool {
        let lag_max = if self.0.contains_key(&shard) { LAG_ENTRIES_MAX } else { 0 };
        let commits = self.0.entry(shard).or_default();
        commits.note(committed, now);
        let has_caught_up = applied.is_some_and(|applied| applied + lag_max >= committed)
            && applied >= commits.older_than(APPLIED_WITHIN, now);
        if !has_caught_up {
            self.0.remove(&shard);
        }
        has_caught_up
    }
}

impl ClusterNode {
    /// Whether the process that this node hears under an id is the member that has reported to be ready, and is not on probation.
    pub(super) fn is_ready_to_lead(&self, node: NodeId) -> bool {
        let Some(control) = self.control() else { return false };
        let is_present = |origin| self.contact(origin) == Contact::Heard && !control.suspensions.contains_key(&origin);
        control.members.get(&node).is_some_and(|member| is_present(member.origin))
            && self.membership.borrow().overview().is_ready(node)
            && !self.is_on_probation(node)
    }

    /// What this node lacks before it may lead; empty if it is ready.
    pub(super) fn describe_catching_up(&self, readiness: &mut Readiness) -> String {
        let (control, overview) = (self.control().unwrap_or_default(), self.membership.borrow().overview());
        let me = self.myself().node;
        let is_behind = |shard: &ShardId| {
            let group = GroupId::of_shard(*shard);
            // A shard without a leader is reported as such, and must not keep the node from leading others. Nor must a damaged replica,
            // once its leader has removed it, and so reports that the shard lacks a replica.
            let Some((_, report)) = overview.shards.get(shard) else { return false };
            if self.log.group(group).damage().is_some() {
                return report.voters.contains(&me);
            }
            let committed = report.promised.values().max().copied().unwrap_or(0);
            !readiness.check(*shard, self.replicas.status(group).applied_index, committed, Instant::now())
        };
        let behind = control.placed_on(me).filter(is_behind).count();
        match self.replicas.snapshot_progress() {
            _ if let Some(reason) = self.stall.borrow().reason() => format!("cannot store anything: {reason}"),
            progress if !progress.is_empty() => progress,
            _ if behind > 0 && self.lacks_room_for_replicas(&control, &overview) => LACKS_ROOM.into(),
            _ if behind > 0 => format!("loads or replays {behind} shards"),
            _ if !self.knows_routes() || overview.members.is_empty() => "fetches the routes".into(),
            _ => String::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn k12_a_replica_that_stops_applying_is_not_ready_however_little_it_lacks() {
        let (mut readiness, began) = (Readiness::default(), Instant::now());
        for (second, applied, committed, is_ready) in [
            (0, 4, 5, false),
            (1, 5, 5, true),
            (60, 5, 6, true),
            (69, 5, 7, true),
            (70, 5, 7, false),
            (71, 6, 7, false),
            (72, 7, 7, true),
            (99, 3, 3, true),
        ] {
            let now = began + Duration::from_secs(second);
            assert_eq!(readiness.check(ShardId(0), Some(applied), committed, now), is_ready, "after {second} s");
        }
    }
}
