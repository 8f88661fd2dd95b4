//! The walks of a leader through its sessions, which measure their queues, users and loans for the space rule.

use std::collections::BTreeMap;

use mqtt_shard::space::SessionSizes;
use mqtt_shard::space::holders::{SessionSurvey, Surveyed, is_quota_filling};
use mqtt_shard::{SessionPlace, Shard};

use super::{Leader, STORE};

/// While sessions owe to a reserve, a walk looks for those that have gone at this interval.
const LOAN_SURVEY_MS: u64 = 2_000;

/// The last walk. Later reports repeat its sizes for a tick for each further step that it took, so that steady traffic costs a step in a
/// tick, however many sessions there are.
#[derive(Default)]
pub(super) struct Survey {
    /// The sum of the sizes when it began.
    session_bytes: u64,
    ticks_left: u32,
    is_repeated: bool,
    /// The cluster time at which it began.
    begun_ms: u64,
    /// By the index of a quota; `None` for the store.
    results: BTreeMap<Option<usize>, Surveyed>,
}

impl Survey {
    /// Whether its sizes will do for queues that have this sum now.
    fn holds_for(&self, session_bytes: u64, change_bytes_max: u64) -> bool {
        self.ticks_left > 0 && self.session_bytes.abs_diff(session_bytes) <= change_bytes_max
    }

    /// Returns whether the last report has to be corrected now.
    pub(super) fn tick(&mut self) -> bool {
        self.ticks_left = self.ticks_left.saturating_sub(1);
        self.ticks_left == 0 && self.is_repeated
    }

    /// The next report needs a new walk.
    pub(super) fn expire(&mut self) {
        (self.ticks_left, self.is_repeated) = (0, false);
    }

    pub(super) fn results(&self, quota: Option<usize>) -> Surveyed {
        self.results.get(&quota).cloned().unwrap_or_default()
    }
}

impl Leader {
    /// Whether the report on the store needs the sizes of the sessions. A quota has them in its ledger, but not their users.
    pub(super) fn needs_survey(&self) -> bool {
        self.shared.borrow().stores.needs_sessions(self.shard) || self.read(is_quota_filling)
    }

    /// Borrowers leave while no size changes.
    pub(super) fn is_survey_outdated(&self) -> bool {
        let age_ms = self.io.deps.clock.cluster_ms().saturating_sub(self.space.survey.begun_ms);
        age_ms >= LOAN_SURVEY_MS && self.read(Shard::has_loans) && self.needs_survey()
    }

    /// Reports on the store, after a walk if that is needed.
    pub(super) fn survey_and_report(&mut self) {
        let (needs_survey, session_bytes) = (self.needs_survey(), self.read(Shard::session_bytes));
        if needs_survey && let Some(sizes) = self.recent_sizes(session_bytes) {
            self.space.survey.is_repeated = true;
            self.spawn(async move |leader| _ = leader.with(|leader| leader.send_report(STORE, Some(sizes))));
            return;
        }
        self.space.survey.expire();
        (self.space.survey.session_bytes, self.space.survey.begun_ms) =
            (session_bytes, self.io.deps.clock.cluster_ms());
        let (mut sessions, mut survey) = (needs_survey.then(SessionSizes::default), SessionSurvey::default());
        let step = move |leader: &mut Leader, place| {
            let next = sessions.as_mut().and_then(|sizes| leader.read(|state| survey.measure(state, place, sizes)));
            if next.is_some() {
                leader.space.survey.ticks_left += 1;
            } else {
                leader.space.survey.results = leader.read(|state| survey.results(state));
                leader.send_report(STORE, sessions.take());
            }
            next
        };
        self.spawn(async move |leader| leader.in_steps(SessionPlace::default(), step).await);
    }

    fn recent_sizes(&self, session_bytes: u64) -> Option<SessionSizes> {
        let holds = self.space.survey.holds_for(session_bytes, self.space.watches[STORE].unreported_bytes_max?);
        self.shared.borrow().stores.report_by(self.io.me().node, self.shard).filter(|_| holds)?.sessions.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn k9_a_long_walk_is_repeated_only_after_a_large_change_or_a_rest() {
        let mut survey = Survey { session_bytes: 1_000, ticks_left: 3, is_repeated: true, ..Survey::default() };
        assert_eq!([899, 900, 1_100, 1_101].map(|bytes| survey.holds_for(bytes, 100)), [false, true, true, false]);
        assert_eq!([survey.tick(), survey.tick(), survey.tick()], [false, false, true]);
        assert!(!survey.holds_for(1_000, 100));
        assert!(!Survey::default().tick(), "an idle shard is not walked");
    }
}
