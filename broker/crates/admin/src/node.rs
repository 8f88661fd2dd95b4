//! `GET /api/v1/node`: the state of this node, even if it cannot reach any other; and `GET /api/v1/nodes`: the figures of each.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::response::Response;
use mqtt_cluster::control::status::{Overflowed, Status};
use mqtt_storage::{Fill, Health};
use serde::Serialize;

use super::members::{List, Question, gather, text};
use super::monitoring::{Fault, StoreOutlook};
use super::{Shared, health};
use crate::limits::ADMIN_PAGE_MAX;

/// For how long a session is named that has lost a message.
const OVERFLOW_SHOWN_MS: u64 = 15 * 60 * 1_000;

#[derive(Serialize)]
pub(super) struct Node {
    name: String,
    version: &'static str,
    ready: bool,
    /// Why the node is not ready; empty if it is.
    not_ready: String,
    /// The cluster that its volume belongs to; empty: none that it knows of.
    cluster_id: String,
    /// Whether its volume holds nothing of any cluster.
    empty: bool,
    /// Whether it has left its cluster for good.
    left: bool,
    /// Whether the cluster awaits or receives a restore.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    restoring: bool,
    /// Where it stores its state: `files`, `postgres`, `redis` or `memory`.
    engine: &'static str,
    storage: Storage,
    #[serde(flatten)]
    shortages: Shortages,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    faults: Vec<Fault>,
}

/// What the node is short of, or may be soon.
#[derive(Serialize)]
struct Shortages {
    /// Absent if the node has no store, or has not measured it yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    space: Option<Space>,
    /// Absent like `space`.
    #[serde(skip_serializing_if = "Option::is_none")]
    outlook: Option<StoreOutlook>,
    /// Whether it has refused work for lack of memory within the last minute.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    memory_scarce: bool,
    /// The session that last lost a message to its full queue, in a shard that this node led, if that was lately.
    #[serde(skip_serializing_if = "Option::is_none")]
    last_overflow: Option<Overflowed>,
}

/// See [`Fill`].
#[derive(Serialize)]
struct Space {
    size_bytes: u64,
    used_bytes: u64,
    free_bytes: u64,
    live_bytes: u64,
    fill_percent: u64,
}

impl Shortages {
    fn of(shared: &Shared, status: &Status) -> Shortages {
        let Fill { size_bytes, used_bytes, free_bytes, live_bytes, percent: fill_percent, .. } = status.fill;
        let space = Space { size_bytes, used_bytes, free_bytes, live_bytes, fill_percent };
        let is_recent = |last: &Overflowed| shared.node.clock.wall_ms() < last.at_ms + OVERFLOW_SHOWN_MS;
        Shortages {
            space: (status.fill != Fill::default()).then_some(space),
            outlook: (status.fill != Fill::default()).then(|| shared.node.monitor.outlook(status)),
            memory_scarce: shared.node.memory.was_scarce_lately(),
            last_overflow: status.overflows.last.clone().filter(is_recent),
        }
    }
}

/// Whether the data directory accepts writes.
#[derive(Serialize)]
struct Storage {
    /// `healthy`; `full`: no disk space, or `short`: no file descriptors or memory, both of which are tried again;
    /// `failed`: the process must be restarted.
    state: &'static str,
    /// Details for `short` and `failed`.
    reason: String,
}

impl Storage {
    fn of(health: &Health) -> Storage {
        let (state, reason) = match health {
            Health::Healthy => ("healthy", ""),
            Health::Full => ("full", ""),
            Health::Short(reason) => ("short", reason.as_str()),
            Health::Failed(reason) => ("failed", reason.as_str()),
        };
        Storage { state, reason: reason.to_owned() }
    }
}

/// What a node counts, since its start unless said otherwise.
#[derive(Serialize)]
pub(super) struct Figures {
    /// When they were read, in milliseconds since the Unix epoch by the clock of the node.
    at_ms: u64,
    version: &'static str,
    ready: bool,
    /// Why the node is not ready; empty if it is.
    not_ready: String,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    draining: bool,
    storage: Storage,
    #[serde(flatten)]
    shortages: Shortages,
    /// URLs of its listeners.
    listeners: Vec<String>,
    /// Clients that are connected now.
    clients: u64,
    /// PUBLISH packets received from clients, and sent to them.
    messages_received: u64,
    messages_sent: u64,
    /// Messages that were not delivered, for whatever reason.
    messages_dropped: u64,
    bytes_received: u64,
    bytes_sent: u64,
    /// CONNECT packets that were refused.
    connects_refused: u64,
    /// Messages in the queues of the shards that the node leads now, and retained ones.
    queued_messages: usize,
    retained_messages: usize,
    memory_bytes: u64,
    /// 0: no limit.
    memory_limit_bytes: u64,
}

impl Figures {
    pub(super) fn of(shared: &Shared) -> Figures {
        let node = &shared.node;
        let not_ready = health::why_not_ready(shared);
        let status = node.cluster.status.borrow();
        let totals = &status.totals;
        let mut figures = Figures {
            at_ms: node.clock.wall_ms(),
            version: env!("CARGO_PKG_VERSION"),
            ready: not_ready.is_none(),
            not_ready: not_ready.unwrap_or_default(),
            draining: status.draining,
            storage: Storage::of(&status.storage),
            shortages: Shortages::of(shared, &status),
            listeners: node.listener_states.iter().map(|listener| listener.url.clone()).collect(),
            clients: 0,
            messages_received: 0,
            messages_sent: 0,
            messages_dropped: status.forwards_dropped
                + totals.dropped_queue_full
                + totals.dropped_queue_expired
                + totals.dropped_without_member,
            bytes_received: 0,
            bytes_sent: 0,
            connects_refused: 0,
            queued_messages: totals.queued_items,
            retained_messages: totals.retained_items,
            memory_bytes: node.memory.used_bytes(),
            memory_limit_bytes: node.memory.limit_bytes(),
        };
        for worker in &node.workers {
            let counted = worker.counters.read();
            let dropped = counted.named().filter(|(name, ..)| name.starts_with("dropped_"));
            figures.messages_dropped += dropped.map(|(.., count)| count).sum::<u64>();
            figures.clients += counted.sessions;
            figures.messages_received += counted.messages_received;
            figures.messages_sent += counted.messages_sent;
            figures.bytes_received += counted.bytes_received;
            figures.bytes_sent += counted.bytes_sent;
            figures.connects_refused += counted.connects_refused;
        }
        figures
    }
}

/// The figures of all nodes.
pub(super) async fn all(State(shared): State<Arc<Shared>>) -> Response {
    let by_name = List::by(|item| text(item, "node"));
    match gather(&shared, Question::Node, ADMIN_PAGE_MAX, by_name).await {
        Ok(found) => found.respond("nodes"),
        Err(refusal) => refusal,
    }
}

pub(super) async fn describe(State(shared): State<Arc<Shared>>) -> Json<Node> {
    let (not_ready, faults) = (health::why_not_ready(&shared), Fault::all(&shared));
    let status = shared.node.cluster.status.borrow();
    Json(Node {
        name: status.name.clone(),
        version: env!("CARGO_PKG_VERSION"),
        ready: not_ready.is_none(),
        not_ready: not_ready.unwrap_or_default(),
        cluster_id: Some(status.cluster).filter(|id| *id != 0).map(|id| format!("{id:016x}")).unwrap_or_default(),
        empty: status.empty,
        left: status.left,
        restoring: status.restoring,
        engine: shared.node.engine,
        storage: Storage::of(&status.storage),
        shortages: Shortages::of(&shared, &status),
        faults,
    })
}
