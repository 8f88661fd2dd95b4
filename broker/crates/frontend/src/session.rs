//! The rules of one connected session, as a pure state machine: packet ids, in-flight windows and waiting messages.
//!
//! An ephemeral session is entirely here and ends with its connection. For a persistent session, the queue and the
//! subscriptions are in its shard, and only messages that are sent at QoS 0 are served from here. Deliberately absent:
//! sockets, clocks, encodings, and the choice of receivers.

mod aliases;
mod backlog;
mod crossing;
mod exchanges;
mod fences;
mod group_leases;
mod leased;
mod overlaps;
mod postponed;
mod read_ahead;
mod reader;
mod receipts;
pub(crate) mod request;
mod retained_reads;
mod subscriptions;

use std::sync::Arc;

pub(crate) use aliases::{Aliases, TopicAlias};
pub(crate) use backlog::{Backlog, BacklogBounds, Held, Identifiers, TakenList, Waiting};
pub(crate) use crossing::{Crossing, Source};
pub(crate) use exchanges::{Digest, ExchangeStatus, Exchanges};
pub(crate) use fences::{Fences, Way};
use group_leases::GroupLeases;
pub(crate) use group_leases::{GroupLease, HandoverQuestion, LeaseCheck, WaitingLease};
use leased::Leased;
use mqtt_model::identity::ClientId;
use mqtt_model::message::{Message, QoS, Subscription, SubscriptionOptions};
use mqtt_model::protocol::{Explained, PropertyId, Publish, ReasonCode, ReasonString, Version};
use mqtt_model::shared_subscription::MessageLease;
use mqtt_model::sparse::{EmptyValue, Sparse};
use mqtt_shard::limits::SESSION_SPAN_MAX;
use mqtt_shard::window::Window;
use mqtt_shard::{Ack, Delivery, Skip};
use overlaps::Overlaps;
pub(crate) use postponed::Postponed;
pub(crate) use reader::{Pages, Reader, ReaderSource};
pub(crate) use receipts::{Receipts, Settled, Storing};
pub(crate) use request::Opening;
pub(crate) use retained_reads::{Page, Repetition, RetainedRead, RetainedReads};
pub(crate) use subscriptions::{Awaited, AwaitedKind, Change, Deferred, Interrupted, Request, Subscriptions};

use crate::limits::EDGE_IN_FLIGHT_MAX;

/// Bytes that a new topic alias adds to a PUBLISH at most: the property, and two lengths that may need one more byte.
const ALIAS_BYTES_MAX: usize = 5;

/// The parameters of a connection, from CONNECT and CONNACK.
#[derive(Clone, Debug)]
pub(crate) struct ConnectParams {
    /// The client id.
    pub client_id: ClientId,
    /// The broker has assigned it.
    pub is_assigned: bool,
    /// The shard discards an earlier session.
    pub clean_start: bool,
    /// Marks everything that this connection sends to the shard.
    pub epoch: u64,
    /// Protocol version.
    pub version: Version,
    /// The client is a bridge with a version before 5.0: its subscriptions have No Local and Retain As Published.
    pub bridge: bool,
    /// The client is the bridge of another broker, such as Mosquitto: it has the flag `bridge`, or a will that reports its state.
    pub is_edge: bool,
    /// The session outlives its connection.
    pub persistent: bool,
    /// The client's Receive Maximum.
    pub receive_maximum: u16,
    /// The client's Maximum Packet Size.
    pub packet_bytes_max: u32,
    /// The client has set Request Problem Information ([MQTT-3.1.2-29]).
    pub wants_reason_strings: bool,
    /// Seconds that the session outlives its connection.
    pub session_expiry_seconds: u32,
    /// The highest topic alias that the client may use.
    pub aliases_in_max: u16,
    /// The highest topic alias that the client accepts.
    pub aliases_out_max: u16,
    /// The client has a will with a Will Delay Interval.
    pub has_will_delay: bool,
    /// The client's first PUBLISH waits for earlier wills on the topic of its own (K7).
    pub awaits_wills: bool,
    /// The shard's leader has said that all nodes know the session's subscriptions (K6).
    pub has_known_routes: bool,
}

impl ConnectParams {
    /// Whether the client is disconnected if it exceeds the broker's Receive Maximum; otherwise it is read more slowly. An older client
    /// does not know the limit, and the bridge of Mosquitto 2.0.11 sends its whole backlog regardless.
    #[inline]
    pub(crate) fn must_obey_receive_maximum(&self) -> bool {
        self.version == Version::V5 && !self.is_edge
    }
}

