//! The output of `kubectl` for a resource, and the defaults that the API server sets in the README's example.

use anyhow::{Context, Result, ensure};
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::documents::{Block, blocks};
use mqtt_e2e::installation::{BROKER, Installation, NAMESPACE, root};
use mqtt_e2e::wait::{self, Seen};
use serde_json::{Value, json};

use super::TRAFFIC_DEADLINE;

/// The Events while the example grew to five brokers and shrank to three.
const TOLD: [&str; 8] =
    ["Created", "Founded", "Available", "FailoverReady", "ScalingOut", "MemberLeaving", "ScalingIn", "ClaimDeleted"];

pub(crate) async fn kubectl_tells_the_truth(cluster: &Cluster) -> Result<()> {
    let installation = Installation::on(cluster);
    for replicas in [5, 3] {
        installation.scale(replicas).await?;
        installation.available(replicas, 3 * TRAFFIC_DEADLINE).await?;
        super::plugin::a_rebalance_ends_in_balance(cluster, replicas as usize).await?;
    }
    installation.resource().says("Progressing", "False", "Settled", TRAFFIC_DEADLINE).await?;
    let wait = ["wait", "mqb", BROKER, "-n", NAMESPACE, "--for=condition=Available", "--timeout=20s"];
    cluster.kubectl(wait).output().await?;
    let table = installation.get().await?;
    // Columns are three spaces apart, and words within one a single space.
    let mut rows =
        table.lines().map(|line| line.split("  ").map(str::trim).filter(|one| !one.is_empty()).collect::<Vec<_>>());
    let (head, row) = rows.next().zip(rows.next()).context("kubectl shows no resource")?;
    let columns = [
        "NAME",
        "REPLICAS",
        "READY",
        "FAILOVER",
        "SURVIVES",
        "CONNECTIONS",
        "VERSION",
        "CLUSTER-VERSION",
        "AGE",
        "STATUS",
        "HEALTH",
    ];
    ensure!(head == columns, "the columns are {head:?}");
    ensure!(
        row.starts_with(&[BROKER, "3", "3", "True", "1 node, 1 zone"]) && row.len() == columns.len(),
        "the row is {row:?}"
    );
    autoscalers_find_the_pods(cluster, &installation).await?;
    // Claims are deleted after the status has counted three brokers.
    let told = async || events_tell_what_happened(cluster).await.map(Seen::Yes);
    wait::until("Events tell what happened", TRAFFIC_DEADLINE, told).await?;
    super::plugin::a_short_drill_passes(cluster).await?;
    the_example_of_the_readme_gets_its_defaults(cluster).await?;
    commands_of_the_documentation_are_accepted(cluster).await
}

/// The selector in `/scale` matches the brokers' pods and no others.
async fn autoscalers_find_the_pods(cluster: &Cluster, installation: &Installation<'_>) -> Result<()> {
    let path = format!("/apis/mqttbroker.dev/v1alpha1/namespaces/{NAMESPACE}/mqttbrokers/{BROKER}/scale");
    let scale: Value = serde_json::from_str(&cluster.kubectl(["get", "--raw", &path]).output().await?)?;
    ensure!(scale["spec"]["replicas"] == 3 && scale["status"]["replicas"] == 3, "{scale}");
    let selector = scale["status"]["selector"].as_str().context("/scale has no selector")?;
    let found = cluster.kubectl(["get", "pod", "-n", NAMESPACE, "-o", "name", "-l", selector]).output().await?;
    let mut pods: Vec<String> = installation.pods().await?.iter().map(|pod| format!("pod/{}", pod.name)).collect();
    pods.sort();
    ensure!(pods.len() == 3 && found.lines().eq(&pods), "by {selector} are found {found:?}, there are {pods:?}");
    Ok(())
}

