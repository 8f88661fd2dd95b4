//! `spec.queues` in the form of the brokers, which is the same in their configuration file and in their admin API.

use serde::{Deserialize, Serialize};

use crate::api;

/// The limits of queues and shards in the whole cluster.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
pub struct QueueLimits {
    /// What happens at a limit.
    pub overflow: String,
    /// Messages in one queue.
    pub messages_max: i64,
    /// Size of those messages.
    pub bytes_max: i64,
    /// Sessions with other limits, in order.
    pub classes: Vec<ClassLimits>,
    /// The limits of each shard.
    pub per_shard: ShardLimits,
}

/// An [`api::QueueClass`].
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

/// The [`api::ShardLimits`].
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
pub struct ShardLimits {
    sessions_max: i64,
    sessions_bytes_max: i64,
    retained_messages_max: i64,
    retained_bytes_max: i64,
    queue_bytes_max: i64,
}

impl From<&api::Queues> for QueueLimits {
    fn from(queues: &api::Queues) -> Self {
        let class = |class: &api::QueueClass| {
            let api::QueueClass { name, user, client_id, overflow, messages_max, bytes_max } = class.clone();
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
