//! The frames that spare two nodes the transfer of lists, or the wait for it.

use bytes::Bytes;
use mqtt_model::encoding::encoded;
use mqtt_model::filter_set::Digest;
use serde::{Deserialize, Serialize};

use crate::links::frames::RouteSource;

/// The released `Frame` can gain no variant. So these travel as the body of `Frame::Shard`, behind a first byte that no frame of the shard
/// hosts has, and in order with route frames.
const TAG: u8 = 127;

/// New variants go to the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum TransferFrame {
    /// The digest of a list, after all changes that were sent before. Numbered like them.
    Offer { number: u64, source: RouteSource, digest: Digest },
    /// Answers `Offer`. If the receiver's copy differs, the list follows.
    Compared { source: RouteSource, differs: bool },
    /// The sender has not served yet, and no request has to wait for it.
    BeginExemption,
    /// The sender has all lists, and wants to be waited for.
    EndExemption,
    /// Answers `EndExemption`.
    ExemptionEnded,
}

impl TransferFrame {
    pub(crate) fn encode(&self) -> Bytes {
        encoded(&(TAG, self))
    }

    /// `None` for a frame of the shard hosts.
    pub(crate) fn decode(bytes: &[u8]) -> Option<TransferFrame> {
        postcard::from_bytes(bytes.strip_prefix(&[TAG])?).ok()
    }
}
