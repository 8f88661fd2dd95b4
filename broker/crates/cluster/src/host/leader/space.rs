//! A leader's part in the space rule: it reports on its shard, and writes the limits and orders of the plans to the log.

mod quotas;

use mqtt_shard::space::{Limits, SessionSizes, SpaceCommand};
use mqtt_shard::{Command, SessionPlace, Shard};

use self::quotas::QuotaReporting;
use super::Leader;
use crate::host::frames::ShardFrame;
use crate::host::origin::{LeaderRequest, ReplyTo};
use crate::host::space::Report;

/// A limit is written to the log when it has changed by one part in so many.
const CHANGE_PARTS: u64 = 64;

#[derive(Default)]
pub(super) struct Reporting {
    /// A report is being made, or has not reached this node's plans yet.
    is_under_way: bool,
    /// The shard has followed orders since the last report began, or a node may lack that.
    is_due: bool,
    /// The live bytes and the garbage in the last report.
    reported: (u64, u64),
    /// By how much those may change without a report; `None` without a plan.
    unreported_bytes_max: Option<u64>,
    unanswered_commands: usize,
    /// Orders that have changed nothing so far. They are repeated only after a tick.
    fruitless: Vec<Command>,
    survey: Survey,
    quotas: QuotaReporting,
}

/// The last walk through the sessions. Later reports repeat its sizes for a tick for each further step that it took, so that steady
/// traffic costs a step in a tick, however many sessions there are.
#[derive(Default)]
struct Survey {
    /// The sum of the sizes when it began.
    session_bytes: u64,
    ticks_left: u32,
    is_repeated: bool,
}

impl Survey {
    /// Whether its sizes will do for queues that have this sum now.
    fn holds_for(&self, session_bytes: u64, change_bytes_max: u64) -> bool {
        self.ticks_left > 0 && self.session_bytes.abs_diff(session_bytes) <= change_bytes_max
    }

    /// Returns whether the last report has to be corrected now.
    fn tick(&mut self) -> bool {
        self.ticks_left = self.ticks_left.saturating_sub(1);
        self.ticks_left == 0 && self.is_repeated
    }
}

impl Leader {
    /// Reports any change, however small.
    pub(super) fn tick_space(&mut self) {
        if !self.read(Shard::version).max(self.io.deps.directory.cluster_version()).has_space_rule() {
            return;
        }
        self.tick_quotas();
        let Report { voters, usage, .. } = self.report(None);
        let is_current = |report: &Report| report.voters == voters && report.usage == usage;
        self.space.is_due |=
            !self.shared.borrow().stores.report_by(self.io.me().node, self.shard).is_some_and(is_current);
        self.space.is_due |= self.space.survey.tick();
        self.space.fruitless.clear();
        self.follow_plans();
    }

    /// A node has been linked anew.
    pub(super) fn repeat_report(&mut self) {
        self.repeat_quota_reports();
        self.space.is_due |= self.read(Shard::version).has_space_rule();
        self.follow_plans();
    }

    /// Reports a large change at once.
    pub(super) fn report_if_changed(&mut self) {
        self.report_changed_quotas();
        let Reporting { reported: (live, garbage), unreported_bytes_max: Some(bytes_max), .. } = self.space else {
            return;
        };
        if self.read(|state| state.live_bytes().abs_diff(live).max(state.garbage_bytes().abs_diff(garbage))) > bytes_max
        {
            self.begin_report();
        }
    }

    /// The plans of this node will have the last report.
    pub(in crate::host) fn report_arrived(&mut self) {
        self.space.is_under_way = false;
    }

    pub(super) fn space_command_answered(&mut self, is_order: bool) {
        self.space.unanswered_commands = self.space.unanswered_commands.saturating_sub(1);
        if is_order {
            self.space.is_due = true;
            self.space.survey = Survey::default();
        }
        self.follow_plans();
    }

