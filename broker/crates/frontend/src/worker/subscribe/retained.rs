//! Sends retained messages to a client that has subscribed.
//!
//! They are read after SUBACK, so that the client gets everything that was acknowledged before it, or something newer
//! (K8). The next messages are read when the client has taken the last ones. Those above QoS 0 for a persistent session
//! go through its shard's queue. Live messages of the subscription wait meanwhile (`postponed`).

use mqtt_auth::{Client, Policy};
use mqtt_model::message::{Message, MessageFields, QoS, SubscriptionOptions};
use mqtt_model::trie::levels::matches;
use mqtt_shard::bus::{Flow, ToCluster};
use mqtt_shard::{Outcome, RetainedPosition};

use crate::connection::ConnectionKey;
use crate::limits::{RETAINED_RETRY_BYTES, RETAINED_RETRY_TICKS, RETAINED_RETRY_TICKS_MAX};
use crate::router::Subscriber;
use crate::session::{Page, RetainedRead, RetainedReads};
use crate::worker::Core;
use crate::worker::publish::delivery::Outgoing;

/// A request for retained messages that is repeated, because the session's queue had no room for them.
pub(crate) struct RetainedRetry {
    /// The tick at which to repeat it.
    due: u32,
    key: ConnectionKey,
    token: u32,
}

/// Whether the publisher of a retained message may still publish to its topic. The broker's own messages have no publisher.
fn is_permitted(policy: &Policy, message: &Message) -> bool {
    let publisher = Client { user: message.author.as_deref(), client_id: &message.publisher, granted: None };
    message.publisher.is_empty() || policy.may_keep(publisher, &message.topic)
}

impl Core {
    /// The pending reads of a session, if it has any.
    pub(crate) fn retained_reads(&mut self, key: ConnectionKey) -> Option<&mut RetainedReads> {
        self.connections.session(key)?.retained_reads.as_deref_mut()
    }

    /// Adds a granted subscription whose retained messages must be read after the SUBACK of `token`.
    pub(super) fn queue_retained_read(&mut self, key: ConnectionKey, reading: RetainedRead) {
        if let Some(session) = self.connections.session(key) {
            let filter = reading.filter.clone();
            session.retained_reads.get_or_insert_default().push(reading);
            self.postpone_live(key, &filter);
        }
    }

    /// Sends the latest `$SYS` messages to a client that has just subscribed to them, as if they were retained. They
    /// differ between nodes, so no shard retains them.
    pub(super) fn repeat_report(&mut self, key: ConnectionKey, token: u32) {
        // Removed for now: the messages sent here are not live ones.
        let Some(retained_reads) = self.connections.session(key).and_then(|session| session.retained_reads.take())
        else {
            return;
        };
        let wanted = Vec::from_iter(retained_reads.after(token).filter(|reading| reading.filter.starts_with("$SYS/")));
        if !wanted.is_empty() {
            for message in self.observers.last_report.clone() {
                for reading in
                    wanted.iter().filter(|reading| matches(reading.filter.as_bytes(), message.topic.as_bytes()))
                {
                    self.deliver_retained(key.slot, message.clone(), &reading.options);
                }
            }
        }
        if let Some(session) = self.connections.session(key) {
            session.retained_reads = Some(retained_reads);
        }
    }

