//! Decides which members are fit to lead and to serve, from what all report about their links. `docs/internals/links.md` has the rules.
//!
//! Pure: the control leader passes the reports and the time, and sends the result with each lease. Deliberately absent: how a link is
//! measured (`node::probes`), and the eviction of a member that nobody hears (`leases`).

mod link_map;
mod probation;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mqtt_model::identity::NodeId;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use self::link_map::{BadLink, LinkMap};
pub(crate) use self::link_map::{LinkReport, LinkReports, LinkState};
pub use self::link_map::{SLOW_FACTOR, SLOW_MS};
use self::probation::Probation;
use crate::control::state::Control;
use crate::control::status::Overview;

/// A longer time between two decisions is a pause of the leader, and says nothing about the others.
const STEP_MAX: Duration = Duration::from_millis(200);
/// A process with so many recent failures is unstable, and with one less if the last one has it evicted.
const UNSTABLE_FAILURES: u8 = 3;
/// A member that nobody has heard for this long is simply down, and its defect is not told.
const DOWN_AFTER: Duration = Duration::from_secs(10);

/// The standings that are not the default.
pub(crate) type Standings = BTreeMap<NodeId, Standing>;

/// What the control leader has decided about a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Standing {
    /// With a defect it is unfit, and gives up what it leads.
    pub defect: Option<Defect>,
    /// The members at the other ends of its bad links.
    pub peers: BTreeSet<NodeId>,
    /// It gets no lease, and may not join.
    pub is_withdrawn: bool,
    /// Until this is over, no leader hands it a shard.
    pub leading: Probation,
    /// Until this is over it stays withdrawn, if the others can do without it.
    pub serving: Probation,
}

/// Why a member is unfit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Defect {
    /// It does not reach some members that others reach.
    Cut,
    /// Its links are much slower than those of the others.
    Slow,
    /// It fails again and again.
    Unstable,
}

/// What the leader knows beside the reports.
pub(crate) struct Situation<'s> {
    pub leader: NodeId,
    pub control: &'s Control,
    /// The voters of the control group.
    pub voters: &'s BTreeSet<NodeId>,
    pub overview: &'s Overview,
    /// For how long a link may be reported down before one of its ends withdraws.
    pub cut_max: Duration,
}

/// The state of the decision, for one term of the control leader.
#[derive(Default)]
pub(crate) struct Judge {
    links: LinkMap,
    members: BTreeMap<NodeId, Record>,
    decided_at: Option<Instant>,
}

#[derive(Default)]
struct Record {
    standing: Standing,
    /// The process that has last joined, or asked to.
    process: Option<u64>,
    /// The recent failures of that process.
    failures: u8,
    was_evicted: bool,
    unheard_for: Duration,
}

/// What is observed of a member now.
struct Symptoms {
    blame: Option<Blame>,
    is_heard_by_leader: bool,
    is_heard_by_anybody: bool,
    /// One of its links is down or unusable, if only for a moment.
    is_doubtful: bool,
    is_evicted: bool,
}

/// The confirmed bad links that a member has to answer for.
struct Blame {
    defect: Defect,
    peers: BTreeSet<NodeId>,
    is_unusable: bool,
}

impl Judge {
    /// Continues the decisions of the previous leader.
    pub(crate) fn resume(standings: &Standings) -> Judge {
        let record = |standing: &Standing| Record { standing: standing.clone(), ..Record::default() };
        Judge {
            members: standings.iter().map(|(node, standing)| (*node, record(standing))).collect(),
            ..Judge::default()
        }
    }

    pub(crate) fn report(&mut self, node: NodeId, links: LinkReports, now: Instant) {
        self.links.report(node, links, now);
    }

    /// Whether some member does not hear this one.
    pub(crate) fn is_reported_down(&self, node: NodeId) -> bool {
        self.links.states_of(node).any(|state| state == LinkState::Down)
    }

    /// A process asks to join. A new one is kept out only by links that are bad now.
    pub(crate) fn joins(&mut self, node: NodeId, process: u64) {
        let Some(record) = self.members.get_mut(&node) else { return };
        if record.process.replace(process) != Some(process) {
            record.failures = 0;
            record.standing = Standing { leading: record.standing.leading, ..Standing::default() };
        }
    }

    /// Decides anew; `None` if the leader hears no majority, and so cannot tell whose links are bad.
    pub(crate) fn decide(&mut self, situation: &Situation<'_>, now: Instant) -> Option<Standings> {
        let Situation { leader, control, voters, .. } = *situation;
        let elapsed = self.decided_at.replace(now).map_or(Duration::ZERO, |last| STEP_MAX.min(now - last));
        self.members.retain(|node, _| control.members.contains_key(node));
        self.links.retain_fresh(|node| control.members.contains_key(node), now);
        if !is_majority(voters, |voter| self.links.hears(leader, *voter)) {
            return None;
        }
        let (cut, mut slow) = (self.links.cut_links(elapsed, situation.cut_max), self.links.slow_links(elapsed));
        let unusable: BTreeSet<NodeId> =
            slow.iter().filter(|link| link.is_unusable).flat_map(|link| link.ends).collect();
        let mut blamed = self.blame(situation, Defect::Cut, cut);
        slow.retain(|link| !link.ends.iter().any(|end| blamed.contains_key(end)));
        blamed.extend(self.blame(situation, Defect::Slow, slow));
        for (node, member) in &control.members {
            let is_down = |state| state == LinkState::Down;
            let symptoms = Symptoms {
                blame: blamed.remove(node),
                is_heard_by_leader: self.links.hears(leader, *node),
                is_heard_by_anybody: *node == leader || !self.links.states_of(*node).all(is_down),
                is_doubtful: unusable.contains(node) || self.is_reported_down(*node),
                is_evicted: member.unreachable,
            };
            let record = self.members.entry(*node).or_default();
            record.process.get_or_insert(member.process);
            record.observe(symptoms, elapsed);
        }
        self.withdraw(situation);
        let standings = self.members.iter().map(|(node, record)| (*node, record.published()));
        Some(standings.filter(|(_, standing)| *standing != Standing::default()).collect())
    }

