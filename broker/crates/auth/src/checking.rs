//! Checks passwords on a few separate threads, from a limited queue: workers never wait, and a flood of wrong passwords
//! has a limited cost. A correct password that was verified before, or has a fast hash, is accepted without the queue.
//!
//! The queue is fair: addresses are served round-robin, and so are the users of one address. After several wrong passwords for a
//! user from an address, the next checks are delayed, each time a little longer; a correct password is delayed too, but
//! then accepted.

mod memory;
mod recent;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

use aws_lc_rs::{hmac, rand};
use mqtt_model::flow::{Amount, FairShare, Queue as _, RoundRobin};
use mqtt_runtime::mutex::lock;
use tokio::sync::oneshot;
use tokio::time::Instant;

use self::memory::{Memory, Outcome};
use self::recent::Recent;
use super::passwords::{Passwords, Previous, Proofs};
use super::scram::array;
use super::verified::{Page, VerifiedPasswords};
use crate::limits::{
    CHECK_COPIES_MAX, CHECK_DELAY_MAX, CHECK_DELAY_MIN, CHECK_FAILURES_FREE, CHECK_FAILURES_KNOWN_MAX,
    CHECK_FAILURES_REMEMBERED, CHECK_NAME_BYTES_MAX, CHECK_PENDING_PER_USER_MAX, CHECK_QUEUE_BYTES_MAX,
    CHECK_QUEUE_MAX, SOURCE_LOGINS_MAX,
};
use crate::{HashId, Login};

/// The least time between two searches of a full queue for clients that have gone.
const SWEEP_INTERVAL: Duration = Duration::from_millis(20);

/// The result of asking for a check.
#[derive(Debug)]
pub enum Checked {
    /// The password is known to match this hash, or there is no delay.
    Right(HashId),
    /// A thread will check the password.
    Wait(oneshot::Receiver<Verdict>),
    /// Too many passwords wait to be checked.
    Busy,
}

/// The result of a check.
#[derive(Debug)]
pub enum Verdict {
    /// The password is not that of the password file.
    Wrong,
    /// The password matches this hash, or the delay is over.
    Right(HashId),
    /// A source accepts the client, and names the user.
    Login(Box<Login>),
    /// No source accepts it. Their names and reasons are for the log alone, because a client must not learn them.
    Refused(Vec<(Arc<str>, &'static str)>),
    /// This source does not answer, and no other accepts the client.
    Outage(Arc<str>),
    /// The check could not be made for lack of resources.
    Busy,
}

/// What a thread does in a client's turn.
pub(crate) enum Task {
    /// Decides a login by the password file.
    Login,
    /// Compares with a hash of the password file. Another source may still accept the login, so no failure is counted.
    FileHash,
    /// The same with a hash of another source.
    ForeignHash,
    /// Runs a function.
    Run(Box<dyn FnOnce() + Send>),
}

/// The place of a login that goes through the sources.
pub(crate) struct Reservation {
    shared: Arc<Shared>,
    address: Option<IpAddr>,
    amount: Amount,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        lock(&self.shared.reservations).subtract(&self.address, self.amount);
    }
}

/// The threads, the queue, and the memory of correct and wrong passwords.
#[derive(Clone)]
pub struct PasswordChecker {
    shared: Arc<Shared>,
    has_threads: bool,
    is_inline: bool,
}

struct Shared {
    memory: Memory,
    queue: Mutex<Queue>,
    work: Condvar,
    reservations: Mutex<FairShare<Option<IpAddr>>>,
}

struct Job {
    client: ClientKey,
    /// The check; `None` if the client only waits for its delay to end.
    check: Option<Check>,
    task: Task,
    bytes: usize,
    answer: oneshot::Sender<Verdict>,
}

impl Job {
    fn password(&self) -> Option<(ClientKey, Tag)> {
        self.check.as_ref().map(|check| (self.client.clone(), check.tag))
    }
}

struct Check {
    user: Arc<str>,
    proofs: Proofs,
    password: Vec<u8>,
    tag: Tag,
}

/// A keyed hash under which credentials are remembered.
pub(crate) type Tag = [u8; 32];

/// A key for [`keyed_tag`]; `None` if the system provides no random numbers.
pub(crate) fn random_key() -> Option<hmac::Key> {
    let mut secret = [0; 32];
    rand::fill(&mut secret).ok().map(|()| hmac::Key::new(hmac::HMAC_SHA256, &secret))
}

/// Each part is hashed with its length, so that no two lists have the same input.
pub(crate) fn keyed_tag(key: &hmac::Key, parts: &[&[u8]]) -> Tag {
    let mut context = hmac::Context::with_key(key);
    for part in parts {
        context.update(&(part.len() as u64).to_be_bytes());
        context.update(part);
    }
    array(context.sign().as_ref())
}

/// Address (`None` for this process) and the beginning of the claimed user name.
type ClientKey = (Option<IpAddr>, Box<str>);

fn client_key(peer: Option<IpAddr>, user: &str) -> ClientKey {
    (peer.map(client_network), user[..user.floor_char_boundary(CHECK_NAME_BYTES_MAX)].into())
}

impl PasswordChecker {
    /// Starts this many threads.
    ///
    /// # Errors
    /// If the system cannot start a thread.
    pub fn start(threads: usize) -> std::io::Result<PasswordChecker> {
        let mut checker = PasswordChecker::idle();
        for number in 0..threads.max(1) {
            let shared = checker.shared.clone();
            std::thread::Builder::new().name(format!("password-{number}")).spawn(move || work(&shared))?;
        }
        checker.has_threads = true;
        Ok(checker)
    }

