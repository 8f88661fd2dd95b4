//! The parts of a worker, and its tick.
//!
//! Each part owns its state. The methods of [`Core`], which stand in the files of the steps that they perform, carry
//! events to the parts and carry out what these return.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mqtt_auth::{AuthHandle, Policy};
use mqtt_model::identity::{ConnectionId, NodeId};
use mqtt_runtime::memory::MemoryUse;
use mqtt_shard::bus::ToCluster;
use rand::SeedableRng;
use rand::rngs::SmallRng;

use super::access::dismissals::Dismissals;
use super::access::rechecks::Rechecks;
use super::access::review::UserReviews;
use super::availability::Availability;
use super::cluster_link::ClusterLink;
use super::connect::admission::Openings;
use super::connect::bans::Banning;
use super::connect::connack::Restoring;
use super::evictions::Takeovers;
use super::flow::admission_queue::AdmissionQueue;
use super::flow::command_queue::CommandQueue;
use super::flow::promises::Promises;
use super::flow::scheduler::Scheduler;
use super::flow::shedding::Shedding;
use super::ids::Ids;
use super::lifetime::Leaving;
use super::observe::Observers;
use super::peers::Peers;
use super::publish::passing_on::PassingOn;
use super::subscribe::retained::RetainedRetry;
use super::{Connections, ControlQueue, Ending, PublishedCounters, WorkerConfig};
use crate::connection::ConnectionKey;
use crate::router::Router;

/// Everything that a worker owns.
pub(crate) struct Core {
    pub index: u16,
    pub node: NodeId,
    pub auth: AuthHandle,
    /// The policy in force.
    pub policy: Arc<Policy>,
    /// How scarce the process's memory is.
    pub memory: Arc<MemoryUse>,
    /// Chooses members of shared subscriptions.
    pub random: SmallRng,
    pub ids: Ids,
    pub connections: Connections,
    pub router: Router,
    pub scheduler: Scheduler,
    pub commands: CommandQueue,
    pub cluster: ClusterLink,
    pub peers: Peers,
    pub control: Arc<ControlQueue>,
    pub availability: Availability,
    pub banning: Banning,
    pub user_reviews: UserReviews,
    pub rechecks: Rechecks,
    pub dismissals: Dismissals,
    pub admission: AdmissionQueue,
    pub openings: Openings,
    /// The session that the last command opened, until its subscriptions are routed.
    pub restoring: Option<Box<Restoring>>,
    pub takeovers: Takeovers,
    /// How the clients have left whose connections still wait for retained messages.
    pub held_endings: BTreeMap<ConnectionKey, Ending>,
    pub leaving: Leaving,
    pub passing_on: PassingOn,
    /// Sessions whose queue was too full for retained messages, by slot.
    pub retained_retries: BTreeMap<u32, RetainedRetry>,
    /// The connections that read pages, and those that did until the last tick.
    pub readers: BTreeSet<ConnectionKey>,
    pub shedding: Shedding,
    /// The next slot whose client may have got presence while it was connected.
    pub next_untracked: Option<u32>,
    pub observers: Observers,
}

impl Core {
    pub(crate) fn new(
        config: WorkerConfig,
        cluster: ClusterLink,
        peers: Peers,
        published: Arc<PublishedCounters>,
        control: Arc<ControlQueue>,
    ) -> Core {
        let mut auth = config.auth;
        let policy = auth.policy();
        Core {
            index: config.index,
            node: config.node,
            connections: Connections::new(&policy, Promises::new(config.clock), config.memory.clone()),
            auth,
            policy,
            memory: config.memory,
            random: SmallRng::seed_from_u64(config.seed),
            ids: Ids::new(config.seed, config.id_seed),
            router: Router::default(),
            scheduler: Scheduler::default(),
            commands: CommandQueue::default(),
            admission: AdmissionQueue::new(peers.workers()),
            cluster,
            peers,
            control,
            availability: Availability::default(),
            banning: Banning::default(),
            user_reviews: UserReviews::default(),
            rechecks: Rechecks::default(),
            dismissals: Dismissals::new(),
            openings: Openings::default(),
            restoring: None,
            takeovers: Takeovers::new(),
            held_endings: BTreeMap::new(),
            leaving: Leaving::default(),
            passing_on: PassingOn::default(),
            retained_retries: BTreeMap::new(),
            readers: BTreeSet::new(),
            shedding: Shedding::default(),
            next_untracked: None,
            observers: Observers::new(config.client_log, config.spans, published),
        }
    }

    /// The current tick.
    pub(crate) fn now(&self) -> u32 {
        self.connections.wheel.now()
    }

    /// The cluster's time. Needed only for messages that expire.
    pub(crate) fn now_ms(&self) -> u64 {
        self.connections.promises.clock().cluster_ms()
    }

    /// The work done for clients so far, counted as [`crate::limits::SLICE_WORK_MAX`] says.
    pub(crate) fn work(&self) -> u64 {
        self.connections.work + self.router.steps()
    }

    /// The id by which other threads know a connection.
    pub(crate) fn id_of(&self, key: ConnectionKey) -> ConnectionId {
        ConnectionId { worker: self.index, slot: key.slot, generation: key.generation }
    }

    /// Sends a message to the cluster thread at the end of this turn.
    pub(crate) fn tell(&mut self, what: ToCluster) {
        self.cluster.tell(what, &mut self.connections.turn);
    }

    /// Handles one tick of the worker's timer.
    pub(crate) fn tick(&mut self) {
        for key in self.connections.wheel.advance() {
            self.check_timeout(key);
        }
        let now = self.now();
        if self.availability.take_cut_off(now) {
            self.close_sessions(Ending::WithWill);
        }
        while let Some(key) = self.scheduler.next_unpaced(now) {
            self.resume_scheduled(key);
        }
        self.check_promises();
        self.follow_policy();
        self.continue_rechecks();
        self.continue_dismissals();
        self.track_some();
        self.router.tick();
        self.observers.end_traces();
        self.observers.topics.tick(self.memory.pressure(), self.connections.limits.single_use_topic_seconds);
        self.check_spans();
        self.check_congestion();
        self.check_laggards();
        self.check_leases();
        self.check_readers();
        self.check_stalls();
        self.connections.follow_send_buffers();
        self.connections.renew_rates();
        self.shed_connections();
        self.check_takeovers();
        self.check_openings();
        self.check_admission();
        self.retry_retained();
        self.pass_on_again();
        self.continue_drain();
        self.report_sessions();
        self.observers.publish(&self.connections.counters);
    }
}
