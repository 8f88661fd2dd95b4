//! The queues of a run, and their settings.

use std::fmt;

use anyhow::Result;
use mqtt_model::message::QoS;
use mqtt_model::presence;
use mqtt_shard::message_queue::{Declaration, GroupDeclaration};
use mqtt_shard::{Overflow, QueueClass, QueuePolicy};

use super::Shape;
use super::messages::Message;
use crate::client::Sender;

/// The topic of broadcasts.
pub(super) const FLEET: &str = "fleet";
/// A topic that [`ORDERS`] stores, and that its member does not subscribe to.
pub(super) const STRAY_ORDER: &str = "orders/eu/test";
/// The message queue for the dead letters of [`Queue::Rejected`].
pub(super) const DEAD_LETTERS: &str = "dead";
/// A client with presence and a will, whose connection breaks after each step.
pub(super) const MORTAL: &str = "visitor-mortal";
/// The first level of retained messages, one of which is deleted after each step.
pub(super) const NOTICES: &str = "notices";
/// The second member of [`Queue::Shared`], which never returns.
pub(super) const ABSENT_MEMBER: &str = "absent member";
const GROUP: &str = "workers";
/// The watchers get the first topic of each of these, and the broadcasts.
const WATCHED: [Queue; 3] = [BACK_END, BILLING, JOBS];

/// It also gets all wills, the presence events of [`MORTAL`], and the [`NOTICES`].
pub(super) const BACK_END: Queue = Queue::Session("back-end", Overflow::DropOldest);
pub(super) const BILLING: Queue = Queue::Session("billing", Overflow::Refuse);
pub(super) const RECORDER: Queue = Queue::Session("recorder", Overflow::DropNewest);
pub(super) const DASHBOARD: Queue = Queue::Session("dashboard", Overflow::DropOldest);
/// A back end that is connected during some steps, and has an empty queue between them.
pub(super) const READER: Queue = Queue::Session("reader", Overflow::DropOldest);
pub(super) const FEED: Queue = Queue::Declared("feed", Overflow::DropOldest);
pub(super) const SAMPLES: Queue = Queue::Declared("samples", Overflow::DropNewest);
pub(super) const JOBS: Queue = Queue::Declared("jobs", Overflow::Refuse);
/// Keeps what its group has read.
pub(super) const ARCHIVE: Queue = Queue::Declared("archive", Overflow::Refuse);
/// Its first message is never finished.
pub(super) const ORDERS: Queue = Queue::Declared("orders", Overflow::Refuse);
/// The queues for messages without an expiry.
pub(super) const LASTING: [Queue; 10] =
    [BACK_END, BILLING, RECORDER, DASHBOARD, Queue::Shared, FEED, SAMPLES, JOBS, ARCHIVE, ORDERS];
