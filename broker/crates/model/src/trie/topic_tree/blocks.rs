//! A skip index: the sorted topics are divided into blocks, each with a Bloom filter of its topics' levels and depths. A search for
//! `dev/+/alarm` passes over the blocks in which no topic has `alarm` as its third level.
//!
//! The hash has no key: topics that are chosen to collide only make a search read their own blocks.

use std::collections::BTreeMap;
use std::ops::Bound;

use smallvec::SmallVec;

use super::Topic;

/// A block is rebuilt when its Bloom filter has more topics than this, removed ones included.
const ADDED_MAX: usize = 64;
/// A rebuilt block with more topics is split.
const REBUILT_MAX: usize = 48;
/// A block with fewer topics joins the one before it.
const TOPICS_MIN: usize = 16;
/// Blocks that one step of a search passes over.
const SKIPPED_MAX: usize = 64;
/// Deeper levels would fill the Bloom filter, and are left out.
const LEVELS_MAX: usize = 16;
const WORDS: usize = 32;

/// The blocks by their first topics. The first block begins at the empty string.
#[derive(Clone, Debug, Default)]
pub(super) struct Blocks(BTreeMap<Topic, Box<Block>>);

#[derive(Clone, Debug, Default)]
struct Block {
    words: [u64; WORDS],
    topics: usize,
    added: usize,
}

/// The bits that a topic sets in a Bloom filter, or that all matches of a topic filter set: words, and a mask for each.
pub(super) struct Bits(SmallVec<[(usize, u64); 8]>);

impl Blocks {
    /// `topic` is new in `all`.
    pub(super) fn insert<T>(&mut self, topic: &Topic, all: &BTreeMap<Topic, T>) {
        let Some((start, block)) = self.0.range_mut(..=topic).next_back() else {
            return self.rebuild(Topic("".into()), 1, all);
        };
        block.add(topic);
        if block.added > ADDED_MAX {
            let (start, topics) = (start.clone(), block.topics);
            self.rebuild(start, topics, all);
        }
    }

    /// `topic` has left `all`.
    pub(super) fn remove<T>(&mut self, topic: &Topic, all: &BTreeMap<Topic, T>) {
        let mut blocks = self.0.range_mut(..=topic);
        let Some((start, block)) = blocks.next_back() else { return };
        block.topics -= 1;
        // The name of a removed topic counts for no limit, so it must not stay as a key.
        if (block.topics < TOPICS_MIN || start == topic)
            && let Some((earlier_start, earlier)) = blocks.next_back()
        {
            let (start, earlier_start, topics) = (start.clone(), earlier_start.clone(), earlier.topics + block.topics);
            self.0.remove(&start);
            self.rebuild(earlier_start, topics, all);
        }
    }

    /// Where a search at `from` continues, and whether the block there has the wanted bits; `None` if no block from there on has them.
    pub(super) fn skip<'t>(&'t self, from: &'t Topic, wanted: &Bits) -> Option<(&'t Topic, bool)> {
        if self.0.range(..=from).next_back()?.1.has(wanted) {
            return Some((from, true));
        }
        let later = self.0.range((Bound::Excluded(from), Bound::Unbounded));
        let mut later = later.map(|(start, block)| (start, block.has(wanted))).enumerate();
        later.find(|(skipped, (_, has_bits))| *has_bits || *skipped == SKIPPED_MAX).map(|(_, stop)| stop)
    }

    /// Makes blocks of equal size for so many topics from `start` on.
    fn rebuild<T>(&mut self, mut start: Topic, topics: usize, all: &BTreeMap<Topic, T>) {
        let size = topics.div_ceil(topics.div_ceil(REBUILT_MAX).max(1));
        let mut block = Box::<Block>::default();
        for (topic, _) in all.range(start.clone()..).take(topics) {
            if block.topics == size {
                self.0.insert(std::mem::replace(&mut start, topic.clone()), std::mem::take(&mut block));
            }
            block.add(topic);
        }
        self.0.insert(start, block);
    }
}

