//! A backup is taken despite mishaps, as its resource asks, and a schedule is Ready only if that works.

use futures_util::FutureExt;

use super::*;
use crate::controller::Watches;

/// The backup that a schedule takes at the time of the tests, outside of its own times.
const AT_ONCE: &str = "nightly-20260301-120000";
const POD: &str = "/api/v1/namespaces/ns/pods/of-job";

impl Stage {
    /// A schedule whose first time is yet to come, with the Job of its first backup.
    async fn with_new_schedule() -> Self {
        let stage = Self::with_ready_brokers().await;
        stage.add_schedule(7);
        stage.server.change(SCHEDULE, |one| one["metadata"]["creationTimestamp"] = json!("2026-03-01T11:00:00Z"));
        stage.schedule().await;
        stage.backup(AT_ONCE).await;
        stage
    }

    /// A backup `once` with a further field.
    async fn with_backup_that_has(field: &str, value: Value) -> Self {
        let stage = Self::with_ready_brokers().await;
        let spec = json!({"destination": {"s3": {"bucket": "b"}}, field: value});
        stage.add(&format!("{BACKUPS}/once"), "MqttBackup", spec);
        stage
    }

    fn give_job_a_pod(&self, status: Value) {
        let labels = json!({"batch.kubernetes.io/controller-uid": self.all(JOBS)[0]["metadata"]["uid"]});
        let metadata = json!({"name": "of-job", "namespace": "ns", "labels": labels});
        self.server.insert(POD, json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "status": status}));
    }

    fn add_secret_x(&self, key: &str, consent: &str) {
        let metadata = json!({"name": "x", "labels": {"mqttbroker.dev/backups": consent}});
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {key: "YQ=="}});
        self.server.insert("/api/v1/namespaces/ns/secrets/x", secret);
    }

    fn pod_of_job(&self) -> Value {
        self.all(JOBS)[0]["spec"]["template"]["spec"].clone()
    }
}

fn in_state(state: Value) -> Value {
    json!({"containerStatuses": [{"name": "backup", "state": state}]})
}

#[tokio::test]
async fn a_schedule_is_ready_from_its_first_verified_backup_until_the_next_could_not_begin() {
    let mut stage = Stage::with_new_schedule().await;
    assert!(said(&stage.schedule().await).starts_with("False FirstBackup"));
    stage.end_jobs("Complete", GOOD);
    stage.backup(AT_ONCE).await;
    assert_eq!(said(&stage.schedule().await), format!("True Scheduled the last verified backup is {AT_ONCE}"));

    stage.server.change(SCHEDULE, |schedule| schedule["spec"]["destination"]["s3"]["bucket"] = json!("untried"));
    assert!(said(&stage.schedule().await).starts_with("False FirstBackup"));
    stage.server.change(SCHEDULE, |schedule| schedule["spec"]["destination"]["s3"]["bucket"] = json!("b"));
    let set = "/apis/apps/v1/namespaces/ns/statefulsets/mqtt";
    stage.server.change(set, |set| set["status"]["readyReplicas"] = json!(0));
    stage.writers.sync(&stage.server);
    assert!(said(&stage.schedule().await).starts_with("False BackupWaits the next backup can't begin: no broker"));
}

#[tokio::test]
async fn a_job_has_the_image_in_service_and_is_made_again_if_it_hangs_on_a_reverted_edit() {
    let mut stage = Stage::with_ready_brokers().await;
    let edit = async |stage: &mut Stage, spec: &str| {
        Arc::make_mut(&mut stage.broker).spec = broker(spec).spec.clone();
        stage.reconcile().await.unwrap();
        stage
            .server
            .change("/apis/apps/v1/namespaces/ns/statefulsets/mqtt", |set| set["status"]["readyReplicas"] = json!(3));
        stage.writers.sync(&stage.server);
    };
    edit(&mut stage, "{image: wrong, imagePullPolicy: Always}").await;
    stage.add_backup(json!({"s3": {"bucket": "b"}}));
    stage.backup("once").await;
    let image =
        |stage: &Stage| ["image", "imagePullPolicy"].map(|key| stage.pod_of_job()["containers"][0][key].clone());
    assert_eq!(image(&stage), ["i", "Always"]);
    stage.give_job_a_pod(in_state(json!({"waiting": {"message": "no registry"}})));
    assert!(said(&stage.backup("once").await).starts_with("False JobHindered"));

    edit(&mut stage, "{image: i}").await;
    assert!(said(&stage.backup("once").await).contains("is made again"));
    stage.backup("once").await;
    assert_eq!(image(&stage), ["i", "IfNotPresent"]);

    stage.give_job_a_pod(in_state(json!({"running": {}})));
    edit(&mut stage, "{image: i, imagePullPolicy: Always}").await;
    assert!(said(&stage.backup("once").await).ends_with("runs"), "one that runs stays");
}

