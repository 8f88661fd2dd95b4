//! How this node enters and leaves the cluster: it joins, begins a new incarnation after an eviction, drains, or is removed.

use std::rc::Rc;
use std::time::Duration;

use mqtt_model::identity::{GroupId, Incarnation};
use mqtt_shard::bus::ToWorker;
use tokio::time::{Instant, sleep, timeout};

use crate::control::rpc::{ControlRequest, ControlResponse};
use crate::control::state::{ControlAnswer, Joiner};
use crate::node::{BEAT, ClusterNode, next_beat};

/// How long to wait before asking again for a name that a member has.
const NAME_TAKEN: Duration = Duration::from_millis(300);
/// How long a drain waits for the answers to the last commands of its clients.
const LAST_COMMANDS_WAIT: Duration = Duration::from_secs(1);

impl ClusterNode {
    /// The version of the control state at which this incarnation joined, if it has.
    pub(super) fn joined(&self) -> Option<u64> {
        self.membership.borrow().joined()
    }

    /// Bootstraps or joins the cluster, and joins again whenever this incarnation has ended.
    pub(super) async fn join_loop(self: Rc<Self>, first_beat: Instant) {
        let began = Instant::now();
        loop {
            let cluster = self.control().map(|control| control.cluster).filter(|cluster| *cluster != 0);
            let cluster = cluster.or(self.own_cluster());
            if let Some(cluster) = cluster
                && let Err(error) = self.save_identity(cluster, false).await
            {
                tracing::warn!(%error, "the record of this node's cluster cannot be written; trying again");
            }
            let bootstrap = (cluster.is_none() && !self.has_belonged()).then(|| self.may_bootstrap(began.elapsed()));
            if self.membership.borrow().has_left() || self.membership.borrow().is_drained() || self.is_given_up() {
                // The node stays outside until its process ends.
            } else if bootstrap == Some(Ok(())) {
                if let Err(error) = self.bootstrap().await {
                    tracing::error!(%error, "cannot bootstrap the cluster");
                }
            } else if self.joined().is_none() {
                self.join().await;
            }
            self.bootstrap.borrow_mut().set_obstacle(bootstrap.and_then(Result::err));
            next_beat(first_beat, if cluster.is_none() { BEAT / 5 } else { BEAT }).await;
        }
    }

    async fn join(&self) {
        // While this process stood still, another member may have adopted its shards. The health of its log tells.
        if self.config.take_over.is_some() && self.log.confirm().await.is_err() {
            return;
        }
        match self.ask(ControlRequest::Join(self.joiner())).await {
            Some(ControlResponse::Joined { version, cluster }) => self.accepted(version, cluster).await,
            Some(ControlResponse::Withdrawn(standings)) => self.follow_standings(standings),
            Some(ControlResponse::Control(answer)) => match answer {
                ControlAnswer::Over => self.evicted(),
                ControlAnswer::Left => self.leave(),
                ControlAnswer::OlderCopy(known) => self.has_older_copy(known),
                ControlAnswer::GivenUp(number) => self.was_given_up(number),
                ControlAnswer::NameTaken => {
                    tracing::warn!(
                        name = self.config.name,
                        "cannot join: a live member has the same name or the same node id; trying again"
                    );
                    // A member that has just died counts as alive for a moment.
                    sleep(NAME_TAKEN).await;
                }
                answer => tracing::warn!(?answer, "the cluster refused this node"),
            },
            Some(_) | None => {}
        }
    }

    async fn accepted(&self, version: u64, cluster: u64) {
        if let Some(own) = self.own_cluster().filter(|own| *own != cluster) {
            let (own, other) = (format!("{own:016x}"), format!("{cluster:016x}"));
            tracing::error!(own, other, "a node of another cluster accepted this node; it stays in its own cluster");
        } else if let Err(error) = self.erase_unfinished_bootstrap(cluster).await {
            tracing::error!(%error, "what is left of an unfinished bootstrap cannot be erased; it does not join");
        } else if let Err(error) = self.save_identity(cluster, false).await {
            tracing::error!(%error, "the record of this node's cluster cannot be written; it does not join");
        } else {
            tracing::info!(version, "joined the cluster");
            self.belongs_from(version);
            self.start_replica(GroupId::CONTROL);
        }
    }

