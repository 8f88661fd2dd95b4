//! Limits of listeners, connections, sessions and workers.

use std::time::Duration;

/// A filter with wildcards counts once for every so many levels in `limits.overlapping_max`.
pub const PATTERN_LEVELS: usize = 16;

/// Certificates of `client_ca_file` whose names a TLS handshake has. With more it has none, since a list of devices would not fit.
pub(crate) const NAMED_AUTHORITIES_MAX: usize = 32;

/// Topics whose matching subscriptions a worker caches.
pub const TOPIC_CACHE_TOPICS_MAX: usize = 16 * 1024;
/// Longer topics are not cached.
pub const TOPIC_CACHE_TOPIC_BYTES_MAX: usize = 256;
/// Topics that match more filters than this are not cached.
pub const TOPIC_CACHE_FILTERS_MAX: usize = 256;

/// Topics whose latest message and rate a worker keeps for administrators. At the limit, one that has long been quiet is forgotten.
pub const SEEN_TOPICS_MAX: usize = 50_000;
/// Memory for these topics, not counting the last message; same policy.
pub const SEEN_TOPICS_BYTES_MAX: usize = 16 << 20;
/// The same while memory is scarce.
pub const SEEN_TOPICS_SCARCE_BYTES_MAX: usize = 1 << 20;
/// Bytes of the payload that are kept of such a message. Larger properties are left out.
pub const SEEN_PAYLOAD_BYTES_MAX: usize = 16 << 10;
/// The rate of a topic is that of the current window and the one before.
pub const SEEN_RATE_WINDOW: Duration = Duration::from_secs(5);
/// Changes of the topic within one read that a worker records in each tick. Beyond it, they are sampled.
pub const SEEN_RUNS_PER_TICK: u32 = 1_000;
/// Burst of these changes.
pub const SEEN_RUNS_BURST: u32 = 200_000;
/// The sample is one in so many.
pub const SEEN_SAMPLE_WEIGHT: u32 = 64;

/// Slices of one vectored write.
pub const WRITE_SLICES_MAX: usize = 64;
/// A larger buffer is freed after use instead of being kept for the next connection.
pub const SPARE_BUFFER_BYTES_MAX: usize = 64 * 1024;
/// Unused buffers that a worker keeps.
pub const SPARE_BUFFERS_MAX: usize = 512;
/// Payloads of at least this size are shared by their receivers; smaller ones are copied for each.
pub const SHARED_PAYLOAD_BYTES_MIN: usize = 4 * 1024;

