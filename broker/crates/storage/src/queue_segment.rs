//! The files of queue segments: one each, complete or absent, and never changed.
//!
//! A file is written under a temporary name, synced and renamed. It has the content in compressed [`blocks`]. The name has the whole id,
//! so a start reads none of them. Deliberately absent: the decision which files are still needed.

mod blocks;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::ops::{Bound, Range};
use std::rc::Rc;

use bytes::Bytes;
use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::GroupId;
use mqtt_model::queue_segment::SegmentId;
use zstd::bulk::Decompressor;

pub(super) use self::blocks::file_bytes_max;
use self::blocks::{BLOCK_BYTES, Damaged, Encoder, Table, table_bytes};
use super::budget::{Pressure, QueueBytes};
use super::disk::{Disk, Durability, Extent, FileName, Pending, WriteError};
use super::log::GroupLog;
use super::writer::Shared;

/// The content in one buffer of a write. Other tasks run after each is compressed.
const BUFFER_BYTES: usize = 16 * BLOCK_BYTES;
/// The buffers in one write. Most segments need only one, and Redis allocates more than it needs for a string that grows.
const WRITE_BUFFERS: usize = 17;
/// Removals that are issued at once when a group is erased. Other groups write in between.
const REMOVALS_MAX: usize = 64;

/// The files of all groups. It changes when an operation is issued, since the disk carries them out in that order.
#[derive(Default)]
pub(super) struct SegmentIndex(RefCell<BTreeMap<GroupId, GroupFiles>>);

#[derive(Default)]
struct GroupFiles {
    /// Whether the name of each is durable.
    files: BTreeMap<SegmentId, bool>,
    bytes: u64,
    /// The size of the segments of the replica's state, once that is known.
    state_bytes: Option<u64>,
    /// How often the group was erased. A write that began before leaves no file.
    erasures: u64,
}

impl GroupFiles {
    fn add(&mut self, id: SegmentId, is_durable: bool) {
        self.files.entry(id).or_insert_with(|| {
            self.bytes += file_bytes_max(id);
            is_durable
        });
    }

    fn remove(&mut self, id: SegmentId) {
        if self.files.remove(&id).is_some() {
            self.bytes -= file_bytes_max(id);
        }
    }
}

impl SegmentIndex {
    pub(super) fn of(files: &[(FileName, u64)]) -> SegmentIndex {
        let index = SegmentIndex::default();
        for (file, _) in files {
            if let FileName::QueueSegment(group, id) = file {
                index.0.borrow_mut().entry(*group).or_default().add(*id, true);
            }
        }
        index
    }

    /// Size of all files before compression. The budget counts that, since it cannot know how well the next messages compress.
    pub(super) fn bytes(&self) -> QueueBytes {
        self.0.borrow().values().fold(QueueBytes::default(), |sum, group| QueueBytes {
            all: sum.all + group.bytes,
            consumed: sum.consumed + group.state_bytes.map_or(0, |state| group.bytes.saturating_sub(state)),
        })
    }
}

/// The queue segments of one group on this node's store.
#[derive(Clone)]
pub struct SegmentFiles(pub(super) GroupLog);

impl SegmentFiles {
    /// Whether the segment has a durable file. It may be damaged.
    pub fn has(&self, id: SegmentId) -> bool {
        self.with(|group| group.files.get(&id) == Some(&true))
    }

    /// Tells the budget the size of the segments that the replica's state has now.
    pub fn set_state_bytes(&self, bytes: u64) {
        self.with(|group| group.state_bytes = Some(bytes));
    }

    /// How urgently the store needed the space of consumed segments at the last measurement.
    pub fn pressure(&self) -> Pressure {
        self.shared().account.budget().map_or(Pressure::Low, |budget| budget.pressure())
    }

    /// The segments that have a file, in order.
    pub fn list(&self) -> Vec<SegmentId> {
        self.with(|group| group.files.keys().copied().collect())
    }

