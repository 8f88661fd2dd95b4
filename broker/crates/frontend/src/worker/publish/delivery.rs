//! Writes a message to the subscribers of this worker, or adds it to their backlogs.

use std::cell::OnceCell;
use std::hint::cold_path;
use std::rc::Rc;
use std::sync::Arc;

use mqtt_model::identity::ConnectionId;
use mqtt_model::message::{Message, MessageFields, QoS};
use mqtt_model::shared_subscription::MessageLease;
use mqtt_shard::Skip;
use mqtt_shard::bus::{AwaitsTaking, LeaseEnd};

use crate::connection::{Connection, ConnectionKey, Content, Form, Piece, State, is_too_large, packet_bytes};
use crate::router::{Found, Subscriber};
use crate::session::{Admission, Held, Identifiers, Session, Source, Waiting};
use crate::worker::Connections;

/// A message being delivered.
pub(crate) struct Outgoing<'m> {
    pub content: Content<'m>,
    pub qos: QoS,
    pub retain: bool,
    pub expires_at_ms: Option<u64>,
    /// The publisher's connection, if it is on this worker.
    pub publisher: Option<ConnectionKey>,
    pub publisher_id: &'m Arc<str>,
    /// User name of the publisher, if the message is to be retained.
    pub author: Option<&'m Arc<str>>,
    /// The message is for a member of a shared subscription. Above QoS 0, a stored copy of it names the member.
    pub shared: bool,
    /// The message lease under which the member gets the message.
    pub lease: Option<MessageLease>,
    /// The message in a form that can be stored, created when needed.
    pub kept: OnceCell<Message>,
    /// Distinguishes the message from others ([`MessageFields::serial`]).
    pub serial: u64,
    /// The sender that waits until subscribers have taken the message; `None` if there is none.
    pub awaits: Option<AwaitsTaking>,
    /// Some receiver keeps up, so that sender does not wait for subscribers that lag.
    pub is_kept_up_with: bool,
    /// Delays the acknowledgement while a subscriber is slow.
    pub held: OnceCell<Rc<Held>>,
}

impl<'m> Outgoing<'m> {
    /// A message for the subscribers of this worker; `None` if it has expired.
    pub(crate) fn of(message: &'m Message, now_ms: u64) -> Option<Outgoing<'m>> {
        Some(Outgoing {
            content: content_of(message, now_ms)?,
            qos: message.qos,
            retain: message.retain,
            expires_at_ms: message.expires_at_ms,
            publisher: None,
            publisher_id: &message.publisher,
            author: message.author.as_ref(),
            shared: false,
            lease: None,
            kept: OnceCell::from(message.clone()),
            serial: message.serial,
            awaits: None,
            is_kept_up_with: false,
            held: OnceCell::new(),
        })
    }

    /// The message in a form that can be stored; `topic` is its shared topic.
    pub(crate) fn keep(&self, topic: &Arc<str>) -> &Message {
        self.kept.get_or_init(|| {
            Message::new(MessageFields {
                topic: topic.clone(),
                payload: self.content.payload.to_bytes(),
                qos: self.qos,
                retain: self.retain,
                properties: self.content.properties.to_bytes(),
                expires_at_ms: self.expires_at_ms,
                publisher: self.publisher_id.clone(),
                author: self.author.cloned(),
                recipient: None,
                serial: self.serial,
            })
        })
    }

    /// The message for a client that cannot be sent it now.
    fn waiting(&self, topic: &Arc<str>, form: &Form<'_>) -> Waiting {
        let (message, identifiers) = (self.keep(topic).clone(), Identifiers::from_slice(form.identifiers));
        Waiting { message, qos: form.qos, retain: form.retain, identifiers, lease: self.lease }
    }

    /// The publisher's connection and the token of its receipt, for another worker that has to confirm the delivery.
    pub(super) fn publisher_awaits(&self) -> Option<(ConnectionId, u64)> {
        match self.awaits {
            Some(AwaitsTaking::Worker { connection, token }) => Some((connection, token)),
            _ => None,
        }
    }

    /// The cost of one delivery in [`crate::limits::SLICE_WORK_MAX`].
    pub(crate) fn work(&self) -> u64 {
        let Content { topic, payload, properties, .. } = &self.content;
        1 + ((topic.len() + payload.bytes().len() + properties.bytes().len()) >> 12) as u64
    }

    /// Whether the acknowledgement waits for a slow subscriber of this worker.
    pub(crate) fn is_held(&self) -> bool {
        self.held.get().is_some()
    }

    fn is_from(&self, slot: u32, client_id: &Arc<str>) -> bool {
        match self.publisher {
            Some(publisher) => publisher.slot == slot,
            None => self.publisher_id == client_id,
        }
    }
}

impl Connections {
    /// Delivers to the subscribers of this worker. True if there was one.
    pub(super) fn deliver_to_all(&mut self, source: &Outgoing<'_>, found: Found<'_>) -> bool {
        self.layouts.begin();
        let mut reached = false;
        let mut filters = found.local();
        match (filters.next(), filters.len()) {
            (None, _) => {}
            (Some(subscribers), 0) => {
                self.work += subscribers.len() as u64 * source.work();
                for subscriber in subscribers {
                    reached |= self.deliver(source, found.topic(), subscriber, subscriber.identifiers());
                }
            }
            (Some(_), _) => {
                let mut merged = std::mem::take(&mut self.merge_buffer);
                merged.clear();
                merged.extend(found.local().flatten().filter(|subscriber| !self.is_echo(source, subscriber)));
                self.work += merged.len() as u64 * source.work();
                // The subscribers of each filter are sorted already, so this only merges.
                merged.sort_by_key(|subscriber| subscriber.slot);
                for of_one_client in merged.chunk_by_mut(|left, right| left.slot == right.slot) {
                    reached |= self.deliver_merged(source, found.topic(), of_one_client);
                }
                self.merge_buffer = merged;
            }
        }
        reached
    }

