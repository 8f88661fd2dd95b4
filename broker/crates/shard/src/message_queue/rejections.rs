//! The dead letters that a group remembers, and the rejection of a message by hand. From cluster version 6 on.
//!
//! A dead letter is in its queue, or was redriven and has a later place in its partition. So a replay leaves it out, and each message
//! ends once.

use std::sync::Arc;

use super::MessageQueues;
use super::address::PartitionId;
use super::command::{Change, Start};
use super::metadata::Origin;
use super::offsets::Offsets;
use crate::command::{Effect, Outcome, Refusal};
use crate::limits;
use crate::state_machine::Shard;

/// No name of a group has a slash. Exported types have no room for rejections, so a name with this ending stands for them.
const MARK: &str = "/rejected";
const REASON: &str = "rejected by an administrator";

/// The marks of all groups, in the order of the partitions and of the names.
pub(crate) type RejectionsRecord = Vec<Offsets>;

/// The change that makes a dead letter of the message at an offset. It is answered with 1, or with 0 if the message is finished, or
/// waits for a group of members that has not read it.
pub fn reject_by_hand(group: &str, offset: u64) -> Change {
    Change::Seek(marked(group), Start::Offset(offset))
}

pub(super) fn marked(group: &str) -> Arc<str> {
    format!("{group}{MARK}").into()
}

/// The group for whose rejections a name stands.
pub(super) fn unmarked(name: &str) -> Option<&str> {
    name.strip_suffix(MARK)
}

impl MessageQueues {
    pub(crate) fn rejections_record(&self) -> RejectionsRecord {
        let groups = self.partitions.values().flat_map(|partition| partition.groups.values());
        groups.map(|group| group.rejected.clone()).collect()
    }

    pub(crate) fn restore_rejections(&mut self, record: RejectionsRecord) {
        let groups = self.partitions.values_mut().flat_map(|partition| partition.groups.values_mut());
        groups.zip(record).for_each(|(group, rejected)| group.rejected = rejected);
    }
}

impl Shard {
    /// Whether the outboxes and the dead-letter queue of a group have room. The other half of the outboxes is larger than a page.
    pub(super) fn has_room_for_dead_letters(&self, id: PartitionId, group: &str) -> bool {
        self.traffic.bytes() < limits::SHARD_OUTBOX_BYTES_MAX / 2 && !self.is_dead_letter_queue_full(id, group)
    }

    /// Applies [`reject_by_hand`]. `None`: the replica has to supply a run first.
    pub(super) fn reject(
        &mut self,
        id: PartitionId,
        name: &str,
        offset: u64,
        effects: &mut Vec<Effect>,
    ) -> Option<Outcome> {
        if !self.exact_version.has_rejection_marks() {
            return Some(Outcome::Refused(Refusal::Unavailable));
        }
        if !self.has_room_for_dead_letters(id, name) {
            return Some(Outcome::Refused(Refusal::Quota));
        }
        let is_rejected = self.move_dead_letter(id, name, offset, Some(REASON), effects).is_some()
            || self.reject_unread(id, name, offset, effects).is_some();
        self.message_queues.wake(id);
        self.segment_io.awaited().is_none().then_some(Outcome::Stored(is_rejected.into()))
    }

    /// The reader may have the message in a page, so it has to open the group again.
    fn reject_unread(&mut self, id: PartitionId, name: &str, offset: u64, effects: &mut Vec<Effect>) -> Option<()> {
        let MessageQueues { partitions, totals, .. } = &mut self.message_queues;
        let partition = partitions.get_mut(&id).filter(|partition| !partition.sweep.removed.contains(offset))?;
        let (queue, message_id) = (partition.queue.clone(), partition.message_id(offset));
        let to = queue.declaration.group(name)?.dead_letter_queue.as_ref()?;
        let group = partition.groups.get_mut(name)?;
        if !group.progress.is_paged || !group.needs(offset) || group.rejected.contains(offset) {
            return None;
        }
        let items = self.segment_io.read(partition.log.part_from(Start::Offset(offset)), totals.segments())?;
        self.work += items.len();
        let item = items.iter().find(|item| item.offset == offset)?;
        group.rejected.insert(offset, 0);
        group.reader = None;
        group.state.dead_lettered += 1;
        let message = item.message.decode();
        let origin = Origin::of(&message, message_id, item.at_ms);
        self.send_to_queue(to, message, origin, (&queue.declaration.name, name), Some(REASON), effects);
        Some(())
    }
}
