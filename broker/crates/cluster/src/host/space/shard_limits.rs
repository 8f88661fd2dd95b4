//! The limits that a plan gives to one shard, and their way into its log.

use mqtt_shard::space::holders::{HolderLimits, Scope, holder_limits};
use mqtt_shard::space::quota::{QuotaCommand, QuotaLimits, QuotaOrder};
use mqtt_shard::space::reserve::Reserves;
use mqtt_shard::space::{Limits, SpaceCommand};
use mqtt_shard::{Command, Shard};

/// A limit is written to the log when it has changed by one part in so many.
const CHANGE_PARTS: u64 = 64;

/// The limits of a store or a quota in one shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::host) struct ShardLimits {
    /// A store has only the limits of its queues here.
    pub limits: QuotaLimits,
    pub holders: HolderLimits,
    pub reserves: Reserves,
}

impl ShardLimits {
    pub(super) fn of_store(queues: Limits, holders: HolderLimits, reserves: Reserves) -> ShardLimits {
        let limits =
            QuotaLimits { queues, droppable_ceiling_bytes: 0, protected_ceiling_bytes: 0, retained_bytes_max: 0 };
        ShardLimits { limits, holders, reserves }
    }

    /// Those that were set last: for the quota with this index, or else for the store.
    pub(in crate::host) fn in_force(shard: &Shard, quota: Option<usize>) -> Option<ShardLimits> {
        let (holders, reserves) = (holder_limits(shard, quota)?.clone(), *shard.reserves(quota)?);
        Some(match quota {
            Some(number) => ShardLimits { limits: shard.quota_limits(number)?.clone(), holders, reserves },
            None => ShardLimits::of_store(shard.space_limits()?.clone(), holders, reserves),
        })
    }

    /// The commands that set them.
    pub(in crate::host) fn into_commands(self, scope: &Scope) -> [Command; 3] {
        let command = match scope {
            Scope::Store => SpaceCommand::SetLimits(self.limits.queues.into()),
            Scope::Quota(name) => {
                SpaceCommand::Quota(QuotaCommand::Order(name.clone(), QuotaOrder::SetLimits(self.limits.into())))
            }
        };
        let of_holders = Command::SetHolderLimits(scope.clone(), self.holders.into());
        [of_holders, Command::SetReserves(scope.clone(), self.reserves.into()), Command::Space(command)]
    }

    /// Whether these are worth an entry after `old`.
    pub(in crate::host) fn differ_from(&self, old: &ShardLimits) -> bool {
        let size_differs = |(old, new): (Option<u64>, Option<u64>)| {
            old.zip(new).map_or(old != new, |(old, new)| old.abs_diff(new) > old / CHANGE_PARTS)
        };
        let change_max = self.limits.queues.store_bytes / (2 * CHANGE_PARTS);
        let ceiling_differs = |(old, new): (u64, u64)| old.abs_diff(new) > change_max || (old == 0) != (new == 0);
        let (queues, old_queues) = (&self.limits.queues, &old.limits.queues);
        (queues.is_filling, &queues.full_queues) != (old_queues.is_filling, &old_queues.full_queues)
            || self.holders.full_users != old.holders.full_users
            || old.sizes().into_iter().zip(self.sizes()).any(size_differs)
            || old.ceilings().into_iter().zip(self.ceilings()).any(ceiling_differs)
    }

    /// The limits of two stores as one.
    pub(super) fn strictest(self, other: ShardLimits) -> ShardLimits {
        let is_tighter = self.limits.queues.protected_bytes_max <= other.limits.queues.protected_bytes_max;
        let (ShardLimits { limits, mut holders, reserves }, other) =
            if is_tighter { (self, other) } else { (other, self) };
        let lower = |one: Option<u64>, other| one.into_iter().chain(other).min();
        holders.retained_bytes_max = holders.retained_bytes_max.min(other.holders.retained_bytes_max);
        holders.will_bytes_max = holders.will_bytes_max.min(other.holders.will_bytes_max);
        holders.full_users.extend(other.holders.full_users);
        let reserves = Reserves {
            will_ceiling_bytes: reserves.will_ceiling_bytes.min(other.reserves.will_ceiling_bytes),
            loan_bytes_max: reserves.loan_bytes_max.min(other.reserves.loan_bytes_max),
            protected_loan_bytes_max: reserves.protected_loan_bytes_max.min(other.reserves.protected_loan_bytes_max),
            partition_bytes_max: reserves.partition_bytes_max.min(other.reserves.partition_bytes_max),
            ..reserves
        };
        let (one, other) = (limits.queues, other.limits.queues);
        let queues = Limits {
            store_bytes: one.store_bytes.min(other.store_bytes),
            is_filling: one.is_filling || other.is_filling,
            share_bytes: lower(one.share_bytes, other.share_bytes),
            droppable_bytes_max: lower(one.droppable_bytes_max, other.droppable_bytes_max),
            ..one
        };
        ShardLimits::of_store(queues, holders, reserves).with_full_queues_of(&other)
    }

    /// Adds the message queues that are full under other limits.
    pub(super) fn with_full_queues_of(mut self, other: &Limits) -> ShardLimits {
        self.limits.queues.full_queues.extend(&other.full_queues);
        self
    }

    fn sizes(&self) -> [Option<u64>; 7] {
        let (queues, holders) = (&self.limits.queues, &self.holders);
        [
            Some(queues.store_bytes),
            Some(queues.protected_bytes_max),
            queues.share_bytes,
            queues.droppable_bytes_max,
            // It replaces the limits that a leader of release 0.7 has left behind.
            Some(holders.dropping_bytes_min),
            Some(holders.will_bytes_max),
            Some(self.reserves.loan_bytes_max),
        ]
    }

    fn ceilings(&self) -> [u64; 4] {
        let QuotaLimits { droppable_ceiling_bytes, protected_ceiling_bytes, .. } = self.limits;
        [
            droppable_ceiling_bytes,
            protected_ceiling_bytes,
            self.holders.retained_bytes_max,
            self.reserves.will_ceiling_bytes,
        ]
    }
}
