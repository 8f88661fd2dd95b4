//! Messages for so many sessions that they reach the queues over several entries, so that other commands come in between.
//!
//! Such a message is acknowledged once it is pending here, which is part of the replicated state. Each [`Command::Tick`] queues the oldest
//! one for a batch of sessions, in the order of their client ids. A session *catches up* with all pending broadcasts before its client
//! connects, before its subscriptions change, and before it gets a later message. So no client can tell that they were pending.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use mqtt_model::filters::overlaps;
use mqtt_model::flow::Amount;
use mqtt_model::identity::ClientId;
use mqtt_model::message::MessageView;
use serde::{Deserialize, Serialize};

use crate::command::Command;
use crate::legacy::Capabilities;
use crate::limits::{BROADCAST_BATCH, BROADCASTS_PENDING_MAX, COMMAND_BATCH};
use crate::queue::stored::Stored;
use crate::receipts::Ticket;
use crate::receivers::{Match, Receivers};
use crate::space::Assurance;
use crate::state_machine::Shard;
use crate::steps::Rest;

/// A message for more sessions than this becomes pending, and a tick queues it for so many.
fn batch(is_command: bool) -> usize {
    if is_command { COMMAND_BATCH } else { BROADCAST_BATCH }
}

/// The pending broadcasts of a shard. In a snapshot, `M` is the index of a message.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Broadcasts<M = Stored> {
    /// The oldest first, each with the client id up to which all sessions have it.
    pending: VecDeque<(M, ClientId)>,
    /// For each session that has caught up, how many of these it has passed.
    caught_up: BTreeMap<ClientId, usize>,
    /// The ticket of each pending message that is a command. A snapshot has them in another place.
    #[serde(skip)]
    pub tickets: VecDeque<Option<Arc<Ticket>>>,
}

impl Default for Broadcasts {
    fn default() -> Broadcasts {
        Broadcasts { pending: VecDeque::new(), caught_up: BTreeMap::new(), tickets: VecDeque::new() }
    }
}

impl Broadcasts {
    pub(crate) fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// The number of sessions for which a tick queues the oldest one.
    pub(crate) fn batch(&self) -> usize {
        batch(matches!(self.tickets.front(), Some(Some(_))))
    }

    /// `place` returns the index of a message.
    pub(crate) fn record(&self, mut place: impl FnMut(&Stored) -> usize) -> Broadcasts<usize> {
        let pending = self.pending.iter().map(|(message, last)| (place(message), last.clone())).collect();
        Broadcasts { pending, caught_up: self.caught_up.clone(), tickets: self.tickets.clone() }
    }

    fn remove_oldest(&mut self) {
        self.pending.pop_front();
        self.tickets.pop_front();
        self.caught_up.retain(|_, passed| {
            *passed = passed.saturating_sub(1);
            *passed > 0
        });
    }
}

impl Broadcasts<usize> {
    pub(crate) fn message_indexes(&mut self) -> impl Iterator<Item = &mut usize> {
        self.pending.iter_mut().map(|(index, _)| index)
    }

    /// `None` if a message is missing.
    pub(crate) fn restore(self, messages: &[Stored]) -> Option<Broadcasts> {
        let tickets = vec![None; self.pending.len()].into();
        let pending = self.pending.into_iter().map(|(index, last)| Some((messages.get(index)?.clone(), last)));
        Some(Broadcasts { pending: pending.collect::<Option<_>>()?, caught_up: self.caught_up, tickets })
    }
}

impl Shard {
    /// Whether a message with so many matching subscriptions becomes pending once one queue has it. Where its quota is short of space, a
    /// queue may refuse it, so the publisher's answer has to wait for all.
    pub(crate) fn may_leave_pending(&self, message: &MessageView<'_>, is_command: bool, matches: usize) -> bool {
        if matches <= batch(is_command) || !self.step.version.has_pending_broadcasts() {
            return false;
        }
        let mut amount = Amount::item(message.size());
        self.broadcasts.pending.iter().for_each(|(pending, _)| amount += Amount::item(pending.size()));
        !self.may_quota_refuse(message.topic, matches, amount)
    }

