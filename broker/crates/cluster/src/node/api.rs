//! The public side of the cluster: how to start a node, and the requests that other threads can send to it.

use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::NodeIncarnation;
use mqtt_model::message::Message;
use mqtt_replication::{LocalFuture, Settings};
use mqtt_runtime::clock::Clock;
use mqtt_runtime::event_loop::ThreadTimes;
use mqtt_runtime::spans::Spans;
use mqtt_shard::backup::{BackupAnswer, BackupRequest, Failure, RestoreAnswer, RestoreRequest};
use mqtt_shard::bus::{ToCluster, ToWorker};
use mqtt_shard::message_queue::{
    Catalog, CatalogError, Change, Declaration, DeclaredQueue, PartitionId, PartitionStatus, Query, QueryAnswer,
    QueueId,
};
use mqtt_shard::space::quota::Quotas;
use mqtt_shard::{Outcome, Page, QueuePolicy, SharedGroups, StoredSession, Subscribed, Subscriptions};
use mqtt_storage::Log;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{MissedTickBehavior, interval};

use crate::control::queue_file::QueueFile;
use crate::control::status::Status;
pub use crate::host::session_queues::{LedSessions, Peek, SessionRequest};
pub use crate::host::suspensions::{
    LedSuspensions, SuspensionGroup, SuspensionRequest, SuspensionSummary, SuspensionsWanted,
};
pub use crate::host::{Contents, Holder};
use crate::links::net::Net;
use crate::node::ClusterNode;
use crate::node::admin::Admin;
use crate::node::bans::BanRequest;
use crate::node::network::NetworkStatus;
use crate::node::recovery::RecoveryPlan;
use crate::node::retained::RetainedRequest;
use crate::node::users::UserRequest;

/// Whether a node without data may bootstrap a cluster.
pub enum Founding {
    /// The node only joins a cluster, however long that takes.
    Never,
    /// The node is a cluster of one.
    Alone,
    /// The node may bootstrap a cluster unless a peer already belongs to one.
    Allowed,
    /// The node may bootstrap a cluster as long as this function returns true.
    While(Box<dyn Fn() -> bool>),
    /// As the inner value says; a cluster that the node bootstraps serves nobody until the node has restored a backup.
    ToRestore(Box<Founding>),
    /// The same until a backup has been sent through the admin API of any node.
    ToReceive(Box<Founding>),
}

/// The settings of a node within its cluster.
pub struct ClusterConfig {
    /// Name of the node, unique within the cluster.
    pub name: String,
    /// The zone that it runs in; empty if it does not know.
    pub zone: String,
    /// Address at which peers reach this node.
    pub address: String,
    /// Address on which the node listens for peers; `None` for a node without peers.
    pub listen: Option<String>,
    /// Peers to connect to.
    pub peers: Vec<String>,
    /// Version of the software, for display.
    pub version: String,
    /// Whether the node may bootstrap a cluster.
    pub founding: Founding,
    /// Called once the node belongs to a cluster.
    pub founded: Box<dyn Fn()>,
    /// Called when the start count on the volume is too low: the next start must count from this number.
    pub outlived: Box<dyn Fn(u64)>,
    /// Whether so much of this process's memory is in use that users must leave some to others.
    pub is_memory_scarce: Box<dyn Fn() -> bool>,
    /// For how long publishers wait for a subscriber that takes nothing: `limits.stall_ms`, which may be reloaded.
    pub congestion: Box<dyn Fn() -> Duration>,
    /// For how long the calling thread has run, and waited for a processor, if that is known.
    pub thread_times: Box<dyn Fn() -> Option<ThreadTimes>>,
    /// The cluster version, if this node bootstraps the cluster. It must need no migration.
    pub initial_version: ClusterVersion,
    /// Number of shards, if this node bootstraps the cluster.
    pub shards: u16,
    /// Replication factor, if this node bootstraps the cluster; `None` for automatic.
    pub factor: Option<u8>,
    /// For how many nodes a new cluster waits; `None` for those that `peers` stands for. An error says why that is unknown.
    pub nodes_awaited: Box<dyn Fn() -> Result<Option<usize>, String>>,
    /// Limits of the session queues, if this node bootstraps the cluster.
    pub queues: QueuePolicy,
    /// How long a replica may be unreachable before its shard gets a replica on another member, if one is free.
    pub repair_after: Duration,
    /// How long the leader of a shard waits for more commands before it proposes an entry; `None` if that follows the load.
    pub commit_delay: Option<Duration>,
    /// How this node adopts the shards of members that are gone; `None` where only they reach their state.
    pub take_over: Option<TakeOver>,
    /// Timing of the Raft groups.
    pub settings: Settings,
    /// Receives the spans of messages that their publishers trace, if they are wanted.
    pub spans: Option<Spans>,
    /// Seed of all random choices.
    pub seed: u64,
    /// The longest pause of a node that costs no connection.
    pub pause_max: Duration,
    /// The quotas of the configuration.
    pub quotas: watch::Receiver<Quotas>,
    /// The user that a client with this user name and client id is, if the name is a token. Release 0.5 took the token itself.
    pub user_of_token: fn(&str, &str) -> Option<Arc<str>>,
}

