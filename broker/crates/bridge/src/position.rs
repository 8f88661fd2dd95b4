//! How far a target is in one partition. The target stores it in the same transaction as the messages. Pure.
//!
//! Offsets alone do not tell what is written, since they go back when a broker is restored. Then the history changes, so a position has
//! the highest offset of each history.

use std::collections::BTreeMap;
use std::rc::Rc;

use mqtt_pages::{Id, Page, Resume};

use crate::limits::{COMMITTED_REJECTIONS_MAX, HISTORIES_MAX};

/// In place of a reason: the message was a dead letter, and the target has got it through a redrive.
const REDRIVEN: &str = "";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Position {
    /// The last seek that the target has seen.
    pub sought_at_ms: u64,
    /// The offset at which the target's next page begins.
    pub next: u64,
    /// Histories, the latest last, each with the highest offset that the target has passed, with a message or without.
    pub histories: Vec<(u64, u64)>,
    /// The reasons of rejected messages, by offset and history. Without them, a crash before the PUBACK would lose the dead letters.
    /// Messages that were [`REDRIVEN`] are here too, since a restored broker has their dead letters again.
    pub rejected: BTreeMap<(u64, u64), Rc<str>>,
}

impl Position {
    /// What SUBSCRIBE says about a target with this position, or with none.
    pub(crate) fn resume(stored: Option<&Position>) -> Resume {
        let Some(Position { sought_at_ms, histories, .. }) = stored else { return Resume::Empty };
        let histories = histories.iter().map(|(history, highest)| (*history, highest.saturating_add(1))).collect();
        Resume::After { sought_at_ms: *sought_at_ms, histories }
    }

    /// Moves past a page, and leaves only those entries in it that the target does not have.
    pub(crate) fn pass(&mut self, page: &mut Page<'_>) {
        if page.sought_at_ms > self.sought_at_ms {
            self.follow_seek(page.committed);
        }
        page.entries.retain(|entry| self.take(entry.place) && self.take_redriven(entry.place, entry.id()));
        // The page may end with messages that have expired or are for another group.
        self.take(Id { history: page.history, offset: page.next.saturating_sub(1), ..Id::default() });
        // A page that only repeats messages does not take `next` back, since a predecessor may yet commit what it has written.
        let only_repeats = page.entries.is_empty() && page.sought_at_ms == self.sought_at_ms && self.next <= page.end;
        self.next = if only_repeats { self.next.max(page.next) } else { page.next };
        self.sought_at_ms = page.sought_at_ms;
        let committed = self.rejected.range(..(page.committed, 0)).count();
        for _ in COMMITTED_REJECTIONS_MAX..committed {
            self.rejected.pop_first();
        }
    }

    /// `id` differs from `place` if the message was redriven.
    pub(crate) fn reject(&mut self, place: Id, id: Id, reason: Rc<str>) {
        if let Some(earlier) =
            self.rejected.get_mut(&(id.offset, id.history)).filter(|_| id.partition == place.partition)
        {
            earlier.clone_from(&reason);
        }
        self.rejected.insert((place.offset, place.history), reason);
    }

    pub(crate) fn rejection(&self, place: Id) -> Option<&str> {
        self.rejected.get(&(place.offset, place.history)).map(Rc::as_ref).filter(|reason| *reason != REDRIVEN)
    }

    /// An administrator wants the messages from an offset on again. The histories below it stay, for a broker that is restored to them.
    fn follow_seek(&mut self, offset: u64) {
        let below = |(history, highest): &(u64, u64)| Some((*history, offset.checked_sub(1)?.min(*highest)));
        *self = Position { histories: self.histories.iter().filter_map(below).collect(), ..Position::default() };
    }

    /// False if an earlier redrive has brought the message. Only ids of this partition count: a dead-letter queue has others, and may
    /// have them several times.
    fn take_redriven(&mut self, place: Id, id: Id) -> bool {
        let Id { history, partition, offset } = id;
        let is_own =
            id != place && partition == place.partition && self.histories.iter().any(|(known, _)| *known == history);
        !is_own || self.rejected.insert((offset, history), REDRIVEN.into()).is_none_or(|before| &*before != REDRIVEN)
    }

    /// Whether the message is new to the target, which has it from now on.
    fn take(&mut self, Id { history, offset, .. }: Id) -> bool {
        match self.histories.iter().rposition(|(known, _)| *known == history) {
            Some(index) if self.histories[index].1 >= offset => return false,
            Some(index) => _ = self.histories.remove(index),
            None if self.histories.len() >= HISTORIES_MAX => {
                let (oldest, _) = self.histories.remove(0);
                self.rejected.retain(|(_, history), _| *history != oldest);
            }
            None => {}
        }
        self.histories.push((history, offset));
        true
    }
}

#[cfg(test)]
mod tests;
