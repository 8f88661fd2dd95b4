//! The search structure of the trie: entries by the keys of their topic filters.
//!
//! Deliberately absent: the text of the filters. An entry holds it in the form that its owner can afford, or only a hash of it.

use std::num::NonZeroU64;

use smallvec::SmallVec;

use super::filters::Filter;
use super::keys::{Keys, Path};
use super::levels::{for_each_level, literal_run};
use super::prefetch::fetch;
use super::segments::{SEGMENT_MAX, Segments, ValueId};
use super::wildcard_summary::{Leading, Mark};

/// Number of levels that are fetched ahead; most topics have fewer.
const FETCHED_LEVELS: usize = 8;
/// Below this number of filters, almost all of them are in the processor's cache, and prefetching costs more than it
/// saves.
const NEAR_MAX: usize = if cfg!(test) { 8 } else { 4096 };

/// Filters that may match.
type Candidates = SmallVec<[ValueId; 8]>;

/// Entries of topic filters. A filter may have several.
#[derive(Clone, Debug)]
pub struct FilterIndex<E> {
    keys: Keys,
    leading: Leading,
    segments: Segments<E>,
    len: usize,
    /// Number of prefixes of filters with wildcards.
    prefixes: usize,
}

impl<E> Default for FilterIndex<E> {
    fn default() -> Self {
        FilterIndex {
            keys: Keys::new(),
            leading: Leading::default(),
            segments: Segments::new(SEGMENT_MAX),
            len: 0,
            prefixes: 0,
        }
    }
}

impl<E> FilterIndex<E> {
    /// Number of entries.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether there are no entries.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// How often entries were moved. A [`ValueId`] is valid as long as this does not change.
    pub fn moves(&self) -> u64 {
        self.segments.moves()
    }

    /// The first entry that has the key of `filter` and `is_wanted`. Other filters may have the same key.
    pub fn find(&self, filter: &str, is_wanted: impl Fn(&E) -> bool) -> Option<ValueId> {
        self.segments.with_key(self.keys.whole(filter)).find(|(_, known)| is_wanted(&known.value)).map(|(id, _)| id)
    }

    /// The entry with this id.
    pub fn get(&self, id: ValueId) -> Option<&E> {
        self.segments.get(id).map(|filter| &filter.value)
    }

    /// The same, for writing.
    pub fn get_mut(&mut self, id: ValueId) -> Option<&mut E> {
        self.segments.get_mut(id).map(|filter| &mut filter.value)
    }

    /// Adds an entry for `filter`.
    pub fn add(&mut self, filter: &str, value: E) -> ValueId {
        if has_wildcard(filter) {
            self.lead(filter);
        }
        self.len += 1;
        let key = NonZeroU64::new(self.keys.whole(filter)).expect("no level has the key 0");
        let id = self.segments.put(Filter { key, value });
        self.tidy();
        id
    }

    /// Removes an entry of `filter`.
    pub fn remove(&mut self, filter: &str, id: ValueId) -> Option<E> {
        let Filter { value, .. } = self.segments.take(id)?;
        self.len -= 1;
        if has_wildcard(filter) {
            self.unlead(filter);
        }
        Some(value)
    }

    /// Visits the entries of all filters that match `topic`, and a few others: the caller compares the text. Returns the cost, which is the
    /// number of prefixes and filters that were visited.
    #[inline]
    pub fn for_each_candidate<'i>(&'i self, topic: &str, visit: impl FnMut(ValueId, &'i E)) -> usize {
        self.search::<false>(topic, visit)
    }

    /// The same for a caller without the text. Another entry is visited only if its key collides in all 64 bits.
    pub fn for_each_by_key<'i>(&'i self, topic: &str, visit: impl FnMut(ValueId, &'i E)) -> usize {
        self.search::<true>(topic, visit)
    }

