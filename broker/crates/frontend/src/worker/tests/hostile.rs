use std::sync::Arc;

use mqtt_auth::limits::ClientLimits;
use mqtt_auth::{Acl, Passwords, Policy, SCRAM_METHOD, hash_password};
use mqtt_model::message::{Message, MessageFields, QoS, Subscription, SubscriptionOptions};
use mqtt_model::protocol::{
    Connect, Packet, Properties, PropertiesBuilder, PropertyId, Publish, Subscribe, SubscribeFilters, Unsubscribe,
    UnsubscribeFilters, Version, decode,
};
use mqtt_shard::Outcome;
use mqtt_shard::bus::{Flow, ToCluster, ToWorker};

use super::fixture::*;
use crate::limits::PUBLISH_WINDOW_BYTES;

#[test]
fn a_broken_rule_ends_that_connection_with_its_code_and_nothing_else() {
    run_test(async {
        let node = Node::start(1);
        let mut bystander = node.connect(0, Version::V5, "bystander").await;
        let publish = |qos, properties| {
            let mut bytes = Vec::new();
            let (topic, packet_id) = ("a", if qos == QoS::AtMostOnce { 0 } else { 1 });
            Packet::Publish(Publish { dup: false, qos, retain: false, topic, packet_id, properties, payload: b"" })
                .encode(Version::V5, &mut bytes);
            bytes
        };
        let alias = |alias| PropertiesBuilder::new().int(PropertyId::TopicAlias, alias);
        let identifier = PropertiesBuilder::new().int(PropertyId::SubscriptionIdentifier, 1);
        let cases = [
            ("topic alias too high", publish(QoS::AtMostOnce, alias(17).properties()), 0x94),
            ("topic alias 0", publish(QoS::AtMostOnce, alias(0).properties()), 0x94),
            ("topic alias of nothing", vec![0x30, 6, 0, 0, 3, 0x23, 0, 1], 0x82),
            ("subscription identifier", publish(QoS::AtMostOnce, identifier.properties()), 0x82),
            ("packet type 0", vec![0x00, 0], 0x81),
            ("reserved flags", vec![0xc1, 0], 0x81),
            ("endless length", vec![0x30, 0xff, 0xff, 0xff, 0xff, 1], 0x81),
            ("too large", vec![0x30, 0xff, 0xff, 0xff, 0x7f], 0x95),
            ("wildcard in a topic", vec![0x30, 4, 0, 1, b'#', 0], 0x90),
            ("broken UTF-8", vec![0x30, 5, 0, 2, 0xc3, 0x28, 0], 0x81),
            ("a second CONNECT", vec![0x10, 13, 0, 4, b'M', b'Q', b'T', b'T', 5, 2, 0, 0, 0, 0, 0], 0x82),
            ("what servers send", vec![0xd0, 0], 0x82),
            ("AUTH without a method", vec![0xf0, 0], 0x82),
        ];
        for (what, bytes, code) in cases {
            let mut client = node.connect(0, Version::V5, "client").await;
            client.send_bytes(&bytes).await;
            let received = client.receive().await;
            assert_eq!((received[0], received[2]), (0xe0, code), "{what}: {received:02x?}");
            client.expect_end().await;
            bystander.expect_nothing().await;
        }
        let mut client = node.connect(0, Version::V3_1_1, "client").await;
        client.send_bytes(&[0x00, 0]).await;
        client.expect_end().await;
        bystander.expect_nothing().await;
        let counters = node.counters(0).await;
        assert_eq!(counters.protocol_errors, 14);
        assert_eq!((counters.refused_topic_aliases_max, counters.refused_packet_bytes_max), (2, 1));
    });
}

#[test]
fn what_is_no_connect_is_not_answered() {
    run_test(async {
        let node = Node::start(1);
        let start = tokio::time::Instant::now();
        for bytes in [&b"GET / HTTP/1.1\r\n\r\n"[..], &[0xc0, 0], &[0x30, 3, 0, 1, b'a'], &[0xff; 100]] {
            let mut client = node.open(0).await;
            client.send_bytes(bytes).await;
            client.expect_end().await;
        }
        assert_eq!(start.elapsed(), std::time::Duration::ZERO, "not only when the time to CONNECT is over");
        let mut unknown = node.open(0).await;
        unknown.send_bytes(&[0x10, 13, 0, 4, b'M', b'Q', b'T', b'T', 6, 2, 0, 0, 0, 0, 0]).await;
        unknown.version = Version::V3_1_1;
        assert_eq!(unknown.receive().await, [0x20, 2, 0, 1]);
        unknown.expect_end().await;
        let mut ancient = node.open(0).await;
        ancient.version = Version::V3_1_1;
        ancient.send_bytes(&[0x10, 12, 0, 4, b'M', b'Q', b'T', b'T', 3, 2, 0, 0, 0, 0]).await;
        assert_eq!(ancient.receive().await, [0x20, 2, 0, 1]);
        ancient.expect_end().await;
        let mut reserved = node.open(0).await;
        reserved.send_bytes(&[0x10, 13, 0, 4, b'M', b'Q', b'T', b'T', 5, 3, 0, 0, 0, 0, 0]).await;
        // This client has announced its limit.
        let refused = reserved.receive().await;
        assert_eq!((refused[0], &refused[2..4]), (0x20, &[0, 0x81][..]), "{refused:02x?}");
        assert!(refused.ends_with(b"the reserved connect flag is set"), "{refused:02x?}");
        reserved.expect_end().await;
    });
}

