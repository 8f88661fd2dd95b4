//! The reads of retained messages of this node's subscribers and administrators. Each asks a shard's leader for a page, repeatedly
//! until it answers. Only some requests are in flight to a shard; the others wait here, where they cost no time.
//! Deliberately absent: time and the network; `receiver` sends.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mqtt_model::identity::{ConnectionId, ShardId};
use mqtt_model::message::Message;
use mqtt_shard::{Page, RetainedPosition};

use crate::host::admin::Listing;
use crate::host::io::Keys;
use crate::limits::RETAINED_IN_FLIGHT_MAX;

/// Ticks for which a [`Bookmark`] is kept (10 s). A subscriber that continues later asks every remaining shard.
const BOOKMARK_TICKS: u32 = 20;

/// The receiver of the messages.
#[derive(Debug)]
pub(in crate::host) enum Reader {
    Subscriber { connection: ConnectionId, token: u32 },
    Administrator(Listing),
}

/// A request to the leader of a shard.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct PageRequest {
    pub shard: ShardId,
    /// Number of the read, which the answer repeats.
    pub read: u64,
    pub filter: Arc<str>,
    pub after: Option<Arc<str>>,
}

/// A page for its reader.
#[derive(Debug)]
pub(super) struct Answer {
    pub reader: Reader,
    pub filter: Arc<str>,
    pub messages: Vec<Message>,
    /// Where to continue; `None` after the last page.
    pub next: Option<RetainedPosition>,
}

#[derive(Debug, Default)]
pub(super) struct Reads {
    keys: Keys,
    waiting: BTreeMap<u64, Read>,
    /// The reads of subscribers, by the worker and slot of their connection.
    by_slot: BTreeSet<((u16, u32), u64)>,
    /// By [`Read::lane`].
    lanes: BTreeMap<(ShardId, bool), Lane>,
    /// By worker and slot.
    bookmarks: BTreeMap<(u16, u32), Bookmark>,
}

#[derive(Debug)]
struct Read {
    reader: Reader,
    filter: Arc<str>,
    place: RetainedPosition,
    /// The shards to read after that of `place`, the last one first.
    later: Vec<ShardId>,
    /// The read waits for a barrier.
    held: bool,
}

/// Reads that take turns at a shard.
#[derive(Debug, Default)]
struct Lane {
    queued: BTreeSet<u64>,
    /// Each with whether it was sent before the last [`Reads::tick`].
    in_flight: BTreeMap<u64, bool>,
}

/// Keeps the result of a survey until the subscriber asks for its next page.
#[derive(Debug)]
struct Bookmark {
    request: (ConnectionId, Arc<str>, RetainedPosition),
    later: Vec<ShardId>,
    ticks: u32,
}

impl Reads {
    pub(super) fn new(keys: Keys) -> Reads {
        Reads { keys, ..Reads::default() }
    }

    /// Drops and returns the reads of a connection's slot. Its next request replaces them, so the number of reads is limited by the
    /// number of connections (K9).
    pub(super) fn drop_earlier(&mut self, ConnectionId { worker, slot, .. }: ConnectionId) -> Vec<u64> {
        let earlier = self.by_slot.range(((worker, slot), 0)..=((worker, slot), u64::MAX));
        let earlier: Vec<u64> = earlier.map(|(_, read)| *read).collect();
        earlier.iter().for_each(|read| drop(self.remove(*read)));
        earlier
    }

    /// Adds a read of the messages that match `filter`, from `place` on. Returns its number; `None` if there can be no messages.
    pub(super) fn begin(
        &mut self,
        reader: Reader,
        filter: Arc<str>,
        mut place: RetainedPosition,
        shards: u16,
    ) -> Option<u64> {
        let last = shards.checked_sub(1)?;
        let later = if filter.contains(['+', '#']) {
            let all = || (place.shard.0..last).rev().map(|before| ShardId(before + 1)).collect();
            self.take_bookmark(&reader, &filter, &place).unwrap_or_else(all)
        } else {
            place.shard = ShardId::of_topic(&filter, shards);
            Vec::new()
        };
        Some(self.add(Read { reader, filter, place, later, held: false }))
    }

    /// A new read waits for a barrier.
    pub(super) fn hold(&mut self, read: u64) {
        self.waiting.entry(read).and_modify(|read| read.held = true);
    }

