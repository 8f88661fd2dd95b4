//! Snapshots: one file each, complete or absent.
//!
//! A file is written under a temporary name, synced and renamed. The data comes first and in one piece, so that it can
//! be [mapped](SnapshotReader::map). After it come the description, a CRC-32C of each [`BLOCK_BYTES`] of data, and a
//! footer of fixed length with the lengths and the checksum of everything after the data.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use mqtt_model::identity::GroupId;

use super::disk::{Disk, Durability, Extent, FileName, WriteError};

/// The largest piece of a write, the largest description, and the unit of reading and checking.
pub const BLOCK_BYTES: usize = 256 << 10;

/// The first bytes of a footer; another format has another number.
const MAGIC: u64 = 0x6d71_7474_736e_6132;
const FOOTER_BYTES: usize = 32;
/// With a page, the kernel may map others so far away.
const MAPPED_AROUND_BYTES: usize = 2 << 20;

/// The snapshots on disk.
pub(super) struct Snapshots {
    disk: Rc<dyn Disk>,
    known: RefCell<Known>,
}

#[derive(Default)]
struct Known {
    /// The current snapshot of each group.
    current: BTreeMap<GroupId, u64>,
    /// The highest number ever used.
    last: u64,
    /// Number of readers of each file.
    readers: BTreeMap<FileName, usize>,
    /// Groups whose snapshot is damaged, with the place.
    damaged: BTreeMap<GroupId, String>,
}

impl Snapshots {
    /// Finds the finished snapshots and removes the remains of a crash.
    pub(super) async fn recover(disk: &Rc<dyn Disk>, files: &[(FileName, u64)]) -> io::Result<Rc<Snapshots>> {
        let mut known = Known::default();
        let mut stale = Vec::new();
        for (file, _) in files {
            match file {
                FileName::Snapshot(group, number) => {
                    known.last = known.last.max(*number);
                    let older = known.current.insert(*group, *number);
                    stale.extend(older.map(|older| FileName::Snapshot(*group, older)));
                }
                FileName::Partial(_, number) => {
                    known.last = known.last.max(*number);
                    stale.push(*file);
                }
                FileName::Segment(_) | FileName::QueueSegment(..) => {}
                FileName::Identity | FileName::IdentityCopy | FileName::NewIdentity => {}
            }
        }
        for file in stale {
            disk.remove(file).await?;
        }
        Ok(Rc::new(Snapshots { disk: disk.clone(), known: RefCell::new(known) }))
    }

    pub(super) async fn remove_all(&self, group: GroupId) -> io::Result<()> {
        let current = self.known.borrow_mut().current.remove(&group);
        if let Some(number) = current {
            self.retire(FileName::Snapshot(group, number)).await?;
        }
        Ok(())
    }

    /// A number that no snapshot and no temporary file has.
    pub(super) fn next_number(&self) -> u64 {
        let mut known = self.known.borrow_mut();
        known.last += 1;
        known.last
    }

    pub(super) fn damage(&self, group: GroupId) -> Option<String> {
        self.known.borrow().damaged.get(&group).cloned()
    }

    pub(super) fn damaged(&self) -> Vec<GroupId> {
        self.known.borrow().damaged.keys().copied().collect()
    }

    pub(super) fn forget_damage(&self, group: GroupId) {
        self.known.borrow_mut().damaged.remove(&group);
    }

    /// Removes an obsolete file, now or when its last reader is dropped.
    async fn retire(&self, file: FileName) -> io::Result<()> {
        if self.known.borrow().readers.contains_key(&file) {
            return Ok(());
        }
        self.disk.remove(file).await
    }

    fn is_current(&self, file: FileName) -> bool {
        let FileName::Snapshot(group, number) = file else {
            return false;
        };
        self.known.borrow().current.get(&group) == Some(&number)
    }
}

/// A finished snapshot.
#[derive(Clone)]
pub struct StoredSnapshot {
    /// Its data, mapped from the file: it takes no memory, and reading it may wait for the disk. It stays valid after a
    /// newer snapshot has replaced this one.
    pub data: Bytes,
    /// The same, where no user of this value can replace it.
    pub(super) mapped: Bytes,
    pub(super) checksums: Rc<[u32]>,
    pub(super) disk: Rc<dyn Disk>,
}

