//! A connection to an MQTT broker that is made again after each failure, and publishes messages until each is acknowledged or
//! rejected for its content. It reports what holds it up to the bridge's health.

mod filters;
mod pace;
#[cfg(test)]
mod tests;
mod window;

use std::num::NonZeroU32;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use mqtt_admin_api::bridges::State;
use mqtt_client::{
    Connection, Error, Event, Message, Options, PublishError, Reason, ReasonCode, Receipt, Subscription, Unreadable,
};
use mqtt_model::protocol::{PropertiesBuilder, PropertyId, PropertyValue};
use mqtt_pages::WAITS_WHEN_FULL;
use tokio::time::{Instant, sleep, sleep_until};

use self::filters::Filters;
use self::pace::Pace;
use self::window::Window;
pub(crate) use self::window::{Outcome, Outgoing, Role};
use crate::broker::Broker;
use crate::evidence::{Cause, Refusal};
use crate::health::{Health, Part};
use crate::limits::{
    ACKNOWLEDGEMENT_DELAY_NOTED, ACKNOWLEDGEMENT_TIMEOUT, BACKOFF, FLOW_CHECK_INTERVAL, LINK_BYTES_IN_FLIGHT_MAX,
    LINK_BYTES_PER_SECOND_MIN,
};
use crate::send_queue::SendQueue;

/// The way past an inbound message that the broker cannot store.
pub(crate) const DISCARD_REMEDY: &str = "to lose such messages instead, set `discardUnstorable: true`";

/// `T` is the token by which the caller recognizes a message.
pub(crate) struct Link<'a, T> {
    broker: &'a Broker,
    settings: Settings,
    health: &'a Health,
    part: Part,
    /// The caller adds its messages here.
    pub window: Window<T>,
    pace: Pace,
    phase: Phase<'a>,
    filters: Filters<'a>,
    /// Connections that have failed since one has lasted.
    failures: u32,
    /// Failures and pauses since the broker has acknowledged a message.
    setbacks: u32,
}

pub(crate) struct Settings {
    pub options: Options,
    pub subscriptions: Vec<Subscription>,
    pub in_flight_max: usize,
    /// The messages of a second.
    pub rate: Option<NonZeroU32>,
}

/// What [`Link::next`] returns.
pub(crate) enum Report<T> {
    /// The oldest message is finished.
    Finished(Rc<Outgoing>, T, Outcome),
    /// A message has arrived.
    Received(Result<Message, Unreadable>, Receipt),
    /// There is a new connection.
    Connected { session_present: bool },
    /// The broker has granted or refused each subscription.
    Subscribed,
    /// The connection has ended or was not made. No receipt may be used from now on.
    Disconnected,
}

enum Phase<'a> {
    /// The attempt is kept here, so that it goes on where a dropped `next` has left it.
    Connecting(LocalBoxFuture<'a, Result<(Connection<u64>, Option<SendQueue>)>>),
    Connected(Box<Connected>),
}

struct Connected {
    /// Its tokens are the numbers of the window.
    connection: Connection<u64>,
    send_queue: Option<SendQueue>,
    since: Instant,
    /// The last answer or progress of the socket, or the last message that was sent while none was in flight.
    answered_at: Instant,
    flow_checked_at: Instant,
    /// The last answer was a refusal. If the broker closes the connection now, that is the reason.
    has_refused: bool,
    /// The status says that the broker withholds its answers.
    is_held_up: bool,
}

