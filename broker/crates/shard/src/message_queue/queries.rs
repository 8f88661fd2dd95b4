//! The leader's read-only view of its partitions.

use std::collections::BTreeSet;

use bytes::Bytes;
use mqtt_model::queue_segment::SegmentRead;

use super::address::{MessageId, PartitionAddress, PartitionId};
use super::command::Start;
use super::partition::Partition;
use super::status::{GroupStatus, MessagePage, PartitionStatus, QueuedMessage};
use crate::backlog::Part;
use crate::backlog::run::{Item, Run};
use crate::queue::budget::protected_room;
use crate::state_machine::Shard;

/// A page of a partition as it was at one moment, which may still need the bytes of a queue segment.
pub struct PageRead {
    run: Option<(Run, SegmentRead)>,
    tail: Vec<Item>,
    from: Start,
    count: usize,
    /// For the backlog of a group: its name, its position, and the unfinished offsets below that.
    group: Option<(String, u64, BTreeSet<u64>)>,
    is_dead_letter: bool,
    message_id: Box<dyn Fn(u64) -> MessageId>,
    first: u64,
    end: u64,
}

impl PageRead {
    /// The read whose result [`PageRead::finish`] needs, if any.
    pub fn needs(&self) -> Option<&SegmentRead> {
        self.run.as_ref().map(|(_, read)| read)
    }

    /// The page; `None` if `parts` are not what it needs.
    pub fn finish(self, parts: &[Bytes]) -> Option<MessagePage> {
        let items = self.run.map_or(Some(self.tail), |(run, _)| run.items(parts))?;
        let mut page = MessagePage { messages: Vec::new(), first: self.first, next: self.end, end: self.end };
        for item in items.into_iter().filter(|item| self.from.includes(item.offset, item.at_ms)) {
            page.next = item.offset;
            if page.messages.len() >= self.count {
                break;
            }
            page.next += 1;
            let mut message = item.message.decode();
            let address = message.fields_mut().recipient.take().unwrap_or_default();
            let failed_in = PartitionAddress::parse(&address).and_then(|address| address.group);
            let is_wanted = self.group.as_ref().is_none_or(|(name, next, window)| {
                let is_for_it = self.is_dead_letter || failed_in.is_none_or(|(_, only)| only == name);
                is_for_it && (item.offset >= *next || window.contains(&item.offset))
            });
            if is_wanted {
                let failed_in = failed_in.map(|(queue, group)| (queue.into(), group.into()));
                page.messages.push(QueuedMessage {
                    id: (self.message_id)(item.offset),
                    stored_at_ms: item.at_ms,
                    message,
                    failed_in,
                });
            }
        }
        Some(page)
    }
}

impl Partition {
    /// Its status while `free` bytes are left in the shard, without what only the leader knows.
    fn status(&self, free: usize) -> PartitionStatus {
        let (log, amount) = (&self.log, self.log.amount());
        let groups = self.groups.iter().map(|(name, group)| {
            let unfinished = group.window().len() as u64 + (log.end() - group.state.next);
            let oldest = group.window().values().next().map(|job| job.stored_at_ms);
            GroupStatus {
                name: name.clone(),
                waiting: unfinished - group.in_flight() as u64,
                in_flight: group.in_flight() as u64,
                oldest_at_ms: oldest.or_else(|| log.stored_at_ms(group.state.next)),
                members: group.members() as u64,
                acknowledged: group.state.acknowledged,
                failed: group.state.failed,
                dead_lettered: group.state.dead_lettered,
                discarded: group.state.discarded,
            }
        });
        let groups: Vec<_> = groups.collect();
        // History gives way to new messages, so it counts as room.
        let (acknowledged_to, (messages_max, bytes_max)) = (self.acknowledged_to(), self.limits());
        let history = log.bytes_below(acknowledged_to);
        let (needed, mean) = (amount.bytes - history, amount.bytes.div_ceil(amount.items.max(1)).max(1) as u64);
        let of_messages = messages_max.saturating_sub(log.end() - acknowledged_to).saturating_mul(mean);
        let of_disk = protected_room(needed, free + history) as u64;
        PartitionStatus {
            partition: self.id,
            queue: self.queue.declaration.name.clone(),
            revision: self.queue.revision,
            is_routed: false,
            first: log.first(),
            end: log.end(),
            bytes: amount.bytes as u64,
            backlog: groups.iter().map(|group| group.waiting + group.in_flight).max().unwrap_or(amount.items as u64),
            oldest_at_ms: match groups.is_empty() {
                true => log.stored_at_ms(log.first()),
                false => groups.iter().filter_map(|group| group.oldest_at_ms).min(),
            },
            room_bytes: of_disk.min(of_messages).min(bytes_max.saturating_sub(needed as u64)),
            seconds_until_full: None,
            refused: self.state.refused,
            dropped: self.state.dropped,
            groups,
        }
    }
}

/// Queries of the shard's leader.
impl Shard {
    /// The revision of the catalog that the shard has.
    pub fn catalog_revision(&self) -> u64 {
        self.message_queues.catalog.revision
    }

    /// The shard's partitions.
    pub fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.message_queues.partitions.keys().copied()
    }

    /// The status of a partition. Its leader adds whether it is routed, and when it will be full.
    pub fn partition_status(&self, id: PartitionId) -> Option<PartitionStatus> {
        Some(self.message_queues.partitions.get(&id)?.status(self.unprotected_bytes()))
    }

    /// Begins to read up to `count` messages of a partition, or of the backlog of one of its groups. `None` if there is no such.
    pub fn read_partition(
        &self,
        id: PartitionId,
        mut from: Start,
        group: Option<&str>,
        count: usize,
    ) -> Option<PageRead> {
        let partition = self.message_queues.partitions.get(&id)?;
        let mut backlog = None;
        if let Some(name) = group {
            let group = partition.groups.get(name)?;
            backlog = Some((name.to_owned(), group.state.next, group.window().keys().copied().collect()));
            if let Start::Offset(offset) = &mut from {
                *offset = group.finished_to().max(*offset);
            }
        }
        let (run, tail) = match partition.log.part_from(from) {
            Part::Run(run) => (Some((run.clone(), self.message_queues.totals.segments().read_of(run)?)), Vec::new()),
            Part::Tail(tail) => (None, tail),
        };
        Some(PageRead {
            run,
            tail,
            from,
            count,
            group: backlog,
            is_dead_letter: partition.queue.declaration.dead_letters,
            message_id: Box::new(partition.message_ids()),
            first: partition.log.first(),
            end: partition.log.end(),
        })
    }
}
