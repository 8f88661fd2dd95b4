//! The requests of administrators about bans.

use std::sync::Arc;

use mqtt_cluster::node::bans as inner;
use tokio::sync::oneshot;

use crate::cluster_version::ClusterVersion;
use crate::released::convert::variants;
use crate::released::forward;
use crate::shard::ban::{Ban, BanError, BanKind};

/// An administrator's request about bans.
#[derive(Debug)]
pub enum BanRequest {
    /// Reads the bans in force, ordered by kind and value.
    List(oneshot::Sender<Result<Vec<Ban>, BanFailure>>),
    /// Adds or replaces a [checked](Ban::checked) ban, from now on for so many seconds or for ever. Receives it with its times.
    Add(Ban, Option<u32>, oneshot::Sender<Result<Ban, BanFailure>>),
    /// Lifts a ban.
    Remove(BanKind, Arc<str>, oneshot::Sender<Result<(), BanFailure>>),
}

/// Why the bans were not read or changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BanFailure {
    /// The control group refuses the change.
    #[error(transparent)]
    Refused(#[from] BanError),
    /// The cluster has a version without bans.
    #[error(
        "bans need {}", .0.upgrade_advice(ClusterVersion::has_bans)
    )]
    Version(ClusterVersion),
    /// No majority has answered; a change may still take effect.
    #[error(
        "no majority of the cluster has answered; `mqtt-broker ctl status` names the nodes to start, then try again"
    )]
    Unavailable,
}

impl From<BanRequest> for inner::BanRequest {
    fn from(request: BanRequest) -> Self {
        match request {
            BanRequest::List(answer) => Self::List(forward::result(answer)),
            BanRequest::Add(ban, seconds, answer) => Self::Add(ban, seconds, forward::result(answer)),
            BanRequest::Remove(kind, value, answer) => Self::Remove(kind, value, forward::result(answer)),
        }
    }
}

impl From<inner::BanFailure> for BanFailure {
    fn from(failure: inner::BanFailure) -> Self {
        variants!(failure: inner::BanFailure => BanFailure {
            Refused(a), Version(a), Unavailable,
        })
    }
}
