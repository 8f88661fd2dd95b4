//! Zeros after the end of the log. A sync of a file that has grown must also write its metadata, and with a journal commit that. A small
//! write is therefore followed by zeros, which the next ones overwrite.
//!
//! Only the last segment has padding, and only while the log is open. After a crash, recovery removes it like a torn end.

use bytes::Bytes;

use super::queue::Batch;

/// A segment is padded to a multiple of this size.
const PADDING_BYTES: u32 = 16 << 10;
/// A larger write is not padded: few like it would fit, and the zeros would double the bytes written.
const PADDED_WRITE_BYTES_MAX: u32 = 4 << 10;

static ZEROS: [u8; PADDING_BYTES as usize] = [0; _];

/// The zeros at the end of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Padding {
    pub segment: u64,
    /// The end of the records.
    pub from: u32,
    /// The length of the file.
    to: u32,
}

impl Padding {
    /// What a write leaves of this padding.
    pub(super) fn after(self, batch: &Batch) -> Option<Padding> {
        (batch.segment == self.segment && batch.end <= self.to).then_some(Padding { from: batch.end, ..self })
    }

    /// Appends padding to a write if it is small, up to the size at which its segment is closed.
    pub(super) fn add(batch: &mut Batch, segment_bytes: u64) -> Option<Padding> {
        let to = u64::from(batch.end.next_multiple_of(PADDING_BYTES)).min(segment_bytes) as u32;
        if batch.end - batch.offset > PADDED_WRITE_BYTES_MAX || to <= batch.end {
            return None;
        }
        batch.buffers.push(Bytes::from_static(&ZEROS[..(to - batch.end) as usize]));
        Some(Padding { segment: batch.segment, from: batch.end, to })
    }
}