    /// Number of reads that wait for a barrier.
    pub(super) fn held(&self) -> usize {
        self.waiting.values().filter(|read| read.held).count()
    }

    /// The barrier of a read is over. Returns its filter if that concerns several shards.
    pub(super) fn release(&mut self, number: u64) -> Option<Arc<str>> {
        let read = self.waiting.get_mut(&number)?;
        read.held = false;
        (!read.later.is_empty()).then(|| read.filter.clone())
    }

    /// Lets a read ask for its page when its turn comes.
    pub(super) fn queue(&mut self, number: u64) {
        if let Some(read) = self.waiting.get(&number) {
            self.lanes.entry(read.lane()).or_default().queued.insert(number);
        }
    }

    /// Only these shards may have messages for a new read: queues it, or ends it if there are none.
    pub(super) fn narrow(&mut self, number: u64, shards: BTreeSet<ShardId>) -> Option<Answer> {
        self.waiting.get_mut(&number)?.later = shards.into_iter().rev().collect();
        self.answered(number, Page::default())
    }

    /// The requests whose turn has come.
    pub(super) fn next_requests(&mut self) -> Vec<PageRequest> {
        let mut requests = Vec::new();
        self.lanes.retain(|_, lane| {
            while lane.in_flight.len() < RETAINED_IN_FLIGHT_MAX
                && let Some(number) = lane.queued.pop_first()
            {
                lane.in_flight.insert(number, false);
                requests.extend(self.waiting.get(&number).map(|read| read.request(number)));
            }
            !lane.in_flight.is_empty()
        });
        requests
    }

    /// A leader has answered. `None` if the request was answered before, or if the page is empty and the read goes on.
    pub(super) fn answered(&mut self, number: u64, Page { messages, next: after }: Page) -> Option<Answer> {
        let mut read = self.remove(number)?;
        let shard = if after.is_some() { Some(read.place.shard) } else { read.later.pop() };
        let next = shard.map(|shard| RetainedPosition { shard, after });
        if let Some(place) = next.clone() {
            if messages.is_empty() {
                let number = self.add(Read { place, ..read });
                self.queue(number);
                return None;
            }
            if let Reader::Subscriber { connection, .. } = read.reader {
                let bookmark =
                    Bookmark { request: (connection, read.filter.clone(), place), later: read.later, ticks: 0 };
                self.bookmarks.insert((connection.worker, connection.slot), bookmark);
            }
        }
        Some(Answer { reader: read.reader, filter: read.filter, messages, next })
    }

    /// The requests in flight to the leader of a shard.
    pub(super) fn unanswered_by(&self, shard: ShardId) -> impl Iterator<Item = PageRequest> {
        let in_flight = self.lanes.range((shard, false)..=(shard, true)).flat_map(|(_, lane)| lane.in_flight.keys());
        in_flight.filter_map(|number| Some(self.waiting.get(number)?.request(*number)))
    }

    /// Called at intervals: returns the requests that were not answered since before the last call, and drops those of administrators
    /// that have gone.
    pub(super) fn tick(&mut self) -> Vec<PageRequest> {
        self.bookmarks.retain(|_, bookmark| {
            bookmark.ticks += 1;
            bookmark.ticks <= BOOKMARK_TICKS
        });
        let is_abandoned = |read: &Read| matches!(&read.reader, Reader::Administrator(list) if list.is_abandoned());
        let abandoned = self.waiting.iter().filter(|(_, read)| is_abandoned(read)).map(|(number, _)| *number);
        for number in abandoned.collect::<Vec<_>>() {
            self.remove(number);
        }
        let in_flight = self.lanes.values_mut().flat_map(|lane| &mut lane.in_flight);
        let unanswered = in_flight.filter_map(|(number, is_old)| std::mem::replace(is_old, true).then_some(*number));
        unanswered.filter_map(|number| Some(self.waiting.get(&number)?.request(number))).collect()
    }

    /// The later shards of a read that continues where the subscriber's last page has ended.
    fn take_bookmark(&mut self, reader: &Reader, filter: &Arc<str>, place: &RetainedPosition) -> Option<Vec<ShardId>> {
        let Reader::Subscriber { connection, .. } = *reader else { return None };
        let bookmark = self.bookmarks.remove(&(connection.worker, connection.slot))?;
        (bookmark.request == (connection, filter.clone(), place.clone())).then_some(bookmark.later)
    }

