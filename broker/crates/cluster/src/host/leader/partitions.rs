//! The leader's part in message queues: it brings the catalog into the shard's log, and answers questions about partitions.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use mqtt_model::identity::NodeIncarnation;
use mqtt_shard::message_queue::{PartitionId, PartitionStatus, Query, QueryAnswer, QueueCommand, Start};
use mqtt_shard::{Command, Shard};
use tokio::time::{Instant, timeout};

use super::{Handle, Leader, read_parts};
use crate::host::frames::ShardFrame;

/// How long an answer waits until all nodes have the routes; after that it says that they have not.
const ROUTED_TIMEOUT: Duration = Duration::from_millis(400);
/// The time between two samples of a backlog.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);
/// The growth of a backlog is that since the oldest of so many samples.
const SAMPLES_MAX: usize = 12;

#[derive(Default)]
pub(super) struct Partitions {
    /// The revision of the catalog that this leader has proposed last.
    proposed: u64,
    /// All nodes have the routes of the catalog up to this revision.
    routed: u64,
    /// Recent backlogs of each partition, the oldest first.
    samples: BTreeMap<PartitionId, VecDeque<(Instant, u64)>>,
}

impl Leader {
    /// Proposes the catalog, if the shard has an older one.
    pub(super) fn propose_catalog(&mut self) {
        let (directory, known) =
            (&self.io.deps.directory, self.read(Shard::catalog_revision).max(self.partitions.proposed));
        if let Some(catalog) = directory.catalog_after(known) {
            let (shard, shards) = (self.shard, directory.shards());
            self.partitions.proposed = catalog.revision;
            self.submit(Command::MessageQueues(QueueCommand::Declare { catalog, shard, shards }));
        }
    }

    /// Called at intervals.
    pub(super) fn sample_partitions(&mut self) {
        let (now, mut known) = (Instant::now(), std::mem::take(&mut self.partitions.samples));
        self.group.with(|state| {
            for id in state.partitions() {
                let mut samples = known.remove(&id).unwrap_or_default();
                if samples.back().is_none_or(|(at, _)| now >= *at + SAMPLE_INTERVAL) {
                    samples.extend(state.partition_status(id).map(|status| (now, status.backlog)));
                    samples.drain(..samples.len().saturating_sub(SAMPLES_MAX));
                }
                self.partitions.samples.insert(id, samples);
            }
        });
    }

    /// The status of all partitions of the shard.
    pub(crate) fn partitions(&self) -> Vec<PartitionStatus> {
        self.read(|state| state.partitions().filter_map(|id| self.partition_status(id)).collect())
    }

    fn partition_status(&self, id: PartitionId) -> Option<PartitionStatus> {
        let status = self.read(|state| state.partition_status(id))?;
        let oldest = self.partitions.samples.get(&id).and_then(VecDeque::front);
        let seconds_until_full = oldest.and_then(|(at, backlog)| seconds_until_full(&status, *backlog, at.elapsed()));
        Some(PartitionStatus { is_routed: self.partitions.routed >= status.revision, seconds_until_full, ..status })
    }

    /// A node asks about a partition. Without an answer it asks again.
    pub(crate) fn asked_partition(&mut self, from: NodeIncarnation, read: u64, partition: PartitionId, query: Query) {
        self.propose_catalog();
        self.spawn(async move |leader| {
            if leader.confirm().await
                && let Some(answer) = leader.answer_query(partition, query).await
            {
                leader.with(|leader| leader.io.send_to(from, ShardFrame::Partition { read, answer }));
            }
        });
    }
}

impl Handle {
    async fn answer_query(&self, id: PartitionId, query: Query) -> Option<QueryAnswer> {
        let status = match query {
            Query::Read { from, group, count } => return self.read_messages(id, from, group.as_deref(), count).await,
            Query::MessageStatus { offset } => {
                self.with(|leader| leader.read(|shard| shard.message_status(id, offset)))?
            }
            Query::Status => {
                self.await_routes().await;
                self.with(|leader| leader.partition_status(id))?
            }
        };
        Some(status.map_or(QueryAnswer::NotFound, QueryAnswer::Status))
    }

    async fn read_messages(
        &self,
        id: PartitionId,
        from: Start,
        group: Option<&str>,
        count: u32,
    ) -> Option<QueryAnswer> {
        let (shard, replica) = self.with(|leader| (leader.shard.0, leader.group.clone()))?;
        let Some(page) = replica.with(|state| state.read_partition(id, from, group, count as usize)) else {
            return Some(QueryAnswer::NotFound);
        };
        let parts = read_parts(&replica, shard, page.needs()).await?;
        page.finish(&parts).map(QueryAnswer::Page)
    }

    /// Waits a little until all nodes have the routes of the shard's catalog, unless that is known.
    async fn await_routes(&self) -> Option<()> {
        let (revision, settled) = self.with(|leader| {
            let revision = leader.read(Shard::catalog_revision);
            (revision > leader.partitions.routed)
                .then(|| (revision, leader.io.deps.announcer.settled(leader.shard, leader.term)))
        })??;
        timeout(ROUTED_TIMEOUT, settled).await.ok()?;
        self.with(|leader| leader.partitions.routed = leader.partitions.routed.max(revision))
    }
}

/// When a partition will be full if its backlog goes on growing as it has since it was `before`.
fn seconds_until_full(status: &PartitionStatus, before: u64, elapsed: Duration) -> Option<u64> {
    let mean_bytes = (status.bytes / status.messages().max(1)).max(1);
    let room = status.room_bytes / mean_bytes;
    match status.backlog.saturating_sub(before) {
        _ if room == 0 => Some(0),
        0 => None,
        grown => Some((room as f64 / grown as f64 * elapsed.as_secs_f64()) as u64),
    }
}
