//! One core's share of the clients: a single-threaded loop that owns its connections, their sessions and its routes.
//!
//! In each turn, the worker reads every connection that has data, processes the packets and appends the results to the
//! output of their receivers. Then it flushes everything once: one vectored write per client, one batch per other
//! worker, one batch for the cluster thread. A worker shares nothing with other threads except channels and the
//! published counters; there is no lock and no atomic operation per message.
//!
//! A packet enters in `connection_task`, and `packets` passes it to `connect`, `publish` or `subscribe`. The messages of other
//! threads enter in `commands`. Everything leaves in `flush`.

pub(crate) mod access;
mod availability;
mod cluster_link;
mod commands;
mod connect;
mod connection_task;
mod connections;
mod control_characters;
mod core;
mod drain;
mod evictions;
mod flow;
mod flush;
mod handshake_task;
mod ids;
mod lifetime;
mod members;
mod observe;
mod packets;
mod peers;
mod presence;
mod publish;
mod readers;
mod rebalance;
mod slow_handshakes;
mod subscribe;
mod tcp_keepalive;
mod timeouts;
pub(crate) mod topic_checks;

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use mqtt_auth::AuthHandle;
use mqtt_model::identity::NodeId;
use mqtt_runtime::clock::Clock;
use mqtt_runtime::event_loop;
use mqtt_runtime::memory::MemoryUse;
use mqtt_runtime::spans::Spans;
use mqtt_shard::bus::{ToCluster, ToWorker};
use tokio::sync::mpsc;
use tokio::task::coop::unconstrained;
use tokio::task::{AbortHandle, spawn_local};
use tokio::time::MissedTickBehavior;

use self::cluster_link::ClusterLink;
use self::connections::Connections;
use self::core::Core;
use self::lifetime::Ending;
pub use self::observe::admin_requests::{AdminRequest, ClientsWanted, ConnectedClient, UserConnections};
pub use self::observe::clients::{ClientOrder, ClientSearch, ClientTraffic, FoundClients, MeteredClient};
pub use self::observe::counters::{Counters, PublishedCounters};
pub use self::observe::decisions::{ClientDecision, DecisionsRequest};
pub use self::observe::reading::{JudgedSubscription, ReadingRequest};
pub use self::observe::topics::questions::{SeenLevel, SeenTopic, TopicOrder, TopicRate, TopicsRequest};
use self::peers::Peers;
pub use self::publish::control::{ControlQueue, ControlRequest};
pub use self::rebalance::{Candidate, CandidatesWanted, RebalanceRequest};
use self::slow_handshakes::SlowHandshakes;
use self::timeouts::ticks;
use crate::client_log::ClientLog;
use crate::limits::{ACCEPT_BATCH_MAX, ACCEPT_PAUSE, ACCEPTED_MAX, ADMIN_REQUESTS_MAX, TICK_MS};
use crate::listener::{Accepted, StepScheduler};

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
    /// Batches for the cluster thread.
    pub to_cluster: mpsc::UnboundedSender<Vec<ToCluster>>,
    commands: mpsc::UnboundedReceiver<Vec<ToWorker>>,
    accepted: mpsc::Receiver<Accepted>,
    admin_requests: mpsc::Receiver<AdminRequest>,
    /// The other workers by number; the worker's own place is unused. Weak, so that they do not keep each other
    /// running.
    peers: Vec<mpsc::WeakUnboundedSender<Vec<ToWorker>>>,
    counters: Arc<PublishedCounters>,
    control: Arc<ControlQueue>,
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
    /// The commands of dynamic security; the same queue for all workers of a node.
    pub control: Arc<ControlQueue>,
}

