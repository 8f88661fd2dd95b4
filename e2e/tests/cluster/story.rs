//! Faults under load while the ledger counts: the steps of the demo, nodes that are isolated, drained and switched off,
//! a deleted pod, and a killed broker.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use mqtt_drill::Ledger;
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::demo;
use mqtt_e2e::installation::{Installation, NAMESPACE, Pod};
use mqtt_e2e::progress::Progress;
use mqtt_e2e::wait::{self, seen};
use serde_json::json;

use super::{TRAFFIC_DEADLINE, plugin};

const CUT: Duration = Duration::from_secs(30);
/// How long a node may take to boot and its broker to catch up.
const BOOT_DEADLINE: Duration = Duration::from_secs(150);

pub(crate) async fn the_demo_balances(cluster: &Cluster) -> Result<()> {
    let mut progress = Progress::begin("the demo, as a test");
    let outcomes = demo::tell(cluster, demo::load, &mut progress).await.with_context(|| progress.current())?;
    progress.finish();
    ensure!(outcomes.len() == 2, "a kill and a scaling make two outcomes, not {}", outcomes.len());
    for demo::Outcome { event, mosquitto, ledger } in outcomes {
        let (acknowledged, received) = mosquitto.context("Mosquitto's clients are not installed")?;
        ensure!(acknowledged > 0 && acknowledged == received, "mosquitto, {event}: {mosquitto:?}");
        ensure!(ledger.acknowledged > 0 && ledger.kept(), "{ledger}");
        ensure!(ledger.received.iter().all(|received| *received == ledger.acknowledged), "{ledger}");
    }
    Ok(())
}

pub(crate) async fn a_node_cut_off_loses_nothing(cluster: &Cluster) -> Result<()> {
    let broker = Installation::on(cluster);
    broker.available(3, TRAFFIC_DEADLINE).await?;
    let ledger = Ledger::start(broker.endpoint().await?, demo::load("cut"), TRAFFIC_DEADLINE).await?;
    ledger.more(500, TRAFFIC_DEADLINE).await?;
    let pod = broker.pods().await?.into_iter().next().context("the broker has no pod")?;
    println!("cutting off {} with {} for {} s", pod.node, pod.name, CUT.as_secs());
    let cut_off = tokio::time::Instant::now();
    cluster.node("cut", &[&pod.node]).await?;
    let asked = plugin::status_is_answered(cluster).await;
    let meanwhile = ledger.more(1000, CUT).await.context("the majority must go on while a node is cut off");
    tokio::time::sleep_until(cut_off + CUT).await;
    cluster.node("heal", &[&pod.node]).await?;
    meanwhile?;
    asked.context("kubectl mqtt while the first broker's node is cut off")?;
    println!("{} is back: {}", pod.node, ledger.balance());
    ledger.more(500, TRAFFIC_DEADLINE).await.context("after the node came back")?;
    evictions_end(cluster, &pod.node).await?;
    broker.available(3, TRAFFIC_DEADLINE).await?;
    let balance = ledger.settle(TRAFFIC_DEADLINE).await?;
    println!("{balance}");
    ensure!(balance.kept(), "the ledger does not balance: {balance}");
    ensure!(balance.received.iter().all(|received| *received == balance.acknowledged), "{balance}");
    Ok(())
}

/// Brokers reach a reconnected node sooner than Kubernetes does, which may evict its pods until it has removed the node's taints.
async fn evictions_end(cluster: &Cluster, node: &str) -> Result<()> {
    wait::until(&format!("{node} has no taint, and three pods are ready"), BOOT_DEADLINE, async || {
        let taints = cluster.kubectl(["get", "node", node, "-o", "jsonpath={.spec.taints}"]).output().await?;
        let ready = Installation::on(cluster).pods().await?.iter().filter(|pod| pod.ready && !pod.terminating).count();
        Ok(seen(taints.is_empty() && ready == 3, || format!("{ready} ready; taints: {taints}")))
    })
    .await
}

