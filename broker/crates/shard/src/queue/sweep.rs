//! Removes expired messages from all queues of a shard that is filling up, so that they take no room from other sessions. A queue that
//! gets no further message would keep them until its client returns.

use std::collections::BTreeSet;

use mqtt_model::identity::ClientId;

use crate::backlog::Part;
use crate::backlog::run::Run;
use crate::limits;
use crate::queue::Account;
use crate::queue::overflow::remove_expired;
use crate::session::SessionPlace;
use crate::state_machine::Shard;
use crate::steps::Rest;

/// Runs from which one sweep removes messages. If there are more, the next sweep is due at once.
const SWEPT_RUNS_MAX: usize = 64;

/// A walk through all queues.
pub(crate) struct Sweep {
    place: SessionPlace,
    /// The earliest time of the next one.
    rests_until_ms: u64,
    runs: RunSweep,
}

/// The end of a sweep, for expired messages that were sealed among or behind others.
#[derive(Default)]
pub(crate) struct RunSweep {
    sessions: BTreeSet<ClientId>,
    swept_runs: usize,
}

impl Shard {
    /// When the next sweep is due; never while the shard and its quotas have plenty of room.
    pub(crate) fn sweep_due_ms(&self) -> Option<u64> {
        let is_filling =
            self.space.limits().is_some_and(|limits| limits.is_filling) || self.space.quotas.is_any_filling();
        self.next_sweep_ms.filter(|_| is_filling || self.stored_bytes() > self.room().bytes_max / 4)
    }

    /// A queue has got a message that expires then; `u64::MAX` for never.
    pub(crate) fn plan_sweep(&mut self, expires_at_ms: u64) {
        self.sweep_by(expires_at_ms.max(self.rests_until_ms()));
    }

    /// Begins a sweep if one is due. The next command waits for its end.
    pub(crate) fn begin_sweep(&mut self) {
        if self.sweep_due_ms().is_some_and(|at_ms| at_ms <= self.now_ms) {
            self.next_sweep_ms = None;
            self.defer(Rest::Sweep(Sweep {
                place: SessionPlace::default(),
                rests_until_ms: self.rests_until_ms(),
                runs: RunSweep::default(),
            }));
        }
    }

    /// Sweeps the next queue. The order differs between replicas; the result does not.
    pub(crate) fn sweep_next(&mut self, mut sweep: Sweep) {
        let mut earliest_ms = u64::MAX;
        let next = self.sessions.change_some(sweep.place, 1, |session| {
            if session.durable.queue.len() > 0 {
                self.work += session.durable.queue.items().len();
                self.dropped_queue_expired += remove_expired(session, &mut self.queued, self.now_ms, &mut self.work);
                let left = session.durable.queue.items().iter().flatten();
                earliest_ms = left.map(|queued| queued.message.expires_at_ms()).fold(earliest_ms, u64::min);
                earliest_ms = earliest_ms.min(session.durable.queue.backlog.next_expiry_ms());
                self.backlogs.check(session);
                let of_runs = session.durable.queue.backlog.runs().iter().map(Run::sweep_due_ms).min();
                if let Some(due_ms) = of_runs.filter(|_| self.version.has_backlog_gaps()) {
                    earliest_ms = earliest_ms.min(due_ms);
                    sweep.runs.sessions.extend((due_ms <= self.now_ms).then(|| session.client_id.clone()));
                }
            }
        });
        self.sweep_by(earliest_ms.max(sweep.rests_until_ms));
        if let Some(place) = next {
            self.defer(Rest::Sweep(Sweep { place, ..sweep }));
        } else if !sweep.runs.sessions.is_empty() {
            self.defer(Rest::SweepRuns(sweep.runs));
        }
    }

    /// Removes the expired messages from the next run that has many.
    pub(crate) fn sweep_next_run(&mut self, mut sweep: RunSweep) {
        if sweep.swept_runs == SWEPT_RUNS_MAX {
            return self.sweep_by(self.now_ms);
        }
        let Some(session) = sweep.sessions.first().and_then(|client_id| self.sessions.get_mut(client_id)) else {
            return;
        };
        let account = Account::new(&session.client_id, session.owner.as_ref(), session.class);
        let backlog = &mut *session.durable.queue.backlog;
        self.work += backlog.work();
        let Some((index, run)) = backlog.runs().iter().enumerate().find(|(_, run)| run.sweep_due_ms() <= self.now_ms)
        else {
            sweep.sessions.pop_first();
            return self.defer(Rest::SweepRuns(sweep));
        };
        let items = match run.expires_at_ms <= self.now_ms {
            true => Some(Vec::new()),
            false => self.segment_io.read(Part::Run(run), self.queued.segments()),
        };
        if let Some(mut items) = items {
            self.work += items.len();
            items.retain(|item| item.expires_at_ms() > self.now_ms);
            self.dropped_queue_expired += backlog.keep_in_run(index, &items, &mut self.queued, account);
            sweep.swept_runs += 1;
        }
        self.defer(Rest::SweepRuns(sweep));
    }

    /// The more a sweep has to go through, the rarer it is.
    fn rests_until_ms(&self) -> u64 {
        let (resident, sealed) = (self.queued.resident_bytes(), self.queued.segments().bytes());
        // Without segments, this is the number of the messages.
        let queued = self.queued.items.min(resident / limits::QUEUE_ENTRY_BYTES + sealed / limits::RUN_BYTES_MIN);
        let items = (queued + self.sessions.len()) as u64;
        self.now_ms.saturating_add(limits::QUEUE_SWEEP_MS + items / limits::SWEPT_ITEMS_PER_MS)
    }

    fn sweep_by(&mut self, at_ms: u64) {
        if at_ms < self.next_sweep_ms.unwrap_or(u64::MAX) {
            self.next_sweep_ms = Some(at_ms);
        }
    }
}
