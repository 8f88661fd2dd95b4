//! A client whose message has no room waits for its acknowledgement, and is still read (K14).

use mqtt_auth::limits::ClientLimits;
use mqtt_model::identity::ShardId;
use mqtt_model::message::QoS;
use mqtt_model::protocol::{Packet, Version};
use mqtt_shard::Outcome;
use mqtt_shard::bus::{Patience, RouteOwner, ToCluster, ToWorker};

use super::fixture::*;
use crate::limits::HELD_BUDGET_BYTES_MAX;

const Q1: QoS = QoS::AtLeastOnce;

/// A node whose clients may have two messages unacknowledged.
fn node() -> Node {
    let node = Node::with_limits(1, ClientLimits { receive_maximum: 2, ..ClientLimits::default() });
    node.route(RouteOwner::Shard(ShardId(3)), "stored");
    node.cluster.borrow_mut().answers_publishes = false;
    node
}

fn published(cluster: &Cluster) -> Vec<Patience> {
    let of = |what: &ToCluster| if let ToCluster::Publish { patience, .. } = what { Some(*patience) } else { None };
    cluster.told.iter().filter_map(of).collect()
}

/// Publishes the message with this token, which the cluster holds beside so many bytes.
async fn publish_held(node: &Node, client: &mut Client, token: u64, held_bytes: usize) {
    client.publish(Q1, token as u16 + 1, "stored", "x").await;
    node.until("it is passed on", |cluster| published(cluster).len() as u64 > token).await;
    let (connection, _) = node.holder("publisher");
    let answer = ToWorker::Published { connection, token, outcome: Outcome::Stored(0) };
    node.commands(0, vec![ToWorker::AwaitRoom { connection, token, held_bytes }, answer]);
}

fn store(node: &Node, token: u64) {
    node.command(0, ToWorker::Published { connection: node.holder("publisher").0, token, outcome: Outcome::Done });
}

#[test]
fn k14_a_waiting_client_is_read_up_to_the_first_message_beyond_its_window() {
    for (version, patience) in [(Version::V5, Patience::AtStore), (Version::V3_1_1, Patience::Always)] {
        run_test(async {
            let node = node();
            let mut client = node.connect(0, version, "publisher").await;
            client.subscribe("stored", QoS::AtMostOnce, 0).await;
            for token in 0..2 {
                publish_held(&node, &mut client, token, 0).await;
                client.expect_payload("x").await;
            }
            assert_eq!(published(&node.cluster.borrow()), [patience; 2]);
            client.publish(QoS::AtMostOnce, 0, "stored", "alarm").await;
            client.expect_payload("alarm").await;
            client.expect_nothing().await;

            client.publish(Q1, 3, "stored", "third").await;
            assert!(client.is_silent().await);
            store(&node, 0);
            client.expect(puback(1)).await;
            client.expect_payload("third").await;
        });
    }
}

#[test]
fn k9_beyond_the_budget_of_the_node_only_waiting_clients_add_no_message() {
    run_test(async {
        let node = node();
        let mut client = node.connect(0, Version::V3_1_1, "publisher").await;
        publish_held(&node, &mut client, 0, HELD_BUDGET_BYTES_MAX + 1).await;
        client.expect_nothing().await;
        client.publish(Q1, 2, "other", "x").await;
        client.send(Packet::PingReq).await;
        assert!(client.is_silent().await);

        let mut bystander = node.connect(0, Version::V3_1_1, "bystander").await;
        bystander.publish(Q1, 1, "other", "x").await;
        bystander.expect(puback(1)).await;
        store(&node, 0);
        for packet in [puback(1), puback(2), Packet::PingResp] {
            client.expect(packet).await;
        }
    });
}

#[test]
fn k9_a_client_whose_message_the_node_cannot_hold_is_disconnected_without_its_will() {
    run_test(async {
        let node = node();
        node.memory.set(0, 1 << 30);
        let mut client = node.connect(0, Version::V5, "publisher").await;
        publish_held(&node, &mut client, 0, (1 << 28) + 1).await;
        client.expect_disconnect(0x89).await;
        let ends_normally =
            |what: &ToCluster| what.as_close().is_some_and(|of| of.cause == mqtt_shard::CloseCause::Normal);
        node.until("it has ended", |cluster| cluster.told.iter().any(ends_normally)).await;
        assert!(node.cluster.borrow().told.iter().any(|what| matches!(what, ToCluster::StopWaiting { .. })));
    });
}
