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

pub(in crate::storage) mod postgres;
pub(in crate::storage) mod redis;

use std::collections::BTreeMap;
use std::future::{Future, ready};
use std::io;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;

use bytes::{Buf as _, Bytes, BytesMut};
use tokio::sync::{mpsc, oneshot};
use tokio::task::LocalSet;
use tokio::time::{Duration, Instant, sleep, timeout};

use super::{Disk, Durability, Extent, FileName, Pending, Space, WriteError};
use crate::identity::{NodeId, NodeIncarnation};
use crate::limits;

/// What a connection is for. Each carries out its requests in order, and all changes of one file go over the same one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Purpose {
    /// The segments of the log: what acknowledgements wait for.
    Log,
    /// Snapshots and the node's records.
    Bulk,
    /// Everything that is read.
    Read,
}

impl Purpose {
    /// Where the database counts the connections for it.
    fn name(self) -> &'static str {
        match self {
            Purpose::Log => "log",
            Purpose::Bulk => "bulk",
            Purpose::Read => "read",
        }
    }
}

/// What is asked of a database. To repeat a request that was carried out changes nothing.
#[derive(Clone, Debug)]
pub(super) enum Request {
    /// Be connected.
    Connect,
    /// Store these bytes at `offset`; what the file has from there on is not kept.
    Write { file: FileName, offset: u64, bytes: Bytes },
    /// Remove everything from `length` on. A file without bytes does not exist.
    Truncate { file: FileName, length: u64 },
    /// Give a file another name, in place of the file that has it.
    Rename { from: FileName, to: FileName },
    /// Return these bytes, with zeros where something is missing.
    Read(Extent),
    /// Count the node's next start from this one, if that is higher.
    RaiseStart(u64),
    /// Return the size, the free bytes and the reserve of the database, eight bytes each; nothing if it has no limit.
    Measure,
}

/// Why a request was not carried out.
#[derive(Debug)]
pub(super) enum Failure {
    /// Nobody knows whether it was carried out, or the database refuses everything at the moment: repeat it on another connection.
    Away(String),
    /// The database has no space. Nothing was changed.
    Full(String),
    /// It will not be carried out, however often it is repeated.
    Refused(String),
}

/// As who a process wants to be a node.
#[derive(Clone, Copy, Debug)]
pub(in crate::storage) enum Claimant {
    /// As this node itself, which gets this id if it is new.
    Itself(NodeId),
    /// As another node, in place of the process that made this start and is given up: it may still be connected.
    InPlaceOf(NodeIncarnation),
}

impl Claimant {
    /// Whether the process that was the node last, at its start `starts`, may lose it although it is connected.
    fn deposes(self, starts: u64) -> bool {
        matches!(self, Claimant::InPlaceOf(gone) if gone.incarnation.0 == starts)
    }

    /// Nobody waits for a node that is in use: either it has come back, or another member takes over from it.
    fn in_use(self, reason: String) -> Failure {
        match self {
            Claimant::Itself(_) => Failure::Away(reason),
            Claimant::InPlaceOf(_) => Failure::Refused(reason),
        }
    }
}

/// A database, and how to be one of its nodes.
pub(super) trait Server: Send + 'static {
    /// One connection.
    type Session: Session;

    /// Whether the database may have a limit that [`Request::Measure`] finds.
    const IS_MEASURABLE: bool = false;

    /// Makes this process the one that may write as the node, and counts a start of that node.
    async fn claim(&mut self, claimant: Claimant) -> Result<Claimed, Failure>;

    /// Connects. From now on, this is the only connection for its purpose that may change something.
    async fn connect(&self, purpose: Purpose) -> Result<Self::Session, Failure>;
}

/// A connection to a database.
pub(super) trait Session {
    /// Does what is asked, durably. Returns bytes if some were asked for.
    async fn carry_out(&mut self, request: &Request) -> Result<Bytes, Failure>;

    /// The length of a file, 0 if there is none.
    async fn length(&mut self, file: FileName) -> Result<u64, Failure>;
}

/// What a process finds when it becomes a node.
pub(super) struct Claimed {
    pub origin: NodeIncarnation,
    /// All files with their lengths.
    pub files: BTreeMap<FileName, u64>,
}

