//! Reads segments, and fetches them from other members: to repair a file, and to catch up.
//!
//! The replica that needs a segment asks for it piece by piece. Each piece may come from another member, so copies that are damaged in
//! different places still give a whole one.

use std::cell::Cell;
use std::io;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use mqtt_model::identity::NodeId;
use mqtt_model::queue_segment::{Segment, SegmentId, SegmentRead};
use openraft::RaftMetrics;
use openraft::async_runtime::WatchReceiver as _;
use openraft::type_config::alias::WatchReceiverOf;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use super::{QueueSegments, is_damage};
use crate::limits::{SEGMENT_PIECE_BYTES, SEGMENT_PIECES_IN_FLIGHT_MAX, SEGMENT_REPAIR_TIMEOUT};
use crate::network::{Answer, Request, Transport, Urgency};
use crate::raft::Types;
use crate::wire::{decode, encode};

/// How long a member may take for a piece that somebody waits for.
const PIECE_DEADLINE: Duration = Duration::from_secs(5);
/// The same for a piece that waits for its [turn](Transport::pace).
const PACED_PIECE_DEADLINE: Duration = Duration::from_secs(120);
/// The pause before the members are asked again.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// So often in a row all members must lack a segment before it counts as lost: one may be about to seal it.
const ABSENCES_MIN: u32 = 4;

/// The way to the other members.
#[derive(Clone)]
pub(crate) struct Peers {
    pub node: NodeId,
    pub transport: Rc<dyn Transport>,
    pub metrics: WatchReceiverOf<Types, RaftMetrics<Types>>,
}

/// A request for [`SEGMENT_PIECE_BYTES`] of a segment, or its rest. It is sent as it is, and must not change.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct SegmentPiece {
    id: SegmentId,
    offset: u32,
    /// The node that asks, unless it cannot wait for its turn.
    paced_for: Option<u64>,
}

/// Why a segment was not fetched.
#[derive(Debug, thiserror::Error)]
pub(super) enum FetchError {
    #[error("no other member has a copy")]
    Absent,
    /// Somebody may have it.
    #[error("{0}")]
    Unavailable(String),
}

/// The members that are asked.
pub(super) struct Sources {
    nodes: Vec<NodeId>,
    /// The place of the one that had the last piece.
    first: Cell<usize>,
    is_paced: bool,
}

impl Sources {
    pub(super) fn new(nodes: Vec<NodeId>, is_paced: bool) -> Sources {
        Sources { nodes, first: Cell::new(0), is_paced }
    }
}

/// The pieces of a segment.
fn pieces(id: SegmentId) -> impl Iterator<Item = Range<u32>> {
    (0..id.bytes).step_by(SEGMENT_PIECE_BYTES as usize).map(move |offset| piece_at(id, offset))
}

fn piece_at(id: SegmentId, offset: u32) -> Range<u32> {
    offset..id.bytes.min(offset.saturating_add(SEGMENT_PIECE_BYTES))
}

impl QueueSegments {
    /// The replica was opened.
    pub(crate) fn connect(&self, peers: Peers) {
        self.peers.replace(Some(peers));
    }

    /// Reads for somebody who can do without: asks the other members once if the file fails.
    pub(crate) async fn read(&self, read: &SegmentRead) -> io::Result<Vec<Bytes>> {
        let error = match self.read_here(read).await {
            Err(error) if is_damage(&error) => error,
            read => return read,
        };
        let repaired = self.while_open(async { Ok(self.read_elsewhere(read).await) }).await?;
        repaired.map_err(|fetch_error| io::Error::new(error.kind(), format!("{error}, and {fetch_error}")))
    }

    /// Reads for the state, which stands still meanwhile. Condemns the log if the segment is lost for good.
    pub(crate) async fn read_for_state(&self, read: &SegmentRead) -> io::Result<Vec<Bytes>> {
        let error = match self.while_open(self.read_here(read)).await {
            Err(error) if is_damage(&error) => error,
            read => return read,
        };
        tracing::warn!(group = %self.log.id(), %error, "a queue segment is unreadable; asking the other members for it");
        let repaired = self.while_open(async { Ok(timeout(SEGMENT_REPAIR_TIMEOUT, self.insist(read)).await) });
        match repaired.await? {
            Ok(Some(parts)) => Ok(parts),
            Ok(None) => {
                let reason = format!("{error}, and {}", FetchError::Absent);
                self.log.condemn(reason.clone());
                Err(io::Error::new(io::ErrorKind::InvalidData, reason))
            }
            Err(_) => {
                let reason = format!("{error}, and the members that may have a copy do not answer");
                Err(io::Error::new(io::ErrorKind::TimedOut, reason))
            }
        }
    }

