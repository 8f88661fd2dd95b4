use std::sync::Arc;
use std::time::Duration;

use mqtt_auth::limits::ClientLimits;
use mqtt_auth::{Acl, Policy};
use mqtt_model::identity::ShardId;
use mqtt_model::message::{Message, MessageFields, QoS, SubscriptionOptions};
use mqtt_model::protocol::{Packet, Properties, PropertiesBuilder, PropertyId, Publish, Version, decode};
use mqtt_shard::bus::{Flow, ToCluster, ToWorker};
use mqtt_shard::{CloseCause, Delivery, RetainedPosition};

use super::fixture::*;
use crate::limits::{RETAINED_BEFORE_END_MS, TICK_MS};
use crate::worker::AdminRequest;

const Q0: QoS = QoS::AtMostOnce;
const Q1: QoS = QoS::AtLeastOnce;

fn retained(topic: &str, qos: QoS) -> Message {
    let payload = format!("retained of {topic}").into();
    Message::new(MessageFields {
        topic: topic.into(),
        payload,
        qos,
        retain: true,
        publisher: "somebody".into(),
        ..Default::default()
    })
}

fn place(after: &str) -> Option<RetainedPosition> {
    Some(RetainedPosition { shard: ShardId(0), after: Some(after.into()) })
}

/// Prepares the answers to the next requests for retained messages.
fn offer(node: &Node, pieces: impl IntoIterator<Item = (Vec<Message>, Option<RetainedPosition>)>) {
    node.cluster.borrow_mut().retained.extend(pieces);
}

fn questions(node: &Node) -> Vec<(String, RetainedPosition)> {
    let cluster = node.cluster.borrow();
    let questions = cluster.told.iter().filter_map(|what| match what {
        ToCluster::ReadRetained { filter, place, .. } => Some((filter.to_string(), place.clone())),
        _ => None,
    });
    questions.collect()
}

async fn receive_publish(client: &mut Client) -> (String, bool, QoS, u16) {
    let received = client.receive().await;
    match decode(&received, client.version, usize::MAX) {
        Ok(Some((Packet::Publish(publish), _))) => {
            (publish.topic.to_owned(), publish.retain, publish.qos, publish.packet_id)
        }
        other => panic!("{other:?}"),
    }
}

/// Publishes with RETAIN.
async fn publish_retained(client: &mut Client, qos: QoS, topic: &str, payload: &[u8]) {
    let packet_id = if qos == Q0 { 0 } else { 9 };
    let properties = Properties::default();
    client
        .send(Packet::Publish(Publish { dup: false, qos, retain: true, topic, packet_id, properties, payload }))
        .await;
}

async fn connect_persistent(node: &Node, client_id: &str) -> Client {
    let mut client = node.open(0).await;
    let hour = PropertiesBuilder::new().int(PropertyId::SessionExpiryInterval, 3600);
    client.connect_with(Version::V5, client_id, true, &hour).await;
    client.receive().await;
    client
}

#[test]
fn retained_messages_follow_the_suback_with_retain_set_at_the_lower_qos() {
    run_test(async {
        let node = Node::start(1);
        offer(&node, [(vec![retained("a", Q1)], place("a")), (vec![retained("b", Q0)], None)]);
        let mut client = node.connect(0, Version::V5, "client").await;
        client.subscribe("#", Q1, 1).await;
        assert_eq!(receive_publish(&mut client).await, ("a".to_owned(), true, Q1, 2));
        assert_eq!(receive_publish(&mut client).await, ("b".to_owned(), true, Q0, 0));
        client.expect_nothing().await;
        let after_a = place("a").unwrap();
        assert_eq!(questions(&node), [("#".to_owned(), RetainedPosition::default()), ("#".to_owned(), after_a)]);
        let mut client = node.connect(0, Version::V3_1_1, "old").await;
        offer(&node, [(vec![retained("a", Q1)], None)]);
        client.subscribe("a", Q0, 0).await;
        assert_eq!(receive_publish(&mut client).await, ("a".to_owned(), true, Q0, 0));
    });
}

