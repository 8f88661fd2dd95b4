//! The queue segments of a shard: which are in use, and the way of their bytes to and from the replica.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use mqtt_model::faults::{self, Bug};
use mqtt_model::queue_segment::{Segment, SegmentId, SegmentRead};
use serde::{Deserialize, Serialize};

use super::Part;
use super::extents::Coverage;
use super::run::{Item, Run};

/// The segments in use. A run names the segment in which it was sealed, its *origin*, also after compaction has moved it.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct SegmentTable {
    /// By number, each with the origins of the runs in it.
    segments: BTreeMap<u64, (Rc<Segment>, BTreeSet<u64>)>,
    /// By origin.
    coverage: BTreeMap<u64, Coverage>,
    moves: Moves,
    bytes: usize,
    live_bytes: usize,
}

/// The results of compaction, by origin.
pub(crate) type Moves = BTreeMap<u64, Move>;

/// Where the live extents of a segment have gone.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Move {
    pub(super) segment: u64,
    /// The start of each extent in the origin and in `segment`, in order.
    pub(super) starts: Vec<(u32, u32)>,
}

impl SegmentTable {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The bytes that runs need.
    pub(crate) fn live_bytes(&self) -> usize {
        self.live_bytes
    }

    pub(crate) fn garbage_bytes(&self) -> usize {
        self.bytes.saturating_sub(self.live_bytes)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Rc<Segment>> {
        self.segments.values().map(|(segment, _)| segment)
    }

    pub(crate) fn ids(&self) -> Vec<SegmentId> {
        self.all().map(|segment| segment.id()).collect()
    }

    pub(crate) fn moves(&self) -> &Moves {
        &self.moves
    }

    pub(crate) fn add(&mut self, segment: Rc<Segment>) {
        let SegmentId { number, bytes, .. } = segment.id();
        self.segments.insert(number, (segment, BTreeSet::from([number])));
        self.bytes += bytes as usize;
    }

    /// Records that extents are in other segments now, which were added before.
    pub(crate) fn add_moves(&mut self, moves: Moves) {
        for (origin, moved) in moves {
            self.vacate(origin);
            if let Some((_, origins)) = self.segments.get_mut(&moved.segment) {
                origins.remove(&moved.segment);
                origins.insert(origin);
            }
            self.moves.insert(origin, moved);
        }
    }

    pub(crate) fn hold(&mut self, run: &Run) {
        self.count(run, 1);
    }

    /// A run has gone. A segment goes with its last one.
    pub(crate) fn release(&mut self, run: &Run) {
        if self.count(run, -1) == 0 {
            self.coverage.remove(&run.segment);
            self.vacate(run.segment);
        }
    }

    /// The bytes that a run needs.
    pub(crate) fn read_of(&self, run: &Run) -> Option<SegmentRead> {
        let (segment, _) =
            self.segments.get(&self.moves.get(&run.segment).map_or(run.segment, |moved| moved.segment))?;
        let ranges = run.ranges().map(|range| self.locate(run.segment, range)).collect();
        Some(SegmentRead { segment: segment.clone(), ranges })
    }

    /// The origins of the runs in a segment, and the bytes that those need.
    pub(super) fn coverage_of(&self, segment: &Segment) -> impl Iterator<Item = (u64, &Coverage)> {
        let origins = self.segments.get(&segment.id().number).into_iter().flat_map(|(_, origins)| origins);
        origins.filter_map(|origin| Some((*origin, self.coverage.get(origin)?)))
    }

    /// Where a live range of an origin is in the segment that has it now.
    pub(super) fn locate(&self, origin: u64, range: &Range<u32>) -> Range<u32> {
        let starts = self.moves.get(&origin).map_or(&[][..], |moved| &moved.starts);
        let (from, to) = starts[..starts.partition_point(|(from, _)| *from <= range.start)].last().unwrap_or(&(0, 0));
        range.start - from + to..range.end - from + to
    }

    /// Counts a run so many times more, and returns the live bytes of its origin.
    fn count(&mut self, run: &Run, times: i32) -> usize {
        let coverage = self.coverage.entry(run.segment).or_default();
        self.live_bytes -= coverage.bytes();
        run.ranges().for_each(|range| coverage.change(range, times));
        self.live_bytes += coverage.bytes();
        coverage.bytes()
    }

    /// The runs of an origin have left their segment.
    fn vacate(&mut self, origin: u64) {
        let number = self.moves.remove(&origin).map_or(origin, |moved| moved.segment);
        let Some((segment, origins)) = self.segments.get_mut(&number) else { return };
        origins.remove(&origin);
        if origins.is_empty() {
            self.bytes -= segment.id().bytes as usize;
            self.segments.remove(&number);
        }
    }
}

/// The segments that the replica has to store, and the read that it has to do.
///
/// Whether a read is needed differs between replicas. So a step that [reads](SegmentIo::read) changes nothing before it has the
/// messages, and is the first to run again.
#[derive(Default)]
pub(crate) struct SegmentIo {
    /// Number of the last segment that the shard has sealed.
    pub sealed: u64,
    unstored: Vec<Rc<Segment>>,
    /// A read of a run, or one for compaction.
    awaited: Option<(Option<Run>, SegmentRead)>,
    supplied: Option<(Run, Vec<Item>)>,
    supplied_extents: Option<Vec<Bytes>>,
}

impl SegmentIo {
    pub(super) fn next_number(&self) -> u64 {
        self.sealed + 1
    }

