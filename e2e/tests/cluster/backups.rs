//! A schedule takes backups and deletes old ones; then the namespace is lost, and made again from the last backup and saved resources.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::mqtt::{Connection, Packet};
use mqtt_e2e::resource::Resource;
use mqtt_e2e::service::Endpoint;
use mqtt_e2e::wait::{self, Seen, seen};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::TRAFFIC_DEADLINE;
use super::restore::reset;
use super::side::{self, SIDE, small};

const BROKER: &str = "saved";
const USER: &str = "ann";
const SCHEDULE: &str = "often";
const FOLDER: &str = "mqtt/saved";
const TOPIC: &str = "home/door";
const MESSAGES: [&str; 3] = ["one", "two", "three"];
/// For the namespace before and after its loss. Both are the same directory.
const VOLUMES: [&str; 2] = ["backups-before", "backups-after"];
/// What is saved beside the backup, in the order in which it is made again.
const KINDS: &str = "secrets,mqttusers,mqttbrokers,mqttbackups";

pub(crate) async fn a_deleted_namespace_is_restored(cluster: &Cluster) -> Result<()> {
    let directory = cluster.state().await?.join("shared/backups");
    make_volumes(cluster, &directory).await?;
    let directory = directory.join(FOLDER);
    make_namespace(cluster, VOLUMES[0]).await?;
    create(cluster, "MqttUser", USER, json!({ "allow": [{ "topic": "home/#" }] })).await?;
    let broker = Resource::named(cluster, SIDE, BROKER);
    broker.apply(&small(json!({ "replication": { "shards": 2 } }))).await?;
    let user = wait::until("the user has a password", TRAFFIC_DEADLINE, async || {
        let get = ["get", "secret", USER, "-n", SIDE, "-o", "go-template={{.data.password | base64decode}}"];
        Ok(Seen::Yes((USER.to_owned(), cluster.kubectl(get).output().await?)))
    })
    .await?;
    queue_messages(cluster, &user).await?;

    let file = back_up_and_prune(cluster, &directory).await?;
    let mut saved = get(cluster, KINDS).await?;
    side::delete(cluster).await?;
    ensure!(files(&directory)? == [file.as_str()], "the backup has not outlived its namespace");

    make_namespace(cluster, VOLUMES[1]).await?;
    for object in saved["items"].as_array_mut().context("a list without items")? {
        reset(object);
        if object["kind"] == "MqttBroker" {
            object["spec"]["restoreFrom"] = json!({ "source": storage(), "file": file });
        }
    }
    cluster.kubectl(["create", "-n", SIDE, "-f", "-"]).input(saved.to_string()).output().await?;
    broker.says("Restored", "True", "Restored", 2 * TRAFFIC_DEADLINE).await?;
    take_messages(cluster, &user).await?;
    let copy = get(cluster, "mqttbackups").await?["items"][0]["status"].take();
    ensure!(copy["phase"] == "Copied" && files(&directory)? == [file.as_str()], "the saved MqttBackup: {copy}");

    side::delete(cluster).await?;
    cluster.kubectl(["delete", "pv", "--wait=false"]).args(VOLUMES).output().await.map(drop)
}