#[test]
fn retain_handling_says_when_they_are_sent() {
    run_test(async {
        let node = Node::start(1);
        let mut client = node.connect(0, Version::V5, "client").await;
        let mut subscribe = async |retain_handling, asked: usize| {
            let options = SubscriptionOptions { retain_handling, ..Default::default() };
            client.subscribe_with("a", options, 0).await;
            client.expect_nothing().await;
            assert_eq!(questions(&node).len(), asked, "retain handling {retain_handling}");
        };
        subscribe(2, 0).await;
        subscribe(1, 0).await;
        subscribe(0, 1).await;
        subscribe(0, 2).await;
        let mut other = node.connect(0, Version::V5, "other").await;
        let options = SubscriptionOptions { retain_handling: 1, ..Default::default() };
        other.subscribe_with("a", options, 0).await;
        other.expect_nothing().await;
        assert_eq!(questions(&node).len(), 3, "new to this session");
    });
}

/// Regression test for LabOverWire/mqtt-lib#113, vernemq/vernemq#1288: retained messages come without the subscription
/// identifier.
#[test]
fn no_local_and_identifiers_hold_for_retained_messages_too() {
    run_test(async {
        let node = Node::start(1);
        let mut client = node.connect(0, Version::V5, "somebody").await;
        offer(&node, [(vec![retained("a", Q0)], None)]);
        client.subscribe_with("a", SubscriptionOptions { no_local: true, ..Default::default() }, 0).await;
        client.expect_nothing().await;
        offer(&node, [(vec![retained("a", Q0)], None)]);
        client.subscribe_with("a", SubscriptionOptions { identifier: Some(9), ..Default::default() }, 0).await;
        let received = client.receive().await;
        let Ok(Some((Packet::Publish(publish), _))) = decode(&received, Version::V5, 1000) else { panic!() };
        assert_eq!(publish.properties.int(PropertyId::SubscriptionIdentifier), Some(9));
    });
}

#[test]
fn what_is_published_with_retain_goes_to_be_kept_and_to_subscribers_as_they_asked() {
    run_test(async {
        let node = Node::start(1);
        let mut client = node.connect(0, Version::V5, "client").await;
        let mut keeper = node.connect(0, Version::V5, "keeper").await;
        client.subscribe("a", Q0, 0).await;
        keeper.subscribe_with("a", SubscriptionOptions { retain_as_published: true, ..Default::default() }, 0).await;
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        for (qos, payload) in [(Q1, &b"x"[..]), (Q0, b"")] {
            publish_retained(&mut publisher, qos, "a", payload).await;
            assert_eq!(receive_publish(&mut client).await, ("a".to_owned(), false, Q0, 0));
            assert_eq!(receive_publish(&mut keeper).await, ("a".to_owned(), true, Q0, 0));
        }
        publisher.expect(puback(9)).await;
        publisher.expect_nothing().await;
        let cluster = node.cluster.borrow();
        let told =
            cluster.told.iter().filter(|what| matches!(what, ToCluster::Publish { message, .. } if message.retain));
        assert_eq!(told.count(), 2, "nobody else wants it, but it must be kept");
    });
}

#[test]
fn a_newer_message_is_not_followed_by_the_retained_one_of_before() {
    run_test(async {
        let node = Node::start(1);
        let mut client = node.connect(0, Version::V5, "client").await;
        node.cluster.borrow_mut().holds_retained = true;
        client.subscribe("#", Q0, 0).await;
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        publish_retained(&mut publisher, Q0, "a", b"newer").await;
        publisher.expect_nothing().await;
        answer_read(&node, vec![retained("a", Q0), retained("b", Q0)]);
        assert_eq!(receive_publish(&mut client).await.0, "b");
        client.expect_payload("newer").await;
        client.expect_nothing().await;
    });
}

fn publishes(node: &Node) -> usize {
    node.cluster.borrow().told.iter().filter(|what| matches!(what, ToCluster::Publish { .. })).count()
}

