//! The levelling of cluster versions 5 to 8: at an order of its leader, a shard drops the oldest messages of its largest queues.

use std::collections::BinaryHeap;

use mqtt_model::identity::ClientId;

use super::relief::{Goal, Shrink};
use crate::queue::SessionQueues;
use crate::queue_policy::Overflow;
use crate::session::{SessionPlace, Sessions};
use crate::space::Space;
use crate::space::orders::Reclaim;
use crate::steps::{Rest, Step};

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

impl Levelling {
    /// Shrinks the queues above a level until they have so many live bytes together: those of the quota with this number, or else all.
    pub(crate) fn begin(
        quota: Option<usize>,
        level_bytes: u64,
        live_bytes: u64,
        queues: &SessionQueues,
        step: &mut Step,
    ) {
        let (level_bytes, dropped_before) = (level_bytes as usize, queues.totals().ends.full());
        let (goal, place, largest_first) = match quota {
            None => (Goal::LiveBytes(live_bytes), Some(SessionPlace::default()), BinaryHeap::new()),
            Some(number) => {
                let Some(ledger) = queues.totals().quotas.get(number) else { return };
                let large = ledger.droppable.by_client_id.iter().filter(|(_, bytes)| **bytes > level_bytes);
                let large = large.map(|(client_id, bytes)| (*bytes, client_id.clone())).collect();
                step.work += ledger.droppable.by_client_id.len() / SIZES_PER_WORK;
                (Goal::QuotaBytes(number, live_bytes), None, large)
            }
        };
        let levelling = Levelling { level_bytes, goal, place, largest_first, dropped_before };
        step.defer(Rest::Reclaim(Reclaim::ShrinkSessions(levelling)));
    }

    /// Searches some sessions, or shrinks the next. The order of the search differs between replicas; the ranking does not.
    pub(crate) fn resume(mut self, sessions: &Sessions, queues: &SessionQueues, space: &mut Space, step: &mut Step) {
        let Levelling { level_bytes, goal, place, dropped_before, .. } = self;
        let mut shrink = None;
        if let Some(place) = place {
            let (protected, (some, next)) = (queues.policy().protected(), sessions.some(place));
            let large = some
                .filter(|session| session.durable.queue.bytes() > level_bytes && !protected.contains(session.class));
            self.largest_first.extend(large.map(|session| (session.durable.queue.bytes(), session.client_id.clone())));
            self.place = next;
            step.work += SessionPlace::WORK;
        } else {
            let Some((_, client_id)) = self.largest_first.pop().filter(|_| !goal.is_size_reached(queues, step.version))
            else {
                if let Goal::QuotaBytes(number, _) = goal {
                    space.quotas.count(number, Overflow::DropOldest, queues.totals().ends.full() - dropped_before);
                }
                return;
            };
            shrink = Some(Rest::Shrink(Shrink::new(client_id, level_bytes, goal)));
        }
        step.defer(Rest::Reclaim(Reclaim::ShrinkSessions(self)));
        step.rest.extend(shrink);
    }
}
