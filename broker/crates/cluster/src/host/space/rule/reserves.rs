//! What lies beyond the share of every holder. Pure.
//!
//! When nothing is free, small holders share one more step. The reserve of wills and presence events follows, and then that of connected
//! readers, who may also use what is left of the first. A store ends about a step later, so it sets a part of its limit aside for all that.

use mqtt_shard::limits::{QUEUE_SHARE_BYTES_MIN, UNLIMITED};
use mqtt_shard::space::reserve::Reserves;

use super::{Rule, ScopeKind};

/// Holders leave one part in so many of the limit of a store.
const SET_ASIDE_PARTS: u64 = 8;
/// The reserve of wills and presence events is one part in so many of the limit of a store, and of a quota.
const WILL_PARTS: u64 = 6;
const WILL_PARTS_OF_QUOTA: u64 = 25;
/// The reserve of connected readers is one part in so many of the limit.
const READER_PARTS: u64 = 25;
/// In a quota it is at least twice what a publisher may have in flight while it waits for a reader.
const READER_BYTES_MIN_OF_QUOTA: u64 = 3 << 20;
/// When little is left of the reserves of a store, readers are told of one part in so many of that.
const SCARCE_LOAN_PARTS: u64 = 4;

impl Rule<'_> {
    /// The part of the limit that is not free for holders.
    pub(super) fn set_aside(&self) -> u64 {
        if self.kind == ScopeKind::Store { self.limit / SET_ASIDE_PARTS } else { 0 }
    }

    /// The reserves while so much is free for holders.
    pub(super) fn reserves(&self, free: i64, is_short: bool) -> Reserves {
        let overdue_bytes = self.overdue_bytes();
        let (will_parts, reader_bytes) = match self.kind {
            ScopeKind::Store => (WILL_PARTS, self.limit / READER_PARTS),
            ScopeKind::Quota => (WILL_PARTS_OF_QUOTA, (self.limit / READER_PARTS).max(READER_BYTES_MIN_OF_QUOTA)),
        };
        let will_bytes = self.limit / will_parts;
        let of_wills = self.step() + will_bytes;
        // Clients that leave keep what they have borrowed. So that they cannot use up the reserve of wills, their loans close up to half of it.
        let closed_bytes = overdue_bytes + overdue_bytes.min(will_bytes / 2);
        let left_bytes = (of_wills + reader_bytes).saturating_add_signed(free.min(free.max(0) - closed_bytes as i64));
        // Those that stay and acknowledge nothing would be faster than that, so the last of it is lent sparingly.
        let is_scarce = self.kind == ScopeKind::Store && left_bytes < will_bytes / 2;
        let loan_bytes_max = if is_scarce { left_bytes.div_ceil(SCARCE_LOAN_PARTS) } else { left_bytes };
        // A message queue borrows a step at most, and keeps it when its workers leave. So all of them leave most of the reserve of
        // readers to sessions, and in a store half of the other to wills.
        let kept_bytes = reader_bytes + if self.kind == ScopeKind::Store { will_bytes / 2 } else { 0 };
        let of_partition = left_bytes.saturating_sub(kept_bytes).min(self.step());
        let will_ceiling_bytes = (of_wills + overdue_bytes.min(reader_bytes)).saturating_add_signed(free);
        // When other files have pushed the limit below the live bytes, the headroom is all that is left.
        let will_ceiling_bytes = will_ceiling_bytes.max(self.headroom.max(0) as u64);
        Reserves {
            floor_bytes: 0,
            // Until space is short, a ceiling that follows the live bytes is not worth its entries.
            will_ceiling_bytes: if is_short { will_ceiling_bytes } else { UNLIMITED },
            loan_bytes_max,
            protected_loan_bytes_max: loan_bytes_max,
            partition_bytes_max: of_partition.max(loan_bytes_max.min(QUEUE_SHARE_BYTES_MIN as u64)),
        }
    }

    /// What clients have borrowed that are away or have stopped reading.
    fn overdue_bytes(&self) -> u64 {
        self.holder_usages().flat_map(|usage| &usage.payers).map(|payers| payers.overdue_bytes()).sum()
    }
}
