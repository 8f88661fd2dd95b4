//! The members of all shared subscriptions of the cluster, as a worker knows them, and the choice among them.

use std::cell::Cell;
use std::sync::Arc;

use mqtt_model::identity::{Map, NodeId, stable_hash};
use mqtt_model::message::QoS;
use mqtt_model::presence::order_key;
use mqtt_model::shared_subscription::{Kind, Member, Strategy, shared_filter};
use mqtt_shard::bus::{Fallback, Recipient, RouteChange, RouteOwner};
use rand::Rng;
use rand::rngs::SmallRng;

use crate::router::{LaggingMembers, Subscriber, Trie, ValueId};

/// All shared subscriptions and their members.
#[derive(Default)]
pub(super) struct Shares {
    /// The subscriptions, by their topic filter.
    groups: Trie<Groups>,
    /// This worker's own members, by the strings that describe them.
    pub(super) own: Map<Arc<str>, Subscriber>,
    pub(super) lagging: LaggingMembers,
    pub(super) onlookers: LaggingMembers,
}

/// The shared subscriptions of one topic filter, ordered by name. There may be tens of thousands, so only pointers are moved.
type Groups = Vec<Box<Group>>;

/// The members of one shared subscription.
#[derive(Debug, Default)]
pub struct Group {
    subscription: Arc<str>,
    ephemeral: Vec<Slot>,
    fleeting: Vec<Slot>,
    connected: Vec<Slot>,
    away: Vec<Slot>,
    next: Cell<usize>,
}

/// A member and its owner. Members are ordered by their strings, so the order is the same on every node.
#[derive(Debug)]
struct Slot {
    text: Arc<str>,
    owner: RouteOwner,
    /// Hash of the client id.
    hash: u64,
}

/// The message for which a member is chosen, and the strategy.
pub struct Choice<'c> {
    pub strategy: Strategy,
    pub qos: QoS,
    pub topic: &'c str,
    /// Client id of the publisher.
    pub publisher: &'c str,
    /// Choose only connected members.
    pub connected_only: bool,
    /// These lose their turns, unless all lag.
    pub(crate) lagging: &'c LaggingMembers,
    /// Random numbers for [`Strategy::Random`].
    pub random: &'c mut SmallRng,
}

/// A chosen member.
pub struct Chosen<'g> {
    /// The worker, node or shard of the member.
    pub owner: RouteOwner,
    /// The string that describes the member.
    pub text: &'g Arc<str>,
    /// See [`Recipient::fallback`].
    pub fallback: Option<Fallback>,
}

impl Chosen<'_> {
    /// The member, as seen from outside of this worker, which is on `node`.
    pub fn recipient(self, node: NodeId) -> Recipient {
        let owner = match self.owner {
            RouteOwner::Worker(_) => RouteOwner::Node(node),
            owner => owner,
        };
        Recipient { owner, text: self.text.clone(), fallback: self.fallback }
    }
}

impl Group {
    /// `$share/NAME/FILTER`.
    pub fn subscription(&self) -> &Arc<str> {
        &self.subscription
    }

    /// Whether a member with a persistent session is connected.
    pub fn is_connected(&self, client_id: &str) -> bool {
        let text = Member { subscription: &self.subscription, kind: Kind::Connected, client_id }.text();
        self.connected.binary_search_by(|slot| slot.text.cmp(&text)).is_ok()
    }

    /// What [`Group::choose`] may cost, counted as deliveries: some choices go through all members.
    pub fn work(&self) -> u64 {
        1 + (self.ephemeral.len() + self.connected.len() + self.away.len()) as u64 / 64
    }

    /// Whether a member is connected, and neither lags nor only looks on.
    pub(super) fn keeps_up(&self, Shares { lagging, onlookers, .. }: &Shares) -> bool {
        let is_marked = |slot: &Slot| [lagging, onlookers].iter().any(|marked| marked.contains(slot.hash, slot.owner));
        !self.ephemeral.iter().chain(&self.connected).all(is_marked)
    }

