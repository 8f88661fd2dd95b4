use mqtt_model::message::{Message, MessageFields, QoS, Subscription, SubscriptionOptions};
use mqtt_model::protocol::{
    Packet, Properties, PropertiesBuilder, PropertyId, Publish, Unsubscribe, UnsubscribeFilters, Version, decode,
};
use mqtt_shard::bus::{ToCluster, ToWorker};
use mqtt_shard::{Ack, Delivery, Outcome, Skip};

use super::fixture::*;
use crate::limits::UNKNOWN_FILTERS_MAX;

const Q0: QoS = QoS::AtMostOnce;
const Q1: QoS = QoS::AtLeastOnce;

fn delivery(seq: u64, dup: bool) -> Delivery {
    Delivery {
        seq,
        message: Message::new(MessageFields {
            topic: "a".into(),
            payload: seq.to_string().into(),
            qos: Q1,
            ..Default::default()
        })
        .into(),
        qos: Q1,
        retain: false,
        dup,
        received: false,
        identifiers: Vec::new(),
    }
}

async fn connect(node: &Node, worker: u16, client_id: &str) -> Client {
    let mut client = node.open(worker).await;
    let hour = PropertiesBuilder::new().int(PropertyId::SessionExpiryInterval, 3600);
    client.connect_with(Version::V5, client_id, false, &hour).await;
    client
}

fn acks(told: &[ToCluster]) -> Vec<Ack> {
    let acks = told.iter().filter_map(|what| match what {
        ToCluster::Acknowledge { acks, .. } => Some(acks.clone()),
        _ => None,
    });
    acks.flatten().collect()
}

#[test]
fn deliveries_go_out_under_their_queue_numbers_and_are_acknowledged_by_them() {
    run_test(async {
        let node = Node::start(1);
        let mut client = connect(&node, 0, "client").await;
        client.receive().await;
        let (connection, epoch) = node.holder("client");
        let deliver = |epoch, deliveries| ToWorker::Deliver { connection, epoch, deliveries };
        node.command(0, deliver(epoch, vec![delivery(70_000, true), delivery(70_001, false)]));
        node.command(0, deliver(epoch - 1, vec![delivery(1, false)]));
        node.command(0, deliver(epoch, vec![delivery(70_001, false), delivery(70_002, false)]));
        for seq in 70_000..=70_002 {
            let received = client.receive().await;
            let Ok(Some((Packet::Publish(publish), _))) = decode(&received, Version::V5, 1000) else { panic!() };
            assert_eq!(publish.packet_id, Delivery::packet_id(seq));
            assert_eq!((publish.payload, publish.dup), (seq.to_string().as_bytes(), seq == 70_000));
        }
        client.expect_nothing().await;
        for seq in [70_001, 70_000, 70_001] {
            client.send(puback(Delivery::packet_id(seq))).await;
        }
        client.expect_nothing().await;
        assert_eq!(acks(&node.cluster.borrow().told), [Ack::Done(70_001), Ack::Done(70_000)]);
        node.command(0, ToWorker::Attach { connection, client_id: "client".into(), epoch });
        node.command(0, ToWorker::Attach { connection, client_id: "client".into(), epoch: epoch + 1 });
        let mut attached = Vec::new();
        node.until("both are answered", |cluster| {
            attached = cluster
                .told
                .iter()
                .filter_map(|what| match what {
                    ToCluster::Attached { epoch, sent_to, .. } => Some((*epoch, *sent_to)),
                    _ => None,
                })
                .collect();
            attached.len() == 2
        })
        .await;
        assert_eq!(attached, [(epoch, 70_002), (0, 0)]);
        drop(client);
        node.until(
            "the close names what was sent",
            |cluster| matches!(cluster.told.last(), Some(ToCluster::Close(close)) if close.sent_to == 70_002),
        )
        .await;
    });
}

