//! Whether the bytes of a call, or of its answer, are still on their way. The timeout of a transfer does not run meanwhile: to repeat it
//! would only add to the bytes that it waits behind. If nothing flows any more, the link itself times out.

use super::{Lane, Outbound};
use crate::limits::BULK_QUEUE_BYTES_MAX;

/// The way of one call.
pub(crate) struct Transit {
    call: u64,
    lane: Lane,
    /// The peer has the call once it has processed so many bytes.
    end: Option<u64>,
    bulk_reads: u64,
}

impl Transit {
    pub(crate) fn new(outbound: &Outbound, lane: Lane, call: u64) -> Transit {
        Transit { call, lane, end: None, bulk_reads: outbound.traffic().bulk_reads }
    }

    /// Whether the call is on its way, or a large answer has arrived in part since the last check.
    pub(crate) fn is_moving(&mut self, outbound: &Outbound) -> bool {
        let traffic = outbound.traffic();
        let may_be_answered = std::mem::replace(&mut self.bulk_reads, traffic.bulk_reads) != traffic.bulk_reads;
        let queue = outbound.queues[self.lane as usize].borrow();
        match queue.iter().find(|queued| queued.call == Some(self.call)) {
            Some(queued) if queued.is_begun => true,
            // It costs nothing to repeat entries that were not sent, but a snapshot would begin again.
            Some(_) => self.lane == Lane::Bulk && outbound.waiting_bytes.get() < BULK_QUEUE_BYTES_MAX,
            None => {
                let processed = traffic.data_bytes.saturating_sub(outbound.window.borrow().in_flight() as u64);
                processed < *self.end.get_or_insert(traffic.data_bytes) || may_be_answered
            }
        }
    }
}
