//! Copy-on-write for snapshots. A map that is being written saves the original of an entry before it first changes the entry, so the
//! snapshot sees the map as it was when it began.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};

use super::STEP_WORK_MAX;

/// The entries of a map that have changed since a snapshot began, and that it has not written yet. It writes them in order.
#[derive(Debug)]
pub(crate) struct Originals<K, V> {
    /// `None` for a key that was absent.
    saved: BTreeMap<K, Option<V>>,
    last_written: Option<K>,
}

/// The snapshots of a map that are being written. One ends when it drops its [`Originals`].
#[derive(Clone, Debug)]
pub(crate) struct OpenSnapshots<K, V>(RefCell<Vec<OpenSnapshot<K, V>>>);

type OpenSnapshot<K, V> = Weak<RefCell<Originals<K, V>>>;

impl<K, V> Default for OpenSnapshots<K, V> {
    fn default() -> Self {
        OpenSnapshots(RefCell::default())
    }
}

impl<K: Ord, V> OpenSnapshots<K, V> {
    pub(crate) fn begin(&self) -> Rc<RefCell<Originals<K, V>>> {
        let originals = Rc::new(RefCell::new(Originals { saved: BTreeMap::new(), last_written: None }));
        let mut open = self.0.borrow_mut();
        open.retain(|originals| originals.strong_count() > 0);
        open.push(Rc::downgrade(&originals));
        originals
    }

    /// To be called before an entry is added, changed or removed.
    #[inline]
    pub(crate) fn save(&mut self, key: impl Fn() -> K, value: impl Fn() -> Option<V>) {
        if !self.0.get_mut().is_empty() {
            self.save_for_each(key, value);
        }
    }

    #[cold]
    fn save_for_each(&mut self, key: impl Fn() -> K, value: impl Fn() -> Option<V>) {
        self.0.get_mut().retain(|originals| originals.strong_count() > 0);
        for originals in self.0.get_mut().iter().filter_map(Weak::upgrade) {
            let (key, mut originals) = (key(), originals.borrow_mut());
            if originals.last_written() < Some(&key) {
                originals.saved.entry(key).or_insert_with(&value);
            }
        }
    }
}

impl<K: Ord, V> Originals<K, V> {
    pub(crate) fn last_written(&self) -> Option<&K> {
        self.last_written.as_ref()
    }

    /// The first changed entry that is not written.
    pub(crate) fn first(&self) -> Option<(&K, Option<&V>)> {
        self.saved.first_key_value().map(|(key, value)| (key, value.as_ref()))
    }

    /// Writes as many entries as a step may take, as they were when the snapshot began. `present` has those of the map after the last
    /// written one. Returns the work, which `write` tells for each entry; `None` if none was left.
    pub(super) fn write_some<'v>(
        &mut self,
        present: impl Iterator<Item = (K, &'v V)>,
        mut write: impl FnMut(&K, &V) -> usize,
    ) -> Option<usize>
    where
        K: Clone,
        V: 'v,
    {
        let (mut present, mut work) = (present.peekable(), 0);
        while work < STEP_WORK_MAX {
            let (key, value) = match (self.first(), present.peek()) {
                (Some((changed, original)), next) if next.is_none_or(|(next, _)| changed <= next) => {
                    (changed.clone(), original)
                }
                (_, Some((next, value))) => (next.clone(), Some(*value)),
                (_, None) => break,
            };
            work += value.map_or(1, |value| write(&key, value));
            present.next_if(|(next, _)| *next == key);
            self.set_written(key);
        }
        (work > 0).then_some(work)
    }

    /// The snapshot needs no entry up to this one any more.
    pub(crate) fn set_written(&mut self, key: K) {
        if let Some(first) = self.saved.first_entry().filter(|first| *first.key() == key) {
            first.remove();
        }
        self.last_written = Some(key);
    }
}
