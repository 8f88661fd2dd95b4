//! Live messages of a persistent session that wait for the retained messages of a new subscription (K8).
//!
//! They wait in the session's backlog, where they have no numbers yet, and retained messages go to the head of the queue. So the numbers
//! follow the order of sending, and a resend keeps it ([MQTT-4.6.0-1]). A session waits once, until all its retained messages are queued.

use std::collections::{BTreeMap, BTreeSet};

use mqtt_model::identity::ClientId;
use mqtt_model::limits::RETAINED_FIRST_MS;

use crate::legacy::Capabilities;
use crate::limits;
use crate::queue::SessionQueues;
use crate::queue::stored::Stored;
use crate::session::{Session, Sessions};
use crate::steps::Step;

/// For each session that waits or has waited: when its wait ends; `None` once it has ended.
pub(crate) type PostponementsRecord = BTreeMap<ClientId, Option<u64>>;

/// The connected sessions of a shard that got a live message while retained ones were outstanding.
#[derive(Default)]
pub(crate) struct Postponements {
    pub until_ms: PostponementsRecord,
    deadlines: BTreeSet<(u64, ClientId)>,
}

impl Postponements {
    pub(crate) fn restored(until_ms: PostponementsRecord) -> Postponements {
        let deadlines = until_ms.iter().filter_map(|(client_id, at_ms)| Some(((*at_ms)?, client_id.clone()))).collect();
        Postponements { until_ms, deadlines }
    }

    /// Whether new messages must stay out of the head of a session's queue.
    #[inline]
    pub(crate) fn is_waiting(&self, client_id: &str) -> bool {
        !self.deadlines.is_empty() && self.until_ms.get(client_id).is_some_and(Option::is_some)
    }

    /// Whether the connection of a session waits or has waited.
    pub(crate) fn has(&self, client_id: &str) -> bool {
        self.until_ms.contains_key(client_id)
    }

    pub(crate) fn next_due_ms(&self) -> Option<u64> {
        self.deadlines.first().map(|(at_ms, _)| *at_ms)
    }

    /// The session has all its retained messages, or no connection. Its head must be refilled.
    pub(super) fn remove(&mut self, client_id: &ClientId) {
        if let Some(Some(at_ms)) = self.until_ms.remove(client_id) {
            self.deadlines.remove(&(at_ms, client_id.clone()));
        }
    }

    /// Starts the wait of a session, or ends it for good.
    fn set(&mut self, client_id: &ClientId, until_ms: Option<u64>) {
        self.remove(client_id);
        self.until_ms.insert(client_id.clone(), until_ms);
        self.deadlines.extend(until_ms.map(|at_ms| (at_ms, client_id.clone())));
    }
}

impl SessionQueues {
    /// Called before a live message is queued for a connected session with outstanding retained messages. Starts the wait if the message
    /// belongs to their subscription, and ends it before the queue is so long that it could lose a message or slow a publisher.
    #[cold]
    pub(crate) fn postpone(&mut self, session: &Session, message: &Stored, step: &mut Step) {
        if !step.version.has_postponements() {
            return;
        }
        let client_id = &session.client_id;
        let (queue, policy) = (&session.durable.queue, self.policy.limits(session.class));
        let is_long = queue.in_line().items as u64 >= policy.messages_max / 2
            || (queue.in_line().bytes + message.size()) as u64 > policy.bytes_max / 2
            || queue.backlog.amount().bytes >= limits::POSTPONED_BYTES_MAX;
        let until_ms = match self.postponements.until_ms.get(client_id) {
            Some(Some(_)) if is_long => None,
            Some(_) => return,
            // Retained messages must not pass those that were queued before the subscription.
            None if is_long || !queue.backlog.is_empty() => None,
            None if session.durable.retained_backlog.matches(message.encoded().view().topic, &mut step.work) => {
                Some(step.now_ms + RETAINED_FIRST_MS)
            }
            None => return,
        };
        self.postponements.set(client_id, until_ms);
        self.plan_refill(session);
    }

    /// Ends the postponement of a session that has no retained messages outstanding.
    pub(crate) fn check_postponement(&mut self, session: &Session) {
        if session.durable.retained_backlog.is_empty() && self.postponements.has(&session.client_id) {
            self.postponements.remove(&session.client_id);
            self.plan_refill(session);
        }
    }

    /// Ends one wait whose time is over. False if there is none.
    pub(crate) fn end_overdue_postponement(&mut self, sessions: &Sessions, now_ms: u64) -> bool {
        let first = self.postponements.deadlines.first().filter(|(at_ms, _)| *at_ms <= now_ms);
        let Some((_, client_id)) = first.cloned() else { return false };
        self.postponements.set(&client_id, None);
        sessions.get(&client_id).into_iter().for_each(|session| self.plan_refill(session));
        true
    }
}
