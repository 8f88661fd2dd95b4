//! Everything that a node stores for its next start: one write-ahead log for all Raft groups, and for each group one
//! snapshot and its queue segments.
//!
//! All groups share one `fdatasync` (group commit): entries that arrive during a sync wait for the next one. An entry
//! is readable as soon as it is appended, and *durable* when its callback says so. This module knows nothing about
//! Raft, shards or the meaning of the bytes, and it is the only one that opens data files. The files are behind the
//! trait [`Disk`], so that a simulation can delay, tear and fill them.
//!
//! [`Log::open`] recovers the existing data and starts the writer; [`Log::group`] returns the [`GroupLog`] of a group.
//! Handles are `!Send`: they live on one thread, like the groups.
//!
//! Three rules: a record with a wrong checksum is never returned, a failed `fdatasync` is never repeated and believed,
//! and damage before the end of the log is never hidden ([`Recovered::damaged`]).

pub mod disk;
pub mod limits;
pub mod log;
pub mod snapshot;

mod account;
mod budget;
mod format;
mod identity_record;
mod index;
mod node_identity;
mod padding;
mod place;
mod queue;
mod queue_segment;
mod record;
mod recovery;
mod segments;
mod size_limit;
mod spill;
mod state;
#[cfg(any(test, feature = "test-util"))]
mod testing;
mod writer;

#[cfg(test)]
mod tests;

pub use account::Reservation;
pub use budget::Pressure;
pub use budget::{Budget, Demand, Fill, QueueRoom};
pub use disk::database::Weakness;
pub use disk::database::postgres::PostgresPlace;
pub use disk::database::redis::RedisPlace;
#[cfg(any(test, feature = "test-util"))]
pub use disk::{Crash, Faults, SimulatedDisk};
pub use disk::{Disk, FileDisk, MemoryDisk, Space};
pub use format::{Sample, newer_format};
pub use log::{
    Damage, ExclusiveGroup, GroupLog, Health, Limits, Log, Options, PurgeHold, Recovered, Torn, Usage, is_closed,
    nominal_queue_room, pad_small_writes, queue_room_beside, remove_snapshot, save_later, was_closed,
};
pub use place::{Place, Store};
pub use queue_segment::SegmentFiles;
pub use size_limit::SizeLimit;
pub use snapshot::{SnapshotReader, SnapshotWriter, StoredSnapshot};
