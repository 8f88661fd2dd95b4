//! Whole clusters in one thread, over a network in memory and with a paused clock. The workers are simulated.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::{ConnectionId, Incarnation, NodeId, NodeIncarnation};
use mqtt_model::message::{Message, QoS};
use mqtt_replication::Settings;
use mqtt_replication::limits::BATCH_INTERVAL;
use mqtt_runtime::testing::unheard_clock_for_test;
use mqtt_shard::bus::{RouteOwner, ToCluster, ToWorker};
use mqtt_shard::{Outcome, Refusal};
use mqtt_storage::{Disk, Faults, Health, Log, MemoryDisk, Options, SimulatedDisk};
use tokio::sync::{mpsc, oneshot};
use tokio::task::{JoinHandle, LocalSet, spawn_local};
use tokio::time::{Instant, sleep};

use crate::control::state::{MemberState, RUN_BITS};
use crate::control::status::Status;
use crate::links::net::memory::MemoryNet;
use crate::node::api::{
    self, BootstrapError, ClusterConfig, ClusterHandle, ClusterRequest, ClusterWorld, FactorError, Founding, LeaveError,
};

mod adoption;
mod bans;
mod carriage;
mod copies;
mod full_disk;
mod golden;
mod hung_disk;
mod membership;
mod rebuilding;
mod recovering;
mod retaining;
mod route_locks;
mod routing;
mod upgrading;

const SHARDS: u16 = 4;
const WORKERS: u16 = 2;
/// The maximum time that a test waits for something.
const TIMEOUT: Duration = Duration::from_secs(60);

/// What the workers of a node were told.
#[derive(Default)]
struct Told {
    serving: BTreeMap<u16, bool>,
    /// How often a worker was told to stop serving.
    stopped: usize,
    /// The values of each worker's bans, and how many it had whenever it began to serve.
    bans: BTreeMap<u16, Vec<String>>,
    bans_when_serving: Vec<usize>,
    routes: BTreeMap<u16, BTreeSet<(RouteOwner, Arc<str>)>>,
    settled: Vec<(u32, Instant)>,
    /// The tokens of the SUBSCRIBEs that a shard has granted.
    subscribed: BTreeSet<u32>,
    published: Vec<(u64, Outcome)>,
    forwarded: Vec<(u16, Arc<str>)>,
    expelled: usize,
    drained: usize,
    /// The workers do not report that a drain has emptied them.
    keeps_clients: bool,
    /// By slot of the connection.
    opened: BTreeMap<u32, Outcome>,
    /// By token: the first retained messages that were read.
    retained: BTreeMap<u32, Vec<String>>,
    /// What a worker has read from its clients, and passes on at the end of its turn.
    unsent: Vec<ToCluster>,
}

/// A running node.
struct Node {
    name: String,
    id: NodeId,
    run: u64,
    disk: Rc<dyn Disk>,
    log: Log,
    to_cluster: mpsc::UnboundedSender<Vec<ToCluster>>,
    told: Rc<RefCell<Told>>,
    handle: ClusterHandle,
    process: JoinHandle<()>,
}

struct Cluster {
    net: MemoryNet,
    nodes: BTreeMap<String, Node>,
    /// The last incarnation of `a` that may bootstrap a cluster.
    bootstrap_starts: u64,
    boots: u64,
    /// Another node that may bootstrap a cluster.
    apart: Option<String>,
    /// The zones that nodes run in.
    zones: BTreeMap<&'static str, &'static str>,
    /// Replicas of each shard; `None`: automatic.
    factor: Option<u8>,
    /// For how many nodes a new cluster waits; `None`: for `a` and `b`, which are the peers.
    nodes_awaited: Rc<Cell<Option<usize>>>,
    initial_version: ClusterVersion,
    /// Where all nodes have their state, if others can reach it.
    database: Option<Rc<adoption::Database>>,
}

