//! A worker behind channels of the released messages.

use std::io;
use std::sync::Arc;

use mqtt_frontend::client_log::ClientLog;
use mqtt_frontend::worker as inner;
use mqtt_runtime::event_loop;
use mqtt_runtime::spans::Spans;
use tokio::sync::mpsc;

use super::convert::fields;
use super::forward;
use crate::auth::AuthHandle;
use crate::clock::Clock;
use crate::identity::NodeId;
use crate::listener::Accepted;
use crate::memory::MemoryUse;
use crate::shard::bus::{ToCluster, ToWorker};
use crate::worker::{AdminRequest, PublishedCounters};

/// The settings of a worker.
#[derive(Clone, Debug)]
pub struct WorkerConfig {
    /// Number of the worker, from 0.
    pub index: u16,
    /// The node of the worker. The worker does not follow the node's own routes.
    pub node: NodeId,
    /// Authentication, authorization and the limits of clients.
    pub auth: AuthHandle,
    /// Seed for random choices that need not be secret.
    pub seed: u64,
    /// Seed for assigned client ids, from the system's random numbers: knowing other ids must not help to guess one.
    pub id_seed: [u8; 32],
    /// The clock of the process.
    pub clock: Clock,
    /// What the process uses of its memory.
    pub memory: Arc<MemoryUse>,
    /// Receives what happens to clients.
    pub client_log: Arc<ClientLog>,
    /// Receives the spans of messages that their publishers trace, if they are wanted.
    pub spans: Option<Spans>,
}

/// The worker's ends of its channels.
pub struct WorkerChannels {
    inner: inner::WorkerChannels,
    inner_commands: mpsc::UnboundedSender<Vec<mqtt_shard::bus::ToWorker>>,
    commands: mpsc::UnboundedReceiver<Vec<ToWorker>>,
    to_cluster: mpsc::UnboundedSender<Vec<ToCluster>>,
}

/// The other threads' ends of a worker's channels.
#[derive(Clone, Debug)]
pub struct WorkerHandle {
    /// From the cluster thread. The worker ends when all senders are dropped.
    pub commands: mpsc::UnboundedSender<Vec<ToWorker>>,
    /// From the listeners.
    pub accepted: mpsc::Sender<Accepted>,
    /// From administrators.
    pub admin_requests: mpsc::Sender<AdminRequest>,
    /// The counters of the worker.
    pub counters: Arc<PublishedCounters>,
}

/// Creates the channels for the `workers` workers of a node.
pub fn channels(
    workers: u16,
    to_cluster: &mpsc::UnboundedSender<Vec<ToCluster>>,
) -> Vec<(WorkerChannels, WorkerHandle)> {
    let wrap = |(inner, handle): (inner::WorkerChannels, inner::WorkerHandle)| {
        let (sender, commands) = mpsc::unbounded_channel();
        let channels =
            WorkerChannels { inner, inner_commands: handle.commands, commands, to_cluster: to_cluster.clone() };
        (channels, fields!(handle => WorkerHandle { accepted, admin_requests, counters; commands: sender }))
    };
    // There may be no runtime yet, so `run` connects each worker to the cluster.
    inner::channels(workers, &mpsc::unbounded_channel().0).into_iter().map(wrap).collect()
}

/// Runs a worker on its own thread.
pub fn spawn(config: WorkerConfig, channels: WorkerChannels) -> io::Result<()> {
    event_loop::spawn(format!("worker-{}", config.index), move || run(config, channels))
}

/// Runs a worker until all its handles are dropped. Must be called where [`spawn_local`] works. Dropping the future closes
/// every connection.
pub async fn run(config: WorkerConfig, mut channels: WorkerChannels) {
    let (to_cluster, from_worker) = mpsc::unbounded_channel();
    channels.inner.to_cluster = to_cluster;
    forward::batches(from_worker, channels.to_cluster);
    forward::batches(channels.commands, channels.inner_commands);
    inner::run(config.into(), channels.inner).await;
}

impl From<WorkerConfig> for inner::WorkerConfig {
    fn from(config: WorkerConfig) -> Self {
        fields!(config => Self {
            index, node, auth, seed, id_seed, clock, memory, client_log, spans,
        })
    }
}
