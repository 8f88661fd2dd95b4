//! The manifests of the page "Going to production" are deleted under load, and applied again.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use mqtt_drill::Ledger;
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::demo;
use mqtt_e2e::documents::blocks;
use mqtt_e2e::installation::root;
use mqtt_e2e::resource::Resource;
use mqtt_e2e::service::Endpoint;
use mqtt_e2e::wait::{self, seen};
use serde_json::{Value, json};

use super::TRAFFIC_DEADLINE;
use super::production::{CERTIFICATE, page};
use super::side::{self, SIDE};

const DEADLINE: Duration = Duration::from_secs(240);

const SECRETS: &str = r#"
kubectl create secret tls devices-tls -n "$1" --cert tls.crt --key tls.key
age-keygen | kubectl create secret generic backup-key -n "$1" --from-file=identity=/dev/stdin
"#;

pub(crate) async fn production_survives_a_prune(cluster: &Cluster) -> Result<()> {
    side::make(cluster).await?;
    let folder = tempfile::tempdir()?;
    let secrets = format!("cd {}\n{CERTIFICATE}{SECRETS}", folder.path().display());
    cluster.program("bash").args(["-ec", &secrets, "bash", SIDE]).output().await?;
    let files = blocks(&page(cluster)?);
    let file = |name: &str| files.iter().find(|block| block.tag == name).map(|block| block.text.clone());
    let (production, claim) =
        file("production.yaml").zip(file("backups-claim.yaml")).context("the page lacks a file")?;
    let both = format!("{claim}---\n{production}");

    let first = apply(cluster, &both).await?;
    let endpoint = lasting_endpoint(cluster).await?;
    let password = ["get", "secret/sensors", "-n", SIDE, "-o", "go-template={{.data.password | base64decode}}"];
    let password = cluster.kubectl(password).output().await?;
    let device = Endpoint { user: Some(("sensors".to_owned(), password)), ..endpoint.clone() };
    let ledger = Ledger::start(endpoint, demo::light_load("prune"), TRAFFIC_DEADLINE).await?;
    ledger.more(50, TRAFFIC_DEADLINE).await?;

    delete(cluster, &production).await?;
    let kept = apply(cluster, &production).await?;
    ensure!(kept == first, "the schedule names {kept} instead of {first}, whose claim has stayed");
    let publish = cluster.program("mosquitto_pub").args(device.arguments());
    publish.args(["-q", "1", "-t", "plant/oven", "-m", "21"]).output().await.context("the old password must work")?;
    ledger.more(50, TRAFFIC_DEADLINE).await?;

    delete(cluster, &both).await?;
    let second = apply(cluster, &both).await?;
    ensure!(second != first, "the schedule vouches for {first}, whose claim was deleted");
    let lost = backup_status(cluster, &first).await?;
    ensure!(lost["verified"] == false && lost["conditions"][0]["reason"] == "StorageLost", "{lost}");

    ledger.more(50, TRAFFIC_DEADLINE).await?;
    let balance = ledger.settle(TRAFFIC_DEADLINE).await?;
    println!("{balance}");
    ensure!(balance.kept(), "the ledger does not balance: {balance}");
    side::delete(cluster).await
}

/// Waits as the page does. Returns the backup that the schedule vouches for, after finding its file.
async fn apply(cluster: &Cluster, manifest: &str) -> Result<String> {
    cluster.kubectl(["apply", "-n", SIDE, "-f", "-"]).input(manifest.to_owned()).output().await?;
    Resource::named(cluster, SIDE, "mqtt").available(3, DEADLINE).await?;
    let ready = ["wait", "mqttuser/sensors", "mqttbackupschedule/nightly", "--for=condition=Ready", "--timeout=3m"];
    cluster.kubectl(ready).args(["-n", SIDE]).deadline(DEADLINE).output().await?;
    let message = ["get", "mqttbackupschedule/nightly", "-n", SIDE, "-o", "jsonpath={.status.conditions[0].message}"];
    let message = cluster.kubectl(message).output().await?;
    let name = message.split([' ', ';']).find(|word| word.starts_with("nightly-"));
    let name = name.with_context(|| format!("the schedule names no backup: {message}"))?;
    let status = backup_status(cluster, name).await?;
    let plugin = cluster.program(&root().join("charts/kubectl-mqtt").display().to_string());
    let listed = plugin.args(["backup", "list", "claim/backups", "-n", SIDE]).deadline(DEADLINE).output().await?;
    ensure!(status["file"].as_str().is_some_and(|file| listed.contains(file)), "{status} is not among\n{listed}");
    Ok(name.to_owned())
}

async fn delete(cluster: &Cluster, manifest: &str) -> Result<()> {
    let delete = cluster.kubectl(["delete", "-n", SIDE, "-f", "-"]).input(manifest.to_owned());
    delete.deadline(DEADLINE).output().await?;
    wait::until("the brokers have ended", DEADLINE, async || {
        let left = Resource::named(cluster, SIDE, "mqtt").owned("pod,statefulset,service").await?.len();
        Ok(seen(left == 0, || format!("{left} objects are left")))
    })
    .await
}

async fn backup_status(cluster: &Cluster, name: &str) -> Result<Value> {
    let status = cluster.kubectl(["get", "mqttbackup", name, "-n", SIDE, "-o", "jsonpath={.status}"]).output().await?;
    Ok(serde_json::from_str(&status)?)
}

/// The brokers' own Service gets another address when it is made again.
async fn lasting_endpoint(cluster: &Cluster) -> Result<Endpoint> {
    let selector = json!({ "app.kubernetes.io/name": "mqtt-broker", "mqttbroker.dev/broker": "mqtt" });
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": { "name": "lasting" },
        "spec": { "selector": selector, "ports": [{ "port": 1883 }] },
    });
    cluster.kubectl(["apply", "-n", SIDE, "-f", "-"]).input(service.to_string()).output().await?;
    Ok(Endpoint { user: cluster.user(SIDE, "mqtt").await?, ..cluster.endpoint(SIDE, "lasting").await? })
}
