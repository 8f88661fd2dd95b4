//! The beginning and the end of a membership.

use std::sync::Arc;

use mqtt_auth::{Acl, Policy};
use mqtt_model::message::{Subscription, SubscriptionOptions};
use mqtt_shard::Outcome;

use super::*;

#[test]
fn a_member_joins_each_shard_once_and_leaves_all_that_were_told() {
    run_test(async {
        let node = Node::start(1);
        let mut client = node.open(0).await;
        client.connect_with(Version::V5, "member", true, &receive_maximum(9)).await;
        client.receive().await;
        client.subscribe(GROUP, Q1, 1).await;
        client.subscribe("$share/other/#", Q1, 1).await;
        assert_eq!(commands(&node).await, []);
        QUEUE.announce(&node, true).await;
        let reports = take_reports(&node).await;
        let membership = reports[0].1;
        assert_eq!(reports, [(0, membership, join(9)), (1, membership, join(9))]);
        client.subscribe(GROUP, Q1, 1).await;
        let dead_letters = Queue { id: 2, partitions: 3, filter: None, ..QUEUE };
        dead_letters.announce(&node, true).await;
        assert_eq!(take_reports(&node).await, [(2, membership, join(9))]);
        QUEUE.announce(&node, false).await;
        dead_letters.announce(&node, false).await;
        client.subscribe("$share/g/late", Q1, 1).await;
        drop(client);
        assert_eq!(take_reports(&node).await, [0, 1, 2].map(|shard| (shard, membership, LEAVE)));
    });
}

#[test]
fn a_persistent_session_joins_with_its_suback_unless_that_refuses() {
    run_test(async {
        let node = node_with_queue().await;
        node.cluster.borrow_mut().holds_subscribes = true;
        let mut client = node.open(0).await;
        let properties = receive_maximum(9).int(PropertyId::SessionExpiryInterval, 60);
        client.connect_with(Version::V5, "member", false, &properties).await;
        client.receive().await;
        for (code, expected) in [(0x97, vec![]), (1, vec![join(9)])] {
            client.send_subscribe(GROUP, Q1).await;
            assert_eq!(commands(&node).await, []);
            let (connection, token) = node.last_subscribe();
            node.command(0, ToWorker::Subscribed { connection, token, outcome: Outcome::Codes(vec![code]) });
            assert_eq!(client.receive().await.last(), Some(&code));
            assert_eq!(commands(&node).await, expected);
        }
    });
}

#[test]
fn a_resumed_session_joins_with_its_connack() {
    run_test(async {
        let node = Node::start(1);
        let options = SubscriptionOptions { qos: QoS::ExactlyOnce, ..Default::default() };
        let subscriptions = vec![Subscription { filter: GROUP.into(), options }];
        let opened = Outcome::Opened { epoch: 4, session_present: true, subscriptions, retained_backlog: Vec::new() };
        node.cluster.borrow_mut().next_opened = Some(opened);
        node.cluster.borrow_mut().holds_settlements = true;
        let mut client = node.open(0).await;
        client.connect_with(Version::V5, "member", false, &PropertiesBuilder::new()).await;
        node.until("CONNACK waits", |cluster| cluster.waits_for_settlement().is_some()).await;
        Queue { partitions: 1, ..QUEUE }.announce(&node, true).await;
        assert_eq!(commands(&node).await, []);
        let (connection, token) = node.cluster.borrow().waits_for_settlement().unwrap();
        node.command(0, ToWorker::Settled { connection, token });
        assert_eq!(client.receive().await[0], 0x20);
        node.command(0, lease(joined(&node).await, 1));
        assert_eq!(client.receive().await[0], 0x32, "QoS 1 at most");
    });
}