/// Runs a test on one thread, with its clock paused.
fn simulate(test: impl AsyncFnOnce(Cluster)) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
    let (net, nodes, zones) = (MemoryNet::new(1), BTreeMap::new(), BTreeMap::new());
    let cluster = Cluster {
        net,
        nodes,
        bootstrap_starts: 1,
        boots: 0,
        apart: None,
        zones,
        factor: None,
        nodes_awaited: Rc::new(Cell::new(Some(1))),
        initial_version: ClusterVersion::NEWEST,
        database: None,
    };
    LocalSet::new().block_on(&runtime.expect("a runtime"), test(cluster));
}

impl Cluster {
    /// `a` bootstraps the cluster and the others join. Waits until all serve.
    async fn start(&mut self, names: &[&str]) {
        for (index, name) in names.iter().enumerate() {
            self.boot(name, index as u64 + 1, 1, Rc::new(MemoryDisk::default())).await;
        }
        self.until("all serve", |cluster| cluster.nodes.values().all(Node::serves)).await;
    }

    /// Starts a node. `a` may bootstrap a cluster.
    async fn boot(&mut self, name: &str, id: u64, run: u64, disk: Rc<dyn Disk>) {
        self.boots += 1;
        let origin = NodeIncarnation { node: NodeId(id), incarnation: Incarnation(run << RUN_BITS) };
        let options = Options { identity: id, limits: Default::default() };
        let (log, _) = Log::open(disk.clone(), options).await.expect("a log");
        let (to_cluster, from_workers) = mpsc::unbounded_channel();
        let told = Rc::new(RefCell::new(Told::default()));
        let to_workers = (0..WORKERS).map(|worker| play_worker(worker, told.clone(), to_cluster.clone())).collect();
        let nodes_awaited = self.nodes_awaited.clone();
        let config = ClusterConfig {
            name: name.to_string(),
            zone: self.zones.get(name).map(ToString::to_string).unwrap_or_default(),
            address: format!("{name}:7"),
            listen: Some(format!("{name}:7")),
            peers: ["a:7", "b:7"].map(str::to_string).to_vec(),
            version: "test".to_string(),
            founding: match (name == "a" && run <= self.bootstrap_starts) || self.apart.as_deref() == Some(name) {
                true => Founding::While(Box::new(|| true)),
                false => Founding::Never,
            },
            founded: Box::new(|| {}),
            outlived: Box::new(|_| {}),
            is_memory_scarce: Box::new(|| false),
            initial_version: self.initial_version,
            congestion: Box::new(|| Duration::from_millis(500)),
            thread_times: Box::new(|| None),
            shards: SHARDS,
            factor: self.factor,
            nodes_awaited: Box::new(move || Ok(nodes_awaited.get())),
            queues: Default::default(),
            repair_after: Duration::from_secs(10),
            commit_delay: None,
            pause_max: crate::limits::PAUSE_MAX_DEFAULT,
            quotas: tokio::sync::watch::Sender::default().subscribe(),
            user_of_token: |_, _| None,
            take_over: self.database.as_ref().map(|database| database.take_over(name)),
            settings: Settings::default(),
            spans: None,
            seed: id * 1_000 + run + self.boots * 100_000,
        };
        let clock = unheard_clock_for_test();
        let net = self.net.host(name);
        let world = ClusterWorld { origin, net, log: log.clone(), from_workers, to_workers, clock };
        let (channels, handle) = api::channels();
        let process = spawn_local(async move {
            if let Err(error) = api::run(config, world, channels).await {
                panic!("a node ended: {error:?}");
            }
        });
        let name = name.to_string();
        let node = Node { name: name.clone(), id: NodeId(id), run, disk, log, to_cluster, told, handle, process };
        self.nodes.insert(name, node);
    }

    /// Like SIGKILL: all tasks stop at once and all connections close. Returns what is needed to restart the node.
    async fn kill(&mut self, name: &str) -> Node {
        let node = self.nodes.remove(name).expect("a node of the test");
        node.process.abort();
        self.net.kill(name);
        // The runtime drops the node's tasks at its next turn.
        sleep(Duration::from_millis(1)).await;
        // The writer of its log outlives it here, and must add no deferred values to a disk that the next process has opened.
        node.log.groups().into_iter().for_each(|group| node.log.group(group).condemn("its node is killed".into()));
        node
    }

