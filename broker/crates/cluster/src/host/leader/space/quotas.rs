//! A leader's part in the quotas: it brings those of its node into the shard's log, reports on each, and writes the limits and orders of
//! their plans to the log.

use std::collections::BTreeSet;
use std::sync::Arc;

use mqtt_shard::Command;
use mqtt_shard::space::SpaceCommand;
use mqtt_shard::space::quota::{QuotaCommand, QuotaLimits, QuotaOrder, QuotaUsage, Quotas};

use super::{CHANGE_PARTS, Leader, differ};
use crate::host::frames::ShardFrame;
use crate::host::origin::{LeaderRequest, ReplyTo};
use crate::host::space::quotas::REPEAT_TICKS;

/// The reports of a leader on the quotas of its shard.
#[derive(Default)]
pub(super) struct QuotaReporting {
    quotas: Quotas,
    /// One for each of them.
    watches: Vec<Watch>,
    ticks: u32,
}

#[derive(Clone, Default)]
struct Watch {
    /// The last report, unless a node may lack it.
    reported: Option<QuotaUsage>,
    /// By how much the live bytes may change without a report.
    unreported_bytes_max: u64,
    has_unanswered_commands: bool,
    /// Orders that have changed nothing so far. They are repeated only after a tick.
    fruitless: Vec<Command>,
}

impl Leader {
    /// Proposes this node's quotas if the shard has others, and reports any change, however small.
    pub(super) fn tick_quotas(&mut self) {
        let quotas = self.io.deps.directory.quotas();
        if self.read(|state| state.version().has_quotas() && *state.quotas() != quotas) {
            self.submit(Command::Space(SpaceCommand::Quota(QuotaCommand::Set(quotas))));
        }
        self.space.quotas.ticks = (self.space.quotas.ticks + 1) % REPEAT_TICKS;
        if self.space.quotas.ticks == 0 {
            self.repeat_quota_reports();
        }
        self.watch_quotas();
        self.space.quotas.watches.iter_mut().for_each(|watch| watch.fruitless.clear());
        (0..self.space.quotas.watches.len()).for_each(|number| self.report_quota(number));
    }

    pub(super) fn repeat_quota_reports(&mut self) {
        self.space.quotas.watches.iter_mut().for_each(|watch| watch.reported = None);
        self.report_changed_quotas();
    }

    /// Reports large changes at once.
    pub(super) fn report_changed_quotas(&mut self) {
        self.watch_quotas();
        for number in 0..self.space.quotas.watches.len() {
            let Watch { reported, unreported_bytes_max, .. } = &self.space.quotas.watches[number];
            let live_bytes = self.read(|state| state.quota_bytes(number));
            if reported.as_ref().is_none_or(|last| last.usage.live_bytes.abs_diff(live_bytes) > *unreported_bytes_max) {
                self.report_quota(number);
            }
        }
    }

    pub(in crate::host) fn quota_commands_answered(&mut self, name: Arc<str>) {
        self.watch_quotas();
        let Some(number) = self.space.quotas.quotas.number_of(&name) else { return };
        self.space.quotas.watches[number].has_unanswered_commands = false;
        self.report_quota(number);
        self.shared.borrow_mut().stores.quotas.revisit(name);
        self.io.end_of_turn.ask();
    }

    /// Proposes what the plans of these quotas ask of the shard. The plans have this leader's last reports, since the turn ends.
    pub(in crate::host) fn follow_quota_plans(&mut self, names: &BTreeSet<Arc<str>>) {
        self.watch_quotas();
        let (shared, shard) = (self.shared.borrow(), self.shard);
        let QuotaReporting { quotas, watches, .. } = &mut self.space.quotas;
        for (number, (quota, watch)) in quotas.iter().zip(watches).enumerate() {
            let is_ready = watch.reported.is_some() && !watch.has_unanswered_commands;
            let Some(name) = names.get(quota.name.as_str()).filter(|_| is_ready) else { continue };
            let Some((plan, has_limits)) = shared.stores.quotas.plan_of(name, self.io.deps.directory.shards()) else {
                continue;
            };
            watch.unreported_bytes_max = plan.unreported_bytes_max;
            let is_news =
                |new| self.group.with(|state| state.quota_limits(number).is_none_or(|old| are_apart(old, new)));
            let limits = plan.limits.get(&shard).filter(|new| has_limits && is_news(*new));
            let limits =
                limits.map(|limits| QuotaCommand::Order(name.clone(), QuotaOrder::SetLimits(limits.clone().into())));
            let mut commands = Vec::from_iter(limits.map(|limits| Command::Space(SpaceCommand::Quota(limits))));
            let orders = plan.orders.get(&shard).map_or(&[][..], Vec::as_slice);
            if orders != watch.fruitless {
                watch.fruitless = orders.to_vec();
                commands.extend_from_slice(orders);
            }
            let Some(last) = commands.pop() else { continue };
            watch.has_unanswered_commands = true;
            commands.into_iter().for_each(|command| self.origin.submit(shard, command, ReplyTo::Nobody));
            self.origin.submit(shard, last, ReplyTo::Leader(shard, LeaderRequest::Quota(name.clone())));
        }
    }

    /// Begins anew if the shard has other quotas than before.
    fn watch_quotas(&mut self) {
        let known = &self.space.quotas.quotas;
        if let Some(quotas) = self.read(|state| (!state.quotas().is_same(known)).then(|| state.quotas().clone())) {
            self.space.quotas = QuotaReporting { watches: vec![Watch::default(); quotas.len()], quotas, ticks: 0 };
        }
    }

    /// Reports on a quota, unless all nodes have the same report.
    fn report_quota(&mut self, number: usize) {
        let usage = self.read(|state| state.quota_usage(number, self.io.deps.clock.cluster_ms()));
        let watch = &mut self.space.quotas.watches[number];
        let Some(usage) = usage.filter(|usage| watch.reported.as_ref() != Some(usage)) else { return };
        watch.reported = Some(usage.clone());
        watch.fruitless.clear();
        self.io.broadcast(&ShardFrame::QuotaUsage { shard: self.shard, usage: usage.into() });
    }
}

/// Whether new limits are worth an entry.
fn are_apart(old: &QuotaLimits, new: &QuotaLimits) -> bool {
    let sizes = |of: &QuotaLimits| [of.droppable_ceiling_bytes, of.protected_ceiling_bytes, of.retained_bytes_max];
    let change_max = new.queues.store_bytes / (2 * CHANGE_PARTS);
    let is_change = |(old, new): (u64, u64)| old.abs_diff(new) > change_max || (old == 0) != (new == 0);
    differ(&old.queues, &new.queues) || sizes(old).into_iter().zip(sizes(new)).any(is_change)
}
