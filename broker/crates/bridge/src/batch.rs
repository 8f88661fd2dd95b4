//! Consecutive pages of one partition on their way into the target, and what becomes of each of their messages.

use std::collections::HashSet;
use std::rc::Rc;

use bytes::Bytes;
use mqtt_pages::{Entry, Id, Page, PageError, REASON_BYTES_MAX};

use crate::limits::{BATCH_MESSAGES_MAX, REASONS_MAX};
use crate::mapping::{Expression, Message, text_of};
use crate::position::Position;

pub(crate) struct Batch<'a> {
    pub partition: u16,
    /// The position that the target must still have.
    pub before: Option<&'a Position>,
    /// The position that it stores with the messages.
    pub after: Position,
    pub tally: Tally,
    /// It takes no further page when it has so many messages. A slow target lowers that, so that pages are acknowledged sooner.
    pub messages_max: usize,
    /// Whether the partition had messages beyond the pages that it has taken.
    pub is_followed: bool,
    pages: &'a [Bytes],
    condition: Option<&'a Expression>,
    reasons: HashSet<Rc<str>>,
}

/// What a batch has done, if its target commits it.
#[derive(Default)]
pub(crate) struct Tally {
    /// The first so many of its pages.
    pub pages: usize,
    pub written: u64,
    pub filtered: u64,
    /// Messages that the target had before.
    pub skipped: u64,
    /// The id and the reason of each.
    pub rejected: Vec<(Id, Rc<str>)>,
}

/// Names a message that was handed to a target.
#[derive(Clone, Copy)]
pub(crate) struct Ticket {
    place: Id,
    id: Id,
}

/// Hands a message to `take` if it meets the condition. `None`: it does not. An error is the reason of a dead letter.
pub(crate) fn map_entry<T>(
    entry: &Entry<'_>,
    condition: Option<&Expression>,
    take: impl FnOnce(&Message<'_>) -> Result<T, String>,
) -> Result<Option<T>, String> {
    let text = text_of(entry.payload);
    let message = Message::new(entry, text.as_deref());
    let holds = condition.map_or(Ok(true), |condition| condition.holds(&message));
    holds.map_err(|error| format!("where: {error}"))?.then(|| take(&message)).transpose()
}

impl<'a> Batch<'a> {
    pub(crate) fn new(
        partition: u16,
        before: Option<&'a Position>,
        pages: &'a [Bytes],
        condition: Option<&'a Expression>,
    ) -> Batch<'a> {
        let (after, tally, reasons) = (before.cloned().unwrap_or_default(), Tally::default(), HashSet::new());
        let (messages_max, is_followed) = (BATCH_MESSAGES_MAX, false);
        Batch { partition, before, after, tally, messages_max, is_followed, pages, condition, reasons }
    }

    /// Hands the messages that the target is to write to `take`, in order, and returns a ticket for each that it has taken. An error of
    /// `take` rejects its message. It is called once, and may leave pages for the next batch.
    pub(crate) fn map(
        &mut self,
        mut take: impl FnMut(&Message<'_>) -> Result<(), String>,
    ) -> Result<Vec<Ticket>, PageError> {
        let (mut tickets, mut messages) = (Vec::new(), 0);
        for payload in self.pages {
            let mut page = Page::decode(payload)?;
            // A seek forgets the rejections of the pages before it.
            let follows_seek = self.tally.pages > 0 && page.sought_at_ms != self.after.sought_at_ms;
            if follows_seek || messages >= self.messages_max {
                break;
            }
            let all = page.entries.len();
            self.is_followed = page.next < page.end;
            self.after.pass(&mut page);
            self.tally.skipped += (all - page.entries.len()) as u64;
            for entry in &page.entries {
                let ticket = Ticket { place: entry.place, id: entry.id() };
                match map_entry(entry, self.condition, &mut take) {
                    Ok(Some(())) => tickets.push(ticket),
                    Ok(None) => self.tally.filtered += 1,
                    Err(reason) => self.record(ticket, &reason),
                }
            }
            (self.tally.pages, messages) = (self.tally.pages + 1, messages + all);
        }
        self.tally.written = tickets.len() as u64;
        Ok(tickets)
    }

    /// Rejects a message that was taken, because the target refuses its content.
    pub(crate) fn reject(&mut self, ticket: Ticket, reason: &str) {
        self.tally.written -= 1;
        self.record(ticket, reason);
    }

    /// Counts so many messages that were taken as filtered, because they would make a loop or have expired.
    pub(crate) fn leave_out(&mut self, count: usize) {
        self.tally.written -= count as u64;
        self.tally.filtered += count as u64;
    }

    fn record(&mut self, Ticket { place, id }: Ticket, reason: &str) {
        let mut reason = &reason[..reason.floor_char_boundary(REASON_BYTES_MAX)];
        if self.reasons.len() >= REASONS_MAX && !self.reasons.contains(reason) {
            // What comes before the first colon names the column or the condition, and quotes no value.
            reason = reason.split(':').next().unwrap_or(reason);
        }
        let reason = self.reasons.get(reason).cloned().unwrap_or_else(|| reason.into());
        self.reasons.insert(reason.clone());
        self.after.reject(place, reason.clone());
        self.tally.rejected.push((id, reason));
    }
}
