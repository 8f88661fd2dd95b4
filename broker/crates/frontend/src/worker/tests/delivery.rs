use std::time::Duration;

use mqtt_auth::limits::ClientLimits;
use mqtt_model::identity::{NodeId, ShardId};
use mqtt_model::message::{Message, MessageFields, QoS, SubscriptionOptions};
use mqtt_model::protocol::{Packet, Properties, PropertiesBuilder, PropertyId, Publish, ReasonCode, Version, decode};
use mqtt_shard::bus::{RouteOwner, ToCluster, ToWorker};
use mqtt_shard::{Outcome, Refusal};

use super::fixture::*;
use crate::worker::run;

const Q0: QoS = QoS::AtMostOnce;
const Q1: QoS = QoS::AtLeastOnce;

#[test]
fn messages_reach_subscribers_of_the_same_worker_in_order() {
    run_test(async {
        let node = Node::start(1);
        for (version, other) in [(Version::V5, Version::V3_1_1), (Version::V3_1_1, Version::V5)] {
            let mut subscriber = node.connect(0, version, "subscriber").await;
            subscriber.subscribe("a/+", Q1, 1).await;
            let mut publisher = node.connect(0, other, "publisher").await;
            for number in 0..100 {
                publisher.publish(Q0, 0, "a/b", &number.to_string()).await;
            }
            for number in 0..100 {
                subscriber.expect(publish(Q0, 0, "a/b", &number.to_string())).await;
            }
            for number in 1..=100 {
                publisher.publish(Q1, number, "a/b", &number.to_string()).await;
            }
            for number in 1..=100 {
                publisher.expect(puback(number)).await;
                let (packet_id, payload) = subscriber.expect_publish().await;
                assert_eq!(payload, number.to_string());
                subscriber.send(puback(packet_id)).await;
            }
            subscriber.expect_nothing().await;
        }
    });
}

#[test]
fn messages_reach_subscribers_of_another_worker_in_order() {
    run_test(async {
        let node = Node::start(2);
        let mut subscriber = node.connect(1, Version::V5, "subscriber").await;
        subscriber.subscribe("#", Q1, 1).await;
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        for number in 1..=200 {
            publisher.publish(Q1, number, "a", &number.to_string()).await;
        }
        for number in 1..=200 {
            publisher.expect(puback(number)).await;
            assert_eq!(subscriber.expect_publish().await.1, number.to_string());
        }
        drop(subscriber);
        node.until("the route is withdrawn", |cluster| {
            cluster.told.iter().any(|what| matches!(what, ToCluster::Route { wanted: false, .. }))
        })
        .await;
        // After the last subscriber has left, nothing matches.
        node.until("routes are applied", |cluster| {
            matches!(cluster.told.last(), Some(ToCluster::RoutesApplied { .. }))
        })
        .await;
        publisher.publish(Q1, 7, "a", "").await;
        publisher.expect(puback_with(7, 0x10)).await;
    });
}

#[test]
fn a_large_payload_arrives_whole_wherever_it_goes() {
    run_test(async {
        let node = Node::start(2);
        let mut near = node.connect(0, Version::V5, "near").await;
        near.subscribe("a", Q1, 1).await;
        let mut far = node.connect(1, Version::V3_1_1, "far").await;
        far.subscribe("a", Q0, 0).await;
        let mut publisher = node.connect(0, Version::V3_1_1, "publisher").await;
        for (number, bytes) in [(1, 4_095), (2, 4_096), (3, 20_000), (4, 900_000), (5, 10)] {
            let payload = format!("{number}").repeat(bytes);
            publisher.publish(Q1, number, "a", &payload).await;
            assert!(near.expect_publish().await.1 == payload);
            far.expect_payload(&payload).await;
            publisher.expect(puback(number)).await;
        }
    });
}

