//! Who loses messages and who is refused, from cluster version 6 on. Pure.
//!
//! A queue that may drop does so only above the *drop level*: the floor, or the size of the largest holder that cannot shrink. Every other
//! holder grows while it has less than a multiple of what is *free*, which includes what can be taken back. So the largest are refused
//! first, and each leaves room for smaller ones.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use mqtt_model::faults::{self, Bug};
use mqtt_shard::Overflow;
use mqtt_shard::limits::QUEUE_SHARE_BYTES_MIN;
use mqtt_shard::message_queue::QueueId;
use mqtt_shard::space::holders::{HolderLimits, HolderUsage, READER_BYTES_MIN};
use mqtt_shard::space::reserve::RESERVE_FACTOR;
use mqtt_shard::space::{Limits, QueueName, scaled};

use super::queues::MessageQueue;
use super::{Admission, CROWDED_PERCENT, Rule, ScopeKind};

/// Orders stop one part in so many above the drop level, since sizes are rounded and queues shrink by whole runs.
const LEVEL_MARGIN_PARTS: u64 = 16;
/// Holders are of about one size if they differ by less than one part in so many.
const ALIKE_PARTS: u64 = 8;
/// So many steps beyond its limit, a store no longer counts on its orders.
const OUTRUN_STEPS_MAX: u64 = 3;
/// From so many half steps beyond the limit on, readers may be ever less behind.
const READER_HALF_STEPS: u64 = 5;
/// After so many halvings, their reserve is used up. The store is full about a step later.
const READER_HALVINGS_MAX: u64 = 4;
/// The holders that are named.
const NAMED_HOLDERS_MAX: usize = 5;
/// Each has at least one part in so many of the largest.
const NAMED_PARTS: u64 = 1_000;

/// The part of a store or a quota below which no queue loses a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DropFloor {
    per_million: u64,
}

/// What takes the space of a store, in live bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contents {
    /// The queues of sessions.
    pub session_bytes: u64,
    /// The unread messages of message queues, dead letters among them.
    pub message_queue_bytes: u64,
    /// Retained messages.
    pub retained_bytes: u64,
    /// Messages that all groups have read.
    pub history_bytes: u64,
    /// The presence states of offline clients.
    pub offline_state_bytes: u64,
    /// The sessions themselves, their wills, and messages on their way to members of shared subscriptions.
    pub other_bytes: u64,
    /// The largest holders and their sizes, in order.
    pub largest: Vec<(Holder, u64)>,
    /// The largest holder drops messages when the store is full. Otherwise new ones are refused.
    pub drops: bool,
}

/// Who holds space.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Holder {
    /// The queue of a session, or a message queue.
    Queue(QueueName),
    /// All retained messages.
    Retained,
    /// All wills.
    Wills,
    /// The sessions of a user together.
    User(Arc<str>),
}

impl DropFloor {
    /// The default, and the highest.
    pub const PERCENT_MAX: f64 = 12.5;

    /// `None` unless it is from 0 to [`DropFloor::PERCENT_MAX`].
    pub fn from_percent(percent: f64) -> Option<DropFloor> {
        (0.0..=Self::PERCENT_MAX).contains(&percent).then(|| DropFloor::of(percent))
    }

    /// The floor that has as many bytes in a limit of `to` as this one has in one of `from`.
    pub(in crate::host) fn scaled(self, from: u64, to: u64) -> DropFloor {
        DropFloor { per_million: scaled(self.per_million, from, to) }
    }

    fn of(percent: f64) -> DropFloor {
        DropFloor { per_million: (percent * 1e4) as u64 }
    }
}

impl Default for DropFloor {
    fn default() -> DropFloor {
        DropFloor::of(DropFloor::PERCENT_MAX)
    }
}

