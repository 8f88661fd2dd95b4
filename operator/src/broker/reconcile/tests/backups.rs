//! Backups, schedules and restores. The tests play Kubernetes' part in Jobs.

mod defaults;
mod inherited_metadata;
mod presence;
mod pruning;
mod restore;
mod taking;

use super::*;
use crate::{
    backups::{reconcile_backup, reconcile_schedule},
    broker::build::config_text,
    resources::{MqttBackup, MqttBackupSchedule, SCHEDULE_LABEL},
};

const BACKUPS: &str = "/apis/mqttbroker.dev/v1alpha1/namespaces/ns/mqttbackups";
const SCHEDULE: &str = "/apis/mqttbroker.dev/v1alpha1/namespaces/ns/mqttbackupschedules/nightly";
const JOBS: &str = "/apis/batch/v1/namespaces/ns/jobs";
const GOOD: &str = r#"{"time":"2026-03-01T03:00:01Z","cluster":"c1","bytes":1572864,"verified":true}"#;
const FROM: &str = "{source: {s3: {bucket: b, prefix: p/}}, file: one.backup}";

impl Stage {
    async fn with_ready_brokers() -> Self {
        let mut stage = Self::settled().await;
        let set = "/apis/apps/v1/namespaces/ns/statefulsets/mqtt";
        stage.server.change(set, |set| set["status"]["readyReplicas"] = json!(3));
        stage.writers.sync(&stage.server);
        stage
    }

    fn all(&self, collection: &str) -> Vec<Value> {
        let paths = self.server.paths().into_iter().filter(|path| path.starts_with(&format!("{collection}/")));
        paths.map(|path| self.server.get(&path).unwrap()).collect()
    }

    fn backup_names(&self) -> Vec<String> {
        self.all(BACKUPS).iter().map(|one| one["metadata"]["name"].as_str().unwrap().to_owned()).collect()
    }

