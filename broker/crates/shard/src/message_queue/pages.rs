//! Groups that are read in pages, as `docs/internals/pages.md` explains: what workers and shards tell each other about a reader.
//!
//! A reader opens its group (`opening`), gets pages from the leader (`reading`), and commits them (`commit`). The group keeps its
//! `progress`. Deliberately absent: the pages in flight, which only the reader's worker knows.

mod commit;
mod opening;
mod progress;
mod reading;
mod terms;

use std::sync::Arc;

use bytes::Bytes;
use mqtt_model::identity::ShardId;
use mqtt_pages::Rejection;
use serde::{Deserialize, Serialize};

pub(crate) use self::commit::Committing;
pub use self::progress::{Progress, Surplus};
pub use self::reading::{NextPage, UnreadPage, with_wall_offset};
pub use self::terms::Terms;
use super::address::PartitionId;
use super::catalog::Catalog;
use super::command::Membership;
use crate::command::Outcome;

/// One subscription to the pages of a partition, on the node that names it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reader {
    /// The partition.
    pub partition: PartitionId,
    /// The name of the group.
    pub group: Arc<str>,
    /// Tells the subscription from all others of its node.
    pub membership: Membership,
}

/// A reader's command in a shard's log. The answer is `Stale` if another reader has the group, and `NotFound` if an administrator has
/// moved or removed the group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ReaderCommand {
    /// Makes it the only reader of its group. Answered with [`Outcome::Reading`].
    Open(Terms),
    /// Moves the group past some pages, and makes dead letters of their rejected messages. Answered with `Done`, or with `Refused` if
    /// the outboxes have no room for dead letters now.
    Commit(Span, Vec<Rejection>),
}

/// The result of [`ReaderCommand::Open`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Opened {
    /// The first page begins at this offset.
    At(u64),
    /// Members read the group.
    HasMembers,
    /// The target lacks committed messages, and the partition no longer has all of them.
    Gap {
        /// The first offset that the target lacks.
        from: u64,
        /// The partition has the messages from this offset on.
        kept_from: u64,
    },
    /// The target has lost a part of its [`Surplus`].
    LostSurplus {
        /// The history of the lost messages.
        history: u64,
        /// The target has the messages of that history below this offset.
        from: u64,
        /// It had those below this one.
        next: u64,
    },
}

/// The part of a partition that one page covers, or consecutive ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// The offset at which it begins.
    pub from: u64,
    /// The offset at which the next page begins.
    pub next: u64,
    /// The history of its last offset.
    pub history: u64,
    /// Messages that the reader gets.
    pub entries: u64,
    /// Messages that were left out because they have expired.
    pub expired: u64,
}

/// A reader's question for its next page. The leader holds it until there is one, unless the reader peeks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageQuery {
    /// The reader.
    pub reader: Reader,
    /// The end of its last page.
    pub from: u64,
    /// The largest payload that its client takes.
    pub bytes_max: u32,
    /// The reader has not opened the group, and commits nothing.
    pub peeks: bool,
}

/// The answer to a [`PageQuery`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PageAnswer {
    /// An encoded [`mqtt_pages::Page`].
    Page(Span, Bytes),
    /// The page with only the next message has so many bytes.
    TooLarge(u64),
    /// Another reader has the group.
    Superseded,
    /// An administrator has moved or removed the group.
    Reset,
}

/// What a worker asks the cluster thread for a reader.
#[derive(Debug)]
pub enum ReaderRequest {
    /// Answered by [`ReaderAnswer::Catalog`].
    Catalog,
    /// Answered by [`ReaderAnswer::Outcome`].
    Command(ShardId, Reader, ReaderCommand),
    /// Answered by [`ReaderAnswer::Page`], unless it is lost. So the worker repeats it.
    Page(ShardId, PageQuery),
}

/// The answer to a [`ReaderRequest`].
#[derive(Debug)]
pub enum ReaderAnswer {
    /// The queues and the number of shards; `None` while the node may know only earlier queues.
    Catalog(Option<(Catalog, u16)>),
    /// The result of a command.
    Outcome(Outcome),
    /// A page, or why none follows.
    Page(PageAnswer),
}

impl Span {
    /// This span together with the one that follows it.
    pub fn and(self, later: Span) -> Span {
        Span { from: self.from, entries: self.entries + later.entries, expired: self.expired + later.expired, ..later }
    }
}
