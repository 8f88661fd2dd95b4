//! The cluster version: when it rises, and whom it keeps out. `tests/upgrades` runs older releases themselves.

use mqtt_model::cluster_version::ClusterVersion::{V2, V8, V9};

use super::*;
use crate::links::frames::Hello;
use crate::links::link;
use crate::node::api::FinalizeError;

impl Node {
    pub(super) async fn finalize(&self) -> Result<ClusterVersion, FinalizeError> {
        let (answer, answered) = oneshot::channel();
        self.handle.requests.send(ClusterRequest::Finalize(answer)).await.expect("a node that runs");
        answered.await.expect("a node that runs")
    }
}

impl Cluster {
    fn has_version(&self, version: ClusterVersion) -> bool {
        let is_recorded = |node: &Node| node.log.identity().is_some_and(|record| record[0] == version.number());
        self.nodes.values().all(|node| node.status().cluster_version == version && is_recorded(node))
    }

    /// Whether `a` takes a link from a node that supports no version after `newest`, and whose data has the version `stored`.
    async fn links_to(&self, newest: ClusterVersion, stored: ClusterVersion) -> bool {
        let hello = Hello {
            protocol: newest.link_protocol(),
            protocol_min: stored.link_protocol(),
            cluster: None,
            origin: NodeIncarnation { node: NodeId(99), incarnation: Incarnation(1) },
            process: 1,
            name: "old".into(),
            address: "old:7".into(),
            version: "old".into(),
        };
        let mut stream = self.net.host("old").connect("a:7").await.unwrap();
        link::greet(&mut stream, &hello).await.unwrap();
        link::taken(&mut stream).await.is_ok()
    }
}

#[test]
fn a_new_cluster_has_the_newest_version() {
    simulate(async |mut cluster| {
        cluster.start(&["a", "b", "c"]).await;
        cluster.until("all know the version", |cluster| cluster.has_version(ClusterVersion::NEWEST)).await;
        assert_eq!(cluster.node("b").finalize().await, Ok(ClusterVersion::NEWEST));
    });
}

#[test]
fn the_version_rises_only_when_asked_and_while_every_member_is_there() {
    simulate(async |mut cluster| {
        cluster.initial_version = V9;
        cluster.start(&["a", "b", "c"]).await;
        cluster.until_whole().await;
        let away = cluster.kill("c").await;
        cluster.until("c is missed", |cluster| cluster.node("b").member("c") == Some(MemberState::Unreachable)).await;
        assert_eq!(cluster.node("b").finalize().await, Err(FinalizeError::Unreachable { name: "c".into() }));
        cluster.restart(&away).await;
        cluster.until("c serves", |cluster| cluster.node("c").serves()).await;
        cluster.until_whole().await;
        assert!(cluster.has_version(V9) && cluster.links_to(V9, V2).await && !cluster.links_to(V8, V2).await);

        assert_eq!(cluster.node("b").finalize().await, Ok(ClusterVersion::NEWEST));
        cluster.until("all know the version", |cluster| cluster.has_version(ClusterVersion::NEWEST)).await;
        assert!(!cluster.links_to(V9, V9).await);
    });
}

#[test]
fn a_node_that_starts_without_a_majority_knows_the_version_from_its_volume() {
    simulate(async |mut cluster| {
        cluster.start(&["a", "b", "c"]).await;
        cluster.until_whole().await;
        let first = cluster.kill("a").await;
        cluster.kill("b").await;
        cluster.kill("c").await;
        cluster.restart(&first).await;
        cluster.until("it knows the version", |cluster| cluster.has_version(ClusterVersion::NEWEST)).await;
        assert!(!cluster.links_to(V9, V9).await);
    });
}

#[test]
fn a_node_without_data_links_to_the_previous_release_only_if_that_has_a_version_that_serves() {
    simulate(async |mut cluster| {
        cluster.bootstrap_starts = 0;
        cluster.boot("a", 1, 1, Rc::new(MemoryDisk::default())).await;
        cluster.until("it waits", |cluster| cluster.node("a").status().not_ready.contains("has not joined")).await;
        assert!(!cluster.links_to(V9, V8).await);
        let is_named = |cluster: &Cluster| cluster.node("a").status().not_ready.contains("roll to release 0.8");
        cluster.until("it names the ways forward", is_named).await;
        assert!(cluster.links_to(V9, V9).await);
    });
}
