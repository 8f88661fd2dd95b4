//! Pruning never deletes the last way back.

use super::*;

const DRILL: &str = "/apis/mqttbroker.dev/v1alpha1/namespaces/other/mqttbrokers/drill";

impl Stage {
    /// A suspended schedule with a verified backup of each of these clusters, the oldest first.
    async fn with_backups_of(keep: i32, clusters: &[Option<&str>]) -> Self {
        let stage = Self::with_ready_brokers().await;
        stage.add_schedule(keep);
        stage.server.change(SCHEDULE, |schedule| schedule["spec"]["suspend"] = json!(true));
        for (day, cluster) in (1..).zip(clusters) {
            stage.add_old(day, "Completed");
            stage.server.change(&format!("{BACKUPS}/old-{day}"), |old| old["status"]["cluster"] = json!(cluster));
        }
        stage
    }

    /// Lets the next Jobs succeed with these words. Returns what the schedule then keeps, and why.
    async fn prune(&self, said: &str) -> Vec<String> {
        self.schedule().await;
        self.end_jobs("Complete", said);
        let status = self.schedule().await;
        self.remove_jobs();
        let kept = status["kept"].as_array().into_iter().flatten();
        kept.map(|one| ["name", "reason"].map(|key| one[key].as_str().unwrap()).join(" ")).collect()
    }

    /// A broker of another namespace, which this operator can't read, names the file of `old-1` in another place.
    fn add_drill(&self) {
        let uid = self.server.get(&format!("{BACKUPS}/old-1")).unwrap()["metadata"]["uid"].take();
        let file = format!("old-1-{}.backup", crate::kubernetes::content_hash::of(&uid));
        let spec = json!({"replicas": "many", "restoreFrom": {"source": {"volume": {"claimName": "x"}}, "file": file}});
        self.server.insert(DRILL, json!({"metadata": {"name": "drill", "namespace": "other"}, "spec": spec}));
    }
}

#[tokio::test]
async fn the_last_backups_of_each_earlier_cluster_stay_until_they_are_released() {
    let stage = Stage::with_backups_of(2, &["a", "a", "a", "b", "c", "c", "c"].map(Some)).await;
    assert_eq!(stage.prune("").await, ["old-4 EarlierCluster", "old-3 EarlierCluster", "old-2 EarlierCluster"]);
    assert_eq!(stage.backup_names(), ["old-2", "old-3", "old-4", "old-6", "old-7"]);
    for name in ["old-4", "old-7"] {
        let release = json!({"mqttbroker.dev/prune": "true"});
        stage.server.change(&format!("{BACKUPS}/{name}"), |old| old["metadata"]["annotations"] = release);
    }
    stage.prune("").await;
    assert_eq!(stage.backup_names(), ["old-2", "old-3", "old-6", "old-7"]);
}

#[tokio::test]
async fn a_backup_without_a_cluster_in_its_status_goes_only_if_its_file_names_the_same() {
    for (said, kept) in [
        (GOOD, &[][..]),
        (&*GOOD.replace("c1", "c0"), &["old-1 EarlierCluster"]),
        ("it does not exist", &["old-1 ClusterUnknown"]),
    ] {
        let stage = Stage::with_backups_of(1, &[None, Some("c1")]).await;
        stage.schedule().await;
        assert!(stage.command().starts_with("ctl backup inspect s3://b/old-1-"), "{}", stage.command());
        stage.prune(said).await;
        assert_eq!(stage.prune("").await, kept);
        assert_eq!(stage.backup_names().len(), 1 + kept.len());
    }
}

#[tokio::test]
async fn a_file_stays_while_any_broker_names_it() {
    let stage = Stage::with_backups_of(1, &[Some("a"); 3]).await;
    stage.add_drill();
    assert_eq!(stage.prune("").await, ["old-1 RestoreSource"]);
    assert_eq!(stage.backup_names(), ["old-1", "old-3"]);

    stage.server.remove(DRILL);
    stage.schedule().await;
    assert!(stage.command().starts_with("ctl backup delete s3://b/old-1-"));
    stage.add_drill();
    stage.schedule().await;
    assert!(stage.all(JOBS).is_empty(), "a deletion that has not run yet is stopped");
}

#[tokio::test]
async fn nothing_is_deleted_while_the_brokers_cannot_be_listed() {
    let stage = Stage::with_backups_of(1, &[Some("a"); 2]).await;
    stage.server.hide(DRILL.strip_suffix("/drill").unwrap());
    assert!(said(&stage.schedule().await).starts_with("False PruningFailed") && stage.all(JOBS).is_empty());
}

#[tokio::test]
async fn a_schedule_that_is_deleted_while_it_prunes_leaves_no_verified_backup_without_a_file() {
    let stage = Stage::with_backups_of(1, &[Some("a"); 2]).await;
    stage.schedule().await;
    stage.server.remove(SCHEDULE);
    let status = stage.backup("old-1").await;
    assert!(status["verified"] == false && said(&status).starts_with("False Pruning"), "{status}");
    stage.end_jobs("Complete", "");
    stage.backup("old-1").await;
    assert_eq!(stage.backup_names(), ["old-2"]);
}

#[tokio::test]
async fn what_a_failed_backup_has_left_goes_behind_the_verified_ones() {
    let stage = Stage::with_backups_of(1, &[Some("a"); 2]).await;
    stage.add_old(1, "Failed");
    stage.schedule().await;
    assert!(stage.command().starts_with("ctl backup delete s3://b/old-1-"));
}
