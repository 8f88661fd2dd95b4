//! The logical content of a shard. No record names a shard, a node or a segment, so they fit a cluster of any shape.

use std::fmt;
use std::sync::Arc;

use mqtt_model::encoding::encoded_bytes;
use mqtt_model::identity::ClientId;
use mqtt_model::message::{Message, QoS, Subscription};
use mqtt_model::read_rules::{ReadRules, Restriction};
use serde::{Deserialize, Serialize};

use crate::command::{Owner, Will};
use crate::message_queue::Origin;
use crate::message_queue::pages::Progress;
use crate::presence::{ClientEvent, Event};
use crate::receipts::{Receipt, is_command_address};
use crate::restrictions::Suspension;
use crate::users::{Row, State};

/// One item of a backup. A session comes before its subscriptions and messages, and a partition before its messages. Logs hold these
/// types, so their bytes never change, and new variants go to the end.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Record {
    /// A persistent session.
    Session(SessionRecord),
    /// A subscription of a session.
    Subscription {
        /// The session.
        client_id: ClientId,
        /// The filter and its options.
        subscription: Subscription,
        /// Its retained messages are not all queued yet.
        awaits_retained: bool,
    },
    /// A message in the queue of a session.
    Queued(QueuedRecord),
    /// A retained message.
    Retained(Message),
    /// A message of a shared subscription that is in no member's queue.
    Unassigned {
        /// `$share/NAME/FILTER`.
        shared: Arc<str>,
        /// The message.
        message: Message,
    },
    /// A partition of a message queue.
    Partition(PartitionRecord),
    /// A message in a partition.
    Stored(StoredRecord),
    /// The last record that a restore gives each shard. No backup has it.
    Complete,
    /// A message in the queues of several sessions. From cluster version 5 on.
    Broadcast(BroadcastRecord),
    /// What a group knows of its readers and seeks. It follows its partition. From cluster version 5 on.
    Progress(ProgressRecord),
    /// An event of presence that the restored cluster publishes. From cluster version 5 on.
    Presence(Event),
    /// A client event that the restored cluster publishes. From cluster version 7 on.
    ClientEvent(Box<ClientEvent>),
    /// A stored user or role. From cluster version 7 on.
    User(Box<Row>),
    /// The read rules of a session. From cluster version 7 on.
    ReadRules {
        /// The session.
        client_id: ClientId,
        /// Its rules.
        rules: Arc<ReadRules>,
    },
    /// The restriction of a subscription, which it follows. From cluster version 8 on.
    Restriction(Box<RestrictionRecord>),
    /// A will whose connection has ended. Its session may have ended too. From cluster version 9 on.
    Will {
        /// The client id of its author.
        client_id: ClientId,
        /// The will, with the rest of its delay.
        will: Box<Will>,
    },
    /// A QoS 2 message that the client of a session has published, and not released. From cluster version 9 on.
    Exchange {
        /// The session.
        client_id: ClientId,
        /// The packet id of its PUBLISH.
        packet_id: u16,
        /// The checksum of its topic and payload; `None` if it was published before cluster version 3.
        digest: Option<u32>,
    },
    /// A receipt that is not in its partition yet. It precedes the sessions. From cluster version 9 on.
    Receipt {
        /// The names of its message queues, separated by slashes.
        queues: Arc<str>,
        /// The receipt.
        receipt: Box<Receipt>,
    },
}

/// What a client may read of a subscription that is not wholly allowed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RestrictionRecord {
    /// The session.
    pub client_id: ClientId,
    /// The filter of the subscription.
    pub filter: Arc<str>,
    /// As it was last reported.
    pub restriction: Restriction,
    /// Set while the subscription is suspended.
    pub suspension: Option<Suspension>,
    /// The grace period of the last report.
    pub grace_ms: u64,
}

/// A persistent session without its subscriptions and messages.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SessionRecord {
    /// The client id.
    pub client_id: ClientId,
    /// Its Session Expiry Interval, above 0.
    pub expiry_seconds: u32,
    /// `None`: any user may take it.
    pub owner: Option<Owner>,
    /// The user of its latest connection, if it has no owner.
    pub user: Option<Arc<str>>,
    /// The queue number of its first message.
    pub first_number: u64,
}

/// A message in the queue of a session.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct QueuedRecord {
    /// The session.
    pub client_id: ClientId,
    /// The message as it was published. That of a command has its address as the recipient.
    pub message: Message,
    /// The QoS to send it at.
    pub qos: QoS,
    /// The RETAIN flag to send.
    pub retain: bool,
    /// Subscription identifiers.
    pub identifiers: Vec<u32>,
    /// When it was stored, in milliseconds since the Unix epoch.
    pub stored_at_ms: u64,
    /// The shared subscription by which it came.
    pub shared: Option<Arc<str>>,
    /// Its queue number, if it may have been sent: the client knows it by the packet id of that number.
    pub number: Option<u64>,
    /// PUBREC has arrived.
    pub received: bool,
}

/// The next message in the queues of some sessions.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BroadcastRecord {
    /// The message as it was published.
    pub message: Message,
    /// The sessions that have it.
    pub receivers: Vec<Receiver>,
}

