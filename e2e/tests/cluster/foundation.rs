//! A cluster of three small brokers outlives what happens to the objects around it: its StatefulSet, its members, its
//! certificates, its resource and a volume.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::resource::Resource;
use mqtt_e2e::wait::{self, Seen, seen};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::TRAFFIC_DEADLINE;
use super::changes::{mosquitto, reachable};
use super::side::{self, GONE_DEADLINE, SIDE};

const NAME: &str = "lasting";
const KEPT: &str = "from the beginning";
const START_DEADLINE: Duration = Duration::from_secs(120);
/// A pod ends after so many seconds at least, so that what must wait for its end is seen to wait.
const END_SECONDS: u64 = 4;
/// Longer than a broker without data looks for others before it could take itself for the first.
const FOUNDING_WOULD_TAKE: Duration = Duration::from_secs(6);

/// The brokers, with a retained message.
async fn lasting(cluster: &Cluster) -> Result<Resource<'_>> {
    side::make(cluster).await?;
    let broker = Resource::named(cluster, SIDE, NAME);
    broker.apply(&spec(cluster, "Delete")).await?;
    broker.available(3, START_DEADLINE).await?;
    mosquitto(cluster, "mosquitto_pub", NAME, &["-q", "1", "-r", "-m", KEPT]).await?;
    broker.available(3, START_DEADLINE).await?;
    Ok(broker)
}

fn spec(cluster: &Cluster, deletion_policy: &str) -> Value {
    let mut spec = reachable(cluster);
    spec["replicas"] = json!(3);
    spec["persistence"]["deletionPolicy"] = json!(deletion_policy);
    let lifecycle = json!({ "preStop": { "sleep": { "seconds": END_SECONDS } } });
    spec["podTemplate"] = json!({ "spec": { "containers": [{ "name": "mqtt-broker", "lifecycle": lifecycle }] } });
    spec
}

async fn has_what_it_had(cluster: &Cluster) -> Result<()> {
    let kept = mosquitto(cluster, "mosquitto_sub", NAME, &["-C", "1", "-W", "10"]).await?;
    ensure!(kept.trim() == KEPT, "the retained message is {kept:?}");
    Ok(())
}

/// Volume claims by name, each with its identity.
async fn claims(broker: &Resource<'_>) -> Result<BTreeMap<String, String>> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let claims = broker.owned("pvc").await?;
    Ok(claims.iter().map(|claim| (text(&claim["metadata"]["name"]), text(&claim["metadata"]["uid"]))).collect())
}

async fn no_pod_is_left(broker: &Resource<'_>) -> Result<()> {
    wait::until("no pod is left", GONE_DEADLINE, async || {
        let pods = broker.owned("pod").await?.len();
        Ok(seen(pods == 0, || format!("{pods} pods")))
    })
    .await
}

pub(crate) async fn a_deleted_stateful_set_takes_no_volume_with_it(cluster: &Cluster) -> Result<()> {
    let broker = lasting(cluster).await?;
    let before = claims(&broker).await?;
    let owners = broker.owned("pvc").await?;
    let owned = |claim: &Value| claim["metadata"]["ownerReferences"][0]["kind"] == "MqttBroker";
    ensure!(owners.iter().all(owned), "with deletionPolicy Delete the claims are to go with the MqttBroker");
    ensure!(
        owners.iter().all(|claim| claim["metadata"]["labels"].get("app.kubernetes.io/instance").is_none()),
        "a tool that prunes by this label would delete the volumes"
    );
    let delete = ["delete", "statefulset", NAME, "-n", SIDE];
    cluster.kubectl(delete).deadline(GONE_DEADLINE).output().await?;
    wait::until("the StatefulSet is made again", TRAFFIC_DEADLINE, async || {
        let sets = broker.owned("statefulset").await?.len();
        Ok(seen(sets == 1, || format!("{sets} StatefulSets")))
    })
    .await?;
    broker.available(3, START_DEADLINE).await?;
    ensure!(claims(&broker).await? == before, "the volumes are others");
    has_what_it_had(cluster).await
}

pub(crate) async fn a_member_that_left_comes_back_without_its_old_volume(cluster: &Cluster) -> Result<()> {
    let broker = lasting(cluster).await?;
    broker.patch(&json!({ "replicas": 4 })).await?;
    broker.available(4, START_DEADLINE).await?;
    let (last, claim) = (format!("{NAME}-3"), format!("data-{NAME}-3"));
    let before = claims(&broker).await?;
    broker.patch(&json!({ "replicas": 3 })).await?;
    wait::until("the pod of the member that left ends", START_DEADLINE, async || {
        let pods = broker.owned("pod").await?;
        let pod = pods.iter().find(|pod| pod["metadata"]["name"] == last.as_str());
        let ends = pod.is_none_or(|pod| pod["metadata"].get("deletionTimestamp").is_some());
        Ok(seen(ends, || format!("{last} runs")))
    })
    .await?;
    broker.patch(&json!({ "replicas": 4 })).await?;
    broker.available(4, START_DEADLINE).await?;
    let after = claims(&broker).await?;
    ensure!(after.get(&claim).is_some_and(|uid| Some(uid) != before.get(&claim)), "{last} has its old volume again");
    ensure!(before.iter().all(|(name, uid)| *name == claim || after.get(name) == Some(uid)), "others lost theirs");
    broker.patch(&json!({ "replicas": 3 })).await?;
    broker.available(3, START_DEADLINE).await
}

