//! What each kind of cluster needs from this machine, checked before anything is installed or compiled for it.

use std::path::Path;

use anyhow::{Context, Result, ensure};

use crate::cluster::Place;
use crate::command::{Program, is_installed};

/// Fails with the first requirement that this machine does not meet.
pub async fn check(place: Place) -> Result<()> {
    match place {
        Place::Local => {
            ensure!(Path::new("/etc/debian_version").exists(), "it needs Debian or Ubuntu for its packages");
            ensure!(Program::new("id").args(["-u"]).output().await?.trim() == "0", "it needs root");
            let unshare = Program::new("unshare").args(["--net", "--mount", "--pid", "--fork", "true"]);
            unshare.output().await.context("it needs the right to make namespaces, in a container --privileged")?;
        }
        Place::Kind => {
            ensure!(is_installed("docker"), "it needs Docker, which is not installed");
            let engine = Program::new("docker").args(["version", "--format", "{{.Server.Version}}"]);
            engine.output().await.context("it needs a running Docker engine")?;
        }
        Place::Kubeconfig => {}
    }
    Ok(())
}
