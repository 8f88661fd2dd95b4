//! The space rule: who may grow when a store or a quota fills. It never drops an unread message. Pure.
//!
//! This file takes back what nobody needs, and `holders` decides what is refused. `reserves` has what lies beyond every holder's share,
//! and `contents` what status says of it all.

mod contents;
mod holders;
mod queues;
pub(super) mod quota;
mod reserves;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::ShardId;
use mqtt_shard::Command;
use mqtt_shard::limits::{SEGMENT_BYTES, UNLIMITED};
use mqtt_shard::space::holders::HolderLimits;
use mqtt_shard::space::reserve::Reserves;
use mqtt_shard::space::{Limits, Outlook, SpaceCommand};

pub use self::contents::{Contents, Holder};
use self::queues::Queues;
use super::Report;

/// One part in so many of the limit is taken back at a time. As much garbage is always tolerated.
const STEP_PARTS: u64 = 32;
/// So many steps beyond the limit, nothing waits for messages to expire.
const EXCESS_STEPS_MAX: u64 = 2;
/// From one part in so many of the limit on, leaders measure the queues of sessions.
const FILLING_PARTS: u64 = 4;
/// Less garbage in a shard is worth a compaction only if the store needs the room.
const GARBAGE_BYTES_MIN: u64 = SEGMENT_BYTES as u64 / 2;
/// The new segments of the shards that compact at the same time take the headroom, or one part in so many of the limit.
const COMPACTING_PARTS: u64 = 8;

/// What the shards of a store have to do.
pub(super) struct Plan {
    /// The live bytes that may be added. Below zero, space is taken back.
    pub headroom: i64,
    /// The store is well beyond its limit, and there are orders for that.
    pub is_outrun: bool,
    /// A report lacks what the rule needs, so the admission is not to be followed.
    pub is_incomplete: bool,
    pub admission: Admission,
    pub orders: BTreeMap<ShardId, Vec<Command>>,
}

/// What a store or a quota admits.
pub(super) struct Admission {
    pub limits: Limits,
    /// In these, the limits of retained messages and wills are the room that they have in any one shard.
    holders: HolderLimits,
    /// Its ceiling is the room that wills have in any one shard.
    reserves: Reserves,
    pub outlook: Outlook,
    pub contents: Contents,
}

/// What the rule is applied to.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum ScopeKind {
    Store,
    Quota,
}

/// A store or a quota at one moment.
pub(super) struct Rule<'r> {
    kind: ScopeKind,
    limit: u64,
    live: u64,
    headroom: i64,
    reports: &'r [(ShardId, &'r Report)],
    queues: Queues<'r>,
}

type Orders = Vec<(ShardId, Command)>;

impl Plan {
    pub(super) fn of(rule: &Rule<'_>, has_new_data: bool) -> Plan {
        let garbage: u64 = rule.reports.iter().map(|(_, report)| report.usage.garbage_bytes).sum();
        let is_incomplete = rule.is_filling() && rule.reports.iter().any(|(_, report)| report.sessions.is_none());
        let reclaiming = match has_new_data {
            _ if is_incomplete || rule.headroom >= 0 => Orders::new(),
            true => rule.reclaim(),
            // They grow without any publish.
            false => rule.drop_offline_states(),
        };
        let orders = by_shard(reclaiming.into_iter().chain(rule.compactions(garbage)));
        Plan {
            headroom: rule.headroom,
            is_outrun: garbage as i64 - rule.headroom > (rule.step() / 2 * 3) as i64 && !orders.is_empty(),
            is_incomplete,
            admission: rule.admission(),
            orders,
        }
    }
}

impl Admission {
    /// The holder limits of the shard with this report.
    pub(super) fn holder_limits(&self, report: &Report) -> HolderLimits {
        let (mut limits, usage) = (self.holders.clone(), &report.holders);
        if limits.retained_bytes_max > 0 {
            limits.retained_bytes_max += usage.retained_bytes;
        }
        if limits.will_bytes_max > 0 {
            limits.will_bytes_max += usage.will_bytes;
        }
        limits
    }

    /// The reserves of the shard with this report.
    pub(super) fn reserves(&self, report: &Report) -> Reserves {
        let mut reserves = self.reserves;
        if (1..UNLIMITED).contains(&reserves.will_ceiling_bytes) {
            reserves.will_ceiling_bytes += report.usage.live_bytes;
        }
        reserves
    }

    /// Whether queues may soon have no room.
    pub(super) fn is_short(&self) -> bool {
        self.limits.droppable_bytes_max.is_some()
    }
}

