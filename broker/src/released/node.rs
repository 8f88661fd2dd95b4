//! Starts a node from the released configuration.

use anyhow::Result;
use mqtt_node::node as inner;

use crate::cli::Run;
use crate::cluster::node::api::ClusterHandle;
use crate::config::Config;
use crate::reload::SetLogFilter;
use crate::stop_signals::StopSignals;

/// A running node.
pub struct Node {
    /// Access to the cluster thread.
    pub cluster: ClusterHandle,
    inner: inner::Node,
}

impl Node {
    /// Runs until `stop` asks the process to end, then drains.
    ///
    /// # Errors
    /// If the cluster thread ends by itself, because its disk or its peer address has failed; or if a restore fails.
    pub async fn run(self, stop: StopSignals) -> Result<()> {
        self.inner.run(stop).await
    }
}

/// Starts everything and returns once clients can connect. Must be called within a runtime, on which listeners accept.
///
/// # Errors
/// If a file, directory or address cannot be used; the error names it.
pub async fn start(config: Config, run: Run, set_log_filter: Option<SetLogFilter>) -> Result<Node> {
    let config = config.with_file(&run);
    let inner = inner::start(config, run.into(), set_log_filter).await?;
    Ok(Node { cluster: inner.cluster.clone().into(), inner })
}

/// Reads every file that a configuration names, like [`start`], without using it.
///
/// # Errors
/// The first file that cannot be read or is invalid, with its key and name.
pub fn check_files(config: &Config) -> Result<()> {
    inner::check_files(&config.with_defaults())
}

/// Checks that peers will accept the certificate of this node; returns a warning if they will, but it may be another node's.
///
/// # Errors
/// All reasons for which they will not, each with its remedy.
pub fn check_peer_certificate(config: &Config) -> Result<Option<String>> {
    inner::check_peer_certificate(&config.with_defaults())
}

/// The options with the zone from `--zone-file`, unless `--zone` is given.
///
/// # Errors
/// If the file exists and cannot be read.
pub async fn with_zone_from_file(run: Run) -> Result<Run> {
    inner::with_zone_from_file(run.into()).await.map(Run::from)
}
