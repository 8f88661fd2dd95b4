//! The upgrade from the previous release under load: operator and brokers forward, both back, forward again, and finalized. And that
//! from an older release, which needs a stop.
//!
//! `UPGRADE_FROM` names another older release than 0.7. `e2e/releases/images` builds the images of a release, with its name as their tag.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use mqtt_drill::Ledger;
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::command::Program;
use mqtt_e2e::demo;
use mqtt_e2e::documents::blocks;
use mqtt_e2e::installation::{Installation, NAMESPACE, OPERATOR_NAMESPACE, root};
use mqtt_e2e::resource::Resource;
use mqtt_e2e::service::Endpoint;
use mqtt_e2e::wait::{self, seen};
use mqtt_test_support::releases::{CLUSTER_VERSION, Release};
use serde_json::{Value, json};

use super::TRAFFIC_DEADLINE;
use super::fixture::operator_has_taken_over;

/// The operator of a release is a debug build.
const ROLL_DEADLINE: Duration = Duration::from_secs(300);

pub(crate) async fn the_previous_release_is_upgraded(cluster: &Cluster) -> Result<()> {
    let release = Release::last();
    let [previous_version, version] = [release.cluster_version, CLUSTER_VERSION].map(Value::from);
    let (repository, tag) = cluster.image("mqtt-broker");
    let (previous_image, image) = (format!("{repository}:{}", release.name), format!("{repository}:{tag}"));
    let installation = Installation::on(cluster);
    let broker = installation.resource();
    install_previous(cluster, release, &previous_image).await?;
    let ledger = Ledger::start(installation.endpoint().await?, demo::light_load("upgrade"), TRAFFIC_DEADLINE).await?;
    let roll_to = async |image: &str| {
        println!("rolling to {image}: {}", ledger.balance());
        broker.patch(&json!({ "image": image })).await?;
        broker.available(3, ROLL_DEADLINE).await?;
        let pods = broker.owned("pod").await?;
        let images: Vec<&Value> = pods.iter().map(|pod| &pod["spec"]["containers"][0]["image"]).collect();
        ensure!(images == [image; 3], "the pods run {images:?}");
        ledger.more(200, TRAFFIC_DEADLINE).await.with_context(|| format!("after the roll to {image}"))
    };
    ledger.more(200, TRAFFIC_DEADLINE).await?;

    let (before, ports_before) = (broker.pod_identities().await?, ports(&broker).await?);
    upgrade_operator(cluster, tag).await?;
    has_cluster_version(&broker, &previous_version).await?;
    broker.available(3, TRAFFIC_DEADLINE).await?;
    // Only the new operator can have seen this edit, so what is compared is its work.
    broker.patch(&json!({ "upgrade": { "finalize": "Manual", "settleSeconds": 5 } })).await?;
    broker.says("Progressing", "False", "Settled", TRAFFIC_DEADLINE).await?;
    ensure!(broker.pod_identities().await? == before, "the operator's upgrade has restarted a broker");
    let ports = ports(&broker).await?;
    ensure!(ports == ports_before, "the operator's upgrade has moved ports from {ports_before:?} to {ports:?}");

    roll_to(&image).await?;
    has_cluster_version(&broker, &previous_version).await?;
    roll_to(&previous_image).await?;
    let rollback = ["rollback", "mqtt-operator", "1", "--namespace", OPERATOR_NAMESPACE, "--wait"];
    cluster.helm(rollback).deadline(ROLL_DEADLINE).output().await?;
    operator_has_taken_over(cluster).await?;
    broker.patch(&json!({ "upgrade": { "finalize": "Automatic" } })).await?;
    has_cluster_version(&broker, &previous_version).await?;
    broker.available(3, TRAFFIC_DEADLINE).await?;

    upgrade_operator(cluster, tag).await?;
    has_cluster_version(&broker, &previous_version).await?;
    roll_to(&image).await?;
    has_cluster_version(&broker, &version).await?;
    if version != previous_version {
        let events = ["get", "events", "-n", NAMESPACE, "--field-selector=reason=Finalized", "-o", "name"];
        ensure!(!cluster.kubectl(events).output().await?.is_empty(), "no Event says that the upgrade is finalized");
    }

    ledger.more(200, TRAFFIC_DEADLINE).await.context("after the finalization")?;
    balances(ledger).await
}