/// Connections that the operating system keeps until they are accepted.
pub const LISTEN_BACKLOG: i32 = 4096;
/// Accepted connections that wait for a worker. At the limit the listener waits.
pub const ACCEPTED_MAX: usize = 1024;
/// How long a thread runs handshakes and admin requests before it yields. A step that has begun is finished.
pub const HANDSHAKE_BUDGET: Duration = Duration::from_micros(200);
/// Accepted connections that a worker takes before it yields.
pub const ACCEPT_BATCH_MAX: usize = 16;
/// Bytes of the first message of a TLS handshake; the largest that clients send have some 2 KiB. Connections with longer ones are
/// closed.
pub const TLS_HELLO_BYTES_MAX: u64 = 16 * 1024;
/// A TLS handshake whose ClientHello has arrived may last so many times `limits.connect_ms`: a small processor needs many seconds to
/// verify a certificate and to sign.
pub(crate) const SLOW_HANDSHAKE_FACTOR: u32 = 6;
/// TLS handshakes of a worker that last longer than `limits.connect_ms`; one address gets half. Further ones are closed.
pub(crate) const SLOW_HANDSHAKES_MAX: usize = 16_384;
/// How often such a handshake checks whether others need its place.
pub(crate) const SLOW_HANDSHAKE_POLL: Duration = Duration::from_millis(500);
/// Default of `limits.tcp_keepalive_seconds`, unless `limits.keep_alive_seconds_max` is set.
pub(crate) const TCP_KEEPALIVE_SECONDS_DEFAULT: u16 = 300;
/// The longest silence before TCP keepalive probes that Linux accepts.
pub(crate) const TCP_KEEPALIVE_SECONDS_MAX: u16 = 32_767;
/// Unanswered TCP keepalive probes after which the kernel ends a connection.
pub(crate) const TCP_KEEPALIVE_PROBES: u32 = 5;
/// Unanswered retransmissions or window probes before a silent client counts as gone. The kernel may wait two minutes between them, so
/// a long silence alone proves nothing.
pub(crate) const TCP_UNANSWERED_MIN: u8 = 3;
/// Bytes of the head of a WebSocket request, with the cookies of a browser. A longer one gets the status 431.
pub const HTTP_HEAD_BYTES_MAX: usize = 32 * 1024;
/// Further bytes of such a head that are read and discarded, so that the client gets the status instead of a reset.
pub const HTTP_DISCARDED_BYTES_MAX: usize = 256 * 1024;
/// How long such a client has to close its connection.
pub const HTTP_DISCARD_TIMEOUT: Duration = Duration::from_secs(1);
/// Headers of a WebSocket request. One with more gets the status 431.
pub const HTTP_HEADERS_MAX: usize = 64;
/// Requests of administrators that wait for one worker. At the limit, further ones wait outside of the queue.
pub const ADMIN_REQUESTS_MAX: usize = 64;
/// How often per turn a client's output is filled again from its waiting messages.
pub const PUMPS_PER_TURN_MAX: usize = 4;
/// Deliveries, and steps of the search for them, which the packets of one client may cause in one time slice: some
/// milliseconds. What begins within the bound is done to its end. A delivery counts once more for every 4 KiB.
pub const SLICE_WORK_MAX: u64 = 16 * 1024;
/// A worker's budget for commands from the cluster thread and other workers, in the units of [`SLICE_WORK_MAX`].
pub const COMMANDS_WORK_MAX: u64 = 4 * 1024;
/// Filters in unanswered SUBSCRIBE and UNSUBSCRIBE packets of one client. At the limit, the client is not read until one is answered.
pub const AWAITED_FILTERS_MAX: usize = 256;
/// Messages of one client that shards are storing at a time may match so many subscriptions of persistent sessions together: some
/// milliseconds. At the limit, the client is not read until one is stored.
pub const STORING_MATCHES_MAX: u32 = 1024;
/// Messages of one client in flight to shards at first; each answer allows one more.
pub const STORING_MIN: u32 = 32;
/// How many of these additional messages a client keeps when none is in flight.
pub const STORING_EARNED_MAX: u32 = 96;
/// The least work that a packet counts for in [`SLICE_WORK_MAX`].
pub const PACKET_WORK: u64 = 4;
/// Bytes of WebSocket frames that one read returns at most, beside the rest of a frame that has begun: there may be a frame for every few of them.
pub const FRAMES_BYTES_MAX: usize = 8 << 10;
/// Reads from a client in one time slice.
pub const SLICE_READS_MAX: u32 = 4;
/// Bytes that a worker reads and decodes in one turn from all clients that send [`LARGE_PACKET_BYTES_MIN`] or more at once. At the limit,
/// these clients are read one in each turn.
pub const TURN_LARGE_INPUT_BYTES_MAX: usize = 256 << 10;
/// The work of subscribing to, unsubscribing from or restoring a topic filter, and again for every 256 bytes of it.
pub const FILTER_WORK: u64 = 16;
/// Wills from this size on are large.
pub const LARGE_WILL_BYTES_MIN: usize = 4 << 10;
/// Bytes of large wills in flight from a worker to their shards. At the limit, further CONNECTs with large wills wait.
pub const LARGE_WILLS_BYTES_MAX: usize = 128 << 10;
/// Bytes of large wills that wait in a worker. At the limit, CONNECT is refused: 0x89 Server busy.
pub const WAITING_WILLS_BYTES_MAX: usize = 128 << 20;
/// Connections that a worker compares with new bans in one turn.
pub const BAN_CHECKS_MAX: usize = 2048;
/// Banned clients that a worker disconnects in one turn.
pub const BAN_DISCONNECTS_MAX: usize = 128;
/// Subscriptions of ended sessions that a worker removes in one turn, counted as [`FILTER_WORK`] says.
pub const LEAVING_WORK_MAX: u64 = 512 * FILTER_WORK;
/// A session whose subscriptions count for no more loses them at the moment of its end.
pub const SMALL_SESSION_WORK_MAX: u64 = 16 * FILTER_WORK;
/// Filters of one UNSUBSCRIBE that the session does not have, but of which its shard is told: it may still have one whose SUBSCRIBE
/// got no certain answer.
pub const UNKNOWN_FILTERS_MAX: usize = 256;
/// Bytes that a worker writes to its clients in one go. Beyond it, clients with more than
/// [`SMALL_OUTPUT_BYTES`] to get wait for the next turn.
pub const FLUSH_BYTES_MAX: u64 = 1 << 20;
/// Connections that a worker writes to in one go: about 3 ms. Beyond it, messages wait for the next turn, and answers do not.
pub const FLUSH_CONNECTIONS_MAX: usize = 512;
/// Output of this size is written at once, however much others get.
pub const SMALL_OUTPUT_BYTES: usize = 4 << 10;
/// Output beside the messages in flight that a client may leave unread, beyond `limits.output_bytes_max`: answers, and messages that it
/// has acknowledged without reading them. At the limit, it is disconnected: 0x97 Quota exceeded.
pub const UNREAD_BYTES_MAX: usize = 4 << 20;
/// Bytes of one client's messages that wait for their acknowledgement: half of what may wait for a slow subscriber by default. At the
/// limit, the client is not read until one is acknowledged.
pub const RECEIPTS_BYTES_MAX: usize = 8 << 20;
/// The budget of a node for messages that wait for room. Beyond it, a waiting client is not read past its next message above QoS 0.
pub(crate) const HELD_BUDGET_BYTES_MAX: usize = 128 << 20;
/// That budget is at most one part in so many of the memory limit.
pub(crate) const HELD_BUDGET_PARTS: usize = 8;
/// Beyond one part in so many of the memory limit, a client whose message would wait too is disconnected, without its will.
pub(crate) const HELD_BYTES_MAX_PARTS: usize = 4;
/// A waiting client that is not read is checked for having gone at this interval.
pub(crate) const WAITING_PEER_CHECK_MS: u64 = 2_000;
/// A 5.0 client may exceed the Receive Maximum by one part in so many: some do not count what they have sent before CONNACK.
pub(crate) const RECEIVE_MAXIMUM_EXCESS_PARTS: usize = 32;
/// Bytes of messages above QoS 0 that may wait in one worker beyond 16 times the limits of their clients (`limits.waiting_items_max`,
/// `limits.waiting_bytes_max`): many publishers may send at one moment, and a member of a shared subscription leaves all its messages to the
/// others. None while memory is scarce. At the limit, the client is disconnected: 0x97 Quota exceeded. One that lags behind
/// other receivers is disconnected when half is used.
pub const BACKLOG_RESERVE_BYTES: usize = 128 << 20;
/// Bytes by which messages of QoS 0 may exceed `limits.waiting_bytes_max` in one worker, up to 16 times that limit for each client: a
/// device reads a firmware image more slowly than it is sent. None while memory is scarce, and none for a client that has taken nothing
/// for `limits.stall_ms`. At the limit, the oldest are dropped; each client may still have one message that alone exceeds its limit.
pub(crate) const QOS0_RESERVE_BYTES: usize = 32 << 20;
/// Bytes of one publisher for a client that pauses and uses that reserve. A publisher has so many only if it does not wait for its
/// acknowledgements but connects again and again. At the limit, the client is disconnected before it has used up the reserve.
pub const PAUSED_SHARE_BYTES_MAX: usize = 3 * RECEIPTS_BYTES_MAX;
/// Topics whose last way a client that mixes QoS levels remembers, beside those of its receipts. Forgetting them costs a fence.
pub(crate) const FENCE_TOPICS_MAX: usize = 256;
/// Subscriptions of lagging subscribers that a worker looks at in one tick, to tell the others. Further ones count as keeping up.
pub(crate) const LAG_SUBSCRIPTIONS_MAX: usize = 4_096;
/// The same for one session.
pub(crate) const LAG_SUBSCRIPTIONS_PER_SESSION_MAX: usize = 256;
/// Topics of slow subscribers that a worker names, so that others mark their onlookers. Those of further topics count as keeping up.
pub(crate) const NAMED_TOPICS_MAX: usize = 256;
/// It names so many even if nobody else subscribes to them, and adds no more in one tick.
pub(crate) const NAMED_TOPICS_STEP: usize = 16;
/// A topic that somebody keeps up with gives way to others after this long.
pub(crate) const NAMED_TOPIC_MS: u64 = 2_000;
/// The newest messages of all its backlogs together among which a worker finds these topics in one tick.
pub(crate) const NAMED_TOPIC_SAMPLES_MAX: usize = 256;
/// The work that it spends in one tick on the topics that all workers have named: one for each subscriber, and 64 for each topic.
pub(crate) const ONLOOKERS_WORK_MAX: usize = 131_072;
/// Milliseconds for which publishers have waited for a lagging subscriber when that becomes a finding.
pub(crate) const SLOW_SUBSCRIBER_NAMED_MS: u64 = 5_000;
/// For so long it stays one after they have stopped waiting.
pub(crate) const SLOW_SUBSCRIBER_SHOWN: Duration = Duration::from_secs(10);
/// Bytes of messages of shared subscriptions that a worker keeps until one client acknowledges them. At the limit, further messages wait
/// as if the client's Receive Maximum were reached.
pub const LEASED_BYTES_MAX: usize = 16 << 20;
/// Packet ids from which the messages of message queues to one client take theirs. While so many messages of any kind are in flight,
/// further ones of message queues wait as if the client's Receive Maximum were reached.
pub const LEASE_IDS: u64 = 32_768;
/// Those packet ids begin so far after that of the session's next own message.
pub const LEASE_IDS_DISTANCE: u64 = 16_384;
/// Unacknowledged messages to an edge before MQTT 5.0, once it gets QoS 2. This is Mosquitto's `max_inflight_messages`: while so many
/// exchanges are open, it acknowledges and discards further messages, and it has no Receive Maximum to say so.
pub(crate) const EDGE_IN_FLIGHT_MAX: u16 = 20;
/// Milliseconds for which a worker keeps a message of a message queue that its member may not read, or that is too large for it. The
/// partition may lease it to the same member again at once.
pub const UNSENDABLE_LEASE_MS: u64 = 1_000;
/// Fewest messages that a member of a group without `prefetch` may have in flight. With one, it could not show that it works concurrently.
pub(crate) const PACED_WINDOW_MIN: u32 = 2;
/// Most such messages, unless the member finishes more within [`PACED_BURST_MS`]. Also the fewest for one that needs many at once.
pub(crate) const PACED_WINDOW_WIDE: u32 = 128;
/// Fewest leases that each partition may give to a member with such a window.
pub(crate) const PACED_CREDIT_WIDE: u32 = 32;
/// Milliseconds of work that a fast member holds, which have to cover a commit and the way to its client.
pub(crate) const PACED_BURST_MS: u64 = 200;
/// Fewest milliseconds without an acknowledgement after which a member's unsent messages return to the group.
pub(crate) const PACED_STALL_MS: u64 = 500;
/// Milliseconds after which a worker asks again how many messages of a session go before its leases. Some may have been dropped.
pub(crate) const RECOUNT_MS: u64 = 500;
/// Milliseconds of one tick of a worker's timer, which is the precision of keep-alive and time-outs.
pub const TICK_MS: u64 = 100;
/// How long a drain waits for members of message queues and shared subscriptions to acknowledge what they hold, and for a member
/// on another node to take what they leave.
pub const MEMBER_DRAIN_MS: u64 = 18_000;
/// The messages that a worker keeps until other members of their shared subscriptions have them. Outside of a drain, further ones are
/// sent once, and do not wait for room.
pub(crate) const PASSING_ON_BYTES_MAX: usize = 16 << 20;
/// Connections that a worker checks for a stall in one tick.
pub(crate) const STALL_CHECKS_PER_TICK: u32 = 1_000;
/// Ticks between two passes over all of them.
pub(crate) const STALL_PASS_PAUSE_TICKS: u32 = 10;
/// A silent client with fewer messages in flight is taken for a device that sleeps.
pub(crate) const STALLED_IN_FLIGHT_MIN: usize = 10;
/// A client that gets the same oldest message on so many connections in a row is awake.
pub(crate) const STALLED_CONNECTIONS_MIN: u32 = 3;
/// Clients whose resends a worker follows. At the limit, further ones are not followed until others are forgotten.
pub(crate) const RESENDS_TRACKED_MAX: usize = 1_000;
/// Stalled clients that a worker names.
pub(crate) const STALLED_NAMED_MAX: usize = 5;
/// Milliseconds that clients stay connected to a node that has lost the majority, in case it regains it (K3), unless the cluster
/// thread names another time.
pub const CUT_OFF_MS: u64 = 1_600;
/// Ticks of one revolution of a worker's timer wheel.
pub const WHEEL_TICKS: u32 = 1024;
/// Bytes of a worker's read buffer, which is the most that one read returns.
pub const SCRATCH_BYTES: usize = 64 * 1024;
/// Bytes of an AUTH packet before CONNACK; a SCRAM exchange needs a few hundred. A larger one ends the connection.
pub const AUTH_BYTES_MAX: usize = 8 * 1024;
/// Milliseconds for which a connection that is taken over is still read, if it is paused or goes on sending.
pub const TAKEOVER_READ_MS: u64 = 1_000;

