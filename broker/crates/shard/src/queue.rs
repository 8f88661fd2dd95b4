//! The queue of a persistent session: numbered from 1 without gaps, acknowledged in any order. These are its *head*; later
//! messages wait in its backlog, without numbers. Those that its client may not read are set [aside].
//!
//! All that changes a queue is private to this module. Other parts ask [`SessionQueues`] for an [`Editor`].

pub(crate) mod aside;
pub(crate) mod block_deque;
pub(crate) mod budget;
mod cause;
pub(crate) mod commands;
mod editor;
mod interned;
mod labels;
pub(crate) mod long_queues;
pub(crate) mod overflow;
pub(crate) mod peek;
pub(crate) mod postponement;
pub(crate) mod refill;
mod remains;
pub(crate) mod removal;
mod session_queues;
pub(crate) mod stored;
pub(crate) mod sweep;
mod totals;

use bytes::Bytes;
use mqtt_model::flow::Amount;
use mqtt_model::message::{Message, QoS};
use mqtt_model::sparse::{EmptyValue, Sparse};
use serde::{Deserialize, Serialize};

pub(crate) use self::cause::{Cause, Ends, Losses, Tally};
pub(crate) use self::editor::Editor;
pub(crate) use self::labels::{Labels, Tracking};
pub(crate) use self::session_queues::SessionQueues;
pub(crate) use self::totals::{Account, QueueTotals};
use crate::backlog::Backlog;
use crate::command::{Ack, Delivery};
use crate::limits;
use crate::queue::aside::Aside;
use crate::queue::block_deque::BlockDeque;
use crate::queue::overflow::may_drop;
use crate::queue::stored::Stored;

/// The most deliveries for which room is allocated in advance.
const DELIVERIES_EXPECTED: usize = 64;
/// Searched items for each unit of [`limits::APPLY_WORK_MAX`].
const SEARCHED_ITEMS_PER_WORK: usize = 16;

/// A queued message. All queues of the shard share the message itself.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Queued {
    pub message: Stored,
    pub qos: QoS,
    pub retain: bool,
    /// PUBREC has arrived.
    pub received: bool,
    pub labels: Labels,
}

// A broadcast adds one to the queue of every device, and a queue for those that have none.
const _: () = assert!(size_of::<Option<Queued>>() <= 24 && size_of::<Queue>() <= 128);

/// A queued message in a snapshot; `message` is an index into the snapshot's messages.
#[derive(Serialize, Deserialize)]
pub(crate) struct QueuedRecord {
    pub message: usize,
    qos: QoS,
    retain: bool,
    received: bool,
    identifiers: Vec<u32>,
}

impl Queued {
    /// Its size for the limit of its queue.
    pub(crate) fn size(&self) -> usize {
        self.message.size() + self.entry_size()
    }

    pub(crate) fn amount(&self) -> Amount {
        Amount::item(self.size())
    }

    /// The message for a snapshot; `place` returns the index of its content.
    pub(crate) fn record(&self, place: &mut impl FnMut(&Stored) -> usize) -> QueuedRecord {
        let Queued { qos, retain, received, .. } = *self;
        QueuedRecord { message: place(&self.message), qos, retain, received, identifiers: self.labels.identifiers() }
    }

    /// Restores a message from a snapshot; `None` if its content is missing.
    pub(crate) fn restored(record: QueuedRecord, messages: &[Stored]) -> Option<Queued> {
        let QueuedRecord { message, qos, retain, received, identifiers } = record;
        Some(Queued { message: messages.get(message)?.clone(), qos, retain, received, labels: identifiers.into() })
    }