#[test]
fn a_publisher_that_ignores_receive_maximum_is_stopped() {
    run_test(async {
        let limits = ClientLimits { receive_maximum: 5, ..ClientLimits::default() };
        let node = Node::with_limits(1, limits);
        node.route(mqtt_shard::bus::RouteOwner::Shard(mqtt_model::identity::ShardId(0)), "a");
        node.cluster.borrow_mut().answers_publishes = false;
        let mut new = node.connect(0, Version::V5, "new").await;
        let mut old = node.connect(0, Version::V3_1_1, "old").await;
        for number in 1..=6 {
            new.publish(QoS::AtLeastOnce, number, "a", "").await;
            old.publish(QoS::AtLeastOnce, number, "a", "").await;
        }
        new.expect_disconnect(0x93).await;
        // A 3.1.1 client cannot know the limit: the broker stops reading until something is acknowledged.
        let counters = node.counters(0).await;
        assert_eq!(counters.messages_received, 6 + 5);
        let (connection, _) = node.holder("old");
        let outcome = mqtt_shard::Outcome::Stored(1);
        node.command(0, ToWorker::Published { connection, token: 0, outcome });
        old.expect(puback(1)).await;
        assert_eq!(node.counters(0).await.messages_received, 6 + 6);
    });
}

#[test]
fn more_connections_than_allowed_are_closed_at_once() {
    run_test(async {
        let limits = ClientLimits { connections_max: 1, ..ClientLimits::default() };
        let node = Node::with_limits(1, limits);
        let mut first = node.connect(0, Version::V5, "first").await;
        let mut second = node.open(0).await;
        let start = tokio::time::Instant::now();
        second.expect_end().await;
        assert_eq!(start.elapsed(), std::time::Duration::ZERO, "not only when the time to CONNECT is over");
        assert_eq!(node.counters(0).await.connections_refused, 1);
        first.expect_nothing().await;
        drop(first);
        node.until("the place is free", |cluster| {
            matches!(cluster.told.last(), Some(mqtt_shard::bus::ToCluster::Close(_)))
        })
        .await;
        node.connect(0, Version::V5, "third").await;
    });
}

#[test]
fn a_client_that_never_reads_its_last_packet_is_forgotten() {
    run_test(async {
        let node = Node::start(1);
        let mut client = node.open_with_capacity(0, 8).await;
        client.send_bytes(&[0x10, 13, 0, 4, b'M', b'Q', b'T', b'T', 5, 2, 0, 0, 0, 0, 0]).await;
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        client.send_bytes(&[0, 0]).await;
        tokio::time::sleep(std::time::Duration::from_secs(5)).await;
        assert_eq!(node.counters(0).await.connections, 0);
    });
}

/// The answer to a request that a PINGREQ follows. PINGRESP may come first, since the request may have to wait for the cluster.
async fn answer_and_pong(client: &mut Client) -> Vec<u8> {
    let mut answers = [client.receive().await, client.receive().await];
    answers.sort_by_key(|answer| answer[0] == 0xd0);
    let [answer, pong] = answers;
    assert_eq!(pong, [0xd0, 0]);
    answer
}

#[test]
fn k13_others_have_their_turn_in_the_middle_of_a_packet_with_thousands_of_filters() {
    const FILTERS: usize = 9_000;
    // Most of them again.
    const COUNT: usize = 60_000;
    run_test(async {
        let node = Node::start(1);
        let mut client = node.connect(0, Version::V5, "client").await;
        let mut other = node.connect(0, Version::V5, "other").await;
        let (mut subscribed, mut unsubscribed) = (Vec::new(), Vec::new());
        for number in 0..COUNT {
            let number = number % FILTERS;
            SubscribeFilters::append(&mut subscribed, &number.to_string(), SubscriptionOptions::default());
            // Some it does not have.
            UnsubscribeFilters::append(&mut unsubscribed, &(number + 10).to_string());
        }
        let (packet_id, properties) = (7, Properties::default());
        let filters = SubscribeFilters::built(&subscribed);
        client.send(Packet::Subscribe(Subscribe { packet_id, properties, filters })).await;
        client.send(Packet::PingReq).await;
        other.expect_nothing().await;
        assert!(!client.has_received(), "it has to wait longer than others");
        let suback = answer_and_pong(&mut client).await;
        let most = ClientLimits::default().subscriptions_max;
        let codes = [vec![0; most], vec![0x97; COUNT - most]].concat();
        assert_eq!((suback[0], &suback[suback.len() - COUNT..]), (0x90, &codes[..]));

        let filters = UnsubscribeFilters::built(&unsubscribed);
        client.send(Packet::Unsubscribe(Unsubscribe { packet_id, properties, filters })).await;
        client.send(Packet::PingReq).await;
        other.expect_nothing().await;
        assert!(!client.has_received(), "it has to wait longer than others");
        let unsuback = answer_and_pong(&mut client).await;
        let codes = [vec![0; FILTERS - 10], vec![0x11; COUNT - FILTERS + 10]].concat();
        assert_eq!((unsuback[0], &unsuback[unsuback.len() - COUNT..]), (0xb0, &codes[..]));
        other.publish(QoS::AtMostOnce, 0, "9", "still there").await;
        client.expect_payload("still there").await;
    });
}

