//! Clusters of a version before 9: they are left alone, stopped on request, and started with a new image.

use k8s_openapi::ByteString;

use super::{previous_release::has_tls, *};
use crate::broker::cluster_record::ClusterRecord;

const RECORD: &str = "/api/v1/namespaces/ns/secrets/mqtt-cluster";
const USER: &str = "/apis/mqttbroker.dev/v1alpha1/namespaces/ns/mqttusers/ann";

/// Three brokers at cluster version 8 that support versions up to `max`, as an earlier operator has left them.
async fn old(spec: &str, max: u32) -> Stage {
    let mut stage = running(spec).await;
    answer(&stage, 8, max, true);
    settle(&mut stage).await;
    stage.server.take_requests();
    stage
}

fn answer(stage: &Stage, version: u32, max: u32, by_majority: bool) {
    let mut cluster = stage.cluster.lock().unwrap();
    cluster["cluster_version"] = json!(version);
    cluster["cluster_version_max"] = json!(max);
    cluster["by_majority"] = json!(by_majority);
}

fn forget_history(stage: &Stage) {
    stage.server.change(RECORD, |secret| drop(secret["data"].as_object_mut().unwrap().remove("history").unwrap()));
}

/// A new process has only what the API server keeps.
fn restart_operator(stage: &mut Stage) {
    let context = Arc::get_mut(&mut stage.context).unwrap();
    (context.memory, context.applied_versions) = Default::default();
}

async fn end_pods(stage: &mut Stage) {
    (0..3).for_each(|ordinal| stage.server.remove(&format!("{PODS}/mqtt-{ordinal}")));
    settle(stage).await;
}

async fn start_pods(stage: &mut Stage, is_ready: bool) {
    for ordinal in 0..3 {
        let mut pod = json!(*pod(ordinal, is_ready, ""));
        pod["metadata"]["annotations"] = set(stage)["template"]["metadata"]["annotations"].clone();
        stage.server.insert(&format!("{PODS}/mqtt-{ordinal}"), pod);
    }
    settle(stage).await;
}

fn replicas_and_image(stage: &Stage) -> Value {
    json!([set(stage)["replicas"], set(stage)["template"]["spec"]["containers"][0]["image"]])
}

#[track_caller]
fn is_left_alone(stage: &Stage, words: &str) {
    assert_eq!(written(stage), [""; 0]);
    for (type_, status) in [("Degraded", "True"), ("Stalled", "True"), ("Ready", "False"), ("Progressing", "False")] {
        assert_eq!(stage.condition(type_).0, status, "{type_}");
    }
    assert_eq!(stage.condition("Degraded").1, "BrokersTooOld");
    assert!(message(stage, "Degraded").contains(words), "{}", message(stage, "Degraded"));
}

#[tokio::test]
async fn no_edit_reaches_a_running_cluster_and_its_status_names_both_ways() {
    let mut stage = old("{image: old}", 8).await;
    for edit in ["{image: new}", "{image: old, replicas: 5}", "{image: old, persistence: {size: 1Ti}}", "{}"] {
        change(&mut stage, edit).await;
        for way in ["has version 8", "install the operator of 0.8", "set replicas to 0"] {
            is_left_alone(&stage, way);
        }
    }
    assert_eq!(stage.condition("Available").0, "True");

    stage.server.insert(USER, json!(*user("ann", "{}")));
    settle(&mut stage).await;
    assert_eq!(written(&stage), [""; 0]);
    assert_eq!(stage.server.get(USER).unwrap()["status"]["conditions"][0]["reason"], "BrokersTooOld");
}

#[tokio::test]
async fn brokers_of_0_8_are_rolled_once_somebody_has_finalized_their_upgrade() {
    let mut stage = old("{image: old, upgrade: {settleSeconds: 0, finalize: Manual}}", 9).await;
    change(&mut stage, "{image: new, upgrade: {settleSeconds: 0}}").await;
    is_left_alone(&stage, "kubectl mqtt finalize");
    answer(&stage, 9, 9, true);
    settle(&mut stage).await;
    assert_eq!(replicas_and_image(&stage), json!([3, "new"]));
    assert_eq!(stage.condition("Progressing").1, "Rolling");
}

