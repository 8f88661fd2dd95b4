//! Encoded packets that wait until the client's socket accepts them.
//!
//! Small packets are copied into one buffer, one after the other. A large payload is shared by all its receivers, and
//! the buffer only records its position. A connection without output has no buffer: buffers come from the worker's
//! [`BufferPool`] and return there. Once a write has left something behind, answers [overtake](overtaking) messages.

mod overtaking;

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::task::{Context, Poll};

use bytes::{Buf, Bytes};

use self::overtaking::Overtaking;
use crate::limits::{SPARE_BUFFER_BYTES_MAX, SPARE_BUFFERS_MAX, WRITE_SLICES_MAX};
use crate::transport::Stream;

/// Encoded packets for one client. Takes one word while there are none.
#[derive(Debug, Default)]
pub(crate) struct Output(Option<Box<Packets>>);

/// Packets to write.
#[derive(Debug, Default)]
struct Packets {
    /// The copied bytes; those before `written` were sent.
    copied: Vec<u8>,
    written: usize,
    /// Shared payloads, if there are any.
    shared: Option<Box<Shared>>,
    /// From the first write that has not taken everything.
    overtaking: Option<Box<Overtaking>>,
}

/// Payloads that are not copied.
#[derive(Debug, Default)]
struct Shared {
    /// The payloads, each with the position in the copied bytes after which it follows.
    payloads: VecDeque<(usize, Bytes)>,
    /// Number of unsent bytes.
    bytes: usize,
}

impl Output {
    /// Number of bytes to write.
    pub(crate) fn len(&self) -> usize {
        self.0.as_ref().map_or(0, |packets| packets.len())
    }

    /// Number of bytes to write that no other client shares.
    pub(crate) fn copied_len(&self) -> usize {
        self.0.as_ref().map_or(0, |packets| packets.copied.len() - packets.written + packets.answers().len())
    }

    /// The payloads to write that other clients may share.
    pub(crate) fn shared(&self) -> impl Iterator<Item = &Bytes> {
        let shared = self.0.iter().filter_map(|packets| packets.shared.as_ref());
        shared.flat_map(|shared| &shared.payloads).map(|(_, payload)| payload)
    }

    /// Whether there is nothing to write.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.as_ref().is_none_or(|packets| packets.is_empty())
    }

    /// The first byte that was not sent, or that of an answer which has overtaken it.
    pub(crate) fn next_byte(&self) -> Option<u8> {
        self.0.as_ref().and_then(|packets| packets.answers().first().or(packets.copied.get(packets.written)).copied())
    }

    /// The buffer to which small packets are appended.
    pub(crate) fn buffer(&mut self, buffer_pool: &mut BufferPool) -> &mut Vec<u8> {
        &mut self.0.get_or_insert_with(|| buffer_pool.take()).copied
    }

    /// Appends a payload without copying it.
    pub(crate) fn share(&mut self, payload: Bytes) {
        if payload.is_empty() {
            return;
        }
        let packets = self.0.get_or_insert_default();
        let shared = packets.shared.get_or_insert_default();
        shared.bytes += payload.len();
        shared.payloads.push_back((packets.copied.len(), payload));
    }

    /// Discards all output.
    pub(crate) fn clear(&mut self, buffer_pool: &mut BufferPool) {
        if let Some(packets) = self.0.take() {
            buffer_pool.give_back(packets);
        }
    }

    /// Writes until everything or `bytes_max` is written, or the stream accepts no more; returns the number of bytes written. If
    /// that is less than `bytes_max`, and [`Output::is_empty`] or [`Stream::unflushed`] tells that data is left, `context` is woken
    /// when the stream accepts more.
    pub(crate) fn write_to(
        &mut self,
        stream: &mut Stream,
        context: &mut Context<'_>,
        buffer_pool: &mut BufferPool,
        bytes_max: usize,
    ) -> io::Result<usize> {
        // Not between the writes of one call: a socket that takes everything gets it in the order in which it was appended.
        if let Some(packets) = self.0.as_mut().filter(|packets| packets.overtaking.is_some()) {
            packets.move_answers_ahead();
        }
        let mut total = 0;
        while let Some(packets) = self.0.as_mut().filter(|packets| !packets.is_empty() && total < bytes_max) {
            match packets.write_next(stream, context, bytes_max - total) {
                Poll::Pending => break,
                Poll::Ready(Ok(0)) => return Err(io::ErrorKind::WriteZero.into()),
                Poll::Ready(Ok(count)) => {
                    total += count;
                    if count == packets.len() {
                        self.clear(buffer_pool);
                    } else {
                        packets.advance(count);
                    }
                }
                Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::Interrupted => {}
                Poll::Ready(Err(error)) => return Err(error),
            }
        }
        if self.is_empty()
            && let Poll::Ready(Err(error)) = stream.poll_flush(context)
        {
            return Err(error);
        }
        Ok(total)
    }
}

