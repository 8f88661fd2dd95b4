//! The encoding of values, and its size: in frames between nodes and in entries of the log, both in postcard.
//!
//! Lists are cut by this size before it is proposed or sent, never by an estimate or by a count of items.

use bytes::Bytes;
use postcard::ser_flavors::{Flavor, Size};
use serde::Serialize;

/// Bytes that `value` takes in postcard. A value that cannot be encoded is larger than every bound.
pub fn encoded_bytes<T: Serialize + ?Sized>(value: &T) -> usize {
    postcard::serialize_with_flavor(value, Size::default()).unwrap_or(usize::MAX >> 8)
}

/// Encodes `value` into a buffer of exactly its size.
pub fn encoded(value: &impl Serialize) -> Bytes {
    let mut bytes = Vec::with_capacity(postcard::serialize_with_flavor(value, Size::default()).unwrap_or(0));
    append(&mut bytes, value);
    bytes.into()
}

/// Values that are encoded one after the other. They are kept in chunks, so a large sequence is never copied to make it longer.
#[derive(Default)]
pub struct Chunks {
    full: Vec<Bytes>,
    last: Vec<u8>,
}

impl Chunks {
    /// A chunk ends with the value that makes it so large.
    const FULL_BYTES: usize = 120 << 10;

    /// Appends a value, and returns its size in bytes.
    pub fn push(&mut self, value: &impl Serialize) -> usize {
        self.push_with(|bytes| append(bytes, value))
    }

    /// The same for a value that is encoded already.
    pub fn push_encoded(&mut self, value: &[u8]) -> usize {
        self.push_with(|bytes| bytes.extend_from_slice(value))
    }

    /// Appends other values without copying them.
    pub fn extend(&mut self, other: Chunks) {
        self.end_chunk();
        self.full.extend(other.full);
        self.last = other.last;
    }

    /// All chunks, in order.
    pub fn finish(mut self) -> Vec<Bytes> {
        self.end_chunk();
        self.full
    }

    fn push_with(&mut self, write: impl FnOnce(&mut Vec<u8>)) -> usize {
        let before = self.last.len();
        write(&mut self.last);
        let bytes = self.last.len() - before;
        if self.last.len() >= Self::FULL_BYTES {
            self.end_chunk();
        }
        bytes
    }

    fn end_chunk(&mut self) {
        self.full.push(std::mem::take(&mut self.last).into());
    }
}

fn append(bytes: &mut Vec<u8>, value: &impl Serialize) {
    // Postcard fails only on sequences of unknown length, and nothing that is carried has one.
    let encoded = postcard::serialize_with_flavor(value, Appending(bytes));
    debug_assert!(encoded.is_ok(), "plain data is always encodable");
}

/// Postcard into a vector. Most numbers take one byte, which is not worth a call of `memcpy`.
struct Appending<'a>(&'a mut Vec<u8>);

impl Flavor for Appending<'_> {
    type Output = ();

    #[inline]
    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.0.push(byte);
        Ok(())
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        match bytes {
            [] => {}
            [byte] => self.0.push(*byte),
            _ => self.0.extend_from_slice(bytes),
        }
        Ok(())
    }

    fn finalize(self) -> postcard::Result<()> {
        Ok(())
    }
}

/// Cuts a list into pieces of at most `bytes_max` encoded bytes, without the length in front of each. An item that is larger is
/// a piece of its own.
pub fn pieces<T: Serialize>(items: Vec<T>, bytes_max: usize) -> Vec<Vec<T>> {
    if items.iter().map(encoded_bytes).sum::<usize>() <= bytes_max {
        return if items.is_empty() { Vec::new() } else { vec![items] };
    }
    let mut pieces: Vec<Vec<T>> = Vec::new();
    let mut room = 0;
    for item in items {
        let size = encoded_bytes(&item);
        match pieces.last_mut() {
            Some(piece) if size <= room => {
                piece.push(item);
                room -= size;
            }
            _ => {
                pieces.push(vec![item]);
                room = bytes_max.saturating_sub(size);
            }
        }
    }
    pieces
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_list_is_cut_by_its_encoded_size_and_loses_nothing(
            items in proptest::collection::vec(".{0,80}", 0..60),
            bytes_max in 1..200_usize,
        ) {
            let pieces = pieces(items.clone(), bytes_max);
            for piece in &pieces {
                // The length in front of a list of fewer than 128 items takes one byte.
                prop_assert!(piece.len() == 1 || postcard::to_stdvec(piece).unwrap().len() <= bytes_max + 1);
            }
            prop_assert_eq!(pieces.concat(), items);
        }
    }
}
