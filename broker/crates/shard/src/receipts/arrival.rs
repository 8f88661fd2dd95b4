//! A command or a cancel arrives in a shard, which tells the message queues of its receipts whether it has found a session for it.

use std::sync::Arc;

use mqtt_model::identity::ClientId;
use mqtt_model::message::{EncodedMessage, MessageView, QoS, encode_view};
use mqtt_model::protocol::Properties;
use mqtt_model::shared_subscription::shared_filter;
use mqtt_model::trie::levels::matches;

use super::{CommandAddress, CommandKind, Event, ID_PROPERTY, Receipt, Search, Ticket};
use crate::command::{Outcome, Refusal};
use crate::legacy::Capabilities;
use crate::limits;
use crate::publish::Publisher;
use crate::queue::stored::Stored;
use crate::queue::{Cause, Queued};
use crate::refusal_cause::Limit;
use crate::session::Session;
use crate::state_machine::Shard;
use crate::steps::Rest;

/// A cancel that has begun.
pub(crate) struct Cancelling {
    ticket: Ticket,
    message: EncodedMessage,
    publisher: Publisher,
    /// The sessions up to this one are done.
    after: ClientId,
    cancelled: u64,
}

impl Ticket {
    pub(crate) fn of(message: &MessageView<'_>, address: CommandAddress) -> Ticket {
        let chosen = Properties::built(message.properties).user_values(ID_PROPERTY).next();
        let id = match chosen.filter(|id| !id.is_empty()) {
            _ if address.kind == CommandKind::Cancel => String::from_utf8_lossy(message.payload).into(),
            Some(id) => id.into(),
            None => format!("{:016x}", address.serial).into(),
        };
        Ticket { id, topic: message.topic.into(), address }
    }

    /// Whether a session that queues this command can also get a copy that no cancel reaches: as a retained message, as a member of a
    /// shared subscription, or by a subscription of QoS 0.
    #[cold]
    pub(crate) fn has_other_way(&self, command: &Stored, session: &Session) -> bool {
        let mut untracked = session.durable.subscriptions.iter().filter_map(|(filter, options)| {
            shared_filter(filter).or((options.qos == QoS::AtMostOnce).then_some(&**filter))
        });
        self.address.reaches_others
            && (command.encoded().view().retain
                || untracked.any(|filter| matches(filter.as_bytes(), self.topic.as_bytes())))
    }

    /// Whether this cancel, or this command of a `latest_only` topic, ends a waiting command.
    pub(crate) fn ends(&self, waiting: &Ticket) -> bool {
        self.topic == waiting.topic && (self.address.kind != CommandKind::Cancel || self.id == waiting.id)
    }
}

impl Shard {
    /// Handles a message with a [`CommandAddress`]. Sessions get it without that.
    #[cold]
    pub(crate) fn publish_command(&mut self, message: &MessageView<'_>, address: CommandAddress, publisher: Publisher) {
        let (ticket, qos) = (Ticket::of(message, address), message.qos);
        let message = encode_view(&MessageView { recipient: None, ..*message });
        if !self.step.version.has_receipts() {
            return self.published(publisher, Outcome::Refused(Refusal::Unavailable), || message);
        }
        self.queues.receipts.await_catalog(ticket.address.revision);
        if ticket.address.kind == CommandKind::Cancel {
            let is_pending = self.broadcasts.tickets.iter().flatten().any(|pending| ticket.ends(pending));
            let cancelling = Cancelling { ticket, message, publisher, after: ClientId::default(), cancelled: 0 };
            self.step.defer(Rest::Cancel(Box::new(cancelling)));
            if is_pending {
                self.finish_broadcasts();
            }
        } else if let Some((name, quota)) = self.full_receipts_queue(&ticket.address) {
            let refusal = Limit::of_scope(quota).refusal(name, self.step.version);
            self.published(publisher, Outcome::Refused(refusal), || message);
        } else if qos == QoS::AtMostOnce {
            self.report_search(&ticket, Event::PublishedAtMostOnce, false);
            self.published(publisher, Outcome::Stored(0), || message);
        } else {
            self.publish_with(message, Some(Arc::new(ticket)), publisher, None);
        }
    }

    /// Cancels a command in further sessions until the step is over, and answers after the last.
    pub(crate) fn cancel_some(&mut self, mut cancelling: Box<Cancelling>) {
        while let Some(client_id) = self.queues.totals().next_with_command(&cancelling.ticket, &cancelling.after) {
            if let Some(mut queue) = self.edit_queue(&client_id) {
                cancelling.cancelled += queue.end_commands_for(&cancelling.ticket, Cause::Cancelled);
            }
            cancelling.after = client_id;
            if self.step.is_over() {
                return self.step.defer(Rest::Cancel(cancelling));
            }
        }
        let Cancelling { ticket, message, publisher, cancelled, .. } = *cancelling;
        // The outcome of a command has its room already, so no cancel is refused. `not_found` is new data, and needs room.
        if self.full_receipts_queue(&ticket.address).is_none() {
            self.report_search(&ticket, Event::NotFound, cancelled > 0);
        }
        self.published(publisher, Outcome::Stored(u32::try_from(cancelled).unwrap_or(u32::MAX)), || message);
    }

    /// Says whether this shard has found what a command or a cancel is for. `event` is the receipt if no shard has.
    pub(crate) fn report_search(&mut self, ticket: &Ticket, event: Event, is_found: bool) {
        let CommandAddress { kind, serial, shards, reaches_others, .. } = ticket.address;
        for name in ticket.address.queue_names() {
            let queue = self.message_queues.catalog().queues.get(name);
            let clients = queue.and_then(|queue| queue.declaration.receipts.as_ref()).map_or(&[][..], |of| &of.clients);
            let has_own_client = || clients.is_empty() || self.matching.count_matches(&ticket.topic, clients, 1) > 0;
            let is_known = is_found && (kind == CommandKind::Cancel || has_own_client());
            if !is_known || shards > 1 {
                let receipt = ticket.receipt(None, event, reaches_others || is_found, self.step.now_ms);
                let search = Some(Search { serial, shards, answers: 1, is_found: is_known });
                self.queues.receipts.add(name.into(), Receipt { search, ..receipt });
            }
        }
    }

    /// The first message queue of a command that has no room for further receipts, and the number of its quota if that is the cause.
    pub(crate) fn full_receipts_queue<'a>(&self, address: &'a CommandAddress) -> Option<(&'a str, Option<usize>)> {
        address.queue_names().find_map(|name| {
            let (id, quotas) = (self.message_queues.catalog().queues.get(name)?.id, &self.space.quotas);
            let quota = quotas.overflow_of(id, name).and_then(|_| quotas.number_of_queue(name));
            let is_behind = self.queues.receipts.bytes() >= limits::SHARD_RECEIPTS_BYTES_MAX;
            (quota.is_some() || is_behind || self.space.overflow_of(id).is_some()).then_some((name, quota))
        })
    }

    /// Whether the message with this number in the queue of a session is a command without an outcome.
    pub fn is_command(&self, client_id: &str, number: u64) -> bool {
        self.sessions
            .get(client_id)
            .and_then(|session| session.durable.queue.get(number))
            .is_some_and(Queued::is_command)
    }
}