    /// Asks until a member has the segment; `None` if none has.
    async fn insist(&self, read: &SegmentRead) -> Option<Vec<Bytes>> {
        let mut absences = 0;
        loop {
            match self.read_elsewhere(read).await {
                Ok(parts) => return Some(parts),
                Err(FetchError::Absent) => absences += 1,
                Err(FetchError::Unavailable(_)) => absences = 0,
            }
            if absences >= ABSENCES_MIN || self.members(false).is_ok_and(|members| members.nodes.is_empty()) {
                return None;
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn read_here(&self, read: &SegmentRead) -> io::Result<Vec<Bytes>> {
        match read.in_memory() {
            Some(parts) => Ok(parts),
            None => self.files.read(read.segment.id(), &read.ranges).await,
        }
    }

    async fn read_elsewhere(&self, read: &SegmentRead) -> Result<Vec<Bytes>, FetchError> {
        let id = read.segment.id();
        let content = self.fetch(id, &self.members(false)?).await?;
        if self.replace_file(id, &content).await.is_err() {
            self.suspect(id);
        }
        let read = SegmentRead { segment: Segment::sealed(id.number, content), ranges: read.ranges.clone() };
        read.in_memory().ok_or_else(|| FetchError::Unavailable(format!("it has no bytes {:?}", read.ranges)))
    }

    /// Stores the content of a segment whose file was missing or damaged.
    pub(super) async fn replace_file(&self, id: SegmentId, content: &[u8]) -> io::Result<()> {
        self.files.write(id, content).await?;
        self.suspects.borrow_mut().remove(&id);
        self.changed.notify_one();
        tracing::info!(group = %self.log.id(), segment = id.number, "repaired a queue segment from another member");
        Ok(())
    }

    /// Reads a whole file, in pieces so that other reads do not wait long.
    pub(super) async fn verify(&self, id: SegmentId) -> io::Result<()> {
        for piece in pieces(id) {
            self.files.read(id, &[piece]).await?;
        }
        Ok(())
    }

    pub(super) fn peers(&self) -> Result<Peers, FetchError> {
        self.peers.borrow().clone().ok_or_else(|| FetchError::Unavailable("the replica does not run".to_owned()))
    }

    /// The other members of the group.
    pub(super) fn members(&self, is_paced: bool) -> Result<Sources, FetchError> {
        let Peers { node, metrics, .. } = self.peers()?;
        let membership = metrics.borrow_watched().membership_config.clone();
        let members: Vec<NodeId> = membership.nodes().map(|(member, ())| NodeId(*member)).collect();
        if members.is_empty() {
            return Err(FetchError::Unavailable("the members are not known yet".to_owned()));
        }
        Ok(Sources::new(members.into_iter().filter(|member| *member != node).collect(), is_paced))
    }

    /// The whole content of a segment, verified against its id.
    pub(super) async fn fetch(&self, id: SegmentId, sources: &Sources) -> Result<Bytes, FetchError> {
        let fetched = stream::iter(pieces(id)).map(|piece| self.fetch_piece(id, piece, sources));
        let fetched: Vec<Bytes> = fetched.buffered(SEGMENT_PIECES_IN_FLIGHT_MAX).try_collect().await?;
        let content = Bytes::from(fetched.concat());
        if SegmentId::of(id.number, &content) != id {
            // Another member is asked first the next time.
            sources.first.set(sources.first.get() + 1);
            return Err(FetchError::Unavailable("the copy has a wrong checksum".to_owned()));
        }
        Ok(content)
    }

    async fn fetch_piece(&self, id: SegmentId, piece: Range<u32>, sources: &Sources) -> Result<Bytes, FetchError> {
        if let Ok(Some(intact)) = self.files.read(id, std::slice::from_ref(&piece)).await.map(|mut read| read.pop()) {
            return Ok(intact);
        }
        let Peers { node, transport, .. } = self.peers()?;
        let request = SegmentPiece { id, offset: piece.start, paced_for: sources.is_paced.then_some(node.0) };
        let request = encode(&Request::SegmentPiece(request));
        let deadline = if sources.is_paced { PACED_PIECE_DEADLINE } else { PIECE_DEADLINE };
        let (first, count) = (sources.first.get(), sources.nodes.len());
        let mut error = FetchError::Absent;
        for place in (first..first + count).map(|place| place % count) {
            let member = sources.nodes[place];
            let answer = transport.call(member, self.log.id(), Urgency::Entries, request.clone(), deadline).await;
            let why = match answer.map_err(io::Error::other).and_then(|answer| decode("answer", &answer)) {
                Ok(Answer::SegmentPiece(Some(bytes))) if bytes.len() == piece.len() => {
                    sources.first.set(place);
                    return Ok(bytes);
                }
                Ok(Answer::SegmentPiece(None)) => continue,
                Ok(Answer::Failed(why)) => format!("node {member} says: {why}"),
                Ok(_) => format!("node {member} has answered another question"),
                Err(error) => error.to_string(),
            };
            error = FetchError::Unavailable(why);
        }
        Err(error)
    }

    /// Answers another member.
    pub(crate) async fn serve(&self, SegmentPiece { id, offset, paced_for }: SegmentPiece) -> Answer {
        let piece = piece_at(id, offset);
        if piece.is_empty() || !(self.files.has(id) || self.unwritten.content(id).is_some()) {
            return Answer::SegmentPiece(None);
        }
        if let (Some(member), Ok(peers)) = (paced_for, self.peers()) {
            peers.transport.pace(NodeId(member), self.log.id(), piece.len()).await;
        }
        if let Some(content) = self.unwritten.content(id) {
            return Answer::SegmentPiece(Some(content.slice(piece.start as usize..piece.end as usize)));
        }
        match self.files.read(id, &[piece]).await {
            Ok(mut read) => Answer::SegmentPiece(read.pop()),
            Err(error) if is_damage(&error) => {
                self.suspect(id);
                Answer::SegmentPiece(None)
            }
            Err(error) => Answer::Failed(format!("a queue segment cannot be read: {error}")),
        }
    }
}
