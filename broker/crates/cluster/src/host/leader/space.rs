//! A leader's part in the space rule. For the store and for each quota alike, it reports on its shard, and writes the limits and orders
//! of the plans to the log. It also brings the quotas of its node into that log.

mod survey;

use std::time::Duration;

use mqtt_replication::ReplicationStatus;
use mqtt_shard::space::holders::{HolderUsage, Scope, holder_usage};
use mqtt_shard::space::quota::{QuotaCommand, Quotas};
use mqtt_shard::space::{SessionSizes, SpaceCommand};
use mqtt_shard::{Command, DropSettings, Shard};

use self::survey::Survey;
use super::Leader;
use crate::host::origin::{LeaderRequest, ReplyTo};
use crate::host::space::quotas::{QuotaReport, REPEAT_TICKS};
use crate::host::space::{Instructions, Report, ScopeReport, ShardLimits};

/// The index of the store's watch.
const STORE: usize = 0;
/// The pause before a postponed compaction is considered again.
const COMPACTION_RETRY: Duration = Duration::from_millis(20);
const COMPACT: Command = Command::Space(SpaceCommand::Compact);

pub(super) struct Reporting {
    /// That of the store, and then one for each of `quotas`.
    watches: Vec<Watch>,
    quotas: Quotas,
    ticks: u32,
    survey: Survey,
    /// They follow the next entry.
    unnumbered: Vec<Command>,
    /// A timer will consider a compaction again.
    has_postponed_compaction: bool,
}

/// The reports and commands for one scope.
#[derive(Default)]
struct Watch {
    scope: Scope,
    /// A report is being made, or has not reached this node's plans yet.
    is_under_way: bool,
    /// The shard has followed orders since the last report began, or a node may lack that.
    is_due: bool,
    /// The live bytes and the garbage in the last report.
    reported: (u64, u64),
    /// By how much those may change without a report; `None` without a plan.
    unreported_bytes_max: Option<u64>,
    has_unanswered_commands: bool,
    /// Orders that have changed nothing so far. They are repeated only after a tick.
    fruitless: Vec<Command>,
}

impl Default for Reporting {
    fn default() -> Reporting {
        let (quotas, ticks, survey, unnumbered, has_postponed_compaction) = Default::default();
        Reporting { watches: vec![Watch::default()], quotas, ticks, survey, unnumbered, has_postponed_compaction }
    }
}

impl Reporting {
    pub(super) fn take_unnumbered(&mut self) -> Vec<Command> {
        std::mem::take(&mut self.unnumbered)
    }

    fn index_of(&self, scope: &Scope) -> Option<usize> {
        match scope {
            Scope::Store => Some(STORE),
            Scope::Quota(name) => Some(self.quotas.number_of(name)? + 1),
        }
    }
}

/// The number of the quota whose watch has this index; `None` for the store.
fn quota_of(index: usize) -> Option<usize> {
    index.checked_sub(1)
}

impl Leader {
    /// Proposes this node's quotas if the shard has others, and reports any change, however small.
    pub(super) fn tick_space(&mut self) {
        let quotas = self.io.deps.directory.quotas();
        if self.read(|state| *state.quotas() != quotas) {
            self.submit(Command::Space(SpaceCommand::Quota(QuotaCommand::Set(quotas))));
        }
        // An older release may have left settings behind under which the shard drops messages by itself.
        if self.read(Shard::drop_settings) != Some(DropSettings::default()) {
            self.submit(Command::SetDropSettings(DropSettings::default()));
        }
        self.watch_quotas();
        self.space.ticks = (self.space.ticks + 1) % REPEAT_TICKS;
        for index in 0..self.space.watches.len() {
            let is_known = |report| self.shared.borrow().stores.has_report(self.io.me().node, self.shard, &report);
            let has_changed = !self.report(index, None).is_some_and(is_known);
            let is_repeated = if index == STORE {
                self.space.survey.tick() || self.is_survey_outdated()
            } else {
                self.space.ticks == 0
            };
            let watch = &mut self.space.watches[index];
            watch.is_due |= has_changed || is_repeated;
            watch.fruitless.clear();
            self.follow_plan(index);
        }
    }

