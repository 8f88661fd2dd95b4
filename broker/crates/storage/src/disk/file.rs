//! Real files. Every blocking call runs on a separate thread, so that the runtime's thread never waits for a disk.
//!
//! There are four threads: one for the log, which never waits for the others, one for snapshots, queue segments and removals, one for
//! reads, and one that moves queued messages out of memory.
//!
//! Mapped files are read-only and were written with ordinary writes, so a full disk is an ordinary error. If the disk
//! can no longer read a mapped page, the kernel ends the process (SIGBUS).

mod inventory;
mod space;

use std::fs::{self, File, OpenOptions};
use std::future::Future;
use std::hint::black_box;
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::thread::{self, JoinHandle};

use bytes::{Bytes, BytesMut};
use memmap2::{Advice, Mmap, MmapOptions};
use mqtt_runtime::mutex::lock;
use tokio::sync::oneshot;

use self::inventory::Inventory;
use super::{Disk, Durability, Extent, FileName, Pending, PendingWrite, Space, WriteError};

/// Locked while the directory is in use, so that two processes never write one log.
const LOCK_FILE: &str = "lock";
/// The file for data that is moved out of memory. Its name is removed at once, so that the system frees its space even
/// if the process is killed.
const SPILL_FILE: &str = "spill";
/// Size of one such file. Its space is free when none of its data is used any more.
const SPILL_FILE_BYTES: usize = 16 << 20;
/// Smaller buffers are combined into one write.
const GATHER_BYTES_MAX: usize = 16 << 10;
/// A snapshot or a queue segment is synced whenever it has grown by so much. Syncs of the log would wait for one sync of all of it.
const UNSYNCED_BYTES_MAX: u64 = 512 << 10;
/// An entry of this size leaves the kernel's cache when it is synced. The next one then gets its pages, which costs far less than fresh
/// ones, and the log has its own cache.
const UNCACHED_BYTES_MIN: usize = 128 << 10;
/// The kernel's unit of reading, and the alignment of a read past its cache.
const PAGE_BYTES: usize = 4 << 10;

/// Real files in one directory.
pub struct FileDisk {
    log: Lane,
    bulk: Lane,
    read: Lane,
    spill: Lane,
    /// Bytes in the files without a name.
    spilled_bytes: Arc<AtomicU64>,
}

/// Creates a directory, and those above it, which only this user may enter. An existing one stays as it is, and so does its parent,
/// which this user need not be able to read. Durable when this returns.
pub(crate) fn create_private_directory(path: &Path) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let missing = path.ancestors().take_while(|directory| !directory.exists()).count();
    fs::DirBuilder::new().recursive(true).mode(0o700).create(&path)?;
    for (made, parent) in path.ancestors().zip(path.ancestors().skip(1)).take(missing) {
        // Where the parent cannot be opened, a file system with a journal stores the name together with the new directory.
        File::open(parent).or_else(|_| File::open(made))?.sync_all()?;
    }
    Ok(())
}

impl FileDisk {
    /// Opens the directory `path`, creates it if necessary, and starts the threads. Fails if another process uses the
    /// directory.
    pub fn open(path: impl AsRef<Path>) -> io::Result<FileDisk> {
        let path = path.as_ref();
        let lock = Arc::new(FileDisk::lock(path)?);
        // Left by a process that was killed before it could remove the name.
        let _ = fs::remove_file(path.join(SPILL_FILE));
        let mut inventory = Inventory::default();
        for file in names(path).map_err(|error| named(path, "cannot be read", &error))? {
            inventory.add(file);
        }
        let inventory = Arc::new(Mutex::new(inventory));
        let start = |name| Lane::start(name, path, lock.clone(), inventory.clone());
        Ok(FileDisk {
            log: start("log")?,
            bulk: start("log-bulk")?,
            read: start("log-read")?,
            spill: start("log-spill")?,
            spilled_bytes: Arc::default(),
        })
    }

