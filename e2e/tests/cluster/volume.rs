//! A full volume: messages that cannot be stored are not acknowledged, the status gives the reason, and
//! everything continues once there is space again.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::mosquitto::Client;
use mqtt_e2e::resource::Resource;
use mqtt_e2e::service::Endpoint;
use serde_json::json;
use tokio::time::Instant;

use super::TRAFFIC_DEADLINE;
use super::side::{self, SIDE, small};

const VOLUME: &str = "brim";
const ROOM_DEADLINE: Duration = Duration::from_secs(90);
/// A broker answers a publish within this time, unless it waits for room or the connection has failed.
const ANSWER_DEADLINE: Duration = Duration::from_secs(30);
/// What `mosquitto_pub` prints for DISCONNECT 0x89 Server busy, the answer when a write fails.
const SERVER_BUSY: &str = "DISCONNECT (137)";
/// The test sends at most this many large messages.
const MESSAGES_MAX: usize = 200;

/// The broker's data is on a small file system in memory, which a patch of the pod mounts in place of its volume.
pub(crate) async fn a_full_volume_refuses_and_goes_on(cluster: &Cluster) -> Result<()> {
    side::make(cluster).await?;
    let broker = Resource::named(cluster, SIDE, VOLUME);
    broker
        .apply(&small(json!({ "podTemplate": { "spec": {
            "volumes": [{ "name": VOLUME, "emptyDir": { "medium": "Memory", "sizeLimit": "16Mi" } }],
            "containers": [{ "name": "mqtt-broker", "volumeMounts": [
                { "name": "data", "mountPath": "/spare" }, { "name": VOLUME, "mountPath": "/var/lib/mqtt-broker" },
            ] }],
        } } })))
        .await?;
    broker.available(1, TRAFFIC_DEADLINE).await?;
    let before = broker.pod_identities().await?;
    let pod = broker.owned("pod").await?.into_iter().next().context("the broker has no pod")?;
    let (node, uid) = (pod["spec"]["nodeName"].as_str(), pod["metadata"]["uid"].as_str());
    let (node, uid) = node.zip(uid).context("the pod has no node or identity")?;
    let kubelet = cluster.state().await?.join(node).join("kubelet");
    let ballast = kubelet.join(format!("pods/{uid}/volumes/kubernetes.io~empty-dir/{VOLUME}/ballast"));
    let ballast = ballast.display().to_string();

    // At the pod's own address: a broker that cannot store is not ready, so the Service does not route to it.
    let host: IpAddr = pod["status"]["podIP"].as_str().context("the pod has no address")?.parse()?;
    let endpoint = cluster.endpoint(SIDE, VOLUME).await?;
    let endpoint = Endpoint { address: SocketAddr::new(host, 1883), ..endpoint };
    let mut publisher = Publisher { cluster, endpoint, client: None };
    let stored = publisher.say("before").await?;
    ensure!(stored < 0x80, "there is room, and a message is refused with {stored:#04x}");

    let fill = format!("dd if=/dev/zero of={ballast} bs=4096 2>&1; true");
    let said = cluster.node("exec", &[node, "bash", "-c", &fill]).await?;
    ensure!(said.contains("No space left"), "the volume has no end: {said}");
    // A segment of the log may have reserved space. After that nothing is acknowledged: the publisher waits, or is
    // disconnected because a write has failed.
    let large = "x".repeat(50_000);
    for sent in 0.. {
        ensure!(sent < MESSAGES_MAX, "of {MESSAGES_MAX} large messages none is refused");
        match publisher.try_to_say(&large).await {
            Ok(verdict) => ensure!(verdict < 0x80, "a full volume is answered with a final PUBACK {verdict:#04x}"),
            Err(failure) => {
                println!("a full volume: {failure:#}");
                // After another end of its connection, the publisher may be refused at CONNECT.
                let words = format!("{failure:#}");
                let waits = !words.contains("lost its connection");
                if publisher.client.take().is_none() || waits || words.contains(SERVER_BUSY) {
                    break;
                }
            }
        }
    }
    let words = broker.says("Degraded", "True", "VolumeFull", TRAFFIC_DEADLINE).await?;
    for part in [format!("{VOLUME}-0").as_str(), format!("data-{VOLUME}-0").as_str(), "raise persistence.size"] {
        ensure!(words.contains(part), "the condition does not say {part}: {words}");
    }

    cluster.node("exec", &[node, "rm", &ballast]).await?;
    let stored = publisher.say("after").await.context("nothing is stored although there is room again")?;
    ensure!(stored < 0x80, "there is room again, and a message is refused with {stored:#04x}");
    broker.says("Degraded", "False", "AsExpected", ROOM_DEADLINE).await.context("there is room again")?;
    broker.available(1, ROOM_DEADLINE).await?;
    let service = cluster.endpoint(SIDE, VOLUME).await?.arguments();
    let subscribe = ["-t", "kept", "-C", "1", "-W", "20"];
    let kept = cluster.program("mosquitto_sub").args(service).args(subscribe).output().await?;
    ensure!(kept.trim() == "after", "what was acknowledged last is not there: {kept:?}");
    ensure!(broker.pod_identities().await? == before, "no pod had to be made again for that");
    Ok(())
}

/// A publisher that reconnects, because on a busy machine the broker may disconnect its clients for a moment.
struct Publisher<'a> {
    cluster: &'a Cluster,
    endpoint: Endpoint,
    client: Option<Client>,
}

impl Publisher<'_> {
    /// Publishes one message, and repeats it until there is an answer: the reason code of its PUBACK.
    async fn say(&mut self, message: &str) -> Result<u8> {
        let end = Instant::now() + ROOM_DEADLINE;
        loop {
            let failure = match self.try_to_say(message).await {
                Ok(verdict) => return Ok(verdict),
                Err(failure) => failure,
            };
            println!("a publisher connects again: {failure:#}");
            self.client = None;
            ensure!(Instant::now() < end, "a publisher hears nothing: {failure:#}");
        }
    }

    async fn try_to_say(&mut self, message: &str) -> Result<u8> {
        let client = match self.client.take() {
            Some(client) => client,
            None => Client::speaker(self.cluster, &self.endpoint, "speaker", "kept").await?,
        };
        self.client.insert(client).say(message, ANSWER_DEADLINE).await
    }
}
