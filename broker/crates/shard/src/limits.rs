//! Limits of a shard.

/// Bytes of a topic filter, with the name of its shared subscription. Longer ones are refused: 0x8F Topic Filter invalid.
pub const FILTER_BYTES_MAX: usize = 4096;

/// Bytes of a client id. Longer ones are refused: 0x85 Client Identifier not valid.
pub const CLIENT_ID_BYTES_MAX: usize = 1024;

/// Bans in force. One more is refused.
pub const BANS_MAX: usize = 10_000;
/// Bytes of their values and reasons together: every node and every snapshot of the control group has them all.
pub const BANS_BYTES_MAX: usize = 4 << 20;
/// Characters of the client id or user name of a ban.
pub const BAN_VALUE_CHARS_MAX: usize = CLIENT_ID_BYTES_MAX;
/// Characters of its reason.
pub const BAN_REASON_CHARS_MAX: usize = 512;
/// Bans in one request of a restore, which becomes one entry of the control group's log.
pub const RESTORED_BANS_MAX: usize = 32;

/// Changes of routes that a worker applies at once. Each counts once more for every 64 bytes.
pub const ROUTE_CHANGES_MAX: usize = 1024;

// The limits of a shard decide what is stored, so they must be the same on every replica. The five of
// `queues.per_shard` are settings that reach the replicas through the log; the others are constants.

