//! A session that outlives its connections: the client connects again after each failure, for as long as its caller goes on.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use mqtt_model::protocol::{Properties, ReasonCode};
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::address::Transport;
use crate::connection::{Accepted, Driver};
use crate::error::Error;
use crate::event::{Event, Message, Receipt};
use crate::options::{Credentials, Options, Subscription};
use crate::session::Session;

/// The way to a broker. A [`Client`] asks it anew at each attempt, so it may read passwords and certificates that change.
pub trait Connector: Send + Sync + 'static {
    /// Opens a stream, and must never wait without a limit. `attempt` counts from 0, and chooses among several addresses.
    fn dial(&self, attempt: usize) -> impl Future<Output = io::Result<Box<dyn Transport>>> + Send;

    /// The credentials for the next CONNECT.
    fn credentials(&self) -> io::Result<Credentials>;
}

/// The pause before another attempt. It doubles with each failure, and a random part of up to half of it is left out, so that clients
/// that have failed together do not come back together.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    /// The pause after the first failure.
    pub first: Duration,
    /// The longest pause, and the one after a [permanent](Error::is_permanent) error. A connection that lasts so long has succeeded.
    pub max: Duration,
}

/// A client that reconnects. `T` is the token by which the caller recognizes the result of a message.
///
/// A new connection repeats the messages that have no result, in order. If the broker no longer has the session, the client subscribes
/// again and publishes messages of QoS 1 anew; see also [`PublishError::SessionLost`](crate::PublishError::SessionLost).
pub struct Client<C, T = ()> {
    connector: Arc<C>,
    options: Options,
    subscriptions: Vec<Subscription>,
    /// The broker has granted `subscriptions` in the present session.
    is_subscribed: bool,
    backoff: Backoff,
    /// The number of the present attempt.
    attempts: usize,
    /// Failures since the last connection that has lasted.
    failures: u32,
    session: Session<T>,
    state: State,
}

enum State {
    /// The attempt is kept here, so that it goes on where a dropped `next` has left it.
    Connecting(Pin<Box<dyn Future<Output = Result<Driver, Error>> + Send>>),
    Connected {
        driver: Box<Driver>,
        since: Instant,
    },
}

impl<C: Connector, T> Client<C, T> {
    /// A client that will connect at the first call of [`Client::next`], and keeps these subscriptions in its session.
    pub fn new(connector: Arc<C>, options: Options, subscriptions: Vec<Subscription>, backoff: Backoff) -> Self {
        let (session, state) = (Session::new(&options), State::connecting(&connector, &options, 0, Duration::ZERO));
        let (is_subscribed, attempts, failures) = (false, 0, 0);
        Client { connector, options, subscriptions, is_subscribed, backoff, attempts, failures, session, state }
    }

    /// Connects, sends and receives until something happens. An error is that of one connection or attempt: the next call tries again
    /// after a pause. Whether to give up is the caller's decision, for which there is [`Error::is_permanent`].
    ///
    /// It is cancel-safe: dropping the future loses nothing.
    pub async fn next(&mut self) -> Result<Event<T>, Error> {
        let result = self.advance().await;
        if let Err(error) = &result {
            self.retry(error.is_permanent());
        }
        result
    }

    /// What the CONNACK of the present connection has said; `None` between connections.
    pub fn accepted(&self) -> Option<&Accepted> {
        match &self.state {
            State::Connecting(_) => None,
            State::Connected { driver, .. } => Some(&driver.accepted),
        }
    }

    /// Whether the window has room for another message. Room only appears with an event.
    pub fn has_room(&self) -> bool {
        self.session.has_room()
    }

    /// Whether the caller has the result of every message that it has published, and their exchanges have ended.
    pub fn is_idle(&self) -> bool {
        self.session.is_idle()
    }

    /// Puts a message into the window, also between connections, unless that is [full](Error::Full). [`Event::Published`] brings the
    /// token back with the result.
    pub fn publish(&mut self, message: Message, token: T) -> Result<(), Error> {
        self.session.publish(message, token)
    }

    /// Acknowledges a message, with a reason code that a PUBACK may have. The packet is sent once all earlier messages have theirs.
    ///
    /// Returns false, and sends nothing, if the message's connection has ended: if the session goes on, the message arrives again with
    /// a new receipt. A message of QoS 2 that is accepted with true does not arrive again.
    pub fn acknowledge(&mut self, receipt: Receipt, reason: ReasonCode) -> bool {
        self.session.acknowledge(receipt, reason, Vec::new())
    }

    /// Gives up the present connection as if it had failed, for a broker that answers pings and nothing else.
    pub fn reconnect(&mut self) {
        self.retry(false);
    }

    /// Like [`Connection::disconnect`](crate::Connection::disconnect). Between connections it does nothing.
    pub async fn disconnect(mut self) -> Result<(), Error> {
        match self.state {
            State::Connecting(_) => Ok(()),
            State::Connected { driver, .. } => driver.disconnect(&mut self.session).await,
        }
    }

    async fn advance(&mut self) -> Result<Event<T>, Error> {
        let (driver, since) = match &mut self.state {
            State::Connected { driver, since } => (driver, *since),
            State::Connecting(attempt) => {
                if let Some(event) = self.session.next_event() {
                    return Ok(event);
                }
                let driver = attempt.await?;
                return self.begin(driver);
            }
        };
        if self.is_subscribed {
            return driver.next(&mut self.session).await;
        }
        let event = timeout_at(since + self.options.timeout, driver.next(&mut self.session)).await;
        let event = event.map_err(|_| Error::Late("SUBACK", self.options.timeout))??;
        if let Event::Subscribed { granted, .. } = &event {
            granted.as_ref().map_err(Clone::clone)?;
            self.is_subscribed = true;
        }
        Ok(event)
    }

    fn begin(&mut self, driver: Driver) -> Result<Event<T>, Error> {
        let session_present = driver.accepted.session_present;
        self.session.connected(&driver.accepted);
        self.is_subscribed = self.subscriptions.is_empty() || (self.is_subscribed && session_present);
        if !self.is_subscribed {
            self.session.subscribe(&self.subscriptions, Properties::default(), &driver.accepted)?;
        }
        self.state = State::Connected { driver: Box::new(driver), since: Instant::now() };
        Ok(Event::Connected { session_present })
    }

    fn retry(&mut self, is_permanent: bool) {
        if matches!(self.state, State::Connected { since, .. } if since.elapsed() >= self.backoff.max) {
            self.failures = 0;
        }
        let pause = self.backoff.pause(if is_permanent { u32::MAX } else { self.failures });
        (self.attempts, self.failures) = (self.attempts + 1, self.failures.saturating_add(1));
        self.session.disconnected();
        self.state = State::connecting(&self.connector, &self.options, self.attempts, pause);
    }
}

impl State {
    fn connecting(connector: &Arc<impl Connector>, options: &Options, attempt: usize, pause: Duration) -> State {
        let (connector, options, begin) = (connector.clone(), options.clone(), Instant::now() + pause);
        State::Connecting(Box::pin(async move {
            sleep_until(begin).await;
            let credentials = connector.credentials()?;
            Driver::open(connector.dial(attempt).await?, &options, &credentials).await
        }))
    }
}

impl Backoff {
    /// The pause after so many failures before this one.
    pub fn pause(&self, earlier_failures: u32) -> Duration {
        let whole = self.first.saturating_mul(2_u32.saturating_pow(earlier_failures)).min(self.max);
        whole.mul_f64(1.0 - fastrand::f64() / 2.0)
    }
}
