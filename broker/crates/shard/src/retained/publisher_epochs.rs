//! For each client, the newest connection that has published a retained message here. A message of an older connection
//! may still arrive, from a node that was suspended or could not reach this shard. It must not replace a newer message
//! that was acknowledged (K8), and no one is told that it is stored.
//!
//! The epochs of a client id grow with its connections, and a new one begins only when the older connection has closed
//! or its node's incarnation has ended (K4). So everything refused here belongs to a connection that no longer expects
//! an answer.

use std::{io, iter, mem};

use hashbrown::HashTable;
use mqtt_model::identity::keyed_hash;
use serde::ser::SerializeSeq as _;
use serde::{Serialize, Serializer};

use crate::limits;
use crate::snapshot::Reader;

/// The clients form a circular list in the order of their changes, linked by indexes into `slots`.
#[derive(Debug)]
pub(crate) struct PublisherEpochs {
    slots: Vec<Slot>,
    /// The slots that have a client, by its id.
    by_client: HashTable<u32>,
    free: Vec<u32>,
    bytes: usize,
}

#[derive(Debug, Default)]
struct Slot {
    client_id: Box<str>,
    epoch: u64,
    older: u32,
    newer: u32,
}

/// This slot has no client. It is between the newest one and the oldest.
const SENTINEL: u32 = 0;

impl Default for PublisherEpochs {
    fn default() -> PublisherEpochs {
        PublisherEpochs { slots: vec![Slot::default()], by_client: HashTable::new(), free: Vec::new(), bytes: 0 }
    }
}

impl PublisherEpochs {
    /// A connection of a client publishes: returns whether no newer one has. From now on, messages of older connections
    /// are refused.
    pub(crate) fn admit(&mut self, client_id: &str, epoch: u64) -> bool {
        let index = match self.find(client_id) {
            Some(index) if self.slot(index).epoch >= epoch => return self.slot(index).epoch == epoch,
            Some(index) => {
                self.unlink(index);
                index
            }
            None => self.add(client_id),
        };
        let older = mem::replace(&mut self.slot_mut(SENTINEL).older, index);
        self.slot_mut(older).newer = index;
        let slot = self.slot_mut(index);
        (slot.epoch, slot.older, slot.newer) = (epoch, older, SENTINEL);
        while self.by_client.len() > limits::SHARD_PUBLISHERS_MAX || self.bytes > limits::SHARD_PUBLISHERS_BYTES_MAX {
            self.remove_oldest();
        }
        true
    }

    /// A connection has ended and everything that it published has arrived: later messages from it are refused.
    pub(crate) fn end(&mut self, client_id: &str, epoch: u64) {
        // The next epoch of the client id is at least this.
        self.admit(client_id, epoch.saturating_add(1));
    }

    /// Whether a newer connection of a client has published.
    pub(crate) fn is_over(&self, client_id: &str, epoch: u64) -> bool {
        self.find(client_id).is_some_and(|index| self.slot(index).epoch > epoch)
    }

    /// Restores the epochs of a snapshot.
    pub(crate) async fn read(reader: &mut Reader<'_>) -> io::Result<PublisherEpochs> {
        let mut restored = PublisherEpochs::default();
        reader.each(|(client_id, epoch)| _ = restored.admit(client_id, epoch)).await?;
        Ok(restored)
    }

    /// The client ids, which are freed as they are taken.
    pub(crate) fn into_client_ids(self) -> impl Iterator<Item = Box<str>> {
        self.slots.into_iter().map(|slot| slot.client_id)
    }

    /// All clients and epochs, in the order of their changes.
    fn all(&self) -> impl Iterator<Item = (&str, u64)> {
        let next = |slot: &Slot| (slot.newer != SENTINEL).then(|| self.slot(slot.newer));
        iter::successors(next(self.slot(SENTINEL)), move |slot| next(slot)).map(|slot| (&*slot.client_id, slot.epoch))
    }

    fn find(&self, client_id: &str) -> Option<u32> {
        self.by_client.find(hash(client_id), |index| *self.slot(*index).client_id == *client_id).copied()
    }