    /// Adds a read under a new number.
    fn add(&mut self, read: Read) -> u64 {
        let number = self.keys.next();
        self.by_slot.extend(read.reader.slot().map(|slot| (slot, number)));
        self.waiting.insert(number, read);
        number
    }

    fn remove(&mut self, number: u64) -> Option<Read> {
        let read = self.waiting.remove(&number)?;
        read.reader.slot().map(|slot| self.by_slot.remove(&(slot, number)));
        if let Some(lane) = self.lanes.get_mut(&read.lane()) {
            lane.queued.remove(&number);
            lane.in_flight.remove(&number);
        }
        Some(read)
    }
}

impl Reader {
    fn slot(&self) -> Option<(u16, u32)> {
        match self {
            Reader::Subscriber { connection, .. } => Some((connection.worker, connection.slot)),
            Reader::Administrator(_) => None,
        }
    }
}

impl Read {
    /// A leader may delay the pages of filters with `+`, so the others do not wait behind them (K13).
    fn lane(&self) -> (ShardId, bool) {
        (self.place.shard, self.filter.contains('+'))
    }

    fn request(&self, read: u64) -> PageRequest {
        let RetainedPosition { shard, after } = self.place.clone();
        PageRequest { shard, read, filter: self.filter.clone(), after }
    }
}

#[cfg(test)]
mod tests {
    use mqtt_model::message::MessageFields;

    use super::*;

    fn page(topics: &[&str], next: Option<&str>) -> Page {
        let message = |topic: &&str| Message::new(MessageFields { topic: (*topic).into(), ..Default::default() });
        Page { messages: topics.iter().map(message).collect(), next: next.map(Arc::from) }
    }

    fn add(reads: &mut Reads, filter: &str, place: RetainedPosition) -> u64 {
        let reader = Reader::Subscriber { connection: ConnectionId::default(), token: 7 };
        reads.begin(reader, filter.into(), place, 3).unwrap()
    }

    fn begin(reads: &mut Reads, filter: &str, place: RetainedPosition) -> PageRequest {
        let read = add(reads, filter, place);
        reads.queue(read);
        reads.next_requests().pop().unwrap()
    }

    fn after_empty_page(reads: &mut Reads, read: u64) -> PageRequest {
        assert!(reads.answered(read, page(&[], None)).is_none());
        reads.next_requests().pop().unwrap()
    }

    #[test]
    fn after_a_survey_only_shards_with_matches_are_asked() {
        let mut reads = Reads::default();
        let [without, with] = ["a/#", "b/#"].map(|filter| add(&mut reads, filter, RetainedPosition::default()));
        assert_eq!(reads.narrow(without, BTreeSet::new()).unwrap().next, None);
        assert!(reads.narrow(with, [ShardId(0), ShardId(1)].into()).is_none());
        let first = reads.next_requests().pop().unwrap();
        let place = reads.answered(first.read, page(&["b/0"], None)).unwrap().next.unwrap();
        let second = begin(&mut reads, "b/#", place);
        assert_eq!([first.shard, second.shard], [ShardId(0), ShardId(1)]);
        assert_eq!(reads.answered(second.read, page(&["b/1"], None)).unwrap().next, None);
        assert!(reads.next_requests().is_empty() && reads.lanes.is_empty() && reads.bookmarks.is_empty());
    }

    #[test]
    fn k13_reads_beyond_the_bound_wait_unsent_and_hold_up_no_other_lane() {
        let mut reads = Reads::default();
        for _ in 0..2 * RETAINED_IN_FLIGHT_MAX {
            let read = add(&mut reads, "+", RetainedPosition::default());
            reads.queue(read);
        }
        let sent = reads.next_requests();
        assert_eq!((sent.len(), reads.tick().len()), (RETAINED_IN_FLIGHT_MAX, 0));
        assert_eq!(reads.tick(), sent);
        assert_eq!(&*begin(&mut reads, "a/#", RetainedPosition::default()).filter, "a/#");
        reads.answered(sent[0].read, page(&["a"], None));
        assert_eq!(reads.next_requests().len(), 1);
    }

    #[test]
    fn a_topic_is_asked_of_its_shard_alone() {
        let mut reads = Reads::default();
        let question = begin(&mut reads, "a/b", RetainedPosition::default());
        assert_eq!(question.shard, ShardId::of_topic("a/b", 3));
        let answer = reads.answered(question.read, page(&[], None));
        assert!(matches!(answer, Some(Answer { reader: Reader::Subscriber { token: 7, .. }, next: None, .. })));
    }