impl StoredSnapshot {
    /// The data from `offset` to the end of its block of [`BLOCK_BYTES`], after a thread of the disk has read that block and it was
    /// checked.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidData`] if the disk no longer returns what was written.
    pub async fn block_from(&self, offset: usize) -> io::Result<Bytes> {
        let number = offset / BLOCK_BYTES;
        let block = self.data.slice(number * BLOCK_BYTES..self.data.len().min((number + 1) * BLOCK_BYTES));
        self.disk.touch(vec![block.clone()]).await?;
        let written = self.checksums.get(number).is_some_and(|checksum| crc32c::crc32c(&block) == *checksum);
        if written || block.is_empty() {
            return Ok(block.slice(offset - number * BLOCK_BYTES..));
        }
        let message = format!("a snapshot is damaged in its block at byte {}", number * BLOCK_BYTES);
        Err(io::Error::new(io::ErrorKind::InvalidData, message))
    }

    /// Like [`block_from`](StoredSnapshot::block_from), for a reader that passes once: what it has read does not stay resident.
    pub async fn copy_from(&self, offset: usize) -> io::Result<Bytes> {
        let copy = Bytes::copy_from_slice(&self.block_from(offset).await?);
        let start = (offset / BLOCK_BYTES * BLOCK_BYTES).saturating_sub(MAPPED_AROUND_BYTES);
        // SAFETY: `mapped` is from `map` of that disk.
        unsafe { self.disk.release(&self.mapped[start..offset + copy.len()]) };
        Ok(copy)
    }
}

/// A snapshot that is being written. If it is dropped before [`SnapshotWriter::finish`], it leaves no trace.
pub struct SnapshotWriter {
    snapshots: Rc<Snapshots>,
    group: GroupId,
    number: u64,
    meta: Bytes,
    /// Bytes of data.
    length: u64,
    /// Checksum of each whole block, then of the current one.
    checksums: Vec<u32>,
}

impl SnapshotWriter {
    pub(super) fn begin(snapshots: Rc<Snapshots>, group: GroupId, meta: Bytes) -> io::Result<SnapshotWriter> {
        if meta.len() > BLOCK_BYTES {
            return Err(too_large("a description", meta.len()));
        }
        let number = snapshots.next_number();
        Ok(SnapshotWriter { snapshots, group, number, meta, length: 0, checksums: Vec::new() })
    }

    /// Announces how many bytes of data will be written.
    pub fn reserve(&self, length: u64) {
        let blocks = length.div_ceil(BLOCK_BYTES as u64) as usize;
        self.snapshots.disk.reserve(self.file(), length + tail_bytes(self.meta.len(), blocks) as u64);
    }

    /// Number of bytes of data so far.
    pub fn length(&self) -> u64 {
        self.length
    }

    /// Adds data, at most [`BLOCK_BYTES`] at a time. Data that is in a file itself is read into memory first.
    /// Other tasks run between two calls, also if the disk is in memory and never makes its caller wait.
    pub async fn write(&mut self, pieces: Vec<Bytes>) -> io::Result<()> {
        let bytes: usize = pieces.iter().map(Bytes::len).sum();
        if bytes > BLOCK_BYTES {
            return Err(too_large("a piece", bytes));
        }
        if self.length > 0 {
            tokio::task::yield_now().await;
        }
        self.snapshots.disk.touch(pieces.clone()).await?;
        let mut length = self.length;
        for piece in &pieces {
            let mut rest = &piece[..];
            while !rest.is_empty() {
                let filled = length as usize % BLOCK_BYTES;
                let (part, more) = rest.split_at(rest.len().min(BLOCK_BYTES - filled));
                match self.checksums.last_mut().filter(|_| filled > 0) {
                    Some(checksum) => *checksum = crc32c::crc32c_append(*checksum, part),
                    None => self.checksums.push(crc32c::crc32c(part)),
                }
                length += part.len() as u64;
                rest = more;
            }
        }
        self.put(self.length, pieces, Durability::None).await?;
        self.length = length;
        Ok(())
    }