/// The session of a connected client.
#[derive(Debug)]
pub(crate) struct Session {
    /// The parameters of the connection.
    pub params: ConnectParams,
    /// Its subscriptions on this worker.
    pub subscriptions: Subscriptions,
    /// The client's publishes that are not acknowledged yet.
    pub receipts: Receipts,
    /// SUBSCRIBE and UNSUBSCRIBE packets that are not answered yet.
    pub awaited: Sparse<Vec<Awaited>>,
    /// Retained messages that the client has still to get.
    pub retained_reads: Option<Box<RetainedReads>>,
    /// State that most sessions never need.
    pub extras: Sparse<Extras>,
    /// CONNACK was not sent yet, because some nodes do not know the client's subscriptions (K6).
    held: Option<Box<HeldBack>>,
    window: Window,
    backlog: Option<Box<Backlog>>,
}

// There is one for every client, and 160 bytes is a size class of the allocator: another field would cost 192 bytes.
const _: () = assert!(size_of::<Session>() <= 160);

/// State that most sessions never need.
#[derive(Debug, Default)]
pub(crate) struct Extras {
    /// The client's open QoS 2 exchanges.
    pub exchanges: Sparse<Exchanges>,
    acks: Vec<Ack>,
    leased: Option<Box<Leased>>,
    /// Leased messages that the client has acknowledged.
    returned: Vec<MessageLease>,
    /// Of a member of a message queue's group.
    group_leases: Option<Box<GroupLeases>>,
    aliases: Option<Box<Aliases>>,
    crossing: Option<Box<Crossing>>,
    /// Of a session with many subscriptions.
    overlaps: Option<Box<Overlaps>>,
    /// The SUBSCRIBE or UNSUBSCRIBE that resumes in the client's next time slice.
    pub interrupted: Option<Box<Interrupted>>,
    /// Of a client that reads a partition in pages.
    pub reader: Option<Box<Reader>>,
    /// Of a client whose messages take several ways to one subscriber.
    pub fences: Option<Box<Fences>>,
    /// No further message of the persistent queue is sent on this connection.
    is_queue_stopped: bool,
}

impl EmptyValue for Extras {
    const EMPTY: &'static Self = &Extras {
        exchanges: Sparse::NONE,
        acks: Vec::new(),
        leased: None,
        returned: Vec::new(),
        group_leases: None,
        aliases: None,
        crossing: None,
        overlaps: None,
        interrupted: None,
        reader: None,
        fences: None,
        is_queue_stopped: false,
    };
}

/// Messages that arrived before CONNACK was sent.
#[derive(Debug, Default)]
struct HeldBack(Vec<Delivery>);

/// Whether a message can be sent now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Admission {
    /// Send it now; with this packet id above QoS 0.
    Send(Option<u16>),
    /// It has to wait: [`Session::wait`].
    Wait,
}

impl Session {
    /// A session with these parameters.
    pub(crate) fn new(params: ConnectParams) -> Session {
        Session {
            params,
            subscriptions: Subscriptions::default(),
            receipts: Receipts::default(),
            awaited: Sparse::NONE,
            retained_reads: None,
            extras: Sparse::NONE,
            held: None,
            window: Window::default(),
            backlog: None,
        }
    }

    /// Whether the session may have this subscription as well, if one message may match at most `overlapping_max` of them.
    pub(crate) fn may_overlap(&mut self, filter: &str, overlapping_max: usize) -> bool {
        if self.subscriptions.len() < overlapping_max && self.extras.overlaps.is_none() && !overlaps::is_deep(filter) {
            return true;
        }
        let subscriptions = &self.subscriptions;
        let overlaps = self.extras.overlaps.get_or_insert_with(|| Box::new(Overlaps::of(subscriptions)));
        overlaps.admits(filter, overlapping_max)
    }

    /// Adds a subscription, or replaces the options of the one that has its filter.
    pub(crate) fn put_subscription(&mut self, subscription: Subscription) {
        if let Some(overlaps) = self.extras.if_any().and_then(|extras| extras.overlaps.as_mut())
            && !self.subscriptions.contains(&subscription.filter)
        {
            overlaps.add(&subscription.filter);
        }
        // A persistent queue may have QoS 2 without such a subscription, so there the messages decide.
        if subscription.options.qos == QoS::ExactlyOnce && !self.params.persistent && self.has_unannounced_window() {
            self.narrow_window();
        }
        self.subscriptions.put(subscription);
    }

