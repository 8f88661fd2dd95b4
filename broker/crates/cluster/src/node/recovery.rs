//! Recovery after a majority is gone for good: what would be lost, who has the newest log, and one step after the other.
//!
//! Nothing here happens by itself. A person names the members that are given up; then
//!
//! 1. the control group, if it has no majority, resumes from the replica with the newest log;
//! 2. the members that were given up lose their places, and all others begin new incarnations;
//! 3. each shard that finds no leader resumes from the replica with the newest log, or begins empty if none is left.
//!
//! Whatever ends this in between, the same command resumes from there. A member that was given up and comes back is told so, keeps its
//! data and serves nobody (`identity`).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mqtt_model::identity::{GroupId, NodeId, ShardId};
use tokio::time::{Instant, sleep};

use crate::control::recovery::Survivor;
use crate::control::rpc::{ControlRequest, ControlResponse, ReplicaEnd};
use crate::control::state::{Control, ControlAnswer};
use crate::node::ClusterNode;

/// How long a member may take to say where its logs end.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a member may take to resume a group alone.
const RESUME_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the control group may take to decide a step.
const STEP_TIMEOUT: Duration = Duration::from_secs(20);

/// A shard that can't have a majority any more has no leader for this long before it resumes from one replica.
const LEADERLESS: Duration = Duration::from_secs(5);

/// The same for any other shard.
const LEADERLESS_WITH_MAJORITY: Duration = Duration::from_secs(30);

/// What a recovery would do now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveryPlan {
    /// Why there is nothing to recover here, in words; empty when there is.
    pub refusal: String,
    /// The members that can be reached from here, by name.
    pub survivors: Vec<String>,
    /// Those that would be given up. None if all can be reached, and replicas were on volumes that are lost.
    pub given_up: Vec<String>,
    /// All shards.
    pub shards: usize,
    /// Shards of which a majority of the replicas is left, or one of two: they lose nothing.
    pub whole: usize,
    /// Shards of which fewer are left: they may lack the last messages that were acknowledged.
    pub incomplete: usize,
    /// Shards of which none is left.
    pub lost: usize,
}

impl RecoveryPlan {
    /// What would be lost, in words.
    pub fn describe(&self) -> String {
        if !self.refusal.is_empty() {
            return self.refusal.clone();
        }
        let RecoveryPlan { survivors, given_up, shards, whole, incomplete, lost, .. } = self;
        let (survivors, names) = (survivors.join(", "), given_up.join(", "));
        let without = match given_up.is_empty() {
            true => {
                "All members can be reached, but most replicas of some shards were on volumes that are lost. These shards can go on \
                 from what is left of them."
                    .to_string()
            }
            false => {
                format!("The cluster can go on from {survivors} without {names}, whose data is then never used again.")
            }
        };
        format!(
            "{without} Of {shards} shards, {whole} keep everything, {incomplete} may lack the last messages that were acknowledged, \
             and {lost} have no replica left: their sessions, queued messages and retained messages are lost."
        )
    }
}

/// The control state and the surviving replicas, from which a recovery is planned.
struct Survey {
    control: Control,
    /// The replicas of each member that can be reached.
    replicas: BTreeMap<NodeId, BTreeMap<GroupId, ReplicaEnd>>,
}

impl Survey {
    /// The members that can't be reached, and those of earlier times whose seats were taken while shards still needed their replicas.
    fn given_up(&self) -> Vec<NodeId> {
        let members = self.control.members.keys().copied();
        let mut gone: BTreeSet<NodeId> = members.filter(|node| !self.replicas.contains_key(node)).collect();
        for shard in (0..self.control.shards).map(ShardId).filter(|shard| !self.has_majority(*shard)) {
            gone.extend(self.voters(shard).into_iter().filter(|node| !self.control.members.contains_key(node)));
        }
        gone.into_iter().collect()
    }

    fn names(&self, nodes: impl IntoIterator<Item = NodeId>) -> Vec<String> {
        let name = |node| self.control.members.get(&node).map(|member| member.name.clone());
        let mut names: Vec<String> = nodes.into_iter().filter_map(name).collect();
        names.sort();
        names
    }

    /// The member with the newest log of a group.
    fn newest(&self, group: GroupId) -> Option<NodeId> {
        let positions = self.replicas.iter().filter_map(|(node, ends)| Some((ends.get(&group)?.position, *node)));
        positions.max_by_key(|(end, node)| (end.term, end.index, std::cmp::Reverse(*node))).map(|(_, node)| node)
    }