/// The budget for the commands of one entry and their steps, after which a replica yields to heartbeats and other replicas: a few
/// milliseconds at most. A step that has begun is finished.
pub const APPLY_WORK_MAX: usize = 4096;
/// Expiries of sessions and retained messages, and wills, that a shard handles in one batch. It resumes after `DUE_PAUSE`, so that other
/// commands come in between.
pub const TICK_DUE_MAX: usize = 128;
/// A message with more matching subscriptions in a shard is queued in batches of this size, between other commands. This and the next
/// two change only with the cluster version.
pub(crate) const BROADCAST_BATCH: usize = 4096;
/// The same for a command with receipts. It is smaller, since each session then stores two more messages.
pub(crate) const COMMAND_BATCH: usize = 256;
/// Such messages that are not in all their queues yet. At the limit, other commands wait until the oldest one is. Publishers are paced
/// long before, so only the messages that they have in flight can reach it.
pub(crate) const BROADCASTS_PENDING_MAX: usize = 1024;
/// Absent sessions that one node finds for deletion at a time.
pub(crate) const ABSENT_BATCH_ITEMS_MAX: usize = 512;
/// Bytes of their client ids, not counting the last one.
pub(crate) const ABSENT_BATCH_BYTES_MAX: usize = 32 << 10;
/// Unpublished wills and unclosed evicted connections that a shard's leader handles in one batch.
pub const UNFINISHED_PAGE_ITEMS: usize = 256;
/// Default of `queues.messages_max`: messages in the queue of one persistent session. At the limit, `queues.overflow`
/// decides.
pub const SESSION_QUEUE_ITEMS_MAX: usize = 100_000;
/// Bytes of topics, properties and payloads in the queue of one persistent session, if the cluster was told nothing else
/// (`queues.bytes_max`), and [`QUEUE_ENTRY_BYTES`] for each message; policy as above.
pub const SESSION_QUEUE_BYTES_MAX: usize = 64 << 20;
/// Greatest value of `queues.bytes_max` before cluster version 4.
pub const QUEUES_BYTES_MAX: u64 = 128 << 20;
/// Entries of `queues.classes`.
pub const QUEUE_CLASSES_MAX: usize = 32;
/// Characters in the name of a class.
pub const QUEUE_CLASS_NAME_LENGTH_MAX: usize = 63;
/// Characters in a pattern of a class. The longest list of classes fits into `ADMIN_BODY_BYTES_MAX`.
pub const QUEUE_CLASS_PATTERN_LENGTH_MAX: usize = 128;
/// Range of `queues.per_shard.sessions_max`.
pub const SHARD_SESSIONS_RANGE: std::ops::RangeInclusive<u64> = 100..=8_000_000;
/// Range of `queues.per_shard.sessions_bytes_max`.
pub const SHARD_SESSIONS_BYTES_RANGE: std::ops::RangeInclusive<u64> = 1 << 20..=8 << 30;
/// Range of `queues.per_shard.retained_messages_max`.
pub const SHARD_RETAINED_ITEMS_RANGE: std::ops::RangeInclusive<u64> = 100..=5_000_000;
/// Range of `queues.per_shard.retained_bytes_max`.
pub const SHARD_RETAINED_BYTES_RANGE: std::ops::RangeInclusive<u64> = 1 << 20..=1 << 30;
/// Range of `queues.per_shard.queue_bytes_max`. The three greatest sizes together leave 5 of the 16 GiB of a snapshot for
/// everything else in a shard.
pub const SHARD_QUEUE_BYTES_RANGE: std::ops::RangeInclusive<u64> = 16 << 20..=2 << 30;
/// A full shard frees a sixteenth of its queues' limit at a time, but no more than this.
pub const RELIEF_BYTES_MAX: usize = 16 << 20;
/// Bytes of messages in the middle of a QoS 2 exchange that a queue keeps, however full its shard is.
pub const EXCHANGES_KEPT_BYTES: usize = 8 << 10;
/// Milliseconds before a full shard that found little to drop goes through its sessions again.
pub const RELIEF_PAUSE_MS: u64 = 1_000;
/// Milliseconds between two searches for expired messages in a full queue.
pub const QUEUE_SWEEP_MS: u64 = 1_000;
/// Between two sweeps, a millisecond more passes for so many messages that a sweep reads.
pub const SWEPT_ITEMS_PER_MS: u64 = 10;
/// Queues and their messages that one tick sweeps. This and the next change only with the cluster version.
pub(crate) const SWEEP_BATCH_ITEMS: usize = 4096;
/// Runs from which one tick removes expired messages.
pub(crate) const SWEPT_RUNS_MAX: usize = 64;
/// What a message takes in a queue beside its own bytes, however small it is, and in the shard once more.
pub const QUEUE_ENTRY_BYTES: usize = 64;
/// Bytes in all queues of a shard that has no store, a message that stands in several counted once. Near the limit, the publishers of the
/// largest queues and users wait first.
pub const SHARD_QUEUE_BYTES_MAX: usize = 256 << 20;
/// Bytes that every queue may have, as long as there is room in the shard.
pub const QUEUE_SHARE_BYTES_MIN: usize = 64 << 10;
/// Client ids in one shard. More are refused: 0x97 Quota exceeded. From half of it on, so are new persistent sessions of a user who
/// would then have more of them than is left to others.
/// Default of `queues.per_shard.sessions_max`.
pub const SHARD_SESSIONS_MAX: usize = 2_000_000;
/// What persistent sessions and their topic filters take in one shard, as they are counted; new sessions and subscriptions are
/// refused as above.
/// Default of `queues.per_shard.sessions_bytes_max`.
pub const SHARD_SESSIONS_BYTES_MAX: usize = 4 << 30;
/// The bytes that a persistent session counts for beside its client id: about its size in memory.
pub const SESSION_BYTES: usize = 1024;
/// The bytes that a subscription counts for beside its topic filter.
pub const SUBSCRIPTION_BYTES: usize = 1024;
/// Bytes of sessions that a user may have in a shard while memory is scarce, even if that is most of them.
pub const SESSIONS_SHARE_BYTES_MIN: usize = 1 << 20;
/// Once memory is scarce, the sessions of all users together may grow by one of so many parts.
pub(crate) const SESSIONS_SCARCE_GROWTH_PARTS: usize = 64;
/// They may always grow by so many bytes. The sum for all shards has to fit into a twentieth of a small memory limit.
pub(crate) const SESSIONS_SCARCE_GROWTH_BYTES_MIN: usize = 128 << 10;
/// Bytes of all wills in one shard, also of connected clients. At the limit, a CONNECT with a will is refused: 0x97 Quota exceeded.
/// From half of it on, so is that of a user who would then have more than is left to others.
pub const SHARD_WILLS_BYTES_MAX: usize = 64 << 20;
/// Subscriptions of one persistent session. Each further one is refused: 0x97 Quota exceeded.
pub const SESSION_SUBSCRIPTIONS_MAX: usize = 10_000;
/// Messages that a client may get beyond its Receive Maximum while its acknowledgements are being written to the log.
/// At the limit, the client waits for the log.
pub const SESSION_ACKS_AHEAD_MAX: u64 = 1024;
/// Open QoS 2 exchanges of one client, over all its connections. More are refused: 0x97 Quota exceeded.
pub const SESSION_EXCHANGES_MAX: usize = 16_384;
/// So many shared subscriptions get a will, however full the outboxes are. Further copies without room there are dropped and counted.
pub const WILL_MEMBERS_MIN: usize = 4;
/// Bytes of messages in the outboxes of one shard. At the limit, publishes are refused: 0x97 Quota exceeded.
pub const SHARD_OUTBOX_BYTES_MAX: usize = 64 << 20;
/// Milliseconds that a CONNECT waits until the will of an older connection of its client id has reached every subscriber. After that the
/// CONNECT continues, and only the client's first PUBLISH waits, if it has a will on the same topic.
pub const WILL_WAIT_MS: u64 = 1_000;
/// From the oldest message in flight to the newest; less than there are packet ids. At the limit the client's connection ends,
/// and it is sent the oldest again when it returns.
pub const SESSION_SPAN_MAX: u64 = 65_000;
/// Refused publishes of one node that a shard remembers. If an older one is sent again, the shard answers that it was
/// refused, since it no longer knows.
pub const STREAM_REFUSALS_MAX: usize = 1024;

