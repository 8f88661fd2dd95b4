//! The levelling of cluster versions 5 to 8: at an order of its leader, a shard drops the oldest messages of its largest queues.

use std::collections::BinaryHeap;

use mqtt_model::identity::ClientId;

use super::relief::{Goal, Shrink};
use crate::queue_policy::Overflow;
use crate::session::SessionPlace;
use crate::space::orders::Reclaim;
use crate::state_machine::Shard;
use crate::steps::Rest;

/// Sizes that are compared for each unit of [`crate::limits::APPLY_WORK_MAX`].
const SIZES_PER_WORK: usize = 16;

/// The queues above a level.
pub(crate) struct Levelling {
    level_bytes: usize,
    goal: Goal,
    /// Where the search for them resumes.
    place: Option<SessionPlace>,
    largest_first: BinaryHeap<(usize, ClientId)>,
    /// The shard's count of dropped messages at the beginning.
    dropped_before: u64,
}

impl Shard {
    /// Shrinks the queues above a level, until all have so many live bytes together.
    pub(crate) fn level_sessions(&mut self, level_bytes: u64, live_bytes: u64) {
        let place = Some(SessionPlace::default());
        self.begin_levelling(level_bytes, Goal::LiveBytes(live_bytes), place, BinaryHeap::new());
    }

    /// The same for the sessions of the quota with this number.
    pub(crate) fn level_quota(&mut self, number: usize, level_bytes: u64, live_bytes: u64) {
        let Some(sizes) = self.queues.totals().quotas.get(number).map(|ledger| &ledger.droppable.by_client_id) else {
            return;
        };
        let large = sizes.iter().filter(|(_, bytes)| **bytes as u64 > level_bytes);
        let large = large.map(|(client_id, bytes)| (*bytes, client_id.clone())).collect();
        self.step.work += sizes.len() / SIZES_PER_WORK;
        self.begin_levelling(level_bytes, Goal::QuotaBytes(number, live_bytes), None, large);
    }

    /// Shrinks these queues, and those that a search from `place` on finds.
    fn begin_levelling(
        &mut self,
        level_bytes: u64,
        goal: Goal,
        place: Option<SessionPlace>,
        largest_first: BinaryHeap<(usize, ClientId)>,
    ) {
        let (level_bytes, dropped_before) = (level_bytes as usize, self.queues.totals().ends.full());
        let levelling = Levelling { level_bytes, goal, place, largest_first, dropped_before };
        self.step.defer(Rest::Reclaim(Reclaim::ShrinkSessions(levelling)));
    }

    /// Searches some sessions, or shrinks the next. The order of the search differs between replicas; the ranking does not.
    pub(crate) fn level(&mut self, mut levelling: Levelling) {
        let Levelling { level_bytes, goal, place, .. } = levelling;
        let mut shrink = None;
        if let Some(place) = place {
            let (protected, (some, next)) = (self.queues.policy().protected(), self.sessions.some(place));
            let large = some
                .filter(|session| session.durable.queue.bytes() > level_bytes && !protected.contains(session.class));
            levelling
                .largest_first
                .extend(large.map(|session| (session.durable.queue.bytes(), session.client_id.clone())));
            levelling.place = next;
            self.step.work += SessionPlace::WORK;
        } else {
            let Some((_, client_id)) = levelling.largest_first.pop().filter(|_| !self.has_reached(goal)) else {
                if let Goal::QuotaBytes(number, _) = goal {
                    self.space.quotas.count(
                        number,
                        Overflow::DropOldest,
                        self.queues.totals().ends.full() - levelling.dropped_before,
                    );
                }
                return;
            };
            shrink = Some(Rest::Shrink(Shrink::new(client_id, level_bytes, goal)));
        }
        self.step.defer(Rest::Reclaim(Reclaim::ShrinkSessions(levelling)));
        self.step.rest.extend(shrink);
    }
}