/// Milliseconds beyond `limits.linger_ms` for which a slow client with a full socket can still read why it was disconnected.
pub const SLOW_CLIENT_LINGER_MS: u64 = 30_000;
/// If one read returns this many bytes in several messages, the publisher sends in bulk: it waits for a slow receiver of QoS 0.
pub const BULK_READ_BYTES_MIN: usize = 4 * 1024;
/// Bytes that are read from a client while its password waits to be checked.
pub const EARLY_BYTES_MAX: usize = 8 * 1024;
/// Packets of at least this size get their own buffer while they arrive.
pub const LARGE_PACKET_BYTES_MIN: usize = 16 * 1024;

/// Copies of a topic filter that a node has beside those of its workers: in the session, its shard and the routes. With these, the
/// filters of connected clients may take half of `limits.memory_bytes`.
pub const FILTER_COPIES: u64 = 3;
/// Beyond that half: the bytes of filters that a session may have, from each percentage of memory in use on. Further ones are refused:
/// 0x97 Quota exceeded.
pub const CROWDED_FILTER_BYTES: [(u64, usize); 2] = [(25, 16 << 10), (50, 1 << 10)];
/// Publishes from this size on are large.
pub const MEMORY_LARGE_BYTES: usize = 16 * 1024;
/// While memory is scarce, connections may hold this part of `limits.memory_bytes` in unfinished packets, unread output and waiting
/// messages. Beyond it, those that hold most are closed: 0x97 Quota exceeded.
pub const HELD_MEMORY_PERCENT: u64 = 10;
/// Once the kernel's send buffers take that part, a socket with a large one takes no more than so many unsent bytes.
pub const UNSENT_BYTES_MAX: u32 = 64 << 10;
/// Large send buffers of a worker beyond which a socket that is sent much of a persistent queue takes only [`BURST_BYTES`] unsent.
pub(crate) const BURSTS_UNLIMITED_MAX: usize = 64;
/// Bytes of a persistent queue that are copied for one client. Beyond it, payloads of [`BURST_SHARED_BYTES_MIN`] are shared.
pub(crate) const BURST_BYTES: usize = 16 << 10;
/// Smaller payloads are always copied.
pub(crate) const BURST_SHARED_BYTES_MIN: usize = 512;
/// Milliseconds for which the bytes of one write step last on a slow path. Up to two and a half steps lie unsent before an answer.
pub(crate) const UNSENT_MS: u64 = 250;
/// Bytes that a socket takes before its path is first measured.
pub(crate) const UNMEASURED_BYTES_MAX: usize = 4 << 10;
/// The smallest write step, which still fills a segment.
pub(crate) const WRITE_STEP_BYTES_MIN: u64 = 2 << 10;
/// The largest one. A path that carries twice as much needs no steps.
pub(crate) const WRITE_STEP_BYTES_MAX: u64 = 64 << 10;
/// Nor does a path with this rate, whatever its congestion window is: the first window at a round trip of 1.7 ms.
pub(crate) const FAST_PATH_BYTES_PER_SECOND: u64 = 8 << 20;
/// Large send buffers that a worker measures in one tick.
pub const SEND_BUFFERS_PER_TICK_MAX: usize = 1024;
/// A connection that holds less is neither counted nor closed.
pub const HELD_BYTES_MIN: usize = 8 << 10;
/// Milliseconds of scarce memory before each check of the connections: clients that read have time to take what they were sent.
pub const SHEDDING_INTERVAL_MS: u64 = 1_000;
/// By how much the unfinished packets of a worker may grow in that time. At the limit, the connection whose packet grows is closed.
pub const UNFINISHED_GROWTH_BYTES_MAX: usize = 4 << 20;

