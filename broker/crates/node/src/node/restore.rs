//! The thread that restores the backup of `restore_from`, if the cluster waits for this node to do so.

use std::fs::File;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, anyhow};
use mqtt_backup::Limits;
use mqtt_backup::identity_file::{self, IDENTITY_VARIABLE};
use mqtt_cluster::node::api::{ClusterHandle, ClusterRequest};
use mqtt_runtime::event_loop;
use mqtt_runtime::progress::Progress;
use mqtt_shard::QueuePolicy;
use mqtt_shard::backup::Failure;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::config::Config;

/// Starts the thread. The result gets the error if the restore fails.
pub(super) fn spawn(config: &Config, cluster: &ClusterHandle) -> Result<oneshot::Receiver<anyhow::Error>> {
    let (fail, failed) = oneshot::channel();
    let limits = if config.queues == QueuePolicy::unlimited() { Limits::OfBackup } else { Limits::OfCluster };
    let (file, mut cluster) = (config.restore_from.clone(), cluster.clone());
    event_loop::spawn("restore".into(), async move || {
        if let Err(error) = run(file, limits, &mut cluster).await {
            // The process may be ending.
            let _ = fail.send(error);
        }
    })?;
    Ok(failed)
}

async fn run(file: Option<PathBuf>, limits: Limits, cluster: &mut ClusterHandle) -> Result<()> {
    let known = cluster.status.wait_for(|status| status.must_restore || status.serving).await;
    match (known.map(|status| status.must_restore), file) {
        (Ok(true), Some(file)) => {
            restore(&file, limits, cluster).await.with_context(|| format!("restore_from: {}", file.display()))
        }
        (Ok(true), None) => Err(anyhow!(
            "this node has bootstrapped its cluster for a restore, which is not complete; set restore_from again, or empty the data of \
             all nodes"
        )),
        (Ok(false), Some(file)) => {
            tracing::info!(file = %file.display(), "restore_from is not used: the cluster exists");
            Ok(())
        }
        (Ok(false), None) | (Err(_), _) => Ok(()),
    }
}

async fn restore(file: &Path, limits: Limits, cluster: &ClusterHandle) -> Result<()> {
    let keys = identity_file::read(std::env::var_os(IDENTITY_VARIABLE).as_deref().map(Path::new))?;
    let summary = mqtt_backup::scan(keys.open(File::open(file)?)?.content, drop)?;
    let (sessions, records) = (summary.counts.sessions, summary.counts.records());
    tracing::info!(file = %file.display(), sessions, records, "restoring a backup");
    let ask = async |request| {
        let (answer, answered) = oneshot::channel();
        // Without an answer the cluster thread has ended, and the process tells why.
        let _ = cluster.requests.send(ClusterRequest::Restore(request, answer)).await;
        answered.await.unwrap_or_else(|_| Err(Failure::Temporary("the node is ending".to_owned())))
    };
    let mut progress = Progress::default();
    let tell = |read| {
        if let Some(how_far) = progress.tell(Instant::now(), read, summary.bytes, read) {
            tracing::info!("restores a backup: {how_far}");
        }
    };
    mqtt_backup::restore(&ask, keys.open(File::open(file)?)?.content, &summary, limits, tell).await?;
    tracing::info!(file = %file.display(), sessions, records, "restored the backup");
    Ok(())
}
