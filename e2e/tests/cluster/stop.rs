//! A cluster is stopped under load and resumes with other sizes, behind a Service of type LoadBalancer and with a range of ids.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use mqtt_drill::Ledger;
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::demo;
use mqtt_e2e::resource::Resource;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::TRAFFIC_DEADLINE;
use super::changes::mosquitto;
use super::side::{self, SIDE, small};

const NAME: &str = "resting";
const DEADLINE: Duration = Duration::from_secs(150);
const FIRST_ID: i64 = 1_000_620_000;
/// Options of a persistent session, which is offline while its message is published.
const SESSION: [&str; 5] = ["-i", "offline", "-c", "-q", "1"];

pub(crate) async fn a_stopped_cluster_resumes_whole(cluster: &Cluster) -> Result<()> {
    side::make(cluster).await?;
    let range = format!("openshift.io/sa.scc.uid-range={FIRST_ID}/10000");
    cluster.kubectl(["annotate", "namespace", SIDE, &range]).output().await?;
    let broker = Resource::named(cluster, SIDE, NAME);
    broker.apply(&small(json!({ "replicas": 3, "service": { "type": "LoadBalancer" }, "preStopSeconds": 1 }))).await?;
    broker.available(3, DEADLINE).await?;
    let pods = broker.owned("pod").await?;
    ensure!(pods.iter().all(|pod| pod["spec"]["securityContext"]["runAsUser"] == FIRST_ID), "the ids are others");
    let endpoint = cluster.endpoint(SIDE, NAME).await?;
    mosquitto(cluster, "mosquitto_sub", NAME, &[&SESSION[..], &["-E"]].concat()).await?;
    mosquitto(cluster, "mosquitto_pub", NAME, &["-q", "1", "-m", "queued"]).await?;
    let ledger = Ledger::start(endpoint, demo::light_load("stop"), TRAFFIC_DEADLINE).await?;
    ledger.more(50, TRAFFIC_DEADLINE).await?;

    let before = broker.pod_identities().await?;
    broker.patch(&json!({ "persistence": { "size": "128Mi" } })).await?;
    broker.says("Progressing", "False", "Settled", DEADLINE).await?;
    ensure!(broker.pod_identities().await? == before, "a pod was replaced for the size of the volumes");

    for replicas in [4, 3] {
        stop(cluster, &broker, NAME).await?;
        broker.patch(&json!({ "replicas": replicas })).await?;
        broker.available(replicas, DEADLINE).await?;
        ledger.more(50, TRAFFIC_DEADLINE).await.with_context(|| format!("after resuming with {replicas}"))?;
        if replicas == 4 {
            // The volumes here keep the capacity that they were made with.
            let capacity = broker.owned("pvc").await?.pop().context("no claim")?["status"]["capacity"].take();
            ensure!(capacity["storage"] == "128Mi", "the new volume was made with {capacity}");
        }
    }
    a_roll_pauses_between_pods(cluster, &broker).await?;

    let balance = ledger.settle(TRAFFIC_DEADLINE).await?;
    println!("{balance}");
    ensure!(balance.kept(), "the ledger does not balance: {balance}");
    let queued = mosquitto(cluster, "mosquitto_sub", NAME, &[&SESSION[..], &["-C", "1", "-W", "10"]].concat()).await?;
    ensure!(queued.trim() == "queued", "the offline session has {queued:?}");
    side::delete(cluster).await
}

/// Scales a resource of the side namespace to zero, and checks that only its pods go.
pub(super) async fn stop(cluster: &Cluster, broker: &Resource<'_>, name: &str) -> Result<()> {
    let kept = async || -> Result<Vec<Value>> {
        let objects = broker.owned("pvc,secret,service").await?;
        let staying = objects.iter().filter(|object| object["metadata"]["deletionTimestamp"].is_null());
        Ok(staying.map(|object| object["metadata"]["uid"].clone()).collect())
    };
    broker.says("Progressing", "False", "Settled", DEADLINE).await?;
    let (before, began) = (kept().await?, Instant::now());
    cluster.kubectl(["scale", &format!("mqb/{name}"), "-n", SIDE, "--replicas=0"]).output().await?;
    broker.says("Progressing", "False", "Stopped", DEADLINE).await?;
    println!("{name} has stopped in {:.1} s", began.elapsed().as_secs_f64());
    ensure!(broker.owned("pod").await?.is_empty(), "a pod is left");
    ensure!(kept().await? == before, "a claim, a Secret or a Service is gone");
    broker.says("Degraded", "False", "AsExpected", DEADLINE).await.map(drop)
}

async fn a_roll_pauses_between_pods(cluster: &Cluster, broker: &Resource<'_>) -> Result<()> {
    const PAUSE_SECONDS: u64 = 10;
    broker.patch(&json!({ "minReadySeconds": PAUSE_SECONDS, "config": { "sys_interval_seconds": 7 } })).await?;
    broker.available(3, DEADLINE).await?;
    let times = "kubectl get pod -n \"$1\" -o jsonpath='{range .items[*]}{.metadata.creationTimestamp}{\"\\n\"}{end}' | date -f - +%s";
    let times = cluster.program("bash").args(["-c", times, "bash", SIDE]).output().await?;
    let mut made = times.lines().map(str::parse).collect::<Result<Vec<u64>, _>>()?;
    made.sort_unstable();
    let has_paused = made.len() == 3 && made.windows(2).all(|pair| pair[1] - pair[0] >= PAUSE_SECONDS);
    ensure!(has_paused, "the pods were made at {made:?}");
    Ok(())
}