    /// All entries. The order depends on the seed of the hash.
    pub fn entries(&self) -> impl Iterator<Item = &E> {
        self.segments.iter().flat_map(|segment| segment.filters.iter()).map(|filter| &filter.value)
    }

    /// The same, consuming the index.
    pub fn into_entries(self) -> impl Iterator<Item = E> {
        self.segments.into_filters().map(|filter| filter.value)
    }

    #[inline]
    fn search<'i, const BY_KEY: bool>(&'i self, topic: &str, mut visit: impl FnMut(ValueId, &'i E)) -> usize {
        if self.is_empty() {
            return 0;
        }
        let (candidates, prefixes) = self.candidates::<BY_KEY>(topic);
        for &id in &candidates {
            if let Some(entry) = self.get(id) {
                visit(id, entry);
            }
        }
        prefixes + candidates.len()
    }

    /// The filters, each once, that may match `topic`: all that do, and hardly any other. And how many prefixes led there.
    fn candidates<const BY_KEY: bool>(&self, topic: &str) -> (Candidates, usize) {
        let root = self.keys.root(topic);
        let mut hashes: SmallVec<[u64; 16]> = SmallVec::new();
        let mut whole = root;
        for_each_level(topic, |level| {
            let hash = self.keys.level(level);
            whole = self.keys.below(whole, hash);
            hashes.push(hash);
        });
        let mut found = Candidates::new();
        let far = self.len > NEAR_MAX;
        if far {
            self.segments.of(whole).filters.fetch(whole);
        }
        if !self.leading.has(root, Mark::Leads) {
            self.note::<BY_KEY>(whole, &mut found);
            return (found, 0);
        }
        if far {
            self.fetch_walk(root, &hashes);
        }

        // The matching prefixes, level by level; those of the last level start at `next`.
        let mut prefixes: SmallVec<[u64; 32]> = SmallVec::new();
        let mut next = 0;
        prefixes.push(root);
        for (depth, hash) in hashes.iter().enumerate() {
            let of_level = next..prefixes.len();
            next = of_level.end;
            for at in of_level {
                let key = prefixes[at];
                // `#` also matches the parent level (section 4.7.1.2).
                if self.leading.has(key, Mark::Rest) {
                    self.note::<BY_KEY>(self.keys.below(key, self.keys.rest), &mut found);
                }
                if self.leading.has(key, Mark::Plus) {
                    let plus = self.keys.below(key, self.keys.plus);
                    prefixes.push(plus);
                    if far {
                        self.leading.fetch(plus);
                        self.fetch_walk(plus, &hashes[depth + 1..]);
                    }
                }
                let literal = self.keys.below(key, *hash);
                if self.leading.has(literal, Mark::Leads) {
                    prefixes.push(literal);
                }
            }
        }
        self.note::<BY_KEY>(whole, &mut found);
        for key in &prefixes[next..] {
            if self.leading.has(*key, Mark::Rest) {
                self.note::<BY_KEY>(self.keys.below(*key, self.keys.rest), &mut found);
            }
            self.note::<BY_KEY>(*key, &mut found);
        }
        // Two prefixes with the same key lead to the same filters, as may the topic itself.
        if found.len() > 1 {
            found.sort_unstable();
            found.dedup();
        }
        (found, prefixes.len())
    }

    fn fetch_walk(&self, mut key: u64, levels: &[u64]) {
        for level in &levels[..levels.len().min(FETCHED_LEVELS)] {
            key = self.keys.below(key, *level);
            self.leading.fetch(key);
        }
    }

    /// Adds the filters that may have this key; with `BY_KEY`, those that do.
    #[inline]
    fn note<const BY_KEY: bool>(&self, key: u64, found: &mut Candidates) {
        if BY_KEY {
            return found.extend(self.segments.with_key(key).map(|(id, _)| id));
        }
        self.segments.for_each_of(key, |id, filter| {
            fetch(filter);
            found.push(id);
        });
    }

