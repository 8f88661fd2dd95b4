//! Which messages a shard's leader has sent from the shard's outboxes: cursors, only in memory.
//!
//! A new leader starts with the first message that is not known to have arrived. A receiver accepts each number once.

use std::collections::BTreeMap;

use mqtt_model::identity::NodeId;
use mqtt_model::message::EncodedMessage;
use mqtt_shard::{Destination, Shard, encoded_leaving};
use tokio::time::Instant;

use crate::limits::RELAY_PAUSE_MAX;

/// Approximate size of the messages sent to one destination at a time.
const RELAY_BYTES: usize = 256 << 10;
/// Messages sent to one destination before the log records the arrival of the first.
const RELAYS_AHEAD_MAX: u64 = 4096;

/// The cursors of one leadership.
#[derive(Debug, Default)]
pub(super) struct Relays {
    cursors: BTreeMap<Destination, Cursor>,
    /// Until then nothing is sent to other shards, for the cut of a backup.
    paused_until: Option<Instant>,
}

#[derive(Debug)]
struct Cursor {
    /// The next number to send.
    next: u64,
    /// The first number that had not arrived at the last [`Relays::tick`].
    first_at_tick: u64,
}

impl Relays {
    pub(super) fn set_paused(&mut self, is_paused: bool) {
        self.paused_until = is_paused.then(|| Instant::now() + RELAY_PAUSE_MAX);
    }

    pub(super) fn is_paused(&self) -> bool {
        self.paused_until.is_some_and(|until| Instant::now() < until)
    }

    /// The messages to send to a destination now.
    pub(super) fn next(&mut self, shard: &Shard, to: Destination) -> Vec<(u64, EncodedMessage)> {
        let first = shard.first_leaving(to);
        let cursor = self.cursors.entry(to).or_insert(Cursor { next: first, first_at_tick: 0 });
        cursor.next = cursor.next.max(first);
        if cursor.next >= first + RELAYS_AHEAD_MAX {
            return Vec::new();
        }
        let leaving = encoded_leaving(shard, to, cursor.next, RELAY_BYTES);
        cursor.next += leaving.len() as u64;
        leaving
    }

    /// Whether an outbox has leases that were not sent yet.
    pub(super) fn has_unsent_leases(&self, shard: &Shard) -> bool {
        let mut cursors = self.cursors.iter().filter(|(to, _)| matches!(to, Destination::LeaseHolder(_)));
        cursors.any(|(to, cursor)| !encoded_leaving(shard, *to, cursor.next, 1).is_empty())
    }

    /// Sends everything that has not arrived to this destination again.
    pub(super) fn rewind(&mut self, to: Destination) {
        self.cursors.remove(&to);
    }

    /// The link to a node is new: everything in flight was lost.
    pub(super) fn rewind_node(&mut self, node: NodeId) {
        self.cursors.retain(|to, _| to.run().is_none_or(|peer| peer.node != node));
    }

    /// Called at intervals; returns the destinations to send to. A node that has accepted nothing since the last call
    /// gets everything again; for a shard, the stream of commands takes care of that.
    pub(super) fn tick(&mut self, shard: &Shard) -> Vec<Destination> {
        let destinations = shard.destinations();
        self.cursors.retain(|to, _| destinations.contains(to));
        for to in &destinations {
            let first = shard.first_leaving(*to);
            if let (Some(_), Some(cursor)) = (to.run(), self.cursors.get_mut(to))
                && std::mem::replace(&mut cursor.first_at_tick, first) == first
            {
                cursor.next = first;
            }
        }
        destinations
    }
}
