//! Limits of Raft groups.

use std::time::Duration;

/// The budget for applying consecutive entries. It is small, because all shards of a node replay their logs or catch up at the same time.
pub const ENTRIES_WORK_MAX: usize = 512;
/// The work of an entry beside its commands, and one more for every 64 bytes.
pub const ENTRY_WORK: usize = 16;

/// How long a leader waits for a member to load a large snapshot before it sends one again. The loss of the link ends the wait.
pub(crate) const SNAPSHOT_LOAD_TIMEOUT: Duration = Duration::from_secs(120);

// Append requests.

/// A follower that the majority does not need gets entries at this interval.
pub const BATCH_INTERVAL: Duration = Duration::from_millis(100);
/// When a commit takes this long, such a follower gets every entry at once for a [`BATCH_INTERVAL`]: another one may have stalled.
pub(crate) const SLOW_COMMIT: Duration = Duration::from_millis(10);
/// It gets a batch early when so many bytes of entries have been proposed, and after a request of this size the next follows at once.
pub const BATCH_BYTES_MAX: usize = 64 << 10;
/// While small entries follow each other, a follower gets a new commit index at this interval.
pub const APPLY_INTERVAL: Duration = Duration::from_millis(100);
/// How long a new commit index waits for the next entry, which takes it along: on its own it would cost as much.
pub const COMMIT_INDEX_DELAY: Duration = Duration::from_millis(250);

// Queue segments.

/// Bytes of sealed segments that wait to be written. Beyond it, the replica applies no further entry.
pub const UNWRITTEN_SEGMENT_BYTES_MAX: u64 = 32 << 20;
/// The unit in which a member sends a segment. Part of the protocol.
pub const SEGMENT_PIECE_BYTES: u32 = 256 << 10;
/// Pieces of one segment that a replica asks for at once.
pub const SEGMENT_PIECES_IN_FLIGHT_MAX: usize = 4;
/// How long the state waits for a copy of a damaged segment. Then its replica stops, and is opened again.
pub const SEGMENT_REPAIR_TIMEOUT: Duration = Duration::from_secs(20);
/// After this time, a leader whose member is still fetching segments offers its newer snapshot instead, which frees those of the older.
pub const OFFER_RENEWED_AFTER: Duration = Duration::from_secs(30);
/// How long a member keeps the segments of a snapshot that does not arrive.
pub const STAGED_SEGMENTS_KEPT_FOR: Duration = Duration::from_secs(300);
/// How long a replica that starts keeps files that its log may make again.
pub const UNKNOWN_SEGMENTS_KEPT_FOR: Duration = Duration::from_secs(60);
/// A replica makes a snapshot when only the last one keeps so many bytes of segments, and that is more than its own size.
pub const STALE_SEGMENT_BYTES_MAX: u64 = 64 << 20;
/// For fewer bytes, it does so after this time.
pub const STALE_SEGMENTS_KEPT_FOR: Duration = Duration::from_secs(10);
/// The pause before a replica verifies its next segment.
pub const SCRUB_PAUSE: Duration = Duration::from_secs(2);
/// The pause after it has verified all.
pub const SCRUB_INTERVAL: Duration = Duration::from_secs(24 * 3_600);
