//! Partitions as the records of a backup.

use std::iter::once;

use mqtt_model::message::QoS;
use mqtt_model::spill_buffer::SpillBuffer;

use super::MessageQueues;
use super::address::{PartitionAddress, PartitionId};
use super::catalog::Catalog;
use super::dispatch::delivered_topic;
use super::group::Job;
use super::partition::Partition;
use crate::backlog::run::Item;
use crate::backup::{PartitionRecord, Piece, Record, StoredRecord};
use crate::queue::Queued;
use crate::queue::stored::Stored;

impl Partition {
    fn record(&self) -> Record {
        Record::Partition(PartitionRecord {
            queue: self.queue.declaration.name.clone(),
            index: self.id.index,
            first: self.log.first(),
            filters: self.state.filters.clone(),
            histories: self.histories(),
        })
    }

    fn record_of(&self, item: &Item) -> Record {
        let mut message = item.message.decode();
        let address = message.fields_mut().recipient.take().unwrap_or_default();
        let failed_in = PartitionAddress::parse(&address).and_then(|address| address.group);
        let (mut finished_by, mut begun_by) = (Vec::new(), Vec::new());
        for (name, group) in self.groups.iter().filter(|(_, group)| item.offset < group.state.next) {
            match group.window().get(&item.offset) {
                Some(job) => begun_by.push((name.clone(), job.failures)),
                None => finished_by.push(name.clone()),
            }
        }
        Record::Stored(StoredRecord {
            queue: self.queue.declaration.name.clone(),
            index: self.id.index,
            message,
            stored_at_ms: item.at_ms,
            failed_in: failed_in.map(|(queue, group)| (queue.into(), group.into())),
            finished_by,
            begun_by,
        })
    }
}

impl MessageQueues {
    /// The partitions whose queues are in `catalog`, with their messages.
    pub(crate) fn export<'s>(&'s self, catalog: &'s Catalog) -> impl Iterator<Item = Piece<'s>> {
        self.partitions.values().filter(|partition| catalog.by_id(partition.id.queue).is_some()).flat_map(|partition| {
            let record = move |item: Item| Some(partition.record_of(&item));
            once(Piece::of(vec![partition.record()])).chain(Piece::of_backlog(
                &partition.log,
                self.totals.segments(),
                record,
            ))
        })
    }

    fn id_of(&self, queue: &str, index: u16) -> Option<PartitionId> {
        Some(PartitionId { queue: self.catalog.queues.get(queue)?.id, index })
    }

    pub(crate) fn restore_partition(
        &mut self,
        PartitionRecord { queue, index, first, filters, histories }: PartitionRecord,
    ) {
        let partition = self.id_of(&queue, index).and_then(|id| self.partitions.get_mut(&id));
        if let Some(partition) = partition.filter(|partition| partition.log.is_empty()) {
            partition.begin_at(first, filters, histories, &mut self.totals);
        }
    }

    /// Appends a message, and moves on the groups that have read it.
    pub(crate) fn restore_message(&mut self, record: StoredRecord, spill_buffer: &SpillBuffer, now_ms: u64) {
        let StoredRecord { queue, index, message, stored_at_ms, failed_in, finished_by, begun_by } = record;
        let Some(partition) = self.id_of(&queue, index).and_then(|id| self.partitions.get_mut(&id)) else { return };
        let group = failed_in.as_ref().map(|(queue, group)| (&**queue, &**group));
        let message = message.with_recipient(PartitionAddress { partition: partition.id, group }.text());
        let (offset, stored_at_ms) = (partition.log.end(), partition.log.next_time(stored_at_ms, now_ms));
        let message = Stored::new(spill_buffer, &message, stored_at_ms);
        let queued =
            Queued { message, qos: QoS::AtLeastOnce, retain: false, received: false, identifiers: Default::default() };
        let readers = finished_by.into_iter().map(|name| (name, None));
        for (name, failures) in readers.chain(begun_by.into_iter().map(|(name, failures)| (name, Some(failures)))) {
            let Some(group) = partition.groups.get_mut(&name).filter(|group| group.state.next == offset) else {
                continue;
            };
            group.state.next += 1;
            if let Some(failures) = failures {
                let topic = delivered_topic(&queued.message.encoded().view(), partition.queue.declaration.dead_letters);
                group.add(
                    offset,
                    Job { queued: queued.clone(), topic, stored_at_ms, failures, lease: None },
                    &mut self.totals,
                );
            }
        }
        let bytes = queued.size();
        partition.push(queued, stored_at_ms, 0, &mut self.totals);
        self.candidates.grown(&partition.id, &partition.log, bytes);
    }
}
