//! The wills of a shard by topic, from their CONNECT until all receivers have them. A device that returns under another client id
//! is known only by the topic of its will.
//!
//! Only the leader's queries read this. No rule depends on it, and no snapshot has it.

use std::collections::{BTreeMap, BTreeSet};

use mqtt_model::identity::NodeIncarnation;
use serde::{Deserialize, Serialize};

use crate::outbox::{OnBehalfOf, Outboxes};

/// A checksum of a will's topic, the same on all nodes. A collision only makes a client wait for another's will.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WillTopic(u32);

/// Where a will is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WillPlace {
    /// It is due, and has not reached all receivers.
    InFlight,
    /// As far as the shard knows, its client is connected to this node.
    Connected(NodeIncarnation),
}

/// Names a will by the epoch of its connection, which is unique in the shard.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct WillIndex {
    /// All wills but those that wait for their delay.
    by_topic: BTreeSet<(WillTopic, WillPlace, u64)>,
    /// The wills whose connection has ended.
    ended: BTreeMap<u64, Ended>,
}

#[derive(Clone, Debug)]
struct Ended {
    topic: WillTopic,
    /// The node of the connection; `None` after a snapshot was restored.
    node: Option<NodeIncarnation>,
    /// Copies that have left and not arrived.
    copies: u32,
}

/// Equal replicas may differ in whether they know the node.
impl PartialEq for Ended {
    fn eq(&self, other: &Ended) -> bool {
        (self.topic, self.copies) == (other.topic, other.copies)
    }
}

impl WillTopic {
    /// The checksum of this topic.
    pub fn of(topic: &str) -> WillTopic {
        WillTopic(crc32c::crc32c(topic.as_bytes()))
    }
}

impl WillIndex {
    pub(crate) fn connect(&mut self, epoch: u64, topic: &str, node: NodeIncarnation) {
        self.by_topic.insert((WillTopic::of(topic), WillPlace::Connected(node), epoch));
    }

    pub(crate) fn disconnect(&mut self, epoch: u64, topic: &str, node: Option<NodeIncarnation>) {
        let topic = WillTopic::of(topic);
        if let Some(node) = node {
            self.by_topic.remove(&(topic, WillPlace::Connected(node), epoch));
        }
        self.ended.entry(epoch).or_insert(Ended { topic, node, copies: 0 });
    }

    pub(crate) fn fall_due(&mut self, epoch: u64) {
        self.by_topic.extend(self.ended.get(&epoch).map(|ended| (ended.topic, WillPlace::InFlight, epoch)));
    }

    /// Changes the number of copies in flight. A will without any is complete.
    pub(crate) fn count_copies(&mut self, epoch: u64, change: impl FnOnce(u32) -> u32) {
        let Some(ended) = self.ended.get_mut(&epoch) else { return };
        ended.copies = change(ended.copies);
        if ended.copies == 0 {
            self.remove(epoch);
        }
    }

    pub(crate) fn remove(&mut self, epoch: u64) {
        if let Some(ended) = self.ended.remove(&epoch) {
            self.by_topic.remove(&(ended.topic, WillPlace::InFlight, epoch));
        }
    }

    /// See [`Shard::will_places`](crate::Shard::will_places).
    pub(crate) fn places(&self, topic: WillTopic, before_epoch: u64) -> impl Iterator<Item = WillPlace> {
        let first = move |place: WillPlace, epoch: u64| {
            self.by_topic.range((topic, place, epoch)..).next().copied().filter(|will| will.0 == topic)
        };
        let oldest = std::iter::successors(first(WillPlace::InFlight, 0), move |will| first(will.1, u64::MAX));
        oldest.filter_map(move |(_, place, epoch)| (epoch < before_epoch).then_some(place))
    }

    pub(crate) fn node_of(&self, epoch: u64) -> Option<NodeIncarnation> {
        self.ended.get(&epoch)?.node
    }

    /// Adds the copies of wills in the outboxes to the index, after a snapshot was restored.
    pub(crate) fn add_copies(&mut self, traffic: &Outboxes) {
        for copy in traffic.outboxes.values().flat_map(|outbox| &outbox.leaving) {
            if let OnBehalfOf::Over { epoch, .. } = copy.behalf {
                self.disconnect(epoch, copy.message.encoded().view().topic, None);
                self.fall_due(epoch);
                self.count_copies(epoch, |copies| copies + 1);
            }
        }
    }
}