    /// Whether the client limits its open QoS 2 exchanges, and cannot announce that.
    fn has_unannounced_window(&self) -> bool {
        self.params.is_edge && self.params.version < Version::V5
    }

    /// From now on, such a client is sent no more than it takes.
    fn narrow_window(&mut self) {
        self.params.receive_maximum = self.params.receive_maximum.min(EDGE_IN_FLIGHT_MAX);
    }

    /// Removes a subscription and returns its options.
    pub(crate) fn remove_subscription(&mut self, filter: &str) -> Option<SubscriptionOptions> {
        let removed = self.subscriptions.remove(filter)?;
        if let Some(overlaps) = self.extras.if_any().and_then(|extras| extras.overlaps.as_mut()) {
            overlaps.remove(filter);
        }
        Some(removed)
    }

    /// Sends nothing to the client until [`Session::release_held`].
    pub(crate) fn hold(&mut self) {
        self.held.get_or_insert_default();
    }

    /// Whether nothing may be sent yet, not even CONNACK.
    pub(crate) fn is_held(&self) -> bool {
        self.held.is_some()
    }

    /// Stores messages if the session is held; otherwise returns them.
    pub(crate) fn hold_back(&mut self, deliveries: Vec<Delivery>) -> Option<Vec<Delivery>> {
        match &mut self.held {
            None => Some(deliveries),
            Some(held) => {
                held.0.extend(deliveries);
                None
            }
        }
    }

    /// The highest queue number among the messages that wait for CONNACK or for leases; 0 for none.
    pub(crate) fn held_to(&self) -> u64 {
        let held_to = self.held.as_ref().and_then(|held| held.0.last()).map_or(0, |delivery| delivery.seq);
        held_to.max(self.extras.group_leases.as_ref().map_or(0, |leases| leases.displaced_to()))
    }

    /// CONNACK is sent: returns the stored messages.
    pub(crate) fn release_held(&mut self) -> Vec<Delivery> {
        self.held.take().map(|held| held.0).unwrap_or_default()
    }

    /// What the client's next messages have to follow, if they take several ways.
    pub(crate) fn fences_mut(&mut self) -> Option<&mut Fences> {
        self.extras.if_any()?.fences.as_deref_mut()
    }

    /// Whether the client's next PUBLISH waits for a fence.
    pub(crate) fn awaits_fence(&self) -> bool {
        self.extras.fences.as_ref().is_some_and(|fences| fences.outstanding > 0)
    }

    /// A subscription starts to move between the worker and the shard.
    pub(crate) fn begin_crossing(&mut self) {
        self.extras.crossing.get_or_insert_default().begin();
    }

    /// A subscription has moved, at this tick.
    pub(crate) fn end_crossing(&mut self, tick: u32) {
        if let Some(crossing) = self.extras.if_any().and_then(|extras| extras.crossing.as_mut()) {
            crossing.end(tick);
        }
    }

    /// Whether a message above QoS 0 is sent from this source. False if the other one has already sent it.
    pub(crate) fn is_first_copy(&mut self, source: Source, serial: u64, tick: u32) -> bool {
        let Some(extras) = self.extras.if_any() else { return true };
        extras.crossing.take_if(|crossing| crossing.is_over(tick));
        extras.crossing.as_mut().is_none_or(|crossing| crossing.is_first_copy(source, serial))
    }

    /// Whether a message can be sent now; `room` tells whether the connection's output has room. Uses the next packet
    /// id if so.
    #[inline(always)]
    pub(crate) fn admit(&mut self, qos: QoS, room: bool) -> Admission {
        let behind = self.backlog.as_ref().is_some_and(|backlog| backlog.has_next(self.may_have_more_in_flight()));
        if !room || behind || self.is_held() {
            return Admission::Wait;
        }
        match qos {
            QoS::AtMostOnce => Admission::Send(None),
            _ if self.may_have_more_in_flight() => {
                self.give_leases_turn();
                Admission::Send(Some(self.window.send(qos)))
            }
            _ => Admission::Wait,
        }
    }

