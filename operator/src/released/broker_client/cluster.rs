//! The cluster and its members.

use mqtt_admin_api::cluster;
use serde::Deserialize;

use crate::broker_client::{
    Survives,
    convert::{conversions, variants},
};

/// The cluster, as a broker reports it.
#[derive(Clone, Debug, Default, Deserialize, PartialEq)]
#[serde(from = "cluster::Cluster")]
pub struct Cluster {
    /// Its id.
    pub cluster_id: String,
    /// The cluster exists.
    pub initialised: bool,
    /// Whether a broker says this that has contact with a majority, so that it was true a moment ago. Where an older version doesn't
    /// say, its pod's readiness decides.
    pub by_majority: bool,
    /// Version of the broker that answered.
    pub version: String,
    /// Version of the formats in use.
    pub cluster_version: u32,
    /// The newest cluster version that the broker that answered supports.
    pub cluster_version_max: u32,
    /// Every shard has all its replicas in sync, and more than one.
    pub failover_ready: bool,
    /// Why `failover_ready` is false.
    pub failover_reason: String,
    /// What may fail now; an older version doesn't say.
    pub survives: Option<Survives>,
    /// Current number of replicas of each shard.
    pub replication_factor: Option<u32>,
    /// Copies of each shard that the brokers were told to keep.
    pub replication_factor_wanted: Option<u32>,
    /// How far they are from there, in words.
    pub replication_progress: String,
    /// All members, including leaving and unreachable ones.
    pub members: Vec<Member>,
    /// The number of shards by state.
    pub shards: Shards,
    /// Number of client connections of all members.
    pub connections: i64,
    /// Number of persistent sessions.
    pub sessions: i64,
}

/// A member of the cluster.
#[derive(Clone, Debug, Default, Deserialize, PartialEq)]
#[serde(from = "cluster::Member")]
pub struct Member {
    /// Name of the node and of its pod.
    pub name: String,
    /// State of the member.
    pub state: MemberState,
    /// Number of shard replicas on the member.
    pub replicas: u32,
    /// Number of shards that the member leads.
    pub shards_led: u32,
    /// Version of its software.
    pub version: String,
    /// Its zone; empty if it does not know.
    pub zone: String,
    /// Why it can't be stopped now without an interruption; empty when it can.
    pub why_not_stop: String,
}

/// The state of a member.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(from = "cluster::MemberState")]
pub enum MemberState {
    /// Joined, but not serving yet.
    Joining,
    /// Serving.
    #[default]
    Active,
    /// Its replicas are moving to other members.
    Leaving,
    /// Cannot be reached.
    Unreachable,
    /// A state that this version of the operator does not know.
    Unknown,
}

/// The number of shards by state.
#[derive(Clone, Debug, Default, Deserialize, PartialEq)]
#[serde(from = "cluster::ShardCounts")]
pub struct Shards {
    /// All shards.
    pub total: u32,
    /// Shards without their full set of in-sync replicas.
    pub under_replicated: u32,
    /// Shards without a leader.
    pub without_leader: u32,
}

conversions! {
    Cluster from cluster::Cluster as answer {
        cluster_id, initialised, by_majority, version, cluster_version, cluster_version_max, failover_ready, failover_reason,
        replication_factor, replication_factor_wanted, replication_progress, shards;
        survives: answer.survives.map(Survives::from),
        members: answer.members.into_iter().map(Member::from).collect(),
        connections: answer.connections.cast_signed(),
        sessions: answer.sessions.cast_signed(),
    }
    Member from cluster::Member as answer { name, state, replicas, shards_led, version, zone, why_not_stop; }
    Shards from cluster::ShardCounts as answer { total, under_replicated, without_leader; }
}

variants!(MemberState from cluster::MemberState { Joining, Active, Leaving, Unreachable, Unknown });
