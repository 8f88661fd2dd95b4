//! `spec.queues` in the form of the brokers' admin API.

use serde::{Deserialize, Serialize};

use crate::resources::{self, UNLIMITED};

/// The fields of the limits for all sessions, each with its default in release 0.2.
const FORMER_DEFAULTS: [(&str, i64); 3] = [
    ("spec.queues.messagesMax", 100_000),
    ("spec.queues.bytesMax", 64 << 20),
    ("spec.queues.perShard.queueBytesMax", 256 << 20),
];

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
    /// The limits of a resource, without the fields that have a default which nobody has chosen. An unset limit is as the brokers report
    /// it: asking for anything else would be repeated without end.
    pub(crate) fn new(queues: &resources::Queues, stored_defaults: &[String]) -> Self {
        let mut limits = Self::from(queues);
        for ((field, _), limit) in FORMER_DEFAULTS.iter().zip(limits.of_all_sessions()) {
            limit.take_if(|_| stored_defaults.iter().any(|stored| stored == field));
            limit.get_or_insert(UNLIMITED);
        }
        limits
    }

    /// The fields whose limit is its former default.
    pub fn former_defaults(mut self) -> Vec<&'static str> {
        let limits = FORMER_DEFAULTS.into_iter().zip(self.of_all_sessions());
        limits.filter(|((_, default), limit)| **limit == Some(*default)).map(|((field, _), _)| field).collect()
    }

    fn of_all_sessions(&mut self) -> [&mut Option<i64>; 3] {
        [&mut self.messages_max, &mut self.bytes_max, &mut self.per_shard.queue_bytes_max]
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