    #[inline(always)]
    fn may_have_more_in_flight(&self) -> bool {
        self.window.has_room(self.params.receive_maximum)
            && self.extras.leased.as_ref().is_none_or(|leased| !leased.is_full())
            && self.extras.group_leases.as_ref().is_none_or(|leases| {
                let packet_id = Delivery::packet_id(self.window.sent_to() + 1);
                leases.allows(packet_id, self.window.in_flight(), self.params.receive_maximum)
            })
    }

    /// Stores a message until it can be sent, as [`Backlog::push`] does.
    pub(crate) fn wait(
        &mut self,
        waiting: Waiting,
        bounds: BacklogBounds,
        reserve_bytes: &mut usize,
    ) -> (u64, Option<Waiting>) {
        self.backlog.get_or_insert_default().push(waiting, bounds, reserve_bytes)
    }

    /// Lets more bytes of QoS 0 wait.
    pub(crate) fn borrow_bytes(&mut self, bytes: usize) {
        self.backlog.get_or_insert_default().borrow(bytes);
    }

    /// The waiting messages.
    pub(crate) fn backlog(&self) -> &Backlog {
        self.backlog.as_deref().unwrap_or(Backlog::EMPTY)
    }

    /// The waiting messages, if there are any.
    pub(crate) fn backlog_mut(&mut self) -> Option<&mut Backlog> {
        self.backlog.as_deref_mut()
    }

    /// Removes and returns the next waiting message that can be sent now, with its packet id.
    pub(crate) fn next_waiting(&mut self) -> Option<(Waiting, Option<u16>)> {
        if self.is_held() {
            return None;
        }
        let room = self.may_have_more_in_flight();
        let backlog = self.backlog.as_mut()?;
        let Some(next) = backlog.pop(room) else {
            if backlog.is_empty() {
                self.backlog = None;
            }
            return None;
        };
        self.give_leases_turn();
        let packet_id = (next.qos != QoS::AtMostOnce).then(|| self.window.send(next.qos));
        if let (Some(packet_id), true) = (packet_id, next.message.recipient.is_some()) {
            self.lease_out(packet_id, next.qos, &next.message, next.lease);
        }
        Some((next, packet_id))
    }

    /// Number of messages that were sent and are not acknowledged.
    pub(crate) fn in_flight(&self) -> usize {
        self.window.in_flight() as usize + self.extras.group_leases.as_ref().map_or(0, |leases| leases.in_flight())
    }

    /// The number of the oldest unacknowledged message, unless that is of a message queue.
    pub(crate) fn oldest_in_flight(&self) -> Option<u64> {
        (self.window.in_flight() > 0).then(|| self.window.sent_to() + 1 - self.window.span())
    }

    /// The messages that wait, and those that are kept until the client acknowledges them.
    pub(crate) fn held_messages(&self) -> impl Iterator<Item = &Message> {
        let waiting = self.backlog().messages();
        let pages = self.retained_reads.iter().filter_map(|reads| reads.page.as_ref());
        let waiting = waiting.chain(pages.flat_map(|page| &page.messages));
        let waiting = waiting.chain(self.retained_reads.iter().flat_map(|reads| reads.postponed.messages()));
        let waiting = waiting.chain(self.retained_reads.iter().flat_map(|reads| reads.ahead.messages()));
        waiting.chain(self.extras.leased.iter().flat_map(|leased| leased.messages()))
    }

    /// Whether the client has left a message of its queue unacknowledged for so long that no packet id is left for the next.
    pub(crate) fn has_missing_ack(&self) -> bool {
        self.params.persistent && self.window.span() >= SESSION_SPAN_MAX
    }

    /// Whether no messages wait.
    pub(crate) fn nothing_waits(&self) -> bool {
        self.backlog.as_ref().is_none_or(|backlog| backlog.is_empty())
    }

    /// Whether a waiting message can be sent as soon as the connection's output has room.
    pub(crate) fn may_send_waiting(&self) -> bool {
        let room = self.may_have_more_in_flight();
        !self.is_held() && self.backlog.as_ref().is_some_and(|backlog| backlog.has_next(room))
    }

    /// Accepts a message of the persistent queue and returns its packet id. `None` if this connection has already sent
    /// it.
    pub(crate) fn deliver(&mut self, delivery: &Delivery) -> Option<u16> {
        let packet_id = self.window.send_numbered(delivery.seq, delivery.qos)?;
        if delivery.received {
            self.window.receive(packet_id);
        }
        Some(packet_id)
    }

