//! `/api/v1/cluster` and `/api/v1/shards`: what this node knows of all, and the end of an upgrade.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use mqtt_cluster::control::state::MemberState;
use mqtt_cluster::control::status::Status;
use mqtt_cluster::node::api::{ClusterRequest, FinalizeError};
use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::{NodeId, ShardId};
use serde::Serialize;

use super::members::ask_cluster;
use super::{Shared, health, refuse};

#[derive(Serialize)]
pub(super) struct Cluster {
    cluster_id: String,
    initialised: bool,
    /// Whether the node that answers has contact with a majority, so that all this was true a moment ago.
    by_majority: bool,
    /// Whether the cluster awaits or receives a restore.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    restoring: bool,
    version: &'static str,
    cluster_version: u8,
    /// The newest cluster version that the answering node supports.
    cluster_version_max: u8,
    failover_ready: bool,
    failover_reason: String,
    survives: Survives,
    replication_factor: usize,
    /// The configured replication factor.
    replication_factor_wanted: usize,
    /// How far the replicas are from their target; empty if they have reached it.
    replication_progress: String,
    members: Vec<Member>,
    shards: Shards,
    connections: u64,
    sessions: u64,
    /// Damaged replicas of this node.
    damaged: Vec<Damaged>,
    /// The times that a person had the cluster go on after the loss of a majority.
    recoveries: Vec<Recovery>,
}

#[derive(Serialize)]
struct Recovery {
    number: u32,
    at_ms: u64,
    /// The members that were given up.
    given_up: Vec<String>,
    /// What was lost, in words.
    description: String,
}

/// How many nodes, and how many zones, may fail at once so that everything goes on.
#[derive(Serialize)]
struct Survives {
    nodes: usize,
    /// `null`: no node knows its zone.
    zones: Option<usize>,
}

#[derive(Serialize)]
struct Member {
    id: String,
    name: String,
    address: String,
    state: &'static str,
    shards_led: usize,
    replicas: usize,
    connections: u32,
    version: String,
    /// Empty: it does not know.
    zone: String,
    /// Whether it may be stopped now so that everything goes on.
    may_stop: bool,
    /// Why not; empty when it may.
    why_not_stop: String,
    /// How far it is, if it lacks data that others have; otherwise empty.
    catching_up: String,
}

#[derive(Serialize)]
struct Damaged {
    group: String,
    stage: &'static str,
    reason: String,
}

#[derive(Serialize)]
pub(super) struct Shards {
    total: u16,
    pub under_replicated: usize,
    pub without_leader: usize,
}

/// The state of a shard, reported by its leader.
#[derive(Serialize)]
struct Shard {
    shard: u16,
    /// `null`: it has none.
    leader: Option<String>,
    term: u64,
    replicas: Vec<Replica>,
}

#[derive(Serialize)]
struct Replica {
    member: String,
    votes: bool,
    in_sync: bool,
    /// Entries that its log lacks.
    lag_entries: u64,
    /// Their size, about.
    lag_bytes: u64,
}

pub(super) async fn shards(State(shared): State<Arc<Shared>>) -> Response {
    let status = shared.node.cluster.status.borrow().clone();
    let name = |node: &NodeId| {
        let member = status.members.iter().find(|member| member.origin.node == *node);
        member.map_or_else(|| node.to_string(), |member| member.name.clone())
    };
    let shards = (0..status.shards).map(|shard| {
        let Some((leader, report)) = status.leaders.get(&ShardId(shard)) else {
            return Shard { shard, leader: None, term: 0, replicas: Vec::new() };
        };
        let replica = |node: &NodeId| {
            let lag = report.lag.get(node).copied().unwrap_or_default();
            Replica {
                member: name(node),
                votes: report.voters.contains(node),
                in_sync: report.in_sync.contains(node),
                lag_entries: lag.entries,
                lag_bytes: lag.bytes,
            }
        };
        let replicas = report.voters.union(&report.learners).map(replica).collect();
        Shard { shard, leader: Some(name(leader)), term: report.term, replicas }
    });
    let shards: Vec<Shard> = shards.collect();
    Json(serde_json::json!({ "shards": shards })).into_response()
}