#[test]
fn k6_only_a_publish_that_replaces_an_unread_retained_message_waits_and_only_so_long() {
    run_test(async {
        let node = Node::start(1);
        node.cluster.borrow_mut().holds_retained = true;
        let mut client = node.connect(0, Version::V5, "client").await;
        client.subscribe("cmd/#", Q0, 0).await;
        let begun = tokio::time::Instant::now();
        client.publish(Q0, 0, "cmd/live", "x").await;
        publish_retained(&mut client, Q0, "state", b"x").await;
        client.expect_nothing().await;
        assert_eq!((publishes(&node), begun.elapsed().as_secs()), (1, 0));
        publish_retained(&mut client, Q0, "cmd/a", b"").await;
        publish_retained(&mut client, Q0, "cmd/b", b"").await;
        node.until("the wait ends", |cluster| matches!(cluster.told.last(), Some(ToCluster::Publish { message, .. }) if &*message.topic == "cmd/b")).await;
        assert_eq!(
            (publishes(&node), begun.elapsed().as_secs()),
            (3, crate::limits::RETAINED_BEFORE_PUBLISH_MS / 1000)
        );
    });
}

#[test]
fn k6_while_a_publish_waits_retained_messages_are_read_without_acknowledgements_until_the_backlog_is_half_full() {
    for (pages, read) in [(3, 3), (9, 6)] {
        run_test(async {
            let limits = ClientLimits { in_flight_max: 1, waiting_items_max: 10, ..ClientLimits::default() };
            let node = Node::with_limits(1, limits);
            let mut client = node.connect(0, Version::V5, "client").await;
            let page = |number: usize| (vec![retained(&number.to_string(), Q1)], place("x").filter(|_| number < pages));
            offer(&node, (1..=pages).map(page));
            client.subscribe("+", Q1, 1).await;
            let begun = tokio::time::Instant::now();
            publish_retained(&mut client, Q0, "a", b"x").await;
            let is_publish = |what: &ToCluster| matches!(what, ToCluster::Publish { .. });
            node.until("the wait ends", |cluster| cluster.told.iter().any(is_publish)).await;
            assert_eq!((questions(&node).len(), begun.elapsed().as_secs()), (read, 0));
        });
    }
}

/// Answers the last request for retained messages with the last page.
fn answer_read(node: &Node, messages: Vec<Message>) {
    let (connection, token) = node.cluster.borrow().last_read.unwrap();
    node.command(0, ToWorker::Retained { connection, token, messages, next: None });
}

#[test]
fn k8_live_messages_of_a_new_subscription_wait_for_its_retained_ones_and_keep_their_order() {
    run_test(async {
        let node = Node::start(1);
        let mut client = node.connect(0, Version::V5, "client").await;
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        client.subscribe("old", Q0, 0).await;
        client.expect_nothing().await;
        node.cluster.borrow_mut().holds_retained = true;
        client.subscribe("new/#", Q0, 0).await;
        for topic in ["old", "new/live", "old"] {
            publisher.publish(Q0, 0, topic, topic).await;
        }
        client.expect_payload("old").await;
        client.expect_nothing().await;
        answer_read(&node, vec![retained("new/a", Q0)]);
        for topic in ["new/a", "new/live", "old"] {
            assert_eq!(receive_publish(&mut client).await.0, topic);
        }
    });
}

#[test]
fn k9_live_messages_wait_for_retained_ones_only_so_long_and_only_so_many() {
    run_test(async {
        let node = Node::with_limits(1, ClientLimits { waiting_items_max: 10, ..ClientLimits::default() });
        node.cluster.borrow_mut().holds_retained = true;
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        for (count, seconds) in [(4, mqtt_model::limits::RETAINED_FIRST_MS / 1000), (5, 0), (100, 0)] {
            let mut client = node.connect(0, Version::V5, "client").await;
            client.subscribe("#", Q0, 0).await;
            let begun = tokio::time::Instant::now();
            for number in 0..count {
                publisher.publish(Q0, 0, "live", &number.to_string()).await;
            }
            for number in 0..count {
                client.expect_payload(&number.to_string()).await;
            }
            assert_eq!(begun.elapsed().as_secs(), seconds, "{count} messages");
            answer_read(&node, vec![retained("a", Q0)]);
            assert_eq!(receive_publish(&mut client).await.0, "a");
        }
    });
}

