//! Who is refused, and the reserves.

use mqtt_shard::space::holders::HolderLimits;

use super::*;
use crate::host::space::rule::Holder;

/// Three stores whose shards have these reports.
fn holding<const N: usize>(reports: [Report; N]) -> Stores {
    let mut stores = stores();
    (0..).zip(reports).for_each(|(shard, report)| stores.has(shard, report));
    stores
}

impl Stores {
    fn holder_limits(&self, shard: u16) -> HolderLimits {
        self.limits(ShardId(shard)).unwrap().holders
    }

    fn percent(&self) -> u64 {
        self.outlook(NODES[0]).unwrap().percent
    }
}

fn retained(messages: u64, offline_states: u64) -> Report {
    let holders = HolderUsage {
        retained_bytes: messages * MIB,
        offline_state_bytes: offline_states * MIB,
        ..sessions(&[]).holders
    };
    let usage = Usage { live_bytes: (messages + offline_states) * MIB, ..Usage::default() };
    Report { usage, holders, ..sessions(&[]) }
}

fn of_user(name: &str, sizes: &[u64]) -> Report {
    let users = vec![(name.into(), sizes.iter().sum::<u64>() * MIB)];
    Report { holders: HolderUsage { users, ..sessions(&[]).holders }, ..sessions(sizes) }
}

#[test]
fn k14_history_also_makes_room_for_the_second_copy_of_a_growing_snapshot() {
    let with_snapshot = |size: u64| {
        let mut report = retained(size, 0);
        report.holders.snapshot_bytes = size * MIB;
        report
    };
    let mut stores = holding([message_queue(0, 600), with_snapshot(0)]);
    stores.has(1, with_snapshot(30));
    let capacity = Capacity { now_bytes: 610 * MIB, alone_bytes: 610 * MIB, state: StoreState::Open };
    NODES.into_iter().for_each(|node| stores.announced(node, capacity));
    stores.plan();
    stores.has(1, with_snapshot(34));
    assert_eq!(stores.all_orders(), []);
    stores.has(1, with_snapshot(36));
    assert_eq!(stores.all_orders().len(), 1, "6 MiB and their second copy exceed the headroom of 10");
}

#[test]
fn k14_the_largest_holder_is_refused_first_and_after_a_warning() {
    for (size, percent, is_full) in [(365, 80, false), (479, 100, false), (481, 100, true)] {
        let stores = holding([message_queue(size, 0)]);
        assert_eq!((stores.percent(), stores.is_queue_full()), (percent, is_full));
        let stores = holding([sessions(&[size])]);
        assert_eq!(
            (stores.percent(), stores.queue_limits(0).droppable_bytes_max < Some(size * MIB)),
            (percent, is_full)
        );
        let stores = holding([retained(size, 0)]);
        assert_eq!((stores.percent(), stores.holder_limits(1).retained_bytes_max == 0), (percent, is_full));
        assert!(stores.queue_limits(1).protected_bytes_max > 400 * MIB, "smaller ones go on");
        assert_eq!(stores.contents(NODES[0]).unwrap().largest, [(Holder::Retained, size * MIB)]);
    }
}

#[test]
fn k14_shards_check_no_message_until_the_store_is_half_full() {
    let is_checked = |size| holding([sessions(&[size])]).queue_limits(1).droppable_bytes_max.is_some();
    assert_eq!([220, 240].map(is_checked), [false, true]);
}

#[test]
fn k14_the_sessions_of_a_user_are_refused_together() {
    let mut stores = holding([of_user("fleet", &[1; 200]), of_user("fleet", &[1; 200]), of_user("back end", &[30])]);
    assert_eq!(stores.holder_limits(2).full_users, BTreeSet::new());
    stores.has(1, of_user("fleet", &[1; 260]));
    assert_eq!((stores.holder_limits(2).full_users, stores.percent()), (BTreeSet::from(["fleet".into()]), 100));
    assert!(stores.queue_limits(2).droppable_bytes_max > Some(400 * MIB));
    assert_eq!(stores.contents(NODES[0]).unwrap().largest[0], (Holder::User("fleet".into()), 460 * MIB));
}

#[test]
fn k14_offline_states_go_before_messages_even_while_nobody_publishes() {
    let mut stores = holding([retained(0, 500), sessions(&[100])]);
    assert_eq!((stores.percent(), stores.queue_limits(1).droppable_bytes_max), (21, None));
    stores.ticks_until_idle = 0;
    stores.reported(NODES[0], ShardId(0), ScopeReport::Store(retained(0, 541)));
    stores.plan();
    assert_eq!(stores.orders(ShardId(0)), [Command::DropOfflineStates { bytes: 520 * MIB }]);
    assert_eq!(stores.orders(ShardId(1)), []);
}

#[test]
fn k14_the_reserves_do_not_depend_on_the_number_of_holders() {
    for sizes in [vec![58; 10], vec![1; 580]] {
        let reserves = holding([sessions(&[]), sessions(&sizes)]).limits(ShardId(0)).unwrap().reserves;
        assert_eq!(reserves.will_ceiling_bytes, LIMIT * MIB / 6);
        assert_eq!(reserves.loan_bytes_max, LIMIT * MIB / 6 + LIMIT * MIB / 25);
    }
}

#[test]
fn k7_wills_have_the_headroom_when_other_files_push_the_limit_below_the_live_bytes() {
    let mut stores = holding([sessions(&[]), sessions(&[400])]);
    let capacity = Capacity { now_bytes: 128 * MIB, alone_bytes: LIMIT * MIB, state: StoreState::Open };
    NODES.into_iter().for_each(|node| stores.announced(node, capacity));
    stores.plan();
    assert_eq!(stores.limits(ShardId(0)).unwrap().reserves.will_ceiling_bytes, 2 * MIB);
}

#[test]
fn k14_clients_that_have_gone_keep_their_loans_and_leave_room_for_readers_and_then_for_wills() {
    let reserves = |owed: u64| {
        let holders = HolderUsage { payers: Some(PayerUsage::with_overdue(owed * MIB)), ..HolderUsage::default() };
        let stores = holding([sessions(&[]), Report { holders, ..sessions(&vec![1; 580 + owed as usize]) }]);
        assert_eq!(stores.all_orders(), [], "{owed} MiB");
        let reserves = stores.limits(ShardId(0)).unwrap().reserves;
        (reserves.loan_bytes_max / MIB, reserves.will_ceiling_bytes / MIB)
    };
    assert_eq!([0, 66, 99].map(reserves), [(132, 106), (8, 66), (0, 33)]);
}

#[test]
fn k14_every_shard_learns_of_a_full_queue_in_another_store() {
    let stores = holding([
        Report { voters: [NODES[0]].into(), ..sessions(&[]) },
        Report { voters: [NODES[1]].into(), ..message_queue(481, 0) },
    ]);
    assert!(stores.is_queue_full());
}
