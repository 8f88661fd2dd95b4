//! The interfaces between the shard host and the rest of the node.
//!
//! Links come and go, and a frame that could not be sent is not stored. A sender that needs a frame to arrive sends it
//! again over the next link, and marks it with a [`NodeIncarnation`], term or epoch so that a late copy does no harm.

use std::collections::BTreeSet;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::filter_set::Digest;
use mqtt_model::identity::{ClientId, Incarnation, NodeId, NodeIncarnation, ShardId};
use mqtt_model::message::Message;
use mqtt_model::shared_subscription::MessageLease;
pub(crate) use mqtt_replication::LocalFuture;
use mqtt_replication::{Settings, Transport};
use mqtt_runtime::clock::Clock;
use mqtt_runtime::event_loop::ThreadTimes;
use mqtt_runtime::latency::Latencies;
use mqtt_runtime::spans::Spans;
use mqtt_shard::backup::{CaptureAnswer, CaptureRequest, Failure, RestoreBatch, Restored, ShardPosition};
use mqtt_shard::bus::{ToCluster, ToWorker};
use mqtt_shard::message_queue::{Catalog, Change, PartitionId, PartitionStatus, Query, QueryAnswer};
use mqtt_shard::space::quota::{QuotaOutlook, Quotas};
use mqtt_shard::users::{UserAnswer, UserCommand, UserQuery};
use mqtt_shard::{Outcome, Page, QueuePolicy, SharedGroups, StoredSession, Subscribed, Subscriptions, Totals};
use mqtt_storage::Log;
use tokio::sync::oneshot;

use crate::control::replica::Replica;
use crate::control::status::{Overflows, Waiting};
use crate::host::session_queues::SessionRequest;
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

    /// Whether `node` does not keep up with what it is sent. [`Shards::link_has_room`] tells when it does again.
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

/// The shard host, as the node uses it. Called from the cluster thread, and never while another method runs.
pub(crate) trait Shards {
    /// Handles a worker's message about sessions or publishes.
    fn worker(&self, message: ToCluster);

    /// Starts this node's replica of `shard` from what the log has of it, empty or not. Called once, until
    /// [`Shards::stopped`].
    fn start(&self, shard: ShardId) -> LocalFuture<io::Result<Rc<dyn Replica>>>;

    /// The replica was shut down: this node no longer leads it, and its log may be erased after this call.
    fn stopped(&self, shard: ShardId);

    /// A link is up. A link to an earlier incarnation of the node was reported down before.
    fn link_up(&self, peer: NodeIncarnation);

    /// The link is gone, with all frames in transit.
    fn link_down(&self, peer: NodeIncarnation);

    /// The way to a node of which [`Mesh::is_crowded`] was true takes more again.
    fn link_has_room(&self, peer: NodeIncarnation);

    /// A frame that the peer sent with [`Mesh::send_shard`].
    fn frame(&self, from: NodeIncarnation, frame: Bytes);

    /// A node (perhaps this one) has announced that it leads `shard` since this term.
    fn leader_known(&self, shard: ShardId, leader: NodeId, term: u64);

    /// These incarnations have ended (declared unreachable, restarted, or left): leaders propose `NodeGone` for each.
    /// Called whenever there are new ones; [`Directory::ended`] has the full list.
    fn ended(&self, origins: &[NodeIncarnation]);

    /// The [`Directory`] may have another cluster version, other limits, other message queues or denied members: leaders follow it.
    fn settings_changed(&self);

    /// This node must stop serving: refuses unanswered CONNECTs, and undoes them if they are stored later (K3).
    fn withdraw_opens(&self);

    /// While a node may only have paused, no request is refused for being late. Afterwards the late ones are, at once (K3).
    fn hold_deadlines(&self, holds: bool);

    /// The nodes that are linked and silent now, each with the time by which it had stopped.
    fn set_silent(&self, silent: Vec<(NodeId, tokio::time::Instant)>);

    /// The cluster ended this incarnation while the process was running. From now on [`Mesh::me`] returns the new one,
    /// numbering starts again, and the workers close every connection ([`mqtt_shard::bus::ToWorker::Fenced`]).
    fn begin_incarnation(&self);

    /// A [`Forwarder::forward`] is complete. `reached`: the node that has the message; without one, the node was declared
    /// unreachable, and its subscribers are disconnected.
    fn forwarded(&self, key: u64, reached: Option<NodeId>);

    /// The node has received a message of [`Forwarder::forward`], but a slow subscriber has not taken it yet.
    fn forward_arrived(&self, key: u64);

    /// That is not known any more, since the link to the node was lost.
    fn forward_unconfirmed(&self, key: u64);

    /// The subscriber on `node` has taken the message, which completes the forward.
    fn forward_taken(&self, key: u64, node: NodeId);

    /// The node was declared unreachable, and the message was for a member of a shared subscription there: another
    /// member must get it. The forward is complete when that member has it.
    fn member_lost(&self, key: u64, message: Message);

