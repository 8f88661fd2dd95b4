//! Three nodes with their links, and simple clients.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::{ConnectionId, GroupId, Incarnation, NodeId, NodeIncarnation, ShardId};
use mqtt_model::message::{Message, MessageFields, QoS, Subscription, SubscriptionOptions};
use mqtt_model::read_rules::{Restriction, RuleList};
use mqtt_model::shared_subscription::{Kind, Member, MessageLease};
use mqtt_replication::{Settings, Transport, TransportError, Urgency, seed};
use mqtt_runtime::event_loop::ThreadTimes;
use mqtt_runtime::testing::clock_for_test;
use mqtt_shard::bus::{
    Fallback, LeaseEnd, Patience, Recipient, RouteOwner, SelectionRequest, Targets, ToCluster, ToWorker,
};
use mqtt_shard::refusal_cause::RefusalNote;
use mqtt_shard::window::Window;
use mqtt_shard::{Ack, Close, CloseCause, Expected, Open, Outcome, QueuePolicy, RightsChange, RightsReport, Shard};
use mqtt_storage::{Log, MemoryDisk, Options};
use tokio::task::LocalSet;
use tokio::time::Instant;

use crate::control::reconfiguration::Step;
use crate::control::replica::Replica;
use crate::control::status::Waiting;
use crate::host::ShardHost;
use crate::host::ports::{Directory, Forwarder, LocalFuture, Mesh, NotLinked, RouteAnnouncer, ShardHostDeps, Workers};
use crate::links::tasks::Tasks;

const SHARD: ShardId = ShardId(0);
const RECEIVE_MAXIMUM: u16 = 8;
pub(super) const GRACE: Duration = Duration::from_secs(60);
pub(super) const SHARED: &str = "$share/g/t";

pub(super) fn node(number: u64) -> NodeId {
    NodeId(number)
}

fn incarnation_of(node: NodeId) -> NodeIncarnation {
    NodeIncarnation { node, incarnation: Incarnation(1) }
}

/// Runs `test` with three nodes that share one shard.
pub(super) fn simulate(seed_value: u64, test: impl AsyncFnOnce(&World)) {
    simulate_with(seed_value, None, test);
}

pub(super) fn simulate_with(seed_value: u64, commit_delay: Option<Duration>, test: impl AsyncFnOnce(&World)) {
    seed(seed_value);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    LocalSet::new().block_on(&runtime, async {
        let world = World(Rc::new(Inner::default()));
        world.bootstrap(commit_delay).await;
        test(&world).await;
        for node in world.0.nodes.borrow().values() {
            node.tasks.end();
        }
    });
}

pub(super) struct World(Rc<Inner>);

#[derive(Default)]
struct Inner {
    nodes: RefCell<BTreeMap<NodeId, Node>>,
    cut: RefCell<BTreeSet<(NodeId, NodeId)>>,
    frames: RefCell<VecDeque<(NodeId, NodeId, Bytes)>>,
    to_workers: RefCell<VecDeque<(NodeId, ToWorker)>>,
    leader: Cell<Option<(NodeId, u64)>>,
    leaders: Cell<u32>,
    queues: RefCell<Option<QueuePolicy>>,
    patience: Cell<Patience>,
    /// The tokens of the publishes that wait for room, each with the number of answers that are still to come.
    held: RefCell<BTreeMap<u64, u32>>,
    /// The way to this node takes no more.
    crowded: Cell<Option<NodeId>>,
    /// Number of pages of retained messages that workers have got.
    pages: Cell<u32>,
    /// By slot of the connection.
    clients: RefCell<BTreeMap<u32, Client>>,
    subscribed: RefCell<BTreeMap<u32, Outcome>>,
    published: RefCell<BTreeMap<u64, Option<Outcome>>>,
    /// What workers have not said yet of refused publishes.
    unheard: RefCell<Vec<(NodeId, ToCluster)>>,
    workers_are_slow: Cell<bool>,
    /// What each node's connected subscribers received.
    forwarded: RefCell<BTreeMap<NodeId, Vec<String>>>,
    /// The messages that each node's members of the shared subscription have leased and not finished.
    leased: RefCell<BTreeMap<NodeId, Vec<(MessageLease, Message)>>>,
    /// The recipient that a worker chooses.
    chosen: RefCell<Option<Recipient>>,
}