    /// The part of that size which no other queue shares.
    fn entry_size(&self) -> usize {
        limits::QUEUE_ENTRY_BYTES + self.labels.bytes()
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Queue {
    /// The number of the first item.
    first: u64,
    /// `None` for a message that was acknowledged before an earlier one.
    items: BlockDeque<Option<Queued>>,
    /// Number and size of the messages in `items`.
    count: u32,
    bytes: usize,
    /// The highest number that the client has acknowledged.
    acknowledged_to: u64,
    /// Items up to that number that are over, behind an older one that is not.
    over_behind: u32,
    /// When expired messages were last removed.
    swept_ms: u64,
    /// The highest number that an earlier connection has reported as sent. From cluster version 9 on.
    confirmed_to: u64,
    /// No message expires before this time.
    earliest_expiry_ms: Cached<u64>,
    /// Number of messages of shared subscriptions.
    shared: u32,
    /// The second at which a sweep of this queue is due; 0 if none is. From cluster version 6 on.
    sweep_at_seconds: u32,
    /// The messages after those in `items`; from cluster version 4 on.
    backlog: Sparse<Backlog>,
    extras: Sparse<Extras>,
}

/// The parts that few queues have.
#[derive(Clone, Debug, Default, PartialEq)]
struct Extras {
    searched: Cached<Searched>,
    aside: Sparse<Aside>,
}

/// One of the two backlogs of a queue.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Lane {
    Main,
    /// That of the messages which are set aside.
    Aside,
}

impl EmptyValue for Extras {
    const EMPTY: &'static Self = &Extras { searched: Cached(Searched { from: 0, to: 0 }), aside: Sparse::NONE };
}

/// The range of numbers that the last search for the oldest message has covered: nothing in it can be dropped.
#[derive(Clone, Copy, Debug, Default)]
struct Searched {
    from: u64,
    to: u64,
}

/// A value that only saves time. It may differ between replicas; no result does.
#[derive(Clone, Copy, Debug, Default)]
struct Cached<T>(T);

impl<T> PartialEq for Cached<T> {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Default for Queue {
    fn default() -> Self {
        Queue::new()
    }
}

impl EmptyValue for Queue {
    const EMPTY: &'static Self = &Queue::new();
}

impl Queue {
    const fn new() -> Queue {
        Queue {
            first: 1,
            items: BlockDeque::new(),
            count: 0,
            bytes: 0,
            acknowledged_to: 0,
            over_behind: 0,
            swept_ms: 0,
            confirmed_to: 0,
            earliest_expiry_ms: Cached(u64::MAX),
            shared: 0,
            sweep_at_seconds: 0,
            backlog: Sparse::NONE,
            extras: Sparse::NONE,
        }
    }

    /// Restores a queue from a snapshot.
    pub(crate) fn restored(first: u64, items: Vec<Option<Queued>>, acknowledged_to: u64, swept_ms: u64) -> Queue {
        let mut queue = Queue { first, acknowledged_to, swept_ms, ..Queue::new() };
        for item in items {
            match item {
                Some(queued) => queue.push(queued),
                None => queue.items.push_back(None),
            }
        }
        queue.over_behind = queue.over_between(first, acknowledged_to + 1);
        queue
    }

    /// The highest number that the client has acknowledged; 0 for none.
    pub(crate) fn acknowledged_to(&self) -> u64 {
        self.acknowledged_to
    }

    /// How many messages are over though an older one is in flight: they do not count towards what may be in flight.
    pub(crate) fn over_behind(&self) -> u64 {
        self.over_behind.into()
    }

    /// Items from number `from` on and below `to` that are over.
    fn over_between(&self, from: u64, to: u64) -> u32 {
        let (skip, end) = (self.places_below(from), self.places_below(to));
        let items = self.items.iter_from(skip).take(end.saturating_sub(skip));
        items.filter(|(_, item)| item.is_none()).count() as u32
    }

    /// Number of messages, with those of the backlog and those that are set aside.
    pub(crate) fn len(&self) -> usize {
        self.amount().items
    }

    /// Whether any number is not acknowledged.
    pub(crate) fn has_items(&self) -> bool {
        self.next() > self.first
    }

    /// Number of messages below this queue number.
    pub(crate) fn count_below(&self, number: u64) -> usize {
        // Tens of thousands may be over behind one that is not. They are counted already, and `number` is near their end.
        let counted_to = self.acknowledged_to + 1;
        let over = self.over_behind + self.over_between(counted_to, number) - self.over_between(number, counted_to);
        (number.min(self.next()).saturating_sub(self.first) - u64::from(over)) as usize
    }

