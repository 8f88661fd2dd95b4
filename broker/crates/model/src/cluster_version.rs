//! The cluster version: which formats the nodes of a cluster write, and by which rules its state machines apply entries.
//!
//! It belongs to the cluster, not to the program. A release behaves as the previous one until an administrator finalizes the
//! upgrade, so the two can run side by side, and going back works. Data of still earlier versions is migrated before it is used.
//! `CONTRIBUTING.md` says how to add a version.
//!
//! Code never compares versions. It asks for a capability of the table in `cluster_version/capabilities.rs`.

mod capabilities;

use serde::{Deserialize, Serialize};

/// A version that this release supports. New ones go to the end: an older release then fails to decode them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, derive_more::Display)]
#[display("{}", self.number())]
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
    /// Broadcasts may be pending, and every link has protocol 8.
    V6,
    /// Every link has protocol 9.
    V7,
    /// Every link has protocol 10.
    V8,
    /// Every link has protocol 11.
    V9,
    /// Every link has protocol 12.
    V10,
}

impl ClusterVersion {
    /// All versions, the oldest first.
    pub const ALL: [ClusterVersion; 9] =
        [Self::V2, Self::V3, Self::V4, Self::V5, Self::V6, Self::V7, Self::V8, Self::V9, Self::V10];
    /// The oldest version whose data this release opens.
    pub const OLDEST: ClusterVersion = Self::ALL[0];
    /// The newest version that this release supports.
    pub const NEWEST: ClusterVersion = Self::ALL[Self::ALL.len() - 1];

    /// Its number, as administrators see it.
    pub const fn number(self) -> u8 {
        self as u8 + 2
    }

    /// The version with this number, if this release supports it.
    pub fn from_number(number: u8) -> Option<ClusterVersion> {
        Self::ALL.into_iter().find(|version| version.number() == number)
    }

    /// The oldest link protocol of a node that supports this version. Protocols 1, 3 and 4 belong to format 1.
    pub const fn link_protocol(self) -> u16 {
        match self {
            Self::V2 => 2,
            Self::V3 => 5,
            Self::V4 => 6,
            Self::V5 => 7,
            Self::V6 => 8,
            Self::V7 => 9,
            Self::V8 => 10,
            Self::V9 => 11,
            Self::V10 => 12,
        }
    }

    /// The newest version that a node with this link protocol supports.
    pub fn from_link_protocol(protocol: u16) -> ClusterVersion {
        Self::ALL.into_iter().rfind(|version| version.link_protocol() <= protocol).unwrap_or(Self::OLDEST)
    }
}
