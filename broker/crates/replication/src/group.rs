//! A Raft group, as the rest of the broker uses it.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use mqtt_model::identity::{GroupId, NodeId};
use mqtt_model::queue_segment::SegmentRead;
use mqtt_storage::{GroupLog, Reservation, SnapshotWriter};
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{ClientWriteError, LinearizableReadError, RaftError};
use openraft::raft::SnapshotResponse;
use openraft::{ChangeMembers, ReadPolicy};
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

use super::appends::Delays;
use super::capture::Capture;
use super::compaction::{Compaction, Footprint, StateSize};
use super::log::term_of;
use super::messages::last_of;
use super::network::{Answer, Request, SNAPSHOT_BYTES_MAX, Transport};
use super::queue_segments::{Pinned, QueueSegments};
use super::raft::{Command, Snapshot, SnapshotMeta};
use super::replica::{Parts, Replica, Running};
use super::settings::Settings;
use super::snapshot::Data;
use super::state_machine::{EffectSink, Position};
use super::status::{Leadership, ReplicationStatus};
use super::stepping::Stepping;
use super::tombstone::{Removal, was_erased};
use super::wire::{Appended, decode_shared, encode};
use super::witness::{Replaced, replaces};
use crate::StateMachine;

/// A snapshot whose next piece takes longer does not arrive any more, unless it is still needed and its leader is alive.
pub(super) const ARRIVING_FOR: Duration = Duration::from_secs(10);
/// Then the piece may wait this long behind those of other groups, on a narrow link.
const ARRIVING_SLOWLY_FOR: Duration = Duration::from_secs(120);

/// Why an entry may not be committed. Except after `NotLeader`, it may be committed all the same.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Another node is the leader; the entry was not accepted.
    #[error("this node does not lead the group (leader: {leader:?})")]
    NotLeader {
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// A new leader has replaced the accepted entry, or the result is unknown.
    #[error("leadership changed before the entry was committed")]
    Lost,
    /// The group has stopped on this node.
    #[error("the group has stopped: {0}")]
    Unavailable(String),
}

/// Why a membership change failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("changing members: {0}")]
pub struct ChangeError(pub String);

impl ChangeError {
    pub(super) fn of(error: impl ToString) -> ChangeError {
        ChangeError(error.to_string())
    }
}

/// One replica of a Raft group. Cloning gives another handle.
pub struct Group<S: StateMachine> {
    pub(super) replica: Rc<Replica<S>>,
    arrival: Rc<Arrival>,
}

impl<S: StateMachine> Clone for Group<S> {
    fn clone(&self) -> Self {
        Group { replica: self.replica.clone(), arrival: self.arrival.clone() }
    }
}

/// The arrival of a snapshot from the leader.
#[derive(Default)]
struct Arrival {
    incoming: Mutex<Option<Incoming>>,
    /// How much of it has arrived, and when its last piece has.
    arriving: Cell<Arriving>,
    heard: Cell<Option<Instant>>,
}

/// The snapshot in flight to a replica, or before it its queue segments, if there is one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Arriving {
    /// Bytes that have arrived.
    pub received: u64,
    /// Its size; 0 if there is none.
    pub total: u64,
    /// Bytes of all snapshots that have ever arrived.
    pub ever: u64,
}

/// A snapshot that is arriving, and the part of it that is on disk.
struct Incoming {
    meta: SnapshotMeta,
    total: u64,
    written: SnapshotWriter,
    _room: Reservation,
}

impl<S: StateMachine> Group<S> {
    /// Starts this node's replica of `id` from `log`. An empty replica waits to be [initialised](Group::initialize), or
    /// to be added by a leader.
    ///
    /// # Errors
    /// If the log or the snapshot cannot be read, or `settings` contradict each other.
    pub async fn start(
        node: NodeId,
        id: GroupId,
        state: S,
        log: GroupLog,
        transport: Rc<dyn Transport>,
        settings: Settings,
        sink: EffectSink<S::Effect>,
    ) -> io::Result<Group<S>> {
        Stepping::new(node, None).start(id, state, log, transport, settings, sink).await
    }

    pub(super) async fn of(parts: Parts<S>) -> io::Result<Group<S>> {
        Ok(Group { replica: Replica::start(parts).await?, arrival: Rc::default() })
    }

    fn raft(&self) -> Running<S> {
        self.replica.raft()
    }

