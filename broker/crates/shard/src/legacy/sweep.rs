//! Before cluster version 6, a sweep goes through all queues of a shard, and the next command waits for its end.

use std::collections::BTreeSet;

use mqtt_model::identity::ClientId;

use crate::limits;
use crate::queue::overflow::remove_expired;
use crate::queue::sweep::RunSweep;
use crate::session::SessionPlace;
use crate::state_machine::Shard;
use crate::steps::Rest;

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

impl Shard {
    /// A queue has got a message that expires then.
    pub(crate) fn plan_full_sweep(&mut self, expires_at_ms: u64) {
        self.sweep_by(expires_at_ms.max(self.rests_until_ms()));
    }

    pub(crate) fn begin_full_sweep(&mut self) {
        self.next_sweep_ms = None;
        let (place, rests_until_ms) = (Some(SessionPlace::default()), self.rests_until_ms());
        self.step.defer(Rest::FullSweep(FullSweep { place, rests_until_ms, sessions: BTreeSet::new(), swept_runs: 0 }));
    }

    pub(crate) fn resume_full_sweep(&mut self, mut sweep: FullSweep) {
        if let Some(place) = sweep.place {
            sweep.place = self.sweep_place(place, &mut sweep);
        } else if sweep.swept_runs == limits::SWEPT_RUNS_MAX {
            return self.sweep_by(self.step.now_ms);
        } else {
            let Some(client_id) = sweep.sessions.first() else { return };
            match self.sweep_run(client_id) {
                RunSweep::Swept => sweep.swept_runs += 1,
                RunSweep::Awaited => {}
                RunSweep::NoneDue => _ = sweep.sessions.pop_first(),
            }
        }
        self.step.defer(Rest::FullSweep(sweep));
    }

    /// Sweeps the queue at a place, and returns the next place. The order differs between replicas; the result does not.
    fn sweep_place(&mut self, place: SessionPlace, sweep: &mut FullSweep) -> Option<SessionPlace> {
        let (mut earliest_ms, has_gaps) = (u64::MAX, self.step.version.has_backlog_gaps());
        let next = self.sessions.change_some(place, 1, |session| {
            if session.durable.queue.len() > 0 {
                self.step.work += session.durable.queue.items().len();
                self.dropped_queue_expired +=
                    remove_expired(session, &mut self.queued, self.step.now_ms, &mut self.step.work);
                earliest_ms = session.durable.queue.next_expiry_ms(has_gaps);
                self.backlogs.check(session);
                if has_gaps
                    && session.durable.queue.backlog.runs().iter().any(|run| run.sweep_due_ms() <= self.step.now_ms)
                {
                    sweep.sessions.insert(session.client_id.clone());
                }
            }
        });
        self.sweep_by(earliest_ms.max(sweep.rests_until_ms));
        next
    }

    /// The more a sweep has to go through, the rarer it is.
    fn rests_until_ms(&self) -> u64 {
        let (resident, sealed) = (self.queued.resident_bytes(), self.queued.segments().bytes());
        // Without segments, this is the number of the messages.
        let queued = self.queued.items.min(resident / limits::QUEUE_ENTRY_BYTES + sealed / limits::RUN_BYTES_MIN);
        let items = (queued + self.sessions.len()) as u64;
        self.step.now_ms.saturating_add(limits::QUEUE_SWEEP_MS + items / limits::SWEPT_ITEMS_PER_MS)
    }

    fn sweep_by(&mut self, at_ms: u64) {
        if at_ms < self.next_sweep_ms.unwrap_or(u64::MAX) {
            self.next_sweep_ms = Some(at_ms);
        }
    }
}
