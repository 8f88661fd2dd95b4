//! Message queues: declared by an administrator, filled by topic filters, and read by groups of shared subscriptions.
//!
//! A queue has partitions, each in one shard. A partition is a backlog that is read in place: every group has a
//! position in it, and a window of the messages that it has begun and not finished.

mod address;
mod backup;
mod catalog;
mod changes;
mod command;
pub(crate) mod context;
mod dead_letters;
mod declaration;
mod dispatch;
mod finished;
mod group;
mod leases;
mod legacy;
mod members;
mod message_status;
mod metadata;
mod number_map;
mod offsets;
pub mod pages;
mod parked;
mod partition;
mod queries;
mod reading;
mod record;
mod redriven;
mod rejections;
mod restore;
mod space;
mod status;
mod sweep;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::{NodeIncarnation, ShardId};
use mqtt_model::message::{EncodedMessage, Message, QoS};

use self::context::Context;
use self::leases::Leases;
use self::members::{Member, MemberKey};
use self::pages::{NextPage, PageQuery, UnreadPage};
use self::partition::{Admission, Partition};
pub(crate) use self::record::{PartitionRecord, QueuesRecord, SweepRecord};
use crate::backlog::sealing::Candidates;
use crate::backup::StoredRecord;
use crate::command::{Command, Effect, Outcome, Refusal};
use crate::legacy::Capabilities;
use crate::outbox::Requester;
use crate::queue::stored::{Outline, Stored};
use crate::queue::{Cause, QueueTotals, Queued};
use crate::queue_policy::Overflow;
use crate::refusal_cause::Limit;
use crate::space::partitions::Allowance;
use crate::space::quota::QuotaState;
use crate::space::{Assurance, Space};
use crate::state_machine::Shard;
use crate::steps::Step;

pub use address::LeaseKind;
pub use address::{LeaseAddress, MessageId, PartitionAddress, PartitionId, QueueId, QueueRoute};
pub use catalog::{Catalog, CatalogError, DeclaredQueue};
pub use command::{Change, MemberCommand, Membership, QueueCommand, Start, Verdict};
pub use declaration::{DEAD_LETTER_PREFIX, Declaration, GroupDeclaration, Order, ReceiptsDeclaration, is_for_bridge};
pub use metadata::Origin;
pub(crate) use metadata::{append_reason, reason_in};
pub use queries::PageRead;
pub(crate) use rejections::RejectionsRecord;
pub use status::{GroupStatus, MessagePage, PartitionStatus, Query, QueryAnswer, QueuedMessage};

/// The partitions of a shard, and the members of their groups.
#[derive(Default)]
pub(crate) struct MessageQueues {
    catalog: Catalog,
    /// Number of the cluster's shards.
    shards: u16,
    partitions: BTreeMap<PartitionId, Partition>,
    members: BTreeMap<MemberKey, Member>,
    leases: Leases,
    /// The messages of all partitions and windows.
    totals: QueueTotals,
    candidates: Candidates<PartitionId>,
    /// Partitions with a group that may have something to do. Empty between two entries.
    changed: BTreeSet<PartitionId>,
    /// Partitions with messages that wait for room in the outboxes.
    blocked: BTreeSet<PartitionId>,
    /// Restored messages of partitions with gaps, which are sealed together. Empty between two entries.
    restoring: Vec<StoredRecord>,
}

impl MessageQueues {
    /// The routes of all partitions.
    pub(crate) fn routes(&self) -> BTreeSet<Arc<str>> {
        let of_commands = self.partitions.values().flat_map(|partition| partition.queue.command_routes(self.shards));
        self.partitions.values().flat_map(Partition::routes).chain(of_commands).collect()
    }

    pub(crate) fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// The shard of a partition; `None` if its queue is not declared.
    pub(crate) fn shard_of(&self, id: PartitionId) -> Option<ShardId> {
        Some(self.catalog.by_id(id.queue)?.shard(id.index, self.shards))
    }

