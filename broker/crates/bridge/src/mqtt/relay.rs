//! The one connection to the other broker. It publishes the readers' batches, and hands what arrives to the inlet.

use std::collections::VecDeque;
use std::pin::pin;
use std::rc::Rc;

use anyhow::Result;
use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, OptionFuture};
use mqtt_admin_api::bridges::State;
use mqtt_client::{Message, Options, QoS, Receipt, Unreadable, Version};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

use super::retained::{self, Fetch, Outdated};
use super::{Mqtt, Settings, expiry};
use crate::bridge::Bridge;
use crate::evidence::Cause;
use crate::health::{Health, Part};
use crate::inbound::Inlet;
use crate::limits::{INBOUND_BYTES_MAX, INBOUND_IN_FLIGHT_MAX, MQTT_BATCHES_MAX, RETAINED_BACKOFF};
use crate::link::{self, DISCARD_REMEDY, Link, Outcome, Outgoing, Report};

/// Messages of a reader's batch.
pub(super) struct Job {
    /// `None` is skipped.
    pub messages: Vec<Option<Rc<Outgoing>>>,
    /// Gets the index and the outcome of each message that was not acknowledged, once all are finished.
    pub reply: oneshot::Sender<Vec<(usize, Outcome)>>,
}

pub(super) struct Relay<'a> {
    mqtt: &'a Mqtt,
    bridge: &'a Bridge,
    /// A token is the number of a job, and the index of a message in it.
    link: Link<'a, (u64, usize)>,
    jobs: u64,
    /// The jobs whose messages are in the link, in order.
    running: VecDeque<Running>,
    inlet: Option<Inlet<'a, Arrival>>,
    /// Counts the connections to the other broker.
    connection: u64,
    /// A message of this connection is unreadable, so it and the later ones stay at the other broker.
    is_blocked: bool,
    /// Whether the other broker has had the bridge's subscriptions; `None` without a connection.
    has_session: Option<bool>,
    fetching: Fetching<'a>,
    /// Attempts that have failed since the retained messages were last fetched.
    fetch_failures: u32,
    outdated: Option<Outdated>,
    has_warned_of_echoes: bool,
}

/// How far the subscriptions are with bringing the other broker's retained messages.
enum Fetching<'a> {
    Due(Instant),
    /// The link waits meanwhile.
    Comparing(LocalBoxFuture<'a, Result<Fetch>>),
    Subscribing,
    Done,
}

struct Running {
    last_index: usize,
    exceptions: Vec<(usize, Outcome)>,
    reply: oneshot::Sender<Vec<(usize, Outcome)>>,
}

/// An inbound message that the other broker has to be told about.
struct Arrival {
    connection: u64,
    /// `None` if it has come on another connection.
    receipt: Option<Receipt>,
    qos: QoS,
}

