//! Calls between the members of a group, over any connection between nodes.

use std::cell::Cell;
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::Either;
use futures_util::{Stream, StreamExt as _};
use mqtt_model::identity::{GroupId, NodeId};
use mqtt_model::queue_segment::SegmentId;
use mqtt_storage::GroupLog;
use openraft::OptionalSend;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use tokio::time::Instant;

use super::appends::{Appends, Quorum};
use super::limits::OFFER_RENEWED_AFTER;
use super::messages::last_of;
use super::queue_segments::SegmentPiece;
use super::raft::{LogId, Snapshot, SnapshotMeta, Types, Vote};
use super::snapshot::{Data, Snapshots, Stored};
use super::wire::{Appended, Candidacy, decode, encode, entries_bytes};
use crate::limits::SNAPSHOT_LOAD_TIMEOUT;

/// Number of append requests in transit to one follower.
const PIPELINE_MAX: usize = 16;
/// The shortest wait for an answer. `openraft` allows one heartbeat interval, in which a busy member or a slow disk would never answer, and
/// a repeated request only adds to their work.
const DEADLINE_MIN: Duration = Duration::from_secs(1);
/// Entries from this size on give way to other groups.
const BULK_BYTES_MIN: usize = 200 << 10;
/// The largest snapshot that a node accepts.
pub(super) const SNAPSHOT_BYTES_MAX: u64 = 16 << 30;

/// A future on the thread on which the groups live.
pub type LocalFuture<T> = Pin<Box<dyn Future<Output = T>>>;

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransportError {
    /// There is no link to the node.
    #[error("node {0} cannot be reached")]
    Unreachable(NodeId),
    /// The link closed after the call was sent.
    #[error("the link to node {0} closed before the answer")]
    Closed(NodeId),
    /// The answer did not arrive in time.
    #[error("node {0} did not answer in time")]
    Timeout(NodeId),
    /// The node has no replica of the group.
    #[error("node {0} has no replica of the group")]
    NoReplica(NodeId),
}

/// How long a call may wait for others on its way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// Not at all: leaders are deposed, or not elected, if it is late.
    Heartbeat,
    /// For heartbeats: entries.
    Entries,
    /// For everything else: a piece of a snapshot, or large entries.
    Bulk,
}

/// Sends calls to other nodes.
pub trait Transport {
    /// Calls [`super::Group::receive`] of `group` on `to` and gives its answer. The request is queued before this returns;
    /// requests of one urgency to one node arrive in the order queued.
    fn call(
        &self,
        to: NodeId,
        group: GroupId,
        urgency: Urgency,
        request: Bytes,
        deadline: Duration,
    ) -> LocalFuture<Result<Bytes, TransportError>>;

    /// Waits until so many bytes of a snapshot or of missed entries may go to a member of `group`: a member that catches up takes no
    /// more than its share of network, disk and processor.
    fn pace(&self, to: NodeId, group: GroupId, bytes: usize) -> LocalFuture<()>;

    /// A member has lost entries that it had acknowledged, up to `index`: it must be told, and be rebuilt.
    fn log_went_back(&self, member: NodeId, group: GroupId, index: u64);
}

/// A request between members of a group.
pub(super) enum Request {
    Append(AppendEntriesRequest<Types>),
    Vote(Candidacy),
    PreVote(Candidacy),
    TransferLeader(TransferLeaderRequest<Types>),
    /// A chunk of a snapshot. One that `has_segments` is refused unless they are staged.
    Snapshot {
        vote: Vote,
        meta: SnapshotMeta,
        offset: u64,
        total: u64,
        chunk: Bytes,
        has_segments: bool,
    },
    /// The queue segments of a snapshot, for the member to stage.
    OfferSegments {
        vote: Vote,
        meta: SnapshotMeta,
        segments: Vec<SegmentId>,
    },
    /// Asks how far it is with that.
    AwaitSegments(SnapshotMeta),
    SegmentPiece(SegmentPiece),
}

