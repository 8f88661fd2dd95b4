//! The live bytes of each user's sessions and of overdue loans, estimated by a leader while it walks through the sessions. No replica
//! counts them for each message.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use mqtt_model::identity::Map;

use crate::queue::Queue;
use crate::session::{Session, SessionPlace};
use crate::space::{SessionSizes, scaled};
use crate::state_machine::Shard;

/// The users that a shard reports. Sessions spread evenly, so a user that holds much is among them in most shards.
const REPORTED_USERS_MAX: usize = 16;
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
    /// The users that hold most.
    pub users: UserBytes,
    /// What clients have borrowed that are away or have stopped reading.
    pub overdue_bytes: u64,
}

#[derive(Default)]
struct Tally {
    all: Sizes,
    users: Map<Arc<str>, Sizes>,
    overdue: Sizes,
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
            quota.map_or_else(
                || shard.queues.live_bytes(shard.step.version),
                |number| shard.queues.totals().quotas.live_bytes(number),
            )
        };
        self.tallies.iter().map(|(quota, tally)| (*quota, tally.results(live_bytes(*quota)))).collect()
    }

    fn add(&mut self, shard: &Shard, session: &Session) {
        let (sizes, bytes) = (Sizes::of(&session.durable.queue), session.durable.queue.bytes() as u64);
        let overdue_bytes = shard.overdue_loan(session).map_or(0, |(_, owed_bytes)| owed_bytes);
        for quota in [None].into_iter().chain(shard.queues.totals().quotas.number_of(&session.client_id).map(Some)) {
            let tally = self.tallies.entry(quota).or_default();
            tally.all.add(sizes, 1, 1);
            tally.overdue.add(sizes, overdue_bytes, bytes);
            if let Some(user) = session.user() {
                tally.users.entry(user.into()).or_default().add(sizes, 1, 1);
            }
        }
    }
}

impl Tally {
    /// The results if all queues have so many live bytes.
    fn results(&self, live_bytes: u64) -> Surveyed {
        let Tally { all, users, overdue } = self;
        // The receivers of a broadcast share its one copy.
        let shared_live_bytes = live_bytes.saturating_sub(all.own_bytes).min(all.shared_bytes);
        let estimate =
            |of: &Sizes| (of.own_bytes + scaled(shared_live_bytes, of.shared_bytes, all.shared_bytes)).min(live_bytes);
        let mut ranked = Vec::from_iter(users.iter().map(|(user, sizes)| (Reverse(estimate(sizes)), user)));
        if ranked.len() > REPORTED_USERS_MAX {
            ranked.select_nth_unstable(REPORTED_USERS_MAX);
            ranked.truncate(REPORTED_USERS_MAX);
        }
        ranked.sort_unstable();
        let users = ranked.into_iter().map(|(Reverse(bytes), user)| (user.clone(), bytes)).collect();
        Surveyed { users, overdue_bytes: estimate(overdue) }
    }
}

impl Sizes {
    fn of(queue: &Queue) -> Sizes {
        let (mut sealed_bytes, mut shared_bytes) = (0, 0);
        for run in queue.backlogs().flat_map(|backlog| backlog.runs()) {
            sealed_bytes += run.amount().bytes as u64;
            shared_bytes += if run.is_shared() { run.amount().bytes as u64 } else { 0 };
        }
        let (mut sample_bytes, mut shared_sample_bytes) = (0, 0);
        for queued in queue.in_memory().take(SAMPLE_MESSAGES) {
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