/// A [`QueuedRecord`] without its message.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Receiver {
    /// The session.
    pub client_id: ClientId,
    /// The QoS to send it at.
    pub qos: QoS,
    /// The RETAIN flag to send.
    pub retain: bool,
    /// Subscription identifiers.
    pub identifiers: Vec<u32>,
    /// When it was stored, in milliseconds since the Unix epoch.
    pub stored_at_ms: u64,
    /// The shared subscription by which it came.
    pub shared: Option<Arc<str>>,
    /// Its queue number, if it may have been sent: the client knows it by the packet id of that number.
    pub number: Option<u64>,
    /// PUBREC has arrived.
    pub received: bool,
}

/// A partition without its messages.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PartitionRecord {
    /// Name of the queue.
    pub queue: Arc<str>,
    /// Index of the partition.
    pub index: u16,
    /// Offset of its oldest message.
    pub first: u64,
    /// The filters by which its messages may have come.
    pub filters: Vec<Arc<str>>,
    /// Below each of these offsets, the ids of its messages have this [history](crate::message_queue::MessageId::history).
    pub histories: Vec<(u64, u64)>,
}

/// The progress of a group in a partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ProgressRecord {
    /// The name of the message queue.
    pub queue: Arc<str>,
    /// The number of the partition.
    pub index: u16,
    /// The name of the group.
    pub group: Arc<str>,
    /// How far the group has read.
    pub progress: Progress,
}

/// The next message of a partition. Groups that it does not name have yet to read it.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct StoredRecord {
    /// Name of the queue.
    pub queue: Arc<str>,
    /// Index of the partition.
    pub index: u16,
    /// The message as it was published.
    pub message: Message,
    /// When it was stored, in milliseconds since the Unix epoch.
    pub stored_at_ms: u64,
    /// The queue and the group where it has failed, if it is or was a dead letter.
    pub failed_in: Option<(Arc<str>, Arc<str>)>,
    /// The groups that have finished it.
    pub finished_by: Vec<Arc<str>>,
    /// The groups that have read and not finished it, each with its failed deliveries.
    pub begun_by: Vec<(Arc<str>, u16)>,
    /// The groups that remember it as a dead letter. [`wire`](crate::wire) writes this field and the next ones.
    #[serde(skip)]
    pub rejected_by: Vec<Arc<str>>,
    /// Its offset, if its partition has gaps.
    #[serde(skip)]
    pub offset: Option<u64>,
    /// Its origin, if it has moved.
    #[serde(skip)]
    pub origin: Option<Origin>,
    /// The reason for which a reader has rejected it, if it is such a dead letter.
    #[serde(skip)]
    pub reason: Option<String>,
}

/// Leaves out the last four fields unless one is set. The golden files hold this text.
impl fmt::Debug for StoredRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = f.debug_struct("StoredRecord");
        text.field("queue", &self.queue).field("index", &self.index).field("message", &self.message);
        text.field("stored_at_ms", &self.stored_at_ms).field("failed_in", &self.failed_in);
        text.field("finished_by", &self.finished_by).field("begun_by", &self.begun_by);
        if !self.rejected_by.is_empty() || self.offset.is_some() || self.origin.is_some() || self.reason.is_some() {
            text.field("rejected_by", &self.rejected_by).field("offset", &self.offset);
            text.field("origin", &self.origin).field("reason", &self.reason);
        }
        text.finish()
    }
}

impl Record {
    /// Whether a shard refuses it in a log from before cluster version 9.
    pub(crate) fn needs_whole_backups(&self) -> bool {
        match self {
            Record::Session(session) => session.owner.as_ref().is_some_and(Owner::has_sources),
            Record::User(row) => row.state == State::Deleted,
            Record::Queued(QueuedRecord { message, .. }) | Record::Broadcast(BroadcastRecord { message, .. }) => {
                message.recipient.as_deref().is_some_and(is_command_address)
            }
            record => matches!(record, Record::Will { .. } | Record::Exchange { .. } | Record::Receipt { .. }),
        }
    }

    /// Size of its message, or of its texts.
    pub fn size(&self) -> usize {
        match self {
            Record::Queued(QueuedRecord { message, .. })
            | Record::Broadcast(BroadcastRecord { message, .. })
            | Record::Unassigned { message, .. }
            | Record::Retained(message) => message.size(),
            Record::Stored(stored) => stored.wire_message().size(),
            Record::Session(session) => session.client_id.len(),
            Record::Subscription { client_id, subscription, .. } => client_id.len() + subscription.filter.len(),
            Record::Partition(partition) => partition.filters.iter().map(|filter| filter.len()).sum(),
            Record::Presence(event) => event.size(),
            Record::ClientEvent(due) => due.event.size(),
            Record::User(row) => encoded_bytes(row),
            Record::ReadRules { rules, .. } => encoded_bytes(rules),
            Record::Restriction(record) => encoded_bytes(record),
            Record::Will { will, .. } => will.message.size(),
            Record::Receipt { receipt, .. } => receipt.size(),
            Record::Complete | Record::Progress(_) | Record::Exchange { .. } => 0,
        }
    }
}

impl QueuedRecord {
    /// The message, and the rest.
    pub fn split(self) -> (Message, Receiver) {
        let QueuedRecord { client_id, message, qos, retain, identifiers, stored_at_ms, shared, number, received } =
            self;
        (message, Receiver { client_id, qos, retain, identifiers, stored_at_ms, shared, number, received })
    }
}

impl Receiver {
    /// The reverse of [`QueuedRecord::split`].
    pub fn with(self, message: Message) -> QueuedRecord {
        let Receiver { client_id, qos, retain, identifiers, stored_at_ms, shared, number, received } = self;
        QueuedRecord { client_id, message, qos, retain, identifiers, stored_at_ms, shared, number, received }
    }
}