#[test]
fn suback_waits_for_the_shard_and_a_refused_filter_is_taken_back() {
    run_test(async {
        let node = Node::start(1);
        node.cluster.borrow_mut().holds_subscribes = true;
        let mut client = connect(&node, 0, "client").await;
        client.receive().await;
        let mut bytes = Vec::new();
        let mut filters = Vec::new();
        for filter in ["a", "b/#/c", "b"] {
            let options = SubscriptionOptions { qos: Q1, ..Default::default() };
            mqtt_model::protocol::SubscribeFilters::append(&mut filters, filter, options);
        }
        Packet::Subscribe(mqtt_model::protocol::Subscribe {
            packet_id: 5,
            properties: Default::default(),
            filters: mqtt_model::protocol::SubscribeFilters::built(&filters),
        })
        .encode(Version::V5, &mut bytes);
        client.send_bytes(&bytes).await;
        client.expect_nothing().await;
        let mut asked = None;
        node.until("the shard is asked", |cluster| {
            asked = cluster.told.iter().find_map(|what| match what {
                ToCluster::Subscribe { connection, token, subscriptions, .. } => {
                    Some((*connection, *token, subscriptions.len()))
                }
                _ => None,
            });
            asked.is_some()
        })
        .await;
        let (connection, token, count) = asked.unwrap();
        assert_eq!(count, 2);
        let outcome = Outcome::Codes(vec![1, 0x97]);
        node.command(0, ToWorker::Subscribed { connection, token, outcome });
        let suback = client.receive().await;
        assert_eq!((&suback[2..4], &suback[suback.len() - 3..]), (&[0, 5][..], &[1, 0x8f, 0x97][..]), "{suback:02x?}");
        assert_eq!(node.counters(0).await.refused_subscriptions_max, 1);
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        publisher.publish(Q0, 0, "b", "not subscribed").await;
        publisher.publish(Q0, 0, "a", "subscribed").await;
        client.expect_payload("subscribed").await;
    });
}

#[test]
fn only_what_is_effectively_qos_0_is_served_past_the_shard() {
    run_test(async {
        let node = Node::start(2);
        let mut client = connect(&node, 1, "client").await;
        client.receive().await;
        client.subscribe("one", Q1, 1).await;
        client.subscribe("zero", Q0, 0).await;
        client.subscribe("zero/#", Q1, 1).await;
        for worker in [0, 1] {
            let mut publisher = node.connect(worker, Version::V5, "publisher").await;
            publisher.publish(Q1, 1, "one", "by its shard").await;
            publisher.publish(Q0, 0, "one", "a").await;
            publisher.publish(Q1, 2, "zero", "by its shard").await;
            publisher.publish(Q0, 0, "zero", "b").await;
            client.expect_payload("a").await;
            client.expect_payload("b").await;
            client.expect_nothing().await;
        }
    });
}

#[test]
fn a_session_that_goes_on_gets_connack_once_routed_and_then_what_waited() {
    run_test(async {
        let node = Node::start(2);
        node.cluster.borrow_mut().next_opened = Some(Outcome::Opened {
            epoch: 9,
            session_present: true,
            subscriptions: vec![Subscription { filter: "a".into(), options: SubscriptionOptions::default() }],
            retained_backlog: Vec::new(),
        });
        let mut client = connect(&node, 1, "client").await;
        node.until("the session is opened", |cluster| {
            cluster.told.iter().any(|what| matches!(what, ToCluster::Open(_)))
        })
        .await;
        let (connection, epoch) = node.holder("client");
        node.command(1, ToWorker::Deliver { connection, epoch, deliveries: vec![delivery(4, true)] });
        let connack = client.receive().await;
        assert_eq!(connack[..1], [0x20]);
        assert_eq!(connack[2..4], [1, 0]);
        assert_eq!(client.expect_publish().await, (Delivery::packet_id(4), "4".to_owned()));
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        publisher
            .send(Packet::Publish(Publish {
                dup: false,
                qos: Q0,
                retain: false,
                topic: "a",
                packet_id: 0,
                properties: Default::default(),
                payload: b"routed",
            }))
            .await;
        client.expect_payload("routed").await;
    });
}

#[test]
fn a_session_without_expiry_that_was_found_is_the_shards_too() {
    run_test(async {
        let node = Node::start(1);
        node.cluster.borrow_mut().next_opened = Some(Outcome::Opened {
            epoch: 3,
            session_present: true,
            subscriptions: Vec::new(),
            retained_backlog: Vec::new(),
        });
        let mut client = node.open(0).await;
        client.connect_with(Version::V5, "client", false, &PropertiesBuilder::new()).await;
        client.receive().await;
        client.subscribe("a", Q1, 1).await;
        assert!(node.cluster.borrow().told.iter().any(|what| matches!(what, ToCluster::Subscribe { .. })));
    });
}

