//! The first sessions in an order that an administrator has chosen, found in steps and in bounded memory.

use std::collections::BTreeMap;

use mqtt_model::identity::ClientId;
use serde::{Deserialize, Serialize};

use crate::inspection::StoredSession;
use crate::queue_policy::QueuePolicy;
use crate::session::{Session, SessionPlace};
use crate::state_machine::Shard;

/// An order of sessions. Equal ones are ordered by client id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SessionOrder {
    /// By client id alone.
    #[default]
    ClientId,
    /// Most queued messages first.
    QueuedMessages,
    /// Most queued bytes first.
    QueuedBytes,
    /// Most dropped messages first.
    DroppedMessages,
    /// The oldest queued message first; empty queues last.
    OldestMessageAtMs,
}

impl SessionOrder {
    /// The lowest rank comes first.
    fn rank(self, session: &Session) -> u64 {
        match self {
            SessionOrder::ClientId => 0,
            SessionOrder::QueuedMessages => u64::MAX - session.durable.queue.waiting().items as u64,
            SessionOrder::QueuedBytes => u64::MAX - session.durable.queue.waiting().bytes as u64,
            SessionOrder::DroppedMessages => u64::MAX - session.durable.dropped.count(),
            SessionOrder::OldestMessageAtMs => session.durable.queue.oldest_at_ms().unwrap_or(u64::MAX),
        }
    }
}

/// The sessions that an administrator asks for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionsWanted {
    /// Their order.
    pub order: SessionOrder,
    /// Only those whose client id contains this text.
    pub search: String,
    /// Only those after this rank and client id.
    pub after: (u64, String),
    /// Greatest number of them.
    pub count: usize,
}

/// A stored session with its expiry. [`StoredSession`] is in a released frame, and cannot grow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedSession {
    /// The session.
    #[serde(flatten)]
    pub stored: StoredSession,
    /// When it expires, by the shard's clock; `None` while its client is connected, or if it never does.
    pub expires_at_ms: Option<u64>,
}

impl ListedSession {
    fn of(session: &Session, policy: &QueuePolicy) -> ListedSession {
        ListedSession { stored: StoredSession::of(session, policy), expires_at_ms: session.durable.expires_at_ms }
    }
}

/// Collects the first sessions that were asked for.
pub struct SessionRanking {
    wanted: SessionsWanted,
    first: BTreeMap<(u64, ClientId), ListedSession>,
}

impl SessionRanking {
    /// An empty collection.
    pub fn new(wanted: SessionsWanted) -> SessionRanking {
        SessionRanking { wanted, first: BTreeMap::new() }
    }

    /// The results with their ranks, in order. A session whose rank has changed during the search may be there twice.
    pub fn into_list(self) -> Vec<(u64, ListedSession)> {
        self.first.into_iter().map(|((rank, _), session)| (rank, session)).collect()
    }

    fn offer(&mut self, session: &Session, policy: &QueuePolicy) {
        let SessionsWanted { order, search, after, count } = &self.wanted;
        let key = (order.rank(session), &*session.client_id);
        // With many sessions, this is all that is done for most.
        let is_beyond = self.first.len() >= *count
            && self.first.last_key_value().is_none_or(|((rank, client_id), _)| key > (*rank, &**client_id));
        if is_beyond || key <= (after.0, after.1.as_str()) || !key.1.contains(search.as_str()) {
            return;
        }
        self.first.insert((key.0, session.client_id.clone()), ListedSession::of(session, policy));
        if self.first.len() > *count {
            self.first.pop_last();
        }
    }
}

impl Shard {
    /// Offers some stored sessions from a place on to a ranking; returns the next place, if there is one.
    pub fn rank_sessions(&self, place: SessionPlace, ranking: &mut SessionRanking) -> Option<SessionPlace> {
        self.sessions.visit_some(place, |session| {
            if session.expiry_seconds > 0 {
                ranking.offer(session, self.queues.policy());
            }
        })
    }

    /// The stored session of a client id.
    pub fn listed_session(&self, client_id: &str) -> Option<ListedSession> {
        let session = self.sessions.get(client_id).filter(|session| session.expiry_seconds > 0)?;
        Some(ListedSession::of(session, self.queues.policy()))
    }
}