/// How to adopt the shards of a member that is gone.
pub struct TakeOver {
    /// How long it has been unreachable before.
    pub after: Duration,
    /// Opens the log of a member, by its name, in place of its last incarnation, which can store nothing more from then on.
    pub open: Box<dyn Fn(String, NodeIncarnation) -> LocalFuture<io::Result<Log>>>,
}

/// What the process provides to a node.
pub struct ClusterWorld {
    /// The incarnation that starts now.
    pub origin: NodeIncarnation,
    /// The network between nodes.
    pub net: Rc<dyn Net>,
    /// The node's log.
    pub log: Log,
    /// Messages from the workers.
    pub from_workers: mpsc::UnboundedReceiver<Vec<ToCluster>>,
    /// Messages to the workers, by worker number.
    pub to_workers: Vec<mpsc::UnboundedSender<Vec<ToWorker>>>,
    /// The clock of the process.
    pub clock: Clock,
}

/// An administrator's question that another member passes on.
#[derive(Debug)]
pub struct Inquiry {
    /// Encoded by `admin`, as the answer is.
    pub question: Bytes,
    /// Receives the answer.
    pub answer: oneshot::Sender<Bytes>,
}

/// What another member has answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberAnswer {
    /// Name of the member.
    pub name: String,
    /// `None` if it did not answer in time.
    pub answer: Option<Bytes>,
}

