//! A drain lets members finish what they hold.

use mqtt_model::identity::NodeId;
use mqtt_model::shared_subscription::{Kind, Member};
use mqtt_shard::bus::{Patience, RouteOwner};
use mqtt_shard::{Delivery, Outcome, Refusal};
use tokio::time::{Instant, sleep};

use super::window::{deliver, expect_own, persistent_member};
use super::*;
use crate::limits::{MEMBER_DRAIN_MS, PASSING_ON_BYTES_MAX, TICK_MS};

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
fn new_jobs_for_the_only_member_come_to_wait_until_there_is_another_or_they_are_too_many() {
    for payload_bytes in [3, PASSING_ON_BYTES_MAX] {
        run_test(async {
            let node = Node::start(1);
            let _member = busy_member(&node).await;
            let route = Member { subscription: GROUP, kind: Kind::Ephemeral, client_id: "member" }.text();
            let withdraws =
                |told: &ToCluster| matches!(told, ToCluster::Route { filter, wanted: false, .. } if *filter == route);
            let is_withdrawn = || node.cluster.borrow().told.iter().any(withdraws);
            drain(&node).await;
            assert!(!is_withdrawn());

            let (topic, payload, recipient) = ("jobs".into(), vec![b'n'; payload_bytes].into(), Some(route.clone()));
            let job = Message::new(MessageFields { topic, payload, qos: Q1, recipient, ..Default::default() });
            node.command(0, ToWorker::Forward(vec![job]));
            sleep(Duration::from_secs(1)).await;
            assert_eq!(is_withdrawn(), payload_bytes == PASSING_ON_BYTES_MAX);
            join_elsewhere(&node);
            sleep(Duration::from_secs(1)).await;
            assert!(is_withdrawn() && passed_on(&node).len() == 3);
        });
    }
}

/// The sessions that the worker has reported last, and whether it was passing messages on.
async fn reported(node: &Node) -> Option<(u32, bool)> {
    sleep(Duration::from_secs(1)).await;
    node.cluster.borrow().told.iter().rev().find_map(|told| match told {
        ToCluster::Connections { connections, is_passing_on, .. } => Some((*connections, *is_passing_on)),
        _ => None,
    })
}

/// The publisher, the token and the patience of the last message that went to another member.
fn last_passed_on(node: &Node) -> (mqtt_model::identity::ConnectionId, u64, Patience) {
    let of = |told: &ToCluster| match told {
        ToCluster::Publish { connection, token, patience, .. } => Some((*connection, *token, *patience)),
        _ => None,
    };
    node.cluster.borrow().told.iter().rev().find_map(of).expect("a job is passed on")
}

#[test]
fn a_drain_lasts_until_a_job_has_found_room_and_repeats_one_that_is_refused() {
    run_test(async {
        let node = Node::start(1);
        let (mut client, packet_id) = busy_member(&node).await;
        node.cluster.borrow_mut().answers_publishes = false;
        join_elsewhere(&node);
        drain(&node).await;
        client.send(puback(packet_id)).await;
        client.expect_disconnect(DRAINED).await;
        assert_eq!(reported(&node).await, Some((0, true)));

        let (connection, token, patience) = last_passed_on(&node);
        assert_eq!(patience, Patience::Drain);
        node.command(0, ToWorker::Published { connection, token, outcome: Outcome::Refused(Refusal::Shortage) });
        assert_eq!(reported(&node).await, Some((0, true)));
        assert_eq!(passed_on(&node), ["waiting", "waiting"]);

        let (connection, token, _) = last_passed_on(&node);
        node.command(0, ToWorker::AwaitRoom { connection, token, held_bytes: 1 });
        for (outcome, goes_on) in [(Outcome::Stored(0), true), (Outcome::Done, false)] {
            node.command(0, ToWorker::Published { connection, token, outcome });
            assert_eq!(reported(&node).await, Some((0, goes_on)));
        }
        assert!(!node.cluster.borrow().told.iter().any(|told| matches!(told, ToCluster::StopWaiting { .. })));
    });
}

#[test]
fn the_jobs_of_a_member_that_leaves_wait_for_room_up_to_a_limit() {
    const JOB_BYTES: usize = 512 << 10;
    run_test(async {
        let node = Node::start(1);
        node.cluster.borrow_mut().answers_publishes = false;
        join_elsewhere(&node);
        let recipient = Some(Member { subscription: GROUP, kind: Kind::Ephemeral, client_id: "gone" }.text());
        let (topic, payload) = ("jobs".into(), vec![0; JOB_BYTES].into());
        let fields = MessageFields { topic, payload, qos: Q1, recipient, ..Default::default() };
        let job = Message::new(fields);
        for (count, expected) in [(PASSING_ON_BYTES_MAX / JOB_BYTES, Patience::Always), (1, Patience::None)] {
            node.command(0, ToWorker::Forward(vec![job.clone(); count]));
            sleep(Duration::from_secs(1)).await;
            assert_eq!(last_passed_on(&node).2, expected);
        }
    });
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
