//! A sorted set of topic filters with a digest, by which two nodes compare millions of filters without sending them.
//!
//! The filters are packed in blocks, so each takes little more memory than its text.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

use serde::{Deserialize, Serialize};
use siphasher::sip128::SipHasher13;

/// A block of several filters is split when their text is longer.
const BLOCK_BYTES_MAX: usize = if cfg!(test) { 8 } else { 1024 };

/// Topic filters, in the order of their bytes.
#[derive(Clone, Debug, Default)]
pub struct FilterSet {
    /// Each block by a lower bound of its filters. None is empty.
    blocks: BTreeMap<Box<str>, Block>,
    digest: Digest,
}

/// The sum of the hashes of some filters, whatever their order. Nodes exchange it, so the hash must never change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digest(u128);

#[derive(Clone, Debug, Default)]
struct Block {
    text: String,
    /// Where each filter ends in `text`.
    ends: Vec<u32>,
}

impl Digest {
    /// Adds a filter that is not counted yet, or removes one that is.
    pub fn change(&mut self, filter: &str, is_added: bool) {
        let hash = SipHasher13::new().hash(filter.as_bytes()).as_u128();
        self.0 = if is_added { self.0.wrapping_add(hash) } else { self.0.wrapping_sub(hash) };
    }
}

impl FilterSet {
    /// The digest of all filters.
    pub fn digest(&self) -> Digest {
        self.digest
    }

    /// Adds a filter; false if it was there.
    pub fn insert(&mut self, filter: &str) -> bool {
        let block = match self.blocks.range_mut::<str, _>((Unbounded, Included(filter))).next_back() {
            Some((_, block)) => block,
            None => self.blocks.entry("".into()).or_default(),
        };
        let Err(index) = block.search(filter) else { return false };
        block.insert(index, filter);
        if block.text.len() > BLOCK_BYTES_MAX && block.ends.len() > 1 {
            let upper = block.split();
            self.blocks.insert(upper.get(0).into(), upper);
        }
        self.digest.change(filter, true);
        true
    }

    /// Removes a filter; false if it was not there.
    pub fn remove(&mut self, filter: &str) -> bool {
        let mut blocks = self.blocks.range_mut::<str, _>((Unbounded, Included(filter)));
        let Some((bound, block)) = blocks.next_back() else { return false };
        let Ok(index) = block.search(filter) else { return false };
        block.remove(index);
        if block.ends.is_empty() {
            let bound = bound.clone();
            self.blocks.remove(&bound);
        }
        self.digest.change(filter, false);
        true
    }

    /// The filters after this one, or all, in order.
    pub fn after<'s>(&'s self, filter: Option<&str>) -> impl Iterator<Item = &'s str> + use<'s> {
        let first = filter.and_then(|filter| {
            let (_, block) = self.blocks.range::<str, _>((Unbounded, Included(filter))).next_back()?;
            Some((block, block.search(filter).map_or_else(|next| next, |found| found + 1)))
        });
        let later = self.blocks.range::<str, _>((filter.map_or(Unbounded, Excluded), Unbounded));
        let blocks = first.into_iter().chain(later.map(|(_, block)| (block, 0)));
        blocks.flat_map(|(block, from)| (from..block.ends.len()).map(|index| block.get(index)))
    }
}

impl PartialEq for FilterSet {
    fn eq(&self, other: &FilterSet) -> bool {
        self.after(None).eq(other.after(None))
    }
}

impl Block {
    fn start(&self, index: usize) -> usize {
        index.checked_sub(1).map_or(0, |before| self.ends[before] as usize)
    }

    fn get(&self, index: usize) -> &str {
        &self.text[self.start(index)..self.ends[index] as usize]
    }

    /// The index of a filter, or the one at which it belongs.
    fn search(&self, filter: &str) -> Result<usize, usize> {
        let (mut low, mut high) = (0, self.ends.len());
        while low < high {
            let middle = low.midpoint(high);
            if self.get(middle) < filter { low = middle + 1 } else { high = middle }
        }
        if low < self.ends.len() && self.get(low) == filter { Ok(low) } else { Err(low) }
    }

    fn insert(&mut self, index: usize, filter: &str) {
        let start = self.start(index);
        // Doubling would leave a third of a large set unused.
        if self.text.len() + filter.len() > self.text.capacity() || self.ends.len() == self.ends.capacity() {
            self.text.reserve_exact(filter.len() + BLOCK_BYTES_MAX / 16);
            self.ends.reserve_exact(1 + self.ends.len() / 8);
        }
        self.text.insert_str(start, filter);
        self.ends.insert(index, start as u32);
        self.ends[index..].iter_mut().for_each(|end| *end += filter.len() as u32);
    }

    fn remove(&mut self, index: usize) {
        let range = self.start(index)..self.ends.remove(index) as usize;
        self.ends[index..].iter_mut().for_each(|end| *end -= range.len() as u32);
        self.text.drain(range);
        if self.text.len() < self.text.capacity() / 4 {
            self.shrink();
        }
    }

    /// Moves the upper half to a new block.
    fn split(&mut self) -> Block {
        let index = self.ends.len() / 2;
        let start = self.start(index);
        let ends = self.ends.drain(index..).map(|end| end - start as u32).collect();
        let upper = Block { text: self.text.split_off(start), ends };
        self.shrink();
        upper
    }

    fn shrink(&mut self) {
        self.text.shrink_to_fit();
        self.ends.shrink_to_fit();
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_behaves_like_a_sorted_set(changes in prop::collection::vec(("[abä]{0,3}", any::<bool>()), 0..200)) {
            let (mut set, mut model) = (FilterSet::default(), BTreeSet::new());
            for (filter, is_added) in &changes {
                let (filter, before) = (filter.as_str(), set.digest());
                let has_changed = if *is_added { model.insert(filter) } else { model.remove(filter) };
                prop_assert_eq!(if *is_added { set.insert(filter) } else { set.remove(filter) }, has_changed);
                prop_assert_eq!(set.digest() != before, has_changed);
                prop_assert!(set.after(None).eq(model.iter().copied()));
                prop_assert!(set.after(Some(filter)).eq(model.iter().copied().filter(|other| *other > filter)));
            }
            let mut digest = Digest::default();
            model.iter().for_each(|filter| digest.change(filter, true));
            prop_assert_eq!(set.digest(), digest);
        }
    }
}
