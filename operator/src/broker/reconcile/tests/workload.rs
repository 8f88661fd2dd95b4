//! Stop and resume, the size of new claims, the NetworkPolicy's switch, rolls behind a load balancer, and pods that a webhook changed.

mod budgets;
mod displaced;
mod gate;
mod placement;
mod previous_release;
mod removed_fields;
mod rollback;
mod stopped_roll;
mod too_old;
mod volumes;

use jiff::SignedDuration;

use super::*;
use crate::{
    broker::names::{IMAGE_ANNOTATION, RESTART_HASH_ANNOTATION},
    resources::PAUSED_ANNOTATION,
};

const SET: &str = "/apis/apps/v1/namespaces/ns/statefulsets/mqtt";
const PODS: &str = "/api/v1/namespaces/ns/pods";
const CLAIMS: &str = "/api/v1/namespaces/ns/persistentvolumeclaims";
const BUDGET: &str = "/apis/policy/v1/namespaces/ns/poddisruptionbudgets/mqtt";
const POLICY: &str = "/apis/networking.k8s.io/v1/namespaces/ns/networkpolicies/mqtt";

/// Three brokers at rest, whose pods and claims the API server has, too.
async fn running(spec: &str) -> Stage {
    let mut stage = Stage::new(spec).await;
    stage.reconcile().await.unwrap();
    let set = set(&stage);
    for ordinal in 0..3 {
        let mut pod = json!(*pod(ordinal, true, ""));
        pod["metadata"]["annotations"] = set["template"]["metadata"]["annotations"].clone();
        stage.server.insert(&format!("{PODS}/mqtt-{ordinal}"), pod);
        let mut claim = set["volumeClaimTemplates"][0].clone();
        claim["metadata"]["name"] = json!(format!("data-mqtt-{ordinal}"));
        claim["metadata"]["namespace"] = json!("ns");
        stage.server.insert(&format!("{CLAIMS}/data-mqtt-{ordinal}"), claim);
    }
    *stage.cluster.lock().unwrap() = cluster(3);
    settle(&mut stage).await;
    assert_eq!(stage.condition("Progressing").1, "Settled");
    stage.server.take_requests();
    stage
}

/// Reconciles often enough for a step on each of three brokers.
async fn settle(stage: &mut Stage) {
    for _ in 0..5 {
        stage.writers.sync(&stage.server);
        stage.writers.sync_pods(&stage.server);
        stage.reconcile().await.unwrap();
    }
}

async fn change(stage: &mut Stage, spec: &str) {
    Arc::make_mut(&mut stage.broker).spec = broker(spec).spec.clone();
    settle(stage).await;
}

fn set(stage: &Stage) -> Value {
    stage.server.get(SET).unwrap()["spec"].take()
}

fn change_pods(stage: &Stage, change: impl Fn(&mut Value)) {
    (0..3).for_each(|ordinal| stage.server.change(&format!("{PODS}/mqtt-{ordinal}"), &change));
}

/// The writes since the last call, without the status and the budget, which follow the pods.
fn written(stage: &Stage) -> Vec<String> {
    let follows_pods = |path: &String| path.ends_with("/status") || path.starts_with("poddisruptionbudgets/");
    stage.server.take_writes().into_iter().filter(|path| !follows_pods(path)).collect()
}

fn message(stage: &Stage, type_: &str) -> String {
    stage.broker.status.as_ref().unwrap().condition(type_).unwrap().message.clone()
}

#[tokio::test]
async fn a_stopped_cluster_keeps_everything_says_so_and_resumes_with_all_members() {
    let spec = |replicas: i32| format!("{{replicas: {replicas}, persistence: {{deletionPolicy: Delete}}}}");
    let mut stage = running(&spec(3)).await;
    change(&mut stage, &spec(0)).await;
    assert_eq!(set(&stage)["replicas"], 0);
    assert_eq!(written(&stage), ["statefulsets/mqtt"]);
    assert_eq!(stage.condition("Progressing"), ("True".to_owned(), "Stopping".to_owned()));

    (0..3).for_each(|ordinal| stage.server.remove(&format!("{PODS}/mqtt-{ordinal}")));
    settle(&mut stage).await;
    assert_eq!(written(&stage), Vec::<String>::new());
    for type_ in ["Ready", "Available", "Progressing", "FailoverReady"] {
        assert_eq!(stage.condition(type_), ("False".to_owned(), "Stopped".to_owned()), "{type_}");
    }
    assert_eq!(stage.condition("Degraded").0, "False");
    assert_eq!(stage.reconcile().await.unwrap(), Action::requeue(REST_INTERVAL));
    assert_eq!(stage.server.take_requests(), [], "neither a write nor a read at rest");

    change(&mut stage, &spec(1)).await;
    assert_eq!(set(&stage)["replicas"], 3, "the others must run to leave");
    assert_eq!(stage.condition("Available").1, "NoBrokerReady");
}