impl Packets {
    fn len(&self) -> usize {
        self.copied.len() - self.written + self.shared.as_ref().map_or(0, |shared| shared.bytes) + self.answers().len()
    }

    fn is_empty(&self) -> bool {
        self.written == self.copied.len() && self.shared.is_none() && self.answers().is_empty()
    }

    /// The answers that have overtaken the other packets.
    fn answers(&self) -> &[u8] {
        self.overtaking.as_ref().map_or(&[], |overtaking| &overtaking.answers[..])
    }

    /// Writes once: the rest of a packet that answers wait for, those answers, or the other packets.
    #[inline]
    fn write_next(
        &self,
        stream: &mut Stream,
        context: &mut Context<'_>,
        mut bytes_max: usize,
    ) -> Poll<io::Result<usize>> {
        let (mut next, mut shared) = (&self.copied[self.written..], self.shared.as_ref());
        match self.overtaking.as_ref().filter(|overtaking| !overtaking.answers.is_empty()) {
            Some(overtaking) if overtaking.unfinished_bytes == 0 => (next, shared) = (&overtaking.answers[..], None),
            Some(overtaking) => bytes_max = bytes_max.min(overtaking.unfinished_bytes),
            None => {}
        }
        match shared {
            None => stream.poll_write(context, &[IoSlice::new(&next[..next.len().min(bytes_max)])]),
            Some(shared) => self.write_gathered(&shared.payloads, stream, context, bytes_max),
        }
    }

    fn write_gathered<'p>(
        &'p self,
        payloads: &'p VecDeque<(usize, Bytes)>,
        stream: &mut Stream,
        context: &mut Context<'_>,
        mut bytes_max: usize,
    ) -> Poll<io::Result<usize>> {
        let mut slices = [IoSlice::new(&[]); WRITE_SLICES_MAX];
        let mut used = 0;
        let mut add = |bytes: &'p [u8]| {
            let bytes = &bytes[..bytes.len().min(bytes_max)];
            if used < WRITE_SLICES_MAX && !bytes.is_empty() {
                bytes_max -= bytes.len();
                slices[used] = IoSlice::new(bytes);
                used += 1;
            }
        };
        let mut from = self.written;
        // Each payload needs at most two slices.
        for (at, payload) in payloads.iter().take(WRITE_SLICES_MAX / 2) {
            add(&self.copied[from..*at]);
            add(payload);
            from = *at;
        }
        if payloads.len() < WRITE_SLICES_MAX / 2 {
            add(&self.copied[from..]);
        }
        stream.poll_write(context, &slices[..used])
    }

    /// Removes the bytes that [`Packets::write_next`] has written, which were not all.
    fn advance(&mut self, count: usize) {
        if let Some(overtaking) = &mut self.overtaking
            && overtaking.unfinished_bytes == 0
            && !overtaking.answers.is_empty()
        {
            return overtaking.answers.advance(count);
        }
        self.note_partial_write(count);
        self.pass(count);
        // A slow reader may never reach the end.
        if self.written > self.copied.len() / 2 {
            let written = std::mem::take(&mut self.written);
            self.copied.drain(..written);
            self.shared.iter_mut().flat_map(|shared| &mut shared.payloads).for_each(|(at, _)| *at -= written);
            self.overtaking.iter_mut().for_each(|overtaking| overtaking.searched_to -= written);
        }
    }

    /// Moves the position of the next write on.
    fn pass(&mut self, mut count: usize) {
        if let Some(shared) = &mut self.shared {
            while let Some((at, payload)) = shared.payloads.front_mut() {
                let before = (*at - self.written).min(count);
                self.written += before;
                count -= before;
                let taken = count.min(payload.len());
                payload.advance(taken);
                shared.bytes -= taken;
                count -= taken;
                if self.written < *at || !payload.is_empty() {
                    return;
                }
                shared.payloads.pop_front();
            }
            self.shared = None;
        }
        self.written += count;
        debug_assert!(self.written <= self.copied.len());
    }
}

/// Unused buffers for the next connections with output.
#[derive(Debug, Default)]
pub(crate) struct BufferPool(
    #[expect(clippy::vec_box, reason = "they go to connections as they are")] Vec<Box<Packets>>,
);

impl BufferPool {
    fn take(&mut self) -> Box<Packets> {
        self.0.pop().unwrap_or_default()
    }

    fn give_back(&mut self, mut packets: Box<Packets>) {
        let worth_keeping = 1..=SPARE_BUFFER_BYTES_MAX;
        if worth_keeping.contains(&packets.copied.capacity()) && self.0.len() < SPARE_BUFFERS_MAX {
            packets.copied.clear();
            packets.written = 0;
            packets.shared = None;
            packets.overtaking = None;
            self.0.push(packets);
        }
    }
}

#[cfg(test)]
mod tests;
