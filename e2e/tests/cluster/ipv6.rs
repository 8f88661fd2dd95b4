//! Clients that reach a broker, and brokers that reach each other, by IPv6 alone.

use std::path::Path;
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

const BROKER: &str = "six";
const PEERS: &str = "six-peers";
const PAUSED: &str = "mqttbroker.dev/paused";
const MESSAGE_DEADLINE: Duration = Duration::from_secs(20);
/// Three brokers are made again, and copy what they have.
const AGAIN_DEADLINE: Duration = Duration::from_secs(180);

pub(crate) async fn clients_and_brokers_find_their_way_by_ipv6_alone(cluster: &Cluster) -> Result<()> {
    if !Path::new("/proc/net/if_inet6").exists() {
        println!("nothing was tried: this machine has no IPv6");
        return Ok(());
    }
    side::make(cluster).await?;
    let broker = Resource::named(cluster, SIDE, BROKER);
    let service = json!({ "ipFamilyPolicy": "SingleStack", "ipFamilies": ["IPv6"] });
    broker.apply(&small(json!({ "replicas": 3, "service": service }))).await?;
    broker.available(3, AGAIN_DEADLINE).await?;
    let endpoint = cluster.endpoint(SIDE, BROKER).await?;
    ensure!(endpoint.address.is_ipv6(), "the Service has the address {}", endpoint.address);
    exchange(&endpoint, "before").await?;

    // The names of the brokers get addresses of IPv6 only, as in a Kubernetes cluster that has no others.
    broker.annotate(&format!("{PAUSED}=true")).await?;
    broker.says("Paused", "True", "Annotated", TRAFFIC_DEADLINE).await?;
    let get = ["get", "service", PEERS, "-n", SIDE, "-o", "json"];
    let mut peers: Value = serde_json::from_str(&cluster.kubectl(get).output().await?)?;
    for given in ["clusterIPs", "ipFamilies"] {
        peers["spec"].as_object_mut().context("a Service has a spec")?.remove(given);
    }
    peers["spec"]["ipFamilies"] = json!(["IPv6"]);
    cluster.kubectl(["replace", "--force", "-f", "-"]).input(peers.to_string()).output().await?;
    let before = broker.pod_identities().await?;
    let pods = ["delete", "pod", "-n", SIDE, "-l", &format!("mqttbroker.dev/broker={BROKER}")];
    cluster.kubectl(pods).deadline(AGAIN_DEADLINE).output().await?;
    broker.annotate(&format!("{PAUSED}-")).await?;
    wait::until("all pods are made again", AGAIN_DEADLINE, async || {
        let now = broker.pod_identities().await?;
        let again = now.len() == before.len() && now.iter().all(|pod| !before.contains(pod));
        Ok(wait::seen(again, || format!("{now:?}")))
    })
    .await?;
    broker.available(3, AGAIN_DEADLINE).await?;
    let families = ["get", "service", PEERS, "-n", SIDE, "-o", "jsonpath={.spec.ipFamilies}"];
    let families = cluster.kubectl(families).output().await?;
    ensure!(families == r#"["IPv6"]"#, "the operator has changed the addresses of the brokers to {families}");
    exchange(&endpoint, "after").await?;
    broker.delete(side::GONE_DEADLINE).await
}

/// A message from one client to another, each of them connected to a broker that the Service chooses.
async fn exchange(endpoint: &Endpoint, payload: &str) -> Result<()> {
    let connect = async |client_id: &str| {
        wait::until("a client can connect", TRAFFIC_DEADLINE, async || {
            let opening = mqtt::open(endpoint.user(), endpoint.connect().await?, client_id);
            Ok(Seen::Yes(tokio::time::timeout(MESSAGE_DEADLINE, opening).await??))
        })
        .await
    };
    let (mut subscriber, mut publisher) = (connect("subscriber").await?, connect("publisher").await?);
    let arrives = async {
        mqtt::subscribe(&mut subscriber, "home/door").await?;
        mqtt::publish(&mut publisher, "home/door", payload).await?;
        let message = mqtt::receive(&mut subscriber).await?;
        ensure!(message.payload == payload, "instead of '{payload}' came {message:?}");
        Ok(())
    };
    tokio::time::timeout(MESSAGE_DEADLINE, arrives).await.with_context(|| format!("'{payload}' does not arrive"))?
}
