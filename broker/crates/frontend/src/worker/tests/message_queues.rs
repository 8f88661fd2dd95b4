//! The way of a message into the partitions of message queues.

use std::sync::Arc;

use mqtt_model::identity::{Principal, ShardId};
use mqtt_model::message::{Message, MessageFields, QoS};
use mqtt_model::protocol::Version;
use mqtt_shard::bus::{Flow, Recipient, Recipients, RouteChange, RouteOwner, ToCluster, ToWorker};
use mqtt_shard::message_queue::{PartitionAddress, PartitionId, QueueId, QueueRoute};
use mqtt_shard::{Outcome, Refusal};

use super::fixture::*;
use crate::limits::PUBLISH_WINDOW_BYTES;

const Q0: QoS = QoS::AtMostOnce;
const Q1: QoS = QoS::AtLeastOnce;
const Q2: QoS = QoS::ExactlyOnce;

/// A message queue with one filter. The number of each partition is also that of its shard.
#[derive(Clone, Copy)]
pub(super) struct Queue {
    pub id: u64,
    pub partitions: u16,
    pub store_qos0: bool,
    pub groups: &'static [&'static str],
    pub filter: Option<&'static str>,
}

pub(super) const QUEUE: Queue = Queue { id: 1, partitions: 2, store_qos0: true, groups: &["g"], filter: Some("a/#") };

impl Queue {
    /// Adds or removes its routes, and waits until the worker has done so.
    pub(super) async fn announce(self, node: &Node, wanted: bool) {
        let Queue { id, partitions, store_qos0, groups, filter } = self;
        let changes = (0..partitions).map(|index| {
            let partition = PartitionId { queue: QueueId(id), index };
            let route = QueueRoute { partition, partitions, store_qos0, groups: groups.to_vec(), filter };
            RouteChange { owner: RouteOwner::Shard(ShardId(index)), filter: route.text(), wanted }
        });
        let applied = |cluster: &Cluster| {
            cluster
                .told
                .iter()
                .filter(|what| matches!(what, ToCluster::RoutesApplied { number: 1_000_000, .. }))
                .count()
        };
        let before = applied(&node.cluster.borrow());
        node.command(0, ToWorker::Routes { number: 1_000_000, changes: changes.collect() });
        node.until("the routes are applied", |cluster| applied(cluster) > before).await;
    }

    fn recipient(self, topic: &str) -> Recipient {
        let index = PartitionId::index_of(topic, self.partitions);
        let address = PartitionAddress { partition: PartitionId { queue: QueueId(self.id), index }, group: None };
        Recipient { owner: RouteOwner::Shard(ShardId(index)), text: address.text(), fallback: None }
    }
}

/// Publishes a message, and returns the recipients that the cluster was given for it.
async fn recipients(node: &Node, client: &mut Client, qos: QoS, topic: &str) -> Recipients {
    node.cluster.borrow_mut().told.clear();
    client.publish(qos, 1, topic, "x").await;
    if qos > Q0 {
        client.receive().await;
    }
    client.expect_nothing().await;
    client.expect_nothing().await;
    let cluster = node.cluster.borrow();
    let given = cluster.told.iter().filter_map(|what| match what {
        ToCluster::Publish { recipients, .. } | ToCluster::PublishOnce { recipients, .. } => Some(recipients.clone()),
        _ => None,
    });
    given.flatten().collect()
}

#[test]
fn a_message_goes_once_to_each_matching_queue_in_the_partition_of_its_topic() {
    run_test(async {
        let node = Node::start(1);
        let mut client = node.connect(0, Version::V5, "publisher").await;
        assert_eq!(recipients(&node, &mut client, Q1, "a/0").await, [], "the result is cached from now on");
        let other = Queue { id: 2, partitions: 5, store_qos0: false, filter: Some("+/+"), ..QUEUE };
        let second_filter = Queue { filter: Some("a/+"), ..QUEUE };
        for queue in [QUEUE, QUEUE, second_filter, other] {
            queue.announce(&node, true).await;
        }
        for topic in (0..10).map(|number| format!("a/{number}")) {
            let both = [QUEUE.recipient(&topic), other.recipient(&topic)];
            assert_eq!(recipients(&node, &mut client, Q1, &topic).await, both);
            assert_eq!(recipients(&node, &mut client, Q0, &topic).await, both[..1]);
        }
        assert_eq!(recipients(&node, &mut client, Q1, "b").await, []);
        for queue in [QUEUE, second_filter] {
            queue.announce(&node, false).await;
        }
        assert_eq!(recipients(&node, &mut client, Q1, "a/0").await, [other.recipient("a/0")]);
    });
}

