//! A backup counts only while its claim leads to the volume that it was written to.

use super::*;

const CLAIM: &str = "/api/v1/namespaces/ns/persistentvolumeclaims/backups";
const FIRST: &str = "nightly-20260301-030000";
const AT_ONCE: &str = "nightly-20260301-120000";

impl Stage {
    /// A schedule with one verified backup on the claim `first`, whose volume has this name.
    async fn with_backup_on(volume: &str) -> Self {
        let stage = Self::with_ready_brokers().await;
        stage.make_claim("first", "2026-01-01", volume);
        stage.add_schedule(1);
        stage.write_to_claim(SCHEDULE);
        stage.schedule().await;
        stage.complete(FIRST).await;
        assert!(said(&stage.schedule().await).starts_with("True Scheduled"));
        stage
    }

    fn make_claim(&self, uid: &str, day: &str, volume: &str) {
        let metadata = json!({
            "name": "backups", "namespace": "ns", "uid": uid, "creationTimestamp": format!("{day}T00:00:00Z"),
            "labels": {"mqttbroker.dev/backups": "true"}, "annotations": {"pv.kubernetes.io/bound-by-controller": "yes"},
        });
        let claim = json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata,
            "spec": {"volumeName": volume}, "status": {"phase": "Bound"},
        });
        self.server.remove(CLAIM);
        self.server.insert(CLAIM, claim);
    }

    fn write_to_claim(&self, path: &str) {
        self.server.change(path, |one| one["spec"]["destination"] = json!({"volume": {"claimName": "backups"}}));
    }

    async fn complete(&self, name: &str) {
        self.backup(name).await;
        self.end_jobs("Complete", GOOD);
        assert_eq!(self.backup(name).await["verified"], true);
    }
}

#[tokio::test]
async fn a_schedule_whose_claim_is_made_again_backs_up_at_once_and_deletes_no_file_for_the_lost_backup() {
    let stage = Stage::with_backup_on("pvc-first").await;
    // Only its uid tells it from the first.
    stage.make_claim("second", "2026-01-01", "pvc-second");
    let status = stage.schedule().await;
    assert!(said(&status).starts_with(&format!("False StorageLost {FIRST} does not count")), "{status}");
    assert_eq!(status["lastBackupTime"], Value::Null);
    assert_eq!(stage.backup_names(), [FIRST, AT_ONCE]);
    assert_eq!(stage.backup(FIRST).await["verified"], false);

    stage.complete(AT_ONCE).await;
    assert_eq!(said(&stage.schedule().await), format!("True Scheduled the last verified backup is {AT_ONCE}"));
    assert_eq!((stage.backup_names(), stage.all(JOBS)), (vec![AT_ONCE.to_owned()], Vec::new()));
}

#[tokio::test]
async fn a_backup_counts_again_when_its_retained_volume_is_bound_again() {
    for (volume, is_asked_for, counts) in [("pvc-first", false, true), ("disk", true, true), ("disk", false, false)] {
        let stage = Stage::with_backup_on(volume).await;
        stage.server.change(CLAIM, |claim| claim["metadata"]["deletionTimestamp"] = json!("2026-03-01T12:00:00Z"));
        let lost = stage.backup(FIRST).await;
        assert!(
            lost["verified"] == false && said(&lost).contains(&format!("if volume {volume} was retained")),
            "{lost}"
        );

        stage.make_claim("second", "2026-03-02", volume);
        if is_asked_for {
            stage.server.change(CLAIM, |claim| claim["metadata"]["annotations"] = json!({}));
        }
        assert_eq!(stage.backup(FIRST).await["verified"], counts, "{volume}");
        assert_eq!(said(&stage.schedule().await).starts_with("True Scheduled"), counts, "{volume}");
        assert_eq!(stage.backup_names().len(), if counts { 1 } else { 2 });
    }
}

#[tokio::test]
async fn a_backup_of_the_previous_release_counts_if_its_claim_is_older() {
    for (made, counts) in [("2026-01-01", true), ("2026-02-03", false)] {
        let stage = Stage::with_ready_brokers().await;
        stage.make_claim("first", made, "pvc-first");
        stage.add_old(2, "Completed");
        stage.write_to_claim(&format!("{BACKUPS}/old-2"));
        assert_eq!(stage.backup("old-2").await["verified"], counts, "{made}");
        stage.server.take_requests();
        stage.backup("old-2").await;
        assert_eq!(stage.server.take_writes(), [""; 0]);

        stage.make_claim("second", "2026-03-01", "pvc-first");
        assert_eq!(stage.backup("old-2").await["verified"], counts, "only a volume that was recorded is known again");
    }
}

#[tokio::test]
async fn a_lost_backup_displaces_none_and_holds_up_no_pruning_after_the_destination_has_changed() {
    let stage = Stage::with_ready_brokers().await;
    stage.add_schedule(2);
    stage.server.change(SCHEDULE, |schedule| schedule["spec"]["suspend"] = json!(true));
    for day in 1..=4 {
        stage.add_old(day, "Completed");
    }
    // The deletion of the first had begun.
    stage.server.change(&format!("{BACKUPS}/old-1"), |backup| backup["status"]["verified"] = json!(false));
    for name in ["old-1", "old-3"] {
        stage.write_to_claim(&format!("{BACKUPS}/{name}"));
    }
    stage.schedule().await;
    assert!(said(&stage.schedule().await).starts_with("True Suspended"));
    assert_eq!(stage.backup_names(), ["old-2", "old-3", "old-4"]);
    assert!(stage.all(JOBS).is_empty());
}
