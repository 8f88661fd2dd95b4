//! The duties of the control group's leader: it grants leases, agrees on the time, adds and removes members, and places shards.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::mem;
use std::time::Duration;

use mqtt_model::encoding::encoded;
use mqtt_model::identity::{GroupId, NodeId, NodeIncarnation};
use mqtt_replication::Group;
use mqtt_runtime::clock::Clock;
use tokio::time::Instant;

use crate::control::fitness::LinkReports;
use crate::control::leases::{Contact, MemberView, member_step};
use crate::control::placement;
use crate::control::rpc::ControlResponse;
use crate::control::state::{Control, ControlAnswer, ControlCommand};
use crate::control::status::{Overview, Report};
use crate::control::suspension::SuspensionStep;
use crate::control::time::{self, ClusterTime, TimeReport};
use crate::node::ClusterNode;
use crate::node::adoption::Adoption;

/// A leader that has granted no renewal for this long was suspended itself, or no majority follows it.
const STOOD_STILL: Duration = Duration::from_millis(600);

/// The control leader's knowledge of the members. Only their reports outlast a term.
#[derive(Default)]
pub(super) struct ControlLeader {
    /// When each incarnation last renewed its lease, and its report.
    heard: BTreeMap<NodeIncarnation, (Instant, Report)>,
    /// Each node's last report about time, after this node's steady time at its arrival in milliseconds.
    clocks: BTreeMap<NodeId, (u64, TimeReport)>,
    /// The steady time before which the cluster's time is not slewed again.
    slew_at_ms: u64,
    term: u64,
    /// When a majority last confirmed this leader.
    confirmed_at: Option<Instant>,
    /// Incarnations that get no lease any more, because the command that ends them is in the log, and since when. A lease granted
    /// now would outlive them.
    revoked: BTreeMap<NodeIncarnation, Instant>,
    /// Incarnations whose suspension was proposed, and for which version of the control state. They get no lease in that version.
    suspending: BTreeMap<NodeIncarnation, u64>,
    unreachable_since: BTreeMap<NodeId, Instant>,
    /// The version of the control state in which no replica had to move.
    well_placed: Option<u64>,
}

impl ControlLeader {
    /// A majority follows this node in `term`. In a new term, or after it stood still, every member gets the full time to report again.
    fn confirmed(&mut self, term: u64, now: Instant) {
        let begins_anew = self.term != term || self.has_stood_still(now);
        if self.term != term {
            // Commands proposed in an earlier term have been applied by now, or never will be.
            let ControlLeader { heard, clocks, .. } = mem::take(self);
            *self = ControlLeader { heard, clocks, term, ..ControlLeader::default() };
        }
        if begins_anew {
            let undecided = self.heard.iter_mut().filter(|(origin, _)| !self.revoked.contains_key(origin));
            undecided.for_each(|(_, (heard_at, _))| *heard_at = now);
        }
        self.confirmed_at = Some(now);
    }

    fn has_stood_still(&self, now: Instant) -> bool {
        self.confirmed_at.is_none_or(|last| now.duration_since(last) > STOOD_STILL)
    }

    /// Records a renewal, or returns its refusal.
    fn renew(
        &mut self,
        control: &Control,
        origin: NodeIncarnation,
        report: Report,
        clock: &Clock,
    ) -> Option<ControlResponse> {
        let refusal = match control.members.get(&origin.node) {
            _ if control.denied.contains(&origin) => ControlAnswer::Over,
            Some(member) if member.unreachable || member.origin.incarnation > origin.incarnation => ControlAnswer::Over,
            Some(member) if member.origin != origin => ControlAnswer::Unknown,
            Some(_) if self.revoked.contains_key(&origin) || self.suspending.get(&origin) == Some(&control.version) => {
                return Some(ControlResponse::NotLeader(None));
            }
            Some(_) => {
                self.clocks.insert(origin.node, (clock.steady_ms(), report.time));
                self.heard.insert(origin, (Instant::now(), report));
                return control.suspensions.get(&origin).cloned().map(ControlResponse::Suspended);
            }
            None if control.left.contains_key(&origin.node) => ControlAnswer::Left,
            None => ControlAnswer::Unknown,
        };
        Some(ControlResponse::Control(refusal))
    }

