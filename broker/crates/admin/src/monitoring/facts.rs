//! `GET /api/v1/health`: gathers the facts of all nodes, which `verdict` judges.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use mqtt_admin_api::monitoring::{self, Finding};
use mqtt_admin_api::node::{Fault, Outlook, Waiting};
use mqtt_cluster::control::status::{Stage, Status};
use mqtt_cluster::node::api::SuspensionGroup;
use mqtt_cluster::node::network::{LinkStatus, UnfitMember};
use mqtt_frontend::client_log::{EmqxPrefix, SlowSubscriber};
use mqtt_shard::space::quota::QuotaOutlook;
use mqtt_storage::{Fill, Health};
use serde::{Deserialize, Serialize};

use super::history::{self, Period};
use super::journal::shortened;
use super::limits::{NAMED_MAX, PROBE_LOSS_SHOWN_MS, QUEUE_FULL_SHOWN_MS};
use super::verdict::judge;
use super::{MemberQuestion, ask_all, outlook, watch};
use crate::health::why_not_ready;
use crate::{Shared, SharedState};

/// How much of the history tells whether the backlog grows.
const BACKLOG_SECONDS: u64 = 600;

/// All that the verdict depends on.
#[derive(Debug, Default)]
pub(super) struct Facts {
    /// The node that was asked.
    pub node: String,
    /// Those that have answered, by name.
    pub nodes: BTreeMap<String, NodeFacts>,
    /// The other members.
    pub missing: Vec<String>,
    /// Messages in session queues at each sample, as far as known; oldest first.
    pub backlogs: Vec<u64>,
    /// The time by the cluster's clock.
    pub cluster_ms: u64,
    /// The node that was asked has older data, which is raised once all members run this release.
    pub awaits_migration: bool,
}

/// What a node knows of itself.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct NodeFacts {
    /// Only a node that is ready knows the cluster as it is now.
    pub cluster: Option<ClusterFacts>,
    pub not_ready: String,
    pub draining: bool,
    pub restoring: bool,
    pub clients: u64,
    pub clients_waiting: u64,
    /// These four are of the shards that it leads.
    pub sessions: u64,
    pub queued_messages: u64,
    pub retained_messages: u64,
    pub system_retained_messages: u64,
    pub reload_errors: Vec<String>,
    pub store: Store,
    pub fill_percent: u64,
    pub outlook: Outlook,
    pub waiting: Option<Waiting>,
    pub size_is_unknown: bool,
    /// Its damaged replicas in words, and whether one of them cannot be rebuilt.
    pub damaged: Vec<String>,
    pub damage_is_stuck: bool,
    pub memory_scarce: bool,
    /// How late the timers of its cluster thread are, and the round trips to its peers.
    pub lag_ms: u32,
    pub round_trips_ms: BTreeMap<String, u32>,
    pub probe_lost: bool,
    /// A session whose full queue has lately refused or dropped a message.
    pub full_session: Option<String>,
    pub full_queues: Vec<String>,
    pub growing_queues: Vec<String>,
    /// Client ids that are taken over again and again.
    pub fights: Vec<String>,
    /// Clients that have lately used EMQX's `$queue/` and `$delayed/`.
    pub emqx_subscriber: Option<String>,
    pub emqx_publisher: Option<String>,
    pub slow_subscriber: Option<SlowSubscriber>,
    pub faults: Vec<Fault>,
    /// About the groups and bridges of the cluster, and about its own clients.
    pub consumers: Vec<Finding>,
    pub message_queue_backlog: Option<u64>,
    /// Of the shards that it leads.
    pub suspensions: Vec<SuspensionGroup>,
}

