//! What the leader of a shard tells about its partitions.

use std::sync::Arc;

use mqtt_model::message::Message;
use serde::{Deserialize, Serialize};

use super::address::{MessageId, PartitionId};
use super::command::Start;
use super::metadata::{Origin, reason_in};

/// A question about a partition. The leader answers after a majority has confirmed its leadership.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub enum Query {
    /// Asks for its status.
    Status,
    /// Asks for messages. The page may have fewer, or none, although more follow.
    Read {
        /// Where to begin.
        from: Start,
        /// Only messages that this group has not finished.
        group: Option<Arc<str>>,
        /// Most messages.
        count: u32,
    },
    /// Asks for a status in which `waiting` and `in_flight` of each group count only one message.
    MessageStatus {
        /// The offset of the message.
        offset: u64,
    },
}

/// The answer to a [`Query`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "AnswerRecord", into = "AnswerRecord")]
pub enum QueryAnswer {
    /// The shard does not have the partition or the group, or not yet.
    NotFound,
    /// Answers [`Query::Status`].
    Status(PartitionStatus),
    /// Answers [`Query::Read`].
    Page(MessagePage),
}

/// An answer as it is sent.
#[derive(Serialize, Deserialize)]
#[serde(rename = "QueryAnswer")]
enum AnswerRecord {
    NotFound,
    Status(PartitionStatus),
    Page(MessagePage),
    /// Before cluster version 5 both numbers are 0, and this is not sent.
    SweptStatus {
        status: PartitionStatus,
        gaps: u64,
        expired: u64,
    },
}

/// The state of a partition. Its counters begin with the partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PartitionStatus {
    /// The partition.
    pub partition: PartitionId,
    /// Name of its queue.
    pub queue: Arc<str>,
    /// The [revision](super::DeclaredQueue::revision) of the declaration that the shard has.
    pub revision: u64,
    /// Every node that accepts publishes has the routes of that declaration.
    pub is_routed: bool,
    /// Offset of the oldest message that is kept.
    pub first: u64,
    /// Offset of the next message.
    pub end: u64,
    /// Size of the messages that are kept.
    pub bytes: u64,
    /// Messages that some group has not finished; without groups, all that are kept.
    pub backlog: u64,
    /// When the oldest of those was stored, or a little earlier.
    pub oldest_at_ms: Option<u64>,
    /// Bytes that the backlog may still grow by, under the limits of queue and disk.
    pub room_bytes: u64,
    /// When it will have done so at its recent rate; `None` if it does not grow.
    pub seconds_until_full: Option<u64>,
    /// Messages that were refused because the partition was full.
    pub refused: u64,
    /// Messages that were dropped because it was full.
    pub dropped: u64,
    /// Its groups, by name.
    pub groups: Vec<GroupStatus>,
    /// Offsets from `first` to `end` whose messages have left.
    #[serde(skip)]
    pub gaps: u64,
    /// Messages that have expired before all groups had finished them.
    #[serde(skip)]
    pub expired: u64,
}

/// The state of a group in one partition.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct GroupStatus {
    /// Name of the group.
    pub name: Arc<str>,
    /// Messages that no member has at the moment.
    pub waiting: u64,
    /// Messages that members have and have not acknowledged.
    pub in_flight: u64,
    /// When the oldest of both was stored, or a little earlier.
    pub oldest_at_ms: Option<u64>,
    /// Subscriptions of connected members. Every partition has the same ones.
    pub members: u64,
    /// Messages that were acknowledged.
    pub acknowledged: u64,
    /// Deliveries that have failed.
    pub failed: u64,
    /// Messages that went to the dead-letter queue.
    pub dead_lettered: u64,
    /// Messages that a member has rejected while there was no dead-letter queue.
    pub discarded: u64,
}

/// Some messages of a partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MessagePage {
    /// The messages, in order.
    pub messages: Vec<QueuedMessage>,
    /// Offset of the oldest message that the partition keeps. A reader that has asked for a lower one has missed messages.
    pub first: u64,
    /// The offset at which to continue.
    pub next: u64,
    /// Offset of the next message that the partition will store.
    pub end: u64,
}

/// A message in a partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct QueuedMessage {
    /// Its id in this queue.
    pub id: MessageId,
    /// When it was stored, in milliseconds since the Unix epoch.
    pub stored_at_ms: u64,
    /// The message as it was published.
    pub message: Message,
    /// For a dead letter: the queue and the group where it has failed. In any other queue: it was redriven, and only this group gets it.
    pub failed_in: Option<(Arc<str>, Arc<str>)>,
}

impl PartitionStatus {
    /// Number of the messages that are kept.
    pub fn messages(&self) -> u64 {
        self.end.saturating_sub(self.first + self.gaps)
    }
}

impl QueuedMessage {
    /// The id and the time that it got in its first queue.
    pub fn origin(&self) -> Origin {
        Origin::of(&self.message, self.id, self.stored_at_ms)
    }

    /// For a dead letter that a reader of pages has rejected: why.
    pub fn reason(&self) -> Option<&str> {
        reason_in(self.message.recipient.as_deref()?)
    }
}

impl From<QueryAnswer> for AnswerRecord {
    fn from(answer: QueryAnswer) -> AnswerRecord {
        match answer {
            QueryAnswer::NotFound => AnswerRecord::NotFound,
            QueryAnswer::Status(status @ PartitionStatus { gaps: 0, expired: 0, .. }) => AnswerRecord::Status(status),
            QueryAnswer::Status(status) => {
                AnswerRecord::SweptStatus { gaps: status.gaps, expired: status.expired, status }
            }
            QueryAnswer::Page(page) => AnswerRecord::Page(page),
        }
    }
}

impl From<AnswerRecord> for QueryAnswer {
    fn from(record: AnswerRecord) -> QueryAnswer {
        match record {
            AnswerRecord::NotFound => QueryAnswer::NotFound,
            AnswerRecord::Status(status) => QueryAnswer::Status(status),
            AnswerRecord::SweptStatus { status, gaps, expired } => {
                QueryAnswer::Status(PartitionStatus { gaps, expired, ..status })
            }
            AnswerRecord::Page(page) => QueryAnswer::Page(page),
        }
    }
}
