//! Follows the page "Bridges on Kubernetes" word for word, with the example's brokers and a PostgreSQL beside the control plane.

use std::time::Duration;

use anyhow::Result;
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::installation::{NAMESPACE, root};
use mqtt_e2e::walk::Walk;

use super::backups::PREPARATION;
use super::postgres::Postgres;

const PAGE: &str = "docs/src/bridges-on-kubernetes.md";
const BLOCK_DEADLINE: Duration = Duration::from_secs(130);

/// What the diagnosis of every failed test does not show.
const DIAGNOSIS: &str = r#"
exec 2>&1
kubectl get mqttbridge,mqq,mqttuser -n "$NAMESPACE" -o jsonpath='{range .items[*]}{.kind} {.metadata.name} {.spec} {.status}{"\n"}{end}'
kubectl get configmap/readings-bridge -n "$NAMESPACE" -o jsonpath='{.data.config\.yaml}'
kubectl logs -n "$NAMESPACE" -l app.kubernetes.io/name=mqtt-bridge --prefix --tail=40 --ignore-errors
true
"#;

pub(crate) async fn the_manual_leads_to_rows_in_a_table(cluster: &Cluster) -> Result<()> {
    let server = Postgres::start(cluster).await?;
    let walk = Walk::of(PAGE, &std::fs::read_to_string(root().join(PAGE))?);
    let preparation = format!("{PREPARATION}kubectl config set-context --current --namespace {NAMESPACE} >/dev/null");
    let bash = cluster.program("bash").env("CHECKOUT", root()).env("DATABASE_URL", &server.url);
    let followed = walk.follow(bash, &preparation, BLOCK_DEADLINE).await;
    if followed.is_err() {
        let diagnosis = cluster.program("bash").env("NAMESPACE", NAMESPACE).args(["-c", DIAGNOSIS]).output().await;
        println!("{}", diagnosis.unwrap_or_else(|error| format!("{error:#}")));
    }
    followed
}
