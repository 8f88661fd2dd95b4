//! The packets of one connection take effect in order (K5, K6).

use mqtt_model::fence::is_fence;
use mqtt_model::identity::{NodeId, ShardId};
use mqtt_model::message::{Message, MessageFields, QoS};
use mqtt_model::protocol::{Packet, Version};
use mqtt_shard::Outcome;
use mqtt_shard::bus::{Interest, RouteOwner, ToCluster, ToWorker};

use super::fixture::*;
use crate::worker::flow::fences::FENCE_TOKEN;

const Q0: QoS = QoS::AtMostOnce;
const Q1: QoS = QoS::AtLeastOnce;
const Q2: QoS = QoS::ExactlyOnce;
/// UNSUBSCRIBE of 3.1.1 from `a`, with packet id 10.
const UNSUBSCRIBE: &[u8] = &[0xa2, 5, 0, 10, 0, 1, b'a'];

fn count(node: &Node, is_wanted: impl Fn(&ToCluster) -> bool) -> usize {
    node.cluster.borrow().told.iter().filter(|what| is_wanted(what)).count()
}

fn publishes(node: &Node) -> usize {
    count(node, |what| matches!(what, ToCluster::Publish { .. }))
}

#[test]
fn k6_a_publish_waits_for_the_subscribe_before_it_and_other_packets_do_not() {
    run_test(async {
        let node = Node::start(1);
        node.route(RouteOwner::Shard(ShardId(0)), "request");
        node.cluster.borrow_mut().holds_subscribes = true;
        let mut client = node.connect_persistent(0, Version::V5, "client").await;
        let mut requests = Vec::new();
        for filter in ["a", "b"] {
            client.send_subscribe(filter, Q1).await;
            client.expect_nothing().await;
            requests.push(node.last_subscribe());
        }
        assert_ne!(requests[0], requests[1], "both are on their way");
        client.publish(Q1, 1, "request", "x").await;
        client.send(Packet::PingReq).await;
        for (connection, token) in requests.into_iter().rev() {
            assert!(client.is_silent().await, "the answers keep their order, too");
            assert_eq!(publishes(&node), 0);
            node.command(0, ToWorker::Subscribed { connection, token, outcome: Outcome::Codes(vec![1]) });
        }
        for first in [0x90, 0x90, 0xd0, 0x40] {
            assert_eq!(client.receive().await[0], first);
        }
    });
}

#[test]
fn k6_a_publish_that_has_waited_is_processed_although_its_client_has_gone() {
    run_test(async {
        let node = Node::start(1);
        node.route(RouteOwner::Shard(ShardId(0)), "request");
        node.cluster.borrow_mut().holds_subscribes = true;
        let mut client = node.connect_persistent(0, Version::V5, "client").await;
        client.send_subscribe("a", Q1).await;
        client.publish(Q1, 1, "request", "x").await;
        assert!(client.is_silent().await);
        drop(client);
        let (connection, token) = node.last_subscribe();
        node.command(0, ToWorker::Subscribed { connection, token, outcome: Outcome::Codes(vec![1]) });
        node.until("it ends", |cluster| cluster.told.iter().any(|what| matches!(what, ToCluster::Close(_)))).await;
        assert_eq!(publishes(&node), 1);
    });
}

#[test]
fn k5_qos_0_waits_for_a_stored_message_of_its_own_topic_only() {
    run_test(async {
        let node = Node::start(1);
        node.route(RouteOwner::Shard(ShardId(0)), "#");
        node.cluster.borrow_mut().answers_publishes = false;
        let mut subscriber = node.connect(0, Version::V5, "subscriber").await;
        subscriber.subscribe("#", Q0, 0).await;
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        for (qos, topic, payload) in [(Q1, "a", "stored"), (Q0, "b", "passes"), (Q0, "a", "waits")] {
            publisher.publish(qos, qos as u16, topic, payload).await;
        }
        subscriber.expect_payload("stored").await;
        subscriber.expect_payload("passes").await;
        assert!(subscriber.is_silent().await);
        let (connection, _) = node.holder("publisher");
        node.command(0, ToWorker::Published { connection, token: 0, outcome: Outcome::Stored(1) });
        subscriber.expect_payload("waits").await;
    });
}

