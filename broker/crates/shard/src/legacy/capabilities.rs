//! What the cluster versions up to 9 have added to a shard. Only a replica that applies an old log asks; other crates assume all of it.

use mqtt_model::cluster_version::ClusterVersion::{V3, V4, V5, V6, V7, V8, V9};

mqtt_model::capabilities! {
    pub(crate) trait Capabilities;

    /// An open QoS 2 exchange has a digest of its message.
    has_exchange_digests: V3..;
    /// A refused CONNECT learns who owns the session, so that the session of a removed user gives way to another user.
    has_owner_changes: V3..;

    /// The queue of a session continues in a backlog of sealed segments, and may be as large as the disk.
    has_long_queues: V4..;
    /// Message queues can be declared.
    has_message_queues: V4..;
    /// An administrator can drop messages from the queue of a session.
    has_queue_removal: V4..;
    /// A new cluster can be restored from a backup.
    has_restores: V4..;

    /// All shards of a store share its space by the rule of `docs/internals/space.md`, and segments are compacted.
    has_space_rule: V5..;
    /// Shards count what belongs to each of the `quotas`, and obey limits and orders for it.
    has_quotas: V5..;
    /// Expired and finished messages leave a backlog wherever they lie, not only at its front.
    has_backlog_gaps: V5..;
    /// The receivers of a broadcast or of a retained message share one copy: in memory, in segments and in the log.
    has_shared_copies: V5..;
    /// A backup has a message once for all queues that share it.
    has_grouped_backups: V5..;
    /// A group parks the messages of busy topics, and reads past its full window.
    has_parking: V5..;
    /// A message keeps its first id and time when it moves to another queue, and members can get both as user properties.
    has_message_metadata: V5..;
    /// The prefetch of a member follows its pace.
    has_adaptive_prefetch: V5..;
    /// A subscription that is replaced by one at QoS 0 no longer waits for retained messages in its session's queue.
    has_retained_backlog_end: V5..;
    /// Shards know since when the client of each session is away.
    has_absences: V5..;
    /// A will is ordered against the messages of connections with other client ids, and needs an answered CONNECT.
    has_will_order: V5..;
    /// A group can be read in pages, and partitions store the user name of a publisher: `docs/internals/pages.md`.
    has_pages: V5..;
    /// Shards know which clients are online, and publish each change: `docs/internals/presence.md`.
    has_presence: V5..;

    /// A message for very many sessions reaches their queues over several entries: `docs/internals/fleets.md`.
    has_pending_broadcasts: V6..;
    /// Each queue has its own time to be swept of expired messages, and a tick sweeps only some: `docs/internals/fleets.md`.
    has_planned_sweeps: V6..;
    /// While memory is scarce, the sessions of all users together grow only a little.
    has_scarce_sessions_bound: V6..;
    /// Only the largest holder of a store or a quota loses messages, and other new data is refused: `docs/internals/space.md`.
    has_holder_rule: V6..;
    /// A shard keeps messages out of the queue of a session whose client may not read them.
    has_read_rules: V6..;
    /// A group that is read in pages remembers its dead letters, and a replay leaves them out. An administrator can reject a message.
    has_rejection_marks: V6..;
    /// An offline presence state that has to make room is one of the namespace that has most.
    has_presence_shares: V6..;
    /// A full queue stores wills and presence events within a reserve.
    has_queue_reserve: V6..;
    /// The live messages of a persistent session wait for its retained ones in the shard, before they get their numbers.
    has_postponements: V6..;
    /// A leased message that has expired before it was sent does not count as acknowledged.
    has_expired_leases: V6..;
    /// A QoS 2 exchange remembers which of its copies were refused, and a retransmission repeats only those.
    has_refused_copies: V6..;
    /// No queue shrinks by a message in the middle of a QoS 2 exchange.
    has_whole_exchanges: V6..;

    /// Messages in outboxes, and the copies that queues have read, count as live bytes: `docs/internals/space.md`.
    has_counted_copies: V7..;
    /// Sessions whose clients have long been away pay first for space.
    has_forgotten_sessions: V7..;
    /// A queue that may drop, and may not grow, makes room for a message that others receive.
    has_other_receivers: V7..V8;
    /// A leader can take back what absent or stalled clients have got from the reserve of connected readers.
    has_collected_loans: V7..V8;
    /// Connected readers, and wills and presence events, have reserves of a fixed size.
    has_fixed_reserves: V7..;
    /// A shard refuses the messages that follow a refused one, until their publisher can know.
    has_ordered_refusals: V7..;
    /// Shards publish the start and the end of each connection in EMQX's shape: `docs/internals/presence.md`.
    has_client_events: V7..;
    /// Shards keep users and roles: `docs/internals/users.md`.
    has_stored_users: V7..;
    /// Backups have the read rules of sessions, and a leader infers those that the session of an absent client lacks.
    has_restored_read_rules: V7..;

    /// A stored subscription that its client may no longer read is suspended, not removed: `docs/internals/suspensions.md`.
    has_suspended_subscriptions: V8..;

    /// Backups have the wills, and the open QoS 2 exchanges of publishers: `docs/internals/backups.md`.
    has_whole_backups: V9..;
    /// A shard drops nothing for lack of space. It stores a message in all its queues or in none, and names the holder that has no room.
    has_lossless_space: V9..;
    /// A connection that is taken over keeps its session until it has closed, so what it has sent until then counts.
    has_orderly_takeovers: V9..;
    /// A SUBSCRIBE gets the retained messages also of topics that have changed since an earlier, unfinished one.
    has_fresh_retained_reads: V9..;
    /// A retained message can be stored on the condition that its topic has none, so an import replaces no newer one.
    has_conditional_retain: V9..;
    /// A queued message that its client may not read is set aside, and no clock ends a suspension: `docs/internals/suspensions.md`.
    has_set_aside_messages: V9..;
    /// A queued message expires on time unless a connection has reported it as sent, and the log says why one was not delivered.
    has_exact_expiry: V9..;
    /// A group remembers the messages that were redriven to it, so that they count in no other group's backlog.
    has_redrive_marks: V9..;
    /// A group of a message queue that names no dead-letter queue has a default one, unless it declares `discard_rejected`.
    has_default_dead_letters: V9..;
    /// The owner of a session has a source, and a CONNECT that names no owner takes no user's session.
    has_owner_sources: V9..;
    /// A shard remembers the names of its last deleted users, so that an import skips them.
    has_deleted_names: V9..;
    /// A message queue can collect the receipts of commands, and a drop tells whether its message was sent: `docs/internals/receipts.md`.
    has_receipts: V9..;
}
