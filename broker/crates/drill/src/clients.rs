//! The publishers and the subscribers of a ledger.

use std::fmt::Display;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use mqtt_client::{Backoff, Client, Connection, Connector, Error, Event, Message, Options, ReasonCode, Subscription};
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::Load;
use crate::records::{MessageId, Records};

/// The pause does not grow, or the longest pause in the balance would be the client's own.
const BACKOFF: Backoff = Backoff { first: Duration::from_millis(200), max: Duration::from_millis(200) };
/// Attempts to delete a session, each at another broker.
const DELETION_ATTEMPTS: usize = 3;

/// What the clients of a ledger share.
pub(crate) struct Shared<C> {
    connector: Arc<C>,
    load: Load,
    records: Mutex<Records>,
    is_publishing: AtomicBool,
}

/// A client that records its errors and its lost sessions.
struct Participant<'s, C> {
    shared: &'s Shared<C>,
    client_id: String,
    client: Client<C, MessageId>,
    keeps_session: bool,
    was_connected: bool,
}

impl<C: Connector> Shared<C> {
    pub(crate) fn new(connector: C, load: Load) -> Shared<C> {
        let records = Mutex::new(Records::new(load.subscribers));
        Shared { connector: Arc::new(connector), load, records, is_publishing: AtomicBool::new(true) }
    }

    pub(crate) fn records(&self) -> MutexGuard<'_, Records> {
        // A client that has panicked has only written complete records.
        self.records.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn stop_publishing(&self) {
        self.is_publishing.store(false, Ordering::Relaxed);
    }

    /// Publishes until it is stopped and every message has its result.
    pub(crate) async fn publish(self: Arc<Self>, publisher: u32) {
        let load = &self.load;
        let mut me = self.participant(self.publisher_id(publisher), load.publishers_keep_sessions, Vec::new());
        let mut pace = interval(Duration::from_secs(1) / load.per_second.max(1));
        pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut next, mut waits_since) = (MessageId { publisher, number: 0 }, Instant::now());
        while self.is_publishing.load(Ordering::Relaxed) || !me.client.is_idle() {
            if me.client.is_idle() {
                waits_since = Instant::now();
            }
            let event = tokio::select! {
                event = me.next() => event,
                _ = pace.tick() => {
                    let is_connected = me.client.accepted().is_some();
                    let late = load.acknowledgement_timeout.filter(|most| is_connected && waits_since.elapsed() > *most);
                    if let Some(most) = late {
                        me.reconnect(Error::Unacknowledged(most));
                    } else if is_connected && self.is_publishing.load(Ordering::Relaxed) {
                        let message = Message::new(format!("{}/{publisher}", load.topic), next.to_string(), load.qos);
                        if me.client.publish(message, next).is_ok() {
                            self.records().sent(next);
                            next.number += 1;
                        }
                    }
                    continue;
                }
            };
            match event {
                Event::Published(id, Ok(_)) => self.records().acknowledge(id, Instant::now()),
                Event::Published(_, Err(error)) => me.reconnect(error),
                Event::Pong => continue,
                _ => {}
            }
            waits_since = Instant::now();
        }
        let _ = me.client.disconnect().await;
    }

    /// Receives until it is dropped.
    pub(crate) async fn subscribe(self: Arc<Self>, subscriber: u32) {
        let subscription = Subscription::new(format!("{}/+", self.load.topic), self.load.qos);
        let mut me = self.participant(self.subscriber_id(subscriber), true, vec![subscription]);
        loop {
            match me.next().await {
                Event::Message(message, receipt) => {
                    self.records().receive(subscriber, MessageId::parse(&message.payload));
                    me.client.acknowledge(receipt, ReasonCode::SUCCESS);
                }
                Event::Subscribed { granted: Ok(granted), .. } if granted == [self.load.qos] => {
                    self.records().subscribed(subscriber);
                }
                Event::Subscribed { .. } => me.reconnect("the broker has granted a lower QoS"),
                _ => {}
            }
        }
    }

    pub(crate) fn persistent_client_ids(&self) -> impl Iterator<Item = String> {
        let publishers = if self.load.publishers_keep_sessions { self.load.publishers } else { 0 };
        let publishers = (0..publishers).map(|number| self.publisher_id(number));
        (0..self.load.subscribers).map(|number| self.subscriber_id(number)).chain(publishers)
    }

    pub(crate) async fn delete_session(&self, client_id: &str) -> Result<(), Error> {
        let (options, mut attempt) = (self.options(client_id, false), 0);
        loop {
            let deleted = async {
                let (credentials, stream) = (self.connector.credentials()?, self.connector.dial(attempt).await?);
                Connection::<()>::open(stream, &options, &credentials).await?.disconnect().await
            };
            match deleted.await {
                Err(_) if attempt + 1 < DELETION_ATTEMPTS => attempt += 1,
                result => return result,
            }
        }
    }

    fn publisher_id(&self, number: u32) -> String {
        format!("{}-publisher-{number}-qos{}", self.load.name, self.load.qos as u8)
    }

    fn subscriber_id(&self, number: u32) -> String {
        let number = if self.load.subscribers > 1 { format!("-{number}") } else { String::new() };
        format!("{}-subscriber{number}-qos{}", self.load.name, self.load.qos as u8)
    }

    fn options(&self, client_id: &str, keeps_session: bool) -> Options {
        let session_expiry_seconds = if keeps_session { self.load.options.session_expiry_seconds } else { 0 };
        Options { client_id: client_id.to_owned(), session_expiry_seconds, ..self.load.options.clone() }
    }

    fn participant(&self, client_id: String, keeps_session: bool, wanted: Vec<Subscription>) -> Participant<'_, C> {
        let client = Client::new(self.connector.clone(), self.options(&client_id, keeps_session), wanted, BACKOFF);
        Participant { shared: self, client_id, client, keeps_session, was_connected: false }
    }
}

impl<C: Connector> Participant<'_, C> {
    /// The next event, after any number of errors. It is cancel-safe.
    async fn next(&mut self) -> Event<MessageId> {
        loop {
            match self.client.next().await {
                Ok(event @ Event::Connected { session_present }) => {
                    if self.keeps_session && self.was_connected && !session_present {
                        self.shared.records().sessions_lost += 1;
                    }
                    self.was_connected = true;
                    return event;
                }
                Ok(event) => return event,
                Err(error) => self.shared.records().failed(&self.client_id, error.to_string()),
            }
        }
    }

    fn reconnect(&mut self, why: impl Display) {
        self.shared.records().failed(&self.client_id, why.to_string());
        self.client.reconnect();
    }
}
