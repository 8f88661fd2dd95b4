//! The operations that the log needs from a disk.
//!
//! There are four disks: [`FileDisk`] (real files, with blocking calls on its own threads), [`MemoryDisk`] (nodes
//! without a data directory), [`SimulatedDisk`] (seeded delays, power failures, a full disk, flipped bits) and the files of a node in a
//! database.

pub(super) mod database;
mod file;
pub(super) mod memory;

use std::future::{Future, ready};
use std::io;
use std::pin::Pin;
use std::rc::Rc;

use bytes::Bytes;
pub use file::FileDisk;
pub(super) use file::create_private_directory;
pub use memory::MemoryDisk;
use mqtt_model::identity::GroupId;
use mqtt_model::queue_segment::SegmentId;

#[cfg(any(test, feature = "test-util"))]
pub use crate::testing::disk::{Crash, Faults, SimulatedDisk};

/// An operation that the disk carries out, whether or not the future is awaited.
pub type Pending<T> = Pin<Box<dyn Future<Output = io::Result<T>>>>;

/// The same for [`Disk::write`].
pub type PendingWrite = Pin<Box<dyn Future<Output = Result<(), WriteError>>>>;

/// The name of a file in the data directory. The type keeps the log from writing any other file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FileName {
    /// A segment of the write-ahead log; segments are numbered from 1 without gaps.
    Segment(u64),
    /// A finished snapshot of a group. The highest number counts.
    Snapshot(GroupId, u64),
    /// A snapshot or a queue segment that is still being written. It means nothing after a restart.
    Partial(GroupId, u64),
    /// The node's identity record.
    Identity,
    /// The same once more.
    IdentityCopy,
    /// The next of these while it is being written.
    NewIdentity,
    /// A finished queue segment of a group.
    QueueSegment(GroupId, SegmentId),
}

/// How durable a write must be when it completes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// Not yet durable.
    None,
    /// All bytes of the file are durable.
    Data,
    /// All bytes of the file and its name in the directory are durable.
    DataAndName,
}

/// A part of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extent {
    /// The file.
    pub file: FileName,
    /// The first byte.
    pub offset: u64,
    /// Number of bytes. Reading beyond the end of the file is an [`io::ErrorKind::UnexpectedEof`].
    pub length: usize,
}

/// The size of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// Used and free bytes together.
    pub size_bytes: u64,
    /// Bytes that are free.
    pub free_bytes: u64,
    /// Bytes of this node's files.
    pub own_bytes: u64,
    /// Bytes that can be written beyond the free ones, in order to free more.
    pub reserve_bytes: u64,
}

impl Space {
    /// The size of a disk that does not know its own.
    pub(super) const UNLIMITED_BYTES: u64 = 1 << 56;

    /// A disk of unknown size on which this node has `own_bytes`.
    pub fn unlimited(own_bytes: u64) -> Space {
        let size_bytes = Space::UNLIMITED_BYTES;
        Space { size_bytes, free_bytes: size_bytes.saturating_sub(own_bytes), own_bytes, reserve_bytes: 0 }
    }
}

/// A directory of files that can be written, made durable and read back.
///
/// Changes of one file take effect in the order in which the methods were called; a read sees the changes that were
/// complete when it was called. Changes of different files have no order. An implementation must never report success
/// before the requested [`Durability`] is reached, and must never block the calling thread.
pub trait Disk {
    /// Whether segments can be read back. If not, the log keeps all its entries in memory.
    fn keeps_segments(&self) -> bool {
        true
    }

    /// Why operations wait at the moment, if they wait for something that may come back.
    fn trouble(&self) -> Option<String> {
        None
    }

    /// The copies of this disk that could take its place without its last writes, unless those are accepted.
    fn weak_standbys(&self) -> Option<database::Weakness> {
        None
    }

    /// Measures the disk. One that is full makes its reserve available, if it has one.
    fn space(&self) -> Pending<Space> {
        Box::pin(ready(Ok(Space::unlimited(0))))
    }

    /// This node's share of the bytes that are deleted and cannot be reused yet, which [`Disk::space`] leaves out.
    fn dead_bytes(&self, _sharing_nodes: u64) -> u64 {
        0
    }

    /// All files and their lengths, ordered by name. Ignores files without a [`FileName`]. The length of a queue segment may be
    /// taken from its name.
    fn list(&self) -> Pending<Vec<(FileName, u64)>>;

    /// Reads several extents.
    fn read(&self, extents: Vec<Extent>) -> Pending<Vec<Bytes>>;

    /// The first `length` bytes of a file as the disk itself has them. After a sync that failed, the kernel may keep pages that it
    /// never wrote, and take them for written: a read through its cache, and the next sync, would both confirm what a power cut
    /// takes away.
    fn read_from_disk(&self, file: FileName, length: u64) -> Pending<Bytes>;

    /// The first `length` bytes of a file that no longer changes, if possible without a copy in memory: reading them
    /// may wait for the disk. They stay valid when the file is removed.
    fn map(&self, file: FileName, length: u64) -> Pending<Bytes>;

    /// Moves bytes out of memory and returns them from their new place, in the same order. They are not durable and
    /// belong to no [`FileName`]; their space is free when the last of them is dropped.
    ///
    /// # Errors
    /// [`io::ErrorKind::Unsupported`] if this disk can never do it; other errors if it cannot now.
    fn spill(&self, _pieces: Vec<Bytes>) -> Pending<Vec<Bytes>> {
        Box::pin(ready(Err(io::ErrorKind::Unsupported.into())))
    }

