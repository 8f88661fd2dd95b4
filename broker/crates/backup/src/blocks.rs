//! The blocks of a backup. Each is a skippable Zstandard frame with a length and a checksum, and then an ordinary frame; so `zstdcat`
//! prints the content of a backup.
//!
//! ```text
//!  0  4  0x184D2A5B, a skippable frame           15  1  the format, "1" or "2"
//!  4  4  16, its size                            16  4  length of the next frame
//!  8  7  "MQTTBAK"                               20  4  CRC-32C of bytes 0..20 and that frame
//! ```
//!
//! Numbers are little-endian. Each checksum continues the previous one, so a block is valid only in its place.

use std::io::{self, Read, Write};

use anyhow::{Context as _, Result, bail, ensure};
use zstd::bulk::{Compressor, decompress};
use zstd::zstd_safe::get_frame_content_size;

const MAGIC: &[u8; 15] = b"\x5b\x2a\x4d\x18\x10\0\0\0MQTTBAK";
/// The formats that this release reads.
pub(crate) const FORMATS: [u8; 2] = [1, 2];
const HEAD_BYTES: usize = 24;
const CHECKSUM_AT: usize = 20;
const LEVEL: i32 = 1;
/// The most that a block has, compressed or not. It holds the largest message.
pub(crate) const BLOCK_BYTES_MAX: usize = 64 << 20;
/// The most that is reserved for a frame before its bytes have arrived.
const RESERVED_BYTES_MAX: usize = 2 << 20;

/// A place in a file: after so many blocks and bytes, with this checksum of them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Place {
    pub blocks: u64,
    pub bytes: u64,
    pub checksum: u32,
}

impl Place {
    fn after(self, head: &[u8], frame: &[u8]) -> Place {
        let checksum = [&head[..CHECKSUM_AT], frame].into_iter().fold(self.checksum, crc32c::crc32c_append);
        Place { blocks: self.blocks + 1, bytes: self.bytes + (HEAD_BYTES + frame.len()) as u64, checksum }
    }
}

pub(crate) struct BlockWriter<W> {
    output: W,
    format: u8,
    compressor: Compressor<'static>,
    pub place: Place,
}

impl<W: Write> BlockWriter<W> {
    pub(crate) fn new(output: W, format: u8) -> io::Result<BlockWriter<W>> {
        Ok(BlockWriter { output, format, compressor: Compressor::new(LEVEL)?, place: Place::default() })
    }

    pub(crate) fn write(&mut self, content: &[u8]) -> io::Result<()> {
        let frame = self.compressor.compress(content)?;
        let mut head = [&MAGIC[..], &[b'0' + self.format], &(frame.len() as u32).to_le_bytes()].concat();
        self.place = self.place.after(&head, &frame);
        head.extend(self.place.checksum.to_le_bytes());
        self.output.write_all(&head)?;
        self.output.write_all(&frame)?;
        self.output.flush()
    }
}

pub(crate) struct BlockReader<R> {
    input: R,
    /// After the last block that was read.
    pub place: Place,
}

/// A block whose checksum is right.
pub(crate) struct Block(Vec<u8>);

impl<R: Read> BlockReader<R> {
    pub(crate) fn new(input: R) -> BlockReader<R> {
        BlockReader { input, place: Place::default() }
    }

    /// The next block; `None` at the end of the input.
    pub(crate) fn next(&mut self) -> Result<Option<Block>> {
        let (Place { blocks, bytes: at, .. }, head) = (self.place, self.take(HEAD_BYTES)?);
        let damaged = || format!("it is damaged in block {} at byte {at}; use another copy", blocks + 1);
        let cut_short = |more: usize| cut_short(at + more as u64);
        if head.is_empty() {
            return Ok(None);
        }
        if !head.starts_with(MAGIC) && !MAGIC.starts_with(&head) {
            ensure!(
                blocks > 0,
                "it is not a backup, or it is damaged at byte 0; name a file that `mqtt-broker ctl backup` wrote"
            );
            bail!(damaged());
        }
        let Some(&[format, a, b, c, d, e, f, g, h]) = head.get(MAGIC.len()..) else { bail!(cut_short(head.len())) };
        ensure!(
            blocks > 0 || FORMATS.contains(&format.wrapping_sub(b'0')),
            "it has format {:?} at byte 15, and this release reads 1 and 2; use the release that wrote it, or another copy",
            char::from(format)
        );
        let length = u32::from_le_bytes([a, b, c, d]) as usize;
        ensure!(length <= BLOCK_BYTES_MAX, damaged());
        let frame = self.take(length)?;
        ensure!(frame.len() == length, cut_short(HEAD_BYTES + frame.len()));
        let after = self.place.after(&head, &frame);
        ensure!(after.checksum == u32::from_le_bytes([e, f, g, h]), damaged());
        self.place = after;
        Ok(Some(Block(frame)))
    }

    /// So many bytes, or the rest of the input.
    fn take(&mut self, length: usize) -> Result<Vec<u8>> {
        let mut bytes = Vec::with_capacity(length.min(RESERVED_BYTES_MAX));
        let read = (&mut self.input).take(length as u64).read_to_end(&mut bytes);
        read.with_context(|| format!("it cannot be read after byte {}", self.place.bytes))?;
        Ok(bytes)
    }
}

impl Block {
    /// Decompresses in one step, which needs no window beside the content, whatever the frame asks for.
    pub(crate) fn content(self) -> Result<Vec<u8>> {
        let announced = get_frame_content_size(&self.0).ok().context("a block is not a Zstandard frame")?;
        let bytes = announced.unwrap_or(BLOCK_BYTES_MAX as u64);
        ensure!(bytes <= BLOCK_BYTES_MAX as u64, "a block has more than {BLOCK_BYTES_MAX} bytes");
        decompress(&self.0, bytes as usize)
            .with_context(|| format!("a block has more than {bytes} bytes, or is damaged"))
    }
}

/// Whether the input begins like a backup, of any format.
///
/// # Errors
/// If it cannot be read.
pub fn begins_like_backup(input: impl Read) -> Result<bool> {
    Ok(BlockReader::new(input).take(MAGIC.len())? == MAGIC)
}

/// The error for a file that ends too early.
pub(crate) fn cut_short(at: u64) -> String {
    format!("it is cut short at byte {at}; use a complete copy")
}
