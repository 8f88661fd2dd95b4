//! A first-in, first-out list that grows and shrinks by small blocks.
//!
//! A `VecDeque` doubles. The queues of all subscribers of a topic would be copied for the same message, hundreds of megabytes in one
//! step, and each would keep the memory of its longest moment for as long as its session lives.

use std::collections::VecDeque;

use mqtt_model::sparse::Sparse;

/// Items in a block.
const BLOCK_ITEMS: usize = 128;
/// Up to this length the list grows by single items: most devices of a fleet have a few messages each.
const SHORT_ITEMS_MAX: usize = 8;

#[derive(Clone, Debug)]
pub(crate) struct BlockDeque<T: 'static> {
    /// The oldest items, at most a block of them. Empty only if there are no others.
    front: VecDeque<T>,
    /// The other items. Every block but the last is full, and none is empty.
    blocks: Sparse<VecDeque<Vec<T>>>,
    len: usize,
}

impl<T> BlockDeque<T> {
    pub(crate) const fn new() -> Self {
        BlockDeque { front: VecDeque::new(), blocks: Sparse::NONE, len: 0 }
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn get(&self, index: usize) -> Option<&T> {
        match index.checked_sub(self.front.len()) {
            None => self.front.get(index),
            Some(behind) => self.blocks.get(behind / BLOCK_ITEMS)?.get(behind % BLOCK_ITEMS),
        }
    }

    pub(crate) fn get_mut(&mut self, index: usize) -> Option<&mut T> {
        match index.checked_sub(self.front.len()) {
            None => self.front.get_mut(index),
            Some(behind) => self.blocks.if_any()?.get_mut(behind / BLOCK_ITEMS)?.get_mut(behind % BLOCK_ITEMS),
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.front.iter().chain(self.blocks.iter().flatten())
    }

    /// The items from `index` on, with their indexes. The items before it cost no time.
    pub(crate) fn iter_from(&self, index: usize) -> impl Iterator<Item = (usize, &T)> {
        (index..self.len).map_while(|index| Some((index, self.get(index)?)))
    }

    pub(crate) fn push_back(&mut self, item: T) {
        self.len += 1;
        if self.len <= SHORT_ITEMS_MAX {
            self.front.reserve_exact(1);
        }
        match self.blocks.if_any().and_then(VecDeque::back_mut) {
            None if self.front.len() < BLOCK_ITEMS => self.front.push_back(item),
            Some(last) if last.len() < BLOCK_ITEMS => last.push(item),
            _ => {
                let mut block = Vec::with_capacity(BLOCK_ITEMS);
                block.push(item);
                self.blocks.push_back(block);
            }
        }
    }

    pub(crate) fn pop_front(&mut self) -> Option<T> {
        let item = self.front.pop_front()?;
        self.len -= 1;
        if self.front.is_empty()
            && let Some(next) = self.blocks.if_any().and_then(VecDeque::pop_front)
        {
            self.front = next.into();
            if self.blocks.len() <= self.blocks.capacity() / 4 {
                self.blocks.shrink_to_fit();
            }
        }
        Some(item)
    }

    /// Frees the room for further items.
    pub(crate) fn shrink(&mut self) {
        self.front.shrink_to_fit();
    }
}

/// Where the blocks begin does not matter.
impl<T: PartialEq> PartialEq for BlockDeque<T> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter().eq(other.iter())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_has_the_items_of_a_plain_deque_and_little_room_to_spare(
            rounds in prop::collection::vec((0..600usize, 0..600usize, 0..900usize), 1..8),
        ) {
            let (mut deque, mut plain, mut numbers) = (BlockDeque::new(), VecDeque::new(), 0u32..);
            for (pushes, pops, index) in rounds {
                for number in numbers.by_ref().take(pushes) {
                    deque.push_back(number);
                    plain.push_back(number);
                }
                for _ in 0..pops {
                    prop_assert_eq!(deque.pop_front(), plain.pop_front());
                }
                prop_assert_eq!(deque.get_mut(index), plain.get_mut(index));
                prop_assert!(deque.iter().eq(&plain));
                prop_assert!(deque.iter_from(index).eq(plain.iter().enumerate().skip(index)));
                let room = deque.front.capacity() + deque.blocks.iter().map(Vec::capacity).sum::<usize>();
                prop_assert!(room <= deque.len() + 2 * BLOCK_ITEMS, "room for {} items", room);
            }
        }
    }
}
