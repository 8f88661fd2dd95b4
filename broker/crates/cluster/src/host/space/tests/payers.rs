//! The rule of cluster version 7. The floor is 80 MiB, and a step 20.

use mqtt_shard::space::payers::{Collect, PayerUsage, Payers, UserSessions};

use super::*;
use crate::host::space::rule::{Fate, Holder};

/// Three stores whose shards have these reports.
fn holding<const N: usize>(reports: [Report; N]) -> Stores {
    let mut stores = stores();
    (0..3).for_each(|shard| stores.has(shard, absent(&[])));
    (0..).zip(reports).for_each(|(shard, report)| stores.has(shard, report));
    stores
}

fn with_payers(sizes: &[u64], payers: PayerUsage) -> Report {
    let users = payers.users.iter().map(|(user, sessions)| (user.clone(), sessions.live_bytes)).collect();
    Report { holders: Some(HolderUsage { users, payers: Some(payers), ..HolderUsage::default() }), ..sessions(sizes) }
}

fn absent(sizes: &[u64]) -> Report {
    with_payers(sizes, PayerUsage::default())
}

/// Sessions whose clients have left at these times, with their sizes.
fn forgotten(sessions: &[(u64, u64)]) -> Report {
    let mut payers = PayerUsage::default();
    for (left_ms, size) in sessions {
        payers.forgotten.insert(*left_ms, size * MIB);
        payers.forgotten_sizes.add(size * MIB);
        payers.longest_absent.push((*left_ms, format!("left-{left_ms}").into()));
    }
    with_payers(&Vec::from_iter(sessions.iter().map(|(_, size)| *size)), payers)
}

fn collect(payers: Payers, until_ms: u64, live: u64) -> Command {
    Command::Collect(Collect { scope: Scope::Store, payers, until_ms, live_bytes: live * MIB }.into())
}

#[test]
fn k14_forgotten_sessions_pay_before_the_largest_holder_in_the_order_of_their_absence() {
    let stores = holding([forgotten(&[(1, 8), (3, 20)]), forgotten(&[(2, 8), (4, 20)]), absent(&[585])]);
    assert_eq!(stores.all_orders(), [(0, collect(Payers::Forgotten, 3, 15)), (1, collect(Payers::Forgotten, 2, 20))]);
    let named = stores.contents(NODES[0]).unwrap().forgotten.clone().unwrap();
    assert_eq!((named.count, named.bytes, &*named.client_ids[1]), (4, 56 * MIB, "left-2"));
}

#[test]
fn k14_nobody_loses_for_a_user_whose_sessions_together_hold_more() {
    let sessions = UserSessions { live_bytes: 400 * MIB, fixed_bytes: 400 * MIB, largest_bytes: MIB };
    let fleet = with_payers(&[1; 400], PayerUsage { users: vec![("fleet".into(), sessions)], ..PayerUsage::default() });
    let stores = holding([absent(&[250]), fleet]);
    assert_eq!(stores.all_orders(), []);
    let largest = &stores.contents(NODES[0]).unwrap().largest;
    assert_eq!(largest[0], (Holder::User("fleet".into()), 400 * MIB, Fate::DropsOrRefuses));
}

#[test]
fn k14_the_floor_goes_by_the_size_of_the_store_and_does_not_fall_with_the_limit() {
    let mut stores = holding([absent(&[70])]);
    NODES.into_iter().for_each(|node| stores.announced_room(node, LIMIT * MIB));
    NODES.into_iter().for_each(|node| stores.leave(node, 64));
    stores.has(0, absent(&[75]));
    let floor_bytes = stores.limits(ShardId(0)).unwrap().holders.unwrap().dropping_bytes_min;
    assert_eq!((floor_bytes, stores.all_orders()), (80 * MIB, Vec::new()));
}

#[test]
fn k14_the_reserves_do_not_depend_on_the_number_of_holders() {
    for sizes in [vec![58; 10], vec![1; 580]] {
        let reserves = holding([absent(&[]), absent(&sizes)]).limits(ShardId(0)).unwrap().reserves.unwrap();
        assert_eq!(reserves.will_ceiling_bytes, LIMIT * MIB / 6);
        assert_eq!(reserves.loan_bytes_max, LIMIT * MIB / 6 + LIMIT * MIB / 25);
    }
}

#[test]
fn k14_clients_that_have_gone_may_owe_a_step() {
    for (owed, orders) in [(20, Vec::new()), (30, vec![(0, collect(Payers::Borrowers, 7, 580))])] {
        let payers = PayerUsage { borrowers: [(7, owed * MIB)].into(), ..PayerUsage::default() };
        assert_eq!(holding([with_payers(&[1; 600], payers)]).all_orders(), orders);
    }
}
