//! A run: messages of one backlog in a queue segment, and its entry in the sparse index.
//!
//! A run is two ranges of its segment. One has encoded messages, among which there may be those of other runs; the other has a
//! [`Slot`] for each message, in postcard. Replicas must seal the same bytes, so the layout changes only with the cluster version.

use std::ops::{Range, RangeInclusive};

use bytes::Bytes;
use mqtt_model::flow::Amount;
use mqtt_model::message::{EncodedMessage, QoS};
use mqtt_model::spill_buffer::SpillBuffer;
use serde::{Deserialize, Serialize};

use super::extents::covering;
use crate::limits;
use crate::queue::stored::{Outline, Stored};
use crate::queue::{Labels, Queued};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Run {
    /// Number of its segment.
    pub segment: u64,
    pub(super) messages: Range<u32>,
    pub(super) slots: Range<u32>,
    /// Offset of the oldest message that was not dropped.
    pub(super) first: u64,
    /// Slots before that of the oldest message.
    pub(super) dropped: u32,
    /// Messages that are left, and their size for the limits.
    pub(super) count: u32,
    pub(super) bytes: u64,
    /// When its first and its last message were stored.
    pub(super) first_at_ms: u64,
    pub(super) last_at_ms: u64,
    /// When all its messages have expired; `u64::MAX` for never.
    pub expires_at_ms: u64,
    pub(super) contents: Contents,
}

/// What is known about the messages of a run. Cluster version 4 has only the first two variants.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) enum Contents {
    #[default]
    Unaddressed,
    /// One of the messages has a recipient.
    Addressed,
    Detailed(Box<Details>),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Details {
    pub has_addressed: bool,
    /// Another queue had one of the messages when it was sealed.
    pub is_shared: bool,
    /// The parts of [`Run::messages`] that have its messages.
    pub extents: Box<[Range<u32>]>,
    pub expiry: Expiry,
    /// The indexes of the slots that are left, if there are gaps between or after them.
    pub kept_slots: Option<Vec<u16>>,
}

const _: () = assert!(limits::RUN_BYTES_MAX / limits::QUEUE_ENTRY_BYTES < u16::MAX as usize, "an index for each slot");

/// When the first message of a run expires, and when a quarter of its bytes have; `u64::MAX` for never.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Expiry {
    first_ms: u64,
    quarter_ms: u64,
}

impl Expiry {
    /// The expiry of messages with these times and sizes.
    pub(super) fn of(mut messages: Vec<(u64, usize)>) -> Expiry {
        messages.sort_unstable_by_key(|(at_ms, _)| *at_ms);
        let mut left = messages.iter().map(|(_, bytes)| bytes).sum::<usize>() / 4;
        let quarter = messages.iter().find(|(_, bytes)| {
            left = left.saturating_sub(*bytes);
            left == 0
        });
        let time = |message: Option<&(u64, usize)>| message.map_or(u64::MAX, |(at_ms, _)| *at_ms);
        Expiry { first_ms: time(messages.first()), quarter_ms: time(quarter) }
    }
}

/// The size of the smallest [`Slot`].
pub(crate) const SLOT_BYTES_MIN: usize = 6;

/// One message of a run. Place and time are relative to the previous slot, which makes them a byte each.
#[derive(Serialize, Deserialize)]
pub(super) struct Slot {
    /// From the end of the previous message, or from the start of the segment.
    pub gap: i64,
    pub length: u32,
    pub qos: QoS,
    pub retain: bool,
    pub identifiers: Vec<u32>,
    /// Milliseconds since the previous message, or since [`Run::first_at_ms`].
    pub delay_ms: u64,
}

/// A message that was read from a backlog.
pub(crate) struct Item {
    pub offset: u64,
    pub at_ms: u64,
    /// Its range in the segment that its run names; empty outside of a run.
    pub place: Range<u32>,
    pub message: EncodedMessage,
    pub qos: QoS,
    pub retain: bool,
    pub identifiers: Vec<u32>,
}

impl Run {
    pub(super) fn end(&self) -> u64 {
        self.offset_of(self.count - 1) + 1
    }

    /// From the offset of its oldest message to that after its newest. There may be gaps between them.
    pub(crate) fn span(&self) -> Range<u64> {
        self.first..self.end()
    }

    /// The offsets of its messages.
    pub(crate) fn offsets(&self) -> impl Iterator<Item = u64> {
        (0..self.count).map(|index| self.offset_of(index))
    }

