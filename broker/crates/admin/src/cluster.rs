//! `/api/v1/cluster` and `/api/v1/shards`: what this node knows of all; and the changes of members, replicas and version.

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Response;
use mqtt_admin_api::cluster::{
    Cluster, DamagedReplica, Finalized, Member, MemberState, Recovery, Replica, Replication, Shard, ShardCounts,
    ShardList, Survives,
};
use mqtt_cluster::control::state;
use mqtt_cluster::control::status::Status;
use mqtt_cluster::node::api::{ClusterRequest, FactorError, FinalizeError, LeaveError};
use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::{NodeId, ShardId};
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::members::ask_cluster;
use super::{Answer, Name, SharedState, bad_request, command, ending, health, no_answer, refuse, unavailable};
use crate::limits::{ADMIN_REQUEST_WAIT, DRAIN_RATE, DRAIN_TIMEOUT};

pub(super) async fn shards(State(shared): SharedState) -> Json<ShardList> {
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
    Json(ShardList { shards: shards.collect() })
}

pub(super) async fn describe(State(shared): SharedState) -> Json<Cluster> {
    let not_ready = health::why_not_ready(&shared);
    let status = shared.node.cluster.status.borrow().clone();
    Json(cluster_of(&status, not_ready.as_deref()))
}

pub(super) async fn finalize(State(shared): SharedState) -> Answer<Finalized> {
    match ask_cluster(&shared, ClusterRequest::Finalize).await? {
        Ok(version) => Ok(Json(Finalized { cluster_version: version.number().into() })),
        Err(error @ (FinalizeError::Unavailable | FinalizeError::Outdated)) => Err(unavailable(&error.to_string())),
        Err(error) => Err(refuse(StatusCode::CONFLICT, &error.to_string())),
    }
}

pub(super) async fn leave(shared: SharedState, name: Name) -> Result<StatusCode, Response> {
    set_leaving(shared, name, true).await
}

pub(super) async fn stay(shared: SharedState, name: Name) -> Result<StatusCode, Response> {
    set_leaving(shared, name, false).await
}

async fn set_leaving(State(shared): SharedState, name: Name, leaving: bool) -> Result<StatusCode, Response> {
    let remedy = "GET /api/v1/cluster lists the members";
    let Path(name) = name.map_err(|_| bad_request(&format!("the member's name is not UTF-8; {remedy}")))?;
    match command(&shared, |answer| ClusterRequest::Leave { name, leaving, answer }).await? {
        Ok(()) => Ok(StatusCode::ACCEPTED),
        Err(error @ LeaveError::Unknown) => Err(refuse(StatusCode::NOT_FOUND, &format!("{error}; {remedy}"))),
        Err(error @ LeaveError::Unavailable) => Err(unavailable(&error.to_string())),
    }
}

/// Has this node bootstrap a cluster. The caller must know that the cluster has never existed.
pub(super) async fn bootstrap(State(shared): SharedState) -> Result<StatusCode, Response> {
    let begun = command(&shared, |answer| ClusterRequest::Bootstrap { answer }).await?;
    begun.map(|()| StatusCode::ACCEPTED).map_err(|error| refuse(StatusCode::CONFLICT, &error.to_string()))
}

/// Sets the number of replicas of each shard. The change takes a while; `GET /api/v1/cluster` reports its progress.
pub(super) async fn set_factor(State(shared): SharedState, body: Bytes) -> Result<StatusCode, Response> {
    let factor = match serde_json::from_slice(&body) {
        Ok(Replication { factor: factor @ (None | Some(1 | 3 | 5)) }) => Ok(factor),
        Ok(Replication { factor: Some(factor) }) => {
            Err(format!("factor {factor} can't be: choose 1, 3 or 5, or null for automatic"))
        }
        Err(error) => Err(format!("the body must be {{\"factor\": 1, 3, 5 or null}}: {error}")),
    };
    let factor = factor.map_err(|what| bad_request(&what))?;
    match command(&shared, |answer| ClusterRequest::SetFactor { factor, answer }).await? {
        Ok(()) => Ok(StatusCode::ACCEPTED),
        Err(error @ FactorError::TooFewMembers { .. }) => Err(refuse(StatusCode::CONFLICT, &error.to_string())),
        Err(error @ FactorError::Unavailable) => Err(unavailable(&error.to_string())),
    }
}