pub(crate) async fn a_drained_node_loses_nothing(cluster: &Cluster) -> Result<()> {
    under_load(cluster, "drain", async |pod| {
        cluster.node("drain", &[&pod.node]).await?;
        // The budget is closed before the broker returns, since it will be ready before it has caught up.
        max_unavailable_becomes(cluster, 0).await?;
        // The majority stays, even if another node is drained meanwhile.
        let other = Installation::on(cluster).pods().await?.into_iter().find(|one| one.ready && one.node != pod.node);
        let other = other.context("no other node has a broker")?;
        // The request that `kubectl drain` makes for each pod.
        let eviction = json!({ "apiVersion": "policy/v1", "kind": "Eviction", "metadata": { "name": other.name } });
        let path = format!("/api/v1/namespaces/{NAMESPACE}/pods/{}/eviction", other.name);
        let refused = cluster.kubectl(["create", "--raw", &path, "-f", "-"]).input(eviction.to_string()).output().await;
        let words = format!("{:#}", refused.err().context("a second broker was evicted, and the majority with it")?);
        ensure!(
            words.contains("disruption budget"),
            "a second broker was not evicted, but not for its budget: {words}"
        );
        cluster.node("uncordon", &[&pod.node]).await.map(drop)
    })
    .await?;
    max_unavailable_becomes(cluster, 1).await
}

async fn max_unavailable_becomes(cluster: &Cluster, wanted: i64) -> Result<()> {
    wait::until(&format!("maxUnavailable is {wanted}"), TRAFFIC_DEADLINE, async || {
        let budgets = Installation::on(cluster).resource().owned("poddisruptionbudget").await?;
        let spec = &budgets.first().context("there is no budget")?["spec"];
        Ok(seen(spec["maxUnavailable"] == wanted, || spec.to_string()))
    })
    .await
}

pub(crate) async fn a_node_without_power_loses_nothing(cluster: &Cluster) -> Result<()> {
    under_load(cluster, "power", async |pod| {
        cluster.node("kill", &[&pod.node]).await?;
        cluster.node("start", &[&pod.node]).await.map(drop)
    })
    .await
}

pub(crate) async fn a_deleted_pod_loses_nothing(cluster: &Cluster) -> Result<()> {
    under_load(cluster, "delete", async |pod| {
        let delete = ["delete", "pod", &pod.name, "-n", NAMESPACE];
        cluster.kubectl(delete).deadline(TRAFFIC_DEADLINE).output().await.map(drop)
    })
    .await
}

pub(crate) async fn a_killed_broker_loses_nothing(cluster: &Cluster) -> Result<()> {
    under_load(cluster, "sigkill", async |pod| Installation::on(cluster).kill_program(pod).await).await
}

/// Interrupts and restores something while messages flow, and waits until everything has recovered.
async fn under_load(cluster: &Cluster, name: &str, break_and_mend: impl AsyncFnOnce(&Pod) -> Result<()>) -> Result<()> {
    let broker = Installation::on(cluster);
    broker.available(3, TRAFFIC_DEADLINE).await?;
    let ledger = Ledger::start(broker.endpoint().await?, demo::load(name), TRAFFIC_DEADLINE).await?;
    ledger.more(300, TRAFFIC_DEADLINE).await?;
    let before = broker.pods().await?;
    let pod = before.last().context("the broker has no pod")?;
    println!("{name}: {} with {}", pod.node, pod.name);
    break_and_mend(pod).await?;
    ledger.more(500, TRAFFIC_DEADLINE).await.context("the majority must go on")?;
    wait::until("its broker was started again, and no other", BOOT_DEADLINE, async || {
        let now = broker.pods().await?;
        let other_life = |pod: &Pod| now.iter().all(|one| !one.is_same_process(pod));
        let again: Vec<&str> = before.iter().filter(|pod| other_life(pod)).map(|pod| pod.name.as_str()).collect();
        let ready = now.iter().filter(|pod| pod.ready).count();
        Ok(seen(again == [&pod.name] && ready == before.len(), || format!("again: {again:?}, {ready} ready")))
    })
    .await?;
    broker.available(3, BOOT_DEADLINE).await?;
    ledger.more(300, TRAFFIC_DEADLINE).await.context("after all is well again")?;
    let balance = ledger.settle(TRAFFIC_DEADLINE).await?;
    println!("{balance}");
    ensure!(balance.kept(), "the ledger does not balance: {balance}");
    ensure!(balance.received.iter().all(|received| *received == balance.acknowledged), "{balance}");
    Ok(())
}