    /// Sends what was read ahead, and reads the next messages if the client has taken all previous ones.
    pub(crate) fn read_retained(&mut self, key: ConnectionKey) {
        while let Some(page) = self.retained_reads(key).and_then(RetainedReads::take_read_ahead) {
            self.send_page(key, page);
        }
        self.end_repetition(key);
        let connection = self.id_of(key);
        let Some(session) = self.connections.session(key) else { return };
        let idle = session.nothing_waits() && !session.is_held();
        if let Some(retained_reads) = session.retained_reads.as_mut().filter(|_| idle) {
            retained_reads.postponed.backlog_is_sent();
        }
        self.send_postponed(key);
        let holds_packet = self.check_held_packet(key).is_some();
        let Some(session) = self.connections.session(key) else { return };
        let may_read = idle || (holds_packet && !session.may_send_waiting());
        let Some(retained_reads) = &mut session.retained_reads else {
            return;
        };
        if retained_reads.is_empty() {
            session.retained_reads = None;
            return;
        }
        // A repetition sends nothing, and the client may acknowledge nothing before its SUBACK.
        if (may_read || retained_reads.repetition.is_some())
            && let Some(request) = retained_reads.next_request(connection, || self.ids.token())
        {
            self.tell(request);
        }
    }

    /// Retained messages have arrived from a shard.
    pub(crate) fn retained(
        &mut self,
        key: ConnectionKey,
        token: u32,
        messages: Vec<Message>,
        next: Option<RetainedPosition>,
    ) {
        if !messages.is_empty() || next.is_some() {
            self.store_repetition(key);
        }
        let Some(retained_reads) = self.retained_reads(key) else { return };
        if let Some(page) = retained_reads.ahead.answered(Page { token, messages, next }) {
            self.send_page(key, page);
        }
        self.read_retained(key);
    }

    /// Sends the messages of the first read to the client, or to its persistent queue.
    fn send_page(&mut self, key: ConnectionKey, Page { token, messages, next }: Page) {
        let Some(session) = self.connections.session(key) else { return };
        // Removed for now: the messages sent here must not count as newer than themselves.
        let Some(mut retained_reads) = session.retained_reads.take() else {
            return;
        };
        let Some(reading) = retained_reads.asked(token).cloned() else {
            session.retained_reads = Some(retained_reads);
            return;
        };
        let persistent = session.params.persistent;
        let is_suspended = self.connections.get(key).is_some_and(|of| of.is_suspended(&reading.filter));
        let (mut queued, mut withheld) = (Vec::new(), None);
        for message in messages {
            if retained_reads.is_superseded(&message.topic) {
                continue;
            }
            if !is_permitted(&self.policy, &message) {
                self.connections.counters.dropped_not_authorized += 1;
                withheld = Some(message);
                continue;
            }
            let is_queued = persistent && message.qos.min(reading.options.qos) > QoS::AtMostOnce;
            // Here already, so that it takes no room in a queue. The shard sets aside what a suspended subscription is owed (K21).
            let is_denied = self.connections.get(key).is_some_and(|of| !of.may_read(&message.topic, false));
            if is_denied && !(is_queued && is_suspended) {
                self.connections.counters.deliveries_denied += 1;
                continue;
            }
            if self.withholds_topic(&message.topic) {
                continue;
            }
            let message = self.sendable(message);
            if is_queued {
                // A separate copy, whatever has reached the client before.
                queued.push(Message::new(MessageFields { serial: 0, ..message.into_fields() }));
            } else {
                retained_reads.postponed.sends_retained(&message.topic);
                let earlier: Vec<_> = std::iter::from_fn(|| retained_reads.postponed.next_queued()).collect();
                self.send_deliveries(key, &earlier);
                self.deliver_retained(key.slot, message, &reading.options);
            }
        }
        // One for each page: every new subscription finds them all again.
        if let Some(message) = withheld {
            self.observers.log_withheld("retained message", message.author.as_deref(), &message);
        }
        // The shard tracks the position for a persistent session, and must learn that it has ended.
        let is_tracked = retained_reads.repetition.as_ref().is_none_or(|repetition| repetition.is_awaited_by_shard);
        let storing = persistent && reading.options.qos > QoS::AtMostOnce && is_tracked;
        let mut waits = false;
        if storing {
            let page = Page { token, messages: queued, next };
            waits = self.page_waits_for_room(key, page.bytes(), retained_reads.page.is_some());
            retained_reads.page = Some(page);
        } else {
            retained_reads.advance(token, next);
        }
        if let Some(session) = self.connections.session(key) {
            session.retained_reads = Some(retained_reads);
        }
        if storing && !waits {
            self.enqueue_page(key);
        }
    }