    /// A checker without threads, which checks nothing.
    pub fn idle() -> PasswordChecker {
        let shared = Shared {
            memory: Memory::new(),
            queue: Mutex::default(),
            work: Condvar::new(),
            reservations: Mutex::default(),
        };
        PasswordChecker { shared: Arc::new(shared), has_threads: false, is_inline: false }
    }

    /// A checker for simulations, which hashes on the calling thread and delays nobody.
    pub fn inline() -> PasswordChecker {
        PasswordChecker { is_inline: true, ..PasswordChecker::idle() }
    }

    /// Asks for a check of a password. `bytes` is the memory that the client uses while it waits.
    pub fn check(
        &self,
        peer: Option<IpAddr>,
        user: &str,
        proofs: Proofs,
        password: &[u8],
        bytes: usize,
        now: Instant,
    ) -> Checked {
        // Both are in the CONNECT, which waits, and in the check.
        self.submit((peer, user), proofs, password, Task::Login, bytes + 2 * (user.len() + password.len()), now)
    }

    /// The hash of the password file that a password is known to match.
    pub(crate) fn recognizes(
        &self,
        client: (Option<IpAddr>, &str),
        proofs: Proofs,
        password: &[u8],
        now: Instant,
    ) -> Option<HashId> {
        self.recognize(client, proofs, password, now).ok()
    }

    /// Queues a task, unless the password is known to match.
    pub(crate) fn submit(
        &self,
        client: (Option<IpAddr>, &str),
        proofs: Proofs,
        password: &[u8],
        task: Task,
        bytes: usize,
        now: Instant,
    ) -> Checked {
        let enqueue = |check| self.enqueue(client.0, client.1, Some(check), task, bytes, now);
        self.recognize(client, proofs, password, now).map_or_else(enqueue, Checked::Right)
    }

    /// The hash that a password is known to match, or else the check that it needs.
    fn recognize(
        &self,
        (peer, user): (Option<IpAddr>, &str),
        proofs: Proofs,
        password: &[u8],
        now: Instant,
    ) -> Result<HashId, Check> {
        let tag = self.shared.memory.tag(user, &proofs, password);
        let check = Check { user: user.into(), proofs, password: password.to_vec(), tag };
        if self.shared.memory.recognizes(client_key(peer, user), &check, now) {
            return Ok(self.shared.memory.note_login(&check));
        }
        Err(check)
    }

