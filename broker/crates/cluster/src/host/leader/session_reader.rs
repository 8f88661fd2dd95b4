//! The reads of a shard's sessions for administrators. They take steps, between which other tasks run.

use mqtt_model::identity::ClientId;
use mqtt_shard::{AbsentSessions, AbsentWanted, PeekedMessage, QueuePlace, SessionPlace, Shard};

use super::{Handle, Leader, read_parts};
use crate::host::session_queues::Peek;
use crate::limits::PEEK_BYTES_MAX;

/// Messages of a queue that are read at once also for a short page, since they may have expired.
const READ_MESSAGES_MIN: usize = 256;

/// Reads a shard while this node leads it.
pub(crate) struct SessionReader(Handle);

impl Leader {
    pub(crate) fn session_reader(&self) -> SessionReader {
        SessionReader(self.me.clone())
    }
}

impl SessionReader {
    /// Whether a majority confirms the leadership. Without one, the replica may be far behind.
    pub(crate) async fn confirm(&self) -> bool {
        self.0.confirm().await
    }

    /// Runs a search through all sessions. A step returns the place of the next. False if the leadership has ended meanwhile.
    pub(crate) async fn visit(&self, mut step: impl FnMut(&Shard, SessionPlace) -> Option<SessionPlace>) -> bool {
        self.0.in_steps(SessionPlace::default(), |leader, place| leader.read(|state| step(state, place))).await;
        tokio::task::yield_now().await;
        self.is_leading()
    }

    /// The time of the cluster's clock. `None` if the leadership has ended.
    pub(crate) fn now_ms(&self) -> Option<u64> {
        self.0.with(|leader| leader.io.deps.clock.cluster_ms())
    }

    pub(crate) fn is_leading(&self) -> bool {
        self.0.with(|_| ()).is_some()
    }

    /// Adds the shard's absent sessions to `found`. False if the leadership has ended meanwhile.
    pub(crate) async fn find_absent(&self, wanted: &AbsentWanted, found: &mut AbsentSessions) -> bool {
        let before = found.clone();
        if !self.visit(|state, place| state.find_absent(place, wanted, &before, found)).await {
            *found = before;
        }
        self.is_leading()
    }

    /// Runs a search in the order of client ids. A step returns the one after which the next continues.
    pub(crate) async fn search(&self, mut step: impl FnMut(&Shard, Option<&str>) -> Option<ClientId>) {
        let step =
            |leader: &mut Leader, after: Option<ClientId>| leader.read(|state| step(state, after.as_deref())).map(Some);
        self.0.in_steps(None, step).await;
        tokio::task::yield_now().await;
    }

    /// Reads up to `count` messages of a queue, without those that have expired. `None` if the leadership has ended, or a queue segment cannot be read.
    pub(crate) async fn peek(&self, client_id: &str, mut from: QueuePlace, count: usize) -> Option<Peek> {
        let Some(session) = self.0.with(|leader| leader.read(|state| state.stored_session(client_id)))? else {
            return Some(Peek::NoSession);
        };
        let now_ms = self.now_ms()?;
        let (mut messages, mut bytes, mut has_more) = (Vec::new(), 0, count > 0);
        // One message beyond the page shows that there are more.
        while has_more && messages.len() <= count && (bytes < PEEK_BYTES_MAX || messages.len() < 2) {
            let mut part = self.read(client_id, from, (count + 1 - messages.len()).max(READ_MESSAGES_MIN)).await?;
            has_more = !part.is_empty();
            from = part.last().map_or(from, |last| last.id.place.next());
            part.retain(|peeked| peeked.in_flight || peeked.message.expires_at_ms.is_none_or(|at_ms| at_ms > now_ms));
            bytes += part.iter().map(|peeked| peeked.message.size()).sum::<usize>();
            messages.extend(part);
            tokio::task::yield_now().await;
        }
        messages.truncate(count.min(messages.len() - usize::from(has_more)));
        Some(Peek::Page { messages, has_more, queued_messages: session.queued_messages })
    }

    /// Reads the next messages of a queue, up to `count`.
    async fn read(&self, client_id: &str, from: QueuePlace, count: usize) -> Option<Vec<PeekedMessage>> {
        let (shard, replica, sent_to) = self.0.with(|leader| {
            (
                leader.shard.0,
                leader.group.clone(),
                leader.read(|state| leader.deliveries.maybe_sent_to(state, client_id)),
            )
        })?;
        let read = replica.with(|state| state.read_queue(client_id, from, count, sent_to)).unwrap_or_default();
        let parts = read_parts(&replica, shard, read.needs()).await?;
        read.finish(&parts)
    }
}
