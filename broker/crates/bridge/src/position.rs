//! How far a target is in one partition. The target stores it in the same transaction as the messages. Pure.
//!
//! Offsets alone do not tell what is written, since they go back when a broker is restored. Then the history changes, so a position has
//! the highest offset of each history.

use std::collections::BTreeMap;
use std::rc::Rc;

use mqtt_pages::{Id, Page, Resume};

use crate::limits::{COMMITTED_REJECTIONS_MAX, HISTORIES_MAX};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Position {
    /// The last seek that the target has seen.
    pub sought_at_ms: u64,
    /// The offset at which the target's next page begins.
    pub next: u64,
    /// Histories, the latest last, each with the highest offset that was written, filtered or rejected.
    pub histories: Vec<(u64, u64)>,
    /// The reasons of rejected messages, by offset and history. Without them, a crash before the PUBACK would lose the dead letters.
    pub rejected: BTreeMap<(u64, u64), Rc<str>>,
}

impl Position {
    /// What SUBSCRIBE says about a target with this position, or with none.
    pub(crate) fn resume(stored: Option<&Position>) -> Resume {
        stored.map_or(Resume::Empty, |stored| Resume::After { sought_at_ms: stored.sought_at_ms, next: stored.next })
    }

    /// Moves past a page, and leaves only those entries in it that the target does not have.
    pub(crate) fn pass(&mut self, page: &mut Page<'_>) {
        if page.sought_at_ms > self.sought_at_ms {
            // An administrator wants the messages again.
            *self = Position::default();
        }
        page.entries.retain(|entry| self.take(entry.place));
        // A page that only repeats messages does not take `next` back, since a predecessor may yet commit what it has written.
        let only_repeats = page.entries.is_empty() && page.sought_at_ms == self.sought_at_ms && self.next <= page.end;
        self.next = if only_repeats { self.next.max(page.next) } else { page.next };
        self.sought_at_ms = page.sought_at_ms;
        let committed = self.rejected.range(..(page.committed, 0)).count();
        for _ in COMMITTED_REJECTIONS_MAX..committed {
            self.rejected.pop_first();
        }
    }

    pub(crate) fn reject(&mut self, place: Id, reason: Rc<str>) {
        self.rejected.insert((place.offset, place.history), reason);
    }

    pub(crate) fn rejection(&self, place: Id) -> Option<&str> {
        self.rejected.get(&(place.offset, place.history)).map(Rc::as_ref)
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