#[tokio::test]
async fn a_backup_that_runs_for_ever_is_overdue() {
    let stage = Stage::with_ready_brokers().await;
    stage.add_schedule(7);
    stage.add_old(1, "Completed");
    stage.add_old(2, "Running");
    let status = said(&stage.schedule().await);
    assert!(status.starts_with("False BackupOverdue the backup that was due at 2026-02-02T03:00:00Z"), "{status}");
}

#[tokio::test]
async fn a_schedule_names_what_hinders_its_job_and_replaces_the_backup_when_it_is_corrected() {
    let unbound = json!({"conditions": [{"type": "PodScheduled", "status": "False", "message": "unbound claim"}]});
    for (pod, words) in [
        (None, "of the Event"),
        (Some(in_state(json!({"waiting": {"reason": "ContainerCreating"}}))), "of the Event"),
        (Some(unbound), "unbound claim"),
        (Some(in_state(json!({"waiting": {"message": "no such image"}}))), "no such image"),
        (Some(json!({"phase": "Failed", "message": "the node was low on memory"})), "low on memory"),
        (Some(in_state(json!({"terminated": {"exitCode": 137, "reason": "OOMKilled"}}))), "limits.memory"),
    ] {
        let stage = Stage::with_new_schedule().await;
        let event = json!({"involvedObject": {}, "type": "Warning", "message": "the words of the Event"});
        stage.server.insert("/api/v1/namespaces/ns/events/e", event);
        pod.into_iter().for_each(|pod| stage.give_job_a_pod(pod));
        assert!(said(&stage.backup(AT_ONCE).await).starts_with("False JobHindered"));
        let status = said(&stage.schedule().await);
        assert!(status.starts_with("False BackupWaits") && status.ends_with(words), "{status}");

        stage.server.change(SCHEDULE, |schedule| schedule["spec"]["destination"]["s3"]["bucket"] = json!("right"));
        for _ in 0..2 {
            stage.schedule().await;
        }
        let [backup] = &stage.all(BACKUPS)[..] else { panic!("{:?}", stage.backup_names()) };
        assert_eq!(backup["spec"]["destination"]["s3"]["bucket"], "right");
    }
}

#[tokio::test]
async fn a_schedule_repeats_a_failed_backup_with_growing_pauses() {
    for (began, expected) in [("05:59", &[AT_ONCE, "old-1"][..]), ("06:01", &["old-1"])] {
        let stage = Stage::with_ready_brokers().await;
        stage.add_schedule(7);
        stage.server.change(SCHEDULE, |one| one["status"] = json!({"lastScheduleTime": "2026-03-01T03:00:00Z"}));
        stage.add_old(1, "Failed");
        let began = json!(format!("2026-03-01T{began}:00Z"));
        stage.server.change(&format!("{BACKUPS}/old-1"), |old| old["metadata"]["creationTimestamp"] = began);
        assert_eq!(stage.schedule().await["lastScheduleTime"], "2026-03-01T03:00:00Z");
        assert_eq!(stage.backup_names(), expected);
    }
}

#[tokio::test]
async fn a_job_that_is_lost_is_made_again_a_few_times() {
    let stage = Stage::with_new_schedule().await;
    let (command, spec) = (stage.command(), stage.all(JOBS)[0]["spec"].clone());
    assert_eq!(json!([spec["backoffLimit"], spec["podFailurePolicy"]["rules"][0]["action"]]), json!([3, "Ignore"]));

    // Its node has died.
    stage.give_job_a_pod(in_state(json!({"running": {}})));
    stage.server.change(POD, |pod| pod["metadata"]["deletionTimestamp"] = json!("2026-03-01T11:58:00Z"));
    stage.backup(AT_ONCE).await;
    assert_eq!(stage.backup(AT_ONCE).await["jobs"], 2);
    // Its result was deleted unread.
    stage.end_jobs("Complete", "");
    stage.backup(AT_ONCE).await;
    for jobs in 3..=5 {
        assert_eq!(stage.backup(AT_ONCE).await["jobs"], jobs);
        assert_eq!(stage.command(), command);
        stage.remove_jobs();
    }
    assert!(said(&stage.backup(AT_ONCE).await).starts_with("False JobLost") && stage.all(JOBS).is_empty());
}

#[tokio::test]
async fn encryption_is_asked_for_with_flags() {
    let encryption = json!({"recipients": ["age1a", "age1b"], "identity": {"name": "x"}});
    let stage = Stage::with_backup_that_has("encryption", encryption).await;
    assert!(said(&stage.backup("once").await).contains("Secret x is missing or has no key identity"));
    stage.add_secret_x("identity", "false");
    stage.backup("once").await;
    let flags = "--verify --recipient=age1a --recipient=age1b --identity=/etc/mqtt-broker/age/identity";
    assert!(stage.command().contains(flags), "{}", stage.command());
    assert_eq!(stage.pod_of_job()["volumes"][3]["secret"]["secretName"], "x");

    let stage = Stage::with_backup_that_has("encryption", json!({})).await;
    assert!(said(&stage.backup("once").await).contains("names no key") && stage.all(JOBS).is_empty());
}

