//! The commands and requests of a reader of pages.

use mqtt_pages::{Rejection, Resume};
use mqtt_shard::message_queue::pages as inner;
use serde::{Deserialize, Serialize};

use crate::identity::ShardId;
use crate::released::convert::variants;
use crate::shard::message_queue::pages::{PageQuery, Reader, Span};
#[cfg(doc)]
use crate::shard::{Outcome, message_queue::pages::ReaderAnswer};

/// A reader's command in a shard's log. The answer is `Stale` if another reader has the group, and `NotFound` if an administrator has
/// moved or removed the group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ReaderCommand {
    /// Makes it the only reader of its group. Answered with [`Outcome::Reading`].
    Open(Option<Resume>),
    /// Moves the group past some pages, and makes dead letters of their rejected messages. Answered with `Done`, or with `Refused` if
    /// the outboxes have no room for dead letters now.
    Commit(Span, Vec<Rejection>),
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

impl From<ReaderCommand> for inner::ReaderCommand {
    fn from(command: ReaderCommand) -> Self {
        variants!(command: ReaderCommand => inner::ReaderCommand {
            Open(a), Commit(a, b),
        })
    }
}

impl From<inner::ReaderCommand> for ReaderCommand {
    fn from(command: inner::ReaderCommand) -> Self {
        variants!(command: inner::ReaderCommand => ReaderCommand {
            Open(a), Commit(a, b),
        })
    }
}

impl From<ReaderRequest> for inner::ReaderRequest {
    fn from(request: ReaderRequest) -> Self {
        variants!(request: ReaderRequest => inner::ReaderRequest {
            Catalog, Command(a, b, c), Page(a, b),
        })
    }
}

impl From<inner::ReaderRequest> for ReaderRequest {
    fn from(request: inner::ReaderRequest) -> Self {
        variants!(request: inner::ReaderRequest => ReaderRequest {
            Catalog, Command(a, b, c), Page(a, b),
        })
    }
}