    /// The number of its messages below an offset.
    pub(super) fn count_below(&self, offset: u64) -> u64 {
        let distance = offset.saturating_sub(self.first);
        match self.kept_slots() {
            Some(slots) => slots.partition_point(|slot| u64::from(u32::from(*slot) - self.dropped) < distance) as u64,
            None => distance.min(self.count.into()),
        }
    }

    /// The slot of the message that has so many before it.
    fn slot_of(&self, index: u32) -> u32 {
        let kept = self.kept_slots().and_then(|slots| slots.get(index as usize));
        kept.map_or(self.dropped + index, |slot| u32::from(*slot))
    }

    fn offset_of(&self, index: u32) -> u64 {
        self.first + u64::from(self.slot_of(index) - self.dropped)
    }

    fn details(&self) -> Option<&Details> {
        if let Contents::Detailed(details) = &self.contents { Some(details) } else { None }
    }

    fn kept_slots(&self) -> Option<&[u16]> {
        self.details()?.kept_slots.as_deref()
    }

    fn extents(&self) -> &[Range<u32>] {
        self.details().map_or(std::slice::from_ref(&self.messages), |details| &details.extents)
    }

    /// Whether one of its messages may have a recipient.
    pub(crate) fn has_addressed(&self) -> bool {
        self.details().map_or(self.contents == Contents::Addressed, |details| details.has_addressed)
    }

    pub(super) fn note_unaddressed(&mut self) {
        match &mut self.contents {
            Contents::Detailed(details) => details.has_addressed = false,
            contents => *contents = Contents::Unaddressed,
        }
    }

    /// Whether another queue may have one of its messages.
    pub(crate) fn is_shared(&self) -> bool {
        self.details().is_none_or(|details| details.is_shared)
    }

    /// No message expires before this time.
    pub(crate) fn first_expiry_ms(&self) -> u64 {
        self.details().map_or(0, |details| details.expiry.first_ms)
    }

