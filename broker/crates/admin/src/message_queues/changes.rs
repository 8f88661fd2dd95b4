//! Purge, seek, reject and redrive. Each partition changes on its own, so after an error some may have changed; the request can be repeated.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use futures_util::future::join_all;
use mqtt_admin_api::bridges::State as BridgeState;
use mqtt_admin_api::message_queues::{MessageQueue, OfGroup, Purged, Redriven, Reject, Seek, Until};
use mqtt_shard::message_queue::{
    Change, DeclaredQueue, MessageId, PartitionId, PartitionStatus, Query as PartitionQuery, Start,
};
use tokio::time::sleep;

use super::access::{Access, Unanswered, partitions};
use super::bridges::reported;
use super::position::{Cursor, Position, find};
use super::{Failure, Parameters, group_of};
use crate::limits::{QUEUE_POLL_INTERVAL, QUEUE_WORK_TIME};
use crate::{Name, Shared, SharedState};

pub(crate) async fn purge(
    State(shared): SharedState,
    name: Name,
    parameters: Parameters<OfGroup>,
) -> Result<Json<Purged>, Failure> {
    let (Path(name), Query(OfGroup { group }), access) = (name?, parameters?, Access::open(&shared).await?);
    let queue = access.queue(&name)?;
    let group = group.map(|group| group_of(queue, &group)).transpose()?;
    let purged =
        change_all(&access, queue, partitions(queue).map(|_| Some(Change::Purge(group.clone()))).collect()).await?;
    Ok(Json(Purged { purged }))
}

pub(crate) async fn seek(
    State(shared): SharedState,
    names: Result<Path<(String, String)>, PathRejection>,
    body: Bytes,
) -> Result<Json<MessageQueue>, Failure> {
    let (Path((name, group)), Json(Seek { to, discard })) = (names?, Json::from_bytes(&body)?);
    let access = Access::open(&shared).await?;
    let queue = access.queue(&name)?;
    let group = group_of(queue, &group)?;
    let (position, discard) = match (to.as_str(), discard) {
        ("current", _) => (Position::All(Start::Offset(u64::MAX)), false),
        ("latest", None) => {
            let what = "to: \"latest\" gives up all unfinished messages of the group; confirm that with discard: true (ctl: --discard)";
            return Err(Failure::wrong(what.to_owned()));
        }
        _ => (Position::parse("to", &to, access.times())?, discard.unwrap_or(false)),
    };
    let starts = position.starts(&access, queue).await?;
    let changes: Vec<_> = match position {
        Position::All(_) if discard => starts.into_iter().map(Some).collect(),
        _ => {
            let found =
                partitions(queue).zip(&starts).map(|(partition, start)| offsets(&access, partition, &group, *start));
            let found: Vec<_> = join_all(found).await.into_iter().collect::<Result<_, _>>()?;
            // Who skips to a message that still waits wants nothing again.
            let mut of_message = starts.iter().zip(&found).filter(|(start, _)| matches!(start, Start::Offset(_)));
            let skips = discard && of_message.all(|(_, (wanted, unfinished))| wanted >= unfinished);
            let start = |(start, (wanted, unfinished)): (Start, (u64, u64))| match discard {
                true => (!skips || wanted > unfinished).then_some(start),
                false => Some(Start::Offset(wanted.min(unfinished))),
            };
            starts.iter().copied().zip(found.iter().copied()).map(start).collect()
        }
    };
    change_all(&access, queue, changes.into_iter().map(|start| Some(Change::Seek(group.clone(), start?))).collect())
        .await?;
    Ok(Json(access.describe(queue).await))
}

/// The offset of `start`, and that of the oldest message that the group has not finished. What it finishes meanwhile is only repeated.
async fn offsets(
    access: &Access<'_>,
    partition: PartitionId,
    group: &Arc<str>,
    start: Start,
) -> Result<(u64, u64), Unanswered> {
    let find = |from, group| access.read(partition, PartitionQuery::Read { from, group, count: 0 });
    Ok((find(start, None).await?.next, find(Start::Offset(0), Some(group.clone())).await?.next))
}

