//! Reads an exported type of the file from a section that has further keys. Unknown keys are still refused.

use std::fmt;

use serde::de::{DeserializeSeed, Error as _, IgnoredAny, IntoDeserializer as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

/// An exported type whose section has gained keys. Its field gets `#[serde(default, deserialize_with = "Released::read")]`.
pub(in crate::config) trait Released: Sized {
    /// Reads the section without the added keys.
    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error>;
}

impl<T: Released> Released for Option<T> {
    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Option::<Section<T>>::deserialize(deserializer)?.map(|section| section.0))
    }
}

impl<T: Released> Released for Vec<T> {
    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Vec::<Section<T>>::deserialize(deserializer)?.into_iter().map(|section| section.0).collect())
    }
}

struct Section<T>(T);

impl<'de, T: Released> Deserialize<'de> for Section<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        T::read(deserializer).map(Section)
    }
}

/// Reads a struct, and skips the `added` keys.
pub(super) fn skipping<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
    deserializer: D,
    added: Keys,
) -> Result<T, D::Error> {
    T::deserialize(Skipping { inner: deserializer, released: &[], added })
}

type Keys = &'static [&'static str];

/// Wraps the deserializer of a struct, then its visitor, then its map.
struct Skipping<I> {
    inner: I,
    released: Keys,
    added: Keys,
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Skipping<D> {
    type Error = D::Error;

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        released: Keys,
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        self.inner.deserialize_struct(name, released, Skipping { inner: visitor, released, added: self.added })
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.inner.deserialize_any(visitor)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct newtype_struct seq tuple
        tuple_struct map enum identifier ignored_any
    }
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Skipping<V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.expecting(f)
    }

    fn visit_map<M: MapAccess<'de>>(self, map: M) -> Result<V::Value, M::Error> {
        self.inner.visit_map(Skipping { inner: map, released: self.released, added: self.added })
    }
}

impl<'de, M: MapAccess<'de>> MapAccess<'de> for Skipping<M> {
    type Error = M::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, M::Error> {
        while let Some(key) = self.inner.next_key::<String>()? {
            if self.released.contains(&key.as_str()) {
                return seed.deserialize(key.into_deserializer()).map(Some);
            }
            if !self.added.contains(&key.as_str()) {
                let known = [self.released, self.added].concat().join("`, `");
                return Err(M::Error::custom(format!("unknown field `{key}`, expected one of `{known}`")));
            }
            self.inner.next_value::<IgnoredAny>()?;
        }
        Ok(None)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, M::Error> {
        self.inner.next_value_seed(seed)
    }
}