/// See [`Health`].
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Store {
    #[default]
    Healthy,
    Full,
    Short(String),
    Failed(String),
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ClusterFacts {
    pub members: Vec<MemberFacts>,
    pub shards: usize,
    pub without_leader: usize,
    /// For how long some have had none.
    pub leaderless_ms: u64,
    pub under_replicated: usize,
    /// So many nodes may fail.
    pub survives: usize,
    /// Why none may.
    pub failover_reason: String,
    pub quotas: Vec<QuotaOutlook>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct MemberFacts {
    pub name: String,
    /// As in `/api/v1/cluster`.
    pub state: String,
    pub catching_up: String,
    pub shards_led: usize,
    pub connections: u64,
    /// Why it is unfit, if it is.
    pub unfit: Option<Fault>,
}

pub(super) async fn health(State(shared): SharedState) -> Json<monitoring::Health> {
    let (answers, (points, _)) = tokio::join!(
        ask_all::<NodeFacts>(&shared, MemberQuestion::Facts),
        history::of_all_nodes(&shared, Period::last(BACKLOG_SECONDS, shared.node.clock.wall_ms())),
    );
    let node = shared.node.monitor.name.clone();
    // The status has no name until the log is read.
    let named = |(name, facts): (String, NodeFacts)| (if name.is_empty() { node.clone() } else { name }, facts);
    let nodes = answers.given.into_iter().map(named).collect();
    let backlogs = points.iter().filter_map(|point| point.queued_messages).collect();
    let (status, cluster_ms) = (shared.node.cluster.status.borrow().clone(), shared.node.clock.cluster_ms());
    let awaits_migration = status.awaits_migration();
    Json(judge(&Facts { node, nodes, missing: answers.missing, backlogs, cluster_ms, awaits_migration }))
}

impl NodeFacts {
    pub(super) fn of(shared: &Shared) -> NodeFacts {
        let (node, not_ready) = (&shared.node, why_not_ready(shared));
        let (levels, takeovers) = (watch::levels(shared), watch::takeovers(shared));
        let (status, steady_ms) = (node.cluster.status.borrow().clone(), node.clock.steady_ms());
        let overflow = status.overflows.last.as_ref();
        let overflow = overflow.filter(|last| node.clock.wall_ms() < last.at_ms + QUEUE_FULL_SHOWN_MS);
        let mut faults = super::service::faults(shared);
        // Links read their files when they are made, not with the other settings.
        let of_peers = node
            .peer_files
            .as_ref()
            .and_then(|files| files.load().err())
            .map(|error| format!("cluster.tls: {error:#}"));
        let memory = node.monitor.memory();
        let trends = &memory.trends;
        faults.extend(trends.session_memory.fault(&node.monitor.name));
        let leaderless_ms = trends.leaderless_since_ms.map_or(0, |since_ms| steady_ms.saturating_sub(since_ms));
        let network = node.cluster.network.borrow().clone();
        let round_trip = |link: &LinkStatus| Some((link.peer.clone(), link.lasting_round_trip?.as_millis() as u32));
        NodeFacts {
            cluster: not_ready.is_none().then(|| ClusterFacts::of(&status, &network.unfit, leaderless_ms)),
            not_ready: not_ready.unwrap_or_default(),
            draining: status.draining,
            restoring: status.restoring,
            clients: levels.clients,
            clients_waiting: shared.clients_waiting(),
            sessions: status.totals.persistent_sessions as u64,
            queued_messages: levels.queued_messages,
            retained_messages: status.totals.retained_items as u64,
            system_retained_messages: status.totals.system_retained_items as u64,
            reload_errors: memory
                .reload_errors
                .iter()
                .chain(&of_peers)
                .take(NAMED_MAX)
                .map(|error| shortened(error))
                .collect(),
            store: match &status.storage {
                Health::Healthy => Store::Healthy,
                Health::Full => Store::Full,
                Health::Short(reason) => Store::Short(reason.clone()),
                Health::Failed(reason) => Store::Failed(reason.clone()),
            },
            fill_percent: status.fill.percent,
            outlook: outlook::of(&status, node.cluster.contents.borrow().as_ref(), &trends.fill_rate, steady_ms),
            waiting: node.monitor.waiting(&status),
            size_is_unknown: status.fill.size_bytes == 0 && status.fill != Fill::default(),
            damaged: status.describe_damaged().take(NAMED_MAX).collect(),
            damage_is_stuck: status.damaged.values().any(|replica| replica.stage == Stage::Stuck),
            memory_scarce: node.memory.was_scarce_lately(),
            lag_ms: network.lag.as_millis() as u32,
            round_trips_ms: network.links.iter().filter_map(round_trip).collect(),
            probe_lost: trends.probe_lost_at_ms.is_some_and(|at_ms| steady_ms < at_ms + PROBE_LOSS_SHOWN_MS),
            full_session: overflow.map(|last| last.client_id.to_string()),
            full_queues: trends.full_queues(steady_ms),
            growing_queues: trends.growing_queues(),
            fights: trends.fights(&takeovers),
            emqx_subscriber: node.client_log.emqx_client(EmqxPrefix::Queue),
            emqx_publisher: node.client_log.emqx_client(EmqxPrefix::Delayed),
            slow_subscriber: node.client_log.slow_subscriber(),
            faults,
            consumers: memory.consumers.for_health(),
            message_queue_backlog: memory.consumers.backlog,
            suspensions: memory.suspensions.groups.clone(),
        }
    }
}

impl ClusterFacts {
    fn of(status: &Status, unfit: &[UnfitMember], leaderless_ms: u64) -> ClusterFacts {
        let members = status.members.iter().map(|member| MemberFacts {
            name: member.name.clone(),
            state: member.state.name().to_owned(),
            catching_up: member.catching_up.clone(),
            shards_led: member.shards_led,
            connections: member.connections.into(),
            unfit: unfit.iter().find(|unfit| unfit.name == member.name).map(super::unfit::fault),
        });
        ClusterFacts {
            members: members.collect(),
            shards: status.shards.into(),
            without_leader: status.without_leader,
            leaderless_ms,
            under_replicated: status.under_replicated,
            survives: status.survives.nodes,
            failover_reason: status.not_failover_ready.clone(),
            quotas: status.quotas.clone(),
        }
    }
}
