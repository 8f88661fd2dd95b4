//! Relief of a full shard before cluster version 9: it drops the oldest messages of the largest queues of the users with most bytes, so many sessions are not
//! many shares. Protected queues stay as they are.
//!
//! It has to visit all sessions for that. Therefore it frees much at a time, and pauses if there is little to drop.

use std::collections::{BTreeMap, BinaryHeap};

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::ClientId;
use mqtt_model::message::QoS;

use crate::command::{Effect, Owner};
use crate::legacy::Capabilities;
use crate::legacy::short_queues;
use crate::limits;
use crate::queue::Lane;
use crate::queue::overflow::droppable_from;
use crate::queue::stored::Stored;
use crate::queue::{Cause, Editor, Queued, SessionQueues, without_content};
use crate::session::SessionPlace;
use crate::state_machine::Shard;
use crate::steps::Rest;

const CAUSE: Cause = Cause::OldSpaceRule;
/// The cost of ranking a queue or a user, in units of [`limits::APPLY_WORK_MAX`].
const RANK_WORK: usize = 2;

/// The queues of one user that may shrink.
#[derive(Default)]
struct Queues {
    bytes: usize,
    /// The bytes of each, and its session.
    largest_first: BinaryHeap<(usize, ClientId)>,
}

/// Users by their bytes.
type Ranking = BTreeMap<(usize, Option<Owner>), Queues>;

/// The search for the largest queues.
pub(crate) struct Survey {
    /// Where the search for queues resumes.
    place: Option<SessionPlace>,
    /// The users that were found and are not in the ranking yet.
    found: BTreeMap<Option<Owner>, Queues>,
    ranking: Ranking,
}

/// The queues that have not been shrunk yet.
pub(crate) struct Relief {
    /// Bytes of all queues at the beginning.
    bytes_before: usize,
    /// The user whose queues are shrinking, and the bytes that this user keeps.
    user: Queues,
    user_keeps: usize,
    others: Ranking,
}

impl Relief {
    /// The next queue to shrink, and the bytes that it keeps. A user or a queue shrinks to the size of the next one, and at least by
    /// an eighth: a segment is freed only when all its queues have shrunk.
    fn next_queue(&mut self, version: ClusterVersion) -> Option<(ClientId, usize)> {
        let shrunk = |bytes: usize| if version.has_long_queues() { bytes / 8 * 7 } else { short_queues::shrunk(bytes) };
        if self.user.bytes <= self.user_keeps || self.user.largest_first.is_empty() {
            (_, self.user) = self.others.pop_last()?;
            self.user_keeps =
                self.others.last_key_value().map_or(0, |(_, next)| next.bytes).min(shrunk(self.user.bytes));
        }
        let (bytes, client_id) = self.user.largest_first.pop()?;
        let keeps = self.user.largest_first.peek().map_or(0, |(next, _)| *next).min(shrunk(bytes));
        self.user.bytes -= bytes - keeps;
        Some((client_id, keeps))
    }
}

/// A queue that loses its oldest messages.
pub(crate) struct Shrink {
    client_id: ClientId,
    /// The bytes that it keeps.
    keeps: usize,
    goal: Goal,
    loses: Loses,
    has_dropped: bool,
}

/// When queues have shrunk enough.
#[derive(Clone, Copy)]
pub(crate) enum Goal {
    /// The shard has room within its own limit.
    Relief,
    /// The queues of its sessions have no more live bytes than these.
    LiveBytes(u64),
    /// The same for the sessions of the quota with this number.
    QuotaBytes(usize, u64),
}

impl Goal {
    /// Whether it names a size, and the queues are within that.
    pub(crate) fn is_size_reached(self, queues: &SessionQueues, version: ClusterVersion) -> bool {
        match self {
            Goal::Relief => false,
            Goal::LiveBytes(bytes) => queues.live_bytes(version) <= bytes,
            Goal::QuotaBytes(number, bytes) => queues.totals().quotas.live_bytes(number) <= bytes,
        }
    }
}

impl Shrink {
    pub(crate) fn new(client_id: ClientId, keeps: usize, goal: Goal) -> Shrink {
        Shrink { client_id, keeps, goal, loses: Loses::Waiting, has_dropped: false }
    }
}

