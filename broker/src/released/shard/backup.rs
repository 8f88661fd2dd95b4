//! The records of a backup, and the types that carry them.

use std::sync::Arc;

use bytes::Bytes;
use mqtt_model::queue_segment::SegmentRead;
use mqtt_shard::backup as inner;
use mqtt_shard::wire::{WireForm as _, decode_identity, encode_identity};
use serde::{Deserialize, Serialize};

use crate::identity::{ClientId, ShardId};
use crate::message::{Message, Subscription};
use crate::released::convert::{fields, variants};
use crate::shard::QueuePolicy;
use crate::shard::backup::{BroadcastRecord, PartitionRecord, ProgressRecord, QueuedRecord, SessionRecord};
use crate::shard::ban::Ban;
use crate::shard::message_queue::{Declaration, Origin};
use crate::shard::presence::Event;

/// One item of a backup. A session comes before its subscriptions and messages, and a partition before its messages. Logs hold these
/// types, so they never change.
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
    #[doc(hidden)]
    Broadcast(BroadcastRecord),
    /// What a group knows of its readers and seeks. It follows its partition. From cluster version 5 on.
    #[doc(hidden)]
    Progress(ProgressRecord),
    /// An event of presence that the restored cluster publishes. From cluster version 5 on.
    #[doc(hidden)]
    Presence(Event),
}

/// The next message of a partition. Groups that it does not name have yet to read it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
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
}

/// Consecutive records for one shard. Without any, it only asks how far the shard is.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RestoreBatch {
    /// The revision of the catalog that has the queues of the backup.
    pub catalog_revision: u64,
    /// The number of the first record.
    pub first: u64,
    /// The records.
    pub records: Vec<Record>,
}

/// A request of the task or the program that restores a backup. Each may be repeated.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum RestoreRequest {
    /// Begins or resumes the restore.
    Begin {
        /// The fingerprint of the backup.
        backup: u64,
        /// The limits of queues and shards; `None` keeps those of the cluster.
        queues: Option<QueuePolicy>,
        /// The message queues.
        message_queues: Vec<Declaration>,
    },
    /// Gives a shard records.
    Store(ShardId, RestoreBatch),
    /// All shards have all records of the backup with this fingerprint.
    Complete(u64),
    /// Asks whether the restore is complete.
    Restored,
    /// Adds some of the bans, after the restore has begun.
    Bans(Vec<Ban>),
}

/// Some records, which may still need the bytes of a queue segment.
pub struct Piece<'s>(pub(super) inner::Piece<'s>);

/// The pieces of a shard, of which some can be grouped by message.
#[doc(hidden)]
pub struct Export<'s> {
    /// All records but those in `shared`.
    pub pieces: Box<dyn Iterator<Item = Piece<'s>> + 's>,
    /// The queues that have a message in common with another one. Their pieces outlive the shard; one that needs a read comes with the
    /// time of its first message.
    pub shared: Box<dyn Iterator<Item = Vec<(u64, Piece<'static>)>> + 's>,
}

impl Record {
    /// Size of its message, or of its texts.
    pub fn size(&self) -> usize {
        inner::Record::from(self.clone()).size()
    }

    /// The record of a message that no queue has, if it is for a member of a shared subscription.
    pub fn unassigned(message: Message) -> Option<Record> {
        inner::Record::unassigned(message).and_then(Record::of)
    }

    /// `None` for a kind of record that this type does not have.
    #[allow(unreachable_patterns, reason = "the inner type may gain variants")]
    fn of(record: inner::Record) -> Option<Record> {
        Some(variants!(record: inner::Record => Record {
            Session(a), Subscription { client_id, subscription, awaits_retained }, Queued(a), Retained(a),
            Unassigned { shared, message }, Partition(a), Stored(a), Complete, Broadcast(a), Progress(a), Presence(a);
            _ => return None,
        }))
    }
}

/// From cluster version 5 on, the recipient of its message has these three.
#[doc(hidden)]
impl StoredRecord {
    /// Its offset, if its partition has gaps.
    pub fn offset(&self) -> Option<u64> {
        decode_identity(&self.message).0
    }

    /// Its origin, if it has moved.
    pub fn origin(&self) -> Option<Origin> {
        decode_identity(&self.message).1
    }

    /// The reason for which a reader has rejected it, if it is such a dead letter.
    pub fn reason(&self) -> Option<&str> {
        decode_identity(&self.message).2
    }

    pub fn with_identity(mut self, offset: Option<u64>, origin: Option<Origin>, reason: Option<&str>) -> StoredRecord {
        if let Some(recipient) = encode_identity((offset, origin, reason)) {
            self.message = self.message.with_recipient(recipient);
        }
        self
    }
}

impl Piece<'_> {
    /// The read whose result [`Piece::finish`] needs, if any.
    pub fn needs(&self) -> Option<&SegmentRead> {
        self.0.needs()
    }

    /// The records; `None` if `parts` are not what it needs.
    pub fn finish(self, parts: &[Bytes]) -> Option<Vec<Record>> {
        Some(self.0.finish(parts)?.into_iter().filter_map(Record::of).collect())
    }
}

impl From<Record> for inner::Record {
    fn from(record: Record) -> Self {
        variants!(record: Record => inner::Record {
            Session(a), Subscription { client_id, subscription, awaits_retained }, Queued(a), Retained(a),
            Unassigned { shared, message }, Partition(a), Stored(a), Complete, Broadcast(a), Progress(a), Presence(a),
        })
    }
}

impl From<StoredRecord> for inner::StoredRecord {
    fn from(record: StoredRecord) -> Self {
        let written = fields!(record => inner::StoredRecord {
            queue, index, message, stored_at_ms, failed_in, finished_by, begun_by; ..Self::default()
        });
        written.into_meaning()
    }
}

impl From<inner::StoredRecord> for StoredRecord {
    fn from(record: inner::StoredRecord) -> Self {
        let written = record.into_wire_form();
        fields!(written => StoredRecord { queue, index, message, stored_at_ms, failed_in, finished_by, begun_by })
    }
}

impl From<RestoreBatch> for inner::RestoreBatch {
    fn from(RestoreBatch { catalog_revision, first, records }: RestoreBatch) -> Self {
        inner::RestoreBatch { catalog_revision, first, records: records.into_iter().map(Into::into).collect() }
    }
}

impl From<RestoreRequest> for inner::RestoreRequest {
    fn from(request: RestoreRequest) -> Self {
        variants!(request: RestoreRequest => inner::RestoreRequest {
            Begin { backup, queues, message_queues }, Store(a, b), Complete(a), Restored, Bans(a),
        })
    }
}