pub(crate) async fn peer_certificates_are_renewed_without_a_restart(cluster: &Cluster) -> Result<()> {
    let broker = lasting(cluster).await?;
    let before = broker.pod_identities().await?;
    let (authority, certificate) = (format!("{NAME}-peer-ca"), format!("{NAME}-peer-tls"));
    let secret = async |name: &str, key: &str| -> Result<String> {
        let path = format!("jsonpath={{.data.{}}}", key.replace('.', "\\."));
        cluster.kubectl(["get", "secret", name, "-n", SIDE, "-o", &path]).output().await
    };
    let changed = async |name: &str, key: &str, old: &str| {
        wait::until(&format!("{key} of {name} is another"), TRAFFIC_DEADLINE, async || {
            let now = secret(name, key).await?;
            Ok(if now.is_empty() || now == old { Seen::NotYet("not yet".to_owned()) } else { Seen::Yes(now) })
        })
        .await
    };

    // What a person did to a Secret is undone, and costs no authority.
    let old_authority = secret(&authority, "ca.crt").await?;
    let annotation = "mqttbroker.dev/not-after";
    cluster.kubectl(["annotate", "secret", &authority, "-n", SIDE, &format!("{annotation}-")]).output().await?;
    wait::until("the annotation is back", TRAFFIC_DEADLINE, async || {
        let args = ["get", "secret", &authority, "-n", SIDE, "-o", "jsonpath={.metadata.annotations}"];
        let annotations = cluster.kubectl(args).output().await?;
        Ok(seen(annotations.contains(annotation), || annotations.clone()))
    })
    .await?;
    ensure!(secret(&authority, "ca.crt").await? == old_authority, "a new authority was made for an annotation");

    // A new certificate by the same authority, and then a new authority: nobody restarts.
    let first = format!("{NAME}-0.crt");
    let old_certificate = secret(&certificate, &first).await?;
    cluster.kubectl(["delete", "secret", &certificate, "-n", SIDE]).output().await?;
    let new_certificate = changed(&certificate, &first, &old_certificate).await?;
    let old_trusted = secret(&certificate, "ca.crt").await?;
    cluster.kubectl(["delete", "secret", &authority, "-n", SIDE]).output().await?;
    changed(&authority, "ca.crt", &old_authority).await?;
    changed(&certificate, "ca.crt", &old_trusted).await.context("both authorities are trusted")?;
    ensure!(secret(&certificate, &first).await? == new_certificate, "nobody knows the new authority yet");
    broker.available(3, START_DEADLINE).await?;
    ensure!(broker.pod_identities().await? == before, "a broker was restarted for a certificate");

    // A broker that starts with the new files links with those that started with the old ones.
    let pod = format!("{NAME}-2");
    cluster.kubectl(["delete", "pod", &pod, "-n", SIDE]).deadline(GONE_DEADLINE).output().await?;
    broker.available(3, START_DEADLINE).await?;
    has_what_it_had(cluster).await
}

pub(crate) async fn a_broker_has_only_its_own_key_and_restarts_for_a_new_one(cluster: &Cluster) -> Result<()> {
    let broker = lasting(cluster).await?;
    let old = keys_of_brokers(cluster, &broker).await?;
    ensure!(old.len() == 3, "three brokers have {} different keys", old.len());

    let before = broker.pod_identities().await?;
    // With the authority: a running broker then learns of the new one together with a certificate that is not for its key.
    let (authority, keys) = (format!("{NAME}-peer-ca"), format!("{NAME}-peer-keys"));
    cluster.kubectl(["delete", "secret", &authority, &keys, "-n", SIDE]).output().await?;
    wait::until("every pod is replaced", 2 * START_DEADLINE, async || {
        let now = broker.pod_identities().await?;
        let replaced = now.iter().filter(|pod| !before.contains(pod)).count();
        Ok(seen(replaced == 3, || format!("{replaced} of 3")))
    })
    .await?;
    broker.available(3, START_DEADLINE).await?;
    let new = keys_of_brokers(cluster, &broker).await?;
    ensure!(new.len() == 3 && new.is_disjoint(&old), "a broker has no new key of its own");
    has_what_it_had(cluster).await
}