pub(super) async fn drain(State(shared): SharedState) -> Result<StatusCode, Response> {
    let (done, _) = oneshot::channel();
    let request = ClusterRequest::Drain { rate: DRAIN_RATE, patience: DRAIN_TIMEOUT, done };
    let sent = timeout(ADMIN_REQUEST_WAIT, shared.node.cluster.requests.send(request));
    sent.await.map_err(|_| no_answer())?.map_err(|_| ending())?;
    Ok(StatusCode::ACCEPTED)
}

/// Why the cluster may not lose a node now, as far as this node knows; empty when it may. One that is not ready knows nothing of now.
fn why_not_failover_ready(status: &Status, not_ready: Option<&str>) -> String {
    // Such a reason is made of what the majority has said last.
    let is_stale = status.cluster != 0 && !status.awaits_migration() && !has_contact(status);
    match not_ready {
        Some(why) if status.not_failover_ready.is_empty() || is_stale => {
            format!("this node does not know: it is not ready ({why})")
        }
        _ => status.not_failover_ready.clone(),
    }
}

/// Whether a majority has lately told this node how the members and shards are.
pub(super) fn has_contact(status: &Status) -> bool {
    status.serving || !status.leaders.is_empty()
}

/// Whether this is the one node that speaks for the cluster where all would say the same.
pub(super) fn leads_first_shard(status: &Status) -> bool {
    let own = status.members.iter().find(|member| member.name == status.name);
    status.leaders.get(&ShardId(0)).is_some_and(|(leader, _)| own.is_some_and(|own| own.origin.node == *leader))
}

/// The shards as far as this node knows: without contact, it knows of no leader and of no replica in sync.
fn shard_counts(status: &Status) -> ShardCounts {
    let total = status.shards.into();
    let known = |count: usize| if has_contact(status) { count as u32 } else { total };
    ShardCounts {
        total,
        under_replicated: known(status.under_replicated),
        without_leader: known(status.without_leader),
    }
}

pub(super) fn cluster_of(status: &Status, not_ready: Option<&str>) -> Cluster {
    let failover_reason = why_not_failover_ready(status, not_ready);
    let is_current = has_contact(status);
    let members = status.members.iter().map(|member| Member {
        id: member.origin.node.to_string(),
        name: member.name.clone(),
        address: member.address.clone(),
        state: match member.state {
            state::MemberState::Joining => MemberState::Joining,
            state::MemberState::Active if is_current => MemberState::Active,
            state::MemberState::Active => MemberState::Unknown,
            state::MemberState::Leaving => MemberState::Leaving,
            state::MemberState::Unreachable => MemberState::Unreachable,
        },
        shards_led: if is_current { member.shards_led as u32 } else { 0 },
        replicas: member.replicas as u32,
        connections: if is_current { member.connections } else { 0 },
        version: member.version.clone(),
        zone: member.zone.clone(),
        may_stop: member.why_keep.is_empty(),
        why_not_stop: member.why_keep.clone(),
        catching_up: if is_current { member.catching_up.clone() } else { String::new() },
    });
    let counted = || status.members.iter().filter(|_| is_current);
    let damaged = status.damaged.iter().map(|(group, replica)| DamagedReplica {
        group: group.to_string(),
        stage: replica.stage.name().to_owned(),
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
        version: env!("CARGO_PKG_VERSION").to_owned(),
        cluster_version: status.cluster_version.number().into(),
        cluster_version_max: ClusterVersion::NEWEST.number().into(),
        by_majority: not_ready.is_none(),
        restoring: status.restoring,
        failover_ready: failover_reason.is_empty(),
        failover_reason,
        survives: Some(Survives {
            nodes: status.survives.nodes as u32,
            zones: status.survives.zones.map(|zones| zones as u32),
        }),
        replication_factor: Some(status.factor as u32),
        replication_factor_wanted: Some(status.factor_wanted as u32),
        replication_progress: status.replication_progress(),
        members: members.collect(),
        shards: shard_counts(status),
        connections: counted().map(|member| u64::from(member.connections)).sum(),
        sessions: counted().map(|member| member.sessions).sum(),
        damaged: damaged.collect(),
        recoveries: recoveries.collect(),
    }
}
