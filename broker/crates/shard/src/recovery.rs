//! The numbering of epochs and outboxes after a cluster was recovered from the loss of a majority.
//!
//! A shard that was recovered from one replica may have forgotten the last epochs that it gave to connections, and the last messages
//! that it sent to other shards or accepted from them. So all its numbers resume above all earlier ones, and a destination accepts the
//! first new number as the next. A message in flight may arrive twice, but no new message is mistaken for a duplicate.

use crate::legacy::Capabilities;
use crate::state_machine::Shard;

/// How many numbers there are between two recoveries: more than are ever given.
const NUMBERS: u64 = 1 << 40;

/// The number before the first one after this many recoveries.
pub(crate) fn before_first(recoveries: u32) -> u64 {
    u64::from(recoveries) * NUMBERS
}

/// Whether nothing was numbered before this since the last recovery.
pub(crate) fn begins_anew(number: u64) -> bool {
    number % NUMBERS == 1
}

impl Shard {
    /// How often the cluster was recovered, as far as this shard was told.
    pub fn recoveries(&self) -> u32 {
        (self.epochs / NUMBERS) as u32
    }

    pub(crate) fn begin_anew(&mut self, recoveries: u32) {
        self.epochs = self.epochs.max(before_first(recoveries));
        self.traffic.renumber(recoveries);
        if self.step.version.has_stored_users() {
            self.users.renumber(before_first(recoveries));
        }
    }
}