    /// Chooses few members without whom no link is bad. Links that are not confirmed yet count for the choice, since those of one member
    /// do not fail at the same moment.
    fn blame(&self, situation: &Situation<'_>, defect: Defect, mut links: Vec<BadLink>) -> BTreeMap<NodeId, Blame> {
        let mut blamed = BTreeMap::new();
        loop {
            let mut counts = BTreeMap::<NodeId, usize>::new();
            links.iter().flat_map(|link| link.ends).for_each(|end| *counts.entry(end).or_default() += 1);
            let worst = counts.into_iter().max_by_key(|(node, count)| (*count, self.expendability(situation, *node)));
            let Some((node, _)) = worst else { return blamed };
            let own: Vec<BadLink> = links.extract_if(.., |link| link.ends.contains(&node)).collect();
            if own.iter().any(|link| link.is_confirmed) {
                let peers = own.iter().flat_map(|link| link.ends).filter(|end| *end != node).collect();
                let is_unusable = own.iter().any(|link| link.is_confirmed && link.is_unusable);
                blamed.insert(node, Blame { defect, peers, is_unusable });
            }
        }
    }

    /// Of the two ends of a bad link, the one with the greater value is blamed. It stays the same one while the link is bad.
    fn expendability(&self, situation: &Situation<'_>, node: NodeId) -> impl Ord + use<> {
        let Situation { leader, control, overview, .. } = *situation;
        let standing = self.members.get(&node).map(|record| &record.standing);
        (
            node != leader,
            !control.is_reachable(node),
            standing.is_some_and(|standing| standing.defect.is_some()),
            !overview.is_ready(node),
            standing.map_or(0, |standing| standing.leading.failures()),
            Reverse(overview.members.get(&node).map_or(0, |member| member.connections)),
            node,
        )
    }

    /// Withdraws the members that may not serve, as far as the others can do without them: leases need the reports of a majority, and each
    /// shard a leader with a lease. The control leader first has to hand over.
    fn withdraw(&mut self, situation: &Situation<'_>) {
        let Situation { leader, control, voters, .. } = *situation;
        let reachable = control.reachable().map(|member| member.origin.node);
        let mut serving: BTreeSet<NodeId> = reachable.filter(|node| self.links.hears(leader, *node)).collect();
        let mut records: Vec<_> = self.members.iter_mut().collect();
        records.sort_by_key(|(_, record)| !record.standing.is_withdrawn);
        for (node, Record { standing, .. }) in records {
            let stays = |other: &NodeId| other != node && serving.contains(other);
            standing.is_withdrawn = !standing.serving.is_over()
                && *node != leader
                && is_majority(voters, stays)
                && control.placed_on(*node).all(|shard| control.voters(shard).iter().any(stays));
            if standing.is_withdrawn {
                serving.remove(node);
            }
        }
    }
}

impl Record {
    fn observe(&mut self, symptoms: Symptoms, elapsed: Duration) {
        let Symptoms { blame, is_heard_by_leader, is_heard_by_anybody, is_doubtful, is_evicted } = symptoms;
        let (standing, elapsed_ms) = (&mut self.standing, elapsed.as_millis() as u32);
        let has_failed = standing.leading.observe(blame.is_some() || !is_heard_by_leader, elapsed_ms);
        standing.serving.observe(blame.as_ref().is_some_and(|blame| blame.is_unusable), elapsed_ms);
        self.failures = (self.failures + u8::from(has_failed)).min(standing.leading.failures());
        let is_newly_evicted = !std::mem::replace(&mut self.was_evicted, is_evicted) && is_evicted;
        let is_unstable =
            (has_failed || is_newly_evicted) && self.failures + u8::from(is_newly_evicted) >= UNSTABLE_FAILURES;
        if (is_doubtful && !standing.serving.is_over()) || (is_newly_evicted && is_unstable) {
            standing.serving.begin();
        }
        match (blame, standing.defect) {
            (Some(Blame { defect, peers, .. }), _) => (standing.defect, standing.peers) = (Some(defect), peers),
            (None, None) if is_unstable => standing.defect = Some(Defect::Unstable),
            (None, Some(Defect::Unstable)) if !standing.leading.is_over() => {}
            (None, _) if standing.serving.is_over() => (standing.defect, standing.peers) = Default::default(),
            (None, _) => {}
        }
        self.unheard_for = if is_heard_by_anybody { Duration::ZERO } else { self.unheard_for + elapsed };
    }

    fn published(&self) -> Standing {
        Standing { defect: self.standing.defect.filter(|_| self.unheard_for < DOWN_AFTER), ..self.standing.clone() }
    }
}

fn is_majority(voters: &BTreeSet<NodeId>, counts: impl Fn(&NodeId) -> bool) -> bool {
    voters.iter().filter(|voter| counts(voter)).count() > voters.len() / 2
}

#[cfg(test)]
mod tests;
