//! A disk whose files are in a database, for nodes without a volume.
//!
//! A thread of its own has the connections, one for each [`Purpose`]. While the database is away or slow, an operation waits and is
//! repeated until it is carried out; repeating one changes nothing. So nothing that the log has queued is lost, and whoever waits for an
//! acknowledgement is refused in time by those who promised one (K3).
//!
//! The database belongs to one process at a time, and each purpose to its latest connection: every change is made only if both are
//! still so. Neither a process that was replaced nor a request that a broken connection delivers late can write.
//!
//! Deliberately absent: any database. [`postgres`] and [`redis`] say how each does what a [`Request`] asks.

mod claim;
mod lane;
pub(crate) mod postgres;
pub(crate) mod redis;
mod server;
mod vacuum;

use std::collections::BTreeMap;
use std::future::{Future, ready};
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::{io, thread};

use bytes::{Buf as _, Bytes, BytesMut};
use mqtt_model::identity::NodeIncarnation;
use mqtt_runtime::mutex::lock;
use tokio::sync::{mpsc, oneshot};
use tokio::task::LocalSet;

pub(crate) use self::claim::Claimant;
use self::claim::claim;
use self::lane::{Job, Lane};
pub use self::server::Weakness;
use self::server::{Purpose, Request, Server};
use self::vacuum::DeadRows;
use super::{Disk, Durability, Extent, FileName, Pending, PendingWrite, Space, WriteError};
use crate::limits;

/// The files of one node in a database. Clones share them.
#[derive(Clone)]
pub(crate) struct Database {
    log: mpsc::UnboundedSender<Job>,
    bulk: mpsc::UnboundedSender<Job>,
    read: mpsc::UnboundedSender<Job>,
    known: Arc<Known>,
    is_measurable: bool,
}

/// The state of the database that the threads of the process share.
#[derive(Default)]
struct Known {
    /// Nobody else changes the files, so their lengths need not be asked for.
    files: Mutex<BTreeMap<FileName, u64>>,
    /// Why requests wait, for each purpose that has some waiting.
    troubles: Mutex<BTreeMap<Purpose, String>>,
    /// Standbys that have appeared since the start, and that the database does not wait for.
    weak_standbys: Mutex<Option<Weakness>>,
    /// `None` if the database frees space at once.
    dead_rows: Option<DeadRows>,
}

impl Known {
    fn length(&self, file: FileName) -> Option<u64> {
        lock(&self.files).get(&file).copied()
    }

    /// Records the effect of a request that was carried out.
    fn note(&self, request: &Request) {
        let mut files = lock(&self.files);
        let deleted = |bytes| self.dead_rows.iter().for_each(|dead| dead.add(bytes));
        match request {
            Request::Write { file, offset, bytes } => {
                files.insert(*file, offset + bytes.len() as u64);
            }
            Request::Truncate { file, length: 0 } => deleted(files.remove(file).unwrap_or(0)),
            Request::Truncate { file, length } => {
                if let Some(known) = files.get_mut(file) {
                    deleted(known.saturating_sub(*length));
                    *known = (*known).min(*length);
                }
            }
            Request::Rename { from, to } => {
                if let Some(length) = files.remove(from) {
                    deleted(files.insert(*to, length).unwrap_or(0));
                }
            }
            Request::Heartbeat | Request::Read(_) | Request::RaiseStart(_) | Request::Measure => {}
        }
    }

    fn note_standbys(&self, standbys: Option<Weakness>) {
        let before = std::mem::replace(&mut *lock(&self.weak_standbys), standbys.clone());
        if let (None, Some(Weakness { what, remedy })) = (before, standbys) {
            tracing::error!("{what}, so a failover of the database may lose acknowledged messages: {remedy}");
        }
    }

    /// A request takes long. The failure of an earlier attempt says more, and stays.
    fn is_slow(&self, purpose: Purpose) {
        if !lock(&self.troubles).contains_key(&purpose) {
            self.waits(purpose, format!("no answer for {} seconds", limits::DATABASE_SLOW_AFTER.as_secs()));
        }
    }

    fn waits(&self, purpose: Purpose, reason: String) {
        let mut troubles = lock(&self.troubles);
        if troubles.values().all(|known| *known != reason) {
            tracing::warn!(reason, "the database does not answer: what has to be stored waits for it");
        }
        troubles.insert(purpose, reason);
    }

