//! A shard's part in backups and restores. `docs/internals/backups.md` has the reasons.
//!
//! A *cut* names a place in the log of each shard. The program that takes the backup applies each log up to there in a shard of its
//! own, and exports that as [`Record`]s. A restore puts them into the logs of a new cluster. Deliberately absent: the
//! file of a backup.

mod cut;
pub(crate) mod export;
mod protocol;
mod record;
pub(crate) mod restore;
mod sharing;

pub use cut::{InTransit, OutboxPositions, ShardPosition, in_transit, is_consistent};
pub use export::{Export, Piece};
pub use protocol::{
    BackupAnswer, BackupRequest, CaptureAnswer, CaptureRequest, Cut, Failure, RestoreAnswer, RestoreRequest,
};
pub use record::{
    BroadcastRecord, PartitionRecord, ProgressRecord, QueuedRecord, Receiver, Record, RestrictionRecord, SessionRecord,
    StoredRecord,
};
pub use restore::{GROUPED_FIRST, Obstacle, RestoreBatch, Restored};
