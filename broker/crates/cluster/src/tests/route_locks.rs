//! All nodes restart while two of five are dead, and with them the majority of a shard.

use mqtt_model::identity::{GroupId, ShardId};

use super::routing::{subscribe_sessions, wants};
use super::*;

const SHARD: ShardId = ShardId(0);
/// Enough for several pages of each shard.
const FILTERS: usize = 200;

/// The nodes without whom [`SHARD`] has no majority, and the others. The first of those has its last replica.
struct Roles {
    lost: Vec<&'static str>,
    left: Vec<&'static str>,
}

async fn five(cluster: &mut Cluster) -> Roles {
    let names = ["a", "b", "c", "d", "e"];
    cluster.start(&names).await;
    cluster.until_whole().await;
    subscribe_sessions(cluster, "a", 0..60, FILTERS).await;
    let voters = cluster.node("a").status().leaders[&SHARD].1.voters.clone();
    let (mut lost, mut left): (Vec<_>, Vec<_>) =
        names.into_iter().partition(|name| voters.contains(&cluster.node(name).id));
    left.insert(0, lost.pop().unwrap());
    Roles { lost, left }
}

async fn kill_all(cluster: &mut Cluster, names: &[&str]) -> Vec<Node> {
    let mut killed = Vec::new();
    for name in names {
        killed.push(cluster.kill(name).await);
    }
    killed
}

async fn restart_all(cluster: &mut Cluster, nodes: &[Node]) {
    for node in nodes {
        cluster.restart(node).await;
    }
}

async fn until_files(cluster: &Cluster, exist: bool) {
    let began = Instant::now();
    for node in cluster.nodes.values() {
        while node.log.group(GroupId(u16::MAX - SHARD.0)).read_snapshot().await.unwrap().is_some() != exist {
            assert!(began.elapsed() < TIMEOUT, "the file of {} should exist: {exist}", node.name);
            sleep(Duration::from_millis(10)).await;
        }
    }
}

async fn until_all_serve(cluster: &Cluster) {
    cluster.until("all serve", |cluster| cluster.nodes.values().all(Node::serves)).await;
}

#[test]
fn k6_nodes_that_all_restart_while_a_shard_has_no_majority_serve_and_know_its_filters() {
    simulate(async |mut cluster| {
        let Roles { lost, left } = five(&mut cluster).await;
        let wanted = wants(cluster.node(left[0]), SHARD);
        assert!(wanted > mqtt_shard::limits::ROUTE_CHANGES_MAX, "{wanted} filters are one page");
        let dead = kill_all(&mut cluster, &lost).await;
        until_files(&cluster, true).await;
        for _ in 0..2 {
            let stopped = kill_all(&mut cluster, &left).await;
            restart_all(&mut cluster, &stopped).await;
            until_all_serve(&cluster).await;
            assert!(cluster.nodes.values().all(|node| wants(node, SHARD) == wanted));
        }
        restart_all(&mut cluster, &dead).await;
        cluster.until_whole().await;
        until_files(&cluster, false).await;
        subscribe_sessions(&cluster, left[1], 60..80, 1).await;
    });
}

#[test]
fn k6_a_file_from_before_the_last_leader_of_a_shard_is_not_trusted() {
    simulate(async |mut cluster| {
        let Roles { lost, left } = five(&mut cluster).await;
        let dead = kill_all(&mut cluster, &lost).await;
        until_files(&cluster, true).await;
        // This node misses the return of the majority, and the subscriptions that follow.
        let absent = kill_all(&mut cluster, &left[..1]).await;
        restart_all(&mut cluster, &dead).await;
        cluster
            .until("all shards lead", |c| {
                c.nodes.values().all(|node| node.serves() && node.status().without_leader == 0)
            })
            .await;
        subscribe_sessions(&cluster, left[1], 60..100, 1).await;
        let wanted = wants(cluster.node(left[1]), SHARD);
        until_files(&cluster, false).await;

        let dead = kill_all(&mut cluster, &lost).await;
        let stopped = kill_all(&mut cluster, &left[1..]).await;
        restart_all(&mut cluster, &absent).await;
        restart_all(&mut cluster, &stopped).await;
        let waits = |node: &Node| node.status().not_ready.contains("shards without a leader");
        cluster.until("all wait for routes", |c| c.nodes.values().all(waits)).await;
        until_files(&cluster, false).await;
        assert!(!cluster.nodes.values().any(Node::serves));

        restart_all(&mut cluster, &dead).await;
        until_all_serve(&cluster).await;
        assert!(cluster.nodes.values().all(|node| wants(node, SHARD) == wanted));
    });
}

/// The shard gets a majority for only as long as a SUBSCRIBE takes.
#[test]
fn k6_a_suback_ends_the_validity_of_all_files() {
    simulate(async |mut cluster| {
        let Roles { lost, left } = five(&mut cluster).await;
        let dead = kill_all(&mut cluster, &lost).await;
        until_files(&cluster, true).await;
        let slot = (100..).find(|slot| ShardId::of_client(&format!("client-{slot}"), SHARDS) == SHARD).unwrap();
        cluster.restart(&dead[0]).await;
        cluster.until("it is linked", |cluster| cluster.node(lost[0]).status().linked == 3).await;
        subscribe_sessions(&cluster, left[1], slot..slot + 1, 1).await;
        let wanted = wants(cluster.node(left[1]), SHARD);
        let again = kill_all(&mut cluster, &lost[..1]).await;
        let stopped = kill_all(&mut cluster, &left).await;
        restart_all(&mut cluster, &stopped).await;
        let has_decided = |node: &Node| node.serves() || node.status().not_ready.contains("shards without a leader");
        cluster.until("all have joined", |c| c.nodes.values().all(has_decided)).await;
        until_files(&cluster, false).await;
        assert!(!cluster.nodes.values().any(Node::serves));
        restart_all(&mut cluster, &again).await;
        until_all_serve(&cluster).await;
        assert!(cluster.nodes.values().all(|node| wants(node, SHARD) == wanted));
    });
}
