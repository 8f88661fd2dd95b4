//! Message queues: declared by an administrator, filled by topic filters, and read by groups of shared subscriptions.
//!
//! A queue has partitions, each in one shard. A partition is a backlog that is read in place: every group has a
//! position in it, and a window of the messages that it has begun and not finished.

mod address;
mod catalog;
mod command;
mod declaration;
mod status;

pub use address::{LeaseAddress, MessageId, PartitionAddress, PartitionId, QueueId, QueueRoute};
pub use catalog::{Catalog, CatalogError, DeclaredQueue};
pub use command::{Change, MemberCommand, Membership, QueueCommand, Start, Verdict};
pub use declaration::{Declaration, GroupDeclaration, Order};
pub use status::{GroupStatus, MessagePage, PartitionStatus, Query, QueryAnswer, QueuedMessage};
