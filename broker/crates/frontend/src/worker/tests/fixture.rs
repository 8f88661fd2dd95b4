//! A node with its workers in one thread: clients over in-memory streams, and a scripted cluster.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;

use mqtt_auth::limits::ClientLimits;
use mqtt_auth::{AuthHandle, PasswordChecker, Policy};
use mqtt_model::identity::{ConnectionId, NodeId};
use mqtt_model::message::{Message, QoS, SubscriptionOptions};
use mqtt_model::protocol::{
    Connect, Packet, Properties, PropertiesBuilder, PropertyId, Publish, Subscribe, SubscribeFilters, Version,
    WillView, decode,
};
use mqtt_runtime::clock::Clock;
use mqtt_runtime::memory::MemoryUse;
use mqtt_runtime::testing::clock_for_test;
use mqtt_shard::bus::{RouteChange, RouteOwner, ToCluster, ToWorker};
use mqtt_shard::{Evicted, Outcome, RetainedPosition};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio::task::{LocalSet, spawn_local};
use tokio::time::timeout;

use crate::listener::{self, Accepted, ListenerState};
use crate::worker::{Counters, WorkerChannels, WorkerConfig, WorkerHandle, channels, run, spawn};

/// The maximum duration of any step, on tokio's paused clock.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs a test on a paused clock.
pub(super) fn run_test<F: Future<Output = ()>>(test: F) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    LocalSet::new().block_on(&runtime, test);
}

/// Runs a test that needs sockets, with the real clock.
pub(super) fn run_test_in_real_time<F: Future<Output = ()>>(test: F) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    LocalSet::new().block_on(&runtime, test);
}

pub(super) struct Node {
    pub workers: Vec<WorkerHandle>,
    /// The lease does not end unless a test ends it.
    pub clock: Clock,
    pub memory: Arc<MemoryUse>,
    /// Replaces the policy, which at first lets everybody do everything.
    pub policy: watch::Sender<Arc<Policy>>,
    pub cluster: Rc<RefCell<Cluster>>,
}

/// What the cluster was told, and how it answers.
#[derive(Default)]
pub(super) struct Cluster {
    pub told: Vec<ToCluster>,
    /// Do not answer CONNECTs before [`Node::answer_openings`].
    pub holds_openings: bool,
    /// Publishes aren't answered until this is set.
    pub answers_publishes: bool,
    /// The answer to the next Open, if it is not the usual one.
    pub next_opened: Option<Outcome>,
    /// The retained messages that readers get, one part for each request; then none.
    pub retained: VecDeque<(Vec<Message>, Option<RetainedPosition>)>,
    /// Do not answer requests for retained messages.
    pub holds_retained: bool,
    /// The connection and the token of the last request.
    pub last_read: Option<(ConnectionId, u32)>,
    /// The queues of persistent sessions are full.
    pub has_no_room: bool,
    /// Do not answer SUBSCRIBEs of persistent sessions.
    pub holds_subscribes: bool,
    /// Routes never become known to all nodes.
    pub holds_settlements: bool,
    /// Do not report that publishes have arrived.
    pub holds_arrivals: bool,
    /// The answer to [`ToCluster::CountOlder`].
    pub older: u32,
    holders: BTreeMap<Arc<str>, (ConnectionId, u64)>,
    epoch: u64,
    routes: u64,
    applied: BTreeMap<u16, u64>,
    settling: Vec<(ConnectionId, u32, u64)>,
}

impl Node {
    pub(super) fn start(workers: u16) -> Node {
        Node::with_limits(workers, ClientLimits::default())
    }

    pub(super) fn with_limits(workers: u16, limits: ClientLimits) -> Node {
        Node::with_workers(workers, limits, |config, channels| {
            spawn_local(run(config, channels));
        })
    }

    /// With a thread for each worker.
    pub(super) fn on_threads(workers: u16) -> Node {
        Node::with_workers(workers, ClientLimits::default(), |config, channels| {
            spawn(config, channels).unwrap();
        })
    }