/// Evicted connections of one shard that are not closed yet. At the limit, a CONNECT that would take over another
/// connection is refused: 0x97 Quota exceeded.
pub const SHARD_EVICTIONS_MAX: usize = 65_536;
/// How long a CONNECT, SUBSCRIBE, UNSUBSCRIBE or PUBLISH waits for shards and other nodes before its connection ends. Checks
/// run every half second, so the client gets its answer within the three seconds of K3.
pub const ANSWER_WITHIN: std::time::Duration = std::time::Duration::from_millis(2_000);

/// Messages that one shard has leased to one member of a shared subscription. At the limit, a persistent member gets the next one.
pub const MEMBER_LEASES_ITEMS_MAX: usize = 512;
/// Bytes of topics, properties and payloads of these messages, not counting the last one; same policy.
pub const MEMBER_LEASES_BYTES_MAX: usize = 512 << 10;
/// Leases of a member above which it gets no redistributed messages, so that all shards together cannot lease a member
/// more than may wait for its client. At the limit, the messages stay where they are.
pub const MEMBER_REDISTRIBUTED_ITEMS_MAX: usize = 64;
/// Bytes of these leases; same policy.
pub const MEMBER_REDISTRIBUTED_BYTES_MAX: usize = 64 << 10;
/// Bytes of all messages that one shard has leased, not counting the last one; same policy.
pub const SHARD_LEASES_BYTES_MAX: usize = 64 << 20;
/// Sessions with shared subscriptions that are checked before other work of the shard continues; one more for every 16 messages that
/// wait in their queues.
pub const SHARING_SESSIONS_PER_LOOK_MAX: usize = 4096;

/// Subscriptions that a listing reads before other work of the node continues.
pub(crate) const LISTING_STEP_ITEMS: usize = 2048;
/// Items that a shard adds to a page before the next shard has its turn. So none reads far beyond the end of the page.
pub(crate) const LISTING_TURN_ITEMS: usize = 16;
/// Filters of one client that administrators see for a topic.
pub(crate) const ADMIN_MATCHING_FILTERS_MAX: usize = 16;
/// Client ids that are named for each shared subscription.
pub const ADMIN_GROUP_MEMBERS_MAX: usize = 20;

