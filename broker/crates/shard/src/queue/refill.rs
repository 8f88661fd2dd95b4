//! The backlogs of sessions: which messages go there, and how they come back into the head of the queue, where they get their numbers.
//!
//! Heads are refilled and tails are sealed at the end of an entry, once for all its commands.

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::ClientId;
use smallvec::SmallVec;

use crate::backlog::run::Item;
use crate::backlog::sealing::Sealing;
use crate::backlog::{Backlog, Part};
use crate::command::Effect;
use crate::legacy::Capabilities;
use crate::limits;
use crate::queue::{Account, Cause, Editor, Lane, QueueTotals, Queued, SessionQueues};
use crate::restrictions::Restrictions;
use crate::session::shared_subscriptions::Strays;
use crate::session::{Session, Sessions};
use crate::space::Space;
use crate::steps::Step;

/// In a filling store, a head takes one part in so many of its queue out of a run at a time.
const PORTION_QUEUE_PARTS: usize = 64;
/// It may always take one part in so many of the store.
const PORTION_STORE_PARTS: u64 = 4_096;

/// Where the messages of a page of retained ones go.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Placement {
    /// To the head, before the live messages that are postponed for them.
    Ahead,
    /// To the head, together with the tail before them.
    Head,
    /// Where a published message would.
    End,
}

impl Editor<'_> {
    /// Appends a message that was stored at this time: to the head while that has room, and to the backlog from then on.
    #[inline]
    pub(crate) fn push(&mut self, queued: Queued, at_ms: u64, head_bytes_max: usize) {
        let Editor { queues, session, step } = self;
        queues.totals.add(session.account(), &queued);
        let queue = &session.durable.queue;
        let has_room = queue.head().bytes < limits::RUN_BYTES_MIN
            || (session.holder.is_some() && session.has_head_room(head_bytes_max))
            || !step.version.has_long_queues();
        let is_next = queue.backlog.is_empty()
            && !queue.aside().is_returning()
            && (!queued.is_command() || session.has_numbers_for_commands());
        if has_room && is_next && !queues.postponements.is_waiting(&session.client_id) {
            return session.durable.queue.push(queued);
        }
        let (bytes, backlog) = (queued.size(), &mut *session.durable.queue.backlog);
        if queued.is_command() {
            backlog.push_command(queued);
        } else {
            backlog.push(queued, at_ms);
            queues.has_grown = true;
            queues.candidates.grown(&session.client_id, backlog, bytes);
        }
        if session.wants_refill(head_bytes_max) {
            queues.plan_refill(session);
        }
    }

    pub(super) fn place(&mut self, queued: Queued, placement: Placement, head_bytes_max: usize) {
        if placement == Placement::End {
            return self.push(queued, self.step.now_ms, head_bytes_max);
        }
        let (queue, account) = self.session.queue_and_account();
        self.queues.totals.add(account, &queued);
        if placement == Placement::Head {
            while let Some(earlier) = queue.backlog.if_any().and_then(Backlog::pop) {
                queue.push(earlier);
            }
            queue.backlog = Default::default();
        }
        queue.push(queued);
    }

    /// Has the head refilled at the end of the entry, if there is a backlog.
    pub(crate) fn plan_refill(&mut self) {
        self.queues.plan_refill(self.session);
    }

    /// Moves up to so many bytes of the oldest run, or the oldest message of the tail, into the head.
    fn refill(&mut self, portion_bytes: usize) {
        let (queue, account) = self.session.queue_and_account();
        let taken = take_oldest(&mut queue.backlog, portion_bytes, &mut self.queues.totals, account, self.step);
        taken.into_iter().flatten().for_each(|queued| self.enter_head(queued));
        self.free_empty_backlog();
    }

    pub(super) fn free_empty_backlog(&mut self) {
        if self.queue().backlog.is_empty() {
            self.session.durable.queue.backlog = Default::default();
        }
    }
}