/// A request of an administrator.
#[derive(Debug)]
pub enum ClusterRequest {
    /// Makes a member leave, or keeps a member that was leaving.
    Leave {
        /// Name of the node.
        name: String,
        /// `true` to leave, `false` to stay.
        leaving: bool,
        /// Receives the result.
        answer: oneshot::Sender<Result<(), LeaveError>>,
    },
    /// Sets the limits of the session queues, and answers with those in force.
    SetQueues {
        /// The limits.
        policy: QueuePolicy,
        /// Receives the result.
        answer: oneshot::Sender<Result<QueuePolicy, QueueError>>,
    },
    /// Applies the edits of this node's section `queues`.
    ApplyQueueFile(Box<QueueFile>, oneshot::Sender<Result<(), QueueError>>),
    /// A request about message queues.
    MessageQueues(QueueRequest),
    /// A request about bans.
    Bans(BanRequest),
    /// A request about stored users.
    Users(UserRequest),
    /// A request of the program that takes a backup.
    Backup(BackupRequest, oneshot::Sender<Result<BackupAnswer, Failure>>),
    /// A request of the task that restores one, while [`Status::must_restore`] is set.
    Restore(RestoreRequest, oneshot::Sender<Result<RestoreAnswer, Failure>>),
    /// The same from the admin API, with records that have been checked.
    SentRestore(RestoreRequest, oneshot::Sender<Result<RestoreAnswer, Failure>>),
    /// Reads the limits of the session queues.
    Queues(oneshot::Sender<Result<QueuePolicy, LeaveError>>),
    /// This node shall bootstrap a cluster: whoever asks knows that there never was one.
    Bootstrap {
        /// Whether it will, as soon as no peer says otherwise.
        answer: oneshot::Sender<Result<(), BootstrapError>>,
    },
    /// Sets the number of replicas of each shard; `None`: one for each member, up to three.
    SetFactor {
        /// 1, 3 or 5.
        factor: Option<u8>,
        /// Receives the result once the control group has agreed; the replicas follow later.
        answer: oneshot::Sender<Result<(), FactorError>>,
    },
    /// Raises the cluster version to the newest of this release; receives that version.
    Finalize(oneshot::Sender<Result<ClusterVersion, FinalizeError>>),
    /// What would be lost if the cluster went on without the members that can't be reached.
    PlanRecovery(oneshot::Sender<RecoveryPlan>),
    /// The cluster shall go on without members that are gone for good.
    Recover {
        /// Their names: all that can't be reached.
        given_up: Vec<String>,
        /// Whether it has begun; if not, why.
        answer: oneshot::Sender<Result<(), String>>,
    },
    /// Nothing is left of the cluster: this node shall bootstrap an empty one. Answered as [`ClusterRequest::Recover`] is.
    BeginAnew(oneshot::Sender<Result<(), String>>),
    /// Asks all other members a question about themselves.
    AskMembers {
        /// Encoded by `admin`.
        question: Bytes,
        /// Receives an entry for each of them, also for those that are silent.
        answer: oneshot::Sender<Vec<MemberAnswer>>,
    },
    /// The same for one member.
    AskMember {
        /// Name of the member.
        name: String,
        /// The question.
        question: Bytes,
        /// Receives `None` if the member does not answer in time.
        answer: oneshot::Sender<Option<Bytes>>,
    },
    /// From now on, the questions of other members go here.
    AnswerMembers(mpsc::Sender<Inquiry>),
    /// Who has a subscription among the sessions whose clients are away, as the shards that this node leads know it.
    AbsentSubscribers {
        /// Which subscriptions.
        wanted: Subscriptions,
        /// Receives them.
        answer: oneshot::Sender<Vec<Subscribed>>,
    },
    /// The stored session of a client id, if this node leads its shard.
    StoredSession {
        /// The client id.
        client_id: String,
        /// Receives the session; `None` if there is none, or another node leads the shard.
        answer: oneshot::Sender<Option<StoredSession>>,
    },
    /// The shared subscriptions of the persistent sessions in the shards that this node leads.
    SharedGroups {
        /// List only groups after this one.
        after: String,
        /// Greatest number of groups.
        count: usize,
        /// Receives them.
        answer: oneshot::Sender<SharedGroups>,
    },
    /// A request about the queues of sessions.
    SessionQueues(SessionRequest),
    /// Deletes a session and closes the connection that holds it.
    EndSession {
        /// The client id.
        client_id: String,
        /// Receives whether the session existed.
        answer: oneshot::Sender<bool>,
    },
    /// Lists retained messages of the whole cluster.
    Retained {
        /// Topic filter that the messages must match.
        filter: String,
        /// List only topics after this one.
        after: Option<String>,
        /// Greatest number of messages.
        count: usize,
        /// Receives the messages, shard by shard.
        answer: oneshot::Sender<Page>,
    },
    /// A question about the retained messages of the shards that this node leads.
    LedRetained(RetainedRequest),
    /// Stores a retained message without delivering it to anybody.
    Retain {
        /// The message.
        message: Message,
        /// Otherwise a topic keeps the message that it has.
        replaces: bool,
        /// Receives whether it is stored; nothing if the shard does not answer.
        answer: oneshot::Sender<bool>,
    },
    /// Deletes a retained message.
    DeleteRetained {
        /// Topic of the message.
        topic: String,
        /// Receives whether the message existed.
        answer: oneshot::Sender<bool>,
    },
    /// Drains this node: transfers all leaderships and disconnects the clients.
    Drain {
        /// Clients to disconnect per second on each worker.
        rate: u32,
        /// Longest duration of the drain.
        patience: Duration,
        /// Signals the end of the drain.
        done: oneshot::Sender<()>,
    },
    /// Ends the work of this node and closes its log. Its process is about to end.
    Stop(oneshot::Sender<()>),
}

