//! A partition: its messages, its limits, and for how long it keeps what all groups have acknowledged.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::address::{MessageId, PartitionId, QueueRoute};
use super::catalog::DeclaredQueue;
use super::group::Group;
use crate::backlog::Backlog;
use crate::limits;
use crate::queue::budget::protected_room;
use crate::queue::{Account, QueueTotals, Queued};
use crate::queue_policy::Overflow;

/// Messages that give way to one new message at most. A partition that is far beyond a lowered limit shrinks gradually.
const DROPS_MAX: usize = 1024;

/// Milliseconds between an acknowledgement and the next check of the history.
const HISTORY_CHECK_MS: u64 = 1_000;

/// The time for which messages are kept is exact to one part in so many.
const HISTORY_MARKS: u64 = 64;

/// Filters that a partition remembers.
const FILTERS_MAX: usize = 4 * limits::QUEUE_FILTERS_MAX;

pub(super) struct Partition {
    pub id: PartitionId,
    pub queue: Arc<DeclaredQueue>,
    pub log: Backlog,
    pub groups: BTreeMap<Arc<str>, Group>,
    pub state: PartitionState,
}

/// The plain part of a partition.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct PartitionState {
    /// The filters by which its messages may have come, also earlier ones; the newest last.
    pub filters: Vec<Arc<str>>,
    /// From each of these offsets on, the cluster had been recovered so often.
    recoveries: Vec<(u64, u32)>,
    /// Below each of these offsets, messages were restored, and keep the history that their ids had.
    restored: Vec<(u64, u64)>,
    /// At each of these times, the messages below an offset have been kept for long enough.
    marks: VecDeque<(u64, u64)>,
    /// When the history is next compared with the groups.
    check_ms: Option<u64>,
    pub refused: u64,
    pub dropped: u64,
}

/// The fate of a new message.
pub(super) enum Admission {
    Store,
    Drop,
    Refuse,
}

impl Partition {
    pub(super) fn new(id: PartitionId, queue: Arc<DeclaredQueue>) -> Partition {
        Partition { id, queue, log: Backlog::default(), groups: BTreeMap::new(), state: PartitionState::default() }
    }

    /// Follows a declaration. A new group begins with the oldest message.
    pub(super) fn declare(&mut self, queue: Arc<DeclaredQueue>, totals: &mut QueueTotals) {
        let (declaration, filters) = (&queue.declaration, &mut self.state.filters);
        // Also an empty partition keeps the earlier ones: their dead letters may be redriven.
        filters.retain(|filter| !declaration.filters.contains(filter));
        filters.extend(declaration.filters.iter().cloned());
        filters.drain(..filters.len().saturating_sub(FILTERS_MAX));
        for (_, mut removed) in self.groups.extract_if(.., |name, _| declaration.group(name).is_none()) {
            removed.seek(0, totals);
        }
        for group in &declaration.groups {
            self.groups.entry(group.name.clone()).or_insert_with(|| Group::at(self.log.first()));
        }
        if declaration.keep_seconds != self.queue.declaration.keep_seconds {
            self.state.marks.clear();
        }
        self.queue = queue;
    }

    pub(super) fn delete(mut self, totals: &mut QueueTotals) {
        self.drop_below(self.log.end(), totals);
    }

    pub(super) fn routes(&self) -> Vec<Arc<str>> {
        let declaration = &self.queue.declaration;
        let filters =
            declaration.filters.iter().map(|filter| Some(&**filter)).chain(declaration.dead_letters.then_some(None));
        let route = |filter| QueueRoute {
            partition: self.id,
            partitions: declaration.partitions,
            store_qos0: declaration.store_qos0,
            groups: self.groups.keys().map(|name| &**name).collect(),
            filter,
        };
        filters.map(|filter| route(filter).text()).collect()
    }