impl Session {
    /// Whether the head spans few enough numbers. Cancelled and replaced commands leave gaps behind a message that stays.
    fn has_numbers_for_commands(&self) -> bool {
        let span_max =
            if self.holder.is_some() { limits::SESSION_SPAN_MAX } else { limits::ABSENT_HEAD_ITEMS_MAX as u64 };
        self.durable.queue.next() - self.durable.queue.first() < span_max
    }

    /// Whether the head lacks messages that may be sent before the log has more acknowledgements.
    fn has_head_room(&self, bytes_max: usize) -> bool {
        let (queue, head) = (&self.durable.queue, self.durable.queue.head());
        // The numbers whose packet ids are reserved take memory too.
        let is_sparse = (queue.aside().has_reserved() || queue.backlog.command_count() > 0)
            && queue.next() - queue.first() >= limits::SESSION_SPAN_MAX;
        !is_sparse
            && head.items < usize::from(self.receive_maximum) + limits::SESSION_ACKS_AHEAD_MAX as usize
            && head.bytes < bytes_max
    }

    /// Whether the head needs messages: for the client, or for the other members of a shared subscription.
    fn wants_refill(&self, bytes_max: usize) -> bool {
        let queue = &self.durable.queue;
        let is_returning = queue.aside().is_returning();
        if is_returning && self.awaits_packet_id() {
            return false;
        }
        if self.holder.is_some() {
            return (is_returning || !queue.backlog.is_empty()) && self.has_head_room(bytes_max);
        }
        // What may have been sent may have to stay, and the numbers behind it stay in use.
        let (head, sent) = (queue.head(), (self.durable.sent_to + 1).saturating_sub(queue.first()) as usize);
        let has_room = head.items < sent + limits::ABSENT_HEAD_ITEMS_MAX
            && head.bytes < bytes_max
            && queue.next() - queue.first() < limits::SESSION_SPAN_MAX;
        (queue.backlog.has_addressed() || (is_returning && queue.aside().has_shared())) && has_room
    }

    /// The bytes that a session takes out of a run at a time, and only while its head has fewer; `None` for whole runs. They need
    /// room in the next snapshot before their segment is freed, so a returning fleet must not take all that it has.
    fn portion_bytes(&self, space: &Space, version: ClusterVersion) -> Option<usize> {
        let (queue, of_store) =
            (&self.durable.queue, (space.filling_store_bytes(version)? / PORTION_STORE_PARTS) as usize);
        let bytes = (queue.bytes() / PORTION_QUEUE_PARTS).max(of_store).max(limits::RUN_BYTES_MIN);
        (self.holder.is_some() && queue.backlogs().any(|backlog| backlog.oldest_run().is_some())).then_some(bytes)
    }
}

impl SessionQueues {
    /// Has the head of a session refilled at the end of the entry, if it has a backlog.
    pub(crate) fn plan_refill(&mut self, session: &Session) {
        let queue = &session.durable.queue;
        if !queue.backlog.is_empty() || queue.aside().is_returning() || queue.aside().wants_movable() {
            self.refills.insert(session.client_id.clone());
        }
    }

    /// The bytes that the head of a session takes out of a run at a time; `None` if it needs no messages now.
    pub(crate) fn due_portion(&self, session: &Session, space: &Space, version: ClusterVersion) -> Option<usize> {
        let portion_bytes = session.portion_bytes(space, version).unwrap_or(usize::MAX);
        // What returns is older than the retained messages for which the backlog waits.
        let is_postponed =
            self.postponements.is_waiting(&session.client_id) && !session.durable.queue.aside().is_returning();
        (session.wants_refill(self.head_bytes_max(space, version).min(portion_bytes)) && !is_postponed)
            .then_some(portion_bytes)
    }

    /// The size up to which the head of a connected client's queue is filled.
    pub(crate) fn head_bytes_max(&self, space: &Space, version: ClusterVersion) -> usize {
        let plenty_bytes = space.heads_bytes_plenty();
        match self.totals.resident_bytes() / plenty_bytes {
            // The copies that readers share take disk beside their segments, and get none of the room for tails.
            _ if self.totals.interned().bytes() > plenty_bytes - limits::SEGMENT_BYTES => limits::RUN_BYTES_MIN,
            0 => limits::HEAD_BYTES_MAX,
            2.. if version.has_space_rule() => limits::RUN_BYTES_MIN,
            _ => limits::RUN_BYTES_MAX,
        }
    }