    /// When enough of it has expired to be worth a read.
    pub(crate) fn sweep_due_ms(&self) -> u64 {
        self.details().map_or(self.expires_at_ms, |details| details.expiry.quarter_ms)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub(crate) fn amount(&self) -> Amount {
        Amount { items: self.count as usize, bytes: self.bytes as usize }
    }

    /// Up to so many of its oldest messages, each of the mean size.
    pub(super) fn front(&self, count: u64) -> Amount {
        let count = count.min(self.count.into());
        Amount { items: count as usize, bytes: (self.bytes * count / u64::from(self.count.max(1))) as usize }
    }

    pub(super) fn drop_front(&mut self, count: u64) -> Amount {
        let dropped = self.front(count);
        (self.first, self.dropped) = (self.offset_of(dropped.items as u32), self.slot_of(dropped.items as u32));
        if let Contents::Detailed(details) = &mut self.contents
            && let Some(slots) = &mut details.kept_slots
        {
            slots.drain(..dropped.items);
        }
        self.count -= dropped.items as u32;
        self.bytes -= dropped.bytes as u64;
        dropped
    }

    /// Whether the last `count` messages that it has dropped complete another portion of so many bytes.
    pub(crate) fn has_dropped_another(&self, portion_bytes: usize, count: u64) -> bool {
        let portion = (portion_bytes as u64 * u64::from(self.count) / self.bytes.max(1)).max(1);
        u64::from(self.dropped) / portion > u64::from(self.dropped).saturating_sub(count) / portion
    }

    /// The run with only these of its messages; `None` without any.
    pub(super) fn with_only(&self, kept: &[Item]) -> Option<Run> {
        let (first, last) = (kept.first()?, kept.last()?);
        let slot_of = |item: &Item| self.dropped + (item.offset - self.first) as u32;
        let expiries: Vec<_> = kept.iter().map(|item| (item.expires_at_ms(), item.size())).collect();
        Some(Run {
            segment: self.segment,
            messages: self.messages.clone(),
            slots: self.slots.clone(),
            first: first.offset,
            dropped: slot_of(first),
            count: kept.len() as u32,
            // Dropped messages have counted for the mean size.
            bytes: self.bytes.min(expiries.iter().map(|(_, bytes)| *bytes as u64).sum()),
            first_at_ms: self.first_at_ms,
            last_at_ms: last.at_ms,
            expires_at_ms: expiries.iter().map(|(at_ms, _)| *at_ms).max()?,
            contents: Contents::Detailed(Box::new(Details {
                has_addressed: self.has_addressed(),
                is_shared: self.is_shared(),
                // Fewer extents could span a gap that compaction has closed.
                extents: covering(kept.iter().map(|item| item.place.clone()).collect(), usize::MAX),
                expiry: Expiry::of(expiries),
                kept_slots: (kept.len() < self.count as usize || self.kept_slots().is_some())
                    .then(|| kept.iter().map(|item| slot_of(item) as u16).collect()),
            })),
        })
    }

    /// The ranges of its segment that [`Run::items`] needs.
    pub(super) fn ranges(&self) -> impl Iterator<Item = &Range<u32>> {
        self.extents().iter().chain([&self.slots])
    }

    /// The messages that are left; `None` if `parts` are not the bytes of its ranges.
    pub(crate) fn items(&self, parts: &[Bytes]) -> Option<Vec<Item>> {
        self.items_within(parts, 0..=u64::MAX)
    }

    /// Those of them that have these offsets.
    pub(crate) fn items_within(&self, parts: &[Bytes], offsets: RangeInclusive<u64>) -> Option<Vec<Item>> {
        self.read_items(parts, offsets, true)
    }

    /// All of them without copies, for a caller that keeps none of the messages.
    pub(crate) fn items_in_place(&self, parts: &[Bytes]) -> Option<Vec<Item>> {
        self.read_items(parts, 0..=u64::MAX, false)
    }

    fn read_items(&self, parts: &[Bytes], offsets: RangeInclusive<u64>, may_copy: bool) -> Option<Vec<Item>> {
        let ((slots, parts), extents) = (parts.split_last()?, self.extents());
        let mut items = Vec::with_capacity((self.count as usize).min(slots.len() / SLOT_BYTES_MIN));
        let (mut slots, mut uncopied) = (&slots[..], parts.iter().map(Bytes::len).sum::<usize>());
        let (mut end, mut at_ms, mut passed) = (0, self.first_at_ms, 0);
        for index in 0..=self.slot_of(self.count.checked_sub(1)?) {
            let (Slot { gap, length, qos, retain, identifiers, delay_ms }, rest) =
                postcard::take_from_bytes(slots).ok()?;
            slots = rest;
            let start = u32::try_from(gap.checked_add(end)?).ok()?;
            let place = start..start.checked_add(length)?;
            (end, at_ms) = (place.end.into(), at_ms.checked_add(delay_ms)?);
            if index < self.slot_of(passed) {
                continue;
            }
            passed += 1;
            let offset = self.first + u64::from(index - self.dropped);
            if offset > *offsets.end() {
                return Some(items);
            }
            if offset < *offsets.start() {
                continue;
            }
            let extent = extents.partition_point(|extent| extent.start <= start).checked_sub(1)?;
            let bytes = parts.get(extent)?.get((start - extents[extent].start) as usize..)?.get(..length as usize)?;
            // A copy: one message that stays in flight must not keep the whole run in memory. Slots may name the same bytes again and
            // again, so no more is copied than was read.
            let copies = may_copy && bytes.len() <= uncopied;
            uncopied = uncopied.saturating_sub(bytes.len());
            let bytes = if copies { Bytes::copy_from_slice(bytes) } else { parts[extent].slice_ref(bytes) };
            let message = EncodedMessage::from_bytes(bytes);
            items.push(Item { offset, at_ms, place, message, qos, retain, identifiers });
        }
        (slots.is_empty() || self.kept_slots().is_some()).then_some(items)
    }
}

impl Item {
    pub(crate) fn of(offset: u64, queued: &Queued, at_ms: u64) -> Item {
        let (message, identifiers) = (queued.message.encoded(), queued.labels.identifiers());
        Item { offset, at_ms, place: 0..0, message, qos: queued.qos, retain: queued.retain, identifiers }
    }

    /// `u64::MAX` for never.
    pub(crate) fn expires_at_ms(&self) -> u64 {
        self.message.view().expires_at_ms.unwrap_or(u64::MAX)
    }

    /// Its size for the limit of its queue.
    pub(crate) fn size(&self) -> usize {
        self.message.view().size() + limits::QUEUE_ENTRY_BYTES + Labels::from(self.identifiers.clone()).bytes()
    }

    pub(crate) fn into_queued(self, spill_buffer: &SpillBuffer) -> Queued {
        let Item { at_ms, message, qos, retain, identifiers, .. } = self;
        let outline = Outline::of(&message.view());
        let message = Stored::of_encoded(spill_buffer, message, outline, at_ms);
        Queued { message, qos, retain, received: false, labels: identifiers.into() }
    }
}