    /// The replicas of a shard whose majority decides. A shard that has none can't take on what the control group has decided.
    fn voters(&self, shard: ShardId) -> BTreeSet<NodeId> {
        let group = GroupId::of_shard(shard);
        let newest = self.newest(group).and_then(|node| self.replicas.get(&node)?.get(&group));
        let known = newest.map(|end| end.voters.clone()).filter(|voters| !voters.is_empty());
        known.unwrap_or_else(|| self.control.voters(shard).iter().copied().collect())
    }

    /// How many of them are left, of how many.
    fn left(&self, shard: ShardId) -> (usize, usize) {
        let (group, voters) = (GroupId::of_shard(shard), self.voters(shard));
        let has = |node: &&NodeId| self.replicas.get(node).is_some_and(|ends| ends.contains_key(&group));
        (voters.iter().filter(has).count(), voters.len())
    }

    fn has_majority(&self, shard: ShardId) -> bool {
        let (left, all) = self.left(shard);
        2 * left > all
    }

    fn has_control_majority(&self) -> bool {
        let ends = |node: &NodeId| self.replicas.get(node)?.get(&GroupId::CONTROL);
        let Some(voters) = self.newest(GroupId::CONTROL).and_then(|node| ends(&node)).map(|end| &end.voters) else {
            return false;
        };
        voters.is_empty() || 2 * voters.iter().filter_map(ends).count() > voters.len()
    }

    /// What a recovery would do, in a cluster that works as it is, or does not.
    fn plan(&self, works: bool) -> RecoveryPlan {
        let control = &self.control;
        let given_up = self.given_up();
        let refusal = if given_up.is_empty() {
            "all members can be reached: nothing has to be given up; stop those first whose volumes are older copies, if there are any"
        } else if works {
            "the cluster works without the members that can't be reached; if they are gone for good, let them leave \
             (POST /api/v1/cluster/members/NAME/leave), and nothing is lost"
        } else {
            ""
        };
        let mut plan = RecoveryPlan {
            refusal: refusal.to_string(),
            survivors: self.names(self.replicas.keys().copied()),
            given_up: self.names(given_up),
            shards: usize::from(control.shards),
            ..RecoveryPlan::default()
        };
        for shard in (0..control.shards).map(ShardId) {
            // A member that has left the shard lately may still have an old log of it.
            let has_log = self.newest(GroupId::of_shard(shard)).is_some();
            let counted = match self.left(shard) {
                (0, _) if !has_log => &mut plan.lost,
                (left, all) if 2 * left > all => &mut plan.whole,
                // Both replicas have whatever was acknowledged.
                (1, 2) if control.voters(shard).len() == 2 => &mut plan.whole,
                _ => &mut plan.incomplete,
            };
            *counted += 1;
        }
        plan
    }
}

impl ClusterNode {
    /// What would be lost if the cluster went on without the members that can't be reached from here.
    pub(super) async fn recovery_plan(&self) -> RecoveryPlan {
        match self.survey().await {
            Err(refusal) => RecoveryPlan { refusal, ..RecoveryPlan::default() },
            Ok(survey) => self.plan(&survey),
        }
    }

    fn plan(&self, survey: &Survey) -> RecoveryPlan {
        let overview = self.membership.borrow().overview();
        // A lease outlasts the majority by some seconds.
        survey.plan(
            self.has_lease()
                && survey.has_control_majority()
                && overview.without_leader(survey.control.shards).is_empty(),
        )
    }

    async fn survey(&self) -> Result<Survey, String> {
        let cluster = self.own_cluster().ok_or("this node belongs to no cluster")?;
        if self.is_given_up() {
            return Err(format!("this node was given up by cluster {cluster:016x}: ask one that was not"));
        }
        // The members that are missing may be serving under their release.
        if let Some(wait) = self.describe_migration() {
            return Err(wait);
        }
        let control = match self.has_lease() {
            true => Control::clone(&self.control().unwrap_or_default()),
            false => {
                let mut control = Control::default();
                let log = self.log.group(GroupId::CONTROL);
                mqtt_replication::foresee(&log, &mut control).await.map_err(|error| {
                    format!("this node's replica of the control group can't be read ({error}): ask another node")
                })?;
                Control::clone(&control)
            }
        };
        let me = self.myself().node;
        let mut replicas = BTreeMap::from([(me, self.log_ends().await)]);
        for node in control.members.keys().copied().filter(|node| *node != me) {
            let reply = self.ask_node(node, &ControlRequest::Survey, SURVEY_TIMEOUT).await;
            if let Some(ControlResponse::Surveyed(ends)) = reply {
                replicas.insert(node, ends);
            }
        }
        Ok(Survey { control, replicas })
    }