    /// `None` if too many logins wait for sources, of all clients or of this address.
    pub(crate) fn reserve(&self, peer: Option<IpAddr>, bytes: usize) -> Option<Reservation> {
        let (address, amount) = (peer.map(client_network), Amount::item(bytes));
        let mut reservations = lock(&self.shared.reservations);
        reservations.has_room(&address, amount, Amount { items: SOURCE_LOGINS_MAX, bytes: CHECK_QUEUE_BYTES_MAX }).then(
            || {
                reservations.add(address, amount);
                Reservation { shared: self.shared.clone(), address, amount }
            },
        )
    }

    /// Whether the client has to wait because of its wrong passwords.
    pub(crate) fn is_delayed(&self, peer: Option<IpAddr>, user: &str, now: Instant) -> bool {
        lock(&self.shared.queue).failures.may_try_at(&client_key(peer, user), now) > now
    }

    /// Asks when a user may be authenticated in another way. [`Checked::Right`] means now.
    pub fn turn(&self, peer: Option<IpAddr>, user: &str, bytes: usize, now: Instant) -> Checked {
        if !self.is_delayed(peer, user, now) {
            return Checked::Right(HashId::default());
        }
        self.enqueue(peer, user, None, Task::Login, bytes, now)
    }

    /// Records that the authentication of a user has failed without a check here.
    pub fn note_failure(&self, peer: Option<IpAddr>, user: &str, now: Instant) {
        lock(&self.shared.queue).failures.add(client_key(peer, user), now);
    }

    /// The proofs of the passwords that this node or another has verified.
    pub fn verified(&self) -> &VerifiedPasswords {
        &self.shared.memory.verified
    }

    /// Takes proofs from another node.
    pub fn learn(&self, page: Page, passwords: &Passwords) {
        self.shared.accept_proven(&self.verified().learn(page, passwords));
    }

    /// How many passwords were checked with a slow hash.
    pub fn slow_hashes(&self) -> u64 {
        self.shared.memory.slow_hashes.load(Ordering::Relaxed)
    }

    /// How many logins had a user's previous password.
    pub fn previous_logins(&self) -> u64 {
        self.shared.memory.previous_logins.load(Ordering::Relaxed)
    }

    /// Records such a login without a check here.
    pub(super) fn note_previous(&self, user: &str, previous: &Previous) {
        self.shared.memory.note_previous(user, previous);
    }

    /// How many clients wait for a check. Those that are delayed for wrong passwords do not count.
    pub fn waiting(&self) -> u64 {
        let queue = lock(&self.shared.queue);
        queue.per_address.total().items.saturating_sub(queue.delayed.len()) as u64
    }