#[derive(Clone)]
struct Node {
    host: Rc<ShardHost>,
    replica: Rc<dyn Replica>,
    tasks: Tasks,
}

/// A simple client of a persistent session.
struct Client {
    client_id: Arc<str>,
    node: NodeId,
    opened: Option<Outcome>,
    epoch: u64,
    window: Window,
    acknowledges: bool,
    evicted: bool,
    received: Vec<(String, bool)>,
    /// The topics that it may not read, each of which is a filter of its session.
    denied: Vec<Arc<str>>,
    /// It was sent one of them, and waits for the next question of the leader.
    is_discarding: bool,
}

impl Client {
    fn report(&self, slot: u32) -> ToCluster {
        let restriction = Some(Restriction { reads: RuleList::default(), why: "a rule".into() });
        let change = |filter: &Arc<str>| RightsChange { filter: filter.clone(), restriction: restriction.clone() };
        let (client_id, epoch, changes) =
            (self.client_id.clone(), self.epoch, self.denied.iter().map(change).collect());
        let report = RightsReport { client_id, epoch, is_whole: true, grace_ms: GRACE.as_millis() as u64, changes };
        ToCluster::ReportRights { connection: connection(slot), report: Box::new(report) }
    }
}

fn pair(one: NodeId, other: NodeId) -> (NodeId, NodeId) {
    (one.min(other), one.max(other))
}

impl Inner {
    fn hear_refusals(&self) {
        for (at, heard) in self.unheard.take() {
            self.node(at).unwrap().host.worker(heard);
        }
    }

    fn linked(&self, one: NodeId, other: NodeId) -> bool {
        one != other && !self.cut.borrow().contains(&pair(one, other))
    }

    fn node(&self, node: NodeId) -> Option<Node> {
        self.nodes.borrow().get(&node).cloned()
    }

    /// Delivers one message of each queue.
    fn step(&self) {
        let frames = self.frames.take();
        for (from, to, frame) in frames {
            if let (true, Some(node)) = (self.linked(from, to), self.node(to)) {
                node.host.frame(incarnation_of(from), frame);
            }
        }
        let messages = self.to_workers.take();
        for (at, message) in messages {
            self.worker(at, message);
        }
        let nodes: Vec<(NodeId, Node)> = self.nodes.borrow().iter().map(|(id, node)| (*id, node.clone())).collect();
        for (id, leader) in &nodes {
            let leadership = leader.replica.leadership().borrow().clone();
            if leadership.ready && self.leader.get().is_none_or(|(_, known)| known < leadership.term) {
                self.leader.set(Some((*id, leadership.term)));
                self.leaders.set(self.leaders.get() + 1);
                for (_, node) in &nodes {
                    node.host.leader_known(SHARD, *id, leadership.term);
                }
            }
        }
    }

