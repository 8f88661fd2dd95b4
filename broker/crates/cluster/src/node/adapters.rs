//! The node as the shard host and the replicas see it. `forwarding` and `routes` implement the two remaining interfaces.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::{GroupId, Incarnation, NodeId, NodeIncarnation, ShardId};
use mqtt_model::message::Message;
use mqtt_model::shared_subscription::MessageLease;
use mqtt_replication::{Transport, TransportError, Urgency};
use mqtt_runtime::event_loop::ThreadTimes;
use mqtt_shard::QueuePolicy;
use mqtt_shard::bus::ToWorker;
use mqtt_shard::message_queue::{Catalog, LeaseAddress};
use mqtt_shard::space::quota::Quotas;
use tokio::time::{Instant, sleep};

use crate::host::ports::{Directory, LocalFuture, Mesh, NotLinked, Workers};
use crate::limits::LINK_BACKLOG_WAIT_MAX;
use crate::links::dialer::CallError;
use crate::links::frames::Frame;
use crate::links::link::Lane;
use crate::node::ClusterNode;

/// Interval at which a piece for a member that catches up checks whether its link still has a backlog.
const BACKLOG_CHECK: Duration = Duration::from_millis(5);

impl Mesh for ClusterNode {
    fn me(&self) -> NodeIncarnation {
        self.myself()
    }

    fn peer(&self, node: NodeId) -> Option<Incarnation> {
        self.links.peer(node)
    }

    fn send_shard(&self, to: NodeId, frame: Bytes) -> Result<(), NotLinked> {
        if self.links.send(to, &Frame::Shard(frame)) { Ok(()) } else { Err(NotLinked(to)) }
    }

    fn piggyback_shard(&self, to: NodeId, frame: Bytes) {
        self.links.piggyback(to, &Frame::Shard(frame));
    }

    fn flush(&self, to: NodeId) {
        self.links.flush(to);
    }

    fn is_crowded(&self, node: NodeId) -> bool {
        self.links.is_crowded(node)
    }
}

impl Directory for ClusterNode {
    fn shards(&self) -> u16 {
        self.control.borrow().view().shards()
    }

    fn leader(&self, shard: ShardId) -> Option<(NodeId, u64)> {
        self.routes.borrow().leader(shard)
    }

    fn members(&self) -> BTreeSet<NodeId> {
        let (mut members, control) = (self.routes.borrow().publishing_members(), self.control());
        members.retain(|node| control.as_ref().is_none_or(|control| control.is_reachable(*node)));
        members
    }

    fn queues(&self) -> Option<QueuePolicy> {
        self.control.borrow().view().current().map(|control| control.queues.clone())
    }

    fn wall_offset_ms(&self) -> i64 {
        self.control().map_or(0, |control| control.wall_offset_ms)
    }

    fn quotas(&self) -> Quotas {
        self.config.quotas.borrow().clone()
    }

    fn user_of_token(&self, owner: &str, client_id: &str) -> Option<Arc<str>> {
        (self.config.user_of_token)(owner, client_id)
    }

    fn catalog_after(&self, revision: u64) -> Option<Catalog> {
        self.control().filter(|control| control.catalog.revision > revision).map(|control| control.catalog.clone())
    }

    fn cluster_version(&self) -> ClusterVersion {
        ClusterNode::cluster_version(self)
    }

    fn is_memory_scarce(&self) -> bool {
        (self.config.is_memory_scarce)()
    }

    fn congestion(&self) -> Duration {
        (self.config.congestion)()
    }

    fn thread_times(&self) -> Option<ThreadTimes> {
        (self.config.thread_times)()
    }

    fn recoveries(&self) -> u32 {
        self.control.borrow().view().latest().map_or(0, |control| control.recovery_number())
    }

    fn ended(&self) -> Vec<NodeIncarnation> {
        self.control().map(|control| control.ended.iter().copied().collect()).unwrap_or_default()
    }

    fn denied(&self) -> Vec<NodeIncarnation> {
        self.control().map(|control| control.denied.iter().copied().collect()).unwrap_or_default()
    }
}

impl Workers for ClusterNode {
    fn count(&self) -> u16 {
        self.workers.borrow().count()
    }

    fn send(&self, worker: u16, message: ToWorker) {
        self.to_worker(worker, message);
    }

    fn deliver_locally(&self, message: Message) {
        self.deliver_unanswered(message);
    }

    fn lease_out(&self, lease: MessageLease, message: Message) {
        let recipient = message.recipient.as_deref().unwrap_or_default();
        let of_group = LeaseAddress::parse(recipient).map(|address| address.membership.worker);
        let worker = of_group.unwrap_or_else(|| self.workers.borrow().of_member(recipient));
        self.to_worker(worker, ToWorker::LeaseOut { lease, message });
    }
}

impl Transport for ClusterNode {
    fn pace(&self, to: NodeId, group: GroupId, bytes: usize) -> LocalFuture<()> {
        let status = self.replicas.status(group);
        if !status.has_majority_of(|node| node == self.myself().node || (node != to && self.links.hears(node))) {
            // Clients wait for this very member.
            return Box::pin(std::future::ready(()));
        }
        let (turn, links) = (self.replicas.pace().wait_for(bytes, self.log.appended_bytes()), self.links.clone());
        Box::pin(async move {
            turn.await;
            // On a narrow link, the frames that clients wait for would otherwise queue behind all that the member lacks.
            let deadline = Instant::now() + LINK_BACKLOG_WAIT_MAX;
            while links.has_backlog(to) && Instant::now() < deadline {
                sleep(BACKLOG_CHECK).await;
            }
        })
    }

    fn log_went_back(&self, member: NodeId, group: GroupId, index: u64) {
        self.volume.borrow_mut().note_promise(member, group, index);
        // It compares that with what it has, as when the link begins.
        self.links.send(member, &self.known_of(member));
    }

    fn call(
        &self,
        to: NodeId,
        group: GroupId,
        urgency: Urgency,
        request: Bytes,
        deadline: Duration,
    ) -> LocalFuture<Result<Bytes, TransportError>> {
        // What a damaged log says would make others forget what it has lost.
        if !self.volume.borrow().is_compared_with(to) || self.log.group(group).damage().is_some() {
            return Box::pin(async move { Err(TransportError::Unreachable(to)) });
        }
        let lane = match urgency {
            Urgency::Heartbeat => Lane::Control,
            // Who is a member, and who leads what, concerns everybody.
            Urgency::Entries if group == GroupId::CONTROL => Lane::Control,
            Urgency::Entries => Lane::Usual,
            Urgency::Bulk => Lane::Bulk,
        };
        let deadline = deadline + self.probes.borrow().round_trip(to).unwrap_or_default();
        let call = self.links.transfer(to, lane, deadline, |call| Frame::Raft { call, group, request });
        Box::pin(async move {
            call.await.map_err(|error| match error {
                CallError::NotLinked => TransportError::Unreachable(to),
                CallError::Late => TransportError::Timeout(to),
                CallError::Refused => TransportError::NoReplica(to),
            })
        })
    }
}
