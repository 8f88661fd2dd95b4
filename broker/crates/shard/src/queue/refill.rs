//! The backlogs of sessions: which messages go there, and how they come back into the head of the queue, where they get their numbers.
//!
//! Heads are refilled and tails are sealed at the end of an entry, once for all its commands.

use std::collections::{BTreeSet, VecDeque};

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::ClientId;
use mqtt_model::spill_buffer::SpillBuffer;
use smallvec::SmallVec;

use crate::backlog::run::Item;
use crate::backlog::sealing::{Candidates, Sealing};
use crate::backlog::segments::SegmentIo;
use crate::backlog::{Backlog, Part};
use crate::command::Effect;
use crate::limits;
use crate::queue::{Account, QueueTotals, Queued};
use crate::retained::postponement::Postponements;
use crate::session::Session;
use crate::state_machine::Shard;

/// In a filling store, a head takes one part in so many of its queue out of a run at a time.
const PORTION_QUEUE_PARTS: usize = 64;
/// It may always take one part in so many of the store.
const PORTION_STORE_PARTS: u64 = 4_096;

#[derive(Default)]
pub(crate) struct SessionBacklogs {
    pub candidates: Candidates<ClientId>,
    /// Sessions whose heads may have room. Empty between two entries.
    refills: BTreeSet<ClientId>,
    /// A tail has got a message. False between two entries.
    has_grown: bool,
    /// Backlogs of deleted sessions with messages of shared subscriptions, which other members are still to get.
    pub orphans: VecDeque<Backlog>,
    /// Sessions whose backlogs wait for retained messages.
    pub postponements: Postponements,
}

impl SessionBacklogs {
    /// Has the head of a session refilled at the end of the entry, if it has a backlog.
    pub(crate) fn check(&mut self, session: &Session) {
        if !session.durable.queue.backlog.is_empty() {
            self.refills.insert(session.client_id.clone());
        }
    }

    /// Ends the postponement of a session that has no retained messages outstanding.
    pub(crate) fn check_postponement(&mut self, session: &Session) {
        if session.durable.retained_backlog.is_empty() && self.postponements.until_ms.contains_key(&session.client_id) {
            self.postponements.remove(&session.client_id);
            self.check(session);
        }
    }

    /// Appends a message to a session's queue: to the head while that has room, and to the backlog from then on.
    pub(crate) fn push(&mut self, session: &mut Session, queued: Queued, now_ms: u64, head_bytes_max: usize) {
        let queue = &session.durable.queue;
        let has_room = queue.head().bytes < limits::RUN_BYTES_MIN
            || (session.holder.is_some() && session.has_head_room(head_bytes_max));
        if has_room && queue.backlog.is_empty() && !self.postponements.is_waiting(&session.client_id) {
            return session.durable.queue.push(queued);
        }
        let (bytes, backlog) = (queued.size(), &mut *session.durable.queue.backlog);
        backlog.push(queued, now_ms);
        self.has_grown = true;
        self.candidates.grown(&session.client_id, backlog, bytes);
        if session.wants_refill(head_bytes_max) {
            self.check(session);
        }
    }
}

impl Session {
    /// Whether the head lacks messages that may be sent before the log has more acknowledgements.
    fn has_head_room(&self, bytes_max: usize) -> bool {
        let head = self.durable.queue.head();
        head.items < usize::from(self.receive_maximum) + limits::SESSION_ACKS_AHEAD_MAX as usize
            && head.bytes < bytes_max
    }

    /// Whether the head needs messages: for the client, or for the other members of a shared subscription.
    fn wants_refill(&self, bytes_max: usize) -> bool {
        let queue = &self.durable.queue;
        if self.holder.is_some() {
            return !queue.backlog.is_empty() && self.has_head_room(bytes_max);
        }
        // What may have been sent may have to stay, and the numbers behind it stay in use.
        let (head, sent) = (queue.head(), (self.durable.sent_to + 1).saturating_sub(queue.first()) as usize);
        let has_room = head.items < sent + limits::ABSENT_HEAD_ITEMS_MAX
            && head.bytes < bytes_max
            && queue.next() - queue.first() < limits::SESSION_SPAN_MAX;
        queue.backlog.has_addressed() && has_room
    }
}

impl Shard {
    /// The size up to which the head of a connected client's queue is filled.
    pub(crate) fn head_bytes_max(&self) -> usize {
        let plenty_bytes = self.space.heads_bytes_plenty();
        match self.queued.resident_bytes() / plenty_bytes {
            // The copies that readers share take disk beside their segments, and get none of the room for tails.
            _ if self.queued.interned().bytes() > plenty_bytes - limits::SEGMENT_BYTES => limits::RUN_BYTES_MIN,
            0 => limits::HEAD_BYTES_MAX,
            2.. if self.step.version.has_space_rule() => limits::RUN_BYTES_MIN,
            _ => limits::RUN_BYTES_MAX,
        }
    }

