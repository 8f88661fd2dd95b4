//! More variants for an enum that a release has exported, and which therefore cannot gain any.

use std::fmt;
use std::marker::PhantomData;

use serde::de::value::{EnumAccessDeserializer, U32Deserializer};
use serde::de::{DeserializeSeed, EnumAccess, VariantAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The variant index of [`Extended::Added`]: the highest that takes one byte, and above those of every released enum.
const ADDED: u32 = 127;

/// A variant of the enum `R`, or of the unexported enum `A` that continues it. Only for postcard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Extended<R, A> {
    /// It has the same bytes as `R` alone.
    Released(R),
    /// A release that knows only `R` fails to decode it.
    Added(A),
}

impl<R, A> From<R> for Extended<R, A> {
    fn from(released: R) -> Self {
        Extended::Released(released)
    }
}

impl<R: Serialize, A: Serialize> Serialize for Extended<R, A> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Extended::Released(released) => released.serialize(serializer),
            Extended::Added(added) => serializer.serialize_newtype_variant("Extended", ADDED, "Added", added),
        }
    }
}

impl<'de, R: Deserialize<'de>, A: Deserialize<'de>> Deserialize<'de> for Extended<R, A> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_enum("Extended", &[], ExtendedVisitor(PhantomData))
    }
}

struct ExtendedVisitor<R, A>(PhantomData<(R, A)>);

impl<'de, R: Deserialize<'de>, A: Deserialize<'de>> Visitor<'de> for ExtendedVisitor<R, A> {
    type Value = Extended<R, A>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an enum")
    }

    fn visit_enum<E: EnumAccess<'de>>(self, access: E) -> Result<Self::Value, E::Error> {
        match access.variant()? {
            (ADDED, fields) => fields.newtype_variant().map(Extended::Added),
            (index, fields) => {
                R::deserialize(EnumAccessDeserializer::new(Variant { index, fields })).map(Extended::Released)
            }
        }
    }
}

/// A variant whose index has been read.
struct Variant<F> {
    index: u32,
    fields: F,
}

impl<'de, F: VariantAccess<'de>> EnumAccess<'de> for Variant<F> {
    type Error = F::Error;
    type Variant = F;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, F), F::Error> {
        Ok((seed.deserialize(U32Deserializer::<F::Error>::new(self.index))?, self.fields))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encoding::encoded;

    #[test]
    fn released_variants_keep_their_bytes_and_added_ones_are_not_mistaken_for_them() {
        type Both = Extended<Result<u8, u8>, Result<u8, u8>>;
        for (value, bytes, released) in
            [(Both::Released(Err(7)), &[1, 7][..], Some(Err(7))), (Both::Added(Err(7)), &[127, 1, 7], None)]
        {
            assert_eq!(encoded(&value), bytes);
            assert_eq!(postcard::from_bytes(bytes), Ok(value));
            assert_eq!(postcard::from_bytes::<Result<u8, u8>>(bytes).ok(), released);
        }
        assert!(postcard::from_bytes::<Both>(&[2, 7]).is_err());
    }
}