    /// Ends a delivery that is not sent after all (expired, too large) or that the client has refused.
    /// False if no message with this id is in flight.
    pub(crate) fn give_up(&mut self, packet_id: u16, why: Skip) -> bool {
        let number = self.window.give_up(packet_id);
        self.return_lease(packet_id);
        self.note(number.map(|number| Ack::Skipped(number, why)))
    }

    /// Handles PUBACK. False if no QoS 1 message with this id is in flight.
    pub(crate) fn acknowledge(&mut self, packet_id: u16) -> bool {
        let number = self.window.acknowledge(packet_id);
        self.return_lease(packet_id);
        self.note(number.map(Ack::Done))
    }

    /// The topic of a PUBLISH with a topic alias. `topic` is the topic name in the packet; if it is not empty, it
    /// becomes the meaning of the alias.
    ///
    /// # Errors
    /// 0x94 for an alias above the limit ([MQTT-3.3.2-9]); 0x82 for an alias without a meaning.
    pub(crate) fn resolve_alias(&mut self, alias: u32, topic: &str) -> Result<Arc<str>, Explained> {
        let alias = u16::try_from(alias).ok().filter(|alias| (1..=self.params.aliases_in_max).contains(alias));
        let Some(alias) = alias else {
            let words = ReasonString::with(
                "a topic alias is above {}, the maximum here (limits.topic_aliases_max, limits.persistent_topic_aliases_max)",
                self.params.aliases_in_max,
            );
            return Err(ReasonCode::TOPIC_ALIAS_INVALID.with_reason(words));
        };
        if topic.is_empty() {
            let known = self.extras.aliases.as_ref().and_then(|aliases| aliases.topic(alias));
            let words = "a topic alias has no topic on this connection; limits.topic_aliases_max: 0 turns aliases off";
            return known.ok_or(ReasonCode::PROTOCOL_ERROR.with_reason(words));
        }
        let topic: Arc<str> = topic.into();
        self.extras.aliases.get_or_insert_default().learn(alias, topic.clone());
        Ok(topic)
    }

    /// Bytes of the topics to which the client has given aliases.
    pub(crate) fn alias_bytes(&self) -> usize {
        self.extras.aliases.as_ref().map_or(0, |aliases| aliases.incoming_bytes())
    }

    /// The topic of a PUBLISH that has only a known alias.
    pub(crate) fn aliased_topic(&self, publish: &Publish<'_>) -> Option<Arc<str>> {
        let alias = publish.properties.int(PropertyId::TopicAlias).filter(|_| publish.topic.is_empty())?;
        self.extras.aliases.as_ref()?.topic(u16::try_from(alias).ok()?)
    }

    /// The topic alias for a PUBLISH of `bytes` bytes to the client, if it should have one.
    pub(crate) fn name_topic(&mut self, topic: &str, bytes: usize) -> Option<TopicAlias> {
        let maximum = self.params.aliases_out_max;
        if maximum == 0 {
            return None;
        }
        let fits = bytes + ALIAS_BYTES_MAX <= self.params.packet_bytes_max as usize;
        self.extras.aliases.get_or_insert_default().name(topic, maximum, fits)
    }

    /// Remembers a message of a shared subscription that was sent with this packet id, in case the client disconnects
    /// without acknowledging it. A QoS 2 message goes to no other member once it was sent ([MQTT-4.8.2-5]).
    pub(crate) fn lease_out(&mut self, packet_id: u16, qos: QoS, message: &Message, lease: Option<MessageLease>) {
        if qos == QoS::AtLeastOnce {
            self.extras.leased.get_or_insert_default().put(packet_id, message.clone(), lease);
        }
    }

    /// Whether [`Session::take_returned_leases`] returns any leases.
    pub(crate) fn has_returned_leases(&self) -> bool {
        !self.extras.returned.is_empty()
    }

    /// The leased messages that the client has acknowledged since the last call.
    pub(crate) fn take_returned_leases(&mut self) -> Vec<MessageLease> {
        self.extras.if_any().map(|extras| std::mem::take(&mut extras.returned)).unwrap_or_default()
    }

    /// The messages of shared subscriptions that the client leaves to other members, in order.
    pub(crate) fn take_unfinished(&mut self) -> Vec<(Message, Option<MessageLease>)> {
        let leased = self.extras.if_any().and_then(|extras| extras.leased.take());
        let mut unfinished = leased.map(|leased| leased.into_messages()).unwrap_or_default();
        if let Some(backlog) = &mut self.backlog {
            unfinished.extend(backlog.take_shared());
        }
        unfinished
    }

