//! A Deployment of `mosquitto_sub` whose pods are members of a queue's group. Each writes its jobs to a file that outlives it.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::command::Program;
use mqtt_e2e::installation::root;
use mqtt_e2e::service::Endpoint;
use mqtt_e2e::wait::{self, Seen};
use serde_json::{Value, json};

use super::TRAFFIC_DEADLINE;
use super::side::SIDE;

/// The name of the Deployment and of its group, as in the chart's examples.
const NAME: &str = "workers";
/// An image may have to be compiled.
pub(crate) const IMAGE_DEADLINE: Duration = Duration::from_secs(45 * 60);

/// The Deployment.
pub(crate) struct Workers<'a> {
    cluster: &'a Cluster,
    /// Their volume on this machine.
    folder: PathBuf,
}

/// Builds an image with `e2e/workload-image`, and loads it into all nodes.
pub(crate) async fn load_image(cluster: &Cluster, name: &str) -> Result<()> {
    let archive =
        Program::new(root().join("e2e/workload-image")).args([name]).deadline(IMAGE_DEADLINE).output().await?;
    for node in ["node1", "node2", "node3"] {
        cluster.node("import", &[node, archive.trim()]).await?;
    }
    Ok(())
}

impl<'a> Workers<'a> {
    /// Makes the Deployment, without pods.
    pub(crate) async fn make(cluster: &'a Cluster, broker: &Endpoint) -> Result<Self> {
        load_image(cluster, "worker").await?;
        let claim = json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": { "name": NAME },
            "spec": { "storageClassName": "shared", "accessModes": ["ReadWriteMany"], "resources": { "requests": { "storage": "64Mi" } } },
        });
        let list = json!({ "apiVersion": "v1", "kind": "List", "items": [claim, deployment(broker)] });
        cluster.kubectl(["apply", "-n", SIDE, "-f", "-"]).input(list.to_string()).output().await?;
        let volume = wait::until("the workers have a volume", TRAFFIC_DEADLINE, async || {
            let name =
                cluster.kubectl(["get", "pvc", NAME, "-n", SIDE, "-o", "jsonpath={.spec.volumeName}"]).output().await?;
            Ok(if name.is_empty() { Seen::NotYet("the claim is not bound".to_owned()) } else { Seen::Yes(name) })
        })
        .await?;
        let folder = cluster.kubectl(["get", "pv", &volume, "-o", "jsonpath={.spec.hostPath.path}"]).output().await?;
        Ok(Self { cluster, folder: folder.into() })
    }

    pub(crate) async fn scale(&self, replicas: u64) -> Result<()> {
        let scale = ["scale", "deployment", NAME, "-n", SIDE, &format!("--replicas={replicas}")];
        self.cluster.kubectl(scale).output().await.map(drop)
    }

    /// The number of their pods, also those that end.
    pub(crate) async fn pods(&self) -> Result<usize> {
        let get = ["get", "pod", "-n", SIDE, "-l", &format!("app={NAME}"), "-o", "name"];
        Ok(self.cluster.kubectl(get).output().await?.lines().count())
    }

    /// The number of pods that have had a job.
    pub(crate) fn busy(&self) -> Result<usize> {
        Ok(self.files()?.iter().filter(|text| !text.is_empty()).count())
    }

    /// The numbers of the jobs that have arrived, and how many lines there are of them.
    pub(crate) fn jobs(&self) -> Result<(BTreeSet<usize>, usize)> {
        let files = self.files()?;
        // The last line may be incomplete.
        let lines = files.iter().flat_map(|text| text.split_inclusive('\n')).filter_map(|line| line.strip_suffix('\n'));
        let jobs = lines.map(|line| line.parse().with_context(|| format!("a worker has got {line:?}")));
        let jobs: Vec<usize> = jobs.collect::<Result<_>>()?;
        Ok((jobs.iter().copied().collect(), jobs.len()))
    }

    fn files(&self) -> Result<Vec<String>> {
        std::fs::read_dir(&self.folder)?.map(|entry| Ok(std::fs::read_to_string(entry?.path())?)).collect()
    }
}

fn deployment(broker: &Endpoint) -> Value {
    let script = r#"exec mosquitto_sub -V mqttv311 -q 1 -k 5 -i "$HOSTNAME" "$@" >>"/done/$HOSTNAME""#;
    let filter = format!("$share/{NAME}/jobs/#");
    let container = json!({
        "name": "worker", "image": "localhost/worker:dev", "imagePullPolicy": "Never",
        "command": ["/bin/sh", "-c", script, "sh", "-t", filter], "args": broker.arguments(),
        "volumeMounts": [{ "name": "done", "mountPath": "/done" }],
        "securityContext": { "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] } },
    });
    let pod = json!({
        "containers": [container], "terminationGracePeriodSeconds": 5,
        "volumes": [{ "name": "done", "persistentVolumeClaim": { "claimName": NAME } }],
        "securityContext": { "runAsNonRoot": true, "seccompProfile": { "type": "RuntimeDefault" } },
    });
    let labels = json!({ "app": NAME });
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": NAME },
        "spec": { "replicas": 0, "selector": { "matchLabels": labels }, "template": { "metadata": { "labels": labels }, "spec": pod } },
    })
}