    fn answers(&self, purpose: Purpose) {
        let mut troubles = lock(&self.troubles);
        if troubles.remove(&purpose).is_some() && troubles.is_empty() {
            tracing::info!("the database answers again");
        }
    }
}

impl Database {
    /// Connects to `server` on a new thread and becomes its node.
    ///
    /// # Errors
    /// If the database cannot be used, or does not answer within [`limits::DATABASE_START_TIMEOUT`], or if another process uses the
    /// node's files.
    async fn open<S: Server>(mut server: S, claimant: Claimant) -> io::Result<(Database, NodeIncarnation)> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (tell, told) = oneshot::channel();
        thread::Builder::new().name("database".to_owned()).spawn(move || {
            LocalSet::new().block_on(&runtime, async move {
                let claimed = match claim(&mut server, claimant).await {
                    Ok(claimed) => claimed,
                    Err(error) => {
                        let _ = tell.send(Err(error));
                        return;
                    }
                };
                let server = Rc::new(server);
                let dead_rows = S::NEEDS_VACUUM.then(DeadRows::default);
                let known = Arc::new(Known { files: Mutex::new(claimed.files), dead_rows, ..Known::default() });
                let (log, log_lane) = Lane::new(Purpose::Log, &server, &known);
                let (bulk, bulk_lane) = Lane::new(Purpose::Bulk, &server, &known);
                let (read, read_lane) = Lane::new(Purpose::Read, &server, &known);
                let _ = tell.send(Ok((
                    Database { log, bulk, read, known: known.clone(), is_measurable: S::IS_MEASURABLE },
                    claimed.origin,
                )));
                tokio::select! {
                    _ = async { tokio::join!(log_lane.run(), bulk_lane.run(), read_lane.run()) } => {}
                    () = vacuum::run(&*server, &known) => {}
                }
            });
        })?;
        told.await.unwrap_or_else(|_| Err(stopped()))
    }

    /// Counts the node's next start from `start`, if that is higher: soon, or when the database answers again.
    pub(crate) fn raise_start(&self, start: u64) {
        drop(self.ask(&self.bulk, Request::RaiseStart(start)));
    }

    fn lane(&self, file: FileName) -> &mpsc::UnboundedSender<Job> {
        if matches!(file, FileName::Segment(_)) { &self.log } else { &self.bulk }
    }

    /// The request is carried out whether or not the future is awaited.
    fn ask(
        &self,
        lane: &mpsc::UnboundedSender<Job>,
        request: Request,
    ) -> impl Future<Output = io::Result<Bytes>> + 'static {
        let (done, answer) = oneshot::channel();
        // If the thread has ended, the answer says so.
        let _ = lane.send(Job { request, done });
        async move { answer.await.unwrap_or_else(|_| Err(stopped())) }
    }

    fn change(&self, file: FileName, request: Request) -> Pending<()> {
        let changed = self.ask(self.lane(file), request);
        Box::pin(async move { changed.await.map(drop) })
    }

    /// Reads one extent, in pieces that the database returns in time.
    async fn fetch(&self, extent: Extent) -> io::Result<Bytes> {
        let known = self.known.length(extent.file).ok_or(io::ErrorKind::NotFound)?;
        if extent.offset + extent.length as u64 > known {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if extent.length == 0 {
            return Ok(Bytes::new());
        }
        if extent.length <= limits::DATABASE_READ_BYTES_MAX {
            return self.ask(&self.read, Request::Read(extent)).await;
        }
        let mut whole = BytesMut::with_capacity(extent.length);
        while whole.len() < extent.length {
            let length = (extent.length - whole.len()).min(limits::DATABASE_READ_BYTES_MAX);
            let piece = Extent { file: extent.file, offset: extent.offset + whole.len() as u64, length };
            whole.extend_from_slice(&self.ask(&self.read, Request::Read(piece)).await?);
        }
        Ok(whole.freeze())
    }

    /// Reads extents, and those that are close to each other together: each request is a way to the database and back.
    async fn fetch_all(&self, extents: &[Extent]) -> io::Result<Vec<Bytes>> {
        let mut read = Vec::with_capacity(extents.len());
        while let Some(first) = extents.get(read.len()) {
            let (span, count) = span(first, &extents[read.len() + 1..]);
            let bytes = self.fetch(span).await?;
            if count == 1 {
                read.push(bytes);
                continue;
            }
            for extent in &extents[read.len()..][..count] {
                let from = (extent.offset - span.offset) as usize;
                // Copied, since one of them may be kept for long.
                read.push(Bytes::copy_from_slice(&bytes[from..from + extent.length]));
            }
        }
        Ok(read)
    }
}

