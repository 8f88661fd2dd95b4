//! The limits of all crates, by name; those of the configuration, the admin API and start-up are defined here. Limits that are the same
//! in every installation are constants; the others come from the configuration, and their defaults are here.

use std::time::Duration;

pub use mqtt_auth::limits::*;
pub use mqtt_cluster::limits::*;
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

/// Items of one page of the admin API.
pub const ADMIN_PAGE_MAX: usize = 1000;

/// Threads that check passwords; each needs about 20 MiB during a check.
pub const CHECK_THREADS_MAX: usize = 4;
/// How long a starting node fetches the proofs of verified passwords before it is ready. It gets the rest while it serves.
pub(crate) const PROOFS_CATCH_UP_TIMEOUT: Duration = Duration::from_secs(20);

/// Bytes of an issuer's key set. A larger one is refused, and the previous one stays in force.
pub const TOKEN_KEYS_BYTES_MAX: usize = 256 << 10;
/// How long a server may take to send the keys of an issuer.
pub const TOKEN_KEYS_TIMEOUT: Duration = Duration::from_secs(10);

// A file beyond one of these limits stops the start; at a reload, the previous setting stays in force.

/// Bytes of a configuration file: as many as a ConfigMap of Kubernetes holds.
pub const CONFIG_BYTES_MAX: u64 = 1 << 20;
/// Levels of lists and mappings in it.
pub const CONFIG_DEPTH_MAX: usize = 32;
/// Its keys and values, with aliases expanded.
pub const CONFIG_VALUES_MAX: u64 = 50_000;
/// Its `%TAG` directives.
pub const CONFIG_TAG_DIRECTIVES_MAX: usize = 16;
/// Bytes of its `log.filter`.
pub const LOG_FILTER_BYTES_MAX: usize = 16 << 10;
/// Bytes of a password file or an access control list, or of all parts in its folder: about a million users.
pub const USERS_BYTES_MAX: u64 = 128 << 20;
/// Its lines.
pub const USERS_LINES_MAX: usize = 4_000_000;
/// The parts in its folder.
pub const USERS_FILES_MAX: usize = 100_000;

/// How often the log reports omitted lines about clients, if no later line has.
pub const CLIENT_OMISSIONS_INTERVAL: Duration = Duration::from_secs(5);

/// How long a message of the probe is kept if its node does not come back.
pub const PROBE_KEPT: Duration = Duration::from_secs(24 * 3600);
/// Questions of other members that wait for the administration of a node. At the limit, further ones get no answer.
pub const MEMBER_QUESTIONS_MAX: usize = 64;
/// Bytes of the list in such an answer, not counting the last item; the next page has the rest.
pub const MEMBER_ANSWER_BYTES_MAX: usize = 512 << 10;

/// Bytes of the body of an admin request. The largest one is a configuration file; a larger one is refused (413).
pub const ADMIN_BODY_BYTES_MAX: u64 = 64 << 10;
/// Bytes of the body of `POST /api/v1/retained`, which holds the largest message in base64; same policy.
pub const RETAINED_BODY_BYTES_MAX: u64 = 24 << 20;
/// Bytes of the body of `POST /api/v1/restore`, whose batch may end with the largest message; same policy.
pub const RESTORE_BODY_BYTES_MAX: u64 = 24 << 20;
/// Connections to the admin server from one address. At the limit, a new one replaces its oldest idle one, or its oldest.
pub const ADMIN_CONNECTIONS_PER_ADDRESS_MAX: usize = 32;
/// After so long without the head of a request, an admin connection is idle.
pub const ADMIN_IDLE: Duration = Duration::from_millis(100);
/// How long the head of an admin request may take to arrive.
pub const ADMIN_HEAD: Duration = Duration::from_secs(1);
/// How long one admin connection may last, from accept to the last byte of the answer.
pub const ADMIN_EXCHANGE: Duration = Duration::from_secs(10);
/// How long an admin request waits for the cluster.
pub const ADMIN_REQUEST_WAIT: Duration = Duration::from_secs(5);
/// How long the count or deletion of the retained messages of a filter goes on asking shards. Then it fails.
pub const RETAINED_SEARCH_WAIT: Duration = Duration::from_secs(5);
/// How long it takes at most, with the answers that it still waits for.
pub const RETAINED_REQUEST_WAIT: Duration = Duration::from_secs(8);
/// After so long, a deletion says that more remain.
pub const RETAINED_DELETE_TIME: Duration = Duration::from_secs(2);
/// Its commands in flight.
pub const RETAINED_DELETES_MAX: usize = 1000;
/// Bytes of a payload in the topic tree.
pub const TREE_PAYLOAD_BYTES_MAX: usize = 256;
/// How long a request about message queues waits for all its answers together.
pub const QUEUE_REQUEST_WAIT: Duration = Duration::from_secs(8);
/// How long it waits for one answer of a partition.
pub const QUEUE_PARTITION_WAIT: Duration = Duration::from_secs(3);
/// After so long, it reads or redrives no further messages, and says that more remain.
pub const QUEUE_WORK_TIME: Duration = Duration::from_secs(2);
/// Pause before it asks again a partition that is not ready, or has redriven nothing.
pub const QUEUE_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Bytes of the messages in its answer, not counting the last one.
pub const QUEUE_ANSWER_BYTES_MAX: usize = 1 << 20;
/// How long `/metrics` waits for the figures of message queues before it leaves them out.
pub const QUEUE_METRICS_WAIT: Duration = Duration::from_secs(1);
/// A node is unhealthy if its cluster thread has not run for this long.
pub const HEARTBEAT_SILENCE_MAX: Duration = Duration::from_secs(30);

