//! Takes a login through the sources, in their order, until one accepts it or denies it for good.
//!
//! The outage of a source does not keep out the users of later ones, unless it has denied their credentials before. A login that no
//! other source accepts is then not wrong, but undecided.

mod repetition;

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::task::spawn_local;
use tokio::time::{Instant, timeout};

pub(super) use self::repetition::Repetition;
use super::gate::{Answer, Answered, Caller, Class, Failure};
use super::{Entry, Gate, Kind, Sources, Subject, Unavailable, Values, executor};
use crate::checking::Task;
use crate::limits::{SOURCE_GRACE, SOURCE_TIMEOUTS_MAX};
use crate::{Checked, Credentials, HashId, Login, PasswordChecker, Proof, Proofs, Verdict};

/// One login.
pub struct Attempt {
    /// The client.
    pub subject: Arc<Subject>,
    /// Its password, or its Authentication Data.
    pub password: Vec<u8>,
    pub(super) purpose: Purpose,
    /// The memory that the client uses while it waits.
    pub(super) bytes: usize,
    /// What a refusal computes in place of the decoys of the password file.
    pub(super) decoys: RefCell<Option<Proofs>>,
    /// No client makes it: it only shows whether the server answers.
    is_repeated: bool,
    checker: PasswordChecker,
    verdict: RefCell<Option<oneshot::Sender<Verdict>>>,
}

/// What a client has sent.
pub enum Purpose {
    /// A password, with what the password file has for its user name.
    Password(Proofs),
    /// A token as Authentication Data, which only issuers are asked about.
    Token,
    /// A certificate of this user, which only stored users are asked about.
    Certificate(Arc<str>),
}

