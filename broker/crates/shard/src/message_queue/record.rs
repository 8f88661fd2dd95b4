//! The message queues of a shard in its snapshot.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use mqtt_model::queue_segment::{Segment, SegmentId};
use serde::{Deserialize, Serialize};

use super::MessageQueues;
use super::address::PartitionId;
use super::catalog::Catalog;
use super::dispatch::delivered_topic;
use super::group::{Group, GroupState, Job};
use super::leases::{Lease, LeaseKey};
use super::members::{Member, MemberKey};
use super::pages::Progress;
use super::parked::Parked;
use super::partition::{Partition, PartitionState};
use super::sweep::Sweep;
use crate::backlog::sealing::Candidates;
use crate::backlog::segments::Moves;
use crate::backlog::{Backlog, BacklogRecord};
use crate::queue::stored::Stored;
use crate::queue::{Account, Queued, QueuedRecord};

/// Everything but the partitions.
#[derive(Serialize, Deserialize)]
pub(crate) struct QueuesRecord {
    catalog: Catalog,
    shards: u16,
    members: BTreeMap<MemberKey, Member>,
    leases: BTreeMap<LeaseKey, Lease>,
    segments: Vec<SegmentId>,
    candidates: Candidates<PartitionId>,
    blocked: BTreeSet<PartitionId>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct PartitionRecord {
    pub id: PartitionId,
    state: PartitionState,
    log: BacklogRecord,
    groups: Vec<(Arc<str>, GroupState, Vec<JobRecord>)>,
}

#[derive(Serialize, Deserialize)]
struct JobRecord {
    offset: u64,
    queued: QueuedRecord,
    stored_at_ms: u64,
    failures: u16,
    lease: Option<LeaseKey>,
}

/// What a partition has from cluster version 5 on.
#[derive(Serialize, Deserialize)]
pub(crate) struct SweepRecord {
    sweep: Sweep,
    /// In the order of their names.
    groups: Vec<GroupRecord>,
}

#[derive(Serialize, Deserialize)]
struct GroupRecord {
    parked: Parked,
    /// The messages in the window that have any, by offset.
    attempts: Vec<(u64, u16)>,
    progress: Progress,
    reader: Option<MemberKey>,
}

impl PartitionRecord {
    pub(crate) fn message_indexes(&mut self) -> impl Iterator<Item = &mut usize> {
        let jobs = self.groups.iter_mut().flat_map(|(.., jobs)| jobs);
        self.log.message_indexes().chain(jobs.map(|job| &mut job.queued.message))
    }
}

impl MessageQueues {
    /// In the order of the partitions.
    pub(crate) fn sweep_records(&self) -> Vec<SweepRecord> {
        let of_group = |group: &Group| {
            let attempts = group.window().iter().map(|(offset, job)| (offset, job.attempts));
            let attempts = attempts.filter(|(_, count)| *count > 0).collect();
            GroupRecord { parked: group.parked.clone(), attempts, progress: group.progress, reader: group.reader }
        };
        let record = |partition: &Partition| SweepRecord {
            sweep: partition.sweep.clone(),
            groups: partition.groups.values().map(of_group).collect(),
        };
        self.partitions.values().map(record).collect()
    }

    /// The seats of the members have to be derived again afterwards.
    pub(crate) fn restore_sweeps(&mut self, moves: Moves, records: Vec<SweepRecord>) {
        self.totals.add_moves(moves);
        for (partition, SweepRecord { sweep, groups }) in self.partitions.values_mut().zip(records) {
            partition.sweep = sweep;
            for (group, GroupRecord { parked, attempts, progress, reader }) in partition.groups.values_mut().zip(groups)
            {
                (group.parked, group.progress, group.reader) = (parked, progress, reader);
                attempts.into_iter().for_each(|(offset, count)| group.set_attempts(offset, count));
            }
        }
    }

    pub(crate) fn record(&self) -> QueuesRecord {
        QueuesRecord {
            catalog: self.catalog.clone(),
            shards: self.shards,
            members: self.members.clone(),
            leases: self.leases.iter().map(|(key, lease)| (key, lease.clone())).collect(),
            segments: self.totals.segments().ids(),
            candidates: self.candidates.clone(),
            blocked: self.blocked.clone(),
        }
    }

    /// The first partition after one; `place` returns the index of a message.
    pub(crate) fn partition_record(
        &self,
        after: Option<PartitionId>,
        place: &mut impl FnMut(&Stored) -> usize,
    ) -> Option<PartitionRecord> {
        let (&id, partition) =
            self.partitions.range((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded)).next()?;
        let log = partition.log.record(place);
        let mut job = |(offset, job): (u64, &Job)| {
            let Job { stored_at_ms, failures, lease, .. } = *job;
            let copy = Queued { message: job.queued.message.copy(stored_at_ms), ..job.queued.clone() };
            JobRecord { offset, queued: copy.record(place), stored_at_ms, failures, lease }
        };
        let groups = partition.groups.iter();
        let groups = groups
            .map(|(name, group)| (name.clone(), group.state.clone(), group.window().iter().map(&mut job).collect()));
        Some(PartitionRecord { id, state: partition.state.clone(), log, groups: groups.collect() })
    }

    /// `None` if the records refer to something that is missing.
    pub(crate) fn restored(
        record: QueuesRecord,
        partitions: Vec<PartitionRecord>,
        messages: &[Stored],
    ) -> Option<MessageQueues> {
        let QueuesRecord { catalog, shards, members, leases, segments, candidates, blocked } = record;
        let leases = leases.into_iter().collect();
        let mut queues =
            MessageQueues { catalog, shards, members, leases, candidates, blocked, ..MessageQueues::default() };
        segments.into_iter().for_each(|id| queues.totals.add_segment(Segment::stored(id)));
        for PartitionRecord { id, state, log, groups } in partitions {
            let (queue, log) = (queues.catalog.by_id(id.queue)?.clone(), Backlog::restored(log, messages)?);
            log.count(&mut queues.totals, Account::NOBODY);
            let mut partition = Partition { id, queue, log, groups: BTreeMap::new(), state, sweep: Sweep::default() };
            for (name, state, jobs) in groups {
                let group = partition.groups.entry(name).or_insert(Group::restored(state));
                for JobRecord { offset, queued, stored_at_ms, failures, lease } in jobs {
                    let queued = Queued::restored(queued, messages)?;
                    let topic =
                        delivered_topic(&queued.message.encoded().view(), partition.queue.declaration.dead_letters);
                    group.add(
                        offset,
                        Job { queued, topic, stored_at_ms, failures, attempts: 0, lease },
                        &mut queues.totals,
                    );
                }
            }
            queues.partitions.insert(id, partition);
        }
        queues.seat_members();
        Some(queues)
    }
}
