//! Who is refused. Pure.
//!
//! A holder grows while it has less than a multiple of what is *free*, which includes what can be taken back. So the largest are refused
//! first, and each leaves room for smaller ones.

use std::collections::BTreeMap;
use std::sync::Arc;

use mqtt_shard::Overflow;
use mqtt_shard::limits::UNLIMITED;
use mqtt_shard::space::Limits;
use mqtt_shard::space::holders::{HolderLimits, HolderUsage};
use mqtt_shard::space::reserve::READER_BYTES_MIN;

use super::{Admission, Rule, ScopeKind};

/// A holder leaves one byte free for so many of its own. Beside the reserves, a single one gets three quarters of a store.
const HELD_TO_FREE: u64 = 6;
/// The same within a quota, whose owner expects to get nearly all of it.
const HELD_TO_FREE_IN_QUOTA: u64 = 15;
/// From this percentage on, space is *short*: shards check each message, and publishers wait for connected clients with long queues.
const SHORT_PERCENT: u64 = 50;
/// So many steps beyond its limit, a store no longer counts on its orders.
const OUTRUN_STEPS_MAX: u64 = 3;

impl Rule<'_> {
    pub(super) fn admission(&self) -> Admission {
        let (free, users) = (self.free() - self.set_aside() as i64, self.users());
        let holder_bytes_max = self.holder_bytes_max(free);

        // Smaller holders are refused only when less than a step is free.
        let sizes = users.values().copied().chain([self.queues.largest_bytes, self.retained(), self.wills()]);
        let first_refused = sizes.max().filter(|bytes| *bytes >= self.step());
        let outlook = self.outlook(first_refused.map_or(free, |bytes| self.room_of(bytes, free).min(free)));
        let is_short = outlook.percent >= SHORT_PERCENT;

        let full_users =
            users.iter().filter(|(_, bytes)| **bytes >= holder_bytes_max).map(|(user, _)| Arc::clone(user));
        let small_retained_room = self.small_holder_bytes(free) as i64 - self.retained() as i64;
        let retained_room = self.room_of(self.retained(), free).max(small_retained_room).max(0) as u64;
        // No CONNECT waits for a plan, so the shards share this room.
        let will_room = (self.room_of(self.wills(), free).max(0) as u64).div_ceil(self.reports.len().max(1) as u64);
        let holders = HolderLimits::new(full_users.collect(), retained_room, will_room);

        let reserves = self.reserves(free, is_short);
        let queue_bytes_max = holder_bytes_max.max(reserves.partition_bytes_max).max(READER_BYTES_MIN);
        let full_queues = self.queues.declared.iter().filter(|(_, queue)| queue.bytes >= queue_bytes_max);
        let limits = Limits {
            store_bytes: self.limit,
            is_filling: self.is_filling(),
            share_bytes: is_short.then_some(UNLIMITED),
            protected_bytes_max: holder_bytes_max,
            droppable_bytes_max: is_short.then_some(holder_bytes_max),
            full_queues: full_queues.map(|(id, _)| (*id, Overflow::Refuse)).collect(),
        };
        Admission { limits, holders, reserves, outlook, contents: self.contents(&users) }
    }

    /// What the limit leaves once all space is taken back. It ignores the headroom, which every restart and restore renews.
    fn free(&self) -> i64 {
        let is_outrun = self.kind == ScopeKind::Store && -self.headroom > (OUTRUN_STEPS_MAX * self.step()) as i64;
        let reclaimable = if is_outrun { 0 } else { self.unneeded() };
        (self.limit + reclaimable) as i64 - self.live as i64
    }

    fn held_to_free(&self) -> u64 {
        match self.kind {
            ScopeKind::Store => HELD_TO_FREE,
            ScopeKind::Quota => HELD_TO_FREE_IN_QUOTA,
        }
    }

    /// The size up to which a holder may grow now.
    fn holder_bytes_max(&self, free: i64) -> u64 {
        (free.max(0) as u64 * self.held_to_free()).max(self.small_holder_bytes(free))
    }

    /// Small holders go on when all others are refused, until they have exceeded the limit by a step.
    fn small_holder_bytes(&self, free: i64) -> u64 {
        self.step().saturating_add_signed(free.min(0)) / self.queues.count.max(1)
    }

    /// By how much a holder of this size may grow, if nothing else does.
    fn room_of(&self, bytes: u64, free: i64) -> i64 {
        let held_to_free = self.held_to_free() as i64;
        (free * held_to_free - bytes as i64) / (held_to_free + 1)
    }

    pub(super) fn holder_usages(&self) -> impl Iterator<Item = &HolderUsage> {
        self.reports.iter().filter(|(_, report)| report.follows_rule()).map(|(_, report)| &report.holders)
    }

    pub(super) fn retained(&self) -> u64 {
        self.holder_usages().map(|usage| usage.retained_bytes).sum()
    }

    pub(super) fn wills(&self) -> u64 {
        self.holder_usages().map(|usage| usage.will_bytes).sum()
    }

    fn users(&self) -> BTreeMap<&Arc<str>, u64> {
        let mut users = BTreeMap::new();
        self.holder_usages()
            .flat_map(|usage| &usage.users)
            .for_each(|(user, bytes)| *users.entry(user).or_default() += bytes);
        users
    }
}
