//! A stand-in for the cluster's side of message queues: the real catalog, and partitions that a test fills and breaks.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::MutexGuard;

use mqtt_cluster::node::api::QueueRequest;
use mqtt_runtime::mutex::lock;
use mqtt_shard::Outcome;
use mqtt_shard::message_queue::{
    Catalog, Change, GroupStatus, MessageId, MessagePage, PartitionId, PartitionStatus, Query, QueryAnswer,
    QueuedMessage, Start,
};
use serde_json::Value;

use super::*;

/// An admin server, and the queues behind it.
pub(super) struct QueueCluster {
    pub address: SocketAddr,
    queues: Arc<Mutex<Queues>>,
}

#[derive(Default)]
pub(super) struct Queues {
    pub catalog: Catalog,
    partitions: BTreeMap<PartitionId, Partition>,
    /// Indexes of partitions that do not answer.
    pub silent: BTreeSet<u16>,
    /// So many further answers say that the routes are missing.
    pub unrouted: usize,
    pub outboxes_are_full: bool,
    pub changes: Vec<(u16, Change)>,
    reads: usize,
}

struct Partition {
    status: PartitionStatus,
    /// From offset 0, also those that are not kept.
    messages: Vec<QueuedMessage>,
}

impl QueueCluster {
    /// The time of its clock is 1,000 ms, and it was recovered once.
    pub(super) async fn start(token: Option<&str>) -> QueueCluster {
        let (channels, cluster) = api::channels();
        let recoveries = serde_json::from_str(r#"[{"number": 1, "at_ms": 0, "given_up": [], "shards": []}]"#).unwrap();
        let mut channels = channels.for_test(Status { recoveries, ..healthy() });
        let queues = Arc::<Mutex<Queues>>::default();
        let asked = queues.clone();
        tokio::spawn(async move {
            while let Some(request) = channels.next_request().await {
                if let ClusterRequest::MessageQueues(request) = request {
                    lock(&asked).answer(request);
                }
            }
        });
        let all = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = all.local_addr().unwrap();
        tokio::spawn(serve(Some(AdminListeners { all, probes: None, tls: None }), state(cluster, Vec::new(), token)));
        QueueCluster { address, queues }
    }

    pub(super) fn queues(&self) -> MutexGuard<'_, Queues> {
        lock(&self.queues)
    }

    /// Asks for a path that continues `/api/v1/message-queues`.
    pub(super) async fn ask(&self, method: &str, path: &str, body: &str) -> (u16, Value) {
        let rest = format!("content-length: {}\r\n\r\n{body}", body.len());
        let (code, body) = ask(self.address, &format!("{method} /api/v1/message-queues{path}"), &rest).await;
        (code, serde_json::from_str(&body).unwrap_or_default())
    }

    pub(super) async fn ok(&self, method: &str, path: &str, body: &str) -> Value {
        let (code, answer) = self.ask(method, path, body).await;
        assert_eq!(code, 200, "{method} {path}: {answer}");
        answer
    }

    pub(super) async fn refuses(&self, request: &str, body: &str, expected: u16, words: &str) {
        let (method, path) = request.split_once(' ').unwrap();
        let (code, answer) = self.ask(method, path, body).await;
        let error = answer["error"].as_str().unwrap_or_default();
        assert!(code == expected && error.contains(words), "{request} {body}: {code} {answer}");
    }
}

impl Queues {
    pub(super) fn status(&mut self, queue: &str, index: u16) -> &mut PartitionStatus {
        &mut self.partition(queue, index).status
    }

    pub(super) fn store(&mut self, queue: &str, index: u16, stored_at_ms: u64, payload: &[u8]) -> &mut QueuedMessage {
        let history = self.catalog.queues[queue].history;
        let Partition { status, messages } = self.partition(queue, index);
        let id = MessageId { history, partition: index, offset: status.end };
        let fields = MessageFields { topic: "t".into(), payload: payload.to_vec().into(), ..Default::default() };
        messages.push(QueuedMessage { id, stored_at_ms, message: Message::new(fields), failed_in: None });
        status.end += 1;
        messages.last_mut().unwrap()
    }

