//! Consecutive pages of one partition on their way into the target, and what becomes of each of their messages.

use std::collections::HashSet;
use std::fmt;
use std::rc::Rc;

use bytes::Bytes;
use mqtt_pages::{Entry, Id, Page, PageError, REASON_BYTES_MAX};

use crate::evidence::{Evidence, Refusal};
use crate::limits::{BATCH_MESSAGES_MAX, REASONS_MAX};
use crate::mapping::{Message, Payload, Selection, Value};
use crate::position::Position;
use crate::target::Failure;

/// Bytes of a topic that an error quotes.
const TOPIC_BYTES_MAX: usize = 200;

pub(crate) struct Batch<'a> {
    pub partition: u16,
    /// The position that the target must still have.
    pub before: Option<&'a Position>,
    /// The position that it stores with the messages.
    pub after: Position,
    pub tally: Tally,
    /// It takes no further page when it has so many messages. A slow target lowers that, so that pages are acknowledged sooner.
    pub messages_max: usize,
    /// It hands out no more messages than these, even if it then ends within a page.
    pub tickets_max: usize,
    /// Whether the partition had messages beyond the pages that it has taken.
    pub is_followed: bool,
    /// The place of a message before which it ends. A batch that fails for a message sets it, if others come before that.
    pub end: Option<Id>,
    /// When the broker has made the last page that it has looked at.
    pub made_at_ms: Option<u64>,
    pub evidence: &'a Evidence,
    pages: &'a [Bytes],
    selection: &'a Selection,
    reasons: HashSet<Rc<str>>,
    /// The place of its first message.
    first: Option<Id>,
    /// The messages that were refused, and are not rejected so far.
    doubted: Vec<(Ticket<'a>, Refusal)>,
}

/// What a batch has done, if its target commits it.
#[derive(Default)]
pub(crate) struct Tally {
    /// The first so many of its pages.
    pub pages: usize,
    /// It has also written a part of the next page.
    pub ends_within_page: bool,
    pub written: u64,
    pub filtered: u64,
    /// Messages that the target had before.
    pub skipped: u64,
    /// The id and the reason of each.
    pub rejected: Vec<(Id, Rc<str>)>,
    /// What the user should correct, although the messages are written.
    pub warning: Option<&'static str>,
}

/// Names a message that was handed to a target.
#[derive(Clone, Copy, Default)]
pub(crate) struct Ticket<'a> {
    pub place: Id,
    pub id: Id,
    pub stored_at_ms: u64,
    pub topic: &'a str,
}

