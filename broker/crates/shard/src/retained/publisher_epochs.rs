//! For each client, the newest connection that has published a retained message here. A message of an older connection
//! may still arrive, from a node that was suspended or could not reach this shard. It must not replace a newer message
//! that was acknowledged (K8), and no one is told that it is stored.
//!
//! The epochs of a client id grow with its connections, and a new one begins only when the older connection has closed
//! or its node's incarnation has ended (K4). So everything refused here belongs to a connection that no longer expects
//! an answer.

use std::collections::BTreeMap;
use std::io;

use mqtt_model::identity::{ClientId, Map};

use crate::limits;
use crate::snapshot::Reader;

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct PublisherEpochs {
    /// The newest epoch of each client, and the sequence number of its last change.
    by_client: Map<ClientId, (u64, u64)>,
    /// The clients by that sequence number.
    order: BTreeMap<u64, ClientId>,
    raised: u64,
    bytes: usize,
}

impl PublisherEpochs {
    /// A connection of a client publishes: returns whether no newer one has. From now on, messages of older connections
    /// are refused.
    pub(crate) fn admit(&mut self, client_id: &ClientId, epoch: u64) -> bool {
        let known = match self.by_client.get(client_id) {
            Some((newest, _)) if *newest == epoch => return true,
            Some((newest, _)) if *newest > epoch => return false,
            known => known.and_then(|(_, at)| self.order.remove(at)),
        };
        self.bytes += if known.is_none() { client_id.len() } else { 0 };
        // Both maps share one copy of the text.
        let client_id = known.unwrap_or_else(|| client_id.clone());
        self.raised += 1;
        self.by_client.insert(client_id.clone(), (epoch, self.raised));
        self.order.insert(self.raised, client_id);
        while self.order.len() > limits::SHARD_PUBLISHERS_MAX || self.bytes > limits::SHARD_PUBLISHERS_BYTES_MAX {
            let Some((_, oldest)) = self.order.pop_first() else { break };
            self.by_client.remove(&oldest);
            self.bytes -= oldest.len();
        }
        true
    }

    /// A connection has ended and everything that it published has arrived: later messages from it are refused.
    pub(crate) fn end(&mut self, client_id: &ClientId, epoch: u64) {
        // The next epoch of the client id is at least this.
        self.admit(client_id, epoch.saturating_add(1));
    }

    /// Whether a newer connection of a client has published.
    pub(crate) fn is_over(&self, client_id: &ClientId, epoch: u64) -> bool {
        self.by_client.get(client_id).is_some_and(|(newest, _)| *newest > epoch)
    }

    /// All clients and epochs, in the order of their changes.
    pub(crate) fn all(&self) -> Vec<(ClientId, u64)> {
        let epoch = |client_id: &ClientId| self.by_client.get(client_id).map_or(0, |(epoch, _)| *epoch);
        self.order.values().map(|client_id| (client_id.clone(), epoch(client_id))).collect()
    }

    /// Restores what [`PublisherEpochs::all`] has returned.
    pub(crate) async fn read(reader: &mut Reader<'_>) -> io::Result<PublisherEpochs> {
        let mut restored = PublisherEpochs::default();
        reader.each(|(client_id, epoch)| _ = restored.admit(&client_id, epoch)).await?;
        Ok(restored)
    }

    /// The client ids, which are freed as they are taken.
    pub(crate) fn into_client_ids(self) -> impl Iterator<Item = ClientId> {
        self.by_client.into_keys().chain(self.order.into_values())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_older_connection_is_refused_once_a_newer_one_has_published() {
        let (mut publisher_epochs, client) = (PublisherEpochs::default(), ClientId::from("c"));
        assert!(
            publisher_epochs.admit(&client, 5)
                && publisher_epochs.admit(&client, 5)
                && publisher_epochs.admit(&client, 7)
        );
        assert!(!publisher_epochs.admit(&client, 5), "it was fenced off");
        assert!(publisher_epochs.admit(&"other".into(), 1), "another client is another matter");
    }

    #[test]
    fn at_the_bounds_the_one_that_was_raised_longest_ago_is_forgotten() {
        let mut publisher_epochs = PublisherEpochs::default();
        publisher_epochs.admit(&"first".into(), 2);
        for number in 1..limits::SHARD_PUBLISHERS_MAX {
            publisher_epochs.admit(&format!("{number:06}").into(), 2);
        }
        assert!(!publisher_epochs.admit(&"first".into(), 1));
        publisher_epochs.admit(&"first".into(), 3);
        publisher_epochs.admit(&"one more".into(), 1);
        assert!(!publisher_epochs.admit(&"first".into(), 2), "raised of late");
        assert!(publisher_epochs.admit(&"000001".into(), 1), "forgotten");
        let mut publisher_epochs = PublisherEpochs::default();
        let long = |number: usize| ClientId::from(format!("{number:060000}"));
        let fitting = limits::SHARD_PUBLISHERS_BYTES_MAX / 60_000;
        (0..=fitting).for_each(|number| assert!(publisher_epochs.admit(&long(number), 2)));
        assert!(publisher_epochs.admit(&long(0), 1), "forgotten");
        assert!(!publisher_epochs.admit(&long(fitting), 1));
    }

    #[test]
    fn what_is_restored_forgets_in_the_same_order() {
        let mut publisher_epochs = PublisherEpochs::default();
        for (client, epoch) in [("a", 1), ("b", 2), ("a", 3)] {
            publisher_epochs.admit(&client.into(), epoch);
        }
        let all = publisher_epochs.all();
        assert_eq!(all, [("b".into(), 2), ("a".into(), 3)]);
        let bytes = mqtt_model::encoding::encoded(&all);
        let read = mqtt_model::steps::Steps::new(1, async move |budget| {
            PublisherEpochs::read(&mut Reader::new(&bytes, budget)).await
        });
        assert_eq!(read.finish().unwrap().all(), all);
    }
}