/// Retained messages of one shard. At the limit, a new one is refused: 0x97 Quota exceeded. From half of it on, so are those of a
/// user who would then have more than is left to others.
/// Default of `queues.per_shard.retained_messages_max`.
pub const SHARD_RETAINED_ITEMS_MAX: usize = 500_000;
/// Bytes of topics, properties and payloads of the retained messages of one shard; same policy.
/// Default of `queues.per_shard.retained_bytes_max`.
pub const SHARD_RETAINED_BYTES_MAX: usize = 128 << 20;
/// Clients for which a shard remembers the newest connection that has published a retained message. At the limit it
/// forgets the one that has not changed for longest: then a late message of an older connection of that client could
/// replace a newer one.
pub const SHARD_PUBLISHERS_MAX: usize = 65_536;
/// Bytes of these client ids; same policy.
pub const SHARD_PUBLISHERS_BYTES_MAX: usize = 8 << 20;
/// Retained messages that a subscriber gets at a time.
pub const RETAINED_PAGE_ITEMS_MAX: usize = 256;
/// Bytes of these messages, not counting the last one.
pub const RETAINED_PAGE_BYTES_MAX: usize = 64 << 10;
/// Steps of a search for retained messages, each a match or a seek, before a shard's other work continues.
pub const RETAINED_PAGE_STEPS_MAX: usize = 512;
/// Such steps to find out whether a filter matches anything. At the limit, its subscriber asks for a page.
pub(crate) const RETAINED_SURVEY_STEPS_MAX: usize = 16;
/// Topics whose retained message has changed while a session was receiving the previous ones. At the limit one is
/// forgotten, and its older message may follow the newer one.
pub const RETAINED_SEEN_MAX: usize = 10_000;

/// The value of `messages_max`, `bytes_max` and `queue_bytes_max` that stands for no limit but the disk. It is their default and their
/// greatest value from cluster version 4 on.
pub const UNLIMITED: u64 = 1_000_000_000_000_000;

// The next constants decide which bytes are sealed and when, so they change only with the cluster version.

/// The tails of a shard's backlogs are sealed in a queue segment when they have so many bytes together.
pub const SEGMENT_BYTES: usize = 2 << 20;

/// Messages in the runs of one segment; a message counts once for each backlog.
pub const SEGMENT_ITEMS_MAX: usize = 32_768;

/// A smaller tail stays in memory. The head of an absent client's queue has about as much.
pub const RUN_BYTES_MIN: usize = 16 << 10;

/// The pause between two ticks that seal tails of mostly finished messages.
pub(crate) const WASTEFUL_TAIL_CHECK_MS: u64 = 400;

/// A will up to this size is never refused for a full store, like the session itself.
pub(crate) const SMALL_WILL_BYTES_MAX: usize = 1 << 10;

/// A leader writes so many entries at least in the time after which a session is forgotten: one in two and a half hours by default.
pub(crate) const HEARTBEATS_UNTIL_FORGOTTEN: u64 = 288;
/// The shortest interval between those entries.
pub(crate) const HEARTBEAT_MS_MIN: u64 = 1_000;
/// An entry that is later than that by so much ends an outage.
pub(crate) const HEARTBEAT_DELAY_MS_MAX: u64 = 2_000;
/// Outages that a shard tells apart.
pub(crate) const OUTAGES_MAX: usize = 64;

/// A connected client that has repaid nothing of its loan for so long has stopped reading.
pub(crate) const LOAN_TIMEOUT_MS: u64 = 30_000;
/// The publishers of a connected client wait before its queue has one part in so many of what it may borrow.
pub(crate) const UNPACED_LOAN_PARTS: u64 = 16;

/// A shard remembers a refusal for at least so long, unless it hears that the publisher knows.
pub(crate) const REFUSAL_MEMORY_MS: u64 = 30_000;
/// It remembers at least so many, and at most twice as many. At the limit, a message can overtake the oldest.
pub(crate) const REFUSED_FLOWS_MAX: usize = 8_192;

/// A run ends with the message that makes it so large.
pub const RUN_BYTES_MAX: usize = 256 << 10;

/// Bytes in the head of a connected client's queue, and so in flight to it, not counting the last run.
pub const HEAD_BYTES_MAX: usize = 32 << 20;

