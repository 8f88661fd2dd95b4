//! Messages for another node that are not sent yet.

use std::collections::VecDeque;

use mqtt_model::flow::Window;
use mqtt_model::identity::{ClientId, Map};

use crate::limits::{
    FORWARD_BATCH_BYTES_MAX, FORWARD_WINDOW_BYTES, FORWARDS_QOS0_BYTES_MAX, FORWARDS_QOS0_MESSAGES_MIN,
};
use crate::routing::fair_queue::{FairQueue, Waiting};

/// The messages, in order. Once there are more than go into a batch, further ones may be in a [`FairQueue`] behind them.
#[derive(Default)]
pub(super) struct Queue {
    messages: VecDeque<Waiting>,
    behind: FairQueue,
    bytes: usize,
    /// Bytes of the messages that nobody waits for.
    keyless_bytes: usize,
    /// Bytes of the largest of them since there was none.
    largest_keyless_bytes: usize,
    /// How many of the first `counted` messages each publisher has. They are counted only when somebody asks.
    publishers: Map<ClientId, usize>,
    counted: usize,
    /// Bytes of the batches from this queue that the node's workers have not processed.
    pub(super) window: Window<FORWARD_WINDOW_BYTES>,
}

impl Queue {
    pub(super) fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// Number of messages before the fair queue.
    pub(super) fn len(&self) -> usize {
        self.messages.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn keyless_bytes(&self) -> usize {
        self.keyless_bytes
    }

    /// The limit of the messages that nobody waits for. It holds a message of any permitted size.
    pub(super) fn keyless_bytes_max(&self) -> usize {
        FORWARDS_QOS0_BYTES_MAX.max(FORWARDS_QOS0_MESSAGES_MIN * self.largest_keyless_bytes)
    }

    /// Whether it has a message of this publisher.
    #[inline]
    pub(super) fn has_from(&mut self, publisher: &str) -> bool {
        !self.is_empty() && (self.behind.has_from(publisher) || self.count_publishers().contains_key(publisher))
    }

    pub(super) fn push(&mut self, waiting: Waiting) {
        self.add(&waiting);
        self.messages.push_back(waiting);
    }

    pub(super) fn push_fairly(&mut self, waiting: Waiting) {
        if self.behind.is_empty() && self.bytes < FORWARD_BATCH_BYTES_MAX {
            return self.push(waiting);
        }
        self.add(&waiting);
        self.behind.push(waiting);
    }

    pub(super) fn front(&self) -> Option<&Waiting> {
        self.messages.front().or_else(|| self.behind.front())
    }

    pub(super) fn pop(&mut self) -> Option<Waiting> {
        let first = self.messages.pop_front().or_else(|| self.behind.pop())?;
        self.bytes -= first.bytes;
        self.keyless_bytes -= keyless_bytes(&first);
        if self.counted > 0 {
            self.counted -= 1;
            match self.publishers.get_mut(&first.message.publisher) {
                Some(count) if *count > 1 => *count -= 1,
                _ => drop(self.publishers.remove(&first.message.publisher)),
            }
        }
        Some(first)
    }

    /// Removes the messages that are not wanted, and returns their number.
    pub(super) fn retain(&mut self, is_wanted: impl Fn(&Waiting) -> bool) -> u64 {
        let mut removed = 0;
        let mut stays = |waiting: &Waiting| {
            let stays = is_wanted(waiting);
            if !stays {
                removed += 1;
                self.bytes -= waiting.bytes;
                self.keyless_bytes -= keyless_bytes(waiting);
            }
            stays
        };
        self.messages.retain(&mut stays);
        self.behind.retain(stays);
        (self.publishers, self.counted) = Default::default();
        removed
    }

    /// Removes and returns all messages, in order.
    pub(super) fn take_all(&mut self) -> impl Iterator<Item = Waiting> + use<> {
        let empty = Queue { window: std::mem::take(&mut self.window), ..Queue::default() };
        let Queue { messages, behind, .. } = std::mem::replace(self, empty);
        messages.into_iter().chain(behind.into_messages())
    }

    fn add(&mut self, waiting: &Waiting) {
        let earlier = if self.keyless_bytes == 0 { 0 } else { self.largest_keyless_bytes };
        self.largest_keyless_bytes = earlier.max(keyless_bytes(waiting));
        self.bytes += waiting.bytes;
        self.keyless_bytes += keyless_bytes(waiting);
    }

    fn count_publishers(&mut self) -> &Map<ClientId, usize> {
        for waiting in self.messages.range(self.counted..) {
            *self.publishers.entry(waiting.message.publisher.clone()).or_default() += 1;
        }
        self.counted = self.messages.len();
        &self.publishers
    }
}

fn keyless_bytes(waiting: &Waiting) -> usize {
    if waiting.key.is_none() { waiting.bytes } else { 0 }
}