#[tokio::test]
async fn the_way_without_a_stop_is_the_one_that_is_open() {
    let mut stage = old("{image: old}", 9).await;
    stage.server.change(&format!("{PODS}/mqtt-0"), |pod| {
        pod["metadata"]["annotations"][IMAGE_ANNOTATION] = json!("older");
    });
    settle(&mut stage).await;
    is_left_alone(&stage, "roll the brokers to 0.8 and finalize");

    answer(&stage, 7, 7, true);
    settle(&mut stage).await;
    is_left_alone(&stage, "roll the brokers to 0.7 and then to 0.8");
}

#[tokio::test]
async fn a_stop_keeps_the_volumes_and_the_record_also_of_brokers_of_0_8() {
    for max in [8, 9] {
        let mut stage = old("{image: old, persistence: {deletionPolicy: Delete}}", max).await;
        let kept = |stage: &Stage| {
            let claim = |ordinal| stage.server.get(&format!("{CLAIMS}/data-mqtt-{ordinal}")).unwrap();
            let claims = [0, 1, 2].map(claim);
            assert!(claims.iter().all(|claim| claim["metadata"]["deletionTimestamp"].is_null()));
            let record = ClusterRecord::read(&serde_json::from_value(stage.server.get(RECORD).unwrap()).unwrap());
            (claims.map(|mut claim| claim["metadata"]["uid"].take()), record.unwrap().cluster_id.unwrap())
        };
        let before = kept(&stage);
        change(&mut stage, "{image: old, replicas: 0, persistence: {deletionPolicy: Delete}}").await;
        end_pods(&mut stage).await;
        assert!(message(&stage, "Degraded").contains("stays stopped"), "{max}: {}", message(&stage, "Degraded"));

        change(&mut stage, "{image: new, replicas: 3, persistence: {deletionPolicy: Delete}}").await;
        assert_eq!((replicas_and_image(&stage), has_tls(&stage)), (json!([3, "new"]), true), "{max}");
        assert_eq!(kept(&stage), before, "{max}");
    }
}

#[tokio::test]
async fn brokers_that_are_sent_back_to_their_image_are_left_alone_again() {
    let mut stage = old("{image: old}", 8).await;
    change(&mut stage, "{image: wrong, replicas: 0}").await;
    end_pods(&mut stage).await;
    change(&mut stage, "{image: old, replicas: 3}").await;
    assert_eq!(replicas_and_image(&stage), json!([3, "old"]));

    start_pods(&mut stage, true).await;
    stage.server.take_requests();
    change(&mut stage, "{image: new}").await;
    is_left_alone(&stage, "has version 8");
}

#[tokio::test]
async fn a_cluster_that_does_not_answer_is_known_by_what_any_earlier_operator_has_left() {
    for (has_history, cluster_version, words) in
        [(true, None, "has version 8"), (false, Some(4), "has version 4"), (false, None, "has version 2")]
    {
        let mut stage = old("{image: old}", 8).await;
        if !has_history {
            forget_history(&stage);
        }
        Arc::make_mut(&mut stage.broker).status.as_mut().unwrap().cluster_version = cluster_version;
        *stage.cluster.lock().unwrap() = Value::Null;
        restart_operator(&mut stage);
        change(&mut stage, "{image: new}").await;
        is_left_alone(&stage, words);
    }
}

#[tokio::test]
async fn a_stopped_cluster_starts_only_with_a_new_image() {
    for (image, has_history) in [("image: old,", true), ("image: old,", false), ("", true), ("", false)] {
        let mut stage = old(&format!("{{{image}}}"), 8).await;
        if !has_history {
            forget_history(&stage);
        }
        let template = set(&stage)["template"].take();
        change(&mut stage, "{image: new, replicas: 0}").await;
        assert_eq!((&set(&stage)["replicas"], &set(&stage)["template"]), (&json!(0), &template));
        assert_eq!(written(&stage), ["statefulsets/mqtt"], "pods that end keep their files");

        Arc::make_mut(&mut stage.broker).spec = broker(&format!("{{{image} replicas: 3}}")).spec.clone();
        restart_operator(&mut stage);
        end_pods(&mut stage).await;
        is_left_alone(&stage, "stays stopped");

        change(&mut stage, "{image: new, replicas: 3}").await;
        assert_eq!(replicas_and_image(&stage), json!([3, "new"]), "{image} {has_history}");
    }
}

