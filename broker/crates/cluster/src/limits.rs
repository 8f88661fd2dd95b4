//! Limits of links, forwarding and the hosts of shards.

use std::time::Duration;

pub use mqtt_model::limits::{CAPTURE_IDLE_MAX, LARGEST_PACKET_BYTES};

/// Bytes of topics, properties and payloads of the retained messages on one page of the admin API, not counting the
/// last few. At the limit, the page ends.
pub const ADMIN_RETAINED_BYTES_MAX: usize = 4 << 20;
/// How long a node searches its shards for the retained messages of an administrator's filter. Then it answers, and is asked to go on.
pub const ADMIN_SEARCH_TIME: Duration = Duration::from_millis(500);
/// Topics that it names in such an answer; same policy.
pub const ADMIN_SEARCH_TOPICS_MAX: usize = 2_000;
/// Bytes of these topics, not counting the last one; same policy.
pub const ADMIN_SEARCH_BYTES_MAX: usize = 256 << 10;
/// Bytes of the messages that one look into a session's queue reads, not counting the last few. At the limit, the page ends.
pub const PEEK_BYTES_MAX: usize = 4 << 20;
/// Sessions with a suspended subscription that one step of a search reads.
pub(crate) const SUSPENDED_SESSIONS_PER_STEP: usize = 128;
/// Rules that a summary of suspended subscriptions names. The subscriptions of further rules count together.
pub(crate) const SUSPENSION_GROUPS_MAX: usize = 10;
/// Users that it names for one rule.
pub(crate) const SUSPENSION_USERS_MAX: usize = 3;
/// Steps of searches for the workers that want forwarded messages, in one turn of the cluster thread. At the limit, further messages go to
/// all workers.
pub const WORKER_SEARCH_STEPS_MAX: usize = 32 * 1024;

// What is carried between nodes and written to the log is measured as it is encoded, and cut into pieces.

/// Bytes of a log entry with several commands. A single larger command is an entry of its own.
pub const ENTRY_BYTES_MAX: usize = 64 << 10;
/// Bytes of several commands in one frame to the leader of their shard. A single larger command has a frame of its own.
pub const COMMANDS_FRAME_BYTES_MAX: usize = 64 << 10;
/// A session whose subscriptions have this size is large. One large session at a time is in flight to a node.
pub const LARGE_SESSION_BYTES_MIN: usize = 64 << 10;
/// Bytes of a list in one frame or command: routes, results, deliveries. A longer list goes in several; a
/// single larger item goes alone.
pub const LIST_BYTES_MAX: usize = 256 << 10;
/// Bytes of a single command, with its message and those that it is for. A larger one is refused: 0x97 Quota exceeded.
pub const COMMAND_BYTES_MAX: usize = 32 << 20;
/// Bytes of one frame between nodes. A larger one is not sent, and ends the link where it arrives.
pub const FRAME_BYTES_MAX: usize = 64 << 20;

/// The longest pause of a node that costs no connection, unless `replication.pause_max_ms` allows more.
pub const PAUSE_MAX_DEFAULT: Duration = Duration::from_secs(2);
/// Connections of a suspended member that may lose their client ids. Beyond the limit its clients have given it up, and it is evicted.
pub(crate) const REVOKED_CONNECTIONS_MAX: usize = 16_384;

/// Pages of route lists that another node's workers have not applied yet. Further ones wait at the sender.
pub(crate) const ROUTE_PAGES_IN_FLIGHT_MAX: usize = 16;
/// Pages of route lists that a node sends to a peer, takes from it, or reads from a shard in one turn.
pub(crate) const ROUTE_PAGES_PER_TURN: usize = 2;
/// Those that a starting node takes from a peer in one turn. It has no clients yet, and its turns are long while it replays its logs.
pub(crate) const STARTING_ROUTE_PAGES_PER_TURN: usize = 8;

/// Bytes in flight to another node. At the limit, frames wait at the sender; heartbeats, votes and lease renewals never do.
pub const LINK_WINDOW_BYTES: usize = 2 << 20;
/// Bytes that wait at the sender. At the limit commands, deliveries and relayed messages for that node wait where they are
/// stored; forwarded messages have a window of their own.
pub const LINK_QUEUE_BYTES_MAX: usize = 4 << 20;
/// While a link takes no more and so many bytes wait for it, no further piece is queued for a member that catches up.
pub(crate) const LINK_BACKLOG_BYTES_MIN: usize = 32 << 10;
/// The longest that a piece waits for that.
pub(crate) const LINK_BACKLOG_WAIT_MAX: Duration = Duration::from_secs(10);
/// While so many bytes wait at the sender, large entries and pieces of snapshots among them time out.
pub(crate) const BULK_QUEUE_BYTES_MAX: usize = 32 << 20;
/// Unsent bytes in the socket of a link. Heartbeats wait behind these, and overtake those that wait at the sender.
pub(crate) const LINK_UNSENT_BYTES_MAX: u32 = 64 << 10;

