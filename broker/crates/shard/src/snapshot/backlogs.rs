//! The part of a snapshot that follows the digests from cluster version 4 on: the backlogs of sessions, and the message queues. It names
//! the queue segments and does not contain them.

use mqtt_model::encoding::Chunks;
use mqtt_model::identity::ClientId;
use mqtt_model::queue_segment::{Segment, SegmentId};
use serde::Deserialize;

use super::Messages;
use crate::backlog::sealing::Candidates;
use crate::backlog::{Backlog, BacklogRecord};
use crate::backup::restore::Restore;
use crate::message_queue::{MessageQueues, PartitionId, PartitionRecord, QueuesRecord};
use crate::queue::stored::Stored;
use crate::session::Session;
use crate::state_machine::Shard;

/// The layout that [`Shard::finish_backlogs`] writes.
#[derive(Deserialize)]
pub(super) struct Backlogs {
    budget_bytes: Option<u64>,
    sealed: u64,
    /// The segments of the sessions and of the orphans.
    segments: Vec<SegmentId>,
    candidates: Candidates<ClientId>,
    orphans: Vec<BacklogRecord>,
    queues: QueuesRecord,
    restore: Restore,
    sessions: Vec<(ClientId, BacklogRecord)>,
    partitions: Vec<PartitionRecord>,
}

/// The sessions and partitions that are written so far, and their numbers.
#[derive(Default)]
pub(super) struct BacklogsDraft {
    sessions: (usize, Chunks),
    partitions: (usize, Chunks),
    last_partition: Option<PartitionId>,
}

impl BacklogsDraft {
    /// Writes the backlog of a session, if it has one, and returns its size in bytes.
    pub(super) fn write_session(&mut self, session: &Session, messages: &mut Messages) -> usize {
        let backlog = &session.durable.queue.backlog;
        if backlog.is_empty() && backlog.first() == 0 {
            return 0;
        }
        self.sessions.0 += 1;
        self.sessions.1.push(&(&session.client_id, backlog.record(&mut |message| messages.place(message))))
    }
}

impl Shard {
    /// Writes one more partition, and returns its size in bytes; `None` after the last.
    pub(super) fn write_partition(&self, draft: &mut BacklogsDraft, messages: &mut Messages) -> Option<usize> {
        let record =
            self.message_queues.partition_record(draft.last_partition, &mut |message| messages.place(message))?;
        draft.last_partition = Some(record.id);
        draft.partitions.0 += 1;
        Some(draft.partitions.1.push(&record))
    }

    pub(super) fn finish_backlogs(&self, draft: BacklogsDraft, messages: &mut Messages) -> Chunks {
        let orphans =
            self.backlogs.orphans.iter().map(|backlog| backlog.record(&mut |message| messages.place(message)));
        let mut chunks = Chunks::default();
        chunks.push(&(
            self.budget_bytes,
            self.segment_io.sealed,
            self.queued.segments().ids(),
            &self.backlogs.candidates,
        ));
        chunks.push(&(orphans.collect::<Vec<_>>(), self.message_queues.record(), self.restore));
        for (count, records) in [draft.sessions, draft.partitions] {
            chunks.push(&count);
            chunks.extend(records);
        }
        chunks
    }

    /// Adds the backlogs to a shard that has its sessions again; `None` if they refer to something that is missing.
    pub(super) fn restore_backlogs(&mut self, backlogs: Backlogs, messages: &[Stored]) -> Option<()> {
        let Backlogs { budget_bytes, sealed, segments, candidates, orphans, queues, restore, sessions, partitions } =
            backlogs;
        self.restore = restore;
        (self.budget_bytes, self.segment_io.sealed, self.backlogs.candidates) = (budget_bytes, sealed, candidates);
        segments.into_iter().for_each(|id| self.queued.add_segment(Segment::stored(id)));
        for (client_id, record) in sessions {
            *self.sessions.get_mut(&client_id)?.durable.queue.backlog = Backlog::restored(record, messages)?;
        }
        self.backlogs.orphans =
            orphans.into_iter().map(|record| Backlog::restored(record, messages)).collect::<Option<_>>()?;
        self.message_queues = MessageQueues::restored(queues, partitions, messages)?;
        Some(())
    }
}
