//! Compaction: the live extents of the sparsest segments are copied into a new one. It decodes nothing and knows no queue.

use std::rc::Rc;

use mqtt_model::queue_segment::{Segment, SegmentRead};

use super::segments::{Move, Moves, SegmentIo, SegmentTable};
use crate::limits;
use crate::queue::QueueTotals;

/// Segments that are read for one new one. The shard applies nothing else meanwhile.
const SOURCES_MAX: usize = 16;

/// A new segment that is being filled. The table stays as it is until the end.
pub(crate) struct Compaction {
    reads: std::vec::IntoIter<SegmentRead>,
    content: Vec<u8>,
    moves: Moves,
}

impl Compaction {
    /// `None` if there is no garbage.
    pub(crate) fn begin(table: &SegmentTable, io: &SegmentIo) -> Option<Compaction> {
        let (mut reads, mut moves, mut bytes) = (Vec::new(), Moves::new(), 0);
        for segment in sparse_segments(table).take(SOURCES_MAX) {
            let mut read = SegmentRead { segment: segment.clone(), ranges: Vec::new() };
            for (origin, coverage) in table.coverage_of(segment) {
                let mut moved = Move { segment: io.next_number(), starts: Vec::new() };
                for extent in coverage.extents() {
                    moved.starts.push((extent.start, bytes as u32));
                    read.ranges.push(table.locate(origin, &extent));
                    bytes += extent.len();
                }
                moves.insert(origin, moved);
            }
            reads.push(read);
            if bytes >= limits::SEGMENT_BYTES / 2 {
                break;
            }
        }
        (bytes > 0).then(|| Compaction { reads: reads.into_iter(), content: Vec::with_capacity(bytes), moves })
    }

    /// Copies extents, and replaces the old segments at the end. Returns itself if the replica has to supply a read first.
    pub(crate) fn resume(mut self, io: &mut SegmentIo, totals: &mut QueueTotals) -> Option<Compaction> {
        while let Some(read) = self.reads.as_slice().first() {
            let Some(parts) = io.read_extents(read) else { return Some(self) };
            parts.iter().for_each(|part| self.content.extend_from_slice(part));
            self.reads.next();
        }
        totals.add_segment(io.seal(self.content.into()));
        totals.add_moves(self.moves);
        None
    }
}

/// The segment with the highest share of garbage, and then those with at least half of that share.
fn sparse_segments(table: &SegmentTable) -> impl Iterator<Item = &Rc<Segment>> {
    let garbage_per_mille = |segment: &Segment| {
        let live_bytes: usize = table.coverage_of(segment).map(|(_, coverage)| coverage.bytes()).sum();
        1000_u64.saturating_sub(live_bytes as u64 * 1000 / u64::from(segment.id().bytes.max(1)))
    };
    let mut segments: Vec<_> = table.all().map(|segment| (garbage_per_mille(segment), segment)).collect();
    segments.sort_by_key(|(garbage, _)| std::cmp::Reverse(*garbage));
    let half = segments.first().map_or(0, |(garbage, _)| garbage / 2);
    segments.into_iter().take_while(move |(garbage, _)| *garbage > half).map(|(_, segment)| segment)
}