    /// The recent reports about time, as they would read at `now_ms` of steady time.
    fn fresh_clocks(&self, now_ms: u64) -> impl Iterator<Item = (NodeId, TimeReport)> {
        let fresh = self.clocks.iter().filter(move |(_, (at_ms, _))| now_ms.abs_diff(*at_ms) <= time::REPORT_FRESH_MS);
        fresh.map(move |(node, (at_ms, report))| (*node, report.aged(now_ms.saturating_sub(*at_ms))))
    }

    /// The reports about time of a majority of the voters.
    fn majority_clocks(&self, voters: &BTreeSet<NodeId>, now_ms: u64) -> Option<Vec<TimeReport>> {
        let of_voters = self.fresh_clocks(now_ms).filter(|(node, _)| voters.contains(node));
        let reports: Vec<TimeReport> = of_voters.map(|(_, report)| report).collect();
        (reports.len() > voters.len() / 2).then_some(reports)
    }

    /// The cluster's time at `now_ms` of steady time, by the reports of a majority.
    fn agree_on_time(
        &mut self,
        clock: &Clock,
        now_ms: u64,
        reports: &[TimeReport],
        wall_offset_ms: i64,
    ) -> Option<u64> {
        let cluster_ms = match clock.estimated_cluster_at_ms(now_ms) {
            Some(own_ms) if time::are_delayed(own_ms, clock.wall_ms(), reports) => own_ms,
            own_ms => time::agree(own_ms, reports, wall_offset_ms)?,
        };
        if now_ms < self.slew_at_ms {
            return Some(cluster_ms);
        }
        self.slew_at_ms = now_ms + time::SLEW_INTERVAL_MS;
        Some(cluster_ms.saturating_add_signed(time::slew(reports)))
    }

    /// How far the wall clocks of most members are ahead of the cluster's time; `None` without enough recent reports.
    fn walls_ahead_ms(&self, control: &Control, clock: &Clock) -> Option<i64> {
        let (fresh, cluster_ms) = (self.fresh_clocks(clock.steady_ms()), clock.known_cluster_ms()?);
        let ahead_ms = |report: TimeReport| report.wall_ahead_ms().unwrap_or(time::offset(report.wall_ms, cluster_ms));
        let ahead: Vec<i64> = fresh.map(|(_, report)| ahead_ms(report)).collect();
        time::median(ahead.iter().copied()).filter(|_| ahead.len() > control.members.len() / 2)
    }

    /// The latest reports of the reachable members, combined.
    pub(super) fn overview(&self, control: &Control) -> Overview {
        let reports = control.reachable().filter_map(|member| self.heard.get_key_value(&member.origin));
        Overview::gather(reports.map(|(origin, (_, report))| (*origin, report)))
    }

