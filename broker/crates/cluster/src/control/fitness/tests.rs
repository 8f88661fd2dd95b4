use mqtt_model::identity::{Incarnation, NodeIncarnation};

use super::*;
use crate::control::state::{ControlCommand, Joiner};

const LEADER: u64 = 1;
const STEP: Duration = Duration::from_millis(100);
const DOWN: LinkReport = LinkReport { state: LinkState::Down, round_trip_ms: None };

/// Members 1, 2 and so on, of which the first leads the control group.
struct Cluster {
    control: Control,
    judge: Judge,
    now: Instant,
    standings: Standings,
}

fn up(round_trip_ms: u32) -> LinkReport {
    LinkReport { state: LinkState::Steady, round_trip_ms: Some(round_trip_ms) }
}

/// The links between these pairs are as `bad` says, and the others are good.
fn between(pairs: &[[u64; 2]], bad: LinkReport) -> impl Fn(u64, u64) -> LinkReport {
    move |one, other| if pairs.contains(&[one, other]) || pairs.contains(&[other, one]) { bad } else { up(1) }
}

fn all_of(node: u64, bad: LinkReport) -> impl Fn(u64, u64) -> LinkReport {
    move |one, other| if [one, other].contains(&node) { bad } else { up(1) }
}

impl Cluster {
    fn of(members: u64) -> Cluster {
        let joiner = |node| Joiner {
            origin: NodeIncarnation { node: NodeId(node), incarnation: Incarnation(1) },
            name: format!("n{node}"),
            address: String::new(),
            version: String::new(),
            zone: String::new(),
            process: node,
            earlier: Vec::new(),
            rebuilds: false,
            recoveries: None,
        };
        let (mut control, founder) = (Control::default(), joiner(LEADER));
        control.apply(&ControlCommand::Found {
            cluster: 1,
            shards: 1,
            factor: None,
            queues: Default::default(),
            founder,
        });
        (2..=members).for_each(|node| _ = control.apply(&ControlCommand::Join(joiner(node))));
        control.placement = vec![[1, 2, 3].map(NodeId).to_vec()];
        Cluster { control, judge: Judge::default(), now: Instant::now(), standings: Standings::new() }
    }

    /// Lets time pass with these links. Only the members that reach the leader report.
    fn pass(&mut self, ms: u32, link: impl Fn(u64, u64) -> LinkReport) {
        let voters: BTreeSet<NodeId> = self.control.members.keys().copied().collect();
        for _ in 0..ms / 100 {
            self.now += STEP;
            for node in voters.iter().filter(|node| node.0 == LEADER || link(node.0, LEADER) != DOWN) {
                let links = voters.iter().filter(|peer| *peer != node).map(|peer| (*peer, link(node.0, peer.0)));
                self.judge.report(*node, links.collect(), self.now);
            }
            let (overview, cut_max) = (&Overview::default(), Duration::from_millis(1_800));
            let situation =
                Situation { leader: NodeId(LEADER), control: &self.control, voters: &voters, overview, cut_max };
            if let Some(standings) = self.judge.decide(&situation, self.now) {
                self.standings = standings;
            }
        }
    }

    fn heal(&mut self, ms: u32) {
        self.pass(ms, |_, _| up(1));
    }

    /// Each unfit member, its defect, and whether it is withdrawn.
    fn unfit(&self) -> Vec<(u64, Defect, bool)> {
        let describe = |(node, standing): (&NodeId, &Standing)| Some((node.0, standing.defect?, standing.is_withdrawn));
        self.standings.iter().filter_map(describe).collect()
    }

    fn may_lead(&self, node: u64) -> bool {
        self.standings.get(&NodeId(node)).is_none_or(|standing| standing.leading.is_over())
    }

    fn evict(&mut self, node: u64) {
        self.control.apply(&ControlCommand::Unreachable(self.control.members[&NodeId(node)].origin));
    }
}

#[test]
fn of_two_that_do_not_reach_each_other_exactly_one_withdraws_until_its_probation_is_over() {
    for (pair, blamed) in [([2, 3], 3), ([1, 2], 2)] {
        let mut cluster = Cluster::of(3);
        cluster.pass(1_700, between(&[pair], DOWN));
        assert_eq!(cluster.unfit(), [], "a pause may take as long");
        cluster.pass(30_000, between(&[pair], DOWN));
        assert_eq!(cluster.unfit(), [(blamed, Defect::Cut, true)]);
        cluster.heal(1_900);
        assert_eq!(cluster.unfit(), [(blamed, Defect::Cut, true)]);
        cluster.heal(100);
        assert!(cluster.unfit().is_empty() && cluster.may_lead(blamed));
    }
}

#[test]
fn the_outages_of_a_link_add_up_and_a_relapse_is_confirmed_at_once() {
    let (mut cluster, cut) = (Cluster::of(3), between(&[[2, 3]], DOWN));
    for _ in 0..3 {
        cluster.heal(1_000);
        cluster.pass(800, &cut);
    }
    assert_eq!(cluster.unfit(), [(3, Defect::Cut, true)]);
    cluster.heal(5_000);
    assert_eq!(cluster.unfit(), []);
    cluster.pass(200, &cut);
    cluster.heal(3_900);
    assert_eq!(cluster.unfit(), [(3, Defect::Cut, true)], "the second probation is twice as long");
}

