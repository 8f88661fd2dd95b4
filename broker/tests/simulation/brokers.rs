//! Whole brokers: a host runs the parts of a node, workers and cluster, in one process.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use mqtt_auth::sources::{AccessSettings, Entry, SourceSettings, Sources};
use mqtt_auth::{AuthHandle, PasswordChecker, Policy};
use mqtt_cluster::control::state::RUN_BITS;
use mqtt_cluster::control::status::Status;
use mqtt_cluster::node::api::{
    self, ClusterConfig, ClusterHandle, ClusterRequest, ClusterWorld, Founding, QueueRequest,
};
use mqtt_cluster::node::network::NetworkStatus;
use mqtt_cluster::node::users::UserStore;
use mqtt_frontend::listener::Accepted;
use mqtt_frontend::worker::{self, WorkerConfig};
use mqtt_model::identity::{Incarnation, NodeId, NodeIncarnation};
use mqtt_replication::Settings;
use mqtt_runtime::event_loop::ThreadTimes;
use mqtt_shard::QueuePolicy;
use mqtt_shard::message_queue::{Declaration, Query, QueryAnswer};
use mqtt_storage::{Crash, Disk, Log, Options, SizeLimit};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};

use crate::client::{Dial, Wire};
use crate::fleet::Slowness;
use crate::world::{Place, World};

/// Those that found the cluster.
pub(crate) const HOSTS: [&str; 3] = ["n1", "n2", "n3"];
/// Those that it may grow by.
pub(crate) const SPARES: [&str; 2] = ["n4", "n5"];
const SHARDS_MAX: u64 = 3;
const WORKERS: u16 = 2;
/// A socket's buffers.
const WIRE_BYTES: usize = 64 << 10;
/// Until a cluster that nobody harms is whole.
const WHOLE_WITHIN: Duration = Duration::from_secs(60);

/// What a disk is put behind, for those who want it worse than it is.
type Spoil = fn(Rc<dyn Disk>) -> Rc<dyn Disk>;

type EditPolicy = Box<dyn Fn(&mut Policy)>;

/// The brokers of a world.
pub(crate) struct Brokers {
    world: Rc<World>,
    running: RefCell<BTreeMap<String, Running>>,
    unfounded: Cell<bool>,
    /// The founder may found whenever no peer has data; otherwise only once.
    named: bool,
    pub shards: Cell<u16>,
    /// The cluster is founded for the restore of a backup.
    pub awaits_restore: Cell<bool>,
    /// A shard makes a snapshot after so many entries.
    pub snapshot_entries: Cell<u64>,
    /// The size of each disk. Without one, the logs have no budget.
    pub store_bytes: Cell<Option<u64>>,
    pub queues: RefCell<QueuePolicy>,
    pub presence: RefCell<Option<mqtt_model::presence::Settings>>,
    pub has_stored_users: Cell<bool>,
    /// See [`Brokers::reload`].
    edit_policy: RefCell<EditPolicy>,
    /// For the brokers that start from now on.
    pub slowness: Cell<Slowness>,
    spoil: Spoil,
    /// How often a broker found that its disk had lost something.
    pub damaged: Cell<u32>,
}

struct Running {
    accepted: Vec<mpsc::Sender<Accepted>>,
    next: usize,
    cluster: ClusterHandle,
    policy: watch::Sender<Arc<Policy>>,
}

impl Brokers {
    /// Starts a broker on every host.
    pub(crate) fn start(world: &Rc<World>, spoil: Spoil) -> Rc<Brokers> {
        let brokers = Brokers::prepare(world, spoil, false);
        HOSTS.iter().for_each(|host| brokers.boot(host));
        brokers
    }

    /// Starts none. `named`: the first host may found a cluster whenever it has no data and its peers say that they have none.
    pub(crate) fn prepare(world: &Rc<World>, spoil: Spoil, named: bool) -> Rc<Brokers> {
        Rc::new(Brokers {
            world: world.clone(),
            running: RefCell::default(),
            unfounded: Cell::new(true),
            named,
            shards: Cell::new(world.draw(1..1 + SHARDS_MAX) as u16),
            awaits_restore: Cell::new(false),
            snapshot_entries: Cell::new(world.draw(50..500)),
            store_bytes: Cell::new(None),
            queues: RefCell::new(QueuePolicy::unlimited()),
            presence: RefCell::default(),
            has_stored_users: Cell::new(false),
            edit_policy: RefCell::new(Box::new(|_| {})),
            slowness: Cell::default(),
            spoil,
            damaged: Cell::new(0),
        })
    }