pub(super) async fn describe(State(shared): State<Arc<Shared>>) -> Json<Cluster> {
    let not_ready = health::why_not_ready(&shared);
    let status = shared.node.cluster.status.borrow().clone();
    Json(Cluster::of(&status, not_ready.as_deref()))
}

pub(super) async fn finalize(State(shared): State<Arc<Shared>>) -> Response {
    match ask_cluster(&shared, ClusterRequest::Finalize).await {
        Ok(Ok(version)) => Json(serde_json::json!({ "cluster_version": version.number() })).into_response(),
        Ok(Err(error @ (FinalizeError::Unavailable | FinalizeError::Outdated))) => {
            refuse(StatusCode::SERVICE_UNAVAILABLE, &error.to_string())
        }
        Ok(Err(error)) => refuse(StatusCode::CONFLICT, &error.to_string()),
        Err(refusal) => refusal,
    }
}

/// Why the cluster may not lose a node now, as far as this node knows; empty when it may. One that is not ready knows nothing of now.
pub(super) fn why_not_failover_ready(status: &Status, not_ready: Option<&str>) -> String {
    match not_ready {
        Some(why) if status.not_failover_ready.is_empty() => {
            format!("this node does not know: it is not ready ({why})")
        }
        _ => status.not_failover_ready.clone(),
    }
}

/// Whether a majority has lately told this node how the members and shards are.
pub(super) fn has_contact(status: &Status) -> bool {
    status.serving || !status.leaders.is_empty()
}

/// The shards as far as this node knows: without contact, it knows of no leader and of no replica in sync.
pub(super) fn shard_counts(status: &Status) -> Shards {
    let known = |count| if has_contact(status) { count } else { usize::from(status.shards) };
    Shards {
        total: status.shards,
        under_replicated: known(status.under_replicated),
        without_leader: known(status.without_leader),
    }
}

impl Cluster {
    fn of(status: &Status, not_ready: Option<&str>) -> Cluster {
        let failover_reason = why_not_failover_ready(status, not_ready);
        let is_current = has_contact(status);
        let members = status.members.iter().map(|member| Member {
            id: member.origin.node.to_string(),
            name: member.name.clone(),
            address: member.address.clone(),
            state: if member.state == MemberState::Active && !is_current { "unknown" } else { member.state.name() },
            shards_led: if is_current { member.shards_led } else { 0 },
            replicas: member.replicas,
            connections: member.connections,
            version: member.version.clone(),
            zone: member.zone.clone(),
            may_stop: member.why_keep.is_empty(),
            why_not_stop: member.why_keep.clone(),
            catching_up: if is_current { member.catching_up.clone() } else { String::new() },
        });
        let damaged = status.damaged.iter().map(|(group, replica)| Damaged {
            group: group.to_string(),
            stage: replica.stage.name(),
            reason: replica.reason.clone(),
        });
        let recoveries = status.recoveries.iter().map(|recovery| Recovery {
            number: recovery.number,
            at_ms: recovery.at_ms,
            given_up: recovery.names().map(ToOwned::to_owned).collect(),
            description: recovery.describe(),
        });
        Cluster {
            cluster_id: format!("{:016x}", status.cluster),
            initialised: status.cluster != 0,
            version: env!("CARGO_PKG_VERSION"),
            cluster_version: status.cluster_version.number(),
            cluster_version_max: ClusterVersion::NEWEST.number(),
            by_majority: not_ready.is_none(),
            restoring: status.restoring,
            failover_ready: failover_reason.is_empty(),
            failover_reason,
            survives: Survives { nodes: status.survives.nodes, zones: status.survives.zones },
            replication_factor: status.factor,
            replication_factor_wanted: status.factor_wanted,
            replication_progress: status.replication_progress(),
            members: members.collect(),
            shards: shard_counts(status),
            connections: status.members.iter().map(|member| u64::from(member.connections)).sum(),
            sessions: status.members.iter().map(|member| member.sessions).sum(),
            damaged: damaged.collect(),
            recoveries: recoveries.collect(),
        }
    }
}