/// Bytes of publishes in flight from a worker to the cluster thread, at QoS 0 and again above it. At the limit, publishers are paused.
pub const PUBLISH_WINDOW_BYTES: usize = 1 << 20;
/// From this size on, a message waits for room in that window before it is processed, if its copies exceed [`SMALL_PUBLISHER_BYTES`].
pub const LARGE_PUBLISH_BYTES_MIN: usize = 4 << 10;
/// Bytes that a client may publish while others have filled that window, before it is paused.
pub const SMALL_PUBLISHER_BYTES: usize = 64 << 10;
/// Bytes of all of these clients together. Beyond it, they wait too.
pub const SMALL_PUBLISHERS_BYTES_MAX: usize = 4 << 20;

/// Replaces [`RECEIPTS_BYTES_MAX`] for a publisher whose messages go to a shard with slow readers. Its messages are stored before they
/// wait, and many publishers share the room that a queue has left.
pub const SLOW_READER_RECEIPTS_BYTES_MAX: usize = 1 << 20;

/// Fewest CONNECT, SUBSCRIBE and UNSUBSCRIBE requests that a node may have in flight, however slow the answers. Further ones wait.
pub(crate) const REQUESTS_MIN: usize = 16;
/// Their number at first. With fewer, most of the time goes into the fixed cost of small log entries.
pub(crate) const REQUESTS_EFFICIENT: usize = 128;
/// Most such requests, however fast the answers.
pub(crate) const REQUESTS_MAX: usize = 2_048;
/// So many topic filters count as one more request.
pub(crate) const REQUEST_WEIGHT: usize = 4;
/// The median latency of these requests under overload. The publishes of connected clients wait behind them.
pub(crate) const REQUEST_LATENCY_MS: u64 = 200;
/// The same with no more than [`REQUESTS_EFFICIENT`] in flight. Beyond it, lease renewals are in danger.
pub(crate) const REQUEST_LATENCY_MAX_MS: u64 = 500;
/// Pause after each batch of accepted connections while they are. The other connections wait in the kernel's backlog.
pub(crate) const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// A request without an answer no longer counts after this time.
pub(crate) const REQUEST_STALLED_MS: u64 = 2_000;
/// Requests of established clients that are admitted for each newcomer, while both wait.
pub(crate) const NEWCOMER_SHARE: u32 = 8;
/// Newcomers that have waited less are admitted in order. No common client has a shorter timeout.
pub(crate) const NEWCOMER_RECENT_MS: u64 = 1_000;
/// How long a client waits for admission before it is refused (0x89 Server busy), unless `limits.connect_ms` is longer.
pub(crate) const ADMISSION_TIMEOUT_MS: u64 = 60_000;
/// How often a waiting TLS handshake checks whether its client has left.
pub(crate) const HANDSHAKE_CLOSE_POLL: Duration = Duration::from_secs(1);