    /// Delivers to a client with several matching subscriptions.
    fn deliver_merged(&mut self, source: &Outgoing<'_>, topic: &Arc<str>, subscribers: &mut [Subscriber]) -> bool {
        let (subscriber, identifiers) = merge(subscribers);
        if subscriber.is_served_by_worker(source.qos) {
            if self.copy_per_identifier && identifiers.len() > 1 {
                return self.deliver_per_identifier(source, topic, subscribers, subscriber.persistent);
            }
            return self.deliver(source, topic, &subscriber, &identifiers);
        }
        // The shard sends the message but does not know the subscriptions at QoS 0: their identifiers go with a second copy
        // ([MQTT-3.3.4-3], [MQTT-3.3.4-5]).
        subscribers.sort_by_key(|subscriber| subscriber.qos);
        let at_qos0 = subscribers.iter().take_while(|subscriber| subscriber.qos == QoS::AtMostOnce).count();
        let at_qos0 = &mut subscribers[..at_qos0];
        if at_qos0.iter().all(|subscriber| subscriber.identifier == 0) {
            return false;
        }
        let (subscriber, identifiers) = merge(at_qos0);
        if self.copy_per_identifier && identifiers.len() > 1 {
            return self.deliver_per_identifier(source, topic, at_qos0, false);
        }
        // This copy does not replace the shard's while a subscription changes.
        let subscriber = Subscriber { persistent: false, ..subscriber };
        self.deliver(source, topic, &subscriber, &identifiers)
    }

    /// Delivers one copy for each Subscription Identifier among the subscriptions of a client, and one for those without.
    #[cold]
    fn deliver_per_identifier(
        &mut self,
        source: &Outgoing<'_>,
        topic: &Arc<str>,
        subscribers: &mut [Subscriber],
        persistent: bool,
    ) -> bool {
        subscribers.sort_by_key(|subscriber| subscriber.identifier);
        let mut reached = false;
        for same in subscribers.chunk_by(|left, right| left.identifier == right.identifier) {
            let subscriber = Subscriber { persistent, ..merge(same).0 };
            reached |= self.deliver(source, topic, &subscriber, subscriber.identifiers());
        }
        reached
    }