/// Messages in the head of an absent member's queue, beside those that may have been sent. Other members get messages only from there.
pub const ABSENT_HEAD_ITEMS_MAX: usize = 1024;

/// While the session queues of a shard have more than this outside of segments, a head gets only [`RUN_BYTES_MAX`]. While its message
/// queues have, a group reads further only when it has finished all that it has. A small disk budget lowers it.
pub const HEADS_BYTES_PLENTY: usize = 64 << 20;

/// Bytes of a shard's queues outside of segments, and so in its snapshots. At the limit the shard is full.
pub const SHARD_RESIDENT_BYTES_MAX: usize = 2 << 30;

/// Messages of a partition that a group has read and that no member has, not counting the last run. Later ones wait behind them.
pub const GROUP_WAITING_MAX: usize = 1024;

/// Bytes of these and of those in flight; same policy.
pub const GROUP_WINDOW_BYTES_MAX: usize = 16 << 20;

/// Memory for the offsets and topics of the messages that a group has parked in a partition, not counting the last window. At the limit,
/// later messages wait behind them.
pub(crate) const GROUP_PARKED_MEMORY_BYTES_MAX: usize = 16 << 20;

/// Message queues of a cluster. Further declarations are refused.
pub const MESSAGE_QUEUES_MAX: usize = 128;

/// Partitions of a message queue.
pub const QUEUE_PARTITIONS_MAX: u16 = 16;

/// Groups of a message queue.
pub const QUEUE_GROUPS_MAX: usize = 16;

/// Topic filters of a message queue.
pub const QUEUE_FILTERS_MAX: usize = 16;

/// Bytes of each of them.
pub const QUEUE_FILTER_BYTES_MAX: usize = 512;

/// Bytes of the name of a message queue: enough for a Kubernetes namespace and a name.
pub const QUEUE_NAME_BYTES_MAX: usize = 320;

/// Bytes of its owner.
pub const QUEUE_OWNER_BYTES_MAX: u64 = 400;

/// Bytes of the name of a group.
pub const GROUP_NAME_BYTES_MAX: usize = 64;

/// Greatest acknowledgement timeout of a group.
pub const ACK_TIMEOUT_SECONDS_MAX: u64 = 86_400;

/// Leases from each partition that a member of a group without `prefetch` gets until its worker knows its pace.
pub const GROUP_CREDIT_FIRST: u16 = 4;

/// Greatest prefetch of a group.
pub const GROUP_PREFETCH_MAX: u64 = 1024;

/// Greatest number of deliveries before a message becomes a dead letter.
pub const GROUP_DELIVERIES_MAX: u64 = 1000;
/// Bytes of a page for a reader, unless it has only one message.
pub(crate) const PAGE_BYTES_MAX: usize = 256 << 10;
/// Messages in such a page.
pub(crate) const PAGE_ENTRIES_MAX: usize = 2_000;
/// Histories of a partition that a backup names although they have no message left: as many as a reader's target remembers.
pub(crate) const PAST_HISTORIES_MAX: usize = mqtt_pages::HISTORIES_MAX;

/// Bytes of the live messages that wait for the retained messages of a persistent session. At the limit, they are sent first.
pub(crate) const POSTPONED_BYTES_MAX: usize = 1 << 20;

/// The bytes that a due event of presence counts for beside its client id and user name.
pub(crate) const PRESENCE_EVENT_BYTES: usize = 256;
/// Bytes of the due events of one shard. At the limit, a CONNECT with presence is refused: 0x88 Server unavailable.
pub(crate) const SHARD_PRESENCE_BYTES_MAX: usize = 64 << 20;
/// Bytes of retained states that a shard may have, however short memory or disk are.
pub(crate) const PRESENCE_STATES_BYTES_MIN: usize = 4 << 20;
/// Bytes of the events that a shard publishes at a time, not counting the last one.
pub(crate) const PRESENCE_BATCH_BYTES_MAX: usize = 64 << 10;
/// Bytes in the outboxes beyond which the copies of an event are dropped and counted. The rest of the outboxes stays for publishers.
pub(crate) const PRESENCE_OUTBOX_BYTES_MAX: usize = SHARD_OUTBOX_BYTES_MAX / 2;
/// Wills and presence events that a queue whose policy is to refuse stores beyond its `messages_max`. Further ones are dropped and counted.
pub(crate) const QUEUE_RESERVE_ITEMS: u64 = 100_000;
/// The same beyond its `bytes_max`.
pub(crate) const QUEUE_RESERVE_BYTES: u64 = 64 << 20;
/// Milliseconds for which an event waits while the outboxes have more than a quarter of that.
pub(crate) const PRESENCE_WAIT_MS: u64 = 5_000;

