//! What the shard host needs of the rest of the node.
//!
//! Links come and go, and a frame that could not be sent is not stored. A sender that needs a frame to arrive sends it
//! again over the next link, and marks it with a [`NodeIncarnation`], term or epoch so that a late copy does no harm.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::filter_set::Digest;
use mqtt_model::identity::{Incarnation, NodeId, NodeIncarnation, ShardId};
use mqtt_model::message::Message;
use mqtt_model::shared_subscription::MessageLease;
pub(crate) use mqtt_replication::LocalFuture;
use mqtt_replication::{Settings, Transport};
use mqtt_runtime::clock::Clock;
use mqtt_runtime::event_loop::ThreadTimes;
use mqtt_runtime::spans::Spans;
use mqtt_shard::QueuePolicy;
use mqtt_shard::bus::ToWorker;
use mqtt_shard::message_queue::Catalog;
use mqtt_shard::space::quota::Quotas;
use mqtt_storage::Log;

use crate::links::tasks::Tasks;

/// No link to the node is up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no link to node {0}")]
pub(crate) struct NotLinked(pub NodeId);

/// Links to the other nodes. An implementation never calls back into the caller before it returns.
pub(crate) trait Mesh {
    /// This node and its incarnation.
    fn me(&self) -> NodeIncarnation;

    /// The incarnation of `node` that the link reaches; `None` without a link, and always for this node itself.
    fn peer(&self, node: NodeId) -> Option<Incarnation>;

    /// Queues a frame for `node`; frames arrive in the order sent as long as the link is up. This never waits: what can wait
    /// elsewhere is not sent while the way to the node [is crowded](Mesh::is_crowded). For this node itself: `NotLinked`.
    fn send_shard(&self, to: NodeId, frame: Bytes) -> Result<(), NotLinked>;

    /// The same for a frame that may wait for the next one on its link, or for the link's next sign of life.
    fn piggyback_shard(&self, to: NodeId, frame: Bytes);

    /// Sends such frames now.
    fn flush(&self, to: NodeId);

    /// Whether `node` does not keep up with what it is sent. `ShardHost::link_has_room` tells when it does again.
    fn is_crowded(&self, node: NodeId) -> bool;
}

/// The cluster's members, placement and leaders, as this node knows them now.
pub(crate) trait Directory {
    /// Number of shards; 0 until the cluster is known, and never again after that.
    fn shards(&self) -> u16;

    /// The last known leader of `shard` and its term. It may have been replaced since.
    fn leader(&self, shard: ShardId) -> Option<(NodeId, u64)>;

    /// The other members that may accept publishes.
    fn members(&self) -> BTreeSet<NodeId>;

    /// The limits of the session queues; `None` while this node may know only earlier ones.
    fn queues(&self) -> Option<QueuePolicy>;

    /// The quotas in this node's configuration.
    fn quotas(&self) -> Quotas;

    /// How far the wall clocks of a majority are ahead of the cluster's time.
    fn wall_offset_ms(&self) -> i64 {
        0
    }

    /// The user that the owner of a session stands for, if that is a token.
    fn user_of_token(&self, _owner: &str, _client_id: &str) -> Option<Arc<str>> {
        None
    }

    /// The declared message queues, if this node knows a later revision than this.
    fn catalog_after(&self, revision: u64) -> Option<Catalog>;

    /// The cluster version; an older one while this node has not learnt of a newer.
    fn cluster_version(&self) -> ClusterVersion;

    /// Whether so much of this process's memory is in use that users must leave some to others.
    fn is_memory_scarce(&self) -> bool;

    /// For how long publishers wait for a subscriber that takes nothing.
    fn congestion(&self) -> Duration;

    /// For how long this thread has run, and waited for a processor, if that is known.
    fn thread_times(&self) -> Option<ThreadTimes>;

    /// How often the cluster was recovered from the loss of a majority.
    fn recoveries(&self) -> u32;

    /// Ended incarnations that are still remembered, for a new leader that has missed some.
    fn ended(&self) -> Vec<NodeIncarnation>;

    /// The members that get no lease any more, and so will end.
    fn denied(&self) -> Vec<NodeIncarnation> {
        Vec::new()
    }
}

/// Everything that the shard host depends on.
pub(crate) struct ShardHostDeps {
    /// The other nodes.
    pub mesh: Rc<dyn Mesh>,
    /// The cluster's members, placement and leaders.
    pub directory: Rc<dyn Directory>,
    /// Forwards publishes to other nodes.
    pub forwarder: Rc<dyn Forwarder>,
    /// Announces the routes of shards led here.
    pub announcer: Rc<dyn RouteAnnouncer>,
    /// This node's workers.
    pub workers: Rc<dyn Workers>,
    /// Calls between replicas.
    pub transport: Rc<dyn Transport>,
    /// The node's log.
    pub log: Log,
    /// Timing of the Raft groups.
    pub settings: Settings,
    /// How long a leader waits for more commands before it proposes an entry; `None` if that follows the load.
    pub commit_delay: Option<Duration>,
    /// The process's clock.
    pub clock: Clock,
    /// Receives the spans of messages that their publishers trace, if they are wanted.
    pub spans: Option<Spans>,
    /// The tasks that end with the node.
    pub tasks: Tasks,
}

/// Forwards publishes to the connected subscribers of other nodes.
pub(crate) trait Forwarder {
    /// Sends `message` to the connected subscribers of `to`, which may be this node. With a key, `ShardHost::forwarded` is called exactly once
    /// while this incarnation lasts; without one (QoS 0), the message may be lost with the link.
    fn forward(&self, to: NodeId, message: Message, key: Option<u64>);

    /// The publishers of these keys no longer wait: messages that were not sent yet may be dropped.
    fn give_up(&self, keys: &[u64]);
}

/// Announces the filters that the persistent sessions of a shard want.
///
/// An announcement carries shard and term: a later term replaces everything from earlier ones, which are ignored from
/// then on.
pub(crate) trait RouteAnnouncer {
    /// This node leads `shard`, whose filters have this digest, in `term`. True if [`RouteAnnouncer::list`] has to follow.
    fn lead(&self, shard: ShardId, term: u64, digest: Digest) -> bool;

    /// The next of all filters that the shard wants, in order; `ends` with the last.
    fn list(&self, shard: ShardId, term: u64, filters: &[Arc<str>], ends: bool);

    /// Adds or removes a filter after [`RouteAnnouncer::lead`] of the same term.
    fn change(&self, shard: ShardId, term: u64, filter: Arc<str>, wanted: bool);

    /// This node no longer leads `shard`. Its routes stay until the next leader announces its own.
    fn resign(&self, shard: ShardId, term: u64);

    /// Ready once all that was announced before is applied by every worker of every member that may accept publishes
    /// (K6). Never ready if this node ceases to lead the shard in that term.
    fn settled(&self, shard: ShardId, term: u64) -> LocalFuture<()>;

    /// Whether [`RouteAnnouncer::settled`] has nothing to wait for.
    fn is_settled(&self, shard: ShardId, term: u64) -> bool;
}

/// Queues messages for the workers; each worker gets one batch per turn.
pub(crate) trait Workers {
    /// Number of workers.
    fn count(&self) -> u16;

    /// Queues `message` for `worker`.
    fn send(&self, worker: u16, message: ToWorker);

    /// Queues a message for the workers whose connected subscribers want it.
    fn deliver_locally(&self, message: Message);

    /// Passes a leased message to the member that it names. The worker reports the end of the lease with
    /// [`ToCluster::MessageLeases`].
    fn lease_out(&self, lease: MessageLease, message: Message);
}
