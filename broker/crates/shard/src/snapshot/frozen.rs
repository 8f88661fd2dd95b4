//! The parts of a shard that a snapshot copies before any further entry is applied: all but sessions and retained messages.

use std::collections::VecDeque;

use mqtt_model::cluster_version::ExactVersion;
use mqtt_model::encoding::{Chunks, MapChunks};

use super::backlogs::BacklogsRecord;
use super::records::{Header, OutboxesRecord};
use super::space::SpaceRecord;
use super::{WORK_BYTES, format};
use crate::backlog::BacklogRecord;
use crate::broadcasts::Broadcasts;
use crate::message_queue::PartitionRecord;
use crate::outbox::leases::LeaseRecord;
use crate::presence::PresenceDraft;
use crate::queue::stored::Stored;
use crate::session::wills::WillsDraft;
use crate::state_machine::Shard;

/// The copy while it is being made.
#[derive(Default)]
pub(super) struct Freezing {
    wills: WillsDraft,
    presence: PresenceDraft,
    unassigned: MapChunks<u64>,
    partitions: VecDeque<PartitionRecord>,
    messages: Vec<Stored>,
}

/// The complete copy. Parts without queued messages are encoded already.
pub(super) struct Frozen {
    pub version: ExactVersion,
    /// Everything before the records of the messages.
    pub front: Chunks,
    /// The unassigned messages and the epochs of publishers.
    pub middle: Chunks,
    pub presence: Chunks,
    /// The records below index this list until the messages of the sessions are numbered, which come first.
    pub messages: Vec<Stored>,
    pub partitions: VecDeque<PartitionRecord>,
    pub outboxes: OutboxesRecord,
    pub leases: Vec<LeaseRecord>,
    pub backlogs: BacklogsRecord,
    pub space: Option<SpaceRecord>,
    pub broadcasts: Broadcasts<usize>,
}

impl Freezing {
    /// Copies one more item, and returns the work; `None` after the last.
    pub(super) fn copy_next(&mut self, shard: &Shard) -> Option<usize> {
        let bytes = (shard.wills.write_next(&mut self.wills))
            .or_else(|| shard.presence.write_next(&mut self.presence))
            .or_else(|| shard.unassigned.write_next(&mut self.unassigned));
        if let Some(bytes) = bytes {
            return Some(1 + bytes / WORK_BYTES);
        }
        let (last, before) = (self.partitions.back().map(|last| last.id), self.messages.len());
        self.partitions.push_back(shard.message_queues.partition_record(last, &mut append_to(&mut self.messages))?);
        Some(1 + self.messages.len() - before)
    }

    /// Copies the rest.
    pub(super) fn finish(mut self, shard: &Shard) -> Frozen {
        let (mut front, mut middle, mut presence) = <(Chunks, Chunks, Chunks)>::default();
        front.push(&(format(shard.exact_version), Header::of(shard)));
        shard.wills.finish(self.wills, &mut front);
        front.push(&shard.evictions);
        shard.unassigned.finish(self.unassigned, &mut middle);
        middle.push(&shard.publisher_epochs.all());
        shard.presence.finish(self.presence, &mut presence);

        let mut place = append_to(&mut self.messages);
        let outboxes = OutboxesRecord::of(&shard.traffic, &mut place);
        let leases = shard.leases.records(&mut place);
        let backlogs = shard.backlogs_record(&mut place);
        let space = shard.version.has_space_rule().then(|| shard.space_record(&mut place));
        let broadcasts = shard.broadcasts.record(place);
        let Freezing { messages, partitions, .. } = self;
        Frozen {
            version: shard.exact_version,
            front,
            middle,
            presence,
            messages,
            partitions,
            outboxes,
            leases,
            backlogs,
            space,
            broadcasts,
        }
    }
}

impl Frozen {
    /// Gives the messages of all records but the partitions their final indexes.
    pub(super) fn renumber(&mut self, mut place: impl FnMut(&Stored) -> usize) {
        let mut renumber = |index: &mut usize| *index = place(&self.messages[*index]);
        self.outboxes.message_indexes().for_each(&mut renumber);
        self.leases.iter_mut().for_each(|lease| renumber(&mut lease.message));
        self.backlogs.orphans.iter_mut().flat_map(BacklogRecord::message_indexes).for_each(&mut renumber);
        if let Some(space) = &mut self.space {
            space.renumber(&mut renumber);
        }
        self.broadcasts.message_indexes().for_each(renumber);
    }
}

fn append_to(messages: &mut Vec<Stored>) -> impl FnMut(&Stored) -> usize {
    |message| {
        messages.push(message.clone());
        messages.len() - 1
    }
}
