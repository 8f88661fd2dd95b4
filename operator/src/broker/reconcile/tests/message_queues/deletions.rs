//! Queues whose namespace, broker or operator is deleted first.

use super::*;
use crate::{
    kubernetes::lease::Candidate,
    queues::{release_queues, tell_orphans},
};

const DISCARDED: &str = "{filters: [a], deletionPolicy: Discard}";
const RETAINED: &str = "{filters: [a], deletionPolicy: Retain}";
const TEAM: &str = "/api/v1/namespaces/team";

impl Stage {
    /// With namespaces, and with messages in each of these queues.
    async fn with_queues(queues: &[(&str, &str)]) -> Self {
        let mut stage = Self::with_catalog().await;
        for name in ["ns", "team"] {
            let metadata = json!({"name": name, "finalizers": ["kubernetes"]});
            let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata});
            stage.server.insert(&format!("/api/v1/namespaces/{name}"), namespace);
        }
        stage.catalog.lock().unwrap().backlog = Some(5);
        queues.iter().for_each(|(queue, spec)| stage.queue(queue, spec));
        stage.round().await;
        stage
    }

    async fn delete_without_broker(&mut self, queue: &str) {
        self.delete(queue);
        self.writers.sync(&self.server);
        tell_orphans(&Names::of(&*self.broker), &self.context).await;
        assert!(!self.is_held_back(queue));
        self.server.remove(&path(queue));
    }

    /// What the broker says of queues without a resource.
    async fn report(&mut self) -> String {
        self.round().await;
        self.round().await;
        let condition = self.broker.status.as_ref().unwrap().condition("OrphanedQueues");
        condition.map(|condition| condition.message.clone()).unwrap_or_default()
    }

    fn is_suspended(&self, name: &str) -> bool {
        self.declared(name)["filters"] == json!(["$suspended"])
    }
}

#[tokio::test]
async fn a_deleted_namespace_stores_nothing_new_and_ends_without_losing_messages() {
    let queues = [("team/jobs", JOBS), ("team/kept", RETAINED), ("team/scratch", DISCARDED)];
    let mut stage = Stage::with_queues(&queues).await;
    stage.server.delete(TEAM, &Value::Null);
    assert_eq!(stage.round().await, ["put team.jobs", "put team.kept", "put team.scratch"]);
    stage.says("team/jobs", "False", "NamespaceTerminating", "stores no new messages");
    queues.iter().for_each(|(queue, _)| stage.delete(queue));
    stage.round().await;
    assert_eq!(queues.map(|(queue, _)| stage.is_held_back(queue)), [false; 3]);
    let report = stage.report().await;
    assert!(report.contains(": team.jobs (stores nothing new), team.kept (stores nothing new). "), "{report}");
    assert!(report.ends_with("kubectl mqtt -n ns -b mqtt queue delete NAME --discard"), "{report}");

    stage.catalog.lock().unwrap().backlog = Some(0);
    assert_eq!(stage.round().await, ["delete team.jobs"]);
    stage.catalog.lock().unwrap().declarations.clear();
    assert_eq!(stage.report().await, "");
}

#[tokio::test]
async fn a_namespace_does_not_wait_for_brokers_that_are_away() {
    let mut stage = Stage::with_queues(&[("team/jobs", JOBS)]).await;
    stage.cluster.lock().unwrap()["by_majority"] = json!(false);
    stage.server.delete(TEAM, &Value::Null);
    stage.delete("team/jobs");
    stage.round().await;
    assert!(!stage.is_held_back("team/jobs"));
    stage.server.remove(TEAM);
    stage.cluster.lock().unwrap()["by_majority"] = json!(true);
    stage.round().await;
    assert!(stage.is_suspended("team.jobs"));
}

#[tokio::test]
async fn a_queue_stops_even_if_the_role_of_the_operator_has_gone_with_its_namespace() {
    let mut stage = Stage::with_queues(&[("team/jobs", JOBS)]).await;
    stage.server.hide(TEAM);
    stage.server.forbid(&path("team/jobs"));
    stage.delete("team/jobs");
    stage.round().await;
    assert!(stage.is_suspended("team.jobs"));
    let annotations = stage.server.get(&path("team/jobs")).unwrap()["metadata"]["annotations"].to_string();
    assert!(annotations.contains("kubectl patch mqq/jobs -n team"), "{annotations}");
}

#[tokio::test]
async fn a_broker_that_comes_back_carries_out_the_deletions_that_it_has_missed() {
    let queues = [("ns/again", DISCARDED), ("ns/jobs", JOBS), ("ns/kept", RETAINED), ("ns/scratch", DISCARDED)];
    let mut stage = Stage::with_queues(&queues).await;
    for (queue, _) in queues {
        stage.delete_without_broker(queue).await;
    }
    stage.queue("ns/again", DISCARDED);
    assert_eq!(stage.round().await, ["put jobs", "delete scratch"]);
    stage.says("ns/again", "True", "Storing", "");

    // Its finalizer is removed by hand, and the earlier deletion does not count any more.
    stage.server.remove(&path("ns/again"));
    let report = stage.report().await;
    assert!(report.contains("again (still stores), jobs (stores nothing new), kept (still stores)"), "{report}");
}

#[tokio::test]
async fn a_deletion_does_not_hold_for_a_cluster_that_was_restored() {
    let mut stage = Stage::with_queues(&[("ns/scratch", DISCARDED)]).await;
    stage.delete_without_broker("ns/scratch").await;
    stage.cluster.lock().unwrap()["cluster_id"] = json!("c2");
    assert!(stage.report().await.contains("scratch (still stores)"));
}

#[tokio::test]
async fn the_uninstall_hook_releases_all_queues_and_records_those_that_helm_deletes() {
    let queues = [("ns/kept", DISCARDED), ("ns/other", DISCARDED), ("ns/scratch", DISCARDED)];
    let mut stage = Stage::with_queues(&queues).await;
    let annotate = |queue: &str, key: &str, value: &str| {
        stage.server.change(&path(queue), |queue| queue["metadata"]["annotations"][key] = json!(value));
    };
    for (queue, release) in [("ns/kept", "all"), ("ns/other", "other"), ("ns/scratch", "all")] {
        annotate(queue, "meta.helm.sh/release-namespace", "ns");
        annotate(queue, "meta.helm.sh/release-name", release);
    }
    annotate("ns/kept", "helm.sh/resource-policy", "keep");
    let client = stage.context.client.clone();
    let [leader, hook] =
        ["leader", "hook"].map(|name| Candidate::new(client.clone(), "ns", "lease".to_owned(), name.to_owned()));
    let (_stop, mut stopping) = tokio::sync::watch::channel(false);
    assert!(leader.lead(&mut stopping).await);
    let leads = async {
        tokio::time::timeout(Duration::from_secs(10), leader.keep()).await.unwrap();
        assert!(stage.is_held_back("ns/kept"), "a finalizer goes while the leader could add it again");
    };
    tokio::join!(leads, release_queues(&client, &hook, &Scope::All, "ns/all"));
    assert_eq!(queues.map(|(queue, _)| stage.is_held_back(queue)), [false; 3]);
    queues.iter().for_each(|(queue, _)| stage.delete(queue));
    assert_eq!(stage.round().await, ["delete scratch"]);
}