impl Rule<'_> {
    /// The size to which orders shrink queues at most.
    pub(super) fn lowest_level(&self, floor: DropFloor) -> u64 {
        with_margin(self.drop_level(floor))
    }

    pub(super) fn admission_of_holders(&self, floor: DropFloor) -> Admission {
        let (free, users, drop_level) = (self.free(), self.users(), self.drop_level(floor));
        let holder_bytes_max = self.holder_bytes_max(free);
        let reader_bytes_max = self.reader_bytes_max(free);

        // Smaller holders are refused only when the whole is within a step of its limit.
        let of_users = users.values().copied().filter(|bytes| *bytes > self.level_min);
        let first_refused =
            of_users.chain([self.largest_fixed(), self.wills()]).max().filter(|bytes| *bytes >= self.step());
        let outlook = self.outlook(first_refused.map_or(i64::MAX, |bytes| self.room_of(bytes, free)));

        let largest_bytes_min = self.largest_bytes_min(floor);
        let users_from = |bytes_min: u64| {
            users.iter().filter(|(_, bytes)| **bytes >= bytes_min).map(|(user, _)| Arc::clone(user)).collect()
        };
        let exhausted_bytes = holder_bytes_max.saturating_mul(RESERVE_FACTOR);
        let exhausted_queues = self.queues.declared.iter().filter(|(_, queue)| queue.bytes >= exhausted_bytes);
        let small_retained_room = self.small_holder_bytes(free) as i64 - self.retained() as i64;
        let is_dropping =
            |queue: &MessageQueue<'_>| queue.overflow == Overflow::DropOldest && queue.bytes >= drop_level;
        let holders = HolderLimits {
            dropping_bytes_min: drop_level,
            dropping_queues: self
                .queues
                .declared
                .iter()
                .filter(|(_, queue)| is_dropping(queue))
                .map(|(id, _)| *id)
                .collect(),
            reader_bytes_max,
            full_users: users_from(holder_bytes_max),
            retained_bytes_max: self.room_of(self.retained(), free).max(small_retained_room).max(0) as u64,
            // No CONNECT waits for a plan, so the shards share this room.
            will_bytes_max: (self.room_of(self.wills(), free).max(0) as u64).div_ceil(self.reports.len().max(1) as u64),
            exhausted_queues: exhausted_queues.map(|(id, _)| *id).collect(),
            exhausted_users: users_from(exhausted_bytes),
        };
        let may_refuse_droppable = holder_bytes_max < drop_level + self.step() || !holders.full_users.is_empty();
        let reserve_bytes = reader_bytes_max.unwrap_or(QUEUE_SHARE_BYTES_MIN as u64).max(READER_BYTES_MIN);
        let queue_bytes_max = holder_bytes_max.max(reserve_bytes);
        let full_queue = |(id, queue): (&QueueId, &MessageQueue<'_>)| match queue.overflow {
            _ if queue.bytes < queue_bytes_max || is_dropping(queue) => None,
            Overflow::DropNewest if queue.bytes >= largest_bytes_min => Some((*id, Overflow::DropNewest)),
            _ => Some((*id, Overflow::Refuse)),
        };
        let limits = Limits {
            store_bytes: self.limit,
            is_filling: self.is_filling(),
            share_bytes: (outlook.percent >= CROWDED_PERCENT).then_some(largest_bytes_min),
            protected_bytes_max: holder_bytes_max,
            droppable_bytes_max: may_refuse_droppable.then_some(holder_bytes_max),
            full_queues: self.queues.declared.iter().filter_map(full_queue).collect(),
        };
        Admission { limits, holders: Some(holders), outlook, contents: Some(self.contents(floor, &users)) }
    }

    fn floor_bytes(&self, floor: DropFloor) -> u64 {
        scaled(self.limit, floor.per_million, 1_000_000)
    }

    fn drop_level(&self, floor: DropFloor) -> u64 {
        let largest_fixed = if faults::has(Bug::DropFromSmaller) { 0 } else { self.largest_fixed() };
        self.floor_bytes(floor).max(largest_fixed)
    }

    /// The size of the largest holder that cannot shrink.
    fn largest_fixed(&self) -> u64 {
        self.queues.largest_protected().max(self.retained())
    }

    /// The size from which a queue counts as the largest holder.
    fn largest_bytes_min(&self, floor: DropFloor) -> u64 {
        let largest = self.largest_fixed().max(self.queues.largest_droppable());
        with_margin(self.floor_bytes(floor)).max(largest - largest / ALIKE_PARTS)
    }

    /// What the limit leaves once all space is taken back. It ignores the headroom, which every restart and restore renews.
    fn free(&self) -> i64 {
        let is_outrun = self.kind == ScopeKind::Store && -self.headroom > (OUTRUN_STEPS_MAX * self.step()) as i64;
        let reclaimable = if is_outrun { 0 } else { self.reclaimable(self.level_min) };
        (self.limit + reclaimable) as i64 - self.live as i64
    }

    /// The size up to which a holder may grow now.
    fn holder_bytes_max(&self, free: i64) -> u64 {
        (free.max(0) as u64 * self.held_to_free()).max(self.small_holder_bytes(free))
    }

    /// Small holders go on when all others are refused, until they have exceeded the limit by a step.
    fn small_holder_bytes(&self, free: i64) -> u64 {
        self.step().saturating_add_signed(free.min(0)) / self.queues.count().max(1)
    }

    /// By how much a holder of this size may grow, if nothing else does.
    fn room_of(&self, bytes: u64, free: i64) -> i64 {
        let held_to_free = self.held_to_free() as i64;
        (free * held_to_free - bytes as i64) / (held_to_free + 1)
    }

    /// Readers that acknowledge nothing must not fill the store. So beyond the limit their messages count, and then the backlog that
    /// they may have halves with each quarter of a step.
    fn reader_bytes_max(&self, free: i64) -> Option<u64> {
        let excess = Some(free.min(0).unsigned_abs()).filter(|excess| *excess > self.step())?;
        let halvings = scaled(4, excess.saturating_sub(self.step() / 2 * READER_HALF_STEPS), self.step());
        Some(if halvings < READER_HALVINGS_MAX { QUEUE_SHARE_BYTES_MIN as u64 >> halvings } else { 0 })
    }

    fn holder_usages(&self) -> impl Iterator<Item = &HolderUsage> {
        self.reports
            .iter()
            .filter(|(_, report)| report.follows_rule())
            .filter_map(|(_, report)| report.holders.as_ref())
    }

    fn retained(&self) -> u64 {
        self.holder_usages().map(|usage| usage.retained_bytes).sum()
    }

    fn wills(&self) -> u64 {
        self.holder_usages().map(|usage| usage.will_bytes).sum()
    }

    fn users(&self) -> BTreeMap<&Arc<str>, u64> {
        let mut users = BTreeMap::new();
        self.holder_usages()
            .flat_map(|usage| &usage.users)
            .for_each(|(user, bytes)| *users.entry(user).or_default() += bytes);
        users
    }

    fn contents(&self, floor: DropFloor, users: &BTreeMap<&Arc<str>, u64>) -> Contents {
        let session_bytes = self.reports.iter().map(|(_, report)| report.usage.session_live_bytes).sum();
        let of_partitions: u64 = self.queues.partitions().map(|(_, partition)| partition.live_bytes).sum();
        let (history_bytes, retained_bytes) = (self.queues.history_live_bytes(), self.retained());
        let offline_state_bytes = self.unneeded() - history_bytes;

        let queues = &self.queues.largest;
        let mut largest = Vec::from_iter(queues.iter().map(|queue| (Holder::Queue(queue.name.clone()), queue.bytes)));
        // A user is named only if its sessions together are larger than any single one.
        let of_session =
            queues.iter().find(|queue| matches!(queue.name, QueueName::Session(_))).map_or(0, |queue| queue.bytes);
        let of_several = users.iter().filter(|(_, bytes)| **bytes > of_session + of_session / ALIKE_PARTS);
        largest.extend(of_several.map(|(user, bytes)| (Holder::User(Arc::clone(user)), *bytes)));
        // The broker's own messages are always there.
        largest.extend((retained_bytes > self.step()).then_some((Holder::Retained, retained_bytes)));
        largest.extend((self.wills() > self.step()).then(|| (Holder::Wills, self.wills())));
        largest.sort_by_key(|(_, bytes)| Reverse(*bytes));
        let named_bytes_min = largest.first().map_or(0, |(_, bytes)| bytes / NAMED_PARTS);
        largest.retain(|(_, bytes)| *bytes >= named_bytes_min);
        largest.truncate(NAMED_HOLDERS_MAX);

        // One that has most of what is stored will be above the floor by the time that the store is full.
        let used = self.live.saturating_sub(self.unneeded()).min(self.limit);
        let will_drop = |bytes| scaled(bytes, self.limit, used) >= self.floor_bytes(floor);
        let drops = queues.first().zip(largest.first()).is_some_and(|(queue, (_, bytes))| {
            queue.bytes == *bytes && queue.overflow != Overflow::Refuse && will_drop(queue.bytes)
        });
        Contents {
            session_bytes,
            message_queue_bytes: of_partitions.saturating_sub(history_bytes),
            retained_bytes,
            history_bytes,
            offline_state_bytes,
            other_bytes: self.live.saturating_sub(session_bytes + of_partitions + retained_bytes + offline_state_bytes),
            largest,
            drops,
        }
    }
}

fn with_margin(bytes: u64) -> u64 {
    bytes + bytes / LEVEL_MARGIN_PARTS
}
