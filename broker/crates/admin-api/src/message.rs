//! A message as the API shows it.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use mqtt_model::protocol::{Properties, PropertyId, PropertyValue};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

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
