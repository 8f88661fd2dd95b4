use std::pin::Pin;
use std::task::Waker;

use mqtt_model::protocol::frame;
use proptest::prelude::*;
use tokio::io::{AsyncRead as _, DuplexStream, ReadBuf};

use super::*;

const PUBLISH: u8 = 0x30;
const PUBACK: u8 = 0x40;
const DISCONNECT: u8 = 0xe0;

/// An output, and a client behind a stream that holds so many bytes.
struct Line {
    output: Output,
    buffer_pool: BufferPool,
    stream: Stream,
    client: DuplexStream,
    appended: Vec<Vec<u8>>,
    received: Vec<u8>,
}

impl Line {
    fn holding(capacity: usize) -> Line {
        let (client, server) = tokio::io::duplex(capacity);
        let (output, buffer_pool, appended, received) = Default::default();
        Line { output, buffer_pool, stream: Stream::other(server), client, appended, received }
    }

    /// Appends a packet whose parts have these lengths, and are shared or not.
    fn append(&mut self, first: u8, parts: &[(bool, usize)]) {
        let mut packet = vec![first, parts.iter().map(|(_, length)| *length as u8).sum()];
        self.output.buffer(&mut self.buffer_pool).extend(&packet);
        for (is_shared, length) in parts {
            let bytes = vec![self.appended.len() as u8; *length];
            packet.extend(&bytes);
            match is_shared {
                true => self.output.share(bytes.into()),
                false => self.output.buffer(&mut self.buffer_pool).extend(&bytes),
            }
        }
        self.appended.push(packet);
    }

    fn write_and_read(&mut self, bytes_max: usize) {
        let mut context = Context::from_waker(Waker::noop());
        let count = self.output.write_to(&mut self.stream, &mut context, &mut self.buffer_pool, bytes_max).unwrap();
        assert!(count <= bytes_max);
        let mut chunk = vec![0; count];
        let _ = Pin::new(&mut self.client).poll_read(&mut context, &mut ReadBuf::new(&mut chunk));
        self.received.extend(chunk);
        assert_eq!(self.received.len() + self.output.len(), self.appended.iter().map(Vec::len).sum::<usize>());
    }

    /// All packets, in the order in which the client gets them.
    fn finish(&mut self, bytes_max: usize) -> Vec<Vec<u8>> {
        while !self.output.is_empty() {
            self.write_and_read(bytes_max);
        }
        let mut rest = &self.received[..];
        std::iter::from_fn(|| Some(rest.split_off(..frame(rest, usize::MAX).unwrap()?.total)?.to_vec())).collect()
    }
}

proptest! {
    #[test]
    fn messages_and_answers_each_come_out_whole_and_in_order_whatever_the_socket_takes(
        packets in prop::collection::vec((any::<bool>(), prop::collection::vec((any::<bool>(), 0_usize..40), 0..4)), 1..80),
        capacity in 1_usize..200,
        bytes_max in 1_usize..200,
    ) {
        let mut line = Line::holding(capacity);
        for (number, (is_message, mut parts)) in packets.into_iter().enumerate() {
            parts.iter_mut().for_each(|(is_shared, _)| *is_shared &= is_message);
            line.append(if is_message { PUBLISH } else { PUBACK }, &parts);
            if number % 3 == 0 {
                line.write_and_read(bytes_max);
            }
        }
        line.append(DISCONNECT, &[]);
        let mut received = line.finish(bytes_max);
        prop_assert_eq!(received.last(), line.appended.last());
        received.sort_by_key(|packet| packet[0]);
        line.appended.sort_by_key(|packet| packet[0]);
        prop_assert_eq!(received, line.appended);
    }
}

#[test]
fn answers_wait_only_for_the_message_that_has_begun() {
    for (capacity, expected) in [(30, [PUBLISH, PUBACK, PUBACK, PUBLISH]), (999, [PUBLISH, PUBLISH, PUBACK, PUBACK])] {
        let mut line = Line::holding(capacity);
        (0..2).for_each(|_| line.append(PUBLISH, &[(false, 10), (true, 40)]));
        line.append(PUBACK, &[(false, 2)]);
        line.write_and_read(usize::MAX);
        line.append(PUBACK, &[(false, 2)]);
        assert_eq!(Vec::from_iter(line.finish(usize::MAX).iter().map(|packet| packet[0])), expected);
    }
}
