//! What is acknowledged has all its copies: also in a new cluster, and in one of two nodes.

use super::*;
use crate::tests::recovering::{store, stored};

const TOPICS: [&str; 9] = ["t0", "t1", "t2", "t3", "t4", "t5", "t6", "t7", "t8"];

impl Cluster {
    async fn boot_empty(&mut self, name: &str, id: u64) {
        self.boot(name, id, 1, Rc::new(MemoryDisk::default())).await;
    }

    async fn stays_closed(&self, words: &str) {
        sleep(TIMEOUT).await;
        for node in self.nodes.values() {
            assert!(node.told.borrow().bans_when_serving.is_empty(), "{} has served", node.name);
            assert!(node.status().not_ready.contains(words), "{}", node.status().not_ready);
        }
    }

    async fn until_copies(&self, copies: usize) {
        let has_them = |status: Status| {
            let whole = status.leaders.values().filter(|(_, shard)| shard.in_sync.len() == copies);
            status.serving && status.members.len() == copies && whole.count() == usize::from(SHARDS)
        };
        self.until("each node has a copy", |cluster| cluster.nodes.values().map(Node::status).all(has_them)).await;
    }
}

#[test]
fn k1_a_new_cluster_serves_when_its_replicas_exist_and_never_waits_for_them_again() {
    simulate(async |mut cluster| {
        cluster.nodes_awaited.set(Some(3));
        cluster.boot_empty("a", 1).await;
        cluster.stays_closed("has 1 of 3 nodes").await;
        let founder = cluster.kill("a").await;
        cluster.restart(&founder).await;
        cluster.boot_empty("b", 2).await;
        cluster.stays_closed("has 2 of 3 nodes").await;
        cluster.boot_empty("c", 3).await;
        cluster.until("one serves", |cluster| cluster.nodes.values().any(Node::serves)).await;
        store(&cluster, "a", 1, &TOPICS[..1]).await;
        cluster.kill("a").await;
        let go_on = |c: &Cluster| c.node("b").member("a") == Some(MemberState::Unreachable) && c.node("b").serves();
        cluster.until("the others go on", go_on).await;
        assert_eq!(stored(&cluster, "b", 2, &TOPICS[..1]).await, TOPICS[..1]);

        let dead = [cluster.kill("b").await, cluster.kill("c").await];
        for node in &dead {
            cluster.restart(node).await;
        }
        cluster.until("two of three serve", |cluster| cluster.nodes.values().all(Node::serves)).await;
    });
}

#[test]
fn k1_a_new_cluster_waits_for_a_configured_peer_that_is_silent() {
    simulate(async |mut cluster| {
        cluster.nodes_awaited.set(None);
        cluster.boot_empty("a", 1).await;
        cluster.stays_closed("has 1 of 2 nodes").await;
        cluster.boot_empty("b", 2).await;
        cluster.until_copies(2).await;
    });
}

#[test]
fn a_new_cluster_stops_waiting_when_fewer_nodes_or_replicas_are_configured() {
    for by_factor in [false, true] {
        simulate(async |mut cluster| {
            cluster.nodes_awaited.set(Some(3));
            cluster.boot_empty("a", 1).await;
            cluster.stays_closed("has 1 of 3 nodes").await;
            match by_factor {
                true => assert_eq!(cluster.node("a").set_factor(Some(1)).await, Ok(())),
                false => cluster.nodes_awaited.set(Some(1)),
            }
            cluster.until_copies(1).await;
        });
    }
}

#[test]
fn k1_either_of_two_nodes_has_everything() {
    for (survivor, lost) in [("a", "b"), ("b", "a")] {
        simulate(async |mut cluster| {
            cluster.nodes_awaited.set(None);
            cluster.start(&["a", "b"]).await;
            store(&cluster, lost, 1, &TOPICS).await;
            cluster.kill(lost).await;
            cluster.until("it refuses clients", |cluster| !cluster.node(survivor).serves()).await;
            assert_eq!(cluster.node(survivor).recovery_plan().await.whole, usize::from(SHARDS));
            assert_eq!(cluster.node(survivor).recover(&[lost]).await, Ok(()));
            cluster.until_copies(1).await;
            assert_eq!(stored(&cluster, survivor, 2, &TOPICS).await, TOPICS);
        });
    }
}

#[test]
fn from_one_node_to_three_and_back_with_a_roll_of_two() {
    simulate(async |mut cluster| {
        cluster.start(&["a"]).await;
        store(&cluster, "a", 1, &TOPICS).await;
        let stopped = cluster.node("a").told.borrow().stopped;
        for (name, id) in [("b", 2), ("c", 3)] {
            cluster.boot_empty(name, id).await;
            cluster.until_copies(cluster.nodes.len()).await;
        }
        assert_eq!(cluster.node("a").told.borrow().stopped, stopped, "it has served throughout");
        for (leaving, rolled) in [("a", &["b", "c"][..]), ("c", &[])] {
            assert_eq!(cluster.node("b").leave(leaving, true).await, Ok(()));
            cluster.until("it has left", |cluster| cluster.node("b").member(leaving).is_none()).await;
            cluster.kill(leaving).await;
            cluster.until_copies(cluster.nodes.len()).await;
            for name in rolled {
                let (done, drained) = oneshot::channel();
                let request = ClusterRequest::Drain { rate: 10, patience: TIMEOUT, done };
                cluster.node(name).handle.requests.send(request).await.expect("a node that runs");
                drained.await.expect("a drain that ends");
                let stopped = cluster.kill(name).await;
                sleep(Duration::from_secs(5)).await;
                cluster.restart(&stopped).await;
                cluster.until_copies(2).await;
            }
        }
        assert_eq!(stored(&cluster, "b", 2, &TOPICS).await, TOPICS);
    });
}