    /// Creates the directory if necessary, and keeps other processes out of it until the returned file is closed.
    pub(crate) fn lock(path: &Path) -> io::Result<File> {
        create_private_directory(path).map_err(|error| named(path, "cannot be made", &error))?;
        let lock = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(false)
            .mode(0o600)
            .open(path.join(LOCK_FILE))
            .map_err(|error| named(path, "cannot be written to", &error))?;
        lock.try_lock().map_err(|error| {
            let error = io::Error::new(io::ErrorKind::ResourceBusy, error.to_string());
            named(path, "is in use by another process", &error)
        })?;
        Ok(lock)
    }

    /// The thread that handles `file`.
    fn lane(&self, file: FileName) -> &Lane {
        if matches!(file, FileName::Segment(_)) { &self.log } else { &self.bulk }
    }
}

fn named(path: &Path, what: &str, error: &io::Error) -> io::Error {
    let remedy = "correct that, or name another directory with --data-dir or data_dir";
    io::Error::new(error.kind(), format!("data directory {} {what}: {error}; {remedy}", path.display()))
}

fn names(path: &Path) -> io::Result<Vec<FileName>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(path)? {
        names.extend(entry?.file_name().to_str().and_then(FileName::parse));
    }
    Ok(names)
}

type Job = Box<dyn FnOnce(&mut Files) + Send>;

/// A thread that carries out operations in order.
struct Lane {
    jobs: Option<mpsc::Sender<Job>>,
    thread: Option<JoinHandle<()>>,
}

impl Lane {
    fn start(name: &str, path: &Path, lock: Arc<File>, inventory: Arc<Mutex<Inventory>>) -> io::Result<Lane> {
        let (sender, jobs) = mpsc::channel::<Job>();
        let directory = File::open(path).map_err(|error| named(path, "cannot be read", &error))?;
        let mut files = Files { directory, path: path.to_owned(), open: None, spilling: None, inventory, _lock: lock };
        let thread = thread::Builder::new().name(name.to_owned()).spawn(move || {
            for job in jobs {
                job(&mut files);
            }
        })?;
        Ok(Lane { jobs: Some(sender), thread: Some(thread) })
    }

    fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut Files) -> T + Send + 'static,
    ) -> impl Future<Output = Option<T>> + 'static {
        let (reply, replied) = oneshot::channel();
        if let Some(jobs) = &self.jobs {
            let _ = jobs.send(Box::new(move |files| {
                let _ = reply.send(job(files));
            }));
        }
        async move { replied.await.ok() }
    }

    fn pending<T: Send + 'static>(&self, job: impl FnOnce(&mut Files) -> io::Result<T> + Send + 'static) -> Pending<T> {
        let outcome = self.run(job);
        Box::pin(async move { outcome.await.unwrap_or_else(|| Err(stopped())) })
    }
}

impl Drop for Lane {
    fn drop(&mut self) {
        self.jobs = None;
        if let Some(thread) = self.thread.take() {
            // A panicked thread has already reported an error to everyone who waited for it.
            let _ = thread.join();
        }
    }
}

fn stopped() -> io::Error {
    io::Error::other("the disk's thread has stopped")
}

/// The state of such a thread.
struct Files {
    path: PathBuf,
    directory: File,
    /// The last file that was used.
    open: Option<(FileName, File)>,
    spilling: Option<Spilling>,
    inventory: Arc<Mutex<Inventory>>,
    _lock: Arc<File>,
}

/// A file without a name that is being filled.
struct Spilling {
    file: File,
    map: Bytes,
    filled: usize,
}

/// The map of such a file, which is counted until nothing of it is used any more.
struct Spilled {
    map: Bytes,
    all_bytes: Arc<AtomicU64>,
}

impl AsRef<[u8]> for Spilled {
    fn as_ref(&self) -> &[u8] {
        &self.map
    }
}