    /// Checks all members, forgets incarnations that are no longer members, and returns the commands to propose. `voters` are those of
    /// the control group.
    fn check_members(
        &mut self,
        control: &Control,
        voters: &BTreeSet<NodeId>,
        contact: impl Fn(NodeIncarnation) -> Contact,
        busy_max: Duration,
        now: Instant,
    ) -> Vec<ControlCommand> {
        let is_member =
            |origin: &NodeIncarnation| control.members.get(&origin.node).is_some_and(|m| m.origin == *origin);
        self.heard.retain(|origin, _| is_member(origin));
        self.revoked.retain(|origin, _| is_member(origin));
        self.suspending.retain(|_, version| *version >= control.version);
        self.clocks.retain(|node, _| control.members.contains_key(node));
        for member in control.reachable() {
            // Silence counts from when this leader first expects to hear from the member.
            self.heard
                .entry(member.origin)
                .or_insert_with(|| (now, Report { receives: "has not reported".into(), ..Report::default() }));
        }
        let mut commands = Vec::new();
        for member in control.members.values() {
            let (origin, heard) = (member.origin, self.heard.get(&member.origin));
            let view = MemberView {
                origin,
                active: member.active,
                unreachable: member.unreachable,
                leaving: member.leaving,
                synced: heard.is_some_and(|(_, report)| report.synced),
                empty: member.leaving && !voters.contains(&origin.node) && self.has_no_replica(control, origin.node),
                suspended: control.suspensions.contains_key(&origin),
                contact: contact(origin),
                silent_for: heard.map_or(Duration::ZERO, |(at, _)| now.duration_since(*at)),
                denied_for: self.revoked.get(&origin).map(|since| now.duration_since(*since)),
            };
            let step = member_step(&view, busy_max);
            // A proposal is repeated until it is decided, also if the member is heard again.
            if step.suspends || self.suspending.get(&origin) == Some(&control.version) {
                self.suspending.insert(origin, control.version);
                commands.push(ControlCommand::Suspension(origin, SuspensionStep::Begin(control.version)));
            }
            match step.may_renew {
                Some(true) => drop(self.revoked.remove(&origin)),
                Some(false) => drop(self.revoked.entry(origin).or_insert(now)),
                None => {}
            }
            commands.extend(step.commands);
        }
        commands
    }

    /// Whether it is certain that no shard has a replica on a member, or is to have one.
    fn has_no_replica(&self, control: &Control, node: NodeId) -> bool {
        let led = self.overview(control).shards;
        control.placed_on(node).next().is_none()
            && led.len() == usize::from(control.shards)
            && !led.values().any(|(_, report)| report.has_replica_on(node))
    }

    /// Members that have been unreachable for longer than `timeout`, as this leader has seen in its term.
    pub(super) fn unreachable_for(&mut self, control: &Control, timeout: Duration, now: Instant) -> BTreeSet<NodeId> {
        let unreachable = control.members.iter().filter(|(_, member)| member.unreachable);
        let since = unreachable.map(|(node, _)| (*node, self.unreachable_since.get(node).copied().unwrap_or(now)));
        self.unreachable_since = since.collect();
        let lost = self.unreachable_since.iter().filter(|(_, since)| now.duration_since(**since) > timeout);
        lost.map(|(node, _)| *node).collect()
    }

    /// The next change of the placement: [`placement::plan`], unless it has found nothing to do in this very state, and
    /// otherwise [`placement::rescue`].
    fn place(&mut self, control: &Control, repair_after: Duration, now: Instant) -> Option<ControlCommand> {
        let lost = self.unreachable_for(control, repair_after, now);
        let state = lost.is_empty().then_some(control.version);
        let mut shards = Vec::new();
        if state.is_none() || self.well_placed != state {
            shards = placement::plan(control, &lost);
            self.well_placed = state.filter(|_| shards.is_empty());
        }
        if shards.is_empty() && !self.unreachable_since.is_empty() {
            let led = self.overview(control).shards.into_iter();
            shards = placement::rescue(control, &led.map(|(shard, (_, report))| (shard, report.in_sync)).collect());
        }
        (!shards.is_empty()).then_some(ControlCommand::Place { version: control.version, shards })
    }
}

impl ClusterNode {
    /// The control group and its term if this node leads it; otherwise the leader, if known. A group that needs the migration has no
    /// leader for anything else.
    pub(super) fn led_control(&self) -> Result<(Group<Control>, u64), Option<NodeId>> {
        let group = self.control.borrow().group().ok_or(None)?;
        let leadership = group.leadership().borrow().clone();
        match leadership.ready {
            true if group.with(|control| control.cluster_version.needs_migration()) => Err(None),
            true => Ok((group, leadership.term)),
            false => Err(leadership.leader.filter(|leader| *leader != self.myself().node)),
        }
    }