#[tokio::test]
async fn a_secret_becomes_variables_only_with_its_label() {
    let one = json!([{"name": "HTTPS_PROXY", "valueFrom": {"secretKeyRef": {"name": "x", "key": "HTTPS_PROXY"}}}]);
    for (field, value) in [("env", one), ("envFrom", json!([{"secretRef": {"name": "x"}}]))] {
        let stage = Stage::with_backup_that_has("job", json!({field: value})).await;
        stage.add_secret_x("HTTPS_PROXY", "false");
        assert!(said(&stage.backup("once").await).contains("kubectl label secret x") && stage.all(JOBS).is_empty());
        stage.add_secret_x("HTTPS_PROXY", "true");
        stage.backup("once").await;
        assert_eq!(stage.pod_of_job()["containers"][0][field], value);
    }
}

#[tokio::test]
async fn variables_that_could_give_away_the_token_or_be_taken_for_encryption_are_refused() {
    for name in ["AWS_web_identity_token_file", "LD_PRELOAD", "MQTT_BROKER_CONFIG", "MQTT_BACKUP_RECIPIENTS"] {
        for job in [json!({"env": [{"name": name, "value": "a"}]}), json!({"envFrom": [{"secretRef": {"name": "x"}}]})]
        {
            let stage = Stage::with_backup_that_has("job", job).await;
            stage.add_secret_x(name, "true");
            assert!(said(&stage.backup("once").await).contains(name) && stage.all(JOBS).is_empty());
        }
    }
}

#[tokio::test]
async fn default_resources_give_way_to_those_that_are_set() {
    for (written, request, limit) in [
        (json!({}), "256Mi", "1Gi"),
        (json!({"limits": {"memory": "128Mi"}}), "128Mi", "128Mi"),
        (json!({"requests": {"memory": "2Gi"}}), "2Gi", "2Gi"),
    ] {
        let stage = Stage::with_backup_that_has("job", json!({"resources": written})).await;
        stage.backup("once").await;
        let expected = json!({"requests": {"cpu": "100m", "memory": request}, "limits": {"memory": limit}});
        assert_eq!(stage.pod_of_job()["containers"][0]["resources"], expected);
    }
}

#[tokio::test]
async fn a_job_has_the_pod_template_of_its_backup_or_its_schedule() {
    let job = json!({"podTemplate": {"metadata": {"labels": {"team": "a"}}, "spec": {"nodeSelector": {"pool": "b"}}}});
    let single = Stage::with_backup_that_has("job", job.clone()).await;
    single.backup("once").await;
    let scheduled = Stage::with_new_schedule().await;
    scheduled.server.change(SCHEDULE, |schedule| schedule["spec"]["job"] = job);
    scheduled.remove_jobs();
    scheduled.backup(AT_ONCE).await;
    for stage in [single, scheduled] {
        assert_eq!(stage.all(JOBS)[0]["spec"]["template"]["metadata"]["labels"]["team"], "a");
        assert_eq!(stage.pod_of_job()["nodeSelector"], json!({"pool": "b"}));
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_operator_has_the_pod_template_of_a_schedule_from_its_cache() {
    let stage = Stage::with_new_schedule().await;
    let job = json!({"podTemplate": {"spec": {"nodeSelector": {"pool": "b"}}}});
    stage.server.change(SCHEDULE, |schedule| schedule["spec"]["job"] = job);
    stage.remove_jobs();

    let watches = Watches { client: stage.context.client.clone(), namespace: Some("ns".to_owned()) };
    let controllers = crate::backups::run(&watches, &[], async { true }.boxed().shared(), stage.context.clone());
    // The clock is paused, so the time is over only when the controllers have nothing left to do.
    tokio::time::timeout(std::time::Duration::from_secs(30), controllers).await.unwrap_err();
    assert_eq!(stage.pod_of_job()["nodeSelector"], json!({"pool": "b"}));
}

#[tokio::test]
async fn a_pod_template_takes_no_request_and_is_not_in_the_hash_of_a_job() {
    let mut hashes = Vec::new();
    for job in [json!({}), json!({"podTemplate": {"spec": {"priorityClassName": "low"}}})] {
        let stage = Stage::with_backup_that_has("job", job).await;
        stage.server.take_requests();
        stage.backup("once").await;
        let requests = stage.server.take_requests();
        assert!(requests.iter().all(|(_, path)| path.split('?').next() != Some(BACKUPS)), "{requests:?}");
        hashes.push(stage.all(JOBS)[0]["metadata"]["annotations"]["mqttbroker.dev/task"].as_str().unwrap().to_owned());
    }
    assert_eq!(hashes[0], hashes[1]);
}