    /// Does what a worker of `at` does.
    fn worker(&self, at: NodeId, message: ToWorker) {
        let Some(node) = self.node(at) else { return };
        let mut clients = self.clients.borrow_mut();
        match message {
            ToWorker::Opened { connection, outcome } => {
                let client = clients.get_mut(&connection.slot).unwrap();
                if let Outcome::Opened { epoch, .. } = &outcome {
                    client.epoch = *epoch;
                }
                client.opened = Some(outcome);
            }
            ToWorker::Deliver { connection, epoch, deliveries } => {
                let client = clients.get_mut(&connection.slot).unwrap();
                if client.epoch != epoch || client.evicted {
                    return;
                }
                let mut acks = Vec::new();
                for delivery in deliveries {
                    if !client.is_discarding
                        && client.denied.iter().any(|topic| **topic == *delivery.message.view().topic)
                    {
                        client.is_discarding = true;
                        node.host.worker(client.report(connection.slot));
                    }
                    if client.is_discarding {
                        break;
                    }
                    let Some(packet_id) = client.window.send_numbered(delivery.seq, delivery.qos) else {
                        continue;
                    };
                    assert!(client.window.in_flight() <= u32::from(RECEIVE_MAXIMUM), "more than the client takes");
                    let payload = String::from_utf8(delivery.message.view().payload.to_vec()).unwrap();
                    client.received.push((payload, delivery.dup));
                    if client.acknowledges {
                        acks.extend(client.window.acknowledge(packet_id).map(Ack::Done));
                    }
                }
                if !acks.is_empty() {
                    let client_id = client.client_id.clone();
                    node.host.worker(ToCluster::Acknowledge { connection, client_id, epoch, acks });
                }
            }
            ToWorker::Attach { connection, client_id, epoch } => {
                let client = clients.get_mut(&connection.slot).unwrap();
                client.is_discarding = false;
                let holds = client.epoch == epoch && !client.evicted;
                let (epoch, sent_to) = if holds { (epoch, client.window.sent_to()) } else { (0, 0) };
                node.host.worker(ToCluster::Attached { client_id, epoch, sent_to });
            }
            ToWorker::AskRights { connection, .. } => {
                node.host.worker(clients[&connection.slot].report(connection.slot))
            }
            ToWorker::Evict { connection, client_id, epoch, .. } => {
                let client = clients.get_mut(&connection.slot).unwrap();
                client.evicted |= client.epoch == epoch;
                node.host.worker(ToCluster::Released { client_id, epoch });
            }
            ToWorker::Forward(messages) => {
                let mut forwarded = self.forwarded.borrow_mut();
                let payloads = messages.iter().map(|message| String::from_utf8(message.payload.to_vec()).unwrap());
                forwarded.entry(at).or_default().extend(payloads);
            }
            ToWorker::Echo { token } => node.host.worker(ToCluster::Echoed { token }),
            ToWorker::LeaseOut { lease, message } => {
                self.leased.borrow_mut().entry(at).or_default().push((lease, message));
            }
            ToWorker::Choose { token, wanted } => {
                let connected = |wanted: &SelectionRequest| !wanted.connected_only;
                let chosen = self.chosen.borrow();
                let chosen = wanted.iter().map(|wanted| chosen.clone().filter(|_| connected(wanted))).collect();
                node.host.worker(ToCluster::Chosen { token, chosen });
            }
            ToWorker::Subscribed { token, outcome, .. } => {
                self.subscribed.borrow_mut().insert(token, outcome);
            }
            ToWorker::Published { outcome, .. } if RefusalNote::of(&outcome).is_some() => {}
            ToWorker::Published { connection, token, outcome } => {
                if let Outcome::Refused(_) = outcome {
                    self.unheard.borrow_mut().push((at, ToCluster::HeardRefusal { connection, token }));
                    if !self.workers_are_slow.get() {
                        self.hear_refusals();
                    }
                }
                let mut held = self.held.borrow_mut();
                if let Some(answers) = held.get_mut(&token).filter(|answers| **answers > 0) {
                    *answers -= 1;
                    return;
                }
                held.remove(&token);
                let before = self.published.borrow_mut().insert(token, Some(outcome));
                assert_eq!(before, Some(None), "answered once");
            }
            ToWorker::AwaitRoom { token, .. } => *self.held.borrow_mut().entry(token).or_default() += 1,
            ToWorker::Retained { .. } => self.pages.set(self.pages.get() + 1),
            ToWorker::RightsReported { .. } | ToWorker::RoutesKnown { .. } => {}
            other => panic!("{other:?} is not expected here"),
        }
    }
}

