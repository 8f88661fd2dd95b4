//! Devices with passwords in several Secrets, beside an `MqttUser` whose password is rotated and who reads presence.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::mqtt;
use mqtt_e2e::resource::Resource;
use mqtt_e2e::service::Endpoint;
use mqtt_e2e::wait::{self, Seen};
use serde_json::{Value, json};

use super::TRAFFIC_DEADLINE;
use super::side::{self, SIDE, small};
use super::users::{apply, connect};

const BROKER: &str = "fleet";
/// How long a node may take to update a changed Secret in its pods.
const RENEWAL_DEADLINE: Duration = Duration::from_secs(120);
/// Of the password `secret`.
const HASH: &str =
    "$7$101$yDKYq39lJfQylLTx$kJ5vw9Rw0rXXtZVCOTG/EoCkHEdvDb6wTujwiLMmcmbwq0WAQUPh0sYy476ImCLhIJyu4fJ5ELRnv2Wex0D7uQ==";

pub(crate) async fn devices_work_beside_a_user_whose_password_is_rotated(cluster: &Cluster) -> Result<()> {
    side::make(cluster).await?;
    put_part(cluster, "pumps-0", "pump-0").await?;
    put_part(cluster, "pumps-1", "pump-1").await?;
    let devices = json!({ "allow": [{ "topic": "of/%u/#" }], "passwords": { "secretNames": ["pumps-0", "pumps-1"] } });
    let broker = Resource::named(cluster, SIDE, BROKER);
    broker.apply(&small(json!({ "auth": { "devices": devices } }))).await?;
    broker.available(1, TRAFFIC_DEADLINE).await?;
    let (pods, service) = (broker.pod_identities().await?, cluster.endpoint(SIDE, BROKER).await?);
    let login =
        |user: &str, password: &str| Endpoint { user: Some((user.to_owned(), password.to_owned())), ..service.clone() };

    let reading =
        json!([{ "topic": "of/#", "access": "Subscribe" }, { "topic": "$SYS/presence/#", "access": "Subscribe" }]);
    apply(cluster, "backend", BROKER, json!({ "allow": reading, "previousPasswordSeconds": 3600 })).await?;
    let first = login("backend", &new_password(cluster, "").await?);
    cluster.kubectl(["wait", "mqttuser/backend", "-n", SIDE, "--for=condition=Ready"]).output().await?;
    for (user, is_allowed) in [("pump-0", true), ("pump-1", false)] {
        ensure!(may_publish(cluster, &login(user, "secret"), "of/pump-0/a").await? == is_allowed, "{user}");
    }
    ensure!(!may_publish(cluster, &first, "of/backend/a").await?, "a user has the rules of devices");

    cluster.kubectl(["delete", "secret", "backend", "-n", SIDE]).output().await?;
    let second = login("backend", &new_password(cluster, first.user().context("no user")?.1).await?);
    wait::until("the new password works", RENEWAL_DEADLINE, async || Ok(Seen::Yes(connect(&second, "probe").await?)))
        .await?;
    let mut backend = connect(&first, "backend").await.context("the previous password")?;
    mqtt::subscribe(&mut backend, "of/#").await?;
    apply(cluster, "backend", BROKER, json!({ "allow": reading })).await?;
    wait::until("the previous password has ended", RENEWAL_DEADLINE, async || {
        Ok(wait::seen(connect(&first, "probe").await.is_err(), || "it works".to_owned()))
    })
    .await?;
    ensure!(may_publish(cluster, &login("pump-1", "secret"), "of/pump-1/a").await?, "a device has lost its rules");
    let received = tokio::time::timeout(TRAFFIC_DEADLINE, mqtt::receive(&mut backend)).await?;
    received.context("the connection with the previous password")?;

    put_part(cluster, "pumps-1", "pump-2").await?;
    broker.patch(&json!({ "auth": { "devices": { "allow": [{ "topic": "of/all" }] } } })).await?;
    wait::until("a new device has the new rules", RENEWAL_DEADLINE, async || {
        Ok(wait::seen(may_publish(cluster, &login("pump-2", "secret"), "of/all").await?, || "it is denied".to_owned()))
    })
    .await?;
    ensure!(connect(&login("pump-1", "secret"), "probe").await.is_err(), "a removed device can connect");

    let mut owner = connect(&second, "owner").await?;
    mqtt::subscribe(&mut owner, "$SYS/presence/+").await?;
    broker.patch(&json!({ "presence": { "clientIds": ["owner"] } })).await?;
    let message = tokio::time::timeout(RENEWAL_DEADLINE, mqtt::receive(&mut owner)).await.context("no presence")??;
    let presence: Value = serde_json::from_slice(&message.payload)?;
    ensure!(presence["user"] == "backend" && presence["state"] == "online", "the presence is {presence}");
    ensure!(broker.pod_identities().await? == pods, "a pod was made again");
    side::delete(cluster).await
}

async fn put_part(cluster: &Cluster, name: &str, device: &str) -> Result<()> {
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": name, "namespace": SIDE },
        "stringData": { "passwords": format!("{device}:{HASH}\n") },
    });
    cluster.kubectl(["apply", "-f", "-"]).input(secret.to_string()).output().await.map(drop)
}

async fn new_password(cluster: &Cluster, old: &str) -> Result<String> {
    wait::until("the user has a new password", TRAFFIC_DEADLINE, async || {
        let get = ["get", "secret", "backend", "-n", SIDE, "-o", "go-template={{.data.password | base64decode}}"];
        let password = cluster.kubectl(get).output().await?;
        ensure!(password != old, "it has the old one");
        Ok(Seen::Yes(password))
    })
    .await
}

pub(crate) async fn may_publish(cluster: &Cluster, endpoint: &Endpoint, topic: &str) -> Result<bool> {
    let publish = ["-V", "mqttv5", "-q", "1", "-d", "-m", "x", "-t", topic];
    let said = cluster.program("mosquitto_pub").args(endpoint.arguments()).args(publish).output().await?;
    Ok(said.contains("received PUBACK") && !said.contains("RC:135"))
}
