//! How a lease is sent, and what becomes of it.

use std::sync::Arc;

use mqtt_auth::{Acl, Policy};
use mqtt_model::message::SubscriptionOptions;
use mqtt_model::protocol::{Connect, decode};
use tokio::time::{Instant, sleep};

use super::*;

#[test]
fn verdicts_go_to_the_shards_of_their_leases_once_a_turn() {
    run_test(async {
        let node = Node::start(1);
        QUEUE.announce(&node, true).await;
        let (mut client, membership) = member(&node, receive_maximum(9)).await;
        node.commands(0, (1..=4).map(|number| lease_with(membership, number as u16 % 2, number, |_| {})).collect());
        let mut bytes = Vec::new();
        for (number, reason) in [(1, 0), (2, 0x10), (3, 0x80), (4, 0x99)] {
            let packet_id = expect_lease(&mut client, number).await;
            puback_with(packet_id, reason).encode(Version::V5, &mut bytes);
            puback(packet_id).encode(Version::V5, &mut bytes);
        }
        assert_eq!(commands(&node).await, []);
        client.send_bytes(&bytes).await;
        let both = |done, rejected| MemberCommand::Settle(vec![(done, Verdict::Done), (rejected, Verdict::Rejected)]);
        assert_eq!(take_reports(&node).await, [(0, membership, both(2, 4)), (1, membership, both(1, 3))]);
    });
}

#[test]
fn a_lease_is_sent_with_the_options_of_its_subscription() {
    run_test(async {
        let node = node_with_queue().await;
        let (mut client, membership) =
            member(&node, PropertiesBuilder::new().int(PropertyId::TopicAliasMaximum, 4)).await;
        let expires_at_ms = Some(node.clock.cluster_ms() + 100_000);
        let retained = |number| {
            lease_with(membership, 0, number, |fields| {
                (fields.qos, fields.retain, fields.expires_at_ms) = (QoS::ExactlyOnce, true, expires_at_ms);
                fields.topic = "a/topic/that/is/worth/an/alias".into();
            })
        };
        node.command(0, retained(1));
        assert_eq!(client.receive().await[0], 0x32);
        let options =
            SubscriptionOptions { qos: Q1, retain_as_published: true, identifier: Some(8), ..Default::default() };
        client.subscribe_with(GROUP, options, 1).await;
        node.command(0, retained(2));
        let received = client.receive().await;
        let Ok(Some((Packet::Publish(publish), _))) = decode(&received, Version::V5, 1000) else { panic!() };
        assert_eq!((publish.qos, publish.retain), (Q1, true));
        assert_eq!(publish.properties.int(PropertyId::SubscriptionIdentifier), Some(8));
        assert_eq!(publish.properties.int(PropertyId::TopicAlias), Some(1));
        assert!(publish.properties.int(PropertyId::MessageExpiryInterval).is_some_and(|seconds| seconds <= 100));
    });
}

#[test]
fn an_expired_message_is_denied_and_one_with_a_control_character_is_delivered() {
    run_test(async {
        let node = node_with_queue().await;
        let (mut client, membership) = member(&node, receive_maximum(9)).await;
        node.command(0, lease_with(membership, 0, 1, |fields| fields.expires_at_ms = Some(0)));
        assert_eq!(commands(&node).await, [settle(1, Verdict::Denied)]);
        node.command(0, lease_with(membership, 0, 2, |fields| fields.topic = "a/\u{1}".into()));
        expect_lease(&mut client, 2).await;
        assert_eq!(commands(&node).await, []);
    });
}

#[test]
fn a_message_that_this_member_cannot_get_returns_after_a_second() {
    run_test(async {
        let node = node_with_queue().await;
        let acl = Some(Arc::new(Acl::parse("topic read #\ntopic read $share/#\n").unwrap()));
        node.policy.send_replace(Arc::new(Policy { acl, ..Policy::default() }));
        node.counters(0).await;
        let (mut client, membership) =
            member(&node, PropertiesBuilder::new().int(PropertyId::MaximumPacketSize, 200)).await;
        node.command(0, lease_with(membership, 0, 1, |fields| fields.topic = "$dead/q/g/a".into()));
        node.command(0, lease_with(membership, 0, 2, |fields| fields.payload = vec![0; 200].into()));
        node.command(0, lease(membership, 3));
        expect_lease(&mut client, 3).await;
        sleep(Duration::from_millis(900)).await;
        assert_eq!(commands(&node).await, []);
        sleep(Duration::from_millis(400)).await;
        assert_eq!(commands(&node).await, [MemberCommand::Settle(vec![(1, Verdict::Denied), (2, Verdict::Failed)])]);
    });
}

