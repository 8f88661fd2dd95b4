//! Finds the topic filters that match a topic, at a cost that depends on the topic's depth.
//!
//! The trie has no nodes with pointers. Each filter has *prefixes*: those of `a/+/b/#` are the empty prefix, `a`, `a/+` and
//! `a/+/b`. Every prefix and every filter has a *key*, which is the key of the prefix before it mixed with a hash of its last
//! level (`keys`). With millions of filters, the cost is not reading memory but waiting for one read to learn the address
//! of the next. Keys tell all addresses in advance, so they are prefetched before it is known whether they are needed.
//!
//! - A filter without wildcards has the key of the whole topic. Its tag and its preferred slots are prefetched together
//!   ([`Filters`](crate::trie::filters::Filters)).
//! - Filters with wildcards are found level by level: a matching prefix is extended by the topic's next level and by `+`, as
//!   long as a filter continues there. `wildcard_summary` answers that with one word of bits per prefix. It rarely says yes without
//!   a filter, so the number of filters does not make a search longer.
//! - Topics that begin with `$` have separate prefixes, none of which begins with a wildcard ([MQTT-4.7.2-1]).
//!
//! Two prefixes may have the same key. So every filter that is found is compared with the topic: equal keys can never make a
//! result wrong, and the seed of the hash ([`seed_hashes`](crate::identity::seed_hashes)) keeps clients from choosing equal
//! ones to make searches slow.
//!
//! Filters and prefixes are stored in `segments`, which grow one at a time. A [`ValueId`] identifies a filter until the
//! filters are moved ([`Trie::moves`]).

mod filters;
mod index;
mod keys;
mod level_page;
pub mod levels;
mod prefetch;
mod prefixes;
mod segments;
mod topic_tree;
mod wildcard_summary;

use std::mem;

pub use index::FilterIndex;
pub use level_page::{LevelList, LevelPage};
pub use segments::ValueId;
use smallvec::SmallVec;
pub use topic_tree::{LevelMap, Topic, into_values};

use self::levels::matches;

/// Topic filters, each with a value.
#[derive(Clone, Debug)]
pub struct Trie<T> {
    index: FilterIndex<(Text, T)>,
}

/// The bytes of a filter. Short ones are stored beside the value, so that comparing them needs no further memory access. With its key
/// and a value of 24 bytes, it covers two cache lines.
type Text = SmallVec<[u8; 56]>;

impl<T> Default for Trie<T> {
    fn default() -> Self {
        Trie { index: FilterIndex::default() }
    }
}

impl<T> Trie<T> {
    /// A trie without filters.
    pub fn new() -> Self {
        Self::default()
    }

    /// Number of filters.
    pub fn len(&self) -> usize {
        self.index.len()
    }

    /// Whether there are no filters.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The value of exactly this filter.
    pub fn get(&self, filter: &str) -> Option<&T> {
        self.value(self.find(filter)?)
    }

    /// The value of exactly this filter, for writing.
    pub fn get_mut(&mut self, filter: &str) -> Option<&mut T> {
        self.index.get_mut(self.find(filter)?).map(|(_, value)| value)
    }

    /// How often filters were moved. A [`ValueId`] is valid as long as this does not change.
    pub fn moves(&self) -> u64 {
        self.index.moves()
    }

    /// The value with an id from [`Trie::for_each_match`].
    pub fn value(&self, id: ValueId) -> Option<&T> {
        self.index.get(id).map(|(_, value)| value)
    }

    /// The value of `filter`; creates it with `make` if there is none. The flag tells whether it is new.
    pub fn entry(&mut self, filter: &str, make: impl FnOnce() -> T) -> (ValueId, &mut T, bool) {
        let known = self.find(filter);
        let id = known.unwrap_or_else(|| self.index.add(filter, (Text::from_slice(filter.as_bytes()), make())));
        match self.index.get_mut(id) {
            Some((_, value)) => (id, value, known.is_none()),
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
        self.index.remove(filter, self.find(filter)?).map(|(_, value)| value)
    }

    /// Visits the value of every filter that matches `topic`, a topic name without wildcards. The order means
    /// nothing: it depends on the seed of the hash. Returns the cost: the number of prefixes and filters that were visited.
    pub fn for_each_match<'t>(&'t self, topic: &str, mut visit: impl FnMut(ValueId, &'t T)) -> usize {
        self.index.for_each_candidate(topic, |id, (text, value)| {
            if matches(text, topic.as_bytes()) {
                visit(id, value);
            }
        })
    }

    /// Visits every filter and its value. The order is arbitrary and depends on the seed of the hash.
    pub fn for_each(&self, mut visit: impl FnMut(&str, &T)) {
        for (text, value) in self.index.entries() {
            // Filters are always valid UTF-8, since they are added as strings.
            if let Ok(text) = str::from_utf8(text) {
                visit(text, value);
            }
        }
    }

    fn find(&self, filter: &str) -> Option<ValueId> {
        self.index.find(filter, |(text, _)| **text == *filter.as_bytes())
    }
}

#[cfg(test)]
mod tests;
