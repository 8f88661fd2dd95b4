//! Computes the hashes of chosen passwords on another thread, since each takes as long as many reconciles.
//!
//! The passwords that one reconcile brings are a batch. The newest batch comes first, so that a new user or a changed password does not
//! wait for thousands of others.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use tokio::{
    sync::{Notify, Semaphore},
    time::Instant,
};

use super::{Task, wakeups::Wakeup};
use crate::{
    mutex::lock,
    users::password_hash::{Password, Salt},
};

/// While many passwords wait, their hashes are handed over at this interval: each time, all brokers have to read their files again.
const HANDOVER_INTERVAL: Duration = Duration::from_secs(15);

/// The operator computes one hash at a time, and brokers take turns.
static PROCESSOR: Semaphore = Semaphore::const_new(1);

/// The passwords of one broker that wait for their hash.
pub(super) struct HashQueue {
    shared: Arc<Shared>,
    _task: Task,
}

/// A password to hash.
pub(super) struct Job {
    pub password: Password,
    /// The user cannot connect until it is done.
    pub is_urgent: bool,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    has_jobs: Notify,
}

#[derive(Default)]
struct State {
    /// Each job with the number of its batch.
    waiting: BTreeMap<Salt, (u64, Job)>,
    newest_batch: u64,
    /// Hashes that are still to be handed over.
    computed: BTreeMap<Salt, String>,
    handed_over: BTreeMap<Salt, String>,
}

impl HashQueue {
    pub(super) fn start(wakeup: Wakeup) -> Self {
        let shared = Arc::<Shared>::default();
        Self { shared: shared.clone(), _task: Task::spawn(work(shared, wakeup)) }
    }

    /// The hashes that were handed over since the last call.
    pub(super) fn take_hashes(&self) -> BTreeMap<Salt, String> {
        std::mem::take(&mut lock(&self.shared.state).handed_over)
    }

    /// Has these passwords hashed, and no others.
    pub(super) fn set(&self, jobs: BTreeMap<Salt, Job>) {
        lock(&self.shared.state).set(jobs);
        self.shared.has_jobs.notify_one();
    }
}

impl State {
    fn set(&mut self, mut jobs: BTreeMap<Salt, Job>) {
        jobs.retain(|salt, _| !self.computed.contains_key(salt) && !self.handed_over.contains_key(salt));
        self.waiting.retain(|salt, _| jobs.remove(salt).is_some());
        self.newest_batch += u64::from(!jobs.is_empty());
        self.waiting.extend(jobs.into_iter().map(|(salt, job)| (salt, (self.newest_batch, job))));
    }

    /// The next job, with its batch. It stays in the queue until it is done, so that it is not queued again meanwhile.
    fn next(&self) -> Option<(u64, Salt, Password)> {
        let (salt, (batch, job)) = self.waiting.iter().max_by_key(|(_, (batch, job))| (*batch, job.is_urgent))?;
        Some((*batch, *salt, job.password.clone()))
    }

    /// Notes a hash; returns whether it completes the newest batch, or all of them.
    fn finish(&mut self, batch: u64, salt: Salt, hash: String) -> bool {
        self.waiting.remove(&salt);
        self.computed.insert(salt, hash);
        self.waiting.is_empty() || batch == self.newest_batch && self.waiting.values().all(|(of, _)| *of != batch)
    }

    /// Returns whether there was a hash to hand over.
    fn hand_over(&mut self) -> bool {
        let has_news = !self.computed.is_empty();
        self.handed_over.append(&mut self.computed);
        has_news
    }
}

async fn work(shared: Arc<Shared>, wakeup: Wakeup) {
    let mut last_handover = Instant::now();
    let hand_over = || {
        if lock(&shared.state).hand_over() {
            wakeup.reconcile();
        }
        Instant::now()
    };
    loop {
        let next = lock(&shared.state).next();
        let Some((batch, salt, password)) = next else {
            // The rest of a batch may have been withdrawn.
            hand_over();
            shared.has_jobs.notified().await;
            last_handover = Instant::now();
            continue;
        };
        let _turn = PROCESSOR.acquire().await;
        // It fails only when the runtime ends.
        let Ok(hash) = tokio::task::spawn_blocking(move || password.hash(salt)).await else { return };
        let is_complete = lock(&shared.state).finish(batch, salt, hash);
        if is_complete || last_handover.elapsed() >= HANDOVER_INTERVAL {
            last_handover = hand_over();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn salt(number: u8) -> Salt {
        Salt::from_digest(&[number; 16])
    }

    /// Those with an even number are urgent.
    fn jobs(numbers: &[u8]) -> BTreeMap<Salt, Job> {
        let job = |number: &u8| Job { password: Password::chosen(b"p"), is_urgent: number.is_multiple_of(2) };
        numbers.iter().map(|number| (salt(*number), job(number))).collect()
    }

    fn finish_next(state: &mut State) -> (Salt, bool) {
        let (batch, salt, _) = state.next().unwrap();
        (salt, state.finish(batch, salt, String::new()))
    }

    #[test]
    fn a_new_password_waits_for_no_earlier_one_and_none_is_hashed_twice() {
        let mut state = State::default();
        state.set(jobs(&[2, 3, 5, 7]));
        assert_eq!(finish_next(&mut state), (salt(2), false));
        state.set(jobs(&[1, 2, 3, 5]));
        assert_eq!(finish_next(&mut state), (salt(1), true));
        assert!(state.hand_over());
        state.set(jobs(&[1, 2, 3, 5]));
        assert_eq!([finish_next(&mut state), finish_next(&mut state)], [(salt(5), false), (salt(3), true)]);
        assert!(state.next().is_none());
    }
}
