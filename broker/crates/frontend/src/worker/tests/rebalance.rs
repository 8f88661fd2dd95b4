//! Which clients a rebalance disconnects, and when they learn of it.

use mqtt_model::message::QoS;
use mqtt_model::protocol::Version;
use mqtt_shard::bus::{ToCluster, ToWorker};
use mqtt_shard::{CloseCause, Outcome};
use tokio::sync::oneshot;

use super::fixture::{Node, run_test};
use crate::worker::{AdminRequest, CandidatesWanted, RebalanceRequest};

async fn ask<T>(node: &Node, request: impl FnOnce(oneshot::Sender<T>) -> RebalanceRequest) -> T {
    let (answer, wait) = oneshot::channel();
    node.workers[0].admin_requests.send(AdminRequest::Rebalance(request(answer))).await.unwrap();
    wait.await.unwrap()
}

/// Disconnects the best candidate, if there is one.
async fn disconnect_one(node: &Node, persistent_only: bool) -> bool {
    let wanted = CandidatesWanted { count: 1, recent_ms: u64::MAX, persistent_only };
    let (candidates, _) = ask(node, |answer| RebalanceRequest::Find { wanted, slots: 0..100, answer }).await;
    ask(node, |answer| RebalanceRequest::Disconnect { candidates, answer }).await == 1
}

fn closed_without_will(told: &[ToCluster]) -> Vec<String> {
    let closed = told.iter().filter_map(|told| match told {
        ToCluster::Close(close) if close.cause == CloseCause::Normal => Some(close.client_id.to_string()),
        _ => None,
    });
    closed.collect()
}

#[test]
fn who_loses_least_goes_first_and_who_would_lose_a_message_stays() {
    run_test(async {
        let node = Node::start(1);
        let mut busy = node.connect(0, Version::V5, "busy").await;
        busy.subscribe("busy", QoS::AtLeastOnce, 1).await;
        let mut subscriber = node.connect(0, Version::V5, "subscriber").await;
        subscriber.subscribe("quiet", QoS::AtLeastOnce, 1).await;
        let mut publisher = node.connect(0, Version::V5, "publisher").await;
        publisher.publish(QoS::AtLeastOnce, 1, "busy", "unacknowledged").await;
        publisher.receive().await;
        busy.expect_publish().await;
        let _first = node.connect_persistent(0, Version::V5, "first").await;
        let _second = node.connect_persistent(0, Version::V5, "second").await;

        assert!(disconnect_one(&node, false).await);
        while disconnect_one(&node, true).await {}
        assert_eq!(ask(&node, RebalanceRequest::Count).await, 3);
        while disconnect_one(&node, false).await {}
        assert_eq!(ask(&node, RebalanceRequest::Count).await, 1);
        node.until("four are closed", |cluster| closed_without_will(&cluster.told).len() == 4).await;
        assert_eq!(closed_without_will(&node.cluster.borrow().told), ["first", "second", "publisher", "subscriber"]);
    });
}

#[test]
fn a_client_learns_of_its_end_only_when_its_will_is_discarded() {
    run_test(async {
        let node = Node::start(1);
        let mut client = node.connect_persistent(0, Version::V5, "pump").await;
        let (connection, _) = node.holder("pump");
        assert!(disconnect_one(&node, false).await);
        assert!(client.is_silent().await);
        let is_barrier = |pair: &[ToCluster]| matches!(pair, [ToCluster::Close(_), ToCluster::EndExchange { .. }]);
        assert!(node.cluster.borrow().told.windows(2).any(is_barrier));
        node.command(0, ToWorker::ExchangeEnded { connection, packet_id: 0, outcome: Outcome::Stale });
        client.expect_disconnect(0x9c).await;
    });
}
