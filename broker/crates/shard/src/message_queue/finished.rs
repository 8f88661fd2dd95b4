//! The messages of a partition that all groups have finished, wherever they lie. From cluster version 5 on they leave also from behind
//! unfinished ones.
//!
//! Nothing is recorded at an acknowledgement: a message is finished if every group has read it and none has it in its window or parked.

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::flow::Amount;

use super::offsets::Offsets;
use super::partition::Partition;
use crate::backlog::run::Run;
use crate::legacy::Capabilities;
use crate::limits;
use crate::queue::{Cause, QueueTotals};

/// History behind an unfinished message gives way in so many parts at most, since finding it takes a walk.
const HISTORY_PARTS: usize = 16;

impl Partition {
    /// The offset below which all groups have read the messages.
    pub(super) fn read_to(&self) -> u64 {
        self.groups.values().map(|group| group.state.next).min().unwrap_or(self.log.first())
    }

    /// The messages that are not removed.
    pub(super) fn held(&self) -> Amount {
        less(self.log.amount(), self.sweep.removed.amount())
    }

    /// Those from an offset on.
    pub(super) fn held_from(&self, offset: u64) -> Amount {
        less(self.held(), self.held_below(offset))
    }

    fn held_below(&self, offset: u64) -> Amount {
        let stored = Amount { items: self.log.count_below(offset) as usize, bytes: self.log.bytes_below(offset) };
        less(stored, self.sweep.removed.within(0..offset))
    }

    /// The messages that some group has not finished; without groups, all.
    pub(super) fn unfinished(&self) -> Amount {
        self.held_from(self.read_to()) + self.begun().amount()
    }

    /// Whether a message of the backlog is one of those.
    pub(super) fn is_unfinished(&self, offset: u64) -> bool {
        !self.sweep.removed.contains(offset)
            && (self.groups.is_empty() || self.groups.values().any(|group| group.needs(offset)))
    }

    /// The messages that are unfinished or history. Users see no others, though they may not have left yet.
    pub(super) fn kept(&self) -> Amount {
        if self.keeps_history() { self.held() } else { self.unfinished() }
    }

    /// Whether a message of the backlog is one of those.
    pub(super) fn is_kept(&self, offset: u64) -> bool {
        if self.keeps_history() { !self.sweep.removed.contains(offset) } else { self.is_unfinished(offset) }
    }

    /// The unfinished messages that all groups have read.
    fn begun(&self) -> Offsets {
        let (mut begun, read_to) = (Offsets::default(), self.read_to());
        for group in self.groups.values() {
            begun.merge(group.parked.offsets(), read_to);
            let window = group.window().iter().take_while(|(offset, _)| *offset < read_to);
            window.for_each(|(offset, job)| begun.insert(offset, job.queued.size()));
        }
        begun
    }

    /// The messages that the group with the lowest position has finished: a cheap upper bound of those that all have.
    pub(super) fn finished_at_most(&self) -> Amount {
        let slowest = self.groups.values().min_by_key(|group| (group.state.next, group.finished_to()));
        slowest.map_or(Amount::default(), |group| less(self.held_below(group.state.next), group.begun()))
    }

    fn finished(&self) -> Amount {
        less(self.held(), self.unfinished())
    }

    /// The size of the messages that are kept although all groups have finished them, exact to one run.
    pub(super) fn history_bytes(&self) -> usize {
        if !self.keeps_history() {
            return 0;
        }
        let front = self.held_below(self.acknowledged_to()).bytes;
        if self.finished_at_most().bytes < front + limits::RUN_BYTES_MAX { front } else { self.finished().bytes }
    }

    /// Drops so much of the oldest history, or up to a run more: a part of a run would free no disk.
    pub(super) fn drop_history(&mut self, mut bytes: usize, totals: &mut QueueTotals) {
        while let Some(run) = self.log.oldest_run().filter(|run| bytes > 0 && run.span().end <= self.acknowledged_to())
        {
            bytes = bytes.saturating_sub(run.amount().bytes);
            self.drop_below(run.span().end, totals);
        }
        self.remove_finished(bytes, totals);
    }

