//! The bytes of Raft in the log and between nodes: a format number, then one of the types below in postcard.
//!
//! No type of `openraft` is encoded as it is, so that its releases change no byte. The types here are released: enums may get variants
//! at their end, and nothing else may change. They borrow what is large.

use std::collections::BTreeSet;
use std::{fmt, io};

use bytes::Bytes;
use mqtt_model::encoding::{encoded, encoded_bytes};
use mqtt_model::queue_segment::SegmentId;
use mqtt_storage::newer_format;
use openraft::EntryPayload;
use openraft::entry::RaftEntry as _;
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderError, TransferLeaderRequest, VoteResponse,
};
use serde::{Deserialize, Serialize, Serializer};

use super::queue_segments::SegmentPiece;
use super::raft::{self, Types};
use super::state_machine::Position;
use super::{handover, network, tombstone};

/// The first byte of everything that this module writes to a log or sends to a node.
const FORMAT: u8 = 2;
/// The same in release 0.1.
const FORMAT_OF_FIRST_RELEASE: u8 = 1;

/// A value that is stored or sent.
pub(super) trait Encodable: Sized + 'static {
    /// Its layout, which must contain no type of `openraft`.
    type Wire<'a>: Serialize + Deserialize<'a>;

    fn to_wire(&self) -> Self::Wire<'_>;

    fn from_wire(wire: Self::Wire<'_>) -> Self;

    /// The same for a layout that was read from `buffer`, whose commands the value then shares.
    fn from_wire_in(wire: Self::Wire<'_>, _buffer: &Bytes) -> Self {
        Self::from_wire(wire)
    }
}

/// Encodes for the log and for other nodes.
pub(super) fn encode(value: &impl Encodable) -> Bytes {
    // Many of these stay in memory, so the buffer has exactly their size.
    encoded(&(FORMAT, value.to_wire()))
}

/// Decodes what [`encode`] has encoded. An error names `what`.
pub(super) fn decode<T: Encodable>(what: impl fmt::Display, bytes: &[u8]) -> io::Result<T> {
    decode_wire::<T>(what, bytes).map(T::from_wire)
}

/// The same without copies of commands, which keep `bytes` in memory.
pub(super) fn decode_shared<T: Encodable>(what: impl fmt::Display, bytes: &Bytes) -> io::Result<T> {
    decode_wire::<T>(what, bytes).map(|wire| T::from_wire_in(wire, bytes))
}

fn decode_wire<T: Encodable>(what: impl fmt::Display, bytes: &[u8]) -> io::Result<T::Wire<'_>> {
    let invalid = |why: String| io::Error::new(io::ErrorKind::InvalidData, format!("{what}: {why}"));
    match bytes.split_first() {
        Some((&FORMAT, rest)) => postcard::from_bytes(rest).map_err(|error| invalid(error.to_string())),
        Some((format, _)) => Err(invalid(format!("format {format} is unknown to this version"))),
        None => Err(invalid("there is nothing".to_string())),
    }
}

/// Checks that this release reads the format of an entry or a value in a group's log.
///
/// # Errors
/// One sentence that says which release does.
pub fn check_format(stored: &[u8]) -> io::Result<()> {
    match stored.first() {
        Some(&FORMAT_OF_FIRST_RELEASE) => Err(io::Error::new(
            io::ErrorKind::Unsupported,
            "the log was written by release 0.1, whose format this release does not read: start 0.1 on it again, or stop \
             all nodes, make a backup with `e2e/releases/export-0.1 BACKUP_FILE DATA_DIR...` of the broker's repository, and start \
             with `restore_from` and empty data directories",
        )),
        Some(&format) if format > FORMAT => Err(newer_format("the log", format.into(), FORMAT.into())),
        _ => Ok(()),
    }
}

/// Bytes that these entries take in a request.
pub(super) fn entries_bytes(entries: &[raft::Entry]) -> usize {
    encoded_bytes(&entries.len()) + entries.iter().map(|entry| encoded_bytes(&entry.to_wire())).sum::<usize>()
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request<'a> {
    Append {
        vote: Vote,
        previous: Option<LogId>,
        #[serde(borrow)]
        entries: Vec<Entry<'a>>,
        committed: Option<LogId>,
    },
    Vote(Candidacy),
    PreVote(Candidacy),
    TransferLeader {
        from: Vote,
        to: u64,
        last: Option<LogId>,
    },
    Snapshot {
        vote: Vote,
        header: SnapshotHeader,
        offset: u64,
        total: u64,
        #[serde(borrow)]
        chunk: Opaque<'a>,
    },
    // These are sent only about queue segments, which exist from cluster version 4 on.
    SnapshotWithSegments {
        vote: Vote,
        header: SnapshotHeader,
        offset: u64,
        total: u64,
        #[serde(borrow)]
        chunk: Opaque<'a>,
    },
    OfferSegments {
        vote: Vote,
        header: SnapshotHeader,
        segments: Vec<SegmentId>,
    },
    AwaitSegments(SnapshotHeader),
    SegmentPiece(SegmentPiece),
}