    /// Gives a client a slot, which is not linked yet.
    fn add(&mut self, client_id: &str) -> u32 {
        let index = self.free.pop().unwrap_or_else(|| {
            self.slots.push(Slot::default());
            self.slots.len() as u32 - 1
        });
        self.slot_mut(index).client_id = client_id.into();
        self.by_client.insert_unique(hash(client_id), index, |index| hash(&self.slots[*index as usize].client_id));
        self.bytes += client_id.len();
        index
    }

    fn remove_oldest(&mut self) {
        let oldest = self.slot(SENTINEL).newer;
        self.unlink(oldest);
        let client_id = mem::take(&mut self.slot_mut(oldest).client_id);
        if let Ok(entry) = self.by_client.find_entry(hash(&client_id), |index| *index == oldest) {
            entry.remove();
        }
        self.bytes -= client_id.len();
        self.free.push(oldest);
    }

    fn unlink(&mut self, index: u32) {
        let Slot { older, newer, .. } = *self.slot(index);
        self.slot_mut(older).newer = newer;
        self.slot_mut(newer).older = older;
    }

    fn slot(&self, index: u32) -> &Slot {
        &self.slots[index as usize]
    }

    fn slot_mut(&mut self, index: u32) -> &mut Slot {
        &mut self.slots[index as usize]
    }
}

impl Serialize for PublisherEpochs {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut sequence = serializer.serialize_seq(Some(self.by_client.len()))?;
        self.all().try_for_each(|publisher| sequence.serialize_element(&publisher))?;
        sequence.end()
    }
}

fn hash(client_id: &str) -> u64 {
    keyed_hash(client_id.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_older_connection_is_refused_once_a_newer_one_has_published() {
        let (mut publisher_epochs, client) = (PublisherEpochs::default(), "c");
        assert!(
            publisher_epochs.admit(client, 5) && publisher_epochs.admit(client, 5) && publisher_epochs.admit(client, 7)
        );
        assert!(!publisher_epochs.admit(client, 5), "it was fenced off");
        assert!(publisher_epochs.admit("other", 1), "another client is another matter");
    }

    #[test]
    fn at_the_bounds_the_one_that_was_raised_longest_ago_is_forgotten() {
        let mut publisher_epochs = PublisherEpochs::default();
        publisher_epochs.admit("first", 2);
        for number in 1..limits::SHARD_PUBLISHERS_MAX {
            publisher_epochs.admit(&format!("{number:06}"), 2);
        }
        assert!(!publisher_epochs.admit("first", 1));
        publisher_epochs.admit("first", 3);
        publisher_epochs.admit("one more", 1);
        assert!(!publisher_epochs.admit("first", 2), "raised of late");
        assert!(publisher_epochs.admit("000001", 1), "forgotten");
        let mut publisher_epochs = PublisherEpochs::default();
        let long = |number: usize| format!("{number:060000}");
        let fitting = limits::SHARD_PUBLISHERS_BYTES_MAX / 60_000;
        (0..=fitting).for_each(|number| assert!(publisher_epochs.admit(&long(number), 2)));
        assert!(publisher_epochs.admit(&long(0), 1), "forgotten");
        assert!(!publisher_epochs.admit(&long(fitting), 1));
    }

    #[test]
    fn what_is_restored_forgets_in_the_same_order() {
        let mut publisher_epochs = PublisherEpochs::default();
        for (client, epoch) in [("a", 1), ("b", 2), ("a", 3)] {
            publisher_epochs.admit(client, epoch);
        }
        let all = vec![("b", 2_u64), ("a", 3)];
        let bytes = mqtt_model::encoding::encoded(&publisher_epochs);
        assert_eq!(bytes, mqtt_model::encoding::encoded(&all));
        let read = mqtt_model::steps::Steps::new(1, async move |budget| {
            PublisherEpochs::read(&mut Reader::new(&bytes, budget)).await
        });
        assert!(read.finish().unwrap().all().eq(all));
    }
}
