//! The space rule for a quota, which counts as a store that has a part of every shard. Pure.

use std::collections::BTreeMap;
use std::sync::Arc;

use mqtt_model::identity::ShardId;
use mqtt_shard::Command;
use mqtt_shard::space::quota::{QuotaCommand, QuotaLimits, QuotaOrder, QuotaUsage};
use mqtt_shard::space::{Limits, Outlook, SpaceCommand};

use super::{FILLING_PARTS, Rule, Scope};
use crate::host::space::{Report, UNREPORTED_PARTS};

/// Queues that may drop exceed the quota by one part in so many, or by so many bytes if that is more, before they refuse messages.
const OVERSHOOT_PARTS: u64 = 4;
const OVERSHOOT_BYTES_MIN: u64 = 16 << 20;
/// A smaller change in a shard is reported only with the next tick.
const REPORTED_BYTES_MIN: u64 = 16 << 10;

/// What the shards have to do for a quota.
pub(in crate::host) struct QuotaPlan {
    pub limits: BTreeMap<ShardId, QuotaLimits>,
    pub orders: BTreeMap<ShardId, Vec<Command>>,
    pub outlook: Outlook,
    /// By how much a shard may change before it needs a report.
    pub unreported_bytes_max: u64,
}

impl QuotaPlan {
    /// While the leaders have different settings, the highest limit holds.
    pub(in crate::host::space) fn of(name: &Arc<str>, usages: &BTreeMap<ShardId, QuotaUsage>) -> QuotaPlan {
        let limit = usages.values().map(|of| of.bytes_max).max().unwrap_or(0);
        let live: u64 = usages.values().map(|of| of.usage.live_bytes).sum();
        let report = |of: &QuotaUsage| Report {
            usage: of.usage.clone(),
            sessions: Some(of.sessions.clone()),
            ..Report::default()
        };
        let reports: Vec<Report> = usages.values().map(report).collect();
        let reports: Vec<_> = usages.keys().copied().zip(&reports).collect();
        let rule = Rule::of(Scope::Quota, limit, limit as i64 - live as i64, &reports);

        let mut orders = BTreeMap::<_, Vec<_>>::new();
        for (shard, order) in if rule.headroom < 0 { rule.reclaim() } else { Vec::new() } {
            orders.entry(shard).or_default().push(for_quota(name, order));
        }
        let outlook = rule.outlook(live);
        // From a step beyond the limit on, the ceilings stop the small queues.
        let excess = (live > limit && orders.is_empty()).then(|| (live - limit).min(rule.step()));
        let queues = rule.limits(live > limit / FILLING_PARTS, outlook.percent, excess);
        let unreported = (outlook.left_bytes.min(rule.headroom.max(0) as u64) / 8).max(limit / UNREPORTED_PARTS);
        QuotaPlan {
            limits: rule.limits_of_shards(&queues, usages),
            orders,
            outlook,
            unreported_bytes_max: (unreported / usages.len().max(1) as u64).max(REPORTED_BYTES_MIN),
        }
    }
}

impl Rule<'_> {
    /// Each shard may use all the room that is left, since all traffic may go to one.
    fn limits_of_shards(
        &self,
        queues: &Limits,
        usages: &BTreeMap<ShardId, QuotaUsage>,
    ) -> BTreeMap<ShardId, QuotaLimits> {
        let overshoot = (self.limit / OVERSHOOT_PARTS).max(OVERSHOOT_BYTES_MIN);
        let gives_way = self.reclaimable(self.share);
        // Retained messages stop together with the largest queue that cannot shrink.
        let retained_room = self.protected_room(self.queues.largest_protected());
        let retained_room = u64::try_from(retained_room).ok().filter(|room| *room > self.step() / 2);
        let limits = |of: &QuotaUsage| {
            let ceiling = |more: u64| (of.usage.live_bytes + more).saturating_add_signed(self.headroom);
            QuotaLimits {
                queues: queues.clone(),
                droppable_ceiling_bytes: ceiling(overshoot),
                protected_ceiling_bytes: ceiling(gives_way + 2 * self.step()),
                retained_bytes_max: retained_room.map_or(0, |room| of.retained_bytes + room),
            }
        };
        usages.iter().map(|(shard, of)| (*shard, limits(of))).collect()
    }
}

/// Confines an order to the queues of a quota, for which its losses then count.
fn for_quota(name: &Arc<str>, order: Command) -> Command {
    let order = match order {
        Command::Space(SpaceCommand::ShrinkSessions { level_bytes, live_bytes }) => {
            QuotaOrder::ShrinkSessions { level_bytes, live_bytes }
        }
        Command::Space(SpaceCommand::ShrinkPartition { partition, bytes }) => {
            QuotaOrder::ShrinkPartition { partition, bytes }
        }
        other => return other,
    };
    Command::Space(SpaceCommand::Quota(QuotaCommand::Order(name.clone(), order)))
}
