//! A set of a partition's messages: a sparse bitmap of their offsets, with their size.

use std::collections::BTreeMap;
use std::ops::Range;

use mqtt_model::flow::Amount;
use serde::{Deserialize, Serialize};

const WORD_BITS: u64 = u64::BITS as u64;

/// The memory of a word, with its share of the tree.
const WORD_MEMORY_BYTES: usize = 48;

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Offsets {
    /// By their lowest offset. None is empty.
    words: BTreeMap<u64, Word>,
    items: usize,
    bytes: usize,
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Word {
    bits: u64,
    /// The size of its messages, each of which counts for the mean.
    bytes: usize,
}

impl Offsets {
    pub(super) fn amount(&self) -> Amount {
        Amount { items: self.items, bytes: self.bytes }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.items == 0
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.words.len() * WORD_MEMORY_BYTES
    }

    pub(super) fn contains(&self, offset: u64) -> bool {
        self.bits_at(base_of(offset)) & bit_of(offset) != 0
    }

    pub(super) fn first(&self) -> Option<u64> {
        self.words.first_key_value().map(|(base, word)| base + u64::from(word.bits.trailing_zeros()))
    }

    /// The lowest offset from this one on that is not in the set.
    pub(super) fn next_absent(&self, mut offset: u64) -> u64 {
        loop {
            match (self.bits_at(base_of(offset)) >> (offset % WORD_BITS)).trailing_ones() {
                0 => return offset,
                present => offset += u64::from(present),
            }
        }
    }

    pub(super) fn within(&self, range: Range<u64>) -> Amount {
        self.parts(range).map(|(_, part)| Amount { items: part.items(), bytes: part.bytes }).sum()
    }

    /// The number of its messages from an offset on that another set lacks.
    pub(super) fn count_outside(&self, other: &Offsets, from: u64) -> usize {
        self.parts(from..u64::MAX).map(|(base, part)| part.part(!other.bits_at(base)).items()).sum()
    }

    pub(super) fn insert(&mut self, offset: u64, bytes: usize) {
        self.add(base_of(offset), Word { bits: bit_of(offset), bytes });
    }

    /// Adds the messages of another set that are below an offset.
    pub(super) fn merge(&mut self, other: &Offsets, below: u64) {
        other.parts(0..below).for_each(|(base, part)| self.add(base, part));
    }

    pub(super) fn remove(&mut self, range: Range<u64>) {
        let empties = |base: &u64, word: &mut Word| {
            let part = word.part(mask_of(*base, &range));
            (word.bits, word.bytes) = (word.bits & !part.bits, word.bytes - part.bytes);
            (self.items, self.bytes) = (self.items - part.items(), self.bytes - part.bytes);
            word.bits == 0
        };
        self.words.extract_if(base_of(range.start)..range.end, empties).for_each(drop);
    }

    fn bits_at(&self, base: u64) -> u64 {
        self.words.get(&base).map_or(0, |word| word.bits)
    }

    fn parts(&self, range: Range<u64>) -> impl Iterator<Item = (u64, Word)> {
        let words = self.words.range(base_of(range.start)..range.end.max(range.start));
        words.map(move |(base, word)| (*base, word.part(mask_of(*base, &range)))).filter(|(_, part)| part.bits != 0)
    }

    fn add(&mut self, base: u64, added: Word) {
        let word = self.words.entry(base).or_default();
        let new = added.part(!word.bits);
        (word.bits, word.bytes) = (word.bits | new.bits, word.bytes + new.bytes);
        (self.items, self.bytes) = (self.items + new.items(), self.bytes + new.bytes);
    }
}

impl Word {
    fn items(self) -> usize {
        self.bits.count_ones() as usize
    }

    fn part(self, mask: u64) -> Word {
        let bits = self.bits & mask;
        Word { bits, bytes: self.bytes * bits.count_ones() as usize / self.items().max(1) }
    }
}

fn base_of(offset: u64) -> u64 {
    offset - offset % WORD_BITS
}

fn bit_of(offset: u64) -> u64 {
    1 << (offset % WORD_BITS)
}

/// The bits of the word at `base` whose offsets are in a range.
fn mask_of(base: u64, range: &Range<u64>) -> u64 {
    let from = |offset: u64| u64::MAX.unbounded_shl(offset.saturating_sub(base).min(WORD_BITS) as u32);
    from(range.start) & !from(range.end)
}
