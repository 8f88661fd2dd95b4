//! Removes expired messages from all queues of a shard that is filling up, so that they take no room from other sessions. A queue that
//! gets no further message would keep them until its client returns.

use crate::limits;
use crate::queue::overflow::remove_expired;
use crate::session::SessionPlace;
use crate::state_machine::Shard;
use crate::steps::Rest;

/// A walk through all queues.
pub(crate) struct Sweep {
    place: SessionPlace,
    /// The earliest time of the next one.
    rests_until_ms: u64,
}

impl Shard {
    /// When the next sweep is due; never while the shard has plenty of room.
    pub(crate) fn sweep_due_ms(&self) -> Option<u64> {
        self.next_sweep_ms.filter(|_| self.stored_bytes() > self.room().bytes_max / 4)
    }

    /// A queue has got a message that expires then; `u64::MAX` for never.
    pub(crate) fn plan_sweep(&mut self, expires_at_ms: u64) {
        self.sweep_by(expires_at_ms.max(self.rests_until_ms()));
    }

    /// Begins a sweep if one is due. The next command waits for its end.
    pub(crate) fn begin_sweep(&mut self) {
        if self.sweep_due_ms().is_some_and(|at_ms| at_ms <= self.now_ms) {
            self.next_sweep_ms = None;
            self.defer(Rest::Sweep(Sweep { place: SessionPlace::default(), rests_until_ms: self.rests_until_ms() }));
        }
    }

    /// Sweeps the next queue. The order differs between replicas; the result does not.
    pub(crate) fn sweep_next(&mut self, sweep: Sweep) {
        let mut earliest_ms = u64::MAX;
        let next = self.sessions.change_some(sweep.place, 1, |session| {
            if session.durable.queue.len() > 0 {
                self.work += session.durable.queue.items().len();
                self.dropped_queue_expired += remove_expired(session, &mut self.queued, self.now_ms, &mut self.work);
                let left = session.durable.queue.items().iter().flatten();
                earliest_ms = left.map(|queued| queued.message.expires_at_ms()).fold(earliest_ms, u64::min);
                earliest_ms = earliest_ms.min(session.durable.queue.backlog.next_expiry_ms());
                self.backlogs.check(session);
            }
        });
        self.sweep_by(earliest_ms.max(sweep.rests_until_ms));
        if let Some(place) = next {
            self.defer(Rest::Sweep(Sweep { place, ..sweep }));
        }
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
