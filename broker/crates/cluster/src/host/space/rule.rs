//! The space rule: who pays when one store fills. Pure.

mod queues;
pub(super) mod quota;

use std::collections::BTreeMap;

use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::ShardId;
use mqtt_shard::limits::{QUEUE_SHARE_BYTES_MIN, SEGMENT_BYTES, UNLIMITED};
use mqtt_shard::space::{Limits, Outlook, SpaceCommand};
use mqtt_shard::{Command, Overflow};

use self::queues::{Queues, scaled};
use super::Report;

/// One part in so many of the limit is taken back at a time. As much garbage is always tolerated.
const STEP_PARTS: u64 = 32;
/// So many steps beyond the limit, nothing waits for messages to expire, and not even an empty queue gets a message.
const EXCESS_STEPS_MAX: u64 = 2;
/// From one part in so many of the limit on, leaders measure the queues of sessions.
const FILLING_PARTS: u64 = 4;
/// From this percentage on, publishers wait for connected clients with long queues.
const CROWDED_PERCENT: u64 = 75;
/// Queues that cannot shrink leave one byte free for so many of theirs.
const PROTECTED_TO_FREE: u64 = 3;
/// The same within a quota, whose owner expects to get nearly all of it.
const PROTECTED_TO_FREE_IN_QUOTA: u64 = 15;
/// Less garbage in a shard is worth a compaction only if the store needs the room.
const GARBAGE_BYTES_MIN: u64 = SEGMENT_BYTES as u64 / 2;

/// What the shards of a store have to do.
pub(super) struct Plan {
    /// The live bytes that may be added. Below zero, space is taken back.
    pub headroom: i64,
    pub is_filling: bool,
    /// The store is well beyond its limit, and there are orders for that.
    pub is_outrun: bool,
    /// `None` while the sizes of some sessions are missing.
    pub limits: Option<Limits>,
    pub orders: BTreeMap<ShardId, Vec<Command>>,
    pub outlook: Outlook,
}

/// What the rule is applied to.
#[derive(Clone, Copy)]
enum Scope {
    Store,
    Quota,
}

/// A store or a quota at one moment.
struct Rule<'r> {
    scope: Scope,
    limit: u64,
    headroom: i64,
    reports: &'r [(ShardId, &'r Report)],
    queues: Queues<'r>,
    /// The equal share.
    share: u64,
}

type Orders = Vec<(ShardId, Command)>;

impl Plan {
    pub(super) fn of(limit: u64, headroom: i64, has_new_data: bool, reports: &[(ShardId, &Report)]) -> Plan {
        let live: u64 = reports.iter().map(|(_, report)| report.usage.live_bytes).sum();
        let garbage: u64 = reports.iter().map(|(_, report)| report.usage.garbage_bytes).sum();
        let rule = Rule::of(Scope::Store, limit, headroom, reports);

        let is_filling = live > limit / FILLING_PARTS || headroom < 0;
        let is_measured = !is_filling || reports.iter().all(|(_, report)| report.sessions.is_some());
        let reclaiming = if headroom < 0 && is_measured { rule.reclaim() } else { Orders::new() };
        let mut orders = BTreeMap::<_, Vec<_>>::new();
        for (shard, order) in reclaiming.into_iter().filter(|_| has_new_data).chain(rule.compactions(garbage)) {
            orders.entry(shard).or_default().push(order);
        }
        let outlook = rule.outlook(live);
        Plan {
            headroom,
            is_filling,
            is_outrun: garbage as i64 - headroom > (rule.step() / 2 * 3) as i64 && !orders.is_empty(),
            limits: is_measured.then(|| rule.limits(is_filling, outlook.percent, rule.excess(live))),
            orders,
            outlook,
        }
    }
}

