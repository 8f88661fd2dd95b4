//! Live messages that wait until the retained messages of a new subscription were sent (K8). Tools take the first live message as the
//! sign that they have all retained ones.
//!
//! A message waits if it matches such a subscription, or if an earlier one waits. At a limit of time or size all are sent, and the
//! remaining retained messages follow them. Those of a persistent queue keep their numbers, and are only written later.
//!
//! A resend follows these numbers, so no numbered message passes another: the shard puts the retained ones first.
//! It postpones live messages for that, so they arrive here after later ones of QoS 0. Serial numbers restore their order (K5).

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use mqtt_model::message::{Message, MessageView, QoS};
use mqtt_model::trie::Trie;
use mqtt_shard::Delivery;

use super::backlog::{BacklogBounds, Waiting};

/// The waiting messages of a session, and what they wait for.
#[derive(Debug, Default)]
pub(crate) struct Postponed {
    /// Filters whose retained messages are not all sent.
    filters: Trie<()>,
    /// Those of them that were read to the end.
    read: HashSet<Arc<str>>,
    /// Topics of the last retained messages that were sent to the persistent queue, and have not come from there.
    enqueued: HashSet<Arc<str>>,
    /// The tick at which nothing waits any longer.
    until: u32,
    /// Messages that the worker delivers itself, each with the number of the queue's message that waits before it, or 0.
    routed: VecDeque<(Waiting, u64)>,
    /// Messages of the persistent queue.
    queued: VecDeque<Delivery>,
    /// The topics of those that were published with RETAIN.
    changed: HashSet<Arc<str>>,
    /// Size of all messages.
    bytes: usize,
}

impl Postponed {
    /// From now on, messages that match `filter` wait; until this tick at most.
    pub(crate) fn begin(&mut self, filter: &str, until: u32) {
        if self.routed.is_empty() && self.queued.is_empty() {
            self.until = until;
        }
        self.filters.insert(filter, ());
        self.read.remove(filter);
    }

    /// Nothing waits for `filter` any longer.
    pub(crate) fn end(&mut self, filter: &str) {
        self.filters.remove(filter);
        self.read.remove(filter);
    }

    /// Nothing waits for any filter any longer.
    pub(crate) fn end_all(&mut self) {
        (self.filters, self.read, self.enqueued) = Default::default();
    }

    /// The tick for [`Postponed::end_all`], if there is a filter.
    pub(crate) fn until(&self) -> Option<u32> {
        (!self.filters.is_empty()).then_some(self.until)
    }

    /// The last retained message of `filter` is on its way to the client.
    pub(super) fn has_read(&mut self, filter: Arc<str>) {
        if self.filters.get(&filter).is_some() {
            self.read.insert(filter);
        }
    }