/// Why a member cannot be told to leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LeaveError {
    /// No member has this name.
    #[error("there is no member of that name")]
    Unknown,
    /// The leader of the control group cannot be reached.
    #[error("the control group has no leader that can be reached now; try again")]
    Unavailable,
}

/// Why a node does not bootstrap a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BootstrapError {
    /// Its volume has data of a cluster, or may have.
    #[error("this node has data of a cluster and bootstraps no other; to give that data up, empty its data directory")]
    HasData,
    /// A peer belongs to a cluster.
    #[error("a peer belongs to cluster {0:016x}, which this node joins")]
    PeerBelongs(u64),
}

/// Why the replication factor can't be changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FactorError {
    /// The cluster has fewer members than the factor needs.
    #[error("factor {factor} needs {factor} members that stay, and there are {members}; add members first")]
    TooFewMembers {
        /// The requested factor.
        factor: u8,
        /// Members that are active and not leaving.
        members: usize,
    },
    /// The leader of the control group cannot be reached.
    #[error("the control group has no leader that can be reached now; try again")]
    Unavailable,
}

/// Why the cluster version cannot be raised.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FinalizeError {
    /// A member runs an older release.
    #[error("{name} runs a release without cluster version {version}; upgrade it first")]
    Older {
        /// Name of the member.
        name: String,
        /// The version that it lacks.
        version: ClusterVersion,
    },
    /// It is unknown which release a member runs.
    #[error("{name} cannot be reached, so its release is unknown; start it, or have it leave the cluster")]
    Unreachable {
        /// Name of the member.
        name: String,
    },
    /// The members have changed since they were checked.
    #[error("the members of the cluster have just changed; try again")]
    Outdated,
    /// The leader of the control group cannot be reached.
    #[error("the control group has no leader that can be reached now; try again")]
    Unavailable,
}

/// Access to a running node from any thread.
#[derive(Clone, Debug)]
pub struct ClusterHandle {
    /// What the node knows about the cluster and itself.
    pub status: watch::Receiver<Status>,
    /// The links to other nodes, and the members that are unfit.
    pub network: watch::Receiver<NetworkStatus>,
    /// What takes the space of the store.
    pub contents: watch::Receiver<Option<Contents>>,
    /// Sends requests to the node.
    pub requests: mpsc::Sender<ClusterRequest>,
    /// Incremented every [`HEARTBEAT`] while the cluster thread runs; 0 until its first turn.
    pub heartbeat: Arc<AtomicU64>,
}

/// What the messages of workers may count for ([`work`]) before the cluster thread yields to its other tasks.
const WORKERS_WORK_MAX: usize = 2048;
/// A copy of a message counts 1, and 1 more for so many bytes.
const BYTES_PER_WORK: usize = 1024;
/// What any other request counts for.
const REQUEST_WORK: usize = 8;

/// How often the cluster thread increments its heartbeat.
pub const HEARTBEAT: Duration = Duration::from_secs(1);

/// Creates the two ends of a node's channels: for [`run`] and for its callers.
pub fn channels() -> (ClusterChannels, ClusterHandle) {
    let (status, seen) = watch::channel(Status { not_ready: "starts".into(), ..Status::default() });
    let (requests, asked) = mpsc::channel(REQUESTS_MAX);
    let heartbeat = Arc::new(AtomicU64::new(0));
    let (network, contents) = (watch::Sender::default(), watch::Sender::default());
    let channels = ClusterChannels { status, requests: asked, heartbeat: heartbeat.clone(), network, contents };
    let (network, contents) = (channels.network.subscribe(), channels.contents.subscribe());
    (channels, ClusterHandle { status: seen, network, contents, requests, heartbeat })
}

/// Requests of administrators that can wait. At the limit, senders wait.
const REQUESTS_MAX: usize = 64;

/// The node's ends of [`ClusterHandle`].
pub struct ClusterChannels {
    status: watch::Sender<Status>,
    requests: mpsc::Receiver<ClusterRequest>,
    heartbeat: Arc<AtomicU64>,
    network: watch::Sender<NetworkStatus>,
    contents: watch::Sender<Option<Contents>>,
}

