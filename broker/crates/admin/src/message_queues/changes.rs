//! Purge, seek and redrive. Each partition changes on its own, so after an error some may have changed; the request can be repeated.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use futures_util::future::join_all;
use mqtt_admin_api::message_queues::{MessageQueue, OfGroup, Purged, Redriven, Seek, Until};
use mqtt_shard::message_queue::{Change, DeclaredQueue, PartitionId, PartitionStatus, Query as PartitionQuery, Start};
use tokio::time::sleep;

use super::access::{Access, Unanswered, partitions};
use super::position::{Cursor, Position};
use super::{Failure, Parameters, group_of};
use crate::limits::{QUEUE_POLL_INTERVAL, QUEUE_WORK_TIME};
use crate::{Name, Shared};

pub(crate) async fn purge(
    State(shared): State<Arc<Shared>>,
    name: Name,
    parameters: Parameters<OfGroup>,
) -> Result<Json<Purged>, Failure> {
    let (Path(name), Query(OfGroup { group }), access) = (name?, parameters?, Access::open(&shared).await?);
    let queue = access.queue(&name)?;
    let group = group.map(|group| group_of(queue, &group)).transpose()?;
    let purged = change_all(&access, queue, partitions(queue).map(|_| Change::Purge(group.clone())).collect()).await?;
    Ok(Json(Purged { purged }))
}

pub(crate) async fn seek(
    State(shared): State<Arc<Shared>>,
    names: Result<Path<(String, String)>, PathRejection>,
    body: Bytes,
) -> Result<Json<MessageQueue>, Failure> {
    let (Path((name, group)), Json(Seek { to, discard })) = (names?, Json::from_bytes(&body)?);
    let access = Access::open(&shared).await?;
    let queue = access.queue(&name)?;
    let group = group_of(queue, &group)?;
    let position = Position::parse("to", &to, access.times())?;
    let mut starts = position.starts(&access, queue).await?;
    // A time says which messages are unwanted. An id does not: members get partitions and topics in no common order.
    if !discard.unwrap_or(matches!(position, Position::All(_))) {
        let kept =
            partitions(queue).zip(starts).map(|(partition, start)| keep_unfinished(&access, partition, &group, start));
        starts = join_all(kept).await.into_iter().collect::<Result<_, _>>()?;
    }
    change_all(&access, queue, starts.into_iter().map(|start| Change::Seek(group.clone(), start)).collect()).await?;
    Ok(Json(access.describe(queue).await))
}

/// `start`, or the oldest message that the group has not finished if that comes first. What it finishes meanwhile is only repeated.
async fn keep_unfinished(
    access: &Access<'_>,
    partition: PartitionId,
    group: &Arc<str>,
    start: Start,
) -> Result<Start, Unanswered> {
    let find = |from, group| access.read(partition, PartitionQuery::Read { from, group, count: 0 });
    let wanted = find(start, None).await?.next;
    let unfinished = find(Start::Offset(0), Some(group.clone())).await?.next;
    Ok(Start::Offset(wanted.min(unfinished)))
}

/// Makes one change in each partition; returns the number of messages.
async fn change_all(access: &Access<'_>, queue: &DeclaredQueue, changes: Vec<Change>) -> Result<u64, Failure> {
    let changed = partitions(queue).zip(changes).map(|(partition, change)| access.change(partition, change));
    let count: Result<u64, _> = join_all(changed).await.into_iter().sum();
    count.map_err(|Unanswered(why)| Failure::unavailable(&format!("{why}, while others may have changed")))
}

/// Moves the dead letters that are there at the first request. With its `until`, later requests leave those that have failed again, so
/// that repeating comes to an end.
pub(crate) async fn redrive(
    State(shared): State<Arc<Shared>>,
    name: Name,
    parameters: Parameters<Until>,
) -> Result<Json<Redriven>, Failure> {
    let (Path(name), Query(Until { until }), access) = (name?, parameters?, Access::open(&shared).await?);
    let until = until.map(|until| Cursor::parse("until", &until)).transpose()?;
    let queue = until.as_ref().map_or_else(|| access.queue(&name), |until| until.queue(&access, &name))?;
    if !queue.declaration.dead_letters {
        let what = format!("queue {name} has no dead letters; name the dead_letter_queue of its group");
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
