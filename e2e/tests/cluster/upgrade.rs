//! The upgrade from the previous release under load: operator and brokers forward, both back, forward again, and finalized.
//!
//! `UPGRADE_FROM` names another release than the last. `e2e/releases/images` builds its images, with its name as their tag.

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
use mqtt_e2e::wait::{self, seen};
use mqtt_test_support::releases::{CLUSTER_VERSION, Release};
use serde_json::{Value, json};

use super::TRAFFIC_DEADLINE;

/// The operator of a release is a debug build.
const ROLL_DEADLINE: Duration = Duration::from_secs(300);

pub(crate) async fn the_previous_release_is_upgraded(cluster: &Cluster) -> Result<()> {
    let release = std::env::var("UPGRADE_FROM").map_or_else(|_| Release::last(), |name| Release::named(&name));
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
    if !release.has_long_queues() {
        allow_owner_changes(cluster).await?;
    }
    let rollback = ["rollback", "mqtt-operator", "1", "--namespace", OPERATOR_NAMESPACE, "--wait"];
    cluster.helm(rollback).deadline(ROLL_DEADLINE).output().await?;
    // The operator of 0.2 reports no cluster version, which shows once a change has made it write the status.
    broker.patch(&json!({ "upgrade": { "finalize": "Automatic" } })).await?;
    has_cluster_version(&broker, if release.name == "0.2" { &Value::Null } else { &previous_version }).await?;
    broker.available(3, TRAFFIC_DEADLINE).await?;

    upgrade_operator(cluster, tag).await?;
    has_cluster_version(&broker, &previous_version).await?;
    roll_to(&image).await?;
    has_cluster_version(&broker, &version).await?;
    if version != previous_version {
        let events = ["get", "events", "-n", NAMESPACE, "--field-selector=reason=Finalized", "-o", "name"];
        ensure!(!cluster.kubectl(events).output().await?.is_empty(), "no Event says that the upgrade is finalized");
    }
    if !release.has_long_queues() {
        wait::until("an Event says that the stored limits of queues are lifted", TRAFFIC_DEADLINE, async || {
            let events = ["get", "events", "-n", NAMESPACE, "--field-selector=reason=QueuesLimited"];
            let events = cluster.kubectl(events).output().await?;
            Ok(seen(events.contains("the defaults of release 0.2 in spec.queues.messagesMax"), || events.clone()))
        })
        .await?;
    }

    ledger.more(200, TRAFFIC_DEADLINE).await.context("after the finalization")?;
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

/// Replaces what the demo has installed with the previous release's definitions, operator and three brokers.
async fn install_previous(cluster: &Cluster, release: Release, image: &str) -> Result<()> {
    let installation = Installation::on(cluster);
    installation.delete().await?;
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
        &format!("image.tag={}", release.name),
    ]);
    install.deadline(ROLL_DEADLINE).output().await?;

    cluster.kubectl(["create", "namespace", NAMESPACE]).output().await?;
    let resources = json!({ "requests": { "cpu": "50m", "memory": "64Mi" } });
    let broker = installation.resource();
    let listeners = json!([
        { "name": "mqtt", "type": "mqtt" }, { "name": "web", "type": "ws" }, { "name": "inner", "type": "mqtt", "port": 1884 },
    ]);
    let persistence = json!({ "size": "256Mi" });
    broker
        .apply(&json!({ "image": image, "listeners": listeners, "persistence": persistence, "resources": resources }))
        .await?;
    broker.available(3, ROLL_DEADLINE).await
}

/// Before release 0.3, the operator gives `NAME-user` an owner again. Like OpenShift, this cluster demands the right to delete it for that.
async fn allow_owner_changes(cluster: &Cluster) -> Result<()> {
    let role = ["create", "role", "rollback", "-n", NAMESPACE, "--verb=delete", "--resource=secrets"];
    cluster.kubectl(role).output().await?;
    let operator = format!("--serviceaccount={OPERATOR_NAMESPACE}:mqtt-operator");
    let binding = ["create", "rolebinding", "rollback", "-n", NAMESPACE, "--role=rollback", &operator];
    cluster.kubectl(binding).output().await.map(drop)
}

/// Runs the commands of the manual.
async fn upgrade_operator(cluster: &Cluster, tag: &str) -> Result<()> {
    let page = std::fs::read_to_string(root().join("docs/src/install.md"))?;
    let block = blocks(&page).into_iter().find(|block| block.text.contains("helm upgrade"));
    let script = format!("cd \"$1\"\n{}", block.context("install.md does not upgrade the operator")?.text);
    let shell = cluster.program("bash").args(["-euc", &script, "bash"]).args([root()]).env("TAG", tag);
    shell.deadline(ROLL_DEADLINE).output().await.map(drop)
}

async fn has_cluster_version(broker: &Resource<'_>, wanted: &Value) -> Result<()> {
    wait::until(&format!("status.clusterVersion is {wanted}"), ROLL_DEADLINE, async || {
        let version = broker.get().await?["status"]["clusterVersion"].take();
        Ok(seen(version == *wanted, || version.to_string()))
    })
    .await
}