impl ClusterChannels {
    /// What the node does before [`run`], for administrators.
    pub fn tell_start(&self, what: &str) {
        self.status.send_modify(|status| status.not_ready = format!("starts, and {what}"));
    }
}

#[cfg(any(test, feature = "test-util"))]
impl ClusterChannels {
    /// A node that reports this status.
    pub fn for_test(self, status: Status) -> ClusterChannels {
        self.status.send_replace(status);
        self
    }

    /// The next request.
    pub async fn next_request(&mut self) -> Option<ClusterRequest> {
        self.requests.recv().await
    }
}

/// Runs a node's part of the cluster until its workers are gone. Must be called where `spawn_local` works. Dropping the future
/// ends everything at once, as a kill would.
///
/// # Errors
/// When the peer address can't be listened on, or the log can't be read.
#[inline(never)]
pub fn run(config: ClusterConfig, world: ClusterWorld, channels: ClusterChannels) -> LocalFuture<anyhow::Result<()>> {
    // Boxed, so that Raft and the shards are compiled here alone, and not again in each caller's crate.
    Box::pin(serve(config, world, channels))
}

async fn serve(config: ClusterConfig, world: ClusterWorld, mut channels: ClusterChannels) -> anyhow::Result<()> {
    mqtt_replication::seed(config.seed);
    let this = ClusterNode::new(config, &world, Admin::new(channels.status, channels.network, channels.contents));
    let _end = this.tasks.end_on_drop();
    this.start().await?;
    let (mut from_workers, mut handled) = (world.from_workers, 0);
    let mut heartbeat = interval(HEARTBEAT);
    heartbeat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = heartbeat.tick() => {
                channels.heartbeat.fetch_add(1, Ordering::Relaxed);
            }
            batch = from_workers.recv() => {
                let Some(batch) = batch else { return Ok(()) };
                for message in batch {
                    handled += work(&message);
                    this.worker(message);
                    if handled >= WORKERS_WORK_MAX {
                        handled = 0;
                        // Heartbeats and leases must not wait.
                        tokio::task::yield_now().await;
                    }
                }
            }
            Some(request) = channels.requests.recv() => this.spawn(|this| this.request(request)),
        }
    }
}

/// What a worker's message counts for. Small publishes count least: the more of them a turn has, the fewer frames and entries they need.
fn work(message: &ToCluster) -> usize {
    match message {
        ToCluster::Publish { message, targets, recipients, .. } => {
            (targets.len() + recipients.len()).max(1) * (1 + message.size() / BYTES_PER_WORK)
        }
        ToCluster::ReadRetainedTopics { topics, .. } => topics.len() * REQUEST_WORK,
        _ => REQUEST_WORK,
    }
}

/// An administrator's request about message queues. One for a partition is not answered if its shard has no leader for two seconds.
#[derive(Debug)]
pub enum QueueRequest {
    /// Reads the declarations, as this node knows them.
    Catalog(oneshot::Sender<Result<Catalog, QueueError>>),
    /// Adds or changes a queue. Answered when this node's catalog has it; its shards follow.
    Declare(Box<Declaration>, oneshot::Sender<Result<Arc<DeclaredQueue>, QueueError>>),
    /// Deletes a queue with its messages.
    Delete(QueueId, oneshot::Sender<Result<(), QueueError>>),
    /// Asks the leader of a partition.
    Query(PartitionId, Query, oneshot::Sender<QueryAnswer>),
    /// Changes a partition.
    Change(PartitionId, Change, oneshot::Sender<Outcome>),
    /// The partitions in the shards that this node leads, without a confirmation of its leadership.
    Led(oneshot::Sender<Vec<PartitionStatus>>),
}

/// Why the message queues, or the limits of the session queues, were not read or changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QueueError {
    /// The catalog refuses the change.
    #[error(transparent)]
    Refused(#[from] CatalogError),
    /// No majority has answered, or another change came in between.
    #[error("no majority of the cluster has answered; try again")]
    Unavailable,
}