/// The queues for messages that expire.
pub(super) const PERISHABLE: [Queue; 2] =
    [Queue::Session("display", Overflow::DropOldest), Queue::Declared("offers", Overflow::Refuse)];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Queue {
    Session(&'static str, Overflow),
    /// A session that also gets broadcasts.
    Device(usize),
    /// A shared subscription of two persistent sessions.
    Shared,
    /// A session whose client is always connected, and gets some of the messages of other queues.
    Watcher {
        is_persistent: bool,
    },
    /// A message queue with one group.
    Declared(&'static str, Overflow),
    /// A message queue whose worker rejects everything, together with its dead-letter queue.
    Rejected,
    /// Retained messages, each on a topic of its own.
    Retained,
}

impl Queue {
    pub(super) const WATCHERS: [Queue; 2] =
        [Queue::Watcher { is_persistent: false }, Queue::Watcher { is_persistent: true }];

    pub(super) fn all(shape: Shape) -> impl Iterator<Item = Queue> {
        Queue::unattended(shape).chain(Queue::WATCHERS)
    }

    /// Those whose readers are away unless a step brings them.
    pub(super) fn unattended(shape: Shape) -> impl Iterator<Item = Queue> {
        let others = [READER, Queue::Rejected, Queue::Retained];
        LASTING.into_iter().chain(PERISHABLE).chain(others).chain(Queue::devices(shape))
    }

    pub(super) fn devices(shape: Shape) -> impl Iterator<Item = Queue> {
        (0..shape.devices).map(Queue::Device)
    }

    /// Also the client id of its reader.
    pub(super) fn name(self) -> String {
        match self {
            Queue::Session(name, _) | Queue::Declared(name, _) => name.to_owned(),
            Queue::Device(number) => format!("device-{number}"),
            Queue::Shared => "printer".to_owned(),
            Queue::Watcher { is_persistent } => {
                format!("{}-watcher", if is_persistent { "persistent" } else { "clean" })
            }
            Queue::Rejected => "rejected".to_owned(),
            Queue::Retained => "retained".to_owned(),
        }
    }

    pub(super) fn is_session(self) -> bool {
        !matches!(self, Queue::Declared(..) | Queue::Rejected | Queue::Retained)
    }

    /// Whether its reader has a persistent session.
    pub(super) fn is_persistent(self) -> bool {
        self.is_session() && self != Queue::Watcher { is_persistent: false }
    }

    /// Dead letters, the messages that move between members, and retained ones have no order.
    pub(super) fn keeps_order(self) -> bool {
        !matches!(self, Queue::Rejected | Queue::Shared | Queue::Retained)
    }

    pub(super) fn receives(self, message: Message) -> bool {
        match (self, message.to) {
            (Queue::Device(_) | Queue::Watcher { .. }, None) => true,
            (Queue::Watcher { .. }, Some(to)) => WATCHED.contains(&to) && message.last_level() == 0,
            _ => message.to == Some(self),
        }
    }

    /// Sends the SUBSCRIBE of its reader.
    pub(super) async fn subscribe(self, sender: &mut Sender, packet_id: u16) -> Result<()> {
        let filters = self.filters();
        sender.subscribe(packet_id, QoS::ExactlyOnce, &Vec::from_iter(filters.iter().map(String::as_str))).await
    }

    pub(super) fn filters(self) -> Vec<String> {
        let own = format!("{}/+", self.name());
        match self {
            _ if self == BACK_END => vec![own, presence::topic(MORTAL), format!("{NOTICES}/+")],
            Queue::Session(..) | Queue::Retained => vec![own],
            Queue::Device(_) => vec![own, FLEET.to_owned()],
            Queue::Watcher { .. } => WATCHED.iter().map(|of| format!("{of:?}/0")).chain([FLEET.to_owned()]).collect(),
            Queue::Declared(..) | Queue::Shared => vec![format!("$share/{GROUP}/{own}")],
            Queue::Rejected => vec![format!("$share/{GROUP}/{own}"), format!("$share/{GROUP}/$dead/#")],
        }
    }

    fn overflow(self) -> Overflow {
        match self {
            Queue::Session(_, overflow) | Queue::Declared(_, overflow) => overflow,
            Queue::Device(_) | Queue::Shared | Queue::Watcher { .. } => Overflow::DropOldest,
            Queue::Rejected | Queue::Retained => Overflow::Refuse,
        }
    }

    /// Its message queues, in the order in which they can be declared.
    pub(super) fn declarations(self, shape: Shape) -> Vec<Declaration> {
        let (name, group) = (self.name(), GroupDeclaration::named(GROUP));
        let declaration = Declaration {
            filters: vec![format!("{name}/#").into()],
            partitions: shape.partitions,
            overflow: self.overflow(),
            keep_seconds: (self == ARCHIVE).then_some(7 * 24 * 60 * 60),
            groups: vec![GroupDeclaration { deliveries_max: 1_000, ..group.clone() }],
            ..Declaration::named(&name)
        };
        match self {
            Queue::Declared(..) => vec![declaration],
            Queue::Rejected => vec![
                Declaration {
                    name: DEAD_LETTERS.into(),
                    filters: Vec::new(),
                    dead_letters: true,
                    ..declaration.clone()
                },
                Declaration {
                    groups: vec![GroupDeclaration { dead_letter_queue: Some(DEAD_LETTERS.into()), ..group }],
                    ..declaration
                },
            ],
            _ => Vec::new(),
        }
    }
}

impl fmt::Debug for Queue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name())
    }
}

/// No limits, and a class for each session whose `overflow` is not the default.
pub(super) fn policy() -> QueuePolicy {
    let special = LASTING.into_iter().filter(|queue| queue.is_session() && queue.overflow() != Overflow::DropOldest);
    let class = |queue: Queue| QueueClass {
        name: queue.name(),
        client_id: Some(queue.name()),
        overflow: Some(queue.overflow()),
        ..QueueClass::default()
    };
    QueuePolicy { classes: special.map(class).collect(), ..QueuePolicy::unlimited() }
}