    /// A node has been linked anew.
    pub(super) fn repeat_reports(&mut self) {
        self.watch_quotas();
        for index in 0..self.space.watches.len() {
            self.space.watches[index].is_due = true;
            self.follow_plan(index);
        }
    }

    /// Reports large changes at once.
    pub(super) fn report_if_changed(&mut self) {
        self.watch_quotas();
        for index in 0..self.space.watches.len() {
            let Watch { is_due, reported: (live, garbage), unreported_bytes_max, .. } = self.space.watches[index];
            let change = |state: &Shard| match quota_of(index) {
                Some(number) => state.quota_bytes(number).abs_diff(live),
                None => state.live_bytes().abs_diff(live).max(state.garbage_bytes().abs_diff(garbage)),
            };
            if is_due || unreported_bytes_max.is_some_and(|bytes_max| self.read(change) > bytes_max) {
                self.begin_report(index);
            }
        }
    }

    /// The plans of this node will have the last report.
    pub(in crate::host) fn report_arrived(&mut self, scope: &Scope) {
        if let Some(index) = self.space.index_of(scope) {
            self.space.watches[index].is_under_way = false;
        }
    }

    pub(super) fn space_commands_answered(&mut self, scope: &Scope, has_orders: bool) {
        self.watch_quotas();
        let Some(index) = self.space.index_of(scope) else { return };
        let watch = &mut self.space.watches[index];
        (watch.has_unanswered_commands, watch.is_due) = (false, watch.is_due || has_orders);
        if has_orders && index == STORE {
            self.space.survey.expire();
        }
        self.follow_plan(index);
    }

    /// These scopes have new plans.
    pub(in crate::host) fn follow_plans(&mut self, scopes: &[Scope]) {
        self.watch_quotas();
        self.propose_fill();
        for scope in scopes {
            self.space.index_of(scope).into_iter().for_each(|index| self.follow_plan(index));
        }
    }

    /// Proposes what the plan of a scope asks of the shard, once it knows the results of the last orders.
    fn follow_plan(&mut self, index: usize) {
        let (shared, me) = (self.shared.clone(), self.io.me().node);
        let stores = &shared.borrow().stores;
        let lacks_sessions = || stores.report_by(me, self.shard).is_some_and(|report| report.sessions.is_none());
        let watch = &self.space.watches[index];
        if watch.is_due || (index == STORE && lacks_sessions() && self.needs_survey()) {
            return self.begin_report(index);
        }
        if watch.is_under_way || watch.has_unanswered_commands {
            return;
        }
        let instructions = stores.instructions(&watch.scope, me, self.shard, self.io.deps.directory.shards());
        let Some(Instructions { limits, orders, unreported_bytes_max }) = instructions else { return };
        let in_force = || self.read(|state| ShardLimits::in_force(state, quota_of(index)));
        let limits = limits.filter(|new| in_force().is_none_or(|old| new.differ_from(&old)));
        let mut commands = Vec::from_iter(limits.into_iter().flat_map(|limits| limits.into_commands(&watch.scope)));
        let orders = Vec::from_iter(orders.iter().filter(|order| **order != COMPACT || self.may_compact()).cloned());
        let watch = &mut self.space.watches[index];
        watch.unreported_bytes_max = Some(unreported_bytes_max);
        let has_orders = orders != watch.fruitless && !orders.is_empty();
        commands.extend(orders.iter().filter(|_| has_orders).cloned());
        watch.fruitless = orders;
        if !commands.is_empty() {
            self.propose_space_commands(index, commands, has_orders);
        }
    }

