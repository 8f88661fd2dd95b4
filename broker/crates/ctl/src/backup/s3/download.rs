//! Reads an object piece by piece, one piece ahead. No connection has to outlast a slow reader or an outage.

use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;

use anyhow::{Context as _, Result, ensure};
use bytes::{Buf as _, Bytes};
use object_store::aws::AmazonS3;
use object_store::path::Path;
use object_store::{Error, GetOptions, ObjectMeta, ObjectStore as _};

use super::{Object, Pending, element};

pub(super) const PIECE_BYTES: u64 = 8 << 20;
/// The first piece is small, since some readers want only the beginning.
const FIRST_PIECE_BYTES: u64 = mqtt_backup::PROBE_BYTES;

type Piece = (ObjectMeta, Bytes);

pub(in crate::backup) struct Download<'o> {
    object: &'o Object,
    size: u64,
    e_tag: Option<String>,
    /// The last piece, and the rest of it.
    piece: Bytes,
    unread: Bytes,
    /// Where `unread` ends.
    offset: u64,
    ahead: Option<Pending<Piece>>,
}

impl Download<'_> {
    /// `None` if the bucket has no such object.
    pub(in crate::backup) fn begin(object: &Object) -> Result<Option<Download<'_>>> {
        let first = object.start(|store, key| async move {
            let error = match get(store, key, 0..FIRST_PIECE_BYTES).await {
                Ok((meta, bytes)) => return Ok(Some((meta.size, meta.e_tag, bytes))),
                Err(error) => error,
            };
            match (element(&error.to_string(), "Code"), &error) {
                (Some("NoSuchKey"), Error::NotFound { .. }) => Ok(None),
                // The object is empty.
                (Some("InvalidRange"), _) => Ok(Some((0, None, Bytes::new()))),
                _ => Err(error),
            }
        });
        let begun = |(size, e_tag, unread): (u64, _, Bytes)| Download {
            object,
            size,
            e_tag,
            offset: unread.len() as u64,
            piece: unread.clone(),
            unread,
            ahead: None,
        };
        Ok(object.wait(first)?.map(begun))
    }

    pub(in crate::backup) fn size(&self) -> u64 {
        self.size
    }

    fn next_piece(&mut self) -> Result<()> {
        let pending = self.ahead.take().or_else(|| self.request()).context("it has ended")?;
        let (meta, bytes) = self.object.wait(pending)?;
        ensure!(meta.size == self.size && meta.e_tag == self.e_tag, "it was replaced while it was read; try again");
        ensure!(!bytes.is_empty(), "the server sends no data; try again");
        self.offset += bytes.len() as u64;
        (self.piece, self.unread, self.ahead) = (bytes.clone(), bytes, self.request());
        Ok(())
    }

    fn request(&self) -> Option<Pending<Piece>> {
        let range = self.offset..self.size.min(self.offset.saturating_add(PIECE_BYTES));
        (!range.is_empty()).then(|| self.object.start(|store, key| get(store, key, range)))
    }
}

impl Read for Download<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.unread.is_empty() && self.offset < self.size {
            self.next_piece().map_err(io::Error::other)?;
        }
        (&mut self.unread).reader().read(buffer)
    }
}

impl Seek for Download<'_> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let target = match to {
            SeekFrom::Start(offset) => Some(offset),
            SeekFrom::End(distance) => self.size.checked_add_signed(distance),
            SeekFrom::Current(distance) => (self.offset - self.unread.len() as u64).checked_add_signed(distance),
        };
        let (target, start) = (target.ok_or(io::ErrorKind::InvalidInput)?, self.offset - self.piece.len() as u64);
        if (start..=self.offset).contains(&target) {
            self.unread = self.piece.slice((target - start) as usize..);
        } else {
            (self.piece, self.unread, self.offset, self.ahead) = (Bytes::new(), Bytes::new(), target, None);
        }
        Ok(target)
    }
}

pub(super) async fn get(store: AmazonS3, key: Path, range: Range<u64>) -> object_store::Result<Piece> {
    let found = store.get_opts(&key, GetOptions { range: Some(range.into()), ..GetOptions::default() }).await?;
    Ok((found.meta.clone(), found.bytes().await?))
}
