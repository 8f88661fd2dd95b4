//! An ordered map that a snapshot writes in steps while it changes.

use std::borrow::Borrow;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::{Bound, Deref};
use std::rc::Rc;

use mqtt_model::encoding::Chunks;
use serde::Serialize;

use super::originals::{OpenSnapshots, Originals};
use super::sequence::Sequence;

/// A map whose changes save their [`Originals`].
#[derive(Debug)]
pub(crate) struct CowMap<K, V> {
    entries: BTreeMap<K, V>,
    snapshots: OpenSnapshots<K, V>,
}

/// The part of a [`CowMap`] that is written so far.
pub(crate) struct MapDraft<K, V> {
    originals: Rc<RefCell<Originals<K, V>>>,
    written: Sequence,
}

impl<K: Clone + Ord + Serialize, V: Clone + Serialize> CowMap<K, V> {
    pub(crate) fn insert(&mut self, key: K, value: V) {
        self.snapshots.save(|| key.clone(), || self.entries.get(&key).cloned());
        self.entries.insert(key, value);
    }

    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let value = self.entries.get_mut(key)?;
        self.snapshots.save(|| key.clone(), || Some(value.clone()));
        Some(value)
    }

    pub(crate) fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        self.remove_entry(key).map(|(_, value)| value)
    }

    pub(crate) fn remove_entry<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        let (key, value) = self.entries.remove_entry(key)?;
        self.snapshots.save(|| key.clone(), || Some(value.clone()));
        Some((key, value))
    }

    pub(crate) fn into_keys(self) -> impl Iterator<Item = K> {
        self.entries.into_keys()
    }

    /// Begins a snapshot of the map as it is now.
    pub(crate) fn draft(&self) -> MapDraft<K, V> {
        MapDraft { originals: self.snapshots.begin(), written: Sequence::default() }
    }

    /// Writes as many entries as a step may take, and returns the work; `None` if none was left.
    pub(crate) fn write_some(&self, draft: &mut MapDraft<K, V>) -> Option<usize> {
        let mut originals = draft.originals.borrow_mut();
        let from = originals.last_written().map_or(Bound::Unbounded, Bound::Excluded);
        let present = self.entries.range::<K, _>((from, Bound::Unbounded)).map(|(key, value)| (key.clone(), value));
        originals.write_some(present, |key, value| draft.written.push(&(key, value)))
    }
}

impl<K, V> MapDraft<K, V> {
    /// Appends the map to a snapshot, once all entries are written.
    pub(crate) fn append_to(self, snapshot: &mut Chunks) {
        self.written.append_to(snapshot);
    }
}

impl<K, V> Deref for CowMap<K, V> {
    type Target = BTreeMap<K, V>;

    fn deref(&self) -> &BTreeMap<K, V> {
        &self.entries
    }
}

impl<K, V> From<BTreeMap<K, V>> for CowMap<K, V> {
    fn from(entries: BTreeMap<K, V>) -> Self {
        CowMap { entries, snapshots: OpenSnapshots::default() }
    }
}

impl<K, V> Default for CowMap<K, V> {
    fn default() -> Self {
        BTreeMap::new().into()
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for CowMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.entries == other.entries
    }
}
