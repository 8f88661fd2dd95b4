//! Partitions as the records of a backup.

use std::iter::once;

use mqtt_model::cluster_version::ClusterVersion;

use super::MessageQueues;
use super::address::PartitionAddress;
use super::catalog::Catalog;
use super::metadata::{Origin, reason_in};
use super::partition::Partition;
use crate::backlog::run::Item;
use crate::backup::{PartitionRecord, Piece, Record, StoredRecord};
use crate::legacy::Capabilities;
use crate::limits::PAST_HISTORIES_MAX;

impl Partition {
    fn record(&self, version: ClusterVersion) -> Record {
        // A reader's target names its position by a history, whose messages may all have left.
        let past_max = if version.has_pages() { PAST_HISTORIES_MAX } else { 0 };
        Record::Partition(PartitionRecord {
            queue: self.queue.declaration.name.clone(),
            index: self.id.index,
            first: self.log.first(),
            filters: self.state.filters.clone(),
            histories: self.histories(past_max),
        })
    }

    fn record_of(&self, item: &Item, has_gaps: bool) -> Record {
        let mut message = item.message.decode();
        let address = message.fields_mut().recipient.take().unwrap_or_default();
        let failed_in = PartitionAddress::parse(&address).and_then(|address| address.group);
        let (mut finished_by, mut begun_by) = (Vec::new(), Vec::new());
        for (name, group) in self.groups.iter().filter(|(_, group)| item.offset < group.state.next) {
            let parked = group.parked.deliveries(item.offset).map(|deliveries| deliveries.failures);
            match group.window().get(item.offset).map(|job| job.failures).or(parked) {
                Some(failures) => begun_by.push((name.clone(), failures)),
                None => finished_by.push(name.clone()),
            }
        }
        let rejecting = self.groups.iter().filter(|(_, group)| group.rejected.contains(item.offset));
        Record::Stored(StoredRecord {
            queue: self.queue.declaration.name.clone(),
            index: self.id.index,
            message,
            stored_at_ms: item.at_ms,
            failed_in: failed_in.map(|(queue, group)| (queue.into(), group.into())),
            finished_by,
            begun_by,
            rejected_by: rejecting.map(|(name, _)| name.clone()).collect(),
            offset: has_gaps.then_some(item.offset),
            origin: Origin::parse(&address),
            reason: reason_in(&address).map(str::to_owned),
        })
    }
}

impl MessageQueues {
    /// The partitions whose queues are in `catalog`, with their messages.
    pub(crate) fn export<'s>(
        &'s self,
        catalog: &'s Catalog,
        version: ClusterVersion,
    ) -> impl Iterator<Item = Piece<'s>> {
        self.partitions.values().filter(|partition| catalog.by_id(partition.id.queue).is_some()).flat_map(
            move |partition| {
                let offsets = partition.log.end() - partition.log.first();
                let has_gaps = version.has_backlog_gaps() && (partition.kept().items as u64) < offsets;
                let record = move |item: Item| {
                    (!has_gaps || partition.is_kept(item.offset)).then(|| partition.record_of(&item, has_gaps))
                };
                let records = once(partition.record(version)).chain(partition.progress_records(has_gaps));
                once(Piece::of(records.collect())).chain(Piece::of_backlog(
                    &partition.log,
                    self.totals.segments(),
                    record,
                ))
            },
        )
    }
}
