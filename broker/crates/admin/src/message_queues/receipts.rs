//! `GET /api/v1/receipts`: searches the queues that collect receipts, from the newest back.
//!
//! Each partition is searched as far as its budget goes. A page ends at the place back to which all have come, and that place is the
//! cursor, so a reader that follows the cursors gets every receipt once.

use std::cmp::{Ordering, Reverse};
use std::fmt;

use axum::Json;
use axum::extract::{self, State};
use mqtt_admin_api::commands::{Receipt, ReceiptQuery, Receipts};
use mqtt_admin_api::flow::Searched;
use mqtt_shard::limits::RECEIPT_TEXT_BYTES_MAX;
use mqtt_shard::message_queue::{DeclaredQueue, PartitionId, Query, QueuedMessage, Start};
use mqtt_shard::receipts::TOPIC_PREFIX;

use super::access::{Access, Unanswered, partitions};
use super::position::Position;
use super::search::{Budget, Found, Selection, in_turns, newest};
use super::{Failure, Parameters};
use crate::limits::{ADMIN_PAGE_MAX, SEARCH_BYTES_MAX};
use crate::{SharedState, pages};

/// Orders the messages of all partitions, and those of each as it has stored them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    stored_at_ms: u64,
    /// The id of the queue, and the index in it.
    partition: (u64, u64),
    offset: u64,
}

pub(crate) async fn find(
    State(shared): SharedState,
    parameters: Parameters<ReceiptQuery>,
) -> Result<Json<Receipts>, Failure> {
    let (extract::Query(wanted), access) = (parameters?, Access::open(&shared).await?);
    let limit =
        pages::size(wanted.limit).ok_or_else(|| Failure::wrong(format!("limit: choose from 1 to {ADMIN_PAGE_MAX}")))?;
    let topics = Selection::new(wanted.topic.clone(), None)?;
    let since = Place::of_time(&access, "since", wanted.since.as_deref())?;
    let until = Place::of_time(&access, "until", wanted.until.as_deref())?;
    if since.zip(until).is_some_and(|(since, until)| since > until) {
        return Err(Failure::wrong("since: it is later than until; swap them".to_owned()));
    }
    let end = if wanted.after.is_empty() { until } else { Some(Place::parse(&wanted.after)?) };
    let queues = Vec::from_iter(access.catalog.queues.values().filter(|queue| queue.declaration.receipts.is_some()));
    let all = Vec::from_iter(queues.iter().flat_map(|queue| partitions_of(queue, wanted.client_id.as_deref())));

    let is_wanted = |receipt: &Receipt| {
        wanted.id.as_ref().is_none_or(|id| id[..id.floor_char_boundary(RECEIPT_TEXT_BYTES_MAX)] == receipt.id)
            && wanted.client_id.as_ref().is_none_or(|client_id| concerns(receipt, client_id))
            && topics.has_topic(&receipt.topic)
    };
    let count = all.len().max(1);
    let budget =
        Budget { searched_bytes: SEARCH_BYTES_MAX / count as u64, found: limit.min(2 * limit.div_ceil(count)) };
    let has_wanted = |stored: &QueuedMessage| receipt_in(stored).as_ref().is_some_and(is_wanted);
    let searches = Vec::from_iter(all.iter().map(|(_, id)| search(&access, *id, (since, end), budget, has_wanted)));
    let answers = in_turns(searches).await;

    let mut receipts: Vec<(Place, Receipt)> = Vec::new();
    let (mut next, mut messages) = (None::<Place>, 0);
    for ((queue, partition), found) in all.iter().zip(answers) {
        let found = found?;
        let place = |stored_at_ms, offset| Place { stored_at_ms, partition: number(*partition), offset };
        receipts.extend(found.messages.iter().filter_map(|stored| {
            let receipt = Receipt { queue: queue.declaration.name.to_string(), ..receipt_in(stored)? };
            Some((place(stored.stored_at_ms, stored.id.offset), receipt))
        }));
        next = next.max(found.back_to.map(|(stored_at_ms, offset)| place(stored_at_ms, offset)));
        messages += found.searched.messages;
    }
    receipts.retain(|(place, _)| Some(*place) >= next);
    receipts.sort_by_key(|(place, _)| Reverse(*place));
    if receipts.len() > limit {
        receipts.truncate(limit);
        next = receipts.last().map(|(place, _)| *place);
    }
    Ok(Json(Receipts {
        receipts: receipts.into_iter().map(|(_, receipt)| receipt).collect(),
        next: next.map(|next| next.to_string()),
        searched: Searched { messages, complete: next.is_none(), back_to_ms: next.map(|next| next.stored_at_ms) },
        queues: queues.iter().map(|queue| queue.declaration.name.to_string()).collect(),
    }))
}

