//! A map for requests in flight: its keys are added in ascending order, mostly without gaps, and removed in about that order.
//!
//! Neighbouring keys lie side by side, so a batch of requests or answers reads memory in sequence. A hash table would miss the cache for each.

use std::collections::VecDeque;

/// Slots that may stay allocated, however few values there are.
const SPARE_SLOTS: usize = 256;

pub(super) struct SequenceMap<V> {
    /// Ordered by key. A value that was removed before an earlier one leaves a vacant slot.
    slots: VecDeque<(u64, Option<V>)>,
    /// Number of values.
    len: usize,
}

impl<V> Default for SequenceMap<V> {
    fn default() -> Self {
        SequenceMap { slots: VecDeque::new(), len: 0 }
    }
}

impl<V> SequenceMap<V> {
    /// Adds a value, whose key must be above all earlier ones.
    pub(super) fn push(&mut self, key: u64, value: V) {
        debug_assert!(self.slots.back().is_none_or(|(last, _)| *last < key), "key {key} is out of order");
        self.slots.push_back((key, Some(value)));
        self.len += 1;
    }

    pub(super) fn get(&self, key: u64) -> Option<&V> {
        self.slots[self.position(key)?].1.as_ref()
    }

    pub(super) fn get_mut(&mut self, key: u64) -> Option<&mut V> {
        let position = self.position(key)?;
        self.slots[position].1.as_mut()
    }

    pub(super) fn remove(&mut self, key: u64) -> Option<V> {
        let position = self.position(key)?;
        let value = self.slots[position].1.take()?;
        self.len -= 1;
        while self.slots.pop_front_if(|(_, value)| value.is_none()).is_some() {}
        // One request that stays in flight must not keep the slots of all later ones.
        if self.slots.len() > self.slots_max() {
            self.slots.retain(|(_, value)| value.is_some());
        }
        Some(value)
    }

    /// In the order of the keys.
    pub(super) fn iter(&self) -> impl Iterator<Item = (u64, &V)> {
        self.slots.iter().filter_map(|(key, value)| Some((*key, value.as_ref()?)))
    }

    /// Frees the memory of a past burst.
    pub(super) fn shrink(&mut self) {
        self.slots.shrink_to(self.slots_max());
    }

    fn slots_max(&self) -> usize {
        4 * self.len + SPARE_SLOTS
    }

    /// Without a gap after `key`, its distance from the last key gives the position.
    fn position(&self, key: u64) -> Option<usize> {
        let distance = self.slots.back()?.0.checked_sub(key)?;
        let guess = (self.slots.len() as u64 - 1).saturating_sub(distance) as usize;
        if self.slots[guess].0 == key {
            return Some(guess);
        }
        self.slots.binary_search_by_key(&key, |(key, _)| *key).ok()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn it_agrees_with_an_ordered_map_across_gaps_and_removals_out_of_order() {
        let (mut map, mut expected) = (SequenceMap::default(), BTreeMap::new());
        for key in (1..5_000_u64).filter(|key| key % 37 != 0) {
            map.push(key, key * 10);
            expected.insert(key, key * 10);
            // Among them are keys that are removed, skipped or not yet added. Every hundredth stays.
            let others = [key + 1, key.saturating_sub(key * key % 23), key.saturating_sub(50)];
            for other in others.into_iter().filter(|other| other % 100 != 0) {
                assert_eq!(map.get(other), expected.get(&other));
                assert_eq!(map.get_mut(other), expected.get_mut(&other));
                assert_eq!(map.remove(other), expected.remove(&other));
            }
            assert!(map.iter().eq(expected.iter().map(|(key, value)| (*key, value))));
        }
    }

    #[test]
    fn k9_one_old_value_does_not_keep_the_memory_of_a_burst() {
        let mut map = SequenceMap::default();
        (0..100_000).for_each(|key| map.push(key, ()));
        (1..100_000).for_each(|key| map.remove(key).unwrap());
        map.shrink();
        assert!(map.slots.capacity() < 2 * SPARE_SLOTS, "{} slots", map.slots.capacity());
        assert_eq!(map.remove(0), Some(()));
        assert!(map.slots.is_empty());
    }
}
