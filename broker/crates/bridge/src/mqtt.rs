//! Another MQTT broker, as a target, as a source, or as both on one connection. Delivery is at least once, and in order per topic.

mod expiry;
mod loops;
mod relay;
mod retained;
mod route;

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::num::NonZeroU32;
use std::rc::Rc;

use anyhow::Result;
use mqtt_client::{Connection, Error, Event, Message, Options, QoS, ReasonCode, Version};
use mqtt_model::protocol::Properties;
use mqtt_pages::Entry;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Instant, timeout, timeout_at};

use self::expiry::QueueClock;
use self::loops::Marks;
use self::relay::{Job, Relay};
use self::retained::Brokers;
pub(crate) use self::route::{Filters, Route};
use crate::batch::Batch;
use crate::bridge::Bridge;
use crate::broker::Broker;
use crate::config::Config;
use crate::delivery::{self, Answer, Bounds, Deliveries};
use crate::inbound::Source;
use crate::limits::{BROKER_TIMEOUT, DRY_RUN_TIMEOUT, MQTT_BATCHES_MAX};
use crate::link::{Outcome, Outgoing, Role};
use crate::mapping;
use crate::position::Position;
use crate::target::{Failure, Target};

const STOPS: &str = "the bridge stops";

/// The section `to.mqtt` or `from.mqtt`.
pub(crate) struct Settings {
    pub broker: Broker,
    pub version: Version,
    pub client_id: String,
    pub in_flight_max: usize,
    /// A larger payload is rejected. A broker of 3.1.1 cannot state its limit.
    pub payload_bytes_max: usize,
    /// The default if the bridge is only inbound.
    pub outbound: Direction,
    pub inbound: Option<(Filters, Direction)>,
}

#[derive(Default)]
pub(crate) struct Direction {
    pub route: Route,
    /// The messages of a second.
    pub rate: Option<NonZeroU32>,
}

pub(crate) struct Mqtt {
    settings: Settings,
    marks: Marks,
    brokers: Brokers,
    /// The readers' batches go to the relay, which has the connection.
    jobs: mpsc::UnboundedSender<Job>,
    queue: Cell<Option<mpsc::UnboundedReceiver<Job>>>,
    /// Bounds `jobs`.
    batches: Semaphore,
    deliveries: Deliveries,
    /// By partition.
    clocks: RefCell<HashMap<u16, QueueClock>>,
}

impl Mqtt {
    pub(crate) fn new(settings: Settings, config: &Config) -> Mqtt {
        let marks = Marks::new(&config.broker.url, &settings.broker.url, &settings.client_id);
        let ((jobs, queue), batches) = (mpsc::unbounded_channel(), Semaphore::new(MQTT_BATCHES_MAX));
        Mqtt {
            settings,
            marks,
            brokers: Brokers::default(),
            jobs,
            queue: Cell::new(Some(queue)),
            batches,
            deliveries: Deliveries::default(),
            clocks: RefCell::default(),
        }
    }

    /// What a message of the queue becomes. `None`: it would make a loop. An error is the reason of a dead letter.
    fn outbound(&self, entry: &Entry<'_>) -> Result<Option<Message>, String> {
        let Settings { outbound, payload_bytes_max, .. } = &self.settings;
        let properties = Properties::built(entry.properties);
        let Some(properties) = self.marks.outbound(entry.client_id, properties, entry.payload) else { return Ok(None) };
        let (topic, size) = (outbound.route.topic(entry.topic)?, entry.payload.len());
        if size > *payload_bytes_max {
            return Err(format!("the payload has {size} bytes, and to.mqtt.payloadBytesMax is {payload_bytes_max}"));
        }
        // Only an acknowledgement tells that the queue may let go of a message, so one of QoS 0 also travels at QoS 1.
        let message = Message::new(topic, entry.payload.to_vec(), QoS::AtLeastOnce);
        Ok(Some(Message { retain: entry.retain && outbound.route.retain, properties: properties.into(), ..message }))
    }

