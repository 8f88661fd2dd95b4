//! The commands about quotas.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{QuotaLimits, QuotaRecord, Quotas};
use crate::legacy::Capabilities;
use crate::legacy::levelling::Levelling;
use crate::message_queue::PartitionId;
use crate::queue_policy::Overflow;
use crate::space::orders::Reclaim;
use crate::state_machine::Shard;
use crate::steps::Rest;

/// A command about quotas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QuotaCommand {
    /// Sets the quotas. One that stays keeps its limits and counters, and one that goes takes them along.
    Set(Quotas),
    /// An order for the quota with this name, if it still exists.
    Order(Arc<str>, QuotaOrder),
}

/// What a shard has to do for a quota.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QuotaOrder {
    /// Sets the limits for new messages. Stored ones stay.
    SetLimits(Box<QuotaLimits>),
    /// A partition that may drop loses its oldest messages. This and the next are only in the logs of release 0.7 and earlier.
    ShrinkPartition {
        /// The partition.
        partition: PartitionId,
        /// The size that it keeps.
        bytes: u64,
    },
    /// The sessions of the quota that may drop lose their oldest messages, the largest first.
    ShrinkSessions {
        /// A queue of this size loses no more.
        level_bytes: u64,
        /// Nor does any, once all sessions of the quota have so many live bytes together.
        live_bytes: u64,
    },
}

impl Shard {
    pub(crate) fn quota_command(&mut self, command: QuotaCommand) {
        match command {
            _ if !self.step.version.has_quotas() => {}
            QuotaCommand::Set(quotas) => self.set_quotas(quotas),
            QuotaCommand::Order(name, order) => {
                if let Some(number) = self.quotas().number_of(&name) {
                    self.follow_order(number, order);
                }
            }
        }
    }

    /// The next command waits until everything is counted by the new prefixes.
    fn set_quotas(&mut self, quotas: Quotas) {
        let old = std::mem::take(&mut self.space.quotas.record);
        let standing = |name| old.standings.get(old.quotas.number_of(name)?).cloned();
        let standings = quotas.iter().map(|quota| standing(&quota.name).unwrap_or_default()).collect();
        let counts_alike = quotas.counts_like(&old.quotas);
        self.space.reserves.retain_quotas(|name| quotas.number_of(name).is_some());
        self.space.quotas.record = QuotaRecord { quotas, standings };
        if !counts_alike {
            self.message_queues.note_other_full_queues(self.step.version);
            self.follow_prefixes();
            self.queues.begin_classifying(&self.space, &mut self.step);
            self.step.defer(Rest::Reclaim(Reclaim::CountRetained(None)));
        }
    }

    fn follow_order(&mut self, number: usize, order: QuotaOrder) {
        let quotas = &mut self.space.quotas;
        match order {
            QuotaOrder::SetLimits(limits) => {
                let Some(standing) = quotas.record.standings.get_mut(number) else { return };
                let full_queues = limits.queues.full_queues.clone();
                if standing.limits.replace(*limits).is_some_and(|old| old.queues.full_queues != full_queues) {
                    self.message_queues.note_other_full_queues(self.step.version);
                }
            }
            _ if self.restore.is_open || self.step.version.has_lossless_space() => {}
            QuotaOrder::ShrinkPartition { partition, bytes } => {
                if quotas.partitions.get(number).is_some_and(|own| own.contains(&partition)) {
                    let dropped = self.message_queues.shrink(partition, bytes as usize, self.step.version);
                    quotas.count(number, Overflow::DropOldest, dropped);
                }
            }
            QuotaOrder::ShrinkSessions { level_bytes, live_bytes } => {
                Levelling::begin(Some(number), level_bytes, live_bytes, &self.queues, &mut self.step)
            }
        }
    }
}
