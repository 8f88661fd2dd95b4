//! A session that reads a partition in pages: its pages in flight, and what to ask for or to commit next.

use std::collections::VecDeque;
use std::sync::Arc;

use mqtt_model::identity::ShardId;
use mqtt_pages::Rejection;
use mqtt_shard::message_queue::pages::{self, Span};

use crate::limits::{READER_BYTES_IN_FLIGHT_MAX, READER_PAGES_IN_FLIGHT_MAX, READER_RETRY_TICKS};

/// The only subscription of a reader's session.
#[derive(Debug)]
pub(crate) struct Reader {
    /// The topic filter, and the topic of the pages.
    pub topic: Arc<str>,
    /// The number that the answers to its requests repeat.
    pub number: u64,
    /// The packet id of its SUBSCRIBE.
    pub packet_id: u16,
    /// The subscription identifier.
    pub identifier: Option<u32>,
    /// What it asks of its group.
    pub terms: pages::Terms,
    /// It opens and commits nothing, so a PUBACK only makes room for the next page.
    pub peeks: bool,
    /// `None` until the catalog has come.
    pub source: Option<ReaderSource>,
    /// The rules have allowed it to read that.
    pub is_admitted: bool,
    /// `None` until SUBACK.
    pub pages: Option<Pages>,
    /// The client has unsubscribed. It may still acknowledge the pages that it has.
    pub has_unsubscribed: bool,
}

/// The partition of a reader.
#[derive(Debug)]
pub(crate) struct ReaderSource {
    pub shard: ShardId,
    pub reader: pages::Reader,
    /// The number of the queue's partitions.
    pub partitions: u16,
    /// The client must be allowed to read all that these match.
    pub filters: Vec<Arc<str>>,
    /// Whether the group has a dead-letter queue.
    pub has_dead_letters: bool,
    /// Whether it has declared that rejected messages are discarded.
    pub discards: bool,
}

/// The pages that were sent and are not committed.
#[derive(Debug, Default)]
pub(crate) struct Pages {
    /// The oldest first.
    sent: VecDeque<SentPage>,
    bytes: usize,
    /// The offset at which the next page begins.
    next: u64,
    last_packet_id: u16,
    /// The tick at which the next page was last asked for, while it has not come.
    asked_at: Option<u32>,
    /// So many pages are in the commit that has no answer yet.
    committing: usize,
    /// No commit begins before this tick.
    paused_until: u32,
}

#[derive(Debug)]
struct SentPage {
    packet_id: u16,
    span: Span,
    bytes: usize,
    /// The offsets of its entries.
    offsets: Vec<u64>,
    /// `None` until its PUBACK.
    rejections: Option<Vec<Rejection>>,
}

impl Reader {
    /// The size of its pages in flight.
    pub(crate) fn bytes_in_flight(&self) -> usize {
        self.pages.as_ref().map_or(0, |pages| pages.bytes)
    }
}

impl Pages {
    pub(crate) fn beginning_at(next: u64) -> Pages {
        Pages { next, ..Pages::default() }
    }

    /// The offset of the page to ask for now, if there is room for one. A query may get lost, so it is repeated.
    pub(crate) fn next_query(&mut self, receive_maximum: u16, now: u32) -> Option<u64> {
        let pages_max = READER_PAGES_IN_FLIGHT_MAX.min(receive_maximum.into());
        let has_room = self.sent.len() < pages_max && self.bytes < READER_BYTES_IN_FLIGHT_MAX;
        (has_room && self.asked_at.is_none_or(|at| now >= at + READER_RETRY_TICKS)).then(|| {
            self.asked_at = Some(now);
            self.next
        })
    }

    /// Whether this page was asked for. A repeated query may have two answers.
    pub(crate) fn awaits(&self, span: &Span) -> bool {
        self.asked_at.is_some() && span.from == self.next
    }

    /// Adds the page that was awaited, and returns its packet id.
    pub(crate) fn send(&mut self, span: Span, bytes: usize, offsets: Vec<u64>) -> u16 {
        // Pages leave in order, so an id is free long before it comes again.
        self.last_packet_id = self.last_packet_id % u16::MAX + 1;
        (self.next, self.asked_at, self.bytes) = (span.next, None, self.bytes + bytes);
        self.sent.push_back(SentPage { packet_id: self.last_packet_id, span, bytes, offsets, rejections: None });
        self.last_packet_id
    }

