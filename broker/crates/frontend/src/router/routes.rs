//! The routes of all owners outside of a worker: other workers, nodes and shards.

use mqtt_model::identity::{ShardId, keyed_hash};
use mqtt_model::message::QoS;
use mqtt_model::trie::FilterIndex;
use mqtt_shard::bus::{Interest, RouteChange, RouteOwner, Targets};
use smallvec::SmallVec;

use super::Trie;

/// The filters and their owners. Every worker has its own copy, so reading needs no lock.
#[derive(Clone, Debug, Default)]
pub(super) struct RouteTable {
    /// The routes of connected clients.
    owners: Trie<SmallVec<[(RouteOwner, Interest); 2]>>,
    shards: FilterIndex<ShardRoute>,
}

/// A route of a shard. Every absent device has some, so it lacks the text of its filter: the shard matches each message again, and
/// ignores one that a collision of keys has sent there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ShardRoute {
    shard: ShardId,
    /// A second hash of the filter, so that removing a route never removes another with the same key.
    fingerprint: u32,
}

/// The owners of the routes that match a topic, each once.
#[derive(Clone, Debug, Default)]
pub(super) struct MatchingOwners {
    /// Those with [`Interest::All`] come first.
    owners: Targets,
    /// Their number.
    want_all: usize,
}

impl RouteTable {
    /// Applies a change. Returns the filter, unless nothing has changed.
    pub(super) fn apply<'c>(&mut self, change: &'c RouteChange) -> Option<&'c str> {
        let (filter, interest) = Interest::parse(&change.filter);
        if let (RouteOwner::Shard(shard), Interest::All) = (change.owner, interest) {
            return self.apply_to_shard(shard, filter, change.wanted).then_some(filter);
        }
        let route = (change.owner, interest);
        if change.wanted {
            let (_, owners, _) = self.owners.entry(filter, SmallVec::new);
            if owners.contains(&route) {
                return None;
            }
            owners.push(route);
        } else {
            let owners = self.owners.get_mut(filter)?;
            owners.remove(owners.iter().position(|known| *known == route)?);
            if owners.is_empty() {
                self.owners.remove(filter);
            }
        }
        Some(filter)
    }

    /// True if this is a change.
    fn apply_to_shard(&mut self, shard: ShardId, filter: &str, wanted: bool) -> bool {
        let route = ShardRoute { shard, fingerprint: keyed_hash(filter.as_bytes()) as u32 };
        match (self.shards.find(filter, |known| *known == route), wanted) {
            (None, true) => _ = self.shards.add(filter, route),
            (Some(id), false) => _ = self.shards.remove(filter, id),
            _ => return false,
        }
        true
    }

    /// The number of routes of connected clients that match `topic`. Those of one owner and filter share a mark, and count as one.
    pub(super) fn count_connected(&self, topic: &str) -> usize {
        let mut count = 0;
        self.owners.for_each_match(topic, |_, owners| {
            let is_first = |(owner, interest): &&(RouteOwner, Interest)| {
                *interest == Interest::All || !owners.contains(&(*owner, Interest::All))
            };
            count += owners.iter().filter(is_first).count();
        });
        count
    }

    /// The workers that have subscribers of exactly this filter.
    pub(super) fn workers_of(&self, filter: &str) -> impl Iterator<Item = RouteOwner> {
        let routes = self.owners.get(filter).into_iter().flatten();
        routes.map(|(owner, _)| *owner).filter(|owner| matches!(owner, RouteOwner::Worker(_)))
    }

    /// Adds every owner of a filter that matches `topic` to `targets`. Returns the steps that this took in the trie.
    pub(super) fn targets(&self, topic: &str, targets: &mut MatchingOwners) -> usize {
        let of_shards =
            self.shards.for_each_by_key(topic, |_, route| targets.add(RouteOwner::Shard(route.shard), Interest::All));
        of_shards
            + self.owners.for_each_match(topic, |_, owners| {
                for (owner, interest) in owners {
                    targets.add(*owner, *interest);
                }
            })
    }
}

impl MatchingOwners {
    /// The owners that want a message published at `qos`.
    pub(super) fn at(&self, qos: QoS) -> &[RouteOwner] {
        if qos == QoS::AtMostOnce { &self.owners } else { &self.owners[..self.want_all] }
    }

    fn add(&mut self, owner: RouteOwner, interest: Interest) {
        let at = self.owners.iter().position(|known| *known == owner).unwrap_or_else(|| {
            self.owners.push(owner);
            self.owners.len() - 1
        });
        if interest == Interest::All && at >= self.want_all {
            self.owners.swap(at, self.want_all);
            self.want_all += 1;
        }
    }
}