/// Creates the channels for the `workers` workers of a node.
pub fn channels(
    workers: u16,
    to_cluster: &mpsc::UnboundedSender<Vec<ToCluster>>,
) -> Vec<(WorkerChannels, WorkerHandle)> {
    let (senders, receivers): (Vec<_>, Vec<_>) = (0..workers).map(|_| mpsc::unbounded_channel()).unzip();
    let peers: Vec<_> = senders.iter().map(mpsc::UnboundedSender::downgrade).collect();
    let control = Arc::<ControlQueue>::default();
    let ends = senders.into_iter().zip(receivers);
    ends.map(|(commands_sender, commands)| {
        let (accepted_sender, accepted) = mpsc::channel(ACCEPTED_MAX);
        let (asks_sender, admin_requests) = mpsc::channel(ADMIN_REQUESTS_MAX);
        let counters = Arc::new(PublishedCounters::default());
        let channels = WorkerChannels {
            to_cluster: to_cluster.clone(),
            commands,
            accepted,
            admin_requests,
            peers: peers.clone(),
            counters: counters.clone(),
            control: control.clone(),
        };
        let handle = WorkerHandle {
            commands: commands_sender,
            accepted: accepted_sender,
            admin_requests: asks_sender,
            counters,
            control: control.clone(),
        };
        (channels, handle)
    })
    .collect()
}

/// Runs a worker on its own thread.
pub fn spawn(config: WorkerConfig, channels: WorkerChannels) -> io::Result<()> {
    event_loop::spawn(format!("worker-{}", config.index), move || run(config, channels))
}

/// Runs a worker until all its handles are dropped. Must be called where [`spawn_local`] works. Dropping the future closes
/// every connection.
pub async fn run(config: WorkerConfig, channels: WorkerChannels) {
    let WorkerChannels { to_cluster, mut commands, mut accepted, mut admin_requests, peers, counters, control } =
        channels;
    let cluster = ClusterLink::new(config.index, to_cluster);
    let core = RefCell::new(Core::new(config, cluster, Peers::new(peers), counters, control));
    let worker =
        Rc::new(Worker { core, handshakes: StepScheduler::default(), slow_handshakes: SlowHandshakes::default() });
    let mut tasks = Tasks { worker: worker.clone(), handles: Vec::new() };
    // The flush has bounds of its own. Under tokio's budget, every TLS connection after the 128th would seem blocked.
    tasks.add(|worker| unconstrained(poll_fn(move |context| worker.core.borrow_mut().poll_flush(context))));
    tasks.add(|worker| async move {
        while let Some(ask) = admin_requests.recv().await {
            worker.core.borrow_mut().answer_admin(ask);
        }
    });
    tasks.add(|worker| async move {
        let mut some = Vec::with_capacity(ACCEPT_BATCH_MAX);
        while accepted.recv_many(&mut some, ACCEPT_BATCH_MAX).await > 0 {
            some.drain(..).for_each(|accepted| connection_task::accept(&worker, accepted));
            // Hundreds may have come at once, and clients come in between.
            tokio::task::yield_now().await;
            if worker.core.borrow().admission.is_congested() {
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    });
    tasks.add(|worker| async move {
        let mut interval = tokio::time::interval(Duration::from_millis(TICK_MS));
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            interval.tick().await;
            mqtt_runtime::steps::tick();
            worker.core.borrow_mut().tick();
        }
    });
    while let Some(batch) = commands.recv().await {
        worker.core.borrow_mut().commands.add(batch);
        while worker.core.borrow_mut().run_commands() {
            tokio::task::yield_now().await;
            while let Ok(batch) = commands.try_recv() {
                worker.core.borrow_mut().commands.add(batch);
            }
        }
    }
}

/// A worker, shared by its tasks. No borrow lives across an await.
struct Worker {
    core: RefCell<Core>,
    /// Runs the steps of TLS handshakes one at a time.
    handshakes: StepScheduler,
    slow_handshakes: SlowHandshakes,
}

/// The tasks of a worker, which end with it.
struct Tasks {
    worker: Rc<Worker>,
    handles: Vec<AbortHandle>,
}

impl Tasks {
    fn add<F: Future<Output = ()> + 'static>(&mut self, task: impl FnOnce(Rc<Worker>) -> F) {
        self.handles.push(spawn_local(task(self.worker.clone())).abort_handle());
    }
}

impl Drop for Tasks {
    fn drop(&mut self) {
        for handle in &self.handles {
            handle.abort();
        }
        if let Ok(mut core) = self.worker.core.try_borrow_mut() {
            core.close_all();
        }
    }
}

#[cfg(test)]
mod tests;