impl<'r> Rule<'r> {
    pub(super) fn of(kind: ScopeKind, (limit, headroom): (u64, i64), reports: &'r [(ShardId, &'r Report)]) -> Rule<'r> {
        let live = reports.iter().map(|(_, report)| report.usage.live_bytes).sum();
        Rule { kind, limit, live, headroom, reports, queues: Queues::of(reports) }
    }

    fn step(&self) -> u64 {
        self.limit / STEP_PARTS
    }

    fn is_filling(&self) -> bool {
        self.live > self.limit / FILLING_PARTS || self.headroom < 0
    }

    /// The bytes to take back.
    fn wanted(&self) -> u64 {
        self.step() + self.headroom.min(0).unsigned_abs()
    }

    /// The live bytes that nobody needs.
    fn unneeded(&self) -> u64 {
        self.queues.history_live_bytes() + self.offline_states().map(|(_, bytes)| bytes).sum::<u64>()
    }

    /// The outlook if `left` more bytes fit before the first message is refused.
    fn outlook(&self, left: i64) -> Outlook {
        let left = left.min(self.headroom + self.unneeded() as i64);
        let (used_bytes, left_bytes) = (self.live.saturating_sub(self.unneeded()), left.max(0) as u64);
        // A full store swings by a step, and stays at 100.
        let percent =
            (used_bytes * 100 / (used_bytes + left_bytes.saturating_sub(self.step() / 4 * 5)).max(1)).min(100);
        Outlook { percent, used_bytes, limit_bytes: self.limit, left_bytes, largest: self.queues.largest.clone() }
    }

    /// A shard compacts if most of it is garbage, or if the store needs the room and the shard has more than the mean. In a small
    /// store they take turns, those with most garbage first.
    fn compactions(&self, garbage: u64) -> Orders {
        let is_needed = garbage > self.step().max(self.headroom.max(0) as u64 / 2);
        let mut compacting = Vec::from_iter(self.reports.iter().filter(|(_, Report { usage, .. })| {
            usage.garbage_bytes > usage.live_bytes + GARBAGE_BYTES_MIN
                || (is_needed && usage.garbage_bytes * self.reports.len() as u64 >= garbage)
        }));
        compacting.sort_by_key(|(_, report)| Reverse(report.usage.garbage_bytes));
        let room_bytes = (self.limit / COMPACTING_PARTS).max(self.headroom.max(0) as u64);
        compacting.truncate((room_bytes as usize / SEGMENT_BYTES).max(1));
        compacting.into_iter().map(|(shard, _)| (*shard, Command::Space(SpaceCommand::Compact))).collect()
    }

    /// The first way to take space back that is left, if there is no headroom.
    fn reclaim(&self) -> Orders {
        let ways = [Rule::expire, Rule::drop_history, Rule::drop_offline_states];
        let ways = ways.iter().filter(|_| self.headroom < 0);
        ways.map(|way| way(self)).find(|orders| !orders.is_empty()).unwrap_or_default()
    }

    fn expire(&self) -> Orders {
        // Some messages may expire all the time, and never enough.
        let may_wait = self.headroom.unsigned_abs() < EXCESS_STEPS_MAX * self.step();
        let expiring = self.reports.iter().filter(|(_, report)| report.usage.has_expired && may_wait);
        expiring.map(|(shard, _)| (*shard, Command::Tick)).collect()
    }

    fn drop_history(&self) -> Orders {
        let history = || self.queues.partitions().map(|(shard, of)| (shard, of.id, of.history_bytes));
        let level = self.level_of_unneeded(|| history().map(|(.., bytes)| bytes));
        let Some(level) = level.filter(|_| !faults::has(Bug::KeepHistory)) else { return Orders::new() };
        let long = history().filter(|(.., bytes)| *bytes > level);
        long.map(|(shard, partition, _)| (shard, Command::Space(SpaceCommand::DropHistory { partition, bytes: level })))
            .collect()
    }

    fn drop_offline_states(&self) -> Orders {
        let Some(level) = self.level_of_unneeded(|| self.offline_states().map(|(_, bytes)| bytes)) else {
            return Orders::new();
        };
        let large = self.offline_states().filter(|(_, bytes)| *bytes > level);
        large.map(|(shard, _)| (shard, Command::DropOfflineStates { bytes: level })).collect()
    }

    fn offline_states(&self) -> impl Iterator<Item = (ShardId, u64)> {
        let serving = self.reports.iter().filter(|(_, report)| report.follows_rule());
        serving.map(|(shard, report)| (*shard, report.holders.offline_state_bytes))
    }

    /// The size to which data that nobody needs has to shrink. `None` if there is little, as in any queue that is being read.
    fn level_of_unneeded<S: Iterator<Item = u64>>(&self, sizes: impl Fn() -> S) -> Option<u64> {
        let above = |level| sizes().map(|size| size.saturating_sub(level)).sum::<u64>();
        (above(0) >= self.step() / 16).then(|| highest(|level| above(level) >= self.wanted()))
    }
}

fn by_shard(orders: impl Iterator<Item = (ShardId, Command)>) -> BTreeMap<ShardId, Vec<Command>> {
    let mut by_shard = BTreeMap::<_, Vec<_>>::new();
    orders.for_each(|(shard, order)| by_shard.entry(shard).or_default().push(order));
    by_shard
}

/// The highest size for which `holds`, which is false for all above it; 0 if there is none.
fn highest(holds: impl Fn(u64) -> bool) -> u64 {
    (0..UNLIMITED.ilog2()).rev().fold(0, |size, bit| if holds(size | 1 << bit) { size | 1 << bit } else { size })
}
