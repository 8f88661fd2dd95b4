//! What a node does about the fitness of members: as the control leader it has that decided, and if it is unfit itself it gives up what it
//! leads. `docs/internals/links.md` has the rules.

use std::time::Duration;

use mqtt_model::identity::{GroupId, NodeId};
use mqtt_replication::ReplicationStatus;
use tokio::time::Instant;

use crate::control::fitness::{Defect, Judge, LinkReports, Situation, Standing, Standings};
use crate::control::reconfiguration;
use crate::control::rpc::ControlResponse;
use crate::control::state::{Control, ControlCommand, Joiner};
use crate::node::ClusterNode;
use crate::node::network::UnfitMember;

/// Older standings are not shown: this node has lost contact with the control leader.
const STANDINGS_FRESH: Duration = Duration::from_secs(2);
/// A node whose lease has ended this long ago gives up its shards. With the default pause, it has been evicted by then.
const RESIGN_AFTER_MS: u64 = 1_500;

#[derive(Default)]
pub(super) struct Fitness {
    /// The last decision of the control leader, and when it came.
    standings: Standings,
    received_at: Option<Instant>,
    /// The term in which this node leads the control group, and its decisions.
    judge: Option<(u64, Judge)>,
}

impl ClusterNode {
    pub(super) fn standings(&self) -> Standings {
        self.fitness.borrow().standings.clone()
    }

    fn has_standing(&self, node: NodeId, is_so: impl FnOnce(&Standing) -> bool) -> bool {
        self.fitness.borrow().standings.get(&node).is_some_and(is_so)
    }

    pub(super) fn is_on_probation(&self, node: NodeId) -> bool {
        self.has_standing(node, |standing| !standing.leading.is_over())
    }

    pub(super) fn is_withdrawn(&self, node: NodeId) -> bool {
        self.has_standing(node, |standing| standing.is_withdrawn)
    }

    fn has_defect(&self, node: NodeId) -> bool {
        self.has_standing(node, |standing| standing.defect.is_some())
    }

    /// Whether a member's links may lose packets. One that is only far away may stay so for good.
    pub(super) fn is_suspect(&self, node: NodeId) -> bool {
        let is_far = |standing: &Standing| standing.defect == Some(Defect::Slow);
        self.is_withdrawn(node)
            || self.with_judge(|judge| judge.is_reported_down(node)) == Some(true)
            || (self.is_on_probation(node) && !self.has_standing(node, is_far))
    }

    /// Whether this node would take over the shards of an unfit one.
    pub(super) fn is_fit(&self) -> bool {
        let (me, membership) = (self.myself().node, self.membership.borrow());
        membership.serves() && !membership.is_draining() && membership.overview().is_ready(me) && !self.has_defect(me)
    }

    /// The voter that takes over a group from this node, if this node is unfit to lead it.
    pub(super) fn fit_successor(&self, group: GroupId, status: &ReplicationStatus) -> Option<NodeId> {
        let me = self.myself().node;
        let Some(shard) = group.shard() else {
            // No member may have a lease, for want of a fit leader to grant it.
            let control = self.control().filter(|_| self.has_defect(me))?;
            let is_fit = |node| self.links.hears(node) && control.is_reachable(node) && !self.has_defect(node);
            return reconfiguration::successor(me, status, &status.voters, is_fit);
        };
        let lease_end_ms = self.membership.borrow().lease_end_ms(self.is_alone());
        let is_cut_off = self.clock.steady_ms() > lease_end_ms.saturating_add(RESIGN_AFTER_MS);
        let control = self.control().filter(|_| is_cut_off || self.has_defect(me))?;
        // Without a lease, this node learns only from its peers who is fit.
        let is_fit = |node| self.links.hears(node) && self.probes.borrow().is_fit(node);
        reconfiguration::successor(me, status, control.voters(shard), is_fit)
    }

    /// Names a member that a cut link is about to take out of service, or may. The overview shows that only once it has withdrawn.
    pub(super) fn describe_cut(&self) -> Option<String> {
        let (control, me) = (self.control()?, self.myself().node);
        control.reachable().find_map(|member| {
            let (node, name) = (member.origin.node, &member.name);
            if self.has_standing(node, |standing| !standing.serving.is_over()) {
                return Some(format!("{name} has had a bad link, and is about to be withdrawn"));
            }
            (node != me && !self.has_working_link(member.origin)).then(|| format!("the link to {name} is down"))
        })
    }

