//! The one connection to the other broker. It publishes the readers' batches, and hands what arrives to the inlet.

use std::collections::VecDeque;
use std::pin::pin;
use std::rc::Rc;

use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, OptionFuture};
use mqtt_admin_api::bridges::State;
use mqtt_client::{Message, Options, QoS, Receipt, Unreadable, Version};
use tokio::sync::{mpsc, oneshot};

use super::conflicts::{Conflicts, Findings};
use super::{Debts, Mqtt, Settings, expiry};
use crate::bridge::Bridge;
use crate::evidence::Cause;
use crate::health::{Health, Part};
use crate::inbound::Inlet;
use crate::limits::{INBOUND_BYTES_MAX, INBOUND_IN_FLIGHT_MAX, MQTT_BATCHES_MAX};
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
    /// The link subscribes for the retained messages.
    asks_for_retained: bool,
    retained: Retained<'a>,
    has_warned_of_echoes: bool,
}

/// What the relay knows about the retained messages that its subscriptions bring.
#[derive(Default)]
struct Retained<'a> {
    /// `None` without a connection.
    has_session: Option<bool>,
    has_subscribed: bool,
    conflicts: Conflicts,
    /// The link waits for it.
    search: Option<LocalBoxFuture<'a, Findings>>,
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
            asks_for_retained: false,
            retained: Retained::default(),
            has_warned_of_echoes: false,
        }
    }

    /// Ends when the bridge stops, and what is on its way has arrived.
    pub(super) async fn run(mut self, mut jobs: mpsc::UnboundedReceiver<Job>) {
        let (mut stopping, mut is_stopping) = (pin!(self.bridge.stopping()), false);
        let mut debts = self.bridge.debts.subscribe();
        while !(is_stopping && self.is_settled()) {
            // How the link subscribes depends on the debts.
            let owed = *debts.borrow_and_update();
            if owed.is_some_and(|owed| owed.inbound) && !std::mem::replace(&mut self.asks_for_retained, true) {
                self.link.ask_for_retained();
                self.find_conflicts();
            }
            let may_read = owed.is_some() && self.retained.search.is_none() && self.may_read();
            // A batch may end without a further job.
            let idle = self.mqtt.batches.acquire_many(MQTT_BATCHES_MAX as u32);
            let awaits_batches = is_stopping && self.mqtt.batches.available_permits() < MQTT_BATCHES_MAX;
            tokio::select! {
                biased;
                () = &mut stopping, if !is_stopping => is_stopping = true,
                _ = debts.changed() => {}
                Some(job) = jobs.recv() => self.start(job),
                _ = idle, if awaits_batches => {}
                Some(findings) = OptionFuture::from(self.retained.search.as_mut()) => self.take_findings(findings),
                report = self.link.next_if(may_read) => match report {
                    Report::Finished(_, token, outcome) => self.finish(token, outcome),
                    // Without its acknowledgement, the message comes again after the next start.
                    Report::Received(..) if is_stopping => {}
                    Report::Received(message, receipt) => self.receive(message, receipt),
                    Report::Connected { session_present } => self.connected(session_present),
                    Report::Subscribed => self.subscribed(),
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
        let is_held_up = !self.link.is_empty() && self.link.is_settled();
        (has_no_batch || is_held_up) && self.inlet.as_ref().is_none_or(Inlet::is_settled)
    }

    /// A full inlet holds back the other broker. Outbound messages go on for a while, since the inlet may wait for their space.
    fn may_read(&self) -> bool {
        let bytes_max = if self.link.is_empty() { INBOUND_BYTES_MAX } else { 2 * INBOUND_BYTES_MAX };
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
            self.link.push(message, (self.jobs, index));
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
            self.link.skip_waiting(|(job, _)| *job == number);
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
        match self.mqtt.inbound(&message).map(|local| local.filter(|local| !self.retained.conflicts.exclude(local))) {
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
        let has_lost = !session_present && self.bridge.debts.borrow().is_some_and(|debts| !debts.is_new);
        self.retained.has_session = Some(session_present);
        if has_lost {
            // What a new broker has was published after this one's had gone to the old.
            self.retained.conflicts = Conflicts::default();
        } else if self.asks_for_retained || self.mqtt.settings.version < Version::V5 && !self.retained.has_subscribed {
            self.find_conflicts();
        }
        let is_owed = has_lost && self.mqtt.settings.outbound.route.retain;
        Debts::change(self.bridge, |debts| {
            debts.outbound = debts.outbound.saturating_add(is_owed.into());
            debts.is_new = false;
        });
        if self.inlet.is_none() {
            self.subscribed();
        }
    }

    /// Does nothing without a connection, since the next one does it.
    fn find_conflicts(&mut self) {
        let (mqtt, bridge) = (self.mqtt, self.bridge);
        let has_session = self.retained.has_session.filter(|_| self.inlet.is_some());
        self.retained.search = has_session.map(|has_session| Conflicts::find(mqtt, bridge, has_session).boxed_local());
    }

    fn take_findings(&mut self, (conflicts, own): Findings) {
        (self.retained.conflicts, self.retained.search) = (conflicts, None);
        let Some(inlet) = &mut self.inlet else { return };
        for outgoing in own {
            // As with one of QoS 0, the other broker does not repeat it.
            inlet.publish(outgoing, Arrival { connection: self.connection, receipt: None, qos: QoS::AtMostOnce });
        }
    }

    fn subscribed(&mut self) {
        self.retained.has_subscribed = true;
        if std::mem::take(&mut self.asks_for_retained) {
            Debts::change(self.bridge, |debts| debts.inbound = false);
        }
    }

    /// The other broker sends again what was not acknowledged.
    fn disconnected(&mut self) {
        if std::mem::take(&mut self.is_blocked) {
            self.bridge.health.running(Part::Intake);
        }
        self.connection += 1;
        self.retained.has_session = None;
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
