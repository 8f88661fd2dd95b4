//! The cluster version: which formats the nodes of a cluster write, and by which rules its state machines apply entries.
//!
//! It belongs to the cluster, not to the program. A newer release behaves as the older one until an administrator finalizes the
//! upgrade, so the two can run side by side, and going back works. `CONTRIBUTING.md` says how to add a version.
//!
//! Code never compares versions. It asks for a capability of the table in `cluster_version/capabilities.rs`.

mod capabilities;

use std::fmt;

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

/// Any version that this release supports. `mqtt_broker` does not export it, so it can grow. New ones go to the end: an older
/// release then fails to decode them. Up to 5, it is encoded like [`ClusterVersion`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename = "ClusterVersion")]
pub enum ExactVersion {
    /// [`ClusterVersion::V2`].
    #[default]
    V2,
    /// [`ClusterVersion::V3`].
    V3,
    /// [`ClusterVersion::V4`].
    V4,
    /// [`ClusterVersion::V5`].
    V5,
    /// Broadcasts may be pending, and every link has protocol 8.
    V6,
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
        ExactVersion::of(self).number()
    }

    /// The version with this number, if there is a variant for it.
    pub fn from_number(number: u8) -> Option<ClusterVersion> {
        Self::ALL.into_iter().find(|version| version.number() == number)
    }

    /// The oldest link protocol of a node that supports this version. Protocols 1, 3 and 4 belong to format 1.
    pub const fn link_protocol(self) -> u16 {
        ExactVersion::of(self).link_protocol()
    }
}

impl fmt::Display for ClusterVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.number().fmt(f)
    }
}

impl ExactVersion {
    /// All versions, the oldest first.
    pub const ALL: [ExactVersion; 5] = [Self::V2, Self::V3, Self::V4, Self::V5, Self::V6];
    /// The oldest version that this release supports.
    pub const OLDEST: ExactVersion = Self::ALL[0];
    /// The newest version that this release supports.
    pub const NEWEST: ExactVersion = Self::ALL[Self::ALL.len() - 1];

    /// The version with the same number.
    pub const fn of(version: ClusterVersion) -> ExactVersion {
        Self::ALL[version as usize]
    }

    /// The newest version that exported types show as `version`.
    pub fn newest_of(version: ClusterVersion) -> ExactVersion {
        if version == ClusterVersion::NEWEST { Self::NEWEST } else { Self::of(version) }
    }

    /// This version in exported types. The result has its capabilities up to version 5.
    pub fn exported(self) -> ClusterVersion {
        ClusterVersion::from_number(self.number()).unwrap_or(ClusterVersion::NEWEST)
    }

    /// Its number, as administrators see it.
    pub const fn number(self) -> u8 {
        self as u8 + 2
    }

    /// The version with this number, if this release supports it.
    pub fn from_number(number: u8) -> Option<ExactVersion> {
        Self::ALL.into_iter().find(|version| version.number() == number)
    }

    /// The oldest link protocol of a node that supports this version.
    pub const fn link_protocol(self) -> u16 {
        match self {
            Self::V2 => 2,
            Self::V3 => 5,
            Self::V4 => 6,
            Self::V5 => 7,
            Self::V6 => 8,
        }
    }

    /// The newest version that a node with this link protocol supports.
    pub fn from_link_protocol(protocol: u16) -> ExactVersion {
        Self::ALL.into_iter().rfind(|version| version.link_protocol() <= protocol).unwrap_or(Self::OLDEST)
    }
}

impl fmt::Display for ExactVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.number().fmt(f)
    }
}
