//! What a node can report about the cluster: the members' reports, the control leader's overview, and the status for
//! administrators.

use std::collections::{BTreeMap, BTreeSet};

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::{ClientId, GroupId, NodeId, NodeIncarnation, ShardId};
use mqtt_runtime::latency::Latencies;
use mqtt_runtime::progress::size;
use mqtt_shard::Totals;
use mqtt_shard::space::Outlook;
use mqtt_shard::space::quota::QuotaOutlook;
use mqtt_storage::{Fill, Health, Weakness};
use serde::{Deserialize, Serialize};

use crate::control::placement;
use crate::control::recovery::Recovery;
use crate::control::state::{Control, MemberState};
use crate::control::survival::{Survives, Voters, survives, why_keep};
use crate::control::time::TimeReport;

/// What is said of a member whose replicas wait for room, after its name.
pub const LACKS_ROOM: &str = "has no room for its replicas; consume queued messages, or enlarge its store";

/// A log that lacks no more entries, nor bytes, is as good as complete, for people.
const LATE_ENTRIES: u64 = 1_000;
const LATE_BYTES: u64 = 4_000_000;

/// A member's report to the control leader, sent with each renewal of its lease.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// Number of its client connections.
    pub connections: u32,
    /// Persistent sessions of the shards that it leads.
    pub sessions: u64,
    /// The member is draining.
    pub draining: bool,
    /// The member knows all routes.
    pub synced: bool,
    /// The shards that it leads.
    pub leads: Vec<ShardReport>,
    /// What it lacks before it may lead, such as snapshots or routes; empty if it is ready.
    pub receives: String,
    /// Its clocks.
    pub time: TimeReport,
}

/// The state of a shard, reported by its leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardReport {
    /// The shard.
    pub shard: ShardId,
    /// The leader's term.
    pub term: u64,
    /// The voters.
    pub voters: BTreeSet<NodeId>,
    /// The learners.
    pub learners: BTreeSet<NodeId>,
    /// The voters whose log lacks little, and nothing old.
    pub in_sync: BTreeSet<NodeId>,
    /// For each voter, the index up to which it has promised to have the log: entries that are committed and that the
    /// voter has reported as durable.
    pub promised: BTreeMap<NodeId, u64>,
    /// The members whose logs are behind, and by how much.
    pub lag: BTreeMap<NodeId, Lag>,
}

/// How far a log is behind its leader's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lag {
    /// So many entries.
    pub entries: u64,
    /// Their size, about.
    pub bytes: u64,
}

/// What the control leader has learnt from the reports; it returns this with each renewal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overview {
    /// The members, by node.
    pub members: BTreeMap<NodeId, MemberReport>,
    /// The shards with a leader: the leader and its report.
    pub shards: BTreeMap<ShardId, (NodeId, ShardReport)>,
}

/// A member's latest report, in short.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberReport {
    /// Number of its client connections.
    pub connections: u32,
    /// Persistent sessions of the shards that it leads.
    pub sessions: u64,
    /// The member is draining.
    pub draining: bool,
    /// Number of shards that it leads.
    pub leads: u16,
    /// What it lacks before it may lead, such as snapshots or routes; empty if it is ready.
    pub receives: String,
}

impl ShardReport {
    pub(crate) fn has_replica_on(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.learners.contains(&node)
    }

    fn is_voter_behind(&self, node: NodeId) -> bool {
        self.voters.contains(&node) && !self.in_sync.contains(&node)
    }
}

impl Overview {
    /// The shards without a leader, among so many.
    pub(crate) fn without_leader(&self, shards: u16) -> Vec<ShardId> {
        (0..shards).map(ShardId).filter(|shard| !self.shards.contains_key(shard)).collect()
    }

    pub(crate) fn is_draining(&self, node: NodeId) -> bool {
        self.members.get(&node).is_some_and(|member| member.draining)
    }

    /// Whether a member has reported that it is ready to lead.
    pub(crate) fn is_ready(&self, node: NodeId) -> bool {
        self.members.get(&node).is_some_and(|member| member.receives.is_empty())
    }