/// The part of a file that has `first` and as many of the next extents as are close to it, and how many those are with the first.
fn span(first: &Extent, next: &[Extent]) -> (Extent, usize) {
    let mut span = *first;
    let mut count = 1;
    for extent in next {
        let end = span.offset + span.length as u64;
        let follows =
            extent.file == span.file && (end..=end + limits::DATABASE_READ_GAP_BYTES_MAX).contains(&extent.offset);
        let length = (extent.offset + extent.length as u64).saturating_sub(span.offset) as usize;
        if !follows || length > limits::DATABASE_READ_BYTES_MAX {
            break;
        }
        span.length = length;
        count += 1;
    }
    (span, count)
}

fn stopped() -> io::Error {
    io::Error::other("the thread of the database has stopped")
}

impl Disk for Database {
    fn trouble(&self) -> Option<String> {
        let troubles = lock(&self.known.troubles);
        troubles.values().next().map(|reason| format!("the database does not answer: {reason}"))
    }

    fn weak_standbys(&self) -> Option<Weakness> {
        lock(&self.known.weak_standbys).clone()
    }

    fn space(&self) -> Pending<Space> {
        let measured = self.is_measurable.then(|| self.ask(&self.read, Request::Measure));
        let known = self.known.clone();
        Box::pin(async move {
            let mut answer = match measured {
                Some(measured) => measured.await?,
                None => Bytes::new(),
            };
            let own_bytes = lock(&known.files).values().sum();
            Ok(match [(); 3].map(|()| answer.try_get_u64().ok()) {
                [Some(size_bytes), Some(free_bytes), Some(reserve_bytes)] => {
                    Space { size_bytes, free_bytes, own_bytes, reserve_bytes }
                }
                _ => Space::unlimited(own_bytes),
            })
        })
    }

    fn dead_bytes(&self, sharing_nodes: u64) -> u64 {
        self.known.dead_rows.as_ref().map_or(0, |dead| dead.share(sharing_nodes))
    }

    fn list(&self) -> Pending<Vec<(FileName, u64)>> {
        let files = lock(&self.known.files).iter().map(|(file, length)| (*file, *length)).collect();
        Box::pin(ready(Ok(files)))
    }

    fn read(&self, extents: Vec<Extent>) -> Pending<Vec<Bytes>> {
        let database = self.clone();
        Box::pin(async move { database.fetch_all(&extents).await })
    }

    fn read_from_disk(&self, file: FileName, length: u64) -> Pending<Bytes> {
        self.map(file, length)
    }

    /// In memory: there is no disk to map.
    fn map(&self, file: FileName, length: u64) -> Pending<Bytes> {
        let database = self.clone();
        Box::pin(async move { database.fetch(Extent { file, offset: 0, length: length as usize }).await })
    }

    fn write(&self, file: FileName, offset: u64, buffers: Vec<Bytes>, _durability: Durability) -> PendingWrite {
        let bytes = match &buffers[..] {
            [whole] => whole.clone(),
            buffers => buffers.concat().into(),
        };
        if bytes.is_empty() {
            // Only a sync: everything that was written is durable.
            return Box::pin(ready(Ok(())));
        }
        let written = self.ask(self.lane(file), Request::Write { file, offset, bytes });
        Box::pin(async move {
            written.await.map(drop).map_err(|error| match error.kind() {
                io::ErrorKind::StorageFull => WriteError::Write(error),
                _ => WriteError::Sync(error),
            })
        })
    }

    fn truncate(&self, file: FileName, length: u64) -> Pending<()> {
        self.change(file, Request::Truncate { file, length })
    }

    fn rename(&self, from: FileName, to: FileName) -> Pending<()> {
        self.change(to, Request::Rename { from, to })
    }

    fn remove(&self, file: FileName) -> Pending<()> {
        self.change(file, Request::Truncate { file, length: 0 })
    }
}
