//! What one request asks the cluster about message queues. All its questions share a deadline, so it is answered within its exchange.

use std::time::Duration;

use axum::http::StatusCode;
use futures_util::future::join_all;
use mqtt_admin_api::message_queues::MessageQueue;
use mqtt_cluster::node::api::{ClusterRequest, QueueError, QueueRequest};
use mqtt_shard::message_queue::{
    Catalog, Change, DeclaredQueue, MessagePage, PartitionId, PartitionStatus, Query, QueryAnswer,
};
use mqtt_shard::{Outcome, Refusal};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout_at};

use super::Failure;
use super::description::describe;
use super::position::Times;
use super::room::{own_store, within_store};
use super::spread::bottleneck;
use crate::Shared;
use crate::limits::{
    ADMIN_REQUEST_WAIT, QUEUE_PARTITION_WAIT, QUEUE_POLL_INTERVAL, QUEUE_REQUEST_WAIT, QUEUE_SETTLEMENT_WAIT,
};

/// The access of one request to the queues.
pub(crate) struct Access<'s> {
    shared: &'s Shared,
    begun: Instant,
    /// The declarations when the request began.
    pub catalog: Catalog,
}

/// Why there is no answer from a partition, in words.
#[derive(Debug)]
pub(crate) struct Unanswered(pub String);

