//! The open leases of a shard by their numbers, and those of a group by their topics.

use std::collections::BTreeMap;
use std::sync::Arc;

use hashbrown::hash_map::{Entry, EntryRef};
use mqtt_model::identity::{Map, NodeIncarnation};
use serde::{Deserialize, Serialize};

use super::address::PartitionId;
use super::command::Membership;
use super::members::MemberKey;
use super::number_map::NumberMap;

/// The node of a member, and the number of the lease in the outbox for that node.
pub(super) type LeaseKey = (NodeIncarnation, u64);

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Lease {
    pub membership: Membership,
    pub partition: PartitionId,
    pub group: Arc<str>,
    pub offset: u64,
    pub topic: Arc<str>,
}

/// All leases of a shard.
#[derive(Default)]
pub(super) struct Leases(BTreeMap<NodeIncarnation, NumberMap<Lease>>);

/// The leases of a group for each order key. Deliberately absent: iteration, whose order would differ between replicas.
#[derive(Default)]
pub(super) struct TopicLeases(Map<Arc<str>, OfTopic>);

/// The leases of one order key by offset, with their members. The topic of a device mostly has one.
enum OfTopic {
    One((u64, LeaseKey), MemberKey),
    Several(BTreeMap<(u64, LeaseKey), MemberKey>),
}

impl Leases {
    pub(super) fn len(&self) -> usize {
        self.0.values().map(NumberMap::len).sum()
    }

    pub(super) fn get(&self, (node, number): LeaseKey) -> Option<&Lease> {
        self.0.get(&node)?.get(number)
    }

    pub(super) fn insert(&mut self, (node, number): LeaseKey, lease: Lease) {
        self.0.entry(node).or_default().insert(number, lease);
    }

    pub(super) fn remove(&mut self, (node, number): LeaseKey) -> Option<Lease> {
        let of_node = self.0.get_mut(&node)?;
        let lease = of_node.remove(number);
        if of_node.is_empty() {
            self.0.remove(&node);
        }
        lease
    }

    /// All leases, in order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (LeaseKey, &Lease)> {
        self.0.keys().flat_map(|node| self.of_node(*node))
    }

    pub(super) fn of_node(&self, node: NodeIncarnation) -> impl Iterator<Item = (LeaseKey, &Lease)> {
        self.0.get(&node).into_iter().flat_map(NumberMap::iter).map(move |(number, lease)| ((node, number), lease))
    }

    pub(super) fn of_node_mut(&mut self, node: NodeIncarnation) -> impl Iterator<Item = (LeaseKey, &mut Lease)> {
        let leases = self.0.get_mut(&node).into_iter().flat_map(NumberMap::iter_mut);
        leases.map(move |(number, lease)| ((node, number), lease))
    }
}

impl FromIterator<(LeaseKey, Lease)> for Leases {
    fn from_iter<I: IntoIterator<Item = (LeaseKey, Lease)>>(all: I) -> Leases {
        let mut leases = Leases::default();
        all.into_iter().for_each(|(key, lease)| leases.insert(key, lease));
        leases
    }
}

impl TopicLeases {
    pub(super) fn count(&self, order_key: &str) -> usize {
        self.0.get(order_key).map_or(0, |leases| match leases {
            OfTopic::One(..) => 1,
            OfTopic::Several(leases) => leases.len(),
        })
    }

    /// The highest offset that is leased, and its member.
    pub(super) fn last(&self, order_key: &str) -> Option<(u64, MemberKey)> {
        match self.0.get(order_key)? {
            OfTopic::One((offset, _), member) => Some((*offset, *member)),
            OfTopic::Several(leases) => leases.last_key_value().map(|((offset, _), member)| (*offset, *member)),
        }
    }

    /// Adds a lease, or changes its member.
    pub(super) fn insert(&mut self, order_key: Arc<str>, lease: (u64, LeaseKey), member: MemberKey) {
        match self.0.entry(order_key) {
            Entry::Vacant(entry) => _ = entry.insert(OfTopic::One(lease, member)),
            Entry::Occupied(mut entry) => match entry.get_mut() {
                OfTopic::Several(leases) => _ = leases.insert(lease, member),
                &mut OfTopic::One(first, holder) => {
                    let mut leases = BTreeMap::new();
                    leases.extend([(first, holder), (lease, member)]);
                    entry.insert(OfTopic::Several(leases));
                }
            },
        }
    }

    pub(super) fn remove(&mut self, order_key: &str, lease: (u64, LeaseKey)) {
        let EntryRef::Occupied(mut entry) = self.0.entry_ref(order_key) else { return };
        let is_empty = match entry.get_mut() {
            OfTopic::One(only, _) => *only == lease,
            OfTopic::Several(leases) => leases.remove(&lease).is_some() && leases.is_empty(),
        };
        if is_empty {
            entry.remove();
        }
    }
}