    /// What is needed to restart a killed node.
    fn ghost(&self, node: &Node) -> Node {
        let told = Rc::new(RefCell::new(Told::default()));
        let (to_cluster, _) = mpsc::unbounded_channel();
        let (_, handle) = api::channels();
        let (name, disk, log) = (node.name.clone(), node.disk.clone(), node.log.clone());
        Node { name, id: node.id, run: node.run, disk, log, to_cluster, told, handle, process: spawn_local(async {}) }
    }

    /// Bootstraps another cluster with a node that has no connection to the others.
    async fn bootstrap_apart(&mut self, name: &str, id: u64, disk: Rc<dyn Disk>) {
        self.apart = Some(name.to_string());
        self.boot(name, id, 1, disk).await;
        let apart = |cluster: &Cluster| cluster.node(name).serves() && cluster.node(name).status().cluster != 0;
        self.until("it serves apart", apart).await;
        self.apart = None;
    }

    async fn restart(&mut self, node: &Node) {
        self.boot(&node.name, node.id.0, node.run + 1, node.disk.clone()).await;
    }

    fn cut_off(&self, name: &str, cut: bool) {
        for other in self.nodes.keys().filter(|other| *other != name) {
            if cut {
                self.net.cut(name, other);
            } else {
                self.net.heal(name, other);
            }
        }
    }

    fn node(&self, name: &str) -> &Node {
        self.nodes.get(name).expect("a node of the test")
    }

    async fn until(&self, what: &str, condition: impl Fn(&Cluster) -> bool) -> Duration {
        let began = Instant::now();
        while !condition(self) {
            if began.elapsed() > TIMEOUT {
                let statuses: Vec<Status> = self.nodes.values().map(Node::status).collect();
                panic!("not within {TIMEOUT:?}: {what}; {statuses:#?}");
            }
            sleep(Duration::from_millis(10)).await;
        }
        began.elapsed()
    }

    /// Waits until every node reports that any one node may fail.
    async fn until_whole(&self) {
        self.until("every replica is in sync", |cluster| {
            let whole =
                |status: Status| status.cluster != 0 && status.factor == 3 && status.not_failover_ready.is_empty();
            cluster.nodes.values().all(|node| whole(node.status()))
        })
        .await;
    }

    /// Advances the paused clock until every committed entry is due on the replicas that the majority did not need.
    async fn pass_batch_interval(&self) {
        sleep(2 * BATCH_INTERVAL).await;
    }
}

impl Node {
    fn status(&self) -> Status {
        self.handle.status.borrow().clone()
    }

    fn serves(&self) -> bool {
        let told = self.told.borrow();
        told.serving.len() == usize::from(WORKERS) && told.serving.values().all(|serving| *serving)
    }

    fn member(&self, name: &str) -> Option<MemberState> {
        self.status().members.iter().find(|member| member.name == name).map(|member| member.state)
    }

    fn say(&self, message: ToCluster) {
        self.to_cluster.send(vec![message]).expect("a node that runs");
    }

    fn knows(&self, owner: RouteOwner, filter: &str) -> bool {
        let told = self.told.borrow();
        let knows = |worker| told.routes.get(&worker).is_some_and(|routes| routes.contains(&(owner, filter.into())));
        (0..WORKERS).all(knows)
    }

    async fn bootstrap(&self) -> Result<(), BootstrapError> {
        let (answer, answered) = oneshot::channel();
        self.handle.requests.send(ClusterRequest::Bootstrap { answer }).await.expect("a node that runs");
        answered.await.expect("a node that runs")
    }

    async fn set_factor(&self, factor: Option<u8>) -> Result<(), FactorError> {
        let (answer, answered) = oneshot::channel();
        self.handle.requests.send(ClusterRequest::SetFactor { factor, answer }).await.expect("a node that runs");
        answered.await.expect("a node that runs")
    }