    /// Whether its head has a message of a shared subscription.
    pub(crate) fn has_shared(&self) -> bool {
        self.shared > 0
    }

    /// Whether a message may have expired.
    pub(crate) fn may_have_expired(&self, now_ms: u64) -> bool {
        self.earliest_expiry_ms.0 <= now_ms
    }

    /// When expired messages were last removed.
    pub(crate) fn swept_ms(&self) -> u64 {
        self.swept_ms
    }

    pub(crate) fn items(&self) -> &BlockDeque<Option<Queued>> {
        &self.items
    }

    pub(crate) fn backlog(&self) -> &Backlog {
        &self.backlog
    }

    #[inline]
    pub(crate) fn aside(&self) -> &Aside {
        &self.extras.aside
    }

    fn aside_mut(&mut self) -> &mut Aside {
        &mut self.extras.aside
    }

    pub(crate) fn lane(&self, lane: Lane) -> &Backlog {
        if lane == Lane::Main { &self.backlog } else { &self.aside().backlog }
    }

    /// `None` if it has never had a message.
    fn lane_mut(&mut self, lane: Lane) -> Option<&mut Backlog> {
        match lane {
            Lane::Main => self.backlog.if_any(),
            Lane::Aside => Some(&mut self.extras.if_any()?.aside.if_any()?.backlog),
        }
    }

    /// Both backlogs, the older first.
    pub(crate) fn backlogs(&self) -> impl Iterator<Item = &Backlog> {
        [&self.aside().backlog, &*self.backlog].into_iter()
    }

    /// The messages that are in no run and no tail.
    pub(crate) fn outside_backlogs(&self) -> impl Iterator<Item = &Queued> {
        let in_front = self.aside().front(0).map(|(_, held)| &held.queued);
        self.items.iter().flatten().chain(in_front).chain(self.backlog.commands(0).map(|(_, queued)| queued))
    }

    /// The messages that are in no segment.
    pub(crate) fn in_memory(&self) -> impl Iterator<Item = &Queued> {
        self.outside_backlogs().chain(self.backlogs().flat_map(Backlog::tail).map(|(_, queued)| queued))
    }

    pub(crate) fn confirmed_to(&self) -> u64 {
        self.confirmed_to
    }

    pub(crate) fn sweep_at_seconds(&self) -> u32 {
        self.sweep_at_seconds
    }

    /// The messages of the head from a number on, with their numbers.
    pub(crate) fn numbered(&self, from: u64) -> impl Iterator<Item = (u64, &Queued)> {
        let items = self.items.iter_from(self.places_below(from));
        items.filter_map(|(place, item)| Some((self.first + place as u64, item.as_ref()?)))
    }

    /// When the message that has been in the queue for longest was stored, or a little earlier.
    pub(crate) fn oldest_at_ms(&self) -> Option<u64> {
        let in_head =
            self.numbered(0).find(|(number, queued)| !self.is_over(*number, queued)).map(|(_, queued)| queued);
        let in_front = self.aside().front(0).map(|(_, held)| &held.queued).find(|queued| !queued.is_stub());
        let command = self.backlog.commands(0).next().map(|(_, queued)| queued);
        let outside = in_head.into_iter().chain(in_front).chain(command).map(|queued| queued.message.stored_at_ms());
        let [aside, main] = [Lane::Aside, Lane::Main].map(|lane| self.lane(lane).stored_at_ms(self.lane(lane).first()));
        outside.chain(aside).chain(main.filter(|_| in_head.is_none())).min()
    }

    /// The lowest number that is not acknowledged, or the next one.
    pub(crate) fn first(&self) -> u64 {
        self.first
    }

    /// The number of the next message.
    pub(crate) fn next(&self) -> u64 {
        self.first + self.items.len() as u64
    }

    pub(crate) fn bytes(&self) -> usize {
        self.amount().bytes
    }

    #[inline]
    pub(crate) fn amount(&self) -> Amount {
        self.in_line() + self.aside().amount()
    }

