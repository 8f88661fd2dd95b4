//! The way of receipts from the shard of a session to the partitions of their message queues.
//!
//! A shard has one batch for each partition in its outboxes at a time, and the others wait here. So the receipts of a whole fleet
//! neither fill the streams of commands, nor hold up the QoS 2 messages in those outboxes.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use mqtt_model::encoding::encoded;
use mqtt_model::identity::ClientId;
use mqtt_model::message::{Message, MessageFields, MessageView, QoS, encode_view};
use serde::{Deserialize, Serialize};

use super::{Payload, Receipt, Search};
use crate::backup::Record;
use crate::command::{Destination, Effect, Outcome};
use crate::limits;
use crate::message_queue::{Catalog, PartitionAddress, PartitionId, QueueId};
use crate::outbox::{OnBehalfOf, OutboxEntry};
use crate::state_machine::Shard;

/// The topic of a message whose payload is a list of [`Receipt`]s. No client may publish there.
pub(crate) const BATCH_TOPIC: &str = "$SYS/receipts";
/// The cost of storing a receipt, in units of [`limits::APPLY_WORK_MAX`].
const STORE_WORK: usize = 4;

/// The receipts that a shard has yet to send, and the open searches of its partitions.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Receipts {
    /// New receipts, each with the names of its queues. They stay beyond their entry only during a restore, or for a later catalog.
    unsorted: VecDeque<(Arc<str>, Receipt)>,
    /// The latest revision of the catalog that a command has named.
    revision: u64,
    due: BTreeMap<PartitionId, Due>,
    /// The size of both.
    bytes: usize,
    /// The searches for which some shards have answered, by their serial numbers. Each has a number in the order of their first answers.
    searches: BTreeMap<(QueueId, u64), (u64, Receipt)>,
    searches_begun: u64,
    /// Each [`Effect::Withdrawn`] of the current entry.
    #[serde(skip)]
    withdrawn: Vec<Effect>,
}

/// The receipts for one partition.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Due {
    receipts: VecDeque<Receipt>,
    /// The number of the last batch in its outbox.
    sent: u64,
}

impl Receipts {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds a receipt for the message queues with these names, which slashes separate.
    pub(crate) fn add(&mut self, queues: Arc<str>, receipt: Receipt) {
        self.bytes += receipt.size();
        self.unsorted.push_back((queues, receipt));
    }

    pub(crate) fn note_withdrawn(&mut self, client_id: ClientId, epoch: u64, number: u64) {
        self.withdrawn.push(Effect::Withdrawn { client_id, epoch, number });
    }

    /// A command names queues of this revision of the catalog, which its worker may have learnt before this shard.
    pub(super) fn await_catalog(&mut self, revision: u64) {
        self.revision = self.revision.max(revision);
    }

    /// Lines the oldest new receipt up for its partitions. False if there is none, or its queues are not known yet.
    fn sort_next(&mut self, catalog: &Catalog) -> bool {
        let is_known = |name: &str| catalog.queues.get(name).is_some_and(|queue| queue.declaration.receipts.is_some());
        let is_ready = |(names, _): &mut (Arc<str>, Receipt)| {
            catalog.revision >= self.revision || names.split_terminator('/').all(is_known)
        };
        let Some((names, receipt)) = self.unsorted.pop_front_if(is_ready) else { return false };
        self.bytes -= receipt.size();
        let client_id = receipt.client_id.as_deref();
        for queue in names.split_terminator('/').filter_map(|name| catalog.queues.get(name)) {
            let declaration = &queue.declaration;
            if declaration.receipts.as_ref().is_some_and(|of| client_id.is_none_or(|client_id| of.covers(client_id))) {
                let topic = declaration.receipt_topic(client_id.unwrap_or_default());
                let id = PartitionId { queue: queue.id, index: PartitionId::index_of(&topic, declaration.partitions) };
                self.bytes += receipt.size();
                self.due.entry(id).or_default().receipts.push_back(receipt.clone());
            }
        }
        true
    }

    /// Counts the answer of a shard. Returns the receipt that is to be stored, if any.
    fn tally(&mut self, queue: QueueId, mut receipt: Receipt) -> Option<Receipt> {
        let Some(mut search) = receipt.search else { return Some(receipt) };
        let (key, mut number) = ((queue, search.serial), self.searches_begun);
        if let Some((begun, Receipt { search: Some(earlier), may_have_arrived, .. })) = self.searches.remove(&key) {
            let answers = search.answers.saturating_add(earlier.answers);
            (search, number) = (Search { answers, is_found: search.is_found || earlier.is_found, ..search }, begun);
            receipt.may_have_arrived |= may_have_arrived;
        } else {
            self.searches_begun += 1;
        }
        if search.answers >= search.shards {
            return (!search.is_found).then_some(receipt);
        }
        if self.searches.len() >= limits::OPEN_SEARCHES_MAX {
            // A shard without room for receipts never answers. It has refused the command, or it was a cancel.
            let oldest = self.searches_begun - limits::OPEN_SEARCHES_MAX as u64 / 2;
            self.searches.retain(|_, (number, _)| *number >= oldest);
        }
        self.searches.insert(key, (number, Receipt { search: Some(search), ..receipt }));
        None
    }

