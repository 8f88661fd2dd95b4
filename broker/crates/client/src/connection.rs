//! One connection to a broker, with a session that ends when the connection is dropped.

mod driver;
mod handshake;
mod keep_alive;
mod wire;

use std::convert::Infallible;

use mqtt_model::protocol::{Properties, PropertiesBuilder, ReasonCode};

pub(crate) use self::driver::Driver;
pub use self::handshake::Accepted;
use crate::address::Transport;
use crate::error::Error;
use crate::event::{Event, Message, Receipt};
use crate::options::{Credentials, Options, Subscription};
use crate::session::Session;

/// A connection that a broker has accepted. `T` is the token by which the caller recognizes the result of a message.
pub struct Connection<T = ()> {
    driver: Driver,
    session: Session<T>,
}

impl<T> Connection<T> {
    /// Sends CONNECT, and waits for CONNACK.
    pub async fn open(stream: impl Transport, options: &Options, credentials: &Credentials) -> Result<Self, Error> {
        let driver = Driver::open(Box::new(stream), options, credentials).await?;
        Ok(Connection { driver, session: Session::new(options) })
    }

    /// What the CONNACK has said.
    pub fn accepted(&self) -> &Accepted {
        &self.driver.accepted
    }

    /// Sends and receives until something happens. After an error, the connection is of no more use.
    ///
    /// It is cancel-safe: dropping the future loses nothing.
    pub async fn next(&mut self) -> Result<Event<T>, Error> {
        self.driver.next(&mut self.session).await
    }

    /// Sends and obeys the Keep Alive without receiving, for a caller that has no room for messages. It is cancel-safe.
    pub async fn stay_alive(&mut self) -> Infallible {
        self.driver.stay_alive(&mut self.session).await
    }

    /// Whether the window has room for another message. Room only appears with an event.
    pub fn has_room(&self) -> bool {
        self.session.has_room()
    }

    /// Puts a message into the window, unless that is [full](Error::Full). [`Event::Published`] brings the token back with the result.
    pub fn publish(&mut self, message: Message, token: T) -> Result<(), Error> {
        self.session.publish(message, token)
    }

    /// Acknowledges a message, with a reason code that a PUBACK may have. The packet is sent once all earlier messages have theirs.
    pub fn acknowledge(&mut self, receipt: Receipt, reason: ReasonCode) {
        self.acknowledge_with(receipt, reason, PropertiesBuilder::new());
    }

    /// The same with properties, which the caller keeps within the broker's Maximum Packet Size.
    pub fn acknowledge_with(&mut self, receipt: Receipt, reason: ReasonCode, properties: PropertiesBuilder) {
        self.session.acknowledge(receipt, reason, properties.into_raw());
    }

    /// Subscribes with one packet, and returns the packet id that [`Event::Subscribed`] will have.
    pub fn subscribe(&mut self, subscriptions: &[Subscription]) -> Result<u16, Error> {
        self.subscribe_with(subscriptions, Properties::default())
    }

    /// The same with properties.
    pub fn subscribe_with(&mut self, subscriptions: &[Subscription], properties: Properties<'_>) -> Result<u16, Error> {
        self.session.subscribe(subscriptions, properties, &self.driver.accepted)
    }

    /// Unsubscribes with one packet. No event tells the answer.
    pub fn unsubscribe(&mut self, filters: &[&str]) -> Result<(), Error> {
        self.session.unsubscribe(filters, &self.driver.accepted)
    }

    /// Sends a PINGREQ, which [`Event::Pong`] answers. It passes messages that have not been sent yet.
    pub fn ping(&mut self) {
        self.session.ping();
    }

    /// The caller knows that the broker's system takes bytes, which counts as a sign of life.
    pub fn note_progress(&mut self) {
        self.driver.note_progress();
    }

    /// Whether a part of a retained message has arrived, and the rest has not.
    pub fn is_within_retained_message(&self) -> bool {
        self.driver.is_within_retained_message()
    }

    /// Sends the acknowledgements that wait and DISCONNECT, and waits until the broker closes the stream. Messages that have no result
    /// yet get none.
    pub async fn disconnect(mut self) -> Result<(), Error> {
        self.driver.disconnect(&mut self.session).await
    }
}
