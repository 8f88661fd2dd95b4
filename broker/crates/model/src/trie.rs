//! Finds the topic filters that match a topic, at a cost that depends on the topic's depth.
//!
//! The trie has no nodes with pointers. Each filter has *prefixes*: those of `a/+/b/#` are the empty prefix, `a`, `a/+` and
//! `a/+/b`. Every prefix and every filter has a *key*, which is the key of the prefix before it mixed with a hash of its last
//! level ([`Keys`]). With millions of filters, the cost is not reading memory but waiting for one read to learn the address
//! of the next. Keys tell all addresses in advance, so they are prefetched before it is known whether they are needed.
//!
//! - A filter without wildcards has the key of the whole topic. Its tag and its preferred slots are prefetched together
//!   ([`Filters`](crate::trie::filters::Filters)).
//! - Filters with wildcards are found level by level: a matching prefix is extended by the topic's next level and by `+`, as
//!   long as a filter continues there. [`Leading`] answers that with one word of bits per prefix. It rarely says yes without
//!   a filter, so the number of filters does not make a search longer.
//! - Topics that begin with `$` have separate prefixes, none of which begins with a wildcard ([MQTT-4.7.2-1]).
//!
//! Two prefixes may have the same key. So every filter that is found is compared with the topic: equal keys can never make a
//! result wrong, and the seed of the hash ([`seed_hashes`](crate::identity::seed_hashes)) keeps clients from choosing equal
//! ones to make searches slow.
//!
//! Filters and prefixes are stored in [`Segments`], which grow one at a time. A [`ValueId`] identifies a filter until the
//! filters are moved ([`Trie::moves`]).

mod filters;
mod keys;
mod level_page;
pub mod levels;
mod prefetch;
mod prefixes;
mod segments;
mod topic_tree;
mod wildcard_summary;

use std::mem;
use std::num::NonZeroU64;

pub use level_page::{LevelList, LevelPage};
pub use segments::ValueId;
use smallvec::SmallVec;
pub use topic_tree::LevelMap;

use self::filters::{Filter, Text};
use self::keys::{Keys, Path};
use self::levels::{for_each_level, literal_run, matches};
use self::prefetch::fetch;
use self::segments::{SEGMENT_MAX, Segments};
use self::wildcard_summary::{Leading, Mark};

/// Number of levels that are fetched ahead; most topics have fewer.
const FETCHED_LEVELS: usize = 8;

/// Topic filters, each with a value.
#[derive(Clone, Debug)]
pub struct Trie<T> {
    keys: Keys,
    leading: Leading,
    segments: Segments<T>,
    len: usize,
    /// Number of prefixes of filters with wildcards.
    prefixes: usize,
}

/// Filters that may match.
type Candidates = SmallVec<[ValueId; 8]>;

/// Below this number of filters, almost all of them are in the processor's cache, and prefetching costs more than it
/// saves.
const NEAR_MAX: usize = if cfg!(test) { 8 } else { 4096 };

impl<T> Default for Trie<T> {
    fn default() -> Self {
        Trie {
            keys: Keys::new(),
            leading: Leading::default(),
            segments: Segments::new(SEGMENT_MAX),
            len: 0,
            prefixes: 0,
        }
    }
}

impl<T> Trie<T> {
    /// A trie without filters.
    pub fn new() -> Self {
        Self::default()
    }

    /// Number of filters.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether there are no filters.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The value of exactly this filter.
    pub fn get(&self, filter: &str) -> Option<&T> {
        self.value(self.find(filter, self.keys.whole(filter))?)
    }

    /// The value of exactly this filter, for writing.
    pub fn get_mut(&mut self, filter: &str) -> Option<&mut T> {
        let id = self.find(filter, self.keys.whole(filter))?;
        self.segments.get_mut(id).map(|filter| &mut filter.value)
    }

    /// How often filters were moved. A [`ValueId`] is valid as long as this does not change.
    pub fn moves(&self) -> u64 {
        self.segments.moves()
    }

    /// The value with an id from [`Trie::for_each_match`].
    pub fn value(&self, id: ValueId) -> Option<&T> {
        self.segments.get(id).map(|filter| &filter.value)
    }

    /// The value of `filter`; creates it with `make` if there is none. The flag tells whether it is new.
    pub fn entry(&mut self, filter: &str, make: impl FnOnce() -> T) -> (ValueId, &mut T, bool) {
        let key = self.keys.whole(filter);
        let known = self.find(filter, key);
        let id = known.unwrap_or_else(|| self.add(filter, key, make()));
        match self.segments.get_mut(id) {
            Some(kept) => (id, &mut kept.value, known.is_none()),
            None => unreachable!("a filter that is found has a place"),
        }
    }

