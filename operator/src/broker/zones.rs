//! Gives each pod the zone of its node. Kubernetes does so itself only from 1.35 on, and brokers have no right to read nodes.
//!
//! The zone becomes an annotation of the pod, which its broker waits for in a file of the downward API. That is why this runs beside
//! the reconciles, which may be waiting for brokers that do not answer, and why a pod is also told that there is no zone.

use std::sync::Arc;

use k8s_openapi::api::core::v1::{Node, Pod};
use kube::{
    Api, Client, ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::json;
use tokio::sync::Notify;

use crate::{
    broker::{
        names::{ZONE_ANNOTATION, ZONE_LABEL, ZONE_VOLUME},
        observe::is_ready,
    },
    controller::Context,
    kubernetes::api_error,
    telemetry::Metrics,
};

/// Stands for an unknown zone, since the file of an empty annotation looks like that of a missing one. No label has this value.
const NO_ZONE: &str = "-";

/// Annotates the pods that wait for their zone, whenever a pod has changed. Never returns.
pub(crate) async fn follow(pods_changed: &Notify, may_read_nodes: bool, context: &Context) {
    loop {
        pods_changed.notified().await;
        annotate_all(&context.caches.pods.state(), may_read_nodes, &context.client, &context.metrics).await;
    }
}

async fn annotate_all(pods: &[Arc<Pod>], may_read_nodes: bool, client: &Client, metrics: &Metrics) {
    for pod in pods {
        let Some(node) = node_of_waiting(pod) else { continue };
        match annotate(pod, may_read_nodes.then_some(node), client).await {
            Ok(()) => metrics.wrote("Pod"),
            // A pod that starts changes several times, and each change is another attempt.
            Err(error) => {
                let (name, namespace, error) = (pod.name_any(), pod.namespace(), api_error::in_words(&error));
                tracing::info!(name, namespace, error, "cannot give the pod the zone of its node");
            }
        }
    }
}

/// The node of a pod whose broker is still to read its zone. A ready broker has started, and reads it no more.
fn node_of_waiting(pod: &Pod) -> Option<&str> {
    let spec = pod.spec.as_ref()?;
    let waits = spec.volumes.iter().flatten().any(|volume| volume.name == ZONE_VOLUME)
        && !pod.annotations().contains_key(ZONE_ANNOTATION)
        && pod.metadata.deletion_timestamp.is_none()
        && !is_ready(pod);
    spec.node_name.as_deref().filter(|_| waits)
}

async fn annotate(pod: &Pod, node: Option<&str>, client: &Client) -> Result<(), kube::Error> {
    let zone = match node {
        Some(node) => zone_of(node, client).await?,
        None => None,
    };
    // With the uid, the API server refuses the patch for a successor of the same name, which may be on another node.
    let annotations = json!({ ZONE_ANNOTATION: zone.as_deref().unwrap_or(NO_ZONE) });
    let patch = json!({ "metadata": { "uid": pod.uid(), "annotations": annotations } });
    let pods: Api<Pod> = Api::namespaced(client.clone(), &pod.namespace().unwrap_or_default());
    pods.patch(&pod.name_any(), &PatchParams::default(), &Patch::Merge(&patch)).await.map(drop)
}

async fn zone_of(node: &str, client: &Client) -> Result<Option<String>, kube::Error> {
    match Api::<Node>::all(client.clone()).get_metadata(node).await {
        Ok(node) => Ok(node.labels().get(ZONE_LABEL).filter(|zone| !zone.is_empty()).cloned()),
        Err(kube::Error::Api(status)) if status.code == 403 || status.code == 404 => {
            tracing::debug!(node, code = status.code, "cannot read the node, so its zone is unknown");
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::fixtures::{ApiServer, Fault, pod};

    const POD: &str = "/api/v1/namespaces/ns/pods/mqtt-0";
    const NODE: &str = "/api/v1/nodes/n";

    /// An API server with a node that has these labels, and a pod that has just been scheduled there.
    fn scheduled(labels: &Value) -> (ApiServer, Client) {
        let (server, client) = ApiServer::start();
        server.insert(NODE, json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n", "labels": labels}}));
        let mut pod = json!(*pod(0, false, "hash"));
        pod["spec"]["nodeName"] = json!("n");
        pod["spec"]["volumes"] = json!([{ "name": ZONE_VOLUME }]);
        server.insert(POD, pod);
        (server, client)
    }

    /// The annotation of the pod after one pass.
    async fn pass(server: &ApiServer, client: &Client, may_read_nodes: bool) -> Value {
        let pod = Arc::new(serde_json::from_value(server.get(POD).unwrap()).unwrap());
        annotate_all(&[pod], may_read_nodes, client, &Metrics::default()).await;
        server.get(POD).unwrap()["metadata"]["annotations"][ZONE_ANNOTATION].clone()
    }

    #[tokio::test]
    async fn a_pod_gets_the_zone_of_its_node_once() {
        let (server, client) = scheduled(&json!({ ZONE_LABEL: "a" }));
        assert_eq!(pass(&server, &client, true).await, "a");
        assert_eq!(server.take_requests().len(), 2);
        pass(&server, &client, true).await;
        assert_eq!(server.take_requests(), []);
    }

    #[tokio::test]
    async fn a_pod_is_told_that_its_zone_is_unknown() {
        for labels in [json!({}), json!({ ZONE_LABEL: "" })] {
            let (server, client) = scheduled(&labels);
            assert_eq!(pass(&server, &client, true).await, NO_ZONE, "{labels}");
        }
        let (server, client) = scheduled(&json!({ ZONE_LABEL: "a" }));
        server.hide(NODE);
        assert_eq!(pass(&server, &client, true).await, NO_ZONE, "the role has no right to read nodes");

        let (server, client) = scheduled(&json!({ ZONE_LABEL: "a" }));
        assert_eq!(pass(&server, &client, false).await, NO_ZONE);
        assert!(server.take_requests().iter().all(|(_, path)| path == POD), "an operator of some namespaces asks");
    }

    #[tokio::test]
    async fn a_failed_request_is_not_taken_for_an_unknown_zone() {
        let (server, client) = scheduled(&json!({ ZONE_LABEL: "a" }));
        let mut faults = [Fault::Refused].into_iter();
        server.fail_when(move || faults.next());
        assert_eq!(pass(&server, &client, true).await, Value::Null);
        assert_eq!(pass(&server, &client, true).await, "a");
    }

    #[tokio::test]
    async fn pods_that_do_not_wait_cause_no_request() {
        let changes: [fn(&mut Value); 4] = [
            |pod| pod["spec"]["nodeName"] = Value::Null,
            |pod| pod["spec"]["volumes"] = json!([]),
            |pod| pod["status"]["conditions"][0]["status"] = json!("True"),
            |pod| pod["metadata"]["deletionTimestamp"] = json!("2026-03-01T12:00:00Z"),
        ];
        for change in changes {
            let (server, client) = scheduled(&json!({ ZONE_LABEL: "a" }));
            server.change(POD, change);
            assert_eq!(pass(&server, &client, true).await, Value::Null);
            assert_eq!(server.take_requests(), []);
        }
    }
}
