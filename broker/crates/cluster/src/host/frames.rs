//! The frames between the shard hosts of two nodes. Links carry them as opaque bytes.

use std::sync::Arc;

use bytes::Bytes;
use mqtt_model::encoding::{encoded, encoded_bytes, pieces};
use mqtt_model::identity::{ClientId, ConnectionId, Incarnation, NodeId, NodeIncarnation, ShardId};
use mqtt_model::message::{EncodedMessage, Message, Subscription};
use mqtt_shard::message_queue::pages::{PageAnswer, PageQuery};
use mqtt_shard::message_queue::{PartitionId, Query, QueryAnswer};
use mqtt_shard::space::holders::HolderUsage;
use mqtt_shard::space::payers::PayerUsage;
use mqtt_shard::space::quota::QuotaUsage;
use mqtt_shard::{Command, Delivery, Evicted, Outcome, RetainedPosition, StoredSession};
use serde::{Deserialize, Serialize};

use crate::host::barrier::Scope;
use crate::host::origin::slow_shards::Question;
use crate::host::origin::will_barrier::{WillAnswer, WillQuestion};
use crate::host::space::{Capacity, Report, ScopeReport};
use crate::limits::LIST_BYTES_MAX;

/// One frame. New variants go to the end.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum ShardFrame {
    /// To a leader: commands of the sender's stream, numbered without gaps.
    Commands { shard: ShardId, commands: Vec<(u64, Command)> },
    /// From a leader: the results of commands.
    Replies { shard: ShardId, replies: Vec<(u64, Outcome)> },
    /// From a leader: commands are missing; send again from this number.
    Expects { shard: ShardId, seq: u64 },
    /// From a node that does not lead the shard, or not yet.
    NotLeader { shard: ShardId, leader: Option<NodeId> },
    /// From a leader to the node of a connected client: messages of the session's queue.
    Deliver { connection: ConnectionId, epoch: u64, deliveries: Vec<Delivery> },
    /// From a leader to the node of a connection that lost its client id.
    Evict { connection: ConnectionId, client_id: ClientId, epoch: u64, why: Evicted },
    /// From the leader of this term to the node of a connection: asks what was sent to the client.
    Attach { shard: ShardId, term: u64, connection: ConnectionId, client_id: ClientId, epoch: u64 },
    /// Answers `Attach`; the epoch is 0 if the connection does not hold the session.
    Attached { shard: ShardId, client_id: ClientId, epoch: u64, sent_to: u64 },
    /// From a leader to an incarnation of a node: a message from the shard's outbox for connected subscribers.
    Relay { shard: ShardId, to: Incarnation, number: u64, message: Message },
    /// Answers `Relay`: everything up to this number has arrived.
    Relayed { shard: ShardId, to: Incarnation, number: u64 },
    /// To a leader: asks for retained messages that match the filter, after a topic. The answer repeats `read`.
    ReadRetained { shard: ShardId, read: u64, filter: Arc<str>, after: Option<Arc<str>> },
    /// Answers `ReadRetained`: some of the messages, and the topic after which to continue.
    Retained { read: u64, messages: Vec<Message>, next: Option<Arc<str>> },
    /// Unused; it keeps its number.
    ReadSessions { shard: ShardId, read: u64, after: Arc<str>, count: u32 },
    /// Unused; it keeps its number.
    Sessions { shard: ShardId, read: u64, sessions: Vec<StoredSession> },
    /// To a node: asks it to answer when its pending commands that create retained messages of `scope` are stored.
    AskUnderWay { number: u64, scope: Scope },
    /// Answers `AskUnderWay`. Only a node of release 0.8 sends it, until it knows the version of the cluster that it has joined.
    UnderWayKept { number: u64 },
    /// To a leader: asks it to answer when the messages in the shard's outboxes that are to be retained in `scope` have
    /// arrived.
    AskOutboxes { shard: ShardId, number: u64, scope: Scope },
    /// Answers `AskOutboxes`.
    OutboxesKept { shard: ShardId, number: u64 },
    /// Not sent. It keeps the numbers of the later variants.
    LeaseOut { shard: ShardId, to: Incarnation, number: u64, message: Message },
    /// Answers `LeasesOut`: everything up to this number has arrived.
    Leased { shard: ShardId, to: Incarnation, number: u64 },
    /// To a node: asks it to answer when everything that its workers have read until now has arrived.
    AskArrivals { number: u64 },
    /// Answers `AskArrivals`.
    Arrivals { number: u64 },
    /// From a leader, before the result of a CONNECT: a part of what the session has. The result has the rest.
    OpenedPart { shard: ShardId, seq: u64, part: SessionPart },
    /// From a leader to all nodes, at intervals: publishers should wait for connected clients of this shard.
    HasSlowReaders { shard: ShardId },
    /// To that leader: asks it to answer when its slow readers have made room for a message.
    AskReaders(Question),
    /// Answers `AskReaders`.
    ReadersTook { shard: ShardId, numbers: Vec<u64> },
    /// Unused; it keeps its number.
    QueueLevel { bytes: u64 },
    /// To a leader: a question about a partition of a message queue. The answer repeats `read`.
    AskPartition { shard: ShardId, read: u64, partition: PartitionId, query: Query },
    /// Answers `AskPartition`.
    Partition { read: u64, answer: QueryAnswer },
    /// To all nodes, when it has changed: what the sender's store can take.
    Capacity(Capacity),
    /// Unused; it keeps its number.
    Usage { shard: ShardId, report: Box<Report> },
    /// To a leader: asks which of these filters match retained messages.
    Survey { shard: ShardId, number: u64, filters: Vec<Arc<str>> },
    /// Answers `Survey`, for each filter.
    Surveyed { shard: ShardId, number: u64, may_match: Vec<bool> },
    /// To a leader: asks which new connections have to wait for wills.
    AskWills { shard: ShardId, question: WillQuestion },
    /// Answers `AskWills`.
    Wills { shard: ShardId, answer: WillAnswer },
    /// To a node: asks it to answer when the shard knows of all connections that have broken there until now.
    AskCloses { shard: ShardId, number: u64 },
    /// Answers `AskCloses`.
    ClosesStored { shard: ShardId, number: u64 },
    /// To a leader: a reader asks for its next page.
    AskNextPage { shard: ShardId, connection: ConnectionId, query: PageQuery },
    /// Answers `AskNextPage` of the reader with this number.
    NextPage { connection: ConnectionId, number: u64, answer: PageAnswer },
    /// Unused; it keeps its number.
    QuotaUsage { shard: ShardId, usage: Box<QuotaUsage> },
    /// From a leader that is applying entries, at intervals: the commands from this number on wait behind those.
    Progress { shard: ShardId, next: u64 },
    /// Unused; it keeps its number.
    HolderUsage { shard: ShardId, report: Box<ScopeReport>, holders: HolderUsage },
    /// Goes to the nodes of `via`, the last one first, and then back to its origin. On each link it follows what was delivered before.
    Fence { origin: NodeIncarnation, key: u64, via: Vec<NodeId> },
    /// From a leader to all nodes, when it has changed: its report on the store or on a quota.
    PayerUsage { shard: ShardId, report: Box<ScopeReport>, holders: HolderUsage, payers: Box<PayerUsage> },
    /// Unused; it keeps its number.
    NominalRoom { bytes: u64 },
    /// To a leader, from that of `asker`: asks which of these members of shared subscriptions have enough to read for now.
    AskMembers { shard: ShardId, asker: ShardId, token: u64, client_ids: Vec<ClientId> },
    /// Answers `AskMembers`, from the leader of shard `of`.
    BusyMembers { shard: ShardId, of: ShardId, token: u64, client_ids: Vec<ClientId> },
    /// From a leader to an incarnation of a node: messages leased to members of shared subscriptions there, numbered from `first`.
    LeasesOut { shard: ShardId, to: Incarnation, first: u64, messages: Vec<EncodedMessage> },
    /// From a leader to all nodes, at intervals: messages of its queues wait until members settle others.
    AwaitsSettlements { shard: ShardId },
    /// From a leader to the node of a connection: asks for a whole report of its rights.
    AskRights { connection: ConnectionId, epoch: u64 },
    /// From a leader to the node of a connection: an administrator has removed this suspended subscription.
    Unsubscribed { connection: ConnectionId, epoch: u64, filter: Arc<str> },
    /// `UnderWayKept`, with the number of retained messages that the sender has put into outboxes.
    UnderWayCounted { number: u64, count: u64 },
    /// From a leader to the node of a connection: every member knows the routes of its session.
    RoutesKnown { connection: ConnectionId, epoch: u64 },
}

