//! The message queues of cluster version 4: messages leave a partition only at its front, a group reads nothing past a full window,
//! and every prefetch is fixed. These rules must not change, for the reason in [`crate::legacy`].

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::flow::Amount;

use super::group::Group;
use super::partition::{Admission, Partition};
use crate::backlog::run::Item;
use crate::queue::{Cause, QueueTotals};
use crate::queue_policy::Overflow;

impl Partition {
    /// Decides about a message of this size while the partition may drop, and may not grow, and others receive the message. Only
    /// cluster version 7 does that.
    pub(super) fn drop_for(&mut self, bytes: usize, version: ClusterVersion, totals: &mut QueueTotals) -> Admission {
        if self.queue.declaration.overflow != Overflow::DropOldest || self.held().bytes < bytes {
            return self.turn_away(Overflow::DropNewest, Cause::OldSpaceRule, totals);
        }
        self.drop_oldest(self.log.amount().bytes - self.held().bytes + bytes, version, totals);
        Admission::Store
    }

    /// All its messages, and those from the oldest that a group has not acknowledged.
    pub(super) fn amounts_without_gaps(&self) -> (Amount, Amount) {
        (self.log.amount(), self.held_from(self.acknowledged_to()))
    }

    /// Leaves out the dead letters before the oldest that a reader of this queue has not acknowledged.
    pub(super) fn retain_redrivable_without_gaps(&self, items: &mut Vec<Item>) {
        let finished_to = if self.groups.is_empty() { 0 } else { self.finished_to() };
        items.retain(|item| item.offset >= finished_to);
    }
}

impl Group {
    /// Has the group read again in this entry if its window has room, however many runs it has passed.
    pub(super) fn plan_read_without_parking(
        &mut self,
        totals: &QueueTotals,
        plenty_bytes: usize,
        passed_runs: usize,
    ) -> Option<()> {
        self.may_read(totals, plenty_bytes).then(|| {
            self.passed_runs = passed_runs;
            self.wake();
        })
    }
}