    /// With workers that are started by `start`, or not at all.
    pub(super) fn with_workers(
        workers: u16,
        limits: ClientLimits,
        mut start: impl FnMut(WorkerConfig, WorkerChannels),
    ) -> Node {
        let (to_cluster, mut from_workers) = mpsc::unbounded_channel();
        let (channels, handles): (Vec<_>, Vec<_>) = channels(workers, &to_cluster).into_iter().unzip();
        let (clock, memory) = (clock_for_test(), Arc::<MemoryUse>::default());
        let (policy, followed) = watch::channel(Arc::new(Policy { limits, ..Policy::default() }));
        for (index, channels) in channels.into_iter().enumerate() {
            let auth = AuthHandle::new(followed.clone(), Arc::new(PasswordChecker::start(1).unwrap()));
            let config = WorkerConfig {
                index: index as u16,
                node: NodeId(1),
                auth,
                seed: 7,
                id_seed: [7; 32],
                clock: clock.clone(),
                memory: memory.clone(),
                client_log: Arc::default(),
                spans: None,
            };
            start(config, channels);
        }
        let cluster = Rc::new(RefCell::new(Cluster { answers_publishes: true, ..Cluster::default() }));
        let node = Node { workers: handles.clone(), clock, memory, policy, cluster: cluster.clone() };
        node.command_all(|| ToWorker::Serving(true));
        spawn_local(async move {
            while let Some(batch) = from_workers.recv().await {
                for what in batch {
                    cluster.borrow_mut().answer(&what, &handles);
                    cluster.borrow_mut().told.push(what);
                }
            }
        });
        node
    }

    /// Listens on loopback.
    pub(super) fn listen(&self) -> SocketAddr {
        self.listen_as(ListenerState::plain(true))
    }

    pub(super) fn listen_as(&self, state: Arc<ListenerState>) -> SocketAddr {
        let listener = listener::bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let address = listener.get_ref().local_addr().unwrap();
        let workers = self.workers.iter().map(|worker| worker.accepted.clone()).collect();
        spawn_local(listener::run(listener, state, workers, Arc::default()));
        address
    }

    pub(super) fn command(&self, worker: u16, what: ToWorker) {
        self.commands(worker, vec![what]);
    }

    pub(super) fn commands(&self, worker: u16, batch: Vec<ToWorker>) {
        self.workers[usize::from(worker)].commands.send(batch).unwrap();
    }

    pub(super) fn command_all(&self, what: impl Fn() -> ToWorker) {
        for worker in 0..self.workers.len() {
            self.command(worker as u16, what());
        }
    }

    /// Adds a route of another node or a shard.
    pub(super) fn route(&self, owner: RouteOwner, filter: &str) {
        let change = RouteChange { owner, filter: filter.into(), wanted: true };
        self.command_all(|| ToWorker::Routes { number: 1_000_000, changes: vec![change.clone()] });
    }

    /// Answers the CONNECTs that were held.
    pub(super) fn answer_openings(&self) {
        self.answer_openings_of("");
    }

    /// The same for the client ids with this prefix.
    pub(super) fn answer_openings_of(&self, prefix: &str) {
        let mut cluster = self.cluster.borrow_mut();
        let told = std::mem::take(&mut cluster.told);
        for what in
            told.iter().filter(|what| matches!(what, ToCluster::Open(open) if open.client_id.starts_with(prefix)))
        {
            cluster.answer(what, &self.workers);
        }
        cluster.told = told;
    }

    /// A connection on which nothing was sent.
    pub(super) async fn open(&self, worker: u16) -> Client {
        self.open_with_capacity(worker, 1 << 20).await
    }

    pub(super) async fn open_with_capacity(&self, worker: u16, capacity: usize) -> Client {
        let (client, server) = tokio::io::duplex(capacity);
        let accepted = Accepted::other(server, true);
        self.workers[usize::from(worker)].accepted.send(accepted).await.ok().unwrap();
        Client::over(client)
    }

    /// A client after CONNACK.
    pub(super) async fn connect(&self, worker: u16, version: Version, client_id: &str) -> Client {
        let mut client = self.open(worker).await;
        client.connect(version, client_id).await;
        client
    }

