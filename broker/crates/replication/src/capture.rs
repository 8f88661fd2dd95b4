//! A capture of a replica: its snapshot with the queue segments of that, and its log from there on. They stay readable while the
//! replica goes on, so somebody else can compute its state at a later entry. Nothing is copied, and the replica never waits.

use std::cell::{Cell, RefCell};
use std::io;
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use mqtt_model::queue_segment::{Segment, SegmentId, SegmentRead};
use mqtt_storage::{GroupLog, PurgeHold, StoredSnapshot};
use openraft::EntryPayload;

use crate::StateMachine;
use crate::log::decode_entry;
use crate::queue_segments::{Loan, QueueSegments};
use crate::replica::Parts;
use crate::snapshot::Stored;
use crate::state_machine::Applied;

/// See [`Group::capture`](crate::Group::capture). It takes room on the disk until it is dropped, or the store needs that.
pub struct Capture {
    snapshot: Option<StoredSnapshot>,
    loan: Rc<Loan>,
    next_index: u64,
    segments: Rc<QueueSegments>,
    log: GroupLog,
    hold: Cell<Option<PurgeHold>>,
    applied: Rc<RefCell<Applied>>,
}

impl Capture {
    pub(super) fn of<S: StateMachine>(parts: &Parts<S>) -> Capture {
        let (meta, stored) = parts.snapshots.newest().unzip();
        let (snapshot, pinned) = stored.map(|Stored { file, segments }| (file, segments)).unzip();
        Capture {
            snapshot,
            loan: parts.snapshots.segments.lend(pinned.unwrap_or_default()),
            next_index: meta.and_then(|meta| meta.last_log_id).map_or(0, |last| last.index() + 1),
            segments: parts.snapshots.segments.clone(),
            log: parts.log.clone(),
            hold: Cell::new(Some(parts.log.hold())),
            applied: parts.applied.clone(),
        }
    }

    /// The size of the snapshot; 0 without one.
    pub fn snapshot_bytes(&self) -> u64 {
        self.snapshot.as_ref().map_or(0, |file| file.data.len() as u64)
    }

    /// Some of the snapshot, from `offset` on; nothing after its end.
    ///
    /// # Errors
    /// If that part is damaged.
    pub async fn snapshot_from(&self, offset: u64) -> io::Result<Bytes> {
        match self.snapshot.as_ref().filter(|_| offset < self.snapshot_bytes()) {
            Some(file) => file.copy_from(offset as usize).await,
            None => Ok(Bytes::new()),
        }
    }

    /// The index of the first entry after the snapshot.
    pub fn next_index(&self) -> u64 {
        self.next_index
    }

    /// The commands in the first entries of `range`, about `bytes_max`, and the index after them. Only applied entries are given,
    /// since others may not be committed; so there may be none yet.
    ///
    /// # Errors
    /// If the replica has stopped, or has lost these entries to a snapshot of its leader.
    pub async fn entries(&self, range: Range<u64>, bytes_max: usize) -> io::Result<(Vec<Bytes>, u64)> {
        let end = range.end.min(self.applied.borrow().next_index());
        let read = if range.start < end { self.log.read(range.start..end, bytes_max).await? } else { Vec::new() };
        self.segments.check_open()?;
        if range.start < end && read.first().is_none_or(|(index, _)| *index != range.start) {
            return Err(io::Error::new(io::ErrorKind::NotFound, format!("entry {} has left the log", range.start)));
        }
        let mut commands = Vec::new();
        for (index, bytes) in &read {
            if let EntryPayload::Normal(command) = decode_entry(*index, bytes)?.payload {
                commands.push(command.0);
            }
        }
        Ok((commands, range.start + read.len() as u64))
    }

    /// The entries are no longer needed.
    pub fn release_log(&self) {
        self.hold.take();
    }

    /// Ranges of a queue segment of the snapshot.
    ///
    /// # Errors
    /// If no member has an intact copy, or the store has needed its space.
    pub async fn segment(&self, id: SegmentId, ranges: Vec<Range<u32>>) -> io::Result<Vec<Bytes>> {
        let read = self.segments.read(&SegmentRead { segment: Segment::stored(id), ranges }).await;
        if read.is_err() && self.segments.is_removed(id) {
            let reason = format!(
                "queue segment {} has made room for new messages, which come faster than the backup reads; enlarge the store, \
                 end its largest queues, or write the backup to a faster place",
                id.number
            );
            return Err(io::Error::new(io::ErrorKind::NotFound, reason));
        }
        read.inspect(|parts| self.loan.count_read(id, parts.iter().map(Bytes::len).sum()))
    }
}
