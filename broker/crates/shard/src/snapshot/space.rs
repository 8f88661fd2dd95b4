//! The part of a snapshot that follows the backlogs from cluster version 5 on. After the record come two lists of times:
//! when the clients have left that are away from sessions without an expiry, and when the retained messages were stored.

use serde::{Deserialize, Serialize};

use crate::backlog::segments::Moves;
use crate::message_queue::SweepRecord;
use crate::queue::stored::Stored;
use crate::retained::recent_pages::{RecentPages, StoredPage};
use crate::space::Limits;
use crate::space::quota::QuotaRecord;
use crate::state_machine::Shard;

#[derive(Serialize, Deserialize)]
pub(super) struct SpaceRecord {
    limits: Option<Limits>,
    quotas: QuotaRecord,
    session_moves: Moves,
    partition_moves: Moves,
    sweeps: Vec<SweepRecord>,
    credits: Vec<Option<u16>>,
    /// Indexes into the snapshot's messages.
    interned: Vec<usize>,
    recent_pages: Vec<StoredPage<usize>>,
    next_rationed_page_ms: u64,
    absences_from_ms: u64,
}

impl SpaceRecord {
    /// Replaces the index of each message.
    pub(super) fn renumber(&mut self, renumber: impl FnMut(&mut usize)) {
        let of_pages = self.recent_pages.iter_mut().flat_map(|page| &mut page.messages);
        self.interned.iter_mut().chain(of_pages).for_each(renumber);
        self.interned.sort_unstable();
    }
}

impl Shard {
    /// `place` returns the index of a message.
    pub(super) fn space_record(&self, place: &mut impl FnMut(&Stored) -> usize) -> SpaceRecord {
        SpaceRecord {
            limits: self.space_limits().cloned(),
            quotas: self.space.quotas.record().clone(),
            session_moves: self.queues.totals().segments().moves().clone(),
            partition_moves: self.message_queues.totals().segments().moves().clone(),
            sweeps: self.message_queues.sweep_records(),
            credits: self.message_queues.credits(),
            interned: self.queues.totals().interned().all().map(&mut *place).collect(),
            recent_pages: self.recent_pages.records(place),
            next_rationed_page_ms: self.next_rationed_page_ms,
            absences_from_ms: self.absences_from_ms,
        }
    }

    /// Completes a shard that has its backlogs again; `None` if the record refers to something that is missing.
    pub(super) fn restore_space(&mut self, record: SpaceRecord, messages: &[Stored]) -> Option<()> {
        self.space.restore_limits(record.limits);
        self.restore_quotas(record.quotas);
        let interned = record.interned.iter().map(|index| messages.get(*index).cloned());
        self.queues.restore_copies(record.session_moves, interned.collect::<Option<_>>()?);
        self.message_queues.restore_sweeps(record.partition_moves, record.sweeps);
        self.message_queues.restore_credits(record.credits);
        self.recent_pages = RecentPages::restored(record.recent_pages, messages)?;
        self.next_rationed_page_ms = record.next_rationed_page_ms;
        self.absences_from_ms = record.absences_from_ms;

        Some(())
    }
}
