//! This node's status for administrators, and the reason why it is not ready.

use std::time::Duration;

use mqtt_model::identity::GroupId;
use mqtt_shard::space::Outlook;
use mqtt_storage::{Fill, Health, Log};
use tokio::time::Instant;

use crate::control::status::{DamagedReplica, FillCause, Stage, Status};
use crate::node::ClusterNode;
use crate::node::restore::describe_restore;

/// After a write failed for want of space, the disk counts as full for this long, even if smaller writes succeed. A
/// replica that a full disk has stopped tries again within five seconds, so the report stays until the disk has space.
const FULL_FOR: Duration = Duration::from_secs(10);
/// Foreign data matters when it takes one part in so many of the room.
const FOREIGN_PARTS: u64 = 8;
/// Below this fill level, the node's own files are no danger: history, garbage and the log give way.
const OWN_DATA_PERCENT: u64 = 98;
/// Live data is over its limit when it exceeds it by one part in so many, which is more than arrives before an order takes effect.
const EXCESS_PARTS: u64 = 16;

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
        status.losses = self.rebuilds.borrow().losses();
        let with_lost_segments = self.replicas.all().into_iter().filter(|(_, replica)| replica.has_lost_segments());
        status.lost_segments = with_lost_segments.map(|(group, _)| group).collect();
        if status.not_failover_ready.is_empty() {
            let damage = status.describe_damaged().next();
            status.not_failover_ready = damage.or_else(|| self.describe_cut()).unwrap_or_default();
        }
        self.host().add_figures(&mut status);
        status.syncs = self.log.sync_latencies();
        status.storage = storage;
        status.weak_standbys = self.log.weak_standbys();
        status.fill = self.log.fill().unwrap_or_default();
        (status.fill.percent, status.fill_cause) =
            fill_level(status.fill, occupant(&self.log), status.outlook.as_ref());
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
            format!("has damage: {}", replica.describe(*group))
        } else if let Health::Failed(reason) = &status.storage {
            format!("its disk has failed ({reason}): it takes nothing until the process is started again")
        } else if let Some(withdrawal) = self.describe_withdrawal().filter(|_| !status.serving) {
            withdrawal + &self.describe_missing_link().map(|missing| format!(": {missing}")).unwrap_or_default()
        } else if status.cluster == 0 || self.joined().is_none() {
            self.describe_outside()
        } else if !self.has_lease() {
            let others_serve = self.links.nodes().into_iter().any(|node| self.probes.borrow().is_fit(node));
            match self.describe_missing_link().filter(|_| others_serve) {
                Some(missing) => format!("has no contact with the leader of the control group: {missing}"),
                None => "has no contact with a majority of the cluster".into(),
            }
        } else if let Some(restore) = self.open_restore() {
            describe_restore(&restore)
        } else if let Some(forming) = self.describe_forming() {
            forming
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

/// What would be to blame if the store itself ran out of space.
fn occupant(log: &Log) -> FillCause {
    match log.queue_room() {
        _ if log.dead_bytes() > 0 => FillCause::DeadRows,
        Some(room) if room.now_bytes < room.alone_bytes - room.alone_bytes / FOREIGN_PARTS => FillCause::ForeignData,
        _ => FillCause::OwnData,
    }
}

/// The percentage that is 100 where the first message is dropped or refused: by the limit of the queues, or by the store itself.
fn fill_level(fill: Fill, occupant: FillCause, outlook: Option<&Outlook>) -> (u64, FillCause) {
    let Some(outlook) = outlook else { return (fill.percent, occupant) };
    let is_own = occupant == FillCause::OwnData;
    let of_store = if is_own && fill.percent < OWN_DATA_PERCENT { 0 } else { fill.percent };
    let is_store_first = fill.is_full || of_store > outlook.percent;
    let is_over = outlook.used_bytes > outlook.limit_bytes + outlook.limit_bytes / EXCESS_PARTS;
    let cause = match occupant {
        FillCause::OwnData if is_over => FillCause::OverLimit,
        FillCause::OwnData if !is_store_first => FillCause::Queues,
        _ => occupant,
    };
    (of_store.max(outlook.percent).min(100), cause)
}

#[cfg(test)]
mod tests {
    use super::FillCause::*;
    use super::*;

    #[test]
    fn the_fill_level_is_that_of_the_queues_unless_the_store_runs_out_first() {
        let level = |percent, occupant, used_bytes: u64| {
            let outlook = Outlook { percent: used_bytes.min(99), used_bytes, limit_bytes: 100, ..Outlook::default() };
            fill_level(Fill { percent, is_full: percent == 100, ..Fill::default() }, occupant, Some(&outlook))
        };
        assert_eq!(level(70, OwnData, 80), (80, Queues));
        assert_eq!(level(90, OwnData, 5), (5, Queues), "history gives way");
        assert_eq!(level(100, OwnData, 5), (100, OwnData));
        assert_eq!(level(90, ForeignData, 5), (90, ForeignData));
        assert_eq!(level(50, ForeignData, 85), (85, ForeignData));
        assert_eq!(level(100, OwnData, 130), (100, OverLimit));
    }
}
