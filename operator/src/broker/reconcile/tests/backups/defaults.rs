//! A backup travels with TLS, and needs a key or the word that it has none.

use super::*;
use crate::broker::admin_tls;

const AT_ONCE: &str = "nightly-20260301-030000";

#[tokio::test]
async fn a_job_uses_tls_when_the_brokers_in_service_do() {
    // Whether the oldest pod and the others have TLS.
    for (oldest, others) in [(true, true), (false, true), (true, false)] {
        let mut stage = Stage::with_ready_brokers().await;
        for (ordinal, has_tls) in [(0, oldest), (1, others), (2, others)] {
            let mut pod = json!(*pod(ordinal, true, ""));
            pod["metadata"]["creationTimestamp"] = json!(format!("2026-03-01T11:00:0{ordinal}Z"));
            pod["spec"]["containers"][0]["env"] = json!(has_tls.then(|| [admin_tls::variable()]));
            put(&mut stage.writers.pods, &Arc::new(serde_json::from_value(pod).unwrap()));
        }
        stage.add_backup(json!({"s3": {"bucket": "b"}}));
        stage.backup("once").await;
        let (command, job) = (stage.command(), stage.all(JOBS)[0].to_string());
        let signs = [
            command.contains("--admin=https://mqtt-peers.ns.svc.cluster.local:8080 "),
            command.contains("--admin-ca-file=/etc/mqtt-broker/peer-tls/ca.crt"),
            job.contains("mqtt-peer-tls"),
        ];
        assert_eq!(signs, [oldest; 3], "{job}");
    }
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
