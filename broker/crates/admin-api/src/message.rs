//! A message as the API shows it.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use mqtt_model::protocol::{Properties, PropertyId, PropertyValue};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A message.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Message {
    /// Its topic.
    pub topic: String,
    /// Its QoS.
    pub qos: u8,
    /// Its RETAIN flag.
    pub retain: bool,
    /// The client id of its publisher; empty if it has none.
    pub publisher: String,
    /// When it arrived or was stored; null if that is unknown.
    pub at_ms: Option<u64>,
    /// Null if it does not expire.
    pub expires_at_ms: Option<u64>,
    /// Its payload.
    #[serde(flatten)]
    pub payload: Payload,
    /// Only the beginning of the payload is here.
    pub truncated: bool,
    /// Its MQTT 5.0 properties.
    pub properties: MessageProperties,
}

/// A payload, as text or in base64.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Payload {
    /// The size of the whole payload.
    pub payload_bytes: usize,
    /// The payload, if it is UTF-8 without control characters other than tab and line breaks.
    pub payload: Option<String>,
    /// The payload, if it is no such text.
    pub payload_base64: Option<String>,
}

/// The MQTT 5.0 properties that travel with a message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MessageProperties {
    /// 1 if the payload is UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub payload_format_indicator: Option<u32>,
    /// The Content Type.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
    /// The Response Topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub response_topic: Option<String>,
    /// The Correlation Data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub correlation_data_base64: Option<String>,
    /// The User Properties, in their order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub user_properties: Vec<UserProperty>,
}

/// A User Property.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UserProperty {
    /// Its name, which may occur several times.
    pub name: String,
    /// Its value.
    pub value: String,
}

impl Payload {
    /// Shows at most `bytes_max` of a payload.
    pub fn of(payload: &[u8], bytes_max: usize) -> Payload {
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
        Payload {
            payload_bytes: payload.len(),
            payload: text.map(str::to_owned),
            payload_base64: text.is_none().then(|| BASE64_STANDARD.encode(shown)),
        }
    }
}

impl MessageProperties {
    /// `raw` is encoded as in [`mqtt_model::message::MessageFields::properties`].
    pub fn of(raw: &[u8]) -> MessageProperties {
        let properties = Properties::built(raw);
        let pairs = properties.iter().filter_map(|(_, value)| match value {
            PropertyValue::Pair(name, value) => Some(UserProperty { name: name.to_owned(), value: value.to_owned() }),
            _ => None,
        });
        let correlation_data = properties.binary(PropertyId::CorrelationData);
        MessageProperties {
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
        let shown = Payload::of("aü".as_bytes(), 2);
        assert_eq!((shown.payload_bytes, shown.payload.as_deref()), (3, Some("a")));
        assert_eq!(Payload::of(b"a\xc3", 2).payload_base64.as_deref(), Some("YcM="));
    }
}