    pub(crate) fn boot(self: &Rc<Self>, host: &str) {
        let brokers = self.clone();
        self.world.boot(host, |place| async move {
            let host = place.host.clone();
            if let Err(error) = run(place, &brokers).await {
                panic!("{host} ended: {error:?}");
            }
        });
    }

    pub(crate) fn kill(&self, host: &str, crash: Crash) {
        self.running.borrow_mut().remove(host);
        self.world.kill(host, crash);
    }

    /// Gives the brokers that run, and those that start later, a policy that `edit` completes. The running ones keep their sources.
    pub(crate) fn reload(&self, edit: impl Fn(&mut Policy) + 'static) {
        for running in self.running.borrow().values() {
            let sources = running.policy.borrow().sources.clone();
            let mut policy = Policy { presence: self.presence.borrow().clone(), sources, ..Policy::default() };
            edit(&mut policy);
            running.policy.send_replace(Arc::new(policy));
        }
        *self.edit_policy.borrow_mut() = Box::new(edit);
    }

    /// The way of clients to a host.
    pub(crate) fn dial(self: &Rc<Self>, host: &'static str) -> Dial {
        let brokers = self.clone();
        Rc::new(move || {
            let brokers = brokers.clone();
            Box::pin(async move {
                sleep(Duration::from_millis(1)).await;
                let worker = brokers.next_worker(host).ok_or(io::ErrorKind::ConnectionRefused)?;
                let (ours, theirs) = tokio::io::duplex(WIRE_BYTES);
                worker.send(Accepted::other(theirs, true)).await.map_err(|_| io::ErrorKind::ConnectionReset)?;
                let wire: Wire = Box::new(ours);
                Ok(wire)
            })
        })
    }

    fn next_worker(&self, host: &str) -> Option<mpsc::Sender<Accepted>> {
        let mut running = self.running.borrow_mut();
        let running = running.get_mut(host)?;
        running.next = (running.next + 1) % running.accepted.len();
        Some(running.accepted[running.next].clone())
    }

    /// How many replicas of a host were damaged and are rebuilt, in this run of it.
    pub(crate) fn rebuilt(&self, host: &str) -> u64 {
        self.running.borrow().get(host).map_or(0, |running| running.cluster.status.borrow().rebuilt)
    }

    /// The cluster that the nodes belong to, as one of them says.
    pub(crate) fn cluster(&self) -> Option<u64> {
        self.statuses().first().map(|status| status.cluster)
    }

    /// What a host says of itself, if it runs.
    pub(crate) fn status(&self, host: &str) -> Option<Status> {
        self.running.borrow().get(host).map(|running| running.cluster.status.borrow().clone())
    }

    /// What a host says of its links, if it runs.
    pub(crate) fn network(&self, host: &str) -> Option<NetworkStatus> {
        self.running.borrow().get(host).map(|running| running.cluster.network.borrow().clone())
    }

    /// The stored users through a host, if it runs.
    pub(crate) fn users(&self, host: &str) -> Option<UserStore> {
        Some(UserStore::new(self.running.borrow().get(host)?.cluster.requests.clone()))
    }

    fn statuses(&self) -> Vec<Status> {
        self.running.borrow().values().map(|running| running.cluster.status.borrow().clone()).collect()
    }

    /// Waits until every node that runs serves and any one of them may die without harm. All of them are one cluster (K11).
    pub(crate) async fn until_whole(&self) {
        self.until(3, |status| status.not_failover_ready.is_empty()).await;
    }

    /// Waits until every node that runs serves, and its shards have so many replicas.
    pub(crate) async fn until_factor(&self, factor: usize) {
        self.until(factor, |_| true).await;
    }

    /// Waits until a host takes clients, whatever others do.
    pub(crate) async fn until_serving(&self, host: &str) {
        let deadline = Instant::now() + WHOLE_WITHIN;
        let status = || self.status(host);
        while !status().is_some_and(|status| status.serving) {
            assert!(
                Instant::now() < deadline,
                "{host} takes no clients: {:?}",
                status().map(|status| status.not_ready)
            );
            sleep(Duration::from_millis(20)).await;
        }
    }

