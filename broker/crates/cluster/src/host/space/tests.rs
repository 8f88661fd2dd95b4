//! The plans for stores: what they take back. `holders` has who is refused. A step is 20 MiB.

mod holders;

use mqtt_shard::limits::UNLIMITED;
use mqtt_shard::message_queue::{PartitionId, QueueId};
use mqtt_shard::space::payers::PayerUsage;
use mqtt_shard::space::{Limits, PartitionUsage, SpaceCommand};
use mqtt_shard::{Command, Overflow};

use super::*;

const MIB: u64 = 1 << 20;
const LIMIT: u64 = 640;
const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const PARTITION: PartitionId = PartitionId { queue: QueueId(1), index: 0 };

/// Three stores with the same three empty shards. All sizes are in MiB.
fn stores() -> Stores {
    let mut stores = Stores::default();
    NODES.into_iter().for_each(|node| stores.leave(node, LIMIT));
    (0..3).for_each(|shard| stores.has(shard, sessions(&[])));
    stores
}

impl Stores {
    fn leave(&mut self, node: NodeId, now: u64) {
        self.announced(node, Capacity { now_bytes: now * MIB, alone_bytes: LIMIT * MIB, state: StoreState::Open });
        self.plan();
    }

    /// The shard has this report after a publish.
    fn has(&mut self, shard: u16, mut report: Report) {
        report.usage.publishes = self.reports.get(&ShardId(shard)).map_or(0, |(_, last)| last.usage.publishes + 1);
        self.reported(NODES[0], ShardId(shard), ScopeReport::Store(report));
        self.plan();
    }

    /// With the same reports, and without the earlier plans.
    fn restarted(&self) -> Stores {
        let mut stores = Stores { reports: self.reports.clone(), ..Stores::default() };
        NODES.into_iter().for_each(|node| stores.leave(node, LIMIT));
        stores
    }

    fn all_orders(&self) -> Vec<(u16, Command)> {
        (0..4).flat_map(|shard| self.orders(ShardId(shard)).iter().map(move |order| (shard, order.clone()))).collect()
    }

    fn queue_limits(&self, shard: u16) -> Limits {
        self.limits(ShardId(shard)).unwrap().limits.queues
    }

    fn is_queue_full(&self) -> bool {
        self.queue_limits(0).full_queues.contains_key(&PARTITION.queue)
    }
}

fn sessions(sizes: &[u64]) -> Report {
    let (mut sessions, bytes) = (SessionSizes::default(), sizes.iter().sum::<u64>() * MIB);
    sizes.iter().for_each(|size| sessions.droppable.add(size * MIB));
    let usage = Usage { live_bytes: bytes, session_live_bytes: bytes, session_bytes: bytes, ..Usage::default() };
    let holders = HolderUsage { payers: Some(PayerUsage::default()), ..HolderUsage::default() };
    Report { voters: NODES.into(), usage, sessions: Some(sessions), holders }
}

fn only_on(node: NodeId, size: u64) -> Report {
    Report { voters: [node].into(), ..sessions(&[size]) }
}

fn message_queue(unread: u64, history: u64) -> Report {
    let [unread_bytes, history_bytes, live_bytes] = [unread, history, unread + history].map(|size| size * MIB);
    let partition = PartitionUsage {
        id: PARTITION,
        name: "q".into(),
        overflow: Overflow::DropOldest,
        unread_bytes,
        history_bytes,
        live_bytes,
    };
    Report { usage: Usage { live_bytes, partitions: vec![partition], ..Usage::default() }, ..sessions(&[]) }
}

fn drop_history(kept: u64) -> Command {
    Command::Space(SpaceCommand::DropHistory { partition: PARTITION, bytes: kept * MIB })
}

