//! This node's lease: its renewals, the report that goes with each, and whether the node may serve.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesOrdered;
use mqtt_model::identity::{GroupId, NodeId, NodeIncarnation, ShardId};
use mqtt_replication::ReplicationStatus;
use mqtt_shard::bus::ToWorker;
use mqtt_storage::GroupLog;
use tokio::time::{Instant, sleep_until};

use crate::control::leases::LEASE;
use crate::control::replica::Replica;
use crate::control::rpc::{ControlRequest, ControlResponse};
use crate::control::state::ControlAnswer;
use crate::control::status::{Lag, Overview, Report, ShardReport};
use crate::control::time::{self, ClusterTime, TimeReport};
use crate::node::lag::LateVoters;
use crate::node::readiness::Readiness;
use crate::node::{BEAT, ClusterNode, next_multiple};

/// Interval of the renewals. All members renew at the same moments of the cluster's time, so that the leader confirms its leadership
/// once for all.
pub(super) const RENEWAL_MS: u64 = 200;
/// Interval at which peers are asked again for their routes.
const ROUTES_RETRY: Duration = Duration::from_millis(500);
/// Renewals that wait for their answers. Each is sent on time, since one after the other would leave gaps between leases on a slow link.
const RENEWALS_IN_FLIGHT_MAX: usize = 5;
/// How soon a renewal is repeated that no leader has answered: the lease is running out.
const RETRY: Duration = Duration::from_millis(50);

/// The state of [`ClusterNode::lease_loop`] between renewals.
struct Renewals {
    readiness: Readiness,
    /// For each shard that this node leads, and its term.
    late_voters: BTreeMap<(GroupId, u64), LateVoters>,
    /// The last overview that the leader sent, and its digest.
    overview: (Option<u64>, Rc<Overview>),
    wall_differs: bool,
    routes_asked: Instant,
}

/// A renewal that was sent.
struct Renewal {
    origin: NodeIncarnation,
    /// Steady time.
    sent_ms: u64,
    /// The leader leaves the overview out if it is this one.
    overview: (Option<u64>, Rc<Overview>),
}

/// When the next renewal is due.
enum Next {
    OnSchedule,
    Soon,
    /// And the answers to those in flight no longer count.
    Anew {
        at_once: bool,
    },
}

impl ClusterNode {
    pub(super) async fn lease_loop(self: Rc<Self>, first_beat: Instant) {
        let (readiness, late_voters, overview) = Default::default();
        let mut renewals = Renewals { readiness, late_voters, overview, wall_differs: false, routes_asked: first_beat };
        // Answers are taken in the order of their renewals, so none from before a suspension can seem to end it.
        let (mut in_flight, mut due) = (FuturesOrdered::new(), first_beat);
        loop {
            tokio::select! {
                biased;
                Some((renewal, reply)) = in_flight.next() => {
                    let next = self.take_answer(&mut renewals, renewal, reply).await;
                    if let Next::Anew { .. } = next {
                        in_flight = FuturesOrdered::new();
                    }
                    if in_flight.is_empty() {
                        due = match next {
                            Next::Anew { at_once: true } => Instant::now(),
                            Next::Soon => Instant::now() + RETRY,
                            Next::OnSchedule | Next::Anew { .. } => self.next_renewal(first_beat),
                        };
                    }
                }
                () = sleep_until(due), if in_flight.len() < RENEWALS_IN_FLIGHT_MAX => {
                    due = if self.joined().is_some() && !self.membership.borrow().is_drained() {
                        in_flight.push_back(self.renew(&mut renewals));
                        Instant::now() + Duration::from_millis(RENEWAL_MS)
                    } else {
                        self.next_renewal(first_beat)
                    };
                }
            }
        }
    }

    fn next_renewal(&self, first_beat: Instant) -> Instant {
        match self.clock.estimated_cluster_ms().filter(|_| self.membership.borrow().serves()) {
            Some(cluster_ms) => Instant::now() + Duration::from_millis(RENEWAL_MS - cluster_ms % RENEWAL_MS),
            None => next_multiple(first_beat, BEAT / 2),
        }
    }

