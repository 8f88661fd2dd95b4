//! The live bytes of each user's sessions and of the payers, estimated by a leader while it walks through the sessions. No replica counts
//! them for each message.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use mqtt_model::identity::{ClientId, Map};

use super::holder_limits;
use crate::queue::Queue;
use crate::queue_policy::Overflow;
use crate::session::{Session, SessionPlace};
use crate::space::payers::{Debts, PayerUsage, Payers, UserSessions};
use crate::space::{Histogram, SessionSizes, scaled};
use crate::state_machine::Shard;

/// The users that a shard reports. Sessions spread evenly, so a user that holds much is among them in most shards.
const REPORTED_USERS_MAX: usize = 16;
/// The times of payers that it reports.
const REPORTED_TIMES_MAX: usize = 64;
/// The forgotten sessions that it names.
pub const NAMED_FORGOTTEN_MAX: usize = 3;
/// So many messages of a queue stand for all that it has in memory.
const SAMPLE_MESSAGES: usize = 8;

/// Users and their live bytes, the largest first.
pub type UserBytes = Vec<(Arc<str>, u64)>;

/// A walk through the sessions of a shard.
#[derive(Default)]
pub struct SessionSurvey {
    /// By the index of a quota; `None` for the whole shard.
    tallies: BTreeMap<Option<usize>, Tally>,
}

/// What such a walk has found in a quota or in the whole shard.
#[derive(Clone, Debug, Default)]
pub struct Surveyed {
    /// The users that hold most of what no order can take back.
    pub users: UserBytes,
    /// Only cluster version 7 and later have payers.
    pub payers: PayerUsage,
}

#[derive(Default)]
struct Tally {
    all: Sizes,
    users: Map<Arc<str>, UserTally>,
    forgotten: Timeline,
    forgotten_sizes: Histogram,
    longest_absent: Vec<(u64, ClientId)>,
    borrowers: Timeline,
}

#[derive(Default)]
struct UserTally {
    all: Sizes,
    /// Each queue up to the size to which orders shrink it.
    kept: Sizes,
    /// The queues that no order shrinks.
    fixed: Sizes,
    largest_bytes: u64,
}

/// Sizes by time. The times are rounded up to a power of two that keeps them few.
#[derive(Default)]
struct Timeline {
    sizes: BTreeMap<u64, Sizes>,
    rounded_bits: u32,
}

/// The sizes of some queues, by whether other queues have the same messages.
#[derive(Clone, Copy, Default)]
struct Sizes {
    own_bytes: u64,
    shared_bytes: u64,
}

impl SessionSurvey {
    /// Adds some sessions from a place on to this and to `sizes`; returns the next place, if there is one.
    pub fn measure(&mut self, shard: &Shard, place: SessionPlace, sizes: &mut SessionSizes) -> Option<SessionPlace> {
        if shard.sessions.restarts(place) {
            self.tallies.clear();
        }
        shard.measure_sessions(place, sizes, |session| self.add(shard, session))
    }

    /// The results, by the index of a quota; `None` for the whole shard.
    pub fn results(&self, shard: &Shard) -> BTreeMap<Option<usize>, Surveyed> {
        let live_bytes = |quota: Option<usize>| {
            quota.map_or_else(|| shard.session_live_bytes(), |number| shard.queued.quotas.live_bytes(number))
        };
        self.tallies.iter().map(|(quota, tally)| (*quota, tally.results(live_bytes(*quota)))).collect()
    }

    fn add(&mut self, shard: &Shard, session: &Session) {
        let (sizes, bytes) = (Sizes::of(&session.durable.queue), session.durable.queue.bytes() as u64);
        let overflow = shard.queue_policy.limits(session.class).overflow;
        let (as_forgotten, as_borrower) =
            (shard.debt_of(Payers::Forgotten, session), shard.debt_of(Payers::Borrowers, session));
        for quota in [None].into_iter().chain(shard.queued.quotas.number_of(&session.client_id).map(Some)) {
            let tally = self.tallies.entry(quota).or_default();
            tally.all.add(sizes, 1, 1);
            if let Some((left_ms, debt_bytes)) = as_forgotten {
                tally.forgotten.at(left_ms).add(sizes, debt_bytes, bytes);
                tally.forgotten_sizes.add(debt_bytes);
                tally.longest_absent.push((left_ms, session.client_id.clone()));
                tally.longest_absent.sort_unstable();
                tally.longest_absent.truncate(NAMED_FORGOTTEN_MAX);
                continue;
            }
            if let Some((since_ms, debt_bytes)) = as_borrower {
                tally.borrowers.at(since_ms).add(sizes, debt_bytes, bytes);
            }
            if let Some(user) = session.user() {
                let user = tally.users.entry(user.clone()).or_default();
                // What a large session can give back must not count against the other sessions of its user.
                let dropping = holder_limits(shard, quota).filter(|limits| limits.is_dropping(session, overflow));
                let is_above_floor = shard.reserves(quota).is_some_and(|reserves| bytes >= reserves.floor_bytes);
                user.all.add(sizes, 1, 1);
                user.kept.add(sizes, dropping.map_or(bytes, |limits| limits.dropping_bytes_min), bytes);
                user.fixed.add(sizes, u64::from(overflow != Overflow::DropOldest || !is_above_floor), 1);
                user.largest_bytes = user.largest_bytes.max(bytes);
            }
        }
    }
}

