//! What a node does while a member stands still, and after it stood still itself. `docs/internals/pauses.md` has the whole protocol.

use std::collections::BTreeMap;
use std::time::Duration;

use mqtt_model::identity::{ConnectionId, NodeId, NodeIncarnation, ShardId};
use mqtt_shard::bus::{ToCluster, ToWorker};
use mqtt_shard::{ClientEpoch, Effect, Evicted, Shard};
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::time::Instant;

use crate::control::leases::Contact;
use crate::control::rpc::{ControlRequest, ControlResponse};
use crate::control::state::ControlAnswer;
use crate::control::suspension::{Suspension, SuspensionStep};
use crate::limits::REVOKED_CONNECTIONS_MAX;
use crate::links::link::{LINK_TIMEOUT_MS, PEER_SUSPECT_MS, PING_MS};
use crate::node::ClusterNode;

/// The control group elects another leader after this silence of its leader's node, early enough for most leases to be renewed.
const CONTROL_LEADER_SUSPECT_MS: u64 = 500;
/// Time after the longest pause in which the node catches up, or is evicted. With the default pause, it ends within K3's three seconds.
const RECOVERY: Duration = Duration::from_millis(800);
/// A beat that follows the last after this time is late.
const LATE_BEAT: Duration = Duration::from_millis(250);
/// From the loss of the majority until the workers count: the lease, a beat and a tick.
const CUT_OFF_NOTICED: Duration = Duration::from_millis(1_200);

/// The longest pause of a node that costs no connection, and the timeouts that follow from it.
#[derive(Clone, Copy)]
pub(super) struct PauseMax(pub Duration);

/// The state of [`ClusterNode::watch_pauses`] between beats.
#[derive(Default)]
pub(super) struct Pauses {
    last_beat: Option<Instant>,
    /// When a beat was last late, because this node stood still or is overloaded.
    late_at: Option<Instant>,
    /// Until then, no request is refused for being late.
    held_until: Option<Instant>,
    /// What the workers were last told.
    cut_off: Duration,
    /// Closed when the last revocation is over.
    revoking: Option<oneshot::Receiver<()>>,
}

/// Evicted connections of one member, and the client id that each held.
type Unreleased = (Vec<(ConnectionId, Evicted)>, Vec<ClientEpoch>);

impl PauseMax {
    /// A pause may begin just before a ping is due, and the first one after it takes time, too.
    pub(super) fn link_timeout(self) -> Duration {
        self.0 + Duration::from_millis(2 * PING_MS)
    }

    /// For how long a link may be reported down before one of its ends withdraws. The first report comes after [`PEER_SUSPECT_MS`].
    pub(super) fn cut_max(self) -> Duration {
        self.link_timeout().max(Duration::from_millis(LINK_TIMEOUT_MS)) - Duration::from_millis(PEER_SUSPECT_MS)
    }

    /// For how long a member that is heard may fail to renew its lease.
    pub(super) fn busy_max(self) -> Duration {
        2 * self.link_timeout()
    }

    /// For how long a request waits, from the beginning of a pause.
    fn wait_max(self) -> Duration {
        self.0 + RECOVERY
    }

    /// For how long clients stay connected to a node that may not serve. One that is only slow gets all the time of a request.
    fn cut_off(self, is_only_slow: bool) -> Duration {
        if is_only_slow { self.wait_max() } else { self.wait_max().saturating_sub(CUT_OFF_NOTICED) }
    }
}

impl Pauses {
    pub(super) fn holds_deadlines(&self) -> bool {
        self.held_until.is_some()
    }

    /// `awaited_until` is when the wait for the silent peers ends, if there are any. A hold is not extended for them: a peer that falls
    /// silent again and again must not keep every request waiting (K3).
    fn beat(&mut self, now: Instant, awaited_until: Option<Instant>) {
        let gap = self.last_beat.replace(now).map_or(Duration::ZERO, |last| now - last);
        if gap >= LATE_BEAT {
            self.late_at = Some(now);
        }
        let stood_still = gap >= Duration::from_millis(PEER_SUSPECT_MS);
        let held_until = self.held_until.or(awaited_until).max(stood_still.then(|| now + RECOVERY));
        self.held_until = held_until.filter(|until| now < *until);
    }
}

impl ClusterNode {
    pub(super) fn contact(&self, origin: NodeIncarnation) -> Contact {
        if origin == self.myself() {
            return Contact::Heard;
        }
        match (self.links.peer(origin.node) == Some(origin.incarnation), self.links.hears(origin.node)) {
            (true, true) => Contact::Heard,
            (true, false) => Contact::Silent,
            (false, _) => Contact::Lost,
        }
    }