    /// A client with a persistent session after CONNACK.
    pub(super) async fn connect_persistent(&self, worker: u16, version: Version, client_id: &str) -> Client {
        let mut client = self.open(worker).await;
        let hour = PropertiesBuilder::new().int(PropertyId::SessionExpiryInterval, 3600);
        client.connect_with(version, client_id, false, &hour).await;
        assert_eq!(client.receive().await[3], 0);
        client
    }

    /// The connection and the token of the last SUBSCRIBE that was sent to a shard.
    pub(super) fn last_subscribe(&self) -> (ConnectionId, u32) {
        let found = self.cluster.borrow().told.iter().rev().find_map(|what| match what {
            ToCluster::Subscribe { connection, token, .. } => Some((*connection, *token)),
            _ => None,
        });
        found.expect("a SUBSCRIBE")
    }

    /// Waits until a condition is true.
    pub(super) async fn until(&self, what: &str, mut is_so: impl FnMut(&mut Cluster) -> bool) {
        let wait = async {
            while !is_so(&mut self.cluster.borrow_mut()) {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        assert!(timeout(TIMEOUT, wait).await.is_ok(), "never: {what}");
    }

    /// The counters of a worker that it publishes after this call.
    pub(super) async fn counters(&self, worker: u16) -> Counters {
        tokio::time::sleep(Duration::from_millis(250)).await;
        self.workers[usize::from(worker)].counters.read()
    }

    /// The connection with this client id, and its epoch.
    pub(super) fn holder(&self, client_id: &str) -> (ConnectionId, u64) {
        self.cluster.borrow().holders[client_id]
    }
}

impl Cluster {
    fn answer(&mut self, what: &ToCluster, workers: &[WorkerHandle]) {
        let tell = |worker: u16, what| {
            workers[usize::from(worker)].commands.send(vec![what]).unwrap();
        };
        match what {
            ToCluster::Open(_) if self.holds_openings => {}
            ToCluster::Open(open) => {
                self.epoch += 1;
                let outcome = self.next_opened.take().unwrap_or(Outcome::Opened {
                    epoch: self.epoch,
                    session_present: false,
                    subscriptions: Vec::new(),
                    retained_backlog: Vec::new(),
                });
                if let Outcome::Opened { epoch, .. } = outcome {
                    let new = (open.connection, epoch);
                    if let Some((connection, epoch)) = self.holders.insert(open.client_id.clone(), new) {
                        let why = Evicted::TakenOver;
                        let client_id = open.client_id.clone();
                        tell(connection.worker, ToWorker::Evict { connection, client_id, epoch, why });
                    }
                }
                tell(open.connection.worker, ToWorker::Opened { connection: open.connection, outcome });
            }
            ToCluster::Close(close) => {
                let ended = |holder: &(ConnectionId, u64)| holder.1 == close.epoch;
                self.holders.retain(|client_id, holder| *client_id != close.client_id || !ended(holder));
            }
            ToCluster::Route { worker, filter, wanted } => {
                self.routes += 1;
                let owner = RouteOwner::Worker(*worker);
                let change = RouteChange { owner, filter: filter.clone(), wanted: *wanted };
                for worker in 0..workers.len() {
                    let changes = vec![change.clone()];
                    tell(worker as u16, ToWorker::Routes { number: self.routes, changes });
                }
            }
            ToCluster::RoutesApplied { worker, number } => {
                self.applied.insert(*worker, *number);
                if !self.holds_settlements {
                    self.settle(workers);
                }
            }
            ToCluster::Settle { connection, token } => {
                self.settling.push((*connection, *token, self.routes));
                if !self.holds_settlements {
                    self.settle(workers);
                }
            }
            ToCluster::Subscribe { connection, token, subscriptions, .. } if !self.holds_subscribes => {
                let codes = subscriptions.iter().map(|subscription| subscription.options.qos as u8);
                let outcome = Outcome::Codes(codes.collect());
                let (connection, token) = (*connection, *token);
                tell(connection.worker, ToWorker::Subscribed { connection, token, outcome });
            }
            ToCluster::Unsubscribe { connection, token, filters, .. } => {
                let outcome = Outcome::Codes(vec![0; filters.len()]);
                let (connection, token) = (*connection, *token);
                tell(connection.worker, ToWorker::Subscribed { connection, token, outcome });
            }
            ToCluster::CountOlder { connection, .. } => {
                tell(connection.worker, ToWorker::CountedOlder { connection: *connection, count: Some(self.older) });
            }
            ToCluster::AwaitArrivals { connection, token } if !self.holds_arrivals => {
                let (connection, token) = (*connection, *token);
                tell(connection.worker, ToWorker::Arrived { connection, token });
            }
            ToCluster::ReadRetained { connection, token, .. } => {
                self.last_read = Some((*connection, *token));
                if self.holds_retained {
                    return;
                }
                let (messages, next) = self.retained.pop_front().unwrap_or_default();
                let (connection, token) = (*connection, *token);
                tell(connection.worker, ToWorker::Retained { connection, token, messages, next });
            }
            ToCluster::ReadRetainedTopics { connection, topics } if !self.holds_retained => {
                let answer = |(token, _): &(u32, _)| {
                    let (messages, next) = self.retained.pop_front().unwrap_or_default();
                    ToWorker::Retained { connection: *connection, token: *token, messages, next }
                };
                // Shards answer in any order.
                let answers: Vec<_> = topics.iter().map(answer).collect();
                answers.into_iter().rev().for_each(|answer| tell(connection.worker, answer));
            }
            ToCluster::Enqueue { connection, token, next, .. } => {
                let place = if self.has_no_room { Some(RetainedPosition::default()) } else { next.clone() };
                let (connection, token, outcome) = (*connection, *token, Outcome::Pending(place));
                tell(connection.worker, ToWorker::Enqueued { connection, token, outcome });
            }
            ToCluster::Publish { connection, token, message, .. }
                if self.answers_publishes && message.qos > QoS::AtMostOnce =>
            {
                let (connection, token, outcome) = (*connection, *token, Outcome::Stored(1));
                tell(connection.worker, ToWorker::Published { connection, token, outcome });
            }
            ToCluster::PublishOnce { connection, token, .. } if self.answers_publishes => {
                let (connection, token, outcome) = (*connection, *token, Outcome::Stored(1));
                tell(connection.worker, ToWorker::Published { connection, token, outcome });
            }
            _ => {}
        }
    }

    /// The connection and the token that wait until all nodes know the routes.
    pub(super) fn waits_for_settlement(&self) -> Option<(ConnectionId, u32)> {
        self.settling.first().map(|(connection, token, _)| (*connection, *token))
    }

    fn settle(&mut self, workers: &[WorkerHandle]) {
        let everywhere =
            (0..workers.len() as u16).map(|worker| self.applied.get(&worker).copied().unwrap_or(0)).min().unwrap_or(0);
        self.settling.retain(|(connection, token, routes)| {
            let waits = *routes > everywhere;
            if !waits {
                let settled = ToWorker::Settled { connection: *connection, token: *token };
                workers[usize::from(connection.worker)].commands.send(vec![settled]).unwrap();
            }
            waits
        });
    }
}

pub(super) trait ByteStream: AsyncRead + AsyncWrite + Unpin {}

impl<S: AsyncRead + AsyncWrite + Unpin> ByteStream for S {}

pub(super) struct Client {
    stream: Box<dyn ByteStream>,
    read: Vec<u8>,
    pub version: Version,
}

impl Client {
    pub(super) fn over(stream: impl ByteStream + 'static) -> Client {
        Client { stream: Box::new(stream), read: Vec::new(), version: Version::V5 }
    }

    /// A client after CONNACK, over TCP.
    pub(super) async fn connect_to(address: SocketAddr, version: Version, client_id: &str) -> Client {
        let mut client = Client::over(TcpStream::connect(address).await.unwrap());
        client.connect(version, client_id).await;
        client
    }

    pub(super) async fn send_bytes(&mut self, bytes: &[u8]) {
        timeout(TIMEOUT, self.stream.write_all(bytes)).await.expect("the broker reads").unwrap();
    }

    pub(super) async fn send(&mut self, packet: Packet<'_>) {
        let mut bytes = Vec::new();
        packet.encode(self.version, &mut bytes);
        self.send_bytes(&bytes).await;
    }

    /// Sends CONNECT, which must be accepted.
    pub(super) async fn connect(&mut self, version: Version, client_id: &str) {
        let properties = PropertiesBuilder::new();
        self.connect_with(version, client_id, true, &properties).await;
        let connack = self.receive().await;
        assert_eq!(connack[..4], if version == Version::V5 { connack[..4].to_vec() } else { vec![0x20, 2, 0, 0] });
        assert_eq!(connack[3], 0, "{connack:02x?}");
    }

    pub(super) async fn connect_with(
        &mut self,
        version: Version,
        client_id: &str,
        clean_start: bool,
        properties: &PropertiesBuilder,
    ) {
        self.version = version;
        let properties = if version == Version::V5 { properties.properties() } else { Properties::default() };
        self.send(Packet::Connect(Connect {
            bridge: false,
            version,
            clean_start,
            keep_alive_seconds: 0,
            properties,
            client_id,
            will: None,
            user_name: None,
            password: None,
        }))
        .await;
    }

    /// Sends CONNECT of 5.0 with a will.
    pub(super) async fn connect_with_will(&mut self, client_id: &str, payload: &[u8]) {
        let properties = Properties::default();
        let will = WillView { qos: QoS::AtMostOnce, retain: false, properties, topic: "will", payload };
        self.send(Packet::Connect(Connect {
            bridge: false,
            version: Version::V5,
            clean_start: true,
            keep_alive_seconds: 0,
            properties,
            client_id,
            will: Some(will),
            user_name: None,
            password: None,
        }))
        .await;
    }

    pub(super) async fn publish(&mut self, qos: QoS, packet_id: u16, topic: &str, payload: &str) {
        self.send(publish(qos, packet_id, topic, payload)).await;
    }

    /// Sends SUBSCRIBE, which must get these codes.
    pub(super) async fn subscribe(&mut self, filter: &str, qos: QoS, code: u8) {
        self.subscribe_with(filter, SubscriptionOptions { qos, ..Default::default() }, code).await;
    }

    pub(super) async fn subscribe_with(&mut self, filter: &str, options: SubscriptionOptions, code: u8) {
        self.send_subscribe_with(filter, options).await;
        let suback = self.receive().await;
        assert_eq!((suback[0], suback.last()), (0x90, Some(&code)), "{suback:02x?}");
    }

    /// Sends SUBSCRIBE and does not wait for SUBACK.
    pub(super) async fn send_subscribe(&mut self, filter: &str, qos: QoS) {
        self.send_subscribe_with(filter, SubscriptionOptions { qos, ..Default::default() }).await;
    }

    async fn send_subscribe_with(&mut self, filter: &str, options: SubscriptionOptions) {
        let mut filters = Vec::new();
        SubscribeFilters::append(&mut filters, filter, options);
        let mut properties = PropertiesBuilder::new();
        if let Some(identifier) = options.identifier {
            properties = properties.int(PropertyId::SubscriptionIdentifier, identifier);
        }
        self.send(Packet::Subscribe(Subscribe {
            packet_id: 77,
            properties: properties.properties(),
            filters: SubscribeFilters::built(&filters),
        }))
        .await;
    }

    /// The next packet as bytes.
    pub(super) async fn receive(&mut self) -> Vec<u8> {
        match timeout(TIMEOUT, self.try_receive()).await {
            Ok(Some(packet)) => packet,
            Ok(None) => panic!("the connection has ended"),
            Err(_) => panic!("no packet comes"),
        }
    }

    pub(super) async fn try_receive(&mut self) -> Option<Vec<u8>> {
        loop {
            let decoded = decode(&self.read, self.version, usize::MAX).unwrap();
            if let Some((_, length)) = decoded {
                return Some(self.read.drain(..length).collect());
            }
            let mut chunk = [0; 16 * 1024];
            match self.stream.read(&mut chunk).await {
                Ok(0) | Err(_) => {
                    assert!(self.read.is_empty(), "half a packet");
                    return None;
                }
                Ok(count) => self.read.extend_from_slice(&chunk[..count]),
            }
        }
    }

    /// Whether something has arrived, without giving the broker time to send more.
    pub(super) async fn has_data(&mut self) -> bool {
        let mut chunk = [0; 1024];
        if let Ok(count) = timeout(Duration::ZERO, self.stream.read(&mut chunk)).await {
            self.read.extend_from_slice(&chunk[..count.unwrap()]);
        }
        !self.read.is_empty()
    }

    /// Whether something has arrived, without letting the broker do anything.
    pub(super) fn has_received(&mut self) -> bool {
        let mut chunk = [0; 1024];
        let mut buffer = ReadBuf::new(&mut chunk);
        let read = Pin::new(&mut self.stream).poll_read(&mut Context::from_waker(Waker::noop()), &mut buffer);
        self.read.extend_from_slice(buffer.filled());
        read.is_ready() || !self.read.is_empty()
    }

    /// Returns whether nothing arrives for half a second.
    pub(super) async fn is_silent(&mut self) -> bool {
        timeout(Duration::from_millis(500), self.try_receive()).await.is_err()
    }

    /// The next packet must be this.
    pub(super) async fn expect(&mut self, packet: Packet<'_>) {
        let mut expected = Vec::new();
        packet.encode(self.version, &mut expected);
        let received = self.receive().await;
        assert_eq!(received, expected, "{:?} instead of {packet:?}", decode(&received, self.version, usize::MAX));
    }

    /// The next packet must be a PUBLISH at QoS 0 with this payload.
    pub(super) async fn expect_payload(&mut self, payload: &str) {
        let received = self.receive().await;
        match decode(&received, self.version, usize::MAX) {
            Ok(Some((Packet::Publish(publish), _))) => {
                assert_eq!(String::from_utf8_lossy(publish.payload), payload);
            }
            other => panic!("{other:?}"),
        }
    }

    /// The next packet must be a PUBLISH at QoS 1; returns its packet id and payload.
    pub(super) async fn expect_publish(&mut self) -> (u16, String) {
        let received = self.receive().await;
        match decode(&received, self.version, usize::MAX) {
            Ok(Some((Packet::Publish(publish), _))) => {
                (publish.packet_id, String::from_utf8_lossy(publish.payload).into_owned())
            }
            other => panic!("{other:?}"),
        }
    }

    /// Nothing may arrive before the answer to a PINGREQ.
    pub(super) async fn expect_nothing(&mut self) {
        self.send(Packet::PingReq).await;
        self.expect(Packet::PingResp).await;
    }

    /// The broker must end the connection.
    pub(super) async fn expect_end(&mut self) {
        match timeout(TIMEOUT, self.try_receive()).await {
            Ok(None) => {}
            Ok(Some(packet)) => panic!("{packet:02x?} instead of the end"),
            Err(_) => panic!("the connection does not end"),
        }
    }

    /// The broker must send DISCONNECT with this reason and end the connection.
    pub(super) async fn expect_disconnect(&mut self, reason: u8) {
        let received = self.receive().await;
        assert_eq!((received[0], received[2]), (0xe0, reason), "{received:02x?}");
        self.expect_end().await;
    }
}

pub(super) fn publish<'a>(qos: QoS, packet_id: u16, topic: &'a str, payload: &'a str) -> Packet<'a> {
    Packet::Publish(Publish {
        dup: false,
        qos,
        retain: false,
        topic,
        packet_id,
        properties: Properties::default(),
        payload: payload.as_bytes(),
    })
}

pub(super) fn puback(packet_id: u16) -> Packet<'static> {
    puback_with(packet_id, 0)
}

pub(super) fn puback_with(packet_id: u16, reason: u8) -> Packet<'static> {
    Packet::PubAck(mqtt_model::protocol::Acknowledgement {
        packet_id,
        reason: mqtt_model::protocol::ReasonCode(reason),
        properties: Properties::default(),
    })
}
