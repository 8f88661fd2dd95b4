//! What a node is asked for a backup or a restore. The requests are sent in postcard, so new variants go to the end.

use std::ops::Range;

use bytes::Bytes;
use mqtt_model::identity::{NodeId, ShardId};
use mqtt_model::queue_segment::SegmentId;
use serde::{Deserialize, Serialize};

use super::cut::ShardPosition;
use super::restore::{RestoreBatch, Restored};
use crate::ban::Ban;
use crate::message_queue::{Catalog, Declaration};
use crate::queue_policy::QueuePolicy;

/// A request of the program that takes a backup, to any node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupRequest {
    /// Asks where the shards are now.
    Positions,
    /// Asks for a consistent cut that has everything which was acknowledged until now.
    Cut,
    /// Is passed on to a node with replicas.
    Capture {
        /// That node.
        node: NodeId,
        /// A random number of the backup.
        backup: u64,
        /// What is asked of it.
        request: CaptureRequest,
    },
}

/// The answer to the [`BackupRequest`] of the same name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupAnswer {
    /// The node that was asked, and the positions of all shards.
    Positions(NodeId, Vec<ShardPosition>),
    /// The cut.
    Cut(Box<Cut>),
    /// The other node's answer.
    Capture(CaptureAnswer),
    /// The cut of a cluster that has bans.
    CutWithBans(Box<Cut>, Vec<Ban>),
}

/// A consistent cut, and the cluster's settings just after it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cut {
    /// The id of the cluster.
    pub cluster: u64,
    /// The release of the node that was asked.
    pub release: String,
    /// The cluster's time, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// The configured replication factor.
    pub factor: Option<u8>,
    /// The limits of queues and shards.
    pub queues: QueuePolicy,
    /// The message queues.
    pub catalog: Catalog,
    /// The positions of all shards.
    pub shards: Vec<ShardPosition>,
}

/// A request about a *capture*: the snapshot of a replica with its queue segments, and its log from there on, which stay readable
/// while the replica goes on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CaptureRequest {
    /// Captures the replica of a shard, unless it is far behind this index of the log.
    Begin(ShardId, u64),
    /// Asks for some of the snapshot, from an offset on.
    Snapshot(ShardId, u64),
    /// Asks for the first of these entries.
    Entries(ShardId, Range<u64>),
    /// Asks for ranges of a queue segment.
    Segment(ShardId, SegmentId, Vec<Range<u32>>),
    /// Gives up what is no longer needed. Like every request, it keeps the rest from expiring.
    Release {
        /// The logs of all shards.
        logs: bool,
        /// The captures of the shards below this number.
        shards_below: u16,
    },
}

/// The answer to a [`CaptureRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CaptureAnswer {
    /// The replica is captured.
    Begun {
        /// Size of the snapshot; 0 without one.
        snapshot_bytes: u64,
        /// The index of the first entry after it.
        next_index: u64,
    },
    /// A part of the snapshot, or the ranges of a segment; none for a release.
    Parts(Vec<Bytes>),
    /// The entries for the state machine, and the index at which to continue.
    Entries(Vec<Bytes>, u64),
}

/// A request of the task or the program that restores a backup. Each may be repeated.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum RestoreRequest {
    /// Begins or resumes the restore.
    Begin {
        /// The fingerprint of the backup.
        backup: u64,
        /// The limits of queues and shards; `None` keeps those of the cluster.
        queues: Option<QueuePolicy>,
        /// The message queues.
        message_queues: Vec<Declaration>,
    },
    /// Gives a shard records.
    Store(ShardId, RestoreBatch),
    /// All shards have all records of the backup with this fingerprint.
    Complete(u64),
    /// Asks whether the restore is complete.
    Restored,
    /// Adds some of the bans, after the restore has begun.
    Bans(Vec<Ban>),
}

/// The answer to the [`RestoreRequest`] in the same place.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum RestoreAnswer {
    /// The number of shards, and the message queues.
    Begun(u16, Catalog),
    /// How far the shard is.
    Stored(Restored),
    /// The cluster serves.
    Completed,
    /// The fingerprint of the backup, if it is.
    Restored(Option<u64>),
    /// The control group has them.
    Banned,
}

/// Why a request was not carried out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Failure {
    /// The same request may succeed later.
    #[error("{0}")]
    Temporary(String),
    /// It will not.
    #[error("{0}")]
    Final(String),
}