    /// The members that a worker serves at every QoS: the string that describes each, and the hash of its client id.
    pub(crate) fn ephemeral_members_of(&self, worker: RouteOwner) -> impl Iterator<Item = (&str, u64)> {
        self.ephemeral.iter().filter(move |slot| slot.owner == worker).map(|slot| (&*slot.text, slot.hash))
    }

    /// Whether shards store messages for the group.
    pub(crate) fn has_persistent_member(&self) -> bool {
        !self.connected.is_empty() || !self.away.is_empty()
    }

    /// The worker or node of each connected member, and the shards through which its messages may come.
    pub(crate) fn connected_owners(&self) -> impl Iterator<Item = RouteOwner> {
        // An absent member may be the fallback of an ephemeral one.
        let fallbacks = self.away.iter().filter(|_| !self.ephemeral.is_empty());
        self.ephemeral.iter().chain(&self.fleeting).chain(&self.connected).chain(fallbacks).map(|slot| slot.owner)
    }

    /// Chooses the member for a message. `None` if no member can get it.
    pub fn choose(&self, choice: &mut Choice<'_>) -> Option<Chosen<'_>> {
        let served_late = choice.qos > QoS::AtMostOnce;
        let connected = if served_late { &self.connected } else { &self.fleeting };
        let (first, second): (&[Slot], &[Slot]) = match self.ephemeral.is_empty() && connected.is_empty() {
            true if served_late && !choice.connected_only => (&self.away, &[]),
            _ => (&self.ephemeral, connected),
        };
        let count = first.len() + second.len();
        if count == 0 {
            return None;
        }
        let at = |place: usize| first.get(place).or_else(|| second.get(place - first.len()));
        let best = |key: u64| first.iter().chain(second).max_by_key(|slot| mix(key, slot.hash));
        let lagging = choice.lagging;
        let skip_lagging = |from: usize| {
            if lagging.is_empty() {
                return from;
            }
            let keeps_up =
                |place: &usize| at(place % count).is_some_and(|slot| !lagging.contains(slot.hash, slot.owner));
            (0..count).map(|skipped| from.wrapping_add(skipped)).find(keeps_up).unwrap_or(from)
        };
        let slot = match choice.strategy {
            Strategy::RoundRobin => {
                let place = skip_lagging(self.next.get());
                self.next.set(place.wrapping_add(1));
                at(place % count)
            }
            Strategy::Random => at(skip_lagging(choice.random.random_range(0..count)) % count),
            // The other strategies promise an order, which a member that lags would lose with its messages.
            Strategy::Sticky => best(stable_hash(self.subscription.as_bytes())),
            Strategy::HashClient => best(stable_hash(choice.publisher.as_bytes())),
            Strategy::HashTopic => best(stable_hash(order_key(choice.topic).as_bytes())),
        };
        let slot = slot?;
        let fallback = if served_late { self.fallback(slot) } else { None };
        Some(Chosen { owner: slot.owner, text: &slot.text, fallback })
    }

    /// The fallback for a leased message to the member in `slot`. It is always the same one while it is a member, so
    /// that the messages of a member come from one shard, in order (K5).
    fn fallback(&self, slot: &Slot) -> Option<Fallback> {
        if matches!(slot.owner, RouteOwner::Shard(_)) {
            return None;
        }
        let persistent = self.connected.iter().chain(&self.away);
        let fallback = persistent.max_by_key(|other| mix(slot.hash, other.hash))?;
        match fallback.owner {
            RouteOwner::Shard(shard) => Some(Fallback { shard, text: fallback.text.clone() }),
            RouteOwner::Worker(_) | RouteOwner::Node(_) => None,
        }
    }

    fn slots(&mut self, kind: Kind) -> &mut Vec<Slot> {
        match kind {
            Kind::Ephemeral => &mut self.ephemeral,
            Kind::Qos0Only => &mut self.fleeting,
            Kind::Connected => &mut self.connected,
            Kind::Offline => &mut self.away,
        }
    }

    fn is_empty(&self) -> bool {
        [&self.ephemeral, &self.fleeting, &self.connected, &self.away].iter().all(|slots| slots.is_empty())
    }
}

/// The member with the highest value is chosen, so that only the messages of a new or lost member move.
fn mix(key: u64, member: u64) -> u64 {
    let mut mixed = key ^ member.rotate_left(29);
    mixed = (mixed ^ (mixed >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed ^ (mixed >> 29)
}

impl Shares {
    /// Applies a membership change. Returns the filter whose results have changed, if there is one.
    pub(super) fn apply<'t>(&mut self, change: &'t RouteChange) -> Option<&'t str> {
        let member = Member::parse(&change.filter)?;
        let filter = shared_filter(member.subscription)?;
        let (_, groups, new) = self.groups.entry(filter, Vec::new);
        let at = search(groups, member.subscription).unwrap_or_else(|at| {
            groups.insert(at, Box::new(Group { subscription: member.subscription.into(), ..Group::default() }));
            at
        });
        let slots = groups[at].slots(member.kind);
        match (slots.binary_search_by(|slot| slot.text.cmp(&change.filter)), change.wanted) {
            (Ok(place), true) => slots[place].owner = change.owner,
            (Err(place), true) => {
                let hash = stable_hash(member.client_id.as_bytes());
                slots.insert(place, Slot { text: change.filter.clone(), owner: change.owner, hash });
            }
            // The member may have moved to another owner before this change arrived.
            (Ok(place), false) if slots[place].owner == change.owner => drop(slots.remove(place)),
            (_, false) => {}
        }
        if groups[at].is_empty() {
            groups.remove(at);
        }
        let none = groups.is_empty();
        if none {
            self.groups.remove(filter);
        }
        (new != none).then_some(filter)
    }

    pub(super) fn group(&self, subscription: &str) -> Option<&Group> {
        let groups = self.groups.get(shared_filter(subscription)?)?;
        search(groups, subscription).ok().map(|at| &*groups[at])
    }

    /// Gives what [`Trie::for_each_match`] gives.
    pub(super) fn for_each_match(&self, topic: &str, mut visit: impl FnMut(ValueId)) -> usize {
        if self.groups.is_empty() { 0 } else { self.groups.for_each_match(topic, |id, _| visit(id)) }
    }

    /// See [`Trie::moves`].
    pub(super) fn moves(&self) -> u64 {
        self.groups.moves()
    }

    pub(super) fn groups(&self, id: ValueId) -> impl Iterator<Item = &Group> {
        self.groups.value(id).into_iter().flatten().map(|group| &**group)
    }
}

fn search(groups: &Groups, subscription: &str) -> Result<usize, usize> {
    groups.binary_search_by(|group| (*group.subscription).cmp(subscription))
}

#[cfg(test)]
mod tests {
    use mqtt_model::identity::{NodeId, ShardId};
    use rand::SeedableRng;

