use mqtt_model::message::{Message, MessageFields, QoS, Subscription, SubscriptionOptions};
use mqtt_model::protocol::{Packet, Properties, Unsubscribe, UnsubscribeFilters, Version};
use mqtt_shard::bus::{ToCluster, ToWorker};
use mqtt_shard::{Outcome, RetainedPosition};

use super::fixture::*;

const Q1: QoS = QoS::AtLeastOnce;
const SUBACK: u8 = 0x90;

/// A device whose session has `a`, `b` and `$SYS/a` at QoS 1, and is still owed the retained messages of some filters.
async fn wake(node: &Node, owed: &[&str]) -> Client {
    let options = SubscriptionOptions { qos: Q1, ..Default::default() };
    node.cluster.borrow_mut().next_opened = Some(Outcome::Opened {
        epoch: 7,
        session_present: true,
        subscriptions: ["$SYS/a", "a", "b"].map(|filter| Subscription { filter: filter.into(), options }).into(),
        retained_backlog: owed.iter().map(|filter| ((*filter).into(), RetainedPosition::default())).collect(),
    });
    node.connect_persistent(0, Version::V5, "device").await
}

async fn tell_routes_known(node: &Node, client: &mut Client, epoch: u64) {
    node.command(0, ToWorker::RoutesKnown { connection: node.holder("device").0, epoch });
    client.expect_nothing().await;
}

async fn wake_with_known_routes(node: &Node, owed: &[&str]) -> Client {
    let mut client = wake(node, owed).await;
    tell_routes_known(node, &mut client, 7).await;
    client
}

/// What the shard of the session was asked to store.
fn entries(node: &Node) -> Vec<String> {
    let entry = |what: &ToCluster| match what {
        ToCluster::Subscribe { subscriptions, .. } => Some(format!("subscribe {}", subscriptions[0].filter)),
        ToCluster::Unsubscribe { filters, .. } => Some(format!("unsubscribe {}", filters[0])),
        ToCluster::Enqueue { filter, messages, .. } => Some(format!("enqueue {} of {filter}", messages.len())),
        _ => None,
    };
    node.cluster.borrow().told.iter().filter_map(entry).collect()
}

#[test]
fn a_repeated_subscribe_without_retained_messages_stores_nothing() {
    run_test(async {
        let node = Node::start(1);
        let mut client = wake_with_known_routes(&node, &[]).await;
        client.send_subscribe("a", Q1).await;
        client.send_subscribe("b", Q1).await;
        assert_eq!([client.receive().await[0], client.receive().await[0]], [SUBACK; 2]);
        assert!(client.is_silent().await);
        assert_eq!(entries(&node), [""; 0]);
    });
}

#[test]
fn k6_it_is_stored_unless_the_routes_are_known_and_it_changes_nothing() {
    for (epoch, filter, qos) in [(6, "a", Q1), (7, "c", Q1), (7, "a", QoS::ExactlyOnce), (7, "$SYS/a", Q1)] {
        run_test(async {
            let node = Node::start(1);
            let mut client = wake(&node, &[]).await;
            tell_routes_known(&node, &mut client, epoch).await;
            client.subscribe(filter, qos, qos as u8).await;
            assert_eq!(entries(&node)[0], format!("subscribe {filter}"));
        });
    }
}

#[test]
fn k21_it_is_stored_if_the_shard_has_restrictions() {
    run_test(async {
        let node = Node::start(1);
        let mut client = wake(&node, &[]).await;
        node.command(0, ToWorker::AskRights { connection: node.holder("device").0, epoch: 7 });
        tell_routes_known(&node, &mut client, 7).await;
        client.subscribe("a", Q1, 1).await;
        assert_eq!(entries(&node)[0], "subscribe a");
    });
}

#[test]
fn k8_a_retained_message_is_owed_in_the_shard_before_suback_and_is_read_again() {
    run_test(async {
        let node = Node::start(1);
        let mut client = wake_with_known_routes(&node, &[]).await;
        let message = Message::new(MessageFields { topic: "a".into(), qos: Q1, retain: true, ..Default::default() });
        node.cluster.borrow_mut().retained.extend([(vec![message.clone()], None), (vec![message], None)]);
        client.subscribe("a", Q1, 1).await;
        assert!(client.is_silent().await);
        assert_eq!(entries(&node), ["subscribe a", "enqueue 1 of a"]);
    });
}

#[test]
fn it_ends_the_read_that_an_earlier_connection_has_left_in_the_shard() {
    run_test(async {
        let node = Node::start(1);
        node.cluster.borrow_mut().holds_retained = true;
        let mut client = wake_with_known_routes(&node, &["a"]).await;
        node.cluster.borrow_mut().holds_retained = false;
        client.subscribe("a", Q1, 1).await;
        assert_eq!(entries(&node), ["enqueue 0 of a"]);
    });
}

#[test]
fn a_search_without_an_answer_does_not_hold_up_suback_for_long() {
    run_test(async {
        let node = Node::start(1);
        let mut client = wake_with_known_routes(&node, &[]).await;
        node.cluster.borrow_mut().holds_retained = true;
        let began = tokio::time::Instant::now();
        client.subscribe("a", Q1, 1).await;
        assert!(began.elapsed().as_millis() <= 2 * u128::from(crate::limits::REPETITION_MS), "{:?}", began.elapsed());
        assert_eq!(entries(&node), ["subscribe a"]);
    });
}

#[test]
fn a_change_during_the_search_is_stored_after_the_repetition() {
    for change in ["subscribe c", "unsubscribe a"] {
        run_test(async {
            let node = Node::start(1);
            let mut client = wake_with_known_routes(&node, &[]).await;
            node.cluster.borrow_mut().holds_retained = true;
            client.send_subscribe("a", Q1).await;
            if change == "subscribe c" {
                client.send_subscribe("c", Q1).await;
            } else {
                let (filters, properties) = (UnsubscribeFilters::built(b"\0\x01a"), Properties::default());
                client.send(Packet::Unsubscribe(Unsubscribe { packet_id: 78, properties, filters })).await;
            }
            assert_eq!(client.receive().await[0], SUBACK);
            client.receive().await;
            assert_eq!(entries(&node), ["subscribe a", change]);
        });
    }
}
