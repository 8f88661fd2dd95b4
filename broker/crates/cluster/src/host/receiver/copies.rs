//! One copy of a message for all clients of this node, though a leader sends it to each in a frame of its own.

use bytes::Bytes;
use mqtt_model::identity::{Map, keyed_hash};
use mqtt_model::message::{EncodedMessage, Message};
use mqtt_shard::Delivery;

/// A smaller message is not worth the search.
const MESSAGE_BYTES_MIN: usize = 512;
/// Neither are the deliveries of a smaller frame: they are for a client that keeps up.
const FRAME_BYTES_MIN: usize = 4 << 10;
/// The copies may take this much, and twice those that workers held at the last sweep.
const SPARE_BYTES_MAX: usize = 2 << 20;

#[derive(Default)]
pub(super) struct Copies {
    by_hash: Map<u64, Bytes>,
    /// Size of the copies that the last sweep has left, and of the newer ones.
    held_bytes: usize,
    added_bytes: usize,
}

impl Copies {
    pub(super) fn share_deliveries(&mut self, deliveries: &mut [Delivery]) {
        let size = |delivery: &Delivery| delivery.message.bytes().len();
        if deliveries.iter().map(size).sum::<usize>() < FRAME_BYTES_MIN {
            return;
        }
        for delivery in deliveries.iter_mut().filter(|delivery| size(delivery) >= MESSAGE_BYTES_MIN) {
            delivery.message = EncodedMessage::from_bytes(self.share(delivery.message.bytes()));
        }
    }

    pub(super) fn share_payloads(&mut self, messages: &mut [Message]) {
        for message in messages.iter_mut().filter(|message| message.payload.len() >= MESSAGE_BYTES_MIN) {
            message.fields_mut().payload = self.share(&message.payload);
        }
    }

    fn share(&mut self, bytes: &Bytes) -> Bytes {
        if self.added_bytes > self.held_bytes + SPARE_BYTES_MAX {
            self.sweep();
        }
        let known = self.by_hash.entry(keyed_hash(bytes)).or_insert_with(|| {
            self.added_bytes += bytes.len();
            bytes.clone()
        });
        if known.as_ptr() == bytes.as_ptr() || known == bytes { known.clone() } else { bytes.clone() }
    }

    /// Forgets the copies that nobody else holds.
    pub(super) fn sweep(&mut self) {
        self.by_hash.retain(|_, bytes| !bytes.is_unique());
        (self.held_bytes, self.added_bytes) = (self.by_hash.values().map(Bytes::len).sum(), 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn k9_a_copy_is_shared_while_somebody_holds_it_and_others_do_not_pile_up() {
        let (mut copies, numbered) = (Copies::default(), |number: u32| Bytes::from(number.to_le_bytes().repeat(2_500)));
        let held = copies.share(&numbered(0));
        (1..1_000).for_each(|number| assert_eq!(copies.share(&numbered(number)), numbered(number)));
        assert_eq!(copies.share(&numbered(0)).as_ptr(), held.as_ptr());
        assert!(copies.by_hash.len() < 220, "{}", copies.by_hash.len());
        drop(held);
        copies.sweep();
        assert!(copies.by_hash.is_empty());
    }
}
