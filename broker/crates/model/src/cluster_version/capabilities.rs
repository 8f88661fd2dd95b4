//! What the newest cluster version has added. A row never changes once its version is released: replicas apply old logs by it.
//!
//! Deliberately absent: the rows up to [`ClusterVersion::OLDEST_SERVING`]. They are private to the two state machines, in
//! `shard/legacy/capabilities.rs` and `cluster/control/capabilities.rs`.

use super::ClusterVersion::{self, V9};

/// Makes a method of [`ClusterVersion`] of each row, which is true for the versions in the row's range. Other crates name a trait for them.
#[macro_export]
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
    ($visibility:vis trait $table:ident; $($(#[$doc:meta])+ $name:ident: $versions:expr;)+) => {
        $visibility trait $table: Copy {
            $($(#[$doc])+ fn $name(self) -> bool;)+
        }

        impl $table for $crate::cluster_version::ClusterVersion {
            $(
                #[inline]
                fn $name(self) -> bool {
                    ($versions).contains(&self)
                }
            )+
        }
    };
}

capabilities! {
    /// Backups have the wills, and the open QoS 2 exchanges of publishers: `docs/internals/backups.md`.
    has_whole_backups: V9..;
    /// The control state remembers the keys of `queues` in each node's file, so a start applies an edit.
    has_queue_files: V9..;
    /// A shard drops nothing for lack of space. It stores a message in all its queues or in none, and names the holder that has no room.
    has_lossless_space: V9..;
    /// A connection that is taken over keeps its session until it has closed, so what it has sent until then counts.
    has_orderly_takeovers: V9..;
    /// A SUBSCRIBE gets the retained messages also of topics that have changed since an earlier, unfinished one.
    has_fresh_retained_reads: V9..;
    /// A retained message can be stored on the condition that its topic has none, so an import replaces no newer one.
    has_conditional_retain: V9..;
    /// A new cluster serves only when its replicas exist, and two members keep two copies.
    has_full_replication: V9..;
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
    /// A member whose process has ended is denied further leases at once, so publishers need not wait for its eviction.
    has_lease_denials: V9..;
    /// Nodes count the retained messages that they send through outboxes, so most subscribers need not ask all shards for those.
    has_retained_counts: V9..;
    /// A leader tells a resumed session that all nodes know its subscriptions, so a SUBSCRIBE that repeats them needs no entry.
    has_known_routes: V9..;
}

impl ClusterVersion {
    /// The oldest version at which a cluster serves. Only the state machines know earlier ones, by which they apply stored logs.
    pub const OLDEST_SERVING: ClusterVersion = V9;

    /// Whether data of this version has to be raised to [`ClusterVersion::OLDEST_SERVING`] before it is used.
    pub fn needs_migration(self) -> bool {
        self < Self::OLDEST_SERVING
    }

    /// The oldest version that has a capability, such as `ClusterVersion::has_whole_backups`.
    pub fn first_with(capability: impl Fn(ClusterVersion) -> bool) -> ClusterVersion {
        Self::ALL.into_iter().find(|version| capability(*version)).unwrap_or(Self::NEWEST)
    }
}