    /// Whether a message from another shard is for a queue of which this one has not heard yet.
    pub(crate) fn is_early(&self, message: &Message) -> bool {
        let address = message.recipient.as_deref().and_then(PartitionAddress::parse);
        address.is_some_and(|address| address.partition.queue.0 > self.catalog.revision)
    }

    /// When a partition has next to trim its history, or to be swept.
    pub(crate) fn next_due_ms(&self, version: ClusterVersion) -> Option<u64> {
        let sweeps =
            self.partitions.values().filter(|_| version.has_backlog_gaps()).filter_map(Partition::sweep_due_ms);
        self.partitions.values().filter_map(Partition::history_due_ms).chain(sweeps).min()
    }

    /// Seals wasteful tails, removes the acknowledged messages that were kept for long enough, and begins the sweeps that are due.
    pub(crate) fn tick(&mut self, space: &Space, step: &mut Step) {
        let (now_ms, version) = (step.now_ms, step.version);
        let wasteful = Vec::from_iter(self.wasteful_tails(space, version));
        if !wasteful.is_empty() {
            self.seal_tails(wasteful, step);
        }
        let is_due = |partition: &&mut Partition| partition.history_due_ms().is_some_and(|at_ms| at_ms <= now_ms);
        for partition in self.partitions.values_mut().filter(is_due) {
            step.work += partition.log.work();
            partition.trim_history(now_ms, &mut self.totals);
            if version.has_backlog_gaps() {
                partition.trim_finished(now_ms, &mut self.totals);
            }
        }
        if version.has_backlog_gaps() {
            self.begin_sweeps(now_ms);
        }
    }

    /// The outboxes have more room.
    pub(crate) fn resume_blocked(&mut self) {
        while let Some(id) = self.blocked.pop_first() {
            self.wake(id);
        }
    }

    /// Has all groups of a partition look for work at the end of the entry.
    fn wake(&mut self, id: PartitionId) {
        if let Some(partition) = self.partitions.get_mut(&id) {
            partition.groups.values_mut().for_each(|group| group.wake());
            self.changed.insert(id);
        }
    }

    pub(crate) fn wake_all(&mut self) {
        self.partitions.keys().copied().collect::<Vec<_>>().into_iter().for_each(|id| self.wake(id));
    }

    /// Other message queues are full than before. Groups may wait for room in their dead-letter queues.
    pub(crate) fn note_other_full_queues(&mut self, version: ClusterVersion) {
        if version.has_holder_rule() {
            self.wake_all();
        }
    }

    fn declare(&mut self, catalog: Catalog, shard: ShardId, shards: u16, context: &mut Context<'_>) {
        context.step.work += catalog.queues.len() + self.members.len();
        if context.step.version.has_backlog_gaps() {
            // A new group, or a new history, must not bring finished messages back.
            self.partitions.values_mut().for_each(|partition| partition.discard_finished(&mut self.totals));
        }
        let (old_routes, mut old) = (self.routes(), std::mem::take(&mut self.partitions));
        for queue in catalog.queues.values() {
            for (id, _) in queue.partitions(shards).filter(|(_, of)| *of == shard) {
                let mut partition = old.remove(&id).unwrap_or_else(|| Partition::new(id, queue.clone()));
                if context.step.version.has_default_dead_letters() {
                    partition.fence_misinformed_readers(&queue.declaration);
                }
                partition.declare(queue.clone(), &mut self.totals);
                self.partitions.insert(id, partition);
            }
        }
        old.into_values().for_each(|partition| partition.delete(&mut self.totals));
        (self.catalog, self.shards) = (catalog, shards);
        self.seat_members();
        self.wake_all();
        announce(&old_routes, &self.routes(), &mut context.step.effects);
    }

