//! The reserves of cluster version 6, and of a later one until its first are set. They shrink as the store fills.

use crate::limits;
use crate::session::Session;
use crate::space::Space;
use crate::space::holders::HolderLimits;
use crate::space::reserve::READER_BYTES_MIN;

/// With its reserve for wills, a holder may have so many times the size at which its publishers are refused.
const RESERVE_FACTOR: u64 = 4;

impl HolderLimits {
    /// Whether a session is connected, and within the reserve of readers with a new message of this size.
    pub(crate) fn keeps_up(&self, session: &Session, message_bytes: usize) -> bool {
        let bytes = session.durable.queue.bytes() as u64;
        session.holder.is_some() && self.is_within_reader_reserve(bytes, bytes + message_bytes as u64)
    }

    pub(crate) fn is_limit_exceeded(&self) -> bool {
        self.reader_bytes_max.is_some()
    }

    pub(crate) fn is_within_reader_reserve(&self, bytes: u64, grown_bytes: u64) -> bool {
        let reserve_bytes = limits::QUEUE_SHARE_BYTES_MIN as u64;
        match self.reader_bytes_max {
            Some(bytes_max) => grown_bytes <= if bytes < bytes_max { reserve_bytes } else { READER_BYTES_MIN },
            None => bytes < reserve_bytes,
        }
    }
}

impl Space {
    /// The size up to which the store refuses nothing to a connected reader.
    pub(crate) fn reader_reserve_bytes(&self) -> u64 {
        let of_limits = |limits: &HolderLimits| limits.reader_bytes_max.unwrap_or(limits::QUEUE_SHARE_BYTES_MIN as u64);
        self.holder_limits(None).map_or(0, of_limits)
    }

    /// Whether a holder may grow to this size by a will or a presence event, in the quota with this index and size or else in the store.
    pub(crate) fn has_scaled_reserve(
        &self,
        quota: Option<(usize, u64)>,
        grown_bytes: u64,
        is_exhausted: impl Fn(&HolderLimits) -> bool,
    ) -> bool {
        let of_quota = |(number, bytes)| {
            let limits = self.quotas.limits(number)?;
            Some((&limits.queues, bytes < limits.protected_ceiling_bytes))
        };
        let limits = quota.map_or_else(|| self.limits().map(|limits| (limits, true)), of_quota);
        limits.zip(self.holder_limits(quota.unzip().0)).is_none_or(|((limits, is_below_ceiling), holders)| {
            is_below_ceiling
                && grown_bytes <= limits.protected_bytes_max.saturating_mul(RESERVE_FACTOR)
                && !is_exhausted(holders)
        })
    }
}
