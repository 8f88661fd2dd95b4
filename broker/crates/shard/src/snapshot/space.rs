//! The part of a snapshot that follows the backlogs from cluster version 5 on.

use serde::{Deserialize, Serialize};

use super::Messages;
use crate::backlog::segments::Moves;
use crate::queue::stored::Stored;
use crate::space::{Limits, Space};
use crate::state_machine::Shard;

#[derive(Serialize, Deserialize)]
pub(super) struct SpaceRecord {
    limits: Option<Limits>,
    session_moves: Moves,
    partition_moves: Moves,
    /// Indexes into the snapshot's messages.
    interned: Vec<usize>,
}

impl Shard {
    /// All queues must have been written.
    pub(super) fn space_record(&self, messages: &mut Messages) -> SpaceRecord {
        let mut interned: Vec<_> = self.queued.interned().all().map(|message| messages.place(message)).collect();
        interned.sort_unstable();
        SpaceRecord {
            limits: self.space_limits().cloned(),
            session_moves: self.queued.segments().moves().clone(),
            partition_moves: self.message_queues.totals.segments().moves().clone(),
            interned,
        }
    }

    /// Completes a shard that has its backlogs again; `None` if the record refers to something that is missing.
    pub(super) fn restore_space(&mut self, record: SpaceRecord, messages: &[Stored]) -> Option<()> {
        self.space = Space::restored(record.limits);
        self.queued.add_moves(record.session_moves);
        self.message_queues.totals.add_moves(record.partition_moves);
        for index in record.interned {
            self.queued.intern(messages.get(index)?.clone());
        }
        Some(())
    }
}
