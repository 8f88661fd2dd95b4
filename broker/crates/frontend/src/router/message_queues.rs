//! The routes of message queues: which partition stores a topic, and which shards have a group.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mqtt_model::identity::ShardId;
use mqtt_model::message::QoS;
use mqtt_shard::bus::{Recipient, RouteOwner};
use mqtt_shard::message_queue::{PartitionAddress, PartitionId, QueueRoute};

use super::Trie;

/// The routes that shards have announced for their partitions.
#[derive(Default)]
pub(super) struct QueueRoutes {
    /// All routes, also those without a filter. An announcement may be repeated.
    known: BTreeSet<(ShardId, Arc<str>)>,
    filters: Trie<Vec<Arc<Partition>>>,
    /// For each name of a group: how many routes of each shard have it.
    groups: BTreeMap<Box<str>, BTreeMap<ShardId, usize>>,
    /// The names of the groups that have got a route since [`QueueRoutes::take_new_groups`].
    new_groups: BTreeSet<Box<str>>,
    /// Number of routes that were ever added.
    added: u64,
}

/// A partition, as one of its routes describes it.
#[derive(Debug)]
pub struct Partition {
    /// The partition.
    pub id: PartitionId,
    /// Its shard.
    pub shard: ShardId,
    partitions: u16,
    store_qos0: bool,
    groups: Box<[Box<str>]>,
    /// The text of its [`PartitionAddress`].
    address: Arc<str>,
    /// The text of the route.
    route: Arc<str>,
    /// Higher for a route that came later.
    order: u64,
}

impl Partition {
    /// The receiver of a message that it is to store.
    pub fn recipient(&self) -> Recipient {
        Recipient { owner: RouteOwner::Shard(self.shard), text: self.address.clone(), fallback: None }
    }

    pub(super) fn stores(&self, qos: QoS) -> bool {
        self.store_qos0 || qos > QoS::AtMostOnce
    }

    /// Whether the shared subscription has the name of one of its groups.
    pub(super) fn serves(&self, subscription: &str) -> bool {
        group_name(subscription).is_some_and(|name| self.groups.iter().any(|group| **group == *name))
    }
}

impl QueueRoutes {
    /// Adds a route. False if it was known.
    pub(super) fn add(&mut self, shard: ShardId, text: &Arc<str>, route: &QueueRoute<'_>) -> bool {
        if !self.known.insert((shard, text.clone())) {
            return false;
        }
        for &group in &route.groups {
            *self.groups.entry(group.into()).or_default().entry(shard).or_default() += 1;
            self.new_groups.insert(group.into());
        }
        if let Some(filter) = route.filter {
            self.added += 1;
            self.filters.entry(filter, Vec::new).1.push(Arc::new(Partition {
                id: route.partition,
                shard,
                partitions: route.partitions,
                store_qos0: route.store_qos0,
                groups: route.groups.iter().map(|&group| group.into()).collect(),
                address: PartitionAddress { partition: route.partition, group: None }.text(),
                route: text.clone(),
                order: self.added,
            }));
        }
        true
    }

    /// Removes a route. False if it was not known.
    pub(super) fn remove(&mut self, shard: ShardId, text: &Arc<str>, route: &QueueRoute<'_>) -> bool {
        if !self.known.remove(&(shard, text.clone())) {
            return false;
        }
        for &group in &route.groups {
            let Some(shards) = self.groups.get_mut(group) else { continue };
            shards.entry(shard).and_modify(|routes| *routes -= 1);
            shards.retain(|_, routes| *routes > 0);
            if shards.is_empty() {
                self.groups.remove(group);
            }
        }
        if let Some(filter) = route.filter
            && let Some(partitions) = self.filters.get_mut(filter)
        {
            partitions.retain(|partition| partition.shard != shard || partition.route != *text);
            if partitions.is_empty() {
                self.filters.remove(filter);
            }
        }
        true
    }

    /// Adds the partition that stores `topic` to `found`, once for each matching queue. Returns the steps that this took.
    pub(super) fn find(&self, topic: &str, found: &mut Vec<Arc<Partition>>) -> usize {
        if self.filters.is_empty() {
            return 0;
        }
        let mut compared = 0;
        // The topic may be long, and most queues have the same number of partitions.
        let mut indexes = BTreeMap::new();
        let steps = self.filters.for_each_match(topic, |_, partitions| {
            compared += partitions.len();
            for partition in partitions {
                let count = partition.partitions;
                if partition.id.index == *indexes.entry(count).or_insert_with(|| PartitionId::index_of(topic, count)) {
                    found.push(partition.clone());
                }
            }
        });
        // While a declaration changes, the later route has the values that hold.
        found.sort_unstable_by_key(|partition| (partition.id.queue, std::cmp::Reverse(partition.order)));
        found.dedup_by_key(|partition| partition.id.queue);
        found.shrink_to_fit();
        steps + compared
    }

    /// The shards that have a group with the name of this shared subscription.
    pub(super) fn shards_of(&self, subscription: &str) -> impl Iterator<Item = ShardId> + use<'_> {
        let shards = group_name(subscription).and_then(|name| self.groups.get(name));
        shards.into_iter().flat_map(|shards| shards.keys().copied())
    }

    /// Whether a queue that may have messages for this shared subscription has a group of its name, as `announced` writes that.
    pub(super) fn has_group(&self, subscription: &str, announced: impl Fn(&str) -> String) -> bool {
        let Some((name, filter)) = subscription.strip_prefix("$share/").and_then(|rest| rest.split_once('/')) else {
            return false;
        };
        let (mark, mut routes) = (announced(name), self.known.iter().filter_map(|(_, text)| QueueRoute::parse(text)));
        self.groups.contains_key(&*mark) && routes.any(|route| route.groups.contains(&&*mark) && route.concerns(filter))
    }

    pub(super) fn take_new_groups(&mut self) -> BTreeSet<Box<str>> {
        std::mem::take(&mut self.new_groups)
    }
}

/// `NAME` of `$share/NAME/FILTER`.
pub(super) fn group_name(subscription: &str) -> Option<&str> {
    subscription.strip_prefix("$share/")?.split_once('/').map(|(name, _)| name)
}