/// How long a client waits for its password to be checked before it is refused: 0x89 Server busy.
pub const CHECK_TIMEOUT_MS: u64 = 30_000;
/// Filters of one packet that a worker compares with the rules of `auth.sources` itself. More go to the sources' thread.
pub(crate) const FILTERS_DECIDED_AT_ONCE_MAX: usize = 16;
/// The shortest pause before a server is asked again about the subscriptions of a client.
pub(crate) const RECHECK_PAUSE_MIN_MS: u64 = 2_000;
/// The longest such pause while it denies one of them, or does not answer.
pub(crate) const RECHECK_PAUSE_MAX_MS: u64 = 60_000;
/// Clients of one worker about which servers are asked again at a time, so that packets which wait for an answer find few before them.
pub(crate) const RECHECKS_MAX: usize = 64;
/// Clients of one worker that are rechecked, or told of a lost right, in one tick. More are if these would take longer than
/// [`SPREAD_TICKS_MAX`].
pub(crate) const SPREAD_CLIENTS_PER_TICK: usize = 10;
/// Ticks over which that is spread at most.
pub(crate) const SPREAD_TICKS_MAX: usize = 300;

/// The longest time for which a client is not read because of its rate. Then one packet is read, so that a client far beyond it
/// still has its PINGREQ answered.
pub const RATE_PAUSE_MS_MAX: u64 = 10_000;

