//! Writes an object in parts, one being filled while one is sent. It exists only once the upload is complete.

use std::io::{self, Write};
use std::mem;

use anyhow::{Result, ensure};
use mqtt_runtime::mutex::lock;
use mqtt_runtime::progress::size;
use object_store::MultipartId;
use object_store::multipart::{MultipartStore as _, PartId};

use super::completion::{Ending, complete};
use super::{Object, Pending};
use crate::backup::interruption::Cleanup;

/// The most that S3 takes.
const PARTS_MAX: usize = 10_000;

/// Some servers demand equal parts. The size of a backup is not known before, and small ones shall need little memory; so one that
/// outgrows small parts is taken again with large ones.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum PartSize {
    #[default]
    Small,
    Outgrown,
    Large,
}

/// It is aborted if it is dropped or interrupted before it is complete.
pub(in crate::backup) struct Upload<'o> {
    object: &'o Object,
    id: MultipartId,
    sent: Vec<PartId>,
    sending: Option<Pending<PartId>>,
    filling: Vec<u8>,
    part_bytes: usize,
    ending: Ending,
    /// `None` once it is complete.
    abort: Option<Cleanup>,
}

impl PartSize {
    fn bytes(self) -> usize {
        if self == PartSize::Large { 64 << 20 } else { 8 << 20 }
    }

    fn admit(&mut self, index: usize) -> Result<()> {
        if index >= PARTS_MAX && *self == PartSize::Small {
            *self = PartSize::Outgrown;
        }
        ensure!(
            index < PARTS_MAX,
            "it is over the limit of {PARTS_MAX} parts of {} for S3; pipe it with - to another program",
            size(self.bytes() as u64)
        );
        Ok(())
    }

    pub(super) fn enlarge(&mut self) -> bool {
        let is_outgrown = *self == PartSize::Outgrown;
        if is_outgrown {
            *self = PartSize::Large;
        }
        is_outgrown
    }
}

impl Upload<'_> {
    pub(in crate::backup) fn begin(object: &Object) -> Result<Upload<'_>> {
        let create = || object.wait(object.start(|store, key| async move { store.create_multipart(&key).await }));
        let copy = object.clone();
        let (id, abort) = Cleanup::of(create, move |id: &MultipartId| copy.abort(id))?;
        let (part_bytes, ending) = (lock(&object.bucket.part_size).bytes(), Ending::default());
        Ok(Upload {
            object,
            id,
            sent: Vec::new(),
            sending: None,
            filling: Vec::new(),
            part_bytes,
            ending,
            abort: Some(abort),
        })
    }

    pub(in crate::backup) fn complete(mut self) -> Result<()> {
        self.send()?;
        self.settle()?;
        let (id, parts, ending) = (self.id.clone(), mem::take(&mut self.sent), mem::take(&mut self.ending));
        self.object.wait(self.object.start(|store, key| complete(store, key, id, parts, ending)))?;
        self.abort = None;
        Ok(())
    }

    fn send(&mut self) -> Result<()> {
        self.settle()?;
        let (id, index, bytes) = (self.id.clone(), self.sent.len(), mem::take(&mut self.filling));
        lock(&self.object.bucket.part_size).admit(index)?;
        self.ending.add(&bytes);
        let part = self.object.start(|store, key| async move { store.put_part(&key, &id, index, bytes.into()).await });
        self.sending = Some(part);
        Ok(())
    }

    /// Waits for the part that is being sent.
    fn settle(&mut self) -> Result<()> {
        self.sent.extend(self.sending.take().map(|part| self.object.wait(part)).transpose()?);
        Ok(())
    }
}

impl Write for Upload<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.filling.len() == self.part_bytes {
            self.send().map_err(io::Error::other)?;
        }
        let room = self.part_bytes - self.filling.len();
        self.filling.reserve_exact(room);
        self.filling.write(&bytes[..bytes.len().min(room)])
    }

    /// Only the last part may be small.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Upload<'_> {
    fn drop(&mut self) {
        if let Some(abort) = self.abort.take() {
            // A part that arrives after the abort may be kept. Its error would not be the first.
            let _ = self.settle();
            abort.run();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_grow_once_and_only_for_the_next_upload() {
        let mut parts = PartSize::default();
        for (gibibytes, grows) in [(78, true), (625, false)] {
            assert!(parts.admit(PARTS_MAX - 1).is_ok() && !parts.enlarge());
            assert!(parts.admit(PARTS_MAX).is_err());
            assert_eq!(((parts.bytes() * PARTS_MAX) >> 30, parts.enlarge()), (gibibytes, grows));
        }
    }
}