    /// Delivers to one subscriber. `subscriber` combines its matching subscriptions, and `identifiers` are theirs. True
    /// if the subscriber should get the message.
    ///
    /// The rare branches are marked as cold. Otherwise the compiler takes the end, behind so many exits, for rare and inlines nothing there.
    pub(crate) fn deliver(
        &mut self,
        source: &Outgoing<'_>,
        topic: &Arc<str>,
        subscriber: &Subscriber,
        identifiers: &[u32],
    ) -> bool {
        let slot = subscriber.slot;
        // [MQTT-3.8.4-8]
        let qos = source.qos.min(subscriber.qos);
        if subscriber.persistent && qos > QoS::AtMostOnce {
            return false;
        }
        let Some(connection) = self.slab.get_mut(slot as usize) else { return false };
        if !connection.may_read(source.content.topic, source.shared) {
            cold_path();
            self.counters.deliveries_denied += 1;
            return false;
        }
        let State::Open(session) = &mut connection.state else { return false };
        // [MQTT-3.8.3-3]
        if subscriber.no_local && source.is_from(slot, &session.params.client_id) {
            return false;
        }
        if subscriber.persistent
            && source.qos > QoS::AtMostOnce
            && !session.is_first_copy(Source::Worker, source.serial, self.wheel.now())
        {
            return true;
        }
        let retained_reads = session.retained_reads.as_mut();
        let is_postponed = retained_reads.is_some_and(|reads| {
            (reads.note_live(topic, source.retain) && !(source.shared && qos > QoS::AtMostOnce))
                || (subscriber.persistent && reads.postponed.may_follow_queued(source.qos, source.serial))
        });
        // [MQTT-3.3.1-12], [MQTT-3.3.1-13]
        let retain = subscriber.retain_as_published && source.retain;
        let mut form = Form::new(session.params.version, qos, retain, identifiers);
        // [MQTT-3.1.2-24], [MQTT-3.1.2-25]
        if is_too_large(&source.content, &form, session.params.packet_bytes_max) {
            cold_path();
            self.counters.dropped_too_large += 1;
            if let Some(lease) = source.lease {
                self.turn.end_lease(lease, LeaseEnd::Done);
            }
            return true;
        }
        if is_postponed {
            cold_path();
            self.postpone(slot, Waiting { lease: None, ..source.waiting(topic, &form) });
            return true;
        }
        let (room, connection) = if connection.output.len() < self.limits.output_bytes_max {
            (true, connection)
        } else {
            cold_path();
            (self.make_room(slot), &mut self.slab[slot as usize])
        };
        let State::Open(session) = &mut connection.state else { return false };
        let Admission::Send(packet_id) = session.admit(qos, room) else {
            cold_path();
            self.defer(slot, source, source.waiting(topic, &form));
            return true;
        };
        form.packet_id = packet_id.unwrap_or(0);
        if source.shared && qos > QoS::AtMostOnce {
            session.lease_out(form.packet_id, qos, source.keep(topic), source.lease);
        }
        name_topic(session, &source.content, &mut form);
        self.layouts.append(&source.content, &form, &mut connection.output, &mut self.buffer_pool);
        self.counters.messages_sent += 1;
        self.meter.sent(slot, &mut connection.traffic);
        self.turn.mark(slot, connection);
        true
    }

    /// Writes in the middle of a turn, so that a burst to a fast client needs no more memory than one turn's output. Returns whether the
    /// output has room afterwards.
    #[cold]
    pub(crate) fn make_room(&mut self, slot: u32) -> bool {
        if !self.promises.may_leave() || self.at(slot).is_none_or(|connection| connection.blocked) {
            return false;
        }
        // If this fails, the flush at the end of the turn reports the error.
        let _ = self.write_output(slot);
        let connection = &mut self.slab[slot as usize];
        connection.blocked = connection.has_unsent();
        connection.output.len() < self.limits.output_bytes_max
    }

