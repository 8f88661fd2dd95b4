//! Raises the data of an older release to the oldest cluster version that serves, after a stop of all nodes. `docs/internals/versions.md`
//! says why each step is safe.
//!
//! 1. A node with such data links only to nodes of this release, and starts only its replica of the control group.
//! 2. The control leader waits for a link to every member, and then raises the version. Until then it admits and proposes nothing else.
//! 3. A node that has applied this starts its shards. The leader of each raises its log before any command (`host/leaders`).
//!
//! Deliberately absent: a conversion of files. A stopped node does not know which of its last entries are committed.

use std::rc::Rc;
use std::time::Duration;

use mqtt_model::cluster_version::ClusterVersion;
use tokio::time::Instant;

use crate::control::state::{Control, ControlCommand};
use crate::links::incompatible::WAYS_FORWARD;
use crate::node::{BEAT, ClusterNode, next_beat};

/// Members that are started together have this long to link before one is logged as missing.
const QUIET_FOR: Duration = Duration::from_secs(3);

impl ClusterNode {
    /// Whether this node's data has a version that does not serve.
    pub(super) fn is_migrating(&self) -> bool {
        self.cluster_version().needs_migration()
    }

    /// Raises the version whenever this node leads a control group that needs it, and logs who is missing.
    pub(super) async fn migration_loop(self: Rc<Self>, first_beat: Instant) {
        let mut logged = None;
        while self.control.borrow().cluster_version().is_none_or(ClusterVersion::needs_migration) {
            next_beat(first_beat, BEAT).await;
            if let Some(checked) = self.migratable_version() {
                let version = ClusterVersion::OLDEST_SERVING;
                tracing::info!(
                    cluster_version = version.number(),
                    "all members are linked; raising the cluster version"
                );
                self.propose(ControlCommand::SetVersion { version, checked }).await;
            }
            let wait = self.describe_migration().filter(|_| first_beat.elapsed() >= QUIET_FOR);
            if let Some(wait) = wait.as_ref().filter(|_| wait != logged) {
                tracing::warn!("{wait}");
            }
            logged = wait;
        }
    }

    /// The version of the control state, if this node leads it, it needs the migration, and all of its members are linked.
    fn migratable_version(&self) -> Option<u64> {
        let group = self.control.borrow().group().filter(|group| group.leadership().borrow().ready)?;
        let is_due = |control: &Control| {
            control.cluster != 0
                && control.cluster_version.needs_migration()
                && control.members.keys().all(|node| self.reaches(*node))
        };
        group.with(|control| is_due(control).then_some(control.version))
    }

    /// What the migration waits for, and the remedy; `None` if there is no migration.
    pub(super) fn describe_migration(&self) -> Option<String> {
        let (from, to) = (self.cluster_version(), ClusterVersion::OLDEST_SERVING);
        if !from.needs_migration() {
            return None;
        }
        let (members, _) = self.volume.borrow().latest_members(self.control());
        let missing = members.into_iter().filter(|member| !self.reaches(member.node));
        let mut missing = Vec::from_iter(missing.map(|member| member.name));
        missing.sort();
        Some(match missing.is_empty() {
            true => format!("waits until the control group has raised the cluster version from {from} to {to}"),
            false => format!(
                "the data has cluster version {from}, and is raised to {to} only when every member runs this release; missing: {}. \
                 To upgrade, {WAYS_FORWARD}. You can go back to the earlier release unless a node has logged that it raises the \
                 version. A member that is gone must first leave under the earlier release, and one that has lost its data must be \
                 rebuilt there",
                missing.join(", ")
            ),
        })
    }
}
