//! The messages that queues have read into memory, by their content, so that any number of readers need one copy.

use std::rc::Rc;

use hashbrown::HashTable;
use mqtt_model::identity::{Map, keyed_hash};

use super::stored::Stored;

/// Each of these messages is in a queue.
#[derive(Clone, Debug, Default)]
pub(crate) struct Interned {
    by_content: HashTable<(u64, Stored)>,
    /// The hash of each, by the address of its bytes. Those may be in a file by now.
    hashes: Map<usize, u64>,
    bytes: usize,
}

impl PartialEq for Interned {
    fn eq(&self, other: &Interned) -> bool {
        (self.hashes.len(), self.bytes) == (other.hashes.len(), other.bytes)
    }
}

impl Interned {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The order differs between replicas.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Stored> {
        self.by_content.iter().map(|(_, message)| message)
    }

    pub(super) fn intern(&mut self, message: Stored) -> Stored {
        if self.hashes.contains_key(&address(&message)) {
            return message;
        }
        let hash = keyed_hash(&message.kept().bytes());
        if let Some((_, known)) =
            self.by_content.find(hash, |(of, known)| *of == hash && known.kept() == message.kept())
        {
            return known.clone();
        }
        self.hashes.insert(address(&message), hash);
        self.bytes += message.kept().len();
        self.by_content.insert_unique(hash, (hash, message.clone()), |(hash, _)| *hash);
        message
    }

    /// A message has left its last queue.
    pub(super) fn forget(&mut self, message: &Stored) {
        if self.bytes > 0
            && let Some(hash) = self.hashes.remove(&address(message))
            && let Ok(entry) = self.by_content.find_entry(hash, |(_, known)| address(known) == address(message))
        {
            entry.remove();
            self.bytes -= message.kept().len();
            if self.bytes == 0 {
                *self = Interned::default();
            }
        }
    }
}

fn address(message: &Stored) -> usize {
    Rc::as_ptr(message.kept()).addr()
}