impl Drop for Spilled {
    fn drop(&mut self) {
        self.all_bytes.fetch_sub(self.map.len() as u64, Ordering::Relaxed);
    }
}

impl Spilling {
    fn begin(path: &Path, length: usize, all_bytes: Arc<AtomicU64>) -> io::Result<Spilling> {
        let mut options = OpenOptions::new();
        let file = options.read(true).write(true).create(true).truncate(true).mode(0o600).open(path)?;
        fs::remove_file(path)?;
        file.set_len(length as u64)?;
        let map = map(&file, length)?;
        all_bytes.fetch_add(length as u64, Ordering::Relaxed);
        Ok(Spilling { file, map: Bytes::from_owner(Spilled { map, all_bytes }), filled: 0 })
    }

    fn has_room(&self, bytes: usize) -> bool {
        self.map.len() - self.filled >= bytes
    }
}

/// Maps the first `length` bytes of a file, which must have them and must not be truncated later.
fn map(file: &File, length: usize) -> io::Result<Bytes> {
    if length == 0 {
        return Ok(Bytes::new());
    }
    if file.metadata()?.len() < length as u64 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    // SAFETY: the file is in a directory that this process has locked. A finished snapshot does not change; of a file
    // that is being filled, only the written part is read, and that is not written again.
    let map: Mmap = unsafe { MmapOptions::new().len(length).map(file)? };
    // Queues are read in the order in which they were written. Without this advice, reading is only slower.
    let _ = map.advise(Advice::Sequential);
    Ok(Bytes::from_owner(map))
}

