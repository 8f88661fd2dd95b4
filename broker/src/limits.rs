//! The limits of all crates, by name; those of the configuration and start-up are defined here. Limits that are the same
//! in every installation are constants; the others come from the configuration, and their defaults are here.

use std::time::Duration;

pub use mqtt_admin::limits::*;
pub use mqtt_admin_api::limits::{ADMIN_BODY_BYTES_MAX, ADMIN_PAGE_MAX};
pub use mqtt_auth::limits::*;
pub use mqtt_cluster::limits::*;
pub use mqtt_ctl::limits::*;
pub use mqtt_frontend::limits::*;
pub use mqtt_model::limits::*;
pub use mqtt_replication::limits::*;
pub use mqtt_runtime::limits::*;
pub use mqtt_shard::limits::*;
pub use mqtt_storage::limits::*;

// Names that earlier releases have made public.
#[doc(hidden)]
pub use self::{
    ACCEPT_BATCH_MAX as ACCEPTED_TURN_ITEMS, ACK_BATCH_DELAY as UNHURRIED, CHECK_TIMEOUT_MS as CHECK_PATIENCE_MS,
    DATABASE_CONNECT_TIMEOUT as DATABASE_CONNECT_PATIENCE, DATABASE_HEARTBEAT_INTERVAL as DATABASE_LOOK,
    DATABASE_REQUEST_TIMEOUT as DATABASE_ANSWER_PATIENCE, DATABASE_START_TIMEOUT as DATABASE_START_PATIENCE,
    DRAIN_TIMEOUT as DRAIN_PATIENCE, HANDSHAKE_BUDGET as STRANGERS_TURN, MEMORY_POLL_INTERVAL as MEMORY_LOOK,
    SLICE_READS_MAX as TURN_READS_MAX, SLICE_WORK_MAX as TURN_WORK_MAX, SPANS_EXPORT_TIMEOUT as SPANS_PATIENCE,
    SPANS_SHUTDOWN_TIMEOUT as SPANS_END_PATIENCE, START_TIMEOUT as START_PATIENCE,
    TOKEN_KEYS_TIMEOUT as TOKEN_KEYS_PATIENCE, TRACE_IDLE_TIMEOUT as TRACE_PATIENCE,
};

/// Threads that check passwords; each needs about 20 MiB during a check.
pub const CHECK_THREADS_MAX: usize = 4;

/// Bytes of an issuer's key set. A larger one is refused, and the previous one stays in force.
pub const TOKEN_KEYS_BYTES_MAX: usize = 256 << 10;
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
