//! A cluster of three nodes made by `kind`, with images that Docker builds. It needs neither root nor Linux.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use serde_json::json;

use crate::command::{Program, is_installed};
use crate::installation::root;

/// The name of the cluster.
pub const NAME: &str = "mqtt-e2e";
/// Its context in the kubeconfig.
pub const CONTEXT: &str = "kind-mqtt-e2e";
/// Where this machine reaches the node port of the same number. Docker Desktop has no route to the nodes' addresses.
pub const PUBLISHED: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 31883);

/// The programs that are needed beside Docker, each with its package of conda-forge.
const TOOLS: [(&str, &str); 3] =
    [("kind", "kubernetes-kind=0.31.0"), ("kubectl", "kubernetes-client=1.34.3"), ("helm", "kubernetes-helm=4.2.0")];
const BUILD_DEADLINE: Duration = Duration::from_secs(45 * 60);
const STEP_DEADLINE: Duration = Duration::from_secs(10 * 60);

/// Installs kind, kubectl and helm from conda-forge, unless all are there.
pub async fn install() -> Result<()> {
    let is_missing = |name: &&str| !is_installed(name) && !installed(name).exists();
    let missing: Vec<&str> = TOOLS.iter().map(|(name, _)| *name).filter(is_missing).collect();
    if missing.is_empty() {
        return Ok(());
    }
    if !is_installed("micromamba") {
        bail!("{} must be installed, or micromamba to fetch them", missing.join(" and "));
    }
    Program::new("micromamba")
        .args(["create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge", "--prefix"])
        .args([prefix()])
        .args(TOOLS.map(|(_, package)| package))
        .deadline(STEP_DEADLINE)
        .shown()
        .await
}

/// A program that [`install`] has fetched, or else the one in `PATH`.
pub fn program(name: &str) -> Program {
    let path = installed(name);
    if path.exists() { Program::new(path) } else { Program::new(name) }
}

/// Builds both images with this tag, and starts a new cluster that has them.
pub async fn up(tag: &str) -> Result<()> {
    let image = |name: &str| format!("localhost/mqtt-{name}:{tag}");
    for name in ["broker", "operator"] {
        Program::new("docker")
            .args(["build", "--build-arg", "PROFILE=demo", "--tag", &image(name), "--file"])
            .args([root().join(format!("Dockerfile.{name}")), root()])
            .deadline(BUILD_DEADLINE)
            .shown()
            .await?;
    }
    // An earlier run may have left its cluster.
    down().await?;
    let mapping =
        json!({ "containerPort": PUBLISHED.port(), "hostPort": PUBLISHED.port(), "listenAddress": PUBLISHED.ip() });
    let worker = json!({ "role": "worker" });
    let config = json!({
        "kind": "Cluster", "apiVersion": "kind.x-k8s.io/v1alpha4",
        "nodes": [{ "role": "control-plane", "extraPortMappings": [mapping] }, worker, worker, worker],
    });
    let create = kind(&["create", "cluster", "--wait", "5m", "--config", "-"]).input(config.to_string());
    create.output().await.with_context(|| format!("is port {} free?", PUBLISHED.port()))?;
    kind(&["load", "docker-image", &image("broker"), &image("operator")]).output().await.map(drop)
}

/// Deletes the cluster, if there is one.
pub async fn down() -> Result<()> {
    kind(&["delete", "cluster"]).output().await.map(drop)
}

fn kind(arguments: &[&str]) -> Program {
    program("kind").args(arguments).args(["--name", NAME]).deadline(STEP_DEADLINE)
}

fn prefix() -> PathBuf {
    root().join("target/kind")
}

fn installed(name: &str) -> PathBuf {
    prefix().join("bin").join(name)
}
