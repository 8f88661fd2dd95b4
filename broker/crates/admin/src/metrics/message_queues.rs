//! The metrics of the partitions of message queues, prefixed `mqtt_message_queue_`. Only the leader of a partition's shard has them.

use mqtt_admin_api::bridges::{Bridge, State};
use mqtt_cluster::node::api::{ClusterRequest, QueueRequest};
use mqtt_shard::message_queue::{GroupStatus, PartitionStatus};
use prometheus_client::metrics::MetricType::{self, Counter, Gauge};
use tokio::time::timeout;

use super::families::Families;
use crate::Shared;
use crate::cluster::leads_first_shard;
use crate::limits::QUEUE_METRICS_WAIT;
use crate::members::ask_cluster;
use crate::message_queues::bridges::reported;
use crate::message_queues::room::within_store;

/// Name, type, help, and the value at a cluster time.
type Metric<T> = (&'static str, MetricType, &'static str, fn(&T, u64) -> Option<u64>);

const OF_PARTITION: [Metric<PartitionStatus>; 10] = [
    ("backlog", Gauge, "Messages that some group has not finished, by queue and partition", |of, _| Some(of.backlog)),
    ("messages", Gauge, "Messages that are kept, also for replay", |of, _| Some(of.messages())),
    ("bytes", Gauge, "Size of the messages that are kept", |of, _| Some(of.bytes)),
    ("room_bytes", Gauge, "Bytes that the backlog may still grow by; all queues share the room of a store", |of, _| {
        Some(of.room_bytes)
    }),
    ("oldest_age_seconds", Gauge, "Age of the backlog's oldest message, or 0", |of, now| age(of.oldest_at_ms, now)),
    ("seconds_until_full", Gauge, "Time until a partition is full; absent unless it grows", |of, _| {
        of.seconds_until_full
    }),
    ("stored", Counter, "Messages that were stored", |of, _| Some(of.end)),
    (
        "refused",
        Counter,
        "Publishes that found no room within the limits of queue or quota; one that waits counts at each attempt",
        |of, _| Some(of.refused),
    ),
    ("dropped", Counter, "Messages that a full partition has dropped", |of, _| Some(of.dropped)),
    ("expired", Counter, "Messages that expired before all groups had finished them", |of, _| Some(of.expired)),
];

const OF_GROUP: [Metric<GroupStatus>; 8] = [
    ("group_backlog", Gauge, "Messages waiting or in flight, by queue, partition and group", |of, _| {
        Some(of.waiting + of.in_flight)
    }),
    ("group_in_flight", Gauge, "Messages that members have not acknowledged yet", |of, _| Some(of.in_flight)),
    ("group_members", Gauge, "Connected members; every partition has the same ones", |of, _| Some(of.members)),
    ("group_oldest_age_seconds", Gauge, "Age of the group's oldest message, or 0", |of, now| age(of.oldest_at_ms, now)),
    ("group_acknowledged", Counter, "Messages that were acknowledged", |of, _| Some(of.acknowledged)),
    ("group_failed", Counter, "Deliveries that have failed", |of, _| Some(of.failed)),
    ("group_dead_lettered", Counter, "Messages that went to the dead-letter queue", |of, _| Some(of.dead_lettered)),
    ("group_discarded", Counter, "Rejected messages that the group has discarded", |of, _| Some(of.discarded)),
];

/// Without samples if the cluster thread does not answer: the other metrics are needed most then.
pub(super) async fn metrics(shared: &Shared) -> Families {
    let shows_inbound = leads_first_shard(&shared.node.cluster.status.borrow());
    let led = ask_cluster(shared, |answer| ClusterRequest::MessageQueues(QueueRequest::Led(answer)));
    let mut partitions = timeout(QUEUE_METRICS_WAIT, led).await.ok().and_then(Result::ok).unwrap_or_default();
    let store = shared.node.cluster.status.borrow().outlook.clone();
    for partition in &mut partitions {
        (partition.room_bytes, partition.seconds_until_full) =
            within_store(partition.room_bytes, partition.seconds_until_full, store.as_ref());
    }
    // A bridge is shown by the leader of its queue's first partition, or else by that of the first shard.
    let leads = |queue: &str| partitions.iter().any(|led| led.partition.index == 0 && *led.queue == *queue);
    let mut bridges = Vec::new();
    if shows_inbound || !partitions.is_empty() {
        bridges =
            timeout(QUEUE_METRICS_WAIT, reported(shared)).await.ok().and_then(Result::ok).unwrap_or_default().bridges;
        bridges.retain(|Bridge { status, .. }| if status.is_inbound() { shows_inbound } else { leads(&status.queue) });
    }
    show(&partitions, &bridges, shared.node.clock.cluster_ms())
}

fn show(partitions: &[PartitionStatus], bridges: &[Bridge], now_ms: u64) -> Families {
    let mut metrics = Families::default();
    for (name, kind, help, value) in OF_PARTITION {
        let family = metrics.add(name, kind, help);
        for (of, value) in partitions.iter().filter_map(|of| Some((of, value(of, now_ms)?))) {
            family.set_for(&[("queue", &*of.queue), ("partition", &*of.partition.index.to_string())], value);
        }
    }
    for (name, kind, help, value) in OF_GROUP {
        let family = metrics.add(name, kind, help);
        for of in partitions {
            let index = of.partition.index.to_string();
            for (group, value) in of.groups.iter().filter_map(|group| Some((group, value(group, now_ms)?))) {
                family.set_for(&[("queue", &*of.queue), ("partition", &*index), ("group", &*group.name)], value);
            }
        }
    }
    let help = "1 while messages flow through a bridge, otherwise 0; an inbound one has no queue and no group";
    let family = metrics.gauge("bridge_running", help);
    for Bridge { name, status, .. } in bridges {
        let labels = [("bridge", name), ("queue", &status.queue), ("group", &status.group), ("target", &status.target)];
        family.set_for(&labels.map(|(key, text)| (key, text.as_str())), status.state == State::Running);
    }
    metrics
}

fn age(at_ms: Option<u64>, now_ms: u64) -> Option<u64> {
    Some(at_ms.map_or(0, |at_ms| now_ms.saturating_sub(at_ms) / 1000))
}
