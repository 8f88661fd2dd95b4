//! Sealing: the choice of the tails that leave memory together, and the queue segment that they become.

use std::collections::BTreeSet;
use std::ops::Range;
use std::rc::Rc;

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::flow::Amount;
use mqtt_model::identity::Map;
use serde::{Deserialize, Serialize};

use super::Backlog;
use super::extents::covering;
use super::run::{Contents, Details, Expiry, Run, Slot};
use super::segments::SegmentIo;
use crate::legacy::Capabilities;
use crate::limits;
use crate::queue::{Account, QueueTotals, Queued};

/// Tails that are compared for one segment.
const COMPARED_TAILS_MAX: usize = 4096;

/// A tail is not sealed together with one that is more than so many times larger: a slow queue would keep the segment of a fast one.
const SIZE_RATIO_MAX: usize = 4;

/// A tail of this size is worth a file.
const OWN_SEGMENT_BYTES_MIN: usize = limits::SEGMENT_BYTES / 4;

/// Extents of a new run. It needs several if messages of other queues lie between its own.
const RUN_EXTENTS_MAX: usize = 64;

/// Sealed messages for each unit of [`limits::APPLY_WORK_MAX`].
const SEALED_ITEMS_PER_WORK: usize = 4;

/// The search for further tails with the messages of a segment visits one item for so many bytes that another copy would take.
const SHARED_BYTES_PER_ITEM: usize = 4;
/// It visits at most so many, since a segment is sealed in one step.
const SEARCHED_ITEMS_MAX: usize = 4 * limits::SEGMENT_ITEMS_MAX;
/// A tail costs as much as so many more items, for its run.
const TAIL_ITEMS: usize = 4;
/// Bytes that those tails may add to the segment, even to a full one.
const JOINED_BYTES_MAX: usize = 4 * limits::SEGMENT_BYTES;

/// The backlogs whose tails are worth a run, by their keys.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Candidates<K: Ord> {
    /// Some may have shrunk or gone since.
    keys: BTreeSet<K>,
    /// The size of their tails if none has.
    bytes: usize,
}

impl<K: Ord> Default for Candidates<K> {
    fn default() -> Self {
        Candidates { keys: BTreeSet::new(), bytes: 0 }
    }
}

impl<K: Clone + Ord> Candidates<K> {
    /// A backlog has got a message of so many bytes.
    pub(crate) fn grown(&mut self, key: &K, backlog: &Backlog, bytes: usize) {
        if backlog.tail_bytes - bytes >= limits::RUN_BYTES_MIN {
            self.bytes += bytes;
        } else if backlog.tail_bytes >= limits::RUN_BYTES_MIN {
            self.bytes += backlog.tail_bytes;
            self.keys.insert(key.clone());
        }
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &K> {
        self.keys.iter()
    }

    /// Whether there may be enough for a segment.
    pub(crate) fn are_due(&self) -> bool {
        self.bytes >= limits::SEGMENT_BYTES
    }

    /// The backlogs for the next segment; none if they have shrunk too much. They stay due until a call finds that.
    pub(crate) fn select(&mut self, tail_bytes: impl Fn(&K) -> usize) -> Vec<K> {
        let is_all = self.keys.len() <= COMPARED_TAILS_MAX;
        let mut tails: Vec<_> =
            self.keys.iter().take(COMPARED_TAILS_MAX).map(|key| (key.clone(), tail_bytes(key))).collect();
        tails.retain(|(key, bytes)| *bytes >= limits::RUN_BYTES_MIN || !self.keys.remove(key));
        let total = tails.iter().map(|(_, bytes)| bytes).sum();
        if total < limits::SEGMENT_BYTES / 4 * 3 {
            self.bytes = if is_all { total } else { self.bytes };
            return Vec::new();
        }
        let largest = tails.iter().map(|(_, bytes)| *bytes).max().unwrap_or(0);
        tails.into_iter().filter(|(_, bytes)| bytes * SIZE_RATIO_MAX >= largest).map(|(key, _)| key).collect()
    }
}

impl Backlog {
    /// Whether its tail is large, and shares too little with other queues to be sealed together with them.
    pub(crate) fn deserves_own_segment(&self) -> bool {
        let shared = self.tail.iter().filter(|(queued, _)| queued.message.kept().is_in_several_queues());
        self.tail_bytes >= OWN_SEGMENT_BYTES_MIN
            && shared.map(|(queued, _)| queued.size()).sum::<usize>() < self.tail_bytes / 8
    }
}

/// A segment that is being filled.
#[derive(Default)]
pub(crate) struct Sealing {
    number: u64,
    content: Vec<u8>,
    /// Where each message is, by the address of its bytes: the queues of a shard share them.
    places: Map<usize, Range<u32>>,
    version: ClusterVersion,
    items: usize,
    /// The segment is full at so many items, and takes no further content at so many bytes.
    room: Amount,
    /// Bytes of its messages that were in several queues.
    shared_bytes: usize,
}

impl Sealing {
    pub(crate) fn begin(io: &SegmentIo, version: ClusterVersion) -> Sealing {
        let room = Amount { items: limits::SEGMENT_ITEMS_MAX, bytes: 2 * limits::SEGMENT_BYTES };
        Sealing { number: io.next_number(), version, room, ..Sealing::default() }
    }