/// Has the shard of `client` deliver a message: a live one, or the copy of a retained one.
fn deliver(node: &Node, seq: u64, message: Message, is_live: bool) {
    let (connection, epoch) = node.holder("client");
    let message = Message::new(MessageFields { serial: is_live.into(), ..message.into_fields() }).into();
    let identifiers = Vec::new();
    let delivery = Delivery { seq, message, qos: Q1, retain: !is_live, dup: false, received: false, identifiers };
    node.command(0, ToWorker::Deliver { connection, epoch, deliveries: vec![delivery] });
}

#[test]
fn the_messages_of_a_persistent_queue_are_sent_in_the_order_of_their_numbers() {
    run_test(async {
        let node = Node::start(1);
        let mut client = connect_persistent(&node, "client").await;
        offer(&node, [(vec![retained("a", Q1)], None)]);
        client.subscribe("#", Q1, 1).await;
        node.until("it is queued", |cluster| matches!(cluster.told.last(), Some(ToCluster::Enqueue { .. }))).await;
        let begun = tokio::time::Instant::now();
        deliver(&node, 1, retained("1", Q1), true);
        deliver(&node, 2, retained("a", Q1), false);
        for topic in ["1", "a"] {
            assert_eq!(receive_publish(&mut client).await.0, topic);
        }
        assert_eq!(begun.elapsed().as_secs(), 0);
    });
}

#[test]
fn k8_a_retained_message_does_not_pass_a_queued_one_of_its_topic() {
    run_test(async {
        let node = Node::start(1);
        node.cluster.borrow_mut().holds_retained = true;
        let mut client = connect_persistent(&node, "client").await;
        client.subscribe("#", Q1, 1).await;
        deliver(&node, 1, retained("a", Q1), true);
        assert!(client.is_silent().await);
        answer_read(&node, vec![retained("a", Q0)]);
        assert_eq!(receive_publish(&mut client).await.2, Q1);
        assert_eq!(receive_publish(&mut client).await.2, Q0);
    });
}

#[test]
fn a_client_that_does_not_acknowledge_is_not_handed_more() {
    run_test(async {
        let limits = ClientLimits { in_flight_max: 2, ..ClientLimits::default() };
        let node = Node::with_limits(1, limits);
        let mut client = node.connect(0, Version::V5, "client").await;
        let piece = |from: u32| (0..4).map(|number| retained(&format!("{}", from + number), Q1)).collect::<Vec<_>>();
        offer(&node, [(piece(0), place("3")), (piece(4), None)]);
        client.subscribe("+", Q1, 1).await;
        for number in 0..8 {
            let (topic, _, _, packet_id) = receive_publish(&mut client).await;
            assert_eq!(topic, number.to_string());
            assert_eq!(questions(&node).len(), if number < 3 { 1 } else { 2 }, "at {number}");
            if number < 1 {
                continue;
            }
            client.send(puback(packet_id)).await;
        }
    });
}

#[test]
fn a_persistent_session_gets_them_by_its_queue_and_waits_for_room_there() {
    run_test(async {
        let node = Node::start(1);
        let mut client = connect_persistent(&node, "client").await;
        node.cluster.borrow_mut().has_no_room = true;
        let piece = || (vec![retained("a", Q1), retained("b", Q0)], None);
        offer(&node, [piece(), piece()]);
        client.subscribe("#", Q1, 1).await;
        assert_eq!(receive_publish(&mut client).await.0, "b");
        node.until("it is tried", |cluster| matches!(cluster.told.last(), Some(ToCluster::Enqueue { .. }))).await;
        node.cluster.borrow_mut().has_no_room = false;
        let enqueued = |cluster: &mut Cluster| {
            let enqueues = cluster.told.iter().filter_map(|what| match what {
                ToCluster::Enqueue { messages, filter, next: None, .. } => Some((filter.clone(), messages.len())),
                _ => None,
            });
            enqueues.collect::<Vec<_>>() == [("#".into(), 1), ("#".into(), 1)]
        };
        node.until("it is tried again", enqueued).await;
    });
}

