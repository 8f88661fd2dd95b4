//! The reads of retained messages of this node's subscribers and administrators. Each asks a shard's leader for a page, repeatedly
//! until it answers. Deliberately absent: time and the network; `receiver` sends.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mqtt_model::identity::{ConnectionId, ShardId};
use mqtt_model::message::Message;
use mqtt_shard::{Page, RetainedPosition};

use crate::host::admin::Listing;
use crate::host::io::Keys;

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

/// The action after a leader's answer.
#[derive(Debug)]
pub(super) enum ReadStep {
    /// The page was empty: ask for the next.
    Ask(PageRequest),
    /// Pass a page to its reader. `next` is where to continue; `None` after the last page.
    Answer { reader: Reader, filter: Arc<str>, messages: Vec<Message>, next: Option<RetainedPosition> },
}

#[derive(Debug, Default)]
pub(super) struct Reads {
    keys: Keys,
    waiting: BTreeMap<u64, Read>,
    /// The reads of subscribers, by the worker and slot of their connection.
    by_slot: BTreeSet<((u16, u32), u64)>,
}

#[derive(Debug)]
struct Read {
    reader: Reader,
    filter: Arc<str>,
    place: RetainedPosition,
    /// The last shard to read from.
    last: ShardId,
    /// The read waits for a barrier.
    held: bool,
    /// Not answered since before the last [`Reads::tick`].
    quiet: bool,
}

impl Reads {
    pub(super) fn new(keys: Keys) -> Reads {
        Reads { keys, ..Reads::default() }
    }

    /// Drops and returns the reads of a connection's slot. Its next request replaces them, so the number of reads is limited by the
    /// number of connections (K9).
    pub(super) fn drop_earlier(&mut self, ConnectionId { worker, slot, .. }: ConnectionId) -> Vec<u64> {
        let earlier = self.by_slot.extract_if(((worker, slot), 0)..=((worker, slot), u64::MAX), |_| true);
        earlier.map(|(_, read)| read).inspect(|read| drop(self.waiting.remove(read))).collect()
    }

    /// Starts to read messages that match `filter`, from `place` on. Returns the first request; `None` if there can be
    /// no messages.
    pub(super) fn begin(
        &mut self,
        reader: Reader,
        filter: Arc<str>,
        mut place: RetainedPosition,
        shards: u16,
    ) -> Option<PageRequest> {
        let mut last = ShardId(shards.checked_sub(1)?);
        if !filter.contains(['+', '#']) {
            last = ShardId::of_topic(&filter, shards);
            place.shard = last;
        }
        Some(self.add(Read { reader, filter, place, last, held: false, quiet: false }))
    }

    /// Holds a new read back until [`Reads::release`].
    pub(super) fn hold(&mut self, read: u64) {
        self.waiting.entry(read).and_modify(|read| read.held = true);
    }

    /// Number of reads that are held back.
    pub(super) fn held(&self) -> usize {
        self.waiting.values().filter(|read| read.held).count()
    }

    /// Returns the request of a read that was held back.
    pub(super) fn release(&mut self, number: u64) -> Option<PageRequest> {
        let read = self.waiting.get_mut(&number)?;
        (read.held, read.quiet) = (false, false);
        Some(read.request(number))
    }

    /// A leader has answered. `None` if the request was answered before.
    pub(super) fn answered(&mut self, number: u64, Page { messages, next: after }: Page) -> Option<ReadStep> {
        let read = self.waiting.remove(&number)?;
        read.reader.slot().map(|slot| self.by_slot.remove(&(slot, number)));
        let next = match after {
            Some(_) => Some(RetainedPosition { shard: read.place.shard, after }),
            None if read.place.shard >= read.last => None,
            None => Some(RetainedPosition { shard: ShardId(read.place.shard.0 + 1), after: None }),
        };
        Some(match next {
            Some(place) if messages.is_empty() => ReadStep::Ask(self.add(Read { place, ..read })),
            next => ReadStep::Answer { reader: read.reader, filter: read.filter, messages, next },
        })
    }