/// The checksums of the private keys in the brokers' containers. Fails unless each container has exactly one.
async fn keys_of_brokers(cluster: &Cluster, broker: &Resource<'_>) -> Result<BTreeSet<String>> {
    let mut keys = BTreeSet::new();
    for pod in broker.owned("pod").await? {
        let name = pod["metadata"]["name"].as_str().context("a pod without a name")?;
        let node = pod["spec"]["nodeName"].as_str().context("a pod without a node")?;
        let search = format!(
            "environment=$(grep -lszx MQTT_BROKER_NODE_NAME={name} /proc/[0-9]*/environ | head -n 1)
             grep -rl 'PRIVATE KEY' \"${{environment%environ}}root/etc/mqtt-broker\" | xargs -r sha256sum | cut -c1-64"
        );
        let found = cluster.node("exec", &[node, "bash", "-c", &search]).await?;
        ensure!(found.lines().count() == 1, "{name} has {} private keys", found.lines().count());
        keys.insert(found);
    }
    Ok(keys)
}

pub(crate) async fn a_cluster_made_again_finds_its_volumes_however_late_they_come(cluster: &Cluster) -> Result<()> {
    let broker = lasting(cluster).await?;
    broker.patch(&json!({ "persistence": { "deletionPolicy": "Retain" } })).await?;
    wait::until("the volumes belong to nobody", TRAFFIC_DEADLINE, async || {
        let claims = broker.owned("pvc").await?;
        let owned = claims.iter().filter(|claim| claim["metadata"].get("ownerReferences").is_some()).count();
        Ok(seen(owned == 0 && claims.len() == 3, || format!("{owned} of {} have an owner", claims.len())))
    })
    .await?;
    let nodes_of_others: Vec<String> = broker
        .owned("pod")
        .await?
        .iter()
        .filter(|pod| pod["metadata"]["name"] != format!("{NAME}-0"))
        .filter_map(|pod| pod["spec"]["nodeName"].as_str().map(str::to_owned))
        .collect();
    broker.delete(GONE_DEADLINE).await?;
    no_pod_is_left(&broker).await?;

    // The first volume is lost, and the nodes with the others are not to be had for a while.
    let claim = format!("data-{NAME}-0");
    cluster.kubectl(["delete", "pvc", &claim, "-n", SIDE]).deadline(GONE_DEADLINE).output().await?;
    for node in &nodes_of_others {
        cluster.kubectl(["cordon", node]).output().await?;
    }
    let alone = the_first_waits(cluster, &broker).await;
    for node in &nodes_of_others {
        cluster.kubectl(["uncordon", node]).output().await?;
    }
    alone?;
    broker.available(3, START_DEADLINE).await?;
    has_what_it_had(cluster).await?;
    all_volumes_lost(cluster).await?;
    side::delete(cluster).await
}

/// The first broker runs without data and without the others, and founds nothing.
async fn the_first_waits(cluster: &Cluster, broker: &Resource<'_>) -> Result<()> {
    broker.apply(&spec(cluster, "Retain")).await?;
    let metrics = format!("/api/v1/namespaces/{SIDE}/pods/{NAME}-0:8080/proxy/metrics");
    let shards = async || -> Result<String> {
        let metrics = cluster.kubectl(["get", "--raw", &metrics]).output().await?;
        let shards = metrics.lines().find_map(|line| line.strip_prefix("mqtt_broker_shards "));
        shards.map(str::to_owned).context("the broker does not say how many shards its cluster has")
    };
    wait::until("the first broker runs", START_DEADLINE, async || shards().await.map(Seen::Yes)).await?;
    let began = Instant::now();
    while began.elapsed() < FOUNDING_WOULD_TAKE {
        let shards = shards().await?;
        ensure!(shards == "0", "the first broker has founded a second cluster, with {shards} shards");
        sleep(Duration::from_millis(500)).await;
    }
    Ok(())
}

/// The only volume of a single broker is lost: the status says so, and what to do if it is lost for good.
async fn all_volumes_lost(cluster: &Cluster) -> Result<()> {
    let lone = Resource::named(cluster, SIDE, "lone");
    lone.apply(&side::small(json!({}))).await?;
    lone.available(1, TRAFFIC_DEADLINE).await?;
    cluster.kubectl(["delete", "pvc", "data-lone-0", "-n", SIDE, "--wait=false"]).output().await?;
    cluster.kubectl(["delete", "pod", "lone-0", "-n", SIDE]).deadline(GONE_DEADLINE).output().await?;
    let words = lone.says("Degraded", "True", "VolumesLost", START_DEADLINE).await?;
    let annotation = words.rsplit(' ').next().filter(|word| word.starts_with("mqttbroker.dev/begin-anew="));
    lone.annotate(annotation.with_context(|| format!("the status does not say how to begin anew: {words}"))?).await?;
    lone.available(1, TRAFFIC_DEADLINE).await
}
