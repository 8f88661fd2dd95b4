//! The admission of messages in cluster version 5, and in a later one until its first limits are set.

use crate::limits;
use crate::queue_policy::Overflow;
use crate::session::Session;
use crate::space::{Limits, NoRoom};

impl Limits {
    /// Whether a session whose queue has this policy gets a new message.
    pub(crate) fn admit_by_equal_share(&self, session: &Session, overflow: Overflow) -> Result<(), NoRoom> {
        let bytes = session.durable.queue.bytes();
        let keeps_up = session.holder.is_some() && bytes < limits::QUEUE_SHARE_BYTES_MIN;
        if keeps_up || (bytes as u64) < self.bytes_max(overflow) {
            return Ok(());
        }
        let is_below_share = overflow == Overflow::DropOldest || Some(bytes as u64) < self.share_bytes;
        Err(if is_below_share { NoRoom::Refused } else { NoRoom::Overflow(overflow) })
    }
}