    /// Takes one step of the work for backlogs at the end of an entry. False if there is none.
    pub(crate) fn tend(
        &mut self,
        (sessions, restrictions): (&mut Sessions, &Restrictions),
        unassigned: &mut Strays,
        space: &Space,
        step: &mut Step,
    ) -> bool {
        if let Some(client_id) = self.refills.first().cloned() {
            self.refill((sessions, restrictions), client_id, space, step);
        } else if !self.orphans.is_empty() && unassigned.bytes() < limits::RUN_BYTES_MAX {
            self.adopt_orphans(unassigned, step);
        } else if self.candidates.are_due() && self.is_worth_sealing(step.version) {
            self.seal_sessions(sessions, step);
        } else {
            (self.has_grown, self.sorting_work) = (false, 0);
            return false;
        }
        true
    }

    fn refill(
        &mut self,
        (sessions, restrictions): (&mut Sessions, &Restrictions),
        client_id: ClientId,
        space: &Space,
        step: &mut Step,
    ) {
        let Some(session) = sessions.get_mut(&client_id) else {
            self.refills.remove(&client_id);
            return;
        };
        if session.durable.queue.aside().wants_movable() {
            self.edit(session, step).fetch_movable();
            return step.effects.push(Effect::Unassigned);
        }
        let Some(portion_bytes) = self.due_portion(session, space, step.version) else {
            self.refills.remove(&client_id);
            return;
        };
        let (queue, restricted) = (&session.durable.queue, restrictions.sorting(&client_id, step.version));
        if restricted.is_some() && self.sorting_work >= limits::SORTING_WORK_MAX {
            // The leader asks for the rest.
            self.refills.remove(&client_id);
        } else if queue.aside().is_returning() {
            self.edit(session, step).return_some(restricted, portion_bytes);
        } else if queue.backlog.oldest_run().is_some_and(|run| run.expires_at_ms <= step.now_ms) {
            self.edit(session, step).drop_from_backlog(u64::MAX, Cause::Expired);
            return;
        } else if restricted.is_some() || queue.backlog.command_count() > 0 {
            self.edit(session, step).sort_oldest(restricted, portion_bytes);
        } else {
            self.edit(session, step).refill(portion_bytes);
        }
        if session.holder.is_none() {
            step.effects.push(Effect::Unassigned);
        } else if !matches!(step.effects.last(), Some(Effect::Deliverable(last)) if *last == client_id) {
            step.effects.push(Effect::Deliverable(client_id));
        }
    }

    /// The tails count a broadcast for each session, and would be sealed after every other message. Reading seals none, since
    /// that would copy what the readers have in memory.
    fn is_worth_sealing(&self, version: ClusterVersion) -> bool {
        let bytes = self.totals.resident_bytes().saturating_sub(self.totals.interned().bytes());
        !version.has_shared_copies() || (self.has_grown && bytes >= limits::SEGMENT_BYTES / 2)
    }

    /// The sessions for the next segment. It is freed only with its last run, so they should lose their messages at the same time.
    fn sessions_to_seal(&mut self, sessions: &Sessions) -> Vec<ClientId> {
        let tail_bytes = |client_id: &ClientId| {
            sessions.get(client_id).map_or(0, |session| session.durable.queue.backlogs().map(Backlog::tail_bytes).sum())
        };
        let mut selected = self.candidates.select(tail_bytes);
        let largest = selected.iter().max_by_key(|client_id| tail_bytes(client_id));
        let Some(largest) = largest.and_then(|client_id| sessions.get(client_id)) else { return Vec::new() };
        if largest.durable.queue.backlogs().any(Backlog::deserves_own_segment) {
            return vec![largest.client_id.clone()];
        }
        let protected = self.policy.protected();
        let is_protected = |session: &Session| protected.contains(session.class);
        selected.retain(|client_id| sessions.get(client_id).map(is_protected) == Some(is_protected(largest)));
        selected
    }