    /// Combines the latest report of each member. If two claim the same shard, the later term is right.
    pub fn gather<'r>(reports: impl Iterator<Item = (NodeIncarnation, &'r Report)>) -> Overview {
        let mut overview = Overview::default();
        for (origin, report) in reports {
            let member = MemberReport {
                connections: report.connections,
                sessions: report.sessions,
                draining: report.draining,
                leads: report.leads.len() as u16,
                receives: report.receives.clone(),
            };
            overview.members.insert(origin.node, member);
            for shard in &report.leads {
                let known = overview.shards.get(&shard.shard);
                if known.is_none_or(|(_, known)| known.term < shard.term) {
                    overview.shards.insert(shard.shard, (origin.node, shard.clone()));
                }
            }
        }
        overview
    }
}

/// What this node knows about the cluster and itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// Id of the cluster; 0 before the node has joined one.
    pub cluster: u64,
    /// The cluster version.
    pub cluster_version: ClusterVersion,
    /// This node's name.
    pub name: String,
    /// This node's volume holds nothing of any cluster.
    pub empty: bool,
    /// This node has left the cluster for good.
    pub left: bool,
    /// The node accepts CONNECT and PUBLISH.
    pub serving: bool,
    /// The node is draining.
    pub draining: bool,
    /// Why this node is not ready; empty if it is.
    pub not_ready: String,
    /// The configured replication factor.
    pub factor_wanted: usize,
    /// The replication factor in force.
    pub factor: usize,
    /// All members.
    pub members: Vec<MemberStatus>,
    /// How many shards there are.
    pub shards: u16,
    /// Shards with too few voters in sync.
    pub under_replicated: usize,
    /// Shards without a leader.
    pub without_leader: usize,
    /// By shard, its leader and what that reports; a shard without a leader is absent.
    pub leaders: BTreeMap<ShardId, (NodeId, ShardReport)>,
    /// Why a failure of one more node could interrupt the service; empty if it could not.
    pub not_failover_ready: String,
    /// What may fail now so that everything goes on.
    pub survives: Survives,
    /// The times that a person had the cluster go on without members.
    pub recoveries: Vec<Recovery>,
    /// Number of nodes that this one has a link to.
    pub linked: usize,
    /// Number of QoS 0 messages for other nodes that were dropped.
    pub forwards_dropped: u64,
    /// Number of SUBSCRIBE packets that wait for other nodes.
    pub unsettled: usize,
    /// Damaged replicas of this node that are not rebuilt yet.
    pub damaged: BTreeMap<GroupId, DamagedReplica>,
    /// Number of replicas rebuilt since the process started.
    pub rebuilt: u64,
    /// The groups whose other replicas have lately been found to lack committed entries of this node.
    pub losses: Vec<GroupId>,
    /// The groups with queue segments of which no member has a sound copy.
    pub lost_segments: Vec<GroupId>,
    /// Figures of the shards that this node leads.
    pub totals: Totals,
    /// How long writes of this node's log took until they were synced.
    pub syncs: Latencies,
    /// How long entries took that this node proposed as a leader, until they were committed.
    pub commits: Latencies,
    /// Whether this node's disk accepts writes. Only about this node, since a node without space may be unable to
    /// report it to others.
    pub storage: Health,
    /// The standbys of this node's database that could take over without its last writes.
    pub weak_standbys: Option<Weakness>,
    /// How full this node's store is.
    pub fill: Fill,
    /// How far the queues of that store are from their limit; `None` where the rule for space does not apply.
    pub outlook: Option<Outlook>,
    /// The usage of the quotas in the whole cluster.
    pub quotas: Vec<QuotaOutlook>,
    /// What fills that store most.
    pub fill_cause: FillCause,
    /// Messages lost to full queues.
    pub overflows: Overflows,
    /// The publishers of this node that wait for room.
    pub waiting: Waiting,
    /// The cluster waits for this node to restore a backup.
    pub must_restore: bool,
    /// The cluster awaits or receives a restore.
    pub restoring: bool,
}

/// The publishers of one node whose acknowledgements are withheld, because their messages have no room.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Waiting {
    /// Their connections.
    pub publishers: u64,
    /// Those of them that wait for a store. The others speak MQTT 3.1.1, and wait at a quota or at the limit of a queue.
    pub publishers_for_store: u64,
    /// The memory that their messages take.
    pub bytes: u64,
    /// When the longest wait began, by the cluster's clock.
    pub since_ms: Option<u64>,
}

