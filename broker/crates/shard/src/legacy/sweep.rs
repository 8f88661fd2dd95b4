//! Before cluster version 6, a sweep goes through all queues of a shard, and the next command waits for its end.

use std::collections::BTreeSet;

use mqtt_model::identity::ClientId;

use crate::legacy::Capabilities;
use crate::limits;
use crate::queue::SessionQueues;
use crate::queue::sweep::RunSweep;
use crate::session::{SessionPlace, Sessions};
use crate::steps::{Rest, Step};

/// A walk through all queues, and then through the runs that have many expired messages.
pub(crate) struct FullSweep {
    /// `None` after the last queue.
    place: Option<SessionPlace>,
    /// The earliest time of the next one.
    rests_until_ms: u64,
    /// The sessions with such runs.
    sessions: BTreeSet<ClientId>,
    swept_runs: usize,
}

impl SessionQueues {
    /// A queue has got a message that expires then.
    pub(crate) fn plan_full_sweep(&mut self, sessions: &Sessions, expires_at_ms: u64, now_ms: u64) {
        self.sweep_by(expires_at_ms.max(self.rests_until_ms(sessions, now_ms)));
    }

    pub(crate) fn begin_full_sweep(&mut self, sessions: &Sessions, step: &mut Step) {
        self.full_sweep_ms = None;
        let (place, rests_until_ms) = (Some(SessionPlace::default()), self.rests_until_ms(sessions, step.now_ms));
        step.defer(Rest::FullSweep(FullSweep { place, rests_until_ms, sessions: BTreeSet::new(), swept_runs: 0 }));
    }

    pub(crate) fn resume_full_sweep(&mut self, sessions: &mut Sessions, mut sweep: FullSweep, step: &mut Step) {
        if let Some(place) = sweep.place {
            sweep.place = self.sweep_place(sessions, place, &mut sweep, step);
        } else if sweep.swept_runs == limits::SWEPT_RUNS_MAX {
            return self.sweep_by(step.now_ms);
        } else {
            let Some(client_id) = sweep.sessions.first() else { return };
            match sessions.get_mut(client_id).map_or(RunSweep::NoneDue, |session| self.edit(session, step).sweep_run())
            {
                RunSweep::Swept => sweep.swept_runs += 1,
                RunSweep::Awaited => {}
                RunSweep::NoneDue => _ = sweep.sessions.pop_first(),
            }
        }
        step.defer(Rest::FullSweep(sweep));
    }

    /// Sweeps the queue at a place, and returns the next place. The order differs between replicas; the result does not.
    fn sweep_place(
        &mut self,
        sessions: &mut Sessions,
        place: SessionPlace,
        sweep: &mut FullSweep,
        step: &mut Step,
    ) -> Option<SessionPlace> {
        let (mut earliest_ms, has_gaps) = (u64::MAX, step.version.has_backlog_gaps());
        let next = sessions.change_some(place, 1, |session| {
            if session.durable.queue.len() > 0 {
                step.work += session.durable.queue.items().len();
                self.edit(session, step).expire();
                earliest_ms = session.durable.queue.next_expiry_ms(has_gaps, 0);
                self.plan_refill(session);
                if has_gaps
                    && session.durable.queue.backlog().runs().iter().any(|run| run.sweep_due_ms() <= step.now_ms)
                {
                    sweep.sessions.insert(session.client_id.clone());
                }
            }
        });
        self.sweep_by(earliest_ms.max(sweep.rests_until_ms));
        next
    }

    /// The more a sweep has to go through, the rarer it is.
    fn rests_until_ms(&self, sessions: &Sessions, now_ms: u64) -> u64 {
        let (resident, sealed) = (self.totals().resident_bytes(), self.totals().segments().bytes());
        // Without segments, this is the number of the messages.
        let queued = self.totals().items.min(resident / limits::QUEUE_ENTRY_BYTES + sealed / limits::RUN_BYTES_MIN);
        let items = (queued + sessions.len()) as u64;
        now_ms.saturating_add(limits::QUEUE_SWEEP_MS + items / limits::SWEPT_ITEMS_PER_MS)
    }

    fn sweep_by(&mut self, at_ms: u64) {
        if at_ms < self.full_sweep_ms.unwrap_or(u64::MAX) {
            self.full_sweep_ms = Some(at_ms);
        }
    }
}