    fn enqueue(
        &self,
        peer: Option<IpAddr>,
        user: &str,
        check: Option<Check>,
        task: Task,
        bytes: usize,
        now: Instant,
    ) -> Checked {
        if !self.has_threads && !self.is_inline {
            return Checked::Busy;
        }
        let (answer, wait) = oneshot::channel();
        let job = Job { client: client_key(peer, user), check, task, bytes, answer };
        if self.is_inline {
            run(&self.shared, job);
        } else if !lock(&self.shared.queue).put(job, now) {
            return Checked::Busy;
        }
        self.shared.work.notify_one();
        Checked::Wait(wait)
    }
}

impl Shared {
    /// Accepts the waiting clients for whom there is a new proof: devices that share a user, or that have tried another node before.
    fn accept_proven(&self, users: &[Arc<str>]) {
        let mut queue = lock(&self.queue);
        let users: BTreeSet<_> = users.iter().filter(|user| queue.per_user.by_key().contains_key(*user)).collect();
        if users.is_empty() {
            return;
        }
        let is_proven = |check: &Check| users.contains(&check.user) && self.memory.proves(check);
        let proven = queue.extract(|job| job.check.as_ref().is_some_and(is_proven));
        drop(queue);
        for job in proven {
            let hash = job.check.map(|check| self.memory.note_login(&check));
            let _ = job.answer.send(Verdict::Right(hash.unwrap_or_default()));
        }
    }
}

fn work(shared: &Arc<Shared>) {
    loop {
        run(shared, next(shared));
    }
}

fn run(shared: &Shared, Job { client, check, task, answer, .. }: Job) {
    let Some(check) = check else {
        let _ = answer.send(Verdict::Right(HashId::default()));
        return;
    };
    // A client that has disconnected needs no check, and its password does not count as wrong.
    if answer.is_closed() {
        return;
    }
    let _ = answer.send(match task {
        Task::Run(work) => {
            work();
            Verdict::Right(HashId::default())
        }
        task => judge(shared, client, &check, &task),
    });
}

/// These threads have no runtime, and simulations do not use them, so they read the real time.
fn judge(shared: &Shared, client: ClientKey, check: &Check, task: &Task) -> Verdict {
    match shared.memory.verify(check, !matches!(task, Task::ForeignHash), Instant::now()) {
        Outcome::Wrong => {
            if matches!(task, Task::Login) {
                lock(&shared.queue).failures.add(client, Instant::now());
            }
            return Verdict::Wrong;
        }
        Outcome::NewProof => shared.accept_proven(std::slice::from_ref(&check.user)),
        Outcome::Right => {}
    }
    shared.memory.note_right(client.0, check.tag, Instant::now());
    Verdict::Right(shared.memory.note_login(check))
}

/// Waits for the next job.
fn next(shared: &Shared) -> Job {
    let mut queue = lock(&shared.queue);
    loop {
        let now = Instant::now();
        if let Some(job) = queue.take(now) {
            return job;
        }
        let pause = queue.next_due(now).unwrap_or(Duration::from_secs(60));
        let waited = shared.work.wait_timeout(queue, pause);
        queue = waited.unwrap_or_else(PoisonError::into_inner).0;
    }
}

/// The waiting jobs.
#[derive(Default)]
struct Queue {
    /// Jobs that are not delayed, by address and then by user.
    ready: RoundRobin<Option<IpAddr>, OfAddress>,
    /// Jobs that are delayed because of earlier wrong passwords.
    delayed: BTreeMap<(Instant, u64), Job>,
    per_address: FairShare<Option<IpAddr>>,
    /// The guesses that wait for each user: different passwords, and SCRAM proofs.
    per_client: FairShare<ClientKey>,
    /// The jobs with each password.
    per_password: FairShare<(ClientKey, Tag)>,
    /// The checks for each user, from all addresses.
    per_user: FairShare<Arc<str>>,
    /// When jobs of clients that have gone were last removed.
    swept: Option<Instant>,
    numbered: u64,
    failures: Failures,
}

type OfAddress = RoundRobin<Box<str>, VecDeque<Job>>;

impl Queue {
    /// Adds a job; false if the queue is full.
    fn put(&mut self, job: Job, now: Instant) -> bool {
        if !self.has_room_for(&job) {
            self.sweep(now);
            if !self.has_room_for(&job) {
                return false;
            }
        }
        self.per_address.add(job.client.0, Amount::item(job.bytes));
        if self.copies(&job) == 0 {
            self.per_client.add(job.client.clone(), Amount::item(0));
        }
        if let Some((password, check)) = job.password().zip(job.check.as_ref()) {
            self.per_password.add(password, Amount::item(0));
            self.per_user.add(check.user.clone(), Amount::item(0));
        }
        let at = self.failures.may_try_at(&job.client, now);
        if at > now {
            self.numbered += 1;
            self.delayed.insert((at, self.numbered), job);
        } else {
            self.make_ready(job);
        }
        true
    }

    fn has_room_for(&self, job: &Job) -> bool {
        let limit = Amount { items: CHECK_QUEUE_MAX, bytes: CHECK_QUEUE_BYTES_MAX };
        self.per_address.has_room(&job.client.0, Amount::item(job.bytes), limit)
            && match self.copies(job) {
                0 => self.per_client.of(&job.client).items < CHECK_PENDING_PER_USER_MAX,
                copies => copies < CHECK_COPIES_MAX,
            }
    }

    /// The number of waiting jobs with the password of this one.
    fn copies(&self, job: &Job) -> usize {
        job.password().map_or(0, |password| self.per_password.of(&password).items)
    }

    /// Removes the jobs of clients that have disconnected; seldom, since it goes through all jobs.
    fn sweep(&mut self, now: Instant) {
        if self.swept.is_some_and(|swept| now < swept + SWEEP_INTERVAL) {
            return;
        }
        self.swept = Some(now);
        self.extract(|job| job.answer.is_closed());
    }

