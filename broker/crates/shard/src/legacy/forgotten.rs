//! The forgotten sessions of cluster versions 7 and 8: those that may drop, and whose clients have been away for so long that they lose
//! their messages first when space is short. Leaders of release 0.8 turn this off.
//!
//! Time in which the shard could not serve them is no absence. A leader writes an entry at least once in each *heartbeat interval*, so a
//! longer gap between two entries is an outage.

use std::collections::VecDeque;

use mqtt_model::identity::ClientId;
use serde::{Deserialize, Serialize};

use crate::backlog::run::Run;
use crate::command::Effect;
use crate::legacy::Capabilities;
use crate::limits::{self, HEARTBEAT_DELAY_MS_MAX, HEARTBEAT_MS_MIN, HEARTBEATS_UNTIL_FORGOTTEN, OUTAGES_MAX};
use crate::queue::Cause;
use crate::queue::Lane;
use crate::queue::overflow::droppable_from;
use crate::queue_policy::Overflow;
use crate::session::Session;
use crate::space::orders::Reclaim;
use crate::state_machine::Shard;
use crate::steps::Rest;

/// A queue that makes room for a message may keep one part in so many of its size too much, or it would drop two for one whose topic is
/// a little longer.
const SIZE_TOLERANCE_PARTS: usize = 16;
/// The messages that it has dropped from a run stay stored until they are one part in so many of the queue.
const UNTRIMMED_PARTS: usize = 32;
/// Fewer bytes are not worth a read of the run.
const UNTRIMMED_BYTES_MIN: usize = 2 << 10;

/// What sessions that may drop lose when space is short. With the default, they lose nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DropSettings {
    /// The absence after which a session is forgotten; 0 for never.
    pub forgotten_after_seconds: u32,
    /// Only leaders of release 0.6 set this, and only cluster version 7 obeys it.
    pub drops_for_other_receivers: bool,
}

/// The settings in force, and the times that are no absence.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Absences {
    /// `None` until a leader has set them.
    pub(super) settings: Option<DropSettings>,
    /// From and to, the oldest first.
    outages_ms: VecDeque<(u64, u64)>,
}

impl Absences {
    pub(crate) fn set(&mut self, settings: DropSettings) {
        self.settings = Some(settings);
    }

    fn forgotten_after_ms(&self) -> Option<u64> {
        self.settings
            .map(|settings| u64::from(settings.forgotten_after_seconds) * 1000)
            .filter(|after_ms| *after_ms > 0)
    }

    /// A session is forgotten if its client has left before this time.
    fn forgotten_before_ms(&self, now_ms: u64) -> Option<u64> {
        let mut before_ms = now_ms.checked_sub(self.forgotten_after_ms()?)?;
        for (from_ms, to_ms) in self.outages_ms.iter().rev() {
            if *to_ms <= before_ms {
                break;
            }
            before_ms = before_ms.checked_sub(to_ms - from_ms)?;
        }
        Some(before_ms)
    }

    /// At the limit, the oldest two become one that is as long as both, and ends with the later.
    fn add_outage(&mut self, from_ms: u64, to_ms: u64) {
        self.outages_ms.push_back((from_ms, to_ms));
        if self.outages_ms.len() > OUTAGES_MAX
            && let Some((from_ms, to_ms)) = self.outages_ms.pop_front()
        {
            self.outages_ms[0].0 -= to_ms - from_ms;
        }
    }
}

impl Shard {
    /// The settings that were set last.
    pub fn drop_settings(&self) -> Option<DropSettings> {
        self.space.absences.settings
    }

    /// The longest time between two entries; `None` while no session can become forgotten.
    pub(crate) fn heartbeat_interval_ms(&self) -> Option<u64> {
        let after_ms = self.space.absences.forgotten_after_ms().filter(|_| self.session_shares.sessions() > 0)?;
        Some((after_ms / HEARTBEATS_UNTIL_FORGOTTEN).max(HEARTBEAT_MS_MIN))
    }

    /// The next entry has this time.
    #[inline]
    pub(crate) fn note_gap(&mut self, next_ms: u64) {
        let gap_ms = next_ms.saturating_sub(self.step.now_ms + HEARTBEAT_DELAY_MS_MAX);
        if gap_ms > 0 && self.heartbeat_interval_ms().is_some_and(|interval_ms| gap_ms > interval_ms) {
            self.space.absences.add_outage(self.step.now_ms, next_ms);
        }
    }

    /// When the client of a session has left, if the session is forgotten.
    pub(crate) fn forgotten_since_ms(&self, session: &Session) -> Option<u64> {
        let left_ms = self.left_at_ms(session).filter(|_| !self.step.version.has_lossless_space())?;
        let is_forgotten = left_ms < self.space.absences.forgotten_before_ms(self.step.now_ms)?
            && self.queues.policy().limits(session.class).overflow == Overflow::DropOldest;
        is_forgotten.then_some(left_ms)
    }

    /// Drops as many of the oldest messages of a session as a new one of this size takes. False if it has too few that may go.
    pub(crate) fn drop_for_message(&mut self, client_id: &str, bytes: usize, quota: Option<usize>) -> bool {
        let Some(session) = self.sessions.get_mut(client_id) else { return false };
        let (queue, from) = (&session.durable.queue, droppable_from(session));
        let wanted_bytes = bytes - (bytes / SIZE_TOLERANCE_PARTS).min(limits::QUEUE_ENTRY_BYTES);
        // Dropping behind a message that stays in flight leaves gaps.
        let may_drop = self.queues.policy().limits(session.class).overflow == Overflow::DropOldest
            && queue.next() - queue.first() < limits::SESSION_SPAN_MAX;
        let Some(kept_bytes) = queue.bytes().checked_sub(wanted_bytes).filter(|_| may_drop) else { return false };
        let (mut queue, mut dropped) = (self.queues.edit(session, &mut self.step), 0);
        while queue.queue().bytes() > kept_bytes && queue.drop_oldest(from, 1, Cause::OldSpaceRule) > 0 {
            dropped += 1;
        }
        if dropped == 0 {
            return false;
        }
        self.step.work += dropped as usize;
        self.queues.plan_refill(session);
        quota.into_iter().for_each(|number| self.space.quotas.count(number, Overflow::DropOldest, dropped));
        self.step.effects.push(Effect::Overflowed(session.client_id.clone()));

        let (queue, client_id) = (&session.durable.queue, session.client_id.clone());
        let (has_room, untrimmed_bytes) = (queue.bytes() <= kept_bytes, queue.bytes() / UNTRIMMED_PARTS);
        let is_due = |run: &Run| run.has_dropped_another(untrimmed_bytes.max(UNTRIMMED_BYTES_MIN), dropped);
        if queue.backlog().oldest_run().is_some_and(is_due) {
            self.step.defer(Rest::Reclaim(Reclaim::TrimRun(client_id)));
        }
        has_room
    }

    /// Has the oldest run of a session name only the messages that are left.
    pub(crate) fn trim_run(&mut self, client_id: ClientId) {
        if self
            .edit_queue(&client_id)
            .is_some_and(|mut queue| queue.filter_run((Lane::Main, 0), Cause::OldSpaceRule, |_| true).is_none())
        {
            self.step.defer(Rest::Reclaim(Reclaim::TrimRun(client_id)));
        }
    }
}
