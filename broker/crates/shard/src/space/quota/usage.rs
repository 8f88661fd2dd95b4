//! How much of each quota a shard takes. These are read-only queries of its leader.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{QuotaLimits, Quotas};
use crate::message_queue::PartitionId;
use crate::space::orders::Reclaim;
use crate::space::{SessionSizes, Usage};
use crate::state_machine::Shard;
use crate::steps::Rest;

/// The usage of a quota in one shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotaUsage {
    /// The name of the quota.
    pub name: Arc<str>,
    /// Its `bytes_max` in this shard's log.
    pub bytes_max: u64,
    /// As if the shard had nothing else. Garbage belongs to no quota.
    pub usage: Usage,
    /// The sizes of its session queues, without the names of the largest.
    pub sessions: SessionSizes,
    /// The part of the live bytes that is in retained messages.
    pub retained_bytes: u64,
    /// Messages that its queues have lost to it, under release 0.7 or earlier.
    pub dropped_messages: u64,
    /// Messages that it has kept from a queue or from being retained, with an error for the publisher.
    pub refused_messages: u64,
}

/// How far a quota is used in the whole cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct QuotaOutlook {
    /// Its name.
    pub name: Arc<str>,
    /// The limit in force.
    pub bytes_max: u64,
    /// What counts for it, with history.
    pub used_bytes: u64,
    /// At 100, messages are refused. History gives way, and does not count here.
    pub percent: u64,
    /// The sum of [`QuotaUsage::dropped_messages`].
    pub dropped_messages: u64,
    /// The sum of [`QuotaUsage::refused_messages`].
    pub refused_messages: u64,
    /// One of the two has grown within the last minute.
    pub is_losing: bool,
}

impl Shard {
    /// The quotas in force.
    pub fn quotas(&self) -> &Quotas {
        &self.space.quotas.record.quotas
    }

    /// The limits that were set last for the quota with this index.
    pub fn quota_limits(&self, number: usize) -> Option<&QuotaLimits> {
        self.space.quotas.limits(number)
    }

    /// The name of the quota of a session.
    pub fn quota_of_session(&self, client_id: &str) -> Option<&str> {
        Some(&self.quotas().get(self.queues.totals().quotas.number_of(client_id)?)?.name)
    }

    /// The live bytes of the quota with this index.
    pub fn quota_bytes(&self, number: usize) -> u64 {
        let partitions: u64 = self.partitions_of(number).map(|id| self.message_queues.bytes_of(id)).sum();
        partitions + self.queues.totals().quotas.live_bytes(number) + self.retained.quotas.bytes(number)
    }

    /// The usage of the quota with this index at a time of the cluster's clock; `None` while the shard counts anew.
    pub fn quota_usage(&self, number: usize, now_ms: u64) -> Option<QuotaUsage> {
        if self
            .step
            .rest
            .iter()
            .any(|rest| matches!(rest, Rest::Classify(_) | Rest::Reclaim(Reclaim::CountRetained(_))))
        {
            return None;
        }
        let (quota, standing) = (self.quotas().get(number)?, self.space.quotas.record.standings.get(number)?);
        let ledger = self.queues.totals().quotas.get(number)?;
        let (droppable, protected) = (ledger.droppable.histogram.clone(), ledger.protected.histogram.clone());
        let session_bytes = droppable.total() + protected.total();
        let partitions: Vec<_> = self.partitions_of(number).filter_map(|id| self.message_queues.usage_of(id)).collect();
        let is_filling = standing.limits.as_ref().is_some_and(|limits| limits.queues.is_filling);
        let has_expired = is_filling
            && ((session_bytes > 0 && self.queues.first_sweep_ms().is_some_and(|at_ms| at_ms <= now_ms))
                || (!partitions.is_empty() && self.message_queues.has_garbage(now_ms)));
        Some(QuotaUsage {
            name: quota.name.as_str().into(),
            bytes_max: quota.bytes_max,
            usage: Usage {
                live_bytes: self.quota_bytes(number),
                session_live_bytes: self.queues.totals().quotas.live_bytes(number),
                session_bytes,
                partitions,
                has_expired,
                is_restoring: self.restore.is_open,
                ..Usage::default()
            },
            sessions: SessionSizes { droppable, protected, largest: Vec::new() },
            retained_bytes: self.retained.quotas.bytes(number),
            dropped_messages: standing.dropped_messages,
            refused_messages: standing.refused_messages,
        })
    }

    fn partitions_of(&self, number: usize) -> impl Iterator<Item = PartitionId> {
        self.space.quotas.partitions.get(number).into_iter().flatten().copied()
    }
}
