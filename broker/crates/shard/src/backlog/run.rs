//! A run: consecutive messages of one backlog in a queue segment, and its entry in the sparse index.
//!
//! A run is two ranges of its segment. One has encoded messages, among which there may be those of other runs; the other has a
//! [`Slot`] for each message, in postcard. Replicas must seal the same bytes, so the layout changes only with the cluster version.

use std::ops::Range;

use bytes::Bytes;
use mqtt_model::flow::Amount;
use mqtt_model::message::{EncodedMessage, QoS};
use mqtt_model::spill_buffer::SpillBuffer;
use serde::{Deserialize, Serialize};

use crate::queue::Queued;
use crate::queue::stored::{Outline, Stored};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Run {
    /// Number of its segment.
    pub segment: u64,
    pub(super) messages: Range<u32>,
    pub(super) slots: Range<u32>,
    /// Offset of the oldest message that was not dropped.
    pub(super) first: u64,
    /// Messages that were dropped from its front.
    pub(super) dropped: u32,
    /// Messages that are left, and their size for the limits.
    pub(super) count: u32,
    pub(super) bytes: u64,
    /// When its first and its last message were stored.
    pub(super) first_at_ms: u64,
    pub(super) last_at_ms: u64,
    /// When all its messages have expired; `u64::MAX` for never.
    pub expires_at_ms: u64,
    /// One of its messages has a recipient.
    pub has_addressed: bool,
}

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
    pub message: EncodedMessage,
    pub qos: QoS,
    pub retain: bool,
    pub identifiers: Vec<u32>,
}

impl Run {
    pub(super) fn end(&self) -> u64 {
        self.first + u64::from(self.count)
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
        self.first += dropped.items as u64;
        self.dropped += dropped.items as u32;
        self.count -= dropped.items as u32;
        self.bytes -= dropped.bytes as u64;
        dropped
    }

    /// The ranges of its segment that [`Run::items`] needs.
    pub(super) fn ranges(&self) -> Vec<Range<u32>> {
        vec![self.messages.clone(), self.slots.clone()]
    }

    /// The messages that are left; `None` if `parts` are not the bytes of its ranges.
    pub(crate) fn items(&self, parts: &[Bytes]) -> Option<Vec<Item>> {
        let [messages, slots] = parts else { return None };
        let (mut slots, mut items) = (&slots[..], Vec::with_capacity(self.count as usize));
        let (mut end, mut at_ms) = (-i64::from(self.messages.start), self.first_at_ms);
        for index in 0..self.dropped + self.count {
            let (Slot { gap, length, qos, retain, identifiers, delay_ms }, rest) =
                postcard::take_from_bytes(slots).ok()?;
            slots = rest;
            let start = end.checked_add(gap)?;
            (end, at_ms) = (start.checked_add(length.into())?, at_ms.checked_add(delay_ms)?);
            let Some(position) = index.checked_sub(self.dropped) else { continue };
            let bytes = messages.get(usize::try_from(start).ok()?..usize::try_from(end).ok()?)?;
            // A copy: one message that stays in flight must not keep the whole run in memory.
            let message = EncodedMessage::from_bytes(Bytes::copy_from_slice(bytes));
            items.push(Item { offset: self.first + u64::from(position), at_ms, message, qos, retain, identifiers });
        }
        slots.is_empty().then_some(items)
    }
}

impl Item {
    pub(crate) fn of(offset: u64, queued: &Queued, at_ms: u64) -> Item {
        let (message, identifiers) = (queued.message.encoded(), queued.identifiers.to_vec());
        Item { offset, at_ms, message, qos: queued.qos, retain: queued.retain, identifiers }
    }

    pub(crate) fn into_queued(self, spill_buffer: &SpillBuffer) -> Queued {
        let Item { at_ms, message, qos, retain, identifiers, .. } = self;
        let outline = Outline::of(&message.view());
        let message = Stored::of_encoded(spill_buffer, message, outline, at_ms);
        Queued { message, qos, retain, received: false, identifiers: identifiers.into() }
    }
}