#[tokio::test]
async fn all_members_start_and_wait_for_each_other_without_a_rollback() {
    let mut stage = old("{image: old}", 8).await;
    change(&mut stage, "{image: new, replicas: 0}").await;
    end_pods(&mut stage).await;
    assert_eq!(replicas_and_image(&stage), json!([0, "new"]));
    change(&mut stage, "{image: new, replicas: 1}").await;
    assert_eq!(replicas_and_image(&stage), json!([3, "new"]));

    Arc::make_mut(&mut stage.broker).spec.replicas = 3;
    answer(&stage, 8, 10, false);
    stage.node.lock().unwrap()["not_ready"] = json!("waits for mqtt-2");
    restart_operator(&mut stage);
    stage.server.take_requests();
    start_pods(&mut stage, false).await;
    assert_eq!(stage.condition("Progressing"), ("True".to_owned(), "Starting".to_owned()));
    assert!(message(&stage, "Progressing").contains("waits for mqtt-2"), "{}", message(&stage, "Progressing"));
    assert!((0..3).all(|ordinal| stage.server.get(&format!("{PODS}/mqtt-{ordinal}")).is_some()));
    let record = serde_json::from_value(stage.server.get(RECORD).unwrap()).unwrap();
    assert_eq!(ClusterRecord::read(&record).unwrap().trial, None, "the old image may not open the data any more");

    answer(&stage, 9, 10, true);
    *stage.node.lock().unwrap() = storage("healthy");
    start_pods(&mut stage, true).await;
    assert_eq!(stage.condition("Ready").0, "True");
    assert_eq!(stage.broker.status.as_ref().unwrap().cluster_version, Some(9));
}

#[tokio::test]
async fn a_new_image_that_raises_nothing_is_left_alone_again() {
    let mut stage = old("{image: old}", 8).await;
    change(&mut stage, "{image: also-old, replicas: 0}").await;
    end_pods(&mut stage).await;
    change(&mut stage, "{image: also-old}").await;
    start_pods(&mut stage, true).await;
    *stage.cluster.lock().unwrap() = Value::Null;
    stage.server.take_requests();
    change(&mut stage, "{image: new}").await;
    is_left_alone(&stage, "has version 8");
}

#[tokio::test]
async fn a_mistake_in_the_resource_is_told_before_the_stop_and_a_pause_holds() {
    let mut stage = old("{image: old}", 8).await;
    let invalid = "image: new, config: {cluster: {}}";
    change(&mut stage, &format!("{{{invalid}}}")).await;
    is_left_alone(&stage, "Correct the resource first: spec.config.cluster");

    Arc::make_mut(&mut stage.broker).annotations_mut().insert(PAUSED_ANNOTATION.to_owned(), "true".to_owned());
    change(&mut stage, &format!("{{{invalid}, replicas: 0}}")).await;
    assert_eq!(written(&stage), [""; 0]);
    Arc::make_mut(&mut stage.broker).annotations_mut().clear();
    end_pods(&mut stage).await;
    assert_eq!(replicas_and_image(&stage), json!([0, "old"]));
}

#[tokio::test]
async fn a_cluster_of_0_1_stops_but_gets_no_new_image() {
    type Mark = fn(&Stage);
    let marks: [Mark; 2] = [
        |stage| stage.server.change(SET, |set| set["metadata"]["labels"] = json!({})),
        |stage| stage.server.change(RECORD, |secret| secret["data"]["legacy-pods"] = json!(ByteString(b"{}".into()))),
    ];
    for mark in marks {
        let mut stage = running("{image: old}").await;
        mark(&stage);
        change(&mut stage, "{image: new, replicas: 0}").await;
        assert_eq!(written(&stage), ["statefulsets/mqtt"]);
        end_pods(&mut stage).await;
        is_left_alone(&stage, "export-0.1");
    }
}

#[tokio::test]
async fn a_record_without_data_does_not_hold_a_new_cluster_up() {
    let mut stage = old("{image: old}", 8).await;
    stage.server.remove(SET);
    (0..3).for_each(|ordinal| stage.server.remove(&format!("{CLAIMS}/data-mqtt-{ordinal}")));
    end_pods(&mut stage).await;
    assert_eq!(set(&stage)["replicas"], 3);
}