/// Bytes of forwarded messages in flight to the workers of another node, at QoS 0 and again above it. At the limit, further ones wait at
/// the sender, and so do their publishers.
pub const FORWARD_WINDOW_BYTES: usize = 256 << 10;
/// Bytes of forwarded messages in one frame. A single larger message goes alone.
pub const FORWARD_BATCH_BYTES_MAX: usize = 64 << 10;
/// Bytes of forwarded messages of QoS 0 that wait for a node. At the limit the oldest is dropped.
pub const FORWARDS_QOS0_BYTES_MAX: usize = 4 << 20;
/// That limit is higher if it would not hold so many of the largest message that waits: several workers may each bring one.
pub(crate) const FORWARDS_QOS0_MESSAGES_MIN: usize = 3;
/// Bytes of publishes above QoS 0 in flight to all shards and nodes. At the limit, workers get no more credit.
pub const PUBLISHES_BYTES_MAX: usize = 32 << 20;

/// Pause between two batches of a shard's expiries, multiplied by the number of such shards that the node leads.
pub const DUE_PAUSE: Duration = Duration::from_millis(10);
/// Milliseconds between two log lines about the full queue of one session.
pub const OVERFLOW_LOG_MS: u64 = 60_000;
/// Sessions of one shard for which the last such log line is remembered. At the limit, all are forgotten.
pub const OVERFLOW_LOG_SESSIONS_MAX: usize = 10_000;
/// Bytes of the copies of one message above QoS 0 for members of shared subscriptions, of which each gets its own. At the limit, the
/// publish is refused: 0x97 Quota exceeded.
pub const MEMBER_COPIES_BYTES_MAX: usize = 64 << 20;
/// Bytes of the names of the members that get one will. At the limit, those with the longest names do not, which is logged.
pub const WILL_MEMBERS_BYTES_MAX: usize = 4 << 20;
/// Wills that all shards together publish at a time, and broken connections that one node reports to them at a time. Further ones wait,
/// so that the commands of connected clients come in between.
pub(crate) const ENDINGS_IN_FLIGHT_MAX: usize = 1024;
/// The least share of one shard in that.
pub(crate) const SHARD_ENDINGS_IN_FLIGHT_MIN: usize = 16;
/// The longest that the first PUBLISH of a connection waits for earlier wills on the topic of its own.
pub(crate) const WILL_BARRIER_WAIT_MAX: Duration = Duration::from_secs(15);
/// The longest that it waits for a shard that does not answer. Longer than an election.
pub(crate) const WILL_BARRIER_SILENCE_MAX: Duration = Duration::from_secs(3);
/// Connections in one question about such wills. Further ones go into the next.
pub(crate) const WILL_QUESTION_ITEMS_MAX: usize = 1024;

/// Pending broadcasts of a shard from which their publishers wait. Each still adds to the memory of every session that it matches.
pub(crate) const BROADCASTS_UNPACED_MAX: usize = 4;

