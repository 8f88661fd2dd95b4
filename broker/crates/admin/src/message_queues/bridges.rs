//! `GET /api/v1/bridges`: the statuses that bridges have retained, with the figures of their groups.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use futures_util::future::join_all;
use mqtt_admin_api::bridges::{self, Bridge, BridgeList, STATUS_TOPIC_PREFIX};

use super::access::Access;
use crate::limits::{ADMIN_PAGE_MAX, BRIDGE_STATUS_BYTES_MAX};
use crate::{Shared, retained};

pub(crate) async fn list(State(shared): State<Arc<Shared>>) -> Result<Json<BridgeList>, Response> {
    let access = Access::open(&shared).await.map_err(|failure| failure.into_response())?;
    let mut bridges = reported(&shared).await?;
    let queues = &access.catalog.queues;
    bridges.retain(|Bridge { status, .. }| {
        let group = queues.get(status.queue.as_str()).and_then(|queue| queue.declaration.group(&status.group));
        group.is_some() || status.is_inbound() || status.state != bridges::State::Stopped
    });
    let read =
        queues.values().filter(|queue| bridges.iter().any(|bridge| bridge.status.queue == *queue.declaration.name));
    let described = join_all(read.map(|queue| access.describe(queue))).await;
    for bridge in &mut bridges {
        let queue = described.iter().find(|queue| queue.name == bridge.status.queue);
        if let Some(group) = queue.and_then(|queue| queue.groups.iter().find(|group| group.name == bridge.status.group))
        {
            (bridge.backlog, bridge.oldest_age_seconds) = (group.backlog, group.oldest_age_seconds);
        }
    }
    Ok(Json(BridgeList { bridges }))
}

/// The bridges, ordered by name and without figures. A retained message that is no status is left out.
pub(crate) async fn reported(shared: &Shared) -> Result<Vec<Bridge>, Response> {
    let (mut bridges, mut after, mut left) = (Vec::new(), None, ADMIN_PAGE_MAX);
    while left > 0 {
        let page = retained::read(shared, format!("{STATUS_TOPIC_PREFIX}+"), after, left).await?;
        let small = page.messages.iter().filter(|message| message.payload.len() <= BRIDGE_STATUS_BYTES_MAX);
        bridges.extend(small.filter_map(|message| {
            let name = message.topic.strip_prefix(STATUS_TOPIC_PREFIX)?.to_owned();
            Some(Bridge { name, status: serde_json::from_slice(&message.payload).ok()?, ..Bridge::default() })
        }));
        let Some(next) = page.next else { break };
        (after, left) = (Some(next.to_string()), left.saturating_sub(page.messages.len().max(1)));
    }
    bridges.sort_unstable_by(|one, other| one.name.cmp(&other.name));
    Ok(bridges)
}
