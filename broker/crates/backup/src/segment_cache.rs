//! The bytes of queue segments that many runs need, so that a node is asked for a broadcast once and not for each session.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::rc::Rc;

use anyhow::Result;
use bytes::Bytes;
use mqtt_model::identity::{Map, ShardId};
use mqtt_model::queue_segment::{Segment, SegmentRead};

use crate::spool::Spool;

/// Segments are fetched in pages of this size.
const PAGE_BYTES: u32 = 64 << 10;
/// With more fetched pages, all are forgotten.
const PAGES_MAX: usize = 512;

/// A shard, the number of a segment, and the index of a page.
type PageKey = (ShardId, u64, u32);

#[derive(Default)]
pub(crate) struct SegmentCache {
    fetched: Map<PageKey, Bytes>,
    /// The pages of the segments that were sealed here, from the log. No capture has them.
    spooled: Map<PageKey, Bytes>,
}

impl SegmentCache {
    /// Moves the segments of a shard that are in memory to a temporary file.
    pub(crate) fn spool(&mut self, shard: ShardId, segments: Vec<Rc<Segment>>, folder: &Path) -> Result<()> {
        let (mut spool, mut places) = (Spool::new(folder)?, Vec::new());
        for segment in segments {
            let content = segment.content().unwrap_or_default();
            for (index, page) in (0..).zip(content.chunks(PAGE_BYTES as usize)) {
                places.push(((shard, segment.id().number, index), spool.bytes()..spool.bytes() + page.len()));
                spool.append(page)?;
            }
            segment.mark_stored();
        }
        let file = spool.finish()?;
        self.spooled.extend(places.into_iter().map(|(key, place)| (key, file.slice(place))));
        Ok(())
    }

    /// The read of the pages that `read` lacks, if any.
    pub(crate) fn missing(&mut self, shard: ShardId, read: &SegmentRead) -> Option<SegmentRead> {
        if self.fetched.len() > PAGES_MAX {
            self.fetched.clear();
        }
        let id = read.segment.id();
        let lacks = |index: &u32| self.page((shard, id.number, *index)).is_none();
        let indexes: BTreeSet<u32> = read.ranges.iter().flat_map(pages_of).filter(lacks).collect();
        let ranges = indexes.iter().map(|index| index * PAGE_BYTES..id.bytes.min((index + 1) * PAGE_BYTES)).collect();
        (!indexes.is_empty()).then(|| SegmentRead { segment: read.segment.clone(), ranges })
    }

    /// Adds the result of [`SegmentCache::missing`].
    pub(crate) fn add(&mut self, shard: ShardId, missing: &SegmentRead, pages: Vec<Bytes>) {
        let keys = missing.ranges.iter().map(|range| (shard, missing.segment.id().number, range.start / PAGE_BYTES));
        self.fetched.extend(keys.zip(pages));
    }

    /// The bytes of each range; `None` if a page is missing or too short.
    pub(crate) fn read(&self, shard: ShardId, read: &SegmentRead) -> Option<Vec<Bytes>> {
        let part = |range: &Range<u32>| {
            let mut part = Vec::with_capacity(range.len());
            for index in pages_of(range) {
                let within = |at: u32| at.saturating_sub(index * PAGE_BYTES).min(PAGE_BYTES) as usize;
                let page = self.page((shard, read.segment.id().number, index))?;
                part.extend_from_slice(page.get(within(range.start)..within(range.end))?);
            }
            Some(part.into())
        };
        read.ranges.iter().map(part).collect()
    }

    fn page(&self, key: PageKey) -> Option<&Bytes> {
        self.fetched.get(&key).or_else(|| self.spooled.get(&key))
    }
}

fn pages_of(range: &Range<u32>) -> Range<u32> {
    range.start / PAGE_BYTES..range.end.div_ceil(PAGE_BYTES)
}