    /// Removes and returns some jobs, out of turn.
    fn extract(&mut self, is_wanted: impl Fn(&Job) -> bool) -> Vec<Job> {
        let mut jobs: Vec<Job> = self.delayed.extract_if(.., |_, job| is_wanted(job)).map(|(_, job)| job).collect();
        let mut ready = std::mem::take(&mut self.ready);
        while let Some(job) = ready.pop() {
            if is_wanted(&job) { jobs.push(job) } else { self.make_ready(job) }
        }
        jobs.iter().for_each(|job| self.subtract(job));
        jobs
    }

    /// A job has left the queue.
    fn subtract(&mut self, job: &Job) {
        self.per_address.subtract(&job.client.0, Amount::item(job.bytes));
        if let Some((password, check)) = job.password().zip(job.check.as_ref()) {
            self.per_password.subtract(&password, Amount::item(0));
            self.per_user.subtract(&check.user, Amount::item(0));
        }
        if self.copies(job) == 0 {
            self.per_client.subtract(&job.client, Amount::item(0));
        }
    }

    fn make_ready(&mut self, job: Job) {
        self.ready.queue(job.client.0).queue(job.client.1.clone()).push_back(job);
    }

    /// Removes and returns the next job.
    fn take(&mut self, now: Instant) -> Option<Job> {
        while let Some(due) = self.delayed.first_entry().filter(|entry| entry.key().0 <= now) {
            let job = due.remove();
            self.make_ready(job);
        }
        self.ready.pop().inspect(|job| self.subtract(job))
    }

    /// Time until a delayed job is due.
    fn next_due(&self, now: Instant) -> Option<Duration> {
        self.delayed.first_key_value().map(|((at, _), _)| at.saturating_duration_since(now))
    }
}

/// The number of recent wrong passwords of each client.
struct Failures(Recent<ClientKey, u32>);

impl Default for Failures {
    fn default() -> Failures {
        Failures(Recent::new(CHECK_FAILURES_REMEMBERED, CHECK_FAILURES_KNOWN_MAX))
    }
}

impl Failures {
    fn count(&self, client: &ClientKey, now: Instant) -> u32 {
        self.0.get(client, now).map_or(0, |(times, _)| times)
    }

    fn add(&mut self, client: ClientKey, now: Instant) {
        let times = self.count(&client, now) + 1;
        self.0.insert(client, times, now);
    }

    /// When the next attempt may be checked.
    fn may_try_at(&self, client: &ClientKey, now: Instant) -> Instant {
        match self.0.get(client, now) {
            Some((times, last)) if times > CHECK_FAILURES_FREE => {
                let doublings = (times - CHECK_FAILURES_FREE - 1).min(16);
                last + (CHECK_DELAY_MIN * (1 << doublings)).min(CHECK_DELAY_MAX)
            }
            _ => now,
        }
    }
}

/// Groups addresses: an IPv6 /64 network usually belongs to one customer.
pub(crate) fn client_network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => {
            let bits = address.to_bits() & !u128::from(u64::MAX);
            IpAddr::V6(Ipv6Addr::from_bits(bits))
        }
        v4 => v4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verified::Position;
    use crate::{ScramVerifier, generate_password};

    /// PBKDF2 with few rounds: fast, but still checked by the threads.
    fn proofs() -> Proofs {
        let text = "ann:SCRAM-SHA-256$1:c2FsdA==$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";
        Passwords::parse(text).unwrap().proofs_of("ann")
    }