    /// Turns the tail of a backlog into runs, as far as the segment has room.
    pub(crate) fn add(&mut self, backlog: &mut Backlog, totals: &mut QueueTotals, account: Account<'_>) {
        while let Some(run) = self.next_run(backlog, totals, account) {
            backlog.addressed += usize::from(run.has_addressed());
            totals.hold_run(account, &run);
            backlog.runs.push_back(run);
        }
        backlog.tail.shrink_to_fit();
    }

    /// What [`Sealing::join`] may spend: items to visit, and bytes to add. `None` if another copy of the messages would be small.
    pub(crate) fn allowance(&self) -> Option<Amount> {
        let items = SEARCHED_ITEMS_MAX.min(self.shared_bytes / SHARED_BYTES_PER_ITEM);
        (self.version.has_shared_copies() && self.shared_bytes >= limits::RUN_BYTES_MIN)
            .then_some(Amount { items, bytes: JOINED_BYTES_MAX })
    }

    /// Seals a tail up to the last message that the segment has already, if that spares a later segment a large copy.
    pub(crate) fn join(
        &mut self,
        backlog: &mut Backlog,
        totals: &mut QueueTotals,
        account: Account<'_>,
        allowance: &mut Amount,
    ) {
        allowance.items = allowance.items.saturating_sub(backlog.tail.len() + TAIL_ITEMS);
        let tail = backlog.tail.iter().map(|(queued, _)| queued);
        let Some(last) = tail.clone().rposition(|queued| self.places.contains_key(&address(queued))) else { return };
        let (mut places, mut new_bytes) = (Vec::new(), 0);
        for queued in tail.take(last + 1) {
            match self.places.get(&address(queued)) {
                Some(place) => places.push(place.clone()),
                None => new_bytes += queued.message.kept().len(),
            }
        }
        let bytes = |ranges: &[Range<u32>]| ranges.iter().map(ExactSizeIterator::len).sum::<usize>();
        let spared_bytes = bytes(&places);
        // The extents of small messages that are far apart would keep those of other queues alive.
        let is_dense = bytes(&covering(places, RUN_EXTENTS_MAX - 1)) <= 2 * spared_bytes;
        if spared_bytes >= limits::RUN_BYTES_MIN && is_dense && new_bytes <= allowance.bytes {
            allowance.bytes -= new_bytes;
            self.room = Amount { items: self.items + last + 1, bytes: usize::MAX };
            self.add(backlog, totals, account);
        }
    }

    /// Seals the tail of a partition, whose next message then gets a later offset. False if the segment has no room for the whole tail.
    pub(crate) fn leave_gap(&mut self, backlog: &mut Backlog, next: u64, totals: &mut QueueTotals) -> bool {
        self.add(backlog, totals, Account::NOBODY);
        // Later messages may get the addresses of the sealed ones.
        self.places.clear();
        if backlog.tail.is_empty() {
            backlog.tail_first = next;
        }
        backlog.tail.is_empty()
    }