    pub(super) fn segments(&self) -> &Rc<QueueSegments> {
        &self.replica.parts.snapshots.segments
    }

    /// Whether both are handles of one replica, and not of two that ran one after the other.
    pub fn is_same(&self, other: &Group<S>) -> bool {
        Rc::ptr_eq(&self.replica, &other.replica)
    }

    /// Id of the group.
    pub fn id(&self) -> GroupId {
        self.replica.parts.id
    }

    /// Creates the group with these voters. Called on one node only, on an empty replica.
    pub async fn initialize(&self, voters: &BTreeSet<NodeId>) -> Result<(), ChangeError> {
        let voters: BTreeMap<u64, ()> = voters.iter().map(|node| (node.0, ())).collect();
        self.raft().initialize(voters).await.map_err(ChangeError::of)
    }

    /// Whether the replica has ever been part of a group.
    pub async fn is_initialized(&self) -> bool {
        self.raft().is_initialized().await.unwrap_or(false)
    }

    /// Proposes an entry; ready when the entry is committed and applied here. Several entries may be in progress: they
    /// are committed in the order in which these futures were first polled.
    pub async fn propose(&self, entry: Bytes) -> Result<(), ProposeError> {
        self.throttle(true).await;
        match self.replica.quorum.commit(entry.len(), self.raft().client_write(Command(entry))).await {
            Ok(_) => Ok(()),
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward))) => {
                Err(ProposeError::NotLeader { leader: forward.leader_id.map(NodeId) })
            }
            Err(RaftError::APIError(_)) => Err(ProposeError::Lost),
            Err(RaftError::Fatal(fatal)) => Err(ProposeError::Unavailable(fatal.to_string())),
        }
    }

    /// Has this replica, whenever it leads, send entries and the commit index to its followers after shorter delays.
    pub fn shorten_delays(&self) {
        self.replica.quorum.delays.set(Delays::SHORT);
    }

    /// Holds a request back while the node's log grows faster than it is compacted.
    async fn throttle(&self, has_entries: bool) {
        let Replica { compactor, parts, .. } = &*self.replica;
        if compactor.throttles(&parts.log) {
            Box::pin(compactor.throttle(&parts.log, has_entries)).await;
        }
    }

    /// The size of the state.
    pub fn state_size(&self) -> StateSize {
        self.replica.state_size()
    }

    /// The space that this replica could free; nothing while it compacts or has stopped.
    pub fn footprint(&self) -> Footprint {
        self.replica.footprint()
    }

    /// Begins to free space. Returns false if there is no room for the snapshot now; what the last one covers is purged all the same.
    pub fn compact(&self, compaction: Compaction) -> bool {
        self.replica.compact(compaction)
    }

    #[cfg(test)]
    pub(crate) fn queue_segments(&self) -> Rc<crate::queue_segments::QueueSegments> {
        self.replica.parts.snapshots.segments.clone()
    }

    /// Reads the state. `read` must not propose or wait.
    pub fn with<T>(&self, read: impl FnOnce(&S) -> T) -> T {
        read(&self.replica.parts.state.borrow())
    }

    /// The index of the first entry that is not applied to its end.
    pub fn next_to_apply(&self) -> u64 {
        self.replica.parts.applied.borrow().next_index()
    }

    /// Captures the newest snapshot, and the log from there on.
    pub fn capture(&self) -> Capture {
        Capture::of(&self.replica.parts)
    }

    /// The bytes of each range of a queue segment of the state: from memory, from its file, or after a repair.
    ///
    /// # Errors
    /// If the segment cannot be read, or the state has dropped it meanwhile. The replica goes on.
    pub async fn read_segment(&self, read: &SegmentRead) -> io::Result<Vec<Bytes>> {
        self.segments().read(read).await
    }

    /// Whether no proposal is pending: this replica is the only voter, and its state contains everything that its log
    /// has on disk. While the group [has stopped](Leadership::failed), a missing entry appears only if it is proposed
    /// again.
    pub fn is_settled(&self) -> bool {
        self.replica.is_settled()
    }

    /// The term of an entry that this replica knows to be committed; `None` if it does not, or if a snapshot covers the entry. The log
    /// may have another entry of that number, of a leader that was replaced before a majority had it.
    pub async fn committed_term(&self, index: u64) -> Option<u64> {
        if self.replication_status().applied_index? < index {
            return None;
        }
        term_of(&self.replica.parts.log, index).await
    }

    /// The entries of this replica that a leader has replaced since the last call.
    pub fn take_replaced(&self) -> Option<Replaced> {
        self.replica.witness.take_replaced()
    }

    /// Whether the group [has stopped](Leadership::failed) on this node.
    pub fn has_failed(&self) -> bool {
        self.replica.has_failed()
    }

    /// Watches who leads the group.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.replica.leadership()
    }

    /// Waits until this replica has applied everything that was committed at the time of the call, after a majority has
    /// confirmed that it still leads (ReadIndex, Raft dissertation, section 6.4; never a lease).
    pub async fn linearizable(&self) -> Result<(), ProposeError> {
        self.replica.campaign.members_asked();
        match self.raft().ensure_linearizable(ReadPolicy::ReadIndex).await {
            Ok(_) => Ok(()),
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
                Err(ProposeError::NotLeader { leader: forward.leader_id.map(NodeId) })
            }
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {
                Err(ProposeError::NotLeader { leader: None })
            }
            Err(RaftError::Fatal(fatal)) => Err(ProposeError::Unavailable(fatal.to_string())),
        }
    }

    /// Whether `node` has been removed from the group by a committed configuration that no other will follow; `None`:
    /// it is or may be a member. Only a leader can tell, and a majority first confirms its leadership, so that the
    /// answer is not older than the question. From then on only the voters of this configuration decide, and the node
    /// may [erase](super::erase) everything that it promised, except that it was removed.
    pub async fn has_removed(&self, node: NodeId) -> Result<Option<Removal>, ProposeError> {
        self.linearizable().await?;
        let raft = self.raft();
        let leader = self.replica.parts.node;
        let removed = raft.with_raft_state(move |state| {
            let (committed, effective) = (state.membership_state.committed(), state.membership_state.effective());
            let id = committed.log_id().filter(|_| committed.log_id() == effective.log_id())?;
            let vote = state.vote_ref();
            let leads = vote.committed && vote.leader_id.voted_for == leader.0;
            let configuration = Position { term: id.leader_id.term, index: id.index() };
            let removal = Removal { configuration, term: vote.leader_id.term, leader };
            (leads && committed.membership().get_node(&node.0).is_none()).then_some(removal)
        });
        removed.await.map_err(|fatal| ProposeError::Unavailable(fatal.to_string()))
    }

    /// The progress of each replica.
    pub fn replication_status(&self) -> ReplicationStatus {
        ReplicationStatus::read(&self.raft().metrics().borrow_watched())
    }

    /// Adds a learner. It is not in sync yet when this returns: see [`ReplicationStatus::in_sync`].
    pub async fn add_learner(&self, node: NodeId) -> Result<(), ChangeError> {
        self.raft().add_learner(node.0, (), false).await.map(drop).map_err(ChangeError::of)
    }

    /// Changes the voters to exactly these, by joint consensus; other voters leave the group. Does nothing unless the
    /// new voters have [caught up](ReplicationStatus::has_caught_up): `openraft` itself would accept even an unreachable
    /// node.
    pub async fn change_voters(&self, voters: &BTreeSet<NodeId>) -> Result<(), ChangeError> {
        let replication_status = self.replication_status();
        let late = |node: &&NodeId| {
            !replication_status.voters.contains(node)
                && !replication_status.has_caught_up(**node, &self.replica.parts.log)
        };
        if let Some(late) = voters.iter().find(late) {
            return Err(ChangeError(format!("node {late} is not in sync")));
        }
        let voters: BTreeSet<u64> = voters.iter().map(|node| node.0).collect();
        self.raft().change_membership(voters, false).await.map(drop).map_err(ChangeError::of)
    }

    /// Removes a learner.
    pub async fn remove_learner(&self, node: NodeId) -> Result<(), ChangeError> {
        let nodes = BTreeSet::from([node.0]);
        self.raft().change_membership(ChangeMembers::RemoveNodes(nodes), true).await.map(drop).map_err(ChangeError::of)
    }

    /// Transfers the leadership to `to`. Does nothing unless `to` is a voter that soon has all entries up to now: `openraft` itself
    /// would not check.
    pub async fn transfer_leader(&self, to: NodeId) -> Result<(), ChangeError> {
        self.replica.transfer_leader(to).await
    }

    /// Reports that the stream to a member has closed. If that member led the group, the other one with the latest log asks for
    /// pre-votes at once instead of after the election timeout. This is an ordinary election and therefore safe; leader leases would not be.
    pub async fn peer_closed(&self, node: NodeId) {
        self.replica.replace_leader(node).await;
    }

    /// Ends this replica's leadership if it reaches no majority. With [watched](super::Settings::watched) settings, also sends
    /// heartbeats as the leader, and otherwise campaigns if the group has no leader, or one that is silent or whose node is not
    /// `alive`. A member that still hears the leader refuses its vote (Raft dissertation, section 9.6), so a node that is merely
    /// cut off from the leader deposes nobody. A transfer to a node that is not `alive` goes to another voter.
    ///
    /// Called at intervals of [`LOOK`](super::LOOK); `round` counts them, and is the same for all groups of a node, so that their
    /// heartbeats leave together.
    pub fn watch_leader(&self, round: u64, alive: &dyn Fn(NodeId) -> bool) {
        self.replica.watch_leader(round, alive);
        self.replica.replace_lost_successor(alive);
        self.drop_abandoned_snapshot(alive);
    }

    /// A snapshot whose sender has gone must not keep its room.
    fn drop_abandoned_snapshot(&self, alive: &dyn Fn(NodeId) -> bool) {
        let Some(silence) = self.arrival.heard.get().map(|heard| heard.elapsed()) else { return };
        let Ok(mut incoming) = self.arrival.incoming.try_lock() else { return };
        let is_awaited = |incoming: &Incoming| {
            self.leadership().borrow().leader.is_some_and(alive)
                && incoming.meta.last_log_id.is_some_and(|last| last.index() >= self.next_to_apply())
        };
        incoming
            .take_if(|incoming| silence >= ARRIVING_SLOWLY_FOR || (silence >= ARRIVING_FOR && !is_awaited(incoming)));
    }

    /// Answers a call from [`Transport::call`] of another node. Calls of one node must be started in the order in which
    /// they arrived.
    pub async fn receive(&self, request: Bytes) -> Bytes {
        let answer = match decode_shared::<Request>("request", &request) {
            Ok(request) => self.answer(request).await,
            Err(error) => Answer::Failed(error.to_string()),
        };
        encode(&answer)
    }

    async fn answer(&self, request: Request) -> Answer {
        let raft = self.raft();
        let failed = |error: &dyn std::fmt::Display| Answer::Failed(error.to_string());
        let vouches = match &request {
            Request::Vote(rpc) | Request::PreVote(rpc) => {
                // In a new group, only one log has the first entry, which is the configuration.
                let begins = rpc.last.is_some_and(|last| last.index == 0);
                self.replica.may_vouch().await || (begins && !was_erased(&self.replica.parts.log))
            }
            Request::TransferLeader(_) => self.replica.may_vouch().await,
            Request::Append(_) | Request::Snapshot { .. } => true,
            Request::OfferSegments { .. } | Request::AwaitSegments(_) | Request::SegmentPiece(_) => true,
        };
        if !vouches {
            return Answer::Failed(
                "this replica does not vote: it does not have the entries that it may have had".into(),
            );
        }
        let own_vote = || raft.metrics().borrow_watched().vote;
        match request {
            Request::Append(rpc) => {
                let Replica { parts, witness, .. } = &*self.replica;
                if witness.check(&rpc, parts.applied.borrow().last, &parts.log) {
                    if raft.metrics().borrow_watched().snapshot.is_some_and(|last| replaces(&rpc, last)) {
                        parts.log.condemn("its snapshot has entries that the others have lost".to_owned());
                    } else {
                        // The task that watches the replica opens it again, with the state of its snapshot.
                        tokio::task::spawn_local(async move { raft.shutdown().await });
                    }
                    return failed(&"this replica has applied entries that the leader lacks");
                }
                self.replica.campaign.leader_heard(&rpc.vote);
                self.throttle(!rpc.entries.is_empty()).await;
                let last = last_of(&rpc);
                raft.append_entries(rpc)
                    .await
                    .map_or_else(|e| failed(&e), |result| Answer::Append(Appended::of(result, last)))
            }
            Request::Vote(rpc) => {
                raft.vote(rpc.into_request(own_vote())).await.map_or_else(|e| failed(&e), Answer::Vote)
            }
            Request::PreVote(rpc) => {
                raft.pre_vote(rpc.into_request(own_vote())).await.map_or_else(|e| failed(&e), Answer::Vote)
            }
            Request::TransferLeader(rpc) => {
                self.replica.campaign.leader_ended(*rpc.from_leader());
                raft.handle_transfer_leader(rpc).await.map_or_else(|e| failed(&e), Answer::TransferLeader)
            }
            Request::OfferSegments { vote, meta, segments } => {
                let known = own_vote();
                if known.leader_id.term > vote.leader_id.term {
                    return Answer::Snapshot(SnapshotResponse { vote: known });
                }
                self.segments().stage(NodeId(vote.leader_id.voted_for), &meta, segments);
                self.segments().staging_progress(&meta).await
            }
            Request::AwaitSegments(meta) => self.segments().staging_progress(&meta).await,
            Request::SegmentPiece(piece) => Box::pin(self.segments().serve(piece)).await,
            Request::Snapshot { vote, meta, offset, total, chunk, has_segments } => {
                // This replica may have restarted since the offer.
                let Some(segments) = (if has_segments { self.segments().staged(&meta) } else { Some(Rc::default()) })
                else {
                    return failed(&"the queue segments of this snapshot are not staged");
                };
                match self.take_chunk(meta, offset, total, chunk, segments).await {
                    Err(answer) => answer,
                    Ok(snapshot) => {
                        raft.install_full_snapshot(vote, snapshot).await.map_or_else(|e| failed(&e), Answer::Snapshot)
                    }
                }
            }
        }
    }

    /// Writes a chunk of a snapshot to disk. Returns the snapshot with the last chunk, before that the answer that asks
    /// for the next one.
    async fn take_chunk(
        &self,
        meta: SnapshotMeta,
        offset: u64,
        total: u64,
        chunk: Bytes,
        segments: Rc<Pinned>,
    ) -> Result<Snapshot, Answer> {
        let failed = |error: io::Error| Answer::Failed(format!("a snapshot cannot be written: {error}"));
        let mut incoming = self.arrival.incoming.lock().await;
        if total > SNAPSHOT_BYTES_MAX {
            return Err(Answer::Failed(format!(
                "a snapshot of {total} bytes is over the limit of {SNAPSHOT_BYTES_MAX}"
            )));
        }
        let known = incoming.take().filter(|known| offset > 0 && known.meta == meta && known.total == total);
        let mut known = match known {
            Some(known) => known,
            None => {
                let parts = &self.replica.parts;
                let room =
                    parts.log.reserve_snapshot(total).ok_or_else(|| failed(io::ErrorKind::StorageFull.into()))?;
                let written = parts.snapshots.begin(&meta).map_err(failed)?;
                written.reserve(total);
                self.arrival.heard.set(Some(Instant::now()));
                Incoming { meta, total, written, _room: room }
            }
        };
        if known.written.length() == offset && offset + chunk.len() as u64 <= total {
            let ever = self.arrival.arriving.get().ever + chunk.len() as u64;
            known.written.write(vec![chunk]).await.map_err(failed)?;
            let received = known.written.length();
            let (received, total) = if received < total { (received, total) } else { (0, 0) };
            self.arrival.arriving.set(Arriving { received, total, ever });
            self.arrival.heard.set(Some(Instant::now()));
        }
        let received = known.written.length();
        if received < total {
            *incoming = Some(known);
            return Err(Answer::SnapshotChunk { received });
        }
        Ok(Snapshot { meta: known.meta, snapshot: Data::Arrived(Box::new((known.written, segments))) })
    }

    /// The snapshot that this replica is getting.
    pub fn arriving(&self) -> Arriving {
        let arriving = self.arrival.arriving.get();
        // Its sender may have gone, or found that the log is enough.
        let arrives = self.arrival.heard.get().is_some_and(|heard| heard.elapsed() < ARRIVING_FOR);
        let (received, total) = if arrives { (arriving.received, arriving.total) } else { (0, 0) };
        let segments = self.segments().arriving();
        Arriving {
            received: received + segments.received,
            total: total + segments.total,
            ever: arriving.ever + segments.ever,
        }
    }

    /// Stops this replica. Its data stays on disk.
    pub async fn shutdown(&self) {
        self.replica.stop().await;
    }
}
