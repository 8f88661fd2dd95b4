//! The retained messages that a persistent session has subscribed to and that are not all in its queue yet.
//!
//! The log records the position together with the messages, so another node can continue after a failure. If a topic
//! changes meanwhile, the session gets the new message when it is published, and must not get the older retained one
//! after it.

use std::sync::Arc;

use mqtt_model::identity::ClientId;
use mqtt_model::message::{Message, QoS};
use mqtt_model::sparse::EmptyValue;
use serde::{Deserialize, Serialize};

use crate::command::{Effect, Outcome, RetainedPosition};
use crate::limits;
use crate::queue::Queued;
use crate::queue::stored::Stored;
use crate::retained::newer_topics::NewerTopics;
use crate::session::connections::held;
use crate::small_map::SmallMap;
use crate::state_machine::Shard;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct RetainedBacklog {
    /// Where to continue, by filter.
    places: SmallMap<RetainedPosition>,
    /// Topics whose newer message is or was in the queue.
    newer: NewerTopics,
}

impl EmptyValue for RetainedBacklog {
    const EMPTY: &'static Self = &RetainedBacklog { places: SmallMap::Empty, newer: NewerTopics::NONE };
}

impl RetainedBacklog {
    /// Starts to read the messages that match `filter`.
    pub(crate) fn begin(&mut self, filter: Arc<str>) {
        self.places.insert(filter, RetainedPosition::default());
    }

    /// The position in the messages of `filter`.
    pub(crate) fn place(&self, filter: &str) -> Option<&RetainedPosition> {
        self.places.get(filter)
    }

    /// The messages before `next` are in the queue; `None` if those were all.
    pub(crate) fn advance(&mut self, filter: &str, next: Option<RetainedPosition>) {
        match (self.places.get_mut(filter), next) {
            (Some(place), Some(next)) => *place = next,
            (_, None) => self.end(filter),
            (None, Some(_)) => {}
        }
    }

    pub(crate) fn end(&mut self, filter: &str) {
        self.places.remove(filter);
        if self.places.is_empty() {
            self.newer = NewerTopics::NONE;
        }
    }

    /// A message that was published with RETAIN goes into the queue.
    pub(crate) fn note(&mut self, topic: &str) {
        if !self.places.is_empty() {
            self.newer.insert(topic);
        }
    }

    pub(crate) fn is_superseded(&self, topic: &str) -> bool {
        self.newer.contains(topic)
    }

    pub(crate) fn all(&self) -> Vec<(Arc<str>, RetainedPosition)> {
        self.places.iter().map(|(filter, place)| (filter.clone(), place.clone())).collect()
    }
}

impl Shard {
    /// Adds retained messages to the queue of the session that subscribed to them, with RETAIN set ([MQTT-3.3.1-8]).
    pub(crate) fn enqueue(
        &mut self,
        client_id: &ClientId,
        epoch: u64,
        filter: &str,
        messages: Vec<Message>,
        next: Option<RetainedPosition>,
        effects: &mut Vec<Effect>,
    ) -> Outcome {
        let (stored_bytes, shard_room) = (self.stored_bytes(), self.room());
        let Some(session) = held(&mut self.sessions, client_id, epoch) else { return Outcome::Stale };
        let Some(place) = session.durable.retained_backlog.place(filter).cloned() else {
            return Outcome::Pending(None);
        };
        let Some(options) = session.durable.subscriptions.get(filter).copied() else { return Outcome::Pending(None) };
        let policy = self.queue_policy.limits(session.class);
        let (queue, shard_max) = (&session.durable.queue, shard_room.bytes_max);
        // The other half of the queue, and of the shard, stays free for new messages. Others may keep the shard fuller for ever, so an
        // empty queue still gets a page, and a large one while that makes no queue lose messages soon.
        let half_full = queue.len() as u64 > policy.messages_max / 2
            || queue.bytes() as u64 > policy.bytes_max / 2
            || (stored_bytes > shard_max / 2 && queue.len() > 0);
        let bytes: usize = messages.iter().map(|message| message.size() + limits::QUEUE_ENTRY_BYTES).sum();
        let room = if bytes > 2 * limits::RETAINED_PAGE_BYTES_MAX { shard_max / 8 * 7 } else { shard_max };
        let is_too_much = stored_bytes > shard_max / 2
            && (stored_bytes + bytes + limits::QUEUE_SHARE_BYTES_MIN > room
                || !policy.is_within_share(session, bytes, &self.queued, shard_room));
        if (half_full || is_too_much) && !messages.is_empty() {
            return Outcome::Pending(Some(place));
        }
        let mut wanted = Vec::new();
        for message in messages {
            let qos = options.qos.min(message.qos);
            let echo = options.no_local && message.publisher == *client_id;
            if qos == QoS::AtMostOnce || echo || session.durable.retained_backlog.is_superseded(&message.topic) {
                continue;
            }
            let identifiers = Vec::from_iter(options.identifier).into();
            let message = Stored::new(&self.spill_buffer, &message, self.now_ms);
            wanted.push(Queued { message, qos, retain: true, received: false, identifiers });
        }
        session.durable.retained_backlog.advance(filter, next);
        session.durable.retained_backlog.shrink();
        for queued in wanted {
            // A message without room is counted, and no publisher waits for it.
            let _ = self.enqueue_for(client_id, queued, effects);
        }
        effects.push(Effect::Deliverable(client_id.clone()));
        let Some(session) = held(&mut self.sessions, client_id, epoch) else { return Outcome::Stale };
        Outcome::Pending(session.durable.retained_backlog.place(filter).cloned())
    }
}