    /// Handles a PUBACK, unless no page waits for it. Fails with a rejected offset that is outside of the page.
    pub(crate) fn acknowledge(&mut self, packet_id: u16, mut rejections: Vec<Rejection>) -> Result<(), u64> {
        let is_its = |page: &&mut SentPage| page.packet_id == packet_id && page.rejections.is_none();
        let Some(page) = self.sent.iter_mut().find(is_its) else { return Ok(()) };
        let mut is_rejected = vec![false; if rejections.is_empty() { 0 } else { page.offsets.len() }];
        for Rejection { offsets, .. } in &mut rejections {
            if let Some(outside) = offsets.iter().find(|offset| !(page.span.from..page.span.next).contains(offset)) {
                return Err(*outside);
            }
            // A reader repeats its rejections after a failure, and such a message may have expired since.
            let place_of = |offset: &u64| page.offsets.binary_search(offset);
            offsets.retain(|offset| place_of(offset).is_ok_and(|at| !std::mem::replace(&mut is_rejected[at], true)));
        }
        rejections.retain(|rejection| !rejection.offsets.is_empty());
        page.rejections = Some(rejections);
        Ok(())
    }

    /// The commit to begin now: of the oldest pages that are acknowledged. It ends with the first that has rejections, which bounds
    /// its dead letters.
    pub(crate) fn next_commit(&mut self, now: u32) -> Option<(Span, Vec<Rejection>)> {
        if self.committing > 0 || now < self.paused_until {
            return None;
        }
        let mut commit: Option<(Span, Vec<Rejection>)> = None;
        for (page, rejections) in self.sent.iter().map_while(|page| Some((page, page.rejections.as_ref()?))) {
            commit = Some((commit.map_or(page.span, |(span, _)| span.and(page.span)), rejections.clone()));
            self.committing += 1;
            if !rejections.is_empty() {
                break;
            }
        }
        commit
    }

    /// The commit was applied.
    pub(crate) fn committed(&mut self) {
        self.bytes -= self.sent.drain(..std::mem::take(&mut self.committing)).map(|page| page.bytes).sum::<usize>();
    }

    /// The shard had no room for the commit, which is repeated later.
    pub(crate) fn postpone_commit(&mut self, now: u32) {
        (self.committing, self.paused_until) = (0, now + READER_RETRY_TICKS);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn span(from: u64, next: u64) -> Span {
        Span { from, next, history: 7, entries: next - from, expired: 0 }
    }

    /// Sends pages of ten messages while there is room, and returns their packet ids.
    fn fill(pages: &mut Pages, receive_maximum: u16, bytes: usize) -> Vec<u16> {
        let send = || {
            let from = pages.next_query(receive_maximum, 0)?;
            Some(pages.send(span(from, from + 10), bytes, (from..from + 10).collect()))
        };
        std::iter::from_fn(send).collect()
    }

    fn rejection(offsets: &[u64]) -> Vec<Rejection> {
        vec![Rejection { offsets: offsets.to_vec(), reason: "bad".into() }]
    }

    #[test]
    fn k9_pages_are_in_flight_until_their_commit_within_three_bounds() {
        assert_eq!(fill(&mut Pages::default(), u16::MAX, 1).len(), READER_PAGES_IN_FLIGHT_MAX);
        assert_eq!(fill(&mut Pages::default(), u16::MAX, READER_BYTES_IN_FLIGHT_MAX / 4).len(), 4);
        let mut pages = Pages::default();
        assert_eq!(fill(&mut pages, 2, 1), [1, 2]);
        pages.acknowledge(1, Vec::new()).unwrap();
        assert!(pages.next_commit(0).is_some() && fill(&mut pages, 2, 1).is_empty());
        pages.committed();
        assert_eq!(fill(&mut pages, 2, 1), [3]);
    }

    #[test]
    fn commits_are_in_page_order_and_end_with_rejections() {
        let mut pages = Pages::default();
        fill(&mut pages, 3, 1);
        assert_eq!(pages.acknowledge(2, rejection(&[20])), Err(20));
        pages.acknowledge(2, rejection(&[11, 11])).unwrap();
        pages.acknowledge(3, Vec::new()).unwrap();
        assert_eq!(pages.next_commit(0), None);
        pages.acknowledge(1, Vec::new()).unwrap();
        assert_eq!((pages.next_commit(0), pages.next_commit(0)), (Some((span(0, 20), rejection(&[11]))), None));
        pages.postpone_commit(0);
        assert_eq!(pages.next_commit(1), None);
        assert_eq!(pages.next_commit(READER_RETRY_TICKS), Some((span(0, 20), rejection(&[11]))));
        pages.committed();
        assert_eq!(pages.next_commit(READER_RETRY_TICKS), Some((span(20, 30), Vec::new())));
    }

    #[test]
    fn a_query_is_repeated_and_only_its_first_answer_counts() {
        let mut pages = Pages::beginning_at(5);
        assert_eq!([0, 1, READER_RETRY_TICKS].map(|now| pages.next_query(9, now)), [Some(5), None, Some(5)]);
        assert!(pages.awaits(&span(5, 6)));
        pages.send(span(5, 6), 1, vec![5]);
        assert!(pages.next_query(9, 0) == Some(6) && !pages.awaits(&span(5, 7)));
    }
}
