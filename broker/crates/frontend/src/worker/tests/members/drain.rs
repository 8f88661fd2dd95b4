//! A drain lets members finish what they hold.

use mqtt_model::identity::NodeId;
use mqtt_model::shared_subscription::{Kind, Member};
use mqtt_shard::Delivery;
use mqtt_shard::bus::RouteOwner;
use tokio::time::{Instant, sleep};

use super::window::{deliver, expect_own, persistent_member};
use super::*;
use crate::limits::{MEMBER_DRAIN_MS, TICK_MS};

const DRAINED: u8 = 0x9c;

/// Begins a drain, and waits until a client that is no member has gone.
async fn drain(node: &Node) {
    let mut bystander = node.connect(0, Version::V5, "bystander").await;
    node.command(0, ToWorker::Drain { rate: 100, has_peers: true });
    bystander.expect_disconnect(DRAINED).await;
    sleep(Duration::from_secs(1)).await;
}

#[test]
fn a_member_of_a_queue_gets_no_more_and_goes_when_it_has_acknowledged() {
    run_test(async {
        let node = node_with_queue().await;
        let (mut client, membership) = member(&node, receive_maximum(1)).await;
        node.commands(0, vec![lease(membership, 1), lease(membership, 2)]);
        let packet_id = expect_lease(&mut client, 1).await;
        drain(&node).await;
        node.command(0, lease(membership, 3));
        client.expect_nothing().await;
        client.send(puback(packet_id)).await;
        client.expect_disconnect(DRAINED).await;
        assert_eq!(commands(&node).await, [join(0), settle(1, Verdict::Done), LEAVE]);
    });
}

#[test]
fn the_queue_of_a_persistent_member_stops_and_it_goes_when_it_has_acknowledged() {
    run_test(async {
        let node = node_with_queue().await;
        let (mut client, _) = persistent_member(&node, 9).await;
        deliver(&node, [1]);
        expect_own(&mut client, 1).await;
        drain(&node).await;
        deliver(&node, [2]);
        client.expect_nothing().await;
        client.send(puback(Delivery::packet_id(1))).await;
        client.expect_disconnect(DRAINED).await;
    });
}

#[test]
fn a_member_that_never_acknowledges_goes_when_the_time_is_up_and_fails_nothing() {
    run_test(async {
        let node = node_with_queue().await;
        let (mut client, membership) = member(&node, receive_maximum(1)).await;
        let recipient = Some(LeaseAddress { membership, ack_timeout_seconds: 600 }.text());
        node.command(0, lease_with(membership, 0, 1, |fields| fields.recipient = recipient));
        expect_lease(&mut client, 1).await;
        let end = Instant::now() + Duration::from_millis(MEMBER_DRAIN_MS);
        drain(&node).await;
        tokio::time::sleep_until(end - Duration::from_millis(2 * TICK_MS)).await;
        client.expect_nothing().await;
        client.expect_disconnect(DRAINED).await;
        assert!(Instant::now() < end + Duration::from_secs(1));
        assert_eq!(commands(&node).await, [join(0), LEAVE]);
    });
}

/// An ephemeral member with the packet id of the job `running`. The job `waiting` is behind that.
async fn busy_member(node: &Node) -> (Client, u16) {
    let mut client = node.open(0).await;
    client.connect_with(Version::V5, "member", true, &receive_maximum(1)).await;
    client.receive().await;
    client.subscribe(GROUP, Q1, 1).await;
    let mut publisher = node.connect(0, Version::V5, "publisher").await;
    publisher.publish(Q1, 1, "jobs", "running").await;
    publisher.publish(Q1, 2, "jobs", "waiting").await;
    let (packet_id, _) = client.expect_publish().await;
    (client, packet_id)
}

fn join_elsewhere(node: &Node) {
    let other = Member { subscription: GROUP, kind: Kind::Ephemeral, client_id: "other" };
    node.route(RouteOwner::Node(NodeId(2)), &other.text());
}

/// The payloads that went to members on other nodes, sorted.
fn passed_on(node: &Node) -> Vec<String> {
    let payload = |told: &ToCluster| match told {
        ToCluster::Publish { message, recipients, .. } if !recipients.is_empty() => {
            Some(String::from_utf8_lossy(&message.payload).into_owned())
        }
        _ => None,
    };
    let mut payloads = Vec::from_iter(node.cluster.borrow().told.iter().filter_map(payload));
    payloads.sort();
    payloads
}

#[test]
fn a_member_of_a_shared_subscription_finishes_its_job_and_leaves_the_rest_to_another() {
    run_test(async {
        let node = Node::start(1);
        let (mut client, packet_id) = busy_member(&node).await;
        join_elsewhere(&node);
        drain(&node).await;
        client.expect_nothing().await;
        client.send(puback(packet_id)).await;
        client.expect_disconnect(DRAINED).await;
        assert_eq!(passed_on(&node), ["waiting"]);
    });
}

#[test]
fn the_jobs_of_the_only_member_wait_for_another_until_the_time_is_up() {
    for (wait_ms, passed, dropped) in [(1_000, vec!["running", "waiting"], 0), (MEMBER_DRAIN_MS, vec![], 2)] {
        run_test(async {
            let node = Node::start(1);
            let (mut client, _) = busy_member(&node).await;
            drain(&node).await;
            assert!(client.has_data().await, "it is disconnected at once");
            client.expect_disconnect(DRAINED).await;
            sleep(Duration::from_millis(wait_ms)).await;
            join_elsewhere(&node);
            sleep(Duration::from_secs(1)).await;
            assert_eq!(passed_on(&node), passed);
            assert_eq!(node.counters(0).await.dropped_without_member, dropped);
        });
    }
}

#[test]
fn a_member_on_the_only_node_finishes_all_its_jobs() {
    run_test(async {
        let node = Node::start(1);
        let (mut client, packet_id) = busy_member(&node).await;
        node.command(0, ToWorker::Drain { rate: 100, has_peers: false });
        sleep(Duration::from_secs(1)).await;
        client.send(puback(packet_id)).await;
        let (packet_id, payload) = client.expect_publish().await;
        assert_eq!(payload, "waiting");
        client.send(puback(packet_id)).await;
        client.expect_disconnect(DRAINED).await;
    });
}

#[test]
fn a_member_finishes_a_job_of_qos_2_which_nobody_else_may_get() {
    for has_peers in [true, false] {
        run_test(async {
            let node = Node::start(1);
            let mut client = node.connect(0, Version::V5, "member").await;
            client.subscribe(GROUP, QoS::ExactlyOnce, 2).await;
            let mut publisher = node.connect(0, Version::V5, "publisher").await;
            publisher.publish(QoS::ExactlyOnce, 1, "jobs", "running").await;
            let id = client.expect_publish().await.0.to_be_bytes();
            node.command(0, ToWorker::Drain { rate: 100, has_peers });
            sleep(Duration::from_secs(1)).await;
            client.expect_nothing().await;
            client.send_bytes(&[0x50, 2, id[0], id[1]]).await;
            client.receive().await;
            sleep(Duration::from_secs(1)).await;
            client.expect_nothing().await;
            client.send_bytes(&[0x70, 2, id[0], id[1]]).await;
            client.expect_disconnect(DRAINED).await;
        });
    }
}
