//! `spec.queues` in the form of the brokers' admin API.

use serde::{Deserialize, Serialize};

use crate::resources::{self, UNLIMITED};

/// `messages_max` before long queues.
const FORMER_MESSAGES: Former = Former { default: 100_000, max: 10_000_000 };
/// `bytes_max` before them.
const FORMER_BYTES: Former = Former { default: 64 << 20, max: 128 << 20 };
/// `per_shard.queue_bytes_max` before them.
const FORMER_SHARD_BYTES: Former = Former { default: 256 << 20, max: 2 << 30 };

/// The fields of these three limits.
const FIELDS: [&str; 3] = ["spec.queues.messagesMax", "spec.queues.bytesMax", "spec.queues.perShard.queueBytesMax"];

/// A limit before long queues.
#[derive(Clone, Copy)]
struct Former {
    default: i64,
    max: i64,
}

/// The limits of queues and shards in the whole cluster.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
pub struct QueueLimits {
    /// What happens at a limit.
    pub overflow: String,
    /// Messages in one queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages_max: Option<i64>,
    /// Size of those messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_max: Option<i64>,
    /// Sessions with other limits, in order.
    pub classes: Vec<ClassLimits>,
    /// The limits of each shard.
    pub per_shard: ShardLimits,
}

/// An element of `spec.queues.classes`.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
pub struct ClassLimits {
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    client_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    overflow: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    messages_max: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    bytes_max: Option<i64>,
}

/// The limits of `spec.queues.perShard`.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
pub struct ShardLimits {
    sessions_max: i64,
    sessions_bytes_max: i64,
    retained_messages_max: i64,
    retained_bytes_max: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    queue_bytes_max: Option<i64>,
}

impl QueueLimits {
    /// The limits of a resource, without the fields that have a default which nobody has chosen.
    pub(crate) fn new(queues: &resources::Queues, stored_defaults: &[String]) -> Self {
        let mut limits = Self::from(queues);
        for (field, (limit, _)) in FIELDS.iter().zip(limits.of_all_sessions()) {
            limit.take_if(|_| stored_defaults.iter().any(|stored| stored == field));
        }
        limits
    }

    /// What a cluster of this version can hold, as it reports it: asking for anything else would be repeated without end.
    pub fn for_version(mut self, cluster_version: u32) -> Self {
        let has_long_queues = super::cluster_version(cluster_version).has_long_queues();
        for (limit, former) in self.of_all_sessions() {
            limit.get_or_insert(if has_long_queues { UNLIMITED } else { former.default });
        }
        if !has_long_queues {
            self.for_each(|limit, former| *limit = limit.map(|limit| limit.min(former.max)));
        }
        self
    }

    /// Whether a limit is above the greatest that a cluster without long queues can have.
    pub fn needs_long_queues(&self) -> bool {
        let mut within = self.clone();
        within.for_each(|limit, former| *limit = limit.filter(|limit| *limit <= former.max));
        within != *self
    }

    /// The fields whose limit is its former default.
    pub fn former_defaults(mut self) -> Vec<&'static str> {
        let limits = FIELDS.into_iter().zip(self.of_all_sessions());
        limits.filter(|(_, (limit, former))| **limit == Some(former.default)).map(|(field, _)| field).collect()
    }

    fn of_all_sessions(&mut self) -> [(&mut Option<i64>, Former); 3] {
        [
            (&mut self.messages_max, FORMER_MESSAGES),
            (&mut self.bytes_max, FORMER_BYTES),
            (&mut self.per_shard.queue_bytes_max, FORMER_SHARD_BYTES),
        ]
    }

    fn for_each(&mut self, change: impl Fn(&mut Option<i64>, Former)) {
        self.of_all_sessions().into_iter().for_each(|(limit, former)| change(limit, former));
        for class in &mut self.classes {
            change(&mut class.messages_max, FORMER_MESSAGES);
            change(&mut class.bytes_max, FORMER_BYTES);
        }
    }
}

impl From<&resources::Queues> for QueueLimits {
    fn from(queues: &resources::Queues) -> Self {
        let class = |class: &resources::QueueClass| {
            let resources::QueueClass { name, user, client_id, overflow, messages_max, bytes_max } = class.clone();
            let overflow = overflow.map(|overflow| overflow.of_broker().to_owned());
            ClassLimits { name, user, client_id, overflow, messages_max, bytes_max }
        };
        Self {
            overflow: queues.overflow.of_broker().to_owned(),
            messages_max: queues.messages_max,
            bytes_max: queues.bytes_max,
            classes: queues.classes.iter().map(class).collect(),
            per_shard: ShardLimits {
                sessions_max: queues.per_shard.sessions_max,
                sessions_bytes_max: queues.per_shard.sessions_bytes_max,
                retained_messages_max: queues.per_shard.retained_messages_max,
                retained_bytes_max: queues.per_shard.retained_bytes_max,
                queue_bytes_max: queues.per_shard.queue_bytes_max,
            },
        }
    }
}