pub(crate) async fn reject(
    State(shared): SharedState,
    names: Result<Path<(String, String)>, PathRejection>,
    body: Bytes,
) -> Result<Json<MessageQueue>, Failure> {
    let (Path((name, group)), Json(Reject { id })) = (names?, Json::from_bytes(&body)?);
    let wrong = || Failure::wrong(format!("id: {id:?}: write the id of a message, such as 5f0c6e1a9b3d7c42-1-7"));
    let (id, access) = (MessageId::parse(&id).ok_or_else(wrong)?, Access::open(&shared).await?);
    let queue = access.queue(&name)?;
    let group = group_of(queue, &group)?;
    if queue.declaration.group(&group).is_none_or(|group| group.dead_letter_queue.is_none()) {
        let what = format!("group {group} has no dead-letter queue, so the message would be lost; give it one");
        return Err(Failure(StatusCode::CONFLICT, what));
    }
    let place = find(&access, queue, id, Some(&group)).await?.id;
    let partition = PartitionId { queue: queue.id, index: place.partition };
    let is_deferred = has_running_bridge(&shared, &name, &group).await?;
    if access.change(partition, Change::Reject { group: group.clone(), offset: place.offset, is_deferred }).await? == 0
    {
        let what =
            format!("message {id} is finished or rejected, or the members of group {group} have not come to it yet");
        return Err(Failure(StatusCode::CONFLICT, what));
    }
    Ok(Json(access.describe(queue).await))
}

/// Whether a bridge may be writing messages of the group.
async fn has_running_bridge(shared: &Shared, queue: &str, group: &str) -> Result<bool, Failure> {
    let bridges =
        reported(shared).await.map_err(|_| Failure::unavailable("the statuses of the bridges cannot be read"))?;
    let mut statuses = bridges.bridges.into_iter().map(|bridge| bridge.status);
    // One of the omitted ones may be its bridge.
    let is_omitted = bridges.omitted.iter().any(|prefix| queue.starts_with(prefix));
    Ok(is_omitted
        || statuses
            .any(|status| status.queue == queue && status.group == group && status.state != BridgeState::Stopped))
}

/// Makes up to one change in each partition; returns the number of messages.
async fn change_all(access: &Access<'_>, queue: &DeclaredQueue, changes: Vec<Option<Change>>) -> Result<u64, Failure> {
    let changed =
        partitions(queue).zip(changes).filter_map(|(partition, change)| Some(access.change(partition, change?)));
    let count: Result<u64, _> = join_all(changed).await.into_iter().sum();
    count.map_err(|Unanswered(why)| Failure::unavailable(&format!("{why}, while others may have changed")))
}

/// Moves the dead letters that are there at the first request. With its `until`, later requests leave those that have failed again, so
/// that repeating comes to an end.
pub(crate) async fn redrive(
    State(shared): SharedState,
    name: Name,
    parameters: Parameters<Until>,
) -> Result<Json<Redriven>, Failure> {
    let (Path(name), Query(Until { until }), access) = (name?, parameters?, Access::open(&shared).await?);
    let until = until.map(|until| Cursor::parse("until", &until)).transpose()?;
    let queue = until.as_ref().map_or_else(|| access.queue(&name), |until| until.queue(&access, &name))?;
    if !queue.declaration.dead_letters {
        let default = queue.declaration.default_dead_letters().name;
        let what =
            format!("queue {name} has no dead letters; name the dead_letter_queue of its group, by default {default}");
        return Err(Failure(StatusCode::CONFLICT, what));
    }
    let statuses = access.statuses(queue).await?;
    let until =
        until.unwrap_or_else(|| Cursor::new(&access, queue, statuses.iter().map(|status| status.end).collect()));
    let moves = statuses.iter().zip(&until.offsets).map(|(status, end)| redrive_partition(&access, status, *end));
    let (redriven, remaining): (Vec<u64>, Vec<u64>) = join_all(moves).await.into_iter().unzip();
    let (redriven, remaining): (u64, u64) = (redriven.iter().sum(), remaining.iter().sum());
    Ok(Json(Redriven { redriven, remaining, until: until.to_string() }))
}

/// Returns how many messages below `end` have moved, and how many remain at most.
async fn redrive_partition(access: &Access<'_>, status: &PartitionStatus, end: u64) -> (u64, u64) {
    let (mut moved, mut first, end) = (0, status.first, end.min(status.end));
    let mut messages = status.messages();
    while first < end && access.elapsed() < QUEUE_WORK_TIME {
        let Ok(count) = access.change(status.partition, Change::Redrive(end)).await else { break };
        moved += count;
        let Ok(now) = access.status(status.partition).await else { break };
        if now.first == first {
            sleep(QUEUE_POLL_INTERVAL).await;
        }
        (first, messages) = (now.first, now.messages());
    }
    (moved, end.saturating_sub(first).min(messages))
}
