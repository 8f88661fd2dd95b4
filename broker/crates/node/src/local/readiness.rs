//! Tells when a local cluster can be used. `/readyz` of a node answers earlier: when it serves some of the shards.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use mqtt_admin_api::cluster::{Cluster, get_cluster};
use mqtt_admin_api::{Client, Request};
use tokio::time::{Instant, sleep};

use super::{note, say};
use crate::cli::Run;
use crate::config::Config;
use crate::reload::AdminTokens;

/// How often the nodes are asked.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// After this time the user is told why the cluster is not ready.
const EXPLAIN_AFTER: Duration = Duration::from_secs(30);

/// Prints `ready` and the lines of `advice`, once the nodes with these configuration files are ready.
pub(super) async fn announce(files: Vec<PathBuf>, advice: Vec<String>) {
    let mut explain_at = Some(Instant::now() + EXPLAIN_AFTER);
    loop {
        sleep(POLL_INTERVAL).await;
        match ask_all(&files).await {
            Ok(()) => return say(&format!("ready: every shard has a leader\n{}", advice.join("\n"))),
            Err(why) if explain_at.take_if(|at| *at <= Instant::now()).is_some() => {
                note(&format!("still waiting for {why:#}"));
            }
            Err(_) => {}
        }
    }
}

async fn ask_all(files: &[PathBuf]) -> Result<()> {
    for file in files {
        ask(file, files.len()).await.with_context(|| file.file_stem().unwrap_or_default().display().to_string())?;
    }
    Ok(())
}

async fn ask(file: &Path, nodes: usize) -> Result<()> {
    let admin = Config::load(&Run::beside_broker(Some(file.to_owned()))?)?.admin;
    let admin = admin.context("the configuration has no admin.listen")?;
    let token = AdminTokens::read(&admin)?.in_force().write.pop().as_deref().cloned();
    let client = Client::new(mqtt_ctl::reachable(admin.listen), token);
    judge(&client.ask(&get_cluster()).await?, nodes)?;
    client.send(&Request::<()>::get("/readyz")).await?;
    Ok(())
}

/// Whether a cluster of so many nodes is ready, by one node's description of it.
fn judge(cluster: &Cluster, nodes: usize) -> Result<()> {
    ensure!(cluster.by_majority, "it has no contact with a majority; if the folder has had more nodes, raise --nodes");
    let leaderless = cluster.shards.without_leader;
    ensure!(leaderless == 0, "{leaderless} shards have no leader");
    // To kill a node is the first thing that people try.
    let is_replicated = nodes >= 3 && cluster.replication_factor_wanted != Some(1);
    ensure!(!is_replicated || cluster.failover_ready, "no node may fail yet: {}", cluster.failover_reason);
    Ok(())
}

#[cfg(test)]
mod tests {
    use mqtt_admin_api::cluster::ShardCounts;

    use super::*;

    #[test]
    fn a_cluster_is_ready_with_all_leaders_and_the_replicas_that_it_can_have() {
        for (nodes, by_majority, without_leader, factor, failover_ready, is_ready) in [
            (3, true, 0, 3, true, true),
            (3, true, 0, 3, false, false),
            (3, true, 0, 1, false, true),
            (1, true, 0, 3, false, true),
            (1, true, 10, 3, false, false),
            (2, false, 0, 3, false, false),
        ] {
            let (shards, replication_factor_wanted) =
                (ShardCounts { without_leader, ..Default::default() }, Some(factor));
            let cluster =
                Cluster { by_majority, shards, replication_factor_wanted, failover_ready, ..Default::default() };
            assert_eq!(judge(&cluster, nodes).is_ok(), is_ready, "{nodes} nodes: {cluster:?}");
        }
    }
}