impl Tally {
    /// The results if all queues have so many live bytes.
    fn results(&self, live_bytes: u64) -> Surveyed {
        let Tally { all, users, .. } = self;
        // The receivers of a broadcast share its one copy.
        let shared_live_bytes = live_bytes.saturating_sub(all.own_bytes).min(all.shared_bytes);
        let estimate =
            |of: &Sizes| (of.own_bytes + scaled(shared_live_bytes, of.shared_bytes, all.shared_bytes)).min(live_bytes);
        let debts = |of: &Timeline| Debts::from_iter(of.sizes.iter().map(|(at_ms, sizes)| (*at_ms, estimate(sizes))));
        let sessions_of = |user: &UserTally| UserSessions {
            live_bytes: estimate(&user.all),
            fixed_bytes: estimate(&user.fixed),
            largest_bytes: user.largest_bytes,
        };
        let largest = self.largest_users(|user| estimate(&user.all));
        let payers = PayerUsage {
            forgotten: debts(&self.forgotten),
            forgotten_sizes: self.forgotten_sizes.clone(),
            longest_absent: self.longest_absent.clone(),
            borrowers: debts(&self.borrowers),
            users: largest.into_iter().map(|(name, _)| (name.clone(), sessions_of(&users[&name]))).collect(),
        };
        Surveyed { users: self.largest_users(|user| estimate(&user.kept)), payers }
    }

    fn largest_users(&self, bytes_of: impl Fn(&UserTally) -> u64) -> UserBytes {
        let mut ranked = Vec::from_iter(self.users.iter().map(|(user, of)| (Reverse(bytes_of(of)), user)));
        if ranked.len() > REPORTED_USERS_MAX {
            ranked.select_nth_unstable(REPORTED_USERS_MAX);
            ranked.truncate(REPORTED_USERS_MAX);
        }
        ranked.sort_unstable();
        ranked.into_iter().map(|(Reverse(bytes), user)| (user.clone(), bytes)).collect()
    }
}

impl Timeline {
    fn at(&mut self, time_ms: u64) -> &mut Sizes {
        while self.sizes.len() >= REPORTED_TIMES_MAX {
            self.rounded_bits += 1;
            for (time_ms, sizes) in std::mem::take(&mut self.sizes) {
                self.sizes.entry(self.rounded(time_ms)).or_default().add(sizes, 1, 1);
            }
        }
        self.sizes.entry(self.rounded(time_ms)).or_default()
    }

    fn rounded(&self, time_ms: u64) -> u64 {
        time_ms | ((1 << self.rounded_bits) - 1)
    }
}

impl Sizes {
    fn of(queue: &Queue) -> Sizes {
        let (mut sealed_bytes, mut shared_bytes) = (0, 0);
        for run in queue.backlog.runs() {
            sealed_bytes += run.amount().bytes as u64;
            shared_bytes += if run.is_shared() { run.amount().bytes as u64 } else { 0 };
        }
        let in_memory = queue.items().iter().flatten().chain(queue.backlog.tail().map(|(_, queued)| queued));
        let (mut sample_bytes, mut shared_sample_bytes) = (0, 0);
        for queued in in_memory.take(SAMPLE_MESSAGES) {
            sample_bytes += queued.size() as u64;
            shared_sample_bytes += if queued.message.kept().is_in_several_queues() { queued.size() as u64 } else { 0 };
        }
        let bytes = queue.bytes() as u64;
        shared_bytes += scaled(bytes.saturating_sub(sealed_bytes), shared_sample_bytes, sample_bytes);
        Sizes { own_bytes: bytes.saturating_sub(shared_bytes), shared_bytes }
    }

    /// Adds a fraction of other sizes.
    fn add(&mut self, other: Sizes, part: u64, whole: u64) {
        self.own_bytes += scaled(other.own_bytes, part, whole);
        self.shared_bytes += scaled(other.shared_bytes, part, whole);
    }
}
