//! Reads the retained messages of a session's next filters at once, if they have no wildcards: each would take several round trips
//! for one message at most.
//!
//! The answers come in any order, and wait here for their turn. Together they are no larger than one page of a wildcard's messages;
//! a further one is dropped and read again.

use std::collections::BTreeMap;

use mqtt_model::message::Message;
use mqtt_shard::limits::{RETAINED_PAGE_BYTES_MAX, RETAINED_PAGE_ITEMS_MAX};

use super::retained_reads::Page;

/// A round has at most so many times the topics of the one before: their messages may be large.
const GROWTH: usize = 8;

/// One round of requests.
#[derive(Debug, Default)]
pub(crate) struct ReadAhead {
    /// The number of the read, by the token of its unanswered request.
    asked: BTreeMap<u32, u64>,
    /// By the number of the read.
    answers: BTreeMap<u64, Page>,
    /// All answers of the round, also dropped ones.
    answered: usize,
    answered_bytes: usize,
}

impl ReadAhead {
    /// Ends the round. Returns the number of topics for the next, whose messages should fill half a page.
    pub(crate) fn end_round(&mut self) -> usize {
        let ReadAhead { answered, answered_bytes, .. } = std::mem::take(self);
        let fitting = (answered * RETAINED_PAGE_BYTES_MAX / 2).checked_div(answered_bytes).unwrap_or(usize::MAX);
        fitting.min(answered.max(1) * GROWTH).clamp(1, RETAINED_PAGE_ITEMS_MAX)
    }

    pub(super) fn ask(&mut self, token: u32, number: u64) {
        self.asked.insert(token, number);
    }

    pub(super) fn is_asked(&self, number: u64) -> bool {
        self.asked.values().any(|asked| *asked == number)
    }

    /// Counts an answer. Returns it unless it was asked for here.
    pub(crate) fn answered(&mut self, page: Page) -> Option<Page> {
        let has_room = self.answered_bytes < RETAINED_PAGE_BYTES_MAX;
        self.answered += 1;
        self.answered_bytes += page.bytes();
        let Some(number) = self.asked.remove(&page.token) else { return Some(page) };
        self.answers.extend(has_room.then_some((number, page)));
        None
    }

    pub(super) fn take(&mut self, number: u64) -> Option<Page> {
        self.answers.remove(&number)
    }

    pub(super) fn messages(&self) -> impl Iterator<Item = &Message> {
        self.answers.values().flat_map(|page| &page.messages)
    }
}

#[cfg(test)]
mod tests {
    use mqtt_model::message::MessageFields;

    use super::*;

    /// A round of so many answers of this size; returns how many are kept.
    fn round(ahead: &mut ReadAhead, topics: u32, bytes: usize) -> usize {
        for token in 0..topics {
            ahead.ask(token, u64::from(token));
            let message = Message::new(MessageFields { payload: vec![0; bytes].into(), ..Default::default() });
            assert!(ahead.answered(Page { token, messages: vec![message], next: None }).is_none());
        }
        ahead.messages().count()
    }

    #[test]
    fn rounds_of_small_messages_grow_to_a_page() {
        let mut ahead = ReadAhead::default();
        assert_eq!(ahead.end_round(), 8);
        assert_eq!((round(&mut ahead, 8, 1), ahead.end_round()), (8, 64));
        assert_eq!(round(&mut ahead, 64, 1), 64);
        assert!((128..=RETAINED_PAGE_ITEMS_MAX).contains(&ahead.end_round()));
    }

    #[test]
    fn k9_of_large_messages_one_is_kept_and_the_next_is_read_alone() {
        let mut ahead = ReadAhead::default();
        assert_eq!((round(&mut ahead, 8, RETAINED_PAGE_BYTES_MAX), ahead.end_round()), (1, 1));
    }
}