    /// What this node has of each group.
    pub(super) async fn log_ends(&self) -> BTreeMap<GroupId, ReplicaEnd> {
        let mut ends = BTreeMap::new();
        for group in self.log.groups() {
            // One that can't be read can't be resumed from.
            if let Ok(Some(position)) = mqtt_replication::last_position(&self.log.group(group)).await {
                ends.insert(group, ReplicaEnd { position, voters: self.replicas.status(group).voters });
            }
        }
        ends
    }

    /// Recovers without the members of these names, which must be all that can't be reached: none, if only volumes are lost. Gives the
    /// reason if it doesn't begin.
    pub(super) async fn recover(&self, mut given_up: Vec<String>) -> Result<(), String> {
        let survey = self.survey().await?;
        let plan = self.plan(&survey);
        if !plan.refusal.is_empty() {
            return Err(plan.refusal);
        }
        given_up.sort();
        if given_up != plan.given_up {
            return Err(match plan.given_up.is_empty() {
                true => "all members can be reached: name none".to_string(),
                false => {
                    format!("the members that can't be reached are {}: name exactly these", plan.given_up.join(", "))
                }
            });
        }
        if self.admin.set_recovering(true) {
            return Err("a recovery is under way; see the log of this node".to_string());
        }
        tracing::warn!("{}", plan.describe());
        self.spawn(|this| async move {
            match this.carry_out(survey).await {
                Ok(()) => tracing::warn!("recovered the cluster: every shard has a leader"),
                Err(error) => tracing::error!(error, "the recovery has not come to its end; ask for it again"),
            }
            this.admin.set_recovering(false);
        });
        Ok(())
    }

    /// The survey as it is once this node has noticed the loss of the control group's majority.
    async fn after_lease(&self, survey: Survey) -> Result<Survey, String> {
        let (began, given_up) = (Instant::now(), survey.given_up());
        if !self.has_lease() || survey.has_control_majority() {
            return Ok(survey);
        }
        while self.has_lease() && began.elapsed() < STEP_TIMEOUT {
            sleep(Duration::from_millis(50)).await;
        }
        let survey = self.survey().await?;
        (survey.given_up() == given_up).then_some(survey).ok_or_else(|| "other members can be reached now".to_owned())
    }

    async fn carry_out(&self, survey: Survey) -> Result<(), String> {
        let survey = self.after_lease(survey).await?;
        let (given_up, number) = (survey.given_up(), survey.control.recovery_number() + 1);
        if !self.has_lease() {
            let newest = survey.newest(GroupId::CONTROL).ok_or("no replica of the control group is left")?;
            self.resume_on(newest, number, GroupId::CONTROL, &given_up).await?;
        }
        let at_ms = self.clock.wall_ms();
        self.decide(ControlRequest::Recover { number, at_ms, given_up: given_up.clone() }).await?;
        let mut since: BTreeMap<ShardId, Instant> = BTreeMap::new();
        let began = Instant::now();
        while began.elapsed() < 2 * LEADERLESS_WITH_MAJORITY {
            sleep(Duration::from_millis(100)).await;
            if !self.has_lease() {
                // Nothing is known of now.
                since.clear();
                continue;
            }
            let leaderless = self.membership.borrow().overview().without_leader(survey.control.shards);
            if leaderless.is_empty() {
                return Ok(());
            }
            since.retain(|shard, _| leaderless.contains(shard));
            let now = Instant::now();
            let is_due = |shard: &ShardId| {
                let timeout = if survey.has_majority(*shard) { LEADERLESS_WITH_MAJORITY } else { LEADERLESS };
                now.duration_since(*since.entry(*shard).or_insert(now)) >= timeout
            };
            let due: Vec<ShardId> = leaderless.into_iter().filter(is_due).collect();
            if !due.is_empty() {
                self.resume_shards(number, &given_up, &due).await?;
                since.retain(|shard, _| !due.contains(shard));
            }
        }
        Err("some shards have no leader yet".to_string())
    }

