//! An administrator's changes of a partition: purge, seek, redrive and reject.

use super::MessageQueues;
use super::address::{PartitionAddress, PartitionId};
use super::command::{Change, Start};
use super::metadata::Origin;
use super::partition::Partition;
use crate::backlog::run::Item;
use crate::command::{Effect, Outcome};
use crate::limits;
use crate::outbox::Requester;
use crate::state_machine::Shard;
use crate::steps::Rest;

impl Shard {
    /// Applies a change. `None`: it is answered when the replica has supplied a run.
    pub(crate) fn change_partition(
        &mut self,
        requester: Requester,
        id: PartitionId,
        change: Change,
        effects: &mut Vec<Effect>,
    ) -> Option<Outcome> {
        if let Change::Reject { group, offset, is_deferred } = &change {
            let outcome = self.reject(id, group, *offset, *is_deferred, effects);
            if outcome.is_none() {
                self.step.defer(Rest::Change(requester, id, change));
            }
            return outcome;
        }
        let MessageQueues { partitions, totals, .. } = &mut self.message_queues;
        let Some(partition) = partitions.get_mut(&id) else { return Some(Outcome::NotFound) };
        let (first, end) = (partition.log.first(), partition.log.end());
        let needed = match change {
            Change::Seek(_, start @ Start::Time(_)) => Some(start),
            Change::Redrive(_) => Some(Start::Offset(first)),
            Change::Seek(..) | Change::Purge(_) | Change::Reject { .. } => None,
        };
        let read = |start| self.step.segment_io.read(partition.log.part_from(start), totals.segments());
        let Some(items) = needed.map_or(Some(Vec::new()), read) else {
            self.step.defer(Rest::Change(requester, id, change));
            return None;
        };
        self.step.work += partition.log.work() + items.len();
        if self.step.version.has_backlog_gaps() {
            // A seek must not bring finished messages back.
            partition.discard_finished(totals);
        }
        let (name, start) = match change {
            Change::Redrive(below) => return Some(self.redrive(id, items, below, effects)),
            Change::Purge(None) => {
                let purged = partition.held().items;
                partition.drop_below(end, totals);
                if self.step.version.has_pages() {
                    partition.note_seek(None, end, self.step.now_ms);
                }
                return Some(stored(purged));
            }
            Change::Purge(Some(name)) => (name, Start::Offset(end)),
            Change::Seek(name, start) => (name, start),
            Change::Reject { .. } => unreachable!("a rejection has returned above"),
        };
        let Some(group) = partition.groups.get(&name) else { return Some(Outcome::NotFound) };
        let offset = match start {
            Start::Offset(offset) => offset.clamp(first, end),
            Start::Time(_) => {
                items.iter().find(|item| start.includes(item.offset, item.at_ms)).map_or(end, |item| item.offset)
            }
        };
        let before = group.begun().items + partition.held_from(group.state.next).items;
        let after = partition.held_from(offset).items;
        if self.step.version.has_pages() {
            partition.note_seek(Some(&name), offset, self.step.now_ms);
        }
        partition.groups.entry(name).and_modify(|group| group.seek(offset, totals));
        partition.keep_from(offset);
        self.message_queues.wake(id);
        Some(stored(before.abs_diff(after)))
    }

    /// Sends the oldest dead letters below an offset back. Those whose group has gone stay, at the end of the partition.
    fn redrive(&mut self, id: PartitionId, mut items: Vec<Item>, below: u64, effects: &mut Vec<Effect>) -> Outcome {
        let MessageQueues { partitions, totals, .. } = &mut self.message_queues;
        let Some(partition) = partitions.get_mut(&id).filter(|partition| partition.queue.declaration.dead_letters)
        else {
            return Outcome::NotFound;
        };
        items.retain(|item| item.offset < below && self.traffic.bytes() < limits::SHARD_OUTBOX_BYTES_MAX / 2);
        let end = items.last().map_or(0, |last| last.offset + 1);
        match self.step.version.has_backlog_gaps() {
            true => self.dropped_queue_expired += partition.retain_redrivable(&mut items, self.step.now_ms),
            false => partition.retain_redrivable_without_gaps(&mut items),
        }
        let ids: Vec<_> = items.iter().map(|item| partition.message_id(item.offset)).collect();
        partition.drop_below(end, totals);
        let mut moved = 0;
        for (item, message_id) in items.into_iter().zip(ids) {
            let message = item.message.decode();
            let origin = Origin::of(&message, message_id, item.at_ms);
            let address = message.recipient.clone().unwrap_or_default();
            let exists = |(queue, group): &(&str, &str)| {
                let declaration = self.message_queues.catalog.queues.get(*queue).map(|queue| &queue.declaration);
                declaration.is_some_and(|declaration| !declaration.dead_letters && declaration.group(group).is_some())
            };
            match PartitionAddress::parse(&address).and_then(|address| address.group).filter(exists) {
                Some(failed_in) => {
                    self.send_to_queue(failed_in.0, message, origin, failed_in, None, effects);
                    moved += 1;
                }
                None if self.step.version.has_message_metadata() && Origin::parse(&address).is_none() => {
                    self.append_moved(id, message.with_recipient(Origin::append(Some(origin), address.clone())).into());
                }
                None => _ = self.append_moved(id, item.message),
            }
        }
        stored(moved)
    }
}

impl Partition {
    /// Leaves out the dead letters that all readers of this queue have acknowledged, and the expired ones, whose number it returns.
    fn retain_redrivable(&mut self, items: &mut Vec<Item>, now_ms: u64) -> u64 {
        let has_expired = |item: &mut Item| self.is_unfinished(item.offset) && item.expires_at_ms() <= now_ms;
        let expired = items.extract_if(.., has_expired).count() as u64;
        self.sweep.expired += expired;
        items.retain(|item| self.is_unfinished(item.offset));
        expired
    }
}

fn stored(count: usize) -> Outcome {
    Outcome::Stored(u32::try_from(count).unwrap_or(u32::MAX))
}
