//! For one group: the positions of its entries in the log, and its small values. Only in memory.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use super::disk::{Extent, FileName};
use super::record::RECORD_HEADER_BYTES;

/// The position of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place {
    /// Segments are numbered from 1.
    pub segment: u64,
    /// Offset of the record's header.
    pub offset: u32,
    /// Length of the payload.
    pub length: u32,
}

impl Place {
    /// The position of an entry that must exist but was not found during recovery.
    pub(super) const MISSING: Place = Place { segment: 0, offset: 0, length: 0 };

    pub(super) fn is_missing(self) -> bool {
        self.segment == 0
    }

    /// Length of the whole record.
    pub(super) fn bytes(self) -> u64 {
        RECORD_HEADER_BYTES as u64 + u64::from(self.length)
    }

    pub(super) fn extent(self) -> Extent {
        Extent {
            file: FileName::Segment(self.segment),
            offset: u64::from(self.offset),
            length: RECORD_HEADER_BYTES + self.length as usize,
        }
    }
}

/// One entry.
#[derive(Clone, Debug)]
pub(super) struct Slot {
    pub place: Place,
    /// The payload, while it is cached. Few are, and the box halves the size of all others.
    pub bytes: Option<Box<Bytes>>,
}

const _: () = assert!(size_of::<Slot>() <= 24, "a node has one for every entry since the last snapshot of each shard");

/// A group. Its entries are `first..next()`.
#[derive(Debug, Default)]
pub(super) struct Group {
    pub first: u64,
    pub slots: VecDeque<Slot>,
    /// Sequence number of its last record.
    pub sequence: u64,
    pub values: BTreeMap<u8, Bytes>,
    /// Describes the data that the group has lost. Only erasing the group repairs it.
    pub damage: Option<String>,
}

impl Group {
    pub(super) fn next(&self) -> u64 {
        self.first + self.slots.len() as u64
    }

    pub(super) fn slot(&self, index: u64) -> Option<&Slot> {
        self.slots.get(index.checked_sub(self.first)? as usize)
    }

    pub(super) fn slot_mut(&mut self, index: u64) -> Option<&mut Slot> {
        self.slots.get_mut(index.checked_sub(self.first)? as usize)
    }

    /// Removes and returns the entries from `index` on.
    pub(super) fn truncate_from(&mut self, index: u64) -> VecDeque<Slot> {
        let keep = index.saturating_sub(self.first).min(self.slots.len() as u64);
        self.slots.split_off(keep as usize)
    }

    /// Removes and returns the entries below `first`, which becomes the first index even if there were no entries.
    pub(super) fn purge_below(&mut self, first: u64) -> VecDeque<Slot> {
        let gone = first.saturating_sub(self.first).min(self.slots.len() as u64);
        let kept = self.slots.split_off(gone as usize);
        self.first = self.first.max(first);
        std::mem::replace(&mut self.slots, kept)
    }

    /// Whether the group has no data.
    pub(super) fn is_empty(&self) -> bool {
        self.next() == 0 && self.values.is_empty()
    }
}
