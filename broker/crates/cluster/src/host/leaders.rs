//! The leaders on the cluster thread: each begins and ends with the leadership of its replica, and gets the events of its shard.
//!
//! Everything that concerns several shards is here or in [`Shared`]; no leader knows another.

use std::cell::{RefCell, RefMut};
use std::collections::BTreeMap;
use std::rc::Rc;

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::{ClientId, GroupId, NodeId, NodeIncarnation, ShardId};
use mqtt_replication::{Group, Position, Stepping};
use mqtt_shard::wire::encode_entry;
use mqtt_shard::{Command, Effect, Entry, Outcome, Shard};
use tokio::time::{Instant, sleep};

use crate::control::replica::Replica;
use crate::host::TICK;
use crate::host::frames::ShardFrame;
use crate::host::io::Io;
use crate::host::leader::{Leader, Shared};
use crate::host::origin::slow_shards::Question;
use crate::host::origin::{LeaderRequest, OriginPort, ReplyTo};
use crate::host::replicas::Replicas;
use crate::host::space::ScopeReport;
use crate::limits::DUE_PAUSE;

/// The leaders of the shards that this node leads.
pub(super) struct Leaders {
    io: Rc<Io>,
    origin: OriginPort,
    replicas: Rc<Replicas>,
    stepping: Rc<Stepping<Shard>>,
    shared: Rc<RefCell<Shared>>,
    led: RefCell<BTreeMap<ShardId, Rc<RefCell<Leader>>>>,
}

impl Leaders {
    pub(super) fn new(io: Rc<Io>, origin: OriginPort, replicas: Rc<Replicas>) -> Leaders {
        let stepping = Stepping::new(io.me().node, Some(mqtt_shard::STEPWISE));
        let shared = Rc::new(RefCell::new(Shared::new(io.deps.commit_delay)));
        Leaders { io, origin, replicas, stepping, shared, led: RefCell::default() }
    }

    /// Starts this node's replica of a shard, and follows its leadership.
    pub(super) async fn start_replica(self: Rc<Self>, shard: ShardId) -> std::io::Result<Rc<dyn Replica>> {
        self.replicas.add(shard);
        let (leaders, deps, id) = (Rc::downgrade(&self), &self.io.deps, GroupId::of_shard(shard));
        let sink = Rc::new(move |position, effects| {
            if let (Some(leaders), Some(effects)) = (leaders.upgrade(), effects) {
                leaders.applied(shard, position, effects);
            }
        });
        let (state, transport) = (Shard::on(deps.log.spill_buffer()), deps.transport.clone());
        let group = self.stepping.start(id, state, deps.log.group(id), transport, deps.settings, sink).await?;
        if deps.commit_delay.is_some_and(|delay| delay.is_zero()) {
            group.shorten_delays();
        }
        self.replicas.update(shard, |hosted| hosted.group = Some(group.clone()));
        let replica: Rc<dyn Replica> = Rc::new(group.clone());
        deps.tasks.spawn(self.clone().follow_leadership(shard, group));
        Ok(replica)
    }

    fn applied(&self, shard: ShardId, position: Position, effects: Vec<Effect>) {
        let is_broadcasting = self.with(shard, |leader| {
            leader.applied(position, effects);
            leader.watch_broadcasts()
        });
        if is_broadcasting == Some(true) {
            self.expire(shard);
        }
    }

    async fn follow_leadership(self: Rc<Self>, shard: ShardId, group: Group<Shard>) {
        let mut leadership = group.leadership();
        // A replica that was stopped says so late, when the next one may lead already.
        while self.replicas.group(shard).is_some_and(|hosted| hosted.is_same(&group)) {
            let now = leadership.borrow_and_update().clone();
            let term = now.ready.then_some(now.term);
            if term != self.with(shard, |leader| leader.term()) {
                self.resign(shard);
                if term.is_some() && group.with(Shard::version).needs_migration() {
                    migrate(shard, &group, self.io.deps.clock.cluster_ms()).await;
                    continue;
                }
                if let Some(term) = term {
                    let (io, origin, shared) = (self.io.clone(), self.origin.clone(), self.shared.clone());
                    self.replicas.update(shard, |hosted| hosted.is_led = true);
                    self.led.borrow_mut().insert(shard, Leader::begin(io, origin, shared, shard, term, group.clone()));
                }
            }
            if leadership.changed().await.is_err() {
                return self.resign(shard);
            }
        }
    }

    /// Drops the leader of a shard, if it has one here.
    pub(super) fn resign(&self, shard: ShardId) {
        self.with(shard, Leader::resign);
        self.led.borrow_mut().remove(&shard);
        self.replicas.update(shard, |hosted| hosted.is_led = false);
    }