/// A request for a vote or a pre-vote.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Candidacy {
    pub(super) vote: Vote,
    pub(super) last: Option<LogId>,
    /// The leader of the previous term has asked for this election (Raft dissertation, section 4.2.3).
    pub(super) is_transfer: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Answer<'a> {
    Append(Appended),
    Vote { vote: Vote, granted: bool, last: Option<LogId> },
    TransferLeader(Result<(), TransferRefusal>),
    Snapshot { vote: Vote },
    SnapshotChunk { received: u64 },
    Failed(&'a str),
    SegmentsLacking { bytes: u64 },
    SegmentPiece(#[serde(borrow)] Option<Opaque<'a>>),
}

/// A follower's answer to an append request.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Appended {
    Success,
    PartialSuccess(Option<LogId>),
    Conflict,
    HigherVote(Vote),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum TransferRefusal {
    VoteChanged { expected: Vote, actual: Vote },
    LogNotFlushed { expected: Option<LogId>, actual: Option<LogId> },
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Entry<'a> {
    id: LogId,
    #[serde(borrow)]
    payload: Payload<'a>,
}

#[derive(Debug, Serialize, Deserialize)]
enum Payload<'a> {
    Blank,
    Command(#[serde(borrow)] Opaque<'a>),
    Membership(Membership),
}

#[derive(Debug, Serialize, Deserialize)]
struct Membership {
    /// Two sets during a change.
    voters: Vec<BTreeSet<u64>>,
    /// Voters and learners.
    nodes: BTreeSet<u64>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct SnapshotHeader {
    last: Option<LogId>,
    membership_at: Option<LogId>,
    membership: Membership,
    /// Always empty.
    name: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Tombstone {
    removed_at: Position,
    vote: Vote,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Vote {
    term: u64,
    candidate: Candidate,
    committed: bool,
}

/// A node id after the byte 1.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Candidate(bool, u64);

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct LogId {
    term: u64,
    pub(super) index: u64,
}

/// Bytes that are written in one piece; serde writes a plain slice byte by byte.
#[derive(Debug, Deserialize)]
pub(super) struct Opaque<'a>(&'a [u8]);

impl Serialize for Opaque<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

impl Encodable for network::Request {
    type Wire<'a> = Request<'a>;

    fn to_wire(&self) -> Request<'_> {
        match self {
            Self::Append(AppendEntriesRequest { vote, prev_log_id, entries, leader_commit }) => Request::Append {
                vote: vote.to_wire(),
                previous: prev_log_id.to_wire(),
                entries: entries.iter().map(Encodable::to_wire).collect(),
                committed: leader_commit.to_wire(),
            },
            Self::Vote(candidacy) => Request::Vote(*candidacy),
            Self::PreVote(candidacy) => Request::PreVote(*candidacy),
            Self::TransferLeader(request) => Request::TransferLeader {
                from: request.from_leader().to_wire(),
                to: *request.to_node_id(),
                last: request.last_log_id().map(Encodable::to_wire),
            },
            &Self::Snapshot { vote, ref meta, offset, total, ref chunk, has_segments } => {
                let (vote, header, chunk) = (vote.to_wire(), meta.to_wire(), Opaque(chunk));
                match has_segments {
                    false => Request::Snapshot { vote, header, offset, total, chunk },
                    true => Request::SnapshotWithSegments { vote, header, offset, total, chunk },
                }
            }
            Self::OfferSegments { vote, meta, segments } => {
                Request::OfferSegments { vote: vote.to_wire(), header: meta.to_wire(), segments: segments.clone() }
            }
            Self::AwaitSegments(meta) => Request::AwaitSegments(meta.to_wire()),
            Self::SegmentPiece(piece) => Request::SegmentPiece(*piece),
        }
    }

    fn from_wire_in(mut wire: Request<'_>, buffer: &Bytes) -> Self {
        let Request::Append { entries, .. } = &mut wire else { return Self::from_wire(wire) };
        let entries = std::mem::take(entries).into_iter().map(|entry| raft::Entry::from_wire_in(entry, buffer));
        match Self::from_wire(wire) {
            Self::Append(request) => Self::Append(AppendEntriesRequest { entries: entries.collect(), ..request }),
            other => other,
        }
    }

    fn from_wire(wire: Request<'_>) -> Self {
        let has_segments = matches!(wire, Request::SnapshotWithSegments { .. });
        match wire {
            Request::Append { vote, previous, entries, committed } => Self::Append(AppendEntriesRequest {
                vote: from_wire(vote),
                prev_log_id: from_wire(previous),
                entries: entries.into_iter().map(raft::Entry::from_wire).collect(),
                leader_commit: from_wire(committed),
            }),
            Request::Vote(candidacy) => Self::Vote(candidacy),
            Request::PreVote(candidacy) => Self::PreVote(candidacy),
            Request::TransferLeader { from, to, last } => {
                Self::TransferLeader(TransferLeaderRequest::new(from_wire(from), to, from_wire(last)))
            }
            Request::Snapshot { vote, header, offset, total, chunk }
            | Request::SnapshotWithSegments { vote, header, offset, total, chunk } => {
                let chunk = Bytes::copy_from_slice(chunk.0);
                Self::Snapshot { vote: from_wire(vote), meta: from_wire(header), offset, total, chunk, has_segments }
            }
            Request::OfferSegments { vote, header, segments } => {
                Self::OfferSegments { vote: from_wire(vote), meta: from_wire(header), segments }
            }
            Request::AwaitSegments(header) => Self::AwaitSegments(from_wire(header)),
            Request::SegmentPiece(piece) => Self::SegmentPiece(piece),
        }
    }
}

impl Encodable for network::Answer {
    type Wire<'a> = Answer<'a>;

    fn to_wire(&self) -> Answer<'_> {
        match self {
            Self::Append(appended) => Answer::Append(*appended),
            Self::Vote(VoteResponse { vote, vote_granted, last_log_id }) => {
                Answer::Vote { vote: vote.to_wire(), granted: *vote_granted, last: last_log_id.to_wire() }
            }
            Self::TransferLeader(answer) => {
                Answer::TransferLeader(answer.as_ref().copied().map_err(Encodable::to_wire))
            }
            Self::Snapshot(SnapshotResponse { vote }) => Answer::Snapshot { vote: vote.to_wire() },
            Self::SnapshotChunk { received } => Answer::SnapshotChunk { received: *received },
            Self::Failed(why) => Answer::Failed(why),
            Self::SegmentsLacking { bytes } => Answer::SegmentsLacking { bytes: *bytes },
            Self::SegmentPiece(piece) => Answer::SegmentPiece(piece.as_deref().map(Opaque)),
        }
    }

    fn from_wire(wire: Answer<'_>) -> Self {
        match wire {
            Answer::Append(appended) => Self::Append(appended),
            Answer::Vote { vote, granted, last } => {
                Self::Vote(VoteResponse { vote: from_wire(vote), vote_granted: granted, last_log_id: from_wire(last) })
            }
            Answer::TransferLeader(answer) => Self::TransferLeader(answer.map_err(TransferLeaderError::from_wire)),
            Answer::Snapshot { vote } => Self::Snapshot(SnapshotResponse { vote: from_wire(vote) }),
            Answer::SnapshotChunk { received } => Self::SnapshotChunk { received },
            Answer::Failed(why) => Self::Failed(why.to_owned()),
            Answer::SegmentsLacking { bytes } => Self::SegmentsLacking { bytes },
            Answer::SegmentPiece(piece) => Self::SegmentPiece(piece.map(|piece| Bytes::copy_from_slice(piece.0))),
        }
    }
}

impl Encodable for TransferLeaderError<Types> {
    type Wire<'a> = TransferRefusal;

    fn to_wire(&self) -> TransferRefusal {
        match self {
            Self::VoteChanged { expected, actual } => {
                TransferRefusal::VoteChanged { expected: expected.to_wire(), actual: actual.to_wire() }
            }
            Self::LogNotFlushed { expected, actual } => {
                TransferRefusal::LogNotFlushed { expected: expected.to_wire(), actual: actual.to_wire() }
            }
        }
    }

    fn from_wire(wire: TransferRefusal) -> Self {
        match wire {
            TransferRefusal::VoteChanged { expected, actual } => {
                Self::VoteChanged { expected: from_wire(expected), actual: from_wire(actual) }
            }
            TransferRefusal::LogNotFlushed { expected, actual } => {
                Self::LogNotFlushed { expected: from_wire(expected), actual: from_wire(actual) }
            }
        }
    }
}

impl Encodable for raft::Entry {
    type Wire<'a> = Entry<'a>;

    fn to_wire(&self) -> Entry<'_> {
        let payload = match &self.payload {
            EntryPayload::Blank => Payload::Blank,
            EntryPayload::Normal(command) => Payload::Command(Opaque(&command.0)),
            EntryPayload::Membership(membership) => Payload::Membership(Membership::of(membership)),
        };
        Entry { id: self.log_id.to_wire(), payload }
    }

    fn from_wire_in(wire: Entry<'_>, buffer: &Bytes) -> Self {
        match wire.payload {
            Payload::Command(command) => {
                Self::new(from_wire(wire.id), EntryPayload::Normal(raft::Command(buffer.slice_ref(command.0))))
            }
            _ => Self::from_wire(wire),
        }
    }

    fn from_wire(Entry { id, payload }: Entry<'_>) -> Self {
        let payload = match payload {
            Payload::Blank => EntryPayload::Blank,
            Payload::Command(command) => EntryPayload::Normal(raft::Command(Bytes::copy_from_slice(command.0))),
            Payload::Membership(membership) => EntryPayload::Membership(membership.into_raft()),
        };
        Self::new(from_wire(id), payload)
    }
}