fn fences(node: &Node) -> usize {
    count(node, |what| matches!(what, ToCluster::Publish { message, .. } if is_fence(message)))
}

/// A node that knows a persistent session on another node, which subscribes to everything.
fn node_with_remote_session() -> Node {
    let node = Node::start(1);
    node.route(RouteOwner::Shard(ShardId(0)), "#");
    node.route(RouteOwner::Node(NodeId(2)), &Interest::Qos0Only.route(&"#".into()));
    node
}

#[test]
fn k5_only_a_change_of_way_needs_a_fence() {
    for (messages, expected) in [
        ([(Q0, "a"), (Q0, "a")], 0),
        ([(Q1, "a"), (Q1, "a")], 0),
        ([(Q2, "a"), (Q2, "a")], 0),
        ([(Q0, "a"), (Q1, "b")], 1),
        ([(Q0, "a"), (Q1, "a")], 19),
        ([(Q0, "a"), (Q2, "b")], 10),
    ] {
        run_test(async move {
            let node = node_with_remote_session();
            let mut publisher = node.connect_persistent(0, Version::V5, "publisher").await;
            for (packet_id, (qos, topic)) in (1..).zip(messages.repeat(10)) {
                publisher.publish(qos, packet_id, topic, "").await;
            }
            publisher.send(Packet::PingReq).await;
            while publisher.receive().await[0] != 0xd0 {}
            assert_eq!(fences(&node), expected, "{messages:?}");
        });
    }
}

#[test]
fn k5_a_publish_waits_for_its_fence_and_is_processed_although_its_client_has_gone() {
    run_test(async {
        let node = node_with_remote_session();
        node.cluster.borrow_mut().answers_publishes = false;
        let mut publisher = node.connect_persistent(0, Version::V5, "publisher").await;
        publisher.publish(Q0, 0, "a", "chunk").await;
        publisher.publish(Q2, 1, "b", "done").await;
        assert!(publisher.is_silent().await);
        drop(publisher);
        let is_relayed = |what: &ToCluster| matches!(what, ToCluster::PublishOnce { .. });
        assert_eq!((fences(&node), count(&node, is_relayed)), (1, 0));
        let (connection, _) = node.holder("publisher");
        node.command(0, ToWorker::Published { connection, token: FENCE_TOKEN, outcome: Outcome::Done });
        node.until("it is relayed", |cluster| cluster.told.iter().any(is_relayed)).await;
    });
}

#[test]
fn k5_a_batch_from_another_node_passes_only_those_of_other_publishers() {
    for (publisher, payloads) in [("other", ["1", "0"]), ("same", ["0", "1"])] {
        run_test(async {
            let node = Node::start(1);
            let mut subscriber = node.connect(0, Version::V5, "subscriber").await;
            subscriber.subscribe("a", Q0, 0).await;
            subscriber.expect_nothing().await;
            let batch = |qos: QoS, publisher: &str| {
                let (topic, payload, publisher) = ("a".into(), (qos as u8).to_string().into(), publisher.into());
                let message = Message::new(MessageFields { topic, payload, qos, publisher, ..Default::default() });
                ToWorker::ForwardBatch { batch: qos as u64, messages: vec![(0, message)] }
            };
            node.commands(0, vec![batch(Q0, "same"), batch(Q1, publisher)]);
            for payload in payloads {
                subscriber.expect_payload(payload).await;
            }
        });
    }
}

#[test]
fn an_unsubscribe_is_stored_although_its_client_leaves_at_once() {
    run_test(async {
        let node = Node::start(1);
        let mut client = node.connect_persistent(0, Version::V3_1_1, "client").await;
        client.subscribe("a", Q1, 1).await;
        // With such a subscription, the shard is told only when earlier messages have arrived.
        client.subscribe("#", Q0, 0).await;
        node.cluster.borrow_mut().holds_arrivals = true;
        client.send_bytes(&[UNSUBSCRIBE, &[0xe0, 0]].concat()).await;
        node.until("it ends", |cluster| cluster.told.iter().any(|what| matches!(what, ToCluster::Close(_)))).await;
        assert_eq!(count(&node, |what| matches!(what, ToCluster::Unsubscribe { .. })), 1);
    });
}