#[test]
fn k13_a_session_with_thousands_of_filters_comes_and_goes_in_several_turns() {
    const COUNT: usize = 9_000;
    run_test(async {
        let node = Node::start(1);
        let mut other = node.connect(0, Version::V5, "other").await;
        // In the order in which a shard has them.
        let mut filters: Vec<Arc<str>> = (0..COUNT).map(|number| number.to_string().into()).collect();
        filters.sort();
        let place = mqtt_shard::RetainedPosition::default();
        let retained_backlog = vec![(filters[5].clone(), place.clone()), (filters[COUNT - 1].clone(), place)];
        let subscription = |filter: Arc<str>| Subscription { filter, options: SubscriptionOptions::default() };
        node.cluster.borrow_mut().next_opened = Some(Outcome::Opened {
            epoch: 100,
            session_present: true,
            subscriptions: filters.into_iter().map(subscription).collect(),
            retained_backlog,
        });
        let mut client = node.open(0).await;
        client.connect_with(Version::V5, "client", false, &PropertiesBuilder::new()).await;
        other.expect_nothing().await;
        assert!(!client.has_received(), "it has to wait longer than others");
        let connack = client.receive().await;
        assert_eq!((connack[0], &connack[2..4]), (0x20, &[1, 0][..]), "{connack:02x?}");
        other.publish(QoS::AtMostOnce, 0, "8999", "all are there").await;
        client.expect_payload("all are there").await;
        let reads_both =
            |what: &ToCluster| matches!(what, ToCluster::ReadRetainedTopics { topics, .. } if topics.len() == 2);
        node.until("both are read", |cluster| cluster.told.iter().any(reads_both)).await;

        drop(client);
        // Its place must not go to somebody else before the last of its subscriptions has gone.
        let mut next = node.connect(0, Version::V5, "next").await;
        for topic in ["0", "5000", "8999"] {
            other.publish(QoS::AtMostOnce, 0, topic, "for nobody").await;
        }
        other.expect_nothing().await;
        next.expect_nothing().await;
        let removed = |what: &&ToCluster| matches!(what, ToCluster::Route { wanted: false, .. });
        node.until("all are removed", |cluster| cluster.told.iter().filter(removed).count() == COUNT).await;
        assert_eq!(node.counters(0).await.connections, 2);
    });
}

#[test]
fn k13_sessions_with_long_filters_that_end_together_go_in_several_turns() {
    const CLIENTS: usize = 20;
    const FILTERS: usize = 30;
    run_test(async {
        let node = Node::start(1);
        let mut other = node.connect(0, Version::V5, "other").await;
        let mut clients = Vec::new();
        for owner in 0..CLIENTS {
            let mut client = node.connect(0, Version::V5, &format!("gateway {owner}")).await;
            for number in 0..FILTERS {
                client.subscribe(&format!("{owner}/{number:0>4000}"), QoS::AtMostOnce, 0).await;
            }
            clients.push(client);
        }
        let removed = |cluster: &Cluster| {
            cluster.told.iter().filter(|told| matches!(told, ToCluster::Route { wanted: false, .. })).count()
        };
        drop(clients);
        other.expect_nothing().await;
        let before_answer = removed(&node.cluster.borrow());
        assert!(before_answer < CLIENTS * FILTERS / 2, "another client waited for {before_answer} filters");
        node.until("all are removed", |cluster| removed(cluster) == CLIENTS * FILTERS).await;
        assert_eq!(node.counters(0).await.connections, 1);
    });
}

#[test]
fn k13_few_large_wills_are_on_their_way_at_a_time() {
    const CLIENTS: usize = 40;
    run_test(async {
        let node = Node::start(1);
        node.cluster.borrow_mut().holds_openings = true;
        let payload = vec![b'x'; 100_000];
        let mut clients = Vec::new();
        for number in 0..CLIENTS {
            let mut client = node.open(0).await;
            client.connect_with_will(&format!("large {number}"), &payload).await;
            clients.push(client);
        }
        let asked = |cluster: &Cluster| cluster.told.iter().filter(|what| matches!(what, ToCluster::Open(_))).count();
        node.until("some are on their way", |cluster| asked(cluster) > 0).await;
        let in_flight = asked(&node.cluster.borrow());
        assert!(in_flight < CLIENTS / 4, "{in_flight}");
        // Small ones go by.
        let mut small = node.open(0).await;
        small.connect_with_will("small", b"x").await;
        node.until("it goes by", |cluster| asked(cluster) == in_flight + 1).await;
        node.cluster.borrow_mut().holds_openings = false;
        node.answer_openings();
        for client in clients.iter_mut().chain([&mut small]) {
            assert_eq!(client.receive().await[3], 0);
        }
        assert_eq!(asked(&node.cluster.borrow()), CLIENTS + 1);
    });
}

