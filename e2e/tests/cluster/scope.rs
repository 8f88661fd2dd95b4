//! What an operator reads: only its own objects, in the namespaces that it manages.

use std::time::Duration;

use anyhow::{Result, ensure};
use mqtt_e2e::audit::{Audit, Request};
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::installation::{Installation, NAMESPACE, OPERATOR_NAMESPACE};
use mqtt_e2e::resource::Resource;
use mqtt_e2e::wait::{self, seen};
use serde_json::json;

use super::TRAFFIC_DEADLINE;
use super::bulk;
use super::install::define_pod_monitors;
use super::side::{self, SIDE, small};

const FOREIGN: &str = "mqtt-foreign";
const FOREIGN_SECRETS: usize = 5_000;
const FOREIGN_SECRET_BYTES: usize = 2_048;
/// The Secrets are more than twice as large.
const GROWTH_KIB_MAX: u64 = 8 * 1024;
const ROLLOUT_DEADLINE: Duration = Duration::from_secs(110);

pub(crate) async fn foreign_secrets_cost_no_memory(cluster: &Cluster) -> Result<()> {
    define_pod_monitors(cluster).await?;
    let before = bulk::memory_of("mqtt-operator")?;
    make_foreign_secrets(cluster).await?;
    // The restarted operators list everything again.
    for verb in [&["restart"][..], &["status", "--timeout=100s"]] {
        let rollout = cluster.kubectl(["rollout"]).args(verb);
        let deployment = ["deployment/mqtt-operator", "-n", OPERATOR_NAMESPACE];
        rollout.args(deployment).deadline(ROLLOUT_DEADLINE).output().await?;
    }
    works(cluster).await?;
    let after = bulk::memory_of("mqtt-operator")?;
    println!("an operator's memory: {before} KiB, with {FOREIGN_SECRETS} foreign Secrets {after} KiB");
    ensure!(after < before + GROWTH_KIB_MAX, "from {before} KiB to {after} KiB: it holds what is not its own");
    cluster.kubectl(["delete", "namespace", FOREIGN, "--wait=false"]).output().await.map(drop)
}

async fn make_foreign_secrets(cluster: &Cluster) -> Result<()> {
    cluster.kubectl(["create", "namespace", FOREIGN]).output().await?;
    let filling = "x".repeat(FOREIGN_SECRET_BYTES);
    let secrets = (0..FOREIGN_SECRETS).map(|number| {
        json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": { "name": format!("foreign-{number}") },
            "stringData": { "filling": filling },
        })
    });
    bulk::create(cluster, &format!("api/v1/namespaces/{FOREIGN}/secrets"), secrets).await
}

/// Installs the operator anew for one namespace, then for two, and uninstalls it.
pub(crate) async fn an_operator_looks_where_it_was_told(cluster: &Cluster) -> Result<()> {
    let installation = Installation::on(cluster);
    let before = installation.resource().pod_identities().await?;
    installation.uninstall_operator().await?;
    define_pod_monitors(cluster).await?;
    side::make(cluster).await?;
    let elsewhere = Resource::named(cluster, SIDE, "elsewhere");
    elsewhere.apply(&small(json!({}))).await?;
    let audit = Audit::from_now(cluster).await?;

    installation.install_operator_with(&[&format!("watchNamespaces={{{NAMESPACE}}}")]).await?;
    let cluster_wide = cluster.kubectl(["get", "clusterrole", "mqtt-operator"]).output().await;
    ensure!(cluster_wide.is_err(), "for one namespace it has a right in all of them");
    works(cluster).await?;
    let status = elsewhere.get().await?["status"].clone();
    ensure!(status["observedGeneration"] == -1, "it has looked where it was not told to: {status}");

    let two = format!("watchNamespaces={{{NAMESPACE},{SIDE}}}");
    installation.install_operator_with(&[&two]).await?;
    elsewhere.available(1, TRAFFIC_DEADLINE).await?;
    works(cluster).await?;
    let user = installation.operator_user().await?;
    let requests = audit.requests_of(&user)?;
    let mut refused = Vec::new();
    for request in requests.iter().filter(|request| request.code == 403) {
        // A permission takes effect a moment after it is granted; one that is really missing is still missing now.
        if request.is_refused_owner() || !is_permitted(cluster, &user, request).await {
            refused.push(format!("{request}: {}", request.message));
        }
    }
    ensure!(!requests.is_empty() && refused.is_empty(), "of {} requests were refused: {refused:?}", requests.len());
    ensure!(installation.resource().pod_identities().await? == before, "another operator must not restart a broker");
    installation.uninstall_operator().await
}

async fn is_permitted(cluster: &Cluster, user: &str, request: &Request) -> bool {
    let path = request.object.split('?').next().unwrap_or_default();
    let Some((_, within)) = path.split_once("/namespaces/") else { return false };
    let (resource, subresource) = request.resource.split_once('/').unwrap_or((&request.resource, ""));
    let mut parts = within.split('/');
    let attributes = json!({
        "verb": request.verb, "group": request.group, "resource": resource, "subresource": subresource,
        "namespace": parts.next(), "name": parts.nth(1).unwrap_or_default(),
    });
    let review = json!({
        "apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview",
        "spec": { "user": user, "resourceAttributes": attributes },
    });
    let create = cluster.kubectl(["create", "-f", "-", "-o", "jsonpath={.status.allowed}"]);
    create.input(review.to_string()).output().await.is_ok_and(|allowed| allowed == "true")
}

/// Waits until the operator has applied a change of the example that restarts nothing. Needs the kind PodMonitor.
async fn works(cluster: &Cluster) -> Result<()> {
    let broker = Installation::on(cluster).resource();
    let interval = broker.get().await?["spec"]["monitoring"]["interval"].clone();
    let other = if interval == "31s" { "32s" } else { "31s" };
    broker.patch(&json!({ "monitoring": { "enabled": true, "interval": other } })).await?;
    wait::until("the operator works", TRAFFIC_DEADLINE, async || {
        let monitors = broker.owned("podmonitor").await?;
        let set = monitors.first().map(|monitor| monitor["spec"]["podMetricsEndpoints"][0]["interval"].clone());
        Ok(seen(set.as_ref().is_some_and(|set| set == other), || format!("{set:?}")))
    })
    .await
}
