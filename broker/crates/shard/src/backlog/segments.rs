//! The queue segments of a shard: which are in use, and the way of their bytes to and from the replica.

use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;

use bytes::Bytes;
use mqtt_model::faults::{self, Bug};
use mqtt_model::queue_segment::{Segment, SegmentId, SegmentRead};

use super::Part;
use super::run::{Item, Run};

/// The segments in use, by number, each with the number of its runs that are left.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct SegmentTable {
    segments: BTreeMap<u64, (Rc<Segment>, u32)>,
    bytes: usize,
}

impl SegmentTable {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Rc<Segment>> {
        self.segments.values().map(|(segment, _)| segment)
    }

    pub(crate) fn ids(&self) -> Vec<SegmentId> {
        self.all().map(|segment| segment.id()).collect()
    }

    /// Adds a segment, and returns its size.
    pub(crate) fn add(&mut self, segment: Rc<Segment>, runs: u32) -> usize {
        let SegmentId { number, bytes, .. } = segment.id();
        self.segments.insert(number, (segment, runs));
        self.bytes += bytes as usize;
        bytes as usize
    }

    /// Counts one more run of a segment.
    pub(crate) fn hold(&mut self, number: u64) {
        self.segments.entry(number).and_modify(|(_, runs)| *runs += 1);
    }

    /// A run has gone. Returns the size of its segment if that was the last, otherwise 0.
    pub(crate) fn release(&mut self, number: u64) -> usize {
        let Some((segment, runs)) = self.segments.get_mut(&number) else { return 0 };
        *runs -= 1;
        let freed = if *runs == 0 { segment.id().bytes as usize } else { 0 };
        if *runs == 0 {
            self.segments.remove(&number);
        }
        self.bytes -= freed;
        freed
    }

    /// The bytes that a run needs.
    pub(crate) fn read_of(&self, run: &Run) -> Option<SegmentRead> {
        let (segment, _) = self.segments.get(&run.segment)?;
        Some(SegmentRead { segment: segment.clone(), ranges: run.ranges() })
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
    awaited: Option<(Run, SegmentRead)>,
    supplied: Option<(Run, Vec<Item>)>,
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
                self.awaited = items.is_none().then(|| (run.clone(), read));
                items?
            }
        };
        if faults::has(Bug::LoseSegment) {
            items.drain(..items.len() - 1);
        }
        Some(items)
    }

    pub(crate) fn awaited(&self) -> Option<&SegmentRead> {
        self.awaited.as_ref().map(|(_, read)| read)
    }

    pub(crate) fn supply(&mut self, parts: &[Bytes]) -> io::Result<()> {
        let Some((run, read)) = &self.awaited else { return Ok(()) };
        let items = run.items(parts).ok_or_else(|| {
            let reason =
                format!("queue segment {} does not have the messages that were sealed in it", read.segment.id().number);
            io::Error::new(io::ErrorKind::InvalidData, reason)
        })?;
        self.supplied = self.awaited.take().map(|(run, _)| (run, items));
        Ok(())
    }
}
