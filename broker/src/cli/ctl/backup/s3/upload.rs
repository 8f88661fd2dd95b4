//! Writes an object in parts, one being filled while one is sent. It exists only once the upload is complete.

use std::io::{self, Write};
use std::mem;

use anyhow::{Result, ensure};
use mqtt_runtime::progress::size;
use object_store::MultipartId;
use object_store::multipart::{MultipartStore as _, PartId};

use super::{Object, Pending};

/// The most that S3 takes.
const PARTS_MAX: usize = 10_000;

/// It is aborted if it is dropped before it is complete.
pub(in crate::cli::ctl::backup) struct Upload<'o> {
    object: &'o Object,
    id: MultipartId,
    sent: Vec<PartId>,
    sending: Option<Pending<PartId>>,
    /// The number of the part that is being filled, and its bytes.
    filling: (usize, Vec<u8>),
    is_complete: bool,
}

impl Upload<'_> {
    pub(in crate::cli::ctl::backup) fn begin(object: &Object) -> Result<Upload<'_>> {
        let id = object.wait(object.start(|store, key| async move { store.create_multipart(&key).await }))?;
        Ok(Upload { object, id, sent: Vec::new(), sending: None, filling: (0, Vec::new()), is_complete: false })
    }

    pub(in crate::cli::ctl::backup) fn complete(mut self) -> Result<()> {
        self.send()?;
        self.settle()?;
        let (object, id, parts) = (self.object, self.id.clone(), mem::take(&mut self.sent));
        object.wait(object.start(|store, key| async move { store.complete_multipart(&key, &id, parts).await }))?;
        self.is_complete = true;
        Ok(())
    }

    fn send(&mut self) -> Result<()> {
        self.settle()?;
        let (id, index) = (self.id.clone(), self.filling.0);
        ensure!(
            index < PARTS_MAX,
            "it is over the limit of {} for S3; pipe it with - to another program",
            size(bytes_max())
        );
        let (_, bytes) = mem::replace(&mut self.filling, (index + 1, Vec::new()));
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
        if self.filling.1.len() == part_bytes(self.filling.0) {
            self.send().map_err(io::Error::other)?;
        }
        let (index, part) = &mut self.filling;
        let room = part_bytes(*index) - part.len();
        part.reserve_exact(room);
        part.write(&bytes[..bytes.len().min(room)])
    }

    /// Only the last part may be small.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Upload<'_> {
    fn drop(&mut self) {
        if self.is_complete {
            return;
        }
        // A part that arrives after the abort may be kept. Its error would not be the first.
        let _ = self.settle();
        let (object, id) = (self.object, self.id.clone());
        if let Err(error) =
            object.wait(object.start(|store, key| async move { store.abort_multipart(&key, &id).await }))
        {
            tracing::warn!("the parts of {object} may take space until a lifecycle rule removes them: {error:#}");
        }
    }
}

/// Parts grow from 8 to 64 MiB: the size of a backup is not known before, and small ones shall need little memory.
fn part_bytes(index: usize) -> usize {
    (8 << 20) << (index / 1000).min(3)
}

fn bytes_max() -> u64 {
    (0..PARTS_MAX).map(|index| part_bytes(index) as u64).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_hold_hundreds_of_gibibytes_in_little_memory() {
        assert_eq!((part_bytes(0) >> 20, part_bytes(PARTS_MAX - 1) >> 20, bytes_max() >> 30), (8, 64, 492));
    }
}
