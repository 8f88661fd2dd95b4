//! A message as the API shows it.

use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use mqtt_model::message::Message;
use mqtt_model::protocol::{Properties, PropertyId, PropertyValue};
use mqtt_runtime::clock::Clock;
use serde::Serialize;

/// The schema `Message`.
#[derive(Debug, Serialize)]
pub(super) struct ShownMessage {
    pub topic: Arc<str>,
    pub qos: u8,
    pub retain: bool,
    pub publisher: Arc<str>,
    /// When it arrived or was stored, in milliseconds since the Unix epoch.
    pub at_ms: Option<u64>,
    pub expires_at_ms: Option<u64>,
    #[serde(flatten)]
    pub payload: ShownPayload,
    pub truncated: bool,
    pub properties: ShownProperties,
}

impl ShownMessage {
    /// Shows at most `bytes_max` of the payload.
    pub(super) fn of(message: &Message, at_ms: Option<u64>, bytes_max: usize, clock: &Clock) -> ShownMessage {
        ShownMessage {
            topic: message.topic.clone(),
            qos: message.qos as u8,
            retain: message.retain,
            publisher: message.publisher.clone(),
            at_ms,
            expires_at_ms: message.expires_at_ms.map(|at_ms| clock.wall_at_ms(at_ms)),
            payload: ShownPayload::of(&message.payload, bytes_max),
            truncated: message.payload.len() > bytes_max,
            properties: ShownProperties::of(&message.properties),
        }
    }
}

/// A payload as text if it is text, and otherwise in base64.
#[derive(Debug, Serialize)]
pub(super) struct ShownPayload {
    pub payload_bytes: usize,
    pub payload: Option<String>,
    pub payload_base64: Option<String>,
}

impl ShownPayload {
    pub(super) fn of(payload: &[u8], bytes_max: usize) -> ShownPayload {
        let shown = &payload[..payload.len().min(bytes_max)];
        let text = match str::from_utf8(shown) {
            // The cut went through a character.
            Err(error) if error.error_len().is_none() && shown.len() < payload.len() => {
                str::from_utf8(&shown[..error.valid_up_to()]).ok()
            }
            text => text.ok(),
        };
        // JSON needs six bytes for most control characters.
        let text = text.filter(|text| text.bytes().all(|byte| byte >= b' ' || b"\t\n\r".contains(&byte)));
        ShownPayload {
            payload_bytes: payload.len(),
            payload: text.map(str::to_owned),
            payload_base64: text.is_none().then(|| BASE64_STANDARD.encode(shown)),
        }
    }
}

/// The MQTT 5.0 properties that travel with a message.
#[derive(Debug, Default, Serialize)]
pub(crate) struct ShownProperties {
    #[serde(skip_serializing_if = "Option::is_none")]
    payload_format_indicator: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    content_type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    response_topic: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    correlation_data_base64: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    user_properties: Vec<UserProperty>,
}

#[derive(Debug, Serialize)]
struct UserProperty {
    name: String,
    value: String,
}

impl ShownProperties {
    /// `raw` is encoded as in [`mqtt_model::message::MessageFields::properties`].
    pub(crate) fn of(raw: &[u8]) -> ShownProperties {
        let properties = Properties::built(raw);
        let pairs = properties.iter().filter_map(|(_, value)| match value {
            PropertyValue::Pair(name, value) => Some(UserProperty { name: name.to_owned(), value: value.to_owned() }),
            _ => None,
        });
        let correlation_data = properties.binary(PropertyId::CorrelationData);
        ShownProperties {
            payload_format_indicator: properties.int(PropertyId::PayloadFormatIndicator),
            content_type: properties.text(PropertyId::ContentType).map(str::to_owned),
            response_topic: properties.text(PropertyId::ResponseTopic).map(str::to_owned),
            correlation_data_base64: correlation_data.map(|data| BASE64_STANDARD.encode(data)),
            user_properties: pairs.collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_that_is_cut_within_a_character_stays_text() {
        let shown = ShownPayload::of("aü".as_bytes(), 2);
        assert_eq!((shown.payload_bytes, shown.payload.as_deref()), (3, Some("a")));
        assert_eq!(ShownPayload::of(b"a\xc3", 2).payload_base64.as_deref(), Some("YcM="));
    }
}
