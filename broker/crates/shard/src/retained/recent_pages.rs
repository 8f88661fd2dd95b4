//! The pages of retained messages that sessions of a shard have asked for lately. A fleet asks for the same ones, so the leader names
//! such a page instead of writing it to the log again. From cluster version 5 on.

use std::collections::VecDeque;

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::message::Message;
use serde::{Deserialize, Serialize};

use crate::command::Command;
use crate::legacy::Capabilities;
use crate::limits::QUEUE_ENTRY_BYTES;
use crate::outbox::Requester;
use crate::queue::stored::Stored;
use crate::space::Space;
use crate::state_machine::Shard;
use crate::steps::Step;
use crate::streams::Expected;

/// A smaller page is not worth a name.
pub(super) const PAGE_BYTES_MIN: usize = 1 << 10;
/// At these limits the oldest page is forgotten. The newest stays, whatever its size.
const PAGES_MAX: usize = 256;
const PAGES_BYTES_MAX: u64 = 8 << 20;
/// The pages are in snapshots, so they take no more than one part in so many of the store.
const STORE_PARTS: u64 = 256;
/// A page is kept for so long. It is named only for half of that, so that it outlasts the commands in flight.
const KEPT_MS: u64 = 60_000;

/// A page with its messages; in a snapshot, with their indexes.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct StoredPage<M = Stored> {
    /// The command that has brought it.
    name: Requester,
    at_ms: u64,
    pub(super) outline: Outline,
    pub(super) was_queued: bool,
    pub messages: Vec<M>,
}

/// Tells most pages apart without reading them.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub(super) struct Outline {
    /// The size in a queue.
    pub bytes: usize,
    topics_checksum: u32,
}

/// The oldest first.
#[derive(Default)]
pub(crate) struct RecentPages(VecDeque<StoredPage>);

/// The pages that a leader has accepted and not yet applied, the oldest first.
#[derive(Debug, Default)]
pub struct ProposedPages(VecDeque<(Requester, Outline, Vec<Message>)>);

impl Outline {
    fn of(messages: &[Message]) -> Outline {
        Outline {
            bytes: messages.iter().map(|message| message.size() + QUEUE_ENTRY_BYTES).sum(),
            topics_checksum: messages.iter().map(|message| message.topic.as_bytes()).fold(0, crc32c::crc32c_append),
        }
    }

    fn is_worth_keeping(self, version: ClusterVersion) -> bool {
        version.has_shared_copies() && self.bytes >= PAGE_BYTES_MIN
    }
}

impl<M> StoredPage<M> {
    fn with<N>(&self, messages: Vec<N>) -> StoredPage<N> {
        let StoredPage { name, at_ms, outline, was_queued, .. } = *self;
        StoredPage { name, at_ms, outline, was_queued, messages }
    }
}

impl RecentPages {
    pub(crate) fn get(&self, name: Requester) -> Option<StoredPage> {
        self.0.iter().rfind(|page| page.name == name).cloned()
    }

    /// A queue has taken this page, which now has the copies that queues hold.
    pub(super) fn mark_queued(&mut self, page: StoredPage) {
        if let Some(known) = self.0.iter_mut().rfind(|known| known.name == page.name) {
            *known = StoredPage { was_queued: true, ..page };
        }
    }

    pub(crate) fn next_due_ms(&self) -> Option<u64> {
        // Pages of the same ten seconds share a tick.
        self.0.front().map(|page| (page.at_ms + KEPT_MS).next_multiple_of(10_000))
    }

    pub(crate) fn expire(&mut self, now_ms: u64) {
        self.0.retain(|page| now_ms < page.at_ms + KEPT_MS);
    }

    /// The pages for a snapshot; `place` returns the index of a message.
    pub(crate) fn records(&self, mut place: impl FnMut(&Stored) -> usize) -> Vec<StoredPage<usize>> {
        self.0.iter().map(|page| page.with(page.messages.iter().map(&mut place).collect())).collect()
    }

    /// `None` if a message is missing.
    pub(crate) fn restored(records: Vec<StoredPage<usize>>, messages: &[Stored]) -> Option<RecentPages> {
        let page = |record: &StoredPage<usize>| {
            Some(record.with(record.messages.iter().map(|index| messages.get(*index).cloned()).collect::<Option<_>>()?))
        };
        records.iter().map(page).collect::<Option<_>>().map(RecentPages)
    }

    /// The page of a [`Command::Enqueue`]. It is kept even if the queue has no room, since the session will ask again.
    pub(crate) fn store(&mut self, name: Requester, messages: &[Message], space: &Space, step: &Step) -> StoredPage {
        let (outline, at_ms) = (Outline::of(messages), step.now_ms);
        let messages = messages.iter().map(|message| step.store(message)).collect();
        let page = StoredPage { name, at_ms, outline, was_queued: false, messages };
        if outline.is_worth_keeping(step.version) {
            self.0.push_back(page.clone());
            let kept = self.kept(std::iter::empty(), space);
            self.0.drain(..self.0.len() - kept);
        }
        page
    }

    /// How many of the newest pages stay when these, the newest first, have come.
    fn kept(&self, coming: impl Iterator<Item = Outline>, space: &Space) -> usize {
        let bytes_max = space.budget_bytes.map_or(u64::MAX, |bytes| bytes / STORE_PARTS).min(PAGES_BYTES_MAX);
        let (outlines, mut bytes) = (coming.chain(self.0.iter().rev().map(|page| page.outline)), 0);
        let fits = |outline: &Outline| {
            bytes += outline.bytes as u64;
            bytes <= bytes_max
        };
        outlines.take(PAGES_MAX).take_while(fits).count().max(1)
    }
}

impl ProposedPages {
    /// The next command for the log of `shard`, without its retained messages if the shard will have them.
    pub fn shorten(&mut self, shard: &Shard, name: Requester, command: Command) -> Command {
        while self.0.pop_front_if(|(earlier, ..)| is_over(shard, *earlier)).is_some() {}
        let Command::Enqueue { client_id, epoch, filter, messages, next } = command else { return command };
        let outline = Outline::of(&messages);
        if outline.is_worth_keeping(shard.step.version) {
            if let Some(page) = self.find(shard, outline, &messages) {
                return Command::EnqueueAgain { client_id, epoch, filter, page, next };
            }
            self.0.extend((!is_over(shard, name)).then(|| (name, outline, messages.clone())));
        }
        Command::Enqueue { client_id, epoch, filter, messages, next }
    }

    fn find(&self, shard: &Shard, outline: Outline, messages: &[Message]) -> Option<Requester> {
        let kept = shard.recent_pages.kept(self.0.iter().rev().map(|(_, outline, _)| *outline), &shard.space);
        let proposed =
            self.0.iter().rev().map(|(name, of, known)| (*of == outline && known == messages).then_some(*name));
        let applied = shard.recent_pages.0.iter().rev().map(|page| {
            let is_same = page.outline == outline
                && shard.step.now_ms < page.at_ms + KEPT_MS / 2
                && page.messages.iter().map(Stored::message).eq(messages.iter().cloned());
            is_same.then_some(page.name)
        });
        proposed.chain(applied).take(kept).flatten().next()
    }
}

/// Whether a command was applied, or never will be.
fn is_over(shard: &Shard, (origin, seq): Requester) -> bool {
    !matches!(shard.expected(origin), Expected::Next(next) if next <= seq)
}