pub(crate) async fn an_older_release_is_stopped_and_migrated(cluster: &Cluster) -> Result<()> {
    let release = Release::named(std::env::var("UPGRADE_FROM").as_deref().unwrap_or("0.7"));
    let (repository, tag) = cluster.image("mqtt-broker");
    let installation = Installation::on(cluster);
    let broker = installation.resource();
    install_previous(cluster, release, &format!("{repository}:{}", release.name)).await?;
    let ledger = Ledger::start(installation.endpoint().await?, demo::light_load("migration"), TRAFFIC_DEADLINE).await?;
    ledger.more(200, TRAFFIC_DEADLINE).await?;
    let template = async || anyhow::Ok(broker.owned("statefulset").await?[0]["spec"]["template"].take());
    let before = (broker.pod_identities().await?, template().await?);

    upgrade_operator(cluster, tag).await?;
    broker.says("Degraded", "True", "BrokersTooOld", ROLL_DEADLINE).await?;
    broker.patch(&json!({ "image": format!("{repository}:{tag}"), "upgrade": { "finalize": "Manual" } })).await?;
    broker.says("Degraded", "True", "BrokersTooOld", TRAFFIC_DEADLINE).await?;
    ledger.more(200, TRAFFIC_DEADLINE).await.context("while the cluster is left alone")?;
    ensure!((broker.pod_identities().await?, template().await?) == before, "the new image has reached the old cluster");

    broker.patch(&json!({ "replicas": 0 })).await?;
    broker.says("Progressing", "False", "Stopped", ROLL_DEADLINE).await?;
    broker.patch(&json!({ "replicas": 3 })).await?;
    broker.available(3, ROLL_DEADLINE).await?;
    has_cluster_version(&broker, &Release::last().cluster_version.into()).await?;
    ledger.more(200, TRAFFIC_DEADLINE).await.context("after the migration")?;
    if !release.has_long_queues() {
        wait::until("an Event says that the stored limits of queues are lifted", TRAFFIC_DEADLINE, async || {
            let events = ["get", "events", "-n", NAMESPACE, "--field-selector=reason=QueuesLimited"];
            let events = cluster.kubectl(events).output().await?;
            Ok(seen(events.contains("the defaults of release 0.2 in spec.queues.messagesMax"), || events.clone()))
        })
        .await?;
    }

    broker.patch(&json!({ "upgrade": { "finalize": "Automatic", "settleSeconds": 5 } })).await?;
    has_cluster_version(&broker, &CLUSTER_VERSION.into()).await?;
    balances(ledger).await
}

async fn balances(ledger: Ledger<Endpoint>) -> Result<()> {
    let balance = ledger.settle(TRAFFIC_DEADLINE).await?;
    println!("{balance}");
    ensure!(balance.kept(), "the ledger does not balance: {balance}");
    ensure!(balance.received.iter().all(|received| *received == balance.acknowledged), "{balance}");
    Ok(())
}

/// Each port of each Service with its address, and the port of a new pod that it leads to.
async fn ports(broker: &Resource<'_>) -> Result<BTreeSet<String>> {
    let sets = broker.owned("statefulset").await?;
    let of_pod = sets.first().and_then(|set| set.pointer("/spec/template/spec/containers/0/ports")?.as_array());
    let of_pod = of_pod.context("the pod template has no ports")?;
    let mut ports = BTreeSet::new();
    for service in broker.owned("service").await? {
        let (name, address) = (&service["metadata"]["name"], &service["spec"]["clusterIP"]);
        for port in service["spec"]["ports"].as_array().into_iter().flatten() {
            let target = of_pod.iter().find(|one| [&one["name"], &one["containerPort"]].contains(&&port["targetPort"]));
            let target = target.with_context(|| format!("no pod has the target of {port} of Service {name}"))?;
            ports.insert(format!("{name} {address}:{} to {}", port["port"], target["containerPort"]));
        }
    }
    Ok(ports)
}

