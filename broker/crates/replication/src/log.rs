//! Adapts the log of `storage` to `openraft`.
//!
//! Appends return at once and are reported durable in order; a vote is durable before it is given. `committed` is not
//! stored: after a restart, a group applies entries from its snapshot on when a leader tells it what is committed.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};

use bytes::Bytes;
use futures_util::stream::{self, Stream, TryStreamExt as _};
use mqtt_model::faults::{self, Bug};
use mqtt_storage::GroupLog;
use openraft::OptionalSend;
use openraft::entry::RaftEntry;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use tokio::sync::oneshot;

use super::raft::{Entry, LogId, Types, Vote};
use super::tombstone::Tombstone;
use super::wire::{decode, decode_shared, encode};

pub(super) const VOTE: u8 = 1;
pub(super) const PURGED: u8 = 2;

/// Most bytes read from the log at once, to send to a follower or to apply. All groups of a node may do that one after the other, and
/// the acknowledgements of clients wait meanwhile.
const READ_BYTES_MAX: usize = 128 << 10;

#[derive(Clone)]
pub(super) struct RaftLog(pub GroupLog);

impl RaftLog {
    async fn read(&self, from: u64, to: u64, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let raw = self.0.read(from..to, bytes_max).await?;
        raw.iter().map(|(index, bytes)| decode_entry(*index, bytes)).collect()
    }
}

/// Decodes an entry; an error names its index.
pub(super) fn decode_entry(index: u64, bytes: &Bytes) -> io::Result<Entry> {
    decode_shared(format_args!("log entry {index}"), bytes)
}

/// Starts a change of the log that takes a callback, and waits until it is durable.
pub(super) async fn durably(start: impl FnOnce(Box<dyn FnOnce(io::Result<()>)>)) -> io::Result<()> {
    let (done, wait) = oneshot::channel();
    start(Box::new(move |result| {
        // The receiver is gone if the group was shut down meanwhile.
        let _ = done.send(result);
    }));
    wait.await.unwrap_or_else(|_| Err(io::Error::other("the log was closed")))
}

/// The term of an entry; `None` if the log does not have it, or not any more.
pub async fn term_of(log: &GroupLog, index: u64) -> Option<u64> {
    let (_, bytes) = log.read(index..index + 1, 1).await.ok()?.pop()?;
    let entry: Entry = decode("log entry", &bytes).ok()?;
    Some(entry.log_id().leader_id.term)
}

/// The last entry that was purged because a snapshot covers it.
pub(super) fn purged(log: &GroupLog) -> io::Result<Option<LogId>> {
    log.load(PURGED).map(|bytes| decode("purged log id", &bytes)).transpose()
}

fn bounds(range: impl RangeBounds<u64>) -> (u64, u64) {
    let from = match range.start_bound() {
        Bound::Included(from) => *from,
        Bound::Excluded(before) => before + 1,
        Bound::Unbounded => 0,
    };
    let to = match range.end_bound() {
        Bound::Included(last) => last + 1,
        Bound::Excluded(to) => *to,
        Bound::Unbounded => u64::MAX,
    };
    (from, to)
}

impl RaftLogReader<Types> for RaftLog {
    async fn try_get_log_entries<R>(&mut self, range: R) -> io::Result<Vec<Entry>>
    where
        R: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (from, to) = bounds(range);
        self.read(from, to, usize::MAX).await
    }

    async fn entries_stream<R>(&mut self, range: R) -> impl Stream<Item = io::Result<Entry>> + OptionalSend
    where
        R: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (from, to) = bounds(range);
        let pieces = stream::try_unfold((self.clone(), from), move |(log, from)| async move {
            if from >= to {
                return Ok(None);
            }
            let entries = log.read(from, to, READ_BYTES_MAX).await?;
            let next = from + entries.len() as u64;
            // A restart applies thousands of entries: let other groups send their heartbeats.
            if next < to || entries.len() > 1 {
                tokio::task::yield_now().await;
            }
            Ok::<_, io::Error>((next > from).then(|| (stream::iter(entries.into_iter().map(Ok)), (log, next))))
        });
        pieces.try_flatten()
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        match self.0.load(VOTE) {
            Some(bytes) => decode("vote", &bytes).map(Some),
            None => Ok(Tombstone::read(&self.0)?.map(|tombstone| tombstone.vote)),
        }
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.read(start, end, READ_BYTES_MAX).await
    }
}

impl RaftLogStorage<Types> for RaftLog {
    type LogReader = RaftLog;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let last_purged_log_id = purged(&self.0)?;
        if let Some(purged) = last_purged_log_id {
            // A crash between the two steps of a purge leaves entries that the snapshot already covers.
            self.0.purge_to(purged.index());
        }
        let next = self.0.next_index();
        let last = match next.checked_sub(1) {
            Some(last) if last >= self.0.first_index() => {
                self.read(last, next, usize::MAX).await?.pop().map(|entry| entry.log_id())
            }
            _ => None,
        };
        Ok(LogState { last_purged_log_id, last_log_id: last.or(last_purged_log_id) })
    }

    async fn get_log_reader(&mut self) -> RaftLog {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        if faults::has(Bug::ForgetVote) {
            return Ok(());
        }
        self.0.save(VOTE, encode(vote)).await
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let encoded = entries.into_iter().map(|entry| (entry.index(), encode(&entry))).collect::<Vec<_>>();
        self.0.ready().await;
        self.0.append(encoded, |result| callback.io_completed(result));
        Ok(())
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> io::Result<()> {
        let from = last_log_id.map_or(0, |id| id.index() + 1);
        durably(|done| self.0.truncate_from(from, done)).await
    }

    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        // In this order, since a purged entry with an unknown id would leave a gap.
        self.0.save(PURGED, encode(&log_id)).await?;
        self.0.purge_to(log_id.index());
        Ok(())
    }
}
