//! What administrators wait for from the leaders of shards: lists of retained messages, and answers about partitions.

use std::collections::BTreeMap;

use mqtt_model::flow::Budget;
use mqtt_model::identity::ShardId;
use mqtt_model::message::Message;
use mqtt_shard::limits::ANSWER_WITHIN;
use mqtt_shard::message_queue::{PartitionId, Query, QueryAnswer};
use mqtt_shard::{Page, RetainedPosition};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::host::ShardHost;
use crate::host::frames::ShardFrame;
use crate::host::io::Io;
use crate::limits::ADMIN_RETAINED_BYTES_MAX;

/// The questions about partitions that no leader has answered, by their numbers.
#[derive(Default)]
pub(super) struct PartitionQueries(BTreeMap<u64, PartitionQuery>);

struct PartitionQuery {
    shard: ShardId,
    partition: PartitionId,
    query: Query,
    since: Instant,
    answer: oneshot::Sender<QueryAnswer>,
}

impl ShardHost {
    /// Asks the leader of a partition. Not answered if its shard has no leader.
    pub(crate) fn query_partition(
        &self,
        shard: ShardId,
        partition: PartitionId,
        query: Query,
        answer: oneshot::Sender<QueryAnswer>,
    ) {
        let read = self.io.keys.next();
        let query = PartitionQuery { shard, partition, query, since: Instant::now(), answer };
        query.ask(&self.io, read);
        self.partition_queries.borrow_mut().0.insert(read, query);
    }
}

impl PartitionQueries {
    /// Called at intervals: asks again, since leaders change. After [`ANSWER_WITHIN`] the requester is left without an answer.
    pub(super) fn tick(&mut self, io: &Io) {
        self.0.retain(|_, query| query.since.elapsed() < ANSWER_WITHIN && !query.answer.is_closed());
        self.0.iter().for_each(|(read, query)| query.ask(io, *read));
    }

    pub(super) fn answered(&mut self, read: u64, answer: QueryAnswer) {
        if let Some(query) = self.0.remove(&read) {
            // The requester may have gone.
            let _ = query.answer.send(answer);
        }
    }
}

impl PartitionQuery {
    fn ask(&self, io: &Io, read: u64) {
        let PartitionQuery { shard, partition, .. } = *self;
        if let Some((leader, _)) = io.deps.directory.leader(shard) {
            io.send(leader, ShardFrame::AskPartition { shard, read, partition, query: self.query.clone() });
        }
    }
}

/// Retained messages collected for a request.
#[derive(Debug)]
pub(super) struct Listing {
    count: usize,
    found: Vec<Message>,
    bytes: Budget<ADMIN_RETAINED_BYTES_MAX>,
    answer: oneshot::Sender<Page>,
}

impl Listing {
    pub(super) fn new(count: usize, answer: oneshot::Sender<Page>) -> Listing {
        Listing { count, found: Vec::new(), bytes: Budget::default(), answer }
    }

    /// Adds a page. Returns the listing with the place of the next page, or answers the requester.
    pub(super) fn add(
        mut self,
        page: Vec<Message>,
        next: Option<RetainedPosition>,
    ) -> Option<(Self, RetainedPosition)> {
        let room = self.count - self.found.len();
        let has_more = page.len() > room || next.is_some();
        for message in page.into_iter().take(room) {
            self.bytes.spend(message.topic.len() + message.payload.len() + message.properties.len());
            self.found.push(message);
        }
        if let Some(place) = next.filter(|_| self.found.len() < self.count && !self.bytes.is_exhausted()) {
            return Some((self, place));
        }
        let next = self.found.last().filter(|_| has_more).map(|last| last.topic.clone());
        // The requester may have gone.
        let _ = self.answer.send(Page { messages: self.found, next });
        None
    }

    /// Whether the requester has gone.
    pub(super) fn is_abandoned(&self) -> bool {
        self.answer.is_closed()
    }
}