#[test]
fn k14_no_order_and_no_limit_drops_an_unread_message() {
    let mut stores = stores();
    for (shard, report) in (0..).zip([sessions(&[400, 1]), message_queue(300, 0), sessions(&[1; 9])]) {
        stores.has(shard, report);
    }
    assert_eq!(stores.all_orders(), []);
    let ShardLimits { limits, holders, .. } = stores.limits(ShardId(0)).unwrap();
    assert_eq!((limits.queues.droppable_bytes_max, limits.queues.share_bytes), (Some(0), Some(UNLIMITED)));
    assert_eq!(limits.queues.full_queues, [(PARTITION.queue, Overflow::Refuse)].into());
    assert_eq!(holders.dropping_bytes_min, UNLIMITED);
}

#[test]
fn k14_a_store_can_hold_shards_only_if_all_are_known_and_fit_with_their_garbage() {
    let mut stores = stores();
    let can_hold = |stores: &Stores, node, shards| stores.can_hold(NODES[0], node, (0..shards).map(ShardId));
    (0..2).for_each(|shard| stores.has(shard, only_on(NODES[usize::from(shard)], LIMIT / 2)));
    assert_eq!([3, 4].map(|shards| can_hold(&stores, NODES[1], shards)), [Some(true), None]);

    let mut with_garbage = sessions(&[]);
    with_garbage.usage.garbage_bytes = 1;
    stores.has(2, with_garbage);
    assert_eq!([NODES[1], NodeId(9)].map(|node| can_hold(&stores, node, 3)), [Some(false); 2]);
    assert_eq!(can_hold(&Stores::default(), NODES[1], 3), Some(true), "without stores, nothing limits a copy");
}

#[test]
fn k14_a_store_can_hold_what_a_full_one_of_its_size_holds() {
    let mut stores = stores();
    (0..3).for_each(|shard| stores.has(shard, only_on(NODES[0], LIMIT / 3 + 20)));
    stores.leave(NODES[1], LIMIT - 5);
    stores.leave(NODES[2], LIMIT * 7 / 8);
    for asker in NODES {
        let can_hold = |node| stores.can_hold(asker, node, (0..3).map(ShardId));
        assert_eq!([NODES[1], NODES[2]].map(can_hold), [Some(true), Some(false)]);
    }
}

#[test]
fn k14_shards_are_negligible_if_all_of_them_fit_into_the_kept_headroom() {
    assert_eq!([MIB, MIB + 1].map(|bytes| stores().is_negligible(NODES[1], bytes, 10)), [true, false]);
}

#[test]
fn k14_expired_messages_go_first_and_then_history() {
    let mut stores = stores();
    let mut expiring = sessions(&[1]);
    expiring.usage.has_expired = true;
    stores.has(0, sessions(&[600]));
    stores.has(1, message_queue(0, 40));
    stores.has(2, expiring);
    assert_eq!(stores.all_orders(), [(2, Command::Tick)]);
    stores.has(2, sessions(&[1]));
    assert_eq!(stores.all_orders(), [(1, drop_history(19))]);
}

#[test]
fn k14_garbage_is_compacted_and_drops_nothing() {
    for (live, garbage, compacts) in [(100, 100, false), (100, 102, true), (630, 19, false), (630, 100, true)] {
        let (mut stores, mut report) = (stores(), sessions(&[live]));
        report.usage.garbage_bytes = garbage * MIB;
        stores.has(0, report);
        assert_eq!(stores.all_orders(), Vec::from_iter(compacts.then_some((0, Command::Space(SpaceCommand::Compact)))));
    }
}

#[test]
fn k14_the_shards_of_a_small_store_compact_in_turn() {
    for (limit, compacting) in [(12, vec![1]), (32, vec![1, 2]), (LIMIT, vec![0, 1, 2])] {
        let mut stores = Stores::default();
        let capacity = Capacity { now_bytes: limit * MIB, alone_bytes: limit * MIB, state: StoreState::Open };
        NODES.into_iter().for_each(|node| stores.announced(node, capacity));
        for (shard, garbage) in [(0, 1), (1, 3), (2, 2)] {
            let mut report = sessions(&[limit / 3 - 1]);
            report.usage.garbage_bytes = (limit + garbage) * MIB;
            stores.has(shard, report);
        }
        assert_eq!(Vec::from_iter(stores.all_orders().iter().map(|(shard, _)| *shard)), compacting, "{limit} MiB");
    }
}

