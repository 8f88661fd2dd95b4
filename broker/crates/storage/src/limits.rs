//! Limits of the log and of databases.

use std::time::Duration;

// A database in which a node stores its state.

/// How long a connection to the database may take to be made.
pub const DATABASE_CONNECT_TIMEOUT: Duration = mqtt_postgres::limits::CONNECT_TIMEOUT;
/// How long the database may take to answer a request. Then the request is repeated on another connection.
pub const DATABASE_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// That timeout grows by a second for this many bytes of the request.
pub const DATABASE_BYTES_PER_SECOND_MIN: u64 = 1 << 20;
/// When a request has waited so long, the node says that the database does not answer.
pub const DATABASE_SLOW_AFTER: Duration = Duration::from_secs(2);
/// The pause before a request is repeated.
pub const DATABASE_RETRY: Duration = Duration::from_millis(200);
/// The pause between two heartbeats on an idle connection.
pub const DATABASE_HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// A process that is still connected and has sent no heartbeat for so long is replaced by the next one with its node's name.
pub const DATABASE_HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause between two looks for standbys that the database does not wait for.
pub const DATABASE_STANDBY_CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// How long a start waits for the database to answer, and for the process that was this node before to leave it. Then it fails.
pub const DATABASE_START_TIMEOUT: Duration = Duration::from_secs(20);
/// Bytes that are read from the database at once; more are read in pieces.
pub const DATABASE_READ_BYTES_MAX: usize = 4 << 20;
/// Entries of the log with at most so many bytes between them are read together.
pub const DATABASE_READ_GAP_BYTES_MAX: u64 = 64 << 10;
/// Bytes of a segment of the log in the database. Whole segments are removed, so small ones leave less behind.
pub const DATABASE_SEGMENT_BYTES_MAX: u64 = 16 << 20;

/// Default of `node.queue_memory_bytes`: bytes of queued messages that a node with a data directory keeps in memory,
/// for all its shards. Beyond it, the oldest are moved to files.
pub const QUEUE_MEMORY_BYTES_MAX: usize = 64 << 20;

// Limits that depend on each other.
const _: () = {
    assert!(DATABASE_SLOW_AFTER.as_millis() < DATABASE_REQUEST_TIMEOUT.as_millis());
    assert!(2 * DATABASE_HEARTBEAT_INTERVAL.as_millis() < DATABASE_HEARTBEAT_TIMEOUT.as_millis(), "one may be late");
    assert!(
        DATABASE_HEARTBEAT_TIMEOUT.as_millis() < DATABASE_START_TIMEOUT.as_millis(),
        "a start outlasts a dead owner"
    );
};