impl<'a> Relay<'a> {
    pub(super) fn new(mqtt: &'a Mqtt, bridge: &'a Bridge) -> Relay<'a> {
        let Settings { broker, version, client_id, in_flight_max, outbound, inbound, .. } = &mqtt.settings;
        let options = Options {
            version: *version,
            client_id: client_id.clone(),
            // The session is the buffer of the inbound direction, and its loss tells that retained messages may be lost too.
            session_expiry_seconds: if inbound.is_some() || outbound.route.retain { u32::MAX } else { 0 },
            receive_maximum: INBOUND_IN_FLIGHT_MAX as u16,
            reports_unreadable: true,
            ..Options::default()
        };
        let subscriptions = inbound.as_ref().map_or(Vec::new(), |(filters, _)| filters.subscriptions.clone());
        let settings = link::Settings { options, subscriptions, in_flight_max: *in_flight_max, rate: outbound.rate };
        let link = Link::new(broker, settings, &bridge.health, Part::OtherSide);
        let inlet = inbound.as_ref().map(|(_, direction)| Inlet::new(bridge, direction.rate));
        Relay {
            mqtt,
            bridge,
            link,
            jobs: 0,
            running: VecDeque::new(),
            inlet,
            connection: 0,
            is_blocked: false,
            has_session: None,
            // Before 5.0, each SUBSCRIBE brings them.
            fetching: if *version < Version::V5 { Fetching::Due(Instant::now()) } else { Fetching::Done },
            fetch_failures: 0,
            outdated: None,
            has_warned_of_echoes: false,
        }
    }

    /// Ends when the bridge stops, and what is on its way has arrived.
    pub(super) async fn run(mut self, mut jobs: mpsc::UnboundedReceiver<Job>) {
        let (mut stopping, mut is_stopping) = (pin!(self.bridge.stopping()), false);
        let mut is_own_new = self.mqtt.brokers.is_own_new.subscribe();
        is_own_new.mark_changed();
        while !(is_stopping && self.is_settled()) {
            let may_read = !matches!(self.fetching, Fetching::Comparing(_)) && self.may_read();
            // A batch may end without a further job.
            let idle = self.mqtt.batches.acquire_many(MQTT_BATCHES_MAX as u32);
            let awaits_batches = is_stopping && self.mqtt.batches.available_permits() < MQTT_BATCHES_MAX;
            tokio::select! {
                biased;
                () = &mut stopping, if !is_stopping => is_stopping = true,
                _ = is_own_new.changed() => {
                    if *is_own_new.borrow() == Some(true) && !matches!(self.fetching, Fetching::Comparing(_)) {
                        self.fetching = Fetching::Due(Instant::now());
                    }
                }
                Some(job) = jobs.recv() => self.start(job),
                _ = idle, if awaits_batches => {}
                fetch = self.fetching.next(), if self.has_session.is_some() => self.advance_fetch(fetch),
                report = self.link.next_if(may_read) => match report {
                    Report::Finished(_, token, outcome) => self.finish(token, outcome),
                    // Without its acknowledgement, the message comes again after the next start.
                    Report::Received(..) if is_stopping => {}
                    Report::Received(message, receipt) => self.receive(message, receipt),
                    Report::Connected { session_present } => self.connected(session_present),
                    Report::Subscribed if matches!(self.fetching, Fetching::Subscribing) => self.fetched(),
                    Report::Subscribed => {}
                    Report::Disconnected => self.disconnected(),
                },
                Some(arrival) = OptionFuture::from(self.inlet.as_mut().map(Inlet::next)) => {
                    if let Some(receipt) = arrival.receipt.filter(|_| arrival.connection == self.connection) {
                        self.link.acknowledge(receipt);
                    }
                }
            }
        }
        drop((jobs, self.running));
        tokio::join!(self.link.disconnect(), OptionFuture::from(self.inlet.map(Inlet::disconnect)));
    }

    fn is_settled(&self) -> bool {
        let has_no_batch = self.mqtt.batches.available_permits() == MQTT_BATCHES_MAX;
        let is_held_up = !self.link.window.is_empty() && self.link.is_settled();
        (has_no_batch || is_held_up) && self.inlet.as_ref().is_none_or(Inlet::is_settled)
    }

    /// A full inlet holds back the other broker. Outbound messages go on for a while, since the inlet may wait for their space.
    fn may_read(&self) -> bool {
        let bytes_max = if self.link.window.is_empty() { INBOUND_BYTES_MAX } else { 2 * INBOUND_BYTES_MAX };
        self.inlet.as_ref().is_none_or(|inlet| inlet.bytes() < bytes_max)
    }

    fn start(&mut self, Job { messages, reply }: Job) {
        let (mut exceptions, mut last) = (Vec::new(), None);
        self.jobs += 1;
        for (index, message) in messages.into_iter().enumerate() {
            let Some(message) = message else {
                exceptions.push((index, Outcome::Skipped));
                continue;
            };
            self.warn_of_echo(&message.message.topic);
            self.link.window.push(message, (self.jobs, index));
            last = Some(index);
        }
        match last {
            Some(last_index) => self.running.push_back(Running { last_index, exceptions, reply }),
            None => _ = reply.send(exceptions),
        }
    }

    fn finish(&mut self, (number, index): (u64, usize), outcome: Outcome) {
        // The later messages wait for the decision about this one, and those of other partitions do not.
        if matches!(&outcome, Outcome::Refused(refusal) if refusal.cause != Cause::Content) {
            self.link.window.skip_waiting(|(job, _)| *job == number);
        }
        if let Some(job) = self.running.front_mut().filter(|_| outcome != Outcome::Acknowledged) {
            job.exceptions.push((index, outcome));
        }
        if let Some(job) = self.running.pop_front_if(|job| job.last_index == index) {
            // A reader has gone if its partition has.
            let _ = job.reply.send(job.exceptions);
        }
    }

    fn receive(&mut self, message: Result<Message, Unreadable>, receipt: Receipt) {
        let Some(inlet) = &mut self.inlet else { return self.link.acknowledge(receipt) };
        let qos = if receipt.is_awaited() { QoS::AtLeastOnce } else { QoS::AtMostOnce };
        let (arrival, health): (_, &Health) =
            (Arrival { connection: self.connection, receipt: Some(receipt), qos }, &self.bridge.health);
        let message = match message {
            _ if self.is_blocked && qos != QoS::AtMostOnce => return,
            Ok(message) => message,
            Err(Unreadable { topic, packet_bytes, error, .. }) => {
                let reason = format!("its packet of {packet_bytes} bytes is unreadable: {error}");
                if inlet.may_discard(qos) {
                    return inlet.reject(&Message::new(topic, Vec::new(), qos), &reason, arrival);
                }
                self.is_blocked = true;
                let error = format!("a message of {topic} waits at the other broker, since {reason}; {DISCARD_REMEDY}");
                return health.failing(Part::Intake, State::Waiting, &error);
            }
        };
        let is_wanted = |local: &Message| !self.outdated.as_mut().is_some_and(|outdated| outdated.excludes(local));
        match self.mqtt.inbound(&message).map(|local| local.filter(is_wanted)) {
            Ok(Some(_)) if qos == QoS::AtMostOnce && !inlet.has_room() => {
                health.counts.borrow_mut().rejected += 1;
                health.note(
                    "inbound messages of QoS 0 are dropped, since the broker does not take them as fast as they come",
                );
            }
            Ok(Some(local)) => {
                inlet.publish(Outgoing { expires_at: expiry::of_received(&message), ..local.into() }, arrival)
            }
            Ok(None) => {
                health.counts.borrow_mut().filtered += 1;
                arrival.receipt.into_iter().for_each(|receipt| self.link.acknowledge(receipt));
            }
            Err(reason) => inlet.reject(&message, &reason, arrival),
        }
    }

    fn connected(&mut self, session_present: bool) {
        self.has_session = Some(session_present);
        self.mqtt.brokers.connected(session_present);
        if !session_present || !matches!(self.fetching, Fetching::Done) {
            self.advance_fetch(None);
        }
    }

    /// Begins to compare the retained messages of the two brokers, or takes the result.
    fn advance_fetch(&mut self, compared: Option<Result<Fetch>>) {
        match (compared, &mut self.inlet) {
            (_, None) => self.fetched(),
            (None, _) => {
                let has_session = self.has_session == Some(true);
                let comparison = retained::compare(self.mqtt, self.bridge, has_session, self.fetch_failures);
                self.fetching = Fetching::Comparing(comparison.boxed_local());
            }
            (Some(Ok(Fetch { outdated, returned })), Some(inlet)) => {
                for outgoing in returned {
                    // As with one of QoS 0, the other broker does not repeat it.
                    let arrival = Arrival { connection: self.connection, receipt: None, qos: QoS::AtMostOnce };
                    inlet.publish(outgoing, arrival);
                }
                self.link.ask_for_retained(outdated.is_some());
                (self.outdated, self.fetching) = (outdated, Fetching::Subscribing);
                if self.outdated.is_none() {
                    self.fetched();
                }
            }
            (Some(Err(error)), _) => {
                let words = format!("the other broker's retained messages are not fetched yet: {error:#}");
                self.bridge.health.note(&words);
                self.link.ask_for_retained(false);
                if self.mqtt.settings.version < Version::V5 {
                    self.outdated = Some(Outdated::All);
                }
                self.fetching = Fetching::Due(Instant::now() + RETAINED_BACKOFF.pause(self.fetch_failures));
                self.fetch_failures = self.fetch_failures.saturating_add(1);
            }
        }
    }

    fn fetched(&mut self) {
        (self.fetching, self.fetch_failures, self.has_session) = (Fetching::Done, 0, Some(true));
        self.mqtt.brokers.fetched();
    }

    /// The other broker sends again what was not acknowledged.
    fn disconnected(&mut self) {
        if std::mem::take(&mut self.is_blocked) {
            self.bridge.health.running(Part::Intake);
        }
        self.connection += 1;
        self.has_session = None;
        if let Some(inlet) = &mut self.inlet {
            inlet.skip_waiting(|arrival| arrival.qos != QoS::AtMostOnce);
        }
    }

    fn warn_of_echo(&mut self, topic: &str) {
        let Settings { version, inbound: Some((filters, _)), .. } = &self.mqtt.settings else { return };
        if *version < Version::V5 && !self.has_warned_of_echoes && filters.matches(topic) {
            self.has_warned_of_echoes = true;
            self.bridge.health.note(&format!(
                "messages such as that of {topic} come back once, since MQTT 3.1.1 has no No Local; use version 5.0, or \
                 to.mqtt.inbound.filters that match no outbound topic"
            ));
        }
    }
}

impl Fetching<'_> {
    /// Waits until a comparison is due, or has its result. It is cancel-safe.
    async fn next(&mut self) -> Option<Result<Fetch>> {
        match self {
            Fetching::Due(at) => sleep_until(*at).map(|()| None).await,
            Fetching::Comparing(comparison) => Some(comparison.await),
            Fetching::Subscribing | Fetching::Done => std::future::pending().await,
        }
    }
}