    /// What a message of the other broker becomes. `None`: it would make a loop, or is for a filter that the session once had.
    fn inbound(&self, message: &Message) -> Result<Option<Message>, String> {
        let wanted = self.settings.inbound.as_ref().filter(|(filters, _)| filters.matches(&message.topic));
        let Some((_, Direction { route, .. })) = wanted else { return Ok(None) };
        let Some(properties) = self.marks.inbound(message.properties(), &message.payload) else { return Ok(None) };
        let local = Message::new(route.topic(&message.topic)?, message.payload.clone(), message.qos);
        if local.topic.split('/').next() == Some("$SYS") {
            return Err("no client may publish below $SYS here; give such topics an addPrefix".to_owned());
        }
        Ok(Some(Message { retain: message.retain && route.retain, properties: properties.into(), ..local }))
    }

    /// Has the relay publish messages. `None` is skipped. A message without an outcome has to be sent again.
    async fn publish(&self, messages: Vec<Option<Rc<Outgoing>>>) -> Result<Vec<Option<delivery::Outcome>>, String> {
        let ((reply, answer), mut outcomes) =
            (oneshot::channel(), vec![Some(delivery::Outcome::Accepted); messages.len()]);
        self.jobs.send(Job { messages, reply }).map_err(|_| STOPS)?;
        for (index, outcome) in answer.await.map_err(|_| STOPS)? {
            outcomes[index] = match outcome {
                Outcome::Refused(refusal) => Some(delivery::Outcome::Refused(refusal)),
                Outcome::Withdrawn => None,
                _ => Some(delivery::Outcome::Skipped),
            };
        }
        Ok(outcomes)
    }

    /// What `--check` finds. Only a target has to take QoS 1.
    async fn check_as(&self, is_target: bool) -> Result<String, String> {
        let (connection, _) = self.visit().await.map_err(|error| format!("{error:#}"))?;
        let maximum_qos = connection.accepted().maximum_qos;
        connection.disconnect().await.map_err(|error| error.to_string())?;
        if is_target && maximum_qos == QoS::AtMostOnce {
            let url = &self.settings.broker.url;
            return Err(format!(
                "{url}: its Maximum QoS is 0, and the bridge publishes at QoS 1; let that broker take QoS 1"
            ));
        }
        let granted = if self.settings.inbound.is_some() { " and its filters" } else { "" };
        Ok(format!("{}: it accepts the bridge{granted}", self.settings.broker.url))
    }

    /// A connection beside that of a bridge that runs, with the filters that take no message from anybody else.
    async fn visit(&self) -> Result<(Connection, Vec<Message>)> {
        let Settings { broker, version, client_id, inbound, .. } = &self.settings;
        let options = Options { version: *version, client_id: format!("{client_id}-check"), ..Options::default() };
        let (mut connection, mut early) = (broker.connect(options).await?, Vec::new());
        let subscriptions = inbound.as_ref().map_or(Vec::new(), |(filters, _)| filters.unshared());
        for filters in subscriptions.chunks(1) {
            connection.subscribe(filters)?;
            let answer = async {
                loop {
                    match connection.next().await? {
                        Event::Subscribed { granted, .. } => return Ok::<_, Error>(granted?),
                        Event::Message(message, receipt) => {
                            connection.acknowledge(receipt, ReasonCode::SUCCESS);
                            early.extend(early.is_empty().then_some(message));
                        }
                        _ => {}
                    }
                }
            };
            timeout(broker.patience(), answer).await.map_err(|_| Error::Late("SUBACK", broker.patience()))??;
        }
        Ok((connection, early))
    }
}

impl Target for Mqtt {
    const STORES_POSITIONS: bool = false;

    fn description(&self) -> String {
        self.settings.broker.url.clone()
    }

    async fn serve(&self, bridge: &Bridge) {
        Source::run(self, bridge).await;
    }