    use super::*;

    const SUBSCRIPTION: &str = "$share/g/t/#";

    struct Given {
        shares: Shares,
        random: SmallRng,
    }

    impl Given {
        fn members(members: &[(Kind, &str)]) -> Given {
            let mut given = Given { shares: Shares::default(), random: SmallRng::seed_from_u64(1) };
            for (kind, client_id) in members {
                given.set(*kind, client_id, true);
            }
            given
        }

        fn set(&mut self, kind: Kind, client_id: &str, wanted: bool) -> bool {
            let owner = match kind {
                Kind::Ephemeral | Kind::Qos0Only => RouteOwner::Node(NodeId(1)),
                Kind::Connected | Kind::Offline => RouteOwner::Shard(ShardId(1)),
            };
            let filter = Member { subscription: SUBSCRIPTION, kind, client_id }.text();
            self.shares.apply(&RouteChange { owner, filter, wanted }).is_some()
        }

        fn choose(&mut self, strategy: Strategy, qos: QoS, topic: &str, connected_only: bool) -> Option<String> {
            let Given { shares, random } = self;
            let mut choice =
                Choice { strategy, qos, topic, publisher: "p", connected_only, lagging: &shares.lagging, random };
            let chosen = shares.group(SUBSCRIPTION)?.choose(&mut choice)?;
            Member::parse(chosen.text).map(|member| member.client_id.to_owned())
        }

