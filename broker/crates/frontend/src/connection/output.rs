//! Encoded packets that wait until the client's socket accepts them.
//!
//! Small packets are copied into one buffer, one after the other. A large payload is shared by all its receivers, and
//! the buffer only records its position. A connection without output has no buffer: buffers come from the worker's
//! [`BufferPool`] and return there.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::task::{Context, Poll};

use bytes::{Buf, Bytes};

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
        self.0.as_ref().map_or(0, |packets| packets.copied.len() - packets.written)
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

    /// The first byte that was not sent.
    pub(crate) fn next_byte(&self) -> Option<u8> {
        self.0.as_ref().and_then(|packets| packets.copied.get(packets.written).copied())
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

    /// Writes until everything is written or the stream accepts no more; returns the number of bytes written. If
    /// [`Output::is_empty`] or [`Stream::unflushed`] tells that data is left, `context` is woken when the stream
    /// accepts more.
    pub(crate) fn write_to(
        &mut self,
        stream: &mut Stream,
        context: &mut Context<'_>,
        buffer_pool: &mut BufferPool,
    ) -> io::Result<usize> {
        let mut total = 0;
        while let Some(packets) = self.0.as_mut().filter(|packets| !packets.is_empty()) {
            let result = match &packets.shared {
                None => stream.poll_write(context, &[IoSlice::new(&packets.copied[packets.written..])]),
                Some(shared) => packets.write_gathered(&shared.payloads, stream, context),
            };
            match result {
                Poll::Pending => break,
                Poll::Ready(Ok(0)) => return Err(io::ErrorKind::WriteZero.into()),
                Poll::Ready(Ok(count)) => {
                    total += count;
                    packets.advance(count);
                    if packets.is_empty() {
                        self.clear(buffer_pool);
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
        self.copied.len() - self.written + self.shared.as_ref().map_or(0, |shared| shared.bytes)
    }

    fn is_empty(&self) -> bool {
        self.written == self.copied.len() && self.shared.is_none()
    }

    fn write_gathered(
        &self,
        payloads: &VecDeque<(usize, Bytes)>,
        stream: &mut Stream,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        let mut slices = [IoSlice::new(&[]); WRITE_SLICES_MAX];
        let mut used = 0;
        let mut add = |bytes| {
            if used < WRITE_SLICES_MAX && !<[u8]>::is_empty(bytes) {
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

    fn advance(&mut self, mut count: usize) {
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
                    // A slow reader may never reach the last payload.
                    if self.written > self.copied.len() / 2 {
                        shared.payloads.iter_mut().for_each(|(at, _)| *at -= self.written);
                        self.copied.drain(..std::mem::take(&mut self.written));
                    }
                    return;
                }
                shared.payloads.pop_front();
            }
            self.shared = None;
        }
        self.written += count;
        debug_assert!(self.written <= self.copied.len());
        if self.written < self.copied.len() && self.written > self.copied.len() / 2 {
            self.copied.drain(..self.written);
            self.written = 0;
        }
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
            self.0.push(packets);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use proptest::prelude::*;
    use tokio::io::AsyncReadExt;

    use super::*;

    proptest! {
        #[test]
        fn what_is_appended_comes_out_in_order_whatever_the_socket_takes(
            parts in prop::collection::vec((any::<bool>(), 0_usize..40), 1..80),
            capacity in 1_usize..64,
        ) {
            let (client, server) = tokio::io::duplex(capacity);
            let mut client = client;
            let mut stream = Stream::other(server);
            let mut context = Context::from_waker(Waker::noop());
            let mut buffer_pool = BufferPool::default();
            let mut output = Output::default();
            let mut expected = Vec::new();
            let mut received = Vec::new();
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            let mut read = |received: &mut Vec<u8>, expected: &[u8], output: &mut Output, buffer_pool: &mut BufferPool| {
                output.write_to(&mut stream, &mut context, buffer_pool).unwrap();
                let left = expected.len() - received.len() - output.len();
                let mut chunk = vec![0; left];
                runtime.block_on(client.read_exact(&mut chunk)).unwrap();
                received.extend(chunk);
            };
            for (number, (shared, length)) in parts.into_iter().enumerate() {
                let bytes = vec![number as u8; length];
                expected.extend(&bytes);
                if shared {
                    output.share(bytes.into());
                } else {
                    output.buffer(&mut buffer_pool).extend(&bytes);
                }
                if number % 3 == 0 {
                    read(&mut received, &expected, &mut output, &mut buffer_pool);
                }
            }
            while received.len() < expected.len() {
                read(&mut received, &expected, &mut output, &mut buffer_pool);
            }
            prop_assert_eq!(received, expected);
            prop_assert_eq!(output.len(), 0);
        }
    }
}
