//! What Kubernetes, another resource or a kind that is removed does to an `MqttBroker`: the status names it, and everything else goes on.

use std::time::Duration;

use anyhow::{Result, ensure};
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::command::Program;
use mqtt_e2e::installation::{BROKER, Installation, NAMESPACE};
use mqtt_e2e::resource::Resource;
use mqtt_e2e::wait::{self, Seen, seen};
use serde_json::json;

use super::TRAFFIC_DEADLINE;
use super::install::define_pod_monitors;
use super::side::{self, SIDE, small};

/// The StatefulSet's controller tries again less and less often.
const QUOTA_DEADLINE: Duration = Duration::from_secs(90);
/// So deep that a JSON parser with a limit gives up.
const LEVELS: usize = 140;

pub(crate) async fn a_quota_is_named_and_stops_no_broker_that_runs(cluster: &Cluster) -> Result<()> {
    side::make(cluster).await?;
    let broker = Resource::named(cluster, SIDE, "many");
    broker.apply(&small(json!({}))).await?;
    broker.available(1, TRAFFIC_DEADLINE).await?;
    let pods = cluster.kubectl(["get", "pod", "-n", SIDE, "-o", "name"]).output().await?.lines().count();
    let quota = ["quota", "few", "-n", SIDE];
    cluster.kubectl(["create"]).args(quota).args([&format!("--hard=pods={pods}")]).output().await?;

    broker.patch(&json!({ "replicas": 3 })).await?;
    let words = broker.says("Degraded", "True", "QuotaExceeded", TRAFFIC_DEADLINE).await?;
    for part in ["many-", "exceeded quota: few", "raise the ResourceQuota"] {
        ensure!(words.contains(part), "the condition does not say {part}: {words}");
    }
    broker.says("Available", "True", "BrokersReady", TRAFFIC_DEADLINE).await?;

    cluster.kubectl(["delete"]).args(quota).output().await?;
    broker.available(3, QUOTA_DEADLINE).await?;
    broker.delete(side::GONE_DEADLINE).await
}

/// Another release is its Lease and its name at a StatefulSet.
pub(crate) async fn what_another_operator_looks_after_is_left_alone(cluster: &Cluster) -> Result<()> {
    side::make(cluster).await?;
    let broker = Resource::named(cluster, SIDE, "shared");
    broker.apply(&small(json!({}))).await?;
    broker.available(1, TRAFFIC_DEADLINE).await?;
    let renewed = Program::new("date").args(["-u", "-d", "10 minutes", "+%FT%T.000000Z"]).output().await?;
    let lease = json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": { "name": "other", "namespace": SIDE },
        "spec": { "holderIdentity": "other-0", "renewTime": renewed.trim() },
    });
    cluster.kubectl(["create", "-f", "-"]).input(lease.to_string()).output().await?;
    let mark = format!("mqttbroker.dev/operator={SIDE}/other");
    cluster.kubectl(["annotate", "statefulset", "shared", "-n", SIDE, "--overwrite", &mark]).output().await?;

    let label = async |value: &str| broker.patch(&json!({ "service": { "labels": { "seen": value } } })).await;
    let labelled = async || -> Result<bool> {
        let services = broker.owned("service").await?;
        Ok(services.iter().any(|service| service["metadata"]["labels"]["seen"].is_string()))
    };
    label("one").await?;
    wait::until("this operator says that another one looks after it", TRAFFIC_DEADLINE, async || {
        let about = "involvedObject.name=shared,reason=OtherOperator";
        let events = ["get", "events", "-n", SIDE, "-o", "name", "--field-selector", about];
        let told = cluster.kubectl(events).output().await?;
        Ok(seen(!told.trim().is_empty(), || "no Event".to_owned()))
    })
    .await?;
    ensure!(!labelled().await?, "it has changed what belongs to another operator");

    cluster.kubectl(["delete", "lease", "other", "-n", SIDE]).output().await?;
    label("two").await?;
    wait::until("it takes over when the other one is gone", TRAFFIC_DEADLINE, async || {
        Ok(seen(labelled().await?, || "the Service is as before".to_owned()))
    })
    .await?;
    broker.delete(side::GONE_DEADLINE).await
}

pub(crate) async fn a_resource_that_cannot_be_read_stops_no_other(cluster: &Cluster) -> Result<()> {
    side::make(cluster).await?;
    let config = format!("{}1{}", "{\"a\":".repeat(LEVELS), "}".repeat(LEVELS));
    let deep = format!(
        r#"{{"apiVersion":"mqttbroker.dev/v1alpha1","kind":"MqttBroker","metadata":{{"name":"deep","namespace":"{SIDE}"}},"spec":{{"config":{config}}}}}"#
    );
    cluster.kubectl(["create", "-f", "-"]).input(deep).output().await?;
    // Not as JSON, which these tests could not read either.
    let path = r#"jsonpath={range .status.conditions[?(@.type=="Degraded")]}{.reason}: {.message}{end}"#;
    let words = wait::until("the status says why it can't be read", TRAFFIC_DEADLINE, async || {
        let said = cluster.kubectl(["get", "mqb", "deep", "-n", SIDE, "-o", path]).output().await?;
        Ok(if said.starts_with("Unreadable") { Seen::Yes(said) } else { Seen::NotYet(said) })
    })
    .await?;
    ensure!(words.contains("spec.config is nested too deep"), "{words}");

    let other = Resource::named(cluster, SIDE, "other");
    other.apply(&small(json!({}))).await?;
    other.available(1, TRAFFIC_DEADLINE).await?;
    for name in ["deep", "other"] {
        cluster.kubectl(["delete", "mqb", name, "-n", SIDE]).deadline(side::GONE_DEADLINE).output().await?;
    }
    Ok(())
}

/// Prometheus' operator is uninstalled, and installed again.
pub(crate) async fn a_kind_that_is_removed_stops_nothing(cluster: &Cluster) -> Result<()> {
    let broker = Installation::on(cluster).resource();
    let one = async |kind: &str| {
        wait::until(&format!("one {kind}"), TRAFFIC_DEADLINE, async || {
            let found = broker.owned(kind).await?.len();
            Ok(seen(found == 1, || format!("{found}")))
        })
        .await
    };
    define_pod_monitors(cluster).await?;
    broker.patch(&json!({ "monitoring": { "enabled": true } })).await?;
    one("podmonitor").await?;

    cluster.kubectl(["delete", "crd", "podmonitors.monitoring.coreos.com"]).output().await?;
    cluster.kubectl(["delete", "networkpolicy", BROKER, "-n", NAMESPACE]).output().await?;
    one("networkpolicy").await?;
    broker.says("Degraded", "False", "AsExpected", TRAFFIC_DEADLINE).await?;

    define_pod_monitors(cluster).await?;
    one("podmonitor").await
}
