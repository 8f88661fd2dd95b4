//! The commands and queries for message queues.

use std::sync::Arc;

use mqtt_shard::message_queue as inner;
use mqtt_shard::wire::WireForm as _;
use serde::{Deserialize, Serialize};

use crate::identity::{ClientId, ShardId};
use crate::released::convert::variants;
use crate::shard::message_queue::pages::{Reader, ReaderCommand};
use crate::shard::message_queue::{Catalog, MemberCommand, Membership, PartitionId, Start};

/// A command for the message queues of a shard.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum QueueCommand {
    /// Sets the catalog, unless the shard has a later revision. Creates, changes and deletes the partitions of the shard accordingly.
    Declare {
        /// The catalog of the control group.
        catalog: Catalog,
        /// This shard.
        shard: ShardId,
        /// Number of all shards.
        shards: u16,
    },
    /// A report about a member on the node that sends it.
    Member(Membership, MemberCommand),
    /// An administrator's change of a partition. Answered with [`Outcome::Stored`](crate::shard::Outcome::Stored) and the number of messages
    /// that it has removed or moved, or with `NotFound`; with `Done` if it was repeated.
    Change(PartitionId, Change),
    /// Asks how many messages of a session go before its leases: all, if one may be of a shared subscription, and otherwise none.
    /// Answered with [`Outcome::Stored`](crate::shard::Outcome::Stored). From cluster version 5 on.
    #[doc(hidden)]
    CountOlder(ClientId),
    /// A command of a reader of pages on the node that sends it. From cluster version 5 on.
    #[doc(hidden)]
    Reader(Box<(Reader, ReaderCommand)>),
}

/// An administrator's change of a partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Change {
    /// Removes the backlog of one group, or else all messages.
    Purge(Option<Arc<str>>),
    /// Sets the position of a group. It forgets what it has acknowledged after that, and what is in flight.
    Seek(Arc<str>, Start),
    /// Moves some of the oldest dead letters below this offset back to the groups where they have failed. To be repeated until
    /// [`PartitionStatus::first`](crate::shard::message_queue::PartitionStatus::first) has reached the offset; it moves none while the outboxes are full.
    Redrive(u64),
}

/// A question about a partition. The leader answers after a majority has confirmed its leadership.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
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
}

impl From<QueueCommand> for inner::QueueCommand {
    fn from(command: QueueCommand) -> Self {
        variants!(command: QueueCommand => inner::QueueCommand {
            Declare { catalog, shard, shards }, Member(a, b), Change(a, b), CountOlder(a);
            QueueCommand::Reader(boxed) => inner::QueueCommand::Reader(Box::new((boxed.0, boxed.1.into()))),
        })
    }
}

impl From<Change> for inner::Change {
    fn from(change: Change) -> Self {
        variants!(change: Change => inner::Change {
            Purge(a), Seek(a, b), Redrive(a),
        })
        .into_meaning()
    }
}

impl From<Query> for inner::Query {
    fn from(query: Query) -> Self {
        variants!(query: Query => inner::Query {
            Status, Read { from, group, count },
        })
        .into_meaning()
    }
}