    /// Makes the snapshot durable and the group's current one, and returns it; the older one is removed. If two are
    /// written at the same time, the one that finishes later stays.
    pub async fn finish(self) -> io::Result<StoredSnapshot> {
        let mut tail = BytesMut::with_capacity(tail_bytes(self.meta.len(), self.checksums.len()));
        tail.put_slice(&self.meta);
        for checksum in &self.checksums {
            tail.put_u32_le(*checksum);
        }
        tail.put_u64_le(MAGIC);
        tail.put_u64_le(self.length);
        tail.put_u32_le(self.meta.len() as u32);
        tail.put_u32_le(self.checksums.len() as u32);
        tail.put_u32_le(0); // room
        let checksum = crc32c::crc32c(&tail);
        tail.put_u32_le(checksum);
        self.put(self.length, vec![tail.freeze()], Durability::Data).await?;
        let (snapshots, group) = (self.snapshots.clone(), self.group);
        let number = snapshots.next_number();
        let finished = FileName::Snapshot(group, number);
        snapshots.disk.rename(self.file(), finished).await?;
        let superseded = {
            let mut known = snapshots.known.borrow_mut();
            match known.current.get(&group).copied() {
                Some(newer) if newer > number => Some(number),
                _ => {
                    known.damaged.remove(&group);
                    known.current.insert(group, number)
                }
            }
        };
        let data = snapshots.disk.map(finished, self.length).await;
        if let Some(number) = superseded {
            snapshots.retire(FileName::Snapshot(group, number)).await?;
        }
        let disk = self.snapshots.disk.clone();
        let data = data?;
        Ok(StoredSnapshot { mapped: data.clone(), data, checksums: self.checksums.as_slice().into(), disk })
    }

    async fn put(&self, offset: u64, buffers: Vec<Bytes>, durability: Durability) -> io::Result<()> {
        let written = self.snapshots.disk.write(self.file(), offset, buffers, durability).await;
        written.map_err(|error| match error {
            WriteError::Write(error) | WriteError::Open(error) | WriteError::Sync(error) => error,
        })
    }

    fn file(&self) -> FileName {
        FileName::Partial(self.group, self.number)
    }
}

impl Drop for SnapshotWriter {
    fn drop(&mut self) {
        // A finished snapshot has been renamed, so this removes nothing.
        drop(self.snapshots.disk.remove(self.file()));
    }
}

/// Size of everything after the data.
fn tail_bytes(meta_bytes: usize, blocks: usize) -> usize {
    meta_bytes + blocks * size_of::<u32>() + FOOTER_BYTES
}

fn too_large(what: &str, bytes: usize) -> io::Error {
    let message = format!("{what} of {bytes} bytes, {BLOCK_BYTES} are allowed");
    io::Error::new(io::ErrorKind::InvalidInput, message)
}

/// A finished snapshot.
pub struct SnapshotReader {
    snapshots: Rc<Snapshots>,
    file: FileName,
    meta: Bytes,
    /// Bytes of data.
    length: u64,
    /// Checksums of its blocks.
    checksums: Vec<u32>,
    /// The next block to read.
    next: usize,
}

impl SnapshotReader {
    pub(super) async fn open(snapshots: Rc<Snapshots>, group: GroupId) -> io::Result<Option<SnapshotReader>> {
        let file = {
            let mut known = snapshots.known.borrow_mut();
            let Some(number) = known.current.get(&group).copied() else {
                return Ok(None);
            };
            let file = FileName::Snapshot(group, number);
            *known.readers.entry(file).or_insert(0) += 1;
            file
        };
        let mut reader =
            SnapshotReader { snapshots, file, meta: Bytes::new(), length: 0, checksums: Vec::new(), next: 0 };
        let files = reader.snapshots.disk.list().await?;
        let found = files.iter().find(|(name, _)| *name == file);
        let file_bytes = found.ok_or_else(|| reader.damaged(0))?.1;
        reader.read_tail(file_bytes).await?;
        Ok(Some(reader))
    }

