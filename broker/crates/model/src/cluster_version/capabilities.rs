//! What the newest cluster version has added. A row never changes once its version is released: replicas apply old logs by it.
//! Version 10 has no row yet. The first one goes into a call of `capabilities!` in this file, without a trait.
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

impl ClusterVersion {
    /// The oldest version at which a cluster serves. Only the state machines know earlier ones, by which they apply stored logs.
    pub const OLDEST_SERVING: ClusterVersion = V9;

    /// Whether data of this version has to be raised to [`ClusterVersion::OLDEST_SERVING`] before it is used.
    pub fn needs_migration(self) -> bool {
        self < Self::OLDEST_SERVING
    }

    /// The oldest version that has a capability.
    pub fn first_with(capability: impl Fn(ClusterVersion) -> bool) -> ClusterVersion {
        Self::ALL.into_iter().find(|version| capability(*version)).unwrap_or(Self::NEWEST)
    }
}