    pub(super) fn message_ids(&self) -> impl Fn(u64) -> MessageId + 'static {
        let (history, partition) = (self.queue.history, self.id.index);
        let (recoveries, restored) = (self.state.recoveries.clone(), self.state.restored.clone());
        move |offset| {
            let recoveries =
                recoveries.iter().rfind(|(from, _)| *from <= offset).map_or(0, |(_, recoveries)| *recoveries);
            let earlier = restored.iter().find(|(below, _)| offset < *below).map(|(_, history)| *history);
            MessageId { history: earlier.unwrap_or(history.wrapping_add(recoveries.into())), partition, offset }
        }
    }

    /// Below each of these offsets, the ids of the messages have this history.
    pub(super) fn histories(&self) -> Vec<(u64, u64)> {
        let (restored, recoveries) = (self.state.restored.iter(), self.state.recoveries.iter());
        let changes = restored.map(|(below, _)| *below).chain(recoveries.map(|(from, _)| *from));
        let ends: BTreeSet<u64> = changes.chain([self.log.end()]).filter(|end| *end > self.log.first()).collect();
        let id = self.message_ids();
        ends.into_iter().map(|end| (end, id(end - 1).history)).collect()
    }

    /// Has an empty partition continue one of a backup, whose messages follow.
    pub(super) fn begin_at(
        &mut self,
        first: u64,
        filters: Vec<Arc<str>>,
        histories: Vec<(u64, u64)>,
        totals: &mut QueueTotals,
    ) {
        (self.log, self.state.filters, self.state.restored) = (Backlog::at(first), filters, histories);
        self.groups.values_mut().for_each(|group| group.seek(first, totals));
        self.declare(self.queue.clone(), totals);
    }

    /// The offset below which the messages are only history. Without groups, that is all of them if the queue keeps a history, and
    /// otherwise none.
    pub(super) fn finished_to(&self) -> u64 {
        let without_groups = || if self.keeps_history() { self.log.end() } else { self.log.first() };
        self.groups.values().map(Group::finished_to).min().unwrap_or_else(without_groups)
    }

    /// The offset below which messages give way to new ones, whatever the policy: groups have acknowledged them.
    pub(super) fn acknowledged_to(&self) -> u64 {
        if self.groups.is_empty() { self.log.first() } else { self.finished_to() }
    }

    fn keeps_history(&self) -> bool {
        self.queue.declaration.keep_seconds.is_some() || self.queue.declaration.keep_bytes.is_some()
    }

    /// This partition's share of the queue's limits: messages and bytes.
    pub(super) fn limits(&self) -> (u64, u64) {
        let share = |limit| self.share_of(limit).unwrap_or(limits::UNLIMITED);
        (share(self.queue.declaration.messages_max), share(self.queue.declaration.bytes_max))
    }

    fn share_of(&self, limit: Option<u64>) -> Option<u64> {
        Some(limit? / u64::from(self.queue.declaration.partitions.max(1)))
    }

    /// Decides about a message of so many bytes while `free` are left in the shard. History gives way to it first.
    pub(super) fn make_room(&mut self, bytes: usize, free: usize, totals: &mut QueueTotals) -> Admission {
        let ((messages_max, bytes_max), before) = (self.limits(), self.log.amount().bytes);
        let overflow = self.queue.declaration.overflow;
        let can_fit = bytes as u64 <= bytes_max && bytes <= protected_room(0, free + before);
        for _ in 0..DROPS_MAX {
            let (has, first) = (self.log.amount(), self.log.first());
            let is_within_limits = (has.items as u64) < messages_max && (has.bytes + bytes) as u64 <= bytes_max;
            if is_within_limits && bytes <= protected_room(has.bytes, free + (before - has.bytes)) {
                break;
            }
            let is_history = first < self.acknowledged_to();
            if !can_fit || self.log.is_empty() || !(is_history || overflow == Overflow::DropOldest) {
                let is_refused = overflow == Overflow::Refuse;
                *(if is_refused { &mut self.state.refused } else { &mut self.state.dropped }) += 1;
                return if is_refused { Admission::Refuse } else { Admission::Drop };
            }
            self.state.dropped += u64::from(!is_history);
            self.drop_below(first + 1, totals);
        }
        Admission::Store
    }

    pub(super) fn push(&mut self, queued: Queued, now_ms: u64, recoveries: u32, totals: &mut QueueTotals) {
        if recoveries > self.state.recoveries.last().map_or(0, |(_, recoveries)| *recoveries) {
            self.state.recoveries.push((self.log.end(), recoveries));
        }
        totals.add(Account::NOBODY, &queued);
        self.log.push(queued, now_ms);
    }

    /// Drops the messages below an offset, also for the groups.
    pub(super) fn drop_below(&mut self, offset: u64, totals: &mut QueueTotals) {
        self.log.drop_below(offset, totals, Account::NOBODY);
        self.groups.values_mut().for_each(|group| group.forget_below(self.log.first(), totals));
    }

    /// The groups may have moved: drops what all have finished, or has it checked soon if the queue keeps a history.
    pub(super) fn follow_groups(&mut self, now_ms: u64, totals: &mut QueueTotals) {
        if self.keeps_history() {
            self.state.check_ms.get_or_insert(now_ms + HISTORY_CHECK_MS);
        } else {
            self.log.drop_below(self.finished_to(), totals, Account::NOBODY);
        }
    }

    /// A group was set back: what it reads again is kept anew afterwards.
    pub(super) fn keep_from(&mut self, offset: u64) {
        self.state.marks.iter_mut().for_each(|(_, below)| *below = offset.min(*below));
    }

    pub(super) fn history_due_ms(&self) -> Option<u64> {
        self.state.check_ms.into_iter().chain(self.state.marks.front().map(|(at_ms, _)| *at_ms)).min()
    }

    pub(super) fn trim_history(&mut self, now_ms: u64, totals: &mut QueueTotals) {
        let (finished_to, marks) = (self.finished_to(), &mut self.state.marks);
        self.state.check_ms = None;
        let marked_to = marks.back().map_or(self.log.first(), |(_, below)| *below);
        if let Some(keep_ms) =
            self.queue.declaration.keep_seconds.map(|seconds| seconds * 1000).filter(|_| finished_to > marked_to)
        {
            let due_ms = (now_ms + keep_ms).next_multiple_of((keep_ms / HISTORY_MARKS).max(1));
            marks.pop_back_if(|(at_ms, _)| *at_ms == due_ms);
            marks.push_back((due_ms, finished_to));
        }
        while let Some((_, below)) = marks.pop_front_if(|(at_ms, _)| *at_ms <= now_ms) {
            self.log.drop_below(below.min(finished_to), totals, Account::NOBODY);
        }
        if let Some(keep_bytes) = self.share_of(self.queue.declaration.keep_bytes) {
            let unfinished = self.log.amount().bytes - self.log.bytes_below(finished_to);
            while self.log.first() < finished_to && self.log.amount().bytes > unfinished + keep_bytes as usize {
                let (excess, has) = (self.log.amount().bytes - unfinished - keep_bytes as usize, self.log.oldest_run());
                let count = has.map_or(0, |run| excess * run.amount().items / run.amount().bytes.max(1)) as u64;
                self.log.drop_some(count.clamp(1, finished_to - self.log.first()), totals, Account::NOBODY);
            }
        }
    }
}
