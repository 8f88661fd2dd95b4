//! Brokers whose DNS names change: by a corrected cluster domain, and by a restore into another namespace.
//!
//! The restore is imitated: objects are copied in Velero's order and without what it removes, and the volumes get new claims.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::installation::Installation;
use mqtt_e2e::resource::Resource;
use mqtt_e2e::service::Endpoint;
use mqtt_e2e::wait::{self, Seen, seen};
use serde_json::{Value, json};

use super::TRAFFIC_DEADLINE;
use super::changes::mosquitto;
use super::side::{self, GONE_DEADLINE, SIDE, small};

const NAME: &str = "moving";
const COPY: &str = "mqtt-restored";
const KEPT: &str = "from the first namespace";
const START_DEADLINE: Duration = Duration::from_secs(180);
/// In the order of a restore. The operator makes the others before they are restored.
const KINDS: &str = "pvc,serviceaccounts,secrets,configmaps,pods,mqttbrokers,mqttusers";

pub(crate) async fn another_domain_and_namespace_lock_nobody_out(cluster: &Cluster) -> Result<()> {
    let installation = Installation::on(cluster);
    installation.delete().await?;
    side::make(cluster).await?;
    let broker = Resource::named(cluster, SIDE, NAME);
    installation.install_operator_with(&["clusterDomain=wrong.example"]).await?;
    broker.apply(&small(json!({ "replicas": 3 }))).await?;
    wait::until("the first broker has founded the cluster alone", START_DEADLINE, async || {
        let status = broker.get().await?["status"].clone();
        Ok(seen(status["initialised"] == true, || status.to_string()))
    })
    .await?;
    installation.install_operator_with(&["clusterDomain="]).await?;
    broker.available(3, START_DEADLINE).await.context("after the domain was corrected")?;
    mosquitto(cluster, "mosquitto_pub", NAME, &["-q", "1", "-r", "-m", KEPT]).await?;

    let user = json!({
        "apiVersion": "mqttbroker.dev/v1alpha1", "kind": "MqttUser", "metadata": { "name": "ann-user", "namespace": SIDE },
        "spec": { "brokerRef": { "name": NAME }, "allow": [{ "topic": "#" }] },
    });
    cluster.kubectl(["apply", "-f", "-"]).input(user.to_string()).output().await?;
    let ready = ["wait", "mqttuser/ann-user", "-n", SIDE, "--for=condition=Ready", "--timeout=50s"];
    cluster.kubectl(ready).deadline(TRAFFIC_DEADLINE).output().await?;
    let users = [cluster.user(SIDE, NAME).await?, cluster.user(SIDE, "ann").await?];
    ensure!(users.iter().all(Option::is_some), "a user has no Secret");

    move_to_the_copy(cluster).await?;
    Resource::named(cluster, COPY, NAME).available(3, START_DEADLINE).await.context("after the restore")?;
    for user in users {
        let endpoint = Endpoint { user, ..cluster.endpoint(COPY, NAME).await? };
        let kept = wait::until("a user has its message with its old password", TRAFFIC_DEADLINE, async || {
            let program = cluster.program("mosquitto_sub").args(endpoint.arguments());
            Ok(Seen::Yes(program.args(["-t", "kept", "-C", "1", "-W", "10"]).output().await?))
        })
        .await?;
        ensure!(kept.trim() == KEPT, "the retained message is {kept:?}");
    }
    cluster.kubectl(["delete", "namespace", COPY]).deadline(GONE_DEADLINE).output().await?;
    installation.apply_example().await?;
    installation.available(3, START_DEADLINE).await
}

/// Deletes the side namespace, and restores its objects and volumes in another.
async fn move_to_the_copy(cluster: &Cluster) -> Result<()> {
    let backup = cluster.kubectl(["get", KINDS, "-n", SIDE, "-o", "json"]).output().await?;
    let mut backup: Value = serde_json::from_str(&backup)?;
    let objects = backup["items"].as_array_mut().context("a list without items")?;
    objects.retain(|object| !["default", "kube-root-ca.crt"].iter().any(|name| object["metadata"]["name"] == *name));
    objects.iter_mut().for_each(reset);
    let claims =
        objects.iter().filter_map(|claim| Some((claim["spec"]["volumeName"].as_str()?, &claim["metadata"]["name"])));
    let volumes: Vec<(&str, &Value)> = claims.collect();
    let patch = async |volume: &str, spec: Value| {
        let patch = json!({ "spec": spec }).to_string();
        cluster.kubectl(["patch", "pv", volume, "--type=merge", "-p", &patch]).output().await
    };
    for (volume, _) in &volumes {
        patch(volume, json!({ "persistentVolumeReclaimPolicy": "Retain" })).await?;
    }
    side::delete(cluster).await?;
    cluster.kubectl(["create", "namespace", COPY]).output().await?;
    for (volume, claim) in &volumes {
        let claim = json!({ "namespace": COPY, "name": claim, "uid": null, "resourceVersion": null });
        patch(volume, json!({ "claimRef": claim })).await?;
    }
    cluster.kubectl(["create", "-n", COPY, "-f", "-"]).input(backup.to_string()).output().await.map(drop)
}

/// Removes what Velero does not restore.
fn reset(object: &mut Value) {
    let retain = |map: &mut Value, is_kept: &dyn Fn(&str) -> bool| {
        map.as_object_mut().into_iter().for_each(|map| map.retain(|key, _| is_kept(key)));
    };
    retain(object, &|key| key != "status");
    retain(&mut object["metadata"], &|key| ["name", "labels", "annotations"].contains(&key));
    retain(&mut object["metadata"]["annotations"], &|key| !key.starts_with("pv.kubernetes.io/"));
    if object["kind"] == "Pod" {
        retain(&mut object["spec"], &|key| key != "nodeName");
    }
}
