//! A cut: a place in the log of each shard.
//!
//! Messages pass between shards only through outboxes, under numbers without gaps. So the numbers tell whether a cut is consistent: a
//! destination has taken all that has left an outbox, and nothing that has not entered it.

use std::collections::BTreeMap;
use std::ops::Range;

use mqtt_model::identity::{NodeId, ShardId};
use serde::{Deserialize, Serialize};

use crate::command::{Command, Destination};
use crate::outbox::Source;
use crate::recovery::{before_first, begins_anew};
use crate::state_machine::Shard;

/// Where a shard is between two entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardPosition {
    /// The node that leads it.
    pub leader: NodeId,
    /// The index of the first entry that is not applied.
    pub next_index: u64,
    /// About how many records it has.
    pub records: u64,
    /// What it has exchanged with other shards.
    pub outboxes: OutboxPositions,
}

/// The positions of a shard in its own outboxes for shards, and in theirs for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutboxPositions {
    /// The numbers in each of its outboxes.
    leaving: BTreeMap<Source, Range<u64>>,
    /// The first number of an outbox that does not exist yet.
    unused: u64,
    /// The last number that it has taken from each source.
    taken: BTreeMap<Source, u64>,
}

/// The messages that are in an outbox at a cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InTransit {
    /// The shard with the outbox.
    pub from: ShardId,
    /// The shard that is to get them.
    pub to: ShardId,
    is_retained: bool,
    first: u64,
}

/// Each outbox that its shard or its destination knows of, with the numbers in it and the last one that was taken.
fn outboxes(cut: &[ShardPosition]) -> impl Iterator<Item = (InTransit, Range<u64>, u64)> {
    let of = move |shard: ShardId| cut.get(usize::from(shard.0)).map(|position| &position.outboxes);
    let known = (0..).map(ShardId).zip(cut).flat_map(move |(shard, position)| {
        let outgoing = position.outboxes.leaving.keys().map(move |(to, is_retained)| (shard, *to, *is_retained));
        let incoming = position.outboxes.taken.keys().map(move |(from, is_retained)| (*from, shard, *is_retained));
        let is_unknown_to_source = move |(from, to, is_retained): &(ShardId, ShardId, bool)| {
            of(*from).is_some_and(|source| !source.leaving.contains_key(&(*to, *is_retained)))
        };
        outgoing.chain(incoming.filter(is_unknown_to_source))
    });
    known.filter_map(move |(from, to, is_retained)| {
        let (source, taken) = (of(from)?, of(to)?.taken.get(&(from, is_retained)).copied().unwrap_or(0));
        let leaving = source.leaving.get(&(to, is_retained)).cloned().unwrap_or(source.unused..source.unused);
        Some((InTransit { from, to, is_retained, first: leaving.start }, leaving, taken))
    })
}

/// Whether every message between the shards is in the cut once. `cut` has all shards, in order.
pub fn is_consistent(cut: &[ShardPosition]) -> bool {
    outboxes(cut)
        .all(|(_, leaving, taken)| taken < leaving.end && (taken + 1 >= leaving.start || begins_anew(leaving.start)))
}

/// The outboxes with messages at a cut. Those that the destination has taken count too: it may have refused them, and then the outbox
/// has the only copy. It knows them by their numbers, and answers as it did before.
pub fn in_transit(cut: &[ShardPosition]) -> Vec<InTransit> {
    outboxes(cut).filter(|(_, leaving, _)| !leaving.is_empty()).map(|(transit, ..)| transit).collect()
}

impl Shard {
    /// The position of this state, which has applied the entries below `next_index`.
    pub fn position(&self, leader: NodeId, next_index: u64) -> ShardPosition {
        let leaving = self.traffic.outboxes.iter().filter_map(|(to, outbox)| {
            let numbers = outbox.first..outbox.first + outbox.leaving.len() as u64;
            match *to {
                Destination::Shard(to) => Some(((to, false), numbers)),
                Destination::RetainedShard(to) => Some(((to, true), numbers)),
                Destination::Node(_) | Destination::LeaseHolder(_) => None,
            }
        });
        let outboxes = OutboxPositions {
            leaving: leaving.collect(),
            unused: before_first(self.recoveries()) + 1,
            taken: self.traffic.taken.iter().map(|(from, stream)| (*from, stream.last)).collect(),
        };
        let messages = self.queues.totals().items + self.message_queues.totals().items + self.retained.items();
        ShardPosition { leader, next_index, records: (self.session_shares.sessions() + messages) as u64, outboxes }
    }

    /// The commands that bring messages of this shard to their destination.
    pub fn relays(&self, InTransit { from, to, is_retained, first }: InTransit) -> Vec<Command> {
        let to = if is_retained { Destination::RetainedShard(to) } else { Destination::Shard(to) };
        let command = |(number, message)| match is_retained {
            true => Command::RetainRelayed { from, number, message, sender: self.sender(to, number) },
            false => Command::Relay { from, number, message },
        };
        self.leaving(to, first, usize::MAX).into_iter().map(command).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shard 0 has these numbers in its outbox for shard 1, which has taken those up to `taken`.
    fn cut(leaving: Option<Range<u64>>, taken: u64) -> [ShardPosition; 2] {
        let leaving = leaving.map(|numbers| ((ShardId(1), false), numbers)).into_iter().collect();
        let taken = (taken > 0).then_some(((ShardId(0), false), taken)).into_iter().collect();
        let unused = OutboxPositions { unused: 1, ..OutboxPositions::default() };
        [OutboxPositions { leaving, ..unused.clone() }, OutboxPositions { taken, ..unused }]
            .map(|outboxes| ShardPosition { outboxes, ..ShardPosition::default() })
    }

    #[test]
    fn a_destination_has_taken_what_has_left_the_outbox_and_no_more_than_has_entered_it() {
        assert_eq!([3, 4, 7, 8].map(|taken| is_consistent(&cut(Some(5..8), taken))), [false, true, true, false]);
        assert_eq!([0, 1].map(|taken| is_consistent(&cut(None, taken))), [true, false]);
        assert!(!is_consistent(&cut(Some(2..2), 0)));
    }

    #[test]
    fn messages_are_in_transit_until_their_source_has_the_answer() {
        let first = |leaving, taken| in_transit(&cut(Some(leaving), taken)).pop().map(|transit| transit.first);
        assert_eq!([4, 6, 7].map(|taken| first(5..8, taken)), [Some(5); 3]);
        assert_eq!(first(8..8, 7), None);
        let anew = before_first(1) + 1;
        assert!(is_consistent(&cut(Some(anew..anew + 1), 9)), "after a recovery the numbers begin anew");
        assert_eq!(first(anew..anew + 1, 9), Some(anew));
    }
}