impl Membership {
    fn of(membership: &openraft::Membership<u64, ()>) -> Membership {
        let nodes = membership.nodes().map(|(node, ())| *node).collect();
        Membership { voters: membership.get_joint_config().clone(), nodes }
    }

    fn into_raft(self) -> openraft::Membership<u64, ()> {
        openraft::Membership::new_with_defaults(self.voters, self.nodes)
    }
}

impl Encodable for raft::SnapshotMeta {
    type Wire<'a> = SnapshotHeader;

    fn to_wire(&self) -> SnapshotHeader {
        SnapshotHeader {
            last: self.last_log_id.to_wire(),
            membership_at: self.last_membership.log_id().to_wire(),
            membership: Membership::of(self.last_membership.membership()),
            name: String::new(),
        }
    }

    fn from_wire(header: SnapshotHeader) -> Self {
        let last_membership = raft::Membership::new(from_wire(header.membership_at), header.membership.into_raft());
        raft::SnapshotMeta { last_log_id: from_wire(header.last), last_membership }
    }
}

impl Encodable for tombstone::Tombstone {
    type Wire<'a> = Tombstone;

    fn to_wire(&self) -> Tombstone {
        Tombstone { removed_at: self.removed_at, vote: self.vote.to_wire() }
    }

    fn from_wire(Tombstone { removed_at, vote }: Tombstone) -> Self {
        Self { removed_at, vote: from_wire(vote) }
    }
}