    fn add(&self, path: &str, kind: &str, spec: Value) {
        let name = path.rsplit('/').next();
        let metadata = json!({"name": name, "namespace": "ns", "creationTimestamp": "2026-02-01T00:00:00Z"});
        let mut resource =
            json!({"apiVersion": "mqttbroker.dev/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec});
        resource["spec"]["brokerRef"] = json!({"name": "mqtt"});
        resource["spec"].as_object_mut().unwrap().entry("encryption").or_insert(json!({"none": true}));
        self.server.insert(path, resource);
    }

    fn add_backup(&self, destination: Value) {
        self.add(&format!("{BACKUPS}/once"), "MqttBackup", json!({"destination": destination}));
    }

    fn add_schedule(&self, keep: i32) {
        let spec = json!({"destination": {"s3": {"bucket": "b"}}, "schedule": "0 3 * * *", "keep": keep});
        self.add(SCHEDULE, "MqttBackupSchedule", spec);
    }

    /// Reconciles a backup, and returns its status.
    async fn backup(&self, name: &str) -> Value {
        let stored = || self.server.get(&format!("{BACKUPS}/{name}")).unwrap_or_default();
        let backup: MqttBackup = serde_json::from_value(stored()).unwrap();
        let schedule = self.server.get(SCHEDULE).filter(|_| backup.labels().contains_key(SCHEDULE_LABEL));
        let schedule = schedule.map(|schedule| serde_json::from_value(schedule).unwrap());
        reconcile_backup(&backup, schedule.as_ref(), &self.context).await.unwrap();
        stored()["status"].take()
    }

    /// Reconciles the schedule, and returns its status.
    async fn schedule(&self) -> Value {
        let schedule: MqttBackupSchedule = serde_json::from_value(self.server.get(SCHEDULE).unwrap()).unwrap();
        let watched = ["ns", "other"].map(|namespace| Some(namespace.to_owned()));
        reconcile_schedule(&schedule, &watched, &self.context).await.unwrap();
        self.server.get(SCHEDULE).unwrap()["status"].take()
    }

    /// A finished backup of the schedule from a day in February.
    fn add_old(&self, day: u32, phase: &str) {
        let path = format!("{BACKUPS}/old-{day}");
        self.add(&path, "MqttBackup", json!({"destination": {"s3": {"bucket": "b"}}}));
        self.server.change(&path, |backup| {
            backup["metadata"]["labels"] = json!({"mqttbroker.dev/schedule": "nightly"});
            backup["status"] = json!({
                "phase": phase, "verified": phase == "Completed", "cluster": "c1", "time": format!("2026-02-0{day}T03:00:00Z"),
            });
        });
    }

    /// The arguments of the only Job.
    fn command(&self) -> String {
        let [job] = &self.all(JOBS)[..] else { panic!("not one Job: {:?}", self.all(JOBS)) };
        let arguments = job["spec"]["template"]["spec"]["containers"][0]["args"].as_array().unwrap();
        arguments.iter().map(|word| word.as_str().unwrap()).collect::<Vec<_>>().join(" ")
    }

    /// Ends all Jobs as `Complete` or `Failed`, with a pod that has said this.
    fn end_jobs(&self, how: &str, said: &str) {
        for job in self.all(JOBS) {
            let name = job["metadata"]["name"].as_str().unwrap();
            let ended = json!({"conditions": [{"type": how, "status": "True"}]});
            self.server.change(&format!("{JOBS}/{name}"), |job| job["status"] = ended);
            let state = json!({"terminated": {"exitCode": i32::from(how == "Failed"), "message": said}});
            let pod = json!({
                "apiVersion": "v1", "kind": "Pod",
                "metadata": {"name": name, "labels": {"batch.kubernetes.io/controller-uid": job["metadata"]["uid"]}},
                "status": {"containerStatuses": [{"name": "backup", "state": state}]},
            });
            self.server.insert(&format!("/api/v1/namespaces/ns/pods/{name}"), pod);
        }
    }

    fn remove_jobs(&self) {
        self.server.paths().iter().filter(|path| path.starts_with(JOBS)).for_each(|path| self.server.remove(path));
    }

    fn awaits_restore(&self) -> bool {
        config_text(&self.context.caches.config_maps.state()[0]).unwrap().contains("awaits_restore: true")
    }

    fn message(&self, type_: &str) -> String {
        self.broker.status.as_ref().unwrap().condition(type_).unwrap().message.clone()
    }
}

fn said(status: &Value) -> String {
    let condition = &status["conditions"][0];
    ["status", "reason", "message"].map(|key| condition[key].as_str().unwrap()).join(" ")
}

#[tokio::test]
async fn a_backup_is_taken_once_whatever_is_deleted_or_applied_again() {
    let stage = Stage::with_ready_brokers().await;
    let path = format!("{BACKUPS}/once");
    stage.add_backup(json!({"s3": {"bucket": "b", "prefix": "p/"}}));
    let outdated: MqttBackup = serde_json::from_value(stage.server.get(&path).unwrap()).unwrap();
    let running = stage.backup("once").await;
    let location = running["location"].as_str().unwrap();
    assert!(location.starts_with("s3://b/p/once-"), "{location}");
    let reach = "--admin=https://mqtt-peers.ns.svc.cluster.local:8080 --token-file=/etc/mqtt-broker/admin/token";
    let flags = "--verify --admin-ca-file=/etc/mqtt-broker/peer-tls/ca.crt --summary /dev/termination-log";
    assert_eq!(stage.command(), format!("ctl {reach} backup {location} {flags}"));

    stage.end_jobs("Complete", GOOD);
    let done = stage.backup("once").await;
    let shown = json!([done["phase"], done["time"], done["size"], done["verified"]]);
    assert_eq!(shown, json!(["Completed", "2026-03-01T03:00:01Z", "1.5Mi", true]));
    reconcile_backup(&outdated, None, &stage.context).await.unwrap();
    assert_eq!((stage.backup("once").await, stage.all(JOBS)), (done, Vec::new()));

    let mut saved = stage.server.get(&path).unwrap();
    (saved["status"], saved["metadata"]["uid"]) = (Value::Null, Value::Null);
    stage.server.remove(&path);
    stage.server.insert(&path, saved);
    let copy = stage.backup("once").await;
    assert_eq!((&copy["phase"], &copy["location"], stage.all(JOBS).len()), (&json!("Copied"), &json!(location), 0));

    stage.server.remove(&path);
    stage.add_backup(json!({"s3": {"bucket": "b", "prefix": "p/"}}));
    assert_ne!(stage.backup("once").await["location"], location, "the same manifest writes another file");
}

#[tokio::test]
async fn a_backup_without_word_of_its_verification_fails_for_good() {
    for (how, summary, words) in [
        ("Failed", "the bucket b does not exist\n", "has failed: the bucket b does not exist"),
        ("Complete", &*GOOD.replace("true", "false"), "NotVerified"),
    ] {
        let stage = Stage::with_ready_brokers().await;
        stage.add_backup(json!({"s3": {"bucket": "b"}}));
        stage.backup("once").await;
        stage.end_jobs(how, summary);
        let status = stage.backup("once").await;
        assert!(
            status["phase"] == "Failed" && status["verified"] == false && said(&status).contains(words),
            "{status}"
        );
        stage.remove_jobs();
        stage.backup("once").await;
        assert!(stage.all(JOBS).is_empty());
    }
}

#[tokio::test]
async fn a_backup_waits_for_what_it_names_and_for_its_consent() {
    let consent = json!({"metadata": {"labels": {"mqttbroker.dev/backups": "true"}}});
    let keys = json!({"metadata": {}, "data": {"AWS_ACCESS_KEY_ID": "YQ==", "AWS_SECRET_ACCESS_KEY": "YQ=="}});
    for (destination, kind, mended, words) in [
        (json!({"volume": {"claimName": "x"}}), "PersistentVolumeClaim", &consent, "kubectl label pvc x"),
        (json!({"s3": {"bucket": "b", "serviceAccountName": "x"}}), "ServiceAccount", &consent, "serviceaccount x"),
        (json!({"s3": {"bucket": "b", "secretName": "x"}}), "Secret", &keys, "no key AWS_ACCESS_KEY_ID"),
    ] {
        let stage = Stage::with_ready_brokers().await;
        let put = |mut object: Value| {
            (object["apiVersion"], object["kind"], object["metadata"]["name"]) = (json!("v1"), json!(kind), json!("x"));
            stage.server.insert(&format!("/api/v1/namespaces/ns/{}s/x", kind.to_lowercase()), object);
        };
        put(json!({}));
        stage.add_backup(destination);
        let status = stage.backup("once").await;
        assert!(said(&status).contains(words) && stage.all(JOBS).is_empty(), "{status}");
        put(mended.clone());
        assert_eq!(stage.backup("once").await["phase"], "Running");
    }
}

#[tokio::test]
async fn the_pod_of_a_job_is_as_restricted_as_a_broker_and_gets_through_its_policy() {
    let mut stage = Stage::with_ready_brokers().await;
    let patch = json!({"spec": {"imagePullSecrets": [{"name": "registry"}]}});
    Arc::make_mut(&mut stage.broker).spec.pod_template = patch.as_object().unwrap().clone();
    stage.reconcile().await.unwrap();
    let set = "/apis/apps/v1/namespaces/ns/statefulsets/mqtt";
    stage.add_backup(json!({"s3": {"bucket": "b", "region": "$(HOME)"}}));
    assert!(said(&stage.backup("once").await).contains("no broker of mqtt is ready"));
    stage.server.change(set, |set| set["status"]["readyReplicas"] = json!(1));
    stage.writers.sync(&stage.server);
    stage.backup("once").await;

    let (brokers, job) = (&stage.server.get(set).unwrap()["spec"]["template"], &stage.all(JOBS)[0]["spec"]["template"]);
    for part in ["/securityContext", "/imagePullSecrets", "/containers/0/image", "/containers/0/securityContext"] {
        assert_eq!(job["spec"].pointer(part).unwrap(), brokers["spec"].pointer(part).unwrap(), "{part}");
    }
    assert_eq!(job["spec"]["containers"][0]["env"], json!([{"name": "AWS_REGION", "value": "$$(HOME)"}]));
    let labels = serde_json::from_value(job["metadata"]["labels"].clone()).unwrap();
    assert_eq!(crate::broker::names::broker_of(&labels), None);
    let policy = stage.server.get("/apis/networking.k8s.io/v1/namespaces/ns/networkpolicies/mqtt.backups").unwrap();
    let admitted = policy["spec"]["ingress"][0]["from"][0]["podSelector"]["matchLabels"].as_object().unwrap();
    assert!(admitted.iter().all(|(key, value)| labels[key] == *value));
    assert_eq!(policy["metadata"]["ownerReferences"][0]["kind"], "NetworkPolicy");
}

#[tokio::test]
async fn a_schedule_makes_up_for_missed_times_once_and_never_overlaps() {
    let stage = Stage::with_ready_brokers().await;
    stage.add_schedule(7);
    stage.add_old(1, "Running");
    assert_eq!(stage.schedule().await["dueTime"], "2026-02-01T03:00:00Z");
    stage.add_old(1, "Completed");
    stage.server.change(SCHEDULE, |schedule| schedule["spec"]["suspend"] = json!(true));
    assert_eq!(stage.schedule().await["dueTime"], Value::Null);
    assert_eq!(stage.backup_names(), ["old-1"]);

    stage.server.change(SCHEDULE, |schedule| schedule["spec"]["suspend"] = json!(false));
    assert_eq!(stage.schedule().await["dueTime"], "2026-02-02T03:00:00Z");
    let name = "nightly-20260301-030000";
    stage.backup(name).await;
    stage.end_jobs("Complete", GOOD);
    stage.backup(name).await;
    let status = stage.schedule().await;
    assert_eq!([&status["lastBackupTime"], &status["dueTime"]], ["2026-03-01T03:00:01Z", "2026-03-02T03:00:00Z"]);
    assert_eq!(stage.backup_names(), [name, "old-1"]);

    stage.server.remove(&format!("{BACKUPS}/{name}"));
    stage.schedule().await;
    assert_eq!(stage.backup_names(), ["old-1"]);
    stage.server.take_requests();
    stage.schedule().await;
    assert_eq!(stage.server.take_writes(), [""; 0]);
}

#[tokio::test]
async fn a_wrong_schedule_is_named_and_a_backup_that_waits_for_a_wrong_destination_gives_way() {
    let stage = Stage::with_ready_brokers().await;
    stage.add_schedule(7);
    stage.server.change(SCHEDULE, |schedule| schedule["spec"]["schedule"] = json!("nightly"));
    let status = stage.schedule().await;
    assert!(said(&status).starts_with("False Invalid spec.schedule") && status["dueTime"].is_string(), "{status}");

    stage.add_schedule(7);
    stage.server.change(SCHEDULE, |schedule| schedule["spec"]["destination"]["s3"]["secretName"] = json!("typo"));
    stage.schedule().await;
    stage.backup("nightly-20260301-030000").await;
    assert!(said(&stage.schedule().await).contains("Secret typo is missing"));
    stage.server.change(SCHEDULE, |schedule| schedule["spec"]["destination"] = json!({"s3": {"bucket": "b"}}));
    stage.schedule().await;
    assert_eq!(stage.backup_names(), [""; 0]);
}

#[tokio::test]
async fn a_file_is_deleted_only_behind_enough_verified_ones_and_before_its_resource() {
    let stage = Stage::with_ready_brokers().await;
    stage.add_schedule(2);
    stage.server.change(SCHEDULE, |schedule| schedule["spec"]["suspend"] = json!(true));
    for (day, phase) in
        (1..).zip(["Copied", "Completed", "Completed", "Failed", "Failed", "Failed", "Failed", "Running"])
    {
        stage.add_old(day, phase);
    }
    stage.schedule().await;
    assert_eq!(stage.backup_names(), ["old-1", "old-2", "old-3", "old-5", "old-6", "old-7", "old-8"]);
    assert!(stage.all(JOBS).is_empty());

    stage.add_old(8, "Completed");
    stage.schedule().await;
    assert!(stage.command().starts_with("ctl backup delete s3://b/old-2-"), "{}", stage.command());
    stage.end_jobs("Failed", "access denied");
    let status = said(&stage.schedule().await);
    assert!(status.starts_with("False PruningFailed") && status.ends_with("access denied"), "{status}");
    assert_eq!(stage.backup_names().len(), 7);
    stage.end_jobs("Complete", "");
    stage.schedule().await;
    assert_eq!(stage.backup_names(), ["old-1", "old-3", "old-5", "old-6", "old-7", "old-8"]);
}

#[tokio::test]
async fn a_new_cluster_is_restored_once_and_the_field_can_go_without_a_restart() {
    let mut stage = Stage::new(&format!("{{image: i, replicas: 3, restoreFrom: {FROM}}}")).await;
    stage.reconcile().await.unwrap();
    assert!(stage.awaits_restore() && stage.all(JOBS).is_empty());
    let hash = |stage: &Stage| json!(*stage.context.caches.stateful_sets.state()[0])["spec"]["template"].take();
    let template = hash(&stage);
    let hash_now = template["metadata"]["annotations"][crate::broker::names::RESTART_HASH_ANNOTATION].as_str().unwrap();
    (0..3).for_each(|ordinal| put(&mut stage.writers.pods, &pod(ordinal, false, hash_now)));
    *stage.cluster.lock().unwrap() = cluster(3);
    stage.node.lock().unwrap()["restoring"] = json!(true);
    stage.reconcile().await.unwrap();
    assert!(
        stage.command().contains("token backup restore s3://b/p/one.backup --admin-ca-file"),
        "{}",
        stage.command()
    );
    assert_eq!(stage.condition("Progressing"), ("True".into(), "RestoringBackup".into()));
    assert_eq!(stage.condition("Degraded").0, "False");

    stage.end_jobs("Failed", "no such key");
    stage.reconcile().await.unwrap();
    for type_ in ["Restored", "Progressing", "Degraded"] {
        assert!(stage.message(type_).contains("no such key"), "{type_}: {}", stage.message(type_));
    }
    Arc::make_mut(&mut stage.broker).spec.restore_from.as_mut().unwrap().file = "two.backup".to_owned();
    for _ in 0..2 {
        stage.reconcile().await.unwrap();
    }
    assert!(stage.command().contains("p/two.backup"));

    stage.remove_jobs();
    stage.node.lock().unwrap()["restoring"] = json!(false);
    stage.start_brokers(3);
    stage.reconcile().await.unwrap();
    assert_eq!(stage.condition("Restored").0, "True");
    stage.node.lock().unwrap()["restoring"] = json!(true);
    stage.reconcile().await.unwrap();
    assert!(!stage.awaits_restore() && stage.all(JOBS).is_empty());
    Arc::make_mut(&mut stage.broker).spec.restore_from = None;
    stage.reconcile().await.unwrap();
    assert_eq!((hash(&stage), stage.broker.status.as_ref().unwrap().condition("Restored")), (template, None));
}

#[tokio::test]
async fn a_cluster_that_exists_restores_nothing_and_says_so() {
    let mut stage = Stage::settled().await;
    Arc::make_mut(&mut stage.broker).spec.restore_from = serde_yaml::from_str(FROM).unwrap();
    stage.reconcile().await.unwrap();
    assert_eq!(stage.condition("Restored"), ("False".into(), "ClusterExists".into()));
    assert_eq!(stage.server.take_writes(), ["mqttbrokers/mqtt/status"]);
    // Nor while none of its brokers answers.
    *stage.cluster.lock().unwrap() = Value::Null;
    stage.reconcile().await.unwrap();
    assert!(!stage.awaits_restore() && stage.all(JOBS).is_empty());
}
