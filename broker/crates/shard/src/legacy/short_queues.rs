//! The queues of cluster versions 2 and 3, which lie whole in memory and in snapshots, and so have low limits.

use std::sync::Arc;

use mqtt_model::cluster_version::ClusterVersion;

use crate::limits;
use crate::queue::budget::Room;
use crate::queue_policy::{PolicyError, QueuePolicy, wrong};

impl QueuePolicy {
    /// The policy as a cluster of this version can have it. Without long queues, [`limits::UNLIMITED`] stands for the default.
    ///
    /// # Errors
    /// The first value that needs a later version.
    pub fn for_version(mut self, version: ClusterVersion) -> Result<QueuePolicy, PolicyError> {
        if version.has_long_queues() {
            return Ok(self);
        }
        let limit = |path: &str, key: &str, value: &mut u64, default: u64, most: u64| match *value {
            limits::UNLIMITED => {
                *value = default;
                Ok(())
            }
            value if value > most => {
                let remedy = format!(
                    "cluster version {version} allows {most}; finish the upgrade with `mqtt-broker ctl finalize`"
                );
                wrong(path, key, value, &remedy)
            }
            _ => Ok(()),
        };
        let (default, messages, bytes) =
            (QueuePolicy::default(), limits::QUEUES_MESSAGES_MAX, limits::QUEUES_BYTES_MAX);
        limit("queues", "messages_max", &mut self.messages_max, default.messages_max, messages)?;
        limit("queues", "bytes_max", &mut self.bytes_max, default.bytes_max, bytes)?;
        let (value, most) = (&mut self.per_shard.queue_bytes_max, *limits::SHARD_QUEUE_BYTES_RANGE.end());
        limit("queues.per_shard", "queue_bytes_max", value, default.per_shard.queue_bytes_max, most)?;
        for (index, class) in Arc::make_mut(&mut self.classes).iter_mut().enumerate() {
            let path = format!("queues.classes[{index}]");
            class
                .messages_max
                .iter_mut()
                .try_for_each(|value| limit(&path, "messages_max", value, messages, messages))?;
            class.bytes_max.iter_mut().try_for_each(|value| limit(&path, "bytes_max", value, bytes, bytes))?;
        }
        Ok(self)
    }

    /// Only the setting limits a shard, which has `others` bytes beside its queues.
    pub(crate) fn room_of_short_queues(&self, others: usize) -> Room {
        Room { others, bytes_max: self.per_shard.queue_bytes(), unprotected: None }
    }
}

/// The most that a user or a queue of so many bytes keeps in one round of relief.
pub(crate) fn shrunk(bytes: usize) -> usize {
    bytes / 2
}
