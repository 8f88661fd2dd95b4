//! A retained message in one buffer. Decoded, it would take four allocations and more than twice the memory.

use std::sync::Arc;

use bytes::Bytes;
use mqtt_model::encoding::{encoded, encoded_bytes};
use mqtt_model::message::{EncodedMessage, Message, MessageView};
use serde::Deserialize;

/// The fields of a [`RetainedView`], in postcard.
#[derive(Clone, Debug)]
pub(crate) struct RetainedEntry(Arc<[u8]>);

/// A [`RetainedEntry`], read in place.
#[derive(Default, Deserialize)]
pub(crate) struct RetainedView<'e> {
    #[serde(borrow)]
    pub message: MessageView<'e>,
    /// Epoch of the publisher's connection; 0 if unknown.
    pub epoch: u64,
    /// When the message was stored; 0 for a will, and before cluster version 5.
    pub stored_ms: u64,
}

/// A message and its epoch in a snapshot, which has the times in another part.
pub(crate) type RetainedRecord<'s> = (MessageView<'s>, u64);

impl RetainedEntry {
    pub(crate) fn new(message: &Message, epoch: u64, stored_ms: u64) -> RetainedEntry {
        RetainedEntry(Arc::from(&*encoded(&(message, epoch, stored_ms))))
    }

    /// Restores an entry from the bytes of a [`RetainedRecord`].
    pub(crate) fn restored(record: &[u8], stored_ms: u64) -> RetainedEntry {
        RetainedEntry([record, &encoded(&stored_ms)].concat().into())
    }

    /// The bytes of its [`RetainedRecord`], and when it was stored.
    pub(crate) fn record(&self) -> (&[u8], u64) {
        let stored_ms = self.view().stored_ms;
        (&self.0[..self.0.len() - encoded_bytes(&stored_ms)], stored_ms)
    }

    pub(crate) fn view(&self) -> RetainedView<'_> {
        // The bytes were encoded here, or decoded once when their snapshot was loaded.
        postcard::from_bytes(&self.0).unwrap_or_default()
    }

    /// The message, which shares payload and properties with this entry.
    pub(crate) fn message(&self) -> Message {
        EncodedMessage::from_bytes(Bytes::from_owner(self.0.clone())).decode()
    }
}
