//! What this node knows of the quotas: the leaders' reports on each, and the plan that follows from them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use mqtt_model::identity::ShardId;
use mqtt_shard::space::holders::HolderUsage;
use mqtt_shard::space::quota::{Quota, QuotaOutlook, QuotaUsage};
use serde::{Deserialize, Serialize};

use super::Instructions;
use super::rule::quota::QuotaPlan;
use crate::host::ticks_of;

/// Leaders repeat their reports at this interval, which corrects one that a former leader has sent late.
pub(in crate::host) const REPEAT_TICKS: u32 = ticks_of(Duration::from_secs(10));
/// A quota without a report for so long has been removed.
const SILENT_TICKS_MAX: u32 = 3 * REPEAT_TICKS;
/// Limits wait so long for the reports on all shards. A shard may have no leader, or one that lacks the quota.
const INCOMPLETE_TICKS_MAX: u32 = ticks_of(Duration::from_secs(5));
/// A quota counts as losing messages for so long after the last one, and is logged once in that time.
const LOSING_TICKS: u32 = ticks_of(Duration::from_secs(60));
/// From this percentage on, a quota is logged as nearly used up.
const WARNING_PERCENT: u64 = 80;

/// A leader's report on a quota.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::host) struct QuotaReport {
    pub usage: QuotaUsage,
    /// They are sent beside the report.
    #[serde(skip)]
    pub holders: HolderUsage,
}

/// The quotas on which leaders report, by name.
#[derive(Default)]
pub(in crate::host) struct QuotaPlans {
    quotas: BTreeMap<Arc<str>, Reported>,
    /// The quotas whose plans the leaders have to look at when the turn ends.
    due: BTreeSet<Arc<str>>,
}

#[derive(Default)]
struct Reported {
    reports: BTreeMap<ShardId, QuotaReport>,
    /// `None` after news, until the turn ends.
    plan: Option<QuotaPlan>,
    /// The limit and the percentage in the last plan.
    level: (u64, u64),
    /// Ticks since the first report, and since the last.
    age_ticks: u32,
    silent_ticks: u32,
    /// Ticks for which it still counts as losing messages.
    losing_ticks: u32,
    /// Ticks until it may be logged again as losing messages, and as nearly used up.
    quiet_ticks: [u32; 2],
}

impl QuotaPlans {
    pub(super) fn reported(&mut self, shard: ShardId, report: QuotaReport) {
        let quota = self.quotas.entry(report.usage.name.clone()).or_default();
        let lost = |of: &QuotaReport| of.usage.dropped_messages + of.usage.refused_messages;
        let last = quota.reports.get(&shard);
        if last.is_some_and(|last| lost(&report) > lost(last)) {
            quota.losing_ticks = LOSING_TICKS;
        }
        if last != Some(&report) {
            quota.plan = None;
        }
        quota.silent_ticks = 0;
        self.due.insert(report.usage.name.clone());
        quota.reports.insert(shard, report);
    }

    pub(super) fn has_report(&self, shard: ShardId, report: &QuotaReport) -> bool {
        self.quotas.get(&report.usage.name).and_then(|quota| quota.reports.get(&shard)) == Some(report)
    }

    /// Makes new plans where there is news, and returns the quotas that the leaders have to look at.
    pub(super) fn plan(&mut self) -> BTreeSet<Arc<str>> {
        for name in &self.due {
            if let Some(Reported { reports, plan, level, .. }) = self.quotas.get_mut(name) {
                *level = plan.get_or_insert_with(|| QuotaPlan::of(reports)).level;
            }
        }
        std::mem::take(&mut self.due)
    }

    /// What the plan of a quota asks of a shard, among so many. While reports are missing, its limits would lift those from before a
    /// restart.
    pub(super) fn instructions(&self, name: &str, shard: ShardId, shards: u16) -> Option<Instructions<'_>> {
        let quota = self.quotas.get(name)?;
        let plan = quota.plan.as_ref()?;
        Some(Instructions {
            limits: plan.limits.get(&shard).filter(|_| quota.is_known(shards)).cloned(),
            orders: plan.orders.get(&shard).map_or(&[], Vec::as_slice),
            unreported_bytes_max: plan.unreported_bytes_max,
        })
    }

    /// The usage of those configured quotas that are known.
    pub(in crate::host) fn outlooks(&self, configured: &[Quota], shards: u16) -> Vec<QuotaOutlook> {
        let known = configured.iter().filter_map(|quota| self.quotas.get_key_value(quota.name.as_str()));
        known.filter(|(_, quota)| quota.is_known(shards)).map(|(name, quota)| quota.outlook(name)).collect()
    }

    pub(super) fn tick(&mut self) {
        self.quotas.retain(|name, quota| {
            quota.tick(name);
            self.due.insert(name.clone());
            quota.silent_ticks < SILENT_TICKS_MAX
        });
    }
}

impl Reported {
    fn is_known(&self, shards: u16) -> bool {
        self.reports.len() >= shards.into() || self.age_ticks >= INCOMPLETE_TICKS_MAX
    }

    fn outlook(&self, name: &Arc<str>) -> QuotaOutlook {
        let sum = |figure: fn(&QuotaUsage) -> u64| self.reports.values().map(|report| figure(&report.usage)).sum();
        QuotaOutlook {
            name: name.clone(),
            bytes_max: self.level.0,
            used_bytes: sum(|of| of.usage.live_bytes),
            percent: self.level.1,
            dropped_messages: sum(|of| of.dropped_messages),
            refused_messages: sum(|of| of.refused_messages),
            is_losing: self.losing_ticks > 0,
        }
    }

    fn tick(&mut self, name: &Arc<str>) {
        let QuotaOutlook { bytes_max, used_bytes, percent, dropped_messages, refused_messages, is_losing, .. } =
            self.outlook(name);
        let [of_losses, of_warning] = &mut self.quiet_ticks;
        if is_losing && *of_losses == 0 {
            *of_losses = LOSING_TICKS + 1;
            tracing::warn!(
                quota = %name, used_bytes, bytes_max, dropped_messages, refused_messages,
                "a quota is used up, and its messages are refused; let its clients read their queues, or raise bytes_max",
            );
        } else if percent >= WARNING_PERCENT && !is_losing && *of_warning == 0 {
            tracing::warn!(quota = %name, used_bytes, bytes_max, "a quota is nearly used up");
        }
        // The warning comes again only after the quota has had room for a while.
        if percent >= WARNING_PERCENT {
            *of_warning = LOSING_TICKS;
        }
        for ticks in [of_losses, of_warning, &mut self.losing_ticks] {
            *ticks = ticks.saturating_sub(1);
        }
        (self.age_ticks, self.silent_ticks) = (self.age_ticks.saturating_add(1), self.silent_ticks + 1);
    }
}

#[cfg(test)]
mod tests;