    fn seal_sessions(&mut self, sessions: &mut Sessions, step: &mut Step) {
        let (mut sealing, protected) = (Sealing::begin(&step.segment_io, step.version), self.policy.protected());
        let mut is_protected = false;
        for client_id in self.sessions_to_seal(sessions) {
            if let Some(session) = sessions.get_mut(&client_id) {
                is_protected = protected.contains(session.class);
                let (queue, account) = session.queue_and_account();
                for lane in [Lane::Aside, Lane::Main] {
                    queue
                        .lane_mut(lane)
                        .into_iter()
                        .for_each(|backlog| sealing.add(backlog, &mut self.totals, account));
                }
                step.work += 1;
            }
        }
        self.join_receivers(sessions, &mut sealing, is_protected, step);
        step.work += sealing.finish(&mut step.segment_io, &mut self.totals);
    }

    /// Lets the other receivers of a segment's broadcasts use its copy. Protected queues keep theirs apart, so that a drop frees space.
    fn join_receivers(&mut self, sessions: &mut Sessions, sealing: &mut Sealing, is_protected: bool, step: &mut Step) {
        let Some(mut allowance) = sealing.allowance() else { return };
        let (protected, mut candidates) = (self.policy.protected(), self.candidates.keys());
        while allowance.items > 0
            && let Some(client_id) = candidates.next()
        {
            step.work += 1;
            if let Some(session) = sessions.get_mut(client_id)
                && session.durable.queue.backlogs().any(|backlog| backlog.tail_bytes() > 0)
                && protected.contains(session.class) == is_protected
            {
                let (queue, account) = session.queue_and_account();
                for lane in [Lane::Aside, Lane::Main] {
                    if let Some(backlog) = queue.lane_mut(lane).filter(|backlog| backlog.tail_bytes() > 0) {
                        sealing.join(backlog, &mut self.totals, account, &mut allowance);
                    }
                }
            }
        }
    }
}

/// Takes the oldest run out of a backlog, up to the message that reaches `bytes_max`, or else its oldest message; `totals` counts them as
/// in memory. `None` if the replica has to supply the run first.
pub(super) fn take_oldest(
    backlog: &mut Backlog,
    bytes_max: usize,
    totals: &mut QueueTotals,
    account: Account<'_>,
    step: &mut Step,
) -> Option<SmallVec<[Queued; 1]>> {
    let Some(run) = backlog.oldest_run() else { return Some(backlog.pop().into_iter().collect()) };
    let mut items = step.segment_io.read(Part::Run(run), totals.segments())?;
    let is_shared = run.is_shared() && step.version.has_shared_copies();
    let count = if run.amount().bytes > bytes_max { count_reaching(&items, bytes_max) } else { items.len() };
    backlog.keep_in_run(0, &items.split_off(count), totals, account);
    Some(into_memory(items, is_shared, totals, account, step))
}

/// Messages that have left a run, which `totals` counts as in memory from now on.
pub(super) fn into_memory(
    items: Vec<Item>,
    is_shared: bool,
    totals: &mut QueueTotals,
    account: Account<'_>,
    step: &Step,
) -> SmallVec<[Queued; 1]> {
    let mut taken: SmallVec<[Queued; 1]> = items.into_iter().map(|item| item.into_queued(&step.spill_buffer)).collect();
    if faults::has(Bug::RepeatSegment) {
        taken.extend(taken.clone());
    }
    for queued in &mut taken {
        if is_shared {
            queued.message = totals.intern(queued.message.clone());
        }
        totals.add(account, queued);
    }
    taken
}

/// The number of the first messages that have so many bytes together, or of all.
pub(super) fn count_reaching(items: &[Item], bytes: usize) -> usize {
    let mut sum = 0;
    let last = items.iter().position(|item| {
        sum += item.size();
        sum >= bytes
    });
    last.map_or(items.len(), |index| index + 1)
}