/// What brings a store nearest to dropping or refusing messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FillCause {
    /// Its live data, of which the largest queues meet their policy at the limit.
    Queues,
    /// The same, and it is beyond the limit: a shard has moved here or was restored, or the store has become smaller.
    OverLimit,
    /// What other programs store there.
    ForeignData,
    /// Deleted rows that its database has not reclaimed.
    DeadRows,
    /// All files of the node together.
    #[default]
    OwnData,
}

/// The messages that sessions lost to their full queues while this node led their shards. Unlike the counts of the shards, this does
/// not move with their leadership.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Overflows {
    /// Their number since the process started.
    pub messages: u64,
    /// The last session that lost one.
    pub last: Option<Overflowed>,
}

/// A session that has lost messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Overflowed {
    /// Its client id.
    pub client_id: ClientId,
    /// All that it has ever lost.
    pub dropped_messages: u64,
    /// When it lost the last one, on this node's wall clock.
    pub at_ms: u64,
}

/// A replica that the disk has damaged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DamagedReplica {
    /// The damaged file, the offset in it and the kind of damage.
    pub reason: String,
    /// The progress of its repair.
    pub stage: Stage,
}

/// The progress of a damaged replica's repair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The replica is stopped and waits to be removed from its group.
    Stopped,
    /// The replica is stopped, and no leader can be reached. Nothing is erased until one answers.
    Stuck,
    /// The replica was erased and is being copied from the others.
    Rebuilding,
}

impl Stage {
    /// The stage's name in the admin API.
    pub fn name(self) -> &'static str {
        match self {
            Stage::Stopped => "stopped",
            Stage::Stuck => "stuck",
            Stage::Rebuilding => "rebuilding",
        }
    }
}

impl DamagedReplica {
    /// Describes the damage, and the remedy if manual work is needed.
    pub fn describe(&self, group: GroupId) -> String {
        let reason = &self.reason;
        match self.stage {
            Stage::Stopped => format!("{group} is damaged here ({reason}): it is stopped, and to be rebuilt"),
            Stage::Rebuilding => format!("{group} was damaged here ({reason}): it is being rebuilt from the others"),
            Stage::Stuck => format!(
                "{group} is damaged here ({reason}), and no majority of its replicas is left to rebuild it from: start \
                 the nodes that have the others; if this is the only one, put back a copy of the data directory, or \
                 empty it to begin anew without what it has"
            ),
        }
    }
}

/// A member, for administrators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    /// The node and its current incarnation.
    pub origin: NodeIncarnation,
    /// Name of the node.
    pub name: String,
    /// Address at which peers reach it.
    pub address: String,
    /// Its state.
    pub state: MemberState,
    /// Number of shards that it leads.
    pub shards_led: usize,
    /// Number of replicas that it holds.
    pub replicas: usize,
    /// Number of its client connections.
    pub connections: u32,
    /// Persistent sessions of the shards that it leads.
    pub sessions: u64,
    /// Version of its software.
    pub version: String,
    /// The zone that it runs in; empty if it does not know.
    pub zone: String,
    /// Why it may not be stopped now; empty when it may.
    pub why_keep: String,
    /// How far it is, if it lacks data that others have; otherwise empty.
    pub catching_up: String,
}

impl Status {
    /// What the control state, the voters of its group and the overview say together.
    pub fn describe(control: &Control, control_voters: &BTreeSet<NodeId>, overview: &Overview) -> Status {
        let factor = placement::factor(control);
        let factor_wanted = placement::factor_wanted(control);
        let shards = (0..control.shards).map(ShardId);
        // A replica on a dead node is not in sync, however little its log is behind.
        let whole = |shard: ShardId| {
            overview.shards.get(&shard).is_some_and(|(_, report)| {
                control.voters(shard).iter().all(|voter| report.in_sync.contains(voter) && control.is_reachable(*voter))
                    && report.voters.len() >= factor
            })
        };
        let groups = voters(control, control_voters, overview);
        let under_replicated = shards.filter(|shard| !whole(*shard)).count();
        let mut status = Status {
            cluster: control.cluster,
            factor,
            factor_wanted,
            members: members(control, overview, &groups),
            survives: survives(control, groups.values().map(Option::as_ref)),
            shards: control.shards,
            under_replicated,
            without_leader: overview.without_leader(control.shards).len(),
            leaders: overview.shards.clone(),
            recoveries: control.recoveries.clone(),
            ..Status::default()
        };
        status.not_failover_ready = status.why_not_failover_ready(overview);
        status
    }

