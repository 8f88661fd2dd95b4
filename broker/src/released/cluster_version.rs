//! The cluster versions up to 5.

use std::fmt;

use mqtt_model::cluster_version as inner;
use serde::{Deserialize, Serialize};

/// A cluster version up to 5. Programs match it exhaustively, so it gains no variant, and a cluster of a later version counts as `V5`.
/// The admin API has the exact number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ClusterVersion {
    /// The version of every log that has no entry which sets another.
    #[default]
    V2,
    /// A QoS 2 exchange has a digest of its message, and the session of a removed user gives way to another user.
    V3,
    /// Long queues lie in sealed segments and are limited by the disk; message queues can be declared.
    V4,
    /// All shards of a store share its space by one rule, segments are compacted, and a backlog may have gaps.
    V5,
}

impl ClusterVersion {
    /// All variants, the oldest first.
    pub const ALL: [ClusterVersion; 4] =
        [ClusterVersion::V2, ClusterVersion::V3, ClusterVersion::V4, ClusterVersion::V5];
    /// The oldest version that this release supports.
    pub const OLDEST: ClusterVersion = Self::ALL[0];
    /// The newest variant.
    pub const NEWEST: ClusterVersion = Self::ALL[Self::ALL.len() - 1];

    /// Its number, as administrators see it.
    pub const fn number(self) -> u8 {
        self.inner().number()
    }

    /// The version with this number, if there is a variant for it.
    pub fn from_number(number: u8) -> Option<ClusterVersion> {
        Self::ALL.into_iter().find(|version| version.number() == number)
    }

    /// The oldest link protocol of a node that supports this version. Protocols 1, 3 and 4 belong to format 1.
    pub const fn link_protocol(self) -> u16 {
        self.inner().link_protocol()
    }

    /// The oldest version that has a capability, such as `ClusterVersion::has_bans`.
    #[doc(hidden)]
    pub fn first_with(capability: fn(ClusterVersion) -> bool) -> ClusterVersion {
        Self::ALL.into_iter().find(|version| capability(*version)).unwrap_or(Self::NEWEST)
    }

    /// The end of an error about a capability that this version lacks. It follows words such as "bans need".
    #[doc(hidden)]
    pub fn upgrade_advice(self, capability: fn(ClusterVersion) -> bool) -> String {
        self.inner().upgrade_advice(|version| capability(version.into()))
    }

    const fn inner(self) -> inner::ClusterVersion {
        inner::ClusterVersion::ALL[self as usize]
    }
}

impl fmt::Display for ClusterVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.number().fmt(f)
    }
}

impl From<ClusterVersion> for inner::ClusterVersion {
    fn from(version: ClusterVersion) -> Self {
        version.inner()
    }
}

impl From<inner::ClusterVersion> for ClusterVersion {
    fn from(version: inner::ClusterVersion) -> Self {
        Self::from_number(version.number()).unwrap_or(Self::NEWEST)
    }
}

macro_rules! capabilities {
    ($($name:ident,)+) => {
        impl ClusterVersion {
            $(
                #[doc(hidden)]
                pub fn $name(self) -> bool {
                    self.inner().$name()
                }
            )+
        }
    };
}

capabilities! {
    has_exchange_digests, has_owner_changes, has_password_fields, has_long_queues, has_message_queues,
    has_queue_removal, has_session_ranking, has_bans, has_restores, has_disk_budget, has_space_rule,
    has_quotas, has_backlog_gaps, has_shared_copies, has_grouped_backups, has_parking, has_message_metadata,
    has_adaptive_prefetch, has_session_queue_first, has_retained_backlog_end, has_absences, has_surveys,
    has_will_order, has_suspensions, has_pages, has_presence, has_imported_hashes, has_confinements,
}