    /// Resumes each of these shards from the replica with the newest log.
    async fn resume_shards(&self, number: u32, given_up: &[NodeId], shards: &[ShardId]) -> Result<(), String> {
        let now = self.survey().await?;
        let members: Vec<NodeId> = now.replicas.keys().copied().collect();
        let survivors = shards.iter().map(|shard| {
            let newest = now.newest(GroupId::of_shard(*shard));
            let node = newest.unwrap_or(members[usize::from(shard.0) % members.len()]);
            Survivor { shard: *shard, node, empty: newest.is_none() }
        });
        let survivors: Vec<Survivor> = survivors.collect();
        self.decide(ControlRequest::GoOnFrom { number, survivors: survivors.clone() }).await?;
        for Survivor { shard, node, .. } in survivors {
            self.resume_on(node, number, GroupId::of_shard(shard), given_up).await?;
        }
        Ok(())
    }

    /// Has a node resume a group alone.
    async fn resume_on(&self, node: NodeId, number: u32, group: GroupId, given_up: &[NodeId]) -> Result<(), String> {
        let ask = ControlRequest::GoOnAlone { number, group, given_up: given_up.to_vec() };
        match self.ask_node(node, &ask, RESUME_TIMEOUT).await {
            Some(ControlResponse::GoesOn(outcome)) => outcome,
            _ => Err(format!("node {node} did not answer")),
        }
    }

    /// Has the control group decide something, as soon as it has a leader.
    async fn decide(&self, ask: ControlRequest) -> Result<(), String> {
        let began = Instant::now();
        while began.elapsed() < STEP_TIMEOUT {
            match self.command(ask.clone()).await {
                Some(ControlAnswer::Done(_)) => return Ok(()),
                Some(answer) => return Err(format!("the control group answered {answer:?}")),
                None => sleep(Duration::from_millis(50)).await,
            }
        }
        Err("the control group has no leader".to_string())
    }

    /// This node's replica of a group is the only one from now on.
    pub(super) async fn resume_alone(&self, number: u32, group: GroupId, given_up: &[NodeId]) -> anyhow::Result<()> {
        let began = Instant::now();
        let busy = loop {
            if let Some(busy) = self.replicas.occupy(group) {
                break busy;
            }
            anyhow::ensure!(began.elapsed() <= RESUME_TIMEOUT / 2, "{group} is being started or stopped; try again");
            sleep(Duration::from_millis(20)).await;
        };
        // First of all: whoever was given up is not to be heard any more.
        self.note_given_up(number, given_up);
        if let Some(cluster) = self.own_cluster() {
            self.save_identity(cluster, false).await?;
        }
        // A leader steps down some seconds after it has lost its majority.
        while self.replicas.get(group).is_some_and(|replica| replica.led_term().is_some()) {
            anyhow::ensure!(began.elapsed() <= RESUME_TIMEOUT / 2, "{group} has a leader again");
            sleep(Duration::from_millis(20)).await;
        }
        self.stop_replica(group).await;
        if mqtt_replication::go_on_alone(&self.log.group(group), self.myself().node, number).await? {
            tracing::warn!(%group, recovery = number, "this node's replica goes on alone");
        }
        drop(busy);
        self.start_replica(group);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use mqtt_replication::Position;

    use super::*;
    use crate::control::survival::tests::control;

    /// Three members can be reached. All have the second shard; 1 and 2 have the first one, whose replicas vote like this.
    fn survey(first: &[u64]) -> Survey {
        let replica = |shard, index, voters: &[u64]| {
            let voters = voters.iter().copied().map(NodeId).collect();
            (GroupId::of_shard(ShardId(shard)), ReplicaEnd { position: Position { term: 1, index }, voters })
        };
        let second = || replica(1, 5, &[1, 2, 3]);
        let replicas = BTreeMap::from([
            (NodeId(1), BTreeMap::from([replica(0, 9, first), second()])),
            (NodeId(2), BTreeMap::from([replica(0, 7, first), second()])),
            (NodeId(3), BTreeMap::from([second()])),
        ]);
        Survey { control: control(&["", "", ""]), replicas }
    }

    #[test]
    fn k11_replicas_whose_volumes_were_lost_are_missed_though_all_members_are_there() {
        // 20 and 30 had the seats of 2 and 3, and lost their volumes before the first shard had other replicas.
        let lost = survey(&[1, 20, 30]);
        assert_eq!(lost.given_up(), [NodeId(20), NodeId(30)]);
        let plan = lost.plan(false);
        assert_eq!((plan.whole, plan.incomplete, plan.lost, plan.given_up.len()), (1, 1, 0, 0), "{plan:?}");
        assert!(plan.describe().starts_with("All members can be reached, but"), "{}", plan.describe());

        let replaced = survey(&[1, 2, 30]);
        assert!(replaced.given_up().is_empty(), "a majority is there, and goes on without a person");
        assert!(replaced.plan(false).refusal.contains("nothing has to be given up"));
    }
}
