//! What takes the space of a store. Pure.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use mqtt_shard::space::QueueName;

use super::Rule;

/// Holders are of about one size if they differ by less than one part in so many.
const ALIKE_PARTS: u64 = 8;
/// The holders that are named.
const NAMED_HOLDERS_MAX: usize = 5;
/// Each has at least one part in so many of the largest.
const NAMED_PARTS: u64 = 1_000;

/// What takes the space of a store, in live bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contents {
    /// The queues of sessions.
    pub session_bytes: u64,
    /// The unread messages of message queues, dead letters among them.
    pub message_queue_bytes: u64,
    /// Retained messages.
    pub retained_bytes: u64,
    /// Messages that all groups have read.
    pub history_bytes: u64,
    /// The presence states of offline clients.
    pub offline_state_bytes: u64,
    /// The sessions themselves, their wills, stored users, and messages on their way to other shards or to members of shared subscriptions.
    pub other_bytes: u64,
    /// The largest holders in order, each with its size.
    pub largest: Vec<(Holder, u64)>,
}

/// Who holds space.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Holder {
    /// The queue of a session, or a message queue.
    Queue(QueueName),
    /// All retained messages.
    Retained,
    /// All wills.
    Wills,
    /// The sessions of a user together.
    User(Arc<str>),
}

impl Rule<'_> {
    pub(super) fn contents(&self, users: &BTreeMap<&Arc<str>, u64>) -> Contents {
        let session_bytes = self.reports.iter().map(|(_, report)| report.usage.session_live_bytes).sum();
        let of_partitions: u64 = self.queues.partitions().map(|(_, partition)| partition.live_bytes).sum();
        let (history_bytes, retained_bytes) = (self.queues.history_live_bytes(), self.retained());
        let offline_state_bytes = self.unneeded() - history_bytes;
        Contents {
            session_bytes,
            message_queue_bytes: of_partitions.saturating_sub(history_bytes),
            retained_bytes,
            history_bytes,
            offline_state_bytes,
            other_bytes: self.live.saturating_sub(session_bytes + of_partitions + retained_bytes + offline_state_bytes),
            largest: self.largest_holders(users),
        }
    }

    fn largest_holders(&self, users: &BTreeMap<&Arc<str>, u64>) -> Vec<(Holder, u64)> {
        let queues = &self.queues.largest;
        let mut largest = Vec::from_iter(queues.iter().map(|queue| (Holder::Queue(queue.name.clone()), queue.bytes)));
        // A user is named only if its sessions together are larger than any single one.
        let of_session =
            queues.iter().find(|queue| matches!(queue.name, QueueName::Session(_))).map_or(0, |queue| queue.bytes);
        let of_several = users.iter().filter(|(_, bytes)| **bytes > of_session + of_session / ALIKE_PARTS);
        largest.extend(of_several.map(|(user, bytes)| (Holder::User(Arc::clone(user)), *bytes)));
        // The broker's own messages are always there.
        let others = [(Holder::Retained, self.retained()), (Holder::Wills, self.wills())];
        largest.extend(others.into_iter().filter(|(_, bytes)| *bytes > self.step()));
        largest.sort_by_key(|(_, bytes)| Reverse(*bytes));
        let named_bytes_min = largest.first().map_or(0, |(_, bytes)| bytes / NAMED_PARTS);
        largest.retain(|(_, bytes)| *bytes >= named_bytes_min);
        largest.truncate(NAMED_HOLDERS_MAX);
        largest
    }
}
