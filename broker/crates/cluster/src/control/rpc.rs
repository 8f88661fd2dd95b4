//! Requests between nodes to the leader of a group, mostly the control group.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::{GroupId, NodeId, NodeIncarnation, ShardId};
use mqtt_replication::{Position, Removal};
use mqtt_shard::backup::{CaptureAnswer, CaptureRequest, Failure, ShardPosition};
use mqtt_shard::ban::BanChange;
use mqtt_shard::message_queue::{Declaration, QueueId};
use mqtt_shard::users::{UserAnswer, UserQuery};
use mqtt_shard::{QueuePolicy, policy_record};
use serde::{Deserialize, Serialize};

use crate::control::fitness::{LinkReports, Standings};
use crate::control::queue_file::QueueEdit;
use crate::control::recovery::Survivor;
use crate::control::restore::RestoreStep;
use crate::control::route_locks::RouteLockStep;
use crate::control::state::{ControlAnswer, Joiner};
use crate::control::status::{Overview, Report};
use crate::control::suspension::{Suspension, SuspensionStep};
use crate::control::time::ClusterTime;

/// What a node has of a group that could be gone on from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReplicaEnd {
    /// The end of its log.
    pub position: Position,
    /// The members of the group whose majority decides, as far as this replica knows; none if it does not run.
    pub voters: BTreeSet<NodeId>,
}

/// The answer to a probe of a link.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProbeAnswer {
    /// How late the timers of the node's cluster thread are, on average.
    pub lag_ms: u32,
    /// The node serves, and would take over shards.
    pub is_fit: bool,
    /// That of the probe.
    pub padding: Bytes,
}

/// A question: to the control leader, if nothing else is said.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ControlRequest {
    /// Become a member, or start a new incarnation of one.
    Join(Joiner),
    /// Not sent. It keeps the numbers of the later variants.
    Renew(NodeIncarnation, Report),
    /// This incarnation ends now and serves no more clients.
    IncarnationEnded(NodeIncarnation),
    /// Make a member leave, or keep a member that was leaving.
    Leave {
        /// Name of the node.
        name: String,
        /// `true` to leave, `false` to stay.
        leaving: bool,
    },
    /// Set the limits of the session queues.
    SetQueues(#[serde(with = "policy_record")] QueuePolicy),
    /// Set the number of replicas of each shard; `None` for automatic.
    SetFactor(Option<u8>),
    /// Members are gone for good: the cluster goes on without them.
    Recover {
        /// Of the recovery.
        number: u32,
        /// By a wall clock.
        at_ms: u64,
        /// The members.
        given_up: Vec<NodeId>,
    },
    /// Shards without a majority go on from one replica each.
    GoOnFrom {
        /// Of the recovery.
        number: u32,
        /// The replicas.
        survivors: Vec<Survivor>,
    },
    /// To one node: where do the logs of its replicas end?
    Survey,
    /// To one node: its replica of a group that has lost its majority for good is the only one from now on.
    GoOnAlone {
        /// Of the recovery.
        number: u32,
        /// The group.
        group: GroupId,
        /// The members that are given up.
        given_up: Vec<NodeId>,
    },
    /// The sender's replica is damaged: remove it from the group.
    RemoveReplica {
        /// The group.
        group: GroupId,
        /// The node of the replica.
        origin: NodeIncarnation,
    },
    /// The sender's replica seems to have moved away: confirm that the group has removed it.
    ConfirmRemoval {
        /// The group.
        group: GroupId,
        /// The node of the replica.
        origin: NodeIncarnation,
    },
    /// To one node: the sender is about to bootstrap a cluster, and the node shall bootstrap none.
    GiveWay(NodeIncarnation),
    /// To one node: an administrator's question about that node, encoded by `admin`.
    Inquire(Bytes),
    /// To one node: has it lost a group to the node that copied it from its log, and gave it this configuration?
    HasHandedOver {
        /// The group.
        group: GroupId,
        /// The position of the configuration.
        configuration: Position,
    },
    /// Raise the cluster version. Sent only once every member is known to support it.
    SetVersion {
        /// The new version.
        version: ClusterVersion,
        /// The version of the control state whose members were checked.
        checked: u64,
    },
    /// Add or change a message queue.
    DeclareQueue {
        /// The queue.
        declaration: Box<Declaration>,
        /// A random number, for the ids of a new queue's messages.
        history: u64,
    },
    /// Delete a message queue.
    DeleteQueue(QueueId),
    /// Change the restore of a backup.
    Restore(RestoreStep),
    /// Asks for the version of the control state, which a majority confirms.
    ReadVersion,
    /// To the leader of a shard: where is it? With `true`, it pauses its relays to other shards for a moment; with `false`, it resumes them.
    Position(ShardId, bool),
    /// To one node: a request about its captures for the backup with this number.
    Capture(u64, CaptureRequest),
    /// Add or lift bans.
    ChangeBans {
        /// The change.
        change: BanChange,
        /// The cluster's time.
        now_ms: u64,
    },
    /// To one node: it answers once its workers enforce the bans of this version of the control state.
    AwaitBans(u64),
    /// Change the suspension of a member.
    Suspension(NodeIncarnation, SuspensionStep),
    /// To one node: it answers at once.
    Probe {
        /// Makes the packets as large as the network should carry.
        padding: Bytes,
    },
    /// Renew the lease, and report the links.
    RenewWithLinks {
        origin: NodeIncarnation,
        report: Report,
        links: LinkReports,
        /// The digest of the last overview that the sender got.
        known_overview: Option<u64>,
    },
    /// To the leader of a shard: a question about its users.
    QueryUsers(ShardId, UserQuery),
    /// To one node: it applies the changes of a shard's users to its connections, up to this position of their feed.
    FollowUsers(ShardId, u64),
    /// Lock or unlock the routes of shards.
    RouteLocks(RouteLockStep),
    /// To one node: it answers once it has applied this version of the control state.
    AwaitVersion(u64),
    /// Apply the section `queues` of a node's file.
    EditQueues(Box<QueueEdit>),
}

