//! The limits of the admin server.

use std::time::Duration;

pub(crate) use mqtt_admin_api::limits::*;
pub(crate) use mqtt_cluster::limits::*;
pub(crate) use mqtt_frontend::limits::*;
pub(crate) use mqtt_model::limits::*;
pub(crate) use mqtt_runtime::limits::*;

/// How long a starting node fetches the proofs of verified passwords before it is ready. It gets the rest while it serves.
pub(crate) const PROOFS_CATCH_UP_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a message of the probe is kept if its node does not come back.
pub const PROBE_KEPT: Duration = Duration::from_secs(24 * 3600);
/// Questions of other members that wait for the administration of a node. At the limit, further ones get no answer.
pub const MEMBER_QUESTIONS_MAX: usize = 64;
/// Bytes of the list in such an answer, not counting the last item; the next page has the rest.
pub const MEMBER_ANSWER_BYTES_MAX: usize = 512 << 10;

/// Bytes of the body of `POST` or `PATCH /api/v1/retained`, which holds the largest message in base64. A larger one is refused (413).
pub const RETAINED_BODY_BYTES_MAX: u64 = 24 << 20;
/// Bytes of the body of `POST /api/v1/restore`, whose batch may end with the largest message. A larger one is refused (413).
pub const RESTORE_BODY_BYTES_MAX: u64 = 24 << 20;
/// Connections to the admin server from one address. At the limit, a new one replaces its oldest idle one, or its oldest.
pub const ADMIN_CONNECTIONS_PER_ADDRESS_MAX: usize = 32;
/// After so long without the head of a request, an admin connection is idle.
pub const ADMIN_IDLE: Duration = Duration::from_millis(100);
/// How long the head of an admin request may take to arrive. A browser on a busy machine connects seconds before it asks.
pub const ADMIN_HEAD: Duration = Duration::from_secs(10);
/// How long an admin connection may last after the head of its last request.
pub const ADMIN_EXCHANGE: Duration = Duration::from_secs(10);
/// For so long, a connection takes a further request after an acknowledged publish. Then it follows a changed certificate.
pub(crate) const ADMIN_KEPT_ALIVE: Duration = Duration::from_secs(60);
/// How long an admin request waits for the cluster.
pub const ADMIN_REQUEST_WAIT: Duration = Duration::from_secs(5);
/// How long a request about stored users waits. A revocation may have to outlast the lease of a lost node.
pub const USER_REQUEST_WAIT: Duration = ADMIN_EXCHANGE.saturating_sub(Duration::from_millis(500));
/// How long a list of stored users goes on searching to fill its page.
pub const USER_SEARCH_TIME: Duration = Duration::from_secs(2);
/// Bytes of a batch of users or roles.
pub const USER_BATCH_BYTES_MAX: u64 = 2 << 20;
/// Bytes of the body of `POST /api/v1/stored-user-file`, which holds a file of 2 MiB in base64.
pub const USER_FILE_BODY_BYTES_MAX: u64 = 3 << 20;
/// Files of users that a node keeps between the requests of their imports. At the limit, it forgets the one that has waited longest.
pub(crate) const USER_FILES_MAX: usize = 2;
/// How long it keeps one after a request. A file may have passwords.
pub(crate) const USER_FILE_KEPT: Duration = Duration::from_secs(30);
/// Chosen passwords in a batch, which must be hashed within one exchange.
pub const USER_BATCH_PASSWORDS_MAX: usize = 16;
/// Chosen passwords that a node hashes at a time. One of argon2id takes 19 MiB.
pub const PASSWORD_HASHES_MAX: usize = 2;
/// Clients whose commands of dynamic security a node runs at a time. Those of further clients wait.
pub const CONTROL_CLIENTS_MAX: usize = 32;
/// Commands of dynamic security in one message.
pub const CONTROL_COMMANDS_MAX: usize = 10_000;
/// Bytes of the clients and roles in one response of dynamic security.
pub const CONTROL_RESPONSE_BYTES_MAX: usize = 4 << 20;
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
/// How long it waits for the acknowledgements of messages in flight before it counts them as a loss. The cluster stores those lazily.
pub(crate) const QUEUE_SETTLEMENT_WAIT: Duration = Duration::from_millis(750);
/// Pause before it asks again a partition that is not ready, or has redriven nothing.
pub const QUEUE_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Bytes of the messages in its answer, not counting the last one.
pub const QUEUE_ANSWER_BYTES_MAX: usize = 1 << 20;
/// How long `/metrics` waits for the figures of message queues before it leaves them out.
pub const QUEUE_METRICS_WAIT: Duration = Duration::from_secs(1);
/// Bytes of the status of a bridge. A larger retained message on its topic is not read.
pub(crate) const BRIDGE_STATUS_BYTES_MAX: usize = 16 << 10;
/// Retained messages that are read for the names of bridges with one prefix, up to the first dot. That is the share of a namespace.
pub(crate) const BRIDGE_TOPICS_PER_PREFIX_MAX: usize = 1_000;
/// The same for all names.
pub(crate) const BRIDGE_TOPICS_MAX: usize = 200_000;
/// Bytes of the messages that one request searches in queues, from the newest back.
pub(crate) const SEARCH_BYTES_MAX: u64 = 64 << 20;
/// It searches so many more in the queues that do not store the topic now, and again in their dead-letter queues.
pub(crate) const SEARCH_FORMER_BYTES_MAX: u64 = 16 << 20;
/// It also looks at so many of the oldest messages of each such queue.
pub(crate) const SEARCH_OLDEST_MESSAGES: u32 = 256;
/// It goes back by about so many at a time. Each partition gets one such step.
pub(crate) const SEARCH_STEP_BYTES: u64 = 512 << 10;
/// Partitions that it searches at the same time.
pub(crate) const SEARCH_CONCURRENCY: usize = 4;
/// Subscribers that a flow names.
pub(crate) const FLOW_SUBSCRIBERS_MAX: usize = 20;
/// Subscribers among which it looks for them, since it leaves out the members of a queue's groups.
pub(crate) const FLOW_CANDIDATES_MAX: usize = 200;
/// How long a node finds out what the clients in a list of subscriptions may read. The rights of the rest are unknown.
pub(crate) const READING_WAIT: Duration = Duration::from_secs(1);
/// Absent clients for which it does so at the same time.
pub(crate) const READING_CONCURRENCY: usize = 16;
/// How long the disconnection of a client waits for the sources' decision about its will. Without one, the will is published.
pub(crate) const WILL_CHECK_WAIT: Duration = Duration::from_secs(2);
/// Decisions of sources in one answer.
pub(crate) const AUTH_DECISIONS_MAX: usize = 50;
/// How long a source of logins or rights must fail before that is a finding. One bad request among good ones is none.
pub(crate) const SOURCE_OUTAGE_MIN: Duration = Duration::from_secs(1);
/// Partitions whose new messages one trace reads, for their ids.
pub(crate) const TRACED_PARTITIONS_MAX: usize = 16;
/// Pages that each of its requests reads of one. It skips the rest.
pub(crate) const TRACED_PAGES_MAX: usize = 4;
/// A node is unhealthy if its cluster thread has not run for this long.
pub const HEARTBEAT_SILENCE_MAX: Duration = Duration::from_secs(30);