    /// Stores a message, within the limits of its partition and what space allows. One that `is_moved` from another queue has no
    /// publisher that could be refused: its source holds it back while this queue is full. Only a queue of dead letters or receipts
    /// that may drop applies its limits to it. False if the message is dropped.
    fn append(
        &mut self,
        (id, message, is_moved): (PartitionId, Stored, bool),
        Allowance { free_bytes, shortage, quota, is_reserved, drops_for_others }: Allowance,
        quotas: &mut QuotaState,
        recoveries: u32,
        step: &Step,
    ) -> Result<bool, Limit> {
        let MessageQueues { partitions, totals, candidates, .. } = self;
        let Some(partition) = partitions.get_mut(&id) else { return Ok(false) };
        let queued =
            Queued { message, qos: QoS::AtLeastOnce, retain: false, received: false, labels: Default::default() };
        let bytes = queued.size();
        let declared = &partition.queue.declaration;
        let must_store = is_moved && (!declared.cannot_refuse() || declared.overflow == Overflow::Refuse);
        let admission = match shortage {
            _ if must_store => Admission::Store,
            _ if drops_for_others => {
                let dropped_before = partition.state.dropped;
                let admission = partition.drop_for(bytes, step.version, totals);
                let dropped = partition.state.dropped - dropped_before;
                quota.into_iter().for_each(|number| quotas.count(number, Overflow::DropOldest, dropped));
                admission
            }
            // Its publisher waits for the store, and sends it again.
            Some(_) if !is_moved && quota.is_none() && step.version.has_lossless_space() => return Err(Limit::Store),
            Some(overflow) if !is_moved || overflow != Overflow::Refuse => {
                quota.into_iter().for_each(|number| quotas.count(number, overflow, 1));
                partition.turn_away(overflow, Cause::OldSpaceRule, totals)
            }
            _ => partition.make_room(&queued, free_bytes, step.version, totals),
        };
        if step.version.has_backlog_gaps() {
            partition.end_restored_ids();
        }
        match admission {
            Admission::Store => {}
            Admission::Wait if is_reserved => {}
            Admission::Drop => return Ok(false),
            Admission::Refuse if shortage.is_none() => return Err(Limit::Own),
            Admission::Refuse | Admission::Wait => return Err(Limit::of_scope(quota)),
        }
        if is_moved {
            partition.mark_if_redriven(&queued.message, step.version);
        }
        partition.push(queued, step.now_ms, recoveries, totals);
        candidates.grown(&id, &partition.log, bytes);
        self.wake(id);
        Ok(true)
    }
}

/// Whether a partition needs the room that the acknowledgements of its members make: for their next messages, or for those of publishers.
pub fn awaits_settlements(shard: &Shard) -> bool {
    shard.message_queues.partitions.values().any(|partition| {
        partition.groups.values().any(|group| group.has_unleased(partition.log.end()) || partition.needs_room_of(group))
    })
}

/// Replaces routes. The new ones come first, so that a filter that stays has a route all the time.
fn announce(old: &BTreeSet<Arc<str>>, new: &BTreeSet<Arc<str>>, effects: &mut Vec<Effect>) {
    effects.extend(new.difference(old).cloned().map(Effect::RouteAdded));
    effects.extend(old.difference(new).cloned().map(Effect::RouteRemoved));
}

impl Shard {
    /// Applies a command. `None`: it is answered later.
    pub(crate) fn queue_command(&mut self, requester: Requester, command: QueueCommand) -> Option<Outcome> {
        let (queues, mut context) = self.message_queues_with();
        match command {
            _ if !context.step.version.has_message_queues() => return Some(Outcome::Refused(Refusal::Unavailable)),
            QueueCommand::Declare { catalog, shard, shards } if catalog.revision > queues.catalog.revision => {
                queues.declare(catalog, shard, shards, &mut context);
                self.assign_partitions();
            }
            QueueCommand::Declare { .. } => {}
            QueueCommand::Member(membership, command) => {
                queues.member_command((requester.0, membership), command, &mut context)
            }
            QueueCommand::CountOlder(client_id) => {
                let queue = self.sessions.get(&client_id).map(|session| &session.durable.queue);
                let count = queue
                    .filter(|queue| queue.has_shared() || queue.backlog().has_addressed())
                    // Its leases must not wait for messages that are withheld.
                    .filter(|_| {
                        self.step.version.has_set_aside_messages() || !self.restrictions.has_suspension(&client_id)
                    })
                    .map_or(0, |queue| queue.in_line().items);
                return Some(Outcome::Stored(u32::try_from(count).unwrap_or(u32::MAX)));
            }
            QueueCommand::Reader(command) => {
                return queues.reader_command(requester, command.0, command.1, &mut context);
            }
            QueueCommand::Change(partition, change) => {
                let mut staying = Vec::new();
                let outcome = queues.change_partition(requester, partition, change, &mut staying, &mut context);
                staying.into_iter().for_each(|message| _ = self.append_moved(partition, message));
                return outcome;
            }
        }
        Some(Outcome::Done)
    }

