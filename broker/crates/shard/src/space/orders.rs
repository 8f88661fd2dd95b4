//! The orders with which a leader takes space back. Each names the size that is to be left, so one that comes late or twice takes no more.

use std::sync::Arc;

use mqtt_model::identity::ClientId;
use serde::{Deserialize, Serialize};

use super::Limits;
use super::quota::QuotaCommand;
use crate::backlog::compaction::Compaction;
use crate::legacy::Capabilities;
use crate::legacy::levelling::Levelling;
use crate::legacy::payers::Collection;
use crate::limits;
use crate::message_queue::PartitionId;
use crate::state_machine::Shard;
use crate::steps::Rest;

/// A command of the space rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SpaceCommand {
    /// Sets the limits for new messages. Stored ones stay.
    SetLimits(Box<Limits>),
    /// Replaces the sparsest segments by one new one.
    Compact,
    /// A partition drops its oldest history.
    DropHistory {
        /// The partition.
        partition: PartitionId,
        /// The size of the history that it keeps.
        bytes: u64,
    },
    /// A partition that may drop loses its oldest messages. This and the next are only in the logs of release 0.7 and earlier.
    ShrinkPartition {
        /// The partition.
        partition: PartitionId,
        /// The size that it keeps.
        bytes: u64,
    },
    /// Sessions that may drop lose their oldest messages, the largest first.
    ShrinkSessions {
        /// A queue of this size loses no more.
        level_bytes: u64,
        /// Nor does any, once all have so many live bytes together.
        live_bytes: u64,
    },
    /// A command about quotas.
    Quota(QuotaCommand),
}

/// The remaining work of an order.
pub(crate) enum Reclaim {
    CompactSessions(Compaction),
    CompactPartitions(Compaction),
    ShrinkSessions(Levelling),
    /// The retained messages after this topic have to be counted for their quotas.
    CountRetained(Option<Arc<str>>),
    /// The presence states of offline clients have to shrink to this size.
    DropOfflineStates(u64),
    Collect(Collection),
    /// The oldest run of this session still takes the room of messages that it has dropped.
    TrimRun(ClientId),
}

impl Shard {
    pub(crate) fn space_command(&mut self, command: SpaceCommand) {
        match command {
            _ if !self.step.version.has_space_rule() => {}
            SpaceCommand::SetLimits(of_store) => {
                if self.space.limits.as_ref().is_some_and(|old| old.full_queues != of_store.full_queues) {
                    self.message_queues.note_other_full_queues(self.step.version);
                }
                self.space.budget_bytes = Some(of_store.store_bytes);
                self.space.limits = Some(*of_store);
                if !self.space.may_store_refuse(&self.queues) && !self.space.quotas.is_any_filling() {
                    self.space.reserves.cancel_all();
                }
                self.queues.follow_protected_classes(&self.space, &mut self.step);
            }
            SpaceCommand::Compact => {
                let (sessions, partitions) = (self.queues.totals().segments(), self.message_queues.totals().segments());
                let reclaim = match sessions.garbage_bytes() > partitions.garbage_bytes() {
                    true => Compaction::begin(sessions, &self.step.segment_io).map(Reclaim::CompactSessions),
                    false => Compaction::begin(partitions, &self.step.segment_io).map(Reclaim::CompactPartitions),
                };
                self.step.rest.extend(reclaim.map(Rest::Reclaim));
            }
            SpaceCommand::Quota(command) => self.quota_command(command),
            _ if self.restore.is_open => {}
            SpaceCommand::DropHistory { partition, bytes } => {
                self.message_queues.shorten_history(partition, bytes as usize)
            }
            _ if self.step.version.has_lossless_space() => {}
            SpaceCommand::ShrinkPartition { partition, bytes } => {
                _ = self.message_queues.shrink(partition, bytes as usize, self.step.version)
            }
            SpaceCommand::ShrinkSessions { level_bytes, live_bytes } => {
                Levelling::begin(None, level_bytes, live_bytes, &self.queues, &mut self.step)
            }
        }
    }

    pub(crate) fn reclaim(&mut self, reclaim: Reclaim) {
        let rest = match reclaim {
            Reclaim::CompactSessions(compaction) => {
                self.queues.compact(compaction, &mut self.step).map(Reclaim::CompactSessions)
            }
            Reclaim::CompactPartitions(compaction) => {
                self.message_queues.compact(compaction, &mut self.step).map(Reclaim::CompactPartitions)
            }
            Reclaim::ShrinkSessions(levelling) => {
                return levelling.resume(&self.sessions, &self.queues, &mut self.space, &mut self.step);
            }
            Reclaim::Collect(collection) => return self.collect(collection),
            Reclaim::TrimRun(client_id) => return self.trim_run(client_id),
            Reclaim::CountRetained(after) => {
                self.retained.count_some(after.as_deref()).map(|last| Reclaim::CountRetained(Some(last)))
            }
            Reclaim::DropOfflineStates(bytes) => {
                let mut drop_one = || {
                    self.retained.offline_state_bytes() as u64 > bytes
                        && self.retained.remove_oldest_state(self.step.version)
                };
                (0..limits::APPLY_WORK_MAX / 8).all(|_| drop_one()).then_some(Reclaim::DropOfflineStates(bytes))
            }
        };
        self.step.work += limits::APPLY_WORK_MAX / 2;
        self.step.rest.extend(rest.map(Rest::Reclaim));
    }
}