impl<'r> Rule<'r> {
    fn of(scope: Scope, limit: u64, headroom: i64, reports: &'r [(ShardId, &'r Report)]) -> Rule<'r> {
        let live: u64 = reports.iter().map(|(_, report)| report.usage.live_bytes).sum();
        let queues = Queues::of(reports);
        // A store may stay beyond its limit, and a lower limit must not lower the shares.
        let share = equal_share(&queues, live, live.saturating_add_signed(headroom));
        Rule { scope, limit, headroom, reports, queues, share }
    }

    fn step(&self) -> u64 {
        self.limit / STEP_PARTS
    }

    /// The bytes to take back.
    fn wanted(&self) -> u64 {
        self.step() + self.headroom.min(0).unsigned_abs()
    }

    /// The live bytes that can be taken back if no queue is to shrink below `level`.
    fn reclaimable(&self, level: u64) -> u64 {
        self.queues.history_live_bytes() + self.queues.droppable_live_above(level)
    }

    /// By how much a store would exceed its limit after all space had been taken back; `None` if it would not.
    ///
    /// It ignores the headroom, which every restart and restore renews: the store would grow each time, until it is full.
    fn excess(&self, live: u64) -> Option<u64> {
        let reclaimable = self.reclaimable(equal_share(&self.queues, live, self.limit));
        let excess = live.saturating_sub(reclaimable + self.limit);
        let may_expire = excess < EXCESS_STEPS_MAX * self.step() && !self.expire().is_empty();
        (excess > 0 && !may_expire).then_some(excess)
    }

    /// A shard compacts if most of it is garbage, or if the store needs the room and the shard has more than the mean.
    fn compactions(&self, garbage: u64) -> Orders {
        let is_needed = garbage > self.step().max(self.headroom.max(0) as u64 / 2);
        let compacting = self.reports.iter().filter(|(_, Report { usage, .. })| {
            usage.garbage_bytes > usage.live_bytes + GARBAGE_BYTES_MIN
                || (is_needed && usage.garbage_bytes * self.reports.len() as u64 >= garbage)
        });
        compacting.map(|(shard, _)| (*shard, Command::Space(SpaceCommand::Compact))).collect()
    }

    /// The first way to take space back that is left.
    fn reclaim(&self) -> Orders {
        let ways = [Rule::expire, Rule::drop_history, Rule::shrink];
        ways.iter().map(|way| way(self)).find(|orders| !orders.is_empty()).unwrap_or_default()
    }

    fn expire(&self) -> Orders {
        // Some messages may expire all the time, and never enough.
        let may_wait = self.headroom.unsigned_abs() < EXCESS_STEPS_MAX * self.step();
        let expiring = self.reports.iter().filter(|(_, report)| report.usage.has_expired && may_wait);
        expiring.map(|(shard, _)| (*shard, Command::Tick)).collect()
    }

    fn drop_history(&self) -> Orders {
        let above = |level| self.queues.partitions().map(|(_, of)| of.history_bytes.saturating_sub(level)).sum::<u64>();
        // A queue that is being read always has some new history.
        if above(0) < self.step() / 16 || faults::has(Bug::KeepHistory) {
            return Orders::new();
        }
        let level = highest(|level| above(level) >= self.wanted());
        let long = self.queues.partitions().filter(|(_, of)| of.history_bytes > level);
        long.map(|(shard, of)| (shard, Command::Space(SpaceCommand::DropHistory { partition: of.id, bytes: level })))
            .collect()
    }

    /// The size to which the queues that may drop would have to shrink.
    fn level(&self) -> u64 {
        match self.scope {
            Scope::Store => highest(|level| self.queues.droppable_above(level) >= self.wanted()),
            // No publisher waits for the orders of a quota, so one has to free enough even if the queues share their messages.
            Scope::Quota => highest(|level| self.queues.droppable_live_above(level) >= self.wanted()),
        }
    }

    fn shrink(&self) -> Orders {
        let level = self.level().max(self.share);
        let (droppable, mut orders) = (self.queues.droppable_above(level), Orders::new());
        for (shard, Report { usage, sessions, .. }) in self.reports.iter().filter(|(_, report)| report.follows_rule()) {
            let own = sessions.as_ref().map_or(0, |sessions| sessions.droppable.sum(|size| size.saturating_sub(level)));
            if own > 0 {
                let live_bytes = usage.session_live_bytes.saturating_sub(scaled(self.wanted(), own, droppable).max(1));
                orders.push((*shard, Command::Space(SpaceCommand::ShrinkSessions { level_bytes: level, live_bytes })));
            }
        }
        let declared = self.queues.declared.values();
        for queue in declared.filter(|queue| queue.overflow == Overflow::DropOldest && queue.bytes > level) {
            // Its quiet partitions lose nothing either.
            let bytes = highest(|bytes| {
                queue.partitions.iter().map(|(_, of)| of.unread_bytes.min(bytes)).sum::<u64>() <= level
            });
            let long = queue.partitions.iter().filter(|(_, of)| of.unread_bytes > bytes);
            orders.extend(long.map(|(shard, of)| {
                (*shard, Command::Space(SpaceCommand::ShrinkPartition { partition: of.id, bytes }))
            }));
        }
        orders
    }

    /// The bytes by which queues that cannot shrink may grow together, if none is to be larger than `size` yet.
    fn protected_room(&self, size: u64) -> i64 {
        let gives_way = self.reclaimable(size.max(self.share));
        let to_free = match self.scope {
            Scope::Store => PROTECTED_TO_FREE,
            Scope::Quota => PROTECTED_TO_FREE_IN_QUOTA,
        };
        let spare = self.headroom + gives_way as i64 - (self.queues.protected_live_below(size) / to_free) as i64;
        spare / (to_free + 1) as i64 * to_free as i64
    }

    /// The sizes at which queues get no more: those that cannot shrink, and the others.
    fn queue_bytes_max(&self, excess: Option<u64>) -> (u64, Option<u64>) {
        // Any size above zero admits one message to each empty queue, and a whole fleet may have those.
        if excess >= Some(EXCESS_STEPS_MAX * self.step()) {
            return (0, Some(0));
        }
        // Until then small queues can grow a little, together by a step.
        let (least, largest) = (self.step() / self.queues.count().max(1), self.queues.largest_protected());
        let protected = highest(|size| self.protected_room(size) >= size.saturating_sub(largest) as i64);
        // The largest refuse first, and all but the small ones a step beyond the limit.
        let droppable = excess.map(|excess| scaled(self.level(), self.step().saturating_sub(excess), self.step()));
        (protected.max(least), droppable.map(|bytes| bytes.max(least)))
    }

    /// `excess` is the live bytes beyond the limit that cannot be taken back.
    fn limits(&self, is_filling: bool, percent: u64, excess: Option<u64>) -> Limits {
        let (protected_bytes_max, droppable_bytes_max) = self.queue_bytes_max(excess);
        let full_queues = self.queues.declared.iter().filter_map(|(id, queue)| {
            let (bytes_max, overflow) = match queue.overflow {
                Overflow::DropOldest => (droppable_bytes_max?, Overflow::Refuse),
                overflow => (protected_bytes_max, if queue.bytes < self.share { Overflow::Refuse } else { overflow }),
            };
            (queue.bytes >= bytes_max.max(QUEUE_SHARE_BYTES_MIN as u64)).then_some((*id, overflow))
        });
        Limits {
            store_bytes: self.limit,
            is_filling,
            share_bytes: (percent >= CROWDED_PERCENT).then_some(self.share),
            protected_bytes_max,
            droppable_bytes_max,
            full_queues: full_queues.collect(),
        }
    }

    fn outlook(&self, live: u64) -> Outlook {
        let history = self.queues.history_live_bytes();
        let of_protected =
            Some(self.queues.largest_protected()).filter(|size| *size > self.step() / self.queues.count().max(1));
        let left = of_protected.map_or(i64::MAX, |size| self.protected_room(size)).min(self.headroom + history as i64);
        let (used_bytes, left_bytes) = (live.saturating_sub(history), left.max(0) as u64);
        // A store that drops messages swings by a step, and stays at 100.
        let percent =
            (used_bytes * 100 / (used_bytes + left_bytes.saturating_sub(self.step() / 4 * 5)).max(1)).min(100);
        Outlook { percent, used_bytes, limit_bytes: self.limit, left_bytes, largest: self.queues.largest.clone() }
    }
}

/// The equal share of `room`. Sessions and retained messages lower it, but by no more than half.
fn equal_share(queues: &Queues<'_>, live: u64, room: u64) -> u64 {
    let others = live.saturating_sub(queues.live_bytes() + queues.history_live_bytes()).min(room / 2);
    (room - others - 2 * (room / STEP_PARTS)) / queues.count().max(1)
}

/// The highest size for which `holds`, which is false for all above it; 0 if there is none.
fn highest(holds: impl Fn(u64) -> bool) -> u64 {
    (0..UNLIMITED.ilog2()).rev().fold(0, |size, bit| if holds(size | 1 << bit) { size | 1 << bit } else { size })
}
