//! What workers tell each other of their subscribers. A route says only that its owner has some, and a mark adds more, as that none
//! of them keeps up.
//!
//! A mark is announced as a route whose filter no topic matches, since its first level has U+0000 ([MQTT-4.7.3-2]). So it reaches every
//! worker as routes do, and ends with its node. To a node of another release that does not know it, it is one more filter.

use std::collections::BTreeSet;
use std::sync::Arc;

use mqtt_model::identity::stable_hash;
use mqtt_shard::bus::{RouteChange, RouteOwner};
use smallvec::SmallVec;

use super::Trie;

const OF_WORKER: &str = "\0lag/worker/";
const OF_NODE: &str = "\0lag/node/";
const OF_MEMBER: &str = "\0lag/member/";
const OF_ONLOOKER: &str = "\0lag/onlooker/";
const OF_TOPIC: &str = "\0lag/topic/";

/// What a worker announces of its subscribers beside their routes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Mark {
    /// All of its subscribers of this filter lag, or only look on.
    Worker(Arc<str>),
    /// So do those of the other workers. Other nodes see the routes of all workers as one.
    Node(Arc<str>),
    /// The member of shared subscriptions whose client id has this hash lags.
    Member(u64),
    /// That member only looks on, and keeps its turns.
    Onlooker(u64),
    /// Messages of this topic wait for a slow subscriber, so their onlookers are to be marked.
    Topic(NamedTopic),
}

/// The topic of a waiting message, and the hash of its publisher's client id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct NamedTopic {
    pub topic: Arc<str>,
    pub publisher: u64,
}

/// Marked filters, each with the owners of its marks.
#[derive(Default)]
pub(super) struct MarkedFilters(Trie<SmallVec<[RouteOwner; 2]>>);

/// The marked members of all workers and nodes, by the hash of their client id.
#[derive(Default)]
pub(crate) struct LaggingMembers(BTreeSet<(u64, RouteOwner)>);

impl Mark {
    pub(crate) fn of_member(client_id: &str) -> Mark {
        Mark::Member(stable_hash(client_id.as_bytes()))
    }

    /// The string under which it is announced.
    pub(crate) fn route(&self) -> Arc<str> {
        match self {
            Mark::Worker(filter) => format!("{OF_WORKER}{filter}").into(),
            Mark::Node(filter) => format!("{OF_NODE}{filter}").into(),
            Mark::Member(hash) => format!("{OF_MEMBER}{hash}").into(),
            Mark::Onlooker(hash) => format!("{OF_ONLOOKER}{hash}").into(),
            Mark::Topic(NamedTopic { topic, publisher }) => format!("{OF_TOPIC}{publisher}/{topic}").into(),
        }
    }

    /// The mark that a route stands for, if it is one.
    pub(super) fn parse(route: &str) -> Option<Mark> {
        let filter = |prefix| route.strip_prefix(prefix).map(Arc::from);
        let of_route = filter(OF_WORKER).map(Mark::Worker).or_else(|| filter(OF_NODE).map(Mark::Node));
        let hash = |prefix| route.strip_prefix(prefix)?.parse::<u64>().ok();
        let of_member = || hash(OF_MEMBER).map(Mark::Member).or_else(|| hash(OF_ONLOOKER).map(Mark::Onlooker));
        of_route.or_else(of_member).or_else(|| {
            let (publisher, topic) = route.strip_prefix(OF_TOPIC)?.split_once('/')?;
            Some(Mark::Topic(NamedTopic { topic: topic.into(), publisher: publisher.parse().ok()? }))
        })
    }
}

impl MarkedFilters {
    /// Marks the route of a filter, or removes its mark.
    pub(super) fn apply(&mut self, filter: &str, change: &RouteChange) {
        let (_, owners, _) = self.0.entry(filter, SmallVec::new);
        owners.retain(|owner| *owner != change.owner);
        owners.extend(change.wanted.then_some(change.owner));
        if owners.is_empty() {
            self.0.remove(filter);
        }
    }

    /// The number of marked routes that match a topic.
    pub(super) fn count_matching(&self, topic: &str) -> usize {
        let mut count = 0;
        if !self.0.is_empty() {
            self.0.for_each_match(topic, |_, owners| count += owners.len());
        }
        count
    }

    pub(super) fn contains(&self, filter: &str, owner: RouteOwner) -> bool {
        self.0.get(filter).is_some_and(|owners| owners.contains(&owner))
    }
}

impl LaggingMembers {
    /// Marks a member, or removes its mark.
    pub(super) fn apply(&mut self, hash: u64, change: &RouteChange) {
        match change.wanted {
            true => self.0.insert((hash, change.owner)),
            false => self.0.remove(&(hash, change.owner)),
        };
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The member of a shard is marked by the worker that its client is connected to.
    pub(super) fn contains(&self, hash: u64, owner: RouteOwner) -> bool {
        match owner {
            RouteOwner::Shard(_) => {
                self.0.range((hash, RouteOwner::Worker(0))..).next().is_some_and(|(marked, _)| *marked == hash)
            }
            _ => self.0.contains(&(hash, owner)),
        }
    }
}