    /// Called at intervals: drops the reads of administrators that have gone, and returns the requests that were not answered since
    /// before the last call.
    pub(super) fn tick(&mut self) -> Vec<PageRequest> {
        self.waiting.retain(|_, read| !matches!(&read.reader, Reader::Administrator(list) if list.is_abandoned()));
        let asked = self.waiting.iter_mut().filter(|(_, read)| !read.held);
        let unanswered =
            asked.filter_map(|(number, read)| std::mem::replace(&mut read.quiet, true).then(|| read.request(*number)));
        unanswered.collect()
    }

    /// Adds a read under a new number, and returns its request.
    fn add(&mut self, read: Read) -> PageRequest {
        let request = read.request(self.keys.next());
        self.by_slot.extend(read.reader.slot().map(|slot| (slot, request.read)));
        self.waiting.insert(request.read, read);
        request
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

    fn begin(reads: &mut Reads, filter: &str, place: RetainedPosition) -> PageRequest {
        let reader = Reader::Subscriber { connection: ConnectionId::default(), token: 7 };
        reads.begin(reader, filter.into(), place, 3).unwrap()
    }

    fn after_empty_page(reads: &mut Reads, read: u64) -> PageRequest {
        let Some(ReadStep::Ask(request)) = reads.answered(read, page(&[], None)) else { panic!("no further request") };
        request
    }

    #[test]
    fn a_topic_is_asked_of_its_shard_alone() {
        let mut reads = Reads::default();
        let question = begin(&mut reads, "a/b", RetainedPosition::default());
        assert_eq!(question.shard, ShardId::of_topic("a/b", 3));
        let answer = reads.answered(question.read, page(&[], None));
        assert!(matches!(
            answer,
            Some(ReadStep::Answer { reader: Reader::Subscriber { token: 7, .. }, next: None, .. })
        ));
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
        let Some(ReadStep::Answer { messages, next, .. }) = answer else { panic!("not answered") };
        assert_eq!((messages.len(), next), (1, Some(place.clone())));
        let question = begin(&mut reads, "#", place);
        let question = after_empty_page(&mut reads, question.read);
        assert!(matches!(reads.answered(question.read, page(&[], None)), Some(ReadStep::Answer { next: None, .. })));
    }

    #[test]
    fn a_question_is_asked_again_until_it_is_answered_and_answered_once() {
        let mut reads = Reads::default();
        let question = begin(&mut reads, "a", RetainedPosition::default());
        assert!(reads.tick().is_empty());
        assert_eq!(reads.tick(), std::slice::from_ref(&question));
        assert!(matches!(reads.answered(question.read, page(&["a"], None)), Some(ReadStep::Answer { .. })));
        assert!(reads.answered(question.read, page(&["a"], None)).is_none());
        assert!(reads.tick().is_empty());
    }

    #[test]
    fn a_question_that_is_held_is_asked_when_it_is_released() {
        let mut reads = Reads::default();
        let question = begin(&mut reads, "a", RetainedPosition::default());
        reads.hold(question.read);
        assert!((0..3).all(|_| reads.tick().is_empty()));
        assert_eq!(reads.release(question.read), Some(question.clone()));
        assert!(reads.tick().is_empty());
        assert_eq!(reads.tick(), std::slice::from_ref(&question));
        assert_eq!(reads.release(question.read + 1), None);
    }

    #[test]
    fn k9_a_connection_waits_for_what_it_asked_last_and_so_does_who_takes_its_place() {
        let mut reads = Reads::default();
        let connection = |slot, generation| ConnectionId { worker: 1, slot, generation };
        let mut ask = |connection, filter: &str| {
            let (earlier, reader) = (reads.drop_earlier(connection), Reader::Subscriber { connection, token: 7 });
            (
                reads.begin(reader, filter.into(), RetainedPosition::default(), 3).unwrap().read,
                earlier,
                reads.waiting.len(),
            )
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
        let fifth = reads.begin(beside, "e".into(), RetainedPosition::default(), 3).unwrap().read;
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
            reads.begin(reader, "#".into(), RetainedPosition::default(), 3).unwrap();
            wait
        });
        begin(&mut reads, "a", RetainedPosition::default());
        drop(gone);
        assert!(reads.tick().is_empty());
        assert_eq!(reads.tick().len(), 2);
    }
}
