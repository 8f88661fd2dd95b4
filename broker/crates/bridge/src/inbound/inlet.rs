//! The way of inbound messages into the broker. One that the broker refuses for its content is published as a dead letter instead,
//! with all of its payload. If nothing stores that either, the message is not confirmed, and waits at its source.

use std::num::NonZeroU32;

use mqtt_admin_api::bridges::STATUS_TOPIC_PREFIX;
use mqtt_client::{Message, Options, QoS};
use mqtt_model::protocol::{PropertiesBuilder, PropertyValue};
use mqtt_runtime::terminal::printable;

use crate::bridge::Bridge;
use crate::health::Part;
use crate::limits::{ERROR_BYTES_MAX, INBOUND_BYTES_MAX, INBOUND_IN_FLIGHT_MAX};
use crate::link::{Link, Outcome, Outgoing, Report, Role, Settings};

/// `T` is the token by which the source recognizes a message.
pub(crate) struct Inlet<'a, T> {
    bridge: &'a Bridge,
    link: Link<'a, T>,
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
        self.link.window.bytes()
    }

    /// Whether all tokens have come back, or will not before the broker has recovered. A stop waits for this.
    pub(crate) fn is_settled(&self) -> bool {
        self.link.is_settled()
    }

    /// Whether a message may be lost if the broker cannot store it. Its source keeps none of QoS 0.
    pub(crate) fn may_discard(&self, qos: QoS) -> bool {
        self.bridge.config.discards_unstorable || qos == QoS::AtMostOnce
    }

    pub(crate) fn publish(&mut self, outgoing: Outgoing, token: T) {
        self.link.window.push(Outgoing { is_dispensable: self.may_discard(outgoing.message.qos), ..outgoing }, token);
    }

    /// Takes a message that cannot be published. Its topic says where it was, and need not be a valid topic name.
    pub(crate) fn reject(&mut self, message: &Message, reason: &str, token: T) {
        self.link.window.push(self.dead_letter(message, reason), token);
    }

    /// Does not publish the waiting messages that the source will get again. Their tokens still come back.
    pub(crate) fn skip_waiting(&mut self, comes_again: impl Fn(&T) -> bool) {
        self.link.window.skip_waiting(comes_again);
    }

    /// Publishes, and returns the token of the oldest message once the source may confirm it. Nothing is sent unless this is awaited, so
    /// it must be also when the inlet is empty. It is cancel-safe.
    pub(crate) async fn next(&mut self) -> T {
        loop {
            let Report::Finished(outgoing, token, outcome) = self.link.next().await else { continue };
            let (message, is_dead_letter) = (&outgoing.message, outgoing.role == Role::DeadLetter);
            match outcome {
                Outcome::Rejected(reason) if !is_dead_letter => {
                    self.link.window.push_front(self.dead_letter(message, &reason), token);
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

    fn dead_letter(&self, message: &Message, reason: &str) -> Outgoing {
        let cut = |text: String, bytes_max| text[..text.floor_char_boundary(bytes_max)].to_owned();
        let (topic, reason) =
            (cut(printable(&message.topic), u16::MAX.into()), cut(printable(reason), ERROR_BYTES_MAX));
        self.bridge.health.counts.borrow_mut().rejected += 1;
        self.bridge.health.note(&format!("a message of {topic} is rejected: {reason}"));
        let own = PropertiesBuilder::new().user("topic", &topic).user("reason", &reason);
        let properties = message.properties().iter().fold(own, |all, property| match property {
            // A dead letter does not expire, and its payload need not have the format that the message has claimed.
            (_, PropertyValue::Int(_)) => all,
            (id, value) => all.value(id, value),
        });
        let topic = format!("{STATUS_TOPIC_PREFIX}{}/rejected", self.bridge.config.name);
        let letter = Message::new(topic, message.payload.clone(), QoS::AtLeastOnce);
        let letter = Message { properties: properties.into_raw().into(), ..letter };
        Outgoing { role: Role::DeadLetter, is_dispensable: self.may_discard(message.qos), ..letter.into() }
    }
}
