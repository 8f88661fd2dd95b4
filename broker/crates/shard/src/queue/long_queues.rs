//! The queues of connected clients that are long enough for their publishers to wait. These are read-only queries of the leader.

use std::collections::BTreeMap;

use mqtt_model::identity::ClientId;

use crate::limits::UNLIMITED;
use crate::queue::budget::Room;
use crate::queue_policy::Overflow;
use crate::state_machine::Shard;

/// A shard that is three quarters full will soon cut its largest queues. So the limit of a queue then counts as 1/64 of the shard.
const CROWDED_SHARE: usize = 64;

/// A queue that has more than half of the messages or bytes that it may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LongQueue {
    /// The mean size of its messages, if it is long by its bytes.
    pub message_bytes: Option<usize>,
    /// It has more than three quarters.
    pub is_nearly_full: bool,
    /// How many more messages of the mean size fit into it.
    pub room: u64,
}

impl LongQueue {
    /// How many messages of the queue take as much of its limits as one of this size.
    pub fn messages_like(&self, bytes: usize) -> u64 {
        self.message_bytes.map_or(1, |mean| (bytes / mean.max(1)).max(1)) as u64
    }

    /// How many messages the client must take for a new one of this size, so that its queue does not grow. A queue that is nearly
    /// full must shrink.
    pub fn messages_to_take(&self, bytes: usize) -> u64 {
        let messages = self.messages_like(bytes);
        if self.is_nearly_full { 2 * messages } else { messages }
    }
}

impl Shard {
    /// The queue of a session, if it is long, its client is connected, and no missing right holds it up. What is set aside does not count.
    pub fn long_queue(&self, client_id: &str) -> Option<LongQueue> {
        let session = self.sessions.get(client_id).filter(|session| self.restrictions.is_reading(session))?;
        let (queue, limits) = (&session.durable.queue, self.queues.policy().limits(session.class));
        let uncounted = if limits.overflow == Overflow::DropOldest { session.send_bound() - queue.first() } else { 0 };
        let messages_max = limits.messages_max + uncounted;
        let Room { others, bytes_max: shard_max, unprotected } = self.room();
        let is_crowded = self.queues.totals().distinct_bytes + others > shard_max / 4 * 3;
        let room = match limits.overflow {
            _ if let Some(of_store) = self.space.limits() => {
                of_store.safe_bytes(limits.overflow).max(self.unpaced_bytes()) as usize
            }
            // Nobody waits while the disk has room.
            _ if unprotected.is_some() && !is_crowded => UNLIMITED as usize,
            _ if is_crowded && (unprotected.is_some() || limits.overflow == Overflow::DropOldest) => {
                shard_max / CROWDED_SHARE
            }
            Overflow::DropOldest => shard_max,
            // Its share is queue <= free / 2, so it is full at (free + queue) / 3.
            Overflow::DropNewest | Overflow::Refuse => {
                (limits.free(self.queues.totals(), others, shard_max) + queue.bytes()) / 3
            }
        };
        let of_quota = self.safe_quota_bytes(client_id, limits.overflow).unwrap_or(UNLIMITED);
        let bytes_max = limits.bytes_max.min(room as u64).min(of_quota);
        let (messages, bytes) = (queue.in_line().items as u64, queue.in_line().bytes as u64);
        let is_large = bytes > bytes_max / 2;
        (is_large || messages > messages_max / 2).then(|| LongQueue {
            message_bytes: is_large.then(|| (bytes / messages.max(1)) as usize),
            is_nearly_full: messages > messages_max / 4 * 3 || bytes > bytes_max / 4 * 3,
            room: messages_max
                .saturating_sub(messages)
                .min(bytes_max.saturating_sub(bytes).saturating_mul(messages) / bytes.max(1)),
        })
    }

    /// The sessions among `sessions` that get a publisher's message by an ordinary subscription; each once.
    pub fn subscribers_among<T>(
        &self,
        sessions: &BTreeMap<ClientId, T>,
        topic: &str,
        publisher: &str,
    ) -> Vec<ClientId> {
        let mut found = Vec::new();
        self.matching.for_each_match(topic, |_, subscribers| {
            let gets_it = |name: &&ClientId| {
                sessions.contains_key(*name)
                    && subscribers.get(name).is_some_and(|options| !options.no_local || ***name != *publisher)
            };
            if subscribers.len() < sessions.len() {
                found.extend(subscribers.iter().map(|(name, _)| name).filter(gets_it));
            } else {
                found.extend(sessions.keys().filter(gets_it));
            }
        });
        found.sort_unstable();
        found.dedup();
        found.into_iter().cloned().collect()
    }
}