#[test]
fn the_later_route_holds_while_a_declaration_changes() {
    run_test(async {
        let node = Node::start(1);
        let mut client = node.connect(0, Version::V5, "publisher").await;
        let old = Queue { store_qos0: false, ..QUEUE };
        old.announce(&node, true).await;
        assert_eq!(recipients(&node, &mut client, Q0, "a/b").await, []);
        QUEUE.announce(&node, true).await;
        assert_eq!(recipients(&node, &mut client, Q0, "a/b").await, [QUEUE.recipient("a/b")]);
        old.announce(&node, false).await;
        assert_eq!(recipients(&node, &mut client, Q0, "a/b").await, [QUEUE.recipient("a/b")]);
    });
}

#[test]
fn qos_2_of_a_persistent_session_and_wills_reach_the_queue() {
    run_test(async {
        let node = Node::start(1);
        QUEUE.announce(&node, true).await;
        let mut client = node.connect_persistent(0, Version::V5, "publisher").await;
        assert_eq!(recipients(&node, &mut client, Q2, "a/b").await, [QUEUE.recipient("a/b")], "and no placeholder");
        let message = Message::new(MessageFields { topic: Arc::from("a/will"), ..Default::default() });
        node.command(0, ToWorker::Originate { token: 9, message, author: Principal { user: None, certified: false } });
        let is_resolved = |what: &ToCluster| matches!(what, ToCluster::Originated { receivers: Some((_, found)), .. } if *found == [QUEUE.recipient("a/will")]);
        node.until("the will is for the queue", |cluster| cluster.told.iter().any(is_resolved)).await;
    });
}

#[test]
fn a_shared_subscription_with_the_name_of_a_group_gets_only_other_topics_directly() {
    run_test(async {
        let node = Node::start(1);
        Queue { store_qos0: false, ..QUEUE }.announce(&node, true).await;
        let mut member = node.connect(0, Version::V5, "member").await;
        member.subscribe("$share/g/#", Q1, 1).await;
        let mut stranger = node.connect(0, Version::V5, "stranger").await;
        stranger.subscribe("$share/gg/#", Q0, 0).await;
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        for (qos, topic) in [(Q1, "a/stored"), (Q0, "a/ignored"), (Q0, "b")] {
            publisher.publish(qos, 1, topic, topic).await;
            stranger.expect_payload(topic).await;
        }
        member.expect_payload("b").await;
        member.expect_nothing().await;
    });
}

#[test]
fn a_full_queue_is_reported_and_qos_0_does_not_overtake_the_refused_message() {
    run_test(async {
        let node = Node::start(1);
        node.cluster.borrow_mut().answers_publishes = false;
        QUEUE.announce(&node, true).await;
        let mut client = node.connect(0, Version::V5, "publisher").await;
        client.publish(Q1, 7, "a/b", "first").await;
        client.publish(Q0, 0, "a/b", "second").await;
        assert!(client.is_silent().await);
        let published = |cluster: &Cluster| -> Vec<_> {
            let tokens = cluster.told.iter().filter_map(|what| match what {
                ToCluster::Publish { connection, token, .. } => Some((*connection, *token)),
                _ => None,
            });
            tokens.collect()
        };
        let [(connection, token)] = published(&node.cluster.borrow())[..] else { panic!("one message has left") };
        node.command(0, ToWorker::Published { connection, token, outcome: Outcome::Refused(Refusal::Quota) });
        let puback = client.receive().await;
        assert_eq!((puback[0], puback[3], puback[4]), (0x40, 7, 0x97));
        node.until("the second follows", |cluster| published(cluster).len() == 2).await;
    });
}

#[test]
fn qos_0_for_a_queue_counts_in_the_publish_window() {
    run_test(async {
        let node = Node::start(1);
        QUEUE.announce(&node, true).await;
        let mut client = node.open_with_capacity(0, 4 * PUBLISH_WINDOW_BYTES).await;
        client.connect(Version::V5, "publisher").await;
        for _ in 0..PUBLISH_WINDOW_BYTES * 5 / 4 / 1000 {
            client.publish(Q0, 0, "a/b", &"x".repeat(1000)).await;
        }
        client.send(mqtt_model::protocol::Packet::PingReq).await;
        assert!(client.is_silent().await, "it is not read");
        node.command(0, ToWorker::Credit { flow: Flow::Unacknowledged, bytes: PUBLISH_WINDOW_BYTES });
        client.expect(mqtt_model::protocol::Packet::PingResp).await;
    });
}

#[test]
fn a_queue_gets_nothing_while_memory_is_scarce() {
    run_test(async {
        let node = Node::start(1);
        QUEUE.announce(&node, true).await;
        let mut client = node.connect(0, Version::V5, "publisher").await;
        node.memory.set(4_000_000, 5_000_000);
        assert_eq!(recipients(&node, &mut client, Q0, "a/b").await, []);
        client.publish(Q1, 1, "b", "x").await;
        client.expect(puback_with(1, 0x10)).await;
        client.publish(Q1, 2, "a/b", "x").await;
        client.expect_disconnect(0x89).await;
    });
}
