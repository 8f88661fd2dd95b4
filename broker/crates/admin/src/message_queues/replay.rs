//! `GET /api/v1/message-queues/NAME/messages`: reads messages and leaves them in the queue.
//!
//! The partitions are merged by the time of storing, and each keeps its order. The cursor of an answer has, for each partition, the
//! offset of the first message that was not returned, so a reader that follows the cursors gets every message once.

use std::collections::VecDeque;

use axum::Json;
use axum::extract::{self, Path, State};
use futures_util::future::join_all;
use mqtt_admin_api::message::{MessageProperties, Payload};
use mqtt_admin_api::message_queues::{self as api, FailedIn, QueuedMessages, ReadQuery};
use mqtt_shard::message_queue::{DeclaredQueue, MessagePage, Origin, PartitionId, Query, QueuedMessage, Start};

use super::access::{Access, partitions};
use super::position::{Cursor, Position, Times};
use super::search::Selection;
use super::{Failure, Parameters, group_of};
use crate::limits::{ADMIN_PAGE_MAX, QUEUE_ANSWER_BYTES_MAX, QUEUE_WORK_TIME};
use crate::{Name, SharedState};

/// What was read of a partition and is not in the answer yet.
struct Reader {
    partition: PartitionId,
    messages: VecDeque<QueuedMessage>,
    /// The offset after those.
    next: u64,
    end: u64,
}

pub(crate) async fn read(
    State(shared): SharedState,
    name: Name,
    parameters: Parameters<ReadQuery>,
) -> Result<Json<QueuedMessages>, Failure> {
    let (Path(name), extract::Query(wanted)) = (name?, parameters?);
    let limit = wanted.limit.unwrap_or(ADMIN_PAGE_MAX);
    if !(1..=ADMIN_PAGE_MAX).contains(&limit) {
        return Err(Failure::wrong(format!("limit: {limit}: choose from 1 to {ADMIN_PAGE_MAX}")));
    }
    let access = Access::open(&shared).await?;
    let (queue, starts, is_exact) = begin(&access, &name, &wanted).await?;
    let group = (!wanted.group.is_empty()).then(|| group_of(queue, &wanted.group)).transpose()?;
    let given = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    let selection = Selection::new(given(&wanted.topic), given(&wanted.publisher))?;
    // Twice a partition's share, so that one read is usually enough and little is read in vain.
    let count = limit.min(2 * limit.div_ceil(starts.len().max(1))) as u32;
    let read = |from, count| Query::Read { from, group: group.clone(), count };

    let pages = partitions(queue).zip(&starts).map(|(partition, start)| access.read(partition, read(*start, count)));
    let mut readers = Vec::new();
    for ((partition, start), page) in partitions(queue).zip(&starts).zip(join_all(pages).await) {
        let page = page?;
        if let (Start::Offset(offset), true) = (*start, is_exact) {
            check_kept(partition, offset, &page)?;
        }
        readers.push(Reader::new(partition, page));
    }
    let read_on = |from, is_sparse: bool| read(from, if is_sparse { u32::MAX } else { count });
    let (messages, searched) = merge(&access, &mut readers, &selection, limit, read_on).await;
    let times = access.times();
    Ok(Json(QueuedMessages {
        messages: messages.into_iter().map(|message| shown(message, times, usize::MAX)).collect(),
        searched,
        next: Cursor::new(&access, queue, readers.iter().map(Reader::offset).collect()).to_string(),
        more: readers.iter().any(|reader| reader.offset() < reader.end),
    }))
}

/// The queue, the start in each partition, and whether it is an error if an offset among them is not kept.
async fn begin<'a>(
    access: &'a Access<'_>,
    name: &str,
    wanted: &ReadQuery,
) -> Result<(&'a DeclaredQueue, Vec<Start>, bool), Failure> {
    if !wanted.after.is_empty() {
        let cursor = Cursor::parse("after", &wanted.after)?;
        return Ok((cursor.queue(access, name)?, cursor.offsets.into_iter().map(Start::Offset).collect(), true));
    }
    let queue = access.queue(name)?;
    let position = match wanted.since.as_str() {
        "" => Position::EARLIEST,
        since => Position::parse("since", since, access.times())?,
    };
    Ok((queue, position.starts(access, queue).await?, matches!(position, Position::Message(_))))
}

fn check_kept(partition: PartitionId, offset: u64, page: &MessagePage) -> Result<(), Failure> {
    let index = partition.index;
    if offset < page.first {
        return Err(Failure::gone(format!(
            "{} messages have left partition {index} before they were read; declare the queue to keep what its groups have \
             acknowledged for long enough (keep.seconds, keep.bytes), and begin anew",
            page.first - offset
        )));
    }
    if offset > page.end {
        return Err(Failure::gone(format!("the cursor is beyond the end of partition {index}; begin without it")));
    }
    Ok(())
}

/// Takes the oldest messages from the readers. It ends early rather than pass a partition whose next message it does not know; the next
/// request then meets the reason. Returns those that are selected, and the number of all. `read` is told whether any were not.
async fn merge(
    access: &Access<'_>,
    readers: &mut [Reader],
    selection: &Selection,
    limit: usize,
    read: impl Fn(Start, bool) -> Query,
) -> (Vec<QueuedMessage>, u64) {
    let (mut merged, mut bytes, mut searched) = (Vec::new(), 0, 0);
    while merged.len() < limit && bytes < QUEUE_ANSWER_BYTES_MAX {
        if let Some(reader) = readers.iter_mut().find(|reader| reader.messages.is_empty() && reader.next < reader.end) {
            if access.elapsed() >= QUEUE_WORK_TIME {
                break;
            }
            match access.read(reader.partition, read(Start::Offset(reader.next), searched > merged.len() as u64)).await
            {
                Ok(page) if page.first <= reader.next && reader.next < page.next => {
                    *reader = Reader::new(reader.partition, page);
                }
                _ => break,
            }
            continue;
        }
        let heads = readers.iter_mut().filter_map(|reader| Some((reader.messages.front()?.stored_at_ms, reader)));
        let oldest = heads.min_by_key(|(at_ms, _)| *at_ms).and_then(|(_, reader)| reader.messages.pop_front());
        let Some(oldest) = oldest else { break };
        searched += 1;
        if selection.has(&oldest) {
            bytes += oldest.message.size();
            merged.push(oldest);
        }
    }
    (merged, searched)
}

impl Reader {
    fn new(partition: PartitionId, page: MessagePage) -> Reader {
        Reader { partition, messages: page.messages.into(), next: page.next, end: page.end }
    }

    /// Where the next request continues.
    fn offset(&self) -> u64 {
        self.messages.front().map_or(self.next, |message| message.id.offset)
    }
}

pub(super) fn shown(queued: QueuedMessage, times: Times, payload_bytes_max: usize) -> api::QueuedMessage {
    let Origin { id, stored_at_ms } = queued.origin();
    let reason = queued.reason().map(str::to_owned);
    let QueuedMessage { message, failed_in, .. } = queued;
    api::QueuedMessage {
        id: id.to_string(),
        stored_at_ms,
        topic: message.topic.to_string(),
        publisher: message.publisher.to_string(),
        qos: message.qos as u8,
        retain: message.retain,
        expires_at_ms: message.expires_at_ms.map(|at_ms| times.wall_at_ms(at_ms)),
        payload: Payload::of(&message.payload, payload_bytes_max),
        properties: MessageProperties::of(&message.properties),
        failed_in: failed_in.map(|(queue, group)| FailedIn {
            queue: queue.to_string(),
            group: group.to_string(),
            reason,
        }),
    }
}
