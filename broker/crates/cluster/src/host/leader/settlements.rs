//! Whether a shard's queues need the room that [settlements](super::schedule::is_settlement) make. While none does, those wait for the next
//! frame on their link, and then for the next entry.

use mqtt_shard::message_queue::awaits_settlements;
use tokio::time::Instant;

use super::Leader;
use crate::host::frames::ShardFrame;
use crate::limits::SETTLEMENT_NOTICE_INTERVAL;

impl Leader {
    /// Hurries the settlements that have gathered here, and those of all nodes, if a partition needs room or a lease waits in an outbox.
    pub(super) fn check_settlements(&mut self) {
        if !self.group.with(|state| awaits_settlements(state) || self.relays.has_unsent_leases(state)) {
            return;
        }
        let now = Instant::now();
        self.proposals.hurry_settlements(|| self.shared.borrow_mut().schedule.earliest(now));
        if self.next_settlement_notice <= now {
            self.next_settlement_notice = now + SETTLEMENT_NOTICE_INTERVAL;
            self.io.broadcast(&ShardFrame::AwaitsSettlements { shard: self.shard });
        }
    }
}