    /// The stored session of a client id, if this node leads its shard.
    fn stored_session(&self, client_id: &str) -> Option<StoredSession>;

    /// Answers a request about the queues of sessions. A change is not answered if this incarnation ends before.
    fn session_request(&self, request: SessionRequest);

    /// The subscriptions of sessions whose clients are away, in the shards that this node leads.
    fn absent_subscribers(&self, wanted: Subscriptions, answer: oneshot::Sender<Vec<Subscribed>>);

    /// Adds the shared subscriptions of persistent sessions in the shards that this node leads.
    fn shared_groups(&self, groups: SharedGroups, answer: oneshot::Sender<SharedGroups>);

    /// Deletes a session and returns whether it existed. Not answered if this incarnation ends before.
    fn end_session(&self, client_id: ClientId, answer: oneshot::Sender<bool>);

    /// Lists at most `count` retained messages of all shards that match a filter, after a topic. Not answered if a
    /// shard has no leader.
    fn list_retained(&self, filter: Arc<str>, after: Option<Arc<str>>, count: usize, answer: oneshot::Sender<Page>);

    /// Reads a shard if this node leads it, without a confirmation of its leadership. False if it does not.
    fn read_led(&self, shard: ShardId, read: &mut dyn FnMut(&mqtt_shard::Shard)) -> bool;

    /// Stores a retained message, or deletes that of its topic if it has no payload; answers once that is so. Unless it `replaces`,
    /// a topic keeps its message, and the answer is false. Not answered if this incarnation ends before, or the shard refuses.
    fn set_retained(&self, message: Message, replaces: bool, answer: oneshot::Sender<bool>);

    /// Asks the leader of a partition. Not answered if its shard has no leader.
    fn query_partition(
        &self,
        shard: ShardId,
        partition: PartitionId,
        query: Query,
        answer: oneshot::Sender<QueryAnswer>,
    );

    /// Changes a partition. Not answered if this incarnation ends before.
    fn change_partition(
        &self,
        shard: Option<ShardId>,
        partition: PartitionId,
        change: Change,
        answer: oneshot::Sender<Outcome>,
    );

    /// Answers a question about users, if a majority confirms that this node leads their shard.
    fn query_users(&self, shard: ShardId, query: UserQuery) -> LocalFuture<Option<UserAnswer>>;

    /// Changes users. Not answered if this incarnation ends before, or the shard refuses.
    fn change_users(&self, shard: ShardId, command: UserCommand, answer: oneshot::Sender<()>);

    /// The partitions of the shards that this node leads.
    fn partitions(&self) -> Vec<PartitionStatus>;

    /// The position of a shard after everything that it has acknowledged, if this node leads it. Pauses or resumes its relays.
    fn position(&self, shard: ShardId, pauses: bool) -> LocalFuture<Option<ShardPosition>>;

    /// Answers a request about this node's captures for a backup.
    fn capture(&self, backup: u64, request: CaptureRequest) -> LocalFuture<Result<CaptureAnswer, Failure>>;

    /// Gives a shard records of a backup. Answered once all nodes have their routes; not if this incarnation ends before.
    fn restore(&self, shard: ShardId, batch: RestoreBatch, answer: oneshot::Sender<Option<Restored>>);

    /// The latest time in the entries that the replicas here have applied, in milliseconds of cluster time.
    fn applied_ms(&self) -> u64;

    /// Bytes of this node's commands that no shard has answered.
    fn unanswered_bytes(&self) -> usize;

    /// Whether shards have so much of this node's messages still to store that other commands wait long, or a store could overflow.
    fn is_behind(&self) -> bool;

    /// How far this node's store is from dropping or refusing messages; `None` without the space rule.
    fn outlook(&self) -> Option<mqtt_shard::space::Outlook>;

    /// What takes the space of this node's store; `None` without a plan.
    fn contents(&self) -> Option<super::Contents>;

    /// The usage of the quotas in this node's configuration, as far as it is known.
    fn quota_outlooks(&self) -> Vec<QuotaOutlook>;

    /// Whether a node has announced that its store is full.
    fn is_store_full(&self, node: NodeId) -> bool;

    /// Figures of the shards that this node leads.
    fn totals(&self) -> Totals;

    /// Messages lost to full queues while this node led their shards.
    fn overflows(&self) -> Overflows;

    /// The publishers of this node that wait for room.
    fn waiting(&self) -> Waiting;

    /// How long entries took that this node proposed, until they were committed and applied here.
    fn commit_latencies(&self) -> Latencies;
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

/// Creates the shard host of a node.
pub(crate) type BuildShards = Box<dyn FnOnce(ShardHostDeps) -> Rc<dyn Shards>>;

/// Forwards publishes to the connected subscribers of other nodes.
pub(crate) trait Forwarder {
    /// Sends `message` to the connected subscribers of `to`, which may be this node. With a key, [`Shards::forwarded`] is called exactly once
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