impl<'a, T> Link<'a, T> {
    pub(crate) fn new(broker: &'a Broker, mut settings: Settings, health: &'a Health, part: Part) -> Link<'a, T> {
        health.starting(part);
        (settings.options.window, settings.options.window_bytes) = (settings.in_flight_max, LINK_BYTES_IN_FLIGHT_MAX);
        settings.options.asks_about_problems = true;
        let (window, pace) = (Window::new(), Pace::new(settings.rate, Instant::now()));
        let phase = Phase::connecting(broker, &settings.options, Duration::ZERO);
        let filters = Filters::new(std::mem::take(&mut settings.subscriptions), broker, health);
        Link { broker, settings, health, part, window, pace, phase, filters, failures: 0, setbacks: 0 }
    }

    /// Whether all messages are finished, or have to wait for the broker to recover.
    pub(crate) fn is_settled(&self) -> bool {
        self.window.is_empty() || (self.setbacks > 0 && self.window.in_flight() == 0)
    }

    pub(crate) fn ask_for_retained(&mut self, are_wanted: bool) {
        self.filters.ask_for_retained(are_wanted);
    }

    pub(crate) fn acknowledge(&mut self, receipt: Receipt) {
        if let Phase::Connected(connected) = &mut self.phase {
            connected.connection.acknowledge(receipt, ReasonCode::SUCCESS);
        }
    }

    /// Connects, sends and receives until there is something to report. It is cancel-safe.
    pub(crate) async fn next(&mut self) -> Report<T> {
        loop {
            if let Some((message, token, outcome)) = self.window.pop() {
                return Report::Finished(message, token, outcome);
            }
            if self.setbacks > 0 && self.window.is_empty() {
                self.recover();
            }
            match self.step().await {
                Ok(Some(report)) => return report,
                Ok(None) => {}
                Err(error) => {
                    self.reconnect(error);
                    return Report::Disconnected;
                }
            }
        }
    }

    /// The same if the caller has room for messages. Otherwise it only keeps the connection, whose end would make the broker repeat them.
    pub(crate) async fn next_if(&mut self, has_room: bool) -> Report<T> {
        match &mut self.phase {
            _ if has_room => self.next().await,
            Phase::Connected(connected) => match connected.connection.stay_alive().await {},
            Phase::Connecting(_) => std::future::pending().await,
        }
    }

    /// Sends the acknowledgements that wait, and leaves.
    pub(crate) async fn disconnect(self) {
        if let Phase::Connected(connected) = self.phase {
            // What is not acknowledged comes again.
            let _ = connected.connection.disconnect().await;
        }
    }

    async fn step(&mut self) -> Result<Option<Report<T>>> {
        let connected = match &mut self.phase {
            Phase::Connecting(attempt) => {
                let (connection, send_queue) = attempt.await?;
                return Ok(Some(self.begin(connection, send_queue)));
            }
            Phase::Connected(connected) => connected,
        };
        self.filters.send(&mut connected.connection)?;
        let Some(wake_at) = connected.send(&mut self.window, &mut self.pace, self.settings.in_flight_max)? else {
            return Ok(None);
        };
        let event = tokio::select! {
            biased;
            event = connected.connection.next() => event?,
            () = sleep_until(self.filters.due_at.map_or(wake_at, |at| at.min(wake_at))) => {
                if connected.check_silence(&self.window)? && !std::mem::replace(&mut connected.is_held_up, true) {
                    let error = anyhow!("the bridge waits for its acknowledgements; its store may be full");
                    self.health.failing(self.part, State::Waiting, &self.broker.blame(error));
                }
                return Ok(None);
            }
        };
        match event {
            Event::Message(message, receipt) => return Ok(Some(Report::Received(Ok(message), receipt))),
            Event::Unreadable(message, receipt) => return Ok(Some(Report::Received(Err(message), receipt))),
            Event::Published(number, result) => {
                (connected.answered_at, connected.has_refused) = (Instant::now(), result.is_err());
                let was_held_up = std::mem::take(&mut connected.is_held_up);
                self.answered(number, result)?;
                if was_held_up {
                    self.recover_unless_set_back();
                }
            }
            Event::Subscribed { packet_id, granted, .. } => {
                return Ok(self.filters.answered(packet_id, granted).then_some(Report::Subscribed));
            }
            _ => {}
        }
        Ok(None)
    }

    fn begin(&mut self, connection: Connection<u64>, send_queue: Option<SendQueue>) -> Report<T> {
        let session_present = connection.accepted().session_present;
        self.filters.connected(session_present, self.settings.options.version);
        let now = Instant::now();
        self.phase = Phase::Connected(Box::new(Connected {
            connection,
            send_queue,
            since: now,
            answered_at: now,
            flow_checked_at: now,
            has_refused: false,
            is_held_up: false,
        }));
        self.recover_unless_set_back();
        Report::Connected { session_present }
    }

    /// A broker that accepts connections may still refuse every message, so only an acknowledgement ends a failure while some wait.
    fn recover_unless_set_back(&mut self) {
        if self.setbacks == 0 {
            self.recover();
        }
    }

    fn recover(&mut self) {
        if matches!(self.phase, Phase::Connected(_)) {
            self.setbacks = 0;
            self.health.running(self.part);
        }
    }

    /// An error ends the connection.
    fn answered(&mut self, number: u64, result: Result<ReasonCode, PublishError>) -> Result<()> {
        let outgoing = self.window.get(number);
        match result {
            Ok(ReasonCode::NO_MATCHING_SUBSCRIBERS)
                if outgoing.role == Role::DeadLetter && !outgoing.is_dispensable =>
            {
                let topic = &outgoing.message.topic;
                let error = anyhow!("nothing stores a rejected message: declare a queue for {topic}; {DISCARD_REMEDY}");
                self.repeat(number, error);
                return Ok(());
            }
            Ok(_) => self.window.finish(number, Outcome::Acknowledged),
            Err(PublishError::Refused(reason))
                if let Some(cause) = cause_of(&reason).filter(|_| outgoing.role == Role::OfQueue) =>
            {
                let words = match cause {
                    Cause::Content => format!("the broker refuses it: {reason}"),
                    _ => format!("publishing on {}: refused: {reason}", outgoing.message.topic),
                };
                self.window.finish(number, Outcome::Refused(Refusal { cause, words }.into()));
            }
            Err(PublishError::Refused(reason)) if rejects(&reason, outgoing) => {
                self.window.finish(number, Outcome::Rejected(format!("the broker refuses it: {reason}")));
            }
            Err(PublishError::Refused(reason)) if reason.code == ReasonCode::PACKET_TOO_LARGE => {
                let topic = &outgoing.message.topic;
                let error = anyhow!("publishing on {topic}: {reason}; raise limits.packet_bytes_max; {DISCARD_REMEDY}");
                self.repeat(number, error);
                // Only a new connection learns of a new limit.
                ensure!(self.window.in_flight() > 0, reason);
                return Ok(());
            }
            Err(error) => {
                self.repeat(number, anyhow!("publishing on {}: {error}", outgoing.message.topic));
                return Ok(());
            }
        }
        if self.setbacks > 0 && self.window.in_flight() == 0 {
            self.recover();
        }
        Ok(())
    }

    fn repeat(&mut self, number: u64, error: anyhow::Error) {
        // The refusals of messages that were in flight together are one setback.
        if !self.window.is_draining() {
            self.pace.not_before = Instant::now() + BACKOFF.pause(self.setbacks);
            self.set_back(error);
        }
        self.window.repeat(number);
    }

    fn reconnect(&mut self, mut error: anyhow::Error) {
        if matches!(&self.phase, Phase::Connected(connected) if connected.since.elapsed() >= BACKOFF.max) {
            self.failures = 0;
        }
        let is_explained =
            self.setbacks > 0 && matches!(&self.phase, Phase::Connected(connected) if connected.has_refused);
        match (error.downcast_ref(), &self.window.unanswered()[..]) {
            (Some(Error::Disconnected(reason)), _) if reason.code == ReasonCode::SESSION_TAKEN_OVER => {
                self.failures = u32::MAX;
                error = error.context(format!("another client has the id {}", self.settings.options.client_id));
            }
            (Some(error), &[only])
                if let Some(refusal) = refusal_by(error).filter(|_| self.window.get(only).role == Role::OfQueue) =>
            {
                self.window.finish(only, Outcome::Refused(refusal.into()));
                self.failures = 0;
            }
            (Some(Error::Disconnected(reason)), &[only]) if rejects(reason, self.window.get(only)) => {
                self.window.finish(only, Outcome::Rejected(format!("the broker disconnects for it: {reason}")));
                self.failures = 0;
            }
            // Before 5.0, this is how a broker refuses a message, be it for its size, a missing right or a full disk.
            (Some(Error::Closed | Error::Io(_) | Error::Disconnected(_)), &[only]) if self.setbacks > 0 => {
                let Message { topic, payload, .. } = &self.window.get(only).message;
                error = error.context(format!("publishing {} bytes on {topic}", payload.len()));
            }
            _ => {}
        }
        self.window.disconnected();
        self.phase = Phase::connecting(self.broker, &self.settings.options, BACKOFF.pause(self.failures));
        self.failures = self.failures.saturating_add(1);
        if !is_explained {
            self.set_back(error);
        }
    }

    fn set_back(&mut self, error: anyhow::Error) {
        self.setbacks = self.setbacks.saturating_add(1);
        self.health.failing(self.part, State::Waiting, &self.broker.blame(error));
    }
}

