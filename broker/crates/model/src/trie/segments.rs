//! Divides filters and prefixes into segments, so that growing moves only a few of them.
//!
//! A segment contains the keys that begin with certain bits. A segment that is too large is split by the next bit: the
//! two halves get new tables, and the other segments do not change. A small directory finds the segment by the highest
//! bits of a key. Keys are random, so the segments have about the same size; if many keys are equal, splitting does not
//! help, and the segment grows as a whole.

use std::ops::RangeInclusive;

use crate::trie::filters::{Filter, Filters};
use crate::trie::prefixes::Prefixes;

/// The position of a filter: its segment and its slot there. It is reused when the filter is removed, and changes when
/// its segment grows or shrinks ([`Trie::moves`](crate::trie::Trie::moves)).
pub type ValueId = u32;

/// Number of the low bits of a [`ValueId`] that are the slot.
const PLACE_BITS: u32 = 20;
/// The other bits limit the number of segments.
const DEPTH_MAX: u32 = 12;
/// Greatest number of filters or prefixes in a segment, for random keys: moving them is one step of the thread.
pub(super) const SEGMENT_MAX: usize = 1 << 15;

/// The filters and prefixes whose keys begin with the same bits.
#[derive(Clone, Debug)]
pub(super) struct Segment<T> {
    pub(super) filters: Filters<T>,
    pub(super) prefixes: Prefixes,
    /// Number of these bits.
    depth: u32,
}

/// All of them.
#[derive(Clone, Debug)]
pub(super) struct Segments<T> {
    /// The segment for the highest bits of a key. Its length is a power of two, at least two.
    directory: Vec<u16>,
    /// Shifts a key to its index in the directory.
    shift: u32,
    all: Vec<Segment<T>>,
    /// How often filters were moved.
    moves: u64,
    /// [`SEGMENT_MAX`], except in tests.
    segment_max: usize,
}

impl<T> Segments<T> {
    pub(super) fn new(segment_max: usize) -> Self {
        let first = Segment { filters: Filters::default(), prefixes: Prefixes::default(), depth: 0 };
        Segments { directory: vec![0; 2], shift: 63, all: vec![first], moves: 0, segment_max }
    }

    /// The segment for `key`.
    #[inline]
    pub(super) fn of(&self, key: u64) -> &Segment<T> {
        &self.all[self.index(key)]
    }