#[test]
fn k13_who_causes_much_work_lets_others_have_their_turn() {
    run_test(async {
        let node = Node::start(1);
        let mut subscribers = Vec::new();
        for number in 0..100 {
            let mut subscriber = node.connect(0, Version::V5, &format!("subscriber {number}")).await;
            subscriber.subscribe("a", QoS::AtMostOnce, 0).await;
            subscribers.push(subscriber);
        }
        let mut flood = Vec::new();
        for _ in 0..1000 {
            publish(QoS::AtMostOnce, 0, "a", "").encode(Version::V5, &mut flood);
        }
        let mut publishers = Vec::new();
        for number in 0..3 {
            publishers.push(node.connect(0, Version::V5, &format!("publisher {number}")).await);
        }
        for publisher in &mut publishers {
            publisher.send_bytes(&flood).await;
        }
        subscribers[0].send(Packet::PingReq).await;
        let mut came = 0;
        while subscribers[0].receive().await != [0xd0, 0] {
            came += 1;
        }
        assert!(came < 1000, "{came} of 3000 messages came before the answer to a PINGREQ");
        for _ in came..3000 {
            subscribers[0].expect_payload("").await;
        }
    });
}

#[test]
fn k13_a_large_message_for_many_lets_others_have_their_turn() {
    run_test(async {
        let node = Node::start(1);
        let mut subscribers = Vec::new();
        for number in 0..40 {
            let mut subscriber = node.connect(0, Version::V5, &format!("subscriber {number}")).await;
            subscriber.subscribe("a", QoS::AtMostOnce, 0).await;
            subscribers.push(subscriber);
        }
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        let mut other = node.connect(0, Version::V5, "other").await;
        let payload = "x".repeat(1_000_000);
        publisher.publish(QoS::AtMostOnce, 0, "a", &payload).await;
        subscribers[0].expect_payload(&payload).await;
        other.expect_nothing().await;
        let mut waiting = 0;
        for subscriber in &mut subscribers[1..] {
            waiting += usize::from(!subscriber.has_data().await);
        }
        assert!(waiting > 8, "only {waiting} of 40 receivers of a large message still wait when others are served");
        publisher.publish(QoS::AtMostOnce, 0, "a", &payload).await;
        subscribers[0].expect_payload(&payload).await;
        for subscriber in &mut subscribers[1..] {
            subscriber.expect_payload(&payload).await;
            subscriber.expect_payload(&payload).await;
        }
    });
}

#[test]
fn k13_a_small_message_for_thousands_lets_others_have_their_turn() {
    const COUNT: usize = 6_000;
    run_test(async {
        let node = Node::start(1);
        let mut subscribers = Vec::new();
        for number in 0..COUNT {
            let mut subscriber = node.connect(0, Version::V5, &format!("subscriber {number}")).await;
            subscriber.subscribe("a", QoS::AtMostOnce, 0).await;
            subscribers.push(subscriber);
        }
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        let mut other = node.connect(0, Version::V5, "other").await;
        publisher.publish(QoS::AtMostOnce, 0, "a", "news").await;
        subscribers[0].expect_payload("news").await;
        other.expect_nothing().await;
        assert!(!subscribers[COUNT - 1].has_received(), "another client waited for all of them");
        for subscriber in &mut subscribers[1..] {
            subscriber.expect_payload("news").await;
        }
    });
}

#[test]
fn k13_an_acknowledgement_passes_very_many_messages_of_others() {
    run_test(async {
        let node = Node::start(1);
        for number in 0..40 {
            let mut subscriber = node.connect(0, Version::V5, &format!("subscriber {number}")).await;
            subscriber.subscribe("flood", QoS::AtMostOnce, 0).await;
            // It reads, and says nothing of it.
            tokio::task::spawn_local(async move { while subscriber.try_receive().await.is_some() {} });
        }
        let mut client = node.connect(0, Version::V5, "client").await;
        client.subscribe("end", QoS::AtMostOnce, 0).await;
        node.route(mqtt_shard::bus::RouteOwner::Shard(mqtt_model::identity::ShardId(0)), "kept");
        node.cluster.borrow_mut().answers_publishes = false;
        client.publish(QoS::AtLeastOnce, 7, "kept", "").await;
        node.until("it is passed on", |cluster| matches!(cluster.told.last(), Some(ToCluster::Publish { .. }))).await;
        let (connection, _) = node.holder("client");
        let message = |topic: &str| Message::new(MessageFields { topic: topic.into(), ..Default::default() });
        node.command(0, ToWorker::Forward(vec![message("flood"); 2_000]));
        node.command(0, ToWorker::Forward(vec![message("end")]));
        node.command(0, ToWorker::Published { connection, token: 0, outcome: Outcome::Stored(1) });
        client.expect(puback(7)).await;
        client.expect_payload("").await;
    });
}