/// What one source says of a login. The reasons are for administrators alone.
#[derive(Clone, Debug)]
pub enum LoginReply {
    /// The client is accepted.
    Accepted(Box<Login>),
    /// The client is refused.
    Denied(&'static str),
    /// The client is not one of this source.
    Unknown(&'static str),
    /// The source does not answer.
    Unavailable,
    /// Too many passwords wait to be checked.
    Busy,
}

impl Sources {
    /// Starts a login. `bytes` is the memory that the client uses while it waits.
    pub fn log_in(
        &self,
        checker: &PasswordChecker,
        subject: Arc<Subject>,
        password: &[u8],
        purpose: Purpose,
        bytes: usize,
    ) -> Checked {
        // Both are in the CONNECT, which waits, and in the attempt.
        let bytes = bytes + 2 * (subject.username().len() + password.len());
        let Some(reservation) = checker.reserve(subject.ip(), bytes) else { return Checked::Busy };
        let is_asked = |entry: &&Arc<Entry>| match purpose {
            Purpose::Password(_) => true,
            Purpose::Token => entry.issuer().is_some(),
            Purpose::Certificate(_) => entry.settings.kind == Kind::StoredUsers,
        };
        let entries: Vec<Arc<Entry>> = self.of_logins().filter(is_asked).cloned().collect();
        let (sender, receiver) = oneshot::channel();
        let (password, checker, verdict) = (password.to_vec(), checker.clone(), RefCell::new(Some(sender)));
        let decoys = RefCell::default();
        let attempt = Attempt { subject, password, purpose, bytes, decoys, is_repeated: false, checker, verdict };
        // Without a server to ask, stored users log in on their workers, like those of a file.
        let is_local = self.stored_users().is_some() && entries.iter().all(|entry| !entry.role().is_remote);
        let sources = self.clone();
        let task = async move || {
            let attempt = Rc::new(attempt);
            let mut verdict = decide(&entries, &attempt).await;
            if let Verdict::Login(login) = &mut verdict
                && let Some(stored) = sources.stored_users().filter(|_| !sources.access.uses_unverified_user_names)
                && stored.note_namesake(login, &attempt).await.is_err()
            {
                verdict = Verdict::Outage(super::stored::NAME.into());
            }
            drop(reservation);
            let _ = attempt.verdict.take().map(|sender| sender.send(verdict));
        };
        if is_local {
            drop(spawn_local(task()))
        } else {
            executor::spawn(task)
        }
        Checked::Wait(receiver)
    }
}

async fn decide(entries: &[Arc<Entry>], attempt: &Rc<Attempt>) -> Verdict {
    let (address, username) = (attempt.subject.ip(), attempt.subject.username());
    if attempt.checker.is_delayed(address, username, Instant::now()) && attempt.compute(|| ()).await.is_none() {
        return Verdict::Busy;
    }
    let (mut tally, mut postponed) = (Tally::default(), Vec::new());
    for (index, entry) in entries.iter().enumerate() {
        let is_last = index + 1 == entries.len();
        let may_be_passed = || !is_last && !entry.gate.has_denied(attempt);
        let asking = ask(entry.clone(), attempt.clone(), is_last);
        let began = Instant::now();
        let reply = if entry.is_down() && may_be_passed() {
            let mut task = spawn_local(asking);
            let Ok(reply) = timeout(SOURCE_GRACE, &mut task).await else {
                tally.has_passed_outage |= entry.can_block();
                postponed.push((entry, task));
                continue;
            };
            reply.unwrap_or(LoginReply::Unavailable)
        } else {
            asking.await
        };
        let stops = match reply {
            LoginReply::Denied(_) => entry.settings.options.stops_at_denial,
            // A server that answers others is up, and only too slow for this client.
            LoginReply::Unavailable if entry.has_timed_out(began) && entry.gate.has_answered_since(began) => true,
            LoginReply::Unavailable => !may_be_passed(),
            _ => false,
        };
        match tally.add(entry, reply, attempt) {
            Some(verdict) => return verdict,
            None if stops => break,
            None => {}
        }
    }
    for (entry, task) in postponed {
        if let Some(verdict) = tally.add(entry, task.await.unwrap_or(LoginReply::Unavailable), attempt) {
            return verdict;
        }
    }
    tally.refuse(attempt).await
}

async fn ask(entry: Arc<Entry>, attempt: Rc<Attempt>, is_last: bool) -> LoginReply {
    let guards_others = !is_last && entry.role().is_remote && entry.settings.options.stops_at_denial;
    let began = Instant::now();
    let mut reply = entry.source.log_in(&attempt, &entry.gate).await;
    // One failed request must not let a later source accept a client that this one would deny.
    if guards_others && matches!(reply, LoginReply::Unavailable) && !entry.has_timed_out(began) && !entry.is_down() {
        reply = entry.source.log_in(&attempt, &entry.gate).await;
    }
    match reply {
        LoginReply::Unavailable if entry.has_timed_out(began) && !entry.gate.has_answered_since(began) => {
            entry.timeouts.fetch_add(1, Ordering::Relaxed);
        }
        _ => entry.timeouts.store(0, Ordering::Relaxed),
    }
    if guards_others && !matches!(reply, LoginReply::Unavailable | LoginReply::Busy) {
        entry.gate.note_denial(&attempt, matches!(reply, LoginReply::Denied(_)));
    }
    if entry.has_server() && matches!(reply, LoginReply::Accepted(_)) {
        entry.note_acceptance(&attempt);
    }
    reply
}

impl Entry {
    /// Whether its server cannot be reached, or hangs. A server that fails quickly delays nobody, and may well answer the next login.
    fn is_down(&self) -> bool {
        self.gate.is_unreachable() || self.timeouts.load(Ordering::Relaxed) >= SOURCE_TIMEOUTS_MAX
    }

    /// Whether it passes its questions on to a server or a database.
    fn has_server(&self) -> bool {
        self.role().is_remote && self.issuer().is_none()
    }

    /// Whether it is a server or a database whose denial keeps out the users of later sources.
    pub(crate) fn can_block(&self) -> bool {
        self.has_server() && self.settings.options.stops_at_denial
    }

    fn has_timed_out(&self, began: Instant) -> bool {
        let timeout = self.settings.options.timeout;
        !timeout.is_zero() && began.elapsed() >= timeout
    }
}

/// The replies that have not accepted a login.
#[derive(Default)]
struct Tally {
    reasons: Vec<(Arc<str>, &'static str)>,
    is_denied: bool,
    unavailable: Option<Arc<str>>,
    /// A source that [can block](Entry::can_block) was asked.
    has_passed_server: bool,
    /// Such a source has not answered.
    has_passed_outage: bool,
}

impl Tally {
    /// Returns the verdict, if this reply is one.
    fn add(&mut self, entry: &Entry, reply: LoginReply, attempt: &Attempt) -> Option<Verdict> {
        let name = entry.settings.name.clone();
        self.is_denied |= matches!(reply, LoginReply::Denied(_));
        self.has_passed_server |= entry.can_block();
        self.has_passed_outage |= entry.can_block() && matches!(reply, LoginReply::Unavailable);
        match reply {
            LoginReply::Accepted(login) => {
                let has_passed_outage = self.has_passed_outage;
                let is_asked_again =
                    matches!(login.proof, Proof::Server) || self.has_passed_server || has_passed_outage;
                let credentials = is_asked_again.then(|| {
                    let (username, password) = (attempt.subject.username.clone(), attempt.password[..].into());
                    Arc::new(Credentials { username, password, has_passed_outage })
                });
                return Some(Verdict::Login(Box::new(Login { source: Some(name), credentials, ..*login })));
            }
            LoginReply::Busy => return Some(Verdict::Busy),
            LoginReply::Unavailable => drop(self.unavailable.get_or_insert(name)),
            LoginReply::Denied("") | LoginReply::Unknown("") => {}
            // The log cuts long texts, and a denial says most.
            LoginReply::Denied(why) => self.reasons.insert(0, (name, why)),
            LoginReply::Unknown(why) => self.reasons.push((name, why)),
        }
        None
    }

    async fn refuse(self, attempt: &Attempt) -> Verdict {
        // Also during an outage, or the passwords of other sources could be guessed without delay.
        if self.is_denied || self.unavailable.is_none() {
            // The time of a refusal does not tell whether the password file has the user.
            if let Purpose::Password(of_file) = &attempt.purpose
                && let decoys = attempt.decoys.take().unwrap_or_else(|| of_file.clone())
                && decoys.own.is_none()
                && !decoys.others.is_empty()
                && attempt.verify(decoys, Task::FileHash).await.is_none()
            {
                return Verdict::Busy;
            }
            attempt.checker.note_failure(attempt.subject.ip(), attempt.subject.username(), Instant::now());
        }
        self.unavailable.map_or(Verdict::Refused(self.reasons), Verdict::Outage)
    }
}

impl Attempt {
    /// The values for placeholders; `None` if the password is not UTF-8.
    pub(super) fn values(&self) -> Option<Values<'_>> {
        Some(Values { password: Some(std::str::from_utf8(&self.password).ok()?), ..Values::of(&self.subject) })
    }

    /// See [`Gate::ask`].
    pub(super) async fn ask<A: Answer>(
        &self,
        gate: &Gate,
        question: &[&[u8]],
        request: impl AsyncFnOnce() -> Result<A, Failure>,
    ) -> Result<Answered<A>, Unavailable> {
        let has_gone = || self.verdict.borrow().as_ref().is_none_or(oneshot::Sender::is_closed);
        let caller = Caller { class: Class::Login, subject: &self.subject, has_gone: &has_gone };
        if self.is_repeated {
            gate.ask_past_cache(caller, request).await
        } else {
            gate.ask(caller, question, request).await
        }
    }

    /// Whether the password matches a hash; `None` if too many passwords wait to be checked.
    pub(super) async fn verify(&self, proofs: Proofs, task: Task) -> Option<bool> {
        self.find_hash(proofs, task).await.map(|hash| hash.is_some())
    }

    /// The same, with the hash that it matches.
    pub(super) async fn find_hash(&self, proofs: Proofs, task: Task) -> Option<Option<HashId>> {
        let client = (self.subject.ip(), self.subject.username());
        let answer = match self.checker.submit(client, proofs, &self.password, task, self.bytes, Instant::now()) {
            Checked::Right(hash) => return Some(Some(hash)),
            Checked::Busy => return None,
            Checked::Wait(answer) => answer,
        };
        let gone = std::future::poll_fn(|context| {
            self.verdict.borrow_mut().as_mut().map_or(std::task::Poll::Ready(()), |sender| sender.poll_closed(context))
        });
        tokio::select! {
            verdict = answer => Some(if let Verdict::Right(hash) = verdict.ok()? { Some(hash) } else { None }),
            () = gone => None,
        }
    }

    /// Runs a function on the threads that check passwords, in the client's turn; `None` if too many wait.
    pub(super) async fn compute<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        let (sender, result) = oneshot::channel();
        self.verify(Proofs::default(), Task::Run(Box::new(move || drop(sender.send(work()))))).await?;
        result.await.ok()
    }
}

impl Answer for LoginReply {
    /// A client that is refused may be enrolled at any moment.
    fn valid_for(&self) -> Duration {
        if let LoginReply::Accepted(login) = self { login.valid_for } else { Duration::ZERO }
    }

    fn user(&self) -> Option<&Arc<str>> {
        if let LoginReply::Accepted(login) = self { Some(&login.user) } else { None }
    }

    fn bytes(&self) -> usize {
        let LoginReply::Accepted(login) = self else { return 0 };
        login.granted.as_ref().map_or(0, |granted| granted.bytes())
    }
}

impl Answered<LoginReply> {
    /// The reply, in which a cached login has the rest of its time.
    pub(super) fn into_reply(mut self) -> LoginReply {
        if let LoginReply::Accepted(login) = &mut self.answer {
            login.valid_for = login.valid_for.saturating_sub(self.age);
        }
        self.answer
    }
}