    /// The first of them after `id`, or the first of all.
    pub fn next_after(&self, id: Option<SegmentId>) -> Option<SegmentId> {
        let from = id.map_or(Bound::Unbounded, Bound::Excluded);
        self.with(|group| group.files.range((from, Bound::Unbounded)).next().map(|(id, _)| *id))
    }

    /// The last of them.
    pub fn last(&self) -> Option<SegmentId> {
        self.with(|group| group.files.keys().next_back().copied())
    }

    /// Stores a segment with this content; durable when this returns. An existing file is replaced in one step.
    ///
    /// # Errors
    /// If the disk refuses, or has no room beside what the log needs. It may be tried again.
    pub async fn write(&self, id: SegmentId, content: &[u8]) -> io::Result<()> {
        let (shared, file) = (self.shared(), self.file(id));
        if content.len() != id.bytes as usize {
            let message = format!("{} cannot have {} bytes", file.to_file_name(), content.len());
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        let _room = shared.account.reserve_queue_segment(file_bytes_max(id)).ok_or(io::ErrorKind::StorageFull)?;
        let erasures = self.with(|group| group.erasures);
        let buffers = encode(id, content).await?;
        let partial = FileName::Partial(self.0.id(), shared.snapshots.next_number());
        let mut partial = Partial { disk: &*shared.disk, file: partial, is_renamed: false };
        partial.write(&buffers).await?;
        if self.with(|group| group.erasures) == erasures {
            self.with(|group| group.add(id, false));
            shared.disk.rename(partial.file, file).await?;
            partial.is_renamed = true;
            if self.with(|group| group.files.get_mut(&id).map(|is_durable| *is_durable = true)).is_some() {
                return Ok(());
            }
        }
        Err(io::Error::other(format!("{} was removed while it was written", file.to_file_name())))
    }

    /// Reads and verifies ranges of a segment's content.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidData`] if the file is missing, or damaged in these ranges.
    pub async fn read(&self, id: SegmentId, ranges: &[Range<u32>]) -> io::Result<Vec<Bytes>> {
        let file = self.file(id);
        if let Some(range) = ranges.iter().find(|range| range.start > range.end || range.end > id.bytes) {
            let message = format!("{} has no bytes {range:?}", file.to_file_name());
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        if !self.has(id) {
            return Err(damaged(file, "is missing"));
        }
        let at_byte = |Damaged(offset)| damaged(file, &format!("is damaged at byte {offset}"));
        let table = self.read_places(file, std::iter::once(0..table_bytes(id) as u64)).await?.concat();
        let table = Table::decode(id, &table).map_err(at_byte)?;
        let spans = spans_of(ranges);
        let read = self.read_places(file, spans.iter().map(|span| table.place_of(span))).await?;
        let (mut decompressor, mut contents) = (Decompressor::new()?, Vec::with_capacity(spans.len()));
        for (span, bytes) in spans.iter().zip(read) {
            contents.push(table.content(span, &bytes, &mut decompressor).map_err(at_byte)?);
        }
        let part = |range: &Range<u32>| {
            let index = spans.partition_point(|span| span.start <= range.start) - 1;
            let within = |position: u32| (position - spans[index].start) as usize;
            contents[index].slice(within(range.start)..within(range.end))
        };
        Ok(ranges.iter().map(part).collect())
    }

    async fn read_places(&self, file: FileName, places: impl Iterator<Item = Range<u64>>) -> io::Result<Vec<Bytes>> {
        let extent =
            |place: Range<u64>| Extent { file, offset: place.start, length: (place.end - place.start) as usize };
        self.shared().disk.read(places.map(extent).collect()).await.map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => damaged(file, "is missing"),
            io::ErrorKind::UnexpectedEof => damaged(file, "is too short"),
            _ if error.raw_os_error() == Some(libc::EIO) => damaged(file, &format!("is unreadable: {error}")),
            _ => error,
        })
    }