/// Burst of log lines about clients, for each kind of event.
pub const CLIENT_LINES_BURST: u32 = 100;
/// Interval of these lines after the burst. Each has the number of those that were omitted.
pub const CLIENT_LINES_INTERVAL: Duration = Duration::from_millis(100);
/// Burst of these lines about one client.
pub const CLIENT_LINES_OF_ONE_BURST: u32 = 10;
/// Interval of the lines about one client after the burst.
pub const CLIENT_LINES_OF_ONE_INTERVAL: Duration = Duration::from_secs(10);
/// Milliseconds between two events of the same kind on one connection, if each packet can cause one.
pub const CLIENT_DENIED_INTERVAL_MS: u64 = 1_000;
/// Spans of one worker that have begun and not ended. No further ones begin then; they are counted as dropped.
pub const SPANS_BEGUN_MAX: usize = 1_024;
/// Refusals that are remembered, one for each client, address and reason. At the limit, the oldest is forgotten.
pub const REFUSALS_MAX: usize = 4_096;
/// Remembered refusals of one address; same policy.
pub const REFUSALS_PER_ADDRESS_MAX: usize = 1_024;
/// Remembered refusals of one client at one address. At the limit, the oldest of its most frequent kind is forgotten.
pub const REFUSALS_PER_CLIENT_MAX: usize = 8;
/// Attempts to connect by which the health of a listener is judged. At the limit, the oldest is forgotten.
pub(crate) const ATTEMPTS_MAX: usize = 1_024;
/// For so long an attempt counts.
pub(crate) const ATTEMPTS_WINDOW: Duration = Duration::from_secs(60);
/// After so many admissions in a row, the refusals before them no longer count.
pub(crate) const ADMISSIONS_IN_A_ROW: usize = 5;
/// Users of whose publishes the denied share is watched. At the limit, a further one waits for a place.
pub(crate) const DENIED_USERS_MAX: usize = 256;
/// Fewer denied publishes of a user are no finding.
pub(crate) const DENIALS_MIN: u64 = 5;
/// A user is watched for so long before it is judged, so that the workers have read its other connections.
pub(crate) const DENIALS_WATCH_MIN: Duration = Duration::from_secs(10);
/// The watch ends so long after the last denial.
pub(crate) const DENIALS_WATCH_MAX: Duration = Duration::from_secs(600);
/// The finding ends so long after it.
pub(crate) const DENIALS_SHOWN: Duration = Duration::from_secs(60);
/// After so long, a publish counts half.
pub(crate) const DENIALS_HALF_LIFE: Duration = Duration::from_secs(30);
/// For so long a client that has used a topic prefix of EMQX is a finding.
pub(crate) const EMQX_TOPIC_SHOWN: Duration = Duration::from_secs(3600);
/// Bytes of one generation of last disconnects. Two are kept of clients that sent DISCONNECT, and two of the others.
pub const DISCONNECTS_BYTES_MAX: usize = 2 << 20;
/// Milliseconds between two readings of a busy connection's counts. Its rates are of one to two such periods.
pub const RATE_PERIOD_MS: u64 = 5_000;
/// Connections whose counts a worker reads for their rates in one tick. Further ones are read late, so their rates cover a longer time.
pub const RATE_READINGS_PER_TICK_MAX: usize = 16_384;
/// Slots of its table that a worker searches for an administrator before it serves its clients again.
pub const SEARCH_SLOTS_MAX: usize = 16_384;
/// Bytes of the topic of a will that administrators see.
pub const WILL_TOPIC_SHOWN_BYTES_MAX: usize = 1_024;
/// Subscriptions that a worker looks at to tell an administrator what some clients may read. The rights of further clients are unknown.
pub(crate) const READING_SUBSCRIPTIONS_MAX: usize = 100_000;

