//! The requests that other threads can send to a node. Converting one spawns the task that converts its answer.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mqtt_cluster::node::api as inner;
use tokio::sync::{mpsc, oneshot};

use crate::cluster::node::api::{BootstrapError, FactorError, Inquiry, LeaveError, LedSessions, MemberAnswer, Peek};
use crate::cluster::node::bans::BanRequest;
use crate::cluster::node::recovery::RecoveryPlan;
use crate::cluster::node::retained::RetainedRequest;
use crate::cluster_version::ClusterVersion;
use crate::identity::{ClientId, ShardId};
use crate::message::Message;
use crate::released::convert::variants;
use crate::released::forward;
use crate::shard::backup::{BackupAnswer, BackupRequest, Failure, RestoreAnswer, RestoreRequest};
use crate::shard::message_queue::{
    Catalog, CatalogError, Change, Declaration, DeclaredQueue, PartitionId, PartitionStatus, Query, QueryAnswer,
    QueueId,
};
use crate::shard::{
    AbsentSessions, AbsentWanted, ClientEpoch, ListedSession, Outcome, Page, QueuePlace, QueuePolicy, Removal,
    SessionList, SessionsWanted, SharedGroups, StoredSession, Subscribed, Subscriptions,
};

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
    /// Sets the limits of the session queues as far as the cluster version allows, and answers with those in force.
    SetQueues {
        /// The limits.
        policy: QueuePolicy,
        /// Receives the result.
        answer: oneshot::Sender<Result<QueuePolicy, QueueError>>,
    },
    /// A request about message queues.
    MessageQueues(QueueRequest),
    /// A request about bans.
    Bans(BanRequest),
    /// A request of the program that takes a backup.
    Backup(BackupRequest, oneshot::Sender<Result<BackupAnswer, Failure>>),
    /// A request of the task that restores one, while [`Status::must_restore`] is set.
    Restore(RestoreRequest, oneshot::Sender<Result<RestoreAnswer, Failure>>),
    /// The same from the admin API, with records that have been checked.
    SentRestore(RestoreRequest, oneshot::Sender<Result<RestoreAnswer, Failure>>),
    /// Reads or changes the limits of the session queues.
    Queues {
        /// The new limits; `None` only reads them.
        set: Option<QueuePolicy>,
        /// Receives the limits in force.
        answer: oneshot::Sender<Result<QueuePolicy, LeaveError>>,
    },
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
    #[doc(hidden)]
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
    /// Lists the stored sessions of the whole cluster.
    Sessions {
        /// List only client ids after this one.
        after: String,
        /// Greatest number of sessions.
        count: usize,
        /// Receives the sessions, ordered by client id.
        answer: oneshot::Sender<SessionList>,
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

/// An administrator's request about the queues of sessions.
#[derive(Debug)]
pub enum SessionRequest {
    /// The first sessions of the shards that this node leads.
    List(SessionsWanted, oneshot::Sender<LedSessions>),
    /// One session, if this node leads its shard; without a confirmation of its leadership.
    Describe(ClientId, oneshot::Sender<Option<ListedSession>>),
    /// Up to so many messages of a session's queue, from a place on.
    Peek(ClientId, QueuePlace, usize, oneshot::Sender<Peek>),
    /// Drops messages from a session's queue. Fails with the cluster version if that is too old.
    Remove(ClientId, Removal, oneshot::Sender<Result<Outcome, ClusterVersion>>),
    /// The shards that this node has searched as their confirmed leader, and their absent sessions.
    #[doc(hidden)]
    FindAbsent(AbsentWanted, oneshot::Sender<(Vec<ShardId>, AbsentSessions)>),
    /// Deletes sessions that such a search has found, unless their clients have returned. The answer is how many it has deleted.
    #[doc(hidden)]
    DeleteAbsent(Vec<ClientEpoch>, oneshot::Sender<usize>),
}

/// Why the message queues, or the limits of the session queues, were not read or changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QueueError {
    /// The catalog refuses the change.
    #[error(transparent)]
    Refused(#[from] CatalogError),
    /// The cluster has a version without message queues.
    #[error(
        "message queues need {}", .0.upgrade_advice(ClusterVersion::has_message_queues)
    )]
    Version(ClusterVersion),
    /// No majority has answered, or another change came in between.
    #[error("no majority of the cluster has answered; try again")]
    Unavailable,
}

/// Why the cluster version cannot be raised.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FinalizeError {
    /// A member runs an older release.
    #[error("{name} runs a release without cluster version {}; upgrade it first", newest_shown_as(*.version))]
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

/// The number of the newest cluster version that converts to `version`.
fn newest_shown_as(version: ClusterVersion) -> u8 {
    match version {
        ClusterVersion::NEWEST => mqtt_model::cluster_version::ClusterVersion::NEWEST.number(),
        _ => version.number(),
    }
}

impl From<ClusterRequest> for inner::ClusterRequest {
    fn from(request: ClusterRequest) -> Self {
        variants!(request: ClusterRequest => inner::ClusterRequest {
            Leave { name, leaving, answer }, MessageQueues(a), Bans(a), Backup(a, b), Restore(a, b),
            SentRestore(a, b), Queues { set, answer }, Bootstrap { answer }, SetFactor { factor, answer },
            PlanRecovery(a), Recover { given_up, answer }, BeginAnew(a), AskMembers { question, answer },
            AskMember { name, question, answer }, AnswerMembers(a), AbsentSubscribers { wanted, answer },
            StoredSession { client_id, answer }, SharedGroups { after, count, answer },
            Sessions { after, count, answer }, SessionQueues(a), EndSession { client_id, answer },
            Retained { filter, after, count, answer }, LedRetained(a), Retain { message, answer },
            DeleteRetained { topic, answer }, Drain { rate, patience, done };
            ClusterRequest::SetQueues { policy, answer } => Self::SetQueues { policy, answer: forward::result(answer) },
            ClusterRequest::Finalize(answer) => {
                Self::Finalize(forward::answer(answer, |result| result.map(Into::into).map_err(Into::into)))
            }
        })
    }
}

impl From<QueueRequest> for inner::QueueRequest {
    fn from(request: QueueRequest) -> Self {
        variants!(request: QueueRequest => inner::QueueRequest {
            Query(a, b, c), Change(a, b, c), Led(a);
            QueueRequest::Catalog(answer) => Self::Catalog(forward::result(answer)),
            QueueRequest::Declare(declaration, answer) => Self::Declare(declaration, forward::result(answer)),
            QueueRequest::Delete(id, answer) => Self::Delete(id, forward::result(answer)),
        })
    }
}

impl From<SessionRequest> for inner::SessionRequest {
    fn from(request: SessionRequest) -> Self {
        variants!(request: SessionRequest => inner::SessionRequest {
            List(a, b), Describe(a, b), Peek(a, b, c, d), FindAbsent(a, b), DeleteAbsent(a, b);
            SessionRequest::Remove(id, removal, answer) => Self::Remove(id, removal, forward::result(answer)),
        })
    }
}

impl From<inner::QueueError> for QueueError {
    fn from(error: inner::QueueError) -> Self {
        variants!(error: inner::QueueError => QueueError {
            Refused(a), Version(a), Unavailable,
        })
    }
}

impl From<inner::FinalizeError> for FinalizeError {
    fn from(error: inner::FinalizeError) -> Self {
        variants!(error: inner::FinalizeError => FinalizeError {
            Older { name, version }, Unreachable { name }, Outdated, Unavailable,
        })
    }
}