    pub(super) fn seal(&mut self, content: Bytes) -> Rc<Segment> {
        self.sealed += 1;
        let segment = Segment::sealed(self.sealed, content);
        self.unstored.push(segment.clone());
        segment
    }

    pub(crate) fn take_sealed(&mut self) -> Vec<Rc<Segment>> {
        std::mem::take(&mut self.unstored)
    }

    /// The messages of a part of a backlog; `None` if the replica has to supply them first.
    pub(crate) fn read(&mut self, part: Part<'_>, segments: &SegmentTable) -> Option<Vec<Item>> {
        let run = match part {
            Part::Tail(items) => return Some(items),
            Part::Run(run) => run,
        };
        let mut items = match self.supplied.take().filter(|(supplied, _)| supplied == run) {
            Some((_, items)) => items,
            None => {
                // The table has the segment of every run.
                let Some(read) = segments.read_of(run) else { return Some(Vec::new()) };
                let items = read.in_memory().and_then(|parts| run.items(&parts));
                self.awaited = items.is_none().then(|| (Some(run.clone()), read));
                items?
            }
        };
        if faults::has(Bug::LoseSegment) {
            items.drain(..items.len() - 1);
        }
        Some(items)
    }

    /// The bytes of some extents; `None` if the replica has to supply them first.
    pub(super) fn read_extents(&mut self, read: &SegmentRead) -> Option<Vec<Bytes>> {
        let parts = self.supplied_extents.take().or_else(|| read.in_memory());
        self.awaited = parts.is_none().then(|| (None, read.clone()));
        parts
    }

    pub(crate) fn awaited(&self) -> Option<&SegmentRead> {
        self.awaited.as_ref().map(|(_, read)| read)
    }

    pub(crate) fn supply(&mut self, parts: &[Bytes]) -> io::Result<()> {
        let Some((Some(run), read)) = &self.awaited else {
            self.supplied_extents = self.awaited.take().map(|_| parts.to_vec());
            return Ok(());
        };
        let items = run.items(parts).ok_or_else(|| {
            let reason =
                format!("queue segment {} does not have the messages that were sealed in it", read.segment.id().number);
            io::Error::new(io::ErrorKind::InvalidData, reason)
        })?;
        self.supplied = self.awaited.take().and_then(|(run, _)| Some((run?, items)));
        Ok(())
    }
}
