//! The reserve of connected readers in cluster version 6.

use mqtt_shard::limits::QUEUE_SHARE_BYTES_MIN;
use mqtt_shard::space::scaled;

use crate::host::space::rule::Rule;

/// From so many half steps beyond the limit on, readers may be ever less behind.
const READER_HALF_STEPS: u64 = 5;
/// After so many halvings, their reserve is used up. The store is full about a step later.
const READER_HALVINGS_MAX: u64 = 4;

impl Rule<'_> {
    /// Readers that acknowledge nothing must not fill the store. So beyond the limit their messages count, and then the backlog that
    /// they may have halves with each quarter of a step.
    pub(in crate::host) fn scaled_reader_bytes_max(&self, free: i64) -> Option<u64> {
        let excess = Some(free.min(0).unsigned_abs()).filter(|excess| *excess > self.step())?;
        let halvings = scaled(4, excess.saturating_sub(self.step() / 2 * READER_HALF_STEPS), self.step());
        Some(if halvings < READER_HALVINGS_MAX { QUEUE_SHARE_BYTES_MIN as u64 >> halvings } else { 0 })
    }
}
