//! A mistaken edit is harmless, also when a fault comes on top of it, and reverting it undoes it.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use mqtt_drill::Ledger;
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::demo;
use mqtt_e2e::installation::{Installation, NAMESPACE};
use mqtt_e2e::resource::Resource;
use mqtt_e2e::wait::{self, seen};
use serde_json::{Value, json};

use super::TRAFFIC_DEADLINE;
use super::side::{self, SIDE, small};

const ROLL_DEADLINE: Duration = Duration::from_secs(150);

pub(crate) async fn a_stopped_roll_outlasts_a_network_fault(cluster: &Cluster) -> Result<()> {
    let installation = Installation::on(cluster);
    let broker = installation.resource();
    broker.patch(&json!({ "image": null })).await?;
    broker.says("Progressing", "False", "Settled", TRAFFIC_DEADLINE).await?;
    let (before, images_before) = (installation.pods().await?, images(&broker).await?);
    let ledger = Ledger::start(installation.endpoint().await?, demo::light_load("revert"), TRAFFIC_DEADLINE).await?;
    ledger.more(200, TRAFFIC_DEADLINE).await?;

    broker.patch(&json!({ "version": "never-pushed", "config": { "key_of_that_version": 1 } })).await?;
    broker.says("Degraded", "True", "ImagePull", TRAFFIC_DEADLINE).await?;
    let survivors = async || -> Result<Vec<_>> {
        let pods = installation.pods().await?.into_iter();
        Ok(pods.filter(|pod| !pod.terminating && before.iter().any(|old| old.is_same_process(pod))).collect())
    };
    let old = survivors().await?;
    let [one, other] = &old[..] else { bail!("the roll did not stop at one pod, these are left: {old:?}") };
    ensure!(one.node != other.node, "both old pods are on {}, so nothing can part them", one.node);

    cluster.node("part", &[&one.node, &other.node]).await?;
    let decided =
        wait::until("the operator has decided about two pods that are not ready", ROLL_DEADLINE, async || {
            let status = broker.get().await?["status"].take();
            let keeps = status["conditions"].to_string().contains("until the new template has worked");
            Ok(seen(keeps && status["readyReplicas"].as_i64().unwrap_or(0) == 0, || status.to_string()))
        })
        .await;
    cluster.node("join", &[&one.node, &other.node]).await?;
    decided?;
    broker.says("Available", "True", "BrokersReady", TRAFFIC_DEADLINE).await?;
    ledger.more(200, TRAFFIC_DEADLINE).await.context("after the network was back")?;
    an_old_pod_reloads_its_own_file(cluster, &broker, &one.name).await?;

    broker.patch(&json!({ "version": null, "config": { "key_of_that_version": null }, "sessions": null })).await?;
    broker.available(3, ROLL_DEADLINE).await?;
    let (images, left) = (images(&broker).await?, survivors().await?);
    ensure!(images == images_before, "the pods ran {images_before:?}, and run {images:?}");
    ensure!(left.len() == 2, "of the two old pods, these are left: {left:?}");

    ledger.more(200, TRAFFIC_DEADLINE).await.context("after the revert")?;
    let balance = ledger.settle(TRAFFIC_DEADLINE).await?;
    println!("{balance}");
    ensure!(balance.kept(), "the ledger does not balance: {balance}");
    ensure!(balance.received.iter().all(|received| *received == balance.acknowledged), "{balance}");
    Ok(())
}

/// With the file of the new template, the reload would fail on the unknown key.
async fn an_old_pod_reloads_its_own_file(cluster: &Cluster, broker: &Resource<'_>, pod: &str) -> Result<()> {
    broker.patch(&json!({ "sessions": { "absenceSecondsMax": 90_000 } })).await?;
    wait::until("the old pod has reloaded the setting", ROLL_DEADLINE, async || {
        let log = cluster.kubectl(["logs", pod, "-n", NAMESPACE]).output().await?;
        let has_reloaded = log.lines().any(|line| line.contains("reloaded") && line.contains("absence_seconds_max"));
        Ok(seen(has_reloaded, || format!("its last line is {:?}", log.lines().last())))
    })
    .await
}

/// Running brokers are not restarted for either field.
pub(crate) async fn a_pod_that_never_started_follows_every_field(cluster: &Cluster) -> Result<()> {
    side::make(cluster).await?;
    let broker = Resource::named(cluster, SIDE, "stuck");
    let one_node = json!({ "spec": { "nodeSelector": { "kubernetes.io/hostname": "node1" } } });
    // There is no registry.
    broker.apply(&small(json!({ "imagePullPolicy": "Always", "podTemplate": one_node }))).await?;
    let words = broker.says("Degraded", "True", "ImagePull", ROLL_DEADLINE).await?;
    ensure!(words.contains("can't be pulled: "), "the error of the pull is missing: {words}");
    broker.patch(&json!({ "imagePullPolicy": "IfNotPresent" })).await?;
    broker.available(1, ROLL_DEADLINE).await?;

    broker.patch(&json!({ "replicas": 2, "spread": { "nodes": "Required" } })).await?;
    let words = broker.says("Degraded", "True", "Unschedulable", TRAFFIC_DEADLINE).await?;
    ensure!(words.starts_with("replicas is 2, which exceeds the nodes"), "{words}");
    broker.patch(&json!({ "spread": { "nodes": "Preferred" } })).await?;
    broker.available(2, ROLL_DEADLINE).await?;
    side::delete(cluster).await
}

async fn images(broker: &Resource<'_>) -> Result<Vec<Value>> {
    Ok(broker.owned("pod").await?.iter().map(|pod| pod["spec"]["containers"][0]["image"].clone()).collect())
}
