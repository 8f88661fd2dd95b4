//! The requests of one purpose: carried out in order on one connection, and repeated on another if that fails.

use std::io;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Duration, Instant, sleep, timeout};

use super::super::FileName;
use super::server::{Failure, Purpose, Request, Server, Session as _, within};
use super::{Known, stopped};
use crate::limits;

pub(super) struct Job {
    pub request: Request,
    pub done: oneshot::Sender<io::Result<Bytes>>,
}

/// Carries out the requests for one purpose.
pub(super) struct Lane<S: Server> {
    purpose: Purpose,
    server: Rc<S>,
    session: Option<S::Session>,
    known: Arc<Known>,
    jobs: mpsc::UnboundedReceiver<Job>,
    /// Where the last bytes were written.
    written: Option<FileName>,
}

impl<S: Server> Lane<S> {
    pub(super) fn new(purpose: Purpose, server: &Rc<S>, known: &Arc<Known>) -> (mpsc::UnboundedSender<Job>, Lane<S>) {
        let (sender, jobs) = mpsc::unbounded_channel();
        (sender, Lane { purpose, server: server.clone(), session: None, known: known.clone(), jobs, written: None })
    }

    /// Runs until the last [`Database`](super::Database) is dropped.
    pub(super) async fn run(mut self) {
        if self.purpose == Purpose::Log {
            self.send_heartbeat().await;
        }
        let watches_standbys = self.purpose == Purpose::Bulk && !self.server.weak_servers().are_accepted;
        let mut checked_at = Instant::now();
        loop {
            if watches_standbys && checked_at.elapsed() >= limits::DATABASE_STANDBY_CHECK_INTERVAL {
                self.check_standbys().await;
                checked_at = Instant::now();
            }
            match timeout(limits::DATABASE_HEARTBEAT_INTERVAL, self.jobs.recv()).await {
                Ok(Some(Job { request, done })) => {
                    let _ = done.send(self.carry_out(&request).await);
                }
                Ok(None) => return,
                Err(_) => self.send_heartbeat().await,
            }
        }
    }

    /// Two lanes send heartbeats, so that a long write on one of them is not taken for the end of the process. Whoever writes next
    /// gets the error.
    async fn send_heartbeat(&mut self) {
        match self.purpose {
            // Repeated like a write, so that an idle node also reports that its database is away.
            Purpose::Log => drop(self.carry_out(&Request::Heartbeat).await),
            Purpose::Bulk => drop(self.attempt(&Request::Heartbeat).await),
            Purpose::Read => {}
        }
    }

    /// Without an answer, the last one stays, and the next request makes a new connection.
    async fn check_standbys(&mut self) {
        let Some(session) = &mut self.session else { return };
        match within(limits::DATABASE_REQUEST_TIMEOUT, S::weak_standbys(session.connection())).await {
            Ok(standbys) => self.known.note_standbys(standbys),
            Err(_) => self.session = None,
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
                let mut attempt = pin!(self.attempt(request));
                tokio::select! {
                    outcome = &mut attempt => outcome,
                    () = sleep(limits::DATABASE_SLOW_AFTER) => {
                        known.is_slow(purpose);
                        attempt.await
                    }
                }
            };
            let reason = match outcome {
                Ok(bytes) => {
                    known.note(request);
                    if let Request::Write { file, .. } | Request::Rename { to: file, .. } = request {
                        self.written = Some(*file);
                    }
                    known.answers(purpose);
                    return Ok(bytes);
                }
                Err(Failure::Full(reason)) => {
                    known.answers(purpose);
                    if attempts > 0 {
                        // An earlier attempt may have been carried out.
                        known.note(request);
                    }
                    return Err(io::Error::new(io::ErrorKind::StorageFull, reason));
                }
                Err(Failure::Refused(reason)) => {
                    known.answers(purpose);
                    return Err(io::Error::other(reason));
                }
                Err(Failure::Away(reason) | Failure::Misconfigured(reason)) => reason,
            };
            if self.jobs.is_closed() {
                return Err(stopped());
            }
            // A connection that ended while nobody needed it is replaced at once.
            if attempts > 0 {
                known.waits(purpose, reason);
                sleep(limits::DATABASE_RETRY).await;
            }
            attempts += 1;
        }
    }

    /// Tries once, and keeps the connection if it can be used again.
    async fn attempt(&mut self, request: &Request) -> Result<Bytes, Failure> {
        let mut session = match self.session.take() {
            Some(session) => session,
            None => self.connect(request).await?,
        };
        let outcome = within(timeout_of(request), self.send(&mut session, request)).await;
        if matches!(outcome, Ok(_) | Err(Failure::Full(_))) {
            self.session = Some(session);
        }
        outcome
    }

    async fn connect(&self, request: &Request) -> Result<S::Session, Failure> {
        let connection = self.server.connect().await?;
        let changed = match request {
            Request::Truncate { file, .. } | Request::Rename { from: file, .. } => Some(*file),
            _ => None,
        };
        let session = async {
            let mut session = self.server.session(connection, self.purpose).await?;
            // An earlier attempt may have made that file shorter already.
            if self.written != changed {
                self.confirm(&mut session).await?;
            }
            Ok(session)
        };
        within(limits::DATABASE_REQUEST_TIMEOUT, session).await
    }

    async fn send(&self, session: &mut S::Session, request: &Request) -> Result<Bytes, Failure> {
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

/// How long to wait for an answer: longer where much is sent.
fn timeout_of(request: &Request) -> Duration {
    let bytes = match request {
        Request::Write { bytes, .. } => bytes.len() as u64,
        _ => 0,
    };
    limits::DATABASE_REQUEST_TIMEOUT + Duration::from_secs(bytes / limits::DATABASE_BYTES_PER_SECOND_MIN)
}
