//! Without an explicit limit or expiry, every acknowledged message arrives. No run has a limit.
//!
//! The judge keeps its own account of what was sent to each queue. It objects at once to a message that arrives out of order, or more often
//! than it was sent, and to a connection that ends without a fault. At rest, it objects to a publisher who waits although there is room.

use std::collections::{BTreeMap, BTreeSet};

use mqtt_model::message::QoS;

use super::Shape;
use super::messages::{Kind, Message, number_of};
use super::queues::{BACK_END, Queue};

/// The queues take at least so much of the room before anybody waits. The manual's figure is 75, which includes the overhead of messages.
const TAKEN_PERCENT_MIN: usize = 55;
/// The fill level at which a node warns.
const WARNING_PERCENT: u64 = 80;

/// What the cluster says of itself at one moment.
pub(super) struct Look {
    /// In the order of [`Queue::all`].
    pub reports: Vec<Report>,
    /// The sum of all holders.
    pub held_bytes: usize,
    pub fill_percent: u64,
    pub waiting_publishers: usize,
    /// A node without a foreign file has run out of space.
    pub has_full_disk: bool,
}

/// What it says of a queue, in messages.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Report {
    pub unread: usize,
    /// Its counter of drops.
    pub dropped: u64,
}

pub(super) struct Judge {
    pub shape: Shape,
    /// A fault is imminent or not over.
    pub is_disturbed: bool,
    /// The presence events and retained messages without a number that [`BACK_END`] has yet to get.
    pub owed_notices: usize,
    /// At most so much is in sessions that are no queue of the run.
    pub stray_bytes: usize,
    /// How often a waiting publisher was judged.
    pub waits: usize,
    /// By the number of the message.
    records: Vec<Record>,
    accounts: Vec<Account>,
}

struct Record {
    message: Message,
    /// How often it was published. The repetitions that QoS 2 recognizes do not count.
    sends: usize,
    is_acknowledged: bool,
}

struct Account {
    queue: Queue,
    /// Sent, and neither arrived nor excused.
    pending: BTreeSet<u64>,
    arrivals: BTreeMap<u64, Arrival>,
}

#[derive(Default)]
struct Arrival {
    count: usize,
    /// A fault may have lost the acknowledgement of the receiver.
    may_return: bool,
}

impl Judge {
    pub(super) fn new(shape: Shape) -> Judge {
        let account = |queue| Account { queue, pending: BTreeSet::new(), arrivals: BTreeMap::new() };
        let accounts = Queue::all(shape).map(account).collect();
        Judge { shape, is_disturbed: false, owed_notices: 0, stray_bytes: 0, waits: 0, records: Vec::new(), accounts }
    }

    pub(super) fn new_message(&mut self, publisher: u64, to: Option<Queue>, qos: QoS, kind: Kind) -> Message {
        let message = Message { number: self.records.len() as u64, publisher, to, qos, kind };
        self.records.push(Record { message, sends: 0, is_acknowledged: false });
        message
    }

    /// A will that [`BACK_END`] gets. It counts as sent once its connection has broken.
    pub(super) fn new_will(&mut self) -> Message {
        self.new_message(self.new_publisher(), Some(BACK_END), QoS::ExactlyOnce, Kind::Will)
    }

    /// A number that no publisher with a message has.
    pub(super) fn new_publisher(&self) -> u64 {
        self.records.len() as u64
    }

    pub(super) fn sent(&mut self, message: Message) {
        let record = &mut self.records[message.number as usize];
        record.sends += 1;
        if record.sends == 1 {
            for account in self.accounts.iter_mut().filter(|account| account.queue.receives(message)) {
                account.pending.insert(message.number);
            }
        }
    }

    pub(super) fn acknowledged(&mut self, message: Message) {
        self.records[message.number as usize].is_acknowledged = true;
    }

    /// Panics unless the reader of a queue may get this message now.
    pub(super) fn arrived(&mut self, queue: Queue, qos: QoS, payload: &[u8]) {
        let Some(number) = number_of(payload) else {
            assert_eq!(queue, BACK_END, "a message without a number has arrived");
            self.owed_notices = self.owed_notices.saturating_sub(1);
            return;
        };
        let Record { message, sends, .. } = self.records[number as usize];
        assert!(sends > 0, "{queue:?} got {message:?}, although its connection has not broken");
        assert!(queue.receives(message), "{queue:?} got {message:?} of another queue");
        assert!(payload == message.payload(self.shape), "{message:?} has changed");

        // A message queue gives what a fault has left in flight to the next member, and in no certain order.
        let is_redelivering = self.is_disturbed && !queue.is_session();
        if queue.keeps_order() && !is_redelivering {
            let overtaken = self.overtaken_by(queue, message);
            assert!(overtaken.is_none(), "{queue:?} got {message:?} before {overtaken:?}");
        }
        let may_return = is_redelivering || (self.is_disturbed && qos == QoS::AtLeastOnce);
        let account = self.account_mut(queue);
        account.pending.remove(&number);
        let arrival = account.arrivals.entry(number).or_default();
        arrival.count += 1;
        assert!(arrival.count <= sends || arrival.may_return, "{queue:?} got a copy of {message:?}");
        arrival.may_return |= may_return;
    }