#[test]
fn k13_a_small_packet_passes_large_ones_that_arrive_with_it_and_these_wait_for_room() {
    const LARGE: usize = 40;
    run_test(async {
        let node = Node::start(1);
        node.route(mqtt_shard::bus::RouteOwner::Shard(mqtt_model::identity::ShardId(0)), "kept");
        let mut packet = Vec::new();
        publish(QoS::AtLeastOnce, 1, "kept", &"x".repeat(100_000)).encode(Version::V5, &mut packet);
        let (most, last) = packet.split_at(packet.len() - 1);
        let mut clients = Vec::new();
        for number in 0..LARGE {
            let mut client = node.connect(0, Version::V5, &format!("large {number}")).await;
            client.send_bytes(most).await;
            clients.push(client);
        }
        let mut small = node.connect(0, Version::V5, "small").await;
        small.expect_nothing().await;
        for client in &mut clients {
            client.send_bytes(last).await;
        }
        small.publish(QoS::AtLeastOnce, 1, "kept", "").await;
        let sizes = |cluster: &Cluster| -> Vec<usize> {
            let size = |told: &ToCluster| match told {
                ToCluster::Publish { message, .. } => Some(message.payload.len()),
                _ => None,
            };
            cluster.told.iter().filter_map(size).collect()
        };
        // Each time the small one at most, and as many large ones as fill the window.
        let (mut passed, most) = (0, 1 + PUBLISH_WINDOW_BYTES.div_ceil(100_000));
        while passed <= LARGE {
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
            let more = sizes(&node.cluster.borrow()).len() - passed;
            assert!((1..=most).contains(&more), "{more} after {passed}");
            passed += more;
            node.command(0, ToWorker::Credit { flow: Flow::Acknowledged, bytes: 2 * PUBLISH_WINDOW_BYTES });
        }
        let before = sizes(&node.cluster.borrow()).iter().take_while(|size| **size > 0).count();
        assert!(before < LARGE / 4, "{before} large ones came first");
    });
}

#[test]
fn k13_messages_whose_publishers_wait_take_turns_with_a_flood_of_qos_0_from_other_nodes() {
    run_test(async {
        let node = Node::start(1);
        let mut client = node.connect(0, Version::V5, "client").await;
        client.subscribe("a", QoS::AtMostOnce, 0).await;
        let (flood, awaited) = (QoS::AtMostOnce, QoS::AtLeastOnce);
        let batches = (0..).zip([flood, flood, flood, awaited, awaited]).map(|(batch, qos): (u64, QoS)| {
            let message = Message::new(MessageFields {
                topic: "a".into(),
                payload: batch.to_string().into(),
                qos,
                publisher: format!("{qos:?}").into(),
                ..Default::default()
            });
            ToWorker::ForwardBatch { batch, messages: vec![(0, message)] }
        });
        node.commands(0, batches.collect());
        for batch in ["3", "0", "4", "1", "2"] {
            client.expect_payload(batch).await;
        }
    });
}

#[test]
fn k13_acknowledgements_and_messages_do_not_wait_for_the_filters_of_a_session_that_returns() {
    run_test(async {
        let node = Node::start(1);
        let mut other = node.connect(0, Version::V5, "other").await;
        other.subscribe("news", QoS::AtMostOnce, 0).await;
        node.route(mqtt_shard::bus::RouteOwner::Shard(mqtt_model::identity::ShardId(0)), "kept");
        node.cluster.borrow_mut().answers_publishes = false;
        other.publish(QoS::AtLeastOnce, 7, "kept", "").await;
        node.cluster.borrow_mut().told.clear();
        node.cluster.borrow_mut().holds_openings = true;
        let options = SubscriptionOptions::default();
        let subscriptions = (10_000..19_000).map(|number| Subscription { filter: number.to_string().into(), options });
        let (subscriptions, retained_backlog) = (subscriptions.collect(), Vec::new());
        node.cluster.borrow_mut().next_opened =
            Some(Outcome::Opened { epoch: 100, session_present: true, subscriptions, retained_backlog });
        let mut client = node.open(0).await;
        client.connect_with(Version::V5, "client", false, &PropertiesBuilder::new()).await;
        let routes =
            || node.cluster.borrow().told.iter().filter(|told| matches!(told, ToCluster::Route { .. })).count();
        node.until("it is asked for", |cluster| matches!(cluster.told.last(), Some(ToCluster::Open(_)))).await;
        node.cluster.borrow_mut().holds_openings = false;
        node.answer_openings();
        let (connection, _) = node.holder("other");
        node.command(0, ToWorker::Published { connection, token: 0, outcome: Outcome::Stored(1) });
        other.expect(puback(7)).await;
        let news = MessageFields { topic: "news".into(), payload: "from another node".into(), ..Default::default() };
        node.command(0, ToWorker::Forward(vec![Message::new(news)]));
        other.expect_payload("from another node").await;
        assert!((1..4_500).contains(&routes()), "they came after {} filters", routes());
    });
}

#[test]
fn k13_a_subscriber_that_pings_and_acknowledges_nothing_holds_up_no_publisher_for_long() {
    run_test(async {
        let limits = ClientLimits { waiting_items_max: 10, in_flight_max: 1, stall_ms: 1_000, ..Default::default() };
        let node = Node::with_limits(1, limits);
        let mut stuck = node.connect(0, Version::V5, "stuck").await;
        stuck.subscribe("a", QoS::AtLeastOnce, 1).await;
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        for number in 1..=20 {
            publisher.publish(QoS::AtLeastOnce, number, "a", "").await;
        }
        for _ in 0..10 {
            stuck.send(Packet::PingReq).await;
            tokio::time::sleep(std::time::Duration::from_millis(150)).await;
        }
        assert_eq!(node.counters(0).await.disconnected_slow_client, 1);
        for number in 1..=20 {
            publisher.expect(puback(number)).await;
        }
    });
}