/// The leader's answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ControlResponse {
    /// Another node is the leader, if known; ask that node.
    NotLeader(Option<NodeId>),
    /// The answer of the control state machine.
    Control(ControlAnswer),
    /// The sender is a member from this version of the control state on.
    Joined {
        /// The version of the control state.
        version: u64,
        /// The id of the cluster.
        cluster: u64,
    },
    /// The lease is renewed, counted from when the renewal was sent.
    Renewed {
        /// What the members have reported.
        overview: Overview,
        /// The leader's clocks.
        time: ClusterTime,
        /// The version of the leader's control state.
        version: u64,
    },
    /// The configuration that removed the sender from the group: it must erase its data before it can become a member
    /// again. `None`: it is or may be a member.
    Removed(Option<Removal>),
    /// Where the logs end that could be gone on from.
    Surveyed(BTreeMap<GroupId, ReplicaEnd>),
    /// The replica goes on alone; or why it does not, in words.
    GoesOn(Result<(), String>),
    /// Whether the node bootstraps no cluster and belongs to none.
    GivesWay(bool),
    /// The answer to [`ControlRequest::Inquire`]; `None` if the node has none now.
    Inquired(Option<Bytes>),
    /// The answer to [`ControlRequest::HasHandedOver`]; `None` if the node can't tell.
    HandedOver(Option<bool>),
    /// The answer to [`ControlRequest::Position`].
    Position(ShardPosition),
    /// The answer to [`ControlRequest::Capture`].
    Capture(Result<CaptureAnswer, Failure>),
    /// The sender gets no lease until it has ended this suspension.
    Suspended(Suspension),
    /// The answer to [`ControlRequest::Probe`].
    Probed(ProbeAnswer),
    /// [`ControlResponse::Renewed`] for [`ControlRequest::RenewWithLinks`].
    RenewedWithStandings {
        /// With its digest; `None` if the sender knows it.
        overview: Option<(u64, Overview)>,
        time: ClusterTime,
        version: u64,
        standings: Standings,
    },
    /// The sender gets no lease and may not join, for the reason in its standing.
    Withdrawn(Standings),
    /// The answer to [`ControlRequest::QueryUsers`].
    Users(UserAnswer),
    /// Whether [`ControlRequest::FollowUsers`] has succeeded.
    FollowedUsers(bool),
}