/// The last message that the cluster received.
fn published(node: &Node) -> Message {
    let cluster = node.cluster.borrow();
    let message = cluster.told.iter().rev().find_map(|what| match what {
        ToCluster::Publish { message, .. } => Some(message.clone()),
        _ => None,
    });
    message.expect("a publish")
}

/// Sends SUBSCRIBE and waits until the shard is asked; returns the token.
async fn asked_to_subscribe(node: &Node, client: &mut Client, filter: &str, qos: QoS) -> u32 {
    let before = node.cluster.borrow().told.len();
    let mut filters = Vec::new();
    mqtt_model::protocol::SubscribeFilters::append(
        &mut filters,
        filter,
        SubscriptionOptions { qos, ..Default::default() },
    );
    let filters = mqtt_model::protocol::SubscribeFilters::built(&filters);
    let properties = Default::default();
    client.send(Packet::Subscribe(mqtt_model::protocol::Subscribe { packet_id: 9, properties, filters })).await;
    let mut token = None;
    node.until("the shard is asked", |cluster| {
        token = cluster.told[before..].iter().find_map(|what| match what {
            ToCluster::Subscribe { token, .. } => Some(*token),
            _ => None,
        });
        token.is_some()
    })
    .await;
    token.unwrap()
}

#[test]
fn while_a_subscription_moves_to_the_shard_each_message_is_sent_once_by_the_way_it_comes_first() {
    run_test(async {
        let node = Node::start(2);
        let mut client = connect(&node, 0, "client").await;
        client.receive().await;
        client.subscribe("fm/#", Q0, 0).await;
        let mut publisher = node.connect(1, Version::V5, "publisher").await;
        node.route(mqtt_shard::bus::RouteOwner::Shard(mqtt_model::identity::ShardId(0)), "fm/1");
        let (connection, epoch) = node.holder("client");
        let mut publish = async |payload: &str| {
            publisher.publish(Q1, 1, "fm/1", payload).await;
            publisher.expect(puback(1)).await;
            published(&node)
        };
        let queued = |seq, message: Message| ToWorker::Deliver {
            connection,
            epoch,
            deliveries: vec![Delivery { message: message.into(), ..delivery(seq, false) }],
        };
        node.cluster.borrow_mut().holds_subscribes = true;
        node.cluster.borrow_mut().holds_arrivals = true;
        let token = asked_to_subscribe(&node, &mut client, "fm/1", Q1).await;
        let first = publish("before it is stored").await;
        client.expect_payload("before it is stored").await;
        node.command(0, ToWorker::Subscribed { connection, token, outcome: Outcome::Codes(vec![1]) });
        let second = publish("before all has arrived").await;
        client.expect_payload("before all has arrived").await;
        node.command(0, queued(1, second));
        let third = Message::new(MessageFields {
            serial: first.serial ^ 1,
            payload: "queued first".into(),
            ..first.into_fields()
        });
        node.command(0, queued(2, third));
        let (packet_id, payload) = client.expect_publish().await;
        assert_eq!((packet_id, payload.as_str()), (Delivery::packet_id(2), "queued first"));
        client.expect_nothing().await;
        assert_eq!(acks(&node.cluster.borrow().told), [Ack::Skipped(1, Skip::Duplicate)], "it was sent already");
        node.command(0, ToWorker::Arrived { connection, token });
        assert_eq!(client.receive().await[0], 0x90);
        publish("the shard's").await;
        client.expect_nothing().await;
    });
}