#[test]
fn k13_large_pages_go_to_the_shards_one_at_a_time_and_seldom_if_they_are_refused() {
    run_test(async {
        let node = Node::start(1);
        node.cluster.borrow_mut().has_no_room = true;
        let bytes = crate::limits::PUBLISH_WINDOW_BYTES;
        let large = Message::new(MessageFields { payload: vec![0; bytes].into(), ..retained("a", Q1).into_fields() });
        offer(&node, std::iter::repeat_n((vec![large], None), 100));
        let mut clients = Vec::new();
        for number in 0..10 {
            clients.push(connect_persistent(&node, &number.to_string()).await);
            clients[number].subscribe("#", Q1, 1).await;
        }
        let pages =
            |cluster: &Cluster| cluster.told.iter().filter(|what| matches!(what, ToCluster::Enqueue { .. })).count();
        for taken in 1..=10 {
            node.until("the next page is sent", |cluster| pages(cluster) == taken).await;
            node.command(0, ToWorker::Credit { flow: Flow::Acknowledged, bytes: bytes + 1 });
        }
        let asked = questions(&node).len();
        for client in &mut clients {
            client.send(Packet::PingReq).await;
        }
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        assert!((1..=3).contains(&(questions(&node).len() - asked)), "{} after {asked}", questions(&node).len());
    });
}

/// Resumes a session that is owed the retained messages of `#` after `m`, and returns how many of them go to its queue.
async fn resume_reading(node: &Node) -> usize {
    let options = SubscriptionOptions { qos: Q1, ..Default::default() };
    node.cluster.borrow_mut().next_opened = Some(mqtt_shard::Outcome::Opened {
        epoch: 9,
        session_present: true,
        subscriptions: vec![mqtt_model::message::Subscription { filter: "#".into(), options }],
        retained_backlog: vec![("#".into(), place("m").unwrap())],
    });
    let mut client = node.connect_persistent(0, Version::V5, "client").await;
    node.until("it reads", |cluster| enqueued(cluster).is_some()).await;
    assert!(client.is_silent().await);
    enqueued(&node.cluster.borrow()).unwrap()
}

fn enqueued(cluster: &Cluster) -> Option<usize> {
    cluster.told.iter().find_map(|what| match what {
        ToCluster::Enqueue { messages, .. } => Some(messages.len()),
        _ => None,
    })
}

#[test]
fn a_session_that_goes_on_goes_on_reading() {
    run_test(async {
        let node = Node::start(1);
        resume_reading(&node).await;
        assert_eq!(questions(&node), [("#".to_owned(), place("m").unwrap())]);
    });
}

#[test]
fn k21_what_a_suspended_subscription_is_owed_goes_to_its_shard_and_not_to_its_client() {
    run_test(async {
        let node = Node::start(1);
        let acl = Some(Arc::new(Acl::parse("topic write #").unwrap()));
        node.policy.send_replace(Arc::new(Policy { acl, ..Policy::default() }));
        offer(&node, [(vec![retained("n", Q1), retained("o", Q0)], None)]);
        assert_eq!(resume_reading(&node).await, 1);
    });
}