/// The losses of a queue, in order. All come before those of smaller queues: a client that acknowledges nothing holds up nobody.
#[derive(Clone, Copy)]
enum Loses {
    /// Messages that were not sent.
    Waiting,
    /// Messages that may be in flight at QoS 1, from this number on. The later losses are only those of older cluster versions.
    Unacknowledged(u64),
    /// Messages that may be in flight, unless an earlier connection has begun their QoS 2 exchange.
    InFlight,
    /// The content of the messages in the middle of a QoS 2 exchange, from this number on. The client is still sent PUBREL.
    Contents(u64),
    /// The exchanges themselves. The client may then take a later message with the same packet id for a duplicate.
    Exchanges,
}

impl Shard {
    /// Whether the shard has no room for so many bytes, and can make some.
    pub(crate) fn needs_relief(&self, bytes: usize) -> bool {
        !self.step.version.has_lossless_space()
            && !self.has_room_for(bytes)
            && self.queues.totals().has_droppable()
            && self.step.now_ms >= self.next_relief_ms
            && !self.is_relieved()
            && !self.restore.is_open
    }

    /// Makes room in the next steps, and then resumes `waiting`. After the limit was lowered, once may not be enough.
    pub(crate) fn begin_relief(&mut self, waiting: Option<Rest>) {
        self.step.rest.extend(waiting);
        let place = Some(SessionPlace::default());
        self.step.defer(Rest::Survey(Survey { place, found: BTreeMap::new(), ranking: Ranking::new() }));
    }

    /// Surveys some sessions, or ranks a user. The order of the sessions differs between replicas; the ranking does not.
    pub(crate) fn survey(&mut self, mut survey: Survey) {
        if let Some(place) = survey.place {
            let protected = self.queues.policy().protected();
            let (some, next) = self.sessions.some(place);
            survey.place = next;
            for session in
                some.filter(|session| session.durable.queue.bytes() > 0 && !protected.contains(session.class))
            {
                let queues = survey.found.entry(session.owner.clone()).or_default();
                queues.bytes += session.durable.queue.bytes();
                queues.largest_first.push((session.durable.queue.bytes(), session.client_id.clone()));
                self.step.work += RANK_WORK;
            }
            self.step.work += SessionPlace::WORK;
        } else if let Some((owner, queues)) = survey.found.pop_first() {
            survey.ranking.insert((queues.bytes, owner), queues);
            self.step.work += RANK_WORK;
        } else {
            let (bytes_before, others) = (self.queues.totals().bytes, survey.ranking);
            return self.relieve(Relief { bytes_before, user: Queues::default(), user_keeps: 0, others });
        }
        self.step.defer(Rest::Survey(survey));
    }

    /// Shrinks the next queue, unless there is enough room.
    pub(crate) fn relieve(&mut self, mut relief: Relief) {
        if self.is_relieved() {
            return;
        }
        let Some((client_id, keeps)) = relief.next_queue(self.step.version) else {
            if relief.bytes_before - self.queues.totals().bytes <= relief_bytes(self.room().bytes_max) / 2 {
                self.next_relief_ms = self.step.now_ms.saturating_add(limits::RELIEF_PAUSE_MS);
            }
            return;
        };
        self.step.work += RANK_WORK;
        self.step.defer(Rest::Relieve(relief));
        self.step.defer(Rest::Shrink(Shrink::new(client_id, keeps, Goal::Relief)));
    }