    /// The messages that are not set aside.
    #[inline]
    pub(crate) fn in_line(&self) -> Amount {
        self.head() + self.backlog.amount()
    }

    /// The messages that have numbers.
    pub(crate) fn head(&self) -> Amount {
        Amount { items: self.count as usize, bytes: self.bytes }
    }

    /// Frees the room that a connected client needed.
    fn shrink(&mut self) {
        self.items.shrink();
    }

    /// Appends a message to the head. The caller has checked that there is room.
    fn push(&mut self, queued: Queued) {
        while self.aside().reserves(self.next()) {
            if self.has_items() { self.items.push_back(None) } else { self.first += 1 }
        }
        self.bytes += queued.size();
        self.count += 1;
        self.shared += u32::from(queued.message.is_for_one());
        self.earliest_expiry_ms.0 = self.earliest_expiry_ms.0.min(queued.message.expires_at_ms());
        self.items.push_back(Some(queued));
    }

    /// The same under a number that is not below the next one. Those between are over.
    fn push_as(&mut self, number: u64, queued: Queued) {
        if !self.has_items() {
            self.first = number;
        }
        (self.next()..number).for_each(|_| self.items.push_back(None));
        self.push(queued);
    }

    /// Replaces a message by a smaller form of it.
    fn replace(&mut self, number: u64, queued: Queued) {
        if let Some(Some(old)) = self.place(number).and_then(|place| self.items.get_mut(place)) {
            self.bytes = self.bytes - old.size() + queued.size();
            self.shared = self.shared + u32::from(queued.message.is_for_one()) - u32::from(old.message.is_for_one());
            self.earliest_expiry_ms.0 = self.earliest_expiry_ms.0.min(queued.message.expires_at_ms());
            *old = queued;
        }
    }

    /// Takes out the oldest message from number `from` on that is not in the middle of an exchange, with its number.
    fn take_oldest(&mut self, from: u64, sent_to: u64) -> Option<(u64, Queued)> {
        let Cached(searched) = self.extras.searched;
        let begin = if searched.from <= from { searched.to.max(from) } else { from };
        let found = self.items.iter_from(self.places_below(begin)).find_map(|(place, item)| {
            let number = self.first + place as u64;
            item.as_ref().is_some_and(|queued| may_drop(queued, number, sent_to)).then_some(number)
        });
        self.extras.searched.0 = Searched { from, to: found.map_or(self.next(), |number| number + 1) };
        found.zip(self.remove(found?))
    }

    /// Takes out the expired messages from number `from` on that are not in the middle of an exchange; none if the queue
    /// was swept a moment ago. Adds the cost of the search to `work`.
    fn take_expired(&mut self, from: u64, sent_to: u64, now_ms: u64, work: &mut usize) -> Vec<(u64, Queued)> {
        if now_ms < self.swept_ms.saturating_add(limits::QUEUE_SWEEP_MS) {
            return Vec::new();
        }
        self.swept_ms = now_ms;
        if now_ms < self.earliest_expiry_ms.0 {
            return Vec::new();
        }
        let (mut expired, mut earliest_ms) = (Vec::new(), u64::MAX);
        for (item, number) in self.items.iter().zip(self.first..) {
            let Some(queued) = item else { continue };
            let expires_at_ms = queued.message.expires_at_ms();
            if expires_at_ms <= now_ms && number >= from && may_drop(queued, number, sent_to) {
                expired.push(number);
            } else {
                earliest_ms = earliest_ms.min(expires_at_ms);
            }
        }
        self.earliest_expiry_ms.0 = earliest_ms;
        *work += self.items.len() / SEARCHED_ITEMS_PER_WORK + expired.len();
        expired.into_iter().filter_map(|number| Some((number, self.remove(number)?))).collect()
    }

    fn remove(&mut self, number: u64) -> Option<Queued> {
        let taken = self.items.get_mut(self.place(number)?)?.take()?;
        self.count -= 1;
        self.shared -= u32::from(taken.message.is_for_one());
        self.bytes -= taken.size();
        self.over_behind += u32::from(number <= self.acknowledged_to);
        while let Some(None) = self.items.get(0) {
            self.items.pop_front();
            self.over_behind -= u32::from(self.first <= self.acknowledged_to);
            self.first += 1;
        }
        Some(taken)
    }