    /// Adds the prefixes of a filter.
    fn lead(&mut self, text: &str) {
        let path = self.keys.path(text);
        self.prefixes += prefixes(text, &path).iter().filter(|key| self.segments.need(**key)).count();
        self.mark(path[0], Mark::Leads);
        for_each_mark(text, &path, |key, mark| {
            self.mark(key, mark);
        });
    }

    fn mark(&mut self, key: u64, mark: Mark) {
        self.segments.of_mut(key).prefixes.mark(key, mark);
        self.leading.put(key, mark);
        self.tidy();
    }

    /// Removes the prefixes of a removed filter, if no other filter needs them.
    fn unlead(&mut self, text: &str) {
        let path = self.keys.path(text);
        let mut wildcards: SmallVec<[Option<Mark>; 16]> = SmallVec::new();
        for_each_level(text, |level| wildcards.push(wildcard(level)));
        wildcards.push(None);
        let mut gone = self.find(text, |_| true).is_none();
        for (key, wildcard) in prefixes(text, &path).iter().zip(wildcards).rev() {
            let prefixes = &mut self.segments.of_mut(*key).prefixes;
            if let Some(mark) = wildcard
                && gone
            {
                prefixes.unmark(*key, mark);
            }
            gone = prefixes.release(*key);
            self.prefixes -= usize::from(gone);
        }
        self.tidy();
    }

    /// Removes a few marks that are no longer needed.
    fn tidy(&mut self) {
        self.leading.fit(self.prefixes, self.segments.places());
        if let Some(key) = self.leading.unclear() {
            self.leading.clear(self.segments.keys(key), self.segments.of(key).prefixes.marks());
        }
    }

    #[cfg(test)]
    pub(super) fn prefixes_used(&self) -> usize {
        assert_eq!(self.prefixes, self.segments.iter().map(|segment| segment.prefixes.len()).sum::<usize>());
        self.prefixes
    }

    #[cfg(test)]
    pub(super) fn prefix_places(&self) -> usize {
        self.segments.iter().map(|segment| segment.prefixes.places()).sum()
    }

    #[cfg(test)]
    pub(super) fn filter_places(&self) -> usize {
        self.segments.iter().map(|segment| segment.filters.places()).sum()
    }

    /// Whether a filter may continue after `prefix`.
    #[cfg(test)]
    pub(super) fn leads(&self, prefix: &str) -> bool {
        self.leading.has(self.keys.whole(prefix), Mark::Leads)
    }

    /// An index with only a few different keys, so that prefixes share them, and with small segments.
    #[cfg(test)]
    pub(super) fn with_few_keys(count: u64, segment_max: usize) -> Self {
        let keys = Keys::few(count);
        FilterIndex { keys, segments: Segments::new(segment_max), ..Self::default() }
    }
}

/// The keys of a filter's prefixes. No filter continues after `#`, so that level makes no prefix.
fn prefixes<'p>(text: &str, path: &'p Path) -> &'p [u64] {
    &path[..path.len() - usize::from(text == "#" || text.ends_with("/#"))]
}

/// Visits the marks of a filter with wildcards; `path` has the keys of its prefixes.
fn for_each_mark(text: &str, path: &Path, mut visit: impl FnMut(u64, Mark)) {
    let mut keys = path.windows(2);
    for_each_level(text, |level| {
        if let Some(&[above, below]) = keys.next() {
            match wildcard(level) {
                Some(mark) => visit(above, mark),
                None => visit(below, Mark::Leads),
            }
        }
    });
}

/// The mark for a prefix that is followed by this level, if the level is a wildcard.
fn wildcard(level: &[u8]) -> Option<Mark> {
    match level {
        b"+" => Some(Mark::Plus),
        b"#" => Some(Mark::Rest),
        _ => None,
    }
}

fn has_wildcard(filter: &str) -> bool {
    literal_run(filter).1.is_some()
}
