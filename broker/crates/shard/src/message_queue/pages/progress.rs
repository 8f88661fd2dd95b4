//! What a group remembers so that a reader's target can be compared with it.

use serde::{Deserialize, Serialize};

use crate::backup::{ProgressRecord, Record};
use crate::command::Effect;
use crate::message_queue::MessageQueues;
use crate::message_queue::group::Group;
use crate::message_queue::partition::Partition;

/// The progress of a group in one partition. Before cluster version 5 it stays at its default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// A bridge has opened the group, or it is declared for one, so it takes no members. Until then the three offsets mean nothing.
    pub is_paged: bool,
    /// Its position when it was first opened, or at the last seek or purge since.
    pub began: u64,
    /// The end of the last commit.
    pub committed: u64,
    /// The committed messages from this offset on are kept, unless they have expired.
    pub kept_from: u64,
    /// The time of the last seek or purge; 0 for none. Each is greater than the one before.
    pub sought_at_ms: u64,
    /// The latest messages that only the target has. A seek forgets them.
    pub surplus: Option<Surplus>,
}

/// Messages that a target has and its partition has not, since the broker was restored or the queue was declared anew.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Surplus {
    /// The history of the last of them.
    pub history: u64,
    /// The offset after that message.
    pub next: u64,
    /// The target has got them before any of the partition's messages from this offset on.
    pub before: u64,
}

impl Partition {
    /// The progress of a group that begins at an offset.
    pub(in crate::message_queue) fn progress_at(&self, offset: u64, sought_at_ms: u64) -> Progress {
        let (first, older) = (self.log.first(), self.held().items - self.held_from(offset).items);
        // Why an older message has left is not known.
        let kept_from = if first + older as u64 == offset { first } else { offset };
        Progress { is_paged: true, began: offset, committed: offset, kept_from, sought_at_ms, surplus: None }
    }

    /// An administrator has set the position of one group, or of all. Their readers have to open them again.
    pub(in crate::message_queue) fn note_seek(&mut self, only: Option<&str>, offset: u64, now_ms: u64) {
        let progress = self.progress_at(offset, 0);
        for (_, group) in self.groups.iter_mut().filter(|(name, _)| only.is_none_or(|only| only == &***name)) {
            let sought_at_ms = now_ms.max(group.progress.sought_at_ms.saturating_add(1));
            group.progress = Progress { is_paged: group.progress.is_paged, sought_at_ms, ..progress };
            group.reader = None;
        }
    }

    /// Messages have left for another reason than their expiry, and all of them were below this offset.
    pub(in crate::message_queue) fn note_removal(&mut self, below: u64) {
        for Group { progress, .. } in self.groups.values_mut() {
            progress.kept_from = progress.kept_from.max(below.min(progress.committed));
        }
    }

    /// A restored partition ends with its last message, and so before the commits of finished ones. Its new messages reuse those offsets.
    pub(in crate::message_queue) fn note_early_end(&mut self) {
        let (end, Partition { groups, state, queue, id, .. }) = (self.log.end(), self);
        for Group { progress, rejected, .. } in groups.values_mut() {
            rejected.remove(end..u64::MAX);
            let Progress { began, committed, kept_from: next, surplus, .. } = *progress;
            if next > end.max(began) && surplus.is_none_or(|known| known.before < next) {
                let history = state.message_id(queue, *id, next - 1).history;
                progress.surplus = Some(Surplus { history, next, before: end });
            }
            (progress.began, progress.committed, progress.kept_from) =
                (began.min(end), committed.min(end), next.min(end));
        }
    }

    /// The progress of the groups for a backup, which has no finished messages unless the queue keeps a history.
    pub(in crate::message_queue) fn progress_records(&self, has_gaps: bool) -> impl Iterator<Item = Record> {
        let known = self.groups.iter().filter(|(_, group)| group.progress != Progress::default());
        known.map(move |(name, group)| {
            let mut progress = group.progress;
            if has_gaps && !self.keeps_history() {
                progress.kept_from = progress.committed;
            }
            let queue = self.queue.declaration.name.clone();
            Record::Progress(ProgressRecord { queue, index: self.id.index, group: name.clone(), progress })
        })
    }
}

impl MessageQueues {
    pub(crate) fn restore_progress(&mut self, record: ProgressRecord, effects: &mut Vec<Effect>) -> Option<()> {
        let partition = self.partitions.get_mut(&self.id_of(&record.queue, record.index)?)?;
        partition.set_progress(&record.group, record.progress, effects)
    }
}
