use mqtt_shard::message_queue::{PartitionId, QueueId};
use mqtt_shard::space::quota::QuotaLimits;
use mqtt_shard::space::{PartitionUsage, SpaceCommand, Usage};
use mqtt_shard::{Command, Overflow};

use super::*;

const MIB: u64 = 1 << 20;
const LIMIT: u64 = 640;
const SHARDS: u16 = 3;
const PARTITION: PartitionId = PartitionId { queue: QueueId(1), index: 0 };

/// The quota `a` in three empty shards. All sizes are in MiB.
fn plans() -> QuotaPlans {
    let mut plans = QuotaPlans::default();
    (0..SHARDS).for_each(|shard| plans.has(shard, sessions(&[])));
    plans
}

impl QuotaPlans {
    fn has(&mut self, shard: u16, usage: QuotaUsage) {
        self.reported(ShardId(shard), QuotaReport { usage, holders: HolderUsage::default() });
        self.plan();
    }

    fn orders(&self) -> Vec<(u16, Command)> {
        let orders = |shard| self.instructions("a", ShardId(shard), SHARDS).unwrap().orders;
        (0..SHARDS).flat_map(|shard| orders(shard).iter().map(move |order| (shard, order.clone()))).collect()
    }

    fn limits(&self, shard: u16) -> QuotaLimits {
        self.instructions("a", ShardId(shard), SHARDS).unwrap().limits.unwrap().limits
    }

    fn has_limits(&self) -> bool {
        self.instructions("a", ShardId(0), SHARDS).unwrap().limits.is_some()
    }

    fn shown(&self) -> Option<QuotaOutlook> {
        self.outlooks(&[Quota { name: "a".into(), ..Quota::default() }], SHARDS).pop()
    }
}

fn sessions(sizes: &[u64]) -> QuotaUsage {
    let bytes = sizes.iter().sum::<u64>() * MIB;
    let usage = Usage { live_bytes: bytes, session_live_bytes: bytes, session_bytes: bytes, ..Usage::default() };
    let mut of = QuotaUsage { name: "a".into(), bytes_max: LIMIT * MIB, usage, ..QuotaUsage::default() };
    sizes.iter().for_each(|size| of.sessions.droppable.add(size * MIB));
    of
}

fn queue(overflow: Overflow, unread: u64, history: u64) -> QuotaUsage {
    let [unread_bytes, history_bytes, live_bytes] = [unread, history, unread + history].map(|size| size * MIB);
    let partition =
        PartitionUsage { id: PARTITION, name: "q".into(), overflow, unread_bytes, history_bytes, live_bytes };
    QuotaUsage { usage: Usage { live_bytes, partitions: vec![partition], ..Usage::default() }, ..sessions(&[]) }
}

#[test]
fn expired_messages_go_first_then_history_and_no_unread_message() {
    let (mut plans, mut expiring) = (plans(), sessions(&[1]));
    expiring.usage.has_expired = true;
    plans.has(0, sessions(&[600]));
    plans.has(1, queue(Overflow::Refuse, 0, 40));
    assert_eq!(plans.orders(), []);
    plans.has(2, expiring);
    assert_eq!(plans.orders(), [(2, Command::Tick)]);
    plans.has(2, sessions(&[1]));
    assert_eq!(
        plans.orders(),
        [(1, Command::Space(SpaceCommand::DropHistory { partition: PARTITION, bytes: 19 * MIB }))]
    );
    plans.has(1, queue(Overflow::Refuse, 40, 0));
    assert_eq!(plans.orders(), []);
    plans.has(0, sessions(&[1]));
    plans.has(1, queue(Overflow::DropOldest, 639, 0));
    assert_eq!(plans.orders(), []);
    assert_eq!(plans.limits(1).queues.full_queues, [(PARTITION.queue, Overflow::Refuse)].into());
}

#[test]
fn a_queue_stops_near_the_limit_and_goes_on_by_itself() {
    let mut plans = plans();
    for (size, is_full) in [(580, false), (601, true), (700, true), (580, false)] {
        plans.has(0, queue(Overflow::Refuse, size, 0));
        assert_eq!(plans.limits(1).queues.full_queues.contains_key(&PARTITION.queue), is_full);
        assert_eq!(plans.orders(), []);
        assert!(!is_full || plans.shown().unwrap().percent == 100);
    }
}

#[test]
fn the_ceilings_of_a_shard_leave_out_what_the_others_have() {
    let mut plans = plans();
    plans.has(0, queue(Overflow::Refuse, 500, 0));
    let ceilings = |shard| [plans.limits(shard).protected_ceiling_bytes, plans.limits(shard).droppable_ceiling_bytes];
    assert_eq!([ceilings(0), ceilings(1)], [[680 * MIB; 2], [180 * MIB; 2]]);
}

#[test]
fn a_lower_limit_holds_once_all_leaders_have_it() {
    let mut plans = plans();
    for (shard, sizes) in [(0, &[400][..]), (1, &[]), (2, &[])] {
        assert!(plans.limits(0).queues.protected_bytes_max > 400 * MIB);
        plans.has(shard, QuotaUsage { bytes_max: 320 * MIB, ..sessions(sizes) });
    }
    assert_eq!((plans.limits(0).queues.protected_bytes_max, plans.orders()), (0, Vec::new()));
}

#[test]
fn limits_wait_a_while_for_all_shards_and_a_silent_quota_is_forgotten() {
    let mut plans = QuotaPlans::default();
    plans.has(0, sessions(&[1]));
    assert_eq!((plans.has_limits(), plans.shown()), (false, None));
    plans.has(0, QuotaUsage { refused_messages: 2, ..sessions(&[1]) });
    (0..INCOMPLETE_TICKS_MAX).for_each(|_| plans.tick());
    let shown = plans.shown().unwrap();
    assert_eq!((plans.has_limits(), shown.used_bytes, shown.is_losing), (true, MIB, true));
    (0..SILENT_TICKS_MAX).for_each(|_| plans.tick());
    assert!(plans.quotas.is_empty());
}

#[test]
fn retained_messages_are_a_holder_of_their_quota() {
    let (mut plans, mut retained) = (QuotaPlans::default(), sessions(&[]));
    (retained.usage.live_bytes, retained.retained_bytes) = (600 * MIB, 600 * MIB);
    for (shard, usage) in (0..).zip([retained, sessions(&[41]), sessions(&[1; 9])]) {
        let holders = HolderUsage { retained_bytes: usage.retained_bytes, ..HolderUsage::default() };
        plans.reported(ShardId(shard), QuotaReport { usage, holders });
    }
    plans.plan();
    assert_eq!(plans.orders(), []);
    let QuotaLimits { queues, retained_bytes_max, .. } = plans.limits(1);
    assert_eq!((queues.droppable_bytes_max, retained_bytes_max), (Some(MIB), 0));
}