async fn events_tell_what_happened(cluster: &Cluster) -> Result<()> {
    let list = cluster.kubectl(["get", "events.events.k8s.io", "-n", NAMESPACE, "-o", "json"]).output().await?;
    let list: Value = serde_json::from_str(&list)?;
    let about = |event: &&Value| event["regarding"]["kind"] == "MqttBroker" && event["regarding"]["name"] == BROKER;
    let told: Vec<&str> =
        list["items"].as_array().into_iter().flatten().filter(about).filter_map(|one| one["reason"].as_str()).collect();
    let missing: Vec<_> = TOLD.iter().filter(|reason| !told.contains(reason)).collect();
    ensure!(missing.is_empty(), "nothing was told of {missing:?}, only of {told:?}");
    Ok(())
}

/// The API server accepts it unchanged, and the schema adds the missing values.
async fn the_example_of_the_readme_gets_its_defaults(cluster: &Cluster) -> Result<()> {
    let readme = std::fs::read_to_string(root().join("README.md"))?;
    let example = readme.split("```yaml\n").nth(1).and_then(|rest| rest.split("```").next());
    let example = example.context("the README has no example")?;
    let ask = ["create", "--dry-run=server", "-n", "default", "-o", "json", "-f", "-"];
    let made = cluster.kubectl(ask).input(example.to_owned()).output().await.context("the README's example")?;
    let made: Value = serde_json::from_str(&made)?;
    let autoscaler = root().join("charts/mqtt-operator/examples/autoscaler.yaml").display().to_string();
    let ask = ["create", "--dry-run=server", "-n", "default", "-f", &autoscaler];
    cluster.kubectl(ask).output().await.context("the example of an autoscaler")?;
    let defaults = [
        ("imagePullPolicy", json!("IfNotPresent")),
        ("listeners", json!([{ "name": "mqtt", "type": "mqtt" }])),
        ("service/type", json!("ClusterIP")),
        ("replication", json!({ "shards": 16 })),
        ("persistence", json!({ "size": "1Gi", "deletionPolicy": "Retain" })),
        ("podDisruptionBudget/enabled", json!(true)),
        ("monitoring/enabled", json!(true)),
    ];
    for (field, default) in defaults {
        let is = made["spec"].pointer(&format!("/{field}"));
        ensure!(is == Some(&default), "spec.{field} is {is:?} where nothing is written, not {default}");
    }
    Ok(())
}

/// The documentation's commands for users with a cluster: commands that only read are run unchanged, installations are
/// rendered, and objects are sent to the API server without being stored.
async fn commands_of_the_documentation_are_accepted(cluster: &Cluster) -> Result<()> {
    for page in ["README.md", "docs/src/getting-started.md"] {
        let text = std::fs::read_to_string(root().join(page))?;
        let example = text.split("```yaml\n").nth(1).and_then(|rest| rest.split("```").next()).unwrap_or_default();
        for Block { tag, text, .. } in blocks(&text) {
            if tag != "cluster" {
                continue;
            }
            let commands = text.replace("\\\n", " ").replace("$REGISTRY", "registry.example");
            for command in commands.lines() {
                let words: Vec<&str> = command.split_whitespace().collect();
                let accepted = match words[..] {
                    ["helm", "install", name, chart, ref more @ ..] => {
                        let chart = root().join(chart).display().to_string();
                        let more = more.iter().filter(|word| **word != "--create-namespace").copied();
                        cluster.helm(["template", name, &chart].into_iter().chain(more)).output().await
                    }
                    ["kubectl", "apply", "-f", "broker.yaml"] => {
                        let ask = ["apply", "--dry-run=server", "-n", "default", "-f", "-"];
                        cluster.kubectl(ask).input(example.to_owned()).output().await
                    }
                    ["kubectl", verb @ ("get" | "wait"), ref more @ ..] => {
                        cluster.kubectl([verb, "-n", NAMESPACE].into_iter().chain(more.iter().copied())).output().await
                    }
                    _ => {
                        println!("ONLY PARSED, not run: {page}: {command}");
                        continue;
                    }
                };
                accepted.with_context(|| format!("{page}: {command}"))?;
            }
        }
    }
    Ok(())
}