#[test]
fn while_a_subscription_moves_to_the_worker_the_shard_is_told_when_all_before_has_arrived() {
    run_test(async {
        let node = Node::start(1);
        let mut client = connect(&node, 0, "client").await;
        client.receive().await;
        client.subscribe("fm/1", Q1, 1).await;
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        node.route(mqtt_shard::bus::RouteOwner::Shard(mqtt_model::identity::ShardId(0)), "fm/1");
        let (connection, epoch) = node.holder("client");
        node.cluster.borrow_mut().holds_arrivals = true;
        let mut filters = Vec::new();
        mqtt_model::protocol::SubscribeFilters::append(&mut filters, "fm/1", SubscriptionOptions::default());
        let filters = mqtt_model::protocol::SubscribeFilters::built(&filters);
        let properties = Default::default();
        client.send(Packet::Subscribe(mqtt_model::protocol::Subscribe { packet_id: 9, properties, filters })).await;
        let mut token = 0;
        node.until("it is asked what has arrived", |cluster| {
            matches!(cluster.told.last(), Some(ToCluster::AwaitArrivals { token: asked, .. }) if {
                token = *asked;
                true
            })
        })
        .await;
        publisher.publish(Q1, 1, "fm/1", "live").await;
        publisher.expect(puback(1)).await;
        client.expect_payload("live").await;
        let delivery = Delivery { message: published(&node).into(), ..delivery(1, false) };
        node.command(0, ToWorker::Deliver { connection, epoch, deliveries: vec![delivery] });
        client.expect_nothing().await;
        assert_eq!(acks(&node.cluster.borrow().told), [Ack::Skipped(1, Skip::Duplicate)], "it was sent already");
        let subscribes =
            |cluster: &Cluster| cluster.told.iter().filter(|what| matches!(what, ToCluster::Subscribe { .. })).count();
        assert_eq!(subscribes(&node.cluster.borrow()), 1, "the shard goes on");
        node.command(0, ToWorker::Arrived { connection, token });
        assert_eq!(client.receive().await[0], 0x90);
        assert_eq!(subscribes(&node.cluster.borrow()), 2);
    });
}

#[test]
fn the_shard_gives_a_shared_subscription_up_once_every_node_knows_the_workers_member() {
    run_test(async {
        let node = Node::start(1);
        let mut client = connect(&node, 0, "client").await;
        client.receive().await;
        client.subscribe("$share/g/t", Q1, 1).await;
        let (connection, _) = node.holder("client");
        node.cluster.borrow_mut().holds_settlements = true;
        let mut filters = Vec::new();
        mqtt_model::protocol::SubscribeFilters::append(&mut filters, "$share/g/t", SubscriptionOptions::default());
        let filters = mqtt_model::protocol::SubscribeFilters::built(&filters);
        let properties = Default::default();
        client.send(Packet::Subscribe(mqtt_model::protocol::Subscribe { packet_id: 9, properties, filters })).await;
        let mut token = None;
        node.until("it waits for every node", |cluster| {
            let mut settles = cluster.told.iter().filter_map(|what| match what {
                ToCluster::Settle { token, .. } => Some(*token),
                _ => None,
            });
            token = settles.nth(1);
            token.is_some()
        })
        .await;
        let token = token.unwrap();
        let subscribes =
            |cluster: &Cluster| cluster.told.iter().filter(|what| matches!(what, ToCluster::Subscribe { .. })).count();
        assert_eq!(subscribes(&node.cluster.borrow()), 1, "the shard goes on");
        node.command(0, ToWorker::Settled { connection, token });
        assert_eq!(client.receive().await[0], 0x90);
        assert_eq!(subscribes(&node.cluster.borrow()), 2);
    });
}

#[test]
fn k13_of_filters_that_a_session_never_had_its_shard_hears_few() {
    run_test(async {
        let node = Node::start(1);
        let mut client = connect(&node, 0, "client").await;
        client.receive().await;
        client.subscribe("known", Q1, 1).await;
        let mut raw = Vec::new();
        for number in 0..5000 {
            UnsubscribeFilters::append(&mut raw, &number.to_string());
        }
        UnsubscribeFilters::append(&mut raw, "known");
        let filters = UnsubscribeFilters::built(&raw);
        client
            .send(Packet::Unsubscribe(Unsubscribe { packet_id: 9, properties: Properties::default(), filters }))
            .await;
        let unsuback = client.receive().await;
        assert_eq!((unsuback[0], &unsuback[unsuback.len() - 2..]), (0xb0, &[0x11, 0][..]));
        let cluster = node.cluster.borrow();
        let told = cluster.told.iter().find_map(|what| match what {
            ToCluster::Unsubscribe { filters, .. } => Some(filters),
            _ => None,
        });
        let told = told.unwrap();
        assert_eq!((told.len(), told.last().map(|filter| &**filter)), (UNKNOWN_FILTERS_MAX + 1, Some("known")));
    });
}
