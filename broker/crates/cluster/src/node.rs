//! The cluster thread of one node: it hands each event of a link, a worker or a timer to the part that owns its state.
//!
//! A part has private fields, takes events and returns what is to be done. The `impl ClusterNode` blocks in the files below do that:
//! they send frames, write the log and call the shard host. The host and the replicas call back into the node (`adapters`), so no
//! part stays borrowed across a call that may do so, or across an await. Routes, forwards and messages for workers go out at the
//! end of a turn. `forwarding` follows a PUBLISH from one node to another.
//!
//! Deliberately absent: sessions and the commands of shards (`host`), and the rules of the control state (`control`).

pub mod api;

mod adapters;
mod forwarding;
mod route_locks;
mod routes;
mod workers;

mod bootstrap;
mod crashes;
mod forming;
mod identity;
mod joining;
mod lag;
mod lease;
mod membership;
mod migration;
mod pauses;
mod readiness;
mod stall;

mod fitness;
pub mod network;
mod probes;

mod control_leader;
mod control_replica;
mod rpc;

mod adoption;
mod compaction;
mod queues;
mod rebuild;
mod replicas;

mod admin;
mod backup;
pub mod bans;
pub mod recovery;
mod restore;
pub mod retained;
mod status;
mod upgrade;
pub mod users;

use std::cell::{Cell, OnceCell, RefCell};
use std::rc::{Rc, Weak};
use std::time::Duration;

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::{GroupId, NodeId, NodeIncarnation};
use mqtt_replication::LOOK;
use mqtt_runtime::clock::Clock;
use mqtt_shard::bus::{ToCluster, ToWorker};
use mqtt_shard::{CloseCause, Open, Outcome, Refusal};
use mqtt_storage::Log;
use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep_until};

use self::api::{ClusterConfig, ClusterWorld};
pub use self::identity::check_identity;
use self::routes::Wait;
use crate::control::status::{DamagedReplica, Stage};
use crate::host::ShardHost;
use crate::host::ports::ShardHostDeps;
use crate::links::dialer::{LinkEvents, Links};
use crate::links::frames::{Frame, Hello, PROTOCOL, PROTOCOL_MIN, Peer, RouteSource};
use crate::links::tasks::{EndOfTurn, Tasks};
use crate::routing::forwards::Forwards;
use crate::routing::inbound::Inbound;
use crate::routing::routes::{Routes, TransferFrame};

/// All periodic work of a node falls on the same moments: waking the thread costs more than most of it.
const BEAT: Duration = LOOK;

/// One node.
struct ClusterNode {
    config: ClusterConfig,
    pause_max: pauses::PauseMax,
    /// This object, for the tasks that it spawns.
    me: Weak<ClusterNode>,
    tasks: Tasks,
    links: Links,
    log: Log,
    clock: Clock,
    host: OnceCell<Rc<ShardHost>>,
    end_of_turn: EndOfTurn,
    /// The cluster version that the links and the shards were last told.
    followed_version: Cell<Option<ClusterVersion>>,

    workers: RefCell<workers::LocalWorkers>,
    routes: RefCell<Routes<Wait>>,
    forwards: RefCell<Forwards>,
    inbound: RefCell<Inbound>,

    volume: RefCell<identity::Volume>,
    stall: RefCell<stall::Stall>,
    bootstrap: RefCell<bootstrap::Bootstrap>,
    membership: RefCell<membership::Membership>,
    probes: RefCell<probes::Probes>,
    fitness: RefCell<fitness::Fitness>,
    control: RefCell<control_replica::ControlReplica>,
    leader: RefCell<control_leader::ControlLeader>,
    replicas: replicas::Replicas,
    rebuilds: RefCell<rebuild::Rebuilds>,
    users: users::Users,
    admin: admin::Admin,
}

impl ClusterNode {
    /// Builds a node. Nothing runs before [`ClusterNode::start`].
    fn new(config: ClusterConfig, world: &ClusterWorld, admin: admin::Admin) -> Rc<ClusterNode> {
        let hello = Hello {
            protocol: PROTOCOL,
            protocol_min: PROTOCOL_MIN,
            cluster: None,
            origin: world.origin,
            process: config.seed,
            name: config.name.clone(),
            address: config.address.clone(),
            version: config.version.clone(),
        };
        let (rng, tasks) = (SmallRng::seed_from_u64(config.seed), Tasks::default());
        Rc::new_cyclic(|me: &Weak<ClusterNode>| ClusterNode {
            links: Links::new(world.net.clone(), hello, config.peers.clone(), me.clone(), tasks.clone(), rng),
            pause_max: pauses::PauseMax(config.pause_max),
            config,
            me: me.clone(),
            tasks,
            log: world.log.clone(),
            clock: world.clock.clone(),
            host: OnceCell::new(),
            end_of_turn: EndOfTurn::default(),
            followed_version: Cell::default(),
            workers: RefCell::new(workers::LocalWorkers::new(world.to_workers.clone())),
            routes: RefCell::new(Routes::new(world.to_workers.len() as u16)),
            forwards: RefCell::default(),
            inbound: RefCell::default(),
            volume: RefCell::default(),
            stall: RefCell::default(),
            bootstrap: RefCell::default(),
            membership: RefCell::default(),
            probes: RefCell::default(),
            fitness: RefCell::default(),
            control: RefCell::default(),
            leader: RefCell::default(),
            replicas: replicas::Replicas::new(),
            rebuilds: RefCell::default(),
            users: users::Users::default(),
            admin,
        })
    }

