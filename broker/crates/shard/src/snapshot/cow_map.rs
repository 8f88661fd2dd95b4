//! An ordered map that a snapshot writes in steps while it changes, and the parts of a snapshot that consist of such maps.

use std::borrow::Borrow;
use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::ops::Bound;

use mqtt_model::encoding::Chunks;
use serde::Serialize;

use super::originals::{OpenSnapshots, Originals};
use super::sequence::Sequence;
use crate::state_machine::Shard;

/// A map whose changes save their [`Originals`].
#[derive(Debug, derive_more::Deref)]
pub(crate) struct CowMap<K, V> {
    #[deref]
    entries: BTreeMap<K, V>,
    snapshots: OpenSnapshots<K, V>,
}

/// A part of a snapshot while it is written: values and [`CowMap`]s in their order, as they were when they were added.
#[derive(Default)]
pub(crate) struct PartDraft {
    unwritten: VecDeque<Piece>,
    written: Chunks,
}

/// Writes some of a value or a map, and returns the work; `None` once it has appended all.
type Piece = Box<dyn FnMut(&Shard, &mut Chunks) -> Option<usize>>;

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

    /// Writes as many entries as a step may take, and returns the work; `None` if none was left.
    fn write_some(&self, originals: &mut Originals<K, V>, written: &mut Sequence) -> Option<usize> {
        let from = originals.last_written().map_or(Bound::Unbounded, Bound::Excluded);
        let present = self.entries.range::<K, _>((from, Bound::Unbounded)).map(|(key, value)| (key.clone(), value));
        originals.write_some(present, |key, value| written.push(&(key, value)))
    }
}

impl PartDraft {
    pub(crate) fn with_value(mut self, value: impl Serialize + 'static) -> PartDraft {
        self.unwritten.push_back(Box::new(move |_: &Shard, written: &mut Chunks| {
            written.push(&value);
            None
        }));
        self
    }

    /// Adds the map that `select` finds in a shard.
    pub(crate) fn with_map<K, V>(mut self, shard: &Shard, select: fn(&Shard) -> &CowMap<K, V>) -> PartDraft
    where
        K: Clone + Ord + Serialize + 'static,
        V: Clone + Serialize + 'static,
    {
        let (originals, mut entries) = (select(shard).snapshots.begin(), Sequence::default());
        self.unwritten.push_back(Box::new(move |shard: &Shard, written: &mut Chunks| {
            let work = select(shard).write_some(&mut originals.borrow_mut(), &mut entries);
            if work.is_none() {
                mem::take(&mut entries).append_to(written);
            }
            work
        }));
        self
    }

    /// Writes some entries, and returns the work; `None` if none was left.
    pub(super) fn write_some(&mut self, shard: &Shard) -> Option<usize> {
        loop {
            let piece = self.unwritten.front_mut()?;
            if let Some(work) = piece(shard, &mut self.written) {
                return Some(work);
            }
            self.unwritten.pop_front();
        }
    }

    /// Appends the part to a snapshot, once all is written.
    pub(super) fn append_to(self, snapshot: &mut Chunks) {
        snapshot.extend(self.written);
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