#[test]
fn k13_a_client_that_reads_no_answers_is_disconnected() {
    run_test(async {
        let node = Node::start(1);
        let mut deaf = node.open_with_capacity(0, 64 << 10).await;
        deaf.connect(Version::V5, "deaf").await;
        // A SUBSCRIBE of `a#`, whose SUBACK says in words what is wrong.
        let subscribe = [0x82, 8, 0, 1, 0, 0, 2, b'a', b'#', 0].repeat(5_000);
        let mut rounds = 0..40;
        while node.counters(0).await.disconnected_slow_client == 0 {
            rounds.next().expect("the answers are bounded");
            deaf.send_bytes(&subscribe).await;
        }
        assert!(rounds.start > 4, "a client may be some megabytes behind");
    });
}

/// PUBLISH packets for a topic of 65,000 bytes, which only the first one has: the others have its alias.
fn aliased(qos: QoS, count: u16) -> Vec<u8> {
    let (long, mut bytes) = (format!("x/{}", "t".repeat(65_000)), Vec::new());
    let alias = PropertiesBuilder::new().int(PropertyId::TopicAlias, 1);
    for number in 1..=count {
        let (topic, properties) = (if number == 1 { long.as_str() } else { "" }, alias.properties());
        let packet_id = if qos == QoS::AtMostOnce { 0 } else { number };
        Packet::Publish(Publish { dup: false, qos, retain: false, topic, packet_id, properties, payload: b"" })
            .encode(Version::V5, &mut bytes);
    }
    bytes
}

#[test]
fn k13_a_burst_of_large_messages_reaches_a_slower_subscriber_whole() {
    run_test(async {
        let node = Node::with_limits(1, ClientLimits { in_flight_max: 4, ..ClientLimits::default() });
        let mut subscriber = node.connect(0, Version::V5, "subscriber").await;
        subscriber.subscribe("x/#", QoS::AtLeastOnce, 1).await;
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        publisher.send_bytes(&aliased(QoS::AtLeastOnce, 400)).await;
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        for _ in 0..400 {
            let (packet_id, _) = subscriber.expect_publish().await;
            subscriber.send(puback(packet_id)).await;
        }
    });
}

#[test]
fn k13_long_topics_behind_an_alias_let_others_have_their_turn() {
    run_test(async {
        let node = Node::start(1);
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        let mut other = node.connect(0, Version::V5, "other").await;
        other.subscribe("end", QoS::AtMostOnce, 0).await;
        let first = aliased(QoS::AtMostOnce, 1);
        publisher.send_bytes(&first).await;
        publisher.expect_nothing().await;
        let mut flood = aliased(QoS::AtMostOnce, 300).split_off(first.len());
        publish(QoS::AtMostOnce, 0, "end", "").encode(Version::V5, &mut flood);
        publisher.send_bytes(&flood).await;
        other.send(Packet::PingReq).await;
        other.expect(Packet::PingResp).await;
        other.expect_payload("").await;
    });
}

#[test]
fn k13_a_member_that_reads_without_acknowledging_is_sent_a_bounded_amount() {
    run_test(async {
        let node = Node::start(1);
        let mut member = node.connect(0, Version::V5, "member").await;
        member.subscribe("$share/g/x/#", QoS::AtLeastOnce, 1).await;
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        let payload = "x".repeat(1_000_000);
        let mut packet_id = 0;
        for number in 1..=crate::limits::LEASED_BYTES_MAX.div_ceil(payload.len()) as u16 {
            publisher.publish(QoS::AtLeastOnce, number, "x/large", &payload).await;
            (packet_id, _) = member.expect_publish().await;
        }
        publisher.publish(QoS::AtLeastOnce, 100, "x/small", "next").await;
        member.expect_nothing().await;
        member.send(puback(packet_id)).await;
        member.expect_payload("next").await;
    });
}

#[test]
fn a_client_that_is_paused_for_a_burst_to_itself_gets_all_of_it() {
    run_test(async {
        let node = Node::with_limits(1, ClientLimits { in_flight_max: 4, ..ClientLimits::default() });
        let mut client = node.connect(0, Version::V5, "client").await;
        client.subscribe("x/#", QoS::AtLeastOnce, 1).await;
        client.send_bytes(&aliased(QoS::AtLeastOnce, 200)).await;
        let mut received = 0;
        while received < 200 {
            match decode(&client.receive().await, Version::V5, usize::MAX) {
                Ok(Some((Packet::Publish(publish), _))) => {
                    received += 1;
                    client.send(puback(publish.packet_id)).await;
                }
                other => assert!(matches!(other, Ok(Some((Packet::PubAck(_), _)))), "{other:?} after {received}"),
            }
        }
    });
}