#[test]
fn a_member_with_several_bad_links_answers_for_all_of_them() {
    let mut cluster = Cluster::of(5);
    cluster.pass(500, between(&[[2, 5]], DOWN));
    cluster.pass(1_400, between(&[[2, 5], [2, 4]], DOWN));
    assert_eq!(cluster.unfit(), [(2, Defect::Cut, true)]);
    assert_eq!(cluster.standings[&NodeId(2)].peers, [4, 5].map(NodeId).into());

    let mut cluster = Cluster::of(5);
    cluster.pass(3_000, between(&[[1, 4], [1, 5]], DOWN));
    assert_eq!(cluster.unfit(), [(1, Defect::Cut, false)], "the control leader hands over first");
}

#[test]
fn nobody_withdraws_whom_the_others_need() {
    let mut cluster = Cluster::of(3);
    cluster.control.placement = vec![vec![NodeId(3)]];
    cluster.pass(3_000, between(&[[2, 3]], DOWN));
    assert_eq!(cluster.unfit(), [(3, Defect::Cut, false)], "it has the only replica of a shard");

    let mut cluster = Cluster::of(3);
    cluster.pass(3_000, between(&[[2, 3]], DOWN));
    cluster.pass(100, all_of(2, DOWN));
    assert_eq!(cluster.unfit(), [(3, Defect::Cut, false)], "there is no majority without it");
}

#[test]
fn a_far_member_leads_nothing_and_one_that_is_too_far_withdraws() {
    for (ms, unfit) in [(40, None), (300, Some(false)), (900, Some(true))] {
        let mut cluster = Cluster::of(3);
        cluster.pass(2_000, all_of(2, up(ms)));
        assert_eq!(cluster.unfit(), Vec::from_iter(unfit.map(|is_withdrawn| (2, Defect::Slow, is_withdrawn))));
        assert_eq!(cluster.may_lead(2), unfit.is_none());
    }
}

#[test]
fn a_cluster_that_is_evenly_slow_or_busy_loses_nobody() {
    let mut cluster = Cluster::of(5);
    cluster.pass(1_000, between(&[[2, 3]], up(300)));
    cluster.pass(10_000, |one, other| up(200 + 20 * (one + other) as u32));
    assert_eq!(cluster.standings, Standings::new());
    let busy = LinkReport { round_trip_ms: None, ..up(0) };
    cluster.pass(10_000, |one, other| if one == 2 { busy } else { all_of(2, up(900))(one, other) });
    assert_eq!(cluster.standings, Standings::new());
}

#[test]
fn a_member_that_fails_again_and_again_is_named_and_kept_out_unless_it_restarts() {
    let mut cluster = Cluster::of(3);
    for _ in 0..2 {
        cluster.pass(3_000, all_of(3, DOWN));
        cluster.heal(300);
        assert!(cluster.unfit().is_empty() && !cluster.may_lead(3));
    }
    cluster.pass(2_000, all_of(3, DOWN));
    cluster.evict(3);
    cluster.pass(1_000, all_of(3, DOWN));
    cluster.heal(300);
    cluster.judge.joins(NodeId(3), 3);
    cluster.heal(100);
    assert_eq!(cluster.unfit(), [(3, Defect::Unstable, true)]);
    cluster.judge.joins(NodeId(3), 33);
    cluster.heal(7_500);
    assert!(cluster.unfit().is_empty() && !cluster.may_lead(3));
    cluster.heal(100);
    assert!(cluster.may_lead(3));
}

#[test]
fn a_process_is_kept_out_from_its_second_eviction_on_and_restarts_do_not_count() {
    for restarts in [false, true] {
        let mut cluster = Cluster::of(3);
        cluster.pass(3_000, all_of(3, DOWN));
        cluster.judge.joins(NodeId(3), if restarts { 33 } else { 3 });
        cluster.heal(5_000);
        cluster.pass(2_000, all_of(3, DOWN));
        cluster.evict(3);
        cluster.pass(1_000, all_of(3, DOWN));
        assert_eq!(cluster.unfit(), Vec::from_iter((!restarts).then_some((3, Defect::Unstable, true))));
    }
}

#[test]
fn a_member_that_is_down_has_no_defect_and_a_leader_without_a_majority_blames_nobody() {
    let mut cluster = Cluster::of(3);
    cluster.pass(3_000, all_of(LEADER, DOWN));
    assert_eq!(cluster.standings, Standings::new());
    cluster.pass(3_000, between(&[[2, 3]], DOWN));
    cluster.pass(11_000, all_of(3, DOWN));
    assert_eq!(cluster.unfit(), []);
}

#[test]
fn the_next_leader_continues_a_withdrawal() {
    let mut cluster = Cluster::of(3);
    cluster.pass(3_000, between(&[[2, 3]], DOWN));
    cluster.judge = Judge::resume(&cluster.standings);
    for _ in 0..40 {
        cluster.pass(100, between(&[[2, 3]], DOWN));
        assert_eq!(cluster.unfit(), [(3, Defect::Cut, true)]);
    }
}