/// Memory for the topics that `ctl import` has listed. At the limit, it copies nothing and asks for narrower filters.
pub const IMPORT_TOPICS_BYTES_MAX: usize = 128 << 20;

/// Clients that each worker disconnects per second while the node drains.
pub const DRAIN_RATE: u32 = 500;
/// How long a start waits for `--zone-file` to be written.
pub const ZONE_FILE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long clients that connect during the start of a node may wait before they are refused.
pub const START_TIMEOUT: Duration = Duration::from_secs(2);
/// Longest duration of a drain.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(20);

/// Clients that a rebalance disconnects per second in the whole cluster.
pub(crate) const REBALANCE_RATE_DEFAULT: u32 = 100;
/// The highest rate that may be asked for.
pub(crate) const REBALANCE_RATE_MAX: u32 = 10_000;
/// How long a round of a rebalance waits for its clients. Then the rebalance fails.
pub(crate) const REBALANCE_RETURN_SECONDS_DEFAULT: u32 = 30;
/// The longest wait that may be asked for.
pub(crate) const REBALANCE_RETURN_SECONDS_MAX: u32 = 3600;

// Limits that depend on each other.
const _: () = {
    assert!(ADMIN_REQUEST_WAIT.as_millis() < ADMIN_EXCHANGE.as_millis(), "the answer must arrive within the exchange");
    assert!(RETAINED_REQUEST_WAIT.as_millis() < ADMIN_EXCHANGE.as_millis(), "the answer must arrive in the exchange");
    assert!(QUEUE_REQUEST_WAIT.as_millis() < ADMIN_EXCHANGE.as_millis(), "the answer must arrive within the exchange");
    assert!(MEMBER_ANSWER_WAIT.as_millis() < ADMIN_REQUEST_WAIT.as_millis(), "a silent member must not fail a request");
    assert!(ADMIN_CONNECTIONS_PER_ADDRESS_MAX < ADMIN_CONNECTIONS_MAX, "one address must leave room for others");
    assert!(LARGEST_PACKET_BYTES as u64 / 3 * 4 + (2 << 20) < RETAINED_BODY_BYTES_MAX, "any message can be imported");
    assert!(LARGEST_PACKET_BYTES as u64 + (4 << 20) < RESTORE_BODY_BYTES_MAX, "any message can be restored");
    assert!(MEMBER_ANSWER_BYTES_MAX < FRAME_BYTES_MAX, "an answer is one frame");
    assert!(SLOW_READER_RECEIPTS_BYTES_MAX < PUBLISHES_BYTES_MAX, "one waiting publisher must not block a node");
    assert!(MEMBER_LEASES_ITEMS_MAX < WAITING_ITEMS_DEFAULT, "the leases of one shard must fit into a backlog");
    assert!(ENTRIES_WORK_MAX <= APPLY_WORK_MAX, "catching up must not take longer slices than one entry");
};
