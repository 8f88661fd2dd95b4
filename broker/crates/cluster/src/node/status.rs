//! This node's status for administrators, and the reason why it is not ready.

use std::time::Duration;

use mqtt_model::identity::GroupId;
use mqtt_storage::{Health, Log};
use tokio::time::Instant;

use crate::control::status::{DamagedReplica, Stage, Status};
use crate::node::ClusterNode;
use crate::node::restore::describe_restore;

/// After a write failed for want of space, the disk counts as full for this long, even if smaller writes succeed. A
/// replica that a full disk has stopped tries again within five seconds, so the report stays until the disk has space.
const FULL_FOR: Duration = Duration::from_secs(10);

/// The health of the log, except that a full disk stays reported for [`FULL_FOR`].
#[derive(Default)]
pub(super) struct DiskHealth {
    writes_without_space: u64,
    full_until: Option<Instant>,
}

impl DiskHealth {
    pub(super) fn check(&mut self, log: &Log) -> Health {
        let (health, failures, now) = (log.health(), log.writes_without_space(), Instant::now());
        if std::mem::replace(&mut self.writes_without_space, failures) != failures || health == Health::Full {
            self.full_until = Some(now + FULL_FOR);
        }
        match health {
            Health::Healthy if log.is_full() || self.full_until.is_some_and(|until| now < until) => Health::Full,
            health => health,
        }
    }
}

impl ClusterNode {
    pub(super) fn status(&self, storage: Health) -> Status {
        let (voters, overview) = (self.replicas.status(GroupId::CONTROL).voters, self.membership.borrow().overview());
        let mut status =
            self.control().map(|control| Status::describe(&control, &voters, &overview)).unwrap_or_default();
        if !self.has_lease() {
            status.without_contact();
        }
        if status.cluster == 0 {
            // The volume names the cluster before the control group is loaded.
            status.cluster = self.own_cluster().unwrap_or(0);
        }
        status.cluster_version = self.cluster_version();
        status.name.clone_from(&self.config.name);
        status.empty = !self.has_belonged();
        status.left = self.membership.borrow().has_left();
        status.serving = self.membership.borrow().serves();
        status.must_restore = self.must_restore();
        status.restoring = self.open_restore().is_some();
        status.draining = self.membership.borrow().is_draining();
        status.linked = self.links.nodes().len();
        status.forwards_dropped = self.forwards.borrow().dropped();
        status.unsettled = self.routes.borrow().unsettled();
        (status.damaged, status.rebuilt) = self.rebuilds.borrow().progress();
        status.totals = self.host().totals();
        status.commits = self.host().commit_latencies();
        status.overflows = self.host().overflows();
        status.syncs = self.log.sync_latencies();
        status.storage = storage;
        status.fill = self.log.fill().unwrap_or_default();
        status.not_ready = self.why_not_ready(&status);
        status
    }

    fn why_not_ready(&self, status: &Status) -> String {
        // If the other replicas of a shard work, they serve it.
        let hinders = |(group, replica): &(&GroupId, &DamagedReplica)| {
            **group == GroupId::CONTROL || replica.stage == Stage::Stuck
        };
        if status.left {
            "has left the cluster".into()
        } else if status.draining {
            "drains".into()
        } else if let Some((group, replica)) = status.damaged.iter().find(hinders) {
            replica.describe(*group)
        } else if let Health::Failed(reason) = &status.storage {
            format!("its disk has failed ({reason}): it takes nothing until the process is started again")
        } else if status.cluster == 0 || self.joined().is_none() {
            self.describe_outside()
        } else if !self.has_lease() {
            "has no contact with a majority of the cluster".into()
        } else if let Some(restore) = self.open_restore() {
            describe_restore(&restore)
        } else if status.serving {
            // Shards without a leader do not make this node unready: it can serve the other shards, and no other node
            // could serve these.
            String::new()
        } else if let Some(missing) = self.describe_missing_link() {
            format!("does not know all routes yet: {missing}")
        } else if status.without_leader > 0 {
            format!(
                "does not know all routes yet: shards without a leader: {}; if that lasts, `mqtt-broker recover` says why",
                status.without_leader
            )
        } else {
            "does not know all routes yet".into()
        }
    }

    /// Names a member that is alive and has no link to this node, and the reason.
    fn describe_missing_link(&self) -> Option<String> {
        let control = self.control()?;
        let member = control.reachable().find(|member| !self.reaches(member.origin.node))?;
        let why = self.links.failure(&member.address).map(|why| format!(" ({why})")).unwrap_or_default();
        Some(format!("no link to {} at {}{why}", member.name, member.address))
    }
}