/// Connected clients of one shard with a long queue for which publishers wait. For further ones, `queues.overflow` decides.
pub const SLOW_READERS_MAX: usize = 1024;
/// Messages that wait for these clients together. At the limit, the client with most of them is not waited for.
pub const SLOW_READER_QUESTIONS_MAX: usize = 65_536;
/// Publishers whose shares of these queues are counted, for all queues together. Further ones wait, however little they publish.
pub const SLOW_READER_SHARES_MAX: usize = 65_536;
/// The longest that a message waits for such a client.
pub const SLOW_READER_WAIT_MAX: Duration = Duration::from_secs(30);
/// Unanswered messages of one node to one shard. At the limit the cluster thread takes no more publishes from workers.
pub const STREAM_MESSAGES_MAX: usize = 4096;
/// Bytes of its unanswered messages to all shards, behind which the commands of other clients wait; same policy.
pub const STREAMS_MESSAGE_BYTES_MAX: usize = 4 << 20;
/// Other unanswered commands of one node to one shard. At the limit, CONNECT is refused (0x88), and SUBSCRIBE and
/// UNSUBSCRIBE end the connection (0x89).
pub const STREAM_COMMANDS_MAX: usize = 65_536;
/// How long acknowledgements of subscribers, and ends of connections that nobody waits for, wait to share a log entry with another command. An entry of their own would cost as much as a
/// message.
pub const ACK_BATCH_DELAY: Duration = Duration::from_millis(50);
/// The same for those of the members of a message queue, while no partition needs the room. With the wait for a frame on their link,
/// it is shorter than the time after which a node repeats its commands.
pub(crate) const SETTLEMENT_DELAY: Duration = Duration::from_millis(200);
/// While a partition does need it, a leader tells the nodes so at most this often, and at least at each tick.
pub(crate) const SETTLEMENT_NOTICE_INTERVAL: Duration = Duration::from_millis(250);
/// While many publishers each send little, their messages are proposed at this interval, unless `replication.commit_delay_ms` is set.
/// It adds at most half of itself to the median PUBACK, and that must stay below 2 ms.
pub(crate) const FLEET_COMMIT_INTERVAL_US: u64 = 3_500;
/// A publisher sends little if it has not published in the current window of this length, nor in the one before it.
pub(crate) const PUBLISHER_WINDOW: Duration = Duration::from_millis(25);
/// So many publishers in such a window, in the shards that a node leads, are many.
pub(crate) const FLEET_PUBLISHERS_MIN: usize = 4;
/// Publishers that a node remembers for one window. The messages of further ones are proposed at once.
pub(crate) const RECENT_PUBLISHERS_MAX: usize = 1024;
/// While the cluster thread is saturated, a leader pauses after an entry with this many commands, to batch more in the next.
pub const GATHERING_COMMANDS_MIN: usize = 8;
/// Fewer publishers in a [`PUBLISHER_WINDOW`] mostly wait for their PUBACKs during a pause, so it seldom makes the next entry larger.
pub(crate) const GATHERING_PUBLISHERS_MIN: usize = 64;
/// While it is saturated by so many shards, their commands wait [`SATURATED_COMMIT_DELAY`] and are proposed together.
pub(crate) const SATURATING_SHARDS_MIN: usize = 3;
pub(crate) const SATURATED_COMMIT_DELAY: Duration = Duration::from_millis(1);
/// The longest pause. A full entry does not wait for its end.
pub const GATHERING_PAUSE_MAX: Duration = Duration::from_millis(20);
/// The same with `replication.commit_delay_ms: 0`.
pub(crate) const SHORT_GATHERING_PAUSE_MAX: Duration = Duration::from_millis(10);
/// If a shard has no reachable leader for this long, requests that need it are refused at once. Longer than an
/// election.
pub const UNSERVED_AFTER: Duration = Duration::from_millis(2_000);
/// Bytes of one node's unanswered commands to one shard. At the limit, publishers are disconnected: 0x89 Server busy.
pub const STREAM_BYTES_MAX: usize = 64 << 20;

/// Messages of shared subscriptions that are redistributed at a time.
pub const REDISTRIBUTED_MAX: usize = 256;
/// Their bytes are one part in so many of the store's limit, within the following bounds. A member with as many in its queue, and an outbox
/// with as many, gets no more for now.
pub(crate) const REDISTRIBUTED_STORE_PARTS: u64 = 1_024;
pub(crate) const REDISTRIBUTED_BYTES_MIN: u64 = 64 << 10;
pub(crate) const REDISTRIBUTED_BYTES_MAX: u64 = 1 << 20;
/// Nor does a member with so many messages.
pub(crate) const BUSY_MEMBER_ITEMS: usize = 1_024;
/// The first pause while all members are that busy. It doubles up to a tick.
pub(crate) const REDISTRIBUTION_PAUSE_MIN: Duration = Duration::from_millis(10);

/// Unfinished handshakes on the peer port from one address. At the limit, a new one replaces its oldest.
pub const PEER_HANDSHAKES_PER_ADDRESS_MAX: usize = 64;
/// Connections that one address may open in a second. Further ones are closed before TLS begins.
pub const PEER_HANDSHAKES_PER_SECOND_MAX: u32 = 100;
/// Connections that have shown a certificate and wait for the cluster thread. At the limit, others wait.
pub const PEER_HANDSHAKES_READY_MAX: usize = 16;
/// Milliseconds that a connection between nodes and its TLS handshake may take.
pub const PEER_HANDSHAKE_MS: u64 = 3_000;
/// The entry of `cluster.tls.names` that puts no limit on the names in a peer's certificate.
pub const ANY_PEER_NAME: &str = "*";

/// How long a node waits for what the other members know about themselves. Members that answer later are missing in the list.
pub const MEMBER_ANSWER_WAIT: Duration = Duration::from_secs(2);