    /// Drops the oldest messages of a queue until it is small enough, or the shard has enough room.
    pub(crate) fn shrink(&mut self, mut shrink: Shrink) {
        while !self.has_reached(shrink.goal) {
            if self.step.is_over() {
                return self.step.defer(Rest::Shrink(shrink));
            }
            let session = self.sessions.get_mut(&shrink.client_id);
            let Some(session) = session.filter(|session| session.durable.queue.bytes() > shrink.keeps) else { break };
            let (first, next) = (session.durable.queue.first(), session.durable.queue.next());
            let has_whole_exchanges = self.step.version.has_whole_exchanges();
            let mut queue = self.queues.edit(session, &mut self.step);
            let (has_dropped, otherwise) = match shrink.loses {
                Loses::Waiting => {
                    let dropped = match shrink.goal {
                        Goal::Relief => Some(queue.drop_oldest(droppable_from(queue.session()), u64::MAX, CAUSE)),
                        Goal::LiveBytes(_) | Goal::QuotaBytes(..) => drop_towards(&mut queue, shrink.keeps),
                    };
                    let Some(dropped) = dropped else { continue };
                    queue.plan_refill();
                    (dropped > 0, if has_whole_exchanges { Loses::Unacknowledged(first) } else { Loses::InFlight })
                }
                Loses::Unacknowledged(number) if number < next => {
                    shrink.loses = Loses::Unacknowledged(number + 1);
                    let may_go = queue.queue().get(number).is_some_and(|queued| queued.qos != QoS::ExactlyOnce);
                    let has_dropped = may_go && queue.take(number, CAUSE).is_some();
                    self.step.work += 1;
                    (has_dropped, shrink.loses)
                }
                Loses::Unacknowledged(_) => break,
                Loses::InFlight => (queue.drop_from_head(first, CAUSE), Loses::Contents(first)),
                _ if queue.queue().bytes() <= limits::EXCHANGES_KEPT_BYTES => break,
                Loses::Contents(number) if number < next => {
                    shrink.has_dropped |= self.drop_content(&shrink.client_id, number);
                    (false, Loses::Contents(number + 1))
                }
                Loses::Contents(_) => (false, Loses::Exchanges),
                Loses::Exchanges if queue.take(first, CAUSE).is_some() => (true, Loses::Exchanges),
                Loses::Exchanges => break,
            };
            if has_dropped {
                self.step.work += 1;
                shrink.has_dropped = true;
            } else {
                shrink.loses = otherwise;
            }
        }
        if shrink.has_dropped {
            self.step.effects.push(Effect::Overflowed(shrink.client_id));
        }
    }

    /// Lets a QoS 2 exchange continue as if PUBREC had arrived, which needs no content. True if the client may not have the message.
    fn drop_content(&mut self, client_id: &ClientId, number: u64) -> bool {
        self.step.work += 1;
        let Some(session) = self.sessions.get_mut(client_id) else { return false };
        let Some(old) = session.durable.queue.get(number).cloned() else { return false };
        let message = Stored::new(&self.step.spill_buffer, &without_content(&old.message), old.message.stored_at_ms());
        let mut queue = self.queues.edit(session, &mut self.step);
        queue.replace(number, Queued { message, received: true, ..old.clone() });
        queue.end(CAUSE, u64::from(!old.received));
        !old.received
    }

    pub(crate) fn has_reached(&self, goal: Goal) -> bool {
        matches!(goal, Goal::Relief if self.is_relieved()) || goal.is_size_reached(&self.queues, self.step.version)
    }

    /// Whether enough room was made.
    fn is_relieved(&self) -> bool {
        let shard_max = self.room().bytes_max;
        self.stored_bytes() <= shard_max - relief_bytes(shard_max)
    }
}

/// Drops the oldest waiting message or run of a queue that is to keep so many bytes, and returns the number of messages. A run that is
/// much of that is split; `None` if the replica has to supply it first.
fn drop_towards(queue: &mut Editor<'_>, keeps: usize) -> Option<u64> {
    if queue.drop_from_head(droppable_from(queue.session()), CAUSE) {
        return Some(1);
    }
    let mut excess = queue.queue().bytes() - keeps;
    if queue.queue().backlog().oldest_run().is_none_or(|run| run.amount().bytes <= excess + keeps / 32) {
        return Some(queue.drop_from_backlog(u64::MAX, CAUSE));
    }
    queue.filter_run((Lane::Main, 0), CAUSE, |item| {
        let stays = excess == 0;
        excess = excess.saturating_sub(item.size());
        stays
    })
}

/// The room that is made at a time in a shard with this limit.
pub(crate) fn relief_bytes(shard_max: usize) -> usize {
    (shard_max / 16).min(limits::RELIEF_BYTES_MAX)
}