#[test]
fn a_member_that_unsubscribes_gets_nothing_more_and_leaves_when_it_has_settled() {
    run_test(async {
        let node = node_with_queue().await;
        let (mut client, membership) = member(&node, receive_maximum(1)).await;
        node.commands(0, vec![lease(membership, 1), lease(membership, 2)]);
        let packet_id = expect_lease(&mut client, 1).await;
        unsubscribe(&mut client).await;
        assert_eq!(commands(&node).await, [join(0)]);
        client.subscribe(GROUP, Q1, 1).await;
        let second = joined(&node).await;
        assert_ne!(second, membership);
        node.command(0, lease(membership, 3));
        client.send(puback(packet_id)).await;
        assert_eq!(take_reports(&node).await, [(0, membership, settle(1, Verdict::Done)), (0, membership, LEAVE)]);
        node.command(0, lease(membership, 4));
        assert!(client.is_silent().await);
        unsubscribe(&mut client).await;
        assert_eq!(take_reports(&node).await, [(0, second, LEAVE)]);
    });
}

#[test]
fn a_closing_member_leaves_with_its_connection() {
    run_test(async {
        let node = node_with_queue().await;
        let (mut client, membership) = member(&node, receive_maximum(5)).await;
        node.command(0, lease(membership, 1));
        expect_lease(&mut client, 1).await;
        unsubscribe(&mut client).await;
        client.send_bytes(&[0xe0, 0]).await;
        assert_eq!(commands(&node).await, [join(0), settle(1, Verdict::Failed), LEAVE]);
    });
}

#[test]
fn acknowledgements_are_reported_before_the_member_leaves() {
    run_test(async {
        let node = node_with_queue().await;
        let (mut client, membership) = member(&node, receive_maximum(5)).await;
        node.commands(0, vec![lease(membership, 1), lease(membership, 2)]);
        let mut bytes = Vec::new();
        puback(expect_lease(&mut client, 1).await).encode(Version::V5, &mut bytes);
        bytes.extend([0xe0, 0]);
        client.send_bytes(&bytes).await;
        assert_eq!(commands(&node).await, [settle(1, Verdict::Done), LEAVE]);
    });
}

#[test]
fn a_fenced_worker_reports_that_its_members_leave_and_gives_no_number_twice() {
    run_test(async {
        let node = node_with_queue().await;
        let (mut client, membership) = member(&node, receive_maximum(5)).await;
        node.command(0, lease(membership, 1));
        expect_lease(&mut client, 1).await;
        node.command(0, ToWorker::Fenced);
        client.expect_disconnect(0x9c).await;
        assert_eq!(commands(&node).await, [MemberCommand::Leave]);
        let (_client, second) = member(&node, receive_maximum(5)).await;
        assert_ne!(second, membership);
    });
}

#[test]
fn k15_a_subscription_at_qos_0_is_no_member_even_if_it_is_older_than_the_group() {
    run_test(async {
        let node = Node::start(1);
        let mut client = node.open(0).await;
        client.connect_with(Version::V5, "member", true, &receive_maximum(9)).await;
        client.receive().await;
        client.subscribe(GROUP, Q0, 0).await;
        Queue { partitions: 1, ..QUEUE }.announce(&node, true).await;
        client.subscribe(GROUP, Q0, 0x80).await;
        client.subscribe("$share/undeclared/#", Q0, 0).await;
        assert_eq!(commands(&node).await, []);
        client.subscribe(GROUP, Q1, 1).await;
        assert_eq!(commands(&node).await, [join(9)]);
    });
}

#[test]
fn k15_a_subscription_is_a_member_for_as_long_as_a_rule_names_its_group() {
    run_test(async {
        let node = node_with_queue().await;
        let set_rules = async |more: &str| {
            let acl = Some(Arc::new(Acl::parse(&format!("topic read #\n{more}")).unwrap()));
            node.policy.send_replace(Arc::new(Policy { acl, ..Policy::default() }));
            tokio::time::sleep(Duration::from_secs(1)).await;
        };
        let (mut client, _) = member(&node, receive_maximum(9)).await;
        set_rules("").await;
        assert_eq!(commands(&node).await, [LEAVE]);
        client.subscribe(GROUP, Q1, 0x87).await;
        client.subscribe("$share/undeclared/#", Q1, 1).await;
        for rule in ["topic read $share/g/#", "topic read $share/#"] {
            set_rules(rule).await;
            assert_eq!(commands(&node).await, [join(9)], "{rule}");
            set_rules("topic read $share/other/#").await;
            assert_eq!(commands(&node).await, [LEAVE], "{rule}");
        }
    });
}