    fn next_run(&mut self, backlog: &mut Backlog, totals: &mut QueueTotals, account: Account<'_>) -> Option<Run> {
        let first_at_ms = backlog.tail.front()?.1;
        let mut run = Run {
            segment: self.number,
            first: backlog.tail_first,
            first_at_ms,
            last_at_ms: first_at_ms,
            ..Run::default()
        };
        let (mut slots, mut previous_end) = (Vec::new(), 0);
        let (mut places, mut expiries, mut is_shared, own_from) = (Vec::new(), Vec::new(), false, self.content.len());
        while run.bytes < limits::RUN_BYTES_MAX as u64
            && let Some(place) = self.place_next(backlog)
            && let Some((queued, at_ms)) = backlog.tail.pop_front()
        {
            slots.push(Slot {
                gap: i64::from(place.start) - i64::from(previous_end),
                length: place.end - place.start,
                qos: queued.qos,
                retain: queued.retain,
                identifiers: queued.labels.identifiers(),
                delay_ms: at_ms - run.last_at_ms,
            });
            let known = if run.is_empty() { &place } else { &run.messages };
            run.messages = known.start.min(place.start)..known.end.max(place.end);
            (previous_end, run.last_at_ms) = (place.end, at_ms);
            run.count += 1;
            run.bytes += queued.size() as u64;
            run.expires_at_ms = run.expires_at_ms.max(queued.message.expires_at_ms());
            if queued.message.is_for_one() {
                run.contents = Contents::Addressed;
            }
            is_shared |= queued.message.kept().is_in_several_queues() || (place.start as usize) < own_from;
            places.push(place);
            expiries.push((queued.message.expires_at_ms(), queued.size()));
            backlog.tail_first += 1;
            backlog.tail_bytes -= queued.size();
            backlog.addressed -= usize::from(queued.message.is_for_one());
            totals.leave_memory(account, &queued);
        }
        let start = self.content.len() as u32;
        for slot in &slots {
            // Writing plain data to a vector cannot fail.
            self.content = postcard::to_extend(slot, std::mem::take(&mut self.content)).unwrap_or_default();
        }
        run.slots = start..self.content.len() as u32;
        if self.version.has_space_rule() {
            run.contents = Contents::Detailed(Box::new(Details {
                has_addressed: run.has_addressed(),
                is_shared,
                extents: covering(places, RUN_EXTENTS_MAX),
                expiry: Expiry::of(expiries),
                kept_slots: None,
            }));
        }
        (!run.is_empty()).then_some(run)
    }

    /// The place of the oldest message of a tail, which is added unless it is there already. `None` if there is no room for it.
    fn place_next(&mut self, backlog: &Backlog) -> Option<Range<u32>> {
        let (queued, _) = backlog.tail.front().filter(|_| self.items < self.room.items)?;
        let address = address(queued);
        if !self.places.contains_key(&address) {
            if self.content.len() >= self.room.bytes {
                return None;
            }
            if queued.message.kept().is_in_several_queues() {
                self.shared_bytes += queued.message.kept().len();
            }
            let start = self.content.len() as u32;
            self.content.extend_from_slice(&queued.message.kept().bytes());
            self.places.insert(address, start..self.content.len() as u32);
        }
        self.items += 1;
        self.places.get(&address).cloned()
    }

    /// Seals the segment, unless it is empty. Returns the work in units of [`limits::APPLY_WORK_MAX`].
    pub(crate) fn finish(self, io: &mut SegmentIo, totals: &mut QueueTotals) -> usize {
        if self.items > 0 {
            totals.add_segment(io.seal(self.content.into()));
        }
        self.items / SEALED_ITEMS_PER_WORK
    }
}

fn address(queued: &Queued) -> usize {
    Rc::as_ptr(queued.message.kept()).addr()
}