/// Entries of `quotas`.
pub(crate) const QUOTAS_MAX: usize = 256;
/// Bytes of the name of a quota.
pub(crate) const QUOTA_NAME_BYTES_MAX: usize = 63;
/// Prefixes of all quotas together.
pub(crate) const QUOTA_PREFIXES_MAX: usize = 4096;
/// Bytes of one of them.
pub(crate) const QUOTA_PREFIX_BYTES_MAX: usize = 256;

/// The size of a receipt in its partition, without its texts. Replicas must agree on this, and on the next seven.
pub(crate) const RECEIPT_BYTES: usize = 200;
/// A receipt has at most so many bytes of the id of its command, and of its topic.
pub const RECEIPT_TEXT_BYTES_MAX: usize = 1024;
/// The receipts that go to a partition at a time.
pub(crate) const RECEIPT_BATCH_BYTES: usize = 128 << 10;
/// While a shard has so many receipts on their way, the publishers of its commands wait.
pub(crate) const SHARD_RECEIPTS_BYTES_MAX: usize = 32 << 20;
/// The commands and cancels for which the partitions of a shard await the answers of further shards. The older half is forgotten.
pub(crate) const OPEN_SEARCHES_MAX: usize = 65_536;
/// The commands that wait behind the head of a session's queue. The publisher of another is refused.
pub(crate) const SESSION_COMMANDS_MAX: usize = 100_000;
/// How long the outcome of a command that has ended in flight waits for its client's answer.
pub(crate) const WITHDRAWAL_MS: u64 = 1_000;
/// The prefixes of client ids in the declaration of receipts.
pub(crate) const RECEIPT_CLIENT_PREFIXES_MAX: usize = 64;

// Limits that depend on each other.
const _: () = {
    assert!((WILL_WAIT_MS as u128) < ANSWER_WITHIN.as_millis(), "a CONNECT must not time out behind a will");
    assert!(SESSION_SPAN_MAX < u16::MAX as u64, "messages in flight need different packet ids");
    assert!(SESSION_QUEUE_BYTES_MAX as u64 <= QUEUES_BYTES_MAX && QUEUES_BYTES_MAX < SHARD_QUEUE_BYTES_MAX as u64);
    assert!(MEMBER_REDISTRIBUTED_ITEMS_MAX < MEMBER_LEASES_ITEMS_MAX);
    assert!(MEMBER_REDISTRIBUTED_BYTES_MAX < MEMBER_LEASES_BYTES_MAX);
};

/// The restrictions of one session. They may precede subscriptions that are then refused.
pub const RESTRICTIONS_MAX: usize = 2 * SESSION_SUBSCRIPTIONS_MAX;
/// The bytes of rules that are read to compare a report of rights with the last. Replicas must agree on this, and on the next two.
pub const COMPARISON_BYTES_MAX: usize = 4 << 20;
/// The queued messages of a restricted session that are judged in one step.
pub const JUDGED_MESSAGES_MAX: usize = 1_024;
/// The pairs of such a message and a subscription.
pub const JUDGED_PAIRS_MAX: usize = 64 * JUDGED_MESSAGES_MAX;
/// The work that one entry spends on passing over unreadable messages. Further entries do the rest. Replicas must agree on this, and on the next.
pub const SORTING_WORK_MAX: usize = 16 * JUDGED_MESSAGES_MAX;
/// The narrowings of one subscription that have a grace period of their own.
pub const SUSPENSIONS_MAX: usize = 16;
