//! Decodes the values of a snapshot one after the other, and long sequences of them in steps.

use std::fmt::Display;
use std::io;

use bytes::Bytes;
use mqtt_model::steps::StepBudget;
use serde::Deserialize;

use super::WORK_BYTES;

pub(crate) struct Reader<'b> {
    whole: &'b Bytes,
    rest: &'b [u8],
    pub budget: StepBudget,
}

impl<'b> Reader<'b> {
    pub(crate) fn new(whole: &'b Bytes, budget: StepBudget) -> Reader<'b> {
        Reader { whole, rest: whole, budget }
    }

    /// Decodes the next value at once.
    pub(crate) async fn value<T: Deserialize<'b>>(&mut self) -> io::Result<T> {
        let (value, rest) = postcard::take_from_bytes(self.rest).map_err(invalid)?;
        let bytes = std::mem::replace(&mut self.rest, rest).len() - rest.len();
        self.budget.spend(1 + bytes / WORK_BYTES).await;
        Ok(value)
    }

    /// Checks that the next value is a `T`, and returns its bytes.
    pub(super) async fn encoded<T: Deserialize<'b>>(&mut self) -> io::Result<&'b [u8]> {
        let before = self.rest;
        self.value::<T>().await?;
        Ok(&before[..before.len() - self.rest.len()])
    }

    /// Decodes a sequence, or a map as a sequence of pairs, item by item.
    pub(crate) async fn each<T: Deserialize<'b>>(&mut self, mut visit: impl FnMut(T)) -> io::Result<()> {
        for _ in 0..self.value::<usize>().await? {
            visit(self.value().await?);
        }
        Ok(())
    }

    /// The same into a collection.
    pub(crate) async fn collect<C>(&mut self) -> io::Result<C>
    where
        C: Default + IntoIterator<Item: Deserialize<'b>> + Extend<<C as IntoIterator>::Item>,
    {
        let mut items = C::default();
        self.each(|item| items.extend([item])).await?;
        Ok(items)
    }

    /// Takes bytes from the end, without copying them.
    pub(super) fn take_last(&mut self, bytes: usize) -> io::Result<Bytes> {
        let (rest, last) = self.rest.split_at(self.rest.len().checked_sub(bytes).ok_or_else(wrong_length)?);
        self.rest = rest;
        Ok(self.whole.slice_ref(last))
    }

    /// Fails if anything is left.
    pub(super) fn finish(self) -> io::Result<StepBudget> {
        if self.rest.is_empty() { Ok(self.budget) } else { Err(wrong_length()) }
    }
}

pub(super) fn invalid(why: impl Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("shard snapshot: {why}"))
}

fn wrong_length() -> io::Error {
    invalid("it is longer or shorter than it says")
}