        fn next(&mut self, strategy: Strategy) -> String {
            self.choose(strategy, QoS::AtLeastOnce, "t", false).unwrap()
        }
    }

    #[test]
    fn connected_members_take_turns_and_those_away_are_skipped() {
        let mut given = Given::members(&[(Kind::Ephemeral, "a"), (Kind::Connected, "b"), (Kind::Offline, "c")]);
        let taken: Vec<String> = (0..4).map(|_| given.next(Strategy::RoundRobin)).collect();
        assert_eq!(taken, ["a", "b", "a", "b"]);
        given.set(Kind::Ephemeral, "a", false);
        given.set(Kind::Connected, "b", false);
        assert_eq!(given.next(Strategy::RoundRobin), "c", "nobody else is left");
        assert_eq!(given.choose(Strategy::RoundRobin, QoS::AtLeastOnce, "t", true), None);
        assert_eq!(given.choose(Strategy::RoundRobin, QoS::AtMostOnce, "t", false), None, "QoS 0 is not kept");
    }

    #[test]
    fn qos_0_goes_to_who_is_connected_to_a_worker() {
        let mut given = Given::members(&[(Kind::Connected, "b"), (Kind::Qos0Only, "b"), (Kind::Ephemeral, "a")]);
        let taken: Vec<_> =
            (0..2).map(|_| given.choose(Strategy::RoundRobin, QoS::AtMostOnce, "t", false).unwrap()).collect();
        assert_eq!(taken, ["a", "b"]);
    }

    #[test]
    fn who_is_chosen_by_a_hash_stays_when_another_goes() {
        let mut given = Given::members(&[(Kind::Ephemeral, "a"), (Kind::Ephemeral, "b"), (Kind::Ephemeral, "c")]);
        for strategy in [Strategy::Sticky, Strategy::HashClient] {
            let first = given.next(strategy);
            assert_eq!(given.next(strategy), first);
            let other = ["a", "b", "c"].into_iter().find(|other| *other != first).unwrap();
            given.set(Kind::Ephemeral, other, false);
            assert_eq!(given.next(strategy), first);
            given.set(Kind::Ephemeral, other, true);
        }
        let mut chosen = std::collections::BTreeSet::new();
        for number in 0..60 {
            let topic = format!("t/{number}");
            let member = given.choose(Strategy::HashTopic, QoS::AtLeastOnce, &topic, false);
            assert_eq!(given.choose(Strategy::HashTopic, QoS::AtLeastOnce, &topic, false), member);
            chosen.insert(member);
        }
        assert_eq!(chosen.len(), 3, "topics are spread");
    }

    #[test]
    fn every_member_has_its_random_share() {
        let mut given = Given::members(&[(Kind::Ephemeral, "a"), (Kind::Connected, "b")]);
        let taken: std::collections::BTreeSet<_> = (0..50).map(|_| given.next(Strategy::Random)).collect();
        assert_eq!(taken.len(), 2);
    }

    #[test]
    fn only_the_first_and_the_last_member_change_what_matches() {
        let mut given = Given::members(&[]);
        assert!(given.set(Kind::Ephemeral, "a", true));
        assert!(!given.set(Kind::Ephemeral, "a", true));
        assert!(!given.set(Kind::Offline, "b", true));
        assert!(!given.set(Kind::Ephemeral, "a", false));
        assert!(given.set(Kind::Offline, "b", false));
        assert!(given.shares.groups.is_empty());
    }
}
