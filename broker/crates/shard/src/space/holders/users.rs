//! The live bytes of each user's sessions, estimated by a leader while it walks through them. No replica counts them for each message.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use mqtt_model::identity::Map;

use super::holder_limits;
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
pub struct UserSurvey {
    /// By the index of a quota; `None` for the whole shard.
    tallies: BTreeMap<Option<usize>, Tally>,
}

#[derive(Default)]
struct Tally {
    all: Sizes,
    users: Map<Arc<str>, Sizes>,
}

/// The sizes of some queues, by whether other queues have the same messages.
#[derive(Clone, Copy, Default)]
struct Sizes {
    own_bytes: u64,
    shared_bytes: u64,
}

impl UserSurvey {
    /// Adds some sessions from a place on to this and to `sizes`; returns the next place, if there is one.
    pub fn measure(&mut self, shard: &Shard, place: SessionPlace, sizes: &mut SessionSizes) -> Option<SessionPlace> {
        if shard.sessions.restarts(place) {
            self.tallies.clear();
        }
        shard.measure_sessions_with(place, sizes, |session| self.add(shard, session))
    }

    /// The users that hold most, by the index of a quota; `None` for the whole shard.
    pub fn largest(&self, shard: &Shard) -> BTreeMap<Option<usize>, UserBytes> {
        let live_bytes = |quota: Option<usize>| {
            quota.map_or_else(|| shard.session_live_bytes(), |number| shard.queued.quotas.live_bytes(number))
        };
        self.tallies.iter().map(|(quota, tally)| (*quota, tally.largest(live_bytes(*quota)))).collect()
    }

    fn add(&mut self, shard: &Shard, session: &Session) {
        let (sizes, bytes) = (Sizes::of(&session.durable.queue), session.durable.queue.bytes() as u64);
        let overflow = shard.queue_policy.limits(session.class).overflow;
        for quota in [None].into_iter().chain(shard.queued.quotas.number_of(&session.client_id).map(Some)) {
            let tally = self.tallies.entry(quota).or_default();
            tally.all.add(sizes, 1, 1);
            if let Some(user) = session.user() {
                // What a forgotten session can give back must not count against the other sessions of its user.
                let dropping = holder_limits(shard, quota).filter(|limits| limits.is_dropping(session, overflow));
                let kept_bytes = dropping.map_or(bytes, |limits| limits.dropping_bytes_min);
                tally.users.entry(user.clone()).or_default().add(sizes, kept_bytes, bytes);
            }
        }
    }
}

impl Tally {
    /// The users that hold most of so many live bytes.
    fn largest(&self, live_bytes: u64) -> UserBytes {
        let Tally { all, users } = self;
        // The users of a broadcast share its one copy.
        let shared_live_bytes = live_bytes.saturating_sub(all.own_bytes).min(all.shared_bytes);
        let estimate =
            |of: &Sizes| (of.own_bytes + scaled(shared_live_bytes, of.shared_bytes, all.shared_bytes)).min(live_bytes);
        let mut ranked = Vec::from_iter(users.iter().map(|(user, of)| (Reverse(estimate(of)), user)));
        if ranked.len() > REPORTED_USERS_MAX {
            ranked.select_nth_unstable(REPORTED_USERS_MAX);
            ranked.truncate(REPORTED_USERS_MAX);
        }
        ranked.sort_unstable();
        ranked.into_iter().map(|(Reverse(bytes), user)| (user.clone(), bytes)).collect()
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
