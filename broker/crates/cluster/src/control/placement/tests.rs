//! Placements of typical clusters.

use mqtt_model::identity::{Incarnation, NodeIncarnation};

use super::*;
use crate::control::state::{ControlCommand, Joiner, RUN_BITS};

fn joiner(node: u64) -> Joiner {
    Joiner {
        origin: NodeIncarnation { node: NodeId(node), incarnation: Incarnation(1 << RUN_BITS) },
        name: format!("n{node}"),
        address: format!("n{node}:7883"),
        version: "1".to_string(),
        zone: String::new(),
        process: 1,
        earlier: Vec::new(),
        rebuilds: false,
        recoveries: None,
    }
}

fn cluster(members: u64, shards: u16, factor: Option<u8>) -> Control {
    let mut control = Control::default();
    control.apply(&ControlCommand::Found {
        cluster: 1,
        shards,
        factor,
        queues: Default::default(),
        founder: joiner(1),
    });
    for node in 1..=members {
        join(&mut control, node);
    }
    control
}

fn join(control: &mut Control, node: u64) {
    control.apply(&ControlCommand::Join(joiner(node)));
    control.apply(&ControlCommand::Activate(joiner(node).origin));
}

fn leave(control: &mut Control, node: u64) {
    control.apply(&ControlCommand::Leave { name: format!("n{node}"), leaving: true });
}

/// Applies the plan. Returns the number of replicas that were created.
fn settle(control: &mut Control) -> usize {
    let before = control.placement.clone();
    let shards = plan(control, &BTreeSet::new());
    let version = control.version;
    control.apply(&ControlCommand::Place { version, shards });
    assert_eq!(plan(control, &BTreeSet::new()), [], "a plan that was carried out asks for more");
    let new = |(old, new): (&Vec<NodeId>, &Vec<NodeId>)| new.iter().filter(|voter| !old.contains(voter)).count();
    before.iter().zip(&control.placement).map(new).sum()
}

fn counts(control: &Control, count: impl Fn(&[NodeId], NodeId) -> bool) -> Vec<usize> {
    control
        .members
        .keys()
        .map(|node| {
            let of = |voters: &&Vec<NodeId>| count(voters, *node);
            control.placement.iter().filter(of).count()
        })
        .collect()
}

fn replicas(control: &Control) -> Vec<usize> {
    counts(control, |voters, node| voters.contains(&node))
}

fn leaders(control: &Control) -> Vec<usize> {
    counts(control, |voters, node| voters.first() == Some(&node))
}

#[test]
fn a_shard_whose_only_future_member_died_stays_with_one_that_has_it() {
    let mut control = cluster(3, 4, None);
    settle(&mut control);
    control.factor = Some(1);
    leave(&mut control, 3);
    settle(&mut control);
    let of_second = |control: &Control| control.placed_on(NodeId(2)).collect::<Vec<_>>();
    let lost = of_second(&control);
    assert!(!lost.is_empty() && lost.iter().all(|shard| control.voters(*shard) == [NodeId(2)]));
    let served: BTreeMap<ShardId, BTreeSet<NodeId>> =
        (0..4).map(|shard| (ShardId(shard), [NodeId(1), NodeId(3)].into())).collect();
    assert_eq!(rescue(&control, &served), [], "it lives");
    control.apply(&ControlCommand::Unreachable(joiner(2).origin));
    assert_eq!(plan(&control, &BTreeSet::new()), []);
    assert_eq!(rescue(&control, &BTreeMap::new()), [], "nobody else has the data");
    let shards = rescue(&control, &served);
    assert_eq!(shards, lost.iter().map(|shard| (*shard, vec![NodeId(1)])).collect::<Vec<_>>());
    let version = control.version;
    control.apply(&ControlCommand::Place { version, shards });
    assert_eq!((plan(&control, &BTreeSet::new()), rescue(&control, &served)), (Vec::new(), Vec::new()));
}

#[test]
fn the_automatic_factor_is_the_number_of_members_up_to_three() {
    for (members, expected) in [(1, 1), (2, 2), (3, 3), (4, 3), (5, 3), (7, 3)] {
        let control = cluster(members, 16, None);
        assert_eq!(factor(&control), expected, "{members} members");
    }
}

#[test]
fn k1_two_members_keep_two_copies_unless_one_is_set() {
    for (set, copies) in [(None, 2), (Some(3), 2), (Some(1), 1)] {
        let mut control = cluster(2, 16, set);
        settle(&mut control);
        assert_eq!(replicas(&control), [8 * copies; 2], "{set:?} set");
        assert_eq!(control_voters(&control, &[NodeId(1)]).len(), copies);
    }
}

#[test]
fn a_set_factor_is_kept_as_far_as_there_are_members() {
    for (members, set, expected) in [(1, 3, 1), (2, 3, 2), (3, 3, 3), (4, 5, 3), (5, 5, 5), (5, 1, 1)] {
        let control = cluster(members, 16, Some(set));
        assert_eq!(factor(&control), expected, "{members} members, {set} set");
    }
}

#[test]
fn replicas_and_leaders_are_spread_evenly() {
    for members in 1..=7 {
        let mut control = cluster(members, 16, None);
        settle(&mut control);
        for fanout in [replicas(&control), leaders(&control)] {
            let (least, most) = (fanout.iter().min(), fanout.iter().max());
            let near = least.zip(most).is_some_and(|(least, most)| most - least <= 1);
            assert!(near, "{members} members: {fanout:?}");
        }
    }
}