impl<'a> Phase<'a> {
    fn connecting(broker: &'a Broker, options: &Options, pause: Duration) -> Phase<'a> {
        let (pause, options) = (sleep(pause), options.clone());
        let attempt = async move {
            pause.await;
            let mut send_queue = None;
            let connected = broker.connect_with(options, |stream| stream, |socket| send_queue = SendQueue::of(socket));
            Ok((connected.await?, send_queue))
        };
        Phase::Connecting(attempt.boxed_local())
    }
}

impl Connected {
    /// Sends what may be sent, and returns when to look again. `None`: at once, since a message has expired.
    fn send<T>(&mut self, window: &mut Window<T>, pace: &mut Pace, in_flight_max: usize) -> Result<Option<Instant>> {
        let in_flight_max = in_flight_max.min(self.connection.accepted().receive_maximum.into());
        let now = Instant::now();
        if window.in_flight() == 0 {
            self.answered_at = now;
        }
        while let Some(number) = window.due(in_flight_max).filter(|_| self.connection.has_room()) {
            let Outgoing { message, expires_at, role, .. } = window.get(number);
            // The connection refuses it at once. It goes alone, so that no later one passes it.
            let goes_alone = *role != Role::OfQueue && message.size() > self.connection.accepted().packet_bytes_max;
            if goes_alone && window.in_flight() > 0 {
                break;
            }
            if expires_at.is_some_and(|at| at <= now) {
                window.finish(number, Outcome::Skipped);
                return Ok(None);
            }
            if !pace.admit(now) {
                return Ok(Some(pace.not_before));
            }
            let mut message = message.clone();
            message.retain &= self.connection.accepted().retain_available;
            if let Some(at) = expires_at {
                let seconds = (*at - now).as_secs_f64().ceil() as u32;
                let interval = PropertiesBuilder::new().int(PropertyId::MessageExpiryInterval, seconds);
                message.properties = [interval.raw(), &message.properties].concat().into();
            }
            self.connection.publish(message, number)?;
            window.sent(number);
            if goes_alone {
                break;
            }
        }
        let check_at = (window.in_flight() > 0).then(|| self.flow_checked_at + FLOW_CHECK_INTERVAL);
        Ok(Some(check_at.unwrap_or_else(|| self.answer_deadline(window))))
    }