    #[tokio::test]
    async fn a_right_password_is_known_again_until_its_proof_changes() {
        let checker = PasswordChecker::start(1).unwrap();
        let lines = super::super::hash_password("ann", b"secret", false).unwrap();
        let proofs = || Passwords::parse(&lines).unwrap().proofs_of("ann");
        let now = Instant::now();
        let Checked::Wait(answer) = checker.check(None, "ann", proofs(), b"secret", 0, now) else { panic!() };
        assert!(matches!(answer.await, Ok(Verdict::Right(_))));
        assert!(matches!(checker.check(None, "ann", proofs(), b"secret", 0, now), Checked::Right(_)));
        assert!(matches!(checker.check(None, "bob", proofs(), b"secret", 0, now), Checked::Wait(_)));
        let later = now + Duration::from_secs(365 * 24 * 3600);
        assert!(matches!(checker.check(None, "ann", proofs(), b"secret", 0, later), Checked::Right(_)));
        let changed = Passwords::parse(&super::super::hash_password("ann", b"other", false).unwrap()).unwrap();
        assert!(matches!(checker.check(None, "ann", changed.proofs_of("ann"), b"secret", 0, now), Checked::Wait(_)));
    }

    #[test]
    fn a_guesser_is_not_told_at_once_that_a_remembered_password_is_right() {
        // Without threads nothing is checked, as if the guesser had hung up at once.
        let (checker, now) = (PasswordChecker::idle(), Instant::now());
        let [device, other_device, guesser] = [1, 2, 3].map(|host| Some(IpAddr::from([192, 0, 2, host])));
        checker.verified().add("ann", &proofs().own.unwrap(), b"secret");
        let is_right = |address, password: &[u8]| {
            matches!(checker.check(address, "ann", proofs(), password, 0, now), Checked::Right(_))
        };
        assert!(is_right(device, b"secret"));
        for guess in 0..=CHECK_FAILURES_FREE {
            assert!(!is_right(guesser, &guess.to_be_bytes()) && !is_right(device, guess.to_string().as_bytes()));
        }
        assert!(!is_right(guesser, b"secret"));
        assert!(is_right(device, b"secret"), "a wrong device keeps no right one at its address out");
        assert!(is_right(other_device, b"secret"));
    }

    /// `ann` with the password `secret`, and a hash that takes milliseconds.
    fn slow_file() -> Passwords {
        Passwords::parse(&format!("ann:{}", ScramVerifier::of(b"secret", b"salt"))).unwrap()
    }

    fn check_ann(checker: &PasswordChecker, file: &Passwords, host: u8, password: &str) -> Checked {
        let address = Some(IpAddr::from([192, 0, 2, host]));
        checker.check(address, "ann", file.proofs_of("ann"), password.as_bytes(), 0, Instant::now())
    }

    #[tokio::test]
    async fn devices_that_share_a_right_or_a_wrong_password_cost_one_hash() {
        let (checker, file) = (PasswordChecker::start(4).unwrap(), slow_file());
        for (password, hashes) in [("secret", 1), ("outdated", 2)] {
            let checks: Vec<_> = (0..100).map(|host| check_ann(&checker, &file, host, password)).collect();
            for check in checks {
                let is_right = match check {
                    Checked::Right(_) => true,
                    Checked::Wait(answer) => matches!(answer.await.unwrap(), Verdict::Right(_)),
                    Checked::Busy => panic!("the queue has room"),
                };
                assert_eq!(is_right, password == "secret");
            }
            assert_eq!(checker.slow_hashes(), hashes);
        }
    }

    #[test]
    fn a_device_that_has_tried_often_leaves_the_queue_when_another_node_has_verified_it() {
        let stuck = || PasswordChecker { has_threads: true, ..PasswordChecker::idle() };
        let (checker, other, file) = (stuck(), stuck(), slow_file());
        (0..20).for_each(|_| drop(check_ann(&checker, &file, 1, "secret")));
        let Checked::Wait(mut right) = check_ann(&checker, &file, 1, "secret") else { panic!() };
        let Checked::Wait(mut wrong) = check_ann(&checker, &file, 1, "wrong") else { panic!() };

        // On the other node, the client hangs up while its password is hashed.
        let client = check_ann(&other, &file, 1, "secret");
        let job = next(&other.shared);
        drop(client);
        judge(&other.shared, job.client, &job.check.unwrap(), &job.task);

        checker.learn(other.verified().page(Position::default(), &[]), &file);
        assert!(matches!(right.try_recv(), Ok(Verdict::Right(_))));
        assert!(matches!(wrong.try_recv(), Err(oneshot::error::TryRecvError::Empty)));
        assert!(matches!(check_ann(&checker, &file, 1, "secret"), Checked::Right(_)));
    }

