//! `GET /api/v1/bridges`: the statuses that bridges have retained, with the figures of their groups.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use futures_util::future::join_all;
use mqtt_admin_api::bridges::{self, Bridge, BridgeList, STATUS_TOPIC_PREFIX};
use mqtt_model::identity::ShardId;
use mqtt_model::message::Message;
use mqtt_shard::message_queue::Catalog;
use tokio::time::Instant;

use super::Failure;
use super::access::Access;
use crate::limits::{
    ADMIN_PAGE_MAX, BRIDGE_STATUS_BYTES_MAX, BRIDGE_TOPICS_MAX, BRIDGE_TOPICS_PER_PREFIX_MAX, QUEUE_WORK_TIME,
};
use crate::{Answer, Name, Shared, SharedState, refuse, retained};

pub(crate) async fn list(State(shared): SharedState) -> Answer<BridgeList> {
    let access = Access::open(&shared).await.map_err(|failure| failure.into_response())?;
    let mut list = reported(&shared).await?;
    list.bridges.retain(|bridge| is_listed(bridge, &access.catalog));
    add_figures(&shared, &access, &mut list.bridges).await;
    Ok(Json(list))
}

pub(crate) async fn describe(State(shared): SharedState, name: Name) -> Answer<Bridge> {
    let Path(name) = name.map_err(|rejection| Failure::from(rejection).into_response())?;
    let absent = || {
        refuse(
            StatusCode::NOT_FOUND,
            &format!("no bridge {name:?} has reported; GET /api/v1/bridges lists those that have"),
        )
    };
    if name.contains(['/', '+', '#', '\0']) {
        return Err(absent());
    }
    let access = Access::open(&shared).await.map_err(|failure| failure.into_response())?;
    let page = retained::read(&shared, format!("{STATUS_TOPIC_PREFIX}{name}"), None, 1).await?;
    let mut found = Vec::from_iter(page.messages.iter().filter_map(read_status));
    add_figures(&shared, &access, &mut found).await;
    found.pop().map(Json).ok_or_else(absent)
}

/// A bridge that has stopped, and whose group is gone, is gone too.
pub(crate) fn is_listed(Bridge { status, .. }: &Bridge, catalog: &Catalog) -> bool {
    let group = catalog.queues.get(status.queue.as_str()).and_then(|queue| queue.declaration.group(&status.group));
    group.is_some() || status.is_inbound() || status.state != bridges::State::Stopped
}

/// The bridges, ordered by name and without figures. A retained message that is no status is left out. Each prefix has a share of the
/// messages that are read, so that no namespace can hide the bridges of another.
pub(crate) async fn reported(shared: &Shared) -> Result<BridgeList, Response> {
    let (mut list, mut after, begun) = (BridgeList::default(), None, Instant::now());
    let (mut by_prefix, mut of_all) = (BTreeMap::<String, usize>::new(), 0);
    let prefix_of = |topic: &str| topic.split_inclusive('.').next().unwrap_or_default().to_owned();
    loop {
        let page = retained::read(shared, format!("{STATUS_TOPIC_PREFIX}+"), after, ADMIN_PAGE_MAX).await?;
        of_all += page.messages.len();
        for message in &page.messages {
            let count = by_prefix.entry(prefix_of(&message.topic)).or_default();
            *count += 1;
            list.bridges.extend((*count <= BRIDGE_TOPICS_PER_PREFIX_MAX).then_some(message).and_then(read_status));
        }
        let Some(next) = page.next else { break };
        if of_all >= BRIDGE_TOPICS_MAX || begun.elapsed() >= QUEUE_WORK_TIME {
            list.omitted.push(String::new());
            break;
        }
        let is_over =
            |prefix: &String| by_prefix.get(prefix).is_some_and(|count| *count > BRIDGE_TOPICS_PER_PREFIX_MAX);
        let past_prefix = Some(prefix_of(&next)).filter(is_over).and_then(|prefix| past(shared, &prefix, &next));
        after = past_prefix.max(Some(next.to_string()));
    }
    let over = by_prefix.iter().filter(|(_, count)| **count > BRIDGE_TOPICS_PER_PREFIX_MAX);
    list.omitted.extend(over.filter_map(|(prefix, _)| prefix.strip_prefix(STATUS_TOPIC_PREFIX).map(str::to_owned)));
    list.bridges.sort_unstable_by(|one, other| one.name.cmp(&other.name));
    Ok(list)
}

/// A topic behind those with `prefix`, in the shard of `topic`. A listing goes from shard to shard, and continues in that of its last topic.
fn past(shared: &Shared, prefix: &str, topic: &str) -> Option<String> {
    let shards = shared.node.cluster.status.borrow().shards.max(1);
    let mut candidates = (0..u32::MAX).map(|number| format!("{prefix}{}{number}", char::MAX));
    candidates.find(|candidate| ShardId::of_topic(candidate, shards) == ShardId::of_topic(topic, shards))
}

fn read_status(message: &Message) -> Option<Bridge> {
    let name = message.topic.strip_prefix(STATUS_TOPIC_PREFIX)?.to_owned();
    let payload = Some(&message.payload).filter(|payload| payload.len() <= BRIDGE_STATUS_BYTES_MAX)?;
    Some(Bridge { name, status: serde_json::from_slice(payload).ok()?, ..Bridge::default() })
}

async fn add_figures(shared: &Shared, access: &Access<'_>, bridges: &mut [Bridge]) {
    let is_read = |name: &str| bridges.iter().any(|bridge| bridge.status.queue == name);
    let read = access.catalog.queues.values().filter(|queue| is_read(&queue.declaration.name));
    let described = join_all(read.map(|queue| access.describe(queue))).await;
    let verdict = shared.node.monitor.consumer_verdict();
    for bridge in bridges {
        let queue = described.iter().find(|queue| queue.name == bridge.status.queue);
        if let Some(group) = queue.and_then(|queue| queue.groups.iter().find(|group| group.name == bridge.status.group))
        {
            (bridge.backlog, bridge.oldest_age_seconds) = (group.backlog, group.oldest_age_seconds);
        }
        bridge.finding = verdict.of_bridge(&bridge.name);
    }
}
