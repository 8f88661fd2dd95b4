//! How many leases each partition may give to a member of a group without `prefetch`.
//!
//! Together the partitions fill the client's window. A lease is replaced only after a commit, so a fast member needs more than that:
//! as many as it settles in [`PACED_BURST_MS`]. Those beyond the window wait in the worker.

use std::collections::BTreeMap;

use mqtt_model::identity::ShardId;
use mqtt_shard::limits::{GROUP_CREDIT_FIRST, GROUP_PREFETCH_MAX};

use crate::limits::{PACED_BURST_MS, PACED_CREDIT_WIDE, PACED_WINDOW_WIDE, TICK_MS};

/// The credit of one member.
pub(super) struct Credit {
    /// That of its client; 0 while it is suspended.
    pub window: u32,
    /// Some of its leases could not be sent. They come again and again, and must not take up all credit.
    pub has_unsendable: bool,
    receive_maximum: u16,
    /// The credit that a shard assumes.
    first: u16,
    /// Empty before its first paced lease, since the cluster may not know the command.
    shards: BTreeMap<ShardId, Supply>,
    /// The number of the current period of [`PACED_BURST_MS`].
    period: u64,
    /// Leases that were settled in that period.
    settled: u32,
}

struct Supply {
    credit: u16,
    leases: u32,
    /// It has had a lease in the current period.
    is_active: bool,
}

impl Credit {
    pub(super) fn new(receive_maximum: u16) -> Credit {
        let first = GROUP_CREDIT_FIRST.min(receive_maximum);
        Credit {
            window: first.into(),
            has_unsendable: false,
            receive_maximum,
            first,
            shards: BTreeMap::new(),
            period: 0,
            settled: 0,
        }
    }

    /// A lease has come. True if the member had no other from its shard.
    pub(super) fn take(&mut self, shard: ShardId) -> bool {
        let supply = self.shards.entry(shard).or_insert(Supply { credit: self.first, leases: 0, is_active: true });
        (supply.leases, supply.is_active) = (supply.leases + 1, true);
        supply.leases == 1
    }

    pub(super) fn settle(&mut self, shard: ShardId) {
        self.shards.entry(shard).and_modify(|supply| supply.leases -= 1);
        self.settled += 1;
    }

    /// These shards have set its credit to 0, and it has no lease.
    pub(super) fn suspend(&mut self, shards: impl Iterator<Item = ShardId>) {
        self.window = 0;
        self.shards = shards.map(|shard| (shard, Supply { credit: 0, leases: 0, is_active: true })).collect();
    }

    /// The shards that are to be told a new credit. Each costs a commit, so a credit rises in powers of two and falls reluctantly.
    pub(super) fn update(&mut self, now: u32) -> Vec<(ShardId, u16)> {
        if self.window == 0 {
            return Vec::new();
        }
        // A small Receive Maximum keeps a window from being wide, and a batch may need all of it from one partition.
        let is_at_maximum = self.window == u32::from(self.receive_maximum);
        let least = if self.has_unsendable {
            PACED_CREDIT_WIDE
        } else if is_at_maximum || self.window >= PACED_WINDOW_WIDE {
            self.window.min(PACED_CREDIT_WIDE)
        } else {
            self.window.min(self.first.into())
        };
        let active = self.shards.values().filter(|supply| supply.is_active).count().max(1) as u32;
        let share = self.window.max(self.settled).div_ceil(active);
        let wanted = share.max(least).min(GROUP_PREFETCH_MAX as u32).next_power_of_two() as u16;
        let period = u64::from(now) * TICK_MS / PACED_BURST_MS;
        let has_ended = std::mem::replace(&mut self.period, period) != period;
        if has_ended {
            self.settled = 0;
        }
        let mut changes = Vec::new();
        for (shard, supply) in &mut self.shards {
            supply.is_active = supply.leases > 0 || (supply.is_active && !has_ended);
            let has_too_much = wanted <= supply.credit / 4 || wanted < supply.credit.min(self.first);
            if wanted > supply.credit || (has_ended && has_too_much) {
                supply.credit = wanted;
                changes.push((*shard, wanted));
            }
        }
        changes
    }
}