/// The answer to a [`Request`].
pub(super) enum Answer {
    Append(Appended),
    Vote(VoteResponse<Types>),
    TransferLeader(TransferLeaderResponse<Types>),
    Snapshot(SnapshotResponse<Types>),
    /// The chunk was accepted; `received` bytes have arrived.
    SnapshotChunk {
        received: u64,
    },
    Failed(String),
    /// So much of the offered segments is not durable yet.
    SegmentsLacking {
        bytes: u64,
    },
    /// `None`: the member does not have the piece, or it is damaged there.
    SegmentPiece(Option<Bytes>),
}

/// Creates the connections to the members of a group.
#[derive(Clone)]
pub(super) struct Network {
    pub(super) group: GroupId,
    pub(super) transport: Rc<dyn Transport>,
    pub(super) log: GroupLog,
    pub(super) snapshots: Snapshots,
    /// Compaction waits for the purge of the entries below this index.
    pub(super) purge_below: Rc<Cell<u64>>,
    pub(super) quorum: Rc<Quorum>,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = PeerClient;

    async fn new_client(&mut self, target: u64, _node: &()) -> PeerClient {
        PeerClient {
            to: NodeId(target),
            network: self.clone(),
            appending: Rc::default(),
            appends_in_bulk: Cell::new(false),
            acknowledged: Cell::new(None),
            appends: Appends::new(target, self.quorum.clone()),
        }
    }
}

/// The connection to one member.
pub(super) struct PeerClient {
    to: NodeId,
    network: Network,
    /// Each unanswered call with entries holds a clone. Later calls must not overtake those.
    appending: Rc<()>,
    /// The last of these went as [`Urgency::Bulk`].
    appends_in_bulk: Cell<bool>,
    /// The last entry that the member has said it has, to this leadership.
    acknowledged: Cell<Option<u64>>,
    appends: Appends,
}

impl PeerClient {
    /// Sees that a member's log never ends before what it has acknowledged. `openraft` relies on that and only asserts it in debug
    /// builds: otherwise it would never replicate to this member again, and count on what is gone.
    fn check(
        &self,
        prev: Option<LogId>,
        last: Option<LogId>,
        answer: Appended,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let result = answer.into_result(prev, last).ok_or_else(unexpected)?;
        let reached = match result {
            Ok(reached) => reached,
            Err(AppendError::Conflict { .. }) => {
                let (prev, acknowledged) = (prev.map(|id| id.index()), self.acknowledged.get());
                let Some(acknowledged) = acknowledged.filter(|acknowledged| prev <= Some(*acknowledged)) else {
                    return Ok(result);
                };
                let (member, group) = (self.to, self.network.group);
                tracing::error!(%group, %member, acknowledged, "a member has lost entries that it had acknowledged; it is to be rebuilt");
                self.network.transport.log_went_back(member, group, acknowledged);
                return Err(RPCError::Unreachable(Unreachable::from_string("its log went back")));
            }
            Err(AppendError::HigherVote(_)) => return Ok(result),
        };
        self.acknowledged.set(self.acknowledged.get().max(reached.map(|id| id.index())));
        Ok(result)
    }

    /// Whether the member is so far behind that the entries which it lacks fill this node's store. `openraft` purges nothing that it
    /// is sending; after an error it does, and sends the snapshot.
    fn is_too_far_behind(&self, rpc: &AppendEntriesRequest<Types>) -> bool {
        let Network { log, purge_below, .. } = &self.network;
        rpc.entries.first().is_some_and(|first| first.log_id.index() < purge_below.get()) && log.exceeds_budget()
    }

    /// Lets a request wait whose entries the member has missed: later ones were committed without it.
    async fn paced(&self, rpc: AppendEntriesRequest<Types>) -> AppendEntriesRequest<Types> {
        let Network { group, transport, .. } = &self.network;
        let missed = rpc.entries.last().is_some_and(|last| Some(last.log_id) < rpc.leader_commit);
        if missed && group.shard().is_some() {
            transport.pace(self.to, *group, entries_bytes(&rpc.entries)).await;
        }
        rpc
    }