    async fn until(&self, factor: usize, also: impl Fn(&Status) -> bool) {
        let deadline = Instant::now() + WHOLE_WITHIN;
        loop {
            let statuses = self.statuses();
            let whole = |status: &Status| {
                let members = status.members.len() == statuses.len();
                status.serving && status.factor == factor && members && status.cluster == statuses[0].cluster
            };
            if !statuses.is_empty() && statuses.iter().all(|status| whole(status) && also(status)) {
                return self.world.note(format_args!("{} nodes are whole", statuses.len()));
            }
            if Instant::now() >= deadline {
                let missing = statuses.iter().map(|s| {
                    let members = s.members.iter().map(|member| member.name.as_str()).collect::<Vec<_>>();
                    (&s.name, s.cluster, &s.not_ready, s.factor, members, &s.not_failover_ready)
                });
                panic!("the cluster did not become whole: {:#?}", missing.collect::<Vec<_>>());
            }
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Asks any node that runs, again until it is done: the control group may have no leader for a moment.
    async fn ask<T, E: std::fmt::Debug>(
        &self,
        what: &str,
        request: impl Fn(oneshot::Sender<Result<T, E>>) -> ClusterRequest,
    ) -> T {
        let deadline = Instant::now() + WHOLE_WITHIN;
        loop {
            let requests: Vec<_> =
                self.running.borrow().values().map(|running| running.cluster.requests.clone()).collect();
            let node = self.world.draw(0..requests.len() as u64) as usize;
            let (answer, answered) = oneshot::channel();
            // A node that is killed meanwhile answers nothing.
            let _ = requests[node].send(request(answer)).await;
            match answered.await {
                Ok(Ok(done)) => return done,
                refused => assert!(Instant::now() < deadline, "{what}: {:?}", refused.map(Result::err)),
            }
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// Asks one host, once. `None` if it does not run, or ends before it answers.
    pub(crate) async fn ask_host<T>(
        &self,
        host: &str,
        request: impl FnOnce(oneshot::Sender<T>) -> ClusterRequest,
    ) -> Option<T> {
        let requests = self.running.borrow().get(host)?.cluster.requests.clone();
        let (answer, answered) = oneshot::channel();
        requests.send(request(answer)).await.ok()?;
        answered.await.ok()
    }

    /// Sets the replication factor.
    pub(crate) async fn set_factor(&self, factor: Option<u8>) {
        self.ask("setting the factor", |answer| ClusterRequest::SetFactor { factor, answer }).await;
    }

    /// Declares a message queue, and waits until it stores what any node accepts.
    pub(crate) async fn declare(&self, declaration: Declaration) {
        let declare = |answer| ClusterRequest::MessageQueues(QueueRequest::Declare(declaration.clone().into(), answer));
        let queue = self.ask("declaring a queue", declare).await;
        let requests = self.running.borrow()[HOSTS[0]].cluster.requests.clone();
        let deadline = Instant::now() + WHOLE_WITHIN;
        for (partition, _) in queue.partitions(self.shards.get()) {
            loop {
                let (answer, answered) = oneshot::channel();
                let query = QueueRequest::Query(partition, Query::Status, answer);
                requests.send(ClusterRequest::MessageQueues(query)).await.expect("the node runs");
                match answered.await {
                    Ok(QueryAnswer::Status(status)) if status.is_routed => break,
                    other => assert!(Instant::now() < deadline, "{partition:?} is not ready: {other:?}"),
                }
                sleep(Duration::from_millis(20)).await;
            }
        }
    }

    /// Lets a member leave, and waits until it is none. Its volume is empty afterwards.
    pub(crate) async fn leave(&self, host: &str) {
        let request = |answer| ClusterRequest::Leave { name: host.to_string(), leaving: true, answer };
        self.ask("leaving", request).await;
        let deadline = Instant::now() + WHOLE_WITHIN;
        let knows = |status: &Status| status.name != host && status.members.iter().any(|member| member.name == host);
        while self.statuses().iter().any(knows) {
            assert!(Instant::now() < deadline, "{host} has not left: {:#?}", self.statuses());
            sleep(Duration::from_millis(100)).await;
        }
        self.kill(host, Crash::Kill);
        self.world.replace_volume(host, None);
    }
}

fn policy(brokers: &Brokers) -> anyhow::Result<Policy> {
    let mut policy = Policy { presence: brokers.presence.borrow().clone(), ..Policy::default() };
    if brokers.has_stored_users.get() {
        let entries = [Entry::open(SourceSettings::of_stored_users())?].into();
        policy.sources = Sources { entries, access: AccessSettings::default().with_roles() };
        policy.acl = Some(Arc::new(mqtt_auth::open_acl()));
    }
    brokers.edit_policy.borrow()(&mut policy);
    Ok(policy)
}

/// The process.
async fn run(place: Place, brokers: &Rc<Brokers>) -> anyhow::Result<()> {
    let origin = NodeIncarnation { node: NodeId(place.node), incarnation: Incarnation(place.run << RUN_BITS) };
    let clock = place.clocks.clock();
    mqtt_replication::slow_down(origin.node, brokers.slowness.get().step);
    let disk = (brokers.spoil)(Rc::new(place.disk.clone()));
    let (log, recovered) = Log::open(disk, Options { identity: place.node, limits: Default::default() }).await?;
    if let Some(bytes) = brokers.store_bytes.get() {
        place.disk.set_capacity_bytes(bytes);
        log.keep_within(SizeLimit::default()).await;
    }
    if !recovered.damaged.is_empty() {
        brokers.damaged.set(brokers.damaged.get() + 1);
    }

    let (reloads, policy) = watch::channel(Arc::new(policy(brokers)?));
    let (to_cluster, from_workers) = mpsc::unbounded_channel();
    let (mut accepted, mut to_workers) = (Vec::new(), Vec::new());
    for (index, (channels, handle)) in worker::channels(WORKERS, &to_cluster).into_iter().enumerate() {
        let seed = place.seed.wrapping_add(index as u64 + 1);
        let (index, node, auth) =
            (index as u16, origin.node, AuthHandle::new(policy.clone(), Arc::new(PasswordChecker::inline())));
        let mut id_seed = [0; 32];
        id_seed[..8].copy_from_slice(&seed.to_be_bytes());
        let (clock, memory, client_log) = (clock.clone(), Default::default(), Default::default());
        spawn_local(worker::run(
            WorkerConfig { index, node, auth, seed, id_seed, clock, memory, client_log, spans: None },
            channels,
        ));
        accepted.push(handle.accepted);
        to_workers.push(brokers.slowness.get().delay_routes(handle.commands));
    }
    drop(to_cluster);
    let (channels, cluster) = api::channels();
    mqtt_node::node::serve_stored_users(policy, &cluster).await;
    let running = Running { accepted, next: 0, cluster, policy: reloads };
    brokers.running.borrow_mut().insert(place.host.clone(), running);

    let (may_found, has_founded, starts) = (brokers.clone(), brokers.clone(), place.starts.clone());
    let founding = match place.host == HOSTS[0] {
        true if brokers.named => Founding::Allowed,
        true => Founding::While(Box::new(move || may_found.unfounded.get())),
        false => Founding::Never,
    };
    let config = ClusterConfig {
        name: place.host.clone(),
        zone: String::new(),
        address: format!("{}:7000", place.host),
        listen: Some(format!("{}:7000", place.host)),
        peers: HOSTS.iter().filter(|host| **host != place.host).map(|host| format!("{host}:7000")).collect(),
        version: "simulated".to_string(),
        founding: if brokers.awaits_restore.get() { Founding::ToRestore(Box::new(founding)) } else { founding },
        founded: Box::new(move || has_founded.unfounded.set(false)),
        // As the data directory does it: the next start counts from this one.
        outlived: Box::new(move |start| starts.set(start)),
        is_memory_scarce: Box::new(|| false),
        initial_version: mqtt_model::cluster_version::ClusterVersion::NEWEST,
        congestion: Box::new(|| Duration::from_millis(500)),
        // The thread seems saturated, so that busy shards pause between their entries.
        thread_times: {
            let begun = tokio::time::Instant::now();
            Box::new(move || Some(ThreadTimes { running: begun.elapsed(), waiting: Duration::ZERO }))
        },
        shards: brokers.shards.get(),
        factor: None,
        // Some scenarios use the cluster before all hosts have come.
        nodes_awaited: Box::new(|| Ok(Some(1))),
        queues: brokers.queues.borrow().clone(),
        repair_after: Duration::from_secs(300),
        commit_delay: None,
        pause_max: mqtt_cluster::limits::PAUSE_MAX_DEFAULT,
        quotas: watch::Sender::default().subscribe(),
        user_of_token: |_, _| None,
        take_over: None,
        settings: Settings {
            snapshot_entries: brokers.snapshot_entries.get(),
            kept_entries: brokers.snapshot_entries.get() / 10,
            ..Settings::default()
        },
        spans: None,
        seed: place.seed,
    };
    let around = ClusterWorld { origin, net: place.net, log, from_workers, to_workers, clock };
    api::run(config, around, channels).await
}
