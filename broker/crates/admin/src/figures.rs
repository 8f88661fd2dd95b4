//! `GET /api/v1/nodes`: the figures of each node.

use std::convert::identity;
use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use mqtt_admin_api::node::{Figures, FiguresPage, Overflow, Shortages, Space, Storage, StorageState};
use mqtt_cluster::control::status::{Overflowed, Status};
use mqtt_storage::{Fill, Health};
use serde::{Deserialize, Serialize};

use super::members::{List, Part, Question, gather};
use super::{Answer, Shared, SharedState, health};
use crate::limits::ADMIN_PAGE_MAX;

/// For how long a session is named that has lost a message.
const OVERFLOW_SHOWN_MS: u64 = 15 * 60 * 1_000;

pub(super) fn shortages(shared: &Shared, status: &Status) -> Shortages {
    let Fill { size_bytes, used_bytes, free_bytes, live_bytes, percent: fill_percent, .. } = status.fill;
    let space = Space { size_bytes, used_bytes, free_bytes, live_bytes, fill_percent };
    let last =
        status.overflows.last.clone().filter(|last| shared.node.clock.wall_ms() < last.at_ms + OVERFLOW_SHOWN_MS);
    Shortages {
        space: (status.fill != Fill::default()).then_some(space),
        outlook: (status.fill != Fill::default())
            .then(|| shared.node.monitor.outlook(status, shared.node.cluster.contents.borrow().as_ref())),
        waiting: shared.node.monitor.waiting(status),
        memory_scarce: shared.node.memory.was_scarce_lately(),
        last_overflow: last.map(|Overflowed { client_id, dropped_messages, at_ms }| Overflow {
            client_id: client_id.to_string(),
            dropped_messages,
            at_ms,
        }),
    }
}

pub(super) fn storage(health: &Health) -> Storage {
    let (state, reason) = match health {
        Health::Healthy => (StorageState::Healthy, ""),
        Health::Full => (StorageState::Full, ""),
        Health::Short(reason) => (StorageState::Short, reason.as_str()),
        Health::Failed(reason) => (StorageState::Failed, reason.as_str()),
    };
    Storage { state, reason: reason.to_owned() }
}

/// What this node counts.
fn figures(shared: &Shared) -> Figures {
    let node = &shared.node;
    let not_ready = health::why_not_ready(shared);
    let status = node.cluster.status.borrow();
    let totals = &status.totals;
    let of_workers = node.workers.iter().flat_map(|worker| worker.counters.named());
    let dropped: u64 = of_workers.filter(|(name, ..)| name.starts_with("dropped_")).map(|(.., count)| count).sum();
    Figures {
        node: status.name.clone(),
        at_ms: node.clock.wall_ms(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        ready: not_ready.is_none(),
        not_ready: not_ready.unwrap_or_default(),
        draining: status.draining,
        storage: storage(&status.storage),
        shortages: shortages(shared, &status),
        listeners: node.listener_states.iter().map(|listener| listener.url.clone()).collect(),
        clients: shared.of_workers(|counted| counted.sessions),
        messages_received: shared.of_workers(|counted| counted.messages_received),
        messages_sent: shared.of_workers(|counted| counted.messages_sent),
        messages_dropped: dropped
            + status.forwards_dropped
            + totals.dropped_queue_full
            + totals.dropped_queue_expired
            + totals.dropped_without_member,
        bytes_received: shared.of_workers(|counted| counted.bytes_received),
        bytes_sent: shared.of_workers(|counted| counted.bytes_sent),
        connects_refused: shared.of_workers(|counted| counted.connects_refused),
        queued_messages: totals.queued_items as u64,
        retained_messages: totals.retained_items as u64,
        memory_bytes: node.memory.used_bytes(),
        memory_limit_bytes: node.memory.limit_bytes(),
    }
}

/// Asks for the state and the figures of a node.
#[derive(Serialize, Deserialize)]
pub(super) struct OwnFigures;

impl Question for OwnFigures {
    const NAME: &str = "node";

    async fn answer(self, shared: &Arc<Shared>) -> Result<Part, Response> {
        Ok(Part::of(vec![figures(shared)], 1))
    }
}

/// The figures of all nodes.
pub(super) async fn all(State(shared): SharedState) -> Answer<FiguresPage> {
    let by_name = List::by(|figures: &Figures| figures.node.clone());
    Ok(gather(&shared, OwnFigures, ADMIN_PAGE_MAX, by_name).await?.page(identity))
}
