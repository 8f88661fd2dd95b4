//! Reads into the worker's buffer and stores only data that cannot be processed yet.

use std::io;
use std::task::{Context, Poll, ready};

use bytes::Bytes;

use crate::limits::LARGE_PACKET_BYTES_MIN;
use crate::transport::Stream;

/// Data that was read from a connection and not processed yet. An idle connection has none, which takes one word.
#[derive(Debug, Default)]
pub(crate) struct Input(Option<Box<Buffered>>);

/// Data stored between two reads.
#[derive(Debug)]
enum Buffered {
    /// The beginning of a packet.
    Partial(Box<[u8]>),
    /// Packets that arrived while the connection was paused, possibly with the beginning of another.
    Unprocessed(Box<[u8]>),
    /// The beginning of a large packet, which has its own buffer; the payload then shares that buffer.
    Large {
        /// The bytes that have arrived.
        buffer: Vec<u8>,
        /// Length of the whole packet.
        total: usize,
    },
}

/// Data to process.
pub(crate) enum Chunk {
    /// The client has ended the stream.
    End,
    /// This many bytes in the worker's buffer.
    Scratch(usize),
    /// A part of a large packet, which is stored until the rest has arrived.
    Part,
    /// One whole packet.
    Packet(Bytes),
}

impl Input {
    /// Whether data is stored.
    pub(crate) fn is_kept(&self) -> bool {
        self.0.is_some()
    }

    /// Bytes of the stored data.
    pub(crate) fn len(&self) -> usize {
        match self.0.as_deref() {
            None => 0,
            Some(Buffered::Partial(kept) | Buffered::Unprocessed(kept)) => kept.len(),
            Some(Buffered::Large { buffer, .. }) => buffer.len(),
        }
    }

    /// Whether a pause has left data unprocessed.
    pub(crate) fn has_unprocessed(&self) -> bool {
        matches!(self.0.as_deref(), Some(Buffered::Unprocessed(_)))
    }

    /// Whether a large packet is arriving.
    pub(crate) fn is_large(&self) -> bool {
        matches!(self.0.as_deref(), Some(Buffered::Large { .. }))
    }

    /// Reads once, into a `scratch` of at least [`LARGE_PACKET_BYTES_MIN`].
    /// Must not be called while there is [unprocessed](Input::keep_unprocessed)
    /// data. Adds every received byte to `received`, including those of incomplete packets.
    pub(crate) fn poll_read(
        &mut self,
        stream: &mut Stream,
        context: &mut Context<'_>,
        scratch: &mut [u8],
        received: &mut usize,
    ) -> Poll<io::Result<Chunk>> {
        let room = match self.0.as_deref() {
            None => 0..scratch.len(),
            Some(Buffered::Partial(kept) | Buffered::Unprocessed(kept)) => kept.len()..scratch.len(),
            Some(Buffered::Large { buffer, total }) => 0..(total - buffer.len()).min(scratch.len()),
        };
        let count = ready!(stream.poll_read(context, &mut scratch[room]))?;
        *received += count;
        let chunk = match self.0.as_deref_mut() {
            _ if count == 0 => return Poll::Ready(Ok(Chunk::End)),
            None => Chunk::Scratch(count),
            Some(Buffered::Partial(kept) | Buffered::Unprocessed(kept)) => {
                scratch[..kept.len()].copy_from_slice(kept);
                Chunk::Scratch(kept.len() + count)
            }
            Some(Buffered::Large { buffer, total }) => {
                append(buffer, &scratch[..count], *total);
                if buffer.len() < *total {
                    return Poll::Ready(Ok(Chunk::Part));
                }
                Chunk::Packet(std::mem::take(buffer).into())
            }
        };
        self.0 = None;
        Poll::Ready(Ok(chunk))
    }

    /// Stores the beginning of a packet; `total` is its length, if its header is complete.
    pub(crate) fn keep_partial(&mut self, bytes: &[u8], total: Option<usize>) {
        if bytes.is_empty() {
            self.0 = None;
            return;
        }
        self.0 = Some(Box::new(match total {
            Some(total) if total >= LARGE_PACKET_BYTES_MIN => {
                let mut buffer = Vec::new();
                append(&mut buffer, bytes, total);
                Buffered::Large { buffer, total }
            }
            _ => Buffered::Partial(bytes.into()),
        }));
    }

    /// Stores data that a pause has left unprocessed.
    pub(crate) fn keep_unprocessed(&mut self, bytes: &[u8]) {
        self.0 = (!bytes.is_empty()).then(|| Box::new(Buffered::Unprocessed(bytes.into())));
    }

    /// Removes and returns the data that a pause has left unprocessed.
    pub(crate) fn take_unprocessed(&mut self) -> Option<Box<[u8]>> {
        match self.0.as_deref_mut() {
            Some(Buffered::Unprocessed(bytes)) => {
                let bytes = std::mem::take(bytes);
                self.0 = None;
                Some(bytes)
            }
            _ => None,
        }
    }
}

/// Appends a part to the buffer of a packet of `total` bytes.
///
/// The buffer grows with the data: announcing a large packet must not be enough to use memory. It never outgrows the packet, whose
/// payload keeps it alive.
fn append(buffer: &mut Vec<u8>, part: &[u8], total: usize) {
    let length = buffer.len() + part.len();
    if length > buffer.capacity() {
        buffer.reserve_exact(total.min(2 * length) - buffer.len());
    }
    buffer.extend_from_slice(part);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::SCRATCH_BYTES;

    /// The capacities that the buffer has while a packet arrives in parts of this size.
    fn capacities(total: usize, part_bytes: usize) -> Vec<usize> {
        let packet: Vec<u8> = (0..251).cycle().take(total).collect();
        let (mut buffer, mut capacities) = (Vec::new(), Vec::new());
        for part in packet.chunks(part_bytes) {
            append(&mut buffer, part, total);
            capacities.push(buffer.capacity());
        }
        assert_eq!(buffer, packet);
        capacities.dedup();
        capacities
    }

    #[test]
    fn a_packet_of_two_reads_is_allocated_once() {
        assert_eq!(capacities(SCRATCH_BYTES + 20, SCRATCH_BYTES), [SCRATCH_BYTES + 20]);
    }

    #[test]
    fn a_buffer_grows_to_twice_the_received_bytes_and_ends_at_the_size_of_the_packet() {
        assert_eq!(capacities(20_000, 1000), [2000, 6000, 14_000, 20_000]);
    }
}