    /// Without contact to a majority nobody knows how things are now.
    pub fn without_contact(&mut self) {
        let words = "unknown: this node has no contact with a majority of the cluster";
        self.survives = Survives::default();
        self.leaders.clear();
        for member in &mut self.members {
            member.why_keep = words.to_string();
        }
        if self.not_failover_ready.is_empty() {
            self.not_failover_ready = words.to_string();
        }
    }

    /// What this node cannot do for its clients although it is ready, for people; empty if it can do everything.
    pub fn limits_of_service(&self) -> String {
        match self.without_leader {
            0 => String::new(),
            missing => format!(
                "{missing} of {} shards have no leader: sessions and retained messages there are refused",
                self.shards
            ),
        }
    }

    /// Describes how far the replicas are from their target; empty if they have reached it.
    pub fn replication_progress(&self) -> String {
        if self.cluster == 0 || self.shards == 0 {
            String::new()
        } else if self.under_replicated > 0 {
            let whole = usize::from(self.shards).saturating_sub(self.under_replicated);
            format!("{whole} of {} shards have their {} replicas in sync", self.shards, self.factor)
        } else if self.factor < self.factor_wanted && self.members.len() > 1 {
            let members = self.members.len();
            format!("{} replicas are wanted, {members} members allow {}", self.factor_wanted, self.factor)
        } else {
            String::new()
        }
    }

    /// Describes the damaged replicas of this node.
    pub fn describe_damaged(&self) -> impl Iterator<Item = String> {
        self.damaged.iter().map(|(group, replica)| replica.describe(*group))
    }

    /// Whether this node has read its data, and that has a version which does not serve.
    pub fn awaits_migration(&self) -> bool {
        !self.name.is_empty() && self.cluster_version.needs_migration()
    }

    fn why_not_failover_ready(&self, overview: &Overview) -> String {
        let unreachable = self.members.iter().filter(|member| member.state == MemberState::Unreachable);
        let unreachable: Vec<&str> = unreachable.map(|member| member.name.as_str()).collect();
        let hindrances = self.members.iter().filter_map(|member| hindrance(member, overview));
        if self.cluster == 0 && self.awaits_migration() {
            "the data is not raised to a cluster version that serves yet".to_string()
        } else if self.cluster == 0 {
            "the cluster is not founded".to_string()
        } else if self.without_leader > 0 {
            format!("{} of {} shards have no leader", self.without_leader, self.shards)
        } else if self.factor < 3 && self.factor_wanted < 3 {
            format!("replication.factor is {}: set it to 3, which needs three members", self.factor_wanted)
        } else if self.factor < 3 {
            let (members, replicas) = (self.members.len(), if self.factor == 1 { "1 replica" } else { "2 replicas" });
            format!("{members} member(s): each shard has {replicas}; three members are needed for three")
        } else if !unreachable.is_empty() {
            format!("unreachable: {}", unreachable.join(", "))
        } else if self.under_replicated > 0 {
            let count = format!("{} of {} shards lack replicas that are in sync", self.under_replicated, self.shards);
            std::iter::once(count).chain(hindrances).collect::<Vec<_>>().join("; ")
        } else {
            let hindrances = hindrances.collect::<Vec<_>>().join("; ");
            let lacks_voter = hindrances.is_empty() && self.survives.nodes == 0;
            if lacks_voter { "the control group lacks a voter".to_string() } else { hindrances }
        }
    }
}

/// Why a member could not stand in for another now.
fn hindrance(member: &MemberStatus, overview: &Overview) -> Option<String> {
    let (node, name) = (member.origin.node, &member.name);
    if !overview.is_ready(node) {
        let lack = if member.catching_up.is_empty() { "has not reported" } else { &member.catching_up };
        return Some(format!("{name} is not ready to lead: it {lack}"));
    }
    overview.shards.values().any(|(_, report)| report.is_voter_behind(node)).then(|| format!("{name} is behind"))
}

