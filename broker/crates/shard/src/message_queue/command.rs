//! The commands for message queues in a shard's log.

use std::sync::Arc;

use mqtt_model::identity::{ClientId, ShardId};
use serde::{Deserialize, Serialize};

use super::address::PartitionId;
use super::catalog::Catalog;
use super::pages::{Reader, ReaderCommand};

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
    /// An administrator's change of a partition. Answered with [`Outcome::Stored`](crate::Outcome::Stored) and the number of messages
    /// that it has removed or moved, or with `NotFound`; with `Done` if it was repeated.
    Change(PartitionId, Change),
    /// Asks how many messages of a session go before its leases: all, if one may be of a shared subscription, and otherwise none.
    /// Answered with [`Outcome::Stored`](crate::Outcome::Stored). From cluster version 5 on.
    CountOlder(ClientId),
    /// A command of a reader of pages on the node that sends it. From cluster version 5 on.
    Reader(Box<(Reader, ReaderCommand)>),
}

/// One subscription of one connection to a declared group. It is unique in an incarnation of its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Membership {
    /// The worker of the connection.
    pub worker: u16,
    /// The worker never gives a number twice.
    pub number: u64,
}

/// A worker's report about a member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum MemberCommand {
    /// The member wants messages from every group of this name in the shard, also from groups that are declared later. Sent again, it
    /// changes the Receive Maximum.
    Join {
        /// `$share/GROUP/FILTER`.
        subscription: Arc<str>,
        /// Most messages in flight from each partition; 0 for a member that only finishes what it has.
        receive_maximum: u16,
    },
    /// The results of leases, by their numbers.
    Settle(Vec<(u64, Verdict)>),
    /// The member has gone. All its open leases return, also those in transit, and count as no failure.
    Leave,
    /// Sets the most leases from each partition in groups without `prefetch`. From cluster version 5 on.
    Credit(u16),
    /// The member has stalled. Its credit becomes 0, and the leases that its client has not been sent return. From cluster version 5 on.
    Suspend {
        /// The new number of the membership. Leases in transit have the old one, so they cannot overtake those that return.
        successor: u64,
        /// The numbers of the leases that it keeps, in order.
        sent: Vec<u64>,
    },
}

/// The result of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    /// The client has acknowledged the message. Before cluster version 6, also if the message has expired.
    Done,
    /// The delivery has failed. The message is delivered again, or has failed too often.
    Failed,
    /// The client has answered with an error, so no other member may get the message ([MQTT-4.8.2-6]). It becomes a dead letter, or is
    /// discarded if the group has no queue for those.
    Rejected,
    /// The member may not read the message, or it has expired. Unless it has, it is delivered again, and this counts as no failure.
    Denied,
}

/// An administrator's change of a partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub enum Change {
    /// Removes the backlog of one group, or else all messages.
    Purge(Option<Arc<str>>),
    /// Sets the position of a group. It forgets what it has acknowledged after that, and what is in flight.
    Seek(Arc<str>, Start),
    /// Moves some of the oldest dead letters below this offset back to the groups where they have failed. To be repeated until
    /// [`PartitionStatus::first`](super::PartitionStatus::first) has reached the offset; it moves none while the outboxes are full.
    Redrive(u64),
    /// Makes a dead letter of a message. Answered with 1, or with 0 if the message is finished, or waits for a group of members that has
    /// not read it. From cluster version 6 on.
    Reject {
        /// The group that gives the message up.
        group: Arc<str>,
        /// The offset of the message.
        offset: u64,
        /// The bridge of the group is running, so the rejection waits until that opens the group again.
        is_deferred: bool,
    },
}

/// A position in a partition. One before the oldest message means that message, and one after the newest means the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Start {
    /// The message with this offset.
    Offset(u64),
    /// The first message that was stored at this time or later, in milliseconds since the Unix epoch.
    Time(u64),
}