/// A queue may also store what clients publish, which must not pass for a receipt. A redriven receipt is a repetition.
fn receipt_in(QueuedMessage { message, failed_in, .. }: &QueuedMessage) -> Option<Receipt> {
    let is_receipt = message.topic.starts_with(TOPIC_PREFIX) && failed_in.is_none();
    is_receipt.then(|| serde_json::from_slice(&message.payload).ok())?
}

/// Who asks about a device also wants to know of the commands that found no session of it, and only their topics can name it.
fn concerns(receipt: &Receipt, client_id: &str) -> bool {
    match &receipt.client {
        Some(client) => client == client_id,
        None => receipt.topic.split('/').any(|level| level == client_id),
    }
}

/// The partitions that can have the receipts of a client, or else all.
fn partitions_of<'q>(queue: &'q DeclaredQueue, client_id: Option<&str>) -> Vec<(&'q DeclaredQueue, PartitionId)> {
    let index_of =
        |client_id| PartitionId::index_of(&queue.declaration.receipt_topic(client_id), queue.declaration.partitions);
    let own = client_id.map(|client_id| [client_id, ""].map(index_of));
    partitions(queue).filter(|one| own.is_none_or(|own| own.contains(&one.index))).map(|one| (queue, one)).collect()
}

/// The newest wanted messages of a partition from one place on, and before another.
async fn search(
    access: &Access<'_>,
    partition: PartitionId,
    (since, end): (Option<Place>, Option<Place>),
    budget: Budget,
    is_wanted: impl Fn(&QueuedMessage) -> bool,
) -> Result<Found, Unanswered> {
    let first = offset(access, partition, since).await?.unwrap_or(0);
    let end = offset(access, partition, end).await?.unwrap_or(u64::MAX);
    newest(access, partition, first..end, budget, is_wanted).await
}

/// The first offset of a partition that is not before a place.
async fn offset(access: &Access<'_>, partition: PartitionId, place: Option<Place>) -> Result<Option<u64>, Unanswered> {
    let Some(place) = place else { return Ok(None) };
    let from = match number(partition).cmp(&place.partition) {
        Ordering::Equal => return Ok(Some(place.offset)),
        Ordering::Less => Start::Time(place.stored_at_ms.saturating_add(1)),
        Ordering::Greater => Start::Time(place.stored_at_ms),
    };
    Ok(Some(access.read(partition, Query::Read { from, group: None, count: 0 }).await?.next))
}

/// From 1, since 0 stands before all partitions.
fn number(partition: PartitionId) -> (u64, u64) {
    (partition.queue.0, u64::from(partition.index) + 1)
}

impl Place {
    /// The place before all messages of the time that the parameter `key` has.
    fn of_time(access: &Access<'_>, key: &str, text: Option<&str>) -> Result<Option<Place>, Failure> {
        let Some(text) = text else { return Ok(None) };
        match Position::parse(key, text, access.times()) {
            Ok(Position::All(Start::Time(stored_at_ms))) => {
                Ok(Some(Place { stored_at_ms, partition: (0, 0), offset: 0 }))
            }
            _ => Err(Failure::wrong(format!(
                "{key}: {text:?}: write a duration (90s, 1h30m, 7d), or an RFC 3339 time (2026-01-31T08:00:00Z)"
            ))),
        }
    }

    fn parse(text: &str) -> Result<Place, Failure> {
        let numbers: Option<Vec<u64>> = text.split('.').map(|number| u64::from_str_radix(number, 16).ok()).collect();
        match numbers.as_deref() {
            Some(&[stored_at_ms, queue, index, offset]) => {
                Ok(Place { stored_at_ms, partition: (queue, index), offset })
            }
            _ => Err(Failure::wrong(format!("after: {text:?}: give the next of the last answer unchanged"))),
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Place { stored_at_ms, partition: (queue, index), offset } = self;
        write!(f, "{stored_at_ms:x}.{queue:x}.{index:x}.{offset:x}")
    }
}