/// The first `length` bytes of a file that is open with `O_DIRECT`: memory, offset and length are whole pages.
fn read_direct(file: &File, length: usize) -> io::Result<Bytes> {
    let wanted = length.next_multiple_of(PAGE_BYTES);
    let mut room = vec![0; wanted + PAGE_BYTES];
    let start = room.as_ptr().align_offset(PAGE_BYTES).min(PAGE_BYTES);
    let buffer = &mut room[start..start + wanted];
    let mut filled = 0;
    while filled < wanted {
        match file.read_at(&mut buffer[filled..], filled as u64) {
            Ok(0) => break,
            Ok(read) => filled += read,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
        if !filled.is_multiple_of(PAGE_BYTES) {
            // The end of the file.
            break;
        }
    }
    Ok(Bytes::from(room).slice(start..start + filled))
}

impl Files {
    fn path(&self, file: FileName) -> PathBuf {
        self.path.join(file.to_file_name())
    }

    fn open(&mut self, file: FileName, options: &OpenOptions) -> io::Result<&File> {
        if self.open.as_ref().is_none_or(|(name, _)| *name != file) {
            let opened = options.open(self.path(file))?;
            self.open = Some((file, opened));
        }
        self.open.as_ref().map(|(_, opened)| opened).ok_or_else(stopped)
    }

    fn open_to_write(&mut self, file: FileName) -> io::Result<&File> {
        if self.open.as_ref().is_none_or(|(name, _)| *name != file) {
            lock(&self.inventory).add(file);
        }
        self.open(file, OpenOptions::new().write(true).create(true).truncate(false).mode(0o600))
    }

    /// `None` if another thread has removed or renamed the file meanwhile.
    fn length(&self, file: FileName) -> io::Result<Option<u64>> {
        // A user may have moved a file of a full disk elsewhere, and left a link.
        match fs::metadata(self.path(file)) {
            Ok(metadata) => Ok(Some(metadata.len())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn list(&self) -> io::Result<Vec<(FileName, u64)>> {
        let mut list = Vec::new();
        for file in names(&self.path)? {
            let length = if file.length_max().is_some() { file.length_max() } else { self.length(file)? };
            list.extend(length.map(|length| (file, length)));
        }
        list.sort_unstable();
        Ok(list)
    }

    fn read(&mut self, extents: &[Extent]) -> io::Result<Vec<Bytes>> {
        // Another file may have this name by now.
        self.open = None;
        let mut options = OpenOptions::new();
        options.read(true);
        let mut read = Vec::with_capacity(extents.len());
        for extent in extents {
            let mut bytes = BytesMut::zeroed(extent.length);
            self.open(extent.file, &options)?.read_exact_at(&mut bytes, extent.offset)?;
            read.push(bytes.freeze());
        }
        // An open file keeps its space when it is removed.
        self.open = None;
        Ok(read)
    }

    /// Reads past the kernel's cache, where the file system can.
    fn read_from_disk(&mut self, file: FileName, length: usize) -> io::Result<Bytes> {
        let path = self.path(file);
        let bytes = match mqtt_platform::open_uncached(&path).and_then(|opened| read_direct(&opened, length)) {
            // In memory, for instance: there is no disk.
            Err(error) if matches!(error.kind(), io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported) => {
                Bytes::from(fs::read(&path)?)
            }
            read => read?,
        };
        if bytes.len() < length {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(bytes.slice(..length))
    }

    fn write(
        &mut self,
        file: FileName,
        mut offset: u64,
        buffers: &[Bytes],
        durability: Durability,
    ) -> Result<(), WriteError> {
        let opened = self.open_to_write(file).map_err(WriteError::Open)?;
        let (mut rest, start) = (buffers, offset);
        while let Some(first) = rest.first() {
            let small = rest.iter().take_while(|buffer| buffer.len() < GATHER_BYTES_MAX).count();
            let written = if small > 1 {
                let gathered = rest[..small].concat();
                opened.write_all_at(&gathered, offset).map(|()| (small, gathered.len()))
            } else {
                opened.write_all_at(first, offset).map(|()| (1, first.len()))
            };
            let (count, bytes) = written.map_err(WriteError::Write)?;
            rest = &rest[count..];
            let is_due = offset / UNSYNCED_BYTES_MAX != (offset + bytes as u64) / UNSYNCED_BYTES_MAX;
            if is_due && matches!(file, FileName::Partial(..)) && (!rest.is_empty() || durability == Durability::None) {
                opened.sync_data().map_err(WriteError::Sync)?;
            }
            offset += bytes as u64;
        }
        if durability != Durability::None {
            opened.sync_data().map_err(WriteError::Sync)?;
        }
        if matches!(file, FileName::Segment(_)) && buffers.iter().any(|buffer| buffer.len() >= UNCACHED_BYTES_MIN) {
            // The next write continues the last page.
            mqtt_platform::forget_cached(opened, start, offset - start - offset % PAGE_BYTES as u64);
        }
        if durability == Durability::DataAndName {
            self.directory.sync_all().map_err(WriteError::Sync)?;
        }
        Ok(())
    }

    fn map(&self, file: FileName, length: u64) -> io::Result<Bytes> {
        map(&File::open(self.path(file))?, length as usize)
    }

    fn space(&self, spilled_bytes: u64) -> io::Result<Space> {
        let (mut named_bytes, files) = lock(&self.inventory).to_measure();
        for file in files {
            let length = self.length(file)?.unwrap_or(0);
            lock(&self.inventory).measured(file, length);
            named_bytes += length;
        }
        space::measure(&self.directory, &self.path, named_bytes + spilled_bytes)
    }

    fn spill(&mut self, pieces: &[Bytes], all_bytes: Arc<AtomicU64>) -> io::Result<Vec<Bytes>> {
        let gathered = pieces.concat();
        if self.spilling.as_ref().is_none_or(|spilling| !spilling.has_room(gathered.len())) {
            self.spilling = None;
            let length = gathered.len().max(SPILL_FILE_BYTES);
            self.spilling = Some(Spilling::begin(&self.path.join(SPILL_FILE), length, all_bytes)?);
        }
        let Some(spilling) = &mut self.spilling else { return Err(stopped()) };
        let mut rest = spilling.map.slice(spilling.filled..);
        spilling.file.write_all_at(&gathered, spilling.filled as u64)?;
        spilling.filled += gathered.len();
        Ok(pieces.iter().map(|piece| rest.split_to(piece.len())).collect())
    }

    fn truncate(&mut self, file: FileName, length: u64) -> io::Result<()> {
        let opened = self.open_to_write(file)?;
        opened.set_len(length)?;
        opened.sync_all()
    }

    fn rename(&mut self, from: FileName, to: FileName) -> io::Result<()> {
        self.open = None;
        fs::rename(self.path(from), self.path(to))?;
        lock(&self.inventory).remove(from);
        lock(&self.inventory).add(to);
        self.directory.sync_all()
    }

    fn remove(&mut self, file: FileName) -> io::Result<()> {
        self.open = None;
        let existed = match fs::remove_file(self.path(file)) {
            Ok(()) => true,
            Err(error) if error.kind() == io::ErrorKind::NotFound => false,
            Err(error) => return Err(error),
        };
        lock(&self.inventory).remove(file);
        // Queue segments go by the thousand, and one that comes back is removed again.
        if existed && !matches!(file, FileName::QueueSegment(..)) { self.directory.sync_all() } else { Ok(()) }
    }
}

impl Disk for FileDisk {
    fn space(&self) -> Pending<Space> {
        let spilled_bytes = self.spilled_bytes.clone();
        self.read.pending(move |files| files.space(spilled_bytes.load(Ordering::Relaxed)))
    }

    fn list(&self) -> Pending<Vec<(FileName, u64)>> {
        self.read.pending(|files| files.list())
    }

    fn read(&self, extents: Vec<Extent>) -> Pending<Vec<Bytes>> {
        self.read.pending(move |files| files.read(&extents))
    }

    fn read_from_disk(&self, file: FileName, length: u64) -> Pending<Bytes> {
        self.read.pending(move |files| files.read_from_disk(file, length as usize))
    }

    fn map(&self, file: FileName, length: u64) -> Pending<Bytes> {
        self.read.pending(move |files| files.map(file, length))
    }

    fn spill(&self, pieces: Vec<Bytes>) -> Pending<Vec<Bytes>> {
        let all_bytes = self.spilled_bytes.clone();
        self.spill.pending(move |files| files.spill(&pieces, all_bytes))
    }

    unsafe fn release(&self, mapped: &[u8]) {
        // SAFETY: the pages are of a file that does not change, so they come back as they were. After an error they only stay.
        unsafe { libc::madvise(mapped.as_ptr().cast_mut().cast(), mapped.len(), libc::MADV_DONTNEED) };
    }

    fn touch(&self, pieces: Vec<Bytes>) -> Pending<()> {
        self.read.pending(move |_| {
            for piece in pieces {
                for page in piece.chunks(PAGE_BYTES) {
                    black_box(page[0]);
                }
                black_box(piece.last());
            }
            Ok(())
        })
    }

    fn write(&self, file: FileName, offset: u64, buffers: Vec<Bytes>, durability: Durability) -> PendingWrite {
        let written = self.lane(file).run(move |files| files.write(file, offset, &buffers, durability));
        Box::pin(async move { written.await.unwrap_or_else(|| Err(WriteError::Sync(stopped()))) })
    }

    fn truncate(&self, file: FileName, length: u64) -> Pending<()> {
        self.lane(file).pending(move |files| files.truncate(file, length))
    }

    fn rename(&self, from: FileName, to: FileName) -> Pending<()> {
        self.bulk.pending(move |files| files.rename(from, to))
    }

    fn remove(&self, file: FileName) -> Pending<()> {
        // Freeing a segment takes long, so another thread does it. Only the oldest segment is removed, or one without
        // data. The log's thread closes the file first, in case its number is used again.
        let forgotten = self.lane(file).run(|files| files.open = None);
        let removed = self.bulk.pending(move |files| files.remove(file));
        Box::pin(async move {
            let _ = forgotten.await;
            removed.await
        })
    }
}
