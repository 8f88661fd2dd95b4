//! What a trace says about message queues. A worker knows a queue only by its id, and never learns the id of a message. So the node that
//! is asked names the queue, and reads what its partition has stored since.

use std::collections::BTreeMap;

use mqtt_admin_api::subscriptions::{Traced, Way};
use mqtt_shard::message_queue::{PartitionId, Query, QueueId, Start};

use super::access::Access;
pub(crate) use super::search::Selection;
use crate::Shared;
use crate::limits::{TRACE_EVENTS_MAX, TRACED_PAGES_MAX, TRACED_PARTITIONS_MAX};

/// What a worker writes between the index of a partition and the id of its queue.
const MARK: &str = " of queue #";
/// The clocks of the nodes may differ by so much.
const CLOCK_SKEW_MS: u64 = 1_000;

/// Names the queues in these events, and adds an event for each stored message. `cursor` gets the next offset of each partition that
/// the trace has met.
pub(crate) async fn complete(
    shared: &Shared,
    selection: &Selection,
    events: &mut Vec<Traced>,
    cursor: &mut BTreeMap<String, u64>,
) {
    let known = cursor.iter().filter_map(|(key, offset)| Some((partition_of(key)?, Start::Offset(*offset))));
    let mut starts = BTreeMap::from_iter(known.take(TRACED_PARTITIONS_MAX));
    if starts.is_empty() && !events.iter().any(|event| event.what.contains(MARK)) {
        return;
    }
    let Ok(access) = Access::open(shared).await else { return };
    for event in events.iter_mut() {
        let since = Start::Time(access.times().cluster_at_ms(event.at_ms).saturating_sub(CLOCK_SKEW_MS));
        for partition in partitions_in(&event.what) {
            let Some(queue) = access.catalog.by_id(partition.queue) else { continue };
            let named = format!(" of queue {} ", queue.declaration.name);
            event.what = event.what.replace(&format!("{MARK}{} ", partition.queue.0), &named);
            if starts.len() < TRACED_PARTITIONS_MAX {
                starts.entry(partition).or_insert(since);
            }
        }
    }
    let node = shared.node.cluster.status.borrow().name.clone();
    for (partition, from) in starts {
        if let Some((stored, next)) = stored_since(&access, partition, from, selection).await {
            events.extend(stored.into_iter().map(|event| Traced { node: node.clone(), way: Way::Within, ..event }));
            cursor.insert(format!("queue.{}.{}", partition.queue.0, partition.index), next);
        }
    }
}

/// The events of a partition, and the offset at which the next request goes on.
async fn stored_since(
    access: &Access<'_>,
    partition: PartitionId,
    mut from: Start,
    selection: &Selection,
) -> Option<(Vec<Traced>, u64)> {
    let (queue, mut events) = (&access.catalog.by_id(partition.queue)?.declaration.name, Vec::new());
    for pages in 1.. {
        let page = access.read(partition, Query::Read { from, group: None, count: u32::MAX }).await.ok()?;
        events.extend(page.messages.iter().filter(|message| selection.has(message)).map(|message| Traced {
            at_ms: access.times().wall_at_ms(message.stored_at_ms),
            client_id: message.message.publisher.to_string(),
            packet: "PUBLISH".to_owned(),
            topic: message.message.topic.to_string(),
            what: format!("stored in queue {queue} with the id {}", message.origin().id),
            ..Traced::default()
        }));
        if page.next >= page.end || pages >= TRACED_PAGES_MAX || events.len() > TRACE_EVENTS_MAX {
            if page.next < page.end || events.len() > TRACE_EVENTS_MAX {
                events.truncate(TRACE_EVENTS_MAX);
                let (at_ms, what) =
                    (access.times().now_ms(), format!("queue {queue} stores too fast to show every id"));
                events.push(Traced { at_ms, what, ..Traced::default() });
            }
            return Some((events, page.end));
        }
        from = Start::Offset(page.next);
    }
    None
}

fn partition_of(key: &str) -> Option<PartitionId> {
    let (queue, index) = key.strip_prefix("queue.")?.split_once('.')?;
    Some(PartitionId { queue: QueueId(queue.parse().ok()?), index: index.parse().ok()? })
}

fn partitions_in(what: &str) -> Vec<PartitionId> {
    let partition = |(at, _): (usize, &str)| {
        let (index, queue) = (what[..at].rsplit(' ').next()?, what[at + MARK.len()..].split(' ').next()?);
        Some(PartitionId { queue: QueueId(queue.parse().ok()?), index: index.parse().ok()? })
    };
    what.match_indices(MARK).filter_map(partition).collect()
}