    /// Applies an acknowledgement and returns the message that leaves the queue. Ignores unknown numbers, since
    /// acknowledgements may arrive twice.
    fn acknowledge(&mut self, ack: Ack) -> Option<Queued> {
        let (Ack::Done(seq) | Ack::Received(seq) | Ack::Completed(seq) | Ack::Skipped(seq, _) | Ack::Lapsed(seq)) = ack;
        let item = self.items.get_mut(self.place(seq)?)?;
        if ack.ended().is_none() {
            if let Some(queued) = item {
                queued.received = true;
            }
            return None;
        }
        if seq > self.acknowledged_to {
            // What was dropped between them was never sent.
            self.over_behind += self.over_between(self.first.max(self.acknowledged_to + 1), seq + 1);
            self.acknowledged_to = seq;
        }
        self.remove(seq)
    }

    /// The numbers up to `to` that are not acknowledged.
    pub(crate) fn numbers(&self, to: u64) -> Vec<u64> {
        let items = self.items.iter().enumerate().take(self.places_below(to.saturating_add(1)));
        items.filter(|(_, item)| item.is_some()).map(|(place, _)| self.first + place as u64).collect()
    }

    /// The unacknowledged message with this number.
    pub(crate) fn get(&self, number: u64) -> Option<&Queued> {
        self.items.get(self.place(number)?)?.as_ref()
    }

    /// The index of a number in `items`; `None` if it is below the first.
    fn place(&self, number: u64) -> Option<usize> {
        usize::try_from(number.checked_sub(self.first)?).ok()
    }

    /// The number of places in `items` below a number.
    fn places_below(&self, number: u64) -> usize {
        usize::try_from(number.saturating_sub(self.first)).unwrap_or(usize::MAX)
    }

    /// Messages on disk from number `from` on, checking about `bytes_max`; and the number after the last one checked.
    pub(crate) fn ahead(&self, from: u64, bytes_max: usize) -> (Vec<Bytes>, u64) {
        let (mut stored, mut bytes, mut next) = (Vec::new(), 0, from.max(self.first));
        for (place, item) in self.items.iter_from(self.places_below(from)) {
            if bytes >= bytes_max {
                break;
            }
            next = self.first + place as u64 + 1;
            let Some(queued) = item else { continue };
            bytes += queued.message.size();
            stored.extend(queued.message.kept().stored_bytes());
        }
        (stored, next)
    }

    /// The unacknowledged messages from `from` on: at most `count`, and at least one if there is any, within
    /// `bytes_max` of payload. Messages up to `dup_to` may have been sent before.
    pub(crate) fn deliveries(&self, from: u64, count: usize, bytes_max: usize, dup_to: u64) -> Vec<Delivery> {
        let skip = self.places_below(from);
        let mut bytes = 0;
        let mut deliveries =
            Vec::with_capacity(count.min(self.items.len().saturating_sub(skip)).min(DELIVERIES_EXPECTED));
        for (place, item) in self.items.iter_from(skip) {
            let Some(queued) = item else { continue };
            bytes += queued.message.size();
            if deliveries.len() >= count || (bytes > bytes_max && !deliveries.is_empty()) {
                break;
            }
            let seq = self.first + place as u64;
            // After PUBREC only PUBREL is sent, which needs no content.
            let message =
                if queued.received { without_content(&queued.message).into() } else { queued.message.encoded() };
            deliveries.push(Delivery {
                seq,
                message,
                qos: queued.qos,
                retain: queued.retain,
                dup: seq <= dup_to,
                received: queued.received,
                identifiers: queued.labels.identifiers(),
            });
        }
        deliveries
    }
}

/// A message without payload and properties.
pub(crate) fn without_content(message: &Stored) -> Message {
    let mut message = message.message();
    let fields = message.fields_mut();
    (fields.payload, fields.properties) = Default::default();
    message
}
