//! The space rule for a quota, which counts as a store that has a part of every shard. Pure.

use std::collections::BTreeMap;

use mqtt_model::identity::ShardId;
use mqtt_shard::Command;
use mqtt_shard::space::quota::QuotaLimits;

use super::{Admission, Rule, ScopeKind, by_shard};
use crate::host::space::quotas::QuotaReport;
use crate::host::space::{Report, ShardLimits, UNREPORTED_PARTS};

/// A smaller change in a shard is reported only with the next tick.
const REPORTED_BYTES_MIN: u64 = 16 << 10;

/// What the shards have to do for a quota.
pub(in crate::host) struct QuotaPlan {
    pub limits: BTreeMap<ShardId, ShardLimits>,
    pub orders: BTreeMap<ShardId, Vec<Command>>,
    /// Its limit, and how far that is used.
    pub level: (u64, u64),
    /// By how much a shard may change before it needs a report.
    pub unreported_bytes_max: u64,
}

impl QuotaPlan {
    /// While the leaders have different settings, the highest limit holds.
    pub(in crate::host::space) fn of(of_shards: &BTreeMap<ShardId, QuotaReport>) -> QuotaPlan {
        let limit = of_shards.values().map(|of| of.usage.bytes_max).max().unwrap_or(0);
        let live: u64 = of_shards.values().map(|of| of.usage.usage.live_bytes).sum();
        let report = |QuotaReport { usage, holders }: &QuotaReport| Report {
            usage: usage.usage.clone(),
            sessions: Some(usage.sessions.clone()),
            holders: holders.clone(),
            ..Report::default()
        };
        let reports: Vec<Report> = of_shards.values().map(report).collect();
        let reports: Vec<_> = of_shards.keys().copied().zip(&reports).collect();
        let rule = Rule::of(ScopeKind::Quota, (limit, limit as i64 - live as i64), &reports);

        let admission = rule.admission();
        let limits = reports.iter().zip(of_shards.values());
        let limits = limits
            .map(|((shard, report), of)| (*shard, rule.limits_of_shard(&admission, report, of.usage.retained_bytes)));
        let orders = rule.reclaim().into_iter();
        let unreported =
            (admission.outlook.left_bytes.min(rule.headroom.max(0) as u64) / 8).max(limit / UNREPORTED_PARTS);
        QuotaPlan {
            limits: limits.collect(),
            orders: by_shard(orders),
            level: (limit, admission.outlook.percent),
            unreported_bytes_max: (unreported / reports.len().max(1) as u64).max(REPORTED_BYTES_MIN),
        }
    }
}

impl Rule<'_> {
    /// Each shard may use all the room that is left, since all traffic may go to one.
    fn limits_of_shard(&self, admission: &Admission, report: &Report, retained_bytes: u64) -> ShardLimits {
        let ceiling_bytes =
            (report.usage.live_bytes + self.unneeded() + 2 * self.step()).saturating_add_signed(self.headroom);
        let retained_room = admission.holders.retained_bytes_max;
        let limits = QuotaLimits {
            queues: admission.limits.clone(),
            droppable_ceiling_bytes: ceiling_bytes,
            protected_ceiling_bytes: ceiling_bytes,
            retained_bytes_max: if retained_room > 0 { retained_bytes + retained_room } else { 0 },
        };
        ShardLimits { limits, holders: admission.holder_limits(report), reserves: admission.reserves(report) }
    }
}