/// Clients that each worker disconnects per second while the node drains.
pub const DRAIN_RATE: u32 = 500;
/// Longest duration of a drain.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(20);
const _: () = assert!(mqtt_frontend::limits::MEMBER_DRAIN_MS < DRAIN_TIMEOUT.as_secs() * 1000);

// Limits that depend on each other.
const _: () = {
    assert!(ADMIN_REQUEST_WAIT.as_millis() < ADMIN_EXCHANGE.as_millis(), "the answer must arrive within the exchange");
    assert!(RETAINED_REQUEST_WAIT.as_millis() < ADMIN_EXCHANGE.as_millis(), "the answer must arrive in the exchange");
    assert!(QUEUE_REQUEST_WAIT.as_millis() < ADMIN_EXCHANGE.as_millis(), "the answer must arrive within the exchange");
    assert!(MEMBER_ANSWER_WAIT.as_millis() < ADMIN_REQUEST_WAIT.as_millis(), "a silent member must not fail a request");
    assert!(READING_WAIT.as_millis() < MEMBER_ANSWER_WAIT.as_millis(), "unknown rights must not cost the list");
    assert!(ADMIN_CONNECTIONS_PER_ADDRESS_MAX < ADMIN_CONNECTIONS_MAX, "one address must leave room for others");
    assert!(LARGEST_PACKET_BYTES as u64 / 3 * 4 + (2 << 20) < RETAINED_BODY_BYTES_MAX, "any message can be imported");
    assert!(LARGEST_PACKET_BYTES as u64 + (4 << 20) < RESTORE_BODY_BYTES_MAX, "any message can be restored");
    assert!(MEMBER_ANSWER_BYTES_MAX < FRAME_BYTES_MAX, "an answer is one frame");
    assert!(2 * LARGEST_PACKET_BYTES + (16 << 20) <= ANSWER_BYTES_MAX, "a page may end with any message");
};