impl<'s> Access<'s> {
    pub(crate) async fn open(shared: &'s Shared) -> Result<Access<'s>, Failure> {
        let mut access = Access { shared, begun: Instant::now(), catalog: Catalog::default() };
        access.catalog =
            access.ask(ADMIN_REQUEST_WAIT, QueueRequest::Catalog).await.unwrap_or(Err(QueueError::Unavailable))?;
        Ok(access)
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.begun.elapsed()
    }

    pub(crate) fn times(&self) -> Times {
        Times::of(&self.shared.node.clock)
    }

    /// The number of the cluster's last recovery.
    pub(super) fn recoveries(&self) -> u32 {
        let status = self.shared.node.cluster.status.borrow();
        status.recoveries.iter().map(|recovery| recovery.number).max().unwrap_or_default()
    }

    pub(super) fn queue(&self, name: &str) -> Result<&DeclaredQueue, Failure> {
        self.catalog.queues.get(name).map(|queue| &**queue).ok_or_else(|| {
            let what = format!("there is no message queue {name:?}; GET /api/v1/message-queues lists them");
            Failure(StatusCode::NOT_FOUND, what)
        })
    }

    pub(super) async fn change_catalog<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<Result<T, QueueError>>) -> QueueRequest,
    ) -> Result<T, Failure> {
        let answer = self.ask(ADMIN_REQUEST_WAIT, request).await;
        Ok(answer.ok_or_else(|| Failure::unavailable("the cluster gave no answer in time, and may yet do it"))??)
    }

    pub(super) async fn describe(&self, queue: &DeclaredQueue) -> MessageQueue {
        let mut statuses = self.statuses(queue).await;
        for partition in statuses.iter_mut().flatten() {
            let status = self.shared.node.cluster.status.borrow();
            let store = own_store(&status, queue.shard(partition.partition.index, status.shards));
            partition.seconds_until_full = within_store(partition.room_bytes, partition.seconds_until_full, store).1;
        }
        let mut described = describe(queue, statuses, self.times());
        let (node, name) = (&self.shared.node, &described.name);
        let quotas = node.quotas.borrow().clone();
        let quota = quotas.iter().find(|quota| quota.queue_prefixes.iter().any(|prefix| name.starts_with(prefix)));
        described.quota = quota.map(|quota| quota.name.clone());
        described.bottleneck = bottleneck(queue, &node.cluster.status.borrow());
        let verdict = node.monitor.consumer_verdict();
        for group in &mut described.groups {
            (group.bridge, group.finding) = (verdict.bridge_of(name, &group.name), verdict.of_group(name, &group.name));
        }
        described
    }

    /// The status of every partition, by index.
    pub(crate) async fn statuses(&self, queue: &DeclaredQueue) -> Result<Vec<PartitionStatus>, Unanswered> {
        join_all(partitions(queue).map(|partition| self.status(partition))).await.into_iter().collect()
    }

    /// The same, once the acknowledgements that members have sent before this request are stored.
    pub(super) async fn settled_statuses(&self, queue: &DeclaredQueue) -> Result<Vec<PartitionStatus>, Unanswered> {
        loop {
            let statuses = self.statuses(queue).await?;
            let is_settled = statuses.iter().flat_map(|status| &status.groups).all(|group| group.in_flight == 0);
            if is_settled || self.elapsed() >= QUEUE_SETTLEMENT_WAIT {
                return Ok(statuses);
            }
            sleep(QUEUE_POLL_INTERVAL).await;
        }
    }

    pub(super) async fn status(&self, partition: PartitionId) -> Result<PartitionStatus, Unanswered> {
        self.ask_status(partition, Query::Status).await
    }

    /// Asks a query whose answer is a status.
    pub(super) async fn ask_status(&self, partition: PartitionId, query: Query) -> Result<PartitionStatus, Unanswered> {
        match self.query(partition, query).await? {
            QueryAnswer::Status(status) => Ok(status),
            _ => Err(Unanswered::absent(partition)),
        }
    }

    /// Asks a [`Query::Read`].
    pub(crate) async fn read(&self, partition: PartitionId, read: Query) -> Result<MessagePage, Unanswered> {
        match self.query(partition, read).await? {
            QueryAnswer::Page(page) => Ok(page),
            _ => Err(Unanswered::absent(partition)),
        }
    }

    /// Changes a partition; returns how many messages it has removed or moved, as far as that is known.
    pub(super) async fn change(&self, partition: PartitionId, change: Change) -> Result<u64, Unanswered> {
        match self.ask(QUEUE_PARTITION_WAIT, |answer| QueueRequest::Change(partition, change, answer)).await {
            Some(Outcome::Stored(count)) => Ok(count.into()),
            Some(Outcome::Done) => Ok(0),
            Some(Outcome::NotFound) => Err(Unanswered::absent(partition)),
            Some(Outcome::Refused(Refusal::Quota)) => Err(Unanswered("the dead-letter queue has no room".to_owned())),
            _ => Err(Unanswered::silent(partition)),
        }
    }

    async fn query(&self, partition: PartitionId, query: Query) -> Result<QueryAnswer, Unanswered> {
        let answer = self.ask(QUEUE_PARTITION_WAIT, |answer| QueueRequest::Query(partition, query, answer)).await;
        answer.ok_or_else(|| Unanswered::silent(partition))
    }

    async fn ask<T>(&self, wait: Duration, request: impl FnOnce(oneshot::Sender<T>) -> QueueRequest) -> Option<T> {
        let (answer, answered) = oneshot::channel();
        let request = ClusterRequest::MessageQueues(request(answer));
        let exchange = async {
            self.shared.node.cluster.requests.send(request).await.ok()?;
            answered.await.ok()
        };
        timeout_at((Instant::now() + wait).min(self.begun + QUEUE_REQUEST_WAIT), exchange).await.ok()?
    }
}

pub(super) fn partitions(queue: &DeclaredQueue) -> impl Iterator<Item = PartitionId> + use<> {
    let id = queue.id;
    (0..queue.declaration.partitions).map(move |index| PartitionId { queue: id, index })
}

impl Unanswered {
    fn silent(partition: PartitionId) -> Unanswered {
        Unanswered(format!("partition {} does not answer: its shard may have no leader", partition.index))
    }

    pub(super) fn absent(partition: PartitionId) -> Unanswered {
        Unanswered(format!("the shard of partition {} does not have the declaration yet", partition.index))
    }
}

impl From<Unanswered> for Failure {
    fn from(Unanswered(why): Unanswered) -> Failure {
        Failure::unavailable(&why)
    }
}