/// Returns the only file that is left.
async fn back_up_and_prune(cluster: &Cluster, directory: &Path) -> Result<String> {
    let spec = json!({ "destination": storage(), "schedule": "* * * * * *", "keep": 1 });
    create(cluster, "MqttBackupSchedule", SCHEDULE, spec).await?;
    let statuses = async || -> Result<Vec<Value>> {
        let list = get(cluster, "mqttbackups").await?;
        Ok(list["items"].as_array().into_iter().flatten().map(|backup| backup["status"].clone()).collect())
    };
    let first = wait::until("a backup is verified, and the next has begun", TRAFFIC_DEADLINE, async || {
        let statuses = statuses().await?;
        Ok(match &statuses[..] {
            [first, .., last] if first["verified"] == true && last["file"].is_string() => Seen::Yes(first.clone()),
            _ => Seen::NotYet(json!(statuses).to_string()),
        })
    })
    .await?;
    let suspend =
        ["patch", "mqttbackupschedule", SCHEDULE, "-n", SIDE, "--type=merge", "-p", r#"{"spec":{"suspend":true}}"#];
    cluster.kubectl(suspend).output().await?;
    wait::until("the schedule is suspended", TRAFFIC_DEADLINE, async || {
        let status = get(cluster, "mqttbackupschedules").await?["items"][0]["status"].take();
        Ok(seen(status["conditions"][0]["reason"] == "Suspended", || status.to_string()))
    })
    .await?;
    let last = wait::until("only a newer backup is left", TRAFFIC_DEADLINE, async || {
        let statuses = statuses().await?;
        Ok(match &statuses[..] {
            [last] if last["verified"] == true && last["file"] != first["file"] => Seen::Yes(last.clone()),
            _ => Seen::NotYet(json!(statuses).to_string()),
        })
    })
    .await?;
    let text = |field: &str| last[field].as_str().with_context(|| format!("no {field} in {last}"));
    let (file, left) = (text("file")?, files(directory)?);
    ensure!(left == [file], "the volume has {left:?} instead of {file}");
    ensure!(last["bytes"] == fs::metadata(directory.join(file))?.len(), "the file has another size than {last}");
    let table = cluster.kubectl(["get", "mqttbackups", "-n", SIDE, "--no-headers"]).output().await?;
    let cells: Vec<&str> = table.split_whitespace().skip(1).take(5).collect();
    ensure!(cells == [BROKER, "Completed", text("time")?, text("size")?, "true"], "kubectl shows {table}");
    Ok(file.to_owned())
}

async fn queue_messages(cluster: &Cluster, user: &(String, String)) -> Result<()> {
    let (mut device, _) = connect(cluster, user, "device").await?;
    device.subscribe(TOPIC).await?;
    device.close().await?;
    let (mut publisher, _) = connect(cluster, user, "publisher").await?;
    for (id, message) in (1..).zip(MESSAGES) {
        publisher.publish(id, false, TOPIC, message.as_bytes()).await?;
        let answer = publisher.receive().await?;
        ensure!(answer == Packet::Acknowledged(id), "the answer to {message} is {answer:?}");
    }
    publisher.close().await
}

async fn take_messages(cluster: &Cluster, user: &(String, String)) -> Result<()> {
    let (mut device, has_session) = connect(cluster, user, "device").await?;
    ensure!(has_session, "the device has no session after the restore");
    for message in MESSAGES {
        match timeout(TRAFFIC_DEADLINE, device.receive()).await.with_context(|| format!("waiting for {message}"))?? {
            Packet::Message { id: Some(id), payload } if payload == message.as_bytes() => {
                device.acknowledge(id).await?
            }
            other => bail!("the device gets {other:?} instead of {message}"),
        }
    }
    device.close().await
}

/// Connects with a persistent session as soon as the broker lets the user in; also returns whether the session existed.
async fn connect(cluster: &Cluster, user: &(String, String), client_id: &str) -> Result<(Connection, bool)> {
    wait::until(&format!("{client_id} connects"), TRAFFIC_DEADLINE, async || {
        let endpoint = Endpoint { user: Some(user.clone()), ..cluster.endpoint(SIDE, BROKER).await? };
        Ok(Seen::Yes(Connection::open(endpoint.user(), endpoint.connect().await?, client_id, false).await?))
    })
    .await
}

fn storage() -> Value {
    json!({ "volume": { "claimName": "backups", "folder": FOLDER } })
}

async fn make_volumes(cluster: &Cluster, directory: &Path) -> Result<()> {
    fs::create_dir_all(directory)?;
    // A hostPath volume is not given to the pod's fsGroup.
    fs::set_permissions(directory, Permissions::from_mode(0o777))?;
    for name in VOLUMES {
        let volume = json!({
            "apiVersion": "v1", "kind": "PersistentVolume", "metadata": { "name": name },
            "spec": {
                "capacity": { "storage": "64Mi" }, "accessModes": ["ReadWriteMany"], "persistentVolumeReclaimPolicy": "Retain",
                "hostPath": { "path": directory, "type": "Directory" },
            },
        });
        cluster.kubectl(["create", "-f", "-"]).input(volume.to_string()).output().await?;
    }
    Ok(())
}

/// With a claim for the backups on this volume.
async fn make_namespace(cluster: &Cluster, volume: &str) -> Result<()> {
    side::make(cluster).await?;
    let claim = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "metadata": { "name": "backups", "labels": { "mqttbroker.dev/backups": "true" } },
        "spec": {
            "volumeName": volume, "storageClassName": "", "accessModes": ["ReadWriteMany"],
            "resources": { "requests": { "storage": "64Mi" } },
        },
    });
    cluster.kubectl(["create", "-n", SIDE, "-f", "-"]).input(claim.to_string()).output().await.map(drop)
}

/// Creates a resource that names the broker.
async fn create(cluster: &Cluster, kind: &str, name: &str, mut spec: Value) -> Result<()> {
    spec["brokerRef"] = json!({ "name": BROKER });
    let resource =
        json!({ "apiVersion": "mqttbroker.dev/v1alpha1", "kind": kind, "metadata": { "name": name }, "spec": spec });
    cluster.kubectl(["create", "-n", SIDE, "-f", "-"]).input(resource.to_string()).output().await.map(drop)
}

async fn get(cluster: &Cluster, kinds: &str) -> Result<Value> {
    Ok(serde_json::from_str(&cluster.kubectl(["get", kinds, "-n", SIDE, "-o", "json"]).output().await?)?)
}

fn files(directory: &Path) -> Result<Vec<String>> {
    let entries = fs::read_dir(directory).with_context(|| format!("reading {}", directory.display()))?;
    entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}
