//! Leases beside the session's own messages: packet ids, the Receive Maximum and the output.

use mqtt_shard::{Ack, Delivery};

use super::*;
use crate::limits::{LEASE_IDS, LEASE_IDS_DISTANCE};

pub(super) async fn persistent_member(node: &Node, count: u32) -> (Client, Membership) {
    member(node, receive_maximum(count).int(PropertyId::SessionExpiryInterval, 60)).await
}

/// Messages of the persistent queue of `member`, with the payload `own`.
pub(super) fn deliver(node: &Node, numbers: impl IntoIterator<Item = u64>) {
    let message =
        Message::new(MessageFields { topic: "b".into(), payload: "own".into(), qos: Q1, ..Default::default() });
    let delivery = |seq| Delivery {
        seq,
        message: message.clone().into(),
        qos: Q1,
        retain: false,
        dup: false,
        received: false,
        identifiers: Vec::new(),
    };
    let (connection, epoch) = node.holder("member");
    node.command(0, ToWorker::Deliver { connection, epoch, deliveries: numbers.into_iter().map(delivery).collect() });
}

pub(super) async fn expect_own(client: &mut Client, number: u64) {
    assert_eq!(client.expect_publish().await, (Delivery::packet_id(number), "own".to_owned()));
}

/// The first number whose packet id this is.
fn number_of(packet_id: u16) -> u64 {
    u64::from(packet_id) - 1
}

#[test]
fn leases_take_packet_ids_far_from_the_queue_and_from_the_last_connection() {
    run_test(async {
        let node = node_with_queue().await;
        let mut ids = Vec::new();
        for _ in 0..2 {
            let (mut client, membership) = persistent_member(&node, 9).await;
            deliver(&node, [100_000]);
            expect_own(&mut client, 100_000).await;
            node.command(0, lease(membership, 1));
            let packet_id = expect_lease(&mut client, 1).await;
            let ahead = (number_of(packet_id) + 2 * 65_535 - 100_001) % 65_535;
            assert!((LEASE_IDS_DISTANCE..LEASE_IDS_DISTANCE + LEASE_IDS).contains(&ahead), "{ahead}");
            ids.push(packet_id);
        }
        assert!(ids[0].abs_diff(ids[1]) > 10_000, "{ids:?}");
    });
}

#[test]
fn a_delivery_whose_packet_id_a_lease_holds_waits_in_order_and_counts_for_a_new_leader() {
    run_test(async {
        let node = node_with_queue().await;
        let (mut client, membership) = persistent_member(&node, 9).await;
        node.command(0, lease(membership, 1));
        let packet_id = expect_lease(&mut client, 1).await;
        let number = number_of(packet_id);
        deliver(&node, number - 1..=number + 1);
        deliver(&node, [number + 1]);
        expect_own(&mut client, number - 1).await;
        let (connection, epoch) = node.holder("member");
        node.command(0, ToWorker::Attach { connection, client_id: "member".into(), epoch });
        assert!(client.is_silent().await);
        let is_attached =
            |what: &ToCluster| matches!(what, ToCluster::Attached { sent_to, .. } if *sent_to == number + 1);
        assert!(node.cluster.borrow().told.iter().any(is_attached));
        client.send(puback(packet_id)).await;
        expect_own(&mut client, number).await;
        expect_own(&mut client, number + 1).await;
        assert_eq!(commands(&node).await, [settle(1, Verdict::Done)]);
        let acknowledged = |what: &ToCluster| matches!(what, ToCluster::Acknowledge { .. });
        assert!(!node.cluster.borrow().told.iter().any(acknowledged));
        client.send(puback(packet_id)).await;
        let is_done =
            |what: &ToCluster| matches!(what, ToCluster::Acknowledge { acks, .. } if *acks == [Ack::Done(number)]);
        node.until("the delivery is acknowledged", |cluster| cluster.told.iter().any(is_done)).await;
        client.expect_nothing().await;
    });
}

