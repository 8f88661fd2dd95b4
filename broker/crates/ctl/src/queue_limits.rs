//! What `ctl status` and `ctl finalize` say about the limits of session queues. An upgrade leaves them as they were, and nothing tells a
//! default of that time from the same value set on purpose, so people are only told.

use mqtt_admin_api::settings::get_queue_limits;
use mqtt_model::cluster_version::ClusterVersion;
use mqtt_shard::QueuePolicy;
use mqtt_shard::limits::UNLIMITED;

use crate::admin_client::AdminClient;

/// Lines for a cluster of this version; none if it cannot have long queues, or does not answer.
pub(super) fn describe(broker: &AdminClient, cluster_version: u32) -> String {
    if cluster_version < ClusterVersion::first_with(ClusterVersion::has_long_queues).number().into() {
        return String::new();
    }
    let Ok(queues) = broker.ask(get_queue_limits()) else { return String::new() };
    lines([queues.messages_max, queues.bytes_max, queues.per_shard.queue_bytes_max])
}

fn values(policy: &QueuePolicy) -> [u64; 3] {
    [policy.messages_max, policy.bytes_max, policy.per_shard.queue_bytes_max]
}

fn lines(limits: [u64; 3]) -> String {
    let keys = ["messages_max", "bytes_max", "per_shard.queue_bytes_max"];
    let (mut set, mut old) = (Vec::new(), Vec::new());
    for ((key, value), before) in keys.into_iter().zip(limits).zip(values(&QueuePolicy::default())) {
        set.extend((value != UNLIMITED).then(|| format!("{key} {value}")));
        old.extend((value == before).then_some(key));
    }
    let limits = if set.is_empty() { "the disk".to_owned() } else { set.join(", ") };
    let mut text = format!("session queues are limited by: {limits}\n");
    if !old.is_empty() {
        text.push_str(&format!(
            "still at the default of cluster version 3: {}. To let queues use the disk, send the answer of GET /api/v1/queues without \
             these keys to PUT /api/v1/queues; on Kubernetes, remove them from spec.queues\n",
            old.join(", ")
        ));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_limits_at_their_old_defaults_get_advice() {
        assert_eq!(lines(values(&QueuePolicy::unlimited())), "session queues are limited by: the disk\n");
        let chosen = QueuePolicy { messages_max: 7, ..QueuePolicy::unlimited() };
        assert_eq!(lines(values(&chosen)), "session queues are limited by: messages_max 7\n");
        let upgraded = lines(values(&QueuePolicy { messages_max: 7, ..QueuePolicy::default() }));
        assert!(upgraded.contains("version 3: bytes_max, per_shard.queue_bytes_max. To let"), "{upgraded}");
    }
}