    /// Stores a message from another queue in a partition.
    pub(crate) fn append_moved(&mut self, id: PartitionId, message: EncodedMessage) -> Outcome {
        let outline = Outline::of(&message.view());
        self.append(id, Stored::of_encoded(&self.step.spill_buffer, message, outline, self.step.now_ms), None)
    }

    /// Stores a message in a partition. Without an `assurance` for its publisher, it is [moved](Shard::append_moved).
    pub(crate) fn append(&mut self, id: PartitionId, message: Stored, assurance: Option<Assurance>) -> Outcome {
        let (allowance, recoveries) = (self.allowance(id, &message, assurance), self.recoveries());
        let new = (id, message, assurance.is_none());
        match self.message_queues.append(new, allowance, &mut self.space.quotas, recoveries, &self.step) {
            Ok(is_stored) => Outcome::Stored(is_stored.into()),
            Err(limit) => Outcome::Refused(
                limit.refusal(self.message_queues.name_of(id.queue).unwrap_or_default(), self.step.version),
            ),
        }
    }

    /// The message queues, and what their rules need from the other parts.
    #[inline]
    pub(crate) fn message_queues_with(&mut self) -> (&mut MessageQueues, Context<'_>) {
        let recoveries = self.recoveries();
        let Shard { message_queues, step, space, traffic, .. } = self;
        (message_queues, Context { step, space, outboxes: traffic, recoveries })
    }
}

/// Queries of the shard's leader.
impl Shard {
    /// The revision of the catalog that the shard has.
    pub fn catalog_revision(&self) -> u64 {
        self.message_queues.catalog.revision
    }

    /// Changes a command before it is proposed, so that no rejection discards a message by default. Groups have no default dead
    /// letters before cluster version 9, so the message is delivered again until then.
    #[inline]
    pub fn keep_rejected(&self, origin: NodeIncarnation, command: &mut Command) {
        if let Command::MessageQueues(QueueCommand::Member(_, MemberCommand::Settle(verdicts))) = command {
            self.message_queues.keep_rejected(origin, verdicts);
        }
    }

    /// The shard's partitions.
    pub fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.message_queues.partitions.keys().copied()
    }

    /// The status of a partition. Its leader adds whether it is routed, and when it will be full.
    pub fn partition_status(&self, id: PartitionId) -> Option<PartitionStatus> {
        Some(self.message_queues.partitions.get(&id)?.status(self.step.version, &self.space, self.free_bytes_for(id)))
    }

    /// Answers [`Query::MessageStatus`]. It reads no queue segment.
    pub fn message_status(&self, id: PartitionId, offset: u64) -> Option<PartitionStatus> {
        self.message_queues.message_status(self.partition_status(id)?, offset)
    }

    /// Begins to read up to `count` messages of a partition, or of the backlog of one of its groups. `None` if there is no such.
    pub fn read_partition(&self, id: PartitionId, from: Start, group: Option<&str>, count: usize) -> Option<PageRead> {
        self.message_queues.read_partition(id, from, group, count, self.step.version)
    }

    /// Whether there is a page for a reader on this node.
    pub fn next_page(&self, node: NodeIncarnation, query: &PageQuery) -> NextPage {
        self.message_queues.next_page(node, query)
    }

    /// Begins to read a page that is [ready](NextPage::Ready). Messages that have expired at `now_ms` are left out.
    pub fn read_page(&self, query: PageQuery, now_ms: u64) -> Option<UnreadPage> {
        self.message_queues.read_page(query, now_ms)
    }
}