#[test]
fn packets_may_come_in_pieces_of_any_size() {
    run_test(async {
        let node = Node::start(1);
        let mut subscriber = node.connect(0, Version::V5, "subscriber").await;
        subscriber.subscribe("a", Q1, 1).await;
        let mut bytes = Vec::new();
        for (number, length) in [(1, 5), (2, 300), (3, 0), (4, 17_000)] {
            publish(Q1, number, "a", &"x".repeat(length)).encode(Version::V5, &mut bytes);
        }
        for size in [1, 2, 7, 100, 16_500] {
            let mut publisher = node.connect(0, Version::V5, "publisher").await;
            for piece in bytes.chunks(size) {
                publisher.send_bytes(piece).await;
                tokio::task::yield_now().await;
            }
            for (number, length) in [(1, 5), (2, 300), (3, 0), (4, 17_000)] {
                publisher.expect(puback(number)).await;
                let (packet_id, payload) = subscriber.expect_publish().await;
                assert_eq!(payload.len(), length);
                subscriber.send(puback(packet_id)).await;
            }
        }
    });
}

#[test]
fn acknowledgements_leave_in_the_order_of_the_publishes() {
    run_test(async {
        let node = Node::start(1);
        node.route(RouteOwner::Shard(ShardId(3)), "stored");
        node.route(RouteOwner::Node(NodeId(2)), "stored");
        node.cluster.borrow_mut().answers_publishes = false;
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        // From the same client, the next message would wait for a fence.
        let mut other = node.connect(0, Version::V5, "other").await;
        other.publish(Q0, 0, "stored", "first").await;
        other.expect_nothing().await;
        publisher.publish(Q1, 1, "stored", "a").await;
        publisher.publish(Q1, 2, "nobody", "b").await;
        publisher.publish(Q1, 3, "stored", "c").await;
        publisher.expect_nothing().await;
        let mut sent = Vec::new();
        node.until("three publishes are passed on", |cluster| {
            sent = cluster
                .told
                .iter()
                .filter_map(|what| match what {
                    ToCluster::Publish { connection, token, message, targets, .. } => {
                        Some((*connection, *token, message.qos, targets.len()))
                    }
                    _ => None,
                })
                .collect();
            sent.len() == 3
        })
        .await;
        // QoS 0 never goes to a shard.
        assert_eq!(
            sent.iter().map(|(_, _, qos, targets)| (*qos, *targets)).collect::<Vec<_>>(),
            [(Q0, 1), (Q1, 2), (Q1, 2)]
        );
        let answer = |number: usize, outcome| {
            let (connection, token, ..) = sent[number];
            node.command(0, ToWorker::Published { connection, token, outcome });
        };
        answer(2, Outcome::Refused(Refusal::Quota));
        publisher.expect_nothing().await;
        answer(1, Outcome::Stored(1));
        publisher.expect(puback(1)).await;
        publisher.expect(puback_with(2, 0x10)).await;
        let refused = publisher.receive().await;
        let Ok(Some((Packet::PubAck(refused), _))) = decode(&refused, Version::V5, usize::MAX) else {
            panic!("{refused:02x?} instead of PUBACK")
        };
        assert_eq!((refused.packet_id, refused.reason), (3, ReasonCode::QUOTA_EXCEEDED));
        assert_eq!(node.counters(0).await.refused_publish_quota, 1);
        assert!(refused.properties.text(PropertyId::ReasonString).unwrap().contains("full"));
    });
}

#[test]
fn a_refused_publish_of_an_old_client_ends_its_connection() {
    run_test(async {
        let node = Node::start(1);
        node.route(RouteOwner::Shard(ShardId(3)), "stored");
        node.cluster.borrow_mut().answers_publishes = false;
        let mut publisher = node.connect(0, Version::V3_1_1, "publisher").await;
        publisher.publish(Q1, 1, "stored", "a").await;
        let (connection, _) = node.holder("publisher");
        publisher.expect_nothing().await;
        let outcome = Outcome::Refused(Refusal::Quota);
        node.command(0, ToWorker::Published { connection, token: 0, outcome });
        publisher.expect_end().await;
    });
}