    /// Opens the peer address, starts the replicas that the log holds, and joins or bootstraps the cluster in the
    /// background.
    async fn start(self: &Rc<Self>) -> anyhow::Result<()> {
        let first_beat = Instant::now();
        let deps = ShardHostDeps {
            mesh: self.clone(),
            directory: self.clone(),
            forwarder: self.clone(),
            announcer: self.clone(),
            workers: self.clone(),
            transport: self.clone(),
            log: self.log.clone(),
            settings: self.config.settings.quiet(),
            commit_delay: self.config.commit_delay,
            clock: self.clock.clone(),
            spans: self.config.spans.clone(),
            tasks: self.tasks.clone(),
        };
        self.host.get_or_init(|| ShardHost::build(deps));
        self.load_identity().await?;
        let control = self.log.group(GroupId::CONTROL);
        if !self.is_given_up() && (control.next_index() > 0 || control.load(1).is_some()) {
            let started = self.start_control().await;
            match self.log.group(GroupId::CONTROL).damage() {
                None => started?,
                // The other members that have the control state can be asked for it.
                Some(_) if self.config.listen.is_some() => {}
                Some(damage) => {
                    let replica = DamagedReplica { reason: damage.reason, stage: Stage::Stuck };
                    anyhow::bail!(replica.describe(GroupId::CONTROL));
                }
            }
        }
        if let Some(listen) = &self.config.listen {
            self.links.set_timeout(self.pause_max.link_timeout());
            self.links.start(listen).await?;
        }
        self.spawn(|this| this.beat_loop(first_beat));
        self.spawn(|this| this.lease_loop(first_beat));
        self.spawn(|this| this.join_loop(first_beat));
        self.spawn(|this| this.migration_loop(first_beat));
        if self.config.listen.is_some() {
            self.spawn(|this| this.route_lock_loop(first_beat));
        }
        if self.log.fill().is_some() {
            self.spawn(Self::compaction_loop);
        }
        self.spawn(Self::flush_loop);
        Ok(())
    }

    /// The periodic work of a node.
    async fn beat_loop(self: Rc<Self>, first_beat: Instant) {
        let (mut adoption, mut disk) = (adoption::Adoption::default(), status::DiskHealth::default());
        let mut pauses = pauses::Pauses::default();
        let mut beats = interval_at(first_beat, BEAT);
        beats.set_missed_tick_behavior(MissedTickBehavior::Skip);
        for beat in 0..u64::MAX {
            let due = beats.tick().await;
            mqtt_runtime::steps::tick();
            // A pause may begin in the middle of this beat, and only the next one notices it.
            let began = Instant::now();
            self.update_serving();
            self.watch_pauses(&mut pauses);
            self.probe_links(beat, due);
            self.judge_members();
            self.follow_placement();
            self.lead_control_group(&mut adoption);
            for (group, replica) in self.replicas.all() {
                let is_alive =
                    |node| if group == GroupId::CONTROL { self.hears_promptly(node) } else { self.links.hears(node) };
                replica.watch_leader(beat, &is_alive);
            }
            if beat.is_multiple_of(rebuild::REBUILDING_BEATS) {
                self.check_damage();
                self.replicas.update_snapshot_progress();
            }
            let storage = self.watch_store(disk.check(&self.log));
            self.admin.publish(self.status(storage), self.network_status(), self.host().contents());
            if !pauses.holds_deadlines() {
                self.expire_settlements(began);
            }
            // Publishers may wait for a node or a shard that has stopped answering.
            if self.forwards.borrow_mut().tick() || self.workers.borrow().has_credit_requests() {
                self.end_of_turn.ask();
            }
        }
    }

    /// Ends each turn: sends everything that it has produced.
    async fn flush_loop(self: Rc<Self>) {
        loop {
            self.end_of_turn.reached().await;
            self.workers.borrow_mut().renew_search_budget();
            self.flush_routes();
            self.answer_forwards();
            self.send_forwards();
            self.report_forwards();
            self.grant_credit();
            self.workers.borrow_mut().flush();
        }
    }