    /// Leaves a message pending for the sessions after `last`. At the limit, the next command waits for the end of the oldest one.
    pub(crate) fn leave_pending(&mut self, message: Stored, ticket: Option<Arc<Ticket>>, last: ClientId) {
        self.broadcasts.tickets.push_back(ticket);
        self.broadcasts.pending.push_back((message, last));
        if self.broadcasts.pending.len() > BROADCASTS_PENDING_MAX {
            self.step.defer(Rest::ContinueBroadcast(usize::MAX));
        }
    }

    /// Ends all pending broadcasts before the next command.
    pub(crate) fn finish_broadcasts(&mut self) {
        (0..self.broadcasts.pending.len()).for_each(|_| self.step.defer(Rest::ContinueBroadcast(usize::MAX)));
    }

    /// Queues the oldest pending broadcast for up to `count` further sessions.
    pub(crate) fn continue_broadcast(&mut self, count: usize) {
        let Some((message, last)) = self.broadcasts.pending.front().cloned() else { return };
        let encoded = message.encoded();
        let view = encoded.view();
        // The search is not counted, or with very many filters each step would repeat it for one receiver.
        let mut receivers = Receivers::after(Some(&last), &view, &self.matching, &mut 0);
        for left in (0..count).rev() {
            let Some(receiver) = receivers.next(&self.matching, &mut self.step.work) else {
                return self.broadcasts.remove_oldest();
            };
            self.broadcasts.pending[0].1 = receiver.client_id.clone();
            if !self.broadcasts.caught_up.contains_key(&receiver.client_id) {
                self.queue_pending(receiver, (0, &message), view.retain.then_some(view.topic));
            }
            if self.step.is_over() && left > 0 {
                return self.step.defer(Rest::ContinueBroadcast(left));
            }
        }
    }

    /// Has the session of a command catch up, if the command depends on its queue or changes its subscriptions.
    pub(crate) fn catch_up_for(&mut self, command: &Command) {
        match command {
            _ if self.broadcasts.is_empty() => {}
            _ if let Some(open) = command.as_open() => self.catch_up(&open.client_id),
            Command::Rights(command) if let Some(client_id) = command.client_id() => self.catch_up(client_id),
            Command::Subscribe { client_id, .. }
            | Command::Unsubscribe { client_id, .. }
            | Command::SetReadRules { client_id, .. }
            | Command::Enqueue { client_id, .. }
            | Command::EnqueueAgain { client_id, .. }
            | Command::DropQueued { client_id, .. } => self.catch_up(client_id),
            _ => {}
        }
    }

    /// Queues for a session all pending broadcasts that it has not passed.
    pub(crate) fn catch_up(&mut self, client_id: &ClientId) {
        if self.broadcasts.is_empty() {
            return;
        }
        let count = self.broadcasts.pending.len();
        let passed = self.broadcasts.caught_up.insert(client_id.clone(), count).unwrap_or(0);
        for index in passed..count {
            let (message, last) = self.broadcasts.pending[index].clone();
            let encoded = message.encoded();
            let view = encoded.view();
            if *client_id > last
                && let Some(receiver) = Match::of_session(client_id, &view, &self.matching, &mut self.step.work)
            {
                self.queue_pending(receiver, (index, &message), view.retain.then_some(view.topic));
            }
        }
    }

    /// The message is acknowledged, so space that has become short since cannot refuse it.
    fn queue_pending(&mut self, receiver: Match, (index, message): (usize, &Stored), retained_topic: Option<&str>) {
        let ticket = self.broadcasts.tickets.get(index).cloned().flatten();
        self.queue_for(receiver, (message, ticket.as_ref()), retained_topic, Assurance::Promised);
    }
}

/// The number of a shard's pending broadcasts, for which its leader has to propose ticks.
pub fn pending_broadcasts(shard: &Shard) -> usize {
    shard.broadcasts.pending.len()
}

/// Whether a message with this topic matches so many subscriptions of a shard that it would be pending.
pub fn is_broadcast(shard: &Shard, topic: &str) -> bool {
    let mut matches = 0;
    shard.matching.for_each_match(topic, |_, subscribers| matches += subscribers.len());
    let receipts = shard.message_queues.catalog().queues.values().flat_map(|queue| &queue.declaration.receipts);
    matches > COMMAND_BATCH && matches > batch(receipts.flat_map(|all| &all.of).any(|filter| overlaps(filter, topic)))
}
