//! The files of queue segments: one each, complete or absent, and never changed.
//!
//! A file is written under a temporary name, synced and renamed. It has the content in blocks of [`BLOCK_BYTES`], each followed by a
//! CRC-32C that also covers the segment's id and the block's number, so that a part can be read and verified alone. The name has the
//! whole id, so a start reads none of them. Deliberately absent: the decision which files are still needed.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::ops::{Bound, Range};
use std::rc::Rc;

use bytes::{BufMut as _, Bytes, BytesMut};
use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::GroupId;
use mqtt_model::queue_segment::SegmentId;

use super::disk::{Disk, Durability, Extent, FileName, Pending, WriteError};
use super::log::GroupLog;
use super::writer::Shared;

/// The unit of reading and checking.
const BLOCK_BYTES: usize = 16 << 10;
const CHECKSUM_BYTES: usize = size_of::<u32>();
/// A block with its checksum.
const FRAME_BYTES: usize = BLOCK_BYTES + CHECKSUM_BYTES;
/// The content in one buffer of a write.
const BUFFER_BYTES: usize = 16 * BLOCK_BYTES;
/// The content in one write. Most segments need only one, and Redis allocates more than it needs for a string that grows.
const WRITE_BYTES: usize = 16 * BUFFER_BYTES;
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
    /// How often the group was erased. A write that began before leaves no file.
    erasures: u64,
}

impl GroupFiles {
    fn add(&mut self, id: SegmentId, is_durable: bool) {
        self.files.entry(id).or_insert_with(|| {
            self.bytes += file_bytes(id);
            is_durable
        });
    }

    fn remove(&mut self, id: SegmentId) {
        if self.files.remove(&id).is_some() {
            self.bytes -= file_bytes(id);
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

    /// Size of all files.
    pub(super) fn bytes(&self) -> u64 {
        self.0.borrow().values().map(|group| group.bytes).sum()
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
        let _room = shared.account.reserve_queue_segment(file_bytes(id)).ok_or(io::ErrorKind::StorageFull)?;
        let erasures = self.with(|group| group.erasures);
        let partial = FileName::Partial(self.0.id(), shared.snapshots.next_number());
        let mut partial = Partial { disk: &*shared.disk, file: partial, is_renamed: false };
        partial.write(id, content).await?;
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
        let damaged =
            |what: &str| io::Error::new(io::ErrorKind::InvalidData, format!("{} {what}", file.to_file_name()));
        if let Some(range) = ranges.iter().find(|range| range.start > range.end || range.end > id.bytes) {
            let message = format!("{} has no bytes {range:?}", file.to_file_name());
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        if !self.has(id) {
            return Err(damaged("is missing"));
        }
        let extents = ranges.iter().map(|range| extent(file, id, range)).collect();
        let read = self.shared().disk.read(extents).await.map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => damaged("is missing"),
            io::ErrorKind::UnexpectedEof => damaged("is too short"),
            _ if error.raw_os_error() == Some(libc::EIO) => damaged(&format!("is unreadable: {error}")),
            _ => error,
        })?;
        let parts = ranges.iter().zip(read).map(|(range, frames)| content_of(id, range, &frames));
        parts
            .map(|part| part.map_err(|block| damaged(&format!("is damaged at byte {}", block * FRAME_BYTES))))
            .collect()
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
    async fn write(&self, id: SegmentId, content: &[u8]) -> io::Result<()> {
        self.disk.reserve(self.file, file_bytes(id));
        for start in (0..content.len().max(1)).step_by(WRITE_BYTES) {
            let end = content.len().min(start + WRITE_BYTES);
            let buffer = |at: usize| frames_of(id, at / BLOCK_BYTES, &content[at..end.min(at + BUFFER_BYTES)]);
            let buffers = (start..end).step_by(BUFFER_BYTES).map(buffer).collect();
            let syncs = end == content.len() && !faults::has(Bug::SkipSegmentSync);
            let durability = if syncs { Durability::Data } else { Durability::None };
            let written = self.disk.write(self.file, (start / BLOCK_BYTES * FRAME_BYTES) as u64, buffers, durability);
            written
                .await
                .map_err(|(WriteError::Write(error) | WriteError::Open(error) | WriteError::Sync(error))| error)?;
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

/// The size of a segment's file.
pub(super) fn file_bytes(id: SegmentId) -> u64 {
    u64::from(id.bytes) + u64::from(id.bytes.div_ceil(BLOCK_BYTES as u32)) * CHECKSUM_BYTES as u64
}

fn checksum(id: SegmentId, block: usize, content: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let place = [id.number, id.bytes.into(), id.checksum.into(), block as u64].map(u64::to_le_bytes);
    crc32c::crc32c_append(crc32c::crc32c(place.as_flattened()), content).to_le_bytes()
}

/// Content that begins with the block `first`, as it is in the file.
fn frames_of(id: SegmentId, first: usize, content: &[u8]) -> Bytes {
    let mut frames = BytesMut::with_capacity(content.len() + content.len().div_ceil(BLOCK_BYTES) * CHECKSUM_BYTES);
    for (block, content) in (first..).zip(content.chunks(BLOCK_BYTES)) {
        frames.put_slice(content);
        frames.put_slice(&checksum(id, block, content));
    }
    frames.freeze()
}

/// The whole blocks that have a range of the content.
fn extent(file: FileName, id: SegmentId, range: &Range<u32>) -> Extent {
    let offset = (range.start as usize / BLOCK_BYTES * FRAME_BYTES) as u64;
    let end = file_bytes(id).min(((range.end as usize).div_ceil(BLOCK_BYTES) * FRAME_BYTES) as u64);
    Extent { file, offset, length: (end - offset) as usize }
}

/// A range of the content out of its [`extent`], or the number of a damaged block.
fn content_of(id: SegmentId, range: &Range<u32>, frames: &[u8]) -> Result<Bytes, usize> {
    let (start, end) = (range.start as usize, range.end as usize);
    let mut part = BytesMut::with_capacity(end - start);
    for (block, frame) in (start / BLOCK_BYTES..).zip(frames.chunks(FRAME_BYTES)) {
        let (content, found) = frame.split_last_chunk().ok_or(block)?;
        if *found != checksum(id, block, content) {
            return Err(block);
        }
        let at = block * BLOCK_BYTES;
        part.put_slice(content.get(start.saturating_sub(at)..content.len().min(end - at)).ok_or(block)?);
    }
    Ok(part.freeze())
}