    /// Sends the retained messages that were read for a persistent session to its shard, unless the subscription has changed since.
    pub(crate) fn enqueue_page(&mut self, key: ConnectionKey) {
        let connection = self.id_of(key);
        let Some(session) = self.connections.session(key) else { return };
        let Some(retained_reads) = &mut session.retained_reads else { return };
        let Some(mut page) = retained_reads.page.take() else { return };
        // The shard does not know what the client was sent at QoS 0 while the page waited.
        page.messages.retain(|message| !retained_reads.is_superseded(&message.topic));
        let Some(RetainedRead { filter, options, .. }) = retained_reads.asked(page.token).cloned() else { return };
        let is_wanted = |message: &&Message| !options.no_local || message.publisher != session.params.client_id;
        retained_reads.postponed.enqueues(page.messages.iter().filter(is_wanted));
        let (bytes, Page { token, messages, next }) = (page.bytes(), page);
        retained_reads.page_bytes = bytes;
        let (client_id, epoch) = (session.params.client_id.clone(), session.params.epoch);
        self.cluster.window(Flow::Acknowledged).count(bytes);
        self.tell(ToCluster::Enqueue { connection, token, client_id, epoch, filter, messages, next });
    }

    /// The shard has added messages to the session's queue, or had no room.
    pub(crate) fn enqueued(&mut self, key: ConnectionKey, token: u32, outcome: Outcome) {
        let retries = self.retained_retries.len();
        let Some(retained_reads) = self.retained_reads(key) else { return };
        let Some(reading) = retained_reads.asked(token) else {
            return;
        };
        let place = match outcome {
            Outcome::Pending(place) => place,
            Outcome::Refused(_) => Some(reading.place.clone()),
            // A newer connection has the client id, and continues.
            _ => None,
        };
        if place.as_ref() != Some(&reading.place) {
            retained_reads.advance(token, place);
            return self.read_retained(key);
        }
        // What was read ahead would be old by the next attempt.
        retained_reads.ahead.end_round();
        // The request stays pending until then, so that nothing else makes the session read sooner.
        let ticks = retained_reads.page_bytes * (retries + 1) / RETAINED_RETRY_BYTES;
        let ticks = u32::try_from(ticks).unwrap_or(u32::MAX).clamp(RETAINED_RETRY_TICKS, RETAINED_RETRY_TICKS_MAX);
        self.retained_retries.insert(key.slot, RetainedRetry { due: self.now() + ticks, key, token });
    }

    /// Called each tick: reads again for sessions whose queue was full.
    pub(crate) fn retry_retained(&mut self) {
        let now = self.now();
        let due: Vec<_> = self.retained_retries.extract_if(.., |_, retry| retry.due <= now).collect();
        for (_, RetainedRetry { key, token, .. }) in due {
            if let Some(reading) = self.retained_reads(key).and_then(|reads| reads.asked(token)) {
                reading.asked = None;
                self.read_retained(key);
            }
        }
    }

    /// Delivers a message with RETAIN set, whatever the subscription's options are ([MQTT-3.3.1-8]).
    fn deliver_retained(&mut self, slot: u32, message: Message, options: &SubscriptionOptions) {
        let now_ms = self.now_ms();
        let Some(source) = Outgoing::of(&message, now_ms) else {
            self.connections.counters.dropped_expired += 1;
            return;
        };
        let source = Outgoing { retain: true, ..source };
        let subscriber = Subscriber::new(slot, &SubscriptionOptions { retain_as_published: true, ..*options }, false);
        self.connections.layouts.begin();
        self.connections.deliver(&source, &message.topic, &subscriber, options.identifier.as_slice());
    }
}