    async fn leave(&self, name: &str, leaving: bool) -> Result<(), LeaveError> {
        let (answer, answered) = oneshot::channel();
        let request = ClusterRequest::Leave { name: name.to_string(), leaving, answer };
        self.handle.requests.send(request).await.expect("a node that runs");
        answered.await.expect("a node that runs")
    }
}

/// Simulates a worker: applies and records what it is told.
fn play_worker(
    worker: u16,
    told: Rc<RefCell<Told>>,
    to_cluster: mpsc::UnboundedSender<Vec<ToCluster>>,
) -> mpsc::UnboundedSender<Vec<ToWorker>> {
    let (commands, mut receiver) = mpsc::unbounded_channel::<Vec<ToWorker>>();
    spawn_local(async move {
        while let Some(batch) = receiver.recv().await {
            for message in batch {
                let mut told = told.borrow_mut();
                match message {
                    ToWorker::Serving(serving) => {
                        told.stopped += usize::from(!serving);
                        told.serving.insert(worker, serving);
                        let bans = told.bans.get(&worker).map_or(0, Vec::len);
                        told.bans_when_serving.extend(serving.then_some(bans));
                    }
                    ToWorker::Bans { number, bans } => {
                        told.bans.insert(worker, bans.in_force(0).map(|ban| ban.value.to_string()).collect());
                        let _ = to_cluster.send(vec![ToCluster::BansApplied { worker, number }]);
                    }
                    ToWorker::Routes { number, changes } => {
                        let routes = told.routes.entry(worker).or_default();
                        for change in changes {
                            if change.wanted {
                                routes.insert((change.owner, change.filter));
                            } else {
                                routes.remove(&(change.owner, change.filter));
                            }
                        }
                        // The node may have ended.
                        let _ = to_cluster.send(vec![ToCluster::RoutesApplied { worker, number }]);
                    }
                    ToWorker::Settled { token, .. } => told.settled.push((token, Instant::now())),
                    ToWorker::Subscribed { token, outcome: Outcome::Codes(_), .. } => _ = told.subscribed.insert(token),
                    ToWorker::Published { connection, token, outcome } => {
                        if let Outcome::Refused(_) = outcome {
                            let _ = to_cluster.send(vec![ToCluster::HeardRefusal { connection, token }]);
                        }
                        told.published.push((token, outcome));
                    }
                    ToWorker::ForwardBatch { batch, messages } => {
                        told.forwarded.extend(messages.into_iter().map(|(_, message)| (worker, message.topic.clone())));
                        let _ = to_cluster.send(vec![ToCluster::Took { batch, held: Vec::new() }]);
                    }
                    ToWorker::Echo { token } => {
                        let mut batch = std::mem::take(&mut told.unsent);
                        batch.push(ToCluster::Echoed { token });
                        let _ = to_cluster.send(batch);
                    }
                    ToWorker::Forward(messages) => {
                        told.forwarded.extend(messages.into_iter().map(|message| (worker, message.topic.clone())));
                    }
                    ToWorker::Opened { connection, outcome } => {
                        told.opened.insert(connection.slot, outcome);
                    }
                    ToWorker::Retained { token, messages, .. } => {
                        let payload = |message: Message| String::from_utf8_lossy(&message.payload).into_owned();
                        told.retained.insert(token, messages.into_iter().map(payload).collect());
                    }
                    ToWorker::Originate { token, .. } => {
                        // Only for the shard that stores it.
                        let _ = to_cluster.send(vec![ToCluster::Originated {
                            token,
                            permitted: true,
                            receivers: Some(Default::default()),
                        }]);
                    }
                    ToWorker::Fenced => told.expelled += 1,
                    ToWorker::Drain { .. } => {
                        told.drained += 1;
                        if !told.keeps_clients {
                            let _ = to_cluster.send(vec![ToCluster::Connections {
                                worker,
                                connections: 0,
                                is_passing_on: false,
                            }]);
                        }
                    }
                    _ => {}
                }
            }
        }
    });
    commands
}
