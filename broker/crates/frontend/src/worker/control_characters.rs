//! Keeps control characters and Unicode non-characters from subscribers, unless `allow_control_characters` is set.
//!
//! Some client libraries close the connection at such a message. If it is queued or retained, they get it again after each reconnect, and
//! nothing behind it. So it is refused at its publisher, and one that was stored while it was allowed is checked on its way out.

use mqtt_auth::Policy;
use mqtt_model::message::{Message, MessageFields, QoS};
use mqtt_model::protocol::{
    Connect, Explained, Properties, Publish, ReasonCode, Version, has_control_character, is_control_character,
};

use super::{Core, Counters};
use crate::client_log::Happened;
use crate::connection::ConnectionKey;

// Each fits into a Reason String.
const IN_CLIENT_ID: &str =
    "the client id has a control character or non-character; remove it, or set allow_control_characters";
pub(crate) const IN_TOPIC: &str =
    "the topic has a control character or non-character; remove it, or set allow_control_characters";
pub(crate) const IN_PROPERTY: &str =
    "a text property has a control character or non-character; remove it, or set allow_control_characters";
const IN_WILL: &str = "the will's topic or a property has a control character or non-character; remove it, or set allow_control_characters";

/// Longer topics are cut in the log.
const LOGGED_TOPIC_BYTES_MAX: usize = 256;

/// The topic with which subscribers get a queued message, unless that is its own. It was acknowledged, so it is not dropped.
#[inline]
pub(crate) fn clean_topic(policy: &Policy, topic: &str) -> Option<String> {
    (!policy.allow_control_characters && has_control_character(topic.as_bytes())).then(|| {
        let mut clean = topic.replace(is_control_character, "\u{fffd}");
        clean.truncate(clean.floor_char_boundary(u16::MAX.into()));
        clean
    })
}

/// The properties with which subscribers get a stored message, unless those are its own.
#[inline]
pub(crate) fn clean_properties(policy: &Policy, properties: &[u8]) -> Option<Vec<u8>> {
    let properties = Properties::built(properties);
    (!policy.allow_control_characters && properties.have_control_character())
        .then(|| properties.without_control_characters())
}

#[cold]
fn count_dropped(counters: &mut Counters, topic: &str) {
    counters.dropped_control_character += 1;
    // A retained message comes here with every subscription, so the lines become rarer.
    let count = counters.dropped_control_character;
    if count.is_power_of_two() {
        let topic = &topic[..topic.floor_char_boundary(LOGGED_TOPIC_BYTES_MAX)];
        tracing::warn!(
            ?topic,
            count,
            "a stored message is not delivered: its topic has a control character; allow_control_characters delivers such messages"
        );
    }
}

#[inline]
fn in_message(topic: &str, properties: Properties<'_>) -> Option<Explained> {
    if has_control_character(topic.as_bytes()) {
        return Some(ReasonCode::TOPIC_NAME_INVALID.with_reason(IN_TOPIC));
    }
    properties.have_control_character().then(|| ReasonCode::IMPLEMENTATION_SPECIFIC_ERROR.with_reason(IN_PROPERTY))
}

impl Core {
    /// Refuses a CONNECT with a control character in its client id or its will.
    pub(crate) fn check_connect_text(&mut self, connect: &Connect<'_>) -> Result<(), Explained> {
        let why = if has_control_character(connect.client_id.as_bytes()) {
            Some(ReasonCode::CLIENT_IDENTIFIER_NOT_VALID.with_reason(IN_CLIENT_ID))
        } else {
            let why = connect.will.and_then(|will| in_message(will.topic, will.properties));
            // Before 5.0, other reasons become "server unavailable", which tells the client to try again.
            let is_old = connect.version < Version::V5;
            why.map(|why| if is_old { ReasonCode::NOT_AUTHORIZED } else { why.reason }.with_reason(IN_WILL))
        };
        let Some(why) = why else { return Ok(()) };
        // The setting may have changed since this worker's last tick.
        self.follow_policy();
        if self.policy.allow_control_characters {
            return Ok(());
        }
        self.connections.counters.refused_control_character += 1;
        Err(why)
    }

    /// Refuses a PUBLISH if it has a control character, and returns whether it did.
    #[inline]
    pub(crate) fn refuses_control_character(&mut self, key: ConnectionKey, publish: &Publish<'_>) -> bool {
        match in_message(publish.topic, publish.properties) {
            Some(why) if !self.policy.allow_control_characters => self.refuse_text(key, publish, why),
            _ => return false,
        }
        true
    }

    /// An acknowledgement with an error keeps the client from sending the message again after each reconnect. Where there is none,
    /// only the end of the connection tells it.
    #[cold]
    fn refuse_text(&mut self, key: ConnectionKey, publish: &Publish<'_>, why: Explained) {
        self.connections.counters.refused_control_character += 1;
        self.log_denied(key, Happened::PublishDenied, why, publish.topic);
        let session = self.connections.session(key);
        if publish.qos > QoS::AtMostOnce && session.is_some_and(|session| session.params.version == Version::V5) {
            self.answer_refused(key, publish, why.reason);
        } else {
            self.disconnect(key.slot, why);
        }
    }

    /// Refuses a topic filter with a control character.
    pub(crate) fn check_filter_text(&mut self, key: ConnectionKey, filter: &str) -> Result<(), ReasonCode> {
        if self.policy.allow_control_characters || !has_control_character(filter.as_bytes()) {
            return Ok(());
        }
        self.connections.counters.refused_control_character += 1;
        self.log_denied(key, Happened::SubscribeDenied, ReasonCode::TOPIC_FILTER_INVALID.with_reason(IN_TOPIC), filter);
        Err(ReasonCode::TOPIC_FILTER_INVALID)
    }

    /// Whether a retained message or a will must not be sent, which is counted and logged.
    pub(crate) fn withholds_topic(&mut self, topic: &str) -> bool {
        clean_topic(&self.policy, topic).inspect(|_| count_dropped(&mut self.connections.counters, topic)).is_some()
    }

    /// A stored message as subscribers may get it.
    pub(crate) fn sendable(&self, message: Message) -> Message {
        match (clean_topic(&self.policy, &message.topic), clean_properties(&self.policy, &message.properties)) {
            (None, None) => message,
            (topic, properties) => {
                let fields = message.into_fields();
                let topic = topic.map_or(fields.topic, Into::into);
                Message::new(MessageFields {
                    topic,
                    properties: properties.map_or(fields.properties, Into::into),
                    ..fields
                })
            }
        }
    }
}