/// Who votes in each group, and which of them can be reached, have the log, and could lead.
fn voters(
    control: &Control,
    control_voters: &BTreeSet<NodeId>,
    overview: &Overview,
) -> BTreeMap<GroupId, Option<Voters>> {
    let is_sound = |node: &NodeId| control.is_reachable(*node) && overview.is_ready(*node);
    let sound = |nodes: &BTreeSet<NodeId>| nodes.iter().copied().filter(is_sound).collect();
    let mut groups = BTreeMap::new();
    groups.insert(GroupId::CONTROL, Some(Voters { all: control_voters.clone(), sound: sound(control_voters) }));
    for shard in (0..control.shards).map(ShardId) {
        let report = overview.shards.get(&shard).map(|(_, report)| report);
        let voters = report.map(|report| Voters { all: report.voters.clone(), sound: sound(&report.in_sync) });
        groups.insert(GroupId::of_shard(shard), voters);
    }
    groups
}

/// How far a member is with what it lacks of its shards' logs, unless it is as good as nothing.
fn catching_up(node: NodeId, receives: String, overview: &Overview) -> String {
    if !receives.is_empty() {
        return receives;
    }
    let late = overview.shards.values().filter_map(|(_, report)| {
        let matters = |lag: &&Lag| lag.entries > LATE_ENTRIES || lag.bytes > LATE_BYTES || report.is_voter_behind(node);
        report.lag.get(&node).filter(matters)
    });
    let late: Vec<&Lag> = late.collect();
    if late.is_empty() {
        return String::new();
    }
    let (entries, bytes) = late.iter().fold((0, 0), |(entries, bytes), lag| (entries + lag.entries, bytes + lag.bytes));
    format!("lacks {entries} entries of {} shards, about {}", late.len(), size(bytes))
}

fn members(control: &Control, overview: &Overview, groups: &BTreeMap<GroupId, Option<Voters>>) -> Vec<MemberStatus> {
    let describe = |member: &crate::control::state::Member| {
        let node = member.origin.node;
        let report = overview.members.get(&node).cloned().unwrap_or_default();
        MemberStatus {
            origin: member.origin,
            name: member.name.clone(),
            address: member.address.clone(),
            state: member.state(),
            shards_led: overview.shards.values().filter(|(leader, _)| *leader == node).count(),
            replicas: overview.shards.values().filter(|(_, report)| report.has_replica_on(node)).count(),
            connections: if member.unreachable { 0 } else { report.connections },
            sessions: report.sessions,
            version: member.version.clone(),
            zone: member.zone.clone(),
            why_keep: why_keep(control, groups, node),
            catching_up: match member.unreachable {
                true => String::new(),
                false => catching_up(node, report.receives, overview),
            },
        }
    };
    let mut members: Vec<MemberStatus> = control.members.values().map(describe).collect();
    members.sort_by(|a, b| a.name.cmp(&b.name));
    members
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_single_replica_is_explained_by_the_factor_or_by_the_members() {
        let why = |factor_wanted| {
            Status { cluster: 1, factor: 1, factor_wanted, ..Status::default() }
                .why_not_failover_ready(&Overview::default())
        };
        assert!(why(1).starts_with("replication.factor is 1"), "{}", why(1));
        assert!(why(3).ends_with("three members are needed for three"), "{}", why(3));
    }

    #[test]
    fn a_member_that_lacks_much_says_how_far_it_is() {
        let mut overview = Overview::default();
        for (shard, entries) in [(0, 5_000), (1, 900), (2, 2_000)] {
            let lag = BTreeMap::from([(NodeId(2), Lag { entries, bytes: entries * 1_000 })]);
            let report = ShardReport {
                shard: ShardId(shard),
                term: 1,
                voters: BTreeSet::new(),
                learners: BTreeSet::new(),
                in_sync: BTreeSet::new(),
                promised: BTreeMap::new(),
                lag,
            };
            overview.shards.insert(ShardId(shard), (NodeId(1), report));
        }
        assert_eq!(catching_up(NodeId(1), String::new(), &overview), "");
        let late = "lacks 7000 entries of 2 shards, about 7 MB";
        assert_eq!(catching_up(NodeId(2), String::new(), &overview), late);
        assert_eq!(catching_up(NodeId(2), "gets snapshots".into(), &overview), "gets snapshots");
        overview.shards.values_mut().for_each(|(_, report)| report.voters = [NodeId(2)].into());
        let out_of_sync = "lacks 7900 entries of 3 shards";
        assert!(catching_up(NodeId(2), String::new(), &overview).starts_with(out_of_sync));
    }
}
