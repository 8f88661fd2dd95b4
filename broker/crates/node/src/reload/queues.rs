//! Passes the section `queues` on to the cluster: at the start, and after an edit. What fails is tried
//! again for as long as the node serves. Deliberately absent: which keys then change (`mqtt_cluster::control::queue_file`).

use std::time::Duration;

use anyhow::{Context as _, Result};
use mqtt_cluster::control::queue_file::{QueueFile, WrittenKeys};
use mqtt_cluster::control::status::Status;
use mqtt_cluster::node::api::{ClusterHandle, ClusterRequest};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep_until, timeout};

use super::{LOOK, Report};
use crate::config::Config;

/// The cluster thread answers nothing while it reads its log.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// What this process has passed on.
pub struct QueueReloader {
    cluster: ClusterHandle,
    /// The keys that it has applied last, or else started with.
    keys: WrittenKeys,
    has_applied: bool,
    /// A reload has failed, and the cluster may have its edit or not.
    has_open_edit: bool,
    retry_at: Instant,
    has_tried: watch::Sender<bool>,
}

impl QueueReloader {
    /// `has_tried` is set once the file of the start was offered to the cluster.
    pub(crate) fn new(cluster: ClusterHandle, config: &Config, has_tried: watch::Sender<bool>) -> QueueReloader {
        let (keys, retry_at) = (config.queue_keys.clone(), Instant::now());
        QueueReloader { cluster, keys, has_applied: false, has_open_edit: false, retry_at, has_tried }
    }

    /// Waits until [`QueueReloader::catch_up`] has work, and may succeed.
    pub(super) async fn due(&mut self) {
        sleep_until(self.retry_at).await;
        let has_work = self.has_open_edit || !self.has_applied;
        let is_due = |status: &Status| status.serving && has_work;
        if self.cluster.status.wait_for(is_due).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Applies the file between reloads. Returns whether that has made up for a reload that failed.
    pub(super) async fn catch_up(&mut self, config: &Config) -> bool {
        let (had_open_edit, applied) = (self.has_open_edit, self.apply(config).await);
        self.has_tried.send_replace(true);
        match &applied {
            Ok(()) => self.overridden(config).await.iter().for_each(|words| tracing::warn!("{words}")),
            Err(error) => tracing::warn!("the section queues is not applied yet: {error}"),
        }
        had_open_edit && applied.is_ok()
    }

    /// Applies the edits of a reload.
    pub(super) async fn reload(&mut self, config: &Config, report: &mut Report) {
        let edited = config.queue_keys.edited_since(&self.keys);
        if !edited.is_empty() || self.has_open_edit {
            self.has_open_edit = true;
            if let Err(error) = self.apply(config).await {
                return report.failed.push(format!("queues: {error}"));
            }
            report.reloaded.extend(edited.iter().map(|key| format!("queues.{key}")));
        }
        if self.has_applied {
            report.ignored.extend(self.overridden(config).await);
        }
    }

    async fn apply(&mut self, config: &Config) -> Result<()> {
        let (policy, keys) = (config.queues.clone(), config.queue_keys.clone());
        let file = QueueFile { policy, keys, earlier_keys: self.keys.clone(), has_applied: self.has_applied };
        let applied = self.ask(|answer| ClusterRequest::ApplyQueueFile(Box::new(file), answer)).await;
        self.retry_at = Instant::now() + LOOK;
        applied??;
        self.has_applied = true;
        (self.keys, self.has_open_edit) = (config.queue_keys.clone(), false);
        Ok(())
    }

    /// A sentence for each key of the file that is not in force.
    async fn overridden(&self, config: &Config) -> Vec<String> {
        let Ok(Ok(in_force)) = self.ask(ClusterRequest::Queues).await else {
            return Vec::new();
        };
        let remedy = "the cluster has another value; to change that, edit the key while this node runs, or use PUT /api/v1/queues";
        config.queue_keys.differing_in(&in_force).iter().map(|key| format!("queues.{key}: {remedy}")).collect()
    }

    async fn ask<T>(&self, request: impl FnOnce(oneshot::Sender<T>) -> ClusterRequest) -> Result<T> {
        let (answer, answered) = oneshot::channel();
        let asked = async { self.cluster.requests.send(request(answer)).await.ok().and(answered.await.ok()) };
        timeout(ANSWER_TIMEOUT, asked).await.ok().flatten().context("this node has no answer from its cluster")
    }
}
