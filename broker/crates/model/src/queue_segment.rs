//! Queue segments: immutable parts of a replicated state that lie outside of its snapshots, which only name them.
//!
//! A state machine seals a segment while it applies an entry, so every replica has the same bytes under the same id. The segment stays
//! in memory until its replica has stored it. Deliberately absent: files, and the meaning of the bytes.

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The identity of a segment within its group. It names the content: a copy from any replica is as good as any other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SegmentId {
    /// Counts the segments of the group, from 1.
    pub number: u64,
    /// Size of the content.
    pub bytes: u32,
    /// CRC-32C of the content.
    pub checksum: u32,
}

/// A sealed segment.
#[derive(derive_more::Debug)]
#[debug("{id:?}")]
pub struct Segment {
    id: SegmentId,
    content: RefCell<Option<Bytes>>,
}

/// The parts of a segment that somebody needs.
#[derive(Clone, Debug, PartialEq)]
pub struct SegmentRead {
    /// The segment.
    pub segment: Rc<Segment>,
    /// Ranges of its content.
    pub ranges: Vec<Range<u32>>,
}

impl SegmentId {
    /// The id of a segment with this number and content.
    pub fn of(number: u64, content: &[u8]) -> SegmentId {
        SegmentId { number, bytes: content.len() as u32, checksum: crc32c::crc32c(content) }
    }
}

impl Segment {
    /// A new segment, which is not stored yet.
    pub fn sealed(number: u64, content: Bytes) -> Rc<Segment> {
        Rc::new(Segment { id: SegmentId::of(number, &content), content: RefCell::new(Some(content)) })
    }

    /// A segment that a snapshot names.
    pub fn stored(id: SegmentId) -> Rc<Segment> {
        Rc::new(Segment { id, content: RefCell::new(None) })
    }

    /// Its id.
    pub fn id(&self) -> SegmentId {
        self.id
    }

    /// The content, until the segment is stored.
    pub fn content(&self) -> Option<Bytes> {
        self.content.borrow().clone()
    }

    /// The segment is durable: frees its memory.
    pub fn mark_stored(&self) {
        self.content.take();
    }
}

impl SegmentRead {
    /// The bytes of each range, if the segment is in memory.
    pub fn in_memory(&self) -> Option<Vec<Bytes>> {
        let content = self.segment.content()?;
        let part = |range: &Range<u32>| Some(content.slice_ref(content.get(range.start as usize..range.end as usize)?));
        self.ranges.iter().map(part).collect()
    }
}

impl PartialEq for Segment {
    fn eq(&self, other: &Segment) -> bool {
        self.id == other.id
    }
}