    #[test]
    fn a_generated_password_needs_no_thread_unless_its_address_guesses() {
        let (password, lines) = generate_password("ann", true).unwrap();
        let (checker, file) = (PasswordChecker::idle(), Passwords::parse(&lines).unwrap());
        assert!(file.scram_of("ann").unwrap().is_of(password.as_bytes()));
        assert!(matches!(check_ann(&checker, &file, 1, &password), Checked::Right(_)));
        for guess in (0..=CHECK_FAILURES_FREE).map(|guess| guess.to_string()).chain([password]) {
            assert!(matches!(check_ann(&checker, &file, 2, &guess), Checked::Busy));
        }
    }

    fn job(address: Option<&str>, user: &str) -> (Job, oneshot::Receiver<Verdict>) {
        let (answer, wait) = oneshot::channel();
        let client = (address.map(|address| client_network(address.parse().unwrap())), user.into());
        (Job { client, check: None, task: Task::Login, bytes: 1, answer }, wait)
    }

    fn is_empty(queue: &Queue) -> bool {
        let totals =
            [queue.per_address.total(), queue.per_client.total(), queue.per_password.total(), queue.per_user.total()];
        queue.ready.is_empty() && totals == [Amount::default(); 4]
    }

    /// The job of a client that stays connected.
    fn waits((job, client): (Job, oneshot::Receiver<Verdict>), clients: &mut Vec<oneshot::Receiver<Verdict>>) -> Job {
        clients.push(client);
        job
    }

    #[test]
    fn k13_guessers_that_have_hung_up_and_devices_with_the_same_password_keep_nobody_out() {
        let (mut queue, now, mut clients) = (Queue::default(), Instant::now(), Vec::new());
        let with = |tag: u8, job: Job| Job {
            check: Some(Check { user: "ann".into(), proofs: proofs(), password: Vec::new(), tag: [tag; 32] }),
            ..job
        };
        for guess in 0..CHECK_PENDING_PER_USER_MAX as u8 {
            // Half of them are delayed.
            if usize::from(guess) == CHECK_PENDING_PER_USER_MAX / 2 {
                (0..20).for_each(|_| queue.failures.add(client_key(None, "ann"), now));
            }
            assert!(queue.put(with(guess, job(None, "ann").0), now));
        }
        for device in 0..1_000 {
            assert!(queue.put(with(u8::MAX, waits(job(None, "ann"), &mut clients)), now), "{device}");
        }
        assert_eq!(std::iter::from_fn(|| queue.take(now + CHECK_DELAY_MAX)).count(), 1_000);
        assert!(is_empty(&queue));
    }

    #[test]
    fn addresses_and_their_users_are_served_round_robin() {
        let (mut queue, now) = (Queue::default(), Instant::now());
        for (address, user, count) in [("192.0.2.1", "ann", 5), ("192.0.2.1", "bob", 2), ("192.0.2.2", "cat", 2)] {
            for _ in 0..count {
                assert!(queue.put(job(Some(address), user).0, now));
            }
        }
        let order: Vec<String> = std::iter::from_fn(|| queue.take(now)).map(|job| job.client.1.to_string()).collect();
        assert_eq!(order.join(" "), "ann cat bob cat ann bob ann ann ann");
        assert!(is_empty(&queue));
    }

    #[test]
    fn many_of_one_address_are_not_refused_and_too_many_of_one_user_are() {
        let (mut queue, now, mut clients) = (Queue::default(), Instant::now(), Vec::new());
        for number in 0..600 {
            assert!(queue.put(job(Some("192.0.2.1"), &format!("device-{number}")).0, now), "{number}");
        }
        let of_one = (0..).take_while(|_| queue.put(waits(job(Some("192.0.2.2"), "ann"), &mut clients), now)).count();
        assert_eq!(of_one, CHECK_PENDING_PER_USER_MAX);
        assert!(queue.put(job(Some("192.0.2.2"), "bob").0, now), "the others of the address may");
        let (mut large, _) = job(None, "large");
        large.bytes = CHECK_QUEUE_BYTES_MAX;
        assert!(!queue.put(large, now));
    }