#[tokio::test]
async fn new_claims_have_the_present_size_and_no_pod_is_replaced_for_it() {
    let mut stage = stopped_roll::with_whole_pods("{}").await;
    // The brokers are older than the operator's default image, and were restarted once.
    Arc::get_mut(&mut stage.context).unwrap().settings.broker_image = "newer".to_owned();
    stage.server.change(SET, |set| {
        set["spec"]["template"]["metadata"]["annotations"]["kubectl.kubernetes.io/restartedAt"] = json!("yesterday");
    });
    stage.writers.sync(&stage.server);
    stage.reconcile().await.unwrap();
    let before = set(&stage)["template"].take();
    assert_eq!(before["spec"]["containers"][0]["image"], settings().broker_image);
    change_pods(&stage, |pod| pod["metadata"]["annotations"] = before["metadata"]["annotations"].clone());
    stage.server.take_requests();

    change(&mut stage, "{persistence: {size: 1024Mi}}").await;
    assert!(!stage.server.take_writes().contains(&"statefulsets/mqtt".to_owned()), "it is the same size");
    change(&mut stage, "{persistence: {size: 100Gi}}").await;
    let after = set(&stage);
    assert_eq!(after["volumeClaimTemplates"][0]["spec"]["resources"]["requests"]["storage"], "100Gi");
    assert_eq!((&after["replicas"], &after["template"]), (&json!(3), &before));
    let writes = stage.server.take_writes();
    assert!(!writes.iter().any(|path| path.starts_with("pods/")), "{writes:?}");
    assert_eq!(stage.condition("Progressing").1, "Settled");
}

#[tokio::test]
async fn a_scale_in_ends_before_the_stateful_set_is_replaced() {
    let mut stage = running("{}").await;
    change(&mut stage, "{replicas: 2, persistence: {size: 2Gi}}").await;
    assert_eq!(set(&stage)["volumeClaimTemplates"][0]["spec"]["resources"]["requests"]["storage"], "1Gi");
}

#[tokio::test]
async fn a_resize_that_runs_or_fails_is_not_settled() {
    let mut stage = running("{}").await;
    for (condition, degraded) in [("Resizing", "AsExpected"), ("ControllerResizeError", "VolumeNotGrowing")] {
        let status = json!({"capacity": {"storage": "512Mi"}, "conditions": [{"type": condition, "status": "True"}]});
        stage.server.change(&format!("{CLAIMS}/data-mqtt-1"), |claim| claim["status"] = status);
        settle(&mut stage).await;
        assert_eq!(stage.condition("Progressing"), ("True".to_owned(), "Growing".to_owned()));
        assert!(message(&stage, "Progressing").starts_with("data-mqtt-1 has 512Mi and asks for 1Gi"));
        assert_eq!(stage.condition("Degraded").1, degraded);
    }
}

#[tokio::test]
async fn the_budget_follows_the_brokers_while_the_resource_is_invalid_unless_it_is_paused() {
    let mut stage = running("{}").await;
    let budget_with = async |stage: &mut Stage, behind: u32| {
        stage.cluster.lock().unwrap()["shards"]["under_replicated"] = json!(behind);
        stage.cluster.lock().unwrap()["failover_ready"] = json!(behind == 0);
        change(stage, "{config: {cluster: {}}}").await;
        stage.server.get(BUDGET).unwrap()["spec"]["maxUnavailable"].take()
    };
    assert_eq!(budget_with(&mut stage, 1).await, 0);
    assert_eq!(stage.reconcile().await.unwrap(), Action::requeue(RECOVERING_INTERVAL));
    assert_eq!(budget_with(&mut stage, 0).await, 1);
    assert_eq!(written(&stage), Vec::<String>::new());

    Arc::make_mut(&mut stage.broker).annotations_mut().insert(PAUSED_ANNOTATION.to_owned(), "true".to_owned());
    assert_eq!(budget_with(&mut stage, 1).await, 1);
}