    /// Removes files. They count as absent at once, whether or not the result is awaited. A power failure may bring them back.
    pub fn remove(&self, ids: &[SegmentId]) -> Pending<()> {
        let remove = |id: &SegmentId| {
            self.with(|group| group.remove(*id));
            (*id, self.shared().disk.remove(self.file(*id)))
        };
        let (removals, files): (Vec<_>, _) = (ids.iter().map(remove).collect(), self.clone());
        Box::pin(async move {
            let mut outcome = Ok(());
            for (id, removal) in removals {
                if let Err(error) = removal.await {
                    // It is listed, so that it is tried again, but nobody relies on it.
                    files.with(|group| group.add(id, false));
                    outcome = Err(error);
                }
            }
            files.shared().account.changed.notify_one();
            outcome
        })
    }

    /// Removes all files, also those that are being written.
    pub(super) async fn erase(&self) -> io::Result<()> {
        self.with(|group| group.erasures += 1);
        for ids in self.list().chunks(REMOVALS_MAX) {
            self.remove(ids).await?;
        }
        Ok(())
    }

    fn with<T>(&self, work: impl FnOnce(&mut GroupFiles) -> T) -> T {
        work(self.shared().queue_segments.0.borrow_mut().entry(self.0.id()).or_default())
    }

    fn file(&self, id: SegmentId) -> FileName {
        FileName::QueueSegment(self.0.id(), id)
    }

    fn shared(&self) -> &Rc<Shared> {
        self.0.shared()
    }
}

/// A file under its temporary name. It leaves no trace unless it is renamed.
struct Partial<'a> {
    disk: &'a dyn Disk,
    file: FileName,
    is_renamed: bool,
}

impl Partial<'_> {
    async fn write(&self, buffers: &[Bytes]) -> io::Result<()> {
        let length = |buffers: &[Bytes]| buffers.iter().map(|buffer| buffer.len() as u64).sum::<u64>();
        let (file_bytes, mut end) = (length(buffers), 0);
        self.disk.reserve(self.file, file_bytes);
        for buffers in buffers.chunks(WRITE_BUFFERS) {
            let offset = end;
            end += length(buffers);
            let syncs = end == file_bytes && !faults::has(Bug::SkipSegmentSync);
            let durability = if syncs { Durability::Data } else { Durability::None };
            let written = self.disk.write(self.file, offset, buffers.to_vec(), durability).await;
            written.map_err(|(WriteError::Write(error) | WriteError::Open(error) | WriteError::Sync(error))| error)?;
        }
        Ok(())
    }
}

impl Drop for Partial<'_> {
    fn drop(&mut self) {
        if !self.is_renamed {
            drop(self.disk.remove(self.file));
        }
    }
}

/// Joins the ranges that may share a block, in ascending order. So no block is read twice, however many ranges name it.
fn spans_of(ranges: &[Range<u32>]) -> Vec<Range<u32>> {
    let mut spans = ranges.to_vec();
    spans.sort_unstable_by_key(|span| span.start);
    spans.dedup_by(|next, span| {
        let is_close = next.start < span.end.saturating_add(BLOCK_BYTES as u32);
        if is_close {
            span.end = span.end.max(next.end);
        }
        is_close
    });
    spans
}

/// The buffers of a segment's file.
async fn encode(id: SegmentId, content: &[u8]) -> io::Result<Vec<Bytes>> {
    let (mut encoder, mut buffers) = (Encoder::new(id)?, Vec::new());
    for part in content.chunks(BUFFER_BYTES) {
        if !buffers.is_empty() {
            tokio::task::yield_now().await;
        }
        buffers.push(encoder.blocks(part));
    }
    buffers.insert(0, encoder.table());
    Ok(buffers)
}

fn damaged(file: FileName, what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("{} {what}", file.to_file_name()))
}