    fn partition(&mut self, queue: &str, index: u16) -> &mut Partition {
        self.partitions.get_mut(&PartitionId { queue: self.catalog.queues[queue].id, index }).unwrap()
    }

    fn answer(&mut self, request: QueueRequest) {
        match request {
            QueueRequest::Catalog(answer) => answer.send(Ok(self.catalog.clone())).unwrap(),
            QueueRequest::Declare(declaration, answer) => {
                let name = declaration.name.clone();
                let declared = self.catalog.declare(*declaration, 0xab, 0).map(|_| self.catalog.queues[&name].clone());
                self.follow_catalog();
                answer.send(declared.map_err(Into::into)).unwrap();
            }
            QueueRequest::Delete(id, answer) => {
                answer.send(self.catalog.delete(id, 0).map(drop).map_err(Into::into)).unwrap();
            }
            QueueRequest::Query(id, ..) | QueueRequest::Change(id, ..) if self.silent.contains(&id.index) => {}
            QueueRequest::Query(id, Query::Status, answer) => {
                let status = PartitionStatus { is_routed: self.unrouted == 0, ..self.partitions[&id].status.clone() };
                self.unrouted = self.unrouted.saturating_sub(1);
                answer.send(QueryAnswer::Status(status)).unwrap();
            }
            QueueRequest::Query(id, Query::Read { from, group, count }, answer) => {
                self.reads += 1;
                let page = self.partitions[&id].page(from, group.as_deref(), (count as usize).min(1 + self.reads % 3));
                answer.send(QueryAnswer::Page(page)).unwrap();
            }
            QueueRequest::Query(_, Query::MessageStatus { .. }, answer) => answer.send(QueryAnswer::NotFound).unwrap(),
            QueueRequest::Change(id, change, answer) => {
                let status = &mut self.partitions.get_mut(&id).unwrap().status;
                let count = match change {
                    Change::Purge(_) => status.end - status.first,
                    Change::Redrive(end) if !self.outboxes_are_full => end.saturating_sub(status.first).min(2),
                    _ => 0,
                };
                status.first += count;
                self.changes.push((id.index, change));
                answer.send(Outcome::Stored(count as u32)).unwrap();
            }
            QueueRequest::Led(answer) => {
                answer.send(self.partitions.values().map(|partition| partition.status.clone()).collect()).unwrap();
            }
        }
    }

    fn follow_catalog(&mut self) {
        for queue in self.catalog.queues.values() {
            for (partition, _) in queue.partitions(1) {
                let status = PartitionStatus {
                    partition,
                    queue: queue.declaration.name.clone(),
                    revision: 0,
                    is_routed: true,
                    first: 0,
                    end: 0,
                    bytes: 0,
                    backlog: 0,
                    oldest_at_ms: None,
                    room_bytes: 0,
                    seconds_until_full: None,
                    refused: 0,
                    dropped: 0,
                    groups: Vec::new(),
                    gaps: 0,
                    expired: 0,
                };
                let known = self.partitions.entry(partition).or_insert(Partition { status, messages: Vec::new() });
                if std::mem::replace(&mut known.status.revision, queue.revision) != queue.revision {
                    let names = queue.declaration.groups.iter().map(|group| group.name.clone());
                    known.status.groups = names.map(|name| GroupStatus { name, ..Default::default() }).collect();
                }
            }
        }
    }
}

impl Partition {
    /// Looks at so many messages. A group has finished those whose payload is its name, so a page may be empty.
    fn page(&self, from: Start, group: Option<&str>, count: usize) -> MessagePage {
        let PartitionStatus { first, end, .. } = self.status;
        let from = match from {
            Start::Offset(offset) => offset,
            Start::Time(at_ms) => self.messages.partition_point(|message| message.stored_at_ms < at_ms) as u64,
        };
        let from = from.clamp(first, end);
        let next = end.min(from + count as u64);
        let is_open = |queued: &&QueuedMessage| group.is_none_or(|group| queued.message.payload != group.as_bytes());
        let messages = self.messages[from as usize..next as usize].iter().filter(is_open).cloned().collect();
        MessagePage { messages, first, next, end }
    }
}