/// Searches for retained messages that find little get one part in this many of the cluster thread's time: their answers wait.
pub const RETAINED_SEARCHES_SHARE: u32 = 8;
/// The time that such searches may take after a quiet period, before any answer waits.
pub(crate) const RETAINED_SEARCH_BURST: Duration = Duration::from_secs(1);
/// A search that takes no longer waits for nothing.
pub const RETAINED_SEARCH_FREE: Duration = Duration::from_micros(50);
/// The longest that an answer waits.
pub const RETAINED_SEARCH_PAUSE_MAX: Duration = Duration::from_secs(1);
/// How long a leader answers requests for retained messages before other tasks run, not counting the last search.
pub(crate) const RETAINED_SLICE: Duration = Duration::from_micros(250);
/// Requests for pages that a node has in flight to one shard, and as many again for filters with `+`. Further reads wait on the node.
pub(crate) const RETAINED_IN_FLIGHT_MAX: usize = 256;
/// Wildcard filters for which a node asks all shards at once whether they have retained messages. Further ones wait for the answers.
pub(crate) const SURVEY_FILTERS_MAX: usize = 512;
/// Bytes of these filters, not counting the last one; same policy.
pub(crate) const SURVEY_BYTES_MAX: usize = 32 << 10;
/// Requests for retained messages that wait while a shard's leader confirms its leadership. At the limit, further ones
/// are dropped; their nodes repeat them.
pub const RETAINED_QUESTIONS_MAX: usize = 65_536;

/// Bytes a second of snapshots and missed entries that a node sends to members that catch up, in all, beyond the growth of its own log;
/// more wait. A member without which its group has no majority is not slowed down.
pub const CATCH_UP_BYTES_PER_SECOND: u64 = 16 << 20;

/// Lines of held messages that a node tries in one tick. At the limit, each waits for some more ticks.
pub(crate) const LINES_PER_TICK_MAX: usize = 256;
/// Flows of held messages for which it checks in one tick whether another member of a shared subscription could take them.
pub(crate) const MEMBER_CHECKS_PER_TICK_MAX: usize = 1024;

/// Held messages that a node repeats at a time, beside one for each publisher that has begun to continue. So they take little of the
/// streams from other publishers, and cannot outrun the limits of a small store.
pub(crate) const REPETITIONS_IN_FLIGHT_MAX: mqtt_model::flow::Amount =
    mqtt_model::flow::Amount { items: 256, bytes: 256 << 10 };

// Limits that depend on each other.
/// How long a leader pauses its relays to other shards for the cut of a backup, unless it is told to resume.
pub const RELAY_PAUSE_MAX: Duration = Duration::from_secs(1);
/// Backups for which a node keeps captures at one time. More are refused.
pub const BACKUPS_MAX: usize = 8;
/// Timeout of another node's answer about a capture.
pub const CAPTURE_ANSWER_TIMEOUT: Duration = Duration::from_secs(4);
/// Bytes of entries in one such answer, about.
pub const CAPTURE_PART_BYTES: usize = 256 << 10;
/// A replica that lacks more entries is not captured. On a full store, the leader may have compacted even the last one.
pub const CAPTURE_LAG_ENTRIES_MAX: u64 = 0;

const _: () = {
    assert!(LARGEST_PACKET_BYTES + WILL_MEMBERS_BYTES_MAX < COMMAND_BYTES_MAX, "a command holds any message");
    assert!(COMMAND_BYTES_MAX + ENTRY_BYTES_MAX < FRAME_BYTES_MAX, "a frame holds any entry");
    assert!(COMMAND_BYTES_MAX <= STREAM_BYTES_MAX, "an idle stream takes any command");
    assert!(FORWARD_BATCH_BYTES_MAX < FORWARD_WINDOW_BYTES, "several batches must be in flight");
    assert!(2 * FORWARD_WINDOW_BYTES < LINK_WINDOW_BYTES, "forwards must leave room for replication");
    assert!(FORWARD_WINDOW_BYTES < FORWARDS_QOS0_BYTES_MAX, "publishers wait before messages are dropped");
    assert!(PEER_HANDSHAKES_PER_ADDRESS_MAX < mqtt_runtime::limits::PEER_HANDSHAKES_MAX);
};

/// The sessions with a suspended subscription that a leader looks at in each tick.
pub const REVIEWED_SUSPENSIONS_MAX: usize = 512;
/// The stopped deliveries of which a leader tells its shard at a time. One message can stop those of a whole fleet.
pub(crate) const STOPS_IN_FLIGHT_MAX: usize = 32;
/// The longest pause, in ticks, after which a leader asks again for the rights of a connection.
pub const ASK_RIGHTS_TICKS_MAX: u32 = 16;
