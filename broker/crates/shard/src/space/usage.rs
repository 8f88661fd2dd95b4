//! How much of a store a shard takes, and for whom. These are read-only queries of its leader.
//!
//! The *size* of a queue is what its limits and its administrators see: all its messages, whoever else has them. *Live bytes* are what
//! the store needs, with each message once.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use mqtt_model::identity::ClientId;
use serde::{Deserialize, Serialize};

use super::Limits;
use crate::legacy::Capabilities;
use crate::message_queue::PartitionId;
use crate::queue_policy::Overflow;
use crate::session::{Session, SessionPlace};
use crate::state_machine::Shard;

/// Sessions and their filters take about one part in so many of their memory in a snapshot.
const SESSION_MEMORY_PARTS: usize = 32;

/// The sizes in a bucket of a histogram differ by less than one part in two to this power.
const BUCKET_BITS: u32 = 4;

/// The usage of a shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// Of its queues, sessions and retained messages, from cluster version 6 on of its wills, and from 7 on of its outboxes and users.
    pub live_bytes: u64,
    /// The part of them in the queues of sessions.
    pub session_live_bytes: u64,
    /// The sum of the sizes of those queues.
    pub session_bytes: u64,
    /// Bytes of segments that no queue needs.
    pub garbage_bytes: u64,
    /// A counter of the clients' messages that the leader's replica has applied. While it stands still, the shard has no new data.
    pub publishes: u64,
    /// The partitions that have messages.
    pub partitions: Vec<PartitionUsage>,
    /// A [`Command::Tick`](crate::Command::Tick) may remove expired or finished messages.
    pub has_expired: bool,
    /// It grows by the records of a backup.
    pub is_restoring: bool,
    /// Its queues have a limit of their own, and do not follow the rule.
    pub is_exempt: bool,
}

/// The usage of a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionUsage {
    /// The partition.
    pub id: PartitionId,
    /// The name of its queue.
    pub name: Arc<str>,
    /// The policy of its queue.
    pub overflow: Overflow,
    /// The size of the messages that a group has yet to finish.
    pub unread_bytes: u64,
    /// The size of the others.
    pub history_bytes: u64,
    /// The live bytes of both, and of removed messages that are still stored.
    pub live_bytes: u64,
}

/// The sizes of the session queues of a shard that have messages.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionSizes {
    /// Those whose policy is to drop their oldest messages, in a quota. They count like the others.
    pub droppable: Histogram,
    /// The others.
    pub protected: Histogram,
    /// The largest of all, in order.
    pub largest: Vec<LargeQueue>,
}

/// Sizes of any number of queues: for each bucket, their number and their sum.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Histogram(BTreeMap<u64, (u64, u64)>);

/// How far a store is from making publishers wait.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outlook {
    /// At 100, publishers wait.
    pub percent: u64,
    /// The live bytes without history, which gives way.
    pub used_bytes: u64,
    /// The limit of the live bytes.
    pub limit_bytes: u64,
    /// The bytes of new messages that fit before the first has to wait.
    pub left_bytes: u64,
    /// The largest queues, in order. Sessions are among them once the store is a quarter full.
    pub largest: Vec<LargeQueue>,
}

/// One of the largest queues.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LargeQueue {
    /// Its name.
    pub name: QueueName,
    /// Its size.
    pub bytes: u64,
    /// Its policy.
    pub overflow: Overflow,
}

/// The name of a queue of either kind.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum QueueName {
    /// The queue of a persistent session.
    Session(ClientId),
    /// A declared queue.
    MessageQueue(Arc<str>),
}

impl Histogram {
    /// Counts a queue, unless it is empty.
    pub fn add(&mut self, bytes: u64) {
        let Some(bucket) = bucket_of(bytes) else { return };
        let (count, sum) = self.0.entry(bucket).or_default();
        (*count, *sum) = (*count + 1, *sum + bytes);
    }

    /// Counts a queue of this size no longer.
    pub(crate) fn remove(&mut self, bytes: u64) {
        let Some(Entry::Occupied(mut bucket)) = bucket_of(bytes).map(|bucket| self.0.entry(bucket)) else { return };
        match *bucket.get() {
            (1, _) => _ = bucket.remove(),
            (count, sum) => _ = bucket.insert((count - 1, sum - bytes)),
        }
    }

    /// The exact sum of the sizes.
    pub(crate) fn total(&self) -> u64 {
        self.0.values().map(|(_, sum)| sum).sum()
    }