#[test]
fn k8_the_end_of_a_connection_waits_until_the_retained_messages_are_queued_and_only_so_long() {
    let events = [("answer", Some(1)), ("takeover", Some(1)), ("stop", None), ("nothing", None)];
    let causes = [CloseCause::Normal, CloseCause::WithWill];
    for (cause, (event, queued)) in causes.into_iter().flat_map(|cause| events.map(|event| (cause, event))) {
        run_test(async {
            let node = Node::start(1);
            node.cluster.borrow_mut().holds_retained = true;
            let mut client = connect_persistent(&node, "client").await;
            client.subscribe("#", Q1, 1).await;
            let begun = tokio::time::Instant::now();
            if cause == CloseCause::Normal {
                client.send_bytes(&[0xe0, 0]).await;
            }
            drop(client);
            // The paused clock moves only once the worker has nothing left to do.
            tokio::time::sleep(Duration::from_millis(1)).await;
            match event {
                "answer" => answer_read(&node, vec![retained("a", Q1)]),
                "takeover" => {
                    drop(connect_persistent(&node, "client").await);
                    answer_read(&node, vec![retained("a", Q1)]);
                }
                "stop" => node.command(0, ToWorker::Drain { rate: 1_000, has_peers: false }),
                _ => {}
            }
            let is_end = |what: &ToCluster| matches!(what, ToCluster::Close(close) if close.cause == cause);
            node.until("it ends", |cluster| cluster.told.iter().any(is_end)).await;
            assert_eq!(enqueued(&node.cluster.borrow()), queued, "{cause:?}, {event}");
            let has_waited = begun.elapsed().as_millis() as u64 >= RETAINED_BEFORE_END_MS - TICK_MS;
            assert_eq!(has_waited, event == "nothing", "{cause:?}, {event}");
        });
    }
}

#[test]
fn who_subscribes_to_sys_gets_the_last_report_as_if_it_were_retained() {
    run_test(async {
        let node = Node::start(1);
        let report = async |payload: &'static str| {
            let message = |topic: &str| {
                Message::new(MessageFields { topic: topic.into(), payload: payload.into(), ..Default::default() })
            };
            let messages = vec![message("$SYS/broker/a"), message("$SYS/broker/b/c")];
            node.workers[0].admin_requests.send(AdminRequest::Report(messages)).await.unwrap();
        };
        report("old").await;
        report("new").await;
        let (a, c) = (("$SYS/broker/a".to_owned(), true, Q0, 0), ("$SYS/broker/b/c".to_owned(), true, Q0, 0));
        for mut client in [node.connect(0, Version::V5, "client").await, connect_persistent(&node, "kept").await] {
            let mut subscribe = async |filter, retain_handling, qos| {
                let options = SubscriptionOptions { qos, retain_handling, identifier: Some(7), ..Default::default() };
                client.subscribe_with(filter, options, qos as u8).await;
                let mut got = Vec::new();
                client.send(Packet::PingReq).await;
                loop {
                    let received = client.receive().await;
                    match decode(&received, Version::V5, usize::MAX) {
                        Ok(Some((Packet::Publish(publish), _))) => {
                            assert_eq!(publish.payload, b"new");
                            assert_eq!(publish.properties.int(PropertyId::SubscriptionIdentifier), Some(7));
                            got.push((publish.topic.to_owned(), publish.retain, publish.qos, publish.packet_id));
                        }
                        other => break assert!(matches!(other, Ok(Some((Packet::PingResp, _)))), "{other:?}"),
                    }
                }
                got
            };
            assert_eq!(subscribe("$SYS/#", 2, Q0).await, []);
            assert_eq!(subscribe("$SYS/#", 1, Q0).await, [], "known");
            assert_eq!(subscribe("$SYS/#", 0, Q1).await, [a.clone(), c.clone()]);
            assert_eq!(subscribe("$SYS/broker/+", 1, Q0).await, vec![a.clone()]);
            assert_eq!(subscribe("$SYS/broker/+/c", 0, Q0).await, vec![c.clone()]);
            assert_eq!(subscribe("$SYS/broker", 0, Q0).await, []);
            for filter in ["#", "+/broker/a", "$share/g/$SYS/#"] {
                assert_eq!(subscribe(filter, 0, Q0).await, [], "{filter}");
            }
        }
        // An existing subscriber receives the next message as usual.
        let mut client = node.connect(0, Version::V3_1_1, "old").await;
        client.subscribe("$SYS/broker/a", Q0, 0).await;
        assert_eq!(receive_publish(&mut client).await, a);
        report("newer").await;
        assert_eq!(receive_publish(&mut client).await, ("$SYS/broker/a".to_owned(), false, Q0, 0));
    });
}
