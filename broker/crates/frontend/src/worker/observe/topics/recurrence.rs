//! Recognizes a topic that the table has forgotten after a single message, so that a device that publishes rarely is kept from its
//! second message on.

use mqtt_model::identity::keyed_hash;

/// A newer topic replaces the one in its slot.
const SLOTS: usize = 1 << 16;

/// A fingerprint for each slot. It takes no memory before the first topic.
#[derive(Default)]
pub(super) struct ForgottenTopics(Vec<u16>);

impl ForgottenTopics {
    pub(super) fn insert(&mut self, topic: &str) {
        let (slot, fingerprint) = locate(topic);
        self.0.resize(SLOTS, 0);
        self.0[slot] = fingerprint;
    }

    pub(super) fn contains(&self, topic: &str) -> bool {
        if self.0.is_empty() {
            return false;
        }
        let (slot, fingerprint) = locate(topic);
        self.0[slot] == fingerprint
    }
}

/// The slot of a topic, and its fingerprint, which is never 0.
fn locate(topic: &str) -> (usize, u16) {
    let hash = keyed_hash(topic.as_bytes());
    (hash as usize % SLOTS, (hash >> 48) as u16 | 1)
}