/// A part of what a session has, as [`Outcome::Opened`] tells it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct SessionPart {
    pub subscriptions: Vec<Subscription>,
    pub retained_backlog: Vec<(Arc<str>, RetainedPosition)>,
}

impl SessionPart {
    /// Adds another part behind this one.
    pub(super) fn append(&mut self, mut other: SessionPart) {
        self.subscriptions.append(&mut other.subscriptions);
        self.retained_backlog.append(&mut other.retained_backlog);
    }
}

impl ShardFrame {
    /// The results of commands, in as many frames as they need: many sessions with many subscriptions may be opened by one
    /// entry, and one session may have more than a frame should.
    pub(super) fn replies(shard: ShardId, mut replies: Vec<(u64, Outcome)>) -> Vec<ShardFrame> {
        let mut frames = Vec::new();
        for (seq, outcome) in &mut replies {
            if matches!(outcome, Outcome::Opened { .. }) && encoded_bytes(outcome) > LIST_BYTES_MAX {
                let parts = take_parts(outcome).into_iter();
                frames.extend(parts.map(|part| ShardFrame::OpenedPart { shard, seq: *seq, part }));
            }
        }
        let pieces = pieces(replies, LIST_BYTES_MAX).into_iter();
        frames.extend(pieces.map(|replies| ShardFrame::Replies { shard, replies }));
        frames
    }

    /// Messages of a queue, in as many frames as they need.
    pub(super) fn deliver(connection: ConnectionId, epoch: u64, deliveries: Vec<Delivery>) -> Vec<ShardFrame> {
        let pieces = pieces(deliveries, LIST_BYTES_MAX).into_iter();
        pieces.map(|deliveries| ShardFrame::Deliver { connection, epoch, deliveries }).collect()
    }

    /// Encodes the frame in postcard, which cannot fail for plain data.
    pub(super) fn encode(&self) -> Bytes {
        encoded(self)
    }

    /// Decodes a frame; `None` if this version does not know it.
    pub(super) fn decode(bytes: &[u8]) -> Option<ShardFrame> {
        postcard::from_bytes(bytes).ok()
    }
}

/// Takes what the session has out of the result of its CONNECT, in parts.
fn take_parts(outcome: &mut Outcome) -> Vec<SessionPart> {
    let Outcome::Opened { subscriptions, retained_backlog, .. } = outcome else { return Vec::new() };
    let subscriptions = pieces(std::mem::take(subscriptions), LIST_BYTES_MAX).into_iter();
    let retained_backlog = pieces(std::mem::take(retained_backlog), LIST_BYTES_MAX).into_iter();
    let subscriptions = subscriptions.map(|subscriptions| SessionPart { subscriptions, ..SessionPart::default() });
    subscriptions
        .chain(retained_backlog.map(|retained_backlog| SessionPart { retained_backlog, ..SessionPart::default() }))
        .collect()
}