    /// The bytes that a session takes out of a run at a time, and only while its head has fewer; `None` for whole runs. They need
    /// room in the next snapshot before their segment is freed, so a returning fleet must not take all that it has.
    fn portion_bytes(&self, session: &Session) -> Option<usize> {
        let (queue, of_store) = (
            &session.durable.queue,
            (self.space.filling_store_bytes(self.step.version)? / PORTION_STORE_PARTS) as usize,
        );
        let bytes = (queue.bytes() / PORTION_QUEUE_PARTS).max(of_store).max(limits::RUN_BYTES_MIN);
        (session.holder.is_some() && queue.backlog.oldest_run().is_some()).then_some(bytes)
    }

    /// Takes one step of the work for backlogs at the end of an entry. False if there is none.
    pub(crate) fn tend_backlogs(&mut self, effects: &mut Vec<Effect>) -> bool {
        if let Some(client_id) = self.backlogs.refills.first().cloned() {
            self.refill(client_id, effects);
        } else if !self.backlogs.orphans.is_empty() && self.unassigned.bytes() < limits::RUN_BYTES_MAX {
            self.adopt_orphans(effects);
        } else if self.backlogs.candidates.are_due() && self.is_worth_sealing() {
            self.seal_sessions();
        } else {
            self.backlogs.has_grown = false;
            return false;
        }
        true
    }

    fn refill(&mut self, client_id: ClientId, effects: &mut Vec<Effect>) {
        let portion_bytes = self.sessions.get(&client_id).and_then(|session| self.portion_bytes(session));
        let portion_bytes = portion_bytes.unwrap_or(usize::MAX);
        let bytes_max = self.head_bytes_max().min(portion_bytes);
        let is_due = |session: &&mut Session| {
            session.wants_refill(bytes_max) && !self.backlogs.postponements.is_waiting(&client_id)
        };
        let Some(session) = self.sessions.get_mut(&client_id).filter(is_due) else {
            self.backlogs.refills.remove(&client_id);
            return;
        };
        let account = Account::new(&session.client_id, session.owner.as_ref(), session.class);
        let queue = &mut *session.durable.queue;
        if queue.backlog.oldest_run().is_some_and(|run| run.expires_at_ms <= self.step.now_ms) {
            self.dropped_queue_expired += queue.backlog.drop_some(u64::MAX, &mut self.queued, account);
            return;
        }
        let taken = take_oldest(
            &mut queue.backlog,
            portion_bytes,
            &mut self.queued,
            account,
            &mut self.step.segment_io,
            &self.step.spill_buffer,
            self.step.version,
        );
        for queued in taken.into_iter().flatten() {
            self.step.work += 1;
            if queued.message.expires_at_ms() <= self.step.now_ms {
                self.queued.subtract(account, &queued);
                self.dropped_queue_expired += 1;
            } else {
                queue.push(queued);
            }
        }
        if queue.backlog.is_empty() {
            queue.backlog = Default::default();
        }
        if session.holder.is_none() {
            effects.push(Effect::Unassigned);
        } else if !matches!(effects.last(), Some(Effect::Deliverable(last)) if *last == client_id) {
            effects.push(Effect::Deliverable(client_id));
        }
    }

    /// Deletes the backlog of a deleted session, unless other members of a shared subscription have to get some of it.
    pub(crate) fn forget_backlog(&mut self, mut backlog: Backlog, account: Account<'_>) {
        self.step.work += backlog.work();
        if backlog.has_addressed() {
            self.queued.subtract_protected(account, backlog.amount());
            self.queued.quotas.enter(account, |ledger| ledger.release_backlog(&backlog));
            self.backlogs.orphans.push_back(backlog);
        } else {
            backlog.drop_below(backlog.end(), &mut self.queued, account);
        }
    }

    /// Makes the oldest messages of a deleted session unassigned.
    fn adopt_orphans(&mut self, effects: &mut Vec<Effect>) {
        let Some(backlog) = self.backlogs.orphans.front_mut() else { return };
        if backlog.oldest_run().is_some_and(|run| !run.has_addressed()) {
            backlog.drop_some(u64::MAX, &mut self.queued, Account::NOBODY);
            return;
        }
        let taken = take_oldest(
            backlog,
            usize::MAX,
            &mut self.queued,
            Account::NOBODY,
            &mut self.step.segment_io,
            &self.step.spill_buffer,
            self.step.version,
        );
        for queued in taken.into_iter().flatten() {
            self.step.work += 1;
            self.queued.subtract(Account::NOBODY, &queued);
            if queued.message.is_for_one() {
                self.unassigned.put(queued.message.message());
            }
        }
        effects.push(Effect::Unassigned);
        if let Some(rest) = self.backlogs.orphans.pop_front_if(|backlog| !backlog.has_addressed()) {
            self.forget_backlog(rest, Account::NOBODY);
        }
    }

