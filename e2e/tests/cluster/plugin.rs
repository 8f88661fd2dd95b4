//! `kubectl mqtt` while pods and nodes fail.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::installation::{BROKER, Installation, NAMESPACE, root};
use mqtt_e2e::wait::{self, Seen, seen};
use serde_json::Value;

use super::TRAFFIC_DEADLINE;

/// The drill's own time, the start of its pod, and its wait for late messages.
const DRILL_DEADLINE: Duration = Duration::from_secs(240);
const DRILL_PODS: &str = "app.kubernetes.io/name=mqtt-drill";

pub(crate) async fn status_is_answered(cluster: &Cluster) -> Result<()> {
    // The majority may have to elect a leader first.
    wait::until("kubectl mqtt status answers", Duration::from_secs(25), async || {
        let status = run(cluster, &["status"], Duration::from_secs(20)).await?;
        Ok(seen(status.contains(&format!("{BROKER}-1")), || status.clone()))
    })
    .await
}

pub(crate) async fn a_rebalance_ends_in_balance(cluster: &Cluster, brokers: usize) -> Result<()> {
    if !cluster.is_local() {
        println!("SKIPPED: kubectl mqtt rebalance, which needs the local cluster");
        return Ok(());
    }
    // It is refused while a member still joins or leaves.
    wait::until("kubectl mqtt rebalance balances all brokers", TRAFFIC_DEADLINE, async || {
        let output = run(cluster, &["rebalance", "--rate", "50", "-o", "json"], TRAFFIC_DEADLINE).await?;
        let balance: Value = serde_json::from_str(&output)?;
        let has_all = balance["nodes"].as_array().map(Vec::len) == Some(brokers);
        Ok(seen(has_all && balance["run"]["state"] == "balanced", || output.clone()))
    })
    .await
}

pub(crate) async fn a_short_drill_passes(cluster: &Cluster) -> Result<()> {
    // The plugin would need the context of another cluster.
    if !cluster.is_local() {
        println!("SKIPPED: kubectl mqtt drill, which needs the local cluster");
        return Ok(());
    }
    drill(cluster, &["--seconds", "1"]).await?;
    wait::until("the drill has left nothing", TRAFFIC_DEADLINE, async || {
        let all = cluster.kubectl(["get", "job,pod,secret", "-n", NAMESPACE, "-o", "name"]).output().await?;
        Ok(seen(!all.contains("-drill-"), || all.clone()))
    })
    .await
}

pub(crate) async fn a_drill_outlives_a_roll_a_drain_and_a_dead_node(cluster: &Cluster) -> Result<()> {
    let installation = Installation::on(cluster);
    let restricted = ["label", "namespace", NAMESPACE, "pod-security.kubernetes.io/enforce=restricted"];
    cluster.kubectl(restricted).output().await?;
    installation.available(3, TRAFFIC_DEADLINE).await?;

    let before = installation.resource().pod_identities().await?;
    let roll = async {
        drill_node(cluster).await?;
        is_not_selected(cluster).await?;
        cluster.kubectl(["rollout", "restart", "statefulset", BROKER, "-n", NAMESPACE]).output().await?;
        wait::until("the first pod of the roll is replaced", TRAFFIC_DEADLINE, async || {
            let now = installation.resource().pod_identities().await?;
            Ok(seen(now != before, String::new))
        })
        .await?;
        installation.available(3, DRILL_DEADLINE).await?;
        let now = installation.resource().pod_identities().await?;
        ensure!(now.iter().all(|pod| !before.contains(pod)), "the roll has left pods: {now:?}");
        drill_node(cluster).await.context("the drill has ended before the roll")
    };
    tokio::try_join!(drill(cluster, &["--seconds", "75"]), roll).context("during a roll")?;

    let drain = async {
        let node = drill_node(cluster).await?;
        cluster.node("drain", &[&node]).await?;
        cluster.node("uncordon", &[&node]).await
    };
    tokio::try_join!(drill(cluster, &["--seconds", "10"]), drain).context("while its node is drained")?;
    installation.available(3, DRILL_DEADLINE).await?;

    let first = installation.pods().await?.into_iter().next().context("the broker has no pod")?;
    drill(cluster, &["--seconds", "5", "--kill", &first.name]).await?;
    let is_same = installation.pods().await?.iter().any(|pod| pod.is_same_process(&first));
    ensure!(!is_same, "{} was not killed", first.name);
    installation.available(3, DRILL_DEADLINE).await?;
    let refused = drill(cluster, &["--user", "nobody", "--password", "it's $(wrong)"]).await;
    ensure!(refused.as_ref().is_err_and(|error| error.to_string().contains("refused")), "{refused:?}");

    cluster.node("kill", &[&first.node]).await?;
    status_is_answered(cluster).await?;
    wait::until("the Service has dropped the dead node", TRAFFIC_DEADLINE, async || {
        let ready = endpoints(cluster, "[?(@.conditions.ready==true)]").await?;
        Ok(seen(!ready.contains(&first.name), || ready.clone()))
    })
    .await?;
    drill(cluster, &["--seconds", "1"]).await.context("while a node is dead")?;
    drill(cluster, &["--seconds", "1", "--pod", &format!("{BROKER}-1")]).await.context("in a broker's pod")?;
    cluster.node("start", &[&first.node]).await?;
    installation.available(3, DRILL_DEADLINE).await
}

async fn run(cluster: &Cluster, arguments: &[&str], deadline: Duration) -> Result<String> {
    let plugin = cluster.program(&root().join("charts/kubectl-mqtt").display().to_string());
    plugin.args(arguments).args(["-n", NAMESPACE]).deadline(deadline).output().await
}

/// Passes if the drill does, its standard output is JSON alone, and messages have flowed.
async fn drill(cluster: &Cluster, arguments: &[&str]) -> Result<()> {
    let output = run(cluster, &[&["drill", "-o", "json"], arguments].concat(), DRILL_DEADLINE).await?;
    let balance: Value = serde_json::from_str(&output).with_context(|| output.clone())?;
    println!("drill {arguments:?}: {balance}");
    ensure!(balance["results"][1]["acknowledged"].as_u64() > Some(2), "{balance}");
    Ok(())
}

/// Waits until the pod of a drill runs.
async fn drill_node(cluster: &Cluster) -> Result<String> {
    wait::until("the pod of the drill runs", TRAFFIC_DEADLINE, async || {
        let get =
            cluster.kubectl(["get", "pod", "-n", NAMESPACE, "-l", DRILL_PODS, "--field-selector=status.phase=Running"]);
        let node = get.args(["-o", "jsonpath={.items[*].spec.nodeName}"]).output().await?;
        Ok(if node.is_empty() { Seen::NotYet(node) } else { Seen::Yes(node) })
    })
    .await
}

async fn is_not_selected(cluster: &Cluster) -> Result<()> {
    let selected = endpoints(cluster, "[*]").await?;
    ensure!(!selected.contains("drill"), "Services select {selected}");
    let budget = ["get", "pdb", BROKER, "-n", NAMESPACE, "-o", "jsonpath={.status.currentHealthy}"];
    let healthy = cluster.kubectl(budget).output().await?;
    ensure!(healthy == "3", "the budget counts {healthy} pods");
    Ok(())
}

/// The pods behind the Service for clients.
async fn endpoints(cluster: &Cluster, filter: &str) -> Result<String> {
    let selector = format!("kubernetes.io/service-name={BROKER}");
    let path = format!("jsonpath={{.items[*].endpoints{filter}.targetRef.name}}");
    cluster.kubectl(["get", "endpointslice", "-n", NAMESPACE, "-l", &selector, "-o", &path]).output().await
}
