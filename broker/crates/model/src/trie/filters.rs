//! The filters of a segment and their values, found by key.
//!
//! There may be millions of filters, and reading one of them means waiting for memory. So the search uses a table with
//! one byte for each filter, its *tag*, which is a part of its key. Only filters with the right tag are read, and few
//! of these have another key.
//!
//! Slots form groups of seven, whose tags fit into one word. A filter is in the group that its key selects, or in one
//! of the next groups if that one was full. A group counts the filters that had to go further, so a search knows where
//! to end. Within its group, a filter preferably takes one of two slots that its key selects, so that these can be
//! prefetched together with the tags ([`Filters::fetch`]). If it is in another slot, the search is only slower.
//!
//! A filter keeps its slot until the table is replaced by a larger or a smaller one.

use std::num::NonZeroU64;

use crate::trie::levels::bytes_equal;
use crate::trie::prefetch::{fetch, prefer_huge_pages};

/// The key of a filter, and its entry.
#[derive(Clone, Debug)]
pub(super) struct Filter<T> {
    /// Never 0, so that an empty slot needs no extra space.
    pub(super) key: NonZeroU64,
    pub(super) value: T,
}

/// The slots and their filters.
#[derive(Clone, Debug)]
pub(super) struct Filters<T> {
    /// One word per group: the tags of its slots, the first one lowest, 0 for an empty slot; above them the number of
    /// filters that found the group full.
    groups: Vec<u64>,
    places: Vec<Option<Filter<T>>>,
    len: usize,
}

const PLACES_PER_GROUP: usize = 7;
/// The highest bit of each tag.
const TAGS: u64 = 0x0080_8080_8080_8080;
/// Position of a group's count of filters that went further.
const OVERFLOWED: u32 = 56;
/// At this count, the exact number is no longer known.
const OVERFLOWED_MAX: u64 = u8::MAX as u64;

/// Greatest percentage of used slots. A higher value would save memory but move more filters away from their preferred
/// slots.
const FULL_PERCENT: usize = 85;
/// A table with so few slots never shrinks.
const KEPT_PLACES_MAX: usize = if cfg!(test) { 14 } else { 1024 };

impl<T> Default for Filters<T> {
    fn default() -> Self {
        Filters { groups: Vec::new(), places: Vec::new(), len: 0 }
    }
}

impl<T> Filters<T> {
    /// Empty slots, three quarters of which this many filters use.
    pub(super) fn with_room(filters: usize) -> Self {
        let groups = (filters + filters / 3 + 1).div_ceil(PLACES_PER_GROUP);
        let mut places = Vec::with_capacity(groups * PLACES_PER_GROUP);
        prefer_huge_pages(&places);
        places.resize_with(groups * PLACES_PER_GROUP, || None);
        Filters { groups: vec![0; groups], places, len: 0 }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    #[cfg(test)]
    pub(super) fn places(&self) -> usize {
        self.places.len()
    }

    /// Whether the table must grow before another filter is added.
    pub(super) fn is_full(&self) -> bool {
        (self.len + 1) * 100 > self.places.len() * FULL_PERCENT
    }

    /// Whether so few slots are used that a smaller table is worth moving the filters.
    pub(super) fn is_sparse(&self) -> bool {
        self.places.len() > KEPT_PLACES_MAX && self.len * 8 < self.places.len()
    }

    pub(super) fn get(&self, place: usize) -> Option<&Filter<T>> {
        self.places.get(place)?.as_ref()
    }

    pub(super) fn get_mut(&mut self, place: usize) -> Option<&mut Filter<T>> {
        self.places.get_mut(place)?.as_mut()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Filter<T>> {
        self.places.iter().flatten()
    }

    /// All filters, in the order in which they are added to a larger table.
    pub(super) fn into_iter(self) -> impl Iterator<Item = Filter<T>> {
        self.places.into_iter().flatten()
    }

    /// Adds a filter to an empty slot, of which there must be one.
    pub(super) fn put(&mut self, filter: Filter<T>) -> usize {
        let mut group = self.home(filter.key.get());
        loop {
            let empty = bytes_equal(self.groups[group], 0) & TAGS;
            if empty != 0 {
                let expected = expected(filter.key.get()).into_iter().find(|at| empty >> (8 * at) & 0x80 != 0);
                let at = expected.unwrap_or(empty.trailing_zeros() as usize / 8);
                self.groups[group] |= u64::from(tag(filter.key.get())) << (8 * at);
                let place = group * PLACES_PER_GROUP + at;
                self.places[place] = Some(filter);
                self.len += 1;
                return place;
            }
            if self.groups[group] >> OVERFLOWED < OVERFLOWED_MAX {
                self.groups[group] += 1 << OVERFLOWED;
            }
            group = self.next(group);
        }
    }

    pub(super) fn take(&mut self, place: usize) -> Option<Filter<T>> {
        let filter = self.places.get_mut(place)?.take()?;
        self.len -= 1;
        let (last, at) = (place / PLACES_PER_GROUP, place % PLACES_PER_GROUP);
        self.groups[last] &= !(0xff << (8 * at));
        let mut group = self.home(filter.key.get());
        while group != last {
            if self.groups[group] >> OVERFLOWED < OVERFLOWED_MAX {
                self.groups[group] -= 1 << OVERFLOWED;
            }
            group = self.next(group);
        }
        Some(filter)
    }

    /// The filters with this key, and their slots.
    #[inline]
    pub(super) fn with_key(&self, key: u64) -> impl Iterator<Item = (usize, &Filter<T>)> {
        let filter =
            move |place| self.get(place).filter(|filter| filter.key.get() == key).map(|filter| (place, filter));
        self.places_of(key).filter_map(filter)
    }

    /// Prefetches the tags for this key and the preferred slots of its filter.
    #[inline]
    pub(super) fn fetch(&self, key: u64) {
        let group = self.home(key);
        if let Some(tags) = self.groups.get(group) {
            fetch(tags);
            for at in expected(key) {
                fetch(&self.places[group * PLACES_PER_GROUP + at]);
            }
        }
    }

    /// Visits the slots with the tag of `key`, which include all filters with this key.
    #[inline]
    pub(super) fn for_each_of(&self, key: u64, mut visit: impl FnMut(usize, &Option<Filter<T>>)) {
        for place in self.places_of(key) {
            visit(place, &self.places[place]);
        }
    }

    /// The slots with the tag of `key`.
    #[inline]
    fn places_of(&self, key: u64) -> Places<'_> {
        let group = self.home(key);
        let tags = self.groups.get(group).copied().unwrap_or(0);
        let tag = tag(key);
        Places { groups: &self.groups, tag, group, visited: 1, found: bytes_equal(tags, tag) & TAGS }
    }

    /// Groups are ordered like keys, so that moving all filters to a larger table accesses memory in order.
    #[inline]
    fn home(&self, key: u64) -> usize {
        (((key & 0xffff_ffff) * self.groups.len() as u64) >> 32) as usize
    }

    fn next(&self, group: usize) -> usize {
        if group + 1 == self.groups.len() { 0 } else { group + 1 }
    }
}

/// A part of the key that selects neither the group nor the segment.
#[inline]
fn tag(key: u64) -> u8 {
    ((key >> 32) as u8).max(1)
}

/// The preferred slots of a filter within its group.
#[inline]
fn expected(key: u64) -> [usize; 2] {
    let at = |bits: u64| (((bits & 0x3ff) * PLACES_PER_GROUP as u64) >> 10) as usize;
    [at(key >> 40), at(key >> 44)]
}

/// Slots with a certain tag.
struct Places<'t> {
    groups: &'t [u64],
    tag: u8,
    group: usize,
    visited: usize,
    /// Matching tags of the current group that were not returned yet.
    found: u64,
}

