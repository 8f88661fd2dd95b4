//! The released bytes that differ from what serde derives: in log entries, frames and backups.
//!
//! Up to cluster version 6, some new data was written as a value of an older variant or field that no client or administrator can
//! produce. Such bytes have no other meaning under any version, so they are translated without asking for one. Only this module knows
//! them. A new variant needs nothing here: it is appended to its enum, and has its derived bytes.

mod entry;
mod message_queue;
mod read_rules;
mod stored_record;

#[cfg(test)]
mod tests;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub(crate) use self::entry::decode_entry;
pub use self::entry::encode_entry;
pub(crate) use self::read_rules::repeated_read_rules_outcome;
pub use self::read_rules::{decode_read_rules, encode_read_rules, has_read_rules};
pub use self::stored_record::{decode_identity, encode_identity, join_rejections, split_rejections};
use crate::backup::StoredRecord;
use crate::command::Command;
use crate::message_queue::{Change, Query};

/// A type of which some values are written as others.
pub trait WireForm: Sized {
    /// The value that is written in place of this one; `None` if it is written as it is.
    fn wire_form(&self) -> Option<Self>;

    /// The value that this one means when it is read; `None` if it means itself.
    fn meaning(&self) -> Option<Self>;

    /// This value as it is written.
    fn into_wire_form(self) -> Self {
        self.wire_form().unwrap_or(self)
    }

    /// What this value means when it is read.
    fn into_meaning(self) -> Self {
        self.meaning().unwrap_or(self)
    }
}

/// Puts [`WireForm`] around the derived code, which `#[serde(remote = "Self")]` turns into inherent functions.
macro_rules! serde_through_wire_form {
    ($($type:ty),*) => {$(
        impl Serialize for $type {
            #[inline]
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                match self.wire_form() {
                    Some(form) => <$type>::serialize(&form, serializer),
                    None => <$type>::serialize(self, serializer),
                }
            }
        }

        impl<'de> Deserialize<'de> for $type {
            #[inline]
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let mut result = <$type>::deserialize(deserializer);
                if let Ok(value) = &mut result
                    && let Some(meaning) = value.meaning()
                {
                    *value = meaning;
                }
                result
            }
        }
    )*};
}

serde_through_wire_form!(Command, Change, Query, StoredRecord);