    /// Answers a renewal. The error is that of [`ClusterNode::led_control`].
    async fn grant_lease(&self, to: NodeIncarnation, report: Report) -> Result<ControlResponse, Option<NodeId>> {
        let (group, term) = self.led_control()?;
        // Only a leader that a majority still follows may grant anything.
        if !self.confirmation().await {
            return Err(None);
        }
        let mut leader = self.leader.borrow_mut();
        leader.confirmed(term, Instant::now());
        if let Some(refusal) = group.with(|control| leader.renew(control, to, report, &self.clock)) {
            return Ok(refusal);
        }
        let now_ms = self.clock.steady_ms();
        let (version, wall_offset_ms) = group.with(|control| (control.version, control.wall_offset_ms));
        // Without reports from a majority the time is unknown, and no lease may be granted.
        let reports = leader.majority_clocks(&group.replication_status().voters, now_ms).ok_or(None)?;
        let cluster_ms = leader.agree_on_time(&self.clock, now_ms, &reports, wall_offset_ms).ok_or(None)?;
        self.clock.follow(cluster_ms, now_ms, self.is_alone());
        let control = self.control();
        let ahead_ms = control.as_ref().and_then(|control| leader.walls_ahead_ms(control, &self.clock));
        let wall_ms = ahead_ms.map_or_else(|| self.clock.wall_ms(), |ms| cluster_ms.saturating_add_signed(ms));
        let overview = control.map(|control| leader.overview(&control)).unwrap_or_default();
        Ok(ControlResponse::Renewed { overview, time: ClusterTime { cluster_ms, wall_ms }, version })
    }

    /// The same for a member that reports its links, and knows the overview with a digest.
    pub(super) async fn grant_lease_with_standings(
        &self,
        to: NodeIncarnation,
        report: Report,
        links: LinkReports,
        known_overview: Option<u64>,
    ) -> Result<ControlResponse, Option<NodeId>> {
        if let Some(refusal) = self.check_renewal(to.node, links) {
            return Ok(refusal);
        }
        Ok(match self.grant_lease(to, report).await? {
            ControlResponse::Renewed { overview, time, version } => {
                let digest = BuildHasherDefault::<DefaultHasher>::new().hash_one(encoded(&overview));
                let overview = (known_overview != Some(digest)).then_some((digest, overview));
                ControlResponse::RenewedWithStandings { overview, time, version, standings: self.standings() }
            }
            refusal => refusal,
        })
    }

    /// Proposes the next changes of the control state, one at a time, if this node leads the control group.
    pub(super) fn lead_control_group(&self, adoption: &mut Adoption) {
        let (Some(replica), Some(control)) = (self.replicas.get(GroupId::CONTROL), self.control()) else { return };
        let (mut leader, now) = (self.leader.borrow_mut(), Instant::now());
        // After a standstill, members that renew their leases in vain are not silent: it is this leader that cannot grant anything.
        if replica.led_term() != Some(leader.term) || leader.has_stood_still(now) {
            return;
        }
        let is_lost = |origin: NodeIncarnation| self.is_withdrawn(origin.node) || control.denied.contains(&origin);
        let contact = |origin| if is_lost(origin) { Contact::Lost } else { self.contact(origin) };
        let voters = replica.replication_status().voters;
        let mut commands = leader.check_members(&control, &voters, contact, self.pause_max.busy_max(), now);
        let has_changed = |ahead_ms: &i64| control.wall_offset_ms.abs_diff(*ahead_ms) > time::WALL_OFFSET_CHANGE_MIN_MS;
        let ahead_ms = leader.walls_ahead_ms(&control, &self.clock);
        commands.extend(ahead_ms.filter(has_changed).map(ControlCommand::SetWallOffset));
        if commands.is_empty() {
            commands.extend(leader.place(&control, self.config.repair_after, now));
        }
        if control.is_forming && self.has_formed(&control, &voters, &leader.overview(&control)) {
            commands.push(ControlCommand::SetForming(false));
        }
        self.check_adoption(adoption, &mut leader, &control, now);
        if !commands.is_empty() {
            self.spawn(|this| async move {
                for command in commands {
                    tracing::debug!(?command, "proposing a change of the control state");
                    this.propose(command).await;
                }
            });
        }
    }
}