    #[test]
    fn a_wildcard_goes_through_all_shards_and_stops_where_there_is_something() {
        let mut reads = Reads::default();
        let question = begin(&mut reads, "#", RetainedPosition::default());
        assert_eq!((question.shard, question.after), (ShardId(0), None));
        let question = after_empty_page(&mut reads, question.read);
        assert_eq!(question.shard, ShardId(1));
        let answer = reads.answered(question.read, page(&["a"], Some("a")));
        let place = RetainedPosition { shard: ShardId(1), after: Some("a".into()) };
        let Some(Answer { messages, next, .. }) = answer else { panic!("not answered") };
        assert_eq!((messages.len(), next), (1, Some(place.clone())));
        let question = begin(&mut reads, "#", place);
        let question = after_empty_page(&mut reads, question.read);
        assert!(matches!(reads.answered(question.read, page(&[], None)), Some(Answer { next: None, .. })));
    }

    #[test]
    fn a_question_is_asked_again_until_it_is_answered_and_answered_once() {
        let mut reads = Reads::default();
        let question = begin(&mut reads, "a", RetainedPosition::default());
        assert!(reads.tick().is_empty());
        assert_eq!(reads.tick(), std::slice::from_ref(&question));
        assert!(matches!(reads.answered(question.read, page(&["a"], None)), Some(Answer { .. })));
        assert!(reads.answered(question.read, page(&["a"], None)).is_none());
        assert!(reads.tick().is_empty());
    }

    #[test]
    fn a_read_that_is_held_asks_nothing_and_only_a_wildcard_needs_a_survey() {
        let mut reads = Reads::default();
        let held = ["a", "a/#"].map(|filter| add(&mut reads, filter, RetainedPosition::default()));
        held.into_iter().for_each(|read| reads.hold(read));
        assert!((0..3).all(|_| reads.next_requests().is_empty() && reads.tick().is_empty()));
        assert_eq!(held.map(|read| reads.release(read)), [None, Some("a/#".into())]);
        assert_eq!(reads.held(), 0);
    }

    #[test]
    fn k9_a_connection_waits_for_what_it_asked_last_and_so_does_who_takes_its_place() {
        let mut reads = Reads::default();
        let connection = |slot, generation| ConnectionId { worker: 1, slot, generation };
        let mut ask = |connection, filter: &str| {
            let (earlier, reader) = (reads.drop_earlier(connection), Reader::Subscriber { connection, token: 7 });
            (reads.begin(reader, filter.into(), RetainedPosition::default(), 3).unwrap(), earlier, reads.waiting.len())
        };
        let (first, _, _) = ask(connection(1, 1), "a");
        let (second, earlier, waiting) = ask(connection(1, 1), "b/#");
        assert_eq!((earlier, waiting), (vec![first], 1));
        let (third, earlier, waiting) = ask(connection(1, 2), "c/#");
        assert_eq!((earlier, waiting), (vec![second], 1));
        let (_, earlier, waiting) = ask(connection(2, 1), "d");
        assert_eq!((earlier, waiting), (vec![], 2), "another connection");
        assert!(reads.answered(second, page(&[], None)).is_none());
        let fourth = after_empty_page(&mut reads, third).read;
        let beside = Reader::Subscriber { connection: connection(1, 2), token: 8 };
        let fifth = reads.begin(beside, "e".into(), RetainedPosition::default(), 3).unwrap();
        assert_eq!(reads.drop_earlier(connection(1, 2)), [fourth, fifth]);
        assert!(reads.drop_earlier(connection(1, 2)).is_empty());
        assert_eq!((reads.waiting.len(), reads.by_slot.len()), (1, 1));
    }

    #[test]
    fn nothing_is_asked_for_an_administrator_who_has_gone() {
        let mut reads = Reads::default();
        let [gone, _present] = [1, 2].map(|count| {
            let (answer, wait) = tokio::sync::oneshot::channel();
            let reader = Reader::Administrator(Listing::new(count, answer));
            let read = reads.begin(reader, "#".into(), RetainedPosition::default(), 3).unwrap();
            reads.queue(read);
            wait
        });
        begin(&mut reads, "a", RetainedPosition::default());
        drop(gone);
        assert!(reads.tick().is_empty());
        assert_eq!(reads.tick().len(), 2);
    }
}
