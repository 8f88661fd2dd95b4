//! An ordered map for the many that have few entries: the subscriptions of a device, the subscribers of its topic. A `BTreeMap`
//! allocates room for eleven entries with the first.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use serde::ser::SerializeMap as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Values by name, in the order of the names.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) enum SmallMap<V> {
    #[default]
    Empty,
    One(Arc<str>, V),
    /// From two to [`FEW_MAX`], in order.
    Few(Box<[(Arc<str>, V)]>),
    Many(BTreeMap<Arc<str>, V>),
}

const FEW_MAX: usize = 8;

impl<V> SmallMap<V> {
    pub(crate) fn len(&self) -> usize {
        match self {
            SmallMap::Empty => 0,
            SmallMap::One(..) => 1,
            SmallMap::Few(few) => few.len(),
            SmallMap::Many(map) => map.len(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        matches!(self, SmallMap::Empty)
    }

    pub(crate) fn get(&self, name: &str) -> Option<&V> {
        match self {
            SmallMap::Empty => None,
            SmallMap::One(only, value) => (**only == *name).then_some(value),
            SmallMap::Few(few) => few.iter().find_map(|(known, value)| (**known == *name).then_some(value)),
            SmallMap::Many(map) => map.get(name),
        }
    }

    pub(crate) fn get_mut(&mut self, name: &str) -> Option<&mut V> {
        match self {
            SmallMap::Empty => None,
            SmallMap::One(only, value) => (**only == *name).then_some(value),
            SmallMap::Few(few) => few.iter_mut().find_map(|(known, value)| (**known == *name).then_some(value)),
            SmallMap::Many(map) => map.get_mut(name),
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &V)> {
        self.after(None)
    }

    /// The entries after a name, or all.
    #[inline]
    pub(crate) fn after(&self, name: Option<&str>) -> impl Iterator<Item = (&Arc<str>, &V)> + use<'_, V> {
        let (mut one, mut few, mut many) = (None, &[][..], Default::default());
        match self {
            SmallMap::Empty => {}
            SmallMap::One(only, value) => one = (Some(&**only) > name).then_some((only, value)),
            SmallMap::Few(all) => few = &all[all.partition_point(|(known, _)| Some(&**known) <= name)..],
            SmallMap::Many(map) => {
                many = map.range::<str, _>((name.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded))
            }
        }
        one.into_iter().chain(few.iter().map(|(name, value)| (name, value))).chain(many)
    }

    /// Adds or replaces a value.
    pub(crate) fn insert(&mut self, name: Arc<str>, value: V) {
        let mut map = self.take();
        map.insert(name, value);
        *self = map.into();
    }

    pub(crate) fn remove(&mut self, name: &str) -> Option<V> {
        let mut map = self.take();
        let removed = map.remove(name);
        *self = map.into();
        removed
    }

    /// Replaces each name by an equal one, whose memory it shares with others.
    pub(crate) fn share_names(&mut self, mut share: impl FnMut(Arc<str>, &V) -> Arc<str>) {
        match self {
            SmallMap::Empty => {}
            SmallMap::One(name, value) => *name = share(name.clone(), value),
            SmallMap::Few(few) => few.iter_mut().for_each(|(name, value)| *name = share(name.clone(), value)),
            SmallMap::Many(map) => {
                *map = std::mem::take(map).into_iter().map(|(name, value)| (share(name, &value), value)).collect()
            }
        }
    }

    /// Removes and returns all entries.
    pub(crate) fn take(&mut self) -> BTreeMap<Arc<str>, V> {
        match std::mem::take(self) {
            SmallMap::Empty => BTreeMap::new(),
            SmallMap::One(name, value) => BTreeMap::from([(name, value)]),
            SmallMap::Few(few) => few.into_iter().collect(),
            SmallMap::Many(map) => map,
        }
    }
}

impl<V> From<BTreeMap<Arc<str>, V>> for SmallMap<V> {
    fn from(mut map: BTreeMap<Arc<str>, V>) -> SmallMap<V> {
        match map.len() {
            0 | 1 => map.pop_first().map_or(SmallMap::Empty, |(name, value)| SmallMap::One(name, value)),
            2..=FEW_MAX => SmallMap::Few(map.into_iter().collect()),
            _ => SmallMap::Many(map),
        }
    }
}

impl<V: Serialize> Serialize for SmallMap<V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.len()))?;
        self.iter().try_for_each(|(name, value)| map.serialize_entry(name, value))?;
        map.end()
    }
}

impl<'de, V: Deserialize<'de>> Deserialize<'de> for SmallMap<V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<SmallMap<V>, D::Error> {
        BTreeMap::deserialize(deserializer).map(SmallMap::from)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_behaves_and_is_encoded_like_an_ordered_map(changes in prop::collection::vec(("[a-p]", any::<Option<u8>>()), 0..60)) {
            let (mut small, mut model) = (SmallMap::Empty, BTreeMap::<Arc<str>, u8>::new());
            for (name, value) in changes {
                prop_assert_eq!(small.get(&name), model.get(&*name));
                prop_assert_eq!(small.get_mut(&name), model.get_mut(&*name));
                prop_assert!(small.after(Some(&name)).eq(model.iter().filter(|(known, _)| ***known > *name)));
                if let Some(value) = value {
                    small.insert(name.as_str().into(), value);
                    model.insert(name.into(), value);
                } else {
                    prop_assert_eq!(small.remove(&name), model.remove(&*name));
                }
                prop_assert_eq!((small.len(), small.is_empty()), (model.len(), model.is_empty()));
                let bytes = postcard::to_stdvec(&small).unwrap();
                prop_assert_eq!(&bytes, &postcard::to_stdvec(&model).unwrap());
                prop_assert_eq!(&postcard::from_bytes::<SmallMap<u8>>(&bytes).unwrap(), &small);
            }
        }
    }
}