    /// The relay reports whether the broker answers.
    async fn position(&self, partition: u16) -> Result<Option<Position>, Failure> {
        Ok(self.deliveries.position(partition))
    }

    /// The relay keeps the messages through outages, so that a slow or unsteady line repeats only what was in flight.
    async fn write(&self, batch: &mut Batch<'_>) -> Result<(), Failure> {
        let arrived = Instant::now();
        let _permit = self.batches.acquire().await;
        if let Some(rate) = self.settings.outbound.rate {
            // A restart repeats the batch.
            batch.messages_max = batch.messages_max.min(rate.get() as usize);
        }
        let mut mapped = Vec::new();
        let tickets = batch.map(|message| {
            let Entry { place, expires_at_ms, .. } = *message.entry;
            let times = Entry { place, expires_at_ms, ..Entry::default() };
            mapped.push((self.outbound(message.entry)?, times));
            Ok(())
        })?;
        let outgoing = |(message, times): (Option<Message>, Entry<'_>)| {
            let mut clocks = self.clocks.borrow_mut();
            let clock = clocks.entry(batch.partition).or_default();
            let expires_at = batch.made_at_ms.and_then(|page_ms| clock.expiry(&times, page_ms, arrived));
            message.map(|message| Rc::new(Outgoing { expires_at, role: Role::OfQueue, ..message.into() }))
        };
        let messages = Vec::from_iter(mapped.into_iter().map(outgoing));
        let bounds =
            Bounds { messages_max: usize::MAX, bytes_max: usize::MAX, bytes_of: &|_| 0, timeout: BROKER_TIMEOUT };
        let send = async |indexes: &[usize]| {
            self.publish(indexes.iter().map(|index| messages[*index].clone()).collect()).await.map(Answer::Each)
        };
        self.deliveries.deliver(batch, &tickets, bounds, send).await
    }

    async fn check(&self) -> Result<String, Failure> {
        self.check_as(true).await.map_err(Failure::Unavailable)
    }

    fn inbound_topics(&self) -> Vec<String> {
        self.topics()
    }

    async fn preview(&self) -> impl Fn(&mapping::Message<'_>) -> Result<String, String> {
        |message| self.outbound(message.entry).map(shown)
    }
}

impl Source for Mqtt {
    fn description(&self) -> String {
        Target::description(self)
    }

    async fn run(&self, bridge: &Bridge) {
        if let Some(jobs) = self.queue.take() {
            tokio::join!(Relay::new(self, bridge).run(jobs), retained::run(self, bridge));
        }
    }

    async fn check(&self) -> Result<String, String> {
        self.check_as(false).await
    }

    fn topics(&self) -> Vec<String> {
        let Some((filters, Direction { route, .. })) = &self.settings.inbound else { return Vec::new() };
        filters.examples().filter_map(|topic| route.topic(&topic).ok()).collect()
    }

    /// Shows the retained messages, and those that are published meanwhile.
    async fn preview(&self, limit: usize) -> Result<Vec<String>, String> {
        let line = |message: &Message| {
            let outcome = self.inbound(message).map_or_else(|reason| format!("dead letter: {reason}"), shown);
            format!("{} -> {outcome}", message.topic)
        };
        let (mut connection, early) = self.visit().await.map_err(|error| format!("{error:#}"))?;
        let (mut lines, deadline) = (early.iter().map(line).collect::<Vec<_>>(), Instant::now() + DRY_RUN_TIMEOUT);
        while lines.len() < limit
            && let Ok(event) = timeout_at(deadline, connection.next()).await
        {
            if let Event::Message(message, receipt) = event.map_err(|error| error.to_string())? {
                connection.acknowledge(receipt, ReasonCode::SUCCESS);
                lines.push(line(&message));
            }
        }
        Ok(lines)
    }
}

fn shown(message: Option<Message>) -> String {
    let Some(Message { topic, payload, retain, .. }) = message else { return "filtered".to_owned() };
    format!("{topic}, {} bytes{}", payload.len(), if retain { ", retained" } else { "" })
}
