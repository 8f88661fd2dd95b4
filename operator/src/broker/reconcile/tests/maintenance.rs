//! The budget while a broker goes and returns, and brokers that the operator can't reach.

use super::*;

#[tokio::test]
async fn the_budget_closes_before_a_returning_broker_is_ready_and_opens_when_it_is_in_sync() {
    const BUDGET: &str = "/apis/policy/v1/namespaces/ns/poddisruptionbudgets/mqtt";
    let mut stage = Stage::settled().await;
    let hash =
        stage.context.caches.pods.state()[0].annotations()[crate::broker::names::RESTART_HASH_ANNOTATION].clone();
    for (is_ready, under_replicated, max_unavailable) in [(true, 0, 1), (false, 0, 0), (true, 9, 0), (true, 0, 1)] {
        put(&mut stage.writers.pods, &pod(2, is_ready, &hash));
        stage.cluster.lock().unwrap()["shards"]["under_replicated"] = json!(under_replicated);
        let action = stage.reconcile().await.unwrap();
        let budget = stage.server.get(BUDGET).unwrap();
        assert_eq!(budget["spec"]["maxUnavailable"], max_unavailable, "ready: {is_ready}, {under_replicated} behind");
        assert_eq!(action == Action::requeue(REST_INTERVAL), max_unavailable == 1, "no watch says when it may open");
    }
}

#[tokio::test]
async fn a_refused_connection_to_the_admin_port_is_in_the_status() {
    let mut stage = Stage::new("{image: i, replicas: 3}").await;
    let refuse = |_| async { Err(std::io::Error::from(std::io::ErrorKind::ConnectionRefused)) };
    Arc::get_mut(&mut stage.context).unwrap().brokers =
        BrokerClient::dialling(8080, Arc::new(move |address| Box::pin(refuse(address))));
    stage.reconcile().await.unwrap();
    put(&mut stage.writers.pods, &pod(0, false, ""));
    stage.reconcile().await.unwrap();
    let degraded = stage.broker.status.as_ref().unwrap().condition("Degraded").unwrap();
    assert_eq!(degraded.reason, "BrokersSilent");
    assert!(degraded.message.contains("127.0.0.1:8080 cannot be reached: connection refused"), "{degraded:?}");
}
