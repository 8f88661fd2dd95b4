//! Decodes JSON or postcard from outside within a bound on memory.
//!
//! A limit on the input is not enough: one byte of it can become an item of a hundred bytes, and an error that quotes a text can be six
//! times its size. So this module stands between a format and a type, counts each item of a list or a map and each owned text as it is
//! read, and cuts errors short. Deliberately absent: what a type only borrows, such as a payload; and numbers as keys in JSON.

use std::cell::Cell;
use std::fmt::{self, Write as _};

use serde::de::value::{MapAccessDeserializer, StrDeserializer};
use serde::de::{DeserializeSeed, EnumAccess, Error, MapAccess, SeqAccess, VariantAccess, Visitor};
use serde::{Deserialize, Deserializer};

/// The least that an item with an allocation of its own takes for it.
const ALLOCATION_BYTES: usize = 32;
/// The text of an error is cut after so many bytes.
const ERROR_BYTES_MAX: usize = 1024;

/// The most that one decoded value may take.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// All its lists, maps and owned texts.
    pub memory_bytes: usize,
    /// One owned text.
    pub text_bytes: usize,
}

/// Why an input is refused, in few words however long the input is.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Undecodable(String);

impl Bounds {
    /// Decodes a value from postcard.
    ///
    /// # Errors
    /// If it is invalid, or as soon as it exceeds a bound.
    pub fn postcard<'de, T: Deserialize<'de>>(self, bytes: &'de [u8]) -> Result<T, Undecodable> {
        self.decode(&mut postcard::Deserializer::from_bytes(bytes))
    }

    /// Decodes the next value of any format.
    ///
    /// # Errors
    /// If it is invalid, or as soon as it exceeds a bound.
    pub fn decode<'de, T: Deserialize<'de>>(self, format: impl Deserializer<'de>) -> Result<T, Undecodable> {
        let budget = Budget { bounds: self, used_bytes: Cell::new(0), excess: Cell::new(None) };
        let decoded = T::deserialize(budget.around(format));
        decoded.map_err(|error| budget.excess.take().unwrap_or_else(|| Undecodable::custom(error)))
    }
}

impl Error for Undecodable {
    fn custom<T: fmt::Display>(message: T) -> Undecodable {
        let mut error = Undecodable(String::new());
        if write!(error, "{message}").is_err() {
            error.0.push('…');
        }
        error
    }
}

impl fmt::Write for Undecodable {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let fitting = text.floor_char_boundary(ERROR_BYTES_MAX.saturating_sub(self.0.len()));
        self.0.push_str(&text[..fitting]);
        if fitting == text.len() { Ok(()) } else { Err(fmt::Error) }
    }
}

struct Budget {
    bounds: Bounds,
    used_bytes: Cell<usize>,
    /// The bound that was exceeded. An error of postcard has no room for words.
    excess: Cell<Option<Undecodable>>,
}

impl Budget {
    fn around<T>(&self, inner: T) -> Bounded<'_, T> {
        Bounded { inner, budget: self, allocates: false }
    }

    fn spend<E: Error>(&self, bytes: usize) -> Result<(), E> {
        let limit = self.bounds.memory_bytes;
        self.used_bytes.set(self.used_bytes.get().saturating_add(bytes));
        if self.used_bytes.get() > limit {
            return Err(self.refuse(format!("its lists and texts take more than the limit of {limit} bytes of memory")));
        }
        Ok(())
    }

    fn spend_on_text<E: Error>(&self, bytes: usize) -> Result<(), E> {
        let limit = self.bounds.text_bytes;
        if bytes > limit {
            return Err(self.refuse(format!("a text has {bytes} bytes, more than the limit of {limit}")));
        }
        self.spend(bytes)
    }

    fn refuse<E: Error>(&self, why: String) -> E {
        let error = E::custom(&why);
        self.excess.set(Some(Undecodable(why)));
        error
    }
}

/// One of serde's roles, which passes the budget on to the next.
struct Bounded<'b, T> {
    inner: T,
    budget: &'b Budget,
    /// The value is a list, a map or an owned text. The fields of a struct are counted with the item that holds it.
    allocates: bool,
}

impl<T> Bounded<'_, T> {
    fn counted<Item, E: Error>(&self, item: Item) -> Result<Item, E> {
        if self.allocates {
            // A list grows by doubling.
            let own_bytes = if std::mem::needs_drop::<Item>() { ALLOCATION_BYTES } else { 0 };
            self.budget.spend::<E>(2 * size_of::<Item>() + own_bytes)?;
        }
        Ok(item)
    }
}

