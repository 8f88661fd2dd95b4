//! The publication of due events: each becomes the retained state of its client, and enters the outboxes, in one command.
//! A client event only enters the outboxes.

use std::vec;

use mqtt_model::faults::{self, Bug};
use mqtt_model::message::Message;
use serde::{Deserialize, Serialize};

use super::{Event, Reason, SEQUENCES_PER_MS};
use crate::command::{Fanout, Outcome};
use crate::limits;
use crate::outbox::{OnBehalfOf, Requester};
use crate::queue::Cause;
use crate::retained::amount;
use crate::snapshot::cow_map::CowMap;
use crate::state_machine::Shard;
use crate::steps::Rest;

/// The user whose share of the retained messages the states take.
const AUTHOR: &str = "$SYS";

/// A due event with its message and its receivers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Routed {
    /// The sequence number of the event.
    pub sequence: u64,
    /// Its message.
    pub message: Message,
    /// Its receivers, without the shard that retains it.
    pub fanout: Fanout,
}

impl Shard {
    /// The next batch of due events, as sequence numbers and messages. While the outboxes are crowded, events wait for a while.
    pub fn due_presence(&self, now_ms: impl Fn() -> u64) -> Vec<(u64, Message)> {
        let is_crowded = self.traffic.bytes() > limits::PRESENCE_OUTBOX_BYTES_MAX / 4;
        let is_ready =
            |sequence: u64| !is_crowded || sequence / SEQUENCES_PER_MS + limits::PRESENCE_WAIT_MS <= now_ms();
        let (mut states, mut events) =
            (self.presence.due.iter().peekable(), self.presence.client_events.due.iter().peekable());
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while bytes < limits::PRESENCE_BATCH_BYTES_MAX {
            let next_state = states.peek().map_or(u64::MAX, |(sequence, _)| **sequence);
            if let Some((&sequence, due)) =
                events.next_if(|(sequence, _)| **sequence < next_state && is_ready(**sequence))
            {
                bytes += due.event.size();
                batch.push((sequence, due.message(sequence)));
            } else if let Some((&sequence, due)) = states.next_if(|(sequence, _)| is_ready(**sequence)) {
                bytes += due.size();
                batch.push((sequence, due.message(sequence)));
            } else {
                break;
            }
        }
        batch
    }

    /// Publishes the next of these events. The answer follows the last, because a new subscriber waits for it (K8).
    pub(crate) fn publish_presence(
        &mut self,
        requester: Requester,
        mut events: vec::IntoIter<Routed>,
    ) -> Option<Outcome> {
        let Some(Routed { sequence, message, fanout }) = events.next() else { return Some(Outcome::Done) };
        self.step.defer(Rest::PublishPresence(requester, events));
        let (event, is_state) = match take_first(&mut self.presence.due, sequence) {
            Some(event) => (event, true),
            None => (take_first(&mut self.presence.client_events.due, sequence)?.event, false),
        };
        self.presence.due_bytes -= event.size();
        if faults::has(Bug::LosePresence) && event.reason == Reason::NodeLost {
            return None;
        }
        if is_state {
            self.retain_state(&event, message.clone());
        }
        let copies = fanout.destinations.len() + fanout.recipients.len();
        if copies > 0 && self.traffic.bytes() + copies * message.size() > limits::PRESENCE_OUTBOX_BYTES_MAX {
            self.queues.end(Cause::ReserveFull, copies as u64);
            self.fanout(message, Fanout { here: fanout.here, ..Fanout::default() }, &OnBehalfOf::Nobody);
        } else {
            self.fanout(message, fanout, &OnBehalfOf::Nobody);
        }
        None
    }

    /// An old state never stays. Without room, the state of a new client displaces an offline one.
    fn retain_state(&mut self, event: &Event, mut state: Message) {
        let expiry_ms = u64::from(event.peer.offline_expiry_seconds) * 1000;
        let expires = event.reason != Reason::Connected && expiry_ms > 0;
        let fields = state.fields_mut();
        fields.author = Some(AUTHOR.into());
        fields.expires_at_ms = expires.then(|| self.step.now_ms.saturating_add(expiry_ms));
        let is_new = !self.retained.contains(&state.topic);
        let displaces = is_new && self.lacks_room_for(&state) && self.retained.remove_oldest_state(self.step.version);
        self.refused_retained_share += u64::from(displaces);
        if is_new && !displaces {
            self.retain(state, 0);
        } else {
            self.retained.replace(&state, 0);
        }
    }

    /// Whether states must not grow. Clients with ever new ids would otherwise take the memory and the disk from messages.
    fn lacks_room_for(&self, state: &Message) -> bool {
        let (shares, author) = (self.retained.shares(), state.author.as_deref());
        let is_store_short = self.space.limits().is_some_and(|of_store| of_store.share_bytes.is_some());
        let is_short = self.is_memory_scarce() || is_store_short;
        (is_short && shares.of(author).bytes >= limits::PRESENCE_STATES_BYTES_MIN)
            || shares.admit(author, amount(state), None, self.queues.policy().per_shard.retained()).is_err()
    }
}

fn take_first<E: Clone + Serialize>(due: &mut CowMap<u64, E>, sequence: u64) -> Option<E> {
    due.keys().next().filter(|first| **first == sequence)?;
    due.remove(&sequence)
}
