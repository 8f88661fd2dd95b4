//! Tells the topics of devices, which recur, from those of replies, which are used once.
//!
//! It judges whole branches, by the first level of a topic: once `meters/17` has had a second message, all of `meters/#` recurs. A device
//! that publishes rarely, and each time through another worker, would look like a reply by itself. In doubt, a branch recurs.

use mqtt_model::identity::keyed_hash;
use mqtt_model::trie::levels::split_level;

/// Of both tables.
const SLOTS: usize = 1 << 16;

pub(super) struct Recurrence {
    /// A bit for each slot.
    recurring_branches: Box<[u64]>,
    /// The fingerprint of the topic that was last forgotten in each slot. It takes no memory before the first.
    forgotten: Vec<u32>,
}

impl Recurrence {
    pub(super) fn new() -> Recurrence {
        Recurrence { recurring_branches: vec![0; SLOTS / 64].into(), forgotten: Vec::new() }
    }

    /// Whether some topic with the same first level has had a second message.
    pub(super) fn is_recurring(&self, topic: &str) -> bool {
        let slot = slot_of_branch(topic);
        self.recurring_branches[slot / 64] & (1 << (slot % 64)) != 0
    }

    #[inline(never)]
    pub(super) fn note_second_message(&mut self, topic: &str) {
        let slot = slot_of_branch(topic);
        self.recurring_branches[slot / 64] |= 1 << (slot % 64);
    }

    pub(super) fn note_forgotten(&mut self, topic: &str) {
        let (slot, fingerprint) = locate(topic);
        self.forgotten.resize(SLOTS, 0);
        self.forgotten[slot] = fingerprint;
    }

    pub(super) fn was_forgotten(&self, topic: &str) -> bool {
        if self.forgotten.is_empty() {
            return false;
        }
        let (slot, fingerprint) = locate(topic);
        self.forgotten[slot] == fingerprint
    }
}

fn slot_of_branch(topic: &str) -> usize {
    locate(split_level(topic).0).0
}

/// The slot of a text, and its fingerprint, which is never 0.
fn locate(text: &str) -> (usize, u32) {
    let hash = keyed_hash(text.as_bytes());
    (hash as usize % SLOTS, (hash >> 32) as u32 | 1)
}