#[tokio::test]
async fn an_image_that_is_too_old_for_the_cluster_version_reaches_no_pod() {
    let mut stage = running("{image: old}").await;
    Arc::make_mut(&mut stage.broker).spec.image = Some("new".to_owned());
    stage.reconcile().await.unwrap();
    let template = set(&stage)["template"].take();
    change_pods(&stage, |pod| pod["metadata"]["annotations"] = template["metadata"]["annotations"].clone());
    for key in ["cluster_version", "cluster_version_max"] {
        stage.cluster.lock().unwrap()[key] = json!(10);
    }
    settle(&mut stage).await;
    stage.server.take_requests();

    change(&mut stage, "{image: old}").await;
    assert_eq!(written(&stage), Vec::<String>::new());
    assert_eq!(stage.condition("Ready"), ("False".to_owned(), "DowngradeRefused".to_owned()));
    assert_eq!(stage.condition("Available").0, "True");
    assert!(message(&stage, "Degraded").contains("can't go back to old"), "{}", message(&stage, "Degraded"));
}

#[tokio::test]
async fn the_network_policy_goes_when_it_is_turned_off() {
    let mut stage = running("{}").await;
    for enabled in [false, true] {
        change(&mut stage, &format!("{{networkPolicy: {{enabled: {enabled}}}}}")).await;
        assert_eq!(stage.server.take_writes(), ["networkpolicies/mqtt"]);
        assert_eq!(stage.server.get(POLICY).is_some(), enabled);
    }
}

#[tokio::test]
async fn a_roll_waits_until_load_balancers_know_the_last_pod() {
    for (service, ready_seconds, waits) in
        [("LoadBalancer", 29, true), ("LoadBalancer", 30, false), ("NodePort", -5, false)]
    {
        let mut stage = running(&format!("{{service: {{type: {service}}}}}")).await;
        let since = now() - SignedDuration::from_secs(ready_seconds);
        stage.server.change(&format!("{PODS}/mqtt-2"), |pod| {
            pod["status"]["conditions"][0]["lastTransitionTime"] = json!(since.to_string());
        });
        let next = format!("{PODS}/mqtt-1");
        stage.server.change(&next, |pod| pod["metadata"]["annotations"][RESTART_HASH_ANNOTATION] = json!("outdated"));
        settle(&mut stage).await;
        assert_eq!(stage.server.get(&next).is_some(), waits, "{service}, {ready_seconds} s");
        assert_eq!(message(&stage, "Progressing").contains("minReadySeconds"), waits);
    }
}

#[tokio::test]
async fn the_configuration_is_checked_although_a_webhook_has_changed_the_pods() {
    // Pods of an earlier operator lack the annotation; those that are about to be replaced have another hash.
    for missing in [IMAGE_ANNOTATION, RESTART_HASH_ANNOTATION] {
        let mut stage = running("{image: i}").await;
        change_pods(&stage, |pod| {
            pod["metadata"]["annotations"].as_object_mut().unwrap().remove(missing).unwrap();
            pod["spec"]["containers"] =
                json!([{"name": "proxy", "image": "proxy"}, {"name": "mqtt-broker", "image": "mirror.example/i"}]);
        });
        change(&mut stage, "{image: i, config: {no_such_key: 1}}").await;
        assert_eq!(stage.server.take_writes(), ["mqttbrokers/mqtt/status"], "without {missing}");
        assert!(message(&stage, "Degraded").contains("unknown field no_such_key"));
    }
}

#[tokio::test]
async fn a_record_that_cannot_be_read_is_named_and_neither_used_nor_overwritten() {
    let mut stage = running("{}").await;
    let record = format!("/api/v1/namespaces/ns/secrets/{}", Names::of(&*stage.broker).cluster_secret());
    let before = stage.server.get(&record).unwrap();
    for key in ["history", "listeners", "in-database", "pod-ids"] {
        stage.server.change(&record, |secret| secret["data"][key] = json!("e3s="));
        stage.writers.sync(&stage.server);
        stage.reconcile().await.unwrap_err();
        assert_eq!(written(&stage), [""; 0]);
        assert_eq!(stage.condition("Degraded").1, "RecordUnreadable");
        assert!(message(&stage, "Degraded").contains(&format!("cannot read {key} in Secret")));
        stage.server.insert(&record, before.clone());
    }
    settle(&mut stage).await;
    assert_eq!(stage.condition("Degraded").0, "False");
}

#[tokio::test]
async fn sources_wait_for_their_secret() {
    let auth = "auth: {sources: [{name: a, jwt: {issuer: a, audience: [b], secret: {secretName: hmac, key: k}}}]}";
    let mut stage = running("{image: old}").await;
    change(&mut stage, &format!("{{image: new, {auth}}}")).await;
    assert!(message(&stage, "Degraded").contains("Secret hmac is missing"), "{}", message(&stage, "Degraded"));
    assert!(!written(&stage).iter().any(|path| path.starts_with("pods/")));
}
