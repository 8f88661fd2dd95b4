//! The leader makes a page of one run, or of a part of the tail. This changes no state.

use std::sync::Arc;

use bytes::Bytes;
use mqtt_model::encoding::encoded_bytes;
use mqtt_model::identity::NodeIncarnation;
use mqtt_model::queue_segment::SegmentRead;
use mqtt_pages::{Entry, Id, Page};

use super::{PageAnswer, PageQuery, Span};
use crate::backlog::Part;
use crate::backlog::run::{Item, Run};
use crate::command::Outcome;
use crate::limits::{PAGE_BYTES_MAX, PAGE_ENTRIES_MAX};
use crate::message_queue::MessageQueues;
use crate::message_queue::address::{MessageId, PartitionAddress};
use crate::message_queue::command::Start;
use crate::message_queue::dispatch::delivered_topic;
use crate::message_queue::metadata::Origin;

/// The most bytes of a page besides its entries: the format, five numbers, the count and the time.
const HEADER_BYTES_MAX: usize = 1 + 5 * 10 + 3 + 10;

/// What a leader has for a [`PageQuery`].
pub enum NextPage {
    /// The reader is at the partition's end.
    NotYet,
    /// The partition has more.
    Ready,
    /// The reader does not have the group any more.
    Never(PageAnswer),
}

/// A page as the partition was at one moment, which may still need the bytes of a queue segment.
pub struct UnreadPage {
    run: Option<(Run, SegmentRead)>,
    tail: Vec<Item>,
    /// The places of those messages of the run or tail that the reader has yet to get, in order.
    places: Vec<MessageId>,
    /// The place of the last message of the run or tail, or else of the partition.
    last: MessageId,
    /// The page without its entries, its `next` and its `history`.
    header: Page<'static>,
    query: PageQuery,
    is_dead_letter: bool,
    now_ms: u64,
    wall_offset_ms: i64,
}

/// Up to this difference from the wall clocks, the cluster's time follows them by itself.
const WALL_OFFSET_IGNORED_MS: u64 = 10_000;

/// Gives a page the times of wall clocks that are so far ahead of the cluster's time, if they were set.
pub fn with_wall_offset(page: UnreadPage, offset_ms: i64) -> UnreadPage {
    UnreadPage { wall_offset_ms: if offset_ms.unsigned_abs() > WALL_OFFSET_IGNORED_MS { offset_ms } else { 0 }, ..page }
}

impl MessageQueues {
    pub(crate) fn next_page(
        &self,
        node: NodeIncarnation,
        PageQuery { reader, from, peeks, .. }: &PageQuery,
    ) -> NextPage {
        let Some((partition, group)) = self.group_of(reader) else {
            return NextPage::Never(PageAnswer::Reset);
        };
        match if *peeks { Ok(()) } else { group.check_reader((node, reader.membership)) } {
            Err(Outcome::Stale) => NextPage::Never(PageAnswer::Superseded),
            Err(_) => NextPage::Never(PageAnswer::Reset),
            Ok(()) if group.finished_to().max(*from) < partition.log.end() => NextPage::Ready,
            Ok(()) => NextPage::NotYet,
        }
    }

    pub(crate) fn read_page(&self, query: PageQuery, now_ms: u64) -> Option<UnreadPage> {
        let (partition, group) = self.group_of(&query.reader)?;
        let (from, end) = (group.finished_to().max(query.from), partition.log.end());
        let (run, tail) = match partition.log.part_from(Start::Offset(from)) {
            Part::Run(run) => (Some((run.clone(), self.totals.segments().read_of(run)?)), Vec::new()),
            Part::Tail(tail) => (None, tail),
        };
        let next = run.as_ref().map(|(run, _)| run.span().end).or(tail.last().map(|last| last.offset + 1));
        let offsets = run.iter().flat_map(|(run, _)| run.offsets()).chain(tail.iter().map(|item| item.offset));
        // Members finish messages in any order, and a reader may peek at their group.
        let wanted = offsets.filter(|at| *at >= from && group.needs(*at) && !partition.sweep.removed.contains(*at));
        let wanted = wanted.filter(|at| !group.rejected.contains(*at));
        let (sought_at_ms, committed) = (group.progress.sought_at_ms, group.progress.committed);
        Some(UnreadPage {
            places: wanted.map(|offset| partition.message_id(offset)).collect(),
            last: partition.message_id(next.unwrap_or(end).checked_sub(1)?),
            header: Page { sought_at_ms, committed, end, ..Page::default() },
            is_dead_letter: partition.queue.declaration.dead_letters,
            run,
            tail,
            query,
            now_ms,
            wall_offset_ms: 0,
        })
    }
}

