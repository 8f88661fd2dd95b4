//! A reader opens its group: the group goes back if the target has lost messages, and earlier readers are fenced.

use std::collections::BTreeSet;

use mqtt_model::identity::NodeIncarnation;
use mqtt_pages::Resume;

use super::{Opened, Progress, Reader, ReaderCommand};
use crate::command::{Effect, Outcome, Refusal};
use crate::message_queue::group::Group;
use crate::message_queue::members::MemberKey;
use crate::message_queue::partition::Partition;
use crate::message_queue::{MessageQueues, announce};
use crate::outbox::Requester;
use crate::state_machine::Shard;

impl Shard {
    /// Applies a command. `None`: it is answered when the replica has supplied a run.
    pub(in crate::message_queue) fn reader_command(
        &mut self,
        requester: Requester,
        reader: Reader,
        command: ReaderCommand,
        effects: &mut Vec<Effect>,
    ) -> Option<Outcome> {
        match command {
            _ if !self.version.has_pages() => Some(Outcome::Refused(Refusal::Unavailable)),
            ReaderCommand::Open(resume) => {
                self.open_group((requester.0, reader.membership), &reader, resume, effects);
                Some(self.reader_outcome(requester.0, &reader, &command))
            }
            ReaderCommand::Commit(span, rejections) => self.begin_commit(requester, reader, span, rejections, effects),
        }
    }

    /// The answer to a command that was applied, from the state that it left or a newer one.
    pub(crate) fn reader_outcome(&self, node: NodeIncarnation, reader: &Reader, command: &ReaderCommand) -> Outcome {
        let Some((partition, group)) = self.message_queues.group_of(reader) else { return Outcome::NotFound };
        match (command, group.check_reader((node, reader.membership))) {
            (ReaderCommand::Open(_), Ok(())) => Outcome::Reading(Opened::At(group.state.next)),
            (ReaderCommand::Open(resume), Err(fenced)) => {
                partition.plan_opening(group, *resume).map_or_else(Outcome::Reading, |_| fenced)
            }
            (ReaderCommand::Commit(..), Err(fenced)) => fenced,
            (ReaderCommand::Commit(span, _), Ok(())) if span.next <= group.progress.committed => Outcome::Done,
            (ReaderCommand::Commit(..), Ok(())) => Outcome::Refused(Refusal::Quota),
        }
    }

    fn open_group(
        &mut self,
        key: MemberKey,
        reader: &Reader,
        resume: Option<Resume>,
        effects: &mut Vec<Effect>,
    ) -> Option<()> {
        let MessageQueues { partitions, totals, .. } = &mut self.message_queues;
        let partition = partitions.get_mut(&reader.partition)?;
        self.work += partition.log.work();
        // Going back must not bring finished messages back.
        partition.discard_finished(totals);
        let (position, progress) = partition.plan_opening(partition.groups.get(&reader.group)?, resume).ok()?;
        let group = partition.groups.get_mut(&reader.group)?;
        group.seek(position, totals);
        group.reader = Some(key);
        partition.keep_from(position);
        partition.set_progress(&reader.group, progress, effects)
    }
}

impl MessageQueues {
    pub(super) fn group_of(&self, reader: &Reader) -> Option<(&Partition, &Group)> {
        let partition = self.partitions.get(&reader.partition)?;
        Some((partition, partition.groups.get(&reader.group)?))
    }
}

impl Group {
    /// Fails with the answer for a reader that does not have the group.
    pub(super) fn check_reader(&self, key: MemberKey) -> Result<(), Outcome> {
        match self.reader {
            Some(reader) if reader == key => Ok(()),
            Some(_) => Err(Outcome::Stale),
            None => Err(Outcome::NotFound),
        }
    }
}

impl Partition {
    /// The position and the progress of a group once a reader with this target has opened it, or the refusal.
    fn plan_opening(&self, group: &Group, resume: Option<Resume>) -> Result<(u64, Progress), Opened> {
        if group.has_seats() {
            return Err(Opened::HasMembers);
        }
        let (mut position, sought_at_ms) = (group.finished_to(), group.progress.sought_at_ms);
        // A group that has no commits, such as one that was declared again, counts as committed up to its position. So a target that
        // is behind it is never skipped.
        let known = if group.progress.is_paged { group.progress } else { self.progress_at(position, sought_at_ms) };
        let wanted = match resume {
            None => known.committed,
            Some(Resume::After { sought_at_ms: seen_ms, next }) if seen_ms >= sought_at_ms => next,
            Some(Resume::After { .. } | Resume::Empty) => known.began,
        };
        if wanted < known.kept_from {
            return Err(Opened::Gap { from: wanted, kept_from: known.kept_from });
        }
        if wanted < known.committed {
            position = position.min(wanted.max(self.log.first()));
        }
        // A restored partition may end before its last commit.
        let committed = known.committed.min(wanted).min(position);
        let (began, kept_from) = (known.began.min(committed), known.kept_from.min(committed));
        Ok((position, Progress { began, committed, kept_from, ..known }))
    }

    /// Sets the progress of a group. The routes tell workers whether it takes members.
    pub(super) fn set_progress(&mut self, name: &str, progress: Progress, effects: &mut Vec<Effect>) -> Option<()> {
        let old_routes = BTreeSet::from_iter(self.routes());
        self.groups.get_mut(name)?.progress = progress;
        announce(&old_routes, &BTreeSet::from_iter(self.routes()), effects);
        Some(())
    }
}