    /// Whether a node counts as alive in the control group. A leader behind a saturated or one-way link is heard but grants no lease,
    /// and has to be replaced before the clients of the others are disconnected.
    pub(super) fn hears_promptly(&self, node: NodeId) -> bool {
        let lease_end_ms = self.membership.borrow().lease_end_ms(self.is_alone());
        let has_just_lost_lease = (self.clock.steady_ms().checked_sub(lease_end_ms))
            .is_some_and(|ms| lease_end_ms > 0 && Duration::from_millis(ms) < self.pause_max.wait_max());
        self.links.silence(node).is_some_and(|silence| silence.observed_ms < CONTROL_LEADER_SUSPECT_MS)
            && !(has_just_lost_lease && self.probes.borrow().lags(node))
    }

    /// Called at each beat.
    pub(super) fn watch_pauses(&self, pauses: &mut Pauses) {
        let silent = self.links.nodes().into_iter().filter(|node| !self.links.hears(*node));
        let silent: Vec<_> = silent.filter_map(|node| Some((node, self.links.silence(node)?.since))).collect();
        let silent_since = silent.iter().map(|(_, since)| *since).max();
        let ping = Duration::from_millis(PING_MS);
        self.host().set_silent(silent.into_iter().map(|(node, since)| (node, since + ping)).collect());
        pauses.beat(Instant::now(), silent_since.map(|since| since + self.pause_max.wait_max()));
        if self.routes.borrow_mut().take_progress() {
            // Requests that wait for a long list of routes are slow, and have not failed.
            pauses.held_until = pauses.held_until.max(Some(Instant::now() + RECOVERY));
        }
        self.host().hold_deadlines(pauses.holds_deadlines());

        let was_late = pauses.late_at.is_some_and(|at| at.elapsed() < self.pause_max.wait_max());
        let cut_off = self.pause_max.cut_off(was_late || self.has_lease() || self.membership.borrow().was_suspended());
        if std::mem::replace(&mut pauses.cut_off, cut_off) != cut_off {
            self.to_all_workers(|| ToWorker::CutOffAfter { ms: cut_off.as_millis() as u64 });
        }
        if pauses.revoking.as_mut().is_none_or(|last| last.try_recv() != Err(TryRecvError::Empty)) {
            pauses.revoking = self.revoke_connections();
        }
    }

    /// Releases the client ids that suspended members cannot release themselves, once the control group has noted that (K2, K4).
    fn revoke_connections(&self) -> Option<oneshot::Receiver<()>> {
        let unreleased = self.unreleased().filter(|unreleased| !unreleased.is_empty())?;
        let (running, done) = oneshot::channel();
        self.spawn(|this| async move {
            for (origin, (connections, clients)) in unreleased {
                if this.step_suspension(origin, SuspensionStep::Revoke(connections)).await {
                    for (client_id, epoch) in clients {
                        this.host().worker(ToCluster::Released { client_id, epoch });
                    }
                }
            }
            drop(running);
        });
        Some(done)
    }

    /// The evicted connections of suspended members that are not heard, in the shards that this node leads.
    fn unreleased(&self) -> Option<BTreeMap<NodeIncarnation, Unreleased>> {
        let control = self.control().filter(|control| !control.suspensions.is_empty())?;
        let silent: Vec<_> = control.suspended().filter(|origin| self.contact(*origin) != Contact::Heard).collect();
        let mut unreleased = BTreeMap::<_, Unreleased>::new();
        let mut read = |state: &Shard| {
            let next_page = |page: &Vec<Effect>| Some(state.evictions(Some(&page.last()?.about()?)));
            let evictions = std::iter::successors(Some(state.evictions(None)), next_page).flatten();
            for eviction in evictions.take(REVOKED_CONNECTIONS_MAX / usize::from(control.shards)) {
                if let Effect::Evict { client_id, holder, epoch, why } = eviction
                    && silent.contains(&holder.origin)
                {
                    let (connections, clients) = unreleased.entry(holder.origin).or_default();
                    connections.push((holder.connection, why));
                    clients.push((client_id, epoch));
                }
            }
        };
        for shard in (0..control.shards).map(ShardId) {
            self.host().read_led(shard, &mut read);
        }
        Some(unreleased)
    }

    /// Has the workers close the revoked connections before they write anything again, and tells the control group. False if the
    /// suspension may still last.
    pub(super) async fn end_suspension(&self, Suspension { version, revoked }: Suspension) -> bool {
        tracing::warn!(
            lost_client_ids = revoked.len(),
            "this node was silent for longer than its lease, and resumes; see replication.pause_max_ms"
        );
        self.membership.borrow_mut().suspended();
        self.clock.fence();
        self.set_serving(false);
        let workers = self.workers.borrow().count();
        for worker in 0..workers {
            let own = revoked.iter().filter(|(connection, _)| connection.worker == worker);
            self.to_worker(worker, ToWorker::Revoked(own.map(|(connection, why)| (*connection, *why)).collect()));
        }
        self.step_suspension(self.myself(), SuspensionStep::End(version)).await
    }

    /// True if the control group has stored the step.
    async fn step_suspension(&self, origin: NodeIncarnation, step: SuspensionStep) -> bool {
        let reply = self.ask_current_leader(ControlRequest::Suspension(origin, step)).await;
        matches!(reply, Some(ControlResponse::Control(ControlAnswer::Done(_))))
    }
}
