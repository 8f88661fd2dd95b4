//! The reserve for wills and presence events. They have no publisher that could be refused and try again, so a full queue stores them all
//! the same (K7, K19), up to a bound that protects the other holders.

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::message::{Message, MessageView, WILL_SERIAL};
use mqtt_model::presence;

use super::Limits;
use super::holders::HolderLimits;
use crate::limits;
use crate::message_queue::PartitionId;
use crate::state_machine::Shard;

/// With its reserve, a holder may have so many times the size at which its publishers are refused. That size falls as the store fills, so
/// the reserve is about two thirds of what was free when the holder became full.
pub const RESERVE_FACTOR: u64 = 4;

/// Whether a message is a will or a presence event.
pub(crate) fn may_use_reserve(version: ClusterVersion, message: &MessageView<'_>) -> bool {
    version.has_queue_reserve() && (message.serial == WILL_SERIAL || message.topic.starts_with(presence::TOPIC_PREFIX))
}

impl Shard {
    /// Whether the store and the quota of a session have so many bytes left in its reserve.
    pub(crate) fn session_has_reserve(&self, client_id: &str, bytes: usize) -> bool {
        let Some(session) = self.sessions.get(client_id) else { return false };
        let grown_bytes = (session.durable.queue.bytes() + bytes) as u64;
        self.has_reserve(self.queued.quotas.number_of(client_id), grown_bytes, |holders| {
            session.user().is_some_and(|user| holders.exhausted_users.contains(user))
        })
    }

    /// The same for a partition of a message queue.
    pub(crate) fn partition_has_reserve(&self, id: PartitionId, bytes: usize) -> bool {
        let Some(declaration) = self.message_queues.declaration_of(id) else { return false };
        let grown_bytes = self.message_queues.usage_of(id).map_or(0, |usage| usage.unread_bytes) + bytes as u64;
        self.has_reserve(self.space.quotas.number_of_queue(&declaration.name), grown_bytes, |holders| {
            holders.exhausted_queues.contains(&id.queue)
        })
    }

    /// Whether a small will may replace a retained message although those are full. A device would otherwise stay "online", because
    /// "offline" is longer.
    pub(super) fn may_replace_from_reserve(&self, message: &Message, holders: Option<&HolderLimits>) -> bool {
        message.serial == WILL_SERIAL
            && message.size() <= limits::SMALL_WILL_BYTES_MAX
            && holders.is_some_and(|holders| !holders.is_limit_exceeded())
            && self.retained.contains(&message.topic)
    }

    fn has_reserve(
        &self,
        quota: Option<usize>,
        grown_bytes: u64,
        is_exhausted: impl Fn(&HolderLimits) -> bool,
    ) -> bool {
        let admits = |(limits, holders): (&Limits, &HolderLimits)| {
            grown_bytes <= limits.protected_bytes_max.saturating_mul(RESERVE_FACTOR) && !is_exhausted(holders)
        };
        let quota_admits = |number| {
            let quotas = &self.space.quotas;
            quotas.limits(number).zip(quotas.holder_limits(number)).is_none_or(|(limits, holders)| {
                self.quota_bytes(number) < limits.protected_ceiling_bytes && admits((&limits.queues, holders))
            })
        };
        self.space.limits().zip(self.space.holder_limits.as_ref()).is_none_or(admits) && quota.is_none_or(quota_admits)
    }
}
