//! Lets answers overtake the messages that a socket has not taken, so that PINGRESP or SUBACK does not wait behind a backlog.
//!
//! Packets are appended without any record of where they begin. Only when a write leaves something behind are the fixed headers read,
//! each at most twice. Answers keep their order among each other ([MQTT-4.6.0-2]), and so do messages.

use bytes::BytesMut;
use mqtt_model::protocol::{PacketType, frame};

use super::Packets;

/// The state of an output that was not written at once.
#[derive(Debug, Default)]
pub(super) struct Overtaking {
    /// The answers that go next, as soon as no packet is half written.
    pub answers: BytesMut,
    /// The rest of the packet whose beginning was written.
    pub unfinished_bytes: usize,
    /// Before this position in the copied bytes, there are no answers to move.
    pub searched_to: usize,
}

/// A position in the output.
#[derive(Clone, Copy, Debug)]
struct Position {
    /// In the copied bytes.
    at: usize,
    /// The number of shared payloads before it.
    payloads: usize,
}

impl Packets {
    /// Notes where the packet ends in which a write of `count` bytes has stopped.
    pub(super) fn note_partial_write(&mut self, count: usize) {
        let mut end = self.overtaking.as_ref().map_or(0, |overtaking| overtaking.unfinished_bytes);
        let mut position = self.skip(Position { at: self.written, payloads: 0 }, end);
        while end < count {
            let (_, bytes) = self.packet_at(position);
            end += bytes;
            position = self.skip(position, bytes);
        }
        let overtaking = self.overtaking.get_or_insert_default();
        overtaking.unfinished_bytes = end - count;
        overtaking.searched_to = overtaking.searched_to.max(position.at);
    }

    /// Moves the answers that were appended since the last call to [`Overtaking::answers`].
    pub(super) fn move_answers_ahead(&mut self) {
        let Some(mut overtaking) = self.overtaking.take() else { return };
        let at = overtaking.searched_to;
        let payloads = self.shared.as_ref().map_or(0, |shared| shared.payloads.partition_point(|(of, _)| *of <= at));
        let (mut position, mut moved_bytes) = (Position { at, payloads }, 0);
        while position.at < self.copied.len() {
            let (packet_type, bytes) = self.packet_at(position);
            let next = self.skip(position, bytes);
            // Nothing may follow DISCONNECT ([MQTT-3.14.4-1]).
            if !matches!(packet_type, PacketType::Publish | PacketType::Disconnect) {
                overtaking.answers.extend_from_slice(&self.copied[position.at..next.at]);
                moved_bytes += bytes;
            } else if moved_bytes > 0 {
                self.copied.copy_within(position.at..next.at, position.at - moved_bytes);
                if let Some(shared) = &mut self.shared {
                    shared.payloads.range_mut(position.payloads..next.payloads).for_each(|(at, _)| *at -= moved_bytes);
                }
            }
            position = next;
        }
        self.copied.truncate(self.copied.len() - moved_bytes);
        overtaking.searched_to = self.copied.len();
        self.overtaking = Some(overtaking);
    }

    /// The type and the length of the packet that begins at a position. Its fixed header is always copied.
    fn packet_at(&self, position: Position) -> (PacketType, usize) {
        if let Ok(Some(header)) = frame(&self.copied[position.at..], usize::MAX) {
            return (header.packet_type, header.total);
        }
        // What is no packet stays where it is, with all that follows.
        let payloads = self.shared.iter().flat_map(|shared| shared.payloads.range(position.payloads..));
        (PacketType::Publish, self.copied.len() - position.at + payloads.map(|(_, bytes)| bytes.len()).sum::<usize>())
    }

    /// The position so many bytes further on, which must be the end of a packet.
    fn skip(&self, mut position: Position, mut bytes: usize) -> Position {
        while let Some((at, payload)) = self.shared.as_ref().and_then(|shared| shared.payloads.get(position.payloads))
            && at - position.at < bytes
        {
            bytes -= at - position.at + payload.len();
            position = Position { at: *at, payloads: position.payloads + 1 };
        }
        Position { at: position.at + bytes, ..position }
    }
}