    #[test]
    fn k13_addresses_that_take_all_they_can_get_leave_room_for_another() {
        for bytes in [1, 256 << 10] {
            let (mut queue, now, mut clients) = (Queue::default(), Instant::now(), Vec::new());
            for address in ["192.0.2.1", "192.0.2.2", "192.0.2.3"] {
                let mut of_user =
                    |number: u32| Job { bytes, ..waits(job(Some(address), &number.to_string()), &mut clients) };
                assert!((0..).take_while(|number| queue.put(of_user(*number), now)).count() > 10);
            }
            assert!(queue.put(Job { bytes, ..job(Some("192.0.2.4"), "ann").0 }, now));
        }
    }

    #[test]
    fn k13_little_is_remembered_of_a_long_user_name() {
        let checker = PasswordChecker::idle();
        checker.note_failure(None, &format!("x{}", "ä".repeat(30_000)), Instant::now());
        let queue = lock(&checker.shared.queue);
        assert_eq!(queue.failures.0.keys().map(|(_, user)| user.len()).sum::<usize>(), CHECK_NAME_BYTES_MAX - 1);
    }

    #[test]
    fn who_is_wrong_waits_longer_each_time_as_that_user_from_that_address_alone() {
        let (mut failures, start) = (Failures::default(), Instant::now());
        let client = |address: &str, user: &str| (Some(client_network(address.parse().unwrap())), Box::from(user));
        let wrong = client("192.0.2.1", "ann");
        let mut delays = Vec::new();
        for _ in 0..CHECK_FAILURES_FREE + 12 {
            failures.add(wrong.clone(), start);
            delays.push(failures.may_try_at(&wrong, start) - start);
        }
        assert!(delays[..CHECK_FAILURES_FREE as usize].iter().all(Duration::is_zero));
        assert_eq!(delays[CHECK_FAILURES_FREE as usize], CHECK_DELAY_MIN);
        assert!(delays.is_sorted());
        assert_eq!(delays.last(), Some(&CHECK_DELAY_MAX));
        for other in [client("192.0.2.1", "bob"), client("192.0.2.2", "ann")] {
            assert_eq!(failures.may_try_at(&other, start), start);
        }
        let later = start + CHECK_FAILURES_REMEMBERED;
        assert_eq!(failures.may_try_at(&wrong, later), later);
    }

    #[tokio::test]
    async fn a_right_password_is_right_however_many_wrong_ones_came_before() {
        let checker = PasswordChecker::start(1).unwrap();
        let lines = super::super::hash_password("ann", b"secret", false).unwrap();
        let right = Passwords::parse(&lines).unwrap();
        let address = Some("192.0.2.1".parse().unwrap());
        for attempt in 0..CHECK_FAILURES_FREE + 3 {
            let check = checker.check(address, "ann", proofs(), &attempt.to_be_bytes(), 0, Instant::now());
            let Checked::Wait(answer) = check else { panic!("attempt {attempt}") };
            assert!(matches!(answer.await, Ok(Verdict::Wrong)));
        }
        let start = Instant::now();
        assert!(matches!(checker.turn(address, "ann", 0, start), Checked::Wait(_)), "so does another way to prove it");
        assert!(matches!(checker.turn(address, "bob", 0, start), Checked::Right(_)));
        let check = checker.check(address, "ann", right.proofs_of("ann"), b"secret", 0, start);
        let Checked::Wait(answer) = check else { panic!() };
        assert!(matches!(answer.await, Ok(Verdict::Right(_))));
        assert!(start.elapsed() >= CHECK_DELAY_MIN);
    }

    #[test]
    fn a_network_of_one_customer_is_one() {
        let of = |address: &str| client_network(address.parse().unwrap());
        assert_eq!(of("2001:db8::1"), of("2001:db8::ffff:1"));
        assert_ne!(of("2001:db8::1"), of("2001:db8:0:1::1"));
        assert_eq!(of("::ffff:192.0.2.1"), of("192.0.2.1"));
    }
}
