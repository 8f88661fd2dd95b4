//! A namespace for other resources than the example, with the strictest pod security. No test finds it at its start;
//! those that check for leftovers delete it themselves.

use std::time::Duration;

use anyhow::{Context, Result};
use mqtt_e2e::cluster::Cluster;
use serde_json::{Value, json};

/// The name of the namespace.
pub(crate) const SIDE: &str = "mqtt-side";
/// How long the deletion of the namespace may take.
pub(crate) const GONE_DEADLINE: Duration = Duration::from_secs(90);

/// A small resource with these additional settings.
pub(crate) fn small(further: Value) -> Value {
    let mut spec = json!({
        "replicas": 1, "persistence": { "size": "64Mi", "deletionPolicy": "Delete" },
        "resources": { "requests": { "cpu": "20m", "memory": "32Mi" } },
    });
    if let (Some(spec), Value::Object(further)) = (spec.as_object_mut(), further) {
        spec.extend(further);
    }
    spec
}

/// Creates the namespace, unless it exists.
pub(crate) async fn make(cluster: &Cluster) -> Result<()> {
    if cluster.kubectl(["get", "namespace", SIDE]).output().await.is_err() {
        cluster.kubectl(["create", "namespace", SIDE]).output().await?;
        // Pods with unnecessary privileges are refused.
        let strict = ["label", "namespace", SIDE, "pod-security.kubernetes.io/enforce=restricted"];
        cluster.kubectl(strict).output().await?;
    }
    Ok(())
}

/// Deletes the namespace with everything in it.
pub(crate) async fn delete(cluster: &Cluster) -> Result<()> {
    let delete = ["delete", "namespace", SIDE, "--ignore-not-found"];
    cluster.kubectl(delete).deadline(GONE_DEADLINE).output().await.context("the namespace must go").map(drop)
}
