//! A backup travels with TLS, and needs a key or the word that it has none.

use super::*;

const AT_ONCE: &str = "nightly-20260301-030000";

#[tokio::test]
async fn a_job_uses_tls() {
    let stage = Stage::with_ready_brokers().await;
    stage.add_backup(json!({"s3": {"bucket": "b"}}));
    stage.backup("once").await;
    let (command, job) = (stage.command(), stage.all(JOBS)[0].to_string());
    assert!(command.contains("--admin=https://mqtt-peers.ns.svc.cluster.local:8080 "), "{job}");
    assert!(command.contains("--admin-ca-file=/etc/mqtt-broker/peer-tls/ca.crt"), "{job}");
    assert!(job.contains("mqtt-peer-tls"), "{job}");
}

#[tokio::test]
async fn a_cluster_that_is_too_old_is_backed_up() {
    let mut stage = Stage::with_ready_brokers().await;
    stage.cluster.lock().unwrap()["cluster_version"] = json!(8);
    for _ in 0..2 {
        stage.reconcile().await.unwrap();
    }
    assert_eq!(stage.condition("Degraded").1, "BrokersTooOld");
    stage.add_backup(json!({"s3": {"bucket": "b"}}));
    assert_eq!(stage.backup("once").await["phase"], "Running");
}

#[tokio::test]
async fn no_backup_begins_without_a_key_or_the_word_that_it_has_none() {
    for encryption in [Value::Null, json!({"none": false})] {
        let stage = Stage::with_ready_brokers().await;
        let spec = json!({"destination": {"s3": {"bucket": "b"}}, "encryption": encryption});
        stage.add(&format!("{BACKUPS}/once"), "MqttBackup", spec);
        assert!(said(&stage.backup("once").await).contains("spec.encryption.none: true"));

        stage.add_schedule(7);
        stage.server.change(SCHEDULE, |schedule| schedule["spec"]["encryption"] = encryption.clone());
        for _ in 0..2 {
            let words = said(&stage.schedule().await);
            assert!(words.starts_with("False BackupWaits") && words.contains("spec.encryption.none: true"), "{words}");
        }
        assert_eq!((stage.backup_names(), stage.all(JOBS)), (vec!["once".to_owned()], Vec::new()));
    }
}

#[tokio::test]
async fn a_schedule_that_has_run_without_a_key_goes_on_and_says_so() {
    let stage = Stage::with_ready_brokers().await;
    stage.add_schedule(7);
    stage.server.change(SCHEDULE, |schedule| {
        schedule["spec"]["encryption"] = Value::Null;
        schedule["status"] = json!({"lastScheduleTime": "2026-02-28T03:00:00Z"});
    });
    stage.schedule().await;
    assert_eq!(stage.backup(AT_ONCE).await["phase"], "Running");
    stage.end_jobs("Complete", GOOD);
    stage.backup(AT_ONCE).await;
    let words = said(&stage.schedule().await);
    assert!(words.starts_with("True Scheduled") && words.contains("are not encrypted: set spec.encryption"), "{words}");
}
