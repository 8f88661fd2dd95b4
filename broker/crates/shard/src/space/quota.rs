//! A shard's part in the quotas of `docs/internals/space.md`: it counts what belongs to each, and obeys limits and orders.
//!
//! A quota is known by its name in the log, and by its *number*, its index among the quotas in force, within the shard.

pub(crate) mod ledger;
mod orders;
mod settings;
mod usage;

use mqtt_model::flow::Amount;
use mqtt_model::message::Message;
use serde::{Deserialize, Serialize};

pub use self::orders::{QuotaCommand, QuotaOrder};
use self::settings::Prefixes;
pub use self::settings::{Quota, Quotas};
pub use self::usage::{QuotaOutlook, QuotaUsage};
use super::holders::HolderLimits;
use super::{Admitted, Limits, NoRoom, Shortage};
use crate::limits;
use crate::message_queue::{PartitionId, QueueId};
use crate::queue_policy::Overflow;
use crate::state_machine::Shard;

/// What a quota allows in one shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotaLimits {
    /// The limits of its queues, as if the quota were a store.
    pub queues: Limits,
    /// Once the quota has so many bytes in the shard, publishers have outrun the plans, and its queues that may drop get no more.
    pub droppable_ceiling_bytes: u64,
    /// The same for its other queues. Leaders set both alike.
    pub protected_ceiling_bytes: u64,
    /// Once its retained messages in the shard have this size, they may not grow.
    pub retained_bytes_max: u64,
}

/// The quotas in force in a shard.
#[derive(Default)]
pub(crate) struct QuotaState {
    record: QuotaRecord,
    queue_prefixes: Prefixes,
    /// The partitions of each quota in this shard.
    partitions: Vec<Vec<PartitionId>>,
}

/// The part of it that snapshots have.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct QuotaRecord {
    quotas: Quotas,
    /// One for each quota.
    standings: Vec<Standing>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Standing {
    limits: Option<QuotaLimits>,
    /// A snapshot has them in its part for cluster version 6.
    #[serde(skip)]
    holder_limits: Option<HolderLimits>,
    dropped_messages: u64,
    refused_messages: u64,
}

impl QuotaLimits {
    fn ceiling_bytes(&self, can_shrink: bool) -> u64 {
        if can_shrink { self.droppable_ceiling_bytes } else { self.protected_ceiling_bytes }
    }
}

impl QuotaState {
    pub(crate) fn record(&self) -> &QuotaRecord {
        &self.record
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.record.standings.is_empty()
    }

    /// Whether a quota is full enough for expired messages to be worth a search.
    pub(crate) fn is_any_filling(&self) -> bool {
        self.record.standings.iter().flat_map(|standing| &standing.limits).any(|limits| limits.queues.is_filling)
    }

    /// Counts messages that a quota has cost: refused ones under [`Overflow::Refuse`], and otherwise dropped ones.
    pub(crate) fn count(&mut self, number: usize, overflow: Overflow, messages: u64) {
        match self.record.standings.get_mut(number) {
            Some(standing) if overflow == Overflow::Refuse => standing.refused_messages += messages,
            Some(standing) => standing.dropped_messages += messages,
            None => {}
        }
    }

    pub(crate) fn limits(&self, number: usize) -> Option<&QuotaLimits> {
        self.record.standings.get(number)?.limits.as_ref()
    }

    pub(super) fn holder_limits(&self, number: usize) -> Option<&HolderLimits> {
        self.record.standings.get(number)?.holder_limits.as_ref()
    }

    pub(super) fn set_holder_limits(&mut self, name: &str, limits: HolderLimits) {
        if let Some(standing) = self.record.quotas.number_of(name).and_then(|at| self.record.standings.get_mut(at)) {
            standing.holder_limits = Some(limits);
        }
    }

    pub(super) fn holder_record(&self) -> Vec<Option<HolderLimits>> {
        self.record.standings.iter().map(|standing| standing.holder_limits.clone()).collect()
    }

    pub(super) fn restore_holder_limits(&mut self, record: Vec<Option<HolderLimits>>) {
        self.record.standings.iter_mut().zip(record).for_each(|(standing, limits)| standing.holder_limits = limits);
    }

    /// What becomes of the new messages of a message queue in any shard, if its quota has no room for them.
    pub(crate) fn overflow_of(&self, queue: QueueId, name: &str) -> Option<Overflow> {
        self.limits(self.number_of_queue(name)?)?.queues.full_queues.get(&queue).copied()
    }

    /// The number of the quota of a message queue.
    pub(crate) fn number_of_queue(&self, name: &str) -> Option<usize> {
        self.queue_prefixes.number_of(name)
    }
}