#[test]
fn the_time_from_a_publish_to_its_acknowledgement_is_counted() {
    run_test(async {
        let node = Node::start(1);
        node.route(RouteOwner::Shard(ShardId(3)), "stored");
        node.cluster.borrow_mut().answers_publishes = false;
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        let (connection, _) = node.holder("publisher");
        publisher.publish(Q1, 1, "nobody", "at once").await;
        publisher.receive().await;
        publisher.publish(Q1, 2, "stored", "later").await;
        publisher.expect_nothing().await;
        publisher.publish(Q1, 3, "nobody", "behind it").await;
        publisher.expect_nothing().await;
        tokio::time::sleep(Duration::from_millis(30)).await;
        node.command(0, ToWorker::Published { connection, token: 0, outcome: Outcome::Stored(1) });
        for _ in 0..2 {
            publisher.receive().await;
        }
        node.counters(0).await;
        let counted = node.workers[0].counters.acknowledged.read();
        let buckets: Vec<_> = counted.buckets().into_iter().filter(|(_, count)| *count > 0).collect();
        assert_eq!(buckets, [(0.0005, 1), (0.05, 2)]);
        assert!((0.06..0.065).contains(&counted.sum_seconds()), "{counted:?}");
    });
}

#[test]
fn one_client_gets_one_copy_at_the_highest_qos_with_all_identifiers() {
    run_test(async {
        let node = Node::start(1);
        let mut subscriber = node.connect(0, Version::V5, "subscriber").await;
        let options = |qos, identifier| SubscriptionOptions { qos, identifier, ..Default::default() };
        subscriber.subscribe_with("a/#", options(Q0, Some(5)), 0).await;
        subscriber.subscribe_with("a/b", options(Q1, Some(300)), 1).await;
        subscriber.subscribe_with("+/b", options(Q0, None), 0).await;
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        publisher.publish(Q1, 1, "a/b", "x").await;
        let received = subscriber.receive().await;
        let decoded = mqtt_model::protocol::decode(&received, Version::V5, 1000).unwrap().unwrap().0;
        let Packet::Publish(publish) = decoded else { panic!("{decoded:?}") };
        assert_eq!(publish.qos, Q1);
        let mut identifiers: Vec<_> = publish.properties.iter().map(|(_, value)| format!("{value:?}")).collect();
        identifiers.sort();
        assert_eq!(identifiers, ["Int(300)", "Int(5)"]);
        subscriber.expect_nothing().await;
    });
}

#[test]
fn no_local_keeps_a_clients_own_messages_from_it() {
    run_test(async {
        let node = Node::start(1);
        let mut client = node.connect(0, Version::V5, "client").await;
        let options = SubscriptionOptions { no_local: true, ..Default::default() };
        client.subscribe_with("a", options, 0).await;
        client.publish(Q1, 1, "a", "own").await;
        client.expect(puback_with(1, 0x10)).await;
        let mut other = node.connect(0, Version::V5, "other").await;
        other.publish(Q0, 0, "a", "other's").await;
        client.expect_payload("other's").await;
        let own = Message::new(MessageFields { topic: "a".into(), publisher: "client".into(), ..Default::default() });
        node.command(0, ToWorker::Forward(vec![own]));
        client.expect_nothing().await;
    });
}

