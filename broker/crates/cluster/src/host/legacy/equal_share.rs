//! The space rule of cluster version 5: no queue shrinks below an equal share, and those that cannot shrink stop early.

use mqtt_shard::Overflow;
use mqtt_shard::limits::QUEUE_SHARE_BYTES_MIN;
use mqtt_shard::space::{Limits, scaled};

use crate::host::space::rule::{Admission, CROWDED_PERCENT, EXCESS_STEPS_MAX, Rule, STEP_PARTS, ScopeKind, highest};

impl Rule<'_> {
    /// A store may stay beyond its limit, and a lower limit must not lower the shares.
    pub(in crate::host) fn equal_share(&self) -> u64 {
        self.equal_share_of(self.live.saturating_add_signed(self.headroom))
    }

    pub(in crate::host) fn admission_by_equal_share(&self) -> Admission {
        let of_protected =
            Some(self.queues.largest_protected()).filter(|size| *size > self.step() / self.queues.count().max(1));
        let outlook = self.outlook(of_protected.map_or(i64::MAX, |size| self.protected_room(size)));
        let excess = match self.kind {
            ScopeKind::Store => self.excess(),
            // From a step beyond the limit on, the ceilings stop the small queues.
            ScopeKind::Quota => {
                (self.live > self.limit && self.reclaim().is_empty()).then(|| (self.live - self.limit).min(self.step()))
            }
        };
        Admission {
            limits: self.limits(outlook.percent, excess),
            holders: None,
            reserves: None,
            outlook,
            contents: None,
        }
    }

    /// The room for the retained messages of a quota. They stop together with the largest queue that cannot shrink.
    pub(in crate::host) fn retained_room_by_equal_share(&self) -> Option<u64> {
        let room = self.protected_room(self.queues.largest_protected());
        u64::try_from(room).ok().filter(|room| *room > self.step() / 2)
    }

    /// Sessions and retained messages lower it, but by no more than half.
    fn equal_share_of(&self, room: u64) -> u64 {
        let others =
            self.live.saturating_sub(self.queues.live_bytes() + self.queues.history_live_bytes()).min(room / 2);
        (room - others - 2 * (room / STEP_PARTS)) / self.queues.count().max(1)
    }

    /// By how much a store would exceed its limit after all space had been taken back; `None` if it would not.
    ///
    /// It ignores the headroom, which every restart and restore renews: the store would grow each time, until it is full.
    fn excess(&self) -> Option<u64> {
        let reclaimable = self.reclaimable(self.equal_share_of(self.limit));
        let excess = self.live.saturating_sub(reclaimable + self.limit);
        let may_expire = excess < EXCESS_STEPS_MAX * self.step() && !self.expire().is_empty();
        (excess > 0 && !may_expire).then_some(excess)
    }

    /// The bytes by which queues that cannot shrink may grow together, if none is to be larger than `size` yet.
    fn protected_room(&self, size: u64) -> i64 {
        let (gives_way, to_free) = (self.reclaimable(size.max(self.level_min)), self.held_to_free());
        let spare = self.headroom + gives_way as i64 - (self.queues.protected_live_below(size) / to_free) as i64;
        spare / (to_free + 1) as i64 * to_free as i64
    }

    /// The sizes at which queues get no more: those that cannot shrink, and the others.
    fn queue_bytes_max(&self, excess: Option<u64>) -> (u64, Option<u64>) {
        // Any size above zero admits one message to each empty queue, and a whole fleet may have those.
        if excess >= Some(EXCESS_STEPS_MAX * self.step()) {
            return (0, Some(0));
        }
        // Until then small queues can grow a little, together by a step.
        let (least, largest) = (self.step() / self.queues.count().max(1), self.queues.largest_protected());
        let protected = highest(|size| self.protected_room(size) >= size.saturating_sub(largest) as i64);
        // The largest refuse first, and all but the small ones a step beyond the limit.
        let droppable = excess.map(|excess| scaled(self.level(), self.step().saturating_sub(excess), self.step()));
        (protected.max(least), droppable.map(|bytes| bytes.max(least)))
    }

    /// `excess` is the live bytes beyond the limit that cannot be taken back.
    fn limits(&self, percent: u64, excess: Option<u64>) -> Limits {
        let ((protected_bytes_max, droppable_bytes_max), share) = (self.queue_bytes_max(excess), self.level_min);
        let full_queues = self.queues.declared.iter().filter_map(|(id, queue)| {
            let (bytes_max, overflow) = match queue.overflow {
                Overflow::DropOldest => (droppable_bytes_max?, Overflow::Refuse),
                overflow => (protected_bytes_max, if queue.bytes < share { Overflow::Refuse } else { overflow }),
            };
            (queue.bytes >= bytes_max.max(QUEUE_SHARE_BYTES_MIN as u64)).then_some((*id, overflow))
        });
        Limits {
            store_bytes: self.limit,
            is_filling: self.is_filling(),
            share_bytes: (percent >= CROWDED_PERCENT).then_some(share),
            protected_bytes_max,
            droppable_bytes_max,
            full_queues: full_queues.collect(),
        }
    }
}
