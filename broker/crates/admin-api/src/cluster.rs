//! The cluster as one node knows it, and the changes of its members, replicas and version.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The oldest cluster version at which brokers serve. They raise that of older data to it, once all members have started.
pub const CLUSTER_VERSION_MIN: u32 = mqtt_model::cluster_version::ClusterVersion::OLDEST_SERVING.number() as u32;

operations! {
    /// The cluster as this node knows it.
    ///
    /// It has `by_majority` (whether the node has contact with a majority, so that the rest was true a moment ago), `members` (each with
    /// `may_stop`, and if not, `why_not_stop`; `catching_up` says how far one is that lacks data), `survives` (how many `nodes` and
    /// `zones` may fail at once), `recoveries`, `shards`, `failover_ready` and `failover_reason`, `replication_factor`, `connections`,
    /// `sessions`, and the `damaged` replicas of this node.
    get_cluster: GET "/cluster" {
        answer: 200 Cluster,
    }

    /// This node bootstraps a cluster.
    ///
    /// 409 if its volume has data of one, or a peer belongs to one. Ask only if there never was a cluster of this name.
    bootstrap_cluster: POST "/cluster/bootstrap" {
        answer: 202 (),
    }

    /// Raises the cluster version to the newest of this release.
    ///
    /// Older releases cannot run in the cluster afterwards. 409 while a member is older or cannot be reached.
    finalize_cluster: POST "/cluster/finalize" {
        answer: 200 Finalized,
    }

    /// The node hands over its shards and leaves the cluster for good.
    leave_cluster: POST "/cluster/members/{name}/leave" {
        path: [name: String],
        answer: 202 (),
    }

    /// The node stays.
    stay_in_cluster: DELETE "/cluster/members/{name}/leave" {
        path: [name: String],
        answer: 202 (),
    }

    /// Each shard: `leader`, `term`, and its `replicas` with `votes`, `in_sync`, `lag_entries` and `lag_bytes`.
    list_shards: GET "/shards" {
        answer: 200 ShardList,
    }

    /// Sets the number of replicas of each shard: `{"factor": 3}`, or `null` for automatic.
    set_replication: PUT "/replication" {
        body: Replication,
        answer: 202 (),
    }

    /// This node hands over its leaderships and asks its clients to go.
    drain_node: POST "/drain" {
        answer: 202 (),
    }
}

/// The cluster as one node knows it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Cluster {
    /// Its id, in hexadecimal.
    #[serde(default)]
    pub cluster_id: String,
    /// The cluster exists.
    pub initialised: bool,
    /// The node has contact with a majority, so that all this was true a moment ago.
    #[serde(default = "assumed_majority")]
    pub by_majority: bool,
    /// The cluster awaits or receives a restore. Left out otherwise.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restoring: bool,
    /// The release of the node that answers.
    #[serde(default)]
    pub version: String,
    /// The formats and rules that the cluster uses. Meaningless unless `initialised`.
    #[serde(default = "first_cluster_version")]
    pub cluster_version: u32,
    /// The newest cluster version that this node supports.
    #[serde(default = "first_cluster_version")]
    pub cluster_version_max: u32,
    /// Any one node may fail.
    pub failover_ready: bool,
    /// Why not.
    #[serde(default)]
    pub failover_reason: String,
    /// What may fail at once so that everything goes on.
    #[serde(default)]
    #[schemars(with = "Survives")]
    pub survives: Option<Survives>,
    /// The replicas that each shard has.
    #[serde(default)]
    #[schemars(with = "u32")]
    pub replication_factor: Option<u32>,
    /// The replicas that each shard is to have.
    #[serde(default)]
    #[schemars(with = "u32")]
    pub replication_factor_wanted: Option<u32>,
    /// How far the replicas are from their target; empty if they have reached it.
    #[serde(default)]
    pub replication_progress: String,
    /// All members, also leaving and unreachable ones.
    pub members: Vec<Member>,
    /// The number of shards by state.
    pub shards: ShardCounts,
    /// The connected clients of all members.
    #[serde(default)]
    pub connections: u64,
    /// The persistent sessions.
    #[serde(default)]
    pub sessions: u64,
    /// The damaged replicas of this node.
    #[serde(default)]
    pub damaged: Vec<DamagedReplica>,
    /// The times that a person had the cluster go on after the loss of a majority.
    #[serde(default)]
    pub recoveries: Vec<Recovery>,
}