    pub(super) fn of_mut(&mut self, key: u64) -> &mut Segment<T> {
        let index = self.index(key);
        &mut self.all[index]
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Segment<T>> {
        self.all.iter()
    }

    pub(super) fn into_filters(self) -> impl Iterator<Item = Filter<T>> {
        self.all.into_iter().flat_map(|segment| segment.filters.into_iter())
    }

    /// Length of the directory, and so the greatest number of segments.
    pub(super) fn places(&self) -> usize {
        self.directory.len()
    }

    /// The range of keys in the segment for `key`.
    pub(super) fn keys(&self, key: u64) -> RangeInclusive<u64> {
        let below = u64::MAX >> self.of(key).depth;
        key & !below..=key | below
    }

    pub(super) fn moves(&self) -> u64 {
        self.moves
    }

    /// Visits the positions of the filters with this key, and of very few others.
    #[inline]
    pub(super) fn for_each_of(&self, key: u64, mut visit: impl FnMut(ValueId, &Option<Filter<T>>)) {
        let index = self.index(key);
        let first = (index as ValueId) << PLACE_BITS;
        self.all[index].filters.for_each_of(key, |place, filter| visit(first | place as ValueId, filter));
    }

    /// The filters with this key, and their positions.
    #[inline]
    pub(super) fn with_key(&self, key: u64) -> impl Iterator<Item = (ValueId, &Filter<T>)> {
        let index = self.index(key);
        let first = (index as ValueId) << PLACE_BITS;
        self.all[index].filters.with_key(key).map(move |(place, filter)| (first | place as ValueId, filter))
    }

    pub(super) fn get(&self, id: ValueId) -> Option<&Filter<T>> {
        let (index, place) = parts(id);
        self.all.get(index)?.filters.get(place)
    }

    pub(super) fn get_mut(&mut self, id: ValueId) -> Option<&mut Filter<T>> {
        let (index, place) = parts(id);
        self.all.get_mut(index)?.filters.get_mut(place)
    }

    pub(super) fn take(&mut self, id: ValueId) -> Option<Filter<T>> {
        let (index, place) = parts(id);
        let filters = &mut self.all.get_mut(index)?.filters;
        let filter = filters.take(place)?;
        if filters.is_sparse() {
            self.resize(filter.key.get());
        }
        Some(filter)
    }

    pub(super) fn put(&mut self, filter: Filter<T>) -> ValueId {
        let key = filter.key.get();
        if self.of(key).filters.is_full() {
            let many = self.of(key).filters.len() >= self.segment_max * 4 / 5;
            if !(many && self.split(key)) {
                self.resize(key);
            }
        }
        let index = self.index(key);
        let place = self.all[index].filters.put(filter);
        (index as ValueId) << PLACE_BITS | place as ValueId
    }

    /// Another filter needs the prefix with this key. True if it is the first.
    pub(super) fn need(&mut self, key: u64) -> bool {
        if self.of(key).prefixes.len() >= self.segment_max {
            self.split(key);
        }
        self.of_mut(key).prefixes.need(key)
    }

    #[inline]
    fn index(&self, key: u64) -> usize {
        usize::from(self.directory[(key >> self.shift) as usize])
    }

    /// Moves the filters of a segment to a table that fits their number.
    fn resize(&mut self, key: u64) {
        let segment = self.of_mut(key);
        let room = Filters::with_room(segment.filters.len());
        let filters = std::mem::replace(&mut segment.filters, room);
        let len = filters.len();
        for filter in filters.into_iter() {
            segment.filters.put(filter);
        }
        self.moves += len as u64;
    }

    /// Splits the segment for `key`. False if one half would get all keys, or if there are too many segments.
    fn split(&mut self, key: u64) -> bool {
        let index = self.index(key);
        let keys = self.keys(key);
        let old = &mut self.all[index];
        let half = (u64::MAX >> old.depth >> 1) + 1;
        let is_upper = |key: u64| key & half != 0;
        let filters = old.filters.iter().map(|filter| filter.key.get());
        let (mut uppers, mut count) = (0, 0);
        for key in filters.chain(old.prefixes.keys()) {
            uppers += usize::from(is_upper(key));
            count += 1;
        }
        if old.depth == DEPTH_MAX || uppers == 0 || uppers == count {
            return false;
        }

        let filters = std::mem::take(&mut old.filters);
        let upper_filters = filters.iter().filter(|filter| is_upper(filter.key.get())).count();
        self.moves += filters.len() as u64;
        old.depth += 1;
        let mut upper = Segment {
            filters: Filters::with_room(upper_filters),
            prefixes: old.prefixes.split_off(is_upper),
            depth: old.depth,
        };
        old.filters = Filters::with_room(filters.len() - upper_filters);
        for filter in filters.into_iter() {
            let segment = if is_upper(filter.key.get()) { &mut upper } else { &mut *old };
            segment.filters.put(filter);
        }

        if upper.depth > 64 - self.shift {
            self.directory = self.directory.iter().flat_map(|index| [*index, *index]).collect();
            self.shift -= 1;
        }
        let (first, last) = (keys.start() | half, *keys.end());
        self.directory[(first >> self.shift) as usize..=(last >> self.shift) as usize].fill(self.all.len() as u16);
        self.all.push(upper);
        true
    }
}

fn parts(id: ValueId) -> (usize, usize) {
    ((id >> PLACE_BITS) as usize, (id & ((1 << PLACE_BITS) - 1)) as usize)
}
