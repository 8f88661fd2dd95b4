//! The bytes of a queue segment's file. Encoding and checking only; no files, no state.
//!
//! The content is divided into blocks of [`BLOCK_BYTES`], so that a part can be read and verified alone. The file is a *table* with
//! the stored length of each block (16 bits, little-endian), and then the blocks. A block is a Zstandard frame if that is shorter than
//! its content. The table and each block are followed by a CRC-32C that also covers the segment's id and the block's number.
//!
//! Compression is each replica's own affair: the id of a segment, the disk budget and the other nodes know only the content.

use std::io;
use std::ops::Range;

use bytes::{BufMut as _, Bytes, BytesMut};
use mqtt_model::queue_segment::SegmentId;
use zstd::bulk::{Compressor, Decompressor};

/// The unit of compressing, reading and checking.
pub(super) const BLOCK_BYTES: usize = 16 << 10;
const CHECKSUM_BYTES: usize = size_of::<u32>();
const LENGTH_BYTES: usize = size_of::<u16>();
/// The fastest level that finds the topics and client ids between payloads that do not compress.
const LEVEL: i32 = -1;
/// The table's place in the numbers of the blocks, for its checksum.
const TABLE: usize = u32::MAX as usize;

/// The place in a file of something that is not as it was written.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Damaged(pub u64);

/// Makes the file of a segment, part by part.
pub(super) struct Encoder {
    id: SegmentId,
    compressor: Compressor<'static>,
    table: BytesMut,
}

/// Where the blocks of a file are.
pub(super) struct Table {
    id: SegmentId,
    /// The offset of each block, and the end of the last.
    offsets: Vec<u64>,
}

impl Encoder {
    pub(super) fn new(id: SegmentId) -> io::Result<Encoder> {
        Ok(Encoder { id, compressor: Compressor::new(LEVEL)?, table: BytesMut::with_capacity(table_bytes(id)) })
    }

    /// The blocks of the next part of the content. All parts but the last consist of whole blocks.
    pub(super) fn blocks(&mut self, content: &[u8]) -> Bytes {
        let (mut blocks, mut frame) = (Vec::new(), [0; BLOCK_BYTES]);
        for block in content.chunks(BLOCK_BYTES) {
            // It fails if the frame would not be shorter.
            let compressed = self.compressor.compress_to_buffer(block, &mut frame[..block.len() - 1]);
            let stored = compressed.map_or(block, |length| &frame[..length]);
            blocks.put_slice(stored);
            blocks.put_slice(&checksum(self.id, self.table.len() / LENGTH_BYTES, stored));
            self.table.put_u16_le(stored.len() as u16);
        }
        blocks.into()
    }

    /// The table, once all content has been passed.
    pub(super) fn table(mut self) -> Bytes {
        let checksum = checksum(self.id, TABLE, &self.table);
        self.table.put_slice(&checksum);
        self.table.freeze()
    }
}

impl Table {
    /// Reads the first [`table_bytes`] of a file.
    pub(super) fn decode(id: SegmentId, bytes: &[u8]) -> Result<Table, Damaged> {
        let (lengths, _) = verified(id, TABLE, bytes).ok_or(Damaged(0))?.as_chunks::<LENGTH_BYTES>();
        let mut offsets = vec![bytes.len() as u64];
        for (block, length) in lengths.iter().enumerate() {
            offsets.push(offsets[block] + u64::from(u16::from_le_bytes(*length)) + CHECKSUM_BYTES as u64);
        }
        Ok(Table { id, offsets })
    }

    /// The place in the file of the whole blocks that have a range of the content.
    pub(super) fn place_of(&self, range: &Range<u32>) -> Range<u64> {
        let blocks = blocks_of(range);
        self.offsets[blocks.start]..self.offsets[blocks.end]
    }

    /// A range of the content out of the bytes at [its place](Table::place_of).
    pub(super) fn content(
        &self,
        range: &Range<u32>,
        mut bytes: &[u8],
        decompressor: &mut Decompressor<'_>,
    ) -> Result<Bytes, Damaged> {
        let (start, end) = (range.start as usize, range.end as usize);
        let (mut part, mut buffer) = (BytesMut::with_capacity(end - start), [0; BLOCK_BYTES]);
        for block in blocks_of(range) {
            let (offset, at) = (self.offsets[block], block * BLOCK_BYTES);
            let length = BLOCK_BYTES.min(self.id.bytes as usize - at);
            let found = bytes.split_off(..(self.offsets[block + 1] - offset) as usize);
            let mut content = found.and_then(|found| verified(self.id, block, found)).ok_or(Damaged(offset))?;
            if content.len() != length {
                let decompressed = decompressor.decompress_to_buffer(content, &mut buffer[..]).ok();
                content = &buffer[..decompressed.filter(|found| *found == length).ok_or(Damaged(offset))?];
            }
            part.put_slice(&content[start.saturating_sub(at)..length.min(end - at)]);
        }
        Ok(part.freeze())
    }
}

/// The size of the table with its checksum.
pub(super) fn table_bytes(id: SegmentId) -> usize {
    block_count(id) * LENGTH_BYTES + CHECKSUM_BYTES
}

/// The size of a segment's file if nothing in it compresses.
pub(crate) fn file_bytes_max(id: SegmentId) -> u64 {
    u64::from(id.bytes) + (table_bytes(id) + block_count(id) * CHECKSUM_BYTES) as u64
}

fn block_count(id: SegmentId) -> usize {
    (id.bytes as usize).div_ceil(BLOCK_BYTES)
}

fn blocks_of(range: &Range<u32>) -> Range<usize> {
    range.start as usize / BLOCK_BYTES..(range.end as usize).div_ceil(BLOCK_BYTES)
}

fn checksum(id: SegmentId, block: usize, stored: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let place = [id.number, id.bytes.into(), id.checksum.into(), block as u64].map(u64::to_le_bytes);
    crc32c::crc32c_append(crc32c::crc32c(place.as_flattened()), stored).to_le_bytes()
}

/// The bytes before their checksum, if it is right.
fn verified(id: SegmentId, block: usize, bytes: &[u8]) -> Option<&[u8]> {
    let (stored, found) = bytes.split_last_chunk()?;
    (*found == checksum(id, block, stored)).then_some(stored)
}
