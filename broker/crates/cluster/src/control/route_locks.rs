//! Locks on the routes of shards that have lost their majority. No SUBSCRIBE of a locked shard is answered, so a copy of its routes that
//! a node has made under a lock is complete for as long as that lock lasts (K6).
//!
//! Deliberately absent: when a shard is locked, and the copies (`node::route_locks`).

use mqtt_model::identity::ShardId;
use serde::{Deserialize, Serialize};

use crate::control::capabilities::Capabilities;
use crate::control::state::{Control, ControlAnswer};

/// A change of the locks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RouteLockStep {
    /// These shards have no leader. One that is locked keeps its lock.
    Lock(Vec<ShardId>),
    /// These shards have a leader again.
    Unlock(Vec<ShardId>),
}

impl Control {
    /// True if the state has changed.
    pub(super) fn step_route_locks(&mut self, step: &RouteLockStep) -> Result<bool, ControlAnswer> {
        if !self.cluster_version.has_route_locks() {
            return Err(ControlAnswer::Refused);
        }
        let before = self.route_locks.len();
        match step {
            RouteLockStep::Lock(shards) => {
                for shard in shards.iter().filter(|shard| shard.0 < self.shards) {
                    self.route_locks.entry(*shard).or_insert(self.version + 1);
                }
            }
            RouteLockStep::Unlock(shards) => self.route_locks.retain(|shard, _| !shards.contains(shard)),
        }
        Ok(self.route_locks.len() != before)
    }
}

#[cfg(test)]
mod tests {
    use mqtt_model::cluster_version::ClusterVersion::{V6, V7};
    use mqtt_replication::StateMachine as _;

    use super::RouteLockStep::{Lock, Unlock};
    use super::*;
    use crate::control::state::ControlCommand;

    const SHARD: ShardId = ShardId(1);

    #[test]
    fn each_lock_of_a_shard_has_another_version_and_outlasts_a_snapshot() {
        let mut control = Control { cluster_version: V7, shards: 2, ..Control::default() };
        for (step, lock) in [
            (Lock(vec![SHARD, ShardId(2)]), Some(1)),
            (Lock(vec![SHARD]), Some(1)),
            (Unlock(vec![SHARD]), None),
            (Lock(vec![SHARD]), Some(3)),
        ] {
            Control::apply(&mut control, &ControlCommand::RouteLocks(step));
            let mut restored = Control::default();
            restored.restore(&control.snapshot().to_bytes()).unwrap();
            assert_eq!(restored.route_locks, lock.map(|version| (SHARD, version)).into_iter().collect());
        }
    }

    #[test]
    fn an_older_cluster_version_has_no_locks() {
        let mut control = Control { cluster_version: V6, shards: 2, ..Control::default() };
        let answer = Control::apply(&mut control, &ControlCommand::RouteLocks(Lock(vec![SHARD])));
        assert_eq!((answer, control.route_locks.len()), (ControlAnswer::Refused, 0));
    }
}