    /// This incarnation is a member from this version of the control state on; asks all linked peers for their routes.
    pub(super) fn belongs_from(&self, version: u64) {
        self.membership.borrow_mut().join(version, Instant::now());
        self.control.borrow_mut().leader_has(version);
        self.forget_routes();
        (self.config.founded)();
        self.ask_all_for_routes();
    }

    pub(super) fn joiner(&self) -> Joiner {
        let volume = self.volume.borrow();
        Joiner {
            origin: self.myself(),
            name: self.config.name.clone(),
            address: self.config.address.clone(),
            version: self.config.version.clone(),
            zone: self.config.zone.clone(),
            process: self.config.seed,
            earlier: volume.earlier_processes(self.config.seed).collect(),
            rebuilds: volume.is_older_copy(),
            recoveries: self.own_cluster().map(|_| volume.recoveries()),
        }
    }

    /// The cluster declared this incarnation ended while the process was still running, or is about to: other nodes may hold its client
    /// ids now.
    pub(super) fn evicted(&self) {
        let Incarnation(run) = self.myself().incarnation;
        tracing::warn!(run, "the cluster evicted this node's incarnation; rejoining under a new one");
        self.begin_incarnation(Incarnation(run + 1));
    }

    pub(super) fn begin_incarnation(&self, next: Incarnation) {
        self.membership.borrow_mut().begin_incarnation();
        self.clock.fence();
        self.set_serving(false);
        self.routes.borrow_mut().doubt_shards();
        self.to_all_workers(|| ToWorker::Fenced);
        self.invalidate_users();
        self.probes.borrow_mut().begin_incarnation();
        self.links.begin_incarnation(next);
        self.forwards.borrow_mut().begin_incarnation();
        self.host().begin_incarnation();
    }

    /// This node has left the cluster for good: it serves no clients and waits until its process ends.
    pub(super) fn leave(&self) {
        if !self.membership.borrow().has_left() {
            tracing::info!("left the cluster");
            self.membership.borrow_mut().leave();
            self.publish_lease();
            // Other nodes may hold their client ids now (K4).
            self.to_all_workers(|| ToWorker::Fenced);
        }
    }

    /// Transfers all leaderships of this node and asks its clients to reconnect elsewhere, at most `rate` a second on
    /// each worker. Ready when this node leads nothing, its clients have gone and other members have their messages, or after `longest`.
    pub(super) async fn drain(&self, rate: u32, longest: Duration) {
        if self.membership.borrow_mut().begin_drain(Instant::now()) {
            let has_peers = self.control().is_some_and(|control| control.members.len() > 1);
            self.workers.borrow_mut().await_reports();
            self.to_all_workers(|| ToWorker::Drain { rate, has_peers });
        }
        let deadline = Instant::now() + longest;
        // When all nodes stop, the last one has nobody to hand over to.
        let can_transfer = || self.replicas.can_transfer_any(|voter| self.links.peer(voter).is_some());
        let is_passing_on = || self.workers.borrow().are_passing_on();
        while (can_transfer() || self.workers.borrow().connections() > 0 || is_passing_on())
            && Instant::now() < deadline
        {
            sleep(Duration::from_millis(50)).await;
        }
        if is_passing_on() {
            tracing::warn!(
                "the drain's time is up, and no other member has confirmed some messages of shared subscriptions"
            );
        }
        // The end of this incarnation would void the last acknowledgements of its clients, unless their shards have them.
        let deadline = Instant::now() + LAST_COMMANDS_WAIT;
        while self.host().unanswered_bytes() > 0 && Instant::now() < deadline {
            sleep(Duration::from_millis(10)).await;
        }
        self.membership.borrow_mut().end_drain();
        self.update_serving();
        // So that no node waits for this node's lease to run out. A single node has no one to tell.
        let _ = timeout(Duration::from_secs(1), self.ask(ControlRequest::IncarnationEnded(self.myself()))).await;
    }
}