    /// Takes bytes out of the memory of this process, until they are used again.
    ///
    /// # Safety
    /// They must be from [`Disk::map`] of this disk.
    unsafe fn release(&self, _mapped: &[u8]) {}

    /// Reads bytes from [`Disk::map`] and [`Disk::spill`] into memory, so that using them soon after does not wait.
    fn touch(&self, _pieces: Vec<Bytes>) -> Pending<()> {
        Box::pin(ready(Ok(())))
    }

    /// Announces that a new file will get `length` bytes. Only a hint: a file may stay shorter or become longer.
    fn reserve(&self, _file: FileName, _length: u64) {}

    /// Writes `buffers` one after the other at `offset`; creates the file if necessary. A failed write may have changed
    /// the file's length and any byte from `offset` on. After a failed sync it is unknown which earlier writes to this
    /// file are durable ([`WriteError`] distinguishes the two).
    fn write(&self, file: FileName, offset: u64, buffers: Vec<Bytes>, durability: Durability) -> PendingWrite;

    /// Truncates a file and makes its new length durable.
    fn truncate(&self, file: FileName, length: u64) -> Pending<()>;

    /// Renames a file, replaces an existing one with the new name, and makes that durable: after a power failure the
    /// directory has either the old or the new state.
    fn rename(&self, from: FileName, to: FileName) -> Pending<()>;

    /// Removes a file and makes that durable, unless it is a queue segment. A missing file is no error.
    fn remove(&self, file: FileName) -> Pending<()>;
}

/// Why a write failed, which decides whether the log can continue.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// The bytes could not be written. Everything durable is still durable.
    #[error("write failed: {0}")]
    Write(#[source] io::Error),
    /// The file could not be opened, so nothing was written.
    #[error("open failed: {0}")]
    Open(#[source] io::Error),
    /// The bytes were written, but the sync failed. The kernel may have dropped them, and a second sync would wrongly
    /// succeed.
    #[error("sync failed: {0}")]
    Sync(#[source] io::Error),
}

/// Reads a whole file.
pub(super) async fn read_file(disk: &Rc<dyn Disk>, file: FileName, length: u64) -> io::Result<Bytes> {
    let extent = Extent { file, offset: 0, length: length as usize };
    let read = disk.read(vec![extent]).await?;
    read.into_iter().next().ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
}

impl FileName {
    /// The file's name in the directory.
    pub fn to_file_name(self) -> String {
        match self {
            FileName::Segment(number) => format!("log-{number:016x}"),
            FileName::Snapshot(group, number) => format!("snapshot-{:04x}-{number:016x}", group.0),
            FileName::Partial(group, number) => format!("partial-{:04x}-{number:016x}", group.0),
            FileName::Identity => "identity".to_owned(),
            FileName::IdentityCopy => "identity-copy".to_owned(),
            FileName::NewIdentity => "identity-new".to_owned(),
            FileName::QueueSegment(group, SegmentId { number, bytes, checksum }) => {
                format!("queue-{:04x}-{number:016x}-{bytes:08x}-{checksum:08x}", group.0)
            }
        }
    }

    /// The most that the file can have, if the name tells it. Lists give this for its length: there may be too many to ask for each.
    pub(crate) fn length_max(self) -> Option<u64> {
        match self {
            FileName::QueueSegment(_, id) => Some(crate::queue_segment::file_bytes_max(id)),
            _ => None,
        }
    }

    /// Parses a name from [`FileName::to_file_name`]; `None` for other files.
    pub fn parse(name: &str) -> Option<FileName> {
        let mut parts = name.split('-');
        let kind = parts.next()?;
        let parsed = match kind {
            "log" => FileName::Segment(u64::from_str_radix(parts.next()?, 16).ok()?),
            "snapshot" | "partial" => {
                let group = GroupId(u16::from_str_radix(parts.next()?, 16).ok()?);
                let number = u64::from_str_radix(parts.next()?, 16).ok()?;
                if kind == "snapshot" { FileName::Snapshot(group, number) } else { FileName::Partial(group, number) }
            }
            "queue" => {
                let group = GroupId(u16::from_str_radix(parts.next()?, 16).ok()?);
                let number = u64::from_str_radix(parts.next()?, 16).ok()?;
                let bytes = u32::from_str_radix(parts.next()?, 16).ok()?;
                let checksum = u32::from_str_radix(parts.next()?, 16).ok()?;
                FileName::QueueSegment(group, SegmentId { number, bytes, checksum })
            }
            "identity" if name == "identity" => FileName::Identity,
            "identity" if name == "identity-copy" => FileName::IdentityCopy,
            "identity" => FileName::NewIdentity,
            _ => return None,
        };
        // Accept only the canonical spelling: two names must never mean the same file.
        (parsed.to_file_name() == name).then_some(parsed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_names_are_read_back_in_their_one_spelling_only() {
        for name in [
            FileName::Segment(1),
            FileName::Segment(u64::MAX),
            FileName::Snapshot(GroupId(0), 7),
            FileName::Partial(GroupId(0xffff), 0x10),
            FileName::Identity,
            FileName::IdentityCopy,
            FileName::NewIdentity,
            FileName::QueueSegment(GroupId(3), SegmentId { number: 9, bytes: u32::MAX, checksum: 1 }),
        ] {
            assert_eq!(FileName::parse(&name.to_file_name()), Some(name));
        }
        for other in ["log", "log-1", "log-00000000000000zz", "node", "snapshot-0001", ""] {
            assert_eq!(FileName::parse(other), None, "{other}");
        }
    }
}
