//! An administrator's changes of a partition: purge, seek and redrive.

use super::MessageQueues;
use super::address::{PartitionAddress, PartitionId};
use super::command::{Change, Start};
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
        let MessageQueues { partitions, totals, .. } = &mut self.message_queues;
        let Some(partition) = partitions.get_mut(&id) else { return Some(Outcome::NotFound) };
        let (first, end) = (partition.log.first(), partition.log.end());
        let needed = match change {
            Change::Seek(_, start @ Start::Time(_)) => Some(start),
            Change::Redrive(_) => Some(Start::Offset(first)),
            Change::Seek(..) | Change::Purge(_) => None,
        };
        let read = |start| self.segment_io.read(partition.log.part_from(start), totals.segments());
        let Some(items) = needed.map_or(Some(Vec::new()), read) else {
            self.defer(Rest::Change(requester, id, change));
            return None;
        };
        self.work += partition.log.work() + items.len();
        let (name, start) = match change {
            Change::Redrive(below) => return Some(self.redrive(id, items, below, effects)),
            Change::Purge(None) => {
                partition.drop_below(end, totals);
                return Some(stored(end - first));
            }
            Change::Purge(Some(name)) => (name, Start::Offset(end)),
            Change::Seek(name, start) => (name, start),
        };
        let Some(group) = partition.groups.get_mut(&name) else { return Some(Outcome::NotFound) };
        let offset = match start {
            Start::Offset(offset) => offset.clamp(first, end),
            Start::Time(_) => {
                items.iter().find(|item| start.includes(item.offset, item.at_ms)).map_or(end, |item| item.offset)
            }
        };
        let backlog = group.window().len() as u64 + (end - group.state.next);
        group.seek(offset, totals);
        partition.keep_from(offset);
        self.message_queues.wake(id);
        Some(stored(backlog.abs_diff(end - offset)))
    }

    /// Sends the oldest dead letters below an offset back. Those whose group has gone stay, at the end of the partition.
    fn redrive(&mut self, id: PartitionId, mut items: Vec<Item>, below: u64, effects: &mut Vec<Effect>) -> Outcome {
        let MessageQueues { partitions, totals, .. } = &mut self.message_queues;
        let Some(partition) = partitions.get_mut(&id).filter(|partition| partition.queue.declaration.dead_letters)
        else {
            return Outcome::NotFound;
        };
        items.retain(|item| item.offset < below && self.traffic.bytes() < limits::SHARD_OUTBOX_BYTES_MAX / 2);
        // Dead letters that all readers of this queue have acknowledged are dealt with.
        let finished_to = if partition.groups.is_empty() { 0 } else { partition.finished_to() };
        partition.drop_below(items.last().map_or(0, |last| last.offset + 1), totals);
        let mut moved = 0;
        for item in items.into_iter().filter(|item| item.offset >= finished_to) {
            let message = item.message.decode();
            let address = message.recipient.clone().unwrap_or_default();
            let exists = |(queue, group): &(&str, &str)| {
                let declaration = self.message_queues.catalog.queues.get(*queue).map(|queue| &queue.declaration);
                declaration.is_some_and(|declaration| !declaration.dead_letters && declaration.group(group).is_some())
            };
            match PartitionAddress::parse(&address).and_then(|address| address.group).filter(exists) {
                Some(failed_in) => {
                    self.send_to_queue(failed_in.0, message, failed_in, effects);
                    moved += 1;
                }
                None => _ = self.append(id, item.message, true),
            }
        }
        stored(moved)
    }
}

fn stored(count: u64) -> Outcome {
    Outcome::Stored(u32::try_from(count).unwrap_or(u32::MAX))
}
