//! Makes values of any type from its `Deserialize`, which also tells the names of variants.
//!
//! Options are `Some`, collections have one item, and neighbouring fields differ, so that a change of their order shows.

use serde::Deserialize;
use serde::de::value::{Error, U32Deserializer};
use serde::de::{self, DeserializeSeed, Deserializer, Visitor};

const LETTERS: &str = "abcdefghijklmnopqrstuvwxyz";

/// A value for each variant of each enum in `T`, named `Enum::Variant`; one named after `T` if there is no enum in it.
pub fn samples<T: Deserialize<'static>>() -> Vec<(String, T)> {
    let mut wanted: Vec<(String, Vec<usize>)> = Vec::new();
    let make = |choices: Vec<usize>, wanted: &mut Vec<(String, Vec<usize>)>| {
        let mut sampler = Sampler { choices, enums: Vec::new(), count: 0, flag: false };
        let value = T::deserialize(&mut sampler).unwrap();
        for (at, (name, variants)) in sampler.enums.iter().enumerate() {
            for (index, variant) in variants.iter().enumerate() {
                let name = format!("{name}::{variant}");
                if wanted.iter().all(|(known, _)| *known != name) {
                    wanted.push((name, [&sampler.choices[..at], &[index]].concat()));
                }
            }
        }
        value
    };
    let first = make(Vec::new(), &mut wanted);
    if wanted.is_empty() {
        return vec![(std::any::type_name::<T>().rsplit("::").next().unwrap().to_owned(), first)];
    }
    let mut samples = Vec::new();
    while let Some((name, choices)) = wanted.get(samples.len()).cloned() {
        samples.push((name, make(choices, &mut wanted)));
    }
    samples
}

struct Sampler {
    /// The variant to take of each enum, in the order in which they are met; after these, the first.
    choices: Vec<usize>,
    /// The enums that were met, with their variants.
    enums: Vec<(&'static str, &'static [&'static str])>,
    count: u8,
    flag: bool,
}

impl Sampler {
    /// From 128 on, where a byte and a variable-length integer differ.
    fn number(&mut self) -> u8 {
        self.count = (self.count + 1) % 128;
        128 + self.count
    }

    fn letter(&mut self) -> &'static str {
        &LETTERS[usize::from(self.number()) % LETTERS.len()..][..1]
    }

    fn items(&mut self, left: usize) -> Items<'_> {
        Items { sampler: self, left }
    }
}

/// Methods of `Deserializer`, each with the types of its further arguments and its body.
macro_rules! methods {
    ($sampler:ident, $visitor:ident; $([$($method:ident)+] $arguments:tt => $body:expr;)*) => {
        $($(methods!(@one $sampler, $visitor, $method, $arguments, $body);)+)*
    };
    (@one $sampler:ident, $visitor:ident, $method:ident, ($($name:tt: $type:ty),*), $body:expr) => {
        #[allow(unused_variables, reason = "one macro writes all methods")]
        fn $method<V: Visitor<'static>>(self, $($name: $type,)* $visitor: V) -> Result<V::Value, Error> {
            let $sampler = self;
            $body
        }
    };
}

impl Deserializer<'static> for &mut Sampler {
    type Error = Error;

    methods! { sampler, visitor;
        [deserialize_any deserialize_ignored_any deserialize_identifier] () => Err(de::Error::custom("postcard cannot read this type"));
        [deserialize_bool] () => {
            sampler.flag = !sampler.flag;
            visitor.visit_bool(sampler.flag)
        };
        [deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_f32 deserialize_f64] () =>
            visitor.visit_u8(sampler.number());
        [deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64] () => visitor.visit_i8(sampler.number().cast_signed());
        [deserialize_char deserialize_str deserialize_string] () => visitor.visit_borrowed_str(sampler.letter());
        [deserialize_bytes deserialize_byte_buf] () => visitor.visit_borrowed_bytes(sampler.letter().as_bytes());
        [deserialize_option] () => visitor.visit_some(sampler);
        [deserialize_unit] () => visitor.visit_unit();
        [deserialize_unit_struct] (_: &'static str) => visitor.visit_unit();
        [deserialize_newtype_struct] (_: &'static str) => visitor.visit_newtype_struct(sampler);
        [deserialize_seq] () => visitor.visit_seq(sampler.items(1));
        [deserialize_map] () => visitor.visit_map(sampler.items(1));
        [deserialize_tuple] (length: usize) => visitor.visit_seq(sampler.items(length));
        [deserialize_tuple_struct] (_: &'static str, length: usize) => visitor.visit_seq(sampler.items(length));
        [deserialize_struct] (_: &'static str, fields: &'static [&'static str]) => visitor.visit_seq(sampler.items(fields.len()));
        [deserialize_enum] (name: &'static str, variants: &'static [&'static str]) => {
            sampler.enums.push((name, variants));
            sampler.choices.resize(sampler.choices.len().max(sampler.enums.len()), 0);
            visitor.visit_enum(sampler)
        };
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

impl de::EnumAccess<'static> for &mut Sampler {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'static>>(self, seed: S) -> Result<(S::Value, Self), Error> {
        let index = self.choices[self.enums.len() - 1] as u32;
        Ok((seed.deserialize(U32Deserializer::<Error>::new(index))?, self))
    }
}

impl de::VariantAccess<'static> for &mut Sampler {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'static>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'static>>(self, length: usize, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(self.items(length))
    }

    fn struct_variant<V: Visitor<'static>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_seq(self.items(fields.len()))
    }
}

/// The items of a collection, or the fields of a struct.
struct Items<'a> {
    sampler: &'a mut Sampler,
    left: usize,
}

impl de::SeqAccess<'static> for Items<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'static>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        let Some(left) = self.left.checked_sub(1) else { return Ok(None) };
        self.left = left;
        seed.deserialize(&mut *self.sampler).map(Some)
    }
}

impl de::MapAccess<'static> for Items<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'static>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        de::SeqAccess::next_element_seed(self, seed)
    }

    fn next_value_seed<S: DeserializeSeed<'static>>(&mut self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(&mut *self.sampler)
    }
}