/// Connections that a worker tells their shards of in one tick, after presence was turned on for them.
pub(crate) const PRESENCE_TRACKED_PER_TICK: u32 = 256;
/// Events on `$SYS/broker/clients/…` that wait to be published. At the limit, further ones are dropped.
pub const PRESENCE_EVENTS_MAX: usize = 4096;
/// Traces that a node follows at a time. At the limit, a further one is refused (409).
pub const TRACES_MAX: usize = 8;
/// Events of one trace that a node keeps until they are read. At the limit, the oldest is forgotten.
pub const TRACE_EVENTS_MAX: usize = 2_000;
/// Bytes of what such an event says in words; the rest is cut off.
pub const TRACE_WORDS_BYTES_MAX: usize = 1024;
/// A trace that nobody has read for so long is over.
pub const TRACE_IDLE_TIMEOUT: Duration = Duration::from_secs(15);
/// Clients and filters that are named in one event of a trace.
pub const TRACE_NAMES_MAX: usize = 10;

/// Milliseconds for which a client's PUBLISH packets with RETAIN wait for the retained messages of its earlier SUBSCRIBE.
pub(crate) const RETAINED_BEFORE_PUBLISH_MS: u64 = 2_500;
/// The same for the end of its connection. It is short, because it delays a will, and a DISCONNECT is lost if the node fails meanwhile.
pub(crate) const RETAINED_BEFORE_END_MS: u64 = 300;
/// Milliseconds for which a repeated SUBSCRIBE looks for retained messages before it is stored like a new one. The search waits for a
/// frozen node, and for shards that its SUBACK does not need.
pub(crate) const REPETITION_MS: u64 = 300;
/// Filters that the topic of such a PUBLISH is compared with. It waits for all earlier ones, whether they match or not.
pub(crate) const RETAINED_FILTERS_COMPARED_MAX: usize = 64;
/// Ticks until retained messages are read again for a session whose queue was full.
pub const RETAINED_RETRY_TICKS: u32 = 5;
/// Bytes of refused pages that a worker retries per tick. A page goes through the log even if it is refused, so large ones wait longer.
pub const RETAINED_RETRY_BYTES: usize = 256 << 10;
/// The longest wait of such a page, in ticks.
pub const RETAINED_RETRY_TICKS_MAX: u32 = 1200;