#[test]
fn leases_and_the_queue_share_the_receive_maximum() {
    run_test(async {
        let node = node_with_queue().await;
        let (mut client, membership) = persistent_member(&node, 2).await;
        node.command(0, lease(membership, 1));
        let packet_id = expect_lease(&mut client, 1).await;
        deliver(&node, [1, 2]);
        expect_own(&mut client, 1).await;
        assert!(client.is_silent().await);
        client.send(puback(packet_id)).await;
        expect_own(&mut client, 2).await;
        node.command(0, lease(membership, 2));
        assert!(client.is_silent().await);
        client.send(puback(Delivery::packet_id(1))).await;
        expect_lease(&mut client, 2).await;
        deliver(&node, [3]);
        assert!(client.is_silent().await);
        drop(client);
        let is_closed = |what: &ToCluster| matches!(what, ToCluster::Close(close) if close.sent_to == 2);
        node.until("the last delivery counts as not sent", |cluster| cluster.told.iter().any(is_closed)).await;
    });
}

#[test]
fn leases_and_own_messages_take_turns() {
    run_test(async {
        let node = node_with_queue().await;
        let (mut client, membership) = member(&node, receive_maximum(1)).await;
        client.subscribe("b", Q1, 1).await;
        let own =
            Message::new(MessageFields { topic: "b".into(), payload: "own".into(), qos: Q1, ..Default::default() });
        node.commands(0, (1..=3).map(|number| lease(membership, number)).collect());
        let mut packet_id = expect_lease(&mut client, 1).await;
        node.command(0, ToWorker::Forward(vec![own; 3]));
        for expected in ["own", "lease 2", "own", "lease 3", "own"] {
            assert!(client.is_silent().await);
            client.send(puback(packet_id)).await;
            let payload;
            (packet_id, payload) = client.expect_publish().await;
            assert_eq!(payload, expected);
        }
    });
}

#[test]
fn a_client_that_refills_its_own_window_does_not_starve_its_leases() {
    run_test(async {
        let node = node_with_queue().await;
        let (mut client, membership) = member(&node, receive_maximum(1)).await;
        // The shared subscription does not match this topic.
        client.subscribe("$b", Q1, 1).await;
        client.publish(Q1, 1, "$b", "own").await;
        expect_own(&mut client, 1).await;
        client.expect(puback(1)).await;
        node.command(0, lease(membership, 1));
        assert!(client.is_silent().await);
        let mut bytes = Vec::new();
        puback(Delivery::packet_id(1)).encode(Version::V5, &mut bytes);
        publish(Q1, 2, "$b", "own").encode(Version::V5, &mut bytes);
        client.send_bytes(&bytes).await;
        client.expect(puback(2)).await;
        expect_lease(&mut client, 1).await;
    });
}

#[test]
fn leases_wait_for_a_full_socket_and_none_is_dropped() {
    run_test(async {
        let node = node_with_queue().await;
        let mut client = node.open_with_capacity(0, 4096).await;
        client.connect(Version::V3_1_1, "member").await;
        client.subscribe(GROUP, Q1, 1).await;
        let membership = joined(&node).await;
        let payload = |number| format!("{number:10000}");
        let large = |number| lease_with(membership, 0, number, |fields| fields.payload = payload(number).into());
        node.commands(0, (0..300).map(large).collect());
        tokio::time::sleep(Duration::from_secs(2)).await;
        let written = node.counters(0).await.messages_sent;
        assert!((1..20).contains(&written), "{written}");
        for number in 0..300 {
            let (packet_id, received) = client.expect_publish().await;
            assert_eq!(received, payload(number));
            client.send(puback(packet_id)).await;
        }
        let counters = node.counters(0).await;
        assert_eq!((counters.dropped_slow_client, counters.disconnected_slow_client), (0, 0));
    });
}

#[test]
fn k5_leases_wait_for_the_older_messages_of_the_session_even_if_those_are_slow_or_dropped() {
    run_test(async {
        let node = node_with_queue().await;
        let (mut client, membership) = persistent_member(&node, 9).await;
        Queue { id: 2, partitions: 1, ..QUEUE }.announce(&node, true).await;
        node.cluster.borrow_mut().older = 4;
        node.command(0, lease(membership, 1));
        for number in 1..=3 {
            tokio::time::sleep(Duration::from_secs(3)).await;
            deliver(&node, [number]);
            expect_own(&mut client, number).await;
            client.send(puback(Delivery::packet_id(number))).await;
        }
        assert!(client.is_silent().await);
        node.cluster.borrow_mut().older = 0;
        expect_lease(&mut client, 1).await;
    });
}