    /// Retained messages go to the persistent queue. It keeps their order, so earlier ones need not be remembered.
    pub(crate) fn enqueues<'m>(&mut self, messages: impl Iterator<Item = &'m Message>) {
        // The shard leaves out those for which it has queued a newer message.
        let topics = messages.map(|message| &message.topic).filter(|topic| !self.changed.contains(*topic));
        let topics: HashSet<_> = topics.cloned().collect();
        if !topics.is_empty() && !self.filters.is_empty() {
            self.enqueued = topics;
        }
    }

    /// No retained message waits in the session's backlog: ends the filters that were read, unless the queue still has some.
    pub(crate) fn backlog_is_sent(&mut self) {
        if self.enqueued.is_empty() {
            for filter in self.read.drain() {
                self.filters.remove(&filter);
            }
        }
    }

    /// A retained message is about to be sent. It must not pass a queued message of its topic, which may be older.
    pub(crate) fn sends_retained(&mut self, topic: &str) {
        if self.changed.contains(topic) {
            self.end_all();
        }
    }

    /// Whether a message that the worker delivers must wait.
    pub(crate) fn applies_to(&self, topic: &str) -> bool {
        !self.routed.is_empty() || !self.queued.is_empty() || self.matches(topic)
    }

    /// Whether a message with this QoS and serial number may follow one that the shard postpones. The shard does so until all filters are read.
    pub(crate) fn may_follow_queued(&self, qos: QoS, serial: u64) -> bool {
        qos == QoS::AtMostOnce && serial != 0 && !self.filters.is_empty()
    }

    /// Adds a message that must wait.
    pub(crate) fn push(&mut self, waiting: Waiting, bounds: BacklogBounds) {
        self.bytes += waiting.message.size();
        self.routed.push_back((waiting, self.queued.back().map_or(0, |last| last.seq)));
        self.check(bounds);
    }

    /// Takes the next messages of the persistent queue; returns those to be sent now. The shard sends `receive_maximum` messages
    /// before it needs an acknowledgement, so fewer may wait.
    pub(crate) fn sort(
        &mut self,
        deliveries: Vec<Delivery>,
        bounds: BacklogBounds,
        receive_maximum: u16,
    ) -> Vec<Delivery> {
        let mut ready = Vec::new();
        for delivery in deliveries {
            let message = delivery.message.view();
            // The copies of retained messages have no serial number.
            let is_retained_copy = delivery.retain && message.serial == 0;
            let is_shared = message.recipient.is_some();
            if (is_retained_copy || is_shared) && !self.queued.is_empty() {
                self.end_all();
                ready.extend(std::iter::from_fn(|| self.next_queued()));
            }
            if delivery.received || is_shared {
                ready.push(delivery);
                continue;
            }
            if message.retain {
                self.enqueued.remove(message.topic);
            }
            if is_retained_copy {
                self.sends_retained(message.topic);
                ready.extend(std::iter::from_fn(|| self.next_queued()));
                ready.push(delivery);
                continue;
            }
            if message.retain {
                self.changed.insert(message.topic.into());
            }
            self.put_before_later(&message, delivery.seq);
            self.bytes += delivery.message.bytes().len();
            self.queued.push_back(delivery);
            self.check(bounds);
            if self.queued.len() >= usize::from(receive_maximum) {
                self.end_all();
            }
            ready.extend(std::iter::from_fn(|| self.next_queued_in_turn()));
        }
        ready
    }

    /// Removes and returns the first message that the worker delivers, unless it must still wait.
    pub(crate) fn next_routed(&mut self) -> Option<Waiting> {
        let waits =
            |message: &Message| self.matches(&message.topic) || self.may_follow_queued(message.qos, message.serial);
        self.routed.front().filter(|(first, _)| self.is_routed_next() && !waits(&first.message))?;
        self.routed.pop_front().map(|(first, _)| first).inspect(|first| self.bytes -= first.message.size())
    }

    /// The same for the messages of the persistent queue.
    pub(crate) fn next_queued_in_turn(&mut self) -> Option<Delivery> {
        if self.is_routed_next() { None } else { self.next_queued() }
    }

    /// The same, even if that message passes some that the worker delivers.
    pub(crate) fn next_queued(&mut self) -> Option<Delivery> {
        self.queued.front().filter(|first| !self.matches(first.message.view().topic))?;
        if self.queued.len() == 1 {
            self.changed.clear();
        }
        self.queued.pop_front().inspect(|first| self.bytes -= first.message.bytes().len())
    }

    /// The waiting messages that the worker delivers.
    pub(super) fn messages(&self) -> impl Iterator<Item = &Message> {
        self.routed.iter().map(|(waiting, _)| &waiting.message)
    }

    /// Whether no message waits, and none will.
    pub(super) fn is_empty(&self) -> bool {
        self.filters.is_empty() && self.routed.is_empty() && self.queued.is_empty()
    }

    /// Lets the message of the queue with number `seq` pass those that its publisher has sent after it.
    fn put_before_later(&mut self, queued: &MessageView<'_>, seq: u64) {
        // Each worker counts from a random number, so one that is far away says nothing.
        let is_later = |message: &Message| {
            u32::try_from(message.serial.wrapping_sub(queued.serial)).is_ok()
                && message.serial != 0
                && *message.publisher == *queued.publisher
        };
        if let Some((_, after)) = self.routed.iter_mut().find(|(waiting, _)| is_later(&waiting.message)) {
            *after = seq;
        }
    }

    /// Whether the message that has waited longest is one that the worker delivers.
    fn is_routed_next(&self) -> bool {
        self.routed.front().is_some_and(|(_, after)| self.queued.front().is_none_or(|first| first.seq > *after))
    }

    fn matches(&self, topic: &str) -> bool {
        let mut matches = false;
        self.filters.for_each_match(topic, |_, ()| matches = true);
        matches
    }

    /// Ends the wait at half of the backlog's limits: from there on, publishers may have to wait for the client.
    fn check(&mut self, bounds: BacklogBounds) {
        if self.routed.len() + self.queued.len() >= bounds.items_max / 2 || self.bytes >= bounds.bytes_max / 2 {
            // The rest of a burst needs their room before the queue's messages can be written.
            self.routed.iter_mut().for_each(|(_, after)| *after = 0);
            self.end_all();
        }
    }
}