impl Encodable for raft::Vote {
    type Wire<'a> = Vote;

    fn to_wire(&self) -> Vote {
        let leader = &self.leader_id;
        Vote { term: leader.term, candidate: Candidate(true, leader.voted_for), committed: self.committed }
    }

    fn from_wire(Vote { term, candidate: Candidate(_, node), committed }: Vote) -> Self {
        if committed { Self::new_committed(term, node) } else { Self::new(term, node) }
    }
}

impl Encodable for raft::LogId {
    type Wire<'a> = LogId;

    fn to_wire(&self) -> LogId {
        LogId { term: self.leader_id.term, index: self.index }
    }

    fn from_wire(LogId { term, index }: LogId) -> Self {
        Self::new_term_index(term, index)
    }
}

impl<T: Encodable> Encodable for Option<T> {
    type Wire<'a> = Option<T::Wire<'a>>;

    fn to_wire(&self) -> Self::Wire<'_> {
        self.as_ref().map(T::to_wire)
    }

    fn from_wire(wire: Self::Wire<'_>) -> Self {
        wire.map(T::from_wire)
    }
}

impl Encodable for handover::Copy {
    type Wire<'a> = Self;

    fn to_wire(&self) -> Self {
        self.clone()
    }

    fn from_wire(wire: Self) -> Self {
        wire
    }
}

impl Encodable for u32 {
    type Wire<'a> = u32;

    fn to_wire(&self) -> u32 {
        *self
    }

    fn from_wire(wire: u32) -> u32 {
        wire
    }
}

pub(super) fn from_wire<T: Encodable>(wire: T::Wire<'_>) -> T {
    T::from_wire(wire)
}

#[cfg(test)]
mod tests;