#[test]
fn the_timeout_runs_for_the_oldest_lease_only() {
    run_test(async {
        let node = node_with_queue().await;
        let (mut client, membership) = member(&node, receive_maximum(9)).await;
        node.commands(0, (1..=4).map(|number| lease(membership, number)).collect());
        let mut ids = Vec::new();
        for number in 1..=4 {
            ids.push(expect_lease(&mut client, number).await);
        }
        sleep(Duration::from_secs(4)).await;
        client.send(puback(ids[0])).await;
        let since = Instant::now();
        sleep(Duration::from_secs(4)).await;
        client.send(puback(ids[2])).await;
        take_reports(&node).await;
        let disconnect = client.receive().await;
        assert_eq!((disconnect[0], disconnect[2], since.elapsed().as_secs()), (0xe0, 0x83, 5));
        assert!(String::from_utf8_lossy(&disconnect).contains("within 5 s, the ack_timeout_seconds"));
        assert_eq!(commands(&node).await, [settle(2, Verdict::Failed), LEAVE]);
        assert_eq!(node.counters(0).await.disconnected_ack_timeout, 1);
    });
}

#[test]
fn a_lease_that_cannot_be_sent_in_time_just_returns() {
    run_test(async {
        let node = node_with_queue().await;
        let (mut client, membership) = member(&node, receive_maximum(1)).await;
        client.subscribe("b", Q1, 1).await;
        node.connect(0, Version::V5, "publisher").await.publish(Q1, 1, "b", "own").await;
        client.expect_publish().await;
        node.command(0, lease(membership, 1));
        client.expect_disconnect(0x83).await;
        assert_eq!(commands(&node).await, [LEAVE]);
    });
}

#[test]
fn a_lease_does_not_fail_while_its_client_is_not_read() {
    run_test(async {
        let node = node_with_queue().await;
        node.cluster.borrow_mut().answers_publishes = false;
        let (mut client, membership) = member(&node, receive_maximum(9)).await;
        node.command(0, lease(membership, 1));
        let packet_id = expect_lease(&mut client, 1).await;
        // The second message waits until the first is stored.
        client.publish(Q1, 1, "a/result", "first").await;
        client.publish(Q0, 0, "a/result", "second").await;
        client.send(puback(packet_id)).await;
        client.expect_disconnect(0x83).await;
        assert_eq!(commands(&node).await, [LEAVE]);
    });
}

#[test]
fn the_oldest_lease_fails_only_if_the_connection_ends_by_the_clients_fault() {
    let faults = ["socket", "keep alive", "protocol", "error", "normal", "will"];
    for end in faults.into_iter().chain(["after some work", "takeover", "outage"]) {
        run_test(async {
            let node = node_with_queue().await;
            let mut client = node.open(0).await;
            let connect = Connect {
                bridge: false,
                version: Version::V5,
                clean_start: true,
                keep_alive_seconds: 2,
                properties: Default::default(),
                client_id: "member",
                will: None,
                user_name: None,
                password: None,
            };
            client.send(Packet::Connect(connect)).await;
            client.receive().await;
            client.subscribe(GROUP, Q1, 1).await;
            let membership = joined(&node).await;
            node.commands(0, vec![lease(membership, 1), lease(membership, 2)]);
            let [high, low] = expect_lease(&mut client, 1).await.to_be_bytes();
            match end {
                "socket" => drop(client),
                "keep alive" => {}
                "protocol" => client.send_bytes(&[0x50, 2, high, low]).await,
                "error" => client.send_bytes(&[0xe0, 1, 0x83]).await,
                "normal" => client.send_bytes(&[0xe0, 0]).await,
                "will" => client.send_bytes(&[0xe0, 1, 0x04]).await,
                "after some work" => client.send_bytes(&[0x40, 2, high, low, 0xe0, 0]).await,
                "takeover" => drop(node.connect(0, Version::V5, "member").await),
                _ => {
                    node.command(0, ToWorker::Serving(false));
                    take_reports(&node).await;
                    drop(client);
                }
            }
            sleep(Duration::from_secs(4)).await;
            let done = (end == "after some work").then_some(Verdict::Done);
            let verdict = faults.contains(&end).then_some(Verdict::Failed).or(done).map(|verdict| settle(1, verdict));
            assert_eq!(commands(&node).await, verdict.into_iter().chain([LEAVE]).collect::<Vec<_>>(), "{end}");
        });
    }
}