#[test]
fn k13_scarce_memory_is_taken_back_from_the_clients_that_leave_most_unread() {
    run_test(async {
        let node = Node::start(1);
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        let mut deaf = Vec::new();
        for (name, kilobytes) in [("most", 900), ("much", 800), ("some", 200)] {
            let mut client = node.open_with_capacity(0, 1024).await;
            client.connect(Version::V5, name).await;
            client.subscribe(name, QoS::AtMostOnce, 0).await;
            publisher.publish(QoS::AtMostOnce, 0, name, &"x".repeat(kilobytes * 1000)).await;
            deaf.push(client);
        }
        // One message for many takes its memory once.
        for number in 0..10 {
            let mut client = node.open_with_capacity(0, 1024).await;
            client.connect(Version::V5, &number.to_string()).await;
            client.subscribe("all", QoS::AtMostOnce, 0).await;
            deaf.push(client);
        }
        publisher.publish(QoS::AtMostOnce, 0, "all", &"x".repeat(100_000)).await;
        tokio::time::sleep(std::time::Duration::from_secs(3)).await;
        assert_eq!(node.counters(0).await.disconnected_memory, 0);
        node.memory.set(4_000_000, 5_000_000);
        tokio::time::sleep(std::time::Duration::from_secs(3)).await;
        assert_eq!(node.counters(0).await.disconnected_memory, 2);
        deaf[2].expect_payload(&"x".repeat(200_000)).await;
    });
}

#[test]
fn k13_a_large_will_is_refused_while_memory_is_scarce() {
    run_test(async {
        let node = Node::start(1);
        node.memory.set(4_000_000, 5_000_000);
        for (bytes, refused) in [(100, 0), (crate::limits::LARGE_WILL_BYTES_MIN, 1)] {
            let mut client = node.open(0).await;
            client.connect_with_will(&bytes.to_string(), &vec![0; bytes]).await;
            client.receive().await;
            assert_eq!(node.counters(0).await.refused_memory, refused);
        }
    });
}

#[test]
fn k13_a_subscriber_that_repeats_a_pubrec_makes_no_progress() {
    run_test(async {
        let limits = ClientLimits { waiting_items_max: 4, in_flight_max: 1, stall_ms: 1_000, ..Default::default() };
        let node = Node::with_limits(1, limits);
        let mut stuck = node.connect(0, Version::V5, "stuck").await;
        stuck.subscribe("a", QoS::ExactlyOnce, 2).await;
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        for number in 1..=10 {
            publisher.publish(QoS::ExactlyOnce, number, "a", "").await;
        }
        let (packet_id, _) = stuck.expect_publish().await;
        for _ in 0..10 {
            stuck.send_bytes(&[&[0x50, 2], &packet_id.to_be_bytes()[..]].concat()).await;
            tokio::time::sleep(std::time::Duration::from_millis(150)).await;
        }
        assert_eq!(node.counters(0).await.disconnected_slow_client, 1);
    });
}

#[test]
fn k13_a_subscriber_of_qos_0_that_stops_reading_pauses_no_publisher_that_sends_little() {
    run_test(async {
        let node = Node::with_limits(1, ClientLimits { output_bytes_max: 10_000, ..ClientLimits::default() });
        let mut deaf = node.open_with_capacity(0, 1_000).await;
        deaf.connect(Version::V5, "deaf").await;
        deaf.subscribe("#", QoS::AtMostOnce, 0).await;
        let mut bystander = node.connect(0, Version::V5, "bystander").await;
        let mut filler = node.connect(0, Version::V5, "filler").await;
        let mut one = Vec::new();
        publish(QoS::AtMostOnce, 0, "own", &"x".repeat(20)).encode(Version::V5, &mut one);
        filler.send_bytes(&one.repeat(1_200)).await;
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        assert!(node.counters(0).await.publishers_slowed > 0, "the client that fills its backlog is paused");
        let begun = tokio::time::Instant::now();
        for packet_id in 1..=20 {
            bystander.publish(QoS::AtLeastOnce, packet_id, "other", "x").await;
            bystander.expect(puback(packet_id)).await;
        }
        assert!(begun.elapsed().as_millis() < 100, "{:?}", begun.elapsed());
    });
}

#[test]
fn k13_scarce_memory_is_taken_back_from_long_topic_aliases() {
    run_test(async {
        let node = Node::start(1);
        let mut client = node.connect(0, Version::V5, "aliases").await;
        let topic = "x".repeat(60_000);
        for alias in 1..=16 {
            let properties = PropertiesBuilder::new().int(PropertyId::TopicAlias, alias);
            let (qos, properties) = (QoS::AtMostOnce, properties.properties());
            let publish =
                Publish { dup: false, qos, retain: false, topic: &topic, packet_id: 0, properties, payload: b"" };
            client.send(Packet::Publish(publish)).await;
        }
        node.memory.set(4_000_000, 5_000_000);
        client.expect_disconnect(0x97).await;
    });
}

/// A policy with one user, whose password is `secret`.
fn with_user(user: &str) -> Arc<Policy> {
    let passwords = Passwords::parse(&hash_password(user, b"secret", true).unwrap()).unwrap();
    Arc::new(Policy { passwords: Some(Arc::new(passwords)), ..Policy::default() })
}

fn connect<'a>(properties: &'a PropertiesBuilder, login: Option<(&'a str, &'a [u8])>) -> Packet<'a> {
    Packet::Connect(Connect {
        bridge: false,
        version: Version::V5,
        clean_start: true,
        keep_alive_seconds: 0,
        properties: properties.properties(),
        client_id: "client",
        will: None,
        user_name: login.map(|(user, _)| user),
        password: login.map(|(_, password)| password),
    })
}

