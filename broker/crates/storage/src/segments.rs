//! The segments of the log, and how much of each is still needed.

use std::collections::VecDeque;

use super::index::Place;

/// Old segments are rewritten when there are more than this many in addition to the live entries' size.
const SEGMENTS_SPARE: u64 = 16;

/// Old segments are rewritten when the log is larger than this many times its live entries.
const WASTE_FACTOR: u64 = 4;

/// The oldest segment is rewritten when less than one part in so many of it is live, since a start reads all of it.
const SPARSE_PARTS: u64 = 32;

/// The segments, oldest first, numbered without gaps; the last one is written to.
pub(super) struct Segments(VecDeque<Segment>);

#[derive(Default)]
struct Segment {
    number: u64,
    length: u32,
    header_bytes: u32,
    /// From an earlier start: no longer written to.
    sealed: bool,
    live_records: u64,
    live_bytes: u64,
    /// The number of the queue item that removed its last entry.
    emptied_at: u64,
}

impl Segments {
    pub(super) fn recovered(segments: &[(u64, u32)]) -> Segments {
        let sealed = |(number, length): &(u64, u32)| Segment { sealed: true, ..Segment::new(*number, *length) };
        Segments(segments.iter().map(sealed).collect())
    }

    /// The number of the next segment, and the length of the one before it.
    pub(super) fn next(&self) -> (u64, u32) {
        self.0.back().map_or((1, 0), |tail| (tail.number + 1, tail.length))
    }

    /// Starts a segment; `now` is the number of the current queue item.
    pub(super) fn begin(&mut self, number: u64, header_bytes: u32, now: u64) {
        if let Some(tail) = self.0.back_mut() {
            // The old segment's values and removals are needed until the new table is durable.
            tail.emptied_at = now;
        }
        self.0.push_back(Segment::new(number, header_bytes));
    }

    /// Undoes the last `begin`.
    pub(super) fn unbegin(&mut self) {
        self.0.pop_back();
    }

    /// The position for a record of `bytes`, if the last segment has room. An empty segment always has.
    pub(super) fn room(&self, bytes: u64, segment_bytes_max: u64) -> Option<(u64, u32)> {
        let tail = self.0.back()?;
        let fits = u64::from(tail.length) + bytes <= segment_bytes_max || tail.length == tail.header_bytes;
        (fits && !tail.sealed).then_some((tail.number, tail.length))
    }

    /// Sets the end of the last segment.
    pub(super) fn end_at(&mut self, length: u32) {
        if let Some(tail) = self.0.back_mut() {
            tail.length = length;
        }
    }

    /// An entry is stored at `place`.
    pub(super) fn hold(&mut self, place: Place) {
        if let Some(segment) = self.get_mut(place.segment) {
            segment.live_records += 1;
            segment.live_bytes += place.bytes();
        }
    }

    /// The entry at `place` is no longer needed once queue item `now` is durable.
    pub(super) fn release(&mut self, place: Place, now: u64) {
        if let Some(segment) = self.get_mut(place.segment) {
            segment.live_records -= 1;
            segment.live_bytes -= place.bytes();
            segment.emptied_at = segment.emptied_at.max(now);
        }
    }

    fn get_mut(&mut self, number: u64) -> Option<&mut Segment> {
        let oldest = self.0.front()?.number;
        self.0.get_mut(number.checked_sub(oldest)? as usize)
    }

    /// The oldest segment, if nothing in it is needed and that is durable; `durable` is the last durable item.
    pub(super) fn deletable(&self, durable: u64) -> Option<u64> {
        let oldest = self.0.front()?;
        let done = oldest.live_records == 0 && oldest.emptied_at <= durable;
        (self.0.len() > 1 && done).then_some(oldest.number)
    }

    pub(super) fn deleted(&mut self, number: u64) {
        if self.0.front().is_some_and(|oldest| oldest.number == number) {
            self.0.pop_front();
        }
    }

    /// The oldest segment, if it or the log is so much larger than its live entries that they should be moved out of it.
    pub(super) fn wasteful(&self, segment_bytes_max: u64) -> Option<u64> {
        let live = self.live_bytes();
        let long = self.0.len() as u64 > SEGMENTS_SPARE + WASTE_FACTOR * live / segment_bytes_max;
        let large = self.bytes() > WASTE_FACTOR * (live + segment_bytes_max);
        let oldest = self.0.front()?;
        let sparse = oldest.live_bytes < u64::from(oldest.length) / SPARSE_PARTS;
        (self.0.len() > 1 && (long || large || sparse)).then_some(oldest.number)
    }

    /// The oldest segment and the bytes of its live entries, if there is a later one.
    pub(super) fn oldest(&self) -> Option<(u64, u64)> {
        self.0.front().filter(|_| self.0.len() > 1).map(|oldest| (oldest.number, oldest.live_bytes))
    }

    /// The first segment that would stay if the log were cut down to `bytes_max`.
    pub(super) fn first_within(&self, bytes_max: u64) -> u64 {
        let mut bytes = 0;
        let beyond = self.0.iter().rev().find(|segment| {
            bytes += u64::from(segment.length);
            bytes > bytes_max
        });
        beyond.map_or(0, |segment| segment.number + 1)
    }

    pub(super) fn count(&self) -> usize {
        self.0.len()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.0.iter().map(|segment| u64::from(segment.length)).sum()
    }

    pub(super) fn live_bytes(&self) -> u64 {
        self.0.iter().map(|segment| segment.live_bytes).sum()
    }
}

impl Segment {
    fn new(number: u64, header_bytes: u32) -> Segment {
        Segment { number, length: header_bytes, header_bytes, ..Segment::default() }
    }
}
