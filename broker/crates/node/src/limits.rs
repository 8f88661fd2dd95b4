//! Limits of the configuration and of start-up, and those of other crates that are checked or applied here.

use std::time::Duration;

pub(crate) use mqtt_admin::limits::{DRAIN_RATE, DRAIN_TIMEOUT};
use mqtt_auth::limits::WAITING_ITEMS_DEFAULT;
pub(crate) use mqtt_auth::limits::{ClientLimits, TOKEN_KEYS_PAUSE};
use mqtt_cluster::limits::PUBLISHES_BYTES_MAX;
pub(crate) use mqtt_cluster::limits::{ANY_PEER_NAME, LARGEST_PACKET_BYTES};
use mqtt_frontend::limits::SLOW_READER_RECEIPTS_BYTES_MAX;
use mqtt_replication::limits::ENTRIES_WORK_MAX;
pub(crate) use mqtt_runtime::limits::{CONFIG_BYTES_MAX, VALUE_FILE_BYTES_MAX};
use mqtt_shard::limits::{APPLY_WORK_MAX, MEMBER_LEASES_ITEMS_MAX};
pub(crate) use mqtt_storage::limits::QUEUE_MEMORY_BYTES_MAX;

/// Threads that check passwords; each needs about 20 MiB during a check.
pub const CHECK_THREADS_MAX: usize = 4;

/// Bytes of the log file of a node of `mqtt-broker local`. One full file is kept beside it.
pub const LOCAL_LOG_BYTES_MAX: u64 = 16 << 20;

pub use mqtt_auth::limits::TOKEN_KEYS_BYTES_MAX;

/// How long a server may take to send the keys of an issuer.
pub const TOKEN_KEYS_TIMEOUT: Duration = Duration::from_secs(10);

// A file beyond one of these limits stops the start; at a reload, the previous setting stays in force.

/// Bytes of `log.filter`.
pub const LOG_FILTER_BYTES_MAX: usize = 16 << 10;
/// Bytes of a password file or an access control list, or of all parts in its folder: about a million users.
pub const USERS_BYTES_MAX: u64 = 128 << 20;
/// Its lines.
pub const USERS_LINES_MAX: usize = 4_000_000;
/// The parts in its folder.
pub const USERS_FILES_MAX: usize = 100_000;

/// How often the log reports omitted lines about clients, if no later line has.
pub const CLIENT_OMISSIONS_INTERVAL: Duration = Duration::from_secs(5);

/// How long a start waits for `--zone-file` to be written.
pub const ZONE_FILE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long clients that connect during the start of a node may wait before they are refused.
pub const START_TIMEOUT: Duration = Duration::from_secs(2);

// Limits that depend on each other.
const _: () = {
    assert!(SLOW_READER_RECEIPTS_BYTES_MAX < PUBLISHES_BYTES_MAX, "one waiting publisher must not block a node");
    assert!(MEMBER_LEASES_ITEMS_MAX < WAITING_ITEMS_DEFAULT, "the leases of one shard must fit into a backlog");
    assert!(ENTRIES_WORK_MAX <= APPLY_WORK_MAX, "catching up must not take longer slices than one entry");
};

/// How long a node that stops waits for its store to close the log.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