    /// Handles a message from a worker.
    fn worker(&self, message: ToCluster) {
        match message {
            ToCluster::Route { worker, filter, wanted } => {
                self.workers.borrow_mut().change_route(worker, &filter, wanted);
                self.routes.borrow_mut().worker_wants(worker, filter, wanted);
            }
            ToCluster::Settle { connection, token } => {
                self.routes
                    .borrow_mut()
                    .settle(RouteSource::Node, Wait::Worker { connection, token, since: Instant::now() });
            }
            ToCluster::RoutesApplied { worker, number } => self.routes.borrow_mut().worker_applied(worker, number),
            ToCluster::BansApplied { worker, number } => self.workers.borrow_mut().bans_applied(worker, number),
            ToCluster::Took { batch, held } => self.inbound.borrow_mut().took(batch, held),
            ToCluster::Taken(places) => self.inbound.borrow_mut().taken(places),
            ToCluster::RequestCredit { worker, flow, bytes } => {
                self.workers.borrow_mut().request_credit(worker, flow, bytes);
            }
            ToCluster::Connections { worker, connections, is_passing_on } => {
                self.workers.borrow_mut().set_connections(worker, connections, is_passing_on);
            }
            // The worker does not know yet that this node has stopped serving.
            _ if let Some(&Open { connection, .. }) = message.as_open()
                && !self.membership.borrow().serves() =>
            {
                let outcome = Outcome::Refused(Refusal::Unavailable);
                self.to_worker(connection.worker, ToWorker::Opened { connection, outcome });
            }
            _ if let Some(close) = message.as_close().filter(|close| close.cause == CloseCause::WithWill) => {
                let close = self.forwards.borrow_mut().close(close.client_id.clone(), message);
                if let Some(close) = close {
                    self.host().worker(close);
                }
            }
            message => self.host().worker(message),
        }
        self.end_of_turn.ask();
    }

    fn to_worker(&self, worker: u16, message: ToWorker) {
        self.workers.borrow_mut().push(worker, message);
        self.end_of_turn.ask();
    }

    fn to_all_workers(&self, message: impl Fn() -> ToWorker) {
        let workers = self.workers.borrow().count();
        (0..workers).for_each(|worker| self.to_worker(worker, message()));
    }

    fn host(&self) -> &ShardHost {
        self.host.get().expect("a node builds its shard host before it handles any event")
    }

    fn myself(&self) -> NodeIncarnation {
        self.links.me()
    }

    /// Whether a node is this one or is linked.
    fn reaches(&self, node: NodeId) -> bool {
        node == self.myself().node || self.links.peer(node).is_some()
    }

    /// Runs a task that ends with the node.
    fn spawn<F: Future<Output = ()> + 'static>(&self, task: impl FnOnce(Rc<Self>) -> F) {
        if let Some(this) = self.me.upgrade() {
            self.tasks.spawn(task(this));
        }
    }
}

impl LinkEvents for ClusterNode {
    fn up(&self, peer: &Peer) {
        let node = peer.node();
        if !self.greet(peer) {
            return;
        }
        self.link_routes(peer);
        for frame in self.forwards.borrow_mut().link_up(peer.origin) {
            self.links.send(node, &frame);
        }
        self.host().link_up(peer.origin);
        self.end_of_turn.ask();
    }

    fn down(&self, peer: &Peer) {
        let node = peer.node();
        self.volume.borrow_mut().link_down(node);
        self.probes.borrow_mut().link_down(self.myself(), peer.origin);
        self.routes.borrow_mut().link_down(node);
        if let Some(control) = self.current_control().filter(|control| !control.is_reachable(node)) {
            self.route_to_members(&control);
        }
        self.forwards.borrow_mut().link_down(node);
        self.host().link_down(peer.origin);
        for (_, replica) in self.replicas.all() {
            self.tasks.spawn(replica.peer_closed(node));
        }
        self.spawn(|this| this.check_for_crash(peer.clone()));
        self.end_of_turn.ask();
    }

    fn has_room(&self, peer: &Peer) {
        self.end_of_turn.ask();
        self.host().link_has_room(peer.origin);
    }

    fn frame(&self, peer: &Peer, frame: Frame) {
        let node = peer.node();
        if self.volume.borrow().has_given_up(node) {
            return;
        }
        match frame {
            Frame::Ping | Frame::Answer { .. } => {}
            Frame::GivenUp { recoveries } => self.was_given_up(recoveries),
            Frame::Known { incarnation, process, promised } => self.compare(peer, incarnation, process, promised),
            // It leaves nothing for the end of the turn.
            Frame::Raft { call, group, request } => return self.receive_raft(node, call, group, request),
            Frame::Ask { call, request } => self.receive_request(node, call, &request),
            Frame::Shard(bytes) => match TransferFrame::decode(&bytes) {
                Some(frame) => self.routes.borrow_mut().transfer_frame(node, frame),
                None => self.host().frame(peer.origin, bytes),
            },
            Frame::Route(frame) => self.receive_routes(node, frame),
            Frame::Forward { number, messages } => self.receive_forward(peer.origin, number, messages),
            Frame::Forwarded { number, held } => self.forwards.borrow_mut().acknowledged(node, number, &held),
            Frame::Taken { number, places } => self.forwards.borrow_mut().taken(node, number, &places),
        }
        self.end_of_turn.ask();
    }
}

/// Sleeps until the next multiple of `period` after the first beat, together with other periodic work.
async fn next_beat(first_beat: Instant, period: Duration) {
    sleep_until(next_multiple(first_beat, period)).await;
}

fn next_multiple(first_beat: Instant, period: Duration) -> Instant {
    let now = Instant::now();
    let passed = (now - first_beat).as_nanos() % period.as_nanos();
    now + period - Duration::from_nanos(passed as u64)
}