/// How many nodes, and how many zones, may fail at once.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Survives {
    /// So many nodes.
    pub nodes: u32,
    /// So many zones; null if no node knows its zone.
    pub zones: Option<u32>,
}

/// A member of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Member {
    /// The id of its node.
    #[serde(default)]
    pub id: String,
    /// The name of its node.
    pub name: String,
    /// Where the other members reach it.
    #[serde(default)]
    pub address: String,
    /// Its state.
    pub state: MemberState,
    /// The shards that it leads.
    #[serde(default)]
    pub shards_led: u32,
    /// The replicas of shards that it has.
    #[serde(default)]
    pub replicas: u32,
    /// Its connected clients.
    #[serde(default)]
    pub connections: u32,
    /// Its release.
    #[serde(default)]
    pub version: String,
    /// Empty if the node does not know it.
    #[serde(default)]
    pub zone: String,
    /// It may be stopped now so that everything goes on.
    #[serde(default)]
    pub may_stop: bool,
    /// Why not; empty if it may.
    #[serde(default)]
    pub why_not_stop: String,
    /// How far it is, if it lacks data that others have; otherwise empty.
    #[serde(default)]
    pub catching_up: String,
}

enumeration! {
    /// The state of a member.
    MemberState {
        /// It has joined, and does not serve yet.
        Joining = "joining",
        /// It serves.
        Active = "active",
        /// Its replicas move to other members.
        Leaving = "leaving",
        /// The majority cannot reach it.
        Unreachable = "unreachable",
    } else
    /// The node that answers has no contact with a majority.
}

/// The number of shards by state. A node without a majority counts all as under-replicated and without a leader.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ShardCounts {
    /// All shards.
    pub total: u32,
    /// Those that lack replicas in sync.
    pub under_replicated: u32,
    /// Those that have no leader.
    #[serde(default)]
    pub without_leader: u32,
}

/// A replica whose log or snapshot is damaged.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct DamagedReplica {
    /// Its Raft group.
    pub group: String,
    /// How far its repair is.
    #[schemars(extend("enum" = ["stopped", "stuck", "rebuilding"]))]
    pub stage: String,
    /// What is damaged.
    pub reason: String,
}

/// One time that the cluster went on after the loss of a majority.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Recovery {
    /// It counts the recoveries.
    pub number: u32,
    /// When it was.
    pub at_ms: u64,
    /// The members that were given up.
    pub given_up: Vec<String>,
    /// What was lost, in words.
    pub description: String,
}

/// The end of an upgrade.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Finalized {
    /// The version that the cluster has now.
    pub cluster_version: u32,
}

/// All shards.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ShardList {
    /// Ordered by number.
    pub shards: Vec<Shard>,
}

/// A shard, as its leader reports it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Shard {
    /// Its number.
    pub shard: u16,
    /// Null if it has none.
    pub leader: Option<String>,
    /// The Raft term of the leader.
    pub term: u64,
    /// Its voters and learners.
    pub replicas: Vec<Replica>,
}

/// A replica of a shard.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Replica {
    /// The member that has it.
    pub member: String,
    /// It is a voter, and no learner.
    pub votes: bool,
    /// It keeps up with the leader.
    pub in_sync: bool,
    /// The entries that its log lacks.
    pub lag_entries: u64,
    /// Their size, about.
    pub lag_bytes: u64,
}

/// The replication that is asked for.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Replication {
    /// The replicas of each shard; null for automatic.
    #[schemars(extend("enum" = [1, 3, 5, null], "default" = null))]
    pub factor: Option<u8>,
}

/// That of release 0.2, whose brokers report none. The operator reads their answer to say that they are too old.
fn first_cluster_version() -> u32 {
    2
}

/// Where a broker does not say, its readiness decides.
fn assumed_majority() -> bool {
    true
}