    /// Takes a decision of the control leader, and logs what is new in it.
    pub(super) fn follow_standings(&self, standings: Standings) {
        let control = self.control().unwrap_or_default();
        let mut fitness = self.fitness.borrow_mut();
        for (node, member) in &control.members {
            let summary =
                |standings: &Standings| standings.get(node).and_then(|it| Some((it.defect?, it.is_withdrawn)));
            if summary(&standings) == summary(&fitness.standings) {
                continue;
            }
            match standings.get(node).and_then(|standing| UnfitMember::of(&control, *node, standing)) {
                Some(unfit) => tracing::warn!(member = member.name, "{} {}", member.name, unfit.describe()),
                None if *node != self.myself().node && !self.links.hears(*node) => {
                    tracing::warn!(member = member.name, "{} is down", member.name)
                }
                None => tracing::info!(member = member.name, "{} is no longer unfit", member.name),
            }
        }
        (fitness.standings, fitness.received_at) = (standings, Some(Instant::now()));
    }

    /// The standings, unless they may be out of date.
    pub(super) fn fresh_standings(&self) -> Standings {
        if self.are_standings_fresh() { self.standings() } else { Standings::new() }
    }

    pub(super) fn are_standings_fresh(&self) -> bool {
        self.fitness.borrow().received_at.is_some_and(|at| at.elapsed() < STANDINGS_FRESH)
    }

    /// Called at each beat.
    pub(super) fn judge_members(&self) {
        let Some(control) = self.control().filter(|_| self.led_control().is_ok()) else { return };
        let (me, links, now) = (self.myself().node, self.link_reports(), Instant::now());
        let (voters, overview) = (self.replicas.status(GroupId::CONTROL).voters, self.membership.borrow().overview());
        let cut_max = self.pause_max.cut_max();
        let situation = Situation { leader: me, control: &control, voters: &voters, overview: &overview, cut_max };
        let standings = self.with_judge(|judge| {
            judge.report(me, links, now);
            judge.decide(&situation, now)
        });
        if let Some(standings) = standings.flatten() {
            self.follow_standings(standings);
        }
    }

    /// Takes the report of a member that renews its lease, and refuses the lease if it is withdrawn. That needs no confirmed leadership,
    /// which a leader with slow links may never get.
    pub(super) fn check_renewal(&self, node: NodeId, links: LinkReports) -> Option<ControlResponse> {
        self.with_judge(|judge| judge.report(node, links, Instant::now()))?;
        self.is_withdrawn(node).then(|| ControlResponse::Withdrawn(self.standings()))
    }

    /// Refuses a member that asks to join while it is withdrawn.
    pub(super) async fn check_joiner(&self, joiner: &Joiner) -> Option<ControlResponse> {
        let node = joiner.origin.node;
        self.with_judge(|judge| judge.joins(node, joiner.process))?;
        let control = self.control().filter(|_| self.is_withdrawn(node))?;
        if let Some(command) = end_of_predecessor(&control, joiner) {
            self.propose(command).await;
        }
        Some(ControlResponse::Withdrawn(self.standings()))
    }

    /// `None` unless this node leads the control group.
    fn with_judge<T>(&self, act: impl FnOnce(&mut Judge) -> T) -> Option<T> {
        let (_, term) = self.led_control().ok()?;
        let Fitness { standings, judge, .. } = &mut *self.fitness.borrow_mut();
        judge.take_if(|(known, _)| *known != term);
        Some(act(&mut judge.get_or_insert_with(|| (term, Judge::resume(standings))).1))
    }
}

/// A process that asks to join has fenced its previous incarnation, so nobody needs to wait for the end of that lease.
fn end_of_predecessor(control: &Control, joiner: &Joiner) -> Option<ControlCommand> {
    let member = control.reachable().find(|member| member.origin.node == joiner.origin.node)?;
    let is_predecessor = member.process == joiner.process && member.origin.incarnation < joiner.origin.incarnation;
    is_predecessor.then_some(ControlCommand::Unreachable(member.origin))
}