#[test]
fn properties_are_forwarded_and_expiry_counts_down() {
    run_test(async {
        let node = Node::start(1);
        let mut subscriber = node.connect(0, Version::V5, "subscriber").await;
        subscriber.subscribe("a", Q0, 0).await;
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        let properties = PropertiesBuilder::new()
            .user("k", "v")
            .int(PropertyId::MessageExpiryInterval, 60)
            .text(PropertyId::ContentType, "text");
        publisher
            .send(Packet::Publish(Publish {
                dup: false,
                qos: Q0,
                retain: false,
                topic: "a",
                packet_id: 0,
                properties: properties.properties(),
                payload: b"x",
            }))
            .await;
        let expected = PropertiesBuilder::new()
            .int(PropertyId::MessageExpiryInterval, 60)
            .user("k", "v")
            .text(PropertyId::ContentType, "text");
        let expect = |properties| {
            Packet::Publish(Publish {
                dup: false,
                qos: Q0,
                retain: false,
                topic: "a",
                packet_id: 0,
                properties,
                payload: b"x",
            })
        };
        subscriber.expect(expect(expected.properties())).await;
        let forwarded = |expires_at_ms| {
            Message::new(MessageFields {
                topic: "a".into(),
                payload: "x".into(),
                expires_at_ms: Some(expires_at_ms),
                ..Default::default()
            })
        };
        node.command(0, ToWorker::Forward(vec![forwarded(999_999), forwarded(1_000_000 + 100_000)]));
        let expected = PropertiesBuilder::new().int(PropertyId::MessageExpiryInterval, 100);
        subscriber.expect(expect(expected.properties())).await;
        let mut old = node.connect(0, Version::V3_1_1, "old").await;
        old.subscribe("a", Q0, 0).await;
        node.command(0, ToWorker::Forward(vec![forwarded(2_000_000)]));
        old.expect(expect(Properties::default())).await;
    });
}

#[test]
fn no_more_than_receive_maximum_is_sent_and_the_rest_follows() {
    run_test(async {
        let node = Node::start(1);
        let mut subscriber = node.open(0).await;
        let properties = PropertiesBuilder::new().int(PropertyId::ReceiveMaximum, 3);
        subscriber.connect_with(Version::V5, "subscriber", true, &properties).await;
        subscriber.receive().await;
        subscriber.subscribe("a", Q1, 1).await;
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        for number in 1..=20 {
            publisher.publish(Q1, number, "a", &number.to_string()).await;
            publisher.expect(puback(number)).await;
        }
        let mut in_flight = Vec::new();
        for number in 1..=3 {
            let (packet_id, payload) = subscriber.expect_publish().await;
            assert_eq!(payload, number.to_string());
            in_flight.push(packet_id);
        }
        subscriber.expect_nothing().await;
        for number in 4..=20 {
            subscriber.send(puback(in_flight.remove(0))).await;
            let (packet_id, payload) = subscriber.expect_publish().await;
            assert_eq!(payload, number.to_string());
            in_flight.push(packet_id);
        }
    });
}

#[test]
fn a_slow_reader_is_bounded_and_holds_nobody_up_for_long() {
    run_test(async {
        let limits = ClientLimits { waiting_items_max: 100, output_bytes_max: 10_000, ..ClientLimits::default() };
        let node = Node::with_limits(1, limits);
        let mut slow = node.open_with_capacity(0, 1_000).await;
        slow.connect(Version::V3_1_1, "slow").await;
        slow.subscribe("a", Q0, 0).await;
        let mut quick = node.connect(0, Version::V3_1_1, "quick").await;
        quick.subscribe("a", Q0, 0).await;
        let mut publisher = node.connect(0, Version::V3_1_1, "publisher").await;
        let payload = |number| format!("{number:0100}");
        for number in 0..2_000 {
            publisher.publish(Q0, 0, "a", &payload(number)).await;
        }
        for number in 0..2_000 {
            quick.expect_payload(&payload(number)).await;
        }
        publisher.expect_nothing().await;
        let counters = node.counters(0).await;
        assert!(counters.publishers_slowed > 0);
        assert!(counters.dropped_slow_client > 1_500, "{counters:?}");
        // The oldest messages, which were in flight, and the newest ones are left.
        let mut received = Vec::new();
        while received.last() != Some(&payload(1_999)) {
            received.push(slow.expect_publish().await.1);
        }
        assert_eq!(received.len() as u64, 2_000 - counters.dropped_slow_client);
        assert!(received.is_sorted());
        assert_eq!(received[received.len() - 100..], (1_900..2_000).map(payload).collect::<Vec<_>>());
        // The subscriber has caught up: from now on publishers wait for it again.
        publisher.publish(Q0, 0, "a", "again").await;
        slow.expect_payload("again").await;
    });
}

