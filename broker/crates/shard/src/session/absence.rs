//! How long the client of a session has been away, and the deletion of sessions that are abandoned.
//!
//! Deliberately absent: the longest absence. A leader finds the sessions, and the log names each with its epoch, so that a session whose
//! client has returned meanwhile stays.

use mqtt_model::identity::ClientId;
use mqtt_model::pattern::pattern_matches;
use serde::{Deserialize, Serialize};

use crate::command::{ClientEpoch, Outcome};
use crate::legacy::Capabilities;
use crate::limits;
use crate::session::connections::NEVER;
use crate::session::{Session, SessionPlace};
use crate::state_machine::Shard;

/// A search for sessions whose clients are away.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AbsentWanted {
    /// Only those whose clients have left before this cluster time.
    pub left_before_ms: u64,
    /// A pattern for their client ids, in which `*` stands for any text.
    pub client_id: String,
    /// The search goes on when it has filled a batch.
    pub counts_all: bool,
}

/// The result of such a search.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AbsentSessions {
    /// Their number.
    pub count: usize,
    /// Messages in their queues.
    pub queued_messages: usize,
    /// Size of those messages.
    pub queued_bytes: usize,
    /// As many of them as are deleted at a time.
    pub batch: Vec<ClientEpoch>,
    batch_bytes: usize,
}

impl AbsentSessions {
    /// Whether there may be more of them than the batch has.
    pub fn is_batch_full(&self) -> bool {
        self.batch.len() >= limits::ABSENT_BATCH_ITEMS_MAX || self.batch_bytes >= limits::ABSENT_BATCH_BYTES_MAX
    }

    fn add(&mut self, session: &Session) {
        let waiting = session.durable.queue.waiting();
        self.count += 1;
        self.queued_messages += waiting.items;
        self.queued_bytes += waiting.bytes;
        if !self.is_batch_full() {
            self.batch_bytes += session.client_id.len();
            self.batch.push((session.client_id.clone(), session.epoch));
        }
    }
}

impl Session {
    /// Whether its client is away, and no time of expiry tells since when.
    pub(crate) fn is_absent_without_expiry(&self) -> bool {
        self.holder.is_none() && self.expiry_seconds == NEVER
    }
}

impl Shard {
    /// Searches some sessions from a place on; returns the next place, if there is one. `before` is what other shards have contributed
    /// to `found`, to which a search goes back when the sessions have moved.
    pub fn find_absent(
        &self,
        place: SessionPlace,
        wanted: &AbsentWanted,
        before: &AbsentSessions,
        found: &mut AbsentSessions,
    ) -> Option<SessionPlace> {
        if found.is_batch_full() && !wanted.counts_all {
            return None;
        }
        if self.sessions.restarts(place) {
            found.clone_from(before);
        }
        self.sessions.visit_some(place, |session| {
            let has_left = self.left_at_ms(session).is_some_and(|at_ms| at_ms < wanted.left_before_ms);
            if has_left && pattern_matches(&wanted.client_id, &session.client_id) {
                found.add(session);
            }
        })
    }

    /// Deletes a session unless its client has connected since `epoch`.
    pub(crate) fn delete_absent(&mut self, client_id: &ClientId, epoch: u64) -> Outcome {
        match self.sessions.get(client_id) {
            Some(session) if session.holder.is_none() && session.epoch == epoch => self.delete_session(client_id),
            _ => Outcome::NotFound,
        }
    }

    /// When the client of a session has left, or a later time if that is unknown. `None` while it is connected.
    pub(crate) fn left_at_ms(&self, session: &Session) -> Option<u64> {
        if session.is_absent_without_expiry() {
            return self.step.version.has_absences().then(|| session.durable.left_at_ms.max(self.absences_from_ms));
        }
        Some(session.durable.expires_at_ms?.saturating_sub(u64::from(session.expiry_seconds) * 1000))
    }
}
