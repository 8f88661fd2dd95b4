//! Whether a message queue uses all nodes. A partition is applied by one thread on each of its replicas, and its leader does most, so
//! nodes that lead none add less to the queue's rate. More partitions mean smaller entries, so they only help with many messages in flight.

use std::collections::BTreeSet;

use mqtt_cluster::control::state::MemberState;
use mqtt_cluster::control::status::Status;
use mqtt_shard::limits::QUEUE_PARTITIONS_MAX;
use mqtt_shard::message_queue::DeclaredQueue;

/// Why further nodes do not raise the rate of a queue, and the remedy. `None` also while a partition has no leader.
pub(super) fn bottleneck(queue: &DeclaredQueue, status: &Status) -> Option<String> {
    let leader = |(_, shard)| status.leaders.get(&shard).map(|(leader, _)| *leader);
    let leaders = queue.partitions(status.shards).map(leader).collect::<Option<BTreeSet<_>>>()?;
    let nodes = status.members.iter().filter(|member| member.state == MemberState::Active).count();
    let shard_leaders = status.leaders.values().map(|(leader, _)| leader).collect::<BTreeSet<_>>().len();
    let spread = Spread { partitions: queue.declaration.partitions, leaders: leaders.len(), shard_leaders, nodes };
    // Where every node has every shard, all do about the same work.
    (nodes > status.factor && !queue.declaration.dead_letters).then(|| spread.bottleneck(status.shards))?
}

struct Spread {
    partitions: u16,
    /// The nodes that lead a partition.
    leaders: usize,
    /// The nodes that lead any shard.
    shard_leaders: usize,
    nodes: usize,
}

impl Spread {
    fn bottleneck(&self, shards: u16) -> Option<String> {
        let (Spread { leaders, nodes, .. }, most) = (self, shards.min(QUEUE_PARTITIONS_MAX));
        let remedy = match self.partitions < most {
            true => format!("declare a queue with {most} partitions"),
            false if shards < QUEUE_PARTITIONS_MAX => format!("move to a cluster with more than {shards} shards"),
            false => "divide the topics among several queues".to_owned(),
        };
        // After a restart or a scale-up, some nodes have yet to get their share of the leaderships.
        let is_balanced = self.shard_leaders >= (*nodes).min(shards.into());
        (is_balanced && leaders < nodes).then(|| {
            format!("its partitions are led by {leaders} of {nodes} nodes; if several thousand messages wait for their PUBACK, {remedy}")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_that_leaves_nodes_unused_says_what_would_use_them() {
        let of = |partitions, leaders, nodes: usize, shards: u16| {
            Spread { partitions, leaders, shard_leaders: nodes.min(shards.into()), nodes }.bottleneck(shards)
        };
        assert_eq!(
            of(4, 3, 9, 16).as_deref(),
            Some(
                "its partitions are led by 3 of 9 nodes; if several thousand messages wait for their PUBACK, declare a queue with 16 partitions"
            )
        );
        assert!(of(4, 4, 9, 4).is_some_and(|text| text.ends_with("more than 4 shards")));
        assert!(of(16, 16, 20, 32).is_some_and(|text| text.ends_with("several queues")));
        assert_eq!(of(16, 9, 9, 16), None);
    }

    #[test]
    fn a_node_that_has_just_restarted_is_no_bottleneck() {
        assert_eq!(Spread { partitions: 16, leaders: 4, shard_leaders: 4, nodes: 5 }.bottleneck(16), None);
    }
}