#[test]
fn a_user_who_is_removed_while_the_session_is_being_opened_is_refused_or_disconnected() {
    [false, true].into_iter().for_each(remove_user_during_connect);
}

fn remove_user_during_connect(clean_start: bool) {
    run_test_in_real_time(async move {
        let node = Node::start(1);
        node.policy.send_replace(with_user("ann"));
        node.cluster.borrow_mut().holds_openings = true;
        let mut client = node.open(0).await;
        let properties = PropertiesBuilder::new();
        let Packet::Connect(clean) = connect(&properties, Some(("ann", b"secret"))) else { unreachable!() };
        client.send(Packet::Connect(Connect { clean_start, ..clean })).await;
        node.until("it is opened", |cluster| cluster.told.iter().any(|told| matches!(told, ToCluster::Open(_)))).await;
        node.policy.send_replace(with_user("bob"));
        // A CONNECT makes the worker follow the policy at once.
        let mut other = node.open(0).await;
        other.send(connect(&PropertiesBuilder::new(), Some(("ann", b"secret")))).await;
        assert_eq!(other.receive().await[3], 0x86);
        node.cluster.borrow_mut().holds_openings = false;
        node.answer_openings();
        assert_eq!(client.receive().await[3], if clean_start { 0 } else { 0x87 });
        if clean_start {
            client.expect_disconnect(0x87).await;
        }
        node.until("it is closed", |cluster| cluster.told.iter().any(|told| matches!(told, ToCluster::Close(_)))).await;
    });
}

#[test]
fn k13_scarce_memory_is_taken_back_from_logins_that_are_never_finished() {
    run_test(async {
        let node = Node::start(1);
        node.policy.send_replace(with_user("ann"));
        let properties = PropertiesBuilder::new().text(PropertyId::AuthenticationMethod, SCRAM_METHOD);
        let properties = (0..4).fold(properties, |properties, _| properties.user("large", &"x".repeat(60_000)));
        let mut silent = Vec::new();
        for _ in 0..5 {
            let mut client = node.open(0).await;
            client.send(connect(&properties, None)).await;
            assert_eq!(client.receive().await[0], 0xf0, "AUTH");
            silent.push(client);
        }
        node.memory.set(4_000_000, 5_000_000);
        tokio::time::sleep(std::time::Duration::from_secs(3)).await;
        assert_eq!(node.counters(0).await.disconnected_memory, 3);
    });
}

#[test]
fn k13_a_node_with_many_bytes_of_filters_keeps_room_for_sessions_with_few() {
    run_test(async {
        let node = Node::start(1);
        // An eighth of it is for filters.
        node.memory.set(300_000, 8 * 100_000);
        let long = |number: u32| format!("{number:04000}");
        for round in 0..2 {
            let mut greedy = node.connect(0, Version::V5, "greedy").await;
            for number in 0..30 {
                let filter = if number % 2 == 0 { long(number) } else { format!("$share/g/{}", long(number)) };
                greedy.subscribe(&filter, QoS::AtMostOnce, if number < 25 { 0 } else { 0x97 }).await;
            }
            let mut modest = node.connect(0, Version::V5, &format!("modest {round}")).await;
            modest.subscribe("short", QoS::AtMostOnce, 0).await;
            // Its bytes are free again when it has gone.
            drop(greedy);
            modest.expect_nothing().await;
        }
        node.memory.set(100_000, 8 * 100_000);
        let mut gateway = node.connect(0, Version::V5, "gateway").await;
        for number in 0..30 {
            gateway.subscribe(&long(number), QoS::AtMostOnce, 0).await;
        }
        node.memory.set(500_000, 8 * 100_000);
        let mut one_of_many = node.connect(0, Version::V5, "one of many").await;
        one_of_many.subscribe(&long(0), QoS::AtMostOnce, 0x97).await;
        one_of_many.subscribe("short", QoS::AtMostOnce, 0).await;
    });
}

#[test]
fn what_waits_from_an_ended_subscription_is_not_delivered_once_it_is_revoked() {
    run_test(async {
        let node = Node::with_limits(1, ClientLimits { in_flight_max: 1, ..ClientLimits::default() });
        let mut reader = node.connect(0, Version::V5, "reader").await;
        reader.subscribe("secret", QoS::AtLeastOnce, 1).await;
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        for packet_id in 1..=2 {
            publisher.publish(QoS::AtLeastOnce, packet_id, "secret", "x").await;
        }
        reader.expect_publish().await;
        let mut filters = Vec::new();
        UnsubscribeFilters::append(&mut filters, "secret");
        let (properties, filters) = (Properties::default(), UnsubscribeFilters::built(&filters));
        reader.send(Packet::Unsubscribe(Unsubscribe { packet_id: 2, properties, filters })).await;
        reader.receive().await;
        let acl = Some(Arc::new(Acl::parse("topic readwrite public\n").unwrap()));
        node.policy.send_replace(Arc::new(Policy { acl, ..Policy::default() }));
        reader.expect_disconnect(0x87).await;
    });
}