    /// Returns when the member has the queue segments of a snapshot, or with its answer if it knows a later leader.
    async fn offer_segments(
        &self,
        vote: Vote,
        meta: &SnapshotMeta,
        segments: &[SegmentId],
        deadline: Duration,
    ) -> Result<Option<SnapshotResponse<Types>>, RPCError<Types>> {
        let begun = Instant::now();
        let mut request = Request::OfferSegments { vote, meta: meta.clone(), segments: segments.to_vec() };
        loop {
            match self.call(&request, deadline).await? {
                Answer::SegmentsLacking { bytes: 0 } => return Ok(None),
                Answer::SegmentsLacking { .. } => request = Request::AwaitSegments(meta.clone()),
                Answer::Snapshot(answer) if answer.vote.leader_id.term > vote.leader_id.term => {
                    return Ok(Some(answer));
                }
                _ => return Err(unexpected()),
            }
            if begun.elapsed() >= OFFER_RENEWED_AFTER && self.network.snapshots.newer_than(meta).is_some() {
                return Err(RPCError::Network(NetworkError::from_string("there is a newer snapshot to offer")));
            }
        }
    }

    fn is_appending(&self) -> bool {
        Rc::strong_count(&self.appending) > 1
    }

    /// The urgency of so many bytes of entries. Small ones stay behind large ones: the member would refuse them if they came first.
    fn urgency_of_entries(&self, bytes: usize) -> Urgency {
        let is_bulk = bytes >= BULK_BYTES_MIN || (self.is_appending() && self.appends_in_bulk.get());
        self.appends_in_bulk.set(is_bulk);
        if is_bulk { Urgency::Bulk } else { Urgency::Entries }
    }

    fn call(
        &self,
        request: &Request,
        deadline: Duration,
    ) -> impl Future<Output = Result<Answer, RPCError<Types>>> + use<> {
        let appends = matches!(request, Request::Append(rpc) if !rpc.entries.is_empty() || self.is_appending());
        let urgency = match request {
            Request::Append(rpc) if appends => self.urgency_of_entries(entries_bytes(&rpc.entries)),
            Request::Append(_) | Request::Vote(_) | Request::PreVote(_) | Request::TransferLeader(_) => {
                Urgency::Heartbeat
            }
            Request::Snapshot { .. } | Request::OfferSegments { .. } => Urgency::Bulk,
            Request::AwaitSegments(_) | Request::SegmentPiece(_) => Urgency::Entries,
        };
        let deadline = deadline.max(DEADLINE_MIN);
        let appending = appends.then(|| self.appending.clone());
        let Network { group, transport, .. } = &self.network;
        let call = transport.call(self.to, *group, urgency, encode(request), deadline);
        async move {
            let _appending = appending;
            let answer = call.await.map_err(rpc_error)?;
            match decode("answer", &answer).map_err(|error| RPCError::Network(NetworkError::new(&error)))? {
                Answer::Failed(why) => Err(RPCError::Unreachable(Unreachable::from_string(why))),
                answer => Ok(answer),
            }
        }
    }
}

fn rpc_error(error: TransportError) -> RPCError<Types> {
    match error {
        TransportError::Unreachable(_) | TransportError::NoReplica(_) => {
            RPCError::Unreachable(Unreachable::new(&error))
        }
        TransportError::Closed(_) | TransportError::Timeout(_) => RPCError::Network(NetworkError::new(&error)),
    }
}

fn unexpected() -> RPCError<Types> {
    RPCError::Network(NetworkError::from_string("an answer to another question"))
}