    /// The acknowledged messages that have not reached a queue's reader yet.
    pub(super) fn undelivered(&self, queue: Queue) -> impl Iterator<Item = Message> {
        self.pending(queue).filter(|record| record.is_acknowledged).map(|record| record.message)
    }

    /// The first of them that must arrive.
    pub(super) fn owed(&self, queue: Queue) -> Option<Message> {
        self.undelivered(queue).find(|message| message.kind != Kind::Expiring)
    }

    pub(super) fn has_arrived(&self, queue: Queue, number: u64) -> bool {
        self.account(queue).arrivals.contains_key(&number)
    }

    /// These messages have expired.
    pub(super) fn expired(&mut self, queue: Queue, messages: &[Message]) {
        let account = self.account_mut(queue);
        for message in messages {
            account.pending.remove(&message.number);
        }
    }

    /// A new session has subscribed, and is owed nothing that was sent before.
    pub(super) fn subscribed(&mut self, queue: Queue) {
        self.account_mut(queue).pending.clear();
    }

    /// What is wrong with a cluster at rest, in which so many clients wait for an acknowledgement.
    pub(super) fn objection(&self, look: &Look, waiting: usize) -> Option<String> {
        let has_room = 100 * self.taken_bytes(look) < TAKEN_PERCENT_MIN * self.shape.room_bytes();
        let objections = [
            (look.reports.iter().any(|report| report.dropped > 0), "a queue has counted a drop"),
            (look.has_full_disk, "a store has run out of space"),
            (waiting > 0 && has_room, "the room is far larger than all queues"),
            (waiting > 0 && look.fill_percent < WARNING_PERCENT, "no node warns"),
            (waiting != look.waiting_publishers, "the nodes count other waiting publishers"),
            (Queue::WATCHERS.iter().any(|queue| self.owed(*queue).is_some()), "a connected reader lacks a message"),
        ];
        let (_, objection) = objections.into_iter().find(|(holds, _)| *holds)?;
        Some(format!("{objection}; {waiting} publishers wait at {}", self.describe(look)))
    }

    /// The store and its queues in one line, in messages.
    pub(super) fn describe(&self, look: &Look) -> String {
        let queues = self.accounts.iter().zip(&look.reports).filter(|(_, report)| report.unread > 1);
        let queues = Vec::from_iter(queues.map(|(account, report)| format!("{:?} {}", account.queue, report.unread)));
        let [taken, room] =
            [self.taken_bytes(look), self.shape.room_bytes()].map(|bytes| bytes / self.shape.payload_bytes);
        let Look { fill_percent, waiting_publishers, .. } = look;
        format!("{fill_percent} %, {taken} in a room of {room}, {waiting_publishers} waiting: {}", queues.join(", "))
    }

    /// An earlier message of the same publisher and topic that is still missing. An ephemeral session may get QoS 1 before a message of
    /// QoS 2 that waits (K5).
    fn overtaken_by(&self, queue: Queue, message: Message) -> Option<Message> {
        let passes_waiting = queue == Queue::Watcher { is_persistent: false } && message.qos == QoS::AtLeastOnce;
        let may_pass = |of: &Record| passes_waiting && of.message.qos == QoS::ExactlyOnce && !of.is_acknowledged;
        let earlier = self.pending(queue).filter(|record| !may_pass(record)).map(|record| record.message);
        let earlier = earlier.take_while(|of| of.number < message.number);
        earlier.filter(|of| of.kind == Kind::Lasting).find(|of| of.has_way_of(message))
    }

    /// What the unread payloads take of the room at most. A broadcast counts once in each shard, and retained messages need room for a
    /// second snapshot. Those may be stored while their acknowledgements wait behind that of another topic.
    fn taken_bytes(&self, look: &Look) -> usize {
        let (mut own, mut broadcasts) = (2 * self.pending(Queue::Retained).count(), Vec::new());
        for (account, report) in self.accounts.iter().zip(&look.reports) {
            let large = self.pending(account.queue).filter(|record| record.message.kind != Kind::Will);
            let (shared, private): (Vec<_>, Vec<_>) =
                large.take(report.unread).partition(|record| record.message.to.is_none());
            own += private.len();
            broadcasts.push(shared.len());
        }
        broadcasts.sort_unstable();
        let copies: usize = broadcasts.iter().rev().take(self.shape.shards.into()).sum();
        (own + copies) * self.shape.payload_bytes + self.stray_bytes
    }

    fn pending(&self, queue: Queue) -> impl Iterator<Item = &Record> {
        self.account(queue).pending.iter().map(|number| &self.records[*number as usize])
    }

    fn account(&self, queue: Queue) -> &Account {
        self.accounts.iter().find(|account| account.queue == queue).expect("a queue of the run")
    }

    fn account_mut(&mut self, queue: Queue) -> &mut Account {
        self.accounts.iter_mut().find(|account| account.queue == queue).expect("a queue of the run")
    }
}