impl UnreadPage {
    /// The read whose result [`UnreadPage::finish`] needs, if any.
    pub fn needs(&self) -> Option<&SegmentRead> {
        self.run.as_ref().map(|(_, read)| read)
    }

    /// The answer; `None` if `parts` are not what it needs.
    pub fn finish(self, parts: &[Bytes]) -> Option<PageAnswer> {
        let mut items = self.run.map_or(Some(self.tail), |(run, _)| run.items_in_place(parts))?;
        let mut places = self.places.iter().peekable();
        items.retain(|item| places.next_if(|place| place.offset == item.offset).is_some());
        let dead_topics: Vec<Arc<str>> = match self.is_dead_letter {
            true => items.iter().map(|item| delivered_topic(&item.message.view(), true)).collect(),
            false => Vec::new(),
        };
        let (mut entries, mut bytes, mut expired) = (Vec::with_capacity(items.len()), HEADER_BYTES_MAX, 0);
        let (mut last, bytes_max) = (self.last, self.query.bytes_max as usize);
        let of_wall = |cluster_ms: u64| cluster_ms.saturating_add_signed(self.wall_offset_ms);
        for (index, (item, place)) in items.iter().zip(&self.places).enumerate() {
            let (mut entry, only_for) = entry_of(item, *place);
            if let Some(topic) = dead_topics.get(index) {
                entry.topic = topic;
            } else if only_for.is_some_and(|only| *only != *self.query.reader.group) {
                continue;
            }
            if entry.expires_at_ms.is_some_and(|at_ms| at_ms <= self.now_ms) {
                expired += 1;
                continue;
            }
            (entry.stored_at_ms, entry.expires_at_ms) = (of_wall(entry.stored_at_ms), entry.expires_at_ms.map(of_wall));
            bytes += encoded_bytes(&entry);
            if !entries.is_empty() && (entries.len() == PAGE_ENTRIES_MAX || bytes > bytes_max.min(PAGE_BYTES_MAX)) {
                last = self.places[index - 1];
                break;
            }
            entries.push(entry);
        }
        let (next, count) = (last.offset + 1, entries.len() as u64);
        let payload = Page { next, history: last.history, entries, ..self.header }.encode_at(of_wall(self.now_ms));
        if payload.len() > bytes_max {
            return Some(PageAnswer::TooLarge(payload.len() as u64));
        }
        let span = Span { from: self.query.from, next, history: last.history, entries: count, expired };
        Some(PageAnswer::Page(span, payload.into()))
    }
}

/// The entry of a message, and the group where it has failed if it is or was a dead letter.
fn entry_of(item: &Item, place: MessageId) -> (Entry<'_>, Option<&str>) {
    let message = item.message.view();
    let failed_in = message.recipient.and_then(PartitionAddress::parse).and_then(|address| address.group);
    let origin = message.recipient.and_then(Origin::parse).unwrap_or(Origin { id: place, stored_at_ms: item.at_ms });
    let id = |MessageId { history, partition, offset }| Id { history, partition, offset };
    let entry = Entry {
        place: id(place),
        origin: (origin.id != place).then(|| id(origin.id)),
        stored_at_ms: origin.stored_at_ms,
        topic: message.topic,
        client_id: message.publisher,
        user: message.author,
        qos: message.qos as u8,
        retain: message.retain,
        expires_at_ms: message.expires_at_ms,
        properties: message.properties,
        payload: message.payload,
    };
    (entry, failed_in.map(|(_, group)| group))
}