    /// Proposes what the plans ask of the shard, once they know the results of the last orders.
    pub(in crate::host) fn follow_plans(&mut self) {
        let shared = self.shared.clone();
        let stores = &shared.borrow().stores;
        let report = stores.report_by(self.io.me().node, self.shard);
        if self.space.is_due
            || (stores.needs_sessions(self.shard) && report.is_some_and(|report| report.sessions.is_none()))
        {
            return self.begin_report();
        }
        if report.is_none() || self.space.is_under_way || self.space.unanswered_commands > 0 || stores.has_news() {
            return;
        }
        self.space.unreported_bytes_max = Some(stores.unreported_bytes_max(self.shard));
        let is_news = |new: &Limits| self.read(|state| state.space_limits().is_none_or(|old| differ(old, new)));
        let limits =
            stores.limits(self.shard).filter(|_| stores.knows_all(self.io.deps.directory.shards())).filter(is_news);
        let mut commands = Vec::from_iter(limits.map(|limits| Command::Space(SpaceCommand::SetLimits(limits.into()))));
        if stores.orders(self.shard) != self.space.fruitless {
            self.space.fruitless = stores.orders(self.shard).to_vec();
            commands.extend_from_slice(&self.space.fruitless);
        }
        self.space.unanswered_commands = commands.len();
        for command in commands {
            let is_order = !matches!(command, Command::Space(SpaceCommand::SetLimits(_)));
            self.origin.submit(self.shard, command, ReplyTo::Leader(self.shard, LeaderRequest::Space { is_order }));
        }
    }

    fn begin_report(&mut self) {
        if std::mem::replace(&mut self.space.is_under_way, true) {
            return;
        }
        self.space.is_due = false;
        let needs_sessions = self.shared.borrow().stores.needs_sessions(self.shard);
        let session_bytes = self.read(Shard::session_bytes);
        if needs_sessions && let Some(sizes) = self.recent_sizes(session_bytes) {
            self.space.survey.is_repeated = true;
            self.spawn(async move |leader| _ = leader.with(|leader| leader.send_report(Some(sizes))));
            return;
        }
        self.space.survey = Survey { session_bytes, ..Survey::default() };
        let mut sessions = needs_sessions.then(SessionSizes::default);
        let step = move |leader: &mut Leader, place| {
            let next = sessions.as_mut().and_then(|sizes| leader.read(|state| state.measure_sessions(place, sizes)));
            match next {
                Some(_) => leader.space.survey.ticks_left += 1,
                None => leader.send_report(sessions.take()),
            }
            next
        };
        self.spawn(async move |leader| leader.in_steps(SessionPlace::default(), step).await);
    }

    fn recent_sizes(&self, session_bytes: u64) -> Option<SessionSizes> {
        let holds = self.space.survey.holds_for(session_bytes, self.space.unreported_bytes_max?);
        self.shared.borrow().stores.report_by(self.io.me().node, self.shard).filter(|_| holds)?.sessions.clone()
    }

    fn send_report(&mut self, sessions: Option<SessionSizes>) {
        let report = self.report(sessions);
        let reported = (report.usage.live_bytes, report.usage.garbage_bytes);
        if std::mem::replace(&mut self.space.reported, reported) != reported {
            self.space.fruitless.clear();
        }
        self.io.broadcast(&ShardFrame::Usage { shard: self.shard, report: report.into() });
    }

    fn report(&self, sessions: Option<SessionSizes>) -> Report {
        let usage = self.read(|state| state.usage(self.io.deps.clock.cluster_ms()));
        Report { voters: self.group.replication_status().voters, usage, sessions }
    }
}

/// Whether new limits are worth an entry.
fn differ(old: &Limits, new: &Limits) -> bool {
    let sizes =
        |of: &Limits| [Some(of.store_bytes), Some(of.protected_bytes_max), of.share_bytes, of.droppable_bytes_max];
    let differ = |(old, new): (Option<u64>, Option<u64>)| {
        old.zip(new).map_or(old != new, |(old, new)| old.abs_diff(new) > old / CHANGE_PARTS)
    };
    old.is_filling != new.is_filling
        || old.full_queues != new.full_queues
        || sizes(old).into_iter().zip(sizes(new)).any(differ)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn k9_a_long_walk_is_repeated_only_after_a_large_change_or_a_rest() {
        let mut survey = Survey { session_bytes: 1_000, ticks_left: 3, is_repeated: true };
        assert_eq!([899, 900, 1_100, 1_101].map(|bytes| survey.holds_for(bytes, 100)), [false, true, true, false]);
        assert_eq!([survey.tick(), survey.tick(), survey.tick()], [false, false, true]);
        assert!(!survey.holds_for(1_000, 100));
        assert!(!Survey::default().tick(), "an idle shard is not walked");
    }
}
