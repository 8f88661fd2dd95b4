//! The body of a request, and the PUBLISH that it stands for.

use axum::http::StatusCode;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use mqtt_admin_api::Object;
use mqtt_admin_api::publish::{self, PublishedProperties, PublishedUserProperty};
use mqtt_client::{Message, QoS};
use mqtt_model::protocol::{Packet, PropertiesBuilder, PropertyId, Publish, Version, decode, valid_topic_name};

use super::Failure;
use crate::large_bodies;
use crate::limits::TOPIC_LEVELS_MAX;

/// A message that is to be published.
pub(super) struct Publication {
    pub topic: String,
    qos: QoS,
    retain: bool,
    payload: Vec<u8>,
    properties: PropertiesBuilder,
}

impl Publication {
    pub(super) fn parse(body: &[u8]) -> Result<Publication, Failure> {
        Publication::read(body).map_err(|what| Failure(StatusCode::BAD_REQUEST, what))
    }

    fn read(body: &[u8]) -> Result<Publication, String> {
        let Object::<publish::Publication>(given) = large_bodies::json(body).map_err(|error| {
            // It may quote a whole payload.
            let error: String = error.to_string().chars().take(300).collect();
            format!(r#"the body is not a message: {error}; send {{"topic": "a/b", "payload": "TEXT", "qos": 1, "retain": false}}"#)
        })?;
        check_topic("topic", &given.topic)?;
        let qos = given.qos.unwrap_or(1);
        let payload = match (given.payload, given.payload_base64) {
            (text, None) => text.unwrap_or_default().into_bytes(),
            (None, Some(text)) => from_base64("payload_base64", &text)?,
            (Some(_), Some(_)) => return Err("the body has payload and payload_base64; send one of them".to_owned()),
        };
        let mut properties = build(given.properties.unwrap_or_default())?;
        if let Some(seconds) = given.expiry_seconds {
            properties = properties.int(PropertyId::MessageExpiryInterval, seconds);
        }
        Ok(Publication {
            topic: given.topic,
            qos: QoS::from_bits(qos).ok_or_else(|| format!("qos is {qos}; write 0, 1 or 2"))?,
            retain: given.retain.unwrap_or_default(),
            payload,
            properties,
        })
    }

    /// The message and the bytes of its PUBLISH, if a client may send that.
    pub(super) fn into_message(self, bytes_max: usize) -> Result<(Message, usize), Failure> {
        let mut packet = Vec::new();
        let publish = Publish {
            dup: false,
            qos: self.qos,
            retain: self.retain,
            topic: &self.topic,
            packet_id: u16::from(self.qos > QoS::AtMostOnce),
            properties: self.properties.properties(),
            payload: &self.payload,
        };
        Packet::Publish(publish).encode(Version::V5, &mut packet);
        if packet.len() > bytes_max {
            let what = format!(
                "the message is too large: its packet has {} bytes, more than the limit of {bytes_max}; publish less, or raise \
                 limits.packet_bytes_max",
                packet.len()
            );
            return Err(Failure(StatusCode::PAYLOAD_TOO_LARGE, what));
        }
        if let Err(error) = decode(&packet, Version::V5, bytes_max) {
            return Err(Failure(StatusCode::BAD_REQUEST, format!("the topic or a property is invalid: {error}")));
        }
        let Publication { topic, qos, retain, payload, properties } = self;
        let (payload, properties) = (payload.into(), properties.into_raw().into());
        Ok((Message { topic, payload, qos, retain, properties }, packet.len()))
    }
}

fn build(given: PublishedProperties) -> Result<PropertiesBuilder, String> {
    let mut built = PropertiesBuilder::new();
    match given.payload_format_indicator {
        None => {}
        Some(format @ (0 | 1)) => built = built.int(PropertyId::PayloadFormatIndicator, format.into()),
        Some(format) => {
            return Err(format!("payload_format_indicator is {format}; write 0 for bytes or 1 for UTF-8"));
        }
    }
    if let Some(text) = given.content_type {
        check_length("content_type", text.len())?;
        built = built.text(PropertyId::ContentType, &text);
    }
    if let Some(topic) = given.response_topic {
        check_topic("response_topic", &topic)?;
        built = built.text(PropertyId::ResponseTopic, &topic);
    }
    if let Some(text) = given.correlation_data_base64 {
        let data = from_base64("correlation_data_base64", &text)?;
        check_length("the correlation data", data.len())?;
        built = built.binary(PropertyId::CorrelationData, &data);
    }
    for PublishedUserProperty { name, value } in given.user_properties.unwrap_or_default() {
        check_length("the name or value of a user property", name.len().max(value.len()))?;
        built = built.user(&name, &value);
    }
    Ok(built)
}

fn check_topic(key: &str, topic: &str) -> Result<(), String> {
    check_length(key, topic.len())?;
    match valid_topic_name(topic) {
        true => Ok(()),
        false => Err(format!(
            "{key} is not a topic name; write 1 to {TOPIC_LEVELS_MAX} levels without the wildcards + and #"
        )),
    }
}

/// The encoder would cut a longer field.
fn check_length(key: &str, bytes: usize) -> Result<(), String> {
    match u16::try_from(bytes) {
        Ok(_) => Ok(()),
        Err(_) => Err(format!("{key} has {bytes} bytes; MQTT allows {}", u16::MAX)),
    }
}

fn from_base64(key: &str, text: &str) -> Result<Vec<u8>, String> {
    BASE64_STANDARD.decode(text).map_err(|error| format!("{key} is not base64 with padding: {error}"))
}