    /// Sends no more messages of shared subscriptions, and returns those that wait here. A persistent queue has them between its other
    /// messages and keeps its order, so it stops as a whole.
    pub(crate) fn stop_shared_messages(&mut self) -> Vec<(Message, Option<MessageLease>)> {
        self.extras.is_queue_stopped = true;
        self.drop_displaced();
        self.backlog.iter_mut().flat_map(|backlog| backlog.take_shared()).collect()
    }

    /// Whether the client has yet to acknowledge a message of a message queue or of its persistent queue.
    pub(crate) fn has_stored_messages_in_flight(&self) -> bool {
        self.in_flight() > if self.params.persistent { 0 } else { self.window.in_flight() as usize }
    }

    /// Whether the client of an ephemeral session has yet to acknowledge a message of a shared subscription.
    pub(crate) fn has_shared_messages_in_flight(&self) -> bool {
        self.extras.leased.is_some()
    }

    /// Whether a QoS 2 message is in flight. No other member of a shared subscription may get it ([MQTT-4.8.2-5]).
    pub(crate) fn has_open_exchange(&self) -> bool {
        (0..self.window.span()).any(|back| self.awaits_pubrec(Delivery::packet_id(self.window.sent_to() - back)))
    }

    /// Whether a QoS 1 message with this packet id waits for PUBACK.
    pub(crate) fn awaits_puback(&self, packet_id: u16) -> bool {
        self.window.qos_of(packet_id) == Some(QoS::AtLeastOnce)
            || self.extras.group_leases.as_ref().is_some_and(|leases| leases.holds(packet_id))
    }

    /// Whether a QoS 2 message with this packet id waits for PUBREC.
    pub(crate) fn awaits_pubrec(&self, packet_id: u16) -> bool {
        self.window.qos_of(packet_id) == Some(QoS::ExactlyOnce)
    }

    /// Whether a QoS 2 message with this packet id has had no PUBREC yet.
    pub(crate) fn awaits_first_pubrec(&self, packet_id: u16) -> bool {
        self.window.is_unreceived(packet_id)
    }

    /// Handles PUBREC. False if no QoS 2 message with this id is in flight. PUBREL may follow at once in an ephemeral
    /// session. In a persistent one it must wait until the shard has stored this; otherwise, after a failure, the
    /// client could get the message again after it has forgotten the packet id ([MQTT-4.3.3-6]).
    pub(crate) fn receive(&mut self, packet_id: u16) -> bool {
        let number = self.window.receive(packet_id);
        self.note(number.map(Ack::Received))
    }

    /// The shard has stored that the client has received this number: returns the packet id for PUBREL, if it is still
    /// needed.
    pub(crate) fn release(&self, number: u64) -> Option<u16> {
        self.window.is_received(number).then(|| Delivery::packet_id(number))
    }

    /// Handles PUBCOMP. False if no message with this id waits for it.
    pub(crate) fn complete(&mut self, packet_id: u16) -> bool {
        let number = self.window.complete(packet_id);
        self.note(number.map(Ack::Completed))
    }

    fn return_lease(&mut self, packet_id: u16) {
        if let Some(extras) = self.extras.if_any()
            && let Some(leased) = &mut extras.leased
        {
            extras.returned.extend(leased.remove(packet_id));
            if leased.is_empty() {
                extras.leased = None;
            }
        }
    }

    fn note(&mut self, ack: Option<Ack>) -> bool {
        if ack.is_some_and(|ack| ack.ended().is_some()) {
            self.finish_own();
        }
        if self.params.persistent
            && let Some(ack) = ack
        {
            self.extras.acks.push(ack);
        }
        ack.is_some()
    }

    /// The client's acknowledgements of its persistent queue since the last call.
    pub(crate) fn take_acks(&mut self) -> Vec<Ack> {
        self.extras.if_any().map(|extras| std::mem::take(&mut extras.acks)).unwrap_or_default()
    }

    /// The highest queue number sent on this connection; 0 for none and for an ephemeral session.
    pub(crate) fn sent_to(&self) -> u64 {
        if self.params.persistent { self.window.sent_to() } else { 0 }
    }
}

#[cfg(test)]
mod tests;
