//! What each cluster version has added. A row never changes once its version is released: replicas apply old logs by it.

use super::ClusterVersion::{self, V3, V4, V5, V6, V7, V8, V9};

/// Makes a method of each row, which is true for the versions in the row's range.
macro_rules! capabilities {
    ($($(#[$doc:meta])+ $name:ident: $versions:expr;)+) => {
        impl ClusterVersion {
            $(
                $(#[$doc])+
                #[inline]
                pub fn $name(self) -> bool {
                    ($versions).contains(&self)
                }
            )+
        }
    };
}

capabilities! {
    /// An open QoS 2 exchange has a digest of its message.
    has_exchange_digests: V3..;
    /// A refused CONNECT learns who owns the session, so that the session of a removed user gives way to another user.
    has_owner_changes: V3..;
    /// Every member reads a password file with further fields behind a hash, such as a previous password.
    has_password_fields: V3..;

    /// The queue of a session continues in a backlog of sealed segments, and may be as large as the disk.
    has_long_queues: V4..;
    /// Message queues can be declared.
    has_message_queues: V4..;
    /// An administrator can drop messages from the queue of a session.
    has_queue_removal: V4..;
    /// Every node can search and sort its sessions for a listing.
    has_session_ranking: V4..;
    /// The control group keeps bans.
    has_bans: V4..;
    /// A new cluster can be restored from a backup.
    has_restores: V4..;
    /// Nodes announce a disk budget for the queues of each shard. The space rule replaces it.
    has_disk_budget: V4..V5;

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
    /// A member gets the shared messages that its session has queued before those of a message queue.
    has_session_queue_first: V5..;
    /// A subscription that is replaced by one at QoS 0 no longer waits for retained messages in its session's queue.
    has_retained_backlog_end: V5..;
    /// Shards know since when the client of each session is away.
    has_absences: V5..;
    /// Leaders answer surveys of their retained messages.
    has_surveys: V5..;
    /// A will is ordered against the messages of connections with other client ids, and needs an answered CONNECT.
    has_will_order: V5..;
    /// A silent member is suspended before it is evicted: `docs/internals/pauses.md`.
    has_suspensions: V5..;
    /// A group can be read in pages, and partitions store the user name of a publisher: `docs/internals/pages.md`.
    has_pages: V5..;
    /// Shards know which clients are online, and publish each change: `docs/internals/presence.md`.
    has_presence: V5..;
    /// Every member reads bcrypt and the password hashes of EMQX. An older one refuses a whole file with such a hash.
    has_imported_hashes: V5..;
    /// Every member obeys the confinements of an access control list. An older one refuses a whole file with one.
    has_confinements: V5..;

    /// A message for very many sessions reaches their queues over several entries: `docs/internals/fleets.md`.
    has_pending_broadcasts: V6..;
    /// Each queue has its own time to be swept of expired messages, and a tick sweeps only some: `docs/internals/fleets.md`.
    has_planned_sweeps: V6..;
    /// While memory is scarce, the sessions of all users together grow only a little.
    has_scarce_sessions_bound: V6..;
    /// Leaders tell the nodes whose commands wait that the shard makes progress.
    has_progress_reports: V6..;
    /// Members probe their links, and the control leader decides who is fit: `docs/internals/links.md`.
    has_fitness: V6..;
    /// Only the largest holder of a store or a quota loses messages, and other new data is refused: `docs/internals/space.md`.
    has_holder_rule: V6..;
    /// A shard keeps messages out of the queue of a session whose client may not read them.
    has_read_rules: V6..;
    /// A group that is read in pages remembers its dead letters, and a replay leaves them out. An administrator can reject a message.
    has_rejection_marks: V6..;
    /// A reader of pages can demand proof of its position, and only a bridge or a declaration reserves a group.
    has_opening_terms: V6..;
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
    /// The backlog of an absent member of a shared subscription moves at the pace of its receivers, and is no new data.
    has_paced_moves: V7..;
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
    /// A message waits for a fence behind the earlier ones of its connection that take another way: `docs/internals/order.md`.
    has_fences: V7..;
    /// Workers tell each other which of their subscribers only look on: `docs/internals/flow-control.md`.
    has_onlooker_marks: V7..;
    /// Shards publish the start and the end of each connection in EMQX's shape: `docs/internals/presence.md`.
    has_client_events: V7..;
    /// Shards keep users and roles: `docs/internals/users.md`.
    has_stored_users: V7..;
    /// Nodes store the routes of a shard that has lost its majority: `docs/internals/fleets.md`.
    has_route_locks: V7..;
    /// Backups have the read rules of sessions, and a leader infers those that the session of an absent client lacks.
    has_restored_read_rules: V7..;
    /// A leader sends leases in batches, and tells the nodes when it waits for their settlements: `docs/internals/queues.md`.
    has_lease_batches: V7..;

    /// A stored subscription that its client may no longer read is suspended, not removed: `docs/internals/suspensions.md`.
    has_suspended_subscriptions: V8..;
    /// Every member asks the default role for all stored users: `docs/internals/users.md`.
    has_default_role: V8..;

    /// Backups have the wills, and the open QoS 2 exchanges of publishers: `docs/internals/backups.md`.
    has_whole_backups: V9..;
    /// The control state remembers the keys of `queues` in each node's file, so a start applies an edit.
    has_queue_files: V9..;
    /// A shard drops nothing for lack of space. It stores a message in all its queues or in none, and names the holder that has no room.
    has_lossless_space: V9..;
}

impl ClusterVersion {
    /// The oldest version at which a cluster serves. Only the state machines know earlier ones, by which they apply stored logs.
    pub const OLDEST_SERVING: ClusterVersion = V8;

    /// Whether data of this version has to be raised to [`ClusterVersion::OLDEST_SERVING`] before it is used.
    pub fn needs_migration(self) -> bool {
        self < Self::OLDEST_SERVING
    }

    /// The oldest version that has a capability, such as `ClusterVersion::has_bans`.
    pub fn first_with(capability: impl Fn(ClusterVersion) -> bool) -> ClusterVersion {
        Self::ALL.into_iter().find(|version| capability(*version)).unwrap_or(Self::NEWEST)
    }

    /// The end of an error about a capability that this version lacks. It follows words such as "bans need".
    pub fn upgrade_advice(self, capability: impl Fn(ClusterVersion) -> bool) -> String {
        let needed = Self::first_with(capability);
        format!(
            "cluster version {needed}, and this cluster has {self}; finish the upgrade with `mqtt-broker ctl finalize`"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_disk_budget_lasts_from_long_queues_until_the_space_rule() {
        for version in ClusterVersion::ALL {
            assert_eq!(version.has_disk_budget(), version.has_long_queues() && !version.has_space_rule(), "{version}");
        }
    }

    #[test]
    fn advice_names_the_first_version_with_the_capability() {
        let advice = V3.upgrade_advice(ClusterVersion::has_bans);
        assert!(advice.starts_with("cluster version 4, and this cluster has 3; finish the upgrade"), "{advice}");
    }
}