impl Iterator for Places<'_> {
    type Item = usize;

    #[inline]
    fn next(&mut self) -> Option<usize> {
        while self.found == 0 {
            let has_overflowed = self.groups.get(self.group)? >> OVERFLOWED != 0;
            if !has_overflowed || self.visited == self.groups.len() {
                return None;
            }
            self.group = if self.group + 1 == self.groups.len() { 0 } else { self.group + 1 };
            self.visited += 1;
            self.found = bytes_equal(self.groups[self.group], self.tag) & TAGS;
        }
        let at = self.found.trailing_zeros() as usize / 8;
        self.found &= self.found - 1;
        Some(self.group * PLACES_PER_GROUP + at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filter(key: u64, value: u64) -> Filter<u64> {
        Filter { key: NonZeroU64::new(key).expect("not 0"), value }
    }

    /// The router checks that its subscribers have this size.
    #[test]
    fn a_filter_with_a_value_of_24_bytes_takes_a_line_and_a_half() {
        assert_eq!(size_of::<Option<Filter<(crate::trie::Text, [u64; 3])>>>(), 96);
    }

    #[test]
    fn most_filters_are_where_they_are_expected() {
        let mut filters = Filters::with_room(10_000);
        let mut where_expected = 0;
        let mut key = 1_u64;
        while !filters.is_full() {
            key = key.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(17);
            let place = filters.put(filter(key, key));
            let group = filters.home(key) * PLACES_PER_GROUP;
            where_expected += usize::from(expected(key).map(|at| group + at).contains(&place));
            assert!(filters.with_key(key).any(|(found, _)| found == place));
        }
        let len = filters.len();
        assert!(len > 10_000 && where_expected > len * 60 / 100, "{where_expected} of {len}");
    }

    #[test]
    fn filters_of_one_key_are_all_found_whichever_of_them_go() {
        let mut filters = Filters::with_room(400);
        let mut left: Vec<(usize, u64)> = (0..400).map(|value| (filters.put(filter(7, value)), value)).collect();
        let other = filters.put(filter(8, 1000));
        while let Some((place, value)) = left.pop() {
            assert_eq!(filters.take(place).map(|filter| filter.value), Some(value));
            let third = left.len() / 3;
            left.rotate_left(third);
            let mut found: Vec<_> = filters.with_key(7).map(|(place, filter)| (place, filter.value)).collect();
            let mut expected = left.clone();
            found.sort_unstable();
            expected.sort_unstable();
            assert_eq!(found, expected);
            assert_eq!(filters.with_key(8).map(|(place, _)| place).collect::<Vec<_>>(), [other]);
        }
        assert_eq!((filters.len(), filters.iter().count()), (1, 1));
    }
}