/// JSON is not told what is expected, since it would quote a text in that place in full.
macro_rules! deserialize {
    (allocates: $allocates:literal; $($method:ident($($name:ident: $kind:ty),*))*) => {$(
        fn $method<V: Visitor<'de>>(self, $($name: $kind,)* visitor: V) -> Result<V::Value, D::Error> {
            let visitor = Bounded { inner: visitor, budget: self.budget, allocates: $allocates };
            match self.inner.is_human_readable() {
                true => self.inner.deserialize_any(visitor),
                false => self.inner.$method($($name,)* visitor),
            }
        }
    )*};
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Bounded<'_, D> {
    type Error = D::Error;

    deserialize! {
        allocates: true;
        deserialize_any() deserialize_seq() deserialize_map() deserialize_string() deserialize_bytes() deserialize_byte_buf()
    }

    deserialize! {
        allocates: false;
        deserialize_bool() deserialize_char() deserialize_f32() deserialize_f64()
        deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64() deserialize_i128()
        deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64() deserialize_u128()
        deserialize_str() deserialize_identifier() deserialize_ignored_any()
        deserialize_unit() deserialize_unit_struct(name: &'static str)
        deserialize_tuple(length: usize) deserialize_tuple_struct(name: &'static str, length: usize)
        deserialize_struct(name: &'static str, fields: &'static [&'static str])
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.inner.deserialize_option(self.budget.around(visitor))
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Result<V::Value, D::Error> {
        self.inner.deserialize_newtype_struct(name, self.budget.around(visitor))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        match self.inner.is_human_readable() {
            true => self.inner.deserialize_any(self.budget.around(NamedVariant(visitor))),
            false => self.inner.deserialize_enum(name, variants, self.budget.around(visitor)),
        }
    }

    fn is_human_readable(&self) -> bool {
        self.inner.is_human_readable()
    }
}

macro_rules! visit {
    ($($method:ident($($name:ident: $kind:ty)?))*) => {$(
        fn $method<E: Error>(self $(, $name: $kind)?) -> Result<V::Value, E> {
            self.inner.$method($($name)?)
        }
    )*};
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Bounded<'_, V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.expecting(f)
    }

    visit! {
        visit_none() visit_unit() visit_bool(value: bool) visit_f64(value: f64)
        visit_i64(value: i64) visit_i128(value: i128) visit_u64(value: u64) visit_u128(value: u128)
        visit_bytes(value: &[u8]) visit_borrowed_bytes(value: &'de [u8])
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<V::Value, E> {
        if self.allocates {
            self.budget.spend_on_text::<E>(text.len())?;
        }
        self.inner.visit_str::<Undecodable>(text).map_err(E::custom)
    }

    fn visit_borrowed_str<E: Error>(self, text: &'de str) -> Result<V::Value, E> {
        if self.allocates {
            self.budget.spend_on_text::<E>(text.len())?;
        }
        self.inner.visit_borrowed_str::<Undecodable>(text).map_err(E::custom)
    }

    fn visit_some<D: Deserializer<'de>>(self, format: D) -> Result<V::Value, D::Error> {
        self.inner.visit_some(self.budget.around(format))
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, format: D) -> Result<V::Value, D::Error> {
        self.inner.visit_newtype_struct(self.budget.around(format))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<V::Value, A::Error> {
        self.inner.visit_seq(Bounded { inner: items, budget: self.budget, allocates: self.allocates })
    }

    fn visit_map<A: MapAccess<'de>>(self, entries: A) -> Result<V::Value, A::Error> {
        self.inner.visit_map(Bounded { inner: entries, budget: self.budget, allocates: self.allocates })
    }

    fn visit_enum<A: EnumAccess<'de>>(self, variant: A) -> Result<V::Value, A::Error> {
        self.inner.visit_enum(self.budget.around(variant))
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Bounded<'_, S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, format: D) -> Result<S::Value, D::Error> {
        self.inner.deserialize(self.budget.around(format))
    }
}

/// It gives no size hint, so nothing is reserved for items that an input only announces.
impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Bounded<'_, A> {
    type Error = A::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        let item = self.inner.next_element_seed(self.budget.around(seed))?;
        item.map(|item| self.counted(item)).transpose()
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Bounded<'_, A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        let key = self.inner.next_key_seed(self.budget.around(seed))?;
        key.map(|key| self.counted(key)).transpose()
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        let value = self.inner.next_value_seed(self.budget.around(seed))?;
        self.counted(value)
    }
}

impl<'b, 'de, A: EnumAccess<'de>> EnumAccess<'de> for Bounded<'b, A> {
    type Error = A::Error;
    type Variant = Bounded<'b, A::Variant>;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self::Variant), A::Error> {
        let (name, content) = self.inner.variant_seed(seed)?;
        Ok((name, self.budget.around(content)))
    }
}

impl<'de, A: VariantAccess<'de>> VariantAccess<'de> for Bounded<'_, A> {
    type Error = A::Error;

    fn unit_variant(self) -> Result<(), A::Error> {
        self.inner.unit_variant()
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, A::Error> {
        self.inner.newtype_variant_seed(self.budget.around(seed))
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, A::Error> {
        self.inner.tuple_variant(length, self.budget.around(visitor))
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, A::Error> {
        self.inner.struct_variant(fields, self.budget.around(visitor))
    }
}

/// Reads an enum as JSON has it: the name of a variant, or an object with that name as its only key.
struct NamedVariant<V>(V);

impl<'de, V: Visitor<'de>> Visitor<'de> for NamedVariant<V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name, or an object with one key")
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<V::Value, E> {
        self.0.visit_enum(StrDeserializer::<E>::new(name))
    }

    fn visit_map<A: MapAccess<'de>>(self, entries: A) -> Result<V::Value, A::Error> {
        self.0.visit_enum(MapAccessDeserializer::new(entries))
    }
}