    /// The tails count a broadcast for each session, and would be sealed after every other message. Reading seals none, since
    /// that would copy what the readers have in memory.
    fn is_worth_sealing(&self) -> bool {
        let bytes = self.queued.resident_bytes().saturating_sub(self.queued.interned().bytes());
        !self.step.version.has_shared_copies() || (self.backlogs.has_grown && bytes >= limits::SEGMENT_BYTES / 2)
    }

    /// The sessions for the next segment. It is freed only with its last run, so they should lose their messages at the same time.
    fn sessions_to_seal(&mut self) -> Vec<ClientId> {
        let tail_bytes = |client_id: &ClientId| {
            self.sessions.get(client_id).map_or(0, |session| session.durable.queue.backlog.tail_bytes())
        };
        let mut selected = self.backlogs.candidates.select(tail_bytes);
        let largest = selected.iter().max_by_key(|client_id| tail_bytes(client_id));
        let Some(largest) = largest.and_then(|client_id| self.sessions.get(client_id)) else { return Vec::new() };
        if largest.durable.queue.backlog.deserves_own_segment() {
            return vec![largest.client_id.clone()];
        }
        let protected = self.queue_policy.protected();
        let is_protected = |session: &Session| protected.contains(session.class);
        selected.retain(|client_id| self.sessions.get(client_id).map(is_protected) == Some(is_protected(largest)));
        selected
    }

    fn seal_sessions(&mut self) {
        let (mut sealing, protected) =
            (Sealing::begin(&self.step.segment_io, self.step.version), self.queue_policy.protected());
        let mut is_protected = false;
        for client_id in self.sessions_to_seal() {
            if let Some(session) = self.sessions.get_mut(&client_id) {
                is_protected = protected.contains(session.class);
                let account = Account::new(&session.client_id, session.owner.as_ref(), session.class);
                sealing.add(&mut session.durable.queue.backlog, &mut self.queued, account);
                self.step.work += 1;
            }
        }
        self.join_receivers(&mut sealing, is_protected);
        self.step.work += sealing.finish(&mut self.step.segment_io, &mut self.queued);
    }

    /// Lets the other receivers of a segment's broadcasts use its copy. Protected queues keep theirs apart, so that a drop frees space.
    fn join_receivers(&mut self, sealing: &mut Sealing, is_protected: bool) {
        let Some(mut allowance) = sealing.allowance() else { return };
        let (protected, mut candidates) = (self.queue_policy.protected(), self.backlogs.candidates.keys());
        while allowance.items > 0
            && let Some(client_id) = candidates.next()
        {
            self.step.work += 1;
            if let Some(session) = self.sessions.get_mut(client_id)
                && session.durable.queue.backlog.tail_bytes() > 0
                && protected.contains(session.class) == is_protected
            {
                let account = Account::new(&session.client_id, session.owner.as_ref(), session.class);
                sealing.join(&mut session.durable.queue.backlog, &mut self.queued, account, &mut allowance);
            }
        }
    }
}

/// Takes the oldest run out of a backlog, up to the message that reaches `bytes_max`, or else its oldest message; `totals` counts them as
/// in memory. `None` if the replica has to supply the run first.
fn take_oldest(
    backlog: &mut Backlog,
    bytes_max: usize,
    totals: &mut QueueTotals,
    account: Account<'_>,
    io: &mut SegmentIo,
    spill_buffer: &SpillBuffer,
    version: ClusterVersion,
) -> Option<SmallVec<[Queued; 1]>> {
    let Some(run) = backlog.oldest_run() else { return Some(backlog.pop().into_iter().collect()) };
    let mut items = io.read(Part::Run(run), totals.segments())?;
    let is_shared = run.is_shared() && version.has_shared_copies();
    let count = if run.amount().bytes > bytes_max { count_reaching(&items, bytes_max) } else { items.len() };
    backlog.keep_in_run(0, &items.split_off(count), totals, account);
    let mut taken: SmallVec<[Queued; 1]> = items.into_iter().map(|item| item.into_queued(spill_buffer)).collect();
    if faults::has(Bug::RepeatSegment) {
        taken.extend(taken.clone());
    }
    for queued in &mut taken {
        if is_shared {
            queued.message = totals.intern(queued.message.clone());
        }
        totals.add(account, queued);
    }
    Some(taken)
}

/// The number of the first messages that have so many bytes together, or of all.
fn count_reaching(items: &[Item], bytes: usize) -> usize {
    let mut sum = 0;
    let last = items.iter().position(|item| {
        sum += item.size();
        sum >= bytes
    });
    last.map_or(items.len(), |index| index + 1)
}
