//! A reader opens its group: the group goes back if the target has lost messages, and earlier readers are fenced.

use std::collections::BTreeSet;

use mqtt_model::identity::NodeIncarnation;
use mqtt_pages::Resume;

use super::{Opened, Progress, Reader, ReaderCommand, Surplus, Terms};
use crate::command::{Effect, Outcome, Refusal};
use crate::legacy::Capabilities;
use crate::message_queue::context::Context;
use crate::message_queue::group::Group;
use crate::message_queue::members::MemberKey;
use crate::message_queue::partition::Partition;
use crate::message_queue::{MessageQueues, announce};
use crate::outbox::Requester;
use crate::steps::Rest;

impl MessageQueues {
    /// Applies a command. `None`: it is answered when the replica has supplied a run.
    pub(crate) fn reader_command(
        &mut self,
        requester: Requester,
        reader: Reader,
        command: ReaderCommand,
        context: &mut Context<'_>,
    ) -> Option<Outcome> {
        match command {
            _ if !context.step.version.has_pages() => Some(Outcome::Refused(Refusal::Unavailable)),
            ReaderCommand::Open(ref terms) => {
                if terms.is_check {
                    return Some(self.reader_outcome(requester.0, &reader, &command));
                }
                let group = self.group_of(&reader);
                if group.is_some_and(|(partition, group)| partition.plan_opening(group, terms).is_ok()) {
                    self.settle_rejections(reader.partition, &reader.group, terms.resume.as_ref(), context);
                }
                if context.step.segment_io.awaited().is_some() {
                    context.step.defer(Rest::Open(requester, reader, command));
                    return None;
                }
                self.open_group((requester.0, reader.membership), &reader, terms, context);
                Some(self.reader_outcome(requester.0, &reader, &command))
            }
            ReaderCommand::Commit(span, rejections) => self.begin_commit(requester, reader, span, rejections, context),
        }
    }

    /// The answer to a command that was applied, from the state that it left or a newer one.
    pub(crate) fn reader_outcome(&self, node: NodeIncarnation, reader: &Reader, command: &ReaderCommand) -> Outcome {
        let Some((partition, group)) = self.group_of(reader) else { return Outcome::NotFound };
        match (command, group.check_reader((node, reader.membership))) {
            (ReaderCommand::Open(_), Ok(())) => Outcome::Reading(Opened::At(group.state.next)),
            (ReaderCommand::Open(terms), Err(fenced)) => match partition.plan_opening(group, terms) {
                Err(refusal) => Outcome::Reading(refusal),
                Ok((position, _)) if terms.is_check => Outcome::Reading(Opened::At(position)),
                Ok(_) => fenced,
            },
            (ReaderCommand::Commit(..), Err(fenced)) => fenced,
            (ReaderCommand::Commit(span, _), Ok(())) if span.next <= group.progress.committed => Outcome::Done,
            (ReaderCommand::Commit(..), Ok(())) => Outcome::Refused(Refusal::Quota),
        }
    }

    fn open_group(&mut self, key: MemberKey, reader: &Reader, terms: &Terms, context: &mut Context<'_>) -> Option<()> {
        let MessageQueues { partitions, totals, .. } = self;
        let partition = partitions.get_mut(&reader.partition)?;
        context.step.work += partition.log.work();
        // Going back must not bring finished messages back.
        partition.discard_finished(totals);
        partition.end_restored_ids();
        let (position, progress) = partition.plan_opening(partition.groups.get(&reader.group)?, terms).ok()?;
        let group = partition.groups.get_mut(&reader.group)?;
        group.seek(position, totals);
        group.reader = Some(key);
        partition.keep_from(position);
        partition.set_progress(&reader.group, progress, &mut context.step.effects)
    }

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
    fn plan_opening(&self, group: &Group, terms: &Terms) -> Result<(u64, Progress), Opened> {
        if group.has_seats() {
            return Err(Opened::HasMembers);
        }
        let (mut position, sought_at_ms) = (group.finished_to(), group.progress.sought_at_ms);
        // A group that has no commits, such as one that was declared again, counts as committed up to its position. So a target that
        // is behind it is never skipped.
        let known = if group.progress.is_paged { group.progress } else { self.progress_at(position, sought_at_ms) };
        let (wanted, surplus) = match &terms.resume {
            Some(resume) if terms.is_strict && !self.is_proven(known, resume) => {
                return Err(Opened::Gap { from: known.began, kept_from: known.committed });
            }
            Some(resume) => self.compare_target(known, resume)?,
            None => (known.committed, known.surplus),
        };
        if wanted < known.kept_from {
            return Err(Opened::Gap { from: wanted, kept_from: known.kept_from });
        }
        if wanted < known.committed {
            position = position.min(wanted.max(self.log.first()));
        }
        let committed = known.committed.min(wanted).min(position);
        let (began, kept_from) = (known.began.min(committed), known.kept_from.min(committed));
        let is_paged = group.progress.is_paged || !terms.is_transient;
        Ok((position, Progress { is_paged, began, committed, kept_from, surplus, ..known }))
    }

    /// Whether a target has been written from this partition, or nothing has been committed that it could have.
    fn is_proven(&self, known: Progress, resume: &Resume) -> bool {
        let Resume::After { histories, .. } = resume else { return known.committed <= known.began };
        self.histories(usize::MAX).iter().any(|(_, own)| histories.iter().any(|(history, _)| history == own))
    }

    /// The first offset that a target lacks, and its surplus. It fails if the target has lost its known surplus.
    ///
    /// Offsets are only compared within one history, up to where the partition has left it.
    fn compare_target(&self, known: Progress, resume: &Resume) -> Result<(u64, Option<Surplus>), Opened> {
        let (histories, has_seen_seek) = match resume {
            Resume::Empty => (&[][..], false),
            Resume::After { sought_at_ms, histories } => (&histories[..], *sought_at_ms >= known.sought_at_ms),
        };
        let (current, own) = (if has_seen_seek { histories } else { &[] }, self.histories(usize::MAX));
        let end_of = |wanted: u64| own.iter().rfind(|(_, history)| *history == wanted).map(|(end, _)| *end);
        let shared = current.iter().filter_map(|(history, next)| Some(end_of(*history)?.min(*next)));
        let wanted = shared.max().unwrap_or(known.began);
        // A target that is further may have forgotten that history.
        if let Some(Surplus { history, next, .. }) = known.surplus.filter(|surplus| wanted <= surplus.before) {
            let from = histories.iter().find(|(its, _)| *its == history).map_or(0, |(_, next)| *next);
            if from < next {
                return Err(Opened::LostSurplus { history, from, next });
            }
        }
        let latest = current.iter().rfind(|(history, next)| *next > end_of(*history).unwrap_or(0));
        Ok((wanted, latest.map(|&(history, next)| Surplus { history, next, before: wanted }).or(known.surplus)))
    }

    /// Sets the progress of a group. The routes tell workers whether it takes members.
    pub(super) fn set_progress(&mut self, name: &str, progress: Progress, effects: &mut Vec<Effect>) -> Option<()> {
        let old_routes = BTreeSet::from_iter(self.routes());
        self.groups.get_mut(name)?.progress = progress;
        announce(&old_routes, &BTreeSet::from_iter(self.routes()), effects);
        Some(())
    }
}