    pub(super) fn shared(&self) -> RefMut<'_, Shared> {
        self.shared.borrow_mut()
    }

    /// Calls `act` if this node leads `shard` and has applied everything committed before.
    pub(super) fn with<T>(&self, shard: ShardId, act: impl FnOnce(&mut Leader) -> T) -> Option<T> {
        Some(act(&mut self.led.borrow().get(&shard)?.borrow_mut()))
    }

    pub(super) fn each(&self, mut act: impl FnMut(&mut Leader)) {
        self.led.borrow().values().for_each(|leader| act(&mut leader.borrow_mut()));
    }

    /// Hands a node's request to the leader of a shard, or answers that this node does not lead it.
    pub(super) fn serve(&self, from: NodeIncarnation, shard: ShardId, request: impl FnOnce(&mut Leader)) {
        if self.with(shard, request).is_none() {
            let leader = self.io.deps.directory.leader(shard).map(|(leader, _)| leader);
            self.io.send(from.node, ShardFrame::NotLeader { shard, leader });
        }
    }

    /// The leader that waits for a worker's answer with this token.
    pub(super) fn awaiting(&self, token: u64) -> Option<Rc<RefCell<Leader>>> {
        self.led.borrow().values().find(|leader| leader.borrow().awaits(token)).cloned()
    }

    /// Hands a question about slow readers to the leader of its shard. Without any, it is answered at once.
    pub(super) fn asked_readers(&self, from: NodeIncarnation, question: Question) {
        let Question { shard, number, .. } = question;
        if self.with(shard, |leader| leader.charge_readers(from, question)) != Some(true) {
            self.io.send_to(from, ShardFrame::ReadersTook { shard, numbers: vec![number] });
        }
    }

    /// A node has answered what it has sent to a client, and with that has processed all earlier frames.
    pub(super) fn attached(
        &self,
        from: NodeIncarnation,
        shard: ShardId,
        client_id: &ClientId,
        epoch: u64,
        sent_to: u64,
    ) {
        self.with(shard, |leader| leader.attached(client_id, epoch, sent_to));
        self.shared().large_answers.confirmed(from, shard, client_id);
        self.send_large_answers(from);
        self.with(shard, |leader| leader.deliver(client_id));
    }

    /// The link to a node has room again. The shards take turns with the sessions that waited for it, until it is crowded again.
    pub(super) fn resume_deliveries(&self, node: NodeId) {
        let mut has_resumed = true;
        while std::mem::take(&mut has_resumed) {
            self.each(|leader| has_resumed |= leader.resume_delivery(node));
        }
    }

    fn send_large_answers(&self, to: NodeIncarnation) {
        for answer in std::iter::from_fn(|| self.shared().large_answers.admit(to)) {
            self.with(answer.shard, |leader| leader.send_large_answer(answer));
        }
    }

    /// A command that a leader has submitted is complete. After a step of expiry, the next follows after a pause.
    pub(super) fn answered(self: &Rc<Self>, shard: ShardId, request: LeaderRequest, outcome: &Outcome) {
        if request != LeaderRequest::Expiry {
            self.with(shard, |leader| leader.answered(request, outcome));
            return;
        }
        let (leaders, pause) = (self.clone(), DUE_PAUSE * self.shared().expiring.len() as u32);
        self.io.deps.tasks.spawn(async move {
            sleep(pause).await;
            leaders.shared().expiring.remove(&shard);
            leaders.expire(shard);
        });
    }

    /// Has a shard do some of what has fallen due, unless it is doing so. Thousands of sessions may expire in one second, and a
    /// node may die with a hundred thousand connections: after each step the shard pauses for the others.
    fn expire(&self, shard: ShardId) {
        let due_ms = self.with(shard, |leader| leader.read(Shard::next_due_ms)).flatten();
        if due_ms.is_some_and(|at| at <= self.io.deps.clock.cluster_ms()) && self.shared().expiring.insert(shard) {
            self.origin.submit(shard, Command::Tick, ReplyTo::Leader(shard, LeaderRequest::Expiry));
        }
    }

    /// Proposes the entries that are due, and returns when the next one is.
    pub(super) fn end_turn(&self) -> Option<Instant> {
        let scopes = self.shared().stores.plan();
        if !scopes.is_empty() {
            self.io.is_space_short.set(self.shared().stores.is_short());
            self.each(|leader| leader.follow_plans(&scopes));
        }
        let now = Instant::now();
        self.led.borrow().values().filter_map(|leader| leader.borrow_mut().end_turn(now)).min()
    }

    /// Measures this node's store.
    pub(super) fn measure(&self) {
        self.shared().stores.measure(&self.io, &self.replicas);
    }

    pub(super) fn reported(&self, from: NodeIncarnation, shard: ShardId, report: ScopeReport) {
        let scope = report.scope();
        if self.shared().stores.enlarges_snapshot(shard, &report) {
            self.shared().stores.measure(&self.io, &self.replicas);
        }
        self.shared().stores.reported(from.node, shard, report);
        if from.node == self.io.me().node {
            self.with(shard, |leader| leader.report_arrived(&scope));
        }
        self.io.end_of_turn.ask();
    }

    pub(super) fn tick(&self) {
        self.shared().stores.tick(&self.io);
        if self.shared().stores.has_news() {
            self.io.end_of_turn.ask();
        }
        let overdue = self.shared().large_answers.tick();
        overdue.into_iter().for_each(|to| self.send_large_answers(to));
        for (shard, leader) in self.led.borrow().iter() {
            self.expire(*shard);
            leader.borrow_mut().tick();
        }
    }

    pub(super) fn link_down(&self, peer: NodeIncarnation) {
        self.shared().large_answers.link_down(peer);
        self.shared().stores.link_down(peer.node);
        self.each(|leader| leader.link_down(peer));
    }

    pub(super) fn begin_incarnation(&self) {
        self.shared().large_answers = Default::default();
        self.each(Leader::begin_incarnation);
    }
}

/// Tries to raise the log of an older release, or a new one, by an entry without commands. The shard has no [`Leader`] until that is applied.
async fn migrate(shard: ShardId, group: &Group<Shard>, now_ms: u64) {
    let (entry, version) = (Entry { now_ms, commands: Vec::new() }, ClusterVersion::OLDEST_SERVING);
    match group.propose(group.with(|state| encode_entry(state, &entry, version, Vec::new()))).await {
        Ok(()) => {
            tracing::debug!(shard = shard.0, cluster_version = version.number(), "raised the version of the shard")
        }
        Err(error) => {
            tracing::debug!(shard = shard.0, %error, "the version of the shard was not raised");
            sleep(TICK).await;
        }
    }
}
