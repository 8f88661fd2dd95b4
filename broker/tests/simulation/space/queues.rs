//! The queues of a run, and their settings.

use std::fmt;

use mqtt_shard::message_queue::{Declaration, GroupDeclaration};
use mqtt_shard::{Overflow, QueueClass, QueuePolicy};

use super::Shape;

/// The topic of broadcasts.
pub(super) const FLEET: &str = "fleet";
/// A topic that [`ORDERS`] stores, and that its member does not subscribe to.
pub(super) const STRAY_ORDER: &str = "orders/eu/test";
const GROUP: &str = "workers";
/// Enough for all partitions.
const TOPICS: u64 = 16;

pub(super) const BACK_END: Queue = Queue::Session("back-end", Overflow::DropOldest);
pub(super) const JOBS: Queue = Queue::Declared("jobs", Overflow::Refuse);
/// Keeps what its group has read.
pub(super) const ARCHIVE: Queue = Queue::Declared("archive", Overflow::Refuse);
/// Its first message is never finished.
pub(super) const ORDERS: Queue = Queue::Declared("orders", Overflow::Refuse);
/// The queues for messages without an expiry.
pub(super) const LASTING: [Queue; 8] = [
    BACK_END,
    Queue::Session("dashboard", Overflow::DropOldest),
    Queue::Session("billing", Overflow::Refuse),
    Queue::Session("recorder", Overflow::DropNewest),
    Queue::Declared("feed", Overflow::DropOldest),
    JOBS,
    ARCHIVE,
    ORDERS,
];
/// The queues for messages that expire. The judge must know which of those are dropped, so none drops from several partitions.
pub(super) const PERISHABLE: [Queue; 2] =
    [Queue::Session("display", Overflow::DropOldest), Queue::Declared("offers", Overflow::Refuse)];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Queue {
    Session(&'static str, Overflow),
    /// A session that also gets broadcasts.
    Device(usize),
    /// A message queue with one group.
    Declared(&'static str, Overflow),
}

impl Queue {
    pub(super) fn all(shape: Shape) -> impl Iterator<Item = Queue> {
        LASTING.into_iter().chain(PERISHABLE).chain(Queue::devices(shape))
    }

    pub(super) fn devices(shape: Shape) -> impl Iterator<Item = Queue> {
        (0..shape.devices).map(Queue::Device)
    }

    /// Also the client id of its reader.
    pub(super) fn name(self) -> String {
        match self {
            Queue::Session(name, _) | Queue::Declared(name, _) => name.to_owned(),
            Queue::Device(number) => format!("device-{number}"),
        }
    }

    pub(super) fn overflow(self) -> Overflow {
        match self {
            Queue::Session(_, overflow) | Queue::Declared(_, overflow) => overflow,
            Queue::Device(_) => Overflow::DropOldest,
        }
    }

    pub(super) fn is_session(self) -> bool {
        !matches!(self, Queue::Declared(..))
    }

    pub(super) fn topic(self, message: u64) -> String {
        format!("{}/{}", self.name(), message % TOPICS)
    }

    /// What its reader subscribes to.
    pub(super) fn filters(self) -> Vec<String> {
        let own = format!("{}/+", self.name());
        match self {
            Queue::Session(..) => vec![own],
            Queue::Device(_) => vec![own, FLEET.to_owned()],
            Queue::Declared(..) => vec![format!("$share/{GROUP}/{own}")],
        }
    }

    pub(super) fn declaration(self, shape: Shape) -> Option<Declaration> {
        let Queue::Declared(name, overflow) = self else { return None };
        Some(Declaration {
            filters: vec![format!("{name}/#").into()],
            partitions: shape.partitions,
            overflow,
            keep_seconds: (self == ARCHIVE).then_some(7 * 24 * 60 * 60),
            groups: vec![GroupDeclaration::named(GROUP)],
            ..Declaration::named(name)
        })
    }
}

impl fmt::Debug for Queue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name())
    }
}

/// No limits, and a class for each session that keeps its oldest messages.
pub(super) fn policy() -> QueuePolicy {
    let protected = LASTING.into_iter().filter(|queue| queue.is_session() && queue.overflow() != Overflow::DropOldest);
    let class = |queue: Queue| QueueClass {
        name: queue.name(),
        client_id: Some(queue.name()),
        overflow: Some(queue.overflow()),
        ..QueueClass::default()
    };
    QueuePolicy { classes: protected.map(class).collect(), ..QueuePolicy::unlimited() }
}