/// Hands a message to `take` if it meets the condition. `None`: it does not. An error is the reason of a dead letter.
pub(crate) fn map_entry<T>(
    entry: &Entry<'_>,
    selection: &Selection,
    take: impl FnOnce(&Message<'_>) -> Result<T, String>,
) -> Result<Option<T>, String> {
    let payload = Payload::new(entry.payload);
    let message = Message::new(entry, &payload, selection.each.as_ref());
    let holds = selection.condition.as_ref().map_or(Ok(true), |condition| condition.holds(&message));
    holds.map_err(|error| format!("where: {error}"))?.then(|| take(&message)).transpose()
}

/// Whether the list of `each` is empty. The target gets nothing of such a message, so it is no evidence that the target works.
fn has_empty_list(selection: &Selection, message: &Message<'_>) -> bool {
    match selection.each.as_ref().map(|each| each.evaluate(message)) {
        Some(Ok(Value::Json(list))) => list.strip_prefix('[').is_some_and(|rest| rest.trim_start().starts_with(']')),
        Some(Ok(Value::Times(times))) => times.is_empty(),
        _ => false,
    }
}

impl<'a> Batch<'a> {
    pub(crate) fn new(
        partition: u16,
        before: Option<&'a Position>,
        pages: &'a [Bytes],
        selection: &'a Selection,
        evidence: &'a Evidence,
    ) -> Batch<'a> {
        Batch {
            partition,
            before,
            after: before.cloned().unwrap_or_default(),
            tally: Tally::default(),
            // The elements of a message may be far larger than it is.
            messages_max: if selection.each.is_some() { 1 } else { BATCH_MESSAGES_MAX },
            tickets_max: usize::MAX,
            is_followed: false,
            end: None,
            made_at_ms: None,
            evidence,
            pages,
            selection,
            reasons: HashSet::new(),
            first: None,
            doubted: Vec::new(),
        }
    }

    /// Hands the messages that the target is to write to `take`, in order, and returns a ticket for each that it has taken. An error of
    /// `take` refuses its message. It is called once, and may leave pages for the next batch.
    pub(crate) fn map(
        &mut self,
        mut take: impl FnMut(&Message<'_>) -> Result<(), String>,
    ) -> Result<Vec<Ticket<'a>>, PageError> {
        self.filter_map(|message| take(message).map(Some))
    }

    /// As [`Batch::map`], but `take` gives `None` for a message with nothing to write, which is left out as by the condition.
    pub(crate) fn filter_map(
        &mut self,
        mut take: impl FnMut(&Message<'_>) -> Result<Option<()>, String>,
    ) -> Result<Vec<Ticket<'a>>, PageError> {
        let (mut tickets, mut messages, end) = (Vec::new(), 0, self.end.take());
        // The evidence against a message lies behind it.
        let messages_max = if self.evidence.has_doubts(self.partition) { usize::MAX } else { self.messages_max };
        for payload in self.pages {
            let (mut page, made_at_ms) = Page::decode_with_time(payload)?;
            self.made_at_ms = made_at_ms;
            // A seek forgets the rejections of the pages before it.
            let follows_seek = self.tally.pages > 0 && page.sought_at_ms != self.after.sought_at_ms;
            let ends = [end, self.place_after(&page, self.tickets_max - tickets.len())];
            let cut = page.entries.iter().position(|entry| ends.contains(&Some(entry.place)));
            if follows_seek || messages >= messages_max || cut == Some(0) {
                break;
            }
            if let Some(cut) = cut {
                let last = page.entries[cut - 1].place;
                (page.next, page.history) = (last.offset + 1, last.history);
                page.entries.truncate(cut);
            }
            let all = page.entries.len();
            self.is_followed = page.next < page.end;
            self.after.pass(&mut page);
            self.tally.skipped += (all - page.entries.len()) as u64;
            for entry in &page.entries {
                let Entry { place, stored_at_ms, topic, .. } = *entry;
                let ticket = Ticket { place, id: entry.id(), stored_at_ms, topic };
                self.first.get_or_insert(place);
                let taken = map_entry(entry, self.selection, |message| {
                    (!has_empty_list(self.selection, message)).then(|| take(message)).transpose().map(Option::flatten)
                });
                match taken.map(Option::flatten) {
                    Ok(Some(())) => tickets.push(ticket),
                    Ok(None) => self.tally.filtered += 1,
                    Err(reason) => self.judge(ticket, Refusal::of_content(reason)),
                }
            }
            if cut.is_some() {
                self.tally.ends_within_page = true;
                break;
            }
            (self.tally.pages, messages) = (self.tally.pages + 1, messages + all);
        }
        self.tally.written = tickets.len() as u64;
        Ok(tickets)
    }

    /// The target refuses a message that was taken. That is rejected, or doubted until the batch [concludes](Batch::conclude).
    pub(crate) fn refuse(&mut self, ticket: Ticket<'a>, refusal: Refusal) {
        self.tally.written -= 1;
        self.judge(ticket, refusal);
    }

    /// Rejects a message that was taken, and that the evidence has rejected.
    pub(crate) fn reject(&mut self, ticket: Ticket<'_>, reason: &str) {
        self.tally.written -= 1;
        self.record(ticket, reason);
    }

    /// Counts so many messages that were taken as filtered, because they would make a loop or have expired.
    pub(crate) fn leave_out(&mut self, count: usize) {
        self.tally.written -= count as u64;
        self.tally.filtered += count as u64;
    }

    /// The messages that are doubted so far.
    pub(crate) fn doubted(&self) -> impl ExactSizeIterator<Item = &Ticket<'a>> {
        self.doubted.iter().map(|(ticket, _)| ticket)
    }

    /// Rejects the doubted messages, or fails for the first that has to wait. The target has taken the `accepted` ones, if only in a
    /// transaction that is still open. Nothing may be committed before this.
    pub(crate) fn conclude<'t>(&mut self, accepted: impl Iterator<Item = &'t Ticket<'t>>) -> Result<(), Failure> {
        if let Some(newest) = accepted.map(|ticket| ticket.stored_at_ms).max() {
            self.evidence.accepted(newest);
        }
        let mut doubted = std::mem::take(&mut self.doubted);
        doubted.sort_by_key(|(ticket, _)| ticket.place.offset);
        let mut waiting = None;
        for (ticket, refusal) in doubted {
            match self.evidence.rejects(&ticket, &refusal.cause) {
                true => self.record(ticket, &refusal.words),
                false => _ = waiting.get_or_insert((ticket, refusal)),
            }
        }
        waiting.map_or(Ok(()), |(ticket, refusal)| Err(self.wait_at(&ticket, self.evidence.explain(&ticket, &refusal))))
    }

    /// The failure for a message that has to wait.
    pub(crate) fn wait_at(&mut self, ticket: &Ticket<'_>, why: String) -> Failure {
        self.end_before(ticket);
        Failure::Refused(why)
    }

    /// The write has succeeded, so no message of the batch is doubted any more.
    pub(crate) fn close(&self) {
        self.evidence.forget(self.partition, self.after.next);
    }

    /// Has the reader try the messages before this one without it.
    fn end_before(&mut self, ticket: &Ticket<'_>) {
        self.end = Some(ticket.place).filter(|place| self.first != Some(*place));
    }

    /// The place of the message that follows so many of a page, without counting those that the target has.
    fn place_after(&self, page: &Page<'_>, count: usize) -> Option<Id> {
        let mut page = (count < page.entries.len()).then(|| page.clone())?;
        self.after.clone().pass(&mut page);
        page.entries.get(count).map(|entry| entry.place)
    }

    fn judge(&mut self, ticket: Ticket<'a>, refusal: Refusal) {
        match !self.evidence.doubt(&ticket, &refusal.cause) && self.evidence.rejects(&ticket, &refusal.cause) {
            true => self.record(ticket, &refusal.words),
            false => self.doubted.push((ticket, refusal)),
        }
    }

    fn record(&mut self, Ticket { place, id, .. }: Ticket<'_>, reason: &str) {
        let mut reason = &reason[..reason.floor_char_boundary(REASON_BYTES_MAX)];
        if self.reasons.len() >= REASONS_MAX && !self.reasons.contains(reason) {
            // What comes before the first colon names the column or the condition, and quotes no value.
            reason = reason.split(':').next().unwrap_or(reason);
        }
        let reason = self.reasons.get(reason).cloned().unwrap_or_else(|| reason.into());
        self.reasons.insert(reason.clone());
        self.after.reject(place, id, reason.clone());
        self.tally.rejected.push((id, reason));
    }
}

impl fmt::Display for Ticket<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "message {} on {}", self.id, &self.topic[..self.topic.floor_char_boundary(TOPIC_BYTES_MAX)])
    }
}
