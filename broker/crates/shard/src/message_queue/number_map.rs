//! An ordered map for numbers that are mostly consecutive, added at the end and removed near the front: offsets, and the numbers of
//! leases. Every message passes several such maps on every replica, and a `BTreeMap` would search and shift its nodes each time.

use std::collections::VecDeque;

/// An empty map keeps room for so many entries.
const SPARE_SLOTS_MAX: usize = 1024;

/// Values by number, in the order of the numbers.
#[derive(Clone, Debug)]
pub(super) struct NumberMap<V> {
    /// In order. A removed value leaves its slot, unless that is the first or the last.
    slots: VecDeque<(u64, Option<V>)>,
    len: usize,
}

impl<V> Default for NumberMap<V> {
    fn default() -> Self {
        NumberMap { slots: VecDeque::new(), len: 0 }
    }
}

impl<V> NumberMap<V> {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(super) fn first(&self) -> Option<u64> {
        self.slots.front().map(|(number, _)| *number)
    }

    pub(super) fn contains(&self, number: u64) -> bool {
        self.get(number).is_some()
    }

    pub(super) fn get(&self, number: u64) -> Option<&V> {
        self.slots[self.find(number).ok()?].1.as_ref()
    }

    pub(super) fn get_mut(&mut self, number: u64) -> Option<&mut V> {
        let index = self.find(number).ok()?;
        self.slots[index].1.as_mut()
    }

    /// The lowest number from this one on.
    pub(super) fn first_from(&self, number: u64) -> Option<u64> {
        let (Ok(index) | Err(index)) = self.find(number);
        self.slots.range(index..).find_map(|(number, value)| value.is_some().then_some(*number))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (u64, &V)> {
        self.slots.iter().filter_map(|(number, value)| Some((*number, value.as_ref()?)))
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (u64, &mut V)> {
        self.slots.iter_mut().filter_map(|(number, value)| Some((*number, value.as_mut()?)))
    }

    /// Adds or replaces a value.
    pub(super) fn insert(&mut self, number: u64, value: V) {
        match self.find(number) {
            Ok(index) => self.len -= usize::from(self.slots[index].1.replace(value).is_some()),
            Err(index) if index == self.slots.len() => self.slots.push_back((number, Some(value))),
            Err(index) => self.slots.insert(index, (number, Some(value))),
        }
        self.len += 1;
    }

    pub(super) fn remove(&mut self, number: u64) -> Option<V> {
        let index = self.find(number).ok()?;
        let value = self.slots[index].1.take()?;
        self.len -= 1;
        while self.slots.pop_front_if(|(_, value)| value.is_none()).is_some() {}
        while self.slots.pop_back_if(|(_, value)| value.is_none()).is_some() {}
        // An old entry that stays would otherwise keep the slots of all later ones.
        if self.slots.len() > 2 * self.len + SPARE_SLOTS_MAX {
            self.slots.retain(|(_, value)| value.is_some());
        }
        if self.slots.capacity() > 4 * self.slots.len() + SPARE_SLOTS_MAX {
            self.slots.shrink_to(2 * self.slots.len());
        }
        Some(value)
    }

    /// The index of the slot of a number, or else where that belongs.
    fn find(&self, number: u64) -> Result<usize, usize> {
        let Some(((first, _), (last, _))) = self.slots.front().zip(self.slots.back()) else { return Err(0) };
        let (Some(from_first), Some(to_last)) = (number.checked_sub(*first), last.checked_sub(number)) else {
            return Err(if number < *first { 0 } else { self.slots.len() });
        };
        // Without gaps before or after it, the index follows from the number.
        let guesses = [from_first as usize, (self.slots.len() - 1).wrapping_sub(to_last as usize)];
        let guessed = guesses.into_iter().find(|index| self.slots.get(*index).is_some_and(|slot| slot.0 == number));
        guessed.map_or_else(|| self.slots.binary_search_by_key(&number, |(number, _)| *number), Ok)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_has_what_a_btree_map_has(changes in prop::collection::vec((0..40_u64, any::<bool>()), 0..200)) {
            let (mut map, mut model) = (NumberMap::default(), BTreeMap::new());
            for (value, (number, inserts)) in changes.into_iter().enumerate() {
                if inserts {
                    map.insert(number, value);
                    model.insert(number, value);
                } else {
                    prop_assert_eq!(map.remove(number), model.remove(&number));
                }
                prop_assert_eq!((map.len(), map.first()), (model.len(), model.keys().next().copied()));
                for number in 0..41 {
                    prop_assert_eq!(map.get(number), model.get(&number));
                    prop_assert_eq!(map.first_from(number), model.range(number..).next().map(|(number, _)| *number));
                }
            }
        }
    }

    #[test]
    fn its_memory_follows_its_entries_also_behind_one_that_stays() {
        let mut map = NumberMap::default();
        (0..10_000).for_each(|number| map.insert(number, ()));
        for number in 1..100_000 {
            map.insert(number.max(9_999) + 1, ());
            map.remove(number);
        }
        assert_eq!(Vec::from_iter(map.iter().map(|(number, ())| number)), [0, 100_000]);
        assert!(map.slots.capacity() <= 6 * SPARE_SLOTS_MAX, "{}", map.slots.capacity());
    }
}
