//! How a published message gets into the queues of the sessions that subscribe to it.

use std::sync::Arc;

use super::command::{Effect, Outcome, Refusal};
use super::queue::Queued;
use super::queue_policy::Overflow;
use super::state_machine::Shard;
use super::stored::{Outline, Stored};
use super::subscriptions::{Match, Rest};
use crate::limits;
use crate::message::EncodedMessage;

/// More sessions than this are not in the processor's cache.
const CACHED_SESSIONS_MAX: usize = 256;
/// What each of them counts for in [`limits::APPLY_WORK_MAX`].
const UNCACHED_SESSION_WORK: usize = 8;

/// A message, and the sessions that are still to get it.
pub(super) struct Broadcast {
    message: Stored,
    /// The topic, if the message is also retained.
    retained_topic: Option<Arc<str>>,
    receivers: smallvec::IntoIter<[Match; 1]>,
}

impl Shard {
    /// Queues a message for every session that matches it. The outcome is certain once one queue has it. If there are very many
    /// sessions, most get it in the next steps, before the next command; the entry is committed, so no failure can prevent that.
    ///
    /// A command must not change queues after this call: replicas end their steps at different sessions.
    pub(super) fn publish(&mut self, encoded: EncodedMessage, effects: &mut Vec<Effect>) -> Outcome {
        let message = encoded.view();
        if !self.has_room_for(message.size()) {
            self.relieve(effects);
        }
        if message.recipient.is_some() {
            if !self.has_room_for(message.size()) {
                return Outcome::Refused(Refusal::Quota);
            }
            return self.dispatch(encoded.decode(), effects);
        }
        let (receivers, matches) = self.sessions_for(&message);
        if receivers.is_empty() {
            return Outcome::Stored(0);
        }
        let (outline, retained_topic) = (Outline::of(&message), message.retain.then(|| message.topic.into()));
        let mut broadcast = Broadcast {
            message: Stored::of_encoded(&self.spill_buffer, encoded, outline, self.now_ms),
            retained_topic,
            receivers: receivers.into_iter(),
        };
        let mut outcome = Outcome::Stored(0);
        while let Some(result) = self.queue_for_next(&mut broadcast, effects) {
            match result {
                Ok(()) => {
                    self.go_on_broadcasting(broadcast, effects);
                    return Outcome::Stored(matches as u32);
                }
                // One session that does not read must not keep the message from the others. But if its policy is to refuse, the
                // publisher must not get a success for a message that no queue has (K1, K9).
                Err(Overflow::Refuse) => outcome = Outcome::Refused(Refusal::Quota),
                Err(Overflow::DropOldest | Overflow::DropNewest) => {}
            }
        }
        outcome
    }

    /// Queues a message for further sessions until it is the turn of others.
    pub(super) fn go_on_broadcasting(&mut self, mut broadcast: Broadcast, effects: &mut Vec<Effect>) {
        while broadcast.receivers.len() > 0 {
            if self.work >= limits::APPLY_WORK_MAX {
                return self.rest.push_front(Rest::Broadcast(broadcast));
            }
            if broadcast.receivers.len() > CACHED_SESSIONS_MAX {
                self.work += UNCACHED_SESSION_WORK;
            }
            self.queue_for_next(&mut broadcast, effects);
        }
    }

    /// Queues a message for the next session, or returns the policy of its full queue. `None` after the last session.
    fn queue_for_next(&mut self, broadcast: &mut Broadcast, effects: &mut Vec<Effect>) -> Option<Result<(), Overflow>> {
        loop {
            let Match { client_id, qos, retain, mut identifiers } = broadcast.receivers.next()?;
            let Some(session) = self.sessions.get_mut(&client_id) else { continue };
            if let Some(topic) = &broadcast.retained_topic
                && let Some(retained_backlog) = session.retained_backlog_if_any()
            {
                retained_backlog.note(topic);
            }
            let is_held = session.holder.is_some();
            identifiers.sort_unstable();
            let message = broadcast.message.clone();
            let queued = Queued { message, qos, retain, received: false, identifiers: identifiers.into() };
            let result = self.enqueue_for(&client_id, queued, effects);
            if result.is_ok() && is_held {
                effects.push(Effect::Deliverable(client_id));
            }
            return Some(result);
        }
    }
}
