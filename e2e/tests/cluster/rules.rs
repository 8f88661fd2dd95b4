//! Sends the rules of the resource to the real API server: the same table as in the operator's own tests.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use mqtt_e2e::cluster::Cluster;
use mqtt_test_support::rules::{self, Example};
use serde_json::{Value, json};

/// The namespace of the examples.
pub(crate) const NAMESPACE: &str = "mqtt-rules";
const NAMESPACE_DEADLINE: Duration = Duration::from_secs(150);
/// How often a change is tried while the operator writes the status of the resource.
const ATTEMPTS_MAX: usize = 10;

pub(crate) async fn the_api_server_keeps_each_rule(cluster: &Cluster) -> Result<()> {
    let cases = rules::cases()?;
    ensure!(cases.len() >= 20, "only {} rules", cases.len());
    cluster.kubectl(["create", "namespace", NAMESPACE]).output().await?;
    for (number, case) in cases.iter().enumerate() {
        let accepted = verdict(cluster, &case.accepts, &format!("accepted-{number}")).await;
        accepted.with_context(|| format!("{}: must be accepted", case.rule))?;
        let Err(refusal) = verdict(cluster, &case.rejects, &format!("rejected-{number}")).await else {
            anyhow::bail!("{}: was accepted", case.rule);
        };
        ensure!(format!("{refusal:#}").contains(&case.says), "{}: {refusal:#}", case.rule);
    }
    println!("{} rules, each with something accepted and something rejected", cases.len());
    let delete = ["delete", "namespace", NAMESPACE];
    cluster.kubectl(delete).deadline(NAMESPACE_DEADLINE).output().await.map(drop)
}

/// The API server's verdict on an example, which is not stored. The previous version is stored, so that it can be
/// changed.
async fn verdict(cluster: &Cluster, example: &Example, name: &str) -> Result<()> {
    let resource = |spec: &Value| {
        json!({
            "apiVersion": "mqttbroker.dev/v1alpha1", "kind": "MqttBroker", "spec": spec,
            "metadata": {
                "name": example.name.as_deref().unwrap_or(name), "namespace": NAMESPACE,
                // Only the verdict is needed, no pods.
                "annotations": { "mqttbroker.dev/paused": "true" },
            },
        })
        .to_string()
    };
    let ask = match &example.before {
        None => ["create", "--dry-run=server", "-f", "-"],
        Some(before) => {
            cluster.kubectl(["create", "-f", "-"]).input(resource(before)).output().await.context("what was before")?;
            if let Some(status) = &example.status {
                let patch = json!({ "status": status }).to_string();
                let name = example.name.as_deref().unwrap_or(name);
                let args =
                    ["patch", "mqb", name, "-n", NAMESPACE, "--subresource=status", "--type=merge", "-p", &patch];
                cluster.kubectl(args).output().await.context("the status")?;
            }
            ["replace", "--dry-run=server", "-f", "-"]
        }
    };
    // `kubectl replace` reads the resource version first, and a conflict is no verdict.
    for _ in 0..ATTEMPTS_MAX {
        match cluster.kubectl(ask).input(resource(&example.spec)).output().await {
            Err(error) if error.to_string().contains("the object has been modified") => {}
            verdict => return verdict.map(drop),
        }
    }
    anyhow::bail!("the resource has changed during each of {ATTEMPTS_MAX} attempts")
}
