//! Limits of memory, file descriptors, certificate files and spans.

use std::time::Duration;

/// A quarter of the file descriptors, but at most this many, are reserved for the log, snapshots, links and the admin server.
pub const RESERVED_DESCRIPTORS_MAX: u64 = 1024;
/// At least this many are reserved, unless that is more than half.
pub const RESERVED_DESCRIPTORS_MIN: u64 = 256;
/// Bytes of a file with certificates, a private key or revocation lists.
pub const CERTIFICATE_FILE_BYTES_MAX: u64 = 16 << 20;
/// Files in a folder with revocation lists.
pub const REVOCATION_FILES_MAX: usize = 64;
/// Bytes of a file with the password of a private key.
pub const KEY_PASSWORD_FILE_BYTES_MAX: u64 = 4 << 10;
/// Iterations of PBKDF2 for the password of a private key, which every reload repeats.
pub const KEY_ITERATIONS_MAX: u32 = 2_000_000;

/// How often the broker measures its memory.
pub const MEMORY_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// From this part of `limits.memory_bytes` on, it measures every [`MEMORY_WATCH`]: one client can fill 100 MB in 200 ms.
pub const MEMORY_WATCH_PERCENT: u64 = 50;
/// See [`MEMORY_WATCH_PERCENT`].
pub const MEMORY_WATCH: Duration = Duration::from_millis(10);
/// From this part of `limits.memory_bytes` on, a user who has more than half of a shard's persistent sessions gets no more of them.
pub const MEMORY_SHARES_PERCENT: u64 = 70;
/// From this part on, messages to be stored, large packets and subscriptions end the connection: 0x89 Server busy.
pub const MEMORY_SOFT_PERCENT: u64 = 75;
/// From this part on, every CONNECT and PUBLISH does.
pub const MEMORY_HARD_PERCENT: u64 = 90;

/// Bytes of a file with one value: a token, a password, a zone, a size or a private key.
pub const VALUE_FILE_BYTES_MAX: u64 = 64 << 10;

/// Bytes of a configuration file: as many as a ConfigMap of Kubernetes holds.
pub const CONFIG_BYTES_MAX: u64 = 1 << 20;
/// Levels of lists and mappings in it.
pub const CONFIG_DEPTH_MAX: usize = 32;
/// Its keys and values, with aliases expanded.
pub const CONFIG_VALUES_MAX: u64 = 50_000;
/// Its `%TAG` directives.
pub const CONFIG_TAG_DIRECTIVES_MAX: usize = 16;

/// Connections to the port for other nodes that have not yet shown a certificate. At the limit, a new one replaces the oldest.
pub const PEER_HANDSHAKES_MAX: usize = 256;
/// Bytes of a topic or client id in log lines and refusals; the rest is cut off.
pub const CLIENT_LOG_TEXT_BYTES_MAX: usize = 256;
/// Spans for OpenTelemetry that wait for the collector. More are dropped and counted.
pub const SPANS_WAITING_MAX: usize = 4_096;
/// Spans of one request to the collector.
pub const SPANS_BATCH_MAX: usize = 512;
/// How long a span may wait for others to be sent with it.
pub const SPANS_INTERVAL: Duration = Duration::from_secs(1);
/// How long the collector may take to accept spans. Then they are dropped and counted.
pub const SPANS_EXPORT_TIMEOUT: Duration = Duration::from_secs(5);
/// Bytes of the collector's answer. A longer one counts as a refusal.
pub const SPANS_ANSWER_BYTES_MAX: usize = 64 * 1024;
/// How often the log tells of dropped spans.
pub const SPANS_TOLD_INTERVAL: Duration = Duration::from_secs(60);
/// How long a node that ends still sends spans.
pub const SPANS_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// Connections to the admin server. At the limit, a new one replaces one of the address that has most: its oldest idle one, or its
/// oldest.
pub const ADMIN_CONNECTIONS_MAX: usize = 128;
/// Milliseconds between a failed accept and the next attempt.
pub const ACCEPT_RETRY_MS: u64 = 20;

// Limits that depend on each other.
const _: () = {
    assert!(MEMORY_WATCH_PERCENT < MEMORY_SHARES_PERCENT && MEMORY_SHARES_PERCENT < MEMORY_SOFT_PERCENT);
    assert!(MEMORY_SOFT_PERCENT < MEMORY_HARD_PERCENT && SPANS_BATCH_MAX <= SPANS_WAITING_MAX);
};