#[test]
fn from_three_to_five_and_back_moves_no_more_than_it_must() {
    let mut control = cluster(3, 16, None);
    settle(&mut control);
    assert_eq!(replicas(&control), [16, 16, 16]);
    join(&mut control, 4);
    join(&mut control, 5);
    let moved = settle(&mut control);
    // Two of five members get their fair share of 48: 9 or 10 each.
    assert!((18..=20).contains(&moved), "{moved} moved");
    leave(&mut control, 5);
    leave(&mut control, 4);
    let held = replicas(&control)[3..].iter().sum::<usize>();
    assert_eq!(settle(&mut control), held, "only what must leave moves");
    assert_eq!(replicas(&control), [16, 16, 16, 0, 0]);
}

#[test]
fn a_member_that_is_away_for_a_while_keeps_its_replicas() {
    let mut control = cluster(3, 16, None);
    settle(&mut control);
    control.apply(&ControlCommand::Unreachable(joiner(2).origin));
    assert_eq!(plan(&control, &BTreeSet::new()), []);
    join(&mut control, 4);
    settle(&mut control);
    assert_eq!(replicas(&control)[1], 16, "{:?}", replicas(&control));
}

#[test]
fn the_control_group_has_an_odd_number_of_voters_and_keeps_them() {
    let voters = |control: &Control, now: &[u64]| {
        let now: Vec<NodeId> = now.iter().copied().map(NodeId).collect();
        let voters = control_voters(control, &now);
        voters.into_iter().map(|node| node.0).collect::<Vec<_>>()
    };
    assert_eq!(voters(&cluster(1, 4, None), &[1]), [1]);
    assert_eq!(voters(&cluster(2, 4, Some(1)), &[1]), [1]);
    assert_eq!(voters(&cluster(3, 4, None), &[1]), [1, 2, 3]);
    assert_eq!(voters(&cluster(4, 4, None), &[2, 3, 4]), [2, 3, 4]);
    assert_eq!(voters(&cluster(7, 4, None), &[3, 4, 5, 6, 7]), [3, 4, 5, 6, 7]);
    let mut control = cluster(5, 4, None);
    leave(&mut control, 1);
    assert_eq!(voters(&control, &[1, 2, 3, 4, 5]), [2, 3, 4]);
}

/// A cluster whose member `n` is in the `n`th of these zones.
fn zoned(zones: &str, factor: Option<u8>) -> Control {
    let mut control = cluster(0, 16, factor);
    for (node, zone) in (1..).zip(zones.chars()) {
        let joiner = Joiner { zone: zone.to_string(), ..joiner(node) };
        let origin = NodeIncarnation { incarnation: Incarnation(2 << RUN_BITS), ..joiner.origin };
        control.apply(&ControlCommand::Join(Joiner { origin, ..joiner }));
        control.apply(&ControlCommand::Activate(origin));
    }
    control
}

/// The most voters that any shard has in one zone.
fn most_in_a_zone(control: &Control) -> usize {
    let beside = |voters: &Vec<NodeId>| voters.iter().map(|voter| neighbours(control, voters, *voter) + 1).max();
    control.placement.iter().filter_map(beside).max().unwrap_or(0)
}

#[test]
fn no_two_voters_of_a_shard_share_a_zone_where_there_are_enough() {
    for (zones, factor, most) in [
        ("abc", 3, 1),
        ("aabbcc", 3, 1),
        ("aaabc", 3, 1),
        ("aab", 3, 2),
        ("aaaabbbb", 3, 2),
        ("aabbc", 5, 2),
        ("abcde", 5, 1),
    ] {
        let mut control = zoned(zones, Some(factor));
        settle(&mut control);
        assert!(control.placement.iter().all(|voters| voters.len() == usize::from(factor)), "{zones}");
        assert_eq!(most_in_a_zone(&control), most, "{zones}: {:?}", control.placement);
    }
    let mut control = zoned("aabbcc", None);
    settle(&mut control);
    assert_eq!(replicas(&control), [8; 6], "as even as without zones");
}

#[test]
fn replicas_leave_a_shared_zone_when_a_member_of_another_joins() {
    let mut control = zoned("aab", None);
    settle(&mut control);
    assert_eq!(most_in_a_zone(&control), 2);
    let joiner = Joiner { zone: "c".to_string(), ..joiner(4) };
    control.apply(&ControlCommand::Join(joiner.clone()));
    control.apply(&ControlCommand::Activate(joiner.origin));
    settle(&mut control);
    assert_eq!(most_in_a_zone(&control), 1, "{:?}", control.placement);
}

#[test]
fn the_control_group_votes_in_as_many_zones_as_there_are() {
    let control = zoned("aaaabcd", None);
    let zones = |now: &[NodeId]| {
        let voters = control_voters(&control, now);
        let zones: BTreeSet<&str> = voters.iter().map(|voter| zones::zone(&control, *voter)).collect();
        (voters.clone(), zones.len())
    };
    let (voters, spanned) = zones(&[1, 2, 3, 4, 5].map(NodeId));
    assert_eq!((voters.len(), spanned), (5, 4));
    assert_eq!(zones(&voters).0, voters, "they stay");
}