impl Shard {
    /// Whether the quota of a session has room for a new message of this size in its queue.
    pub(super) fn find_room_in_quota(&self, client_id: &str, bytes: usize) -> Result<Admitted, Shortage> {
        let Some(number) = self.queues.totals().quotas.number_of(client_id) else { return Ok(Admitted::WithinLimits) };
        let Some((limits, session)) = self.space.quotas.limits(number).zip(self.sessions.get(client_id)) else {
            return Ok(Admitted::WithinLimits);
        };
        let (overflow, holders) =
            (self.queues.policy().limits(session.class).overflow, self.space.quotas.holder_limits(number));
        let can_shrink =
            holders.map_or(overflow == Overflow::DropOldest, |holders| holders.is_dropping(session, overflow));
        match limits.queues.admit(holders, session, overflow, bytes) {
            Ok(()) if self.quota_bytes(number) < limits.ceiling_bytes(can_shrink) => Ok(Admitted::WithinLimits),
            _ if self.may_borrow(Some(number), session, bytes) => Ok(Admitted::OnLoan),
            Ok(()) => Err((NoRoom::Refused, Some(number))),
            Err(no_room) => Err((no_room, Some(number))),
        }
    }

    /// Whether a quota could refuse a message with so many matching subscriptions, once the pending broadcasts and the message itself,
    /// which have `amount` together, are in all queues. A quota without a subscriber of the topic cannot.
    pub(crate) fn may_quota_refuse(&self, topic: &str, matches: usize, amount: Amount) -> bool {
        self.space.quotas.record.quotas.iter().enumerate().any(|(number, quota)| {
            let Some(of_quota) = self.space.quotas.limits(number) else { return false };
            let receivers = match self.matching.count_matches(topic, &quota.client_id_prefixes, limits::BROADCAST_BATCH)
            {
                0 => return false,
                limits::BROADCAST_BATCH.. => matches,
                count => count,
            };
            let growth_bytes = amount.bytes + amount.items * receivers * limits::QUEUE_ENTRY_BYTES;
            let ceiling_bytes = of_quota.droppable_ceiling_bytes.min(of_quota.protected_ceiling_bytes);
            of_quota.queues.share_bytes.or(of_quota.queues.droppable_bytes_max).is_some()
                || self.quota_bytes(number) + growth_bytes as u64 >= ceiling_bytes
        })
    }

    /// The size up to which the quota of a session lets its queue keep all messages for now.
    pub(crate) fn safe_quota_bytes(&self, client_id: &str, overflow: Overflow) -> Option<u64> {
        Some(self.space.quotas.limits(self.queues.totals().quotas.number_of(client_id)?)?.queues.safe_bytes(overflow))
    }

    /// If the quota of a partition has no room for a new message of this size: its number, and what becomes of the message.
    pub(crate) fn quota_overflow(&self, id: PartitionId, bytes: usize) -> Option<(usize, Overflow)> {
        let quotas = Some(&self.space.quotas).filter(|quotas| !quotas.is_empty())?;
        let declaration = self.message_queues.declaration_of(id)?;
        let number = quotas.queue_prefixes.number_of(&declaration.name)?;
        let limits = quotas.limits(number)?;
        let is_outrun = || {
            self.quota_bytes(number) >= limits.ceiling_bytes(declaration.overflow == Overflow::DropOldest)
                && !self.partition_may_borrow(Some(number), id, bytes)
        };
        let overflow = limits.queues.full_queues.get(&id.queue).copied();
        Some((number, overflow.or_else(|| is_outrun().then_some(Overflow::Refuse))?))
    }

    /// Whether the quota of a topic has no room for this retained message, which is then counted.
    pub(crate) fn exceeds_quota(&mut self, message: &Message) -> bool {
        self.exceeded_quota(message).inspect(|number| self.space.quotas.count(*number, Overflow::Refuse, 1)).is_some()
    }

    /// The number of the quota that has no room for this retained message.
    pub(crate) fn exceeded_quota(&self, message: &Message) -> Option<usize> {
        let number = self.retained.quotas.number_of(&message.topic)?;
        let is_full = |limits: &QuotaLimits| self.retained.quotas.bytes(number) >= limits.retained_bytes_max;
        let exceeds = self.space.quotas.limits(number).is_some_and(is_full)
            && self.retained.grows_by(message)
            && !self.may_retain_from_reserve(message, Some(number));
        exceeds.then_some(number)
    }

    /// Finds the partitions of each quota, after the quotas or the message queues have changed.
    pub(crate) fn assign_partitions(&mut self) {
        let QuotaState { record, queue_prefixes, partitions } = &mut self.space.quotas;
        *partitions = vec![Vec::new(); record.standings.len()];
        for (id, name) in self.message_queues.names() {
            if let Some(of_quota) = queue_prefixes.number_of(name).and_then(|number| partitions.get_mut(number)) {
                of_quota.push(id);
            }
        }
    }

    /// Takes the quotas of a snapshot, before [`Shard::rebuild`] counts the sessions.
    pub(crate) fn restore_quotas(&mut self, record: QuotaRecord) {
        self.space.quotas.record = record;
        self.follow_prefixes();
    }

    /// Begins to count by the prefixes of the quotas in force. Sessions and retained messages have to be counted again.
    fn follow_prefixes(&mut self) {
        let quotas = &self.space.quotas.record.quotas;
        self.queues.set_ledgers(ledger::SessionLedgers::of(quotas));
        self.retained.quotas = ledger::RetainedLedgers::of(quotas);
        self.space.quotas.queue_prefixes = Prefixes::of(quotas, |quota| &quota.queue_prefixes);
        self.assign_partitions();
    }
}