    /// The number of the queues.
    pub fn count(&self) -> u64 {
        self.0.values().map(|(count, _)| count).sum()
    }

    /// About the largest size.
    pub fn largest(&self) -> u64 {
        self.0.last_key_value().map_or(0, |(_, (count, sum))| sum / count.max(&1))
    }
}

/// The lowest size in the bucket of a queue; `None` for an empty one.
fn bucket_of(bytes: u64) -> Option<u64> {
    let shift = bytes.checked_ilog2()?.saturating_sub(BUCKET_BITS);
    Some(bytes >> shift << shift)
}

impl LargeQueue {
    /// Queues in a list of the largest.
    const LISTED: usize = 3;

    /// Adds it to a list of the largest queues, if it is one of them.
    pub fn rank_among(self, largest: &mut Vec<LargeQueue>) {
        let rank =
            largest.partition_point(|other| (Reverse(other.bytes), &other.name) < (Reverse(self.bytes), &self.name));
        largest.insert(rank, self);
        largest.truncate(Self::LISTED);
    }
}

impl Shard {
    /// The usage at a time of the cluster's clock.
    pub fn usage(&self, now_ms: u64) -> Usage {
        Usage {
            live_bytes: self.live_bytes(),
            session_live_bytes: self.queues.live_bytes(self.step.version),
            session_bytes: self.session_bytes(),
            garbage_bytes: self.garbage_bytes(),
            publishes: self.space.publishes,
            partitions: self.message_queues.usage(),
            has_expired: self.queues.first_sweep_ms().is_some_and(|at_ms| at_ms <= now_ms)
                || self.message_queues.has_garbage(now_ms),
            is_restoring: self.restore.is_open,
            is_exempt: !self.space.applies,
        }
    }

    /// The limits that were set last.
    pub fn space_limits(&self) -> Option<&Limits> {
        self.space.limits.as_ref()
    }

    /// See [`Usage::live_bytes`].
    pub fn live_bytes(&self) -> u64 {
        let messages =
            self.message_queues.live_bytes() + self.unassigned.bytes() + self.leases.bytes() + self.retained.bytes();
        let in_outboxes = if self.step.version.has_counted_copies() { self.traffic.bytes() as u64 } else { 0 };
        self.queues.live_bytes(self.step.version)
            + in_outboxes
            + self.will_bytes()
            + self.users.table.bytes() as u64
            + (messages + self.session_shares.bytes() / SESSION_MEMORY_PARTS) as u64
    }

    /// See [`Usage::session_bytes`].
    pub fn session_bytes(&self) -> u64 {
        self.queues.totals().bytes as u64
    }

    /// See [`Usage::garbage_bytes`].
    pub fn garbage_bytes(&self) -> u64 {
        (self.queues.totals().segments().garbage_bytes() + self.message_queues.totals().segments().garbage_bytes())
            as u64
    }

    /// The live bytes that are in segments. The others are in snapshots.
    pub fn sealed_live_bytes(&self) -> u64 {
        self.sealed_bytes() as u64 - self.garbage_bytes()
    }

    /// Adds some sessions from a place on to `sizes`, and visits those that have messages; returns the next place, if there is one.
    pub(crate) fn measure_sessions(
        &self,
        place: SessionPlace,
        sizes: &mut SessionSizes,
        mut visit: impl FnMut(&Session),
    ) -> Option<SessionPlace> {
        if self.queues.totals().bytes == 0 || self.sessions.restarts(place) {
            *sizes = SessionSizes::default();
        }
        if self.queues.totals().bytes == 0 {
            return None;
        }
        self.sessions.visit_some(place, |session| {
            let bytes = session.durable.queue.bytes() as u64;
            if bytes > 0 {
                visit(session);
                let overflow = self.queues.policy().limits(session.class).overflow;
                sizes.protected.add(bytes);
                if sizes.largest.get(LargeQueue::LISTED - 1).is_none_or(|last| bytes >= last.bytes) {
                    LargeQueue { name: QueueName::Session(session.client_id.clone()), bytes, overflow }
                        .rank_among(&mut sizes.largest);
                }
            }
        })
    }

    /// The size of the wills, from the version on in which they count as live data.
    pub(crate) fn will_bytes(&self) -> u64 {
        if self.step.version.has_holder_rule() { self.wills.bytes() as u64 } else { 0 }
    }
}
