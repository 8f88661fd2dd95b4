//! The messages that a redrive has returned to one group. They lie in the partition that all groups read, and count only for that one.

use mqtt_model::cluster_version::ClusterVersion;

use super::address::PartitionAddress;
use super::group::Group;
use super::partition::Partition;
use crate::legacy::Capabilities;
use crate::queue::stored::Stored;

impl Partition {
    /// Called with a message from another queue or from a backup, before it is appended.
    pub(super) fn mark_if_redriven(&mut self, message: &Stored, version: ClusterVersion) {
        if version.has_redrive_marks() && !self.queue.declaration.dead_letters {
            message.read(|message| {
                let (_, name) = PartitionAddress::parse(message.recipient?)?.group?;
                self.groups.get_mut(name).map(|group| group.redriven.insert(self.log.end(), 0))
            });
        }
    }

    /// The number of messages that a group gets from an offset on.
    pub(super) fn count_for(&self, name: &str, from: u64) -> usize {
        let others = self.groups.iter().filter(|(other, _)| ***other != *name);
        let foreign = others.map(|(_, other)| other.redriven.count_outside(&self.sweep.removed, from)).sum();
        self.held_from(from).items.saturating_sub(foreign)
    }

    /// The number of messages that were redriven to a group, and that it has not finished.
    pub(super) fn unfinished_redriven(&self, group: &Group) -> usize {
        let (redriven, parked) = (&group.redriven, group.parked.offsets());
        if redriven.is_empty() {
            return 0;
        }
        let in_window = group.window().iter().filter(|(offset, _)| redriven.contains(*offset)).count();
        let parked = parked.amount().items - parked.count_outside(redriven, 0);
        in_window + parked + redriven.count_outside(&self.sweep.removed, group.state.next)
    }
}
