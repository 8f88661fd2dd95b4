//! Mistaken edits of a bridge or of its broker, and their reverts.

use super::*;

const TO_KAFKA: &str = "{from: {filters: [plant/#]}, to: {kafka: {brokers: ['k:9092']}}}";

/// What the bridge `readings` runs, and whether the brokers know its user.
fn running(stage: &Stage) -> Value {
    let of = |kind: &str| stage.object(&format!("ns/{kind}/readings-bridge"));
    json!({
        "deployment": of("deployments")["spec"], "config": of("configmaps")["data"],
        "user": of("mqttusers")["status"]["conditions"][0]["reason"],
        "queue": stage.object("ns/mqttqueues/readings")["spec"],
        "id": stage.object("ns/mqttbridges/readings")["status"]["remoteId"],
    })
}

#[tokio::test]
async fn a_reverted_bridge_runs_what_it_ran_before() {
    for (from, to) in [
        ("{from", "{where: 'no such function(', from"),
        ("{from", "{podTemplate: {spec: {nodeSelector: {pool: none}, priorityClassName: none}}, from"),
        ("{from", "{resources: {requests: {cpu: 1000}}, from"),
        ("{from", "{broker: {url: 'mqtt://nowhere:1', user: nobody}, from"),
        ("{from", "{idSuffix: typo, from"),
        ("plant/#", "\"plant/\\n\""),
        ("{kafka: {brokers: ['k:9092']}}", "{postgres: {urlSecret: {name: db}}}"),
    ] {
        let mut stage = Stage::for_bridges().await;
        stage.bridge("ns/readings", TO_KAFKA).await;
        let before = running(&stage);
        stage.bridge("ns/readings", &TO_KAFKA.replace(from, to)).await;
        assert_ne!(running(&stage), before, "{to}");
        stage.bridge("ns/readings", TO_KAFKA).await;
        assert_eq!(running(&stage), before, "{to}");
        tokio::time::resume();
    }
}

#[tokio::test]
async fn a_suffix_that_a_bridge_had_from_the_beginning_outlasts_its_field() {
    let mut stage = Stage::for_bridges().await;
    stage.bridge("ns/readings", &TO_KAFKA.replace("{from", "{idSuffix: site-7, from")).await;
    stage.bridge("ns/readings", TO_KAFKA).await;
    assert_eq!(running(&stage)["id"], "bridge-readings_site-7");
}

#[tokio::test]
async fn an_edit_that_stops_the_roll_of_the_brokers_reaches_no_bridge() {
    let mut stage = Stage::with_bridge().await;
    let (before, spec) = (running(&stage), stage.spec().clone());
    let template = "spec: {nodeSelector: {pool: none}, imagePullSecrets: [{name: typo}], tolerations: [{key: a}]}";
    (stage.spec().image, stage.spec().pod_template) =
        (Some("never-pushed".to_owned()), serde_yaml::from_str(template).unwrap());
    stage.rounds().await;
    assert_eq!(running(&stage), before);

    stage.bridge("ns/later", READINGS).await;
    let later = |stage: &Stage| stage.object("ns/deployments/later-bridge")["spec"]["template"]["spec"].take();
    assert_eq!(later(&stage)["containers"][0]["image"], "i");

    *stage.spec() = spec;
    stage.rounds().await;
    assert_eq!((running(&stage), &later(&stage)["nodeSelector"]), (before, &Value::Null));
}