    fn renew<'n>(
        &'n self,
        renewals: &mut Renewals,
    ) -> impl Future<Output = (Renewal, Option<ControlResponse>)> + use<'n> {
        let (origin, report) = (self.myself(), self.report(renewals));
        let renewal = Renewal { origin, sent_ms: self.clock.steady_ms(), overview: renewals.overview.clone() };
        let (links, known_overview) = (self.link_reports(), renewal.overview.0);
        let request = ControlRequest::RenewWithLinks { origin, report, links, known_overview };
        async move { (renewal, self.ask_current_leader(request).await) }
    }

    async fn take_answer(&self, renewals: &mut Renewals, renewal: Renewal, reply: Option<ControlResponse>) -> Next {
        if self.membership.borrow().is_drained() || self.myself() != renewal.origin {
            return Next::Anew { at_once: true };
        }
        match reply {
            Some(ControlResponse::RenewedWithStandings { overview, time, version, standings }) => {
                renewals.overview =
                    overview.map_or(renewal.overview, |(digest, overview)| (Some(digest), Rc::new(overview)));
                // The leader's own are newer.
                if self.led_control().is_err() {
                    self.follow_standings(standings);
                }
                return self.take_lease(renewals, renewal.sent_ms, time, version);
            }
            Some(ControlResponse::Suspended(suspension)) => {
                if self.end_suspension(suspension).await {
                    return Next::Anew { at_once: true };
                }
            }
            Some(ControlResponse::Withdrawn(standings)) => {
                self.follow_standings(standings);
                self.evicted();
            }
            Some(ControlResponse::Control(ControlAnswer::Over)) => self.evicted(),
            Some(ControlResponse::Control(ControlAnswer::Left)) => self.leave(),
            // The leader does not know this incarnation.
            Some(ControlResponse::Control(_)) => self.membership.borrow_mut().rejoin(),
            // There is no leader at the moment.
            Some(_) | None => return Next::Soon,
        }
        self.update_serving();
        Next::Anew { at_once: false }
    }

    /// The renewal that was sent at `sent_ms` of steady time is granted, by a leader with this version of the control state.
    fn take_lease(&self, renewals: &mut Renewals, sent_ms: u64, time: ClusterTime, version: u64) -> Next {
        if self.membership.borrow_mut().take_suspended() {
            // Subscriptions have not waited for this node (K6).
            self.belongs_from(version);
            renewals.routes_asked = Instant::now();
        }
        let overview = renewals.overview.1.clone();
        self.control.borrow_mut().leader_has(version);
        self.volume.borrow_mut().note_promises(&overview);
        self.membership.borrow_mut().renewed(sent_ms, overview);
        self.follow_time(sent_ms, time, &mut renewals.wall_differs);
        self.publish_lease();
        if !self.knows_routes() {
            if renewals.routes_asked.elapsed() >= ROUTES_RETRY {
                renewals.routes_asked = Instant::now();
                self.ask_again_for_routes();
            }
            self.recall_routes();
        }
        self.update_serving();
        Next::OnSchedule
    }

    /// Sets the clock by the answer to a renewal that was sent at `sent_ms` of steady time. Logs once that this node's wall clock
    /// differs from those of most members, and once that it agrees again.
    fn follow_time(&self, sent_ms: u64, time: ClusterTime, wall_differs: &mut bool) {
        let now_ms = self.clock.steady_ms();
        let round_trip_ms = now_ms.saturating_sub(sent_ms);
        if round_trip_ms > LEASE.as_millis() as u64 {
            return;
        }
        let cluster_ms = time::follow(self.clock.estimated_cluster_at_ms(now_ms), time.cluster_ms, round_trip_ms);
        self.clock.follow(cluster_ms, now_ms, self.is_alone());
        let ahead_ms = time::offset(self.clock.wall_ms(), time.wall_ms);
        let differs = ahead_ms.unsigned_abs() > time::WALL_CLOCK_DIFFERS_MS;
        match (std::mem::replace(wall_differs, differs), differs) {
            (false, true) => tracing::warn!(
                ahead_seconds = ahead_ms / 1_000,
                "this node's wall clock differs from those of most members and is ignored; correct it, for example with NTP"
            ),
            (true, false) => tracing::info!("this node's wall clock agrees with those of most members again"),
            _ => {}
        }
    }

    pub(super) fn has_lease(&self) -> bool {
        self.membership.borrow().lease_end_ms(self.is_alone()) > self.clock.steady_ms()
    }

    /// Tells the workers until when they may acknowledge.
    pub(super) fn publish_lease(&self) {
        self.clock.hold_lease_until(self.membership.borrow().lease_end_ms(self.is_alone()));
    }

    /// Updates whether this node may serve: it needs a lease, full membership, all routes, and a cluster that is neither forming nor being restored.
    pub(super) fn update_serving(&self) {
        let me = self.myself();
        let is_active = self
            .control()
            .is_some_and(|control| control.reachable().any(|member| member.origin == me && member.active));
        self.publish_lease();
        let is_open = !self.is_forming() && self.open_restore().is_none();
        self.set_serving(self.has_lease() && is_active && self.knows_routes() && is_open);
    }

    pub(super) fn set_serving(&self, serving: bool) {
        if !self.membership.borrow_mut().set_serving(serving) {
            return;
        }
        match serving {
            true => tracing::info!(serving, "accepting clients"),
            false => tracing::info!(serving, "refusing clients until this node has a lease and knows all routes"),
        }
        self.to_all_workers(|| ToWorker::Serving(serving));
        // Before the status is published: a client that connects once the node is ready must not be refused.
        self.workers.borrow_mut().flush();
        match serving {
            // Before any command of a client: a new shard has none of the cluster's settings yet.
            true => self.host().settings_changed(),
            false => self.host().withdraw_opens(),
        }
    }

    /// The report that this node sends to the control leader.
    fn report(&self, renewals: &mut Renewals) -> Report {
        let (draining, connections) = (self.membership.borrow().is_draining(), self.workers.borrow().connections());
        Report {
            connections,
            sessions: self.host().totals().persistent_sessions as u64,
            draining,
            synced: self.knows_routes(),
            leads: self.shard_reports(&mut renewals.late_voters),
            receives: self.describe_catching_up(&mut renewals.readiness),
            time: TimeReport {
                cluster_ms: self.clock.estimated_cluster_ms(),
                applied_ms: self.host().applied_ms(),
                wall_ms: self.clock.wall_ms(),
            },
        }
    }

    /// The reports on the shards that this node leads. What it knew of other shards and terms is dropped.
    fn shard_reports(&self, late_voters: &mut BTreeMap<(GroupId, u64), LateVoters>) -> Vec<ShardReport> {
        let mut known = std::mem::take(late_voters);
        let report = |(group, replica): (GroupId, Rc<dyn Replica>)| {
            let (shard, term) = (group.shard()?, replica.led_term()?);
            let late = late_voters.entry((group, term)).or_insert(known.remove(&(group, term)).unwrap_or_default());
            Some(self.shard_report(shard, term, replica.replication_status(), late))
        };
        self.replicas.all().into_iter().filter_map(report).collect()
    }

    fn shard_report(&self, shard: ShardId, term: u64, status: ReplicationStatus, late: &mut LateVoters) -> ShardReport {
        let (me, log) = (self.myself().node, self.log.group(GroupId::of_shard(shard)));
        let late = late.check(&status, Instant::now());
        // A process that has not joined yet may have lost what its predecessor has acknowledged.
        let control = self.control().unwrap_or_default();
        let is_linked = |node| control.members.get(&node).is_some_and(|member| self.has_working_link(member.origin));
        let has_log = |node: NodeId| node == me || (is_linked(node) && status.has_caught_up(node, &log));
        let in_sync = |node: &NodeId| has_log(*node) && !late.contains(node);
        ShardReport {
            shard,
            term,
            in_sync: status.voters.iter().copied().filter(in_sync).collect(),
            promised: status.promised(),
            lag: lag(&log, &status),
            voters: status.voters,
            learners: status.learners,
        }
    }
}

/// The members whose logs end before that of their leader.
fn lag(log: &GroupLog, replication_status: &ReplicationStatus) -> BTreeMap<NodeId, Lag> {
    let next = replication_status.last_index.map_or(0, |last| last + 1);
    let late = replication_status.matched.iter().map(|(node, matched)| (*node, matched.map_or(0, |last| last + 1)));
    let late = late.filter(|(_, has)| *has < next);
    late.map(|(node, has)| (node, Lag { entries: next - has, bytes: log.bytes_in(has..next) })).collect()
}
