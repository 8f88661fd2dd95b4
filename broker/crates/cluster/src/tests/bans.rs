//! Bans reach the workers of every node, whatever happens to the nodes.

use mqtt_shard::ban::{Ban, BanKind};

use super::*;
use crate::node::bans::{BanFailure, BanRequest};

impl Node {
    async fn ask_bans<T>(&self, request: impl FnOnce(oneshot::Sender<T>) -> BanRequest) -> T {
        let (answer, answered) = oneshot::channel();
        self.handle.requests.send(ClusterRequest::Bans(request(answer))).await.expect("a node that runs");
        answered.await.expect("a node that runs")
    }

    async fn ban(&self, user: &str) -> Result<Ban, BanFailure> {
        let ban =
            Ban { kind: BanKind::User, value: user.into(), reason: "".into(), created_at_ms: 0, expires_at_ms: None };
        self.ask_bans(|answer| BanRequest::Add(ban, None, answer)).await
    }

    fn enforces(&self, users: &[&str]) -> bool {
        (0..WORKERS).all(|worker| self.told.borrow().bans.get(&worker).is_some_and(|bans| bans == users))
    }
}

impl Cluster {
    /// Waits until a node that has just started serves, which it must never have done with fewer bans.
    async fn until_serving_with(&self, name: &str, bans: usize) {
        self.until("it serves", |cluster| cluster.node(name).serves()).await;
        let had = self.node(name).told.borrow().bans_when_serving.clone();
        assert!(had.iter().all(|had| *had == bans), "{name} has served with {had:?} bans");
    }
}

#[test]
fn bans_hold_everywhere_when_they_are_answered_and_on_a_node_that_returns_or_joins_before_it_serves() {
    simulate(async |mut cluster| {
        cluster.start(&["a", "b", "c"]).await;
        cluster.until_whole().await;
        cluster.node("b").ban("eve").await.unwrap();
        assert!(cluster.nodes.values().all(|node| node.enforces(&["eve"])));

        let away = cluster.kill("a").await;
        cluster.node("b").ban("mallory").await.unwrap();
        cluster.restart(&away).await;
        cluster.until_serving_with("a", 2).await;
        // With four members, one is no voter of the control group.
        cluster.boot("d", 4, 1, Rc::new(MemoryDisk::default())).await;
        cluster.until_serving_with("d", 2).await;
        cluster.node("d").ask_bans(|answer| BanRequest::Remove(BanKind::User, "eve".into(), answer)).await.unwrap();
        assert!(cluster.nodes.values().all(|node| node.enforces(&["mallory"])));
    });
}

#[test]
fn bans_are_unknown_without_a_majority_and_outlast_a_recovery() {
    simulate(async |mut cluster| {
        cluster.start(&["a", "b", "c"]).await;
        cluster.until_whole().await;
        let ban = cluster.node("b").ban("eve").await.unwrap();
        cluster.pass_batch_interval().await;
        cluster.kill("b").await;
        cluster.kill("c").await;
        assert_eq!(cluster.node("a").ask_bans(BanRequest::List).await, Err(BanFailure::Unavailable));
        assert_eq!(cluster.node("a").ban("mallory").await, Err(BanFailure::Unavailable));
        let before = cluster.kill("a").await;
        cluster.restart(&before).await;
        sleep(Duration::from_secs(20)).await;
        assert_eq!(cluster.node("a").recover(&["b", "c"]).await, Ok(()));
        cluster.until_serving_with("a", 1).await;
        assert_eq!(cluster.node("a").ask_bans(BanRequest::List).await, Ok(vec![ban]));
    });
}
