//! The commit of pages: their rejected messages become dead letters and the group moves, within one entry of the log.

use std::collections::BTreeMap;
use std::sync::Arc;

use mqtt_pages::Rejection;

use super::{Reader, Span};
use crate::command::{Outcome, Refusal};
use crate::legacy::Capabilities;
use crate::message_queue::MessageQueues;
use crate::message_queue::command::Start;
use crate::message_queue::context::Context;
use crate::message_queue::metadata::Origin;
use crate::outbox::Requester;
use crate::queue::Cause;
use crate::steps::{Rest, Step};

/// A commit that was accepted.
pub(crate) struct Committing {
    reader: Reader,
    span: Span,
    /// The reasons of the rejected messages that are still to be read, by offset.
    unread: BTreeMap<u64, Arc<str>>,
    /// The number of all rejected messages.
    rejected: u64,
}

impl MessageQueues {
    /// `None`: it is answered when the replica has supplied a run.
    pub(super) fn begin_commit(
        &mut self,
        requester: Requester,
        reader: Reader,
        span: Span,
        rejections: Vec<Rejection>,
        context: &mut Context<'_>,
    ) -> Option<Outcome> {
        let Some((partition, group)) = self.group_of(&reader) else { return Some(Outcome::NotFound) };
        if let Err(fenced) = group.check_reader((requester.0, reader.membership)) {
            return Some(fenced);
        }
        if span.next <= group.progress.committed {
            return Some(Outcome::Done);
        }
        let is_of_this_history =
            span.next <= partition.log.end() && partition.message_id(span.next - 1).history == span.history;
        if span.from > group.state.next || !is_of_this_history {
            return Some(Outcome::NotFound);
        }
        // A limit may have dropped the first messages meanwhile, and counted them.
        let (left, mut unread) = (group.state.next..span.next, BTreeMap::new());
        for Rejection { offsets, reason } in rejections {
            let reason = Arc::<str>::from(reason);
            context.step.work += offsets.len();
            unread.extend(offsets.into_iter().filter(|offset| left.contains(offset)).map(|at| (at, reason.clone())));
        }
        if !unread.is_empty() && !self.has_room_for_dead_letters(reader.partition, &reader.group, context) {
            return Some(Outcome::Refused(Refusal::Quota));
        }
        self.commit(requester, Committing { reader, span, rejected: unread.len() as u64, unread }, context)
    }

    /// Goes on with a commit. `None`: it is answered when the replica has supplied a run.
    pub(crate) fn commit(
        &mut self,
        requester: Requester,
        mut commit: Committing,
        context: &mut Context<'_>,
    ) -> Option<Outcome> {
        while !commit.unread.is_empty() && self.reject_some(&mut commit, context).is_some() {}
        if context.step.segment_io.awaited().is_some() {
            context.step.defer(Rest::Commit(requester, commit));
            return None;
        }
        Some(self.finish_commit(&commit, context.step).map_or(Outcome::NotFound, |()| Outcome::Done))
    }

    /// Takes the rejected messages of one run, or of the tail, out of the group. `None` if the replica has to supply them first.
    fn reject_some(&mut self, commit: &mut Committing, context: &mut Context<'_>) -> Option<()> {
        let (Reader { partition: id, group: name, .. }, from) = (&commit.reader, *commit.unread.keys().next()?);
        let MessageQueues { partitions, totals, .. } = self;
        let partition = partitions.get_mut(id)?;
        let queue = partition.queue.clone();
        if queue.declaration.group(name)?.dead_letter_queue.is_none() {
            partition.groups.get_mut(name)?.end(
                Cause::Rejected,
                std::mem::take(&mut commit.unread).len() as u64,
                totals,
            );
            return Some(());
        }
        let items = context.step.segment_io.read(partition.log.part_from(Start::Offset(from)), totals.segments())?;
        context.step.work += items.len();
        let later = commit.unread.split_off(&items.last().map_or(u64::MAX, |last| last.offset + 1));
        let (reasons, mut letters) = (std::mem::replace(&mut commit.unread, later), Vec::new());
        // A message that has expired meanwhile was counted as such.
        for item in items.iter().filter(|item| !partition.sweep.removed.contains(item.offset)) {
            let Some(reason) = reasons.get(&item.offset) else { continue };
            if context.step.version.has_rejection_marks() {
                partition.groups.get_mut(name)?.rejected.insert(item.offset, 0);
            }
            let message = item.message.decode();
            letters.push((Origin::of(&message, partition.message_id(item.offset), item.at_ms), message, reason));
        }
        partition.groups.get_mut(name)?.end(Cause::DeadLettered, letters.len() as u64, totals);
        for (origin, message, reason) in letters {
            self.send_dead_letter((&queue.declaration, name), message, origin, Some(reason), context);
        }
        Some(())
    }

    fn finish_commit(&mut self, Committing { reader, span, rejected, .. }: &Committing, step: &mut Step) -> Option<()> {
        let MessageQueues { partitions, totals, changed, .. } = self;
        let partition = partitions.get_mut(&reader.partition)?;
        let position = partition.groups.get(&reader.group)?.state.next;
        let held = partition.held_from(position).items.saturating_sub(partition.held_from(span.next).items) as u64;
        // Expired messages count here only if no sweep has counted them, and no other group has yet to pass them.
        let is_last =
            partition.groups.iter().all(|(name, other)| *name == reader.group || other.state.next >= span.next);
        let expired = if is_last { span.expired.min(held.saturating_sub(span.entries)) } else { 0 };
        let group = partition.groups.get_mut(&reader.group)?;
        group.end(Cause::Acknowledged, span.entries.min(held).saturating_sub(*rejected), totals);
        group.state.failed += rejected;
        group.forget_below(span.next, totals);
        group.progress.committed = span.next;
        partition.end(Cause::Expired, expired, totals);
        step.work += partition.log.work();
        changed.insert(reader.partition);
        Some(())
    }
}