    /// Shrinks by so much: by finished messages, and then by the oldest, which count as dropped. Before version 6 these are whole runs.
    pub(super) fn drop_oldest(&mut self, bytes: usize, version: ClusterVersion, totals: &mut QueueTotals) {
        let (unfinished, left) = (self.unfinished().items, self.log.amount().bytes.saturating_sub(bytes));
        self.remove_finished(self.held().bytes.saturating_sub(left), totals);
        while self.held().bytes > left {
            let excess = if version.has_holder_rule() { self.held().bytes - left } else { usize::MAX };
            let first_kept = |run: &Run| {
                let Amount { items, bytes } = run.amount();
                run.offsets().nth((excess.min(bytes) * items / bytes.max(1)).max(1)).unwrap_or(run.span().end)
            };
            self.drop_below(self.log.oldest_run().map_or(self.log.first() + 1, first_kept), totals);
        }
        self.end(Cause::OldSpaceRule, (unfinished - self.unfinished().items) as u64, totals);
    }

    /// Removes finished messages for a new one. False if there are none.
    pub(super) fn give_way(&mut self, totals: &mut QueueTotals) -> bool {
        let (before, finished) = (self.held().items, self.finished_at_most());
        if finished.items > 0 {
            let bytes = if self.keeps_history() { self.finished().bytes / HISTORY_PARTS + 1 } else { usize::MAX };
            self.remove_finished(bytes, totals);
        }
        self.held().items < before
    }

    /// Removes all finished messages, unless the queue keeps a history.
    pub(super) fn discard_finished(&mut self, totals: &mut QueueTotals) {
        if !self.keeps_history() {
            self.give_way(totals);
        }
    }

    /// Applies the queue's `keep` to the finished messages behind an unfinished one. Their times of acknowledgement are not known, so
    /// it notes which are finished now, and removes those when the time has passed.
    pub(super) fn trim_finished(&mut self, now_ms: u64, totals: &mut QueueTotals) {
        self.discard_finished(totals);
        if let Some((_, below, mut spared)) = self.sweep.mark.take_if(|(at_ms, ..)| *at_ms <= now_ms) {
            spared.merge(&self.begun(), below);
            self.remove_all_but(spared, below.min(self.read_to()), usize::MAX, totals);
        }
        if self.finished_at_most().items <= self.held_below(self.acknowledged_to()).items {
            return;
        }
        if let Some(keep_bytes) = self.share_of(self.queue.declaration.keep_bytes) {
            self.remove_finished(self.finished().bytes.saturating_sub(keep_bytes as usize), totals);
        }
        if let Some(seconds) = self.queue.declaration.keep_seconds
            && self.sweep.mark.is_none()
            && self.finished().items > 0
        {
            self.sweep.mark = Some((now_ms + seconds * 1000, self.read_to(), self.begun()));
        }
    }

    fn remove_finished(&mut self, bytes: usize, totals: &mut QueueTotals) {
        self.remove_all_but(self.begun(), self.read_to(), bytes, totals);
    }

    /// Removes so many bytes of the oldest messages below an offset, except the `spared` ones, without reading any.
    fn remove_all_but(&mut self, mut spared: Offsets, below: u64, mut bytes: usize, totals: &mut QueueTotals) {
        spared.merge(&self.sweep.removed, below);
        let (mut index, mut removed_below) = (0, 0);
        while let Some(run) = self.log.runs().get(index).filter(|run| bytes > 0 && run.span().start < below) {
            let others = less(run.amount(), spared.within(run.span()));
            if others == run.amount() && run.span().end <= below && others.bytes <= bytes {
                (bytes, removed_below) = (bytes - others.bytes, run.span().end);
                self.keep_in_run(index, &[], totals);
                continue;
            }
            if let Some(mean) = others.bytes.checked_div(others.items) {
                let offsets = run.offsets().filter(|offset| *offset < below && !spared.contains(*offset));
                for offset in offsets.take(bytes.div_ceil(mean.max(1))) {
                    self.sweep.removed.insert(offset, mean);
                    (bytes, removed_below) = (bytes.saturating_sub(mean), offset + 1);
                }
            }
            index += 1;
        }
        let mut next = 0;
        for (offset, queued) in self.log.tail().take_while(|(offset, _)| *offset < below) {
            if next <= offset {
                next = spared.next_absent(offset);
            }
            if next == offset && bytes > 0 {
                self.sweep.removed.insert(offset, queued.size());
                (bytes, removed_below) = (bytes.saturating_sub(queued.size()), offset + 1);
            }
        }
        self.note_removal(removed_below);
        self.drop_below(self.log.first(), totals);
    }
}

/// Sizes within a run are estimates, so bytes may be left where no message is.
fn less(mut amount: Amount, part: Amount) -> Amount {
    amount -= part;
    if amount.items == 0 { Amount::default() } else { amount }
}