    /// Reads everything after the data.
    async fn read_tail(&mut self, file_bytes: u64) -> io::Result<()> {
        let before_footer = file_bytes.checked_sub(FOOTER_BYTES as u64).ok_or_else(|| self.damaged(file_bytes))?;
        let mut footer = self.take(before_footer, FOOTER_BYTES).await?;
        if footer.get_u64_le() != MAGIC {
            return Err(self.damaged(before_footer));
        }
        let length = footer.get_u64_le();
        let (meta_bytes, blocks) = (footer.get_u32_le() as usize, footer.get_u32_le() as usize);
        let tail_bytes = tail_bytes(meta_bytes, blocks);
        let fits = length.checked_add(tail_bytes as u64) == Some(file_bytes)
            && blocks as u64 == length.div_ceil(BLOCK_BYTES as u64);
        if !fits {
            return Err(self.damaged(before_footer));
        }
        let mut tail = self.take(length, tail_bytes).await?;
        let checked = tail.slice(..tail_bytes - 4);
        let checksum = tail.slice(tail_bytes - 4..).get_u32_le();
        if crc32c::crc32c(&checked) != checksum {
            return Err(self.damaged(before_footer));
        }
        self.meta = tail.split_to(meta_bytes);
        self.checksums = (0..blocks).map(|_| tail.get_u32_le()).collect();
        self.length = length;
        Ok(())
    }

    /// The description from when the snapshot was started.
    pub fn meta(&self) -> &Bytes {
        &self.meta
    }

    /// The next block of data; `None` at the verified end. Damage is [`io::ErrorKind::InvalidData`], after which no
    /// data of this snapshot may be used.
    pub async fn next(&mut self) -> io::Result<Option<Bytes>> {
        let Some(checksum) = self.checksums.get(self.next).copied() else { return Ok(None) };
        let offset = (self.next * BLOCK_BYTES) as u64;
        let length = (self.length - offset).min(BLOCK_BYTES as u64) as usize;
        let block = self.take(offset, length).await?;
        if crc32c::crc32c(&block) != checksum {
            return Err(self.damaged(offset));
        }
        self.next += 1;
        Ok(Some(block))
    }

    /// The whole data, verified to its end.
    ///
    /// # Errors
    /// Damage, as in [`SnapshotReader::next`].
    pub async fn map(mut self) -> io::Result<StoredSnapshot> {
        while self.next().await?.is_some() {}
        let data = self.snapshots.disk.map(self.file, self.length).await?;
        let disk = self.snapshots.disk.clone();
        Ok(StoredSnapshot { mapped: data.clone(), data, checksums: self.checksums.as_slice().into(), disk })
    }

    async fn take(&self, offset: u64, length: usize) -> io::Result<Bytes> {
        let extent = Extent { file: self.file, offset, length };
        let read = self.snapshots.disk.read(vec![extent]).await;
        match read {
            Ok(read) => read.into_iter().next().ok_or_else(|| self.damaged(offset)),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Err(self.damaged(offset)),
            Err(error) => Err(error),
        }
    }

    /// The error for this damage. It is remembered, unless a newer snapshot has replaced this one.
    fn damaged(&self, offset: u64) -> io::Error {
        let message = format!("{} is damaged, or of another version, at byte {offset}", self.file.to_file_name());
        if let FileName::Snapshot(group, _) = self.file
            && self.snapshots.is_current(self.file)
        {
            self.snapshots.known.borrow_mut().damaged.entry(group).or_insert_with(|| message.clone());
        }
        io::Error::new(io::ErrorKind::InvalidData, message)
    }
}

impl Drop for SnapshotReader {
    fn drop(&mut self) {
        let last = {
            let mut known = self.snapshots.known.borrow_mut();
            match known.readers.get_mut(&self.file) {
                Some(readers) if *readers > 1 => {
                    *readers -= 1;
                    false
                }
                _ => known.readers.remove(&self.file).is_some(),
            }
        };
        if last && !self.snapshots.is_current(self.file) {
            drop(self.snapshots.disk.remove(self.file));
        }
    }
}