#[test]
fn k14_a_foreign_file_on_one_node_stops_no_publisher_of_the_others() {
    let mut stores = stores();
    stores.leave(NODES[2], 200);
    stores.has(0, sessions(&[400]));
    assert!(stores.queue_limits(0).protected_bytes_max > 400 * MIB);
}

#[test]
fn k14_the_fullest_store_keeps_its_limits_while_its_node_restarts_and_not_for_ever() {
    let mut stores = stores();
    stores.has(0, sessions(&[200]));
    stores.has(1, Report { voters: [NODES[2]].into(), ..sessions(&[350]) });
    let may_grow = |stores: &mut Stores| {
        stores.plan();
        stores.queue_limits(0).protected_bytes_max > 200 * MIB
    };
    assert!(!may_grow(&mut stores));
    stores.link_down(NODES[2]);
    (1..AWAY_TICKS).for_each(|_| stores.tick_away());
    assert!(!may_grow(&mut stores));
    stores.tick_away();
    assert!(may_grow(&mut stores));
}

#[test]
fn k14_beyond_a_lowered_limit_only_growth_drops_history() {
    let mut stores = stores();
    stores.has(0, message_queue(0, 600));
    NODES.into_iter().for_each(|node| stores.leave(node, 320));
    for in_flight in [4, 0].repeat(10) {
        stores.has(1, sessions(&[in_flight]));
        assert_eq!(stores.all_orders(), []);
    }
    stores.has(0, message_queue(0, 606));
    assert_eq!(stores.all_orders(), [(0, drop_history(595))]);
}

#[test]
fn k14_stores_that_are_full_drop_history_once_a_message_is_refused() {
    use StoreState::{Full, Open, Refusing};
    for (states, makes_room) in [([Full; 3], false), ([Refusing, Open, Open], false), ([Refusing, Full, Full], true)] {
        let mut stores = stores();
        stores.has(0, message_queue(0, 630));
        for (node, state) in NODES.into_iter().zip(states) {
            stores.announced(node, Capacity { now_bytes: 512 * MIB, alone_bytes: 512 * MIB, state });
        }
        stores.plan();
        assert_eq!(stores.all_orders(), Vec::from_iter(makes_room.then(|| (0, drop_history(496)))));
    }
}

#[test]
fn k14_neither_growth_nor_a_new_leader_drops_history_before_a_publish_adds_data() {
    let mut stores = stores();
    stores.has(0, message_queue(0, 640));
    stores.ticks_until_idle = 0;
    stores.reported(NODES[0], ShardId(1), ScopeReport::Store(sessions(&[1])));
    stores.reported(NODES[1], ShardId(0), ScopeReport::Store(message_queue(0, 640)));
    stores.plan();
    assert_eq!(stores.all_orders(), []);
    stores.has(1, sessions(&[1]));
    assert_eq!(stores.all_orders(), [], "a message has only passed through, or replaced a retained one");
    stores.has(1, sessions(&[2]));
    assert_eq!(stores.all_orders(), [(0, drop_history(618))]);
}

#[test]
fn k14_a_moved_or_restored_shard_costs_no_history() {
    let mut stores = stores();
    stores.has(0, message_queue(0, 600));
    stores.has(3, sessions(&[100]));
    assert_eq!(stores.all_orders(), []);
    let mut restoring = sessions(&[50]);
    restoring.usage.is_restoring = true;
    stores.has(1, restoring);
    stores.has(1, sessions(&[100]));
    assert_eq!(stores.all_orders(), []);
}

#[test]
fn k14_a_restart_or_a_restore_does_not_end_the_refusals_of_a_store() {
    let mut stores = stores();
    stores.has(0, message_queue(480, 0));
    stores.has(1, sessions(&[45, 45]));
    assert_eq!(stores.queue_limits(1).droppable_bytes_max, Some(10 * MIB / 3));
    assert_eq!(stores.restarted().queue_limits(1).droppable_bytes_max, Some(10 * MIB / 3));
    stores.has(1, sessions(&[100, 100]));
    assert_eq!(stores.restarted().queue_limits(1).protected_bytes_max, 0);
}
