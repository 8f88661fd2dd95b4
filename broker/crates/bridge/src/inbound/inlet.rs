//! The way of inbound messages into the broker. One that the broker refuses for its content is published as a dead letter instead.

use std::num::NonZeroU32;

use mqtt_admin_api::bridges::STATUS_TOPIC_PREFIX;
use mqtt_client::{Message, Options, QoS};
use mqtt_model::protocol::PropertiesBuilder;
use mqtt_runtime::terminal::printable;

use crate::bridge::Bridge;
use crate::health::Part;
use crate::limits::{DEAD_LETTER_BYTES_MAX, ERROR_BYTES_MAX, INBOUND_BYTES_MAX, INBOUND_IN_FLIGHT_MAX};
use crate::link::{Link, Outcome, Outgoing, Report, Settings};

/// `T` is the token by which the source recognizes a message.
pub(crate) struct Inlet<'a, T> {
    bridge: &'a Bridge,
    /// The flag says that the message is a dead letter.
    link: Link<'a, (T, bool)>,
}

impl<'a, T> Inlet<'a, T> {
    /// `rate` limits the messages of a second.
    pub(crate) fn new(bridge: &'a Bridge, rate: Option<NonZeroU32>) -> Inlet<'a, T> {
        let options = Options { client_id: format!("bridge-{}-in", bridge.config.name), ..Options::default() };
        let settings = Settings { options, subscriptions: Vec::new(), in_flight_max: INBOUND_IN_FLIGHT_MAX, rate };
        Inlet { bridge, link: Link::new(&bridge.config.broker, settings, &bridge.health, Part::Inlet) }
    }

    /// Whether the source should go on reading.
    pub(crate) fn has_room(&self) -> bool {
        self.bytes() < INBOUND_BYTES_MAX
    }

    /// The memory of the messages whose tokens have not come back.
    pub(crate) fn bytes(&self) -> usize {
        self.link.bytes()
    }

    /// Whether all tokens have come back, or will not before the broker has recovered. A stop waits for this.
    pub(crate) fn is_settled(&self) -> bool {
        self.link.is_settled()
    }

    pub(crate) fn publish(&mut self, message: Outgoing, token: T) {
        self.link.push(message, (token, false));
    }

    /// Takes a message that cannot be published. `topic` says where it was, and need not be a valid topic name.
    pub(crate) fn reject(&mut self, topic: &str, payload: &[u8], reason: &str, token: T) {
        let letter = self.dead_letter(topic, payload, reason);
        self.link.push(letter, (token, true));
    }

    /// Does not publish the waiting messages that the source will get again. Their tokens still come back.
    pub(crate) fn skip_waiting(&mut self, comes_again: impl Fn(&T) -> bool) {
        self.link.skip_waiting(|(token, _)| comes_again(token));
    }

    /// Publishes, and returns the token of the oldest message once the source may confirm it. Nothing is sent unless this is awaited, so
    /// it must be also when the inlet is empty. It is cancel-safe.
    pub(crate) async fn next(&mut self) -> T {
        loop {
            let Report::Finished(outgoing, (token, is_dead_letter), outcome) = self.link.next().await else { continue };
            let message = &outgoing.message;
            match outcome {
                Outcome::Rejected(reason) if !is_dead_letter => {
                    let letter = self.dead_letter(&message.topic, &message.payload, &reason);
                    self.link.push_front(letter, (token, true));
                    continue;
                }
                Outcome::Rejected(reason) => {
                    self.bridge.health.note(&format!("a dead letter for {} is discarded: {reason}", message.topic));
                }
                Outcome::Withdrawn | Outcome::Refused(_) => {}
                _ if is_dead_letter => {}
                Outcome::Acknowledged => self.bridge.health.counts.borrow_mut().written += 1,
                Outcome::Skipped => self.bridge.health.counts.borrow_mut().filtered += 1,
            }
            return token;
        }
    }

    pub(crate) async fn disconnect(self) {
        self.link.disconnect().await;
    }

    fn dead_letter(&self, topic: &str, payload: &[u8], reason: &str) -> Outgoing {
        let cut = |text: &str| printable(&text[..text.floor_char_boundary(ERROR_BYTES_MAX)]);
        let (topic, reason) = (cut(topic), cut(reason));
        self.bridge.health.counts.borrow_mut().rejected += 1;
        self.bridge.health.note(&format!("a message of {topic} is rejected: {reason}"));
        let properties = PropertiesBuilder::new().user("topic", &topic).user("reason", &reason);
        let message = Message::new(
            format!("{STATUS_TOPIC_PREFIX}{}/rejected", self.bridge.config.name),
            payload[..payload.len().min(DEAD_LETTER_BYTES_MAX)].to_vec(),
            QoS::AtLeastOnce,
        );
        let message = Message { properties: properties.into_raw().into(), ..message };
        Outgoing { is_dispensable: true, ..Outgoing::from(message) }
    }
}
