//! What takes the space of a store, and who will lose messages or be refused when it is full. Pure.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use mqtt_model::identity::ClientId;
use mqtt_shard::Overflow;
use mqtt_shard::space::holders::NAMED_FORGOTTEN_MAX;
use mqtt_shard::space::{LargeQueue, QueueName, scaled};

use super::Rule;
use super::holders::ALIKE_PARTS;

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
    /// The largest holders in order, each with its size and its fate.
    pub largest: Vec<(Holder, u64, Fate)>,
    /// The forgotten sessions that have messages.
    pub forgotten: Option<ForgottenSessions>,
    /// What happens first when the store is full.
    pub fate: Fate,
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

/// What happens to a holder once it has no more room.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Fate {
    /// It drops messages.
    Drops,
    /// It drops messages for those that others receive, and the publishers of the rest are refused.
    DropsOrRefuses,
    /// Its publishers are refused.
    #[default]
    Refuses,
}

/// The sessions that pay first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ForgottenSessions {
    /// Their number.
    pub count: u64,
    /// Their live bytes.
    pub bytes: u64,
    /// The first few, the longest absent first.
    pub client_ids: Vec<ClientId>,
}

impl Contents {
    /// The same if no queue drops for other receivers.
    pub(in crate::host) fn without_other_receivers(mut self) -> Contents {
        let fates = self.largest.iter_mut().map(|(.., fate)| fate);
        fates.filter(|fate| **fate == Fate::DropsOrRefuses).for_each(|fate| *fate = Fate::Refuses);
        if self.fate == Fate::DropsOrRefuses && self.largest.iter().all(|(.., fate)| *fate == Fate::Refuses) {
            self.fate = Fate::Refuses;
        }
        self
    }
}

impl Rule<'_> {
    pub(super) fn contents(&self, floor: u64, users: &BTreeMap<&Arc<str>, u64>) -> Contents {
        let session_bytes = self.reports.iter().map(|(_, report)| report.usage.session_live_bytes).sum();
        let of_partitions: u64 = self.queues.partitions().map(|(_, partition)| partition.live_bytes).sum();
        let (history_bytes, retained_bytes) = (self.queues.history_live_bytes(), self.retained());
        let offline_state_bytes = self.unneeded() - history_bytes;
        let (largest, forgotten) = (self.largest_holders(floor, users), self.forgotten_sessions());
        let fate = match (&forgotten, largest.first()) {
            (Some(forgotten), _) if forgotten.bytes >= self.step() => Fate::Drops,
            (_, Some((_, most, fate))) if largest.iter().all(|(_, bytes, of)| of == fate || *bytes < most / 2) => *fate,
            (_, Some(_)) => Fate::DropsOrRefuses,
            (_, None) => Fate::Refuses,
        };
        Contents {
            session_bytes,
            message_queue_bytes: of_partitions.saturating_sub(history_bytes),
            retained_bytes,
            history_bytes,
            offline_state_bytes,
            other_bytes: self.live.saturating_sub(session_bytes + of_partitions + retained_bytes + offline_state_bytes),
            largest,
            forgotten,
            fate,
        }
    }

    fn largest_holders(&self, floor: u64, users: &BTreeMap<&Arc<str>, u64>) -> Vec<(Holder, u64, Fate)> {
        let below_level = if self.has_payers { Fate::DropsOrRefuses } else { Fate::Refuses };
        // One that has most of what is stored will be above the floor by the time that the store is full.
        let used = self.live.saturating_sub(self.unneeded()).min(self.limit);
        let (full, fixed) = (used.max(self.limit - self.set_aside()), self.drop_level(0));
        let fate_of = |queue: &LargeQueue| match queue.overflow {
            Overflow::Refuse => Fate::Refuses,
            _ if scaled(queue.bytes, full, used) >= floor && queue.bytes + queue.bytes / 16 >= fixed => Fate::Drops,
            _ => below_level,
        };
        let queues = &self.queues.largest;
        let mut largest =
            Vec::from_iter(queues.iter().map(|queue| (Holder::Queue(queue.name.clone()), queue.bytes, fate_of(queue))));
        // A user is named only if its sessions together are larger than any single one.
        let of_session =
            queues.iter().find(|queue| matches!(queue.name, QueueName::Session(_))).map_or(0, |queue| queue.bytes);
        let of_several = users.iter().filter(|(_, bytes)| **bytes > of_session + of_session / ALIKE_PARTS);
        largest.extend(of_several.map(|(user, bytes)| (Holder::User(Arc::clone(user)), *bytes, below_level)));
        // The broker's own messages are always there.
        let others = [(Holder::Retained, self.retained()), (Holder::Wills, self.wills())].into_iter();
        largest.extend(
            others.filter(|(_, bytes)| *bytes > self.step()).map(|(holder, bytes)| (holder, bytes, Fate::Refuses)),
        );
        largest.sort_by_key(|(_, bytes, _)| Reverse(*bytes));
        let named_bytes_min = largest.first().map_or(0, |(_, bytes, _)| bytes / NAMED_PARTS);
        largest.retain(|(_, bytes, _)| *bytes >= named_bytes_min);
        largest.truncate(NAMED_HOLDERS_MAX);
        largest
    }

    fn forgotten_sessions(&self) -> Option<ForgottenSessions> {
        let count = self.payer_usages().map(|(.., usage)| usage.forgotten_sizes.sum(|_| 1)).sum();
        let mut longest_absent = Vec::from_iter(self.payer_usages().flat_map(|(.., usage)| &usage.longest_absent));
        longest_absent.sort_unstable();
        let client_ids = longest_absent.iter().take(NAMED_FORGOTTEN_MAX).map(|(_, client_id)| client_id.clone());
        (count > 0).then(|| ForgottenSessions { count, bytes: self.forgotten_live(), client_ids: client_ids.collect() })
    }
}