/// Replaces what is installed with an earlier release's definitions and operator.
pub(crate) async fn install_previous_operator(cluster: &Cluster, release: Release) -> Result<()> {
    Installation::on(cluster).delete().await?;
    let uninstall = ["uninstall", "mqtt-operator", "--namespace", OPERATOR_NAMESPACE, "--wait"];
    cluster.helm(uninstall).deadline(ROLL_DEADLINE).output().await?;
    let definitions = ["mqttbackups", "mqttbackupschedules", "mqttbridges", "mqttbrokers", "mqttqueues", "mqttusers"];
    let definitions = definitions.map(|plural| format!("{plural}.mqttbroker.dev"));
    cluster.kubectl(["delete", "crd"]).args(definitions).deadline(TRAFFIC_DEADLINE).output().await?;

    let archives = cluster.state().await?.with_file_name("images").join(release.name);
    for archive in ["mqtt-broker.tar", "mqtt-operator.tar"].map(|name| archives.join(name).display().to_string()) {
        for node in ["node1", "node2", "node3"] {
            cluster.node("import", &[node, &archive]).await.context("`e2e/releases/images` builds these images")?;
        }
    }
    let folder = tempfile::tempdir()?;
    let unpack = r#"git -C "${MQTT_HISTORY:-$1}" archive "$2" charts | tar -x -C "$3""#;
    let unpack = Program::new("bash").args(["-o", "pipefail", "-c", unpack, "bash"]);
    unpack.args([root()]).args([release.commit]).args([folder.path()]).output().await?;
    let install = cluster.helm(["install", "mqtt-operator"]).args([folder.path().join("charts/mqtt-operator")]);
    let install = install.args([
        "--namespace",
        OPERATOR_NAMESPACE,
        "--wait",
        "--set-string",
        &format!("image.tag={0},brokerImage.tag={0}", release.name),
    ]);
    install.deadline(ROLL_DEADLINE).output().await.map(drop)
}

/// The same, with three brokers.
async fn install_previous(cluster: &Cluster, release: Release, image: &str) -> Result<()> {
    install_previous_operator(cluster, release).await?;
    cluster.kubectl(["create", "namespace", NAMESPACE]).output().await?;
    let resources = json!({ "requests": { "cpu": "50m", "memory": "64Mi" } });
    let broker = Installation::on(cluster).resource();
    let listeners = json!([
        { "name": "mqtt", "type": "mqtt" }, { "name": "web", "type": "ws" }, { "name": "inner", "type": "mqtt", "port": 1884 },
    ]);
    let persistence = json!({ "size": "256Mi" });
    broker
        .apply(&json!({ "image": image, "listeners": listeners, "persistence": persistence, "resources": resources }))
        .await?;
    broker.available(3, ROLL_DEADLINE).await
}

/// Runs the commands of the manual, which do not wait for the new operator.
pub(crate) async fn upgrade_operator(cluster: &Cluster, tag: &str) -> Result<()> {
    let page = std::fs::read_to_string(root().join("docs/src/install.md"))?;
    let block = blocks(&page).into_iter().find(|block| block.text.contains("helm upgrade"));
    let script = format!("cd \"$1\"\n{}", block.context("install.md does not upgrade the operator")?.text);
    let shell = cluster.program("bash").args(["-euc", &script, "bash"]).args([root()]).env("TAG", tag);
    shell.deadline(ROLL_DEADLINE).output().await?;
    operator_has_taken_over(cluster).await
}

async fn has_cluster_version(broker: &Resource<'_>, wanted: &Value) -> Result<()> {
    wait::until(&format!("status.clusterVersion is {wanted}"), ROLL_DEADLINE, async || {
        let version = broker.get().await?["status"]["clusterVersion"].take();
        Ok(seen(version == *wanted, || version.to_string()))
    })
    .await
}