/// A subscriber of its own name at QoS 0, on a line that takes little at a time.
async fn narrow_subscriber(node: &Node, name: &str) -> Client {
    let mut client = node.open_with_capacity(0, 16 << 10).await;
    client.connect(Version::V3_1_1, name).await;
    client.subscribe(name, Q0, 0).await;
    client
}

#[test]
fn a_steady_reader_gets_all_of_a_firmware_image_at_qos_0() {
    for (chunks, bytes) in [(500, 4 << 10), (3, 2 << 20)] {
        run_test(async {
            let node = Node::start(1);
            let mut device = narrow_subscriber(&node, "device").await;
            let mut publisher = node.connect(0, Version::V3_1_1, "publisher").await;
            let chunk = |number: usize| format!("{number:04}").repeat(bytes / 4);
            for number in 0..chunks {
                publisher.publish(Q0, 0, "device", &chunk(number)).await;
            }
            for number in 0..chunks {
                assert!(device.expect_publish().await.1 == chunk(number), "chunk {number} is missing");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            assert_eq!(node.counters(0).await.dropped_slow_client, 0);
        });
    }
}

#[test]
fn one_message_above_the_limit_of_a_backlog_reaches_more_readers_than_the_reserve_holds() {
    run_test(async {
        let node = Node::start(1);
        let mut readers = Vec::new();
        for number in 0..20 {
            let mut reader = narrow_subscriber(&node, &format!("reader {number}")).await;
            reader.subscribe("all", Q0, 0).await;
            readers.push(reader);
        }
        let mut publisher = node.connect(0, Version::V3_1_1, "publisher").await;
        // The first fills the outputs, so that the others wait.
        let payloads = ["a".repeat(200_000), "b".repeat(4_000_000), "c".to_owned()];
        for payload in &payloads {
            publisher.publish(Q0, 0, "all", payload).await;
        }
        publisher.expect_nothing().await;
        assert_eq!(node.counters(0).await.dropped_slow_client, 0);
        publisher.publish(Q0, 0, "all", &payloads[1]).await;
        publisher.expect_nothing().await;
        assert_eq!(node.counters(0).await.dropped_slow_client, 20, "a second one needs the reserve");
    });
}

#[test]
fn k9_qos_0_borrows_a_bounded_reserve_until_its_reader_stalls_or_memory_is_scarce() {
    for is_scarce in [false, true] {
        run_test(async {
            let node = Node::start(1);
            let mut publisher = node.connect(0, Version::V3_1_1, "publisher").await;
            let (mut deaf, mut dropped, payload) = (Vec::new(), Vec::new(), "x".repeat(1_000_000));
            for name in ["a", "b", "c"] {
                deaf.push(narrow_subscriber(&node, name).await);
                for _ in 0..20 {
                    publisher.publish(Q0, 0, name, &payload).await;
                }
                publisher.expect_nothing().await;
                dropped.push(node.counters(0).await.dropped_slow_client);
            }
            // Each has one message in its output. Two backlogs take 16 more, and the rest of the reserve lets the third take 4.
            assert_eq!(dropped, [3, 6, 21]);
            if is_scarce {
                node.memory.set(800_000_000, 1_000_000_000);
            } else {
                tokio::time::sleep(Duration::from_millis(ClientLimits::default().stall_ms)).await;
            }
            assert_eq!(node.counters(0).await.dropped_slow_client, 3 * 18);
        });
    }
}

/// A subscriber acknowledges `number` messages, a burst at a time, while a publisher with a window of 100 sends them,
/// on the same worker or another. Nothing is lost, and clients of other topics do not wait.
async fn a_slow_subscriber_gets_everything(publishers_worker: u16) {
    const COUNT: u32 = 3_000;
    let limits = ClientLimits { waiting_items_max: 60, in_flight_max: 20, ..ClientLimits::default() };
    let node = Node::with_limits(2, limits);
    let mut slow = node.connect(0, Version::V3_1_1, "slow").await;
    slow.subscribe("a", Q1, 1).await;
    let mut bystander = node.connect(0, Version::V3_1_1, "bystander").await;
    bystander.subscribe("b", Q1, 1).await;
    let mut publisher = node.connect(publishers_worker, Version::V3_1_1, "publisher").await;
    let mut other = node.connect(publishers_worker, Version::V3_1_1, "other").await;
    let publishing = tokio::task::spawn_local(async move {
        for first in (0..COUNT).step_by(100) {
            for number in first..first + 100 {
                publisher.publish(Q1, (number % 100 + 1) as u16, "a", &number.to_string()).await;
            }
            for number in 0..100 {
                let receipt = publisher.receive().await;
                assert_eq!(receipt[2..], (number + 1_u16).to_be_bytes());
            }
        }
    });
    let mut longest = Duration::ZERO;
    for number in 0..COUNT {
        let (packet_id, payload) = slow.expect_publish().await;
        assert_eq!(payload, number.to_string());
        tokio::time::sleep(Duration::from_millis(40)).await;
        slow.send(puback(packet_id)).await;
        if number % 100 == 0 {
            let asked = tokio::time::Instant::now();
            other.publish(Q1, 9, "b", "bystander").await;
            other.expect(puback(9)).await;
            longest = longest.max(asked.elapsed());
            let (packet_id, _) = bystander.expect_publish().await;
            bystander.send(puback(packet_id)).await;
        }
    }
    publishing.await.unwrap();
    assert!(longest < Duration::from_millis(30), "{longest:?}");
    let counters = node.counters(0).await;
    assert_eq!((counters.dropped_slow_client, counters.disconnected_slow_client), (0, 0));
}

#[test]
fn a_subscriber_that_reads_slowly_loses_nothing_above_qos_0_whichever_worker_its_publisher_is_on() {
    for worker in [0, 1] {
        run_test(a_slow_subscriber_gets_everything(worker));
    }
}

#[test]
fn a_subscriber_that_takes_nothing_is_disconnected_in_words_and_its_publishers_go_on() {
    for (worker, version) in [(0, Version::V5), (1, Version::V5), (0, Version::V3_1_1)] {
        run_test(async move {
            let limits = ClientLimits { waiting_items_max: 60, in_flight_max: 20, ..ClientLimits::default() };
            let node = Node::with_limits(2, limits);
            let mut stuck = node.connect(0, version, "stuck").await;
            stuck.subscribe("a", Q1, 1).await;
            let mut publisher = node.connect(worker, Version::V5, "publisher").await;
            // That is more than the room of the longest pause.
            for number in 0..600 {
                publisher.publish(Q1, number + 1, "a", "").await;
            }
            let asked = tokio::time::Instant::now();
            for number in 0..600 {
                publisher.expect(puback(number + 1)).await;
            }
            let waited = asked.elapsed();
            let stall = Duration::from_millis(ClientLimits::default().stall_ms);
            assert!(waited >= stall && waited < stall + Duration::from_secs(1), "{waited:?}");
            for _ in 0..20 {
                stuck.expect_publish().await;
            }
            match version {
                Version::V5 => stuck.expect_disconnect(0x97).await,
                _ => stuck.expect_end().await,
            }
            let counters = node.counters(0).await;
            assert_eq!((counters.dropped_slow_client, counters.disconnected_slow_client), (580, 1));
        });
    }
}

/// Publishes messages with packet ids from 1 on, each after the acknowledgement of the last.
async fn publish_each(publisher: &mut Client, count: u16) {
    for packet_id in 1..=count {
        publisher.publish(Q1, packet_id, "a", "").await;
        publisher.expect(puback(packet_id)).await;
    }
}

#[test]
fn a_subscriber_may_pause_for_any_time_while_its_backlog_has_room() {
    for (stall_ms, disconnected) in [(ClientLimits::default().stall_ms, 0), (ClientLimits::default().congestion_ms, 1)]
    {
        run_test(async move {
            let node = Node::with_limits(1, ClientLimits { in_flight_max: 20, stall_ms, ..ClientLimits::default() });
            let mut pausing = node.connect(0, Version::V5, "pausing").await;
            pausing.subscribe("a", Q1, 1).await;
            let mut publisher = node.connect(0, Version::V3_1_1, "publisher").await;
            let begun = tokio::time::Instant::now();
            publish_each(&mut publisher, 1_000).await;
            assert!(begun.elapsed() < Duration::from_secs(2), "{:?}", begun.elapsed());
            tokio::time::sleep(Duration::from_secs(100)).await;
            assert_eq!(node.counters(0).await.disconnected_slow_client, disconnected);
        });
    }
}

#[test]
fn k13_a_subscriber_that_pauses_delays_none_of_many_publishers_that_add_little() {
    run_test(async {
        let node = Node::with_limits(1, ClientLimits { waiting_items_max: 10, in_flight_max: 1, ..Default::default() });
        let mut pausing = node.connect(0, Version::V5, "pausing").await;
        pausing.subscribe("a", Q1, 1).await;
        publish_each(&mut node.connect(0, Version::V5, "first").await, 10).await;
        let begun = tokio::time::Instant::now();
        for number in 0..200 {
            publish_each(&mut node.connect(0, Version::V5, &number.to_string()).await, 2).await;
        }
        assert!(begun.elapsed() < Duration::from_secs(10), "{:?}", begun.elapsed());
        for _ in 0..410 {
            let (packet_id, _) = pausing.expect_publish().await;
            pausing.send(puback(packet_id)).await;
        }
    });
}

#[test]
fn a_publisher_waits_for_a_worker_that_does_not_keep_up() {
    run_test(async {
        let limits = ClientLimits { peer_batches_max: 1, ..ClientLimits::default() };
        let mut stuck = None;
        let node = Node::with_workers(2, limits, |config, channels| {
            if config.index == 1 {
                stuck = Some((config, channels));
            } else {
                tokio::task::spawn_local(run(config, channels));
            }
        });
        node.route(RouteOwner::Worker(1), "a");
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        let mut bytes = Vec::new();
        for _ in 0..50_000 {
            publish(Q0, 0, "a", "0123456789").encode(Version::V5, &mut bytes);
        }
        publisher.send_bytes(&bytes).await;
        let counters = node.counters(0).await;
        assert!(counters.messages_received < 20_000, "{counters:?}");
        assert_eq!(node.counters(0).await, counters);
        let (config, channels) = stuck.unwrap();
        tokio::task::spawn_local(run(config, channels));
        publisher.expect_nothing().await;
        assert_eq!(node.counters(0).await.forwarded_to_workers, 50_000);
    });
}

#[test]
fn a_client_gets_no_packet_larger_than_it_takes() {
    run_test(async {
        let node = Node::start(1);
        let mut subscriber = node.open(0).await;
        let properties = PropertiesBuilder::new().int(PropertyId::MaximumPacketSize, 50);
        subscriber.connect_with(Version::V5, "subscriber", true, &properties).await;
        subscriber.receive().await;
        subscriber.subscribe("a", Q1, 1).await;
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        // 2 bytes of header, 3 of topic, 2 of packet id, 1 of properties.
        publisher.publish(Q1, 1, "a", &"x".repeat(43)).await;
        publisher.publish(Q1, 2, "a", &"y".repeat(42)).await;
        assert_eq!(subscriber.expect_publish().await.1, "y".repeat(42));
        assert_eq!(node.counters(0).await.dropped_too_large, 1);
    });
}