    fn answer_deadline<T>(&self, window: &Window<T>) -> Instant {
        let transfer = Duration::from_secs((window.bytes_in_flight() / LINK_BYTES_PER_SECOND_MIN) as u64);
        self.answered_at + ACKNOWLEDGEMENT_TIMEOUT + transfer
    }

    /// Returns whether a full broker may be withholding its answers. A repetition would give its other subscribers a copy, so the link
    /// waits, and the connection's PINGREQ finds out whether the broker lives.
    ///
    /// That needs the broker's promise to answer: some discard messages beyond their rate without a word, and go on answering PINGREQ.
    fn check_silence<T>(&mut self, window: &Window<T>) -> Result<bool> {
        self.flow_checked_at = Instant::now();
        if self.send_queue.as_mut().is_some_and(SendQueue::has_shrunk) {
            self.answered_at = self.flow_checked_at;
            self.connection.note_progress();
        }
        let promise = PropertyValue::Pair(WAITS_WHEN_FULL.0, WAITS_WHEN_FULL.1);
        if self.connection.accepted().properties().iter().any(|(_, value)| value == promise) {
            return Ok(window.in_flight() > 0 && self.answered_at.elapsed() >= ACKNOWLEDGEMENT_DELAY_NOTED);
        }
        let is_in_time = window.in_flight() == 0 || Instant::now() < self.answer_deadline(window);
        ensure!(is_in_time, "it has acknowledged no message for {} s", self.answered_at.elapsed().as_secs());
        Ok(false)
    }
}

/// What the code of a refusal tells about its message. `None`: it is about the broker's state, so all messages wait.
fn cause_of(reason: &Reason) -> Option<Cause> {
    match reason.code {
        ReasonCode::TOPIC_NAME_INVALID | ReasonCode::PACKET_TOO_LARGE | ReasonCode::PAYLOAD_FORMAT_INVALID => {
            Some(Cause::Content)
        }
        ReasonCode::NOT_AUTHORIZED => Some(Cause::Wait),
        ReasonCode::SERVER_UNAVAILABLE
        | ReasonCode::SERVER_BUSY
        | ReasonCode::SERVER_SHUTTING_DOWN
        | ReasonCode::KEEP_ALIVE_TIMEOUT
        | ReasonCode::MESSAGE_RATE_TOO_HIGH
        | ReasonCode::QUOTA_EXCEEDED
        | ReasonCode::ADMINISTRATIVE_ACTION
        | ReasonCode::USE_ANOTHER_SERVER
        | ReasonCode::SERVER_MOVED
        | ReasonCode::CONNECTION_RATE_EXCEEDED
        | ReasonCode::MAXIMUM_CONNECT_TIME => None,
        ReasonCode(code) => Some(Cause::Unknown(code.to_string())),
    }
}

/// The end of a connection as the refusal of the only message in flight. Before 5.0, a broker has no other way.
fn refusal_by(error: &Error) -> Option<Refusal> {
    let (cause, words) = match error {
        Error::Disconnected(reason) => (cause_of(reason)?, reason.to_string()),
        Error::Closed | Error::Io(_) => (Cause::Unknown("closed".to_owned()), error.to_string()),
        _ => return None,
    };
    Some(Refusal { cause, words: format!("the broker disconnects for it: {words}") })
}

/// Whether a refusal ends an inbound message or its dead letter. One that is too large would be so as a dead letter too.
fn rejects(reason: &Reason, Outgoing { role, is_dispensable, .. }: &Outgoing) -> bool {
    match reason.code {
        ReasonCode::TOPIC_NAME_INVALID | ReasonCode::PAYLOAD_FORMAT_INVALID => {
            *role == Role::Inbound || *is_dispensable
        }
        ReasonCode::PACKET_TOO_LARGE => *is_dispensable,
        ReasonCode::NOT_AUTHORIZED => *role == Role::DeadLetter && *is_dispensable,
        _ => false,
    }
}