    /// Whether the message comes from the subscriber itself and No Local is set.
    pub(crate) fn is_echo(&self, source: &Outgoing<'_>, subscriber: &Subscriber) -> bool {
        let is_publisher = |session: &Session| source.is_from(subscriber.slot, &session.params.client_id);
        subscriber.no_local && self.session_at(subscriber.slot).is_some_and(is_publisher)
    }

    /// Moves waiting messages to the output of `slot`, as many as may be sent now.
    pub(crate) fn send_backlog(&mut self, slot: u32, now_ms: u64) {
        let Some(connection) = self.slab.get_mut(slot as usize) else {
            return;
        };
        let Connection { state, output, extras, traffic, .. } = &mut **connection;
        let State::Open(session) = state else {
            return;
        };
        if let Some(extras) = extras.if_any()
            && let Some(congestion) = &mut extras.congestion
            && session.may_send_waiting()
            && output.len() < self.limits.output_bytes_max
        {
            congestion.progress = self.wheel.now();
        }
        while output.len() < self.limits.output_bytes_max {
            let Some((waiting, packet_id)) = session.next_waiting() else {
                return;
            };
            let message = &waiting.message;
            let Some(content) = content_of(message, now_ms) else {
                self.counters.dropped_expired += 1;
                if let Some(packet_id) = packet_id {
                    session.give_up(packet_id, Skip::Expired);
                }
                continue;
            };
            let mut form = Form::new(session.params.version, waiting.qos, waiting.retain, &waiting.identifiers);
            form.packet_id = packet_id.unwrap_or(0);
            name_topic(session, &content, &mut form);
            self.layouts.begin();
            self.layouts.append(&content, &form, output, &mut self.buffer_pool);
            self.counters.messages_sent += 1;
            self.meter.sent(slot, traffic);
        }
    }
}

/// Combines all matching subscriptions of a client: the maximum QoS ([MQTT-3.3.4-2]), all identifiers ([MQTT-3.3.4-4]).
fn merge(subscribers: &[Subscriber]) -> (Subscriber, Identifiers) {
    let mut merged = subscribers[0];
    for subscriber in &subscribers[1..] {
        merged.qos = merged.qos.max(subscriber.qos);
        merged.retain_as_published |= subscriber.retain_as_published;
    }
    merged.no_local = false;
    let identifiers = subscribers.iter().map(|subscriber| subscriber.identifier);
    (merged, identifiers.filter(|identifier| *identifier != 0).collect())
}

/// The cost of searching for a topic in [`crate::limits::SLICE_WORK_MAX`] because of its length. With an alias, a client sends a topic
/// of 64 KiB in three bytes.
pub(super) fn topic_work(topic: &str) -> u64 {
    (topic.len() / 64) as u64
}

/// Replaces the topic with an alias, if the client accepts aliases.
#[inline]
pub(crate) fn name_topic(session: &mut Session, content: &Content<'_>, form: &mut Form<'_>) {
    if session.params.aliases_out_max > 0 {
        form.alias = session.name_topic(content.topic, packet_bytes(content, form));
    }
}

/// The content of a stored message; `None` if it has expired ([MQTT-3.3.2-5]).
pub(crate) fn content_of(message: &Message, now_ms: u64) -> Option<Content<'_>> {
    let expiry_seconds = message.expires_at_ms.map(|at_ms| seconds_left(at_ms, now_ms));
    (expiry_seconds != Some(0)).then(|| Content {
        topic: &message.topic,
        properties: Piece::of(&message.properties),
        expiry_seconds,
        payload: Piece::of(&message.payload),
    })
}

/// The Message Expiry Interval to send; 0 only for a message that has expired.
pub(super) fn seconds_left(expires_at_ms: u64, now_ms: u64) -> u32 {
    match expires_at_ms.saturating_sub(now_ms) {
        0 => 0,
        // To the nearest second: if rounded up, the expiry would grow with each broker whose clock is slightly behind
        // ([MQTT-3.3.2-6]).
        left_ms => u32::try_from(left_ms.saturating_add(500) / 1000).unwrap_or(u32::MAX).max(1),
    }
}