    /// A compaction takes space until a snapshot frees its sources, so a series of them must not outrun the snapshots.
    fn may_compact(&mut self) -> bool {
        let may_compact = !self.group.is_freeing_segments();
        if !may_compact && !std::mem::replace(&mut self.space.has_postponed_compaction, true) {
            self.spawn(async move |leader| {
                tokio::time::sleep(COMPACTION_RETRY).await;
                leader.with(|leader| {
                    leader.space.has_postponed_compaction = false;
                    leader.follow_plans(&[Scope::Store]);
                });
            });
        }
        may_compact
    }

    /// The answer to the last command stands for all. Unnumbered commands have no answer, and are applied before it.
    fn propose_space_commands(&mut self, index: usize, commands: Vec<Command>, has_orders: bool) {
        let (unnumbered, mut numbered): (Vec<_>, Vec<_>) = commands.into_iter().partition(Command::is_unnumbered);
        self.space.unnumbered.extend(unnumbered);
        let last = numbered.pop().unwrap_or(Command::Tick);
        numbered.into_iter().for_each(|command| self.origin.submit(self.shard, command, ReplyTo::Nobody));
        let watch = &mut self.space.watches[index];
        watch.has_unanswered_commands = true;
        let request = LeaderRequest::Space { scope: watch.scope.clone(), has_orders };
        self.origin.submit(self.shard, last, ReplyTo::Leader(self.shard, request));
    }

    /// Begins anew with the quotas if the shard has others than before.
    fn watch_quotas(&mut self) {
        let known = &self.space.quotas;
        let Some(quotas) = self.read(|state| (!state.quotas().is_same(known)).then(|| state.quotas().clone())) else {
            return;
        };
        let watch = |name: &str| Watch { scope: Scope::Quota(name.into()), is_due: true, ..Watch::default() };
        self.space.watches.splice(STORE + 1.., quotas.iter().map(|quota| watch(&quota.name)));
        (self.space.quotas, self.space.survey) = (quotas, Survey::default());
        self.space.watches[STORE].is_due |= self.space.watches.len() > 1;
    }

    fn begin_report(&mut self, index: usize) {
        let watch = &mut self.space.watches[index];
        if std::mem::replace(&mut watch.is_under_way, true) {
            return;
        }
        watch.is_due = false;
        if index == STORE { self.survey_and_report() } else { self.send_report(index, None) }
    }

    fn send_report(&mut self, index: usize, sessions: Option<SessionSizes>) {
        let (report, watch) = (self.report(index, sessions), &mut self.space.watches[index]);
        let Some(report) = report else {
            (watch.is_under_way, watch.is_due) = (false, true);
            return;
        };
        if std::mem::replace(&mut watch.reported, report.sizes()) != report.sizes() {
            watch.fruitless.clear();
        }
        self.io.broadcast(&report.into_frame(self.shard));
    }

    /// `None` for a quota while the shard counts anew. Only the report on the store needs `sessions`.
    fn report(&self, index: usize, sessions: Option<SessionSizes>) -> Option<ScopeReport> {
        let (quota, now_ms) = (quota_of(index), self.io.deps.clock.cluster_ms());
        let holders = self.read(|state| holder_usage(state, quota, self.space.survey.results(quota)));
        Some(match quota {
            Some(number) => ScopeReport::Quota(QuotaReport {
                usage: self.read(|state| state.quota_usage(number, now_ms))?,
                holders,
            }),
            None => {
                let ReplicationStatus { mut voters, learners, .. } = self.group.replication_status();
                // Otherwise publishers could take the room that was found for the copy while it is being made.
                if voters.len() == 1 {
                    voters.extend(learners);
                }
                let usage = self.read(|state| state.usage(now_ms));
                let snapshot_bytes = self.group.state_size().live_bytes;
                let holders = HolderUsage { snapshot_bytes, ..holders };
                ScopeReport::Store(Report { voters, usage, sessions, holders })
            }
        })
    }
}
