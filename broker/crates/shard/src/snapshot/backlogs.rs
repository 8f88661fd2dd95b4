//! The part of a snapshot that follows the digests from cluster version 4 on: a [`BacklogsRecord`], the backlogs of sessions, and the
//! partitions of message queues. It names the queue segments and does not contain them.

use std::io;

use mqtt_model::identity::ClientId;
use mqtt_model::queue_segment::SegmentId;
use serde::{Deserialize, Serialize};

use super::reader::{Reader, invalid};
use crate::backlog::sealing::Candidates;
use crate::backlog::{Backlog, BacklogRecord};
use crate::backup::restore::Restore;
use crate::message_queue::{MessageQueues, QueuesRecord};
use crate::queue::stored::Stored;
use crate::state_machine::Shard;

#[derive(Serialize, Deserialize)]
pub(super) struct BacklogsRecord {
    budget_bytes: Option<u64>,
    sealed: u64,
    /// The segments of the sessions and of the orphans.
    segments: Vec<SegmentId>,
    candidates: Candidates<ClientId>,
    pub orphans: Vec<BacklogRecord>,
    queues: QueuesRecord,
    restore: Restore,
}

impl Shard {
    /// `place` returns the index of a message.
    pub(super) fn backlogs_record(&self, place: &mut impl FnMut(&Stored) -> usize) -> BacklogsRecord {
        BacklogsRecord {
            budget_bytes: self.space.budget_bytes,
            sealed: self.step.segment_io.sealed,
            segments: self.queues.totals().segments().ids(),
            candidates: self.queues.candidates().clone(),
            orphans: self.queues.orphans().iter().map(|backlog| backlog.record(place)).collect(),
            queues: self.message_queues.record(),
            restore: self.restore,
        }
    }

    /// Adds the backlogs to a shard that has its sessions again.
    pub(super) async fn load_backlogs(&mut self, reader: &mut Reader<'_>, messages: &[Stored]) -> io::Result<()> {
        let missing = || invalid("a part of a backlog is missing");
        let backlog = |record| Backlog::restored(record, messages).ok_or_else(missing);
        let BacklogsRecord { budget_bytes, sealed, segments, candidates, orphans, queues, restore } =
            reader.value().await?;
        self.restore = restore;
        (self.space.budget_bytes, self.step.segment_io.sealed) = (budget_bytes, sealed);
        let orphans = orphans.into_iter().map(backlog).collect::<io::Result<_>>()?;
        self.queues.restore_segments(segments, candidates, orphans);
        for _ in 0..reader.value::<usize>().await? {
            let (client_id, record): (ClientId, _) = reader.value().await?;
            self.queues.restore_backlog(self.sessions.get_mut(&client_id).ok_or_else(missing)?, backlog(record)?);
        }
        self.message_queues = MessageQueues::restored(queues, reader.collect().await?, messages).ok_or_else(missing)?;
        Ok(())
    }
}