    /// Sets the value of `filter`; returns the previous one.
    pub fn insert(&mut self, filter: &str, value: T) -> Option<T> {
        let mut value = Some(value);
        let (_, kept, _) = self.entry(filter, || value.take().expect("made at most once"));
        value.map(|value| mem::replace(kept, value))
    }

    /// Removes `filter`; returns its value.
    pub fn remove(&mut self, filter: &str) -> Option<T> {
        let id = self.find(filter, self.keys.whole(filter))?;
        let Filter { value, .. } = self.segments.take(id)?;
        self.len -= 1;
        if has_wildcard(filter) {
            self.unlead(filter);
        }
        Some(value)
    }

    /// Visits the value of every filter that matches `topic`, a topic name without wildcards. The order means
    /// nothing: it depends on the seed of the hash. Returns the cost: the number of prefixes and filters that were visited.
    pub fn for_each_match<'t>(&'t self, topic: &str, mut visit: impl FnMut(ValueId, &'t T)) -> usize {
        let (candidates, prefixes) = self.candidates(topic);
        let steps = prefixes + candidates.len();
        for id in candidates {
            if let Some(filter) = self.segments.get(id)
                && matches(&filter.text, topic.as_bytes())
            {
                visit(id, &filter.value);
            }
        }
        steps
    }

    /// Visits every filter and its value. The order is arbitrary and depends on the seed of the hash.
    pub fn for_each(&self, mut visit: impl FnMut(&str, &T)) {
        for filter in self.segments.iter().flat_map(|segment| segment.filters.iter()) {
            // Filters are always valid UTF-8, since they are added as strings.
            if let Ok(text) = str::from_utf8(&filter.text) {
                visit(text, &filter.value);
            }
        }
    }

    /// The filters, each once, that may match `topic`: all that do, and hardly any other. And how many prefixes led there.
    fn candidates(&self, topic: &str) -> (Candidates, usize) {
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
            self.note(whole, &mut found);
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
                    self.note(self.keys.below(key, self.keys.rest), &mut found);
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
        self.note(whole, &mut found);
        for key in &prefixes[next..] {
            if self.leading.has(*key, Mark::Rest) {
                self.note(self.keys.below(*key, self.keys.rest), &mut found);
            }
            self.note(*key, &mut found);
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

    /// Adds the filters that may have this key.
    #[inline]
    fn note(&self, key: u64, found: &mut Candidates) {
        self.segments.for_each_of(key, |id, filter| {
            fetch(filter);
            found.push(id);
        });
    }

    fn find(&self, filter: &str, key: u64) -> Option<ValueId> {
        self.segments.with_key(key).find(|(_, known)| *known.text == *filter.as_bytes()).map(|(id, _)| id)
    }

    /// Adds a new filter and its prefixes.
    fn add(&mut self, text: &str, key: u64, value: T) -> ValueId {
        if has_wildcard(text) {
            self.lead(text);
        }
        self.len += 1;
        let key = NonZeroU64::new(key).expect("no level has the key 0");
        let id = self.segments.put(Filter { text: Text::from_slice(text.as_bytes()), key, value });
        self.tidy();
        id
    }

    /// Adds the prefixes of a filter.
    fn lead(&mut self, text: &str) {
        let path = self.keys.path(text);
        self.prefixes += path.iter().filter(|key| self.segments.need(**key)).count();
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
        let mut gone = false;
        for (key, wildcard) in path.iter().zip(wildcards).rev() {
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
    fn prefixes_used(&self) -> usize {
        assert_eq!(self.prefixes, self.segments.iter().map(|segment| segment.prefixes.len()).sum::<usize>());
        self.prefixes
    }

    #[cfg(test)]
    fn prefix_places(&self) -> usize {
        self.segments.iter().map(|segment| segment.prefixes.places()).sum()
    }

    #[cfg(test)]
    fn filter_places(&self) -> usize {
        self.segments.iter().map(|segment| segment.filters.places()).sum()
    }

    /// Whether a filter may continue after `prefix`.
    #[cfg(test)]
    fn leads(&self, prefix: &str) -> bool {
        self.leading.has(self.keys.whole(prefix), Mark::Leads)
    }

    /// A trie with only a few different keys, so that prefixes share them, and with small segments.
    #[cfg(test)]
    fn with_few_keys(count: u64, segment_max: usize) -> Self {
        let keys = Keys::few(count);
        Trie { keys, segments: Segments::new(segment_max), ..Self::default() }
    }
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

#[cfg(test)]
mod tests;