/// Readers of pages on a node; each worker takes an equal share. At the limit, SUBSCRIBE is refused (0x97).
pub(crate) const READERS_MAX: usize = 1024;
/// A reader gets no further page while so many are not committed, or pages of so many bytes.
pub(crate) const READER_PAGES_IN_FLIGHT_MAX: usize = 64;
pub(crate) const READER_BYTES_IN_FLIGHT_MAX: usize = 1 << 20;
/// Ticks until a reader's query for a page, or its refused commit, is repeated.
pub(crate) const READER_RETRY_TICKS: u32 = 10;

// Limits that depend on each other.
const _: () = {
    assert!(SMALL_PUBLISHER_BYTES < PUBLISH_WINDOW_BYTES && SMALL_PUBLISHER_BYTES < SMALL_PUBLISHERS_BYTES_MAX);
    assert!(LEASE_IDS_DISTANCE + LEASE_IDS < u16::MAX as u64, "the ids of leases must differ from each other");
    assert!(UNMEASURED_BYTES_MAX.is_power_of_two(), "it is used as a mask");
    assert!(SLOW_READER_RECEIPTS_BYTES_MAX <= RECEIPTS_BYTES_MAX);
    assert!(PAUSED_SHARE_BYTES_MAX < BACKLOG_RESERVE_BYTES, "one publisher must not use up the reserve");
    assert!(LARGE_WILL_BYTES_MIN < LARGE_WILLS_BYTES_MAX && LARGE_WILLS_BYTES_MAX < WAITING_WILLS_BYTES_MAX);
    assert!(SMALL_SESSION_WORK_MAX < LEAVING_WORK_MAX && REFUSALS_PER_ADDRESS_MAX < REFUSALS_MAX);
    assert!(CHECK_TIMEOUT_MS as u128 > mqtt_auth::limits::CHECK_DELAY_MAX.as_millis(), "a delayed check must end");
};

/// A member of a shared subscription with a persistent session loses its turns when it has acknowledged nothing for this long.
pub(crate) const MEMBER_STALLED_MS: u64 = 10_000;
/// The same while it has [`MEMBER_PILE_MESSAGES`] in flight, which would grow fast.
pub(crate) const MEMBER_PILE_STALLED_MS: u64 = 4_000;
/// So many unacknowledged messages are a pile.
pub(crate) const MEMBER_PILE_MESSAGES: usize = 32;
/// In either case the member may take so many times as long as it has needed for its recent messages.
pub(crate) const MEMBER_PACE_FACTOR: u32 = 3;