impl RaftNetworkV2<Types> for PeerClient {
    type SnapshotData = Data;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let (prev, last) = (rpc.prev_log_id, last_of(&rpc));
        match self.call(&Request::Append(rpc), option.hard_ttl()).await? {
            Answer::Append(answer) => self.check(prev, last, answer),
            _ => Err(unexpected()),
        }
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult<Types>, RPCError<Types>>>, RPCError<Types>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        let peer: &'s PeerClient = self;
        // The members of the control group have to know its state at once.
        let requests = match peer.network.group.shard() {
            Some(_) => Either::Left(peer.appends.when_due(input)),
            None => Either::Right(input),
        };
        let results = requests
            .then(move |rpc| peer.paced(rpc))
            .map(move |rpc| {
                if peer.is_too_far_behind(&rpc) {
                    let error = NetworkError::from_string("the member is too far behind for the log");
                    return Either::Left(std::future::ready(Err(RPCError::Network(error))));
                }
                let (prev, last_entry) = (rpc.prev_log_id, rpc.entries.last().map(|entry| entry.log_id));
                let last = last_entry.or(prev);
                let call = peer.call(&Request::Append(rpc), option.hard_ttl());
                Either::Right(async move {
                    let Answer::Append(answer) = call.await? else { return Err(unexpected()) };
                    let result = peer.check(prev, last, answer)?;
                    let partial = matches!(result, Ok(reached) if reached != last);
                    if let (Appended::Success, Some(stored)) = (&answer, last_entry) {
                        peer.appends.acknowledged(stored);
                    }
                    Ok((result, partial))
                })
            })
            .buffered(PIPELINE_MAX)
            // The first failure, conflict or partial success ends the stream: everything sent after it is invalid.
            .scan(false, |ended, result| {
                let next = (!*ended).then_some(result);
                *ended = match &next {
                    Some(Ok((Ok(_), partial))) => *partial,
                    _ => true,
                };
                std::future::ready(next.map(|result| result.map(|(result, _)| result)))
            });
        let results: BoxStream<'s, _> = Box::pin(results);
        Box::pin(std::future::ready(Ok(results)))
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        match self.call(&Request::Vote(Candidacy::of(rpc)), option.hard_ttl()).await? {
            Answer::Vote(answer) => Ok(answer),
            _ => Err(unexpected()),
        }
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        match self.call(&Request::PreVote(Candidacy::of(rpc)), option.hard_ttl()).await? {
            Answer::Vote(answer) => Ok(answer),
            _ => Err(unexpected()),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let meta = snapshot.meta;
        let Data::Stored(stored) = snapshot.snapshot else { return Err(streaming_error(unexpected())) };
        let Stored { file, segments } = *stored;
        let loan = self.network.snapshots.segments.lend(segments);
        let segments = loan.ids();
        let total = file.data.len() as u64;
        let mut cancel = Box::pin(cancel);
        let has_segments = !segments.is_empty();
        if has_segments {
            let refusal = tokio::select! {
                biased;
                closed = &mut cancel => return Err(StreamingError::Closed(closed)),
                refusal = self.offer_segments(vote, &meta, &segments, option.hard_ttl()) => refusal,
            };
            if let Some(answer) = refusal.map_err(streaming_error)? {
                return Ok(answer);
            }
        }
        let mut offset = 0;
        loop {
            // Send one block at a time, so that a heartbeat never waits long. A damaged block is not sent.
            let chunk = file.block_from(offset).await.map_err(|error| {
                tracing::error!(group = %self.network.group, %error, "cannot send a snapshot");
                streaming_error(RPCError::Unreachable(Unreachable::new(&error)))
            })?;
            self.network.transport.pace(self.to, self.network.group, chunk.len()).await;
            // The member answers the last block when it has loaded the snapshot, which may wait for those of other groups.
            let is_long = offset > 0 && (offset + chunk.len()) as u64 == total;
            let timeout = if is_long { SNAPSHOT_LOAD_TIMEOUT } else { option.hard_ttl() };
            let request =
                Request::Snapshot { vote, meta: meta.clone(), offset: offset as u64, total, chunk, has_segments };
            let answer = tokio::select! {
                biased;
                closed = &mut cancel => return Err(StreamingError::Closed(closed)),
                answer = self.call(&request, timeout) => answer,
            };
            match answer.map_err(streaming_error)? {
                Answer::Snapshot(answer) => return Ok(answer),
                Answer::SnapshotChunk { received } if received < total => offset = received as usize,
                _ => return Err(streaming_error(unexpected())),
            }
        }
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        match self.call(&Request::TransferLeader(req), option.hard_ttl()).await? {
            Answer::TransferLeader(answer) => Ok(answer),
            _ => Err(unexpected()),
        }
    }
}

fn streaming_error(error: RPCError<Types>) -> StreamingError<Types> {
    match error {
        RPCError::Timeout(error) => StreamingError::Timeout(error),
        RPCError::Unreachable(error) => StreamingError::Unreachable(error),
        RPCError::Network(error) => StreamingError::Network(error),
        RPCError::RemoteError(never) => StreamingError::Network(NetworkError::new(&never)),
    }
}
