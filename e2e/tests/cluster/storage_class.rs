//! A mistyped storage class is corrected, and the volumes then move to another class under load.

use std::time::Duration;

use anyhow::{Result, ensure};
use mqtt_drill::Ledger;
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::demo;
use mqtt_e2e::installation::root;
use mqtt_e2e::resource::Resource;
use serde_json::{Value, json};

use super::TRAFFIC_DEADLINE;
use super::side::{self, SIDE, small};

const NAME: &str = "moving";
const DEADLINE: Duration = Duration::from_secs(150);

pub(crate) async fn volumes_move_to_another_class(cluster: &Cluster) -> Result<()> {
    side::make(cluster).await?;
    let broker = Resource::named(cluster, SIDE, NAME);
    let class = |name: &str| json!({ "persistence": { "storageClassName": name } });
    let persistence = json!({ "size": "64Mi", "storageClassName": "lokal", "deletionPolicy": "Delete" });
    broker.apply(&small(json!({ "replicas": 3, "persistence": persistence }))).await?;
    let degraded = ["wait", &format!("mqb/{NAME}"), "-n", SIDE, "--for=condition=Degraded", "--timeout=2m"];
    cluster.kubectl(degraded).deadline(DEADLINE).output().await?;
    broker.patch(&class("local")).await?;
    broker.available(3, DEADLINE).await?;

    let endpoint = cluster.endpoint(SIDE, NAME).await?;
    let ledger = Ledger::start(endpoint, demo::light_load("class"), TRAFFIC_DEADLINE).await?;
    ledger.more(50, TRAFFIC_DEADLINE).await?;
    let before = broker.pod_identities().await?;
    broker.patch(&class("shared")).await?;
    let words = broker.says("VolumesDiffer", "True", "OtherStorageClass", DEADLINE).await?;
    ensure!((0..3).all(|ordinal| words.contains(&format!("data-{NAME}-{ordinal} (local)"))), "{words}");
    broker.says("Progressing", "False", "Settled", DEADLINE).await?;
    ensure!(broker.pod_identities().await? == before, "a pod was replaced for the edit alone");

    let plugin = cluster.program(&root().join("charts/kubectl-mqtt").display().to_string());
    plugin.args(["replace-volumes", "--yes", "-n", SIDE]).deadline(3 * DEADLINE).output().await?;
    let claims = broker.owned("pvc").await?;
    let classes: Vec<&Value> = claims.iter().map(|claim| &claim["spec"]["storageClassName"]).collect();
    ensure!(classes == [&json!("shared"); 3], "the claims have the classes {classes:?}");
    broker.says("Ready", "True", "AsAskedFor", DEADLINE).await?;

    ledger.more(50, TRAFFIC_DEADLINE).await?;
    let balance = ledger.settle(TRAFFIC_DEADLINE).await?;
    println!("{balance}");
    ensure!(balance.kept(), "the ledger does not balance: {balance}");
    side::delete(cluster).await
}