    /// The records for a backup, in the order of each client.
    pub(crate) fn export<'r>(&'r self, catalog: &'r Catalog) -> impl Iterator<Item = Record> {
        let searches = self.searches.iter().map(|((queue, _), (_, receipt))| (*queue, receipt));
        let due = self.due.iter().flat_map(|(id, due)| due.receipts.iter().map(move |receipt| (id.queue, receipt)));
        let named = move |(id, receipt): (QueueId, &Receipt)| {
            Some((catalog.by_id(id)?.declaration.name.clone(), receipt.clone()))
        };
        let all = searches.chain(due).filter_map(named).chain(self.unsorted.iter().cloned());
        all.map(|(queues, receipt)| Record::Receipt { queues, receipt: Box::new(receipt) })
    }
}

impl Shard {
    /// Takes one step of the work for receipts at the end of an entry. False if there is none.
    #[inline]
    pub(crate) fn tend_receipts(&mut self) -> bool {
        let Receipts { unsorted, due, withdrawn, .. } = &mut self.queues.receipts;
        if unsorted.is_empty() && due.is_empty() && withdrawn.is_empty() {
            return false;
        }
        self.step.effects.append(withdrawn);
        // A partition takes nothing new until it is restored, and a backup has no outbox beyond its cut.
        if self.restore.is_open || self.is_closed_for_export() {
            return false;
        }
        while self.queues.receipts.sort_next(self.message_queues.catalog()) {
            self.step.work += 1;
            if self.step.is_over() {
                return true;
            }
        }
        self.send_receipts();
        false
    }

    /// Sends the next batch to each partition that has received the last.
    fn send_receipts(&mut self) {
        let recoveries = self.recoveries();
        let Shard { queues, message_queues, traffic, step, .. } = self;
        let Receipts { unsorted, due, bytes, .. } = &mut queues.receipts;
        unsorted.shrink_to(limits::RECEIPT_BATCH_BYTES / limits::RECEIPT_BYTES);
        due.retain(|&partition, Due { receipts, sent }| {
            let Some(to) = message_queues.shard_of(partition).map(Destination::Shard) else {
                *bytes -= receipts.iter().map(Receipt::size).sum::<usize>();
                return false;
            };
            if traffic.outboxes.get(&to).is_some_and(|outbox| outbox.first <= *sent) {
                return true;
            }
            let (mut batch, bytes_before) = (Vec::new(), *bytes);
            while let Some(receipt) = receipts.pop_front_if(|_| bytes_before - *bytes < limits::RECEIPT_BATCH_BYTES) {
                *bytes -= receipt.size();
                batch.push(receipt);
            }
            if batch.is_empty() {
                return false;
            }
            let recipient = Some(PartitionAddress { partition, group: None }.text());
            let (topic, payload, qos) = (BATCH_TOPIC.into(), encoded(&batch), QoS::AtLeastOnce);
            let message = Message::new(MessageFields { topic, payload, qos, recipient, ..Default::default() });
            let message = step.store(&message).into();
            *sent = traffic.put(to, OutboxEntry { message, behalf: OnBehalfOf::Nobody }, recoveries);
            step.effects.push(Effect::Relayable(to));
            true
        });
    }

    /// Stores a batch in its partition, unless the queue was deleted. No lack of space refuses it.
    pub(crate) fn store_receipts(&mut self, batch: &Message) -> Outcome {
        let recipient = batch.recipient.as_deref();
        let partition = recipient.and_then(PartitionAddress::parse).map(|address| address.partition);
        let queue = partition.and_then(|id| self.message_queues.catalog().by_id(id.queue)).cloned();
        let Some((partition, queue)) = partition.zip(queue) else { return Outcome::Stored(0) };
        self.space.publishes += 1;
        for receipt in postcard::from_bytes::<Vec<Receipt>>(&batch.payload).unwrap_or_default() {
            self.step.work += STORE_WORK;
            let Some(receipt) = self.queues.receipts.tally(queue.id, receipt) else { continue };
            let topic = &queue.declaration.receipt_topic(receipt.client_id.as_deref().unwrap_or_default());
            let payload = &serde_json::to_vec(&Payload::from(receipt)).unwrap_or_default();
            let message = MessageView { topic, payload, qos: QoS::AtLeastOnce, recipient, ..MessageView::default() };
            self.append_moved(partition, encode_view(&message));
        }
        Outcome::Stored(1)
    }
}