impl World {
    async fn bootstrap(&self, commit_delay: Option<Duration>) {
        for id in [1, 2, 3].map(node) {
            let tasks = Tasks::default();
            let disk = Rc::new(MemoryDisk::default());
            let (log, _) = Log::open(disk, Options { identity: id.0, limits: Default::default() }).await.unwrap();
            log.keep_within(Default::default()).await;
            let wire = Rc::new(Wire { me: id, world: Rc::downgrade(&self.0) });
            let host = ShardHost::build(ShardHostDeps {
                mesh: wire.clone(),
                directory: wire.clone(),
                forwarder: wire.clone(),
                announcer: wire.clone(),
                workers: wire.clone(),
                transport: wire,
                log,
                settings: Settings::default(),
                commit_delay,
                clock: clock_for_test(),
                spans: None,
                tasks: tasks.clone(),
            });
            let replica = host.start(SHARD).await.unwrap();
            self.0.nodes.borrow_mut().insert(id, Node { host, replica, tasks });
        }
        let steps = Rc::downgrade(&self.0);
        tokio::task::spawn_local(async move {
            while let Some(world) = steps.upgrade() {
                world.step();
                drop(world);
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        });
        let first = self.0.node(node(1)).unwrap().replica;
        first.initialize(node(1)).await.unwrap();
        self.leader().await;
        first.take(Step::AddLearner(node(2))).await.unwrap();
        first.take(Step::AddLearner(node(3))).await.unwrap();
        self.within(5, || [2, 3].iter().all(|id| first.replication_status().in_sync(node(*id), 0)).then_some(())).await;
        first.take(Step::ChangeVoters([1, 2, 3].map(node).into())).await.unwrap();
    }

    pub(super) async fn within<T>(&self, seconds: u64, mut poll: impl FnMut() -> Option<T>) -> T {
        let deadline = Instant::now() + Duration::from_secs(seconds);
        loop {
            if let Some(found) = poll() {
                return found;
            }
            assert!(Instant::now() < deadline, "not within {seconds} s");
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    pub(super) fn cut(&self, one: NodeId, other: NodeId) {
        if !self.0.cut.borrow_mut().insert(pair(one, other)) {
            return;
        }
        self.0.frames.borrow_mut().retain(|(from, to, _)| pair(*from, *to) != pair(one, other));
        for (at, lost) in [(one, other), (other, one)] {
            self.0.node(at).unwrap().host.link_down(incarnation_of(lost));
        }
    }

    pub(super) fn heal(&self, one: NodeId, other: NodeId) {
        if !self.0.cut.borrow_mut().remove(&pair(one, other)) {
            return;
        }
        for (at, back) in [(one, other), (other, one)] {
            self.0.node(at).unwrap().host.link_up(incarnation_of(back));
        }
    }

    pub(super) fn heal_all(&self) {
        let cut = self.0.cut.borrow().clone();
        for (one, other) in cut {
            self.heal(one, other);
        }
    }

    pub(super) async fn leader(&self) -> NodeId {
        self.within(10, || self.0.leader.get()).await.0
    }

    /// Has queues refuse messages beyond so many.
    pub(super) async fn limit_queues(&self, messages_max: u64) {
        let policy = QueuePolicy { overflow: mqtt_shard::Overflow::Refuse, messages_max, ..QueuePolicy::unlimited() };
        self.0.queues.replace(Some(policy.clone()));
        self.0.nodes.borrow().values().for_each(|node| node.host.settings_changed());
        let is_in_force = |shard: &Shard| shard.queue_policy() == policy && shard.version() == ClusterVersion::NEWEST;
        self.within(10, || self.read(is_in_force).filter(|is| *is)).await;
    }

    /// Sets where the publishers of later messages wait.
    pub(super) fn set_patience(&self, patience: Patience) {
        self.0.patience.set(patience);
    }

    /// The number of publishes that wait for room.
    pub(super) fn held(&self) -> usize {
        self.0.held.borrow().len()
    }

    pub(super) fn waiting(&self, at: NodeId) -> Waiting {
        self.0.node(at).unwrap().host.waiting()
    }

    /// The connection of [`World::publish`] ends.
    pub(super) fn end_publisher(&self, at: NodeId) {
        self.0.node(at).unwrap().host.worker(ToCluster::StopWaiting { connection: ConnectionId::default() });
    }

    /// The number of commands that the shard has applied from a node.
    pub(super) fn commands_from(&self, at: NodeId) -> u64 {
        let Some(Expected::Next(next)) = self.read(|shard| shard.expected(incarnation_of(at))) else {
            panic!("no leader")
        };
        next - 1
    }

    /// Reads the shard, if it has a leader.
    pub(super) fn read<T>(&self, read: impl Fn(&Shard) -> T) -> Option<T> {
        let mut found = None;
        self.0.node(self.0.leader.get()?.0)?.host.read_led(SHARD, &mut |shard| found = Some(read(shard)));
        found
    }

    /// From now on, a client may read all topics but these.
    pub(super) fn deny(&self, slot: u32, topics: &[&str]) {
        let mut clients = self.0.clients.borrow_mut();
        let client = clients.get_mut(&slot).unwrap();
        client.denied = topics.iter().map(|topic| (*topic).into()).collect();
        self.0.node(client.node).unwrap().host.worker(client.report(slot));
    }

    /// The number of leaders so far.
    pub(super) fn leaders(&self) -> u32 {
        self.0.leaders.get()
    }

    pub(super) fn others(&self, than: NodeId) -> (NodeId, NodeId) {
        let others: Vec<NodeId> = [1, 2, 3].map(node).into_iter().filter(|node| *node != than).collect();
        (others[0], others[1])
    }

    /// Transfers the leadership to the next node.
    pub(super) async fn move_leader(&self) {
        let (from, term) = self.within(10, || self.0.leader.get()).await;
        let to = node(from.0 % 3 + 1);
        let replica = self.0.node(from).unwrap().replica;
        // Refused while the other node is not in sync.
        while replica.take(Step::Transfer(to)).await.is_err() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        self.within(10, || self.0.leader.get().filter(|(_, now)| *now > term)).await;
    }

    /// Sends a CONNECT without waiting for the answer.
    pub(super) fn connect(&self, client_id: &str, at: NodeId) -> u32 {
        let slot = self.0.clients.borrow().len() as u32 + 1;
        let client = Client {
            client_id: client_id.into(),
            node: at,
            opened: None,
            epoch: 0,
            window: Window::default(),
            acknowledges: true,
            evicted: false,
            received: Vec::new(),
            denied: Vec::new(),
            is_discarding: false,
        };
        self.0.clients.borrow_mut().insert(slot, client);
        self.0.node(at).unwrap().host.worker(ToCluster::Open(Open {
            owner: None,
            user: None,
            client_id: client_id.into(),
            connection: connection(slot),
            clean_start: false,
            session_expiry_seconds: 3600,
            receive_maximum: RECEIVE_MAXIMUM,
            will: None,
        }));
        slot
    }

    pub(super) async fn open(&self, client_id: &str, at: NodeId) -> u32 {
        let slot = self.connect(client_id, at);
        self.within(10, || self.opened(slot)).await;
        slot
    }

    pub(super) fn opened(&self, slot: u32) -> Option<Outcome> {
        self.0.clients.borrow()[&slot].opened.clone()
    }

    pub(super) fn close(&self, slot: u32) {
        let (at, close) = {
            let client = &self.0.clients.borrow()[&slot];
            let close = Close {
                client_id: client.client_id.clone(),
                epoch: client.epoch,
                cause: CloseCause::WithWill,
                session_expiry_seconds: None,
                sent_to: client.window.sent_to(),
            };
            (client.node, close)
        };
        self.0.node(at).unwrap().host.worker(ToCluster::Close(close));
    }

    pub(super) async fn subscribe(&self, slot: u32, filter: &str) {
        let (at, client_id, epoch) = {
            let client = &self.0.clients.borrow()[&slot];
            (client.node, client.client_id.clone(), client.epoch)
        };
        let options = SubscriptionOptions { qos: QoS::AtLeastOnce, ..Default::default() };
        let subscriptions = vec![Subscription { filter: filter.into(), options }];
        let (connection, token) = (connection(slot), slot);
        let subscribe = ToCluster::Subscribe { connection, token, client_id, epoch, subscriptions };
        self.0.node(at).unwrap().host.worker(subscribe);
        let codes = self.within(10, || self.0.subscribed.borrow_mut().remove(&slot)).await;
        assert_eq!(codes, Outcome::Codes(vec![1]));
    }

    pub(super) fn publish(&self, at: NodeId, topic: &str, payload: &str) {
        self.publish_to((at, ConnectionId::default()), topic, payload, &[RouteOwner::Shard(SHARD)], Vec::new());
    }

    /// Publishes at QoS 1 from the client at `slot`.
    pub(super) fn publish_from(&self, slot: u32, topic: &str, payload: &str) {
        let at = self.0.clients.borrow()[&slot].node;
        self.publish_to((at, connection(slot)), topic, payload, &[RouteOwner::Shard(SHARD)], Vec::new());
    }

    /// Publishes to the ephemeral member of [`SHARED`] at `to`; `fallback` gets the message if that fails.
    pub(super) fn publish_leased(&self, at: NodeId, payload: &str, to: NodeId, fallback: &str) {
        self.publish_to((at, ConnectionId::default()), "t", payload, &[], vec![holder(to, fallback)]);
    }

    /// Publishes to a persistent member of [`SHARED`].
    pub(super) fn publish_shared(&self, at: NodeId, payload: &str, client_id: &str) {
        let recipient =
            Recipient { owner: RouteOwner::Shard(SHARD), text: member(Kind::Connected, client_id), fallback: None };
        self.publish_to((at, ConnectionId::default()), "t", payload, &[], vec![recipient]);
    }

    fn publish_to(
        &self,
        (at, connection): (NodeId, ConnectionId),
        topic: &str,
        payload: &str,
        targets: &[RouteOwner],
        recipients: Vec<Recipient>,
    ) {
        let token = self.0.published.borrow().len() as u64;
        self.0.published.borrow_mut().insert(token, None);
        let message = Message::new(MessageFields {
            topic: topic.into(),
            payload: payload.to_owned().into(),
            qos: QoS::AtLeastOnce,
            ..Default::default()
        });
        let targets = Targets::from_slice(targets);
        let publish = ToCluster::Publish {
            connection,
            token,
            patience: self.0.patience.get(),
            epoch: 0,
            message,
            targets,
            recipients,
        };
        self.0.node(at).unwrap().host.worker(publish);
    }

    /// The messages that the members at a node have leased and not finished.
    pub(super) fn leased(&self, at: NodeId) -> Vec<String> {
        let leased = self.0.leased.borrow();
        let payload = |(_, message): &(MessageLease, Message)| String::from_utf8(message.payload.to_vec()).unwrap();
        leased.get(&at).into_iter().flatten().map(payload).collect()
    }

    /// A worker reports the end of the lease of this payload.
    pub(super) fn end_lease(&self, at: NodeId, payload: &str, end: impl FnOnce(Message) -> LeaseEnd) {
        let (lease, message) = {
            let mut leased = self.0.leased.borrow_mut();
            let leased = leased.get_mut(&at).unwrap();
            let place = leased.iter().position(|(_, message)| message.payload == payload.as_bytes()).unwrap();
            leased.remove(place)
        };
        self.0.node(at).unwrap().host.worker(ToCluster::MessageLeases(vec![(lease, end(message))]));
    }

    /// From now on workers choose the ephemeral member at `to`.
    pub(super) fn choose(&self, to: NodeId, fallback: &str) {
        self.0.chosen.replace(Some(holder(to, fallback)));
    }

    /// Declares an incarnation of a node ended.
    pub(super) fn end_incarnation(&self, ended: NodeId) {
        let nodes: Vec<Node> = self.0.nodes.borrow().values().cloned().collect();
        for node in nodes {
            node.host.ended(&[incarnation_of(ended)]);
        }
    }

    /// Publishes at QoS 2 from the client at `slot` to its shard and to the connected subscribers of every node.
    pub(super) fn publish_once(&self, slot: u32, packet_id: u16, topic: &str, payload: &str) {
        let (at, client_id, epoch) = {
            let client = &self.0.clients.borrow()[&slot];
            (client.node, client.client_id.clone(), client.epoch)
        };
        let token = self.0.published.borrow().len() as u64;
        self.0.published.borrow_mut().insert(token, None);
        let message = Message::new(MessageFields {
            topic: topic.into(),
            payload: payload.to_owned().into(),
            qos: QoS::ExactlyOnce,
            ..Default::default()
        });
        let nodes = [1, 2, 3].map(|number| RouteOwner::Node(node(number)));
        let targets = Targets::from_iter([RouteOwner::Shard(SHARD)].into_iter().chain(nodes));
        let connection = connection(slot);
        let recipients = Vec::new();
        let publish = ToCluster::PublishOnce {
            connection,
            token,
            patience: self.0.patience.get(),
            client_id,
            epoch,
            packet_id,
            message,
            targets,
            recipients,
        };
        self.0.node(at).unwrap().host.worker(publish);
    }

    /// Makes the way to a node crowded, or to none.
    pub(super) fn crowd(&self, node: Option<NodeId>) {
        self.0.crowded.set(node);
    }

    /// A subscriber at a node asks for retained messages.
    pub(super) fn read_retained(&self, at: NodeId) {
        let (connection, filter, place) = (ConnectionId::default(), "#".into(), Default::default());
        self.0.node(at).unwrap().host.worker(ToCluster::ReadRetained { connection, token: 1, filter, place });
    }

    pub(super) fn pages(&self) -> u32 {
        self.0.pages.get()
    }

    /// From now on, workers hear of refused publishes only with [`World::hear_refusals`].
    pub(super) fn slow_down_workers(&self) {
        self.0.workers_are_slow.set(true);
    }

    pub(super) fn hear_refusals(&self) {
        self.0.hear_refusals();
    }

    /// Waits for the answers to all publishes, and tells how the last one was answered.
    pub(super) async fn last_answer(&self) -> Outcome {
        self.within(10, || self.all_are_answered().then_some(())).await;
        self.0.published.borrow().last_key_value().unwrap().1.clone().unwrap()
    }

    pub(super) fn all_are_answered(&self) -> bool {
        self.0.published.borrow().values().all(Option::is_some)
    }

    /// What the connected subscribers of a node received.
    pub(super) fn forwarded(&self, at: NodeId) -> Vec<String> {
        self.0.forwarded.borrow().get(&at).cloned().unwrap_or_default()
    }

    /// Checks that every publish was answered and stored in the only session.
    pub(super) async fn all_are_stored(&self) {
        let answered = || self.0.published.borrow().values().all(Option::is_some).then_some(());
        self.within(30, answered).await;
        for (token, outcome) in self.0.published.borrow().iter() {
            assert_eq!(*outcome, Some(Outcome::Stored(1)), "publish {token}");
        }
    }

    pub(super) fn stop_acknowledging(&self, slot: u32) {
        self.0.clients.borrow_mut().get_mut(&slot).unwrap().acknowledges = false;
    }

    pub(super) fn received(&self, slot: u32) -> Vec<String> {
        self.0.clients.borrow()[&slot].received.iter().map(|(payload, _)| payload.clone()).collect()
    }

    pub(super) fn all_marked_dup(&self, slot: u32) -> bool {
        self.0.clients.borrow()[&slot].received.iter().all(|(_, dup)| *dup)
    }

    pub(super) fn is_evicted(&self, slot: u32) -> bool {
        self.0.clients.borrow()[&slot].evicted
    }
}

fn member(kind: Kind, client_id: &str) -> Arc<str> {
    Member { subscription: SHARED, kind, client_id }.text()
}

fn holder(at: NodeId, fallback: &str) -> Recipient {
    let fallback = Some(Fallback { shard: SHARD, text: member(Kind::Connected, fallback) });
    Recipient { owner: RouteOwner::Node(at), text: member(Kind::Ephemeral, "e"), fallback }
}

fn connection(slot: u32) -> ConnectionId {
    ConnectionId { worker: 0, slot, generation: 1 }
}

/// The network as one node sees it.
struct Wire {
    me: NodeId,
    world: Weak<Inner>,
}

impl Mesh for Wire {
    fn me(&self) -> NodeIncarnation {
        incarnation_of(self.me)
    }

    fn peer(&self, node: NodeId) -> Option<Incarnation> {
        self.world.upgrade()?.linked(self.me, node).then_some(Incarnation(1))
    }

    fn send_shard(&self, to: NodeId, frame: Bytes) -> Result<(), NotLinked> {
        let world = self.world.upgrade().filter(|world| world.linked(self.me, to)).ok_or(NotLinked(to))?;
        world.frames.borrow_mut().push_back((self.me, to, frame));
        Ok(())
    }

    fn piggyback_shard(&self, to: NodeId, frame: Bytes) {
        _ = self.send_shard(to, frame);
    }

    fn flush(&self, _to: NodeId) {}

    fn is_crowded(&self, node: NodeId) -> bool {
        self.world.upgrade().is_some_and(|world| world.crowded.get() == Some(node))
    }
}

impl Directory for Wire {
    fn catalog_after(&self, _: u64) -> Option<mqtt_shard::message_queue::Catalog> {
        None
    }

    fn thread_times(&self) -> Option<ThreadTimes> {
        None
    }

    fn cluster_version(&self) -> ClusterVersion {
        ClusterVersion::NEWEST
    }

    fn is_memory_scarce(&self) -> bool {
        false
    }

    fn congestion(&self) -> Duration {
        Duration::from_millis(500)
    }

    fn recoveries(&self) -> u32 {
        0
    }

    fn quotas(&self) -> mqtt_shard::space::quota::Quotas {
        Default::default()
    }

    fn queues(&self) -> Option<QueuePolicy> {
        self.world.upgrade()?.queues.borrow().clone()
    }

    fn shards(&self) -> u16 {
        1
    }

    fn leader(&self, _shard: ShardId) -> Option<(NodeId, u64)> {
        self.world.upgrade()?.leader.get()
    }

    fn members(&self) -> BTreeSet<NodeId> {
        [1, 2, 3].map(node).into_iter().filter(|node| *node != self.me).collect()
    }

    fn ended(&self) -> Vec<NodeIncarnation> {
        Vec::new()
    }
}

impl Forwarder for Wire {
    fn forward(&self, to: NodeId, _message: Message, _key: Option<u64>) {
        panic!("nothing is for node {to}");
    }

    fn give_up(&self, _keys: &[u64]) {}
}

impl RouteAnnouncer for Wire {
    fn lead(&self, _shard: ShardId, _term: u64, _digest: mqtt_model::filter_set::Digest) -> bool {
        true
    }

    fn list(&self, _shard: ShardId, _term: u64, _filters: &[Arc<str>], _ends: bool) {}

    fn change(&self, _shard: ShardId, _term: u64, _filter: Arc<str>, _wanted: bool) {}

    fn resign(&self, _shard: ShardId, _term: u64) {}

    fn is_settled(&self, _shard: ShardId, _term: u64) -> bool {
        true
    }

    fn settled(&self, _shard: ShardId, _term: u64) -> LocalFuture<()> {
        Box::pin(std::future::ready(()))
    }
}

impl Workers for Wire {
    fn count(&self) -> u16 {
        1
    }

    fn deliver_locally(&self, message: Message) {
        self.send(0, ToWorker::Forward(vec![message]));
    }

    fn lease_out(&self, lease: MessageLease, message: Message) {
        self.send(0, ToWorker::LeaseOut { lease, message });
    }

    fn send(&self, _worker: u16, message: ToWorker) {
        if let Some(world) = self.world.upgrade() {
            world.to_workers.borrow_mut().push_back((self.me, message));
        }
    }
}

impl Transport for Wire {
    fn pace(&self, _to: NodeId, _group: GroupId, _bytes: usize) -> LocalFuture<()> {
        Box::pin(std::future::ready(()))
    }

    fn log_went_back(&self, member: NodeId, _group: GroupId, index: u64) {
        panic!("{member} has lost entry {index}");
    }

    fn call(
        &self,
        to: NodeId,
        _group: GroupId,
        _urgency: Urgency,
        request: Bytes,
        _deadline: Duration,
    ) -> LocalFuture<Result<Bytes, TransportError>> {
        let (me, world) = (self.me, self.world.clone());
        let (answer, wait) = tokio::sync::oneshot::channel();
        tokio::task::spawn_local(async move {
            tokio::time::sleep(Duration::from_millis(1)).await;
            let linked = || world.upgrade().is_some_and(|world| world.linked(me, to));
            let target = world.upgrade().filter(|_| linked()).and_then(|world| world.node(to));
            let result = match target {
                None => Err(TransportError::Unreachable(to)),
                Some(target) => {
                    let bytes = target.replica.receive(request).await;
                    if linked() { Ok(bytes) } else { Err(TransportError::Closed(to)) }
                }
            };
            let _ = answer.send(result);
        });
        Box::pin(async move { wait.await.unwrap_or(Err(TransportError::Closed(to))) })
    }
}
