//! A map whose entries expire. It has two halves: when the newer one is full or old, the older one is forgotten, which needs no search.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

pub(super) struct Recent<K, V> {
    lifetime: Duration,
    half_max: usize,
    /// Each value with the time at which it was inserted.
    newer: BTreeMap<K, (V, Instant)>,
    newer_since: Option<Instant>,
    older: BTreeMap<K, (V, Instant)>,
}

impl<K: Ord, V: Copy> Recent<K, V> {
    /// An entry stays for `lifetime`, unless `half_max` others follow it sooner.
    pub(super) fn new(lifetime: Duration, half_max: usize) -> Self {
        Recent { lifetime, half_max, newer: BTreeMap::new(), newer_since: None, older: BTreeMap::new() }
    }

    /// The value, and when it was inserted.
    pub(super) fn get(&self, key: &K, now: Instant) -> Option<(V, Instant)> {
        let entry = self.newer.get(key).or_else(|| self.older.get(key)).copied();
        entry.filter(|(_, inserted)| now < *inserted + self.lifetime)
    }

    pub(super) fn insert(&mut self, key: K, value: V, now: Instant) {
        let has_older_expired = self.newer_since.is_none_or(|since| since + self.lifetime <= now);
        let is_full = self.newer.len() >= self.half_max && !self.newer.contains_key(&key);
        if has_older_expired || is_full {
            (self.older, self.newer_since) = (std::mem::take(&mut self.newer), Some(now));
        }
        self.newer.insert(key, (value, now));
    }

    #[cfg(test)]
    pub(super) fn keys(&self) -> impl Iterator<Item = &K> {
        self.newer.keys().chain(self.older.keys())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    #[test]
    fn expired_entries_are_freed_long_before_the_map_is_full() {
        let (mut recent, start) = (Recent::new(MINUTE, 10_000), Instant::now());
        for second in 0..1_000_u64 {
            let now = start + Duration::from_secs(second);
            recent.insert(second, (), now);
            let known = (0..=second).filter(|key| recent.get(key, now).is_some());
            assert!(known.eq(second.saturating_sub(59)..=second), "at {second}");
            assert!(recent.keys().count() <= 120, "at {second}");
        }
    }

    #[test]
    fn a_full_map_forgets_its_older_half() {
        let (mut recent, now) = (Recent::new(MINUTE, 2), Instant::now());
        for (key, value) in [("a", 1), ("b", 2), ("c", 3), ("b", 4), ("b", 5), ("d", 6)] {
            recent.insert(key, value, now);
        }
        let values = ["a", "b", "c", "d"].map(|key| recent.get(&key, now).map(|(value, _)| value));
        assert_eq!(values, [None, Some(5), Some(3), Some(6)]);
    }
}