/// The files of one node in a database. Clones share them.
#[derive(Clone)]
pub(in crate::storage) struct Database {
    log: mpsc::UnboundedSender<Job>,
    bulk: mpsc::UnboundedSender<Job>,
    read: mpsc::UnboundedSender<Job>,
    known: Arc<Known>,
    is_measurable: bool,
}

struct Job {
    request: Request,
    done: oneshot::Sender<io::Result<Bytes>>,
}

/// What the threads of the process know of the database.
#[derive(Default)]
struct Known {
    /// Nobody else changes the files, so their lengths need not be asked for.
    files: Mutex<BTreeMap<FileName, u64>>,
    /// Why requests wait, for each purpose that has some waiting.
    troubles: Mutex<BTreeMap<Purpose, String>>,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Known {
    fn length(&self, file: FileName) -> Option<u64> {
        locked(&self.files).get(&file).copied()
    }

    /// This was carried out.
    fn note(&self, request: &Request) {
        let mut files = locked(&self.files);
        match request {
            Request::Write { file, offset, bytes } => {
                files.insert(*file, offset + bytes.len() as u64);
            }
            Request::Truncate { file, length: 0 } => {
                files.remove(file);
            }
            Request::Truncate { file, length } => {
                if let Some(known) = files.get_mut(file) {
                    *known = (*known).min(*length);
                }
            }
            Request::Rename { from, to } => {
                if let Some(length) = files.remove(from) {
                    files.insert(*to, length);
                }
            }
            Request::Connect | Request::Read(_) | Request::RaiseStart(_) | Request::Measure => {}
        }
    }

    fn waits(&self, purpose: Purpose, reason: String) {
        let mut troubles = locked(&self.troubles);
        if troubles.is_empty() {
            tracing::warn!(reason, "the database does not answer: what has to be stored waits for it");
        }
        troubles.insert(purpose, reason);
    }

    fn answers(&self, purpose: Purpose) {
        let mut troubles = locked(&self.troubles);
        if troubles.remove(&purpose).is_some() && troubles.is_empty() {
            tracing::info!("the database answers again");
        }
    }
}

impl Database {
    /// Connects to `server` on a new thread and becomes its node.
    ///
    /// # Errors
    /// If the database cannot be used, or does not answer within [`limits::DATABASE_START_PATIENCE`], or if another process uses the
    /// node's files.
    pub(super) async fn open<S: Server>(mut server: S, claimant: Claimant) -> io::Result<(Database, NodeIncarnation)> {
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
                let known = Arc::new(Known { files: Mutex::new(claimed.files), ..Known::default() });
                let (log, log_lane) = Lane::new(Purpose::Log, &server, &known);
                let (bulk, bulk_lane) = Lane::new(Purpose::Bulk, &server, &known);
                let (read, read_lane) = Lane::new(Purpose::Read, &server, &known);
                let _ = tell
                    .send(Ok((Database { log, bulk, read, known, is_measurable: S::IS_MEASURABLE }, claimed.origin)));
                tokio::join!(log_lane.run(), bulk_lane.run(), read_lane.run());
            });
        })?;
        told.await.unwrap_or_else(|_| Err(stopped()))
    }

    /// Counts the node's next start from `start`, if that is higher: soon, or when the database answers again.
    pub(in crate::storage) fn raise_start(&self, start: u64) {
        drop(self.ask(&self.bulk, Request::RaiseStart(start)));
    }

    fn lane(&self, file: FileName) -> &mpsc::UnboundedSender<Job> {
        match file {
            FileName::Segment(_) => &self.log,
            FileName::Snapshot(..)
            | FileName::Partial(..)
            | FileName::Identity
            | FileName::IdentityCopy
            | FileName::NewIdentity => &self.bulk,
        }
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
        let troubles = locked(&self.known.troubles);
        troubles.values().next().map(|reason| format!("the database does not answer: {reason}"))
    }

    fn space(&self) -> Pending<Space> {
        let measured = self.is_measurable.then(|| self.ask(&self.read, Request::Measure));
        let known = self.known.clone();
        Box::pin(async move {
            let mut answer = match measured {
                Some(measured) => measured.await?,
                None => Bytes::new(),
            };
            let own_bytes = locked(&known.files).values().sum();
            Ok(match [(); 3].map(|()| answer.try_get_u64().ok()) {
                [Some(size_bytes), Some(free_bytes), Some(reserve_bytes)] => {
                    Space { size_bytes, free_bytes, own_bytes, reserve_bytes }
                }
                _ => Space::unlimited(own_bytes),
            })
        })
    }

    fn list(&self) -> Pending<Vec<(FileName, u64)>> {
        let files = locked(&self.known.files).iter().map(|(file, length)| (*file, *length)).collect();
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

    fn spill(&self, _pieces: Vec<Bytes>) -> Pending<Vec<Bytes>> {
        Box::pin(ready(Err(io::ErrorKind::Unsupported.into())))
    }

    fn touch(&self, _pieces: Vec<Bytes>) -> Pending<()> {
        Box::pin(ready(Ok(())))
    }

    fn write(
        &self,
        file: FileName,
        offset: u64,
        buffers: Vec<Bytes>,
        _durability: Durability,
    ) -> Pin<Box<dyn Future<Output = Result<(), WriteError>>>> {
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

/// Becomes the node, as soon as the database answers and no other process is that node.
async fn claim(server: &mut impl Server, claimant: Claimant) -> io::Result<Claimed> {
    let begun = Instant::now();
    let mut told = false;
    loop {
        let reason = match timeout(limits::DATABASE_ANSWER_PATIENCE, server.claim(claimant)).await {
            Ok(Ok(claimed)) => return Ok(claimed),
            Ok(Err(Failure::Refused(reason))) => return Err(io::Error::other(reason)),
            Ok(Err(Failure::Away(reason) | Failure::Full(reason))) => reason,
            Err(_) => no_answer(),
        };
        if begun.elapsed() > limits::DATABASE_START_PATIENCE {
            return Err(io::Error::other(reason));
        }
        if !std::mem::replace(&mut told, true) {
            tracing::warn!(reason, "the database cannot be used yet; trying again");
        }
        sleep(limits::DATABASE_RETRY).await;
    }
}

fn no_answer() -> String {
    format!("no answer within {} seconds", limits::DATABASE_ANSWER_PATIENCE.as_secs())
}

/// Carries out the requests for one purpose.
struct Lane<S: Server> {
    purpose: Purpose,
    server: Rc<S>,
    session: Option<S::Session>,
    known: Arc<Known>,
    jobs: mpsc::UnboundedReceiver<Job>,
    /// Where the last bytes were written.
    written: Option<FileName>,
}

impl<S: Server> Lane<S> {
    fn new(purpose: Purpose, server: &Rc<S>, known: &Arc<Known>) -> (mpsc::UnboundedSender<Job>, Lane<S>) {
        let (sender, jobs) = mpsc::unbounded_channel();
        (sender, Lane { purpose, server: server.clone(), session: None, known: known.clone(), jobs, written: None })
    }

    /// Runs until the last [`Database`] is dropped.
    async fn run(mut self) {
        if self.purpose == Purpose::Log {
            let _ = self.carry_out(&Request::Connect).await;
        }
        loop {
            match timeout(limits::DATABASE_LOOK, self.jobs.recv()).await {
                Ok(Some(Job { request, done })) => {
                    let _ = done.send(self.carry_out(&request).await);
                }
                Ok(None) => return,
                // The connection of the log shows other processes that this one lives.
                Err(_) if self.purpose == Purpose::Log => {
                    // Whoever writes next gets the error.
                    let _ = self.carry_out(&Request::Connect).await;
                }
                Err(_) => {}
            }
        }
    }

    /// Does what is asked, however long the database is away.
    async fn carry_out(&mut self, request: &Request) -> io::Result<Bytes> {
        let (known, purpose) = (self.known.clone(), self.purpose);
        // Also what removes a write that was refused: a full database might refuse that, too.
        if let Request::Truncate { file, length } = request
            && known.length(*file).is_none_or(|known| known <= *length)
        {
            return Ok(Bytes::new());
        }
        let mut attempts = 0;
        loop {
            let outcome = {
                let mut attempt = pin!(timeout(patience(request), self.attempt(request)));
                tokio::select! {
                    outcome = &mut attempt => outcome,
                    () = sleep(limits::DATABASE_SLOW_AFTER) => {
                        known.waits(purpose, format!("no answer for {} seconds", limits::DATABASE_SLOW_AFTER.as_secs()));
                        attempt.await
                    }
                }
            };
            let reason = match outcome {
                Ok(Ok(bytes)) => {
                    self.known.note(request);
                    match request {
                        Request::Write { file, .. } | Request::Rename { to: file, .. } => self.written = Some(*file),
                        _ => {}
                    }
                    self.known.answers(self.purpose);
                    return Ok(bytes);
                }
                Ok(Err(Failure::Full(reason))) => {
                    self.known.answers(self.purpose);
                    if attempts > 0 {
                        // An earlier attempt may have been carried out.
                        self.known.note(request);
                    }
                    return Err(io::Error::new(io::ErrorKind::StorageFull, reason));
                }
                Ok(Err(Failure::Refused(reason))) => {
                    self.session = None;
                    self.known.answers(self.purpose);
                    return Err(io::Error::other(reason));
                }
                Ok(Err(Failure::Away(reason))) => reason,
                Err(_) => no_answer(),
            };
            self.session = None;
            if self.jobs.is_closed() {
                return Err(stopped());
            }
            // A connection that ended while nobody needed it is replaced at once.
            if attempts > 0 {
                self.known.waits(self.purpose, reason);
                sleep(limits::DATABASE_RETRY).await;
            }
            attempts += 1;
        }
    }

    async fn attempt(&mut self, request: &Request) -> Result<Bytes, Failure> {
        if self.session.is_none() {
            let mut session = self.server.connect(self.purpose).await?;
            let changed = match request {
                Request::Truncate { file, .. } | Request::Rename { from: file, .. } => Some(*file),
                _ => None,
            };
            // An earlier attempt may have made that file shorter already.
            if self.written != changed {
                self.confirm(&mut session).await?;
            }
            self.session = Some(session);
        }
        let Some(session) = &mut self.session else { return Err(Failure::Away("not connected".to_owned())) };
        if let Request::Write { file, offset, .. } = request
            && self.known.length(*file).is_some_and(|length| *offset < length)
        {
            let cut = Request::Truncate { file: *file, length: *offset };
            session.carry_out(&cut).await?;
            self.known.note(&cut);
        }
        session.carry_out(request).await
    }

    /// Checks on a new connection that the database still has the last thing that it confirmed on the one before.
    async fn confirm(&self, session: &mut S::Session) -> Result<(), Failure> {
        let Some((file, length)) = self.written.and_then(|file| Some((file, self.known.length(file)?))) else {
            return Ok(());
        };
        let found = session.length(file).await?;
        if found >= length {
            return Ok(());
        }
        Err(Failure::Refused(format!(
            "the database has lost what it had confirmed: {} has {found} bytes and had {length}. Has another server taken over that \
             did not have everything yet?",
            file.to_file_name()
        )))
    }
}

/// Why a process may not become a node yet.
fn in_use(node: &str, address: &str) -> String {
    format!(
        "node {node} is in use by another process, which is connected from {address}: stop that one, or give this one another node.name"
    )
}

/// Why nobody can take the place of a node.
fn unknown(node: &str) -> Failure {
    Failure::Refused(format!("it has no state of node {node}: does that node store its state elsewhere?"))
}

fn taken(node: &str) -> String {
    format!("another process became node {node} at the same moment")
}

/// Why a process is a node no longer.
fn fenced(node: &str) -> String {
    format!(
        "another process has become node {node} in the database, or the node was deleted: this one can store nothing more until it is started again"
    )
}

/// A later connection may have been made by this process, too: connecting again tells.
fn replaced() -> Failure {
    Failure::Away("a later connection has replaced this one".to_owned())
}

/// How long to wait for an answer: longer where much is sent.
fn patience(request: &Request) -> Duration {
    let bytes = match request {
        Request::Write { bytes, .. } => bytes.len() as u64,
        _ => 0,
    };
    limits::DATABASE_ANSWER_PATIENCE + Duration::from_secs(bytes / limits::DATABASE_BYTES_PER_SECOND_MIN)
}