impl Block {
    fn add(&mut self, topic: &Topic) {
        Bits::of(&topic.0).0.iter().for_each(|(word, mask)| self.words[*word] |= mask);
        self.topics += 1;
        self.added += 1;
    }

    fn has(&self, wanted: &Bits) -> bool {
        wanted.0.iter().all(|(word, mask)| self.words[*word] & mask == *mask)
    }
}

impl Bits {
    pub(super) fn of(topic_or_filter: &str) -> Bits {
        // A slash, which no level can be, marks the end.
        let levels = topic_or_filter.split('/').chain(["/"]).take(LEVELS_MAX).take_while(|level| *level != "#");
        let bits = |(level, depth): (&str, u64)| {
            let hash = (depth << 32 | u64::from(crc32c::crc32c(level.as_bytes()))).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let mask = [35, 41, 47, 53].iter().fold(0_u64, |mask, shift| mask | 1 << ((hash >> shift) % 64));
            ((hash >> 59) as usize % WORDS, mask)
        };
        Bits(levels.zip(1..).filter(|(level, _)| *level != "+").map(bits).collect())
    }
}

#[cfg(test)]
mod tests {
    use std::ops::ControlFlow;

    use super::*;
    use crate::trie::LevelMap;
    use crate::trie::levels::matches;

    /// The matches, and the number of steps.
    fn search<'t>(topics: &'t LevelMap<String>, filter: &str) -> (Vec<&'t String>, usize) {
        let (mut found, mut after, mut steps) = (Vec::new(), None, 0);
        while steps == 0 || after.is_some() {
            steps += 2;
            after = topics.search(filter, after.as_deref(), 2, |topic| {
                found.push(topic);
                ControlFlow::Continue(())
            });
        }
        (found, steps)
    }

    #[test]
    fn a_sparse_filter_takes_few_steps_among_many_topics() {
        let mut topics = LevelMap::default();
        for topic in (0..10_000).map(|number| format!("dev/{number}/a{}", number % 5)).chain(["dev/5000/x".into()]) {
            topics.insert(topic.as_str().into(), topic);
        }
        for (filter, count) in [("dev/+/x", 1), ("+/+/x", 1), ("+/+/x/#", 1), ("+/77/#", 1), ("+/+/y", 0), ("+/+", 0)] {
            let (found, steps) = search(&topics, filter);
            assert!(found.len() == count && steps <= 32, "{filter}: {found:?} in {steps} steps");
        }
    }

    #[test]
    fn k8_no_match_is_skipped_while_blocks_split_and_join() {
        let (mut topics, mut random) = (LevelMap::default(), 1_u64);
        for inserted_of_eight in [8, 4, 1, 0, 0, 7, 0] {
            for _ in 0..5_000 {
                random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                let number = (random >> 33) as usize % 3_000;
                let (first, last) = (["a", "a!", "", "$a"][number % 4], ["", "/", "/z"][number % 3]);
                let topic = format!("{first}/{}/{}{last}", number / 7, number % 101);
                match random >> 61 < inserted_of_eight {
                    true => topics.insert(topic.as_str().into(), topic),
                    false => topics.remove(&topic),
                };
            }
            assert_eq!(topics.blocks.0.values().map(|block| block.topics).sum::<usize>(), topics.len());
            assert!(topics.blocks.0.len() <= 1 + topics.len() / TOPICS_MIN);
            for shape in ["+/+/N", "a/+/N/#", "+/N/#", "/+/N/", "$a/+/N/+", "a/N/#", "+/+/N/z"] {
                for filter in (0..10).map(|number| shape.replace('N', &number.to_string())) {
                    let all = topics.after(None).filter(|topic| matches(filter.as_bytes(), topic.as_bytes()));
                    assert_eq!(search(&topics, &filter).0, all.collect::<Vec<_>>(), "{filter}");
                }
            }
        }
    }
}
